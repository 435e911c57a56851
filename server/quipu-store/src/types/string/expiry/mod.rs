//! The expiries of a hash field. They follow the [rules of keys](crate::types::expiries).
//!
//! A field has no room for expiries, so they are *annotations* among the writes of its [`Scalar`].
//! They are removed, copied and merged like written values, and a field without a TTL needs no memory
//! for them. A field differs from a key in two ways, and each needs a further kind of annotation:
//!
//! - `SET` stores the expiry [`NEVER`]. A write to a field only *implies* that expiry. Once it is replaced, a
//!   `Detached` annotation cancels the implication.
//! - A key splits its hidden values off when it changes. A field filters them out when it is read, so it stores
//!   the time of each sum in a `Time` annotation.
//!
//! A *sum* is the total of consecutive increments of one incarnation, or the folded total of several. An expiry is
//! *effective* unless a concurrent one overrides it. An *untimed* expiry is one of format 6, which hides the whole
//! field, whenever its values were written.
//!
//! `expiry/change.rs` has the changes, and `expiry/untimed.rs` the rules of format 6.

mod change;
mod untimed;

use super::value::{ScalarWrite, Value, ValueState};
use super::{Scalar, Visible};
use crate::causal::{Dot, History, Incarnation, NEVER, Sides, interval};
use crate::types::counter::merge::Increments;
use crate::types::expiries::{Expiries, Expiry, Since};
use crate::varint::{take, write};
pub(crate) use change::FieldChange;
pub(crate) use untimed::UntimedExpiry;

/// The kind of an annotation. Its discriminant is stored in [`ScalarWrite::at`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum AnnotationKind {
    /// An [`UntimedExpiry`].
    Untimed,
    /// The start and the end of an [`Expiry`].
    Expiry,
    /// The write with the same dot implies no expiry.
    Detached,
    /// The time of the sum whose last increment has the same dot.
    Time,
}

/// The times under which a field with annotations is listed in its hash's index of expiries.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Timing {
    /// The time from which the whole field is hidden. It is 0 without a value, and can be [`NEVER`].
    pub(crate) until: u64,
    /// The time from which marks, or hidden values beside newer ones, may be freed. It is 0 if there are none.
    pub(crate) cleanup: u64,
}

/// A field with its decoded expiries.
pub(crate) struct TimedField<'a> {
    scalar: &'a Scalar,
    pub(crate) expiries: Expiries,
    /// The last effective expiry after which a value was written, or 0. It hides all older values.
    pub(crate) hidden_until: u64,
}

impl<'a> TimedField<'a> {
    pub(crate) fn of(scalar: &'a Scalar) -> Self {
        let mut field = Self {
            scalar,
            expiries: decode_expiries(scalar),
            hidden_until: 0,
        };
        let latest = field
            .values()
            .map(|dot| field.written_at(dot))
            .max()
            .unwrap_or(0);
        field.hidden_until = field.expiries.last(latest);
        field
    }

    /// Returns true if there is a value, even if it has expired.
    pub(crate) fn has_value(&self) -> bool {
        self.scalar.is_alive()
    }

    /// Returns true if there is a written value, even if it has expired.
    pub(crate) fn has_write(&self) -> bool {
        self.scalar.present_writes().next().is_some()
    }

    /// Returns the time from which the whole field is hidden, or [`NEVER`].
    pub(crate) fn expiry(&self) -> u64 {
        self.expiries.next(self.hidden_until)
    }

    /// Returns the last effective expiry up to `now`, or 0. It is at least [`Self::hidden_until`].
    pub(crate) fn passed(&self, now: u64) -> u64 {
        self.expiries.last(now).max(self.hidden_until)
    }

    /// Returns the passed expiries that a change must keep. See [`Expiries::kept`].
    pub(crate) fn kept(&self, passed: u64) -> Vec<u64> {
        self.expiries.kept(passed, |times| {
            self.values()
                .any(|dot| times.contains(&self.written_at(dot)))
        })
    }

    /// Returns the dot of each written value, and the last one of each sum.
    pub(crate) fn values(&self) -> impl Iterator<Item = Dot> + use<'a> {
        self.scalar
            .present_writes()
            .map(|write| write.dot)
            .chain(sums(self.scalar))
    }

    /// Returns the [values](Self::values) that were written at [`Self::hidden_until`] or later.
    pub(crate) fn newer_values(&self) -> impl Iterator<Item = Dot> {
        self.values()
            .filter(|dot| self.written_at(*dot) >= self.hidden_until)
    }

    /// Returns the time at which a value was written. As for a key, it is rounded down, but not below the
    /// preceding marks of its incarnation.
    pub(crate) fn written_at(&self, dot: Dot) -> u64 {
        let time_of = |write: &ScalarWrite| match annotation_of(write) {
            None => interval(write.at),
            Some(AnnotationKind::Time) => take(&mut write.value.bytes()),
            Some(_) => 0,
        };
        let times = self
            .scalar
            .writes()
            .filter(|write| write.dot == dot)
            .map(time_of);
        times.max().unwrap_or(0).max(self.expiries.marked(dot))
    }
}

