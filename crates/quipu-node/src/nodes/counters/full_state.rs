//! `full-state`: counters whose nodes send everything they know to random peers, at random times.
//!
//! This is the simplest form of gossip; the node `gossip` improves on it by sending only what a peer lacks. The
//! intervals between rounds are exponentially distributed, so that the mean time until all nodes have a change can be
//! computed.

use std::time::Duration;

use quipu_crdt::{Lattice, NodeName, PnCounter};

use super::counts::{Count, Outcome, slot, value_of};
use super::gossip_counter::{decode, encode};
use super::read_floor::ReadFloor;
use crate::gossip::GossipState;
use crate::{Cx, Event, Node, NodeId, PeerMessage, Request, Timer};

/// A node that gossips the full state of its counters.
#[derive(Debug)]
pub struct FullState {
    interval: Duration,
    fanout: usize,
    state: PnCounter,
    floor: ReadFloor,
    /// The number of the scheduled round. Timers with another number are stale.
    rounds: u64,
}

impl FullState {
    /// Creates a node that sends its state to `fanout` peers in each round. `interval` is the mean time between rounds, at
    /// least 1 ms.
    pub fn new(interval: Duration, fanout: usize) -> Self {
        let interval = interval.max(Duration::from_millis(1));
        Self {
            interval,
            fanout,
            state: PnCounter::default(),
            floor: ReadFloor::default(),
            rounds: 0,
        }
    }

    /// Reads a counter, or changes it and persists the change. A decrement is checked only against the local value, so
    /// concurrent decrements can take a keyed counter below zero.
    fn serve(&mut self, cx: &mut Cx<'_>, count: Count) -> Outcome {
        let before = value_of(&self.state, cx, count.key);
        if count.delta == 0 {
            return Outcome::Done(before);
        }

        let me = slot(cx.me(), count.key);
        let Some(after) = count.applied_to(before) else {
            return Outcome::OutOfRange;
        };
        if self.state.add(me, count.delta).is_err() {
            return Outcome::OutOfRange;
        }

        cx.persist(encode(me, self.state.of(me)));
        Outcome::Done(after)
    }

    /// Sends the full state to `fanout` random peers, and schedules the next round.
    fn run_round(&mut self, cx: &mut Cx<'_>) {
        let mut peers: Vec<NodeId> = cx.peers().cloned().collect();
        cx.rng().shuffle(&mut peers);

        for peer in peers.iter().take(self.fanout) {
            let message = PeerMessage::GossipDelta {
                boot: cx.boot(),
                base: 0,
                upto: 0,
                state: GossipState::Counter(self.state.clone()),
                pull: false,
                receipt: None,
            };
            cx.send(peer, message);
        }

        self.schedule_round(cx);
    }

    fn schedule_round(&mut self, cx: &mut Cx<'_>) {
        self.rounds += 1;
        let after = cx.rng().exponential(self.interval);
        cx.set_timer(after, Timer::Round(self.rounds));
    }
}

impl Node for FullState {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Start { recovered } => {
                let me = NodeName::new(cx.me().as_str());
                for own in recovered.iter().filter_map(|record| decode(me, record)) {
                    self.state.join(&own);
                }
                self.floor = ReadFloor::recover(&recovered, &mut self.state);
                self.schedule_round(cx);
            }
            Event::Request { from, request } => {
                if request == Request::Read {
                    self.floor.raise(cx, &self.state);
                }

                let is_unkeyed_add = matches!(request, Request::Add(_));
                let reply = match Count::of_any(&request) {
                    Ok(count) => self.serve(cx, count).to_reply(is_unkeyed_add),
                    Err(reply) => reply,
                };
                cx.reply(from, reply);
            }
            Event::Peer {
                message:
                    PeerMessage::GossipDelta {
                        state: GossipState::Counter(theirs),
                        ..
                    },
                ..
            } => {
                self.state.join(&theirs);
            }
            Event::Timer(Timer::Round(round)) if round == self.rounds => self.run_round(cx),
            Event::Peer { .. } | Event::Timer(_) | Event::Answer { .. } | Event::Durable { .. } => {
            }
        }
    }
}
