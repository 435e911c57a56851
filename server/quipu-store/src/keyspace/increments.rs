//! Increments of counters. Most counters are *compact*, and their increments take a fast path.
//!
//! A compact counter has only one sum for each *writer*, which is an incarnation of a site, and can have an expiry and
//! a written integer. A counter with other sums, such as fractions, is *packed*, and has a slightly slower path.
//!
//! Increments of this site are *pending* until the frame is sealed. Only then do they get a number, so
//! several increments of one counter become one change.

use smallvec::SmallVec;

use super::compact::follows_all_writes;
use super::content::View;
use super::entry::KeyEntry;
use super::object::Env;
use super::{Keyspace, NEVER, PREFETCHED};
use crate::causal::{Author, Dot, History};
use crate::frame::{Increment, IncrementWriter};
use crate::number::Number;
use crate::types::counter::partial_sum::{INCARNATIONS, PackedSum, PartialSum};
use crate::types::expiries::SingleExpiry;
use crate::types::{Change, Increments, Target};

/// Maximum number of pending counters, newest first, that a search examines.
const MAX_SEARCHED: usize = 1024;

/// The effect of a local increment on this site's sum.
struct SumUpdate {
    before: Number,
    total: Number,
    /// True if the sum already had pending increments.
    was_pending: bool,
    /// True if the counter has an expiry.
    is_expiring: bool,
}

impl SumUpdate {
    fn to(own: Option<&Increments>, by: &Number) -> Self {
        Self {
            before: own.map_or(Number::ZERO, |own| own.total.clone()),
            total: own.map_or_else(|| by.clone(), |own| own.total.plus(by)),
            was_pending: own.is_some_and(|own| own.last.number() == Dot::PENDING),
            is_expiring: false,
        }
    }
}

impl Keyspace {
    /// Frees the capacity that earlier frames have left in the lists of changed keys.
    pub(crate) fn shrink_buffers(&mut self) {
        self.pending.shrink_to_fit();
        self.pending_decimals.shrink_to_fit();
        self.written.shrink_to_fit();
    }

    /// Adds to a compact counter, or creates one, and returns its new value. Returns `None` and changes nothing if
    /// the increment needs [`Self::increment`].
    #[inline]
    pub(crate) fn quick_increment(
        &mut self,
        key: &[u8],
        by: i64,
        now: u64,
        history: &History,
    ) -> Option<i64> {
        if self.me >= INCARNATIONS {
            return None;
        }

        let new = || {
            let last = Dot::new(self.me, Dot::PENDING);
            PackedSum::new(PartialSum {
                first: Dot::PENDING,
                last,
                total: by,
            })
        };

        let Some(cell) = self.find(key) else {
            let sum = new()?;
            let cell = self.insert(key, |name| KeyEntry::OneSum(name, sum));
            self.count_of(key).alive += 1;
            self.pending.push((cell, 0));
            return Some(by);
        };

        let expiry = self.stored_expiry(cell);
        if expiry <= now || !follows_all_writes(expiry, history) {
            return None;
        }

        let entry = self.table.at_mut(cell)?;
        let base = match entry {
            KeyEntry::WrittenCounter(_, counter) => counter.base(),
            _ => 0,
        };
        let partials = self.side.sums_mut(entry)?;
        let sum = (base + partials.iter().map(PackedSum::total).sum::<i64>()).checked_add(by)?;
        let Some(own) = partials
            .iter_mut()
            .find(|partial| partial.incarnation() == self.me)
        else {
            // More writers can be earlier incarnations of this site. The general path folds their increments.
            if partials.len() != 1 || !self.add_partial(cell, new()?) {
                return None;
            }
            self.add_pending(cell, 0, expiry);
            return Some(sum);
        };

        let before = own.total();
        let was_pending = own.is_pending();
        own.set(Dot::PENDING, before.checked_add(by)?)?;
        if !was_pending {
            self.add_pending(cell, before, expiry);
        }
        Some(sum)
    }

