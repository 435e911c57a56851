//! The simulator's state for one node: the node while it runs, its disk, and its open requests.

use std::sync::Arc;

use quipu_node::{
    Effect, Event, Identity, Node, NodeHost, NodeId, PendingRpcs, REPLY_WITHIN, Record, ReplyTo,
    Rng, RpcId, Time,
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
    missed: Vec<(Time, Task)>,
    requests: Vec<OpenRequest>,
    /// The next time at which the simulator looks for expired RPCs.
    wake: Option<Time>,
    pub(super) rpcs: PendingRpcs,
    pub(super) disk: Disk,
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
            missed: Vec::new(),
            requests: Vec::new(),
            wake: None,
            rpcs: PendingRpcs::default(),
            disk: Disk::default(),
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
        self.missed.clear();
        self.requests.clear();
        self.wake = None;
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
        Some(std::mem::take(&mut self.missed))
    }

    /// Returns a due task if the node can run it now. A paused node keeps it for later.
    pub(super) fn run_or_defer(&mut self, now: Time, task: Task) -> Option<Task> {
        if self.paused {
            self.missed.push((now, task));
            return None;
        }
        Some(task)
    }

    pub(super) fn step(&mut self, now: Time, event: Event, effects: &mut Vec<Effect>) {
        if let Some(host) = &mut self.host {
            host.step(now, event, effects);
        }
    }

    /// Returns the next time to look for expired RPCs, unless an earlier wake-up is already scheduled. `woken` is true
    /// if the scheduled wake-up has just fired.
    pub(super) fn next_wake(&mut self, woken: bool) -> Option<Time> {
        if woken {
            self.wake = None;
        }

        let next = self.rpcs.next_deadline()?;
        if self.wake.is_some_and(|planned| planned <= next) {
            return None;
        }
        self.wake = Some(next);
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

    /// The intent of the node that sent this RPC. It is known if the node is serving only reads and is still waiting
    /// for the answer.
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
        let waits = self.incarnation == incarnation && self.rpcs.is_open(question);

        if reliable && waits && current.peek().is_some() && current.all(|open| open.is_read) {
            Intent::ReadsOnly
        } else {
            Intent::Unknown
        }
    }
}
