//! The two encodings of a state, and how a reader distinguishes them.
//!
//! A type may have a *readable* encoding, for JSON and other text, and a *compact* one, for binary formats.
//! The writer chooses by `is_human_readable`. The reader cannot: for tagged and untagged enums and for
//! `#[serde(flatten)]`, serde buffers the input, and its buffer claims to be human-readable for every format.
//! So the two encodings of a type differ in shape, and a reader accepts both if the format is self-describing:
//!
//! | | readable | compact |
//! |---|---|---|
//! | replica | `"n0@1f"` | `("n0", 31)` |
//! | map from replicas | in any order | in order |
//! | live dots and their values | a list | a map from replicas |
//! | number of 2^53 or more | text, because JavaScript would round it | number |
//! | key of a map that is a number | text, because JSON has no other keys | number |
//! | map whose keys are structs or tuples | a list of pairs | a map |
//! | amount, float | text | numbers |
//! | text | a map | bytes |
//!
//! Formats that do not describe themselves, such as postcard, always have the compact encoding.
//!
//! `wire/` turns states into bytes with their version and type, and `dynamic/` decodes those of any type. `legacy.rs` reads the
//! formats that occur only in stored data.

#[cfg(feature = "wire")]
pub(crate) mod described;
#[cfg(feature = "dynamic")]
pub mod dynamic;
mod key;
pub(crate) mod legacy;
pub(crate) mod number;
mod scalar;
pub(crate) mod untrusted_vec;
#[cfg(feature = "wire")]
pub mod wire;

use core::fmt;

use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

#[cfg(feature = "wire")]
use described::is_described;
pub(crate) use key::Key;
pub(crate) use number::Number;
pub(crate) use scalar::is_scalar;

use crate::{NodeName, ReplicaId};

/// One of the two encodings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encoding {
    Readable,
    Compact,
}

impl Encoding {
    /// The encoding to write.
    pub(crate) fn of<S: Serializer>(serializer: &S) -> Self {
        if is_readable(serializer) {
            Self::Readable
        } else {
            Self::Compact
        }
    }
}

/// True if a state writes its readable encoding.
pub(crate) fn is_readable<S: Serializer>(serializer: &S) -> bool {
    serializer.is_human_readable() && !is_described::<S::Error>()
}

/// Without the feature `wire`, the self-describing binary format does not exist.
#[cfg(not(feature = "wire"))]
#[expect(
    clippy::extra_unused_type_parameters,
    reason = "the signature of the real function"
)]
const fn is_described<E>() -> bool {
    false
}

/// Reads a value whose visitor accepts both encodings. `compact` requests the compact one from formats that
/// may not describe themselves.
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

/// A replica in a given encoding. If it is a key of a map, the value has the same encoding.
pub(crate) struct EncodedReplica(pub(crate) ReplicaId, pub(crate) Encoding);

impl Serialize for EncodedReplica {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.1 {
            Encoding::Readable => serializer.collect_str(&self.0),
            Encoding::Compact => (self.0.node.as_str(), self.0.incarnation).serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for EncodedReplica {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        read(deserializer, ReplicaVisitor, |deserializer, visitor| {
            deserializer.deserialize_tuple(2, visitor)
        })
    }
}

struct ReplicaVisitor;

impl<'de> Visitor<'de> for ReplicaVisitor {
    type Value = EncodedReplica;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a replica, as in `n0@1f`, or its name and incarnation")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<EncodedReplica, E> {
        text.parse()
            .map(|replica| EncodedReplica(replica, Encoding::Readable))
            .map_err(E::custom)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<EncodedReplica, A::Error> {
        let Name(node) = seq
            .next_element()?
            .ok_or_else(|| A::Error::invalid_length(0, &self))?;
        let incarnation = seq
            .next_element()?
            .ok_or_else(|| A::Error::invalid_length(1, &self))?;
        Ok(EncodedReplica(
            ReplicaId::new(node, incarnation),
            Encoding::Compact,
        ))
    }
}

/// A decoded node name. Decoding rejects text that [`NodeName::new`] would replace by its hash.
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

/// The next key of a map from replicas, after `last`, and the encoding of its value.
///
/// In the compact encoding the replicas must ascend. The keys of a JSON object have no order, so the caller
/// must look for replicas that occur twice.
pub(crate) fn next_replica<'de, A: MapAccess<'de>>(
    map: &mut A,
    last: Option<ReplicaId>,
) -> Result<Option<(ReplicaId, Encoding)>, A::Error> {
    let Some(EncodedReplica(replica, encoding)) = map.next_key()? else {
        return Ok(None);
    };
    if encoding == Encoding::Compact && last.is_some_and(|last| last >= replica) {
        return Err(A::Error::custom(format_args!(
            "{replica} is out of order or duplicated"
        )));
    }
    Ok(Some((replica, encoding)))
}