    /// Returns the expiry of a compact key, or [`NEVER`].
    #[inline]
    fn stored_expiry(&self, cell: u32) -> u64 {
        self.side
            .expiries
            .get(cell)
            .map_or(NEVER, SingleExpiry::until)
    }

    /// Records the first increment of a counter in the open frame. `before` is this site's earlier sum.
    #[inline]
    fn add_pending(&mut self, cell: u32, before: i64, expiry: u64) {
        self.pending.push((cell, before));
        if expiry != NEVER {
            self.written.push(cell);
        }
    }

    /// Adds a writer's sum to a compact counter. Returns false if the cell has other content.
    fn add_partial(&mut self, cell: u32, partial: PackedSum) -> bool {
        let Some(entry) = self.table.at_mut(cell) else {
            return false;
        };
        let Some(partials) = self.side.sums_mut(entry) else {
            return false;
        };

        let mut partials: SmallVec<[PackedSum; 4]> =
            partials.iter().copied().chain([partial]).collect();
        partials.sort_by_key(PackedSum::incarnation);
        self.side.replace_sums(entry, &partials);
        true
    }

    /// Adds a pending increment to any counter. The caller must have checked that the value is a number, and that the
    /// sum fits.
    pub(crate) fn increment(&mut self, key: &[u8], by: &Number, history: &History) {
        let cell = self.find_or_insert(key);
        let SumUpdate {
            before,
            total,
            was_pending,
            is_expiring,
        } = self
            .add_to_packed(cell, by, history)
            .unwrap_or_else(|| self.add_to_object(cell, by, history));

        if is_expiring && !was_pending {
            self.written.push(cell);
        }

        // This site's own sum can need more than 64 bits, even if the value and the increment do not.
        match (before.as_integer(), total.as_integer()) {
            (Some(before), Some(_)) if !was_pending => self.pending.push((cell, before)),
            _ if !was_pending => self.pending_decimals.push((cell, before)),
            // The counter can be anywhere in the pending list. Moving all entries at once is cheaper than
            // repeated searches.
            (Some(_), None) => {
                let pending = self.pending.drain(..);
                self.pending_decimals
                    .extend(pending.map(|(cell, before)| (cell, before.into())));
            }
            _ => {}
        }
    }

    /// Adds to this site's sum in a packed counter. Returns `None` and changes nothing if that needs an object.
    fn add_to_packed(&mut self, cell: u32, by: &Number, history: &History) -> Option<SumUpdate> {
        let dot = Dot::new(self.me, Dot::PENDING);
        let expiry =
            Some(self.stored_expiry(cell)).filter(|expiry| follows_all_writes(*expiry, history))?;
        let KeyEntry::PackedCounter(_, counter) = self.table.at_mut(cell)? else {
            return None;
        };

        counter.change_sum(self.me, |own| {
            let mut update = SumUpdate::to(Some(own), by);
            update.is_expiring = expiry != NEVER;
            own.extend(dot, &update.total, by).map(|()| update)
        })
    }

    fn add_to_object(&mut self, cell: u32, by: &Number, history: &History) -> SumUpdate {
        let (me, seed) = (self.me, self.next_seed());
        let dot = Dot::new(me, Dot::PENDING);

        let mut update = SumUpdate::to(None, by);
        self.change_object(cell, &mut |object| {
            object.prepare_write(dot, Env { history, seed });
            let own = object.own_increments(&Target::key(&[]), me);
            update = SumUpdate::to(own.as_ref(), by);

            let mark = object.expiries.mark_of(me);
            object.scalar.increment(dot, update.total.clone(), by, mark);
            update.is_expiring = object.expiry() != NEVER;
        });
        update
    }

    /// Takes the pending counters in which this site's sum has a fraction or exceeds 64 bits. Each entry has the
    /// cell, and the sum before the pending increments. Counters with 64-bit sums can be among them, because
    /// [`Self::increment`] moves all pending counters to this list when the sum of one stops being a 64-bit integer.
    pub(crate) fn take_pending_decimals(&mut self) -> Vec<(u32, Number)> {
        std::mem::take(&mut self.pending_decimals)
    }

