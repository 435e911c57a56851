//! The operations of an execution, and for each the operations that it had seen.
//!
//! A specification uses nothing else: no state, no delta and no clock.

use std::fmt;

use crate::Replica;

/// An operation of one execution, by its number.
///
/// Numbers follow causality: the operations that an operation had seen have smaller numbers, and so do earlier
/// operations of its replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OperationId(u8);

/// A set of operations of one execution.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Operations(u128);

impl Operations {
    /// The empty set.
    pub const NONE: Self = Self(0);

    /// The largest number of operations in one execution.
    pub const MAX: usize = 128;

    /// Creates a set that contains only `id`.
    pub fn one(id: OperationId) -> Self {
        Self(1 << id.0)
    }

    /// Adds an operation.
    pub fn insert(&mut self, id: OperationId) {
        self.0 |= 1 << id.0;
    }

    /// True if the set contains `id`.
    pub fn contains(self, id: OperationId) -> bool {
        self.0 >> id.0 & 1 == 1
    }

    /// The union of both sets.
    #[must_use]
    pub fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// The intersection of both sets.
    #[must_use]
    #[doc(alias = "intersection")]
    pub fn and(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    /// The operations of this set that are not in `other`.
    #[must_use]
    #[doc(alias = "difference")]
    pub fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// True if `other` contains every operation of this set.
    pub fn is_subset(self, other: Self) -> bool {
        self.0 & !other.0 == 0
    }

    /// True if the set is empty.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The number of operations.
    pub fn len(self) -> usize {
        self.0.count_ones() as usize
    }

    /// The operations, in the order of their numbers.
    pub fn iter(self) -> impl Iterator<Item = OperationId> {
        let mut remaining_bits = self.0;
        std::iter::from_fn(move || {
            let next = u8::try_from(remaining_bits.trailing_zeros())
                .ok()
                .filter(|bit| *bit < 128)?;
            remaining_bits &= remaining_bits - 1;
            Some(OperationId(next))
        })
    }
}

impl FromIterator<OperationId> for Operations {
    fn from_iter<I: IntoIterator<Item = OperationId>>(ids: I) -> Self {
        let mut operations = Self::NONE;
        for id in ids {
            operations.insert(id);
        }
        operations
    }
}

impl fmt::Debug for Operations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter().map(|id| id.0)).finish()
    }
}

/// An operation in a [`History`], with its author and its causal past.
#[derive(Clone, Debug)]
pub struct Record<O> {
    /// The replica that made it.
    pub replica: Replica,
    /// The operation.
    pub operation: O,
    /// The operations that the replica had seen when it made this operation.
    pub seen: Operations,
    has_delta: bool,
}

impl<O> Record<O> {
    pub(crate) const fn new(
        replica: Replica,
        operation: O,
        seen: Operations,
        has_delta: bool,
    ) -> Self {
        Self {
            replica,
            operation,
            seen,
            has_delta,
        }
    }

    /// True if the operation had a delta. Without one, it was refused or had nothing to change.
    pub const fn has_delta(&self) -> bool {
        self.has_delta
    }
}

/// All operations of an execution.
#[derive(Clone, Debug)]
pub struct History<O> {
    records: Vec<Record<O>>,
}

impl<O> History<O> {
    pub(crate) fn new() -> Self {
        Self {
            records: Vec::new(),
        }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.records.len() == Operations::MAX
    }

    /// Adds an operation. The history must not be full.
    pub(crate) fn push(&mut self, record: Record<O>) -> OperationId {
        let id = u8::try_from(self.records.len()).expect("at most `Operations::MAX` records");
        self.records.push(record);
        OperationId(id)
    }

    /// The record of operation `id`.
    pub fn record(&self, id: OperationId) -> &Record<O> {
        &self.records[usize::from(id.0)]
    }

    /// All operations in order.
    pub fn iter(&self) -> impl Iterator<Item = (OperationId, &Record<O>)> {
        (0..).map(OperationId).zip(&self.records)
    }

    /// This history as seen by an observer who knows some of its operations.
    pub fn past(&self, visible: Operations) -> Past<'_, O> {
        Past {
            history: self,
            visible,
        }
    }

    /// Operation `id` and all earlier operations of its replica. The delta of a counter covers these.
    pub fn by_same_replica_up_to(&self, id: OperationId) -> Operations {
        let author = self.record(id).replica;
        let until = self.iter().take_while(|(earlier, _)| *earlier <= id);
        until
            .filter(|(_, record)| record.replica == author)
            .map(|(earlier, _)| earlier)
            .collect()
    }
}

