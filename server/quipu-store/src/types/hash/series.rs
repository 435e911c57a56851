//! A *series*: the encoding of a small hash of counters whose names are timestamps, such as a sliding window.
//!
//! Each field is a row of a [`PackedGrid`]. One track has the timestamps, and each writer has a track with its sums. Neighbouring
//! *buckets* have similar timestamps, change numbers and totals, so these take a few bits each. A few other fields, such as
//! a window's length, are kept as scalars.
//!
//! The encoding is lossless, and keeps the fields in the order in which they were added. It exists only in memory.

use std::borrow::Cow;
use std::ops::Range;

use crate::causal::{Dot, History, Incarnation};
use crate::collections::grid::{MAX_ROWS, PackedGrid, Record, Records, Track};
use crate::collections::{Block, Packed};
use crate::number::{Number, parse_integer};
use crate::types::counter::merge::Increments;
use crate::types::counter::partial_sum::{PackedSum, PartialSum};
use crate::types::string::{PartialSums, Scalar, Visible};

/// The names of buckets: times in milliseconds, from 1973 to 5138.
const TIMESTAMPS: Range<i64> = 100_000_000_000..100_000_000_000_000;

/// The number of buckets from which a series is smaller than a block.
const MIN_BUCKETS: usize = 6;

/// Maximum number of other fields.
const MAX_OTHERS: usize = 4;

/// Maximum size of such a field in a snapshot, in bytes.
const MAX_OTHER_SIZE: usize = 512;

/// The tag of the track with the timestamps. A record has two factors of a timestamp. The second one is the same in
/// all rows, so it takes no bits.
const TIMES: u64 = 0;

/// The bits that the tag of a writer's track has beside the incarnation. A record has the first change number of a sum,
/// the distance to its last, and its total.
const WRITER: u64 = 1;
const FOLDED: u64 = 2;
const TAG_BITS: u32 = 2;

#[derive(Clone, Default)]
pub(crate) struct Series {
    grid: PackedGrid,
    others: Box<[OtherField]>,
}

/// A field that is no bucket: it has another name, or more than small integer sums. Its row has no records.
#[derive(Clone)]
struct OtherField {
    row: usize,
    name: Box<[u8]>,
    scalar: Scalar,
}

/// Conversions.
impl Series {
    /// Converts a block, if that saves memory. Most other hashes are ruled out by their first names.
    #[inline]
    pub(super) fn of_block(block: &Block<Scalar>) -> Option<Self> {
        let is_bucket =
            |(name, encoding, _): &(&[u8], u8, &[u8])| *encoding > 1 && timestamp(name).is_some();
        block.parts().take(MAX_OTHERS + 1).find(is_bucket)?;
        block.parts().filter(is_bucket).nth(MIN_BUCKETS - 1)?;
        Self::of(
            block
                .iter()
                .map(|(name, scalar)| (name.into(), Cow::Owned(scalar))),
        )
    }

    /// Encodes fields with distinct names. Returns `None` if they do not fit, or if none is a bucket.
    pub(super) fn of<'a>(
        fields: impl Iterator<Item = (Cow<'a, [u8]>, Cow<'a, Scalar>)>,
    ) -> Option<Self> {
        Self::build(fields, has_room).filter(|series| series.grid.size() > 0)
    }

    /// Encodes fields. `admits` decides on each one that is no bucket, and gets the number of such fields before it.
    fn build<'a>(
        fields: impl Iterator<Item = (Cow<'a, [u8]>, Cow<'a, Scalar>)>,
        admits: fn(usize, &[u8], &Scalar) -> bool,
    ) -> Option<Self> {
        let mut times = Vec::new();
        let mut sums = Vec::new();
        let mut others = Vec::new();
        for (row, (name, scalar)) in fields.enumerate() {
            match as_bucket(&name, &scalar) {
                _ if row == MAX_ROWS => return None,
                Some((time, partials)) => {
                    times.push((row, time));
                    sums.extend(
                        partials
                            .iter()
                            .map(|sum| (tag_of(sum), (row, record_of(sum)))),
                    );
                }
                None if admits(others.len(), &name, &scalar) => {
                    others.push(OtherField {
                        row,
                        name: name.into(),
                        scalar: scalar.into_owned(),
                    });
                }
                None => return None,
            }
        }

        let mut series = Self {
            grid: PackedGrid::default(),
            others: others.into(),
        };
        series.set_times(&times);
        sums.sort_by_key(|(tag, _)| *tag);
        for track in sums.chunk_by(|one, next| one.0 == next.0) {
            let records: Records = track.iter().map(|(_, record)| *record).collect();
            series.grid.set_track(track[0].0, &records);
        }
        Some(series)
    }
}

