//! Small nodes for the lessons. Some have one deliberate bug, and the others are the simplest correct version.
//!
//! A [`Replica`] holds a state, answers clients, and merges the states of peers. [`Gossiping`] makes a node of it,
//! which sends the whole state to all peers in each round, and optionally after each change. There are no deltas and no
//! acknowledgements, which costs bytes but needs no protocol.

mod cart;
mod counters;
mod deltas;
mod register;
mod session;

use std::time::Duration;

use quipu_node::{Cx, Event, Node, PeerMessage, Reply, Request, Timer, Value};

pub(crate) use cart::{CartMerge, ToyCart};
pub(crate) use counters::{Halves, OneNumber, PerNode};
pub(crate) use deltas::DeltasOnce;
pub(crate) use register::LastWriter;
pub(crate) use session::{READ_AFTER, Synchronous, TokenCounter};

/// The default time between two rounds.
pub(crate) const ROUND: Duration = Duration::from_millis(200);

/// A replicated state in its simplest form.
pub(crate) trait Replica: Send {
    /// Starts the node under this name.
    fn start(&mut self, me: &str);

    /// Answers a client.
    fn request(&mut self, request: Request) -> Reply;

    /// The whole state, for a peer.
    fn state(&self) -> Value;

    /// Merges a peer's state. Ignores content that [`Replica::state`] does not produce.
    fn merge(&mut self, state: &Value);
}

/// A node that sends its state to all peers.
pub(crate) struct Gossiping<R> {
    replica: R,
    round: Duration,
    sends_on_change: bool,
}

impl<R: Replica> Gossiping<R> {
    /// Creates a node that sends in rounds only.
    pub(crate) fn in_rounds(replica: R, round: Duration) -> Self {
        Self {
            replica,
            round,
            sends_on_change: false,
        }
    }

    /// Creates a node that sends in rounds, and also at once after each request that is not a read.
    pub(crate) fn at_once(replica: R, round: Duration) -> Self {
        Self {
            replica,
            round,
            sends_on_change: true,
        }
    }

    fn broadcast(&self, cx: &mut Cx<'_>) {
        let content = self.replica.state();
        for peer in cx.peers().cloned().collect::<Vec<_>>() {
            cx.send(
                &peer,
                PeerMessage::Custom {
                    content: content.clone(),
                },
            );
        }
    }
}

impl<R: Replica> Node for Gossiping<R> {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Start { .. } => {
                self.replica.start(cx.me().as_str());
                // The rounds of different nodes must not coincide.
                let first = self.round.mul_f64(cx.rng().fraction());
                cx.set_timer(first, Timer::Round(0));
            }
            Event::Timer(timer) => {
                self.broadcast(cx);
                cx.set_timer(self.round, timer);
            }
            Event::Request { from, request } => {
                let is_write = request != Request::Read;
                let reply = self.replica.request(request);
                cx.reply(from, reply);
                if self.sends_on_change && is_write {
                    self.broadcast(cx);
                }
            }
            Event::Peer {
                message: PeerMessage::Custom { content },
                ..
            } => self.replica.merge(&content),
            Event::Peer { .. } | Event::Answer { .. } | Event::Durable { .. } => {}
        }
    }
}
