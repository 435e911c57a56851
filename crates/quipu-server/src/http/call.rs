//! One request, as its endpoint sees it.

use axum::extract::Request;
use axum::http::StatusCode;

use super::caller::CallerHandle;
use super::endpoint::decode;
use super::problem::Problem;
use super::reply::Reply;
use crate::net::resp::encode;

/// A request.
pub(super) struct Call {
    pub(super) caller: CallerHandle,
    /// The variable parts of the path, decoded.
    parts: Vec<Vec<u8>>,
    /// The id of an event that must count once, however often it is repeated.
    pub(super) id: Option<Vec<u8>>,
}

impl Call {
    /// Reads the parts of the path that have names in `template`.
    pub(super) fn new(template: &str, request: &Request) -> Self {
        let both = template.split('/').zip(request.uri().path().split('/'));
        let parts = both.filter(|(name, _)| name.starts_with('{')).map(|(_, part)| decode(part));
        Self {
            caller: request.extensions().get::<CallerHandle>().cloned().unwrap_or_default(),
            parts: parts.collect(),
            id: request.headers().get("idempotency-key").map(|id| id.as_bytes().to_vec()),
        }
    }

    pub(super) fn parts(&self) -> impl Iterator<Item = &[u8]> {
        self.parts.iter().map(Vec::as_slice)
    }

    pub(super) fn key(&self) -> &[u8] {
        self.parts.first().map_or(&[], Vec::as_slice)
    }

    /// The field or member after the key.
    pub(super) fn member(&self) -> &[u8] {
        self.parts.get(1).map_or(&[], Vec::as_slice)
    }

    /// Refuses a request that must count once, at a path that cannot promise it.
    pub(super) fn refuse_id(&self) -> Result<(), Problem> {
        if self.id.is_none() {
            return Ok(());
        }
        let detail = "this path does not support the header `Idempotency-Key`";
        Err(Problem::new(StatusCode::BAD_REQUEST, detail, "use a counter (/v1/counters), or omit the header"))
    }

    /// Executes a command. An error reply is a problem.
    pub(super) async fn run(&self, args: &[&[u8]]) -> Result<Reply, Problem> {
        match self.caller.run(encode(args)).await.pop() {
            Some(Reply::Error(error)) => Err(Problem::of_call(args, &error)),
            reply => Ok(reply.unwrap_or(Reply::Null)),
        }
    }
}
