//! The state machine. It owns the parts, and calls them in the right order.
//!
//! This file has the inputs, the tick and the consequences of the clock's decisions. `links.rs` has what
//! links send and receive. The other files have the operations that the runtime calls for its clients:
//!
//! - `commands.rs`, `transactions.rs`, `scripts.rs`: running commands at this site.
//! - `clients.rs`: routing commands to their homes, blocked clients, shutdown, and the elected home.
//! - `notifications.rs`: keyspace events and invalidations. `memory.rs`: eviction. `stocks.rs`: lost stock.
//! - `metadata.rs`: users and libraries. `export.rs`: RDB files. `stats.rs`: statistics. `error.rs`: errors.

mod clients;
mod commands;
mod error;
mod export;
mod links;
mod memory;
mod metadata;
mod notifications;
mod scripts;
mod stats;
mod stocks;
mod transactions;

use std::collections::BTreeMap;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{Frame, FrameError, RaftGroupReport, Standing, Store, Version};

use crate::bootstrap::Bootstrap;
use crate::clock::{ClockState, Due};
use crate::consensus::RaftLog;
use crate::election::{self, Election};
use crate::home::Homes;
use crate::home::readiness::Sources;
use crate::maintenance::{
    self, Join, JoinPending, Membership, Standings, ValueRequests, WalRetention, expiry, restore,
};
use crate::protocol::{Effect, EngineReply, Input, Now, Reading, WalOffset, WallTime};
use crate::replica::{CausalBuffer, Cx, Replica, legacy, members};
use crate::replication::{Peers, Syncs};
use crate::settings::Settings;
use crate::shared_log::SharedLog;
use crate::snapshot::Snapshots;
use crate::wal::Wal;
pub use commands::CommandClient;
pub use error::{ExpelError, ForgetError, HomeUnreachable};
pub use memory::{EvictionResult, EvictionSettings, LfuSettings};
pub use metadata::MetadataVersion;
pub use notifications::{TrackingLimits, TrackingScope};
pub use scripts::ScriptHost;
pub use stats::{DatabaseStats, KeyspaceStats, ScriptStats};
pub use transactions::WatchedKey;

/// The number of starts in the WAL beyond which a starting site saves a snapshot. Replaying the first frame of a start
/// takes time in proportion to all earlier starts.
const MAX_REPLAYED_STARTS: usize = 32;

/// One site of a replicated store.
///
/// The runtime [executes](Site::execute) the commands of clients. A [`Host`](crate::Host) calls [`Site::commit`] after
/// each batch of them, and [`Site::step`] with all other events.
pub struct Site {
    pub(crate) store: Store,
    /// The fsyncs that clients wait for.
    pub(crate) syncs: Syncs,
    pub(crate) replica: Replica,
    pub(crate) peers: Peers,
    pub(crate) snapshots: Snapshots,
    pub(crate) shared_log: Option<SharedLog>,
    pub(crate) homes: Homes,
    pub(crate) election: Election,
    bootstrap: Bootstrap,
    membership: Membership,
    join: Join,
    standings: Standings,
    missing_values: ValueRequests,
    retention: WalRetention,
    stocks: stocks::StockJobs,
}

/// The state recovered from a data directory.
pub struct Opened {
    /// The store, which writes as a new incarnation.
    pub store: Store,
    /// Frames of the WAL that still wait for their causal dependencies.
    pub waiting: CausalBuffer,
    /// The position up to which the newest snapshot covers the WAL.
    pub last_snapshot: WalOffset,
    /// The vote and the unapplied entries of an elected home.
    pub log: RaftLog,
}

impl Opened {
    /// Returns the directory id, or 0 if the directory has none. A new store has a random id.
    pub fn directory_number(&self) -> u64 {
        self.store.directories.own()
    }

    /// Returns false if the site has not received the data of a cluster yet.
    pub fn has_cluster(&self) -> bool {
        members::cluster(&self.store) != 0
    }

    /// Returns true if the site's cluster has another member.
    pub fn has_other_members(&self) -> bool {
        !members::others(&self.store).is_empty()
    }

