//! Streams: their entries by [id], the order in which the entries arrived, and their consumer groups.
//!
//! `XREAD` and consumer groups follow the order of arrival, not the order of ids: an entry of another site can be
//! *late*, which means that its id is lower than the highest id here. A late entry comes after all that had arrived
//! before it. The order is that of the site's WAL, so it is the same after a restart.
//!
//! `XTRIM` and `XDEL` remove the entries that their author had seen. A concurrent entry stays, like a concurrent
//! push to a list.
//!
//! - `id.rs`: ids and arrivals. `names.rs`: the names of fields. `authors.rs`, `id_set.rs`: indexes.
//! - `groups.rs`, `pending.rs`: consumer groups and their pending entries.
//! - `snapshot.rs`: snapshots and merges. `portable.rs`: the site-independent copy for `COPY` and `DUMP`.
//!
//! A consumer group's cursor is a version vector. It means the same at every site, so a new home continues where the
//! previous one stopped.

mod authors;
pub(crate) mod groups;
pub(crate) mod id;
mod id_set;
mod names;
pub(crate) mod pending;
pub(crate) mod portable;
mod snapshot;

use quipu_rdb::type_byte;
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;
use smallvec::SmallVec;

use super::change::FieldSum;
use super::{ApplyContext, Older, Part};
use crate::causal::{Author, Dot, History};
use crate::collections::{Container, Element, Sequence, SimplePosition, Write};
use crate::varint::{take, write};
use authors::Authors;
use groups::{GroupChange, Groups};
use id::{Added, Arrival, Id};
use names::Names;

/// The number of entries that `MAXLEN ~` and `MINID ~` remove together, as in Redis by default.
pub(crate) const STREAM_NODE: usize = 100;

/// The content of a stream.
#[derive(Clone, Default)]
pub(crate) struct Stream {
    /// The entries by id. The [time](Write::time) of each is its arrival number if it was late, and otherwise 0.
    entries: Sequence<Added>,
    /// The ids of late entries in the order of their arrival.
    late: Sequence<Arrival>,
    names: Names,
    /// The highest id that has arrived. An entry whose id is not higher is late.
    top: Id,
    /// The [arrival number](History::arrival_of) of the latest entry.
    arrived: u64,
    /// The changes that have set the last id. A new one replaces those that its author had seen. They remain
    /// when all entries are removed, so an empty stream exists as in Redis.
    lasts: SmallVec<[(Dot, Id); 1]>,
    /// The number of entries that were ever added, as far as this site knows.
    pub(crate) added: u64,
    /// The highest id that was removed with `XDEL`.
    pub(crate) removed: Id,
    authors: Authors,
    groups: Groups,
}

/// A change of a stream.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum StreamChange<'a> {
    /// Adds an entry: alternating names and values.
    Add {
        id: Id,
        #[serde(borrow)]
        texts: Vec<&'a Bytes>,
    },
    /// Removes the entries that the author had seen in inclusive ranges of ids. A range without an end is the
    /// single id of an `XDEL`, and also raises the highest removed id.
    Cut(Vec<(Id, Option<Id>)>),
    /// Sets the last id, and optionally the number of added entries and the highest removed id.
    SetLast {
        id: Id,
        added: Option<u64>,
        removed: Option<Id>,
    },
    /// Changes the consumer group with this name and [birth](groups::Group::birth).
    Group {
        name: &'a Bytes,
        birth: u64,
        #[serde(borrow)]
        change: Box<GroupChange<'a>>,
    },
}

/// An entry as readers see it: alternating names and values.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct StreamEntry<'a> {
    pub(crate) id: Id,
    pub(crate) texts: Vec<&'a [u8]>,
}

/// Reading.
impl Stream {
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns the stream's last id. A new entry must have a higher id.
    pub(crate) fn last_id(&self) -> Id {
        self.lasts
            .iter()
            .map(|(_, id)| *id)
            .chain(self.entries.last())
            .max()
            .unwrap_or(Id::MIN)
    }

