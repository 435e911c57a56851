//! A multi-value register: a write replaces only what its client has read. Needs the crate `quipu-maelstrom`.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use quipu_maelstrom::{
    Change, ChangeKind, Cx, Event, Node, PeerMessage, Reply, Request, Timer, Value, serve,
};

const ROUND: Duration = Duration::from_millis(200);

type Name = Arc<str>;
type Map = BTreeMap<Name, Value>;

#[derive(Default)]
struct Register {
    values: Map,
    /// The newest number of each node.
    seen: Map,
}

impl Register {
    fn answer(&mut self, cx: &Cx<'_>, request: Request) -> Reply {
        match request {
            Request::Write { value, context } => {
                // Without a context, a write replaces all.
                let read = context.as_ref().and_then(Value::as_list);
                let removed =
                    self.remove(|name, _| read.is_none_or(|read| read.contains(&Value::text(name.clone()))));
                changed(ChangeKind::Write, vec![self.add(cx, value)], removed)
            }
            Request::Read => Reply::Siblings {
                values: self.values.values().cloned().collect(),
                context: Value::List(self.values.keys().cloned().map(Value::text).collect()),
            },
            other => Reply::not_served(&other),
        }
    }

    /// Removes what matches, and returns the names.
    fn remove(&mut self, matches: impl Fn(&Name, &Value) -> bool) -> Vec<Name> {
        let gone = self.values.iter().filter(|(name, value)| matches(name, value));
        let gone: Vec<Name> = gone.map(|(name, _)| name.clone()).collect();
        self.values.retain(|name, _| !gone.contains(name));
        gone
    }

    /// Adds a value under a name that no other change has.
    fn add(&mut self, cx: &Cx<'_>, value: Value) -> Name {
        let number = count(&self.seen, cx.me().as_str()) + 1;
        self.seen.insert(cx.me().to_text(), Value::Int(number));
        let name: Name = format!("{}-{number}", cx.me()).into();
        self.values.insert(name.clone(), value);
        name
    }

    /// Drops what the others have removed, and takes what is new here.
    fn merge(&mut self, theirs: &Map, seen: &Map) {
        self.values.retain(|name, _| theirs.contains_key(name) || !covers(seen, name));
        let new = theirs.iter().filter(|(name, _)| !covers(&self.seen, name));
        self.values.extend(new.map(|(name, value)| (name.clone(), value.clone())));
        for (node, number) in seen {
            let mine = self.seen.entry(node.clone()).or_insert(Value::Int(0));
            *mine = mine.clone().max(number.clone());
        }
    }
}

fn count(seen: &Map, node: &str) -> i128 {
    seen.get(node).and_then(Value::as_int).unwrap_or(0)
}

/// True if the node that sent `seen` has had the change, even if it was removed since.
fn covers(seen: &Map, name: &str) -> bool {
    let (node, number) = name.split_once('-').unwrap_or_default();
    number.parse().is_ok_and(|number: i128| number <= count(seen, node))
}

fn changed(kind: ChangeKind, added: Vec<Name>, removed: Vec<Name>) -> Reply {
    Reply::Changed(Change { kind, added: added.into(), removed: removed.into() })
}

impl Node for Register {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Start { .. } => cx.set_timer(ROUND, Timer::Round(0)),
            Event::Timer(timer) => {
                let content = Value::List(
                    [&self.values, &self.seen].map(|map| Value::Map(Arc::new(map.clone()))).into(),
                );
                let peers: Vec<_> = cx.peers().cloned().collect();
                for peer in peers {
                    cx.send(&peer, PeerMessage::Custom { content: content.clone() });
                }
                cx.set_timer(ROUND, timer);
            }
            Event::Peer { message: PeerMessage::Custom { content: Value::List(parts) }, .. } => {
                if let [Value::Map(values), Value::Map(seen)] = &parts[..] {
                    self.merge(values, seen);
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
    serve(|_| Box::new(Register::default()))
}
