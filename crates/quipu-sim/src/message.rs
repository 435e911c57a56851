//! The content of messages in the simulated network.

use std::fmt;

use quipu_node::{Answer, KvError, KvRequest, PeerMessage, Reply, Request, RpcId};

use crate::services::RefusedSwap;

/// The content of a message.
#[derive(Clone, Debug, PartialEq)]
pub enum Message {
    /// A client's request to a node.
    Request {
        /// The client's number for it.
        msg_id: i64,
        /// The request.
        request: Request,
    },
    /// A node's reply to a client.
    Reply {
        /// The number of the request.
        msg_id: i64,
        /// The reply.
        reply: Reply,
    },
    /// A message between nodes.
    Peer(PeerMessage),
    /// A node's RPC to a service.
    Ask {
        /// The node's number for it.
        question: RpcId,
        /// The incarnation of the node: the number of its crashes so far.
        incarnation: u32,
        /// The RPC.
        request: KvRequest,
    },
    /// The service's answer.
    Answer {
        /// The number of the RPC.
        question: RpcId,
        /// The incarnation of the node that asked.
        incarnation: u32,
        /// The answer.
        result: Result<Answer, KvError>,
        /// The values of a refused swap.
        refusal: Option<Box<RefusedSwap>>,
    },
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Request { request, .. } => request.fmt(f),
            Self::Reply { reply, .. } => reply.fmt(f),
            Self::Peer(message) => message.fmt(f),
            Self::Ask { request, .. } => request.fmt(f),
            Self::Answer {
                result: Ok(answer), ..
            } => answer.fmt(f),
            Self::Answer {
                result: Err(error), ..
            } => write!(f, "error: {error}"),
        }
    }
}
