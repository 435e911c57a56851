//! `--http`: a JSON API over HTTP, for web pages and other programs without a Redis client.
//!
//! Each connection has a [client](caller) of its own in the server, the *caller*, which runs its requests. `axum`
//! needs `Send` futures and the server's state is not `Send`, so requests reach the caller over a channel.
//!
//! - `gateway.rs`: the path of a request. `socket/`: requests and events on a WebSocket.
//! - `caller.rs`: a connection's client. `guard.rs`: request checks. `timeouts.rs`: slow clients.
//! - `endpoint.rs`: endpoints and their requests. `json.rs`, `problem.rs`: replies and errors as JSON.
//! - `token.rs`: signed tokens. `permits.rs`: their commands and limits. `error.rs`: the errors of both.
//! - `data_types.rs`, `commands.rs`, `states.rs`, `sources.rs`, `presence.rs`, `events.rs`, `status.rs`,
//!   `openapi.rs`: the endpoints.
//! - `watch.rs`: a stream of events. `unsent.rs`: its backlog. `values.rs`: the event of a key.
//! - `collections.rs`: the changes of sets and hashes. `merge_patch.rs`: their encoding.
//! - `source_part.rs`: the transactions of an outbox. `rejections.rs`: its errors, which are kept for a retry.
//! - `metrics_port.rs`: the spare files of the port for metrics and probes.
//! - `prefixes.rs`: the prefixes that a sharded server can watch. `loading.rs`: the responses during a start.
//!
//! The HTTP layer checks access tokens, and permits only a short list of commands. An ACL user for each page would be
//! replicated data, and arbitrary commands could not be limited in size.
//!
//! An event has a key's value and the positions of sources, which must match. The server reads the positions before and
//! after the key, and retries if they differ.

mod caller;
mod collections;
mod commands;
mod data_types;
mod endpoint;
mod error;
mod events;
mod gateway;
mod guard;
mod json;
pub(crate) mod loading;
mod merge_patch;
mod metrics_port;
mod openapi;
mod permits;
mod prefixes;
mod presence;
mod problem;
mod rejections;
mod socket;
mod source_part;
mod sources;
mod states;
mod status;
mod timeouts;
mod token;
mod unsent;
mod values;
mod watch;

use std::cell::Cell;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::Response;
use axum::response::IntoResponse;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{Join, join};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tower_service::Service as _;

use self::caller::{CallerHandle, HttpClient};
use self::endpoint::Endpoint;
use self::gateway::Gateway;
use self::guard::Rules;
use self::metrics_port::SpareFiles;
use self::timeouts::TimedWriter;
pub use self::token::Claims;
use crate::config::Config;
use crate::error::StartError;
use crate::net::allowance::ConnectionAllowance;
use crate::net::limits::MAX_PROBES;
use crate::net::stream::{ReadEnd, accept, open, plain};
use crate::net::tls::{Certificates, TlsAcceptor};
use crate::registry::{Buffers, Client};
use crate::server::ServerHandle;
use crate::tasks::{Boxed, block_on, isolate, poll_until, spawn};

/// The timeout of [`serve_router`], and of connections during a start.
const TIMEOUT: Duration = Duration::from_mins(1);

/// The response to a client beyond the maximum number of clients.
const FULL: &[u8] =
    b"HTTP/1.1 503 Too Many Clients\r\nRetry-After: 1\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";

/// An address that the server listens on.
pub(crate) struct HttpListener {
    listener: TcpListener,
    router: Router,
    rules: Rc<Rules>,
    requires_tls: bool,
}

