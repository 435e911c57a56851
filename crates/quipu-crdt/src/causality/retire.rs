//! Replicas that will never write again: see [`ReplicaId`] for the rules by type.
//!
//! A *member* is any holder of a copy of the state.
//!
//! *Why changes keep their dots.* The live changes of a retired replica could instead be moved to new dots of an active
//! replica. But a concurrent removal names the old dot, so the removed value would return. And if two members did this
//! at the same time, the steps of a counter would count twice. Continuing under the retired id has neither problem.

use core::fmt;

use crate::{Causal, CausalContext, DotStore, Lattice, ReplicaId, Version};

impl<S: DotStore> Causal<S> {
    /// True if no member has seen a change of `ended` that this state lacks.
    ///
    /// The holder of this state may then write under that id, so that its numbers continue where they ended.
    /// The caller must ensure three more conditions, which this method cannot check:
    /// - the replica has ended, and no message that it sent is still in flight;
    /// - `members` has the version of every member, taken after it ended;
    /// - nobody else continues under the id. This holds if nodes only resume their own earlier ids.
    ///
    /// If any of these conditions is false, two changes may get the same dot. Some members then silently lose one of
    /// the two changes.
    ///
    /// ```
    /// use quipu_crdt::{Causal, Lattice, OrSet, fresh_replica_id};
    ///
    /// let (first, second) = (fresh_replica_id!("phone"), fresh_replica_id!("phone"));
    /// let mut at_phone: Causal<OrSet<&str>> = Causal::default();
    /// let backup = at_phone.clone();
    /// let mut at_server = at_phone.add(first, "milk")?;
    ///
    /// // The phone lost its newest changes. It writes under a new id until the server has sent them back.
    /// at_phone = backup;
    /// at_phone.add(second, "tea")?;
    /// assert!(!at_phone.has_all_of(first, &[at_server.version()]));
    /// at_phone.join(&at_server);
    /// assert!(at_phone.has_all_of(first, &[at_server.version()]));
    /// at_phone.add(first, "bread")?;
    /// # Ok::<(), quipu_crdt::Overflow>(())
    /// ```
    pub fn has_all_of(&self, ended: ReplicaId, members: &[Version]) -> bool {
        members
            .iter()
            .all(|member| self.context.includes_all_of(ended, member.context()))
    }

    /// Removes the entry of `ended`, a replica that will never write again, from the causal context.
    ///
    /// Every member calls this method for itself. Until the last one has, states may differ in this entry,
    /// and a join may bring it back. This is harmless: remove it again.
    ///
    /// `members` must have the versions of all other members, and no state or delta that was made before the last of
    /// these versions may arrive later. If such a message does arrive and holds a live value of `ended`, the removed
    /// value returns. You can detect this: `ended` then has an entry in the context again.
    ///
    /// The replica's metadata is dropped too: its claims in a [`Nested`](crate::Nested), and the receipts of orders
    /// that it has placed or closed without [`fulfil`](crate::Cart::fulfil). A receipt for shipped goods counts as a value.
    ///
    /// # Errors
    /// [`StillAlive`] if a value that the replica wrote is alive here or at a member. Nothing is changed
    /// then.
    pub fn retire(&mut self, ended: ReplicaId, members: &[Version]) -> Result<(), StillAlive> {
        if self.version().has_live_values(ended)
            || members.iter().any(|member| member.has_live_values(ended))
        {
            return Err(StillAlive(ended));
        }

        let metadata = self
            .store
            .dots_within(&CausalContext::span(ended, 1, u64::MAX));
        self.join(&Self::of(S::default(), metadata));
        self.forget_replica(ended);
        Ok(())
    }
}

/// A replica cannot be forgotten, because something that it wrote is alive at a member. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StillAlive(pub ReplicaId);

impl fmt::Display for StillAlive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "something that {} wrote is alive at a member: remove or replace it, synchronise, try again",
            self.0
        )
    }
}

impl core::error::Error for StillAlive {}
