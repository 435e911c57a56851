//! The measurements of disk space, and the host's plan for it. The threads exchange both here, so that the main thread
//! never waits for the file system.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use quipu_site::data_dir::file_name;
use quipu_site::{DiskSpace, SpacePlan, WalOffset};

use crate::clock::monotonic;
use crate::storage::reserve;
use crate::tasks::lock;

/// The minimum time between two measurements, in milliseconds.
const MEASURE_INTERVAL: u64 = 50;

/// The time between two adjustments of the preallocated space, in milliseconds. Some file systems refuse each.
const ADJUST_INTERVAL: u64 = 1000;

/// The time within which a site usually deletes the segments that a new snapshot covers, in milliseconds.
const TRIM_DELAY: u64 = 1000;

pub(super) struct SpaceGauge {
    directory: PathBuf,
    state: Mutex<GaugeState>,
}

#[derive(Clone, Copy, Default)]
struct GaugeState {
    usage: Option<reserve::Usage>,
    /// The position up to which the WAL was written before that measurement.
    written: u64,
    /// The sizes of the newest snapshot and of the one that will replace it, in bytes.
    snapshot: u64,
    unfinished: u64,
    /// The bytes by which the newest snapshot exceeds the previous one, and the monotonic time until which they count
    /// as free. The WAL has the same data until it is trimmed, and the disk must not seem full for that moment.
    growth: (u64, u64),
    /// The number of beginnings and ends of [deletions](SpaceGauge::while_deleting). It is odd during one.
    deletions: u64,
    plan: Option<SpacePlan>,
    /// The monotonic times from which the next steps are due.
    next_measurement: u64,
    next_adjustment: u64,
}

impl SpaceGauge {
    /// Measures a directory for the first time. `snapshot` is the position of its newest snapshot.
    pub(super) fn new(directory: &Path, snapshot: Option<u64>, written: u64) -> Self {
        reserve::create(directory);
        let file = snapshot
            .and_then(|position| fs::metadata(directory.join(file_name("copy", position))).ok());
        let state = GaugeState {
            usage: reserve::measure(directory),
            written,
            snapshot: file.map_or(0, |file| file.len()),
            ..GaugeState::default()
        };

        Self {
            directory: directory.to_owned(),
            state: Mutex::new(state),
        }
    }

    /// Measures the disk and adjusts the preallocated space, as far as these are due.
    pub(super) fn refresh(&self, written: u64) {
        let before = *lock(&self.state);
        let now = monotonic();
        if now < before.next_measurement || before.deletions % 2 == 1 {
            return;
        }
        let Some(mut usage) = reserve::measure(&self.directory) else {
            return;
        };

        if let Some(plan) = before.plan.filter(|_| now >= before.next_adjustment) {
            // Without preallocation, the reserve still protects against the site's own writes.
            _ = reserve::adjust(&self.directory, usage, plan.preallocated);
            lock(&self.state).next_adjustment = now + ADJUST_INTERVAL;
        }

        let (growth, until) = before.growth;
        let growth = if now < until { growth } else { 0 };
        usage.free = usage.free.saturating_add(before.unfinished.max(growth));

        let mut state = lock(&self.state);
        if state.deletions == before.deletions {
            state.usage = Some(usage);
            state.written = written;
            state.next_measurement = now + MEASURE_INTERVAL;
        }
    }

    /// Runs work that deletes files and then reports that here. Their space already counts as free, so a measurement
    /// in between would count it twice.
    pub(super) fn while_deleting(&self, work: impl FnOnce()) {
        lock(&self.state).deletions += 1;
        work();
        lock(&self.state).deletions += 1;
    }

    /// Returns the space that is left when the WAL is written up to `end`.
    pub(super) fn space(&self, end: WalOffset, last_segment: WalOffset) -> Option<DiskSpace> {
        let state = lock(&self.state);
        let usage = state.usage?;
        Some(DiskSpace {
            capacity: usage.capacity,
            free: usage
                .free
                .saturating_sub(end.since(WalOffset(state.written))),
            snapshot: state.snapshot,
            last_segment,
        })
    }

    /// Returns true if a snapshot that has `size` bytes may grow by `more`. A small one may take the last space,
    /// because it follows the deletions that free the disk.
    pub(super) fn has_room_for_snapshot(&self, size: u64, more: u64) -> bool {
        let floor = self.plan().map_or(0, |plan| plan.snapshot_floor.min(size));
        floor == 0
            || reserve::measure(&self.directory).is_none_or(|usage| usage.free >= more + floor)
    }

    pub(super) fn set_unfinished_size(&self, bytes: u64) {
        lock(&self.state).unfinished = bytes;
    }

    pub(super) fn set_snapshot_size(&self, bytes: u64) {
        let mut state = lock(&self.state);
        state.growth = (
            bytes.saturating_sub(state.snapshot),
            monotonic() + TRIM_DELAY,
        );
        state.snapshot = bytes;
        state.unfinished = 0;
    }

    /// Makes the next measurement due, after segments were deleted.
    pub(super) fn on_wal_trimmed(&self) {
        let mut state = lock(&self.state);
        state.growth = (0, 0);
        state.next_measurement = 0;
    }

    pub(super) fn plan(&self) -> Option<SpacePlan> {
        lock(&self.state).plan
    }

    pub(super) fn set_plan(&self, plan: SpacePlan) {
        lock(&self.state).plan = Some(plan);
    }
}
