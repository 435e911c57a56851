//! Snapshots: a site saves one on disk, and receives one if it lacks more than a peer's WAL has.
//!
//! A snapshot begins with a *head*, which has its version and metadata. *Chunks* with the keys follow.
//!
//! This file saves snapshots, and `replication/transfer.rs` sends them. The other files catch up from one:
//!
//! - `receive.rs`: transfers from peers. `stall.rs`: their timeouts.
//! - `unload.rs`: making room in memory, and returning to the site's own data.
//! - `install.rs`: replacing the store. `rejoin/`: the decision to merge instead.

mod install;
mod receive;
mod rejoin;
mod stall;
#[cfg(test)]
mod tests;
mod unload;

use std::collections::BTreeMap;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{Cursor, Store, Version};

use crate::protocol::{Effect, MonotonicTime, SnapshotStep, WalOffset};
use crate::replica::{Cx, legacy, members};
use crate::replication::Peers;
pub(crate) use install::InstallError;
use install::Replacement;
use receive::IncomingSnapshot;
use rejoin::Rejoin;
use stall::Stall;

/// The snapshots that are being received or saved. A saved snapshot is identified by the WAL position that it covers.
#[derive(Default)]
pub(crate) struct Snapshots {
    pub(crate) rejoin: Rejoin,
    /// The transfer from a peer. There is at most one.
    incoming: BTreeMap<NodeName, IncomingSnapshot>,
    replacement: Option<Replacement>,
    stall: Stall,
    /// The id of an arriving store that lacks changes which this site's WAL no longer has. The site then needs its keys.
    diverged: Option<ReplicaId>,
    /// The version of the content that a received snapshot has replaced, while that snapshot is being loaded.
    replaced: Option<Version>,
    /// True if the data directory has that content.
    can_reload: bool,
    /// The id of the latest store that was reloaded from there.
    pub(crate) reloaded: Option<ReplicaId>,
    /// The time since which no linked site has the frames that complete that snapshot.
    stranded_since: Option<MonotonicTime>,
    /// The unfinished snapshot, and the cursor at which its next chunk begins.
    unfinished: Option<(WalOffset, Cursor)>,
    /// The latest snapshot that was begun.
    begun: Option<WalOffset>,
    /// The same, even if it was abandoned, or is from before the start.
    latest: Option<WalOffset>,
    /// The latest snapshot that was completed, or has failed.
    ended: Option<WalOffset>,
    /// The newest complete snapshot.
    newest: WalOffset,
    /// The size of that snapshot in bytes, or 0 if it is from before the start.
    size: u64,
    /// The snapshot that must be saved before clients are served, after a peer's snapshot has replaced the store. It is
    /// [`WalOffset::MAX`] until that snapshot begins.
    awaited: Option<WalOffset>,
    /// True if a snapshot must begin although the WAL is short.
    is_requested: bool,
    /// The time from which the next snapshot may begin.
    next_begin: MonotonicTime,
    /// [`Store::flushes`] when the latest snapshot began.
    flushes: u64,
}

impl Snapshots {
    pub(crate) fn new(newest: WalOffset) -> Self {
        Self {
            newest,
            latest: (newest > WalOffset::ZERO).then_some(newest),
            ..Self::default()
        }
    }

    /// Makes the next snapshot begin as soon as possible, however short the WAL is.
    pub(crate) const fn request(&mut self) {
        self.is_requested = true;
    }

    pub(crate) fn save_if_due(&mut self, peers: &mut Peers, cx: &mut Cx<'_>) {
        // The WAL may grow as large as the snapshot, so that large data sets are saved rarely.
        let is_long =
            cx.wal.end().since(self.newest) > cx.replica.settings().snapshot_after.max(self.size);
        // After a `FLUSHALL` the data set is small, and a snapshot frees disk space.
        let is_needed = self.is_requested
            || self.awaited.is_some()
            || self.is_installing()
            || self.flushes != cx.store.flushes();
        let can_begin = !self.is_in_progress() && cx.now.monotonic >= self.next_begin;
        // A peer's snapshot can contain changes whose frames have not arrived yet. Recovery could not recognize these
        // changes, so the store is saved only after the frames have arrived.
        if (is_long || is_needed) && can_begin && !cx.replica.is_incomplete(cx.store) {
            self.begin(peers, cx);
        }
    }

    /// Emits the next chunk of the unfinished snapshot, of about `size` bytes, and its end after the last chunk.
    /// If the store has applied a `FLUSHALL` since the snapshot began, it begins a new snapshot instead.
    pub(crate) fn save_chunk(&mut self, size: usize, peers: &mut Peers, cx: &mut Cx<'_>) {
        let Some((position, from)) = self.unfinished else {
            return;
        };
        cx.commit();
        // A `FLUSHALL` has made the chunks so far obsolete.
        if self.flushes != cx.store.flushes() {
            return self.begin(peers, cx);
        }

        let (chunk, next) = self.saved_store(cx.store).snapshot_chunk(from, size);
        cx.out.push(Effect::Snapshot(SnapshotStep::Part(chunk)));
        self.unfinished = next.map(|next| (position, next));
        if next.is_none() {
            cx.out.push(Effect::Snapshot(SnapshotStep::End(position.0)));
        }
    }

