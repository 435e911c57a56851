//! The simulator: nodes, network, services, disks, and one clock that jumps from event to event.
//!
//! A run is a function of its seed, including the order of simultaneous events. Each part (network, services, boot
//! numbers, every node) has its own random generator, so an additional draw in one part changes nothing in the
//! others.
//!
//! Clients are not simulated here. The caller sends requests and takes the replies ([`Sim::request`],
//! [`Sim::run_until`]).
//!
//! A *task* is scheduled work of a node: a timer, the end of a disk sync, or a check for expired RPCs. A *job* is a
//! task for one incarnation of a node.

mod machine;
mod scheduler;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quipu_node::{
    Effect, Event, KvError, KvRequest, Node, NodeId, PeerMessage, Reply, ReplyTo, Request, Rng,
    RpcId, Service, Time,
};

use crate::disk::Disk;
use crate::endpoint::Endpoint;
use crate::faults::Fault;
use crate::message::Message;
use crate::network::{DeliveryOutcome, Envelope, LossCause, Network, NetworkConfig};
use crate::network_stats::NetworkStats;
use crate::placed::PlacedFault;
use crate::probe::{Probe, Probes};
use crate::services::{SeqKvModel, Services};
use crate::trace::{TraceEvent, TraceKind};
use machine::Machine;
use scheduler::{Job, Scheduler, Task};

/// The configuration of a simulation.
#[derive(Clone, Debug, PartialEq)]
pub struct SimConfig {
    /// The number of nodes: n0, n1, ...
    pub nodes: u16,
    /// The network without active faults.
    pub network: NetworkConfig,
    /// The model of `seq-kv`.
    pub seq_kv: SeqKvModel,
    /// The time until a persisted record is durable.
    pub disk_sync: Duration,
    /// True if a trace is recorded, which costs time and memory.
    pub trace: bool,
}

impl Default for SimConfig {
    /// Three nodes, Maelstrom's `seq-kv`, a disk that syncs in 1 ms, no trace.
    fn default() -> Self {
        Self {
            nodes: 3,
            network: NetworkConfig::default(),
            seq_kv: SeqKvModel::default(),
            disk_sync: Duration::from_millis(1),
            trace: false,
        }
    }
}

/// A reply that has reached its client.
#[derive(Clone, Debug, PartialEq)]
pub struct ClientReply {
    /// The client.
    pub client: u32,
    /// The node that answered.
    pub node: u16,
    /// The number the client gave its request.
    pub msg_id: i64,
    /// The answer.
    pub reply: Reply,
}

/// A reply that a node gave after its deadline. The simulator dropped it.
#[derive(Clone, Debug, PartialEq)]
pub struct LateReply {
    /// The late node.
    pub node: u16,
    /// The client that did not get the reply.
    pub client: u32,
    /// The number of the request.
    pub msg_id: i64,
    /// The delay after the deadline.
    pub late_by: Duration,
}

/// A simulated cluster.
pub struct Sim {
    config: SimConfig,
    now: Time,
    network: Network<Message>,
    services: Services,
    /// The generator of boot numbers.
    boot_rng: Rng,
    make_node: Box<dyn Fn() -> Box<dyn Node> + Send>,
    names: Arc<[NodeId]>,
    machines: Vec<Machine>,
    scheduler: Scheduler,
    /// The name of each client, cached so that a request does not allocate it.
    clients: BTreeMap<u32, Arc<str>>,
    late_replies: Vec<LateReply>,
    trace: Vec<TraceEvent>,
    /// The content of all messages by number, if a trace is recorded.
    sent_messages: Vec<(u64, Message)>,
    /// Present while deliveries are probed.
    probes: Option<Probes>,
    /// Reused between steps to save allocations.
    effects: Vec<Effect>,
}

impl Sim {
    /// A cluster of nodes made by `make_node`, all started at time zero. The run depends only on `seed` and on the
    /// calls with their times.
    pub fn new(
        config: SimConfig,
        seed: u64,
        make_node: Box<dyn Fn() -> Box<dyn Node> + Send>,
    ) -> Self {
        // The order of these forks is part of every seed's meaning.
        let mut rng = Rng::new(seed);
        let network = Network::new(config.network.clone(), rng.fork());
        let mut services = Services::new(config.seq_kv, rng.fork());
        services.set_observing(config.trace);
        let boot_rng = rng.fork();
        let names = (0..config.nodes)
            .map(|node| NodeId::new(format!("n{node}")))
            .collect();
        let machines = (0..config.nodes)
            .map(|_| Machine::new(rng.fork()))
            .collect();

        let mut sim = Self {
            config,
            now: Time::ZERO,
            network,
            services,
            boot_rng,
            make_node,
            names,
            machines,
            scheduler: Scheduler::default(),
            clients: BTreeMap::new(),
            late_replies: Vec::new(),
            trace: Vec::new(),
            sent_messages: Vec::new(),
            probes: None,
            effects: Vec::new(),
        };

        for node in 0..sim.config.nodes {
            sim.start(node);
        }
        sim
    }

