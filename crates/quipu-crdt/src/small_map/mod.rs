//! A sorted map that takes little memory while it has few entries.
//!
//! Most nested maps have one or two entries, and a tree map allocates room for eleven at once. So up to
//! [`FEW`] entries are stored in a sorted vector that grows by one entry at a time. An insertion into a full vector
//! converts it to a tree, even if the key exists. The two representations differ only in memory and time.
//!
//! *Cost* for n entries: that of a `BTreeMap`. The memory of few entries is that of the entries and three
//! words. A vector keeps the room of removed entries until it is empty.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::borrow::Borrow;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::mem;
use core::ops::Bound::{Excluded, Included, Unbounded};
use core::ops::RangeBounds;

/// The largest number of entries of a vector. A map that was larger stays a tree until it is empty.
const FEW: usize = 8;

/// A sorted map, stored as a vector or as a tree.
#[derive(Clone)]
pub(crate) enum SmallMap<K, V> {
    /// Ascending by key.
    Few(Vec<(K, V)>),
    #[expect(
        clippy::box_collection,
        reason = "so that the map itself takes three words and not four"
    )]
    Many(Box<BTreeMap<K, V>>),
}

impl<K: Ord, V> SmallMap<K, V> {
    /// Sets the value of a key.
    pub(crate) fn insert(&mut self, key: K, value: V) {
        self.make_room();
        match self {
            Self::Few(few) => match search(few, &key) {
                Ok(at) => few[at].1 = value,
                Err(at) => insert_at(few, at, (key, value)),
            },
            Self::Many(many) => {
                many.insert(key, value);
            }
        }
    }

    /// The value of a key. A missing key is inserted with a default value.
    pub(crate) fn or_default(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        self.make_room();
        match self {
            Self::Few(few) => {
                let at = search(few, &key).unwrap_or_else(|at| {
                    insert_at(few, at, (key, V::default()));
                    at
                });
                &mut few[at].1
            }
            Self::Many(many) => many.entry(key).or_default(),
        }
    }

    /// Removes a key and returns its value.
    pub(crate) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let removed = match self {
            Self::Few(few) => search(few, key).ok().map(|at| few.remove(at).1),
            Self::Many(many) => many.remove(key),
        };
        if self.is_empty() {
            *self = Self::default();
        }
        removed
    }

    /// Removes the last entry and returns it.
    pub(crate) fn pop_last(&mut self) -> Option<(K, V)> {
        let last = match self {
            Self::Few(few) => few.pop(),
            Self::Many(many) => many.pop_last(),
        };
        if self.is_empty() {
            *self = Self::default();
        }
        last
    }

    /// The value of a key.
    pub(crate) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        match self {
            Self::Few(few) => search(few, key).ok().map(|at| &few[at].1),
            Self::Many(many) => many.get(key),
        }
    }

    /// The stored key that equals `key`, and its value.
    pub(crate) fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        match self {
            Self::Few(few) => search(few, key).ok().map(|at| both(&few[at])),
            Self::Many(many) => many.get_key_value(key),
        }
    }

    /// The value of a key, as a mutable reference.
    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        match self {
            Self::Few(few) => search(few, key).ok().map(|at| &mut few[at].1),
            Self::Many(many) => many.get_mut(key),
        }
    }

    /// The entries in a range of keys. A range that ends before it begins has none.
    pub(crate) fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(
        &self,
        keys: R,
    ) -> impl DoubleEndedIterator<Item = (&K, &V)>
    where
        K: Borrow<Q>,
    {
        let (start, end) = (keys.start_bound(), keys.end_bound());
        let is_empty = match (start, end) {
            (Included(start), Included(end)) => start > end,
            (Included(start) | Excluded(start), Included(end) | Excluded(end)) => start >= end,
            _ => false,
        };

        let few = match self {
            _ if is_empty => &[],
            Self::Few(few) => {
                let is_in = |range, key: &K| RangeBounds::<Q>::contains(&range, key.borrow());
                let from = few.partition_point(|(key, _)| !is_in((start, Unbounded), key));
                let to = few.partition_point(|(key, _)| is_in((Unbounded, end), key));
                &few[from..to]
            }
            Self::Many(many) => return Entries::Many(many.range::<Q, _>((start, end))),
        };
        Entries::Few(few.iter().map(both as Both<K, V>))
    }

    /// Converts a full vector to a tree, so that there is room for one more entry.
    fn make_room(&mut self) {
        if let Self::Few(few) = self
            && few.len() == FEW
        {
            // `collect` would compile a sort for each type of map, and the entries are sorted already.
            let mut many = BTreeMap::new();
            for (key, value) in mem::take(few) {
                many.insert(key, value);
            }
            *self = Self::Many(Box::new(many));
        }
    }
}

impl<K, V> SmallMap<K, V> {
    /// The entries, ascending.
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> + ExactSizeIterator {
        match self {
            Self::Few(few) => Entries::Few(few.iter().map(both as Both<K, V>)),
            Self::Many(many) => Entries::Many(many.iter()),
        }
    }

    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Few(few) => few.len(),
            Self::Many(many) => many.len(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// The index of a key, or the index at which to insert it.
fn search<K: Borrow<Q>, Q: Ord + ?Sized, V>(few: &[(K, V)], key: &Q) -> Result<usize, usize> {
    few.binary_search_by(|(other, _)| other.borrow().cmp(key))
}

/// Inserts an entry without allocating spare capacity.
fn insert_at<T>(few: &mut Vec<T>, at: usize, entry: T) {
    few.reserve_exact(1);
    few.insert(at, entry);
}

type Both<K, V> = fn(&(K, V)) -> (&K, &V);

/// Converts a reference to a pair into a pair of references, as the iterators of a `BTreeMap` yield them.
fn both<K, V>((key, value): &(K, V)) -> (&K, &V) {
    (key, value)
}

/// An iterator over the entries of either representation.
enum Entries<F, M> {
    Few(F),
    Many(M),
}

impl<F: Iterator, M: Iterator<Item = F::Item>> Iterator for Entries<F, M> {
    type Item = F::Item;

    fn next(&mut self) -> Option<F::Item> {
        match self {
            Self::Few(few) => few.next(),
            Self::Many(many) => many.next(),
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        match self {
            Self::Few(few) => few.size_hint(),
            Self::Many(many) => many.size_hint(),
        }
    }
}

impl<F: DoubleEndedIterator, M: DoubleEndedIterator<Item = F::Item>> DoubleEndedIterator
    for Entries<F, M>
{
    fn next_back(&mut self) -> Option<F::Item> {
        match self {
            Self::Few(few) => few.next_back(),
            Self::Many(many) => many.next_back(),
        }
    }
}

impl<F: ExactSizeIterator, M: ExactSizeIterator<Item = F::Item>> ExactSizeIterator
    for Entries<F, M>
{
}

impl<K, V> Default for SmallMap<K, V> {
    fn default() -> Self {
        Self::Few(Vec::new())
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for SmallMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.iter().eq(other.iter())
    }
}

impl<K: Eq, V: Eq> Eq for SmallMap<K, V> {}

impl<K: Hash, V: Hash> Hash for SmallMap<K, V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.len().hash(state);
        self.iter().for_each(|entry| entry.hash(state));
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SmallMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests;
