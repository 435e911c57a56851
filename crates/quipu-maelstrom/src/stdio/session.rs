//! The stdin/stdout runtime without clock, threads and streams: one node from `init` to the end of its input.
//!
//! A session receives lines and the time, and collects output. It keeps the runtime's side of the contract (see
//! [`Node`]):
//! - It answers `init` and creates the node.
//! - It delays [`Event::Start`] until the first valid message after `init`. Only such a message proves that all other
//!   nodes have been initialised. Under Maelstrom, a message to a node that has not been initialised has an unknown
//!   destination, and silences the sender for good. A node that has recovered records starts after a second at most.
//! - It times out every unanswered RPC and drops late answers.
//! - It drops the node's messages to unknown nodes, and its replies after their deadlines.
//!
//! A session does no file I/O. With [`Session::with_records`], it returns the records that the node persists, and the
//! caller must make them durable before it writes any output. Otherwise records count as durable at once and are lost
//! with the process.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use quipu_node::{
    Effect, Event, Identity, KvError, Node, NodeHost, NodeId, PendingRpcs, REPLY_WITHIN, Record,
    Reply, ReplyTo, Rng, RpcId, Service, Time, Timer,
};

use super::error::{InputError, OutputError, Rejection};
use crate::fields::{RawEnvelope, is_json};
use crate::reply::encode_reply;
use crate::request::{Init, decode_init, decode_request};
use crate::service::{decode_answer, encode_kv_request};

/// A node and its runtime. The node is created when `init` arrives.
pub struct Session<M> {
    make: Option<M>,
    seed: u64,
    mix_name: bool,
    keeps_records: bool,
    running: Option<Running>,
    /// The number of input lines so far, for error messages.
    lines: u64,
    output: Vec<u8>,
    log: String,
}

impl<M: FnOnce(&Identity) -> Box<dyn Node>> Session<M> {
    /// Creates a session whose node is created by `make`. The node's randomness, including its boot number, depends
    /// only on `seed` and, with `mix_name`, on the node's name.
    pub fn new(make: M, seed: u64, mix_name: bool) -> Self {
        Self {
            make: Some(make),
            seed,
            mix_name,
            keeps_records: false,
            running: None,
            lines: 0,
            output: Vec::new(),
            log: String::new(),
        }
    }

    /// Enables durable records. See [`Session::take_records`].
    pub fn with_records(mut self) -> Self {
        self.keeps_records = true;
        self
    }

    /// The node's name, once `init` has arrived.
    pub fn node(&self) -> Option<&NodeId> {
        self.running
            .as_ref()
            .map(|running| &running.host.identity().me)
    }

    /// Sets the records that were durable before this start. Must be called after `init` and before the next line.
    pub fn recover(&mut self, records: Vec<Record>) {
        if let Some(running) = &mut self.running {
            running.recovered = records;
        }
    }

    /// Takes the records that must be durable before any output is written. Call [`Session::synced`] once they are.
    pub fn take_records(&mut self) -> Vec<Record> {
        self.running
            .as_mut()
            .map(|running| std::mem::take(&mut running.records))
            .unwrap_or_default()
    }

    /// Notifies the node that all records taken so far are durable. In response, it may persist further ones.
    pub fn synced(&mut self, now: Time) {
        if let Some(running) = &mut self.running {
            let taken = running.persisted - running.records.len() as u64;
            running.events.push_back(Event::Durable { records: taken });
            running.run_events(now, &mut self.output, &mut self.log);
        }
    }

    /// Handles everything that is due at `now`, and then one line of input. The deadline of a request counts from
    /// `arrived`. An invalid line is reported in [`Session::log`].
    pub fn line(&mut self, arrived: Time, now: Time, line: &[u8]) {
        self.advance(now);
        self.lines += 1;
        if let Err(error) = self.handle_line(arrived, now, line) {
            // Writing to a string cannot fail.
            let _ = writeln!(self.log, "input line {}: {error}", self.lines);
        }
    }

    /// Fires the timers and expires the RPCs that are due.
    pub fn advance(&mut self, now: Time) {
        if let Some(running) = &mut self.running {
            running.advance(now, &mut self.output, &mut self.log);
        }
    }

    /// The time at which [`Session::advance`] must be called next. `None` if no timer or RPC is pending.
    pub fn next_due(&self) -> Option<Time> {
        self.running.as_ref().and_then(Running::next_due)
    }

