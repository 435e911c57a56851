//! The changes of this site, from their encoding until the host takes them as frames.

use std::collections::VecDeque;

use crate::buffer::Rope;
use crate::frame::{Frame, Header, IncrementWriter};
use crate::protocol::{ErrorReply, Result};
use crate::types::Change;

/// The size of the open frame, in bytes, beyond which commands that write are refused.
///
/// Sites log and apply a frame as a whole. A command, a transaction or a script is atomic because it is never split.
const MAX_ATOMIC_BYTES: usize = 2 << 30;

/// The size in bytes at which a frame is sealed in any case, because a record of the WAL holds 4 GB. No command reaches it:
/// its arguments have at most 1 GB, and one whose changes can be larger than its arguments checks for room first.
const MAX_FRAME_BYTES: usize = 3 << 30;

/// The estimated size of an element in a change, without its text, in bytes.
const ELEMENT_BYTES: usize = 16;

const TOO_LARGE: ErrorReply = ErrorReply::new(
    "ERR the changes of one command, transaction or script would exceed 2 GB: this command has not run",
);

/// Size of the buffer for changes that is kept for the next frame, in bytes.
pub(super) const KEPT_BUFFER_BYTES: usize = 1 << 20;

/// The open frame, and the sealed ones that the host has not taken yet.
#[derive(Default)]
pub struct PendingFrames {
    /// The encoded changes of the open frame, and their number.
    changes: Rope,
    count: u64,
    /// The increments of the frame that is being sealed. Empty otherwise.
    increments: IncrementWriter,
    sealed: VecDeque<Frame>,
}

impl PendingFrames {
    /// Takes the sealed frames, and leaves the open frame. Receiving a frame seals the open frame.
    pub fn take_sealed(&mut self) -> impl Iterator<Item = Frame> + '_ {
        self.sealed.drain(..)
    }

    /// Appends frames that were taken too early to the sealed ones, so that the host takes them again.
    pub fn put_back(&mut self, frames: Vec<Frame>) {
        self.sealed.extend(frames);
    }

    /// Returns the encoded size of the changes that the host has not taken yet. The increments of the open frame do not
    /// count, because they are encoded only when it is sealed.
    #[inline]
    pub fn uncommitted_bytes(&self) -> usize {
        let sealed = if self.sealed.is_empty() {
            0
        } else {
            self.sealed_bytes()
        };
        self.changes.len() + sealed
    }

    /// Returns the memory of the changes that the host has not taken yet, without the values that they share by
    /// reference counting.
    pub fn unsent_memory(&self) -> usize {
        let sealed: usize = self.sealed.iter().map(|frame| frame.bytes.memory()).sum();
        self.changes.memory() + sealed
    }

    /// Frees the capacity that earlier frames have left in the buffers.
    pub(super) fn shrink_buffers(&mut self) {
        self.changes.shrink_to(0);
        self.increments = IncrementWriter::default();
    }

    /// Drops the changes of the open frame.
    pub(crate) fn discard_open(&mut self) {
        self.changes = Rope::default();
        self.count = 0;
    }

    pub(super) fn append(&mut self, change: &Change<'_>) {
        self.changes.encode(change);
        self.count += 1;
    }

    /// Returns the number of changes in the open frame.
    pub(super) const fn count(&self) -> u64 {
        self.count
    }

    /// Fails if the open frame has no room for a command that adds about this many bytes.
    #[inline]
    pub(crate) fn check_room(&self, bytes: usize) -> Result {
        if self.changes.len().saturating_add(bytes) > MAX_ATOMIC_BYTES {
            return Err(TOO_LARGE);
        }
        Ok(())
    }

    /// Fails if the open frame has no room for a command that adds or removes elements with these lengths.
    pub(crate) fn check_room_for(&self, lengths: impl Iterator<Item = usize>) -> Result {
        self.check_room(lengths.map(|length| length + ELEMENT_BYTES).sum())
    }

    /// Returns true if the open frame has reached its size limit.
    pub(super) fn is_full(&self) -> bool {
        self.changes.len() > MAX_FRAME_BYTES
    }

    /// Lets `write` add the increments that end the open frame. Returns the total number of changes in the
    /// frame, and the number of increments among them.
    pub(super) fn finish(&mut self, write: impl FnOnce(&mut IncrementWriter)) -> (u64, u64) {
        write(&mut self.increments);
        let increments = self.increments.count();
        (self.count + increments, increments)
    }

    /// Seals the open frame, and begins the next one.
    pub(super) fn seal(&mut self, header: &Header) -> &Frame {
        self.sealed
            .push_back(Frame::new(header, &self.changes, self.increments.bytes()));
        self.changes.clear();
        self.changes.shrink_to(KEPT_BUFFER_BYTES);
        self.increments.clear();
        self.count = 0;
        &self.sealed[self.sealed.len() - 1]
    }

    fn sealed_bytes(&self) -> usize {
        self.sealed.iter().map(|frame| frame.bytes.len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use crate::Reply;
    use crate::testing::{call, frames_of, say, store};

    #[test]
    #[ignore = "slow: large data"]
    fn a_copy_that_does_not_fit_into_the_frame_is_refused() {
        let mut paris = store("paris", 1);
        let value = crate::SharedBytes::new(vec![b'x'; 30 << 20]);
        // The frame refers to the value 68 times, without a copy.
        for _ in 0..68 {
            call(&mut paris, &[b"SET", b"k", &value]);
        }

        let is_refused = |reply| matches!(reply, Reply::Error(error) if error.contains("2 GB"));
        assert!(is_refused(say(&mut paris, "RENAME k other")));
        call(&mut paris, &[b"SET", b"k", &value]);
        assert!(is_refused(say(&mut paris, "INCR n")));
        assert_eq!(say(&mut paris, "DBSIZE"), Reply::Integer(1));

        assert_eq!(frames_of(&mut paris).len(), 1);
        assert_eq!(say(&mut paris, "INCR n"), Reply::Integer(1));
    }

    #[test]
    #[ignore = "slow: large data"]
    fn a_command_with_short_arguments_and_large_changes_is_refused_as_a_whole() {
        let mut paris = store("paris", 1);
        let member = vec![b'x'; 9 << 20];
        call(&mut paris, &[b"SADD", b"set", &member]);
        call(&mut paris, &[b"ZADD", b"zset", b"1", &member]);
        let Reply::Bulk(dump) = say(&mut paris, "DUMP set") else {
            panic!("no dump");
        };
        frames_of(&mut paris);

        // This leaves 8 MB of room.
        let value = crate::SharedBytes::new(vec![b'x'; 30 << 20]);
        for _ in 0..68 {
            call(&mut paris, &[b"SET", b"k", &value]);
        }

        let is_refused = |reply| matches!(reply, Reply::Error(error) if error.contains("2 GB"));
        for command in [
            "SUNIONSTORE k set",
            "ZUNIONSTORE k 1 zset",
            "ZRANGESTORE k zset 0 -1",
            "SORT set ALPHA STORE k",
            "SPOP set",
            "ZPOPMIN zset",
            "ZREMRANGEBYRANK zset 0 -1",
        ] {
            assert!(is_refused(say(&mut paris, command)), "{command}");
        }
        let restore: [&[u8]; 5] = [b"RESTORE", b"k", b"0", &dump, b"REPLACE"];
        assert!(is_refused(call(&mut paris, &restore)));

        assert_eq!(say(&mut paris, "STRLEN k"), Reply::Integer(30 << 20));
        assert_eq!(say(&mut paris, "DBSIZE"), Reply::Integer(3));
    }
}
