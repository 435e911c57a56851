//! Shortens a story by *folding* repeated steps, such as polls, retries and gossip on a timer: a repeat is left out and
//! counted at an earlier step with the same text. A *step* here is one sentence of the story.
//!
//! Only *idle* steps are folded, which are those that the caller does not need to show. In a long stretch of idle
//! steps, those that differ only in their numbers count as the same.

use std::collections::BTreeMap;

use quipu_node::Time;
use quipu_sim::Endpoint;

use super::story::{Sentence, SentenceKind};
use crate::text::counted;

/// Stories up to this length are not folded.
const MAX_UNFOLDED_STEPS: usize = 30;

/// In stories up to this length, only steps with exactly the same text are folded.
const MAX_EXACTLY_FOLDED_STEPS: usize = 80;

/// Minimum number of equal steps that are folded.
const MIN_REPEATS: usize = 8;

/// Number of steps that a stretch of idle steps shows before those that differ only in their numbers are folded too.
const EXACT_STEPS_PER_STRETCH: usize = 16;

/// The importance of a step for a story.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StepRole {
    /// It may be folded.
    Idle,
    /// It stays.
    Needed,
    /// It stays, and its later repeats are counted at it.
    Decisive,
}

/// Folds the idle steps, and adds a sentence for each gap of at least a second.
pub(super) fn fold(
    mut sentences: Vec<Sentence>,
    role: impl Fn(&Sentence) -> StepRole,
) -> Vec<Sentence> {
    let folded_into = if sentences.len() > MAX_UNFOLDED_STEPS {
        let roles: Vec<_> = sentences.iter().map(role).collect();
        folded_into(&sentences, &roles)
    } else {
        vec![None; sentences.len()]
    };

    // For each step that stays: how many were folded into it, and whether any of them has a different text.
    let mut counts: BTreeMap<usize, (usize, bool)> = BTreeMap::new();
    for (index, first) in folded_into.iter().enumerate() {
        let Some(first) = *first else { continue };
        let (count, differs) = counts.entry(first).or_default();
        *count += 1;
        *differs |= sentences[index].text != sentences[first].text;
    }
    for (first, (count, differs)) in counts {
        let repeats = counted(count, if differs { "similar step" } else { "more time" });
        sentences[first].text = format!("{} (and {repeats})", sentences[first].text);
    }

    let mut story = Vec::new();
    let mut last: Option<Time> = None;
    let mut has_repeats = false;
    for (sentence, first) in sentences.into_iter().zip(folded_into) {
        if first.is_some() {
            has_repeats = true;
            continue;
        }

        let gap = sentence
            .at
            .zip(last)
            .map_or(0.0, |(at, last)| at.since(last).as_secs_f64());
        if gap >= 1.0 {
            let what = if has_repeats {
                "earlier steps repeat"
            } else {
                "nothing happens"
            };
            story.push(Sentence {
                kind: SentenceKind::Gap,
                ..Sentence::new(sentence.at, format!("{what} for {gap:.1} s"))
            });
        }
        last = sentence.at;
        has_repeats = false;
        story.push(sentence);
    }
    story
}

/// For each step, the index of the earlier step into which it is folded; `None` if it stays.
fn folded_into(sentences: &[Sentence], roles: &[StepRole]) -> Vec<Option<usize>> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for sentence in sentences {
        *counts.entry(&sentence.text).or_default() += 1;
    }

    let mut by_text: BTreeMap<&str, usize> = BTreeMap::new();
    let mut by_shape: BTreeMap<String, usize> = BTreeMap::new();
    let mut folded = vec![None; sentences.len()];
    let mut stretch = 0;
    for (index, Sentence { text, .. }) in sentences.iter().enumerate() {
        if roles[index] == StepRole::Decisive {
            by_text.insert(text, index);
        }
        if roles[index] != StepRole::Idle {
            by_shape.clear();
            stretch = 0;
            continue;
        }

        let mut first = None;
        if counts[&**text] >= MIN_REPEATS {
            first = by_text.get(&**text).copied();
        }
        if first.is_none()
            && stretch >= EXACT_STEPS_PER_STRETCH
            && sentences.len() > MAX_EXACTLY_FOLDED_STEPS
        {
            first = by_shape.get(&shape(text)).copied();
        }
        folded[index] = first;
        if folded[index].is_none() {
            by_text.insert(text, index);
            by_shape.insert(shape(text), index);
            stretch += 1;
        }
    }
    folded
}

/// The text of a step without the words that contain digits, except for the names of sender and receiver.
fn shape(text: &str) -> String {
    let is_name = |word: &str| word.parse::<Endpoint>().is_ok();
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '_');
    let parties = words.clone().filter(|word| is_name(word)).take(2);
    let plain =
        words.filter(|word| !word.is_empty() && !word.contains(|c: char| c.is_ascii_digit()));
    parties.chain(plain).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The story of 200 idle steps, 100 ms apart, around a request.
    fn folded(step: impl Fn(u64) -> String) -> Vec<String> {
        let text = |index| {
            if index == 100 {
                "c1 asks n0: read".into()
            } else {
                step(index)
            }
        };
        let sentences =
            (0..=200).map(|index| Sentence::new(Some(Time::from_millis(100 * index)), text(index)));
        let story = fold(sentences.collect(), |sentence| {
            if sentence.text.starts_with("c1") {
                StepRole::Needed
            } else {
                StepRole::Idle
            }
        });
        story.into_iter().map(|sentence| sentence.text).collect()
    }

    #[test]
    fn equal_steps_appear_once() {
        assert_eq!(
            folded(|_| "n0 asks seq-kv: read total".into()),
            [
                "n0 asks seq-kv: read total (and 199 more times)",
                "earlier steps repeat for 10.0 s",
                "c1 asks n0: read"
            ]
        );
    }

    #[test]
    fn steps_that_differ_only_in_numbers_are_folded_and_the_middle_stays() {
        let story = folded(|index| format!("n0 sends n1: ping {index}"));
        assert_eq!(story[15], "n0 sends n1: ping 15 (and 84 similar steps)");
        assert_eq!((&*story[17], story.len()), ("c1 asks n0: read", 34));
    }
}
