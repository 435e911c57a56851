//! The causal context: a set of seen changes, which may have gaps.
//!
//! For each replica it holds a prefix, 1 to n, as a version vector does, and ranges beyond a gap. When a gap
//! is filled, the ranges around it become one.

use core::cmp::Ordering;
use core::fmt;
use core::num::NonZeroU64;

use smallvec::SmallVec;

use crate::causality::dot_runs::Span;
use crate::causality::ranges::Ranges;
use crate::{Dot, Lattice, NodeName, Overflow, ReplicaId, VersionVector};

/// A set of changes, such as all that a replica has seen. It can hold gaps, so that deltas may arrive in any order.
///
/// ```
/// use quipu_crdt::{CausalContext, Lattice, fresh_replica_id};
///
/// let alice = fresh_replica_id!("alice");
/// let mut at_alice = CausalContext::default();
/// let [first, second] = [at_alice.next_dot(alice)?, at_alice.next_dot(alice)?];
///
/// let mut at_bob = CausalContext::of(second); // the second change arrived first
/// assert!(at_bob.contains(second) && !at_bob.contains(first));
/// at_bob.join(&CausalContext::of(first));
/// assert_eq!(at_bob, at_alice);
/// # Ok::<(), quipu_crdt::Overflow>(())
/// ```
///
/// # Concurrent changes
/// A join is the union:
///
/// | Alice has seen | Bob has seen | joined |
/// |---|---|---|
/// | alice 1 to 3 | alice 1, bob 1 to 2 | alice 1 to 3, bob 1 to 2 |
/// | alice 3 | alice 1 | alice 1 and 3: change 2 is missing |
///
/// In a [`Causal`](crate::Causal) state, a change that is in the context and not alive was removed.
///
/// # Cost
/// For n replicas and r ranges of one of them, a look-up takes O(log n + log r). Joining a context with few
/// ranges takes this time for each of them. A replica takes 48 bytes without gaps, and 16 to 32 more for each
/// range beyond a gap. Replicas that have left stay until all members call
/// [`Causal::retire`](crate::Causal::retire).
///
/// *Source:* Almeida, Shoker and Baquero, *Delta State Replicated Data Types*, 2018 (causal context); Preguiça et al.,
/// *Dotted Version Vectors*, 2010.
#[derive(Clone, Default)]
pub struct CausalContext {
    /// In ascending order of the replicas. No row is empty.
    rows: SmallVec<[Row; 1]>,
    /// The index of the row that was used last. It is only a hint: each use checks it, and comparisons ignore it.
    hint: usize,
}

/// The seen counters of one replica.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Row {
    replica: ReplicaId,
    seen: Ranges,
}

impl CausalContext {
    /// Creates a context that contains only `dot`.
    #[inline]
    pub fn of(dot: Dot) -> Self {
        let row = Row {
            replica: dot.replica,
            seen: Ranges::of(dot.counter),
        };
        Self {
            rows: SmallVec::from_buf([row]),
            hint: 0,
        }
    }

    /// Creates a context with the dots `first..=last` of one replica. It is empty if `last` is 0.
    #[inline]
    pub(crate) fn span(replica: ReplicaId, first: u64, last: u64) -> Self {
        if last == 0 {
            return Self::default();
        }
        let row = Row {
            replica,
            seen: Ranges::span(first, last),
        };
        Self {
            rows: SmallVec::from_buf([row]),
            hint: 0,
        }
    }

    /// Numbers the next change of `replica`, which must be the caller's own id, and records it.
    ///
    /// # Errors
    /// [`Overflow`] if the replica has made 2^64 - 1 changes; then nothing is changed.
    #[inline]
    pub fn next_dot(&mut self, replica: ReplicaId) -> Result<Dot, Overflow> {
        self.next_counter(replica)
            .map(|counter| Dot::new(replica, counter))
    }

