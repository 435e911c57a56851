//! The content of a string key or a hash field: a written value, and increments of a counter on top of it.
//!
//! `SET` writes and `INCRBY` increments. A write replaces everything that its author had seen, including
//! increments. Concurrent writes are kept until a later write has seen them, and readers see the latest by
//! home epoch, and then by clock. The increments of all sites add up, on top of the written value if that is a number:
//!
//! ```text
//! value 10          SET 100 here, INCRBY 5 there        105 everywhere
//! value 10          DEL here, INCR there                1: the DEL removed the ten it had seen
//! ```
//!
//! *Increments.* Each incarnation adds to an *entry*, or *sum*: the total of its increments since the entry began. A
//! write or a removal clears a prefix of each entry, which is everything that its author had seen, and records
//! the sum of the prefix. Of two concurrent prefixes the longer one counts, so nothing is subtracted twice.
//! An entry that is removed entirely is dropped. If a concurrent increment arrives later, its amount
//! shows which part of the sum was removed. An incarnation can have older entries too: see `Increments::is_closed`.
//!
//! *Ended incarnations.* Each start of a site is a new incarnation. The site therefore *folds* the entries of
//! its earlier incarnations into one sum, once all members have them. A write or a removal clears the sum if
//! its author had seen the latest of these increments, because that one had seen all others. Otherwise the
//! sum stays, even if the author had seen some of the increments. That can only happen to sites which
//! were not members, or had lost data.
//!
//! *Edits.* Since format 7, `APPEND`, `SETRANGE` and `BITFIELD` replace nothing. They lie on top of the written
//! value, under the increments, and all of them apply.
//!
//! *Patches.* Before that, and at a site without others, these commands write a new value. Their frames have
//! only the difference to the *base*, the value that the author had read. A concurrent write may have
//! replaced the base at this site. The new value is then *missing*, and readers see the previous value until
//! a site that has the new value replicates it in full. Replaced values are not kept as bases for later patches:
//! a site that catches up after a long time could patch any of the intermediate values.
//!
//! - `value.rs`: written values. `bits.rs`: the bits of `SETBIT`. `score.rs`: a scalar as a score.
//! - `packed.rs`: the encoding in a block. `merge.rs`: splitting at an expiry, and the merge of two snapshots.
//! - `plain.rs`: the encoding of a key that has only a written value. `written_counter.rs`: one with increments too.
//! - `packed_counter.rs`: the encoding of any other counter, and of those in large hashes and sorted sets.
//! - `edit.rs`, `field.rs`: one edit. `edit_log.rs`: their order. `expiry/`: the expiries of a field.
//! - `continued.rs`: the sums that a removal of 0.1.7 had seen, but did not list.

pub(crate) mod bits;
mod continued;
pub(crate) mod edit;
mod edit_log;
pub(crate) mod expiry;
pub(crate) mod field;
mod merge;
pub(super) mod packed;
mod packed_counter;
mod plain;
mod score;
pub(crate) mod value;
mod written_counter;

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use super::change::{Change, SeenSum, known_sums, own_sums};
use super::counter::partial_sum::{PackedSum, PartialSum};
use super::expiries::RANKED;
use crate::causal::{Author, Dot, History, Incarnation};
use crate::collections::{cache, memory};
use crate::number::Number;
pub(crate) use bits::{Bits, Digit, Text, record_latest};
pub(crate) use edit_log::EditLog;
pub(crate) use packed_counter::PackedCounter;
pub(crate) use plain::PlainString;
pub(crate) use score::{Rule, Written, score_in};
use value::{CLOCK_BITS, ScalarWrite, Value, ValueState, clock};
pub(crate) use written_counter::WrittenCounter;

/// The approximate size in a snapshot of a write without its value, or of one sum, in bytes.
const PART_SIZE: usize = 32;

/// A written value, or the increments of a counter, or both.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Scalar {
    /// One of the written values, not necessarily the winner. Any others are in `more`.
    write: Option<ScalarWrite>,
    more: Option<Box<More>>,
}

/// The rest of a [`Scalar`]. It is boxed, because a plain string needs none of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct More {
    /// The further written values, and the [annotations](expiry) of a hash field.
    writes: Vec<ScalarWrite>,
    /// The entries, sorted by incarnation and then by age.
    #[serde(deserialize_with = "super::small_vec")]
    increments: SmallVec<[Increments; 1]>,
    folded: Vec<Folded>,
    /// Bits that `SETBIT` has changed. Snapshots contain them separately.
    #[serde(skip)]
    bits: Option<Box<Bits>>,
    /// Snapshots contain the edits separately, too.
    #[serde(skip)]
    edits: Option<Box<EditLog>>,
}

