//! The store: a keyspace that makes and receives changes. It knows no commands.
//!
//! Local changes collect in the *open frame*. *Sealing* ends that frame and queues it for the *host*, the program that
//! drives the store and does all I/O.
//!
//! [`Store`] consists of components, each with its own state and methods. These files have the methods that need
//! several of them:
//!
//! - `mod.rs`: the clock, settings and reads. `writes.rs`: the writes that all data types share.
//! - `fields.rs`: the writes to hash fields with expiries. `purge.rs`: the removal of expired values.
//! - `replication.rs`: changes and frames. `snapshot.rs`: the whole content. `chunk.rs`: its encoding. `homes.rs`: homes.
//! - `raft_group.rs`: the Raft group of an elected home. `repair.rs`: the keys that a damaged snapshot has lost.
//! - `elections.rs`: the prefixes that wait for an elected home. `locks.rs`: extending locks before a clock jumps.
//! - `elected_share.rs`, `parking.rs`: the owners of the units of stocks that belong to no data directory.
//! - `split.rs`: the keys as a split divides them among ranges.
//! - `former_members.rs`: the sites that may return. `predecessors.rs`: those whose names are in use again.
//! - `legacy/`: the formats that are only read. `invariants.rs`: the check of the whole store.
//!
//! The components:
//!
//! - `pending_frames.rs`: frames for the host. `flush.rs`: frames that a `FLUSHALL` of another site may need.
//! - `dirty.rs`: the keys whose changes may not be durable.
//! - `sums.rs`: increments that a removal or a fold names. `missing.rs`: patched strings without a value.
//! - `tombstones.rs`: removed increments that a merge of snapshots must not bring back.
//! - `expired_sums.rs`: expired increments that a late one must not bring back.
//! - `expiry.rs`, `eviction.rs`: the search for keys to remove. `edits.rs`: the folding of edited strings.
//! - `unconfirmed.rs`: the limits on edits and updates that some member lacks.
//! - `hll_folds.rs`: the search for HLLs whose additions can be folded.
//! - `watches.rs`, `tracking.rs`: the keys whose changes clients must learn. `events.rs`: keyspace events.
//! - `answers.rs`, `fences.rs`, `peers.rs`: results of requests, fencing tokens, and the linked sites.
//! - `modes.rs`: the consistency mode of each key. `site_names.rs`: the names of sites that frames abbreviate.
//! - `races/`: concurrent writes whose replies contradict each other.
//! - `updates.rs`: the writes of `SET XX`, which a concurrent removal must remove too.
//! - `batch_errors.rs`: the errors of a batch of commands from an HTTP client.
//! - `transaction.rs`: the running transaction, if it has an id.
//! - `save.rs`: an RDB file in progress. `omissions.rs`: the state that it lacks.
//!
//! Three more components are in the directories of their features: `draft/state/`, `script/state/` and
//! `replay/state.rs`.

mod answers;
pub(crate) mod batch_errors;
mod chunk;
mod dirty;
mod edits;
pub(crate) mod elected_share;
pub(crate) mod elections;
mod events;
mod eviction;
mod expired_sums;
mod expiry;
mod fences;
pub(crate) mod fields;
mod flush;
mod former_members;
mod hll_folds;
mod homes;
mod invariants;
pub(crate) mod legacy;
pub(crate) mod locks;
pub(crate) mod missing;
mod modes;
pub(crate) mod omissions;
pub(crate) mod parking;
mod peers;
mod pending_frames;
mod predecessors;
mod purge;
pub(crate) mod races;
pub(crate) mod raft_group;
mod repair;
mod replication;
mod save;
mod site_names;
mod snapshot;
pub(crate) mod split;
mod sums;
mod tombstones;
mod tracking;
pub(crate) mod transaction;
mod unconfirmed;
pub(crate) mod updates;
mod watches;
mod writes;

use std::borrow::Cow;
use std::fmt;

use quipu_crdt::{Lattice, NodeName, ReplicaId};

