//! The runtime of a node. It needs no changes: your code is in `src/main.rs`.
//!
//! [`run`] calls an async function for each event. All handlers share one thread, and another one runs only
//! while the current one waits at an `.await`. [`Context`] has everything that a handler can do. Write logs with
//! `eprintln!`, because stdout carries the messages.

mod context;
mod error;
mod node;
mod random;
mod scheduler;
mod stdio;
mod store;

use std::cell::RefCell;
use std::process;
use std::rc::Rc;

use serde::de::DeserializeOwned;

pub use context::Context;
pub use error::{Error, Result};
pub use store::Store;

use node::{Event, Node};

/// Calls `handle` for each event, until stdin ends. The node's state begins as `S::default()`.
///
/// The events are `{"type": "start"}`, `{"type": "timer", "name": …}` and the bodies of messages, decoded into `E`.
/// `E` may leave out `start`. Any other event that does not fit `E` ends the process. If the handler of a request
/// fails, the sender learns that the outcome is unknown.
pub fn run<S, E, F>(handle: fn(Context<S>, E) -> F)
where
    S: Default + 'static,
    E: DeserializeOwned,
    F: Future<Output = Result> + 'static,
{
    let served = stdio::open().and_then(|driver| {
        let node = Rc::new(Node::default());
        let state = Rc::new(RefCell::new(S::default()));
        driver.serve(&node, &|Event { sender, body }| {
            let event = match E::deserialize(&body) {
                Ok(event) => event,
                Err(_) if body["type"] == "start" => return,
                Err(error) => fail(&format!("The message {body} does not fit the type `Event`: {error}")),
            };
            let cx = Context::new(Rc::clone(&node), Rc::clone(&state), sender);
            let handler = handle(cx.clone(), event);
            node.scheduler.spawn(async move { handler.await.unwrap_or_else(|error| cx.report(&error)) });
        })
    });
    if let Err(error) = served {
        fail(&format!("The node cannot go on: {error}"));
    }
}

/// Ends the node because of a mistake in its program or its input.
fn fail(cause: &str) -> ! {
    eprintln!("{cause}");
    process::exit(1)
}
