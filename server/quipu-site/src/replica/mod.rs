//! The local replica: how changes enter the store and the WAL, and whether clients may use the data.
//!
//! - `causal_buffer.rs`: frames that came too early. `members.rs`: the cluster's number and its sites.
//! - `confirmed.rs`: the version that heartbeats confirm. `holdback.rs`: own frames that await the disk.
//! - `on_disk.rs`: the version that survives a power cut.
//! - `time.rs`: the site's clock, and its effects on the store. `configured_modes.rs`: the modes of its settings.
//! - `crash_loop.rs`: a site that starts too often. `admission.rs`: one that was forgotten too long ago.
//! - `foreign_peers.rs`: listed peers that belong to another cluster.
//! - `legacy.rs`: the upgrade from the formats before 9.
//!
//! A *flush* is a frame with a `FLUSHALL`. A flush, or an `UNLINK` without a list of the removed sums, is *stuck* in the
//! causal buffer if it needs earlier frames that the store no longer keeps in memory.

pub(crate) mod admission;
mod causal_buffer;
pub(crate) mod configured_modes;
mod confirmed;
mod crash_loop;
mod foreign_peers;
mod holdback;
pub(crate) mod legacy;
pub(crate) mod members;
mod on_disk;
mod time;

use std::borrow::Cow;
use std::ops::RangeBounds;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{ELECTED, Frame, FrameError, Rope, Store, UnseenWrites, Version};
use tracing::debug;

use crate::clock::Clock;
use crate::protocol::{Effect, Hello, Message, MonotonicTime, Now, Role, WalOffset};
use crate::settings::{ON_SHARED_LOG, Settings};
use crate::wal::{self, Wal};
use admission::Admission;
pub use causal_buffer::CausalBuffer;
pub(crate) use causal_buffer::is_early;
use confirmed::Confirmed;
use crash_loop::CrashLoop;
use foreign_peers::ForeignPeers;
use holdback::Holdback;
pub(crate) use on_disk::OnDisk;

/// Minimum time between two requests for a snapshot because of a stuck frame, in milliseconds.
const STUCK_INTERVAL: u64 = 2000;

/// The error reply for [`Rejection::DiskFull`].
pub const DISK_FULL: &str = "MISCONF the disk is full except for its reserve, so commands that add data are \
    refused: delete keys, free disk space, reconnect the sites or the shared log that lack its writes, or \
    remove a lost site with `quipu forget`; `quipu doctor` has details";

/// The error reply of a [restored](crate::Site::mark_restored) site.
pub const RESTORED: &str = "LOADING this site was restored or copied, so it removes and overwrites nothing until it \
    has caught up with another member: if all are lost, run `quipu home SITE --force` here, and then `quipu forget`";

/// The reason for which a command is refused at this site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejection {
    /// The site has not loaded its cluster's data yet.
    Loading,
    /// More memory is used than allowed.
    Full,
    /// The disk has no space outside its reserve.
    DiskFull,
}

/// The state that every layer needs besides the store: the settings, the clock, the causal buffer, and whether clients
/// are served.
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct Replica {
    pub(crate) admission: Admission,
    pub(crate) foreign_peers: ForeignPeers,
    settings: Settings,
    rng: fastrand::Rng,
    clock: Clock,
    confirmed: Confirmed,
    on_disk: OnDisk,
    holdback: Holdback,
    crash_loop: Option<CrashLoop>,
    buffer: CausalBuffer,
    uses_shared_log: bool,
    is_read_only: bool,
    /// True if the site was a fixed home at the latest commit.
    was_home: bool,
    /// True while the site may lack changes that it had once reported as on disk.
    is_restored: bool,
    rejection: Option<Rejection>,
    is_disk_full: bool,
    lacks_memory: bool,
    /// The version that the store must reach before it is consistent, after a snapshot has replaced it.
    target: Option<Version>,
    /// True from [`Cx::unload_store`] until another store replaces that one.
    is_unloaded: bool,
    /// The time from which the site may ask for a snapshot for a stuck frame, or 0 before the first tick.
    next_snapshot_request: MonotonicTime,
}

