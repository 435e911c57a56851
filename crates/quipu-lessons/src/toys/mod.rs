//! Small nodes for the lessons. Some have one deliberate bug, and the others are the simplest correct version.
//!
//! A [`Replica`] holds a state, answers clients, and merges the states of peers. [`Gossiping`] makes a node of it,
//! which sends its state in each round, and optionally after each change. There are no deltas and no
//! acknowledgements, which costs bytes but needs no protocol.

mod cart;
mod counters;
mod deltas;
mod register;
mod session;
mod stored;

use std::time::Duration;

use quipu_node::{Cx, Event, Node, PeerMessage, Reply, Request, Timer, Value};

pub(crate) use cart::{CartMerge, ToyCart};
pub(crate) use counters::{Empty, Halves, OneNumber, OwnCount, PerNode, SharedInteger};
pub(crate) use deltas::DeltasOnce;
pub(crate) use register::LastWriter;
pub(crate) use session::{READ_AFTER, Synchronous, TokenCounter};
pub(crate) use stored::{Add, stored_counter};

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

/// The peers to which a node sends its state.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Receivers {
    All,
    /// The next node of a ring.
    Next,
    /// One peer, drawn anew each time.
    Random,
    Nobody,
}

/// A node that sends its state to its peers.
pub(crate) struct Gossiping<R> {
    replica: R,
    receivers: Receivers,
    round: Duration,
    sends_on_change: bool,
}

impl<R: Replica> Gossiping<R> {
    /// Creates a node that sends in rounds only.
    pub(crate) fn in_rounds(replica: R, round: Duration) -> Self {
        Self {
            replica,
            receivers: Receivers::All,
            round,
            sends_on_change: false,
        }
    }

    /// Creates a node that sends in rounds, and also at once after each request that is not a read.
    pub(crate) fn at_once(replica: R, round: Duration) -> Self {
        Self {
            sends_on_change: true,
            ..Self::in_rounds(replica, round)
        }
    }

    /// Sends to these peers, instead of all.
    pub(crate) fn to(self, receivers: Receivers) -> Self {
        Self { receivers, ..self }
    }

    fn send_state(&self, cx: &mut Cx<'_>) {
        let peers: Vec<_> = cx.peers().cloned().collect();
        let receivers: Vec<_> = match self.receivers {
            Receivers::All => peers.iter().collect(),
            Receivers::Next => {
                let later = peers.iter().filter(|peer| *peer > cx.me()).min();
                later.or(peers.iter().min()).into_iter().collect()
            }
            Receivers::Random => cx.rng().pick(&peers).into_iter().collect(),
            Receivers::Nobody => Vec::new(),
        };

        let content = self.replica.state();
        for peer in receivers {
            cx.send(
                peer,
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
                self.send_state(cx);
                cx.set_timer(self.round, timer);
            }
            Event::Request { from, request } => {
                let is_write = request != Request::Read;
                let reply = self.replica.request(request);
                cx.reply(from, reply);
                if self.sends_on_change && is_write {
                    self.send_state(cx);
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
