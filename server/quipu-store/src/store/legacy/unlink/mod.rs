//! Reading [`Change::UnlinkMaps`], a removal of a large hash or sorted set in format 10.
//!
//! Other removals list the sums that their author had seen, because a site with a concurrent increment has only the new
//! total. This one lists none. Suppose that Oslo's sum is 1,000 when Paris unlinks the key, and that Oslo concurrently
//! adds 1. That sum is *continued*, and Oslo finds its removed *prefix* in its own frame, which says "1,001, of which 1
//! is new". It removes the sums one by one, and applies the rest of the change as a [`Change::ClearMaps`].
//!
//! The frames that the author had not seen are normally among the [recent frames](crate::store::flush). If they are not,
//! and a sum is continued, the removal waits. The host then [searches](UnseenWrites) its WAL, and adds the prefixes to
//! the frame of the removal. It logs that frame, so a restart needs no second search.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::ReplicaId;
use serde_bytes::Bytes;

use crate::causal::{Author, Dot, History, Incarnation};
use crate::frame::{Frame, Parsed};
use crate::keyspace::Content;
use crate::number::Number;
use crate::store::Store;
use crate::store::flush::seen_at;
use crate::types::counter::merge::Increments;
use crate::types::packed_sums::{PackedSumsWriter, pieces};
use crate::types::removed_sum::{OwnedPlace, Place, RemovedSum};
use crate::types::zset::ScoreChange;
use crate::types::{AnyChange, Change, Fields, SortedSet};

/// The counter and the author of a sum.
type SumId = (OwnedPlace, Incarnation);

/// The sum for which a removal has last had to wait. That removal is retried often, and need not look further.
#[derive(Default)]
pub(in crate::store) struct AwaitedSum(Option<SumId>);

/// The search for the increments of some keys that the author of their removal had not seen.
pub struct UnseenWrites {
    /// The author of the removal.
    author: Incarnation,
    /// The last change of each incarnation that the author had seen, or that the search has read.
    read: Vec<u64>,
    keys: BTreeMap<Vec<u8>, Prefixes>,
}

impl UnseenWrites {
    /// Reads a frame that the store has applied. Ignores it unless it is the next unseen one of its author.
    pub fn add(&mut self, frame: &Frame, store: &Store) {
        let Some(author) = self.author_of_next(frame, &store.history) else {
            return;
        };

        if !self.keys.is_empty() {
            let Ok(parsed) = Parsed::parse(&frame.bytes) else {
                return;
            };
            for change in &parsed.changes {
                if let Some(prefixes) = self.keys.get_mut(change.key()) {
                    prefixes.add_increment(change, author);
                }
            }
        }

        let index = usize::from(author);
        self.read.resize(self.read.len().max(index + 1), 0);
        self.read[index] = frame.last;
    }

    fn new<'a>(keys: impl IntoIterator<Item = &'a [u8]>, author: &Author<'_>) -> Self {
        let keys = keys
            .into_iter()
            .map(|key| (key.to_vec(), Prefixes::default()));
        Self {
            author: author.dot.incarnation(),
            read: author.seen.to_vec(),
            keys: keys.collect(),
        }
    }

    /// Searches the recent frames of a store.
    fn in_recent(key: Option<&[u8]>, author: &Author<'_>, store: &Store) -> Self {
        let mut search = Self::new(key, author);
        for frame in store.recent.unseen_by(author, &store.history) {
            search.add(frame, store);
        }
        search
    }

    /// Returns the prefixes that the search has found for a removal, and those that its frame has already.
    fn take_prefixes(&mut self, removal: &Change<'_>, history: &History) -> Prefixes {
        let mut prefixes = self.keys.remove(removal.key()).unwrap_or_default();
        prefixes.add_found(removal, history);
        prefixes
    }

    fn author_of_next(&self, frame: &Frame, history: &History) -> Option<Incarnation> {
        let author = history.find(frame.incarnation)?;
        let is_next = frame.first == self.read_of(author) + 1 && frame.first <= frame.last;
        (is_next && author != self.author).then_some(author)
    }

    /// Returns true if the search has read all unseen changes of an incarnation that the store knows.
    fn covers(&self, incarnation: Incarnation, history: &History) -> bool {
        incarnation == self.author || self.read_of(incarnation) >= history.known(incarnation)
    }

    fn read_of(&self, incarnation: Incarnation) -> u64 {
        let read = self.read.get(usize::from(incarnation));
        read.copied().unwrap_or(0)
    }
}

/// The totals of the sums of one key before their first concurrent increments.
#[derive(Default)]
struct Prefixes(BTreeMap<SumId, Number>);

impl Prefixes {
    /// Reads a change of the key. The changes of each incarnation must come in order, and without a gap.
    fn add_increment(&mut self, change: &Change<'_>, author: Incarnation) {
        let (place, total) = match change {
            Change::Increment { at, total, by } => (Place::of(at.field), total.minus(by)),
            Change::Sale { share, sale, .. } => (Place::Field(share), sale.total.clone()),
            Change::Part {
                change: AnyChange::SortedSet(ScoreChange::Increment { member, total, by }),
                ..
            } => (Place::Score(member), total.minus(by)),
            _ => return,
        };
        self.add(place, author, total);
    }

