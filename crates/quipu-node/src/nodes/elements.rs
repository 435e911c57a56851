//! The shared part of `g-set` and `broadcast`: a gossiped set of values with a cached list.

use std::convert::Infallible;
use std::sync::Arc;

use quipu_crdt::GSet;

use crate::gossip::{Gossip, GossipSettings};
use crate::{Cx, Event, Record, Value};

/// A gossiped grow-only set of values.
#[derive(Debug)]
pub(super) struct Elements {
    pub(super) gossip: Gossip<GSet<Value>>,
    /// The elements as a list. It is created by the first read after a change and shared by later reads.
    list: Option<Arc<[Value]>>,
    /// True if each element is persisted before anyone sees it here. That includes the elements of peers, so reads never go
    /// back after a restart.
    is_durable: bool,
}

impl Elements {
    pub(super) fn new(settings: GossipSettings, is_durable: bool) -> Self {
        Self {
            gossip: Gossip::new(settings),
            list: None,
            is_durable,
        }
    }

    /// Adds an element. [`Gossip::settle`], which the node calls at the end of each step, sends it to the neighbours.
    pub(super) fn insert(&mut self, cx: &mut Cx<'_>, element: Value) {
        self.persist(cx, &element);
        let Ok(()) = self
            .gossip
            .update(|set| Ok::<_, Infallible>(set.add(element)));
        self.list = None;
    }

    /// All elements, in order.
    pub(super) fn list(&mut self) -> Arc<[Value]> {
        Arc::clone(
            self.list
                .get_or_insert_with(|| self.gossip.state().iter().cloned().collect()),
        )
    }

    /// Passes an event to gossip. Requests are ignored.
    pub(super) fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Start { recovered } => {
                let decode = |record: &Record| postcard::from_bytes::<Value>(&record.0).ok();
                self.gossip
                    .start(cx, &recovered.iter().filter_map(decode).collect());
            }
            Event::Peer { from, message } => {
                if let Some(new) = self.gossip.peer(cx, &from, message) {
                    for element in &new {
                        self.persist(cx, element);
                    }
                    self.list = None;
                }
            }
            Event::Timer(timer) => self.gossip.timer(timer),
            Event::Request { .. } | Event::Answer { .. } | Event::Durable { .. } => {}
        }
    }

    fn persist(&self, cx: &mut Cx<'_>, element: &Value) {
        if self.is_durable {
            let bytes = postcard::to_vec(element).expect("plain data can always be written");
            cx.persist(Record(bytes));
        }
    }
}
