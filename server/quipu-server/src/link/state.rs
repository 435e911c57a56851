//! One link to another site: the messages that wait, the bytes in flight, and the signals of both ends.
//!
//! A *batch* here is the bytes of one write. Each traffic [`Class`] has its own queue, large messages are sent in
//! *chunks*, and the *window* limits the unacknowledged bytes.

use std::io;
use std::rc::Rc;

use quipu_crdt::NodeName;
use quipu_site::{Audience, Backlog, Class, Message, Publication, Reason};
use quipu_store::Rope;
use tokio::sync::Notify;

use super::chunks::Chunks;
use super::queues::{CHUNK, SendQueues};
use super::window::Window;
use crate::clock::monotonic;
use crate::net::framing::{corrupt_message, frame, link_error};
use crate::net::signal::Signal;
use crate::pubsub::channels::Channels;
use crate::pubsub::congestion::{BUSY, FULL, MAX_QUEUE, Pressure};
use crate::pubsub::missed::{Missed, is_published};

/// The time after which a heartbeat is due, in milliseconds. It is a little less than a tick, which sends it.
const HEARTBEAT_INTERVAL: u64 = 90;

/// The time after which an acknowledgement is sent without other messages, in milliseconds.
const ACK_INTERVAL: u64 = 90;

/// The approximate number of bytes that a link is given at a time.
pub(crate) const BATCH: usize = 256 << 10;

/// Maximum memory of the small messages other than Pub/Sub, in bytes. Beyond it the link is closed, and the next link
/// resends what is still needed. Large messages need no such limit, as they enter only an empty queue.
const MAX_SMALL: usize = 32 << 20;

/// The memory of a queue from which further periodic messages for it are skipped, in bytes.
const MAX_PERIODIC: usize = 1 << 20;

/// The time without an acknowledgement after which publishers no longer wait for a link, in milliseconds.
const STALL_TIMEOUT: u64 = 6000;

/// A connection to another site.
#[expect(
    clippy::struct_excessive_bools,
    reason = "they do not depend on each other"
)]
#[derive(Default)]
pub(crate) struct Link {
    is_encrypted: bool,
    /// False if the other site has said that it does not evict keys.
    may_evict: bool,
    /// The monotonic time at which the other site has last reported that it has finished evicting, or 0.
    finished_evicting_at: u64,
    /// The reason for which the link ends.
    end: Option<Reason>,
    queues: SendQueues,
    window: Window,
    chunks: Chunks,
    /// The channels on which the other site has missed messages, until that is reported to it.
    missed: Missed,
    /// The stamp that the other site has last been sent.
    stamp: Option<Rc<[u8]>>,
    /// The memory of this site's published messages that wait at the other site for their writes.
    held_there: usize,
    /// The memory of the other site's messages that wait here, as last reported to it.
    held_here: usize,
    /// The memory of the batch that is being written.
    writing: usize,
    /// The number of bytes processed since the handshake, and that number in the latest acknowledgement.
    received: u64,
    acknowledged: u64,
    /// The monotonic time of the latest acknowledgement, and its flags.
    last_ack: Option<(u64, [bool; 3])>,
    /// The monotonic time at which this site was last asked for messages to send.
    offered: u64,
    /// Wakes the task that writes.
    wake: Rc<Notify>,
    /// True if the other site is connected but does not read.
    is_stalled: bool,
    /// True if the other site has asked this site to hold back forwarded commands that publish.
    is_overloaded: bool,
    /// True if the other site is stopping, and has sent all published messages.
    is_closing: bool,
    /// The monotonic time at which the link began.
    since: u64,
}

/// The part of a link that outlasts its connection.
#[derive(Default)]
pub(super) struct EndedLink {
    missed: Missed,
    chunks: Chunks,
    /// The monotonic time at which the link ended.
    since: u64,
}

