//! The ranges of a starting machine, and the guards on starting the log of a range.
//!
//! A start opens every range that the layout or the data directory has, and then releases the unwanted ones as in a
//! move. No flag or crash can therefore abandon a range. If NATS is unreachable or has lost the layout, the directories
//! count.

use super::layout::distribute;
use super::{Layout, LayoutError, LayoutFailure, LayoutRead, MachineStart, RangeData, RangeSet};

/// The ranges that a machine opens at its start: all that the layout or its data directory has.
#[derive(Debug)]
pub struct InitialRanges {
    /// The ranges of the whole machine. There are none after a drain.
    pub held: RangeSet,
    /// The ranges that each process has held before, if the layout knows the machine.
    previous: Option<Vec<RangeSet>>,
    count: u16,
}

impl InitialRanges {
    /// Chooses among `count` ranges. Without a `stored` layout, the running processes correct the choice later.
    ///
    /// # Errors
    /// [`LayoutError`] if the machine does not fit the layout.
    pub fn choose(
        start: &MachineStart,
        stored: Option<&Layout>,
        count: u16,
        is_witness: bool,
    ) -> Result<Self, LayoutError> {
        let empty = Layout::new(count);
        let layout = stored
            .filter(|layout| layout.count == count)
            .unwrap_or(&empty);

        let mut held = match &start.hold_flag {
            _ if !is_witness => layout.resolve(start).held,
            Some(hold) => hold | &start.on_disk,
            None => (0..count).collect(),
        };
        held.retain(|range| *range < count);
        debug_assert!(
            start
                .on_disk
                .range(..count)
                .all(|range| held.contains(range)),
            "a start abandons no directory"
        );

        if let Some(stored) = stored {
            let data = if start.on_disk.is_empty() {
                RangeData::Absent
            } else {
                RangeData::Present
            };
            stored.check(count, &held, data)?;
        }
        Ok(Self {
            held,
            previous: layout.previous_plan(start),
            count,
        })
    }

    /// Returns the ranges of each process. `fallback` has their previous ranges according to the data directory.
    pub fn distribute(&self, cores: usize, fallback: &[RangeSet]) -> Vec<Vec<u16>> {
        let previous = self.previous.as_deref().unwrap_or(fallback);
        distribute(&self.held, previous, cores, self.count)
    }
}

/// Checks that the log of a range, out of `count`, may be created. Returns true if the layout confirms that count.
///
/// # Errors
/// [`LayoutError`] if a split rules that log out, or may do so.
pub fn admits(read: LayoutRead, range: u16, count: u16) -> Result<bool, LayoutError> {
    let Some(layout) = unless_denied(read)? else {
        return Ok(false);
    };
    layout.check(count, &[range].into(), RangeData::Absent)?;
    Ok(layout.count == count)
}

/// Checks that a shard without data may write the first message of its log.
///
/// # Errors
/// [`LayoutError`] if that could create an empty range in place of one that a split has made.
pub fn check_can_found(read: LayoutRead) -> Result<(), LayoutError> {
    match unless_denied(read)? {
        Some(layout) if layout.was_split() => Err(LayoutError::AwaitsSplitData),
        _ => Ok(()),
    }
}

/// Returns the layout that a guard must obey. An account without access to it cannot have made a split.
fn unless_denied(read: LayoutRead) -> Result<Option<Layout>, LayoutError> {
    match read {
        Ok((layout, _)) => Ok(layout),
        Err(LayoutFailure::Denied(_)) => Ok(None),
        Err(LayoutFailure::Unavailable(reason)) => Err(LayoutError::Unreadable(reason)),
    }
}
