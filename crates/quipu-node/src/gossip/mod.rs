//! Gossip: spreads a joinable state to all nodes despite loss, duplication, reordering, partitions and restarts.
//!
//! One implementation serves every [`quipu_crdt::Lattice`] that implements `Replicated`. The nodes `gossip`, `g-set`
//! and `broadcast` are thin wrappers around it. It combines two mechanisms:
//!
//! 1. **Acknowledged push.** A node sends a change to its neighbours in the [`Overlay`] at once. If it has just sent a
//!    push, it waits for [`GossipSettings::flush`] and sends everything that came in meanwhile. It forwards only
//!    changes that were new to it, and to their sender only within a full state. Deltas are numbered in a bounded log,
//!    and a peer acknowledges log positions with a *receipt*. Unacknowledged deltas are sent again, with back-off.
//!    Peers that are new, restarted, or further behind than the log reaches receive the full state.
//! 2. **Anti-entropy.** In each round, a node sends a *digest*, the fingerprint of its state, to a random peer. A peer
//!    with the same fingerprint returns a receipt. Otherwise it returns the changes that the node seems to lack, and
//!    receives in return those that it lacks itself. This repairs what pushes miss: a node that crashed before it
//!    passed a change on, an unreachable hub, a neighbour that is given in one direction only. Rounds are frequent
//!    while a neighbour does not answer, rare while nothing changes, and postponed while pushes keep arriving.
//!
//! *Safety.* Changes travel as states, and joining is idempotent and commutative. So loss costs time, duplicates
//! cost nothing, and order does not matter. The one requirement is that a node never assumes that a peer has a delta
//! that the peer lacks. A node therefore relies on receipts and equal fingerprints alone; [`link`] and [`log`] state
//! the two invariants.
//!
//! *Terms.* A *link* is the state of the exchange with one peer. A *step* is a node's handling of one event. A delta
//! message covers the log positions after its `base`, up to and including `upto`.
//!
//! *Latency.* A node answers clients from its own state and never waits for gossip.
//!
//! *Cost.* In a star of n nodes, a change takes one message to the hub and at most n - 2 from it. All changes of one
//! flush interval share these messages, and receipts travel with pushes where possible. Nodes with equal states
//! exchange a digest and a receipt from time to time.
//!
//! *Left out:* membership (all nodes are known from the start) and authentication (peers are trusted).

mod fingerprint;
mod link;
mod log;
mod settings;
#[cfg(test)]
mod tests;
mod wire;

use std::collections::BTreeMap;
use std::time::Duration;

pub use settings::{GossipSettings, Overlay, UnknownOverlay};
pub use wire::{GossipState, Receipt, Replicated};

use crate::alarm::Alarm;
use crate::message::PeerMessage;
use crate::node::{Cx, NodeId, Timer};
use crate::time::Time;
use link::Link;
use log::DeltaLog;

/// The number of consecutive rounds that may be postponed while deltas keep arriving.
const MAX_POSTPONED_ROUNDS: u32 = 4;

/// A replicated state, and the protocol that spreads it.
///
/// A node passes its start, its peers' messages and its timers to this type, and changes the state with
/// [`Gossip::update`]. It calls [`Gossip::settle`] once, at the end of every step. Only `settle` sends messages, except
/// for answers to peers and the first digest, so the node's records and replies come before them.
#[derive(Debug)]
pub struct Gossip<S> {
    settings: GossipSettings,
    state: S,
    /// The number of elements and the fingerprint of the state, if it is a set that is hashed as it grows.
    hashed: Option<(usize, u64)>,
    log: DeltaLog<S>,
    /// One link per node, in the order of all nodes. The link to the node itself is unused.
    links: Vec<Link>,
    /// The index of each node in `links`.
    indices: BTreeMap<NodeId, usize>,
    /// The index of this node.
    me: usize,
    /// The indices of the nodes that this node pushes to.
    neighbours: Vec<usize>,
    /// True if the neighbours may lack a change that was not sent to them.
    push_wanted: bool,
    /// The earliest time of the next push.
    next_push_at: Time,
    /// The earliest time at which a retry or a receipt is due on any link.
    links_due_at: Time,
    rounds: Rounds,
    flush_alarm: Alarm,
    retry_alarm: Alarm,
    round_alarm: Alarm,
}

/// The schedule of anti-entropy.
#[derive(Debug, Default)]
struct Rounds {
    /// The time of the next round.
    due: Time,
    /// The current time between rounds, before jitter.
    interval: Duration,
    /// True if the state has changed since the last round was due.
    has_changed: bool,
    /// The number of consecutive rounds that were postponed.
    postponed: u32,
}

