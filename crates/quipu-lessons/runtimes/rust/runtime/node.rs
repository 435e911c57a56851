//! Maelstrom's protocol: turns messages into events and replies, and encodes the messages to send.

use std::cell::{OnceCell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::scheduler::Scheduler;
use crate::{Error, Result};

/// The time that a call waits for its reply.
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// The content of `init`.
#[derive(Deserialize)]
pub struct Identity {
    #[serde(rename = "node_id")]
    pub me: String,
    #[serde(rename = "node_ids")]
    pub nodes: Vec<String>,
    #[serde(skip)]
    pub peers: Vec<String>,
}

/// The sender of a message, and its `msg_id` if it has one.
#[derive(Clone)]
pub struct Sender {
    pub name: String,
    pub request: Option<u64>,
}

/// A message, a timer or the start.
pub struct Event {
    pub sender: Option<Sender>,
    pub body: Value,
}

/// Everything that the handlers share, except the program's state.
#[derive(Default)]
pub struct Node {
    pub scheduler: Scheduler,
    identity: OnceCell<Identity>,
    events: RefCell<VecDeque<Event>>,
    outbox: RefCell<Vec<String>>,
}

impl Node {
    /// Sets the clock, takes at most one line of input, and runs until all handlers wait. Returns the lines to send.
    pub fn step(&self, now: Duration, line: Option<&str>, handle: &dyn Fn(Event)) -> io::Result<Vec<String>> {
        self.scheduler.advance(now);
        if let Some(line) = line {
            self.receive(line)
                .map_err(|error| io::Error::other(format!("`{line}` is not a message: {error}")))?;
        }
        // A peer's message can overtake `init`. It then stays in the queue.
        while self.identity.get().is_some() {
            self.scheduler.run();
            let Some(event) = self.events.borrow_mut().pop_front() else { break };
            handle(event);
        }
        Ok(self.outbox.take())
    }

    fn receive(&self, line: &str) -> serde_json::Result<()> {
        // The parser of `Value` is compiled in serde_json, which is optimized. A derived one would not be.
        let mut message: Value = line.parse()?;
        let src = String::deserialize(&message["src"])?;
        let body = message["body"].take();
        let sender = Sender { name: src, request: body["msg_id"].as_u64() };
        if let Some(call) = body["in_reply_to"].as_u64() {
            self.scheduler.finish(call, Some(body));
        } else if body["type"] == "init" {
            self.initialize(Identity::deserialize(body)?);
            self.reply(&sender, json!({"type": "init_ok"}));
        } else {
            self.post(Some(sender), body);
        }
        Ok(())
    }

    fn initialize(&self, mut identity: Identity) {
        identity.peers = identity.nodes.iter().filter(|node| **node != identity.me).cloned().collect();
        if self.identity.set(identity).is_ok() {
            self.events.borrow_mut().push_front(Event { sender: None, body: json!({"type": "start"}) });
        }
    }

    pub fn identity(&self) -> &Identity {
        self.identity.get().expect("handlers run only after `init`")
    }

    /// Queues an event for the handler.
    pub fn post(&self, sender: Option<Sender>, body: Value) {
        self.events.borrow_mut().push_back(Event { sender, body });
    }

    pub fn send(&self, to: &str, body: Value) {
        let [src, dest] = [self.identity().me.as_str(), to].map(Value::from);
        self.outbox.borrow_mut().push(format!(r#"{{"src":{src},"dest":{dest},"body":{body}}}"#));
    }

    pub fn reply(&self, sender: &Sender, mut body: Value) {
        if let Some(request) = sender.request {
            body["in_reply_to"] = request.into();
        }
        self.send(&sender.name, body);
    }

    pub async fn call(&self, to: &str, mut body: Value) -> Result<Value> {
        let id = self.scheduler.new_id();
        body["msg_id"] = id.into();
        self.send(to, body);
        match self.scheduler.wait(id, CALL_TIMEOUT).await {
            None => Err(Error::Timeout),
            Some(reply) if reply["type"] == "error" => Err(Error::from_reply(&reply)),
            Some(reply) => Ok(reply),
        }
    }
}
