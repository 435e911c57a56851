//! The shards of a server, by their ranges.

use quipu_site::Site;
use quipu_store::SiteNames;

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
        (!all.is_empty()).then(|| Self {
            first: all.remove(0),
            rest: all,
        })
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
        let has_range = |shard: &&Shard| shard.range() == range;
        Some(&self.first)
            .filter(has_range)
            .or_else(|| self.rest.iter().find(has_range))
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, range: u16) -> Option<&mut Shard> {
        let has_range = |shard: &&mut Shard| shard.range() == range;
        Some(&mut self.first)
            .filter(has_range)
            .or_else(|| self.rest.iter_mut().find(has_range))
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
        self.iter_mut().map(|shard| &mut shard.site)
    }

    pub(crate) fn sum(&self, number: impl Fn(&Shard) -> u64) -> u64 {
        self.iter().map(number).sum()
    }

    /// Returns the names of sites that operators must see in place of their hashes.
    pub(crate) fn long_names(&self) -> SiteNames {
        let mut names = SiteNames::default();
        self.iter()
            .for_each(|shard| shard.site.collect_long_names(&mut names));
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

    pub(crate) fn remove(&mut self, range: u16) {
        if self.first.range() == range && self.has_several() {
            self.first = self.rest.remove(0);
        }
        self.rest.retain(|shard| shard.range() != range);
    }
}