impl<S: Replicated> Gossip<S> {
    /// Creates the gossip of an empty state. It is inactive until [`Gossip::start`]. The round interval and the retry
    /// delays are raised to at least 1 ms.
    pub fn new(settings: GossipSettings) -> Self {
        let minimum = Duration::from_millis(1);
        let settings = GossipSettings {
            interval: settings.interval.max(minimum),
            retry_after: settings.retry_after.max(minimum),
            retry_at_most: settings.retry_at_most.max(minimum),
            ..settings
        };

        Self {
            settings,
            state: S::default(),
            hashed: None,
            log: DeltaLog::new(settings.buffer),
            links: Vec::new(),
            indices: BTreeMap::new(),
            me: 0,
            neighbours: Vec::new(),
            push_wanted: false,
            next_push_at: Time::ZERO,
            links_due_at: Time::ZERO,
            rounds: Rounds {
                interval: settings.interval,
                ..Rounds::default()
            },
            flush_alarm: Alarm::default(),
            retry_alarm: Alarm::default(),
            round_alarm: Alarm::default(),
        }
    }

    /// Starts with the state recovered from earlier incarnations, and sends a digest to a random neighbour to catch up.
    pub fn start(&mut self, cx: &mut Cx<'_>, recovered: &S) {
        self.indices = cx.nodes().iter().cloned().zip(0..).collect();
        self.links = cx.nodes().iter().map(|_| Link::default()).collect();
        self.me = self.indices.get(cx.me()).copied().unwrap_or(0);
        self.neighbours = self.settings.overlay.neighbours(self.me, cx.nodes(), None);

        // A random offset keeps the nodes' rounds apart.
        let jitter = 0.5 + 0.5 * cx.rng().fraction();
        self.rounds.due = cx.now() + self.settings.interval.mul_f64(jitter);

        if !recovered.is_bottom() {
            self.state.join(recovered);
            self.log_delta(None, recovered);
        }

        if let Some(neighbour) = cx.rng().pick(&self.neighbours).copied() {
            self.send_digest(cx, neighbour);
        }
    }

    /// Recomputes the neighbours from a client's topology, which only [`Overlay::Given`] uses. With any overlay, the
    /// next push repeats all unacknowledged deltas.
    pub fn topology(&mut self, cx: &mut Cx<'_>, topology: &BTreeMap<NodeId, Vec<NodeId>>) {
        self.neighbours = self
            .settings
            .overlay
            .neighbours(self.me, cx.nodes(), Some(topology));
        for peer in &self.neighbours {
            // Deltas sent to a peer that was not a neighbour are not retried, so only acknowledged ones count as sent.
            self.links[*peer].sent = self.links[*peer].acked();
        }
        self.push_wanted = true;
    }

    /// The state as this node knows it.
    pub const fn state(&self) -> &S {
        &self.state
    }

    /// Makes any number of changes, and sends all of them. If `change` fails, the state stays as it was.
    ///
    /// This copies and compares the whole state. For a single mutator, [`Gossip::update`] is cheaper.
    pub fn transact<R, E>(&mut self, change: impl FnOnce(&mut S) -> Result<R, E>) -> Result<(), E> {
        self.update(|state| {
            let mut changed = state.clone();
            change(&mut changed)?;

            let delta = changed.difference(state);
            state.join(&delta);
            Ok(delta)
        })
    }

    /// Runs **one** mutator, and sends the delta that it returns. If it fails, it must not have changed the state. For
    /// several changes, use [`Gossip::transact`].
    pub fn update<E>(&mut self, change: impl FnOnce(&mut S) -> Result<S, E>) -> Result<(), E> {
        let delta = change(&mut self.state)?;
        if !delta.is_bottom() {
            self.log_delta(None, &delta);
        }
        Ok(())
    }