use crate::causal::{Dot, History, Incarnation, Version, interval, real_expiry};
use crate::database::{Database, Databases, RESERVED, key_at};
use crate::draft::state::{Draft, DraftSync};
use crate::format::OLDEST_WRITTEN;
use crate::keyspace::{Content, Keyspace, NEVER};
use crate::protocol::{ErrorReply, OLDER_SITES, Result};
use crate::replay::state::Replay;
use crate::script::state::{LIBRARY_FIELD, Libraries, ScriptFlags, ScriptSource, Scripts};
use crate::types::counter::retention::IdRetention;
use crate::types::stock::Directories;
use crate::types::stream::STREAM_NODE;
use crate::types::{Fields, Generations, Kind, List, Members, SortedSet, Stream, Typed, Visible};
pub use answers::Answers;
pub use chunk::ChunkKeys;
pub use dirty::DirtyKeys;
pub use edits::{CommonProgress, fold_edits, mark_string_conflicting, rewrite_string};
pub(crate) use events::class;
pub use events::{EventFilter, KeyEvent, KeyEvents, raise_expired};
use eviction::EvictionPool;
pub use eviction::{EvictionOrder, Policy, UnknownPolicy};
use expired_sums::ExpiredSum;
use expiry::{ExpirySweep, FieldSweeps};
pub use flush::RecentFrames;
pub use former_members::{RETURN_WINDOW_MS, Standing};
pub use homes::{Forced, HomeMap};
use legacy::unlink::AwaitedSum;
pub use legacy::unlink::UnseenWrites;
pub use locks::SLEW_INTERVAL;
use missing::{MissingValues, patched};
pub use peers::PeerStatus;
pub use pending_frames::PendingFrames;
use purge::Purges;
use races::Races;
pub use replication::Receipt;
use save::Save;
pub use site_names::SiteNames;
pub use snapshot::{Cursor, LoadedSnapshot};
use sums::SumReader;
pub(crate) use sums::{FoldedSum, borrowed};
use tombstones::Tombstones;
pub use tracking::{ReadTracker, Stale, StaleKey};
use transaction::OnceStage;
use unconfirmed::Unconfirmed;
use updates::Updates;
pub use watches::Watches;
pub(crate) use writes::Portable;

/// The largest backward step of the host's clock that is ignored, in milliseconds. A larger one is
/// a correction.
const MAX_CLOCK_STEP_BACK: u64 = 60_000;

/// The default time for which the ids of increments are remembered, in milliseconds: a day.
const DEFAULT_ID_RETENTION: u64 = 24 * 60 * 60 * 1000;

/// Maximum number of starts of all sites, each of which is an incarnation. The rest of the 65,535 indexes is for
/// sites that start concurrently.
const MAX_STARTS: usize = 65_000;

/// The number of starts that causes a warning.
const WARN_STARTS: usize = 50_000;

/// The error of [`Store::check_starts`]: the sites of the cluster were started too often.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooManyStarts;

impl fmt::Display for TooManyStarts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the sites of this cluster were started more than {MAX_STARTS} times, which is the limit: copy the data from a \
             running site or a backup to a new cluster"
        )
    }
}

impl std::error::Error for TooManyStarts {}

/// The keyspace of one site.
///
/// The host passes commands in with [`execute`](crate::execute()), takes the changes out with
/// [`Store::take_frames`], and passes the frames of other sites in with [`Store::receive`]. Two stores with
/// equal [versions](Store::version) have equal content. Methods that take a key take its [stored
/// name](Database::name_of).
pub struct Store {
    /// All keys.
    pub keys: Keyspace,
    /// The changes of this site that the host has not taken yet.
    pub pending_frames: PendingFrames,
    /// The frames that must be applied again after a concurrent `FLUSHALL` of another site.
    pub recent: RecentFrames,
    /// The keys whose changes may not be durable.
    pub dirty: DirtyKeys,
    /// The keys that clients watch or wait for.
    pub watches: Watches,
    /// The keys that clients cache.
    pub tracking: ReadTracker,
    /// The keyspace events for subscribers.
    pub events: KeyEvents,
    /// The home and the consistency mode of each key.
    pub homes: HomeMap,
    /// The results of requests to homes.
    pub answers: Answers,
    /// The linked sites.
    pub peers: PeerStatus,
    /// The races between writes of this site and of others.
    pub races: Races,
    /// The data directories from which sites sell stocks.
    pub directories: Directories,
    /// The known scripts.
    pub scripts: Scripts,
    /// The eviction policy and its candidates.
    pub(crate) eviction: EvictionPool,
    /// The state of a migration that replays the commands of a Redis: its held TTLs, and the changes of this cluster's
    /// clients.
    pub(crate) replay: Replay,
    /// The known incarnations and their changes, and what each of them has seen (a matrix clock).
    pub(crate) history: History,
    pub(crate) rng: fastrand::Rng,
    /// The state of a draft. It is off in any other store.
    pub(crate) draft: Draft,
    /// The changes that this store passes on to its draft, if it has one.
    pub(crate) draft_sync: DraftSync,
    /// The progress of the running transaction, if it has an id.
    pub(crate) once: OnceStage,
    pub(crate) databases: Databases,
    pub(crate) missing: MissingValues,
    sweep: ExpirySweep,
    purges: Purges,
    awaited_sum: AwaitedSum,
    field_sweeps: FieldSweeps,
    hll_sweep: hll_folds::HllSweep,
    updates: Updates,
    pub(crate) unconfirmed: Unconfirmed,
    tombstones: Tombstones,
    /// The expired sums that received changes may have continued.
    expired_sums: Vec<ExpiredSum>,
    save: Option<Box<Save>>,
    /// The state that the latest complete save has left out.
    omissions: Vec<quipu_rdb::Omission>,
    lookups: Lookups,
    me: Incarnation,
    /// The store's clock: the host's clock minus `lag`. It only goes back if it was wrong.
    now: u64,
    /// The time by which the store's clock is behind the host's, in milliseconds.
    lag: u64,
    /// The format in which the store writes. It only grows.
    format: u8,
    /// The newest format of the snapshots and frames that the store has loaded, or 0.
    loaded_format: u8,
    /// The number of times that all keys were replaced. See [`Store::flushes`].
    flushes: u64,
    /// The number of starts in the snapshot from which the store was restored, or 0.
    restored_starts: usize,
    /// The number of keys that this snapshot had at its beginning, or 0.
    expected_keys: usize,
    /// The changes that every member has, by incarnation.
    known_by_all: Vec<u64>,
    /// True if the store has one range of the keys.
    is_range: bool,
    /// The number of stream entries that `MAXLEN ~` and `MINID ~` remove together.
    stream_node: usize,
    /// The time for which the id of an increment is remembered, in milliseconds.
    id_retention: u64,
}

