//! The leader's store as the source of a draft: the keys that the draft holds, and the frames that change them.
//!
//! The draft copies a key from the leader's store at first use, and then *holds* it. At each tick, a *trim* drops the
//! held keys that are idle.

use quipu_crdt::ReplicaId;

use crate::causal::{History, Incarnation};
use crate::collections::Table;
use crate::database::{DATABASES, namespace_of};
use crate::frame::Frame;

/// Maximum size of the queued frames, in bytes. Beyond it, the draft copies its keys again.
const MAX_QUEUED_BYTES: usize = 64 << 20;

/// A frame with at least this many changes is a bulk frame, which is too expensive to examine at each trim.
const BULK_CHANGES: u64 = 20_000;

/// A frame, and the latest change of each incarnation that its author had seen.
pub(super) struct CausalFrame {
    pub(super) frame: Frame,
    pub(super) seen: Vec<u64>,
}

impl CausalFrame {
    /// Describes the latest frame of `author` that a history has recorded.
    pub(super) fn new(frame: &Frame, author: Incarnation, history: &History) -> Self {
        Self {
            frame: frame.clone(),
            seen: history.seen_by(author).to_vec(),
        }
    }

    /// Returns true for a frame with very many changes, such as that of a flush.
    pub(super) const fn is_bulk(&self) -> bool {
        self.frame.last - self.frame.first >= BULK_CHANGES
    }
}

/// The use of a key that the draft holds. Times are those of the host's monotonic clock, in milliseconds.
#[derive(Clone, Copy)]
pub(super) struct Hold {
    /// True if a task, or a frame of the draft that the store has not applied yet, has needed the key since the last
    /// trim.
    pub(super) is_used: bool,
    /// The time of the last trim that found the key in use.
    pub(super) used_at: u64,
    /// The time of the last trim before the key was copied.
    pub(super) copied_at: u64,
}

/// The changes that a store passes on to its draft. Frames that change neither a held key nor metadata are not queued,
/// so they cost the draft nothing.
pub(crate) struct DraftSync {
    /// The incarnation as which the draft writes, if the store has a draft.
    group: Option<ReplicaId>,
    /// True if the draft can catch up by applying the queued frames.
    is_intact: bool,
    /// The keys that the draft holds, whether or not they exist. It always holds the reserved key, too.
    held: Table<Hold>,
    /// True for each namespace of which the draft holds every key, whether or not it is in `held`.
    held_namespaces: [bool; DATABASES],
    /// A filter of the held keys, unless there are none. Every change of the store tests it.
    filter: Option<Box<NameFilter>>,
    /// True if the frame that is being made or applied has changed a held key or metadata.
    is_touched: bool,
    queue: Vec<CausalFrame>,
    queued_bytes: usize,
}