    /// Sets the directory ids that [`identify`](crate::data_dir::identify) has returned.
    pub fn set_directory_numbers(&mut self, numbers: Vec<u64>) {
        self.store.directories.set_own(numbers);
    }

    /// Replays the next record of the WAL: a frame, or a record of the Raft log.
    ///
    /// # Errors
    /// [`FrameError`] if the bytes are not a valid record.
    pub fn replay(&mut self, bytes: &[u8]) -> Result<(), FrameError> {
        let Some(record) = Frame::local_record(bytes) else {
            return self.waiting.replay(&mut self.store, bytes.into());
        };

        let applied = self
            .log
            .raft_group()
            .and_then(|group| RaftGroupReport::latest(&self.store, group));
        let applied = applied.map(|(_, position)| position).unwrap_or_default();
        self.log
            .replay(record, applied)
            .map_err(|_| FrameError::Malformed {
                at: bytes.len() - record.len(),
            })
    }
}

impl From<Store> for Opened {
    fn from(store: Store) -> Self {
        Self {
            store,
            waiting: CausalBuffer::default(),
            last_snapshot: WalOffset::ZERO,
            log: RaftLog::default(),
        }
    }
}

/// The inputs and outputs of one step.
struct Io<'a> {
    wal: &'a mut dyn Wal,
    now: Now,
    out: &'a mut Vec<Effect>,
}

impl Io<'_> {
    fn cx<'a>(&'a mut self, store: &'a mut Store, replica: &'a mut Replica) -> Cx<'a> {
        Cx {
            store,
            source: None,
            replica,
            wal: self.wal,
            now: self.now,
            out: self.out,
        }
    }
}

impl Site {
    /// Creates the site after its directory was read. `seed` is a secret random number.
    ///
    /// Step [`Input::Tick`] before serving clients. If the WAL has a `FLUSHALL` that is concurrent with the snapshot,
    /// some changes are applied only at that tick.
    pub fn open(directory: Opened, settings: Settings, seed: u64) -> Self {
        let Opened {
            mut store,
            waiting,
            last_snapshot,
            log,
        } = directory;
        let version = store.version();
        let bootstrap = Bootstrap::new(
            &settings,
            version == Version::default() && waiting.is_empty(),
        );

        let mut snapshots = Snapshots::new(last_snapshot);
        if store.replayed_starts() > MAX_REPLAYED_STARTS {
            snapshots.request();
        }

        let replica = Replica::new(&mut store, waiting, settings, seed);
        Self {
            homes: Homes::new(version == Version::default(), &mut store, &replica),
            peers: Peers::new(version),
            snapshots,
            shared_log: replica.uses_shared_log().then(SharedLog::default),
            election: Election::new(log),
            bootstrap,
            membership: Membership::default(),
            join: Join::default(),
            standings: Standings::default(),
            syncs: Syncs::default(),
            missing_values: ValueRequests::default(),
            retention: WalRetention::default(),
            stocks: stocks::StockJobs::default(),
            replica,
            store,
        }
    }

    /// Appends the changes since the last commit to the WAL, usually as one frame.
    pub fn commit(&mut self, wal: &mut dyn Wal, now: Now) {
        self.replica.commit(&mut self.store, wal, now);
    }

