//! The consumer groups of a stream.
//!
//! The *cursor* of a group is a version vector: for each incarnation, the change number of its last delivered
//! entry. It is the same at every site, so a new home continues without a gap, although entries arrived there in
//! another order.
//!
//! A group's *birth* tells it apart from other groups with the same name. Its *turn* counts the `XGROUP SETID`
//! commands, so that a concurrent delivery cannot advance a cursor that has been reset.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quipu_crdt::ReplicaId;
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;
use smallvec::SmallVec;

use super::id::{Added, Arrival, Id};
use super::pending::PendingList;
use super::{Stream, first_write};
use crate::causal::{Author, Dot, History, Incarnation};
use crate::collections::memory;
use crate::collections::{Container, Element};

/// Maximum number of entries, besides the delivered ones, that a group's `next` advances over when
/// another site's delivery is applied.
const MAX_EXTRA_STEPS: usize = 16;

/// A consumer group.
#[derive(Clone)]
pub(crate) struct Group {
    pub(crate) name: Vec<u8>,
    /// The creation time in milliseconds, above 16 bits of a hash of the creating site's name. If two sites
    /// concurrently created the group, readers see the one with the greater birth.
    pub(crate) birth: u64,
    /// The change that created it.
    pub(super) dot: Dot,
    /// The number of times that the cursor was set after the group's creation.
    pub(crate) turn: u64,
    /// The cursor: the change number of the last delivered entry of each incarnation, by index.
    pub(super) delivered: Vec<u64>,
    /// Entries up to this id are skipped. It is [`Id::MIN`] unless the cursor was set beyond the end of the stream.
    pub(super) first: Id,
    /// The highest id that was delivered, or to which the cursor was set.
    pub(crate) last: Id,
    /// Redis's `entries-read`: the number of entries that were ever added up to the cursor, if it is known.
    pub(crate) read: Option<u64>,
    /// All entries up to this position in this site's arrival order are delivered.
    pub(super) next: Arrival,
    pub(super) consumers: BTreeMap<Vec<u8>, GroupConsumer>,
    pub(crate) pending: PendingList,
}

/// A consumer of a group.
#[derive(Clone, Default)]
pub(super) struct GroupConsumer {
    /// The latest changes that created the consumer or delivered to it, with their times. The consumer exists
    /// until a removal has seen all of them.
    pub(super) named: SmallVec<[(Dot, u64); 1]>,
    /// The time of its latest read or claim at this site, or 0. It is neither replicated nor logged, so that
    /// polling an empty stream stays a read.
    attempt: Arc<AtomicU64>,
}

/// The groups of a stream. Totals are kept, so that reading them need not visit all groups.
#[derive(Clone, Default)]
pub(super) struct Groups {
    /// The groups with each name, in the order of their births. Readers see the last.
    by_name: BTreeMap<Vec<u8>, Vec<Group>>,
    /// The number of consumers in the groups that readers see.
    consumers: usize,
    /// At least one more than the highest cell of pending entries.
    end: usize,
}

/// A change of a group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum GroupChange<'a> {
    /// Creates the group if `progress.turn` is 0, and sets its cursor.
    ///
    /// If `is_new`, all entries are undelivered. Otherwise those that the author had seen count as delivered.
    /// `progress.numbers` overrides that for some incarnations. Ids up to `first` are skipped.
    Begin {
        is_new: bool,
        first: Id,
        progress: GroupProgress,
    },
    /// Removes the groups with this name that the author had seen.
    End,
    /// Makes entries pending for a consumer, which is created if it is missing. Each entry has its delivery count.
    /// `progress` advances the cursor.
    Take {
        #[serde(borrow)]
        consumer: &'a Bytes,
        time: u64,
        entries: Vec<(Id, u64)>,
        progress: Option<GroupProgress>,
    },
    /// Removes entries from the pending list, unless they were concurrently delivered again.
    Acknowledge(Vec<Id>),
    /// Removes a consumer and its pending entries.
    Leave(#[serde(borrow)] &'a Bytes),
}

/// A move of a group's cursor.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct GroupProgress {
    /// The group's [turn](Group::turn). A move from an earlier turn is ignored.
    pub(crate) turn: u64,
    /// The number of the last delivered entry of some incarnations.
    pub(crate) numbers: Vec<(ReplicaId, u64)>,
    pub(crate) last: Id,
    pub(crate) read: Option<u64>,
}

