//! Merging the strings and counters of two snapshots.

use super::parts::sort;
use super::{Folded, Increments, More, Scalar, is_replaced};
use crate::causal::{Known, Sides};

impl Scalar {
    /// Returns the content that follows from the changes of both stores.
    pub(crate) fn merged(&self, other: &Self, sides: &Sides) -> Self {
        let [ours, theirs] = [self, other].map(|scalar| scalar.writes().collect::<Vec<_>>());
        let writes = sides.merge(&ours, &theirs, |write| write.dot).into_iter().map(|write| {
            // The other store may have the value, or know that a later write replaces it.
            let same = theirs.iter().find(|same| same.dot == write.dot);
            same.filter(|same| write.value.is_missing() || is_replaced(same))
                .map_or(write, |same| same)
                .clone()
        });
        let mut all = More { writes: writes.collect(), ..More::default() };
        for increments in self.increments().iter().filter(|increments| !is_behind(increments, sides)) {
            all.increments.extend(increments.merged(other, &sides.theirs));
        }
        for increments in other.increments().iter().filter(|increments| is_behind(increments, sides)) {
            all.increments.extend(increments.merged(self, &sides.ours));
        }
        sort(&mut all.increments);
        all.folded.extend(self.folded().iter().filter(|sum| sum.survives(other, &sides.theirs)).cloned());
        let is_new = |sum: &&Folded| self.folded().iter().all(|known| known.last != sum.last);
        all.folded.extend(
            other.folded().iter().filter(is_new).filter(|sum| sum.survives(self, &sides.ours)).cloned(),
        );
        if self.bits().is_some() || other.bits().is_some() {
            let [ours, theirs] = [self, other].map(|scalar| scalar.bits().cloned().unwrap_or_default());
            let mut bits = ours.merged(theirs, sides);
            bits.keep_zeros(|dot| all.writes.iter().any(|write| write.dot == dot));
            all.bits = Some(Box::new(bits));
        }
        Self::of(all)
    }
}

/// Returns true if the other store knows more changes of the incarnation that made these increments, and so has the newer sums.
fn is_behind(increments: &Increments, sides: &Sides) -> bool {
    sides.ours.of(increments.last.incarnation()) < sides.theirs.of(increments.last.incarnation())
}

impl Increments {
    /// Returns what remains of a sum after the removals of a store that knows at most as many of its increments.
    ///
    /// That store keeps no trace of a sum that it has removed entirely. If the sum has grown meanwhile, all of it therefore stays.
    fn merged(&self, other: &Scalar, known: &Known) -> Option<Self> {
        let overlaps = |same: &&Self| {
            same.last.incarnation() == self.last.incarnation()
                && same.first <= self.last.number()
                && self.first <= same.last.number()
        };
        let Some(same) = other.increments().iter().find(overlaps) else {
            return (!known.has(self.last)).then(|| self.clone());
        };
        let removed = if same.removed.0 > self.removed.0 { &same.removed } else { &self.removed };
        Some(Self { removed: removed.clone(), ..self.clone() }).filter(Self::is_alive)
    }
}

impl Folded {
    /// Returns true unless the other store has removed the latest increment of this sum, or folded it again.
    fn survives(&self, other: &Scalar, known: &Known) -> bool {
        !known.has(self.last)
            || other.folded().iter().any(|same| same.last == self.last)
            || other
                .increments()
                .iter()
                .any(|increments| increments.last == self.last && increments.is_alive())
    }
}
