//! A G-Counter for the workload `g-counter`. Each node counts its own adds and gossips that count.
//!
//! The argument `--volatile` introduces a bug: the node does not persist its count, so a crash loses adds.
//! The README shows how the simulator finds it.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use quipu_maelstrom::{
    Cx, Event, Node, NodeId, PeerMessage, Record, Reply, Request, ServeOptions, Timer, Value,
    serve_with,
};

const GOSSIP_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Default)]
struct Counter {
    is_volatile: bool,
    own: i128,
    /// The highest count received from each peer.
    peers: BTreeMap<NodeId, i128>,
}

impl Node for Counter {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Start { recovered } => {
                let last = recovered
                    .last()
                    .and_then(|record| record.0[..].try_into().ok());
                self.own = last.map_or(0, i128::from_le_bytes);
                self.gossip(cx);
            }
            Event::Request { from, request } => {
                let reply = self.serve(cx, &request);
                cx.reply(from, reply);
            }
            Event::Peer {
                from,
                message:
                    PeerMessage::Custom {
                        content: Value::Int(count),
                    },
            } => {
                let known = self.peers.entry(from).or_default();
                *known = count.max(*known);
            }
            Event::Timer(_) => self.gossip(cx),
            _ => {}
        }
    }
}

impl Counter {
    fn serve(&mut self, cx: &mut Cx<'_>, request: &Request) -> Reply {
        match request {
            Request::Add(delta) => {
                self.own += i128::from(*delta);
                if !self.is_volatile {
                    // The reply follows this call, so it is held back until the record is durable.
                    cx.persist(Record(self.own.to_le_bytes().to_vec()));
                }
                Reply::AddOk
            }
            Request::Read => Reply::Counter(self.own + self.peers.values().sum::<i128>()),
            other => Reply::not_served(other),
        }
    }

    /// Sends this node's count to all peers, and sets the timer for the next round.
    fn gossip(&self, cx: &mut Cx<'_>) {
        let peers: Vec<NodeId> = cx.peers().cloned().collect();
        for peer in &peers {
            cx.send(
                peer,
                PeerMessage::Custom {
                    content: Value::Int(self.own),
                },
            );
        }
        cx.set_timer(GOSSIP_INTERVAL, Timer::Round(0));
    }
}

fn main() -> ExitCode {
    let is_volatile = std::env::args().any(|argument| argument == "--volatile");
    // Each node starts in its own directory, which survives a crash.
    let options = ServeOptions {
        records_in: Some(".".into()),
        ..ServeOptions::default()
    };
    serve_with(&options, |_| {
        Box::new(Counter {
            is_volatile,
            ..Counter::default()
        })
    })
}
