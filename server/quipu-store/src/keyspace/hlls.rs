//! The index of the HLLs that [need a fold](Hll::needs_fold).

use std::collections::BTreeSet;

use super::Keyspace;
use crate::types::Hll;

/// The cells of these keys.
#[derive(Default)]
pub(super) struct UnfoldedHlls(BTreeSet<u32>);

impl UnfoldedHlls {
    /// Updates the index after a change of the key at a cell.
    pub(super) fn record(&mut self, cell: u32, hll: Option<&Hll>) {
        if hll.is_some_and(Hll::needs_fold) {
            self.0.insert(cell);
        } else {
            self.0.remove(&cell);
        }
    }
}

impl Keyspace {
    /// Returns true if [`Store::fold_hlls`](crate::Store::fold_hlls) may have work at some site.
    pub fn has_unfolded_hlls(&self) -> bool {
        !self.unfolded_hlls.0.is_empty()
    }

    /// Returns the first cell from `from` on whose HLL needs a fold.
    pub(crate) fn next_unfolded_hll(&self, from: u32) -> Option<u32> {
        self.unfolded_hlls.0.range(from..).next().copied()
    }
}