    /// The current virtual time.
    pub const fn now(&self) -> Time {
        self.now
    }

    /// Sends a client's request to a node. The node must answer within [`quipu_node::REPLY_WITHIN`] of its arrival;
    /// otherwise the client gets no reply. A missing or dead node does not answer either.
    pub fn request(&mut self, client: u32, node: u16, msg_id: i64, request: Request) {
        self.send(
            Endpoint::Client(client),
            Endpoint::Node(node),
            Message::Request { msg_id, request },
        );
    }

    /// Sends a message with the node `from` as its sender, without involving that node. It must exist, or the delivery
    /// panics.
    pub fn send_as(&mut self, from: u16, to: u16, message: PeerMessage) {
        self.send(
            Endpoint::Node(from),
            Endpoint::Node(to),
            Message::Peer(message),
        );
    }

    /// Advances time until a reply reaches a client, and returns the reply. Returns `None` once the time is `until`.
    pub fn run_until(&mut self, until: Time) -> Option<ClientReply> {
        loop {
            let message_due = self.network.next_due();
            let job_due = self.scheduler.next_due();
            let next = [message_due, job_due].into_iter().flatten().min();
            let Some(next) = next.filter(|next| *next <= until) else {
                self.now = self.now.max(until);
                return None;
            };
            self.now = self.now.max(next);

            // If a message and a job are due at the same time, the job comes first.
            if job_due == Some(next) {
                if let Some(job) = self.scheduler.pop() {
                    self.run_job(job);
                }
            } else if let Some(outcome) = self.network.poll(self.now)
                && let Some(reply) = self.on_delivery_outcome(outcome)
            {
                return Some(reply);
            }
        }
    }

    /// Injects a fault now.
    pub fn inject(&mut self, fault: &Fault) {
        if self.config.trace {
            let placeholder = Endpoint::Node(0);
            self.record_trace(
                0,
                placeholder,
                placeholder,
                TraceKind::Fault,
                fault.to_string(),
            );
        }

        match fault {
            Fault::Partition(partition) => {
                for (receiver, sender) in partition.cuts() {
                    self.network.block(receiver, sender);
                }
            }
            Fault::Heal => self.network.heal(),
            Fault::StorePartition(nodes) => {
                for node in nodes {
                    self.network.block_services(*node);
                }
            }
            Fault::StoreHeal => self.network.heal_services(),
            Fault::Slow => self.network.set_slow(true),
            Fault::Fast => self.network.set_slow(false),
            Fault::Kill(nodes) => self.for_each_node(nodes, Self::kill),
            Fault::Restart(nodes) => self.for_each_node(nodes, Self::restart),
            Fault::Pause(nodes) => self.for_each_node(nodes, Self::pause),
            Fault::Resume(nodes) => self.for_each_node(nodes, Self::resume),
        }
    }

    /// Places a fault: see [`Network::place`].
    pub fn place(&mut self, fault: PlacedFault) {
        self.network.place(fault);
    }

    /// The time at which the placed fault struck, if it has.
    pub const fn struck_at(&self) -> Option<Time> {
        self.network.struck_at()
    }

    /// Deletes the durable records of a dead node. Does nothing to a node that is alive.
    pub fn erase_disk(&mut self, node: u16) {
        if let Some(machine) = self.machines.get_mut(usize::from(node))
            && !machine.is_alive()
        {
            machine.disk = Disk::default();
        }
    }

    /// Sets a node's clock ahead. Its timers and the deadlines of its requests keep to the simulator's clock.
    pub fn advance_clock(&mut self, node: u16, by: Duration) {
        if let Some(machine) = self.machines.get_mut(usize::from(node)) {
            machine.clock_skew += by;
        }
    }

    /// Reads each node around every delivery to it, from now on. Needs [`SimConfig::trace`].
    pub fn start_probing(&mut self) {
        self.probes = self.config.trace.then(Probes::new);
    }

