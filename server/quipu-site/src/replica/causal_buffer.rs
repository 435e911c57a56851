//! Causal delivery: a frame is applied only after everything that its author had seen.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::ReplicaId;
use quipu_store::{Frame, FrameError, Receipt, Rope, Store, Version};

use crate::settings::Settings;

/// The limit of the causal buffer, in [chunks](Settings::chunk).
const BUFFERED_CHUNKS: u64 = 16;

/// The approximate memory of a waiting frame besides its bytes. The nodes of a map are about half full.
const FRAME_OVERHEAD: usize = 2 * size_of::<(u64, Frame)>();

/// Frames that arrived before their causal dependencies.
#[derive(Clone, Debug, Default)]
pub struct CausalBuffer {
    /// The waiting frames, by author and by the sequence number of their first change. Only each author's first frame
    /// can be applied next, so an arrival never retries the others.
    early: BTreeMap<ReplicaId, BTreeMap<u64, Frame>>,
    /// The author whose first waiting frame is [stuck](Self::stuck).
    stuck: Option<ReplicaId>,
    /// The authors with waiting frames from a WAL or a snapshot, which may exist nowhere else.
    replayed: BTreeSet<ReplicaId>,
    /// The size of the waiting frames.
    bytes: usize,
}

impl CausalBuffer {
    /// Applies a frame to the store, and then all waiting frames that it unblocks. A frame that cannot be applied yet
    /// is buffered instead, and a duplicate is ignored. Returns the frames that belong in the WAL, in order: the
    /// applied ones, and the store's own changes before and among them.
    ///
    /// # Errors
    /// [`FrameError`] if the bytes are not a frame.
    pub fn receive(&mut self, store: &mut Store, bytes: Rope) -> Result<Vec<Frame>, FrameError> {
        let frame = Frame::from_bytes(bytes)?;
        let mut learned = Vec::new();
        self.apply_or_buffer(store, frame, &mut learned)?;
        self.unblock(store, &mut learned);
        Ok(learned)
    }

    /// Receives a completed copy of the stuck frame, in its place. Returns the frames for the WAL.
    pub(super) fn replace_stuck(&mut self, store: &mut Store, frame: Frame) -> Vec<Frame> {
        let frames = self.early.get_mut(&frame.incarnation);
        if let Some(old) = frames.and_then(|frames| frames.remove(&frame.first)) {
            self.bytes -= old.bytes.len();
        }
        self.receive(store, frame.bytes).unwrap_or_default()
    }

    /// Applies the waiting frames that the frames in `learned` have unblocked, and appends them to `learned`.
    fn unblock(&mut self, store: &mut Store, learned: &mut Vec<Frame>) {
        let mut tried = 0;
        while tried < learned.len() {
            tried = learned.len();
            self.apply_ready(store, learned);
        }
        self.early.retain(|_, frames| !frames.is_empty());
        self.replayed
            .retain(|author| self.early.contains_key(author));
    }

    /// Returns the *stuck* frame, if there is one: a `FLUSHALL` or an `UNLINK` without a list that needs concurrent
    /// frames which the store no longer keeps in memory. Of several, it returns the same one until that is applied.
    pub(crate) fn stuck(&self) -> Option<&Frame> {
        self.early.get(&self.stuck?)?.values().next()
    }

    /// Applies the stuck flush, and the frames that it unblocks. `unseen` are the frames that its author had not seen,
    /// which survive it. Returns the frames for the WAL, or nothing if `unseen` is incomplete.
    pub(super) fn apply_stuck(&mut self, store: &mut Store, unseen: Vec<Frame>) -> Vec<Frame> {
        let mut learned = Vec::new();
        let frames = self
            .stuck
            .and_then(|incarnation| self.early.get_mut(&incarnation));
        if let Some(mut stuck) = frames.and_then(BTreeMap::first_entry)
            && store.receive_flush(&stuck.get_mut().bytes, unseen) == Ok(Receipt::Applied)
        {
            self.bytes -= stuck.get().bytes.len();
            learned.push(stuck.remove());
            self.stuck = None;
            self.unblock(store, &mut learned);
        }
        learned
    }

