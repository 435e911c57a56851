//! The encoding of amounts: text in human-readable formats, unit and minor units in binary formats. The unit
//! is its code and scale.

use alloc::string::ToString;
use core::fmt;
use core::marker::PhantomData;

use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Amount, Unit};
use crate::encoding::{self, Number};

/// The encoded unit: `["EUR", 2]`. Decoding rejects any unit other than `U`.
pub(crate) struct EncodedUnit<U>(PhantomData<fn() -> U>);

impl<U> EncodedUnit<U> {
    pub(crate) const UNIT: Self = Self(PhantomData);
}

impl<U: Unit> Serialize for EncodedUnit<U> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (U::CODE, U::SCALE).serialize(serializer)
    }
}

impl<'de, U: Unit> Deserialize<'de> for EncodedUnit<U> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (_, scale): (Code<U>, u8) = Deserialize::deserialize(deserializer)?;
        if scale != U::SCALE {
            let code = U::CODE;
            let ours = U::SCALE;
            return Err(D::Error::custom(format_args!(
                "{code} has {ours} decimals here, {scale} in what was read"
            )));
        }
        Ok(Self::UNIT)
    }
}

/// The encoded code of the unit `U`, without its scale.
struct Code<U>(PhantomData<fn() -> U>);

impl<'de, U: Unit> Deserialize<'de> for Code<U> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(Self(PhantomData))
    }
}

impl<U: Unit> Visitor<'_> for Code<U> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the unit {}", U::CODE)
    }

    fn visit_str<E: Error>(self, code: &str) -> Result<Self, E> {
        if code == U::CODE {
            Ok(self)
        } else {
            Err(E::invalid_value(serde::de::Unexpected::Str(code), &self))
        }
    }
}

impl<U: Unit> Serialize for Amount<U> {
    /// Serializes as `"12.34 EUR"`, or as `(("EUR", 2), 1234)` in binary formats.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if encoding::is_readable(&serializer) {
            return serializer.collect_str(self);
        }
        (EncodedUnit::<U>::UNIT, Number(self.minor())).serialize(serializer)
    }
}

impl<'de, U: Unit> Deserialize<'de> for Amount<U> {
    /// Accepts only the form that is written. In text, this includes all decimals and the code.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        encoding::read(
            deserializer,
            AmountVisitor(PhantomData),
            |deserializer, visitor| deserializer.deserialize_tuple(2, visitor),
        )
    }
}

struct AmountVisitor<U>(PhantomData<fn() -> U>);

impl<'de, U: Unit> Visitor<'de> for AmountVisitor<U> {
    type Value = Amount<U>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "an amount in {} with {} decimals", U::CODE, U::SCALE)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Amount<U>, E> {
        let amount: Amount<U> = text.parse().map_err(E::custom)?;
        if amount.to_string() != text {
            return Err(E::custom(format_args!(
                "{text} must be written as {amount}"
            )));
        }
        Ok(amount)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Amount<U>, A::Error> {
        let _: EncodedUnit<U> = seq
            .next_element()?
            .ok_or_else(|| A::Error::invalid_length(0, &self))?;
        let Number(minor) = seq
            .next_element()?
            .ok_or_else(|| A::Error::invalid_length(1, &self))?;
        Ok(Amount::from_minor(minor))
    }
}
