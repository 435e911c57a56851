//! The two tasks of a link: one writes batches of messages, and the other one reads messages.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use quipu_crdt::NodeName;
use quipu_site::{Class, Input, Message, Peer};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

use super::handshake::{PACE, REPORT_EVERY, damaged, wait_for_script};
use crate::clock::{instant, steady};
use crate::link::queues::CHUNK;
use crate::net::framing::{frame, receive_bytes};
use crate::net::signal::Signal;
use crate::server::Server;
use crate::shard::Handle;

/// Approximate number of bytes that a link is given at a time.
const BATCH: usize = 256 << 10;

/// Interval at which a link looks whether the log can be written again.
const PAUSE: Duration = Duration::from_millis(100);

/// Maximum number of bytes that are received at a time.
const READ: usize = 64 << 10;

/// The bytes that are being written.
#[derive(Default)]
pub(crate) struct WriteBatch {
    bytes: Vec<u8>,
    written: usize,
}

impl WriteBatch {
    /// Returns the bytes that must precede any further message.
    pub(crate) fn rest(&self) -> &[u8] {
        &self.bytes[self.written..]
    }
}

/// The writer's next step after a batch.
#[derive(PartialEq, Eq)]
enum Next {
    Continue,
    AwaitNews,
    AwaitAck,
}

/// Offers room to the site's machine, and sends the queued messages.
pub(crate) async fn write_all(
    server: &Rc<Handle>,
    writer: &mut (impl AsyncWrite + Unpin),
    (name, wake): (NodeName, &Notify),
    batch: &mut WriteBatch,
) -> io::Result<()> {
    let mut news = server.borrow().news.subscribe();
    loop {
        let begin = instant();
        let (bytes, next) = server.borrow_mut().next_batch(name)?;
        let is_small = bytes.len() < BATCH / 2;
        *batch = WriteBatch { bytes, written: 0 };
        while !batch.rest().is_empty() {
            match writer.write(batch.rest()).await? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => batch.written += written,
            }
            server.borrow_mut().note_written(name, batch);
        }
        *batch = WriteBatch::default();
        writer.flush().await?;
        if next != Next::Continue {
            tokio::select! {
                _ = timeout(REPORT_EVERY, wake.notified()) => {}
                _ = news.changed(), if next == Next::AwaitNews => {}
            }
        }
        if is_small {
            sleep(PACE.saturating_sub(begin.elapsed())).await;
        } else {
            // The socket may accept one batch after the other, and clients must get their turn.
            yield_now().await;
        }
    }
}

/// Receives messages, and passes them to the site's machine or to subscribers.
pub(crate) async fn read_all(
    server: &Rc<Handle>,
    reader: &mut (impl AsyncRead + Unpin),
    name: NodeName,
) -> io::Result<()> {
    let reader = &mut BufReader::with_capacity(READ, reader);
    let mut received = 0;
    loop {
        // Earlier releases send every message whole.
        let message = receive_bytes(reader, usize::MAX).await?;
        let size = size_of::<u32>() + message.len();
        received += size;
        if received >= BATCH {
            received = 0;
            yield_now().await;
        }
        let message = server.borrow_mut().receive_on_link(name, message)?;
        if let Some(message) = message {
            // The other site would take what is only in memory for saved.
            while server.borrow().wal.disk().has_problem() {
                sleep(PAUSE).await;
                server.borrow_mut().check_link(name)?;
            }
            wait_for_script(server).await;
            server.borrow_mut().step(Input::Received(name, &message));
        }
        let mut server = server.borrow_mut();
        server.note_received(name, size);
        server.check_link(name)?;
    }
}

