//! Merging the changed bits of two snapshots.

use super::{Bits, byte, has};
use crate::causal::{Dot, Known, Sides};

impl Bits {
    /// Returns the bits that follow from the changes of both stores.
    pub(crate) fn merged(mut self, mut other: Self, sides: &Sides) -> Self {
        let before = self.clone();
        self.drop_removed(&other, &sides.theirs);
        other.drop_removed(&before, &sides.ours);
        self.join(other);
        self
    }

    /// Drops what the other store knows and no longer has.
    fn drop_removed(&mut self, other: &Self, known: &Known) {
        if self.marks.iter().all(|mark| known.has(*mark)) {
            let theirs = other.on(None);
            self.old.truncate(theirs.len());
            self.old.iter_mut().zip(theirs.iter()).for_each(|(byte, other)| *byte &= other);
            if self.old.is_empty() {
                self.marks.clear();
            }
        }
        self.ones.retain(|one| !known.has(one.1) || other.ones.contains(one) || has(&other.old, one.0));
        self.ends
            .retain(|end| !known.has(end.1) || other.ends.contains(end) || byte(end.0) < other.old.len());
        let is_there = |dot: &Dot| {
            other.latest.iter().any(|later| later.incarnation() == dot.incarnation() && later >= dot)
        };
        self.latest.retain(|dot| !known.has(*dot) || is_there(dot));
    }
}
