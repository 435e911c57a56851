//! The split of all ranges into smaller ones. The ranges retire one by one, and the last one changes their number.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Layout, RangeSet, format_ranges};
use crate::ownership::LayoutError;

/// The latest split.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SplitRecord {
    from: u16,
    to: u16,
    /// The ranges that must never run again, each with a digest of its final version.
    retired: BTreeMap<u16, u64>,
}

/// Whether a server has data of its ranges.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RangeData {
    /// It has none, so it may wait for a log that fits, unless the cluster was split.
    Absent,
    /// It has some, so the layout must have the same number of ranges.
    Present,
}

impl Layout {
    /// Records that some of `from` ranges end at the versions with these digests. With the last range, the cluster has
    /// `to` ranges, and each machine is assigned the children of its ranges.
    ///
    /// # Errors
    /// [`LayoutError`] if the cluster cannot make that split, or a range has ended at another version.
    pub fn retire(
        &mut self,
        from: u16,
        to: u16,
        digests: &BTreeMap<u16, u64>,
    ) -> Result<(), LayoutError> {
        let mut retired = self.retired(from, to)?;
        for (range, digest) in digests {
            if retired.entry(*range).or_insert(*digest) != digest {
                return Err(LayoutError::OtherVersion(*range));
            }
        }

        if self.count == from && (0..from.max(1)).all(|range| retired.contains_key(&range)) {
            self.count = to;
            for share in self
                .machines
                .iter_mut()
                .flat_map(|machine| &mut machine.processes)
            {
                share.wanted = scale(&share.wanted, from, to);
                share.held = scale(&share.held, from, to);
            }
        }
        self.split = Some(SplitRecord { from, to, retired });
        Ok(())
    }

    /// Returns the ranges that a split has [retired](Self::retire) so far.
    ///
    /// # Errors
    /// [`LayoutError`] if the cluster cannot make that split.
    pub fn retired(&self, from: u16, to: u16) -> Result<BTreeMap<u16, u64>, LayoutError> {
        match &self.split {
            Some(split) if (split.from, split.to) == (from, to) => Ok(split.retired.clone()),
            Some(split) if split.from == self.count => Err(split.unfinished()),
            _ if self.count == from => Ok(BTreeMap::new()),
            _ => Err(LayoutError::OtherCount(self.count)),
        }
    }

    /// Returns true if the ranges come from a split. None of them may then begin empty.
    pub(in crate::ownership) const fn was_split(&self) -> bool {
        self.split.is_some()
    }

    /// Checks that a server with `count` ranges may run the ranges `held`.
    ///
    /// # Errors
    /// [`LayoutError`] if it must not.
    pub fn check(&self, count: u16, held: &RangeSet, data: RangeData) -> Result<(), LayoutError> {
        match &self.split {
            Some(split) if split.from == count && (count != self.count || split.has_any(held)) => {
                Err(LayoutError::WasSplit(split.to))
            }
            _ if count == self.count => Ok(()),
            Some(split) if split.from == self.count => Err(split.unfinished()),
            None if data == RangeData::Absent => Ok(()),
            _ => Err(LayoutError::OtherCount(self.count)),
        }
    }
}

impl SplitRecord {
    fn has_any(&self, ranges: &RangeSet) -> bool {
        ranges.iter().any(|range| self.retired.contains_key(range))
    }

    fn unfinished(&self) -> LayoutError {
        let remaining: RangeSet = (0..self.from)
            .filter(|range| !self.retired.contains_key(range))
            .collect();
        LayoutError::Unfinished {
            to: self.to,
            remaining: format_ranges(&remaining),
        }
    }
}

/// Returns the ranges, out of `to`, into which one out of `from` is split.
pub fn children(range: u16, from: u16, to: u16) -> std::ops::Range<u16> {
    let factor = to / from.max(1);
    let first = range.saturating_mul(factor);
    first..first.saturating_add(factor)
}

/// Returns the [children] of all these ranges.
pub(super) fn scale(ranges: &RangeSet, from: u16, to: u16) -> RangeSet {
    ranges
        .iter()
        .flat_map(|range| children(*range, from, to))
        .collect()
}
