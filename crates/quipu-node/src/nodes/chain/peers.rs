//! Helping: the nodes that this node asks, and the proposals of the nodes that ask it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::link::{Link, Proposal, Tally};
use crate::{Cx, NodeId, PeerMessage, Time};

/// The state of the exchange with other nodes. By default there are no other nodes, and the node works alone.
#[derive(Debug, Default)]
pub(super) struct Peers {
    /// The nodes before this one, in the order of all nodes. Each has the time since which it owes an answer.
    helpers: Vec<(NodeId, Option<Time>)>,
    /// The tallies that other nodes ask this node to put into the chain.
    proposals: BTreeMap<Arc<str>, Proposal>,
    /// The tally of each of these nodes in the last link that was sent to it.
    told: BTreeMap<Arc<str>, Option<Tally>>,
}

impl Peers {
    pub(super) fn new(cx: &Cx<'_>) -> Self {
        let before = cx.nodes().iter().take_while(|node| *node != cx.me());
        Self {
            helpers: before.map(|node| (node.clone(), None)).collect(),
            ..Self::default()
        }
    }

    /// The tallies that other nodes ask this node to put into the chain.
    pub(super) const fn proposals(&self) -> &BTreeMap<Arc<str>, Proposal> {
        &self.proposals
    }

    /// Returns true if there are nodes before this one.
    pub(super) const fn may_have_helpers(&self) -> bool {
        !self.helpers.is_empty()
    }

    /// Returns true if a helper is expected to answer: it has not owed an answer for `patience` or longer.
    pub(super) fn has_helper(&self, now: Time, patience: Duration) -> bool {
        self.helpers
            .iter()
            .any(|(_, owing)| owing.is_none_or(|since| since + patience > now))
    }

    /// Sends the proposal to the first helper that is expected to answer, and to those before it, which may have
    /// recovered. Returns false if there are no helpers.
    pub(super) fn ask(&mut self, cx: &mut Cx<'_>, proposal: &Proposal, patience: Duration) -> bool {
        let Proposal {
            tally: Tally { boot, count, sum },
            replaces,
        } = *proposal;
        let now = cx.now();
        for (helper, owing) in &mut self.helpers {
            cx.send(
                helper,
                PeerMessage::ChainProposal {
                    boot,
                    count,
                    sum,
                    replaces,
                },
            );
            if *owing.get_or_insert(now) + patience > now {
                break;
            }
        }
        !self.helpers.is_empty()
    }

    /// Records a message from a node. If this node `still_waits`, the other one owes it another answer from now on.
    pub(super) fn heard(&mut self, now: Time, from: &NodeId, still_waits: bool) {
        if let Some((_, owing)) = self.helpers.iter_mut().find(|(helper, _)| helper == from) {
            *owing = still_waits.then_some(now);
        }
    }

    /// Adds the proposal of another node.
    pub(super) fn want(&mut self, from: &NodeId, proposal: Proposal) {
        self.proposals.insert(from.to_text(), proposal);
    }

    /// Sends a link to the nodes that have new requests in it, and to those whose proposals are done with.
    pub(super) fn tell(&mut self, cx: &mut Cx<'_>, link: &Link) {
        let Self {
            proposals, told, ..
        } = self;
        proposals.retain(|node, proposal| {
            let (tally, ends) = (link.tally(node).copied(), link.ends(node, proposal));
            // A busy node has proposed more since. The requests in the link need not wait for the later ones.
            if ends || tally.is_some() && told.get(node) != Some(&tally) {
                told.insert(Arc::clone(node), tally);
                cx.send(
                    &NodeId::new(Arc::clone(node)),
                    PeerMessage::ChainLink {
                        link: link.value().clone(),
                    },
                );
            }
            !ends
        });
    }

    /// Drops the proposals of other nodes.
    pub(super) fn forget(&mut self) {
        self.proposals.clear();
    }
}
