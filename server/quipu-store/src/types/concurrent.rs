//! The writes to one key that the author of its removal had not seen.
//!
//! They tell which entries of a large collection can survive the removal, so that the others need no look.

use std::collections::BTreeSet;

use super::zset::ScoreChange;
use super::{AnyChange, Change, Kind};

/// The names of the written entries of a hash, a set or a sorted set.
pub(crate) type WrittenEntries = BTreeSet<Vec<u8>>;

/// A summary of all concurrent changes.
#[derive(Default)]
pub(crate) struct ConcurrentWrites {
    pub(crate) fields: WrittenEntries,
    pub(crate) scores: WrittenEntries,
    pub(crate) members: WrittenEntries,
    /// True if a part of any other type has changed.
    has_others: bool,
}

impl ConcurrentWrites {
    /// Records a change of the key.
    pub(crate) fn record(&mut self, change: &Change<'_>) {
        match change {
            Change::Increment { at, .. } => self.fields.extend(at.field.map(|it| it.to_vec())),
            Change::Sale { share, .. } => {
                self.fields.insert(share.to_vec());
                self.has_others = true;
            }
            Change::WriteFields { fields, .. } => {
                self.fields.extend(fields.iter().map(|(it, _)| it.to_vec()));
            }
            Change::Add { members, .. } => {
                self.members.extend(members.iter().map(|it| it.to_vec()));
            }
            Change::Part {
                change: AnyChange::SortedSet(change),
                ..
            } => self.record_scores(change),
            Change::Part { .. } | Change::Hll { .. } => self.has_others = true,
            _ => self.fields.extend(change.named_field().map(<[u8]>::to_vec)),
        }
    }

    /// Returns true if the part of a type has no concurrent write.
    pub(crate) fn leave_alone(&self, kind: Kind) -> bool {
        match kind {
            Kind::Hash => self.fields.is_empty(),
            Kind::SortedSet => self.scores.is_empty(),
            Kind::Set => self.members.is_empty(),
            _ => !self.has_others,
        }
    }

    fn record_scores(&mut self, change: &ScoreChange<'_>) {
        match change {
            ScoreChange::Increment { member, .. } | ScoreChange::Fold { member, .. } => {
                self.scores.insert(member.to_vec());
            }
            ScoreChange::Write { scores, .. } => {
                self.scores.extend(scores.iter().map(|(it, _)| it.to_vec()));
            }
            ScoreChange::Remove(_) | ScoreChange::Free(_) | ScoreChange::Backdate { .. } => {}
        }
    }
}
