//! Merging the sketches of two snapshots.

use super::{Share, Shares};
use crate::causal::{Known, Sides};

impl Shares {
    /// Returns the shares that follow from the changes of both stores.
    pub(crate) fn merged(&self, other: &Self, sides: &Sides) -> Self {
        let is_behind = |share: &&Share| {
            sides.ours.of(share.last.incarnation()) < sides.theirs.of(share.last.incarnation())
        };
        let ours = self
            .0
            .iter()
            .filter(|share| !is_behind(share))
            .filter_map(|share| share.merged(other, &sides.theirs));
        let theirs = other.0.iter().filter(is_behind).filter_map(|share| share.merged(self, &sides.ours));
        Self(ours.chain(theirs).collect())
    }
}

impl Share {
    /// Returns what remains after the removals of a store that knows at most as many additions of this share.
    fn merged(&self, other: &Shares, known: &Known) -> Option<Self> {
        // After a flush, a share begins with the first addition that the flush had not seen.
        let overlaps = |same: &&Self| {
            same.last.incarnation() == self.last.incarnation()
                && same.first <= self.last.number()
                && self.first <= same.last.number()
        };
        match other.0.iter().find(overlaps) {
            Some(same) => Some(Self { removed: self.removed.max(same.removed), ..self.clone() }),
            None => (!known.has(self.last)).then(|| self.clone()),
        }
    }
}