    /// Like [`CausalContext::next_dot`], but returns only the number.
    #[inline]
    pub(crate) fn next_counter(&mut self, replica: ReplicaId) -> Result<NonZeroU64, Overflow> {
        match self.rows.get_mut(self.hint) {
            Some(row) if row.replica == replica => row.seen.append_next(),
            _ => self.next_counter_slow(replica.node.word(), replica.incarnation),
        }
    }

    /// The slow path of [`CausalContext::next_counter`]. The id is passed in registers: see
    /// [`CausalContext::search`].
    #[inline(never)]
    fn next_counter_slow(&mut self, name: u128, incarnation: u64) -> Result<NonZeroU64, Overflow> {
        let replica = ReplicaId::new(NodeName::from_word(name), incarnation);
        let at = match self.search(name, incarnation) {
            Ok(at) => at,
            Err(at) => {
                self.rows.insert(
                    at,
                    Row {
                        replica,
                        seen: Ranges::default(),
                    },
                );
                at
            }
        };

        self.hint = at;
        self.rows[at].seen.append_next()
    }

    /// Adds a dot.
    #[inline]
    pub fn insert(&mut self, dot: Dot) {
        match self.find(dot.replica) {
            Ok(at) => {
                let number = dot.counter.get();
                self.rows[at].seen.fill(number, number);
                self.hint = at;
            }
            Err(at) => self.insert_row(
                at,
                dot.replica.node.word(),
                dot.replica.incarnation,
                dot.counter,
            ),
        }
    }

    /// The slow path of [`CausalContext::insert`]: inserts a new row with one dot at the index `at`.
    #[inline(never)]
    fn insert_row(&mut self, at: usize, name: u128, incarnation: u64, number: NonZeroU64) {
        let replica = ReplicaId::new(NodeName::from_word(name), incarnation);
        self.rows.insert(
            at,
            Row {
                replica,
                seen: Ranges::of(number),
            },
        );
        self.hint = at;
    }

    /// The context with the dots of these spans, which may come in any order. A span is a replica with the first and
    /// the last number of a range of its dots.
    pub(crate) fn of_spans(spans: impl IntoIterator<Item = Span>) -> Self {
        let mut context = Self::default();
        spans.into_iter().for_each(|span| context.insert_span(span));
        context
    }

    /// Adds a span of dots.
    pub(crate) fn insert_span(&mut self, (replica, first, last): Span) {
        let at = self.find(replica).unwrap_or_else(|at| {
            self.rows.insert(
                at,
                Row {
                    replica,
                    seen: Ranges::default(),
                },
            );
            at
        });
        self.rows[at].seen.fill(first, last);
        self.hint = at;
    }

    /// True if the dot has been seen.
    #[inline]
    pub fn contains(&self, dot: Dot) -> bool {
        self.find(dot.replica)
            .is_ok_and(|at| self.rows[at].seen.contains(dot.counter.get()))
    }

    /// The largest number of a change of `replica` that has been seen; 0 if none has.
    #[inline]
    pub fn largest(&self, replica: ReplicaId) -> u64 {
        self.find(replica)
            .map_or(0, |at| self.rows[at].seen.largest())
    }

    /// The number of dots that have been seen. It saturates at `u64::MAX`.
    pub fn len(&self) -> u64 {
        self.rows
            .iter()
            .map(|row| row.seen.len())
            .fold(0, u64::saturating_add)
    }

    /// True if nothing has been seen.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// True if a change is in the set and an earlier change of the same replica is not.
    pub fn has_gaps(&self) -> bool {
        self.ranges().any(|(_, first, _)| first > 1)
    }

