//! RPCs to the key-value services and their answers, on both sides of the wire.

use std::sync::Arc;

use quipu_node::{Answer, ErrorKind, KvError, KvRequest, Reply, Service, Value};

use crate::codes::kind_of_code;
use crate::fields::Fields;
use crate::message::Body;
use crate::reply::write_body;
use crate::reply_shape::parts;

/// Appends the body of an RPC to a service.
///
/// # Errors
/// The RPC contains a value that JSON cannot represent. The caller must then remove the partial output.
pub fn encode_kv_request(
    request: &KvRequest,
    msg_id: i64,
    out: &mut Vec<u8>,
) -> Result<(), serde_json::Error> {
    write_body(request.kind(), ("msg_id", msg_id), kv_fields(request), out)
}

/// The fields of an RPC, without `type`, `msg_id` and `in_reply_to`.
pub(crate) fn kv_fields(request: &KvRequest) -> Vec<(&'static str, Value)> {
    match request {
        KvRequest::Read { key } => vec![("key", key.clone())],
        KvRequest::Write { key, value } => vec![("key", key.clone()), ("value", value.clone())],
        KvRequest::CompareAndSwap {
            key,
            from,
            to,
            create_if_not_exists,
        } => {
            let mut fields = vec![
                ("key", key.clone()),
                ("from", from.clone()),
                ("to", to.clone()),
            ];
            if *create_if_not_exists {
                fields.push(("create_if_not_exists", Value::Bool(true)));
            }
            fields
        }
        KvRequest::Timestamp => vec![],
    }
}

/// Reads a service's answer and the number of its request. Returns `None` if the body has no such number.
///
/// Errors 20 and 22 have types of their own. Any other definite error is [`KvError::Refused`], because the operation
/// did not happen; any other indefinite one is [`KvError::Unknown`]. A body of another shape is
/// [`KvError::Malformed`].
pub fn decode_answer(body: &str) -> Option<(i64, Result<Answer, KvError>)> {
    match Fields::parse(body) {
        Ok(mut fields) => Some((fields.in_reply_to?, parse_answer(&mut fields))),
        Err(error) => {
            let in_reply_to = Fields::salvage(body, "in_reply_to")?;
            Some((
                in_reply_to,
                Err(KvError::Malformed(error.to_string().into())),
            ))
        }
    }
}

fn parse_answer(fields: &mut Fields<'_>) -> Result<Answer, KvError> {
    match fields.kind() {
        "read_ok" => match fields.take("value") {
            Some(value) => Ok(Answer::Value(value)),
            None => Err(malformed("`read_ok` without a `value`")),
        },
        "write_ok" => Ok(Answer::Written),
        "cas_ok" => Ok(Answer::Swapped),
        "ts_ok" => {
            let timestamp = fields
                .take("ts")
                .and_then(|ts| u64::try_from(ts.as_int()?).ok());
            timestamp
                .map(Answer::Timestamp)
                .ok_or_else(|| malformed("`ts_ok` without an integer `ts`"))
        }
        "error" => Err(parse_error(fields)),
        "" => Err(malformed("an answer without a `type`")),
        other => Err(malformed(format!(
            "an answer of the unknown type `{other}`"
        ))),
    }
}

fn parse_error(fields: &mut Fields<'_>) -> KvError {
    let code = fields
        .take("code")
        .and_then(|code| i64::try_from(code.as_int()?).ok());
    let Some(code) = code else {
        return malformed("an error without an integer `code`");
    };

    let text = match fields.take("text") {
        Some(Value::Text(text)) => text,
        _ => Arc::from(format!("error {code}")),
    };

    match kind_of_code(code) {
        Some(ErrorKind::KeyDoesNotExist) => KvError::KeyDoesNotExist,
        Some(ErrorKind::PreconditionFailed) => KvError::PreconditionFailed,
        Some(kind) if kind.is_definite() => KvError::Refused(text),
        _ => KvError::Unknown(text),
    }
}

fn malformed(why: impl Into<Arc<str>>) -> KvError {
    KvError::Malformed(why.into())
}

/// Reads an RPC as a service does. Returns `None` if the service does not support the type; it then sends no answer.
///
/// A missing field counts as null, and `create_if_not_exists` as true unless it is null or false, as in Maelstrom.
pub fn decode_kv_request(service: Service, body: &Body) -> Option<KvRequest> {
    let field = |name: &str| body.get(name).cloned().unwrap_or(Value::Null);
    match (service, body.get("type")?.as_text()?) {
        (Service::LinTso, "ts") => Some(KvRequest::Timestamp),
        (Service::LinTso, _) => None,
        (_, "read") => Some(KvRequest::Read { key: field("key") }),
        (_, "write") => Some(KvRequest::Write {
            key: field("key"),
            value: field("value"),
        }),
        (_, "cas") => Some(KvRequest::CompareAndSwap {
            key: field("key"),
            from: field("from"),
            to: field("to"),
            create_if_not_exists: !matches!(
                body.get("create_if_not_exists"),
                None | Some(Value::Null | Value::Bool(false))
            ),
        }),
        _ => None,
    }
}

/// The body of a service's answer. `in_reply_to` is the request's `msg_id`, unchanged, or null if it had none.
pub fn encode_answer(answer: &Result<Answer, KvError>, in_reply_to: &Value) -> Body {
    let reply = match answer {
        Ok(answer) => Reply::Kv(answer.clone()),
        Err(error) => Reply::error(error.kind(), error.text()),
    };

    let (kind, fields) = parts(&reply);
    let reserved = [("type", kind.into()), ("in_reply_to", in_reply_to.clone())];
    fields
        .into_iter()
        .chain(reserved)
        .map(|(key, value)| (key.into(), value))
        .collect()
}
