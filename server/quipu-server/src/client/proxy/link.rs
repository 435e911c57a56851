//! The proxy's end of the connection to a holder, and the choice of that holder.
//!
//! Here a *link* is that connection, not one between sites. *Tracked* keys are those whose next change the holder
//! reports by an invalidation, as in Redis's client-side caching.

use std::convert::Infallible;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use quipu_store::Output;
use tokio::io::BufReader;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::wire::{HolderMessage, MAX_MESSAGE, ProxyRequest};
use crate::cluster::proxies::{KeyReaders, Proxies, ProxyLink, ProxyOutcome};
use crate::net::auth::Service;
use crate::net::frame_queue::receive_queued;
use crate::net::resp::Writer;
use crate::net::stream::ReadEnd;
use crate::registry::Client;
use crate::replication::dial;
use crate::server::{Server, ServerHandle};
use crate::tasks::spawn;

/// The time between two attempts to connect, and between two checks of an unavailable range.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// The number of unsent bytes from which a link takes no more requests.
const MAX_UNSENT: usize = 64 << 20;

/// The server that runs the commands of a range.
pub(super) enum RangeServer {
    This,
    Other(Rc<ProxyLink>),
    /// No holder is known, or none can be reached.
    Unavailable,
}

/// Returns the server for a range: the one that `MOVED` would name, or the next one if that is down. Starts a link to
/// that server if there is none yet.
pub(super) fn server_of(handle: &ServerHandle, range: u16) -> RangeServer {
    let Server {
        ranges,
        shards,
        proxies,
        ..
    } = &mut *handle.borrow_mut();
    let Some(ranges) = ranges
        .as_ref()
        .filter(|ranges| !ranges.serves(range, shards.holds(range)))
    else {
        return RangeServer::This;
    };

    for holder in ranges.other_holders(range) {
        let link = link_to(handle, proxies, &holder.address());
        if !link.is_down.get() {
            return RangeServer::Other(link);
        }
    }
    RangeServer::Unavailable
}

/// Returns the link to a server, and starts it if there is none yet.
fn link_to(handle: &ServerHandle, proxies: &mut Proxies, address: &str) -> Rc<ProxyLink> {
    let link = proxies.links.entry(address.to_owned()).or_insert_with(|| {
        let link = Rc::default();
        spawn(maintain(
            Rc::clone(handle),
            address.to_owned(),
            Rc::clone(&link),
        ));
        link
    });
    Rc::clone(link)
}

/// Runs a command at another server, as the client's user. Its reply must be one line of text, or an error. Returns
/// `None` if the server does not answer.
pub(in crate::client) async fn call(
    handle: &ServerHandle,
    client: &Client,
    address: &str,
    words: &[&str],
) -> Option<Result<String, String>> {
    let mut command = Writer::default();
    command.array(words.len());
    for word in words {
        command.bulk(word.as_bytes());
    }

    let link = link_to(handle, &mut handle.borrow_mut().proxies, address);
    let message = ProxyRequest {
        number: 0,
        user: client.user().clone(),
        database: 0,
        reads_here: false,
        tracked: Vec::new(),
        max_replies: MAX_MESSAGE / 2,
        commands: command.bytes.into(),
    };
    let ProxyOutcome::Replied { replies, .. } = request(handle, &link, client.id, message).await
    else {
        return None;
    };

    let text = str::from_utf8(&replies).ok()?.lines().next_back()?;
    Some(match replies.first()? {
        b'-' => Err(text.get(1..)?.to_owned()),
        b'+' => Ok(text.get(1..)?.to_owned()),
        _ => Ok(text.to_owned()),
    })
}

/// Sends a client's request, and waits at most `http-timeout` for its outcome. Registers the client for invalidations
/// of the request's tracked keys. Returns `NotRun` at once if the request is too large or the link's queue is full.
pub(super) async fn request(
    server: &ServerHandle,
    link: &ProxyLink,
    client: u64,
    mut request: ProxyRequest,
) -> ProxyOutcome {
    link.last_request.update(|number| number + 1);
    let number = link.last_request.get();
    request.number = number;

    if link.queue.size() >= MAX_UNSENT
        || request.commands.len() > MAX_MESSAGE / 2
        || link.queue.push(&request).is_err()
    {
        return ProxyOutcome::NotRun;
    }

    // The invalidation can arrive before the replies.
    for key in &request.tracked {
        link.readers
            .borrow_mut()
            .add(key, client, &server.borrow().global.clients);
    }
    drop(request);

    let (sender, outcome) = oneshot::channel();
    link.pending.borrow_mut().insert(number, sender);
    let limit = Duration::from_secs(server.borrow().tunables.http_timeout.into());
    timeout(limit, outcome)
        .await
        .ok()
        .and_then(Result::ok)
        .unwrap_or(ProxyOutcome::Unknown)
}

