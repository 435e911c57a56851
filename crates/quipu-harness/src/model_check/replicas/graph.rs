//! The states of single nodes, and the steps between them.
//!
//! A node's memory cannot be seen. So after each input, the node is read, and its timers fire until it has written to
//! each peer. A *replica* is what that shows: the value, and the messages, which are its *offers*. Input sequences that
//! end in the same replica count as one state. If a node hides a difference, the search misses executions, or raises a
//! false alarm that the replay dismisses.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use quipu_maelstrom::{Body, body_text, check_reply, encode_request};
use quipu_node::{ErrorKind, Reply, Time, Value};
use quipu_sim::Endpoint;

use crate::history::{Action, Workload};
use crate::model_check::cluster::{client_number, init, probe_request, request_after};
use crate::model_check::nodes::{Halt, HistoryId, Nodes, Packet};
use crate::model_check::scenario;
use crate::model_check::spec::{Limits, Spec};
use crate::workload::value_text;
use crate::world::stepped::{Message, Start};

/// The number of nodes that take part. Those of a larger cluster are cut off until the replay ends.
pub(super) const MAX_NODES: u16 = 3;

/// The number of timers after which a node is taken to have nothing more to send.
pub(super) const MAX_TIMERS: usize = 24;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReplicaId(usize);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MessageId(usize);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct UpdateId(usize);

/// An input of a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Input {
    /// The client's action with this index in the graph.
    Update(usize),
    Message(MessageId),
    /// Its offers are lost, and its timers fire again.
    Loss,
}

/// A state of one node.
pub(super) struct Replica {
    pub(super) node: u16,
    /// The number of updates that clients have made at this node.
    pub(super) updates: usize,
    /// The reply to a read.
    pub(super) value: Reply,
    /// The value as text.
    pub(super) shown: String,
    /// The messages that it has sent since its last input.
    pub(super) offers: Vec<MessageId>,
    /// The offers that it sent at once.
    pub(super) answers: Vec<MessageId>,
    /// The shortest known way to this state.
    cursor: Cursor,
}

/// An update with its reply.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Update {
    pub(super) node: u16,
    pub(super) action: Action,
    /// The read before it, if the request builds on one.
    pub(super) view: Option<Reply>,
    pub(super) reply: Reply,
}

/// A sequence of inputs of a node. Each node has its own clock.
#[derive(Clone, Copy)]
struct Cursor {
    history: HistoryId,
    now: Time,
    deadline: Option<Time>,
}

/// The result of a step. `None` if the node has crashed, or has not answered at once.
type Successor = Option<(ReplicaId, Option<UpdateId>)>;

/// The messages of one step.
type Sent = Vec<Rc<Packet>>;

/// The node, its number of updates, its value, its offers and its answers.
type ReplicaKey = (u16, usize, String, Vec<MessageId>, Vec<MessageId>);

/// The sender, the receiver and the content of a message.
type MessageKey = (Endpoint, Endpoint, Value);

/// The known replicas and steps.
pub(super) struct Graph<'a> {
    spec: &'a Spec,
    initial: Vec<ReplicaId>,
    replicas: Vec<Replica>,
    replica_ids: BTreeMap<ReplicaKey, ReplicaId>,
    messages: Vec<Message>,
    message_ids: BTreeMap<MessageKey, MessageId>,
    actions: Vec<Action>,
    updates: Vec<Update>,
    steps: BTreeMap<(ReplicaId, Input), Successor>,
    /// The way by which each running node has come to its replica. Staying on it saves a start.
    running: BTreeMap<ReplicaId, Cursor>,
    /// The fields of messages that change without an input, such as a timestamp. They do not tell states apart.
    volatile: BTreeSet<Arc<str>>,
}