    /// The output: whole lines. The caller writes and clears it.
    pub fn output(&mut self) -> &mut Vec<u8> {
        &mut self.output
    }

    /// Returns true if there is output, log or records to write.
    pub fn has_output(&self) -> bool {
        let has_records = self
            .running
            .as_ref()
            .is_some_and(|running| !running.records.is_empty());
        !self.output.is_empty() || !self.log.is_empty() || has_records
    }

    /// The log: whole lines. The caller writes and clears it.
    pub fn log(&mut self) -> &mut String {
        &mut self.log
    }

    fn handle_line(&mut self, arrived: Time, now: Time, line: &[u8]) -> Result<(), InputError> {
        let text = std::str::from_utf8(line).map_err(InputError::NotUtf8)?;
        let envelope = serde_json::from_str::<RawEnvelope<'_>>(text).map_err(|error| {
            if is_json(text) {
                InputError::NotAMessage(error)
            } else {
                InputError::NotJson(error)
            }
        })?;

        match &mut self.running {
            Some(running) => {
                running.handle_message(arrived, now, &envelope, &mut self.output, &mut self.log)
            }
            None => self.init(now, &envelope),
        }
    }

    /// Handles a message that arrives before the node exists. Only `init` is accepted.
    fn init(&mut self, now: Time, envelope: &RawEnvelope<'_>) -> Result<(), InputError> {
        let body = envelope.body.get();
        let incoming = decode_request(body);
        if !matches!(&incoming.request, Ok(request) if request.kind() == "init") {
            return Err(InputError::BeforeInit);
        }

        match decode_init(body) {
            Ok((msg_id, init)) => {
                let make = self.make.take().ok_or(InputError::InitAfterFailure)?;
                let mut running = Running::new(make, init, self.seed, self.mix_name);
                running.keeps_records = self.keeps_records;
                running.initialized_at = now;

                let ok = Reply::Custom {
                    kind: "init_ok".into(),
                    fields: quipu_node::Value::Null,
                };
                running.write_reply(&envelope.src.0, msg_id, &ok, &mut self.output)?;
                self.running = Some(running);
                Ok(())
            }
            Err(malformed) => {
                if let Some(msg_id) = incoming.msg_id {
                    let prefix = line_prefix(&envelope.dest.0);
                    write_line(&mut self.output, &prefix, &envelope.src.0, |out| {
                        encode_reply(&malformed.to_reply(), msg_id, out)
                    })?;
                }
                Err(InputError::MalformedInit(malformed))
            }
        }
    }
}

impl<M> std::fmt::Debug for Session<M> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Session")
            .field("lines", &self.lines)
            .finish_non_exhaustive()
    }
}

/// The time that a restarted node leaves its peers to receive their own `init`.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// A node after `init`.
struct Running {
    host: NodeHost,
    /// True once the node has received [`Event::Start`].
    started: bool,
    initialized_at: Time,
    /// The beginning of every line that the node writes: `{"src":"n1","dest":`.
    prefix: Vec<u8>,
    /// All nodes by name, including this one.
    peers: BTreeMap<Arc<str>, NodeId>,
    rpcs: PendingRpcs,
    /// The message number of RPC 0. It is drawn from the seed, so that a late answer to an earlier process does not
    /// match an RPC of this process. It repeats if a seed is reused.
    rpc_base: i64,
    timers: BTreeMap<(Time, u64), Timer>,
    /// The number of timers set so far. It orders timers that are due at the same time.
    timers_set: u64,
    keeps_records: bool,
    /// The records that were durable before this start.
    recovered: Vec<Record>,
    /// The records that must be made durable.
    records: Vec<Record>,
    /// The number of records that the node has persisted since its start.
    persisted: u64,
    /// The events that the node has not handled yet.
    events: VecDeque<Event>,
    /// Reused between steps to save allocations.
    effects: Vec<Effect>,
}

impl Running {
    fn new(
        make: impl FnOnce(&Identity) -> Box<dyn Node>,
        init: Init,
        seed: u64,
        mix_name: bool,
    ) -> Self {
        let seed = if mix_name {
            seed_for_name(seed, init.node.as_str())
        } else {
            seed
        };
        let mut rng = Rng::new(seed);
        let boot = rng.next_u64() >> 1;
        // Below 2^52, so that every JSON library represents the number exactly.
        let rpc_base = rng.below(1 << 32).cast_signed() << 20;

        let peers = init
            .nodes
            .iter()
            .map(|node| (node.to_text(), node.clone()))
            .collect();
        let identity = Identity {
            me: init.node,
            nodes: init.nodes,
            boot,
        };
        let prefix = line_prefix(identity.me.as_str());
        let node = make(&identity);

        Self {
            host: NodeHost::new(node, identity, rng),
            started: false,
            initialized_at: Time::ZERO,
            prefix,
            peers,
            rpcs: PendingRpcs::default(),
            rpc_base,
            timers: BTreeMap::new(),
            timers_set: 0,
            keeps_records: false,
            recovered: Vec::new(),
            records: Vec::new(),
            persisted: 0,
            events: VecDeque::new(),
            effects: Vec::new(),
        }
    }

