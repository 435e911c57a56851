//! `UNLINK` of many counters as one small change.
//!
//! A removal usually lists the sums that its author had seen, because a site with a concurrent increment has only the
//! new total. A [`Change::UnlinkMaps`] lists none. Suppose that Oslo's sum is 1,000 when Paris unlinks the key, and that
//! Oslo concurrently adds 1. That sum is *continued*, and Oslo finds its removed *prefix* in its own frame, which says
//! "1,001, of which 1 is new".
//!
//! The frames that the author had not seen are normally among the [recent frames](super::flush). If they are not, and a
//! sum is continued, the removal waits. The host then [searches](UnseenWrites) its WAL, and adds the prefixes to the
//! frame of the removal. It logs that frame, so a restart needs no second search.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::ReplicaId;
use serde_bytes::Bytes;

use super::Store;
use super::flush::{RecentFrames, seen_at};
use super::sums::{cells_with_sums, has_sums_of_others};
use crate::causal::{Author, Dot, History, Incarnation};
use crate::frame::{Frame, Parsed};
use crate::keyspace::Content;
use crate::types::Change;
use crate::types::concurrent::ConcurrentWrites;
use crate::types::packed_sums::{PackedSumsWriter, pieces};
use crate::types::removed_sum::{OwnedPlace, Place};

/// The bytes of frames that a search reads in about the time that a pass over a collection takes for each cell.
const SEARCHED_BYTES_PER_CELL: usize = 8;

/// The state of a store for the removals without a list.
#[derive(Default)]
pub(super) struct Unlinks {
    /// See [`Store::allow_unlink`].
    min_entries: Option<usize>,
    /// The counter for which a removal has last had to wait. That removal is retried often, and need not look further.
    awaited: Option<OwnedPlace>,
}

/// The search for the writes to some keys that the author of their removal had not seen.
pub struct UnseenWrites {
    /// The author of the removal.
    author: Incarnation,
    /// The last change of each incarnation that the author had seen, or that the search has read.
    read: Vec<u64>,
    keys: BTreeMap<Vec<u8>, ConcurrentWrites>,
}

impl UnseenWrites {
    /// Returns true if a frame is the next one of its author that the search needs.
    pub fn needs(&self, frame: &Frame, store: &Store) -> bool {
        self.author_of_next(frame, &store.history).is_some()
    }

    /// Reads a frame that the store has applied, if the search [needs](Self::needs) it.
    pub fn add(&mut self, frame: &Frame, store: &Store) {
        self.read_frame(frame, &store.history);
    }

    fn new<'a>(keys: impl IntoIterator<Item = &'a [u8]>, author: &Author<'_>) -> Self {
        let keys = keys
            .into_iter()
            .map(|key| (key.to_vec(), ConcurrentWrites::default()));
        Self {
            author: author.dot.incarnation(),
            read: author.seen.to_vec(),
            keys: keys.collect(),
        }
    }

    /// Searches the recent frames.
    fn in_recent<'a>(
        keys: impl IntoIterator<Item = &'a [u8]>,
        author: &Author<'_>,
        recent: &RecentFrames,
        history: &History,
    ) -> Self {
        let mut search = Self::new(keys, author);
        for frame in recent.unseen_by(author, history) {
            search.read_frame(frame, history);
        }
        search
    }

    fn read_frame(&mut self, frame: &Frame, history: &History) {
        let Some(author) = self.author_of_next(frame, history) else {
            return;
        };

        if !self.keys.is_empty() {
            let Ok(parsed) = Parsed::parse(&frame.bytes) else {
                return;
            };
            for change in &parsed.changes {
                if let Some(writes) = self.keys.get_mut(change.key()) {
                    writes.record(change, author);
                }
            }
        }

        let index = usize::from(author);
        self.read.resize(self.read.len().max(index + 1), 0);
        self.read[index] = frame.last;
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

    fn is_complete(&self, history: &History) -> bool {
        let mut incarnations = (0..).zip(history.all_known());
        incarnations.all(|(incarnation, _)| self.covers(incarnation, history))
    }

    fn read_of(&self, incarnation: Incarnation) -> u64 {
        let read = self.read.get(usize::from(incarnation));
        read.copied().unwrap_or(0)
    }
}

