//! The state of one execution: nodes, messages in flight, stores and the clients' calls.
//!
//! Nothing happens by itself: the caller picks each step. A cluster holds only the ids of its nodes' states, so a search
//! clones it to try another step.
//!
//! In a recorded execution, each step takes a millisecond, as it would on a real network. In a search, only the clock of
//! the node that takes a step advances. Its time then does not depend on other nodes' steps, so equal inputs have equal
//! times, and the node need not run again.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use quipu_maelstrom::{
    Body, Init, ReplyShape, body_text, check_reply, decode_body, encode_answer, encode_init,
    encode_request,
};
use quipu_node::{KvError, KvRequest, NodeId, Reply, Request, Service, Time, Value};
use quipu_sim::{Endpoint, Fault, LossCause, Probe, RefusedSwap, TraceEvent, TraceKind};

use super::fingerprint::Fingerprint;
use super::nodes::{Halt, HistoryId, Nodes, Packet, Reaction};
use super::recording::Recording;
use super::spec::Spec;
use super::store::{Served, Store};
use crate::history::{Action, Answer, CLIENT_TIMEOUT, Operation, first_client};
use crate::workload::{ClientView, Rules, rules};
use crate::world::label;
use crate::world::stepped::{Message, Start, Stopped};

/// The duration of a step.
const STEP_TIME: Duration = Duration::from_millis(1);

/// The lead of each node's clock over that of the previous one in a search, so that their timestamps differ.
const CLOCK_OFFSET: Duration = Duration::from_millis(50);

/// The time for which a killed node stays down.
const DOWNTIME: Duration = Duration::from_millis(200);

/// The state of an execution.
#[derive(Clone)]
pub(super) struct Cluster {
    spec: Rc<Spec>,
    pub(super) now: Time,
    /// The number of steps so far. It orders events that have the same time.
    pub(super) steps: u64,
    members: Vec<Member>,
    pub(super) in_flight: Vec<Transit>,
    /// The messages between nodes that have left the network, each with true if it has arrived.
    pub(super) old_messages: Vec<(Transit, bool)>,
    pub(super) stores: BTreeMap<Service, Store>,
    /// The nodes that `seq-kv` answers from their positions, until they change something.
    pub(super) lagging: BTreeSet<u16>,
    /// True if the nodes that do not ask `seq-kv` during the quiet time lag in the final reads.
    pub(super) idle_nodes_lag: bool,
    /// The nodes that have not asked `seq-kv` since the quiet time began, if those lag.
    pub(super) idle: BTreeSet<u16>,
    /// The number of further stale answers that each node gets, whenever it is behind.
    pub(super) stale_polls: BTreeMap<u16, u8>,
    /// True if the current step is background work.
    is_background: bool,
    pub(super) calls: Vec<Call>,
    /// The kills and restarts.
    pub(super) faults: Vec<(Time, Fault)>,
    /// The first crash that was no fault, or the first breach of the protocol. It ends the execution.
    pub(super) crash: Option<Crash>,
    pub(super) recording: Option<Box<Recording>>,
}

/// A crash of a node, or its breach of the protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Crash {
    /// The time of its step.
    pub(super) at: Time,
    /// The event, as a sentence without a full stop.
    pub(super) sentence: Rc<str>,
    pub(super) kind: CrashKind,
}

/// The kinds of [`Crash`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CrashKind {
    /// This node has exited, after it had answered `init`.
    Exit(u16),
    /// Only the content of a reply is wrong.
    MalformedReply,
    /// A node does not start, or prints something that nobody can receive.
    Protocol,
}

/// A node of a cluster.
#[derive(Clone, Copy)]
struct Member {
    /// `None` while it is down.
    history: Option<HistoryId>,
    /// The time of its next timer, or of its restart.
    deadline: Option<Time>,
    /// The lead of its clock over that of the cluster.
    lead: Duration,
    starts: u16,
    /// The number of its calls that are not in the history. Their clients are not used again.
    forgotten_calls: usize,
    /// True once it has answered `init`.
    is_ready: bool,
}

/// A message on the network.
#[derive(Clone, Debug)]
pub(super) struct Transit {
    /// The id in the trace, or 0 if there is no trace.
    pub(super) id: u64,
    pub(super) from: Endpoint,
    pub(super) packet: Rc<Packet>,
    /// True if it goes back to a timer or to the start of a node, and not to a client's request.
    pub(super) is_background: bool,
    /// True if a later step has overtaken it.
    pub(super) is_delayed: bool,
}

