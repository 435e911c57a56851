//! The two encoded forms of a state, and how a reader distinguishes them.
//!
//! A type may have a *readable* form, for JSON and other text, and a *compact* one, for binary formats. The
//! writer chooses by `is_human_readable`. The reader cannot: for tagged and untagged enums and for
//! `#[serde(flatten)]`, serde buffers the input, and its buffer claims to be human-readable for every format.
//! So the two forms of a type differ in shape, and a reader accepts both if the format shows the shape:
//!
//! | | readable | compact |
//! |---|---|---|
//! | replica | `"n0@1f"` | `("n0", 31)` |
//! | map from replicas | in any order | in order |
//! | live dots and their values | a list | a map from replicas |
//! | number of 2^53 or more | text, because JavaScript would round it | number |
//! | key of a map that is a number | text, because JSON has no other keys | number |
//! | amount, float | text | numbers |
//! | text | a map | bytes |
//!
//! Formats that do not describe themselves, such as postcard, always have the compact form.

mod key;
pub(crate) mod number;

use core::fmt;

use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub(crate) use key::Key;
pub(crate) use number::Number;

use crate::{NodeName, ReplicaId};

/// One of the two forms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Readable,
    Compact,
}

impl Form {
    /// The form to write.
    pub(crate) fn of<S: Serializer>(serializer: &S) -> Self {
        if serializer.is_human_readable() {
            Self::Readable
        } else {
            Self::Compact
        }
    }
}

/// Reads a value whose visitor accepts both forms. `compact` requests the compact form from formats that may
/// not describe themselves.
pub(crate) fn read<'de, D: Deserializer<'de>, V: Visitor<'de>>(
    deserializer: D,
    visitor: V,
    compact: impl FnOnce(D, V) -> Result<V::Value, D::Error>,
) -> Result<V::Value, D::Error> {
    if deserializer.is_human_readable() {
        deserializer.deserialize_any(visitor)
    } else {
        compact(deserializer, visitor)
    }
}

/// A replica in a given form. If it is a key of a map, the value has the same form.
pub(crate) struct InForm(pub(crate) ReplicaId, pub(crate) Form);

impl Serialize for InForm {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.1 {
            Form::Readable => serializer.collect_str(&self.0),
            Form::Compact => (self.0.node.as_str(), self.0.incarnation).serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for InForm {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        read(deserializer, ReplicaVisitor, |deserializer, visitor| {
            deserializer.deserialize_tuple(2, visitor)
        })
    }
}

struct ReplicaVisitor;

impl<'de> Visitor<'de> for ReplicaVisitor {
    type Value = InForm;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a replica, as in `n0@1f`, or its name and incarnation")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<InForm, E> {
        text.parse()
            .map(|replica| InForm(replica, Form::Readable))
            .map_err(E::custom)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<InForm, A::Error> {
        let Name(node) = seq
            .next_element()?
            .ok_or_else(|| A::Error::invalid_length(0, &self))?;
        let incarnation = seq
            .next_element()?
            .ok_or_else(|| A::Error::invalid_length(1, &self))?;
        Ok(InForm(ReplicaId::new(node, incarnation), Form::Compact))
    }
}

/// The name of a node, in the only spelling that is written.
struct Name(NodeName);

impl<'de> Deserialize<'de> for Name {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(NameVisitor)
    }
}

struct NameVisitor;

impl Visitor<'_> for NameVisitor {
    type Value = Name;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a node's name of at most 16 bytes without a zero byte")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Name, E> {
        let name = NodeName::from_canonical(text).map(Name);
        name.ok_or_else(|| E::invalid_value(serde::de::Unexpected::Str(text), &self))
    }
}

/// The next key of a map from replicas, after `last`, and the form of its value.
///
/// In the compact form the replicas must ascend. The keys of a JSON object have no order, so the caller must
/// look for replicas that occur twice.
pub(crate) fn next_replica<'de, A: MapAccess<'de>>(
    map: &mut A,
    last: Option<ReplicaId>,
) -> Result<Option<(ReplicaId, Form)>, A::Error> {
    let Some(InForm(replica, form)) = map.next_key()? else {
        return Ok(None);
    };
    if form == Form::Compact && last.is_some_and(|last| last >= replica) {
        return Err(A::Error::custom(format_args!(
            "{replica} is out of order or duplicated"
        )));
    }
    Ok(Some((replica, form)))
}
