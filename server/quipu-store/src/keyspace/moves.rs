//! Keys whose entries have moved to other cells.
//!
//! A snapshot copies a large key cell by cell. If entries move meanwhile, it could miss them, so it copies the key
//! again.

use std::collections::BTreeMap;

use super::Keyspace;
use crate::collections::EntryTable;
use crate::types::{Fields, Kind, Members, SortedSet};

impl Keyspace {
    /// Frees the memory of a hash, a set or a sorted set that has lost most of its entries.
    #[inline]
    pub(super) fn rebuild_if_sparse(&mut self, cell: u32) {
        let Some(content) = self.content_at(cell) else {
            return;
        };
        let kind = if (content.part().and_then(Fields::table)).is_some_and(EntryTable::is_sparse) {
            Kind::Hash
        } else if (content.part().and_then(Members::table)).is_some_and(EntryTable::is_sparse) {
            Kind::Set
        } else if (content.part().and_then(SortedSet::table)).is_some_and(EntryTable::is_sparse) {
            Kind::SortedSet
        } else {
            return;
        };
        // Expired entries are purged cell by cell.
        if content.last_passed_expiry(self.now) > 0 {
            return;
        }

        let seed = self.next_seed();
        self.change_object(cell, &mut |object| {
            let parts = object.parts.iter_mut().filter(|part| part.kind() == kind);
            parts.for_each(|part| part.rebuild(seed));
        });
        self.moves.record(cell);
    }
}

/// The latest move in each key that has had one.
#[derive(Default)]
pub(crate) struct Moves {
    /// The number of moves in all keys. It also serves as the sequence number of the latest move.
    count: u64,
    /// The number of the move, by the cell of the key.
    latest: BTreeMap<u32, u64>,
}

impl Moves {
    /// Records that entries of the key at a cell have moved.
    pub(super) fn record(&mut self, cell: u32) {
        self.count += 1;
        self.latest.insert(cell, self.count);
    }

    pub(super) fn forget(&mut self, cell: u32) {
        self.latest.remove(&cell);
    }

    /// Returns the number of moves in all keys.
    pub(crate) const fn count(&self) -> u64 {
        self.count
    }

    /// Returns true if entries of the key at a cell have moved since there were `count` moves.
    pub(crate) fn has_since(&self, cell: u32, count: u64) -> bool {
        self.latest.get(&cell).is_some_and(|latest| *latest > count)
    }
}
