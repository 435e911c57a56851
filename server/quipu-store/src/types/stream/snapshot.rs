//! Streams as [containers](Container): splitting at an expiry, the stable snapshot encoding, and merging.
//!
//! A snapshot holds a large stream in several *parts*, each for a range of cells. The first one also has the *head*:
//! the state that is not stored in cells. The fields of the encoding are documented on [`Stream`] and [`Group`].

use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;
use smallvec::SmallVec;

use super::Stream;
use super::groups::{Group, Groups};
use super::id::{Arrival, Id};
use super::pending::PendingList;
use crate::causal::{Dot, History, Sides};
use crate::collections::{Container, LARGE, MAX_PACKED_ENTRIES, Sequence, Write};

/// A part of a stream in a snapshot of the store.
#[derive(Serialize, Deserialize)]
pub(crate) struct StreamSnapshot<'a> {
    #[serde(borrow)]
    entries: Vec<&'a Bytes>,
    #[serde(borrow)]
    late: Vec<&'a Bytes>,
    #[serde(borrow)]
    names: Vec<&'a Bytes>,
    #[serde(borrow)]
    groups: Vec<GroupSnapshot<'a>>,
    /// The rest of the stream's state. Only the first part of the stream has it.
    head: Option<StreamHead>,
}

#[derive(Serialize, Deserialize)]
struct StreamHead {
    top: Id,
    arrived: u64,
    lasts: Vec<(Dot, Id)>,
    added: u64,
    removed: Id,
}

/// A part of a group in a snapshot of the store.
#[derive(Serialize, Deserialize)]
struct GroupSnapshot<'a> {
    name: &'a Bytes,
    birth: u64,
    #[serde(borrow)]
    pending: Vec<&'a Bytes>,
    /// The rest of the group's state. Only the first part of the group has it.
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
        let delivered = (0..)
            .zip(&self.delivered)
            .filter(|(_, number)| **number > 0);
        let consumers = self.consumers.iter();
        let consumers = consumers.flat_map(|(name, one)| {
            one.named
                .iter()
                .map(|(dot, time)| (Bytes::new(name), *dot, *time))
        });

        GroupHead {
            dot: self.dot,
            turn: self.turn,
            delivered: delivered
                .map(|(incarnation, number)| Dot::new(incarnation, *number))
                .collect(),
            first: self.first,
            last: self.last,
            read: self.read,
            next: self.next,
            consumers: consumers.collect(),
        }
    }

    /// Merges this group with the same group of another store.
    fn merged(&self, other: &Self, sides: &Sides) -> Self {
        // Take the cursor from the group that is further ahead. `turn` counts how often the cursor was set explicitly.
        let (later, earlier) = if (other.turn, other.last) > (self.turn, self.last) {
            (other, self)
        } else {
            (self, other)
        };
        let mut group = later.clone();
        if earlier.turn == later.turn {
            for (incarnation, number) in (0..).zip(&earlier.delivered) {
                group.raise_cursor(incarnation, *number);
            }
        }

        group.consumers.clear();
        for name in self.consumers.keys().chain(other.consumers.keys()) {
            let [ours, theirs] = [self, other]
                .map(|group| group.consumers.get(name).map_or(&[][..], |one| &one.named));
            let named = sides.merge(ours, theirs, |(dot, _)| *dot);
            if !named.is_empty() {
                group.consumers.entry(name.clone()).or_default().named = named.into();
            }
        }

        let pending = self.pending.stored().merged(other.pending.stored(), sides);
        group.pending = PendingList::default();
        group
            .pending
            .restore(pending.snapshot(0..u32::MAX), &|dot| dot);
        group
    }
}

impl GroupHead<'_> {
    /// Builds the group called `group`, without its pending entries. `name` translates each dot of the snapshot.
    fn into_group(self, group: &[u8], birth: u64, name: &impl Fn(Dot) -> Dot) -> Group {
        let mut new = Group::new(group, birth, name(self.dot));
        new.turn = self.turn;
        new.first = self.first;
        new.last = self.last;
        new.read = self.read;
        new.next = self.next;

        for dot in self.delivered.into_iter().map(name) {
            new.raise_cursor(dot.incarnation(), dot.number());
        }

        for (consumer, dot, time) in self.consumers {
            new.consumers
                .entry(consumer.to_vec())
                .or_default()
                .named
                .push((name(dot), time));
        }
        new
    }
}

impl Container for Stream {
    type Snapshot<'a> = StreamSnapshot<'a>;

    fn new(_: u64) -> Self {
        Self::default()
    }