impl DraftSync {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            group: None,
            is_intact: false,
            held: Table::new(seed),
            held_namespaces: [false; _],
            filter: None,
            is_touched: false,
            queue: Vec::new(),
            queued_bytes: 0,
        }
    }

    /// Records that the current frame changes a key.
    #[inline]
    pub(crate) fn on_change(&mut self, key: &[u8]) {
        if self
            .filter
            .as_ref()
            .is_some_and(|filter| filter.may_have(key))
        {
            self.touch_if_held(key);
        }
    }

    /// Records that the current frame changes the reserved key, a home, or the results of requests.
    pub(crate) const fn on_metadata_change(&mut self) {
        self.is_touched = true;
    }

    /// Ends the current frame, and queues it if the draft needs it. The draft has the Raft group's frames already.
    pub(crate) fn on_frame(&mut self, frame: &Frame, author: Incarnation, history: &History) {
        if std::mem::take(&mut self.is_touched) && self.is_intact && !self.is_for(frame.incarnation)
        {
            self.queued_bytes += frame.bytes.len();
            self.queue.push(CausalFrame::new(frame, author, history));
            if self.queued_bytes > MAX_QUEUED_BYTES {
                self.interrupt();
            }
        }
    }

    /// Records a change that the draft cannot follow key by key, such as a flush. The draft is then rebuilt.
    pub(crate) fn interrupt(&mut self) {
        self.is_intact = false;
        self.held.clear();
        self.held_namespaces.fill(false);
        self.filter = None;
        self.take_frames();
    }

    /// Returns true if the store has a draft that writes as this incarnation.
    pub(crate) fn is_for(&self, incarnation: ReplicaId) -> bool {
        self.group == Some(incarnation)
    }

    /// Resets the sync for a new, empty draft that writes as `group`. `None` turns the sync off.
    pub(super) fn restart(&mut self, group: Option<ReplicaId>) {
        self.interrupt();
        self.group = group;
        self.is_intact = group.is_some();
    }

    /// Takes the queued frames. The store must have sealed its open one.
    pub(super) fn take_frames(&mut self) -> Vec<CausalFrame> {
        self.is_touched = false;
        self.queued_bytes = 0;
        std::mem::take(&mut self.queue)
    }

    /// Marks a key as held and used. Returns true if the draft did not hold it yet.
    pub(super) fn hold(&mut self, key: &[u8], now: u64) -> bool {
        if self.mark_used(key) || self.holds_all_of(namespace_of(key)) {
            return false;
        }

        let hold = Hold {
            is_used: true,
            used_at: now,
            copied_at: now,
        };
        self.held.insert(key, hold);
        self.filter.get_or_insert_default().add(key);
        true
    }

    /// Marks every key of one namespace, or of all, as held until the next restart. No key may be released meanwhile.
    pub(super) fn hold_all_of(&mut self, namespace: Option<u8>) {
        match namespace {
            Some(namespace) => self.held_namespaces[usize::from(namespace)] = true,
            None => self.held_namespaces.fill(true),
        }
        self.filter.get_or_insert_default().0.fill(u64::MAX);
    }

    /// Marks a key as used. Returns false if the draft does not hold it.
    pub(super) fn mark_used(&mut self, key: &[u8]) -> bool {
        let Some(hold) = self.held.find(key).and_then(|cell| self.held.at_mut(cell)) else {
            return false;
        };
        hold.is_used = true;
        true
    }

    /// Releases the keys for which `keep` returns false.
    pub(super) fn retain(&mut self, keep: &mut dyn FnMut(&[u8], &mut Hold) -> bool) {
        for cell in self.held.cells().from(0).collect::<Vec<_>>() {
            if self
                .held
                .entry_mut(cell)
                .is_some_and(|(key, hold)| !keep(key, hold))
            {
                self.held.remove(cell);
            }
        }

        // A Bloom filter cannot forget names, so it is built again.
        self.filter = None;
        for (key, _) in self.held.iter() {
            self.filter.get_or_insert_default().add(key);
        }
    }

    pub(super) fn holds(&self, key: &[u8]) -> bool {
        self.holds_all_of(namespace_of(key)) || self.held.find(key).is_some()
    }

    pub(super) fn holds_all_of(&self, namespace: u8) -> bool {
        self.held_namespaces[usize::from(namespace)]
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &[u8]> {
        self.held.iter().map(|(name, _)| name)
    }

    /// Returns the number of held keys, and the number of cells that their table has grown to.
    pub(super) fn count_held(&self) -> (usize, usize) {
        (self.held.len(), self.held.end())
    }

    pub(super) const fn is_intact(&self) -> bool {
        self.is_intact
    }

    /// Returns true if something that the draft holds has changed since it last caught up.
    pub(super) const fn has_changes(&self) -> bool {
        !self.is_intact || self.is_touched || !self.queue.is_empty()
    }

    /// Records that the current frame is needed by the draft, if the draft holds the key.
    #[cold]
    #[inline(never)]
    fn touch_if_held(&mut self, key: &[u8]) {
        self.is_touched = self.is_touched || self.holds(key);
    }
}

/// A Bloom filter with one bit for each name. A test takes a fifth of the time of a search in a table.
struct NameFilter([u64; 1 << 10]);

impl Default for NameFilter {
    fn default() -> Self {
        Self([0; _])
    }
}

impl NameFilter {
    fn add(&mut self, name: &[u8]) {
        let bit = Self::bit_of(name);
        self.0[bit / 64] |= 1 << (bit % 64);
    }

    #[inline]
    fn may_have(&self, name: &[u8]) -> bool {
        let bit = Self::bit_of(name);
        self.0[bit / 64] & 1 << (bit % 64) != 0
    }

    /// Hashes only the ends of a name, where prefixes and ids are. A collision costs one search.
    #[inline]
    fn bit_of(name: &[u8]) -> usize {
        let word = match (name.first_chunk(), name.last_chunk()) {
            (Some(first), Some(last)) => {
                u64::from_le_bytes(*first).wrapping_add(u64::from_be_bytes(*last))
            }
            _ => name
                .iter()
                .fold(0, |word, byte| word << 8 | u64::from(*byte)),
        };
        (word.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 48) as usize
    }
}
