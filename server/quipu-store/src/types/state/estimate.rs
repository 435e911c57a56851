//! The estimated size of an encoded state, and when a limit justifies measuring it.
//!
//! The encoding is compressed, so the size is only known after encoding the whole state. Near a
//! limit, that must not happen for each keystroke. A delta that exceeds the limit by the estimate is rejected,
//! unless the estimate may be far too high. It then gets a *trial*: it is joined into a copy, which is measured.
//! The last 64th of the limit may stay unused. In a state that is already above the limit, a trial accepts a delta
//! that does not make it larger.

use std::sync::{Mutex, PoisonError};

/// A trial is due once the deltas since the last measurement add up to the state's size divided by this.
const PRECISION: usize = 64;

/// A trial is also due once this many characters were deleted, so that a writer can make room.
const MIN_DELETED: usize = 256;

/// After a trial that rejects its delta, the next trial waits 1 ms for each this many bytes of the state.
const BYTES_PER_MILLISECOND: usize = 1000;

/// Number of further trials that can follow such a trial without a pause.
const BURST: u64 = 4;

/// The size of a state at its last measurement, and the changes since.
#[derive(Clone, Copy)]
pub(super) struct SizeEstimate {
    /// The size of the encoding, in bytes.
    measured: usize,
    /// The sum of the deltas that were joined since.
    changes: DeltaSize,
    /// The time from which the next trial is allowed, in milliseconds.
    next_trial: u64,
}

/// The effect that a delta can have on the size of a state.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct DeltaSize {
    /// The size of its encoding, in bytes.
    pub(super) bytes: usize,
    /// The number of characters that it deletes, or `usize::MAX` if it can remove something other than text.
    pub(super) deleted: usize,
}

/// A size estimate with interior mutability, because a rejected delta updates the estimate without changing
/// the key. Keys must be `Sync`, hence the lock.
pub(super) struct EstimateCell(Mutex<SizeEstimate>);

impl SizeEstimate {
    pub(super) fn new(measured: usize) -> Self {
        Self {
            measured,
            changes: DeltaSize::default(),
            next_trial: 0,
        }
    }

    pub(super) fn with_measurement(self, measured: usize) -> Self {
        Self {
            measured,
            changes: DeltaSize::default(),
            ..self
        }
    }

    pub(super) const fn with_delta(self, delta: DeltaSize) -> Self {
        let bytes = self.changes.bytes + delta.bytes;
        let deleted = self.changes.deleted.saturating_add(delta.deleted);
        Self {
            changes: DeltaSize { bytes, deleted },
            ..self
        }
    }

    /// Records a trial that rejected its delta. Such a trial changes nothing, so a client could
    /// repeat it forever without this rate limit.
    pub(super) fn with_rejection(self, now: u64) -> Self {
        let earliest = now.saturating_sub(BURST * self.pause());
        Self {
            next_trial: self
                .next_trial
                .clamp(earliest, now)
                .saturating_add(self.pause()),
            ..self
        }
    }

    /// Returns the size in bytes. It errs on the high side.
    pub(super) const fn size(self) -> usize {
        self.measured + self.changes.bytes
    }

    pub(super) const fn measured(self) -> usize {
        self.measured
    }

    /// Returns the size if the state has not changed since its measurement.
    pub(super) fn exact(self) -> Option<usize> {
        (self.changes == DeltaSize::default()).then_some(self.measured)
    }

    /// Returns true if a delta that does not fit by this estimate is worth a trial.
    pub(super) fn is_trial_due(self, delta: DeltaSize, now: u64) -> bool {
        let changes = self.with_delta(delta).changes;
        let is_stale = changes.bytes >= self.measured / PRECISION || changes.deleted >= MIN_DELETED;
        let may_shrink = delta.deleted >= delta.bytes;

        // A longer wait comes from a clock that was set back.
        let is_pausing = (1..=self.pause()).contains(&self.next_trial.saturating_sub(now));
        (is_stale || may_shrink) && !is_pausing
    }

    /// Returns the time between two rejecting trials, in milliseconds.
    const fn pause(self) -> u64 {
        (self.measured / BYTES_PER_MILLISECOND) as u64
    }
}

impl EstimateCell {
    pub(super) const fn new(estimate: SizeEstimate) -> Self {
        Self(Mutex::new(estimate))
    }

    pub(super) fn get(&self) -> SizeEstimate {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn set(&self, estimate: SizeEstimate) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = estimate;
    }
}

impl Clone for EstimateCell {
    fn clone(&self) -> Self {
        Self::new(self.get())
    }
}
