//! One link to another site: the messages that wait, the bytes in flight, and the signals of both ends.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use quipu_crdt::NodeName;
use quipu_site::{Backlog, Class, Message, Reason};
use tokio::sync::Notify;

use super::chunks::Chunks;
use super::queues::{CHUNK, SendQueues};
use super::subscribers::Subscribers;
use super::window::Window;
use crate::clock::steady;
use crate::net::framing::{damaged, frame, link_error};
use crate::net::signal::{SIGNALS, Signal};
use crate::pubsub::channels::Channels;
use crate::pubsub::congestion::{BUSY, FULL, MAX_QUEUE, Pressure};
use crate::pubsub::missed::{Missed, is_published};

/// The longest time between two heartbeats.
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(100);

/// The approximate number of bytes that a link is given at a time.
pub(crate) const BATCH: usize = 256 << 10;

/// Maximum memory of the small messages other than Pub/Sub, in bytes. Beyond it the link ends, and the next
/// one repeats what is still needed. Large messages need no such limit, as they enter only an empty queue.
const MAX_SMALL: usize = 32 << 20;

/// The memory of the request queue from which periodic messages are skipped, in bytes.
const MAX_PERIODIC: usize = 1 << 20;

/// The maximum size of a message to a site that does not know chunks, in bytes.
const MAX_WHOLE: usize = 1 << 30;

/// The time without an acknowledgement after which publishers no longer wait for a link, in milliseconds.
const STALL_TIMEOUT: u64 = 6000;

/// A connection to another site.
#[expect(clippy::struct_excessive_bools, reason = "they do not depend on each other")]
#[derive(Default)]
pub(crate) struct Link {
    pub(crate) subscribers: Subscribers,
    is_encrypted: bool,
    /// False if the other site has said that it does not evict keys.
    may_evict: bool,
    /// The reason for which the link ends.
    end: Option<Reason>,
    has_signals: bool,
    queues: SendQueues,
    window: Window,
    chunks: Chunks,
    missed: Missed,
    /// The memory of the batch that is being written.
    writing: usize,
    /// The number of bytes processed since the handshake, and that number in the latest acknowledgement.
    received: u64,
    acknowledged: u64,
    /// The time of the latest offer of room to the site.
    offered: u64,
    /// Wakes the task that writes.
    wake: Rc<Notify>,
    /// True if the other site is connected but does not read.
    is_stalled: bool,
    /// True if the other site has asked this one to hold back forwarded commands that publish.
    is_overloaded: bool,
    /// True if the other site is stopping, and has sent all published messages.
    is_closing: bool,
    since: u64,
}

/// The part of a link that outlasts its connection.
#[derive(Default)]
pub(super) struct EndedLink {
    /// The subscribers that the site last reported.
    subscribers: Subscribers,
    missed: Missed,
    chunks: Chunks,
    since: u64,
}

/// The state of this site at the time of a batch.
#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "they do not depend on each other")]
pub(crate) struct SiteStatus {
    pub(crate) is_overloaded: bool,
    /// True while a script runs.
    pub(crate) is_busy: bool,
    pub(crate) may_evict: bool,
    /// True if the site has nothing more for this link.
    pub(crate) is_idle: bool,
}

/// The writer's next step after a batch.
#[derive(PartialEq, Eq)]
pub(crate) enum AfterBatch {
    Continue,
    AwaitProgress,
    AwaitAck,
}

/// The result of receiving a message or a chunk.
pub(crate) enum Received {
    /// The link has handled it.
    Handled,
    /// An acknowledgement, which can change the backpressure.
    Ack { is_busy: bool },
    /// A complete message for the site.
    Message(Vec<u8>),
}

impl Link {
    /// Begins a link to a site that reads formats up to `newest`.
    pub(super) fn new(newest: u8, is_encrypted: bool, previous: EndedLink, channels: &Channels) -> Self {
        let has_signals = newest >= SIGNALS;
        let EndedLink { missed, chunks, .. } = if has_signals { previous } else { EndedLink::default() };
        let mut queues = SendQueues::new(has_signals);
        if let Some(resume) = chunks.resume() {
            queues.push(Class::Heartbeat, resume.encode());
        }
        Self {
            subscribers: Subscribers::new(channels, newest),
            is_encrypted,
            may_evict: true,
            has_signals,
            queues,
            window: Window::new(steady()),
            chunks,
            missed,
            since: steady(),
            ..Self::default()
        }
    }

    /// Ends the link, and accounts for the published messages that are lost with it in both directions.
    pub(super) fn finish(self, name: NodeName, channels: &Channels) -> EndedLink {
        let Self { mut subscribers, queues, mut chunks, mut missed, is_closing, .. } = self;
        let now = steady();
        for message in queues.undelivered() {
            if missed.note_undelivered(message, now).is_some_and(|channel| subscribers.may_receive(channel)) {
                channels.count_dropped(1);
            }
        }
        // The other site may have crashed, and could then never say what it has dropped.
        channels.end_source(name, !is_closing);
        subscribers.end(is_closing);
        chunks.interrupt();
        EndedLink { subscribers, missed, chunks, since: now }
    }

