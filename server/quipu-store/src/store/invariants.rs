//! The invariants of a store. Checking them reads all keys, so only tests and the simulator do it.

use super::Store;
use super::sums::{cells_with_sums, has_sums_of_others};
use crate::causal::Incarnation;
use crate::keyspace::Content;
use crate::types::{Fields, SortedSet};

impl Store {
    /// Checks the counts and indexes of the keys, the sums of all counters, the tombstones and the recent frames.
    ///
    /// # Panics
    /// One of them is inconsistent.
    pub fn assert_invariants(&self) {
        self.keys.assert_invariants();
        for (_, content) in self.keys.iter() {
            assert_sums(content);
        }

        assert!(
            self.tombstones.are_valid(),
            "a merge would overlook tombstones"
        );
        assert!(
            (self.recent.frames()).all(|frame| self.knows_change((frame.incarnation, frame.last))),
            "a flush would reapply a frame that was never applied"
        );
    }
}

/// Checks the counters of a key, and the summaries by which a removal decides what to list.
fn assert_sums(content: Content<'_>) {
    let mut authors: Vec<Incarnation> = Vec::new();
    for half in content.with_expired() {
        half.scalar().assert_sums();

        let fields = half.part().into_iter().flat_map(Fields::iter);
        let scores = half.part().into_iter().flat_map(SortedSet::iter);
        for (_, counter) in fields.chain(scores) {
            counter.assert_sums();
            counter.visit_latest_sums(|last, _| authors.push(last.incarnation()));
        }
    }

    let Some(&first) = authors.first() else {
        return;
    };
    let has_several = authors.iter().any(|author| *author != first);
    let other = first.wrapping_add(1);
    assert!(
        cells_with_sums(content) > 0
            && has_sums_of_others(content, other)
            && (!has_several || has_sums_of_others(content, first)),
        "a removal would not list the sums of a map"
    );
}
