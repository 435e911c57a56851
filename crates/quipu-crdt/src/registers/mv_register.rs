//! The register that keeps concurrent writes side by side (multi-value register, MV-Register).
//!
//! A write stores its value under a new dot, which replaces the values that the writer had read.

use alloc::vec::Vec;
use core::fmt;

use crate::{Causal, CausalContext, Dot, DotFun, DotStore, Overflow, ReplicaId, Writer};

/// A register that keeps concurrent writes side by side (MV-Register). The state is `Causal<MvRegister<T>>`.
///
/// Each write gives its value a unique tag, called a *dot*. A join keeps the values of both sides, except those whose
/// dot the other side has seen and no longer has.
///
/// A write replaces the values that its writer had read. Values written at the same time are **siblings**:
/// both stay until somebody who has read both writes again. So no value is lost unread.
///
/// ```
/// use quipu_crdt::{Causal, Lattice, MvRegister, fresh_replica_id};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut at_alice: Causal<MvRegister<&str>> = Causal::default();
/// let mut at_bob = at_alice.clone();
/// let a = at_alice.set(alice, "a")?;
/// let b = at_bob.set(bob, "b")?;
/// at_alice.join(&b);
/// at_bob.join(&a);
/// assert_eq!(at_alice.value(), [&"a", &"b"]);
///
/// let read = at_alice.read_context();
/// at_bob.set_over(bob, &read, "both")?;
/// assert_eq!(at_bob.value(), [&"both"]);
/// # Ok::<(), quipu_crdt::Overflow>(())
/// ```
///
/// # Concurrent changes
/// | from `draft`, at the same time | after all deltas have arrived |
/// |---|---|
/// | Alice writes `a`, Bob writes `b` | `a` and `b` |
/// | Alice writes `a`, Bob writes `a` | two siblings, which [`MvRegister::value`] shows once |
/// | Alice clears the register, Bob writes `b` | `b` |
///
/// *Rule:* a value is in the register if no write or clear had seen it.
///
/// # Clients that read first and write later
/// [`MvRegister::set`] replaces all values that the replica holds at that moment, including those that
/// arrived after the client read. To replace only what the client has read, keep the [`ReadContext`] of the
/// read and use [`MvRegister::set_over`]. This also works at another replica.
///
/// # Cost
/// For s siblings, a write takes O(s), and `value` or a join O(s log s). A delta holds one value. To let one
/// write win, use an [`LwwRegister`](crate::LwwRegister).
///
/// *Source:* `DeCandia` et al., *Dynamo*, 2007; Shapiro et al., *A comprehensive study of CRDTs*, 2011; with
/// one dot per value as in Preguiça et al., *Dotted Version Vectors*, 2010.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct MvRegister<T> {
    siblings: DotFun<T>,
}

/// The writes that a reader has seen in a register. Pass it to [`MvRegister::set_over`] to replace these
/// and no others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(transparent)
)]
pub struct ReadContext(CausalContext);

impl<T: Clone + PartialEq> MvRegister<T> {
    /// Replaces all values that are here and returns the delta.
    ///
    /// # Errors
    /// [`Overflow`] if the replica has made 2^64 - 1 changes; then nothing is changed.
    #[expect(clippy::inline_always, reason = "see `Causal::end`")]
    #[inline(always)]
    pub fn set(&mut self, writer: &mut Writer<'_>, value: T) -> Result<Self, Overflow> {
        let dot = writer.dot()?;

        // There is usually one sibling, which needs no loop.
        match self.siblings.only() {
            Some((seen, _)) => writer.forget(*seen),
            None => self.forget_all(writer),
        }

        self.siblings.replace_all(dot, value.clone());
        Ok(Self {
            siblings: DotFun::of(dot, value),
        })
    }

    /// Replaces the values that were read, and no others, and returns the delta.
    ///
    /// # Errors
    /// As for [`MvRegister::set`].
    pub fn set_over(
        &mut self,
        writer: &mut Writer<'_>,
        read: &ReadContext,
        value: T,
    ) -> Result<Self, Overflow> {
        let dot = writer.dot()?;

        for seen in self.siblings.dots_within(&read.0).dots() {
            self.siblings.remove(seen);
        }
        // The reader may have seen writes that have not arrived here yet. They are replaced too.
        writer.forget_all(&read.0);

        self.siblings.insert(dot, value.clone());
        Ok(Self {
            siblings: DotFun::of(dot, value),
        })
    }

