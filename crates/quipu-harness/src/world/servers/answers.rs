//! Translates Redis replies and errors into the harness's `Reply`.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_maelstrom::ReplyShape;
use quipu_node::{Answer as Found, ErrorKind, Reply, Value};
use redis::{FromRedisValue, RedisError, Value as Answer};

use crate::history::ReplyError;

/// Translates the answer to a command. Acknowledgements do not name the changes that were made and removed.
pub(super) fn reply(shape: ReplyShape, answer: Answer) -> Result<Reply, ReplyError> {
    match shape {
        ReplyShape::Echo => from(answer).map(|text: String| Reply::Echo(Value::text(text))),
        ReplyShape::Generate => from(answer).map(|id: i64| Reply::Id(id.into())),
        ReplyShape::Topology => Ok(Reply::TopologyOk),
        ReplyShape::Broadcast => from(answer).map(|_: i64| Reply::BroadcastOk),
        ReplyShape::Add | ReplyShape::Changed(_) => from(answer).map(|_: i64| Reply::AddOk),
        ReplyShape::ReadCounter => {
            from(answer).map(|value: Option<i64>| Reply::Counter(value.unwrap_or_default().into()))
        }
        ReplyShape::ReadElements => from(answer).map(|all| Reply::Elements(elements(all))),
        ReplyShape::ReadMessages => from(answer).map(|all| Reply::Messages(elements(all))),
        // A product with quantity 0 is not in the cart.
        ReplyShape::ReadLines => from(answer).map(|lines: BTreeMap<String, u64>| {
            let lines = lines.into_iter().filter(|(_, quantity)| *quantity > 0);
            Reply::Lines(Arc::new(
                lines
                    .map(|(product, quantity)| (product.into(), quantity))
                    .collect(),
            ))
        }),
        ReplyShape::ReadKey => value(answer).map(|value| Reply::Kv(Found::Value(value))),
        other => Err(ReplyError::UnsupportedShape(other)),
    }
}

/// Translates an answer that may be null: a number, a text, or an array whose last part is the value. `BRPOP`
/// returns the key before the job, and a transaction that takes a lock returns the result of `SET` before the
/// fencing token. Null as the first part means failure.
pub(super) fn value(answer: Answer) -> Result<Value, ReplyError> {
    match answer {
        Answer::Nil => Ok(Value::Null),
        Answer::Array(parts) if parts.first() == Some(&Answer::Nil) => Ok(Value::Null),
        Answer::Array(mut parts) => parts.pop().map_or(Ok(Value::Null), value),
        answer => from(answer).map(element),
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

/// Translates an error. An error without a code does not come from the server: the connection broke, or timed out.
pub(super) fn failure(error: &RedisError) -> Reply {
    let kind = match error.code() {
        Some(code) if DEFINITE_ERRORS.contains(&code) => ErrorKind::TemporarilyUnavailable,
        Some(_) => ErrorKind::Crash,
        None => ErrorKind::Timeout,
    };
    Reply::error(kind, error.to_string())
}

pub(super) fn from<T: FromRedisValue>(answer: Answer) -> Result<T, ReplyError> {
    T::from_redis_value(answer).map_err(|error| ReplyError::WrongType {
        detail: error.to_string(),
    })
}

pub(super) fn elements(all: Vec<String>) -> Arc<[Value]> {
    all.into_iter().map(element).collect()
}

fn element(text: String) -> Value {
    text.parse::<i64>()
        .map_or_else(|_| Value::text(text), Value::from)
}
