//! `slots`: a counter with one key per node, its *slot*. A node changes its own key by compare-and-swap. For a read, it
//! changes its own key too, and then reads the keys of the other nodes.
//!
//! The counter is correct on Maelstrom's `seq-kv`. An add takes two messages and there is no contention, because only
//! its owner swaps a slot. A slot is a [`chain`](super::chain) of one node, and its adds count exactly once for the
//! same reasons.
//!
//! A read counts as a request of the slot too, so its swap changes the store. Maelstrom's store applies a change to its
//! newest state and moves the caller there. The node's later reads therefore include every add that was acknowledged
//! before the swap was sent. Sequential consistency alone does not guarantee that. `versioned` and `chain` do not
//! depend on it.
//!
//! The node keeps the newest value seen of each slot and ignores older ones, so its reads never go backwards.
//! Maelstrom's store itself does go backwards, for callers that are 32 or more changes behind.
//!
//! Left out: caching the slots of other nodes. It would save most of a read's messages, but make the read stale.

use std::fmt;
use std::sync::Arc;

use super::chain::{Clients, Link, MARGIN, Outcome, Progress, Writer};
use crate::alarm::Alarm;
use crate::nodes::failure::{Failure, read_with_retries};
use crate::nodes::settings::{Safeguard, Settings};
use crate::{
    Coroutines, Cx, Event, Kv, KvClient, KvError, Node, NodeId, Reply, ReplyTo, Request, Timer, all,
};

/// The counter with one slot per node. See the [module documentation](self).
pub struct Slots {
    settings: Settings,
    clients: Clients,
    /// The writer of the node's own slot.
    writer: Writer,
    /// The newest value seen of each node's slot, in the order of `Cx::nodes`.
    floors: Vec<Option<Link>>,
    scans: Coroutines<Scan>,
    alarm: Alarm,
}

/// The result of reading the slots of all other nodes, and the client reads that wait for it.
struct Scan {
    readers: Vec<ReplyTo>,
    result: Result<Vec<Option<Link>>, Failure>,
}

impl Slots {
    /// Creates a node that has not started.
    pub fn new(settings: &Settings) -> Self {
        Self {
            settings: settings.clone(),
            // The name is known from `Event::Start` on, which comes first.
            clients: Clients::new("".into(), 0),
            writer: Writer::new("", "", settings),
            floors: Vec::new(),
            scans: Coroutines::new(),
            alarm: Alarm::default(),
        }
    }

    fn start(&mut self, cx: &Cx<'_>) {
        let boot = if self.settings.has(Safeguard::Incarnation) {
            cx.boot()
        } else {
            0
        };
        self.clients = Clients::new(cx.me().to_text(), boot);
        self.writer = Writer::new(&key_of(cx.me()), cx.me().as_str(), &self.settings);
        self.floors = vec![None; cx.nodes().len()];
    }

    /// Answers or times out waiting requests, swaps if necessary, and sets the timer. Runs at the end of every step.
    fn advance(&mut self, cx: &mut Cx<'_>) {
        if let Some(link) = self.writer.last_link() {
            let readers = self.clients.confirm(cx, link);
            self.start_scan(cx, readers);
        }

        self.clients.on_time(cx);

        let mut due = self.clients.next_due();
        if let Some(proposal) = self.clients.proposal().copied() {
            let me = cx.me().to_text();
            match self.writer.advance(cx, [(&me, &proposal)].into_iter()) {
                Progress::Sent => self.clients.mark_sent(),
                Progress::Until(at) => due = Some(due.map_or(at, |due| due.min(at))),
                Progress::Waiting => {}
            }
        }

        if let Some(due) = due {
            self.alarm.set(cx, due, Timer::Retry);
        }
    }

