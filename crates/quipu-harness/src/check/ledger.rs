//! Derives from a history what a read must, may and must not show, for types with removal: sets, carts and multi-value
//! registers.
//!
//! A *contribution* is what one operation adds under a key, such as one add of an element or one write of a value. The
//! [`Ledger`] lists every contribution with the operations that removed it.
//!
//! Replies name the contributions that were made and removed ([`super::names`]), so the specification is exact: *a
//! contribution is present if and only if no removal had seen it*. An operation with an unknown outcome may have
//! made its contribution. It may also have removed anything under its key that was made while it could still take
//! effect, or earlier ([`super::incarnations`]).

use std::collections::{BTreeMap, BTreeSet};

use quipu_node::Time;

use super::finals::Anomaly;
use super::incarnations::{EffectSpans, Incarnations};
use super::names::{Intent, Names, Removed, Removes};
use crate::history::Operation;

/// The kind of failure for a removal that kept something which its node knew about.
pub(crate) const INCOMPLETE_REMOVAL: &str = "a removal or replacement was incomplete";

/// Minimum number of missing additions that makes a run inconclusive. Fewer may be a coincidence, because a removal
/// can take effect after its client has given up.
const MIN_OVERDUE: usize = 3;

/// The contributions of a history by key.
pub(crate) struct Ledger<'a, K> {
    history: &'a [Operation],
    keys: BTreeMap<K, Vec<Contribution>>,
    /// The contributions that each operation removed, as far as they are named.
    pub(crate) removals: BTreeMap<usize, Removed>,
    /// Replies that cannot be true.
    pub(crate) anomalies: Vec<Anomaly>,
}

/// A contribution that an operation made or may have made.
pub(crate) struct Contribution {
    /// The index of that operation in the history.
    pub(crate) op: usize,
    /// The acknowledged operations that removed it.
    removed_by: Vec<usize>,
    /// The earliest invocation among the operations that may have removed the contribution, but have not confirmed it.
    maybe_removed_at: Option<Time>,
    /// True if there are such operations, and all their clients had timed out before the contribution was made.
    is_overdue: bool,
}

/// The expected presence of a contribution in a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    /// It must be shown.
    Required,
    /// It may be shown.
    Optional,
    /// It must not be shown.
    Forbidden,
}

/// The point from which contributions are checked.
#[derive(Clone, Copy)]
pub(crate) enum View<'a> {
    /// The end of the run, when every change has reached every node.
    End,
    /// An operation at some node, which must reflect what the node itself acknowledged before.
    At(&'a Operation),
}

