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
//! The [counter's merge rule](super::counter::merge) says how increments are added, removed and folded.
//!
//! *Edits.* `APPEND`, `SETRANGE` and `BITFIELD` replace nothing. They lie on top of the written
//! value, under the increments, and all of them apply.
//!
//! *Patches.* In the formats before 7, and at a site without others, these commands write a new value. Their frames have
//! only the difference to the *base*, the value that the author had read. A concurrent write may have
//! replaced the base at this site. The new value is then *missing*, and readers see the previous value until
//! a site that has the new value replicates it in full. Replaced values are not kept as bases for later patches:
//! a site that catches up after a long time could patch any of the intermediate values.
//!
//! - `value.rs`: written values. `bits.rs`: the bits of `SETBIT`. `score.rs`: a scalar as a score.
//! - `packed.rs`: the encoding in a block. `merge.rs`: splitting at an expiry, and the merge of two snapshots.
//! - `plain.rs`: the encoding of a key that has only a written value. `written_counter.rs`: one with increments too.
//! - `packed_counter.rs`: the encoding of any other counter, and of those in large hashes and sorted sets.
//! - `packed_field.rs`: the encoding of a field with a TTL in a large hash.
//! - `edit.rs`, `field.rs`: one edit. `edit_log.rs`: their order. `expiry/`: the expiries of a field.
//! - `continued.rs`: the sums that a removal without a list had seen.

pub(crate) mod bits;
mod continued;
pub(crate) mod edit;
mod edit_log;
pub(crate) mod expiry;
pub(crate) mod field;
mod merge;
pub(super) mod packed;
mod packed_counter;
mod packed_field;
mod plain;
mod score;
pub(crate) mod value;
mod written_counter;

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use super::change::{Change, SeenSum, known_sums, own_sums};
use super::counter::merge::{Folded, Increments, sort};
use super::counter::partial_sum::PackedSum;
use super::expiries::RANKED;
use crate::causal::{Author, Dot, History};
use crate::collections::{cache, memory};
use crate::number::Number;
pub(crate) use bits::{Bits, Digit, Text, record_latest};
pub(crate) use edit_log::EditLog;
pub(crate) use packed_counter::PackedCounter;
pub(crate) use packed_field::PackedField;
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
    pub(super) more: Option<Box<More>>,
}

/// The rest of a [`Scalar`]. It is boxed, because a plain string needs none of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct More {
    /// The further written values, and the [annotations](expiry) of a hash field.
    writes: Vec<ScalarWrite>,
    /// The entries, sorted by incarnation and then by age.
    #[serde(deserialize_with = "super::small_vec")]
    pub(super) increments: SmallVec<[Increments; 1]>,
    pub(super) folded: Vec<Folded>,
    /// Bits that `SETBIT` has changed. Snapshots contain them separately.
    #[serde(skip)]
    bits: Option<Box<Bits>>,
    /// Snapshots contain the edits separately, too.
    #[serde(skip)]
    edits: Option<Box<EditLog>>,
}

/// The compact encoding of a counter: one sum for each incarnation, and the folded sums.
pub(crate) type PartialSums = SmallVec<[PackedSum; 4]>;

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
    pub(super) fn tidy(&mut self) {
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