    /// Handles an event, and appends its effects to `out`.
    pub fn step(&mut self, input: Input<'_>, wal: &mut dyn Wal, now: Now, out: &mut Vec<Effect>) {
        let io = &mut Io {
            wal,
            now: self.read_clock(now),
            out,
        };

        let may_be_joining = matches!(input, Input::Tick) || self.join.pending().is_some();
        let cx = &mut io.cx(&mut self.store, &mut self.replica);
        match input {
            Input::Tick if cx.replica.is_witness() => self.tick_witness(io),
            Input::Tick => self.tick(io),
            Input::Poll => self.poll(io),
            Input::SnapshotWritable(size) => self.snapshots.save_chunk(size, &mut self.peers, cx),
            Input::SnapshotSaved(position, size) => self.snapshots.on_saved(position, size),
            Input::Full(is_full) => self.replica.set_full(is_full),
            Input::Unlinked(name) => {
                if self.shared_log.is_some() {
                    self.membership.redial(cx);
                }
                self.election.unlink(name, cx);
                self.unlink(name);
                self.poll(io);
            }
            Input::SharedLog(reply) => {
                // The links have ended with the previous session.
                if matches!(reply, EngineReply::Began { .. }) {
                    self.membership.redial(cx);
                }
                if let Some(shared_log) = &mut self.shared_log {
                    shared_log.sends_group_frames = self.election.sends_committed_to(None);
                    shared_log.receive(reply, &mut self.snapshots, &mut self.peers, cx);
                }
                self.serve_requests(io);
            }
            Input::Received(name, message) => {
                let result = self.receive(name, message, io);
                self.serve_requests(io);
                if let Err(reason) = result {
                    io.out.push(Effect::Unlink(name, reason));
                }
            }
            Input::Writable(name, room) => self.fill_link(name, room, io),
        }

        let cx = &mut io.cx(&mut self.store, &mut self.replica);
        if may_be_joining {
            self.join.update(&mut self.peers, &mut self.syncs, cx);
        }
        cx.remove_continued_sums();
        self.election.checkpoint(
            self.snapshots.begun(),
            &mut io.cx(&mut self.store, &mut self.replica),
        );
        self.request_sync(io.wal);
        self.update_caught_up();
    }

    /// Returns true if the host should step [`Input::Poll`] after a commit: reads need a round, or the leader has work.
    #[inline]
    pub(crate) fn needs_poll(&self) -> bool {
        self.election.needs_poll(&self.homes, &self.store)
    }

    /// Removes a batch of expired keys whose TTL no member can extend any more. Returns true if there may be more. Each
    /// tick does this once, except at a witness or a read replica. A server can call it again between commands.
    pub(crate) fn expire(&mut self, now: Now) -> bool {
        expiry::expire(
            &mut self.store,
            &self.replica,
            &mut self.peers,
            self.shared_log.as_ref(),
            now,
        )
    }

    /// Makes the site save a snapshot as soon as it may, however short its WAL is.
    pub const fn request_snapshot(&mut self) {
        self.snapshots.request();
    }

    /// Leaves the cluster, and becomes the only member of a new cluster with this number. The data stays. The old
    /// cluster's sites then refuse links to this one.
    pub fn leave(&mut self, number: u64) {
        members::leave(&mut self.store, number);
        // If the old WAL were corrupted later, the site would rejoin the old cluster, and no peer would fill the gap.
        self.snapshots.request();
    }

    /// Removes a member or a witness, so that the WAL is no longer kept for it. A member's homes move to this site.
    /// Returns false if there is no such site.
    ///
    /// # Errors
    /// [`ForgetError`] if this site cannot remove that member now.
    pub fn forget(&mut self, name: &str) -> Result<bool, ForgetError> {
        // The list of members has long names in their short form.
        let name = NodeName::new(name);
        let was_member = members::names(&self.store).contains(&name);

        let is_removed = self.remove_member(name)?;
        if was_member {
            legacy::record_if_forgotten_early(&mut self.store, name);
        }
        Ok(is_removed)
    }

    fn remove_member(&mut self, name: NodeName) -> Result<bool, ForgetError> {
        if self.is_read_replica() {
            return Err(ForgetError::ReadOnly);
        }
        if name == self.name() {
            return Err(ForgetError::ThisSite);
        }
        if self.peers.is_linked(name) || self.election.links.get(name).is_some() {
            return Err(ForgetError::Linked);
        }

        if members::set_witness(&mut self.store, name, None) {
            return Ok(true);
        }
        let is_member = self.members().contains_key(name.as_str());
        if is_member {
            members::remove(&mut self.store, name.as_str());
            self.peers.forget(name);
            self.snapshots.forget(name);
        }
        Ok(is_member)
    }

    /// Like [`Site::forget`], for a member that is known to have given up its directory. If it has handed everything
    /// over before, the cluster keeps no metadata for its return.
    ///
    /// # Errors
    /// [`ForgetError`] if this site cannot remove that member now.
    pub fn forget_departed(&mut self, name: &str) -> Result<bool, ForgetError> {
        let site = NodeName::new(name);
        let is_orderly = self.store.standing(site) == Some(Standing::Leaving);
        let was_member = self.remove_member(site)?;
        if was_member && is_orderly {
            self.store.set_standing(site, Some(Standing::Left));
        }
        Ok(was_member)
    }

