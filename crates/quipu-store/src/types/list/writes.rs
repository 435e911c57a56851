//! Writing lists.

use serde_bytes::Bytes;

use super::position::{Position, Step, mark_of};
use super::{List, ListChange};
use crate::keyspace::Content;
use crate::store::Store;
use crate::types::AnyChange;
use crate::types::change::Change;

/// Adds elements at an end of a list, in the order of the list.
pub(crate) fn push_elements(store: &mut Store, key: &[u8], is_head: bool, values: &[&[u8]]) {
    let end = list(store, key).and_then(|list| list.end_step(is_head));
    let (author, number) = next_step(store);
    let Step { time, .. } = Step::beyond(end, is_head, store.now().cast_signed(), author, number);
    let values = values.iter().map(|value| Bytes::new(value)).collect();
    store.change(&part(key, ListChange::Push { is_head, time, values }));
}

/// Adds an element between two neighbours.
pub(crate) fn insert_between(store: &mut Store, key: &[u8], left: &Position, right: &Position, value: &[u8]) {
    let (author, number) = next_step(store);
    put_elements(store, key, vec![(Position::between(left, right, author, number), value)]);
}

/// Writes values at positions.
pub(crate) fn put_elements(store: &mut Store, key: &[u8], values: Vec<(Position, &[u8])>) {
    let values = values.into_iter().map(|(at, value)| (at, Bytes::new(value))).collect();
    store.change(&part(key, ListChange::Put { time: store.now(), values }));
}

/// Removes the elements between positions, both ends included. Without any, the key only counts as changed.
pub(crate) fn cut_elements(store: &mut Store, key: &[u8], ranges: Vec<(Position, Option<Position>)>) {
    if ranges.is_empty() {
        store.notify(key);
    } else {
        store.change(&part(key, ListChange::Cut(ranges)));
    }
}

/// Returns the list of a key, whatever else is there.
fn list<'a>(store: &'a Store, key: &[u8]) -> Option<&'a List> {
    store.keys.content(key).and_then(Content::part)
}

/// Returns the mark of this incarnation, and the least number of its next change.
fn next_step(store: &Store) -> (u32, i64) {
    (mark_of(store.id()), (store.last_number() + 1).cast_signed())
}

fn part<'a>(key: &'a [u8], change: ListChange<'a>) -> Change<'a> {
    Change::Part { key: Bytes::new(key), change: AnyChange::List(change) }
}