impl Replica {
    /// Creates the state for a store that was read from disk. If the store has no cluster, this creates the one that
    /// the settings name, or else starts in the loading state. It may write the site's address to the store.
    pub(crate) fn new(
        store: &mut Store,
        buffer: CausalBuffer,
        settings: Settings,
        seed: u64,
    ) -> Self {
        let uses_shared_log = settings.address.starts_with(ON_SHARED_LOG);
        let is_read_only = settings.address == ON_SHARED_LOG;
        let mut replica = Self {
            admission: Admission::new(store, uses_shared_log && !is_read_only),
            foreign_peers: ForeignPeers::default(),
            rng: fastrand::Rng::with_seed(seed),
            clock: Clock::default(),
            confirmed: Confirmed::new(store.version()),
            on_disk: OnDisk::default(),
            holdback: Holdback::default(),
            crash_loop: CrashLoop::detect(store),
            buffer,
            uses_shared_log,
            is_read_only,
            was_home: store.homes.has_own(),
            is_restored: false,
            rejection: None,
            is_disk_full: false,
            lacks_memory: false,
            target: None,
            is_unloaded: false,
            next_snapshot_request: MonotonicTime::ZERO,
            settings,
        };
        store.races.mark_recovered();
        // The first tick decides whether a flush can be a single change.
        store.recent.allow_flush(false);

        if replica.is_witness() {
            replica.rejection = Some(Rejection::Loading);
        } else if members::cluster(store) == 0 {
            match replica.settings.cluster {
                Some(number) => members::create_cluster(store, number.get(), &replica.settings),
                None => replica.rejection = Some(Rejection::Loading),
            }
        }

        replica.register(store);
        replica
    }

    /// Appends the store's changes since the last commit to the WAL. If they include a sale, a transfer of units, an
    /// interim decision or a move to the elected home, they are held back from peers until they are synced.
    pub(crate) fn commit(&mut self, store: &mut Store, wal: &mut dyn Wal, now: Now) {
        let end = wal.end();
        for frame in store.take_frames() {
            wal.append(frame, now.monotonic);
        }
        self.was_home |= store.homes.has_own();
        if wal.end() != end {
            self.record_own_frames(wal.end());
        }
        self.was_home = store.homes.has_own();

        // Both flags must be reset, so this is `|` and not `||`.
        if store.directories.take_traded() | store.homes.take_handed_to_raft_group() {
            self.holdback.record_escrow(wal.end());
        }
        if store.homes.interim.take_decided() {
            self.holdback.record_interim(wal.end());
        }
    }

    /// Records that frames of this site end at a position. Those of a fixed home are held back until they are durable.
    pub(crate) const fn record_own_frames(&mut self, end: WalOffset) {
        if self.was_home {
            self.holdback.record_results(end);
        }
    }

    /// Ends the loading state, so that clients may use the data, and registers the site as a member.
    pub(crate) fn finish_loading(&mut self, store: &mut Store) {
        self.target = None;
        self.rejection = None;
        self.register(store);
    }

    /// Begins the loading state at a start, although the store has a cluster.
    pub(crate) const fn resume_loading(&mut self) {
        self.rejection = Some(Rejection::Loading);
    }

    /// Records whether the memory limit is exceeded. Does nothing while the site is loading.
    pub(crate) fn set_full(&mut self, is_full: bool) {
        if !self.is_loading() {
            self.rejection = is_full.then_some(Rejection::Full);
        }
    }

    /// Records whether the disk has no space outside its reserve.
    pub(crate) const fn set_disk_full(&mut self, is_full: bool) {
        self.is_disk_full = is_full;
    }

    pub(crate) const fn set_lacks_memory(&mut self, lacks_memory: bool) {
        self.lacks_memory = lacks_memory;
    }

    /// Returns true while the process uses more memory than it may, including that of arriving snapshots.
    pub(crate) const fn lacks_memory(&self) -> bool {
        self.lacks_memory
    }

    /// Changes [`Settings::wal_limit`].
    pub(crate) const fn set_wal_limit(&mut self, bytes: Option<u64>) {
        self.settings.wal_limit = bytes;
    }

    /// Changes [`Settings::snapshot_every`], from the next snapshot on.
    pub(crate) const fn set_snapshot_interval(&mut self, millis: u64) {
        self.settings.snapshot_every = millis;
    }

    /// Returns true if the site should now request a snapshot from a peer with the version `theirs`, because that peer
    /// has applied the frame that is stuck here. It then returns false for the next [`STUCK_INTERVAL`].
    pub(crate) fn try_begin_snapshot_request(&mut self, theirs: &Version, now: Now) -> bool {
        let is_helpful = |frame: &Frame| theirs.of(frame.incarnation) >= frame.last;
        let is_due = now.monotonic >= self.next_snapshot_request
            && self.buffer.stuck().is_some_and(is_helpful);
        if is_due {
            self.next_snapshot_request = now.monotonic + STUCK_INTERVAL;
        }
        is_due
    }

