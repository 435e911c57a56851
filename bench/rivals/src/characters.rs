//! The specification that the text types share: the set of characters in the text, regardless of their order.
//!
//! Each insertion inserts a unique character, which therefore identifies it. The order of characters is covered by the
//! convergence law: replicas that have seen the same operations have equal texts.

use std::collections::{BTreeMap, BTreeSet};

use quipu_laws::{Operations, Past, Record, Replica};

/// An operation on a text. Positions are taken modulo the number of characters, or that number plus 1 for an insertion.
#[derive(Clone, Debug)]
pub(crate) enum Edit {
    /// Insert the replica's next character at this position.
    Insert(usize),
    /// Remove the character at this position *in alphabetical order* among those in the text.
    Remove(usize),
}

use Edit::{Insert, Remove};

/// Returns the operations of an exhaustive search.
pub(crate) fn alphabet() -> Vec<Edit> {
    vec![Insert(0), Insert(1), Remove(0)]
}

/// Returns the additional operations of random executions.
pub(crate) fn extra_operations() -> Vec<Edit> {
    vec![
        Insert(2),
        Insert(3),
        Insert(5),
        Remove(1),
        Remove(2),
        Remove(4),
    ]
}

/// Returns the unique character of a replica's insertion `number`, counted from 0.
///
/// For readable reports, the first insertions of each node are lowercase, uppercase or Greek letters. Later ones come
/// from the CJK block.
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

/// Returns the character that `Remove(rank)` removes from `characters`, or `None` if there are none.
pub(crate) fn nth_character(rank: usize, characters: &BTreeSet<char>) -> Option<char> {
    characters
        .iter()
        .copied()
        .nth(rank.checked_rem(characters.len())?)
}

/// Returns the characters that were inserted, without those that were removed.
pub(crate) fn specification(past: Past<'_, Edit>) -> BTreeSet<char> {
    let mut inserted = BTreeMap::new();
    let mut removed = BTreeMap::new();
    let visible_after =
        |operations: Operations, inserted: &BTreeMap<_, char>, removed: &BTreeMap<_, char>| {
            let deleted: BTreeSet<char> = operations
                .iter()
                .filter_map(|id| removed.get(&id).copied())
                .collect();
            let added = operations
                .iter()
                .filter_map(|id| inserted.get(&id).copied());
            added
                .filter(|character| !deleted.contains(character))
                .collect::<BTreeSet<char>>()
        };

    for (id, record) in past.whole().iter() {
        let before = past.before(id);
        match record.operation {
            Insert(_) => {
                let is_own_insertion = |earlier: &Record<Edit>| {
                    earlier.replica == record.replica && matches!(earlier.operation, Insert(_))
                };
                inserted.insert(
                    id,
                    character(
                        record.replica,
                        before.filter(is_own_insertion).iter().count(),
                    ),
                );
            }
            Remove(rank) => {
                if let Some(character) = nth_character(
                    rank,
                    &visible_after(before.operations(), &inserted, &removed),
                ) {
                    removed.insert(id, character);
                }
            }
        }
    }

    visible_after(past.operations(), &inserted, &removed)
}