    /// Handles a peer's message, and may answer it at once. Returns the part of the received state that was new, if
    /// any. Messages of other protocols or from unknown nodes have no effect.
    pub fn peer(&mut self, cx: &mut Cx<'_>, from: &NodeId, message: PeerMessage) -> Option<S> {
        let peer = *self.indices.get(from)?;
        if peer == self.me {
            return None;
        }

        match message {
            PeerMessage::GossipDelta {
                boot,
                base,
                upto,
                state,
                pull,
                receipt,
            } => {
                self.observe_boot(peer, boot);
                if let Some(receipt) = receipt {
                    self.on_receipt(cx, peer, receipt);
                }

                let state = S::from_wire(state)?;
                let new_part = self.merge_from(peer, &state);

                let acknowledgement = Receipt {
                    of: boot,
                    base,
                    upto,
                };
                self.schedule_receipt(cx, peer, acknowledgement);
                if pull {
                    self.answer_pull(cx, peer, &state);
                }
                new_part
            }
            PeerMessage::GossipReceipt { boot, receipt } => {
                self.observe_boot(peer, boot);
                self.on_receipt(cx, peer, receipt);
                None
            }
            PeerMessage::GossipDigest {
                boot,
                upto,
                fingerprint,
            } => {
                self.observe_boot(peer, boot);
                let receipt = Receipt {
                    of: boot,
                    base: 0,
                    upto,
                };
                self.on_digest(cx, peer, receipt, fingerprint);
                None
            }
            PeerMessage::RightsWanted { .. }
            | PeerMessage::ChainProposal { .. }
            | PeerMessage::ChainLink { .. }
            | PeerMessage::LogMessage { .. }
            | PeerMessage::Custom { .. } => None,
        }
    }

    /// Records that a timer has fired; [`Gossip::settle`] then does the work that is due. Stale timers and those of
    /// other protocols have no effect.
    pub fn timer(&mut self, timer: Timer) {
        match timer {
            Timer::Flush(number) => self.flush_alarm.on_timer(number),
            Timer::Retry(number) => self.retry_alarm.on_timer(number),
            Timer::Round(number) => self.round_alarm.on_timer(number),
            Timer::Talk(_) | Timer::Deadline(_) => {}
        }
    }

    /// Ends a step: sends the pushes, retries, receipts and digests that are due, and sets the timers. Must be called
    /// once, at the end of every step.
    pub fn settle(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now();

        if self.push_wanted && now >= self.next_push_at {
            self.push_all(cx);
        }
        if now >= self.links_due_at {
            self.poll_links(cx);
        }
        if now >= self.rounds.due && self.links.len() > 1 {
            self.run_round(cx);
        }

        if self.push_wanted {
            self.flush_alarm.set(cx, self.next_push_at, Timer::Flush);
        }
        if self.links_due_at < NEVER {
            self.retry_alarm.set(cx, self.links_due_at, Timer::Retry);
        }
        if self.links.len() > 1 {
            self.round_alarm.set(cx, self.rounds.due, Timer::Round);
        }
    }

    /// Adds a delta to the log and requests a push. The state must already contain the delta.
    fn log_delta(&mut self, source: Option<log::Source>, delta: &S) {
        self.update_fingerprint(delta);
        self.log.append(source, delta);
        self.rounds.has_changed = true;
        self.push_wanted = true;
    }

    /// Adds a delta to the fingerprint of a set. Hashes the whole set if not all of the delta was new.
    fn update_fingerprint(&mut self, delta: &S) {
        let Some((count, added)) = self.state.element_count().zip(delta.element_count()) else {
            return;
        };
        let fingerprint = match self.hashed {
            Some((known, before)) if known + added == count => before ^ delta.fingerprint(),
            _ => self.state.fingerprint(),
        };
        self.hashed = Some((count, fingerprint));
    }

    fn fingerprint(&self) -> u64 {
        match self.hashed {
            Some((count, fingerprint)) if self.state.element_count() == Some(count) => fingerprint,
            _ => self.state.fingerprint(),
        }
    }

    /// Records the peer's incarnation. If it is a new one, the peer may have lost its state and must receive it again.
    fn observe_boot(&mut self, peer: usize, boot: u64) {
        self.push_wanted |= self.links[peer].observe_boot(boot, || self.log.advance());
    }

    /// Joins a peer's state. Returns the part that was new, which is also the only part that is passed on.
    fn merge_from(&mut self, peer: usize, state: &S) -> Option<S> {
        let new_part = state.difference(&self.state);
        if new_part.is_bottom() {
            return None;
        }
        self.state.join(&new_part);
        self.log_delta(self.links[peer].as_source(peer), &new_part);
        Some(new_part)
    }

    fn on_receipt(&mut self, cx: &mut Cx<'_>, peer: usize, receipt: Receipt) {
        // Ignore receipts for an earlier incarnation of this node, and for positions that do not exist.
        if receipt.of != cx.boot() || receipt.upto > self.log.head() || receipt.base > receipt.upto
        {
            return;
        }

        let link = &mut self.links[peer];
        // Pushes to the peer were suspended while it did not answer.
        self.push_wanted |= link.failures > 0;
        link.acknowledge(receipt.base, receipt.upto);
        link.record_answer(cx.now(), self.settings.retry_after);
    }

