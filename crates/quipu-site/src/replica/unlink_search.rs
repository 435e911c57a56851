//! The search of the WAL for the increments that the author of a stuck `UNLINK` had not seen.
//!
//! The store needs them to tell how much of each counter is removed. The WAL has them, because a site retains the frames
//! that a peer lacked until it has everything that the peer had by then. After a partition these can be gigabytes, so the
//! search takes steps, between which clients are served. If it fails, the site asks for a snapshot.

use quipu_crdt::ReplicaId;
use quipu_store::{Frame, Store, UnseenWrites};

use crate::protocol::WalOffset;
use crate::wal::Wal;

/// A store, and the author and the last change of a frame that is stuck there.
type Subject = (ReplicaId, ReplicaId, u64);

/// The search for the latest stuck frame.
#[derive(Default)]
pub(super) struct UnlinkSearch {
    subject: Option<Subject>,
    /// `None` once the search has ended.
    progress: Option<RunningSearch>,
}

struct RunningSearch {
    writes: UnseenWrites,
    /// The next entry of the WAL.
    position: WalOffset,
    /// The end of the WAL at the previous step.
    end: WalOffset,
}

impl UnlinkSearch {
    /// Returns true if further steps may let the store apply a stuck frame.
    pub(super) fn can_help(&self, frame: &Frame, store: &Store) -> bool {
        if self.subject == Some(subject(frame, store)) {
            self.progress.is_some()
        } else {
            store.begin_unlink_search(frame).is_some()
        }
    }

    /// Drops the search, because no frame is stuck.
    pub(super) fn cancel(&mut self) {
        *self = Self::default();
    }

    /// Reads `size` bytes of the WAL, and as many as it has grown by. The frame's author had seen everything before the
    /// position `from`, and the WAL must have all changes of the store.
    ///
    /// After the last step, it returns the frame with the sums that it has found.
    pub(super) fn step(
        &mut self,
        frame: &Frame,
        from: WalOffset,
        size: u64,
        wal: &mut dyn Wal,
        store: &Store,
    ) -> Option<Frame> {
        let subject = subject(frame, store);
        if self.subject.replace(subject) != Some(subject) {
            self.progress = store
                .begin_unlink_search(frame)
                .map(|writes| RunningSearch {
                    writes,
                    position: from,
                    end: wal.end(),
                });
        }

        let is_done = |progress: &mut RunningSearch| progress.read(size, wal, store);
        let progress = self.progress.take_if(is_done)?;
        store.end_unlink_search(frame, progress.writes)
    }
}

impl RunningSearch {
    /// Returns true at the end of the WAL, or at an entry that cannot be read.
    fn read(&mut self, size: u64, wal: &mut dyn Wal, store: &Store) -> bool {
        let growth = wal.end().since(std::mem::replace(&mut self.end, wal.end()));
        self.position = self.position.max(wal.begin());
        let until = self.end.min(self.position + size + growth);

        while self.position < until {
            let Some(header) = wal.skim(self.position) else {
                return true;
            };

            let next = header.next;
            if self.writes.needs(header.frame, store)
                && let Some(entry) = wal.read(self.position)
            {
                self.writes.add(entry.frame, store);
            }
            self.position = next;
        }
        self.position >= self.end
    }
}

fn subject(frame: &Frame, store: &Store) -> Subject {
    (store.id(), frame.incarnation, frame.last)
}
