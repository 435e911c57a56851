//! The world: nodes, network, services, disks, and one clock that jumps from event to event.
//!
//! A run is a function of its seed, including the order of simultaneous events. Each part (network, services, boot
//! numbers, every node) has its own random generator, so an additional draw in one part changes nothing in the
//! others.
//!
//! Clients are not simulated here. The caller sends requests and takes the replies ([`Sim::request`],
//! [`Sim::run_until`]).

mod agenda;
mod place;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quipu_node::{
    Effect, Event, KvError, KvRequest, Node, NodeId, PeerMessage, QuestionId, Reply, ReplyTo,
    Request, Rng, Service, Time,
};

use crate::disk::Disk;
use crate::endpoint::Endpoint;
use crate::faults::Fault;
use crate::message::Message;
use crate::network::{Envelope, LossCause, Network, NetworkConfig, Passage};
use crate::network_stats::NetworkStats;
use crate::services::{SeqKvModel, Services};
use crate::trace::{TraceEvent, TraceKind};
use agenda::{Agenda, Errand, Task};
use place::Place;

/// The configuration of a world.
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

/// A reply that a node gave after its deadline. The world dropped it.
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
    boots: Rng,
    make: Box<dyn Fn() -> Box<dyn Node> + Send>,
    names: Arc<[NodeId]>,
    places: Vec<Place>,
    agenda: Agenda,
    clients: BTreeMap<u32, Arc<str>>,
    late: Vec<LateReply>,
    trace: Vec<TraceEvent>,
    /// The content of all messages by number, if a trace is recorded.
    sent: Vec<(u64, Message)>,
    /// Reused between steps to save allocations.
    effects: Vec<Effect>,
}

