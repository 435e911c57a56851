//! `for` loops over references to the collections.

use alloc::vec::{self, Vec};
use core::hash::Hash;
use core::iter::FusedIterator;

use crate::{
    Causal, Dot, DotFun, GCounter, OrMap, OrSet, PnCounter, PnCounterMap, ReplicaId, RwSet,
    VersionVector,
};

/// The iterator of `for item in &collection`. It yields the same items as the collection's `iter`.
///
/// It gathers its items, which are references or numbers, in advance. To read only a few of many, call `iter`.
#[derive(Clone, Debug)]
pub struct Iter<T>(
    // The types that `iter` returns have no names, and a boxed iterator would not be `Send`.
    vec::IntoIter<T>,
);

impl<T> Iterator for Iter<T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        self.0.next()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.0.size_hint()
    }
}

impl<T> ExactSizeIterator for Iter<T> {}

impl<T> FusedIterator for Iter<T> {}

macro_rules! iterable {
    ($([$($parameters:tt)*] $collection:ty => $item:ty;)+) => {$(
        impl<$($parameters)*> IntoIterator for $collection {
            type Item = $item;
            type IntoIter = Iter<$item>;

            fn into_iter(self) -> Iter<$item> {
                Iter(self.iter().collect::<Vec<_>>().into_iter())
            }
        }
    )+};
}

iterable! {
    [] &GCounter => (ReplicaId, u64);
    [] &PnCounter => (ReplicaId, (u64, u64));
    [] &VersionVector => (ReplicaId, u64);
    ['a, V] &'a DotFun<V> => (Dot, &'a V);
    ['a, V] &'a Causal<DotFun<V>> => (Dot, &'a V);
    ['a, K, S] &'a OrMap<K, S> => (&'a K, &'a S);
    ['a, K, S] &'a Causal<OrMap<K, S>> => (&'a K, &'a S);
    ['a, T: Clone + Ord + Hash] &'a OrSet<T> => &'a T;
    ['a, T: Clone + Ord + Hash] &'a Causal<OrSet<T>> => &'a T;
    ['a, K: Clone + Ord] &'a PnCounterMap<K> => (&'a K, i128);
    ['a, T] &'a RwSet<T> => &'a T;
    ['a, T] &'a Causal<RwSet<T>> => &'a T;
}

#[cfg(feature = "wire")]
iterable! {
    ['a] &'a crate::wire::Named => (&'a str, &'a [u8]);
}
