//! Messages as a harness sees them: one JSON object per line, checked as strictly as by Maelstrom.
//!
//! A node sends exactly `src`, `dest` and `body`, and optionally an integer `id`. Anything else is a [`LineError`]
//! with the reason. Bodies are not checked here; see [`crate::check_reply`].

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use quipu_node::Value;
use serde_json::value::RawValue;

use crate::fields::Text;
use crate::value::{from_json, to_json};

/// The fields of a body.
pub type Body = BTreeMap<Arc<str>, Value>;

/// The reason why a text is not the body of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BodyError {
    /// The JSON parser rejected the text.
    Json {
        /// The parser's error message, without a position.
        message: String,
    },
    /// The text is JSON, but not an object.
    NotAnObject {
        /// The type of the value, such as `an array`.
        found: &'static str,
    },
}

impl BodyError {
    pub(crate) fn json(error: &serde_json::Error) -> Self {
        Self::Json {
            message: describe_json_error(error),
        }
    }
}

impl fmt::Display for BodyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Json { message } => f.write_str(message),
            Self::NotAnObject { found } => write!(f, "{found} instead of an object"),
        }
    }
}

impl std::error::Error for BodyError {}

/// Reads the body of a message.
///
/// # Errors
/// Fails if the text is not a JSON object.
pub fn decode_body(text: &str) -> Result<Body, BodyError> {
    match from_json(text).map_err(|error| BodyError::json(&error))? {
        Value::Map(fields) => Ok(Arc::unwrap_or_clone(fields)),
        other => Err(BodyError::NotAnObject {
            found: type_name(&other),
        }),
    }
}

/// A body as compact JSON.
pub fn body_text(body: Body) -> String {
    to_json(&Value::Map(Arc::new(body)))
}

/// A message on the network.
#[derive(Clone, Debug, PartialEq)]
pub struct Message {
    /// The line's `id`, if it has one that fits into 64 bits. A harness ignores a node's `id` and assigns its own.
    pub id: Option<i64>,
    /// The sender's name.
    pub src: Arc<str>,
    /// The receiver's name.
    pub dest: Arc<str>,
    /// The content.
    pub body: Body,
}

/// The reason why a line is not a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LineError {
    /// There is nothing on the line.
    Empty,
    /// The line is not JSON.
    NotJson {
        /// The position of the syntax error, in bytes from 1.
        column: usize,
        /// The parser's error message.
        why: String,
    },
    /// The line is JSON, but not an object.
    NotAnObject {
        /// The JSON type of the line.
        got: &'static str,
    },
    /// A field that every message has is missing.
    Missing {
        /// The name of the field.
        field: &'static str,
    },
    /// A top-level key that no message has.
    ExtraKey {
        /// The name of the key.
        key: String,
    },
    /// A field is of the wrong type.
    WrongType {
        /// The name of the field.
        field: &'static str,
        /// The expected type.
        expected: &'static str,
        /// The actual type.
        got: &'static str,
    },
}

impl fmt::Display for LineError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Empty => f.write_str("an empty line"),
            Self::NotJson { column, why } => write!(f, "not JSON at column {column}: {why}"),
            Self::NotAnObject { got } => write!(f, "{got} instead of a message object"),
            Self::Missing { field } => write!(f, "`{field}` is missing"),
            Self::ExtraKey { key } => {
                write!(
                    f,
                    "extra top-level key `{key}` (a message has `src`, `dest` and `body` only)"
                )
            }
            Self::WrongType {
                field,
                expected,
                got,
            } => {
                write!(f, "`{field}` must be {expected}, but it is {got}")
            }
        }
    }
}

impl std::error::Error for LineError {}