impl Sim {
    /// A cluster of nodes made by `make`, all started at time zero. The run depends only on `seed` and on the calls
    /// with their times.
    pub fn new(config: SimConfig, seed: u64, make: Box<dyn Fn() -> Box<dyn Node> + Send>) -> Self {
        let mut rng = Rng::new(seed);
        let network = Network::new(config.network.clone(), rng.fork());
        let mut services = Services::new(config.seq_kv, rng.fork());
        services.set_observing(config.trace);
        let boots = rng.fork();
        let names = (0..config.nodes)
            .map(|node| NodeId::new(format!("n{node}")))
            .collect();
        let places = (0..config.nodes).map(|_| Place::new(rng.fork())).collect();
        let mut sim = Self {
            config,
            now: Time::ZERO,
            network,
            services,
            boots,
            make,
            names,
            places,
            agenda: Agenda::default(),
            clients: BTreeMap::new(),
            late: Vec::new(),
            trace: Vec::new(),
            sent: Vec::new(),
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

    /// Sends a message in the name of the node `from`, which does not learn of it.
    pub fn send_as(&mut self, from: u16, to: u16, message: PeerMessage) {
        self.send(
            Endpoint::Node(from),
            Endpoint::Node(to),
            Message::Peer(message),
        );
    }

    /// Lets time pass until a reply reaches a client and returns it, or until `until` and returns none.
    pub fn run_until(&mut self, until: Time) -> Option<ClientReply> {
        loop {
            let message = self.network.next_due();
            let errand = self.agenda.next_due();
            let next = [message, errand].into_iter().flatten().min();
            let Some(next) = next.filter(|next| *next <= until) else {
                self.now = self.now.max(until);
                return None;
            };
            self.now = self.now.max(next);
            // If a message and an errand are due at the same time, the errand comes first.
            if errand == Some(next) {
                if let Some(errand) = self.agenda.pop() {
                    self.run_errand(errand);
                }
            } else if let Some(passage) = self.network.poll(self.now)
                && let Some(reply) = self.pass(passage)
            {
                return Some(reply);
            }
        }
    }

    /// Injects a fault now.
    pub fn inject(&mut self, fault: &Fault) {
        if self.config.trace {
            let nobody = Endpoint::Node(0);
            self.note(0, nobody, nobody, TraceKind::Fault, fault.to_string());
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
            Fault::Kill(nodes) => self.each(nodes, Self::kill),
            Fault::Restart(nodes) => self.each(nodes, Self::restart),
            Fault::Pause(nodes) => self.each(nodes, Self::pause),
            Fault::Resume(nodes) => self.each(nodes, Self::resume),
        }
    }

    /// Deletes the durable records of a dead node. Does nothing to a node that is alive.
    pub fn erase_disk(&mut self, node: u16) {
        if let Some(place) = self
            .places
            .get_mut(usize::from(node))
            .filter(|place| !place.is_alive())
        {
            place.disk = Disk::default();
        }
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
        std::mem::take(&mut self.sent)
    }

    /// The replies that came after their deadline so far. Each is a mistake of the node.
    pub fn late_replies(&self) -> &[LateReply] {
        &self.late
    }

    fn each(&mut self, nodes: &[u16], change: fn(&mut Self, u16)) {
        for node in nodes {
            if *node < self.config.nodes {
                change(self, *node);
            }
        }
    }

    fn start(&mut self, node: u16) {
        let boot = self.boots.next_u64() >> 1;
        let recovered = self.places[usize::from(node)].seat((self.make)(), &self.names, node, boot);
        self.step(node, Event::Start { recovered });
    }

    fn kill(&mut self, node: u16) {
        if self.places[usize::from(node)].crash() {
            self.note_node(node, TraceKind::Crashed);
            self.network.set_down(node, true);
            self.network.set_hold(node, false);
        }
    }

    fn restart(&mut self, node: u16) {
        if !self.places[usize::from(node)].is_alive() {
            self.note_node(node, TraceKind::Restarted);
            self.network.set_down(node, false);
            self.start(node);
        }
    }

    fn pause(&mut self, node: u16) {
        if self.places[usize::from(node)].pause() {
            self.note_node(node, TraceKind::Paused);
            self.network.set_hold(node, true);
        }
    }

    fn resume(&mut self, node: u16) {
        let Some(missed) = self.places[usize::from(node)].resume() else {
            return;
        };
        self.note_node(node, TraceKind::Resumed);
        self.network.set_hold(node, false);
        // Messages and errands that waited are due in the past, so they come at once and in their original order.
        for (at, task) in missed {
            let life = self.places[usize::from(node)].life();
            self.agenda.push(at, Errand { node, life, task });
        }
    }

    /// Carries out an errand at one node, unless the node has crashed since. A paused node does it later.
    fn run_errand(&mut self, errand: Errand) {
        let Errand { node, life, task } = errand;
        let place = &mut self.places[usize::from(node)];
        if place.life() != life {
            return;
        }
        let Some(task) = place.take_up(self.now, task) else {
            return;
        };
        match task {
            Task::Timer(timer) => self.step(node, Event::Timer(timer)),
            Task::Synced => {
                let (records, released) = place.disk.synced();
                for effect in released {
                    self.carry_out(node, effect);
                }
                self.step(node, Event::Durable { records });
            }
            Task::Expire => {
                while let Some(question) = self.places[usize::from(node)]
                    .questions
                    .pop_expired(self.now)
                {
                    let result = Err(KvError::Unknown("no answer in time".into()));
                    self.step(node, Event::Answer { question, result });
                }
                self.watch_questions(node, true);
            }
        }
    }

    /// Makes sure that the node wakes when its next question expires. `woken` is true if it just woke for this.
    fn watch_questions(&mut self, node: u16, woken: bool) {
        let place = &mut self.places[usize::from(node)];
        if let Some(at) = place.next_wake(woken) {
            let life = place.life();
            self.agenda.push(
                at,
                Errand {
                    node,
                    life,
                    task: Task::Expire,
                },
            );
        }
    }

    fn step(&mut self, node: u16, event: Event) {
        let mut effects = std::mem::take(&mut self.effects);
        self.places[usize::from(node)].step(self.now, event, &mut effects);
        for effect in effects.drain(..) {
            let disk = &mut self.places[usize::from(node)].disk;
            if let Effect::Persist(record) = effect {
                disk.write(record);
                let life = self.places[usize::from(node)].life();
                self.agenda.push(
                    self.now + self.config.disk_sync,
                    Errand {
                        node,
                        life,
                        task: Task::Synced,
                    },
                );
            } else if let Some(effect) = disk.gate(effect) {
                self.carry_out(node, effect);
            }
        }
        self.effects = effects;
    }

    fn carry_out(&mut self, node: u16, effect: Effect) {
        let from = Endpoint::Node(node);
        let life = self.places[usize::from(node)].life();
        match effect {
            Effect::Persist(_) => {}
            Effect::Send { to, message } => match to.as_str().parse() {
                Ok(to) => self.send(from, to, Message::Peer(message)),
                Err(_) => {
                    self.note(
                        0,
                        from,
                        from,
                        TraceKind::Lost(LossCause::NoSuchNode),
                        format!("to {to}"),
                    );
                }
            },
            Effect::Reply { to, reply } => self.reply(node, &to, reply),
            Effect::Ask {
                question,
                service,
                request,
                timeout,
            } => {
                self.places[usize::from(node)]
                    .questions
                    .insert(question, self.now + timeout);
                self.watch_questions(node, false);
                self.send(
                    from,
                    Endpoint::Service(service),
                    Message::Ask {
                        question,
                        life,
                        request,
                    },
                );
            }
            Effect::SetTimer { after, timer } => {
                self.agenda.push(
                    self.now + after,
                    Errand {
                        node,
                        life,
                        task: Task::Timer(timer),
                    },
                );
            }
        }
    }

    /// Sends a reply if it is in time and answers an open request.
    fn reply(&mut self, node: u16, to: &ReplyTo, reply: Reply) {
        let ReplyTo {
            msg_id, deadline, ..
        } = *to;
        let Ok(Endpoint::Client(client)) = to.client.parse() else {
            return;
        };
        let open = self.places[usize::from(node)].close_request(client, msg_id);
        let late_by = self.now.since(deadline);
        if open && late_by.is_zero() {
            return self.send(
                Endpoint::Node(node),
                Endpoint::Client(client),
                Message::Reply { msg_id, reply },
            );
        }
        if !late_by.is_zero() {
            self.late.push(LateReply {
                node,
                client,
                msg_id,
                late_by,
            });
        }
        if self.config.trace {
            let (from, to) = (Endpoint::Node(node), Endpoint::Client(client));
            self.note(0, from, to, TraceKind::Unwanted, reply.to_string());
        }
    }

    fn send(&mut self, from: Endpoint, to: Endpoint, message: Message) {
        let label = if self.config.trace {
            message.to_string()
        } else {
            String::new()
        };
        if matches!(to, Endpoint::Node(node) if node >= self.config.nodes) {
            return self.note(0, from, to, TraceKind::Lost(LossCause::NoSuchNode), label);
        }
        let kept = self.config.trace.then(|| message.clone());
        let id = self.network.send(self.now, from, to, message);
        self.sent.extend(kept.map(|message| (id, message)));
        self.note(id, from, to, TraceKind::Sent, label);
    }

    /// Records the fate of a message, and delivers it if it arrived.
    fn pass(&mut self, passage: Passage<Message>) -> Option<ClientReply> {
        let (envelope, kind) = match passage {
            Passage::Delivered(envelope) if envelope.copy => (envelope, TraceKind::Duplicated),
            Passage::Delivered(envelope) => (envelope, TraceKind::Received),
            Passage::Lost { envelope, cause } => (envelope, TraceKind::Lost(cause)),
        };
        let lost = matches!(kind, TraceKind::Lost(_));
        if self.config.trace {
            self.note(
                envelope.id,
                envelope.from,
                envelope.to,
                kind,
                envelope.payload.to_string(),
            );
        }
        if lost { None } else { self.deliver(envelope) }
    }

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
                let reads = request == Request::Read;
                let to = self.places[usize::from(node)]
                    .open_request(self.now, name, client, msg_id, reads);
                self.step(node, Event::Request { from: to, request });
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
                    life,
                    request,
                },
            ) => {
                self.serve(id, node, service, question, life, &request);
            }
            (
                _,
                Endpoint::Node(node),
                Message::Answer {
                    question,
                    life,
                    result,
                },
            ) => {
                let place = &mut self.places[usize::from(node)];
                if place.life() == life && place.questions.remove(question) {
                    self.step(node, Event::Answer { question, result });
                }
            }
            // A peer's message to a service or a client has no meaning there.
            _ => {}
        }
        None
    }

    fn serve(
        &mut self,
        id: u64,
        node: u16,
        service: Service,
        question: QuestionId,
        life: u32,
        request: &KvRequest,
    ) {
        let (caller, server) = (Endpoint::Node(node), Endpoint::Service(service));
        // With message loss, a swap may be repeated or a lock never released, so no caller's intent is reliable.
        let reliable = self.config.network.loss <= 0.0;
        let intent = self.places[usize::from(node)].intent(self.now, life, question, reliable);
        let outcome = self.services.handle(service, caller, request, intent);
        if let Some(observation) = outcome.observation {
            let label = observation.to_string();
            self.note(id, server, caller, TraceKind::Observed(observation), label);
        }
        if let Some(result) = outcome.answer {
            self.send(
                server,
                caller,
                Message::Answer {
                    question,
                    life,
                    result,
                },
            );
        }
    }

    fn note_node(&mut self, node: u16, kind: TraceKind) {
        let node = Endpoint::Node(node);
        self.note(0, node, node, kind, String::new());
    }

    fn note(&mut self, id: u64, from: Endpoint, to: Endpoint, kind: TraceKind, label: String) {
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
