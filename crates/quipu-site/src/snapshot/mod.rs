//! Snapshots of the content. A site saves one in its data directory, sends one to a site that lacks more than the WAL has, and
//! receives one itself.

mod rejoin;

use quipu_crdt::{NodeName, ReplicaId, VersionVector, wire};
use quipu_store::{Cursor, FrameError, LoadedSnapshot, RESERVED, Store};
use serde_bytes::Bytes;

use crate::Site;
use crate::protocol::message::Message;
use crate::replication::peer::Sending;
use crate::site::{Effect, Now, Reason, SnapshotStep};
use crate::wal::Wal;

pub(crate) use rejoin::Rejoin;

/// The snapshots in the data directory. Each is named after the position up to which it covers the WAL.
#[derive(Default)]
pub(crate) struct Snapshots {
    /// The unfinished snapshot, and the place at which its next chunk begins.
    unfinished: Option<(u64, Cursor)>,
    /// The latest snapshot that was begun, and the latest that was completed or given up.
    begun: Option<u64>,
    ended: Option<u64>,
    /// The newest complete snapshot, and its size if it was made since the start.
    newest: u64,
    size: u64,
    /// The first snapshot of content that came from another site. The directory needs it to be complete.
    awaited: Option<u64>,
    /// True if a snapshot must begin although the WAL is short.
    is_wanted: bool,
    /// The time from which the next snapshot may begin.
    next: u64,
    /// [`Store::flushes`] when the latest snapshot began.
    flushes: u64,
    /// The content from before a snapshot that lacked a part of it, until the two are merged.
    pub(crate) unmerged: Option<LoadedSnapshot>,
    /// True from then until the site serves clients again.
    pub(crate) is_merging: bool,
    /// The time since which only a merge can supply what this site lacks.
    needs_merge: Option<u64>,
}

impl Snapshots {
    pub(crate) fn new(newest: u64) -> Self {
        Self { newest, ..Self::default() }
    }

    /// Returns the position up to which the newest snapshot covers the WAL.
    pub(crate) const fn newest(&self) -> u64 {
        self.newest
    }

    /// Asks for a snapshot, so that a start does not depend on the WAL so far.
    pub(crate) const fn want(&mut self) {
        self.is_wanted = true;
    }

    pub(crate) fn end(&mut self, position: u64, size: Option<u64>) {
        self.ended = self.ended.max(Some(position));
        if let Some(size) = size.filter(|_| position >= self.newest) {
            (self.newest, self.size) = (position, size);
            self.awaited.take_if(|awaited| *awaited <= position);
        }
    }

    /// Gives up the unfinished snapshot, because the content comes from another site now. A new snapshot is awaited.
    fn replace(&mut self) {
        (self.unfinished, self.begun, self.next) = (None, self.ended, 0);
        self.awaited = Some(u64::MAX);
    }

    /// Returns true if a snapshot must begin. The WAL may become as large as the snapshot, so that copies of much content are rare.
    /// After a flush there is little content, and a snapshot frees the disk.
    fn is_due(&self, end: u64, flushes: u64, least: u64, now: Now) -> bool {
        let growth = end - self.newest.min(end);
        let is_needed = self.is_wanted || self.awaited.is_some() || self.flushes != flushes;
        self.unfinished.is_none()
            && self.ended >= self.begun
            && (growth > least.max(self.size) || is_needed)
            && now.steady >= self.next
    }
}

impl Site {
    /// Returns true while a snapshot for the data directory has further parts.
    pub const fn is_snapshotting(&self) -> bool {
        self.snapshots.unfinished.is_some()
    }

    /// Returns true while a snapshot from another site takes memory beside the content.
    pub fn is_receiving_snapshot(&self) -> bool {
        self.peers.values().any(|peer| peer.receiving.is_some())
    }