    /// Returns the entries in `from..=until`.
    pub(crate) fn range(&self, from: Id, until: Id) -> impl Iterator<Item = StreamEntry<'_>> {
        let entries = self
            .entries
            .from(&from)
            .take_while(move |entry| entry.compare(&until).is_le());
        entries.map(|entry| self.entry(&entry))
    }

    /// Returns the entries in `from..=until`, starting with the last one.
    pub(crate) fn range_back(&self, from: Id, until: Id) -> impl Iterator<Item = StreamEntry<'_>> {
        let entries = self
            .entries
            .back_from(until)
            .take_while(move |entry| entry.compare(&from).is_ge());
        entries.map(|entry| self.entry(&entry))
    }

    /// Returns the id of the entry at an index, in the order of ids.
    pub(crate) fn id_at(&self, index: usize) -> Option<Id> {
        self.entries
            .elements(index)
            .next()
            .map(|entry| entry.position())
    }

    /// Returns the number of entries before an id, but at most `max`.
    pub(crate) fn count_before(&self, id: Id, max: usize) -> usize {
        self.entries.count(&Id::MIN, &id, max)
    }

    pub(crate) fn has_entry(&self, id: Id) -> bool {
        self.entries.at(&id).is_some()
    }

    /// Returns the current end of the arrival order.
    pub(crate) const fn arrival_end(&self) -> Arrival {
        Arrival {
            top: self.top,
            number: self.arrived,
        }
    }

    /// Returns the position of an id in the arrival order.
    pub(crate) fn arrival_of(&self, id: Id) -> Arrival {
        let number = self.entries.at(&id).map_or(0, |entry| arrival(&entry));
        self.late_at(number)
            .unwrap_or(Arrival { top: id, number: 0 })
    }

    /// Returns the position of the late entry with an arrival number.
    fn late_at(&self, number: u64) -> Option<Arrival> {
        let late = self
            .late
            .seek(|late| late.position().number < number)
            .next()?
            .position();
        (late.number == number).then_some(late)
    }

    /// Returns the entries that arrived after a position, in the order of arrival.
    pub(crate) fn arrived_after(&self, position: Arrival) -> impl Iterator<Item = StreamEntry<'_>> {
        self.elements_after(position)
            .map(|(_, entry)| self.entry(&entry))
    }

    /// Returns the elements that arrived after a position, each with its own position, in the order
    /// of arrival. This merges the entries that arrived in order with the late ones.
    fn elements_after(
        &self,
        position: Arrival,
    ) -> impl Iterator<Item = (Arrival, Element<'_, Added>)> {
        let is_in_order = move |entry: &Element<'_, Added>| {
            entry.compare(&position.top).is_gt() && arrival(entry) == 0
        };
        let in_order = self.entries.from(&position.top).filter(is_in_order);
        let mut in_order = in_order
            .map(|entry| {
                let top = entry.position();
                (Arrival { top, number: 0 }, entry)
            })
            .peekable();

        let late = self.late.seek(move |late| late.position() <= position);
        let late = late.flat_map(move |late| {
            let position = late.position();
            let ids = late
                .values()
                .map(|(_, id)| unpack_late_id(position.top, id))
                .collect::<SmallVec<[Id; 1]>>();
            ids.into_iter().filter_map(move |id| {
                let entry = self.entries.at(&id)?;
                // The record can be that of a removed entry with the same id.
                (arrival(&entry) == position.number).then_some((position, entry))
            })
        });
        let mut late = late.peekable();

        let mut top = position.top;
        std::iter::from_fn(move || {
            // The search for the next in-order entry can skip many late ones, so it is deferred.
            let is_late = late.peek().is_some_and(|(late, _)| {
                late.top <= top || in_order.peek().is_none_or(|(next, _)| late < next)
            });
            let next = if is_late {
                late.next()
            } else {
                in_order.next()
            }?;
            top = next.0.top;
            Some(next)
        })
    }

    /// Decodes a stored entry. Concurrent entries with the same id become one that has the fields of all.
    fn entry<'a>(&'a self, entry: &Element<'a, Added>) -> StreamEntry<'a> {
        if let Element::Simple { at, value, .. } = *entry {
            return StreamEntry {
                id: at.into(),
                texts: self.names.unpack(value),
            };
        }

        let mut contents: SmallVec<[Vec<&[u8]>; 1]> = entry
            .values()
            .map(|(_, content)| self.names.unpack(content))
            .collect();
        contents.sort();
        contents.dedup();
        let first = contents.pop().unwrap_or_default();
        let texts = if contents.is_empty() {
            first
        } else {
            [contents.concat(), first].concat()
        };
        StreamEntry {
            id: entry.position(),
            texts,
        }
    }
}

