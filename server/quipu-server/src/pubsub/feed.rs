//! Feeds: queues of published messages for receivers without a link, which are read replicas and the other servers
//! of a sharded cluster.
//!
//! The limits are those of [links](super::congestion). Publishers wait for a full feed, unless its connection
//! is down. A dropped message is counted, and the receiver disconnects the subscribers of its channel.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use tokio::sync::Notify;

use super::channels::Channels;
use super::congestion::{FULL, MAX_QUEUE, Pressure};
use super::missed::Missed;
use crate::clock::monotonic;

/// The approximate memory of a queued message without its bytes.
const OVERHEAD: usize = 48;

/// A queue of encoded messages. Each stays until its receiver has acknowledged it, or `interrupt` drops it.
#[derive(Default)]
pub(crate) struct Feed {
    messages: RefCell<VecDeque<Rc<[u8]>>>,
    /// The number of messages that were taken and are not acknowledged.
    in_flight: Cell<usize>,
    memory: Cell<usize>,
    missed: RefCell<Missed>,

    /// True while the connection is down.
    is_stalled: Cell<bool>,
    /// True if nobody is known to listen, so that dropped messages do not count.
    lacks_receiver: Cell<bool>,
    wake: Notify,
}

impl Feed {
    /// Creates a feed whose receiver may have missed any message up to a monotonic time.
    pub(crate) fn after_loss(time: Option<u64>) -> Self {
        Self {
            missed: RefCell::new(Missed::until(time)),
            ..Self::default()
        }
    }

    /// Queues a published message, or drops it if there is no room.
    pub(crate) fn push(&self, message: Rc<[u8]>, channels: &Channels) {
        let limit = if self.is_stalled.get() {
            FULL
        } else {
            MAX_QUEUE
        };
        if self.memory.get() >= limit {
            return self.record_dropped(&message, channels);
        }
        self.insert(self.len(), message);
    }

    /// Waits until there is something to [take](Feed::take).
    pub(crate) async fn ready(&self) {
        while self.len() == self.in_flight.get() && self.missed.borrow().is_empty() {
            self.wake.notified().await;
        }
    }

    /// Returns the next messages, and marks them as in flight: at most `limit` bytes, or a single larger message. They
    /// stay queued until they are acknowledged. The `stamps` precede them, and then the report of dropped messages, if
    /// one is due. Both are acknowledged like messages. The report counts towards `limit`, and the stamps do not.
    pub(crate) fn take(&self, limit: usize, mut stamps: Vec<Rc<[u8]>>) -> Vec<Rc<[u8]>> {
        for stamp in &stamps {
            self.insert(self.in_flight.get(), Rc::clone(stamp));
            self.in_flight.update(|in_flight| in_flight + 1);
        }

        // The list of dropped messages goes ahead of all messages that were not taken yet.
        if let Some(signal) = self.missed.borrow_mut().take(monotonic) {
            self.insert(self.in_flight.get(), signal.into());
        }

        let messages = self.messages.borrow();
        let mut size = 0;
        let fits = |message: &&Rc<[u8]>| {
            let is_first = size == 0;
            size += 4 + message.len();
            is_first || size <= limit
        };
        let taken: Vec<_> = messages
            .range(self.in_flight.get()..)
            .take_while(fits)
            .cloned()
            .collect();

        self.in_flight.update(|in_flight| in_flight + taken.len());
        stamps.extend(taken);
        stamps
    }

    /// Removes the oldest message, and returns it.
    pub(crate) fn acknowledge(&self) -> Option<Rc<[u8]>> {
        let mut messages = self.messages.borrow_mut();
        let message = messages.pop_front()?;
        self.in_flight
            .update(|in_flight| in_flight.saturating_sub(1));
        self.memory
            .update(|memory| memory - OVERHEAD - message.len());

        if messages.is_empty() {
            messages.shrink_to(64);
        }
        Some(message)
    }