impl Group {
    pub(super) fn new(name: &[u8], birth: u64, dot: Dot) -> Self {
        Self {
            name: name.to_vec(),
            birth,
            dot,
            turn: 0,
            delivered: Vec::new(),
            first: Id::MIN,
            last: Id::MIN,
            read: None,
            next: Arrival::default(),
            consumers: BTreeMap::new(),
            pending: PendingList::default(),
        }
    }

    /// Returns true if an entry was delivered, or is skipped.
    pub(super) fn has_delivered(&self, entry: &Element<'_, Added>) -> bool {
        entry.compare(&self.first).is_le() || self.cursor_covers(entry)
    }

    /// Returns true if the cursor of the group has passed a change that added an entry.
    pub(super) fn cursor_covers(&self, entry: &Element<'_, Added>) -> bool {
        entry
            .writes()
            .any(|write| write.dot.number() <= self.delivered_of(write.dot.incarnation()))
    }

    /// Returns the number of the last delivered entry of an incarnation, or 0.
    pub(super) fn delivered_of(&self, incarnation: Incarnation) -> u64 {
        self.delivered
            .get(usize::from(incarnation))
            .copied()
            .unwrap_or(0)
    }

    /// Returns the consumers, each with the time of its latest delivery, or else of its creation.
    pub(crate) fn consumers(&self) -> impl ExactSizeIterator<Item = (&[u8], u64)> {
        let latest = |named: &[(Dot, u64)]| named.iter().map(|(_, time)| *time).max().unwrap_or(0);
        self.consumers
            .iter()
            .map(move |(name, consumer)| (&name[..], latest(&consumer.named)))
    }

    /// Returns the [consumers](Self::consumers) that clients see.
    pub(crate) fn listed_consumers(&self) -> impl ExactSizeIterator<Item = (&[u8], u64)> {
        self.consumers().skip(self.has_placeholder().into())
    }

    /// Returns true if the first consumer only holds the imported entries that Redis's `XNACK` has released. It has no
    /// name, and was never active.
    pub(crate) fn has_placeholder(&self) -> bool {
        matches!(self.consumers().next(), Some(([], 0)))
    }

    /// Records that a consumer tries to read or claim entries.
    pub(crate) fn record_attempt(&self, consumer: &[u8], now: u64) {
        if let Some(consumer) = self.consumers.get(consumer) {
            consumer.attempt.store(now, Ordering::Relaxed);
        }
    }

    /// Returns the time of a consumer's latest attempt at this site, or 0.
    pub(crate) fn attempt_of(&self, consumer: &[u8]) -> u64 {
        self.consumers
            .get(consumer)
            .map_or(0, |consumer| consumer.attempt.load(Ordering::Relaxed))
    }

    pub(crate) fn has_consumer(&self, name: &[u8]) -> bool {
        self.consumers.contains_key(name)
    }

    /// Marks the entries of an incarnation up to a change number as delivered.
    pub(super) fn raise_cursor(&mut self, incarnation: Incarnation, number: u64) {
        let incarnation = usize::from(incarnation);
        if self.delivered.len() <= incarnation {
            self.delivered.resize(incarnation + 1, 0);
        }
        self.delivered[incarnation] = self.delivered[incarnation].max(number);
    }

    /// Applies the deliveries of a [`GroupChange::Take`], and creates the consumer if it is missing.
    fn assign(&mut self, consumer: &[u8], time: u64, entries: &[(Id, u64)], author: &Author<'_>) {
        let named = &mut self.consumers.entry(consumer.to_vec()).or_default().named;
        named.retain(|(dot, _)| !author.has_seen(*dot));
        named.push((author.dot, time));
        self.pending.assign(consumer, time, entries, author);
    }

    /// Removes a consumer and its pending entries, as far as the author had seen them.
    fn remove_consumer(&mut self, consumer: &[u8], author: &Author<'_>) {
        if let Some(GroupConsumer { named, .. }) = self.consumers.get_mut(consumer) {
            named.retain(|(dot, _)| !author.has_seen(*dot));
            if named.is_empty() {
                self.consumers.remove(consumer);
            }
        }
        self.pending.remove_consumer(consumer, author);
    }

    /// Advances the cursor. Returns false and does nothing if the cursor was set anew meanwhile.
    fn advance(&mut self, progress: &GroupProgress, history: &History) -> bool {
        if progress.turn != self.turn {
            return false;
        }

        for (incarnation, number) in &progress.numbers {
            if let Some(incarnation) = history.find(*incarnation) {
                self.raise_cursor(incarnation, *number);
            }
        }
        self.last = self.last.max(progress.last);
        self.read = progress.read;
        true
    }

