//! Splits a *payload*, a header with a batch of frames, into messages that the engine accepts, and reassembles it.
//!
//! A *part* is the piece of a payload in one message. A *session* is one connection to the engine.

use std::collections::BTreeMap;

use quipu_crdt::NodeName;
use quipu_store::Frame;
use serde_bytes::Bytes;

use crate::protocol::{MonotonicTime, Reason, StoredMessage};

/// Approximate size of the frames in one message, in bytes.
const BATCH: usize = 256 << 10;

/// The largest limit for a part, in bytes. A message has one more byte, its flags. NATS returns a single message in
/// Base64, which must stay below its limit of 1 MB.
const MAX_MESSAGE: usize = 512 << 10;

/// The flags of a message: it is the first part of its payload, the last one, or both.
const FIRST: u8 = 1;
const LAST: u8 = 2;

/// The smallest limit for a part, in bytes.
const MIN_PART: usize = 16 << 10;

/// The time of an append below which parts grow, in milliseconds. They shrink above twice this time.
const FAST_APPEND: u64 = 750;

/// Time without a new part after which an incomplete payload is dropped, in milliseconds. Its author's session has
/// ended.
const PART_TIMEOUT: u64 = 60_000;

/// The same time in a full log. An author drops its payload when a part is refused.
const PART_TIMEOUT_IF_FULL: u64 = 3000;

/// The payload that this site is appending.
///
/// An append times out if its message takes too long, so the part size follows the connection's speed.
pub(super) struct OutgoingPayload {
    payload: Vec<u8>,
    sent: usize,
    /// The limit for a part, in bytes.
    limit: usize,
    /// The size of the part that is not acknowledged yet.
    in_flight: usize,
    /// The time of the latest append.
    latest: MonotonicTime,
}

impl Default for OutgoingPayload {
    fn default() -> Self {
        Self {
            payload: Vec::new(),
            sent: 0,
            limit: 2 * BATCH,
            in_flight: 0,
            latest: MonotonicTime::ZERO,
        }
    }
}

impl OutgoingPayload {
    pub(super) const fn latest(&self) -> MonotonicTime {
        self.latest
    }

    /// Returns the number of bytes of frames to collect for one payload, so that it usually fits into one message.
    pub(super) fn batch(&self) -> usize {
        BATCH.min(self.limit / 2)
    }

    pub(super) fn begin(&mut self, payload: Vec<u8>) {
        self.payload = payload;
        self.sent = 0;
    }

    /// Takes the next message to append, or returns `None` if the whole payload was sent.
    pub(super) fn next(&mut self, now: MonotonicTime) -> Option<Vec<u8>> {
        let part = self.payload[self.sent..].chunks(self.limit).next()?;
        let is_last = self.sent + part.len() == self.payload.len();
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

    /// Drops the payload after a failed append. Shrinks the part size if a large part was in flight, which may have
    /// been the cause.
    pub(super) fn cancel(&mut self) {
        let size = std::mem::take(&mut self.in_flight);
        if size > MIN_PART {
            self.limit = MIN_PART.max(size / 4);
        }
        self.begin(Vec::new());
    }
}

/// The incomplete payloads: at most one of each site, with the time of its latest part.
#[derive(Default)]
pub(super) struct Incoming(BTreeMap<NodeName, (MonotonicTime, Vec<u8>)>);

/// The error for a part of a payload whose beginning is missing.
pub(super) struct MissingFirstPart;

impl Incoming {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds a message. Returns the payload that it completes, or `None` if further parts follow.
    pub(super) fn add(
        &mut self,
        stored: &StoredMessage,
        now: MonotonicTime,
    ) -> Result<Option<Vec<u8>>, MissingFirstPart> {
        let Some((flags, part)) = stored.message.split_first() else {
            return Ok(None);
        };
        let mut payload = match self.0.remove(&stored.site) {
            _ if flags & FIRST != 0 => Vec::new(),
            Some((_, payload)) => payload,
            None => return Err(MissingFirstPart),
        };

        payload.extend_from_slice(part);
        if flags & LAST != 0 {
            return Ok(Some(payload));
        }
        self.0.insert(stored.site, (now, payload));
        Ok(None)
    }

    /// Restarts the timeouts, after a time in which nothing could be read.
    pub(super) fn refresh(&mut self, now: MonotonicTime) {
        for (time, _) in self.0.values_mut() {
            *time = now;
        }
    }

    /// Drops the payloads whose authors have stopped. They would prevent every further snapshot.
    pub(super) fn drop_abandoned(&mut self, now: MonotonicTime, is_full: bool) {
        let timeout = if is_full {
            PART_TIMEOUT_IF_FULL
        } else {
            PART_TIMEOUT
        };
        self.0.retain(|_, (time, _)| now < *time + timeout);
    }
}

/// Appends a frame to the frames of a payload, or of a snapshot's tail.
pub(super) fn push_frame(frames: &mut Vec<u8>, frame: &Frame) {
    postcard::to_extend(Bytes::new(&frame.bytes), frames).expect("bytes can be encoded");
}

/// Removes the first of the frames that [`push_frame`] has encoded.
pub(super) fn take_frame(frames: &mut &[u8]) -> Result<Frame, Reason> {
    let (bytes, rest) = postcard::take_from_bytes::<&Bytes>(frames).map_err(Reason::corrupt)?;
    *frames = rest;
    Ok(Frame::from_bytes(bytes.to_vec())?)
}