/// Invalidates keys that a client could not read, once their range has a server again.
pub(super) fn invalidate_later(handle: &ServerHandle, range: u16, keys: &[&[u8]], client: u64) {
    let Server {
        proxies, global, ..
    } = &mut *handle.borrow_mut();
    let readers = proxies.stranded.entry(range).or_insert_with(|| {
        spawn(wait_for_server(Rc::clone(handle), range));
        KeyReaders::default()
    });
    for key in keys {
        readers.add(key, client, &global.clients);
    }
}

/// Polls until a range has a server again, and then invalidates the keys that clients could not read.
async fn wait_for_server(handle: ServerHandle, range: u16) {
    sleep(RETRY_INTERVAL).await;
    while matches!(server_of(&handle, range), RangeServer::Unavailable) {
        sleep(RETRY_INTERVAL).await;
    }

    let Server {
        proxies, global, ..
    } = &mut *handle.borrow_mut();
    proxies
        .stranded
        .remove(&range)
        .unwrap_or_default()
        .invalidate_all(&global.clients);
}

/// Keeps a link connected until its server has left the cluster.
async fn maintain(server: ServerHandle, address: String, link: Rc<ProxyLink>) {
    let log_name = format!("{address} for HTTP clients");
    while server
        .borrow()
        .ranges
        .as_ref()
        .is_some_and(|ranges| ranges.knows_server(&address))
    {
        match dial::open(&server, &address, Service::Proxy).await {
            Ok((reader, writer)) => {
                link.is_down.set(false);
                server
                    .borrow_mut()
                    .global
                    .logger
                    .forget_link_state(&log_name);
                // Errors are ignored here. If the cause persists, the next attempt to connect logs it.
                tokio::select! {
                    _ = link.queue.write_all(writer, &|| {}) => {}
                    _ = read_all(&server, &link, BufReader::new(reader)) => {}
                }
                abandon(&server, &link, || ProxyOutcome::Unknown);
            }
            Err(error) => {
                server
                    .borrow_mut()
                    .global
                    .logger
                    .log_link_state(&log_name, &error.to_string());
                abandon(&server, &link, || ProxyOutcome::NotRun);
            }
        }
        sleep(RETRY_INTERVAL).await;
    }

    abandon(&server, &link, || ProxyOutcome::NotRun);
    let mut server = server.borrow_mut();
    server.proxies.links.remove(&address);
    server.global.logger.forget_link_state(&log_name);
}

async fn read_all(
    server: &ServerHandle,
    link: &ProxyLink,
    mut reader: BufReader<ReadEnd>,
) -> io::Result<Infallible> {
    loop {
        let message = receive_queued(&mut reader, MAX_MESSAGE).await?;
        let clients = &server.borrow().global.clients;
        let mut readers = link.readers.borrow_mut();

        match message {
            HolderMessage::Outcome(number, outcome) => {
                if let Some(sender) = link.pending.borrow_mut().remove(&number) {
                    // The client may have left.
                    let _ = sender.send(outcome);
                }
            }
            HolderMessage::Stale(Some(keys)) => {
                for key in &keys {
                    readers.invalidate(key, clients);
                }
            }
            HolderMessage::Stale(None) => readers.invalidate_all(clients),
        }
    }
}

/// Marks a link as down, and ends its pending requests with `outcome`. Invalidates all keys that were read over it,
/// because their changes can no longer be reported.
fn abandon(server: &ServerHandle, link: &ProxyLink, outcome: fn() -> ProxyOutcome) {
    link.is_down.set(true);
    link.queue.clear();
    for sender in link.pending.take().into_values() {
        // The client may have left.
        let _ = sender.send(outcome());
    }
    link.readers
        .borrow_mut()
        .invalidate_all(&server.borrow().global.clients);
}
