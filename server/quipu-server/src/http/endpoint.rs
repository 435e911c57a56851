//! Endpoints and their requests. The router and the OpenAPI description come from one list, so they agree.

use std::pin::Pin;
use std::sync::Arc;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, Method, Response, StatusCode, Uri};
use axum::response::IntoResponse;
use axum::routing::{MethodFilter, on};
use percent_encoding::percent_decode_str;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::caller::CallerHandle;
use super::json::{Reply, Text};
use super::permits::Permits;
use super::problem::Problem;
use super::token::{Grant, Right};
use crate::net::resp::encode;

type BodyFuture = Pin<Box<dyn Future<Output = Result<Body, Problem>> + Send>>;

/// Parses the input of a request, and starts its handler.
type HttpHandler = dyn Fn(HttpCall, &Request) -> Result<BodyFuture, Problem> + Send + Sync;

/// One method of one path.
#[derive(Clone)]
pub(super) struct Endpoint {
    pub(super) method: Method,
    /// The path, with the names of its variable parts in braces.
    pub(super) path: &'static str,
    pub(super) summary: &'static str,
    pub(super) input: fn(&mut SchemaGenerator) -> Schema,
    pub(super) output: fn(&mut SchemaGenerator) -> Schema,
    /// The media type of the response, or an empty string if it has no body.
    pub(super) media: &'static str,
    headers: &'static [(&'static str, &'static str)],
    start: Arc<HttpHandler>,
}

/// A request, as its endpoint sees it.
pub(super) struct HttpCall {
    pub(super) caller: CallerHandle,
    /// The variable parts of the path, decoded.
    parts: Vec<Vec<u8>>,
    /// The value of the header `Idempotency-Key`.
    id: Option<Vec<u8>>,
    grant: Option<Arc<Grant>>,
}

impl HttpCall {
    /// Extracts the call from a request. `template` is the endpoint's path, with its variable parts in braces.
    fn new(template: &str, request: &Request) -> Self {
        let both = template.split('/').zip(request.uri().path().split('/'));
        let parts = both
            .filter(|(name, _)| name.starts_with('{'))
            .map(|(_, part)| decode(part));

        Self {
            caller: request
                .extensions()
                .get::<CallerHandle>()
                .cloned()
                .expect("the connection adds it"),
            parts: parts.collect(),
            id: request
                .headers()
                .get("idempotency-key")
                .map(|id| id.as_bytes().to_vec()),
            grant: request
                .extensions()
                .get()
                .cloned()
                .expect("the connection adds it"),
        }
    }

    /// Creates a call without path variables, for a request on a WebSocket.
    pub(super) const fn without_path(caller: CallerHandle, grant: Option<Arc<Grant>>) -> Self {
        Self {
            caller,
            parts: Vec::new(),
            id: None,
            grant,
        }
    }

    /// Returns the value of the header `Idempotency-Key`.
    pub(super) fn idempotency_key(&self) -> Option<&[u8]> {
        self.id.as_deref()
    }

    /// Returns the request's token, if it has one.
    pub(super) fn grant(&self) -> Option<Arc<Grant>> {
        self.grant.clone()
    }

    /// Fails if the request has a token that lacks a right for a key.
    pub(super) fn require(&self, right: Right, key: &[u8]) -> Result<(), Problem> {
        if let Some(grant) = &self.grant {
            grant.require(right, key)?;
        }
        Ok(())
    }

    /// Returns the first variable part of the path.
    pub(super) fn key(&self) -> &[u8] {
        self.parts.first().map_or(&[], Vec::as_slice)
    }

    /// Returns the field or member after the key.
    pub(super) fn member(&self) -> &[u8] {
        self.parts.get(1).map_or(&[], Vec::as_slice)
    }

    /// Fails if the request has an `Idempotency-Key`. Paths that cannot deduplicate call this.
    pub(super) fn reject_idempotency_key(&self) -> Result<(), Problem> {
        if self.id.is_none() {
            return Ok(());
        }
        let detail = "this path does not support the header `Idempotency-Key`";
        Err(Problem::new(
            StatusCode::BAD_REQUEST,
            detail,
            "use a counter (/v1/counters), or omit the header",
        ))
    }

