//! Runs the script behind one of the course's animated figures, and returns every message and every state of the
//! *stores*, the key-value services such as `seq-kv`.
//!
//! The types here are the JSON that the page sends and receives. [`quipu_lessons::grade::scene`] plays the script.

use std::collections::BTreeMap;

use quipu_harness::history::SeqKv;
use quipu_lessons::grade::scene::{self, Link, Recording};
use quipu_lessons::grade::{Cluster, Subject};
use quipu_maelstrom::decode_request;
use quipu_node::{KvRequest, Service};
use quipu_sim::{Endpoint, TraceKind};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::Error;

/// A cluster and its script. Times are milliseconds since the start.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Setup {
    /// The number of nodes.
    pub node_count: u16,
    /// The seed of all random choices.
    pub seed: u64,
    /// The latency between nodes, and between nodes and services.
    pub latency: f64,
    /// The time at which the run ends.
    pub until: f64,
    /// The script.
    pub actions: Vec<Timed>,
    /// The behaviour of `seq-kv`.
    #[serde(default = "like_maelstrom")]
    pub seq_kv: SeqKv,
}

const fn like_maelstrom() -> SeqKv {
    SeqKv::Maelstrom
}

/// An action with its time.
#[derive(Clone, Debug, Deserialize)]
pub struct Timed {
    /// The time.
    pub at: f64,
    /// The action.
    #[serde(flatten)]
    pub action: Action,
}

/// An action of the script.
#[derive(Clone, Debug, Deserialize)]
#[serde(untagged)]
pub enum Action {
    /// A client's request.
    Request {
        /// The body in Maelstrom's format.
        request: Json,
        /// The node that receives it.
        node: String,
    },
    /// Cuts the link between two nodes. If one end is a store, cuts the node off from all stores.
    Cut {
        /// The nodes, or a node and a store.
        cut: [String; 2],
    },
    /// Repairs a link.
    Heal {
        /// The nodes, or a node and a store.
        heal: [String; 2],
    },
    /// Stops a node. Its memory is lost.
    Kill {
        /// The node.
        kill: String,
    },
    /// Starts a stopped node again.
    Restart {
        /// The node.
        restart: String,
    },
}

/// The result of running a script.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Trace {
    /// All messages in the order in which they were sent.
    pub messages: Vec<Message>,
    /// The states of stores, and the crashes of nodes.
    pub states: Vec<State>,
    /// The replies that reached clients.
    pub replies: Vec<Answered>,
}

/// A message.
#[derive(Clone, Debug, Serialize)]
pub struct Message {
    /// The sender.
    pub from: String,
    /// The receiver.
    pub to: String,
    /// The time of sending.
    pub sent: f64,
    /// The time of arrival. None if it was lost or has not arrived yet.
    pub arrived: Option<f64>,
    /// The body. For a message between built-in nodes, or a store's error, it holds only a type and a description.
    pub body: Json,
    /// `peer`, `request`, `reply` or `service`.
    pub kind: &'static str,
}

/// The state of a node or store from some time on.
#[derive(Clone, Debug, Serialize)]
pub struct State {
    /// The node or store.
    pub node: String,
    /// The time.
    pub at: f64,
    /// The state. Null if the node is down.
    pub state: Json,
}

/// A reply that reached its client.
#[derive(Clone, Debug, Serialize)]
pub struct Answered {
    /// The index of the request among the actions.
    pub request: u32,
    /// The time of arrival.
    pub at: f64,
    /// The body.
    pub body: Json,
}

/// Runs the script.
///
/// # Errors
/// The script is invalid, or a node fails.
pub fn play(subject: &Subject, setup: &Setup) -> Result<Trace, Error> {
    let times = setup
        .actions
        .iter()
        .map(|timed| timed.at)
        .chain([setup.latency, setup.until]);
    if let Some(time) = times.into_iter().find(|time| *time < 0.0) {
        return Err(Error::NegativeTime(time));
    }

    let script = (0..)
        .zip(&setup.actions)
        .map(|(index, timed)| Ok((timed.at, setup.resolve(index, &timed.action)?)));
    let script: Vec<_> = script.collect::<Result<_, Error>>()?;

    let cluster = Cluster {
        seq_kv: setup.seq_kv,
        ..scene::cluster(setup.node_count, setup.latency, setup.seed)
    };
    let played = scene::play(subject, cluster, |player| {
        for (at, action) in script {
            player.schedule(at, action);
        }
        player.run_until(setup.until);
    });
    let ((), recording) = played.map_err(Error::Subject)?;

    Ok(Trace {
        messages: messages(&recording),
        states: states(&recording),
        replies: replies(&recording),
    })
}

