//! Each node sends all that it knows to a random peer. Needs the crate `quipu-maelstrom`.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use quipu_maelstrom::{Cx, Event, Node, PeerMessage, Reply, Request, Timer, Value, serve};

const ROUND: Duration = Duration::from_millis(100);

type Counts = BTreeMap<String, i128>;

#[derive(Default)]
struct Counter {
    up: Counts,
    down: Counts,
}

impl Counter {
    fn tell(&self, cx: &mut Cx<'_>) {
        let peers: Vec<_> = cx.peers().cloned().collect();
        if let Some(peer) = cx.rng().pick(&peers) {
            let content = Value::List([message(&self.up), message(&self.down)].into());
            cx.send(peer, PeerMessage::Custom { content });
        }
    }

    fn answer(&mut self, cx: &Cx<'_>, request: Request) -> Reply {
        match request {
            Request::Add(delta) => {
                let half = if delta > 0 { &mut self.up } else { &mut self.down };
                *half.entry(cx.me().to_string()).or_default() += i128::from(delta.unsigned_abs());
                Reply::AddOk
            }
            Request::Read => {
                Reply::Counter(self.up.values().sum::<i128>() - self.down.values().sum::<i128>())
            }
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
            Event::Peer { message: PeerMessage::Custom { content: Value::List(halves) }, .. } => {
                for (mine, theirs) in [&mut self.up, &mut self.down].into_iter().zip(halves.iter()) {
                    merge(mine, theirs);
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

fn message(counts: &Counts) -> Value {
    Value::map(counts.iter().map(|(node, count)| (node.as_str(), Value::Int(*count))))
}

fn merge(mine: &mut Counts, theirs: &Value) {
    let Value::Map(theirs) = theirs else { return };
    for (node, count) in theirs.iter() {
        let mine = mine.entry(node.to_string()).or_default();
        *mine = (*mine).max(count.as_int().unwrap_or(0));
    }
}

fn main() -> ExitCode {
    serve(|_| Box::new(Counter::default()))
}