/// Returns the write of an entry that arrived first. There are several only if sites chose the same id.
fn first_write<'a>(entry: &'a Element<'_, Added>) -> Write<'a> {
    entry.writes().min().expect("an element has a value")
}

/// Returns the arrival number of a late entry, or 0 if the entry was not late.
fn arrival(entry: &Element<'_, Added>) -> u64 {
    if let Element::Simple { at, .. } = entry {
        at.change().1
    } else {
        first_write(entry).time
    }
}

/// Encodes the id of a late entry relative to `top`, the highest id at its arrival.
fn pack_late_id(top: Id, id: Id) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(8);
    write(&mut bytes, top.ms.wrapping_sub(id.ms));
    write(&mut bytes, id.count);
    bytes
}

fn unpack_late_id(top: Id, mut bytes: &[u8]) -> Id {
    Id {
        ms: top.ms.wrapping_sub(take(&mut bytes)),
        count: take(&mut bytes),
    }
}

/// Changes.
impl Stream {
    /// Adds an entry, and records its arrival if it is late. `number` is its arrival number. Adding the same change
    /// again has no further effect.
    fn add(&mut self, id: Id, texts: &[&(impl AsRef<[u8]> + ?Sized)], dot: Dot, number: u64) {
        // A lower number means that the entry is replayed after a restart.
        if number > self.arrived {
            self.arrived = number;
            self.added += 1;
        }

        let content = self.names.pack(texts);
        let write = |time| Write {
            time,
            value: Bytes::new(&content),
            dot,
        };
        if id > self.top {
            self.top = id;
            self.authors.add(id, &write(0), false);
            return self.entries.add(&[Element::of(id, write(0))]);
        }

        // The entry is late, or replayed.
        let existing = self.entries.at(&id);
        let is_shared = existing.is_some();
        let replayed_arrival = existing.and_then(|entry| {
            entry
                .writes()
                .find(|known| known.dot == dot)
                .map(|known| known.time)
        });
        match replayed_arrival {
            // A replay of an entry that arrived in order.
            Some(0) => return,
            // A replay of a late entry, whose arrival may not be recorded yet.
            Some(_) => {}
            None => {
                self.authors.add(id, &write(number), is_shared);
                self.entries.put(&id, write(number), |_| false);
            }
        }

        if self.late_at(number).is_some() {
            return;
        }
        let position = Arrival {
            top: self.top,
            number,
        };
        let late = pack_late_id(self.top, id);
        let dot = Dot::new(dot.incarnation(), number.clamp(1, Dot::PENDING));
        let write = Write {
            time: 0,
            value: Bytes::new(&late),
            dot,
        };
        self.late.put(&position, write, |_| false);
    }

    /// Removes the entries for whose dot `is_removed` is true, in an inclusive range of ids or, without one, in
    /// the whole stream.
    fn cut(&mut self, range: Option<(&Id, &Id)>, is_removed: impl Fn(Dot) -> bool) {
        let mut late = Vec::new();
        self.entries.retain(range, &mut |_, write| {
            let is_removed = is_removed(write.dot);
            if is_removed {
                self.authors.remove(write.dot);
                if write.time > 0 {
                    late.push(write.time);
                }
            }
            !is_removed
        });

        if self.entries.is_empty() {
            (self.late, self.authors) = Default::default();
        }
        for number in late {
            if let Some(position) = self.late_at(number) {
                self.late
                    .retain(Some((&position, &position)), &mut |_, _| false);
            }
        }
    }

    fn set_last(&mut self, id: Id, author: &Author<'_>) {
        self.lasts.retain(|(dot, _)| !author.has_seen(*dot));
        self.lasts.push((author.dot, id));
    }
}

