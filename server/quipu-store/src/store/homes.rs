//! Homes: the sites at which some commands run for all sites.
//!
//! Homes and modes are chosen by key prefix, and replicated as changes. A move is *forced* if the previous home has
//! not agreed to it. Each move has a higher *epoch* than all that its author knew.
//!
//! The result of another site's request is a change in the home's frames. It reaches that site after everything
//! that the home knew, so no client reads older data than its reply.

use std::collections::BTreeMap;

use quipu_crdt::{NodeName, ReplicaId};
use serde::Serialize;
use serde_bytes::Bytes;

use super::Store;
use super::elected_share::{elected_directory, name_heir};
use super::elections::{self, AwaitedElection, Interim};
use super::fences::{Fences, MAX_EPOCH, Uncertainty, legacy_token};
use super::legacy;
use super::locks::{locks_to_prolong, prolong};
use super::modes::{ModeChoices, ModeTable};
use crate::causal::Dot;
use crate::database::{RESERVED, key_at};
use crate::format::FORMAT;
use crate::mode::Mode;
use crate::types::raft_group::{ELECTED, RaftGroup};
use crate::types::string::value::CLOCK_BITS;
use crate::types::{Change, Home, ModeChoice};

/// The name of the site in a change that removes the home of a prefix. No site can have it.
const REMOVED: &str = "\0";

/// How long further entries may still arrive after a Raft group has ended *by consent*, in milliseconds. It ends so
/// when an entry of its own, and not a forced move, gives up its last prefix.
const LAST_ENTRIES_WITHIN: u64 = 60_000;

/// The site at which an operator has forced a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Forced {
    /// Another site.
    Elsewhere,
    /// This site.
    Here,
}

pub(super) type ByPrefix = BTreeMap<Vec<u8>, Home>;

/// The homes of all keys.
#[derive(Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct HomeMap {
    /// The homes by prefix.
    by_prefix: ByPrefix,
    /// The removals of homes by prefix. They win over concurrent moves with a lower epoch.
    removed: ByPrefix,
    choices: ModeChoices,
    modes: ModeTable,
    /// The number of times that a home or a mode has changed, since the store was created.
    revision: u64,
    /// The number of those changes that were forced moves.
    forced_moves: u64,
    fences: Fences,
    /// The site at which an operator has forced a move to this site, until [`Self::take_forced`].
    forced: Option<Forced>,
    /// True if this site is a home.
    has_own: bool,
    /// True if another site is a home.
    has_others: bool,
    /// The latest Raft group. It is active while a prefix is elected.
    group: Option<RaftGroup>,
    /// True if some prefix has the elected home.
    has_elected: bool,
    /// The Raft group's clock at its latest entry.
    group_time: u64,
    /// The latest Raft group that has given up its last prefix with an entry of its own.
    retired: Option<ReplicaId>,
    /// True after this site has handed keys to the Raft group, until [`Self::take_handed_to_raft_group`].
    has_handed_to_group: bool,
    /// The site that an operator has asked for as the leader, until [`Self::take_successor`].
    successor: Option<NodeName>,
    /// True while a decision runs. The strings that it writes can be locks.
    is_deciding: bool,
    /// The decisions of a fixed home that stands in for an elected one.
    pub interim: Interim,
}

impl HomeMap {
    /// Returns the homes by prefix.
    pub const fn all(&self) -> &ByPrefix {
        &self.by_prefix
    }

    /// Returns true if another site is a home.
    #[inline]
    pub const fn has_others(&self) -> bool {
        self.has_others
    }

    /// Returns true if this site is a home.
    pub const fn has_own(&self) -> bool {
        self.has_own
    }

    /// Returns the lag that a site's clock had at the latest move of a prefix, if it was the previous home.
    pub fn lag_at_move_from(&self, prefix: &[u8], site: NodeName) -> Option<u64> {
        self.by_prefix
            .get(prefix)
            .filter(|home| home.from == site.as_str())
            .map(|home| home.lag)
    }

    /// Returns the Raft group of the elected home, if some keys have that home.
    #[inline]
    pub const fn raft_group(&self) -> Option<&RaftGroup> {
        if self.has_elected {
            self.group.as_ref()
        } else {
            None
        }
    }

