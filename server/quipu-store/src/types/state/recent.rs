//! The latest deltas of a state, for readers that follow it.
//!
//! A version could serve as a reader's position, but computing one takes linear time, and a text's
//! delta for a version contains all its deletions. A *cursor* instead names a position in the deltas
//! that this site has applied. It is a hash of those deltas and a random start, so other sites do
//! not know it, and readers cannot derive earlier ones.

use std::collections::VecDeque;

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Maximum number of deltas that a key keeps.
const MAX_DELTAS: usize = 64;

/// Maximum size of the deltas that a key keeps, in bytes.
const MAX_BYTES: usize = 16 << 10;

/// The latest deltas, in the order in which they were applied.
#[derive(Clone)]
pub(crate) struct RecentDeltas {
    /// Each delta with the cursor before it.
    deltas: VecDeque<(u64, Box<[u8]>)>,
    size: usize,
    /// The cursor after the last delta.
    cursor: u64,
}

impl RecentDeltas {
    /// Begins at a random cursor.
    pub(crate) const fn new(cursor: u64) -> Self {
        Self {
            deltas: VecDeque::new(),
            size: 0,
            cursor,
        }
    }

    pub(super) fn push(&mut self, delta: &[u8]) {
        self.deltas.push_back((self.cursor, delta.into()));
        self.size += delta.len();
        self.cursor = xxh3_64_with_seed(delta, self.cursor);

        while (self.deltas.len() > MAX_DELTAS || self.size > MAX_BYTES)
            && let Some((_, oldest)) = self.deltas.pop_front()
        {
            self.size -= oldest.len();
        }
    }

    pub(crate) const fn cursor(&self) -> u64 {
        self.cursor
    }

    /// Returns the size of the deltas, in bytes.
    pub(super) const fn size(&self) -> usize {
        self.size
    }

    /// Returns the deltas after a cursor, or `None` if the cursor is unknown or too old.
    pub(crate) fn after(&self, cursor: u64) -> Option<Vec<&[u8]>> {
        let mut cursors = self
            .deltas
            .iter()
            .map(|(before, _)| *before)
            .chain([self.cursor]);
        let first = cursors.position(|known| known == cursor)?;
        Some(
            self.deltas
                .range(first..)
                .map(|(_, delta)| &**delta)
                .collect(),
        )
    }
}
