//! The characters of a history, with the operations that inserted and deleted each, or may have.

use std::cmp::Reverse;

use quipu_node::{Reply, Time};

use crate::check::Lives;
use crate::check::finals::Problem;
use crate::history::{Action, Operation, Outcome};
use crate::workload::with_last_reads;

const LOST: &str = "an acknowledged character is lost";
const BACK: &str = "a deleted character came back";
const STRANGE: &str = "a character is shown twice, or was never inserted";

/// A character with its insertion and deletions.
pub(super) struct Letter {
    pub(super) char: char,
    /// The operation that inserted it or may have.
    pub(super) op: usize,
    /// The acknowledged deletions of it.
    pub(super) deleted_by: Vec<usize>,
}

/// All characters that were inserted, or may have been.
pub(super) struct Letters<'a> {
    pub(super) history: &'a [Operation],
    /// The characters in the order of their insertions.
    pub(super) all: Vec<Letter>,
    /// For each code point, its index in `all` plus 1, or 0.
    places: Vec<u32>,
    /// The deletions without an answer, in descending order of `last`.
    doubts: Vec<Doubt>,
}

/// A deletion that may have happened.
struct Doubt {
    invoked: Time,
    /// The last time at which it may have taken effect.
    last: Time,
    /// The number of characters to delete.
    length: usize,
}

impl<'a> Letters<'a> {
    pub(super) fn new(lives: &Lives, history: &'a [Operation]) -> Self {
        let mut letters = Self {
            history,
            all: Vec::new(),
            places: vec![0; 1 + char::MAX as usize],
            doubts: Vec::new(),
        };
        for (index, (op, last_read)) in with_last_reads(history).enumerate() {
            let Some(last) = lives.last_effect(op) else {
                continue;
            };
            match (&op.action, &op.outcome) {
                (Action::Insert { text, .. }, _) => {
                    for char in text.chars() {
                        letters.all.push(Letter {
                            char,
                            op: index,
                            deleted_by: Vec::new(),
                        });
                        letters.places[char as usize] =
                            u32::try_from(letters.all.len()).unwrap_or(0);
                    }
                }
                (Action::Delete { at, length }, Outcome::Info(_)) => {
                    let length = last_read.at_most(last_read.position(*at), *length);
                    let length = usize::try_from(length).unwrap_or(usize::MAX);
                    letters.doubts.push(Doubt {
                        invoked: op.invoked,
                        last,
                        length,
                    });
                }
                _ => {}
            }
        }
        letters.doubts.sort_by_key(|doubt| Reverse(doubt.last));
        for (index, op) in history.iter().enumerate() {
            if let Outcome::Ok(Reply::Deleted(text)) = &op.outcome {
                for id in text
                    .chars()
                    .filter_map(|char| letters.find(char))
                    .collect::<Vec<_>>()
                {
                    letters.all[id].deleted_by.push(index);
                }
            }
        }
        letters
    }

    /// The index of a character in `all`, if it can have been inserted.
    pub(super) fn find(&self, char: char) -> Option<usize> {
        self.places[char as usize]
            .checked_sub(1)
            .map(|place| place as usize)
    }

    /// The indices in `all` of a text's characters, without those that cannot have been inserted.
    pub(super) fn ids(&self, text: &str) -> impl Iterator<Item = usize> {
        text.chars().filter_map(|char| self.find(char))
    }

    /// The smallest length at `by` of a text that a node has shown before.
    pub(super) fn least_length(&self, shown: &str, by: Time) -> usize {
        let is_there = |id: &usize| {
            self.all[*id]
                .deleted_by
                .iter()
                .all(|deletion| self.history[*deletion].invoked > by)
        };
        let doubtful: usize = self
            .doubts
            .iter()
            .filter(|doubt| doubt.invoked <= by)
            .map(|doubt| doubt.length)
            .sum();
        self.ids(shown)
            .filter(is_there)
            .count()
            .saturating_sub(doubtful)
    }

    /// The time at which a character's insertion was invoked.
    pub(super) fn inserted(&self, letter: &Letter) -> Time {
        self.history[letter.op].invoked
    }

    /// The problems of a text that was shown at `by`. It must contain all of `expected`, and no character that is
    /// `gone`.
    pub(super) fn problems<'l>(
        &'l self,
        text: &str,
        by: Time,
        expected: impl Iterator<Item = &'l usize>,
        gone: impl Fn(&Letter) -> bool,
    ) -> Vec<Problem> {
        let mut problems = Vec::new();
        let mut problem = |kind, text| problems.push(Problem { kind, text });
        let mut is_shown = vec![false; self.all.len()];
        let mut back = Vec::new();
        for char in text.chars() {
            match self
                .find(char)
                .filter(|id| self.inserted(&self.all[*id]) <= by)
            {
                None => problem(
                    STRANGE,
                    format!("shows {char:?}, which had not been inserted"),
                ),
                Some(id) if is_shown[id] => problem(STRANGE, format!("shows {char:?} twice")),
                Some(id) => {
                    is_shown[id] = true;
                    back.extend(Some(char).filter(|_| gone(&self.all[id])));
                }
            }
        }
        let missing: Vec<&Letter> = expected
            .filter(|id| !is_shown[**id])
            .map(|id| &self.all[*id])
            .collect();
        if let Some(first) = missing.first() {
            match self.unexplained(missing.clone(), by) {
                0 => {}
                1 => problem(
                    LOST,
                    format!("lacks {:?}, which was inserted and not deleted", first.char),
                ),
                count => {
                    let example = first.char;
                    problem(
                        LOST,
                        format!(
                            "lacks {count} characters that were inserted and not deleted, e.g. {example:?}"
                        ),
                    );
                }
            }
        }
        match back[..] {
            [] => {}
            [one] => problem(BACK, format!("shows {one:?}, which was deleted")),
            [one, ..] => {
                problem(
                    BACK,
                    format!(
                        "shows {} characters that were deleted, e.g. {one:?}",
                        back.len()
                    ),
                );
            }
        }
        problems
    }

    /// The number of missing characters that no deletion without an answer explains. Each of these deletes at most as
    /// many characters as requested, and none that was inserted after it.
    fn unexplained(&self, mut missing: Vec<&Letter>, by: Time) -> usize {
        missing.sort_by_key(|letter| Reverse(self.inserted(letter)));
        let mut doubts = self
            .doubts
            .iter()
            .filter(|doubt| doubt.invoked <= by)
            .peekable();
        let (mut room, mut most) = (0_usize, 0);
        for (count, letter) in missing.into_iter().enumerate() {
            while let Some(doubt) = doubts.next_if(|doubt| self.inserted(letter) <= doubt.last) {
                room = room.saturating_add(doubt.length);
            }
            most = most.max((count + 1).saturating_sub(room));
        }
        most
    }
}
