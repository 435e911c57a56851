//! Replacing the store by a snapshot that has arrived.
//!
//! Clients may use a store only if a start would recover it. A site that is serving therefore keeps its old store
//! while it saves the new one:
//!
//! 1. It applies its WAL to the new store, and saves that as its snapshot at the end of the WAL.
//! 2. Clients write to the old store meanwhile. A start would apply their frames to whichever snapshot it finds.
//! 3. When the snapshot is durable, the site applies those frames too, and swaps the stores within one step.
//!
//! A site that has diverged first merges its old store into the new one, and then takes the same steps.
//!
//! Otherwise the site swaps first, and refuses clients until the new store is consistent and saved.

use quipu_crdt::{Lattice, NodeName};
use quipu_store::{FrameError, Rope, Store, Version, merges_edits};

use super::Snapshots;
use super::rejoin::TOO_MANY_INCARNATIONS;
use super::stall::Stall;
use super::unload::is_on_disk;
use crate::protocol::{MonotonicTime, Reason, TransferStatus, WalOffset};
use crate::replica::{CausalBuffer, Cx, Replica};
use crate::replication::{Peer, Peers};
use crate::wal;

/// A store that no client uses yet.
pub(super) struct Staged {
    pub(super) store: Box<Store>,
    /// The frames whose dependencies the store lacks.
    buffer: CausalBuffer,
    /// The position up to which this site's WAL was applied.
    replayed: WalOffset,
}

/// A consistent snapshot that replaces the store once it is saved.
pub(super) struct Replacement {
    pub(super) staged: Staged,
    /// The sender, or `None` for the shared log.
    source: Option<NodeName>,
    /// The WAL position of the latest attempt to save it.
    pub(super) position: Option<WalOffset>,
}

/// The reason for which a site keeps its data instead of a snapshot.
#[derive(Clone, Copy, Debug)]
pub(crate) enum InstallError {
    /// The snapshot lacks changes of the site.
    Diverged,
    /// The frames that make it consistent are missing, so the site would have to stop serving until they arrive.
    Incomplete,
    /// The cluster has forgotten this site too long ago.
    Expelled(NodeName),
}

impl Staged {
    pub(super) fn new(store: Store) -> Self {
        Self {
            store: Box::new(store),
            buffer: CausalBuffer::default(),
            replayed: WalOffset::ZERO,
        }
    }

    pub(super) fn add_frame(&mut self, frame: Rope) -> Result<(), FrameError> {
        self.buffer.replay(&mut self.store, frame)?;
        drop(self.store.keys.take_lazy_free());
        Ok(())
    }

    /// Commits, and applies the frames of the WAL since the previous call.
    pub(super) fn replay_wal(&mut self, cx: &mut Cx<'_>) {
        cx.commit();
        // The WAL holds only valid frames.
        wal::scan(cx.wal, self.replayed, |frame| {
            _ = self.add_frame(frame.bytes.clone());
        });
        self.replayed = cx.wal.end();
    }

    pub(super) fn replace_store(self, target: Version, cx: &mut Cx<'_>) {
        debug_assert_eq!(
            self.replayed,
            cx.wal.end(),
            "the store lacks a part of the WAL"
        );
        cx.replace_store(*self.store, self.buffer, target);
    }
}

impl Snapshots {
    /// Applies the WAL on top of a snapshot, and replaces the store with the result. The data is consistent once it
    /// reaches the version `target`.
    ///
    /// A site that can keep serving replaces its store only at the end of [`Self::is_installing`], or not at all if the
    /// snapshot cannot be saved.
    pub(crate) fn install(
        &mut self,
        snapshot: Store,
        target: Version,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) -> Result<(), InstallError> {
        let mut staged = Staged::new(snapshot);
        let is_usable = self.prepare(&mut staged, cx);
        if !cx.replica.admission.admit_snapshot(&staged.store) {
            self.stall.expire();
            return Err(InstallError::Expelled(cx.name()));
        }
        if !is_usable {
            return Err(InstallError::Diverged);
        }
        if is_on_disk(cx) && !cx.replica.is_read_replica() && !staged.store.knows(&target) {
            return Err(InstallError::Incomplete);
        }

        self.replace(staged, target, None, peers, cx);
        Ok(())
    }