    /// Ends the probing, and returns its results.
    pub fn take_probes(&mut self) -> Probes {
        self.probes.take().unwrap_or_default()
    }

    /// The key-value services.
    pub const fn services(&mut self) -> &mut Services {
        &mut self.services
    }

    /// The number of messages sent and received so far.
    pub const fn network_stats(&self) -> NetworkStats {
        self.network.stats()
    }

    /// The events since the last call. Always empty unless [`SimConfig::trace`] is set.
    pub fn take_trace(&mut self) -> Vec<TraceEvent> {
        std::mem::take(&mut self.trace)
    }

    /// The messages sent since the last call, with their numbers. Always empty unless [`SimConfig::trace`] is set.
    pub fn take_messages(&mut self) -> Vec<(u64, Message)> {
        std::mem::take(&mut self.sent_messages)
    }

    /// The replies that were dropped so far because they came after their deadline. Each breaks the node's contract.
    pub fn late_replies(&self) -> &[LateReply] {
        &self.late_replies
    }

    /// Applies `change` to those of the nodes that exist.
    fn for_each_node(&mut self, nodes: &[u16], change: fn(&mut Self, u16)) {
        for node in nodes {
            if *node < self.config.nodes {
                change(self, *node);
            }
        }
    }

    fn start(&mut self, node: u16) {
        let boot = self.boot_rng.next_u64() >> 1;
        let machine = &mut self.machines[usize::from(node)];
        let recovered = machine.start((self.make_node)(), &self.names, node, boot);
        self.step(node, Event::Start { recovered });
    }

    fn kill(&mut self, node: u16) {
        if self.machines[usize::from(node)].crash() {
            self.record_node_event(node, TraceKind::Crashed);
            self.network.set_down(node, true);
            self.network.set_hold(node, false);
        }
    }

    fn restart(&mut self, node: u16) {
        if !self.machines[usize::from(node)].is_alive() {
            self.record_node_event(node, TraceKind::Restarted);
            self.network.set_down(node, false);
            self.start(node);
        }
    }

    fn pause(&mut self, node: u16) {
        if self.machines[usize::from(node)].pause() {
            self.record_node_event(node, TraceKind::Paused);
            self.network.set_hold(node, true);
        }
    }

    fn resume(&mut self, node: u16) {
        let Some(deferred) = self.machines[usize::from(node)].resume() else {
            return;
        };
        self.record_node_event(node, TraceKind::Resumed);
        self.network.set_hold(node, false);

        // Messages and jobs that waited are due in the past, so they come at once and in their original order.
        for (at, task) in deferred {
            self.schedule(at, node, task);
        }
    }

    /// Schedules a task for the current incarnation of a node.
    fn schedule(&mut self, at: Time, node: u16, task: Task) {
        let incarnation = self.machines[usize::from(node)].incarnation();
        self.scheduler.push(
            at,
            Job {
                node,
                incarnation,
                task,
            },
        );
    }

    /// Runs a job at one node, unless the node has crashed since. A paused node runs it later.
    fn run_job(&mut self, job: Job) {
        let Job {
            node,
            incarnation,
            task,
        } = job;
        let machine = &mut self.machines[usize::from(node)];
        if machine.incarnation() != incarnation {
            return;
        }
        let Some(task) = machine.defer_if_paused(self.now, task) else {
            return;
        };

        match task {
            Task::Timer(timer) => self.step(node, Event::Timer(timer)),
            Task::Synced => {
                let (records, released) = machine.disk.finish_sync();
                for effect in released {
                    self.apply_effect(node, effect);
                }
                self.step(node, Event::Durable { records });
            }
            Task::Expire => {
                while let Some(question) =
                    self.machines[usize::from(node)].rpcs.pop_expired(self.now)
                {
                    let result = Err(KvError::Unknown("no answer in time".into()));
                    self.step(node, Event::Answer { question, result });
                }
                self.schedule_expiry(node, true);
            }
        }
    }

    /// Schedules a [`Task::Expire`] for the earliest deadline of the node's RPCs, unless one is scheduled by then.
    /// `check_has_run` is true if the scheduled one has just run.
    fn schedule_expiry(&mut self, node: u16, check_has_run: bool) {
        let machine = &mut self.machines[usize::from(node)];
        if let Some(at) = machine.plan_expiry_check(check_has_run) {
            self.schedule(at, node, Task::Expire);
        }
    }

