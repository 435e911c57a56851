//! `--http`: JSON over HTTP for programs without a client of Redis.
//!
//! Each connection has a [client](caller) of its own in the server, which runs its requests. `axum` needs
//! futures that can change threads, and the store cannot, so requests reach that client by a channel.
//!
//! - `caller.rs`: a connection's client. `guard.rs`: request checks. `timeouts.rs`: slow clients.
//! - `endpoint.rs`: endpoints and their requests. `json.rs`, `problem.rs`: replies and errors as JSON.
//! - `token.rs`: signed tokens. `permits.rs`: their commands and limits.
//! - `data_types.rs`, `commands.rs`, `states.rs`, `sources.rs`, `presence.rs`, `events.rs`, `status.rs`,
//!   `openapi.rs`: the endpoints. `watch.rs`: a stream of events. `values.rs`: the event of a key.
//! - `source_part.rs`: the transactions of an outbox. `refusals.rs`: the errors that its retry gets again.
//! - `prefixes.rs`: the prefixes that a sharded server can watch.
//!
//! Imports: `acl`, `client`, `clock`, `config`, `error`, `net`, `pubsub`, `registry`, `server`, `slots`,
//! `status`, `tasks`.

mod caller;
mod commands;
mod data_types;
mod endpoint;
mod events;
mod guard;
mod json;
mod openapi;
mod permits;
mod prefixes;
mod presence;
mod problem;
mod refusals;
mod source_part;
mod sources;
mod states;
mod status;
mod timeouts;
mod token;
mod values;
mod watch;

