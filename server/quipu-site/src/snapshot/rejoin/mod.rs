//! Merging the snapshots of diverged sites. Two sites have diverged if each lacks frames that the other's WAL no longer
//! has, for example after they have removed each other from the cluster.
//!
//! Each site sends the other a snapshot, and each refuses the snapshot that it receives, because it lacks some local
//! changes. That alone is not a reason to merge: a joining site gets snapshots of different ages, and a third site
//! may have the missing frames. A site *needs a merge* only if all members are linked, and it has refused a snapshot
//! from every site that has any of its missing changes.
//!
//! Among the sites that need a merge, the site whose name sorts last asks for another snapshot. It merges its own data
//! into that snapshot, and installs the result as usual. The other sites then get the merged snapshot. A crash before the
//! merge is saved leaves the old data in the data directory.
//!
//! Sites also diverge if one runs `FLUSHALL` just before it notices a long partition, because applying that flush needs
//! the frames that its author had not seen.

use std::collections::BTreeMap;

use quipu_crdt::{Lattice, NodeName};
use quipu_store::Version;

use crate::protocol::{Divergence, MERGING, Message, MonotonicTime, Reason};
use crate::replica::Cx;
use crate::replication::Peers;

/// Delay before a site asks for a merge that it needs, in ms. It learns of the other such sites meanwhile.
const MERGE_DELAY: u64 = 1000;

/// Time for which a [`Divergence`] is valid, in milliseconds of the heartbeats of its sender.
const DIVERGENCE_TTL: u64 = 1000;

pub(super) const TOO_MANY_INCARNATIONS: &str = "the snapshots have too many incarnations to be merged: restart this site without the other one";

/// The snapshots that this site has refused, and the state of a merge.
#[derive(Default)]
pub(crate) struct Rejoin {
    links: BTreeMap<NodeName, Negotiation>,
    /// The time since which only a merge can supply what this site lacks.
    needs_merge: Option<MonotonicTime>,
    /// True from the beginning of a merge until the site serves its result.
    is_merging: bool,
}

/// The exchange of snapshots with one peer. A new link resets it, unless the sites have diverged.
#[derive(Default)]
struct Negotiation {
    /// The peer's latest snapshot, if this site has refused it and still lacks a part of it.
    refused: Option<Refused>,
    /// The latest state that the peer has sent.
    theirs: Divergence,
}

/// A snapshot that was refused because it lacked some of this site's changes.
struct Refused {
    /// The version of the snapshot.
    target: Version,
    /// The number of its changes that this site lacked at the latest tick.
    missing: u64,
    /// This site's version when it refused the snapshot. `None` if a newer snapshot of the peer could be accepted.
    ours: Option<Version>,
}

impl Rejoin {
    /// Resets the state for a new link to the site `name`.
    pub(crate) fn link(&mut self, name: NodeName) {
        self.links.insert(name, Negotiation::default());
    }

    pub(crate) fn forget(&mut self, name: NodeName) {
        self.links.remove(&name);
    }

    /// Begins a merge if the snapshot from `name` is the one to be merged. Returns false otherwise.
    pub(super) fn begin_merge(&mut self, name: NodeName, peers: &Peers, cx: &mut Cx<'_>) -> bool {
        let is_partner = self.merge_partner(peers, cx) == Some(name);
        if is_partner && !std::mem::replace(&mut self.is_merging, true) {
            cx.show_link_state(name, MERGING);
        }
        is_partner
    }

    pub(crate) const fn is_merging(&self) -> bool {
        self.is_merging
    }

    /// Ends a merge, or gives it up. The site then still has its own data, or reloads it from its data directory.
    pub(super) const fn end_merge(&mut self) {
        self.is_merging = false;
    }

    /// Returns true if this site has refused a snapshot of `name`, and would refuse a newer one too.
    pub(crate) fn has_refused(&self, name: NodeName) -> bool {
        let refused = self.links.get(&name).and_then(|link| link.refused.as_ref());
        refused.is_some_and(|refused| refused.ours.is_some())
    }

    /// Records that a site's snapshot has replaced the content.
    pub(super) fn accept(&mut self, name: NodeName) {
        self.needs_merge = None;
        if let Some(link) = self.links.get_mut(&name) {
            *link = Negotiation {
                theirs: link.theirs,
                ..Negotiation::default()
            };
        }
        // The other peers' snapshots were compared with the old data, so their next ones may be acceptable.
        for refused in self
            .links
            .values_mut()
            .filter_map(|link| link.refused.as_mut())
        {
            refused.ours = None;
        }
    }

    /// Records that a site's snapshot with the version `target` is not used.
    ///
    /// # Errors
    /// The sites cannot merge their snapshots, so an operator must act.
    pub(super) fn refuse(
        &mut self,
        name: NodeName,
        target: Version,
        cx: &Cx<'_>,
    ) -> Result<(), Reason> {
        let link = self.links.entry(name).or_default();
        link.refused = None;

        // Incomplete content cannot be merged.
        let is_valid = cx.replica.has_reached_target(cx.store) != Some(false);
        if !(can_merge(cx) && (is_valid || self.is_merging)) {
            return Err(Reason::diverged(name));
        }

        let ours = (!cx.replica.is_loading()).then(|| cx.store.version());
        link.refused = Some(Refused {
            target,
            missing: 0,
            ours,
        });
        Ok(())
    }

