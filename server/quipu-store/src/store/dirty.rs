//! The *dirty* keys: those whose latest changes may not be durable yet. A read of any other key need not wait for the disk.
//!
//! Two Bloom filters hold them. A change sets a bit in the first, and a commit moves that bit to the second. The bit is
//! cleared when the last commit that set it is durable. So if the disk fails, the keys that it has saved are clean.

use std::hash::BuildHasher;
use std::iter::successors;

use foldhash::fast::FixedState;

/// The size of a filter. A clean key that shares its bit with a dirty one only waits in vain.
const WORDS: usize = 64;

type Filter = [u64; WORDS];

const NO_KEYS: Filter = [0; WORDS];
const ALL_KEYS: Filter = [u64::MAX; WORDS];

/// A superset of the dirty keys. In a new store, all keys are dirty.
pub struct DirtyKeys {
    open: Filter,
    committed: Filter,
    /// For each word and bit of `committed`, the position of the WAL before which it has the changes.
    ends: Box<[[u64; 64]]>,
    /// The position that must be durable before any bit can be cleared, or `None` if `committed` is empty.
    first_end: Option<u64>,
}

impl Default for DirtyKeys {
    fn default() -> Self {
        Self {
            open: ALL_KEYS,
            committed: NO_KEYS,
            ends: vec![[0; 64]; WORDS].into(),
            first_end: None,
        }
    }
}

impl DirtyKeys {
    /// Returns the empty set.
    pub fn none() -> Self {
        Self {
            open: NO_KEYS,
            ..Self::default()
        }
    }

    /// Returns false if all changes under a stored name are durable.
    #[inline]
    pub fn may_contain(&self, name: &[u8]) -> bool {
        let (word, bit) = position_of(name);
        (self.open[word] | self.committed[word]) & bit != 0
    }

    /// Returns true if all changes are durable.
    pub fn is_empty(&self) -> bool {
        self.first_end.is_none() && self.open == NO_KEYS
    }

    /// Records that the WAL has all changes so far before the position `end`.
    pub fn on_commit(&mut self, end: u64) {
        if self.open == NO_KEYS {
            return;
        }

        for (word, open) in self.open.iter_mut().enumerate() {
            for bit in set_bits(*open) {
                self.ends[word][bit] = end;
            }
            self.committed[word] |= std::mem::take(open);
        }
        self.first_end.get_or_insert(end);
    }

    /// Records that the WAL is durable up to a position.
    pub fn on_durable(&mut self, position: u64) {
        if self.first_end.take_if(|end| *end <= position).is_none() {
            return;
        }

        for (word, ends) in self.committed.iter_mut().zip(&self.ends) {
            for bit in set_bits(*word) {
                let end = ends[bit];
                if end <= position {
                    *word &= !(1 << bit);
                } else {
                    self.first_end = Some(self.first_end.map_or(end, |first| first.min(end)));
                }
            }
        }
    }

    #[inline]
    pub(super) fn insert(&mut self, name: &[u8]) {
        let (word, bit) = position_of(name);
        self.open[word] |= bit;
    }

    pub(super) const fn insert_all(&mut self) {
        self.open = ALL_KEYS;
    }
}

/// Returns the index of a name's word in a filter, and its bit there.
#[inline]
fn position_of(name: &[u8]) -> (usize, u64) {
    let [word, bit, ..] = FixedState::default().hash_one(name).to_le_bytes();
    (usize::from(word) % WORDS, 1 << (bit % 64))
}

/// Returns the indexes of the bits that are set in a word.
fn set_bits(word: u64) -> impl Iterator<Item = usize> {
    successors(Some(word), |rest| Some(rest & rest.wrapping_sub(1)))
        .take_while(|rest| *rest != 0)
        .map(|rest| rest.trailing_zeros() as usize)
}