    /// Starts a scan of the other slots, which answers `readers` when it ends. Does nothing if there are no readers.
    fn start_scan(&mut self, cx: &mut Cx<'_>, readers: Vec<ReplyTo>) {
        let Some(first) = readers.first() else { return };
        let give_up_at = first.deadline - MARGIN;
        let nodes = Arc::clone(cx.nodes());
        let me = cx.me().clone();
        let timeout = self.writer.answer_timeout();
        let attempts = self.settings.attempts;

        let scan = self.scans.start(cx, |line| async move {
            let kv = KvClient::seq_kv(line, timeout).until(give_up_at);
            let result = read_others(&kv, &nodes, &me, attempts)
                .await
                .map_err(Failure::before_change);
            Scan { readers, result }
        });
        self.finish_scan(cx, scan);
    }

    /// Answers the reads of a scan, if it has ended.
    fn finish_scan(&mut self, cx: &mut Cx<'_>, scan: Option<Scan>) {
        let Some(Scan { readers, result }) = scan else {
            return;
        };
        let reply = match result {
            Ok(seen) => Reply::Counter(self.update_floors_and_sum(cx, seen)),
            Err(failure) => failure.into(),
        };
        for from in readers {
            cx.reply(from, reply.clone());
        }
    }

    /// Updates `floors` with the slots that were read, and returns the sum of the newest values. Without
    /// [`Safeguard::Floors`], the values that were read count even if they are older.
    fn update_floors_and_sum(&mut self, cx: &Cx<'_>, mut seen: Vec<Option<Link>>) -> i128 {
        // The scan skips this node's slot, which the writer knows.
        let me = cx.nodes().iter().position(|node| node == cx.me());
        if let Some(own) = me.and_then(|me| seen.get_mut(me)) {
            *own = self.writer.last_link().cloned();
        }

        let count = |slot: &Option<Link>| slot.as_ref().map(Link::count);
        for (floor, slot) in self.floors.iter_mut().zip(seen) {
            if count(floor) < count(&slot) || !self.settings.has(Safeguard::Floors) {
                *floor = slot;
            }
        }

        self.floors.iter().flatten().map(Link::sum).sum()
    }
}

impl Node for Slots {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Start { .. } => self.start(cx),
            Event::Request {
                from,
                request: Request::Read,
            } if !self.settings.has(Safeguard::Barrier) => {
                self.start_scan(cx, vec![from]);
            }
            Event::Request { from, request } => self.clients.push(cx, from, &request, true),
            Event::Answer { question, result } => {
                match self.writer.on_answer(cx, question, &result) {
                    Outcome::Unrelated => {
                        let scan = self.scans.answer(cx, question, result);
                        self.finish_scan(cx, scan);
                    }
                    Outcome::Pending | Outcome::Updated => {}
                    Outcome::Indeterminate => {
                        if !self.settings.has(Safeguard::Settling) {
                            self.clients.count_again();
                        }
                    }
                    Outcome::Unavailable(reason) => {
                        self.clients.give_up_all(cx, &reason, &self.settings);
                    }
                }
            }
            Event::Timer(Timer::Retry(number)) => self.alarm.on_timer(number),
            Event::Timer(timer) => {
                let scan = self.scans.timer(cx, timer);
                self.finish_scan(cx, scan);
            }
            Event::Peer { .. } | Event::Durable { .. } => {}
        }

        self.advance(cx);
    }
}

impl fmt::Debug for Slots {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Slots")
            .field("clients", &self.clients)
            .field("writer", &self.writer)
            .field("floors", &self.floors)
            .finish_non_exhaustive()
    }
}

/// The key of a node's slot.
fn key_of(node: &NodeId) -> String {
    format!("slot-{node}")
}

/// Reads the slots of all nodes but `me` in parallel. The result is in the order of `nodes`, with `None` for `me` and
/// for missing slots.
async fn read_others<K: Kv>(
    kv: &K,
    nodes: &[NodeId],
    me: &NodeId,
    attempts: u32,
) -> Result<Vec<Option<Link>>, KvError> {
    let slots = all(nodes.iter().map(|node| async move {
        if node == me {
            return Ok(None);
        }
        let value = read_with_retries(kv, &key_of(node), attempts).await?;
        value.map(Link::parse).transpose()
    }));
    slots.await.into_iter().collect()
}
