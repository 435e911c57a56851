//! The operations that a handler can use.

use std::cell::{RefCell, RefMut};
use std::rc::Rc;
use std::time::Duration;

use serde_json::{Value, json};

use crate::node::{Node, Sender};
use crate::{Error, Result, Store, random};

/// The node, its state `S`, and the sender of the event that is being handled. Cloning it is cheap.
pub struct Context<S = ()> {
    node: Rc<Node>,
    state: Rc<RefCell<S>>,
    sender: Option<Sender>,
}

impl<S: 'static> Context<S> {
    pub(crate) fn new(node: Rc<Node>, state: Rc<RefCell<S>>, sender: Option<Sender>) -> Self {
        Self { node, state, sender }
    }

    /// Logs the error that ended the handler, and answers its request.
    pub(crate) fn report(&self, error: &Error) {
        let text = format!("not caught: {error}");
        eprintln!("{text}");
        if self.sender.as_ref().is_some_and(|sender| sender.request.is_some()) {
            // Code 13 leaves open whether the request was carried out.
            self.reply(json!({"type": "error", "code": 13, "text": text}));
        }
    }

    /// The name of this node.
    pub fn me(&self) -> &str {
        &self.node.identity().me
    }

    /// The names of all nodes.
    pub fn nodes(&self) -> &[String] {
        &self.node.identity().nodes
    }

    /// The names of all other nodes.
    pub fn peers(&self) -> &[String] {
        &self.node.identity().peers
    }

    /// The sender of the event. It is empty for `start` and `timer`.
    pub fn from(&self) -> &str {
        self.sender.as_ref().map_or("", |sender| &sender.name)
    }

    /// Borrows the node's memory, which is lost when the node crashes.
    ///
    /// # Panics
    /// If it is still borrowed. Let the borrow end before an `.await`, because other handlers run there.
    #[track_caller]
    pub fn state(&self) -> RefMut<'_, S> {
        self.state.try_borrow_mut().expect(
            "The state is still borrowed. Drop the result of `cx.state()` before the next `.await` or `cx.state()`",
        )
    }

    /// Answers the sender of the event.
    ///
    /// # Panics
    /// If the event is `start` or `timer`.
    #[track_caller]
    pub fn reply(&self, body: Value) {
        let sender = self.sender.as_ref().expect("The events `start` and `timer` have no sender to reply to");
        self.node.reply(sender, body);
    }

    /// Sends a message to another node. It may be lost, late or duplicated.
    pub fn send(&self, to: &str, body: Value) {
        self.node.send(to, body);
    }

    /// Sends a request to a node or a service, and waits a second for its reply.
    pub async fn call(&self, to: &str, body: Value) -> Result<Value> {
        self.node.call(to, body).await
    }

    /// Returns the store `seq-kv`, `lin-kv` or `lww-kv`.
    pub fn kv(&self, service: &str) -> Store {
        Store::new(Rc::clone(&self.node), service)
    }

    /// Delivers the event `{"type": "timer", "name": name}` once, after a delay of at least a millisecond.
    pub fn after(&self, delay: Duration, name: &str) {
        let (node, body) = (Rc::clone(&self.node), json!({"type": "timer", "name": name}));
        self.spawn(async move {
            node.scheduler.sleep(delay).await;
            node.post(None, body);
        });
    }

    /// Waits for at least a millisecond. Other events are handled meanwhile.
    pub async fn sleep(&self, delay: Duration) {
        self.node.scheduler.sleep(delay).await;
    }

    /// Runs `work` concurrently with the handler.
    pub fn spawn(&self, work: impl Future<Output = ()> + 'static) {
        self.node.scheduler.spawn(work);
    }

    /// The time since the node started. Unlike `Instant` and `SystemTime`, it follows virtual time.
    pub fn now(&self) -> Duration {
        self.node.scheduler.now()
    }

    /// Returns a number in [0, 1). In virtual time, the seed determines it.
    pub fn random(&self) -> f64 {
        (random::next() >> 11) as f64 / (1_u64 << 53) as f64
    }
}

// A derived implementation would require `S: Clone`.
impl<S> Clone for Context<S> {
    fn clone(&self) -> Self {
        Self { node: Rc::clone(&self.node), state: Rc::clone(&self.state), sender: self.sender.clone() }
    }
}