    /// Records that a snapshot is durable and has this size, or could not be written.
    pub(crate) fn on_saved(&mut self, position: WalOffset, size: Option<u64>) {
        self.ended = self.ended.max(Some(position));
        if let Some(size) = size
            && position >= self.newest
        {
            self.newest = position;
            self.size = size;
            if self
                .awaited
                .take_if(|awaited| *awaited <= position)
                .is_some()
            {
                self.stall = Stall::default();
            }
        }
    }

    /// Advances the timeouts of transfers. Returns true if the store was replaced by one that is on disk, and can
    /// [open](Self::open_if_complete) at once.
    pub(crate) fn tick(&mut self, peers: &mut Peers, cx: &mut Cx<'_>) -> bool {
        self.assert_invariants(cx);
        peers.expire_transfers(cx.now.monotonic);
        if self.must_reload(cx) {
            self.reload(peers, cx);
            return true;
        }
        self.stall.tick(peers.linked().next().is_some(), cx);
        self.tick_transfers(peers, cx);
        self.finish_replacement(peers, cx)
    }

    /// Returns the position up to which the newest snapshot covers the WAL.
    pub(crate) const fn newest(&self) -> WalOffset {
        self.newest
    }

    /// Returns the size of the newest snapshot in bytes, unless it is from before the start.
    pub(crate) fn size(&self) -> Option<u64> {
        (self.size > 0).then_some(self.size)
    }

    /// Returns the position at which the latest snapshot has begun.
    pub(crate) const fn begun(&self) -> Option<WalOffset> {
        self.begun
    }

    /// Returns true while chunks of a snapshot remain to be emitted. See also [`Self::is_in_progress`].
    pub(crate) const fn is_saving(&self) -> bool {
        self.unfinished.is_some()
    }

    pub(crate) const fn is_requested(&self) -> bool {
        self.is_requested
    }

    /// Returns true while a snapshot is being made, or the disk has not finished writing it.
    pub(crate) fn is_in_progress(&self) -> bool {
        self.is_saving() || self.begun > self.ended
    }

    fn assert_invariants(&self, cx: &Cx<'_>) {
        debug_assert!(self.incoming.len() <= 1, "two snapshots take memory");
        // A merge ends with one change that is in no frame.
        let first_write = 1 + u64::from(self.rejoin.is_merging());
        debug_assert!(
            self.incoming_stores()
                .all(|store| !store.knows_change((store.id(), first_write))),
            "a store without a WAL has written"
        );
        debug_assert!(
            !cx.replica.is_unloaded() || self.can_reload,
            "the keys are neither in memory nor on disk"
        );
        debug_assert!(
            !(self.is_saving() && cx.replica.is_incomplete(cx.store)),
            "incomplete content is being saved"
        );
        debug_assert!(
            !(self.is_installing() && cx.replica.is_loading()),
            "the old store is kept, but does not serve"
        );
    }

    /// Returns the store of the latest snapshot that was begun.
    fn saved_store<'a>(&'a self, own: &'a Store) -> &'a Store {
        match &self.replacement {
            Some(replacement) if replacement.position.is_some() => &replacement.staged.store,
            _ => own,
        }
    }

    /// Begins to save a snapshot.
    fn begin(&mut self, peers: &mut Peers, cx: &mut Cx<'_>) {
        cx.commit();
        let is_new_content = self.awaited.is_some() || self.is_installing();
        if is_new_content
            && self.latest.max(self.ended) >= Some(cx.wal.end())
            && !cx.replica.is_read_replica()
        {
            // Snapshots are identified by their WAL position. Write a change, so that this snapshot's position
            // differs from the previous snapshot's.
            legacy::begin_upgrade(cx.store);
            members::set_address(cx.store, &cx.replica.settings().address);
            cx.commit();
        }

        self.update_replacement(peers, cx);
        if let Some(replacement) = &mut self.replacement {
            replacement.position = Some(cx.wal.end());
        }

        cx.out.push(Effect::Snapshot(SnapshotStep::Begin));
        cx.out.push(Effect::Snapshot(SnapshotStep::Part(
            self.saved_store(cx.store).snapshot_head().into(),
        )));
        self.unfinished = Some((cx.wal.end(), Cursor::default()));
        self.begun = Some(cx.wal.end());
        self.latest = self.begun;
        self.awaited = self.awaited.and(self.begun);
        self.next_begin = cx.now.monotonic + cx.replica.settings().snapshot_every;
        self.flushes = cx.store.flushes();
        self.is_requested = false;
    }
}