/// The expiry of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ttl {
    /// The key has no value, or has expired.
    Missing,
    /// The key does not expire.
    Never,
    /// The key expires at this time, in milliseconds since 1970.
    Until(u64),
}

/// Keyspace statistics since the start, or since [`Store::reset_lookups`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Lookups {
    /// Keys that reading commands have found.
    pub found: u64,
    /// Keys that did not exist.
    pub missed: u64,
    /// Keys whose expiry has passed.
    pub expired: u64,
    /// Fields of hashes whose expiry has passed.
    pub expired_fields: u64,
    /// Keys that were removed because memory was full.
    pub evicted: u64,
    /// Keys that received changes have deleted. An eviction at another site is such a change.
    pub removed: u64,
}

impl Store {
    /// Creates an empty store that writes as `me`. No store may have written as this id before, so use a new
    /// random number at each start. `seed` is a secret random number.
    pub fn new(me: ReplicaId, seed: u64) -> Self {
        Self {
            keys: Keyspace::of_store(me, seed, 0),
            pending_frames: PendingFrames::default(),
            recent: RecentFrames::default(),
            dirty: DirtyKeys::default(),
            eviction: EvictionPool::default(),
            watches: Watches::default(),
            tracking: ReadTracker::default(),
            events: KeyEvents::default(),
            homes: HomeMap::default(),
            answers: Answers::default(),
            peers: PeerStatus::default(),
            races: Races::new(seed),
            directories: Directories::new(me.incarnation),
            scripts: Scripts::default(),
            replay: Replay::default(),
            history: History::new(me),
            rng: fastrand::Rng::with_seed(seed),
            draft: Draft::default(),
            draft_sync: DraftSync::new(seed),
            once: OnceStage::Idle,
            databases: Databases::default(),
            sweep: ExpirySweep::default(),
            field_sweeps: FieldSweeps::default(),
            hll_sweep: hll_folds::HllSweep::default(),
            missing: MissingValues::default(),
            updates: Updates::default(),
            unconfirmed: Unconfirmed::default(),
            tombstones: Tombstones::default(),
            purges: Purges::default(),
            awaited_sum: AwaitedSum::default(),
            expired_sums: Vec::new(),
            save: None,
            omissions: Vec::new(),
            lookups: Lookups::default(),
            me: 0,
            now: 0,
            lag: 0,
            format: OLDEST_WRITTEN,
            loaded_format: 0,
            flushes: 0,
            restored_starts: 0,
            expected_keys: 0,
            known_by_all: Vec::new(),
            is_range: false,
            stream_node: STREAM_NODE,
            id_retention: DEFAULT_ID_RETENTION,
        }
    }