    /// Schedules a receipt for the peer. A pending receipt that cannot be merged with it is sent at once.
    fn schedule_receipt(&mut self, cx: &mut Cx<'_>, peer: usize, receipt: Receipt) {
        let due = cx.now() + self.settings.acknowledge_after;
        if let Some(first) = self.links[peer].schedule_receipt(receipt, due) {
            send_receipt(cx, peer, first);
        }
        self.links_due_at = self.links_due_at.min(due);
    }

    /// Answers a digest. If the fingerprints are equal, marks the whole log as acknowledged and sends `receipt`.
    /// Otherwise sends the changes that the peer may lack, and asks for its changes with `pull`.
    fn on_digest(&mut self, cx: &mut Cx<'_>, peer: usize, receipt: Receipt, theirs: u64) {
        if theirs == self.fingerprint() {
            let head = self.log.seal();
            let link = &mut self.links[peer];
            link.acknowledge(0, head);
            link.record_answer(cx.now(), self.settings.retry_after);
            link.take_pending_receipt();
            send_receipt(cx, peer, receipt);
        } else {
            let (base, delta) = self.missing_delta(peer, self.links[peer].acked());
            self.send_delta(cx, peer, base, delta, true);
        }
    }

    /// Answers a delta that came with `pull`: sends the unacknowledged changes that are not in `known`, the state that
    /// the peer has just sent. If there are none, marks the log as acknowledged instead.
    fn answer_pull(&mut self, cx: &mut Cx<'_>, peer: usize, known: &S) {
        self.links[peer].record_answer(cx.now(), self.settings.retry_after);
        let (base, delta) = self.missing_delta(peer, self.links[peer].acked());
        let delta = delta.difference(known);

        if delta.is_bottom() {
            let head = self.log.seal();
            self.links[peer].acknowledge(base, head);
        } else {
            self.send_delta(cx, peer, base, delta, false);
        }
    }

    /// Returns the base and the content of a delta for a peer that has the log up to `base`. If `base` is 0 or the log
    /// does not reach back that far, returns 0 and the full state.
    fn missing_delta(&self, peer: usize, base: u64) -> (u64, S) {
        if base != 0 {
            let source = self.links[peer].as_source(peer);
            if let Some(delta) = self.log.since(base, source) {
                return (base, delta);
            }
        }
        (0, self.state.clone())
    }

    /// Sends all neighbours the changes that they have not been sent. Neighbours that do not answer wait for their
    /// retry.
    fn push_all(&mut self, cx: &mut Cx<'_>) {
        self.push_wanted = false;

        let mut pushed = false;
        for index in 0..self.neighbours.len() {
            let peer = self.neighbours[index];
            if self.links[peer].failures == 0 {
                pushed |= self.push(cx, peer);
            }
        }
        // If nothing was sent, the next push need not wait for the flush interval.
        if pushed {
            self.next_push_at = cx.now() + self.settings.flush;
        }
    }

    /// Sends a neighbour the changes that it has not been sent. Returns false if there are none.
    fn push(&mut self, cx: &mut Cx<'_>, peer: usize) -> bool {
        let head = self.log.seal();
        if self.links[peer].sent >= head {
            return false;
        }

        let (base, delta) = self.missing_delta(peer, self.links[peer].sent);
        if delta.is_bottom() {
            // All changes came from this peer.
            self.links[peer].acknowledge(base, head);
            self.links[peer].sent = head;
            return false;
        }

        self.send_delta(cx, peer, base, delta, false);
        true
    }

    /// Retries unacknowledged pushes, sends receipts that are overdue, and computes the time of the next call.
    fn poll_links(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now();
        for peer in 0..self.links.len() {
            if self.links[peer].retry_at.is_some_and(|due| due <= now) {
                self.retry(cx, peer);
            }
            if self.links[peer]
                .receipt_due_at()
                .is_some_and(|due| due <= now)
                && let Some(receipt) = self.links[peer].take_pending_receipt()
            {
                send_receipt(cx, peer, receipt);
            }
        }

        self.links_due_at = self
            .links
            .iter()
            .filter_map(Link::next_due)
            .min()
            .unwrap_or(NEVER);
    }

    /// Counts a failure and sends a neighbour's unacknowledged deltas again, if there are any.
    fn retry(&mut self, cx: &mut Cx<'_>, peer: usize) {
        let link = &mut self.links[peer];
        link.retry_at = None;
        if link.acked() < link.sent && self.neighbours.contains(&peer) {
            link.failures = link.failures.saturating_add(1);
            link.sent = link.acked();
            self.push(cx, peer);
            // Start a round soon, so that other peers can pass the changes on.
            self.rounds.due = self.rounds.due.min(cx.now() + self.settings.interval / 4);
        }
    }