    /// Returns true while a complete snapshot is being saved, and the old store serves.
    pub(crate) const fn is_installing(&self) -> bool {
        self.replacement.is_some()
    }

    /// Ends the loading state once a peer's snapshot is consistent and saved in the data directory.
    pub(crate) fn open_if_complete(&mut self, store: &mut Store, replica: &mut Replica) {
        if replica.has_reached_target(store) == Some(true) && self.awaited.is_none() {
            let replaced = self.replaced.take();
            debug_assert!(
                replica.is_read_replica() || replaced.is_none_or(|version| store.knows(&version)),
                "clients have seen changes that the new store lacks"
            );
            self.can_reload = false;
            self.rejoin.end_merge();
            replica.finish_loading(store);
        }
    }

    /// Installs, merges or refuses the snapshot of a peer, if its end has arrived.
    pub(super) fn use_if_complete(
        &mut self,
        name: NodeName,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) -> Result<(), Reason> {
        let Some(incoming) = self.incoming.get_mut(&name) else {
            return Ok(());
        };
        let Some(target) = incoming.target.clone() else {
            return Ok(());
        };
        let Some(mut staged) = incoming.staged.take() else {
            return Ok(());
        };
        if self.prepare(&mut staged, cx) {
            self.replace(staged, target, Some(name), peers, cx);
            return Ok(());
        }
        if cx.replica.is_unloaded() {
            // A merge needs the site's own keys, so the site reloads them first.
            self.end_transfer(name, TransferStatus::Dropped, peers, cx);
            return Ok(());
        }
        if !self.is_installing() && self.rejoin.begin_merge(name, peers, cx) {
            self.merge(staged, target, name, peers, cx);
            return Ok(());
        }

        self.incoming.entry(name).or_default().staged = Some(staged);
        if self.rejoin.has_refused(name) && !self.stall.may_switch(false) {
            // The sites have agreed on a merge over an earlier link, and must do so again.
            return Ok(());
        }
        self.end_transfer(name, TransferStatus::Completed, peers, cx);
        self.rejoin.refuse(name, target, cx)
    }

    /// Applies the WAL to the replacement, if there is one, and drops it if it still lacks changes of this site.
    pub(super) fn update_replacement(&mut self, peers: &mut Peers, cx: &mut Cx<'_>) {
        if let Some(Replacement { staged, .. }) = &mut self.replacement {
            staged.replay_wal(cx);
            staged.store.upgrade_format(cx.store.format());
            // A new flush can need frames that the snapshot lacks.
            if !can_replace(&staged.store, cx) {
                self.drop_replacement(peers, cx);
            }
        }
    }

    /// Swaps the stores if the replacement is saved, and returns true. Drops one that the disk has refused for too long.
    pub(super) fn finish_replacement(&mut self, peers: &mut Peers, cx: &mut Cx<'_>) -> bool {
        let Some(replacement) = self.replacement.as_ref().filter(|_| !self.is_in_progress()) else {
            return false;
        };
        if replacement.position != Some(self.newest) {
            // A site appends nothing to its shared log meanwhile, and only that may free its disk.
            let is_over = match replacement.source {
                Some(_) => self.stall.is_expired(),
                None => self.stall.is_too_long(),
            };
            if replacement.position.is_some() && is_over {
                self.drop_replacement(peers, cx);
            }
            return false;
        }

        self.update_replacement(peers, cx);
        let Some(Replacement { staged, source, .. }) = self.replacement.take() else {
            return false;
        };
        self.record_replaced(cx);
        let version = staged.store.version();
        staged.replace_store(version, cx);

        self.flushes = cx.store.flushes();
        self.stall = Stall::default();
        self.accept(source, peers, cx);
        true
    }

    /// Applies the WAL to a snapshot. Returns false if the result lacks changes of this site, which then reloads its
    /// keys if it has unloaded them.
    fn prepare(&mut self, staged: &mut Staged, cx: &mut Cx<'_>) -> bool {
        let starts_over = self.has_lost_source(cx) || cx.replica.is_unloaded();
        self.stranded_since = None;

        staged.replay_wal(cx);
        // No client has seen the incomplete content, and a restart would drop it too.
        let has_all_served = |replaced| starts_over && staged.store.knows(replaced);
        let is_usable =
            can_replace(&staged.store, cx) || self.replaced.as_ref().is_some_and(has_all_served);
        if !is_usable && cx.replica.is_unloaded() {
            self.stall.expire();
        }
        is_usable
    }

