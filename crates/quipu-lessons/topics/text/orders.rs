//! Three algorithms that order characters typed at the same place: fractional positions, RGA, and the library's Fugue.
//!
//! Two authors start with the same empty text, type a word each, and then exchange their changes. One word consists
//! of `a`, the other of `b`, so that a mixed text is easy to see.

use quipu_crdt::text::Offset;
use quipu_crdt::{Lattice, NodeName, ReplicaId, Text};
use quipu_node::Rng;

use crate::diagram::Diagram;
use crate::report::Story;

/// The names of the algorithms. An algorithm is selected by its index in this list.
pub(super) const ALGORITHMS: [&str; 3] = ["fractional positions", "RGA", "Fugue"];

const WORD_LEN: usize = 6;

/// The order in which the characters of a word are typed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Typing {
    Forward,
    Backward,
    /// The second half forwards, and then the first half backwards in front of it.
    Halves,
}

impl Typing {
    pub(super) const ALL: [Self; 3] = [Self::Forward, Self::Backward, Self::Halves];

    /// The index within the word at which each character is inserted, in the order of typing.
    fn positions(self) -> [usize; WORD_LEN] {
        match self {
            Self::Forward => [0, 1, 2, 3, 4, 5],
            Self::Backward => [0; WORD_LEN],
            Self::Halves => [0, 1, 2, 0, 0, 0],
        }
    }
}

/// Types both words concurrently, and returns the text that the algorithm merges them into.
pub(super) fn merged_text(algorithm: usize, typing: Typing, seed: u64) -> String {
    let mut rng = Rng::new(seed);
    match algorithm {
        0 => fractions(typing, &mut rng),
        1 => rga(typing, &mut rng),
        _ => fugue(typing, &mut rng),
    }
}

/// The number of runs of equal characters: two if no characters are mixed.
pub(super) fn run_count(text: &str) -> usize {
    let chars: Vec<char> = text.chars().collect();
    chars.chunk_by(|one, next| one == next).count()
}

/// The story and the picture of two words typed at the same time. Uses the first seed below 100 that interleaves them,
/// or else 0.
pub(super) fn story(algorithm: usize, typing: Typing) -> Story {
    let is_interleaved = |seed: &u64| run_count(&merged_text(algorithm, typing, *seed)) > 2;
    let seed = (0..100).find(is_interleaved).unwrap_or(0);
    let text = merged_text(algorithm, typing, seed);
    let way = if typing == Typing::Forward {
        "forwards"
    } else {
        "backwards"
    };

    let mut diagram = Diagram::new();
    let one = "a".repeat(WORD_LEN);
    let other = "b".repeat(WORD_LEN);
    diagram.request(0, &format!("type {one}"), way);
    diagram.request(1, &format!("type {other}"), way);
    diagram.exchange((0, &one), (1, &other));

    if run_count(&text) > 2 {
        diagram.wrong_request(1, "read", &text, "the letters of two words are interleaved");
    } else {
        diagram.request(1, "read", &text);
        diagram.conclude("both words stay together.");
    }
    diagram.into_story(&format!(
        "Two words typed {way} at the same place: {}",
        ALGORITHMS[algorithm]
    ))
}

/// Fractional indexing: each character gets a random number between those of its neighbours, and is sorted by it.
fn fractions(typing: Typing, rng: &mut Rng) -> String {
    let mut all: Vec<(f64, char)> = Vec::new();
    for ch in ['a', 'b'] {
        let mut own: Vec<f64> = Vec::new();
        for position in typing.positions() {
            let before = position.checked_sub(1).map_or(0.0, |before| own[before]);
            let after = own.get(position).copied().unwrap_or(1.0);
            own.insert(
                position,
                before + (after - before) * (0.05 + 0.9 * rng.fraction()),
            );
        }
        all.extend(own.into_iter().map(|number| (number, ch)));
    }
    all.sort_by(|one, other| one.0.total_cmp(&other.0).then(one.1.cmp(&other.1)));
    all.into_iter().map(|(_, ch)| ch).collect()
}

/// The id of a character in RGA: a Lamport timestamp, and its author.
type CharId = (u32, u64);

/// RGA: each character refers to its left neighbour. Of several characters after the same one, the newest comes first.
fn rga(typing: Typing, rng: &mut Rng) -> String {
    let authors = [rng.next_u64(), rng.next_u64()];
    let mut merged: Vec<(CharId, char)> = Vec::new();
    for (author, ch) in authors.into_iter().zip(['a', 'b']) {
        let mut own: Vec<CharId> = Vec::new();
        for (number, position) in (1..).zip(typing.positions()) {
            let id: CharId = (number, author);
            let origin = position.checked_sub(1).map(|before| own[before]);
            own.insert(position, id);

            let index_after = |merged: &[(CharId, char)]| {
                origin.map_or(0, |origin| {
                    merged
                        .iter()
                        .position(|(other_id, _)| *other_id == origin)
                        .map_or(0, |at| at + 1)
                })
            };
            let mut at = index_after(&merged);
            // Newer characters come first, together with the characters that follow them.
            while merged.get(at).is_some_and(|(other_id, _)| *other_id > id) {
                at += 1;
            }
            merged.insert(at, (id, ch));
        }
    }
    merged.into_iter().map(|(_, ch)| ch).collect()
}

/// The library's text type.
fn fugue(typing: Typing, rng: &mut Rng) -> String {
    let mut merged = Text::default();
    for ch in ["a", "b"] {
        let author = ReplicaId::new(NodeName::new("author"), rng.next_u64());
        let mut own = Text::default();
        for position in typing.positions() {
            // The position is within the author's own word, so the insertion cannot fail.
            let Ok(_) = own.insert(author, Offset::Chars(position), ch) else {
                return String::new();
            };
        }
        merged.join(&own);
    }
    merged.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_algorithm_keeps_every_character() {
        for algorithm in 0..ALGORITHMS.len() {
            for typing in Typing::ALL {
                let text = merged_text(algorithm, typing, 7);
                assert_eq!(
                    text.matches('a').count(),
                    WORD_LEN,
                    "{algorithm} {typing:?} {text}"
                );
                assert_eq!(
                    text.matches('b').count(),
                    WORD_LEN,
                    "{algorithm} {typing:?} {text}"
                );
            }
        }
    }

    #[test]
    fn a_whole_word_is_one_run() {
        assert_eq!(
            (run_count("aabb"), run_count("abab"), run_count("")),
            (2, 4, 0)
        );
    }
}
