//! The flag in which a concurrent disable wins over an enable (disable-wins flag).
//!
//! Enabling and disabling both store a new dot, marked on or off, which replaces those seen.

use core::fmt;

use crate::{Causal, CausalContext, Dot, DotFun, DotStore, Overflow, ReplicaId, Writer};

/// A switch in which a concurrent disable wins over an enable (disable-wins flag). It starts off. The state
/// is `Causal<DwFlag>`.
///
/// ```
/// use quipu_crdt::{Causal, DwFlag, Lattice, fresh_replica_id};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut at_alice: Causal<DwFlag> = Causal::default();
/// at_alice.enable(alice)?;
/// let mut at_bob = at_alice.clone();
///
/// let off = at_alice.disable(alice)?;
/// at_bob.enable(bob)?;
/// at_bob.join(&off);
/// assert!(!at_bob.value());
/// at_bob.enable(bob)?; // has seen the disable
/// assert!(at_bob.value());
/// # Ok::<(), quipu_crdt::Overflow>(())
/// ```
///
/// # Concurrent changes
/// | at the same time | after all deltas have arrived |
/// |---|---|
/// | Alice disables, Bob enables | off |
/// | Alice enables, Bob enables | on |
/// | Alice disables the flag, which is off, Bob enables it | off |
///
/// *Rule:* take the operations that no later one had seen. The flag is on if there is at least one, and all
/// are enables.
///
/// # Cost
/// One dot for each operation that no other had seen, which is nearly always one, also while the flag is off. In an
/// [`OrMap`](crate::OrMap), removing the key forgets it.
///
/// *Source:* the flags of `riak_dt`, 2013; the delta form follows Almeida, Shoker and Baquero, 2018.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct DwFlag {
    updates: DotFun<bool>,
}

impl DwFlag {
    /// Switches the flag on and returns the delta.
    ///
    /// # Errors
    /// [`Overflow`] if the replica has made 2^64 - 1 changes; then nothing is changed.
    pub fn enable(&mut self, writer: &mut Writer<'_>) -> Result<Self, Overflow> {
        self.update(writer, true)
    }

    /// Switches the flag off and returns the delta.
    ///
    /// # Errors
    /// As for [`DwFlag::enable`].
    pub fn disable(&mut self, writer: &mut Writer<'_>) -> Result<Self, Overflow> {
        self.update(writer, false)
    }

    /// True if the flag is on.
    pub fn value(&self) -> bool {
        !self.updates.is_empty() && self.updates.iter().all(|(_, on)| *on)
    }

    /// Replaces the updates that were seen by a new one, and returns the delta.
    fn update(&mut self, writer: &mut Writer<'_>, on: bool) -> Result<Self, Overflow> {
        let dot = writer.dot()?;
        self.updates
            .iter()
            .for_each(|(seen, _)| writer.forget(seen));
        self.updates = DotFun::of(dot, on);
        Ok(self.clone())
    }
}

impl Causal<DwFlag> {
    /// Switches the flag on in the name of `replica`, which must be the caller's own id, and returns the delta.
    ///
    /// # Errors
    /// As for [`DwFlag::enable`].
    pub fn enable(&mut self, replica: ReplicaId) -> Result<Self, Overflow> {
        self.change_unchecked(replica, DwFlag::enable)
    }

    /// Switches the flag off and returns the delta.
    ///
    /// # Errors
    /// As for [`DwFlag::enable`].
    pub fn disable(&mut self, replica: ReplicaId) -> Result<Self, Overflow> {
        self.change_unchecked(replica, DwFlag::disable)
    }
}

impl DotStore for DwFlag {
    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext) {
        self.updates.join(ours, &other.updates, theirs);
    }

    fn is_empty(&self) -> bool {
        self.updates.is_empty()
    }

    fn for_each_dot(&self, visit: &mut dyn FnMut(Dot)) {
        self.updates.for_each_dot(visit);
    }

    fn unknown_to(&self, context: &CausalContext) -> Self {
        Self {
            updates: self.updates.unknown_to(context),
        }
    }

    fn part_within(&self, context: &CausalContext) -> Self {
        Self {
            updates: self.updates.part_within(context),
        }
    }

    fn sample_dots(&self) -> CausalContext {
        self.updates.sample_dots()
    }
}

impl fmt::Debug for DwFlag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = if self.value() { "on" } else { "off" };
        write!(f, "{state} {:?}", self.updates)
    }
}

#[cfg(feature = "serde")]
impl serde::Serialize for DwFlag {
    /// Serializes as its dots and updates: `[[["n0@1f", 3], true]]`.
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.updates.serialize(serializer)
    }
}

#[cfg(feature = "serde")]
impl<'de> serde::Deserialize<'de> for DwFlag {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self {
            updates: DotFun::deserialize(deserializer)?,
        })
    }
}
