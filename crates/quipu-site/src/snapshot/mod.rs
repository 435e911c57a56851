//! Snapshots: a site saves one on disk, and receives one if it lacks more than a peer's WAL has.
//!
//! `rejoin.rs` decides when a received snapshot is merged. `replication/peer.rs` sends them.
//!
//! A snapshot begins with a *head*, which has its version and metadata. *Chunks* with the keys follow.
//!
//! A machine may have memory for only one copy of the data. A site therefore *unloads* its keys while a large snapshot
//! arrives. If that transfer fails and no other begins, it *reloads* them from its data directory.

mod rejoin;

use std::collections::BTreeMap;

use quipu_crdt::{Lattice, NodeName};
use quipu_store::{Cursor, Store, Version};

use crate::protocol::{Effect, MonotonicTime, Reason, SnapshotStep, WalOffset};
use crate::replica::{Cx, Replica, members};
use crate::replication::{Peer, Peers};
use rejoin::Rejoin;

/// The time for which a site waits for the frames that complete a received snapshot while no linked site has them, in
/// milliseconds. It then loads another site's snapshot instead. An unloaded site waits as long for the next snapshot.
const SOURCE_TIMEOUT: u64 = 10_000;

/// The size of a snapshot from which its receiver unloads its keys, in [chunks](crate::Settings::chunk).
const LARGE_SNAPSHOT: usize = 16;

/// Maximum number of keys for which a site allocates its index before they arrive. That takes 300 MB.
const MAX_RESERVED_KEYS: usize = 1 << 25;

