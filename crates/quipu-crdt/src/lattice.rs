//! The trait that all states share.

use core::cmp::Ordering;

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
    /// `earlier` must include this state as it was at the previous call. A causal state then finds the delta in the time
    /// that its changes took. Other states are compared as a whole.
    #[doc(hidden)]
    fn take_changes(&mut self, earlier: &Self) -> Option<Self> {
        if self == earlier {
            return Some(Self::default());
        }
        self.includes(earlier).then(|| self.difference(earlier))
    }

    /// The join of two states, as a new one.
    #[must_use]
    fn joined(mut self, other: &Self) -> Self {
        self.join(other);
        self
    }
}
