//! The OpenAPI description of all endpoints.

use std::sync::LazyLock;

use axum::http::Method;
use schemars::generate::SchemaSettings;
use schemars::{Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

use super::endpoint::{Endpoint, HttpCall, Json, Nothing};
use super::problem::Problem;

const ABOUT: &str = "A durable, Redis-compatible store with active-active replication: every site (replica) accepts writes. \
A path parameter can contain any bytes, percent-encoded: `/` is `%2F`. \
Integers beyond 2^53 are strings, because JavaScript would round them.";

pub(super) fn endpoint() -> Endpoint {
    static DESCRIPTION: LazyLock<Value> = LazyLock::new(|| describe(&super::endpoints()));
    let read = async |_: HttpCall, _: Nothing| Ok(Json(&*DESCRIPTION));
    Endpoint::new(Method::GET, "/openapi.json", "Read this description.", read)
}

fn describe(endpoints: &[Endpoint]) -> Value {
    let mut settings = SchemaSettings::draft2020_12();
    settings.definitions_path = "/components/schemas".into();
    settings.meta_schema = None;
    let mut generator = settings.into_generator();
    let problem = generator.subschema_for::<Problem>();

    let mut paths = Map::new();
    for endpoint in endpoints {
        let path = paths.entry(endpoint.path).or_insert_with(|| json!({}));
        path[endpoint.method.as_str().to_ascii_lowercase()] = operation(endpoint, &mut generator);
    }

    let schemas = generator.take_definitions(true);
    json!({
        "openapi": "3.1.0",
        "info": { "title": "Quipu", "version": env!("CARGO_PKG_VERSION"), "description": ABOUT },
        "paths": paths,
        "security": [{}, { "bearer": [] }, { "basic": [] }, { "token": [] }],
        "components": {
            "schemas": schemas,
            "securitySchemes": {
                "bearer": { "type": "http", "scheme": "bearer", "description": "The password of the server, or a signed token (JWT, HS256)." },
                "token": { "type": "apiKey", "in": "query", "name": "token", "description": "A signed token." },
                "basic": { "type": "http", "scheme": "basic", "description": "A user, such as `default`, and its password." },
            },
            "responses": {
                "Problem": {
                    "description": "An error, with its cause and how to fix it.",
                    "content": { "application/problem+json": { "schema": problem } },
                },
            },
        },
    })
}

fn operation(endpoint: &Endpoint, generator: &mut SchemaGenerator) -> Value {
    let parts = endpoint
        .path
        .split('/')
        .filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    let parts = parts
        .map(|name| json!({ "name": name, "in": "path", "required": true, "schema": { "type": "string" } }));
    let mut parameters: Vec<Value> = parts.collect();

    let mut operation = json!({
        "summary": endpoint.summary,
        "operationId": id(endpoint),
        "responses": { "default": { "$ref": "#/components/responses/Problem" } },
    });

    let input = (endpoint.input)(generator);
    if endpoint.method == "GET" {
        parameters.extend(query(&input));
    } else if input.get("properties").is_some() || input.get("anyOf").is_some() {
        operation["requestBody"] =
            json!({ "content": { "application/json": { "schema": input } } });
    }
    if !parameters.is_empty() {
        operation["parameters"] = parameters.into();
    }

    let status = if endpoint.media.is_empty() {
        "204"
    } else {
        "200"
    };
    operation["responses"][status] = json!({ "description": "Done." });
    if !endpoint.media.is_empty() {
        let schema = (endpoint.output)(generator);
        operation["responses"][status]["content"] = json!({ endpoint.media: { "schema": schema } });
    }
    operation
}

/// Returns a parameter of the query for each field of the input.
fn query(input: &Schema) -> impl Iterator<Item = Value> {
    let fields = input
        .get("properties")
        .and_then(Value::as_object)
        .into_iter()
        .flatten();
    fields.map(|(name, schema)| json!({ "name": name, "in": "query", "schema": schema }))
}

/// Returns a name that no other operation has, for generated clients: `get_v1_counters_key`.
fn id(endpoint: &Endpoint) -> String {
    let path = endpoint
        .path
        .replace(['{', '}'], "")
        .replace(['/', '.'], "_");
    format!("{}{path}", endpoint.method.as_str().to_ascii_lowercase())
}
