//! The consequences of a power cut that takes frames from a site after the others have relied on them.
//!
//! A site confirms a frame once the operating system has it. Its peers then drop that frame from their WALs, and
//! compact its changes. After a power cut, the site is therefore like one that was restored from a very recent backup.

use quipu_crdt::ReplicaId;
use quipu_site::Durability;

use super::history::{Change, Operation};
use crate::cluster::Cluster;

/// A frame that a machine had not synced when it lost its power.
pub(super) struct UnsyncedFrame {
    at: usize,
    /// The frame's author, and the number of its last change.
    last: (ReplicaId, u64),
    /// The number of batches that had ended by then.
    batches: u64,
}

impl Cluster {
    /// Before a power cut: records the frames that it may take from a site.
    pub(crate) fn record_unsynced(&mut self, at: usize) {
        let host = self.machines[at].host.as_ref().expect("the site runs");
        let batches = self.history.batches;
        let frames = host.wal().frames_at_risk(true).map(|frame| UnsyncedFrame {
            at,
            last: (frame.incarnation, frame.last),
            batches,
        });
        self.history.unsynced.extend(frames);
    }

    /// Returns true if a site still lacks a frame that it lost in a power cut, and that the `other` site has.
    pub(crate) fn has_lost_tail(&self, at: usize, other: usize) -> bool {
        // A site that has just gone down again cannot be asked.
        let knows = |at: usize, frame: &UnsyncedFrame| {
            let site = self.machines[at].site();
            site.map(|site| site.inspect().knows_change(frame.last))
        };

        self.history.unsynced.iter().any(|frame| {
            frame.at == at && knows(at, frame) != Some(true) && knows(other, frame) != Some(false)
        })
    }

    /// Returns true if a site has removed bits while it lacked a change of that bitmap which it had lost in a power cut.
    /// The others may have compacted that change with older bits, which then survive: the manual's race `edit`.
    ///
    /// Sites compact only what the others had seen in their own frames, and `--fsync always` sends those after the sync.
    pub(super) fn has_removal_after_loss(&self, key: &str) -> bool {
        if self.timing.durability == Durability::Synced {
            return false;
        }

        let operations = || self.history.operations.iter().filter(|op| op.key == key);
        let has_lost = |removal: &Operation, frame: &UnsyncedFrame| {
            let (author, last) = frame.last;
            removal.incarnation.node == self.machines[frame.at].name
                && removal.batch >= frame.batches
                && removal.seen.of(author) < last
                && operations().any(|op| (op.incarnation, op.frame) == (author, Some(last)))
        };

        operations()
            .filter(|op| matches!(op.change, Change::Clear(_) | Change::Remove(_)))
            .any(|removal| {
                let mut unsynced = self.history.unsynced.iter();
                unsynced.any(|frame| has_lost(removal, frame))
            })
    }
}
