//! The ids of transactions, which `QUIPU.ONCE` stores under a key. A transaction with a known id writes nothing.
//!
//! A *decision* runs at the home, and its id keeps the reply for retries. A *count* has only increments and repeatable
//! writes, and runs at any site. It can therefore have several concurrent *runs*. Its id keeps the amounts of each run,
//! so that a *correction* can subtract the surplus.
//!
//! | state of a count | content | ends |
//! |---|---|---|
//! | *open* | one run | at each site by itself, once the run is causally stable |
//! | *contested* | several runs, or corrections | with [`RunChange::Settle`], once all are stable and add up to one run |
//! | *settled* | no amounts | after the retention time |
//!
//! Readers never see the ids, and only a flush removes them.
//!
//! - `record.rs`: the state of one id. `amounts.rs`: the increments of a run. `table.rs`: the ids of a key.
//! - `open.rs`: the packed increments of the open counts. `fingerprint.rs`: the hash that recognizes a retry.
//! - `commands/transaction/` writes the corrections, and `store/transaction.rs` records the running transaction.

mod amounts;
mod fingerprint;
mod open;
mod record;
mod table;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::change::FieldSum;
use super::counter::retention::{IdBudget, IdRetention};
use super::{AnyChange, ApplyContext, Change, Part};
use crate::causal::{Author, Dot, History, Sides};
use crate::collections::{Container, OVERHEAD, memory};
pub(crate) use amounts::{Amounts, CounterKind, CounterName};
pub(crate) use fingerprint::CountFingerprint;
pub(crate) use record::{CountRun, IdHash, IdKind, IdRecord, StoredOutcome};
use table::IdTable;

/// A change of a transaction's id.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum RunChange {
    /// Ends a run of a count, which consists of the `span` preceding changes of the frame.
    Count {
        id: IdHash,
        span: u64,
        is_correction: bool,
        /// The increments among these changes: see [`derive_amounts`].
        #[serde(skip)]
        amounts: Amounts,
    },
    /// Ends a decision.
    Decide {
        id: IdHash,
        outcome: Box<StoredOutcome>,
    },
    /// Settles the runs that the author had seen.
    Settle { id: IdHash },
    /// Like [`Self::Count`], for a run that is no correction.
    CheckedCount {
        id: IdHash,
        span: u64,
        fingerprint: CountFingerprint,
        #[serde(skip)]
        amounts: Amounts,
    },
}

/// Fills in the amounts of the counts among the decoded changes of a frame. `first` is the number of its first change.
pub(crate) fn derive_amounts(mut changes: &mut [Change<'_>], first: u64) {
    while let Some(last) = changes.split_off_last_mut() {
        let Change::Part {
            change: AnyChange::Runs(change),
            ..
        } = last
        else {
            continue;
        };
        let (span, amounts, has_writes) = match change {
            RunChange::Count { span, amounts, .. } => (span, amounts, false),
            RunChange::CheckedCount { span, amounts, .. } => (span, amounts, true),
            RunChange::Decide { .. } | RunChange::Settle { .. } => continue,
        };

        let start = changes
            .len()
            .saturating_sub(usize::try_from(*span).unwrap_or(usize::MAX));
        let run = changes.split_off_mut(start..).unwrap_or_default();
        for (number, change) in (first + start as u64..).zip(run) {
            amounts.record(number, change);
            if has_writes {
                amounts.record_writes(number, change);
            }
        }
    }
}

/// The known transaction ids of a key.
#[derive(Clone)]
pub(crate) struct TransactionIds {
    table: IdTable,
    /// The time and the cell of the decisions with their own retention time. Some may be replaced by now.
    deadlines: BTreeSet<(u64, u32)>,
    /// The ids that were contested before or after their latest change, until the keyspace takes them.
    contested: Vec<IdHash>,
}

impl TransactionIds {
    pub(crate) fn get(&self, id: IdHash) -> Option<Cow<'_, IdRecord>> {
        Some(self.table.at(self.table.find(id)?)?.1)
    }

    /// Takes the ids that have changed since the last call, and that are or were contested.
    pub(crate) fn take_contested(&mut self) -> Vec<IdHash> {
        std::mem::take(&mut self.contested)
    }

    /// Returns true if [`Self::settle`] has work, now or later.
    pub(crate) fn is_unsettled(&self) -> bool {
        self.table.has_open() || !self.deadlines.is_empty()
    }

    /// Settles the open counts that are stable, and forgets the decisions whose own retention time is over.
    pub(crate) fn settle(&mut self, retention: &IdRetention<'_>, budget: &mut IdBudget) {
        self.table.settle(retention.is_stable, budget);

        while let Some(&(until, cell)) = self.deadlines.first()
            && until <= retention.now
            && budget.spend(IdBudget::CHANGE)
        {
            self.deadlines.pop_first();
            let is_due = |it: &IdRecord| it.deadline() == Some(until) && it.runs.is_empty();
            if self.table.at(cell).is_some_and(|(_, it)| is_due(&it)) {
                self.table.remove(cell);
            }
        }
    }

    /// Forgets the settled ids whose retention time is over, from the cell `from` on. Returns the next cell if the
    /// budget ends first.
    pub(crate) fn forget(
        &mut self,
        from: u32,
        retention: &IdRetention<'_>,
        budget: &mut IdBudget,
    ) -> Option<u32> {
        let is_over = |it: &IdRecord| it.runs.is_empty() && it.deadline().is_none();
        for cell in from..self.table.end() {
            if !budget.spend(IdBudget::READ) {
                return Some(cell);
            }
            if self
                .table
                .first_at(cell)
                .is_some_and(|first| retention.is_over(first))
                && self.table.at(cell).is_some_and(|(_, it)| is_over(&it))
            {
                budget.spend(IdBudget::CHANGE);
                self.table.remove(cell);
            }
        }
        self.table.shrink();
        None
    }

    /// Changes the record of an id, and queues it for the work that its new state needs. A new record begins with
    /// the run `first`.
    fn change(&mut self, id: IdHash, first: Dot, change: impl FnOnce(&mut IdRecord)) {
        let cell = self.table.find_or_insert(id, first);
        self.table.change(cell, |record| {
            let was_contested = record.is_contested();
            change(record);

            if was_contested || record.is_contested() {
                self.contested.push(id);
            }
            self.deadlines
                .extend(record.deadline().map(|until| (until, cell)));
        });
    }

    fn insert(&mut self, id: IdHash, record: IdRecord) {
        self.change(id, record.first, |known| *known = record);
    }

    fn range(&self, cells: Range<u32>) -> impl Iterator<Item = (IdHash, Cow<'_, IdRecord>)> {
        (cells.start..cells.end.min(self.table.end())).filter_map(|cell| self.table.at(cell))
    }

    fn iter(&self) -> impl Iterator<Item = (IdHash, Cow<'_, IdRecord>)> {
        self.range(0..u32::MAX)
    }
}