    /// Returns the sites that were forgotten before format 9, and may return. They still count for the majority, and a
    /// minority retains its WAL even on a full disk.
    pub fn forgotten_early(&self) -> Vec<NodeName> {
        if self.replica.uses_shared_log() {
            return Vec::new();
        }
        legacy::forgotten_early(&self.store)
    }

    /// Records that this site stops, and has made its last write. If it is then forgotten, no ID waits for it.
    pub(crate) fn record_stop(&mut self) {
        let is_heard = self.peers.linked_names().next().is_some();
        let crash_loop = self.replica.crash_loop();
        if is_heard
            && self.replica.may_write()
            && self.replica.admission.check(&self.store).is_ok()
            && !self.is_witness()
            && !crash_loop.is_some_and(|it| it.avoids_writes(&self.store))
        {
            self.store.record_stop();
        }
    }

    /// Refuses the return of a forgotten site, without waiting for 30 days. If a new site has taken its name, that one
    /// stays. Returns false if there is no such site.
    ///
    /// # Errors
    /// [`ExpelError`] if this site cannot do that now.
    pub fn expel(&mut self, name: &str) -> Result<bool, ExpelError> {
        let name = NodeName::new(name);
        if self.is_read_replica() {
            return Err(ExpelError::ReadOnly);
        }
        let has_predecessor = self.store.refuse_predecessors(name);
        if !self.store.can_expel(name, &members::others(&self.store)) {
            return Ok(has_predecessor);
        }
        if self.peers.is_linked(name) {
            return Err(ExpelError::Linked);
        }

        self.store.set_standing(name, Some(Standing::Refused));
        Ok(true)
    }

    /// Returns all sites of the cluster with their addresses.
    pub fn members(&self) -> BTreeMap<String, String> {
        members::addresses(&self.store)
    }

    /// Returns the other members that have announced their stop, and are not known to have started since.
    pub fn stopped_members(&self) -> Vec<NodeName> {
        let mut others = members::others(&self.store);
        others.retain(|name| self.store.standing(*name) == Some(Standing::Stopped));
        others
    }

    /// Returns the members, the witnesses and this server, with their addresses.
    pub fn servers(&self) -> BTreeMap<String, String> {
        let mut servers = self.members();
        for name in members::witnesses(&self.store) {
            let address = members::witness_address(&self.store, name);
            servers.insert(name.to_string(), address.unwrap_or_default());
        }
        servers.insert(
            self.name().to_string(),
            self.replica.settings().address.clone(),
        );
        servers
    }

    /// Returns the cluster's number, or 0 if the site has not joined one.
    pub fn cluster(&self) -> u64 {
        members::cluster(&self.store)
    }

    /// Returns the site's name.
    pub fn name(&self) -> NodeName {
        self.store.id().node
    }

    /// Returns the id of the incarnation that the site writes as.
    pub fn id(&self) -> ReplicaId {
        self.store.id()
    }

    /// Returns the format in which the site writes. Every member reads it.
    pub const fn format(&self) -> u8 {
        self.store.format()
    }

    /// Returns true if some member may still be in a format before 9, because no site has been linked to all members
    /// since the cluster has left it.
    pub fn may_have_older_members(&self) -> bool {
        legacy::older_format(&self.store).is_some()
    }

    /// Returns the causal frontier: the latest changes that this site has. A site that [knows](Site::knows) them has
    /// everything that this site has.
    pub fn frontier(&self) -> Version {
        self.store.frontier()
    }

    /// Returns true if the site has all changes of a version.
    pub fn knows(&self, version: &Version) -> bool {
        self.store.knows(version)
    }

    /// Returns the keys of long strings whose value this site lacks, each with the site that has written it. A value is
    /// missing if its patch arrived after a concurrent change had replaced the value that the patch applies to.
    pub fn keys_with_missing_values(&mut self) -> Vec<(Vec<u8>, NodeName)> {
        self.store.missing_values()
    }

