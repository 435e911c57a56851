//! Nodes that forward all requests to the first node. They are unusual, but correct as long as no message is
//! duplicated.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_harness::world::MakeNode;
use quipu_maelstrom::{
    Body, Incoming, ReplyShape, check_reply, decode_request, encode_reply, encode_request,
    in_reply_to,
};
use quipu_node::{
    ChangeKind, Cx, Event, Node, NodeId, PeerMessage, Record, Reply, ReplyTo, Request, Value,
};

use crate::verdicts::store::{Serve, Store};

/// A node that forwards requests to the first node and returns its answers. The first node serves them with `serve`,
/// and persists them across kills.
pub(crate) fn central(serve: Serve) -> MakeNode {
    Arc::new(move || {
        Box::new(Central {
            store: Store::default(),
            serve,
            forwarded: BTreeMap::new(),
            last_msg_id: 0,
        })
    })
}

struct Central {
    store: Store,
    serve: Serve,
    /// The requests forwarded to the first node, by number.
    forwarded: BTreeMap<i64, ReplyTo>,
    /// The last number used. Each incarnation of this node uses different numbers.
    last_msg_id: i64,
}

/// The possible answers of the first node.
const SHAPES: [ReplyShape; 13] = [
    ReplyShape::Changed(ChangeKind::Add),
    ReplyShape::Changed(ChangeKind::Remove),
    ReplyShape::Changed(ChangeKind::Write),
    ReplyShape::Changed(ChangeKind::AddItem),
    ReplyShape::Changed(ChangeKind::SetQuantity),
    ReplyShape::Changed(ChangeKind::RemoveItem),
    ReplyShape::Changed(ChangeKind::Checkout),
    ReplyShape::Insert,
    ReplyShape::Delete,
    ReplyShape::ReadElements,
    ReplyShape::ReadSiblings,
    ReplyShape::ReadText,
    ReplyShape::ReadLines,
];

impl Central {
    /// Serves a request at the first node, and persists it unless it is a read.
    fn serve(&mut self, cx: &mut Cx<'_>, request: &Request) -> Reply {
        if *request != Request::Read {
            cx.persist(Record(encoded(request, 0).into_bytes()));
        }
        (self.serve)(&mut self.store, request)
    }

    /// Serves a peer's request, or returns the first node's answer to the client.
    fn receive(&mut self, cx: &mut Cx<'_>, from: &NodeId, text: &str) {
        let body: Body = serde_json::from_str(text).expect("a peer sends what it has encoded");

        if let Some(number) = in_reply_to(text) {
            let reply = SHAPES
                .iter()
                .find_map(|shape| check_reply(*shape, &body).ok());
            if let (Some(to), Some(reply)) = (self.forwarded.remove(&number), reply) {
                cx.reply(to, reply);
            }
        } else if let Incoming {
            msg_id: Some(number),
            request: Ok(request),
        } = decode_request(text)
        {
            let mut answer = Vec::new();
            let reply = self.serve(cx, &request);
            encode_reply(&reply, number, &mut answer).expect("it is plain data");
            send_text(cx, from, &String::from_utf8_lossy(&answer));
        }
    }
}

fn encoded(request: &Request, number: i64) -> String {
    serde_json::to_string(&encode_request(request, number)).expect("it is plain data")
}

fn send_text(cx: &mut Cx<'_>, to: &NodeId, text: &str) {
    cx.send(
        to,
        PeerMessage::Custom {
            content: Value::text(text),
        },
    );
}

impl Node for Central {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        let first = cx.nodes()[0].clone();
        match event {
            Event::Start { recovered } => {
                self.last_msg_id = i64::try_from(cx.boot() / 2).unwrap_or(0);
                // Replaying the requests in order gives the store's entries the same unique names again.
                for Record(bytes) in recovered {
                    if let Ok(request) = decode_request(&String::from_utf8_lossy(&bytes)).request {
                        (self.serve)(&mut self.store, &request);
                    }
                }
            }
            Event::Request { from, request } if *cx.me() == first => {
                let reply = self.serve(cx, &request);
                cx.reply(from, reply);
            }
            Event::Request { from, request } => {
                self.last_msg_id += 1;
                self.forwarded.insert(self.last_msg_id, from);
                send_text(cx, &first, &encoded(&request, self.last_msg_id));
            }
            Event::Peer {
                from,
                message:
                    PeerMessage::Custom {
                        content: Value::Text(text),
                    },
            } => {
                self.receive(cx, &from, &text);
            }
            _ => {}
        }
    }
}
