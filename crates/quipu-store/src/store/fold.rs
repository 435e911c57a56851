//! Folds the increments of a site's earlier incarnations, so that restarts do not make counters grow.

use quipu_crdt::{ReplicaId, VersionVector};
use serde_bytes::Bytes;
use smallvec::SmallVec;

use super::Store;
use crate::causal::Dot;
use crate::keyspace::Content;
use crate::number::Number;
use crate::types::change::SeenSum;
use crate::types::string::Scalar;
use crate::types::zset::ScoreChange;
use crate::types::{AnyChange, Change, Ids, SortedSet, Target};

/// The sum of several ended incarnations.
struct Folded {
    last: (ReplicaId, u64),
    total: Number,
    seen: Vec<SeenSum<ReplicaId>>,
}

impl Store {
    /// Lets this site fold increments of its earlier incarnations, so that restarts do not make counters grow. Every member must have
    /// all changes of `known_by_all`, and this store must have had everything that the members had by then.
    pub fn fold_earlier_incarnations(&mut self, known_by_all: &VersionVector) {
        self.known_by_all = self.incarnations.ids().iter().map(|id| known_by_all.of(*id)).collect();
    }

    /// Prepares for an increment of a counter: folds the increments of earlier incarnations, if there are several parts.
    pub(crate) fn fold(&mut self, at: Target<'_>) {
        self.before_change(at.key);
        let scalar = match self.keys.content(at.key) {
            None | Some(Content::Tallies([_])) => return,
            // What has expired is not worth it.
            Some(content) if content.expiry() <= self.now => return,
            Some(Content::Object(object)) if object.expired.is_some() => return,
            // The sum would hide which increments it contains.
            Some(Content::Object(object)) if object.ids().is_some_and(Ids::excludes) => return,
            Some(Content::Hash(fields)) if at.field.is_some_and(|field| !fields.has_several_sums(field)) => {
                return;
            }
            Some(content) => content.counter_at(&at),
        };
        if let Some(Folded { last, total, seen }) = scalar.and_then(|scalar| self.folded(&scalar)) {
            let seen = seen.into_iter().map(|sum| (None, sum)).collect();
            self.change(&Change::Fold { at, last, total, seen });
        }
    }

    /// Does the same for a member of a sorted set.
    pub(crate) fn fold_score(&mut self, key: &[u8], member: &[u8]) {
        if self.known_by_all.is_empty() {
            return;
        }
        let content = self.keys.get(key, self.now);
        let content = content.filter(|content| content.object().is_none_or(|all| all.expired.is_none()));
        let set = content.and_then(Content::part::<SortedSet>).filter(|set| set.has_several_sums(member));
        let scalar = set.and_then(|set| set.scalar(member));
        if let Some(Folded { last, total, seen }) = scalar.and_then(|scalar| self.folded(&scalar)) {
            let change = ScoreChange::Fold { member: Bytes::new(member), last, total, seen };
            self.change(&Change::Part { key: Bytes::new(key), change: AnyChange::SortedSet(change) });
        }
    }

    /// Returns the sum that can replace several parts of a counter.
    fn folded(&self, scalar: &Scalar) -> Option<Folded> {
        let is_foldable = |dot: Dot| {
            let incarnation = dot.incarnation();
            incarnation != self.me
                && self.incarnations.are_of_one_site(incarnation, self.me)
                && self
                    .known_by_all
                    .get(usize::from(incarnation))
                    .is_some_and(|number| dot.number() <= *number)
                && self.incarnations.is_inherited(dot)
        };
        let parts: SmallVec<[(Dot, Number); 4]> =
            scalar.parts().filter(|(last, _)| is_foldable(*last)).collect();
        let is_latest = |dot: Dot| {
            let mut others = parts.iter().map(|(other, _)| other.incarnation());
            others.all(|other| {
                other == dot.incarnation() || self.incarnations.seen_of(dot.incarnation(), other) > 0
            })
        };
        let latest = parts.iter().map(|(last, _)| *last).filter(|last| is_latest(*last));
        let last = latest.max_by_key(|last| last.number()).filter(|_| parts.len() > 1)?;
        let total = parts.iter().fold(Number::ZERO, |sum, (_, part)| sum.plus(part)).fitted(self.format);
        let increments = parts.iter().filter_map(|(last, _)| {
            scalar.increments_of(last.incarnation()).filter(|increments| increments.last == *last)
        });
        let sums = increments.map(|increments| SeenSum {
            incarnation: increments.last.incarnation(),
            total: increments.total.clone(),
        });
        let seen = sums.map(|sum| self.named(sum)).collect();
        Some(Folded { last: (self.incarnations.id(last.incarnation()), last.number()), total, seen })
    }
}
