//! The members of a sorted set that is too large for a [block](crate::collections::Block).
//!
//! Most members have one written score, or one incarnation's increments, and fit into a compact [`ScoreEntry`].
//! A member with any other sums also has a [`PackedCounter`], and one with concurrent scores a [`Scalar`].

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

use smallvec::SmallVec;

use crate::causal::{Author, Dot, Incarnation};
use crate::collections::name::Name;
use crate::collections::order::{Order, Scores};
use crate::collections::{OVERHEAD, Slab, Table, memory};
use crate::number::Number;
use crate::types::counter::merge::Increments;
use crate::types::counter::partial_sum::{PackedSum, PartialSum};
use crate::types::scalar_map::{CELLS_AHEAD, MapEntry, ScalarTable, SumAuthors};
use crate::types::string::{PackedCounter, Rule, Scalar, Written, is_seen};

/// The number of members that fill about half a megabyte, the size of a small L2 cache.
const MAX_CACHED: usize = 10_000;

/// The number of packed counters that are allocated together, and that a change of a shared table copies.
const COUNTERS_PER_BLOCK: usize = 256;

#[derive(Clone)]
pub(crate) struct ScoreTable {
    table: Table<ScoreEntry>,
    counters: Slab<PackedCounter, COUNTERS_PER_BLOCK>,
    /// The content of members that have no compact encoding, by cell.
    others: BTreeMap<u32, Scalar>,
    /// The cells of the members that have a score, by score and name.
    order: Order,
    /// Number of members with increments.
    incremented: usize,
    sum_authors: SumAuthors,
}

/// A member in 21 bytes.
#[derive(Clone, Copy)]
pub(crate) enum ScoreEntry {
    /// One written score: its `ZADD` option, the change that wrote it, and the score's little-endian bytes.
    Written(Rule, DotAndTime, [u8; 8]),
    /// The increments of one incarnation.
    Increments(PackedSum),
    /// Any other sums: their cell in [`ScoreTable::counters`], and the cached score.
    Counter([u8; 4], [u8; 8]),
    /// A member whose content is in [`ScoreTable::others`], with its cached score if it has one.
    Other(Option<[u8; 8]>),
}

/// The dot and the time of a write, in 12 bytes. The incarnation has 14 bits, the change number 40, and the time 42,
/// which is enough until 2109.
#[derive(Clone, Copy)]
pub(crate) struct DotAndTime([u8; 12]);

const NUMBER_BITS: u32 = 40;
const TIME_BITS: u32 = 42;

impl DotAndTime {
    /// Returns `None` if a part does not fit.
    fn new(dot: Dot, time: u64) -> Option<Self> {
        let incarnation = u128::from(dot.incarnation()) << (NUMBER_BITS + TIME_BITS);
        let all = incarnation | u128::from(dot.number()) << TIME_BITS | u128::from(time);
        let [bytes @ .., 0, 0, 0, 0] = all.to_le_bytes() else {
            return None;
        };
        (dot.number() >> NUMBER_BITS == 0 && time >> TIME_BITS == 0).then_some(Self(bytes))
    }

    #[expect(
        clippy::cast_possible_truncation,
        reason = "each part is masked or has the last bits"
    )]
    fn parts(self) -> (Dot, u64) {
        let mut bytes = [0; 16];
        bytes[..12].copy_from_slice(&self.0);
        let all = u128::from_le_bytes(bytes);

        let high = (all >> TIME_BITS) as u64;
        let incarnation = (high >> NUMBER_BITS) as Incarnation;
        let number = high & ((1 << NUMBER_BITS) - 1);
        let time = all as u64 & ((1 << TIME_BITS) - 1);
        (Dot::new(incarnation, number), time)
    }

    fn dot(self) -> Dot {
        self.parts().0
    }
}

impl ScoreEntry {
    /// Returns the compact encoding of a member's content, or [`Self::Other`] if it has none.
    fn of(scalar: &Scalar) -> Self {
        if let Some((dot, at, written)) = scalar.one_score()
            && let Some(entry) = Self::of_score(dot, at, written)
        {
            return entry;
        }
        if let Some(&[sum]) = scalar.partials().as_deref() {
            return Self::Increments(sum);
        }
        Self::Other(scalar.score().map(f64::to_le_bytes))
    }