impl<'a, K: Ord + Clone> Ledger<'a, K> {
    /// Builds the ledger of a history. `intent_of` returns what an operation adds and removes, if anything. `shows`
    /// returns whether a read shows something under a key.
    pub(crate) fn new(
        incarnations: &Incarnations,
        history: &'a [Operation],
        intent_of: impl Fn(usize, &'a Operation) -> Option<Intent<K>>,
        shows: impl Fn(&Operation, &K) -> bool,
    ) -> Self {
        let took_effect = history
            .iter()
            .enumerate()
            .filter(|(_, op)| incarnations.last_effect(op).is_some());
        let intents: BTreeMap<usize, Intent<K>> = took_effect
            .filter_map(|(index, op)| Some((index, intent_of(index, op)?)))
            .collect();

        let mut names = Names::new(history, &intents);
        let anomalies = std::mem::take(&mut names.anomalies);
        let removals = intents
            .iter()
            .filter(|(_, intent)| !matches!(intent.removes, Removes::Merged(_)))
            .map(|(op, _)| (*op, names.removed_by(*op)))
            .collect();

        let mut ledger = Self {
            history,
            keys: contributions_by_key(incarnations, history, &intents, &removals),
            removals,
            anomalies,
        };
        let incomplete = ledger.find_incomplete_removals(incarnations, &intents, shows);
        ledger.anomalies.extend(incomplete);
        ledger
    }

    /// All keys with their contributions.
    pub(crate) fn keys(&self) -> impl Iterator<Item = (&K, &[Contribution])> {
        self.keys.iter().map(|(key, made)| (key, made.as_slice()))
    }

    /// True if the final reads must show something under the key. Panics if nothing was contributed under it.
    pub(crate) fn must_end_with(&self, key: &K) -> bool {
        self.keys[key]
            .iter()
            .any(|made| self.presence(made, View::End) == Presence::Required)
    }

    /// Returns a reason if correct final reads prove little: many additions are missing, and only removals whose
    /// clients had already timed out can explain that.
    pub(crate) fn inconclusive_reason(
        &self,
        shows: impl Fn(&Operation, &K) -> bool,
    ) -> Option<String> {
        let read = self.history.iter().find(|op| op.is_final && op.is_ok())?;
        let is_overdue = |made: &&Contribution| {
            made.removed_by.is_empty() && made.is_overdue && self.history[made.op].is_ok()
        };
        let missing = self
            .keys()
            .filter(|(key, _)| !shows(read, key))
            .flat_map(|(_, made)| made);
        let count = missing.filter(is_overdue).count();
        if count < MIN_OVERDUE {
            return None;
        }
        Some(format!(
            "inconclusive: {count} acknowledged additions are missing; only removals whose clients had already given \
         up can have removed them"
        ))
    }

    /// True if something was contributed under the key, or may have been.
    pub(crate) fn contains_key(&self, key: &K) -> bool {
        self.keys.contains_key(key)
    }

    /// The contributions under a key, in the order of the history.
    pub(crate) fn contributions(&self, key: &K) -> &[Contribution] {
        self.keys.get(key).map_or(&[], Vec::as_slice)
    }

    /// True if something under the key may be shown.
    pub(crate) fn may_show(&self, key: &K, view: View<'_>) -> bool {
        self.showable(key, view).next().is_some()
    }

    /// The contributions under the key that may be shown. The latest come first, because most earlier ones are removed.
    fn showable(&self, key: &K, view: View<'_>) -> impl Iterator<Item = &Contribution> {
        let all = self.contributions(key);
        let begun = match view {
            View::End => all.len(),
            View::At(here) => {
                all.partition_point(|made| self.history[made.op].invoked <= here.completed)
            }
        };
        all[..begun]
            .iter()
            .rev()
            .filter(move |made| self.presence(made, view) != Presence::Forbidden)
    }

    /// The expected presence of a contribution, seen from `view`.
    pub(crate) fn presence(&self, made: &Contribution, view: View<'_>) -> Presence {
        let by = &self.history[made.op];
        let mut removers = made.removed_by.iter().map(|op| &self.history[*op]);
        match view {
            View::End if !made.removed_by.is_empty() => Presence::Forbidden,
            View::End if by.is_ok() && made.maybe_removed_at.is_none() => Presence::Required,
            View::End => Presence::Optional,
            View::At(here) => {
                let precedes = |op: &Operation| is_completed_at_same_node(op, here);
                if by.invoked > here.completed || removers.any(precedes) {
                    Presence::Forbidden
                } else if by.is_ok() && precedes(by) && self.is_untouched(made, here.completed) {
                    Presence::Required
                } else {
                    Presence::Optional
                }
            }
        }
    }

    /// True if no operation invoked until `by` can have removed the contribution.
    fn is_untouched(&self, made: &Contribution, by: Time) -> bool {
        self.is_untouched_by_others(usize::MAX, made, by)
    }

    /// True if no operation invoked until `by`, other than `op`, can have removed the contribution.
    pub(crate) fn is_untouched_by_others(&self, op: usize, made: &Contribution, by: Time) -> bool {
        let others = made.removed_by.iter().filter(|remover| **remover != op);
        others
            .map(|remover| self.history[*remover].invoked)
            .chain(made.maybe_removed_at)
            .all(|invoked| invoked > by)
    }

    /// Finds acknowledged removals that failed to remove a contribution which their node had acknowledged or shown
    /// before.
    fn find_incomplete_removals(
        &self,
        incarnations: &Incarnations,
        intents: &BTreeMap<usize, Intent<K>>,
        shows: impl Fn(&Operation, &K) -> bool,
    ) -> Vec<Anomaly> {
        let reads = incarnations.last_reads(self.history);
        let mut survivors = SurvivorCursor::new(self);
        let mut anomalies = Vec::new();
        for (index, intent) in intents
            .iter()
            .filter(|(index, _)| self.history[**index].is_ok())
        {
            let op = &self.history[*index];
            survivors.advance(*index);
            let reached = match &intent.removes {
                Removes::Under(own) => survivors.keys.range::<K, _>(own..=own),
                Removes::Everything => survivors.keys.range::<K, _>(..),
                Removes::Merged(_) | Removes::These(_) => continue,
            };

            let read = reads[*index].map(|read| &self.history[read]);
            let remembers = |made: &Contribution| {
                incarnations.is_same_incarnation(
                    op.node,
                    self.history[made.op].completed,
                    op.completed,
                )
            };

            for (key, made) in reached {
                let had = if made
                    .iter()
                    .any(|made| self.must_show(made, op) && remembers(made))
                {
                    "acknowledged"
                } else if read.is_some_and(|read| {
                    shows(read, key) && self.is_unchanged_since_read(key, read, op)
                }) {
                    "shown"
                } else {
                    continue;
                };
                let text = format!(
                    "n{} acknowledged \"{}\", but its list `removed` lacks a change that it had {had} before",
                    op.node, op.action
                );
                anomalies.push(Anomaly {
                    kind: INCOMPLETE_REMOVAL,
                    text,
                });
                break;
            }
        }
        anomalies
    }

    /// True if a read or another operation must reflect the contribution.
    fn must_show(&self, made: &Contribution, op: &Operation) -> bool {
        self.presence(made, View::At(op)) == Presence::Required
    }

    /// True if `read` may have shown contributions under the key, and none of them can have been removed before `op`
    /// ended.
    fn is_unchanged_since_read(&self, key: &K, read: &Operation, op: &Operation) -> bool {
        let mut shown = self.showable(key, View::At(read)).peekable();
        shown.peek().is_some() && shown.all(|made| self.is_untouched(made, op.completed))
    }
}

/// A cursor over the history. At each operation, it holds the *survivors*: the earlier contributions that cannot have
/// been removed yet.
pub(crate) struct SurvivorCursor<'l, 'a, K> {
    ledger: &'l Ledger<'a, K>,
    /// The contributions of later operations, in descending order.
    upcoming: Vec<(&'l K, &'l Contribution)>,
    keys: BTreeMap<&'l K, Vec<&'l Contribution>>,
    /// The times from which a key may have lost a survivor.
    removals: BTreeSet<(Time, &'l K)>,
}

impl<'l, 'a, K: Ord + Clone> SurvivorCursor<'l, 'a, K> {
    pub(crate) fn new(ledger: &'l Ledger<'a, K>) -> Self {
        let all = ledger
            .keys
            .iter()
            .flat_map(|(key, made)| made.iter().map(move |made| (key, made)));
        let mut upcoming: Vec<_> = all.collect();
        upcoming.sort_by_key(|(_, made)| std::cmp::Reverse(made.op));
        Self {
            ledger,
            upcoming,
            keys: BTreeMap::new(),
            removals: BTreeSet::new(),
        }
    }