/// The state of this site at the time of a batch.
#[derive(Clone, Copy)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they do not depend on each other"
)]
pub(crate) struct SiteStatus {
    /// True if the other site should hold back forwarded commands that publish.
    pub(crate) is_overloaded: bool,
    /// True while a script is paused.
    pub(crate) is_busy: bool,
    pub(crate) may_evict: bool,
    /// True if this site will evict nothing for the changes that it has, and has given its evictions to the link.
    pub(crate) has_finished_evicting: bool,
    /// True if this site has nothing more to send on this link.
    pub(crate) is_idle: bool,
    /// The memory of the other site's published messages that wait here for their writes.
    pub(crate) held: usize,
}

/// The writer's next step after a batch.
#[derive(PartialEq, Eq)]
pub(crate) enum AfterBatch {
    /// More may be queued, so take the next batch.
    Continue,
    /// Nothing is left to send, so wait for new changes or the next heartbeat.
    AwaitProgress,
    /// The window is full, so wait for an acknowledgement or the next heartbeat.
    AwaitAck,
}

/// The result of receiving a message or a chunk.
pub(crate) enum Received {
    /// The link has handled it.
    Handled,
    /// An acknowledgement, which can change the backpressure.
    Ack { is_busy: bool },
    /// A published message, a stamp, a barrier or a list of dropped messages. They keep their order.
    PubSub(Vec<u8>),
    /// A complete message for the site.
    Message(Rope),
}

impl Link {
    /// Begins a link, which takes over the missed messages and the interrupted frame of the `previous` one.
    pub(super) fn new(is_encrypted: bool, previous: EndedLink) -> Self {
        let EndedLink { missed, chunks, .. } = previous;
        let mut queues = SendQueues::default();
        if let Some(resume) = chunks.resume_signal() {
            queues.push(Class::Heartbeat, resume.encode());
        }

        Self {
            is_encrypted,
            may_evict: true,
            queues,
            window: Window::new(monotonic()),
            chunks,
            missed,
            since: monotonic(),
            ..Self::default()
        }
    }

    /// Ends the link, and accounts for the published messages that are lost with it in both directions.
    pub(super) fn finish(
        self,
        name: NodeName,
        audience: &Audience,
        channels: &Channels,
    ) -> EndedLink {
        let Self {
            queues,
            mut chunks,
            mut missed,
            is_closing,
            ..
        } = self;

        let now = monotonic();
        let lost = queues
            .undelivered()
            .filter_map(|message| missed.record_undelivered(message, now));
        let awaited =
            lost.filter(|message| audience.may_receive(name, message.kind, message.channel));
        channels.count_dropped(awaited.count() as u64);

        // The other site may have crashed, and could then never report what it has dropped.
        channels.end_source(name, !is_closing);
        chunks.interrupt();
        EndedLink {
            missed,
            chunks,
            since: now,
        }
    }

    /// Returns true if the other site is stopping, and has sent all published messages.
    pub(crate) const fn is_closing(&self) -> bool {
        self.is_closing
    }

    pub(crate) const fn is_encrypted(&self) -> bool {
        self.is_encrypted
    }

    pub(crate) const fn may_evict(&self) -> bool {
        self.may_evict
    }