    /// Returns the compact encoding of one written score, if it fits.
    fn of_score(dot: Dot, at: u64, Written { rule, score }: Written) -> Option<Self> {
        Some(Self::Written(
            rule,
            DotAndTime::new(dot, at)?,
            score.to_le_bytes(),
        ))
    }

    /// Returns the content of a member, if the entry has all of it.
    fn to_scalar(self) -> Option<Scalar> {
        match self {
            Self::Written(rule, write, score) => {
                let (dot, at) = write.parts();
                let score = f64::from_le_bytes(score);
                Some(Scalar::of_score(dot, at, Written { rule, score }))
            }
            Self::Increments(increments) => Some(Scalar::of_partials(&[increments])),
            Self::Counter(..) | Self::Other(_) => None,
        }
    }

    #[inline]
    pub(crate) fn score(&self) -> Option<f64> {
        match self {
            Self::Written(.., score) | Self::Counter(_, score) => Some(f64::from_le_bytes(*score)),
            #[expect(clippy::cast_precision_loss, reason = "the sum has 40 bits")]
            Self::Increments(increments) => Some(increments.total() as f64),
            Self::Other(score) => score.map(f64::from_le_bytes),
        }
    }
}

impl Scores for Table<ScoreEntry> {
    #[inline]
    fn score_at(&self, cell: u32) -> f64 {
        self.value_at(cell)
            .and_then(ScoreEntry::score)
            .unwrap_or_default()
    }

    #[inline]
    fn name_at(&self, cell: u32) -> &[u8] {
        self.at(cell).map_or(&[], |(name, _)| name)
    }

    #[inline]
    fn prefetch_at(&self, cell: u32) {
        self.prefetch(cell);
    }

    fn exceed_cache(&self) -> bool {
        self.end() > MAX_CACHED
    }
}

/// Reading.
impl ScoreTable {
    /// Returns the memory of the table, estimated from at most `samples` members.
    pub(super) fn memory(&self, samples: usize) -> usize {
        let scalars = self.others.values().take(samples).map(Scalar::memory);
        let others = memory::of_btree::<(u32, Scalar)>(self.others.len())
            + memory::extrapolate(self.others.len(), scalars);
        let table = self.table.memory(samples, |entry| {
            self.counter(entry).map_or(0, PackedCounter::memory)
        });
        size_of::<Self>() + table + self.counters.memory() + self.order.memory() + others
    }

    pub(super) fn score(&self, member: &[u8]) -> Option<f64> {
        self.table.get(member).and_then(ScoreEntry::score)
    }

    /// Returns the number of members for which `is_before` is true. They must come before all others.
    pub(super) fn count(&self, is_before: &dyn Fn(&[u8], f64) -> bool) -> usize {
        self.order.count(&self.table, is_before)
    }

    /// Returns the rank of a member, counted from 0 at the lowest score. Returns `None` if it has no score.
    pub(super) fn rank(&self, member: &[u8]) -> Option<usize> {
        let cell = self.table.find(member)?;
        self.table
            .value_at(cell)?
            .score()
            .map(|_| self.order.rank(cell, &self.table))
    }

    pub(super) fn range(
        &self,
        ranks: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = (&[u8], f64)> {
        self.order.range(ranks).filter_map(|cell| self.member(cell))
    }

    #[inline]
    fn member(&self, cell: u32) -> Option<(&[u8], f64)> {
        let (name, entry) = self.table.at(cell)?;
        Some((name, entry.score()?))
    }

    fn counter(&self, entry: &ScoreEntry) -> Option<&PackedCounter> {
        let ScoreEntry::Counter(at, _) = entry else {
            return None;
        };
        self.counters.get(u32::from_le_bytes(*at))
    }

    /// Returns the members in a range of cells, and prefetches the counters that follow each.
    fn scan(&self, cells: Range<u32>) -> impl Iterator<Item = (u32, &[u8], &ScoreEntry)> {
        self.table.range(cells).inspect(|(cell, ..)| {
            let ahead = self.table.value_at(cell.wrapping_add(CELLS_AHEAD));
            if let Some(counter) = ahead.and_then(|entry| self.counter(entry)) {
                counter.prefetch();
            }
        })
    }

    /// Returns true if `test` is true for a change that wrote a member. Does not look into [`Self::others`].
    fn entry_has(&self, entry: &ScoreEntry, test: &dyn Fn(Dot) -> bool) -> bool {
        match entry {
            ScoreEntry::Written(_, write, _) => test(write.dot()),
            ScoreEntry::Increments(increments) => test(increments.last()),
            ScoreEntry::Counter(..) => self.counter(entry).is_some_and(|counter| counter.has(test)),
            ScoreEntry::Other(_) => false,
        }
    }

    fn scalar_at(&self, cell: u32) -> Option<Cow<'_, Scalar>> {
        let entry = self.table.value_at(cell)?;
        let own = entry
            .to_scalar()
            .or_else(|| self.counter(entry).map(PackedCounter::to_scalar));
        own.map(Cow::Owned)
            .or_else(|| self.others.get(&cell).map(Cow::Borrowed))
    }

