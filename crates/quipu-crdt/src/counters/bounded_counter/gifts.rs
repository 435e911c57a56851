//! An index of transfers (*gifts*) by receiver. It is the inverse of the rows' `given`, so that no look-up has to scan
//! all rows. A [`Row`] has the rights that one replica has created, consumed and transferred.

use alloc::collections::{BTreeMap, BTreeSet};

use super::row::Row;
use crate::ReplicaId;
use crate::causality::slots::Count;

/// The rights that each replica has received from others. The index is derived from the rows.
#[derive(Clone, Debug, Default)]
pub(super) struct Gifts(BTreeMap<ReplicaId, ReceivedGifts>);

/// The transfers to one replica.
#[derive(Clone, Debug, Default)]
struct ReceivedGifts {
    total: u128,
    /// The gifts, the smallest first. No gift is 0.
    from: BTreeSet<Gift>,
}

/// The total that one replica has transferred to a receiver, and the id of the sending replica.
pub(super) type Gift = (u64, ReplicaId);

impl Gifts {
    /// Records the gifts of `giver` that are larger in its new row, `after`, than in its known row, `before`.
    pub(super) fn update(&mut self, giver: ReplicaId, before: Option<&Row>, after: &Row) {
        for (to, Count(amount)) in after.given.iter() {
            let known = before.map_or(0, |row| row.given.get(to).0);
            if known < amount {
                let received = self.0.entry(to).or_default();
                received.total += u128::from(amount - known);
                received.from.remove(&(known, giver));
                received.from.insert((amount, giver));
            }
        }
    }

    /// The sum of all gifts to `replica`.
    pub(super) fn total(&self, replica: ReplicaId) -> u128 {
        self.0.get(&replica).map_or(0, |received| received.total)
    }

    /// The largest transfer to `replica` that sorts before `last`, or the largest of all if `last` is `None`.
    pub(super) fn next_largest(&self, replica: ReplicaId, last: Option<Gift>) -> Option<Gift> {
        let from = &self.0.get(&replica)?.from;
        match last {
            Some(last) => from.range(..last).next_back().copied(),
            None => from.last().copied(),
        }
    }
}