    pub(crate) const fn is_encrypted(&self) -> bool {
        self.is_encrypted
    }

    pub(crate) const fn may_evict(&self) -> bool {
        self.may_evict
    }

    /// Returns the notification that there is something to write.
    pub(super) fn waker(&self) -> Rc<Notify> {
        Rc::clone(&self.wake)
    }

    /// Returns the memory of the messages to and from the site, in bytes.
    pub(super) fn memory(&self) -> usize {
        self.queues.memory() + self.chunks.memory() + self.writing
    }

    pub(super) const fn pressure(&self) -> Pressure {
        Pressure {
            is_overloaded_elsewhere: self.is_overloaded,
            ..Pressure::of_queue(self.queues.memory_of(Class::PubSub), self.is_stalled)
        }
    }

    /// Makes the link end. Its tasks find the reason with [`Link::check`].
    pub(crate) fn close(&mut self, reason: Reason) {
        self.end = Some(reason);
    }

    fn fail(&mut self, text: &str) {
        self.close(Reason { text: text.to_owned(), is_for_both: false });
    }

    /// Returns the reason for which the link ends, if there is one.
    pub(crate) fn check(&mut self) -> io::Result<()> {
        self.end.take().map_or(Ok(()), |reason| Err(link_error(reason)))
    }

    /// Applies the timeouts and limits. Returns true if the link has just stalled.
    pub(super) fn tick(&mut self, now: u64) -> bool {
        if self.queues.small_memory() > MAX_SMALL {
            self.fail("the site does not read its messages");
        }
        self.chunks.expire(now.saturating_sub(self.since));
        let is_stalled = self.window.stalled_for(now) >= STALL_TIMEOUT;
        !std::mem::replace(&mut self.is_stalled, is_stalled) && is_stalled
    }

    /// Queues a message of the site. Returns true for a published one, which can change the backpressure.
    pub(crate) fn send(&mut self, message: Vec<u8>, channels: &Channels) -> bool {
        let class = Class::of(&message);
        if class == Class::PubSub
            && let Some(Message::Published { channel, .. }) = Message::decode(&message)
        {
            if self.admits(channel, channels) {
                self.push_published(message);
            }
            return true;
        }
        if !self.has_signals && message.len() > MAX_WHOLE {
            self.fail("a message exceeds 1 GB, which the site's release cannot receive: install the newer Quipu there");
        } else if !(Message::is_periodic(&message) && self.queues.memory_of(class) >= MAX_PERIODIC) {
            self.queues.push(class, message);
        }
        false
    }

    /// Returns true if a message on a channel should be queued. Accounts for it if it is dropped.
    pub(super) fn admits(&mut self, channel: &[u8], channels: &Channels) -> bool {
        let queued = self.queues.memory_of(Class::PubSub);
        if queued >= BUSY && !self.subscribers.may_receive(channel) {
            return false;
        }
        let has_room = queued < if self.is_stalled { FULL } else { MAX_QUEUE };
        if !has_room {
            channels.count_dropped(1);
            self.missed.note(channel, steady());
        }
        has_room
    }

    /// Queues a Pub/Sub message. Subscribers that missed an earlier one are disconnected before it arrives.
    pub(super) fn push_published(&mut self, message: Vec<u8>) {
        self.push_missed();
        self.queues.push(Class::PubSub, message);
        self.wake.notify_one();
    }

    fn push_missed(&mut self) {
        if let Some(signal) = self.missed.take(steady).filter(|_| self.has_signals) {
            self.queues.push(Class::PubSub, signal);
        }
    }

    /// Tells the site that this one stops, after the published messages that still wait.
    pub(crate) fn announce_stop(&mut self) {
        if self.has_signals {
            self.push_published(Signal::Closing.encode());
        }
    }

    /// Returns true if published messages wait, and the site has read within `timeout` ms.
    pub(crate) fn is_draining(&self, timeout: u64) -> bool {
        self.queues.memory_of(Class::PubSub) > 0 && self.window.stalled_for(steady()) < timeout
    }

    /// Returns the number of published messages that the site has not acknowledged.
    pub(crate) fn undelivered(&self) -> usize {
        self.queues.undelivered().filter(|message| is_published(message)).count()
    }

    pub(crate) fn room(&mut self, now: u64) -> usize {
        if self.has_signals { self.window.room(now) } else { usize::MAX }
    }

    /// Returns true if a regular heartbeat is due. Heartbeats bypass the window; a full one allows no others.
    pub(crate) fn needs_heartbeat(&self, now: u64) -> bool {
        Duration::from_millis(now - self.offered) >= HEARTBEAT_INTERVAL
    }

    /// Notes an offer of room to the site. Returns the classes that have no room for new messages.
    pub(crate) fn offer(&mut self, now: u64) -> Backlog {
        self.offered = now;
        // The site's first messages say what it already has.
        let is_new = self.has_signals && self.received == 0;
        let has_data = is_new || self.queues.has(Class::Data);
        Backlog { has_data, has_requests: self.queues.has(Class::Request) }
    }

