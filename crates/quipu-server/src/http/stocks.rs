//! `/v1/stocks`: stocks that are never oversold.

use axum::http::{Method, StatusCode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::call::Call;
use super::endpoint::{Endpoint, Json, Nothing};
use super::problem::Problem;
use super::reply::Reply;
use super::value::{Number, Object};

/// A number of pieces.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Pieces {
    /// 1 by default.
    count: Option<Number>,
}

/// The rest of a stock after a request.
#[derive(Serialize, JsonSchema)]
pub(super) struct Left {
    left: Number,
}

/// A stock, as this site knows it.
#[derive(Serialize, JsonSchema)]
pub(super) struct Stock {
    /// All pieces that can be sold.
    left: Number,
    /// The part of this site.
    here: Number,
    /// The part of each other site.
    others: Object<Number>,
    /// Pieces that nobody can sell, because their site is lost.
    lost: Number,
}

pub(super) fn endpoints() -> [Endpoint; 4] {
    const STOCK: &str = "/v1/stocks/{key}";
    const TAKE: &str = "Sell units of a stock (a bounded, escrow counter). The sites never oversell. With an Idempotency-Key header, a \
                        repeated request sells nothing more.";
    [
        Endpoint::new(Method::GET, STOCK, "Read a stock.", read),
        Endpoint::new(Method::POST, "/v1/stocks/{key}/add", "Add units to a stock.", add),
        Endpoint::new(Method::POST, "/v1/stocks/{key}/take", TAKE, take),
        Endpoint::command(Method::DELETE, STOCK, "Remove a stock.", "DEL"),
    ]
}

async fn read(call: Call, _: Nothing) -> Result<Json<Stock>, Problem> {
    let fields = call.run(&[b"QUIPU.STOCK", b"SHOW", call.key()]).await?.pairs();
    let field = |name: &[u8]| fields.iter().find(|(field, _)| field.0 == name).map(|(_, value)| value);
    let number = |name| field(name).and_then(Reply::number).unwrap_or_else(|| 0.into());
    let others = field(b"others").cloned().map(Reply::pairs).unwrap_or_default();
    let others = others.into_iter().filter_map(|(site, part)| Some((site, part.number()?)));
    let (left, here, lost) = (number(b"left"), number(b"here"), number(b"lost"));
    Ok(Json(Stock { left, here, others: Object(others.collect()), lost }))
}

async fn add(call: Call, pieces: Pieces) -> Result<Json<Left>, Problem> {
    call.refuse_id()?;
    change(&call, b"ADD", pieces).await
}

async fn take(call: Call, pieces: Pieces) -> Result<Json<Left>, Problem> {
    change(&call, b"TAKE", pieces).await
}

async fn change(call: &Call, action: &[u8], pieces: Pieces) -> Result<Json<Left>, Problem> {
    let count = pieces.count.unwrap_or_else(|| 1.into());
    let mut args = vec![b"QUIPU.STOCK", action, call.key(), count.as_bytes()];
    args.extend(call.id.iter().flat_map(|id| [b"ID".as_slice(), id]));
    let reply = call.run(&args).await?;
    let left = reply.number().ok_or_else(|| {
        let detail = "the sites have not agreed in time, and nothing was sold";
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, detail, "try again")
    });
    left.map(|left| Json(Left { left }))
}
