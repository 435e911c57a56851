//! The short encoding: the encoding of `delta/` as a message of its own. It omits the format version, the type tag
//! and the lengths that `wire::encode` writes.

use alloc::vec::Vec;

use super::number::{Input, write_replicas_short};
use super::{Malformed, delta};
use crate::Text;
use crate::wire::{DecodeError, encode};

impl Text {
    /// Encodes the delta of an edit for others, in fewer bytes than [`wire::encode`](crate::wire::encode): typing one
    /// character takes about 15 instead of 20. [`wire::decode`](crate::wire::decode) reads both.
    ///
    /// ```
    /// use quipu_crdt::text::Offset;
    /// use quipu_crdt::{Text, fresh_replica_id, wire};
    ///
    /// let alice = fresh_replica_id!("");
    /// let mut note = Text::default();
    /// let delta = note.insert(alice, Offset::Chars(0), "milk")?;
    /// let bytes = delta.encode_short();
    /// assert!(bytes.len() <= 14 && bytes.len() < wire::encode(&delta).len());
    /// assert_eq!(wire::decode::<Text>(&bytes)?, delta);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// Only texts have this encoding. Texts with more than
    /// one run of characters or more than 256 bytes, such as whole texts, and empty deltas are written as
    /// `wire::encode` writes them.
    pub fn encode_short(&self) -> Vec<u8> {
        let text = self.to_encodable();
        let Some(change) = text.as_delta() else {
            return encode(&*text);
        };
        let replicas = delta::replicas(&change);
        if replicas.is_empty() {
            return encode(self);
        }

        let mut bytes = Vec::from([0]);
        write_replicas_short(&replicas, &mut bytes);
        bytes[0] = delta::write_rest(&change, &replicas, true, &mut bytes);
        bytes
    }

    /// Decodes the short encoding. Its first byte is even, while the normal encoding begins with an odd version number.
    pub(crate) fn decode_short(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut input = Input::new(bytes);
        let mut read = || -> Result<Self, Malformed> {
            let flags = input.byte()?;
            let replicas = input.replicas_short()?;
            delta::read_rest(flags, &replicas, true, &mut input).map(Self::from_change)
        };
        match (read(), input.remaining()) {
            (Err(_), left) => Err(DecodeError::Malformed {
                at: bytes.len() - left,
            }),
            (Ok(_), left @ 1..) => Err(DecodeError::Trailing { bytes: left }),
            (Ok(text), 0) => Ok(text),
        }
    }
}

#[cfg(test)]
mod tests;
