//! The results of requests that were forwarded to a home.
//!
//! A result is a change in the home's frames, so every site learns it. The requesting site gets the reply this way,
//! and a home recognizes a request that it must not run again.

use std::collections::BTreeMap;

use quipu_crdt::ReplicaId;
use serde::{Deserialize, Serialize};

use crate::types::Change;

/// The time for which the results of a site's earlier incarnation are remembered, in milliseconds. A request
/// can outlast its process in a connection or at a site that forwards it, but links end after a few silent seconds.
const KEPT_AFTER_RESTART: u64 = 60_000;

/// The requests that have a result.
#[derive(Default, Serialize, Deserialize)]
pub struct Answers {
    /// The answered requests, by the incarnation that sent them.
    answered: BTreeMap<ReplicaId, Answered>,
    /// New results of this incarnation's requests.
    #[serde(skip)]
    new_results: Vec<(u64, Vec<u8>)>,
}

impl Answers {
    /// Returns true if the request of an incarnation has a result, or the incarnation has reported it as finished.
    pub fn is_answered(&self, incarnation: ReplicaId, number: u64) -> bool {
        self.answered
            .get(&incarnation)
            .is_some_and(|answered| answered.has(number))
    }

    /// Takes the new results of this incarnation's requests, each with its number.
    pub fn take_results(&mut self) -> Vec<(u64, Vec<u8>)> {
        std::mem::take(&mut self.new_results)
    }

    /// Returns a copy without the results that wait for [`Self::take_results`]. They belong to this incarnation only.
    pub(crate) fn without_new(&self) -> Self {
        Self {
            answered: self.answered.clone(),
            new_results: Vec::new(),
        }
    }

    /// Records a [`Change::Result`], and queues its reply if `me` has sent the request. Forgets the results of the
    /// sender's other incarnations after [`KEPT_AFTER_RESTART`]. Returns false for any other change.
    pub(super) fn record(&mut self, change: &Change<'_>, me: ReplicaId, now: u64) -> bool {
        let Change::Result {
            incarnation,
            number,
            before,
            reply,
        } = change
        else {
            return false;
        };

        self.answered.retain(|known, answered| {
            if known.node != incarnation.node || known == incarnation {
                return true;
            }
            let superseded = *answered.superseded.get_or_insert(now);
            now.saturating_sub(superseded) < KEPT_AFTER_RESTART
        });

        let answered = self.answered.entry(*incarnation).or_default();
        answered.superseded = None;
        answered.add(*number, *before);
        if *incarnation == me {
            self.new_results.push((*number, reply.to_vec()));
        }
        true
    }

    pub(super) fn merge(&mut self, other: Self) {
        for (incarnation, theirs) in other.answered {
            let ours = self.answered.entry(incarnation).or_default();
            ours.before = ours.before.max(theirs.before);
            for number in theirs
                .ranges
                .into_iter()
                .flat_map(|(first, last)| first..=last)
            {
                ours.add(number, 0);
            }
        }
    }
}

/// The results of one incarnation's requests.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Answered {
    /// All requests before this number are finished.
    before: u64,
    /// The later request numbers that have a result, as inclusive ranges: the last number by the first. There can be
    /// gaps, because one client may block while others get their results.
    ranges: BTreeMap<u64, u64>,
    /// The time since which only other incarnations of the site have got results.
    #[serde(skip)]
    superseded: Option<u64>,
}

impl Answered {
    fn has(&self, number: u64) -> bool {
        let range = self.ranges.range(..=number).next_back();
        number < self.before || range.is_some_and(|(_, last)| *last >= number)
    }

    /// Records a result for `number`, and that all requests before `before` are finished.
    fn add(&mut self, number: u64, before: u64) {
        self.before = self.before.max(before);
        if !self.has(number) {
            let previous = self
                .ranges
                .range(..number)
                .next_back()
                .filter(|(_, last)| **last + 1 == number);
            let first = previous.map_or(number, |(first, _)| *first);
            let last = self.ranges.remove(&(number + 1)).unwrap_or(number);
            self.ranges.insert(first, last);
        }

        while let Some(range) = self.ranges.first_entry()
            && *range.get() < self.before
        {
            range.remove();
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_bytes::Bytes;

    use super::{Answered, Answers, Change, KEPT_AFTER_RESTART, ReplicaId};

    #[test]
    fn a_request_that_outlasts_its_process_is_recognized_for_a_minute() {
        let [old, new] = [1, 2].map(|number| ReplicaId::new("tokyo".into(), number));
        let mut answers = Answers::default();
        let mut record = |incarnation, number, now| {
            let result = Change::Result {
                incarnation,
                number,
                before: 0,
                reply: Bytes::new(b""),
            };
            answers.record(&result, ReplicaId::new("paris".into(), 1), now);
            [old, new].map(|incarnation| answers.is_answered(incarnation, 1))
        };
        record(old, 1, 0);
        assert_eq!(record(new, 1, 100_000), [true, true]);
        // A late request of the old process does not make the home forget those of the new one.
        assert_eq!(record(old, 2, 101_000), [true, true]);
        assert_eq!(record(new, 2, 102_000), [true, true]);
        assert_eq!(record(new, 3, 102_000 + KEPT_AFTER_RESTART), [false, true]);
    }

    #[test]
    fn results_take_little_memory_while_a_client_waits() {
        let mut results = Answered::default();
        for number in [3, 5, 4, 9, 2].into_iter().chain(10..1000) {
            results.add(number, 1);
        }
        assert_eq!(results.ranges.len(), 2);
        let has =
            |results: &Answered| [0, 1, 2, 5, 6, 8, 9, 999, 1000].map(|number| results.has(number));
        assert_eq!(
            has(&results),
            [true, false, true, true, false, false, true, true, false]
        );
        results.add(6, 8);
        assert_eq!(
            has(&results),
            [true, true, true, true, true, false, true, true, false]
        );
        assert_eq!(results.ranges.len(), 1);
    }
}