    /// Returns the store, for tests and checkers that examine a site's internals. A server never needs it.
    pub const fn inspect(&self) -> &Store {
        &self.store
    }

    /// Returns the number of entries that `MAXLEN ~` and `MINID ~` remove from a stream together.
    pub const fn stream_node_entries(&self) -> usize {
        self.store.stream_node()
    }

    /// Sets [that number](Site::stream_node_entries). 0 stands for the default.
    pub const fn set_stream_node_entries(&mut self, entries: usize) {
        self.store.set_stream_node(entries);
    }

    /// Sets how long the idempotency id of an increment is remembered, in milliseconds.
    pub const fn set_id_retention(&mut self, millis: u64) {
        self.store.set_id_retention(millis);
    }

    /// Returns true while the site lacks its cluster's data: when it is new, and while a snapshot takes the place
    /// of its keys.
    #[inline]
    pub fn is_loading(&self) -> bool {
        self.replica.is_loading()
    }

    /// Returns the reason why the site is not yet a member that accepts writes. The runtime must run none meanwhile.
    #[inline]
    pub const fn pending_join(&self) -> Option<JoinPending> {
        self.join.pending()
    }

    /// Returns true while the site is new, and waits for other new sites to create a cluster with them.
    pub fn is_bootstrapping(&self) -> bool {
        self.hello(0, Vec::new()).bootstrap != 0
    }

    /// Returns true if the site only reads the shared log. Its runtime must refuse all client writes.
    #[inline]
    pub const fn is_read_replica(&self) -> bool {
        self.replica.is_read_replica()
    }

    /// Returns true from a [request for a snapshot](Self::request_snapshot) until that snapshot begins.
    pub const fn is_snapshot_scheduled(&self) -> bool {
        self.snapshots.is_requested()
    }

    /// Returns true from the start of a snapshot until the host has reported its [end](Input::SnapshotSaved).
    pub fn is_snapshot_in_progress(&self) -> bool {
        self.snapshots.is_in_progress()
    }

    /// Returns true from the beginning of a peer's snapshot until it is installed or dropped, also without a link.
    pub fn is_receiving_snapshot(&self) -> bool {
        self.snapshots.is_receiving()
    }

    /// Returns true if the site has given up its latest snapshot, and read its own data from the disk again.
    pub fn has_reloaded(&self) -> bool {
        self.snapshots.reloaded == Some(self.id())
    }

    /// Returns the bytes that have arrived from a peer, while its snapshot is incomplete.
    pub fn snapshot_bytes_from(&self, name: NodeName) -> Option<usize> {
        self.snapshots.received_from(name)
    }

    /// Estimates the size of that snapshot in bytes.
    pub fn incoming_snapshot_size(&self) -> Option<u64> {
        self.snapshots.estimated_size()
    }

    /// Returns the memory of the snapshot parts that peers have not acknowledged, in bytes.
    pub fn transfer_memory(&self) -> usize {
        self.peers.transfer_memory()
    }

    /// Returns the milliseconds for which the runtime should wait before it lets this site work. That is 0, except in a
    /// crash loop that would use up the cluster's starts.
    pub fn start_delay(&self) -> u64 {
        self.replica.crash_loop().map_or(0, |it| it.delay)
    }

    /// Returns the smallest useful size for a chunk of a snapshot, in bytes.
    pub fn min_snapshot_chunk(&self) -> usize {
        self.store.min_snapshot_chunk()
    }

    /// Returns the size and the limit of the WAL that is kept only for other sites, as of the latest tick.
    pub const fn wal_retention(&self) -> WalRetention {
        self.retention
    }

    /// Returns the position before which the shared log has every frame of the WAL, or `None` without an open session.
    /// A *session* is one connection to the engine of the shared log.
    pub fn shared_log_confirmed_offset(&self) -> Option<WalOffset> {
        self.shared_log.as_ref()?.confirmed_offset()
    }