    /// Records a message that may not have arrived, so that its channel is reported to the receiver as missed.
    pub(crate) fn record_dropped(&self, message: &[u8], channels: &Channels) {
        let is_published = self
            .missed
            .borrow_mut()
            .record_undelivered(message, monotonic())
            .is_some();

        channels.count_dropped(u64::from(is_published && !self.lacks_receiver.get()));
        self.wake.notify_one();
    }

    /// Marks the feed as stalled after a disconnect. Drops all messages if one is in flight, or if the attempt to
    /// reconnect `has_failed`.
    pub(crate) fn interrupt(&self, has_failed: bool, channels: &Channels) {
        self.is_stalled.set(true);
        if has_failed || self.in_flight() > 0 {
            while let Some(message) = self.acknowledge() {
                self.record_dropped(&message, channels);
            }
        }
    }

    /// Records whether a receiver is known to listen. Without one, dropped messages are not counted.
    pub(crate) fn set_has_receiver(&self, has_receiver: bool) {
        self.lacks_receiver.set(!has_receiver);
    }

    /// Records that the connection works again, so publishers wait for a full feed.
    pub(crate) fn resume(&self) {
        self.is_stalled.set(false);
    }

    pub(crate) const fn pressure(&self) -> Pressure {
        Pressure::of_queue(self.memory.get(), self.is_stalled.get())
    }

    /// Returns the number of messages that are not acknowledged.
    pub(crate) fn len(&self) -> usize {
        self.messages.borrow().len()
    }

    /// Returns true if there is nothing to send or to acknowledge.
    pub(crate) fn is_idle(&self) -> bool {
        self.len() == 0 && self.missed.borrow().is_empty()
    }

    pub(crate) const fn in_flight(&self) -> usize {
        self.in_flight.get()
    }

    pub(crate) const fn memory(&self) -> usize {
        self.memory.get()
    }

    /// Returns true if publishers must wait, because the feed is full and not stalled.
    pub(crate) const fn blocks_publishers(&self) -> bool {
        self.pressure().is_full
    }

    /// Returns true if a clean stop should wait for this feed.
    pub(crate) const fn is_draining(&self) -> bool {
        self.memory.get() > 0 && !self.is_stalled.get()
    }

    fn insert(&self, index: usize, message: Rc<[u8]>) {
        self.memory
            .update(|memory| memory + OVERHEAD + message.len());
        self.messages.borrow_mut().insert(index, message);
        self.wake.notify_one();
    }
}

/// The feed for another server of a sharded cluster.
pub(crate) struct Route {
    pub(crate) address: String,
    pub(crate) feed: Feed,
    /// True if the feed has a message that must wait until the writes so far are durable.
    pub(crate) follows_writes: Cell<bool>,
}

#[cfg(test)]
mod tests {
    use crate::net::signal::Signal;
    use quipu_site::Message;
    use serde_bytes::Bytes;

    use super::*;

    #[test]
    fn a_full_feed_blocks_publishers_and_a_stalled_one_drops_and_reports() {
        let feed = Feed::default();
        let channels = Channels::default();
        let payload = vec![0; FULL / 2];
        let message = Message::Published {
            channel: Bytes::new(b"news"),
            payload: Bytes::new(&payload),
        }
        .encode();

        let push = || feed.push(message.as_slice().into(), &channels);
        for blocks in [false, true, true] {
            push();
            assert_eq!((feed.blocks_publishers(), channels.losses().0), (blocks, 0));
        }

        feed.is_stalled.set(true);
        push();
        assert_eq!(
            (feed.blocks_publishers(), channels.losses().0, feed.len()),
            (false, 1, 3)
        );

        let [signal] = &feed.take(100, Vec::new())[..] else {
            panic!("the large message does not fit")
        };
        assert!(
            matches!(Signal::decode(signal), Some(Signal::Dropped { channels, .. }) if **channels[0].0 == *b"news")
        );
    }
}