/// The snapshots that are being received or saved. A saved snapshot is identified by the WAL position that it covers.
#[derive(Default)]
pub(crate) struct Snapshots {
    pub(crate) rejoin: Rejoin,
    /// The incomplete snapshots from linked sites.
    incoming: BTreeMap<NodeName, IncomingSnapshot>,
    /// The time from which an unloaded site reloads its keys, unless a snapshot is arriving.
    next_reload: MonotonicTime,
    /// The version of the content that a received snapshot has replaced, while that snapshot is being loaded.
    replaced: Option<Version>,
    /// The time since which no linked site has the frames that complete that snapshot.
    stranded_since: Option<MonotonicTime>,
    /// The unfinished snapshot, and the cursor at which its next chunk begins.
    unfinished: Option<(WalOffset, Cursor)>,
    /// The latest snapshot that was begun.
    begun: Option<WalOffset>,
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

/// A snapshot that is arriving.
struct IncomingSnapshot {
    store: Box<Store>,
    /// The bytes that have arrived.
    size: usize,
    /// True if it lacks changes that this site's WAL no longer has. The site then needs its keys.
    has_diverged: bool,
}

impl Snapshots {
    pub(crate) fn new(newest: WalOffset) -> Self {
        Self {
            newest,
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
        let is_needed =
            self.is_requested || self.awaited.is_some() || self.flushes != cx.store.flushes();
        let can_begin = !self.is_in_progress() && cx.now.monotonic >= self.next_begin;
        // A peer's snapshot can contain changes whose frames have not arrived yet. Recovery could not recognize these
        // changes, so the store is saved only after the frames have arrived.
        if (is_long || is_needed)
            && can_begin
            && cx.replica.has_reached_target(cx.store) != Some(false)
        {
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

        let (chunk, next) = cx.store.snapshot_chunk(from, size);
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
            self.awaited.take_if(|awaited| *awaited <= position);
        }
    }

    /// Asks one peer for what this site needs to catch up, unless a snapshot is arriving.
    pub(crate) fn choose_source(&mut self, peers: &mut Peers, cx: &Cx<'_>) {
        let is_lost = |target: &Version| {
            let reported = peers.linked().filter_map(|(_, peer)| peer.latest_report());
            !reported
                .fold(cx.store.version(), Version::joined)
                .includes(target)
        };
        if self.replaced.is_some()
            && !self.rejoin.is_merging()
            && cx.replica.target().is_some_and(is_lost)
        {
            self.stranded_since.get_or_insert(cx.now.monotonic);
        } else {
            self.stranded_since = None;
        }

        if !self.is_receiving() {
            peers.choose_source(self.has_lost_source(cx), cx.now.monotonic);
        }
    }

    fn has_lost_source(&self, cx: &Cx<'_>) -> bool {
        self.stranded_since
            .is_some_and(|since| cx.now.monotonic.since(since) >= SOURCE_TIMEOUT)
    }

    /// Begins to receive a peer's snapshot. `store` was restored from its head, and the chunks will fill it.
    pub(crate) fn receive_head(
        &mut self,
        name: NodeName,
        mut store: Store,
        peers: &Peers,
        cx: &Cx<'_>,
    ) {
        if peers.get(name).is_some() {
            // Allocating a whole index at once would stall clients.
            if cx.replica.is_loading() {
                let keys = store.expected_keys().min(MAX_RESERVED_KEYS);
                store.keys.reserve(keys);
            }

            let incoming = IncomingSnapshot {
                store: Box::new(store),
                size: 0,
                has_diverged: false,
            };
            self.incoming.insert(name, incoming);
        }
    }

    /// Adds a chunk to a peer's snapshot. Unloads this site's keys if the snapshot is large, and will replace them.
    pub(crate) fn receive_chunk(
        &mut self,
        name: NodeName,
        chunk: &[u8],
        peers: &Peers,
        cx: &mut Cx<'_>,
    ) -> Result<(), Reason> {
        let may_unload = self.may_unload(name, peers, cx);
        let Some(incoming) = self.incoming.get_mut(&name) else {
            return Ok(());
        };
        incoming.store.add_chunk(chunk).map_err(Reason::corrupt)?;
        incoming.size += chunk.len();
        self.next_reload = cx.now.monotonic + SOURCE_TIMEOUT;

        let is_large = incoming.size / LARGE_SNAPSHOT > cx.replica.settings().chunk;
        if may_unload && is_large && !incoming.has_diverged {
            incoming.has_diverged = !will_replace(&incoming.store, cx);
            if !incoming.has_diverged {
                cx.unload_store();
                self.replaced = Some(cx.store.version());
            }
        }
        Ok(())
    }

    /// Returns true if the data directory has all keys, no snapshot is reading them, and that of `source` is wanted.
    fn may_unload(&self, source: NodeName, peers: &Peers, cx: &Cx<'_>) -> bool {
        let is_sending = peers.linked().any(|(_, peer)| peer.is_sending_snapshot());
        let can_reload =
            cx.wal.has_directory() && !cx.replica.is_loading() && !cx.replica.uses_shared_log();
        let is_read = is_sending || self.is_in_progress();
        can_reload && !is_read && !self.rejoin.has_joined_since(source, peers, cx)
    }

    /// Reloads the keys of an unloaded site whose transfer has failed.
    pub(crate) fn reload_if_due(&mut self, cx: &mut Cx<'_>) {
        if self.is_receiving() || cx.now.monotonic < self.next_reload {
            return;
        }

        let (incarnation, seed) = cx.new_incarnation();
        match cx.wal.recover(incarnation, seed) {
            Ok(mut store) => {
                // The latest frames may not have reached the files yet.
                let buffer = cx.replay_wal(&mut store);
                cx.replace_store(store, buffer, cx.store.version());
                cx.apply_stuck_flushes();
            }
            Err(error) => {
                self.next_reload = cx.now.monotonic + SOURCE_TIMEOUT;
                let problem = format!(
                    "this site waits for a snapshot, because it cannot reload its own: {error}"
                );
                cx.show_link_state(cx.name(), problem);
            }
        }
    }

    /// Handles the complete snapshot of a linked site: installs it, merges it, or refuses it. The snapshot is
    /// consistent once the store has the version `target`.
    pub(crate) fn receive_end(
        &mut self,
        name: NodeName,
        target: Version,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) -> Result<(), Reason> {
        let Some(mut snapshot) = self.incoming.remove(&name).map(|it| it.store) else {
            return Ok(());
        };
        let starts_over = self.has_lost_source(cx);
        self.stranded_since = None;
        peers.record_snapshot(name, cx.now.monotonic);

        if self.rejoin.has_joined_since(name, peers, cx) {
            // Loading it would interrupt the clients. The peer sends another one if its WAL is not enough.
            return self.rejoin.refuse(name, target, peers, cx);
        }

        let buffer = cx.replay_wal(&mut snapshot);
        let is_usable = match &self.replaced {
            // No client has seen the incomplete content, and a restart would drop it too.
            Some(replaced) if starts_over => snapshot.knows(replaced),
            _ => can_replace(&snapshot, cx),
        };
        if !is_usable && cx.replica.is_unloaded() {
            // The two may have to be merged.
            self.next_reload = cx.now.monotonic;
            return Err(Reason::local(
                "snapshot refused: it lacks changes of this site",
            ));
        }
        if !is_usable && !self.rejoin.begin_merge(name, peers, cx) {
            return self.rejoin.refuse(name, target, peers, cx);
        }

        if cx.replica.has_reached_target(cx.store) != Some(false) {
            self.replaced = Some(cx.store.version());
        }
        cx.replace_store(*snapshot, buffer, target);
        self.rejoin.accept(name);
        peers.update(name, Peer::forget_snapshot);
        self.save_replacement(peers, cx);
        Ok(())
    }

    /// Applies the WAL on top of a snapshot, and replaces the store with the result. The data is consistent once it
    /// reaches the version `target`. Returns false, and keeps the store, if the replacement would lose changes.
    pub(crate) fn install(
        &mut self,
        mut snapshot: Store,
        target: Version,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) -> bool {
        let buffer = cx.replay_wal(&mut snapshot);
        let is_used = can_replace(&snapshot, cx);
        if is_used {
            cx.replace_store(snapshot, buffer, target);
            self.save_replacement(peers, cx);
        }
        is_used
    }

    /// Ends the loading state once a peer's snapshot is consistent and saved in the data directory.
    pub(crate) fn open_if_complete(&mut self, store: &mut Store, replica: &mut Replica) {
        if replica.has_reached_target(store) == Some(true) && self.awaited.is_none() {
            self.replaced = None;
            self.rejoin.end_merge();
            replica.finish_loading(store);
        }
    }

    /// Drops the incomplete snapshot of a site.
    pub(crate) fn unlink(&mut self, name: NodeName) {
        self.incoming.remove(&name);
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

    pub(crate) fn is_receiving(&self) -> bool {
        !self.incoming.is_empty()
    }

    pub(crate) fn incoming_stores(&self) -> impl Iterator<Item = &Store> {
        self.incoming.values().map(|incoming| &*incoming.store)
    }

    /// Estimates the size of an arriving snapshot from its keys so far, in bytes.
    pub(crate) fn estimated_size(&self) -> Option<u64> {
        let IncomingSnapshot { store, size, .. } = self.incoming.values().next()?;
        let size = (*size as u64).checked_mul(store.expected_keys() as u64)?;
        size.checked_div(store.keys.stored_len() as u64)
    }

    /// Abandons any snapshot of the replaced store. Clients wait until the directory has a snapshot of the new store.
    fn save_replacement(&mut self, peers: &mut Peers, cx: &mut Cx<'_>) {
        self.unfinished = None;
        self.begun = self.ended;
        self.next_begin = MonotonicTime::ZERO;
        self.awaited = Some(WalOffset::MAX);
        self.save_if_due(peers, cx);
    }

    /// Begins to save a snapshot, after merging any local data that was set aside to load the snapshot of a diverged
    /// site. If that merge fails, saving stops.
    fn begin(&mut self, peers: &mut Peers, cx: &mut Cx<'_>) {
        if !self.rejoin.merge(peers, cx) {
            self.next_begin = MonotonicTime::MAX;
            return;
        }

        cx.commit();
        if self.awaited.is_some()
            && self.ended >= Some(cx.wal.end())
            && !cx.replica.is_read_replica()
        {
            // Snapshots are identified by their WAL position. Write a change, so that this snapshot's position
            // differs from the previous snapshot's.
            members::set_address(cx.store, &cx.replica.settings().address);
            cx.commit();
        }

        cx.out.push(Effect::Snapshot(SnapshotStep::Begin));
        cx.out.push(Effect::Snapshot(SnapshotStep::Part(
            cx.store.snapshot_head().into(),
        )));
        self.unfinished = Some((cx.wal.end(), Cursor::default()));
        self.begun = Some(cx.wal.end());
        self.awaited = self.awaited.and(self.begun);
        self.next_begin = cx.now.monotonic + cx.replica.settings().snapshot_every;
        self.flushes = cx.store.flushes();
        self.is_requested = false;
    }
}

/// Returns true if `store` can replace the current store without losing changes. A read replica can reread the shared
/// log.
fn can_replace(store: &Store, cx: &Cx<'_>) -> bool {
    store.version().includes(&cx.store.version()) || cx.replica.is_read_replica()
}

/// Returns true if an incomplete snapshot will pass [`can_replace`] once the WAL is applied to it.
fn will_replace(snapshot: &Store, cx: &mut Cx<'_>) -> bool {
    // The version does not depend on the keys, so a copy of the head is enough.
    let seed = cx.random(..);
    Store::restore(snapshot.id(), seed, &snapshot.snapshot_head()).is_ok_and(|mut copy| {
        cx.replay_wal(&mut copy);
        can_replace(&copy, cx)
    })
}

#[cfg(test)]
mod tests {
    use quipu_crdt::ReplicaId;
    use quipu_store::RESERVED;

    use super::*;
    use crate::testing::TestSite;
    use crate::{Input, Message, Wal};

    /// Gives paris a snapshot of tokyo.
    fn fill(paris: &mut TestSite) {
        let mut tokyo = TestSite::new("tokyo");
        tokyo.link_to("paris", 0);
        paris.link_to("tokyo", 1);
        (0..2).for_each(|_| paris.receive("tokyo", &tokyo.send("paris", usize::MAX)));
        assert!(paris.is_loading());
    }

    /// After a `FLUSHALL` the keys are elsewhere, so the rest of the snapshot would not be the missing part.
    #[test]
    fn a_snapshot_begins_again_after_a_flush() {
        let mut paris = TestSite::new("paris");
        paris.link_to("oslo", 0);
        paris.step(Input::Tick);
        let mut snapshots: Vec<Store> = Vec::new();
        loop {
            if matches!(&snapshots[..], [first] if first.has(b"paris3")) {
                paris.call("FLUSHALL");
            }
            for message in paris.send("oslo", 100) {
                match Message::decode(&message).unwrap() {
                    Message::SnapshotHead(head) => {
                        snapshots.push(
                            Store::restore(ReplicaId::new("oslo".into(), 1), 7, head).unwrap(),
                        );
                    }
                    Message::SnapshotChunk(chunk) => {
                        snapshots.last_mut().unwrap().add_chunk(chunk).unwrap();
                    }
                    _ => return assert!(snapshots.last().unwrap().has(RESERVED)),
                }
            }
        }
    }

    /// The new store orders its keys anew, so the rest of the snapshot would not be the missing part.
    #[test]
    fn a_snapshot_ends_when_the_store_that_it_comes_from_is_replaced() {
        let mut paris = TestSite::new("paris");
        let oslo = paris.link_to("oslo", 0).node;
        assert_eq!([(); 2].map(|()| paris.send("oslo", 100).len()), [1, 1]);
        fill(&mut paris);
        // The site has the snapshot, and what only its own WAL had.
        assert!(paris.store.has(b"tokyo0") && paris.store.has(b"paris0"));
        assert!(
            matches!(paris.step(Input::Writable(oslo, 100))[..], [Effect::Unlink(name, _)] if name == oslo)
        );
    }

    #[test]
    fn a_received_snapshot_is_saved_at_a_new_position_although_the_wal_has_not_grown() {
        let mut paris = TestSite::new("paris");
        paris.cx().commit();
        let before = paris.wal.end();
        paris.step(Input::SnapshotSaved(before, Some(1)));
        fill(&mut paris);
        assert!(paris.snapshots.begun > Some(before));
    }

    /// The other site can have everything already.
    #[test]
    fn a_site_whose_wal_cannot_be_read_sends_all_content_once_and_goes_on() {
        for has_all in [false, true] {
            let [mut paris, mut tokyo] = ["paris", "tokyo"].map(TestSite::new);
            paris.wal.corrupt = Some(0);
            if has_all {
                paris.cx().commit();
                tokyo.learn(
                    paris
                        .wal
                        .memory
                        .frames
                        .iter()
                        .map(|(frame, _)| frame.clone()),
                );
            }
            paris.connect(&mut tokyo);
            let mut messages = Vec::new();
            for round in 1..20 {
                if !has_all {
                    paris.call("INCR rounds");
                }
                tokyo.at(1000 * round);
                // A site can have room again before it receives a message from the other one.
                messages.extend(paris.at(1000 * round).tick_towards(&mut tokyo));
                messages.extend(paris.tick_towards(&mut tokyo));
                messages.extend(tokyo.tick_towards(&mut paris));
            }
            assert_eq!(
                (paris.store.version(), tokyo.store.has(b"paris19")),
                (tokyo.store.version(), true)
            );
            messages.retain(|message| {
                matches!(Message::decode(message), Some(Message::SnapshotHead(_)))
            });
            assert_eq!(messages.len(), 1);
        }
    }
}
