//! Writing sorted sets.
//!
//! A change that replaces or removes members does not list the increments of other incarnations in them. A change before it removes these
//! increments, if there are any.

use std::borrow::Cow;

use serde_bytes::Bytes;

use super::{ScoreChange, SortedSet};
use crate::causal::Dot;
use crate::keyspace::Content;
use crate::number::Number;
use crate::store::expiry::OwnedIncrements;
use crate::store::{Store, note_watched};
use crate::types::AnyChange;
use crate::types::change::Change;
use crate::types::string::{Rule, Scalar};

impl Store {
    /// Writes scores. Writing the same ones again protects the members from concurrent removals, and is no change for clients
    /// that watch the key.
    pub(crate) fn write_scores(&mut self, key: &[u8], rule: Rule, scores: &[(&[u8], f64)]) {
        let set = if self.watched.is_empty() { None } else { self.get(key) };
        let set = set.and_then(Content::part::<SortedSet>);
        let are_known =
            set.is_some_and(|set| scores.iter().all(|(member, score)| set.score(member) == Some(*score)));
        self.free_members(key, scores.iter().map(|(member, _)| *member));
        // Redis does not show the sign of a zero in small sets.
        let scores = scores.iter().map(|(member, score)| (Bytes::new(member), *score + 0.0)).collect();
        self.make(&part(key, ScoreChange::Write { time: self.now, rule, scores }));
        if !are_known {
            note_watched(&mut self.watched, key);
        }
    }

    /// Removes members from a sorted set.
    pub(crate) fn remove_scores(&mut self, key: &[u8], members: &[&[u8]]) {
        self.free_members(key, members.iter().copied());
        let members = members.iter().map(|member| Bytes::new(member)).collect();
        self.change(&part(key, ScoreChange::Remove(members)));
    }

    /// Adds to a score.
    pub(crate) fn increment_score(&mut self, key: &[u8], member: &[u8], by: Number) {
        self.fold_score(key, member);
        let content = self.keys.content(key);
        let total = content.and_then(|content| {
            let increments = content.part::<SortedSet>()?.increments_of(member, self.me)?;
            let mark = content.object().map_or(0, |object| object.expiries.mark_of(self.me));
            (increments.last.number() > mark).then(|| increments.total.plus(&by))
        });
        let total = total.unwrap_or_else(|| by.clone());
        self.change(&part(key, ScoreChange::Increment { member: Bytes::new(member), total, by }));
    }

    /// Removes the increments of other incarnations in some members.
    fn free_members<'a>(&mut self, key: &[u8], members: impl Iterator<Item = &'a [u8]>) {
        let Some(content) = self.keys.content(key) else { return };
        let named =
            members.flat_map(|member| sets(content).filter_map(move |set| set.incremented_at(member)));
        let increments = self.increments_of_scores(named, |_| true);
        self.free_increments(key, &increments);
    }

    /// Removes the increments of other incarnations in all members of a sorted set, before the whole key is removed.
    pub(crate) fn free_scores(&mut self, key: &[u8]) {
        let Some(content) = self.keys.content(key) else { return };
        let increments = self.increments_in_scores(content, |_| true);
        self.free_increments(key, &increments);
    }

    /// Returns the increments of other incarnations in members, if `test` is true for the last one.
    fn increments_of_scores<'a>(
        &self,
        members: impl Iterator<Item = (&'a [u8], Cow<'a, Scalar>)>,
        test: impl Fn(Dot) -> bool,
    ) -> OwnedIncrements {
        let mut increments = Vec::new();
        for (member, scalar) in members {
            for (last, total) in scalar.increments_with(self.me, &test) {
                increments.push((
                    Some(member.to_vec()),
                    (self.incarnations.id(last.incarnation()), last.number()),
                    total,
                ));
            }
        }
        increments
    }

    /// Does the same for all members under a key.
    pub(crate) fn increments_in_scores(
        &self,
        content: Content<'_>,
        test: impl Fn(Dot) -> bool,
    ) -> OwnedIncrements {
        self.increments_of_scores(sets(content).flat_map(SortedSet::incremented), test)
    }

    pub(crate) fn free_increments(&mut self, key: &[u8], increments: &OwnedIncrements) {
        let increments = increments.iter().map(|(member, last, total)| {
            (Bytes::new(member.as_deref().unwrap_or_default()), *last, total.clone())
        });
        let increments: Vec<_> = increments.collect();
        if !increments.is_empty() {
            self.make(&part(key, ScoreChange::Free(increments)));
        }
    }
}

fn part<'a>(key: &'a [u8], change: ScoreChange<'a>) -> Change<'a> {
    Change::Part { key: Bytes::new(key), change: AnyChange::SortedSet(change) }
}

/// Returns the sorted set of a key, and the one that is set aside.
fn sets(content: Content<'_>) -> impl Iterator<Item = &SortedSet> {
    let expired = content.object().and_then(|object| object.expired.as_ref());
    content.part().into_iter().chain(expired.and_then(|expired| expired.content.part()))
}