/// An operation of a client.
#[derive(Clone, Debug)]
pub(super) struct Call {
    pub(super) node: u16,
    client: u32,
    pub(super) action: Action,
    shape: ReplyShape,
    pub(super) is_final: bool,
    pub(super) invoked: Time,
    pub(super) reply: Option<(Time, Reply)>,
}

/// The way in which a store answers a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answering {
    /// From the newest state, unless the node is lagging. The answer arrives in the same step.
    Promptly,
    /// From this older state.
    Stale(usize),
    /// The answer stays in flight.
    Late,
}

impl Transit {
    pub(super) fn to(&self) -> Endpoint {
        self.packet.message.dest
    }

    pub(super) fn is_between_nodes(&self) -> bool {
        matches!(
            (self.from, self.to()),
            (Endpoint::Node(_), Endpoint::Node(_))
        )
    }

    /// The caller, the service and the request, if this is a request to a store.
    pub(super) fn rpc(&self) -> Option<(u16, Service, &KvRequest)> {
        match (self.from, self.to(), &self.packet.request) {
            (Endpoint::Node(node), Endpoint::Service(service), Some(request)) => {
                Some((node, service, request))
            }
            _ => None,
        }
    }

    /// The message as the subject of a sentence.
    pub(super) fn describe(&self) -> String {
        let (from, to) = (self.from, self.to());
        let label = label(from, to, &self.packet.message.body);
        format!("{from}'s message `{label}` to {to}")
    }
}

impl Call {
    /// True until the client has its reply, or has given up.
    pub(super) fn is_open(&self, now: Time) -> bool {
        self.reply.is_none() && now < self.invoked + CLIENT_TIMEOUT
    }

    /// True if the call was answered before `other` began.
    pub(super) fn precedes(&self, other: &Self) -> bool {
        matches!(self.reply, Some((at, _)) if at < other.invoked)
    }

    /// The reply, unless it is missing or an error.
    pub(super) fn result(&self) -> Option<&Reply> {
        let reply = self.reply.as_ref().map(|(_, reply)| reply);
        reply.filter(|reply| !matches!(reply, Reply::Error { .. }))
    }
}

impl Cluster {
    /// Starts the nodes, and sends them `init`. With a `recording`, steps take time and leave a trace.
    pub(super) fn start(
        nodes: &mut Nodes<'_>,
        spec: &Spec,
        recording: Option<Recording>,
    ) -> Result<Self, Halt> {
        let down = Member {
            history: None,
            deadline: None,
            lead: Duration::ZERO,
            starts: 0,
            forgotten_calls: 0,
            is_ready: false,
        };
        let mut cluster = Self {
            spec: Rc::new(spec.clone()),
            now: Time::ZERO,
            steps: 0,
            members: vec![down; spec.options.node_count.into()],
            in_flight: Vec::new(),
            old_messages: Vec::new(),
            stores: BTreeMap::new(),
            lagging: BTreeSet::new(),
            idle_nodes_lag: false,
            idle: BTreeSet::new(),
            stale_polls: BTreeMap::new(),
            is_background: true,
            calls: Vec::new(),
            faults: Vec::new(),
            crash: None,
            recording: recording.map(Box::new),
        };
        for node in cluster.nodes() {
            cluster.boot(nodes, node)?;
        }
        Ok(cluster)
    }

    /// Sends a request of a new client to a node, and returns the index of the call.
    pub(super) fn invoke(
        &mut self,
        nodes: &mut Nodes<'_>,
        node: u16,
        action: &Action,
    ) -> Result<usize, Halt> {
        self.begin_step();
        self.is_background = false;
        let (request, shape) = self.request(node, action);
        let earlier = self.calls_at(node);
        let forgotten = self.member(node).forgotten_calls;
        let client = client_number(&self.spec, node, earlier + forgotten);
        self.calls.push(Call {
            node,
            client,
            action: action.clone(),
            shape,
            is_final: false,
            invoked: self.stamp(),
            reply: None,
        });

        let body = encode_request(&request, 1);
        let transit = self.post(Endpoint::Client(client), node, body);
        self.receive(nodes, &transit, TraceKind::Received)?;
        self.end_step();
        Ok(self.calls.len() - 1)
    }