    /// The ranges of each replica, first and last number, in the order of the replicas' ids.
    pub fn ranges(&self) -> impl Iterator<Item = (ReplicaId, u64, u64)> + '_ {
        self.rows.iter().flat_map(|row| {
            row.seen
                .ranges()
                .map(|(first, last)| (row.replica, first, last))
        })
    }

    /// All dots in order. A range of a million changes gives a million dots.
    pub fn dots(&self) -> impl Iterator<Item = Dot> + '_ {
        self.ranges().flat_map(|(replica, first, last)| {
            (first..=last)
                .filter_map(NonZeroU64::new)
                .map(move |counter| Dot::new(replica, counter))
        })
    }

    /// The ranges of one replica, first and last number.
    pub fn ranges_of(&self, replica: ReplicaId) -> impl Iterator<Item = (u64, u64)> + '_ {
        self.find(replica)
            .ok()
            .into_iter()
            .flat_map(|at| self.rows[at].seen.ranges())
    }

    /// The replicas in id order, each with its seen changes.
    pub(crate) fn rows(&self) -> impl ExactSizeIterator<Item = (ReplicaId, &Ranges)> + '_ {
        self.rows.iter().map(|row| (row.replica, &row.seen))
    }

    /// Up to 16 replicas, evenly spread.
    pub(crate) fn sample(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        let step = self.rows.len() / 16 + 1;
        self.rows.iter().step_by(step).map(|row| row.replica)
    }

    /// The seen changes of one replica.
    #[inline]
    pub(crate) fn seen_of(&self, replica: ReplicaId) -> Option<&Ranges> {
        self.find(replica).ok().map(|at| &self.rows[at].seen)
    }

    /// True if every change of `replica` that `other` has seen was seen here.
    pub(crate) fn includes_all_of(&self, replica: ReplicaId, other: &Self) -> bool {
        let mine = self.seen_of(replica);
        other
            .seen_of(replica)
            .is_none_or(|theirs| mine.is_some_and(|mine| mine.includes(theirs)))
    }

    /// Removes all dots of a replica.
    pub(crate) fn forget(&mut self, replica: ReplicaId) {
        self.rows.retain(|row| row.replica != replica);
    }

    /// Removes the dots of `other`. Unlike [`Lattice::difference`], it does not copy the rest.
    pub(crate) fn remove_all(&mut self, other: &Self) {
        let mut has_empty_row = false;
        for (replica, first, last) in other.ranges() {
            if let Ok(at) = self.find(replica) {
                self.rows[at].seen.remove(first, last);
                has_empty_row |= self.rows[at].seen.is_empty();
            }
        }

        if has_empty_row {
            self.rows.retain(|row| !row.seen.is_empty());
        }
    }

    /// Removes and returns the first dots, at most `budget` of them. Subtracts their number from `budget`.
    pub(crate) fn take_first(&mut self, budget: &mut usize) -> Self {
        let mut taken = Self::default();
        for (replica, first, last) in self.ranges() {
            if *budget == 0 {
                break;
            }
            let more =
                usize::try_from(last - first).map_or(*budget - 1, |rest| rest.min(*budget - 1));
            taken.insert_span((replica, first, first + more as u64));
            *budget -= more + 1;
        }

        self.remove_all(&taken);
        taken
    }

    /// The dots that are in both contexts.
    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        if other.rows.len() < self.rows.len() {
            return other.intersection(self);
        }
        self.pointwise(other, |mine, theirs| {
            theirs.map(|theirs| mine.intersection(theirs))
        })
    }

    /// Combines each row with the row of the same replica in the other context. Leaves out empty results.
    fn pointwise(
        &self,
        other: &Self,
        op: impl Fn(&Ranges, Option<&Ranges>) -> Option<Ranges>,
    ) -> Self {
        let mut result = Self::default();
        for row in &self.rows {
            if let Some(seen) = op(&row.seen, other.seen_of(row.replica))
                && !seen.is_empty()
            {
                result.rows.push(Row {
                    replica: row.replica,
                    seen,
                });
            }
        }
        result
    }

    /// Joins a context with several rows. New rows are appended, and sorted in at the end.
    fn join_many(&mut self, other: &Self) {
        let old_len = self.rows.len();
        let mut from = 0;
        for row in &other.rows {
            // Usually both sides have the same replicas. Otherwise the row is searched for.
            if self.rows[from..old_len]
                .first()
                .is_none_or(|mine| mine.replica != row.replica)
            {
                from += self.rows[from..old_len].partition_point(|mine| mine.replica < row.replica);
            }
            match self.rows[from..old_len].first_mut() {
                Some(mine) if mine.replica == row.replica => {
                    mine.seen.join(&row.seen);
                    from += 1;
                }
                _ => self.rows.push(row.clone()),
            }
        }

        if self.rows.len() > old_len {
            // Two ascending runs, which the stable sort merges in one pass.
            sort_rows(&mut self.rows);
        }
    }

    /// Like [`CausalContext::search`], but tries the row that was used last first.
    #[inline]
    fn find(&self, replica: ReplicaId) -> Result<usize, usize> {
        match self.rows.get(self.hint) {
            Some(row) if row.replica == replica => Ok(self.hint),
            _ => self.search(replica.node.word(), replica.incarnation),
        }
    }

    /// The index of a replica's row, or the index at which to insert it.
    ///
    /// The id is split into two integers so that it is passed in registers. A `ReplicaId` would be passed in memory,
    /// and the inlined caller would pay for that store even on the fast path, which does not make this call.
    #[inline(never)]
    fn search(&self, name: u128, incarnation: u64) -> Result<usize, usize> {
        let replica = ReplicaId::new(NodeName::from_word(name), incarnation);
        self.rows.binary_search_by_key(&replica, |row| row.replica)
    }
}

