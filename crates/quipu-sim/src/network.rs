//! The network: queues, latency, loss and partitions, without a clock of its own.
//!
//! The model is Maelstrom's. Each destination has a queue ordered by deadline (sending time plus latency) and one
//! reader. The reader takes the first message, *then* checks for a partition, *then* waits for the deadline. A
//! message is therefore lost if a partition exists when it is picked up, and a slow message that was picked up early
//! delays faster ones behind it. Messages with a client at either end have no latency. Maelstrom's partitions only
//! affect messages between nodes.
//!
//! Two runtimes use it: the simulator and the runtime for child processes. Both supply the current time, ask
//! [`Network::next_due`] for the time of the next event, and call [`Network::poll`] for the events that are due.
//!
//! Beyond Maelstrom's command line, it can lose, duplicate and reorder messages between nodes, and between nodes and
//! services. It can cut nodes off from the services. It can also add a short processing time per delivery
//! ([`NetworkConfig::hop`]), which stands for the time that a real run spends in pipes and processes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};
use std::time::Duration;

use quipu_node::{Rng, Service, Time};

use crate::endpoint::Endpoint;
use crate::inbox::{Inbox, Queued};
use crate::latency::Latency;
use crate::network_stats::NetworkStats;
use crate::placed::{PlacedFault, PlacedKind, Recipient, Trigger};

/// The properties of a network without active faults.
#[derive(Clone, Debug, PartialEq)]
pub struct NetworkConfig {
    /// Latency of messages without a client at either end.
    pub latency: Latency,
    /// Probability that a message without a client at either end is lost.
    pub loss: f64,
    /// Probability that a message without a client at either end is duplicated. The copy is delayed by up to 120 ms (60
    /// ms on average) before it queues, so it is often late.
    pub duplicate: f64,
    /// Probability that a message without a client at either end is delayed by up to 120 ms before it queues, so that
    /// later messages overtake it.
    pub reorder: f64,
    /// Mean processing time added to each delivery, drawn uniformly between 0.5 and 1.5 times this value. It neither
    /// limits throughput nor changes the order of arrival. Zero in real time, where processing takes time anyway.
    pub hop: Duration,
    /// If true, there is no head-of-line blocking: each message joins its destination's queue, and is checked against
    /// partitions, only when its latency has passed. This models a wide-area network, and differs from Maelstrom.
    pub independent_delays: bool,
}

impl Default for NetworkConfig {
    /// No latency, no losses, and 1 ms of processing time: a local read takes about 2 ms, as it does in a real run.
    fn default() -> Self {
        let hop = Duration::from_millis(1);
        Self {
            latency: Latency::default(),
            loss: 0.0,
            duplicate: 0.0,
            reorder: 0.0,
            hop,
            independent_delays: false,
        }
    }
}

/// A message in transit.
#[derive(Clone, Debug, PartialEq)]
pub struct Envelope<P> {
    /// The message's number, from 1 in order of sending. A duplicate has the number of its original.
    pub id: u64,
    /// The sender.
    pub from: Endpoint,
    /// The receiver.
    pub to: Endpoint,
    /// The time of sending.
    pub sent_at: Time,
    /// True for a copy made by duplication.
    pub copy: bool,
    /// The content.
    pub payload: P,
}

/// The outcome of sending a message.
#[derive(Clone, Debug, PartialEq)]
pub enum DeliveryOutcome<P> {
    /// The message is delivered to its destination now.
    Delivered(Envelope<P>),
    /// The message will never arrive.
    Lost {
        /// The message.
        envelope: Envelope<P>,
        /// The cause.
        cause: LossCause,
    },
}

/// The cause of a loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LossCause {
    /// A partition existed when the message was picked up.
    Partition,
    /// Random loss ([`NetworkConfig::loss`]), or a [`PlacedFault`].
    Loss,
    /// The destination was dead, or died with the message in its queue.
    Down,
    /// No endpoint has this name.
    NoSuchNode,
}

/// A network between nodes, clients and services; `P` is the content of messages.
///
/// Sending and polling take logarithmic time in the number of messages in transit.
#[derive(Debug)]
pub struct Network<P> {
    config: NetworkConfig,
    rng: Rng,
    slow: bool,
    /// The cut links, as (receiver, sender).
    blocked: BTreeSet<(u16, u16)>,
    /// The nodes without a connection to the services.
    cut_off_from_services: BTreeSet<u16>,
    nodes: Vec<Inbox<P>>,
    services: [Inbox<P>; Service::ALL.len()],
    clients: BTreeMap<u32, Inbox<P>>,
    actions: BinaryHeap<Reverse<Action>>,
    /// Messages that have not joined a queue yet, by the order number of the action that enqueues them.
    delayed: BTreeMap<u64, Queued<P>>,
    /// Lost messages that [`Network::poll`] has not reported yet.
    lost: VecDeque<(Time, Envelope<P>, LossCause)>,
    /// The number of the last message.
    last_id: u64,
    /// The last order number. These numbers break ties between equal times.
    order: u64,
    stats: NetworkStats,
    trigger: Trigger,
}

