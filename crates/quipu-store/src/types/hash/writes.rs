//! Writing hashes. The store itself sets and removes fields, because its metadata is a hash.

use crate::number::Number;
use crate::store::Store;
use crate::types::change::{Change, Target};

/// Adds to a field of a hash.
pub(crate) fn increment_field(store: &mut Store, key: &[u8], field: &[u8], by: Number) {
    store.fold(Target::field(key, field));
    let at = Target::field(key, field);
    let increments = store.keys.content(key).and_then(|content| content.own_increments(&at, store.me()));
    let total =
        increments.map_or(Number::ZERO, |increments| increments.total).plus(&by).fitted(store.format());
    store.change(&Change::Increment { at, total, by });
}
