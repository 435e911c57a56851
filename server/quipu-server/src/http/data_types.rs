//! The endpoints of counters, strings, hashes, sets, leaderboards (sorted sets, highest first) and stocks.
//!
//! The names and doc comments of the structs are API: `/openapi.json` and input errors show them.

use axum::http::{Method, StatusCode};
use quipu_store::NOT_INTEGER;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::endpoint::{Done, Endpoint, HttpCall, Json, Nothing};
use super::json::{Number, Object, Reply, Score, Text};
use super::problem::Problem;

const COUNTER: &str = "/v1/counters/{key}";
const STRING: &str = "/v1/strings/{key}";
const HASH: &str = "/v1/hashes/{key}";
const FIELD: &str = "/v1/hashes/{key}/{field}";
const SET: &str = "/v1/sets/{key}";
const MEMBER: &str = "/v1/sets/{key}/{member}";
const BOARD: &str = "/v1/leaderboards/{key}";
const SCORE: &str = "/v1/leaderboards/{key}/{member}";
const STOCK: &str = "/v1/stocks/{key}";

const INCREMENT: &str = "Increment a counter. Concurrent increments at different sites all count. With an \
    Idempotency-Key header, a repeated request counts once.";
const INCREMENT_FIELD: &str =
    "Increment a field. Concurrent increments at different sites all count.";
const INCREMENT_SCORE: &str =
    "Increment a score. Concurrent increments at different sites all count.";
const TAKE: &str = "Sell units of a stock (a bounded, escrow counter). The sites never oversell. With an \
    Idempotency-Key header, a repeated request sells nothing more.";

pub(super) fn endpoints() -> Vec<Endpoint> {
    vec![
        Endpoint::new(
            Method::GET,
            COUNTER,
            "Read a counter. A missing counter reads as 0.",
            read_counter,
        ),
        Endpoint::new(Method::POST, COUNTER, INCREMENT, increment),
        Endpoint::command(Method::DELETE, COUNTER, "Remove a counter.", "DEL"),
        Endpoint::new(Method::GET, STRING, "Read a string.", read_string),
        Endpoint::new(Method::PUT, STRING, "Write a string.", write_string),
        Endpoint::command(Method::DELETE, STRING, "Remove a string.", "DEL"),
        Endpoint::new(Method::GET, HASH, "Read all fields of a hash.", read_hash),
        Endpoint::new(
            Method::PATCH,
            HASH,
            "Write some fields of a hash. Other fields are unchanged.",
            patch,
        ),
        Endpoint::command(Method::DELETE, HASH, "Remove a hash.", "DEL"),
        Endpoint::new(Method::GET, FIELD, "Read a field.", read_field),
        Endpoint::new(Method::PUT, FIELD, "Write a field.", write_field),
        Endpoint::new(Method::POST, FIELD, INCREMENT_FIELD, increment_field),
        Endpoint::command(Method::DELETE, FIELD, "Remove a field.", "HDEL"),
        Endpoint::new(
            Method::GET,
            SET,
            "Read all members of a set, such as a cart.",
            read_set,
        ),
        Endpoint::new(Method::POST, SET, "Add members to a set.", add_members),
        Endpoint::command(Method::DELETE, SET, "Remove a set.", "DEL"),
        Endpoint::new(
            Method::GET,
            MEMBER,
            "Check whether a set has a member.",
            contains,
        ),
        Endpoint::command(Method::PUT, MEMBER, "Add a member.", "SADD"),
        Endpoint::command(Method::DELETE, MEMBER, "Remove a member.", "SREM"),
        Endpoint::new(
            Method::GET,
            BOARD,
            "Read the top of a leaderboard (a sorted set).",
            read_top,
        ),
        Endpoint::command(Method::DELETE, BOARD, "Remove a leaderboard.", "DEL"),
        Endpoint::new(
            Method::GET,
            SCORE,
            "Read the rank and the score of a member.",
            read_score,
        ),
        Endpoint::new(Method::PUT, SCORE, "Write a score.", write_score),
        Endpoint::new(Method::POST, SCORE, INCREMENT_SCORE, increment_score),
        Endpoint::command(Method::DELETE, SCORE, "Remove a member.", "ZREM"),
        Endpoint::new(Method::GET, STOCK, "Read a stock.", read_stock),
        Endpoint::new(
            Method::POST,
            "/v1/stocks/{key}/add",
            "Add units to a stock.",
            add_units,
        ),
        Endpoint::new(Method::POST, "/v1/stocks/{key}/take", TAKE, take_units),
        Endpoint::command(Method::DELETE, STOCK, "Remove a stock.", "DEL"),
    ]
}