impl From<&VersionVector> for CausalContext {
    fn from(known: &VersionVector) -> Self {
        let rows = known.iter().map(|(replica, count)| Row {
            replica,
            seen: Ranges::span(1, count),
        });
        Self {
            rows: rows.collect(),
            hint: 0,
        }
    }
}

impl FromIterator<Dot> for CausalContext {
    fn from_iter<I: IntoIterator<Item = Dot>>(dots: I) -> Self {
        let mut context = Self::default();
        dots.into_iter().for_each(|dot| context.insert(dot));
        context
    }
}

impl Lattice for CausalContext {
    fn join(&mut self, other: &Self) {
        // The context of a delta usually has one row.
        if let [row] = &other.rows[..] {
            match self.find(row.replica) {
                Ok(at) => self.rows[at].seen.join(&row.seen),
                Err(at) => self.rows.insert(at, row.clone()),
            }
        } else if self.rows.is_empty() {
            self.rows.clone_from(&other.rows);
        } else {
            self.join_many(other);
        }
    }

    fn includes(&self, other: &Self) -> bool {
        self.rows.len() >= other.rows.len()
            && other.rows.iter().all(|row| {
                self.seen_of(row.replica)
                    .is_some_and(|seen| seen.includes(&row.seen))
            })
    }

    /// The dots that `known` lacks.
    fn difference(&self, known: &Self) -> Self {
        self.pointwise(known, |mine, theirs| {
            Some(theirs.map_or_else(|| mine.clone(), |theirs| mine.difference(theirs)))
        })
    }

    fn is_bottom(&self) -> bool {
        self.rows.is_empty()
    }
}

impl PartialEq for CausalContext {
    fn eq(&self, other: &Self) -> bool {
        self.rows == other.rows
    }
}

impl Eq for CausalContext {}

impl core::hash::Hash for CausalContext {
    fn hash<H: core::hash::Hasher>(&self, state: &mut H) {
        self.rows.hash(state);
    }
}

impl PartialOrd for CausalContext {
    /// Orders contexts by set inclusion. Returns `None` if they are concurrent.
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        self.compare(other)
    }
}

impl fmt::Debug for CausalContext {
    /// Writes the ranges of each replica: `{n0@1: 1..=3 5..=5}`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("{")?;
        for (number, row) in self.rows.iter().enumerate() {
            write!(f, "{}{}:", if number == 0 { "" } else { ", " }, row.replica)?;
            for (first, last) in row.seen.ranges() {
                write!(f, " {first}..={last}")?;
            }
        }
        f.write_str("}")
    }
}

/// Sorts rows by replica. A sort inside the generic decoder would be compiled once for each format.
fn sort_rows(rows: &mut [Row]) {
    rows.sort_by_key(|row| row.replica);
}

#[cfg(feature = "serde")]
mod wire {
    use alloc::vec::Vec;
    use core::fmt;