impl Setup {
    /// Replaces the names in an action by numbers. The client of a request has the number of its action.
    fn resolve(&self, index: u32, action: &Action) -> Result<scene::Action, Error> {
        Ok(match action {
            Action::Request { request, node } => {
                decode_request(&request.to_string())
                    .request
                    .map_err(Error::Request)?;
                scene::Action::Request {
                    client: index,
                    node: self.node(node)?,
                    body: request.clone(),
                }
            }
            Action::Cut { cut } => scene::Action::Cut(self.link(cut)?),
            Action::Heal { heal } => scene::Action::Heal(self.link(heal)?),
            Action::Kill { kill } => scene::Action::Kill(self.node(kill)?),
            Action::Restart { restart } => scene::Action::Restart(self.node(restart)?),
        })
    }

    fn node(&self, name: &str) -> Result<u16, Error> {
        match name.parse() {
            Ok(Endpoint::Node(node)) if node < self.node_count => Ok(node),
            _ => Err(Error::UnknownNode(name.to_owned())),
        }
    }

    fn link(&self, [one, other]: &[String; 2]) -> Result<Link, Error> {
        let is_store = |name: &str| Service::from_name(name).is_some();
        Ok(match (is_store(one), is_store(other)) {
            (false, true) => Link::Stores(self.node(one)?),
            (true, false) => Link::Stores(self.node(other)?),
            _ => {
                let one = self.node(one)?;
                let other = self.node(other)?;
                Link::Nodes(one.min(other), one.max(other))
            }
        })
    }
}

fn messages(recording: &Recording) -> Vec<Message> {
    let send_events = recording
        .trace
        .iter()
        .filter(|event| event.kind == TraceKind::Sent);
    let convert = |(message, event): (&scene::Message, &quipu_sim::TraceEvent)| {
        let (kind, uses_label) = match (message.from, message.to) {
            (Endpoint::Node(_), Endpoint::Node(_)) => ("peer", !message.is_verbatim),
            (Endpoint::Client(_), _) => ("request", false),
            (_, Endpoint::Client(_)) => ("reply", false),
            _ => ("service", message.body()["type"] == "error"),
        };
        Message {
            from: message.from.to_string(),
            to: message.to.to_string(),
            sent: message.sent,
            arrived: message.arrived,
            body: if uses_label {
                label_to_body(&event.label)
            } else {
                message.body().clone()
            },
            kind,
        }
    };

    recording
        .messages
        .iter()
        .zip(send_events)
        .map(convert)
        .collect()
}

/// Wraps the trace label of a message in a body, with the label's first word as its type.
fn label_to_body(label: &str) -> Json {
    let kind = label.split([' ', ':']).next().unwrap_or_default();
    json!({ "type": kind, "text": label })
}

/// The state of a store after each change, and the crashes of nodes.
fn states(recording: &Recording) -> Vec<State> {
    let mut stores: BTreeMap<Endpoint, BTreeMap<String, Json>> = BTreeMap::new();
    let states = recording.trace.iter().filter_map(|event| {
        let state = match &event.kind {
            TraceKind::Crashed => Json::Null,
            TraceKind::Observed(observation) if observation.changed => {
                let (KvRequest::Write { key, value }
                | KvRequest::CompareAndSwap { key, to: value, .. }) = &observation.request
                else {
                    return None;
                };
                let store = stores.entry(event.from).or_default();
                store.insert(key.to_string(), json!(value));
                json!(store)
            }
            _ => return None,
        };
        Some(State {
            node: event.from.to_string(),
            at: 1000.0 * event.at.as_secs_f64(),
            state,
        })
    });
    states.collect()
}

/// The replies that reached clients, in the order of arrival.
fn replies(recording: &Recording) -> Vec<Answered> {
    let replies = recording.messages.iter().filter_map(|message| {
        let Endpoint::Client(request) = message.to else {
            return None;
        };
        Some(Answered {
            request,
            at: message.arrived?,
            body: message.body().clone(),
        })
    });

    let mut replies: Vec<_> = replies.collect();
    replies.sort_by(|one, other| one.at.total_cmp(&other.at));
    replies
}