/// Changes.
impl Series {
    /// Applies an increment that begins or continues a sum of a known bucket. Otherwise returns `None` and changes nothing.
    pub(super) fn increment(
        &mut self,
        name: &[u8],
        total: &Number,
        by: &Number,
        dot: Dot,
    ) -> Option<()> {
        let row = self.bucket_row(name)?;
        let sum = match self.increments_at(row, dot.incarnation()) {
            Some(mut sum) => {
                sum.extend(dot, total, by)?;
                sum.partial()?
            }
            None if total == by => PartialSum {
                first: dot.number(),
                last: dot,
                total: total.as_integer()?,
            },
            None => return None,
        };

        let sum = PackedSum::new(sum)?;
        self.grid.set(tag_of(&sum), row, Some(record_of(&sum)));
        Some(())
    }

    /// Changes a field like [`Block::change`]. If the result does not fit, leaves the series as it was and returns the
    /// result as the error.
    pub(super) fn change(
        &mut self,
        name: &[u8],
        change: impl FnOnce(&mut Scalar),
    ) -> Result<(), Scalar> {
        let row = self.row_of(name);
        let mut scalar = row
            .map(|row| self.scalar_at(row).into_owned())
            .unwrap_or_default();
        change(&mut scalar);

        match row {
            _ if !scalar.is_empty() => {
                return self.put(row.unwrap_or_else(|| self.len()), name, scalar);
            }
            Some(row) => self.remove(row),
            None => {}
        }
        Ok(())
    }

    /// Changes all fields, and removes those that become empty. `change` may only remove parts of a field.
    pub(super) fn change_all(&mut self, mut change: impl FnMut(&[u8], &mut Scalar)) {
        let fields = self.iter().filter_map(|(name, mut scalar)| {
            change(&name, scalar.to_mut());
            (!scalar.is_empty()).then_some((name, scalar))
        });
        // No limit applies to other fields, because none may be lost.
        *self = Self::build(fields, |_, _, _| true).expect("there are no more rows than before");
    }

    fn put(&mut self, row: usize, name: &[u8], scalar: Scalar) -> Result<(), Scalar> {
        let others = self.others.iter().filter(|other| other.row != row).count();
        match as_bucket(name, &scalar) {
            _ if row == MAX_ROWS => return Err(scalar),
            Some((time, sums)) => {
                self.set_time(row, Some(time));
                self.set_sums(row, &sums);
                self.set_other(row, None);
            }
            None if has_room(others, name, &scalar) => {
                self.set_time(row, None);
                self.set_sums(row, &[]);
                self.set_other(
                    row,
                    Some(OtherField {
                        row,
                        name: name.into(),
                        scalar,
                    }),
                );
            }
            None => return Err(scalar),
        }
        Ok(())
    }

    fn remove(&mut self, row: usize) {
        self.grid.remove_row(row);
        self.set_other(row, None);
        for other in &mut self.others {
            other.row -= usize::from(other.row > row);
        }
    }

    fn set_time(&mut self, row: usize, time: Option<i64>) {
        if self.time_at(row) == time {
            return;
        }

        let first = self
            .grid
            .track(TIMES)
            .and_then(|times| times.records().next());
        if let (Some(time), Some((_, [_, step, _]))) = (time, first)
            && time % step == 0
        {
            return self.grid.set(TIMES, row, Some([time / step, step, 0]));
        }

        let mut times = Vec::with_capacity(MAX_ROWS);
        times.extend(self.times().filter(|(other, _)| *other != row));
        times.extend(time.map(|time| (row, time)));
        times.sort_unstable();
        self.set_times(&times);
    }

