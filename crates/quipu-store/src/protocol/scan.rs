//! The options of `SCAN` and its relatives, and the pages that they return.

use super::args::{Args, OptionParser, saturating_usize};
use super::error::{ErrorReply, Result};
use super::glob::glob_matches;
use crate::collections::{Cells, EntryTable, TableEntry};

/// The number of entries beyond `COUNT` that one page may examine, to skip invisible ones such as expired keys.
const MAX_SKIPPED: usize = 10_000;

/// The kind of entries that a command scans, which determines its valid options.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scanned {
    Keys,
    Fields,
    Members,
}

/// Options of `SCAN`, `HSCAN`, `SSCAN` and `ZSCAN`.
pub(crate) struct Scan<'a> {
    /// The cursor: the cell at which the page begins.
    from: usize,
    count: usize,
    pub(crate) pattern: Option<&'a [u8]>,
    /// The type name after `TYPE`.
    pub(crate) kind: Option<&'a [u8]>,
    /// True for `NOVALUES`.
    pub(crate) names_only: bool,
}

impl<'a> Scan<'a> {
    pub(crate) fn parse(cursor: &[u8], options: Args<'a>, scanned: Scanned) -> Result<Self> {
        let invalid = ErrorReply::new("ERR invalid cursor");
        let from = std::str::from_utf8(cursor)
            .ok()
            .and_then(|cursor| cursor.parse().ok())
            .ok_or(invalid)?;
        let mut scan = Self {
            from,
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
        let mut scan = Self::parse(args[1], &args[2..], scanned)?;
        if is_small {
            scan.count = usize::MAX;
        }
        Ok(scan)
    }

    /// Returns the same options with the cursor 0.
    pub(crate) const fn restarted(self) -> Self {
        Self { from: 0, ..self }
    }

    /// Returns all matching entries of a small collection as one page, whatever `COUNT` is. Returns none unless the
    /// cursor is 0.
    pub(crate) fn all<T>(
        &self,
        entries: impl Iterator<Item = T>,
        name: impl Fn(&T) -> &[u8],
    ) -> Vec<T> {
        let is_match = |entry: &T| {
            self.pattern
                .is_none_or(|pattern| glob_matches(pattern, name(entry)))
        };
        entries
            .filter(|entry| self.from == 0 && is_match(entry))
            .collect()
    }

    /// Returns the next cursor, which is 0 at the end, and the matches among the next `count` visible entries. The page
    /// ends earlier once it has examined `count + MAX_SKIPPED` entries.
    pub(crate) fn page<'b, V, E: TableEntry<Value = V>, const BLOCK: usize>(
        &self,
        table: &'b EntryTable<E, BLOCK>,
        cells: &Cells,
        is_visible: impl Fn(&[u8], &V) -> bool,
    ) -> (usize, Vec<(&'b [u8], &'b V)>) {
        let mut cells = cells.from(u32::try_from(self.from).unwrap_or(u32::MAX));
        let entries = cells
            .by_ref()
            .take(self.count.saturating_add(MAX_SKIPPED))
            .filter_map(|cell| table.at(cell));
        let mut found: Vec<_> = entries
            .filter(|(name, value)| is_visible(name, value))
            .take(self.count)
            .collect();
        found.retain(|(name, _)| {
            self.pattern
                .is_none_or(|pattern| glob_matches(pattern, name))
        });
        (cells.next().map_or(0, |cell| cell as usize), found)
    }
}