    /// Takes over the site-local state of `old`, which this store replaces after a snapshot. That is the clock, the
    /// format, the settings, the scripts, the linked sites, the directory ids, the races, the events, the watched and
    /// tracked keys, and the values of patched strings that this store lacks. The watched and tracked keys count as
    /// changed.
    ///
    /// The keys of `old` are removed, and its running save ends.
    pub fn take_over_from(&mut self, old: &mut Self) {
        self.seal();
        self.now = old.now;
        self.lag = old.lag;
        self.reset_lookups();
        self.lookups = old.lookups();
        self.id_retention = old.id_retention;
        self.is_range = old.is_range;
        self.stream_node = old.stream_node;
        self.scripts.swap_site_local(&mut old.scripts);
        self.peers.take_over_from(&mut old.peers);
        self.races.take_over_from(&mut old.races);
        self.directories = std::mem::take(&mut old.directories);

        self.keys.set_time(old.now);
        self.upgrade_format(old.format);
        self.loaded_format = self.loaded_format.max(old.loaded_format);
        self.record_time();

        self.dirty = DirtyKeys::default();
        self.watches = std::mem::take(&mut old.watches);
        self.watches.on_all_replaced();
        self.tracking = std::mem::take(&mut old.tracking);
        self.tracking.on_all_changed();
        self.events.take_over_from(&mut old.events);

        for (key, _) in self.missing_values() {
            self.supply_values(&key, patched(&old.keys, &old.history, &key));
        }
        self.recent.take_over_from(&old.recent);
        let (policy, samples) = old.eviction.policy();
        self.set_policy(policy, samples);

        old.record_expired_sums();
        self.expired_sums.append(&mut old.expired_sums);

        old.end_save();
        self.keys.take_over_from(&mut old.keys);
    }

    /// Copies the settings of `source` to its draft, which is this store.
    pub(crate) fn copy_settings(&mut self, source: &Self) {
        self.upgrade_format(source.format);
        self.is_range = source.is_range;
        self.stream_node = source.stream_node;
        self.id_retention = source.id_retention;
        self.keys.set_measure(source.eviction.measure());
        if self.peers != source.peers {
            self.peers.clone_from(&source.peers);
        }
        self.directories
            .follow_leader(&source.directories, source.id().node.as_str());
        self.events.follow_leader(&source.events);
    }

    /// Replaces the `History` by a copy of that of `source`, so that both use the same incarnation indexes.
    /// The caller must replace the keys too, because their dots have the old indexes.
    pub(crate) fn copy_history(&mut self, source: &mut Self) {
        self.me = source.history.index_of(self.id());
        self.history = source.history.clone();
        self.history.follow(&source.history, self.me);
    }

    /// Declares that this store never has a peer. It then keeps no frames for the `FLUSHALL` of another site.
    pub fn set_standalone(&mut self) {
        self.recent.forget(|_, _| true, true);
    }

    /// Drops the frames of all changes so far, and the values that they have removed. A host without a WAL
    /// calls this in place of [`Store::take_frames`].
    pub fn discard_frames(&mut self) {
        self.take_frames().for_each(drop);
        drop(self.keys.take_lazy_free());
    }

    /// Makes this the store of one range. Its changes of users and libraries then also write
    /// [revisions](crate::Revisions), by which a server keeps these equal in all its ranges.
    pub const fn set_range(&mut self) {
        self.is_range = true;
    }

    /// Returns true if this is the store of one range.
    pub const fn is_range(&self) -> bool {
        self.is_range
    }

    /// Returns the format in which the store writes frames and snapshots.
    pub const fn format(&self) -> u8 {
        self.format
    }

    /// Fails unless all sites can read `format`. `feature` names what that format has added.
    pub fn require(&self, format: u8, feature: &str) -> Result {
        if self.format < format {
            let message = format!("{OLDER_SITES}, which has no {feature}");
            return Err(message.into());
        }
        Ok(())
    }

    /// Seals the open frame and switches to a newer format, which every site must be able to read. An older or equal
    /// format is ignored, because the stored data may need the current one.
    pub fn upgrade_format(&mut self, format: u8) {
        if format > self.format {
            self.seal();
            self.format = format;
            self.record_time();
        }
    }

    /// Raises the format to that of a frame that is reapplied to a rebuilt draft. Unlike [`Self::upgrade_format`], this
    /// seals nothing.
    pub(crate) fn inherit_format(&mut self, format: u8) {
        self.format = self.format.max(format);
    }

    /// Sets the number of entries that `MAXLEN ~` and `MINID ~` remove together, or the default number for 0.
    pub const fn set_stream_node(&mut self, entries: usize) {
        self.stream_node = if entries == 0 { STREAM_NODE } else { entries };
    }

    /// Returns the number of entries that `MAXLEN ~` and `MINID ~` remove together.
    pub const fn stream_node(&self) -> usize {
        self.stream_node
    }

    /// Sets the time for which the id of an increment is remembered, so that a retry does not count again. It is in
    /// milliseconds, and a day by default.
    pub const fn set_id_retention(&mut self, millis: u64) {
        self.id_retention = millis;
    }
}

