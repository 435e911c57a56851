//! The path of a request through the server: its checks, its body and its endpoint.
//!
//! Requests over HTTP and on a WebSocket both take it.

use std::rc::Rc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::header::ORIGIN;
use axum::http::{Method, Response, StatusCode};
use axum::response::IntoResponse;
use hyper::body::Body as _;
use tower_service::Service as _;

use super::caller::CallerHandle;
use super::guard::{Clearance, Rules};
use super::problem::{ErrorCode, Problem};
use super::timeouts::read_body;
use crate::registry::{Buffer, Client};
use crate::server::ServerHandle;

/// The maximum size of a request's body at the port for metrics, in bytes.
const MAX_PROBE_BODY: usize = 64 << 10;

/// Everything that the requests of one connection need.
#[derive(Clone)]
pub(super) struct Gateway {
    pub(super) server: ServerHandle,
    pub(super) router: Router,
    pub(super) rules: Rc<Rules>,
    /// The client that executes the commands.
    pub(super) caller: CallerHandle,
    /// The client of the connection. Bodies count as its buffers.
    pub(super) client: Rc<Client>,
    /// The setting `http-timeout`.
    pub(super) timeout: Duration,
}

impl Gateway {
    /// Checks a request, and logs the connection's client in.
    pub(super) async fn admit(&self, request: &Request) -> Result<Clearance, Problem> {
        self.rules.admit(request, &self.caller).await
    }

    /// Answers a request. Also adds the common headers, charges the response to the client, and counts an error.
    pub(super) async fn respond(&self, request: Request) -> Response<Body> {
        let origin = request.headers().get(ORIGIN).cloned();
        let has_body = request.method() != Method::HEAD;
        let mut response = self
            .route(request)
            .await
            .unwrap_or_else(Problem::into_response);

        let buffers = &self.client.buffers;
        buffers.set(Buffer::Input, 0);
        buffers.set(Buffer::Output, 0);

        // A stream has no size, but may have counted its first event already.
        let size = usize::try_from(response.body().size_hint().lower()).unwrap_or(0);
        let unsent = if has_body {
            buffers.get(Buffer::Response) + size
        } else {
            0
        };
        buffers.set(Buffer::Response, unsent);

        self.rules.add_headers(origin, response.headers_mut());
        self.count_error(&response);
        response
    }

    /// Counts a response for the metrics, if it is an error with one of the `REJECTION_CODES`.
    pub(super) fn count_error(&self, response: &Response<Body>) {
        if let Some(ErrorCode(code)) = response.extensions().get() {
            self.server.borrow_mut().http.record_error(code);
        }
    }

    /// Admits a request, reads its body, and passes it to its endpoint. A CORS preflight gets 204 without any checks.
    async fn route(&self, request: Request) -> Result<Response<Body>, Problem> {
        if Rules::is_preflight(&request) {
            return Ok(StatusCode::NO_CONTENT.into_response());
        }
        let Clearance { grant, max_body } = self.admit(&request).await?;

        // No budget limits the buffers of the port for metrics, and its endpoints take no body.
        let max_body = if self.rules.is_for_metrics {
            Some(MAX_PROBE_BODY)
        } else {
            max_body
        };

        let (mut head, body) = request.into_parts();
        let body = read_body(body, max_body, self.timeout, &self.client.buffers).await?;
        head.extensions.insert(body);
        head.extensions.insert(grant);
        head.extensions.insert(self.caller.clone());

        let Ok(response) = self
            .router
            .clone()
            .call(Request::from_parts(head, Body::empty()))
            .await;
        Ok(response)
    }
}
