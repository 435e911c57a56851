//! The flag in which a concurrent enable wins over a disable (enable-wins flag).
//!
//! Enabling stores a new dot, which replaces those seen. Disabling removes those seen. The flag is on while a
//! dot is alive.
//!
//! *Why not counters.* If a flag keeps a count of enables and one bit for each replica, a disable can undo an
//! enable that it never saw, depending on the order in which states are merged. Here each enable has its own
//! dot.

use core::fmt;

use crate::{Causal, CausalContext, Dot, DotFun, DotStore, Overflow, ReplicaId, Writer};

/// A switch in which a concurrent enable wins over a disable (enable-wins flag). It starts off. The state is
/// `Causal<EwFlag>`.
///
/// ```
/// use quipu_crdt::{Causal, EwFlag, Lattice, fresh_replica_id};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut at_alice: Causal<EwFlag> = Causal::default();
/// at_alice.enable(alice)?;
/// let mut at_bob = at_alice.clone();
///
/// at_alice.disable(alice);
/// let on_again = at_bob.enable(bob)?;
/// assert!(!at_alice.value());
/// at_alice.join(&on_again);
/// assert!(at_alice.value());
/// # Ok::<(), quipu_crdt::Overflow>(())
/// ```
///
/// # Concurrent changes
/// | at the same time | after all deltas have arrived |
/// |---|---|
/// | Alice disables, Bob enables | on |
/// | Alice disables, Bob disables | off |
///
/// *Rule:* the flag is on if some enable was not seen by any later enable or disable.
///
/// # Cost
/// One dot for each enable that no other had seen, which is nearly always one.
///
/// *Source:* Shapiro et al., *A comprehensive study of CRDTs*, 2011; the flags of `riak_dt`, 2013.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct EwFlag {
    enables: DotFun<()>,
}

impl EwFlag {
    /// Switches the flag on and returns the delta.
    ///
    /// # Errors
    /// [`Overflow`] if the replica has made 2^64 - 1 changes; then nothing is changed.
    pub fn enable(&mut self, writer: &mut Writer<'_>) -> Result<Self, Overflow> {
        let dot = writer.dot()?;
        self.enables
            .iter()
            .for_each(|(seen, ())| writer.forget(seen));
        self.enables = DotFun::of(dot, ());
        Ok(self.clone())
    }

    /// Switches the flag off and returns the delta. Enables that are not known here stay.
    pub fn disable(&mut self, writer: &mut Writer<'_>) -> Self {
        self.enables
            .iter()
            .for_each(|(seen, ())| writer.forget(seen));
        *self = Self::default();
        Self::default()
    }

    /// True if the flag is on.
    pub fn value(&self) -> bool {
        !self.enables.is_empty()
    }
}

impl Causal<EwFlag> {
    /// Switches the flag on in the name of `replica`, which must be the caller's own id, and returns the delta.
    ///
    /// # Errors
    /// As for [`EwFlag::enable`].
    pub fn enable(&mut self, replica: ReplicaId) -> Result<Self, Overflow> {
        self.change_unchecked(replica, EwFlag::enable)
    }

    /// Switches the flag off and returns the delta. Enables that are not known here stay.
    pub fn disable(&mut self, replica: ReplicaId) -> Self {
        self.remove_unchecked(replica, EwFlag::disable)
    }
}

impl DotStore for EwFlag {
    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext) {
        self.enables.join(ours, &other.enables, theirs);
    }

    fn is_empty(&self) -> bool {
        self.enables.is_empty()
    }

    fn for_each_dot(&self, visit: &mut dyn FnMut(Dot)) {
        self.enables.for_each_dot(visit);
    }

    fn unknown_to(&self, context: &CausalContext) -> Self {
        Self {
            enables: self.enables.unknown_to(context),
        }
    }

    fn part_within(&self, context: &CausalContext) -> Self {
        Self {
            enables: self.enables.part_within(context),
        }
    }

    fn sample_dots(&self) -> CausalContext {
        self.enables.sample_dots()
    }
}

impl fmt::Debug for EwFlag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = if self.value() { "on" } else { "off" };
        write!(f, "{state} {:?}", self.enables.dots())
    }
}

#[cfg(feature = "serde")]
impl serde::Serialize for EwFlag {
    /// Serializes as the list of its enables: `[["n0@1f", 3]]`.
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.enables.iter().map(|(dot, ())| dot))
    }
}

#[cfg(feature = "serde")]
impl<'de> serde::Deserialize<'de> for EwFlag {
    /// Rejects dots out of order.
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Dots;

        impl<'de> serde::de::Visitor<'de> for Dots {
            type Value = EwFlag;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("the dots of the enables, in order")
            }

            fn visit_seq<A: serde::de::SeqAccess<'de>>(
                self,
                mut seq: A,
            ) -> Result<EwFlag, A::Error> {
                let mut enables = DotFun::default();
                let mut last: Option<Dot> = None;
                while let Some(dot) = seq.next_element::<Dot>()? {
                    if last.is_some_and(|last| last >= dot) {
                        let message = format_args!("{dot} is out of order or duplicated");
                        return Err(serde::de::Error::custom(message));
                    }
                    enables.insert(dot, ());
                    last = Some(dot);
                }
                Ok(EwFlag { enables })
            }
        }

        deserializer.deserialize_seq(Dots)
    }
}