/// An addition.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Addition {
    /// The number to add, 1 by default. It can be negative or have decimals.
    by: Option<Number>,
}

/// The value of a counter.
#[derive(Serialize, JsonSchema)]
struct Total {
    value: Number,
}

async fn read_counter(call: HttpCall, _: Nothing) -> Result<Json<Total>, Problem> {
    total(&call.run(&[b"GET", call.key()]).await?)
}

async fn increment(call: HttpCall, input: Addition) -> Result<Json<Total>, Problem> {
    let by = input.by.unwrap_or_else(|| 1.into());
    let Some(id) = call.idempotency_key() else {
        return add(&call, ["INCRBY", "INCRBYFLOAT"], &by).await;
    };
    if !by.is_integer() {
        let detail = "with the header `Idempotency-Key`, only integers can be added";
        return Err(Problem::new(
            StatusCode::BAD_REQUEST,
            detail,
            "send an integer, or omit the header",
        ));
    }
    total(
        &call
            .run_on_path("QUIPU.INCRBY", &[by.as_bytes(), b"ID", id])
            .await?,
    )
}

/// Adds with the command for integers if possible, and otherwise with the one for all numbers.
async fn add(
    call: &HttpCall,
    [integers, decimals]: [&str; 2],
    by: &Number,
) -> Result<Json<Total>, Problem> {
    if by.is_integer() {
        match call.run_on_path(integers, &[by.as_bytes()]).await {
            // The stored value may have decimals, so try the other command.
            Err(problem) if problem.is_not_integer() => {}
            reply => return total(&reply?),
        }
    }
    total(&call.run_on_path(decimals, &[by.as_bytes()]).await?)
}

/// Converts a reply into the value of a counter. A missing key counts as 0.
fn total(reply: &Reply) -> Result<Json<Total>, Problem> {
    let value = if *reply == Reply::Null {
        Some(0.into())
    } else {
        reply.number()
    };
    let value = value.ok_or_else(|| Problem::of_reply(NOT_INTEGER))?;
    Ok(Json(Total { value }))
}

/// A string.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "struct New")]
struct NewString {
    value: Text,
    /// The time in seconds after which the key is removed. By default it stays.
    seconds: Option<u64>,
}

/// The value of a string or of a field.
#[derive(Serialize, JsonSchema)]
struct Shown {
    value: Text,
}

async fn read_string(call: HttpCall, _: Nothing) -> Result<Json<Shown>, Problem> {
    string_response(call.run(&[b"GET", call.key()]).await?, "key")
}

/// Returns the string in a reply. Fails with "no such `what`" if the reply is null.
fn string_response(reply: Reply, what: &str) -> Result<Json<Shown>, Problem> {
    reply
        .text()
        .map(|value| Json(Shown { value }))
        .ok_or_else(|| Problem::missing(what))
}

async fn write_string(call: HttpCall, new: NewString) -> Result<Done, Problem> {
    let seconds = new.seconds.map(|seconds| seconds.to_string());
    let mut args = vec![b"SET", call.key(), &new.value.0];
    if let Some(seconds) = &seconds {
        args.extend([b"EX", seconds.as_bytes()]);
    }
    call.run(&args).await.map(|_| Done)
}

/// Fields of a hash.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Fields {
    fields: Object<Text>,
}

/// A value.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "struct New")]
struct NewField {
    value: Text,
}

