//! `or-set`: a gossiped set with removal.

use quipu_crdt::{Causal, OrSet};

use super::replica::{Records, Replica, change_of};
use super::settings::{Safeguard, Settings};
use crate::gossip::GossipState;
use crate::message::{ChangeKind, ErrorKind};
use crate::{Cx, Event, Node, PeerMessage, Reply, Request, Value};

/// A set with removal that every node answers from its own state, even in a partition: an [`OrSet`] spread by
/// [`crate::Gossip`].
///
/// A remove affects only the adds that this node has seen, so a concurrent add survives. Replies list the ids of the
/// adds that were made and those that were replaced or removed. Acknowledged changes are durable, unless
/// `Safeguard::Incarnation` is left out.
///
/// *Without [`Safeguard::Context`]*, a node takes only the elements from a peer's message and ignores its removals,
/// like a plain union of sets. Elements that were removed elsewhere stay in its set.
#[derive(Debug)]
pub struct OrSetNode {
    set: Replica<Causal<OrSet<Value>>>,
    applies_removals: bool,
}

impl OrSetNode {
    /// Creates an empty set.
    pub fn new(settings: &Settings) -> Self {
        Self {
            set: Replica::new(settings, Records::Own),
            applies_removals: settings.has(Safeguard::Context),
        }
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, request: Request) -> Reply {
        match request {
            Request::AddElement(element) => self.change(cx, ChangeKind::Add, element),
            Request::RemoveElement(element) => self.change(cx, ChangeKind::Remove, element),
            Request::Read => {
                Reply::Elements(self.set.state().value().into_iter().cloned().collect())
            }
            other => Reply::not_served_by_set(&other),
        }
    }

    fn change(&mut self, cx: &mut Cx<'_>, kind: ChangeKind, element: Value) -> Reply {
        let changed = self.set.change(cx, |set, me| match kind {
            ChangeKind::Add => set.add(me, element),
            _ => Ok(set.remove(me, &element)),
        });
        match changed {
            Ok(delta) => Reply::Changed(change_of(kind, &delta)),
            Err(overflow) => Reply::error(ErrorKind::Abort, overflow.to_string()),
        }
    }
}

impl Node for OrSetNode {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Request { from, request } => {
                let reply = self.on_request(cx, request);
                cx.reply(from, reply);
            }
            Event::Peer { from, message } if !self.applies_removals => {
                let message = without_removals(message);
                self.set.step(cx, Event::Peer { from, message });
            }
            other => self.set.step(cx, other),
        }
        self.set.end_step(cx);
    }
}

/// Drops the removals from a message and keeps its elements.
fn without_removals(mut message: PeerMessage) -> PeerMessage {
    if let PeerMessage::GossipDelta {
        state: GossipState::OrSet(set),
        ..
    } = &mut message
    {
        **set = Causal::from(set.store().clone());
    }
    message
}
