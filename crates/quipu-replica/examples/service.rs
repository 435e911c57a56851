//! Likes and carts over HTTP, replicated between processes: `service NAME ADDRESS [PEER_ADDRESS]...`
//!
//! There is no authentication, so listen only on a trusted network.

#![allow(clippy::print_stderr, clippy::disallowed_methods)]

use std::{env, error::Error, process, thread, time::Duration};

use axum::extract::{Path, State};
use axum::routing::{get, post};
use axum::{Router, body::Bytes, http::StatusCode};
use quipu_crdt::{Cart, OrMapState, PnCounterMap, Writer, lattice};
use quipu_replica::{Replica, ReplicaOptions};

lattice! {
    struct Shop {
        likes: PnCounterMap<String>,
        carts: OrMapState<String, Cart<String>>,
        ..
    }
}

type App = State<Replica<Shop>>;
type Reply<T> = Result<T, (StatusCode, String)>;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = env::args().collect();
    let [_, name, address, peers @ ..] = &arguments[..] else {
        return Err("usage: service NAME ADDRESS [PEER_ADDRESS]...".into());
    };

    let shop = ReplicaOptions::new()
        .dataset("shop")
        .open(format!("{name}.data"), name)
        .map_err(|error| error.to_string())?;
    let listener = tokio::net::TcpListener::bind(address).await?;
    eprintln!("{} listens on {}", shop.id(), listener.local_addr()?);
    for peer in peers {
        let (shop, url) = (shop.clone(), format!("http://{peer}/sync"));
        thread::spawn(move || sync_forever(&shop, &url));
    }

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
        .route("/sync", post(answer));
    Ok(axum::serve(listener, routes.with_state(shop)).await?)
}

fn sync_forever(shop: &Replica<Shop>, url: &str) {
    let config = ureq::config::Config::builder().proxy(None);
    let timeout = Some(Duration::from_secs(10));
    let http = config.timeout_global(timeout).build().new_agent();
    let send = |request: &[u8]| http.post(url).send(request)?.body_mut().read_to_vec();

    let mut changes = shop.watch();
    let mut last_error = None;
    loop {
        let error = shop.sync_with(url, send).err().map(|it| it.to_string());
        match &error {
            _ if error == last_error => {}
            Some(error) => {
                eprintln!("cannot synchronize with {url}, and will keep trying: {error}");
            }
            None => eprintln!("synchronized with {url} again"),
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
