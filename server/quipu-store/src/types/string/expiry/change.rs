//! The changes of a hash field with expiries. Each has the effect that its counterpart in `Change` has on a key.
//!
//! A field stores its expiries as *annotations*: special writes among those of its [`Scalar`]. See [`AnnotationKind`].

use quipu_crdt::ReplicaId;
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use super::{
    AnnotationKind, TimedField, annotation_of, decode_expiries, encode, sums, update_annotations,
};
use crate::causal::{Author, Dot, History};
use crate::number::Number;
use crate::types::change::{SeenSums, known_sums, own_sums};
use crate::types::expiries::{Expiries, Expiry, NewExpiry};
use crate::types::string::Scalar;
use crate::types::string::value::ScalarWrite;

/// The id of a change, as all sites know it.
type WireId = (ReplicaId, u64);

/// A change of a field that concerns its expiries. `keeps` are the times of expiries that stay.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum FieldChange<'a> {
    /// Sets an expiry or a mark in place of those that the author had seen.
    Expiry(NewExpiry),
    /// Repeats the expiry that the author saw when it wrote to the field.
    Retain { since: u64, until: u64 },
    /// Writes a value in place of those that the author had seen. All expiries stay.
    Write {
        time: u64,
        value: &'a Bytes,
        #[serde(borrow)]
        seen: SeenSums<'a>,
    },
    /// Removes the values and the expiries that the author had seen.
    Delete {
        #[serde(borrow)]
        seen: SeenSums<'a>,
        keeps: Vec<u64>,
    },
    /// Removes expired values, and the expiries that the author had seen. `increments` has the sum up to each
    /// of the `values` that is an increment.
    Free {
        values: Vec<WireId>,
        increments: Vec<(WireId, Number)>,
        keeps: Vec<u64>,
    },
}

impl FieldChange<'_> {
    /// Returns the [`Self::Free`] that removes the values which were written before `passed`.
    pub(crate) fn freeing(
        field: &TimedField<'_>,
        passed: u64,
        keeps: Vec<u64>,
        history: &History,
    ) -> Self {
        let is_old = |dot: &Dot| field.written_at(*dot) < passed;
        let values = field
            .values()
            .filter(is_old)
            .map(|dot| history.wire_id(dot))
            .collect();
        let increments = field
            .scalar
            .increments()
            .iter()
            .filter(|sum| is_old(&sum.last));
        let increments = increments
            .map(|sum| (history.wire_id(sum.last), sum.total.clone()))
            .collect();

        Self::Free {
            values,
            increments,
            keeps,
        }
    }

    /// Applies the change: decodes the field's expiries, changes them and the values, and encodes them again.
    pub(crate) fn apply_to(&self, field: &mut Scalar, author: &Author<'_>, history: &History) {
        let mut expiries = decode_expiries(field);
        let annotations = field.take_all(|write| annotation_of(write).is_some());
        let own = |seen| own_sums(&known_sums(seen, history));

        match self {
            Self::Expiry(NewExpiry {
                since,
                until,
                keeps,
            }) => {
                let expiry = Expiry {
                    dot: author.dot,
                    since: *since,
                    until: *until,
                };
                expiries.replace(author, expiry, keeps);
            }
            Self::Retain { since, until } => expiries.add_retained(author, *since, *until),
            Self::Write { time, value, seen } => field.write(author, *time, value, &own(seen)),
            Self::Delete { seen, keeps } => {
                field.clear(author, &own(seen));
                expiries.clear(author, keeps);
            }
            Self::Free {
                values,
                increments,
                keeps,
            } => {
                free(field, values, increments, history);
                expiries.clear(author, keeps);
            }
        }

        store_expiries(field, &expiries, annotations);
        update_annotations(field, history);
        field.tidy();
    }
}

/// Removes the listed writes and folded sums, and each incarnation's increments up to its change in `increments`.
fn free(field: &mut Scalar, values: &[WireId], increments: &[(WireId, Number)], history: &History) {
    let is_listed = |dot: Dot| values.contains(&history.wire_id(dot));
    field.take_all(|write| is_listed(write.dot));
    if let Some(more) = &mut field.more {
        more.folded.retain(|sum| !is_listed(sum.last));
    }

    for ((incarnation, last), total) in increments {
        if let Some(incarnation) = history.find(*incarnation) {
            field.remove_increments(incarnation, *last, total);
        }
    }
}

/// Adds the annotations for `expiries` to a field that has only values. `before` are its previous
/// annotations.
fn store_expiries(field: &mut Scalar, expiries: &Expiries, mut before: Vec<ScalarWrite>) {
    let has_expiry = |dot: Dot| expiries.iter().any(|expiry| expiry.dot == dot);
    before.retain(|annotation| match annotation_of(annotation) {
        Some(AnnotationKind::Untimed) => has_expiry(annotation.dot),
        Some(AnnotationKind::Time) => sums(field).any(|last| last == annotation.dot),
        _ => false,
    });

    let written: Vec<Dot> = field.present_writes().map(|write| write.dot).collect();
    let is_stored =
        |dot: Dot| written.contains(&dot) || before.iter().any(|annotation| annotation.dot == dot);
    for expiry in expiries.iter().filter(|expiry| !is_stored(expiry.dot)) {
        let times = [expiry.since.to_bits(), expiry.until];
        field.insert(encode(AnnotationKind::Expiry, expiry.dot, &times));
    }
    for dot in written.iter().filter(|dot| !has_expiry(**dot)) {
        field.insert(encode(AnnotationKind::Detached, *dot, &[0]));
    }
    for annotation in before {
        field.insert(annotation);
    }
}
