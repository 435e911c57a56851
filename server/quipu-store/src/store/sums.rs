//! The sums of other incarnations' increments that a removal or a fold must list.
//!
//! A removal names the sums that its author had seen, so that concurrent increments stay. A fold replaces the
//! sums of a site's earlier incarnations by one, so that restarts do not make counters grow.
//!
//! Values are *set aside* if an expiry hides them while the key shows newer ones.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

use quipu_crdt::ReplicaId;
use serde_bytes::Bytes;
use smallvec::SmallVec;

use crate::causal::{Dot, History, Incarnation};
use crate::collections::Container;
use crate::keyspace::{Content, View};
use crate::number::Number;
use crate::types::packed_sums::PackedSumsWriter;
use crate::types::removed_sum::Place;
use crate::types::{Fields, FreedIncrements, Scalar, SeenSum, SeenSums, SortedSet, Target};

/// [`SeenSums`], owned while the store changes.
pub(crate) type OwnedSums = Vec<(Option<Vec<u8>>, SeenSum<ReplicaId>)>;

/// [`FreedIncrements`], owned while the store changes.
pub(crate) type OwnedIncrements = Vec<(Option<Vec<u8>>, (ReplicaId, u64), Number)>;

/// A scalar, with its name if it is a field or a member.
type NamedScalar<'a> = (Option<Cow<'a, [u8]>>, Cow<'a, Scalar>);

/// The sum of several ended incarnations of this site, for a [`Change::Fold`](crate::types::Change::Fold).
pub(crate) struct FoldedSum {
    pub(crate) last: (ReplicaId, u64),
    pub(crate) total: Number,
    pub(crate) seen: Vec<SeenSum<ReplicaId>>,
}

/// Reads the sums of other incarnations in some content, with the ids that frames use for them.
pub(crate) struct SumReader<'a> {
    history: &'a History,
    me: Incarnation,
    /// The changes that every member has, by incarnation.
    known_by_all: &'a [u64],
}

impl<'a> SumReader<'a> {
    pub(super) const fn new(history: &'a History, me: Incarnation, known: &'a [u64]) -> Self {
        Self {
            history,
            me,
            known_by_all: known,
        }
    }

    /// Returns the sums in the string and all fields of a key. An incarnation's latest sum comes first.
    pub(super) fn in_key(&self, content: Content<'_>) -> OwnedSums {
        match content.view {
            View::String(_) | View::Set(_) | View::SortedSet(_) | View::List(_) | View::Hll(_) => {
                Vec::new()
            }
            View::Counter(_) | View::CounterWithIds(_) | View::WrittenCounter(_) => {
                let others = content
                    .view
                    .sums()
                    .iter()
                    .filter(|sum| sum.incarnation() != self.me && !sum.is_folded());
                others
                    .map(|sum| (None, self.wire_sum(sum.incarnation(), sum.total().into())))
                    .collect()
            }
            View::Object(_) if content.is_written_string() => Vec::new(),
            View::Hash(fields) if !fields.may_have_sums_of_others(self.me) => Vec::new(),
            View::PackedCounter(_) | View::Hash(_) | View::Object(_) => {
                self.seen_sums(scalars(content))
            }
        }
    }

    /// Returns the sums in one field, including those that an expiry has set aside.
    pub(super) fn in_field(&self, content: Content<'_>, at: &Target<'_>) -> OwnedSums {
        let expired = content
            .object()
            .and_then(|object| object.expired.as_ref()?.content.counter_at(at));
        let scalars = content.counter_at(at).into_iter().chain(expired);
        self.seen_sums(scalars.map(|scalar| (None, scalar)))
    }

    /// Returns the sums in the string and fields of a key whose last increment passes `test`.
    pub(super) fn in_scalars(
        &self,
        content: Content<'_>,
        test: impl Fn(Dot) -> bool,
    ) -> OwnedIncrements {
        self.matching_sums(scalars(content), test)
    }

