//! The text with which Maelstrom's stores refuse a swap. Programs parse it, for example to learn the current value.
//!
//! Maelstrom prints values with Clojure's `pr-str`. It lists the fields of an object in the order of their arrival, or
//! of their hashes. A [`Value`] keeps neither, so they are sorted here.

use std::fmt::{self, Write};

use quipu_node::{KvRequest, Service, Value};

/// A swap that has found another value than the expected one. It displays as the text of Maelstrom's error 22.
#[derive(Clone, Debug, PartialEq)]
pub struct RefusedSwap {
    service: Service,
    found: Value,
    expected: Value,
}

impl RefusedSwap {
    /// The refusal of a request on a state in which its key holds `held`. `None` unless it is a swap from another value.
    pub fn of(service: Service, request: &KvRequest, held: Option<&Value>) -> Option<Box<Self>> {
        let KvRequest::CompareAndSwap { from, .. } = request else {
            return None;
        };
        let found = held.filter(|held| *held != from)?;
        Some(Box::new(Self {
            service,
            found: found.clone(),
            expected: from.clone(),
        }))
    }
}

impl fmt::Display for RefusedSwap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "current value {} is not ", Clojure(&self.found))?;
        // `lww-kv` prints the expected value with `str`.
        match (self.service, &self.expected) {
            (Service::LwwKv, Value::Null) => Ok(()),
            (Service::LwwKv, Value::Text(text)) => f.write_str(text),
            (_, expected) => Clojure(expected).fmt(f),
        }
    }
}

/// Displays a value as `pr-str` does.
struct Clojure<'a>(&'a Value);

impl fmt::Display for Clojure<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Value::Null => f.write_str("nil"),
            Value::Bool(_) | Value::Int(_) | Value::BigInt(_) => self.0.fmt(f),
            Value::Float(float) => write_double(f, *float),
            Value::Text(text) => write_string(f, text),
            Value::List(items) => {
                f.write_char('[')?;
                for (index, item) in items.iter().enumerate() {
                    let separator = if index == 0 { "" } else { " " };
                    write!(f, "{separator}{}", Clojure(item))?;
                }
                f.write_char(']')
            }
            Value::Map(fields) => {
                f.write_char('{')?;
                for (index, (name, value)) in fields.iter().enumerate() {
                    f.write_str(if index == 0 { "" } else { ", " })?;
                    write_string(f, name)?;
                    write!(f, " {}", Clojure(value))?;
                }
                f.write_char('}')
            }
        }
    }
}

fn write_string(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    f.write_char('"')?;
    for character in text.chars() {
        match character {
            '"' | '\\' | '\n' | '\r' | '\t' => write!(f, "{}", character.escape_default())?,
            '\u{8}' => f.write_str("\\b")?,
            '\u{c}' => f.write_str("\\f")?,
            _ => f.write_char(character)?,
        }
    }
    f.write_char('"')
}

/// Writes a number as Java does: always with a fraction, and with an exponent outside of 0.001 to 10,000,000.
fn write_double(f: &mut fmt::Formatter<'_>, float: f64) -> fmt::Result {
    if float == 0.0 || (1e-3..1e7).contains(&float.abs()) {
        return write!(f, "{float:?}");
    }
    let text = format!("{float:E}");
    if text.contains('.') {
        f.write_str(&text)
    } else {
        f.write_str(&text.replace('E', ".0E"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(service: Service, found: &Value, from: Value) -> Option<String> {
        let request = KvRequest::CompareAndSwap {
            key: "sum".into(),
            from,
            to: Value::Null,
            create_if_not_exists: false,
        };
        RefusedSwap::of(service, &request, Some(found)).map(|refusal| refusal.to_string())
    }

    #[test]
    fn values_are_printed_as_in_clojure() {
        let list = Value::List([Value::Int(-1), Value::Null, "a".into()].into());
        let map = Value::map([("a", Value::Bool(true)), ("b", list)]);
        for (found, printed) in [
            (Value::Int(8), "8"),
            ("a\"\\\n'ä".into(), r#""a\"\\\n'ä""#),
            (map, r#"{"a" true, "b" [-1 nil "a"]}"#),
            (Value::Float(2.0), "2.0"),
            (Value::Float(1e7), "1.0E7"),
            (Value::Float(-0.000_25), "-2.5E-4"),
        ] {
            let expected = format!("current value {printed} is not 0");
            assert_eq!(text(Service::SeqKv, &found, Value::Int(0)), Some(expected));
            assert_eq!(text(Service::SeqKv, &found, found.clone()), None);
        }
    }

    #[test]
    fn only_the_last_writer_wins_store_prints_the_expected_value_without_quotes() {
        let refusal = |service, from| text(service, &"a".into(), from).unwrap();
        assert!(refusal(Service::LinKv, "b".into()).ends_with(r#" "a" is not "b""#));
        assert!(refusal(Service::LwwKv, "b".into()).ends_with(r#" "a" is not b"#));
        assert!(refusal(Service::LinKv, Value::Null).ends_with(" is not nil"));
        assert!(refusal(Service::LwwKv, Value::Null).ends_with(" is not "));
    }
}
