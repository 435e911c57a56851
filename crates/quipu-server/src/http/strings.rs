//! `/v1/strings`.

use axum::http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::call::Call;
use super::endpoint::{Done, Endpoint, Json, Nothing};
use super::problem::Problem;
use super::reply::Reply;
use super::value::Text;

/// A string.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct New {
    value: Text,
    /// The time in seconds after which the key is removed. By default it stays.
    seconds: Option<u64>,
}

/// The value of a string or of a field.
#[derive(Serialize, JsonSchema)]
pub(super) struct Shown {
    value: Text,
}

pub(super) fn endpoints() -> [Endpoint; 3] {
    const PATH: &str = "/v1/strings/{key}";
    [
        Endpoint::new(Method::GET, PATH, "Read a string.", read),
        Endpoint::new(Method::PUT, PATH, "Write a string.", write),
        Endpoint::command(Method::DELETE, PATH, "Remove a string.", "DEL"),
    ]
}

async fn read(call: Call, _: Nothing) -> Result<Json<Shown>, Problem> {
    shown(call.run(&[b"GET", call.key()]).await?, "key")
}

/// Shows what was read, which is `what`.
pub(super) fn shown(reply: Reply, what: &str) -> Result<Json<Shown>, Problem> {
    match reply {
        Reply::Text(value) => Ok(Json(Shown { value })),
        _ => Err(Problem::missing(what)),
    }
}

async fn write(call: Call, new: New) -> Result<Done, Problem> {
    let seconds = new.seconds.map(|seconds| seconds.to_string());
    let mut args = vec![b"SET", call.key(), &new.value.0];
    if let Some(seconds) = &seconds {
        args.extend([&b"EX"[..], seconds.as_bytes()]);
    }
    call.run(&args).await.map(|_| Done)
}