    /// Delivers the message in flight with this index.
    pub(super) fn deliver(
        &mut self,
        nodes: &mut Nodes<'_>,
        index: usize,
        answering: Answering,
    ) -> Result<(), Halt> {
        if let Some((node, service, _)) = self.in_flight[index].rpc() {
            self.serve(nodes, index, node, service, answering)?;
        } else {
            let transit = self.take_message(index);
            self.receive(nodes, &transit, TraceKind::Received)?;
            if transit.is_between_nodes() {
                self.old_messages.push((transit, true));
            }
        }
        self.end_step();
        Ok(())
    }

    /// Executes the request in flight with this index on a state of its store. The caller delivers the answer.
    pub(super) fn execute(
        &mut self,
        nodes: &mut Nodes<'_>,
        index: usize,
        state: usize,
    ) -> Option<Transit> {
        let transit = self.take_message(index);
        let (node, service, request) = transit.rpc()?;
        let store = self.stores.entry(service).or_default();
        let served = store.serve(node, transit.packet.id, request, state);

        if service == Service::SeqKv {
            self.idle.remove(&node);
            if store.position(node) > state {
                self.lagging.remove(&node);
            }
        }
        self.send_answer(nodes, &transit, served)
    }

    /// Answers the request in flight with this index, without asking a store.
    pub(super) fn answer_with(
        &mut self,
        nodes: &mut Nodes<'_>,
        index: usize,
        served: Served,
    ) -> Result<(), Halt> {
        let request = self.take_message(index);
        match self.send_answer(nodes, &request, served) {
            Some(answer) => self.receive(nodes, &answer, TraceKind::Received),
            None => Ok(()),
        }
    }

    /// Tells a node that one of its requests has timed out. `transit` is the request or its answer.
    pub(super) fn time_out(
        &mut self,
        nodes: &mut Nodes<'_>,
        node: u16,
        transit: &Transit,
    ) -> Result<(), Halt> {
        self.begin_step();
        let (service, field) = match transit.rpc() {
            Some(_) => (transit.to(), "msg_id"),
            None => (transit.from, "in_reply_to"),
        };
        let fields = decode_body(&transit.packet.message.body).unwrap_or_default();
        let msg_id = fields.get(field).unwrap_or(&Value::Null);

        let timeout = Err(KvError::Unknown("timeout".into()));
        let message = Message {
            src: service,
            dest: Endpoint::Node(node),
            body: body_text(encode_answer(&timeout, msg_id)).into(),
        };
        self.step(nodes, node, Some(message))
    }

    /// Advances the clock of one node to its next timer.
    pub(super) fn fire_timer(&mut self, nodes: &mut Nodes<'_>, node: u16) -> Result<(), Halt> {
        self.begin_step();
        let member = &mut self.members[usize::from(node)];
        member.lead += member.deadline.unwrap_or(self.now).since(self.now);
        self.step(nodes, node, None)
    }

    /// Delivers a copy of a message between nodes.
    pub(super) fn deliver_copy(
        &mut self,
        nodes: &mut Nodes<'_>,
        transit: &Transit,
        kind: TraceKind,
    ) -> Result<(), Halt> {
        self.begin_step();
        self.receive(nodes, transit, kind)?;
        self.checkpoint();
        Ok(())
    }

    /// Loses the message in flight with this index.
    pub(super) fn lose(&mut self, index: usize) {
        let transit = self.in_flight.remove(index);
        self.record(&transit, TraceKind::Lost(LossCause::Loss));
        if transit.is_between_nodes() {
            self.old_messages.push((transit, false));
        }
    }

    /// Kills nodes, with the messages that they have not got rid of. They restart after [`DOWNTIME`].
    pub(super) fn kill(&mut self, victims: &[u16]) {
        self.begin_step();
        let at = self.stamp();
        self.faults.push((at, Fault::Kill(victims.to_vec())));
        for node in victims {
            let member = &mut self.members[usize::from(*node)];
            member.history = None;
            member.deadline = Some(self.now + DOWNTIME);
            member.is_ready = false;
            if let Some(recording) = &mut self.recording {
                recording.record_node(at, *node, TraceKind::Crashed, "killed");
            }
        }

        let is_victim = |end| matches!(end, Endpoint::Node(node) if victims.contains(&node));
        for transit in std::mem::take(&mut self.in_flight) {
            if is_victim(transit.from) || is_victim(transit.to()) {
                self.record(&transit, TraceKind::Lost(LossCause::Down));
            } else {
                self.in_flight.push(transit);
            }
        }
        self.checkpoint();
    }

