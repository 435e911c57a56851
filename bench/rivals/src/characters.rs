//! A specification of replicated text without the order of characters: the set of characters that it shows.
//!
//! Each insertion has a character of its own, so a character identifies its insertion. The order of characters is
//! covered by the laws: replicas with equal knowledge have equal texts.

use std::collections::{BTreeMap, BTreeSet};

use quipu_laws::{Operations, Past, Record, Replica};

/// An edit of a text. Positions are taken modulo the number of characters.
#[derive(Clone, Debug)]
pub(crate) enum Edit {
    /// Insert the replica's next character at this position.
    Insert(usize),
    /// Remove the character at this position *in alphabetical order* among those in the text.
    Remove(usize),
}

use Edit::{Insert, Remove};

pub(crate) fn alphabet() -> Vec<Edit> {
    vec![Insert(0), Insert(1), Remove(0)]
}

pub(crate) fn further() -> Vec<Edit> {
    vec![
        Insert(2),
        Insert(3),
        Insert(5),
        Remove(1),
        Remove(2),
        Remove(4),
    ]
}

/// Returns the character of a replica's insertion `number`, counted from 0. The first ones are easy to tell apart.
pub(crate) fn character(replica: Replica, number: usize) -> char {
    let first = match replica.node {
        _ if number >= 25 || replica.incarnation > 1 => 0x4e00 + 128 * replica.number(),
        0 => u64::from('a'),
        1 => u64::from('A'),
        _ => u64::from('\u{3b1}'),
    };
    let code = first + number as u64;
    u32::try_from(code)
        .ok()
        .and_then(char::from_u32)
        .expect("far below the last character")
}

/// Returns the character that an edit removes from these.
pub(crate) fn chosen(rank: usize, characters: &BTreeSet<char>) -> Option<char> {
    characters
        .iter()
        .copied()
        .nth(rank.checked_rem(characters.len())?)
}

/// Returns the characters that were inserted, without those that were removed.
pub(crate) fn specification(past: Past<'_, Edit>) -> BTreeSet<char> {
    let mut inserted = BTreeMap::new();
    let mut removed = BTreeMap::new();
    let known =
        |operations: Operations, inserted: &BTreeMap<_, char>, removed: &BTreeMap<_, char>| {
            let gone: BTreeSet<char> = operations
                .iter()
                .filter_map(|id| removed.get(&id).copied())
                .collect();
            let there = operations
                .iter()
                .filter_map(|id| inserted.get(&id).copied());
            there
                .filter(|character| !gone.contains(character))
                .collect::<BTreeSet<char>>()
        };

    for (id, record) in past.whole().iter() {
        let before = past.before(id);
        match record.operation {
            Insert(_) => {
                let mine = |earlier: &Record<Edit>| {
                    earlier.replica == record.replica && matches!(earlier.operation, Insert(_))
                };
                inserted.insert(
                    id,
                    character(record.replica, before.filter(mine).iter().count()),
                );
            }
            Remove(rank) => {
                if let Some(character) =
                    chosen(rank, &known(before.operations(), &inserted, &removed))
                {
                    removed.insert(id, character);
                }
            }
        }
    }

    known(past.operations(), &inserted, &removed)
}
