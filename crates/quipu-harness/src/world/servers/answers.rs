//! Translates the answers and errors of servers into replies.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_maelstrom::ReplyShape;
use quipu_node::{Answer as Found, ErrorKind, Reply, Value};
use redis::{FromRedisValue, RedisError, Value as Answer};

/// Translates the answer to a command. Acknowledgements do not name the changes that were made and removed.
pub(super) fn reply(shape: ReplyShape, answer: Answer) -> Result<Reply, String> {
    let read = match shape {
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
        other => Err(format!("no command is answered with {other:?}")),
    };
    read.map_err(|problem| format!("an answer of the wrong form: {problem}"))
}

/// Translates an answer that may be null: a number, a text, or the parts of one. `BRPOP` returns the key before the job, and
/// a transaction that takes a lock its answer before the number of the holder. Null as the first part means failure.
pub(super) fn value(answer: Answer) -> Result<Value, String> {
    match answer {
        Answer::Nil => Ok(Value::Null),
        Answer::Array(parts) if parts.first() == Some(&Answer::Nil) => Ok(Value::Null),
        Answer::Array(mut parts) => parts.pop().map_or(Ok(Value::Null), value),
        answer => from(answer).map(element),
    }
}

/// Error codes with which a server refuses a command before executing it. After any other error, the command may have
/// been executed.
const REFUSALS: [&str; 15] = [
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

/// Translates an error. An error without a code does not come from the server: the connection broke, or the time was
/// up.
pub(super) fn failure(error: &RedisError) -> Reply {
    let kind = match error.code() {
        Some(code) if REFUSALS.contains(&code) => ErrorKind::TemporarilyUnavailable,
        Some(_) => ErrorKind::Crash,
        None => ErrorKind::Timeout,
    };
    Reply::error(kind, error.to_string())
}

pub(super) fn from<T: FromRedisValue>(answer: Answer) -> Result<T, String> {
    T::from_redis_value(answer).map_err(|error| error.to_string())
}

pub(super) fn elements(all: Vec<String>) -> Arc<[Value]> {
    all.into_iter().map(element).collect()
}

fn element(text: String) -> Value {
    text.parse::<i64>()
        .map_or_else(|_| Value::text(text), Value::from)
}