/// The clock, and the known changes.
impl Store {
    /// Sets the host's wall clock, in milliseconds since 1970. This hides expired keys and fields, raises the events
    /// of expired fields, and can seal the open frame.
    ///
    /// A step back of up to a minute is ignored, so that expired keys stay hidden. A larger one means that the clock
    /// was wrong and has been corrected.
    pub fn set_time(&mut self, now: u64) {
        let now = now.saturating_sub(self.lag);
        if now > self.now || self.now - now > MAX_CLOCK_STEP_BACK {
            if interval(now) != interval(self.now) {
                // Write times are rounded down to intervals, and all changes of a frame must be in the same one.
                self.seal();
            }

            self.now = now;
            self.keys.set_time(now);
            self.record_time();
            for (key, count) in self.keys.take_expired_fields() {
                self.report_expired_fields(&key, count);
            }
        }
    }

    /// Sets the clock of a new draft, which has no keys or changes yet.
    pub(crate) const fn start_clock_at(&mut self, now: u64) {
        self.now = now;
    }

    /// Reports to this site's clients that fields of a key have expired. Every site does so for itself, so the
    /// events are not replicated.
    #[cold]
    fn report_expired_fields(&mut self, key: &[u8], count: usize) {
        self.lookups.expired_fields += count as u64;
        self.notify(key);

        if self.events.includes(class::HASH) {
            self.events.push("hexpired".into(), self.database_of(key));
        }
        if self.events.includes(class::GENERIC) && !self.has(key) {
            self.events.push("del".into(), self.database_of(key));
        }
    }

    /// Moves the clock back to correct it, even by a step that [`Self::set_time`] would ignore. Keys that
    /// expired too early become visible again.
    pub fn set_time_back(&mut self, now: u64) {
        self.seal();
        self.now = self.now.min(now.saturating_sub(self.lag));
        self.keys.set_time(self.now);
        self.record_time();
    }

    /// Lets the store's clock trail the host's by `lag` milliseconds from now on. The store's clock pauses until it
    /// is that far behind.
    pub const fn set_lag(&mut self, lag: u64) {
        self.lag = lag;
    }

    /// Returns the time by which the store's clock is behind the host's, in milliseconds.
    pub const fn lag(&self) -> u64 {
        self.lag
    }

    /// Records that this site's next changes are made at the current time.
    pub(crate) fn record_time(&mut self) {
        self.history
            .times
            .record(self.me, self.last_number() + 1, self.now);
    }

    /// Returns the store's clock: the time of [`Store::set_time`] minus the [lag](Store::lag).
    pub const fn now(&self) -> u64 {
        self.now
    }

    /// Returns the id that this store writes as.
    pub fn id(&self) -> ReplicaId {
        self.history.id(self.me)
    }

    /// Returns the version vector of all changes that this store knows.
    pub fn version(&self) -> Version {
        self.history.version()
    }

    /// Returns the latest changes that no other known change had seen. Frames are applied in causal order, so
    /// a store that knows these changes knows the whole [version](Store::version). There are few of them,
    /// however often the sites were restarted.
    pub fn frontier(&self) -> Version {
        self.history.frontier()
    }

    /// Returns the *baseline* of an incarnation: the version that its first frame had seen. Every store that has a
    /// change of the incarnation knows it, unless that frame is older than format 8.
    pub fn baseline(&self, incarnation: ReplicaId) -> Option<Version> {
        self.history.baseline(incarnation)
    }

    /// Returns the latest incarnation that passes a test and has a [baseline](Self::baseline), with that baseline.
    pub fn latest_baseline(
        &self,
        test: impl Fn(ReplicaId) -> bool,
    ) -> Option<(ReplicaId, Version)> {
        let history = &self.history;
        let id = history.id(history.latest_with_baseline(|at| test(history.id(at)))?);
        Some((id, history.baseline(id)?))
    }

    /// Returns the [version](Self::version) without the entries that a baseline implies. A store that knows the
    /// remaining changes restores it with [`Self::with_baselines`].
    pub fn abridged_version(&self) -> Version {
        match self.latest_baseline(|_| true) {
            Some((_, baseline)) => self.version().difference(&baseline),
            None => self.version(),
        }
    }

    /// Returns a version together with the baselines of its incarnations, as far as this store knows them.
    pub fn with_baselines(&self, version: &Version) -> Version {
        self.history.with_baselines(version)
    }

    /// Returns the index of the incarnation that this store writes as.
    pub(crate) const fn me(&self) -> Incarnation {
        self.me
    }

    /// Returns the number of this incarnation's latest change.
    pub(crate) fn last_number(&self) -> u64 {
        self.history.known(self.me)
    }

    /// Returns true if the store knows all changes of `version`.
    pub fn knows(&self, version: &Version) -> bool {
        self.version().includes(version)
    }

    /// Returns true if the store knows a change.
    pub fn knows_change(&self, change: (ReplicaId, u64)) -> bool {
        self.history.knows(change)
    }

