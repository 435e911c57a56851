//! The order of the characters.
//!
//! There must be one order of all characters ever inserted, including deleted ones, that fits every read, insertion and
//! deletion. It exists if and only if the relation "comes before", as shown by reads and replies, has no cycle.

use std::collections::{BTreeMap, BTreeSet};

use quipu_node::Reply;

use super::shown;
use crate::check::finals::Anomaly;
use crate::history::{Action, Operation, Outcome};

const ORDER: &str = "two characters appear in different orders";

/// Finds a pair of characters that reads and edits, taken together, show in both orders.
pub(super) fn anomaly(history: &[Operation]) -> Option<Anomaly> {
    let mut pairs: Vec<(char, char)> = Vec::new();
    // For each character, the one that last followed it, plus 1. Most texts repeat the pairs of earlier ones.
    let mut latest = vec![0; 1 + char::MAX as usize];
    let mut add = |line: &mut dyn Iterator<Item = char>| {
        let mut previous = None;
        for char in line {
            if let Some(previous) = previous.replace(char)
                && latest[previous as usize] != char as u32 + 1
            {
                latest[previous as usize] = char as u32 + 1;
                pairs.push((previous, char));
            }
        }
    };

    for op in history {
        match (&op.action, &op.outcome) {
            (_, Outcome::Ok(Reply::Text(text) | Reply::Deleted(text))) => add(&mut text.chars()),
            (Action::Insert { text, .. }, Outcome::Ok(Reply::Inserted { after, before })) => {
                add(&mut after.iter().copied().chain(text.chars()).chain(*before));
            }
            _ => {}
        }
    }

    pairs.sort_unstable();
    pairs.dedup();
    let (one, other) = find_cycle(&pairs)?;
    let text = misplaced_character(history).unwrap_or_else(|| {
        format!(
            "{one:?} comes both before and after {other:?}, directly or through other characters"
        )
    });
    Some(Anomaly { kind: ORDER, text })
}

/// Describes the first read that shows a character on the wrong side of a neighbour that it had when it was inserted.
fn misplaced_character(history: &[Operation]) -> Option<String> {
    let mut neighbours = BTreeMap::new();
    for op in history {
        if let (Action::Insert { text, .. }, Outcome::Ok(Reply::Inserted { after, before })) =
            (&op.action, &op.outcome)
        {
            let mut left = *after;
            for char in text.chars() {
                neighbours.insert(char, (left.replace(char), *before));
            }
        }
    }

    history.iter().find_map(|read| {
        let text = shown(read)?;
        let places: BTreeMap<char, usize> = text.chars().zip(0..).collect();
        text.chars().enumerate().find_map(|(place, char)| {
            let (left, right) = *neighbours.get(&char)?;
            let place_of = |neighbour: Option<char>| places.get(&neighbour?).copied();
            let (neighbour, typed, found) = if place_of(left).is_some_and(|left| left > place) {
                (left?, "after", "before")
            } else if place_of(right)? < place {
                (right?, "before", "after")
            } else {
                return None;
            };
            Some(format!(
                "{char:?} is misplaced: it was inserted {typed} {neighbour:?}, but n{} shows it {found} {neighbour:?}",
                read.node
            ))
        })
    })
}

/// Finds a pair whose second character leads back to the first. `pairs` must be sorted.
fn find_cycle(pairs: &[(char, char)]) -> Option<(char, char)> {
    let mut in_degree: BTreeMap<char, usize> = BTreeMap::new();
    for (one, other) in pairs {
        in_degree.entry(*one).or_default();
        *in_degree.entry(*other).or_default() += 1;
    }
    let edges_from = |one: char| {
        let from = pairs.partition_point(|pair| pair.0 < one);
        pairs[from..].iter().take_while(move |pair| pair.0 == one)
    };

    // Kahn's algorithm: removes the characters that nothing precedes. The rest are on a cycle or after one.
    let mut sources: Vec<char> = in_degree
        .iter()
        .filter(|(_, count)| **count == 0)
        .map(|(char, _)| *char)
        .collect();
    while let Some(first) = sources.pop() {
        in_degree.remove(&first);
        for (_, next) in edges_from(first) {
            let count = in_degree.get_mut(next)?;
            *count -= 1;
            if *count == 0 {
                sources.push(*next);
            }
        }
    }

    // Every remaining character has a predecessor, so going back reaches a cycle.
    let remaining = pairs
        .iter()
        .filter(|(one, other)| in_degree.contains_key(one) && in_degree.contains_key(other));
    let previous: BTreeMap<char, char> = remaining.map(|(one, other)| (*other, *one)).collect();
    let mut seen = BTreeSet::new();
    let mut here = *in_degree.keys().next()?;
    loop {
        let earlier = *previous.get(&here)?;
        if !seen.insert(here) {
            return Some((earlier, here));
        }
        here = earlier;
    }
}
