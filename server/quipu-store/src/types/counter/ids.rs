//! The ids that deduplicate increments, so that each event is counted exactly once.
//!
//! `QUIPU.INCRBY` makes an ordinary increment of a counter. Its id is remembered beside the counter, and a
//! known id does not count again. Two sites can count the same id concurrently. All sites then
//! exclude the same increments from the sum:
//!
//! - Of several increments with one id, only the one with the lowest replica id counts.
//! - If one of them has been removed, none counts: the event was part of the removed value.
//! - If one of them is the [cancellation](cancellation_of) of a stock's sale, the others do not count.
//!
//! Ids outlive the removal or expiry of the counter. They are forgotten once their retention time
//! is over and every other site has seen them, so that no concurrent duplicate can still arrive. Forgetting
//! does not change the sum, so each site does it independently.
//!
//! A counter does not store single increments. It stores *sums*, each of consecutive increments of one incarnation. So
//! a duplicate stays in its sum. It is listed here as *excluded*, and reads subtract it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use super::retention::IdBudget;
use crate::causal::{Author, Dot, History, Incarnation, Sides};
use crate::collections::memory;
use crate::collections::{Container, OVERHEAD, Table};
use crate::number::Number;
use crate::types::change::FieldSum;
use crate::types::string::record_latest;
use crate::types::{ApplyContext, Part};

/// Maximum number of ids in the [compact encoding](super::few_ids), which is searched linearly.
pub(super) const MAX_FEW_IDS: usize = 64;

/// The memory of an id in that encoding, in bytes.
pub(crate) const BYTES_PER_FEW_ID: usize = size_of::<(Digest, Counted)>();

/// A prefix of the hash of an id, so that an id of any length takes little memory.
pub(crate) type Digest = [u8; 16];

/// Returns the id that marks a sale as cancelled.
///
/// Beside this mark, an increment by 0 with the sale's own id wins over all concurrent ones, whatever their replica ids.
pub(crate) fn cancellation_of(sale: Digest) -> Digest {
    sale.map(|byte| !byte)
}

/// An increment with an id.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct IdChange {
    pub(crate) id: Digest,
    /// The sum of the author's increments.
    pub(crate) total: Number,
    /// The amount of this increment.
    pub(crate) by: i64,
}

/// An increment that carried an id, and its amount.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Counted {
    pub(super) dot: Dot,
    pub(super) by: i64,
}

/// The increments with one id. Only concurrent ones are kept together.
type IdIncrements = SmallVec<[Counted; 1]>;

/// A function that identifies the sum which contains an increment: the index of its counter, and its first change
/// number. It returns `None` if the increment has been removed.
type SumOf<'a> = &'a dyn Fn(Dot) -> Option<(usize, u64)>;

/// The known ids of a counter.
#[derive(Clone)]
pub(crate) struct Ids {
    table: Table<IdIncrements>,
    /// The cells of the ids that several sites have counted concurrently.
    duplicates: BTreeSet<u32>,
    /// The duplicate increments and their amounts. Reads subtract them from the counter.
    excluded: BTreeMap<Dot, i64>,
    /// The sum of the excluded increments of each incarnation, so that a read need not add them up.
    totals: BTreeMap<Incarnation, Number>,
    /// The latest change of each incarnation that a removal of the key had seen.
    removed: Vec<Dot>,
    pub(super) seed: u64,
}

/// Ids in a snapshot.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct IdsSnapshot {
    ids: Vec<IdSnapshot>,
    excluded: BTreeMap<Dot, i64>,
    removed: Vec<Dot>,
}

#[derive(Serialize, Deserialize)]
struct IdSnapshot {
    id: Digest,
    #[serde(deserialize_with = "crate::types::small_vec")]
    increments: IdIncrements,
}

impl Ids {
    pub(super) fn of_few(few: &[(Digest, Counted)], seed: u64) -> Self {
        let mut ids = Self::new(seed);
        for (id, counted) in few {
            ids.table.insert(id, [*counted].into());
        }
        ids
    }

    /// Returns all ids, if they are few and there is no other state.
    pub(super) fn few(&self) -> Option<impl Iterator<Item = (Digest, Counted)>> {
        let is_plain =
            self.duplicates.is_empty() && self.excluded.is_empty() && self.removed.is_empty();
        (is_plain && (1..=MAX_FEW_IDS).contains(&self.table.end())).then(|| {
            self.table
                .iter()
                .filter_map(|(id, increments)| Some((id.try_into().ok()?, *increments.first()?)))
        })
    }

