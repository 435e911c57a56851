//! `FLUSHALL` as one change.
//!
//! The change removes everything that its author had seen. A store that knows more goes on with an empty content, and
//! applies again what the author had not seen. For this it remembers its latest frames: an author lacks only what is on
//! its way, if [`Store::allow_flush`] is used as described there.

use std::collections::{BTreeMap, VecDeque};

use quipu_crdt::{NodeName, ReplicaId};
use serde_bytes::Bytes;

use super::patch::Patched;
use super::watched::{Watched, note_watched};
use super::{Receipt, Store};
use crate::causal::{Incarnation, Incarnations};
use crate::collections::LazyFree;
use crate::frame::{Frame, FrameError, Header, Parsed, header};
use crate::keyspace::{Content, Keyspace, Object};
use crate::ordered;
use crate::types::Change;

/// Maximum number of bytes of frames that a store remembers.
const MAX_KEPT: usize = 1 << 20;

/// The latest frames that no flush has removed, in the order in which they were applied.
#[derive(Clone, Debug)]
pub(crate) struct Recent {
    frames: VecDeque<Frame>,
    size: usize,
    pub(crate) max: usize,
    /// For each incarnation, the number up to which flushes have removed its changes.
    removed: Vec<u64>,
    /// True if there is no other site that could flush.
    pub(crate) is_unused: bool,
}

impl Default for Recent {
    fn default() -> Self {
        Self { frames: VecDeque::new(), size: 0, max: MAX_KEPT, removed: Vec::new(), is_unused: false }
    }
}

impl Recent {
    /// Restores what a snapshot contains.
    pub(crate) fn restored(removed: Vec<u64>, frames: Vec<Frame>) -> Self {
        let size = frames.iter().map(|frame| frame.bytes.len()).sum();
        Self { frames: frames.into(), size, removed, ..Self::default() }
    }

    /// Returns the parts that a snapshot contains.
    pub(crate) fn parts(&self) -> (&[u64], impl ExactSizeIterator<Item = &Frame>) {
        (&self.removed, self.frames.iter())
    }

    /// Adds the frame that was applied last.
    pub(crate) fn add(&mut self, frame: Frame) {
        self.size += frame.bytes.len();
        self.frames.push_back(frame);
        self.limit(self.max);
    }

    fn limit(&mut self, max: usize) {
        self.max = max;
        while self.size > self.max
            && let Some(oldest) = self.frames.pop_front()
        {
            self.size -= oldest.bytes.len();
        }
    }

    /// Forgets what a flush has removed: the changes up to these numbers, by incarnation.
    fn remove(&mut self, seen: &[u64], incarnations: &Incarnations) {
        self.removed.resize(self.removed.len().max(seen.len()), 0);
        for (removed, seen) in self.removed.iter_mut().zip(seen) {
            *removed = (*removed).max(*seen);
        }
        self.frames.retain(|frame| {
            let incarnation = incarnations.find(frame.incarnation).map_or(usize::MAX, usize::from);
            self.removed.get(incarnation).is_none_or(|removed| frame.last > *removed)
        });
        self.size = self.frames.iter().map(|frame| frame.bytes.len()).sum();
    }

    /// Returns true if the frames contain all known changes that come after these numbers and are not removed.
    fn has_all_since(&self, mut numbers: Vec<u64>, incarnations: &Incarnations) -> bool {
        numbers.resize(incarnations.all_known().len(), 0);
        for (number, removed) in numbers.iter_mut().zip(&self.removed) {
            *number = (*number).max(*removed);
        }
        for frame in &self.frames {
            if let Some(incarnation) = incarnations.find(frame.incarnation)
                && let number = &mut numbers[usize::from(incarnation)]
                && frame.first <= *number + 1
            {
                *number = (*number).max(frame.last);
            }
        }
        numbers.iter().zip(incarnations.all_known()).all(|(number, known)| number >= known)
    }
}

impl Store {
    /// Allows `FLUSHALL` to be one change instead of one for each key. Every other site must be linked, and this one must
    /// have had everything that they had at some time since its start. Otherwise another site might no longer remember what
    /// this one lacks, and would need a snapshot of the content.
    pub const fn allow_flush(&mut self, is_allowed: bool) {
        self.may_flush = is_allowed;
    }

