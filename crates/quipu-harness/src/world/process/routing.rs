//! Routes messages from a line on a node's stdout over the network to their receiver.
//!
//! Bodies are kept as text. Of a message between two nodes, only the envelope is parsed, unless the run is traced.

use std::sync::Arc;

use quipu_maelstrom::{
    Body, LineError, body_text, decode_body, decode_kv_request, parse_raw_line, write_raw_line,
};
use quipu_node::{Service, Time, Value};
use quipu_sim::{DeliveryOutcome, Endpoint, Envelope, Intent, TraceEvent, TraceKind};

use super::mistakes::{hint, quoted};
use super::probing::Probing;
use super::world::ProcessWorld;
use crate::history::MistakeKind;
use crate::world::answer_body;
use crate::world::{World, label};

/// The body of a message and the sender that it names.
///
/// Partitions, latency and counts depend on the actual sender. The receiver sees the name that the sender gave, as in
/// Maelstrom, where a node may forward a client's request under the client's name.
#[derive(Clone, Debug)]
pub(super) struct Payload {
    src: Endpoint,
    pub(super) body: Arc<str>,
}

/// The reason why a line is not delivered.
enum Rejection {
    /// A mistake, with a description.
    Mistake(MistakeKind, String),
    /// The harness had paused the node while its client waited, so the late reply is not a mistake.
    Excused,
}

impl ProcessWorld {
    /// Checks a line of a node's stdout and sends its message. Once a node has used up its budget of messages, that is
    /// a mistake, and only its messages to clients are still sent.
    pub(super) fn on_line(&mut self, node: u16, incarnation: usize, text: &str) {
        let now = self.now();
        if let Some(probing) = &mut self.probing
            && probing.intercept(now, text, &self.trace)
        {
            return;
        }

        let state = &mut self.nodes[usize::from(node)].incarnations[incarnation];
        state.lines += 1;
        if state.is_ignored || self.network.is_silenced(Endpoint::Node(node)) {
            return;
        }

        let number = state.lines;
        let example = |detail: &str| {
            let shown = quoted(text);
            // An empty line cannot be shown.
            let shown = if shown.is_empty() {
                shown
            } else {
                format!(": {shown}")
            };
            format!("line {number} of its stdout: {detail}{shown}")
        };

        if !text.trim_start().starts_with('{') {
            // The error is determined only if it will be reported, because there may be millions of these lines.
            let detail = || {
                parse_raw_line(text)
                    .err()
                    .map_or_else(String::new, |error| error.to_string())
            };
            let describe = || example(&format!("{}{}", detail(), hint(text)));
            return self.reject(node, incarnation, MistakeKind::Garbage, describe);
        }

        match self.parse_envelope(node, text) {
            Ok((to, payload)) => {
                let me = Endpoint::Node(node);
                if payload.src != me {
                    let swapped = if to == me {
                        "; are src and dest swapped?"
                    } else {
                        ""
                    };
                    let names = &self.config.names;
                    let src = names.of(payload.src);
                    let me = names.of(me);
                    let detail = format!("its `src` is {src} instead of {me}{swapped}");
                    self.mistakes
                        .record(node, MistakeKind::WrongSource, || example(&detail));
                }

                if to.is_client()
                    || self
                        .budget
                        .spend(node, payload.body.len(), now.since(Time::ZERO))
                {
                    self.post(now, me, to, payload);
                } else {
                    let detail =
                        || format!("the limit was reached after {:.1} s", now.as_secs_f64());
                    self.mistakes
                        .record(node, MistakeKind::Flood, || example(&detail()));
                }
            }
            Err(Rejection::Mistake(kind, detail)) => {
                self.reject(node, incarnation, kind, || example(&detail));
            }
            Err(Rejection::Excused) => {}
        }
    }

    /// Records the mistake of a line that is not delivered. If the node is still initializing, its `init` fails. With
    /// `like_maelstrom`, all further output of this incarnation is ignored.
    fn reject(
        &mut self,
        node: u16,
        incarnation: usize,
        kind: MistakeKind,
        example: impl FnOnce() -> String,
    ) {
        self.mistakes.record(node, kind, example);
        self.nodes[usize::from(node)].incarnations[incarnation].is_ignored =
            self.config.like_maelstrom;
        self.give_up_init(node);
    }