/// The folded sum of the increments of several ended incarnations of one site.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Folded {
    /// The latest of these increments.
    last: Dot,
    total: Number,
}

/// One entry of a counter: consecutive increments of one incarnation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Increments {
    /// The change number of the entry's first increment.
    pub(crate) first: u64,
    /// The last increment.
    pub(crate) last: Dot,
    /// The sum of all increments of the entry.
    pub(crate) total: Number,
    /// The removed prefix: the last change number that it covers (0 if there is none), and its sum.
    removed: (u64, Number),
}

/// The compact encoding of a counter: one sum for each incarnation, and the folded sums.
pub(crate) type PartialSums = SmallVec<[PackedSum; 4]>;

impl From<PartialSum> for Increments {
    fn from(PartialSum { first, last, total }: PartialSum) -> Self {
        Self::new(first, last, Number::from(total))
    }
}

impl Increments {
    /// Returns the entry as a partial sum, if its total is an integer. The removed prefix is ignored.
    pub(super) fn partial(&self) -> Option<PartialSum> {
        Some(PartialSum {
            first: self.first,
            last: self.last,
            total: self.total.as_integer()?,
        })
    }

    const fn new(first: u64, last: Dot, total: Number) -> Self {
        Self {
            first,
            last,
            total,
            removed: (0, Number::ZERO),
        }
    }

    /// Applies an increment like [`Scalar::increment`], in a counter without marks. Returns `None` and changes nothing
    /// unless it continues this entry.
    pub(crate) fn extend(&mut self, dot: Dot, total: &Number, by: &Number) -> Option<()> {
        let continues = self.last == dot || self.last < dot && !self.is_closed(total, by, 0);
        continues.then(|| (self.last, self.total) = (dot, total.clone()))
    }

    /// Assigns a dot to the entry's pending increments, and returns its sum.
    fn assign(&mut self, dot: Dot) -> Number {
        self.last = dot;
        self.first = self.first.min(dot.number());
        self.total.clone()
    }

    /// Returns true if some increment is not removed.
    const fn is_alive(&self) -> bool {
        self.last.number() > self.removed.0
    }

    /// Returns true if the incarnation's next increment starts a new entry instead of adding to this one.
    ///
    /// That is so if this entry is older than `mark`, the change number of the incarnation's latest mark (0 if it has
    /// none). It is also so if the increment's new `total` equals its amount `by`: the author has begun again from 0,
    /// while other sites may still need the older increments.
    fn is_closed(&self, total: &Number, by: &Number, mark: u64) -> bool {
        self.last.number() < mark || total == by && self.total != Number::ZERO
    }

    /// Returns the sum of the increments that are not removed.
    fn remaining(&self) -> Number {
        self.total.minus(&self.removed.1)
    }
}

impl Scalar {
    pub(crate) const fn of_write(write: ScalarWrite) -> Self {
        Self {
            write: Some(write),
            more: None,
        }
    }

    /// Creates a counter from its compact encoding.
    pub(crate) fn of_partials(partials: &[PackedSum]) -> Self {
        let mut more = More::default();
        for sum in partials {
            if sum.is_folded() {
                more.folded.push(Folded {
                    last: sum.last(),
                    total: sum.total().into(),
                });
            } else {
                more.increments.push(sum.partial().into());
            }
        }
        Self {
            write: None,
            more: Some(Box::new(more)),
        }
    }

    /// Returns the compact encoding of a counter. Returns `None` unless the scalar has nothing but small integer
    /// sums, at most one for each incarnation, and none with a removed prefix.
    pub(crate) fn partials(&self) -> Option<PartialSums> {
        self.write.is_none().then(|| self.packed_sums())?
    }

    /// Like [`Self::partials`], but allows one written value.
    fn packed_sums(&self) -> Option<PartialSums> {
        let More {
            writes,
            increments,
            folded,
            bits,
            edits,
        } = self.more.as_deref()?;
        if bits.is_some() || edits.is_some() {
            return None;
        }

        let has_repeated_incarnation = increments
            .windows(2)
            .any(|pair| pair[0].last.incarnation() == pair[1].last.incarnation());
        if !writes.is_empty()
            || has_repeated_incarnation
            || increments.iter().any(|sum| sum.removed.0 > 0)
        {
            return None;
        }

        let folded = folded
            .iter()
            .map(|sum| PackedSum::folded(sum.last, sum.total.as_integer()?));
        let partials = increments
            .iter()
            .map(|sum| PackedSum::new(sum.partial()?))
            .chain(folded);
        partials
            .collect::<Option<PartialSums>>()
            .filter(|partials| !partials.is_empty())
    }

