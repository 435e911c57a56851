//! The world of built-in nodes: the simulator, in virtual time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quipu_maelstrom::{ReplyShape, body_text, encode_kv_request, encode_reply, encode_request};
use quipu_node::{PeerMessage, Request, RpcId, Time, Value};
use quipu_sim::{
    Distribution, Fault, Latency, Message, NetworkConfig, NetworkStats, PlacedFault, Probes,
    SeqKvModel, Services, Sim, SimConfig, TraceEvent,
};

use super::answer_body;
use super::{Arrival, MakeNode, World, label};
use crate::history::{Bodies, LatencyDistribution, Mistake, MistakeKind, Options, SeqKv};

/// The world of built-in nodes: [`Sim`], in virtual time.
pub struct VirtualWorld {
    sim: Sim,
}

/// The beginning of the messages of nodes that speak JSON.
const JSON_PREFIX: &str = "{\"";

impl VirtualWorld {
    /// Creates a simulated cluster of nodes made by `make`. `trace` records every message, for stories and diagrams.
    pub fn new(options: &Options, seed: u64, make: &MakeNode, trace: bool) -> Self {
        let config = SimConfig {
            nodes: options.node_count,
            network: network_config(options, Duration::from_secs_f64(options.hop / 1000.0)),
            seq_kv: seq_kv_model(options.seq_kv),
            trace,
            ..SimConfig::default()
        };
        Self::with_config(config, seed, make)
    }

    /// Creates a simulated cluster with properties that options of a test do not have, such as slow disks.
    pub fn with_config(config: SimConfig, seed: u64, make: &MakeNode) -> Self {
        let make = Arc::clone(make);
        Self {
            sim: Sim::new(config, seed, Box::new(move || make())),
        }
    }

    /// Takes the trace, and replaces each label that is a whole JSON body.
    fn take_relabelled_trace(&mut self, relabel: fn(&TraceEvent) -> String) -> Vec<TraceEvent> {
        let mut trace = self.sim.take_trace();
        for event in trace
            .iter_mut()
            .filter(|event| event.label.starts_with(JSON_PREFIX))
        {
            event.label = relabel(event);
        }
        trace
    }
}

/// The network configuration for the options. `hop` is the mean time to handle a message.
pub fn network_config(options: &Options, hop: Duration) -> NetworkConfig {
    let distribution = match options.latency_dist {
        LatencyDistribution::Constant => Distribution::Constant,
        LatencyDistribution::Uniform => Distribution::Uniform,
        LatencyDistribution::Exponential => Distribution::Exponential,
    };
    let latency = Latency {
        mean: Duration::from_millis(options.latency),
        distribution,
    };
    NetworkConfig {
        latency,
        loss: options.loss,
        duplicate: options.duplicate,
        hop,
        ..NetworkConfig::default()
    }
}

/// The `seq-kv` model for the options.
pub const fn seq_kv_model(seq_kv: SeqKv) -> SeqKvModel {
    match seq_kv {
        SeqKv::Maelstrom => SeqKvModel::Maelstrom,
        SeqKv::Strict => SeqKvModel::Strict,
        SeqKv::Adversary => SeqKvModel::Adversary,
        SeqKv::Lazy => SeqKvModel::Lazy,
    }
}

impl World for VirtualWorld {
    fn is_virtual(&self) -> bool {
        true
    }

    fn now(&self) -> Time {
        self.sim.now()
    }

    fn request(
        &mut self,
        client: u32,
        node: u16,
        msg_id: i64,
        request: &Request,
        _shape: ReplyShape,
    ) {
        self.sim.request(client, node, msg_id, request.clone());
    }

    // The simulator's clients are never closed; the runner ignores replies to clients that it has closed.
    fn close_client(&mut self, _client: u32) {}

