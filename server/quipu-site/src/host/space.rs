//! The reserve of disk space, which lets a site get out of a full disk by itself.
//!
//! Freeing space takes space: a deletion, a vote and the removal of a member are records of the WAL, which shrinks
//! only after a snapshot. The *reserve* is room for the next snapshot, and a *margin* for such records. The free space
//! outside it is *spare*. As the disk fills, the host takes these steps:
//!
//! 1. It makes segments smaller, and takes snapshots earlier.
//! 2. Without spare space, writes wait a moment for a snapshot. Then commands that add data are refused.
//! 3. When little of the margin is left, it discards the frames of other sites, and finally stops voting.
//!
//! The next snapshot is estimated as the smaller of the memory in use, and the previous snapshot plus the WAL since. A
//! snapshot that would take the WAL's last space is aborted.

use super::{Disk, DiskSpace, Host, HostContext, SpacePlan};
use crate::protocol::{MonotonicTime, WalOffset};

/// The margin is a sixteenth of the disk, within these bounds.
const MIN_MARGIN: u64 = 1 << 20;
const MAX_MARGIN: u64 = 64 << 20;

/// The largest part of the margin that is preallocated, for all ranges together, and the least for each range.
const MAX_PREALLOCATED: u64 = 16 << 20;
const MIN_PREALLOCATED: u64 = 256 << 10;

/// The smallest segment of the WAL. The space is also checked whenever the WAL has grown by this much.
const MIN_SEGMENT: u64 = 64 << 10;

/// How often an entry can be written: when it is accepted, in the checkpoint of a snapshot, and when it is applied.
const ENTRY_COPIES: u64 = 3;

/// The bytes that one large message can add to the WAL. A small disk allows a third of its size for that.
const MAX_BURST: u64 = 16 << 20;

/// The spare space that is not low on a disk of any size, unless the reserve is larger.
const AMPLE: u64 = 1 << 30;

/// The time for which writes wait for spare space before they are refused, in milliseconds.
const MAX_WAIT: u64 = 2000;

/// The time within which other sites repeat the frames that were discarded, in milliseconds.
const REPEAT_TIME: u64 = 5000;

/// The highest expected growth of the WAL, in bytes per millisecond. Snapshots must be frequent enough for it.
const MAX_WRITE_RATE: u64 = 400_000;

/// The bounds of the time between two attempts of a leader with a full disk to hand over, in milliseconds. It doubles,
/// because the disks of all voters may be full.
const MIN_HANDOVER_PAUSE: u64 = 5000;
const MAX_HANDOVER_PAUSE: u64 = 3_600_000;

/// The runtime's inputs to the decisions about disk space. Sizes are in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct SpaceSettings {
    /// The size of the reserve. `None` derives it from the data and the disk, and 0 keeps none.
    pub reserve: Option<u64>,
    /// The limit of the WAL that is retained for other sites. `None` derives it from the data and the disk.
    pub wal_limit: Option<u64>,
    /// The memory that the data takes, if it is known. A snapshot is no larger.
    pub memory: Option<u64>,
    /// The number of ranges that may share the disk, or 0 without sharding.
    pub ranges: u16,
}

/// How full a disk is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum SpaceLevel {
    /// There is enough spare space.
    #[default]
    Ok,
    /// An operator should add space.
    Low,
    /// Commands that add data are refused.
    Full,
}

/// The state of a disk, for the operator. Sizes are in bytes, and 0 if the disk is not measured.
#[derive(Clone, Copy, Debug, Default)]
pub struct SpaceStatus {
    /// The size of the disk.
    pub capacity: u64,
    /// The free space, including the reserve.
    pub free: u64,
    /// The size that the reserve should have.
    pub reserve: u64,
    /// The assessment of these sizes.
    pub level: SpaceLevel,
}

impl SpaceStatus {
    /// Returns the free space outside the reserve.
    pub const fn spare(self) -> u64 {
        self.free.saturating_sub(self.reserve)
    }
}