    fn share(&mut self) {
        self.entries.share();
        self.late.share();
        self.groups.share();
    }

    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        self.lasts.iter().any(|(dot, _)| test(*dot))
            || self.groups.all().any(|group| test(group.dot))
            || self.entries.has(test)
    }

    fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool, seed: u64) -> Self {
        // Both halves keep the whole list of late entries. An id in it has no effect in the half that lacks its entry.
        let entries = self.entries.split_off(is_old, seed);
        let groups = self.groups.extract(is_old);
        self.authors.drop_index();
        let mut older = Self {
            entries,
            groups,
            ..self.clone()
        };
        older.lasts.retain(|(dot, _)| is_old(*dot));
        self.lasts.retain(|(dot, _)| !is_old(*dot));
        older
    }

    fn join(&mut self, other: Self) {
        for entry in other.entries.elements(0) {
            self.authors.restore(std::slice::from_ref(&entry));
            for write in entry.writes() {
                let content = self.names.pack(&other.names.unpack(write.value));
                let write = Write {
                    value: Bytes::new(&content),
                    ..write
                };
                self.entries.put(&entry.position(), write, |_| false);
            }
        }

        self.late.join(other.late);
        self.groups.join(other.groups);
        let new = other
            .lasts
            .into_iter()
            .filter(|(dot, _)| self.lasts.iter().all(|(known, _)| known != dot));
        let new: SmallVec<[_; 1]> = new.collect();
        self.lasts.extend(new);

        self.top = self.top.max(other.top);
        self.arrived = self.arrived.max(other.arrived);
        self.added = self.added.max(other.added);
        self.removed = self.removed.max(other.removed);
    }

    fn compact(&mut self) {
        self.entries.compact();
        self.late.compact();
    }

    fn is_large(&self) -> bool {
        self.end() >= LARGE / MAX_PACKED_ENTRIES
            || self.count_groups() + self.count_consumers() >= LARGE
    }

    fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.lasts.is_empty() && self.groups.is_empty()
    }

    fn end(&self) -> usize {
        self.entries
            .end()
            .max(self.late.end())
            .max(self.groups.end())
    }

    fn size_at(&self, cell: u32) -> usize {
        let pending: usize = self
            .groups
            .all()
            .map(|group| group.pending.stored().size_at(cell))
            .sum();
        self.entries.size_at(cell) + self.late.size_at(cell) + pending
    }

    fn snapshot(&self, cells: Range<u32>) -> StreamSnapshot<'_> {
        let Self {
            top,
            arrived,
            added,
            removed,
            ..
        } = *self;
        let head = StreamHead {
            top,
            arrived,
            lasts: self.lasts.to_vec(),
            added,
            removed,
        };
        let groups = self.groups.all().map(|group| GroupSnapshot {
            name: Bytes::new(&group.name),
            birth: group.birth,
            pending: group.pending.stored().snapshot(cells.clone()),
            head: (cells.start == 0).then(|| group.head()),
        });
        StreamSnapshot {
            head: (cells.start == 0).then_some(head),
            groups: groups.collect(),
            entries: self.entries.snapshot(cells.clone()),
            late: self.late.snapshot(cells),
            names: self.names.snapshot(),
        }
    }

    fn restore(&mut self, snapshot: StreamSnapshot<'_>, name: &impl Fn(Dot) -> Dot, seed: u64) {
        self.names.restore(&snapshot.names);
        for chunk in snapshot.entries {
            let entries = Sequence::translated_elements(chunk, name);
            self.authors.restore(&entries);
            self.entries.add(&entries);
        }

        self.late.restore(snapshot.late, name, seed);
        for GroupSnapshot {
            name: group,
            birth,
            pending,
            head,
        } in snapshot.groups
        {
            if let Some(head) = head {
                self.groups.put(head.into_group(group, birth, name));
            }
            // A group that was created after the first chunk is skipped here. Its changes follow in frames.
            self.groups
                .change(group, birth, |group| group.pending.restore(pending, name));
        }

        if let Some(head) = snapshot.head {
            self.lasts = head
                .lasts
                .into_iter()
                .map(|(dot, id)| (name(dot), id))
                .collect();
            self.top = head.top;
            self.arrived = head.arrived;
            self.added = head.added;
            self.removed = head.removed;
        }
    }

    /// Entries that only the other store has go to the end of this site's order of arrival, in the order in which they
    /// arrived there.
    fn merge(&mut self, other: &Self, sides: &Sides, _: &History, _: u64) {
        // Remove the entries that the other store has seen and removed.
        let mut kept = BTreeSet::new();
        for entry in other.entries.elements(0) {
            kept.extend(entry.writes().map(|write| write.dot));
        }
        self.cut(None, |dot| sides.theirs.has(dot) && !kept.contains(&dot));

        let is_new = |write: &Write<'_>| !sides.ours.has(write.dot);
        let new = other
            .entries
            .elements(0)
            .filter(|entry| entry.writes().any(|write| is_new(&write)));
        let mut new: Vec<_> = new
            .map(|entry| (other.arrival_of(entry.position()), entry))
            .collect();
        new.sort_by_key(|(arrival, _)| *arrival);

        for (_, entry) in new {
            for write in entry.writes().filter(is_new) {
                self.add(
                    entry.position(),
                    &other.names.unpack(write.value),
                    write.dot,
                    self.arrived + 1,
                );
            }
        }

        self.lasts = sides
            .merge(&self.lasts, &other.lasts, |(dot, _)| *dot)
            .into();
        self.added = self.added.max(other.added);
        self.removed = self.removed.max(other.removed);

        let [ours, theirs] =
            [&self.groups, &other.groups].map(|groups| groups.all().collect::<Vec<_>>());
        let mut groups = Groups::default();
        for group in sides.merge(&ours, &theirs, |group| group.dot) {
            let same = theirs
                .iter()
                .find(|same| same.dot == group.dot && sides.ours.has(group.dot));
            let mut group = same.map_or_else(|| group.clone(), |same| group.merged(same, sides));
            // The next read finds the position in the arrival order again.
            group.next = Arrival::default();
            groups.put(group);
        }
        self.groups = groups;
    }
}
