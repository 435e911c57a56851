//! Sites that each lack frames which the other's WAL no longer has, for example because they had forgotten each other.
//!
//! Each sends the other a snapshot, and each refuses it, because it lacks a part of the own content. That is no reason to merge yet:
//! a site that joins gets snapshots of different ages, and a third site can have the missing frames. A site *needs a merge* only if all
//! its members are linked, and it has refused a snapshot of every site that has something of what it lacks.
//!
//! Among the sites that need a merge, the one with the last name asks for another snapshot. It sets its own content aside, loads the
//! snapshot as usual, and [merges](Store::merge) the two before it saves them. The other sites then get the merged snapshot. A crash
//! before the merge is saved leaves the old content in the data directory.

use quipu_crdt::{Lattice, NodeName, VersionVector};
use quipu_store::Store;

use crate::Site;
use crate::protocol::message::{Divergence, Message};
use crate::replication::peer::{Peer, Sending};
use crate::site::{Effect, Now, Reason};
use crate::wal::Wal;

/// The first format whose releases merge snapshots.
const MERGES: u8 = 6;

/// Time for which a site must need a merge before it asks for one, in milliseconds. It hears of the other such sites meanwhile.
const MERGE_DELAY: u64 = 1000;

/// Time for which a [`Divergence`] is valid, in milliseconds of the heartbeats of its sender.
const DIVERGENCE_TTL: u64 = 1000;

/// The refusals of snapshots on one link.
#[derive(Default)]
pub(crate) struct Rejoin {
    /// True if the next snapshot comes because this site was empty, whatever the WAL of the sender has.
    is_joining: bool,
    /// The peer's latest snapshot, if this site has refused it and still lacks a part of it.
    refused: Option<Refused>,
    /// The latest state that the peer has sent.
    theirs: Divergence,
}

/// A snapshot that lacked a part of this site's content.
struct Refused {
    /// The version of the snapshot.
    target: VersionVector,
    /// The number of its changes that this site lacked at the latest tick.
    lacked: u64,
    /// This site's version at the refusal, or `None` once another snapshot is worth a try.
    ours: Option<VersionVector>,
}

impl Rejoin {
    pub(crate) fn new(is_joining: bool) -> Self {
        Self { is_joining, ..Self::default() }
    }
}

impl Peer {
    /// Returns the refused snapshot of a linked site.
    fn refused(&self) -> Option<&Refused> {
        self.rejoin.refused.as_ref().filter(|_| self.is_linked())
    }

    /// Returns true if neither the site's WAL nor its snapshot has what this site needs.
    fn is_diverged(&self) -> bool {
        self.refused().is_some_and(|refused| refused.ours.is_some())
    }

    /// Returns the current state of a linked site.
    fn divergence(&self) -> Divergence {
        let theirs = self.rejoin.theirs;
        let is_current = self.is_linked() && self.arrived <= theirs.sent.saturating_add(DIVERGENCE_TTL);
        if is_current { theirs } else { Divergence::default() }
    }
}

