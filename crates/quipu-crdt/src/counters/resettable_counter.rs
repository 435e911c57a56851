//! A counter that can be reset without losing steps that the reset had not seen.
//!
//! Each increment or decrement (a *step*) is a change with its own dot, and the value is the sum of the live steps.
//!
//! *Why a dot for each step.* A reset may have seen any part of another replica's steps. In the embedded
//! counter, each replica keeps its sum under one dot, and must at some step replace this dot by a new one. If
//! it keeps the dot, a reset that saw 3 of 5 steps removes all 5. If it moves the whole sum to a new dot, a
//! reset that saw the old dot removes nothing. With a dot for each step, a reset is exact.
//!
//! *Left out:* compacting old steps into one. That is exact only once the steps are causally stable, so that no replica
//! can still send a reset that has seen just some of them.

use alloc::vec::Vec;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::num::NonZeroU64;

use crate::causality::dot_runs::{DotRuns, Span};
use crate::{Causal, CausalContext, Dot, DotStore, Overflow, ReplicaId, Writer};

/// A counter that goes up and down and can be reset. The state is `Causal<ResettableCounter>`.
///
/// A *step* is one increment or decrement. A reset removes the steps that its author had seen, and no others. In an
/// [`OrMap`](crate::OrMap), removing a key is a reset. **The counter keeps history** until then, so use a
/// [`PnCounterMap`](crate::PnCounterMap) for counts by key.
///
/// ```
/// use quipu_crdt::{Causal, Lattice, ResettableCounter, fresh_replica_id};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut at_alice: Causal<ResettableCounter> = Causal::default();
/// at_alice.add(alice, 7)?;
/// let mut at_bob = at_alice.clone();
///
/// let reset = at_alice.reset(alice);
/// let one_more = at_bob.add(bob, 1)?;
/// at_alice.join(&one_more);
/// at_bob.join(&reset);
/// assert_eq!((at_alice.value(), at_bob.value()), (1, 1));
/// # Ok::<(), quipu_crdt::Overflow>(())
/// ```
///
/// # Concurrent changes
/// | from a value of 7, at the same time | after all deltas have arrived |
/// |---|---|
/// | Alice adds 2, Bob takes 1 | 8 |
/// | Alice resets, Bob adds 1 | 1: not 8, and not 0 |
/// | Alice resets, Bob resets | 0 |
///
/// *Rule:* the value is the sum of the steps that no reset had seen.
///
/// # Cost
/// Equal consecutive steps of one replica are stored as one run of 24 bytes. A counter alone in its
/// [`Causal`] that goes up by 1 takes one run for each replica. **Steps that differ, or that alternate with
/// other changes in the same `Causal`, take a run each**, so memory grows with the steps since the last
/// reset. For r runs, a step takes O(log r), the value O(1), and a reset O(r). If no reset is needed, a
/// [`PnCounter`](crate::PnCounter) is smaller.
///
/// *Source:* Baquero, Almeida and Lerche, *The problem with embedded CRDT counters and a solution*, 2016, for
/// the problem; Almeida, Shoker and Baquero, 2018.
#[derive(Clone, Default)]
pub struct ResettableCounter {
    /// The live steps. No step is 0.
    steps: DotRuns<i64>,
    /// The sum and number of all live steps.
    total: Total,
}

/// The sum of steps, and their number. The sum is modulo 2^128, which only matters beyond 2^64 steps.
#[derive(Clone, Copy, Debug, Default)]
struct Total {
    sum: i128,
    steps: u128,
}

impl Total {
    /// The total of a run in which each dot has the value `step`. The sum always fits into an `i128`.
    fn of((_, first, last): Span, step: i64) -> Self {
        let steps = (last - first).saturating_add(1);
        Self {
            sum: i128::from(step) * i128::from(steps),
            steps: steps.into(),
        }
    }
}

impl ResettableCounter {
    /// Adds `step`, which may be negative, and returns the delta. Adding 0 changes nothing.
    ///
    /// # Errors
    /// [`Overflow`] if the replica has made 2^64 - 1 changes; then nothing is changed.
    pub fn add(&mut self, writer: &mut Writer<'_>, step: i64) -> Result<Self, Overflow> {
        let mut delta = Self::default();
        if step != 0 {
            let Dot { replica, counter } = writer.dot()?;
            let span = (replica, counter.get(), counter.get());
            self.insert_steps(span, step);
            delta.insert_steps(span, step);
        }
        Ok(delta)
    }

    /// Removes the steps that are known here and returns the delta. Its store is empty, and its context holds
    /// the removed dots.
    pub fn reset(&mut self, writer: &mut Writer<'_>) -> Self {
        writer.forget_all(&self.dots());
        *self = Self::default();
        Self::default()
    }

