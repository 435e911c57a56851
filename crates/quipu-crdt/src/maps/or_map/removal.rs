//! The removal of keys.
//!
//! All methods here have one rule: they undo the changes that were seen, and concurrent changes stay. Of a record with
//! separately changed fields, that leaves a *fragment*. So `delete` has a bound that excludes such values.

use core::borrow::Borrow;

use crate::{
    Cart, Causal, CausalContext, DotFun, DotStore, DwFlag, EwFlag, Lattice, MvRegister, Nested,
    OrMap, OrSet, ReplicaId, ResettableCounter, RwSet, Writer,
};

/// A value of an [`OrMap`] that leaves no fragment when its key is deleted during a concurrent change.
///
/// | value | after [`delete`](Causal::delete) and a concurrent change |
/// |---|---|
/// | a [`Nested`] state, a register or a flag | the whole changed value |
/// | a set, a cart or a counter | the concurrent additions, each of them whole |
///
/// A cart loses only its products, as in [`Cart::clear`]. Its key stays in the map while it has open orders.
///
/// A [`Document`](crate::Document), a struct of [`dot_store!`](crate::dot_store), a tuple or an inner map would keep only
/// the changed field, such as `{"starred": true}`. These types do not implement the trait:
///
/// ```compile_fail,E0277
/// # use quipu_crdt::{Document, OrMapState, fresh_replica_id};
/// let mut contacts = OrMapState::<u32, Document>::new();
/// contacts.delete(fresh_replica_id!("alice"), &7);
/// ```
///
/// Keep such a record in a [`Nested`]:
///
/// ```
/// use quipu_crdt::{DocumentState, Json, Lattice, Nested, OrMapState, fresh_replica_id, path};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut at_alice = OrMapState::<u32, Nested<DocumentState>>::new();
/// let mut at_bob = at_alice.edit(alice, 7, |contact, id| contact.set(id, &path!["name"], "Ada"))?;
///
/// at_alice.delete(alice, &7);
/// at_alice.join(&at_bob.edit(bob, 7, |contact, id| contact.set(id, &path!["starred"], true))?);
///
/// let contact = at_alice.get(&7).expect("the edit wins").value();
/// assert_eq!(contact.get(&path!["name"]), Some(Json::from("Ada")));
/// # Ok::<(), Box<dyn core::error::Error>>(())
/// ```
///
/// If the parts of a value are independent, as in a map of counters, remove it with [`reset_key`](Causal::reset_key).
#[diagnostic::on_unimplemented(
    message = "deleting a `{Self}` from a map can leave a fragment: only the field that another replica changes at the same time",
    label = "this needs values that are gone or whole",
    note = "keep a record in `Nested`, as in `OrMapState<K, Nested<DocumentState>>`, or as a struct of `lattice!` in `Nested`",
    note = "if the parts of the value are independent, use `reset_key` or `reset_all`"
)]
pub trait Deletable {}

impl<T> Deletable for Nested<T> {}
impl<T> Deletable for MvRegister<T> {}
impl Deletable for EwFlag {}
impl Deletable for DwFlag {}
impl<T> Deletable for OrSet<T> {}
impl<T> Deletable for RwSet<T> {}
impl<K> Deletable for Cart<K> {}
impl Deletable for ResettableCounter {}
impl<V> Deletable for DotFun<V> {}

impl<K: Clone + Ord, S: DotStore> OrMap<K, S> {
    /// Removes a key and returns the delta. This is [`Causal::delete`] for a map inside another store.
    pub fn delete<Q: Ord + ?Sized>(&mut self, writer: &mut Writer<'_>, key: &Q) -> Self
    where
        K: Borrow<Q>,
        S: Deletable,
    {
        match self.entries.get(key).and_then(S::deletable_dots) {
            Some(dots) => self.remove_dots(writer, &dots),
            None => self.reset_key(writer, key),
        }
    }

    /// Removes all keys that are known here and returns the delta, as [`Self::delete`] does for one key.
    pub fn delete_all(&mut self, writer: &mut Writer<'_>) -> Self
    where
        S: Deletable,
    {
        let mut dots = CausalContext::default();
        for (_, value) in self.entries.iter() {
            dots.join(&value.deletable_dots().unwrap_or_else(|| value.dots()));
        }
        self.remove_dots(writer, &dots)
    }

    fn remove_dots(&mut self, writer: &mut Writer<'_>, dots: &CausalContext) -> Self {
        self.join(writer.context_mut(), &Self::default(), dots);
        writer.forget_all(dots);
        Self::default()
    }

    /// Undoes the known changes of a key's value: see [`Causal::reset_key`]. The store of the returned delta is empty,
    /// and `writer` records the removed dots.
    pub fn reset_key<Q: Ord + ?Sized>(&mut self, writer: &mut Writer<'_>, key: &Q) -> Self
    where
        K: Borrow<Q>,
    {
        if let Some(value) = self.entries.remove(key) {
            let dots = value.dots();
            dots.ranges().for_each(|span| self.index.remove(span));
            writer.forget_all(&dots);
        }
        Self::default()
    }

    /// Undoes all known changes and returns the delta, as [`Self::reset_key`] does for one key.
    pub fn reset_all(&mut self, writer: &mut Writer<'_>) -> Self {
        writer.forget_all(&self.index.dots());
        *self = Self::default();
        Self::default()
    }
}

// The methods have the bound of `S`, so that the compiler suggests a replacement for a type that is not a dot store.
impl<K: Clone + Ord, S> Causal<OrMap<K, S>> {
    /// Removes a key and returns the delta. A concurrent change keeps the key, and [leaves no fragment](Deletable).
    pub fn delete<Q: Ord + ?Sized>(&mut self, replica: ReplicaId, key: &Q) -> Self
    where
        K: Borrow<Q>,
        S: DotStore + Deletable,
    {
        self.remove_unchecked(replica, |map, writer| map.delete(writer, key))
    }

    /// Removes all keys that are known here and returns the delta, as [`Causal::delete`] does for one key.
    pub fn delete_all(&mut self, replica: ReplicaId) -> Self
    where
        S: DotStore + Deletable,
    {
        self.remove_unchecked(replica, OrMap::delete_all)
    }

    /// Undoes the known changes of a key's value, which removes the key, and returns the delta.
    ///
    /// Concurrent changes stay, so **a record may return with only the field that was changed.** Use this method for
    /// values whose parts are independent, and [`Causal::delete`] for all others.
    pub fn reset_key<Q: Ord + ?Sized>(&mut self, replica: ReplicaId, key: &Q) -> Self
    where
        K: Borrow<Q>,
        S: DotStore,
    {
        self.remove_unchecked(replica, |map, writer| map.reset_key(writer, key))
    }

    /// Undoes all known changes and returns the delta, as [`Causal::reset_key`] does for one key.
    pub fn reset_all(&mut self, replica: ReplicaId) -> Self
    where
        S: DotStore,
    {
        self.remove_unchecked(replica, OrMap::reset_all)
    }
}