    /// Gives each pending counter with a 64-bit sum the next change number after `known`, and puts its increment into
    /// `writer`. Call [`Self::take_pending_decimals`] first for the other counters.
    pub(crate) fn number_all_increments(&mut self, mut known: u64, writer: &mut IncrementWriter) {
        let mut pending = std::mem::take(&mut self.pending);
        for (at, &(cell, before)) in pending.iter().enumerate() {
            if at.is_multiple_of(PREFETCHED) {
                self.table
                    .prefetch_all(pending[at..].iter().take(PREFETCHED).map(|(cell, _)| *cell));
            }

            let total = self
                .number_compact(cell, known + 1)
                .or_else(|| self.number_increments(cell, known + 1)?.as_integer());
            if let Some(total) = total
                && let Some((name, _)) = self.table.at(cell)
            {
                known += 1;
                writer.push(name, total, before);
            }
        }

        // Keep the allocation for the next frame.
        pending.clear();
        self.pending = pending;
    }

    /// Takes a counter out of the pending lists, and returns its cell and this site's sum before its pending
    /// increments. If the counter is not among the newest pending counters, all of them are taken, because repeated
    /// searches would be slow.
    pub(crate) fn take_pending_at(&mut self, key: &[u8]) -> SmallVec<[(u32, Number); 1]> {
        let Some(cell) = self.find(key).filter(|cell| self.is_pending(*cell)) else {
            return SmallVec::new();
        };

        // Most keys are changed again soon after an increment.
        if let Some(at) = find_recent(&self.pending, cell) {
            let (cell, before) = self.pending.swap_remove(at);
            return SmallVec::from([(cell, before.into())]);
        }
        if let Some(at) = find_recent(&self.pending_decimals, cell) {
            return SmallVec::from([self.pending_decimals.swap_remove(at)]);
        }

        let whole = self
            .pending
            .drain(..)
            .map(|(cell, before)| (cell, before.into()));
        self.pending_decimals.drain(..).chain(whole).collect()
    }

    /// Takes any pending counter. Returns its cell, and this site's sum before its pending increments.
    pub(crate) fn pop_pending(&mut self) -> Option<(u32, Number)> {
        let whole = self
            .pending
            .pop()
            .map(|(cell, before)| (cell, before.into()));
        whole.or_else(|| self.pending_decimals.pop())
    }

    /// Returns true if some increments are not in a frame yet.
    #[inline]
    pub(crate) const fn has_pending(&self) -> bool {
        !self.pending.is_empty() || !self.pending_decimals.is_empty()
    }

    /// Returns true if the latest increments of a counter are not in a frame yet.
    fn is_pending(&self, cell: u32) -> bool {
        self.content_at(cell)
            .is_some_and(|content| match content.view {
                View::Object(object) => object
                    .scalar
                    .increments_of(self.me)
                    .is_some_and(|own| own.last.number() == Dot::PENDING),
                View::PackedCounter(counter) => {
                    counter.has(&|dot| dot == Dot::new(self.me, Dot::PENDING))
                }
                view => view
                    .sums()
                    .iter()
                    .any(|sum| sum.incarnation() == self.me && sum.is_pending()),
            })
    }

    /// Gives the pending increments at a cell the change number `number`. Returns this site's sum, or `None` if no
    /// increment is pending.
    pub(crate) fn number_increments(&mut self, cell: u32, number: u64) -> Option<Number> {
        if let Some(total) = self.number_compact(cell, number) {
            return Some(total.into());
        }

        let entry = self.table.at_mut(cell)?;
        if let KeyEntry::PackedCounter(_, counter) = entry {
            return counter.number_increments(Dot::new(self.me, number));
        }

        let object = self.side.expand(cell, entry)?;
        let total = object.scalar.number_increments(Dot::new(self.me, number));
        self.side.compact(cell, entry);
        total
    }

