//! Steps a state machine: a built-in node, or a learner's source in the browser.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use quipu_maelstrom::{
    decode_answer, decode_body, decode_init, decode_request, encode_kv_request, encode_reply,
};
use quipu_node::{
    Effect, Event, Identity, KvError, NodeHost, NodeId, PeerMessage, PendingRpcs, REPLY_WITHIN,
    ReplyTo, Rng, RpcId, Time, Timer, Value,
};
use quipu_sim::Endpoint;

use super::{Instance, Launcher, Message, Output, Start, Stopped};
use crate::world::MakeNode;

/// Starts state machines, and translates between their events and JSON.
#[derive(Clone)]
pub struct Simulated {
    make: MakeNode,
    take_error: Rc<dyn Fn() -> Option<String>>,
    /// The messages that nodes have sent each other, by their JSON.
    peer_messages: Rc<RefCell<BTreeMap<Arc<str>, PeerMessage>>>,
    /// The seed of all nodes, if they are [untimed](Self::untimed).
    untimed_seed: Option<u64>,
}

impl std::fmt::Debug for Simulated {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Simulated").finish_non_exhaustive()
    }
}

impl Simulated {
    /// Nodes that `make` creates.
    pub fn new(make: MakeNode) -> Self {
        Self::interpreted(make, || None)
    }

    /// Nodes in which nothing happens just because time has passed. A step without a message fires one timer, and a
    /// request times out when it gets that error. A node's clock then jumps to the deadline. All nodes use `seed`.
    pub fn untimed(make: MakeNode, seed: u64) -> Self {
        Self {
            untimed_seed: Some(seed),
            ..Self::new(make)
        }
    }

    /// Nodes that run in an interpreter. `take_error` returns and clears the interpreter's error after each step.
    pub fn interpreted(make: MakeNode, take_error: impl Fn() -> Option<String> + 'static) -> Self {
        Self {
            make,
            take_error: Rc::new(take_error),
            peer_messages: Rc::default(),
            untimed_seed: None,
        }
    }
}

impl Launcher for Simulated {
    fn launch(&self, start: Start) -> Result<Box<dyn Instance>, Stopped> {
        Ok(Box::new(Machine {
            launcher: self.clone(),
            start,
            host: None,
            rpcs: PendingRpcs::default(),
            timers: Vec::new(),
            clock: start.at,
            untimed_rpcs: BTreeMap::new(),
            records: 0,
            sent: Vec::new(),
        }))
    }

    fn reads_error_texts(&self) -> bool {
        self.untimed_seed.is_none()
    }
}

/// One running state machine.
struct Machine {
    launcher: Simulated,
    start: Start,
    /// `None` until `init` has arrived.
    host: Option<NodeHost>,
    rpcs: PendingRpcs,
    /// The timers in the order in which they fire.
    timers: Vec<(Time, Timer)>,
    /// The time of an untimed node.
    clock: Time,
    /// The open requests of an untimed node, with their deadlines.
    untimed_rpcs: BTreeMap<RpcId, Time>,
    /// The number of persisted records. They are durable at once.
    records: u64,
    /// The messages of the current step.
    sent: Vec<Message>,
}

impl Instance for Machine {
    fn step(&mut self, now: Time, input: Option<&Message>) -> Result<Output, Stopped> {
        if self.launcher.untimed_seed.is_some() {
            self.step_untimed(input);
        } else {
            self.fire_timers(now);
            if let Some(event) = input.and_then(|message| self.event(now, message)) {
                self.handle(now, event);
            }
        }
        if let Some(error) = (self.launcher.take_error)() {
            return Err(Stopped::Crashed(format!("fails: {error}")));
        }

        let timer = self.timers.first().map(|(at, _)| *at);
        Ok(Output {
            sent: std::mem::take(&mut self.sent),
            deadline: timer.into_iter().chain(self.rpcs.next_deadline()).min(),
        })
    }
}

impl Machine {
    fn step_untimed(&mut self, input: Option<&Message>) {
        let event = match input {
            Some(message) => self.event(self.clock, message),
            None if self.timers.is_empty() => None,
            None => {
                let (at, timer) = self.timers.remove(0);
                self.clock = self.clock.max(at);
                Some(Event::Timer(timer))
            }
        };
        if let Some(event) = event {
            self.handle(self.clock, event);
        }
    }

    /// Fires the timers that are due. A timer that these set fires in a later step, even if it has no delay.
    fn fire_timers(&mut self, now: Time) {
        let due = self.timers.partition_point(|(at, _)| *at <= now);
        for (_, timer) in self.timers.drain(..due).collect::<Vec<_>>() {
            self.handle(now, Event::Timer(timer));
        }
        while let Some(question) = self.rpcs.pop_expired(now) {
            let result = Err(KvError::Unknown("no answer in time".into()));
            self.handle(now, Event::Answer { question, result });
        }
    }

