//! The requests that a home has received from each site.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use quipu_crdt::{NodeName, ReplicaId, VersionVector};

use crate::home::blocked::is_null;
use crate::home::executor::Task;
use crate::site::{Effect, Now};
use crate::wal::Wal;
use crate::{Peer, Site};

/// The first format whose releases send the key of a cancelled task.
const CANCELS_WITH_KEY: u8 = 6;

/// The requests of one site that have not run yet, and the results that it has not confirmed.
#[derive(Default)]
pub(super) struct Inbox {
    /// The incarnation that has asked.
    incarnation: Option<ReplicaId>,
    /// The requests by serial number.
    requests: BTreeMap<u64, Received>,
    /// Their serial numbers in the order of arrival. Later ones need at least the same version.
    order: VecDeque<u64>,
    /// Their size in bytes.
    bytes: usize,
    /// The size of the results that are not in the WAL yet.
    uncommitted: usize,
    /// The size of those in the WAL, by the position after them.
    committed: VecDeque<(u64, usize)>,
    /// The sum of both.
    unconfirmed: usize,
}

struct Received {
    /// The changes that the asking site had.
    version: Arc<VersionVector>,
    /// The position before which it had this site's WAL.
    known: u64,
    /// The incarnation has the results of all its requests before this serial number.
    before: u64,
    task: Task,
}