/// Reads one line, with or without its line feed, as a message.
///
/// # Errors
/// Returns the first error in the line. The keys are checked in the order `src`, `dest`, `body`, `id`, then the rest.
pub fn parse_line(line: &str) -> Result<Message, LineError> {
    if line.trim().is_empty() {
        return Err(LineError::Empty);
    }

    let not_json = |error: serde_json::Error| LineError::NotJson {
        column: error.column(),
        why: describe_json_error(&error),
    };
    let mut fields = match from_json(line).map_err(not_json)? {
        Value::Map(fields) => Arc::unwrap_or_clone(fields),
        other => {
            return Err(LineError::NotAnObject {
                got: type_name(&other),
            });
        }
    };

    let src = take_text(&mut fields, "src")?;
    let dest = take_text(&mut fields, "dest")?;
    let body = match fields.remove("body") {
        Some(Value::Map(body)) => Arc::unwrap_or_clone(body),
        other => return Err(type_error("body", "an object", other.as_ref())),
    };
    let id = match fields.remove("id") {
        Some(Value::Int(id)) => i64::try_from(id).ok(),
        None | Some(Value::BigInt(_)) => None,
        Some(other) => return Err(type_error("id", "an integer", Some(&other))),
    };

    if let Some(key) = fields.into_keys().next() {
        return Err(LineError::ExtraKey {
            key: key.to_string(),
        });
    }
    Ok(Message {
        id,
        src,
        dest,
        body,
    })
}

/// A message whose body is still text, so that it can be forwarded unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RawMessage<'a> {
    /// The sender's name.
    pub src: Cow<'a, str>,
    /// The receiver's name.
    pub dest: Cow<'a, str>,
    /// The body: one JSON object.
    pub body: Cow<'a, str>,
}

/// Reads one line as strictly as [`parse_line`], but keeps the body as text. Several times as fast.
pub fn parse_raw_line(line: &str) -> Result<RawMessage<'_>, LineError> {
    // Serde also reads a struct from an array of its fields.
    let is_object = line.trim_ascii_start().starts_with('{');
    match serde_json::from_str::<StrictEnvelope<'_>>(line) {
        Ok(envelope) if is_object && envelope.body.get().starts_with('{') => Ok(RawMessage {
            src: envelope.src.0,
            dest: envelope.dest.0,
            body: envelope.body.get().into(),
        }),
        // The slow path finds the exact error. It may also accept the line, because it allows duplicate keys.
        _ => {
            let message = parse_line(line)?;
            Ok(RawMessage {
                src: message.src.to_string().into(),
                dest: message.dest.to_string().into(),
                body: body_text(message.body).into(),
            })
        }
    }
}

/// Appends a value as compact JSON.
fn write_json<T: serde::Serialize + ?Sized>(out: &mut Vec<u8>, value: &T) {
    serde_json::to_writer(out, value).expect("memory takes every write, and the keys are text");
}

/// Appends a message as one line, line feed included. `body` must be one JSON object without line feeds.
pub fn write_raw_line(out: &mut Vec<u8>, id: u64, src: &str, dest: &str, body: &str) {
    out.extend_from_slice(b"{\"id\":");
    write_json(out, &id);
    out.extend_from_slice(b",\"src\":");
    write_json(out, src);
    out.extend_from_slice(b",\"dest\":");
    write_json(out, dest);
    out.extend_from_slice(b",\"body\":");
    out.extend_from_slice(body.as_bytes());
    out.extend_from_slice(b"}\n");
}

/// A well-formed message, for the fast path of [`parse_raw_line`].
#[derive(serde::Deserialize)]
#[serde(deny_unknown_fields)]
struct StrictEnvelope<'a> {
    #[serde(borrow)]
    src: Text<'a>,
    #[serde(borrow)]
    dest: Text<'a>,
    #[serde(borrow)]
    body: &'a RawValue,
    #[serde(default, rename = "id")]
    _id: i64,
}

/// The name of a value's JSON type, for error messages.
fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Float(_) => "a number with a fraction",
        Value::Int(_) | Value::BigInt(_) => "an integer",
        Value::Text(_) => "a string",
        Value::List(_) => "an array",
        Value::Map(_) => "an object",
    }
}

/// The parser's error message without the position that it appends, whose line number is always 1.
fn describe_json_error(error: &serde_json::Error) -> String {
    let text = error.to_string();
    let why = text.split(" at line ").next().unwrap_or(&text);
    // Lines are checked before their strings are decoded, so the escape itself is complete.
    let hint = if why.contains("hex escape") {
        " (half a character: a surrogate without its pair)"
    } else {
        ""
    };
    format!("{why}{hint}")
}