    /// Applies a [`GroupChange::Begin`], unless the group has a later turn. Concurrent cursors of one turn are
    /// joined, and the one with the highest id decides [`Self::read`]. `next` is the new value of [`Self::next`].
    fn set_cursor(
        &mut self,
        (is_new, first, next): (bool, Id, Arrival),
        progress: &GroupProgress,
        author: &Author<'_>,
        history: &History,
    ) {
        if progress.turn < self.turn {
            return;
        }
        let replaces = progress.turn > self.turn || author.dot == self.dot;
        if progress.turn > self.turn {
            self.turn = progress.turn;
            self.delivered = Vec::new();
            self.last = Id::MIN;
        }

        let numbers = progress
            .numbers
            .iter()
            .filter_map(|(id, last)| Some((history.find(*id)?, *last)));
        let numbers: BTreeMap<Incarnation, u64> = numbers.collect();
        for incarnation in (0..=Incarnation::MAX).take(history.all_known().len()) {
            let default = if is_new {
                0
            } else if incarnation == author.dot.incarnation() {
                author.dot.number()
            } else {
                author.seen_of(incarnation)
            };
            let number = numbers.get(&incarnation).copied().unwrap_or(default);
            if number > 0 {
                self.raise_cursor(incarnation, number);
            }
        }

        if replaces || (progress.last, progress.read) > (self.last, self.read) {
            self.read = progress.read;
        }
        if replaces || first > self.first {
            self.first = first;
        }
        self.last = self.last.max(progress.last);
        self.next = next;
    }
}

impl Groups {
    pub(super) fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// Returns a number above all cells of pending entries.
    pub(super) const fn end(&self) -> usize {
        self.end
    }

    /// Returns all groups by name and birth, also those that readers do not see.
    pub(super) fn all(&self) -> impl Iterator<Item = &Group> {
        self.by_name.values().flatten()
    }

    /// Makes the pending lists copy-on-write, so that the following clones are cheap.
    pub(super) fn share(&mut self) {
        for group in self.by_name.values_mut().flatten() {
            group.pending.share();
        }
    }

    fn get(&self, name: &[u8], birth: u64) -> Option<&Group> {
        self.by_name
            .get(name)?
            .iter()
            .find(|group| group.birth == birth)
    }

    /// Adds a group, in place of one with the same name and birth.
    pub(super) fn put(&mut self, group: Group) {
        let name = group.name.clone();
        self.by_name
            .entry(name.clone())
            .or_default()
            .reserve_exact(1);
        self.change_named(&name, |named| {
            match named.binary_search_by_key(&group.birth, |known| known.birth) {
                Ok(at) => named[at] = group,
                Err(at) => named.insert(at, group),
            }
        });
    }

    /// Changes a group, if it exists.
    pub(super) fn change(&mut self, name: &[u8], birth: u64, change: impl FnOnce(&mut Group)) {
        self.change_named(name, |named| {
            if let Some(group) = named.iter_mut().find(|group| group.birth == birth) {
                change(group);
            }
        });
    }

    /// Changes each group with a name, whatever its birth is.
    fn change_each(&mut self, name: &[u8], change: impl FnMut(&mut Group)) {
        self.change_named(name, |named| named.iter_mut().for_each(change));
    }

    /// Changes the groups with a name, and updates the totals.
    fn change_named(&mut self, name: &[u8], change: impl FnOnce(&mut Vec<Group>)) {
        let Some(named) = self.by_name.get_mut(name) else {
            return;
        };

        let consumers = |named: &[Group]| named.last().map_or(0, |group| group.consumers.len());
        self.consumers -= consumers(named);
        change(named);
        self.consumers += consumers(named);

        self.end = named
            .iter()
            .map(|group| group.pending.stored().end())
            .fold(self.end, usize::max);
        if named.is_empty() {
            self.by_name.remove(name);
        }
    }

    /// Adds the groups of `others`, except those whose name and birth are already here.
    pub(super) fn join(&mut self, others: Self) {
        for group in others.by_name.into_values().flatten() {
            if self.get(&group.name, group.birth).is_none() {
                self.put(group);
            }
        }
    }

    /// Removes and returns the groups whose creation passes `test`.
    pub(super) fn extract(&mut self, test: &dyn Fn(Dot) -> bool) -> Self {
        let mut taken = Self::default();
        for group in std::mem::take(self).by_name.into_values().flatten() {
            if test(group.dot) {
                taken.put(group);
            } else {
                self.put(group);
            }
        }
        taken
    }