    /// Returns the memory of the ids, in bytes. A few ids count as in the compact encoding.
    pub(crate) fn bytes(&self) -> usize {
        if self.table.end() <= MAX_FEW_IDS {
            BYTES_PER_FEW_ID * self.table.len()
        } else {
            self.memory(0)
        }
    }

    /// Returns the amount that was counted with an id, or `None` if the id is unknown.
    pub(crate) fn get(&self, id: &Digest) -> Option<i64> {
        self.table.get(id)?.first().map(|increment| increment.by)
    }

    /// Returns the increment with an id that is not excluded.
    pub(crate) fn counted(&self, id: &Digest) -> Option<Dot> {
        let mut dots = self.table.get(id)?.iter().map(|increment| increment.dot);
        dots.find(|dot| !self.excluded.contains_key(dot))
    }

    /// Returns the total of the excluded increments that a counter still contains. `sum_of` identifies the
    /// counter's sum that contains an increment, or returns `None` if none does.
    pub(crate) fn excluded_sum(&self, sum_of: impl Fn(Dot) -> Option<u64>) -> Number {
        let mut all = Number::ZERO;
        for (&incarnation, total) in &self.totals {
            let dots = Dot::new(incarnation, 1)..=Dot::new(incarnation, Dot::PENDING);
            let own = self.excluded.range(dots);
            let sum = |(dot, _): (&Dot, &i64)| sum_of(*dot);

            // If the first and the last belong to the same sum, all do, and the cached total applies.
            let first = own.clone().next().and_then(sum);
            if first.is_some() && first == own.clone().next_back().and_then(sum) {
                all = all.plus(total);
                continue;
            }

            for (_, by) in own.filter(|one| sum(*one).is_some()) {
                all = all.plus(&(*by).into());
            }
        }
        all
    }

    /// Returns true if some increments do not count.
    pub(crate) fn has_exclusions(&self) -> bool {
        !self.excluded.is_empty()
    }

    /// Forgets the ids whose increments all satisfy `is_over`, from the cell `from` on. Returns the next cell if the
    /// budget ends first. Otherwise it also coalesces the excluded increments.
    pub(crate) fn forget(
        &mut self,
        from: u32,
        is_over: &dyn Fn(Dot) -> bool,
        sum_of: SumOf<'_>,
        budget: &mut IdBudget,
    ) -> Option<u32> {
        let end = self.table.end();
        for cell in from..u32::try_from(end).unwrap_or(u32::MAX) {
            if !budget.spend(IdBudget::READ) && end > MAX_FEW_IDS {
                return Some(cell);
            }
            if let Some((_, increments)) = self.table.at(cell)
                && increments.iter().all(|one| is_over(one.dot))
            {
                budget.spend(IdBudget::CHANGE);
                self.table.remove_and_shrink(cell);
                self.duplicates.remove(&cell);
            }
        }

        self.table.shrink();
        self.coalesce_excluded(is_over, sum_of);
        None
    }

    /// Combines the excluded increments of each sum that satisfy `is_over`, since a removal now removes all of them
    /// or none. Drops those that no sum contains any more.
    fn coalesce_excluded(&mut self, is_over: &dyn Fn(Dot) -> bool, sum_of: SumOf<'_>) {
        let mut last = None;
        for (dot, mut by) in std::mem::take(&mut self.excluded) {
            let sum = if is_over(dot) { sum_of(dot) } else { None };
            if is_over(dot) && sum.is_none() {
                continue;
            }

            if let Some((before, previous_sum)) = last
                && sum == Some(previous_sum)
                && let Some(both) = self
                    .excluded
                    .get(&before)
                    .and_then(|known| by.checked_add(*known))
            {
                self.excluded.remove(&before);
                by = both;
            }
            self.excluded.insert(dot, by);
            last = sum.map(|sum| (dot, sum));
        }
        self.retain_excluded(|_, _| true);
    }

    /// Drops the excluded increments for which `keep` is false, and recomputes the totals.
    fn retain_excluded(&mut self, keep: impl Fn(&Self, Dot) -> bool) {
        self.totals.clear();
        for (dot, by) in std::mem::take(&mut self.excluded) {
            if keep(self, dot) {
                self.add_excluded(dot, by);
            }
        }
    }

    fn add_excluded(&mut self, dot: Dot, by: i64) {
        let before = self.excluded.insert(dot, by).unwrap_or(0);
        let total = self.totals.entry(dot.incarnation()).or_insert(Number::ZERO);
        *total = total.plus(&by.into()).minus(&before.into());
    }

