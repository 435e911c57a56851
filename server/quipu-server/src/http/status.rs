//! `/health`, `/ready` and `/metrics`: for operators and their tools.

use axum::body::Body;
use axum::http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::endpoint::{Answer, Endpoint, HttpCall, Json, Nothing};
use super::problem::Problem;
use crate::server::Server;
use crate::status::readiness::check_ready;
use crate::status::{home_problems, prometheus, shared_log_error};

/// The state of the server.
#[derive(Serialize, JsonSchema)]
pub(super) struct State {
    status: &'static str,
    /// Problems that do not affect local reads and writes, such as an unreachable home.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// The conditions of a readiness check.
#[derive(Deserialize, JsonSchema)]
struct ReadyQuery {
    needs: Option<ReadyNeed>,
}

/// A further condition of readiness.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum ReadyNeed {
    /// The home must be available, although local commands work without it.
    Home,
}

/// The metrics as Prometheus reads them.
pub(super) struct Metrics(String);

impl Answer for Metrics {
    const MEDIA: &'static str = "text/plain; version=0.0.4";
    type Content = String;

    fn body(self) -> Body {
        self.0.into()
    }
}

/// Returns the status endpoints. The HTTP API includes them, and the address of `--metrics` serves only these.
pub(super) fn endpoints() -> [Endpoint; 3] {
    const READY: &str = "Readiness check: the server has current data, can write its write-ahead log, and serves some keys.";
    [
        Endpoint::new(Method::GET, "/health", "Liveness check.", health),
        Endpoint::new(Method::GET, "/ready", READY, ready),
        Endpoint::new(
            Method::GET,
            "/metrics",
            "Read the Prometheus metrics.",
            read_metrics,
        ),
    ]
}

async fn health(call: HttpCall, _: Nothing) -> Result<Json<State>, Problem> {
    // The empty job shows that the server's event loop responds.
    call.caller.with_server(|_| ()).await;
    Ok(Json(State {
        status: "alive",
        warnings: Vec::new(),
    }))
}

async fn ready(call: HttpCall, query: ReadyQuery) -> Result<Json<State>, Problem> {
    let check: fn(&mut Server) -> _ = match query.needs {
        Some(ReadyNeed::Home) => |server| check_ready(server, true).err(),
        None => |server| check_ready(server, false).err(),
    };
    if let Some(error) = call.caller.with_server(check).await {
        return Err(Problem::of_reply(&error.to_string()));
    }

    let warnings = call.caller.with_server(|server| {
        home_problems(&server.shards)
            .into_iter()
            .chain(shared_log_error(server).map(|error| error.to_string()))
            .collect()
    });
    Ok(Json(State {
        status: "ready",
        warnings: warnings.await,
    }))
}

async fn read_metrics(call: HttpCall, _: Nothing) -> Result<Metrics, Problem> {
    Ok(Metrics(call.caller.with_server(prometheus::text).await))
}
