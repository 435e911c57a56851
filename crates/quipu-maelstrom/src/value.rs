//! Conversion between the data model of nodes and JSON text, with integers of any length.
//!
//! Maelstrom and its nodes compute with integers of any length, such as identifiers made of shifted parts, or sets
//! kept as bit masks. `serde_json` reads integers beyond 64 bits as floating-point numbers, so texts with such
//! integers are read here.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_node::Value;
use serde::{Serialize, Serializer, de, ser};
use serde_json::Error;
use serde_json::value::RawValue;

/// The length of the shortest integers that may exceed 64 bits.
const LONG_DIGITS: usize = 19;

/// Lists and maps nest to this depth, as in `serde_json`.
const MAX_DEPTH: u8 = 128;

/// Reads JSON. `1` and `1.0` stay different, and integers stay exact. Takes linear time; for nested long integers,
/// the length of the text times their depth.
///
/// # Errors
/// The text is not JSON, or nested too deeply.
pub fn from_json(text: &str) -> Result<Value, Error> {
    parse_nested(text, MAX_DEPTH)
}

fn parse_nested(text: &str, depth: u8) -> Result<Value, Error> {
    if !has_long_integer(text) {
        return serde_json::from_str(text);
    }

    let deeper = || {
        depth
            .checked_sub(1)
            .ok_or_else(|| <Error as de::Error>::custom("recursion limit exceeded"))
    };

    let text = text.trim();
    match text.as_bytes().first() {
        Some(b'[') => {
            let items: Vec<&RawValue> = serde_json::from_str(text)?;
            let depth = deeper()?;
            items
                .into_iter()
                .map(|item| parse_nested(item.get(), depth))
                .collect::<Result<_, _>>()
                .map(Value::List)
        }
        Some(b'{') => {
            let entries: BTreeMap<Arc<str>, &RawValue> = serde_json::from_str(text)?;
            let depth = deeper()?;
            let mut map = BTreeMap::new();
            for (key, value) in entries {
                map.insert(key, parse_nested(value.get(), depth)?);
            }
            Ok(Value::Map(Arc::new(map)))
        }
        _ => match Value::integer(text) {
            Some(integer) => Ok(integer),
            None => serde_json::from_str(text),
        },
    }
}

/// True if the text may hold an integer beyond 64 bits.
pub(crate) fn has_long_integer(text: &str) -> bool {
    let mut digits = 0;
    text.bytes().any(|byte| {
        digits = if byte.is_ascii_digit() { digits + 1 } else { 0 };
        digits == LONG_DIGITS
    })
}

/// Writes a value as compact JSON. Numbers that JSON cannot represent become null.
pub fn to_json(value: &Value) -> String {
    serde_json::to_string(&Plain(value)).expect("keys are text and memory takes every write")
}

/// Serialises a value as JSON with all integers as plain numbers.
pub(crate) struct Plain<T>(pub(crate) T);

impl Serialize for Plain<&Value> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::Int(int) => match i64::try_from(*int) {
                Ok(small) => serializer.serialize_i64(small),
                Err(_) => serializer.serialize_i128(*int),
            },
            Value::BigInt(digits) => RawValue::from_string(digits.to_string())
                .map_err(ser::Error::custom)?
                .serialize(serializer),
            Value::List(items) => Plain(&**items).serialize(serializer),
            Value::Map(entries) => Plain(&**entries).serialize(serializer),
            other => other.serialize(serializer),
        }
    }
}

impl Serialize for Plain<&[Value]> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(Plain))
    }
}

impl Serialize for Plain<&BTreeMap<Arc<str>, Value>> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(key, value)| (&**key, Plain(value))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_of_any_length_come_back_as_they_were() {
        let mask = format!("1{}", "0".repeat(300));
        let long = format!("9{}", "1".repeat(37));
        for text in [
            "18446744073709551615",
            "18446744073709551616",
            "-9223372036854775809",
            &long,
            &mask,
            &format!("-{mask}"),
            &format!(r#"{{"a":[1,[{mask},2.5]],"b":"{mask}","c":{long}}}"#),
        ] {
            assert_eq!(to_json(&from_json(text).unwrap()), text);
        }

        assert_eq!(
            from_json("18446744073709551616").unwrap(),
            Value::Int(1 << 64)
        );
        assert_eq!(
            from_json("0.10000000000000000000").unwrap(),
            Value::Float(0.1)
        );
        assert_eq!(
            from_json("100000000000000000000.0").unwrap(),
            Value::Float(1e20)
        );
    }

    #[test]
    fn lists_around_a_long_integer_nest_as_deep_as_others() {
        let nest = |depth: usize, inner: &str| {
            format!("{}{inner}{}", "[".repeat(depth), "]".repeat(depth))
        };
        for inner in ["7", "123456789012345678901"] {
            assert!(from_json(&nest(100, inner)).is_ok());
            assert!(from_json(&nest(1_000, inner)).is_err());
        }
    }
}
