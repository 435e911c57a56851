//! The map whose values are causal types (OR-Map).
//!
//! An index holds the key of each live dot, so that a join visits only the values that change.

mod entries;
mod removal;

use alloc::vec::Vec;
use core::borrow::Borrow;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::ops::RangeBounds;

use entries::Entries;
pub use removal::Deletable;

use crate::causality::dot_runs::{DotRuns, Span};
use crate::{Causal, CausalContext, Dot, DotStore, ReplicaId, Writer};

/// A map from keys to dot stores, in which a concurrent update of a value wins over the removal of its key
/// (OR-Map). The state is `Causal<OrMap<K, S>>`.
///
/// A join merges the values key by key. Removing a key removes the changes under it that its replica had seen, and a
/// join keeps all others.
///
/// A key is in the map while its value is not empty. Values may be any dot stores, including maps. Wrap a record, such
/// as a struct or a document, in [`Nested`](crate::Nested): [`delete`](Causal::delete) accepts only
/// [values that leave no fragment](Deletable).
///
/// ```
/// use quipu_crdt::{Causal, Lattice, OrMap, Overflow, ResettableCounter, fresh_replica_id};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut at_alice: Causal<OrMap<String, ResettableCounter>> = Causal::default();
/// at_alice.modify(alice, "hits".into(), |hits, writer| hits.add(writer, 7))?;
/// let mut at_bob = at_alice.clone();
///
/// let removed = at_alice.delete(alice, "hits");
/// let one_more = at_bob.modify(bob, "hits".into(), |hits, writer| hits.add(writer, 1))?;
/// at_alice.join(&one_more);
/// at_bob.join(&removed);
/// assert_eq!(at_alice.get("hits").map(ResettableCounter::value), Some(1));
/// assert_eq!(at_alice, at_bob);
/// # Ok::<(), Overflow>(())
/// ```
///
/// # Concurrent changes
/// | `hits` is 7; at the same time | after all deltas have arrived |
/// |---|---|
/// | Alice adds 1 to it, Bob adds 2 | 10 |
/// | Alice removes `hits`, Bob adds 1 to it | 1: not 8, and the key is there |
/// | Alice removes `hits`, Bob removes `hits` | the key is not there |
///
/// *Rule:* a value is the result of the operations on it. A removal of the key undoes all operations that it
/// had seen.
///
/// # Values of different types
/// One map can be a whole store. A value is then a tuple of dot stores, and each key uses the part that it
/// needs. An `enum` would not work: if two replicas create a key with different types at the same time, a
/// join would have to drop one of them.
///
/// ```
/// use quipu_crdt::{Causal, Lattice, OrMap, OrSet, Overflow, ReplicaId, ResettableCounter, fresh_replica_id};
///
/// /// Tags, or a count; or both if two replicas did not agree.
/// type Value = (OrSet<String>, ResettableCounter);
/// type Store = Causal<OrMap<String, Value>>;
///
/// fn tag(store: &mut Store, by: ReplicaId, key: &str, tag: &str) -> Result<Store, Overflow> {
///     store.modify(by, key.into(), |(tags, _), writer| tags.add(writer, tag.into()))
/// }
///
/// fn count(store: &mut Store, by: ReplicaId, key: &str, step: i64) -> Result<Store, Overflow> {
///     store.modify(by, key.into(), |(_, count), writer| count.add(writer, step))
/// }
///
/// let alice = fresh_replica_id!("alice");
/// let mut at_alice = Store::default();
/// let mut at_bob = tag(&mut at_alice, alice, "page", "new")?;
/// at_bob.join(&count(&mut at_alice, alice, "page hits", 3)?);
/// assert_eq!(at_bob.get("page hits").map(|(_, count)| count.value()), Some(3));
/// assert_eq!(at_bob, at_alice);
/// # Ok::<(), Overflow>(())
/// ```
///
/// # Cost
/// For n live dots, an update takes O(log n) and the cost of the value's change. A delta of d dots joins in
/// O(d log n), a whole state in O(n log n). Memory is that of the values, and for each run of consecutive
/// dots of one key 16 bytes and the key. A large value that was changed here also keeps a copy for rollbacks: see
/// [`Causal::transact`].
///
/// # Limits
/// Keys without a value are not in the map. The map cannot limit the number of its keys.
///
/// *Source:* Almeida, Shoker and Baquero, *Delta State Replicated Data Types*, 2018 (`ORMap`); the removal
/// that resets follows the map of `riak_dt`.
#[derive(Clone)]
pub struct OrMap<K, S> {
    entries: Entries<K, S>,
    /// The key of each live dot: the inverse of `entries`.
    index: DotRuns<K>,
}

