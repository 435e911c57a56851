//! The shards of a server, by their ranges.

use std::rc::Rc;

use quipu_site::Site;
use quipu_store::SiteNames;

use crate::registry::Outgoing;
use crate::shard::Shard;

/// The shards that a server holds. There is at least one.
pub(crate) struct Shards {
    /// The shard that the server has held longest. It runs commands without keys.
    first: Shard,
    /// The other shards, the oldest first.
    rest: Vec<Shard>,
}

impl Shards {
    /// Returns `None` if there is no shard.
    pub(crate) fn new(mut all: Vec<Shard>) -> Option<Self> {
        if all.is_empty() {
            return None;
        }

        let first = all.remove(0);
        Some(Self { first, rest: all })
    }

    #[inline]
    pub(crate) const fn has_several(&self) -> bool {
        !self.rest.is_empty()
    }

    pub(crate) const fn first(&self) -> &Shard {
        &self.first
    }

    pub(crate) const fn first_mut(&mut self) -> &mut Shard {
        &mut self.first
    }

    #[inline]
    pub(crate) fn get(&self, range: u16) -> Option<&Shard> {
        if self.first.range() == range {
            return Some(&self.first);
        }
        self.rest.iter().find(|shard| shard.range() == range)
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, range: u16) -> Option<&mut Shard> {
        if self.first.range() == range {
            return Some(&mut self.first);
        }
        self.rest.iter_mut().find(|shard| shard.range() == range)
    }

    pub(crate) fn holds(&self, range: u16) -> bool {
        self.get(range).is_some()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Shard> {
        std::iter::once(&self.first).chain(&self.rest)
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Shard> {
        std::iter::once(&mut self.first).chain(&mut self.rest)
    }

    pub(crate) fn sites_mut(&mut self) -> impl Iterator<Item = &mut Site> {
        self.iter_mut().map(|shard| shard.host.site_mut())
    }

    /// Holds an output with published messages until the changes of all shards so far are durable.
    pub(crate) fn hold_messages(&mut self, outgoing: &Rc<Outgoing>) {
        for shard in self.iter_mut() {
            if let Some(dependency) = shard.host.dependency_of_messages() {
                outgoing.hold();
                shard.host.hold(Rc::clone(outgoing), dependency);
                shard.request_commit();
            }
        }
    }

    pub(crate) fn sum(&self, number: impl Fn(&Shard) -> u64) -> u64 {
        self.iter().map(number).sum()
    }

    /// Returns the time of the oldest among the shards' last successful saves, in seconds since 1970.
    pub(crate) fn last_save(&self) -> u64 {
        self.iter()
            .map(|shard| shard.saves.last())
            .min()
            .unwrap_or(0)
    }

    /// Returns the full names of the sites whose names are too long for a `NodeName`. Text for operators shows them in
    /// place of their hashes.
    pub(crate) fn long_names(&self) -> SiteNames {
        let mut names = self.first().logger.long_names();
        for shard in self.iter() {
            shard.host.site().collect_long_names(&mut names);
        }
        names
    }

    /// Returns the ranges of all shards, ascending.
    pub(crate) fn ranges(&self) -> Vec<u16> {
        let mut ranges: Vec<u16> = self.iter().map(Shard::range).collect();
        ranges.sort_unstable();
        ranges
    }

    pub(crate) fn add(&mut self, shard: Shard) {
        self.rest.push(shard);
    }

    /// Removes a shard, unless it is the only one.
    pub(crate) fn remove(&mut self, range: u16) {
        if self.first.range() == range && self.has_several() {
            self.first = self.rest.remove(0);
        }
        self.rest.retain(|shard| shard.range() != range);
    }
}