    /// Returns the time of the latest change of any site, rounded down, or 0 in format 4.
    pub fn latest_write(&self) -> u64 {
        (0..)
            .zip(self.history.all_known())
            .filter(|(_, known)| **known > 0)
            .map(|(incarnation, _)| self.history.clock(incarnation))
            .max()
            .unwrap_or(0)
    }

    /// Returns how often all keys were replaced: by a `FLUSHALL` that is applied as one change, or by merging a
    /// snapshot. Both move keys to other cells, so an unfinished [snapshot](Store::snapshot_chunk) must restart when
    /// this number changes.
    pub const fn flushes(&self) -> u64 {
        self.flushes
    }

    /// Sets whether a site that was not passed to [`Self::update_stable`] may receive a copy of the data. If
    /// so, this store writes changes that merge with concurrent changes, even if it has no other member.
    pub const fn expect_others(&mut self, are_expected: bool) {
        self.history.expects_others = are_expected;
    }

    /// Recomputes which changes are causally stable, so that their metadata can be compacted. `others` are the other
    /// members. An elected home counts as a member, too.
    pub fn update_stable(&mut self, others: &[NodeName]) {
        self.update_stable_within(others, |_| None);
    }

    /// Like [`Self::update_stable`], for sites that can lose what their frames had seen. `limit` gets the former members
    /// that may return, and returns the changes that no site can lose.
    pub fn update_stable_within(
        &mut self,
        others: &[NodeName],
        limit: impl FnOnce(&[NodeName]) -> Option<Version>,
    ) {
        let group = self.homes.awaited_raft_group(self.now);
        let others: Vec<NodeName> = others
            .iter()
            .copied()
            .chain(group.map(|group| group.node))
            .collect();
        if !self.history.is_stable_current(others.len(), self.now) {
            let former: Vec<_> = self.returning_sites(&others).into_keys().collect();
            let predecessors = self.returning_predecessors();
            let limit = limit(&former);
            self.history.update_stable(
                self.me,
                &others,
                &former,
                &predecessors,
                limit.as_ref(),
                self.now,
            );
        }
    }

    /// Lets this site fold increments of its earlier incarnations, so that restarts do not make counters
    /// grow. `known_by_all` must be causally stable: every member has these changes, and this store has
    /// every change that the members had at that point.
    pub fn fold_previous_incarnations(&mut self, known_by_all: &Version) {
        self.known_by_all = self
            .history
            .ids()
            .iter()
            .map(|id| known_by_all.of(*id))
            .collect();
    }

    /// Forgets some of the ids whose retention time is over. `others` are the other members. `known_by_all`
    /// must be causally stable: every member has these changes, and this store has every change that the members had
    /// at that point. While a forgotten site may return with further counts, an id stays unless that site has seen it.
    pub fn forget_ids(&mut self, others: &[NodeName], known_by_all: &Version) {
        let known = self.history.all_known().to_vec();
        let last_old = self
            .history
            .times
            .last_older_than(self.id_retention, &known, self.now);

        let history = &self.history;
        let group = self.homes.awaited_raft_group(self.now);
        let others_may_return = !self.sites_with_unknown_counts(others).is_empty();

        let is_known = |dot: Dot| {
            dot.number() <= known_by_all.of(history.id(dot.incarnation()))
                && group.is_none_or(|group| history.has_seen(group, dot))
        };
        self.keys.forget_ids(&IdRetention {
            now: self.now,
            time: self.id_retention,
            last_old,
            is_stable: &|dot| !others_may_return && is_known(dot) || history.stable().has(dot),
        });
    }

    /// Returns the number of starts of all sites that this store knows.
    pub fn starts(&self) -> usize {
        self.history.ids().len()
    }

    /// Returns the number of starts that this store knows from frames, and not from its snapshot.
    pub fn replayed_starts(&self) -> usize {
        self.starts().saturating_sub(self.restored_starts)
    }

    /// Returns the number of starts of this site that have written within the last `millis` milliseconds.
    pub fn recent_starts(&self, millis: u64) -> usize {
        self.history
            .starts_since(self.me, self.now.saturating_sub(millis).max(1))
    }

    /// Returns a warning if the number of starts is high. Fails if the site must not start.
    pub fn check_starts(&self) -> Result<Option<String>, TooManyStarts> {
        let starts = self.starts();
        if starts > MAX_STARTS {
            return Err(TooManyStarts);
        }
        if starts <= WARN_STARTS {
            return Ok(None);
        }
        Ok(Some(format!(
            "the sites of this cluster were started {starts} times, and no start is possible after {MAX_STARTS}: \
             copy the data to a new cluster with SAVE and `quipu import`"
        )))
    }