    /// Returns true if there is a value: a write, increments, bits or edits. Expiries are not considered.
    #[inline]
    pub(crate) fn is_alive(&self) -> bool {
        let has_bits = || self.bits().is_some_and(Bits::is_alive) || self.is_edited();
        self.only_write().is_some()
            || self.has_sums()
            || self.present_writes().next().is_some()
            || has_bits()
    }

    /// Prefetches what the scalar points to.
    #[inline]
    pub(crate) fn prefetch(&self) {
        if let Some(write) = &self.write {
            cache::prefetch(write.value.bytes());
        }
        if let Some(more) = &self.more {
            cache::prefetch(&**more);
        }
    }

    /// Returns true if there is neither a value nor metadata.
    pub(crate) const fn is_empty(&self) -> bool {
        self.write.is_none() && self.more.is_none()
    }

    /// Returns the approximate size in a snapshot, in bytes.
    pub(crate) fn size(&self) -> usize {
        let values: usize = self
            .writes()
            .map(|write| PART_SIZE + write.value.bytes().len())
            .sum();
        let changes = self.bits().map_or(0, Bits::size) + self.edits().map_or(0, EditLog::size);
        values + PART_SIZE * (self.increments().len() + self.folded().len()) + changes
    }

    /// Returns the memory outside of this value, in bytes.
    pub(crate) fn memory(&self) -> usize {
        let values = self.writes().map(|write| write.value.memory()).sum();
        let Some(more) = &self.more else {
            return values;
        };

        let sums = memory::of_small_vec(&more.increments) + memory::of_vec(&more.folded);
        let changes = self.bits().map_or(0, Bits::memory) + self.edits().map_or(0, EditLog::memory);
        values + size_of::<More>() + memory::of_vec(&more.writes) + sums + changes
    }

    /// Returns true if there are increments of a counter, folded or not.
    pub(crate) fn has_sums(&self) -> bool {
        !self.increments().is_empty() || !self.folded().is_empty()
    }

    /// Replaces everything that the author had seen with a value. `at` is the [time](ScalarWrite::at) of the
    /// write, and `seen` is as in [`Self::clear`]. Concurrent edits that were already folded are dropped too, if the
    /// write is later than all of them: see `EditLog::yield_to`.
    pub(crate) fn write(&mut self, author: &Author<'_>, at: u64, value: &[u8], seen: &[SeenSum]) {
        self.clear(author, seen);
        if let Some(edits) = self.edits_mut() {
            edits.yield_to(at);
        }
        self.insert(ScalarWrite {
            dot: author.dot,
            at,
            value: Value::new(value),
        });
    }

    /// Applies a patch: replaces everything that the author had seen with the value of `base`, overwritten
    /// with `bytes` at offset `from`. Without a base, the patch applies to an empty string.
    pub(crate) fn patch(
        &mut self,
        author: &Author<'_>,
        at: u64,
        base: Option<Dot>,
        (from, bytes): (usize, &[u8]),
        seen: &[SeenSum],
    ) {
        let value = match (self.take(author.dot), base) {
            // A snapshot already had the result.
            (Some(known), _) if !known.value.is_missing() => known.value,
            (_, None) => Value::Whole(Box::default()).patched(from, bytes),
            (_, Some(base)) => self
                .take(base)
                .map_or_else(Value::missing, |base| base.value)
                .patched(from, bytes),
        };

        // Readers would otherwise find nothing until the value arrives, and write on top of that.
        let kept = if value.is_missing() {
            self.take_all(|write| is_seen(author, write.dot))
        } else {
            Vec::new()
        };

        self.clear(author, seen);
        self.insert(ScalarWrite {
            dot: author.dot,
            at,
            value,
        });
        for write in kept.into_iter().filter(|write| !write.value.is_missing()) {
            self.insert(ScalarWrite {
                value: write.value.replaced(),
                ..write
            });
        }
    }

    /// Applies a [`Change::Value`]: sets the value of the write `dot` if it is missing, and records that a frame
    /// contains it in full. Does nothing if that write has been removed.
    pub(crate) fn set_full_value(&mut self, dot: Dot, value: &[u8]) {
        if let Some(write) = self.take(dot) {
            self.rewind_edits();
            self.insert(ScalarWrite {
                value: write.value.with_full_value(value),
                ..write
            });
            self.drop_replaced();
        }
    }

    /// Sets the value of the write `dot` if it is missing. Unlike in [`Self::set_full_value`], the value comes
    /// from another store at this site, so it still counts as [patched](ValueState::Patched).
    pub(crate) fn supply(&mut self, dot: Dot, value: Vec<u8>) {
        let mut writes = self
            .write
            .iter_mut()
            .chain(self.more.iter_mut().flat_map(|more| &mut more.writes));
        if let Some(write) = writes.find(|write| write.dot == dot && write.value.is_missing()) {
            write.value = Value::in_state(ValueState::Patched, value);
            self.rewind_edits();
            self.drop_replaced();
        }
    }

