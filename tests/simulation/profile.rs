//! The configuration of a run.

use quipu_site::{Durability, Role};
use quipu_store::Mode;

use crate::cluster::Cluster;
use crate::cluster::memory::MemoryLimit;
use crate::faults::Fault;
use crate::workloads::Workload;

/// A size that no WAL reaches.
pub(crate) const NEVER: u64 = u64::MAX;

/// The part of a run between the bootstrap and the recovery.
pub(crate) type Scenario = fn(&mut Cluster) -> Result<(), String>;

/// The sites, the timing, the faults and the clients of a run.
///
/// A run draws from each list except `roles`, so a repeated value is more likely.
#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct Profile {
    pub(crate) name: &'static str,

    /// The role of each site.
    pub(crate) roles: &'static [Role],
    /// True if the home is elected, and false if it is fixed.
    pub(crate) elects: bool,
    /// The modes of prefixes with which the cluster is created. Without any, all keys have the mode `decisions`.
    pub(crate) modes: &'static [(&'static str, Mode)],
    pub(crate) uses_shared_log: bool,
    pub(crate) has_read_replica: bool,
    /// The number of ranges, or 0 without sharding. Ranges need a shared log.
    pub(crate) ranges: u16,
    /// The newest format of the release with which the sites begin.
    pub(crate) format: u8,
    /// The promise to clients, as `--fsync` sets it.
    pub(crate) durabilities: &'static [Durability],
    /// The silence after which voters elect another leader.
    pub(crate) timeouts: &'static [u64],
    /// The growth of a WAL, in bytes, after which a snapshot is saved and the WAL is trimmed.
    pub(crate) snapshots: &'static [u64],
    /// The size of a snapshot's chunks, in bytes.
    pub(crate) chunk: usize,
    /// The size of the WAL's segments, in bytes. Only whole segments are trimmed. But each new one syncs the WAL, so
    /// small ones hide a missing sync.
    pub(crate) segment: u64,
    /// The size of each disk in bytes, if it has a limit.
    pub(crate) disk: Option<usize>,
    /// The memory limit of each process, if it has one.
    pub(crate) memory: Option<MemoryLimit>,
    /// The lowest limit of the WAL that is retained for absent members, in bytes.
    pub(crate) min_wal_limit: u64,
    /// True if idempotency ids expire within the run.
    pub(crate) forgets_ids: bool,

    /// The time between two ticks, and between two heartbeats. It is 100 in the server. Long runs use more.
    pub(crate) tick: u64,
    /// The minimum latency of a message. With faults, it takes up to twice as long.
    pub(crate) latencies: &'static [u64],
    /// The longest time of a sync.
    pub(crate) syncs: &'static [u64],
    /// The largest difference between two clocks.
    pub(crate) skews: &'static [u64],

    pub(crate) scenario: Scenario,
    /// The time for which random faults happen.
    pub(crate) duration: u64,
    pub(crate) faults: &'static [Fault],
    /// The bounds of the time between two faults.
    pub(crate) pause: (u64, u64),
    /// The longest time for which a site stays down.
    pub(crate) downtimes: &'static [u64],
    /// The faults that hit a site right after it has voted or won, and their chance in percent.
    pub(crate) after_votes: (&'static [Fault], u8),
    /// The chance in percent that a fault is drawn right after a reply. It happens if it is a crash.
    pub(crate) after_replies: u8,
    /// True if single messages are lost, repeated and reordered, which TCP never does.
    pub(crate) loses_messages: bool,
    /// The longest time that the cluster may need for one step of its recovery.
    pub(crate) recovery: u64,

    pub(crate) workload: Workload,
    /// The average time between two actions of clients.
    pub(crate) interval: u64,
}

impl Profile {
    /// Returns true if one of these faults can happen.
    pub(crate) fn has_any(&self, faults: &[Fault]) -> bool {
        faults.iter().any(|fault| self.faults.contains(fault))
    }

    /// Returns true if the cluster is created with this key in the mode `strong`.
    pub(crate) fn is_strong(&self, key: &str) -> bool {
        let matching = self.modes.iter().filter(|(it, _)| key.starts_with(it));
        let longest = matching.max_by_key(|(prefix, _)| prefix.len());
        longest.is_some_and(|(_, mode)| *mode == Mode::Strong)
    }

    /// Returns true if a site can lose frames that it has confirmed, and that the others have dropped from their WALs.
    pub(crate) fn loses_directories(&self) -> bool {
        self.has_any(&[Fault::Backup, Fault::Wipe, Fault::Corrupt])
    }

    /// Returns true if a site can be removed from the members, so that no WAL is kept for it.
    pub(crate) fn forgets_sites(&self) -> bool {
        self.has_any(&[Fault::Forget, Fault::Absence, Fault::Schism]) || self.has_departures()
    }

    /// Returns true if a site can leave for good.
    pub(crate) fn has_departures(&self) -> bool {
        self.has_any(&[Fault::Depart, Fault::Replace]) || self.ranges > 0
    }
}