    pub(super) const fn latest_raft_group(&self) -> Option<&RaftGroup> {
        self.group.as_ref()
    }

    /// Returns the time before which the clock of a Raft group must not go back.
    pub(crate) fn group_time(&self, group: ReplicaId) -> u64 {
        let is_latest = self.group.as_ref().is_some_and(|latest| latest.id == group);
        let elected = self.by_prefix.values().filter(|home| home.site == ELECTED);
        match self.group_time {
            time @ 1.. if is_latest => time,
            // A Raft group without entries continues the clock of the home that has begun it.
            _ => elected.map(|home| home.time).max().unwrap_or(0),
        }
    }

    /// Records the time of an applied frame as the Raft group's clock, if the Raft group is its author.
    pub(super) fn record_time(&mut self, author: ReplicaId, time: u64) {
        if self.group.as_ref().is_some_and(|group| group.id == author) {
            self.group_time = time;
        }
    }

    /// Returns the Raft group that counts as a member, because further entries are expected. One that was ended by
    /// force is like a forgotten site instead: it may have continued beyond a partition.
    pub(super) fn awaited_raft_group(&self, now: u64) -> Option<ReplicaId> {
        let group = self.group.as_ref()?.id;
        let is_closing = self.retired == Some(group) && now < self.group_time + LAST_ENTRIES_WITHIN;
        (self.has_elected || is_closing).then_some(group)
    }

    /// Returns the site name of the Raft group, if it has given up its last prefix itself, and no further entry is
    /// expected.
    pub(super) fn ended_raft_group(&self, now: u64) -> Option<NodeName> {
        let group = self.group.as_ref()?.id;
        (self.retired == Some(group) && self.awaited_raft_group(now).is_none())
            .then_some(group.node)
    }

    /// Copies the homes of `source` into a draft that writes as `group`.
    pub(crate) fn copy_for_draft(&mut self, source: &Self, group: ReplicaId) {
        let Self {
            revision,
            successor,
            ..
        } = *self;
        *self = Self {
            revision,
            successor,
            forced: None,
            has_handed_to_group: false,
            ..source.clone()
        };
        self.update(group);
    }

    /// Lets a draft continue the fencing tokens of its Raft group, once it has all entries.
    pub(crate) fn continue_series(&mut self, group: ReplicaId) {
        let is_forced = self
            .by_prefix
            .values()
            .any(|home| home.site == ELECTED && home.from.is_empty());
        self.fences.continue_raft_group(group, is_forced);
    }

    /// Returns true if this site has handed keys to the Raft group since the last call. No other site may learn of
    /// that before it is on disk: after a power cut, this site would continue to decide beside the Raft group.
    pub const fn take_handed_to_raft_group(&mut self) -> bool {
        std::mem::replace(&mut self.has_handed_to_group, false)
    }

    /// Takes the site to which an operator has asked the leader to hand over.
    pub const fn take_successor(&mut self) -> Option<NodeName> {
        self.successor.take()
    }

    pub(crate) const fn set_successor(&mut self, site: NodeName) {
        self.successor = Some(site);
    }

    /// Returns the number of forced moves to any site, since the store was created.
    pub const fn forced_moves(&self) -> u64 {
        self.forced_moves
    }

    /// Returns true if this site has become a home by force, until [`Self::take_forced`].
    #[inline]
    pub const fn is_forced(&self) -> bool {
        self.forced.is_some()
    }

    /// Takes the site at which moves to this site were forced since the last call. [`Forced::Here`] wins if there were
    /// several.
    pub const fn take_forced(&mut self) -> Option<Forced> {
        self.forced.take()
    }

    /// Returns the consistency mode of a stored name or a channel: that of its longest prefix.
    #[inline]
    pub fn mode_of(&self, name: &[u8]) -> Mode {
        self.modes.of_key(key_at(name))
    }

    /// Returns each prefix with its mode, beginning with the empty one.
    pub fn modes(&self) -> impl Iterator<Item = (&[u8], Mode)> {
        self.modes.iter()
    }

    /// Returns true if an operator has chosen or removed the mode of exactly this prefix.
    pub fn has_choice(&self, prefix: &[u8]) -> bool {
        self.choices.contains_key(prefix)
    }

    /// Returns the mode that an operator has chosen for exactly this prefix.
    pub fn chosen_mode(&self, prefix: &[u8]) -> Option<Mode> {
        self.choices.get(prefix)?.mode
    }

