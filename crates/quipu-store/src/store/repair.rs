//! Rebuilds the keys that a damaged snapshot has lost, from frames that are older than the snapshot.
//!
//! A restored store ignores those frames, because its version includes them. So a second store is rewound to receive
//! them, and the first one adopts the lost keys from it.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::ReplicaId;

use super::Store;
use super::flush::RecentFrames;
use super::snapshot::CHUNK_BYTES;
use crate::frame::FrameError;

impl Store {
    /// Lowers the version of a restored store, so that it applies each incarnation's changes from the number in
    /// `first_changes` on again. The keys keep their content.
    pub fn rewind(&mut self, first_changes: &BTreeMap<ReplicaId, u64>) {
        for (id, first) in first_changes {
            if let Some(incarnation) = self.history.find(*id) {
                self.history.rewind(incarnation, first.saturating_sub(1));
            }
        }

        // The earlier frames are gone, so a flush must not ask for them.
        self.recent = RecentFrames::restored(self.history.all_known().to_vec(), Vec::new());
    }

    /// Copies the keys of `other` into this store, in place of its own content under those names. The `intact` keys
    /// stay as they are. Both stores must write as the same incarnation, and have received the same frames.
    ///
    /// Fails if there are too many incarnations.
    pub fn adopt_keys(
        &mut self,
        mut other: Self,
        intact: &BTreeSet<Vec<u8>>,
    ) -> Result<(), FrameError> {
        // Receiving a frame can cause local changes. Their numbers must not be used again.
        self.seal();
        other.seal();
        self.history.raise_known(self.me, other.last_number());

        for key in intact {
            other.keys.discard(key);
        }
        other
            .chunks(CHUNK_BYTES)
            .try_for_each(|chunk| self.add_chunk(&chunk))
    }
}
