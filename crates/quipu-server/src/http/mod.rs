//! `--http`: JSON over HTTP for programs without a client of Redis.
//!
//! Each connection has a [client](caller) of its own in the server, which runs what its requests ask for. `axum` needs futures
//! that can change threads, and the store cannot, so requests reach that client by a channel.
//!
//! # Code map
//! - `caller.rs`: the client of one connection. `guard.rs`: checks before a request. `timeouts.rs`: slow clients.
//! - `endpoint.rs`: the type of an endpoint, its input and its answer. `call.rs`: one request. `openapi.rs`: the description.
//! - `value.rs`, `reply.rs`, `problem.rs`: texts, numbers, replies and errors in JSON.
//! - `commands.rs`, `counters.rs`, `events.rs`, `hashes.rs`, `leaderboards.rs`, `sets.rs`, `status.rs`,
//!   `stocks.rs`, `strings.rs`: the endpoints.
//!
//! Imports: `client`, `config`, `error`, `net`, `pubsub`, `registry`, `server`, `status`, `tasks`.

mod call;
mod caller;
mod commands;
mod counters;
mod endpoint;
mod events;
mod guard;
mod hashes;
mod leaderboards;
mod openapi;
mod problem;
mod reply;
mod sets;
mod status;
mod stocks;
mod strings;
mod timeouts;
mod value;

