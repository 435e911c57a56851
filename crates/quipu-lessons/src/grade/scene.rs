//! Plays a scene: runs a script of requests and faults on a cluster, and records every message.
//!
//! Times are milliseconds since the nodes have started.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quipu_harness::history::{Bodies, MistakeKind, SeqKv};
use quipu_harness::world::World;
use quipu_maelstrom::{ReplyShape, decode_body, decode_request, encode_request};
use quipu_node::{REPLY_WITHIN, Request, Time, Value};
use quipu_sim::{Endpoint, Fault, Latency, NetworkConfig, Partition, TraceEvent, TraceKind};
use serde_json::Value as Json;

use super::SubjectError;
use super::subject::{Cluster, Subject};

/// A link that can be cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    /// Between two nodes, the lower one first.
    Nodes(u16, u16),
    /// Between a node and all stores.
    Stores(u16),
}

/// A step of a script.
#[derive(Clone, Debug)]
pub enum Action {
    /// A client's request. Each request needs a client of its own.
    Request {
        /// The number of the client.
        client: u32,
        /// The receiver.
        node: u16,
        /// The body in Maelstrom's format.
        body: Json,
    },
    /// Injects a message as if one node had sent it to another.
    Send {
        /// The sender.
        from: u16,
        /// The receiver.
        to: u16,
        /// The body, as JSON.
        body: String,
    },
    /// Cuts a link.
    Cut(Link),
    /// Repairs a link.
    Heal(Link),
    /// Stops a node. Its memory is lost.
    Kill(u16),
    /// Starts a stopped node again.
    Restart(u16),
    /// Sets a node's clock ahead.
    AdvanceClock(u16, Duration),
}

/// A message of a scene.
#[derive(Clone, Debug)]
pub struct Message {
    /// The sender.
    pub from: Endpoint,
    /// The receiver.
    pub to: Endpoint,
    /// The time of sending.
    pub sent: f64,
    /// The time of arrival. `None` if it was lost or has not arrived yet.
    pub arrived: Option<f64>,
    /// True if the network has dropped it.
    pub is_lost: bool,
    /// The body as it was sent.
    pub text: String,
    /// True for a message between nodes whose sender wrote `text` itself. Built-in nodes do not send JSON.
    pub is_verbatim: bool,
    /// [`Self::body`] and [`Self::number`]. Most messages of a long scene are never looked into.
    parsed: OnceCell<(Json, Option<i64>)>,
}

impl Message {
    /// The body without `msg_id` and `in_reply_to`.
    pub fn body(&self) -> &Json {
        &self.parsed().0
    }

    /// The `in_reply_to` or else the `msg_id`, which pairs a request to a store with its answer.
    pub fn number(&self) -> Option<i64> {
        self.parsed().1
    }

    fn parsed(&self) -> &(Json, Option<i64>) {
        self.parsed.get_or_init(|| {
            let mut body: Json = serde_json::from_str(&self.text).unwrap_or_default();
            let mut take = |name| body.as_object_mut()?.remove(name)?.as_i64();
            let (msg_id, in_reply_to) = (take("msg_id"), take("in_reply_to"));
            (body, in_reply_to.or(msg_id))
        })
    }
}

/// Everything that has happened in a scene.
#[derive(Clone, Debug, Default)]
pub struct Recording {
    /// All messages in the order of sending.
    pub messages: Vec<Message>,
    /// All events. A [verbatim](Message::is_verbatim) message may have no label.
    pub trace: Vec<TraceEvent>,
    /// The index in `messages` of each client's request.
    requests: BTreeMap<u32, usize>,
    /// The index in `messages` of the first reply to each client.
    replies: BTreeMap<u32, usize>,
    /// The index in `messages` of each message id of the trace.
    message_indices: BTreeMap<u64, usize>,
}

impl Recording {
    /// The request of a client.
    pub fn request(&self, client: u32) -> Option<&Message> {
        self.messages.get(*self.requests.get(&client)?)
    }

    /// The reply to a client. `None` unless it was sent within [`REPLY_WITHIN`] of the request's arrival, and has
    /// arrived.
    pub fn reply(&self, client: u32) -> Option<&Message> {
        let request = self.request(client)?;
        let reply = self.messages.get(*self.replies.get(&client)?)?;
        let is_in_time = reply.sent - request.arrived? <= 1000.0 * REPLY_WITHIN.as_secs_f64();
        (is_in_time && reply.arrived.is_some()).then_some(reply)
    }