    /// Adds the prefixes that an earlier search has put into a removal.
    fn add_found(&mut self, removal: &Change<'_>, history: &History) {
        let Change::UnlinkMaps { found, .. } = removal else {
            return;
        };

        let known = found
            .iter()
            .filter_map(|(of, sums)| Some((history.find(*of)?, sums)));
        for (of, sums) in known {
            for (place, total) in sums.iter() {
                self.add(place, of, total);
            }
        }
    }

    fn add(&mut self, place: Place<'_>, of: Incarnation, total: Number) {
        if place != Place::String {
            self.0.entry((OwnedPlace::of(place), of)).or_insert(total);
        }
    }
}

impl Store {
    /// Begins the search for a frame that the store has answered with [`Receipt::Forgotten`](crate::Receipt::Forgotten).
    /// Returns `None` if the frame unlinks nothing, or if it has a flush, which needs the unseen frames themselves.
    pub fn begin_unlink_search(&self, frame: &Frame) -> Option<UnseenWrites> {
        let frame = Parsed::parse(&frame.bytes).ok()?;
        if frame.changes.iter().any(Change::is_flush) {
            return None;
        }

        let (dot, seen) = self.author_of(&frame)?;
        let keys = unlinks(&frame).map(Change::key);
        let search = UnseenWrites::new(keys, &Author { dot, seen: &seen });
        (!search.keys.is_empty()).then_some(search)
    }

    /// Returns a frame with the prefixes that its search has found. If that has read all frames that the author had not
    /// seen, the store can apply the result. Returns `None` if the frame is no longer the next of its author.
    pub fn end_unlink_search(&self, frame: &Frame, mut search: UnseenWrites) -> Option<Frame> {
        let mut lists = Vec::new();
        let mut frame = Parsed::parse(&frame.bytes).ok()?;
        let (dot, seen) = self.author_of(&frame)?;
        let author = Author { dot, seen: &seen };

        for change in unlinks(&frame) {
            // A second removal of the key in the same frame finds no prefix left.
            let prefixes = search.take_prefixes(change, &self.history);
            lists.push(self.list_prefixes(change.key(), &prefixes, &author));
        }

        let unlinks = frame.changes.iter_mut().filter(|change| change.is_unlink());
        for (change, lists) in unlinks.zip(&lists) {
            if let Change::UnlinkMaps { found, .. } = change {
                *found = pieces(lists);
            }
        }
        Some(frame.encode())
    }

    /// Returns false if the next frame of an author unlinks a continued sum whose prefix the store cannot find.
    pub(in crate::store) fn can_unlink(&mut self, frame: &Parsed<'_>) -> bool {
        let has_unlinks = unlinks(frame).next().is_some();
        let Some((dot, seen)) = has_unlinks.then(|| self.author_of(frame)).flatten() else {
            return true;
        };
        let author = Author { dot, seen: &seen };
        let search = UnseenWrites::in_recent(None, &author, self);

        let mut checked = BTreeSet::new();
        let mut firsts = unlinks(frame).filter(|change| checked.insert(change.key()));
        self.awaited_sum.0 = firsts.find_map(|it| self.find_lost_prefix(it, &author, &search));
        self.awaited_sum.0.is_none()
    }

