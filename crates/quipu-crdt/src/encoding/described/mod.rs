//! A binary format that describes itself, for states that hold an application's structs and enums.
//!
//! Postcard writes neither names nor types, so it cannot read tagged enums, skipped fields or changed structs. This format
//! has the data model of JSON: a struct is a map, and a variant is its name, or a map from its name to its content. It also
//! keeps what JSON loses: bytes, all floats and integers, keys of any type, and `Some(None)`.
//!
//! ```text
//! 0 null   1 false   2 true   3 `Some` around null or another `Some`
//! 4 n      5 -1 - n  6 f32    7 f64      8 string   9 bytes     each followed by postcard's encoding
//! 10 list, 11 map             followed by the items, or by keys and values in turn, and then by 12
//! 13 name                     a string that also gets the next free tag from 32 on
//! ```
//!
//! The format tells values that it is human-readable, because serde's buffer for tagged enums and `flatten` does so too.
//! Otherwise an IP address in such a value would be written in one form, and read in the other. The types of this crate
//! recognize the format by its error type, and write their compact encoding.
//!
//! - `plain.rs`: the types that do not need this format.
//! - `writer.rs`, `tree.rs`: the serializer and the deserializer.

mod plain;
mod tree;
mod writer;

use alloc::string::{String, ToString};
use core::fmt;

pub(crate) use plain::is_plain;
pub(crate) use tree::Tree;
pub(crate) use writer::append;

mod tag {
    pub(super) const NULL: u8 = 0;
    pub(super) const FALSE: u8 = 1;
    pub(super) const TRUE: u8 = 2;
    pub(super) const SOME: u8 = 3;
    pub(super) const UNSIGNED: u8 = 4;
    pub(super) const NEGATIVE: u8 = 5;
    pub(super) const F32: u8 = 6;
    pub(super) const F64: u8 = 7;
    pub(super) const STRING: u8 = 8;
    pub(super) const BYTES: u8 = 9;
    pub(super) const LIST: u8 = 10;
    pub(super) const MAP: u8 = 11;
    pub(super) const END: u8 = 12;
    pub(super) const NEW_NAME: u8 = 13;
    pub(super) const FIRST_NAME: u8 = 32;
}

/// The limit on nesting, which protects the reader's stack. It is twice that of `serde_json`.
const MAX_DEPTH: usize = 256;

/// Longer names are repeated, so that one byte of input cannot allocate much memory.
const MAX_NAME_BYTES: usize = 32;

/// A state cannot be encoded, because the `Serialize` of a value has failed or the nesting exceeds 256 levels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodeError(String);

impl EncodeError {
    pub(crate) fn new(cause: impl fmt::Display) -> Self {
        Self(cause.to_string())
    }
}

impl fmt::Display for EncodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl core::error::Error for EncodeError {}

impl serde::ser::Error for EncodeError {
    fn custom<T: fmt::Display>(cause: T) -> Self {
        Self::new(cause)
    }
}

/// A value does not fit the type that reads it.
#[derive(Debug, Default)]
pub(crate) struct Mismatch {
    /// The name of a variant, if the cause is that the type lacks it.
    #[cfg(feature = "replica")]
    pub(crate) variant: Option<String>,
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad("a value does not fit its type")
    }
}

impl core::error::Error for Mismatch {}

impl serde::de::Error for Mismatch {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Self::default()
    }

    #[cfg(feature = "replica")]
    fn unknown_variant(variant: &str, _: &'static [&'static str]) -> Self {
        let variant = Some(variant.into());
        Self { variant }
    }
}

/// True if `E` is the error type of this format's serializer or deserializer.
#[inline]
pub(super) fn is_described<E>() -> bool {
    let id = typeid::of::<E>();
    id == typeid::of::<EncodeError>() || id == typeid::of::<Mismatch>()
}
