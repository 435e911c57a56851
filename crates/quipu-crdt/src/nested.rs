//! Any state as a value of a map: a multi-value register of whole states, which is read as their join.
//!
//! *Why changes get another replica id.* A nested state numbers its own changes, and its removal loses those numbers.
//! A replica that then wrote under the same id would reuse them, while a concurrent update brings the old changes back.
//! So a replica keeps an id only while its own last update is alive, which proves that it has all changes of that id.

use alloc::borrow::Cow;
use core::fmt;

use xxhash_rust::xxh3::xxh3_64;

use crate::{Causal, DotStore, Lattice, MvRegister, OrMap, Overflow, ReplicaId, Writer};

/// A dot store around any state, so that an [`OrMap`] can hold a [`Text`](crate::Text), an
/// [`LwwRegister`](crate::LwwRegister) or a struct of [`lattice!`](crate::lattice). A value is either gone or whole.
///
/// ```
/// use quipu_crdt::text::Offset;
/// use quipu_crdt::{EwFlagState, Lattice, Nested, OrMapState, Text, fresh_replica_id, lattice};
///
/// lattice! {
///     pub struct Todo {
///         pub title: Text,
///         pub done: EwFlagState,
///     }
/// }
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut at_alice = OrMapState::<u32, Nested<Todo>>::new();
/// let mut at_bob = at_alice.edit(alice, 7, |todo, id| todo.title.insert(id, Offset::Chars(0), "pay rent"))?;
///
/// at_alice.remove(alice, &7);
/// at_alice.join(&at_bob.edit(bob, 7, |todo, id| todo.done.enable(id))?);
///
/// let todo = at_alice.get(&7).expect("the edit wins").value();
/// assert_eq!((todo.title.to_string(), todo.done.value()), ("pay rent".into(), true));
/// # Ok::<(), Box<dyn core::error::Error>>(())
/// ```
///
/// # Concurrent changes
/// | at the same time | after all deltas have arrived |
/// |---|---|
/// | Alice and Bob edit the value | the join of their states |
/// | Alice removes the key, Bob edits the value | Bob's whole state |
///
/// # Cost
/// **Each edit copies the state, and its delta holds all of it.** Each time that a different replica edits, the state
/// gains a replica id. Use this type for small values. For small deltas, use [`dot_store!`](crate::dot_store).
///
/// # Limits
/// The rights of a [`BoundedCounter`](crate::BoundedCounter) belong to a fixed replica id, so it cannot be nested.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(transparent)
)]
pub struct Nested<T> {
    copies: MvRegister<Snapshot<T>>,
}

/// A state after an edit.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(deny_unknown_fields)
)]
struct Snapshot<T> {
    /// The dot counter of the author's first edit under the same inner replica id.
    #[cfg_attr(feature = "serde", serde(with = "crate::encoding::number"))]
    since: u64,
    state: T,
}

/// The reason why a [`Nested`] state was not changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum NestedError<E> {
    /// The replica has made 2^64 - 1 changes.
    Overflow,
    /// The edit itself has failed.
    Edit(E),
}

impl<T: Lattice> Nested<T> {
    /// Changes the state and returns the delta. `edit` must make its changes **under the replica id that it is
    /// given**. Its own deltas are not needed.
    ///
    /// # Errors
    /// [`NestedError`]; then nothing is changed, even if `edit` fails half-way.
    pub fn edit<D, E>(
        &mut self,
        writer: &mut Writer<'_>,
        edit: impl FnOnce(&mut T, ReplicaId) -> Result<D, E>,
    ) -> Result<Self, NestedError<E>> {
        let next = writer.next_dot()?;
        let own = self
            .copies
            .siblings()
            .find(|(dot, _)| dot.replica == next.replica);
        let since = own.map_or(next.counter.get(), |(_, copy)| copy.since);
        let origin = u128::from(next.replica.incarnation) << 64 | u128::from(since);
        let incarnation = xxh3_64(&origin.to_le_bytes());

        let mut state = self.value().into_owned();
        edit(&mut state, ReplicaId::new(next.replica.node, incarnation))
            .map_err(NestedError::Edit)?;

        let copies = self.copies.set(writer, Snapshot { since, state })?;
        Ok(Self { copies })
    }

    /// The state. It is borrowed, except after concurrent edits, whose states are joined on each call.
    pub fn value(&self) -> Cow<'_, T> {
        let mut states = self.copies.siblings().map(|(_, copy)| &copy.state);
        let mut value = states.next().map(Cow::Borrowed).unwrap_or_default();
        for state in states {
            value.to_mut().join(state);
        }
        value
    }
}

impl<K: Clone + Ord, T: Lattice> Causal<OrMap<K, Nested<T>>> {
    /// Changes the state under a key in the name of `replica`, which must be the caller's own id, and returns the delta.
    /// A new key begins with the empty state.
    ///
    /// # Errors
    /// As for [`Nested::edit`].
    pub fn edit<D, E>(
        &mut self,
        replica: ReplicaId,
        key: K,
        edit: impl FnOnce(&mut T, ReplicaId) -> Result<D, E>,
    ) -> Result<Self, NestedError<E>> {
        self.update(replica, key, |nested, writer| nested.edit(writer, edit))
    }
}

impl<T: Lattice> DotStore for Nested<T> {
    crate::__dot_store_by_parts! { copies }
}

impl<E> From<Overflow> for NestedError<E> {
    fn from(_: Overflow) -> Self {
        Self::Overflow
    }
}

impl<E: fmt::Display> fmt::Display for NestedError<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Overflow => Overflow.fmt(f),
            Self::Edit(error) => error.fmt(f),
        }
    }
}

impl<E: core::error::Error> core::error::Error for NestedError<E> {}