async fn read_hash(call: HttpCall, _: Nothing) -> Result<Json<Fields>, Problem> {
    let pairs = call.run(&[b"HGETALL", call.key()]).await?.pairs();
    let texts = pairs
        .into_iter()
        .filter_map(|(name, value)| Some((name, value.text()?)));
    Ok(Json(Fields {
        fields: Object(texts.collect()),
    }))
}

async fn patch(call: HttpCall, Fields { fields }: Fields) -> Result<Done, Problem> {
    if fields.0.is_empty() {
        return Ok(Done);
    }
    let mut args = vec![b"HSET", call.key()];
    args.extend(
        fields
            .0
            .iter()
            .flat_map(|(name, value)| [&name.0[..], &value.0]),
    );
    call.run(&args).await.map(|_| Done)
}

async fn read_field(call: HttpCall, _: Nothing) -> Result<Json<Shown>, Problem> {
    string_response(
        call.run(&[b"HGET", call.key(), call.member()]).await?,
        "field",
    )
}

async fn write_field(call: HttpCall, new: NewField) -> Result<Done, Problem> {
    call.run(&[b"HSET", call.key(), call.member(), &new.value.0])
        .await
        .map(|_| Done)
}

async fn increment_field(call: HttpCall, input: Addition) -> Result<Json<Total>, Problem> {
    call.reject_idempotency_key()?;
    add(
        &call,
        ["HINCRBY", "HINCRBYFLOAT"],
        &input.by.unwrap_or_else(|| 1.into()),
    )
    .await
}

/// Members of a set.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Members {
    members: Vec<Text>,
}

/// The answer whether something is in a set.
#[derive(Serialize, JsonSchema)]
struct Contained {
    contained: bool,
}

async fn read_set(call: HttpCall, _: Nothing) -> Result<Json<Members>, Problem> {
    let members = call.run(&[b"SMEMBERS", call.key()]).await?.parts();
    Ok(Json(Members {
        members: members.into_iter().filter_map(Reply::text).collect(),
    }))
}

async fn add_members(call: HttpCall, Members { members }: Members) -> Result<Done, Problem> {
    if members.is_empty() {
        return Ok(Done);
    }
    let mut args = vec![b"SADD", call.key()];
    args.extend(members.iter().map(|member| &member.0[..]));
    call.run(&args).await.map(|_| Done)
}

async fn contains(call: HttpCall, _: Nothing) -> Result<Json<Contained>, Problem> {
    let reply = call.run(&[b"SISMEMBER", call.key(), call.member()]).await?;
    Ok(Json(Contained {
        contained: reply == Reply::Integer(1),
    }))
}

/// The number of members of a leaderboard that are shown by default.
const TOP: u32 = 10;

/// The part of a leaderboard to show.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct RankRange {
    /// The number of members to show, 10 by default.
    top: Option<u32>,
}

/// The top of a leaderboard.
#[derive(Serialize, JsonSchema)]
struct Top {
    members: Vec<Entry>,
    /// The number of all members.
    total: Number,
}

/// A member with its score.
#[derive(Serialize, JsonSchema)]
pub(super) struct Entry {
    /// The rank. The highest score has 1.
    rank: usize,
    member: Text,
    score: Score,
}

/// A score.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "struct New")]
struct NewScore {
    score: Number,
}

async fn read_top(call: HttpCall, part: RankRange) -> Result<Json<Top>, Problem> {
    let mut members = Vec::new();
    if let Some(last) = part.top.unwrap_or(TOP).checked_sub(1) {
        let last = last.to_string();
        let args: [&[u8]; 5] = [
            b"ZREVRANGE",
            call.key(),
            b"0",
            last.as_bytes(),
            b"WITHSCORES",
        ];
        members = entries(call.run(&args).await?);
    }

    let total = call
        .run(&[b"ZCARD", call.key()])
        .await?
        .number()
        .unwrap_or_else(|| 0.into());
    Ok(Json(Top { members, total }))
}