    /// Saves a snapshot if it is time. Content from another site has changes that this one has not received yet. A start could not
    /// tell them from others, so that content is saved once they have arrived.
    pub(crate) fn save_if_due(&mut self, wal: &mut impl Wal, now: Now, out: &mut Vec<Effect>) {
        let is_valid = self.target.as_ref().is_none_or(|target| self.store.knows(target));
        if is_valid
            && self.snapshots.is_due(wal.end(), self.store.flushes(), self.settings.snapshot_after, now)
        {
            self.begin_to_save(wal, now, out);
        }
    }

    fn begin_to_save(&mut self, wal: &mut impl Wal, now: Now, out: &mut Vec<Effect>) {
        if !self.merge_own_content(wal, now, out) {
            return;
        }
        self.commit(wal, now);
        if self.snapshots.awaited.is_some() && self.snapshots.ended >= Some(wal.end()) && !self.only_reads() {
            // A snapshot is known by its position, so the end of this one could not be told from that of the previous one.
            let (name, address) = (self.name(), self.settings.address.clone());
            self.call(&[b"HSET", RESERVED, name.as_str().as_bytes(), address.as_bytes()]);
            self.commit(wal, now);
        }
        let position = wal.end();
        out.push(Effect::Snapshot(SnapshotStep::Begin));
        out.push(Effect::Snapshot(SnapshotStep::Part(self.store.snapshot_head())));
        (self.snapshots.unfinished, self.snapshots.begun) =
            (Some((position, Cursor::default())), Some(position));
        if self.snapshots.awaited.is_some() {
            self.snapshots.awaited = self.snapshots.begun;
        }
        self.snapshots.next = now.steady + self.settings.snapshot_every;
        (self.snapshots.flushes, self.snapshots.is_wanted) = (self.store.flushes(), false);
    }

    /// Saves the next chunk of the unfinished snapshot.
    pub(crate) fn save_chunk(&mut self, wal: &mut impl Wal, now: Now, out: &mut Vec<Effect>) {
        let Some((position, from)) = self.snapshots.unfinished else { return };
        self.commit(wal, now);
        if self.snapshots.flushes != self.store.flushes() {
            return self.begin_to_save(wal, now, out);
        }
        let (chunk, next) = self.store.snapshot_chunk(from, self.settings.chunk);
        out.push(Effect::Snapshot(SnapshotStep::Part(chunk)));
        self.snapshots.unfinished = next.map(|next| (position, next));
        if next.is_none() {
            out.push(Effect::Snapshot(SnapshotStep::End(position)));
        }
    }

    /// Sends the next parts of a snapshot. The frames since its beginning are sent afterwards, as usual. If another site fills
    /// this one meanwhile, the link ends, and the snapshot begins again later.
    pub(crate) fn send_snapshot(
        &mut self,
        name: NodeName,
        room: usize,
        out: &mut Vec<Effect>,
    ) -> Result<(), Reason> {
        let (incarnation, flushes) = (self.store.id(), self.store.flushes());
        let Some(peer) = self.peers.get_mut(&name) else { return Ok(()) };
        let from = match peer.sending {
            Sending::Nothing => return Ok(()),
            Sending::Wanted => {
                // The WAL is kept as before: the site may refuse the snapshot, and then needs other frames of the WAL.
                peer.last_snapshot = self.store.version();
                let head = self.store.snapshot_head();
                out.push(Effect::Send(name, Message::SnapshotHead(Bytes::new(&head)).encode()));
                peer.sending = Sending::Piece(Cursor::default(), incarnation, flushes);
                return Ok(());
            }
            Sending::Piece(_, source, _) if source != incarnation => {
                let text = "snapshot transfer aborted: this site is itself loading one".to_owned();
                return Err(Reason { text, is_for_both: false });
            }
            Sending::Piece(_, _, before) if before != flushes => {
                // The rest of the snapshot would be that of another content.
                peer.sending = Sending::Wanted;
                return Ok(());
            }
            Sending::Piece(from, ..) => from,
        };
        let (chunk, next) = self.store.snapshot_chunk(from, room);
        out.push(Effect::Send(name, Message::SnapshotChunk(Bytes::new(&chunk)).encode()));
        peer.sending = next.map_or(Sending::Nothing, |next| Sending::Piece(next, incarnation, flushes));
        if next.is_none() {
            let version = wire::encode(&self.store.version());
            out.push(Effect::Send(name, Message::SnapshotEnd(Bytes::new(&version)).encode()));
        }
        Ok(())
    }