    /// Returns a number that grows whenever a home or a mode changes in this store.
    pub const fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns the home that takes the keys with a prefix if the home of this prefix is removed.
    pub(crate) fn parent_home(&self, prefix: &[u8]) -> Option<&Home> {
        self.of_key(prefix.split_last()?.1).map(|(_, home)| home)
    }

    /// Returns the highest epoch of any move, or 0.
    pub fn epoch(&self) -> u64 {
        self.by_prefix
            .values()
            .chain(self.removed.values())
            .map(|home| home.epoch)
            .max()
            .unwrap_or(0)
    }

    /// Returns the longest prefix of a stored name that has a home, and that home. Prefixes apply to all databases.
    pub fn home_of(&self, name: &[u8]) -> Option<(&[u8], &Home)> {
        self.of_key(key_at(name))
    }

    /// Records that the data directory may lack issued tokens, because it comes from a backup or a repair.
    pub fn mark_restored(&mut self) {
        self.fences.mark_restored();
    }

    /// Returns true while a decision runs. The strings that it writes can be locks.
    #[inline]
    pub(crate) const fn is_deciding(&self) -> bool {
        self.is_deciding
    }

    /// Sets whether a decision runs, and returns the previous setting.
    pub(crate) const fn set_deciding(&mut self, is_deciding: bool) -> bool {
        std::mem::replace(&mut self.is_deciding, is_deciding)
    }

    /// Adds the homes, modes and series of another store.
    pub(super) fn merge(&mut self, other: Self, me: ReplicaId) {
        for (prefix, home) in other.by_prefix.iter().chain(&other.removed) {
            self.apply_home(prefix, home, FORMAT, me);
        }
        for (prefix, choice) in &other.choices {
            self.apply_mode(prefix, *choice, me);
        }

        self.fences.merge(other.fences);
        if let Some(group) = &other.group {
            self.apply_raft_group(group);
            self.record_time(group.id, self.group_time.max(other.group_time));
        }
        if self.group == other.group {
            self.retired = other.retired.or(self.retired);
        }
    }

    /// Returns the fields that format 6 has added to the head of a snapshot, the part with its version and metadata.
    pub(super) fn head_extension(&self) -> impl Serialize {
        (
            &self.removed,
            &self.fences,
            &self.choices,
            &self.group,
            self.group_time,
            self.retired,
        )
    }

    /// Reads the homes of a snapshot, with their [extension](Self::head_extension) if its format has one. Returns
    /// `None` if the bytes are corrupt.
    pub(super) fn restore(
        by_prefix: ByPrefix,
        extension: Option<&[u8]>,
        me: ReplicaId,
    ) -> Option<Self> {
        let mut homes = Self {
            by_prefix,
            ..Self::default()
        };

        if let Some(rest) = extension {
            let (extension, rest) = postcard::take_from_bytes(rest).ok()?;
            (homes.removed, homes.fences, homes.choices) = extension;
            if !rest.is_empty() {
                (homes.group, homes.group_time, homes.retired) =
                    postcard::take_from_bytes(rest).ok()?.0;
            }
        } else {
            homes.fences.record_legacy_epoch(homes.epoch());
        }

        homes.update(me);
        Some(homes)
    }

    /// Applies a change of homes, modes, series or the Raft group, written in `format`. Returns false for others.
    fn apply(&mut self, change: &Change<'_>, format: u8, me: ReplicaId) -> bool {
        match change {
            Change::Home { prefix, home } => self.apply_home(prefix, home, format, me),
            Change::Mode { prefix, choice } => self.apply_mode(prefix, *choice, me),
            Change::RaftGroup(group) => self.apply_raft_group(group),
            Change::Series {
                incarnation,
                from,
                token,
            } => {
                self.fences.add(*incarnation, *from, *token);
                if incarnation.node == me.node && *incarnation != me {
                    self.fences.on_series_of_earlier_start();
                } else if !self
                    .by_prefix
                    .values()
                    .any(|home| home.site == incarnation.node.as_str())
                {
                    // A site that was replaced by force has continued to decide.
                    self.fences.raise_uncertainty(Uncertainty::LostTail);
                }
            }
            _ => return false,
        }
        true
    }

