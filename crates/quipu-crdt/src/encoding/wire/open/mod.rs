//! *Open structs*: the structs of `lattice!` and `dot_store!` that end with `..`. The macros' expansions call this module.
//!
//! An open struct is encoded as a map from the names of its non-empty fields to their *opaque* forms, which a program can
//! merge without knowing their types. Decoding takes the known fields out of that map, and the struct keeps the rest.
//!
//! A binary format has the map as bytes. A human-readable one shows the known fields, and has the same bytes in hexadecimal
//! under `$fields`. So a program can read an unknown field in one format and write it in another.
//!
//! - `opaque.rs`: the opaque forms, and their joins.
//! - `stores.rs`, `states.rs`: the maps of `dot_store!` and of `lattice!`.
//! - `unknown.rs`: the unknown fields that a struct of `lattice!` keeps, and their journal.
//! - `field.rs`: the conversion of each state to its opaque form.

mod field;
mod opaque;
mod states;
mod stores;
mod unknown;

use alloc::string::String;
pub use alloc::vec::Vec;
use core::fmt;
use core::marker::PhantomData;

pub use serde;
use serde::de::{DeserializeOwned, Error, IgnoredAny, MapAccess, Visitor};
use serde::ser::SerializeMap;
use serde::{Deserializer, Serialize, Serializer};

pub use super::convert::{Converter, Part, key, take};
use super::{DecodeError, EncodeError, Kind, bytes_of, convert};
pub use field::Field;
pub use states::{States, StructVersion};
pub use stores::Stores;
pub use unknown::UnknownStates;

/// The key of the opaque fields in human-readable formats. It is no identifier, so no field has this name.
const OPAQUE: &str = "$fields";

/// Access to the fields of an open struct.
pub trait OpenStruct: Default + Serialize + DeserializeOwned + 'static {
    /// [`States`] or [`Stores`].
    type Opaque: Serialize + DeserializeOwned;

    /// The types of the known fields, in the order of their declaration.
    const PARTS: &'static [Part];

    /// Their identifiers, in the same order.
    const NAMES: &'static [&'static str];

    /// All fields, known or not.
    fn to_opaque(&self) -> Result<Self::Opaque, EncodeError>;

    /// Removes a field without decoding it.
    fn discard(fields: &mut Self::Opaque, name: &str);

    /// Decodes the known fields, and keeps the others.
    fn from_opaque(fields: Self::Opaque) -> Result<Self, DecodeError>;

    /// Decodes the known fields in the order of their declaration.
    fn from_positional(input: &mut &[u8]) -> Option<Self>;

    /// Writes the known fields.
    fn write_fields<M: SerializeMap>(&self, map: &mut M) -> Result<(), M::Error>;

    /// Reads the next value of `map` into a field. Returns false, and reads nothing, if the name is unknown.
    fn read_field<'de, A: MapAccess<'de>>(
        &mut self,
        name: &str,
        map: &mut A,
    ) -> Result<bool, A::Error>;

    /// Exchanges a field with that of `other`.
    fn swap_field(&mut self, name: &str, other: &mut Self);
}

