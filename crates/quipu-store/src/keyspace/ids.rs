//! The counters that know ids, and the removal of old ones.

use std::collections::BTreeSet;

use super::Keyspace;
use super::content::Content;
use super::object::Object;
use crate::causal::Dot;

/// Maximum number of counters that are examined at a time.
const EXAMINED: usize = 100;

/// The cells of the counters that know ids.
#[derive(Default)]
pub(super) struct Counting {
    cells: BTreeSet<u32>,
    /// The next one to examine.
    next: u32,
}

impl Counting {
    /// Notes the content at a cell.
    #[inline]
    pub(super) fn note(&mut self, cell: u32, object: &Object) {
        if object.ids().is_some() {
            self.cells.insert(cell);
        }
    }
}

impl Keyspace {
    /// Returns true if some counters know ids.
    pub(crate) fn has_ids(&self) -> bool {
        !self.counting.cells.is_empty()
    }

    /// Forgets some ids for whose increments `is_over` is true. Ids are examined several times within their `time`.
    pub(crate) fn forget_ids(&mut self, time: u64, is_over: &dyn Fn(Dot) -> bool) {
        let cells: Vec<u32> =
            self.counting.cells.range(self.counting.next..).take(EXAMINED).copied().collect();
        self.counting.next = match cells.last() {
            Some(last) if cells.len() == EXAMINED => last + 1,
            _ => 0,
        };
        for cell in cells {
            let ids = |keys: &Self| {
                let object = keys.at(cell).and_then(|(_, content)| Content::object(content));
                object.and_then(Object::ids).map(|ids| ids.are_due(keys.now, time))
            };
            if ids(self) == Some(true) {
                let now = self.now;
                self.change(cell, |object| object.forget_ids(now, is_over));
            }
            if ids(self).is_none() {
                self.counting.cells.remove(&cell);
            }
        }
    }
}