    /// Returns the reader for the sums of other incarnations.
    pub(crate) fn sums(&self) -> SumReader<'_> {
        // A correction must know which runs a counter contains, and a folded sum does not show that.
        let foldable = if self.keys.has_contested_ids() {
            &[]
        } else {
            &self.known_by_all[..]
        };
        SumReader::new(&self.history, self.me, foldable)
    }
}

/// Reads.
impl Store {
    /// Returns the database with a number. Fails if it is out of range.
    #[inline]
    pub fn database(&self, number: usize) -> Result<Database> {
        self.databases
            .get(number)
            .ok_or(ErrorReply::new("ERR DB index is out of range"))
    }

    /// Splits a stored name into the number of its database and the key as clients see it.
    pub fn database_of<'a>(&self, name: &'a [u8]) -> (usize, &'a [u8]) {
        (self.databases.number_of(name), key_at(name))
    }

    /// Returns the number of keys that clients can see in a database, and how many of them have an expiry.
    pub fn keys_in(&self, number: usize) -> (usize, usize) {
        let Some(database) = self.databases.get(number) else {
            return (0, 0);
        };
        (
            self.len_of(database),
            self.keys
                .count_at(database.namespace())
                .visible_with_expiry(),
        )
    }

    /// Returns the number of hashes in a database that have a field with an expiry.
    pub fn hashes_with_expiries_in(&self, number: usize) -> usize {
        self.databases.get(number).map_or(0, |database| {
            self.keys
                .count_at(database.namespace())
                .with_expiring_fields
        })
    }

    /// Returns the number of keys that clients can see in a database.
    pub(crate) fn len_of(&self, database: Database) -> usize {
        let has_reserved = database == Database::STORED && self.has(RESERVED);
        self.keys.count_at(database.namespace()).visible() - usize::from(has_reserved)
    }

    /// Returns the content of a key that has a value and has not expired.
    #[inline]
    pub(crate) fn get(&self, key: &[u8]) -> Option<Content<'_>> {
        self.keys
            .get(key, self.now)
            .filter(|content| content.is_alive())
    }

    /// Returns true if the key has a value and has not expired.
    pub fn has(&self, key: &[u8]) -> bool {
        self.get(key).is_some()
    }

    /// Returns the names of all keys with a value, expired ones included.
    pub fn names(&self) -> Vec<Vec<u8>> {
        self.keys
            .iter()
            .filter(|(_, content)| content.is_alive())
            .map(|(name, _)| name.to_vec())
            .collect()
    }

    /// Returns the number of keys that clients can see.
    pub fn len(&self) -> usize {
        self.keys.len() - usize::from(self.has(RESERVED))
    }

    /// Returns true if there is no key that clients can see.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the content of a key, or `None` if it does not exist. Fails with `WRONGTYPE` if readers see another
    /// type.
    pub(crate) fn of_kind(&self, key: &[u8], kind: Kind) -> Result<Option<Content<'_>>> {
        match self.get(key) {
            Some(content) if content.kind() != Some(kind) => Err(ErrorReply::WRONG_TYPE),
            content => Ok(content),
        }
    }

    /// Returns the content of a key that readers see as type `T`. Fails if they see another type.
    #[inline]
    pub(crate) fn part<T: Typed>(&self, key: &[u8]) -> Result<Option<&T>> {
        Ok(self.of_kind(key, T::KIND)?.and_then(Content::part))
    }

    /// Returns the string under a key. Fails if readers see another type.
    pub(crate) fn string(&self, key: &[u8]) -> Result<Option<Cow<'_, [u8]>>> {
        let Some(content) = self.of_kind(key, Kind::String)? else {
            return Ok(None);
        };
        Ok(match content.visible(&self.history) {
            Visible::Text(bytes) => Some(Cow::Owned(bytes)),
            other => other.to_bytes(),
        })
    }

    /// Returns the length of the string under a stored name, or 0 if there is none.
    pub fn string_length(&self, name: &[u8]) -> usize {
        self.string(name)
            .ok()
            .flatten()
            .map_or(0, |string| string.len())
    }

    /// Returns a field of a hash. Fails if readers see another type.
    pub(crate) fn field(&self, key: &[u8], field: &[u8]) -> Result<Option<Visible<'_>>> {
        let visible = self
            .part::<Fields>(key)?
            .map(|fields| fields.visible(field, &self.history));
        Ok(visible.filter(|visible| *visible != Visible::Nothing))
    }

    /// Returns true if a key exists, and its `OBJECT ENCODING` is neither `hashtable` nor `skiplist`. Redis returns
    /// such a hash, set or sorted set in one page of a scan.
    pub(crate) fn has_small_encoding(&self, key: &[u8]) -> bool {
        let encoding = self.get(key).map(|content| content.encoding(&self.history));
        !matches!(encoding, None | Some("hashtable" | "skiplist"))
    }

    /// Returns the expiry of a key.
    pub fn ttl(&self, key: &[u8]) -> Ttl {
        match self.get(key).map(Content::expiry) {
            None => Ttl::Missing,
            Some(NEVER) => Ttl::Never,
            Some(expiry) => Ttl::Until(real_expiry(expiry)),
        }
    }

    /// Returns the length of a list, a sorted set or a stream. Returns 0 for any other key.
    pub fn queue_length(&self, key: &[u8]) -> usize {
        let Some(content) = self.get(key) else {
            return 0;
        };
        let length = match content.kind() {
            Some(Kind::List) => content.part().map(List::len),
            Some(Kind::SortedSet) => content.part().map(SortedSet::len),
            Some(Kind::Stream) => content.part().map(Stream::len),
            _ => None,
        };
        length.unwrap_or(0)
    }

    /// Returns the estimated size of a CRDT state of `quipu-crdt` under a key, in bytes. Returns 0 for any
    /// other key.
    pub(crate) fn state_size(&self, name: &[u8]) -> usize {
        self.get(name)
            .and_then(Content::part::<Generations>)
            .map_or(0, Generations::size)
    }

    /// Returns the dots of the additions that keep a member in a set. An `SREM` at this moment would remove exactly
    /// these.
    pub fn additions(&self, key: &[u8], member: &[u8]) -> Vec<quipu_crdt::Dot> {
        let members = self.get(key).and_then(Content::part::<Members>);
        let dots = members
            .map(|members| members.additions_of(member))
            .unwrap_or_default();
        let ids = dots.into_iter().map(|dot| self.history.wire_id(dot));
        ids.filter_map(|(id, number)| Some(quipu_crdt::Dot::new(id, number.try_into().ok()?)))
            .collect()
    }

    /// Returns a field of the [reserved](RESERVED) key.
    pub fn reserved_field(&self, field: &[u8]) -> Option<Cow<'_, [u8]>> {
        self.field(RESERVED, field).ok()??.to_bytes()
    }

    /// Returns the fields of the reserved key that begin with a prefix, with their values.
    pub fn reserved_fields(&self, prefix: &[u8]) -> Vec<(Vec<u8>, Vec<u8>)> {
        self.reserved_pairs()
            .filter(|(name, _)| name.starts_with(prefix))
            .map(|(name, value)| (name.to_vec(), value.into_owned()))
            .collect()
    }

    /// Returns all fields of the reserved key with their values.
    pub fn reserved_pairs(&self) -> impl Iterator<Item = (&[u8], Cow<'_, [u8]>)> {
        let fields = self.part::<Fields>(RESERVED).ok().flatten();
        fields
            .into_iter()
            .flat_map(|fields| fields.pairs(&self.history))
            .filter_map(|(name, value)| match name {
                Cow::Borrowed(name) => Some((name, value)),
                // Only the name of a counter is not stored as text, and the reserved key has none.
                Cow::Owned(_) => None,
            })
    }

    /// Returns the function libraries, as loaded by `FUNCTION LOAD`.
    pub fn libraries(&self) -> &Libraries {
        self.scripts
            .libraries(|| self.reserved_fields(LIBRARY_FIELD))
    }

    /// Returns the flags that a script or function declares. `name` is the first argument of its command.
    pub(crate) fn script_flags(&self, source: ScriptSource, name: &[u8]) -> ScriptFlags {
        match source {
            ScriptSource::Function => self.libraries().flags_of(name),
            ScriptSource::Text | ScriptSource::Hash => self.scripts.flags_of(name),
        }
    }

    /// Returns the keyspace statistics.
    pub const fn lookups(&self) -> Lookups {
        Lookups {
            expired: self.lookups.expired + self.keys.expired_count(),
            ..self.lookups
        }
    }

    /// Resets the counts of [`Self::lookups`].
    pub fn reset_lookups(&mut self) {
        self.lookups = Lookups::default();
        self.keys.reset_expired();
    }

    /// Counts a lookup of a reading command as a hit or a miss.
    #[inline]
    pub(crate) fn count_lookup(&mut self, is_found: bool) {
        if is_found {
            self.lookups.found += 1;
        } else {
            self.lookups.missed += 1;
        }
    }

    /// Returns the whole content without anything that depends on the site.
    #[cfg(test)]
    pub(crate) fn dump(&self) -> std::collections::BTreeMap<Vec<u8>, String> {
        self.keys
            .iter()
            .map(|(name, content)| (name.to_vec(), content.to_object().dump(&self.history)))
            .collect()
    }
}

#[cfg(test)]
mod tests;
