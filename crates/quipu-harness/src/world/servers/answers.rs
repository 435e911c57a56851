//! Translates Redis replies and errors into the harness's `Reply`.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_maelstrom::ReplyShape;
use quipu_node::{Answer as KvAnswer, ErrorKind, Reply, Value};
use redis::{FromRedisValue, RedisError, Value as RedisValue};

use crate::history::ReplyError;

/// Converts the answer to a command into a reply of the given shape. A change is acknowledged with a plain `AddOk`,
/// because Redis has nothing like the lists `added` and `removed` of a node's reply.
pub(super) fn to_reply(shape: ReplyShape, answer: RedisValue) -> Result<Reply, ReplyError> {
    match shape {
        ReplyShape::Echo => convert(answer).map(|text: String| Reply::Echo(Value::text(text))),
        ReplyShape::Generate => convert(answer).map(|id: i64| Reply::Id(id.into())),
        ReplyShape::Topology => Ok(Reply::TopologyOk),
        ReplyShape::Broadcast => convert(answer).map(|_: i64| Reply::BroadcastOk),
        ReplyShape::Add | ReplyShape::Changed(_) => convert(answer).map(|_: i64| Reply::AddOk),
        ReplyShape::ReadCounter => convert(answer)
            .map(|value: Option<i64>| Reply::Counter(value.unwrap_or_default().into())),
        ReplyShape::ReadElements => convert(answer).map(|all| Reply::Elements(elements(all))),
        ReplyShape::ReadMessages => convert(answer).map(|all| Reply::Messages(elements(all))),
        // A product with quantity 0 is not in the cart.
        ReplyShape::ReadLines => convert(answer).map(|lines: BTreeMap<String, u64>| {
            let lines = lines.into_iter().filter(|(_, quantity)| *quantity > 0);
            Reply::Lines(Arc::new(
                lines
                    .map(|(product, quantity)| (product.into(), quantity))
                    .collect(),
            ))
        }),
        ReplyShape::ReadKey => to_value(answer).map(|value| Reply::Kv(KvAnswer::Value(value))),
        other => Err(ReplyError::UnsupportedShape(other)),
    }
}

/// Converts an answer that holds at most one value: null, a number, a text, or an array whose last item is the value.
///
/// `BRPOP` returns the key before the job, and a transaction that takes a lock returns the result of `SET` before the
/// fencing token. An array that begins with null means that `SET` failed, and yields null.
pub(super) fn to_value(answer: RedisValue) -> Result<Value, ReplyError> {
    match answer {
        RedisValue::Nil => Ok(Value::Null),
        RedisValue::Array(parts) if parts.first() == Some(&RedisValue::Nil) => Ok(Value::Null),
        RedisValue::Array(mut parts) => parts.pop().map_or(Ok(Value::Null), to_value),
        answer => convert(answer).map(element),
    }
}

/// Error codes with which a server refuses a command before executing it. After any other error, the command may have
/// been executed.
const DEFINITE_ERRORS: [&str; 15] = [
    "ASK",
    "BUSY",
    "CLUSTERDOWN",
    "EXECABORT",
    "LOADING",
    "MASTERDOWN",
    "MISCONF",
    "MOVED",
    "NOAUTH",
    "NOPERM",
    "NOREPLICAS",
    "OOM",
    "READONLY",
    "TRYAGAIN",
    "WRONGTYPE",
];

/// Converts an error into an error reply. An error without a code does not come from the server: the connection broke,
/// or timed out.
pub(super) fn error_reply(error: &RedisError) -> Reply {
    let kind = match error.code() {
        Some(code) if DEFINITE_ERRORS.contains(&code) => ErrorKind::TemporarilyUnavailable,
        Some(_) => ErrorKind::Crash,
        None => ErrorKind::Timeout,
    };
    Reply::error(kind, error.to_string())
}

/// Converts an answer to `T` by the lenient rules of the `redis` crate: numbers and strings convert into each other.
pub(super) fn convert<T: FromRedisValue>(answer: RedisValue) -> Result<T, ReplyError> {
    T::from_redis_value(answer).map_err(|error| ReplyError::WrongType {
        detail: error.to_string(),
    })
}

pub(super) fn elements(all: Vec<String>) -> Arc<[Value]> {
    all.into_iter().map(element).collect()
}

/// Parses a text as an integer if possible, because Redis returns numbers as strings.
fn element(text: String) -> Value {
    text.parse::<i64>()
        .map_or_else(|_| Value::text(text), Value::from)
}