    /// Removes the sums that the author of a [`Change::UnlinkMaps`] had seen, and returns the rest of that change.
    /// `is_reapplied` is as in [`Self::apply_change`].
    pub(in crate::store) fn remove_unlisted_sums<'a>(
        &mut self,
        removal: &'a Change<'_>,
        author: &Author<'_>,
        is_reapplied: bool,
    ) -> Change<'a> {
        // A draft keeps no frames, so it would miss the prefixes of the sums that its open frames continue. It copies the
        // result instead, and applies those frames again.
        debug_assert!(!self.draft.is_on(), "a draft cannot find prefixes");
        self.draft_sync.interrupt();

        let key = removal.key();
        self.before_change(key);
        let sums = self.unlisted_sums(removal, author);

        if !is_reapplied {
            // A continued sum needs no tombstone, because it stays with a record of its removed prefix.
            let id = self.history.wire_id(author.dot);
            for sum in sums.iter().filter(|sum| author.has_seen(sum.last)) {
                let of = self.history.id(sum.last.incarnation());
                self.tombstones.add(key, of, sum.removed(), id, self.now);
            }
        }

        if !sums.is_empty() {
            let (seed, keys) = (self.keys.seed(), self.keys.len());
            self.keys.restore(key, |object| {
                for sum in &sums {
                    object.remove_sum(sum.last.incarnation(), &sum.removed(), seed);
                }
            });
            self.lookups.removed += u64::from(!is_reapplied && self.keys.len() < keys);
        }

        Change::ClearMaps {
            key: Bytes::new(key),
            seen: Vec::new(),
        }
    }

    /// Returns the sums that a removal would have listed.
    fn unlisted_sums(&self, removal: &Change<'_>, author: &Author<'_>) -> Vec<UnlistedSum> {
        let mut search = UnseenWrites::in_recent(Some(removal.key()), author, self);
        let prefixes = search.take_prefixes(removal, &self.history);

        let mut sums = Vec::new();
        self.visit_seen_sums(removal.key(), author, |place, sum| {
            let of = sum.last.incarnation();
            let id = (OwnedPlace::of(place), of);
            let prefix = sum.is_continued(author).then(|| prefixes.0.get(&id));

            // A snapshot can bring concurrent increments ahead of their frames. The whole sum is then removed, and these
            // frames restore its rest.
            debug_assert!(
                prefix != Some(None) || sum.last.number() > self.history.known(of),
                "a concurrent increment is lost"
            );
            let (until, total) = match prefix.flatten() {
                Some(prefix) => (author.seen_of(of), prefix.clone()),
                None => (sum.last.number(), sum.total.clone()),
            };
            sums.push(UnlistedSum {
                place: id.0,
                last: sum.last,
                until,
                total,
            });
        });
        sums
    }

    /// Returns a continued sum whose prefix is neither in its removal, nor in the recent frames that a search has read.
    fn find_lost_prefix(
        &self,
        removal: &Change<'_>,
        author: &Author<'_>,
        search: &UnseenWrites,
    ) -> Option<SumId> {
        let mut found = Prefixes::default();
        found.add_found(removal, &self.history);
        let is_lost = |id: &SumId| !search.covers(id.1, &self.history) && !found.0.contains_key(id);

        let key = removal.key();
        if let Some(id) = &self.awaited_sum.0
            && is_lost(id)
            && self.is_continued(key, id, author)
        {
            return Some((OwnedPlace::of(id.0.borrowed()), id.1));
        }

        let mut lost = None;
        self.visit_seen_sums(key, author, |place, sum| {
            if lost.is_none() && sum.is_continued(author) {
                lost = Some((OwnedPlace::of(place), sum.last.incarnation())).filter(is_lost);
            }
        });
        lost
    }

    /// Returns the known prefixes of the continued sums of a key, for each incarnation.
    fn list_prefixes(
        &self,
        key: &[u8],
        prefixes: &Prefixes,
        author: &Author<'_>,
    ) -> Vec<(ReplicaId, PackedSumsWriter)> {
        let mut lists = BTreeMap::<ReplicaId, PackedSumsWriter>::new();
        for (id @ (place, of), total) in &prefixes.0 {
            if self.is_continued(key, id, author) {
                let list = lists.entry(self.history.id(*of)).or_default();
                list.push(place.borrowed(), total);
            }
        }
        lists.into_iter().collect()
    }

    fn is_continued(&self, key: &[u8], (place, of): &SumId, author: &Author<'_>) -> bool {
        let is_it = |sum: &Increments| sum.last.incarnation() == *of && sum.is_continued(author);
        let content = self.keys.content(key).into_iter();
        let mut counters = content.flat_map(|it| it.counters_at(place.borrowed()));
        counters.any(|counter| counter.sums_seen_by(author).any(is_it))
    }

    /// Calls `visit` with each sum in the fields and scores of a key of which an author had seen some increment.
    fn visit_seen_sums(
        &self,
        key: &[u8],
        author: &Author<'_>,
        mut visit: impl FnMut(Place<'_>, &Increments),
    ) {
        let content = self.keys.content(key).into_iter();
        for half in content.flat_map(Content::with_expired) {
            for (field, counter) in half.part().into_iter().flat_map(Fields::iter) {
                let place = Place::Field(Bytes::new(&field));
                counter.sums_seen_by(author).for_each(|it| visit(place, it));
            }
            for (member, counter) in half.part().into_iter().flat_map(SortedSet::iter) {
                let place = Place::Score(Bytes::new(&member));
                counter.sums_seen_by(author).for_each(|it| visit(place, it));
            }
        }
    }

    /// Returns the first change of an author's next frame, and the changes that it had seen.
    fn author_of(&self, frame: &Parsed<'_>) -> Option<(Dot, Vec<u64>)> {
        let incarnation = self.history.find(frame.header.incarnation)?;
        let is_next = frame.header.first == self.history.known(incarnation) + 1;
        let seen = is_next.then(|| seen_at(&self.history, &frame.header))??;
        Some((Dot::new(incarnation, frame.header.first), seen))
    }
}

/// A sum that ends with the increment `last`, and whose increments up to the change number `until` are removed.
struct UnlistedSum {
    place: OwnedPlace,
    last: Dot,
    until: u64,
    /// The sum of the removed increments.
    total: Number,
}

impl UnlistedSum {
    fn removed(&self) -> RemovedSum<'_> {
        RemovedSum {
            place: self.place.borrowed(),
            until: self.until,
            total: self.total.clone(),
        }
    }
}

fn unlinks<'a, 'b>(frame: &'a Parsed<'b>) -> impl Iterator<Item = &'a Change<'b>> {
    frame.changes.iter().filter(|change| change.is_unlink())
}

#[cfg(test)]
mod tests;