/// Converts the reply of `ZREVRANGE WITHSCORES` into entries. The range must begin at the highest score.
pub(super) fn entries(reply: Reply) -> Vec<Entry> {
    let entry = |(rank, pair): (usize, Reply)| match &mut pair.parts()[..] {
        [Reply::Text(member), Reply::Double(score)] => Some(Entry {
            rank,
            member: std::mem::take(member),
            score: *score,
        }),
        _ => None,
    };
    (1..).zip(reply.parts()).filter_map(entry).collect()
}

async fn read_score(call: HttpCall, _: Nothing) -> Result<Json<Entry>, Problem> {
    let rank = call.run(&[b"ZREVRANK", call.key(), call.member()]).await?;
    let score = call.run(&[b"ZSCORE", call.key(), call.member()]).await?;
    match (rank, score) {
        (Reply::Integer(before), Reply::Double(score)) => {
            let rank = usize::try_from(before).unwrap_or_default() + 1;
            Ok(Json(Entry {
                rank,
                member: Text(call.member().to_vec()),
                score,
            }))
        }
        _ => Err(Problem::missing("member")),
    }
}

async fn write_score(call: HttpCall, new: NewScore) -> Result<Done, Problem> {
    call.run(&[b"ZADD", call.key(), new.score.as_bytes(), call.member()])
        .await
        .map(|_| Done)
}

async fn increment_score(call: HttpCall, input: Addition) -> Result<Json<Entry>, Problem> {
    call.reject_idempotency_key()?;
    let by = input.by.unwrap_or_else(|| 1.into());
    call.run(&[b"ZINCRBY", call.key(), by.as_bytes(), call.member()])
        .await?;
    read_score(call, Nothing {}).await
}

/// A number of pieces.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Pieces {
    /// 1 by default.
    count: Option<Number>,
}

/// The rest of a stock after a request.
#[derive(Serialize, JsonSchema)]
struct Left {
    left: Number,
}

/// A stock, as this site knows it.
#[derive(Serialize, JsonSchema)]
struct Stock {
    /// All pieces that can be sold.
    left: Number,
    /// The part of this site.
    here: Number,
    /// The part of each other site.
    others: Object<Number>,
    /// Pieces that nobody can sell, because their site is lost.
    lost: Number,
}

async fn read_stock(call: HttpCall, _: Nothing) -> Result<Json<Stock>, Problem> {
    let fields = call
        .run(&[b"QUIPU.STOCK", b"SHOW", call.key()])
        .await?
        .pairs();
    let field = |name: &[u8]| {
        fields
            .iter()
            .find(|(field, _)| field.0 == name)
            .map(|(_, value)| value)
    };

    let number = |name| {
        field(name)
            .and_then(Reply::number)
            .unwrap_or_else(|| 0.into())
    };

    let others = field(b"others")
        .cloned()
        .map(Reply::pairs)
        .unwrap_or_default();
    let others = others
        .into_iter()
        .filter_map(|(site, part)| Some((site, part.number()?)));
    let others = Object(others.collect());

    Ok(Json(Stock {
        left: number(b"left"),
        here: number(b"here"),
        others,
        lost: number(b"lost"),
    }))
}

async fn add_units(call: HttpCall, units: Pieces) -> Result<Json<Left>, Problem> {
    call.reject_idempotency_key()?;
    change_stock(&call, b"ADD", units).await
}

async fn take_units(call: HttpCall, units: Pieces) -> Result<Json<Left>, Problem> {
    change_stock(&call, b"TAKE", units).await
}

async fn change_stock(
    call: &HttpCall,
    action: &[u8],
    units: Pieces,
) -> Result<Json<Left>, Problem> {
    let count = units.count.unwrap_or_else(|| 1.into());
    let mut args = vec![b"QUIPU.STOCK", action, call.key(), count.as_bytes()];
    if let Some(id) = call.idempotency_key() {
        args.extend([b"ID".as_slice(), id]);
    }

    let reply = call.run(&args).await?;
    let Some(left) = reply.number() else {
        let detail = "the sites have not agreed in time, and nothing was sold";
        return Err(Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            detail,
            "try again",
        ));
    };
    Ok(Json(Left { left }))
}