/// Returns the writes to the key of a removal that its author had not seen, as far as the recent frames have them.
///
/// Returns `None` if the removal does not need them, and a pass over the key's `cells` is faster than the search.
pub(super) fn concurrent_writes(
    removal: &Change<'_>,
    author: &Author<'_>,
    cells: usize,
    recent: &RecentFrames,
    history: &History,
) -> Option<ConcurrentWrites> {
    let is_worthwhile = || {
        let sizes = || recent.unseen_by(author, history).map(|it| it.bytes.len());
        author.unseen_changes(history) <= cells as u64
            && sizes().sum::<usize>() <= SEARCHED_BYTES_PER_CELL * cells
    };
    if !removal.is_unlink() && !is_worthwhile() {
        return None;
    }

    let mut search = UnseenWrites::in_recent([removal.key()], author, recent, history);
    let (_, mut writes) = search.keys.pop_first()?;
    writes.is_complete = search.is_complete(history);
    writes.add_listed(removal, history);
    Some(writes)
}

/// At the site that runs the command.
impl Store {
    /// Lets `UNLINK` leave out the sums of a hash or sorted set with at least this many entries, or never with `None`.
    ///
    /// The other sites must retain the frames that this one lacks. They would otherwise need a snapshot to apply the
    /// removal.
    pub const fn allow_unlink(&mut self, min_entries: Option<usize>) {
        self.unlinks.min_entries = min_entries;
    }

    /// Does what [`Self::delete`] does, in constant time if that is [allowed](Self::allow_unlink).
    pub(crate) fn unlink(&mut self, key: &[u8]) {
        // The frame of a draft can commit when no site has the frames any more that the draft lacked.
        let is_allowed = !self.draft.is_on();
        let min_entries = self.unlinks.min_entries.filter(|_| is_allowed);
        let is_slow = |content: Content<'_>| {
            min_entries.is_some_and(|min| cells_with_sums(content) >= min)
                && has_sums_of_others(content, self.me)
        };

        if self.keys.content(key).is_some_and(is_slow) {
            self.change_silently(&Change::UnlinkMaps {
                key: Bytes::new(key),
                found: Vec::new(),
            });
        }
        self.delete(key);
    }
}

/// At the other sites.
impl Store {
    /// Begins the search for a frame that the store has answered with [`Receipt::Forgotten`](super::Receipt::Forgotten).
    /// Returns `None` if the frame unlinks nothing, or if it has a flush, which needs the unseen frames themselves.
    pub fn begin_unlink_search(&self, frame: &Frame) -> Option<UnseenWrites> {
        let frame = Parsed::parse(&frame.bytes).ok()?;
        if frame.changes.iter().any(Change::is_flush) {
            return None;
        }

        let (dot, seen) = self.author_of(&frame)?;
        let search = UnseenWrites::new(unlinked_keys(&frame), &Author { dot, seen: &seen });
        (!search.keys.is_empty()).then_some(search)
    }

