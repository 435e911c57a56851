//! The rule for a site whose memory cannot hold two copies of the data. It is the same for links and a shared log.
//!
//! - The site *unloads* its keys when its memory runs out, if the arriving snapshot will replace them.
//! - A site that has stopped serving *reloads* them from its data directory when the snapshot, or the frames that
//!   complete it, have stalled. That directory is unchanged until the snapshot is consistent.

use quipu_store::Store;

use super::Snapshots;
use super::install::{Staged, can_replace};
use crate::replica::Cx;
use crate::replication::Peers;

/// The size of a snapshot from which unloading is worth an interruption, in [chunks](crate::Settings::chunk).
const LARGE_SNAPSHOT: usize = 16;

impl Snapshots {
    /// Records that `size` bytes of a snapshot have arrived in a store. Unloads this site's keys if its memory requires
    /// that. Call it after every part.
    pub(crate) fn make_room(
        &mut self,
        arriving: &Store,
        size: usize,
        peers: &Peers,
        cx: &mut Cx<'_>,
    ) {
        self.stall.record_size(size, self.can_reload);

        let is_large = size / LARGE_SNAPSHOT > cx.replica.settings().chunk;
        let is_needed = is_large && cx.replica.lacks_memory();
        if !is_needed || !self.may_unload(peers, cx) || self.diverged == Some(arriving.id()) {
            return;
        }

        if will_replace(arriving, cx) {
            self.record_replaced(cx);
            cx.unload_store();
        } else {
            self.diverged = Some(arriving.id());
        }
    }

    /// Returns true if the site must give up a snapshot, and [reload](Self::reload) its own data.
    pub(crate) fn must_reload(&self, cx: &Cx<'_>) -> bool {
        self.can_reload && cx.replica.is_incomplete(cx.store) && self.stall.is_too_long()
    }

    /// Drops all snapshots of other sites, and reads the store from the data directory, as a start does.
    pub(super) fn reload(&mut self, peers: &mut Peers, cx: &mut Cx<'_>) {
        debug_assert!(self.must_reload(cx) && !self.is_saving() && !self.is_installing());
        self.stall.restart();
        self.stall.record_retreat();

        self.drop_transfers(peers, cx);
        self.rejoin.end_merge();
        cx.unload_store();
        drop(cx.store.keys.take_lazy_free());

        let (incarnation, seed) = cx.new_incarnation();
        match cx.wal.recover(incarnation, seed) {
            Ok(store) => {
                // The latest frames may not have reached the files yet.
                let mut own = Staged::new(store);
                own.replay_wal(cx);
                own.replace_store(self.replaced.clone().unwrap_or_default(), cx);
                cx.apply_stuck_frames();
                self.awaited = None;
                self.reloaded = Some(incarnation);
            }
            Err(error) => {
                let problem = format!(
                    "this site waits for a snapshot, because it cannot reload its own: {error}"
                );
                cx.show_link_state(cx.name(), problem);
            }
        }
    }

    /// Remembers the store that is about to be unloaded or replaced, unless its content is incomplete.
    pub(super) fn record_replaced(&mut self, cx: &Cx<'_>) {
        if !cx.replica.is_incomplete(cx.store) {
            self.replaced = Some(cx.store.version());
            self.can_reload = is_on_disk(cx);
        }
    }

    /// Returns true if the data directory has all keys, and no snapshot is reading them.
    fn may_unload(&self, peers: &Peers, cx: &Cx<'_>) -> bool {
        let is_sending = peers.linked().any(|(_, peer)| peer.is_sending_snapshot());
        is_on_disk(cx) && !is_sending && !self.is_in_progress() && !self.is_installing()
    }
}

/// Returns true if the site serves a store that it could read again from its data directory.
pub(super) fn is_on_disk(cx: &Cx<'_>) -> bool {
    cx.wal.has_directory() && !cx.replica.is_loading()
}

/// Returns true if an incomplete snapshot will pass [`can_replace`] once the WAL is applied to it.
fn will_replace(snapshot: &Store, cx: &mut Cx<'_>) -> bool {
    // The version does not depend on the keys, so a copy of the head is enough.
    let seed = cx.random(..);
    Store::restore(snapshot.id(), seed, &snapshot.snapshot_head()).is_ok_and(|head| {
        let mut copy = Staged::new(head);
        copy.replay_wal(cx);
        can_replace(&copy.store, cx)
    })
}
