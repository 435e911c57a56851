//! One client that writes and reads with each method, in the simulator.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_node::nodes::{BuiltIn, Settings};
use quipu_node::{Node, Reply, Request, Rng, Value};
use quipu_sim::{ClientReply, Distribution, Latency, NetworkConfig, Sim, SimConfig};

use crate::toys::{READ_AFTER, Synchronous, TokenCounter};

/// The latency between nodes, and between node and store.
pub(super) const LATENCY: Duration = Duration::from_millis(20);
/// The number of adds in a session, and of reads.
pub(super) const OPERATIONS: u64 = 10;
const NODES: u16 = 3;

/// The method by which a session reads its own writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Method {
    /// No guarantee: each request goes to a random node.
    AnyNode,
    /// All requests go to the same node.
    Sticky,
    /// A read carries a causal token, and waits until its node has the writes in it.
    Token,
    /// A write waits until all nodes have it.
    Synchronous,
    /// Every operation goes through the key-value service, with the node `chain`.
    Linearizable,
}

impl Method {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::AnyNode => "ask any node",
            Self::Sticky => "sticky session",
            Self::Token => "causal token",
            Self::Synchronous => "synchronous replication",
            Self::Linearizable => "linearizable store",
        }
    }

    fn node(self) -> Box<dyn Node> {
        match self {
            Self::AnyNode | Self::Sticky => BuiltIn::Gossip.build(&Settings::default()),
            Self::Token => Box::new(TokenCounter::default()),
            Self::Synchronous => Box::new(Synchronous::default()),
            Self::Linearizable => BuiltIn::Chain.build(&Settings::default()),
        }
    }
}

/// The result of one session.
#[derive(Default)]
pub(super) struct Session {
    /// The number of reads that missed an acknowledged add of this session.
    pub(super) violations: u64,
    pub(super) write_millis: Vec<f64>,
    pub(super) read_millis: Vec<f64>,
}

impl Session {
    /// Adds and reads in turn, each at a random node or always at the same one.
    pub(super) fn run(method: Method, seed: u64) -> Self {
        let latency = Latency {
            mean: LATENCY,
            distribution: Distribution::Uniform,
        };
        let network = NetworkConfig {
            latency,
            ..NetworkConfig::default()
        };
        let config = SimConfig {
            nodes: NODES,
            network,
            ..SimConfig::default()
        };
        let mut sim = Sim::new(config, seed, Box::new(move || method.node()));
        let mut rng = Rng::new(seed ^ 0x5345_5353);

        let mut session = Self::default();
        let sticky_node = rng.below(NODES.into());
        let mut own_adds = 0;
        let mut token = None;
        for number in 0..2 * OPERATIONS {
            let node = if method == Method::Sticky {
                sticky_node
            } else {
                rng.below(NODES.into())
            };
            let request = match (number % 2, &token) {
                (0, _) => Request::Add(1),
                (_, Some(token)) => Request::Custom {
                    kind: READ_AFTER.into(),
                    fields: Value::clone(token),
                },
                _ => Request::Read,
            };

            let (reply, millis) = request_and_wait(&mut sim, node, number, request);
            match reply {
                Some(Reply::AddOk) => own_adds += 1,
                Some(Reply::Custom { fields, .. }) => {
                    own_adds += 1;
                    token = Some(merge_tokens(token.as_ref(), &fields));
                }
                Some(Reply::Counter(shown)) => {
                    session.violations += u64::from(shown < own_adds);
                    session.read_millis.push(millis);
                    continue;
                }
                _ => continue,
            }
            session.write_millis.push(millis);
        }
        session
    }
}

/// Merges two tokens. A node may not know the writes that another node has acknowledged.
fn merge_tokens(one: Option<&Value>, other: &Value) -> Value {
    let entries = |token: &Value| match token {
        Value::Map(entries) => (**entries).clone(),
        _ => BTreeMap::new(),
    };
    let mut all = one.map(entries).unwrap_or_default();
    for (node, count) in entries(other) {
        let known = all.get(&node).and_then(Value::as_int).unwrap_or(0);
        all.insert(node, Value::Int(known.max(count.as_int().unwrap_or(0))));
    }
    Value::map(all)
}

/// Sends a request and waits, at most as long as clients do. Returns the reply and its delay in milliseconds.
/// `number` is the request's `msg_id`.
fn request_and_wait(
    sim: &mut Sim,
    node: u64,
    number: u64,
    request: Request,
) -> (Option<Reply>, f64) {
    let began = sim.now();
    let number = i64::try_from(number).unwrap_or(i64::MAX);
    sim.request(0, u16::try_from(node).unwrap_or(0), number, request);

    let until = began + Duration::from_secs(5);
    while let Some(ClientReply { msg_id, reply, .. }) = sim.run_until(until) {
        if msg_id == number {
            return (Some(reply), sim.now().since(began).as_secs_f64() * 1000.0);
        }
    }
    (None, 5000.0)
}
