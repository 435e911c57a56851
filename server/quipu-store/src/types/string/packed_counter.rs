//! *Packed* counters: any sums, on top of at most one short written value, in one allocation.
//!
//! Keys, and the entries of large hashes and sorted sets, share this encoding. It is lossless, and exists only in memory.
//! A sum usually takes 5 to 12 bytes. Numbers are varints, and totals are [short](Number::pack_short).
//!
//! ```text
//! counter: length of the write | write | sum | sum | …
//! write:   incarnation | change number | time | value
//! sum:     incarnation and shape | first change number | distance to the last | total | removed prefix
//! ```

use std::ops::Range;

use super::value::{ScalarWrite, Value};
use super::{More, Scalar, Visible};
use crate::causal::{Dot, Incarnation};
use crate::collections::block::take_incarnation;
use crate::collections::cache;
use crate::number::Number;
use crate::types::counter::merge::{Folded, Increments};
use crate::varint::{take, write};

/// Maximum length of the written value.
const MAX_WRITTEN: usize = 64;

/// Size of a buffer that holds most counters, in bytes.
const SCRATCH_CAPACITY: usize = 96;

/// The number of low bits beside a sum's incarnation that hold its [`SumShape`].
const SHAPE_BITS: u32 = 2;

/// A scalar with at least one sum. The default is only a placeholder for a free cell.
#[derive(Clone, Default)]
pub(crate) struct PackedCounter(Box<[u8]>);

/// The kind of a sum, which determines its encoded parts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SumShape {
    /// The increments of one change. The distance is left out.
    OneChange,
    /// A folded sum, which has no distance either.
    Folded,
    SeveralChanges,
    /// The only shape with a removed prefix.
    PartlyRemoved,
}

/// A sum whose totals are not decoded yet.
struct EncodedSum<'a> {
    shape: SumShape,
    first: u64,
    last: Dot,
    /// The rest of the counter, from the sum's total on.
    totals: &'a [u8],
    /// The byte range of the sum in the counter.
    span: Range<usize>,
}

impl PackedCounter {
    /// Converts a scalar. Returns `None` if it has no sums, or more besides them than one short written value.
    #[inline]
    pub(crate) fn of(scalar: &Scalar) -> Option<Self> {
        let More {
            writes,
            increments,
            folded,
            bits,
            edits,
        } = scalar.more.as_deref()?;
        let is_short = |write: &ScalarWrite| {
            write.value.state().is_none() && write.value.bytes().len() <= MAX_WRITTEN
        };
        let has_more = !writes.is_empty() || bits.is_some() || edits.is_some();
        if has_more || !scalar.has_sums() || !scalar.write.iter().all(is_short) {
            return None;
        }

        let mut bytes = Vec::with_capacity(SCRATCH_CAPACITY);
        bytes.push(0);
        if let Some(ScalarWrite { dot, at, value }) = &scalar.write {
            for number in [dot.incarnation().into(), dot.number(), *at] {
                write(&mut bytes, number);
            }
            bytes.extend_from_slice(value.bytes());
            bytes[0] = u8::try_from(bytes.len() - 1).ok()?;
        }

        for sum in increments {
            write_sum(&mut bytes, SumShape::of(sum), sum);
        }
        for Folded { last, total } in folded {
            let sum = Increments::new(last.number(), *last, total.clone());
            write_sum(&mut bytes, SumShape::Folded, &sum);
        }
        Some(Self(bytes[..].into()))
    }

    /// Applies an increment that continues a sum. Otherwise returns `None` and changes nothing.
    pub(crate) fn increment(&mut self, dot: Dot, total: &Number, by: &Number) -> Option<()> {
        self.change_sum(dot.incarnation(), |sum| sum.extend(dot, total, by))
    }

    /// Does what [`Scalar::number_increments`] does.
    pub(crate) fn number_increments(&mut self, dot: Dot) -> Option<Number> {
        self.change_sum(dot.incarnation(), |sum| {
            (sum.last.number() == Dot::PENDING).then(|| sum.assign(dot))
        })
    }

    /// Changes the latest sum of an incarnation. Changes nothing if there is none, or if `change` returns `None`.
    pub(crate) fn change_sum<T>(
        &mut self,
        incarnation: Incarnation,
        change: impl FnOnce(&mut Increments) -> Option<T>,
    ) -> Option<T> {
        let old = self.latest_of(incarnation)?;
        let (mut sum, span) = (old.decode(), old.span);
        let result = change(&mut sum)?;

        let mut new = Vec::with_capacity(SCRATCH_CAPACITY);
        write_sum(&mut new, SumShape::of(&sum), &sum);
        if new.len() == span.len() {
            self.0[span].copy_from_slice(&new);
        } else {
            self.0 = [&self.0[..span.start], &new, &self.0[span.end..]]
                .concat()
                .into();
        }
        Some(result)
    }

    pub(crate) fn to_scalar(&self) -> Scalar {
        let mut more = Box::<More>::default();
        for sum in self.sums() {
            if sum.shape == SumShape::Folded {
                let Increments { last, total, .. } = sum.decode();
                more.folded.push(Folded { last, total });
            } else {
                more.increments.push(sum.decode());
            }
        }

        let write = self.written().map(|(dot, at, value)| ScalarWrite {
            dot,
            at,
            value: Value::new(value),
        });
        Scalar {
            write,
            more: Some(more),
        }
    }

