//! The options of `SCAN` and its relatives, and the pages that they return.

use std::collections::BTreeSet;

use super::args::{Args, OptionParser, saturating_usize};
use super::cursor::ScanCursor;
use super::error::{ErrorReply, Result};
use super::glob::glob_matches;
use crate::collections::{Cells, EntryTable, TableEntry};

/// The number of entries beyond `COUNT` that one page may examine, to skip invisible ones such as expired keys.
const MAX_SKIPPED: usize = 10_000;

/// The size of the largest table that is returned in one page, if its scan has begun again too often.
const MAX_LAST_PAGE: usize = 100_000;

/// The names and values of a page.
type ScanPage<'a, V> = Vec<(&'a [u8], &'a V)>;

/// The kind of entries that a command scans, which determines its valid options.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scanned {
    Keys,
    Fields,
    Members,
}

/// Options of `SCAN`, `HSCAN`, `SSCAN` and `ZSCAN`.
#[derive(Clone, Copy)]
pub(crate) struct Scan<'a> {
    /// The cursor, whose position is the cell at which the page begins.
    cursor: ScanCursor,
    count: usize,
    pattern: Option<&'a [u8]>,
    /// The type name after `TYPE`.
    pub(crate) kind: Option<&'a [u8]>,
    /// True for `NOVALUES`.
    pub(crate) names_only: bool,
}

impl<'a> Scan<'a> {
    pub(crate) fn parse(cursor: ScanCursor, options: Args<'a>, scanned: Scanned) -> Result<Self> {
        let mut scan = Self {
            cursor,
            count: 10,
            pattern: None,
            kind: None,
            names_only: false,
        };
        let mut options = OptionParser(options);
        while options.has_more() {
            match () {
                () if scanned == Scanned::Fields && options.flag("novalues") => {
                    scan.names_only = true;
                }
                () if let Some(pattern) = options.value("match") => scan.pattern = Some(pattern),
                () if let Some(count) = options.value("count") => {
                    scan.count = saturating_usize(count)?;
                }
                () if scanned == Scanned::Keys => {
                    scan.kind = Some(options.value("type").ok_or(ErrorReply::SYNTAX)?);
                }
                () => return Err(ErrorReply::SYNTAX),
            }
            if scan.count == 0 {
                return Err(ErrorReply::SYNTAX);
            }
        }
        Ok(scan)
    }

    /// Parses `key cursor [options]` of `HSCAN`, `SSCAN` and `ZSCAN`. If the collection `is_small`, `COUNT` is
    /// ignored and it is returned whole, because clients of Redis rely on that.
    pub(crate) fn parse_for_collection(
        is_small: bool,
        args: Args<'a>,
        scanned: Scanned,
    ) -> Result<Self> {
        let mut scan = Self::parse(ScanCursor::parse(args[1])?, &args[2..], scanned)?;
        if is_small {
            scan.count = usize::MAX;
        }
        Ok(scan)
    }

    /// Returns all matching entries of a small collection as one page, whatever `COUNT` and the cursor are. The scan may
    /// have begun while the collection was a table.
    pub(crate) fn all<T>(
        &self,
        entries: impl Iterator<Item = T>,
        name: impl Fn(&T) -> &[u8],
    ) -> Vec<T> {
        entries.filter(|entry| self.matches(name(entry))).collect()
    }

    /// Returns the next cursor, which is 0 at the end, and the matching entries of a collection's next page.
    pub(crate) fn page<'b, V, E: TableEntry<Value = V>, const BLOCK: usize>(
        &mut self,
        table: &'b EntryTable<E, BLOCK>,
        cells: &Cells,
        is_visible: impl Fn(&[u8], &V) -> bool,
    ) -> Result<(u64, ScanPage<'b, V>)> {
        let layout = table.layout();
        let tag = self.resume(layout.tags(), layout.start().0, cells.len())?;
        let (next, mut found) = self.page_at(table, cells, &is_visible);

        if self.is_first_page()
            && let Some(next) = next
        {
            // The table that answers a later page can have these entries in the cells before the cursor.
            let is_ahead = |cell: &u32| *cell >= next && cells.from(*cell).next() == Some(*cell);
            let new = layout.start().1.iter().copied().filter(is_ahead);
            let new: BTreeSet<_> = new.collect();
            let entries = new.into_iter().filter_map(|cell| table.at(cell));
            found.extend(entries.filter(|(name, value)| is_visible(name, value)));
        }

        found.retain(|(name, _)| self.matches(name));
        Ok((self.cursor_at(next, tag), found))
    }

    /// Makes the scan begin again unless its cursor has one of the `valid` tags, and returns the tag for the next cursor.
    /// That is `fresh` on a first page. A scan that has begun too often ends with one page for all `len` entries, or fails.
    pub(crate) fn resume(&mut self, valid: [u64; 2], fresh: u64, len: usize) -> Result<u64> {
        if self.is_first_page() {
            return Ok(fresh);
        }
        if let Some(tag) = valid.into_iter().find(|tag| self.cursor.has_tag(*tag)) {
            return Ok(tag);
        }

        self.cursor = match self.cursor.restarted() {
            Err(_) if len <= MAX_LAST_PAGE => {
                self.count = usize::MAX;
                ScanCursor::default()
            }
            restarted => restarted?,
        };
        Ok(fresh)
    }

    /// Returns the next `count` visible entries from the cursor's cell on, and the cell that follows them. The page ends
    /// earlier once it has examined `count + MAX_SKIPPED` entries. It ignores the pattern.
    pub(crate) fn page_at<'b, V, E: TableEntry<Value = V>, const BLOCK: usize>(
        &self,
        table: &'b EntryTable<E, BLOCK>,
        cells: &Cells,
        is_visible: impl Fn(&[u8], &V) -> bool,
    ) -> (Option<u32>, ScanPage<'b, V>) {
        let mut cells = cells.from(u32::try_from(self.cursor.position()).unwrap_or(u32::MAX));
        let found = cells
            .by_ref()
            .take(self.count.saturating_add(MAX_SKIPPED))
            .filter_map(|cell| table.at(cell))
            .filter(|(name, value)| is_visible(name, value))
            .take(self.count)
            .collect();
        (cells.next(), found)
    }

    /// Returns the same options for one page with all entries.
    pub(crate) fn whole(self) -> Self {
        Self {
            cursor: ScanCursor::default(),
            count: usize::MAX,
            ..self
        }
    }

    /// Returns the client's cursor for the page that begins at a cell, or 0 without one.
    pub(crate) fn cursor_at(&self, cell: Option<u32>, tag: u64) -> u64 {
        cell.map_or(0, |cell| self.cursor.at(cell.into(), tag).number())
    }

    pub(crate) const fn is_first_page(&self) -> bool {
        self.cursor.position() == 0
    }

    pub(crate) fn matches(&self, name: &[u8]) -> bool {
        self.pattern
            .is_none_or(|pattern| glob_matches(pattern, name))
    }
}