/// A listener, as the server uses it while it loads its data.
pub(crate) struct HttpSocket<'a> {
    pub(crate) listener: &'a TcpListener,
    pub(crate) acceptor: Option<TlsAcceptor>,
    pub(crate) requires_tls: bool,
    pub(crate) is_for_metrics: bool,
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
///
/// Without `tls-metrics`, the address for metrics accepts plain HTTP, which probes speak.
pub(crate) async fn listen(
    config: &Config,
    has_tls: bool,
) -> Result<(Vec<HttpListener>, Vec<String>), StartError> {
    let mut listeners = Vec::new();
    let mut lines = Vec::new();
    let http = &config.http;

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
        let (prefers_tls, requires_tls) = if is_for_metrics {
            (config.tls.metrics, config.tls.metrics)
        } else {
            (has_tls, config.has_only_tls())
        };
        let scheme = if prefers_tls { "https" } else { "http" };
        lines.push(format!("http   {scheme}://{address}/{path}"));

        let rules = Rules {
            origins,
            is_for_metrics,
            is_public: is_for_metrics && !http.metrics_login,
            is_local: address.ip().is_loopback(),
            token_secrets: http.token_secrets.clone(),
        };
        listeners.push(HttpListener {
            listener,
            router: endpoint::router(&endpoints),
            rules: Rc::new(rules),
            requires_tls,
        });
    }
    Ok((listeners, lines))
}

impl HttpListener {
    pub(crate) fn socket(&self, certificates: &Certificates) -> HttpSocket<'_> {
        HttpSocket {
            listener: &self.listener,
            acceptor: self.acceptor(certificates),
            requires_tls: self.requires_tls,
            is_for_metrics: self.rules.is_for_metrics,
        }
    }

    fn acceptor(&self, certificates: &Certificates) -> Option<TlsAcceptor> {
        if self.rules.is_for_metrics {
            certificates.metrics_acceptor()
        } else {
            certificates.acceptor()
        }
    }

    pub(crate) async fn accept_all(self, server: ServerHandle) {
        let this = Rc::new(self);
        if this.rules.is_for_metrics {
            return this.accept_probes(server).await;
        }

        loop {
            let (socket, address) = accept(&this.listener).await;
            let client = server.borrow_mut().admit(socket.local_addr().ok(), address);
            match client {
                Ok(client) => _ = spawn(Rc::clone(&this).serve(Rc::clone(&server), socket, client)),
                // The socket's buffer has room for this short response.
                Err(_) => _ = socket.try_write(FULL),
            }
        }
    }

    /// Accepts the connections of the port for metrics forever. The limits for clients do not apply to them.
    async fn accept_probes(self: Rc<Self>, server: ServerHandle) {
        let allowance = ConnectionAllowance::new(MAX_PROBES);
        let spare = Rc::new(SpareFiles::new());
        loop {
            let (socket, address) = spare.accept(&self.listener).await;
            let local = socket.local_addr().ok();
            let client = server.borrow_mut().admit_probe(local, address);
            let connection = Rc::clone(&self).serve(Rc::clone(&server), socket, client);

            let (this, spare, place) = (Rc::clone(&self), Rc::clone(&spare), allowance.take());
            spawn(async move {
                place.hold(Box::pin(connection)).await;
                spare.refill(&this.listener);
            });
        }
    }

    /// Serves one connection until it ends, or its client is killed. A running batch of an outbox may outlast the
    /// connection by the HTTP timeout.
    async fn serve(self: Rc<Self>, server: ServerHandle, socket: TcpStream, client: Rc<Client>) {
        let acceptor = self.acceptor(&server.borrow().certificates);
        let limit = Duration::from_secs(server.borrow().tunables.http_timeout.into());

        // A failure is harmless: responses are only slower.
        let _ = socket.set_nodelay(true);
        let Ok(Ok((reader, writer))) =
            timeout(limit, open(socket, acceptor, self.requires_tls)).await
        else {
            return server.borrow_mut().global.clients.remove(&client);
        };

        let (handle, jobs) = CallerHandle::channel();
        let gateway = Gateway {
            server: Rc::clone(&server),
            router: self.router.clone(),
            rules: Rc::clone(&self.rules),
            caller: handle,
            client: Rc::clone(&client),
            timeout: limit,
        };

        let mut caller = HttpClient::new(Rc::clone(&server), &client);
        let writer = TimedWriter::new(writer, limit, &client.buffers);
        let must_finish = Rc::clone(&caller.must_finish);
        let mut upgraded = None;
        let connection = async {
            serve_connection(reader, writer, &gateway, &mut upgraded).await;
            poll_until(limit, &mut || !must_finish.get()).await;
        };

        let has_panicked = tokio::select! {
            () = connection => false,
            done = isolate(caller.work(jobs)) => done.is_none(),
            () = client.killed() => false,
        };

        if has_panicked {
            caller.server.borrow_mut().report_panic(&client);
        }

        if let Some(upgraded) = &mut upgraded {
            let reason = if has_panicked {
                socket::CloseReason::Internal
            } else if server.borrow().global.pause.is_closing() {
                socket::CloseReason::Shutdown
            } else {
                socket::CloseReason::Killed
            };
            socket::close(upgraded, reason).await;
        }
        caller.session.close(&mut caller.server.borrow_mut());
        if let Some(upgraded) = &mut upgraded {
            socket::linger(upgraded.get_mut()).await;
        }
    }
}