/// Defines an open struct, with its encoding.
#[doc(hidden)]
#[macro_export]
macro_rules! __open_struct {
    (
        $opaque:ident $unknown:ident $kind:ident
        $(#[$attribute:meta])*
        $visible:vis struct $name:ident { $($(#[$about:meta])* $seen:vis $part:ident: $type:ty,)+ }
    ) => {
        $(#[$attribute])*
        #[derive(Clone, Default, PartialEq)]
        $visible struct $name {
            $($(#[$about])* $seen $part: $type,)+
            /// The fields that only other releases of the program know. Write `..Default::default()` in a literal.
            $visible unknown_fields: $crate::wire::open::$unknown,
        }

        const _: () = {
            use ::core::{option::Option, result::Result};
            use $crate::wire::open::{self as __open, serde as __serde};

            impl __open::OpenStruct for $name {
                type Opaque = __open::$opaque;

                const PARTS: &'static [__open::Part] = &[$(__open::Part::of::<$type>()),+];

                const NAMES: &'static [&'static str] = &[$(stringify!($part)),+];

                fn to_opaque(&self) -> Result<Self::Opaque, $crate::wire::EncodeError> {
                    let mut fields: Self::Opaque = self.unknown_fields.clone().into();
                    $(fields.put(stringify!($part), &self.$part)?;)+
                    Result::Ok(fields)
                }

                fn discard(fields: &mut Self::Opaque, name: &str) {
                    fields.discard(name);
                }

                fn from_opaque(mut fields: Self::Opaque) -> Result<Self, $crate::wire::DecodeError> {
                    Result::Ok(Self { $($part: fields.take(stringify!($part))?,)+ unknown_fields: fields.into() })
                }

                fn from_positional(input: &mut &[u8]) -> Option<Self> {
                    Option::Some(Self { $($part: __open::take(input)?,)+ unknown_fields: Default::default() })
                }

                fn write_fields<M: __serde::ser::SerializeMap>(&self, map: &mut M) -> Result<(), M::Error> {
                    $(map.serialize_entry(__open::key(stringify!($part)), &self.$part)?;)+
                    Result::Ok(())
                }

                fn read_field<'de, A>(&mut self, name: &str, map: &mut A) -> Result<bool, A::Error>
                where
                    A: __serde::de::MapAccess<'de>,
                {
                    $(if name == __open::key(stringify!($part)) {
                        self.$part = map.next_value()?;
                        return Result::Ok(true);
                    })+
                    Result::Ok(false)
                }

                fn swap_field(&mut self, name: &str, other: &mut Self) {
                    $(if name == __open::key(stringify!($part)) {
                        ::core::mem::swap(&mut self.$part, &mut other.$part);
                    })+
                }
            }

            impl __serde::Serialize for $name {
                fn serialize<S: __serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                    __open::serialize(self, serializer)
                }
            }

            impl<'de> __serde::Deserialize<'de> for $name {
                fn deserialize<D: __serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                    __open::deserialize(deserializer)
                }
            }

            impl $crate::wire::Encoded for $name {
                const HAS_VALUES: bool = $(<$type as $crate::wire::Encoded>::HAS_VALUES)||+;

                fn values() -> $crate::wire::Values {
                    $crate::wire::Values::Separate
                }

                fn kinds(kinds: &mut __open::Vec<$crate::wire::Kind>) {
                    kinds.push($crate::wire::Kind::$kind);
                }

                fn converter(stored: &mut &[u8]) -> Option<__open::Converter> {
                    __open::converter::<Self>(stored, $crate::wire::Kind::$kind)
                }

                fn encoded_empty() -> Option<__open::Vec<u8>> {
                    Option::Some(__open::empty::<Self>())
                }
            }
        };
    };
}

/// Implements `Serialize`.
pub fn serialize<T: OpenStruct, S: Serializer>(
    value: &T,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let bytes = bytes_of(&value.to_opaque().map_err(serde::ser::Error::custom)?);
    if !crate::encoding::is_readable(&serializer) {
        return serializer.serialize_bytes(&bytes);
    }

    let mut map = serializer.serialize_map(Some(T::PARTS.len() + 1))?;
    value.write_fields(&mut map)?;
    map.serialize_entry(OPAQUE, &hex::encode(&bytes))?;
    map.end()
}

/// Implements `Deserialize`.
pub fn deserialize<'de, T: OpenStruct, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    crate::encoding::read(
        deserializer,
        StructVisitor(PhantomData),
        D::deserialize_byte_buf,
    )
}

/// Converts the bytes that the struct had before it was opened, or those of a tuple.
pub fn converter<T: OpenStruct>(stored: &mut &[u8], kind: Kind) -> Option<Converter> {
    if convert::take_kind(stored, kind).is_some() {
        return Some(convert::unchanged::<T>());
    }

    let fields = convert::fields(stored, T::PARTS)?;
    Some(convert::opened(fields, T::NAMES, |input, output| {
        output.extend(postcard::to_vec(&T::from_positional(input)?).ok()?);
        Some(())
    }))
}

/// Encodes the empty struct.
pub fn empty<T: OpenStruct>() -> Vec<u8> {
    bytes_of(&T::default())
}

struct StructVisitor<T>(PhantomData<T>);

impl<'de, T: OpenStruct> Visitor<'de> for StructVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the fields of a struct by name")
    }

    fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<T, E> {
        decode_except(bytes, &[])
    }

    /// Prefers the readable fields to their opaque copies, so that other tools can write them.
    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<T, A::Error> {
        let mut readable = T::default();
        let mut known = Vec::new();
        let mut unknown = None;
        let mut opaque: Option<String> = None;

        while let Some(name) = map.next_key::<String>()? {
            if known.contains(&name) {
                return Err(A::Error::custom(format_args!(
                    "the field `{name}` occurs twice"
                )));
            }

            if name == OPAQUE {
                opaque = Some(map.next_value()?);
                known.push(name);
            } else if readable.read_field(&name, &mut map)? {
                known.push(name);
            } else {
                map.next_value::<IgnoredAny>()?;
                unknown = Some(name);
            }
        }

        match (opaque, unknown) {
            (None, None) => Ok(readable),
            (None, Some(name)) => Err(A::Error::custom(format_args!(
                "the unknown field `{name}` would be lost: declare it, or end the writer's struct with `..`"
            ))),
            (Some(opaque), _) => {
                let bytes = hex::decode(&opaque)
                    .ok()
                    .ok_or_else(|| A::Error::custom("`$fields` is not hexadecimal"))?;
                let mut value = decode_except::<T, A::Error>(&bytes, &known)?;
                for name in &known {
                    value.swap_field(name, &mut readable);
                }
                Ok(value)
            }
        }
    }
}

/// Decodes the opaque fields, and leaves those with the keys in `skipped` empty.
fn decode_except<T: OpenStruct, E: Error>(mut bytes: &[u8], skipped: &[String]) -> Result<T, E> {
    let fields = take(&mut bytes).filter(|_| bytes.is_empty());
    let mut fields = fields.ok_or_else(|| E::custom("the fields of a struct are malformed"))?;

    for name in T::NAMES {
        if skipped.iter().any(|skipped| skipped == key(name)) {
            T::discard(&mut fields, name);
        }
    }

    T::from_opaque(fields).map_err(|error| {
        E::custom(format_args!(
            "a field is damaged, or has a new type and needs a new name: {error}"
        ))
    })
}
