//! The types that a replica can hold.

use quipu_crdt::Versioned;
use quipu_crdt::wire::refusal::{self, Refusal};
use quipu_crdt::wire::{self, DecodeError, Encoded};

use crate::error::Error;

/// A type that a [`Replica`](crate::Replica) can hold: any state of [`quipu_crdt`], a tuple of states, or a struct of
/// [`lattice!`](quipu_crdt::lattice) that ends with `..`.
pub trait State: Versioned<Version: Encoded> + Encoded {}

impl<T: Versioned<Version: Encoded> + Encoded> State for T {}

/// An encoded delta, and its value as a peer or the next start will read it.
pub(crate) struct Delta<T> {
    pub(crate) value: T,
    pub(crate) bytes: Vec<u8>,
}

impl<T: State> Delta<T> {
    /// Encodes a delta, and reads it back. One unreadable value in the log would prevent the next start.
    pub(crate) fn new(delta: &T) -> Result<Self, Error> {
        let bytes = wire::try_encode(delta).map_err(Error::Unwritable)?;
        match refusal::decode(&bytes) {
            Ok(value) => Ok(Self { value, bytes }),
            Err(Refusal::Undecodable(error)) => Err(Error::Unreadable(error)),
            Err(Refusal::UnknownVariant(_)) => Err(Error::Unreadable(DecodeError::Malformed {
                at: bytes.len(),
            })),
            // The type writes a field that it does not read. The next start would take it for that of a later release.
            Err(Refusal::UnknownField(_)) => {
                let value = refusal::decode_leniently(&bytes).map_err(Error::Unreadable)?;
                let bytes = wire::try_encode(&value).map_err(Error::Unwritable)?;
                Ok(Self { value, bytes })
            }
        }
    }

    pub(crate) fn received(bytes: &[u8]) -> Result<Self, Error> {
        Ok(Self {
            value: decode_whole(bytes)?,
            bytes: bytes.to_vec(),
        })
    }
}

/// Decodes a state that another program may have written. Its error names an unknown field or variant.
pub(crate) fn decode_whole<T: State>(bytes: &[u8]) -> Result<T, Error> {
    refusal::decode(bytes).map_err(|refusal| match refusal {
        Refusal::Undecodable(error) => Error::WrongType(error),
        Refusal::UnknownField(name) => Error::UnknownField(name),
        Refusal::UnknownVariant(name) => Error::UnknownVariant(name),
    })
}

/// Encodes the delta of a message. One without changes takes no bytes.
pub(crate) fn encode_changes<T: State>(delta: &T) -> Vec<u8> {
    if delta.is_bottom() {
        Vec::new()
    } else {
        wire::encode(delta)
    }
}