    /// Forgets the refused snapshots whose changes have arrived, and determines whether the rest needs a merge.
    /// `others` are the other members. If one of them is absent, the operator is told instead.
    pub(crate) fn tick(&mut self, others: &[NodeName], peers: &Peers, cx: &mut Cx<'_>) {
        let since = self.needs_merge.take();
        if self.rejections(peers).next().is_none() {
            return;
        }

        let version = cx.store.version();
        let mut has_progress = false;
        for (name, link) in &mut self.links {
            let Some(mut refused) = link.refused.take() else {
                continue;
            };
            let missing = refused
                .target
                .iter()
                .map(|(author, last)| last.saturating_sub(version.of(author)));
            let missing = missing.fold(0, u64::saturating_add);
            has_progress |= missing < std::mem::replace(&mut refused.missing, missing);
            refused.ours.take_if(|ours| {
                peers
                    .get(*name)
                    .is_some_and(|peer| peer.reported().includes(ours))
            });
            if missing > 0 {
                link.refused = Some(refused);
            }
        }

        let Some(name) = self.diverged(peers).next() else {
            return;
        };
        if has_progress || cx.replica.is_loading() || self.has_other_source(&version, peers) {
            return;
        }
        if let Some(absent) = others.iter().find(|other| !peers.is_linked(**other)) {
            let text = format!(
                "this site and {name} each lack changes that the other's write-ahead log no longer has: start {absent}, which may have \
                 them, or forget it to merge the snapshots"
            );
            cx.show_link_state(name, text);
        } else {
            self.needs_merge = since.or(Some(cx.now.monotonic));
        }
    }

    /// Records a peer's state. If the peer asks for another snapshot, this allows one to be sent.
    pub(crate) fn receive(&mut self, name: NodeName, state: Divergence, peers: &mut Peers) {
        let link = self.links.get_mut(&name);
        let Some(link) = link.filter(|link| link.theirs.sent <= state.sent) else {
            return;
        };
        link.theirs = state;
        if let Some(peer) = peers
            .get_mut(name)
            .filter(|peer| state.wants_snapshot && !peer.is_sending_snapshot())
        {
            peer.forget_snapshot();
        }
    }

    /// Sends a peer this site's [`Divergence`], unless there is nothing to report. `is_receiving` is true while a
    /// snapshot is arriving.
    pub(crate) fn send(&self, name: NodeName, is_receiving: bool, peers: &Peers, cx: &mut Cx<'_>) {
        let has_refused = self.rejections(peers).any(|(other, _)| other == name);
        let state = Divergence {
            sent: cx.now.monotonic,
            needs_merge: self.needs_merge.is_some(),
            is_merging: self.is_merging,
            wants_snapshot: has_refused
                && !is_receiving
                && self.may_request_snapshot(name, peers, cx),
        };
        if (state.needs_merge || state.is_merging || state.wants_snapshot) && can_merge(cx) {
            cx.send(name, &Message::Diverged(state));
        }
    }

    /// Returns false if a peer's next snapshot would only be refused again.
    pub(crate) fn may_request_snapshot(&self, name: NodeName, peers: &Peers, cx: &Cx<'_>) -> bool {
        self.diverged(peers).all(|other| other != name)
            || self.merge_partner(peers, cx) == Some(name)
    }

    /// Returns the refused snapshots of linked sites.
    fn rejections<'a>(&'a self, peers: &'a Peers) -> impl Iterator<Item = (NodeName, &'a Refused)> {
        let rejections = self
            .links
            .iter()
            .filter_map(|(name, link)| Some((*name, link.refused.as_ref()?)));
        rejections.filter(|(name, _)| peers.is_linked(*name))
    }

    /// Returns the linked sites that can supply the missing changes neither from their WAL nor by a snapshot.
    fn diverged<'a>(&'a self, peers: &'a Peers) -> impl Iterator<Item = NodeName> {
        self.rejections(peers)
            .filter(|(_, refused)| refused.ours.is_some())
            .map(|(name, _)| name)
    }

    /// Returns true if a peer's WAL or snapshot may still supply a refused change. `version` is this site's.
    fn has_other_source(&self, version: &Version, peers: &Peers) -> bool {
        let mut sources = peers
            .linked()
            .filter(|(name, _)| self.diverged(peers).all(|other| other != *name));
        sources.any(|(_, peer)| {
            let mut changes = self
                .rejections(peers)
                .flat_map(|(_, refused)| refused.target.iter());
            let has_more =
                |(author, last)| peer.reported().of(author).min(last) > version.of(author);
            peer.arrived() == MonotonicTime::ZERO || changes.any(has_more)
        })
    }

    /// Returns the site whose next snapshot is merged here. Only one site merges at a time, because the
    /// results of two merges would have to be merged again.
    fn merge_partner(&self, peers: &Peers, cx: &Cx<'_>) -> Option<NodeName> {
        let since = self.needs_merge?;
        if cx.now.monotonic < since + MERGE_DELAY {
            return None;
        }

        let state = |name| self.state_of(name, peers).unwrap_or_default();
        let has_priority = |name: &NodeName| {
            state(*name).is_merging || *name > cx.name() && state(*name).needs_merge
        };
        if self.links.keys().any(has_priority) {
            return None;
        }
        self.diverged(peers).find(|name| state(*name).needs_merge)
    }

    /// Returns the state of a linked site, unless it is outdated.
    fn state_of(&self, name: NodeName, peers: &Peers) -> Option<Divergence> {
        let theirs = self.links.get(&name)?.theirs;
        (peers.get_linked(name)?.arrived() <= theirs.sent + DIVERGENCE_TTL).then_some(theirs)
    }
}

/// Returns true if this site can agree on a merge with a peer. It cannot if it uses a shared log.
fn can_merge(cx: &Cx<'_>) -> bool {
    !cx.replica.uses_shared_log()
}

#[cfg(test)]
mod tests;
