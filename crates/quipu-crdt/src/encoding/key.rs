//! Map keys of the user's own types.
//!
//! JSON writes every key as text. Its reader turns `"7"` back into a number if the type asks for one, but not if serde
//! has buffered the input, as for `#[serde(flatten)]`. So keys are read through a deserializer that always makes this
//! conversion.

use core::fmt;
use core::marker::PhantomData;

use serde::de::{DeserializeSeed, Error, Visitor};
use serde::{Deserialize, Deserializer};

/// Reads a key of a map. It may be a number that is written as text.
pub(crate) struct Key<K>(PhantomData<K>);

impl<K> Key<K> {
    /// The seed for `MapAccess::next_key_seed`.
    pub(crate) const NEXT: Self = Self(PhantomData);
}

impl<'de, K: Deserialize<'de>> DeserializeSeed<'de> for Key<K> {
    type Value = K;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<K, D::Error> {
        if deserializer.is_human_readable() && !super::is_described::<D::Error>() {
            K::deserialize(Quoted(deserializer))
        } else {
            K::deserialize(deserializer)
        }
    }
}

/// A deserializer of a key that may be text instead of a number.
struct Quoted<D>(D);

macro_rules! numbers {
    ($($method:ident)+) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
            self.0.deserialize_any(Unquote(visitor))
        }
    )+};
}

macro_rules! forwarded {
    ($($method:ident($($argument:ident: $type:ty),*))+) => {$(
        fn $method<V: Visitor<'de>>(self, $($argument: $type,)* visitor: V) -> Result<V::Value, D::Error> {
            self.0.$method($($argument,)* visitor)
        }
    )+};
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Quoted<D> {
    type Error = D::Error;

    numbers! {
        deserialize_bool
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
        deserialize_f32 deserialize_f64
    }

    forwarded! {
        deserialize_any()
        deserialize_char()
        deserialize_str()
        deserialize_string()
        deserialize_bytes()
        deserialize_byte_buf()
        deserialize_unit()
        deserialize_unit_struct(name: &'static str)
        deserialize_seq()
        deserialize_tuple(len: usize)
        deserialize_tuple_struct(name: &'static str, len: usize)
        deserialize_map()
        deserialize_struct(name: &'static str, fields: &'static [&'static str])
        deserialize_enum(name: &'static str, variants: &'static [&'static str])
        deserialize_identifier()
        deserialize_ignored_any()
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        visitor.visit_newtype_struct(self)
    }
}

/// Passes the number in a text to a visitor that expects a number.
struct Unquote<V>(V);

impl<'de, V: Visitor<'de>> Visitor<'de> for Unquote<V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(f)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<V::Value, E> {
        self.0.visit_bool(value)
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<V::Value, E> {
        self.0.visit_i64(value)
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<V::Value, E> {
        self.0.visit_u64(value)
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<V::Value, E> {
        self.0.visit_f64(value)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<V::Value, E> {
        if let Ok(number) = text.parse::<u64>() {
            self.0.visit_u64(number)
        } else if let Ok(number) = text.parse::<i64>() {
            self.0.visit_i64(number)
        } else if let Ok(number) = text.parse::<u128>() {
            self.0.visit_u128(number)
        } else if let Ok(number) = text.parse::<i128>() {
            self.0.visit_i128(number)
        } else if let Ok(value) = text.parse::<bool>() {
            self.0.visit_bool(value)
        } else if let Ok(number) = text.parse::<f64>() {
            self.0.visit_f64(number)
        } else {
            self.0.visit_str(text)
        }
    }
}
