//! Homes: the sites at which some commands run for all sites.
//!
//! The result of another site's request is a change in the home's frames. It arrives there after everything that the home
//! knew, so no client reads older data than its reply.

mod fences;

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::ReplicaId;
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use super::Store;
use crate::database::key_at;
use crate::types::Change;
use crate::types::string::value::CLOCK_BITS;
use fences::{Doubt, Fences, SERIES};

/// Maximum number of moves that the order of claims can tell apart.
const EPOCHS: u64 = (1 << 13) - 1;

/// The name of the site in a change that removes the home of a prefix. No site can have it.
const REMOVED: &str = "\0";

/// The first format in which the home of a prefix can be removed.
pub(crate) const REMOVALS: u8 = 6;

/// The site that decides about the keys with a prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Home {
    /// The number of moves of homes before, and this one. If two sites have moved a home at the same time, the higher epoch
    /// counts.
    pub epoch: u64,
    /// The name of the site, or an empty one if every site decides by itself.
    pub site: String,
    /// The previous home, if it has agreed to the move. A new home then confirms it with a move to itself.
    from: String,
    /// The previous home's clock.
    time: u64,
    /// The time by which its clock was behind that of its host.
    lag: u64,
}

/// The homes, and the results of requests to them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct Decisions {
    /// The homes by prefix.
    homes: BTreeMap<Vec<u8>, Home>,
    /// The results by the incarnation that asked.
    results: BTreeMap<ReplicaId, Results>,
    /// The removals of homes by prefix. They win over concurrent moves with a lower epoch.
    #[serde(skip)]
    removed: BTreeMap<Vec<u8>, Home>,
    #[serde(skip)]
    fences: Fences,
    /// The latest move by force to this site, until the host takes it.
    #[serde(skip)]
    forced: Option<Forced>,
    /// True if this site is a home.
    #[serde(skip)]
    has_own: bool,
    /// New results of this incarnation's requests.
    #[serde(skip)]
    new: Vec<(u64, Vec<u8>)>,
    /// True if another site is a home.
    #[serde(skip)]
    has_others: bool,
    /// True if some homes are not those of all keys.
    #[serde(skip)]
    has_prefixes: bool,
    /// True while a home decides: the strings that it writes can be locks.
    #[serde(skip)]
    pub(crate) are_made: bool,
    /// The other sites that are linked.
    #[serde(skip)]
    pub(crate) linked: BTreeSet<String>,
}

/// The site at which an operator has forced a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Forced {
    /// Another site.
    Elsewhere,
    /// This site.
    Here,
}

/// The results of one incarnation's requests.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Results {
    /// No request before this number is open.
    before: u64,
    /// The first and last numbers of later requests that have a result. A client can wait for long while others get theirs, so
    /// these are ranges.
    answered: BTreeMap<u64, u64>,
}

impl Results {
    fn has(&self, number: u64) -> bool {
        let range = self.answered.range(..=number).next_back();
        number < self.before || range.is_some_and(|(_, last)| *last >= number)
    }

    fn add(&mut self, number: u64, before: u64) {
        self.before = self.before.max(before);
        if !self.has(number) {
            let previous = self.answered.range(..number).next_back().filter(|(_, last)| **last + 1 == number);
            let first = previous.map_or(number, |(first, _)| *first);
            let last = self.answered.remove(&(number + 1)).unwrap_or(number);
            self.answered.insert(first, last);
        }
        while let Some(range) = self.answered.first_entry()
            && *range.get() < self.before
        {
            range.remove();
        }
    }
}

