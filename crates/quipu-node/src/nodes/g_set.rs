//! `g-set`: a gossiped grow-only set.

use super::elements::Elements;
use crate::gossip::GossipSettings;
use crate::{Cx, Event, Node, Reply, Request};

/// A grow-only set of any values, answered from local state and spread by [`crate::Gossip`].
///
/// An add is acknowledged once it is in the local set, and reaches all nodes as soon as links allow. Unless the node is
/// [durable](Self::durable), a crash may lose elements that it had not yet pushed.
#[derive(Debug)]
pub struct GSetNode {
    elements: Elements,
}

impl GSetNode {
    /// Creates an empty set.
    pub fn new(settings: GossipSettings) -> Self {
        Self {
            elements: Elements::new(settings, false),
        }
    }

    /// Like [`Self::new`], but each element is durable before it is acknowledged, so a crash loses none.
    pub fn durable(settings: GossipSettings) -> Self {
        Self {
            elements: Elements::new(settings, true),
        }
    }
}

impl Node for GSetNode {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Request { from, request } => {
                let reply = match request {
                    Request::AddElement(element) => {
                        self.elements.insert(cx, element);
                        Reply::AddOk
                    }
                    Request::Read => Reply::Elements(self.elements.list()),
                    other => Reply::not_served_by_set(&other),
                };
                cx.reply(from, reply);
            }
            other => self.elements.step(cx, other),
        }
        self.elements.gossip.settle(cx);
    }
}
