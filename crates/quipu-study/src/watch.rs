//! Instrumentation of a run: counts messages, bytes, attempts, rejections and waits for locks.
//!
//! A [`WatchedNode`] wraps each node of `quipu-node` and sees everything that it receives and sends. The nodes
//! themselves therefore need no instrumentation.
//!
//! The *home* is the node that acts as the store or the leader, and grants the locks.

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
    /// The encoded size of the messages that nodes received from nodes. Counted only with [`crate::Plan::count_bytes`].
    pub bytes: u64,
    /// Attempts to change a value: swaps sent, locks requested, changes sent to the leader.
    pub attempts: u64,
    /// Attempts that were refused because another client came first, or because of an old token.
    pub rejections: u64,
    /// The largest number of rejections of one operation.
    pub max_rejections: u64,
    /// The waiting time of each granted lock, at the home.
    pub lock_waits: Vec<Duration>,
    /// Leases that ended before the holder wrote.
    pub expiries: u64,
    /// Writes after an expired lease that the store refused.
    pub fenced_writes: u64,
    /// Writes after an expired lease that the store accepted. They overwrite any adds made in the meantime.
    pub overwrites: u64,
    /// Requests for escrow rights from one node to another.
    pub rights_requests: u64,
    /// The time, the node and the new value whenever a node's counter 0 has changed after a peer's message. Recorded
    /// only for a gossiped PN-Counter under a load with a single counter.
    pub observations: Vec<(Time, NodeId, i64)>,
}

/// The `Tally`, shared by the nodes of one run and the caller.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedTally(Arc<Mutex<Tally>>);

impl SharedTally {
    pub(crate) fn tally(&self) -> MutexGuard<'_, Tally> {
        // One thread runs all nodes. The lock exists because nodes must be `Send`.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Selects the parts of a [`Tally`] that are expensive to record: the fields of the same names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Extras {
    pub(crate) bytes: bool,
    pub(crate) observations: bool,
}

/// A wrapper that passes all events and effects of a node through, and counts them.
pub(crate) struct WatchedNode {
    /// The wrapped node, until the first event moves it into `host`.
    node: Option<Box<dyn Node>>,
    host: Option<NodeHost>,
    shared: SharedTally,
    extras: Extras,
    /// The number of rejections of each of this node's operations, by the number of its current attempt.
    rejections: BTreeMap<u64, u64>,
    /// At the home: the arrival time of each waiting lock request, by node and operation id.
    lock_requests: BTreeMap<(NodeId, u64), Time>,
    /// At the home: the fencing tokens of unexpired leases, with the holder's node and operation id.
    valid_tokens: BTreeMap<u64, (NodeId, u64)>,
    /// The last sampled value of counter 0.
    last_value: i64,
}

impl WatchedNode {
    pub(crate) fn new(node: Box<dyn Node>, shared: SharedTally, extras: Extras) -> Self {
        Self {
            node: Some(node),
            host: None,
            shared,
            extras,
            rejections: BTreeMap::new(),
            lock_requests: BTreeMap::new(),
            valid_tokens: BTreeMap::new(),
            last_value: 0,
        }
    }

    /// Lets the node process an event, and returns its effects.
    fn step_inner(&mut self, cx: &mut Cx<'_>, event: Event) -> Vec<Effect> {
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
                    && let Ok(bytes) = postcard::to_vec(message)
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
                            .retain(|_, (holder, holder_op)| (&*holder, *holder_op) != (from, op));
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
            tally.rights_requests += 1;
        }

        match Message::of_message(message) {
            Some(
                Message::Swap { .. }
                | Message::SwapInEpoch { .. }
                | Message::Lock { .. }
                | Message::Apply { .. },
            ) => {
                tally.attempts += 1;
            }
            Some(Message::Granted { op, token, .. }) => {
                let holder = (to.clone(), op);
                tally.lock_waits.extend(
                    self.lock_requests
                        .remove(&holder)
                        .map(|since| now.since(since)),
                );
                self.valid_tokens.insert(token, holder);
            }
            _ => {}
        }
    }

    /// Reads counter 0 with a local request, and records an observation if its value has changed.
    fn sample_counter(&mut self, cx: &mut Cx<'_>) {
        let from = ReplyTo {
            client: "watch".into(),
            msg_id: 0,
            deadline: cx.now() + Duration::from_secs(1),
        };
        let request = Count { key: 0, delta: 0 }.to_request();

        for effect in self.step_inner(cx, Event::Request { from, request }) {
            match effect {
                Effect::Reply {
                    reply: Reply::Counter(value),
                    ..
                } => {
                    let value = i64::try_from(value).unwrap_or(i64::MAX);
                    if value != self.last_value {
                        self.last_value = value;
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

    /// Moves the rejections of a refused attempt to the next attempt, whose number is that of the back-off's timer.
    fn follow_retry(&mut self, refused: u64, effects: &[Effect]) {
        let rejections = self.rejections.remove(&refused).unwrap_or(0);
        for effect in effects {
            if let Effect::SetTimer {
                timer: Timer::Retry(next),
                ..
            } = effect
            {
                self.rejections.insert(*next, rejections);
            }
        }
    }

    /// Emits an effect of the wrapped node as this node's own, and counts it if it is a message.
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

impl Node for WatchedNode {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        let is_expired_write = self.record_event(cx.now(), &event);
        let should_sample = self.extras.observations && matches!(event, Event::Peer { .. });
        let received = match &event {
            Event::Peer { message, .. } => Message::of_message(message),
            _ => None,
        };
        let effects = self.step_inner(cx, event);

        if let Some(Message::Refused { op }) = received {
            self.follow_retry(op, &effects);
        }
        if is_expired_write {
            let is_refusal = |effect: &Effect| match effect {
                Effect::Send { message, .. } => {
                    matches!(Message::of_message(message), Some(Message::Refused { .. }))
                }
                _ => false,
            };
            let mut tally = self.shared.tally();
            if effects.iter().any(is_refusal) {
                tally.fenced_writes += 1;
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