    /// Parses a line into the receiver and the payload of its message, or returns the reason why it is not delivered.
    fn parse_envelope(&self, node: u16, line: &str) -> Result<(Endpoint, Payload), Rejection> {
        let message = parse_raw_line(line).map_err(|error| match error {
            LineError::Empty | LineError::NotJson { .. } | LineError::NotAnObject { .. } => {
                Rejection::Mistake(MistakeKind::Garbage, format!("{error}{}", hint(line)))
            }
            LineError::Missing { .. }
            | LineError::ExtraKey { .. }
            | LineError::WrongType { .. } => {
                Rejection::Mistake(MistakeKind::MalformedMessage, error.to_string())
            }
        })?;

        let src = self.find_endpoint(&message.src).ok_or_else(|| {
            let detail = format!("its `src`, {}, is unknown", quoted(&message.src));
            Rejection::Mistake(MistakeKind::MalformedMessage, detail)
        })?;
        match self.find_endpoint(&message.dest) {
            Some(to) => Ok((
                to,
                Payload {
                    src,
                    body: message.body.into(),
                },
            )),
            None => Err(self.unknown_destination(node, &message.dest, &message.body)),
        }
    }

    /// The node, service or client of that name, if it is on the network.
    fn find_endpoint(&self, name: &str) -> Option<Endpoint> {
        let endpoint = self.config.names.find(name)?;
        let is_connected = match endpoint {
            Endpoint::Node(node) => node < self.config.node_count,
            Endpoint::Client(client) => self.clients.is_connected(client),
            Endpoint::Service(_) => true,
        };
        is_connected.then_some(endpoint)
    }

    /// Classifies a message to a destination that is not on the network: a late reply, a second `init_ok`, or an
    /// unknown name.
    fn unknown_destination(&self, node: u16, dest: &str, body: &str) -> Rejection {
        let client = match dest.parse() {
            Ok(Endpoint::Client(client)) => Some(client),
            _ => None,
        };
        let in_reply_to = quipu_maelstrom::in_reply_to(body);
        let Some(departed) =
            client.and_then(|client| self.clients.find_departed(client, in_reply_to))
        else {
            let has_left = client.is_some_and(|client| self.clients.has_left(client));
            let is_init_ok =
                |body: Body| body.get("type").and_then(Value::as_text) == Some("init_ok");
            if has_left && decode_body(body).is_ok_and(is_init_ok) {
                let detail = format!(
                    "{dest} already had its init_ok; if a library answers init, your handler must not reply too"
                );
                return Rejection::Mistake(MistakeKind::SecondInitOk, detail);
            }

            let detail = match client {
                Some(_) if has_left => format!("{dest} has left the network"),
                _ => format!("{} is unknown", quoted(dest)),
            };
            return Rejection::Mistake(MistakeKind::UnknownDestination, detail);
        };

        let pending = &departed.pending;
        if self.nodes[usize::from(node)].was_paused_since(pending.sent_at) {
            return Rejection::Excused;
        }
        let late = self.now().since(pending.sent_at).as_secs_f64();
        let waited = departed.closed_at.since(pending.sent_at).as_secs_f64();
        let detail = format!(
            "answers {pending} of {dest} {late:.3} s after it was asked; the client had given up after {waited:.3} s"
        );
        Rejection::Mistake(MistakeKind::LateReply, detail)
    }

    /// Sends a message from the harness itself.
    pub(super) fn send(&mut self, now: Time, from: Endpoint, to: Endpoint, body: Body) {
        self.send_text(now, from, to, &body_text(body));
    }

    /// Like [`Self::send`], with the body as JSON text.
    pub(super) fn send_text(&mut self, now: Time, from: Endpoint, to: Endpoint, body: &str) {
        self.post(
            now,
            from,
            to,
            Payload {
                src: from,
                body: body.into(),
            },
        );
    }

    /// Puts a message on the network. If the run is traced, also records the message and its body.
    fn post(&mut self, now: Time, from: Endpoint, to: Endpoint, payload: Payload) {
        let copy = self.config.trace.then(|| Arc::clone(&payload.body));
        let id = self.network.send(now, from, to, payload);
        if let Some(body) = copy {
            self.bodies.keep(
                id,
                &body,
                matches!((from, to), (Endpoint::Node(_), Endpoint::Node(_))),
            );
            let kind = TraceKind::Sent;
            let label = label(from, to, &body);
            self.trace.push(TraceEvent {
                at: now,
                id,
                from,
                to,
                kind,
                label,
            });
        }
    }