    /// Applies a [`Change::Backdate`]: lowers the clock of the write `dot` to `time`.
    pub(crate) fn backdate(&mut self, dot: Dot, time: u64) {
        let more = self.more.iter_mut().flat_map(|more| &mut more.writes);
        let mut writes = self.write.iter_mut().chain(more);
        if let Some(write) = writes.find(|write| write.dot == dot && write.value.is_present()) {
            write.at -= clock(write.at).saturating_sub(time);
            self.rewind_edits();
        }
    }

    /// Returns true if the write `dot` is later than `time`, and so is a concurrent write of another value.
    pub(crate) fn competes_after(&self, dot: Dot, time: u64) -> bool {
        let later = || self.present_writes().filter(|write| clock(write.at) > time);
        let own = later().find(|write| write.dot == dot);
        // Changed bits and edits can have been folded into the winner.
        self.bits().is_none()
            && !self.is_edited()
            && own.is_some_and(|own| later().any(|other| other.value != own.value))
    }

    /// Undoes the logged edits, which stay in the log, because the written value below them changes.
    fn rewind_edits(&mut self) {
        if let Some(edits) = self.edits_mut() {
            edits.rewind();
        }
    }

    fn insert(&mut self, write: ScalarWrite) {
        if self.write.is_none() {
            self.write = Some(write);
        } else {
            self.more.get_or_insert_default().writes.push(write);
        }
    }

    /// Removes and returns the write with a dot.
    fn take(&mut self, dot: Dot) -> Option<ScalarWrite> {
        self.take_all(|write| write.dot == dot).pop()
    }

    /// Removes and returns the writes and annotations for which `test` is true.
    fn take_all(&mut self, test: impl Fn(&ScalarWrite) -> bool) -> Vec<ScalarWrite> {
        let mut taken: Vec<ScalarWrite> = self
            .write
            .take_if(|write| test(write))
            .into_iter()
            .collect();
        if let Some(more) = &mut self.more {
            taken.extend(more.writes.extract_if(.., |write| test(write)));
            self.write = self.write.take().or_else(|| more.writes.pop());
        }
        taken
    }

    /// Drops replaced values once no value is missing.
    fn drop_replaced(&mut self) {
        if self.writes().any(is_replaced) && self.missing().next().is_none() {
            self.take_all(is_replaced);
            self.tidy();
        }
    }

    /// Removes everything that the author had seen. `seen` lists the sums of other incarnations that it had seen.
    pub(crate) fn clear(&mut self, author: &Author<'_>, seen: &[SeenSum]) {
        self.write.take_if(|write| is_seen(author, write.dot));
        let Some(more) = &mut self.more else { return };

        more.writes.retain(|write| !is_seen(author, write.dot));
        more.increments
            .retain(|sum| sum.last.incarnation() != author.dot.incarnation());
        more.folded.retain(|folded| !author.has_seen(folded.last));
        more.remove(author, seen);

        if self.write.is_none() {
            self.write = more.writes.pop();
        }
        if let Some(bits) = &mut more.bits {
            bits.clear(author);
            let writes = || self.write.iter().chain(&more.writes);
            bits.keep_zeros(|dot| writes().any(|write| write.dot == dot));
        }
        if let Some(edits) = &mut more.edits {
            edits.clear(author);
        }

        self.tidy();
        self.drop_replaced();
    }

    /// Applies a [`Change::Fold`]: replaces the sums in `seen`, and the earlier folded sums of the author's site,
    /// by one with the value `total`. `last` is the latest of their increments. If that increment has been
    /// removed meanwhile, the new sum is not added.
    pub(crate) fn fold(
        &mut self,
        author: &Author<'_>,
        last: Dot,
        mut total: Number,
        seen: &[SeenSum],
        history: &History,
    ) {
        let is_of_site =
            |dot: Dot| history.are_of_one_site(dot.incarnation(), author.dot.incarnation());
        let more = self.more.get_or_insert_default();

        let same = more.folded.iter().find(|folded| folded.last == last);
        let mut increments = more
            .increments
            .iter()
            .filter(|sum| sum.last.incarnation() == last.incarnation());
        let is_alive = same.is_some() || increments.any(|sum| sum.removed.0 < last.number());
        if let Some(same) = same {
            // Two copies of the site have folded the same increments. All sites must choose the same sum.
            total = total.min(same.total.clone());
        }

        more.remove(author, seen);
        more.folded
            .retain(|folded| !(author.has_seen(folded.last) && is_of_site(folded.last)));
        if is_alive {
            more.folded.push(Folded { last, total });
        }
        self.tidy();
    }