/// A scheduled action of the network. The order number sorts simultaneous actions by their creation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Action {
    at: Time,
    order: u64,
    to: Endpoint,
    /// The number of times that the inbox had been emptied by a crash. After a further one, the action is ignored.
    generation: u32,
    kind: ActionKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ActionKind {
    /// A delayed message joins the queue.
    Queue,
    /// The message that the reader has picked up reaches its deadline.
    Ready,
    /// A message's processing time is over, and it is delivered.
    Arrive,
}

/// The mean delay before a reordered or duplicated message queues.
const MEAN_EXTRA_DELAY: Duration = Duration::from_millis(60);

/// The factor by which latencies grow on a slow network.
const SLOW_SCALE: u32 = 10;

impl<P: Clone> Network<P> {
    /// A network without faults. All its randomness comes from `rng`.
    pub fn new(config: NetworkConfig, rng: Rng) -> Self {
        Self {
            config,
            rng,
            slow: false,
            blocked: BTreeSet::new(),
            cut_off_from_services: BTreeSet::new(),
            nodes: Vec::new(),
            services: std::array::from_fn(|_| Inbox::default()),
            clients: BTreeMap::new(),
            actions: BinaryHeap::new(),
            delayed: BTreeMap::new(),
            lost: VecDeque::new(),
            last_id: 0,
            order: 0,
            stats: NetworkStats::default(),
            trigger: Trigger::default(),
        }
    }

    /// Sends a message and returns its number. [`Network::poll`] later reports its delivery or loss.
    pub fn send(&mut self, now: Time, from: Endpoint, to: Endpoint, payload: P) -> u64 {
        self.last_id += 1;
        self.stats.count_sent(from, to);
        let placed = self.trigger.on_send(now, from, to);
        let envelope = Envelope {
            id: self.last_id,
            from,
            to,
            sent_at: now,
            copy: false,
            payload,
        };

        // Messages to and from clients have no latency and no faults.
        if from.is_client() || to.is_client() {
            self.order += 1;
            let queued = Queued {
                deadline: now,
                order: self.order,
                envelope,
            };
            self.enqueue(now, queued);
            return self.last_id;
        }

        match placed {
            Some(PlacedKind::Drop) => self.lost.push_back((now, envelope, LossCause::Loss)),
            Some(PlacedKind::Delay) => self.hold(now, envelope),
            Some(PlacedKind::Duplicate) => {
                let copy = Envelope {
                    copy: true,
                    ..envelope.clone()
                };
                self.hold(now, copy);
                self.transmit(now, envelope);
            }
            Some(PlacedKind::Kill | PlacedKind::KillAll) | None => self.transmit(now, envelope),
        }
        self.last_id
    }

    /// Places a fault, whose messages are counted from now on. It replaces any earlier one.
    pub fn place(&mut self, fault: PlacedFault) {
        self.trigger = Trigger::new(fault);
    }

    /// The time at which the placed fault struck, if it has.
    pub const fn struck_at(&self) -> Option<Time> {
        self.trigger.struck_at
    }

    /// True from a node's placed kill until its restart. The caller must discard the node's output meanwhile.
    pub fn is_silenced(&self, sender: Endpoint) -> bool {
        self.trigger.is_silenced(sender)
    }

    /// Holds a message for the delay of a placed fault.
    fn hold(&mut self, now: Time, envelope: Envelope<P>) {
        let until = now + Recipient::from(envelope.to).delay();
        let queued = self.draw_deadline(now, envelope);
        self.enqueue_at(until, queued);
    }

    /// Puts a message on its way, with the configured latency and random faults.
    fn transmit(&mut self, now: Time, envelope: Envelope<P>) {
        if self.rng.chance(self.config.duplicate) {
            let copy = Envelope {
                copy: true,
                ..envelope.clone()
            };
            self.delay(now, copy);
        }

        if self.rng.chance(self.config.loss) {
            self.lost.push_back((now, envelope, LossCause::Loss));
        } else if self.rng.chance(self.config.reorder) {
            self.delay(now, envelope);
        } else {
            let queued = self.draw_deadline(now, envelope);
            if self.config.independent_delays && queued.deadline > now {
                self.enqueue_at(queued.deadline, queued);
            } else {
                self.enqueue(now, queued);
            }
        }
    }