    /// Returns the dot, the [time](ScalarWrite::at) and the value of the write.
    #[inline]
    pub(crate) fn written(&self) -> Option<(Dot, u64, &[u8])> {
        let mut bytes = self
            .0
            .get(1..self.sums_begin())
            .filter(|bytes| !bytes.is_empty())?;
        let dot = Dot::decoded(take_incarnation(&mut bytes), take(&mut bytes));
        Some((dot, take(&mut bytes), bytes))
    }

    /// Returns the string or the field as readers see it.
    pub(crate) fn visible(&self) -> Visible<'_> {
        let Some((_, _, value)) = self.written() else {
            return Visible::Sum(self.total());
        };
        Number::parse(value).map_or(Visible::Bytes(value), |base| {
            Visible::Sum(base.plus(&self.total()))
        })
    }

    /// Returns the sum of all increments that are not removed.
    pub(super) fn total(&self) -> Number {
        self.sums()
            .fold(Number::ZERO, |all, mut sum| match sum.shape {
                SumShape::PartlyRemoved => all.plus(&sum.decode().remaining()),
                _ => all.plus(&Number::unpack_short(&mut sum.totals)),
            })
    }

    /// Returns the latest sum of an incarnation.
    pub(crate) fn increments_of(&self, incarnation: Incarnation) -> Option<Increments> {
        self.latest_of(incarnation).map(|sum| sum.decode())
    }

    /// Does what [`Scalar::visit_latest_sums`] does.
    #[inline]
    pub(crate) fn visit_latest_sums(&self, mut visit: impl FnMut(Dot, &Number)) {
        let mut visit = |(last, mut totals)| visit(last, &Number::unpack_short(&mut totals));

        let mut previous: Option<(Dot, &[u8])> = None;
        for sum in self.sums().take_while(|sum| sum.shape != SumShape::Folded) {
            if let Some(previous) = previous.replace((sum.last, sum.totals))
                && previous.0.incarnation() != sum.last.incarnation()
            {
                visit(previous);
            }
        }
        if let Some(latest) = previous {
            visit(latest);
        }
    }

    /// Returns true if the incarnations of several sums pass a test.
    pub(crate) fn has_several_sums(&self, test: impl Fn(Incarnation) -> bool) -> bool {
        self.sums()
            .filter(|sum| test(sum.last.incarnation()))
            .count()
            > 1
    }

    /// Does what [`Scalar::has`] does.
    pub(crate) fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        self.written().is_some_and(|(dot, ..)| test(dot)) || self.sums().any(|sum| test(sum.last))
    }

    /// Returns the approximate size in a snapshot, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.memory() + super::PART_SIZE * self.sums().count()
    }

    /// Returns the memory outside of this value, in bytes.
    pub(crate) const fn memory(&self) -> usize {
        self.0.len()
    }

    #[inline]
    pub(crate) fn prefetch(&self) {
        cache::prefetch(&*self.0);
    }

    fn latest_of(&self, incarnation: Incarnation) -> Option<EncodedSum<'_>> {
        let unfolded = self.sums().take_while(|sum| sum.shape != SumShape::Folded);
        unfolded
            .filter(|sum| sum.last.incarnation() == incarnation)
            .last()
    }

    /// Returns the sums in the order of the scalar, the folded ones last.
    #[inline]
    fn sums(&self) -> impl Iterator<Item = EncodedSum<'_>> {
        let mut begin = self.sums_begin();
        std::iter::from_fn(move || {
            let sum = (begin < self.0.len()).then(|| EncodedSum::read(&self.0, begin))?;
            begin = sum.span.end;
            Some(sum)
        })
    }

    #[inline]
    fn sums_begin(&self) -> usize {
        self.0.first().map_or(0, |length| 1 + usize::from(*length))
    }
}

impl SumShape {
    fn of(sum: &Increments) -> Self {
        if sum.removed != (0, Number::ZERO) {
            Self::PartlyRemoved
        } else if sum.first == sum.last.number() {
            Self::OneChange
        } else {
            Self::SeveralChanges
        }
    }

    const fn in_header(header: u64) -> Self {
        match header % (1 << SHAPE_BITS) {
            0 => Self::OneChange,
            1 => Self::Folded,
            2 => Self::SeveralChanges,
            _ => Self::PartlyRemoved,
        }
    }

    const fn has_distance(self) -> bool {
        matches!(self, Self::SeveralChanges | Self::PartlyRemoved)
    }
}

