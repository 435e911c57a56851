//! `/health`, `/ready`, `/metrics` and `/openapi.json`: for operators and tools.

use std::sync::OnceLock;

use axum::body::Body;
use axum::http::Method;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Serialize;
use serde_json::Value;

use super::call::Call;
use super::endpoint::{Answer, Endpoint, Json, Nothing};
use super::openapi::describe;
use super::problem::Problem;
use crate::status::{home_problems, prometheus, shared_log_problem, unreadiness};

/// The state of the server.
#[derive(Serialize, JsonSchema)]
pub(super) struct State {
    status: &'static str,
    /// Problems that do not affect local reads and writes, such as an unreachable home.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// The metrics as Prometheus reads them.
pub(super) struct Metrics(String);

impl Answer for Metrics {
    const MEDIA: &'static str = "text/plain; version=0.0.4";

    fn schema(generator: &mut SchemaGenerator) -> Option<Schema> {
        Some(generator.subschema_for::<String>())
    }

    fn body(self) -> Body {
        self.0.into()
    }
}

/// The endpoints that an address for metrics has, too.
pub(super) fn endpoints() -> [Endpoint; 3] {
    const READY: &str = "Readiness check: the server has loaded its data and can write its write-ahead log.";
    [
        Endpoint::new(Method::GET, "/health", "Liveness check.", health),
        Endpoint::new(Method::GET, "/ready", READY, ready),
        Endpoint::new(Method::GET, "/metrics", "Read the Prometheus metrics.", read_metrics),
    ]
}

async fn health(call: Call, _: Nothing) -> Result<Json<State>, Problem> {
    call.caller.ask(|_| ()).await;
    Ok(Json(State { status: "alive", warnings: Vec::new() }))
}

async fn ready(call: Call, _: Nothing) -> Result<Json<State>, Problem> {
    let refusal = call.caller.ask(|server| unreadiness(server));
    match refusal.await {
        Some(error) => Err(Problem::of_reply(&error)),
        None => Ok(Json(State {
            status: "ready",
            warnings: call
                .caller
                .ask(|server| {
                    home_problems(&server.shards).into_iter().chain(shared_log_problem(server)).collect()
                })
                .await,
        })),
    }
}

async fn read_metrics(call: Call, _: Nothing) -> Result<Metrics, Problem> {
    Ok(Metrics(call.caller.ask(prometheus::text).await))
}

/// The endpoint that describes all others.
pub(super) fn description() -> Endpoint {
    const ABOUT: &str = "Read this description.";
    Endpoint::new(Method::GET, "/openapi.json", ABOUT, read_description)
}

async fn read_description(_: Call, _: Nothing) -> Result<Json<&'static Value>, Problem> {
    static DESCRIPTION: OnceLock<Value> = OnceLock::new();
    Ok(Json(DESCRIPTION.get_or_init(|| describe(&super::endpoints()))))
}