    /// The body of [`Self::reply`]; null without one.
    pub fn reply_body(&self, client: u32) -> &Json {
        self.reply(client).map_or(&Json::Null, Message::body)
    }

    /// The messages between nodes.
    pub fn between_nodes(&self) -> impl DoubleEndedIterator<Item = &Message> {
        let is_peer = |end: Endpoint| matches!(end, Endpoint::Node(_));
        self.messages
            .iter()
            .filter(move |message| is_peer(message.from) && is_peer(message.to))
    }

    fn record_sent(&mut self, event: &TraceEvent, at: f64, bodies: &Bodies) {
        let text = bodies.get(event.id).unwrap_or("null");
        let index = self.messages.len();
        match (event.from, event.to) {
            (Endpoint::Client(client), _) => drop(self.requests.insert(client, index)),
            (_, Endpoint::Client(client)) => drop(self.replies.entry(client).or_insert(index)),
            _ => {}
        }
        self.message_indices.insert(event.id, index);

        self.messages.push(Message {
            from: event.from,
            to: event.to,
            sent: at,
            arrived: None,
            is_lost: false,
            text: text.to_owned(),
            is_verbatim: bodies.evidence(event.id).is_some(),
            parsed: OnceCell::new(),
        });
    }

    fn message_mut(&mut self, id: u64) -> Option<&mut Message> {
        self.messages.get_mut(*self.message_indices.get(&id)?)
    }
}

/// The cluster of a scene, with `latency` in milliseconds. Its messages do not queue behind each other, so that each
/// action happens on time.
pub fn cluster(node_count: u16, latency: f64, seed: u64) -> Cluster {
    let latency = Latency {
        mean: duration(latency),
        ..Latency::default()
    };
    let network = NetworkConfig {
        latency,
        independent_delays: true,
        ..NetworkConfig::default()
    };
    Cluster {
        node_count,
        network,
        seq_kv: SeqKv::Maelstrom,
        seed,
        trace: true,
    }
}

/// Starts a cluster and runs `script_fn` on it. Returns its result and the recording.
///
/// # Errors
/// A node does not start, or crashes.
pub fn play<T>(
    subject: &Subject,
    cluster: Cluster,
    script_fn: impl FnOnce(&mut Player<'_>) -> T,
) -> Result<(T, Recording), SubjectError> {
    subject.for_scenes().with_world(cluster, |world| {
        // Discard the `init` messages that a program has exchanged by now.
        world.take_trace();
        let began = world.now();
        let mut player = Player {
            world,
            began,
            cuts: Vec::new(),
            script: Vec::new(),
            clients: 0,
            recording: Recording::default(),
        };
        let result = script_fn(&mut player);

        let mistakes = player.world.finish();
        match mistakes
            .iter()
            .find(|mistake| mistake.kind == MistakeKind::Exited)
        {
            Some(exit) => Err(SubjectError::Mistake(Box::new(exit.clone()))),
            None => Ok((result, player.recording)),
        }
    })?
}

/// A running cluster, on which a scene schedules actions and advances the time.
pub struct Player<'a> {
    world: &'a mut dyn World,
    began: Time,
    cuts: Vec<Link>,
    /// The actions that have not happened yet.
    script: Vec<(f64, Action)>,
    /// The number of clients that [`Self::request`] has created.
    clients: u32,
    recording: Recording,
}

impl std::fmt::Debug for Player<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Player")
            .field("script", &self.script)
            .finish_non_exhaustive()
    }
}