impl<'a> Graph<'a> {
    /// Starts the nodes. Returns `None` if one crashes, or does not answer a read at once.
    pub(super) fn new(nodes: &mut Nodes<'_>, spec: &'a Spec) -> Result<Option<Self>, Halt> {
        let scenarios = scenario::of_replicas(spec, Limits::QUICK);
        let mut graph = Self {
            spec,
            initial: Vec::new(),
            replicas: Vec::new(),
            replica_ids: BTreeMap::new(),
            messages: Vec::new(),
            message_ids: BTreeMap::new(),
            actions: scenarios
                .into_iter()
                .flat_map(|it| it.operations)
                .map(|(_, action)| action)
                .collect(),
            updates: Vec::new(),
            steps: BTreeMap::new(),
            running: BTreeMap::new(),
            volatile: ["msg_id", "in_reply_to"].map(Arc::from).into(),
        };

        for node in graph.nodes() {
            let start = Start {
                node,
                incarnation: 0,
                at: Time::ZERO,
            };
            let mut cursor = Cursor {
                history: nodes.root(start),
                now: Time::ZERO,
                deadline: None,
            };
            let sent = cursor
                .step(nodes, Some(init(spec, node)))?
                .unwrap_or_default();
            if node == 0 {
                graph.find_volatile_fields(nodes, cursor)?;
            }

            let Some(replica) = graph.observe(nodes, node, 0, cursor, &sent)? else {
                return Ok(None);
            };
            graph.initial.push(replica);
        }
        Ok(Some(graph))
    }

    /// The state of a node after an input.
    pub(super) fn step(
        &mut self,
        nodes: &mut Nodes<'_>,
        id: ReplicaId,
        input: &Input,
    ) -> Result<Successor, Halt> {
        let key = (id, input.clone());
        if let Some(known) = self.steps.get(&key) {
            return Ok(*known);
        }
        let successor = self.run(nodes, id, input)?;
        self.steps.insert(key, successor);
        Ok(successor)
    }

    /// Takes steps in the order that needs the fewest starts: those of a running replica first. Most messages change
    /// nothing, so that the replica keeps running.
    pub(super) fn prefetch(
        &mut self,
        nodes: &mut Nodes<'_>,
        mut steps: BTreeSet<(ReplicaId, Input)>,
    ) -> Result<(), Halt> {
        steps.retain(|step| !self.steps.contains_key(step));
        while let Some(first) = steps.first() {
            let running = steps
                .iter()
                .filter(|(id, _)| self.running_cursor(nodes, *id).is_some());
            let next = running.min_by_key(|(id, input)| self.may_change(*id, input));
            let same = steps.iter().filter(|(id, _)| *id == first.0);
            let next = next.or_else(|| same.min_by_key(|(id, input)| self.may_change(*id, input)));

            let (id, input) = next.unwrap_or(first).clone();
            self.step(nodes, id, &input)?;
            steps.remove(&(id, input));
        }
        Ok(())
    }

    pub(super) fn initial(&self) -> &[ReplicaId] {
        &self.initial
    }

    pub(super) fn replica(&self, id: ReplicaId) -> &Replica {
        &self.replicas[id.0]
    }

    pub(super) fn update(&self, id: UpdateId) -> &Update {
        &self.updates[id.0]
    }

    pub(super) fn action(&self, index: usize) -> &Action {
        &self.actions[index]
    }

    pub(super) fn message(&self, id: MessageId) -> &Message {
        &self.messages[id.0]
    }

    /// The input for an action of a scenario.
    pub(super) fn update_input(&self, action: &Action) -> Input {
        let index = self.actions.iter().position(|known| known == action);
        Input::Update(index.expect("the graph has the actions of all scenarios"))
    }

    /// The known message that looks like this one.
    pub(super) fn find_message(&self, packet: &Packet) -> Option<MessageId> {
        self.message_ids.get(&self.key_of(packet)).copied()
    }

    pub(super) fn receiver(&self, id: MessageId) -> u16 {
        match self.message(id).dest {
            Endpoint::Node(node) => node,
            _ => unreachable!("only messages to nodes are offered"),
        }
    }

    /// True if a replica shows the value that it began with.
    pub(super) fn is_empty(&self, id: ReplicaId) -> bool {
        self.replica(id).shown == self.replica(self.initial[0]).shown
    }

    /// The nodes that take part.
    pub(super) fn nodes(&self) -> std::ops::Range<u16> {
        0..self.spec.options.node_count.min(MAX_NODES)
    }

    /// True if an update builds on the client's last read, as the position of an edit does.
    pub(super) fn needs_view(&self) -> bool {
        matches!(
            self.spec.options.workload,
            Workload::MvRegister | Workload::Text
        )
    }

    /// Guesses whether an input changes a replica. A message that has changed no node of its kind probably does not.
    fn may_change(&self, id: ReplicaId, input: &Input) -> u8 {
        match input {
            Input::Loss => 0,
            Input::Message(message) => {
                let own = self.replica(id).offers.iter().max();
                1 + u8::from(own.is_none_or(|own| message > own))
            }
            Input::Update(_) => 3,
        }
    }

