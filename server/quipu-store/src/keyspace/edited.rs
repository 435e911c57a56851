//! The strings with logged edits, and the limit on their memory.
//!
//! An *edit*, such as an `APPEND` or a `SETRANGE`, stays in the string's [`EditLog`] while a concurrent edit can
//! still be ordered before it. *Folding* makes it a part of the value, and drops it from the log. If that happens too
//! early, sites can show different values, which is a *conflict*.

use std::collections::BTreeMap;

use super::Keyspace;
use super::object::Object;
use crate::causal::{Dot, History};
use crate::types::{EditLog, Scalar};

/// The memory of all logged edits, in bytes, beyond which further ones are refused.
const MAX_BACKLOG: usize = 64 << 20;

/// Maximum number of strings that are examined at a time.
const MAX_EXAMINED: usize = 10_000;

/// The cells of the strings that have logged edits or conflicts.
#[derive(Default)]
pub(super) struct EditedStrings {
    /// The cells, each with true if its conflict was reported.
    cells: BTreeMap<u32, bool>,
    /// The sum of their [backlogs](EditLog::backlog).
    backlog: usize,
    /// The next cell to examine.
    next: u32,
}

/// A visible string that may differ from that of other sites.
pub(crate) struct EditConflict {
    pub(crate) key: Vec<u8>,
    /// The changes that are involved, and the latest edits.
    pub(crate) changes: Vec<Dot>,
    /// True if the conflict was not listed before.
    pub(crate) is_new: bool,
}

impl EditedStrings {
    /// Records the memory that folding a key's edits would free, before and after a change.
    #[inline]
    pub(super) fn update(&mut self, cell: u32, before: usize, after: usize) {
        if before == after {
            return;
        }

        self.backlog = self.backlog + after - before;
        if after == 0 {
            self.cells.remove(&cell);
        } else {
            self.cells.entry(cell).or_default();
        }
    }
}

impl Keyspace {
    /// Returns true if some strings have logged edits or conflicts.
    pub fn has_edits(&self) -> bool {
        !self.edited.cells.is_empty()
    }

    /// Returns true if the logged edits use more than half of their memory limit.
    pub(crate) const fn has_many_edits(&self) -> bool {
        self.edited.backlog > MAX_BACKLOG / 2
    }

    /// Returns true if the logged edits have reached their memory limit.
    pub(crate) const fn has_too_many_edits(&self) -> bool {
        self.edited.backlog > MAX_BACKLOG
    }

    /// Returns true if the logged edits exceed those of another keyspace by half of their memory limit.
    pub(crate) const fn has_far_more_edits_than(&self, other: &Self) -> bool {
        self.edited.backlog > other.edited.backlog + MAX_BACKLOG / 2
    }

    /// Folds the stable edits of the next [`MAX_EXAMINED`] strings, and returns the conflicts among these strings.
    /// Each call continues where the previous one has stopped. `is_stable` gets the stored name and the edit.
    pub(crate) fn fold_edits(
        &mut self,
        is_stable: &dyn Fn(&[u8], Dot) -> bool,
        history: &History,
    ) -> Vec<EditConflict> {
        let next = self
            .edited
            .cells
            .range(self.edited.next..)
            .take(MAX_EXAMINED);
        let cells: Vec<u32> = next.map(|(cell, _)| *cell).collect();
        self.edited.next = match cells.last() {
            Some(last) if cells.len() == MAX_EXAMINED => last + 1,
            _ => 0,
        };

        let mut conflicts = Vec::new();
        for cell in cells {
            let name = self
                .at(cell)
                .map_or_else(Vec::new, |(name, _)| name.to_vec());
            self.change_object(cell, &mut |object| {
                object
                    .scalar
                    .fold_edits(&|dot| is_stable(&name, dot), history);
            });
            let conflict = self.conflict_at(cell);
            if let Some(is_reported) = self.edited.cells.get_mut(&cell) {
                let is_new = !std::mem::replace(is_reported, conflict.is_some());
                conflicts.extend(conflict.map(|(key, changes)| EditConflict {
                    key,
                    changes,
                    is_new,
                }));
            }
        }
        conflicts
    }

    /// Changes the string under a key without a [`Change`](crate::types::Change), if it has edits.
    pub(crate) fn change_edited_string(&mut self, key: &[u8], change: &dyn Fn(&mut Scalar)) {
        let has_edits = |cell: &u32| {
            self.at(*cell)
                .and_then(|(_, it)| it.object()?.scalar.edits())
                .is_some()
        };
        if let Some(cell) = self.find(key).filter(has_edits) {
            self.change_object(cell, &mut |object| change(&mut object.scalar));
        }
    }

    /// Returns the stored name at a cell and the changes in its conflict, unless it has none or has expired.
    fn conflict_at(&self, cell: u32) -> Option<(Vec<u8>, Vec<Dot>)> {
        let (key, content) = self.at(cell)?;
        if content.expiry() <= self.now {
            return None;
        }

        let log = content.object()?.scalar.edits()?;
        if log.conflicts().is_empty() {
            return None;
        }
        Some((key.to_vec(), [log.conflicts(), log.latest()].concat()))
    }
}

impl Object {
    /// Returns the memory of the logged edits, in bytes.
    #[inline]
    pub(super) fn edit_backlog(&self) -> usize {
        let backlog = |scalar: &Scalar| scalar.edits().map_or(0, EditLog::backlog);
        let expired = self.expired.as_ref();
        backlog(&self.scalar) + expired.map_or(0, |expired| backlog(&expired.content.scalar))
    }
}