    /// Returns a member that may have increments. Returns `None` if it is missing or one written score, or if no
    /// member has increments.
    pub(super) fn incremented_at(&self, member: &[u8]) -> Option<(&[u8], Cow<'_, Scalar>)> {
        if self.incremented == 0 {
            return None;
        }

        let cell = self.table.find(member)?;
        let (name, entry) = self.table.at(cell)?;
        if matches!(entry, ScoreEntry::Written(..)) {
            None
        } else {
            Some((name, self.scalar_at(cell)?))
        }
    }

    /// Returns true if a member may have several sums whose incarnations pass a test.
    pub(super) fn has_several_sums(
        &self,
        member: &[u8],
        test: impl Fn(Incarnation) -> bool,
    ) -> bool {
        if self.others.is_empty() && self.counters.len() == 0 {
            return false;
        }
        self.table
            .get(member)
            .is_some_and(|entry| match self.counter(entry) {
                Some(counter) => counter.has_several_sums(test),
                None => matches!(entry, ScoreEntry::Other(_)),
            })
    }

    pub(super) fn increments_of(
        &self,
        member: &[u8],
        incarnation: Incarnation,
    ) -> Option<Increments> {
        let cell = self.table.find(member)?;
        match self.table.value_at(cell)? {
            ScoreEntry::Written(..) => None,
            ScoreEntry::Increments(sum) => {
                (sum.incarnation() == incarnation && !sum.is_folded()).then(|| sum.partial().into())
            }
            entry @ ScoreEntry::Counter(..) => self.counter(entry)?.increments_of(incarnation),
            ScoreEntry::Other(_) => self.others.get(&cell)?.increments_of(incarnation).cloned(),
        }
    }
}

/// Changes.
impl ScoreTable {
    /// Replaces an entry, and moves the member to its rank in the order.
    fn set(&mut self, cell: u32, new: ScoreEntry) {
        let Some(old) = self.table.value_at(cell) else {
            return;
        };
        let old_score = old.score();
        let new_score = new.score();
        let moves = old_score != new_score;

        if moves && old_score.is_some() {
            self.order.remove(cell, &self.table);
        }
        if let Some(entry) = self.table.at_mut(cell) {
            *entry = new;
        }
        if moves && new_score.is_some() {
            self.order.insert(cell, &self.table);
        }
    }

    /// Applies an increment on the fast path: it continues a sum of a packed counter, or its total is a small integer and
    /// the member's only content. Otherwise returns `None` and changes nothing.
    pub(super) fn increment(
        &mut self,
        member: &[u8],
        total: &Number,
        by: &Number,
        dot: Dot,
    ) -> Option<()> {
        let cell = self.table.find(member);
        if let Some(cell) = cell
            && let Some(&ScoreEntry::Counter(at, _)) = self.table.value_at(cell)
        {
            let counter = self.counters.get_mut(u32::from_le_bytes(at))?;
            counter.increment(dot, total, by)?;
            let score = counter.score().to_le_bytes();
            self.set(cell, ScoreEntry::Counter(at, score));
            return Some(());
        }

        let total = total.as_integer()?;
        let by = by.as_integer()?;
        let first = match cell.and_then(|cell| self.table.value_at(cell)) {
            None if total == by => dot.number(),
            // The guard fails if the author has begun to count from 0 again, or if the change is replayed after a
            // restart.
            Some(ScoreEntry::Increments(sum))
                if sum.incarnation() == dot.incarnation()
                    && sum.last() < dot
                    && (total != by || sum.total() == 0) =>
            {
                sum.partial().first
            }
            _ => return None,
        };

        let entry = ScoreEntry::Increments(PackedSum::new(PartialSum {
            first,
            last: dot,
            total,
        })?);
        self.incremented += usize::from(cell.is_none());
        self.sum_authors.add(dot.incarnation());
        let cell = cell.unwrap_or_else(|| self.table.insert(member, ScoreEntry::Other(None)));
        self.set(cell, entry);
        Some(())
    }

