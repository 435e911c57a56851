//! The encoding of values as text in an engine.
//!
//! The text is JSON with sorted map keys. Equal values have equal texts, so an engine can compare values by
//! comparing texts. Other programs that write these keys must use the same encoding. An integer beyond 64 bits,
//! which many readers would round, is stored as a map with its digits.

use quipu_node::{KvError, Value};

/// Encodes a value. Refuses values that would not round-trip, such as NaN and infinity, which JSON lacks.
pub(crate) fn encode(value: &Value) -> Result<String, KvError> {
    let refused = || KvError::Refused(format!("{value} cannot be stored without loss").into());
    let text = serde_json::to_string(value).map_err(|_| refused())?;
    match decode(text.as_bytes()) {
        Ok(decoded) if decoded == *value => Ok(text),
        _ => Err(refused()),
    }
}

/// Decodes a stored text. Fails with [`KvError::Malformed`] if it is not JSON.
pub(crate) fn decode(text: &[u8]) -> Result<Value, KvError> {
    serde_json::from_slice(text).map_err(|error| {
        KvError::Malformed(
            format!(
                "the stored value `{}` is not JSON: {error}",
                shortened(text)
            )
            .into(),
        )
    })
}

/// Decodes a stored text that must be a 64-bit integer.
#[cfg(any(
    test,
    feature = "etcd",
    feature = "nats",
    feature = "postgres",
    feature = "redis"
))]
pub(crate) fn decode_int(text: &[u8]) -> Result<i64, KvError> {
    let value = decode(text)?;
    value
        .as_int()
        .and_then(|int| i64::try_from(int).ok())
        .ok_or_else(|| {
            KvError::Malformed(format!("the stored value {value} is not a 64-bit integer").into())
        })
}

/// Adds two integers. Fails with [`KvError::Refused`] on overflow.
pub(crate) fn sum(value: i64, delta: i64) -> Result<i64, KvError> {
    value
        .checked_add(delta)
        .ok_or_else(|| KvError::Refused(format!("{value} + {delta} overflows").into()))
}

/// Returns the first 60 characters of a text, for an error message.
fn shortened(text: &[u8]) -> String {
    String::from_utf8_lossy(text).chars().take(60).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_are_plain_digits() {
        assert_eq!(encode(&Value::from(-7_i64)).unwrap(), "-7");
        assert_eq!(
            encode(&Value::from(u64::MAX)).unwrap(),
            "18446744073709551615"
        );
    }

    #[test]
    fn values_that_do_not_round_trip_are_rejected() {
        for value in [Value::Float(f64::NAN), Value::Float(f64::INFINITY)] {
            assert!(
                matches!(encode(&value), Err(KvError::Refused(_))),
                "{value}"
            );
        }
        let long = Value::Int(i128::MAX);
        assert_eq!(decode(encode(&long).unwrap().as_bytes()), Ok(long));
    }

    #[test]
    fn invalid_json_is_malformed() {
        assert!(matches!(decode(b"{"), Err(KvError::Malformed(_))));
        assert!(matches!(decode(&[0xff; 200]), Err(KvError::Malformed(_))));
        assert!(matches!(decode_int(b"1.0"), Err(KvError::Malformed(_))));
        assert!(matches!(
            decode_int(b"9223372036854775808"),
            Err(KvError::Malformed(_))
        ));
    }

    #[test]
    fn the_order_of_entries_makes_no_difference() {
        let one = Value::map([("a", Value::from(1_i64)), ("b", Value::Null)]);
        let other = Value::map([("b", Value::Null), ("a", Value::from(1_i64))]);
        assert_eq!(encode(&one).unwrap(), encode(&other).unwrap());
    }
}