    fn running_cursor(&self, nodes: &Nodes<'_>, id: ReplicaId) -> Option<Cursor> {
        let cursor = self.running.get(&id)?;
        nodes.is_running(cursor.history).then_some(*cursor)
    }

    /// Passes an input to a node.
    fn run(
        &mut self,
        nodes: &mut Nodes<'_>,
        id: ReplicaId,
        input: &Input,
    ) -> Result<Successor, Halt> {
        let Replica {
            node, mut updates, ..
        } = *self.replica(id);
        let mut cursor = self
            .running_cursor(nodes, id)
            .unwrap_or(self.replica(id).cursor);

        let mut update = None;
        let sent = match input {
            Input::Loss => Some(Vec::new()),
            Input::Message(message) => cursor.step(nodes, Some(self.message(*message).clone()))?,
            Input::Update(action) => {
                let action = self.actions[*action].clone();
                let Some((made, sent)) = self.make_update(nodes, id, &mut cursor, action)? else {
                    return Ok(None);
                };
                update = Some(made);
                updates += 1;
                Some(sent)
            }
        };

        let Some(sent) = sent else { return Ok(None) };
        let next = self.observe(nodes, node, updates, cursor, &sent)?;
        Ok(next.map(|next| (next, update)))
    }

    /// Sends a client's update. Returns it with the node's messages, unless the node does not answer at once.
    fn make_update(
        &mut self,
        nodes: &mut Nodes<'_>,
        id: ReplicaId,
        cursor: &mut Cursor,
        action: Action,
    ) -> Result<Option<(UpdateId, Sent)>, Halt> {
        let Replica { node, updates, .. } = *self.replica(id);
        let view = self.needs_view().then(|| self.replica(id).value.clone());
        let mut history = Vec::new();
        if let Some(view) = &view {
            super::append(self.spec, &mut history, node, &Action::Read, view);
        }

        // In the replay, the read for the view is a call too.
        let earlier_calls = updates + (updates + 1) * history.len();
        let client = Endpoint::Client(client_number(self.spec, node, earlier_calls));
        let (request, shape) = request_after(self.spec, &history, &action);
        let message = Message {
            src: client,
            dest: Endpoint::Node(node),
            body: body_text(encode_request(&request, 1)).into(),
        };

        let sent = cursor.step(nodes, Some(message))?.unwrap_or_default();
        let Some(reply) = reply_to(client, &sent).and_then(|body| check_reply(shape, body).ok())
        else {
            return Ok(None);
        };
        let update = Update {
            node,
            action,
            view,
            reply,
        };
        let known = self.updates.iter().position(|known| *known == update);
        let index = known.unwrap_or_else(|| {
            self.updates.push(update);
            self.updates.len() - 1
        });
        Ok(Some((UpdateId(index), sent)))
    }

    /// Reads a node that has just `sent` some messages, and collects its offers.
    fn observe(
        &mut self,
        nodes: &mut Nodes<'_>,
        node: u16,
        updates: usize,
        mut cursor: Cursor,
        sent: &[Rc<Packet>],
    ) -> Result<Option<ReplicaId>, Halt> {
        let request = probe_request(self.spec, node);
        let client = request.src;
        let (_, shape) = request_after(self.spec, &[], &Action::Read);
        let after_read = cursor.step(nodes, Some(request))?.unwrap_or_default();
        let Some(body) = reply_to(client, &after_read) else {
            return Ok(None);
        };
        let value = check_reply(shape, body)
            .unwrap_or_else(|_| Reply::error(ErrorKind::Crash, "malformed"));
        let Some(round) = self.round(nodes, node, &mut cursor)? else {
            return Ok(None);
        };

        let answers = self.intern_all(sent);
        let offers = self.intern_all(&[sent, &after_read, &round].concat());
        let shown = value_text(&value);
        let key = (
            node,
            updates,
            shown.clone(),
            offers.clone(),
            answers.clone(),
        );
        let id = *self.replica_ids.entry(key).or_insert_with(|| {
            self.replicas.push(Replica {
                node,
                updates,
                value,
                shown,
                offers,
                answers,
                cursor,
            });
            ReplicaId(self.replicas.len() - 1)
        });
        self.running.insert(id, cursor);
        Ok(Some(id))
    }