impl Decisions {
    /// Notes a change of homes, a series or a result, which was written in `format`. Returns false for any other change.
    pub(crate) fn note(&mut self, change: &Change<'_>, format: u8, me: ReplicaId) -> bool {
        match change {
            Change::Home { prefix, home } => self.note_home(prefix, home, format, me),
            Change::Series { incarnation, from, token } => {
                self.fences.add(*incarnation, *from, *token);
                if incarnation.node == me.node && *incarnation != me {
                    self.fences.inherit();
                } else if !self.homes.values().any(|home| home.site == incarnation.node.as_str()) {
                    // A site that was replaced by force has gone on deciding.
                    self.fences.doubt(Doubt::LostTail);
                }
            }
            Change::Result { incarnation, number, before, reply } => {
                // Requests of earlier incarnations are never repeated.
                self.results.retain(|known, _| known.node != incarnation.node || known == incarnation);
                self.results.entry(*incarnation).or_default().add(*number, *before);
                if *incarnation == me {
                    self.new.push((*number, reply.to_vec()));
                }
            }
            _ => return false,
        }
        true
    }

    fn note_home(&mut self, prefix: &[u8], home: &Home, format: u8, me: ReplicaId) {
        if format < SERIES {
            self.fences.old_epoch = self.fences.old_epoch.max(home.epoch);
        }
        self.fences.doubt(if home.from.is_empty() { Doubt::LostSeries } else { Doubt::Moved });
        if self.homes.get(prefix).or_else(|| self.removed.get(prefix)) >= Some(home) {
            return;
        }
        let (old, new) = match &*home.site {
            REMOVED => (&mut self.homes, &mut self.removed),
            _ => (&mut self.removed, &mut self.homes),
        };
        old.remove(prefix);
        new.insert(prefix.to_vec(), home.clone());
        self.find_others(me);
        if home.from.is_empty() && self.is_home_of(prefix, me) {
            self.forced = self.forced.max(Some(Forced::Elsewhere));
        }
    }

    /// Adds the homes, series and results of another store.
    pub(crate) fn merge(&mut self, other: Self, me: ReplicaId) {
        for (prefix, home) in other.homes.iter().chain(&other.removed) {
            self.note_home(prefix, home, SERIES, me);
        }
        self.fences.merge(other.fences);
        for (incarnation, results) in other.results {
            let known = self.results.entry(incarnation).or_default();
            known.before = known.before.max(results.before);
            results
                .answered
                .into_iter()
                .flat_map(|(first, last)| first..=last)
                .for_each(|number| known.add(number, 0));
        }
    }

    fn home_of(&self, key: &[u8]) -> Option<(&[u8], &Home)> {
        // Of the prefixes of one key, the longest is the last in order.
        let mut homes = self.homes.iter();
        homes.rfind(|(prefix, _)| key.starts_with(prefix)).map(|(prefix, home)| (&prefix[..], home))
    }

    fn is_home_of(&self, key: &[u8], me: ReplicaId) -> bool {
        self.home_of(key).is_some_and(|(_, home)| home.site == me.node.as_str())
    }

    /// Appends what format 6 has added to the head of a snapshot.
    pub(crate) fn extend_head(&self, head: Vec<u8>, format: u8) -> Vec<u8> {
        if format < SERIES {
            return head;
        }
        postcard::to_extend(&(&self.removed, &self.fences), head)
            .expect("a head has no part that cannot be encoded")
    }

    /// Reads that part of a head. Returns the rest, or `None` if the bytes are damaged.
    pub(crate) fn read_head<'a>(&mut self, mut bytes: &'a [u8], format: u8) -> Option<&'a [u8]> {
        if format < SERIES {
            self.fences.old_epoch = self.homes.values().map(|home| home.epoch).max().unwrap_or(0);
        } else {
            ((self.removed, self.fences), bytes) = postcard::take_from_bytes(bytes).ok()?;
        }
        Some(bytes)
    }

    /// Finds out whether another site than that of `me` is a home.
    pub(crate) fn find_others(&mut self, me: ReplicaId) {
        let is_other = |home: &Home| !home.site.is_empty() && home.site != me.node.as_str();
        self.has_others = self.homes.values().any(is_other);
        self.has_own = self.homes.values().any(|home| home.site == me.node.as_str());
        self.has_prefixes = self.homes.keys().any(|prefix| !prefix.is_empty());
    }
}

