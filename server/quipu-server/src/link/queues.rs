//! A link's queues, one for each traffic class. The classes take turns, and large messages go in chunks.
//!
//! A *batch* is the bytes of one write to the link. The *window* is the link's limit on unacknowledged bytes.

use std::collections::VecDeque;
use std::io;

use quipu_site::Class;
use quipu_store::Rope;
use serde_bytes::Bytes;

use crate::net::framing::{frame, frame_with};
use crate::net::signal::Signal;

/// The size of a chunk, and of a class's turn, in bytes.
pub(crate) const CHUNK: usize = 16 << 10;

/// The approximate memory of a queued message without its bytes.
const OVERHEAD: usize = 48;

/// The classes that share the window, in round-robin order. Unless the link is saturated, a published message
/// therefore precedes any later request of its publisher, and the result of the request that published it.
const ROUND_ROBIN: [Class; 3] = [Class::PubSub, Class::Request, Class::Data];

#[derive(Default)]
struct SendQueue {
    messages: VecDeque<Rope>,
    /// The number of bytes of the first message that were sent.
    offset: usize,
    memory: usize,
    /// The part of `memory` that belongs to messages of at most one chunk.
    small: usize,
}

/// The queues of one link.
#[derive(Default)]
pub(crate) struct SendQueues {
    by_class: [SendQueue; Class::COUNT],
    /// The index in [`ROUND_ROBIN`] of the class whose turn is next.
    turn: usize,
    /// The beginning of a frame that the other end has in part, and the length of that part.
    resume: Option<(Vec<u8>, usize)>,
    /// The Pub/Sub messages whose writes may not be committed yet. They already count for their queue.
    unstamped: Vec<Rope>,
    /// The Pub/Sub messages in flight, each with its end position. They still count for their queue.
    unacked: VecDeque<(u64, Rope)>,
}

impl SendQueues {
    pub(crate) fn push(&mut self, class: Class, message: impl Into<Rope>) {
        let message = message.into();
        let queue = &mut self.by_class[class as usize];
        queue.memory += memory_of(&message);
        queue.small += small_memory_of(&message);
        queue.messages.push_back(message);
    }

    /// Adds a Pub/Sub message that may be sent after the next [stamp](Self::stamp).
    pub(crate) fn push_unstamped(&mut self, message: Vec<u8>) {
        let message = message.into();
        self.by_class[Class::PubSub as usize].memory += memory_of(&message);
        self.unstamped.push(message);
    }

    /// Queues `stamp`, followed by the unstamped messages. `stamp` is `None` if the previous stamp covers them.
    pub(crate) fn stamp(&mut self, stamp: Option<Vec<u8>>) {
        let messages = std::mem::take(&mut self.unstamped);
        self.by_class[Class::PubSub as usize].memory -=
            messages.iter().map(memory_of).sum::<usize>();

        if let Some(stamp) = stamp {
            self.push(Class::PubSub, stamp);
        }
        for message in messages {
            self.push(Class::PubSub, message);
        }
    }

    pub(crate) const fn has_unstamped(&self) -> bool {
        !self.unstamped.is_empty()
    }

    /// Returns true if messages of a class are ready to be sent. Unstamped messages do not count.
    pub(crate) fn has(&self, class: Class) -> bool {
        !self.by_class[class as usize].messages.is_empty()
    }

    /// Returns true if no message is ready to be sent. Unstamped and unacknowledged messages do not count.
    pub(crate) fn is_empty(&self) -> bool {
        self.by_class.iter().all(|queue| queue.messages.is_empty())
    }

    /// Returns the memory of a class, in bytes.
    pub(crate) const fn memory_of(&self, class: Class) -> usize {
        self.by_class[class as usize].memory
    }

    /// Returns the memory of all classes, in bytes. It includes unstamped and unacknowledged Pub/Sub messages.
    pub(crate) fn memory(&self) -> usize {
        self.by_class.iter().map(|queue| queue.memory).sum()
    }

    /// Returns the memory of the messages of at most one chunk, except Pub/Sub.
    pub(crate) fn small_memory(&self) -> usize {
        self.by_class.iter().map(|queue| queue.small).sum::<usize>()
            - self.by_class[Class::PubSub as usize].small
    }

