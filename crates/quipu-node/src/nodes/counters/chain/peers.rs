//! Helping: a node sends its tally to a *helper*, which puts the tallies of many nodes into the chain with one swap.
//!
//! A *proposal* is a tally that a node asks to put into the chain. It is *resolved* once a link contains it or makes it
//! obsolete.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::link::{Link, Proposal, Tally};
use crate::{Cx, NodeId, PeerMessage, Time};

/// The state of the exchange with other nodes. By default there are no other nodes, and the node works alone.
#[derive(Debug, Default)]
pub(super) struct Peers {
    /// The nodes that precede this node in `Cx::nodes`, in that order.
    helpers: Vec<Helper>,
    /// The tallies that other nodes ask this node to put into the chain.
    proposals: BTreeMap<Arc<str>, Proposal>,
    /// For each proposing node, its tally in the last link that was sent to it.
    last_sent: BTreeMap<Arc<str>, Option<Tally>>,
}

/// A peer that this node may ask to put its tally into the chain.
#[derive(Debug)]
struct Helper {
    id: NodeId,
    /// The time since which this node has waited for the helper's answer, if it waits for one.
    awaited_since: Option<Time>,
}

impl Helper {
    /// Returns true unless an answer has been outstanding for `timeout` or longer.
    fn is_responsive(&self, now: Time, timeout: Duration) -> bool {
        self.awaited_since.is_none_or(|since| since + timeout > now)
    }
}

impl Peers {
    pub(super) fn new(cx: &Cx<'_>) -> Self {
        let predecessors = cx.nodes().iter().take_while(|node| *node != cx.me());
        Self {
            helpers: predecessors
                .map(|node| Helper {
                    id: node.clone(),
                    awaited_since: None,
                })
                .collect(),
            ..Self::default()
        }
    }

    /// The tallies that other nodes ask this node to put into the chain.
    pub(super) const fn proposals(&self) -> &BTreeMap<Arc<str>, Proposal> {
        &self.proposals
    }

    /// Returns true if this node has any helpers, responsive or not.
    pub(super) const fn has_helpers(&self) -> bool {
        !self.helpers.is_empty()
    }

    /// Returns true if some helper has not exceeded `help_timeout`.
    pub(super) fn has_responsive_helper(&self, now: Time, help_timeout: Duration) -> bool {
        self.helpers
            .iter()
            .any(|helper| helper.is_responsive(now, help_timeout))
    }

    /// Sends the proposal to the first responsive helper, and to the unresponsive helpers before it, which may have
    /// recovered. Returns false if there are no helpers.
    pub(super) fn send_proposal(
        &mut self,
        cx: &mut Cx<'_>,
        proposal: &Proposal,
        help_timeout: Duration,
    ) -> bool {
        let Proposal {
            tally: Tally { boot, count, sum },
            replaces,
        } = *proposal;
        let now = cx.now();

        for helper in &mut self.helpers {
            let message = PeerMessage::ChainProposal {
                boot,
                count,
                sum,
                replaces,
            };
            cx.send(&helper.id, message);

            helper.awaited_since.get_or_insert(now);
            if helper.is_responsive(now, help_timeout) {
                break;
            }
        }

        !self.helpers.is_empty()
    }

    /// Marks `from` as responsive, if it is a helper. If `is_still_waiting` is true, more requests are outstanding, and
    /// the helper's timeout restarts.
    pub(super) fn on_message_from(&mut self, now: Time, from: &NodeId, is_still_waiting: bool) {
        if let Some(helper) = self.helpers.iter_mut().find(|helper| helper.id == *from) {
            helper.awaited_since = is_still_waiting.then_some(now);
        }
    }

    /// Stores the proposal of another node, replacing its previous one.
    pub(super) fn add_proposal(&mut self, from: &NodeId, proposal: Proposal) {
        self.proposals.insert(from.to_text(), proposal);
    }

    /// Sends `link` to each proposing node whose tally has advanced or whose proposal is resolved. Drops the resolved
    /// proposals.
    pub(super) fn send_link(&mut self, cx: &mut Cx<'_>, link: &Link) {
        self.proposals.retain(|node, proposal| {
            let tally = link.tally(node).copied();
            let is_resolved = link.resolves(node, proposal);

            // A busy node may already have sent a newer proposal. Send the link anyway, so that the node can answer the
            // requests that it contains.
            let has_progress = tally.is_some() && self.last_sent.get(node) != Some(&tally);
            if is_resolved || has_progress {
                self.last_sent.insert(Arc::clone(node), tally);
                let message = PeerMessage::ChainLink {
                    link: link.value().clone(),
                };
                cx.send(&NodeId::new(Arc::clone(node)), message);
            }

            !is_resolved
        });
    }

    /// Drops the proposals of other nodes.
    pub(super) fn clear_proposals(&mut self) {
        self.proposals.clear();
    }
}