    pub(crate) fn receive_head(&mut self, name: NodeName, head: &[u8]) -> Result<(), FrameError> {
        let incarnation = ReplicaId::new(self.name(), self.rng.u64(..));
        let store = Store::restore(incarnation, self.rng.u64(..), head)?;
        if let Some(peer) = self.peers.get_mut(&name) {
            peer.receiving = Some(Box::new(store));
        }
        Ok(())
    }

    pub(crate) fn receive_chunk(&mut self, name: NodeName, chunk: &[u8]) -> Result<(), FrameError> {
        let snapshot = self.peers.get_mut(&name).and_then(|peer| peer.receiving.as_mut());
        snapshot.map_or(Ok(()), |snapshot| snapshot.add_chunk(chunk))
    }

    /// Uses a complete snapshot.
    pub(crate) fn receive_end(
        &mut self,
        name: NodeName,
        target: VersionVector,
        wal: &mut impl Wal,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Result<(), Reason> {
        let snapshot = self.peers.get_mut(&name).and_then(|peer| peer.receiving.take());
        let Some(snapshot) = snapshot else { return Ok(()) };
        self.accept_snapshot(name, (*snapshot, target), wal, now, out)
    }

    /// Replaces the content with a snapshot. The directory must have it before clients see it. Returns false if the snapshot lacks something.
    pub(crate) fn use_snapshot(
        &mut self,
        snapshot: Store,
        target: VersionVector,
        wal: &mut impl Wal,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> bool {
        let is_used = self.replace_store(snapshot, target, false, wal, now);
        if is_used {
            self.snapshots.replace();
            self.save_if_due(wal, now, out);
        }
        is_used
    }

    /// Lets clients use content that came from another site, once it is complete here and in the data directory.
    pub(crate) fn open_if_complete(&mut self) {
        let is_complete = self.target.as_ref().is_some_and(|target| self.store.knows(target));
        let is_behind = self.shared_log.as_ref().is_some_and(crate::shared_log::SharedLog::is_incomplete);
        if is_complete && !is_behind && self.snapshots.awaited.is_none() {
            self.open_to_clients();
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::num::NonZeroU64;

    use quipu_store::{FORMAT, Frame, Replies, Store};

    use crate::wal::Entry;
    use crate::{CausalBuffer, Effect, Input, MemoryWal, Message, Now, Opened, Settings, Site};

    use super::*;

    /// Creates a site with 20 keys of its own.
    pub(crate) fn site(name: &str) -> Site {
        let mut store = Store::new(ReplicaId::new(NodeName::new(name), 1), 7);
        for key in 0..20 {
            store.execute(&[b"SET", format!("{name}{key}").as_bytes(), b"value"], &mut Replies::default());
        }
        let settings = Settings {
            address: name.to_owned(),
            peers: Vec::new(),
            cluster: Some(NonZeroU64::MIN),
            snapshot_after: u64::MAX,
            snapshot_every: 0,
            chunk: 100,
            format: FORMAT,
        };
        Site::open(Opened { store, waiting: CausalBuffer::default(), last_snapshot: 0 }, settings, 7)
    }

    #[test]
    fn exchanged_databases_are_not_a_member() {
        let (mut paris, mut wal) = (site("paris"), MemoryWal::default());
        paris.step(Input::Tick, &mut wal, Now::default(), &mut Vec::new());
        let members = paris.members();
        paris.store.execute(&[b"SWAPDB", b"0", b"1"], &mut Replies::default());
        assert!(paris.store.select(1).is_ok() && paris.store.has(b"paris0"));
        paris.store.select_all();
        assert_eq!((paris.store.keys_in(1).0, paris.members()), (20, members));
    }

    /// After a flush the keys are in other positions, so the rest of the snapshot would not be the missing part.
    #[test]
    fn a_snapshot_begins_again_after_a_flush() {
        let (mut paris, mut wal, oslo) = (site("paris"), MemoryWal::default(), NodeName::new("oslo"));
        let mut hello = site("oslo").hello(0, Vec::new());
        hello.cluster = 0;
        assert_eq!(paris.link(&hello), Ok(true));
        paris.step(Input::Tick, &mut wal, Now::default(), &mut Vec::new());
        let (mut snapshot, mut heads, mut is_complete) = (None::<Store>, 0, false);
        while !is_complete {
            if snapshot.as_ref().is_some_and(|snapshot| snapshot.has(b"paris3")) && heads == 1 {
                paris.store.execute(&[b"FLUSHALL"], &mut Replies::default());
            }
            let mut out = Vec::new();
            paris.step(Input::Room(oslo, 100), &mut wal, Now::default(), &mut out);
            for effect in out {
                let Effect::Send(_, message) = effect else { continue };
                match Message::decode(&message) {
                    Some(Message::SnapshotHead(head)) => {
                        heads += 1;
                        snapshot = Store::restore(ReplicaId::new(oslo, 1), 7, head).ok();
                    }
                    Some(Message::SnapshotChunk(chunk)) => {
                        snapshot.as_mut().unwrap().add_chunk(chunk).unwrap()
                    }
                    other => is_complete = matches!(other, Some(Message::SnapshotEnd(_))),
                }
            }
        }
        assert!(snapshot.unwrap().has(RESERVED));
    }

    /// The keys of the new store are in another order, so the rest of the snapshot would not be the missing part.
    #[test]
    fn a_snapshot_ends_when_the_store_that_it_comes_from_is_replaced() {
        let (mut paris, mut wal, mut out) = (site("paris"), MemoryWal::default(), Vec::new());
        let (tokyo, oslo) = (site("tokyo"), NodeName::new("oslo"));
        let mut hello = site("oslo").hello(0, Vec::new());
        hello.cluster = 0;
        assert_eq!(paris.link(&hello), Ok(true));
        let mut room = |paris: &mut Site, wal: &mut MemoryWal| {
            out.clear();
            paris.step(Input::Room(oslo, 100), wal, Now::default(), &mut out);
            out.pop()
        };
        assert!(matches!(room(&mut paris, &mut wal), Some(Effect::Send(..))));
        assert!(matches!(room(&mut paris, &mut wal), Some(Effect::Send(..))));
        // Another site fills this one.
        let mut hello = site("tokyo").hello(0, Vec::new());
        hello.cluster = 1;
        assert_eq!(paris.link(&hello), Ok(true));
        let version = wire::encode(&tokyo.store.version());
        let (head, (chunk, _)) =
            (tokyo.store.snapshot_head(), tokyo.store.snapshot_chunk(Cursor::default(), usize::MAX));
        for message in [
            Message::SnapshotHead(Bytes::new(&head)),
            Message::SnapshotChunk(Bytes::new(&chunk)),
            Message::SnapshotEnd(Bytes::new(&version)),
        ] {
            let input = Input::Received(NodeName::new("tokyo"), &message.encode());
            paris.step(input, &mut wal, Now::default(), &mut Vec::new());
        }
        assert!(paris.is_loading());
        // The site has the snapshot, and what only its own WAL had.
        assert!(paris.store.has(b"tokyo0") && paris.store.has(b"paris0"));
        assert!(matches!(room(&mut paris, &mut wal), Some(Effect::Unlink(name, _)) if name == oslo));
    }

    #[test]
    fn a_received_snapshot_is_saved_at_a_new_position_although_the_wal_has_not_grown() {
        let (mut paris, mut wal, mut out) = (site("paris"), MemoryWal::default(), Vec::new());
        paris.commit(&mut wal, Now::default());
        let before = wal.end();
        paris.step(Input::SnapshotSaved(before, Some(1)), &mut wal, Now::default(), &mut out);
        let tokyo = site("tokyo").store;
        let mut snapshot =
            Store::restore(ReplicaId::new(paris.name(), 2), 7, &tokyo.snapshot_head()).unwrap();
        snapshot.add_chunk(&tokyo.snapshot_chunk(Cursor::default(), usize::MAX).0).unwrap();
        assert!(paris.use_snapshot(snapshot, tokyo.version(), &mut wal, Now::default(), &mut out));
        assert!(paris.snapshots.begun > Some(before));
    }

    /// A WAL of which one frame cannot be read.
    struct Damaged(MemoryWal, u64);

    impl Wal for Damaged {
        fn begin(&self) -> u64 {
            self.0.begin()
        }

        fn end(&self) -> u64 {
            self.0.end()
        }

        fn read(&mut self, position: u64) -> Option<Entry<'_>> {
            if position == self.1 { None } else { self.0.read(position) }
        }

        fn append(&mut self, frame: Frame, now: u64) {
            self.0.append(frame, now);
        }
    }

    /// The other site can have everything already.
    #[test]
    fn a_site_whose_wal_cannot_be_read_sends_all_content_once_and_goes_on() {
        for has_all in [false, true] {
            let wal = |damaged| Damaged(MemoryWal::default(), damaged);
            let mut sites = [(site("paris"), wal(0)), (site("tokyo"), wal(u64::MAX))];
            if has_all {
                for frame in sites[0].0.store.take_frames().collect::<Vec<_>>() {
                    sites[0].1.append(frame.clone(), 0);
                    let (tokyo, wal) = &mut sites[1];
                    tokyo.learn(frame.bytes, wal, Now::default()).unwrap();
                }
            }
            send_to_each_other(sites, !has_all);
        }
    }

    fn send_to_each_other(mut sites: [(Site, Damaged); 2], writes: bool) {
        let mut snapshots = 0;
        let hellos = [0, 1].map(|at: usize| sites[1 - at].0.hello(0, Vec::new()));
        for (at, hello) in hellos.iter().enumerate() {
            assert_eq!(sites[at].0.link(hello), Ok(true));
        }
        for round in 1..20 {
            if writes {
                sites[0].0.store.execute(&[b"INCR", b"rounds"], &mut Replies::default());
            }
            // A site can have room again before it hears from the other one.
            for at in [0, 0, 1] {
                let (now, mut out) = (Now { wall: 1000 * round, steady: 1000 * round }, Vec::new());
                let ((site, wal), other) = (&mut sites[at], ["tokyo", "paris"][at]);
                site.step(Input::Tick, wal, now, &mut out);
                site.step(Input::Room(other.into(), 10_000), wal, now, &mut out);
                for effect in out {
                    assert!(!matches!(effect, Effect::Unlink(..)), "{effect:?}");
                    if let Effect::Send(_, message) = effect {
                        snapshots +=
                            u32::from(matches!(Message::decode(&message), Some(Message::SnapshotHead(_))));
                        let ((site, wal), name) = (&mut sites[1 - at], ["paris", "tokyo"][at]);
                        site.step(Input::Received(name.into(), &message), wal, now, &mut Vec::new());
                    }
                }
            }
        }
        let [(paris, _), (tokyo, _)] = &sites;
        assert_eq!((paris.store.version(), tokyo.store.has(b"paris19")), (tokyo.store.version(), true));
        assert_eq!(snapshots, 1);
    }
}
