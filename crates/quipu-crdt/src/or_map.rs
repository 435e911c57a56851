//! The map whose values are causal types (OR-Map).
//!
//! An index holds the key of each live dot, so that a join visits only the values that change.

use alloc::vec::Vec;
use core::borrow::Borrow;
use core::fmt;
use core::hash::{Hash, Hasher};

use crate::dot_runs::{DotRuns, Span};
use crate::small_map::SmallMap;
use crate::{Causal, CausalContext, Dot, DotStore, ReplicaId, Writer};

/// A map from keys to dot stores, in which a concurrent update of a value wins over the removal of its key
/// (OR-Map). The state is `Causal<OrMap<K, S>>`.
///
/// A key is in the map while its value is not empty. Removing a key resets its value. Values may be maps
/// again, structs of [`dot_store!`](crate::dot_store), or any other state in a [`Nested`](crate::Nested).
///
/// ```
/// use quipu_crdt::{Causal, Lattice, OrMap, Overflow, ResettableCounter, fresh_replica_id};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut at_alice: Causal<OrMap<String, ResettableCounter>> = Causal::default();
/// at_alice.update(alice, "hits".into(), |hits, writer| hits.add(writer, 7))?;
/// let mut at_bob = at_alice.clone();
///
/// let removed = at_alice.remove(alice, "hits");
/// let one_more = at_bob.update(bob, "hits".into(), |hits, writer| hits.add(writer, 1))?;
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
///     store.update(by, key.into(), |(tags, _), writer| {
///         Ok((tags.add(writer, tag.into())?, ResettableCounter::default()))
///     })
/// }
///
/// fn count(store: &mut Store, by: ReplicaId, key: &str, step: i64) -> Result<Store, Overflow> {
///     store.update(by, key.into(), |(_, count), writer| Ok((OrSet::default(), count.add(writer, step)?)))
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
/// dots of one key 16 bytes and the key.
///
/// # Limits
/// Keys without a value are not in the map. The map cannot limit the number of its keys.
///
/// *Source:* Almeida, Shoker and Baquero, *Delta State Replicated Data Types*, 2018 (`ORMap`); the removal
/// that resets follows the map of `riak_dt`.
#[derive(Clone)]
pub struct OrMap<K, S> {
    /// None of the values is empty.
    entries: SmallMap<K, S>,
    /// The key of each live dot: the inverse of `entries`.
    index: DotRuns<K>,
}

impl<K: Clone + Ord, S: DotStore> OrMap<K, S> {
    /// Changes the value of a key and returns the delta. If the key is not in the map, its value is empty at
    /// first.
    ///
    /// `change` changes the value through the writer and returns the value of the delta, like the mutators of
    /// all dot stores.
    ///
    /// # Errors
    /// Those of `change`, which must change nothing if it fails.
    pub fn update<E>(
        &mut self,
        writer: &mut Writer<'_>,
        key: K,
        change: impl FnOnce(&mut S, &mut Writer<'_>) -> Result<S, E>,
    ) -> Result<Self, E> {
        let value = self.entries.or_default(key.clone());
        let (changed, dots) = writer.part(|writer| change(value, writer));

        // The index is updated before an error of `change` is returned.
        let live = value.dots_within(&dots);
        if value.is_empty() {
            self.entries.remove(&key);
        }
        self.reindex(&key, &dots, &live);

        let mut delta = Self::default();
        delta.insert_new(key, changed?);
        Ok(delta)
    }

    /// Removes a key, resets its value as known here, and returns the delta. The store of the delta is empty, and
    /// `writer` records the removed dots.
    pub fn remove<Q: Ord + ?Sized>(&mut self, writer: &mut Writer<'_>, key: &Q) -> Self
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

    /// Removes all keys that are known here and returns the delta, as [`Self::remove`] does for one key.
    pub fn clear(&mut self, writer: &mut Writer<'_>) -> Self {
        writer.forget_all(&self.index.dots());
        *self = Self::default();
        Self::default()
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
        let value = self.entries.or_default(key.clone());
        match other {
            Some(other) => value.join(ours, other, theirs),
            None => value.join(ours, &S::default(), theirs),
        }
        if value.is_empty() {
            self.entries.remove(key);
        }
    }

    /// The largest key that is at most `key`, and the smallest key that is at least `key`.
    pub(crate) fn neighbours(&self, key: &K) -> [Option<&K>; 2] {
        // `SmallMap::range` needs bounds in order.
        let range = |from: Option<&K>, to: Option<&K>| {
            let (from, to) = from.zip(to).filter(|(from, to)| from <= to)?;
            let entries = self.entries.range(from.clone()..=to.clone());
            Some(entries.map(|(key, _)| key))
        };

        let before = range(self.keys().next(), Some(key)).and_then(|mut keys| keys.next_back());
        let after = range(Some(key), self.keys().next_back()).and_then(|mut keys| keys.next());
        [before, after]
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
        self.entries.get(key)
    }

    /// True if the key is in the map.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.entries.get(key).is_some()
    }
}

impl<K, S> OrMap<K, S> {
    /// The keys and their values, in the order of the keys.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &S)> + ExactSizeIterator + '_ {
        self.entries.iter()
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
        self.entries.len()
    }

