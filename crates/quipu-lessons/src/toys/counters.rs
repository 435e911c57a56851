//! Counters without a store: one number for all nodes, one per node, or two per node.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_node::{Reply, Request, Value};

use super::Replica;

/// A counter whose update and merge do nothing.
pub(crate) struct Empty;

impl Replica for Empty {
    fn start(&mut self, _: &str) {}

    fn request(&mut self, request: Request) -> Reply {
        OneNumber::default().request(request)
    }

    fn state(&self) -> Value {
        Value::Int(0)
    }

    fn merge(&mut self, _: &Value) {}
}

/// One number for all nodes, which a received number replaces. Wrong: concurrent adds overwrite each other.
#[derive(Default)]
pub(crate) struct SharedInteger(OneNumber);

impl Replica for SharedInteger {
    fn start(&mut self, _: &str) {}

    fn request(&mut self, request: Request) -> Reply {
        self.0.request(request)
    }

    fn state(&self) -> Value {
        self.0.state()
    }

    fn merge(&mut self, state: &Value) {
        self.0 = OneNumber(state.as_int().unwrap_or(0));
    }
}

/// One number for all nodes, merged by maximum. Wrong: of two concurrent adds, one is lost.
#[derive(Default)]
pub(crate) struct OneNumber(i128);

impl Replica for OneNumber {
    fn start(&mut self, _: &str) {}

    fn request(&mut self, request: Request) -> Reply {
        match request {
            Request::Add(delta) => {
                self.0 = self.0.saturating_add(delta.into());
                Reply::AddOk
            }
            Request::Read => Reply::Counter(self.0),
            other => Reply::not_served_by_counter(&other),
        }
    }

    fn state(&self) -> Value {
        Value::Int(self.0)
    }

    fn merge(&mut self, state: &Value) {
        self.0 = self.0.max(state.as_int().unwrap_or(0));
    }
}

/// One number per node, merged by maximum. Only the node itself increases its number, so the larger value is the later
/// one.
#[derive(Default)]
pub(crate) struct PerNode {
    me: Arc<str>,
    counts: BTreeMap<Arc<str>, i128>,
}

impl PerNode {
    /// True if this counter has every add in `state`, so that merging it would change nothing.
    pub(crate) fn includes(&self, state: &Value) -> bool {
        let Value::Map(state) = state else {
            return false;
        };
        let local_count = |node| self.counts.get(node).copied().unwrap_or(0);
        state.iter().all(|(node, count)| {
            count
                .as_int()
                .is_some_and(|count| count <= local_count(node))
        })
    }
}

impl Replica for PerNode {
    fn start(&mut self, me: &str) {
        self.me = me.into();
    }

    fn request(&mut self, request: Request) -> Reply {
        match request {
            Request::Add(delta) => {
                let own = self.counts.entry(Arc::clone(&self.me)).or_default();
                *own = own.saturating_add(delta.into());
                Reply::AddOk
            }
            Request::Read => Reply::Counter(self.counts.values().sum()),
            other => Reply::not_served_by_counter(&other),
        }
    }

    fn state(&self) -> Value {
        Value::map(
            self.counts
                .iter()
                .map(|(node, count)| (Arc::clone(node), Value::Int(*count))),
        )
    }

    fn merge(&mut self, state: &Value) {
        join(&mut self.counts, state);
    }
}

/// A G-Counter that sends only its own count. Wrong, unless it sends to every peer.
#[derive(Default)]
pub(crate) struct OwnCount(PerNode);

impl Replica for OwnCount {
    fn start(&mut self, me: &str) {
        self.0.start(me);
    }

    fn request(&mut self, request: Request) -> Reply {
        self.0.request(request)
    }

    fn state(&self) -> Value {
        let PerNode { me, counts } = &self.0;
        let own = counts.get(me).copied().unwrap_or(0);
        Value::map([(Arc::clone(me), Value::Int(own))])
    }

    fn merge(&mut self, state: &Value) {
        self.0.merge(state);
    }
}

/// A PN-Counter: increments and decrements, each with one number per node.
pub(crate) struct Halves {
    up: PerNode,
    down: PerNode,
    merges_decrements: bool,
}

impl Halves {
    /// The correct counter.
    pub(crate) fn merging_both() -> Self {
        Self {
            up: PerNode::default(),
            down: PerNode::default(),
            merges_decrements: true,
        }
    }

    /// A wrong counter, which ignores the decrements of other nodes.
    pub(crate) fn merging_increments_only() -> Self {
        Self {
            merges_decrements: false,
            ..Self::merging_both()
        }
    }
}

impl Replica for Halves {
    fn start(&mut self, me: &str) {
        self.up.start(me);
        self.down.start(me);
    }

    fn request(&mut self, request: Request) -> Reply {
        match request {
            Request::Add(delta) if delta >= 0 => self.up.request(Request::Add(delta)),
            Request::Add(delta) => self.down.request(Request::Add(delta.saturating_neg())),
            Request::Read => {
                let sum = |half: &PerNode| half.counts.values().sum::<i128>();
                Reply::Counter(sum(&self.up) - sum(&self.down))
            }
            other => Reply::not_served_by_counter(&other),
        }
    }

    fn state(&self) -> Value {
        Value::map([("up", self.up.state()), ("down", self.down.state())])
    }

    fn merge(&mut self, state: &Value) {
        if let Some(up) = state.get("up") {
            self.up.merge(up);
        }
        if self.merges_decrements
            && let Some(down) = state.get("down")
        {
            self.down.merge(down);
        }
    }
}

fn join(counts: &mut BTreeMap<Arc<str>, i128>, state: &Value) {
    let Value::Map(state) = state else { return };
    for (node, count) in state.iter() {
        let own = counts.entry(Arc::clone(node)).or_default();
        *own = (*own).max(count.as_int().unwrap_or(0));
    }
}
