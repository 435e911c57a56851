//! A view of a stream without dots and arrival numbers, from which `COPY`, `RENAME` and `RESTORE` write a new one,
//! and the conversion to RDB for `DUMP`.
//!
//! An *arrival number* gives the order in which entries have arrived at this site. With late entries, that differs from
//! the order of their ids.

use super::groups::Group;
use super::id::{Arrival, Id};
use super::{Stream, StreamEntry};
use crate::collections::Container;

pub(crate) struct PortableStream<'a> {
    /// The entries in order of arrival, which preserves the cursors of the groups. Each has
    /// alternating names and values.
    pub(crate) entries: Vec<(Id, Vec<&'a [u8]>)>,
    pub(crate) last: Id,
    /// The number of entries that were ever added.
    pub(crate) added: u64,
    /// The highest id that was removed with `XDEL`.
    pub(crate) removed: Id,
    pub(crate) groups: Vec<PortableGroup<'a>>,
}

pub(crate) struct PortableGroup<'a> {
    pub(crate) name: &'a [u8],
    /// The creation time and site, which decide between concurrent creations. See [`Group::birth`].
    pub(crate) birth: u64,
    /// The number of entries up to the cursor of the group.
    pub(crate) delivered: usize,
    /// Entries up to this id are skipped. It is `Id::MIN` unless the cursor was set beyond the end of the stream.
    pub(crate) first: Id,
    /// The highest id that was delivered, or to which the cursor was set.
    pub(crate) last: Id,
    /// Redis's `entries-read`, if it is known.
    pub(crate) read: Option<u64>,
    /// The consumers, each with the time at which it was last active.
    pub(crate) consumers: Vec<(&'a [u8], u64)>,
    /// The pending entries: consumer, time, id and number of deliveries.
    pub(crate) pending: Vec<(&'a [u8], u64, Id, u64)>,
}

impl Stream {
    pub(crate) fn portable(&self) -> PortableStream<'_> {
        let arrived = self
            .elements_after(Arrival::default())
            .map(|(arrival, entry)| (arrival, self.entry(&entry)));
        let (arrivals, entries): (Vec<_>, _) = arrived
            .map(|(arrival, entry)| (arrival, (entry.id, entry.texts)))
            .unzip();

        let groups = self.groups.all().map(|group| {
            let start = self.start_of(group);
            let pending = group
                .pending
                .from(Id::MIN)
                .map(|one| (one.consumer, one.time, one.id, one.count));
            PortableGroup {
                name: &group.name,
                birth: group.birth,
                delivered: arrivals.partition_point(|arrival| *arrival <= start),
                first: group.first,
                last: group.last,
                read: group.read,
                consumers: group.consumers().collect(),
                pending: pending.collect(),
            }
        });

        let Self { added, removed, .. } = *self;
        PortableStream {
            entries,
            last: self.last_id(),
            added,
            removed,
            groups: groups.collect(),
        }
    }

    /// Returns the stream for a dump.
    pub(crate) fn dumped(&self) -> quipu_rdb::Stream {
        let mut dump = quipu_rdb::Stream {
            last: raw(self.last_id()),
            added: self.added,
            removed: raw(self.removed),
            groups: self
                .groups()
                .map(|group| self.dumped_group(group))
                .collect(),
            ..quipu_rdb::Stream::default()
        };

        for StreamEntry { id, texts } in self.range(Id::MIN, Id::MAX) {
            dump.entries.push((raw(id), texts.len()));
            for text in texts {
                dump.texts.push(text);
            }
        }
        dump
    }

    /// Converts a group for a dump, in which the cursor is an id. If undelivered late entries lie before that id,
    /// it is moved back, so that nothing is lost and some entries are delivered again.
    fn dumped_group(&self, group: &Group) -> quipu_rdb::Group {
        // Without late entries, the first undelivered entry has the lowest id.
        let undelivered =
            self.undelivered(group)
                .take(if self.late.is_empty() { 1 } else { usize::MAX });
        let late = undelivered
            .map(|(id, _)| id)
            .min()
            .filter(|id| *id <= group.last);

        let consumers: Vec<_> = group
            .consumers()
            .map(|(name, time)| (name.to_vec(), time))
            .collect();
        let pending = group.pending.from(Id::MIN).map(|one| quipu_rdb::Pending {
            id: raw(one.id),
            consumer: consumers
                .binary_search_by(|(name, _)| name[..].cmp(one.consumer))
                .ok(),
            time: one.time,
            count: one.count,
        });

        quipu_rdb::Group {
            name: group.name.clone(),
            last: raw(late.and_then(Id::previous).unwrap_or(group.last)),
            read: if late.is_none() { group.read } else { None },
            pending: pending.collect(),
            consumers,
        }
    }
}

impl<'a> PortableStream<'a> {
    /// Returns the stream of a dump, whose groups all get `birth` as their creation time and site.
    pub(crate) fn of_dump(dump: &'a quipu_rdb::Stream, birth: u64) -> Self {
        let mut texts = dump.texts.iter();
        let entry = |&(entry, count)| (id(entry), texts.by_ref().take(count).collect());
        let entries: Vec<(Id, Vec<_>)> = dump.entries.iter().map(entry).collect();
        let last = id(dump.last);

        let group = |group: &'a quipu_rdb::Group| {
            let cursor = id(group.last);
            let consumers = &group.consumers;
            // An entry that its consumer has released has no owner. It stays pending, so that
            // others can claim it.
            let pending = group.pending.iter().map(|one| {
                let owner = one.consumer.map(|at| (&consumers[at].0[..], one.time));
                let (name, time) = owner.unwrap_or_default();
                (name, time, id(one.id), one.count)
            });
            PortableGroup {
                name: &group.name,
                birth,
                delivered: entries.partition_point(|(id, _)| *id <= cursor),
                first: if cursor > last { cursor } else { Id::MIN },
                last: cursor,
                read: group.read,
                consumers: consumers
                    .iter()
                    .map(|(name, time)| (&name[..], *time))
                    .collect(),
                pending: pending.collect(),
            }
        };

        let groups = dump.groups.iter().map(group).collect();
        Self {
            last,
            added: dump.added,
            removed: id(dump.removed),
            groups,
            entries,
        }
    }
}

const fn id((ms, count): quipu_rdb::Id) -> Id {
    Id { ms, count }
}

const fn raw(id: Id) -> quipu_rdb::Id {
    (id.ms, id.count)
}
