//! Single nodes that their caller steps by hand. The caller is then their network, their stores and their clock.
//!
//! A [`World`](super::World) decides by itself which message arrives next. The model checker must make that choice, so
//! it uses these traits instead. All messages are JSON, whatever the node is made of.

mod simulated;

use std::sync::Arc;

use quipu_node::{Rng, Time};
use quipu_sim::Endpoint;

pub use simulated::Simulated;

/// Starts nodes: a program in virtual time, or a state machine. A process whose clock runs cannot be stepped.
pub trait Launcher {
    /// Starts a node without memory and files. Its first message must be `init`.
    fn launch(&self, start: Start) -> Result<Box<dyn Instance>, Stopped>;

    /// False if the nodes see only the kind of a store's error, so that a search need not try each of its texts.
    fn reads_error_texts(&self) -> bool {
        true
    }

    /// Keeps the calling thread and its nodes on one core until the result is dropped, if that makes steps faster.
    fn pin(&self) -> Option<Box<dyn std::any::Any>> {
        None
    }
}

/// A running node. It ends when this value is dropped.
pub trait Instance {
    /// Sets the node's clock, delivers the message if there is one, and runs the node until it waits.
    fn step(&mut self, now: Time, input: Option<&Message>) -> Result<Output, Stopped>;

    /// Returns an excerpt of the lines that the node has written on stderr since the last call.
    fn take_stderr(&mut self) -> Vec<String> {
        Vec::new()
    }
}

/// One start of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Start {
    /// The number of the node.
    pub node: u16,
    /// The number of its earlier starts in the same execution.
    pub incarnation: u16,
    /// The time.
    pub at: Time,
}

impl Start {
    /// The seed of the node's random numbers. It is fixed, so that a program always gets the same verdict.
    pub(super) fn seed(self) -> u64 {
        Rng::new(u64::from(self.node) << 16 | u64::from(self.incarnation)).next_u64()
    }

    /// The `id` of the first line that the node receives. No two starts share an id.
    #[cfg(not(target_family = "wasm"))]
    pub(super) fn first_line_id(self) -> u64 {
        (u64::from(self.incarnation) * 100 + u64::from(self.node)) * 1_000_000
    }
}

/// A message of Maelstrom's protocol.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Message {
    /// The sender that it names. A node may forward a request under its client's name.
    pub src: Endpoint,
    /// The receiver.
    pub dest: Endpoint,
    /// A JSON object.
    pub body: Arc<str>,
}

/// The result of a step.
#[derive(Clone, Debug, Default)]
pub struct Output {
    /// The messages that the node has sent, in order.
    pub sent: Vec<Message>,
    /// The time of its next timer.
    pub deadline: Option<Time>,
}

/// The reason why a node takes no further step.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Stopped {
    /// The node's process has ended. The text is a clause about the node, such as `exits without any output`.
    #[error("{0}")]
    Exited(String),
    /// The node has broken the protocol. The text is a clause about the node.
    #[error("{0}")]
    Crashed(String),
    /// The node cannot be started or simulated, so nothing can be said about it.
    #[error("{0}")]
    Unusable(String),
}