    /// Returns true if the site uses a shared log, but has no open session with it. Always false for a witness.
    pub fn lacks_shared_log_session(&self) -> bool {
        self.shared_log
            .as_ref()
            .is_some_and(|log| log.confirmed_offset().is_none())
            && !self.is_witness()
    }

    /// Returns true if the site uses a shared log that lacks messages which no snapshot covers.
    pub fn has_shared_log_gap(&self) -> bool {
        self.shared_log.as_ref().is_some_and(SharedLog::has_gap)
    }

    /// Does the periodic work, every 100 ms.
    fn tick(&mut self, io: &mut Io<'_>) {
        self.assert_wal(io.wal);
        self.store.set_time(io.now.wall.0);
        // The runtime has had a tick to free these in another thread.
        drop(self.store.keys.take_lazy_free());
        self.bootstrap_if_agreed(io);
        self.tick_snapshots(io);
        self.open_if_complete();
        self.replica.register(&mut self.store);
        self.replica.count_foreign_peers(&self.store);

        let cx = &mut io.cx(&mut self.store, &mut self.replica);
        cx.advance_on_disk();
        self.peers.update_durable(cx.store, cx.replica);
        cx.apply_stuck_frames_at_start();
        self.snapshots.save_if_due(&mut self.peers, cx);

        let others = members::others(cx.store);
        self.tick_clock(&others);
        self.maintain(&others, io);
        self.tick_stocks(&others, io);
        self.review_duplicates();

        let cx = &mut io.cx(&mut self.store, &mut self.replica);
        election::start::tick(&self.election.links, &self.homes, &self.peers, cx);
        self.election.tick(&self.peers, cx);
        self.serve_requests(io);

        let cx = &mut io.cx(&mut self.store, &mut self.replica);
        if let Some(shared_log) = &mut self.shared_log {
            shared_log.tick(&self.snapshots, &self.peers, cx);
        }
        self.homes.tick(&self.peers, cx);
    }

    /// Advances the transfers, and replaces the store if a received snapshot is saved or given up.
    fn tick_snapshots(&mut self, io: &mut Io<'_>) {
        let cx = &mut io.cx(&mut self.store, &mut self.replica);
        if let Some(shared_log) = &mut self.shared_log
            && self.snapshots.must_reload(cx)
        {
            shared_log.cancel_download(cx);
        }
        if self.snapshots.tick(&mut self.peers, cx) {
            // The leadership and the open requests belong to the old store, and end before the new one opens.
            self.election.tick(&self.peers, cx);
            self.serve_requests(io);
            self.snapshots
                .open_if_complete(&mut self.store, &mut self.replica);
        }
    }

    /// Panics if recovery could not restore the store from the newest snapshot and the WAL.
    fn assert_wal(&self, wal: &dyn Wal) {
        let begin = wal.begin();
        let end = wal.end();
        let snapshot = self.snapshots.newest();
        assert!(
            snapshot <= end,
            "the snapshot at {snapshot} is beyond the WAL, which ends at {end}"
        );
        assert!(
            begin <= snapshot,
            "the WAL begins at {begin}, after the newest snapshot at {snapshot}"
        );
        assert!(
            wal.synced() <= end,
            "the WAL is synced beyond its end at {end}"
        );
    }

    /// Does the periodic work of a witness. Its store has only the addresses of the sites, and never switches to the
    /// newest format: a witness cannot tell whether the cluster may still be downgraded.
    fn tick_witness(&mut self, io: &mut Io<'_>) {
        let cx = &mut io.cx(&mut self.store, &mut self.replica);
        cx.store.set_time(cx.now.wall.0);
        cx.commit();
        self.snapshots.save_if_due(&mut self.peers, cx);
        cx.out.push(Effect::DropWalBefore(self.snapshots.newest()));
        self.membership.dial(&self.peers, &self.election.links, cx);
        self.election.tick(&self.peers, cx);
        self.poll(io);
    }

    /// Returns true if the site has neither a cluster nor a link through which it could get one.
    fn is_unattached(&self) -> bool {
        self.is_loading() && self.cluster() == 0 && self.peers.linked_names().next().is_none()
    }