    /// The delay before the next retry. It doubles with each failure up to `retry_at_most`, and has 10 % jitter.
    fn retry_delay(&self, cx: &mut Cx<'_>, peer: usize) -> Duration {
        let doublings = self.links[peer].failures.min(16);
        let span = self.settings.retry_after.saturating_mul(1 << doublings);
        let at_most = self.settings.retry_at_most.max(self.settings.retry_after);
        span.min(at_most).mul_f64(0.9 + 0.2 * cx.rng().fraction())
    }

    /// Runs or postpones one round of anti-entropy, and schedules the next.
    fn run_round(&mut self, cx: &mut Cx<'_>) {
        let settings = self.settings;
        let has_silent_neighbour = self
            .neighbours
            .iter()
            .any(|peer| self.links[*peer].failures > 0);
        let has_changed = std::mem::take(&mut self.rounds.has_changed);

        // While deltas keep arriving, fingerprints differ only because some deltas are still in flight.
        let should_postpone =
            has_changed && !has_silent_neighbour && self.rounds.postponed < MAX_POSTPONED_ROUNDS;
        if should_postpone {
            self.rounds.postponed += 1;
        } else {
            self.rounds.postponed = 0;
            for _ in 0..settings.fanout {
                if let Some(peer) = choose_peer(cx, &self.links, self.me, self.log.head()) {
                    self.send_digest(cx, peer);
                }
            }
        }

        self.rounds.interval = match (has_silent_neighbour, has_changed) {
            (true, _) => settings.interval / 4,
            (false, true) => settings.interval,
            (false, false) => (self.rounds.interval * 2).min(settings.interval * 4),
        };
        let jitter = 0.9 + 0.2 * cx.rng().fraction();
        self.rounds.due = cx.now() + self.rounds.interval.mul_f64(jitter);
    }

    fn send_digest(&mut self, cx: &mut Cx<'_>, peer: usize) {
        let message = PeerMessage::GossipDigest {
            boot: cx.boot(),
            upto: self.log.seal(),
            fingerprint: self.fingerprint(),
        };

        // A digest counts as a failure until it is answered. For neighbours, retries already detect silence.
        if !self.neighbours.contains(&peer) {
            self.links[peer].failures = self.links[peer].failures.saturating_add(1);
        }
        send(cx, peer, message);
    }

    /// Sends a delta together with the pending receipt, if any. Only pushes to neighbours are retried. For other peers,
    /// the next round finds what is lacking.
    fn send_delta(&mut self, cx: &mut Cx<'_>, peer: usize, base: u64, delta: S, pull: bool) {
        let upto = self.log.seal();
        let neighbour = self.neighbours.contains(&peer);
        let retry_at = cx.now() + self.retry_delay(cx, peer);

        let link = &mut self.links[peer];
        let receipt = link.take_pending_receipt();
        link.sent = link.sent.max(upto);
        if neighbour {
            link.retry_at.get_or_insert(retry_at);
            self.links_due_at = self.links_due_at.min(retry_at);
        }

        let message = PeerMessage::GossipDelta {
            boot: cx.boot(),
            base,
            upto,
            state: delta.into(),
            pull,
            receipt,
        };
        send(cx, peer, message);
    }
}

/// A time later than all others.
const NEVER: Time = Time::from_nanos(u64::MAX);

/// Chooses a random peer for anti-entropy. Three times in four, it prefers responsive peers that may lack changes.
/// Otherwise it chooses among all peers.
fn choose_peer(cx: &mut Cx<'_>, links: &[Link], me: usize, head: u64) -> Option<usize> {
    let peers: Vec<usize> = (0..links.len()).filter(|peer| *peer != me).collect();
    let responsive: Vec<usize> = peers
        .iter()
        .copied()
        .filter(|peer| links[*peer].failures == 0)
        .collect();
    let behind: Vec<usize> = responsive
        .iter()
        .copied()
        .filter(|peer| links[*peer].acked() < head)
        .collect();

    let choice = if responsive.is_empty() || cx.rng().chance(0.25) {
        peers
    } else if behind.is_empty() {
        responsive
    } else {
        behind
    };
    cx.rng().pick(&choice).copied()
}

fn send_receipt(cx: &mut Cx<'_>, peer: usize, receipt: Receipt) {
    let boot = cx.boot();
    send(cx, peer, PeerMessage::GossipReceipt { boot, receipt });
}

fn send(cx: &mut Cx<'_>, peer: usize, message: PeerMessage) {
    let to = cx.nodes()[peer].clone();
    cx.send(&to, message);
}
