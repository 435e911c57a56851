//! Published messages for clients at other servers of the cluster. As in Redis Cluster, a message reaches the subscribers at all of them.
//!
//! A server connects to each other one as a client, and calls `QUIPU.RELAY`. The replies acknowledge the messages.

use std::cell::Cell;
use std::convert::Infallible;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use quipu_site::Message;
use quipu_store::Output;
use serde_bytes::Bytes;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::clock::steady;
use crate::cluster::Ranges;
use crate::net::framing::{SILENCE, with_timeout};
use crate::net::resp::Writer;
use crate::net::stream::{ReadEnd, WriteEnd};
use crate::replication::handshake::{self, Feed};
use crate::replication::shared_log::SharedLog;
use crate::server::Server;
use crate::shard::Handle;
use crate::tasks::spawn;

/// The size of one write, in bytes.
const BATCH: usize = 64 << 10;

/// The maximum length of a reply, in bytes.
const MAX_REPLY: u64 = 4096;

/// The time between two attempts to connect.
const RETRY: Duration = Duration::from_millis(250);

/// Time for which a server that is gone can still learn what it has missed, in milliseconds.
const REMEMBERED: u64 = 600_000;

/// The queues for other servers.
#[derive(Default)]
pub(crate) struct Relay {
    routes: Vec<Rc<Route>>,
    /// Wakes the task that starts those of new routes.
    added: Rc<Notify>,
}

#[derive(Default)]
struct Route {
    address: String,
    feed: Feed,
    has_task: Cell<bool>,
    /// The number of writes and replies, to notice silence.
    progress: Cell<u64>,
}

impl Relay {
    /// Begins to pass messages on to a server, unless that is known.
    pub(crate) fn add(&mut self, address: String) {
        if self.routes.iter().all(|route| route.address != address) {
            self.routes.push(Rc::new(Route { address, ..Route::default() }));
            self.added.notify_one();
        }
    }
}

impl Ranges {
    pub(crate) fn feeds(&self) -> impl Iterator<Item = &Feed> {
        self.relay.routes.iter().map(|route| &route.feed)
    }
}

impl Server {
    /// Sends a published message to all other servers.
    pub(crate) fn relay(&mut self, channel: &[u8], payload: &[u8]) {
        let message = Message::Published { channel: Bytes::new(channel), payload: Bytes::new(payload) };
        if self.relay_except(&message.encode().into(), &[]) {
            self.update_congestion();
        }
    }

    /// Sends an encoded message to the servers that have no link to the entered shard.
    pub(crate) fn relay_to_unlinked(&mut self, message: &Rc<[u8]>) {
        let members = self.site.members();
        let linked = self.links.keys().filter_map(|name| members.get(name.as_str()));
        self.relay_except(message, &linked.map(|address| SharedLog::direct(address)).collect::<Vec<_>>());
    }

    /// Returns true if a queue is full.
    fn relay_except(&self, message: &Rc<[u8]>, addresses: &[&str]) -> bool {
        let (routes, mut is_full) = (self.ranges.iter().flat_map(|ranges| &ranges.relay.routes), false);
        for route in routes.filter(|route| !addresses.contains(&route.address.as_str())) {
            route.feed.push(Rc::clone(message), &self.channels);
            is_full |= route.feed.holds_publishers();
        }
        is_full
    }

    fn knows_server(&self, address: &str) -> bool {
        self.ranges.iter().flat_map(|ranges| ranges.map.all()).any(|holder| holder.address() == address)
    }
}

/// Sends the messages of all queues.
pub(crate) async fn relay_all(server: Rc<Handle>) {
    let Some(added) = server.borrow().ranges.as_ref().map(|ranges| Rc::clone(&ranges.relay.added)) else {
        return;
    };
    loop {
        added.notified().await;
        for route in server.borrow().ranges.iter().flat_map(|ranges| &ranges.relay.routes) {
            if !route.has_task.replace(true) {
                spawn(relay(Rc::clone(&server), Rc::clone(route)));
            }
        }
    }
}