    /// Records that a link has begun. The frames of a shared log stay buffered, because nobody would send them again.
    pub(crate) fn on_link(&mut self, theirs: &Hello) {
        self.foreign_peers.on_link(theirs);
        if !self.uses_shared_log {
            self.buffer.drop_earlier_frames(theirs.incarnation);
        }
    }

    /// Records whether the data directory is marked as behind, so that a restart would first catch up with all members.
    /// While it is, the results of requests may be sent before they are durable.
    pub(crate) const fn set_marked_behind(&mut self, is_marked_behind: bool) {
        self.holdback.set_marked_behind(is_marked_behind);
    }

    /// Returns true if own frames were held back since the last call.
    pub(crate) const fn take_withheld(&mut self) -> bool {
        self.holdback.take_withheld()
    }

    /// Writes this site's address and its filter of keyspace events into the reserved key, unless they are there or the
    /// site may not write yet. Others may have forgotten the site while it was away.
    pub(crate) fn register(&self, store: &mut Store) {
        if !self.may_write() {
            return;
        }

        legacy::begin_upgrade(store);
        if !members::has_address(store, &self.settings.address) {
            members::set_address(store, &self.settings.address);
        }
        store.declare_event_filter();
    }

    /// Returns true if the site may make changes of its own accord.
    pub(crate) fn may_write(&self) -> bool {
        !(self.is_loading() || self.is_read_only || self.clock.is_unverified())
    }

    /// Returns the reason for which a command is refused. `grows` is true if it can need more memory.
    #[inline]
    pub(crate) fn rejection(&self, grows: bool) -> Option<Rejection> {
        self.rejection
            .filter(|rejection| *rejection == Rejection::Loading || grows)
            .or((self.is_disk_full && grows).then_some(Rejection::DiskFull))
    }

    /// Decides whether the listed peers of other clusters [outnumber](ForeignPeers) this site's cluster.
    pub(crate) fn count_foreign_peers(&mut self, store: &Store) {
        self.foreign_peers.update(&self.settings.peers, store);
    }

    pub(crate) const fn is_disk_full(&self) -> bool {
        self.is_disk_full
    }

    #[inline]
    pub(crate) fn is_loading(&self) -> bool {
        self.rejection == Some(Rejection::Loading)
    }

    /// Returns whether the store has reached the target version of a received snapshot, or `None` if there is no such
    /// target. An unloaded store reaches none.
    pub(crate) fn has_reached_target(&self, store: &Store) -> Option<bool> {
        if self.is_unloaded {
            return Some(false);
        }
        self.target.as_ref().map(|target| store.knows(target))
    }

    pub(crate) const fn is_unloaded(&self) -> bool {
        self.is_unloaded
    }

    /// Returns true while the store is unloaded, or lacks frames of its snapshot. The site may still go back to an
    /// earlier version, so nothing that lasts may follow from the store.
    pub(crate) fn is_incomplete(&self, store: &Store) -> bool {
        self.has_reached_target(store) == Some(false)
    }

    /// Returns the target version of a received snapshot, until the loading state ends.
    pub(crate) const fn target(&self) -> Option<&Version> {
        self.target.as_ref()
    }

    pub(crate) const fn uses_shared_log(&self) -> bool {
        self.uses_shared_log
    }

    #[inline]
    pub(crate) const fn is_read_replica(&self) -> bool {
        self.is_read_only
    }

    pub(crate) const fn is_witness(&self) -> bool {
        matches!(self.settings.role, Role::Witness)
    }

    /// Returns true if the store has changes that heartbeats cannot confirm yet.
    pub(crate) const fn has_unconfirmed(&self) -> bool {
        self.confirmed.has_pending()
    }

    pub(crate) const fn settings(&self) -> &Settings {
        &self.settings
    }

    pub(crate) const fn crash_loop(&self) -> Option<CrashLoop> {
        self.crash_loop
    }

    pub(crate) const fn on_disk(&self) -> &OnDisk {
        &self.on_disk
    }

    #[inline]
    pub(crate) const fn is_restored(&self) -> bool {
        self.is_restored
    }

    pub(crate) const fn set_restored(&mut self, is_restored: bool) {
        self.is_restored = is_restored;
    }

    pub(crate) const fn holdback(&self) -> &Holdback {
        &self.holdback
    }

    pub(crate) const fn buffer(&self) -> &CausalBuffer {
        &self.buffer
    }
}

