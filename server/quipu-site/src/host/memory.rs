//! `maxmemory`: the decision to evict keys, to let commands wait, or to refuse them.
//!
//! The ranges of a *process* share one limit, so any of them can evict for the others. An evicted key is gone at all
//! sites, so memory that is needed only for a while never causes an eviction:
//!
//! - Changes in transit do not count against the limit.
//! - Removed values, and the copies in the draft of an elected home, are freed first.
//! - No range evicts while any range is [catching up](Host::is_catching_up). It may then hold a second copy of its keys,
//!   or keys whose removal is still to arrive. The process may exceed its limit by an *allowance* meanwhile.

use super::{Disk, Host};
use crate::protocol::MonotonicTime;
use crate::replica::Rejection;
use crate::site::EvictionResult;

/// The number of keys that a range evicts before the time is checked, and the next range is chosen.
const KEYS_PER_TURN: usize = 16;

/// The minimum time between two releases of the drafts that leave memory over the limit, in milliseconds. Meanwhile new
/// copies do not count. A cache is always at its limit, and would otherwise release its draft after each decision.
const RELEASE_INTERVAL: u64 = 50;

/// The allowance is a quarter of the limit. It is raised to this many bytes, but never beyond the limit itself.
const MIN_ALLOWANCE: u64 = 32 << 20;

/// The treatment of the commands that need more memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemoryStatus {
    /// They run.
    Available,
    /// They wait, because more keys can be evicted or memory is about to be freed. Enforce the limit again soon.
    Reclaiming,
    /// They fail, because no key may be evicted.
    Full,
}

/// The runtime of the hosts that share a memory limit. It measures, and the [`Evictor`] decides.
pub trait Process {
    /// The disk of a host.
    type Disk: Disk;
    /// The handle of a client.
    type Client;

    /// Returns each range with its host, in a stable order.
    fn hosts(&mut self) -> impl Iterator<Item = (u16, &mut Host<Self::Disk, Self::Client>)>;

    /// Returns `maxmemory` in bytes, or 0 for no limit.
    fn limit(&self) -> u64;

    /// Measures the bytes by which the process exceeds that limit. The runtime's buffers, and the
    /// [excluded memory](Host::excluded_memory) of the hosts, do not count.
    fn excess(&self) -> u64;

    /// Reads the monotonic clock.
    fn now(&self) -> MonotonicTime;

    /// Returns true while removed values are being freed in the background.
    fn is_freeing(&self) -> bool;

    /// Returns true if no further key may be evicted in this call: its time slice is over, or clients are paused.
    fn must_yield(&mut self) -> bool;

    /// Frees the value of a key that a range has evicted, and schedules the commit of its removal.
    fn on_evicted(&mut self, range: u16, key: &[u8]);
}

/// The state of the eviction in one process.
#[derive(Default)]
pub struct Evictor {
    /// The range that has evicted last.
    range: u16,
    /// The index of the host that was last compared with it.
    candidate: usize,
    /// The time until which the drafts are not released again.
    next_release: MonotonicTime,
}

impl Evictor {
    /// Evicts keys if the process is over its limit, and makes `range` refuse commands if that does not help. Call this
    /// before the range runs commands, and after each tick, unless a script is paused.
    pub fn enforce(&mut self, process: &mut impl Process, range: u16) -> MemoryStatus {
        let status = self.make_room(process, range);
        if let Some(host) = host_of(process, range) {
            host.site.replica.set_full(status == MemoryStatus::Full);
        }
        status
    }

    fn make_room(&mut self, process: &mut impl Process, range: u16) -> MemoryStatus {
        if process.limit() == 0 || self.excess(process) == 0 {
            return MemoryStatus::Available;
        }
        let Some(host) = host_of(process, range).filter(|host| host.has_memory_limit()) else {
            return MemoryStatus::Available;
        };
        let was_full = host.site.rejection(true) == Some(Rejection::Full);
        let has_policy = host.site.has_eviction_policy();
        let has_disk_error = host.wal.has_error();

        // The freeing can end at any moment, so the measurement must follow this check.
        let is_freeing = process.is_freeing();
        let excess = self.release_drafts(process);
        let is_catching_up = process.hosts().any(|(_, host)| host.is_catching_up());
        // Otherwise a site whose data does not fit would accept writes after each reconnection.
        let has_allowance = is_catching_up && (has_policy || !was_full);

        if excess == 0 || has_allowance && excess <= allowance(process.limit()) {
            MemoryStatus::Available
        } else if is_freeing {
            MemoryStatus::Reclaiming
        } else if is_catching_up || !has_policy {
            MemoryStatus::Full
        } else if has_disk_error {
            // The WAL could not take the removals. Writes are refused for that reason.
            MemoryStatus::Available
        } else {
            self.evict(process)
        }
    }

