//! The interface to the runtime: what it observes, what it reports, and what it must do.

use std::collections::BTreeMap;

use super::layout::endpoint;
use super::{Layout, LayoutError, LayoutFailure, RangeData, RangeSet};
use crate::protocol::MonotonicTime;
use crate::site::Site;

/// The result of a read: the layout and its revision, or `None` and 0.
pub type LayoutRead = Result<(Option<Layout>, u64), LayoutFailure>;

/// An input of [`Ownership::step`](super::Ownership::step).
#[derive(Debug)]
pub enum OwnershipEvent {
    /// Some time has passed. Only a tick begins a move.
    Tick,
    /// The result of [`OwnershipEffect::Read`].
    Read(LayoutRead),
    /// The result of [`OwnershipEffect::Write`]. It is false if the layout had another revision.
    Written(Result<bool, LayoutFailure>),
    /// The result of [`OwnershipEffect::HandOver`]. The error is a message for the operator.
    HandedOver(Result<(), String>),
    /// The result of [`OwnershipEffect::FindSuccessor`]. The error is an obstacle to any departure.
    SuccessorFound(Result<bool, String>),
}

/// An output of [`Ownership::step`](super::Ownership::step). Numbers are those of ranges.
#[derive(Debug, PartialEq, Eq)]
pub enum OwnershipEffect {
    /// Read the layout. The runtime must report a result, at the latest after a timeout.
    Read,
    /// Replace the layout if it still has this revision, and report a result likewise.
    Write(u64, Layout),
    /// Record in the data directory that it follows the layout, and no longer `--hold`.
    MarkAssigned,
    /// Open a shard. If the next tick does not show it, the range is no longer wanted.
    Open(u16),
    /// A new shard has caught up.
    Acquired(u16),
    /// Check whether a [successor](super::Ownership::is_successor) can take over now, and report the result at once.
    FindSuccessor(u16),
    /// Announce that the range is no longer served, run its departure, and report the result.
    HandOver(u16),
    /// Cancel the departure, and serve the range again.
    Resume(u16),
    /// Close a shard, and delete its directory.
    Close(u16),
    /// Stop the drained process, and delete the directory of its last range.
    Stop,
    /// Stop the process with an error.
    Fail(LayoutError),
    /// Log a warning.
    Warn(String),
}

/// The state of a process and of the other servers, as the runtime sees it at an event.
#[derive(Clone, Debug, Default)]
pub struct ProcessView {
    /// The present time.
    pub now: MonotonicTime,
    /// The open shards, by range.
    pub shards: BTreeMap<u16, ShardView>,
    /// The latest announcements of the other processes, except for those that have become silent.
    pub others: Vec<RangeAnnouncement>,
}

impl ProcessView {
    /// Returns true if some shard reaches the shared log.
    pub fn follows_log(&self) -> bool {
        self.shards.values().any(|shard| shard.follows_log)
    }

    /// Checks that a process with `count` ranges may keep running.
    ///
    /// # Errors
    /// [`LayoutError`] if it does not fit the layout.
    pub fn check(&self, layout: &Layout, count: u16) -> Result<(), LayoutError> {
        let has_data = self.shards.values().any(|shard| shard.cluster != 0);
        let data = if has_data {
            RangeData::Present
        } else {
            RangeData::Absent
        };
        layout.check(count, &self.open(), data)
    }

    pub(super) fn open(&self) -> RangeSet {
        self.shards.keys().copied().collect()
    }

    /// Returns the other processes that serve a range.
    pub(super) fn servers_of(&self, range: u16) -> impl Iterator<Item = &RangeAnnouncement> {
        self.others
            .iter()
            .filter(move |other| other.served.contains(&range))
    }
}

/// The state of an open shard.
#[derive(Clone, Copy, Debug)]
pub struct ShardView {
    pub(super) has_caught_up: bool,
    pub(super) follows_log: bool,
    pub(super) cluster: u64,
}

impl ShardView {
    /// Describes a site. `has_caught_up` is true if it has reached the end of the shared log since its start.
    pub fn of(site: &Site, has_caught_up: bool) -> Self {
        Self {
            has_caught_up,
            follows_log: site.shared_log_confirmed_offset().is_some() && !site.has_shared_log_gap(),
            cluster: site.cluster(),
        }
    }
}

/// The ranges that another process has announced. They may have changed since.
#[derive(Clone, Debug)]
pub struct RangeAnnouncement {
    /// Its address, as `host:port`.
    pub address: String,
    /// The ranges whose clients it serves.
    pub served: Vec<u16>,
    /// Those, and the ranges that it is catching up on or releasing.
    pub held: Vec<u16>,
    /// True if it is in the region of this process.
    pub is_in_region: bool,
}

impl RangeAnnouncement {
    pub(super) fn is_at(&self, address: &str) -> bool {
        endpoint(&self.address) == endpoint(address)
    }
}