    /// Passes one message to the node, after [`Event::Start`] if it is the first.
    fn handle_message(
        &mut self,
        arrived: Time,
        now: Time,
        envelope: &RawEnvelope<'_>,
        out: &mut Vec<u8>,
        log: &mut String,
    ) -> Result<(), InputError> {
        let event = self.decode_event(arrived, now, envelope, out)?;
        self.start();
        self.events.extend(event);
        self.run_events(now, out, log);
        Ok(())
    }

    /// Queues [`Event::Start`], unless the node has received it.
    fn start(&mut self) {
        if !self.started {
            self.started = true;
            let recovered = std::mem::take(&mut self.recovered);
            self.events.push_back(Event::Start { recovered });
        }
    }

    /// The time at which a node with recovered records starts even without a message. After a restart of all nodes,
    /// none may come, and the records would never reach the peers.
    fn restart_due(&self) -> Option<Time> {
        let has_restarted = !self.started && !self.recovered.is_empty();
        has_restarted.then(|| self.initialized_at + RESTART_DELAY)
    }

    /// Converts a message to an event, and closes the RPC that it answers, if any. Returns `None` for an answer to no
    /// pending RPC. A malformed request or a second `init` is answered with an error in `out`, and rejected. A request
    /// whose deadline has passed is rejected without an answer.
    fn decode_event(
        &mut self,
        arrived: Time,
        now: Time,
        envelope: &RawEnvelope<'_>,
        out: &mut Vec<u8>,
    ) -> Result<Option<Event>, InputError> {
        let src = &*envelope.src.0;
        let body = envelope.body.get();
        let reject = |reason| InputError::Rejected {
            src: src.into(),
            reason,
        };

        // The sender determines the kind of message: a peer, a service, or else a client.
        if let Some(from) = self.peers.get(src) {
            let message = serde_json::from_str(body)
                .map_err(|error| reject(Rejection::MalformedPeerMessage(error)))?;
            return Ok(Some(Event::Peer {
                from: from.clone(),
                message,
            }));
        }

        if Service::from_name(src).is_some() {
            let (msg_id, result) =
                decode_answer(body).ok_or_else(|| reject(Rejection::NotAnAnswer))?;
            let question = RpcId(msg_id.wrapping_sub(self.rpc_base).cast_unsigned());
            // An RPC that is not open was answered before, has expired, or belongs to an earlier process.
            if !self.rpcs.remove(question) {
                return Ok(None);
            }
            return Ok(Some(Event::Answer { question, result }));
        }

        let incoming = decode_request(body);
        let msg_id = incoming
            .msg_id
            .ok_or_else(|| reject(Rejection::MissingMsgId))?;
        let deadline = arrived + REPLY_WITHIN;
        if deadline < now {
            return Err(reject(Rejection::Expired { msg_id }));
        }

        match incoming.request {
            Ok(request) if request.kind() == "init" => {
                self.write_reply(src, msg_id, &Reply::not_served(&request), out)?;
                Err(reject(Rejection::SecondInit))
            }
            Ok(request) => {
                let from = ReplyTo {
                    client: src.into(),
                    msg_id,
                    deadline,
                };
                Ok(Some(Event::Request { from, request }))
            }
            Err(malformed) => {
                self.write_reply(src, msg_id, &malformed.to_reply(), out)?;
                Err(reject(Rejection::MalformedRequest(malformed)))
            }
        }
    }

