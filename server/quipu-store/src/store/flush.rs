//! `FLUSHALL` as one change.
//!
//! A flush removes everything that its author had seen. A store that has seen more clears its data and
//! reapplies the frames that the author had not seen. It keeps its recent frames for this, up to a size limit.
//! Within that limit, they suffice if the conditions of [`RecentFrames::allow_flush`] hold. Otherwise the host must
//! pass the missing frames to `Store::receive_flush`, or load a snapshot.
//!
//! The removal of a large key [reads](RecentFrames::concurrent_writes) the recent frames too.

use std::collections::{BTreeSet, VecDeque};

use quipu_crdt::ReplicaId;

use crate::causal::{Author, History};
use crate::frame::{Frame, Header, Parsed};
use crate::types::Change;
use crate::types::concurrent::ConcurrentWrites;

/// Maximum number of bytes of frames that a store remembers.
const MAX_KEPT_BYTES: usize = 1 << 20;

/// The bytes of frames that a search reads in about the time that a pass over a collection takes for each cell.
const SEARCHED_BYTES_PER_CELL: usize = 8;

/// The latest frames that no flush has removed, in the order in which they were applied.
#[derive(Clone, Debug)]
pub struct RecentFrames {
    frames: VecDeque<Frame>,
    /// The size of the frames and its limit, in bytes.
    size: usize,
    max: usize,
    /// For each incarnation, the highest change number that a flush has removed.
    flushed_up_to: Vec<u64>,
    /// True if there is no other site that could flush.
    is_alone: bool,
    /// True if this site may write `FLUSHALL` as one change. See [`Self::allow_flush`].
    may_flush: bool,
}

impl Default for RecentFrames {
    fn default() -> Self {
        Self::restored(Vec::new(), Vec::new())
    }
}

impl RecentFrames {
    pub(super) fn restored(flushed_up_to: Vec<u64>, frames: Vec<Frame>) -> Self {
        let size = frames.iter().map(|frame| frame.bytes.len()).sum();
        Self {
            frames: frames.into(),
            size,
            max: MAX_KEPT_BYTES,
            flushed_up_to,
            is_alone: false,
            may_flush: true,
        }
    }

    /// Returns a copy with other frames, and without a limit for their size.
    pub(super) fn with_frames(&self, frames: Vec<Frame>) -> Self {
        Self {
            max: usize::MAX,
            may_flush: self.may_flush,
            ..Self::restored(self.flushed_up_to.clone(), frames)
        }
    }

    /// Keeps the replaced store's size limit. Disables single-change flushes, because this store may lack
    /// frames that its peers no longer keep.
    pub(super) fn take_over_from(&mut self, old: &Self) {
        self.may_flush = false;
        self.set_max_bytes(old.max);
    }

    /// Allows `FLUSHALL` to be one change instead of one for each key. Every other site must be linked, and
    /// this site must have caught up with each of them once since it started. Otherwise a peer may no longer
    /// keep the frames that this site lacks, and would need a snapshot to apply the flush.
    pub const fn allow_flush(&mut self, is_allowed: bool) {
        self.may_flush = is_allowed;
    }

    /// Drops the oldest frames that are causally stable: every site has them, and this site has every
    /// concurrent change. No later flush can need them. `is_known_by_all` tests this for an incarnation and
    /// a change number. If `is_alone` is true, the site also stops keeping its own frames until the next
    /// call.
    pub fn forget(&mut self, is_known_by_all: impl Fn(ReplicaId, u64) -> bool, is_alone: bool) {
        self.is_alone = is_alone;
        let is_known = |frame: &mut Frame| is_known_by_all(frame.incarnation, frame.last);
        while let Some(oldest) = self.frames.pop_front_if(is_known) {
            self.size -= oldest.bytes.len();
        }

        if self.frames.is_empty() {
            // Frees the capacity.
            self.frames = VecDeque::new();
        }
    }

    pub(super) const fn may_flush(&self) -> bool {
        self.may_flush
    }

    /// Returns the limit for the size of the remembered frames, in bytes.
    pub const fn max(&self) -> usize {
        self.max
    }

    /// Returns, for each incarnation, the highest change number that a flush has removed.
    pub(super) fn flushed_up_to(&self) -> &[u64] {
        &self.flushed_up_to
    }

    pub(super) fn frames(&self) -> impl DoubleEndedIterator<Item = &Frame> {
        self.frames.iter()
    }

    /// Returns the kept frames that an author had not seen. It looks no further back than the first of them.
    pub(super) fn unseen_by(
        &self,
        author: &Author<'_>,
        history: &History,
    ) -> impl Iterator<Item = &Frame> {
        let is_unseen = |frame: &&Frame| {
            let last = history.known_dot((frame.incarnation, frame.last));
            last.is_some_and(|last| !author.has_seen(last))
        };

        let mut unseen = author.unseen_changes(history);
        let mut first = self.frames.len();
        while unseen > 0 && first > 0 {
            first -= 1;
            let frame = &self.frames[first];
            if is_unseen(&frame) {
                unseen = unseen.saturating_sub(frame.last + 1 - frame.first);
            }
        }
        self.frames.range(first..).filter(is_unseen)
    }