    /// Applies the increment `dot` to its incarnation's entry. `by` is the amount, and `total` the entry's new sum.
    ///
    /// Does nothing if the entry already has a later increment. Starts a new entry if there is none, or if it is
    /// [closed](Increments::is_closed).
    pub(crate) fn increment(&mut self, dot: Dot, total: Number, by: &Number, mark: u64) {
        let increments = &mut self.more.get_or_insert_default().increments;
        let latest = increments
            .iter_mut()
            .rfind(|sum| sum.last.incarnation() == dot.incarnation());
        match latest {
            Some(entry) if entry.last.number() > dot.number() => {}
            Some(entry) if entry.last == dot || !entry.is_closed(&total, by, mark) => {
                entry.last = dot;
                entry.total = total;
            }
            _ => {
                let mut entry = Increments::new(dot.number(), dot, total);
                if entry.total != *by {
                    // All earlier increments were removed.
                    entry.removed = (dot.number() - 1, entry.total.minus(by));
                }
                increments.push(entry);
                sort(increments);
            }
        }
    }

    /// Assigns `dot` to the [pending](Dot::PENDING) increments of its incarnation, when their frame is sealed.
    /// Returns the sum of their entry, or `None` if no increment is pending.
    pub(crate) fn number_increments(&mut self, dot: Dot) -> Option<Number> {
        let increments = &mut self.more.as_mut()?.increments;
        let pending = Dot::new(dot.incarnation(), Dot::PENDING);
        let entry = increments.iter_mut().find(|sum| sum.last == pending)?;
        Some(entry.assign(dot))
    }

    /// Returns the latest entry of an incarnation.
    pub(crate) fn increments_of(&self, incarnation: Incarnation) -> Option<&Increments> {
        self.entries_of(incarnation).next_back()
    }

