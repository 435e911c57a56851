//! The reassembly of large messages. Each traffic class has at most one incomplete message.

use std::io;

use quipu_site::{Class, Message};
use serde_bytes::Bytes;

use crate::net::framing::corrupt_message;
use crate::net::signal::Signal;

/// The maximum size of a message in chunks, in bytes. It exceeds every record of a data directory.
const MAX_MESSAGE: u64 = 16 << 30;

/// The number of bytes that identify a frame. They include its length, its author and its first change.
const PREFIX: usize = 128;

/// The time for which the beginning of an interrupted frame is kept, in milliseconds.
const RESUME_TIMEOUT: u64 = 60_000;

/// The incomplete messages from one site.
#[derive(Default)]
pub(crate) struct Chunks {
    partial: [Vec<u8>; Class::COUNT],
    /// The beginning of a frame from an earlier link.
    interrupted: Vec<u8>,
}

impl Chunks {
    /// Adds the chunk at `offset` of a message of `length` bytes. Returns the message if it is complete. Fails if the
    /// chunk does not continue the partial message of its class.
    pub(crate) fn add(
        &mut self,
        class: u8,
        offset: u64,
        length: u64,
        bytes: &[u8],
    ) -> io::Result<Option<Vec<u8>>> {
        let partial = self
            .partial
            .get_mut(usize::from(class))
            .ok_or_else(corrupt_message)?;

        // A message that begins in the middle resumes the interrupted frame.
        if partial.is_empty() && offset > 0 {
            *partial = std::mem::take(&mut self.interrupted);
        }

        if offset != partial.len() as u64
            || offset + bytes.len() as u64 > length
            || length > MAX_MESSAGE
        {
            return Err(corrupt_message());
        }

        let rest = usize::try_from(length - offset).map_err(io::Error::other)?;
        partial.try_reserve_exact(rest).map_err(io::Error::other)?;
        partial.extend_from_slice(bytes);
        Ok((bytes.len() == rest).then(|| std::mem::take(partial)))
    }

    /// Drops the partial messages, except a frame that the next link can resume. Without resumption, a large frame
    /// might never cross a flaky link. Of two interrupted frames, the one with more received bytes is kept.
    pub(crate) fn interrupt(&mut self) {
        let data = std::mem::take(&mut self.partial[Class::Data as usize]);
        if Message::is_frame(&data) && data.len() > self.interrupted.len() {
            self.interrupted = data;
        }
        self.partial = Default::default();
    }

    /// Returns the request to continue the interrupted frame, if at least `PREFIX` bytes of one have arrived.
    pub(crate) fn resume_signal(&self) -> Option<Signal<'_>> {
        let prefix = Bytes::new(self.interrupted.get(..PREFIX)?);
        Some(Signal::Resume {
            prefix,
            received: self.interrupted.len() as u64,
        })
    }

    /// Drops the interrupted frame once `age` reaches [`RESUME_TIMEOUT`]. `age` is the time since the link began or
    /// ended, in milliseconds.
    pub(crate) fn expire(&mut self, age: u64) {
        if age >= RESUME_TIMEOUT {
            self.interrupted = Vec::new();
        }
    }

    pub(crate) fn memory(&self) -> usize {
        self.interrupted.capacity() + self.partial.iter().map(Vec::capacity).sum::<usize>()
    }
}