/// Answers the requests of a connection, and serves its WebSocket if it asks for one. That is left in `upgraded`, so
/// that the caller can close it after cancelling this future.
async fn serve_connection<'a>(
    reader: ReadEnd,
    writer: TimedWriter<'a>,
    gateway: &Gateway,
    upgraded: &mut Option<Box<WebSocketStream<Join<ReadEnd, TimedWriter<'a>>>>>,
) {
    let socket_headers = Cell::new(None);
    let respond = |request: Request| -> ResponseFuture {
        if request.uri().path() != socket::PATH || gateway.rules.is_for_metrics {
            let gateway = gateway.clone();
            return Box::pin(async move { Ok(gateway.respond(request).await) });
        }

        // Browsers apply no CORS to a WebSocket, so this check is the only one.
        let handshake = gateway
            .rules
            .check_origin(&request)
            .and_then(|()| socket::handshake(&request));
        let response = match handshake {
            Ok((response, headers)) => {
                socket_headers.set(Some(headers));
                response
            }
            Err(problem) => problem.into_response(),
        };
        Box::pin(async { Ok(response) })
    };

    let (stream, unread) = serve_http1(reader, writer, gateway.timeout, &respond).await;
    if let Some(headers) = socket_headers.take() {
        let upgraded = upgraded.insert(socket::upgrade(stream, unread).await);
        // The box keeps this large future out of the connections that never need it.
        Box::pin(socket::serve(upgraded, headers, gateway)).await;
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
                let respond =
                    |request: Request| -> ResponseFuture { Box::pin(router.clone().call(request)) };
                let (reader, writer) = plain(socket);
                let buffers = Buffers::default();
                serve_http1(
                    reader,
                    TimedWriter::new(writer, TIMEOUT, &buffers),
                    TIMEOUT,
                    &respond,
                )
                .await;
            });
        }
    }))
}

type ResponseFuture = Boxed<'static, Result<Response<Body>, Infallible>>;

/// Answers the requests of one connection until it ends or switches protocols, or the next request's head
/// exceeds `timeout`. Returns the connection, and the bytes that were read behind the last request.
async fn serve_http1<'a>(
    reader: ReadEnd,
    writer: TimedWriter<'a>,
    timeout: Duration,
    respond: &dyn Fn(Request) -> ResponseFuture,
) -> (Join<ReadEnd, TimedWriter<'a>>, Vec<u8>) {
    let mut builder = http1::Builder::new();
    // Without `writev`, hyper copies a response into a buffer of up to twice its size, which no limit counts.
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(timeout)
        .writev(true);

    let service = service_fn(|request: hyper::Request<Incoming>| respond(request.map(Body::new)));
    let mut connection = builder.serve_connection(TokioIo::new(join(reader, writer)), service);

    // An error of one connection has no effect on others.
    let _ = (&mut connection).await;
    let parts = connection.into_parts();
    (parts.io.into_inner(), parts.read_buf.to_vec())
}
