//! Merging the streams of two snapshots.

use std::collections::BTreeSet;

use serde_bytes::Bytes;

use super::Stream;
use super::groups::{Group, Groups};
use super::id::Arrival;
use super::pending::PendingList;
use crate::causal::{Dot, Sides};
use crate::collections::chunk::Write;
use crate::ordered;

impl Stream {
    /// Adds the changes of another store. Its new entries arrive now, in the order in which they arrived there.
    pub(crate) fn merge(&mut self, other: &Self, sides: &Sides) {
        let mut kept = BTreeSet::new();
        other.entries.elements(0).for_each(|entry| kept.extend(entry.writes().map(|write| write.dot)));
        self.cut(None, |dot| sides.theirs.has(dot) && !kept.contains(&dot));
        let is_new = |write: &Write<'_>| !sides.ours.has(write.dot);
        let new = other.entries.elements(0).filter(|entry| entry.writes().any(|write| is_new(&write)));
        let mut new: Vec<_> = new.map(|entry| (other.arrival_of(entry.position()), entry)).collect();
        ordered::sort_by_key(&mut new, |(place, _)| *place);
        for (_, entry) in new {
            for write in entry.writes().filter(is_new) {
                let texts: Vec<_> = other.names.unpack(write.value).into_iter().map(Bytes::new).collect();
                self.add(entry.position(), &texts, write.dot, self.arrived + 1);
            }
        }
        self.lasts = sides.merge(&self.lasts, &other.lasts, |(dot, _)| *dot).into();
        (self.added, self.removed) = (self.added.max(other.added), self.removed.max(other.removed));
        let [ours, theirs] = [&self.groups, &other.groups].map(|groups| groups.all().collect::<Vec<_>>());
        let mut groups = Groups::default();
        for group in sides.merge(&ours, &theirs, |group| group.dot) {
            let same = theirs.iter().find(|same| same.dot == group.dot && sides.ours.has(group.dot));
            let mut group = same.map_or_else(|| group.clone(), |same| group.merged(same, sides));
            // The place in the order of arrival is found again by the next read.
            group.next = Arrival::default();
            groups.put(group);
        }
        self.groups = groups;
    }
}

impl Group {
    fn merged(&self, other: &Self, sides: &Sides) -> Self {
        let (later, earlier) =
            if (other.turn, other.last) > (self.turn, self.last) { (other, self) } else { (self, other) };
        let mut group = later.clone();
        if earlier.turn == later.turn {
            (0..)
                .zip(&earlier.delivered)
                .for_each(|(incarnation, number)| group.deliver(incarnation, *number));
        }
        group.consumers.clear();
        for name in self.consumers.keys().chain(other.consumers.keys()) {
            let [ours, theirs] =
                [self, other].map(|group| group.consumers.get(name).map_or(&[][..], |named| named));
            let named = sides.merge(ours, theirs, |(dot, _)| *dot);
            if !named.is_empty() {
                group.consumers.insert(name.clone(), named.into());
            }
        }
        let pending = self.pending.stored().merged(other.pending.stored(), sides);
        group.pending = PendingList::default();
        group
            .pending
            .restore(pending.copied(0..u32::try_from(pending.end()).unwrap_or(u32::MAX)), &|dot: Dot| dot);
        group
    }
}