/// The part of a history that one replica, the *observer*, knows. A specification computes the observer's expected
/// value from it.
#[derive(Debug)]
pub struct Past<'a, O> {
    history: &'a History<O>,
    visible: Operations,
}

impl<O> Clone for Past<'_, O> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<O> Copy for Past<'_, O> {}

impl<'a, O> Past<'a, O> {
    /// The operations that the observer knows, in the order of their numbers.
    pub fn iter(self) -> impl Iterator<Item = (OperationId, &'a Record<O>)> {
        self.visible
            .iter()
            .map(move |id| (id, self.history.record(id)))
    }

    /// All operations, known or not.
    pub(crate) fn history(self) -> &'a History<O> {
        self.history
    }

    /// The operations that the observer knows.
    pub fn operations(self) -> Operations {
        self.visible
    }

    /// This past, extended to all operations of the history, including those that the observer does not know.
    #[must_use]
    pub fn whole(self) -> Self {
        self.history
            .past(self.history.iter().map(|(id, _)| id).collect())
    }

    /// The record of operation `id`, known or not.
    pub fn record(self, id: OperationId) -> &'a Record<O> {
        self.history.record(id)
    }

    /// True if `later` knew of `earlier` when it was made.
    pub fn saw(self, later: OperationId, earlier: OperationId) -> bool {
        self.record(later).seen.contains(earlier)
    }

    /// True if the observer knows an operation that `matches` and had seen operation `id`.
    ///
    /// For example, if `id` is an add and `matches` selects removes, true means that the add has been removed.
    pub fn seen_by(self, id: OperationId, matches: impl Fn(&O) -> bool) -> bool {
        self.iter()
            .any(|(_, later)| later.seen.contains(id) && matches(&later.operation))
    }

    /// True if this past is causally closed, and so is the past of each of its operations. A set of operations is
    /// causally closed if it contains every operation with a delta that one of its members had seen.
    ///
    /// This holds if deltas arrive in causal order, or if whole states are joined.
    pub fn is_causal(self) -> bool {
        let with_delta: Operations = self
            .history
            .iter()
            .filter(|(_, record)| record.has_delta())
            .map(|(id, _)| id)
            .collect();

        let is_closed = |known: Operations| {
            known
                .iter()
                .all(|id| with_delta.and(self.record(id).seen).is_subset(known))
        };
        is_closed(self.visible) && self.iter().all(|(_, record)| is_closed(record.seen))
    }

    /// The known operations that are still in effect, because no known operation has undone them.
    ///
    /// An operation `later` undoes `earlier` if `earlier` was in effect at the replica that made `later`, and
    /// `undoes(later, earlier)` is true. An operation without a delta undoes nothing.
    ///
    /// In a causal past, these are the operations that no undoing operation had seen. With gaps there may be more. For
    /// example, if each of three writes overwrites the previous write, an observer who lacks the second write sees both
    /// the first and the third.
    pub fn standing(self, undoes: impl Fn(&O, &O) -> bool) -> Operations {
        // For each operation, the operations that it undoes.
        let mut undone: Vec<Operations> = Vec::new();
        for (_, later) in self.history.iter() {
            let in_effect = later.seen.without(undone_by(&undone, later.seen));
            let matches = |earlier: &OperationId| {
                later.has_delta() && undoes(&later.operation, &self.record(*earlier).operation)
            };
            undone.push(in_effect.iter().filter(matches).collect());
        }

        self.visible.without(undone_by(&undone, self.visible))
    }

    /// The past of the replica that made operation `id`, just before it made that operation.
    #[must_use]
    pub fn before(self, id: OperationId) -> Self {
        Self {
            visible: self.record(id).seen,
            ..self
        }
    }

    /// Restricts this past to the operations for which `passes` returns true.
    #[must_use]
    pub fn filter(self, passes: impl Fn(&Record<O>) -> bool) -> Self {
        let visible = self
            .iter()
            .filter(|(_, record)| passes(record))
            .map(|(id, _)| id)
            .collect();
        Self { visible, ..self }
    }
}

/// The union of the operations that each of `operations` has undone.
fn undone_by(undone: &[Operations], operations: Operations) -> Operations {
    let each = operations.iter().map(|id| undone[usize::from(id.0)]);
    each.fold(Operations::NONE, Operations::union)
}
