//! The opaque fields of an open struct of `lattice!`, and its version.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::hash::{Hash, Hasher};

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use super::Field;
use super::opaque::{MISMATCH, Maxima, OpaqueStore};
use crate::wire::{self, DecodeError, EncodeError, Encoded, Kind, bytes_of};
use crate::{Causal, Lattice, Outline, Text, Versioned};

/// States of unknown types, by path. A field of a struct in a struct has a path such as `stock.sold`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct States {
    pub(super) causal: BTreeMap<String, Causal<OpaqueStore>>,
    pub(super) maxima: BTreeMap<String, Maxima>,
    /// A text has no type parameters, so every program can merge it.
    pub(super) texts: BTreeMap<String, Text>,
}

impl States {
    pub(super) const fn new() -> Self {
        Self {
            causal: BTreeMap::new(),
            maxima: BTreeMap::new(),
            texts: BTreeMap::new(),
        }
    }

    /// Adds a field under a new name.
    pub fn put<T: Field>(&mut self, name: &str, state: &T) -> Result<(), EncodeError> {
        if state.is_bottom() {
            return Ok(());
        }
        state.put_into(self, name)
    }

    /// Removes and decodes a field. A missing one is empty.
    pub fn take<T: Field>(&mut self, name: &str) -> Result<T, DecodeError> {
        let state = T::take_from(self, name)?;

        let has_another_type = self.discard(name);
        if has_another_type {
            Err(MISMATCH)
        } else {
            Ok(state)
        }
    }

    /// Removes a field of any type. Returns true if it was there.
    pub fn discard(&mut self, name: &str) -> bool {
        let found = [
            self.causal.remove(name).is_some(),
            self.maxima.remove(name).is_some(),
            self.texts.remove(name).is_some(),
            !self.take_nested(name).is_bottom(),
        ];
        found.contains(&true)
    }

    /// The name of some field, unless there is none.
    pub(super) fn any_name(&self) -> Option<String> {
        let mut paths = self
            .causal
            .keys()
            .chain(self.maxima.keys())
            .chain(self.texts.keys());
        paths.next()?.split('.').next().map(String::from)
    }

    /// Adds the fields of a struct or a map that is itself a field.
    pub(super) fn put_nested(&mut self, name: &str, inner: Self) {
        put_under(&mut self.causal, name, inner.causal);
        put_under(&mut self.maxima, name, inner.maxima);
        put_under(&mut self.texts, name, inner.texts);
    }

    pub(super) fn take_nested(&mut self, name: &str) -> Self {
        Self {
            causal: take_under(&mut self.causal, name),
            maxima: take_under(&mut self.maxima, name),
            texts: take_under(&mut self.texts, name),
        }
    }
}

/// A text has no hash, so its version stands for it.
impl Hash for States {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.causal, &self.maxima, self.texts.version()).hash(state);
    }
}

impl Lattice for States {
    crate::__lattice_by_parts! { causal maxima texts }
}

impl Versioned for States {
    type Version = StructVersion;

    fn version(&self) -> StructVersion {
        let mut version = StructVersion::default();
        for (path, state) in &self.causal {
            version.put(path, state);
        }
        for (path, text) in &self.texts {
            version.put(path, text);
        }
        for (path, maxima) in &self.maxima {
            version.digests.insert(path.clone(), digest(maxima));
        }
        version
    }

    fn since(&self, version: &StructVersion) -> Self {
        Self {
            causal: version.lacking_of_all(&self.causal),
            maxima: version.lacking_maxima(&self.maxima),
            texts: version.lacking_of_all(&self.texts),
        }
    }

    fn outline(&self, version: &StructVersion) -> Outline<Self> {
        let mut causal = Outline::<BTreeMap<_, _>>::default();
        for (path, state) in &self.causal {
            causal.insert(path, version.outline(path, state));
        }

        let mut outline = Outline::<Self>::default();
        causal.put_into(&mut outline, |states| &mut states.causal);
        outline.additions.maxima = version.lacking_maxima(&self.maxima);
        outline.additions.texts = version.lacking_of_all(&self.texts);
        outline
    }

    fn has_gaps(&self) -> bool {
        self.causal.has_gaps() || self.texts.has_gaps()
    }
}

/// The version of a struct of [`lattice!`](crate::lattice) that ends with `..`: the versions of its fields, by name.
///
/// A peer answers with the whole of each field that the version lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StructVersion {
    fields: BTreeMap<String, Box<[u8]>>,
    /// A hash of each unknown field whose version only its type can compute.
    digests: BTreeMap<String, [u8; 16]>,
}

impl StructVersion {
    /// Adds the version of a field.
    #[doc(hidden)]
    pub fn put<T: Versioned<Version: Encoded>>(&mut self, name: &str, state: &T) {
        // Without its version, a peer sends the whole field.
        if let Ok(version) = wire::try_encode(&state.version()) {
            self.fields.insert(name.into(), version.into());
        }
    }

    /// The part of a field that a peer with this version lacks. The whole field is right for any peer.
    #[doc(hidden)]
    pub fn lacking<T: Versioned<Version: Encoded>>(&self, name: &str, state: &T) -> T {
        match self.fields.get(name).map(|bytes| wire::decode(bytes)) {
            Some(Ok(version)) => state.since(&version),
            Some(Err(_)) | None => state.clone(),
        }
    }

    /// Like [`StructVersion::lacking`], as an outline.
    #[doc(hidden)]
    pub fn outline<T: Versioned<Version: Encoded>>(&self, name: &str, state: &T) -> Outline<T> {
        let version = self
            .fields
            .get(name)
            .and_then(|bytes| wire::decode(bytes).ok());
        state.outline(&version.unwrap_or_else(|| T::default().version()))
    }

    fn lacking_maxima(&self, states: &BTreeMap<String, Maxima>) -> BTreeMap<String, Maxima> {
        let mut lacking = states.clone();
        lacking.retain(|path, maxima| self.digests.get(path) != Some(&digest(maxima)));
        lacking
    }

    fn lacking_of_all<T: Versioned<Version: Encoded>>(
        &self,
        states: &BTreeMap<String, T>,
    ) -> BTreeMap<String, T> {
        let lacking = states
            .iter()
            .map(|(path, state)| (path.clone(), self.lacking(path, state)));
        lacking.filter(|(_, delta)| !delta.is_bottom()).collect()
    }
}

impl Encoded for StructVersion {
    fn kinds(kinds: &mut Vec<Kind>) {
        kinds.push(Kind::StructVersion);
    }

    fn encoded_empty() -> Option<Vec<u8>> {
        Some(bytes_of(&Self::default()))
    }
}

fn digest(maxima: &Maxima) -> [u8; 16] {
    xxh3_128(&bytes_of(&maxima.numbers())).to_le_bytes()
}

fn put_under<T>(outer: &mut BTreeMap<String, T>, name: &str, inner: BTreeMap<String, T>) {
    outer.extend(
        inner
            .into_iter()
            .map(|(path, state)| (format!("{name}.{path}"), state)),
    );
}

fn take_under<T>(outer: &mut BTreeMap<String, T>, name: &str) -> BTreeMap<String, T> {
    // `/` is the character after `.`.
    let paths = format!("{name}.")..format!("{name}/");
    let inner = outer.extract_if(paths, |_, _| true);
    inner
        .map(|(path, state)| (path[name.len() + 1..].into(), state))
        .collect()
}