/// The context of one step: everything that a component needs to change the store and to emit effects.
pub(crate) struct Cx<'a> {
    pub(crate) store: &'a mut Store,
    /// The site's own store, if `store` is the draft of an elected home.
    pub(crate) source: Option<&'a mut Store>,
    pub(crate) replica: &'a mut Replica,
    pub(crate) wal: &'a mut dyn Wal,
    pub(crate) now: Now,
    pub(crate) out: &'a mut Vec<Effect>,
}

impl Cx<'_> {
    pub(crate) fn name(&self) -> NodeName {
        self.store.id().node
    }

    pub(crate) fn send(&mut self, to: NodeName, message: &Message<'_>) {
        self.out.push(Effect::Send(to, message.encode().into()));
    }

    /// Emits an [`Effect::LinkState`] for the operator.
    pub(crate) fn show_link_state(&mut self, link: NodeName, state: impl Into<Cow<'static, str>>) {
        self.out.push(Effect::LinkState(link, state.into()));
    }

    /// Seals the open frame, and appends all new frames to the WAL. For a draft, it only seals the frame: the leader
    /// proposes the frames, and they reach the WAL after their commit.
    pub(crate) fn commit(&mut self) {
        match self.source {
            None => self.replica.commit(self.store, self.wal, self.now),
            Some(_) => self.store.take_frames().for_each(drop),
        }
    }

    /// Records that the WAL ends with the result of a request. Own frames are held back until it is durable,
    /// unless the data directory is marked as behind. Does nothing for a draft.
    pub(crate) fn hold_back_results(&mut self) {
        if self.source.is_none() {
            self.replica.holdback.record_results(self.wal.end());
        }
    }

    /// Appends a record of Raft's log or a committed entry to the WAL.
    pub(crate) fn append_consensus(&mut self, frame: Frame) {
        let start = self.wal.end();
        self.wal.append(frame, self.now.monotonic);
        let holdback = &mut self.replica.holdback;
        holdback.record_consensus(start..self.wal.end());
    }

    /// Returns the WAL position up to which this site's own frames may be sent.
    pub(crate) fn sendable_offset(&mut self) -> WalOffset {
        self.replica.holdback.sendable_offset(self.wal)
    }

    /// Advances the version that heartbeats confirm, and returns it.
    pub(crate) fn advance_confirmed_version(&mut self) -> Version {
        self.replica.confirmed.advance(self.store, self.wal)
    }

    /// Commits, and advances the version that is on disk. A snapshot that is being loaded is not saved yet.
    pub(crate) fn advance_on_disk(&mut self) {
        self.commit();
        if !self.replica.is_loading() {
            let on_disk = &mut self.replica.on_disk;
            on_disk.advance(self.store, self.wal, self.now.monotonic);
        }
    }

    /// Draws a number from the site's seeded generator.
    pub(crate) fn random(&mut self, range: impl RangeBounds<u64>) -> u64 {
        self.replica.rng.u64(range)
    }

    /// Applies another site's frame, or buffers it until its causal dependencies arrive. Each applied frame is appended
    /// to the WAL, after this site's own earlier changes. If a frame becomes stuck, this scans the whole WAL to apply
    /// it. An unloaded site drops the frame, as if the network had lost it.
    pub(crate) fn receive_frame(&mut self, frame: Rope) -> Result<(), FrameError> {
        if self.replica.is_unloaded {
            return Ok(());
        }

        let stuck = |buffer: &CausalBuffer| buffer.stuck().map(|it| (it.incarnation, it.last));
        let before = stuck(&self.replica.buffer);
        let learned = self.replica.buffer.receive(self.store, frame)?;
        self.append(learned);
        if stuck(&self.replica.buffer) != before {
            self.apply_stuck_frames();
        }
        Ok(())
    }

    /// Removes a frame that `available` includes from the buffer, if that is full.
    pub(crate) fn evict_buffered(&mut self, available: &Version) -> Option<Frame> {
        let is_full = self.replica.buffer.is_full(self.replica.settings());
        is_full.then(|| self.replica.buffer.evict(available))?
    }

    /// Removes the expired increments that frames or a snapshot have brought back.
    #[inline]
    pub(crate) fn remove_continued_sums(&mut self) {
        if self.store.has_continued_sums() && self.replica.may_write() {
            self.store.set_time(self.now.wall.0);
            self.store.remove_continued_sums();
            self.commit();
        }
    }

    /// Applies the frames that recovery has left stuck. Does nothing after the first tick.
    pub(crate) fn apply_stuck_frames_at_start(&mut self) {
        if self.replica.next_snapshot_request == MonotonicTime::ZERO {
            self.apply_stuck_frames();
            self.replica.next_snapshot_request = self.now.monotonic;
        }
    }

    /// Returns a new incarnation of this site and a seed, for the store that a snapshot fills.
    pub(crate) fn new_incarnation(&mut self) -> (ReplicaId, u64) {
        let incarnation = ReplicaId::new(self.name(), self.random(..));
        let seed = self.random(..);
        (incarnation, seed)
    }

    /// Frees the keys, which the data directory still has. Clients are refused until the store is replaced.
    pub(crate) fn unload_store(&mut self) {
        debug!("the keys make room for a snapshot");
        self.commit();
        self.store.unload();
        self.replica.buffer = CausalBuffer::default();
        self.replica.is_unloaded = true;
        self.replica.rejection = Some(Rejection::Loading);
    }

    /// Replaces the store. Clients are refused until its content has reached the version `target`.
    pub(crate) fn replace_store(
        &mut self,
        mut store: Store,
        buffer: CausalBuffer,
        target: Version,
    ) {
        debug!(incarnation = %store.id(), "a snapshot replaces the content");
        store.take_over_from(self.store);
        *self.store = store;
        self.replica.confirmed.restrict_to(self.store);
        self.replica.on_disk = OnDisk::default();
        self.replica.buffer = buffer;
        self.replica.is_unloaded = false;
        self.replica.target = Some(target);
        self.replica.rejection = Some(Rejection::Loading);
    }

    /// Applies the stuck frames, each after a blocking scan of the WAL. That still has the concurrent frames which the
    /// store no longer keeps in memory, because the author of the stuck frame lacked them.
    pub(crate) fn apply_stuck_frames(&mut self) {
        if self.replica.buffer.stuck().is_some() {
            self.commit();
        }
        // Applying a frame can unblock a later one, which may be stuck too.
        while let Some(stuck) = self.replica.buffer.stuck().cloned() {
            let learned = match self.store.begin_unlink_search(&stuck) {
                Some(search) => self.apply_stuck_unlink(&stuck, search),
                None => self.apply_stuck_flush(&stuck),
            };
            if learned.is_empty() {
                return;
            }
            self.append(learned);
        }
    }

    /// Returns the frames for the WAL, or nothing if the flush stays stuck.
    fn apply_stuck_flush(&mut self, flush: &Frame) -> Vec<Frame> {
        let is_unseen = self.store.unseen_by_flush(&flush.bytes);
        let mut unseen = Vec::new();
        wal::scan(self.wal, WalOffset::ZERO, |frame| {
            if is_unseen(frame) {
                unseen.push(frame.clone());
            }
        });
        drop(is_unseen);

        self.replica.buffer.apply_stuck(self.store, unseen)
    }

    /// Returns the frames for the WAL, or nothing if the `UNLINK` stays stuck.
    fn apply_stuck_unlink(&mut self, unlink: &Frame, mut search: UnseenWrites) -> Vec<Frame> {
        wal::scan(self.wal, WalOffset::ZERO, |frame| {
            search.add(frame, self.store);
        });
        let Some(completed) = self.store.end_unlink_search(unlink, search) else {
            return Vec::new();
        };
        self.replica.buffer.replace_stuck(self.store, completed)
    }

    fn append(&mut self, frames: Vec<Frame>) {
        for frame in frames {
            // Recovery and replication read the WAL in order, so it must contain only applied frames.
            let last = (frame.incarnation, frame.last);
            assert!(
                self.store.knows_change(last),
                "{last:?} is logged, but not applied"
            );
            if frame.incarnation.node.as_str() == ELECTED {
                self.append_consensus(frame);
            } else {
                self.wal.append(frame, self.now.monotonic);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use quipu_store::{Frame, Reply};

    use crate::Message;
    use crate::testing::{TestSite, store, write};
    use crate::wal::Wal;

    /// So many fields that a removal has a change of its own for their sums.
    const FIELDS: usize = 1024;

    /// Lets two linked sites catch up with each other. Returns true if the second has asked for a snapshot.
    fn exchange([paris, tokyo]: &mut [TestSite; 2]) -> bool {
        let is_request = |it: &Vec<u8>| matches!(Message::decode(it), Some(Message::Stuck));
        let mut has_asked = false;
        for _ in 0..5 {
            paris.tick_towards(tokyo);
            has_asked |= tokyo.tick_towards(paris).iter().any(is_request);
        }
        has_asked
    }

    /// Turns the frame that removes tokyo's sums from the key `k` into one without a list of them.
    ///
    /// The two kinds of changes are neighbours with the same encoding. A store ignores the sums of an unknown site.
    fn without_list(frame: &Frame) -> Frame {
        let mut bytes = frame.bytes.to_vec();
        let key = bytes
            .windows(9)
            .position(|it| it.starts_with(b"\x01k") && it.ends_with(b"\x05tokyo"))
            .expect("the frame lists the sums");

        bytes[key - 1] += 1;
        for at in key..bytes.len() {
            if bytes[at..].starts_with(b"tokyo") {
                bytes[at] = b'x';
            }
        }
        Frame::from_bytes(bytes).unwrap()
    }

    /// Returns two sites of which the first has unlinked `k` without a list. The second has a concurrent increment,
    /// which it keeps only in its WAL.
    fn with_unsent_unlink() -> [TestSite; 2] {
        let [mut paris, mut tokyo] = ["paris", "tokyo"].map(TestSite::new);
        paris.connect(&mut tokyo);
        for field in 0..FIELDS {
            tokyo.call(&format!("HINCRBY k {field} 1000"));
        }
        let mut sites = [paris, tokyo];
        exchange(&mut sites);

        let [mut paris, mut tokyo] = sites;
        assert_eq!(paris.call("UNLINK k"), Reply::Integer(1));
        paris.cx().commit();
        let (removal, _) = paris.wal.memory.frames.last_mut().unwrap();
        *removal = without_list(removal);

        tokyo.store.recent.set_max_bytes(0);
        for line in ["HINCRBY k 7 1"].into_iter().chain(["INCR n"; 200]) {
            tokyo.call(line);
            tokyo.cx().commit();
        }
        [paris, tokyo]
    }

    #[test]
    fn an_unlink_without_a_list_is_applied_with_the_wal() {
        let mut sites = with_unsent_unlink();
        assert!(!exchange(&mut sites));
        for site in &mut sites {
            assert_eq!(site.call("HGET k 7"), Reply::Bulk(b"1".into()));
            assert_eq!(site.call("HLEN k"), Reply::Integer(1));
        }
    }

    #[test]
    fn a_site_asks_for_a_snapshot_if_its_wal_lacks_the_increment_that_an_unlink_needs() {
        let [mut paris, mut tokyo] = with_unsent_unlink();
        let end = tokyo.wal.end();
        tokyo.wal.memory.frames.clear();
        tokyo.wal.memory.begin = end;

        paris.tick_towards(&mut tokyo);
        assert!(tokyo.send("paris", 0).contains(&Message::Stuck.encode()));
        assert_eq!(tokyo.call("HGET k 7"), Reply::Bulk(b"1001".into()));
    }

    #[test]
    fn several_flushes_in_a_row_are_applied_with_the_wal() {
        let [mut paris, mut tokyo] = ["paris", "tokyo"].map(TestSite::new);
        paris.store.recent.allow_flush(true);
        // Nothing is remembered in memory.
        tokyo.store.recent.set_max_bytes(0);
        tokyo.cx().commit();
        let frames = ["SET k v", "FLUSHALL", "SET k v", "FLUSHALL"]
            .map(|line| write(&mut paris.store, line));
        tokyo.learn(frames.into_iter().flatten().rev());
        assert!(tokyo.replica.buffer.is_empty());
        assert!(
            tokyo.store.has(b"tokyo0") && !tokyo.store.has(b"paris0") && !tokyo.store.has(b"k")
        );
    }

    #[test]
    fn a_link_to_a_restarted_site_drops_the_frames_that_it_may_have_lost() {
        let mut earlier = store("tokyo", 7);
        write(&mut earlier, "INCR n");
        let mut paris = TestSite::new("paris");
        paris.learn(write(&mut earlier, "INCR n"));
        assert!(!paris.replica.buffer.is_empty());

        paris.link_to("tokyo", 1);
        assert!(paris.replica.buffer.is_empty());
    }

    #[test]
    fn swapdb_does_not_change_the_members() {
        let mut paris = TestSite::new("paris");
        paris.step(crate::Input::Tick);
        let members = paris.members();
        paris.call("SWAPDB 0 1");
        assert!(
            paris
                .store
                .has(&paris.store.database(1).unwrap().name_of(b"paris0"))
        );
        assert_eq!((paris.store.keys_in(1).0, paris.members()), (20, members));
    }
}