    /// Advances to a later operation.
    pub(crate) fn advance(&mut self, op: usize) {
        let history = self.ledger.history;
        while let Some((key, made)) = self.upcoming.pop_if(|(_, made)| made.op < op) {
            self.keys.entry(key).or_default().push(made);
            let removals = made.removed_by.iter().map(|op| history[*op].invoked);
            let first = removals.chain(made.maybe_removed_at).min();
            self.removals.extend(first.map(|at| (at, key)));
        }

        let now = history[op].invoked;
        while let Some(&(_, key)) = self.removals.first().filter(|(at, _)| *at <= now) {
            self.removals.pop_first();
            let survivors = self.keys.entry(key).or_default();
            survivors.retain(|made| self.ledger.is_untouched(made, now));
            if survivors.is_empty() {
                self.keys.remove(key);
            }
        }
    }

    /// True if the operation last advanced to must show something under the key.
    pub(crate) fn must_show(&self, op: &Operation, key: &K) -> bool {
        self.keys
            .get(key)
            .is_some_and(|survivors| survivors.iter().any(|made| self.ledger.must_show(made, op)))
    }
}

/// A cursor over one node's reads. At each read, it holds the contributions that the node may show. Contributions that
/// the node itself has removed are dropped, so later reads need not check them again.
pub(crate) struct VisibilityCursor<'l, 'a, K> {
    ledger: &'l Ledger<'a, K>,
    /// For each key, the contributions made so far and not removed, and the later ones.
    keys: Vec<(&'l K, Vec<&'l Contribution>, &'l [Contribution])>,
}

impl<'l, 'a, K: Ord + Clone> VisibilityCursor<'l, 'a, K> {
    pub(crate) fn new(ledger: &'l Ledger<'a, K>) -> Self {
        Self {
            ledger,
            keys: ledger
                .keys()
                .map(|(key, made)| (key, Vec::new(), made))
                .collect(),
        }
    }