/// The host's knowledge of its disk space.
#[derive(Default)]
pub(super) struct Space {
    settings: SpaceSettings,
    /// The end of the WAL when the settings, and with them the memory, were set.
    settings_at: WalOffset,
    status: SpaceStatus,
    /// The end of the WAL at the latest check.
    checked_at: WalOffset,
    /// The time since which there is no spare space, and the end of the WAL at that time.
    short_since: Option<(MonotonicTime, WalOffset)>,
    /// The configured minimum time between two snapshots, in milliseconds.
    snapshot_interval: u64,
    has_failed_snapshot: bool,
    /// The growth of the WAL since the running snapshot began, or 0.
    written_while_saving: u64,
    /// The bytes that waiting frames and entries will add to the WAL. One message can release them all.
    pending: u64,
    /// True if a snapshot is running, or the WAL is so long that a lack of space would begin one.
    expects_snapshot: bool,
    /// The time until which discarded frames may still be missing.
    gap_until: Option<MonotonicTime>,
    /// The most memory since the latest snapshot that a lack of space has caused. `None` before the first one.
    peak_memory: Option<u64>,
    next_handover: MonotonicTime,
    handover_pause: u64,
}

impl Space {
    pub(super) fn new(snapshot_interval: u64) -> Self {
        Self {
            snapshot_interval,
            ..Self::default()
        }
    }

    pub(super) const fn on_snapshot_ended(&mut self, has_failed: bool) {
        self.has_failed_snapshot = has_failed;
    }

    /// Returns true while writes wait for spare space.
    pub(super) fn delays_writes(&self) -> bool {
        self.short_since.is_some() && self.status.level != SpaceLevel::Full
    }

    /// Returns true if the remaining space is needed for a snapshot that is running or about to begin.
    pub(super) fn protects_snapshot(&self) -> bool {
        let SpaceStatus {
            capacity,
            free,
            reserve,
            ..
        } = self.status;
        let headroom = MAX_BURST.min(capacity / 3).max(self.margin() / 2) + self.pending;
        let is_at_risk = reserve > 0 && free.saturating_sub(headroom) < reserve - self.margin();
        self.expects_snapshot && !self.has_failed_snapshot && is_at_risk
    }

    /// Returns true if the remaining space is needed for a snapshot, or for this site's own records.
    pub(super) fn refuses_frames(&self) -> bool {
        self.protects_snapshot() || self.status.free < self.preallocated() / 2
    }

    /// Returns true if the entries of an elected home would take the last free space, which a small snapshot needs.
    pub(super) fn refuses_entries(&self) -> bool {
        self.status.free < self.preallocated() / 4
    }

    /// Returns true if entries of `size` bytes may follow `unapplied` bytes of earlier ones. All can become due at once.
    /// A single one may use the reserve, because it can be a deletion.
    pub(super) fn has_room_for_entries(&self, unapplied: u64, size: u64) -> bool {
        match unapplied {
            _ if self.status.reserve == 0 => true,
            0 => 2 * size <= self.status.free,
            // Frames may take the other half of the space.
            _ => 2 * ENTRY_COPIES * (unapplied + size) <= self.status.spare() + self.margin(),
        }
    }

    /// Returns true if this many bytes of frames may wait for their dependencies. None may after frames were refused.
    pub(super) const fn may_buffer(&self, bytes: u64) -> bool {
        self.gap_until.is_none() && (self.status.reserve == 0 || bytes <= self.status.spare() / 8)
    }

    /// Returns true if not even the frames that complete a peer's snapshot may be written.
    pub(super) fn is_exhausted(&self) -> bool {
        self.status.free < self.preallocated() / 16
    }

    fn margin(&self) -> u64 {
        default_margin(self.status.capacity).min(self.status.reserve)
    }

    fn preallocated(&self) -> u64 {
        let share = self.share_of(self.margin().min(MAX_PREALLOCATED));
        share.max(MIN_PREALLOCATED).min(self.margin())
    }

