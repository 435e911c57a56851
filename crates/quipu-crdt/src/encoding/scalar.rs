//! Finds out whether a value can be a key of a JSON object, with a serializer that writes nothing.

use core::fmt::Error;

use serde::ser::Impossible;
use serde::{Serialize, Serializer};

/// True for strings, numbers, booleans, unit variants, and newtypes of them.
///
/// The number in an untagged enum does not count, because the enum would read the key `"7"` as a string.
pub(crate) fn is_scalar<T: Serialize>(value: &T) -> bool {
    probe(value).is_ok()
}

fn probe<T: Serialize + ?Sized>(value: &T) -> Result<(), Error> {
    value.serialize(Probe {
        size: size_of_val(value),
    })
}

struct Probe {
    /// The size of the value in memory. An enum is larger than the number in one of its variants.
    size: usize,
}

type Compound = Impossible<(), Error>;

/// Defines methods that ignore their arguments and return `result`.
macro_rules! answer {
    ($result:expr, $ok:ty: $($method:ident($($argument:ty),*))+) => {$(
        fn $method(self, $(_: $argument),*) -> Result<$ok, Error> {
            $result
        }
    )+};
}

/// Defines methods that accept a value which is only a number.
macro_rules! numbers {
    ($($method:ident($type:ty))+) => {$(
        fn $method(self, _: $type) -> Result<(), Error> {
            if self.size <= size_of::<$type>() { Ok(()) } else { Err(Error) }
        }
    )+};
}

impl Serializer for Probe {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Compound;
    type SerializeTuple = Compound;
    type SerializeTupleStruct = Compound;
    type SerializeTupleVariant = Compound;
    type SerializeMap = Compound;
    type SerializeStruct = Compound;
    type SerializeStructVariant = Compound;

    numbers! {
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_bool(bool) serialize_f32(f32) serialize_f64(f64)
    }

    answer! { Ok(()), ():
        serialize_char(char) serialize_str(&str)
        serialize_unit_variant(&'static str, u32, &'static str)
    }

    answer! { Err(Error), ():
        serialize_bytes(&[u8]) serialize_none() serialize_unit() serialize_unit_struct(&'static str)
    }

    answer! { Err(Error), Compound:
        serialize_seq(Option<usize>)
        serialize_tuple(usize)
        serialize_tuple_struct(&'static str, usize)
        serialize_tuple_variant(&'static str, u32, &'static str, usize)
        serialize_map(Option<usize>)
        serialize_struct(&'static str, usize)
        serialize_struct_variant(&'static str, u32, &'static str, usize)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), Error> {
        probe(value)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        value: &T,
    ) -> Result<(), Error> {
        probe(value)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        _: &'static str,
        _: &T,
    ) -> Result<(), Error> {
        Err(Error)
    }
}