    /// Takes all heartbeats and about `room` bytes of other messages.
    pub(crate) fn take_batch(
        &mut self,
        room: usize,
        status: SiteStatus,
        channels: &Channels,
        now: u64,
    ) -> io::Result<(Vec<u8>, AfterBatch)> {
        let SiteStatus { is_overloaded, is_busy, may_evict, is_idle } = status;
        let had_backlog = self.queues.has(Class::Data) || self.queues.has(Class::Request);
        if !self.queues.has(Class::PubSub) {
            self.push_missed();
        }
        if !self.queues.has(Class::Request)
            && let Some(message) = self.subscribers.message(channels)
        {
            self.queues.push(Class::Request, message);
        }
        let mut bytes = self.queues.take(room.min(2 * BATCH), self.window.sent())?;
        if self.has_signals {
            self.acknowledged = self.received;
            let ack = Signal::Ack { received: self.received, is_overloaded, is_busy, may_evict };
            bytes = frame(bytes, &ack.encode())?;
        }
        self.window.send(bytes.len(), now);
        self.writing = bytes.capacity();
        let next = if bytes.len() >= room {
            AfterBatch::AwaitAck
        } else if is_idle && !had_backlog && self.queues.is_empty() && self.subscribers.are_sent() {
            AfterBatch::AwaitProgress
        } else {
            AfterBatch::Continue
        };
        Ok((bytes, next))
    }

    /// Notes that all but `unwritten` bytes of the batch are sent. Returns true if backpressure can change.
    pub(crate) fn note_written(&mut self, unwritten: usize) -> bool {
        if unwritten == 0 {
            self.writing = 0;
        }
        if !self.has_signals {
            // Earlier releases acknowledge nothing, so the socket does.
            self.acknowledge(self.window.sent() - unwritten as u64);
        }
        !self.has_signals
    }

    fn acknowledge(&mut self, received: u64) {
        self.window.acknowledge(received, steady());
        self.queues.acknowledge(received);
    }

    /// Notes that `size` more bytes of the site were processed.
    pub(crate) fn note_received(&mut self, size: usize) {
        let is_first = self.received == 0;
        self.received += size as u64;
        if self.has_signals && (is_first || self.received - self.acknowledged >= CHUNK as u64) {
            self.wake.notify_one();
        }
    }

    /// Handles a chunk, a signal or a published message of the site `name`. Returns other complete messages.
    pub(crate) fn receive(
        &mut self,
        name: NodeName,
        mut message: Vec<u8>,
        channels: &Channels,
    ) -> io::Result<Received> {
        if let Some(Signal::Chunk { class, offset, length, bytes }) = Signal::decode(&message) {
            let Some(whole) = self.chunks.add(class, offset, length, bytes)? else {
                return Ok(Received::Handled);
            };
            message = whole;
        }
        if Signal::is_one(&message) {
            return self.receive_signal(Signal::decode(&message).ok_or_else(damaged)?, channels);
        }
        if Class::of(&message) == Class::PubSub
            && let Some(Message::Published { channel, payload }) = Message::decode(&message)
        {
            self.is_closing = false;
            channels.publish_from(Some(name), channel, payload);
            return Ok(Received::Handled);
        }
        Ok(Received::Message(message))
    }

    fn receive_signal(&mut self, signal: Signal<'_>, channels: &Channels) -> io::Result<Received> {
        match signal {
            Signal::Ack { received, is_overloaded, is_busy, may_evict } => {
                let was_waiting = self.window.room(steady()) == 0 || !self.queues.is_empty();
                self.acknowledge(received);
                self.is_overloaded = is_overloaded;
                self.may_evict = may_evict;
                if was_waiting {
                    self.wake.notify_one();
                }
                return Ok(Received::Ack { is_busy });
            }
            Signal::Resume { prefix, received } => self.queues.resume(prefix, received),
            Signal::Dropped { .. } => channels.disconnect_dropped(Some(signal)),
            Signal::Closing => {
                self.is_closing = true;
                self.wake.notify_one();
            }
            // A chunk contains no chunk.
            Signal::Chunk { .. } => return Err(damaged()),
        }
        Ok(Received::Handled)
    }
}

impl EndedLink {
    pub(super) fn memory(&self) -> usize {
        self.chunks.memory()
    }

    /// Accounts for a published message that the site does not get.
    pub(super) fn miss(&mut self, channel: &[u8], channels: &Channels) {
        self.missed.note(channel, steady());
        channels.count_dropped(u64::from(self.subscribers.receivers_of(channel) > 0));
    }

    /// Drops an interrupted frame that is too old.
    pub(super) fn tick(&mut self, now: u64) {
        self.chunks.expire(now.saturating_sub(self.since));
    }

    pub(super) fn forget_subscribers(&mut self) {
        self.subscribers.end(true);
    }
}
