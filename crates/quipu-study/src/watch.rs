//! Counts of a mechanism's messages: attempts, rejections, waits for locks, bytes.
//!
//! Each node runs inside a [`Watched`] one, which sees everything that the node receives and sends. The nodes themselves
//! are those of `quipu-node`, without additions.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quipu_node::nodes::{Count, LeaderMessage as Message};
use quipu_node::{
    Cx, Effect, Event, Identity, Node, NodeHost, NodeId, PeerMessage, Reply, ReplyTo, Rng, Time,
    Timer,
};

/// The counts of one run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tally {
    /// Messages between nodes.
    pub messages: u64,
    /// Bytes that nodes received from nodes. Counted only on request.
    pub bytes: u64,
    /// Attempts to change a value: swaps sent, locks requested, changes sent to the leader.
    pub attempts: u64,
    /// Attempts that were refused because another client came first, or because of an old token.
    pub rejections: u64,
    /// The largest number of rejections of one operation.
    pub max_rejections: u64,
    /// The waiting time of each granted lock, at the home.
    pub waits: Vec<Duration>,
    /// Leases that ended before the holder wrote.
    pub expiries: u64,
    /// Writes by a holder whose lease had ended: refused.
    pub fenced: u64,
    /// Writes by a holder whose lease had ended: accepted, so that writes in between are overwritten.
    pub overwrites: u64,
    /// Requests of one node to another for rights.
    pub rights_wanted: u64,
    /// The times at which a peer's message changed the first counter at a node, with the new value. Recorded only on
    /// request.
    pub observations: Vec<(Time, NodeId, i64)>,
}

/// The tally, shared by the nodes of one run and the caller.
#[derive(Clone, Debug, Default)]
pub(crate) struct Shared(Arc<Mutex<Tally>>);

impl Shared {
    pub(crate) fn tally(&self) -> MutexGuard<'_, Tally> {
        // One thread runs all nodes. The lock exists because nodes must be `Send`.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The costly parts of a tally.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Extras {
    pub(crate) bytes: bool,
    pub(crate) observations: bool,
}

/// A node with a tally of its messages.
pub(crate) struct Watched {
    /// The node until it starts. Then `host` has it.
    node: Option<Box<dyn Node>>,
    host: Option<NodeHost>,
    shared: Shared,
    extras: Extras,
    /// The rejections of each operation of this node.
    rejections: BTreeMap<u64, u64>,
    /// At the home: the time of each request for a lock.
    lock_requests: BTreeMap<(NodeId, u64), Time>,
    /// At the home: the tokens that may still write, with the holder.
    valid_tokens: BTreeMap<u64, (NodeId, u64)>,
    /// The last known value of the first counter.
    seen: i64,
}

impl Watched {
    pub(crate) fn new(node: Box<dyn Node>, shared: Shared, extras: Extras) -> Self {
        Self {
            node: Some(node),
            host: None,
            shared,
            extras,
            rejections: BTreeMap::new(),
            lock_requests: BTreeMap::new(),
            valid_tokens: BTreeMap::new(),
            seen: 0,
        }
    }

    /// Lets the node process an event, and returns its effects.
    fn run(&mut self, cx: &mut Cx<'_>, event: Event) -> Vec<Effect> {
        if let Some(node) = self.node.take() {
            let identity = Identity {
                me: cx.me().clone(),
                nodes: cx.nodes().clone(),
                boot: cx.boot(),
            };
            self.host = Some(NodeHost::new(node, identity, Rng::new(cx.rng().next_u64())));
        }

        let mut effects = Vec::new();
        if let Some(host) = &mut self.host {
            host.step(cx.now(), event, &mut effects);
        }
        effects
    }

