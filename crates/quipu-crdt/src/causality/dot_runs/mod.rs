//! Live dots and their values, in runs: consecutive dots of one replica with the same value are one entry.
//!
//! A map stores the key of each live dot here, so that a join visits only the keys that change. A resettable
//! counter stores its steps here.
//!
//! *Cost* for n runs: a look-up or a change takes O(log n) and the runs concerned. A run takes 16 bytes and
//! its value, the first one of a replica 56 more.

use crate::causality::runs::Runs;
use crate::small_map::SmallMap;
use crate::{CausalContext, ReplicaId};

/// The changes of one replica from a first to a last number, both included.
pub(crate) type Span = (ReplicaId, u64, u64);

/// Dots and their values. Equal contents have one representation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct DotRuns<V> {
    /// The *row* of each replica: its runs. No row is empty.
    rows: SmallMap<ReplicaId, Runs<V>>,
}

impl<V: Clone + PartialEq> DotRuns<V> {
    /// Sets the value of all dots of a span.
    pub(crate) fn insert(&mut self, (replica, first, last): Span, value: V) {
        self.rows.or_default(replica).insert(first, last, value);
    }

    /// Like [`DotRuns::insert`], but returns false and changes nothing if one of the dots already has a
    /// value.
    #[cfg(feature = "serde")]
    pub(crate) fn insert_new(&mut self, (replica, first, last): Span, value: V) -> bool {
        let is_free = self
            .row(replica)
            .is_none_or(|runs| runs.overlapping(first, last).next().is_none());
        if is_free {
            self.insert((replica, first, last), value);
        }
        is_free
    }

    /// Removes the dots of a span.
    pub(crate) fn remove(&mut self, (replica, first, last): Span) {
        if let Some(runs) = self.rows.get_mut(&replica) {
            runs.remove(first, last);
            if runs.is_empty() {
                self.rows.remove(&replica);
            }
        }
    }
}

impl<V> DotRuns<V> {
    pub(crate) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// The runs of each replica, in the order of replicas.
    pub(crate) fn rows(&self) -> impl DoubleEndedIterator<Item = (ReplicaId, &Runs<V>)> {
        self.rows.iter().map(|(replica, runs)| (*replica, runs))
    }

    /// The runs of one replica, if it has any.
    pub(crate) fn row(&self, replica: ReplicaId) -> Option<&Runs<V>> {
        self.rows.get(&replica)
    }

    /// All runs with their values, in the order of dots.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Span, &V)> {
        self.rows()
            .flat_map(|(replica, runs)| with_replica(replica, runs.iter()))
    }

    /// All dots.
    pub(crate) fn dots(&self) -> CausalContext {
        CausalContext::of_spans(self.iter().map(|(span, _)| span))
    }

    /// The smallest dot, if there is one.
    pub(crate) fn first_dot(&self) -> CausalContext {
        let run = self.iter().next();
        CausalContext::of_spans(run.map(|((replica, first, _), _)| (replica, first, first)))
    }

    /// The parts of runs whose dots are in `context`.
    pub(crate) fn within(&self, context: &CausalContext) -> impl Iterator<Item = (Span, &V)> {
        // Iterate over the side with fewer replicas. Only one of `here` and `there` has items; chaining them
        // gives both cases one iterator type.
        let is_shorter = self.rows.len() < context.rows().len();

        let here = is_shorter.then(|| self.rows()).into_iter().flatten();
        let here =
            here.filter_map(|(replica, runs)| Some((replica, runs, context.seen_of(replica)?)));

        let there = (!is_shorter).then(|| context.rows()).into_iter().flatten();
        let there = there.filter_map(|(replica, seen)| Some((replica, self.row(replica)?, seen)));

        here.chain(there)
            .flat_map(|(replica, runs, seen)| with_replica(replica, runs.within(seen)))
    }

    /// The parts of runs whose dots are in `context` and not in `other`.
    pub(crate) fn within_but_not_in(
        &self,
        context: &CausalContext,
        other: &Self,
    ) -> impl Iterator<Item = (Span, &V)> {
        self.within(context)
            .flat_map(|((replica, first, last), value)| {
                let lacking = gaps_in(other.row(replica), first, last);
                lacking.map(move |(first, last)| ((replica, first, last), value))
            })
    }

    /// The parts of runs whose dots are not in `context`.
    pub(crate) fn outside(&self, context: &CausalContext) -> impl Iterator<Item = (Span, &V)> {
        self.iter().flat_map(|((replica, first, last), value)| {
            let unseen = gaps_in(context.seen_of(replica), first, last);
            unseen.map(move |(first, last)| ((replica, first, last), value))
        })
    }
}

/// Turns the runs of one replica into spans.
fn with_replica<'a, V: 'a>(
    replica: ReplicaId,
    runs: impl Iterator<Item = (u64, u64, &'a V)>,
) -> impl Iterator<Item = (Span, &'a V)> {
    runs.map(move |(first, last, value)| ((replica, first, last), value))
}

/// The ranges within `first..=last` that are in none of the runs. Without runs, this is the whole range.
fn gaps_in<V>(runs: Option<&Runs<V>>, first: u64, last: u64) -> impl Iterator<Item = (u64, u64)> {
    let all = runs.is_none().then_some((first, last));
    runs.into_iter()
        .flat_map(move |runs| runs.gaps(first, last))
        .chain(all)
}

impl<V> Default for DotRuns<V> {
    fn default() -> Self {
        Self {
            rows: SmallMap::default(),
        }
    }
}

#[cfg(test)]
mod tests;