    /// The time at which to call [`Network::poll`] next; it may already have passed. None if nothing is in transit
    /// but overdue messages to paused nodes.
    pub fn next_due(&self) -> Option<Time> {
        match self.lost.front() {
            Some((at, ..)) => Some(*at),
            None => self.actions.peek().map(|next| next.0.at),
        }
    }

    /// Returns the next delivery or loss that is due by `now`. Call it again until it returns `None`.
    pub fn poll(&mut self, now: Time) -> Option<DeliveryOutcome<P>> {
        loop {
            if let Some((_, envelope, cause)) = self.lost.pop_front() {
                return Some(DeliveryOutcome::Lost { envelope, cause });
            }

            if self.actions.peek()?.0.at > now {
                return None;
            }
            let Reverse(next) = self.actions.pop()?;
            if let Some(envelope) = self.run_action(now, next) {
                self.stats.count_received(envelope.from, envelope.to);
                return Some(DeliveryOutcome::Delivered(envelope));
            }
        }
    }

    /// Cuts the link from the node `sender` to the node `receiver`. Messages that were already picked up still arrive.
    pub fn block(&mut self, receiver: u16, sender: u16) {
        self.blocked.insert((receiver, sender));
    }

    /// Ends all partitions between nodes. Lost messages stay lost.
    pub fn heal(&mut self) {
        self.blocked.clear();
    }

    /// Cuts the links between the node and all services, in both directions. Messages that were already picked up still
    /// arrive.
    pub fn block_services(&mut self, node: u16) {
        self.cut_off_from_services.insert(node);
    }

    /// Connects all nodes with the services again.
    pub fn heal_services(&mut self) {
        self.cut_off_from_services.clear();
    }

    /// Makes the latencies of later messages ten times as long, or normal again.
    pub const fn set_slow(&mut self, slow: bool) {
        self.slow = slow;
    }

    /// Suspends deliveries to a node while it is paused, or resumes them. On resuming, the overdue messages are due at
    /// once, in order.
    pub fn set_hold(&mut self, node: u16, hold: bool) {
        let to = Endpoint::Node(node);
        let inbox = self.inbox(to);
        inbox.is_held = hold;
        if hold {
            return;
        }

        let generation = inbox.generation;
        for at in inbox.take_overdue() {
            self.schedule(at, to, generation, ActionKind::Arrive);
        }
    }

    /// Drops everything queued for a node, because it crashed. [`Network::poll`] reports the messages as lost.
    pub fn drop_queue(&mut self, node: u16) {
        let dropped = self.inbox(Endpoint::Node(node)).drop_all();
        for envelope in dropped {
            self.lost
                .push_back((envelope.sent_at, envelope, LossCause::Down));
        }
    }

    /// Marks a node as dead or alive. A dead node loses its queue and receives nothing.
    pub fn set_down(&mut self, node: u16, down: bool) {
        if down {
            self.drop_queue(node);
        } else if self.is_silenced(Endpoint::Node(node)) {
            // No message of a peer may reach the new process before `init`.
            self.drop_queue(node);
            self.trigger.on_restart(node);
        }
        self.inbox(Endpoint::Node(node)).is_down = down;
    }

    /// The number of messages sent and received so far.
    pub const fn stats(&self) -> NetworkStats {
        self.stats
    }

    /// Runs a scheduled action. Returns the message that it delivers, if any.
    fn run_action(&mut self, now: Time, next: Action) -> Option<Envelope<P>> {
        if next.kind == ActionKind::Queue {
            let mut queued = self.delayed.remove(&next.order)?;
            queued.deadline = queued.deadline.max(now);
            self.enqueue(now, queued);
            return None;
        }

        let inbox = self.inbox(next.to);
        if inbox.generation != next.generation {
            return None;
        }

        if next.kind == ActionKind::Ready {
            let envelope = inbox.picked.take()?;
            self.schedule_arrival(now, envelope);
            self.run_reader(now, next.to);
            return None;
        }

        // The remaining kind is `Arrive`.
        if inbox.is_held {
            inbox.overdue += 1;
            return None;
        }

        let down = inbox.is_down;
        let envelope = inbox.pop_arriving()?;
        if down {
            self.lost.push_back((now, envelope, LossCause::Down));
            return None;
        }
        if self.trigger.is_lost_with_sender(envelope.from, envelope.to) {
            self.lost.push_back((now, envelope, LossCause::Loss));
            return None;
        }
        Some(envelope)
    }