    /// Skips the first `received` bytes of the frame that begins with `prefix`, when its turn comes.
    pub(crate) fn set_resume_point(&mut self, prefix: &[u8], received: u64) {
        self.resume = usize::try_from(received)
            .ok()
            .map(|received| (prefix.to_vec(), received));
    }

    /// Returns a batch with all heartbeats and about `room` bytes of other messages. `position` is the number of bytes
    /// that the link has sent before. If the other end does not support chunks, a whole message can far exceed `room`.
    pub(crate) fn take(&mut self, room: usize, position: u64) -> io::Result<Vec<u8>> {
        // Reserve the capacity, because growing would copy the batch. One frame is usually most of it, and the last
        // turn can exceed `room`.
        let frame = self.by_class[Class::Data as usize]
            .messages
            .front()
            .map_or(0, Rope::len);
        let mut batch = Vec::with_capacity(frame.min(room) + frame.min(2 * CHUNK));

        while self.has(Class::Heartbeat) {
            batch = self.append(Class::Heartbeat, batch, position)?;
        }

        let end = batch.len().saturating_add(room);
        while batch.len() < end && !self.is_empty() {
            let class = ROUND_ROBIN[self.turn];
            let end_of_turn = batch.len() + CHUNK;
            self.turn = (self.turn + 1) % ROUND_ROBIN.len();
            while batch.len() < end_of_turn && self.has(class) {
                batch = self.append(class, batch, position)?;
            }
        }

        if self.is_empty() {
            self.turn = 0;
        }
        Ok(batch)
    }

    /// Frees the sent Pub/Sub messages that end within the first `received` bytes of the link.
    pub(crate) fn acknowledge(&mut self, received: u64) {
        while let Some((_, message)) = self.unacked.pop_front_if(|(end, _)| *end <= received) {
            self.by_class[Class::PubSub as usize].memory -= memory_of(&message);
        }
        if self.unacked.is_empty() {
            self.unacked.shrink_to(64);
        }
    }

    /// Returns the Pub/Sub messages that the other end has not acknowledged.
    pub(crate) fn undelivered(&self) -> impl Iterator<Item = &[u8]> {
        let sent = self.unacked.iter().map(|(_, message)| message);
        sent.chain(&self.by_class[Class::PubSub as usize].messages)
            .chain(&self.unstamped)
            .map(|message| &**message)
    }

    /// Appends the next message or chunk of a class.
    fn append(&mut self, class: Class, batch: Vec<u8>, position: u64) -> io::Result<Vec<u8>> {
        let queue = &mut self.by_class[class as usize];
        let Some(message) = queue.messages.front() else {
            return Ok(batch);
        };

        let batch = if message.len() <= CHUNK {
            frame(batch, message)?
        } else {
            let matches_prefix = |(prefix, received): &mut (Vec<u8>, usize)| {
                queue.offset == 0 && message.starts_with(prefix) && *received < message.len()
            };
            let offset = self
                .resume
                .take_if(matches_prefix)
                .map_or(queue.offset, |(_, received)| received);

            let piece = message.piece_at(offset);
            let bytes = Bytes::new(&piece[..piece.len().min(CHUNK)]);
            queue.offset = offset + bytes.len();

            let length = message.len() as u64;
            let chunk = Signal::Chunk {
                class: class as u8,
                offset: offset as u64,
                length,
                bytes,
            };
            let batch = frame_with(batch, |batch| chunk.append_to(batch))?;
            if queue.offset < message.len() {
                return Ok(batch);
            }
            batch
        };

        // The message is sent completely. One of Pub/Sub keeps its memory until it is acknowledged.
        queue.offset = 0;
        queue.small -= small_memory_of(message);
        match queue.messages.pop_front() {
            Some(sent) if class == Class::PubSub => {
                self.unacked
                    .push_back((position + batch.len() as u64, sent));
            }
            Some(sent) => queue.memory -= memory_of(&sent),
            None => {}
        }
        if queue.messages.is_empty() {
            queue.messages.shrink_to(64);
        }
        Ok(batch)
    }
}

fn small_memory_of(message: &Rope) -> usize {
    if message.len() <= CHUNK {
        memory_of(message)
    } else {
        0
    }
}

fn memory_of(message: &Rope) -> usize {
    OVERHEAD + message.memory()
}
