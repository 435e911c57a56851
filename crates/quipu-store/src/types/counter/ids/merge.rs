//! Merging the ids of two snapshots.

use super::{IdIncrements, Ids};
use crate::causal::{Dot, Incarnations, Sides};
use crate::types::Part;
use crate::types::string::mark;

impl Ids {
    /// Returns the ids that follow from the changes of both stores. An id that both have counted counts once.
    pub(crate) fn merged(
        &self,
        other: &Self,
        sides: &Sides,
        (incarnations, seed): (&Incarnations, u64),
    ) -> Self {
        let (mut all, none) = (Self::new(seed), IdIncrements::new());
        let new = other.table.iter().filter(|(id, _)| self.table.get(id).is_none());
        for (id, _) in self.table.iter().chain(new) {
            let [ours, theirs] = [self, other].map(|ids| ids.table.get(id).unwrap_or(&none));
            let increments = sides.merge(ours, theirs, |increment| increment.dot);
            if !increments.is_empty() {
                all.add(id, &increments);
            }
        }
        self.removed.iter().chain(&other.removed).for_each(|dot| mark(&mut all.removed, *dot));
        // Each store can have united old exclusions in its own way, so only one of them supplies those that both know.
        let new = other.excluded.iter().filter(|(dot, _)| !sides.ours.has(**dot));
        for (dot, by) in self.excluded.iter().chain(new) {
            if !all.is_removed(*dot) {
                all.add_excluded(*dot, *by);
            }
        }
        for cell in all.several.clone() {
            let increments = all.table.at(cell).into_iter().flat_map(|(_, increments)| increments);
            let name = |dot: &Dot| (incarnations.id(dot.incarnation()), dot.number());
            let first = increments.map(|increment| increment.dot).min_by_key(name);
            all.exclude(cell, first);
        }
        all
    }
}
