//! Likes and carts over HTTP, replicated between processes: `service NAME ADDRESS [PEER_ADDRESS]...`
//!
//! There is no authentication, so listen only on a trusted network.

#![allow(clippy::print_stderr, clippy::disallowed_methods)]

use std::{env, error::Error, process, thread, time::Duration};

use axum::extract::{Path, Request, State};
use axum::middleware::{Next, from_fn};
use axum::routing::{get, post};
use axum::{Router, body::Bytes, http::StatusCode};
use quipu_crdt::{Cart, OrMapState, PnCounterMap, Writer, lattice};
use quipu_replica::Replica;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

lattice! {
    struct Shop {
        likes: PnCounterMap<String>,
        carts: OrMapState<String, Cart<String>>,
        ..
    }
}

const TIMEOUT: Duration = Duration::from_secs(10);

type App = State<Replica<Shop>>;
type Reply<T> = Result<T, (StatusCode, String)>;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = env::args().collect();
    let [_, name, address, peers @ ..] = &arguments[..] else {
        return Err("usage: service NAME ADDRESS [PEER_ADDRESS]...".into());
    };

    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let shop = Replica::open(format!("{name}.data"), "shop", name).map_err(|it| it.to_string())?;
    let listener = tokio::net::TcpListener::bind(address).await?;
    eprintln!("{} listens on {}", shop.id(), listener.local_addr()?);

    // Clients wait until the first exchange with each peer has succeeded or failed.
    let starting = watch::Sender::new(());
    for peer in peers {
        let (shop, peer, first) = (shop.clone(), peer.clone(), starting.subscribe());
        thread::spawn(move || sync_forever(&shop, &peer, first));
    }
    let once_started = from_fn(move |request: Request, next: Next| {
        let starting = starting.clone();
        async move {
            starting.closed().await;
            next.run(request).await
        }
    });

    // A full disk fails only the writes. After any other failure of the disk, exit and let the supervisor restart us.
    let mut changes = shop.watch();
    thread::spawn(move || {
        loop {
            if let Err(error) = changes.wait(Duration::MAX) {
                eprintln!("{error}");
                process::exit(1);
            }
        }
    });

    let answer = async |shop: App, request: Bytes| reply(|| shop.answer(&request));
    let routes = Router::new()
        .route("/likes/{post}", get(likes).post(like))
        .route("/carts/{user}/{product}", get(quantity).post(add))
        .route_layer(once_started)
        .route("/sync", post(answer))
        .with_state(shop.clone());

    let peers = peers.to_vec();
    let end = async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        tokio::task::block_in_place(|| leave(&shop, &peers));
    };
    Ok(axum::serve(listener, routes)
        .with_graceful_shutdown(end)
        .await?)
}

/// Returns a function that posts a request to a peer, and returns the reply.
fn transport(peer: &str) -> impl Fn(&[u8]) -> Result<Vec<u8>, Box<dyn Error>> {
    let config = ureq::config::Config::builder()
        .proxy(None)
        .http_status_as_error(false);
    let http = config.timeout_global(Some(TIMEOUT)).build().new_agent();
    move |request| {
        let mut response = http.post(format!("http://{peer}/sync")).send(request)?;
        let body = response.body_mut().read_to_vec()?;
        if !response.status().is_success() {
            return Err(format!(
                "{}: {}",
                response.status(),
                String::from_utf8_lossy(&body).trim()
            )
            .into());
        }
        Ok(body)
    }
}

/// Gives the last changes and the ID to the first peer that takes them. The next new process continues under that ID.
fn leave(shop: &Replica<Shop>, peers: &[String]) {
    for peer in peers.iter().chain(peers) {
        match shop.leave(peer, transport(peer)) {
            Ok(()) => return eprintln!("{} has left to {peer}", shop.id()),
            Err(error) => eprintln!("cannot leave to {peer}: {error}"),
        }
    }
}

/// Drops `first` after the first exchange.
fn sync_forever(shop: &Replica<Shop>, peer: &str, first: watch::Receiver<()>) {
    let send = transport(peer);
    let mut first = Some(first);
    let mut changes = shop.watch();
    let mut last_error = None;
    loop {
        let error = shop.sync_with(peer, &send).err().map(|it| it.to_string());
        first.take();
        match &error {
            _ if error == last_error => {}
            Some(error) => {
                eprintln!("cannot synchronize with {peer}, and will keep trying: {error}");
            }
            None => eprintln!("synchronized with {peer} again"),
        }
        last_error = error;

        // Send each change at once. The timeout finds a peer that has restarted, or that does not call us.
        if last_error.is_some() || changes.wait(Duration::from_secs(1)).is_err() {
            thread::sleep(Duration::from_millis(200));
        }
    }
}

async fn likes(shop: App, Path(post): Path<String>) -> Reply<String> {
    reply(|| shop.read(|shop| format!("{}\n", shop.likes.get(&post))))
}

async fn like(shop: App, Path(post): Path<String>) -> Reply<()> {
    reply(|| shop.update(|shop, me| shop.likes.add(me, post, 1).map(drop)))
}

async fn quantity(shop: App, Path((user, product)): Path<(String, String)>) -> Reply<String> {
    let cart = reply(|| shop.read(|shop| shop.carts.get(&user).cloned()))?;
    Ok(format!("{}\n", cart.unwrap_or_default().quantity(&product)))
}

async fn add(shop: App, Path((user, product)): Path<(String, String)>) -> Reply<()> {
    let add = |cart: &mut Cart<_>, writer: &mut Writer| cart.add(writer, product, 1);
    reply(|| shop.update(|shop, me| shop.carts.modify(me, user, add).map(drop)))
}

/// Makes a call that waits for the disk, without delaying other requests.
fn reply<T, E: Error>(call: impl FnOnce() -> Result<T, E>) -> Reply<T> {
    let result = tokio::task::block_in_place(call);
    result.map_err(|error| (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")))
}
