//! A state of named parts, as bytes.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use super::{DecodeError, Encoded, Kind, VERSION};
use crate::Lattice;

/// Encoded states, deltas or versions by name: the encoding of `Parts` in the npm package.
///
/// Unlike a struct of [`lattice!`](crate::lattice), it can be read without knowing its parts. A missing part is
/// empty. So a delta names only the parts that changed, and a later release of an application can add parts.
///
/// A JavaScript program cannot merge a part whose class it lacks. It keeps each further *copy* of that part in an entry
/// of its own, named by the part, `"\0copy "` and a number. [`Named::state`] joins the copies.
///
/// ```
/// use quipu_crdt::text::Offset;
/// use quipu_crdt::{Text, fresh_replica_id, wire::Named};
///
/// let alice = fresh_replica_id!("alice");
/// let mut note = Named::default();
/// note.insert("title", &Text::default().insert(alice, Offset::Chars(0), "Shopping")?);
///
/// let received = Named::decode(&note.encode())?;
/// assert_eq!(received.get::<Text>("title")?.to_string(), "Shopping");
/// assert!(received.get::<Text>("body")?.is_empty());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Format
/// ```text
/// 1, 19        the version of the encoding, and the type tag
/// count        the number of parts; all numbers are LEB128
/// then         for each part, ascending by name: length, name in UTF-8, length, the part's own encoding
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Named {
    parts: BTreeMap<String, Vec<u8>>,
}

impl Named {
    /// Splits bytes into their parts. The parts themselves are checked by [`Named::get`].
    ///
    /// # Errors
    /// [`DecodeError`] if the bytes have another version or type, or are malformed.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let body = match *bytes {
            [found, ..] if found != VERSION => return Err(DecodeError::Version { found }),
            [] | [_] => return Err(DecodeError::Malformed { at: bytes.len() }),
            [_, found, ..] if found != Kind::Named as u8 => {
                return Err(DecodeError::Kind {
                    expected: Kind::Named,
                    found,
                });
            }
            [_, _, ref body @ ..] => body,
        };

        let malformed = |rest: &[u8]| DecodeError::Malformed {
            at: bytes.len() - rest.len(),
        };
        let (count, mut rest) =
            postcard::take_from_bytes::<u32>(body).map_err(|_| malformed(body))?;
        let mut parts: BTreeMap<String, Vec<u8>> = BTreeMap::new();
        for _ in 0..count {
            let ((name, part), after) =
                postcard::take_from_bytes::<(&str, &[u8])>(rest).map_err(|_| malformed(rest))?;
            if parts
                .last_key_value()
                .is_some_and(|(last, _)| last.as_str() >= name)
            {
                return Err(malformed(rest));
            }
            parts.insert(name.into(), part.into());
            rest = after;
        }

        if rest.is_empty() {
            Ok(Self { parts })
        } else {
            Err(DecodeError::Trailing { bytes: rest.len() })
        }
    }

    /// Sets a part to a state, a delta or a version.
    pub fn insert<T: Encoded>(&mut self, name: &str, part: &T) {
        self.parts.insert(name.into(), super::encode(part));
    }

    /// Decodes a part. A missing part is the empty state.
    ///
    /// # Errors
    /// As for [`decode`](super::decode).
    pub fn get<T: Encoded + Default>(&self, name: &str) -> Result<T, DecodeError> {
        self.bytes(name)
            .map_or_else(|| Ok(T::default()), super::decode)
    }

    /// Decodes and joins all copies of a part. A missing part is empty.
    ///
    /// # Errors
    /// As for [`Named::get`].
    pub fn state<T: Encoded + Lattice>(&self, name: &str) -> Result<T, DecodeError> {
        let mut state = T::default();
        for (entry, bytes) in self.iter() {
            if Self::part_name(entry) == name {
                state.join(&super::decode(bytes)?);
            }
        }
        Ok(state)
    }

    /// The encoding of one part.
    pub fn bytes(&self, name: &str) -> Option<&[u8]> {
        self.parts.get(name).map(Vec::as_slice)
    }

    /// The names of the parts, ascending, each with its encoding.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.parts
            .iter()
            .map(|(name, bytes)| (name.as_str(), bytes.as_slice()))
    }

    /// Encodes all parts.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::from([VERSION, Kind::Named as u8]);
        bytes.extend(super::bytes_of(&self.parts));
        bytes
    }

    /// The name of the part that an entry is a copy of.
    pub(crate) fn part_name(entry: &str) -> &str {
        entry.split_once("\0copy ").map_or(entry, |(name, _)| name)
    }
}

impl FromIterator<(String, Vec<u8>)> for Named {
    /// Collects parts that are encoded already.
    fn from_iter<I: IntoIterator<Item = (String, Vec<u8>)>>(parts: I) -> Self {
        Self {
            parts: parts.into_iter().collect(),
        }
    }
}