    /// Returns a frame with the prefixes that its search has found. If that has read all frames that the author had not
    /// seen, the store can apply the result. Returns `None` if the frame is no longer the next of its author.
    pub fn end_unlink_search(&self, frame: &Frame, mut search: UnseenWrites) -> Option<Frame> {
        let mut lists = Vec::new();
        let mut frame = Parsed::parse(&frame.bytes).ok()?;
        let (dot, seen) = self.author_of(&frame)?;
        let author = Author { dot, seen: &seen };

        for change in frame.changes.iter().filter(|change| change.is_unlink()) {
            // A second removal of the key in the same frame finds no prefix left.
            let mut writes = search.keys.remove(change.key()).unwrap_or_default();
            writes.add_listed(change, &self.history);
            lists.push(self.list_prefixes(change.key(), &writes, &author));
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
    pub(super) fn can_unlink(&mut self, frame: &Parsed<'_>) -> bool {
        let has_unlinks = unlinked_keys(frame).next().is_some();
        let Some((dot, seen)) = has_unlinks.then(|| self.author_of(frame)).flatten() else {
            return true;
        };
        let author = Author { dot, seen: &seen };

        let search = UnseenWrites::in_recent([], &author, &self.recent, &self.history);
        if search.is_complete(&self.history) {
            return true;
        }

        let mut checked = BTreeSet::new();
        let unlinks = frame.changes.iter().filter(|change| change.is_unlink());
        let mut firsts = unlinks.filter(|change| checked.insert(change.key()));
        let awaited = firsts.find_map(|change| self.find_lost_prefix(change, &author, &search));
        self.unlinks.awaited = awaited;
        self.unlinks.awaited.is_none()
    }

    /// Returns a counter whose prefix is neither listed in its removal, nor in the recent frames that a search has read.
    fn find_lost_prefix(
        &self,
        removal: &Change<'_>,
        author: &Author<'_>,
        search: &UnseenWrites,
    ) -> Option<OwnedPlace> {
        let mut listed = ConcurrentWrites::default();
        listed.add_listed(removal, &self.history);
        let is_lost = |place: Place<'_>, of| {
            !search.covers(of, &self.history) && listed.prefix(place, of).is_none()
        };

        let key = removal.key();
        if let Some(place) = self.unlinks.awaited.as_ref().map(OwnedPlace::borrowed)
            && (self.continued_sums_at(key, place, author).into_iter()).any(|of| is_lost(place, of))
        {
            return Some(OwnedPlace::of(place));
        }
        self.keys.content(key)?.find_continued_sum(author, &is_lost)
    }

    /// Returns the known prefixes of the continued sums of a key, for each incarnation.
    fn list_prefixes(
        &self,
        key: &[u8],
        writes: &ConcurrentWrites,
        author: &Author<'_>,
    ) -> Vec<(ReplicaId, PackedSumsWriter)> {
        let mut lists = BTreeMap::<ReplicaId, PackedSumsWriter>::new();
        for place in writes.places() {
            for of in self.continued_sums_at(key, place, author) {
                if let Some(total) = writes.prefix(place, of) {
                    let list = lists.entry(self.history.id(of)).or_default();
                    list.push(place, total);
                }
            }
        }
        lists.into_iter().collect()
    }

    /// Returns the authors of the continued sums of a counter.
    fn continued_sums_at(
        &self,
        key: &[u8],
        place: Place<'_>,
        author: &Author<'_>,
    ) -> Vec<Incarnation> {
        let mut authors = Vec::new();
        let content = self.keys.content(key);
        for counter in content.into_iter().flat_map(|it| it.counters_at(place)) {
            authors.extend(counter.continued_sums(author));
        }
        authors
    }

    /// Returns the first change of an author's next frame, and the changes that it had seen.
    fn author_of(&self, frame: &Parsed<'_>) -> Option<(Dot, Vec<u64>)> {
        let incarnation = self.history.find(frame.header.incarnation)?;
        let is_next = frame.header.first == self.history.known(incarnation) + 1;
        let seen = is_next.then(|| seen_at(&self.history, &frame.header))??;
        Some((Dot::new(incarnation, frame.header.first), seen))
    }
}

fn unlinked_keys<'a>(frame: &'a Parsed<'_>) -> impl Iterator<Item = &'a [u8]> {
    let unlinks = frame.changes.iter().filter(|change| change.is_unlink());
    unlinks.map(Change::key)
}

#[cfg(test)]
mod tests;
