//! The members of a sorted set, each with a score. A score is a written number and the increments of a counter on top of it, as the
//! value of a [field](super::hash).

#![expect(clippy::float_cmp, reason = "scores are compared exactly")]

pub(crate) mod commands;
mod many;
pub(crate) mod writes;

use std::borrow::Cow;
use std::cmp::Ordering;
use std::ops::Range;

use quipu_crdt::ReplicaId;
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;
use smallvec::SmallVec;

use super::change::{FieldSum, SeenSum};
use super::string::{Increments, Scalar};
use super::{ENTRY, Part, extrapolate};
use crate::causal::{Author, Dot, Incarnation, Incarnations};
use crate::collections::block::ENTRIES;
use crate::collections::{Block, Either, Table};
use crate::number::Number;
use crate::types::string::{Rule, Written, score_in};
pub(crate) use many::Entry as Member;
use many::{Many, is_before};

/// Maximum number of members, and most bytes of a name, of a sorted set that Redis stores in one piece.
const SMALL: (usize, usize) = (128, 64);

/// The members of a sorted set. A member without a score is kept while its increments are needed.
#[derive(Clone)]
pub(crate) enum SortedSet {
    Few(Block<Scalar>),
    Many(Box<Many>),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum ScoreChange<'a> {
    /// Writes scores in place of everything that the author had seen, except the increments of other incarnations.
    Write {
        /// The author's wall clock in milliseconds.
        time: u64,
        rule: Rule,
        #[serde(borrow)]
        scores: Vec<(&'a Bytes, f64)>,
    },
    /// Removes what the author had seen, except the increments of other incarnations.
    Remove(#[serde(borrow)] Vec<&'a Bytes>),
    /// The sum of the author's increments is now `total`. It has grown by `by` since the author's previous increment.
    Increment { member: &'a Bytes, total: Number, by: Number },
    /// Removes increments of other incarnations. Each has the last of these increments, and their sum.
    Free(#[serde(borrow)] Vec<(&'a Bytes, (ReplicaId, u64), Number)>),
    /// Replaces the increments of earlier incarnations of the author's site by their sum. `last` is one of these increments, and had seen
    /// all others.
    Fold { member: &'a Bytes, last: (ReplicaId, u64), total: Number, seen: Vec<SeenSum<ReplicaId>> },
}

impl Default for SortedSet {
    fn default() -> Self {
        Self::Few(Block::default())
    }
}

/// Reading.
impl SortedSet {
    /// Returns the table of the members, unless they are in a block.
    pub(crate) fn table(&self) -> Option<&Table<Member>> {
        match self {
            Self::Few(_) => None,
            Self::Many(many) => Some(&many.table),
        }
    }

    /// Number of members with a score.
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Few(block) => block.parts().count(),
            Self::Many(many) => many.order.len(),
        }
    }

    /// Returns true if Redis would store the members in one piece.
    pub(crate) fn is_small(&self) -> bool {
        let (max, longest) = SMALL;
        self.len() <= max && self.range(0..max).all(|(name, _)| name.len() <= longest)
    }

    pub(crate) fn score(&self, member: &[u8]) -> Option<f64> {
        match self {
            Self::Few(block) => block.find(member).ok().map(|entry| score_in(entry.form, entry.value)),
            Self::Many(many) => many.score(member),
        }
    }

    /// Returns the number of members before the one with this score and name.
    pub(crate) fn rank(&self, score: f64, member: &[u8]) -> usize {
        self.count(is_before(score, member))
    }

    /// Returns the number of members for which `is_before` is true. They must come before all others.
    pub(crate) fn count(&self, is_before: impl Fn(&[u8], f64) -> bool) -> usize {
        match self {
            Self::Few(block) => {
                block.parts().filter(|(name, form, value)| is_before(name, score_in(*form, value))).count()
            }
            Self::Many(many) => many.count(is_before),
        }
    }

    /// Returns the members in a range of ranks, with their scores.
    pub(crate) fn range(&self, ranks: Range<usize>) -> impl DoubleEndedIterator<Item = (&[u8], f64)> {
        match self {
            Self::Few(block) => Either::Few(sorted(block, ranks).into_iter()),
            Self::Many(many) => Either::Many(many.range(ranks)),
        }
    }

    /// Returns a member and its score by an index. The order is unspecified.
    pub(crate) fn nth(&self, index: usize) -> Option<(&[u8], f64)> {
        match self {
            Self::Few(block) => {
                block.parts().nth(index).map(|(name, form, value)| (name, score_in(form, value)))
            }
            Self::Many(many) => many.range(index..index + 1).next(),
        }
    }

    /// Returns the whole content of a member.
    pub(crate) fn scalar(&self, member: &[u8]) -> Option<Cow<'_, Scalar>> {
        match self {
            Self::Few(block) => block.find(member).ok().map(|entry| Cow::Owned(block.value(&entry))),
            Self::Many(many) => many.scalar_at(many.table.find(member)?),
        }
    }

    /// All members with their whole content.
    fn iter(&self) -> impl Iterator<Item = (&[u8], Cow<'_, Scalar>)> {
        match self {
            Self::Few(block) => Either::Few(block.iter().map(|(name, scalar)| (name, Cow::Owned(scalar)))),
            Self::Many(many) => Either::Many(many.scalars(0..u32::MAX)),
        }
    }

    /// Returns the increments of an incarnation in a member.
    pub(crate) fn increments_of(&self, member: &[u8], incarnation: Incarnation) -> Option<Increments> {
        match self {
            Self::Few(block) => block.increments_of(member, incarnation),
            Self::Many(_) => self.incremented_at(member)?.1.increments_of(incarnation).cloned(),
        }
    }

    /// Returns true if a member may have several sums.
    pub(crate) fn has_several_sums(&self, member: &[u8]) -> bool {
        match self {
            Self::Few(block) => block.sums_in(member) > 1,
            Self::Many(many) => many.is_other(member),
        }
    }

    pub(crate) fn has_increments(&self) -> bool {
        match self {
            Self::Few(block) => block.entries().any(|entry| entry.form > 1),
            Self::Many(many) => many.incremented > 0,
        }
    }

    /// The members with increments, and others that have no compact form.
    pub(crate) fn incremented(&self) -> impl Iterator<Item = (&[u8], Cow<'_, Scalar>)> {
        let members = self.has_increments().then(|| self.iter()).into_iter().flatten();
        members.filter(|(_, scalar)| scalar.one_score().is_none())
    }

    /// Returns one of them.
    pub(crate) fn incremented_at(&self, member: &[u8]) -> Option<(&[u8], Cow<'_, Scalar>)> {
        match self {
            Self::Few(block) => {
                let entry = block.find(member).ok().filter(|entry| entry.form > 1)?;
                Some((entry.name, Cow::Owned(block.value(&entry))))
            }
            Self::Many(many) => many.incremented_at(member),
        }
    }
}

/// Returns the members in a range of ranks.
fn sorted(block: &Block<Scalar>, ranks: Range<usize>) -> Vec<(&[u8], f64)> {
    let mut members: Vec<_> =
        block.parts().map(|(name, form, value)| (name, score_in(form, value))).collect();
    let ranks = ranks.start.min(members.len())..ranks.end.min(members.len());
    let compare = |one: &(&[u8], f64), other: &(&[u8], f64)| {
        one.1.partial_cmp(&other.1).unwrap_or(Ordering::Equal).then_with(|| one.0.cmp(other.0))
    };
    // Only the wanted members are sorted.
    for end in [ranks.end, ranks.start] {
        if (1..members.len()).contains(&end) {
            members.select_nth_unstable_by(end, compare);
        }
        if end == ranks.end {
            members.truncate(end);
        }
    }
    members.drain(..ranks.start);
    members.sort_unstable_by(compare);
    members
}

/// Old content that is kept apart, and the test for it.
type Older<'a> = Option<(&'a mut SortedSet, &'a dyn Fn(Dot) -> bool)>;

/// Changes. Hashes of a new table depend on `seed`.
impl SortedSet {
    /// Returns the table of the members. If there is none yet, it is made.
    fn many_mut(&mut self, seed: u64) -> &mut Many {
        if let Self::Few(block) = self {
            let mut many = Many::new(seed);
            block.iter().for_each(|(member, scalar)| many.change(member, |known| *known = scalar));
            *self = Self::Many(Box::new(many));
        }
        match self {
            Self::Many(many) => many,
            Self::Few(_) => unreachable!("the table was just made"),
        }
    }

    fn change(&mut self, member: &[u8], seed: u64, change: impl FnOnce(&mut Scalar)) {
        match self {
            Self::Few(block) => {
                if let Err(scalar) = block.change(member, change) {
                    self.many_mut(seed).change(member, |known| *known = scalar);
                }
            }
            Self::Many(many) => many.change(member, change),
        }
    }

    /// Changes a member of which a part can be kept apart.
    fn change_beside(
        &mut self,
        older: &mut Older<'_>,
        member: &[u8],
        seed: u64,
        change: &dyn Fn(&mut Scalar),
    ) {
        let Some((older, is_old)) = older else { return self.change(member, seed, change) };
        let mut old = older.scalar(member).map(Cow::into_owned).unwrap_or_default();
        self.change(member, seed, |scalar| {
            scalar.join(std::mem::take(&mut old));
            change(scalar);
            old = scalar.split_off(is_old);
        });
        older.change(member, seed, |scalar| *scalar = old);
    }

    fn change_all(&mut self, change: impl FnMut(&[u8], &mut Scalar)) {
        match self {
            Self::Few(block) => block.change_all(change),
            Self::Many(many) => many.change_all(change),
        }
    }

    fn write(&mut self, author: &Author<'_>, time: u64, written: Written, member: &[u8], seed: u64) {
        match self {
            Self::Few(block) => {
                let value = written.to_bytes();
                if !block.write(member, time, &value, author) {
                    self.change(member, seed, |scalar| scalar.write(author, time, &value, &[]));
                }
            }
            Self::Many(many) => many.write(author, time, written, member),
        }
    }

    /// Applies a change. A part of the content can be kept apart in `older`.
    fn apply_to(
        &mut self,
        mut older: Older<'_>,
        change: &ScoreChange<'_>,
        author: &Author<'_>,
        (incarnations, mark): (&Incarnations, u64),
        seed: u64,
    ) {
        match change {
            ScoreChange::Write { time, rule, scores } => {
                if scores.len() > ENTRIES {
                    self.many_mut(seed);
                }
                for (member, score) in scores.iter().filter(|(_, score)| !score.is_nan()) {
                    let written = Written { rule: *rule, score: *score };
                    if older.is_none() {
                        self.write(author, *time, written, member, seed);
                    } else {
                        let value = written.to_bytes();
                        self.change_beside(&mut older, member, seed, &|scalar| {
                            scalar.write(author, *time, &value, &[]);
                        });
                    }
                }
            }
            ScoreChange::Remove(members) => {
                for member in members {
                    self.change_beside(&mut older, member, seed, &|scalar| scalar.clear(author, &[]));
                }
            }
            ScoreChange::Increment { member, total, by } => {
                if let Self::Few(block) = self
                    && (mark, older.is_none()) == (0, true)
                    && block.increment(member, total, by, author.dot).is_some()
                {
                    return;
                }
                self.change_beside(&mut older, member, seed, &|scalar| {
                    scalar.increment(author.dot, total.clone(), by, mark);
                });
            }
            ScoreChange::Free(increments) => {
                for (member, (incarnation, last), total) in increments {
                    if let Some(incarnation) = incarnations.find(*incarnation) {
                        self.change_beside(&mut older, member, seed, &|scalar| {
                            scalar.remove_increments(incarnation, *last, total);
                        });
                    }
                }
            }
            ScoreChange::Fold { member, last, total, seen } => {
                let sums = seen.iter().filter_map(|sum| {
                    Some(SeenSum {
                        incarnation: incarnations.find(sum.incarnation)?,
                        total: sum.total.clone(),
                    })
                });
                let sums: SmallVec<[SeenSum; 1]> = sums.collect();
                if let Some(last) = incarnations.known_dot(*last) {
                    let is_of_site =
                        |dot: Dot| incarnations.are_of_one_site(dot.incarnation(), author.dot.incarnation());
                    self.change_beside(&mut older, member, seed, &|scalar| {
                        scalar.fold(author, (last, total.clone()), &sums, is_of_site);
                    });
                }
            }
        }
    }
}

impl Part for SortedSet {
    type Change<'a> = ScoreChange<'a>;
    type Image<'a> = Vec<(&'a Bytes, Cow<'a, Scalar>)>;

    fn new(_: u64) -> Self {
        Self::default()
    }

    fn apply(&mut self, change: &ScoreChange<'_>, author: &Author<'_>, around: (&Incarnations, u64)) {
        self.apply_growing(change, author, around, 0);
    }

    fn apply_growing(
        &mut self,
        change: &ScoreChange<'_>,
        author: &Author<'_>,
        around: (&Incarnations, u64),
        seed: u64,
    ) {
        self.apply_to(None, change, author, around, seed);
    }

    fn apply_beside(
        &mut self,
        older: (&mut Self, &dyn Fn(Dot) -> bool),
        change: &ScoreChange<'_>,
        author: &Author<'_>,
        around: (&Incarnations, u64),
        seed: u64,
    ) {
        self.apply_to(Some(older), change, author, around, seed);
    }

    fn adds(change: &ScoreChange<'_>) -> bool {
        matches!(change, ScoreChange::Write { .. } | ScoreChange::Increment { .. })
    }

    fn clear(&mut self, author: &Author<'_>, _: &[FieldSum<'_>]) {
        match self {
            Self::Few(block) => block.change_all(|_, scalar| scalar.clear(author, &[])),
            Self::Many(many) => many.clear(author),
        }
    }

    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        match self {
            Self::Few(block) => block.iter().any(|(_, scalar)| scalar.has(test)),
            Self::Many(many) => many.has(test),
        }
    }

    fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool, seed: u64) -> Self {
        let mut older = Self::new(seed);
        self.change_all(|name, scalar| {
            if scalar.has(is_old) {
                let old = scalar.split_off(is_old);
                older.change(name, seed, |known| *known = old);
            }
        });
        older
    }

    fn join(&mut self, other: Self) {
        let many = self.many_mut(0);
        other.iter().for_each(|(name, scalar)| many.change(name, |known| known.join(scalar.into_owned())));
    }

    fn spread(&mut self, seed: u64) {
        self.many_mut(seed);
    }

    fn gather(&mut self) {
        if let Self::Many(many) = self
            && let members = many.scalars(0..u32::MAX).map(|(name, scalar)| (name, scalar.into_owned()))
            && let Some(block) = Block::of(many.table.len(), members)
        {
            *self = Self::Few(block);
        }
    }

    fn is_empty(&self) -> bool {
        match self {
            Self::Few(block) => block.is_empty(),
            Self::Many(many) => many.table.is_empty(),
        }
    }

    fn is_shown(&self) -> bool {
        match self {
            Self::Few(block) => !block.is_empty(),
            Self::Many(many) => many.order.len() > 0,
        }
    }

    fn end(&self) -> usize {
        self.table().map_or(usize::from(!self.is_empty()), Table::end)
    }

    fn size_at(&self, cell: u32) -> usize {
        match self {
            Self::Few(block) if cell == 0 => block.image_size(),
            Self::Few(_) => 0,
            Self::Many(many) => many.size_at(cell),
        }
    }

    fn copied(&self, cells: Range<u32>) -> Self::Image<'_> {
        match self {
            Self::Few(_) => {
                let members = self.iter().filter(|_| cells.contains(&0));
                members.map(|(name, scalar)| (Bytes::new(name), scalar)).collect()
            }
            Self::Many(many) => {
                many.scalars(cells).map(|(name, scalar)| (Bytes::new(name), scalar)).collect()
            }
        }
    }

    fn restore(&mut self, snapshot: Self::Image<'_>, name: &impl Fn(Dot) -> Dot) {
        let many = self.many_mut(0);
        for (member, scalar) in snapshot {
            let mut scalar = scalar.into_owned();
            scalar.rename(name);
            many.change(member, |known| *known = scalar);
        }
    }

    fn encoding(&self, _: &Incarnations) -> &'static str {
        if self.is_small() { "listpack" } else { "skiplist" }
    }

    fn memory(&self, _: &Incarnations, samples: usize) -> usize {
        extrapolate(self.len(), self.range(0..samples).map(|(name, _)| 2 * ENTRY + name.len()))
    }

    #[cfg(test)]
    fn dump(&self, incarnations: &Incarnations) -> String {
        let mut members: Vec<_> =
            self.iter().map(|(name, scalar)| (Bytes::new(name), scalar.dump(incarnations))).collect();
        members.sort_unstable();
        let order: Vec<_> = self.range(0..usize::MAX).collect();
        assert!(order.is_sorted_by(|one, next| one.1 < next.1 || one.1 == next.1 && one.0 < next.0));
        format!("{order:?} {members:?}")
    }
}
