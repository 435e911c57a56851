//! An index from the sequence numbers of one replica's characters to the leaves of the [tree](super::tree) that hold
//! them. It finds a character by id.
//!
//! Each entry covers a range of numbers. The sorted entries are stored in chunks, so that an insertion moves few of
//! them.

use alloc::vec;
use alloc::vec::Vec;

use super::tree::NONE;

/// The number of entries in a full chunk.
const CHUNK: usize = 64;

/// Maps the characters from `start` up to the next entry's `start` to `leaf`. [`NONE`] means that they have no leaf.
#[derive(Clone, Copy, Debug)]
struct Entry {
    start: u32,
    leaf: u32,
}

/// The index of one replica. Invariants: neighbouring entries have different leaves, and a chunk is empty only if it is
/// the only one.
#[derive(Clone, Debug)]
pub(super) struct Leaves {
    chunks: Vec<Vec<Entry>>,
    /// The start of the first entry of each chunk after the first one.
    starts: Vec<u32>,
    /// One more than the highest sequence number that has a leaf.
    end: u32,
    /// The leaf of the last entry.
    last: u32,
}

impl Default for Leaves {
    fn default() -> Self {
        Self {
            chunks: vec![Vec::new()],
            starts: Vec::new(),
            end: 1,
            last: NONE,
        }
    }
}

impl Leaves {
    /// The leaf of a character, or `None` if it is not in the tree.
    #[inline]
    pub(super) fn get(&self, seq: u32) -> Option<u32> {
        if seq >= self.end {
            return None;
        }
        let (chunk, index) = self.position_after(seq);
        let leaf = self.chunks[chunk][..index].last()?.leaf;
        (leaf != NONE).then_some(leaf)
    }

    /// The first number from `seq` on that has a leaf.
    pub(super) fn first_from(&self, seq: u32) -> Option<u32> {
        if self.get(seq).is_some() {
            return Some(seq);
        }
        self.entries_after(seq)
            .find(|entry| entry.leaf != NONE)
            .map(|entry| entry.start)
    }

    /// The number, at most `end`, up to which all characters from `seq` on have leaves. `seq` must have one.
    pub(super) fn placed_until(&self, seq: u32, end: u32) -> u32 {
        let end = end.min(self.end);
        let gap = self
            .entries_after(seq)
            .take_while(|entry| entry.start < end)
            .find(|entry| entry.leaf == NONE);
        gap.map_or(end, |entry| entry.start)
    }

    /// Records that the characters `start..end` are in `leaf`.
    #[inline]
    pub(super) fn set(&mut self, start: u32, end: u32, leaf: u32) {
        if start == self.end && leaf == self.last {
            self.end = end;
        } else if start < self.end {
            self.overwrite(start, end, leaf);
        } else {
            self.append(start, end, leaf);
        }
    }

    /// Sets the leaf of characters that begin at or after the end of the index.
    fn append(&mut self, start: u32, end: u32, leaf: u32) {
        if start > self.end && self.last != NONE {
            self.push(Entry {
                start: self.end,
                leaf: NONE,
            });
        }
        if self.last != leaf {
            self.push(Entry { start, leaf });
        }
        self.end = end;
    }

    fn push(&mut self, entry: Entry) {
        match self.chunks.last_mut() {
            Some(chunk) if chunk.len() < CHUNK => chunk.push(entry),
            _ => {
                let mut chunk = Vec::with_capacity(CHUNK);
                chunk.push(entry);
                self.chunks.push(chunk);
                self.starts.push(entry.start);
            }
        }
        self.last = entry.leaf;
    }