    /// Returns one range's share of some space.
    fn share_of(&self, bytes: u64) -> u64 {
        bytes / u64::from(self.settings.ranges.max(1))
    }

    /// Updates the status. The WAL ends at `end`, and the newest snapshot covers it up to `covered`.
    fn update(&mut self, disk: DiskSpace, covered: WalOffset, end: WalOffset, now: MonotonicTime) {
        // The first bound is close while keys are added, and the second while they are overwritten or deleted.
        let by_files = disk.snapshot + end.since(covered);
        let by_memory = self
            .settings
            .memory
            .map(|memory| memory + end.since(self.settings_at));
        let next_snapshot = by_files.min(by_memory.unwrap_or(u64::MAX));

        // Data that is added during a snapshot can be in that snapshot too, and stays in the WAL until the next one.
        let needed = next_snapshot + self.written_while_saving;
        let reserve = self
            .settings
            .reserve
            .unwrap_or(needed + default_margin(disk.capacity));
        self.status.capacity = disk.capacity;
        self.status.free = disk.free;
        self.status.reserve = reserve;

        // A full disk needs some spare space again, or each write would change its level.
        let was_full = self.status.level == SpaceLevel::Full;
        let hysteresis = if was_full { self.margin() / 4 } else { 0 };
        let is_short = disk.free < reserve.saturating_add(hysteresis);
        self.short_since = is_short.then_some(self.short_since.unwrap_or((now, end)));

        // The commands of other sites do not wait, so the WAL can keep growing.
        let is_full = self.short_since.is_some_and(|(since, position)| {
            let cannot_wait = end.since(position) > self.margin() / 2 || disk.free < reserve / 2;
            was_full || cannot_wait || now.since(since) >= MAX_WAIT
        });
        self.status.level = if is_full {
            SpaceLevel::Full
        } else if self.status.spare() < reserve.max(AMPLE.min(disk.capacity / 10)) {
            SpaceLevel::Low
        } else {
            SpaceLevel::Ok
        };
    }

    fn plan(&self) -> SpacePlan {
        let spare = self.share_of(self.status.spare());
        // Only whole segments are deleted, so the newest one must fit into the hysteresis of a full disk.
        let by_space = (spare / 16).max(self.share_of(self.margin()) / 8);
        let by_limit = self
            .settings
            .wal_limit
            .map_or(u64::MAX, |limit| (limit / 4).max(MIN_MARGIN));

        SpacePlan {
            spare,
            preallocated: self.preallocated(),
            snapshot_floor: self.preallocated() / 4,
            segment_size: by_space.min(by_limit).max(MIN_SEGMENT),
        }
    }

    /// Returns true if space is scarce, and a snapshot would free some. The arguments are those of [`Self::update`].
    fn needs_snapshot(&self, disk: DiskSpace, covered: WalOffset, end: WalOffset) -> bool {
        let frees_segment = disk.last_segment > covered;
        if self.short_since.is_none() {
            // The other half of the space takes the writes during the snapshot.
            let threshold = self.share_of(self.status.spare()).max(disk.snapshot / 16);
            return frees_segment && (end.since(covered) > threshold || self.protects_snapshot());
        }

        let memory = self.settings.memory.unwrap_or(0);
        let has_shrunk = self
            .peak_memory
            .is_none_or(|peak| peak > memory + self.margin() / 8);
        frees_segment || has_shrunk || self.has_failed_snapshot
    }

    /// Returns the minimum time between two snapshots, in milliseconds.
    fn snapshot_interval(&self) -> u64 {
        if self.has_failed_snapshot {
            return self.snapshot_interval;
        }
        self.snapshot_interval
            .min(self.status.spare() / MAX_WRITE_RATE)
    }
}

fn default_margin(capacity: u64) -> u64 {
    (capacity / 16).clamp(MIN_MARGIN, MAX_MARGIN)
}

