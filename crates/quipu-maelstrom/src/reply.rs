//! Replies to clients: written by a node, and checked by a harness.
//!
//! Maelstrom accepts a reply only if its body has exactly the documented keys with values of the documented types, and
//! optionally an integer `msg_id`. Otherwise the operation counts as indeterminate. [`check_reply`] applies these rules
//! and explains what is wrong. Bodies of errors may have more keys.

use std::fmt;
use std::sync::Arc;

use quipu_node::{ErrorKind, Reply, Value};

use crate::codes::kind_of_code;
use crate::fields::Fields;
use crate::message::{Body, body_text};
use crate::reply_shape::{ReplyShape, parts};
use crate::value::{Plain, to_json};

/// Appends the body of a reply with exactly the documented keys.
///
/// # Errors
/// The reply contains a value that JSON cannot represent. The caller must then remove the partial output.
pub fn encode_reply(
    reply: &Reply,
    in_reply_to: i64,
    out: &mut Vec<u8>,
) -> Result<(), serde_json::Error> {
    let (kind, fields) = parts(reply);
    write_body(kind, ("in_reply_to", in_reply_to), fields, out)
}

/// Appends a body: its type, `id` under `id_key` (`msg_id` or `in_reply_to`), and the other fields.
pub(crate) fn write_body(
    kind: &str,
    (id_key, id): (&str, i64),
    fields: Vec<(&str, Value)>,
    out: &mut Vec<u8>,
) -> Result<(), serde_json::Error> {
    out.extend_from_slice(b"{\"type\":");
    serde_json::to_writer(&mut *out, kind)?;
    for (name, value) in [(id_key, id.into())].into_iter().chain(fields) {
        out.push(b',');
        serde_json::to_writer(&mut *out, name)?;
        out.push(b':');
        serde_json::to_writer(&mut *out, &Plain(&value))?;
    }
    out.push(b'}');
    Ok(())
}

/// Returns true for the keys that the protocol itself uses in a body.
pub(crate) fn is_reserved(key: &str) -> bool {
    matches!(key, "type" | "msg_id" | "in_reply_to")
}

/// The number of the request that a body answers, if it has one, even if the rest of the body cannot be read.
pub fn in_reply_to(body: &str) -> Option<i64> {
    Fields::salvage(body, "in_reply_to")
}

/// A reply whose body does not have the documented shape.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MalformedReply {
    /// The documented shape.
    pub expected: String,
    /// The actual body, as compact JSON.
    pub got: String,
    /// The difference.
    pub why: String,
}

impl fmt::Display for MalformedReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}: expected {}, got {}",
            self.why, self.expected, self.got
        )
    }
}

impl std::error::Error for MalformedReply {}

/// Checks the body of a reply against `shape`, and decodes it. An error body is valid for every shape.
///
/// `null` counts as the empty list, as in Maelstrom. An error with a code that Maelstrom lacks comes back as
/// [`ErrorKind::Crash`], which is also indefinite, with the code in its text. `init_ok` comes back as
/// [`Reply::Custom`], and so does a log reply with offsets that [`quipu_node::LogReply`] cannot hold, such as negative
/// ones. In `init_ok`, only the type is checked.
pub fn check_reply(shape: ReplyShape, body: &Body) -> Result<Reply, MalformedReply> {
    let malformed = |why: String| MalformedReply {
        expected: shape.to_string(),
        got: body_text(body.clone()),
        why,
    };

    match body.get("type") {
        Some(Value::Text(got)) if &**got == "error" => {
            return match body.get("code") {
                Some(code) if is_integer(code) => Ok(error_reply(code, body)),
                Some(_) => Err(malformed("`code` of the error is not an integer".into())),
                None => Err(malformed("`code` of the error is missing".into())),
            };
        }
        Some(Value::Text(got)) if &**got == shape.kind() => {}
        Some(other) => {
            let got = to_json(other);
            return Err(malformed(format!(
                "the type is {got} instead of \"{}\"",
                shape.kind()
            )));
        }
        None => return Err(malformed("`type` is missing".into())),
    }

    if shape == ReplyShape::Init {
        return Ok(Reply::Custom {
            kind: shape.kind().into(),
            fields: Value::Map(Arc::new(body.clone())),
        });
    }

    // Every key must be documented, or be `type`, `msg_id` or `in_reply_to`.
    let fields = shape.fields();
    for (key, value) in body {
        if !is_reserved(key) && fields.iter().all(|(name, _)| *name != &**key) {
            return Err(malformed(format!("extra key `{key}`")));
        }
        if matches!(&**key, "msg_id" | "in_reply_to") && !is_integer(value) {
            return Err(malformed(format!("`{key}` is not an integer")));
        }
    }

    // Every documented field must be present, with the right type.
    let mut values = Vec::new();
    for (name, content) in fields {
        match body.get(*name) {
            None => return Err(malformed(format!("`{name}` is missing"))),
            Some(value) if !content.fits(value) => {
                return Err(malformed(format!(
                    "`{name}` is not of the right type ({content})"
                )));
            }
            Some(value) => values.push(value),
        }
    }

    shape
        .decode(&values)
        .ok_or_else(|| malformed("not of the documented form".into()))
}

fn is_integer(value: &Value) -> bool {
    matches!(value, Value::Int(_) | Value::BigInt(_))
}

/// Converts the body of an error, whose `code` is an integer.
fn error_reply(code: &Value, body: &Body) -> Reply {
    let text = body
        .get("text")
        .and_then(Value::as_text)
        .unwrap_or_default();
    let known = code
        .as_int()
        .and_then(|code| kind_of_code(i64::try_from(code).ok()?));

    match known {
        Some(kind) => Reply::error(kind, text),
        None => Reply::error(ErrorKind::Crash, format!("code {code}: {text}")),
    }
}