fn take_text(fields: &mut Body, field: &'static str) -> Result<Arc<str>, LineError> {
    match fields.remove(field) {
        Some(Value::Text(text)) => Ok(text),
        other => Err(type_error(field, "a string", other.as_ref())),
    }
}

/// Returns the error for a field that has the wrong type or, if `got` is `None`, is missing.
fn type_error(field: &'static str, expected: &'static str, got: Option<&Value>) -> LineError {
    match got {
        None => LineError::Missing { field },
        Some(value) => LineError::WrongType {
            field,
            expected,
            got: type_name(value),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_parsed_into_its_fields() {
        let line = r#"{"id":7,"src":"n1","dest":"c2","body":{"in_reply_to":1,"type":"add_ok"}}"#;
        let message = parse_line(line).unwrap();
        assert_eq!(
            (message.id, &*message.src, &*message.dest),
            (Some(7), "n1", "c2")
        );
        assert_eq!(
            body_text(message.body),
            r#"{"in_reply_to":1,"type":"add_ok"}"#
        );
        assert_eq!(
            parse_line(r#"{"src":"n1","dest":"c2","body":{}}"#)
                .unwrap()
                .id,
            None
        );
    }

    #[test]
    fn a_raw_body_is_forwarded_unchanged() {
        let body = r#"{"b":1.0,"a":123456789012345678901234567890, "a":"\u00e9"}"#;
        let line = format!(r#"{{"dest":"n\u0032","body":{body},"src":"n1","id":-3}}"#);
        let message = parse_raw_line(&line).unwrap();
        assert_eq!(
            (&*message.src, &*message.dest, &*message.body),
            ("n1", "n2", body)
        );
        let mut written = Vec::new();
        write_raw_line(&mut written, 9, &message.src, &message.dest, &message.body);
        let expected = format!("{{\"id\":9,\"src\":\"n1\",\"dest\":\"n2\",\"body\":{body}}}\n");
        assert_eq!(String::from_utf8(written).unwrap(), expected);
    }

    #[test]
    fn an_invalid_line_has_a_precise_error() {
        let cases = [
            ("", "an empty line"),
            (" \r", "an empty line"),
            ("hello", "not JSON at column 1: expected value"),
            (
                r#"{"src":"n1""#,
                "not JSON at column 11: EOF while parsing an object",
            ),
            (
                r#"{"src":"n1"} x"#,
                "not JSON at column 14: trailing characters",
            ),
            ("[1]", "an array instead of a message object"),
            (r#"["n1","c1",{}]"#, "an array instead of a message object"),
            (
                r#" ["n1","c1",{},7]"#,
                "an array instead of a message object",
            ),
            ("1", "an integer instead of a message object"),
            (r#"{"dest":"c1","body":{}}"#, "`src` is missing"),
            (r#"{"src":"n1","body":{}}"#, "`dest` is missing"),
            (r#"{"src":"n1","dest":"c1"}"#, "`body` is missing"),
            (
                r#"{"src":1,"dest":"c1","body":{}}"#,
                "`src` must be a string, but it is an integer",
            ),
            (
                r#"{"src":"n1","dest":null,"body":{}}"#,
                "`dest` must be a string, but it is null",
            ),
            (
                r#"{"src":"n1","dest":"c1","body":[]}"#,
                "`body` must be an object, but it is an array",
            ),
            (
                r#"{"src":"n1","dest":"c1","body":{},"id":"7"}"#,
                "`id` must be an integer, but it is a string",
            ),
            (
                r#"{"src":"n1","dest":"c1","body":{},"time":3}"#,
                "extra top-level key `time` (a message has `src`, `dest` and `body` only)",
            ),
        ];

        for (line, expected) in cases {
            assert_eq!(
                parse_line(line).unwrap_err().to_string(),
                expected,
                "{line}"
            );
            assert_eq!(
                parse_raw_line(line).unwrap_err().to_string(),
                expected,
                "{line}"
            );
        }
    }
}