    /// True if there is no key.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
}

// The methods have the bound of `S`, so that the compiler suggests a replacement for a type that is not a dot store.
impl<K: Clone + Ord, S> Causal<OrMap<K, S>> {
    /// Changes the value of a key in the name of `replica`, which must be the caller's own id, and returns the delta.
    ///
    /// # Errors
    /// Those of `change`, which must change nothing if it fails.
    pub fn update<E>(
        &mut self,
        replica: ReplicaId,
        key: K,
        change: impl FnOnce(&mut S, &mut Writer<'_>) -> Result<S, E>,
    ) -> Result<Self, E>
    where
        S: DotStore,
    {
        self.change(replica, |map, writer| map.update(writer, key, change))
    }

    /// Removes a key, resets its value as known here, and returns the delta.
    pub fn remove<Q: Ord + ?Sized>(&mut self, replica: ReplicaId, key: &Q) -> Self
    where
        K: Borrow<Q>,
        S: DotStore,
    {
        self.change_infallible(replica, |map, writer| map.remove(writer, key))
    }

    /// Removes all keys that are known here and returns the delta.
    pub fn clear(&mut self, replica: ReplicaId) -> Self
    where
        S: DotStore,
    {
        self.change_infallible(replica, OrMap::clear)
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
        self.entries.is_empty()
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
        let mut keys: Vec<&K> = self.index.outside(context).map(|(_, key)| key).collect();
        keys.sort_unstable();
        keys.dedup();

        let mut unknown = Self::default();
        for key in keys {
            if let Some(value) = self.entries.get(key) {
                unknown.insert_new(key.clone(), value.unknown_to(context));
            }
        }
        unknown
    }
}

impl<K, S> Default for OrMap<K, S> {
    fn default() -> Self {
        Self {
            entries: SmallMap::default(),
            index: DotRuns::default(),
        }
    }
}

impl<K: PartialEq, S: PartialEq> PartialEq for OrMap<K, S> {
    fn eq(&self, other: &Self) -> bool {
        self.entries == other.entries
    }
}

impl<K: Eq, S: Eq> Eq for OrMap<K, S> {}

impl<K: Hash, S: Hash> Hash for OrMap<K, S> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.entries.hash(state);
    }
}

impl<K: fmt::Debug, S: fmt::Debug> fmt::Debug for OrMap<K, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.entries.fmt(f)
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
            if serializer.is_human_readable() && !self.keys().all(is_scalar) {
                serializer.collect_seq(self.entries.iter())
            } else {
                serializer.collect_map(self.entries.iter())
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

            if decoded.is_empty() {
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
