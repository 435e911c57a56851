//! Pub/Sub messages for the cluster's other servers. As in Redis Cluster, they are sent to every server.
//! Delivery is at most once.
//!
//! A server connects to each other one and [proves the secret](crate::net::auth). Each reply acknowledges one message.
//! A *stamp* is the version of a range, and covers the writes that precede the next messages. If the other server
//! holds that range, it acknowledges the stamp only once it has those writes.
//!
//! That server may hold none of those ranges, so messages that follow a write wait here until it is durable.
//!
//! A [`Route`] is the address of another server, with the feed of messages for it.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::time::sleep;

use super::dial;
use crate::clock::monotonic;
use crate::net::auth::Service;
use crate::net::framing::{SILENCE_TIMEOUT, frame};
use crate::net::stream::{ReadEnd, WriteEnd};
use crate::pubsub::feed::{Feed, Route};
use crate::pubsub::missed::is_published;
use crate::registry::Outgoing;
use crate::server::handle::wait_for_script;
use crate::server::{Server, ServerHandle};
use crate::tasks::spawn;

/// The number of bytes of messages that are taken from the feed at a time. One write has up to twice as many.
pub(super) const BATCH: usize = 64 << 10;

/// The maximum length of a reply, in bytes.
const MAX_REPLY: u64 = 4096;

/// The time between two attempts to connect.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// The time for which the dropped messages of a server that is gone are remembered, in milliseconds.
const ROUTE_TIMEOUT: u64 = 600_000;

/// Spawns a task for each new route to another server.
pub(crate) async fn relay_all(server: ServerHandle) {
    loop {
        let (routes, added) = server.borrow_mut().global.broker.take_new_routes();
        for route in routes {
            spawn(relay(Rc::clone(&server), route));
        }
        added.notified().await;
    }
}

/// Sends a route's messages to its server, and reconnects after errors. Ends once the server has been absent for
/// [`ROUTE_TIMEOUT`]. An open connection is kept even if the server's announcements stop.
///
/// Drops all queued messages if the connection fails, or if the server is absent.
async fn relay(server: ServerHandle, route: Rc<Route>) {
    let feed = &route.feed;
    let mut last_seen = monotonic();
    let log_name = format!("{} for published messages", route.address);
    let connection = RelayConnection {
        server: &server,
        feed,
        follows_writes: &route.follows_writes,
        log_name: &log_name,
        progress: Cell::new(0),
    };

    loop {
        feed.ready().await;
        let is_known = server
            .borrow()
            .ranges
            .as_ref()
            .is_some_and(|ranges| ranges.knows_server(&route.address));
        feed.set_has_receiver(is_known);
        if is_known {
            let Err(error) = connection.run(&route.address).await;
            last_seen = monotonic();
            // The other server may close an idle connection.
            if feed.is_idle() {
                continue;
            }
            server
                .borrow_mut()
                .global
                .logger
                .log_link_state(&log_name, &error.to_string());
        } else if monotonic() >= last_seen + ROUTE_TIMEOUT {
            break;
        }

        feed.interrupt(true, server.borrow().global.broker.channels());
        server.borrow_mut().global.broker.measure_routes();
        sleep(RETRY_INTERVAL).await;
    }

    let mut server = server.borrow_mut();
    server.global.logger.forget_link_state(&log_name);
    server.global.broker.remove_route(&route.address);
}

/// The connection to one server.
struct RelayConnection<'a> {
    server: &'a ServerHandle,
    feed: &'a Feed,
    follows_writes: &'a Cell<bool>,
    /// The name under which errors are logged.
    log_name: &'a str,
    /// The number of writes and replies, to detect silence.
    progress: Cell<u64>,
}