    /// Returns the sums in all scores under a key, if `test` is true for their last increment.
    pub(super) fn in_scores(
        &self,
        content: Content<'_>,
        test: impl Fn(Dot) -> bool,
    ) -> OwnedIncrements {
        let members = sorted_sets(content).flat_map(SortedSet::incremented);
        self.matching_sums(members.map(|(member, scalar)| (Some(member), scalar)), test)
    }

    /// Returns the sums in all fields and scores of a key, for each incarnation.
    pub(super) fn in_maps(&self, content: Content<'_>) -> Vec<(ReplicaId, PackedSumsWriter)> {
        if !has_sums_of_others(content, self.me) {
            return Vec::new();
        }

        let mut lists = BTreeMap::<Incarnation, PackedSumsWriter>::new();
        visit_sums_in_maps(content, 0..u32::MAX, |place, last, total| {
            if last.incarnation() != self.me {
                lists
                    .entry(last.incarnation())
                    .or_default()
                    .push(place, total);
            }
        });

        let lists = lists.into_iter();
        lists
            .map(|(of, list)| (self.history.id(of), list))
            .collect()
    }

    /// Returns the sums in the scores of some members.
    pub(crate) fn in_members<'b>(
        &self,
        content: Content<'b>,
        members: impl Iterator<Item = &'b [u8]>,
    ) -> OwnedIncrements {
        let members = members.flat_map(|member| {
            sorted_sets(content).filter_map(move |set| set.incremented_at(member))
        });
        self.matching_sums(
            members.map(|(member, scalar)| (Some(member.into()), scalar)),
            |_| true,
        )
    }

    /// Returns false if no sums can be folded yet, because the changes that every member has are not known.
    pub(crate) const fn can_fold(&self) -> bool {
        !self.known_by_all.is_empty()
    }

    /// Returns true for an earlier incarnation of this site. Only the sums of those are folded.
    pub(crate) fn is_earlier(&self, incarnation: Incarnation) -> bool {
        incarnation != self.me && self.history.are_of_one_site(incarnation, self.me)
    }

    /// Returns one sum that can replace the sums of this site's earlier incarnations in a counter. Only sums that
    /// every member has qualify. Returns `None` if there are fewer than two, or if none of their incarnations had
    /// seen all the others.
    pub(crate) fn folded(&self, scalar: &Scalar) -> Option<FoldedSum> {
        let is_foldable = |dot: Dot| {
            let known = self.known_by_all.get(usize::from(dot.incarnation()));
            self.is_earlier(dot.incarnation())
                && known.is_some_and(|number| dot.number() <= *number)
                && self.history.is_inherited(dot)
        };
        let parts: SmallVec<[(Dot, Number); 4]> = scalar
            .parts()
            .filter(|(last, _)| is_foldable(*last))
            .collect();
        if parts.len() < 2 {
            return None;
        }

        let has_seen = |by: Incarnation, other| other == by || self.history.seen_of(by, other) > 0;
        let is_latest = |dot: &Dot| {
            parts
                .iter()
                .all(|(other, _)| has_seen(dot.incarnation(), other.incarnation()))
        };
        let latest = parts.iter().map(|(last, _)| *last).filter(is_latest);
        let last = latest.max_by_key(|last| last.number())?;

        let total = parts
            .iter()
            .fold(Number::ZERO, |sum, (_, part)| sum.plus(part));
        let increments = parts.iter().filter_map(|(last, _)| {
            scalar
                .increments_of(last.incarnation())
                .filter(|increments| increments.last == *last)
        });
        let seen = increments
            .map(|sum| self.wire_sum(sum.last.incarnation(), sum.total.clone()))
            .collect();
        Some(FoldedSum {
            last: self.history.wire_id(last),
            total,
            seen,
        })
    }

    fn matching_sums<'b>(
        &self,
        scalars: impl Iterator<Item = NamedScalar<'b>>,
        test: impl Fn(Dot) -> bool,
    ) -> OwnedIncrements {
        let mut increments = Vec::new();
        for (name, scalar) in scalars {
            for (last, total) in scalar.increments_with(self.me, &test) {
                increments.push((
                    name.as_deref().map(<[u8]>::to_vec),
                    self.history.wire_id(last),
                    total,
                ));
            }
        }
        increments
    }

    fn seen_sums<'b>(&self, scalars: impl Iterator<Item = NamedScalar<'b>>) -> OwnedSums {
        let mut seen = Vec::new();
        for (field, scalar) in scalars {
            for SeenSum { incarnation, total } in scalar.seen_sums(self.me) {
                seen.push((
                    field.as_deref().map(<[u8]>::to_vec),
                    self.wire_sum(incarnation, total),
                ));
            }
        }
        seen
    }

    fn wire_sum(&self, incarnation: Incarnation, total: Number) -> SeenSum<ReplicaId> {
        SeenSum {
            incarnation: self.history.id(incarnation),
            total,
        }
    }
}

