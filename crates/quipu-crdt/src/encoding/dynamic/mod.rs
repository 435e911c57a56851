//! States whose type is known only at run time, for servers that keep the states of their clients.
//!
//! [`AnyState`] holds any class of the npm package, or [named parts](Named) of them. Elements, keys and values
//! are strings. Generic types are supported only with the parameters that these classes use.
//!
//! ```
//! use quipu_crdt::dynamic::AnyState;
//! use quipu_crdt::{Causal, OrSet, fresh_replica_id, wire};
//!
//! let phone = fresh_replica_id!("phone");
//! let mut shelf: Causal<OrSet<String>> = Causal::default();
//! let mut stored = AnyState::decode(&wire::encode(&shelf.add(phone, "milk".into())?))?;
//!
//! let received = AnyState::decode(&wire::encode(&shelf.add(phone, "tea".into())?))?;
//! assert_eq!((stored.join(&received)?, stored.join(&received)?), (true, false));
//! assert_eq!((stored.type_name(), stored.to_json(0).as_str()), ("OrSet", r#"["milk","tea"]"#));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod classes;
mod erased;
mod json;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt;

use crate::padded::padded;
use crate::wire::{DecodeError, Kind, Named, VERSION};
use crate::{Cart, Causal, Json};
use erased::Erased;

/// A state or a delta of any type.
#[derive(Clone, PartialEq, Eq)]
pub struct AnyState(Shape);

#[derive(Clone, PartialEq, Eq)]
enum Shape {
    Single(Box<dyn Erased>),
    /// No part is empty, so that replicas with the same changes are equal.
    Named(BTreeMap<String, Box<dyn Erased>>),
}

/// The reason why bytes or a state were refused.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AnyError {
    /// The bytes are malformed.
    Decode(DecodeError),
    /// The bytes are not a state of a class of the npm package.
    Unsupported {
        /// The number of their outermost [`Kind`].
        kind: u8,
    },
    /// Two states have different types.
    Mismatch {
        /// The name of the part whose types differ, if it is a part.
        part: Option<String>,
        /// The type of the state that was to be changed.
        expected: String,
        /// The type of the other state.
        found: String,
    },
}

impl AnyState {
    /// Decodes a state or a delta of the type that its bytes name.
    ///
    /// # Errors
    /// [`AnyError::Decode`] and [`AnyError::Unsupported`].
    pub fn decode(bytes: &[u8]) -> Result<Self, AnyError> {
        if !bytes.starts_with(&[VERSION, Kind::Named as u8]) {
            return Ok(Self(Shape::Single(classes::decode(bytes)?)));
        }

        let mut parts = BTreeMap::new();
        for (name, bytes) in Named::decode(bytes)?.iter() {
            let part = classes::decode(bytes)?;
            if !part.is_bottom() {
                let entry = parts.entry(Named::part_name(name).into());
                merge(entry.or_insert_with(|| part.empty()), &*part);
            }
        }
        Ok(Self(Shape::Named(parts)))
    }

    /// Merges a state of the same type, and returns whether this state changed.
    ///
    /// # Errors
    /// Those of [`AnyState::check`]; then nothing is changed.
    pub fn join(&mut self, other: &Self) -> Result<bool, AnyError> {
        self.check(other)?;
        Ok(self.merge(other))
    }

    /// Merges a state of any type, and returns whether this state changed.
    ///
    /// Where the types of the states or of two parts differ, the one whose type name sorts last replaces the
    /// other, and named parts replace a single state. The merge is commutative, associative and idempotent, so
    /// replicas converge even if they have created a state with different types.
    pub fn merge(&mut self, other: &Self) -> bool {
        match (&mut self.0, &other.0) {
            (Shape::Single(ours), Shape::Single(theirs)) => merge(ours, &**theirs),
            (Shape::Named(_), Shape::Single(_)) => false,
            (Shape::Single(_), Shape::Named(_)) => {
                *self = other.clone();
                true
            }
            (Shape::Named(ours), Shape::Named(theirs)) => {
                let mut changed = false;
                for (name, part) in theirs {
                    changed |= merge(
                        ours.entry(name.clone()).or_insert_with(|| part.empty()),
                        &**part,
                    );
                }
                changed
            }
        }
    }

    /// Frees the memory of deleted characters in all texts, like [`Text::without_deleted_text`](crate::Text).
    /// The cost is linear in the size of the texts.
    pub fn drop_deleted_text(&mut self) {
        match &mut self.0 {
            Shape::Single(state) => state.drop_deleted_text(),
            Shape::Named(parts) => parts.values_mut().for_each(|part| part.drop_deleted_text()),
        }
    }