    use serde::de::{Error, MapAccess, SeqAccess, Visitor};
    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use smallvec::SmallVec;

    use super::{CausalContext, Row};
    use crate::causality::ranges::Ranges;
    use crate::encoding::{EncodedReplica, Encoding, Number, next_replica};

    impl Serialize for CausalContext {
        /// Serializes as a map from replicas to ranges: `{"n0@1f": [[1, 3], [5, 5]]}`. Binary formats store a
        /// range as the length of the gap before it and its own length minus one, so that most ranges take
        /// two bytes.
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            let encoding = Encoding::of(&serializer);
            let entry = |row: &Row| {
                (
                    EncodedReplica(row.replica, encoding),
                    pairs(&row.seen, encoding),
                )
            };
            serializer.collect_map(self.rows.iter().map(entry))
        }
    }

    /// Encodes ranges as the pairs that `serialize` describes.
    fn pairs(seen: &Ranges, encoding: Encoding) -> Vec<(Number<u64>, Number<u64>)> {
        let mut end = 0;
        let pair = |(first, last): (u64, u64)| {
            let skipped = first - end - 1;
            end = last;
            match encoding {
                Encoding::Readable => (Number(first), Number(last)),
                Encoding::Compact => (Number(skipped), Number(last - first)),
            }
        };
        seen.ranges().map(pair).collect()
    }

    impl<'de> Deserialize<'de> for CausalContext {
        /// Rejects contexts that no replica writes: empty, overlapping, adjacent or descending ranges, a
        /// replica that occurs twice, and, in binary formats, replicas out of order. The keys of a JSON
        /// object have no order.
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            deserializer.deserialize_map(RowsVisitor)
        }
    }

    struct RowsVisitor;

    impl<'de> Visitor<'de> for RowsVisitor {
        type Value = CausalContext;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a map from replicas to ranges of change numbers")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<CausalContext, A::Error> {
            let mut rows: SmallVec<[Row; 1]> = SmallVec::new();
            while let Some((replica, encoding)) =
                next_replica(&mut map, rows.last().map(|row| row.replica))?
            {
                let seen = map.next_value_seed(RangesSeed { encoding })?;
                if seen.is_empty() {
                    return Err(A::Error::custom(format_args!("{replica} has no ranges")));
                }
                rows.push(Row { replica, seen });
            }

            super::sort_rows(&mut rows);
            if let Some(twice) = rows
                .windows(2)
                .find(|pair| pair[0].replica == pair[1].replica)
            {
                return Err(A::Error::custom(format_args!(
                    "{} occurs twice",
                    twice[0].replica
                )));
            }
            Ok(CausalContext { rows, hint: 0 })
        }
    }

    struct RangesSeed {
        encoding: Encoding,
    }

    impl<'de> serde::de::DeserializeSeed<'de> for RangesSeed {
        type Value = Ranges;

        fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Ranges, D::Error> {
            deserializer.deserialize_seq(self)
        }
    }

    impl<'de> Visitor<'de> for RangesSeed {
        type Value = Ranges;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("ascending ranges of change numbers, with a gap between any two")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Ranges, A::Error> {
            let mut ranges = Ranges::default();
            while let Some((Number(a), Number(b))) = seq.next_element()? {
                let bounds = match self.encoding {
                    Encoding::Readable => Some((a, b)),
                    Encoding::Compact => absolute(ranges.largest(), a, b),
                };
                if !bounds.is_some_and(|(first, last)| ranges.try_append(first, last, ())) {
                    return Err(A::Error::custom(format_args!(
                        "the range ({a}, {b}) is out of place"
                    )));
                }
            }
            Ok(ranges)
        }
    }

    /// Decodes a compact range to its first and last number, or returns `None` on overflow. `end` is the last number of
    /// the previous range, and `skipped` the length of the gap after it.
    fn absolute(end: u64, skipped: u64, len_minus_one: u64) -> Option<(u64, u64)> {
        let first = end.checked_add(1)?.checked_add(skipped)?;
        Some((first, first.checked_add(len_minus_one)?))
    }
}
