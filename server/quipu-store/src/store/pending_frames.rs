//! The changes of this site, from their encoding until the host takes them as frames.

use std::collections::VecDeque;

use crate::buffer::Rope;
use crate::frame::{Frame, Header, IncrementWriter};
use crate::types::Change;

/// The size in bytes at which the open frame is sealed and a new frame begins. Sites receive and apply a
/// frame as a whole.
pub(super) const MAX_FRAME_BYTES: usize = 16 << 20;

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

    pub(super) fn append(&mut self, change: &Change<'_>) {
        self.changes.encode(change);
        self.count += 1;
    }

    /// Returns the number of changes in the open frame.
    pub(super) const fn count(&self) -> u64 {
        self.count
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