    /// Says which other members there are. What all of them had seen needs less memory.
    pub fn settle(&mut self, others: &[NodeName]) {
        self.incarnations.settle(self.me, others, self.now);
    }

    /// Forgets the oldest frames that no flush of another site can need. `is_known_by_all` is called with an incarnation and the
    /// number of its change: all sites must have the change, and this one everything that they did before they had it. A site
    /// that `is_alone` remembers no frames until the next call.
    pub fn forget_recent(&mut self, is_known_by_all: impl Fn(ReplicaId, u64) -> bool, is_alone: bool) {
        self.recent.is_unused = is_alone;
        let recent = &mut self.recent;
        while let Some(oldest) =
            recent.frames.pop_front_if(|frame| is_known_by_all(frame.incarnation, frame.last))
        {
            recent.size -= oldest.bytes.len();
        }
        if recent.frames.is_empty() {
            recent.frames = VecDeque::new();
        }
    }

    /// Limits the size of the frames that the store remembers, so that tests reach it.
    pub fn limit_recent(&mut self, max: usize) {
        self.recent.limit(max);
    }

    /// Returns how often one change has removed everything. Keys then have other positions in a
    /// [snapshot](Store::snapshot_chunk), which must begin again.
    pub const fn flushes(&self) -> u64 {
        self.flushes
    }

    /// Makes unfinished snapshots begin again, as a flush does.
    pub(crate) const fn restart_snapshots(&mut self) {
        self.flushes += 1;
    }

    /// Removes everything with one change. Returns false if this is not possible.
    pub(crate) fn flush(&mut self) -> bool {
        let is_possible = self.may_flush && self.format >= Change::Flush.format();
        if is_possible {
            let passed = self.passed_expiries();
            // Pending increments disappear with their counters, and need no number.
            self.append(&Change::Flush);
            self.remove_all();
            self.recent.remove(self.incarnations.all_known(), &self.incarnations);
            for (key, since, until) in passed {
                self.change(&Change::Expiry { key: Bytes::new(&key), since, until, keeps: Vec::new() });
            }
        }
        is_possible
    }

    /// Returns the expiries that have passed, with the times since which they hold. They go on hiding older values, which can
    /// still arrive.
    fn passed_expiries(&self) -> Vec<(Vec<u8>, u64, u64)> {
        let keys = (0..2).flat_map(|list| self.keys.hiding(list, (0, 0), self.now));
        let expiry = |(_, name, object): (_, &[u8], &Object)| {
            let passed = object.passed(self.now);
            let expiry = object.expiries.iter().find(|expiry| expiry.until == passed)?;
            Some((name.to_vec(), expiry.since, passed))
        };
        keys.filter_map(expiry).collect()
    }

    /// Returns true if the store can apply a flush with this header: it remembers everything that the author had not seen.
    pub(crate) fn can_flush(&self, incarnation: Incarnation, header: &Header) -> bool {
        self.recent.has_all_since(self.seen_at(incarnation, header), &self.incarnations)
    }

