//! The races that a site has found, by kind and key prefix, in bounded memory.
//!
//! The first prefixes stay in the list. Later prefixes replace each other, so the operator still sees recent races.
//!
//! These prefixes are guessed from the keys, and can contain a user's name. Metrics need no login, so they have counts
//! of their own, by the prefixes that an operator has configured.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use quipu_crdt::NodeName;

use super::prefix::guess_prefix;
use crate::store::HomeMap;

/// The number of prefixes of each kind that stay listed until a reset.
const MAX_PERMANENT: usize = 16;

/// The maximum number of prefixes of each kind. A new one replaces the least recent that is not permanent.
const MAX_PREFIXES: usize = 48;

/// The maximum length of an example's key and of its member, in bytes.
const MAX_EXAMPLE_LEN: usize = 128;

/// The way in which the replies of two concurrent writes contradict each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RaceKind {
    /// Each site added or removed a member, and replied with a count that lacks the other's change.
    Count,
    /// Both sites added the same member, field, bit or key, and replied that it was new.
    Add,
    /// Both sites removed the same member, field, element or counter, and replied that it was there.
    Remove,
    /// Both sites replaced a string, and neither replied with the other's value.
    Swap,
    /// One site deleted a value, and a conditional write or a decrement of the other one has brought it back.
    Revive,
    /// A TTL arrived too late. Expired content stays or returns, or a write just after the expiry time is lost.
    Expiry,
    /// Concurrent changes of parts of a string were not merged exactly.
    Edit,
    /// A transaction ran although a site had written a key that it watched.
    Watch,
    /// A merge of snapshots has brought back increments that one site had removed.
    Merge,
    /// Both sites deleted a key, and replied that it was there. Or one deleted a number that the other incremented.
    Delete,
    /// Both sites incremented a number, and replied with a sum that lacks the other's increment.
    Increment,
    /// Both sites pushed to a list or appended to a string, and replied with a length that lacks the other's elements.
    Push,
    /// The sites wrote different values, and one is lost although the other's author had not seen it.
    Overwrite,
}

impl RaceKind {
    /// All kinds, beginning with those that are most likely to do harm.
    pub const ALL: [Self; 13] = [
        Self::Count,
        Self::Add,
        Self::Remove,
        Self::Swap,
        Self::Revive,
        Self::Expiry,
        Self::Edit,
        Self::Watch,
        Self::Merge,
        Self::Delete,
        Self::Increment,
        Self::Push,
        Self::Overwrite,
    ];

    /// Returns the name in replies and metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Count => "count",
            Self::Add => "add",
            Self::Remove => "remove",
            Self::Swap => "swap",
            Self::Revive => "revive",
            Self::Expiry => "expiry",
            Self::Edit => "edit",
            Self::Watch => "watch",
            Self::Merge => "merge",
            Self::Delete => "delete",
            Self::Increment => "increment",
            Self::Push => "push",
            Self::Overwrite => "overwrite",
        }
    }

    /// Returns true if most applications ignore the replies that contradict each other.
    pub const fn is_usually_harmless(self) -> bool {
        matches!(
            self,
            Self::Delete | Self::Increment | Self::Push | Self::Overwrite
        )
    }
}

impl fmt::Display for RaceKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The error for a name that is not a [`RaceKind`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnknownRaceKind;

impl fmt::Display for UnknownRaceKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("unknown kind of race")
    }
}

impl std::error::Error for UnknownRaceKind {}

impl FromStr for RaceKind {
    type Err = UnknownRaceKind;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Self::ALL
            .into_iter()
            .find(|kind| kind.name() == name)
            .ok_or(UnknownRaceKind)
    }
}

/// The races of one kind on the keys with one prefix, with the latest as an example.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Race {
    /// The kind.
    pub kind: RaceKind,
    /// The beginning of the keys, without ids. It has no control characters, and can be empty.
    pub prefix: String,
    /// The number of received writes that have raced with a write of this site.
    pub count: u64,
    /// The example's key, shortened to 128 bytes.
    pub key: Vec<u8>,
    /// The member or field that both sites wrote, shortened to 128 bytes. Empty if there is none.
    pub member: Vec<u8>,
    /// The other site of the example.
    pub site: NodeName,
    /// The time at which the example was found, in milliseconds since 1970.
    pub time: u64,
}

