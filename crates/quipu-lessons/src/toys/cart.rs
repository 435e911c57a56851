//! Two wrong carts: one merges by last-writer-wins, the other by union.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_node::{Change, ChangeKind, Reply, Request, Value};

use super::Replica;

/// The way in which two carts are merged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CartMerge {
    /// The cart that was changed last replaces the other.
    NewerWins,
    /// All lines of both.
    Union,
}

/// A cart without a causal context, which therefore cannot merge removals and concurrent additions correctly.
pub(crate) struct ToyCart {
    merge_rule: CartMerge,
    me: Arc<str>,
    next_id: u64,
    /// The Lamport timestamp and the author of the last change.
    version: (i128, Arc<str>),
    /// The product and the quantity of each addition, by its unique id.
    lines: BTreeMap<Arc<str>, (Arc<str>, u64)>,
}

impl ToyCart {
    pub(crate) fn new(merge_rule: CartMerge) -> Self {
        Self {
            merge_rule,
            me: "".into(),
            next_id: 0,
            version: (0, "".into()),
            lines: BTreeMap::new(),
        }
    }

    /// Adds a line, and returns its id.
    fn add(&mut self, product: Arc<str>, quantity: u64) -> Arc<str> {
        self.next_id += 1;
        let id: Arc<str> = format!("{}-{}", self.me, self.next_id).into();
        self.lines.insert(Arc::clone(&id), (product, quantity));
        id
    }

    /// Removes the lines of a product, or all lines with `None`. Returns their ids.
    fn remove(&mut self, product: Option<&str>) -> Vec<Arc<str>> {
        let matches = |line: &str| product.is_none_or(|product| product == line);
        let removed_ids: Vec<_> = self
            .lines
            .iter()
            .filter(|(_, (line, _))| matches(line))
            .map(|(id, _)| Arc::clone(id))
            .collect();
        self.lines.retain(|id, _| !removed_ids.contains(id));
        removed_ids
    }

    fn read(&self) -> Reply {
        let mut quantities: BTreeMap<Arc<str>, u64> = BTreeMap::new();
        for (product, quantity) in self.lines.values() {
            *quantities.entry(Arc::clone(product)).or_default() += quantity;
        }
        Reply::Lines(Arc::new(quantities))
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
        let line = |(id, (product, quantity)): (&Arc<str>, &(Arc<str>, u64))| {
            let line = [Value::text(Arc::clone(product)), Value::from(*quantity)];
            (Arc::clone(id), Value::List(line.into()))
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
        if self.merge_rule == CartMerge::NewerWins {
            if version <= self.version {
                return;
            }
            self.lines.clear();
        }
        self.version = self.version.clone().max(version);

        for (id, line) in lines.iter() {
            if let Value::List(line) = line
                && let [Value::Text(product), quantity] = &**line
            {
                let quantity = quantity
                    .as_int()
                    .and_then(|quantity| u64::try_from(quantity).ok());
                self.lines
                    .insert(Arc::clone(id), (Arc::clone(product), quantity.unwrap_or(0)));
            }
        }
    }
}