/// Returns the times of a field, or `None` if it has no annotations.
#[inline]
pub(crate) fn timing(field: &Scalar) -> Option<Timing> {
    annotation_dots(field)
        .next()
        .map(|_| timing_of_annotations(field))
}

fn timing_of_annotations(field: &Scalar) -> Timing {
    let (until, cleanup) = if !field.is_alive() {
        (0, 0)
    } else if is_timed(field) {
        let field = TimedField::of(field);
        let cleanup = if field.hidden_until > 0 {
            field.hidden_until
        } else {
            field.expiries.first_mark()
        };
        (field.expiry(), cleanup)
    } else {
        (untimed::effective_expiry(field), 0)
    };
    Timing { until, cleanup }
}

/// Returns the value of a field that has not expired as a whole.
#[inline]
pub(crate) fn visible_value<'a>(field: &'a Scalar, history: &History) -> Visible<'a> {
    if field.more.is_some() && is_timed(field) {
        newer_part(field, history)
    } else {
        field.visible(history)
    }
}

/// Returns the value of a field without the writes and increments that an earlier expiry hides.
fn newer_part<'a>(field: &'a Scalar, history: &History) -> Visible<'a> {
    let timed = TimedField::of(field);
    if timed.hidden_until == 0 {
        return field.visible(history);
    }

    let mut newer = field.clone();
    newer.split_off(&|dot| timed.written_at(dot) < timed.hidden_until);
    match newer.visible(history) {
        Visible::Sum(sum) => Visible::Sum(sum),
        string => string
            .to_bytes()
            .map_or(Visible::Nothing, |bytes| Visible::Text(bytes.into_owned())),
    }
}

/// Returns true if an earlier expiry of a field hides the sum with an increment.
pub(crate) fn hides(field: &Scalar, increment: Dot) -> bool {
    is_timed(field) && {
        let timed = TimedField::of(field);
        let hidden = field
            .clone()
            .split_off(&|dot| timed.written_at(dot) < timed.hidden_until);
        hidden.sum_with(increment).is_some()
    }
}

/// Returns true if a field has an expiry of format 7, and so follows the rules of keys.
#[inline]
pub(crate) fn is_timed(field: &Scalar) -> bool {
    field
        .writes()
        .any(|write| annotation_of(write) == Some(AnnotationKind::Expiry))
}

/// Returns true if a field follows the rules of format 6.
pub(crate) fn is_untimed(field: &Scalar) -> bool {
    !is_timed(field)
        && field
            .writes()
            .any(|write| annotation_of(write) == Some(AnnotationKind::Untimed))
}

/// Returns the changes that have made the annotations of a field.
#[inline]
fn annotation_dots(field: &Scalar) -> impl Iterator<Item = Dot> {
    field
        .writes()
        .filter(|write| annotation_of(write).is_some())
        .map(|write| write.dot)
}

/// Returns the changes that have set the expiries of a field, or have *retained* one: repeated it with a write.
pub(crate) fn expiry_dots(field: &Scalar) -> impl Iterator<Item = Dot> {
    let is_expiry = |write: &&ScalarWrite| {
        matches!(
            annotation_of(write),
            Some(AnnotationKind::Untimed | AnnotationKind::Expiry)
        )
    };
    field.writes().filter(is_expiry).map(|write| write.dot)
}

/// Returns the number of the incarnation's latest mark, or 0. Increments before it are in an earlier sum.
#[inline]
pub(crate) fn mark_of(field: &Scalar, incarnation: Incarnation) -> u64 {
    let marks = field
        .writes()
        .filter_map(decode_expiry)
        .filter(Expiry::is_mark)
        .map(|mark| mark.dot);
    marks
        .filter(|dot| dot.incarnation() == incarnation)
        .map(Dot::number)
        .max()
        .unwrap_or(0)
}

/// Returns the entry to which an incarnation's next increment adds, or `None` if that starts a new one.
pub(crate) fn open_increments(field: &Scalar, incarnation: Incarnation) -> Option<&Increments> {
    field
        .increments_of(incarnation)
        .filter(|sum| sum.last.number() > mark_of(field, incarnation))
}

/// Records the time of each sum that needs one, and drops the annotations of values that are gone.
/// Call it after each change that can add an expiry or an increment.
#[inline]
pub(crate) fn update_annotations(field: &mut Scalar, history: &History) {
    if annotation_dots(field).next().is_none() {
        return;
    }

    let written: Vec<Dot> = field.present_writes().map(|write| write.dot).collect();
    let mut timed_sums: Vec<Dot> = if is_timed(field) {
        sums(field).collect()
    } else {
        Vec::new()
    };
    field.take_all(|write| match annotation_of(write) {
        Some(AnnotationKind::Detached) => !written.contains(&write.dot),
        Some(AnnotationKind::Time) => !timed_sums.contains(&write.dot),
        _ => false,
    });

    timed_sums.retain(|dot| !has_annotation(field, AnnotationKind::Time, *dot));
    for dot in timed_sums {
        field.insert(encode(AnnotationKind::Time, dot, &[history.time(dot)]));
    }

    if let Some(more) = &mut field.more {
        more.writes.shrink_to_fit();
    }
    field.tidy();
}

