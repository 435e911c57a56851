//! The live dots of one replica and their values, in pages of 64 counters.
//!
//! Invariant: pages ascend, and each holds as many values as it has bits, in the same order. A page without
//! live dots is *vacant* and allocates nothing. It is not removed at once, so that the pages remain dense and can
//! be found by their index. When more than half of the pages are vacant, the vacant ones are removed.

use core::num::NonZeroU64;

use smallvec::SmallVec;

use super::digest::Digest;
use super::word::{bit_of, counters_of, page_of};
use crate::causality::ranges::{Ranges, bits_between};
use crate::{Dot, ReplicaId};

/// The pages of one replica.
#[derive(Clone)]
pub(super) struct Row<V> {
    pub(super) replica: ReplicaId,
    pages: SmallVec<[Page<V>; 1]>,
    /// The digest of the live counters.
    digest: Digest,
    /// The number of pages without live dots.
    vacant: usize,
}

#[derive(Clone)]
struct Page<V> {
    /// The page holds the counters from 64 * `number` on.
    number: u64,
    /// One bit for each live counter.
    live: u64,
    /// The values of the live dots, in the order of the dots.
    values: SmallVec<[V; 1]>,
}

impl<V> Row<V> {
    pub(super) fn new(replica: ReplicaId) -> Self {
        Self {
            replica,
            pages: SmallVec::new(),
            digest: Digest::default(),
            vacant: 0,
        }
    }

    /// Inserts or replaces a value. Returns true if the dot is new here.
    pub(super) fn insert(&mut self, counter: NonZeroU64, value: V) -> bool {
        let number = page_of(counter);
        let bit = bit_of(counter);
        let at = match self.find(number) {
            Ok(at) => at,
            Err(at) => {
                self.pages.insert(
                    at,
                    Page {
                        number,
                        live: 0,
                        values: SmallVec::new(),
                    },
                );
                self.vacant += 1;
                at
            }
        };

        let page = &mut self.pages[at];
        if page.live & bit != 0 {
            let rank = page.rank(bit);
            page.values[rank] = value;
            return false;
        }

        self.vacant -= usize::from(page.live == 0);
        page.insert(bit, value);
        self.digest.insert(counter);
        true
    }

    pub(super) fn remove(&mut self, counter: NonZeroU64) -> Option<V> {
        let at = self.find(page_of(counter)).ok()?;
        let value = self.pages[at].remove(bit_of(counter))?;
        self.digest.remove(counter);

        if self.pages[at].live == 0 {
            self.vacant += 1;
            if self.vacant * 2 > self.pages.len() {
                self.pages.retain(|page| page.live != 0);
                self.pages.shrink_to_fit();
                self.vacant = 0;
            }
        }
        Some(value)
    }

    #[inline]
    pub(super) fn get(&self, counter: NonZeroU64) -> Option<&V> {
        let page = &self.pages[self.find(page_of(counter)).ok()?];
        let bit = bit_of(counter);
        if page.live & bit == 0 {
            None
        } else {
            page.values.get(page.rank(bit))
        }
    }

    /// The number of live dots.
    #[cfg(feature = "serde")]
    pub(super) fn len(&self) -> usize {
        self.pages.iter().map(|page| page.values.len()).sum()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.pages.len() == self.vacant
    }

    /// The live dots on a page, as bits.
    #[inline]
    pub(super) fn live_bits(&self, number: u64) -> u64 {
        self.find(number).map_or(0, |at| self.pages[at].live)
    }