    /// Passes an event to a node and applies its effects. Those that follow a record wait until it is durable.
    fn step(&mut self, node: u16, event: Event) {
        let mut effects = std::mem::take(&mut self.effects);
        self.machines[usize::from(node)].step(self.now, event, &mut effects);

        for effect in effects.drain(..) {
            let disk = &mut self.machines[usize::from(node)].disk;
            if let Effect::Persist(record) = effect {
                disk.write(record);
                self.schedule(self.now + self.config.disk_sync, node, Task::Synced);
            } else if let Some(effect) = disk.pass_or_hold(effect) {
                self.apply_effect(node, effect);
            }
        }

        self.effects = effects;
    }

    fn apply_effect(&mut self, node: u16, effect: Effect) {
        let from = Endpoint::Node(node);
        let incarnation = self.machines[usize::from(node)].incarnation();

        match effect {
            // `step` has given records to the disk.
            Effect::Persist(_) => {}
            Effect::Send { to, message } => {
                if let Ok(to) = to.as_str().parse() {
                    self.send(from, to, Message::Peer(message));
                } else {
                    let kind = TraceKind::Lost(LossCause::NoSuchNode);
                    self.record_trace(0, from, from, kind, format!("to {to}"));
                }
            }
            Effect::Reply { to, reply } => self.reply(node, &to, reply),
            Effect::Ask {
                question,
                service,
                request,
                timeout,
            } => {
                self.machines[usize::from(node)]
                    .rpcs
                    .insert(question, self.now + timeout);
                self.schedule_expiry(node, false);

                let message = Message::Ask {
                    question,
                    incarnation,
                    request,
                };
                self.send(from, Endpoint::Service(service), message);
            }
            Effect::SetTimer { after, timer } => {
                self.schedule(self.now + after, node, Task::Timer(timer));
            }
        }
    }

    /// Sends a reply if it is in time and answers an open request. Otherwise drops it and traces it as unwanted; a late
    /// one is also added to `late_replies`.
    fn reply(&mut self, node: u16, to: &ReplyTo, reply: Reply) {
        let ReplyTo {
            msg_id, deadline, ..
        } = *to;
        let Ok(Endpoint::Client(client)) = to.client.parse() else {
            return;
        };

        let was_open = self.machines[usize::from(node)].close_request(client, msg_id);
        let late_by = self.now.since(deadline);

        if was_open && late_by.is_zero() {
            return self.send(
                Endpoint::Node(node),
                Endpoint::Client(client),
                Message::Reply { msg_id, reply },
            );
        }

        if !late_by.is_zero() {
            self.late_replies.push(LateReply {
                node,
                client,
                msg_id,
                late_by,
            });
        }

        if self.config.trace {
            let from = Endpoint::Node(node);
            let to = Endpoint::Client(client);
            self.record_trace(0, from, to, TraceKind::Unwanted, reply.to_string());
        }
    }

    /// Hands a message to the network and traces it. A message to a node that does not exist is traced as lost.
    fn send(&mut self, from: Endpoint, to: Endpoint, message: Message) {
        if self.network.is_silenced(from) {
            return;
        }

        let label = if self.config.trace {
            message.to_string()
        } else {
            String::new()
        };

        if matches!(to, Endpoint::Node(node) if node >= self.config.nodes) {
            return self.record_trace(0, from, to, TraceKind::Lost(LossCause::NoSuchNode), label);
        }

        let copy = self.config.trace.then(|| message.clone());
        let id = self.network.send(self.now, from, to, message);
        if let Some(copy) = copy {
            self.sent_messages.push((id, copy));
        }
        self.record_trace(id, from, to, TraceKind::Sent, label);
    }

    /// Traces the delivery or loss of a message, and delivers it if it arrived. Returns it if it is a reply to a
    /// client.
    fn on_delivery_outcome(&mut self, outcome: DeliveryOutcome<Message>) -> Option<ClientReply> {
        let (envelope, kind) = match outcome {
            DeliveryOutcome::Delivered(envelope) if envelope.copy => {
                (envelope, TraceKind::Duplicated)
            }
            DeliveryOutcome::Delivered(envelope) => (envelope, TraceKind::Received),
            DeliveryOutcome::Lost { envelope, cause } => (envelope, TraceKind::Lost(cause)),
        };

        let lost = matches!(kind, TraceKind::Lost(_));
        if self.config.trace {
            self.record_trace(
                envelope.id,
                envelope.from,
                envelope.to,
                kind,
                envelope.payload.to_string(),
            );
        }

        match envelope.to {
            _ if lost => None,
            Endpoint::Node(node) if self.probes.is_some() => {
                self.deliver_probed(node, envelope);
                None
            }
            _ => self.deliver(envelope),
        }
    }