impl<'a> EncodedSum<'a> {
    /// Parses the sum at an offset.
    #[inline]
    fn read(counter: &'a [u8], begin: usize) -> Self {
        let mut rest = &counter[begin..];
        let header = take(&mut rest);
        let shape = SumShape::in_header(header);
        let incarnation = Incarnation::try_from(header >> SHAPE_BITS).unwrap_or(Incarnation::MAX);
        let first = take(&mut rest);
        let distance = if shape.has_distance() {
            take(&mut rest)
        } else {
            0
        };

        let totals = rest;
        Number::skip_short(&mut rest);
        if shape == SumShape::PartlyRemoved {
            take(&mut rest);
            Number::skip_short(&mut rest);
        }

        Self {
            shape,
            first,
            last: Dot::decoded(incarnation, first.wrapping_add(distance)),
            totals,
            span: begin..counter.len() - rest.len(),
        }
    }

    fn decode(&self) -> Increments {
        let mut rest = self.totals;
        let mut sum = Increments::new(self.first, self.last, Number::unpack_short(&mut rest));
        if self.shape == SumShape::PartlyRemoved {
            sum.removed = (take(&mut rest), Number::unpack_short(&mut rest));
        }
        sum
    }
}

fn write_sum(bytes: &mut Vec<u8>, shape: SumShape, sum: &Increments) {
    let Increments {
        first,
        last,
        total,
        removed,
    } = sum;
    write(
        bytes,
        u64::from(last.incarnation()) << SHAPE_BITS | shape as u64,
    );
    write(bytes, *first);
    if shape.has_distance() {
        write(bytes, last.number().wrapping_sub(*first));
    }

    total.pack_short(bytes);
    if shape == SumShape::PartlyRemoved {
        write(bytes, removed.0);
        removed.1.pack_short(bytes);
    }
}

#[cfg(test)]
mod tests {
    use fastrand::Rng;

    use super::*;
    use crate::causal::History;

    const INCARNATIONS: [Incarnation; 4] = [0, 1, 32, Incarnation::MAX];

    fn amount(rng: &mut Rng) -> Number {
        let text = format!("{}e{}", rng.i64(..) >> rng.u32(..64), rng.i8(-17..9));
        Number::parse(text.as_bytes()).unwrap()
    }

    /// Adds to a scalar, and checks that the fast paths of its packed form have the same result or none.
    fn increment(scalar: &mut Scalar, dot: Dot, rng: &mut Rng) {
        let by = amount(rng);
        let own = scalar
            .increments_of(dot.incarnation())
            .filter(|_| rng.u8(..8) > 0);
        let total = own.map_or_else(|| by.clone(), |own| own.total.plus(&by));
        let first_dot = if rng.bool() {
            dot
        } else {
            Dot::new(dot.incarnation(), Dot::PENDING)
        };

        let packed = PackedCounter::of(scalar);
        scalar.increment(first_dot, total.clone(), &by, 0);
        if let Some(mut packed) = packed
            && packed.increment(first_dot, &total, &by).is_some()
        {
            assert_eq!(packed.to_scalar(), *scalar);
        }

        let mut packed = PackedCounter::of(scalar).unwrap();
        assert_eq!(packed.number_increments(dot), scalar.number_increments(dot));
        assert_eq!(packed.to_scalar(), *scalar);
    }

    #[test]
    fn a_packed_counter_reads_and_changes_like_its_scalar() {
        let mut history = History::default();
        history.index_of(crate::testing::id("paris", 1));

        for seed in 0..100 {
            let mut rng = Rng::with_seed(seed);
            let mut scalar = Scalar::default();
            let mut number = 0;
            for _ in 0..30 {
                number += 1 + (rng.u64(..) >> rng.u32(24..64));
                let incarnation = rng.choice(INCARNATIONS).unwrap();
                let dot = Dot::new(incarnation, number);
                match rng.u8(..10) {
                    0 => {
                        let value =
                            Value::new(rng.choice(["1.5", "-7", "text", ""]).unwrap().as_bytes());
                        scalar.write = Some(ScalarWrite {
                            dot: Dot::new(0, number),
                            at: rng.u64(..),
                            value,
                        });
                    }
                    1 => {
                        let folded = Folded {
                            last: dot,
                            total: amount(&mut rng),
                        };
                        scalar.more.get_or_insert_default().folded.push(folded);
                    }
                    2 => {
                        scalar.remove_increments(incarnation, rng.u64(..number), &amount(&mut rng));
                    }
                    _ => increment(&mut scalar, dot, &mut rng),
                }

                let Some(packed) = PackedCounter::of(&scalar) else {
                    assert!(!scalar.has_sums(), "seed {seed}");
                    continue;
                };
                assert_eq!(packed.to_scalar(), scalar, "seed {seed}");
                assert_eq!(packed.visible(), scalar.visible(&history), "seed {seed}");
                assert_eq!(Some(packed.score()), scalar.score(), "seed {seed}");
                assert_eq!(
                    packed.increments_of(incarnation).as_ref(),
                    scalar.increments_of(incarnation)
                );
                let is_latest = |dot: Dot| dot.number() == number;
                assert_eq!(packed.has(&is_latest), scalar.has(&is_latest));

                let [mut visited, mut expected] = [Vec::new(), Vec::new()];
                packed.visit_latest_sums(|last, total| visited.push((last, total.clone())));
                scalar.visit_latest_sums(|last, total| expected.push((last, total.clone())));
                assert_eq!(visited, expected, "seed {seed}");
            }
        }
    }
}
