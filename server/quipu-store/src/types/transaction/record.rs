//! The state of one transaction id, and its merge rules.

use serde::{Deserialize, Serialize};

use super::amounts::Amounts;
use super::fingerprint::CountFingerprint;
use crate::causal::{Author, Dot, Known, Sides};
use crate::types::Few;
use crate::types::string::is_seen;

/// The first 96 bits of the hash of an id. Two of 100 million ids collide with a probability below 10⁻¹³.
pub(crate) type IdHash = [u8; 12];

/// An execution of a count, or a correction of such executions.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct CountRun {
    /// The change that follows the increments.
    pub(crate) dot: Dot,
    pub(crate) is_correction: bool,
    pub(crate) amounts: Amounts,
}

impl CountRun {
    /// Returns a run that is no correction.
    pub(super) const fn original(dot: Dot, amounts: Amounts) -> Self {
        Self {
            dot,
            is_correction: false,
            amounts,
        }
    }
}

/// The result of a decision, which its retries get.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredOutcome {
    /// A hash of the names and keys of the commands.
    pub(crate) fingerprint: IdHash,
    /// The time at which the id is forgotten, if the client has chosen it.
    pub(crate) until: Option<u64>,
    /// The recorded reply to a retry.
    #[serde(with = "serde_bytes")]
    pub(crate) reply: Vec<u8>,
}

/// The kind of transaction to which an id belongs. The first two variants are encoded like an `Option`, as in format 9.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum IdKind {
    /// A count without a fingerprint.
    Count,
    Decision(Box<StoredOutcome>),
    CheckedCount(CountFingerprint),
}

impl IdKind {
    pub(super) fn of_count(fingerprint: CountFingerprint) -> Self {
        if fingerprint == CountFingerprint::default() {
            Self::Count
        } else {
            Self::CheckedCount(fingerprint)
        }
    }

    pub(crate) fn fingerprint(&self) -> CountFingerprint {
        match self {
            Self::CheckedCount(fingerprint) => *fingerprint,
            Self::Count | Self::Decision(_) => CountFingerprint::default(),
        }
    }
}

/// The state of a known id.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct IdRecord {
    /// The first run that this store has seen. If it is not among `runs`, it is settled.
    pub(crate) first: Dot,
    /// The runs that are not settled.
    #[serde(deserialize_with = "crate::types::small_vec")]
    pub(crate) runs: Few<CountRun>,
    pub(crate) kind: IdKind,
}

impl IdRecord {
    pub(super) fn settled(first: Dot) -> Self {
        Self {
            first,
            runs: Few::new(),
            kind: IdKind::Count,
        }
    }

    /// Returns the outcome, if the id belongs to a decision.
    pub(crate) fn outcome(&self) -> Option<&StoredOutcome> {
        match &self.kind {
            IdKind::Decision(outcome) => Some(outcome),
            IdKind::Count | IdKind::CheckedCount(_) => None,
        }
    }

    /// Adds a run of a count by an author that did not know the id.
    pub(super) fn count(
        &mut self,
        author: &Author<'_>,
        amounts: &Amounts,
        mut fingerprint: CountFingerprint,
    ) {
        self.reuse(author);
        self.add_run(CountRun::original(author.dot, amounts.clone()));
        if self.first != author.dot {
            fingerprint = fingerprint.common(self.kind.fingerprint());
        }
        if self.outcome().is_none() {
            self.kind = IdKind::of_count(fingerprint);
        }
    }

    /// Returns true if a settled run has counted, so that the open ones must add up to nothing.
    pub(crate) fn has_settled_run(&self) -> bool {
        !self.has_open_run(self.first)
    }

    /// Returns true if the runs may need a correction.
    pub(crate) fn is_contested(&self) -> bool {
        self.runs
            .iter()
            .any(|run| run.is_correction || run.dot != self.first)
    }

    /// Returns the time at which the id is forgotten, if the client has chosen it.
    pub(super) fn deadline(&self) -> Option<u64> {
        self.outcome()?.until
    }

    /// Adds a run, unless a snapshot already had it.
    pub(super) fn add_run(&mut self, run: CountRun) {
        if !self.has_open_run(run.dot) {
            self.runs.push(run);
        }
    }

    /// Settles the runs that the author of a change had seen.
    pub(super) fn settle(&mut self, author: &Author<'_>) {
        self.runs.retain(|run| !is_seen(author, run.dot));
    }

    /// Prepares a run by an author that did not know the id. It had forgotten the runs that it had seen.
    pub(super) fn reuse(&mut self, author: &Author<'_>) {
        self.settle(author);
        if is_seen(author, self.first) {
            self.first = author.dot;
            self.kind = IdKind::Count;
        }
    }

    /// Merges the records that two stores have of an id. Returns `None` if the id is forgotten.
    pub(super) fn merged(
        ours: Option<&Self>,
        theirs: Option<&Self>,
        sides: &Sides,
    ) -> Option<Self> {
        let [our_runs, their_runs] = [ours, theirs].map(|it| it.map_or(&[][..], |it| &it.runs[..]));
        let runs = sides.merge(our_runs, their_runs, |run| run.dot);
        let is_settled = |record: &Self| runs.iter().all(|run| run.dot != record.first);

        let current = (
            ours.filter(|it| !it.is_forgotten_by(theirs, &sides.theirs)),
            theirs.filter(|it| !it.is_forgotten_by(ours, &sides.ours)),
        );
        let first = match current {
            (Some(ours), Some(theirs)) if is_settled(ours) && is_settled(theirs) => {
                let is_new = !sides.theirs.has(ours.first);
                if is_new && !sides.ours.has(theirs.first) {
                    // Neither run can be subtracted any more, so the merge reports a race.
                    sides.has_revived.set(true);
                }
                if is_new { ours } else { theirs }
            }
            (_, Some(theirs)) if is_settled(theirs) => theirs,
            (Some(only), _) | (None, Some(only)) => only,
            (None, None) => &Self::settled(runs.first()?.dot),
        };

        Some(Self {
            first: first.first,
            kind: first.kind.clone(),
            runs: runs.into(),
        })
    }

    /// Returns the memory of the record, in bytes.
    pub(super) fn memory(&self) -> usize {
        let amounts: usize = self.runs.iter().map(|run| run.amounts.size()).sum();
        let outcome = self.outcome();
        let outcome = outcome.map_or(0, |it| size_of::<StoredOutcome>() + it.reply.len());
        let further_runs = self.runs.len().saturating_sub(1) * size_of::<CountRun>();
        size_of::<Self>() + further_runs + amounts + outcome
    }

    fn has_open_run(&self, dot: Dot) -> bool {
        self.runs.iter().any(|run| run.dot == dot)
    }

    /// Returns true if another store has seen the first run, and has no trace of it in its record `other`.
    fn is_forgotten_by(&self, other: Option<&Self>, known: &Known) -> bool {
        known.has(self.first)
            && other.is_none_or(|it| !it.has_settled_run() && !it.has_open_run(self.first))
    }
}