    /// Fires a node's timers until it has written to each peer. Returns its messages, or `None` if it crashes.
    fn round(
        &self,
        nodes: &mut Nodes<'_>,
        node: u16,
        cursor: &mut Cursor,
    ) -> Result<Option<Sent>, Halt> {
        let until = cursor.now + self.spec.convergence_timeout;
        let mut sent: Vec<Rc<Packet>> = Vec::new();
        for _ in 0..MAX_TIMERS {
            let Some(deadline) = cursor.deadline.filter(|deadline| *deadline <= until) else {
                break;
            };
            cursor.now = cursor.now.max(deadline);
            let Some(more) = cursor.step(nodes, None)? else {
                return Ok(None);
            };
            sent.extend(more);
            if self.reaches_all_peers(node, sent.iter().map(|it| it.message.dest)) {
                break;
            }
        }
        Ok(Some(sent))
    }

    /// True if `receivers` has every peer of a node that takes part.
    pub(super) fn reaches_all_peers(
        &self,
        node: u16,
        receivers: impl Iterator<Item = Endpoint>,
    ) -> bool {
        let receivers: BTreeSet<_> = receivers.collect();
        self.nodes()
            .all(|peer| peer == node || receivers.contains(&Endpoint::Node(peer)))
    }

    /// Compares the messages of two rounds without an input between them.
    fn find_volatile_fields(
        &mut self,
        nodes: &mut Nodes<'_>,
        mut cursor: Cursor,
    ) -> Result<(), Halt> {
        let first = self.round(nodes, 0, &mut cursor)?.unwrap_or_default();
        let second = self.round(nodes, 0, &mut cursor)?.unwrap_or_default();
        if let Some((one, other)) = first.first().zip(second.first())
            && one.fields.get("type") == other.fields.get("type")
        {
            let is_volatile =
                |(name, value): &(&Arc<str>, &Value)| other.fields.get(*name) != Some(value);
            let changed = one.fields.iter().filter(is_volatile);
            self.volatile
                .extend(changed.map(|(name, _)| Arc::clone(name)));
        }
        Ok(())
    }

    /// The ids of the messages to nodes that take part, in order and without repeats.
    fn intern_all(&mut self, sent: &[Rc<Packet>]) -> Vec<MessageId> {
        let mut ids = BTreeSet::new();
        for packet in sent {
            if matches!(packet.message.dest, Endpoint::Node(peer) if self.nodes().contains(&peer)) {
                let key = self.key_of(packet);
                ids.insert(*self.message_ids.entry(key).or_insert_with(|| {
                    self.messages.push(packet.message.clone());
                    MessageId(self.messages.len() - 1)
                }));
            }
        }
        ids.into_iter().collect()
    }

    fn key_of(&self, packet: &Packet) -> MessageKey {
        let mut fields = packet.fields.clone();
        fields.retain(|name, _| !self.volatile.contains(name));
        let Message { src, dest, .. } = packet.message;
        (src, dest, sorted(&Value::Map(Arc::new(fields))))
    }
}

impl Cursor {
    /// Passes a message, or else fires a timer. Returns the node's messages, or `None` if it crashes.
    fn step(
        &mut self,
        nodes: &mut Nodes<'_>,
        message: Option<Message>,
    ) -> Result<Option<Sent>, Halt> {
        let reaction = nodes.step(self.history, self.now, message)?;
        *self = Self {
            history: reaction.history,
            now: self.now + Duration::from_millis(1),
            deadline: reaction.deadline,
        };
        Ok(reaction.crash.is_none().then(|| reaction.sent.clone()))
    }
}

fn reply_to(client: Endpoint, sent: &[Rc<Packet>]) -> Option<&Body> {
    let reply = sent.iter().find(|packet| packet.message.dest == client)?;
    Some(&reply.fields)
}

/// A value with its lists sorted, because many languages list a set in any order. Lists of numbers keep their order,
/// because they may be vectors.
fn sorted(value: &Value) -> Value {
    match value {
        Value::List(items) if items.iter().any(|item| item.as_int().is_none()) => {
            let mut items: Vec<_> = items.iter().map(sorted).collect();
            items.sort();
            Value::List(items.into())
        }
        Value::Map(fields) => {
            let fields = fields
                .iter()
                .map(|(name, field)| (Arc::clone(name), sorted(field)));
            Value::Map(Arc::new(fields.collect()))
        }
        _ => value.clone(),
    }
}
