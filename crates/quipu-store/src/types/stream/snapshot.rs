//! Streams and their groups in snapshots: their encoding, which never changes, and the merge of two snapshots.

use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use super::Stream;
use super::groups::{Group, Groups};
use super::id::{Arrival, Id};
use super::pending::PendingList;
use crate::causal::{Dot, Sides};
use crate::collections::Sequence;
use crate::collections::chunk::Write;
use crate::ordered;

/// A part of a stream in a snapshot of the store.
#[derive(Serialize, Deserialize)]
pub(crate) struct StreamImage<'a> {
    #[serde(borrow)]
    entries: Vec<&'a Bytes>,
    #[serde(borrow)]
    late: Vec<&'a Bytes>,
    #[serde(borrow)]
    names: Vec<&'a Bytes>,
    #[serde(borrow)]
    groups: Vec<GroupImage<'a>>,
    /// Everything else, with the first cells.
    head: Option<Head>,
}

#[derive(Serialize, Deserialize)]
struct Head {
    top: Id,
    arrived: u64,
    lasts: Vec<(Dot, Id)>,
    added: u64,
    removed: Id,
}

impl<'a> StreamImage<'a> {
    /// Returns the part of a stream in a range of cells.
    pub(super) fn of(stream: &'a Stream, cells: Range<u32>) -> Self {
        let Stream { top, arrived, added, removed, .. } = *stream;
        let head = Head { top, arrived, lasts: stream.lasts.to_vec(), added, removed };
        let groups = stream.groups.all().map(|group| GroupImage {
            name: Bytes::new(&group.name),
            birth: group.birth,
            pending: group.pending.stored().copied(cells.clone()),
            head: (cells.start == 0).then(|| group.head()),
        });
        Self {
            head: (cells.start == 0).then_some(head),
            groups: groups.collect(),
            entries: stream.entries.copied(cells.clone()),
            late: stream.late.copied(cells),
            names: stream.names.copied(),
        }
    }

    /// Adds this part to a stream. `name` converts its dots into those of this store.
    pub(super) fn add_to(self, stream: &mut Stream, name: &impl Fn(Dot) -> Dot) {
        stream.names.restore(&self.names);
        for chunk in self.entries {
            let entries = Sequence::renamed(chunk, name);
            stream.authors.restore(&entries);
            stream.entries.add(&entries);
        }
        stream.late.restore(self.late, name);
        for GroupImage { name: group, birth, pending, head } in self.groups {
            if let Some(head) = head {
                stream.groups.put(head.into_group(group, birth, name));
            }
            // All changes of a newer group come after the snapshot.
            stream.groups.change(group, birth, |group| group.pending.restore(pending, name));
        }
        if let Some(head) = self.head {
            stream.lasts = head.lasts.into_iter().map(|(dot, id)| (name(dot), id)).collect();
            (stream.top, stream.arrived) = (head.top, head.arrived);
            (stream.added, stream.removed) = (head.added, head.removed);
        }
    }
}

/// A part of a group in a snapshot of the store.
#[derive(Serialize, Deserialize)]
struct GroupImage<'a> {
    name: &'a Bytes,
    birth: u64,
    #[serde(borrow)]
    pending: Vec<&'a Bytes>,
    /// Everything else, with the first cells.
    #[serde(borrow)]
    head: Option<GroupHead<'a>>,
}

#[derive(Serialize, Deserialize)]
struct GroupHead<'a> {
    dot: Dot,
    turn: u64,
    delivered: Vec<Dot>,
    first: Id,
    last: Id,
    read: Option<u64>,
    next: Arrival,
    #[serde(borrow)]
    consumers: Vec<(&'a Bytes, Dot, u64)>,
}

impl Group {
    fn head(&self) -> GroupHead<'_> {
        let delivered = (0..).zip(&self.delivered).filter(|(_, number)| **number > 0);
        let consumers = self.consumers.iter();
        let consumers = consumers
            .flat_map(|(name, named)| named.iter().map(|(dot, time)| (Bytes::new(name), *dot, *time)));
        GroupHead {
            dot: self.dot,
            turn: self.turn,
            delivered: delivered.map(|(incarnation, number)| Dot::new(incarnation, *number)).collect(),
            first: self.first,
            last: self.last,
            read: self.read,
            next: self.next,
            consumers: consumers.collect(),
        }
    }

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

impl GroupHead<'_> {
    fn into_group(self, group: &[u8], birth: u64, name: &impl Fn(Dot) -> Dot) -> Group {
        let mut new = Group::new(group, birth, name(self.dot));
        (new.turn, new.first, new.last) = (self.turn, self.first, self.last);
        (new.read, new.next) = (self.read, self.next);
        self.delivered.into_iter().map(name).for_each(|dot| new.deliver(dot.incarnation(), dot.number()));
        for (consumer, dot, time) in self.consumers {
            new.consumers.entry(consumer.to_vec()).or_default().push((name(dot), time));
        }
        new
    }
}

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
