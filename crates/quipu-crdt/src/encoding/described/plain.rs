//! Finds the types for which postcard is enough, with a deserializer that records what a type asks for.
//!
//! The type decides, and not its values: an untagged enum may write a string, and still cannot read one from postcard.

use serde::de::{DeserializeOwned, DeserializeSeed, SeqAccess, Visitor};
use serde::{Deserializer, forward_to_deserialize_any};

use super::Mismatch;

/// The number of nested types after which the probe gives up, as it must for a recursive type.
const MAX_NESTED_TYPES: u8 = 32;

/// True for strings, numbers, booleans and bytes, and for newtypes, options, lists and tuples of plain types.
#[inline]
pub(crate) fn is_plain<T: DeserializeOwned>() -> bool {
    // This lets the optimizer drop the other format from programs that have only strings.
    typeid::of::<T>() == typeid::of::<alloc::string::String>() || probe::<T>()
}

fn probe<T: DeserializeOwned>() -> bool {
    let mut probe = Probe {
        unchecked: 1,
        nested_types: 0,
    };

    // A type such as a UUID asks for a plain value, and then refuses the sample. Only the question matters.
    _ = T::deserialize(&mut probe);
    probe.unchecked == 0
}

struct Probe {
    /// The number of values that are announced, and have not asked for a scalar yet.
    unchecked: usize,
    nested_types: u8,
}

impl Probe {
    fn nest(&mut self) -> Result<&mut Self, Mismatch> {
        if self.nested_types == MAX_NESTED_TYPES {
            return Err(Mismatch::default());
        }
        self.nested_types += 1;
        Ok(self)
    }
}

macro_rules! scalars {
    ($($visit:ident($($sample:expr)?): $methods:tt)+) => {
        $(scalars! { @each $visit ($($sample)?) $methods })+
    };
    (@each $visit:ident $sample:tt [$($method:ident)+]) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
            self.unchecked -= 1;
            visitor.$visit $sample
        }
    )+};
}

impl<'de> Deserializer<'de> for &mut Probe {
    type Error = Mismatch;

    scalars! {
        visit_u8(1): [deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128]
        visit_i8(1): [deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128]
        visit_f32(1.0): [deserialize_f32 deserialize_f64]
        visit_str("1"): [deserialize_char deserialize_str deserialize_string]
        visit_bytes(&[]): [deserialize_bytes deserialize_byte_buf]
        visit_bool(true): [deserialize_bool]
        visit_unit(): [deserialize_unit]
    }

    forward_to_deserialize_any! { unit_struct tuple_struct map struct enum identifier ignored_any }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Mismatch> {
        Err(Mismatch::default())
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        visitor.visit_some(self.nest()?)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        visitor.visit_newtype_struct(self.nest()?)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        self.deserialize_tuple(1, visitor)
    }

    fn deserialize_tuple<V: Visitor<'de>>(
        self,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        let probe = self.nest()?;
        probe.unchecked = (probe.unchecked - 1).saturating_add(len);
        visitor.visit_seq(Items { probe, left: len })
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

struct Items<'a> {
    probe: &'a mut Probe,
    left: usize,
}

impl<'de> SeqAccess<'de> for Items<'_> {
    type Error = Mismatch;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Mismatch> {
        if self.left == 0 {
            return Ok(None);
        }
        self.left -= 1;
        seed.deserialize(&mut *self.probe).map(Some)
    }
}
