//! A counter that goes up and down (PN-Counter).
//!
//! A slot holds both sums of a replica, and a delta contains the whole slot. So a reader only sees pairs of sums that
//! the replica really had, and never a decrement without the increments that came before it.

use core::cmp::Ordering;
use core::fmt;

use crate::causality::slots::{Slot, Slots};
use crate::{Lattice, Overflow, ReplicaId};

/// A counter that goes up and down (PN-Counter). Replicas change it without coordination, and no change is
/// lost.
///
/// The state holds two numbers for each replica: the sum of its increments and the sum of its decrements. A join keeps
/// the maximum of each number.
///
/// ```
/// use quipu_crdt::{Lattice, PnCounter, fresh_replica_id};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut at_alice = PnCounter::default();
/// let mut at_bob = PnCounter::default();
/// at_alice.increment(alice, 5)?;
/// at_bob.join(&at_alice.decrement(alice, 1)?);
/// at_alice.join(&at_bob.add(bob, -2)?);
/// assert_eq!((at_alice.value(), at_bob.value()), (2, 2));
/// # Ok::<(), quipu_crdt::Overflow>(())
/// ```
///
/// # Concurrent changes
/// | from a value of 3 | after all deltas have arrived |
/// |---|---|
/// | Alice adds 5, Bob takes 2 | 6 |
/// | Alice takes 2, Bob takes 2 | -1: use a [`BoundedCounter`](crate::BoundedCounter) for a stock |
///
/// # Cost
/// As for [`GCounter`](crate::GCounter), with 40 bytes of memory for each replica and one more number on the wire.
///
/// # Limits
/// Each replica can add 2^64 - 1 in total, and take away as much; more is an error. The value is 128 bits
/// wide and always exact. The counter has no reset; [`ResettableCounter`](crate::ResettableCounter) has one.
/// Replicas that have left keep their numbers: see [`ReplicaId`].
///
/// *Source:* Shapiro, Preguiça, Baquero and Zawirski, *A comprehensive study of CRDTs*, 2011; the deltas follow
/// Almeida, Shoker and Baquero, 2018.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct PnCounter {
    slots: Slots<Tally>,
}

/// The sums of one replica's increments and decrements.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Tally {
    added: u64,
    taken: u64,
}

impl PnCounter {
    /// Creates a counter with one slot: the sums that `replica` has added and taken away. Use it to restore a
    /// stored slot.
    pub fn of_slot(replica: ReplicaId, added: u64, taken: u64) -> Self {
        Self {
            slots: Slots::of(replica, Tally { added, taken }),
        }
    }

    /// Adds `change`, which may be negative, in the name of `replica`, which must be the caller's own id, and returns
    /// the delta.
    ///
    /// # Errors
    /// [`Overflow`] if the replica's sum of increments, or of decrements, would exceed 2^64 - 1. Nothing is
    /// changed then.
    #[inline]
    pub fn add(&mut self, replica: ReplicaId, change: i64) -> Result<Self, Overflow> {
        if change < 0 {
            self.decrement(replica, change.unsigned_abs())
        } else {
            self.increment(replica, change.unsigned_abs())
        }
    }

    /// Adds `amount`; otherwise like [`PnCounter::add`]. Adding 0 changes nothing and returns the empty delta.
    ///
    /// # Errors
    /// As for [`PnCounter::add`].
    #[inline]
    pub fn increment(&mut self, replica: ReplicaId, amount: u64) -> Result<Self, Overflow> {
        let add = |tally: Tally| {
            let added = tally.added.checked_add(amount).ok_or(Overflow)?;
            Ok(Tally { added, ..tally })
        };

        let delta = self.slots.grow(replica, add)?;
        Ok(Self { slots: delta })
    }