impl Store {
    /// Lets the store's clock go behind the host's by `lag` milliseconds from now on. It stands still until then.
    pub const fn set_lag(&mut self, lag: u64) {
        self.lag = lag;
    }

    /// Returns the time by which the store's clock is behind the host's, in milliseconds.
    pub const fn lag(&self) -> u64 {
        self.lag
    }

    /// Returns the homes by prefix.
    pub const fn homes(&self) -> &BTreeMap<Vec<u8>, Home> {
        &self.decisions.homes
    }

    /// Returns true if another site is a home.
    #[inline]
    pub const fn has_other_homes(&self) -> bool {
        self.decisions.has_others
    }

    /// Returns true if this site is a home.
    pub const fn is_home(&self) -> bool {
        self.decisions.has_own
    }

    /// Returns true if this site has become a home by force, until [`Store::take_forced`].
    #[inline]
    pub const fn is_forced(&self) -> bool {
        self.decisions.forced.is_some()
    }

    /// Returns the origin of the moves by force to this site since the last call, if there were any.
    pub const fn take_forced(&mut self) -> Option<Forced> {
        self.decisions.forced.take()
    }

    /// Returns true if the store knows a change.
    pub fn knows_change(&self, (incarnation, number): (ReplicaId, u64)) -> bool {
        self.incarnations
            .find(incarnation)
            .is_some_and(|incarnation| self.incarnations.known(incarnation) >= number)
    }

    /// Returns true if some keys have a home of their own. It runs all commands on them.
    #[inline]
    pub const fn has_prefixes(&self) -> bool {
        self.decisions.has_prefixes
    }

    /// Returns the home of a key and its prefix: the longest one that fits. Prefixes hold for all databases.
    pub fn home_of(&self, name: &[u8]) -> Option<(&[u8], &Home)> {
        self.decisions.home_of(key_at(name))
    }

    /// Makes a site the home of all keys with a prefix, or lets every site decide if the name is empty. If this site is the
    /// home, it decides nothing from now on. Otherwise the move is `forced`: the previous home does not know of it yet.
    pub fn set_home(&mut self, prefix: &[u8], site: &str, forced: bool) {
        let from = if forced { String::new() } else { self.id().node.to_string() };
        self.move_home(prefix, site, from, self.now);
    }

    /// Removes the home of a prefix, under the same conditions. The home of the next shorter prefix takes its keys.
    pub(crate) fn remove_home(&mut self, prefix: &[u8], forced: bool) {
        self.set_home(prefix, REMOVED, forced);
    }

    /// Returns the home that takes the keys with a prefix if the home of this prefix is removed.
    pub(crate) fn home_above(&self, prefix: &[u8]) -> Option<&Home> {
        self.decisions.home_of(prefix.split_last()?.1).map(|(_, home)| home)
    }

    /// Passes a home on from this site, which may still wait for the `time` of the home's clock.
    pub fn pass_home(&mut self, prefix: &[u8], site: &str, time: u64) {
        self.move_home(prefix, site, self.id().node.to_string(), time);
    }

    fn move_home(&mut self, prefix: &[u8], site: &str, from: String, time: u64) {
        let is_forced = from.is_empty();
        let home = Home { epoch: self.epoch() + 1, site: site.to_owned(), from, time, lag: self.lag };
        self.decide(&Change::Home { prefix: Bytes::new(prefix), home });
        if is_forced && self.decisions.is_home_of(prefix, self.id()) {
            self.decisions.forced = Some(Forced::Here);
        }
    }

