//! The messages that a site accepts while its disk or its memory cannot take the changes of other sites.
//!
//! Its links must keep working. Without heartbeats, it could neither send a peer what that lacks, nor learn which part
//! of its WAL it may delete.

use quipu_store::Frame;

use super::{Disk, Host};
use crate::protocol::{Message, SnapshotPart};
use crate::replica::is_early;

/// The size in bytes up to which entries need no room of their own. A new leader commits the earlier ones with such an
/// entry.
const SMALL_ENTRIES: u64 = 256;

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

    /// Returns true if the site may be given what it has requested from the shared log.
    pub fn accepts_shared_log(&self) -> bool {
        let log = self.site.shared_log.as_ref();
        self.accepts_frames() || log.is_some_and(|log| log.appends_first() && !self.wal.has_error())
    }

    /// Decides about an encoded message from a linked site.
    pub fn intake(&self, message: &[u8]) -> Intake {
        let size = message.len() as u64;
        let unapplied = || self.site.uncommitted_bytes() as u64;
        let has_room = size <= SMALL_ENTRIES || self.space.has_room_for_entries(unapplied(), size);
        let accepts_frames = self.accepts_frames();
        let replica = &self.site.replica;
        // Between sites that are in sync, a dropped frame would delay all later ones.
        let must_save_memory = self.is_catching_up() || replica.lacks_memory();
        let may_buffer = self.space.may_buffer(replica.buffer().bytes() + size)
            && !(must_save_memory && replica.buffer().is_full(replica.settings()));
        if accepts_frames && has_room && may_buffer {
            return Intake::Deliver;
        }

        match Message::decode(message) {
            Some(Message::Frame(frame)) if !accepts_frames || self.is_early(frame) => {
                Intake::Discard
            }
            Some(Message::Entries { .. }) if !has_room || self.space.protects_snapshot() => {
                Intake::Discard
            }
            // These need the disk too, and are sent only once on a link.
            Some(
                Message::Requests { .. }
                | Message::EscrowRequest { .. }
                | Message::SnapshotPart(SnapshotPart { offset: 0, .. })
                | Message::SnapshotHead(_)
                | Message::SnapshotEnd(_),
            ) if self.wal.has_error() => Intake::Wait,
            _ => Intake::Deliver,
        }
    }

    /// Returns true if a frame depends on changes that have not arrived. Such frames pile up in memory, and
    /// then reach the disk all at once.
    fn is_early(&self, bytes: &[u8]) -> bool {
        Frame::from_bytes(bytes).is_ok_and(|frame| is_early(&frame, &self.site.store))
    }
}
