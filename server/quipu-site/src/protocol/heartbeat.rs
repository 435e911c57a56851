//! The heartbeat. It carries only what has changed, and negotiates who supplies a site that is behind.

use quipu_crdt::ReplicaId;
use quipu_store::Version;
use serde::{Deserialize, Serialize};

use super::time::MonotonicTime;

/// A heartbeat whose version is given as a difference.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DeltaHeartbeat {
    /// The incarnation that the sender writes as.
    pub incarnation: ReplicaId,
    pub(crate) base: Base,
    /// The entries of the sender's version that exceed the base.
    pub(crate) entries: Vec<(ReplicaId, u64)>,
    /// The sender's wall clock, in milliseconds.
    pub(crate) time: u64,
    /// The sender's monotonic clock.
    pub(crate) sent: MonotonicTime,
    /// `sent` of the latest heartbeat that the sender has received from the other end.
    pub arrived: MonotonicTime,
    /// True if the sender did not know the base of the other end's latest heartbeat.
    pub(crate) lacks_base: bool,
    pub(crate) status: LinkStatus,
}

impl DeltaHeartbeat {
    /// Creates a heartbeat that lists a whole version, and has no offers or requests. `time` is the wall clock.
    pub fn of_version(
        incarnation: ReplicaId,
        version: &Version,
        time: u64,
        sent: MonotonicTime,
    ) -> Self {
        Self {
            incarnation,
            base: Base::Empty,
            entries: version.iter().collect(),
            time,
            sent,
            arrived: MonotonicTime::ZERO,
            lacks_base: false,
            status: LinkStatus::default(),
        }
    }
}

/// A version that the receiver of a heartbeat is expected to know.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Base {
    Empty,
    /// The [baseline](quipu_store::Store::baseline) of this incarnation.
    Baseline(ReplicaId),
    /// The version of any heartbeat that the same incarnation has sent after this time.
    Heartbeat(MonotonicTime),
}

/// The offers and requests of one end of a link. Every heartbeat repeats them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LinkStatus {
    /// The data that the sender holds back until the receiver requests it.
    pub(crate) offer: Option<CatchUp>,
    /// The data that the sender requests, and the number of that request.
    pub(crate) request: Option<(CatchUp, u64)>,
    /// True while a client of the sender waits until the receiver confirms frames, whoever has written them.
    pub(crate) awaits_confirmation: bool,
}

/// A way to bring a site up to date.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum CatchUp {
    Frames,
    Snapshot,
}

/// The changes that a site has on disk. A heartbeat confirms them sooner, but a power cut can take that back.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DiskReport {
    /// The incarnation that the sender writes as.
    pub(crate) incarnation: ReplicaId,
    /// The entries that have grown since the previous report on this link, without those that a baseline implies.
    pub(crate) entries: Vec<(ReplicaId, u64)>,
    /// True if the sender was restored, and has not caught up yet.
    pub(crate) is_restored: bool,
}