    /// Returns the prefix of a home that another site has moved here and this one has not confirmed, and that site's clock.
    pub fn handed_over(&self) -> Option<(Vec<u8>, u64)> {
        let me = self.id().node;
        let is_new =
            |home: &Home| home.site == me.as_str() && home.from != home.site && !home.from.is_empty();
        if let Some((prefix, home)) = self.decisions.homes.iter().find(|(_, home)| is_new(home)) {
            return Some((prefix.clone(), home.time));
        }
        // A removal hands keys over to the home of a shorter prefix, which confirms it with a higher epoch.
        self.decisions.removed.iter().find_map(|(prefix, removal)| {
            let (shorter, home) = self.decisions.home_of(prefix)?;
            let is_new = removal.epoch >= home.epoch && !removal.from.is_empty() && removal.from != home.site;
            (is_new && home.site == me.as_str()).then(|| (shorter.to_vec(), removal.time))
        })
    }

    /// Lets the clock of a home go behind the host's as before its restart. Returns true if it does.
    pub fn restore_lag(&mut self) -> bool {
        let me = self.id().node;
        let mine =
            self.decisions.homes.values().filter(|home| home.site == me.as_str() && home.from == home.site);
        self.lag = mine.map(|home| home.lag).max().unwrap_or(0);
        self.lag > 0
    }

    /// Returns the number of moves of homes.
    pub fn epoch(&self) -> u64 {
        let Decisions { homes, removed, .. } = &self.decisions;
        homes.values().chain(removed.values()).map(|home| home.epoch).max().unwrap_or(0)
    }

    /// Notes whether another site is linked. Only linked ones become homes without force.
    pub fn note_linked(&mut self, site: &str, is_linked: bool) {
        if is_linked {
            self.decisions.linked.insert(site.to_owned());
        } else {
            self.decisions.linked.remove(site);
        }
    }

    /// Returns the names of the linked sites.
    pub(crate) fn linked_sites(&self) -> impl Iterator<Item = &String> {
        self.decisions.linked.iter()
    }

    /// Returns true if a site is this one, or linked.
    pub(crate) fn is_present(&self, site: &str) -> bool {
        site == self.id().node.as_str() || self.decisions.linked.contains(site)
    }

    /// Returns true if the request of an incarnation has a result, or needs none any more.
    pub fn is_answered(&self, incarnation: ReplicaId, number: u64) -> bool {
        self.decisions.results.get(&incarnation).is_some_and(|results| results.has(number))
    }

    /// Adds the result of a request. The incarnation that asked has the results of all its requests before the number `before`.
    pub fn answer(&mut self, incarnation: ReplicaId, number: u64, before: u64, reply: &[u8]) {
        self.decide(&Change::Result { incarnation, number, before, reply: Bytes::new(reply) });
    }

    /// Takes the new results of this incarnation's requests, each with its number.
    pub fn take_results(&mut self) -> Vec<(u64, Vec<u8>)> {
        std::mem::take(&mut self.decisions.new)
    }

    /// Returns true if there are new results of this incarnation's requests.
    pub const fn has_results(&self) -> bool {
        !self.decisions.new.is_empty()
    }

    fn decide(&mut self, change: &Change<'_>) {
        self.append(change);
        let me = self.id();
        self.decisions.note(change, self.format, me);
    }

    /// Replaces the content of a key with a string that the home has decided. It beats concurrent values, and among these the
    /// higher epoch counts.
    pub(crate) fn claim(&mut self, key: &[u8], value: &[u8], keeps_expiry: bool) {
        let before = std::mem::replace(&mut self.decisions.are_made, true);
        self.write(key, value, keeps_expiry);
        self.decisions.are_made = before;
    }

    /// Returns the rank of what is written next under a key: more than 0 if its home decides. The write then has a fencing token.
    pub(crate) fn rank(&mut self, key: &[u8]) -> u64 {
        if !self.decisions.are_made {
            return 0;
        }
        let home = self.home_of(key).filter(|(_, home)| !home.site.is_empty());
        let Some(epoch) = home.map(|(_, home)| home.epoch) else { return 0 };
        self.prepare_fence();
        epoch.min(EPOCHS) << CLOCK_BITS
    }
}

#[cfg(test)]
mod tests;
