//! `/v1/sets`.

use axum::http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::call::Call;
use super::endpoint::{Done, Endpoint, Json, Nothing};
use super::problem::Problem;
use super::reply::Reply;
use super::value::Text;

/// Members of a set.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Members {
    members: Vec<Text>,
}

/// The answer whether something is in a set.
#[derive(Serialize, JsonSchema)]
pub(super) struct Contained {
    contained: bool,
}

pub(super) fn endpoints() -> [Endpoint; 6] {
    const SET: &str = "/v1/sets/{key}";
    const MEMBER: &str = "/v1/sets/{key}/{member}";
    [
        Endpoint::new(Method::GET, SET, "Read all members of a set, such as a cart.", read),
        Endpoint::new(Method::POST, SET, "Add members to a set.", add),
        Endpoint::command(Method::DELETE, SET, "Remove a set.", "DEL"),
        Endpoint::new(Method::GET, MEMBER, "Check whether a set has a member.", ask),
        Endpoint::command(Method::PUT, MEMBER, "Add a member.", "SADD"),
        Endpoint::command(Method::DELETE, MEMBER, "Remove a member.", "SREM"),
    ]
}

async fn read(call: Call, _: Nothing) -> Result<Json<Members>, Problem> {
    let members = call.run(&[b"SMEMBERS", call.key()]).await?.parts();
    Ok(Json(Members { members: members.into_iter().filter_map(Reply::text).collect() }))
}

async fn add(call: Call, Members { members }: Members) -> Result<Done, Problem> {
    if members.is_empty() {
        return Ok(Done);
    }
    let mut args = vec![b"SADD", call.key()];
    args.extend(members.iter().map(|member| &member.0[..]));
    call.run(&args).await.map(|_| Done)
}

async fn ask(call: Call, _: Nothing) -> Result<Json<Contained>, Problem> {
    let reply = call.run(&[b"SISMEMBER", call.key(), call.member()]).await?;
    Ok(Json(Contained { contained: reply == Reply::Integer(1) }))
}