impl<K: Clone + Ord, S: DotStore> OrMap<K, S> {
    /// Makes any number of changes to the value of a key, and returns the delta. This is [`Causal::modify`] for a map
    /// inside another store.
    ///
    /// # Errors
    /// Those of `change`. The value is then rolled back, even if the caller goes on.
    pub fn modify<R, E>(
        &mut self,
        writer: &mut Writer<'_>,
        key: K,
        change: impl FnOnce(&mut S, &mut Writer<'_>) -> Result<R, E>,
    ) -> Result<Self, E> {
        self.run_transaction(writer, key, |value, writer| {
            change(value, writer).map(|_| None)
        })
    }

    /// Like [`OrMap::modify`], for a closure that returns a delta's value, as mutators do. The result has all changes of
    /// the closure, even if that value lacks some.
    ///
    /// # Errors
    /// Those of `change`. The value is then rolled back.
    pub fn update<E>(
        &mut self,
        writer: &mut Writer<'_>,
        key: K,
        change: impl FnOnce(&mut S, &mut Writer<'_>) -> Result<S, E>,
    ) -> Result<Self, E> {
        self.run_transaction(writer, key, |value, writer| change(value, writer).map(Some))
    }

    /// Runs one mutator on a value without a transaction. It must return its whole delta, and change nothing if it fails.
    #[doc(hidden)]
    pub fn update_unchecked<E>(
        &mut self,
        writer: &mut Writer<'_>,
        key: K,
        mutator: impl FnOnce(&mut S, &mut Writer<'_>) -> Result<S, E>,
    ) -> Result<Self, E> {
        let (changed, dots, live) = self.entries.change(&key, |value, backup| {
            let (changed, dots) = writer.part(|writer| mutator(value, writer));
            if let Ok(delta) = &changed {
                backup.follow(writer.context_mut(), delta, &dots);
            }
            let live = value.dots_within(&dots);
            (changed, dots, live)
        });

        // The index is updated before an error is returned.
        self.reindex(&key, &dots, &live);

        let mut delta = Self::default();
        delta.insert_new(key, changed?);
        Ok(delta)
    }

    /// Runs a transaction on the value of a key. `change` may offer the value of the delta.
    fn run_transaction<E>(
        &mut self,
        writer: &mut Writer<'_>,
        key: K,
        change: impl FnOnce(&mut S, &mut Writer<'_>) -> Result<Option<S>, E>,
    ) -> Result<Self, E> {
        let (changed, dots) = self.entries.change(&key, |value, backup| {
            writer.part(|writer| backup.transact(value, writer, change))
        });
        let changed = changed?;
        self.reindex(&key, &dots, &changed.dots());

        let mut delta = Self::default();
        delta.insert_new(key, changed);
        Ok(delta)
    }

    /// Updates the index after a change of one key's value, which created and removed `dots`. Of these,
    /// `live` are alive.
    fn reindex(&mut self, key: &K, dots: &CausalContext, live: &CausalContext) {
        let gone: Vec<(Span, K)> = self
            .index
            .within(dots)
            .map(|(span, key)| (span, key.clone()))
            .collect();

        for (span, owner) in gone {
            self.index.remove(span);
            // These dots belong to another key. The change has removed them, for example with a context that was read
            // from that key, so they must leave that key's value too.
            if owner != *key {
                // The live dots are enough as the context of this side, because the join adds no new dots.
                let seen = self
                    .entries
                    .get(&owner)
                    .map(DotStore::dots)
                    .unwrap_or_default();
                self.join_value(&owner, &seen, None, &CausalContext::of_spans([span]));
            }
        }

        live.ranges()
            .for_each(|span| self.index.insert(span, key.clone()));
    }

    /// Joins the value of one key with `other`, or with an empty value. The caller updates the index.
    fn join_value(
        &mut self,
        key: &K,
        ours: &CausalContext,
        other: Option<&S>,
        theirs: &CausalContext,
    ) {
        let empty = S::default();
        let other = other.unwrap_or(&empty);
        self.entries.change(key, |value, backup| {
            value.join(ours, other, theirs);
            backup.join(ours, other, theirs);
        });
    }

    /// A map with a part of the value of each of these keys, which may repeat.
    fn parts_of(&self, mut keys: Vec<&K>, part: impl Fn(&S) -> S) -> Self {
        keys.sort_unstable();
        keys.dedup();

        let mut parts = Self::default();
        for key in keys {
            if let Some(value) = self.entries.get(key) {
                parts.insert_new(key.clone(), part(value));
            }
        }
        parts
    }

    /// The keys with a live dot in `context`, in any order and with repetitions.
    pub(crate) fn keys_within(&self, context: &CausalContext) -> impl Iterator<Item = &K> {
        self.index.within(context).map(|(_, key)| key)
    }

    /// The largest key that is at most `key`, and the smallest key that is at least `key`.
    pub(crate) fn neighbours(&self, key: &K) -> [Option<&K>; 2] {
        let before = self.range::<K, _>(..=key).next_back();
        let after = self.range::<K, _>(key..).next();
        [before, after].map(|entry| entry.map(|(key, _)| key))
    }

    /// Inserts a value under a key that is not in the map, and indexes its dots. Does nothing if the value is empty.
    pub(crate) fn insert_new(&mut self, key: K, value: S) {
        if !value.is_empty() {
            value
                .dots()
                .ranges()
                .for_each(|span| self.index.insert(span, key.clone()));
            self.entries.insert(key, value);
        }
    }
}

impl<K: Ord, S> OrMap<K, S> {
    /// The value of a key, if the key is in the map.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&S>
    where
        K: Borrow<Q>,
    {
        self.entries.visible().get(key)
    }

    /// The keys in a range and their values, in the order of the keys. A range that ends before it begins is empty.
    pub fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(
        &self,
        keys: R,
    ) -> impl DoubleEndedIterator<Item = (&K, &S)>
    where
        K: Borrow<Q>,
    {
        self.entries.visible().range(keys)
    }

    /// The value of a key, even if it is [hidden](DotStore::shows_value).
    pub(crate) fn stored(&self, key: &K) -> Option<&S> {
        self.entries.get(key)
    }

    /// All keys and their values, hidden ones included, in the order of the keys.
    pub(crate) fn stored_entries(&self) -> impl ExactSizeIterator<Item = (&K, &S)> {
        self.entries.sorted()
    }

    /// The stored key that equals `key`, and its value.
    pub(crate) fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &S)>
    where
        K: Borrow<Q>,
    {
        self.entries.visible().get_key_value(key)
    }

    /// True if the key is in the map.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.entries.visible().get(key).is_some()
    }
}

impl<K, S> OrMap<K, S> {
    /// The keys and their values, in the order of the keys.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &S)> + ExactSizeIterator + '_ {
        self.entries.visible().iter()
    }

    /// The keys, ascending.
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> + ExactSizeIterator + '_ {
        self.iter().map(|(key, _)| key)
    }

