//! `/v1/hashes`.

use axum::http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::call::Call;
use super::counters::{Addition, Total};
use super::endpoint::{Done, Endpoint, Json, Nothing};
use super::problem::Problem;
use super::strings::{Shown, shown};
use super::value::{Object, Text};

/// Fields of a hash.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Fields {
    fields: Object<Text>,
}

/// A value.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct New {
    value: Text,
}

pub(super) fn endpoints() -> [Endpoint; 7] {
    const HASH: &str = "/v1/hashes/{key}";
    const FIELD: &str = "/v1/hashes/{key}/{field}";
    [
        Endpoint::new(Method::GET, HASH, "Read all fields of a hash.", read),
        Endpoint::new(Method::PATCH, HASH, "Write some fields of a hash. Other fields are unchanged.", write),
        Endpoint::command(Method::DELETE, HASH, "Remove a hash.", "DEL"),
        Endpoint::new(Method::GET, FIELD, "Read a field.", read_field),
        Endpoint::new(Method::PUT, FIELD, "Write a field.", write_field),
        Endpoint::new(
            Method::POST,
            FIELD,
            "Increment a field. Concurrent increments at different sites all count.",
            add,
        ),
        Endpoint::command(Method::DELETE, FIELD, "Remove a field.", "HDEL"),
    ]
}

async fn read(call: Call, _: Nothing) -> Result<Json<Fields>, Problem> {
    let pairs = call.run(&[b"HGETALL", call.key()]).await?.pairs();
    let texts = pairs.into_iter().filter_map(|(name, value)| Some((name, value.text()?)));
    Ok(Json(Fields { fields: Object(texts.collect()) }))
}

async fn write(call: Call, Fields { fields }: Fields) -> Result<Done, Problem> {
    if fields.0.is_empty() {
        return Ok(Done);
    }
    let mut args = vec![b"HSET", call.key()];
    args.extend(fields.0.iter().flat_map(|(name, value)| [&name.0[..], &value.0]));
    call.run(&args).await.map(|_| Done)
}

async fn read_field(call: Call, _: Nothing) -> Result<Json<Shown>, Problem> {
    shown(call.run(&[b"HGET", call.key(), call.member()]).await?, "field")
}

async fn write_field(call: Call, new: New) -> Result<Done, Problem> {
    call.run(&[b"HSET", call.key(), call.member(), &new.value.0]).await.map(|_| Done)
}

async fn add(call: Call, input: Addition) -> Result<Json<Total>, Problem> {
    call.refuse_id()?;
    call.add(&["HINCRBY", "HINCRBYFLOAT"], &[call.key(), call.member()], input).await
}
