//! Each node raises only its own count. The counter is the sum. Needs the crate `quipu-maelstrom`.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use quipu_maelstrom::{Cx, Event, Node, PeerMessage, Reply, Request, Timer, Value, serve};

const ROUND: Duration = Duration::from_millis(200);

#[derive(Default)]
struct Counter {
    counts: BTreeMap<String, i128>,
}

impl Counter {
    fn tell(&self, cx: &mut Cx<'_>) {
        let counts = self.counts.iter().map(|(node, count)| (node.as_str(), Value::Int(*count)));
        let content = Value::map(counts);
        let peers: Vec<_> = cx.peers().cloned().collect();
        for peer in peers {
            cx.send(&peer, PeerMessage::Custom { content: content.clone() });
        }
    }

    fn answer(&mut self, cx: &Cx<'_>, request: Request) -> Reply {
        match request {
            Request::Add(delta) => {
                *self.counts.entry(cx.me().to_string()).or_default() += i128::from(delta);
                Reply::AddOk
            }
            Request::Read => Reply::Counter(self.counts.values().sum()),
            other => Reply::not_served(&other),
        }
    }
}

impl Node for Counter {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Start { .. } => cx.set_timer(ROUND, Timer::Round(0)),
            Event::Timer(timer) => {
                self.tell(cx);
                cx.set_timer(ROUND, timer);
            }
            Event::Peer { message: PeerMessage::Custom { content: Value::Map(counts) }, .. } => {
                for (node, count) in counts.iter() {
                    let mine = self.counts.entry(node.to_string()).or_default();
                    *mine = (*mine).max(count.as_int().unwrap_or(0));
                }
            }
            Event::Request { from, request } => {
                let reply = self.answer(cx, request);
                cx.reply(from, reply);
            }
            _ => {}
        }
    }
}

fn main() -> ExitCode {
    serve(|_| Box::new(Counter::default()))
}
