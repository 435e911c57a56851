//! Integers that JavaScript can read without rounding them.

use core::fmt;
use core::marker::PhantomData;
use core::str::FromStr;

use serde::de::{DeserializeOwned, Error, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// An integer. In the readable encoding, numbers from 2^53 on and from -2^53 down are text, because JSON
/// readers may round them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Number<T>(pub(crate) T);

/// The first number that JavaScript cannot distinguish from its neighbour.
const ROUNDED: u64 = 1 << 53;

/// An integer of any width.
pub(crate) trait Integer:
    Copy
    + fmt::Display
    + FromStr
    + Serialize
    + DeserializeOwned
    + TryInto<i64>
    + TryFrom<u64>
    + TryFrom<i64>
    + TryFrom<u128>
    + TryFrom<i128>
{
    /// Writes the value as a number, not as text.
    fn write<S: Serializer>(self, serializer: S) -> Result<S::Ok, S::Error> {
        self.serialize(serializer)
    }
}

impl Integer for u64 {}
impl Integer for i64 {}

impl Integer for u128 {
    /// Writes 64 bits if they are enough, because many formats, and serde's buffer, have no wider numbers.
    fn write<S: Serializer>(self, serializer: S) -> Result<S::Ok, S::Error> {
        match u64::try_from(self) {
            Ok(narrow) => serializer.serialize_u64(narrow),
            Err(_) => serializer.serialize_u128(self),
        }
    }
}

impl Integer for i128 {
    /// As for `u128`.
    fn write<S: Serializer>(self, serializer: S) -> Result<S::Ok, S::Error> {
        match i64::try_from(self) {
            Ok(narrow) => serializer.serialize_i64(narrow),
            Err(_) => serializer.serialize_i128(self),
        }
    }
}

impl<T: Integer> Serialize for Number<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let is_exact = self
            .0
            .try_into()
            .is_ok_and(|number: i64| number.unsigned_abs() < ROUNDED);
        if is_exact || !super::is_readable(&serializer) {
            self.0.write(serializer)
        } else {
            serializer.collect_str(&self.0)
        }
    }
}

impl<'de, T: Integer> Deserialize<'de> for Number<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        super::read(
            deserializer,
            NumberVisitor(PhantomData),
            |deserializer, _| T::deserialize(deserializer).map(Self),
        )
    }
}

struct NumberVisitor<T>(PhantomData<T>);

impl<T: Integer> Visitor<'_> for NumberVisitor<T> {
    type Value = Number<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "a whole number that fits {} bits, or one as text",
            8 * size_of::<T>()
        )
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Number<T>, E> {
        let unexpected = Unexpected::Unsigned(number);
        T::try_from(number)
            .map(Number)
            .map_err(|_| E::invalid_value(unexpected, &self))
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Number<T>, E> {
        let unexpected = Unexpected::Signed(number);
        T::try_from(number)
            .map(Number)
            .map_err(|_| E::invalid_value(unexpected, &self))
    }

    fn visit_u128<E: Error>(self, number: u128) -> Result<Number<T>, E> {
        T::try_from(number)
            .map(Number)
            .map_err(|_| E::invalid_value(Unexpected::Other("a larger number"), &self))
    }

    fn visit_i128<E: Error>(self, number: i128) -> Result<Number<T>, E> {
        T::try_from(number)
            .map(Number)
            .map_err(|_| E::invalid_value(Unexpected::Other("a larger number"), &self))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Number<T>, E> {
        text.parse()
            .map(Number)
            .map_err(|_| E::invalid_value(Unexpected::Str(text), &self))
    }
}

/// For `#[serde(with)]`.
pub(crate) fn serialize<T: Integer, S: Serializer>(
    number: &T,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    Number(*number).serialize(serializer)
}

/// For `#[serde(with)]`.
pub(crate) fn deserialize<'de, T: Integer, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    Number::deserialize(deserializer).map(|Number(number)| number)
}
