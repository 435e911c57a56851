//! Keys whose entries have moved to other cells.
//!
//! A snapshot copies a large key cell by cell. If entries move meanwhile, it could miss them, so it copies the key
//! again.

use std::collections::BTreeMap;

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