    /// Like [`Self::receive`], for a frame that the WAL already has. The store's own frames are pending again, so
    /// that the host still takes them.
    ///
    /// # Errors
    /// [`FrameError`] if the bytes are not a frame.
    pub fn replay(&mut self, store: &mut Store, bytes: Rope) -> Result<(), FrameError> {
        // A segment can begin long before the snapshot. Those frames need no decoding.
        let frame = Frame::from_bytes(bytes)?;
        if store.knows_change((frame.incarnation, frame.last)) {
            return Ok(());
        }

        let mut learned = self.receive(store, frame.bytes)?;
        if self.early.contains_key(&frame.incarnation) {
            self.replayed.insert(frame.incarnation);
        }
        learned.retain(|frame| frame.incarnation == store.id());
        store.pending_frames.put_back(learned);
        Ok(())
    }

    /// Drops the received frames of the other incarnations of a site, which has just started as `running`.
    ///
    /// It may have lost them in a power failure, and learns only of the frames that its peers have applied. As a home, it
    /// would run their requests again, and these would count twice. A site that has such a frame sends it again.
    pub(super) fn drop_earlier_frames(&mut self, running: ReplicaId) {
        let is_earlier = |author: &ReplicaId, _: &mut _| {
            author.node == running.node && *author != running && !self.replayed.contains(author)
        };
        for (author, frames) in self.early.extract_if(.., is_earlier) {
            self.bytes -= frames.values().map(|it| it.bytes.len()).sum::<usize>();
            self.stuck.take_if(|stuck| *stuck == author);
        }
    }

    /// Removes the last frame of the author with the most waiting frames, among those that `available` includes. Each
    /// author keeps its first frame.
    pub(super) fn evict(&mut self, available: &Version) -> Option<Frame> {
        let is_available = |frame: &Frame| frame.last <= available.of(frame.incarnation);
        let queues = self.early.values_mut().filter(|frames| {
            frames.len() > 1 && frames.values().next_back().is_some_and(is_available)
        });
        let (_, frame) = queues.max_by_key(|frames| frames.len())?.pop_last()?;
        self.bytes -= frame.bytes.len();
        Some(frame)
    }

    /// Returns true if a frame of an author waits, and begins before the change with this number.
    pub(crate) fn has_frame_before(&self, author: ReplicaId, change: u64) -> bool {
        self.early
            .get(&author)
            .is_some_and(|frames| frames.range(..change).next().is_some())
    }

    /// Returns the number of waiting frames.
    pub fn len(&self) -> usize {
        self.early.values().map(BTreeMap::len).sum()
    }