    /// Returns true for a frame whose changes the author of a flush had not seen.
    pub fn is_unseen(&self, flush: &[u8]) -> impl Fn(&Frame) -> bool + '_ {
        let parsed = header(flush).ok();
        let seen = parsed
            .and_then(|(header, _)| Some(self.seen_at(self.incarnations.find(header.incarnation)?, &header)));
        move |frame| {
            let incarnation = self.incarnations.find(frame.incarnation).map(usize::from);
            incarnation.zip(seen.as_ref()).is_some_and(|(incarnation, seen)| frame.last > seen[incarnation])
        }
    }

    /// Receives a frame that the store answered with [`Receipt::Forgotten`]. `unseen` are all known frames that its author
    /// had not seen, in the order in which they were applied.
    ///
    /// # Errors
    /// [`FrameError`] if the bytes are not a frame. The content is then unchanged.
    pub fn receive_flush(&mut self, frame: &[u8], unseen: Vec<Frame>) -> Result<Receipt, FrameError> {
        let mut known = Recent::restored(self.recent.removed.clone(), unseen);
        known.max = usize::MAX;
        let before = std::mem::replace(&mut self.recent, known);
        let receipt = self.receive(frame);
        if receipt == Ok(Receipt::Applied) {
            self.recent.limit(before.max);
        } else {
            self.recent = before;
        }
        receipt
    }

    /// Returns the changes that an author had seen when it made the frame with this header, by incarnation.
    fn seen_at(&self, incarnation: Incarnation, header: &Header) -> Vec<u64> {
        let mut seen = self.incarnations.seen_by(incarnation).to_vec();
        seen.resize(self.incarnations.all_known().len(), 0);
        for (id, number) in &header.seen {
            if let Some(incarnation) = self.incarnations.find(*id) {
                seen[usize::from(incarnation)] = *number;
            }
        }
        seen[usize::from(incarnation)] = self.incarnations.known(incarnation);
        seen
    }

    /// Applies a flush of another site, which is the latest known change of `incarnation`. Then applies everything again that the
    /// author had not `seen`.
    pub(crate) fn flush_seen(&mut self, incarnation: Incarnation, number: u64, seen: &[u64]) {
        let mut seen = seen.to_vec();
        seen.resize(self.incarnations.all_known().len(), 0);
        seen[usize::from(incarnation)] = number;
        self.recent.remove(&seen, &self.incarnations);
        let patched = self.recent_patches();
        self.remove_all();
        self.apply_again();
        for (key, values) in patched {
            self.supply(&key, values);
        }
    }

    /// Returns the values that the remembered patches have made. What they were made on is removed.
    fn recent_patches(&self) -> BTreeMap<Vec<u8>, Vec<Patched>> {
        let frames = self.recent.frames.iter().filter_map(|frame| Parsed::parse(&frame.bytes).ok());
        let is_patch = |change: &Change<'_>| matches!(change, Change::Patch { .. });
        let patches = frames.flat_map(|frame| frame.changes.into_iter().filter(is_patch));
        let keys = patches.map(|patch| patch.key().to_vec());
        ordered::collect(keys.map(|key| (key.clone(), self.patched(&key))))
    }

    /// Applies all remembered frames to the empty content. What their authors had seen before these frames is removed, so
    /// it has no effect.
    fn apply_again(&mut self) {
        let frames = std::mem::take(&mut self.recent.frames);
        let known = self.incarnations.all_known().to_vec();
        let mut rows = vec![Vec::new(); known.len()];
        // The order of arrival in a stream depends on what is known when an entry arrives.
        for frame in frames.iter().rev() {
            if let Some(incarnation) = self.incarnations.find(frame.incarnation) {
                self.incarnations.set_known(incarnation, frame.first - 1);
            }
        }
        for frame in &frames {
            let (Ok(parsed), Some(incarnation)) =
                (Parsed::parse(&frame.bytes), self.incarnations.find(frame.incarnation))
            else {
                continue;
            };
            let row: &mut Vec<u64> = &mut rows[usize::from(incarnation)];
            row.resize(self.incarnations.all_known().len(), 0);
            for (id, number) in &parsed.header.seen {
                if let Some(incarnation) = self.incarnations.find(*id) {
                    row[usize::from(incarnation)] = *number;
                }
            }
            if incarnation == self.me {
                // The flush may have left something that only this site can remove.
                self.leftovers.extend(parsed.changes.iter().map(|change| change.key().to_vec()));
            }
            self.apply(parsed, incarnation, row, true);
            self.incarnations.set_known(incarnation, frame.last);
        }
        (0..).zip(known).for_each(|(incarnation, number)| self.incarnations.set_known(incarnation, number));
        self.recent.frames = frames;
    }

    /// Goes on with an empty content, except for the reserved key.
    fn remove_all(&mut self) {
        note_all(&mut self.watched, &self.keys);
        if let Some(old) = self.keys.replace() {
            self.save_removed(old);
        }
        self.flushes += 1;
    }

    /// Takes large content that was removed. Freeing it can take seconds, so a host does that in another thread.
    pub fn take_lazy_free(&mut self) -> LazyFree {
        std::mem::take(&mut self.keys.lazy_free)
    }
}

/// Counts a change of all watched keys that have a value.
fn note_all(watched: &mut Watched, keys: &Keyspace) {
    let has_value = |key: &&Vec<u8>| keys.content(key).is_some_and(Content::is_alive);
    let changed: Vec<Vec<u8>> = watched.counts.keys().filter(has_value).cloned().collect();
    for key in &changed {
        note_watched(watched, key);
    }
    watched.readers.note_all();
}