    /// Replaces the store by its merge with a peer's snapshot, to which the WAL has been applied.
    fn merge(
        &mut self,
        mut staged: Staged,
        target: Version,
        name: NodeName,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) {
        // The frames that complete a snapshot arrive with it. Without them, its content cannot be merged.
        let is_complete = staged.store.knows(&target);

        // The old store has all frames of the WAL, also those that the snapshot could not apply.
        staged.buffer = CausalBuffer::default();
        if is_complete && staged.store.merge_replaced(cx.store).is_ok() {
            return self.replace(staged, target, Some(name), peers, cx);
        }

        if is_complete {
            cx.show_link_state(cx.name(), TOO_MANY_INCARNATIONS);
        }
        cx.store.free_later(*staged.store);
        self.rejoin.end_merge();
        self.end_transfer(name, TransferStatus::Dropped, peers, cx);
    }

    /// Replaces the store, if possible without interrupting its clients.
    fn replace(
        &mut self,
        mut staged: Staged,
        target: Version,
        source: Option<NodeName>,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) {
        // Only the old store has the values of patches that the new one cannot apply, and hands them over at the swap.
        let has_patches = !merges_edits(cx.store) || !staged.store.missing_values().is_empty();
        let can_wait = is_on_disk(cx) && !cx.replica.is_read_replica() && !self.is_installing();
        if !can_wait || has_patches || !staged.store.knows(&target) {
            self.accept(source, peers, cx);
            return self.replace_now(staged, target, peers, cx);
        }

        cx.store.recent.allow_flush(false);
        if cx.replica.may_write() {
            cx.store.remove_sums_continued_in(&staged.store);
        }

        // These frames are part of the snapshot that is saved next.
        staged.store.recent.set_max_bytes(cx.store.recent.max());
        self.replacement = Some(Replacement {
            staged,
            source,
            position: None,
        });
        self.next_begin = MonotonicTime::ZERO;
        self.stall.restart();
        self.save_if_due(peers, cx);
    }

    /// Swaps the stores, and abandons any snapshot of the old one. Clients wait until the new one is saved.
    fn replace_now(&mut self, staged: Staged, target: Version, peers: &mut Peers, cx: &mut Cx<'_>) {
        self.drop_replacement(peers, cx);
        self.record_replaced(cx);
        staged.replace_store(target, cx);
        self.stall.restart();

        self.unfinished = None;
        self.begun = self.ended;
        self.next_begin = MonotonicTime::ZERO;
        self.awaited = Some(WalOffset::MAX);
        self.save_if_due(peers, cx);
    }

    /// Ends the transfer of a snapshot that replaces the store.
    fn accept(&mut self, source: Option<NodeName>, peers: &mut Peers, cx: &mut Cx<'_>) {
        if let Some(name) = source {
            self.end_transfer(name, TransferStatus::Completed, peers, cx);
            self.rejoin.accept(name);
            peers.update(name, Peer::forget_snapshot);
        }
        if self.rejoin.is_merging() {
            // Every site needs the merged snapshot, whatever it has received before.
            peers.hasten_snapshots();
        }
    }

    fn drop_replacement(&mut self, peers: &mut Peers, cx: &mut Cx<'_>) {
        let Some(Replacement { staged, source, .. }) = self.replacement.take() else {
            return;
        };
        cx.store.free_later(*staged.store);
        self.rejoin.end_merge();
        if let Some(name) = source {
            self.end_transfer(name, TransferStatus::Dropped, peers, cx);
        }

        // The data directory may have the replacement already.
        self.next_begin = MonotonicTime::ZERO;
        self.request();
    }
}

/// Returns true if `store` can replace the current store without losing changes. A read replica can reread the shared
/// log.
pub(super) fn can_replace(store: &Store, cx: &Cx<'_>) -> bool {
    store.version().includes(&cx.store.version()) || cx.replica.is_read_replica()
}