    /// Returns the sums that a removal by `incarnation` lists as seen: the entries of all other incarnations,
    /// in reverse order.
    pub(crate) fn seen_sums(&self, incarnation: Incarnation) -> impl Iterator<Item = SeenSum> + '_ {
        let others = self
            .increments()
            .iter()
            .rev()
            .filter(move |sum| sum.last.incarnation() != incarnation);
        others.map(|sum| SeenSum {
            incarnation: sum.last.incarnation(),
            total: sum.total.clone(),
        })
    }

    /// Calls `visit` with the last increment and the total of each incarnation's latest entry.
    pub(crate) fn visit_latest_sums(&self, mut visit: impl FnMut(Dot, &Number)) {
        let by_incarnation = self
            .increments()
            .chunk_by(|one, next| one.last.incarnation() == next.last.incarnation());
        for sum in by_incarnation.filter_map(<[_]>::last) {
            visit(sum.last, &sum.total);
        }
    }

    /// Returns the last increment and the remaining sum of each entry and of each folded sum.
    pub(crate) fn parts(&self) -> impl Iterator<Item = (Dot, Number)> + '_ {
        let folded = self
            .folded()
            .iter()
            .map(|folded| (folded.last, folded.total.clone()));
        self.increments()
            .iter()
            .map(|sum| (sum.last, sum.remaining()))
            .chain(folded)
    }

    /// Returns the first change number of the entry that contains the increment `dot`, which identifies the entry.
    /// Returns `None` if the increment is removed or folded.
    pub(crate) fn sum_with(&self, dot: Dot) -> Option<u64> {
        let contains = |sum: &&Increments| {
            (sum.first..=sum.last.number()).contains(&dot.number()) && sum.removed.0 < dot.number()
        };
        self.entries_of(dot.incarnation())
            .find(contains)
            .map(|sum| sum.first)
    }

    /// Returns true if some increment is not folded.
    pub(crate) fn has_increments(&self) -> bool {
        !self.increments().is_empty()
    }

    /// Panics unless each entry has an increment left, and the entries of each incarnation are adjacent and in order.
    pub(crate) fn assert_sums(&self) {
        let sums = self.increments();
        assert!(
            sums.iter().all(Increments::is_alive),
            "a removed sum is kept: {sums:?}"
        );
        assert!(
            sums.is_sorted_by_key(|sum| (sum.last.incarnation(), sum.first)),
            "a removal would list another sum than the latest: {sums:?}"
        );
    }

    fn increments(&self) -> &[Increments] {
        self.more.as_ref().map_or(&[], |more| &more.increments)
    }

    /// Returns the entries of one incarnation, the oldest first.
    fn entries_of(&self, incarnation: Incarnation) -> impl DoubleEndedIterator<Item = &Increments> {
        self.increments()
            .iter()
            .filter(move |sum| sum.last.incarnation() == incarnation)
    }

    fn folded(&self) -> &[Folded] {
        self.more.as_ref().map_or(&[], |more| &more.folded)
    }

    /// Returns all writes, including missing values and the annotations of a hash field.
    fn writes(&self) -> impl Iterator<Item = &ScalarWrite> {
        self.write
            .iter()
            .chain(self.more.iter().flat_map(|more| &more.writes))
    }

    /// Returns the written values that this store has, without missing values and annotations.
    fn present_writes(&self) -> impl Iterator<Item = &ScalarWrite> {
        self.writes().filter(|write| write.value.is_present())
    }

    /// Returns the written value, if there is nothing else. This is the fast path for most strings.
    #[inline]
    fn only_write(&self) -> Option<&ScalarWrite> {
        if self.more.is_none() {
            self.write.as_ref().filter(|write| write.value.is_present())
        } else {
            None
        }
    }

    /// Returns the write that wins among the present ones.
    fn latest(&self, history: &History) -> Option<&ScalarWrite> {
        self.present_writes()
            .max_by_key(|write| write.rank(history))
    }

    /// Returns the time and the value of a write whose dot passes a test, even if another write has won.
    pub(crate) fn write_by(&self, test: impl Fn(Dot) -> bool) -> Option<(u64, &[u8])> {
        self.present_writes()
            .find(|write| test(write.dot))
            .map(|write| (write.at, write.value.bytes()))
    }

    /// Returns the write that a patch can build on. Returns `None` unless readers see exactly its bytes, without
    /// increments, changed bits or edits.
    pub(crate) fn base(&self, history: &History) -> Option<Dot> {
        let latest = self.latest(history)?;
        if self.is_edited() {
            return None;
        }
        matches!(self.visible_on(Some(latest)), Visible::Bytes(_)).then_some(latest.dot)
    }

    /// Returns the writes whose value this store lacks.
    pub(crate) fn missing(&self) -> impl Iterator<Item = Dot> {
        self.writes()
            .filter(|write| write.value.is_missing())
            .map(|write| write.dot)
    }

    /// Returns the values that resulted from patches, and that no frame contains in full.
    pub(crate) fn patched(&self) -> impl Iterator<Item = (Dot, &[u8])> {
        let patched = self
            .writes()
            .filter(|write| write.value.state() == Some(ValueState::Patched));
        patched.map(|write| (write.dot, write.value.bytes()))
    }

    /// Describes the content without site-local details. Equal for sites that know the same changes.
    #[cfg(test)]
    pub(crate) fn dump(&self, history: &History) -> String {
        let name = |dot| history.wire_id(dot);
        // Sites forget times at different moments.
        let writes = self
            .writes()
            .filter(|write| expiry::annotation_of(write) != Some(expiry::AnnotationKind::Time));
        let writes = writes.map(|write| {
            (
                name(write.dot),
                write.at,
                write.value.bytes(),
                is_replaced(write),
            )
        });
        let increments = self
            .increments()
            .iter()
            .filter(|entry| entry.last.number() != Dot::PENDING);
        let increments = super::sorted(
            increments.map(|entry| (name(entry.last), &entry.total, &entry.removed.1)),
        );
        let folded = super::sorted(
            self.folded()
                .iter()
                .map(|folded| (name(folded.last), &folded.total)),
        );

        if self.is_edited() {
            // Each site folds edits when it learns that they are stable.
            return format!(
                "{:?} {increments:?} {folded:?}",
                self.string_on(self.latest(history)).into_bytes()
            );
        }
        if let Some(bits) = self.bits() {
            // Each site compacts the changes of bits when it learns that they are stable.
            return format!(
                "{:?} {increments:?} {folded:?}",
                bits.on(self.latest(history))
            );
        }
        format!("{:?} {increments:?} {folded:?}", super::sorted(writes))
    }

    /// Frees the bits, the edit log and `more` if they have become empty.
    fn tidy(&mut self) {
        let Some(More {
            writes,
            increments,
            folded,
            bits,
            edits,
        }) = self.more.as_deref_mut()
        else {
            return;
        };

        edits.take_if(|edits| edits.is_empty());
        bits.take_if(|bits| bits.is_empty());
        if writes.is_empty()
            && increments.is_empty()
            && folded.is_empty()
            && bits.is_none()
            && edits.is_none()
        {
            self.more = None;
        }
    }

    /// Applies an `Increment`, `Fold`, `Write` or `Clear`, and ignores all other changes. The author's increments
    /// before the change number `mark` belong to an earlier entry.
    pub(crate) fn apply(
        &mut self,
        change: &Change<'_>,
        author: &Author<'_>,
        history: &History,
        mark: u64,
    ) {
        let own = |seen| own_sums(&known_sums(seen, history));
        match change {
            Change::Increment { total, by, .. } => {
                self.increment(author.dot, total.clone(), by, mark);
            }
            Change::Fold {
                last, total, seen, ..
            } if let Some(last) = history.known_dot(*last) => {
                self.fold(author, last, total.clone(), &own(seen), history);
            }
            Change::Write {
                time, value, seen, ..
            } => self.write(author, *time & !RANKED, value, &own(seen)),
            Change::Clear { seen, .. } => self.clear(author, &own(seen)),
            _ => {}
        }
    }

    /// Returns the visible value: the latest write, plus the remaining increments if it is a number.
    #[inline]
    pub(crate) fn visible(&self, history: &History) -> Visible<'_> {
        match self.only_write() {
            Some(write) => Visible::Bytes(write.value.bytes()),
            None => self.visible_on(self.latest(history)),
        }
    }

    /// Returns the value that readers see if `latest` is the latest write.
    fn visible_on<'a>(&'a self, latest: Option<&'a ScalarWrite>) -> Visible<'a> {
        let string = self.string_on(latest);
        if !self.has_sums() {
            return string;
        }

        let sum = self
            .parts()
            .fold(Number::ZERO, |sum, (_, part)| sum.plus(&part));
        string
            .to_number()
            .map_or(string, |base| Visible::Sum(base.plus(&sum)))
    }

    /// Returns the value of `latest` with the changed bits and the edits applied, but without the increments.
    fn string_on<'a>(&'a self, latest: Option<&'a ScalarWrite>) -> Visible<'a> {
        match self.edits().filter(|edits| edits.is_alive()) {
            Some(edits) => edits.on(|| self.unedited(latest).into_bytes()).into(),
            None => self.unedited(latest),
        }
    }

    /// Returns the value of `latest` with only the changed bits applied.
    fn unedited<'a>(&'a self, latest: Option<&'a ScalarWrite>) -> Visible<'a> {
        match self
            .bits()
            .filter(|bits| latest.is_some() || bits.is_alive())
        {
            Some(bits) => bits.on(latest).into(),
            None => latest.map_or(Visible::Nothing, |write| {
                Visible::Bytes(write.value.bytes())
            }),
        }
    }

    /// Returns all concurrent values, each as readers would see it if it won. The first is the winner. An edited
    /// string has only that one.
    pub(crate) fn candidates(&self, history: &History) -> Vec<Visible<'_>> {
        let mut writes: Vec<_> = self.present_writes().collect();
        writes.sort_by_key(|write| std::cmp::Reverse(write.rank(history)));
        if self.is_edited() {
            writes.truncate(1);
        }
        let latest = if writes.is_empty() {
            vec![None]
        } else {
            writes.into_iter().map(Some).collect()
        };
        latest
            .into_iter()
            .map(|write| self.visible_on(write))
            .collect()
    }

    /// Returns true if the scalar is a single write and nothing else. Its value can be missing.
    pub(crate) const fn is_one_write(&self) -> bool {
        self.write.is_some() && self.more.is_none()
    }

    /// Returns true if `test` is true for one of the changes that wrote the content. Of each sum, only the last
    /// increment is tested.
    pub(crate) fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        self.writes().any(|write| test(write.dot))
            || self.increments().iter().any(|sum| test(sum.last))
            || self.folded().iter().any(|folded| test(folded.last))
            || self.bits().is_some_and(|bits| bits.has(test))
            || self.edits().is_some_and(|edits| edits.has(test))
    }

    /// Returns the time of a write, by its author's clock.
    pub(crate) fn time_of(&self, dot: Dot) -> Option<u64> {
        self.writes()
            .find(|write| write.dot == dot)
            .map(|write| clock(write.at))
    }

    /// Returns the home's epoch and the dot of the visible write, if a home has decided that write.
    pub(crate) fn decision(&self, history: &History) -> Option<(u64, Dot)> {
        let latest = self.latest(history)?;
        let epoch = latest.at >> CLOCK_BITS;
        (epoch > 0).then_some((epoch, latest.dot))
    }

    /// Replaces each dot by the result of `name`, which translates it to the incarnation indexes of this store.
    pub(crate) fn rename(&mut self, name: &impl Fn(Dot) -> Dot) {
        if let Some(write) = &mut self.write {
            write.dot = name(write.dot);
        }

        let Some(more) = &mut self.more else { return };
        for write in &mut more.writes {
            write.dot = name(write.dot);
        }
        for sum in &mut more.increments {
            sum.last = name(sum.last);
        }
        sort(&mut more.increments);
        for sum in &mut more.folded {
            sum.last = name(sum.last);
        }
        if let Some(bits) = &mut more.bits {
            bits.rename(name);
        }
        if let Some(edits) = &mut more.edits {
            edits.rename(name);
        }
    }

    /// Removes an incarnation's increments up to the change number `last`. `total` is their sum.
    pub(crate) fn remove_increments(
        &mut self,
        incarnation: Incarnation,
        last: u64,
        total: &Number,
    ) {
        if let Some(more) = &mut self.more {
            more.remove_prefix(incarnation, last, total);
            more.increments.retain(|sum| sum.is_alive());
            self.tidy();
        }
    }

    /// Returns the last increment and the total of the entries whose last increment passes `test`. The entries of
    /// the incarnation `me` are left out.
    pub(crate) fn increments_with(
        &self,
        me: Incarnation,
        test: impl Fn(Dot) -> bool,
    ) -> impl Iterator<Item = (Dot, Number)> {
        let others = self
            .increments()
            .iter()
            .filter(move |sum| sum.last.incarnation() != me && test(sum.last));
        others.map(|sum| (sum.last, sum.total.clone()))
    }
}