    /// Counts an event. Returns true if it is a write by a holder whose lease has ended.
    fn record_event(&mut self, now: Time, event: &Event) -> bool {
        let mut tally = self.shared.tally();
        match event {
            Event::Timer(Timer::Round(token)) => {
                tally.expiries += u64::from(self.valid_tokens.remove(token).is_some());
            }
            Event::Peer { from, message } => {
                if self.extras.bytes
                    && let Ok(bytes) = postcard::to_allocvec(message)
                {
                    tally.bytes += bytes.len() as u64;
                }

                match Message::of_message(message) {
                    Some(Message::Refused { op }) => {
                        let rejections = self.rejections.entry(op).or_default();
                        *rejections += 1;
                        tally.rejections += 1;
                        tally.max_rejections = tally.max_rejections.max(*rejections);
                    }
                    Some(Message::Lock { op, .. }) => {
                        self.lock_requests.insert((from.clone(), op), now);
                    }
                    Some(Message::Leave { op, .. }) => {
                        self.valid_tokens
                            .retain(|_, (holder, held)| (&*holder, *held) != (from, op));
                    }
                    Some(Message::Commit { token, .. }) => {
                        return self.valid_tokens.remove(&token).is_none();
                    }
                    _ => {}
                }
            }
            _ => {}
        }
        false
    }

    fn record_sent(&mut self, now: Time, to: &NodeId, message: &PeerMessage) {
        let mut tally = self.shared.tally();
        tally.messages += 1;
        if matches!(message, PeerMessage::RightsWanted { .. }) {
            tally.rights_wanted += 1;
        }

        match Message::of_message(message) {
            Some(Message::Swap { .. } | Message::Lock { .. } | Message::Apply { .. }) => {
                tally.attempts += 1;
            }
            Some(Message::Granted { op, token, .. }) => {
                let holder = (to.clone(), op);
                tally.waits.extend(
                    self.lock_requests
                        .remove(&holder)
                        .map(|since| now.since(since)),
                );
                self.valid_tokens.insert(token, holder);
            }
            _ => {}
        }
    }

    /// Reads the first counter of the node, without the network, and records a change.
    fn sample_counter(&mut self, cx: &mut Cx<'_>) {
        let from = ReplyTo {
            client: "watch".into(),
            msg_id: 0,
            deadline: cx.now() + Duration::from_secs(1),
        };
        let request = Count { key: 0, delta: 0 }.to_request();

        for effect in self.run(cx, Event::Request { from, request }) {
            match effect {
                Effect::Reply {
                    reply: Reply::Counter(value),
                    ..
                } => {
                    let value = i64::try_from(value).unwrap_or(i64::MAX);
                    if value != self.seen {
                        self.seen = value;
                        self.shared
                            .tally()
                            .observations
                            .push((cx.now(), cx.me().clone(), value));
                    }
                }
                other => self.forward_effect(cx, other),
            }
        }
    }

    fn forward_effect(&mut self, cx: &mut Cx<'_>, effect: Effect) {
        match effect {
            Effect::Persist(record) => cx.persist(record),
            Effect::Send { to, message } => {
                self.record_sent(cx.now(), &to, &message);
                cx.send(&to, message);
            }
            Effect::Reply { to, reply } => cx.reply(to, reply),
            // The inner and the outer context both number RPCs from the start, so the forwarded RPC keeps its id.
            Effect::Ask {
                service,
                request,
                timeout,
                ..
            } => {
                cx.ask(service, request, timeout);
            }
            Effect::SetTimer { after, timer } => cx.set_timer(after, timer),
        }
    }
}

impl Node for Watched {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        let is_late = self.record_event(cx.now(), &event);
        let should_sample = self.extras.observations && matches!(event, Event::Peer { .. });
        let effects = self.run(cx, event);

        if is_late {
            let refuses = |effect: &Effect| match effect {
                Effect::Send { message, .. } => {
                    matches!(Message::of_message(message), Some(Message::Refused { .. }))
                }
                _ => false,
            };
            let mut tally = self.shared.tally();
            if effects.iter().any(refuses) {
                tally.fenced += 1;
            } else {
                tally.overwrites += 1;
            }
        }

        for effect in effects {
            self.forward_effect(cx, effect);
        }
        if should_sample {
            self.sample_counter(cx);
        }
    }
}