impl Inbox {
    fn add(&mut self, serial: u64, request: Received) {
        if let Some(earlier) = self.requests.get_mut(&serial) {
            // A repeated request needs no more than the first one.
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

    /// Takes the oldest request, if `is_ready` is true for its version.
    fn pop(&mut self, is_ready: impl Fn(&VersionVector) -> bool) -> Option<((ReplicaId, u64), Received)> {
        let can_run =
            |serial: &mut u64| self.requests.get(serial).is_some_and(|next| is_ready(&next.version));
        let serial = self.order.pop_front_if(can_run)?;
        let request = self.requests.remove(&serial)?;
        self.bytes -= request.task.size();
        Some(((self.incarnation?, serial), request))
    }
}

impl Site {
    /// Receives requests of the incarnation as which a linked site writes now.
    pub(crate) fn receive_requests(
        &mut self,
        incarnation: ReplicaId,
        version: &VersionVector,
        before: u64,
        requests: Vec<(u64, Task)>,
    ) {
        if self
            .requests
            .inboxes
            .get(&incarnation.node)
            .is_some_and(|inbox| inbox.incarnation != Some(incarnation))
        {
            self.forget_received(incarnation.node);
        }
        let (version, known) =
            (Arc::new(version.clone()), self.peer(incarnation.node).map_or(0, Peer::known));
        let max = self.requests.limits.open;
        let inbox = self.requests.inboxes.entry(incarnation.node).or_default();
        inbox.incarnation = Some(incarnation);
        for (serial, task) in requests {
            // The other site has the same limit, unless it runs an older release. It repeats what is left out here.
            if inbox.bytes < max || task.commands.is_empty() {
                inbox.add(serial, Received { version: Arc::clone(&version), known, before, task });
            }
        }
    }

    /// Forgets the requests and the waiting clients of a site.
    pub(super) fn forget_received(&mut self, name: NodeName) {
        self.unlink_waiting(name);
        if let Some(inbox) = self.requests.inboxes.get_mut(&name) {
            (inbox.requests, inbox.order, inbox.bytes) = Default::default();
        }
    }

    pub(super) fn has_received(&self) -> bool {
        self.requests.inboxes.values().any(|inbox| !inbox.order.is_empty())
    }

    /// Executes the received requests whose version this site has.
    pub(super) fn decide(&mut self, wal: &mut impl Wal, now: Now, out: &mut Vec<Effect>) {
        for name in self.requests.inboxes.keys().copied().collect::<Vec<_>>() {
            while self.decides()
                && !self.is_congested(name)
                && let Some(inbox) = self.requests.inboxes.get_mut(&name)
                && let Some((asked, request)) = inbox.pop(|version| self.store.knows(version))
            {
                self.decide_one(asked, request, wal, now, out);
                // The request can have added elements.
                self.serve_ready(out);
            }
        }
        self.commit_new_results(wal, now);
    }

    fn decide_one(
        &mut self,
        asked: (ReplicaId, u64),
        Received { version, known, before, mut task }: Received,
        wal: &mut impl Wal,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        let is_cancelled = task.commands.is_empty();
        if is_cancelled && self.has_moved(asked.0.node, &task) {
            return;
        }
        let is_new = is_cancelled || self.runs_for_others(&task) && !self.queue.has(asked);
        if !is_new || self.store.is_answered(asked.0, asked.1) {
            return;
        }
        self.dequeue(asked);
        if task.watches_by_version() {
            // The comparison reads the latest changes from the WAL.
            self.commit_new_results(wal, now);
            self.commit(wal, now);
            self.check_watches(&mut task, &version, known, wal);
        }
        let reply = self.run(&task, out);
        if task.waits().is_some() && is_null(&reply) {
            self.enqueue(asked, before, task);
        } else {
            self.answer(asked, before, &reply);
        }
    }

    /// Returns true if another site is now the home of a cancelled task. That site may have run the task, so only it can say that
    /// there is no result. The asking site turns to it once it knows of the move.
    fn has_moved(&self, asker: NodeName, task: &Task) -> bool {
        self.peer(asker).is_some_and(|peer| peer.reads() >= CANCELS_WITH_KEY)
            && self.home_of(task).is_some_and(|home| home != self.name().as_str())
    }

    /// Returns true if this site executes a task of another one.
    pub(crate) fn runs_for_others(&self, task: &Task) -> bool {
        !self.requests.is_closed && self.is_home_for(task)
    }

    /// Returns true if a site has to confirm results before it gets more.
    pub(crate) fn is_congested(&mut self, name: NodeName) -> bool {
        let known = self.peer(name).map_or(0, Peer::known);
        let Some(inbox) = self.requests.inboxes.get_mut(&name) else { return false };
        while let Some((_, bytes)) = inbox.committed.pop_front_if(|(end, _)| *end <= known) {
            inbox.unconfirmed -= bytes;
        }
        inbox.unconfirmed >= self.requests.limits.unconfirmed
    }

    /// Makes the task of a waiting client a received request again. It runs once its site is no longer congested.
    pub(crate) fn postpone(&mut self, (incarnation, serial): (ReplicaId, u64), before: u64, task: Task) {
        let request = Received { version: Arc::default(), known: 0, before, task };
        self.requests.inboxes.entry(incarnation.node).or_default().add(serial, request);
    }

    /// Adds the result of another site's request.
    pub(crate) fn answer(&mut self, (incarnation, serial): (ReplicaId, u64), before: u64, reply: &[u8]) {
        self.store.answer(incarnation, serial, before, reply);
        let inbox = self.requests.inboxes.entry(incarnation.node).or_default();
        let bytes = reply.len() + size_of::<(ReplicaId, u64, u64)>();
        inbox.uncommitted += bytes;
        inbox.unconfirmed += bytes;
    }

    /// Does the same as [`Site::commit_results`], if there are new results.
    pub(crate) fn commit_new_results(&mut self, wal: &mut impl Wal, now: Now) {
        if self.requests.inboxes.values().any(|inbox| inbox.uncommitted > 0) {
            self.commit_results(wal, now);
        }
    }

    /// Appends results to the WAL. Others get them once they are durable.
    pub(crate) fn commit_results(&mut self, wal: &mut impl Wal, now: Now) {
        self.commit(wal, now);
        self.requests.decided = wal.end();
        for inbox in self.requests.inboxes.values_mut().filter(|inbox| inbox.uncommitted > 0) {
            inbox.committed.push_back((wal.end(), std::mem::take(&mut inbox.uncommitted)));
        }
    }
}