impl RelayConnection<'_> {
    /// Connects, and sends messages until the connection fails.
    async fn run(&self, address: &str) -> io::Result<Infallible> {
        let (reader, writer) = dial::open(self.server, address, Service::Relay).await?;
        let reader = BufReader::new(reader);

        self.feed.resume();
        self.server.borrow_mut().global.broker.measure_routes();
        tokio::select! {
            result = self.write_all(writer) => result,
            result = self.read_all(reader) => result,
            () = self.wait_for_silence() => Err(io::Error::other(format!("no answer for {} seconds", SILENCE_TIMEOUT.as_secs()))),
        }
    }

    /// Sends the feed's messages, stamps and lists of dropped messages.
    async fn write_all(&self, mut writer: WriteEnd) -> io::Result<Infallible> {
        let mut sent_stamps = BTreeMap::new();
        let gate = Rc::new(Outgoing::without_client());
        loop {
            self.feed.ready().await;
            wait_for_script(self.server).await;

            // The hold precedes the commit of the stamps, because a script could delay a later one.
            if self.follows_writes.take() {
                self.server.borrow_mut().shards.hold_messages(&gate);
            }
            let stamps = new_stamps(&mut self.server.borrow_mut(), &mut sent_stamps);

            let mut bytes = Vec::new();
            for message in self.feed.take(BATCH, stamps) {
                bytes = frame(bytes, &message)?;
            }
            // If the disk has failed, the connection ends as silent.
            gate.released().await;

            for (number, chunk) in bytes.chunks(2 * BATCH).enumerate() {
                writer.write_all(chunk).await?;
                // A large message gets no reply for a long time, so its chunks count as progress.
                self.progress
                    .update(|progress| progress + u64::from(number > 0));
            }
            writer.flush().await?;
        }
    }

    /// Reads the replies, each of which acknowledges one message. Fails on `BUSY`, or on a reply to no message.
    async fn read_all(&self, mut reader: BufReader<ReadEnd>) -> io::Result<Infallible> {
        loop {
            let reply = read_reply(&mut reader).await?;
            if reply.starts_with("-BUSY") || self.feed.in_flight() == 0 {
                return Err(io::Error::other(reply));
            }

            let global = &mut self.server.borrow_mut().global;
            let was_full = self.feed.blocks_publishers();
            let message = self.feed.acknowledge().unwrap_or_default();
            self.progress.update(|progress| progress + 1);
            if reply.starts_with('-') && is_published(&message) {
                self.feed.record_dropped(&message, global.broker.channels());
                global.logger.log_link_state(self.log_name, &reply[1..]);
            }
            if was_full && !self.feed.blocks_publishers() {
                global.broker.measure_routes();
            }
        }
    }

    /// Waits until messages have been in flight without progress for too long.
    async fn wait_for_silence(&self) {
        let mut idle = 0;
        while idle < SILENCE_TIMEOUT.as_secs() {
            let before = self.progress.get();
            let was_waiting = self.feed.in_flight() > 0;
            sleep(Duration::from_secs(1)).await;
            idle = if was_waiting && self.progress.get() == before {
                idle + 1
            } else {
                0
            };
        }
    }
}

/// Commits all shards, and returns the stamps that have changed. `sent` has the latest stamp of each range, and is
/// updated.
fn new_stamps(server: &mut Server, sent: &mut BTreeMap<u16, Rc<[u8]>>) -> Vec<Rc<[u8]>> {
    let mut stamps = Vec::new();
    for shard in server.shards.iter_mut() {
        shard.commit(&mut server.global);
        let stamp = shard.stamp();
        if sent.insert(shard.range(), Rc::clone(&stamp)).as_ref() != Some(&stamp) {
            stamps.push(stamp);
        }
    }
    stamps
}

/// Reads a reply of one line.
async fn read_reply(reader: &mut BufReader<ReadEnd>) -> io::Result<String> {
    let mut line = Vec::new();
    reader.take(MAX_REPLY).read_until(b'\n', &mut line).await?;
    let line = line.strip_suffix(b"\r\n");
    let line = line
        .ok_or_else(|| io::Error::new(io::ErrorKind::UnexpectedEof, "the connection was closed"))?;
    Ok(String::from_utf8_lossy(line).into_owned())
}