    /// Creates the cluster if the bootstrap has chosen this site.
    fn bootstrap_if_agreed(&mut self, io: &mut Io<'_>) {
        if self.is_unattached() && self.bootstrap.tick(self.store.id(), io.now.monotonic) {
            let number = io.cx(&mut self.store, &mut self.replica).random(1..);
            members::create_cluster(&mut self.store, number, self.replica.settings());
            self.replica.finish_loading(&mut self.store);
        }
    }

    /// Does the periodic work that depends on the other members: trimming the WAL, garbage collection, expiry, the
    /// readiness of homes, and dialling.
    fn maintain(&mut self, others: &[NodeName], io: &mut Io<'_>) {
        let is_shared_log_open = self.shared_log_confirmed_offset().is_some();
        let Self {
            store,
            replica,
            peers,
            snapshots,
            shared_log,
            homes,
            membership,
            missing_values,
            election,
            ..
        } = self;
        let cx = &mut io.cx(store, replica);
        if cx.replica.is_unloaded() {
            // The other work needs the keys, and the arriving snapshot needs the whole WAL.
            return membership.dial(peers, &election.links, cx);
        }
        snapshots.rejoin.tick(others, peers, cx);

        let covered = snapshots.newest();
        let log = shared_log.as_mut().map(|log| log.update_offsets(cx));
        if let Some(shared_log) = shared_log
            && cx.replica.is_read_replica()
        {
            homes.readiness.set_read_only();
            maintenance::collect_read_only(others, shared_log, missing_values, cx);
            self.retention
                .trim(covered, log, snapshots.size(), &[], peers, cx);
            missing_values.request(peers, cx);
            // There may be no message to wait for.
            return shared_log.open_if_caught_up(cx);
        }

        if membership.others() != others {
            // After a power cut, this site must not act as if a new member had no units, keys or TTLs.
            self.syncs.request_here(cx.wal.end());
        }
        membership.update(others, peers, cx);
        peers.audience.retain_members(others);
        self.retention
            .trim(covered, log, snapshots.size(), others, peers, cx);
        maintenance::collect_garbage(others, peers, shared_log.as_ref(), cx);
        if snapshots.is_installing() {
            // The new store has changes without their frames, so it could not apply a flush that has not seen them.
            cx.store.recent.allow_flush(false);
        }
        let follows_log = shared_log.is_none() || is_shared_log_open;
        self.standings.tick(others, follows_log, peers, cx);

        restore::tick(others, peers, shared_log.as_ref(), cx);
        if homes.readiness.has_been_forced() {
            cx.replica.set_restored(false);
        }

        let sources = Sources {
            replica: cx.replica,
            peers,
            is_shared_log_open,
        };
        homes.readiness.update(others, cx.store, sources, cx.now);
        homes.readiness.reduce_lag(cx.store, cx.now);

        expiry::expire(cx.store, cx.replica, peers, shared_log.as_ref(), cx.now);
        expiry::announce_absence(peers, shared_log.as_ref(), cx);
        missing_values.request(peers, cx);
        membership.dial(peers, &election.links, cx);
    }

    /// Advances the elected home, accepts homes that were handed over, and runs the requests that are ready.
    fn serve_requests(&mut self, io: &mut Io<'_>) {
        io.cx(&mut self.store, &mut self.replica)
            .remove_continued_sums();
        self.election.poll(
            &mut self.homes,
            &mut self.peers,
            &mut io.cx(&mut self.store, &mut self.replica),
        );
        self.accept_handovers(io.now);
        self.correct_duplicates(io);
        self.homes
            .serve(&self.peers, &mut io.cx(&mut self.store, &mut self.replica));
    }

    /// Serves requests if the site takes part in an elected home, which may have waited for an fsync.
    fn poll(&mut self, io: &mut Io<'_>) {
        if self.election.leadership().is_some() {
            self.serve_requests(io);
        }
    }

    /// Asks for the fsync that Raft waits for.
    fn request_sync(&mut self, wal: &dyn Wal) {
        let position = self.election.needs_synced();
        if position > WalOffset::ZERO && position > wal.synced() {
            self.syncs.request_here(position);
        }
    }

