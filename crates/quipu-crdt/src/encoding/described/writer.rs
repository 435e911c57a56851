//! The serializer of the self-describing format.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use serde::{Serialize, Serializer, ser};

use super::{EncodeError, MAX_DEPTH, MAX_NAME_BYTES, tag};

type Result<T = ()> = core::result::Result<T, EncodeError>;

/// Appends the encoding of a value to `bytes`.
pub(crate) fn append(value: &impl Serialize, bytes: Vec<u8>) -> Result<Vec<u8>> {
    let mut writer = Writer {
        bytes,
        names: BTreeMap::new(),
        depth: 0,
    };
    value.serialize(&mut writer)?;
    Ok(writer.bytes)
}

struct Writer {
    bytes: Vec<u8>,
    /// The tags of the names that were written.
    names: BTreeMap<&'static str, u8>,
    depth: usize,
}

impl Writer {
    fn scalar(&mut self, tag: u8, value: impl Serialize) -> Result {
        self.bytes.push(tag);
        postcard::to_extend(&value, &mut self.bytes).map_err(EncodeError::new)
    }

    /// Writes the name of a field or a variant.
    fn name(&mut self, name: &'static str) -> Result {
        if let Some(tag) = self.names.get(name) {
            return self.scalar(*tag, ());
        }

        match u8::try_from(usize::from(tag::FIRST_NAME) + self.names.len()) {
            Ok(free) if name.len() <= MAX_NAME_BYTES => {
                self.names.insert(name, free);
                self.scalar(tag::NEW_NAME, name)
            }
            _ => self.scalar(tag::STRING, name),
        }
    }

    fn descend(&mut self) -> Result {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(EncodeError::new("a value is nested too deeply"));
        }
        Ok(())
    }

    /// Begins a list or a map.
    fn open(&mut self, tag: u8) -> Result<&mut Self> {
        self.descend()?;
        self.bytes.push(tag);
        Ok(self)
    }

    /// Begins the map from the name of a variant to its content.
    fn open_variant(&mut self, name: &'static str) -> Result<&mut Self> {
        self.open(tag::MAP)?.name(name)?;
        Ok(self)
    }

    fn close(&mut self, levels: usize) {
        self.depth -= levels;
        self.bytes.resize(self.bytes.len() + levels, tag::END);
    }
}

macro_rules! widened {
    ($wide:ident: $($method:ident($type:ty))+) => {$(
        fn $method(self, number: $type) -> Result {
            self.$wide(number.into())
        }
    )+};
}

impl Serializer for &mut Writer {
    type Ok = ();
    type Error = EncodeError;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    widened! { serialize_u128: serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) }
    widened! { serialize_i128: serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) }

    fn serialize_u128(self, number: u128) -> Result {
        self.scalar(tag::UNSIGNED, number)
    }

    fn serialize_i128(self, number: i128) -> Result {
        if number < 0 {
            self.scalar(tag::NEGATIVE, (-1 - number).cast_unsigned())
        } else {
            self.serialize_u128(number.cast_unsigned())
        }
    }

    fn serialize_bool(self, value: bool) -> Result {
        self.scalar(if value { tag::TRUE } else { tag::FALSE }, ())
    }

    fn serialize_f32(self, number: f32) -> Result {
        self.scalar(tag::F32, number)
    }

    fn serialize_f64(self, number: f64) -> Result {
        self.scalar(tag::F64, number)
    }

    fn serialize_char(self, character: char) -> Result {
        self.serialize_str(character.encode_utf8(&mut [0; 4]))
    }

    fn serialize_str(self, text: &str) -> Result {
        self.scalar(tag::STRING, text)
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result {
        self.scalar(tag::BYTES, bytes)
    }

    fn serialize_unit(self) -> Result {
        self.scalar(tag::NULL, ())
    }

    fn serialize_none(self) -> Result {
        self.serialize_unit()
    }

    /// Writes a tag only where it is needed, so that a field can become optional.
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result {
        let start = self.bytes.len();
        self.descend()?;
        value.serialize(&mut *self)?;
        self.depth -= 1;

        if let Some(&(tag::NULL | tag::SOME)) = self.bytes.get(start) {
            self.bytes.insert(start, tag::SOME);
        }
        Ok(())
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result {
        self.serialize_unit()
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Result {
        self.name(variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Result {
        value.serialize(self.open_variant(variant)?)?;
        self.close(1);
        Ok(())
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Self> {
        self.open(tag::LIST)
    }

    fn serialize_tuple(self, _: usize) -> Result<Self> {
        self.open(tag::LIST)
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Self> {
        self.open(tag::LIST)
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Self> {
        self.open_variant(variant)?.open(tag::LIST)
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Self> {
        self.open(tag::MAP)
    }

    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Self> {
        self.open(tag::MAP)
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Self> {
        self.open_variant(variant)?.open(tag::MAP)
    }
}

/// Implements the traits for the contents of lists and maps. Each line has the number of levels that `end` closes.
macro_rules! contents {
    ($($trait:ident $levels:literal: $($method:ident($($name:ident)?))+;)+) => {$(
        impl ser::$trait for &mut Writer {
            type Ok = ();
            type Error = EncodeError;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($name: &'static str,)? value: &T) -> Result {
                $(self.name($name)?;)?
                value.serialize(&mut **self)
            })+

            fn end(self) -> Result {
                self.close($levels);
                Ok(())
            }
        }
    )+};
}

contents! {
    SerializeSeq 1: serialize_element();
    SerializeTuple 1: serialize_element();
    SerializeTupleStruct 1: serialize_field();
    SerializeTupleVariant 2: serialize_field();
    SerializeMap 1: serialize_key() serialize_value();
    SerializeStruct 1: serialize_field(name);
    SerializeStructVariant 2: serialize_field(name);
}