    /// Returns the bytes over the limit. Right after a release, the new copies in the drafts do not count.
    fn excess(&self, process: &mut impl Process) -> u64 {
        let excess = process.excess();
        if excess == 0 || process.now() >= self.next_release {
            return excess;
        }

        let copies = process
            .hosts()
            .filter_map(|(_, host)| host.site.copied_bytes());
        excess.saturating_sub(copies.sum())
    }

    /// Frees the copies in all drafts, unless that was done within [`RELEASE_INTERVAL`]. Returns the remaining excess.
    fn release_drafts(&mut self, process: &mut impl Process) -> u64 {
        if process.now() < self.next_release {
            return self.excess(process);
        }

        for (_, host) in process.hosts() {
            host.site.release_copies();
        }
        let excess = process.excess();
        if excess > 0 {
            self.next_release = process.now() + RELEASE_INTERVAL;
        }
        excess
    }

    /// Evicts keys until there is room, none is left, or the runtime needs a pause.
    fn evict(&mut self, process: &mut impl Process) -> MemoryStatus {
        let count = process.hosts().count();
        while !process.must_yield() {
            let Some(range) = self.choose_range(process, count) else {
                return MemoryStatus::Full;
            };

            for _ in 0..KEYS_PER_TURN {
                match host_of(process, range).map(|host| host.site.evict()) {
                    Some(EvictionResult::Evicted(key)) => process.on_evicted(range, &key),
                    Some(EvictionResult::Exhausted) if count == 1 => return MemoryStatus::Full,
                    _ => break,
                }

                let is_freeing = process.is_freeing();
                if self.excess(process) == 0 {
                    return MemoryStatus::Available;
                }
                if is_freeing {
                    return MemoryStatus::Reclaiming;
                }
            }
        }
        MemoryStatus::Reclaiming
    }

    /// Chooses the one of `count` ranges that evicts next. Returns `None` if there are several and none has a key to evict.
    ///
    /// The latest choice is compared with one other range at a time. It thus stays with the range whose keys the policy
    /// removes first, and the number of sampled keys does not grow with the number of ranges.
    fn choose_range(&mut self, process: &mut impl Process, count: usize) -> Option<u16> {
        if count == 1 {
            return process.hosts().next().map(|(range, _)| range);
        }

        let latest = host_of(process, self.range).and_then(Host::eviction_rank);
        let latest = latest.map(|rank| (rank, self.range));
        let candidate = (0..count).find_map(|_| {
            self.candidate = (self.candidate + 1) % count;
            let next = process.hosts().nth(self.candidate);
            let (range, host) = next.filter(|(range, _)| *range != self.range)?;
            Some((host.eviction_rank()?, range))
        });

        (_, self.range) = latest.into_iter().chain(candidate).min()?;
        Some(self.range)
    }
}

fn host_of<P: Process>(process: &mut P, range: u16) -> Option<&mut Host<P::Disk, P::Client>> {
    process
        .hosts()
        .find_map(|(other, host)| (other == range).then_some(host))
}

/// Returns the bytes by which a process may exceed its limit while it catches up.
fn allowance(limit: u64) -> u64 {
    (limit / 4).max(MIN_ALLOWANCE).min(limit)
}

impl<D: Disk, C> Host<D, C> {
    /// Records whether the process has no room for more of a second copy of the keys. Call this before each tick, and
    /// before each step while the site is catching up.
    pub const fn set_lacks_memory(&mut self, lacks_memory: bool) {
        self.site.replica.set_lacks_memory(lacks_memory);
    }

    /// Returns true while a snapshot or a backlog of frames arrives, over a link or from the shared log, and until its
    /// buffers and metadata are freed.
    #[inline]
    pub const fn is_catching_up(&self) -> bool {
        self.settling.is_some()
    }

    /// Returns the site's memory that eviction would not free, in bytes: spare capacity for keys, and the entries and
    /// frames that cannot be applied yet.
    pub fn excluded_memory(&self) -> u64 {
        let site = &self.site;
        (site.spare_memory() + site.uncommitted_bytes()) as u64 + site.buffered_memory()
    }

    /// Returns false for a site that accepts no writes anyway.
    fn has_memory_limit(&self) -> bool {
        !self.site.is_loading() && !self.site.is_read_replica()
    }

    /// Returns the rank of the key that this range would evict next, if it can evict one. The lowest goes first.
    fn eviction_rank(&mut self) -> Option<u64> {
        let can_evict = self.has_memory_limit() && !self.wal.has_error();
        can_evict.then(|| self.site.eviction_rank())?
    }
}
