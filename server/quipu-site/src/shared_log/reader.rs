//! Reading the frames of a shared log apart from a site's session: for a split, or for a downloaded snapshot.

use quipu_store::{Frame, Version};

use super::Head;
use super::parts::{Incoming, take_frame};
use super::save::Title;
use crate::protocol::{MonotonicTime, StoredMessage};

/// A decoder of the messages of a shared log, in their order.
#[derive(Default)]
pub struct LogReader {
    /// The cluster that owns the log, or 0 until that is known.
    pub owner: u64,
    /// The position of the last message that was read, or that the snapshot covers.
    pub position: u64,
    /// The changes in the snapshot, and in the messages so far.
    pub version: Version,
    incoming: Incoming,
}

impl LogReader {
    /// Begins after the snapshot with this first part. Returns `None` if that is corrupt.
    pub fn after_snapshot(title: &[u8]) -> Option<Self> {
        let title = Title::decode(title).ok()?;
        Some(Self {
            owner: title.cluster,
            position: title.mark.position,
            version: Version::decode(title.version).ok()?,
            incoming: Incoming::default(),
        })
    }

    /// Begins after a position in the log of the cluster `owner`.
    pub(super) fn after(position: u64, owner: u64) -> Self {
        Self {
            owner,
            position,
            ..Self::default()
        }
    }

    /// Returns the frames that a message completes, or `None` if it is corrupt.
    pub fn read(&mut self, stored: &StoredMessage) -> Option<Vec<Frame>> {
        if stored.position > self.position + 1 {
            // A removed message can be a part of an incomplete payload.
            self.incoming = Incoming::default();
        }
        self.position = stored.position;
        let mut frames = Vec::new();
        let Ok(Some(payload)) = self.incoming.add(stored, MonotonicTime::ZERO) else {
            return Some(frames);
        };

        let (head, mut rest) = postcard::take_from_bytes::<Head<'_>>(&payload).ok()?;
        if self.owner == 0 {
            self.owner = head.cluster;
        }

        while head.cluster == self.owner && !rest.is_empty() {
            let frame = take_frame(&mut rest).ok()?;
            self.version.raise(frame.incarnation, frame.last);
            frames.push(frame);
        }
        Some(frames)
    }
}