/// One occurrence of a race, before it is added to the [`Race`] of its kind and prefix.
pub(super) struct Sighting<'a> {
    pub(super) kind: RaceKind,
    pub(super) key: &'a [u8],
    pub(super) member: Option<&'a [u8]>,
    pub(super) site: NodeName,
    pub(super) time: u64,
}

/// The races since the start or the latest reset.
#[derive(Default)]
pub struct RaceTally {
    /// The prefixes of each kind. Kinds do not share a list, so harmless races displace no others.
    lists: [Vec<Race>; RaceKind::ALL.len()],
    /// The counts of each kind by configured prefix, for at most [`MAX_PREFIXES`] of these.
    configured: [BTreeMap<String, u64>; RaceKind::ALL.len()],
    totals: [u64; RaceKind::ALL.len()],
    unchecked: u64,
}

impl RaceTally {
    /// Forgets all races.
    pub fn reset(&mut self) {
        *self = Self::default();
    }

    /// Counts a race, and makes it the example of its kind and prefix.
    pub(super) fn add(&mut self, sighting: &Sighting<'_>, homes: &HomeMap) {
        let Sighting {
            kind,
            key,
            member,
            site,
            time,
        } = *sighting;
        self.totals[kind as usize] += 1;
        self.count_for_metrics(kind, key, homes);

        let list = &mut self.lists[kind as usize];
        let prefix = guess_prefix(key);
        let known = list.iter().position(|race| race.prefix == prefix);
        let at = known.unwrap_or_else(|| {
            if list.len() == MAX_PREFIXES {
                let oldest = (MAX_PERMANENT..MAX_PREFIXES).min_by_key(|at| list[*at].time);
                list.remove(oldest.unwrap_or(MAX_PERMANENT));
            }
            list.push(Race {
                kind,
                prefix: prefix.to_owned(),
                count: 0,
                key: vec![],
                member: vec![],
                site,
                time,
            });
            list.len() - 1
        });

        let race = &mut list[at];
        race.count += 1;
        race.site = site;
        race.time = time;
        let member = member.unwrap_or_default();
        key[..key.len().min(MAX_EXAMPLE_LEN)].clone_into(&mut race.key);
        member[..member.len().min(MAX_EXAMPLE_LEN)].clone_into(&mut race.member);
    }

    /// Counts a race for the longest prefix of its key that has a mode or a home, if there is one.
    fn count_for_metrics(&mut self, kind: RaceKind, key: &[u8], homes: &HomeMap) {
        let prefixes = homes.modes().map(|(prefix, _)| prefix);
        let matching = prefixes.filter(|prefix| !prefix.is_empty() && key.starts_with(prefix));
        let Some(prefix) = matching.last().map(String::from_utf8_lossy) else {
            return;
        };

        let counts = &mut self.configured[kind as usize];
        if let Some(count) = counts.get_mut(&*prefix) {
            *count += 1;
        } else if counts.len() < MAX_PREFIXES {
            counts.insert(prefix.into_owned(), 1);
        }
    }

    /// Returns the numbers of races of a kind by the prefix that was configured for their keys at the time.
    pub fn by_configured_prefix(&self, kind: RaceKind) -> impl Iterator<Item = (&str, u64)> {
        let counts = self.configured[kind as usize].iter();
        counts.map(|(prefix, count)| (prefix.as_str(), *count))
    }

    /// Counts received changes that were not checked.
    pub(super) const fn skip(&mut self, changes: u64) {
        self.unchecked += changes;
    }

    /// Returns the listed prefixes, in the order of [`RaceKind::ALL`].
    pub fn iter(&self) -> impl Iterator<Item = &Race> {
        self.lists.iter().flatten()
    }

    /// Returns the number of races of a kind, including those whose prefix is no longer listed.
    pub const fn total(&self, kind: RaceKind) -> u64 {
        self.totals[kind as usize]
    }

    /// Returns the number of concurrent changes that were not checked, because too many arrived.
    pub const fn unchecked(&self) -> u64 {
        self.unchecked
    }
}
