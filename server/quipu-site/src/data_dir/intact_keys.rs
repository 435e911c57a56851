//! Finds the keys that a damaged snapshot still has in full. A large key spans several chunks, so the keys on both
//! sides of a lost chunk may lack a part of their content.

use std::collections::BTreeSet;

use quipu_store::ChunkKeys;

/// The keys of a snapshot, collected from its chunks and gaps in the order of the file.
#[derive(Default)]
pub(super) struct IntactKeys {
    names: BTreeSet<Vec<u8>>,
    /// The last key of the latest chunk.
    last: Option<Vec<u8>>,
}

impl IntactKeys {
    pub(super) fn add_chunk(&mut self, chunk: &[u8]) {
        let Some(ChunkKeys { names, continues }) = ChunkKeys::of(chunk) else {
            return self.add_gap();
        };

        // A continued key is intact only if its earlier parts are.
        let begun = names.iter().skip(usize::from(continues));
        self.names.extend(begun.map(|name| name.to_vec()));
        self.last = names.last().map(|name| name.to_vec());
    }

    /// Records that chunks are lost at this place.
    pub(super) fn add_gap(&mut self) {
        if let Some(last) = self.last.take() {
            self.names.remove(&last);
        }
    }

    pub(super) fn into_names(self) -> BTreeSet<Vec<u8>> {
        self.names
    }
}
