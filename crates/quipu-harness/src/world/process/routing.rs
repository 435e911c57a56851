//! Routes messages from a line on a node's stdout over the network to their receiver.
//!
//! Bodies are kept as text. Of a message between two nodes, only the envelope is parsed.

use std::sync::Arc;

use quipu_maelstrom::{
    Body, LineError, body_text, decode_kv_request, encode_answer, parse_body, parse_raw_line,
    write_raw_line,
};
use quipu_node::{Service, Time, Value};
use quipu_sim::{Endpoint, Envelope, Intent, Passage, TraceEvent, TraceKind};

use super::mistakes::{hint, quoted};
use super::world::ProcessWorld;
use crate::history::MistakeKind;
use crate::world::{World, label};

/// The body of a message and the sender that it names.
///
/// Partitions, latency and counts depend on the actual sender. The receiver sees the name that the sender gave, as in
/// Maelstrom, where a node may forward a client's request under the client's name.
#[derive(Clone, Debug)]
pub(super) struct Letter {
    src: Endpoint,
    pub(super) body: Arc<str>,
}

/// The reason why a line is not delivered.
enum Refusal {
    /// A mistake, with a description.
    Mistake(MistakeKind, String),
    /// The harness had paused the node while its client waited, so the late reply is no mistake.
    Excused,
}

impl ProcessWorld {
    /// Checks a line of a node's stdout and sends its message.
    pub(super) fn take_line(&mut self, node: u16, life: usize, text: &str) {
        let state = &mut self.nodes[usize::from(node)].lives[life];
        state.lines += 1;
        if state.deaf {
            return;
        }
        let number = state.lines;
        let example = |problem: &str| {
            let shown = quoted(text);
            // An empty line cannot be shown.
            let shown = if shown.is_empty() {
                shown
            } else {
                format!(": {shown}")
            };
            format!("line {number} of its stdout: {problem}{shown}")
        };
        if !text.trim_start().starts_with('{') {
            // The problem is determined only if it will be reported, because there may be millions of these lines.
            let problem = || {
                parse_raw_line(text)
                    .err()
                    .map_or_else(String::new, |error| error.to_string())
            };
            let told = || example(&format!("{}{}", problem(), hint(text)));
            return self.refuse(node, life, MistakeKind::Garbage, told);
        }
        match self.address(node, text) {
            Ok((to, letter)) => {
                let me = Endpoint::Node(node);
                if letter.src != me {
                    let swapped = if to == me {
                        "; are src and dest swapped?"
                    } else {
                        ""
                    };
                    let names = &self.config.names;
                    let (src, me) = (names.of(letter.src), names.of(me));
                    let problem = format!("its `src` is {src} instead of {me}{swapped}");
                    self.mistakes
                        .note(node, MistakeKind::WrongSource, || example(&problem));
                }
                let now = self.now();
                if to.is_client()
                    || self
                        .budget
                        .spend(node, letter.body.len(), now.since(Time::ZERO))
                {
                    self.post(now, me, to, letter);
                } else {
                    let problem =
                        || format!("the limit was reached after {:.1} s", now.as_secs_f64());
                    self.mistakes
                        .note(node, MistakeKind::Flood, || example(&problem()));
                }
            }
            Err(Refusal::Mistake(kind, problem)) => {
                self.refuse(node, life, kind, || example(&problem));
            }
            Err(Refusal::Excused) => {}
        }
    }

    /// Records a line that is not delivered.
    fn refuse(
        &mut self,
        node: u16,
        life: usize,
        kind: MistakeKind,
        example: impl FnOnce() -> String,
    ) {
        self.mistakes.note(node, kind, example);
        self.nodes[usize::from(node)].lives[life].deaf = self.config.like_maelstrom;
        self.give_up_init(node);
    }

    /// The receiver of a line's message, or the reason why it is not delivered.
    fn address(&self, node: u16, line: &str) -> Result<(Endpoint, Letter), Refusal> {
        let message = parse_raw_line(line).map_err(|error| match error {
            LineError::Empty | LineError::NotJson { .. } | LineError::NotAnObject { .. } => {
                Refusal::Mistake(MistakeKind::Garbage, format!("{error}{}", hint(line)))
            }
            LineError::Missing { .. }
            | LineError::ExtraKey { .. }
            | LineError::WrongType { .. } => {
                Refusal::Mistake(MistakeKind::MalformedMessage, error.to_string())
            }
        })?;
        let src = self.find(&message.src).ok_or_else(|| {
            let problem = format!("its `src`, {}, is unknown", quoted(&message.src));
            Refusal::Mistake(MistakeKind::MalformedMessage, problem)
        })?;
        match self.find(&message.dest) {
            Some(to) => Ok((
                to,
                Letter {
                    src,
                    body: message.body.into(),
                },
            )),
            None => Err(self.nowhere(node, &message.dest, &message.body)),
        }
    }

    /// The node, service or client of that name, if it is on the network.
    fn find(&self, name: &str) -> Option<Endpoint> {
        let endpoint = self.config.names.find(name)?;
        let is_here = match endpoint {
            Endpoint::Node(node) => node < self.config.node_count,
            Endpoint::Client(client) => self.clients.is_here(client),
            Endpoint::Service(_) => true,
        };
        is_here.then_some(endpoint)
    }