/// Merges the annotations of a field in two stores. `written` are the merged values. The caller must call
/// [`update_annotations`] afterwards.
pub(super) fn merged_annotations(
    [ours, theirs]: [&Scalar; 2],
    written: &[ScalarWrite],
    sides: &Sides,
) -> Vec<ScalarWrite> {
    if annotation_dots(ours)
        .chain(annotation_dots(theirs))
        .next()
        .is_none()
    {
        return Vec::new();
    }

    let [(our_expiries, our_rest), (their_expiries, their_rest)] = [ours, theirs].map(|field| {
        // One store can have an annotation for an expiry that the other one's value still implies.
        let implying = field
            .present_writes()
            .filter(|write| implies_expiry(field, write));
        let implied =
            implying.map(|write| encode(AnnotationKind::Expiry, write.dot, &[write.at, NEVER]));
        let annotations = field
            .writes()
            .filter(|write| annotation_of(write).is_some())
            .cloned();
        annotations
            .chain(implied)
            .partition::<Vec<_>, _>(|annotation| {
                annotation_of(annotation) <= Some(AnnotationKind::Expiry)
            })
    });
    let mut annotations = sides.merge(&our_expiries, &their_expiries, |annotation| annotation.dot);
    annotations.retain(|annotation| written.iter().all(|write| write.dot != annotation.dot));

    // The other annotations have the dot of their value, and a store that knows it can still lack them.
    annotations.extend(our_rest.into_iter().chain(their_rest));
    annotations.sort_by_key(|annotation| (annotation.dot, annotation.at));
    annotations.dedup_by_key(|annotation| (annotation.dot, annotation.at));
    annotations
}

/// Returns the last increment of each sum.
fn sums(field: &Scalar) -> impl Iterator<Item = Dot> {
    field
        .increments()
        .iter()
        .map(|sum| sum.last)
        .chain(field.folded().iter().map(|sum| sum.last))
}

/// Returns all expiries of a field, with the implied ones.
fn decode_expiries(field: &Scalar) -> Expiries {
    let mut expiries = Expiries::default();
    for write in field.writes() {
        let expiry = match annotation_of(write) {
            None => implies_expiry(field, write).then_some(Expiry {
                dot: write.dot,
                since: Since::from_bits(write.at),
                until: NEVER,
            }),
            Some(AnnotationKind::Untimed) => {
                untimed::decode(write).map(|expiry| expiry.converted(write.dot))
            }
            Some(_) => decode_expiry(write),
        };
        if let Some(expiry) = expiry {
            expiries.add(expiry);
        }
    }
    expiries
}

/// Returns true if a written value still implies the expiry [`NEVER`], because no other expiry has replaced it.
fn implies_expiry(field: &Scalar, write: &ScalarWrite) -> bool {
    !has_annotation(field, AnnotationKind::Detached, write.dot)
        && !field
            .writes()
            .filter_map(untimed::decode)
            .any(|expiry| expiry.is_set_for(write))
}

fn decode_expiry(write: &ScalarWrite) -> Option<Expiry> {
    if annotation_of(write) != Some(AnnotationKind::Expiry) {
        return None;
    }

    let mut bytes = write.value.bytes();
    Some(Expiry {
        dot: write.dot,
        since: Since::from_bits(take(&mut bytes)),
        until: take(&mut bytes),
    })
}

fn has_annotation(field: &Scalar, annotation: AnnotationKind, dot: Dot) -> bool {
    field
        .writes()
        .any(|write| write.dot == dot && annotation_of(write) == Some(annotation))
}

/// Returns the kind of an annotation, or `None` for a written value.
#[inline]
pub(super) fn annotation_of(write: &ScalarWrite) -> Option<AnnotationKind> {
    (write.value.state() == Some(ValueState::Expiry)).then_some(match write.at {
        0 => AnnotationKind::Untimed,
        1 => AnnotationKind::Expiry,
        2 => AnnotationKind::Detached,
        _ => AnnotationKind::Time,
    })
}

/// Creates an annotation. It needs at least one number, or snapshots would read it as a missing
/// value.
fn encode(annotation: AnnotationKind, dot: Dot, numbers: &[u64]) -> ScalarWrite {
    let mut bytes = Vec::new();
    for number in numbers {
        write(&mut bytes, *number);
    }
    new_annotation(annotation, dot, bytes)
}

fn new_annotation(annotation: AnnotationKind, dot: Dot, bytes: Vec<u8>) -> ScalarWrite {
    ScalarWrite {
        dot,
        at: annotation as u64,
        value: Value::in_state(ValueState::Expiry, bytes),
    }
}
