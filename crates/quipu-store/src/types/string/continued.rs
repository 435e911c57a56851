//! The removal of sums without a list of their totals.
//!
//! A sum is *continued* if the author of a removal had seen some of its increments, but not the last one.

use super::{Increments, Scalar};
use crate::causal::{Author, History, Incarnation};
use crate::number::Number;

impl Increments {
    /// Returns true if the sum is continued, and the increments that the author had seen are not all removed yet.
    fn is_continued(&self, author: &Author<'_>) -> bool {
        let seen = author.seen_of(self.last.incarnation());
        !author.has_seen(self.last) && self.first <= seen && self.removed.0 < seen
    }
}

impl Scalar {
    /// Returns the incarnations with a continued sum whose removed prefix is not known yet.
    pub(crate) fn continued_sums(&self, author: &Author<'_>) -> impl Iterator<Item = Incarnation> {
        let sums = self.increments().iter();
        sums.filter(|sum| sum.is_continued(author))
            .map(|sum| sum.last.incarnation())
    }

    /// Removes the increments that the author had seen. `prefix` returns their total for a continued sum.
    ///
    /// It has none for a sum whose concurrent increments a snapshot has brought ahead of their frames. The whole sum is
    /// then removed, and these frames restore its rest.
    pub(crate) fn remove_seen_increments<'a>(
        &mut self,
        author: &Author<'_>,
        history: &History,
        prefix: impl Fn(Incarnation) -> Option<&'a Number>,
    ) {
        for sum in self.increments().to_vec() {
            let of = sum.last.incarnation();
            if author.has_seen(sum.last) {
                self.remove_increments(of, sum.last.number(), &sum.total);
            } else if !sum.is_continued(author) {
                // Only concurrent increments are left.
            } else if let Some(total) = prefix(of) {
                self.remove_increments(of, author.seen_of(of), total);
            } else {
                debug_assert!(
                    sum.last.number() > history.known(of),
                    "a concurrent increment is lost"
                );
                self.remove_increments(of, sum.last.number(), &sum.total);
            }
        }
    }
}
