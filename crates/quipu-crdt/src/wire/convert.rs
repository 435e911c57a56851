//! Reading the bytes of an earlier form of a type, in which structs or tuples had fewer fields.
//!
//! The kinds in front of the bytes say how many fields were stored. From them, each type builds a [`Converter`], which
//! copies the stored bytes and inserts the empty state for each missing field. The ordinary decoder then checks the result.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::de::DeserializeOwned;

use super::{Encoded, Kind};

/// Takes one stored value from the input, and appends its current encoding. Returns `None` for malformed input.
pub type Converter = Box<dyn Fn(&mut &[u8], &mut Vec<u8>) -> Option<()>>;

/// The type of a field.
#[derive(Clone, Copy, Debug)]
pub struct Part {
    converter: fn(&mut &[u8]) -> Option<Converter>,
    empty: fn() -> Option<Vec<u8>>,
}

impl Part {
    /// Describes a field of the type `T`.
    pub const fn of<T: Encoded>() -> Self {
        Self {
            converter: T::converter,
            empty: T::encoded_empty,
        }
    }
}

/// Decodes a value from the front of `input`.
pub fn take<T: DeserializeOwned>(input: &mut &[u8]) -> Option<T> {
    let (value, rest) = postcard::take_from_bytes(input).ok()?;
    *input = rest;
    Some(value)
}

/// Takes a kind from the front of `stored`. Returns `None`, and takes nothing, if another one is there.
pub(super) fn take_kind(stored: &mut &[u8], kind: Kind) -> Option<()> {
    let (found, rest) = stored.split_first()?;
    kind.has_number(*found).then(|| *stored = rest)
}

/// Converts a value whose encoding has not changed.
pub(super) fn unchanged<T: DeserializeOwned>() -> Converter {
    // A function pointer is `'static` even if `T` is not.
    let copy: fn(&mut &[u8], &mut Vec<u8>) -> Option<()> =
        |input, output| copy::<T>(input, output).map(drop);
    Box::new(copy)
}

/// Converts the stored fields of a struct or a tuple, and appends the missing ones.
pub(super) fn fields(stored: &mut &[u8], parts: &[Part]) -> Option<Converter> {
    take_kind(stored, Kind::Parts)?;
    let mut parts = parts.iter();

    let mut present = Vec::new();
    while present.is_empty() || take_kind(stored, Kind::End).is_none() {
        present.push((parts.next()?.converter)(stored)?);
    }
    let missing = empty_fields(parts.as_slice())?;

    Some(Box::new(move |input, output| {
        present.iter().try_for_each(|field| field(input, output))?;
        output.extend_from_slice(&missing);
        Some(())
    }))
}

pub(super) fn empty_fields(parts: &[Part]) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    for part in parts {
        bytes.extend((part.empty)()?);
    }
    Some(bytes)
}

/// Converts a value that follows an unchanged `Prefix`, such as its key.
pub(super) fn after<Prefix: DeserializeOwned>(value: Converter) -> Converter {
    pair(unchanged::<Prefix>(), value)
}

/// Converts a list or a map.
pub(super) fn list(item: Converter) -> Converter {
    Box::new(move |input, output| {
        let length: usize = copy(input, output)?;
        (0..length).try_for_each(|_| item(input, output))
    })
}

fn pair(first: Converter, second: Converter) -> Converter {
    Box::new(move |input, output| {
        first(input, output)?;
        second(input, output)
    })
}

/// Decodes a value, and copies its bytes.
fn copy<T: DeserializeOwned>(input: &mut &[u8], output: &mut Vec<u8>) -> Option<T> {
    let before = *input;
    let value = take(input)?;
    output.extend_from_slice(&before[..before.len() - input.len()]);
    Some(value)
}