    /// The live dots and their values, in order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (Dot, &V)> + Clone + '_ {
        self.pages.iter().flat_map(|page| {
            let counters = counters_of(page.number, page.live);
            counters
                .zip(&page.values)
                .map(|(counter, value)| (Dot::new(self.replica, counter), value))
        })
    }

    /// Calls `visit(page, bits)` with the live dots that are in `seen`. A page may be visited in parts, and `bits` may
    /// be 0.
    #[inline]
    pub(super) fn within(&self, seen: &Ranges, mut visit: impl FnMut(u64, u64)) {
        // Iterate over the pages or the ranges, whichever are fewer.
        if self.pages.len() <= seen.count() {
            return self
                .for_each_page_with_mask(seen, |page, mask| visit(page.number, page.live & mask));
        }

        for (first, last) in seen.ranges() {
            let (Ok(from) | Err(from)) = self.find(first / 64);
            for page in self.pages[from..]
                .iter()
                .take_while(|page| page.number <= last / 64)
            {
                let start = page.number * 64;
                visit(
                    page.number,
                    page.live & bits_between(first.max(start), last.min(start + 63)),
                );
            }
        }
    }

    /// Calls `visit(page, bits)` with the live dots that are not in `seen`, page by page. `bits` may be 0.
    #[inline]
    pub(super) fn outside(&self, seen: &Ranges, mut visit: impl FnMut(u64, u64)) {
        self.for_each_page_with_mask(seen, |page, mask| visit(page.number, page.live & !mask));
    }

    /// Calls `visit` with each page, and the counters of that page that are in `seen`, as bits.
    fn for_each_page_with_mask(&self, seen: &Ranges, mut visit: impl FnMut(&Page<V>, u64)) {
        self.pages
            .iter()
            .for_each(|page| visit(page, seen.page_bits(page.number)));
    }

    /// True if the same dots are alive. It can be wrong with the probability that [`Digest`] states.
    pub(super) fn has_same_dots(&self, other: &Self) -> bool {
        self.replica == other.replica && self.digest == other.digest
    }

    /// The index of a page, or the index at which to insert it.
    #[inline]
    fn find(&self, number: u64) -> Result<usize, usize> {
        let Some(first) = self.pages.first() else {
            return Err(0);
        };
        // If no page is missing, the page is at this index. Otherwise it is at a lower index.
        let guess = usize::try_from(number.wrapping_sub(first.number)).unwrap_or(usize::MAX);
        match self.pages.get(guess) {
            Some(page) if page.number == number => Ok(guess),
            _ => self.search(number, guess),
        }
    }

    /// The slow path of [`Row::find`]: a binary search among the first `limit` pages.
    #[inline(never)]
    fn search(&self, number: u64, limit: usize) -> Result<usize, usize> {
        let within = &self.pages[..limit.min(self.pages.len())];
        within.binary_search_by_key(&number, |page| page.number)
    }
}

impl<V: PartialEq> PartialEq for Row<V> {
    fn eq(&self, other: &Self) -> bool {
        let live = |row: &Self| row.pages.len() - row.vacant;
        self.has_same_dots(other) && live(self) == live(other) && {
            let mine = self.pages.iter().filter(|page| page.live != 0);
            let theirs = other.pages.iter().filter(|page| page.live != 0);
            mine.zip(theirs).all(|(mine, theirs)| {
                (mine.number, mine.live) == (theirs.number, theirs.live)
                    && mine.values == theirs.values
            })
        }
    }
}

impl<V> Page<V> {
    /// The number of live dots on this page before `bit`.
    #[inline]
    fn rank(&self, bit: u64) -> usize {
        let before = bit - 1;
        let live = self.live & before;
        // Usually all earlier dots on the page are alive.
        let rank = if live == before {
            bit.trailing_zeros()
        } else {
            live.count_ones()
        };
        rank as usize
    }

    /// Inserts the value of a dot that is not live yet.
    #[inline]
    fn insert(&mut self, bit: u64, value: V) {
        if self.values.len() == self.values.capacity() {
            // The capacities are 1, 4, 16 and 64: a page that fills up soon has its full size.
            let room = (self.values.len() * 3).min(64 - self.values.len());
            self.values.reserve_exact(room);
        }

        if self.live < bit {
            self.values.push(value);
        } else {
            let rank = self.rank(bit);
            self.values.insert(rank, value);
        }
        self.live |= bit;
    }

    fn remove(&mut self, bit: u64) -> Option<V> {
        if self.live & bit == 0 {
            return None;
        }
        let value = self.values.remove(self.rank(bit));
        self.live ^= bit;
        if self.values.len() * 4 <= self.values.capacity() {
            self.values.shrink_to_fit();
        }
        Some(value)
    }
}