    /// Confirms the homes that other sites have handed over to this one, unless it is not ready for them.
    fn accept_handovers(&mut self, now: Now) {
        let is_shared_log_open = self.shared_log_confirmed_offset().is_some();
        let sources = Sources {
            replica: &self.replica,
            peers: &self.peers,
            is_shared_log_open,
        };
        self.homes
            .readiness
            .accept_handovers(&mut self.store, sources, now);
    }

    /// Ends the loading state if a received snapshot is complete and saved, and the shared log lacks nothing.
    fn open_if_complete(&mut self) {
        if !self
            .shared_log
            .as_ref()
            .is_some_and(SharedLog::is_incomplete)
        {
            self.snapshots
                .open_if_complete(&mut self.store, &mut self.replica);
        }
    }

    /// Sets the store's time for the next commands. A runtime with real clocks calls this before the first
    /// step, and before each batch of commands. Until the first call, the site takes the wall clock as it is.
    #[inline]
    pub fn set_time(&mut self, now: Now) {
        // No site sends clock readings to a witness, so its time would stay unverified, and stand still.
        if !self.replica.clock().is_started() && !self.replica.is_witness() {
            self.replica.start_clock(&self.store, now);
        }
        let now = self.read_clock(now);
        self.store.set_time(now.wall.0);
    }

    /// Sets the time for the next commands as it is, without comparing it with the clocks of other sites. A
    /// runtime with real clocks calls [`Site::set_time`] instead.
    pub fn set_trusted_time(&mut self, time: WallTime) {
        self.store.set_time(time.0);
    }

    /// Returns the time at which commands run, in milliseconds since 1970.
    #[inline]
    pub const fn now(&self) -> u64 {
        self.store.now()
    }

    /// Takes the changes of the clock's state since the last call: the site began or ceased to ignore its host clock.
    pub fn take_clock_events(&mut self) -> Vec<ClockState> {
        self.replica.take_clock_events()
    }

    /// Returns true while the site's time is *unverified*: after a start or a long pause, it stands still until a
    /// linked site has sent its own, or the wait times out. The runtime must hold back client commands meanwhile.
    #[inline]
    pub const fn is_clock_unverified(&self) -> bool {
        self.replica.clock().is_unverified()
    }

    /// Returns the state of the site's clock.
    pub const fn clock(&self) -> ClockState {
        self.replica.clock().state()
    }

    /// Returns true if the host clock of a linked site is known to be wrong.
    pub fn has_wrong_clock(&self, name: NodeName) -> bool {
        self.replica.clock().is_wrong(name)
    }

    /// Checks the host's clocks for a jump, which can change the store's time. Returns `now` with the site's time in
    /// place of the wall clock.
    #[inline]
    fn read_clock(&mut self, now: Now) -> Now {
        if let Some(due) = self.replica.read_clock(now) {
            self.decide_time(due);
        }
        self.replica.clock().correct(now)
    }

    fn tick_clock(&mut self, others: &[NodeName]) {
        let (needs_links, due) = self.replica.tick_clock(others.len());
        if needs_links {
            self.membership.dial_soon();
        }
        if let Some(due) = due {
            self.decide_time(due);
        }
    }

    fn receive_reading(&mut self, name: NodeName, reading: Reading) {
        if let Some(due) = self.replica.receive_reading(name, reading) {
            self.peers
                .update(name, |peer| peer.on_clock_reading(reading.time.0));
            self.decide_time(due);
        }
    }

    /// Chooses the site's time, reacts to a jump, and tells the store which sites have wrong or uncompared clocks.
    #[cold]
    fn decide_time(&mut self, due: Due) {
        let Self {
            store,
            replica,
            peers,
            snapshots,
            ..
        } = self;
        let change = replica.decide_time(store, due, peers.linked().next().is_some());
        if change.needs_snapshot {
            snapshots.request();
        }
        if change.has_jumped {
            peers.restart_absences(store.now());
        }

        let own = replica.clock().state().error.map(|_| store.id().node);
        let wrong = peers
            .linked_names()
            .filter(|name| !replica.clock().is_right(*name));
        store.peers.set_wrong_clocks(wrong.chain(own).collect());
    }
}
