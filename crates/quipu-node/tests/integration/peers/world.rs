//! A small deterministic world for gossiping nodes: virtual time, latency, loss, duplication, cuts, kills, and a slow
//! disk.
//!
//! A run depends only on its seed. Tests use fixed seeds, so a failure can be replayed by running the test again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quipu_node::{
    Effect, Event, Identity, Node, NodeHost, NodeId, PeerMessage, REPLY_WITHIN, Record, Reply,
    ReplyTo, Request, Rng, Time, Timer,
};

/// The behaviour of the links.
#[derive(Clone, Copy)]
pub(crate) struct Network {
    pub(crate) mean: Duration,
    pub(crate) exponential: bool,
    pub(crate) loss: f64,
    pub(crate) duplicate: f64,
}

impl Network {
    pub(crate) fn constant(millis: u64) -> Self {
        Self {
            mean: Duration::from_millis(millis),
            exponential: false,
            loss: 0.0,
            duplicate: 0.0,
        }
    }

    pub(crate) fn exponential(millis: u64) -> Self {
        Self {
            exponential: true,
            ..Self::constant(millis)
        }
    }

    pub(crate) fn with_faults(self, loss: f64, duplicate: f64) -> Self {
        Self {
            loss,
            duplicate,
            ..self
        }
    }
}

enum ScheduledEvent {
    Arrival {
        from: usize,
        to: usize,
        message: PeerMessage,
    },
    Timer {
        node: usize,
        boot: u64,
        timer: Timer,
    },
    Durable {
        node: usize,
        boot: u64,
    },
}

struct Machine {
    host: Option<NodeHost>,
    boot: u64,
    disk: Vec<Record>,
    /// The effects that wait for a record to be durable. The first one is its `Persist`.
    waiting_effects: Vec<Effect>,
}

pub(crate) struct World {
    pub(crate) now: Time,
    pub(crate) network: Network,
    /// The time until a persisted record is durable.
    pub(crate) sync_latency: Duration,
    /// The cut links: messages from the first node to the second are lost.
    pub(crate) cut: BTreeSet<(usize, usize)>,
    /// The number of messages between nodes.
    pub(crate) sent: u64,
    /// The time, sender, receiver and content of each message sent.
    pub(crate) trace: Vec<(Time, usize, usize, PeerMessage)>,
    /// The time and content of each reply, by the number of its request.
    pub(crate) replies: BTreeMap<i64, (Time, Reply)>,
    make: Box<dyn Fn() -> Box<dyn Node>>,
    nodes: Arc<[NodeId]>,
    machines: Vec<Machine>,
    scheduled: BTreeMap<(Time, u64), ScheduledEvent>,
    events_scheduled: u64,
    requests: i64,
    rng: Rng,
}