impl Part for TransactionIds {
    type Change<'a> = RunChange;

    fn apply(
        &mut self,
        change: &RunChange,
        &ApplyContext {
            author, history, ..
        }: &ApplyContext<'_>,
    ) {
        let dot = author.dot;
        match change {
            RunChange::Count {
                id,
                is_correction: true,
                amounts,
                ..
            } => self.change(*id, dot, |record| {
                record.add_run(CountRun {
                    dot,
                    is_correction: true,
                    amounts: amounts.clone(),
                });
            }),
            RunChange::Count { id, amounts, .. } => self.change(*id, dot, |record| {
                record.count(author, amounts, CountFingerprint::default());
            }),
            RunChange::CheckedCount {
                id,
                fingerprint,
                amounts,
                ..
            } => {
                self.change(*id, dot, |record| {
                    record.count(author, amounts, *fingerprint);
                });
            }
            RunChange::Decide { id, outcome } => self.change(*id, dot, |record| {
                record.reuse(author);
                // Two homes decide only after a forced move. All sites then keep the same outcome.
                if record.outcome().is_none()
                    || history.wire_id(dot) < history.wire_id(record.first)
                {
                    record.first = dot;
                    record.kind = IdKind::Decision(outcome.clone());
                }
            }),
            RunChange::Settle { id } if self.table.find(*id).is_some() => {
                self.change(*id, dot, |record| record.settle(author));
            }
            RunChange::Settle { .. } => {}
        }
    }

    fn adds(_: &RunChange) -> bool {
        false
    }

    fn clear(&mut self, _: &Author<'_>, _: &[FieldSum<'_>]) {}

    fn leaves_traces(&self) -> bool {
        true
    }

    fn encoding(&self, _: &History) -> &'static str {
        "hashtable"
    }

    fn memory(&self, _: usize) -> usize {
        self.table.memory() + memory::of_btree::<(u64, u32)>(self.deadlines.len())
    }

    /// Leaves out the runs, which sites settle at different times.
    #[cfg(test)]
    fn dump(&self, _: &History) -> String {
        let ids = self
            .iter()
            .map(|(id, record)| format!("{id:?} {:?}", record.outcome()));
        super::sorted(ids).concat()
    }
}

impl Container for TransactionIds {
    type Snapshot<'a> = Vec<(IdHash, Cow<'a, IdRecord>)>;

    fn new(seed: u64) -> Self {
        Self {
            table: IdTable::new(seed),
            deadlines: BTreeSet::new(),
            contested: Vec::new(),
        }
    }

    fn is_empty(&self) -> bool {
        self.table.is_empty()
    }

    fn is_visible(&self) -> bool {
        false
    }

    /// Always returns false, so that the expiry of the key does not hide the ids.
    fn has(&self, _: &dyn Fn(Dot) -> bool) -> bool {
        false
    }

    fn split_off(&mut self, _: &dyn Fn(Dot) -> bool, seed: u64) -> Self {
        Self::new(seed)
    }

    fn join(&mut self, mut other: Self) {
        if self.is_empty() {
            std::mem::swap(self, &mut other);
        }
        for (id, record) in other.iter() {
            self.insert(id, record.into_owned());
        }
    }

    fn merge(&mut self, other: &Self, sides: &Sides, _: &History, seed: u64) {
        let ours = std::mem::replace(self, Self::new(seed));
        let new = other.iter().filter(|(id, _)| ours.get(*id).is_none());
        for (id, _) in ours.iter().chain(new) {
            if let Some(record) =
                IdRecord::merged(ours.get(id).as_deref(), other.get(id).as_deref(), sides)
            {
                self.insert(id, record);
            }
        }
    }

    fn share(&mut self) {
        self.table.share();
    }

    fn end(&self) -> usize {
        self.table.end() as usize
    }

    fn size_at(&self, cell: u32) -> usize {
        match self.table.at(cell) {
            Some((_, record)) if record.runs.is_empty() && record.outcome().is_none() => {
                OVERHEAD + size_of::<IdHash>()
            }
            Some((_, record)) => record.memory(),
            None => 0,
        }
    }

    fn snapshot(&self, cells: Range<u32>) -> Self::Snapshot<'_> {
        self.range(cells).collect()
    }

    fn restore(&mut self, snapshot: Self::Snapshot<'_>, name: &impl Fn(Dot) -> Dot, _: u64) {
        for (id, record) in snapshot {
            let mut record = record.into_owned();
            record.first = name(record.first);
            for run in &mut record.runs {
                run.dot = name(run.dot);
            }
            self.insert(id, record);
        }
    }
}