use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::header::ORIGIN;
use axum::http::{Method, Response, StatusCode};
use axum::response::IntoResponse;
use futures_util::FutureExt;
use hyper::body::{Body as _, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::join;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tower_service::Service as _;

use self::caller::{CallerHandle, HttpClient};
use self::endpoint::Endpoint;
use self::guard::{Clearance, Rules};
use self::problem::{ErrorCode, Problem};
use self::timeouts::{TimedWriter, read_body};
pub use self::token::{Claims, MIN_TOKEN_SECRET};
use crate::config::network::Http;
use crate::error::StartError;
use crate::net::stream::{ReadEnd, accept, open, plain};
use crate::registry::{Buffer, Buffers, Client};
use crate::server::ServerHandle;
use crate::tasks::{Boxed, block_on, isolate, poll_until, spawn};

/// The timeout of [`serve_router`].
const TIMEOUT: Duration = Duration::from_mins(1);

/// The response to a client beyond the maximum number of clients.
const FULL: &[u8] =
    b"HTTP/1.1 503 Too Many Clients\r\nRetry-After: 1\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";

/// An address that the server listens on.
pub(crate) struct HttpListener {
    listener: TcpListener,
    router: Router,
    rules: Rules,
}

fn endpoints() -> Vec<Endpoint> {
    let mut all = data_types::endpoints();
    all.extend(states::endpoints());
    all.extend([sources::endpoint(), presence::endpoint()]);
    all.push(commands::endpoint());
    all.extend(events::endpoints());
    all.push(openapi::endpoint());
    all.extend(status::endpoints());
    all
}

/// Listens on the addresses. Also returns a log line for each. `has_tls` is true if there is a certificate.
pub(crate) async fn listen(
    http: &Http,
    has_tls: bool,
) -> Result<(Vec<HttpListener>, Vec<String>), StartError> {
    let mut listeners = Vec::new();
    let mut lines = Vec::new();
    let scheme = if has_tls { "https" } else { "http" };
    for (address, is_for_metrics) in [(http.address, false), (http.metrics, true)] {
        let Some(address) = address else { continue };
        let failed = |error| StartError::Listen(address, error);
        let listener = TcpListener::bind(address).await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        let (endpoints, origins, path) = if is_for_metrics {
            (Vec::from(status::endpoints()), Vec::new(), "metrics")
        } else {
            (endpoints(), http.origins.clone(), "openapi.json")
        };
        lines.push(format!("http   {scheme}://{address}/{path}"));
        let rules = Rules {
            origins,
            is_for_metrics,
            is_local: address.ip().is_loopback(),
            token_secrets: http.token_secrets.clone(),
        };
        listeners.push(HttpListener { listener, router: endpoint::router(&endpoints), rules });
    }
    Ok((listeners, lines))
}

impl HttpListener {
    pub(crate) async fn accept_all(self, server: ServerHandle) {
        let this = Rc::new(self);
        loop {
            let (socket, address) = accept(&this.listener).await;
            let client = server.borrow_mut().admit(&socket, address);
            match client {
                Ok(client) => _ = spawn(Rc::clone(&this).serve(Rc::clone(&server), socket, client)),
                // The system accepts a text as short as this at once.
                Err(_) => _ = socket.try_write(FULL),
            }
        }
    }

    async fn serve(self: Rc<Self>, server: ServerHandle, socket: TcpStream, client: Rc<Client>) {
        let acceptor = server.borrow().certificates.acceptor();
        let is_encrypted = server.borrow().global.config.has_only_tls();
        let limit = Duration::from_secs(server.borrow().tunables.http_timeout.into());
        // Without it, responses are only slower.
        let _ = socket.set_nodelay(true);
        let Ok(Ok((reader, writer))) = timeout(limit, open(socket, acceptor, is_encrypted)).await else {
            return server.borrow_mut().global.clients.remove(&client);
        };
        let (handle, jobs) = CallerHandle::channel();
        let respond = |request: hyper::Request<Incoming>| -> Responding {
            let response = Rc::clone(&self).respond(request, handle.clone(), Rc::clone(&client), limit);
            let server = Rc::clone(&server);
            Box::pin(response.map(move |response| {
                if let Some(ErrorCode(code)) = response.extensions().get() {
                    server.borrow_mut().http.note_error(code);
                }
                Ok(response)
            }))
        };
        let mut caller = HttpClient::new(Rc::clone(&server), &client);
        let writer = TimedWriter::new(writer, limit, &client.buffers);
        let must_finish = Rc::clone(&caller.must_finish);
        let conversation = async {
            converse(reader, writer, limit, &respond).await;
            poll_until(limit, &mut || !must_finish.get()).await;
        };
        let has_panicked = tokio::select! {
            () = conversation => false,
            done = isolate(caller.work(jobs)) => done.is_none(),
            () = client.killed() => false,
        };
        if has_panicked {
            caller.server.borrow_mut().report_panic(&client);
        }
        caller.session.close(&mut caller.server.borrow_mut());
    }

    async fn respond(
        self: Rc<Self>,
        request: hyper::Request<Incoming>,
        caller: CallerHandle,
        client: Rc<Client>,
        timeout: Duration,
    ) -> Response<Body> {
        let buffers = &client.buffers;
        let request = request.map(Body::new);
        let origin = request.headers().get(ORIGIN).cloned();
        let has_body = request.method() != Method::HEAD;
        let route = async {
            if Rules::is_preflight(&request) {
                return Ok(StatusCode::NO_CONTENT.into_response());
            }
            let Clearance { grant, max_body } = self.rules.admit(&request, &caller).await?;
            let (mut head, body) = request.into_parts();
            head.extensions.insert(read_body(body, max_body, timeout, buffers).await?);
            head.extensions.insert(grant);
            head.extensions.insert(caller);
            let Ok(response) =
                self.router.clone().call(hyper::Request::from_parts(head, Body::empty())).await;
            Ok(response)
        };
        let mut response = route.await.unwrap_or_else(Problem::into_response);
        buffers.set(Buffer::Input, 0);
        buffers.set(Buffer::Output, 0);
        // A stream has no size, but may have counted its first event already.
        let size = usize::try_from(response.body().size_hint().lower()).unwrap_or(0);
        buffers.set(Buffer::Response, if has_body { buffers.get(Buffer::Response) + size } else { 0 });
        self.rules.add_headers(origin, response.headers_mut());
        response
    }
}

/// Serves a router on this thread, without TLS or a login, for ever. The listener must not block.
///
/// Unlike `axum::serve`, this reuses the server's copy of `hyper`, which is generic and large.
///
/// # Errors
/// [`StartError::Runtime`] if the event loop cannot start.
pub fn serve_router(listener: std::net::TcpListener, router: Router) -> Result<(), StartError> {
    block_on(Box::pin(async move {
        let listener = TcpListener::from_std(listener).map_err(StartError::Runtime)?;
        loop {
            let (socket, _) = accept(&listener).await;
            let router = router.clone();
            spawn(async move {
                let respond = |request: hyper::Request<Incoming>| -> Responding {
                    Box::pin(router.clone().call(request.map(Body::new)))
                };
                let (reader, writer) = plain(socket);
                let buffers = Buffers::default();
                converse(reader, TimedWriter::new(writer, TIMEOUT, &buffers), TIMEOUT, &respond).await;
            });
        }
    }))
}

type Responding = Boxed<'static, Result<Response<Body>, Infallible>>;

/// Answers the requests of one connection until it ends, or the next request's head exceeds `timeout`.
async fn converse(
    reader: ReadEnd,
    writer: TimedWriter<'_>,
    timeout: Duration,
    respond: &dyn Fn(hyper::Request<Incoming>) -> Responding,
) {
    let mut builder = http1::Builder::new();
    // Without `writev`, hyper copies a response into a buffer of up to twice its size, which no limit counts.
    builder.timer(TokioTimer::new()).header_read_timeout(timeout).writev(true);
    // An error of one connection has no effect on others.
    let _ = builder.serve_connection(TokioIo::new(join(reader, writer)), service_fn(respond)).await;
}
