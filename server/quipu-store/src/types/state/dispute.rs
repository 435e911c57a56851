//! Resolves conflicting contents under one id, such as a dot, in a key that holds a CRDT of the library. They arise
//! when two clients make their changes as the same replica.
//!
//! The library's join keeps the content that it has seen first, so sites would differ for ever. A site that finds
//! such a *dispute* therefore writes its whole state as a *settlement*, whose content replaces that of others.
//! Of concurrent settlements, the one with the highest rank wins. A site that receives a settlement with different
//! content writes a further one, so the ranks need not survive a restart.

use xxhash_rust::xxh3::xxh3_64;

/// Maximum number of settlements without a delta between them. Sites need far fewer to agree.
const MAX_SETTLEMENTS: u8 = 64;

/// The progress of the disputes about one key at this site.
#[derive(Clone, Copy, Default)]
pub(crate) struct Dispute {
    /// True if another site may have different content under some id.
    is_open: bool,
    /// The highest rank so far: the round of a settlement, and the hash of its state. The *round* of a settlement is
    /// one more than the highest that its author knew.
    rank: (u64, u64),
    /// The number of settlements since the last delta.
    settlements: u8,
}

impl Dispute {
    /// Records a delta or a generation. `differs` is true if it has different content under a known id.
    pub(super) const fn on_delta(&mut self, differs: bool) {
        self.is_open |= differs;
        self.settlements = 0;
    }

    /// Records a settlement, and returns true if it outranks all earlier ones. `differs` is true if it has
    /// different content under a known id, and `is_complete` if it includes all of this site's state.
    pub(super) fn on_settlement(
        &mut self,
        round: u64,
        state: &[u8],
        differs: bool,
        is_complete: bool,
    ) -> bool {
        let rank = (round, xxh3_64(state));
        let wins = rank > self.rank;
        self.rank = self.rank.max(rank);
        self.is_open = differs || self.is_open && !is_complete;
        self.settlements = self.settlements.saturating_add(1);
        wins
    }

    /// Returns the round of the settlement that this site must write, if any.
    pub(crate) fn due_round(&self) -> Option<u64> {
        (self.is_open && self.settlements < MAX_SETTLEMENTS).then(|| self.rank.0.saturating_add(1))
    }
}
