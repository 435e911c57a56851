//! The tombstones of a hash or sorted set that was [unlinked](crate::store::unlink).
//!
//! Its removal lists no sums, so the removed map itself serves as their tombstones. It is usually freed with the next
//! heartbeats. If it is needed for longer, its sums are listed in steps, and become ordinary tombstones.

use std::collections::BTreeMap;
use std::ops::Range;

use quipu_crdt::ReplicaId;

use super::{Batch, NameDigest, Tombstone, hash};
use crate::causal::{Author, History, Incarnation};
use crate::keyspace::{Content, Object};
use crate::store::sums::{cells_with_sums, visit_sums_in_maps};
use crate::types::removed_sum::RemovedSum;

/// The number of cells whose sums one step lists, in less than a millisecond.
const STEP: u32 = 1024;

/// A hash or sorted set as it was before its removal. The half that an expiry had set aside is a separate one.
pub(super) struct UnlinkedMap {
    key: NameDigest,
    pub(super) removal: (ReplicaId, u64),
    /// The time at which the removal was applied, in milliseconds since 1970.
    pub(super) time: u64,
    /// The last removed change of each incarnation, by index. It is 0 for the author of the removal, whose sums need no
    /// tombstones.
    removed: Vec<(ReplicaId, u64)>,
    maps: Object,
    /// The cells whose sums are not listed yet.
    pub(super) cells: Range<u32>,
}

impl UnlinkedMap {
    pub(super) fn new(
        key: &[u8],
        maps: Object,
        author: &Author<'_>,
        history: &History,
        time: u64,
    ) -> Self {
        let removed = (0..).zip(history.ids()).map(|(index, id)| {
            let is_author = index == author.dot.incarnation();
            (*id, if is_author { 0 } else { author.seen_of(index) })
        });
        let end = cells_with_sums(Content::from(&maps));

        Self {
            key: hash(key),
            removal: history.wire_id(author.dot),
            time,
            removed: removed.collect(),
            maps,
            cells: 0..u32::try_from(end).unwrap_or(u32::MAX),
        }
    }

    /// Returns the incarnations whose sums may be in the maps.
    pub(super) fn authors(&self) -> impl Iterator<Item = ReplicaId> {
        let removed = self.removed.iter().filter(|(_, until)| *until > 0);
        removed.map(|(id, _)| *id)
    }

    /// Returns the tombstones of one step from a cell on, and the first cell of the next step.
    ///
    /// A sum with a concurrent increment has none, because it has survived with a record of its removed prefix.
    pub(super) fn list(&self, from: u32) -> (Vec<Batch>, u32) {
        let end = from.saturating_add(STEP).min(self.cells.end);
        let removed = |of: Incarnation| self.removed[usize::from(of)];

        let mut lists = BTreeMap::<Incarnation, Vec<u8>>::new();
        visit_sums_in_maps((&self.maps).into(), from..end, |place, last, total| {
            if last.number() > removed(last.incarnation()).1 {
                return;
            }

            // Each ends with its own sum, because the other half of the key can have a later one.
            let (until, total) = (last.number(), total.clone());
            let tombstone = Tombstone {
                key: self.key,
                sum: RemovedSum {
                    place,
                    until,
                    total,
                },
            };
            let list = lists.entry(last.incarnation()).or_default();
            *list = tombstone.appended_to(std::mem::take(list));
        });

        let batch = |(of, mut bytes): (Incarnation, Vec<u8>)| {
            bytes.shrink_to_fit();
            Batch {
                of: removed(of).0,
                removal: self.removal,
                time: self.time,
                bytes,
                packed: None,
            }
        };
        (lists.into_iter().map(batch).collect(), end)
    }

    /// Returns the tombstones of all cells that are left.
    pub(super) fn list_all(&self) -> impl Iterator<Item = Batch> {
        let steps = self.cells.clone().step_by(STEP as usize);
        steps.flat_map(|from| self.list(from).0)
    }
}