    /// The sum of the live steps. It is exact for fewer than 2^64 steps, and saturates at the limits of 128
    /// bits beyond that. No machine runs long enough to make so many.
    pub fn value(&self) -> i128 {
        if self.total.steps <= u64::MAX.into() {
            self.total.sum
        } else {
            self.saturating_sum()
        }
    }

    /// The number of live steps.
    pub fn steps(&self) -> u128 {
        self.total.steps
    }

    /// True if no step is alive. A counter that went up and down by the same amount is 0 and not empty.
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// The number of runs in which the steps are stored. The memory of the counter is proportional to it.
    pub fn runs(&self) -> usize {
        self.steps.rows().map(|(_, runs)| runs.count()).sum()
    }

    /// The runs of live steps, in the order of dots.
    pub(crate) fn spans(&self) -> impl Iterator<Item = (Span, i64)> {
        self.steps.iter().map(|(span, step)| (span, *step))
    }

    /// True if some live step is negative.
    #[cfg(feature = "serde")]
    pub(crate) fn has_decrements(&self) -> bool {
        self.steps.iter().any(|(_, step)| *step < 0)
    }

    /// The sum of the live steps, computed run by run with saturation.
    fn saturating_sum(&self) -> i128 {
        let all = || {
            self.steps
                .iter()
                .map(|(span, step)| Total::of(span, *step).sum)
        };
        let up = all().map(|sum| sum.max(0)).fold(0, i128::saturating_add);
        all().map(|sum| sum.min(0)).fold(up, i128::saturating_add)
    }

    /// Stores `step` under each dot of `span`, and updates the total. The dots must be new.
    fn insert_steps(&mut self, span: Span, step: i64) {
        let Total { sum, steps } = Total::of(span, step);
        self.total.sum = self.total.sum.wrapping_add(sum);
        self.total.steps = self.total.steps.saturating_add(steps);
        self.steps.insert(span, step);
    }

    /// Removes the dots of `span`, and updates the total. They must be live and have the value `step`.
    fn remove_steps(&mut self, span: Span, step: i64) {
        let Total { sum, steps } = Total::of(span, step);
        self.total.sum = self.total.sum.wrapping_sub(sum);
        self.total.steps = self.total.steps.saturating_sub(steps);
        self.steps.remove(span);
    }
}

impl Causal<ResettableCounter> {
    /// Adds `step` in the name of `replica`, which must be the caller's own id, and returns the delta.
    ///
    /// # Errors
    /// As for [`ResettableCounter::add`].
    pub fn add(&mut self, replica: ReplicaId, step: i64) -> Result<Self, Overflow> {
        self.change_unchecked(replica, |counter, writer| counter.add(writer, step))
    }

    /// Removes the steps that are known here and returns the delta.
    pub fn reset(&mut self, replica: ReplicaId) -> Self {
        self.remove_unchecked(replica, ResettableCounter::reset)
    }
}

impl DotStore for ResettableCounter {
    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext) {
        // Remove the steps that the other side has seen and no longer holds.
        let gone = self.steps.within_but_not_in(theirs, &other.steps);
        let gone: Vec<(Span, i64)> = gone.map(|(span, step)| (span, *step)).collect();
        for (span, step) in gone {
            self.remove_steps(span, step);
        }

        // Add the steps that were never seen here.
        other
            .steps
            .outside(ours)
            .for_each(|(span, step)| self.insert_steps(span, *step));
    }

    fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Visits the dots of a run one by one, even if the run is long. [`DotStore::dots`] is faster.
    fn for_each_dot(&self, visit: &mut dyn FnMut(Dot)) {
        for ((replica, first, last), _) in self.steps.iter() {
            for number in (first..=last).filter_map(NonZeroU64::new) {
                visit(Dot::new(replica, number));
            }
        }
    }

    fn dots(&self) -> CausalContext {
        self.steps.dots()
    }

    fn dots_within(&self, context: &CausalContext) -> CausalContext {
        CausalContext::of_spans(self.steps.within(context).map(|(span, _)| span))
    }

    fn unknown_to(&self, context: &CausalContext) -> Self {
        let mut unknown = Self::default();
        for (span, step) in self.steps.outside(context) {
            unknown.insert_steps(span, *step);
        }
        unknown
    }

    fn part_within(&self, context: &CausalContext) -> Self {
        let mut part = Self::default();
        for (span, step) in self.steps.within(context) {
            part.insert_steps(span, *step);
        }
        part
    }

    fn sample_dots(&self) -> CausalContext {
        self.steps.first_dot()
    }
}

impl PartialEq for ResettableCounter {
    fn eq(&self, other: &Self) -> bool {
        self.steps == other.steps
    }
}