    /// Applies a move or a removal of a home, unless a later one is known. In either case, the next fencing token may
    /// need a new series.
    fn apply_home(&mut self, prefix: &[u8], home: &Home, format: u8, me: ReplicaId) {
        if !legacy::has_series(format) {
            self.fences.record_legacy_epoch(home.epoch);
        }
        let is_forced = home.from.is_empty();
        self.fences.raise_uncertainty(if is_forced {
            Uncertainty::LostSeries
        } else {
            Uncertainty::Moved
        });

        let known = self
            .by_prefix
            .get(prefix)
            .or_else(|| self.removed.get(prefix));
        if known >= Some(home) {
            return;
        }

        let (old, new) = match &*home.site {
            REMOVED => (&mut self.by_prefix, &mut self.removed),
            _ => (&mut self.removed, &mut self.by_prefix),
        };
        old.remove(prefix);
        new.insert(prefix.to_vec(), home.clone());
        self.update(me);

        if home.from == ELECTED && !self.has_elected {
            self.retired = self.group.as_ref().map(|group| group.id);
        }
        if is_forced {
            self.forced_moves += 1;
            self.record_forced(prefix, me, Forced::Elsewhere);
        }
    }

    fn apply_raft_group(&mut self, group: &RaftGroup) {
        if self.group.as_ref() < Some(group) {
            let previous = self.group.replace(group.clone());
            if previous.is_none_or(|previous| previous.id != group.id) {
                self.group_time = 0;
            }
        }
    }

    fn apply_mode(&mut self, prefix: &[u8], choice: ModeChoice, me: ReplicaId) {
        if self.choices.get(prefix) < Some(&choice) {
            self.choices.insert(prefix.to_vec(), choice);
            self.update(me);
        }
    }

    /// Records a move by force, if it has made `me` the home of the prefix.
    fn record_forced(&mut self, prefix: &[u8], me: ReplicaId, origin: Forced) {
        if self
            .of_key(prefix)
            .is_some_and(|(_, home)| home.site == me.node.as_str())
        {
            self.forced = self.forced.max(Some(origin));
        }
    }

    /// Derives the flags and the table of modes from the homes and the choices, and increments the revision.
    fn update(&mut self, me: ReplicaId) {
        let is_other = |home: &Home| !home.site.is_empty() && home.site != me.node.as_str();
        self.has_others = self.by_prefix.values().any(is_other);
        self.has_own = self
            .by_prefix
            .values()
            .any(|home| home.site == me.node.as_str());
        self.has_elected = self.by_prefix.values().any(|home| home.site == ELECTED);
        self.modes = ModeTable::new(&self.choices, &self.by_prefix);
        self.revision += 1;
    }

    /// Returns the longest prefix of a key that has a home, and that home.
    fn of_key(&self, key: &[u8]) -> Option<(&[u8], &Home)> {
        // Among the prefixes that match a key, the longest sorts last.
        let mut homes = self.by_prefix.iter();
        // `memcmp` is slow for an empty vector, whose address is not mapped.
        homes
            .rfind(|(prefix, _)| prefix.is_empty() || key.starts_with(prefix))
            .map(|(prefix, home)| (&prefix[..], home))
    }

    /// Implements [`Store::unconfirmed_handover`] for the site `me`.
    fn unconfirmed_handover(&self, me: NodeName) -> Option<(Vec<u8>, u64)> {
        let is_new = |home: &Home| {
            home.site == me.as_str() && home.from != home.site && !home.from.is_empty()
        };
        if let Some((prefix, home)) = self.by_prefix.iter().find(|(_, home)| is_new(home)) {
            return Some((prefix.clone(), home.time));
        }

        // A removal hands keys over to the home of a shorter prefix, which confirms it with a higher epoch.
        self.removed.iter().find_map(|(prefix, removal)| {
            let (shorter, home) = self.of_key(prefix)?;
            let is_new = removal.epoch >= home.epoch
                && !removal.from.is_empty()
                && removal.from != home.site;
            (is_new && home.site == me.as_str()).then(|| (shorter.to_vec(), removal.time))
        })
    }
}