    /// Executes a command whose first arguments are the variable parts of the path.
    pub(super) async fn run_on_path(&self, name: &str, more: &[&[u8]]) -> Result<Reply, Problem> {
        let parts: Vec<_> = self.parts.iter().map(Vec::as_slice).collect();
        self.run(&[&[name.as_bytes()], &parts[..], more].concat())
            .await
    }

    /// Executes a command, if the request's token permits it. Fails on an error reply.
    pub(super) async fn run(&self, args: &[&[u8]]) -> Result<Reply, Problem> {
        if let Some(grant) = self.grant() {
            let owned: Vec<Vec<u8>> = args.iter().map(|arg| arg.to_vec()).collect();
            let check = self.caller.run_job(async move |caller| {
                let args: Vec<&[u8]> = owned.iter().map(Vec::as_slice).collect();
                Ok(Permits::new(&grant).check(caller, &args).await?)
            });
            check.await?;
        }
        self.run_unchecked(args).await
    }

    /// Executes a command for which the caller has [required](Self::require) the right.
    pub(super) async fn run_unchecked(&self, args: &[&[u8]]) -> Result<Reply, Problem> {
        match self.caller.run(encode(args)).await.pop() {
            Some(Reply::Error(error)) => Err(Problem::of_call(args, &error)),
            reply => Ok(reply.unwrap_or(Reply::Null)),
        }
    }
}

/// A successful response.
pub(super) trait Answer: Send {
    /// The media type of the body. Empty if there is no body.
    const MEDIA: &'static str;
    /// Further headers, with their names in lower case.
    const HEADERS: &'static [(&'static str, &'static str)] = &[];
    /// The type whose schema describes the body.
    type Content: JsonSchema;

    fn body(self) -> Body;
}

/// A response in JSON.
pub(super) struct Json<T>(pub(super) T);

impl<T: Serialize + JsonSchema + Send> Answer for Json<T> {
    const MEDIA: &'static str = "application/json";
    type Content = T;

    fn body(self) -> Body {
        // Serializing cannot fail, because all map keys are strings.
        serde_json::to_vec(&self.0).unwrap_or_default().into()
    }
}

/// A response without a body.
pub(super) struct Done;

impl Answer for Done {
    const MEDIA: &'static str = "";
    type Content = ();

    fn body(self) -> Body {
        Body::empty()
    }
}

/// The input of a request that needs none.
#[derive(serde::Deserialize, JsonSchema)]
pub(super) struct Nothing {}

impl Endpoint {
    /// Describes an endpoint. The input and output types of `run` provide the schemas.
    pub(super) fn new<I, O, F>(
        method: Method,
        path: &'static str,
        summary: &'static str,
        run: impl Fn(HttpCall, I) -> F + Copy + Send + Sync + 'static,
    ) -> Self
    where
        I: DeserializeOwned + JsonSchema + Send + 'static,
        O: Answer + 'static,
        F: Future<Output = Result<O, Problem>> + Send + 'static,
    {
        // Only this closure is compiled for each endpoint. `Endpoint::respond` does the rest for all.
        let start = move |call: HttpCall, request: &Request| -> Result<BodyFuture, Problem> {
            let answer = run(call, parse_input(request)?);
            Ok(Box::pin(async move { answer.await.map(O::body) }))
        };

        Self {
            method,
            path,
            summary,
            input: I::json_schema,
            output: SchemaGenerator::subschema_for::<O::Content>,
            media: O::MEDIA,
            headers: O::HEADERS,
            start: Arc::new(start),
        }
    }

    /// Describes an endpoint that executes a command on what the path names, and answers without a body.
    pub(super) fn command(
        method: Method,
        path: &'static str,
        summary: &'static str,
        name: &'static str,
    ) -> Self {
        Self::new(
            method,
            path,
            summary,
            async move |call: HttpCall, _: Nothing| call.run_on_path(name, &[]).await.map(|_| Done),
        )
    }