    /// Advances the clock to the first deadline, and wakes its node. Returns `None` if there is none up to `until`.
    pub(super) fn wake(&mut self, nodes: &mut Nodes<'_>, until: Time) -> Result<Option<u16>, Halt> {
        let deadlines = self
            .nodes()
            .filter_map(|node| Some((self.member(node).deadline?, node)));
        let Some((at, node)) = deadlines.min().filter(|(at, _)| *at <= until) else {
            return Ok(None);
        };

        self.now = self.now.max(at);
        self.is_background = true;
        self.steps += 1;
        if self.member(node).history.is_some() {
            self.step(nodes, node, None)?;
        } else {
            let at = self.stamp();
            self.faults.push((at, Fault::Restart(vec![node])));
            if let Some(recording) = &mut self.recording {
                recording.record_node(at, node, TraceKind::Restarted, "restarted");
            }
            self.boot(nodes, node)?;
        }
        Ok(Some(node))
    }

    /// Removes the last call from the history, and all but the first `events` from the trace.
    pub(super) fn forget_last_call(&mut self, events: usize) {
        if let Some(call) = self.calls.pop() {
            self.members[usize::from(call.node)].forgotten_calls += 1;
        }
        if let Some(recording) = &mut self.recording {
            recording.truncate(events);
        }
    }

    /// Keeps a copy of this state in the recording, if there is one.
    pub(super) fn checkpoint(&mut self) {
        if let Some(mut recording) = self.recording.take() {
            recording.checkpoints.push(self.clone());
            self.recording = Some(recording);
        }
    }

    pub(super) fn spec(&self) -> &Spec {
        &self.spec
    }

    pub(super) fn nodes(&self) -> std::ops::Range<u16> {
        0..self.spec.options.node_count
    }

    pub(super) fn is_ready(&self) -> bool {
        self.starting_node().is_none()
    }

    /// The first node that has not answered `init`.
    pub(super) fn starting_node(&self) -> Option<u16> {
        self.nodes().find(|node| !self.member(*node).is_ready)
    }

    pub(super) fn has_timer(&self, node: u16) -> bool {
        self.member(node).deadline.is_some()
    }

    /// The number of calls that have begun at a node.
    pub(super) fn calls_at(&self, node: u16) -> usize {
        self.calls.iter().filter(|call| call.node == node).count()
    }

    pub(super) fn has_open_calls(&self) -> bool {
        self.calls.iter().any(|call| call.is_open(self.now))
    }

    /// The time of the current step. No two steps have the same.
    pub(super) fn stamp(&self) -> Time {
        self.now + Duration::from_nanos(self.steps)
    }

    /// The calls as a history. Each node has one worker, which runs a new process for each call.
    pub(super) fn history(&self) -> Vec<Operation> {
        let rules = self.rules();
        let operation = |(process, call): (u32, &Call)| {
            let (completed, answer, outcome) = match &call.reply {
                Some((at, reply)) => (*at, Answer::of(reply), rules.outcome(&call.action, reply)),
                None => (
                    call.invoked + CLIENT_TIMEOUT,
                    Answer::Missing,
                    rules.error_outcome(&call.action, false, "timeout".into()),
                ),
            };
            Operation {
                worker: call.node.into(),
                process,
                node: call.node,
                action: call.action.clone(),
                is_final: call.is_final,
                invoked: call.invoked,
                completed,
                answer,
                outcome,
            }
        };
        (0..).zip(&self.calls).map(operation).collect()
    }

    /// A value that two clusters of a search share only if they have the same futures and verdicts.
    pub(super) fn fingerprint(&self) -> Fingerprint {
        let mut key = self.fingerprint_of_nodes();
        key.push_u64(self.now.as_nanos());
        key.extend([self.faults.len(), self.idle_nodes_lag.into()]);
        key.extend(self.lagging.iter().map(|node| usize::from(*node)));

        let mut packets: Vec<_> = self.in_flight.iter().map(|it| it.packet.id).collect();
        packets.sort_unstable();
        key.extend(packets);
        for store in self.stores.values() {
            store.identify(&mut key);
        }

        // The verdict on a call may depend on the calls that had ended before it.
        let is_ordered = |first: &Call, second: &Call| match self.spec.untimed {
            Some(property) => property.orders(first, second),
            None => second.action == Action::Read && first.precedes(second),
        };
        let mut calls: Vec<_> = self.calls.iter().collect();
        calls.sort_unstable_by_key(|call| call.client);
        for call in &calls {
            key.push(call.client as usize);
            key.push(call.reply.is_some().into());
            key.extend(calls.iter().map(|other| is_ordered(other, call).into()));
        }
        key
    }