    /// Advances to a later read.
    ///
    /// A contribution that is optional for this read and all later ones goes to `settle` instead, once. Most do, because a
    /// node need never learn of another node's removal.
    pub(crate) fn advance(
        &mut self,
        read: &Operation,
        mut settle: impl FnMut(&'l K, &'l Contribution),
    ) {
        let history = self.ledger.history;
        for (key, present, later) in &mut self.keys {
            let begun = later.partition_point(|made| history[made.op].invoked <= read.completed);
            let (new, rest) = later.split_at(begun);
            *later = rest;
            present.extend(new);
            present.retain(|made| {
                !made
                    .removed_by
                    .iter()
                    .any(|op| is_completed_at_same_node(&history[*op], read))
            });

            let is_settled = |made: &mut &Contribution| {
                history[made.op].invoked <= read.invoked
                    && !self.ledger.is_untouched(made, read.invoked)
                    && made
                        .removed_by
                        .iter()
                        .all(|op| history[*op].node != read.node)
            };
            for made in present.extract_if(.., is_settled) {
                settle(key, made);
            }
        }
    }

    /// All keys, with the unsettled contributions that the current read may show.
    pub(crate) fn keys(
        &self,
    ) -> impl Iterator<Item = (&'l K, impl Iterator<Item = &'l Contribution>)> {
        self.keys
            .iter()
            .map(|(key, present, _)| (*key, present.iter().copied()))
    }
}

/// True if `op` ran at the same node as `here`, and completed before `here` began.
fn is_completed_at_same_node(op: &Operation, here: &Operation) -> bool {
    op.node == here.node && op.completed < here.invoked
}

/// The time spans of the operations that may have removed something, by key; `None` stands for all keys.
type Spans<'k, K> = BTreeMap<Option<&'k K>, Vec<(Time, Time)>>;

/// Collects the contributions, and the operations that removed each of them or may have.
fn contributions_by_key<K: Ord + Clone>(
    incarnations: &Incarnations,
    history: &[Operation],
    intents: &BTreeMap<usize, Intent<K>>,
    removals: &BTreeMap<usize, Removed>,
) -> BTreeMap<K, Vec<Contribution>> {
    let mut removed_by: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    // Both maps hold the time spans of removals whose effect is unknown. A span in `effects` ends at the last time at
    // which the removal can have taken effect; a span in `waits` ends when its client timed out.
    let mut effects: Spans<'_, K> = BTreeMap::new();
    let mut waits: Spans<'_, K> = BTreeMap::new();
    let mut maybe_removed_by_name: BTreeMap<usize, Time> = BTreeMap::new();

    for (index, Intent { removes, .. }) in intents {
        let op = &history[*index];
        let key = match removes {
            Removes::Merged(_) => continue,
            Removes::Under(key) => Some(key),
            Removes::Everything | Removes::These(_) => None,
        };
        let removal = &removals[index];
        if op.is_ok() {
            removal
                .ops
                .iter()
                .for_each(|part| removed_by.entry(*part).or_default().push(*index));
            if removal.unknown {
                effects
                    .entry(key)
                    .or_default()
                    .push((op.invoked, op.completed));
                waits
                    .entry(key)
                    .or_default()
                    .push((op.invoked, op.completed));
            }
        } else if let Removes::These(_) = removes {
            for part in &removal.ops {
                maybe_removed_by_name.entry(*part).or_insert(op.invoked);
            }
        } else if let Some(last) = incarnations.last_effect(op) {
            effects.entry(key).or_default().push((op.invoked, last));
            waits
                .entry(key)
                .or_default()
                .push((op.invoked, op.completed));
        }
    }

    let [effects, waits] = [effects, waits].map(|by_key| {
        let by_key = by_key
            .into_iter()
            .map(|(key, spans)| (key, spans.into_iter().collect()));
        by_key.collect::<BTreeMap<Option<&K>, EffectSpans>>()
    });

    let mut keys: BTreeMap<K, Vec<Contribution>> = BTreeMap::new();
    for (index, intent) in intents {
        let op = &history[*index];
        let Some(key) = &intent.makes else {
            continue;
        };
        if !may_have_contributed(op) {
            continue;
        }

        let first = |by_key: &BTreeMap<Option<&K>, EffectSpans>| {
            let about = |key: Option<&K>| {
                by_key
                    .get(&key)
                    .and_then(|effects| effects.earliest_invocation(op.invoked))
            };
            [
                about(Some(key)),
                about(None),
                maybe_removed_by_name.get(index).copied(),
            ]
            .into_iter()
            .flatten()
            .min()
        };
        let maybe_removed_at = first(&effects);
        keys.entry(key.clone()).or_default().push(Contribution {
            op: *index,
            removed_by: removed_by.remove(index).unwrap_or_default(),
            maybe_removed_at,
            is_overdue: maybe_removed_at.is_some() && first(&waits).is_none(),
        });
    }
    keys
}

/// False only if the reply lists changes, but no new one.
fn may_have_contributed(op: &Operation) -> bool {
    op.change().is_none_or(|change| !change.added.is_empty())
}
