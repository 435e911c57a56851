//! Two wrong carts: one merges by last-writer-wins, the other by union.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_node::{Change, ChangeKind, Reply, Request, Value};

use super::Replica;

/// The way in which two carts are merged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CartMerge {
    /// The cart that was changed last replaces the other.
    Replaced,
    /// All lines of both.
    United,
}

/// Additions by name: product and quantity.
pub(crate) struct ToyCart {
    joined: CartMerge,
    me: Arc<str>,
    next_id: u64,
    version: (i128, Arc<str>),
    lines: BTreeMap<Arc<str>, (Arc<str>, u64)>,
}

impl ToyCart {
    pub(crate) fn new(joined: CartMerge) -> Self {
        Self {
            joined,
            me: "".into(),
            next_id: 0,
            version: (0, "".into()),
            lines: BTreeMap::new(),
        }
    }

    fn add(&mut self, product: Arc<str>, quantity: u64) -> Arc<str> {
        self.next_id += 1;
        let name: Arc<str> = format!("{}-{}", self.me, self.next_id).into();
        self.lines.insert(Arc::clone(&name), (product, quantity));
        name
    }

    fn remove(&mut self, product: Option<&str>) -> Vec<Arc<str>> {
        let matches = |line: &str| product.is_none_or(|product| product == line);
        let gone: Vec<_> = self
            .lines
            .iter()
            .filter(|(_, (line, _))| matches(line))
            .map(|(name, _)| Arc::clone(name))
            .collect();
        self.lines.retain(|name, _| !gone.contains(name));
        gone
    }

    fn read(&self) -> Reply {
        let mut shown: BTreeMap<Arc<str>, u64> = BTreeMap::new();
        for (product, quantity) in self.lines.values() {
            *shown.entry(Arc::clone(product)).or_default() += quantity;
        }
        Reply::Lines(Arc::new(shown))
    }
}

impl Replica for ToyCart {
    fn start(&mut self, me: &str) {
        self.me = me.into();
    }

    fn request(&mut self, request: Request) -> Reply {
        let (kind, added, removed) = match request {
            Request::AddItem { product, quantity } => (
                ChangeKind::AddItem,
                vec![self.add(product, quantity)],
                vec![],
            ),
            Request::SetQuantity { product, quantity } => {
                let removed = self.remove(Some(&product));
                (
                    ChangeKind::SetQuantity,
                    vec![self.add(product, quantity)],
                    removed,
                )
            }
            Request::RemoveItem(product) => {
                (ChangeKind::RemoveItem, vec![], self.remove(Some(&product)))
            }
            Request::Checkout => (ChangeKind::Checkout, vec![], self.remove(None)),
            Request::Read => return self.read(),
            other => return Reply::not_served(&other),
        };

        self.version = (self.version.0 + 1, Arc::clone(&self.me));
        Reply::Changed(Change {
            kind,
            added: added.into(),
            removed: removed.into(),
        })
    }

    fn state(&self) -> Value {
        let line = |(name, (product, quantity)): (&Arc<str>, &(Arc<str>, u64))| {
            let line = [Value::text(Arc::clone(product)), Value::from(*quantity)];
            (Arc::clone(name), Value::List(line.into()))
        };
        let version = [
            Value::Int(self.version.0),
            Value::text(Arc::clone(&self.version.1)),
        ];
        Value::map([
            ("version", Value::List(version.into())),
            ("lines", Value::map(self.lines.iter().map(line))),
        ])
    }

    fn merge(&mut self, state: &Value) {
        let (Some(Value::List(version)), Some(Value::Map(lines))) =
            (state.get("version"), state.get("lines"))
        else {
            return;
        };
        let [Value::Int(number), Value::Text(author)] = &**version else {
            return;
        };

        let version = (*number, Arc::clone(author));
        if self.joined == CartMerge::Replaced {
            if version <= self.version {
                return;
            }
            self.lines.clear();
        }
        self.version = self.version.clone().max(version);

        for (name, line) in lines.iter() {
            if let Value::List(line) = line
                && let [Value::Text(product), quantity] = &**line
            {
                let quantity = quantity
                    .as_int()
                    .and_then(|quantity| u64::try_from(quantity).ok());
                self.lines.insert(
                    Arc::clone(name),
                    (Arc::clone(product), quantity.unwrap_or(0)),
                );
            }
        }
    }
}
