//! The members of a sorted set, each with a score. A score is a written number and the increments of a
//! counter on top of it, like the value of a [hash field](super::hash).
//!
//! - `table.rs`: the members of a large sorted set, and their order.

#![expect(clippy::float_cmp, reason = "scores are compared exactly")]

mod table;

use std::borrow::Cow;
use std::cmp::Ordering;
use std::ops::Range;

use quipu_crdt::ReplicaId;
use quipu_rdb::{put_number, put_text, type_byte};
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;
use smallvec::SmallVec;

use super::change::{FieldSum, SeenSum};
use super::counter::merge::Increments;
use super::scalar_map::{MapEntry, ScalarMap};
use super::string::{Scalar, packed};
use super::{ApplyContext, Few, Older, Part};
use crate::causal::{Author, Dot, History, Incarnation};
use crate::collections::{Block, Container, Either, MAX_PACKED_ENTRIES};
use crate::number::Number;
use crate::types::string::{Rule, Written, score_in};
use table::ScoreTable;

/// Maximum number of members of a sorted set that Redis stores as a listpack.
const MAX_LISTPACK_ENTRIES: usize = 128;

/// Maximum length of a name in such a set.
const MAX_LISTPACK_VALUE: usize = 64;

/// The members of a sorted set. A member without a score is kept while its increments are needed.
pub(crate) type SortedSet = ScalarMap<ScoreTable>;