impl Part for Stream {
    type Change<'a> = StreamChange<'a>;

    fn apply(
        &mut self,
        change: &StreamChange<'_>,
        &ApplyContext {
            author, history, ..
        }: &ApplyContext<'_>,
    ) {
        match change {
            StreamChange::Add { id, texts } => {
                self.add(*id, texts, author.dot, history.arrival_of(author.dot));
                self.set_last(*id, author);
            }
            StreamChange::Cut(ranges) => {
                for (from, until) in ranges {
                    if until.is_none() && *from > self.removed && self.has_entry(*from) {
                        self.removed = *from;
                    }
                    self.cut(Some((from, until.as_ref().unwrap_or(from))), |dot| {
                        author.has_seen(dot)
                    });
                }
            }
            StreamChange::SetLast { id, added, removed } => {
                self.set_last(*id, author);
                if self.entries.is_empty() {
                    // Later entries must not count as late, even if the last id was higher before.
                    self.top = *id;
                }
                self.added = added.unwrap_or(self.added);
                self.removed = removed.unwrap_or(self.removed);
            }
            StreamChange::Group {
                name,
                birth,
                change,
            } => {
                self.change_group((name, *birth), change, author, history);
            }
        }
    }

    fn apply_beside(
        &mut self,
        (older, is_old): Older<'_, Self>,
        change: &StreamChange<'_>,
        cx: &ApplyContext<'_>,
    ) {
        let (target, other) = if is_old(cx.author.dot) {
            (older, self)
        } else {
            (self, older)
        };

        target.apply(change, cx);
        if !Self::adds(change) {
            other.apply(change, cx);
        } else if !matches!(change, StreamChange::Group { .. }) {
            other.lasts.retain(|(dot, _)| !cx.author.has_seen(*dot));
        }
    }

    fn adds(change: &StreamChange<'_>) -> bool {
        match change {
            StreamChange::Add { .. } | StreamChange::SetLast { .. } => true,
            StreamChange::Cut(_) => false,
            StreamChange::Group { change, .. } => {
                matches!(&**change, GroupChange::Begin { progress, .. } if progress.turn == 0)
            }
        }
    }

    fn clear(&mut self, author: &Author<'_>, _: &[FieldSum<'_>]) {
        self.groups.extract(&|dot| author.has_seen(dot));
        self.lasts.retain(|(dot, _)| !author.has_seen(*dot));
        if self.entries.has(&|dot| !author.has_seen(dot)) {
            self.cut(None, |dot| author.has_seen(dot));
        } else {
            (self.entries, self.late, self.authors) = Default::default();
        }
    }

    fn encoding(&self, _: &History) -> &'static str {
        "stream"
    }

    fn put_rdb(&self, bytes: &mut Vec<u8>, _: &History) -> u8 {
        self.dumped().write_to(bytes);
        type_byte::STREAM_2
    }

    fn memory(&self, samples: usize) -> usize {
        let entries = self.entries.chunk_memory(samples) + self.late.chunk_memory(samples);
        entries + self.names.memory() + self.authors.memory(samples) + self.groups.memory(samples)
    }

    #[cfg(test)]
    fn dump(&self, history: &History) -> String {
        let write = |write: Write<'_>| {
            (
                history.wire_id(write.dot),
                format!("{:?}", self.names.unpack(write.value)),
            )
        };
        let entries = self.entries.elements(0);
        let entries: Vec<_> = entries
            .map(|one| (one.position(), super::sorted(one.writes().map(write))))
            .collect();
        assert!(entries.is_sorted_by(|one, next| one.0 < next.0) && entries.len() == self.len());

        let lasts = super::sorted(
            self.lasts
                .iter()
                .map(|(dot, id)| (history.wire_id(*dot), *id)),
        );
        let groups: Vec<_> = self.groups.all().map(|group| group.dump(history)).collect();

        for group in self.groups.all() {
            assert_eq!(self.lag(group), self.undelivered(group).count());
        }
        format!("{entries:?} {lasts:?} {groups:?}")
    }
}
