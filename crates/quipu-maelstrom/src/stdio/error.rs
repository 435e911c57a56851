//! The errors that a session writes to its log. None of them ends the session.
//!
//! A [`Session`](crate::Session) is a node together with its runtime.

use std::fmt;
use std::str::Utf8Error;

use quipu_node::NodeId;

use crate::request::MalformedRequest;

/// The reason why a line of input did not reach the node.
#[derive(Debug)]
pub(super) enum InputError {
    NotUtf8(Utf8Error),
    NotJson(serde_json::Error),
    /// The line is JSON, but lacks a valid `src`, `dest` or `body`.
    NotAMessage(serde_json::Error),
    BeforeInit,
    MalformedInit(MalformedRequest),
    /// An earlier `init` consumed the node's constructor but could not be answered, so no node can be created.
    InitAfterFailure,
    /// The line is a message, but its body was rejected.
    Rejected {
        src: String,
        reason: Rejection,
    },
    /// The runtime's own reply could not be written.
    Output(OutputError),
}

/// The reason why the body of a message was rejected after `init`.
#[derive(Debug)]
pub(super) enum Rejection {
    MalformedPeerMessage(serde_json::Error),
    /// A service's message has no `in_reply_to`.
    NotAnAnswer,
    MissingMsgId,
    /// The request's deadline passed while it waited in the input.
    Expired {
        msg_id: i64,
    },
    SecondInit,
    MalformedRequest(MalformedRequest),
}

/// The reason why a message was not written.
#[derive(Debug)]
pub(super) enum OutputError {
    UnknownNode(NodeId),
    /// The request's deadline has passed.
    LateReply {
        client: String,
        msg_id: i64,
    },
    /// The body cannot be written as JSON.
    Encode {
        dest: String,
        error: serde_json::Error,
    },
}

impl From<OutputError> for InputError {
    fn from(error: OutputError) -> Self {
        Self::Output(error)
    }
}

impl fmt::Display for InputError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotUtf8(error) => write!(f, "not UTF-8: {error}"),
            Self::NotJson(error) => write!(f, "not JSON: {error}"),
            Self::NotAMessage(error) => write!(f, "not a message: {error}"),
            Self::BeforeInit => f.write_str("came before `init`: ignored"),
            Self::MalformedInit(error) => error.fmt(f),
            Self::InitAfterFailure => Rejection::SecondInit.fmt(f),
            Self::Rejected { src, reason } => write!(f, "from {src}: {reason}"),
            Self::Output(error) => error.fmt(f),
        }
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MalformedPeerMessage(error) => error.fmt(f),
            Self::NotAnAnswer => f.write_str("not an answer to anything"),
            Self::MissingMsgId => f.write_str("a request without `msg_id`"),
            Self::Expired { msg_id } => {
                write!(f, "request {msg_id} waited too long, not carried out")
            }
            Self::SecondInit => f.write_str("a second `init`"),
            Self::MalformedRequest(error) => error.fmt(f),
        }
    }
}

impl fmt::Display for OutputError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnknownNode(to) => {
                write!(f, "message to {to}, which is not a node of this cluster")
            }
            Self::LateReply { client, msg_id } => {
                write!(f, "reply to request {msg_id} of {client}: too late")
            }
            Self::Encode { dest, error } => write!(f, "message to {dest}: {error}"),
        }
    }
}