    pub(super) fn memory(&self, samples: usize) -> usize {
        let of_group = |group: &Group| {
            let consumers = memory::of_btree::<(Vec<u8>, GroupConsumer)>(group.consumers.len());
            2 * group.name.len()
                + memory::of_vec(&group.delivered)
                + consumers
                + group.pending.memory(samples)
        };
        let of_name = |groups: &Vec<Group>| {
            memory::of_vec(groups) + groups.iter().map(of_group).sum::<usize>()
        };

        let names = self.by_name.len();
        let groups = memory::extrapolate(names, self.by_name.values().take(samples).map(of_name));
        memory::of_btree::<(Vec<u8>, Vec<Group>)>(names) + groups
    }
}

/// Reading.
impl Stream {
    /// Returns the group with a name that readers see.
    pub(crate) fn group(&self, name: &[u8]) -> Option<&Group> {
        self.groups.by_name.get(name)?.last()
    }

    /// Returns the groups that readers see.
    pub(crate) fn groups(&self) -> impl Iterator<Item = &Group> {
        self.groups
            .by_name
            .values()
            .filter_map(|named| named.last())
    }

    pub(crate) fn count_groups(&self) -> usize {
        self.groups.by_name.len()
    }

    /// Returns the number of consumers in the groups that readers see.
    pub(crate) const fn count_consumers(&self) -> usize {
        self.groups.consumers
    }

    /// Returns true if a group has an entry pending, or has not read it. A late entry can have any id.
    pub(crate) fn is_referenced(&self, id: Id) -> bool {
        let entry = self.entries.at(&id);
        let is_unread = |group: &Group| {
            entry
                .as_ref()
                .map_or(group.last < id, |entry| !group.has_delivered(entry))
        };
        self.groups()
            .any(|group| is_unread(group) || group.pending.at(id).is_some())
    }

    /// Returns the entries that were not delivered to a group, in the order of arrival.
    pub(crate) fn undelivered(&self, group: &Group) -> impl Iterator<Item = (Id, Dot)> {
        let elements = self
            .elements_after(self.start_of(group))
            .filter(|(_, entry)| !group.has_delivered(entry));
        elements.map(|(_, entry)| (entry.position(), first_write(&entry).dot))
    }

    /// Returns a lower bound, in arrival order, for the entries that a group has not received. Needs no
    /// search.
    pub(super) fn start_of(&self, group: &Group) -> Arrival {
        let delivered = if self.authors.are_delivered(group) {
            group.next.max(self.arrival_end())
        } else {
            group.next
        };
        let skipped = Arrival {
            top: group.first,
            number: u64::MAX,
        };
        if group.first == Id::MIN {
            delivered
        } else {
            delivered.max(skipped)
        }
    }

    /// Returns the position in the arrival order up to which everything is delivered to a group. Looks at no more than
    /// `steps` entries.
    fn delivered_until(&self, group: &Group, steps: usize) -> Arrival {
        let start = self.start_of(group);
        let delivered = self
            .elements_after(start)
            .take(steps)
            .take_while(|(_, entry)| group.has_delivered(entry));
        delivered.last().map_or(start, |(arrival, _)| arrival)
    }
}

/// A group's `entries-read` and `lag`, as Redis 7 computes them. They are only known while no entry was removed
/// beyond the group's cursor.
impl Stream {
    pub(crate) fn first_id(&self) -> Option<Id> {
        self.id_at(0)
    }

    /// Returns true if `XDEL` may have removed an entry at `id` or later, from between the remaining entries.
    fn has_gap_after(&self, id: Id) -> bool {
        self.removed > Id::MIN
            && self.first_id().is_some_and(|first| first <= self.removed)
            && id <= self.removed
    }

    /// Returns the number of entries that were ever added up to an id, if it is known.
    fn count_until(&self, id: Id) -> Option<u64> {
        if self.added == 0 {
            return Some(0);
        }

        let last = self.last_id();
        let Some(first) = self.first_id() else {
            return (id <= last).then_some(self.added);
        };
        if id == last {
            return Some(self.added);
        }

        let before = self.added.saturating_sub(self.len() as u64);
        let is_known = id <= first && (self.removed == Id::MIN || self.removed < first);
        is_known.then_some(before + u64::from(id == first))
    }

    /// Returns a group's `entries-read` after the entries with these ids are delivered, or `None` if it is unknown.
    pub(crate) fn read_with(&self, group: &Group, ids: &[Id]) -> Option<u64> {
        let Group {
            mut last, mut read, ..
        } = *group;
        for id in ids {
            if *id > last {
                read = match read {
                    Some(read) if !self.has_gap_after(*id) => Some(read + 1),
                    _ => self.count_until(*id),
                };
                last = *id;
            } else {
                // A late entry.
                read = read.map(|read| read + 1);
            }
        }
        read
    }

