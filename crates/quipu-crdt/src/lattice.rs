//! The trait that all states share.

use core::cmp::Ordering;
use core::time::Duration;

use crate::ReplicaId;

/// The state or a delta of a replicated data type: an element of a join-semilattice with a least element.
///
/// Tuples and `BTreeMap`s of states are states. [`lattice!`](crate::lattice) makes a state of a struct.
///
/// # Laws
/// For all `a`, `b`, `c`, with `a ⊔ b` for `a` after `a.join(&b)` and ⊥ for `Default::default()`:
/// - `a ⊔ b = b ⊔ a`, `(a ⊔ b) ⊔ c = a ⊔ (b ⊔ c)`, `a ⊔ a = a`, `a ⊔ ⊥ = a`;
/// - `a.includes(&b)` exactly if `a ⊔ b = a`;
/// - `b ⊔ a.difference(&b) = b ⊔ a`, and the difference is ⊥ exactly if `b` includes `a`.
///
/// The tests of this crate check the laws on states that executions reach: replicas share history, restart,
/// and receive messages late, twice or never.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a replicated state: it has no `join`",
    note = "a dot store such as `OrSet`, `OrMap` or `Cart` becomes a state in a `Causal`: `Causal<OrSet<String>>`"
)]
pub trait Lattice: Clone + Default + PartialEq {
    /// Merges `other` into this state. Never fails. Joining a state that is already included changes nothing.
    fn join(&mut self, other: &Self);

    /// True if this state includes every change in `other`: `other ≤ self`.
    fn includes(&self, other: &Self) -> bool;

    /// The part of this state that `known` lacks, as small as the type allows.
    fn difference(&self, known: &Self) -> Self;

    /// True for the least element: the state without any change.
    fn is_bottom(&self) -> bool {
        *self == Self::default()
    }

    /// Compares two states by the changes they include. Returns `None` if they are concurrent: each has a
    /// change that the other lacks.
    fn compare(&self, other: &Self) -> Option<Ordering> {
        match (self.includes(other), other.includes(self)) {
            (true, true) => Some(Ordering::Equal),
            (true, false) => Some(Ordering::Greater),
            (false, true) => Some(Ordering::Less),
            (false, false) => None,
        }
    }

    /// False if no part of this state has an entry for each replica. [`Nested`](crate::Nested) then need not keep the
    /// ids of its writers stable.
    #[doc(hidden)]
    fn tracks_replicas(&self) -> bool {
        !self.is_bottom()
    }

    /// Returns the delta from `earlier` to this state, or `None` if this state lacks a part of `earlier`, as after an
    /// assignment.
    ///
    /// `earlier` must include this state as it was at the previous call. A type that can be large keeps a journal from
    /// the first call on, and then finds the delta in the time that its changes took. Others are compared as a whole.
    #[doc(hidden)]
    fn take_changes(&mut self, earlier: &Self) -> Option<Self> {
        changes_by_comparison(self, earlier)
    }

    /// Makes this state equal to `earlier` again. `changes` is the result of [`Lattice::take_changes`].
    #[doc(hidden)]
    fn revert_changes(&mut self, changes: &Self, earlier: &Self) {
        if !changes.is_bottom() {
            self.clone_from(earlier);
        }
    }

    /// Removes and returns the events of this delta that are too far ahead of the Unix time `now` to be joined into
    /// `stored`.
    #[doc(hidden)]
    fn split_off_future(&mut self, _stored: &Self, _now: Duration) -> Self {
        Self::default()
    }

    /// Returns the delta that lets the defaults of this state win over those in `changes`, or `None` if `changes` has no
    /// new default.
    #[doc(hidden)]
    fn defend_defaults(&self, _changes: &Self) -> Option<Self> {
        None
    }

    /// Returns the delta that drops the tombstones of `changes` which no later change can need. This state must include
    /// `changes`, and all changes of the replicas for which `is_own` is true. Nobody else may write under these.
    #[doc(hidden)]
    fn spent_tombstones(&self, _changes: &Self, _is_own: &dyn Fn(ReplicaId) -> bool) -> Self {
        Self::default()
    }

    /// True if this state or delta has deleted characters of a text. Earlier deltas may hold their content.
    #[doc(hidden)]
    fn has_deleted_text(&self) -> bool {
        false
    }

    /// Removes some items from the `additions` of an [`Outline`](crate::Outline), and returns them as a delta. Subtracts
    /// their number from `budget`, which must not be 0. An item is a dot, an element, or a state that cannot be split.
    ///
    /// This state must include the one that made the outline. Items that it has removed since are left out.
    #[doc(hidden)]
    fn take_piece(&self, additions: &mut Self, budget: &mut usize) -> Self {
        *budget -= 1;
        core::mem::take(additions)
    }

    /// The join of two states, as a new one.
    #[must_use]
    fn joined(mut self, other: &Self) -> Self {
        self.join(other);
        self
    }
}

/// Implements [`Lattice::take_changes`] without a journal.
pub(crate) fn changes_by_comparison<T: Lattice>(state: &T, earlier: &T) -> Option<T> {
    if state == earlier {
        return Some(T::default());
    }
    state.includes(earlier).then(|| state.difference(earlier))
}