    /// Writes a score. Most often it replaces one that the author had seen, or there is none.
    pub(super) fn write(
        &mut self,
        author: &Author<'_>,
        time: u64,
        written: Written,
        member: &[u8],
    ) {
        let cell = self
            .table
            .find_or_insert(member, || ScoreEntry::Other(None));
        let is_simple = match self.table.value_at(cell) {
            Some(ScoreEntry::Written(_, write, _)) => is_seen(author, write.dot()),
            Some(ScoreEntry::Other(None)) => !self.others.contains_key(&cell),
            _ => false,
        };

        match ScoreEntry::of_score(author.dot, time, written) {
            Some(entry) if is_simple => self.set(cell, entry),
            _ => self.change_at(cell, |scalar| {
                scalar.write(author, time, &written.to_bytes(), &[]);
            }),
        }
    }

    /// Removes the content of a member that the author had seen. Usually that is its only written score.
    pub(super) fn remove(&mut self, author: &Author<'_>, member: &[u8]) {
        let Some(cell) = self.table.find(member) else {
            return;
        };
        match self.table.value_at(cell) {
            Some(ScoreEntry::Written(_, write, _)) if is_seen(author, write.dot()) => {
                self.set(cell, ScoreEntry::Other(None));
                self.table.remove(cell);
            }
            _ => self.change_at(cell, |scalar| scalar.clear(author, &[])),
        }
    }

    /// Removes everything that the author had seen. Usually that is everything, which is fast.
    pub(super) fn clear(&mut self, author: &Author<'_>) {
        if self.has(&|dot| !author.has_seen(dot)) {
            self.change_all(|_, scalar| scalar.clear(author, &[]));
        } else {
            self.table.clear();
            self.order = Order::default();
            self.incremented = 0;
            self.counters = Slab::default();
            self.others.clear();
        }
    }

    /// Changes the member at a cell, and removes it if it becomes empty.
    fn change_at(&mut self, cell: u32, change: impl FnOnce(&mut Scalar)) {
        let mut scalar = match self.table.value_at(cell) {
            None => return,
            Some(ScoreEntry::Counter(at, _)) => {
                self.counters.take(u32::from_le_bytes(*at)).to_scalar()
            }
            Some(entry) => entry
                .to_scalar()
                .or_else(|| self.others.remove(&cell))
                .unwrap_or_default(),
        };

        let had_increments = scalar.has_increments();
        change(&mut scalar);
        self.incremented =
            self.incremented + usize::from(scalar.has_increments()) - usize::from(had_increments);
        self.sum_authors.add_all(&scalar);
        self.put(cell, scalar);
    }

    /// Stores a member's content in its smallest encoding.
    fn put(&mut self, cell: u32, scalar: Scalar) {
        let mut entry = ScoreEntry::of(&scalar);
        if let ScoreEntry::Other(Some(score)) = entry
            && let Some(counter) = PackedCounter::of(&scalar)
        {
            entry = ScoreEntry::Counter(self.counters.insert(counter).to_le_bytes(), score);
        }

        self.set(cell, entry);
        if scalar.is_empty() {
            self.table.remove(cell);
        } else if matches!(entry, ScoreEntry::Other(_)) {
            self.others.insert(cell, scalar);
        }
    }
}

impl ScalarTable for ScoreTable {
    type Entry = (Name, ScoreEntry);

    fn share(&mut self) {
        self.table.share();
        self.counters.share();
        self.order.share();
    }

    fn table(&self) -> Option<&Table<ScoreEntry>> {
        Some(&self.table)
    }