/// Returns true if the value is kept only until the missing result of a patch arrives.
fn is_replaced(write: &ScalarWrite) -> bool {
    write.value.state() == Some(ValueState::Replaced)
}

/// Returns true if the author of a change had seen the change `dot`. When frames are applied again to a
/// snapshot, it may already contain a later write of the author's own incarnation, and the patches that depend on it.
#[inline]
pub(crate) fn is_seen(author: &Author<'_>, dot: Dot) -> bool {
    author.has_seen(dot) && !(dot.incarnation() == author.dot.incarnation() && dot > author.dot)
}

impl More {
    /// Removes the increments that the author had seen, and drops what is removed entirely.
    fn remove(&mut self, author: &Author<'_>, seen: &[SeenSum]) {
        for sum in seen {
            self.remove_prefix(sum.incarnation, author.seen_of(sum.incarnation), &sum.total);
        }
        self.increments.retain(|sum| sum.is_alive());
    }

    /// Marks an incarnation's increments up to the change number `until` as removed, unless a longer prefix
    /// already is. `total` is their sum.
    fn remove_prefix(&mut self, incarnation: Incarnation, until: u64, total: &Number) {
        let entries = self
            .increments
            .iter_mut()
            .filter(|sum| sum.last.incarnation() == incarnation);
        for entry in entries.filter(|entry| entry.first <= until && entry.removed.0 < until) {
            entry.removed = (until, total.clone());
        }
    }
}

