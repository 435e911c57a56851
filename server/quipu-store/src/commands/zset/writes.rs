//! Writing sorted sets.
//!
//! A change that replaces or removes members does not list the increments of other incarnations in them. If there
//! are any, a preceding [`ScoreChange::Free`] removes them. The removal of a large set has a [`Change::ClearMaps`] instead.

use quipu_rdb::Value;
use serde_bytes::Bytes;

use crate::keyspace::{Content, View};
use crate::number::Number;
use crate::store::{FoldedSum, Portable, Store};
use crate::types::string::Rule;
use crate::types::zset::{ScoreChange, SortedSet};
use crate::types::{AnyChange, Change, as_bytes};

/// Writes scores. Writing an unchanged score again protects its member from concurrent removals, but wakes
/// no watcher. `rule` is the option of `ZADD`, such as `GT`, by which concurrent scores merge.
pub(crate) fn write_scores(store: &mut Store, key: &[u8], rule: Rule, scores: &[(&[u8], f64)]) {
    let set = if store.is_observed() {
        store.get(key)
    } else {
        None
    };
    let set = set.and_then(Content::part::<SortedSet>);
    let is_unchanged = set.is_some_and(|set| {
        scores
            .iter()
            .all(|(member, score)| set.score(member) == Some(*score))
    });

    remove_foreign_increments(store, key, scores.iter().map(|(member, _)| *member));
    // Adding 0.0 turns -0.0 into 0.0. Redis does not show the sign of a zero in small sets.
    let scores = scores
        .iter()
        .map(|(member, score)| (Bytes::new(member), *score + 0.0))
        .collect();
    let time = store.now();
    store.change_silently(&part(key, ScoreChange::Write { time, rule, scores }));
    if !is_unchanged {
        store.notify(key);
    }
}

pub(crate) fn remove_scores(store: &mut Store, key: &[u8], members: &[&[u8]]) {
    if members.is_empty() {
        return;
    }
    remove_foreign_increments(store, key, members.iter().copied());
    store.change(&part(key, ScoreChange::Remove(as_bytes(members))));
}

/// Adds `by` to a member's score. May first write a change that folds the sums of the site's earlier incarnations.
pub(crate) fn increment_score(store: &mut Store, key: &[u8], member: &[u8], by: Number) {
    fold_score(store, key, member);

    let content = store.keys.content(key);
    let total = content.and_then(|content| {
        let increments = content
            .part::<SortedSet>()?
            .increments_of(member, store.me())?;
        let mark = content
            .object()
            .map_or(0, |object| object.expiries.mark_of(store.me()));
        // After a mark, the key has expired in between, so the increment begins a new sum.
        (increments.last.number() > mark).then(|| increments.total.plus(&by))
    });
    let total = total.unwrap_or_else(|| by.clone());

    let member = Bytes::new(member);
    store.change(&part(key, ScoreChange::Increment { member, total, by }));
}

fn part<'a>(key: &'a [u8], change: ScoreChange<'a>) -> Change<'a> {
    Change::Part {
        key: Bytes::new(key),
        change: AnyChange::SortedSet(change),
    }
}

/// Prepares a score's increment: folds the increments of earlier incarnations, if there are several sums.
fn fold_score(store: &mut Store, key: &[u8], member: &[u8]) {
    if !store.sums().can_fold() {
        return;
    }

    let content = store.keys.get(key, store.now());
    let content =
        content.filter(|content| content.object().is_none_or(|all| all.expired.is_none()));
    let set = content
        .and_then(Content::part::<SortedSet>)
        .filter(|set| set.has_several_sums(member, |of| store.sums().is_earlier(of)));
    let scalar = set.and_then(|set| set.scalar(member));

    if let Some(FoldedSum { last, total, seen }) =
        scalar.and_then(|scalar| store.sums().folded(&scalar))
    {
        let change = ScoreChange::Fold {
            member: Bytes::new(member),
            last,
            total,
            seen,
        };
        store.change(&part(key, change));
    }
}

/// Writes a change that removes the increments of other incarnations in these members, if there are any.
fn remove_foreign_increments<'a>(
    store: &mut Store,
    key: &[u8],
    members: impl Iterator<Item = &'a [u8]>,
) {
    let Some(content) = store.keys.content(key) else {
        return;
    };
    if matches!(content.view, View::SortedSet(set) if !set.may_have_increments()) {
        return;
    }

    let increments = store
        .sums()
        .in_members(content, members.map(|member| -> &[u8] { member }));
    store.free_scores(key, &increments);
}

impl Portable for SortedSet {
    fn copy_to(&self, store: &mut Store, key: &[u8]) {
        let scores: Vec<_> = self.range(0..usize::MAX).collect();
        write_scores(store, key, Rule::Set, &scores);
    }

    fn write_dump(store: &mut Store, key: &[u8], value: &Value) -> Option<()> {
        let Value::SortedSet(members, scores) = value else {
            return None;
        };
        let scores: Vec<_> = members.iter().zip(scores.iter().copied()).collect();
        write_scores(store, key, Rule::Set, &scores);
        Some(())
    }
}