    fn len(&self) -> usize {
        self.order.len()
    }

    fn has_increments(&self) -> bool {
        self.incremented > 0
    }

    fn sum_authors(&self) -> SumAuthors {
        self.sum_authors
    }

    fn scalar(&self, member: &[u8]) -> Option<Cow<'_, Scalar>> {
        self.scalar_at(self.table.find(member)?)
    }

    fn new(seed: u64) -> Self {
        Self {
            table: Table::new(seed),
            counters: Slab::default(),
            others: BTreeMap::new(),
            order: Order::default(),
            incremented: 0,
            sum_authors: SumAuthors::default(),
        }
    }

    fn scalars(&self, cells: Range<u32>) -> impl Iterator<Item = MapEntry<'_>> {
        self.table
            .range(cells)
            .filter_map(|(cell, name, _)| Some((name.into(), self.scalar_at(cell)?)))
    }

    fn scalars_with(&self, test: &dyn Fn(Dot) -> bool) -> impl Iterator<Item = MapEntry<'_>> {
        let members = self
            .scan(0..u32::MAX)
            .filter(|(cell, _, entry)| match entry {
                ScoreEntry::Other(_) => self.others.get(cell).is_some_and(|it| it.has(test)),
                _ => self.entry_has(entry, test),
            });
        members.filter_map(|(cell, name, _)| Some((name.into(), self.scalar_at(cell)?)))
    }

    fn visit_latest_sums(&self, cells: Range<u32>, mut visit: impl FnMut(&[u8], Dot, &Number)) {
        for (cell, name, entry) in self.scan(cells) {
            let mut visit = |last, total: &Number| visit(name, last, total);
            match entry {
                ScoreEntry::Increments(sum) if !sum.is_folded() => {
                    visit(sum.last(), &sum.total().into());
                }
                ScoreEntry::Counter(..) if let Some(counter) = self.counter(entry) => {
                    counter.visit_latest_sums(visit);
                }
                ScoreEntry::Other(_) if let Some(scalar) = self.others.get(&cell) => {
                    scalar.visit_latest_sums(visit);
                }
                _ => {}
            }
        }
    }

    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        self.table.iter().any(|(_, it)| self.entry_has(it, test))
            || self.others.values().any(|scalar| scalar.has(test))
    }

    fn size_at(&self, cell: u32) -> usize {
        let size = self.others.get(&cell).map_or(OVERHEAD, Scalar::size);
        self.table.at(cell).map_or(0, |(name, entry)| {
            OVERHEAD + name.len() + self.counter(entry).map_or(size, PackedCounter::size)
        })
    }

    fn change(&mut self, member: &[u8], change: impl FnOnce(&mut Scalar)) -> Result<(), Scalar> {
        let cell = self
            .table
            .find_or_insert(member, || ScoreEntry::Other(None));
        self.change_at(cell, change);
        Ok(())
    }

    fn change_all(&mut self, mut change: impl FnMut(&[u8], &mut Scalar)) {
        for cell in 0..u32::try_from(self.table.end()).unwrap_or(u32::MAX) {
            if let Some((name, _)) = self.table.at(cell) {
                let name = SmallVec::<[u8; 64]>::from_slice(name);
                self.change_at(cell, |scalar| change(&name, scalar));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_scores_are_small_and_round_trip() {
        let written = Written {
            rule: Rule::Greater,
            score: -0.1,
        };
        for (incarnation, number, time) in [
            (0, 1, 0),
            ((1 << 14) - 1, (1 << NUMBER_BITS) - 1, (1 << TIME_BITS) - 1),
        ] {
            let dot = Dot::new(incarnation, number);
            let scalar = ScoreEntry::of_score(dot, time, written)
                .and_then(ScoreEntry::to_scalar)
                .unwrap();
            assert_eq!(scalar.one_score(), Some((dot, time, written)));
        }
        for (incarnation, number, time) in [
            (1 << 14, 1, 0),
            (0, 1 << NUMBER_BITS, 0),
            (0, 1, 1 << TIME_BITS),
        ] {
            assert!(ScoreEntry::of_score(Dot::new(incarnation, number), time, written).is_none());
        }
        assert_eq!(size_of::<ScoreEntry>(), 21);
    }
}