    async fn respond(&self, request: Request) -> Result<Response<Body>, Problem> {
        let call = HttpCall::new(self.path, &request);
        let answer = (self.start)(call, &request)?;
        let mut response = Response::new(answer.await?);

        if self.media.is_empty() {
            *response.status_mut() = StatusCode::NO_CONTENT;
        } else {
            response
                .headers_mut()
                .insert(CONTENT_TYPE, HeaderValue::from_static(self.media));
        }
        for (name, value) in self.headers {
            response
                .headers_mut()
                .insert(*name, HeaderValue::from_static(value));
        }
        Ok(response)
    }
}

/// Parses the input of a request: the query of a GET request, and otherwise the body, which may be empty.
fn parse_input<I: DeserializeOwned>(request: &Request) -> Result<I, Problem> {
    if request.method() == Method::GET || request.method() == Method::HEAD {
        return serde_json::from_value(query(request.uri())).map_err(|error| invalid(&error));
    }

    // The connection has put the whole body into the extensions.
    let body = request
        .extensions()
        .get::<Bytes>()
        .filter(|body| !body.trim_ascii().is_empty());
    parse_json(body.map_or(b"{}", |body| body))
}

pub(super) fn parse_json<I: DeserializeOwned>(body: &[u8]) -> Result<I, Problem> {
    serde_json::from_slice(body).map_err(|error| invalid(&error))
}

fn invalid(error: &serde_json::Error) -> Problem {
    Problem::new(
        StatusCode::BAD_REQUEST,
        error.to_string(),
        "/openapi.json describes the input",
    )
}

/// Returns the query as an object. A name that is repeated has a list of its values. `token` is left out.
fn query(uri: &Uri) -> Value {
    let mut map = Map::new();
    for pair in uri
        .query()
        .unwrap_or_default()
        .split('&')
        .filter(|pair| !pair.is_empty())
    {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let name = String::from_utf8_lossy(&decode(&name.replace('+', " "))).into_owned();
        let value = decode(&value.replace('+', " "));

        // Only the canonical spelling is a number, so that a key such as `007` keeps its bytes.
        let digits = str::from_utf8(&value)
            .ok()
            .and_then(|text| text.parse::<u64>().ok());
        let value = match digits.filter(|number| number.to_string().as_bytes() == value) {
            Some(number) => number.into(),
            None => serde_json::to_value(Text(value)).unwrap_or_default(),
        };

        match map.get_mut(&name) {
            Some(Value::Array(values)) => values.push(value),
            Some(first) => *first = Value::Array(vec![first.take(), value]),
            None => _ = map.insert(name, value),
        }
    }

    // The token is not an input of an endpoint.
    map.remove("token");
    Value::Object(map)
}

/// Decodes percent-encoded bytes.
pub(super) fn decode(text: &str) -> Vec<u8> {
    percent_decode_str(text).collect()
}

/// Returns the router for these endpoints. Other paths and methods get problem details.
pub(super) fn router(endpoints: &[Endpoint]) -> Router {
    let mut router = Router::new();
    for endpoint in endpoints {
        let Ok(filter) = MethodFilter::try_from(endpoint.method.clone()) else {
            continue;
        };
        let shared = Arc::new(endpoint.clone());
        let respond = move |request: Request| async move {
            shared
                .respond(request)
                .await
                .unwrap_or_else(Problem::into_response)
        };
        router = router.route(endpoint.path, on(filter, respond));
    }

    let missing = |uri: Uri| async move {
        let detail = format!("there is no path `{}`", uri.path());
        Problem::new(
            StatusCode::NOT_FOUND,
            detail,
            "/openapi.json lists all paths; `/` in a key is `%2F`",
        )
    };
    let wrong_method = |method: Method, uri: Uri| async move {
        let detail = format!("`{}` has no {method}", uri.path());
        Problem::new(
            StatusCode::METHOD_NOT_ALLOWED,
            detail,
            "use one of the methods in the header `Allow`",
        )
    };

    router
        .fallback(missing)
        .method_not_allowed_fallback(wrong_method)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_can_have_any_bytes() {
        let query = |text: &str| query(&format!("/?{text}").parse().unwrap()).to_string();
        assert_eq!(query("key=a%2Fb+c&top=10"), r#"{"key":"a/b c","top":10}"#);
        assert_eq!(
            query("key=%FF&key=007"),
            r#"{"key":[{"base64":"/w=="},"007"]}"#
        );
        assert_eq!(query(""), "{}");
    }
}