    /// Draws a message's latency, and gives it its deadline and order number.
    fn draw_deadline(&mut self, now: Time, envelope: Envelope<P>) -> Queued<P> {
        let scale = if self.slow { SLOW_SCALE } else { 1 };
        let deadline = now + self.config.latency.draw(scale, &mut self.rng);
        self.order += 1;
        Queued {
            deadline,
            order: self.order,
            envelope,
        }
    }

    /// Delays a message by a random time before it queues. A longer latency would not reorder it, because the reader
    /// could pick it up and block the messages behind it.
    fn delay(&mut self, now: Time, envelope: Envelope<P>) {
        let queued = self.draw_deadline(now, envelope);
        let at = now + self.rng.uniform(MEAN_EXTRA_DELAY);
        self.enqueue_at(at, queued);
    }

    /// Schedules a message to join its queue at `at`. Until then it is in no queue.
    fn enqueue_at(&mut self, at: Time, queued: Queued<P>) {
        // `Queue` actions ignore the generation. `schedule` advances `self.order` to the number of the new action.
        self.schedule(at, queued.envelope.to, 0, ActionKind::Queue);
        self.delayed.insert(self.order, queued);
    }

    /// Puts a message into its destination's queue now, and lets the reader continue.
    fn enqueue(&mut self, now: Time, queued: Queued<P>) {
        let to = queued.envelope.to;
        let inbox = self.inbox(to);
        if inbox.picked.is_none() && inbox.queue.is_empty() {
            // The reader is idle and picks up the message at once.
            self.pick_up(now, queued.deadline, queued.envelope);
        } else {
            inbox.queue.push(queued);
            self.run_reader(now, to);
        }
    }

    /// Lets the reader of a destination pick up messages until it has to wait for a deadline.
    fn run_reader(&mut self, now: Time, to: Endpoint) {
        loop {
            let inbox = self.inbox(to);
            if inbox.picked.is_some() {
                return;
            }
            let Some(queued) = inbox.queue.pop() else {
                return;
            };
            self.pick_up(now, queued.deadline, queued.envelope);
        }
    }

    /// Lets the reader pick up a message. The message is lost if its link is cut now. Otherwise the reader holds it
    /// until its deadline.
    fn pick_up(&mut self, now: Time, deadline: Time, envelope: Envelope<P>) {
        let to = envelope.to;
        if self.is_blocked(envelope.from, to) {
            self.lost.push_back((now, envelope, LossCause::Partition));
        } else if deadline <= now {
            self.schedule_arrival(now, envelope);
        } else {
            let inbox = self.inbox(to);
            inbox.picked = Some(envelope);
            let generation = inbox.generation;
            self.schedule(deadline, to, generation, ActionKind::Ready);
        }
    }

    /// Schedules the arrival of a message that has reached its deadline: after the processing time, but never before a
    /// message that was read earlier.
    fn schedule_arrival(&mut self, now: Time, envelope: Envelope<P>) {
        let to = envelope.to;
        let hop = self.config.hop / 2 + self.rng.uniform(self.config.hop / 2);

        let inbox = self.inbox(to);
        let at = inbox.last_arrival.max(now + hop);
        inbox.last_arrival = at;
        inbox.arriving.push_back((at, envelope));

        let generation = inbox.generation;
        self.schedule(at, to, generation, ActionKind::Arrive);
    }

    fn schedule(&mut self, at: Time, to: Endpoint, generation: u32, kind: ActionKind) {
        self.order += 1;
        self.actions.push(Reverse(Action {
            at,
            order: self.order,
            to,
            generation,
            kind,
        }));
    }

    fn is_blocked(&self, from: Endpoint, to: Endpoint) -> bool {
        match (from, to) {
            (Endpoint::Node(sender), Endpoint::Node(receiver)) => {
                !self.blocked.is_empty() && self.blocked.contains(&(receiver, sender))
            }
            (Endpoint::Node(node), Endpoint::Service(_))
            | (Endpoint::Service(_), Endpoint::Node(node)) => {
                self.cut_off_from_services.contains(&node)
            }
            _ => false,
        }
    }

    /// Returns an endpoint's inbox, and creates it on first use.
    fn inbox(&mut self, of: Endpoint) -> &mut Inbox<P> {
        match of {
            Endpoint::Node(number) => {
                let number = usize::from(number);
                if number >= self.nodes.len() {
                    self.nodes.resize_with(number + 1, Inbox::default);
                }
                &mut self.nodes[number]
            }
            Endpoint::Service(service) => &mut self.services[service as usize],
            Endpoint::Client(number) => self.clients.entry(number).or_default(),
        }
    }
}