impl<D: Disk, C> Host<D, C> {
    /// Sets the inputs to the decisions about disk space. Call this before each tick.
    pub fn set_space_settings(&mut self, settings: SpaceSettings) {
        self.site.replica.set_wal_limit(settings.wal_limit);

        let space = &mut self.space;
        space.settings = settings;
        space.settings_at = self.wal.end();
        space.peak_memory = space
            .peak_memory
            .map(|peak| peak.max(settings.memory.unwrap_or(0)));
    }

    /// Returns the state of the disk at the latest check.
    pub const fn space_status(&self) -> SpaceStatus {
        self.space.status
    }

    /// Checks the space if the WAL has grown much since the latest check. A small disk can fill within one tick.
    #[inline]
    pub(super) fn check_space_after_growth(&mut self, cx: HostContext) {
        if self.wal.end().since(self.space.checked_at) >= MIN_SEGMENT {
            self.check_space(cx);
        }
    }

    /// Checks the space, and requests a snapshot or hands over the leadership if that helps.
    pub(super) fn tick_space(&mut self, cx: HostContext) {
        let Some(disk) = self.check_space(cx) else {
            return;
        };

        let Self {
            site, wal, space, ..
        } = self;
        site.replica
            .set_snapshot_interval(space.snapshot_interval());
        // A site that is loading can read more from the shared log than its disk holds.
        let is_consistent = site.replica.has_reached_target(&site.store) != Some(false);
        let has_data = site.cluster() != 0 && is_consistent || site.is_witness();
        let can_save = has_data && !site.is_snapshot_in_progress() && !wal.has_error();
        if can_save && space.needs_snapshot(disk, site.snapshots.newest(), wal.end()) {
            space.peak_memory = Some(space.settings.memory.unwrap_or(0));
            site.request_snapshot();
            space.expects_snapshot = true;
        }

        self.hand_over_if_full(cx);
    }

    /// Updates the status and the plan. Returns the measurement, if there is one.
    fn check_space(&mut self, cx: HostContext) -> Option<DiskSpace> {
        let Self {
            site, wal, space, ..
        } = self;
        space.checked_at = wal.end();
        let disk = wal.space()?;

        let (covered, end) = (site.snapshots.newest(), wal.end());
        let running = site
            .snapshots
            .begun()
            .filter(|_| site.is_snapshot_in_progress());
        space.written_while_saving = running.map_or(0, |begun| end.since(begun));
        space.pending =
            site.replica.buffer().bytes() + ENTRY_COPIES * site.uncommitted_bytes() as u64;
        space.update(disk, covered, end, cx.now.monotonic);

        let plan = space.plan();
        wal.set_space_plan(plan);
        let is_long = end.since(covered) > 2 * plan.segment_size;
        space.expects_snapshot = running.is_some() || is_long && !site.is_loading();
        space.gap_until.take_if(|until| *until <= cx.now.monotonic);
        if space.refuses_frames() {
            space.gap_until = Some(cx.now.monotonic + REPEAT_TIME);
        }

        site.replica
            .set_disk_full(space.status.level == SpaceLevel::Full);
        if space.refuses_entries() {
            // Only a tick ends this state, because it can have other causes too.
            site.election.set_unwritable(true);
        }
        Some(disk)
    }

    /// Lets another voter lead, because a leader with a full disk refuses the strong writes of all sites.
    fn hand_over_if_full(&mut self, cx: HostContext) {
        let space = &mut self.space;
        if space.status.level != SpaceLevel::Full {
            space.next_handover = space
                .next_handover
                .min(cx.now.monotonic + MIN_HANDOVER_PAUSE);
            space.handover_pause = 0;
            return;
        }

        let is_leader = matches!(self.site.leadership(), Some((_, true)));
        if is_leader
            && cx.now.monotonic >= space.next_handover
            && self.transfer_leadership(cx).is_some()
        {
            let space = &mut self.space;
            space.handover_pause =
                (2 * space.handover_pause).clamp(MIN_HANDOVER_PAUSE, MAX_HANDOVER_PAUSE);
            space.next_handover = cx.now.monotonic + space.handover_pause;
        }
    }
}
