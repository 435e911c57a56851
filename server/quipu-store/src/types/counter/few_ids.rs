//! The compact encoding of a counter with a few [ids](super::ids). Each id takes 32 bytes.

use smallvec::SmallVec;

use super::ids::{Counted, Digest, IdChange, Ids, MAX_FEW_IDS};
use super::partial_sum::PackedSum;
use crate::causal::Dot;
use crate::collections::memory;
use crate::types::Scalar;

/// A counter with small integer sums and a few ids, none of which was counted twice or has met a removal.
#[derive(Clone)]
pub(crate) struct CounterWithIds {
    /// The sum of each writer. There is at least one.
    pub(crate) sums: SmallVec<[PackedSum; 1]>,
    ids: SmallVec<[(Digest, Counted); 1]>,
    /// The seed of the table to which the ids expand.
    seed: u64,
}

impl CounterWithIds {
    /// Returns `None` if the counter or its ids need the general encoding.
    pub(crate) fn of(scalar: &Scalar, ids: &Ids) -> Option<Self> {
        let mut few: SmallVec<_> = ids.few()?.collect();
        few.shrink_to_fit();
        Some(Self {
            sums: SmallVec::from_slice(&scalar.partials()?),
            ids: few,
            seed: ids.seed,
        })
    }

    pub(crate) fn to_ids(&self) -> Ids {
        Ids::of_few(&self.ids, self.seed)
    }

    /// Returns the amount that was counted with an id, or `None` if the id is unknown.
    pub(crate) fn get(&self, id: &Digest) -> Option<i64> {
        let (_, counted) = self.ids.iter().find(|(known, _)| known == id)?;
        Some(counted.by)
    }

    /// Returns the changes that have counted the ids.
    pub(crate) fn dots(&self) -> impl ExactSizeIterator<Item = Dot> {
        self.ids.iter().map(|(_, counted)| counted.dot)
    }

    /// Returns true if an id is new, and there is room for it.
    pub(crate) fn can_add(&self, id: &Digest) -> bool {
        self.ids.len() < MAX_FEW_IDS && self.get(id).is_none()
    }

    /// Adds the id of a change, without its amount.
    pub(crate) fn add(&mut self, &IdChange { id, by, .. }: &IdChange, dot: Dot) {
        debug_assert!(self.can_add(&id));
        self.ids.reserve_exact(1);
        self.ids.push((id, Counted { dot, by }));
    }

    /// Returns the memory of the counter, in bytes.
    pub(crate) fn memory(&self) -> usize {
        size_of::<Self>() + memory::of_small_vec(&self.sums) + memory::of_small_vec(&self.ids)
    }
}