impl Store {
    /// Makes a site the home of all keys with a prefix. With an empty name, every site decides for itself.
    ///
    /// A planned move is written by the current home, which stops deciding for the prefix at once. A `forced` move
    /// can be written by any site, and the previous home does not know of it yet.
    pub fn set_home(&mut self, prefix: &[u8], site: &str, forced: bool) {
        let from = if forced {
            String::new()
        } else {
            self.id().node.to_string()
        };
        self.move_home(prefix, site, from, self.now);
    }

    /// Removes the home of a prefix, as [`Store::set_home`] moves it. The next shorter prefix takes over.
    pub(crate) fn remove_home(&mut self, prefix: &[u8], forced: bool) {
        self.set_home(prefix, REMOVED, forced);
    }

    /// Chooses the mode of the keys with a prefix, or lets the next shorter prefix apply.
    pub fn set_mode(&mut self, prefix: &[u8], mode: Option<Mode>) {
        let epoch = self
            .homes
            .choices
            .get(prefix)
            .map_or(0, |choice| choice.epoch)
            + 1;
        self.change_metadata(&Change::Mode {
            prefix: Bytes::new(prefix),
            choice: ModeChoice { epoch, mode },
        });
    }

    /// Returns a key in the mode `strong`, of any database. It may have to look at all names.
    pub fn any_strong_key(&self) -> Option<&[u8]> {
        self.keys
            .table()
            .iter()
            .map(|(name, _)| name)
            .find(|name| {
                self.homes.mode_of(name) == Mode::Strong && *name != RESERVED && self.has(name)
            })
            .map(key_at)
    }

    /// Returns the prefixes that wait for an elected home, in order.
    pub fn awaited_elections(&self) -> Vec<(Vec<u8>, AwaitedElection)> {
        let read = |(field, value): (Vec<u8>, Vec<u8>)| {
            let reason = if value == AwaitedElection::First.value() {
                AwaitedElection::First
            } else {
                AwaitedElection::Suspended
            };
            (field[elections::FIELD.len()..].to_vec(), reason)
        };
        let mut all: Vec<_> = self
            .reserved_fields(elections::FIELD)
            .into_iter()
            .map(read)
            .collect();
        all.sort();
        all
    }

    /// Reads from the reserved key whether any prefix waits for an elected home.
    pub(super) fn read_awaited_elections(&mut self) {
        let is_awaited = |(field, _): (&[u8], _)| field.starts_with(elections::FIELD);
        let is_active = self.reserved_pairs().any(is_awaited);
        self.homes.interim.set_active(is_active);
    }

    /// Makes a prefix wait for an elected home, or ends that with `None`.
    pub fn set_awaited_election(&mut self, prefix: &[u8], reason: Option<AwaitedElection>) {
        let field = [elections::FIELD, prefix].concat();
        match reason {
            Some(reason) => self.write_reserved(&field, reason.value()),
            None => self.remove_reserved(&field),
        }
    }

    /// Moves a home from this site to another, as [`Store::set_home`] does without force. The move records `time` as
    /// the home's clock, which this site's own clock may not have reached yet.
    pub fn pass_home(&mut self, prefix: &[u8], site: &str, time: u64) {
        self.move_home(prefix, site, self.id().node.to_string(), time);
    }

    /// Writes a move. `from` is the previous home, or empty if the move is forced. `time` is the clock of that home.
    fn move_home(&mut self, prefix: &[u8], site: &str, from: String, time: u64) {
        // A home that has lost its move in a power cut would decide beside its successor.
        self.homes.interim.record_decision();

        let is_forced = from.is_empty();
        let group_directory = elected_directory(self);
        let home = Home {
            epoch: self.homes.epoch() + 1,
            site: site.to_owned(),
            from,
            time,
            lag: self.lag,
        };
        self.change_metadata(&Change::Home {
            prefix: Bytes::new(prefix),
            home,
        });

        if let Some(directory) = group_directory.filter(|_| !self.homes.has_elected) {
            name_heir(self, directory, site);
        }
        if is_forced {
            self.homes.record_forced(prefix, self.id(), Forced::Here);
        }
        self.homes.has_handed_to_group |= self
            .homes
            .of_key(prefix)
            .is_some_and(|(_, home)| home.site == ELECTED);
    }

    /// Returns a prefix that another site has handed to this one, with the previous home's clock at the move. It is
    /// returned until this site confirms it by a move to itself.
    pub fn unconfirmed_handover(&self) -> Option<(Vec<u8>, u64)> {
        self.homes.unconfirmed_handover(self.id().node)
    }