    fn is_removed(&self, dot: Dot) -> bool {
        self.removed
            .iter()
            .any(|mark| mark.incarnation() == dot.incarnation() && dot <= *mark)
    }

    /// Returns the increment at a cell that counts, which is the same at every site: a cancellation, or else the one
    /// with the lowest replica id.
    fn first_at(&self, cell: u32, history: &History) -> Option<Dot> {
        let (id, increments) = self.table.at(cell)?;
        let mark = cancellation_of(id.try_into().ok()?);
        let is_cancelled = self.get(&mark).is_some();

        let rank = |one: &&Counted| (is_cancelled && one.by != 0, history.wire_id(one.dot));
        increments.iter().min_by_key(rank).map(|first| first.dot)
    }

    /// Excludes the duplicate increments at a cell. If one of them is removed, that is all the others. Otherwise it
    /// is all except `first`, or none if `first` is `None`.
    fn exclude(&mut self, cell: u32, first: Option<Dot>) {
        let Some((_, increments)) = self.table.at(cell) else {
            return;
        };

        let (removed, present): (IdIncrements, IdIncrements) = increments
            .iter()
            .copied()
            .partition(|increment| self.is_removed(increment.dot));
        let is_excluded =
            |one: &&Counted| !removed.is_empty() || first.is_some_and(|first| first != one.dot);
        for one in present.iter().filter(is_excluded) {
            self.add_excluded(one.dot, one.by);
        }
    }

    /// Adds the increments of an id that are not known yet, and returns its cell.
    fn add(&mut self, id: &[u8], increments: &[Counted]) -> u32 {
        let cell = self.table.find_or_insert(id, IdIncrements::new);
        if let Some(known) = self.table.at_mut(cell) {
            let new: IdIncrements = increments
                .iter()
                .filter(|increment| !known.contains(increment))
                .copied()
                .collect();
            known.extend(new);
            if known.len() > 1 {
                self.duplicates.insert(cell);
            }
        }
        cell
    }
}

impl Part for Ids {
    type Change<'a> = IdChange;

    fn apply(
        &mut self,
        change: &IdChange,
        &ApplyContext {
            author, history, ..
        }: &ApplyContext<'_>,
    ) {
        let increment = Counted {
            dot: author.dot,
            by: change.by,
        };

        if let Some(known) = self
            .table
            .find(&change.id)
            .and_then(|cell| self.table.at_mut(cell))
            && !known.contains(&increment)
        {
            // The author counted the id again, so it had forgotten the increments that it had seen. Its own later
            // ones stay, because this can be a replay.
            known.retain(|known| {
                !author.has_seen(known.dot)
                    || known.dot > increment.dot
                        && known.dot.incarnation() == increment.dot.incarnation()
            });
        }

        let cell = self.add(&change.id, &[increment]);
        if self.duplicates.contains(&cell) {
            self.exclude(cell, self.first_at(cell, history));
        }
    }

    fn clear(&mut self, author: &Author<'_>, _: &[FieldSum<'_>]) {
        let seen = (0..)
            .zip(author.seen)
            .filter(|(of, seen)| *of != author.dot.incarnation() && **seen > 0);
        let seen = seen.map(|(of, seen)| Dot::new(of, *seen));
        for dot in seen.chain([author.dot]) {
            record_latest(&mut self.removed, dot);
        }

        self.retain_excluded(|ids, dot| !ids.is_removed(dot));
        for cell in self.duplicates.iter().copied().collect::<Vec<_>>() {
            self.exclude(cell, None);
        }
    }

    fn leaves_traces(&self) -> bool {
        true
    }

    fn encoding(&self, _: &History) -> &'static str {
        "int"
    }

    fn memory(&self, samples: usize) -> usize {
        self.table.memory(samples, memory::of_small_vec)
            + memory::of_btree::<(Incarnation, Number)>(self.totals.len())
            + memory::of_btree::<(Dot, i64)>(self.excluded.len())
    }

    #[cfg(test)]
    fn dump(&self, history: &History) -> String {
        let name = |dot| history.wire_id(dot);
        let increments = |increments: &IdIncrements| {
            increments
                .iter()
                .map(|increment| (name(increment.dot), increment.by))
                .collect::<BTreeSet<_>>()
        };
        let ids: BTreeMap<_, _> = self
            .table
            .iter()
            .map(|(id, all)| (id, increments(all)))
            .collect();
        let excluded: BTreeMap<_, _> = self
            .excluded
            .iter()
            .map(|(dot, by)| (name(*dot), by))
            .collect();
        format!("{ids:?} {excluded:?}")
    }
}