    /// The values, in the order of their keys.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &S> + ExactSizeIterator + '_ {
        self.iter().map(|(_, value)| value)
    }

    /// The live dots, in runs.
    pub(crate) fn spans(&self) -> impl Iterator<Item = Span> {
        self.index.iter().map(|(span, _)| span)
    }

    /// The number of keys.
    pub fn len(&self) -> usize {
        self.entries.visible().len()
    }

    /// True if there is no key.
    pub fn is_empty(&self) -> bool {
        self.entries.visible().is_empty()
    }
}

// The methods have the bound of `S`, so that the compiler suggests a replacement for a type that is not a dot store.
impl<K: Clone + Ord, S> Causal<OrMap<K, S>> {
    /// Makes any number of changes to the value of a key, and returns one delta with all of them. `replica` must be the
    /// caller's own id. The value of a new key is empty at first.
    ///
    /// The [crate's documentation](crate#combining-types) has an example. The rules and costs are those of
    /// [`Causal::transact`], applied to this value alone.
    ///
    /// # Errors
    /// Those of `change`. All of its changes are then rolled back.
    pub fn modify<R, E>(
        &mut self,
        replica: ReplicaId,
        key: K,
        change: impl FnOnce(&mut S, &mut Writer<'_>) -> Result<R, E>,
    ) -> Result<Self, E>
    where
        S: DotStore,
    {
        self.change_restoring_context(replica, |map, writer| map.modify(writer, key, change))
    }

    /// Like [`Causal::modify`], for a closure that returns a delta's value, as mutators do. The result has all changes of
    /// the closure, even if that value lacks some.
    ///
    /// # Errors
    /// Those of `change`. All of its changes are then rolled back.
    pub fn update<E>(
        &mut self,
        replica: ReplicaId,
        key: K,
        change: impl FnOnce(&mut S, &mut Writer<'_>) -> Result<S, E>,
    ) -> Result<Self, E>
    where
        S: DotStore,
    {
        self.change_restoring_context(replica, |map, writer| map.update(writer, key, change))
    }

    /// Runs one mutator on a value without a transaction. It must return its whole delta, and change nothing if it fails.
    #[doc(hidden)]
    pub fn update_unchecked<E>(
        &mut self,
        replica: ReplicaId,
        key: K,
        mutator: impl FnOnce(&mut S, &mut Writer<'_>) -> Result<S, E>,
    ) -> Result<Self, E>
    where
        S: DotStore,
    {
        self.change_unchecked(replica, |map, writer| {
            map.update_unchecked(writer, key, mutator)
        })
    }
}

impl<K: Clone + Ord, S: DotStore> DotStore for OrMap<K, S> {
    /// Joins only the values in which a dot is added or removed, each with the part of the context that
    /// concerns it.
    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext) {
        let gone = self.index.within_but_not_in(theirs, &other.index);
        let gone: Vec<(Span, K)> = gone.map(|(span, key)| (span, key.clone())).collect();
        let new: Vec<(Span, &K)> = other.index.outside(ours).collect();

        // Group the removed and the new dots by key, and join each of these values once.
        let mut changes: Vec<(&K, Span)> = gone.iter().map(|(span, key)| (key, *span)).collect();
        changes.extend(new.iter().map(|(span, key)| (*key, *span)));
        changes.sort_unstable();
        for changes in changes.chunk_by(|(key, _), (next, _)| key == next) {
            let theirs = CausalContext::of_spans(changes.iter().map(|(_, span)| *span));
            let key = changes[0].0;
            self.join_value(key, ours, other.entries.get(key), &theirs);
        }

        for (span, _) in &gone {
            self.index.remove(*span);
        }
        for (span, key) in new {
            self.index.insert(span, key.clone());
        }
    }

    fn is_empty(&self) -> bool {
        self.index.is_empty()
    }

    fn for_each_dot(&self, visit: &mut dyn FnMut(Dot)) {
        for (_, value) in self.entries.iter() {
            value.for_each_dot(visit);
        }
    }

    fn dots(&self) -> CausalContext {
        self.index.dots()
    }

    fn dots_within(&self, context: &CausalContext) -> CausalContext {
        CausalContext::of_spans(self.index.within(context).map(|(span, _)| span))
    }

    fn unknown_to(&self, context: &CausalContext) -> Self {
        let keys = self.index.outside(context).map(|(_, key)| key);
        self.parts_of(keys.collect(), |value| value.unknown_to(context))
    }

    fn part_within(&self, context: &CausalContext) -> Self {
        let keys = self.index.within(context).map(|(_, key)| key);
        self.parts_of(keys.collect(), |value| value.part_within(context))
    }

    fn sample_dots(&self) -> CausalContext {
        self.index.first_dot()
    }

    fn shows_value(&self) -> bool {
        !self.entries.visible().is_empty()
    }

    fn metadata_dots(&self) -> CausalContext {
        let mut dots = CausalContext::default();
        for (_, value) in self.entries.iter() {
            for span in value.metadata_dots().ranges() {
                dots.insert_span(span);
            }
        }
        dots
    }
}

impl<K, S> Default for OrMap<K, S> {
    fn default() -> Self {
        Self {
            entries: Entries::default(),
            index: DotRuns::default(),
        }
    }
}

impl<K: PartialEq, S: PartialEq> PartialEq for OrMap<K, S> {
    fn eq(&self, other: &Self) -> bool {
        self.entries.visible() == other.entries.visible()
            && self.entries.hidden() == other.entries.hidden()
    }
}

impl<K: Eq, S: Eq> Eq for OrMap<K, S> {}

impl<K: Hash, S: Hash> Hash for OrMap<K, S> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.entries.visible().hash(state);
    }
}