/// The content of a scalar, as a reader sees it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Visible<'a> {
    Nothing,
    Bytes(&'a [u8]),
    /// A string that had to be built, for example from a written value and changed bits or edits.
    Text(Vec<u8>),
    /// A counter: the written number, or 0, plus all increments.
    Sum(Number),
}

impl<'a> From<Cow<'a, [u8]>> for Visible<'a> {
    fn from(string: Cow<'a, [u8]>) -> Self {
        match string {
            Cow::Borrowed(bytes) => Self::Bytes(bytes),
            Cow::Owned(bytes) => Self::Text(bytes),
        }
    }
}

impl<'a> Visible<'a> {
    /// Returns the bytes of the value, or an empty string if there is no value.
    fn into_bytes(self) -> Cow<'a, [u8]> {
        match self {
            Self::Text(bytes) => Cow::Owned(bytes),
            other => other.to_bytes().unwrap_or_default(),
        }
    }

    /// Returns the bytes that `GET` replies with.
    pub(crate) fn to_bytes(&self) -> Option<Cow<'a, [u8]>> {
        match self {
            Self::Nothing => None,
            Self::Bytes(bytes) => Some(Cow::Borrowed(bytes)),
            Self::Text(bytes) => Some(Cow::Owned(bytes.clone())),
            Self::Sum(number) => Some(Cow::Owned(number.to_string().into_bytes())),
        }
    }

    /// Returns the number that an increment adds to: 0 if there is no value, and `None` if it is not a number.
    pub(crate) fn to_number(&self) -> Option<Number> {
        match self {
            Self::Nothing => Some(Number::ZERO),
            Self::Bytes(bytes) => Number::parse(bytes),
            Self::Text(bytes) => Number::parse(bytes),
            Self::Sum(number) => Some(number.clone()),
        }
    }
}

/// Sorts the entries by incarnation, and those of one incarnation by age.
fn sort(increments: &mut [Increments]) {
    increments.sort_by_key(|sum| (sum.last.incarnation(), sum.first));
}