    /// Sets the leaf of characters that begin before the end of the index.
    fn overwrite(&mut self, start: u32, end: u32, leaf: u32) {
        let (chunk, index) = self.position_after(start - 1);
        let before = self.chunks[chunk][..index].last().map(|entry| entry.leaf);

        // The leaf of the characters from `end` on. It comes from the last overwritten entry or, if there is none, from
        // the preceding entry.
        let mut after = before.unwrap_or(NONE);
        let is_gone = |entry: &&Entry| entry.start <= end;
        let gone = self.chunks[chunk][index..]
            .iter()
            .take_while(is_gone)
            .count();
        if gone > 0 {
            after = self.chunks[chunk][index + gone - 1].leaf;
        }

        // The overwritten entries may continue in the next chunks.
        while index + gone == self.chunks[chunk].len()
            && let Some(entries) = self.chunks.get_mut(chunk + 1)
        {
            let gone = entries.iter().take_while(is_gone).count();
            if gone > 0 {
                after = entries[gone - 1].leaf;
            }
            if gone < entries.len() {
                entries.drain(..gone);
                self.starts[chunk] = entries[0].start;
                break;
            }
            self.chunks.remove(chunk + 1);
            self.starts.remove(chunk);
        }

        // Up to two entries replace them: one for the range, and one for the characters after it.
        let first = (before != Some(leaf)).then_some(Entry { start, leaf });
        let second = (end < self.end && after != leaf).then_some(Entry {
            start: end,
            leaf: after,
        });
        let mut at = index;
        let rest = index + gone;
        let entries = &mut self.chunks[chunk];
        for entry in [first, second].into_iter().flatten() {
            // Usually there are as many new entries as old ones, and no other entry moves.
            if at < rest {
                entries[at] = entry;
            } else {
                entries.insert(at, entry);
            }
            at += 1;
        }
        if at < rest {
            entries.drain(at..rest);
        }

        // Split a chunk that has grown too long.
        if entries.len() > CHUNK {
            let half = entries.split_off(CHUNK / 2);
            self.starts.insert(chunk, half[0].start);
            self.chunks.insert(chunk + 1, half);
        }

        self.end = self.end.max(end);
        self.last = self
            .chunks
            .last()
            .and_then(|chunk| chunk.last())
            .map_or(NONE, |entry| entry.leaf);
    }

    /// The chunk and index of the first entry that starts after `seq`. The index is 0 only in the first chunk.
    #[inline]
    fn position_after(&self, seq: u32) -> (usize, usize) {
        let chunk = self.starts.partition_point(|start| *start <= seq);
        let index = self.chunks[chunk].partition_point(|entry| entry.start <= seq);
        (chunk, index)
    }

    fn entries_after(&self, seq: u32) -> impl Iterator<Item = &Entry> {
        let (chunk, index) = self.position_after(seq);
        self.chunks[chunk][index..]
            .iter()
            .chain(self.chunks[chunk + 1..].iter().flatten())
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::{CHUNK, Leaves, NONE};

    /// Compares random ranges with a list that has one entry for each number.
    #[test]
    #[ignore = "slow: many random cases"]
    fn a_range_overwrites_earlier_entries() {
        let mut state = 7_u32;
        let mut random = |below: u32| {
            state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            (state >> 8) % below
        };

        for round in 0..40 {
            let mut leaves = Leaves::default();
            let mut plain = [NONE; 600];
            for _ in 0..20 * round {
                let start = 1 + random(580);
                let end = start + 1 + random(18);
                let leaf = random(5);
                leaves.set(start, end, leaf);
                plain[start as usize..end as usize].fill(leaf);
                for seq in 1..600 {
                    let expected = plain[seq as usize];
                    assert_eq!(
                        leaves.get(seq),
                        (expected != NONE).then_some(expected),
                        "{seq}"
                    );
                }
                let first = (start..600).find(|seq| plain[*seq as usize] != NONE);
                assert_eq!(leaves.first_from(start), first);
                let until = (start..600)
                    .find(|seq| plain[*seq as usize] == NONE)
                    .unwrap_or(600);
                assert_eq!(leaves.placed_until(start, 600), until);
            }
            assert_short(&leaves);
        }
    }

    #[test]
    fn ranges_in_order_fill_the_chunks() {
        let mut leaves = Leaves::default();
        (1..201).for_each(|seq| leaves.set(seq, seq + 1, seq % 2));
        assert!((1..201).all(|seq| leaves.get(seq) == Some(seq % 2)));
        assert_short(&leaves);
        assert_eq!(leaves.chunks.len(), 200_usize.div_ceil(CHUNK));
    }

    /// Panics if an entry repeats the one before it, or is beyond the last number.
    fn assert_short(leaves: &Leaves) {
        assert!(leaves.chunks.iter().all(|chunk| chunk.len() <= CHUNK));
        assert!(
            leaves.chunks[1..]
                .iter()
                .map(|chunk| chunk[0].start)
                .eq(leaves.starts.iter().copied())
        );
        let entries: Vec<(u32, u32)> = leaves
            .chunks
            .iter()
            .flatten()
            .map(|entry| (entry.start, entry.leaf))
            .collect();
        assert!(
            entries
                .windows(2)
                .all(|pair| pair[0].0 < pair[1].0 && pair[0].1 != pair[1].1)
        );
        assert!(
            entries
                .last()
                .is_none_or(|last| last.0 < leaves.end && last.1 == leaves.last)
        );
    }
}
