//! Hashes of plain values. The ids of [defaults](super::defaults) contain them, so they are part of the encoding.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Json;

/// The way in which numbers are compared.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Numbers {
    /// Integers, floats and counters differ.
    Typed,
    /// All numbers are floats, as in JavaScript.
    Untyped,
}

/// The hash of a value without conflicts. Each kind of value has its own seed.
pub(super) fn digest(value: &Json, numbers: Numbers) -> u64 {
    if let (Numbers::Untyped, Some(bits)) = (numbers, float_bits(value)) {
        return combine(3, bits);
    }

    match value {
        Json::Null => combine(0, 0),
        Json::Bool(value) => combine(1, u64::from(*value)),
        Json::Int(value) => combine(2, value.cast_unsigned()),
        Json::Float(value) => combine(3, value.get().to_bits()),
        Json::Text(value) => digest_key(4, value),
        Json::Counter(value) => xxh3_64_with_seed(&value.to_le_bytes(), 5),
        Json::List(items) | Json::Conflict(items) => items
            .iter()
            .fold(6, |hash, item| combine(hash, digest(item, numbers))),
        Json::Object(fields) => fields.iter().fold(7, |hash, (key, field)| {
            combine(digest_key(hash, key), digest(field, numbers))
        }),
    }
}

pub(super) fn digest_key(before: u64, key: &str) -> u64 {
    combine(before, xxh3_64_with_seed(key.as_bytes(), 0))
}

pub(super) fn combine(before: u64, number: u64) -> u64 {
    let both = u128::from(before) << 64 | u128::from(number);
    xxh3_64_with_seed(&both.to_le_bytes(), 0)
}

/// The bits of the float that JavaScript reads for a number. `None` for other values.
#[expect(clippy::cast_precision_loss, reason = "JavaScript rounds alike")]
pub(super) fn float_bits(value: &Json) -> Option<u64> {
    let float = match value {
        Json::Int(value) => *value as f64,
        Json::Counter(value) => *value as f64,
        Json::Float(value) => value.get(),
        _ => return None,
    };
    Some(float.to_bits())
}