    /// Delivers the message of the last trace event to a node, between two probes.
    fn deliver_probed(&mut self, node: u16, envelope: Envelope<Message>) {
        let event = self.trace.len() - 1;
        let before = self.machines[usize::from(node)].probe(self.now);
        self.deliver(envelope);
        let after = self.machines[usize::from(node)].probe(self.now);

        if let Some(probes) = &mut self.probes {
            probes.insert(event, Probe { before, after });
        }
    }

    /// Hands a message to its destination. Returns it if it is a reply to a client.
    fn deliver(&mut self, envelope: Envelope<Message>) -> Option<ClientReply> {
        let Envelope {
            id,
            from,
            to,
            payload,
            ..
        } = envelope;

        match (from, to, payload) {
            (Endpoint::Node(node), Endpoint::Client(client), Message::Reply { msg_id, reply }) => {
                return Some(ClientReply {
                    client,
                    node,
                    msg_id,
                    reply,
                });
            }
            (
                Endpoint::Client(client),
                Endpoint::Node(node),
                Message::Request { msg_id, request },
            ) => {
                let name = Arc::clone(
                    self.clients
                        .entry(client)
                        .or_insert_with(|| from.to_string().into()),
                );
                let is_read = request == Request::Read;
                let reply_to = self.machines[usize::from(node)]
                    .open_request(self.now, name, client, msg_id, is_read);
                self.step(
                    node,
                    Event::Request {
                        from: reply_to,
                        request,
                    },
                );
            }
            (Endpoint::Node(peer), Endpoint::Node(node), Message::Peer(message)) => {
                let from = self.names[usize::from(peer)].clone();
                self.step(node, Event::Peer { from, message });
            }
            (
                Endpoint::Node(node),
                Endpoint::Service(service),
                Message::Ask {
                    question,
                    incarnation,
                    request,
                },
            ) => {
                self.serve(id, node, service, question, incarnation, &request);
            }
            (
                _,
                Endpoint::Node(node),
                Message::Answer {
                    question,
                    incarnation,
                    result,
                    refusal,
                },
            ) => {
                // Drop answers that are duplicated, late, or meant for an earlier incarnation.
                let machine = &mut self.machines[usize::from(node)];
                if machine.incarnation() == incarnation && machine.rpcs.remove(question) {
                    if let Some(refusal) = refusal {
                        machine.note_error_text(&refusal);
                    }
                    self.step(node, Event::Answer { question, result });
                }
            }
            // A peer's message to a service or a client has no meaning there.
            _ => {}
        }
        None
    }

    /// Runs a node's request at a service, and sends the answer back.
    fn serve(
        &mut self,
        id: u64,
        node: u16,
        service: Service,
        question: RpcId,
        incarnation: u32,
        request: &KvRequest,
    ) {
        let caller = Endpoint::Node(node);
        let server = Endpoint::Service(service);

        // The intent tells the adversarial model of `seq-kv` whether the caller only reads. With message loss, a swap
        // may be repeated or a lock never released, so no caller's intent is reliable.
        let reliable = self.config.network.loss <= 0.0;
        let intent =
            self.machines[usize::from(node)].intent(self.now, incarnation, question, reliable);
        let outcome = self.services.handle(service, caller, request, intent);

        if let Some(observation) = outcome.observation {
            let label = observation.to_string();
            self.record_trace(id, server, caller, TraceKind::Observed(observation), label);
        }

        if let Some(result) = outcome.answer {
            let message = Message::Answer {
                question,
                incarnation,
                result,
                refusal: outcome.refusal,
            };
            self.send(server, caller, message);
        }
    }

    fn record_node_event(&mut self, node: u16, kind: TraceKind) {
        let node = Endpoint::Node(node);
        self.record_trace(0, node, node, kind, String::new());
    }

    /// Appends an event to the trace, if tracing is on. `id` is the number of the message, or 0.
    fn record_trace(
        &mut self,
        id: u64,
        from: Endpoint,
        to: Endpoint,
        kind: TraceKind,
        label: String,
    ) {
        if self.config.trace {
            self.trace.push(TraceEvent {
                at: self.now,
                id,
                from,
                to,
                kind,
                label,
            });
        }
    }
}

impl std::fmt::Debug for Sim {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sim")
            .field("now", &self.now)
            .field("config", &self.config)
            .finish_non_exhaustive()
    }
}