    /// Fires due timers and expires RPCs in the order of their times. At equal times, timers come first.
    fn advance(&mut self, now: Time, out: &mut Vec<u8>, log: &mut String) {
        if self.restart_due().is_some_and(|at| at <= now) {
            self.start();
            self.run_events(now, out, log);
        }

        loop {
            let timer_at = self.timers.first_key_value().map(|(&(at, _), _)| at);
            let expiry_at = self.rpcs.next_deadline();
            let is_timer_next =
                timer_at.is_some_and(|at| at <= now && expiry_at.is_none_or(|expiry| at <= expiry));

            let event = if is_timer_next && let Some((_, timer)) = self.timers.pop_first() {
                Event::Timer(timer)
            } else if let Some(question) = self.rpcs.pop_expired(now) {
                let result = Err(KvError::Unknown("no answer in time".into()));
                Event::Answer { question, result }
            } else {
                return;
            };

            self.events.push_back(event);
            self.run_events(now, out, log);
        }
    }

    fn next_due(&self) -> Option<Time> {
        let timer = self.timers.first_key_value().map(|(&(at, _), _)| at);
        [timer, self.rpcs.next_deadline(), self.restart_due()]
            .into_iter()
            .flatten()
            .min()
    }

    /// Passes the waiting events to the node and carries out its effects, until no event is left.
    fn run_events(&mut self, now: Time, out: &mut Vec<u8>, log: &mut String) {
        while let Some(event) = self.events.pop_front() {
            let mut effects = std::mem::take(&mut self.effects);
            self.host.step(now, event, &mut effects);

            let persisted_before = self.persisted;
            for effect in effects.drain(..) {
                if let Err(error) = self.apply_effect(now, effect, out) {
                    let _ = writeln!(log, "not written: {error}");
                }
            }
            self.effects = effects;

            // Without a file, records count as durable at once.
            if self.persisted > persisted_before && !self.keeps_records {
                self.events.push_back(Event::Durable {
                    records: self.persisted,
                });
            }
        }
    }

    fn apply_effect(
        &mut self,
        now: Time,
        effect: Effect,
        out: &mut Vec<u8>,
    ) -> Result<(), OutputError> {
        match effect {
            Effect::Persist(record) => {
                self.persisted += 1;
                if self.keeps_records {
                    self.records.push(record);
                }
            }
            Effect::Send { to, message } => {
                if !self.peers.contains_key(to.as_str()) {
                    return Err(OutputError::UnknownNode(to));
                }
                write_line(out, &self.prefix, to.as_str(), |out| {
                    serde_json::to_writer(out, &message)
                })?;
            }
            Effect::Reply { to, reply } => {
                if to.deadline < now {
                    return Err(OutputError::LateReply {
                        client: to.client.to_string(),
                        msg_id: to.msg_id,
                    });
                }
                self.write_reply(&to.client, to.msg_id, &reply, out)?;
            }
            Effect::Ask {
                question,
                service,
                request,
                timeout,
            } => {
                self.rpcs.insert(question, now + timeout);
                let msg_id = self.rpc_base.wrapping_add(question.0.cast_signed());
                write_line(out, &self.prefix, service.name(), |out| {
                    encode_kv_request(&request, msg_id, out)
                })?;
            }
            Effect::SetTimer { after, timer } => {
                self.timers_set += 1;
                self.timers.insert((now + after, self.timers_set), timer);
            }
        }
        Ok(())
    }

    fn write_reply(
        &self,
        client: &str,
        msg_id: i64,
        reply: &Reply,
        out: &mut Vec<u8>,
    ) -> Result<(), OutputError> {
        write_line(out, &self.prefix, client, |out| {
            encode_reply(reply, msg_id, out)
        })
    }
}

/// The beginning of every line from `name`.
fn line_prefix(name: &str) -> Vec<u8> {
    format!("{{\"src\":{},\"dest\":", serde_json::Value::from(name)).into_bytes()
}

/// Appends one message, or nothing if its body cannot be written.
fn write_line(
    out: &mut Vec<u8>,
    prefix: &[u8],
    dest: &str,
    body: impl FnOnce(&mut Vec<u8>) -> serde_json::Result<()>,
) -> Result<(), OutputError> {
    let before = out.len();
    out.extend_from_slice(prefix);
    let written = serde_json::to_writer(&mut *out, dest).and_then(|()| {
        out.extend_from_slice(b",\"body\":");
        body(out)
    });

    match written {
        Ok(()) => out.extend_from_slice(b"}\n"),
        Err(_) => out.truncate(before),
    }
    written.map_err(|error| OutputError::Encode {
        dest: dest.into(),
        error,
    })
}

/// Derives a different seed for each name, with FNV-1a.
fn seed_for_name(seed: u64, name: &str) -> u64 {
    name.bytes()
        .fold(seed ^ 0xcbf2_9ce4_8422_2325, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
        })
}
