//! The requests that a home has received from one site, and the results that the site has not confirmed.
//!
//! The home writes each result into its WAL. The asking site *confirms* it by acknowledging that position of the WAL.
//!
//! After a link has stalled, the home pauses that site's requests for 500 ms. A request may have timed out during the
//! stall, and its cancellation is then behind it on the link. Without the pause, the timed-out write could run and
//! overwrite the client's later writes.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use quipu_crdt::ReplicaId;
use quipu_store::{Store, Version};
use serde_bytes::ByteBuf;

use super::ReplyTo;
use super::previews::PreviewDigests;
use super::scripts::LinkScripts;
use crate::protocol::{MonotonicTime, Task, WalOffset};
use crate::replication::MAX_SILENCE;

/// A gap between two heartbeats of this length, in milliseconds, means that the site may have timed out its requests.
const STALL: u64 = MAX_SILENCE * 3 / 4;

/// The pause after such a gap, in milliseconds. It lets cancellations arrive before their requests run.
const PAUSE_AFTER_STALL: u64 = 500;

/// The requests and results of one site.
#[derive(Default)]
pub(super) struct Inbox {
    /// The incarnation that has asked.
    incarnation: Option<ReplicaId>,
    /// The requests that have not run yet, by serial number.
    requests: BTreeMap<u64, ReceivedRequest>,
    /// The requests' serial numbers in order of arrival. A later request never needs an older version than an earlier
    /// request.
    order: VecDeque<u64>,
    /// The size of the requests in bytes.
    bytes: usize,
    /// The keys of the requests that belonged to another home, by serial number, until they have a result.
    skipped: BTreeMap<u64, ByteBuf>,
    /// The time of the latest heartbeat on the current link.
    last_heartbeat: Option<MonotonicTime>,
    /// The time before which no request runs.
    paused_until: MonotonicTime,
    /// The scripts that have arrived over the present link.
    pub(super) scripts: LinkScripts,
    /// The size of the results that are not in the WAL yet.
    uncommitted: usize,
    /// The size of the results in the WAL, by the position after them.
    committed: VecDeque<(WalOffset, usize)>,
    /// The sum of `uncommitted` and the sizes in `committed`.
    unconfirmed: usize,
}

/// A request of another site.
pub(super) struct ReceivedRequest {
    /// The version of the asking site. The home must have it before it runs the request.
    pub(super) version: Arc<Version>,
    /// The position up to which the asking site had confirmed this site's WAL when the request arrived.
    pub(super) known: WalOffset,
    pub(super) to: ReplyTo,
    pub(super) task: Task,
    pub(super) previews: PreviewDigests,
}

impl Inbox {
    /// Records the incarnation of the asking site. Returns true if it has changed.
    pub(super) fn set_incarnation(&mut self, incarnation: ReplicaId) -> bool {
        self.incarnation.replace(incarnation) != Some(incarnation)
    }

    /// Queues a request. A retransmission or a cancellation replaces the queued task, unless that was cancelled
    /// already.
    pub(super) fn add(&mut self, request: ReceivedRequest) {
        let serial = request.to.number;
        if let Some(earlier) = self.requests.get_mut(&serial) {
            // A retransmitted request keeps the version of its first transmission.
            if !earlier.task.commands.is_empty() {
                self.bytes = self.bytes + request.task.size() - earlier.task.size();
                earlier.task = request.task;
            }
        } else {
            self.bytes += request.task.size();
            self.order.push_back(serial);
            self.requests.insert(serial, request);
        }
    }

    /// Sets the digests of a queued request's [previews](super::previews), the asking site's own replies to its reads.
    /// They arrive after the request. Ignores them if there are more digests than commands.
    pub(super) fn add_previews(&mut self, serial: u64, previews: PreviewDigests) {
        // This limits their memory by that of the task.
        let fits = |request: &&mut ReceivedRequest| previews.len() <= request.task.commands.len();
        if let Some(request) = self.requests.get_mut(&serial).filter(fits) {
            request.previews = previews;
        }
    }

    /// Records a heartbeat, and pauses the requests if it ends a stall.
    pub(super) fn record_heartbeat(&mut self, now: MonotonicTime) {
        let earlier = self.last_heartbeat.replace(now);
        if earlier.is_some_and(|earlier| now.since(earlier) >= STALL) {
            self.paused_until = now + PAUSE_AFTER_STALL;
        }
    }

    /// Forgets what belongs to a link that has ended.
    pub(super) fn unlink(&mut self) {
        self.scripts = LinkScripts::default();
        self.last_heartbeat = None;
    }

    /// Takes the oldest request, if the store has its version and the inbox is not paused.
    pub(super) fn pop(&mut self, store: &Store, now: MonotonicTime) -> Option<ReceivedRequest> {
        if now < self.paused_until {
            return None;
        }

        let can_run = |serial: &mut u64| {
            self.requests
                .get(serial)
                .is_some_and(|next| store.knows(&next.version))
        };
        let serial = self.order.pop_front_if(can_run)?;
        let request = self.requests.remove(&serial)?;
        self.bytes -= request.task.size();
        Some(request)
    }

    /// Records a request that this site does not run now. Its site sends it again after the move of its home.
    /// A blocking command is not recorded, so later requests may overtake it.
    pub(super) fn skip(&mut self, serial: u64, task: &Task) {
        if task.blocking_command().is_none() {
            self.skipped.insert(serial, task.key.clone());
        }
    }

    /// Returns true if a request would overtake a skipped request whose home has since moved back to this site. First
    /// forgets the skipped requests that have a result.
    pub(super) fn would_overtake(&mut self, to: ReplyTo, store: &Store) -> bool {
        self.skipped.retain(|serial, _| {
            *serial != to.number
                && *serial >= to.before
                && !store.answers.is_answered(to.incarnation, *serial)
        });

        let is_here = |key: &[u8]| {
            store
                .homes
                .home_of(key)
                .is_some_and(|(_, home)| home.site == store.id().node.as_str())
        };
        self.skipped.range(..to.number).any(|(_, key)| is_here(key))
    }

    /// Drops the requests. Their site sends them again.
    pub(super) fn clear(&mut self) {
        self.requests.clear();
        self.order = VecDeque::new();
        self.skipped.clear();
        self.bytes = 0;
    }

    /// Adds a new result to the site's unconfirmed bytes.
    pub(super) const fn count_result(&mut self, reply: &[u8]) {
        let bytes = reply.len() + size_of::<(ReplicaId, u64, u64)>();
        self.uncommitted += bytes;
        self.unconfirmed += bytes;
    }

    /// Records that all results are in the WAL before this position.
    pub(super) fn on_commit(&mut self, end: WalOffset) {
        if self.has_uncommitted() {
            self.committed
                .push_back((end, std::mem::take(&mut self.uncommitted)));
        }
    }

    /// Forgets the results before the WAL position `known`, which the site has confirmed. Returns the size of the rest.
    pub(super) fn unconfirmed(&mut self, known: WalOffset) -> usize {
        while let Some((_, bytes)) = self.committed.pop_front_if(|(end, _)| *end <= known) {
            self.unconfirmed -= bytes;
        }
        self.unconfirmed
    }

    pub(super) const fn has_uncommitted(&self) -> bool {
        self.uncommitted > 0
    }

    pub(super) fn has_requests(&self) -> bool {
        !self.order.is_empty()
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }
}
