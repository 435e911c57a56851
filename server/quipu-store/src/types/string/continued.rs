//! The sums that a removal without a list had seen.
//!
//! A sum is *continued* if the author of a removal had seen some of its increments, but not the last one.

use super::Scalar;
use crate::causal::Author;
use crate::types::counter::merge::Increments;

impl Increments {
    /// Returns true if the sum is continued, and the increments that the author had seen are not all removed yet.
    pub(crate) fn is_continued(&self, author: &Author<'_>) -> bool {
        let seen = author.seen_of(self.last.incarnation());
        !author.has_seen(self.last) && self.first <= seen && self.removed.0 < seen
    }
}

impl Scalar {
    /// Returns the sums that the author had seen entirely, and the [continued](Increments::is_continued) ones.
    pub(crate) fn sums_seen_by(&self, author: &Author<'_>) -> impl Iterator<Item = &Increments> {
        let sums = self.increments().iter();
        sums.filter(|sum| author.has_seen(sum.last) || sum.is_continued(author))
    }
}
