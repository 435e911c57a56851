//! The errors of a run's clients: a reply that cannot be understood, and a failed set-up request.

use std::fmt;

use quipu_maelstrom::{BodyError, MalformedReply, ReplyShape};
use quipu_node::Reply;

use super::Mistake;

/// A reply that its client cannot understand. The operation is indeterminate.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum ReplyError {
    /// A node's reply does not have the documented fields.
    #[error("{0}")]
    Malformed(MalformedReply),
    /// The body of a node's reply cannot be parsed.
    #[error("cannot be read: {reason}: {body}")]
    Unreadable {
        /// The defect of the body.
        reason: BodyError,
        /// The body.
        body: String,
    },
    /// A server's answer has the wrong RESP type.
    #[error("an answer of the wrong form: {detail}")]
    WrongType {
        /// The message of the Redis client.
        detail: String,
    },
    /// A server's answer to `EXEC` has the wrong length.
    #[error("an answer of the wrong form: EXEC returned {answers} answers for {commands} commands")]
    AnswerCount {
        /// The number of answers.
        answers: usize,
        /// The number of commands in the transaction.
        commands: usize,
    },
    /// No Redis command has a reply of this shape.
    #[error("an answer of the wrong form: no command is answered with {0:?}")]
    UnsupportedShape(ReplyShape),
}

/// The error of a run that could not begin, because a node did not answer the workload's set-up request correctly. The
/// only such request is broadcast's `topology`.
#[derive(Clone, Debug, PartialEq)]
pub struct SetupError {
    /// The protocol mistakes of all nodes so far, which often explain the error.
    pub mistakes: Vec<Mistake>,
    /// The reason.
    pub kind: SetupErrorKind,
}

/// The reason for a [`SetupError`].
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum SetupErrorKind {
    /// A node answered with something other than `topology_ok`.
    #[error("n{node} answered topology with {reply}")]
    WrongReply {
        /// The node.
        node: u16,
        /// Its reply.
        reply: Box<Reply>,
    },
    /// A node's reply is malformed.
    #[error("n{node}: {error}")]
    MalformedReply {
        /// The node.
        node: u16,
        /// The defect of its reply.
        error: ReplyError,
    },
    /// A node did not answer in time.
    #[error("n{node} did not answer topology within 5 s")]
    Timeout {
        /// The node.
        node: u16,
    },
    /// A node made a mistake after which Maelstrom ignores it.
    #[error("Maelstrom ignores the node after such a line")]
    IgnoredNode,
}

impl fmt::Display for SetupError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for mistake in &self.mistakes {
            writeln!(f, "{mistake}")?;
        }
        write!(f, "{}", self.kind)
    }
}

impl std::error::Error for SetupError {}
