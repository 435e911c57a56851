//! Holding back this site's frames until they are durable, where sending them earlier would be unsafe.
//!
//! After a crash, a home must know the *results* that it has sent: its replies to the requests of other sites. The
//! writes of its own clients count as results too: a lost one would reappear among the later writes of a strong key. After a
//! power cut, a site must know which units of a bounded counter it has sold or transferred, or it would sell them
//! again. For the same reason, it must know that it has handed its keys to an elected home.
//!
//! Results wait until they are *durable*, as far as the fsync policy promises. Sales and transfers wait until they are
//! *synced*, that is, on disk. So do *interim decisions*: those of a fixed home that stands in for an elected one.

use std::ops::Range;

use crate::protocol::WalOffset;
use crate::wal::Wal;

/// The positions in the WAL that must be durable before own frames are sent.
#[derive(Default)]
pub(crate) struct Holdback {
    /// The end of the WAL after the latest result of a request.
    results: WalOffset,
    /// The end of the WAL after the latest sale or transfer, of units or of keys.
    escrow: WalOffset,
    /// The end of the WAL after the latest interim decision.
    interim: WalOffset,
    /// The latest part of the WAL that has only records of Raft's log and committed entries.
    consensus: Range<WalOffset>,
    /// True while the directory is marked as behind, so that a restart would first catch up with all members. Results
    /// and interim decisions may then be sent unsynced.
    is_marked_behind: bool,
    /// True if frames were held back since the last call of `take_withheld`.
    has_withheld: bool,
}

impl Holdback {
    pub(super) const fn record_results(&mut self, end: WalOffset) {
        assert!(end.0 >= self.results.0, "the WAL has shrunk below a result");
        self.results = end;
    }

    pub(super) const fn record_escrow(&mut self, end: WalOffset) {
        assert!(end.0 >= self.escrow.0, "the WAL has shrunk below a sale");
        self.escrow = end;
    }

    pub(super) const fn record_interim(&mut self, end: WalOffset) {
        assert!(
            end.0 >= self.interim.0,
            "the WAL has shrunk below a decision"
        );
        self.interim = end;
    }

    /// Records the place of a record of Raft's log, which no reply shows, or of an entry, which a majority has on disk.
    pub(super) fn record_consensus(&mut self, place: Range<WalOffset>) {
        if self.consensus.end == place.start {
            self.consensus.end = place.end;
        } else {
            self.consensus = place;
        }
    }

    /// Returns the end of the latest change that a power cut could undo.
    pub(crate) fn undoable_end(&self, wal: &dyn Wal) -> WalOffset {
        if self.consensus.end == wal.end() {
            self.consensus.start
        } else {
            wal.end()
        }
    }

    pub(super) const fn set_marked_behind(&mut self, is_marked_behind: bool) {
        self.is_marked_behind = is_marked_behind;
    }

    /// Returns the WAL position up to which this site's own frames may be sent, and records if that withholds any.
    pub(super) fn sendable_offset(&mut self, wal: &dyn Wal) -> WalOffset {
        let results = self.results_offset(wal);
        let escrow = if self.has_unsynced_escrow(wal) {
            wal.synced()
        } else {
            wal.end()
        };
        self.has_withheld |= results.min(escrow) < wal.end();
        results.min(escrow)
    }

    /// Returns the WAL position up to which results may leave this site.
    pub(crate) fn results_offset(&self, wal: &dyn Wal) -> WalOffset {
        if self.has_unsynced_interim(wal) && !self.is_marked_behind {
            wal.synced()
        } else if self.has_unwritten_results(wal) {
            wal.durable()
        } else {
            wal.end()
        }
    }

    pub(super) const fn take_withheld(&mut self) -> bool {
        std::mem::replace(&mut self.has_withheld, false)
    }

    /// Returns true if a result is not durable yet, and the directory is not marked as behind.
    pub(crate) fn has_unwritten_results(&self, wal: &dyn Wal) -> bool {
        self.results > WalOffset::ZERO && self.results > wal.durable() && !self.is_marked_behind
    }

    /// Returns true if replies must wait for a sync, whatever the fsync policy is.
    pub(crate) fn awaits_sync(&self, wal: &dyn Wal) -> bool {
        self.has_unsynced_escrow(wal) || self.has_unsynced_interim(wal)
    }

    fn has_unsynced_interim(&self, wal: &dyn Wal) -> bool {
        self.interim > WalOffset::ZERO && self.interim > wal.synced()
    }

    fn has_unsynced_escrow(&self, wal: &dyn Wal) -> bool {
        self.escrow > WalOffset::ZERO && self.escrow > wal.synced()
    }

    /// Returns true if all frames may be sent even if the WAL cannot be written.
    pub(crate) fn allows_unwritten(&self, wal: &dyn Wal) -> bool {
        self.is_marked_behind && !self.has_unsynced_escrow(wal)
    }
}
