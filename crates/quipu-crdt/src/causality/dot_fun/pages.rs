//! The representation for many values: a [`Row`] of pages for each replica.
//!
//! A *page* covers 64 consecutive counters of one replica. A [`Word`] holds dots of one page as bits.
//!
//! Rows are numbered in the order in which they appear and keep their numbers, so that an index can refer to
//! an entry by row and counter.

use alloc::vec::Vec;
use core::num::NonZeroU64;

use super::few::Few;
use super::row::Row;
use super::word::Word;
use crate::{CausalContext, Dot, ReplicaId};

/// The live dots and values of all replicas.
#[derive(Clone)]
pub(super) struct Pages<V> {
    rows: Vec<Row<V>>,
    /// The numbers of the rows in the order of their replicas.
    sorted: Vec<u32>,
    /// The row that was written last. It is only a hint: each use checks it, and comparisons ignore it.
    hint: u32,
    /// The number of live dots.
    len: usize,
}

impl<V> Pages<V> {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Inserts a value under a dot and returns the number of its row.
    pub(super) fn insert(&mut self, dot: Dot, value: V) -> u32 {
        let number = match self.find(dot.replica) {
            Ok(number) => number,
            Err(at) => self.new_row(at, dot.replica),
        };
        self.hint = number;
        self.len += usize::from(self.rows[number as usize].insert(dot.counter, value));
        number
    }

    /// True if the row that was written last is this replica's.
    #[inline]
    pub(super) fn is_hinted(&self, replica: ReplicaId) -> bool {
        self.rows
            .get(self.hint as usize)
            .is_some_and(|row| row.replica == replica)
    }

    /// Like [`Pages::insert`], for the row that was written last. [`Pages::is_hinted`] must be true for its replica.
    #[inline]
    pub(super) fn insert_hinted(&mut self, counter: NonZeroU64, value: V) -> u32 {
        self.len += usize::from(self.rows[self.hint as usize].insert(counter, value));
        self.hint
    }

    #[inline]
    pub(super) fn remove(&mut self, row: u32, counter: NonZeroU64) -> Option<V> {
        let value = self.rows.get_mut(row as usize)?.remove(counter)?;
        self.len -= 1;
        Some(value)
    }

    #[inline]
    pub(super) fn get(&self, row: u32, counter: NonZeroU64) -> Option<&V> {
        self.rows.get(row as usize)?.get(counter)
    }

    /// The number of a replica's row.
    #[inline]
    pub(super) fn row_of(&self, replica: ReplicaId) -> Option<u32> {
        self.find(replica).ok()
    }

    pub(super) fn replica(&self, row: u32) -> Option<ReplicaId> {
        self.rows.get(row as usize).map(|row| row.replica)
    }

    /// The non-empty rows, each with its row number, in the order of their replicas.
    pub(super) fn rows(&self) -> impl Iterator<Item = (u32, &Row<V>)> + Clone + '_ {
        let rows = self
            .sorted
            .iter()
            .map(|number| (*number, &self.rows[*number as usize]));
        rows.filter(|(_, row)| !row.is_empty())
    }

    /// Calls `visit` with the live dots that are in `context`, ascending.
    pub(super) fn words_within(&self, context: &CausalContext, visit: &mut dyn FnMut(Word)) {
        let mut visit_row = |(number, row): (u32, &Row<V>), seen| {
            row.within(seen, |page, bits| {
                visit_word(row.replica, number, page, bits, visit);
            });
        };

        // Iterate over the side with fewer replicas, and look each one up on the other side.
        if self.sorted.len() <= context.rows().len() {
            for (number, row) in self.rows() {
                if let Some(seen) = context.seen_of(row.replica) {
                    visit_row((number, row), seen);
                }
            }
        } else {
            for (replica, seen) in context.rows() {
                if let Some(number) = self.row_of(replica) {
                    visit_row((number, &self.rows[number as usize]), seen);
                }
            }
        }
    }

    /// Calls `visit` with the live dots that are not in `context`, ascending.
    pub(super) fn words_outside(&self, context: &CausalContext, visit: &mut dyn FnMut(Word)) {
        let nothing = crate::causality::ranges::Ranges::default();
        for (number, row) in self.rows() {
            let seen = context.seen_of(row.replica).unwrap_or(&nothing);
            row.outside(seen, |page, bits| {
                visit_word(row.replica, number, page, bits, visit);
            });
        }
    }

    /// The live dots of a replica on a page, as bits.
    pub(super) fn live_bits(&self, replica: ReplicaId, page: u64) -> u64 {
        self.row_of(replica)
            .map_or(0, |row| self.rows[row as usize].live_bits(page))
    }

    /// True if the same dots are alive. It can be wrong with the probability that [`super::digest`] states.
    pub(super) fn has_same_dots(&self, other: &Self) -> bool {
        self.len == other.len
            && self
                .paired_rows(other)
                .is_some_and(|mut rows| rows.all(|(a, b)| a.has_same_dots(b)))
    }

    /// Pairs up the non-empty rows of both stores. Returns `None` if the stores have different numbers of such rows.
    fn paired_rows<'a>(
        &'a self,
        other: &'a Self,
    ) -> Option<impl Iterator<Item = (&'a Row<V>, &'a Row<V>)>> {
        let rows = || self.rows().map(|(_, row)| row);
        let others = || other.rows().map(|(_, row)| row);
        if rows().count() != others().count() {
            return None;
        }
        Some(rows().zip(others()))
    }

    /// The number of a replica's row, or the index in `sorted` at which a new row belongs.
    #[inline]
    fn find(&self, replica: ReplicaId) -> Result<u32, usize> {
        match self.rows.get(self.hint as usize) {
            Some(row) if row.replica == replica => Ok(self.hint),
            _ => self.search(replica),
        }
    }

    fn search(&self, replica: ReplicaId) -> Result<u32, usize> {
        let found = self
            .sorted
            .binary_search_by_key(&replica, |number| self.rows[*number as usize].replica);
        found.map(|at| self.sorted[at])
    }

    /// Adds an empty row and returns its number. `at` is its index in `sorted`.
    #[inline(never)]
    fn new_row(&mut self, at: usize, replica: ReplicaId) -> u32 {
        let number = u32::try_from(self.rows.len()).expect("2^32 rows do not fit into memory");
        self.rows.push(Row::new(replica));
        self.sorted.insert(at, number);
        number
    }
}

/// Calls `visit` with a word, unless it has no dots.
#[inline]
fn visit_word(replica: ReplicaId, row: u32, page: u64, bits: u64, visit: &mut dyn FnMut(Word)) {
    if bits != 0 {
        visit(Word {
            replica,
            row,
            page,
            bits,
        });
    }
}

impl<V: PartialEq> PartialEq for Pages<V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len
            && self
                .paired_rows(other)
                .is_some_and(|mut rows| rows.all(|(a, b)| a == b))
    }
}

impl<V> From<Few<V>> for Pages<V> {
    fn from(few: Few<V>) -> Self {
        let mut pages = Self {
            rows: Vec::new(),
            sorted: Vec::new(),
            hint: 0,
            len: 0,
        };
        for (dot, value) in few.into_entries() {
            pages.insert(dot, value);
        }
        pages
    }
}