impl Container for Ids {
    type Snapshot<'a> = IdsSnapshot;

    fn share(&mut self) {
        self.table.share();
    }

    fn new(seed: u64) -> Self {
        Self {
            table: Table::new(seed),
            duplicates: BTreeSet::new(),
            excluded: BTreeMap::new(),
            totals: BTreeMap::new(),
            removed: Vec::new(),
            seed,
        }
    }

    /// Always returns false, so that the expiry of the key does not hide the ids.
    fn has(&self, _: &dyn Fn(Dot) -> bool) -> bool {
        false
    }

    fn split_off(&mut self, _: &dyn Fn(Dot) -> bool, seed: u64) -> Self {
        Self::new(seed)
    }

    fn join(&mut self, mut other: Self) {
        if self.table.len() < other.table.len() {
            std::mem::swap(self, &mut other);
        }

        for (id, increments) in other.table.iter() {
            self.add(id, increments);
        }
        for (dot, by) in other.excluded {
            self.add_excluded(dot, by);
        }
        for dot in other.removed {
            record_latest(&mut self.removed, dot);
        }
    }

    fn is_empty(&self) -> bool {
        self.table.is_empty() && self.excluded.is_empty()
    }

    fn is_visible(&self) -> bool {
        false
    }

    /// A few ids go into one chunk of a snapshot, because the compact encoding does not keep their cells.
    fn end(&self) -> usize {
        if self.table.end() <= MAX_FEW_IDS {
            1
        } else {
            self.table.end()
        }
    }

    fn size_at(&self, cell: u32) -> usize {
        self.table
            .at(cell)
            .map_or(0, |(_, increments)| OVERHEAD * (1 + increments.len()))
    }

    fn snapshot(&self, cells: Range<u32>) -> IdsSnapshot {
        let ids = self.table.range(cells.clone());
        let ids = ids.filter_map(|(_, id, increments)| {
            Some(IdSnapshot {
                id: id.try_into().ok()?,
                increments: increments.clone(),
            })
        });

        let (excluded, removed) = if cells.start == 0 {
            (self.excluded.clone(), self.removed.clone())
        } else {
            Default::default()
        };
        IdsSnapshot {
            ids: ids.collect(),
            excluded,
            removed,
        }
    }

    fn restore(&mut self, snapshot: IdsSnapshot, name: &impl Fn(Dot) -> Dot, _: u64) {
        for IdSnapshot { id, mut increments } in snapshot.ids {
            for increment in &mut increments {
                increment.dot = name(increment.dot);
            }
            self.add(&id, &increments);
        }

        for (dot, by) in snapshot.excluded {
            self.add_excluded(name(dot), by);
        }
        for dot in snapshot.removed {
            record_latest(&mut self.removed, name(dot));
        }
    }

    /// An id that both stores have counted is counted only once.
    fn merge(&mut self, other: &Self, sides: &Sides, history: &History, seed: u64) {
        let mut all = Self::new(seed);
        // A flush also removes ids, so the increments that it had not seen are no longer duplicates of the others.
        let mut outliving_flush = BTreeSet::new();

        let new = other
            .table
            .iter()
            .filter(|(id, _)| self.table.get(id).is_none());
        for (id, _) in self.table.iter().chain(new) {
            let [ours, theirs] =
                [&*self, other].map(|ids| ids.table.get(id).map_or(&[][..], |all| all));
            let increments = sides.merge(ours, theirs, |increment| increment.dot);
            if !increments.is_empty() {
                all.add(id, &increments);
            }

            let is_flushed = |increment: &Counted| sides.flushed.has(increment.dot);
            if ours.iter().chain(theirs).any(is_flushed) {
                outliving_flush.extend(increments);
            }
        }

        for dot in self.removed.iter().chain(&other.removed) {
            record_latest(&mut all.removed, *dot);
        }

        // Each store may have coalesced old exclusions differently, so take those that both know
        // from one side only.
        let new = other
            .excluded
            .iter()
            .filter(|(dot, _)| !sides.ours.has(**dot));
        for (&dot, &by) in self.excluded.iter().chain(new) {
            if !all.is_removed(dot) && !outliving_flush.contains(&Counted { dot, by }) {
                all.add_excluded(dot, by);
            }
        }

        for cell in all.duplicates.clone() {
            all.exclude(cell, all.first_at(cell, history));
        }
        *self = all;
    }
}