    /// Restores the lag that this home's clock had before its restart. Returns true if there is
    /// one.
    pub fn restore_lag(&mut self) -> bool {
        let me = self.id().node;
        let mine = self
            .homes
            .all()
            .values()
            .filter(|home| home.site == me.as_str() && home.from == home.site);
        self.lag = mine.map(|home| home.lag).max().unwrap_or(0);
        self.lag > 0
    }

    /// Extends the TTLs of the locks whose home is this site by the lag of its clock, and sets the lag to 0. Returns
    /// false, and changes nothing, if there are too many locks. It looks at all keys with a TTL.
    pub fn end_lag(&mut self) -> bool {
        let Some(names) = locks_to_prolong(self, &[self]) else {
            return false;
        };
        for name in names {
            prolong(self, &name);
        }
        self.set_lag(0);
        true
    }

    /// Returns true if `site` is this site, the elected home, the leader of the elected home, or a linked
    /// site.
    pub fn is_present(&self, site: &str) -> bool {
        let is_leader = self
            .draft
            .leader()
            .is_some_and(|leader| site == leader.as_str());
        site == self.id().node.as_str()
            || site == ELECTED
            || is_leader
            || self.peers.linked().contains(site)
    }

    /// Writes the `reply` to an incarnation's request as a change. That incarnation already has the results of all
    /// its requests before the number `before`.
    pub fn answer(&mut self, incarnation: ReplicaId, number: u64, before: u64, reply: &[u8]) {
        self.change_metadata(&Change::Result {
            incarnation,
            number,
            before,
            reply: Bytes::new(reply),
        });
    }

    /// Appends and applies a change of homes, modes, series, results or the Raft group. These bypass the keyspace.
    pub(super) fn change_metadata(&mut self, change: &Change<'_>) {
        self.append(change);
        self.apply_metadata(change, self.format);
    }

    /// Applies a change of homes, modes, series, results or the Raft group, written in `format`. Returns false for
    /// others.
    pub(super) fn apply_metadata(&mut self, change: &Change<'_>, format: u8) -> bool {
        let me = self.id();
        let is_metadata =
            self.homes.apply(change, format, me) || self.answers.record(change, me, self.now);
        if is_metadata {
            self.draft_sync.on_metadata_change();
        }
        is_metadata
    }

    /// Returns the high bits for the time of a key's next write: the home's epoch during a decision, and 0
    /// otherwise. It is also 0 for a key without a home or in the mode `local`. A write with an epoch beats concurrent
    /// plain writes, and has a fencing token.
    ///
    /// This first writes a new series of tokens if one is needed.
    pub(crate) fn prepare_rank(&mut self, key: &[u8]) -> u64 {
        if !self.homes.is_deciding() {
            return 0;
        }
        let Some((_, &Home { epoch, .. })) = self.homes.home_of(key) else {
            return 0;
        };
        if self.homes.mode_of(key) == Mode::Local {
            return 0;
        }

        let me = self.id();
        if let Some(token) = self.homes.fences.next_series(&self.history, me, self.now) {
            let from = self.last_number() + 1;
            self.change_metadata(&Change::Series {
                incarnation: me,
                from,
                token,
            });
        }
        epoch.min(MAX_EPOCH) << CLOCK_BITS
    }

    /// Returns the token of a key's string, if a home has decided it. Later decisions have higher tokens.
    pub(crate) fn fencing_token(&self, key: &[u8]) -> Option<u64> {
        let (epoch, dot) = self.decision_of(key)?;
        let token = self
            .homes
            .fences
            .token(self.history.id(dot.incarnation()), dot.number());
        Some(token.unwrap_or_else(|| legacy_token(epoch, self.history.position(dot, self.me))))
    }

    /// Returns true if a decision has written the string under a key, so that it may be a lock.
    pub(crate) fn is_decided(&self, key: &[u8]) -> bool {
        self.decision_of(key).is_some()
    }

    /// Returns the home's epoch and the dot of the string under a key, if a decision has written it.
    fn decision_of(&self, key: &[u8]) -> Option<(u64, Dot)> {
        self.get(key)?.decision(&self.history)
    }
}
