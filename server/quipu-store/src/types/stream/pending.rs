//! The pending entries of a consumer group, by id and by consumer.
//!
//! A delivery or a claim (`XCLAIM`) adds a pending entry, and an acknowledgement removes it. An entry that one site
//! claims while another acknowledges it stays pending.

use std::collections::{BTreeMap, BTreeSet};

use serde_bytes::Bytes;
use smallvec::SmallVec;

use super::id::{Added, Id};
use super::id_set::IdSet;
use crate::causal::{Author, Dot};
use crate::collections::memory;
use crate::collections::{Container, Element, Sequence, Write};
use crate::varint::{take, write};

/// An entry that was delivered and not acknowledged.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Pending<'a> {
    pub(crate) id: Id,
    pub(crate) consumer: &'a [u8],
    /// The time of its last delivery in milliseconds.
    pub(crate) time: u64,
    /// The number of deliveries.
    pub(crate) count: u64,
}

/// The pending entries of a group.
#[derive(Clone, Default)]
pub(crate) struct PendingList {
    /// The pending entries, each with the time of its delivery. The other fields are indexes into them.
    entries: Sequence<Added>,
    /// The ids of each consumer that has some.
    by_consumer: BTreeMap<Vec<u8>, IdSet>,
    /// The entries with concurrent deliveries. They are listed under the consumer of the latest.
    contested: BTreeSet<Id>,
}

/// Reading.
impl PendingList {
    /// Makes the entries copy-on-write, so that the following clones are cheap.
    pub(super) fn share(&mut self) {
        self.entries.share();
        self.by_consumer.values_mut().for_each(IdSet::share);
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns the pending entries from `id` on, in the order of ids.
    pub(crate) fn from(&self, id: Id) -> impl Iterator<Item = Pending<'_>> {
        self.entries.from(&id).map(|entry| pending(&entry))
    }

    pub(crate) fn at(&self, id: Id) -> Option<Pending<'_>> {
        self.entries.at(&id).map(|entry| pending(&entry))
    }

    /// Returns the lowest and the highest id.
    pub(crate) fn ends(&self) -> Option<(Id, Id)> {
        Some((self.from(Id::MIN).next()?.id, self.entries.last()?))
    }

    /// Returns the entries of a consumer from an id on.
    pub(crate) fn of(
        &self,
        consumer: &[u8],
        from: Id,
    ) -> impl Iterator<Item = Pending<'_>> + use<'_> {
        let ids = self
            .by_consumer
            .get(consumer)
            .into_iter()
            .flat_map(move |ids| ids.from(from));
        ids.filter_map(|id| self.at(id))
    }

    /// Returns the number of entries of a consumer.
    pub(crate) fn count_of(&self, consumer: &[u8]) -> usize {
        self.by_consumer.get(consumer).map_or(0, IdSet::len)
    }

    /// Returns each consumer that has pending entries, with the number of these.
    pub(crate) fn counts(&self) -> impl ExactSizeIterator<Item = (&[u8], usize)> {
        self.by_consumer
            .iter()
            .map(|(name, ids)| (&name[..], ids.len()))
    }

    /// Returns the entries as they are stored.
    pub(super) const fn stored(&self) -> &Sequence<Added> {
        &self.entries
    }

    pub(super) fn memory(&self, samples: usize) -> usize {
        let consumers = self.by_consumer.len();
        let ids = self
            .by_consumer
            .iter()
            .map(|(name, ids)| name.len() + ids.memory(samples));
        self.entries.chunk_memory(samples)
            + memory::of_btree::<(Vec<u8>, IdSet)>(consumers)
            + memory::extrapolate(consumers, ids.take(samples))
    }
}

/// Changes.
impl PendingList {
    /// Makes entries pending for a consumer, each with its delivery count. Replaces the deliveries of these entries
    /// that the author had seen.
    pub(super) fn assign(
        &mut self,
        consumer: &[u8],
        time: u64,
        entries: &[(Id, u64)],
        author: &Author<'_>,
    ) {
        let Some((first, _)) = entries.first() else {
            return;
        };

        let value = |count| {
            let mut value = Vec::with_capacity(consumer.len() + 1);
            write(&mut value, count);
            value.extend_from_slice(consumer);
            value
        };
        let values: Vec<(Id, Vec<u8>)> = entries
            .iter()
            .map(|(id, count)| (*id, value(*count)))
            .collect();
        let writes = values.iter().map(|(id, value)| {
            let write = Write {
                time,
                value: Bytes::new(value),
                dot: author.dot,
            };
            (*id, write)
        });

        if self.entries.last() < Some(*first) && entries.is_sorted_by(|one, next| one.0 < next.0) {
            // New deliveries go to the end, where a batch takes little more time than one.
            let elements: Vec<_> = writes.map(|(id, write)| Element::of(id, write)).collect();
            self.entries.add(&elements);
            let ids = self.by_consumer.entry(consumer.to_vec()).or_default();
            return ids.extend(entries.iter().map(|(id, _)| *id));
        }

        for (id, write) in writes {
            self.change(id, id, &|entries| {
                entries.put(&id, write, |dot| author.has_seen(dot));
            });
        }
    }

    /// Ends the deliveries of an entry that the author had seen.
    pub(super) fn acknowledge(&mut self, id: Id, author: &Author<'_>) {
        self.remove(id, &|write| author.has_seen(write.dot));
    }

