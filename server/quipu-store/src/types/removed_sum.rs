//! The increments that a change removes, in one form for counters, hash fields and scores.

use quipu_crdt::ReplicaId;
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use super::AnyChange;
use super::change::{Change, SeenSum, SeenSums};
use super::string::expiry::FieldChange;
use super::zset::ScoreChange;
use crate::causal::{Author, History};
use crate::number::Number;

/// The position of a counter inside its key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Place<'a> {
    String,
    Field(#[serde(borrow)] &'a Bytes),
    Score(#[serde(borrow)] &'a Bytes),
}

impl<'a> Place<'a> {
    /// Returns the place of a hash field, or of the key's own counter for `None`.
    pub(crate) fn of(field: Option<&'a Bytes>) -> Self {
        field.map_or(Self::String, Self::Field)
    }

    /// Returns the place of the counter that a change may increment.
    pub(crate) fn incremented_by(change: &Change<'a>) -> Option<Self> {
        match change {
            Change::Increment { at, .. } => Some(Self::of(at.field)),
            Change::Part {
                change: AnyChange::SortedSet(ScoreChange::Increment { member, .. }),
                ..
            } => Some(Self::Score(member)),
            // An increment with an ID is a change of the part with the IDs.
            Change::Part { .. } if change.part().is_none() => Some(Self::String),
            _ => None,
        }
    }
}

/// A [`Place`] that outlives its store.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum OwnedPlace {
    String,
    Field(Vec<u8>),
    Score(Vec<u8>),
}

impl OwnedPlace {
    pub(crate) fn of(place: Place<'_>) -> Self {
        match place {
            Place::String => Self::String,
            Place::Field(field) => Self::Field(field.to_vec()),
            Place::Score(member) => Self::Score(member.to_vec()),
        }
    }

    pub(crate) fn borrowed(&self) -> Place<'_> {
        match self {
            Self::String => Place::String,
            Self::Field(field) => Place::Field(Bytes::new(field)),
            Self::Score(member) => Place::Score(Bytes::new(member)),
        }
    }
}

/// The removed prefix of one incarnation's sum.
#[derive(Serialize, Deserialize)]
pub(crate) struct RemovedSum<'a> {
    #[serde(borrow)]
    pub(crate) place: Place<'a>,
    /// The change number up to which the increments are removed.
    pub(crate) until: u64,
    /// The sum of these increments.
    pub(crate) total: Number,
}

/// Calls `visit` with each sum that a change lists as removed or folded, and with the author of that sum. Leaves out
/// the packed sums of a [`Change::ClearMaps`].
pub(crate) fn removed_sums<'a>(
    change: &Change<'a>,
    author: &Author<'_>,
    history: &History,
    visit: &mut impl FnMut(ReplicaId, RemovedSum<'a>),
) {
    let mut remove = |place, (of, until), total: &Number| {
        let total = total.clone();
        visit(
            of,
            RemovedSum {
                place,
                until,
                total,
            },
        );
    };
    let last_seen = |sum: &SeenSum<ReplicaId>| {
        let index = history.find(sum.incarnation);
        (sum.incarnation, index.map_or(0, |of| author.seen_of(of)))
    };
    let mut remove_seen = |target: Option<&'a Bytes>, seen: &SeenSums<'a>| {
        for (field, sum) in seen {
            remove(Place::of(target.or(*field)), last_seen(sum), &sum.total);
        }
    };

    match change {
        Change::Write { at, seen, .. }
        | Change::Clear { at, seen }
        | Change::Fold { at, seen, .. } => {
            remove_seen(at.field, seen);
        }
        Change::Patch { seen, .. } => remove_seen(None, seen),
        Change::Free { increments, .. } => {
            for (field, last, total) in increments {
                remove(Place::of(*field), *last, total);
            }
        }
        Change::Field { field, change, .. } => match change {
            FieldChange::Write { seen, .. } | FieldChange::Delete { seen, .. } => {
                remove_seen(Some(field), seen);
            }
            FieldChange::Free { increments, .. } => {
                for (last, total) in increments {
                    remove(Place::Field(field), *last, total);
                }
            }
            FieldChange::Expiry(_) | FieldChange::Retain { .. } => {}
        },
        Change::Part {
            change: AnyChange::SortedSet(change),
            ..
        } => match change {
            ScoreChange::Free(increments) => {
                for (member, last, total) in increments {
                    remove(Place::Score(member), *last, total);
                }
            }
            ScoreChange::Fold { member, seen, .. } => {
                for sum in seen {
                    remove(Place::Score(member), last_seen(sum), &sum.total);
                }
            }
            ScoreChange::Write { .. }
            | ScoreChange::Remove(_)
            | ScoreChange::Increment { .. }
            | ScoreChange::Backdate { .. } => {}
        },
        _ => {}
    }
}