/// Serves a route until its server has been gone for long. A connection is used also while the server's notices do not arrive.
async fn relay(server: Rc<Handle>, route: Rc<Route>) {
    let (feed, mut known) = (&route.feed, steady());
    let place = format!("{} for published messages", route.address);
    loop {
        feed.ready().await;
        feed.is_unheard.set(!server.borrow().knows_server(&route.address));
        if !feed.is_unheard.get() {
            let Err(error) = exchange(&server, &route, &place).await;
            known = steady();
            // The other server may close an idle connection.
            if feed.is_idle() {
                continue;
            }
            server.borrow_mut().logger.link_state(&place, &error.to_string());
        } else if steady() >= known + REMEMBERED {
            break;
        }
        server.borrow_mut().interrupt_feed(feed, true);
        sleep(RETRY).await;
    }
    let mut server = server.borrow_mut();
    server.logger.forget(&place);
    if let Some(ranges) = &mut server.ranges {
        ranges.relay.routes.retain(|other| !Rc::ptr_eq(other, &route));
    }
}

/// Connects, and sends messages until the connection fails.
async fn exchange(server: &Rc<Handle>, route: &Route, place: &str) -> io::Result<Infallible> {
    let (reader, writer) = connect(server, &route.address).await?;
    server.borrow_mut().resume_feed(&route.feed);
    tokio::select! {
        result = write_all(route, writer) => result,
        result = read_all(server, route, reader, place) => result,
        () = silence(route) => Err(io::Error::other(format!("no answer for {} seconds", SILENCE.as_secs()))),
    }
}

async fn write_all(route: &Route, mut writer: WriteEnd) -> io::Result<Infallible> {
    loop {
        route.feed.ready().await;
        let mut commands = Writer::default();
        for message in route.feed.take(BATCH) {
            match Message::decode(&message) {
                Some(Message::Published { channel, payload }) => {
                    command(&mut commands, &[b"QUIPU.RELAY", channel, payload]);
                }
                _ => command(&mut commands, &[b"QUIPU.RELAY", b"", &message, b"DROPPED"]),
            }
        }
        for (number, chunk) in commands.bytes.chunks(2 * BATCH).enumerate() {
            writer.write_all(chunk).await?;
            // Only a large message has no reply for long.
            route.progress.update(|progress| progress + u64::from(number > 0));
        }
        writer.flush().await?;
    }
}

async fn read_all(
    server: &Handle,
    route: &Route,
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
        route.progress.update(|progress| progress + 1);
        // Earlier releases refuse the list of dropped messages.
        if reply.starts_with('-') && matches!(Message::decode(&message), Some(Message::Published { .. })) {
            let mut server = server.borrow_mut();
            route.feed.note_dropped(&message, &server.channels);
            server.logger.link_state(place, &reply[1..]);
        }
        if was_full && !route.feed.holds_publishers() {
            server.borrow_mut().update_congestion();
        }
    }
}

/// Waits until messages have been in flight without progress for too long.
async fn silence(route: &Route) {
    let mut idle = 0;
    while idle < SILENCE.as_secs() {
        let (before, was_waiting) = (route.progress.get(), route.feed.in_flight() > 0);
        sleep(Duration::from_secs(1)).await;
        idle = if was_waiting && route.progress.get() == before { idle + 1 } else { 0 };
    }
}

/// Connects to a server, and checks that it answers.
async fn connect(server: &Rc<Handle>, address: &str) -> io::Result<(BufReader<ReadEnd>, WriteEnd)> {
    let (password, mut greeting) = (server.borrow().config.password.clone(), Writer::default());
    let (reader, mut writer) = handshake::connect(server, address).await?;
    let mut reader = BufReader::new(reader);
    match password {
        Some(password) => command(&mut greeting, &[b"AUTH", password.as_bytes()]),
        None => command(&mut greeting, &[b"PING"]),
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

fn command(out: &mut Writer, args: &[&[u8]]) {
    out.array(args.len());
    for arg in args {
        out.bulk(arg);
    }
}
