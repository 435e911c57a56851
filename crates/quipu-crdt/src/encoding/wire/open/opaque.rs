//! States that a program can merge without knowing their types.
//!
//! Each holds *blobs*: encoded states or deltas, which only a program with the type can decode and join. The writer of a
//! blob lists what it contains, as dots or as maxima. A blob is dropped once all of that was removed or is in a newer blob,
//! so the size does not grow with the number of merges. Equality depends only on these lists.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::hash::{Hash, Hasher};

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use xxhash_rust::xxh3::xxh3_128;

use crate::causality::dot_runs::{DotRuns, Span};
use crate::encoding::untrusted_vec::UntrustedVec;
use crate::wire::{self, DecodeError, EncodeError, Encoded};
use crate::{Causal, CausalContext, Dot, DotStore, Lattice};

/// The error for a blob that does not contain what its writer has listed.
pub(super) const MISMATCH: DecodeError = DecodeError::Malformed { at: 0 };

/// A dot store of an unknown type: for each live dot, a blob with its value.
#[derive(Clone, Debug, Default)]
pub(super) struct OpaqueStore(DotRuns<Blob>);

impl OpaqueStore {
    pub(super) fn of<S: DotStore + Encoded>(store: &S) -> Result<Self, EncodeError> {
        let blob = Blob::new(wire::try_encode(store)?);
        Ok(Self::of_runs(
            store.dots().ranges().map(|span| (span, &blob)),
        ))
    }

    pub(super) fn decode<S: DotStore + Encoded>(&self) -> Result<S, DecodeError> {
        let mut whole: Option<Causal<S>> = None;
        for (bytes, spans) in group_by_blob(self.0.iter()) {
            let live = CausalContext::of_spans(spans);
            let mut store: S = wire::decode(bytes)?;
            let dots = store.dots();
            if !dots.includes(&live) {
                return Err(MISMATCH);
            }

            // Usually there is one blob, all of which is alive. It is then never copied.
            if dots != live {
                store = store.part_within(&live);
            }
            let part = Causal::of(store, live);
            match &mut whole {
                Some(whole) => whole.join(&part),
                None => whole = Some(part),
            }
        }
        Ok(whole.unwrap_or_default().store)
    }

    fn of_runs<'a>(runs: impl Iterator<Item = (Span, &'a Blob)>) -> Self {
        let mut store = Self::default();
        runs.for_each(|(span, blob)| store.0.insert(span, blob.clone()));
        store
    }
}

impl DotStore for OpaqueStore {
    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext) {
        let gone = self.0.within_but_not_in(theirs, &other.0);
        let gone: Vec<Span> = gone.map(|(span, _)| span).collect();
        for span in gone {
            self.0.remove(span);
        }

        // Common dots move to the incoming blobs too, so that a whole state replaces all earlier ones.
        let common = self.dots_within(&other.dots());
        for (span, blob) in other.0.within(&common).chain(other.0.outside(ours)) {
            self.0.remove(span);
            self.0.insert(span, blob.clone());
        }
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn for_each_dot(&self, visit: &mut dyn FnMut(Dot)) {
        self.dots().dots().for_each(visit);
    }

    fn dots(&self) -> CausalContext {
        self.0.dots()
    }

    fn dots_within(&self, context: &CausalContext) -> CausalContext {
        CausalContext::of_spans(self.0.within(context).map(|(span, _)| span))
    }

    fn unknown_to(&self, context: &CausalContext) -> Self {
        Self::of_runs(self.0.outside(context))
    }

    fn part_within(&self, context: &CausalContext) -> Self {
        Self::of_runs(self.0.within(context))
    }
}

impl PartialEq for OpaqueStore {
    fn eq(&self, other: &Self) -> bool {
        self.dots() == other.dots()
    }
}

impl Eq for OpaqueStore {}

impl Hash for OpaqueStore {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.dots().hash(state);
    }
}

impl Serialize for OpaqueStore {
    /// Serializes as a list of blobs, each with its live dots.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let blobs = group_by_blob(self.0.iter());
        serializer.collect_seq(blobs.map(|(bytes, spans)| (bytes, CausalContext::of_spans(spans))))
    }
}

impl<'de> Deserialize<'de> for OpaqueStore {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let UntrustedVec(blobs) = UntrustedVec::<(Blob, CausalContext)>::deserialize(deserializer)?;
        let mut store = Self::default();
        for (blob, live) in blobs {
            if !live
                .ranges()
                .all(|span| store.0.insert_new(span, blob.clone()))
            {
                return Err(D::Error::custom("a change is alive twice"));
            }
        }
        Ok(store)
    }
}