impl Site {
    /// Uses a complete snapshot from a linked site, in place of the content or beside it, or refuses it.
    pub(super) fn accept_snapshot(
        &mut self,
        name: NodeName,
        (snapshot, target): (Store, VersionVector),
        wal: &mut impl Wal,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Result<(), Reason> {
        let may_merge = self.merge_partner(now) == Some(name);
        let can_wait = self.merges_with(name);
        let Some(peer) = self.peers.get_mut(&name) else { return Ok(()) };
        let is_joining = std::mem::take(&mut peer.rejoin.is_joining);
        peer.rejoin.refused = None;
        let had_unmerged = self.snapshots.unmerged.is_some();
        if self.replace_store(snapshot, target.clone(), may_merge, wal, now) {
            if !had_unmerged && self.snapshots.unmerged.is_some() {
                self.snapshots.is_merging = true;
                let text = "both sites have writes that no log has any more: merging";
                out.push(Effect::LinkState(name, text.into()));
            }
            // The earlier refusals were about other content.
            let refusals = self.peers.values_mut().filter_map(|peer| peer.rejoin.refused.as_mut());
            refusals.for_each(|refused| refused.ours = None);
            self.peers.entry(name).and_modify(Peer::forget_snapshot);
            self.snapshots.needs_merge = None;
            self.snapshots.replace();
            self.save_if_due(wal, now, out);
            return Ok(());
        }
        // Incomplete content cannot be merged.
        let is_valid = self.target.as_ref().is_none_or(|target| self.store.knows(target));
        if !(can_wait && (is_valid || is_joining || self.snapshots.is_merging)) {
            return Err(Reason::for_both(format!(
                "this site and {name} each lack changes that the other's log no longer has: start one with an empty data \
                 directory and --peer"
            )));
        }
        let ours = (!is_joining && !self.is_loading()).then(|| self.store.version());
        let refused = Refused { target, lacked: 0, ours };
        self.peers.entry(name).and_modify(|peer| peer.rejoin.refused = Some(refused));
        Ok(())
    }

    /// Returns true if this site and a peer can agree on a merge.
    fn merges_with(&self, name: NodeName) -> bool {
        self.settings.format >= MERGES
            && self.shared_log.is_none()
            && self.peer(name).is_some_and(|peer| peer.reads() >= MERGES)
    }

    /// Finds out whether only a merge can supply what the refused snapshots have. `others` are the other members.
    pub(crate) fn tend_refusals(&mut self, others: &[NodeName], now: Now, out: &mut Vec<Effect>) {
        let since = self.snapshots.needs_merge.take();
        if self.peers.values().all(|peer| peer.refused().is_none()) {
            return;
        }
        let (version, mut has_progress) = (self.store.version(), false);
        for peer in self.peers.values_mut() {
            let Some(mut refused) = peer.rejoin.refused.take() else { continue };
            let lacked =
                refused.target.iter().map(|(incarnation, last)| last.saturating_sub(version.of(incarnation)));
            let lacked = lacked.fold(0, u64::saturating_add);
            has_progress |= lacked < std::mem::replace(&mut refused.lacked, lacked);
            refused.ours.take_if(|ours| peer.reported().includes(ours));
            peer.rejoin.refused = Some(refused).filter(|_| lacked > 0);
        }
        let Some((name, _)) = self.peers().find(|(_, peer)| peer.is_diverged()) else { return };
        if has_progress || self.is_loading() || self.peers.values().any(|peer| self.can_help(peer, &version))
        {
            return;
        }
        let absent = others.iter().find(|other| !self.peer(**other).is_some_and(Peer::is_linked));
        if let Some(absent) = absent {
            let text = format!(
                "this site and {name} each lack changes that the other's log no longer has: start {absent}, which may have \
                 them, or forget it to merge the snapshots"
            );
            out.push(Effect::LinkState(name, text.into()));
        } else {
            self.snapshots.needs_merge = since.or(Some(now.steady));
        }
    }

    /// Returns true if a peer's WAL or snapshot may still supply a change of a refused snapshot. `version` is that of this site.
    fn can_help(&self, peer: &Peer, version: &VersionVector) -> bool {
        let mut changes = self.peers.values().filter_map(Peer::refused).flat_map(|one| one.target.iter());
        let has_more = |(incarnation, last): (_, u64)| {
            last.min(peer.reported().of(incarnation)) > version.of(incarnation)
        };
        peer.is_linked() && !peer.is_diverged() && (peer.arrived == 0 || changes.any(has_more))
    }

    /// Returns the site whose next snapshot is merged here. Only one site merges at a time, because the results of two merges would
    /// have to be merged again.
    fn merge_partner(&self, now: Now) -> Option<NodeName> {
        self.snapshots.needs_merge.filter(|since| now.steady >= since + MERGE_DELAY)?;
        let goes_first = |(name, peer): (NodeName, &Peer)| {
            peer.divergence().is_merging || name > self.name() && peer.divergence().needs_merge
        };
        let partner = self.peers().find(|(_, peer)| peer.is_diverged() && peer.divergence().needs_merge);
        partner.filter(|_| !self.peers().any(goes_first)).map(|(name, _)| name)
    }

    /// Returns false if a peer's next snapshot would only be refused again.
    pub(crate) fn may_ask_for_snapshot(&self, name: NodeName, now: Now) -> bool {
        !self.peer(name).is_some_and(Peer::is_diverged) || self.merge_partner(now) == Some(name)
    }

    /// Tells a peer the state of this site, unless there is nothing to tell.
    pub(crate) fn send_divergence(&self, name: NodeName, now: Now, out: &mut Vec<Effect>) {
        let Some(peer) = self.peer(name) else { return };
        let (needs_merge, is_merging) = (self.snapshots.needs_merge.is_some(), self.snapshots.is_merging);
        let wants_snapshot =
            peer.refused().is_some() && !self.is_receiving_snapshot() && self.may_ask_for_snapshot(name, now);
        if (needs_merge || is_merging || wants_snapshot) && self.merges_with(name) {
            let state = Divergence { sent: now.steady, needs_merge, is_merging, wants_snapshot };
            out.push(Effect::Send(name, Message::Diverged(state).encode()));
        }
    }

    pub(crate) fn hear_divergence(&mut self, name: NodeName, state: Divergence) {
        let Some(peer) = self.peers.get_mut(&name).filter(|peer| peer.rejoin.theirs.sent <= state.sent)
        else {
            return;
        };
        peer.rejoin.theirs = state;
        if state.wants_snapshot && matches!(peer.sending, Sending::Nothing) {
            peer.forget_snapshot();
        }
    }

    /// Merges the content that was set aside, if there is any. Returns false if that fails, and nothing may be saved.
    pub(super) fn merge_own_content(&mut self, wal: &mut impl Wal, now: Now, out: &mut Vec<Effect>) -> bool {
        let Some(own) = self.snapshots.unmerged.take() else { return true };
        self.commit(wal, now);
        if self.store.merge(own).is_err() {
            self.snapshots.next = u64::MAX;
            let problem = "the snapshots have too many incarnations to be merged: restart this site without the other one";
            out.push(Effect::LinkState(self.name(), problem.into()));
            return false;
        }
        for frame in self.waiting.retry(&mut self.store) {
            wal.append(frame, now.steady);
        }
        // Every site needs the merged snapshot, whatever it has received before.
        self.peers.values_mut().for_each(Peer::hasten_snapshot);
        true
    }
}

#[cfg(test)]
mod tests;