    /// The reason why a destination does not exist.
    fn nowhere(&self, node: u16, dest: &str, body: &str) -> Refusal {
        let client = match dest.parse() {
            Ok(Endpoint::Client(client)) => Some(client),
            _ => None,
        };
        let in_reply_to = quipu_maelstrom::in_reply_to(body);
        let Some(gone) = client.and_then(|client| self.clients.gave_up_on(client, in_reply_to))
        else {
            let has_left = client.is_some_and(|client| self.clients.has_left(client));
            let is_init_ok =
                |body: Body| body.get("type").and_then(Value::as_text) == Some("init_ok");
            if has_left && parse_body(body).is_ok_and(is_init_ok) {
                let problem = format!(
                    "{dest} already had its init_ok; if a library answers init, your handler must not reply too"
                );
                return Refusal::Mistake(MistakeKind::SecondInitOk, problem);
            }
            let problem = match client {
                Some(_) if has_left => format!("{dest} has left the network"),
                _ => format!("{} is unknown", quoted(dest)),
            };
            return Refusal::Mistake(MistakeKind::UnknownDestination, problem);
        };
        let open = &gone.open;
        if self.nodes[usize::from(node)].was_paused_since(open.asked) {
            return Refusal::Excused;
        }
        let late = self.now().since(open.asked).as_secs_f64();
        let waited = gone.closed.since(open.asked).as_secs_f64();
        let problem = format!(
            "answers {open} of {dest} {late:.3} s after it was asked; the client had given up after {waited:.3} s"
        );
        Refusal::Mistake(MistakeKind::LateReply, problem)
    }

    /// Sends a message from the harness itself.
    pub(super) fn send(&mut self, now: Time, from: Endpoint, to: Endpoint, body: Body) {
        self.send_text(now, from, to, &body_text(body));
    }

    pub(super) fn send_text(&mut self, now: Time, from: Endpoint, to: Endpoint, body: &str) {
        self.post(
            now,
            from,
            to,
            Letter {
                src: from,
                body: body.into(),
            },
        );
    }

    fn post(&mut self, now: Time, from: Endpoint, to: Endpoint, letter: Letter) {
        let copy = self.config.trace.then(|| Arc::clone(&letter.body));
        let id = self.network.send(now, from, to, letter);
        if let Some(body) = copy {
            self.bodies.keep(
                id,
                &body,
                matches!((from, to), (Endpoint::Node(_), Endpoint::Node(_))),
            );
            let (kind, label) = (TraceKind::Sent, label(from, to, &body));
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

    pub(super) fn take_passage(&mut self, now: Time, passage: Passage<Letter>) {
        match passage {
            Passage::Delivered(envelope) => {
                let kind = if envelope.copy {
                    TraceKind::Duplicated
                } else {
                    TraceKind::Received
                };
                self.passed(now, &envelope, kind);
                match envelope.to {
                    Endpoint::Node(node) => self.hand_to_node(now, node, &envelope),
                    Endpoint::Service(service) => self.hand_to_service(now, service, &envelope),
                    Endpoint::Client(client) => self.hand_to_client(now, client, &envelope),
                }
            }
            Passage::Lost { envelope, cause } => {
                self.passed(now, &envelope, TraceKind::Lost(cause));
            }
        }
    }

    fn hand_to_node(&mut self, now: Time, node: u16, envelope: &Envelope<Letter>) {
        let initialising = self.initialising.contains_key(&node);
        let Some(place) = self.nodes.get_mut(usize::from(node)) else {
            return;
        };
        let (Some(process), Some(current)) = (&place.process, place.lives.last_mut()) else {
            return;
        };
        if envelope.from.is_client() && !initialising {
            current.first_asked = if current.asked == 0 {
                now
            } else {
                current.first_asked
            };
            current.asked += 1;
        }
        let Letter { src, body } = &envelope.payload;
        let mut line = Vec::with_capacity(body.len() + 64);
        let names = &self.config.names;
        write_raw_line(
            &mut line,
            envelope.id,
            &names.of(*src),
            &names.of(envelope.to),
            body,
        );
        process.write(line);
    }

    fn hand_to_service(&mut self, now: Time, service: Service, envelope: &Envelope<Letter>) {
        let text = &envelope.payload.body;
        let body = parse_body(text);
        let request = body
            .as_ref()
            .ok()
            .and_then(|body| decode_kv_request(service, body));
        let (Ok(body), Some(request)) = (&body, request) else {
            if let Endpoint::Node(node) = envelope.from {
                let why = body
                    .err()
                    .map_or_else(String::new, |why| format!(" ({why})"));
                let example = || {
                    format!(
                        "{service} never answers such a request{why}: {}",
                        quoted(text)
                    )
                };
                self.mistakes
                    .note(node, MistakeKind::UnknownServiceRequest, example);
            }
            return;
        };
        let served = self
            .services
            .handle(service, envelope.from, &request, Intent::Unknown);
        let from = Endpoint::Service(service);
        if let Some(observation) = served.observation {
            let label = observation.to_string();
            let (at, id, to) = (now, envelope.id, envelope.from);
            self.trace.push(TraceEvent {
                at,
                id,
                from,
                to,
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
                encode_answer(&answer, in_reply_to),
            );
        }
    }

    fn passed(&mut self, at: Time, envelope: &Envelope<Letter>, kind: TraceKind) {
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