    /// Drops the events of windowed counters that are [early](crate::WindowedCounter::split_off_early) at `now_ms`,
    /// and returns the start of the newest dropped bucket. A server does this to a client's delta before it joins and
    /// replicates it, so that one fast clock closes no window.
    pub fn drop_early_events(&mut self, now_ms: u64) -> Option<u64> {
        match &mut self.0 {
            Shape::Single(state) => state.drop_early_events(now_ms),
            Shape::Named(parts) => {
                let newest = parts
                    .values_mut()
                    .filter_map(|part| part.drop_early_events(now_ms))
                    .max();
                parts.retain(|_, part| !part.is_bottom());
                newest
            }
        }
    }

    /// Changes this delta so that its documents [keep the defaults](Causal::keep_defaults) of `stored`. A server does this
    /// to the result of [`AnyState::delta_from`] before it joins and replicates it.
    pub fn keep_defaults_of(&mut self, stored: &Self) {
        let keep = |name: &str, part: &mut Box<dyn Erased>| {
            if let Some(stored) = stored.part(name) {
                part.keep_defaults_of(stored);
            }
        };

        match &mut self.0 {
            Shape::Single(state) => keep("", state),
            Shape::Named(parts) => parts.iter_mut().for_each(|(name, part)| keep(name, part)),
        }
    }

    /// Checks that another state can be joined to this one.
    ///
    /// # Errors
    /// [`AnyError::Mismatch`] if the states, or two parts of the same name, have different types or units.
    pub fn check(&self, other: &Self) -> Result<(), AnyError> {
        let same = |part: Option<&String>, ours: &dyn Erased, theirs: &dyn Erased| {
            let expected = ours.class();
            let found = theirs.class();
            if expected == found {
                return Ok(());
            }
            Err(AnyError::Mismatch {
                part: part.cloned(),
                expected: expected.label(),
                found: found.label(),
            })
        };

        match (&self.0, &other.0) {
            (Shape::Single(ours), Shape::Single(theirs)) => same(None, &**ours, &**theirs),
            (Shape::Named(ours), Shape::Named(theirs)) => {
                theirs.iter().try_for_each(|(name, part)| {
                    ours.get(name)
                        .map_or(Ok(()), |ours| same(Some(name), &**ours, &**part))
                })
            }
            _ => {
                let expected = self.type_name().into();
                let found = other.type_name().into();
                Err(AnyError::Mismatch {
                    part: None,
                    expected,
                    found,
                })
            }
        }
    }

    /// The changes in `other` that this state lacks, or `None` if there are none.
    ///
    /// # Errors
    /// Those of [`AnyState::check`].
    pub fn delta_from(&self, other: &Self) -> Result<Option<Self>, AnyError> {
        self.check(other)?;

        let delta = other.map_parts(|name, theirs| match self.part(name) {
            Some(ours) => Ok(theirs.difference(ours)),
            None => Ok(theirs.clone_box()),
        })?;
        Ok((!delta.is_bottom()).then_some(delta))
    }

    /// The number of visible characters that a join of `delta` would delete, or `None` if the delta changes anything
    /// but texts. The cost depends on the delta, not on the length of the texts.
    pub fn characters_deleted_by(&self, delta: &Self) -> Option<usize> {
        let deleted = |name: &str, theirs: &dyn Erased| {
            let theirs = theirs.as_text()?;
            self.part(name).map_or(Some(0), |ours| {
                Some(ours.as_text()?.characters_deleted_by(theirs))
            })
        };

        match (&self.0, &delta.0) {
            (Shape::Single(_), Shape::Single(theirs)) => deleted("", &**theirs),
            (Shape::Named(_), Shape::Named(theirs)) => {
                theirs.iter().try_fold(0_usize, |sum, (name, part)| {
                    Some(sum.saturating_add(deleted(name, &**part)?))
                })
            }
            _ => None,
        }
    }

    /// The changes that a peer with this encoded version lacks. Empty bytes stand for a peer that has nothing.
    ///
    /// # Errors
    /// [`AnyError::Decode`] if the bytes are not a version of this type.
    pub fn since(&self, version: &[u8]) -> Result<Self, AnyError> {
        match &self.0 {
            _ if version.is_empty() => Ok(self.clone()),
            Shape::Single(state) => Ok(Self(Shape::Single(state.since(version)?))),
            Shape::Named(_) => {
                let versions = Named::decode(version)?;
                self.map_parts(|name, part| {
                    versions
                        .bytes(name)
                        .map_or_else(|| Ok(part.clone_box()), |version| part.since(version))
                })
            }
        }
    }

    /// The encoded version of this state, for a peer's `since`.
    pub fn version(&self) -> Vec<u8> {
        self.encode_parts(Erased::version)
    }

    /// Encodes the state. Equal states have equal bytes.
    pub fn encode(&self) -> Vec<u8> {
        self.encode_parts(Erased::encode)
    }

