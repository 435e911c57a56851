//! The grow-only counter (G-Counter).

use core::cmp::Ordering;
use core::fmt;

use crate::causality::slots::{Count, Slots};
use crate::{Lattice, Overflow, ReplicaId};

/// A counter that only goes up (G-Counter). Replicas increment it without coordination, and no increment is
/// lost.
///
/// The state holds one number for each replica: the sum of its own increments. The value is the sum of these
/// numbers, and a join keeps the larger number of each replica.
///
/// ```
/// use quipu_crdt::{GCounter, Lattice, fresh_replica_id};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut at_alice = GCounter::default();
/// let mut at_bob = GCounter::default();
/// let lost = at_alice.increment(alice, 1)?;
/// let delta = at_alice.increment(alice, 2)?;
/// at_bob.increment(bob, 4)?;
/// at_bob.join(&delta); // contains all of alice's increments, also the lost one
/// at_bob.join(&lost); // late: changes nothing
/// assert_eq!((at_bob.value(), at_bob.of(alice)), (7, 3));
/// # Ok::<(), quipu_crdt::Overflow>(())
/// ```
///
/// # Concurrent changes
/// | from a value of 10 | after all deltas have arrived |
/// |---|---|
/// | Alice adds 3, Bob adds 4 | 17 |
/// | Alice adds 3, and her delta arrives twice | 13 |
/// | Alice adds 3, then 1, and only the second delta arrives | 14 |
///
/// # Cost
/// For n replicas that have incremented the counter, reading the value takes O(1). An increment takes O(1) if
/// the same replica also made the previous one here, otherwise O(log n). A delta of one replica joins in
/// O(log n), a whole state in O(n). The first increment or delta of a replica that is new here takes O(n).
/// A replica takes 32 bytes of memory; a counter with one replica allocates nothing. On the wire a replica takes
/// its name and about 4 bytes.
///
/// # Limits
/// A replica can add 2^64 - 1 in total; more is an error. The value is 128 bits wide and always exact.
/// Replicas that have left keep their number, because it is part of the value: see [`ReplicaId`].
///
/// *Source:* Shapiro, Preguiça, Baquero and Zawirski, *A comprehensive study of CRDTs*, 2011; the deltas follow
/// Almeida, Shoker and Baquero, 2018.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct GCounter {
    slots: Slots<Count>,
}

impl GCounter {
    /// Adds `amount` in the name of `replica`, which must be the caller's own id, and returns the delta.
    ///
    /// Adding 0 changes nothing and returns the empty delta.
    ///
    /// # Errors
    /// [`Overflow`] if the replica's sum would exceed 2^64 - 1. Nothing is changed then.
    #[inline]
    #[doc(alias = "add")]
    pub fn increment(&mut self, replica: ReplicaId, amount: u64) -> Result<Self, Overflow> {
        let add = |Count(sum): Count| sum.checked_add(amount).map(Count).ok_or(Overflow);

        // The delta holds the replica's new sum, not `amount`, so joining it twice does no harm.
        let delta = self.slots.grow(replica, add)?;
        Ok(Self { slots: delta })
    }

    /// The sum of all increments known here. It cannot overflow: 128 bits hold the sum of 2^64 replicas.
    #[inline]
    pub fn value(&self) -> u128 {
        self.slots.total()
    }

    /// The sum of the increments of `replica` that are known here.
    #[inline]
    pub fn of(&self, replica: ReplicaId) -> u64 {
        self.slots.get(replica).0
    }

    /// The replicas in id order, each with the sum of its increments. Replicas with a sum of 0 are left out.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (ReplicaId, u64)> + '_ {
        self.slots
            .iter()
            .map(|(replica, Count(count))| (replica, count))
    }
}

impl Lattice for GCounter {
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

impl PartialOrd for GCounter {
    /// Compares known changes, not values: see [`Lattice::compare`].
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        self.compare(other)
    }
}

impl fmt::Debug for GCounter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

#[cfg(feature = "serde")]
impl serde::Serialize for GCounter {
    /// Serializes as a map in id order: `{"n0@1f": 13}`.
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.slots.serialize(serializer)
    }
}

#[cfg(feature = "serde")]
impl<'de> serde::Deserialize<'de> for GCounter {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self {
            slots: Slots::deserialize(deserializer)?,
        })
    }
}