    /// A value that stands for the inputs of all nodes.
    pub(super) fn fingerprint_of_nodes(&self) -> Fingerprint {
        let mut key = Fingerprint::default();
        for member in &self.members {
            key.push(member.history.map_or(0, |history| history.0 + 1));
        }
        key
    }

    pub(super) fn rules(&self) -> &'static dyn Rules {
        rules(self.spec.options.workload)
    }

    /// The request for an action. It may build on the last read of the node, as the position of an edit does.
    fn request(&self, node: u16, action: &Action) -> (Request, ReplyShape) {
        let mut history = Vec::new();
        if !self.spec.is_counter() {
            history = self.history();
            history.retain(|op| op.node == node);
        }
        request_after(&self.spec, &history, action)
    }

    fn member(&self, node: u16) -> &Member {
        &self.members[usize::from(node)]
    }

    fn begin_step(&mut self) {
        self.steps += 1;
        if self.recording.is_some() && self.spec.untimed.is_none() {
            self.now = self.now + STEP_TIME;
        }
    }

    /// Keeps a checkpoint if the step has changed a store or acknowledged an update.
    fn end_step(&mut self) {
        let at = self.stamp();
        let is_decisive = |event: &TraceEvent| match &event.kind {
            TraceKind::Observed(seen) => seen.changed || seen.picked < seen.newest,
            TraceKind::Received => event.to.is_client(),
            _ => false,
        };
        let events = self.recording.iter().flat_map(|it| it.trace.iter().rev());
        if events.take_while(|event| event.at == at).any(is_decisive) {
            self.checkpoint();
        }
    }

    /// Starts a node, and sends it `init`.
    fn boot(&mut self, nodes: &mut Nodes<'_>, node: u16) -> Result<(), Halt> {
        let member = &mut self.members[usize::from(node)];
        if self.recording.is_none() && self.spec.untimed.is_none() {
            member.lead = CLOCK_OFFSET * node.into();
        }
        member.history = Some(nodes.root(Start {
            node,
            incarnation: member.starts,
            at: self.now + member.lead,
        }));
        member.starts += 1;
        self.step(nodes, node, Some(init(&self.spec, node)))
    }

    /// Begins the step in which the message in flight with this index arrives.
    fn take_message(&mut self, index: usize) -> Transit {
        self.begin_step();
        let transit = self.in_flight.remove(index);
        self.is_background = transit.is_background;
        transit
    }

    /// Executes the request of a node to a service, and answers it.
    fn serve(
        &mut self,
        nodes: &mut Nodes<'_>,
        index: usize,
        node: u16,
        service: Service,
        answering: Answering,
    ) -> Result<(), Halt> {
        let store = self.stores.entry(service).or_default();
        let is_lagging = service == Service::SeqKv && self.lagging.contains(&node);
        let is_behind = service == Service::SeqKv && store.position(node) < store.newest();
        let state = match (answering, self.stale_polls.get_mut(&node)) {
            (Answering::Stale(state), _) => state,
            _ if is_lagging => store.position(node),
            (_, Some(left @ 1..)) if is_behind => {
                *left -= 1;
                store.oldest_state(node)
            }
            _ => store.newest(),
        };

        match self.execute(nodes, index, state) {
            Some(answer) if answering == Answering::Late => self.in_flight.push(Transit {
                is_delayed: true,
                ..answer
            }),
            Some(answer) => self.receive(nodes, &answer, TraceKind::Received)?,
            None => {}
        }
        Ok(())
    }

    /// Records the arrival of a request at its service, and returns the answer.
    fn send_answer(
        &mut self,
        nodes: &mut Nodes<'_>,
        transit: &Transit,
        served: Served,
    ) -> Option<Transit> {
        let (node, service, request) = transit.rpc()?;
        self.record(transit, TraceKind::Received);

        let at = self.stamp();
        if let Some((recording, observation)) = self.recording.as_mut().zip(served.observation) {
            recording.trace.push(TraceEvent {
                at,
                id: transit.id,
                from: transit.to(),
                to: transit.from,
                label: observation.to_string(),
                kind: TraceKind::Observed(Box::new(observation)),
            });
        }

        let refusal = RefusedSwap::of(service, request, served.held.as_ref());
        let packet = nodes.answer(node, &transit.packet, (served.answer, refusal));
        Some(self.send(transit.to(), packet))
    }

    /// Creates a message from a client to a node.
    fn post(&mut self, from: Endpoint, node: u16, body: Body) -> Transit {
        let message = Message {
            src: from,
            dest: Endpoint::Node(node),
            body: body_text(body).into(),
        };
        self.send(from, Packet::unparsed(0, message))
    }

    fn send(&mut self, from: Endpoint, packet: Rc<Packet>) -> Transit {
        let mut transit = Transit {
            id: 0,
            from,
            packet,
            is_background: self.is_background,
            is_delayed: false,
        };
        let at = self.stamp();
        if let Some(recording) = &mut self.recording {
            transit.id = recording.record_sent(at, &transit);
        }
        transit
    }

    /// Passes a message to its node. It is lost if the node is down.
    fn receive(
        &mut self,
        nodes: &mut Nodes<'_>,
        transit: &Transit,
        kind: TraceKind,
    ) -> Result<(), Halt> {
        let Endpoint::Node(node) = transit.to() else {
            return Ok(());
        };
        if self.member(node).history.is_none() {
            self.record(transit, TraceKind::Lost(LossCause::Down));
            return Ok(());
        }

        self.checkpoint_delivery(transit);
        let before = self.probe(nodes, node)?;
        self.record(transit, kind);
        let index = self.recording.as_ref().map_or(0, |it| it.trace.len() - 1);
        self.step(nodes, node, Some(transit.packet.message.clone()))?;
        let after = self.probe(nodes, node)?;

        let recording = self.recording.as_mut();
        if let Some(probes) = recording.and_then(|recording| recording.probes.as_mut()) {
            probes.insert(index, Probe { before, after });
        }
        Ok(())
    }

    /// Reads a node outside the history and the trace, if the recording has probes.
    fn probe(&mut self, nodes: &mut Nodes<'_>, node: u16) -> Result<Option<Reply>, Halt> {
        let is_probing = matches!(&self.recording, Some(recording) if recording.probes.is_some());
        let Some(history) = self.member(node).history.filter(|_| is_probing) else {
            return Ok(None);
        };

        let request = probe_request(&self.spec, node);
        let client = request.src;
        let reaction = nodes.step(history, self.now, Some(request))?;
        if reaction.crash.is_some() {
            self.record_stderr(node, &reaction);
        }
        self.react(node, &reaction);

        let (_, shape) = request_after(&self.spec, &[], &Action::Read);
        let reply = reaction.sent.iter().find(|it| it.message.dest == client);
        Ok(reply.and_then(|reply| check_reply(shape, &reply.fields).ok()))
    }

    fn step(
        &mut self,
        nodes: &mut Nodes<'_>,
        node: u16,
        message: Option<Message>,
    ) -> Result<(), Halt> {
        let member = &mut self.members[usize::from(node)];
        if self.recording.is_none() && self.spec.untimed.is_none() && message.is_some() {
            member.lead += STEP_TIME;
        }
        if let Some(history) = member.history {
            let reaction = nodes.step(history, self.now + member.lead, message)?;
            self.record_stderr(node, &reaction);
            self.react(node, &reaction);
        }
        Ok(())
    }

    /// Applies the reaction of a node: its replies arrive at once, and its other messages are in flight.
    fn react(&mut self, node: u16, reaction: &Reaction) {
        let member = &mut self.members[usize::from(node)];
        member.history = reaction.crash.is_none().then_some(reaction.history);
        member.deadline = reaction.deadline.map(|deadline| deadline - member.lead);
        match &reaction.crash {
            Some(stopped) if !member.is_ready => {
                self.note_crash(node, &format!("does not answer `init`, but {stopped}"));
            }
            Some(Stopped::Exited(clause)) => self.end_with(CrashKind::Exit(node), node, clause),
            Some(stopped) => self.note_crash(node, &stopped.to_string()),
            None => {}
        }

        for packet in &reaction.sent {
            let from = Endpoint::Node(node);
            match packet.message.dest {
                Endpoint::Client(client) => self.accept_reply(node, client, packet),
                Endpoint::Node(peer) if !self.nodes().contains(&peer) => {}
                Endpoint::Service(_) if packet.request.is_none() => {}
                Endpoint::Service(_) if !self.spec.has_stores() => {
                    let transit = self.send(from, Rc::clone(packet));
                    self.record(&transit, TraceKind::Lost(LossCause::Partition));
                }
                Endpoint::Node(_) | Endpoint::Service(_) => {
                    let transit = self.send(from, Rc::clone(packet));
                    self.in_flight.push(transit);
                }
            }
        }
    }

    fn accept_reply(&mut self, node: u16, client: u32, packet: &Rc<Packet>) {
        if client == u32::from(node) {
            self.members[usize::from(node)].is_ready = true;
            return;
        }

        let now = self.now;
        let is_awaited = |call: &Call| call.client == client && call.is_open(now);
        let Some(index) = self.calls.iter().position(is_awaited) else {
            return;
        };
        if packet.fields.get("in_reply_to").and_then(Value::as_int) != Some(1) {
            return self.note_crash(
                node,
                "sends a reply whose `in_reply_to` is missing or wrong",
            );
        }

        let transit = self.send(Endpoint::Node(node), Rc::clone(packet));
        self.record(&transit, TraceKind::Received);
        match check_reply(self.calls[index].shape, &packet.fields) {
            Ok(reply) => self.calls[index].reply = Some((self.stamp(), reply)),
            Err(error) => {
                let clause = format!("sends a malformed reply: {error}");
                self.end_with(CrashKind::MalformedReply, node, &clause);
            }
        }
    }

    /// Ends the execution with a node's breach of the protocol, which `clause` describes.
    pub(super) fn note_crash(&mut self, node: u16, clause: &str) {
        self.end_with(CrashKind::Protocol, node, clause);
    }

    fn end_with(&mut self, kind: CrashKind, node: u16, clause: &str) {
        let at = self.stamp();
        self.crash.get_or_insert_with(|| Crash {
            at,
            sentence: format!("n{node} {clause}").into(),
            kind,
        });
    }

    fn record_stderr(&mut self, node: u16, reaction: &Reaction) {
        let at = self.stamp();
        if let Some(recording) = &mut self.recording {
            recording.record_stderr(at, node, reaction);
        }
    }

    fn record(&mut self, transit: &Transit, kind: TraceKind) {
        let at = self.stamp();
        if let Some(recording) = &mut self.recording {
            recording.record(at, transit, kind);
        }
    }
}