impl<K: fmt::Debug, S: fmt::Debug> fmt::Debug for OrMap<K, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.entries.iter()).finish()
    }
}

#[cfg(feature = "serde")]
pub(crate) mod wire {
    use core::fmt;
    use core::marker::PhantomData;

    use serde::de::{DeserializeSeed, Error, MapAccess, SeqAccess, Visitor};
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::OrMap;
    use crate::DotStore;
    use crate::encoding::{self, Key, is_scalar};

    impl<K: Serialize, S: Serialize> Serialize for OrMap<K, S> {
        /// Serializes as a map from keys to values. JSON has no keys such as structs, so a map with such a key is a
        /// list of pairs in human-readable formats.
        fn serialize<Z: Serializer>(&self, serializer: Z) -> Result<Z::Ok, Z::Error> {
            self.serialize_entries(self.entries.iter(), serializer)
        }
    }

    impl<K: Serialize, S: Serialize> OrMap<K, S> {
        /// Serializes hidden values among the visible ones, instead of after them.
        pub(crate) fn serialize_sorted<Z: Serializer>(
            &self,
            serializer: Z,
        ) -> Result<Z::Ok, Z::Error>
        where
            K: Ord,
        {
            self.serialize_entries(self.entries.sorted(), serializer)
        }

        fn serialize_entries<'a, Z: Serializer>(
            &'a self,
            entries: impl Iterator<Item = (&'a K, &'a S)>,
            serializer: Z,
        ) -> Result<Z::Ok, Z::Error> {
            if encoding::is_readable(&serializer)
                && !self.entries.iter().all(|(key, _)| is_scalar(key))
            {
                serializer.collect_seq(entries)
            } else {
                serializer.collect_map(entries)
            }
        }
    }

    impl<'de, K: Deserialize<'de> + Clone + Ord, S: DotStore + Deserialize<'de>> Deserialize<'de>
        for OrMap<K, S>
    {
        /// Rejects maps that no replica writes: a key that occurs twice, an empty value, or a dot under two
        /// keys.
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            encoding::read(deserializer, MapOrPairs(PhantomData), D::deserialize_map)
        }
    }

    struct MapOrPairs<K, S>(PhantomData<(K, S)>);

    impl<'de, K: Deserialize<'de> + Clone + Ord, S: DotStore + Deserialize<'de>> Visitor<'de>
        for MapOrPairs<K, S>
    {
        type Value = OrMap<K, S>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a map without empty values, or its pairs")
        }

        fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Self::Value, A::Error> {
            let seed = MapSeed {
                value: PhantomData,
                key: PhantomData,
            };
            seed.visit_map(map)
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Self::Value, A::Error> {
            let mut decoded = OrMap::default();
            while let Some((key, value)) = seq.next_element()? {
                decoded
                    .insert_decoded(key, value)
                    .map_err(A::Error::custom)?;
            }

            if DotStore::is_empty(&decoded) {
                return Err(A::Error::invalid_length(0, &self));
            }
            Ok(decoded)
        }
    }

    /// The reason why a decoded entry cannot be part of any replica's map.
    #[derive(Debug)]
    pub(crate) enum InvalidEntry {
        DuplicateKey,
        EmptyValue,
        DuplicateDot,
    }

    impl fmt::Display for InvalidEntry {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str(match self {
                Self::DuplicateKey => "a key occurs twice",
                Self::EmptyValue => "a key has an empty value",
                Self::DuplicateDot => "a change is alive under two keys",
            })
        }
    }

    impl<K: Clone + Ord, S: DotStore> OrMap<K, S> {
        /// Validates a decoded entry and adds it.
        pub(crate) fn insert_decoded(&mut self, key: K, value: S) -> Result<(), InvalidEntry> {
            if self.entries.get(&key).is_some() {
                return Err(InvalidEntry::DuplicateKey);
            }
            if value.is_empty() {
                return Err(InvalidEntry::EmptyValue);
            }

            let dots = value.dots();
            let dots_are_new = dots
                .ranges()
                .all(|span| self.index.insert_new(span, key.clone()));
            if !dots_are_new {
                return Err(InvalidEntry::DuplicateDot);
            }

            self.entries.insert(key, value);
            Ok(())
        }
    }

    /// Decodes a map. A copy of the seed decodes each value.
    pub(crate) struct MapSeed<K, V> {
        pub(crate) value: V,
        pub(crate) key: PhantomData<K>,
    }

    impl<'de, K, V> DeserializeSeed<'de> for MapSeed<K, V>
    where
        K: Deserialize<'de> + Clone + Ord,
        V: DeserializeSeed<'de, Value: DotStore> + Copy,
    {
        type Value = OrMap<K, V::Value>;

        fn deserialize<D: Deserializer<'de>>(
            self,
            deserializer: D,
        ) -> Result<Self::Value, D::Error> {
            deserializer.deserialize_map(self)
        }
    }

    impl<'de, K, V> Visitor<'de> for MapSeed<K, V>
    where
        K: Deserialize<'de> + Clone + Ord,
        V: DeserializeSeed<'de, Value: DotStore> + Copy,
    {
        type Value = OrMap<K, V::Value>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a map without empty values")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
            let mut decoded = OrMap::default();
            while let Some(key) = map.next_key_seed(Key::<K>::NEXT)? {
                let value = map.next_value_seed(self.value)?;
                decoded
                    .insert_decoded(key, value)
                    .map_err(A::Error::custom)?;
            }
            Ok(decoded)
        }
    }
}
