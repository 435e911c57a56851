//! The page of the demo and its server, which accepts only same-origin requests.

use std::convert::Infallible;
use std::net::{Ipv4Addr, TcpListener};
use std::sync::Arc;
use std::thread;

use axum::Router;
use axum::extract::{Path, Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::{get, post};
use futures_util::stream::{Stream, unfold};
use quipu_server::{StartError, serve_router};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use super::cluster::Cluster;
use super::error::DashboardError;
use super::sites::Sites;
use super::temp_dir::TempDir;

/// The page: one file without other resources.
const PAGE: &str = concat!(
    include_str!("assets/page.html"),
    "<style>\n",
    include_str!("assets/page.css"),
    "</style>\n<script type=\"module\">\n",
    include_str!("assets/page.js"),
    "</script>\n"
);

const PORT: u16 = 7070;

/// The number of ports from [`PORT`] on that are tried, before the system chooses one.
const PORT_COUNT: u16 = 20;

/// Number of sites.
const SITES: usize = super::state::NAMES.len();

/// Starts the sites and serves the page until Ctrl-C. Calls `ready` with the page's URL.
///
/// The sites are child processes: this program, with the argument `serve`.
pub fn show<C: Cluster>(port: Option<u16>, ready: &dyn Fn(&str)) -> Result<(), DashboardError> {
    let listener = listen(port)?;
    let port = listener.local_addr()?.port();

    let dir = TempDir::new().map_err(DashboardError::TempDir)?;
    // No signal handler is installed yet, so Ctrl-C ends this process. Child processes that wait for its end then
    // stop the sites and remove the directory.
    let sites = Arc::new(Sites::start::<C>(&dir)?);

    let mut signals = Signals::new([SIGINT, SIGTERM, SIGHUP])?;
    let polled = Arc::clone(&sites);
    thread::spawn(move || polled.poll_forever());
    let served = Arc::clone(&sites);
    thread::spawn(move || serve(listener, port, served));

    ready(&format!("http://127.0.0.1:{port}/"));

    signals.forever().next();
    sites.stop();
    Ok(())
}

/// Binds a non-blocking listener on loopback: to the given port, or else to the first free one.
fn listen(port: Option<u16>) -> Result<TcpListener, DashboardError> {
    let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
    let listener = match port {
        Some(port) => bind(port),
        None => (PORT..PORT + PORT_COUNT)
            .map(bind)
            .find(Result::is_ok)
            .unwrap_or_else(|| bind(0)),
    };
    let listener = listener.and_then(|listener| listener.set_nonblocking(true).map(|()| listener));
    listener.map_err(DashboardError::Listen)
}

fn serve(listener: TcpListener, port: u16, sites: Arc<Sites>) -> Result<(), StartError> {
    let router = Router::new()
        .route("/", get(|| async { Html(PAGE) }))
        .route("/events", get(events))
        .route("/sites/{site}/commands", post(command))
        .route("/sites/{site}/kill", post(kill))
        .route("/sites/{site}/start", post(start))
        .route("/links/{one}/{other}/{state}", post(link))
        .layer(from_fn_with_state(port, check_origin))
        .with_state(sites);
    serve_router(listener, router)
}

/// Rejects cross-origin requests, and adds the security headers to the responses to all others.
async fn check_origin(State(port): State<u16>, request: Request, next: Next) -> Response {
    if is_same_origin(&request, port) {
        add_security_headers(next.run(request).await)
    } else {
        StatusCode::FORBIDDEN.into_response()
    }
}

/// Returns true if a request has this page's `Origin`, or is a `GET` without one. The check of `Host` prevents DNS
/// rebinding.
fn is_same_origin(request: &Request, port: u16) -> bool {
    let text = |name| {
        request
            .headers()
            .get(name)
            .and_then(|value: &HeaderValue| value.to_str().ok())
    };

    let Some(host) = text(header::HOST) else {
        return false;
    };
    let is_loopback = ["127.0.0.1", "localhost"].iter().any(|name| match port {
        80 => host == *name,
        _ => host == format!("{name}:{port}"),
    });
    if !is_loopback {
        return false;
    }

    match text(header::ORIGIN) {
        Some(origin) => origin.strip_prefix("http://") == Some(host),
        None => request.method() == Method::GET,
    }
}

/// Adds the security headers.
fn add_security_headers(mut response: Response) -> Response {
    let policy = "default-src 'none'; connect-src 'self'; img-src data:; style-src 'unsafe-inline'; \
                  script-src 'unsafe-inline'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
    let headers: &mut HeaderMap = response.headers_mut();
    headers.insert(
        header::CONTENT_SECURITY_POLICY,
        HeaderValue::from_static(policy),
    );
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// Sends the current state, and then each change.
async fn events(
    State(sites): State<Arc<Sites>>,
) -> Sse<impl Stream<Item = Result<Event, Infallible>>> {
    let mut updates = sites.subscribe();
    updates.mark_changed();
    let events = unfold(updates, async |mut updates| {
        updates.changed().await.ok()?;
        let event = Event::default().data(&*updates.borrow_and_update());
        Some((Ok(event), updates))
    });
    Sse::new(events).keep_alive(KeepAlive::default())
}

/// Runs the Redis command in the request's body at a site. Answers 404 for an unknown site, 400 if the page may not
/// send that command, and otherwise 204, even if the command fails.
async fn command(
    State(sites): State<Arc<Sites>>,
    Path(site): Path<usize>,
    line: String,
) -> StatusCode {
    if site >= SITES {
        return StatusCode::NOT_FOUND;
    }
    // The call blocks while the site waits for its home.
    match tokio::task::spawn_blocking(move || sites.run_command(site, &line)).await {
        Ok(true) => StatusCode::NO_CONTENT,
        _ => StatusCode::BAD_REQUEST,
    }
}

/// Kills a site. If it was the home, also times the failover with a write at another site, and answers only after that.
async fn kill(State(sites): State<Arc<Sites>>, Path(site): Path<usize>) -> StatusCode {
    if site >= SITES {
        return StatusCode::NOT_FOUND;
    }
    // If the site was the home, this blocks until a decision has ended at another site.
    match tokio::task::spawn_blocking(move || sites.kill(site)).await {
        Ok(()) => StatusCode::NO_CONTENT,
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

async fn start(State(sites): State<Arc<Sites>>, Path(site): Path<usize>) -> StatusCode {
    if site >= SITES {
        return StatusCode::NOT_FOUND;
    }
    sites.restart(site);
    StatusCode::NO_CONTENT
}

/// Cuts or heals the link between two sites.
async fn link(
    State(sites): State<Arc<Sites>>,
    Path((one, other, state)): Path<(usize, usize, String)>,
) -> StatusCode {
    if one >= SITES || other >= SITES || one == other || !["cut", "healed"].contains(&&*state) {
        return StatusCode::NOT_FOUND;
    }
    sites.set_cut(one, other, state == "cut");
    StatusCode::NO_CONTENT
}