/// The number of the client of a node's call, after `earlier` other ones. It does not depend on the calls of other
/// nodes, so that the node's inputs repeat across executions.
pub(super) fn client_number(spec: &Spec, node: u16, earlier: usize) -> u32 {
    let count = spec.options.node_count;
    let round = u32::try_from(earlier).unwrap_or(0);
    first_client(count) + round * u32::from(count) + u32::from(node)
}

/// The `init` of a node. As in Maelstrom, it comes from the client with the node's number.
pub(super) fn init(spec: &Spec, node: u16) -> Message {
    let name = |node| NodeId::new(Endpoint::Node(node).to_string());
    let init = Init {
        node: name(node),
        nodes: (0..spec.options.node_count).map(name).collect(),
    };
    Message {
        src: Endpoint::Client(node.into()),
        dest: Endpoint::Node(node),
        body: body_text(encode_init(&init, 1)).into(),
    }
}

/// A read from a client that makes no calls.
pub(super) fn probe_request(spec: &Spec, node: u16) -> Message {
    Message {
        src: Endpoint::Client(u32::from(spec.options.node_count) + u32::from(node)),
        dest: Endpoint::Node(node),
        body: body_text(encode_request(&Request::Read, 1)).into(),
    }
}

/// The request for an action of a client that has done the operations `earlier`, and the shape of its reply.
pub(super) fn request_after(
    spec: &Spec,
    earlier: &[Operation],
    action: &Action,
) -> (Request, ReplyShape) {
    let mut view = ClientView::default();
    for op in earlier {
        view.record(&op.action, &op.outcome);
    }
    rules(spec.options.workload)
        .request(action, &view)
        .expect("scenarios have only actions of their workload")
}
