//! The simplest replica: a log of the clients' changes, each sent once to other nodes.
//!
//! It serves sets and counters. It is correct if it sends to every peer and no message is lost.

use quipu_node::{Cx, Event, NodeId, PeerMessage, Reply, Request, Value};

/// Handles an event: logs the changes of clients, sends them to the nodes that `to` returns, and answers reads with
/// `read`.
pub(crate) fn replicate(
    log: &mut Vec<Value>,
    cx: &mut Cx<'_>,
    event: Event,
    to: fn(&Cx<'_>) -> Vec<NodeId>,
    read: fn(&[Value]) -> Reply,
) {
    match event {
        Event::Request { from, request } => {
            let (entry, reply) = match request {
                Request::Broadcast(message) => (Some(message), Reply::BroadcastOk),
                Request::AddElement(element) => (Some(element), Reply::AddOk),
                Request::Add(delta) => (Some(Value::from(delta)), Reply::AddOk),
                Request::Topology(_) => (None, Reply::TopologyOk),
                Request::Read => (None, read(log)),
                other => (None, Reply::not_served(&other)),
            };

            if let Some(entry) = entry {
                for node in to(cx) {
                    cx.send(
                        &node,
                        PeerMessage::Custom {
                            content: entry.clone(),
                        },
                    );
                }
                log.push(entry);
            }

            cx.reply(from, reply);
        }
        Event::Peer {
            message: PeerMessage::Custom { content },
            ..
        } => log.push(content),
        _ => {}
    }
}

/// Every other node.
pub(crate) fn every_peer(cx: &Cx<'_>) -> Vec<NodeId> {
    cx.peers().cloned().collect()
}

/// The last of the other nodes.
pub(crate) fn last_peer(cx: &Cx<'_>) -> Vec<NodeId> {
    cx.peers().last().cloned().into_iter().collect()
}

/// No node.
pub(crate) fn nobody(_: &Cx<'_>) -> Vec<NodeId> {
    Vec::new()
}

/// The elements of the log, as a set's reply.
pub(crate) fn list(log: &[Value]) -> Reply {
    Reply::Elements(log.into())
}

/// All numbers up to the highest in the log.
pub(crate) fn up_to_the_highest(log: &[Value]) -> Reply {
    let highest = log.iter().filter_map(Value::as_int).max();
    Reply::Elements((0..=highest.unwrap_or(-1)).map(Value::Int).collect())
}

/// The sum of the log, as a counter's reply.
pub(crate) fn sum(log: &[Value]) -> Reply {
    Reply::Counter(log.iter().filter_map(Value::as_int).sum())
}