    fn set_times(&mut self, times: &[(usize, i64)]) {
        // In a window, this is the length of a bucket.
        let step = times.iter().fold(0, |step, (_, time)| gcd(*time, step));
        let records = times
            .iter()
            .map(|(row, time)| (*row, [time / step, step, 0]));
        self.grid.set_track(TIMES, &records.collect::<Records>());
    }

    fn set_sums(&mut self, row: usize, sums: &[PackedSum]) {
        let old: PartialSums = self.sums_at(row).collect();
        for tag in old.iter().map(tag_of) {
            if sums.iter().all(|sum| tag_of(sum) != tag) {
                self.grid.set(tag, row, None);
            }
        }
        for sum in sums.iter().filter(|sum| !old.contains(sum)) {
            self.grid.set(tag_of(sum), row, Some(record_of(sum)));
        }
    }

    fn set_other(&mut self, row: usize, field: Option<OtherField>) {
        let mut others = std::mem::take(&mut self.others).into_vec();
        others.retain(|other| other.row != row);
        others.extend(field);
        self.others = others.into();
    }
}

/// Reading.
impl Series {
    pub(super) const fn is_empty(&self) -> bool {
        self.grid.size() == 0 && self.others.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.others.len() + self.grid.track(TIMES).map_or(0, |times| times.len())
    }

    /// Returns the timestamp and the value of each bucket. [`Self::other_fields`] returns the rest of the hash.
    pub(crate) fn buckets(&self) -> impl Iterator<Item = (u64, i64)> {
        let totals = self.totals();
        self.times()
            .map(move |(row, time)| (time.unsigned_abs(), totals[row]))
    }

    pub(crate) fn other_fields(&self) -> impl Iterator<Item = (&[u8], &Scalar)> {
        self.others
            .iter()
            .map(|other| (&*other.name, &other.scalar))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Cow<'_, [u8]>, Cow<'_, Scalar>)> {
        (0..self.len()).map(|row| (self.name_at(row), self.scalar_at(row)))
    }

    pub(super) fn row_of(&self, name: &[u8]) -> Option<usize> {
        let other = self.others.iter().find(|other| *other.name == *name);
        other
            .map(|other| other.row)
            .or_else(|| self.bucket_row(name))
    }

    pub(super) fn name_at(&self, row: usize) -> Cow<'_, [u8]> {
        match self.time_at(row) {
            Some(time) => itoa::Buffer::new().format(time).as_bytes().to_vec().into(),
            None => self
                .other_at(row)
                .map(|other| Cow::Borrowed(&*other.name))
                .unwrap_or_default(),
        }
    }

    pub(super) fn scalar_at(&self, row: usize) -> Cow<'_, Scalar> {
        match self.other_at(row) {
            Some(other) => Cow::Borrowed(&other.scalar),
            None => Cow::Owned(Scalar::of_partials(
                &self.sums_at(row).collect::<PartialSums>(),
            )),
        }
    }

    pub(super) fn visible_at(&self, row: usize, history: &History) -> Visible<'_> {
        match self.other_at(row) {
            Some(other) => other.scalar.visible(history),
            None => Visible::Sum(self.sums_at(row).map(|sum| sum.total()).sum::<i64>().into()),
        }
    }

    /// Returns the latest sum of an incarnation in a row.
    pub(super) fn increments_at(&self, row: usize, incarnation: Incarnation) -> Option<Increments> {
        if let Some(other) = self.other_at(row) {
            return other.scalar.increments_of(incarnation).cloned();
        }
        let tag = writer_tag(incarnation);
        Some(
            sum_of(tag, self.grid.track(tag)?.get(row)?)
                .partial()
                .into(),
        )
    }

    /// Returns true if some field may have several sums whose incarnations pass a test.
    pub(super) fn has_several_sums(&self, test: impl Fn(Incarnation) -> bool) -> bool {
        let writers = self
            .writers()
            .filter(|track| test(incarnation_of(track.tag)));
        writers.count() > 1 || self.others.iter().any(|other| other.scalar.has_sums())
    }

    /// Returns true if `test` is true for one of the changes that wrote the fields.
    pub(super) fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        let has = |track: Track<'_>| {
            let tag = track.tag;
            track
                .records()
                .any(|(_, record)| test(sum_of(tag, record).last()))
        };
        self.writers().any(has) || self.others.iter().any(|other| other.scalar.has(test))
    }

    /// Returns the number of sums in all buckets.
    pub(super) fn sum_count(&self) -> usize {
        self.writers().map(|track| track.len()).sum()
    }

    /// Returns the memory outside of this value, in bytes.
    pub(super) fn memory(&self) -> usize {
        let others = self
            .other_fields()
            .map(|(name, scalar)| name.len() + scalar.memory());
        self.grid.size() + size_of_val(&*self.others) + others.sum::<usize>()
    }

    fn bucket_row(&self, name: &[u8]) -> Option<usize> {
        let time = timestamp(name)?;
        // Most changes are for the newest bucket.
        self.grid
            .track(TIMES)?
            .rfind(|record| time_of(record) == time)
    }

    fn times(&self) -> impl Iterator<Item = (usize, i64)> {
        let records = self.grid.track(TIMES).into_iter().flat_map(Track::records);
        records.map(|(row, record)| (row, time_of(record)))
    }

    fn time_at(&self, row: usize) -> Option<i64> {
        self.grid.track(TIMES)?.get(row).map(time_of)
    }

    /// Returns the value of the bucket in each row. Packed sums are too small to overflow.
    fn totals(&self) -> [i64; MAX_ROWS] {
        let mut totals = [0; MAX_ROWS];
        for track in self.writers() {
            for (row, [_, _, total]) in track.records() {
                totals[row] += total;
            }
        }
        totals
    }

    fn sums_at(&self, row: usize) -> impl Iterator<Item = PackedSum> {
        self.writers()
            .filter_map(move |track| Some(sum_of(track.tag, track.get(row)?)))
    }

    fn other_at(&self, row: usize) -> Option<&OtherField> {
        self.others.iter().find(|other| other.row == row)
    }

    fn writers(&self) -> impl Iterator<Item = Track<'_>> {
        self.grid.tracks().filter(|track| track.tag != TIMES)
    }
}