/// A change of a sorted set.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum ScoreChange<'a> {
    /// Writes scores. They replace the content that the author had seen, except the increments of other
    /// incarnations, which need a preceding [`Self::Free`].
    Write {
        /// The author's wall clock in milliseconds.
        time: u64,
        rule: Rule,
        #[serde(borrow, deserialize_with = "super::small_vec")]
        scores: Few<(&'a Bytes, f64)>,
    },
    /// Removes the content of members that the author had seen, except the increments of other incarnations.
    Remove(#[serde(borrow, deserialize_with = "super::small_vec")] Few<&'a Bytes>),
    /// Increments a score. `total` is the new sum of the author's increments, and `by` is the difference
    /// from the author's previous sum.
    Increment {
        member: &'a Bytes,
        total: Number,
        by: Number,
    },
    /// Removes increments of other incarnations. Each item has a member, its last removed increment, and the
    /// removed sum.
    Free(#[serde(borrow)] Vec<(&'a Bytes, (ReplicaId, u64), Number)>),
    /// Folds the increments of the earlier incarnations of the author's site, like [`super::Change::Fold`].
    Fold {
        member: &'a Bytes,
        last: (ReplicaId, u64),
        total: Number,
        seen: Vec<SeenSum<ReplicaId>>,
    },
    /// Lowers the time of a written score, like [`super::Change::Backdate`].
    Backdate {
        member: &'a Bytes,
        of: (ReplicaId, u64),
        time: u64,
    },
}

impl ScoreChange<'_> {
    /// Returns the first member of a write, a removal or an increment.
    pub(crate) fn member(&self) -> Option<&[u8]> {
        match self {
            Self::Write { scores, .. } => scores.first().map(|(member, _)| &member[..]),
            Self::Remove(members) => members.first().map(|member| &member[..]),
            Self::Increment { member, .. } => Some(member),
            Self::Free(_) | Self::Fold { .. } | Self::Backdate { .. } => None,
        }
    }
}

/// Reading.
impl SortedSet {
    /// Returns true if Redis would store the members as a listpack.
    pub(crate) fn is_small(&self) -> bool {
        self.len() <= MAX_LISTPACK_ENTRIES
            && self
                .range(0..MAX_LISTPACK_ENTRIES)
                .all(|(name, _)| name.len() <= MAX_LISTPACK_VALUE)
    }

    pub(crate) fn score(&self, member: &[u8]) -> Option<f64> {
        match self {
            Self::Small(block) => block
                .find(member)
                .ok()
                .map(|entry| score_in(entry.encoding, entry.value)),
            Self::Large(large) => large.score(member),
        }
    }

    /// Returns the rank of a member, counted from 0 at the lowest score. Returns `None` if it has no score.
    pub(crate) fn rank(&self, member: &[u8]) -> Option<usize> {
        if let Self::Large(large) = self {
            return large.rank(member);
        }
        let score = self.score(member)?;
        Some(self.count(|name, other| other < score || other == score && name < member))
    }

    /// Returns the number of members for which `is_before` is true. They must come before all others.
    pub(crate) fn count(&self, is_before: impl Fn(&[u8], f64) -> bool) -> usize {
        match self {
            Self::Small(block) => block
                .parts()
                .filter(|(name, encoding, value)| is_before(name, score_in(*encoding, value)))
                .count(),
            Self::Large(large) => large.count(&is_before),
        }
    }

    /// Returns the members in a range of ranks, with their scores.
    pub(crate) fn range(
        &self,
        ranks: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = (&[u8], f64)> {
        match self {
            Self::Small(block) => Either::Small(sorted(block, ranks).into_iter()),
            Self::Large(large) => Either::Large(large.range(ranks)),
        }
    }

    /// Returns a member and its score by an index. The order is unspecified.
    pub(crate) fn nth(&self, index: usize) -> Option<(&[u8], f64)> {
        match self {
            Self::Small(block) => block
                .parts()
                .nth(index)
                .map(|(name, encoding, value)| (name, score_in(encoding, value))),
            Self::Large(large) => large.range(index..index + 1).next(),
        }
    }

    /// Returns the increments of an incarnation in a member.
    pub(crate) fn increments_of(
        &self,
        member: &[u8],
        incarnation: Incarnation,
    ) -> Option<Increments> {
        match self {
            Self::Small(block) => packed::increments_of(block, member, incarnation),
            Self::Large(large) => large.increments_of(member, incarnation),
        }
    }

    /// Returns false only if no member has increments. Takes constant time, and is always true for a block.
    pub(crate) fn may_have_increments(&self) -> bool {
        matches!(self, Self::Small(_)) || self.has_increments()
    }

    /// Returns true if a member may have several sums whose incarnations pass a test.
    pub(crate) fn has_several_sums(
        &self,
        member: &[u8],
        test: impl Fn(Incarnation) -> bool,
    ) -> bool {
        match self {
            Self::Small(block) => packed::has_several_sums(block, member),
            Self::Large(large) => large.has_several_sums(member, test),
        }
    }

    /// Returns the members whose content is not just a single written score, or none if no member has increments.
    pub(crate) fn incremented(&self) -> impl Iterator<Item = MapEntry<'_>> {
        let members = self
            .has_increments()
            .then(|| self.iter())
            .into_iter()
            .flatten();
        members.filter(|(_, scalar)| scalar.one_score().is_none())
    }

    /// Returns a member that may have increments. Returns `None` if it is missing or one written score, or if no
    /// member of a table has increments.
    pub(crate) fn incremented_at(&self, member: &[u8]) -> Option<(&[u8], Cow<'_, Scalar>)> {
        match self {
            Self::Small(block) => {
                let entry = block.find(member).ok().filter(|entry| entry.encoding > 1)?;
                Some((entry.name, Cow::Owned(block.value(&entry))))
            }
            Self::Large(large) => large.incremented_at(member),
        }
    }
}

/// Returns the members of a block in a range of ranks, sorted.
fn sorted(block: &Block<Scalar>, ranks: Range<usize>) -> Vec<(&[u8], f64)> {
    if ranks.is_empty() {
        return Vec::new();
    }

    let mut members = Vec::with_capacity(MAX_PACKED_ENTRIES);
    members.extend(
        block
            .parts()
            .map(|(name, encoding, value)| (name, score_in(encoding, value))),
    );

    let ranks = ranks.start.min(members.len())..ranks.end.min(members.len());
    let compare = |one: &(&[u8], f64), other: &(&[u8], f64)| {
        one.1
            .partial_cmp(&other.1)
            .unwrap_or(Ordering::Equal)
            .then_with(|| one.0.cmp(other.0))
    };

    // Only the wanted members are sorted. Selecting the first or the last one takes a single pass.
    if (1..members.len()).contains(&ranks.end) {
        members.select_nth_unstable_by(ranks.end - 1, compare);
        members.truncate(ranks.end);
    }
    if (1..members.len()).contains(&ranks.start) {
        members.select_nth_unstable_by(ranks.start, compare);
    }
    members.drain(..ranks.start);
    members.sort_unstable_by(compare);
    members
}

/// Changes.
impl SortedSet {
    /// Writes a score on the fast path. Returns false and changes nothing if that needs the decoded [`Scalar`].
    fn write(&mut self, author: &Author<'_>, time: u64, written: Written, member: &[u8]) -> bool {
        match self {
            Self::Small(block) => {
                packed::write_value(block, member, time, &written.to_bytes(), author)
            }
            Self::Large(large) => {
                large.write(author, time, written, member);
                true
            }
        }
    }

    /// Applies an increment on the fast path. Returns false and changes nothing if that needs the decoded
    /// [`Scalar`].
    fn increment(&mut self, member: &[u8], total: &Number, by: &Number, dot: Dot) -> bool {
        match self {
            Self::Small(block) => packed::increment(block, member, total, by, dot).is_some(),
            Self::Large(large) => large.increment(member, total, by, dot).is_some(),
        }
    }

    /// Applies a change. `older` holds the hidden content, if any was split off.
    fn apply_to(
        &mut self,
        mut older: Option<Older<'_, Self>>,
        change: &ScoreChange<'_>,
        cx: &ApplyContext<'_>,
    ) {
        let ApplyContext {
            author,
            history,
            mark,
            seed,
        } = *cx;

        let is_unsplit = older.is_none();
        // The slow path: joins the member's hidden and visible content, changes it, and splits it again.
        let mut edit = |set: &mut Self, member: &[u8], change: &dyn Fn(&mut Scalar)| {
            let Some((older, is_old)) = &mut older else {
                return set.change(member, seed, change);
            };
            let mut old = older
                .scalar(member)
                .map(Cow::into_owned)
                .unwrap_or_default();
            set.change(member, seed, |scalar| {
                scalar.join(std::mem::take(&mut old));
                change(scalar);
                old = scalar.split_off(is_old);
            });
            older.change(member, seed, |scalar| *scalar = old);
        };

        match change {
            ScoreChange::Write { time, rule, scores } => {
                if scores.len() > MAX_PACKED_ENTRIES {
                    self.expand(seed);
                }
                for (member, score) in scores.iter().filter(|(_, score)| !score.is_nan()) {
                    let written = Written {
                        rule: *rule,
                        score: *score,
                    };
                    let is_written = is_unsplit && self.write(author, *time, written, member);
                    if !is_written {
                        edit(self, member, &|scalar| {
                            scalar.write(author, *time, &written.to_bytes(), &[]);
                        });
                    }
                }
            }
            ScoreChange::Remove(members) => {
                for member in members {
                    match self {
                        Self::Large(large) if is_unsplit => large.remove(author, member),
                        _ => edit(self, member, &|scalar| scalar.clear(author, &[])),
                    }
                }
            }
            ScoreChange::Increment { member, total, by } => {
                let is_done =
                    is_unsplit && mark == 0 && self.increment(member, total, by, author.dot);
                if !is_done {
                    edit(self, member, &|scalar| {
                        scalar.increment(author.dot, total.clone(), by, mark);
                    });
                }
            }
            ScoreChange::Free(increments) => {
                for (member, (incarnation, last), total) in increments {
                    if let Some(incarnation) = history.find(*incarnation) {
                        edit(self, member, &|scalar| {
                            scalar.remove_increments(incarnation, *last, total);
                        });
                    }
                }
            }
            ScoreChange::Backdate { member, of, time } => {
                if let Some(dot) = history.known_dot(*of) {
                    edit(self, member, &|scalar| scalar.backdate(dot, *time));
                }
            }
            ScoreChange::Fold {
                member,
                last,
                total,
                seen,
            } => {
                let Some(last) = history.known_dot(*last) else {
                    return;
                };
                let sums = seen.iter().filter_map(|SeenSum { incarnation, total }| {
                    Some(SeenSum {
                        incarnation: history.find(*incarnation)?,
                        total: total.clone(),
                    })
                });
                let sums: SmallVec<[SeenSum; 1]> = sums.collect();
                edit(self, member, &|scalar| {
                    scalar.fold(author, last, total.clone(), &sums, history);
                });
            }
        }
    }
}

impl Part for SortedSet {
    type Change<'a> = ScoreChange<'a>;

    fn apply(&mut self, change: &ScoreChange<'_>, cx: &ApplyContext<'_>) {
        self.apply_to(None, change, cx);
    }

    fn apply_beside(
        &mut self,
        older: Older<'_, Self>,
        change: &ScoreChange<'_>,
        cx: &ApplyContext<'_>,
    ) {
        self.apply_to(Some(older), change, cx);
    }

    fn adds(change: &ScoreChange<'_>) -> bool {
        matches!(
            change,
            ScoreChange::Write { .. } | ScoreChange::Increment { .. }
        )
    }

    fn clear(&mut self, author: &Author<'_>, _: &[FieldSum<'_>]) {
        match self {
            Self::Small(block) => block.change_all(|_, scalar| scalar.clear(author, &[])),
            Self::Large(large) => large.clear(author),
        }
    }

    fn encoding(&self, _: &History) -> &'static str {
        if self.is_small() {
            "listpack"
        } else {
            "skiplist"
        }
    }

    fn put_rdb(&self, bytes: &mut Vec<u8>, _: &History) -> u8 {
        let members: Vec<_> = self.range(0..usize::MAX).collect();
        put_number(bytes, members.len() as u64);
        for (member, score) in members {
            put_text(bytes, member);
            bytes.extend(score.to_le_bytes());
        }
        type_byte::SCORES
    }

    fn memory(&self, samples: usize) -> usize {
        match self {
            Self::Small(block) => block.size(),
            Self::Large(large) => large.memory(samples),
        }
    }

    #[cfg(test)]
    fn dump(&self, history: &History) -> String {
        let order: Vec<_> = self.range(0..usize::MAX).collect();
        assert!(
            order.is_sorted_by(|one, next| one.1 < next.1 || one.1 == next.1 && one.0 < next.0)
        );
        format!("{order:?} {}", self.dump_scalars(history))
    }
}