    /// The event for a message. `None` if the node does not wait for it.
    fn event(&mut self, now: Time, message: &Message) -> Option<Event> {
        match message.src {
            Endpoint::Client(_) if self.host.is_none() => self.initialize(message),
            Endpoint::Client(_) => {
                let incoming = decode_request(&message.body);
                let from = ReplyTo {
                    client: message.src.to_string().into(),
                    msg_id: incoming.msg_id?,
                    deadline: now + REPLY_WITHIN,
                };
                let request = incoming.request.ok()?;
                Some(Event::Request { from, request })
            }
            Endpoint::Service(_) => {
                let (number, result) = decode_answer(&message.body)?;
                let question = RpcId(u64::try_from(number).ok()?);
                let deadline = self.untimed_rpcs.remove(&question);
                if let (Some(deadline), Err(KvError::Unknown(_))) = (deadline, &result) {
                    self.clock = self.clock.max(deadline);
                }
                let is_awaited = self.rpcs.remove(question) || deadline.is_some();
                if is_awaited && result == Err(KvError::PreconditionFailed) {
                    self.host
                        .as_mut()?
                        .note_error_text(&ErrorText(&message.body));
                }
                is_awaited.then_some(Event::Answer { question, result })
            }
            Endpoint::Node(_) => {
                let known = self.launcher.peer_messages.borrow();
                Some(Event::Peer {
                    from: NodeId::new(message.src.to_string()),
                    message: known.get(&message.body)?.clone(),
                })
            }
        }
    }

    /// Creates the node, and answers `init`.
    fn initialize(&mut self, message: &Message) -> Option<Event> {
        let (msg_id, init) = decode_init(&message.body).ok()?;
        let seed = self.launcher.untimed_seed;
        let mut rng = Rng::new(seed.unwrap_or_else(|| self.start.seed()));
        let offset = seed.map_or_else(|| rng.below(1000), |_| self.start.node.into());
        let identity = Identity {
            me: init.node,
            nodes: init.nodes,
            // Later starts have larger boot numbers, as they do in the simulator.
            boot: self.start.at.as_nanos() + 1 + offset,
        };
        self.host = Some(NodeHost::new((self.launcher.make)(), identity, rng));

        let body = format!(r#"{{"type":"init_ok","in_reply_to":{msg_id}}}"#);
        self.send(&message.src.to_string(), body.into());
        Some(Event::Start {
            recovered: Vec::new(),
        })
    }

    fn handle(&mut self, now: Time, event: Event) {
        let mut effects = Vec::new();
        if let Some(host) = &mut self.host {
            host.step(now, event, &mut effects);
        }

        let records_before = self.records;
        for effect in effects {
            self.apply(now, effect);
        }
        if self.records > records_before {
            let records = self.records;
            self.handle(now, Event::Durable { records });
        }
    }

    fn apply(&mut self, now: Time, effect: Effect) {
        match effect {
            Effect::Persist(_) => self.records += 1,
            Effect::Send { to, message } => {
                let body = match &message {
                    PeerMessage::Custom {
                        content: Value::Text(body),
                    } if body.starts_with('{') => Arc::clone(body),
                    _ => json(|out| serde_json::to_writer(out, &message)),
                };
                self.send(to.as_str(), Arc::clone(&body));
                let mut known = self.launcher.peer_messages.borrow_mut();
                known.insert(body, message);
            }
            Effect::Reply { to, reply } => {
                self.send(&to.client, json(|out| encode_reply(&reply, to.msg_id, out)));
            }
            Effect::Ask {
                question,
                service,
                request,
                timeout,
            } => {
                if self.launcher.untimed_seed.is_some() {
                    self.untimed_rpcs.insert(question, now + timeout);
                } else {
                    self.rpcs.insert(question, now + timeout);
                }
                let number = i64::try_from(question.0).unwrap_or(i64::MAX);
                let body = json(|out| encode_kv_request(&request, number, out));
                self.send(service.name(), body);
            }
            Effect::SetTimer { after, timer } => {
                let at = now + after;
                let position = self.timers.partition_point(|(other, _)| *other <= at);
                self.timers.insert(position, (at, timer));
            }
        }
    }

    /// Sends a message. As in the simulator, one to an unknown name is lost.
    fn send(&mut self, dest: &str, body: Arc<str>) {
        if let Ok(dest) = dest.parse() {
            let src = Endpoint::Node(self.start.node);
            self.sent.push(Message { src, dest, body });
        }
    }
}

/// Displays the field `text` of a body. Most nodes ignore it, so the body is parsed only then.
struct ErrorText<'a>(&'a str);

impl std::fmt::Display for ErrorText<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let body = decode_body(self.0).unwrap_or_default();
        f.write_str(
            body.get("text")
                .and_then(Value::as_text)
                .unwrap_or_default(),
        )
    }
}

/// The JSON that `write` produces, or an empty object if JSON cannot represent the value.
fn json(write: impl FnOnce(&mut Vec<u8>) -> Result<(), serde_json::Error>) -> Arc<str> {
    let mut bytes = Vec::new();
    match write(&mut bytes) {
        Ok(()) => String::from_utf8_lossy(&bytes).into(),
        Err(_) => "{}".into(),
    }
}