/// Parses the name of a bucket.
#[inline]
pub(super) fn timestamp(name: &[u8]) -> Option<i64> {
    parse_integer(name).filter(|time| TIMESTAMPS.contains(time))
}

/// Returns the timestamp and the sums of a field that is a bucket.
fn as_bucket(name: &[u8], scalar: &Scalar) -> Option<(i64, PartialSums)> {
    let time = timestamp(name)?;
    let mut sums = scalar.partials()?;
    sums.sort_unstable_by_key(tag_of);
    let are_distinct = sums.is_sorted_by(|one, next| tag_of(one) < tag_of(next));
    are_distinct.then_some((time, sums))
}

/// Returns true if a series with this many other fields can take another. It has no room for the expiry of a field.
fn has_room(others: usize, name: &[u8], scalar: &Scalar) -> bool {
    others < MAX_OTHERS
        && name.len() + scalar.size() <= MAX_OTHER_SIZE
        && scalar.is_alive()
        && !scalar.is_flagged()
}

const fn time_of([steps, step, _]: Record) -> i64 {
    steps * step
}

fn writer_tag(incarnation: Incarnation) -> u64 {
    u64::from(incarnation) << TAG_BITS | WRITER
}

fn tag_of(sum: &PackedSum) -> u64 {
    writer_tag(sum.last().incarnation()) | if sum.is_folded() { FOLDED } else { 0 }
}

fn incarnation_of(tag: u64) -> Incarnation {
    Incarnation::try_from(tag >> TAG_BITS).expect("the tag was made from an incarnation")
}

fn record_of(sum: &PackedSum) -> Record {
    let PartialSum { first, last, total } = sum.partial();
    let first = first.cast_signed();
    [first, last.number().cast_signed() - first, total]
}

fn sum_of(tag: u64, [first, distance, total]: Record) -> PackedSum {
    let last = Dot::new(incarnation_of(tag), (first + distance).cast_unsigned());
    let sum = if tag & FOLDED == 0 {
        PackedSum::new(PartialSum {
            first: first.cast_unsigned(),
            last,
            total,
        })
    } else {
        PackedSum::folded(last, total)
    };
    sum.expect("the record was made from a packed sum")
}

const fn gcd(mut one: i64, mut other: i64) -> i64 {
    while other != 0 {
        (one, other) = (other, one % other);
    }
    one
}
