//! A set of cell numbers: a bitmap with a Fenwick tree of its counts.
//!
//! Entries of a table never move, so a table that was once large can be nearly empty. With this set, iteration
//! skips free cells, and a random choice never retries. A cell takes one bit, and every operation O(log n).

use super::memory;

const CELLS_PER_WORD: usize = 64;

/// The number of bitmap words that one leaf of the tree counts.
const WORDS_PER_GROUP: usize = 8;

/// An ordered set of cell numbers that also finds a cell by its rank.
#[derive(Clone, Default)]
pub(crate) struct Cells {
    /// The bitmap. Cell `n` is bit `n % 64` of word `n / 64`.
    words: Vec<u64>,
    /// The Fenwick tree over all groups except the last. A small set has none, and appending skips it.
    tree: Vec<u32>,
    len: usize,
}

impl Cells {
    #[inline]
    pub(crate) fn insert(&mut self, cell: u32) {
        let (word, bit) = bit_of(cell);
        if word >= self.words.len() {
            self.grow(word + 1);
        }
        if self.words[word] & bit == 0 {
            self.words[word] |= bit;
            self.len += 1;
            self.adjust_count(word / WORDS_PER_GROUP, 1);
        }
    }

    pub(crate) fn remove(&mut self, cell: u32) {
        let (word, bit) = bit_of(cell);
        if self.word(word) & bit != 0 {
            self.words[word] &= !bit;
            self.len -= 1;
            self.adjust_count(word / WORDS_PER_GROUP, -1);
        }
    }

    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    pub(crate) const fn memory(&self) -> usize {
        memory::of_vec(&self.words) + memory::of_vec(&self.tree)
    }

    /// Returns the cell at index `rank`, counting the cells of the set in ascending order from 0.
    pub(crate) fn nth(&self, rank: usize) -> Option<u32> {
        if rank >= self.len {
            return None;
        }
        let mut rest = u32::try_from(rank).ok()?;

        // Descend the tree to the group that contains the cell.
        let mut group = 0;
        let mut step = self.tree.len().next_power_of_two();
        while step > 0 {
            if let Some(count) = self.tree.get(group + step - 1)
                && *count <= rest
            {
                group += step;
                rest -= count;
            }
            step /= 2;
        }

        // Scan its words. In the right word, clear the `rest` lowest bits.
        for (word, bits) in self.words.iter().enumerate().skip(group * WORDS_PER_GROUP) {
            match rest.checked_sub(bits.count_ones()) {
                Some(after) => rest = after,
                None => return lowest(word, (0..rest).fold(*bits, |bits, _| bits & (bits - 1))),
            }
        }
        None
    }

    /// Returns a random cell, each with the same probability.
    pub(crate) fn random(&self, rng: &mut fastrand::Rng) -> Option<u32> {
        if self.len == 0 {
            None
        } else {
            self.nth(rng.usize(..self.len))
        }
    }

    /// Returns the cells from `cell` on, in ascending order.
    pub(crate) fn from(&self, cell: u32) -> impl Iterator<Item = u32> {
        let (mut word, bit) = bit_of(cell);
        let mut bits = self.word(word) & !(bit - 1);
        std::iter::from_fn(move || {
            if bits == 0 {
                word = self.word_after(word)?;
                bits = self.word(word);
            }
            let cell = lowest(word, bits);
            bits &= bits - 1;
            cell
        })
    }

    /// Returns the word of the bitmap at an index, or 0 beyond its end.
    fn word(&self, word: usize) -> u64 {
        self.words.get(word).copied().unwrap_or(0)
    }

    /// Returns the index of the next word that is not zero.
    fn word_after(&self, word: usize) -> Option<usize> {
        let group = (word + 1) / WORDS_PER_GROUP + 1;
        let near = (word + 1..group * WORDS_PER_GROUP).find(|word| self.word(*word) != 0);
        if near.is_some() || group > self.tree.len() {
            return near;
        }
        self.nth(self.count_before(group) as usize)
            .map(|cell| bit_of(cell).0)
    }

    /// Returns the number of cells in the groups before `group`.
    fn count_before(&self, mut group: usize) -> u32 {
        let mut count = 0;
        while group > 0 {
            count += self.tree[group - 1];
            group &= group - 1;
        }
        count
    }

    /// Adds `by` to a group's count in the Fenwick tree.
    #[inline]
    fn adjust_count(&mut self, mut group: usize, by: i32) {
        while let Some(count) = self.tree.get_mut(group) {
            *count = count.wrapping_add_signed(by);
            group |= group + 1;
        }
    }

    /// Extends the bitmap to `words` words, and the tree to all groups except the new last one.
    #[cold]
    fn grow(&mut self, words: usize) {
        self.words.resize(words, 0);
        for group in self.tree.len()..(words - 1) / WORDS_PER_GROUP {
            let own: u32 = self.words[group * WORDS_PER_GROUP..][..WORDS_PER_GROUP]
                .iter()
                .map(|bits| bits.count_ones())
                .sum();
            self.tree
                .push(own + self.count_before(group) - self.count_before(group & (group + 1)));
        }
    }
}

/// Returns the index of a cell's word, and the mask of its bit there.
const fn bit_of(cell: u32) -> (usize, u64) {
    (
        cell as usize / CELLS_PER_WORD,
        1 << (cell as usize % CELLS_PER_WORD),
    )
}

/// Returns the cell of the lowest bit in `bits`, which belong to the word at index `word`.
fn lowest(word: usize, bits: u64) -> Option<u32> {
    u32::try_from(word * CELLS_PER_WORD + bits.trailing_zeros() as usize).ok()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn cells_match_a_btree_set() {
        let mut rng = fastrand::Rng::with_seed(4);
        for (spread, size) in [(1, 2000), (3, 400), (30, 40), (1000, 10)] {
            let mut cells = Cells::default();
            let mut set = BTreeSet::new();
            for step in 1..2000 {
                let cell = rng.u32(..spread * step);
                let existing = set.range(cell..).next().copied().unwrap_or(cell);
                if set.len() < size && rng.u8(..4) > 0 {
                    cells.insert(cell);
                    set.insert(cell);
                } else {
                    cells.remove(existing);
                    set.remove(&existing);
                }

                let rank = rng.usize(..=set.len());
                let from = rng.u32(..spread * step + 2000);
                assert_eq!(
                    (cells.len(), cells.nth(rank)),
                    (set.len(), set.iter().nth(rank).copied())
                );
                assert!(
                    cells.from(from).eq(set.range(from..).copied()),
                    "from {from}"
                );
            }
        }
    }
}
