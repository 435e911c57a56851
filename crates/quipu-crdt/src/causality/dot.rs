//! Ids of changes.

use core::fmt;
use core::num::NonZeroU64;

use crate::ReplicaId;
use crate::padded::padded;

/// The id of one change: the replica that made it, and its number there.
///
/// A replica numbers its changes 1, 2, 3, and so on, so a dot identifies one change among all replicas. Dots
/// are ordered by replica, then by number; this order says nothing about time.
///
/// ```
/// use quipu_crdt::{Causal, OrSet, fresh_replica_id};
///
/// let alice = fresh_replica_id!("alice");
/// let mut shelf: Causal<OrSet<&str>> = Causal::default();
/// shelf.add(alice, "milk")?;
/// shelf.add(alice, "tea")?;
/// let tea = shelf.dots_of(&"tea").next().expect("was added");
/// assert_eq!((tea.replica, tea.counter.get()), (alice, 2));
/// # Ok::<(), quipu_crdt::Overflow>(())
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Dot {
    /// The replica that made the change.
    pub replica: ReplicaId,
    /// The sequence number of the change at its replica, from 1.
    pub counter: NonZeroU64,
}

impl Dot {
    /// The change number `counter` of `replica`.
    pub const fn new(replica: ReplicaId, counter: NonZeroU64) -> Self {
        Self { replica, counter }
    }
}

impl fmt::Display for Dot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        padded!(f, "{}:{}", self.replica, self.counter)
    }
}

impl fmt::Debug for Dot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(feature = "serde")]
impl serde::Serialize for Dot {
    /// Serializes as a pair: `["n0@1f", 3]`.
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (self.replica, crate::encoding::Number(self.counter.get())).serialize(serializer)
    }
}

#[cfg(feature = "serde")]
impl<'de> serde::Deserialize<'de> for Dot {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (replica, crate::encoding::Number(counter)) =
            serde::Deserialize::deserialize(deserializer)?;
        let Some(counter) = NonZeroU64::new(counter) else {
            return Err(serde::de::Error::custom("changes are numbered from 1"));
        };
        Ok(Self { replica, counter })
    }
}