    /// Traces a message that has left the network, and delivers it unless it was lost.
    pub(super) fn on_passage(&mut self, now: Time, passage: DeliveryOutcome<Payload>) {
        match passage {
            DeliveryOutcome::Delivered(envelope) => {
                let kind = if envelope.copy {
                    TraceKind::Duplicated
                } else {
                    TraceKind::Received
                };
                self.trace_passage(now, &envelope, kind);
                match envelope.to {
                    Endpoint::Node(node) => self.deliver_to_node(now, node, &envelope),
                    Endpoint::Service(service) => self.deliver_to_service(now, service, &envelope),
                    Endpoint::Client(client) => self.deliver_to_client(now, client, &envelope),
                }
            }
            DeliveryOutcome::Lost { envelope, cause } => {
                self.trace_passage(now, &envelope, TraceKind::Lost(cause));
            }
        }
    }

    /// Writes a message to a node's stdin. Drops it if the node is down.
    fn deliver_to_node(&mut self, now: Time, node: u16, envelope: &Envelope<Payload>) {
        let initialising = self.initialising.contains_key(&node);
        let Some(slot) = self.nodes.get_mut(usize::from(node)) else {
            return;
        };
        let (Some(process), Some(current)) = (&slot.process, slot.incarnations.last_mut()) else {
            return;
        };

        if envelope.from.is_client() && !initialising {
            if current.request_count == 0 {
                current.first_request_at = now;
            }
            current.request_count += 1;
        }

        let Payload { src, body } = &envelope.payload;
        let mut line = Vec::with_capacity(body.len() + 64);
        let names = &self.config.names;
        write_raw_line(
            &mut line,
            envelope.id,
            &names.of(*src),
            &names.of(envelope.to),
            body,
        );

        process.tail().on_input();
        if self.probing.is_some() && !initialising {
            let [before, after] = Probing::requests(self.trace.len() - 1, &names.of(envelope.to));
            for line in [before, line, after] {
                process.write(line);
            }
        } else {
            process.write(line);
        }
    }

    /// Executes a request to a service and sends the answer. A request that the service does not understand gets no
    /// answer, and is recorded as a mistake.
    fn deliver_to_service(&mut self, now: Time, service: Service, envelope: &Envelope<Payload>) {
        let text = &envelope.payload.body;
        let body = decode_body(text);
        let request = body
            .as_ref()
            .ok()
            .and_then(|body| decode_kv_request(service, body));
        let (Ok(body), Some(request)) = (&body, request) else {
            if let Endpoint::Node(node) = envelope.from {
                let reason = body
                    .err()
                    .map_or_else(String::new, |reason| format!(" ({reason})"));
                let example = || {
                    format!(
                        "{service} never answers such a request{reason}: {}",
                        quoted(text)
                    )
                };
                self.mistakes
                    .record(node, MistakeKind::UnknownServiceRequest, example);
            }
            return;
        };

        let served = self
            .services
            .handle(service, envelope.from, &request, Intent::Unknown);
        let from = Endpoint::Service(service);
        if let Some(observation) = served.observation {
            let label = observation.to_string();
            self.trace.push(TraceEvent {
                at: now,
                id: envelope.id,
                from,
                to: envelope.from,
                kind: TraceKind::Observed(observation),
                label,
            });
        }

        if let Some(answer) = served.answer {
            let in_reply_to = body.get("msg_id").unwrap_or(&Value::Null);
            self.send(
                now,
                from,
                envelope.from,
                answer_body(&answer, served.refusal.as_deref(), in_reply_to),
            );
        }
    }

    fn trace_passage(&mut self, at: Time, envelope: &Envelope<Payload>, kind: TraceKind) {
        if self.config.trace {
            let &Envelope { id, from, to, .. } = envelope;
            let label = label(from, to, &envelope.payload.body);
            self.trace.push(TraceEvent {
                at,
                id,
                from,
                to,
                kind,
                label,
            });
        }
    }
}