    /// Returns the writes to a key that the author of its removal had not seen.
    ///
    /// Returns `None` if a frame is missing, or if a pass over the key's `cells` is faster than the search.
    pub(super) fn concurrent_writes(
        &self,
        key: &[u8],
        author: &Author<'_>,
        cells: usize,
        history: &History,
    ) -> Option<ConcurrentWrites> {
        let unseen = author.unseen_changes(history);
        if unseen > cells as u64 {
            return None;
        }

        let frames = || self.unseen_by(author, history);
        let kept: u64 = frames().map(|frame| frame.last + 1 - frame.first).sum();
        let size: usize = frames().map(|frame| frame.bytes.len()).sum();
        if kept != unseen || size > SEARCHED_BYTES_PER_CELL * cells {
            return None;
        }

        let mut writes = ConcurrentWrites::default();
        for frame in frames() {
            let changes = Parsed::parse(&frame.bytes).ok()?.changes;
            for change in changes.iter().filter(|change| change.key() == key) {
                writes.record(change);
            }
        }
        Some(writes)
    }

    /// Removes and returns all frames, for a caller that adds them again.
    pub(super) fn take_frames(&mut self) -> VecDeque<Frame> {
        self.size = 0;
        std::mem::take(&mut self.frames)
    }

    /// Returns the keys for which the kept frames contain a [`Change::Patch`].
    pub(super) fn patched_keys(&self) -> BTreeSet<Vec<u8>> {
        let frames = self
            .frames
            .iter()
            .filter_map(|frame| Parsed::parse(&frame.bytes).ok());
        let patches = frames
            .flat_map(|frame| frame.changes)
            .filter(|change| matches!(change, Change::Patch { .. }));
        patches.map(|patch| patch.key().to_vec()).collect()
    }

    /// Adds a frame of this site, unless no other site could flush.
    pub(super) fn add_own(&mut self, frame: &Frame) {
        if !self.is_alone {
            self.add(frame.clone());
        }
    }

    /// Adds a frame, and drops the oldest ones beyond the size limit.
    pub(super) fn add(&mut self, frame: Frame) {
        self.size += frame.bytes.len();
        self.frames.push_back(frame);
        self.set_max_bytes(self.max);
    }

    /// Limits the size of the remembered frames, in bytes.
    pub fn set_max_bytes(&mut self, max: usize) {
        self.max = max;
        while self.size > self.max
            && let Some(oldest) = self.frames.pop_front()
        {
            self.size -= oldest.bytes.len();
        }
    }

    /// Drops the frames that a flush has removed. `seen` has the highest removed change number of each
    /// incarnation.
    pub(super) fn remove(&mut self, seen: &[u64], history: &History) {
        self.flushed_up_to
            .resize(self.flushed_up_to.len().max(seen.len()), 0);
        for (removed, seen) in self.flushed_up_to.iter_mut().zip(seen) {
            *removed = (*removed).max(*seen);
        }

        self.frames.retain(|frame| {
            let incarnation = history
                .find(frame.incarnation)
                .map_or(usize::MAX, usize::from);
            self.flushed_up_to
                .get(incarnation)
                .is_none_or(|removed| frame.last > *removed)
        });
        self.size = self.frames.iter().map(|frame| frame.bytes.len()).sum();
    }

    /// Returns true if the kept frames cover every change that survives this flush.
    pub(super) fn can_replay_after(&self, flush: &Header, history: &History) -> bool {
        let Some(mut numbers) = seen_at(history, flush) else {
            return false;
        };
        for (number, removed) in numbers.iter_mut().zip(&self.flushed_up_to) {
            *number = (*number).max(*removed);
        }

        for frame in &self.frames {
            let Some(incarnation) = history.find(frame.incarnation) else {
                continue;
            };
            let number = &mut numbers[usize::from(incarnation)];
            if frame.first <= *number + 1 {
                *number = (*number).max(frame.last);
            }
        }

        numbers
            .iter()
            .zip(history.all_known())
            .all(|(number, known)| number >= known)
    }
}

/// Returns the changes that an author had seen when it made the frame with this header, by incarnation. It must be
/// the author's next frame. Returns `None` if the author is unknown.
pub(super) fn seen_at(history: &History, header: &Header) -> Option<Vec<u64>> {
    let author = history.find(header.incarnation)?;
    let mut seen = history.seen_by(author).to_vec();
    history.add_seen(&mut seen, header.first, &header.seen);
    seen[usize::from(author)] = history.known(author);
    Some(seen)
}
