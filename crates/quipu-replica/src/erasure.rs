//! The removal of deleted text from the log.
//!
//! No snapshot has deleted text, but the deltas that inserted it do. So a deletion calls for a compaction. Such compactions
//! are rate-limited, or each backspace would write the whole state.

use std::time::Duration;

use quipu_crdt::Lattice;

use crate::delta_log::Position;

/// The shortest time between two compactions for deleted text.
const MIN_PAUSE: Duration = Duration::from_secs(1);

/// The bytes that these compactions may write in that time.
const BYTES_PER_PAUSE: usize = 100_000;

pub(crate) struct Erasure {
    /// The position after the last deletion, while the log may hold deleted text.
    last_deletion: Option<Position>,
    /// The Unix time of the last snapshot.
    last_snapshot: Duration,
    pause: Duration,
}

impl Erasure {
    /// An earlier session may have left deleted text in the log.
    pub(crate) fn new(has_deleted_text: bool) -> Self {
        Self {
            last_deletion: has_deleted_text.then(Position::default),
            last_snapshot: Duration::ZERO,
            pause: Duration::ZERO,
        }
    }

    /// Records the delta before `position`.
    pub(crate) fn record(&mut self, delta: &impl Lattice, position: Position) {
        if delta.has_deleted_text() {
            self.last_deletion = Some(position);
        }
    }

    pub(crate) fn is_needed(&self) -> bool {
        self.last_deletion.is_some()
    }

    pub(crate) fn is_due(&self, clock: fn() -> Duration) -> bool {
        // The clock may have been set back.
        self.is_needed() && clock().abs_diff(self.last_snapshot) >= self.pause
    }

    /// Records that a snapshot of this size was taken.
    pub(crate) fn begin(&mut self, now: Duration, bytes: usize) {
        let pauses = u32::try_from(bytes / BYTES_PER_PAUSE).unwrap_or(u32::MAX);
        self.last_snapshot = now;
        self.pause = MIN_PAUSE * pauses.max(1);
    }

    /// Records that the snapshot of this position has replaced the log.
    pub(crate) fn finish(&mut self, position: Position) {
        self.last_deletion.take_if(|deletion| *deletion <= position);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_larger_snapshot_makes_a_longer_pause() {
        let is_due_after = |bytes| {
            let mut erasure = Erasure::new(true);
            erasure.begin(Duration::from_secs(100), bytes);
            let clocks: [fn() -> Duration; 3] = [
                || Duration::from_millis(100_999),
                || Duration::from_secs(101),
                || Duration::from_secs(110),
            ];
            clocks.map(|clock| erasure.is_due(clock))
        };
        assert_eq!(is_due_after(50), [false, true, true]);
        assert_eq!(is_due_after(1_000_000), [false, false, true]);
    }
}