impl Player<'_> {
    /// Schedules an action. Actions with the same time keep their order.
    pub fn schedule(&mut self, at: f64, action: Action) {
        self.script.push((at, action));
    }

    /// Schedules the request of a new client, and returns the client's number.
    pub fn request(&mut self, at: f64, node: u16, body: Json) -> u32 {
        let client = self.clients;
        self.clients += 1;
        self.schedule(at, Action::Request { client, node, body });
        client
    }

    /// Runs the script up to a time, and returns the recording so far.
    pub fn run_until(&mut self, until: f64) -> &Recording {
        self.script
            .sort_by(|(one, _), (other, _)| one.total_cmp(other));
        let later = self
            .script
            .split_off(self.script.partition_point(|(at, _)| *at <= until));
        for (at, action) in std::mem::replace(&mut self.script, later) {
            self.advance_to(at);
            self.perform(action);
        }

        self.advance_to(until);
        self.record();
        &self.recording
    }

    /// Like [`Self::run_until`], but stops as soon as all of `clients` have their replies.
    pub fn await_replies(&mut self, clients: &[u32], until: f64) -> &Recording {
        let mut at = self
            .script
            .iter()
            .map(|(at, _)| *at)
            .fold(self.now(), f64::max);
        let mut pause = 0.25;
        loop {
            at = until.min(at + pause);
            pause *= 2.0;
            let recording = self.run_until(at);
            if at >= until
                || clients
                    .iter()
                    .all(|client| recording.reply(*client).is_some())
            {
                return &self.recording;
            }
        }
    }

    /// The current time.
    pub fn now(&self) -> f64 {
        1000.0 * self.world.now().since(self.began).as_secs_f64()
    }

    fn advance_to(&mut self, until: f64) {
        while self.world.run_until(self.began + duration(until)).is_some() {}
    }

    fn perform(&mut self, action: Action) {
        match action {
            // The recording has each reply as it was sent, so the world's check of its shape is not used.
            Action::Request { client, node, body } => {
                self.world
                    .request(client, node, 1, &to_request(&body), ReplyShape::Add);
            }
            Action::Send { from, to, body } => self.world.send_as(from, to, &body),
            Action::Cut(link) => {
                self.cuts.push(link);
                self.cut_link(link);
            }
            Action::Heal(link) => {
                self.cuts.retain(|cut| *cut != link);
                // A world can only heal all links at once, so cut the remaining ones again.
                self.world.inject(&Fault::Heal);
                self.world.inject(&Fault::StoreHeal);
                self.cuts
                    .clone()
                    .into_iter()
                    .for_each(|cut| self.cut_link(cut));
            }
            Action::AdvanceClock(node, by) => self.world.advance_clock(node, by),
            Action::Kill(node) => self.world.inject(&Fault::Kill(vec![node])),
            Action::Restart(node) => self.world.inject(&Fault::Restart(vec![node])),
        }
    }

    fn cut_link(&mut self, link: Link) {
        match link {
            Link::Nodes(one, other) => {
                for (receiver, sender) in [(one, other), (other, one)] {
                    self.world
                        .inject(&Fault::Partition(Partition::one_way(receiver, sender)));
                }
            }
            Link::Stores(node) => self.world.inject(&Fault::StorePartition(vec![node])),
        }
    }

    /// Moves the world's new trace events into the recording.
    fn record(&mut self) {
        let bodies = self.world.take_bodies();
        for event in self.world.take_bare_trace() {
            let at = 1000.0 * event.at.since(self.began).as_secs_f64();
            match (&event.kind, self.recording.message_mut(event.id)) {
                (TraceKind::Sent, _) => self.recording.record_sent(&event, at, &bodies),
                (TraceKind::Received, Some(message)) => message.arrived = Some(at),
                (TraceKind::Lost(_), Some(message)) => message.is_lost = true,
                _ => {}
            }
            self.recording.trace.push(event);
        }
    }
}

fn duration(millis: f64) -> Duration {
    Duration::try_from_secs_f64(millis / 1000.0).unwrap_or_default()
}

/// Converts a body to a request. It becomes a [`Request::Custom`] if decoding fails or would drop a field.
fn to_request(body: &Json) -> Request {
    let text = body.to_string();
    let mut fields = decode_body(&text).unwrap_or_default();
    let is_complete = |request: &Request| {
        let encoded = encode_request(request, 0);
        fields.keys().all(|name| encoded.contains_key(name))
    };
    if let Ok(request) = decode_request(&text).request
        && is_complete(&request)
    {
        return request;
    }

    let kind = fields.remove("type");
    Request::Custom {
        kind: kind
            .as_ref()
            .and_then(Value::as_text)
            .unwrap_or_default()
            .into(),
        fields: Value::Map(Arc::new(fields)),
    }
}
