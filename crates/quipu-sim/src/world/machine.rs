//! The simulator's state for one node: the node while it runs, its disk, and its open requests.

use std::sync::Arc;
use std::time::Duration;

use quipu_node::{
    Effect, Event, Identity, Node, NodeHost, NodeId, PendingRpcs, REPLY_WITHIN, Record, Reply,
    ReplyTo, Request, Rng, RpcId, Time,
};

use super::scheduler::Task;
use crate::disk::Disk;
use crate::services::Intent;

/// The simulated machine of one node. It outlives the node's crashes.
pub(super) struct Machine {
    /// The running node; `None` after a crash.
    host: Option<NodeHost>,
    rng: Rng,
    /// The number of crashes. Timers and answers of an earlier incarnation are ignored.
    incarnation: u32,
    paused: bool,
    /// Work that became due while the node was paused, with its time, in order.
    deferred: Vec<(Time, Task)>,
    requests: Vec<OpenRequest>,
    /// The next time at which the simulator looks for expired RPCs.
    next_expiry_check: Option<Time>,
    pub(super) rpcs: PendingRpcs,
    pub(super) disk: Disk,
    /// The lead of the node's clock over the simulator's.
    pub(super) clock_skew: Duration,
}

/// The number of open requests at which expired ones are dropped.
const PRUNE_THRESHOLD: usize = 64;

/// A request that the node has not answered.
struct OpenRequest {
    client: u32,
    msg_id: i64,
    deadline: Time,
    is_read: bool,
}

impl Machine {
    pub(super) fn new(rng: Rng) -> Self {
        Self {
            host: None,
            rng,
            incarnation: 0,
            paused: false,
            deferred: Vec::new(),
            requests: Vec::new(),
            next_expiry_check: None,
            rpcs: PendingRpcs::default(),
            disk: Disk::default(),
            clock_skew: Duration::ZERO,
        }
    }

    /// Installs a new node and returns the records on its disk.
    pub(super) fn start(
        &mut self,
        node: Box<dyn Node>,
        names: &Arc<[NodeId]>,
        number: u16,
        boot: u64,
    ) -> Vec<Record> {
        let me = names[usize::from(number)].clone();
        let identity = Identity {
            me,
            nodes: Arc::clone(names),
            boot,
        };
        self.host = Some(NodeHost::new(node, identity, self.rng.fork()));
        self.disk.recovered()
    }

    pub(super) const fn is_alive(&self) -> bool {
        self.host.is_some()
    }

    pub(super) const fn incarnation(&self) -> u32 {
        self.incarnation
    }

    /// Crashes the node. Returns false if it was already dead.
    pub(super) fn crash(&mut self) -> bool {
        let was_alive = self.host.take().is_some();
        self.incarnation += 1;
        self.paused = false;
        self.deferred.clear();
        self.requests.clear();
        self.next_expiry_check = None;
        self.rpcs = PendingRpcs::default();
        self.disk.crash();
        was_alive
    }

    /// Pauses the node. Returns false if it was already paused or dead.
    pub(super) const fn pause(&mut self) -> bool {
        if self.host.is_none() || self.paused {
            return false;
        }
        self.paused = true;
        true
    }

    /// Resumes the node and returns the work it missed. Returns `None` if it was not paused.
    pub(super) fn resume(&mut self) -> Option<Vec<(Time, Task)>> {
        if !self.paused {
            return None;
        }
        self.paused = false;
        Some(std::mem::take(&mut self.deferred))
    }

    /// Stores a due task until the node resumes, if it is paused. Otherwise returns the task, which the caller must
    /// run.
    pub(super) fn defer_if_paused(&mut self, now: Time, task: Task) -> Option<Task> {
        if self.paused {
            self.deferred.push((now, task));
            return None;
        }
        Some(task)
    }

    pub(super) fn step(&mut self, now: Time, event: Event, effects: &mut Vec<Effect>) {
        if let Some(host) = &mut self.host {
            host.step(now + self.clock_skew, event, effects);
        }
    }

    pub(super) fn note_error_text(&mut self, text: &dyn std::fmt::Display) {
        if let Some(host) = &mut self.host {
            host.note_error_text(text);
        }
    }

    /// Passes a read to the node, and returns its immediate reply. Discards all other effects.
    pub(super) fn probe(&mut self, now: Time) -> Option<Reply> {
        let from = ReplyTo {
            client: "probe".into(),
            msg_id: 0,
            deadline: now + REPLY_WITHIN,
        };
        let read = Event::Request {
            from: from.clone(),
            request: Request::Read,
        };

        let mut effects = Vec::new();
        self.step(now, read, &mut effects);
        effects.into_iter().find_map(|effect| match effect {
            Effect::Reply { to, reply } if to == from => Some(reply),
            _ => None,
        })
    }

    /// Records and returns the time of the next check for expired RPCs, which the caller must schedule. Returns `None`
    /// if no RPC is pending or a check is planned by then. `check_has_run` is true if the planned check has just run.
    pub(super) fn plan_expiry_check(&mut self, check_has_run: bool) -> Option<Time> {
        if check_has_run {
            self.next_expiry_check = None;
        }

        let next = self.rpcs.next_deadline()?;
        if self
            .next_expiry_check
            .is_some_and(|planned| planned <= next)
        {
            return None;
        }
        self.next_expiry_check = Some(next);
        Some(next)
    }

    /// Records a client's request, and returns the address for its reply.
    pub(super) fn open_request(
        &mut self,
        now: Time,
        name: Arc<str>,
        client: u32,
        msg_id: i64,
        is_read: bool,
    ) -> ReplyTo {
        let deadline = now + REPLY_WITHIN;
        if self.requests.len() >= PRUNE_THRESHOLD {
            self.requests.retain(|open| open.deadline >= now);
        }

        self.requests.push(OpenRequest {
            client,
            msg_id,
            deadline,
            is_read,
        });
        ReplyTo {
            client: name,
            msg_id,
            deadline,
        }
    }

    /// Marks a request as answered. Returns false if it was not open.
    pub(super) fn close_request(&mut self, client: u32, msg_id: i64) -> bool {
        let found = self
            .requests
            .iter()
            .position(|open| (open.client, open.msg_id) == (client, msg_id));
        if let Some(index) = found {
            self.requests.swap_remove(index);
        }
        found.is_some()
    }

    /// Returns [`Intent::ReadsOnly`] if the network is `reliable`, the node still waits for this RPC, and it has open
    /// requests that are all reads.
    pub(super) fn intent(
        &self,
        now: Time,
        incarnation: u32,
        question: RpcId,
        reliable: bool,
    ) -> Intent {
        let mut current = self
            .requests
            .iter()
            .filter(|open| open.deadline >= now)
            .peekable();
        let is_awaited = self.incarnation == incarnation && self.rpcs.is_open(question);

        if reliable && is_awaited && current.peek().is_some() && current.all(|open| open.is_read) {
            Intent::ReadsOnly
        } else {
            Intent::Unknown
        }
    }
}