    fn run_until(&mut self, until: Time) -> Option<Arrival> {
        let reply = self.sim.run_until(until)?;
        Some(Arrival {
            client: reply.client,
            node: reply.node,
            msg_id: reply.msg_id,
            reply: Ok(reply.reply),
        })
    }

    fn inject(&mut self, fault: &Fault) {
        self.sim.inject(fault);
    }

    fn place(&mut self, fault: PlacedFault) {
        self.sim.place(fault);
    }

    fn struck_at(&self) -> Option<Time> {
        self.sim.struck_at()
    }

    fn send_as(&mut self, from: u16, to: u16, body: &str) {
        self.sim.send_as(
            from,
            to,
            PeerMessage::Custom {
                content: Value::text(body),
            },
        );
    }

    fn erase_disk(&mut self, node: u16) {
        self.sim.erase_disk(node);
    }

    fn advance_clock(&mut self, node: u16, by: Duration) {
        self.sim.advance_clock(node, by);
    }

    fn services(&mut self) -> Option<&mut Services> {
        Some(self.sim.services())
    }

    fn start_probing(&mut self, _shape: ReplyShape) {
        self.sim.start_probing();
    }

    fn take_probes(&mut self) -> Probes {
        self.sim.take_probes()
    }

    fn network_stats(&self) -> NetworkStats {
        self.sim.network_stats()
    }

    /// Takes the trace, and shortens JSON bodies to labels like those of child processes.
    fn take_trace(&mut self) -> Vec<TraceEvent> {
        self.take_relabelled_trace(|event| label(event.from, event.to, &event.label))
    }

    fn take_bare_trace(&mut self) -> Vec<TraceEvent> {
        self.take_relabelled_trace(|_| String::new())
    }

    fn take_bodies(&mut self) -> Bodies {
        let mut bodies = Bodies::default();
        for (id, message) in self.sim.take_messages() {
            match &message {
                Message::Peer(PeerMessage::Custom {
                    content: Value::Text(body),
                }) if body.starts_with(JSON_PREFIX) => {
                    bodies.keep(id, body, true);
                }
                _ => bodies.keep(id, &body_of(&message).into(), false),
            }
        }
        bodies
    }

    /// Reports late replies, the only mistake that a built-in node can make. The simulator does not deliver them.
    fn finish(&mut self) -> Vec<Mistake> {
        let mut mistakes: BTreeMap<u16, Mistake> = BTreeMap::new();
        for late in self.sim.late_replies() {
            let node = format!("n{}", late.node);
            let kind = MistakeKind::LateReply;
            let mistake = mistakes.entry(late.node).or_insert(Mistake {
                node,
                kind,
                count: 0,
                examples: Vec::new(),
            });

            mistake.count += 1;
            if mistake.examples.len() < 3 {
                let late_by = late.late_by.as_secs_f64();
                mistake.examples.push(format!(
                    "request {} of c{}, {late_by:.1} s late",
                    late.msg_id, late.client
                ));
            }
        }
        mistakes.into_values().collect()
    }
}

/// The body of a simulated message, as a child process would send it.
fn body_of(message: &Message) -> String {
    let number = |question: &RpcId| i64::try_from(question.0).unwrap_or(i64::MAX);
    let mut body = Vec::new();
    let written = match message {
        Message::Request { msg_id, request } => return body_text(encode_request(request, *msg_id)),
        Message::Reply { msg_id, reply } => encode_reply(reply, *msg_id, &mut body),
        Message::Peer(message) => serde_json::to_writer(&mut body, message),
        Message::Ask {
            question, request, ..
        } => encode_kv_request(request, number(question), &mut body),
        Message::Answer {
            question,
            result,
            refusal,
            ..
        } => {
            let in_reply_to = number(question).into();
            return body_text(answer_body(result, refusal.as_deref(), &in_reply_to));
        }
    };

    match written {
        Ok(()) => String::from_utf8(body).unwrap_or_default(),
        // The value cannot be written as JSON, for example an infinite number.
        Err(_) => "null".into(),
    }
}
