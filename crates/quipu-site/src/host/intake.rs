//! The messages that a site accepts while its disk cannot take the changes of other sites.
//!
//! Its links must keep working. Without heartbeats, it could neither send a peer what that lacks, nor learn which part
//! of its WAL it may delete.

use super::{Disk, Host};
use crate::protocol::Message;

/// The treatment of a message from a linked site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intake {
    /// Pass it to the site.
    Deliver,
    /// Drop it. The other site sends it again, as after a loss.
    Discard,
    /// Read nothing more from the link, and ask again later.
    Wait,
}

impl<D: Disk, C> Host<D, C> {
    /// Returns true if the disk can take the frames of other sites.
    #[inline]
    pub fn accepts_frames(&self) -> bool {
        let Self {
            site, wal, space, ..
        } = self;
        // A peer's snapshot can replace the site's files only after the frames that complete it.
        let completes_snapshot =
            || site.replica.has_reached_target(&site.store) == Some(false) && !space.is_exhausted();
        !wal.has_error() && (!space.refuses_frames() || completes_snapshot())
    }

    /// Decides about an encoded message from a linked site.
    pub fn intake(&self, message: &[u8]) -> Intake {
        if self.accepts_frames() {
            return Intake::Deliver;
        }

        match Message::decode(message) {
            Some(Message::Frame(_)) => Intake::Discard,
            Some(Message::Entries { .. }) if self.space.protects_snapshot() => Intake::Discard,
            // These need the disk too, and are sent only once on a link.
            Some(
                Message::Requests { .. }
                | Message::EscrowRequest { .. }
                | Message::SnapshotHead(_)
                | Message::SnapshotEnd(_),
            ) if self.wal.has_error() => Intake::Wait,
            _ => Intake::Deliver,
        }
    }
}