impl World {
    pub(crate) fn new<N: Node + 'static>(
        count: usize,
        seed: u64,
        network: Network,
        make: impl Fn() -> N + 'static,
    ) -> Self {
        let nodes: Arc<[NodeId]> = (0..count)
            .map(|node| NodeId::new(format!("n{node}")))
            .collect();
        let machine = |_| Machine {
            host: None,
            boot: 0,
            disk: Vec::new(),
            waiting_effects: Vec::new(),
        };

        let mut world = Self {
            now: Time::ZERO,
            network,
            sync_latency: Duration::ZERO,
            cut: BTreeSet::new(),
            sent: 0,
            trace: Vec::new(),
            replies: BTreeMap::new(),
            make: Box::new(move || Box::new(make())),
            nodes,
            machines: (0..count).map(machine).collect(),
            scheduled: BTreeMap::new(),
            events_scheduled: 0,
            requests: 0,
            rng: Rng::new(seed),
        };
        (0..count).for_each(|node| world.start(node));
        world
    }

    /// Starts a node with the records on its disk.
    pub(crate) fn start(&mut self, node: usize) {
        let boot = self.rng.next_u64() >> 1;
        let identity = Identity {
            me: self.nodes[node].clone(),
            nodes: Arc::clone(&self.nodes),
            boot,
        };
        let host = NodeHost::new((self.make)(), identity, self.rng.fork());
        let machine = &mut self.machines[node];
        (machine.host, machine.boot) = (Some(host), boot);
        let recovered = machine.disk.clone();
        self.step(node, Event::Start { recovered });
    }

    /// Kills a node. Records that are not durable are lost, and so are the effects that wait for them.
    pub(crate) fn kill(&mut self, node: usize) {
        self.machines[node].host = None;
        self.machines[node].waiting_effects.clear();
    }

    /// Sends a request to a node, and returns its number, the key of the reply in `replies`.
    pub(crate) fn request(&mut self, node: usize, request: Request) -> i64 {
        self.requests += 1;
        let deadline = self.now + REPLY_WITHIN;
        let from = ReplyTo {
            client: "c0".into(),
            msg_id: self.requests,
            deadline,
        };
        self.step(node, Event::Request { from, request });
        self.requests
    }

    /// Sends a request to a node that waits for nothing but its disk, and returns the reply.
    pub(crate) fn ask(&mut self, node: usize, request: Request) -> Reply {
        let number = self.request(node, request);
        if !self.machines[node].waiting_effects.is_empty() {
            self.run(self.sync_latency);
        }
        self.replies
            .get(&number)
            .expect("an answer at once")
            .1
            .clone()
    }

    /// Delivers a peer's message to a node.
    pub(crate) fn deliver(&mut self, from: usize, to: usize, message: PeerMessage) {
        let from = self.nodes[from].clone();
        self.step(to, Event::Peer { from, message });
    }

    /// Adds records to a node's disk.
    pub(crate) fn put_on_disk(&mut self, node: usize, records: Vec<Vec<u8>>) {
        self.machines[node]
            .disk
            .extend(records.into_iter().map(Record));
    }

    pub(crate) fn boot(&self, node: usize) -> u64 {
        self.machines[node].boot
    }

    pub(crate) fn count(&self) -> usize {
        self.machines.len()
    }

    /// Cuts all links between the nodes below `border` and the others.
    pub(crate) fn cut_at(&mut self, border: usize) {
        for a in 0..border {
            for b in border..self.count() {
                self.cut.extend([(a, b), (b, a)]);
            }
        }
    }

    /// Advances the time by `span`, and runs the events that become due.
    pub(crate) fn run(&mut self, span: Duration) {
        let end = self.now + span;
        while let Some(entry) = self
            .scheduled
            .first_entry()
            .filter(|entry| entry.key().0 <= end)
        {
            let ((time, _), event) = entry.remove_entry();
            self.now = time;
            self.run_event(event);
        }
        self.now = end;
    }

    fn run_event(&mut self, event: ScheduledEvent) {
        match event {
            ScheduledEvent::Arrival { from, to, message } if !self.cut.contains(&(from, to)) => {
                self.deliver(from, to, message);
            }
            ScheduledEvent::Timer { node, boot, timer } if self.machines[node].boot == boot => {
                self.step(node, Event::Timer(timer));
            }
            ScheduledEvent::Durable { node, boot } if self.machines[node].boot == boot => {
                self.became_durable(node);
            }
            _ => {}
        }
    }

    fn step(&mut self, node: usize, event: Event) {
        let mut effects = Vec::new();
        let Some(host) = &mut self.machines[node].host else {
            return;
        };
        host.step(self.now, event, &mut effects);
        self.carry_out(node, effects);
    }

    fn carry_out(&mut self, node: usize, effects: Vec<Effect>) {
        for effect in effects {
            // Timers are invisible to others, so they need not wait for the disk.
            let must_wait = !self.machines[node].waiting_effects.is_empty()
                && !matches!(effect, Effect::SetTimer { .. });
            if must_wait {
                self.machines[node].waiting_effects.push(effect);
            } else {
                self.carry_out_one(node, effect);
            }
        }
    }

    fn carry_out_one(&mut self, node: usize, effect: Effect) {
        let boot = self.machines[node].boot;
        match effect {
            Effect::Persist(_) => {
                self.machines[node].waiting_effects.push(effect);
                self.schedule(self.sync_latency, ScheduledEvent::Durable { node, boot });
            }
            Effect::Send { to, message } => {
                let to = self
                    .nodes
                    .iter()
                    .position(|name| *name == to)
                    .expect("a node");
                self.transmit(node, to, &message);
            }
            Effect::Reply { to, reply } => {
                let twice = self.replies.insert(to.msg_id, (self.now, reply));
                assert!(twice.is_none(), "a request was answered twice");
            }
            Effect::SetTimer { after, timer } => {
                self.schedule(after, ScheduledEvent::Timer { node, boot, timer });
            }
            Effect::Ask { .. } => panic!("these nodes ask no service"),
        }
    }

    fn became_durable(&mut self, node: usize) {
        let mut waiting_effects =
            std::mem::take(&mut self.machines[node].waiting_effects).into_iter();
        if let Some(Effect::Persist(record)) = waiting_effects.next() {
            self.machines[node].disk.push(record);
        }
        self.carry_out(node, waiting_effects.collect());
    }

    fn transmit(&mut self, from: usize, to: usize, message: &PeerMessage) {
        self.sent += 1;
        self.trace.push((self.now, from, to, message.clone()));

        let copies = if self.rng.chance(self.network.duplicate) {
            2
        } else {
            1
        };
        for _ in 0..copies {
            if !self.rng.chance(self.network.loss) {
                let mean = self.network.mean;
                let latency = if self.network.exponential {
                    self.rng.exponential(mean)
                } else {
                    mean
                };
                self.schedule(
                    latency,
                    ScheduledEvent::Arrival {
                        from,
                        to,
                        message: message.clone(),
                    },
                );
            }
        }
    }

    fn schedule(&mut self, after: Duration, event: ScheduledEvent) {
        self.events_scheduled += 1;
        self.scheduled
            .insert((self.now + after, self.events_scheduled), event);
    }
}
