//! `broadcast`: delivers every message to every node.

use super::elements::Elements;
use crate::gossip::GossipSettings;
use crate::{Cx, Event, Node, Reply, Request};

/// Broadcast as a gossiped set of messages. Messages are sent again until they are acknowledged; see [`crate::Gossip`].
///
/// # Topology
/// By default the node ignores the topology that clients give. Every node can reach every other, and a star needs fewer
/// hops. The usual grid of 25 nodes needs up to 8 hops, so with a latency of 100 ms per link some messages take 800 ms.
/// A star needs 2 hops, and its hub combines all messages of a flush interval into one per node. With
/// [`crate::Overlay::Given`], the node pushes only to the given neighbours. Anti-entropy still reaches all nodes.
///
/// # Latency and messages
/// With constant latency L and flush interval F, a message reaches all nodes at most 2 L + 2 F after its
/// acknowledgement, and usually after 2 L + F / 2. With n nodes, the hub sends at most n - 1 messages per F, whatever
/// the load. Receipts add about as many if F is long. They add far fewer if F is short, because one receipt covers
/// 250 ms.
#[derive(Debug)]
pub struct Broadcast {
    messages: Elements,
}

impl Broadcast {
    /// Creates a node without messages.
    pub fn new(settings: GossipSettings) -> Self {
        Self {
            messages: Elements::new(settings, false),
        }
    }

    /// Like [`Self::new`], but each message is durable before it is acknowledged, so a crash loses none.
    pub fn durable(settings: GossipSettings) -> Self {
        Self {
            messages: Elements::new(settings, true),
        }
    }
}

impl Node for Broadcast {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Request { from, request } => {
                let reply = match request {
                    Request::Topology(topology) => {
                        self.messages.gossip.topology(cx, &topology);
                        Reply::TopologyOk
                    }
                    Request::Broadcast(message) => {
                        self.messages.insert(cx, message);
                        Reply::BroadcastOk
                    }
                    Request::Read => Reply::Messages(self.messages.list()),
                    other => Reply::not_served(&other),
                };
                cx.reply(from, reply);
            }
            other => self.messages.step(cx, other),
        }
        self.messages.gossip.settle(cx);
    }
}