use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use crate::config::network::Http;
use crate::registry::client::Client;
use crate::server::handle::ServerHandle;
use axum::Router;
use axum::body::Body;
use axum::http::Response;
use axum::http::header::ORIGIN;
use axum::response::IntoResponse;
use hyper::body::{Body as _, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::join;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tower_service::Service as _;

use self::caller::{Caller, CallerHandle};
use self::endpoint::Endpoint;
use self::guard::Rules;
use self::problem::Problem;
use self::timeouts::{TimedWriter, read_body};
use crate::StartError;
use crate::net::stream::{ReadEnd, accept, open, plain};
use crate::registry::buffers::{Buffer, Buffers};
use crate::tasks::{Boxed, block_on, isolate, spawn};

/// The timeout of [`serve_router`].
const TIMEOUT: Duration = Duration::from_mins(1);

/// The answer beyond the most clients.
const FULL: &[u8] =
    b"HTTP/1.1 503 Too Many Clients\r\nRetry-After: 1\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";

/// An address that the server listens on.
pub(crate) struct HttpListener {
    listener: TcpListener,
    router: Router,
    rules: Rules,
}

/// Returns all endpoints.
fn endpoints() -> Vec<Endpoint> {
    let mut all = Vec::from(counters::endpoints());
    all.extend(strings::endpoints());
    all.extend(hashes::endpoints());
    all.extend(sets::endpoints());
    all.extend(leaderboards::endpoints());
    all.extend(stocks::endpoints());
    all.extend(commands::endpoints());
    all.extend(events::endpoints());
    all.extend(status::endpoints());
    all.push(status::description());
    all
}

/// Listens on the addresses. Also returns a line about each for the operator. `has_tls` is true if
/// there is a certificate.
pub(crate) async fn listen(
    http: &Http,
    has_tls: bool,
) -> Result<(Vec<HttpListener>, Vec<String>), StartError> {
    let (mut http_listeners, mut lines) = (Vec::new(), Vec::new());
    let scheme = if has_tls { "https" } else { "http" };
    for (address, is_for_metrics) in [(http.address, false), (http.metrics, true)] {
        let Some(address) = address else { continue };
        let failed = |error| StartError::Listen { address, error };
        let listener = TcpListener::bind(address).await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        let (endpoints, origins, path) = if is_for_metrics {
            (Vec::from(status::endpoints()), Vec::new(), "metrics")
        } else {
            (endpoints(), http.origins.clone(), "openapi.json")
        };
        lines.push(format!("http   {scheme}://{address}/{path}"));
        let rules = Rules { origins, is_for_metrics, is_local: address.ip().is_loopback() };
        http_listeners.push(HttpListener { listener, router: endpoint::router(&endpoints), rules });
    }
    Ok((http_listeners, lines))
}

impl HttpListener {
    /// Accepts connections for ever.
    pub(crate) async fn accept_all(self, server: ServerHandle) {
        let rules = Rc::new(self.rules);
        loop {
            let (socket, address) = accept(&self.listener).await;
            let client = server.borrow_mut().admit(&socket, address);
            if let Ok(client) = client {
                let (server, router, rules) = (Rc::clone(&server), self.router.clone(), Rc::clone(&rules));
                spawn(serve(server, socket, client, router, rules));
            } else {
                // The system accepts a text as short as this at once.
                let _ = socket.try_write(FULL);
            }
        }
    }
}

/// Serves one connection until it ends.
async fn serve(
    server: ServerHandle,
    socket: TcpStream,
    client: Rc<Client>,
    router: Router,
    rules: Rc<Rules>,
) {
    let acceptor = server.borrow().certificates.acceptor();
    let is_encrypted = server.borrow().global.config.has_only_tls();
    let limit = Duration::from_secs(server.borrow().tunables.http_timeout.into());
    // Without it, responses are only slower.
    let _ = socket.set_nodelay(true);
    let Ok(Ok((reader, writer))) = timeout(limit, open(socket, acceptor, is_encrypted)).await else {
        return server.borrow_mut().global.clients.remove(&client);
    };
    let (sender, jobs) = mpsc::channel(1);
    let caller = CallerHandle(sender);
    let respond = |request: hyper::Request<Incoming>| -> Responding {
        let (rules, router, caller, client) =
            (Rc::clone(&rules), router.clone(), caller.clone(), Rc::clone(&client));
        Box::pin(async move {
            Ok(respond(&rules, router, caller, request.map(Body::new), limit, &client.buffers).await)
        })
    };
    let mut caller = Caller::new(server, &client);
    let writer = TimedWriter::new(writer, limit, &client.buffers);
    let has_panicked = tokio::select! {
        () = converse(reader, writer, limit, &respond) => false,
        done = isolate(caller.work(jobs)) => done.is_none(),
        () = client.killed() => false,
    };
    if has_panicked {
        caller.server.borrow_mut().report_panic(&client);
    }
    caller.session.close(&mut caller.server.borrow_mut());
}

/// Serves a router on this thread, without TLS or a login, until the process ends. The listener must be non-blocking.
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
                let ((reader, writer), buffers) = (plain(socket), Buffers::default());
                converse(reader, TimedWriter::new(writer, TIMEOUT, &buffers), TIMEOUT, &respond).await;
            });
        }
    }))
}

type Responding = Boxed<'static, Result<Response<Body>, Infallible>>;

/// Answers the requests of one connection until it ends, or the head of the next request takes longer than `timeout`.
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

/// Responds to one request.
async fn respond(
    rules: &Rules,
    mut router: Router,
    caller: CallerHandle,
    request: hyper::Request<Body>,
    timeout: Duration,
    buffers: &Buffers,
) -> Response<Body> {
    let origin = request.headers().get(ORIGIN).cloned();
    let route = async {
        if let Some(response) = Rules::preflight(&request) {
            return Ok(response);
        }
        rules.admit(&request, &caller).await?;
        let (mut head, body) = request.into_parts();
        head.extensions.insert(read_body(body, timeout, buffers).await?);
        head.extensions.insert(caller);
        let Ok(response) = router.call(hyper::Request::from_parts(head, Body::empty())).await;
        Ok(response)
    };
    let mut response = route.await.unwrap_or_else(Problem::into_response);
    buffers.set(Buffer::Input, 0);
    buffers.set(Buffer::Output, 0);
    buffers.set(Buffer::Response, usize::try_from(response.body().size_hint().lower()).unwrap_or(0));
    rules.sign(origin, response.headers_mut());
    response
}