impl Eq for ResettableCounter {}

impl Hash for ResettableCounter {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.steps.hash(state);
    }
}

impl fmt::Debug for ResettableCounter {
    /// `{n0@1: 1..=3 by 2, 5..=5 by -1}`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "{";
        for (replica, runs) in self.steps.rows() {
            write!(f, "{separator}{replica}:")?;
            for (number, (first, last, step)) in runs.iter().enumerate() {
                let comma = if number == 0 { "" } else { "," };
                write!(f, "{comma} {first}..={last} by {step}")?;
            }
            separator = ", ";
        }
        f.write_str(if self.is_empty() { "{}" } else { "}" })
    }
}

#[cfg(feature = "serde")]
mod wire {
    use alloc::vec::Vec;
    use core::fmt;

    use serde::de::{DeserializeSeed, Error, MapAccess, SeqAccess, Visitor};
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::ResettableCounter;
    use crate::causality::runs::Runs;
    use crate::encoding::{EncodedReplica, Encoding, Number, next_replica};

    impl Serialize for ResettableCounter {
        /// Serializes as a map from replicas to runs. Each run has its first and last number and the step:
        /// `{"n0@1f": [[1, 3, 1]]}`. Binary formats store a run as the length of the gap before it, its own
        /// length minus one, and the step.
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            let encoding = Encoding::of(&serializer);
            let rows = self.steps.rows().map(|(replica, runs)| {
                (EncodedReplica(replica, encoding), triples(runs, encoding))
            });
            serializer.collect_map(rows)
        }
    }

    /// Encodes runs as the triples that `serialize` describes.
    fn triples(
        runs: &Runs<i64>,
        encoding: Encoding,
    ) -> Vec<(Number<u64>, Number<u64>, Number<i64>)> {
        let mut end = 0;
        let triple = |(first, last, step): (u64, u64, &i64)| {
            let skipped = first - end - 1;
            end = last;
            match encoding {
                Encoding::Readable => (Number(first), Number(last), Number(*step)),
                Encoding::Compact => (Number(skipped), Number(last - first), Number(*step)),
            }
        };
        runs.iter().map(triple).collect()
    }

    impl<'de> Deserialize<'de> for ResettableCounter {
        /// Rejects counters that no replica writes: a replica without runs, steps of 0, and runs that overlap,
        /// descend or should be one.
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            deserializer.deserialize_map(RowsVisitor)
        }
    }

    struct RowsVisitor;

    impl<'de> Visitor<'de> for RowsVisitor {
        type Value = ResettableCounter;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a map from replicas to runs of steps")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<ResettableCounter, A::Error> {
            let mut counter = ResettableCounter::default();
            let mut last = None;
            while let Some((replica, encoding)) = next_replica(&mut map, last)? {
                let runs = map.next_value_seed(RunsSeed { encoding })?;
                if runs.is_empty() {
                    return Err(A::Error::custom(format_args!("{replica} has no steps")));
                }
                if counter.steps.row(replica).is_some() {
                    return Err(A::Error::custom(format_args!("{replica} occurs twice")));
                }

                for (first, last, step) in runs.iter() {
                    counter.insert_steps((replica, first, last), *step);
                }
                last = Some(replica);
            }
            Ok(counter)
        }
    }

    struct RunsSeed {
        encoding: Encoding,
    }

    impl<'de> DeserializeSeed<'de> for RunsSeed {
        type Value = Runs<i64>;

        fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Runs<i64>, D::Error> {
            deserializer.deserialize_seq(self)
        }
    }

    impl<'de> Visitor<'de> for RunsSeed {
        type Value = Runs<i64>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("ascending runs of change numbers, each with a step other than 0")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Runs<i64>, A::Error> {
            let mut runs = Runs::default();
            while let Some((Number(a), Number(b), Number(step))) = seq.next_element()? {
                let bounds = match self.encoding {
                    Encoding::Readable => Some((a, b)),
                    Encoding::Compact => absolute(runs.largest(), a, b),
                };
                if step == 0
                    || !bounds.is_some_and(|(first, last)| runs.try_append(first, last, step))
                {
                    return Err(A::Error::custom(format_args!(
                        "the run ({a}, {b}, {step}) is out of place"
                    )));
                }
            }
            Ok(runs)
        }
    }

    /// Decodes a compact run to its first and last number, or returns `None` on overflow. `end` is the last number of
    /// the previous run, and `skipped` the length of the gap after it.
    fn absolute(end: u64, skipped: u64, len_minus_one: u64) -> Option<(u64, u64)> {
        let first = end.checked_add(1)?.checked_add(skipped)?;
        Some((first, first.checked_add(len_minus_one)?))
    }
}