    /// The value as JSON. Windowed counters count the window that ends at `now_ms`, in Unix time.
    ///
    /// It is the `value` of the npm class, with these differences:
    ///
    /// | type | JSON |
    /// |---|---|
    /// | `Cart` | `{"lines": [...], "orders": [...]}`. Among hundreds of duplicates, `due` and `overlaps` of the last orders are `null` |
    /// | `AmountCounter` | `{"amount": "12.34", "unit": "EUR"}` |
    /// | `LwwRegister` | `null` before the first write |
    /// | windowed counters | `null` if the window begins before the oldest events that are kept |
    /// | named parts | an object of the parts that were ever changed |
    pub fn to_json(&self, now_ms: u64) -> String {
        json::to_string(&match &self.0 {
            Shape::Single(state) => state.value(now_ms),
            Shape::Named(parts) => Json::Object(
                parts
                    .iter()
                    .map(|(name, part)| (name.clone(), part.value(now_ms)))
                    .collect(),
            ),
        })
    }

    /// The cart that this state is, or that it has as the named `part`.
    pub fn cart(&self, part: Option<&str>) -> Option<&Causal<Cart<String>>> {
        match (&self.0, part) {
            (Shape::Single(state), None) => state.as_cart(),
            (Shape::Named(parts), Some(name)) => parts.get(name)?.as_cart(),
            _ => None,
        }
    }

    /// The name of the npm class, such as `Cart`, `SetMap` or `Parts`.
    pub fn type_name(&self) -> &'static str {
        match &self.0 {
            Shape::Single(state) => state.class().name,
            Shape::Named(_) => "Parts",
        }
    }

    /// The empty state of the same type.
    #[must_use]
    pub fn empty(&self) -> Self {
        Self(match &self.0 {
            Shape::Single(state) => Shape::Single(state.empty()),
            Shape::Named(_) => Shape::Named(BTreeMap::new()),
        })
    }

    /// True for a state without any change.
    pub fn is_bottom(&self) -> bool {
        match &self.0 {
            Shape::Single(state) => state.is_bottom(),
            Shape::Named(parts) => parts.is_empty(),
        }
    }

    /// True if changes before a known one are missing. See [`Versioned::has_gaps`](crate::Versioned::has_gaps).
    pub fn has_gaps(&self) -> bool {
        match &self.0 {
            Shape::Single(state) => state.has_gaps(),
            Shape::Named(parts) => parts.values().any(|part| part.has_gaps()),
        }
    }

    /// The part with this name. A single state is its own part, under every name.
    fn part(&self, name: &str) -> Option<&dyn Erased> {
        match &self.0 {
            Shape::Single(state) => Some(&**state),
            Shape::Named(parts) => parts.get(name).map(|part| &**part),
        }
    }

    /// Transforms each named part, and leaves out those that become empty. A single state is transformed as a part with
    /// an empty name.
    fn map_parts(
        &self,
        transform: impl Fn(&str, &dyn Erased) -> Result<Box<dyn Erased>, DecodeError>,
    ) -> Result<Self, AnyError> {
        let parts = match &self.0 {
            Shape::Single(state) => return Ok(Self(Shape::Single(transform("", &**state)?))),
            Shape::Named(parts) => parts,
        };

        let mut results = BTreeMap::new();
        for (name, part) in parts {
            let result = transform(name, &**part)?;
            if !result.is_bottom() {
                results.insert(name.clone(), result);
            }
        }
        Ok(Self(Shape::Named(results)))
    }

    /// Encodes a single state with `encode`, or named parts with `encode` applied to each.
    fn encode_parts(&self, encode: fn(&dyn Erased) -> Vec<u8>) -> Vec<u8> {
        match &self.0 {
            Shape::Single(state) => encode(&**state),
            Shape::Named(parts) => parts
                .iter()
                .map(|(name, part)| (name.clone(), encode(&**part)))
                .collect::<Named>()
                .encode(),
        }
    }
}

/// Merges two states of any classes: see [`AnyState::merge`].
fn merge(ours: &mut Box<dyn Erased>, theirs: &dyn Erased) -> bool {
    match ours.class().cmp(&theirs.class()) {
        Ordering::Equal => ours.join(theirs),
        Ordering::Greater => false,
        Ordering::Less => {
            *ours = theirs.clone_box();
            true
        }
    }
}

impl fmt::Debug for AnyState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.type_name(), self.to_json(0))
    }
}

impl From<DecodeError> for AnyError {
    fn from(error: DecodeError) -> Self {
        Self::Decode(error)
    }
}

impl fmt::Display for AnyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Decode(error) => error.fmt(f),
            Self::Unsupported { kind } => padded!(
                f,
                "kind {kind} with these parameters is not supported; send the state or a delta of a class of \
                 the npm package, or named parts of such classes"
            ),
            Self::Mismatch {
                part: None,
                expected,
                found,
            } => {
                padded!(f, "expected {expected}, found {found}")
            }
            Self::Mismatch {
                part: Some(part),
                expected,
                found,
            } => {
                padded!(f, "expected {expected} in the part {part:?}, found {found}")
            }
        }
    }
}

impl core::error::Error for AnyError {}
