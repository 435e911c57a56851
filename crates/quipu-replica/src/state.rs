//! The types that a replica can hold.

use quipu_crdt::Versioned;
use quipu_crdt::wire::{self, Encoded};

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
        let value = wire::decode(&bytes).map_err(Error::Unreadable)?;
        Ok(Self { value, bytes })
    }
}