    /// Returns the size of the waiting frames. They can reach the WAL all at once.
    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes as u64
    }

    /// Returns the approximate memory of the waiting frames, in bytes.
    pub(crate) fn memory(&self) -> u64 {
        (self.bytes + self.len() * FRAME_OVERHEAD) as u64
    }

    /// Returns true if the buffer has reached its limit. Further early frames are dropped if they can be fetched again.
    pub(crate) fn is_full(&self, settings: &Settings) -> bool {
        self.memory() > BUFFERED_CHUNKS * settings.chunk as u64
    }

    /// True if no frame waits.
    pub fn is_empty(&self) -> bool {
        self.early.is_empty()
    }

    /// Applies the waiting frames of each author up to the first that is still too early.
    fn apply_ready(&mut self, store: &mut Store, learned: &mut Vec<Frame>) {
        for author in self.early.keys().copied().collect::<Vec<_>>() {
            while let Some((_, frame)) = self.early.get_mut(&author).and_then(BTreeMap::pop_first) {
                self.bytes -= frame.bytes.len();
                // A waiting frame with corrupt changes is dropped. It is sent again.
                if self.apply_or_buffer(store, frame, learned) == Ok(true) {
                    break;
                }
            }
        }
    }

    /// Applies a frame, ignores it as a duplicate, or buffers it. Returns true if it was buffered. An applied frame is
    /// appended to `learned`, after this site's own changes that precede it.
    fn apply_or_buffer(
        &mut self,
        store: &mut Store,
        frame: Frame,
        learned: &mut Vec<Frame>,
    ) -> Result<bool, FrameError> {
        match store.receive(&frame.bytes)? {
            Receipt::Known => return Ok(false),
            Receipt::Applied => {
                self.stuck.take_if(|author| *author == frame.incarnation);
                learned.extend(store.pending_frames.take_sealed());
                learned.push(frame);
                return Ok(false);
            }
            Receipt::Forgotten => self.stuck = self.stuck.or(Some(frame.incarnation)),
            Receipt::Early => {}
        }

        self.bytes += frame.bytes.len();
        let frames = self.early.entry(frame.incarnation).or_default();
        if let Some(duplicate) = frames.insert(frame.first, frame) {
            self.bytes -= duplicate.bytes.len();
        }
        Ok(true)
    }
}

/// Returns true if a frame depends on changes that the store lacks, so that it would be buffered.
pub(crate) fn is_early(frame: &Frame, store: &Store) -> bool {
    let previous = (frame.first > 1).then(|| (frame.incarnation, frame.first - 1));
    Frame::seen_by(&frame.bytes).is_ok_and(|seen| {
        !seen
            .into_iter()
            .chain(previous)
            .all(|change| store.knows_change(change))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{store, write};

    #[test]
    fn the_start_of_a_site_drops_its_waiting_frames_unless_they_are_from_the_wal() {
        let [mut paris, mut tokyo] = [store("paris", 1), store("tokyo", 1)];
        let cause = write(&mut tokyo, "INCR cause").remove(0);
        paris.receive(&cause.bytes).unwrap();
        let effect = write(&mut paris, "INCR effect").remove(0);

        let restarted = store("paris", 2).id();
        for (running, is_replayed, is_kept) in [
            (restarted, false, false),
            (restarted, true, true),
            (paris.id(), false, true),
            (store("tokyo", 2).id(), false, true),
        ] {
            let (mut oslo, mut buffer) = (store("oslo", 1), CausalBuffer::default());
            if is_replayed {
                buffer.replay(&mut oslo, effect.bytes.clone()).unwrap();
            } else {
                buffer.receive(&mut oslo, effect.bytes.clone()).unwrap();
            }

            buffer.drop_earlier_frames(running);
            buffer.receive(&mut oslo, cause.bytes.clone()).unwrap();
            assert_eq!((oslo.has(b"effect"), buffer.bytes()), (is_kept, 0));
        }
    }

    /// This takes a second, and would take many minutes if all waiting frames were tried after each arrival.
    #[test]
    #[ignore = "slow: large data"]
    fn thousands_of_frames_can_wait_for_others() {
        let mut sites = [store("paris", 1), store("tokyo", 1)];
        let mut sent = [Vec::new(), Vec::new()];
        for at in [0, 1].repeat(10_000) {
            let frame = write(&mut sites[at], "INCR k").remove(0);
            assert_eq!(sites[1 - at].receive(&frame.bytes), Ok(Receipt::Applied));
            sent[at].push(frame.bytes);
        }
        let mut oslo = store("oslo", 1);
        let mut buffer = CausalBuffer::default();
        let learned = |bytes| buffer.receive(&mut oslo, bytes).unwrap().len();
        // The second site's frames all wait for frames of the first one.
        assert_eq!(
            sent.into_iter().rev().flatten().map(learned).sum::<usize>(),
            20_000
        );
        assert!(buffer.is_empty() && buffer.bytes() == 0);
    }
}
