//! The report about a program that did something that cannot be simulated.

use std::cell::OnceCell;
use std::fmt;
use std::rc::Rc;

use quipu_node::Time;

use crate::history::StderrTail;

/// An *escape*: an action of a node that ends a run without a verdict, such as opening a socket or looping forever.
#[derive(Clone, Debug)]
pub struct Escape {
    /// The node.
    pub node: u16,
    /// The virtual time of the step.
    pub at: Time,
    /// A clause such as `it opened a socket`.
    pub cause: String,
    /// The message that the node was handling, if any.
    pub input: Option<String>,
    /// The node's last lines on stderr, if any.
    pub stderr_tail: Option<StderrTail>,
}

/// The first escape of a run. The scheduler sets it, and runs no node afterwards.
pub type EscapeSlot = Rc<OnceCell<Escape>>;

impl fmt::Display for Escape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "n{} cannot run in virtual time: {}",
            self.node, self.cause
        )?;
        write!(
            f,
            "this happened at {:.3} ms of virtual time",
            self.at.as_secs_f64() * 1000.0
        )?;
        if let Some(input) = &self.input {
            write!(f, ", after it received {input}")?;
        }
        self.stderr_tail
            .iter()
            .try_for_each(|stderr_tail| write!(f, "\n{stderr_tail}"))
    }
}
