//! An OR-Set of lines. Needs the crate `quipu-maelstrom`.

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
struct Cart {
    lines: Map,
    /// The newest number of each node.
    seen: Map,
}

impl Cart {
    fn answer(&mut self, cx: &Cx<'_>, request: Request) -> Reply {
        match request {
            Request::AddItem { product, quantity } => {
                changed(ChangeKind::AddItem, vec![self.add(cx, line(&product, quantity, false))], vec![])
            }
            Request::SetQuantity { product, quantity } => {
                let removed = self.remove(|_, line| is_of(line, &product));
                changed(ChangeKind::SetQuantity, vec![self.add(cx, line(&product, quantity, true))], removed)
            }
            Request::RemoveItem(product) => {
                changed(ChangeKind::RemoveItem, vec![], self.remove(|_, line| is_of(line, &product)))
            }
            Request::Checkout => changed(ChangeKind::Checkout, vec![], self.remove(|_, _| true)),
            Request::Read => Reply::Lines(Arc::new(self.quantities())),
            other => Reply::not_served(&other),
        }
    }

    /// The quantity of each product: its additions, and the largest of its settings.
    fn quantities(&self) -> BTreeMap<Name, u64> {
        let (mut sums, mut set) = (BTreeMap::new(), BTreeMap::new());
        for line in self.lines.values() {
            let Some([Value::Text(product), Value::Int(quantity), Value::Bool(is_set)]) = line.as_list()
            else {
                continue;
            };
            let quantity = u64::try_from(*quantity).unwrap_or(0);
            if *is_set {
                let largest = set.entry(product.clone()).or_insert(0);
                *largest = quantity.max(*largest);
            } else {
                *sums.entry(product.clone()).or_insert(0) += quantity;
            }
        }
        for (product, quantity) in set {
            *sums.entry(product).or_insert(0) += quantity;
        }
        sums
    }

    /// Removes what matches, and returns the names.
    fn remove(&mut self, matches: impl Fn(&Name, &Value) -> bool) -> Vec<Name> {
        let gone = self.lines.iter().filter(|(name, line)| matches(name, line));
        let gone: Vec<Name> = gone.map(|(name, _)| name.clone()).collect();
        self.lines.retain(|name, _| !gone.contains(name));
        gone
    }

    /// Adds a value under a name that no other change has.
    fn add(&mut self, cx: &Cx<'_>, line: Value) -> Name {
        let number = count(&self.seen, cx.me().as_str()) + 1;
        self.seen.insert(cx.me().to_text(), Value::Int(number));
        let name: Name = format!("{}-{number}", cx.me()).into();
        self.lines.insert(name.clone(), line);
        name
    }

    /// Drops what the others have removed, and takes what is new here.
    fn merge(&mut self, theirs: &Map, seen: &Map) {
        self.lines.retain(|name, _| theirs.contains_key(name) || !covers(seen, name));
        let new = theirs.iter().filter(|(name, _)| !covers(&self.seen, name));
        self.lines.extend(new.map(|(name, line)| (name.clone(), line.clone())));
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

/// A line of the cart: the product, and its quantity as an addition or a setting.
fn line(product: &Name, quantity: u64, is_set: bool) -> Value {
    Value::List([Value::text(product.clone()), quantity.into(), Value::Bool(is_set)].into())
}

fn is_of(line: &Value, product: &str) -> bool {
    line.as_list().and_then(|line| line[0].as_text()) == Some(product)
}

fn changed(kind: ChangeKind, added: Vec<Name>, removed: Vec<Name>) -> Reply {
    Reply::Changed(Change { kind, added: added.into(), removed: removed.into() })
}

impl Node for Cart {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Start { .. } => cx.set_timer(ROUND, Timer::Round(0)),
            Event::Timer(timer) => {
                let content = Value::List(
                    [&self.lines, &self.seen].map(|map| Value::Map(Arc::new(map.clone()))).into(),
                );
                let peers: Vec<_> = cx.peers().cloned().collect();
                for peer in peers {
                    cx.send(&peer, PeerMessage::Custom { content: content.clone() });
                }
                cx.set_timer(ROUND, timer);
            }
            Event::Peer { message: PeerMessage::Custom { content: Value::List(parts) }, .. } => {
                if let [Value::Map(lines), Value::Map(seen)] = &parts[..] {
                    self.merge(lines, seen);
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
    serve(|_| Box::new(Cart::default()))
}
