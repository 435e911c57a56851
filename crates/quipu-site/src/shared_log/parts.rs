//! Splitting a payload (the *content*) into several messages, because it is large or the connection is slow.

use std::collections::BTreeMap;

use quipu_crdt::NodeName;

use crate::protocol::{MonotonicTime, StoredMessage};

/// Approximate size of the frames in one message, in bytes.
const BATCH: usize = 256 << 10;

/// Maximum size of a message, in bytes. A larger frame travels in parts.
const MAX_MESSAGE: usize = 768 << 10;

/// The flags of a message: it is the first part of its content, the last one, or both.
const FIRST: u8 = 1;
const LAST: u8 = 2;

/// The smallest limit for a part, in bytes.
const MIN_PART: usize = 16 << 10;

/// The time of an append below which parts grow, in milliseconds. They shrink above twice this time.
const FAST_APPEND: u64 = 750;

/// Time without a new part after which a content is dropped, in ms. Its author's session has ended.
const PART_TIMEOUT: u64 = 60_000;

/// The content that this site appends.
///
/// An append times out if its message takes too long, so the part size follows the connection's speed.
pub(super) struct OutgoingContent {
    content: Vec<u8>,
    sent: usize,
    /// The limit for a part, in bytes.
    limit: usize,
    /// The size of the part that is not acknowledged yet.
    in_flight: usize,
    /// The time of the latest append.
    latest: MonotonicTime,
}

impl Default for OutgoingContent {
    fn default() -> Self {
        Self {
            content: Vec::new(),
            sent: 0,
            limit: 2 * BATCH,
            in_flight: 0,
            latest: MonotonicTime::ZERO,
        }
    }
}

impl OutgoingContent {
    pub(super) const fn latest(&self) -> MonotonicTime {
        self.latest
    }

    /// Returns the size of the frames that usually fit into one message.
    pub(super) fn batch(&self) -> usize {
        BATCH.min(self.limit / 2)
    }

    pub(super) fn begin(&mut self, content: Vec<u8>) {
        self.content = content;
        self.sent = 0;
    }

    /// Returns the next message, unless the content is complete.
    pub(super) fn next(&mut self, now: MonotonicTime) -> Option<Vec<u8>> {
        let part = self.content[self.sent..].chunks(self.limit).next()?;
        let is_last = self.sent + part.len() == self.content.len();
        let flags = if self.sent == 0 { FIRST } else { 0 } | if is_last { LAST } else { 0 };
        let message = [&[flags], part].concat();

        self.sent += part.len();
        self.in_flight = part.len();
        self.latest = now;
        if is_last {
            self.begin(Vec::new());
        }
        Some(message)
    }

    /// Records that the latest message is stored, and adapts the part size to the time that this took.
    pub(super) fn acknowledge(&mut self, now: MonotonicTime) {
        let size = std::mem::take(&mut self.in_flight);
        let time = now.since(self.latest);
        if time < FAST_APPEND && size >= self.batch() {
            self.limit = MAX_MESSAGE.min(2 * self.limit);
        } else if time > 2 * FAST_APPEND && size > MIN_PART {
            self.limit = MIN_PART.max(size / 2);
        }
    }

    /// Drops the content at the end of a session.
    pub(super) fn cancel(&mut self) {
        let size = std::mem::take(&mut self.in_flight);
        if size > MIN_PART {
            self.limit = MIN_PART.max(size / 4);
        }
        self.begin(Vec::new());
    }
}

/// The incomplete contents: at most one of each site, with the time of its latest part.
#[derive(Default)]
pub(super) struct Incoming(BTreeMap<NodeName, (MonotonicTime, Vec<u8>)>);

/// The error for a part of a content whose beginning is missing.
pub(super) struct MissingFirstPart;

impl Incoming {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the content that a message completes, or `None` if that has further parts.
    pub(super) fn add(
        &mut self,
        stored: &StoredMessage,
        now: MonotonicTime,
    ) -> Result<Option<Vec<u8>>, MissingFirstPart> {
        let Some((flags, part)) = stored.message.split_first() else {
            return Ok(None);
        };
        let mut content = match self.0.remove(&stored.site) {
            _ if flags & FIRST != 0 => Vec::new(),
            Some((_, content)) => content,
            None => return Err(MissingFirstPart),
        };

        content.extend_from_slice(part);
        if flags & LAST != 0 {
            return Ok(Some(content));
        }
        self.0.insert(stored.site, (now, content));
        Ok(None)
    }

    /// Restarts the timeouts, after a time in which nothing could be read.
    pub(super) fn refresh(&mut self, now: MonotonicTime) {
        for (time, _) in self.0.values_mut() {
            *time = now;
        }
    }

    /// Drops the contents whose authors have stopped. They would prevent every further snapshot.
    pub(super) fn drop_abandoned(&mut self, now: MonotonicTime) {
        self.0.retain(|_, (time, _)| now < *time + PART_TIMEOUT);
    }
}