    pub(crate) const fn finished_evicting_at(&self) -> u64 {
        self.finished_evicting_at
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
            ..Pressure::of_queue(self.queued(), self.is_stalled)
        }
    }

    /// Returns the memory of the published messages that the other site has not delivered yet.
    const fn queued(&self) -> usize {
        self.queues
            .memory_of(Class::PubSub)
            .saturating_add(self.held_there)
    }

    /// Makes the link end. Its tasks find the reason with [`Link::take_error`].
    pub(crate) fn close(&mut self, reason: Reason) {
        self.end = Some(reason);
    }

    fn fail(&mut self, text: &str) {
        self.close(Reason::local(text));
    }

    /// Takes the reason given to [`Link::close`], and returns it as an error. Returns `Ok` if there is none.
    pub(crate) fn take_error(&mut self) -> io::Result<()> {
        self.end
            .take()
            .map_or(Ok(()), |reason| Err(link_error(reason)))
    }

    /// Wakes the writer, closes the link if too many small messages are queued, and applies the timeouts. Returns true if
    /// the link has just *stalled*: nothing was acknowledged for `STALL_TIMEOUT`.
    pub(super) fn tick(&mut self, now: u64) -> bool {
        self.wake.notify_one();
        if self.queues.small_memory() > MAX_SMALL {
            self.fail("the site does not read its messages");
        }
        self.chunks.expire(now.saturating_sub(self.since));
        let is_stalled = self.window.stalled_for(now) >= STALL_TIMEOUT;
        let was_stalled = std::mem::replace(&mut self.is_stalled, is_stalled);
        is_stalled && !was_stalled
    }

    /// Queues a message for the other site. Skips a periodic message if its queue is long.
    pub(crate) fn send(&mut self, message: Rope) {
        let beginning = message.piece_at(0);
        let class = Class::of(beginning);
        if !(Message::is_periodic(beginning) && self.queues.memory_of(class) >= MAX_PERIODIC) {
            self.queues.push(class, message);
        }
    }

    /// Queues a published message for the site `name`. From [`BUSY`] queued bytes on, a message without a known
    /// receiver is skipped. If the queue is at its limit, the message is dropped and recorded as missed.
    pub(super) fn publish(
        &mut self,
        name: NodeName,
        message: Publication<'_>,
        audience: &Audience,
        channels: &Channels,
    ) {
        let Publication { kind, channel, .. } = message;
        if self.queued() >= BUSY && !audience.may_receive(name, kind, channel) {
            return;
        }

        let limit = if self.is_stalled { FULL } else { MAX_QUEUE };
        if self.queued() < limit {
            self.push_published(message.encode());
        } else {
            channels.count_dropped(1);
            self.missed.record(channel, monotonic());
        }
    }

    /// Confirms a [subscription barrier](Signal::Barrier) of the other site, after the messages published so far.
    pub(crate) fn confirm_barrier(&mut self, barrier: u64) {
        self.push_published(Signal::Barrier(barrier).encode());
    }

    /// Queues a Pub/Sub message. Subscribers that missed an earlier one are disconnected before it arrives.
    fn push_published(&mut self, message: Vec<u8>) {
        self.push_missed();
        self.queues.push_unstamped(message);
        self.wake.notify_one();
    }

    /// Queues the list of dropped messages.
    fn push_missed(&mut self) {
        if let Some(signal) = self.missed.take(monotonic) {
            self.queues.push_unstamped(signal);
        }
    }

    /// Returns true if Pub/Sub messages wait for a [stamp](Self::stamp). If the Pub/Sub queue is empty, it first queues
    /// the list of dropped messages.
    pub(crate) fn needs_stamp(&mut self) -> bool {
        if !self.queues.has(Class::PubSub) {
            self.push_missed();
        }
        self.queues.has_unstamped()
    }

    /// Lets the queued Pub/Sub messages be sent. `stamp` covers all writes that preceded them.
    pub(crate) fn stamp(&mut self, stamp: Rc<[u8]>) {
        let is_new = self.stamp.as_ref() != Some(&stamp);
        self.queues.stamp(is_new.then(|| stamp.to_vec()));
        self.stamp = Some(stamp);
    }

    /// Notifies the peer that this site is stopping, after the published messages that are still queued.
    pub(crate) fn announce_stop(&mut self) {
        self.push_published(Signal::Closing.encode());
    }

    /// Returns true if published messages are unacknowledged, and the other site has acknowledged something within
    /// `timeout` milliseconds.
    pub(crate) fn is_draining(&self, timeout: u64) -> bool {
        self.queues.memory_of(Class::PubSub) > 0 && self.window.stalled_for(monotonic()) < timeout
    }

    /// Returns the number of published messages that the site has not acknowledged.
    pub(crate) fn undelivered(&self) -> usize {
        self.queues
            .undelivered()
            .filter(|message| is_published(message))
            .count()
    }

    /// Returns true if the site has every published message, or knows that it has missed it.
    pub(super) fn has_reported_all(&self) -> bool {
        let is_loss =
            |message: &[u8]| matches!(Signal::decode(message), Some(Signal::Dropped { .. }));
        self.missed.is_empty()
            && !self
                .queues
                .undelivered()
                .any(|message| is_published(message) || is_loss(message))
    }

    /// Returns the number of bytes that may be sent now.
    pub(crate) fn room(&mut self, now: u64) -> usize {
        self.window.room(now)
    }

    /// Returns true if a regular heartbeat is due. Regular heartbeats bypass the window, but a full window allows no
    /// additional heartbeats.
    pub(crate) fn needs_heartbeat(&self, now: u64) -> bool {
        now - self.offered >= HEARTBEAT_INTERVAL
    }

    /// Records that this site is being asked for messages to send. Returns the classes that have no room for new ones.
    /// Data has none until the other site has sent something.
    pub(crate) fn offer(&mut self, now: u64) -> Backlog {
        self.offered = now;
        // Send no data before the other site's first messages, which say what it already has.
        let is_new = self.received == 0;
        let has_data = is_new || self.queues.has(Class::Data);
        Backlog {
            has_data,
            has_requests: self.queues.has(Class::Request),
        }
    }

    /// Returns the next batch, and the writer's step after it. The batch has all heartbeats, other messages up to about
    /// the smaller of `room` and twice `BATCH`, and an acknowledgement. Its bytes count as in flight from now on.
    pub(crate) fn take_batch(
        &mut self,
        room: usize,
        status: SiteStatus,
        now: u64,
    ) -> io::Result<(Vec<u8>, AfterBatch)> {
        let SiteStatus {
            is_overloaded,
            is_busy,
            may_evict,
            has_finished_evicting,
            is_idle,
            held,
        } = status;
        let had_backlog = self.queues.has(Class::Data) || self.queues.has(Class::Request);

        if std::mem::replace(&mut self.held_here, held) != held {
            self.queues
                .push(Class::Heartbeat, Signal::Holding(held as u64).encode());
        }

        let mut bytes = self.queues.take(room.min(2 * BATCH), self.window.sent())?;
        let flags = [is_overloaded, is_busy, may_evict];
        if !bytes.is_empty() || self.is_ack_due(flags, now) {
            self.last_ack = Some((now, flags));
            self.acknowledged = self.received;
            let ack = Signal::Ack {
                received: self.received,
                is_overloaded,
                is_busy,
                may_evict,
            };
            let mut ack = ack.encode();
            if may_evict {
                // The report must not overtake the evictions.
                let has_sent_all = is_idle && self.queues.is_empty();
                ack.push(u8::from(has_finished_evicting && has_sent_all));
            }
            bytes = frame(bytes, &ack)?;
        }

        self.window.record_sent(bytes.len(), now);
        self.writing = bytes.capacity();

        let next = if bytes.len() >= room {
            AfterBatch::AwaitAck
        } else if is_idle && !had_backlog && self.queues.is_empty() {
            AfterBatch::AwaitProgress
        } else {
            AfterBatch::Continue
        };
        Ok((bytes, next))
    }

    /// Returns true if an acknowledgement is worth a write of its own. Every frame from any site wakes all links.
    fn is_ack_due(&self, flags: [bool; 3], now: u64) -> bool {
        let is_current =
            |(time, sent): (u64, _)| sent == flags && now.saturating_sub(time) < ACK_INTERVAL;
        self.received - self.acknowledged >= CHUNK as u64 || !self.last_ack.is_some_and(is_current)
    }

    /// Returns the message that reports this site as alive but busy.
    pub(crate) fn keepalive(
        &self,
        SiteStatus {
            is_overloaded,
            may_evict,
            ..
        }: SiteStatus,
    ) -> Option<Vec<u8>> {
        let ack = Signal::Ack {
            received: self.acknowledged,
            is_overloaded,
            is_busy: true,
            may_evict,
        };
        frame(Vec::new(), &ack.encode()).ok()
    }

    /// Counts the bytes of [keepalives](Self::keepalive), which the other site acknowledges like any others.
    pub(crate) fn record_keepalives(&mut self, bytes: usize, now: u64) {
        if bytes > 0 {
            self.window.record_sent(bytes, now);
        }
    }

    /// Records that the whole batch is sent.
    pub(crate) const fn record_written(&mut self) {
        self.writing = 0;
    }

    fn acknowledge(&mut self, received: u64) {
        self.window.acknowledge(received, monotonic());
        self.queues.acknowledge(received);
    }

    /// Records that `size` more bytes from the other site were processed. Wakes the writer if an acknowledgement is
    /// due.
    pub(crate) fn record_received(&mut self, size: usize) {
        let is_first = self.received == 0;
        self.received += size as u64;
        if is_first || self.received - self.acknowledged >= CHUNK as u64 {
            self.wake.notify_one();
        }
    }

    /// Reassembles chunks, and handles the signals about the link itself. Returns any other complete message to the
    /// caller.
    pub(crate) fn receive(&mut self, mut message: Vec<u8>) -> io::Result<Received> {
        if let Some(Signal::Chunk {
            class,
            offset,
            length,
            bytes,
        }) = Signal::decode(&message)
        {
            let Some(whole) = self.chunks.add(class, offset, length, bytes)? else {
                return Ok(Received::Handled);
            };
            message = whole;
        }

        if Signal::is_signal(&message) {
            let signal = Signal::decode(&message).ok_or_else(corrupt_message)?;
            if matches!(
                signal,
                Signal::Ack {
                    may_evict: true,
                    ..
                }
            ) && Signal::trailer(&message) == Some(1)
            {
                self.finished_evicting_at = monotonic();
            }

            let received = self.receive_signal(&signal)?;
            return Ok(received.unwrap_or(Received::PubSub(message)));
        }
        if Class::of(&message) == Class::PubSub {
            self.is_closing = false;
            return Ok(Received::PubSub(message));
        }
        Ok(Received::Message(Rope::sharing(message)))
    }

    /// Handles a signal. Returns `None` for one that must stay in order with the published messages.
    fn receive_signal(&mut self, signal: &Signal<'_>) -> io::Result<Option<Received>> {
        match *signal {
            Signal::Ack {
                received,
                is_overloaded,
                is_busy,
                may_evict,
            } => {
                let was_waiting = self.window.room(monotonic()) == 0 || !self.queues.is_empty();
                self.acknowledge(received);
                self.is_overloaded = is_overloaded;
                self.may_evict = may_evict;
                if was_waiting {
                    self.wake.notify_one();
                }
                return Ok(Some(Received::Ack { is_busy }));
            }
            Signal::Resume { prefix, received } => self.queues.set_resume_point(prefix, received),
            Signal::Closing => {
                self.is_closing = true;
                self.wake.notify_one();
            }
            Signal::Holding(bytes) => {
                self.held_there = usize::try_from(bytes).unwrap_or(usize::MAX);
            }
            Signal::After { .. } | Signal::Barrier(_) | Signal::Dropped { .. } => return Ok(None),
            // A chunk contains no chunk.
            Signal::Chunk { .. } => return Err(corrupt_message()),
        }
        Ok(Some(Received::Handled))
    }
}

impl EndedLink {
    /// Returns the state for a site that has had no link since the start. `lost_until` is the monotonic time up to
    /// which a previous run may have lost any message.
    pub(super) fn before_start(lost_until: Option<u64>) -> Self {
        Self {
            missed: Missed::until(lost_until),
            ..Self::default()
        }
    }

    /// Returns true if no missed message remains to be reported to the other site.
    pub(super) fn has_reported_all(&self) -> bool {
        self.missed.is_empty()
    }

    pub(super) fn memory(&self) -> usize {
        self.chunks.memory()
    }

    /// Remembers a channel on which the site has missed a message.
    pub(super) fn record_missed(&mut self, channel: &[u8]) {
        self.missed.record(channel, monotonic());
    }

    /// Drops an interrupted frame that is too old.
    pub(super) fn tick(&mut self, now: u64) {
        self.chunks.expire(now.saturating_sub(self.since));
    }
}