    /// Returns a group's `entries-read` and `lag` for `XINFO`, each `None` if it is unknown. As in Redis 7.4, the lag is
    /// negative after an `ENTRIESREAD` above the number of added entries.
    pub(crate) fn read_and_lag(&self, group: &Group) -> (Option<u64>, Option<i64>) {
        if !self.late.is_empty() {
            // Late entries make ids useless for telling which entries were read.
            let lag = self.lag(group) as u64;
            return (Some(self.added.saturating_sub(lag)), lag.try_into().ok());
        }
        if self.added == 0 {
            return (group.read, Some(0));
        }

        let read = match group.read {
            Some(read) if !self.has_gap_after(group.last) => Some(read),
            _ => self.count_until(group.last),
        };
        (
            group.read,
            read.and_then(|read| self.added.checked_signed_diff(read)),
        )
    }
}

/// Changes.
impl Stream {
    /// Applies a change to a group. `End`, `Acknowledge` and `Leave` ignore `birth`, and affect all groups with the
    /// name.
    pub(super) fn change_group(
        &mut self,
        (name, birth): (&[u8], u64),
        change: &GroupChange<'_>,
        author: &Author<'_>,
        history: &History,
    ) {
        match change {
            GroupChange::End => {
                self.groups.change_named(name, |named| {
                    named.retain(|group| !author.has_seen(group.dot));
                });
            }
            GroupChange::Acknowledge(ids) => self.groups.change_each(name, |group| {
                for id in ids {
                    group.pending.acknowledge(*id, author);
                }
            }),
            GroupChange::Leave(consumer) => {
                self.groups
                    .change_each(name, |group| group.remove_consumer(consumer, author));
            }
            GroupChange::Begin {
                is_new,
                first,
                progress,
            } => {
                if progress.turn == 0 && self.groups.get(name, birth).is_none() {
                    self.groups.put(Group::new(name, birth, author.dot));
                }

                let next = if *is_new || !author.has_seen_all(history) {
                    Arrival::default()
                } else if progress.numbers.is_empty() {
                    self.arrival_end()
                } else {
                    self.arrival_of(progress.last)
                };
                self.groups.change(name, birth, |group| {
                    group.set_cursor((*is_new, *first, next), progress, author, history);
                });
            }
            GroupChange::Take {
                consumer,
                time,
                entries,
                progress,
            } => {
                let mut is_moved = false;
                self.groups.change(name, birth, |group| {
                    group.assign(consumer, *time, entries, author);
                    is_moved = progress
                        .as_ref()
                        .is_some_and(|progress| group.advance(progress, history));
                });

                // `History` already has this site's own change when it is applied. Its command has just scanned
                // the same entries, so the scan needs no limit.
                let is_own = history.known(author.dot.incarnation()) >= author.dot.number();
                let steps = if is_own {
                    usize::MAX
                } else {
                    entries.len() + MAX_EXTRA_STEPS
                };
                if is_moved && let Some(group) = self.groups.get(name, birth) {
                    let next = self.delivered_until(group, steps);
                    self.groups.change(name, birth, |group| group.next = next);
                    self.entries.set_bookmark(&next.top);
                }
            }
        }
    }
}

#[cfg(test)]
impl Group {
    /// Describes the content without site-local details.
    pub(super) fn dump(&self, history: &History) -> String {
        use crate::collections::chunk::Write;
        use crate::types::sorted;

        let name = |dot| history.wire_id(dot);
        let delivered = (0..)
            .zip(&self.delivered)
            .filter(|(_, number)| **number > 0);
        let delivered =
            sorted(delivered.map(|(incarnation, number)| (history.id(incarnation), number)));
        let named =
            |named: &[(Dot, u64)]| sorted(named.iter().map(|(dot, time)| (name(*dot), *time)));
        let consumers: Vec<_> = self
            .consumers
            .iter()
            .map(|(name, one)| (name, named(&one.named)))
            .collect();

        self.pending.assert_indexes();
        let write = |write: Write<'_>| (name(write.dot), write.time, write.value.to_vec());
        let pending = self.pending.stored().elements(0);
        let pending: Vec<_> = pending
            .map(|one| (one.position(), sorted(one.writes().map(write))))
            .collect();

        let group = (&self.name, self.birth, name(self.dot), self.turn, self.last);
        format!("{group:?} {delivered:?} {consumers:?} {pending:?}")
    }
}