impl Server {
    /// Takes the next bytes for a site, or returns the reason for which its link ends.
    fn next_batch(&mut self, name: NodeName) -> io::Result<(Vec<u8>, Next)> {
        let now = steady();
        let Some(link) = self.links.get_mut(&name) else { return Ok((Vec::new(), Next::AwaitNews)) };
        let room = if link.has_signals { link.window.room(now) } else { usize::MAX };
        // Heartbeats ignore the window, so a full one allows only the regular ones.
        let is_due = room > 0 || Duration::from_millis(now - link.offered) >= REPORT_EVERY;
        if is_due && !self.has_script() {
            self.offer_room(name, now);
        }
        self.check_link(name)?;
        let (is_busy, may_evict) = (self.has_script(), self.may_evict());
        let is_idle = is_busy || self.site.peer(name).is_none_or(Peer::is_idle);
        let Some(link) = self.shard.links.get_mut(&name) else { return Ok((Vec::new(), Next::AwaitNews)) };
        let had_backlog = link.queues.has(Class::Data) || link.queues.has(Class::Request);
        if !link.queues.has(Class::PubSub) {
            link.push_missed();
        }
        if !link.queues.has(Class::Request)
            && let Some(message) = link.subscribers.message(&self.channels)
        {
            link.queues.push(Class::Request, message);
        }
        let mut bytes = link.queues.take(room.min(2 * BATCH), link.window.sent())?;
        if link.has_signals {
            link.acknowledged = link.received;
            let ack = Signal::Ack {
                received: link.received,
                is_overloaded: self.congestion.is_overloaded,
                is_busy,
                may_evict,
            };
            bytes = frame(bytes, &ack.encode())?;
        }
        link.window.send(bytes.len(), now);
        link.writing = bytes.capacity();
        let next = if bytes.len() >= room {
            Next::AwaitAck
        } else if is_idle && !had_backlog && link.queues.is_empty() && link.subscribers.are_told() {
            Next::AwaitNews
        } else {
            Next::Continue
        };
        Ok((bytes, next))
    }

    /// Lets the site's machine send a heartbeat, and messages of the classes whose queues are empty.
    fn offer_room(&mut self, name: NodeName, now: u64) {
        self.commit();
        let Some(link) = self.shard.links.get_mut(&name) else { return };
        link.offered = now;
        self.shard.site.note_backlog(name, link.backlog());
        self.step(Input::Room(name, BATCH));
    }

    fn note_written(&mut self, name: NodeName, batch: &WriteBatch) {
        let Some(link) = self.links.get_mut(&name) else { return };
        if batch.rest().is_empty() {
            link.writing = 0;
        }
        if !link.has_signals {
            // Earlier releases acknowledge nothing, so the socket does.
            link.acknowledge(link.window.sent() - batch.rest().len() as u64);
            self.update_congestion();
        }
    }

    fn note_received(&mut self, name: NodeName, size: usize) {
        let Some(link) = self.links.get_mut(&name) else { return };
        let is_first = link.received == 0;
        link.received += size as u64;
        if link.has_signals && (is_first || link.received - link.acknowledged >= CHUNK as u64) {
            link.wake.notify_one();
        }
    }

    /// Handles a signal or a published message. Returns other messages, once they are complete.
    fn receive_on_link(&mut self, name: NodeName, mut message: Vec<u8>) -> io::Result<Option<Vec<u8>>> {
        let Some(link) = self.shard.links.get_mut(&name) else { return Ok(None) };
        if let Some(Signal::Chunk { class, offset, length, bytes }) = Signal::decode(&message) {
            let Some(whole) = link.chunks.add(class, offset, length, bytes)? else { return Ok(None) };
            message = whole;
        }
        if Signal::is_one(&message) {
            self.receive_signal(name, Signal::decode(&message).ok_or_else(damaged)?)?;
        } else if Class::of(&message) == Class::PubSub
            && let Some(Message::Published { channel, payload }) = Message::decode(&message)
        {
            link.is_closing = false;
            self.channels.publish_from(Some(name), channel, payload);
        } else {
            return Ok(Some(message));
        }
        Ok(None)
    }

    fn receive_signal(&mut self, name: NodeName, signal: Signal<'_>) -> io::Result<()> {
        let Some(link) = self.shard.links.get_mut(&name) else { return Ok(()) };
        match signal {
            Signal::Ack { received, is_overloaded, is_busy, may_evict } => {
                let was_waiting = link.window.room(steady()) == 0 || !link.queues.is_empty();
                link.acknowledge(received);
                (link.is_overloaded, link.may_evict) = (is_overloaded, may_evict);
                if was_waiting {
                    link.wake.notify_one();
                }
                if is_busy {
                    self.site.note_alive(name);
                }
                self.update_congestion();
            }
            Signal::Resume { prefix, received } => link.queues.resume(prefix, received),
            Signal::Dropped { channels, unlisted } => self.disconnect_missed(channels, unlisted),
            Signal::Closing => {
                link.is_closing = true;
                link.wake.notify_one();
            }
            // A chunk contains no chunk.
            Signal::Chunk { .. } => return Err(damaged()),
        }
        Ok(())
    }
}