    /// The fast path of [`Self::number_increments`].
    #[inline]
    fn number_compact(&mut self, cell: u32, number: u64) -> Option<i64> {
        let mut sums = self.side.sums_mut(self.table.at_mut(cell)?)?.iter_mut();
        let own = sums.find(|sum| sum.incarnation() == self.me && sum.is_pending())?;
        own.number_increments(number)?;
        Some(own.total())
    }

    /// Applies an increment of a counter, as [`Keyspace::apply`] does.
    pub(crate) fn apply_increment(
        &mut self,
        increment: &Increment<'_>,
        author: &Author<'_>,
        history: &History,
    ) {
        let applied = match self.find(increment.key) {
            None => self.create_counter(increment, author.dot),
            Some(cell) if follows_all_writes(self.stored_expiry(cell), history) => {
                self.set_sum(cell, increment, author.dot)
            }
            Some(_) => None,
        };
        if applied.is_some() {
            return;
        }

        let total = increment.total.into();
        let change = Change::Increment {
            at: Target::key(increment.key),
            total,
            by: increment.by(),
        };
        self.apply(&change, author, history, &|_| None);
    }

    /// Creates a compact counter. Returns `None` if the general path is needed.
    pub(super) fn create_counter(&mut self, increment: &Increment<'_>, dot: Dot) -> Option<()> {
        let sum = first_sum(increment, dot)?;
        self.insert(increment.key, |name| KeyEntry::OneSum(name, sum));
        self.count_of(increment.key).alive += 1;
        Some(())
    }

    /// Sets one writer's sum of a compact counter. Returns `None` if the general path is needed.
    pub(super) fn set_sum(&mut self, cell: u32, increment: &Increment<'_>, dot: Dot) -> Option<()> {
        // Such an incarnation could be mistaken for a folded sum.
        if dot.incarnation() >= INCARNATIONS {
            return None;
        }

        let partials = self.side.sums_mut(self.table.at_mut(cell)?)?;
        match partials
            .iter_mut()
            .find(|partial| partial.incarnation() == dot.incarnation())
        {
            // The frame is applied again, and a later sum is already known.
            Some(partial) if partial.last().number() > dot.number() => Some(()),
            // The incarnation has begun a new sum.
            Some(partial)
                if increment.before == 0 && partial.total() != 0 && partial.last() != dot =>
            {
                None
            }
            Some(partial) => partial.set(dot.number(), increment.total),
            None => self
                .add_partial(cell, first_sum(increment, dot)?)
                .then_some(()),
        }
    }
}

/// Returns the sum that an increment begins. A sum that does not start at 0 had its start removed, which needs an object.
fn first_sum(increment: &Increment<'_>, dot: Dot) -> Option<PackedSum> {
    let sum = PackedSum::new(PartialSum {
        first: dot.number(),
        last: dot,
        total: increment.total,
    });
    sum.filter(|_| increment.before == 0)
}

/// Returns the index of `cell`, searching only the newest [`MAX_SEARCHED`] entries.
fn find_recent<T>(cells: &[(u32, T)], cell: u32) -> Option<usize> {
    let skipped = cells.len().saturating_sub(MAX_SEARCHED);
    cells[skipped..]
        .iter()
        .rposition(|(pending, _)| *pending == cell)
        .map(|at| skipped + at)
}

#[cfg(test)]
mod tests {
    use super::MAX_SEARCHED;
    use crate::testing::{say, store};

    #[test]
    fn removing_counters_in_the_frame_that_increments_them_takes_linear_time() {
        const MANY: usize = 3 * MAX_SEARCHED;
        let mut store = store("s", 1);
        for key in 0..MANY {
            say(&mut store, &format!("INCR {key}"));
        }

        let mut searched = 0;
        for key in 0..MANY {
            // A search begins at the latest increments, and those of this key are the oldest.
            searched += store.keys.pending.len();
            say(&mut store, &format!("DEL {key}"));
        }

        assert!(
            searched <= 2 * MANY,
            "{searched} pending increments were looked at for {MANY} counters"
        );
        assert_eq!(store.keys.stored_len(), 0);
    }
}