    /// Takes `amount` away; otherwise like [`PnCounter::add`]. Taking 0 changes nothing and returns the empty delta.
    ///
    /// # Errors
    /// As for [`PnCounter::add`].
    #[inline]
    pub fn decrement(&mut self, replica: ReplicaId, amount: u64) -> Result<Self, Overflow> {
        let take = |tally: Tally| {
            let taken = tally.taken.checked_add(amount).ok_or(Overflow)?;
            Ok(Tally { taken, ..tally })
        };

        // A slot may only grow, so a decrement raises a second sum instead of lowering the first.
        let delta = self.slots.grow(replica, take)?;
        Ok(Self { slots: delta })
    }

    /// The sum of all changes known here. It cannot overflow: 128 bits hold the sum of 2^63 replicas.
    #[inline]
    pub fn value(&self) -> i128 {
        self.slots.total()
    }

    /// The sum of the increments and the sum of the decrements of `replica`, as far as known here.
    #[inline]
    pub fn of(&self, replica: ReplicaId) -> (u64, u64) {
        let tally = self.slots.get(replica);
        (tally.added, tally.taken)
    }

    /// The replicas in id order, each with the sums that it has added and taken away. Replicas with two sums
    /// of 0 are left out.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (ReplicaId, (u64, u64))> + '_ {
        self.slots
            .iter()
            .map(|(replica, tally)| (replica, (tally.added, tally.taken)))
    }
}

impl Lattice for PnCounter {
    fn join(&mut self, other: &Self) {
        self.slots.join(&other.slots);
    }

    fn includes(&self, other: &Self) -> bool {
        self.slots.includes(&other.slots)
    }

    fn difference(&self, known: &Self) -> Self {
        Self {
            slots: self.slots.difference(&known.slots),
        }
    }

    fn is_bottom(&self) -> bool {
        self.slots.is_bottom()
    }
}

impl Lattice for Tally {
    #[inline]
    fn join(&mut self, other: &Self) {
        self.added = self.added.max(other.added);
        self.taken = self.taken.max(other.taken);
    }

    #[inline]
    fn includes(&self, other: &Self) -> bool {
        self.added >= other.added && self.taken >= other.taken
    }

    /// Returns both numbers or neither, so that a reader never sees one without the other.
    fn difference(&self, known: &Self) -> Self {
        if known.includes(self) {
            Self::default()
        } else {
            *self
        }
    }
}

impl Slot for Tally {
    type Total = i128;

    #[inline]
    fn gain(self, before: Self) -> i128 {
        i128::from(self.added - before.added) - i128::from(self.taken - before.taken)
    }
}

impl PartialOrd for PnCounter {
    /// Compares known changes, not values: see [`Lattice::compare`].
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        self.compare(other)
    }
}

impl fmt::Debug for PnCounter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.slots.iter()).finish()
    }
}

impl fmt::Debug for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "+{} -{}", self.added, self.taken)
    }
}

#[cfg(feature = "serde")]
mod wire {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::{PnCounter, Slots, Tally};
    use crate::encoding::Number;

    impl Serialize for PnCounter {
        /// Serializes as a map from replicas to the sums that they added and took away: `{"n0@1f": [5, 1]}`.
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            self.slots.serialize(serializer)
        }
    }

    impl<'de> Deserialize<'de> for PnCounter {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            Ok(Self {
                slots: Slots::deserialize(deserializer)?,
            })
        }
    }

    impl Serialize for Tally {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            (Number(self.added), Number(self.taken)).serialize(serializer)
        }
    }

    impl<'de> Deserialize<'de> for Tally {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            let (Number(added), Number(taken)) = Deserialize::deserialize(deserializer)?;
            Ok(Self { added, taken })
        }
    }
}

/// `order_types.rs` tests the laws of whole counters, which never need the difference of a single slot.
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_difference_of_a_slot_has_both_counts_or_neither() {
        let slot = Tally { added: 3, taken: 1 };
        for (added, taken) in [(2, 1), (3, 0), (2, 5), (0, 0)] {
            assert_eq!(slot.difference(&Tally { added, taken }), slot);
        }
        for (added, taken) in [(3, 1), (4, 1), (3, 2)] {
            assert_eq!(slot.difference(&Tally { added, taken }), Tally::default());
        }
    }
}
