//! The writes to one key that the author of its removal had not seen.
//!
//! They tell which entries of a large collection can survive the removal, so that the others need no look. They also
//! tell how much of a sum is removed: an increment that says "1,001, of which 1 is new" continues a *prefix* of 1,000.

use std::collections::{BTreeMap, BTreeSet};

use serde_bytes::Bytes;
use smallvec::SmallVec;

use super::removed_sum::Place;
use super::zset::ScoreChange;
use super::{AnyChange, Change, Kind};
use crate::causal::{History, Incarnation};
use crate::number::Number;

/// The total of each incarnation's sum before its first concurrent increment.
pub(crate) type Prefixes = SmallVec<[(Incarnation, Number); 1]>;

/// The written entries of a hash or sorted set, by name.
pub(crate) type WrittenEntries = BTreeMap<Vec<u8>, Prefixes>;

/// A summary of concurrent changes.
#[derive(Default)]
pub(crate) struct ConcurrentWrites {
    pub(crate) fields: WrittenEntries,
    pub(crate) scores: WrittenEntries,
    /// The members that were added to a set.
    pub(crate) members: BTreeSet<Vec<u8>>,
    /// True if a part of any other type has changed.
    has_others: bool,
    /// True if no concurrent change is missing. The prefixes are right in any case.
    pub(crate) is_complete: bool,
}

impl ConcurrentWrites {
    /// Returns the summary for a removal whose author had seen everything.
    pub(crate) fn none() -> Self {
        Self {
            is_complete: true,
            ..Self::default()
        }
    }

    /// Records a change of the key. The changes of each incarnation must come in order, and without a gap.
    pub(crate) fn record(&mut self, change: &Change<'_>, author: Incarnation) {
        match change {
            Change::Increment { at, total, by } => {
                if let Some(field) = at.field {
                    record_prefix(entry(&mut self.fields, field), author, total.minus(by));
                }
            }
            Change::Sale { share, sale, .. } => {
                record_prefix(entry(&mut self.fields, share), author, sale.total.clone());
                self.has_others = true;
            }
            Change::WriteFields { fields, .. } => {
                for (field, _) in fields {
                    entry(&mut self.fields, field);
                }
            }
            Change::Add { members, .. } => {
                self.members.extend(members.iter().map(|it| it.to_vec()));
            }
            Change::Part {
                change: AnyChange::SortedSet(change),
                ..
            } => self.record_scores(change, author),
            Change::Part { .. } | Change::Hll { .. } => self.has_others = true,
            _ => {
                if let Some(field) = change.named_field() {
                    entry(&mut self.fields, field);
                }
            }
        }
    }

    /// Adds the prefixes that a [`Change::UnlinkMaps`] lists. Any other change has none.
    pub(crate) fn add_listed(&mut self, removal: &Change<'_>, history: &History) {
        let Change::UnlinkMaps { found, .. } = removal else {
            return;
        };

        let known = found
            .iter()
            .filter_map(|(of, sums)| Some((history.find(*of)?, sums)));
        for (of, sums) in known {
            for (place, total) in sums.iter() {
                let prefixes = match place {
                    Place::String => continue,
                    Place::Field(field) => entry(&mut self.fields, field),
                    Place::Score(member) => entry(&mut self.scores, member),
                };
                record_prefix(prefixes, of, total);
            }
        }
    }

    /// Returns the written fields and scores.
    pub(crate) fn places(&self) -> impl Iterator<Item = Place<'_>> {
        let fields = self.fields.keys().map(|it| Place::Field(Bytes::new(it)));
        let scores = self.scores.keys().map(|it| Place::Score(Bytes::new(it)));
        fields.chain(scores)
    }

    /// Returns true if the part of a type certainly has no concurrent write.
    pub(crate) fn leave_alone(&self, kind: Kind) -> bool {
        let is_written = match kind {
            Kind::Hash => !self.fields.is_empty(),
            Kind::SortedSet => !self.scores.is_empty(),
            Kind::Set => !self.members.is_empty(),
            _ => self.has_others,
        };
        self.is_complete && !is_written
    }

    /// Returns the total of an incarnation's sum before its first concurrent increment.
    pub(crate) fn prefix(&self, place: Place<'_>, of: Incarnation) -> Option<&Number> {
        let prefixes = match place {
            Place::String => None,
            Place::Field(field) => self.fields.get(&field[..]),
            Place::Score(member) => self.scores.get(&member[..]),
        };
        let prefix = prefixes?.iter().find(|(author, _)| *author == of);
        prefix.map(|(_, total)| total)
    }

    fn record_scores(&mut self, change: &ScoreChange<'_>, author: Incarnation) {
        match change {
            ScoreChange::Increment { member, total, by } => {
                record_prefix(entry(&mut self.scores, member), author, total.minus(by));
            }
            ScoreChange::Write { scores, .. } => {
                for (member, _) in scores {
                    entry(&mut self.scores, member);
                }
            }
            ScoreChange::Fold { member, .. } => {
                entry(&mut self.scores, member);
            }
            ScoreChange::Remove(_) | ScoreChange::Free(_) | ScoreChange::Backdate { .. } => {}
        }
    }
}

fn entry<'a>(entries: &'a mut WrittenEntries, name: &[u8]) -> &'a mut Prefixes {
    entries.entry(name.to_vec()).or_default()
}

fn record_prefix(prefixes: &mut Prefixes, author: Incarnation, total: Number) {
    if prefixes.iter().all(|(earlier, _)| *earlier != author) {
        prefixes.push((author, total));
    }
}