/// A state of an unknown type that consists of numbers that only grow, such as a counter with a sum for each replica. For
/// the key of each number, it holds the largest value and a blob that contains it.
#[derive(Clone, Debug, Default)]
pub(super) struct Maxima(BTreeMap<u64, (u128, Blob)>);

impl Maxima {
    pub(super) fn of<T: Encoded>(
        state: &T,
        numbers: impl Iterator<Item = (u64, u128)>,
    ) -> Result<Self, EncodeError> {
        let blob = Blob::new(wire::try_encode(state)?);
        let entries = numbers.map(|(key, value)| (key, (value, blob.clone())));
        Ok(Self(entries.collect()))
    }

    pub(super) fn decode<T: Lattice + Encoded>(&self) -> Result<T, DecodeError> {
        let mut state = T::default();
        for (bytes, _) in self.blobs() {
            state.join(&wire::decode(bytes)?);
        }
        Ok(state)
    }

    pub(super) fn numbers(&self) -> Vec<(u64, u128)> {
        self.0
            .iter()
            .map(|(key, (value, _))| (*key, *value))
            .collect()
    }

    fn blobs(&self) -> impl Iterator<Item = (&[u8], Vec<(u64, u128)>)> {
        group_by_blob(
            self.0
                .iter()
                .map(|(key, (value, blob))| ((*key, *value), blob)),
        )
    }

    fn get(&self, key: u64) -> Option<u128> {
        self.0.get(&key).map(|(value, _)| *value)
    }
}

impl Lattice for Maxima {
    fn join(&mut self, other: &Self) {
        for (key, (value, blob)) in &other.0 {
            // An equal value moves to the incoming blob too, so that a whole state replaces all earlier ones.
            if Some(*value) >= self.get(*key) {
                self.0.insert(*key, (*value, blob.clone()));
            }
        }
    }

    fn includes(&self, other: &Self) -> bool {
        other
            .0
            .iter()
            .all(|(key, (value, _))| self.get(*key) >= Some(*value))
    }

    fn difference(&self, known: &Self) -> Self {
        let mut lacking = self.clone();
        lacking
            .0
            .retain(|key, (value, _)| Some(*value) > known.get(*key));
        lacking
    }

    fn is_bottom(&self) -> bool {
        self.0.is_empty()
    }
}

impl PartialEq for Maxima {
    fn eq(&self, other: &Self) -> bool {
        self.numbers() == other.numbers()
    }
}

impl Eq for Maxima {}

impl Hash for Maxima {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.numbers().hash(state);
    }
}

impl Serialize for Maxima {
    /// Serializes as a list of blobs, each with its keys and values.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.blobs())
    }
}

impl<'de> Deserialize<'de> for Maxima {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let UntrustedVec(blobs) =
            UntrustedVec::<(Blob, UntrustedVec<(u64, u128)>)>::deserialize(deserializer)?;
        let mut maxima = Self::default();
        for (blob, UntrustedVec(numbers)) in blobs {
            for (key, value) in numbers {
                if maxima.0.insert(key, (value, blob.clone())).is_some() {
                    return Err(D::Error::custom("a key occurs twice"));
                }
            }
        }
        Ok(maxima)
    }
}

/// Shared bytes. They are compared by their hash, because many dots refer to one large blob.
#[derive(Clone)]
struct Blob {
    hash: u128,
    bytes: Arc<[u8]>,
}

impl Blob {
    fn new(bytes: Vec<u8>) -> Self {
        Self {
            hash: xxh3_128(&bytes),
            bytes: bytes.into(),
        }
    }
}

impl PartialEq for Blob {
    fn eq(&self, other: &Self) -> bool {
        self.hash == other.hash
    }
}

impl fmt::Debug for Blob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.bytes.len())
    }
}

impl<'de> Deserialize<'de> for Blob {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        crate::encoding::untrusted_vec::list(deserializer).map(Self::new)
    }
}

/// Returns each blob once, with the items that refer to it.
fn group_by_blob<'a, T>(
    items: impl Iterator<Item = (T, &'a Blob)>,
) -> impl Iterator<Item = (&'a [u8], Vec<T>)> {
    let mut groups = BTreeMap::new();
    for (item, blob) in items {
        let (_, group) = groups
            .entry(blob.hash)
            .or_insert((&*blob.bytes, Vec::new()));
        group.push(item);
    }
    groups.into_values()
}