    /// Removes all values that are here and returns the delta.
    pub fn clear(&mut self, writer: &mut Writer<'_>) -> Self {
        self.forget_all(writer);
        *self = Self::default();
        Self::default()
    }

    /// Records the removal of all siblings, without changing the store.
    #[inline(never)]
    fn forget_all(&self, writer: &mut Writer<'_>) {
        self.siblings
            .iter()
            .for_each(|(seen, _)| writer.forget(seen));
    }
}

impl<T> MvRegister<T> {
    /// The siblings with the dots of their writes, in the order of dots.
    pub fn siblings(&self) -> impl Iterator<Item = (Dot, &T)> + '_ {
        self.siblings.iter()
    }

    /// The number of siblings. Equal values are counted separately.
    pub fn len(&self) -> usize {
        self.siblings.len()
    }

    /// True if the register has no value.
    pub fn is_empty(&self) -> bool {
        self.siblings.is_empty()
    }

    /// The context of a read at this moment. Pass it to [`MvRegister::set_over`] with the write.
    pub fn read_context(&self) -> ReadContext {
        ReadContext(self.siblings.dots())
    }
}

impl<T: Ord> MvRegister<T> {
    /// The different values in ascending order.
    pub fn value(&self) -> Vec<&T> {
        let mut values: Vec<&T> = self.siblings.iter().map(|(_, value)| value).collect();
        values.sort();
        values.dedup();
        values
    }
}

impl ReadContext {
    /// The writes that were read.
    pub const fn dots(&self) -> &CausalContext {
        &self.0
    }
}

impl From<CausalContext> for ReadContext {
    fn from(dots: CausalContext) -> Self {
        Self(dots)
    }
}

impl<T: Clone + PartialEq> Causal<MvRegister<T>> {
    /// Replaces all values that are here, in the name of `replica`, which must be the caller's own id, and
    /// returns the delta.
    ///
    /// # Errors
    /// As for [`MvRegister::set`].
    #[expect(clippy::inline_always, reason = "see `Causal::end`")]
    #[inline(always)]
    pub fn set(&mut self, replica: ReplicaId, value: T) -> Result<Self, Overflow> {
        if self.has_caches() {
            return self
                .change_with_caches(replica, |register, writer| register.set(writer, value));
        }

        let (register, mut writer) = self.begin(replica);
        let delta = register.set(&mut writer, value)?;
        Ok(Self::end(&mut writer, delta))
    }

    /// Replaces the values that were read, and no others, and returns the delta.
    ///
    /// # Errors
    /// As for [`MvRegister::set`].
    pub fn set_over(
        &mut self,
        replica: ReplicaId,
        read: &ReadContext,
        value: T,
    ) -> Result<Self, Overflow> {
        self.change_unchecked(replica, |register, writer| {
            register.set_over(writer, read, value)
        })
    }

    /// Removes all values that are here and returns the delta.
    pub fn clear(&mut self, replica: ReplicaId) -> Self {
        self.remove_unchecked(replica, MvRegister::clear)
    }
}

impl<T: Clone + PartialEq> DotStore for MvRegister<T> {
    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext) {
        self.siblings.join(ours, &other.siblings, theirs);
    }

    fn is_empty(&self) -> bool {
        self.siblings.is_empty()
    }

    fn for_each_dot(&self, visit: &mut dyn FnMut(Dot)) {
        self.siblings.for_each_dot(visit);
    }

    fn dots_within(&self, context: &CausalContext) -> CausalContext {
        self.siblings.dots_within(context)
    }

    fn unknown_to(&self, context: &CausalContext) -> Self {
        Self {
            siblings: self.siblings.unknown_to(context),
        }
    }

    fn part_within(&self, context: &CausalContext) -> Self {
        Self {
            siblings: self.siblings.part_within(context),
        }
    }

    fn sample_dots(&self) -> CausalContext {
        self.siblings.sample_dots()
    }
}

impl<T> Default for MvRegister<T> {
    fn default() -> Self {
        Self {
            siblings: DotFun::default(),
        }
    }
}

impl<T: fmt::Debug> fmt::Debug for MvRegister<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.siblings.fmt(f)
    }
}

#[cfg(feature = "serde")]
impl<T: serde::Serialize> serde::Serialize for MvRegister<T> {
    /// Serializes as its dots and values: see [`DotFun`].
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.siblings.serialize(serializer)
    }
}

#[cfg(feature = "serde")]
impl<'de, T: serde::Deserialize<'de>> serde::Deserialize<'de> for MvRegister<T> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self {
            siblings: DotFun::deserialize(deserializer)?,
        })
    }
}