    /// Ends the deliveries to a consumer that the author had seen.
    pub(super) fn remove_consumer(&mut self, consumer: &[u8], author: &Author<'_>) {
        let own = self
            .by_consumer
            .get(consumer)
            .into_iter()
            .flat_map(|ids| ids.from(Id::MIN));
        let ids: Vec<_> = own.chain(self.contested.iter().copied()).collect();

        for id in ids {
            self.remove(id, &|write| {
                unpack_delivery(write.value).1 == consumer && author.has_seen(write.dot)
            });
        }
    }

    /// Adds the chunks of a snapshot. `name` translates their dots to the incarnation indexes of this store.
    pub(super) fn restore(&mut self, snapshot: Vec<&Bytes>, name: &impl Fn(Dot) -> Dot) {
        for chunk in snapshot {
            let new = Sequence::<Added>::translated_elements(chunk, name);
            let ids = || new.iter().map(Element::position);
            if let Some((first, last)) = ids().min().zip(ids().max()) {
                self.change(first, last, &|entries| entries.add(&new));
            }
        }
        self.entries.compact();
    }

    /// Removes the deliveries of an entry for which `is_removed` is true, and updates the indexes.
    fn remove(&mut self, id: Id, is_removed: &dyn Fn(Write<'_>) -> bool) {
        let mut consumer = None;
        let mut has_remaining = false;
        self.entries.retain(Some((&id, &id)), &mut |_, write| {
            consumer
                .get_or_insert_with(|| ConsumerName::from_slice(unpack_delivery(write.value).1));
            let is_kept = !is_removed(write);
            has_remaining |= is_kept;
            is_kept
        });

        if let Some(consumer) = consumer {
            self.unindex(id, &consumer);
        }
        if has_remaining {
            self.index(&self.owners(id, id));
        }
    }

    /// Makes a change between two ids, both included, and updates the indexes.
    fn change(&mut self, first: Id, last: Id, change: &dyn Fn(&mut Sequence<Added>)) {
        let before = self.owners(first, last);
        change(&mut self.entries);
        let after = self.owners(first, last);
        if before != after {
            for owner in &before {
                self.unindex(owner.id, &owner.consumer);
            }
            self.index(&after);
        }
    }

    /// Adds entries to the indexes.
    fn index(&mut self, owners: &[Owner]) {
        self.contested.extend(
            owners
                .iter()
                .filter(|owner| owner.is_contested)
                .map(|owner| owner.id),
        );
        for run in owners.chunk_by(|one, next| one.consumer == next.consumer) {
            let ids = self
                .by_consumer
                .entry(run[0].consumer.to_vec())
                .or_default();
            ids.extend(run.iter().map(|owner| owner.id));
        }
    }

    /// Removes an entry from the indexes.
    fn unindex(&mut self, id: Id, consumer: &[u8]) {
        self.contested.remove(&id);
        if let Some(ids) = self.by_consumer.get_mut(consumer) {
            ids.remove(id);
            if ids.is_empty() {
                self.by_consumer.remove(consumer);
            }
        }
    }

    /// Returns the index data of the entries in `first..=last`.
    fn owners(&self, first: Id, last: Id) -> SmallVec<[Owner; 1]> {
        let entries = self
            .entries
            .from(&first)
            .take_while(|entry| entry.compare(&last).is_le());
        let owners = entries.map(|entry| {
            let Pending { id, consumer, .. } = pending(&entry);
            Owner {
                id,
                consumer: SmallVec::from_slice(consumer),
                is_contested: entry.writes().count() > 1,
            }
        });
        owners.collect()
    }
}

type ConsumerName = SmallVec<[u8; 64]>;

/// The content of the indexes for one entry.
#[derive(PartialEq)]
struct Owner {
    id: Id,
    consumer: ConsumerName,
    is_contested: bool,
}

/// Decodes a stored entry. Of concurrent deliveries, the latest wins.
fn pending<'a>(entry: &Element<'a, Added>) -> Pending<'a> {
    // The first value is that of the latest delivery.
    let (time, value) = entry.values().next().unwrap_or_default();
    let (count, consumer) = unpack_delivery(value);
    Pending {
        id: entry.position(),
        consumer,
        time,
        count,
    }
}

/// Returns the number of deliveries and the consumer.
fn unpack_delivery(mut value: &[u8]) -> (u64, &[u8]) {
    (take(&mut value), value)
}

#[cfg(test)]
impl PendingList {
    /// Panics unless the indexes agree with the entries.
    pub(super) fn assert_indexes(&self) {
        let mut by_consumer = BTreeMap::<_, Vec<_>>::new();
        let all = self.owners(Id::MIN, Id::MAX);
        for owner in &all {
            by_consumer
                .entry(&owner.consumer[..])
                .or_default()
                .push(owner.id);
        }

        let indexed = self
            .by_consumer
            .iter()
            .map(|(name, ids)| (&name[..], ids.from(Id::MIN).collect()));
        assert_eq!(indexed.collect::<BTreeMap<_, _>>(), by_consumer);
        assert!(
            all.iter()
                .filter(|owner| owner.is_contested)
                .map(|owner| &owner.id)
                .eq(&self.contested)
        );
    }
}
