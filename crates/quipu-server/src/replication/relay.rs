//! Published messages for clients at other servers of the cluster. As in Redis Cluster, a message reaches the subscribers at all of them.
//!
//! A server connects to each other one as a client, and calls `QUIPU.RELAY`. The replies acknowledge the messages.

use std::cell::Cell;
use std::convert::Infallible;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use quipu_site::Message;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::time::sleep;

use super::handshake::write_command;
use crate::clock::steady;
use crate::net::framing::{SILENCE, with_timeout};
use crate::net::resp::Writer;
use crate::net::stream::{ReadEnd, WriteEnd};
use crate::pubsub::missed::is_published;
use crate::pubsub::relay::Route;
use crate::replication::handshake;
use crate::server::handle::ServerHandle;
use crate::tasks::spawn;

/// The size of one write, in bytes.
const BATCH: usize = 64 << 10;

/// The maximum length of a reply, in bytes.
const MAX_REPLY: u64 = 4096;

/// The time between two attempts to connect.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// The time for which the dropped messages of a server that is gone are remembered, in milliseconds.
const ROUTE_TIMEOUT: u64 = 600_000;

/// Sends the messages of all queues.
pub(crate) async fn relay_all(server: ServerHandle) {
    let added = server.borrow().global.relay.added();
    loop {
        added.notified().await;
        for route in server.borrow_mut().global.relay.take_new() {
            spawn(relay(Rc::clone(&server), route));
        }
    }
}

/// Serves a route until its server has been gone for long. A connection is used also while the server's announcements do not arrive.
async fn relay(server: ServerHandle, route: Rc<Route>) {
    let feed = &route.feed;
    let mut known = steady();
    let place = format!("{} for published messages", route.address);
    loop {
        feed.ready().await;
        let is_known =
            server.borrow().ranges.as_ref().is_some_and(|ranges| ranges.knows_server(&route.address));
        feed.set_has_receiver(is_known);
        if is_known {
            let Err(error) = exchange(&server, &route, &place).await;
            known = steady();
            // The other server may close an idle connection.
            if feed.is_idle() {
                continue;
            }
            server.borrow_mut().global.logger.link_state(&place, &error.to_string());
        } else if steady() >= known + ROUTE_TIMEOUT {
            break;
        }
        feed.interrupt(true, &server.borrow().global.channels);
        server.borrow_mut().global.update_relay_congestion();
        sleep(RETRY_INTERVAL).await;
    }
    let mut server = server.borrow_mut();
    server.global.logger.forget(&place);
    server.global.relay.remove(&route.address);
}

/// Connects, and sends messages until the connection fails.
async fn exchange(server: &ServerHandle, route: &Route, place: &str) -> io::Result<Infallible> {
    let (reader, writer) = connect(server, &route.address).await?;
    route.feed.resume();
    server.borrow_mut().global.update_relay_congestion();
    // The number of writes and replies, to notice silence.
    let progress = &Cell::new(0);
    tokio::select! {
        result = write_all(route, progress, writer) => result,
        result = read_all(server, route, progress, reader, place) => result,
        () = silence(route, progress) => Err(io::Error::other(format!("no answer for {} seconds", SILENCE.as_secs()))),
    }
}

async fn write_all(route: &Route, progress: &Cell<u64>, mut writer: WriteEnd) -> io::Result<Infallible> {
    loop {
        route.feed.ready().await;
        let mut commands = Writer::default();
        for message in route.feed.take(BATCH) {
            match Message::decode(&message) {
                Some(Message::Published { channel, payload }) => {
                    write_command(&mut commands, &[b"QUIPU.RELAY", channel, payload]);
                }
                _ => write_command(&mut commands, &[b"QUIPU.RELAY", b"", &message, b"DROPPED"]),
            }
        }
        for (number, chunk) in commands.bytes.chunks(2 * BATCH).enumerate() {
            writer.write_all(chunk).await?;
            // Only a large message has no reply for long.
            progress.update(|progress| progress + u64::from(number > 0));
        }
        writer.flush().await?;
    }
}

async fn read_all(
    server: &ServerHandle,
    route: &Route,
    progress: &Cell<u64>,
    mut reader: BufReader<ReadEnd>,
    place: &str,
) -> io::Result<Infallible> {
    loop {
        let reply = reply(&mut reader).await?;
        if reply.starts_with("-BUSY") || route.feed.in_flight() == 0 {
            return Err(io::Error::other(reply));
        }
        let was_full = route.feed.holds_publishers();
        let message = route.feed.acknowledge().unwrap_or_default();
        progress.update(|progress| progress + 1);
        // Earlier releases refuse the list of dropped messages.
        if reply.starts_with('-') && is_published(&message) {
            let mut server = server.borrow_mut();
            route.feed.note_dropped(&message, &server.global.channels);
            server.global.logger.link_state(place, &reply[1..]);
        }
        if was_full && !route.feed.holds_publishers() {
            server.borrow_mut().global.update_relay_congestion();
        }
    }
}

/// Waits until messages have been in flight without progress for too long.
async fn silence(route: &Route, progress: &Cell<u64>) {
    let mut idle = 0;
    while idle < SILENCE.as_secs() {
        let before = progress.get();
        let was_waiting = route.feed.in_flight() > 0;
        sleep(Duration::from_secs(1)).await;
        idle = if was_waiting && progress.get() == before { idle + 1 } else { 0 };
    }
}

/// Connects to a server, and checks that it answers.
async fn connect(server: &ServerHandle, address: &str) -> io::Result<(BufReader<ReadEnd>, WriteEnd)> {
    let password = server.borrow().global.config.password.clone();
    let mut greeting = Writer::default();
    let (reader, mut writer) = handshake::connect(server, address).await?;
    let mut reader = BufReader::new(reader);
    match password {
        Some(password) => write_command(&mut greeting, &[b"AUTH", password.as_bytes()]),
        None => write_command(&mut greeting, &[b"PING"]),
    }
    let greet = async {
        writer.write_all(&greeting.bytes).await?;
        writer.flush().await?;
        reply(&mut reader).await
    };
    // After an error, the replies to the messages tell whether they are accepted.
    with_timeout(greet).await?;
    Ok((reader, writer))
}

/// Reads a reply of one line.
async fn reply(reader: &mut BufReader<ReadEnd>) -> io::Result<String> {
    let mut line = Vec::new();
    reader.take(MAX_REPLY).read_until(b'\n', &mut line).await?;
    let line = line.strip_suffix(b"\r\n");
    let line =
        line.ok_or_else(|| io::Error::new(io::ErrorKind::UnexpectedEof, "the connection was closed"))?;
    Ok(String::from_utf8_lossy(line).into_owned())
}