/// Returns the sums as a [`Change`](crate::types::Change) holds them.
pub(crate) fn borrowed(sums: &OwnedSums) -> SeenSums<'_> {
    sums.iter()
        .map(|(field, sum)| (field.as_deref().map(Bytes::new), sum.clone()))
        .collect()
}

/// Returns the increments as a [`Change::Free`](crate::types::Change::Free) holds them.
pub(super) fn freed(increments: &OwnedIncrements) -> Vec<FreedIncrements<'_>> {
    let sums = increments.iter();
    sums.map(|(field, last, total)| (field.as_deref().map(Bytes::new), *last, total.clone()))
        .collect()
}

/// Returns the number of cells of the largest hash or sorted set of a key that has increments, or 0.
pub(super) fn cells_with_sums(content: Content<'_>) -> usize {
    let hashes = hashes(content).filter(|fields| fields.has_increments());
    let sets = sorted_sets(content).filter(|set| set.has_increments());
    let ends = hashes.map(Container::end).chain(sets.map(Container::end));
    ends.max().unwrap_or(0)
}

/// Returns false if the hash and the sorted set of a key certainly have only sums of one incarnation, or folded ones.
pub(super) fn has_sums_of_others(content: Content<'_>, me: Incarnation) -> bool {
    hashes(content).any(|fields| fields.may_have_sums_of_others(me))
        || sorted_sets(content).any(|set| set.may_have_sums_of_others(me))
}

/// Calls `visit` with the place, the last increment and the total of each incarnation's latest sum, in the fields and
/// scores in a range of cells. Those that are set aside follow the visible ones.
pub(super) fn visit_sums_in_maps(
    content: Content<'_>,
    cells: Range<u32>,
    mut visit: impl FnMut(Place<'_>, Dot, &Number),
) {
    for fields in hashes(content) {
        fields.visit_latest_sums(cells.clone(), |field, last, total| {
            visit(Place::Field(Bytes::new(field)), last, total);
        });
    }
    for set in sorted_sets(content) {
        set.visit_latest_sums(cells.clone(), |member, last, total| {
            visit(Place::Score(Bytes::new(member)), last, total);
        });
    }
}

/// Returns the hash of a key, and the one that an expiry has set aside.
pub(super) fn hashes(content: Content<'_>) -> impl Iterator<Item = &Fields> {
    content.with_expired().filter_map(Content::part)
}

/// Returns the sorted set of a key, and the one that an expiry has set aside.
fn sorted_sets(content: Content<'_>) -> impl Iterator<Item = &SortedSet> {
    content.with_expired().filter_map(Content::part)
}

/// Returns the string and the fields with sums, also those that are set aside.
fn scalars(content: Content<'_>) -> impl Iterator<Item = NamedScalar<'_>> {
    content.with_expired().flat_map(|half| {
        let string = half.has_sums().then(|| (None, half.scalar()));
        string
            .into_iter()
            .chain(half.part().into_iter().flat_map(counters))
    })
}

fn counters(fields: &Fields) -> impl Iterator<Item = NamedScalar<'_>> {
    fields.counters().map(|(name, scalar)| (Some(name), scalar))
}
