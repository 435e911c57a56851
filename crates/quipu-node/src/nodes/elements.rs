//! The shared part of `g-set` and `broadcast`: a gossiped set of values with a cached list.

use std::convert::Infallible;
use std::sync::Arc;

use quipu_crdt::GSet;

use crate::gossip::{Gossip, GossipSettings};
use crate::{Cx, Event, Value};

/// A gossiped grow-only set of values.
#[derive(Debug)]
pub(super) struct Elements {
    pub(super) gossip: Gossip<GSet<Value>>,
    /// The elements as a list. It is created by the first read after a change and shared by later reads.
    list: Option<Arc<[Value]>>,
}

impl Elements {
    pub(super) fn new(settings: GossipSettings) -> Self {
        Self {
            gossip: Gossip::new(settings),
            list: None,
        }
    }

    /// Adds an element. [`Gossip::settle`], which the node calls at the end of each step, sends it to the neighbours.
    pub(super) fn insert(&mut self, element: Value) {
        let Ok(()) = self
            .gossip
            .update(|set| Ok::<_, Infallible>(set.insert(element)));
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
            Event::Start { .. } => self.gossip.start(cx, &GSet::default()),
            Event::Peer { from, message } => {
                if self.gossip.peer(cx, &from, message).is_some() {
                    self.list = None;
                }
            }
            Event::Timer(timer) => self.gossip.timer(timer),
            Event::Request { .. } | Event::Answer { .. } | Event::Durable { .. } => {}
        }
    }
}
