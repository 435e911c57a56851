//! A hash table of transaction ids. A count takes 24 bytes, and about 9 in the index. An open one also has its
//! [packed amounts](super::open).

use std::borrow::Cow;
use std::hash::BuildHasher;

use foldhash::fast::FixedState;

use super::fingerprint::CountFingerprint;
use super::open::OpenRuns;
use super::record::{CountRun, IdHash, IdKind, IdRecord};
use crate::causal::Dot;
use crate::collections::{Index, Slab};
use crate::types::counter::retention::IdBudget;

/// The number of cells that are allocated together. Changing a shared table copies that many.
const BLOCK: usize = 512;

/// The bit of [`IdEntry::details`] that is set if the id has a boxed record.
const BOXED: u32 = 1 << 31;

#[derive(Clone, Copy)]
struct IdEntry {
    id: IdHash,
    /// The fingerprint of a count. If the record is contested or has an outcome, its cell and [`BOXED`] instead.
    details: u32,
    first: Dot,
}

impl IdEntry {
    /// Returns the cell of the boxed record, if there is one.
    fn boxed(self) -> Option<u32> {
        self.details.checked_sub(BOXED)
    }

    /// Returns the record of an entry that has no boxed one, without its open run.
    fn to_record(self) -> IdRecord {
        IdRecord {
            kind: IdKind::of_count(CountFingerprint::from_bits(self.details)),
            ..IdRecord::settled(self.first)
        }
    }
}

const _: () = assert!(size_of::<Option<IdEntry>>() == 24);

/// Records by id. Each id has a cell that never changes.
#[derive(Clone)]
pub(super) struct IdTable {
    entries: Slab<Option<IdEntry>, BLOCK>,
    /// They are boxed, so that little stays allocated after a partition.
    records: Slab<Option<Box<IdRecord>>, BLOCK>,
    /// The memory of the boxed records, in bytes.
    record_bytes: usize,
    /// The only run of each record that has one, and is not contested.
    open: OpenRuns,
    index: Index,
    hasher: FixedState,
}

impl IdTable {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            entries: Slab::default(),
            records: Slab::default(),
            record_bytes: 0,
            open: OpenRuns::new(seed),
            index: Index::default(),
            hasher: FixedState::with_seed(seed),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.len() == 0
    }

    /// Returns an exclusive upper bound of the cells in use.
    pub(super) fn end(&self) -> u32 {
        u32::try_from(self.entries.end()).unwrap_or(u32::MAX)
    }

    pub(super) fn memory(&self) -> usize {
        let records = self.records.memory() + self.record_bytes + self.open.memory();
        self.entries.memory() + records + self.index.memory()
    }

    /// Returns true if some count is open.
    pub(super) const fn has_open(&self) -> bool {
        !self.open.is_empty()
    }

    /// Settles open counts that are stable.
    pub(super) fn settle(&mut self, is_stable: &dyn Fn(Dot) -> bool, budget: &mut IdBudget) {
        self.open.settle(is_stable, budget);
    }

    /// Returns the first run of the id at a cell. This is faster than [`Self::at`].
    pub(super) fn first_at(&self, cell: u32) -> Option<Dot> {
        Some(self.entry(cell)?.first)
    }

    pub(super) fn find(&self, id: IdHash) -> Option<u32> {
        let has_id = |cell| self.entry(cell).is_some_and(|entry| entry.id == id);
        self.index.find(self.hasher.hash_one(id), has_id)
    }

    pub(super) fn at(&self, cell: u32) -> Option<(IdHash, Cow<'_, IdRecord>)> {
        let entry = self.entry(cell)?;
        let mut record = match entry.boxed() {
            None => Cow::Owned(entry.to_record()),
            Some(at) => Cow::Borrowed(self.records.get(at)?.as_deref()?),
        };
        if let Some(amounts) = self.open.get(entry.first) {
            record
                .to_mut()
                .runs
                .push(CountRun::original(entry.first, amounts));
        }
        Some((entry.id, record))
    }

    /// Returns the cell of an id. A new id gets a record whose settled run is `first`.
    pub(super) fn find_or_insert(&mut self, id: IdHash, first: Dot) -> u32 {
        if let Some(cell) = self.find(id) {
            return cell;
        }
        let cell = self.entries.insert(Some(IdEntry {
            id,
            details: 0,
            first,
        }));

        let hashes_of = |cells: &[u32]| hashes_of(&self.entries, &self.hasher, cells);
        self.index
            .insert(self.hasher.hash_one(id), cell, &hashes_of);
        cell
    }

    /// Changes the record at a cell, if there is one.
    pub(super) fn change(&mut self, cell: u32, change: impl FnOnce(&mut IdRecord)) {
        let Some(Some(entry)) = self.entries.get_mut(cell) else {
            return;
        };
        let stored = entry.boxed().and_then(|at| self.records.take(at));
        self.record_bytes -= stored.as_ref().map_or(0, |record| record.memory());

        let mut record = stored.map_or_else(|| entry.to_record(), |record| *record);
        if let Some(amounts) = self.open.remove(entry.first) {
            record.runs.push(CountRun::original(entry.first, amounts));
        }
        change(&mut record);

        entry.first = record.first;
        if !record.is_contested()
            && let Some(run) = std::mem::take(&mut record.runs).first()
        {
            self.open.insert(run.dot, &run.amounts);
        }
        entry.details = record.kind.fingerprint().bits();
        if !record.runs.is_empty() || record.outcome().is_some() {
            self.record_bytes += record.memory();
            entry.details = BOXED | self.records.insert(Some(Box::new(record)));
        }
    }

    pub(super) fn remove(&mut self, cell: u32) {
        if let Some(IdEntry { id, first, .. }) = self.entry(cell) {
            self.change(cell, |record| *record = IdRecord::settled(first));
            let hash = self.hasher.hash_one(id);
            self.index.remove(hash, cell);
            self.entries.take(cell);
            self.index
                .shrink(hash, &|cells| hashes_of(&self.entries, &self.hasher, cells));
        }
    }

    /// Frees the blocks of cells without an id.
    pub(super) fn shrink(&mut self) {
        self.entries.shrink();
        self.records.shrink();
    }

    /// Makes the table copy-on-write, so that the following clones are cheap.
    pub(super) fn share(&mut self) {
        self.entries.share();
        self.records.share();
        self.open.share();
        self.index.share();
    }

    fn entry(&self, cell: u32) -> Option<IdEntry> {
        *self.entries.get(cell)?
    }
}

fn hashes_of(
    entries: &Slab<Option<IdEntry>, BLOCK>,
    hasher: &FixedState,
    cells: &[u32],
) -> Vec<u64> {
    entries.prefetch_all(cells.iter().copied());
    let entries = cells.iter().map(|cell| *entries.get(*cell)?);
    entries
        .map(|entry| entry.map_or(0, |it| hasher.hash_one(it.id)))
        .collect()
}
