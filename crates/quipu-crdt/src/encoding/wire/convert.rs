//! Reading the bytes of an earlier form of a type, in which structs or tuples had fewer fields.
//!
//! The kinds in front of the bytes say how many fields were stored. From them, each type builds a [`Converter`], which
//! copies the stored bytes and inserts the empty state for each missing field. The ordinary decoder then checks the result.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::iter::zip;

use serde::de::DeserializeOwned;

use super::{Encoded, Kind};
use crate::encoding::described::{self, Tree};

/// Takes one value in postcard from the input, and appends it to the output.
type Transfer = fn(&mut &[u8], &mut Vec<u8>) -> Option<()>;

/// The conversion of a stored value to its current form.
#[derive(Debug)]
pub struct Converter(Box<Shape>);

#[derive(Debug)]
enum Shape {
    Unchanged(Transfer),
    /// A pair whose first half is unchanged.
    After(Transfer, Converter),
    /// A map with unchanged keys, or a list.
    Entries(Transfer, Converter),
    /// The stored fields of a struct or a tuple, and the missing ones.
    Fields(Vec<Converter>, Vec<Part>),
    /// Fields by position that become fields by name.
    Opened {
        fields: Converter,
        names: &'static [&'static str],
        encode: Transfer,
    },
}

/// The type of a field.
#[derive(Clone, Copy, Debug)]
pub struct Part {
    converter: fn(&mut &[u8]) -> Option<Converter>,
    empty: fn() -> Option<Vec<u8>>,
    /// The empty value in the self-describing format.
    described_empty: fn() -> Option<Vec<u8>>,
}

impl Converter {
    /// Takes one value in postcard from the input, and appends its current encoding. Returns `None` for malformed input.
    pub(super) fn convert_bytes(&self, input: &mut &[u8], output: &mut Vec<u8>) -> Option<()> {
        match &*self.0 {
            Shape::Unchanged(value) => value(input, output)?,
            Shape::After(prefix, value) => {
                prefix(input, output)?;
                value.convert_bytes(input, output)?;
            }
            Shape::Entries(key, value) => {
                for _ in 0..copy::<usize>(input, output)? {
                    key(input, output)?;
                    value.convert_bytes(input, output)?;
                }
            }
            Shape::Fields(present, missing) => {
                for field in present {
                    field.convert_bytes(input, output)?;
                }
                output.extend(empty_fields(missing)?);
            }
            Shape::Opened { fields, encode, .. } => {
                let mut positional = Vec::new();
                fields.convert_bytes(input, &mut positional)?;
                encode(&mut positional.as_slice(), output)?;
            }
        }
        Some(())
    }

    /// Converts a value of the self-describing format in place.
    pub(super) fn convert_tree(&self, tree: &mut Tree) -> Option<()> {
        match &*self.0 {
            Shape::Unchanged(_) => {}
            Shape::After(_, value) => value.convert_tree(tree.children().pop()?)?,
            Shape::Entries(_, value) => {
                for child in tree.children() {
                    value.convert_tree(child)?;
                }
            }
            Shape::Fields(present, missing) => {
                let mut fields = tree.take_children();
                if fields.len() != present.len() {
                    return None;
                }

                for (converter, field) in zip(present, &mut fields) {
                    converter.convert_tree(field)?;
                }
                for part in missing {
                    fields.push(Tree::take(&mut (part.described_empty)()?.as_slice())?);
                }
                *tree = Tree::List(fields);
            }
            Shape::Opened { fields, names, .. } => {
                fields.convert_tree(tree)?;
                let keys = names.iter().map(|name| Tree::String(key(name).into()));
                *tree = Tree::Map(zip(keys, tree.take_children()).collect());
            }
        }
        Some(())
    }
}

impl Part {
    /// Describes a field of the type `T`.
    pub const fn of<T: Encoded>() -> Self {
        Self {
            converter: T::converter,
            empty: T::encoded_empty,
            described_empty: || {
                let empty: T = take(&mut T::encoded_empty()?.as_slice())?;
                described::append(&empty, Vec::new()).ok()
            },
        }
    }
}

/// The key of a field in formats with names, as serde derives it.
pub fn key(identifier: &str) -> &str {
    identifier.trim_start_matches("r#")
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
    Converter(Shape::Unchanged(transfer::<T>).into())
}

/// Converts the stored fields of a struct or a tuple, and appends the missing ones.
pub(super) fn fields(stored: &mut &[u8], parts: &[Part]) -> Option<Converter> {
    take_kind(stored, Kind::Parts)?;
    let mut parts = parts.iter();

    let mut present = Vec::new();
    while present.is_empty() || take_kind(stored, Kind::End).is_none() {
        present.push((parts.next()?.converter)(stored)?);
    }

    let missing = parts.as_slice();
    empty_fields(missing).map(|_| Converter(Shape::Fields(present, missing.into()).into()))
}

/// Converts fields by position to those of an open struct. `encode` does so for postcard.
pub(super) fn opened(
    fields: Converter,
    names: &'static [&'static str],
    encode: Transfer,
) -> Converter {
    Converter(Box::new(Shape::Opened {
        fields,
        names,
        encode,
    }))
}

pub(super) fn empty_fields(parts: &[Part]) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    for part in parts {
        bytes.extend((part.empty)()?);
    }
    Some(bytes)
}

/// Converts the second half of a pair, or of a struct with two fields.
pub(super) fn after<Prefix: DeserializeOwned>(value: Converter) -> Converter {
    Converter(Shape::After(transfer::<Prefix>, value).into())
}

/// Converts the values of a map.
pub(super) fn map<K: DeserializeOwned>(value: Converter) -> Converter {
    Converter(Shape::Entries(transfer::<K>, value).into())
}

/// Converts the items of a list.
pub(super) fn list(item: Converter) -> Converter {
    map::<()>(item)
}

fn transfer<T: DeserializeOwned>(input: &mut &[u8], output: &mut Vec<u8>) -> Option<()> {
    copy::<T>(input, output).map(drop)
}

/// Decodes a value, and copies its bytes.
fn copy<T: DeserializeOwned>(input: &mut &[u8], output: &mut Vec<u8>) -> Option<T> {
    let before = *input;
    let value = take(input)?;
    output.extend_from_slice(&before[..before.len() - input.len()]);
    Some(value)
}
