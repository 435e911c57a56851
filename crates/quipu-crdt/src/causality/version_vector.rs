//! The version vector: the number of known changes of each replica.

use core::cmp::Ordering;
use core::fmt;
use core::num::NonZeroU64;

use crate::causality::slots::{Count, Slots};
use crate::{Dot, Lattice, Overflow, ReplicaId};

/// A set of changes without gaps: all changes of each replica up to a number.
///
/// `{n0: 3, n1: 1}` stands for the dots n0:1, n0:2, n0:3 and n1:1. A [`CausalContext`](crate::CausalContext)
/// can also hold dots beyond a gap.
///
/// ```
/// use quipu_crdt::{Lattice, VersionVector, fresh_replica_id};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut at_alice = VersionVector::default();
/// let mut at_bob = VersionVector::default();
/// let first = at_alice.next_dot(alice)?;
/// at_bob.next_dot(bob)?;
/// assert!(at_alice.is_concurrent_with(&at_bob));
/// at_bob.join(&at_alice);
/// assert!(at_bob.contains(first) && at_bob > at_alice);
/// # Ok::<(), quipu_crdt::Overflow>(())
/// ```
///
/// # Concurrent changes
/// | Alice has | Bob has | compared |
/// |---|---|---|
/// | `{alice: 1}` | `{bob: 1}` | concurrent: each knows a change that the other lacks |
/// | `{alice: 1}` | `{alice: 1, bob: 1}` | Bob's is larger: he has seen Alice's change |
///
/// A join takes the larger count of each replica.
///
/// # Cost
/// For n replicas, numbering a change takes O(1) if the same replica made the previous change here, else O(log n).
/// The first change of a replica that is new here takes O(n). A look-up takes O(log n), and a join or comparison with m
/// entries O(m + n). Memory and encoded size are the same as for a [`GCounter`](crate::GCounter).
///
/// *Source:* Parker et al., *Detection of mutual inconsistency in distributed systems*, 1983.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct VersionVector {
    counts: Slots<Count>,
}

impl VersionVector {
    /// All changes of one replica up to and including `dot`.
    pub fn up_to(dot: Dot) -> Self {
        Self {
            counts: Slots::of(dot.replica, Count(dot.counter.get())),
        }
    }

    /// Numbers the next change of `replica`, which must be the caller's own id, and records it.
    ///
    /// # Errors
    /// [`Overflow`] if the replica has made 2^64 - 1 changes. Nothing is changed then.
    #[inline]
    pub fn next_dot(&mut self, replica: ReplicaId) -> Result<Dot, Overflow> {
        let mut counter = NonZeroU64::MIN;
        self.counts.grow(replica, |Count(known)| {
            counter = counter.checked_add(known).ok_or(Overflow)?;
            Ok(Count(counter.get()))
        })?;
        Ok(Dot::new(replica, counter))
    }

    /// True if the change is known.
    #[inline]
    pub fn contains(&self, dot: Dot) -> bool {
        self.of(dot.replica) >= dot.counter.get()
    }

    /// The number of known changes of `replica`.
    #[inline]
    pub fn of(&self, replica: ReplicaId) -> u64 {
        self.counts.get(replica).0
    }

    /// The replicas in id order, each with the number of its known changes. Replicas without changes are left
    /// out.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (ReplicaId, u64)> + '_ {
        self.counts
            .iter()
            .map(|(replica, Count(count))| (replica, count))
    }

    /// True if each of the two knows a change that the other lacks.
    pub fn is_concurrent_with(&self, other: &Self) -> bool {
        self.compare(other).is_none()
    }
}

impl Lattice for VersionVector {
    fn join(&mut self, other: &Self) {
        self.counts.join(&other.counts);
    }

    fn includes(&self, other: &Self) -> bool {
        self.counts.includes(&other.counts)
    }

    /// The entries that are ahead of `known`. As a set of dots the result may overlap with `known`: an entry is a
    /// whole prefix.
    fn difference(&self, known: &Self) -> Self {
        Self {
            counts: self.counts.difference(&known.counts),
        }
    }

    fn is_bottom(&self) -> bool {
        self.counts.is_bottom()
    }
}

impl PartialOrd for VersionVector {
    /// Orders version vectors by inclusion. Returns `None` if they are concurrent.
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        self.compare(other)
    }
}

impl fmt::Debug for VersionVector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

#[cfg(feature = "serde")]
impl serde::Serialize for VersionVector {
    /// Serializes as a map: `{"n0@1f": 3}`.
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.counts.serialize(serializer)
    }
}

#[cfg(feature = "serde")]
impl<'de> serde::Deserialize<'de> for VersionVector {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self {
            counts: Slots::deserialize(deserializer)?,
        })
    }
}
