//! The content of a draft: copies of some keys of its source, and the open frames on top of them.
//!
//! The *source* is the leader's real store. A sealed frame of the draft is *open* until the source has applied it.
//!
//! The draft *holds* a key from the time that it copies it. After [`enter`], the draft knows exactly the source's
//! changes and its own open frames, and each held key has the content that follows from these. Any other key is
//! as in the source, because the keys of open frames are never dropped.
//!
//! Both stores give each incarnation the same index, so a copy is a plain clone. It shares the memory of a large
//! collection with the source, until either store changes them.
//!
//! `sync.rs` has the source's side. `trim.rs` is for dropping keys, and removing the Raft group's leftovers.
//! `flush.rs` removes all keys.

mod flush;
mod sync;
mod trim;

use std::collections::VecDeque;

use quipu_crdt::{NodeName, ReplicaId};

use crate::causal::{Author, Dot, History, Incarnation};
use crate::database::{Database, RESERVED, key_at};
use crate::frame::{Frame, FrameError, Parsed, header, keys_of};
use crate::keyspace::Keyspace;
use crate::store::Store;
use crate::store::legacy::has_baselines;
use crate::store::locks::{locks_to_prolong, prolong};
use crate::store::missing::{MissingValues, patched};
use crate::store::transaction::OnceStage;
use crate::types::Change;
pub(crate) use flush::flush_unheld;
use sync::CausalFrame;
pub(crate) use sync::DraftSync;
use trim::LeftoverSweep;
pub use trim::{memory, trim};

/// The state that only a draft has.
#[derive(Default)]
pub(crate) struct Draft {
    /// The site of the source. `None` in a store that is not a draft.
    leader: Option<NodeName>,
    /// The frames that the source has not applied yet, in order.
    open: VecDeque<CausalFrame>,
    /// The number of the latest flush's last change, while the draft holds whole namespaces because of it.
    open_flush: Option<u64>,
    /// True from [`enter`] to [`leave`], while the draft has the source's scripts.
    is_entered: bool,
    /// The host's monotonic clock at the last [`trim()`].
    trimmed_at: u64,
    sweep: LeftoverSweep,
    /// The host's function that returns the bytes which the process has allocated.
    allocated: Option<fn() -> u64>,
    /// The bytes that copies of keys have allocated since [`release`].
    copied: u64,
}

impl Draft {
    /// Returns true if the store is a draft.
    #[inline]
    pub(crate) const fn is_on(&self) -> bool {
        self.leader.is_some()
    }

    pub(crate) const fn leader(&self) -> Option<NodeName> {
        self.leader
    }

    /// Records a frame that the store has sealed.
    pub(crate) fn on_frame(&mut self, frame: &Frame, author: Incarnation, history: &History) {
        if self.is_on() {
            self.open
                .push_back(CausalFrame::new(frame, author, history));
        }
    }
}

/// Creates the draft of a new leader, which writes as `group`. It replaces any earlier draft of `source`.
///
/// The draft inherits the `open` frames, except those that the source has applied. Its clock starts at the
/// Raft group's last time. This seals the source's open frame.
///
/// Fails if a frame is corrupt, contains a flush, or does not follow the source and the frames before it. Also fails
/// if the source has no room for another incarnation.
pub fn new(
    source: &mut Store,
    group: ReplicaId,
    open: &[Frame],
    seed: u64,
) -> Result<Store, FrameError> {
    let malformed = FrameError::Malformed { at: 0 };
    if !source.history.has_room_for(&[group]) {
        return Err(malformed);
    }

    source.seal();
    let mut draft = Store::new(group, seed);
    draft.draft.leader = Some(source.id().node);
    // A draft is rebuilt after a flush, so it needs no recent frames to reapply.
    draft.recent.forget(|_, _| true, true);

    let mut time = source.homes.group_time(group);
    let committed = source.history.known_of(group);
    let mut known = committed;
    for frame in open.iter().filter(|frame| frame.last > committed) {
        let Parsed {
            header, changes, ..
        } = Parsed::parse(&frame.bytes)?;
        let follows = header.incarnation == group && header.first == known + 1;
        let has_past = header
            .seen
            .iter()
            .all(|change| source.history.knows(*change));
        if !follows || !has_past || changes.iter().any(Change::is_flush) {
            return Err(malformed);
        }

        known = header.last();
        time = time.max(header.time);
        draft.draft.open.push_back(CausalFrame {
            frame: frame.clone(),
            seen: Vec::new(),
        });
    }

    draft.start_clock_at(time);
    rebuild(&mut draft, source);
    Ok(draft)
}

/// Prepares a draft for a batch of tasks. The source must not change until [`leave`].
///
/// This seals both stores, brings the draft up to date, and lends it the source's script cache. The draft's next
/// frame has then seen all of the source's changes, so the host must log these first.
pub fn enter(draft: &mut Store, source: &mut Store) {
    source.seal();
    draft.seal();

    // After a frame with very many changes, a rebuild is faster than dropping its keys one by one.
    let committed = source.history.known_of(draft.id());
    let ends_bulk = draft
        .draft
        .open
        .iter()
        .take_while(|open| open.frame.last <= committed)
        .any(CausalFrame::is_bulk);
    let ends_flush = draft.draft.open_flush.is_some_and(|last| last <= committed);
    // Only the source folds edits, so a copy that is never idle would collect them without end.
    let needs_copies = ends_bulk || ends_flush || draft.keys.has_far_more_edits_than(&source.keys);
    draft.unconfirmed = source.unconfirmed;
    if close_committed(draft, source) && source.draft_sync.is_intact() && !needs_copies {
        catch_up(draft, source);
    } else {
        rebuild(draft, source);
    }

    if !std::mem::replace(&mut draft.draft.is_entered, true) {
        draft.scripts.swap_site_local(&mut source.scripts);
    }
}

/// Ends a batch of tasks. The source gets its script cache back, and takes the large values that the draft has
/// removed.
pub fn leave(draft: &mut Store, source: &mut Store) {
    if std::mem::take(&mut draft.draft.is_entered) {
        draft.scripts.swap_site_local(&mut source.scripts);
    }
    let garbage = draft.keys.take_lazy_free();
    if !garbage.is_empty() {
        source.keys.free_later(garbage);
    }
}

/// Undoes all changes since the draft last sealed a frame. Call it in a batch.
pub fn discard_unsealed(draft: &mut Store, source: &mut Store) {
    draft.pending_frames.discard_open();
    draft.once = OnceStage::default();
    rebuild(draft, source);
}

/// Discards a draft with its open frames, when its site stops leading.
pub fn end(mut draft: Store, source: &mut Store) {
    leave(&mut draft, source);
    source.draft_sync.restart(None);
    source.keys.free_later(draft.keys);
}

/// Frees all copies at once, between two batches. The next [`enter`] copies the needed keys again.
///
/// The draft's memory cannot be measured exactly, because the draft shares some of it with its source. A
/// host therefore calls this before it treats its memory as full.
pub fn release(draft: &mut Store, source: &mut Store) {
    source.draft_sync.interrupt();
    draft.keys = Keyspace::new(source.keys.seed(), draft.me());
    draft.missing = MissingValues::default();
    draft.draft.copied = 0;
}

/// Returns true if the source has changed something that the draft holds, such as an awaited key, or if the draft
/// must be rebuilt, as after `release`.
#[inline]
pub const fn has_changes(_draft: &Store, source: &Store) -> bool {
    source.draft_sync.has_changes()
}

/// Returns the sealed frames that the source had not applied at the last [`enter`], in order.
pub fn open_frames(draft: &Store) -> impl Iterator<Item = &Frame> {
    draft.draft.open.iter().map(|open| &open.frame)
}

/// Copies the key with a stored name into the draft, unless the draft holds it, and marks it as used. Call it before
/// the draft's methods look at that key.
pub fn load(draft: &mut Store, source: &mut Store, name: &[u8]) {
    debug_assert_eq!(
        draft.history.known(source.me()),
        source.last_number(),
        "the source has changed"
    );
    if name != RESERVED && source.draft_sync.hold(name, draft.draft.trimmed_at) {
        let allocated = |draft: &Store| draft.draft.allocated.map_or(0, |count| count());
        let before = allocated(draft);
        copy(draft, source, name);
        draft.draft.copied += allocated(draft).saturating_sub(before);
    }
}

/// Adds the lag of the Raft group's clock to the TTL of each key of the elected home that may be a lock. Returns false,
/// and changes nothing, if there are too many. Call it in a batch. It looks at all keys with a TTL.
pub fn extend_locks(draft: &mut Store, source: &mut Store) -> bool {
    let Some(names) = locks_to_prolong(draft, &[source, draft]) else {
        return false;
    };
    for name in names {
        load(draft, source, &name);
        prolong(draft, &name);
    }
    true
}

/// Lets a draft measure its copies with a function that returns the bytes which the process has allocated.
pub fn measure_copies(draft: &mut Store, allocated: Option<fn() -> u64>) {
    draft.draft.allocated = allocated;
}

/// Returns the measured size of all copies since [`release`], in bytes, or 0 for a store that is not a draft. Copies
/// must not count against the memory budget of a task, or a script on a large key would be stopped halfway.
pub const fn copied_bytes(draft: &Store) -> u64 {
    draft.draft.copied
}

/// Returns true if the draft of `source` holds a key. Otherwise the source has the key's content.
pub(crate) fn holds(source: &Store, name: &[u8]) -> bool {
    name == RESERVED || source.draft_sync.holds(name)
}

/// Returns true if the draft of `source` holds every key of a database, because it has flushed them.
pub(crate) fn holds_all_of(source: &Store, database: Database) -> bool {
    source.draft_sync.holds_all_of(database.namespace())
}

/// Returns the stored names of the keys that the draft of `source` holds one by one, without the reserved one.
pub(crate) fn held_names(source: &Store) -> impl Iterator<Item = &[u8]> {
    source.draft_sync.names()
}

/// Loads the keys that blocked clients will wait for once they have noticed a `SWAPDB`.
pub(crate) fn load_swapped(draft: &mut Store, source: &mut Store) {
    if !draft.watches.is_swapped() {
        return;
    }

    let databases: Vec<Database> = (0..)
        .map_while(|number| draft.databases.get(number))
        .collect();
    for name in draft.watches.names() {
        for database in &databases {
            load(draft, source, &database.name_of(key_at(&name)));
        }
    }
}

/// Copies a key from the source. Large collections are copied on write.
fn copy(draft: &mut Store, source: &mut Store, name: &[u8]) {
    source.keys.share(name);
    if let Some(content) = source.keys.content(name) {
        draft
            .keys
            .restore(name, |object| *object = content.to_object().into_owned());
        if source.missing.contains(name) {
            draft.missing.record(&draft.keys, name);
        }
    }
}

/// Forgets the open frames that the source has applied. If it has applied frames of another leader instead,
/// all open frames are void, and the result is false.
fn close_committed(draft: &mut Store, source: &Store) -> bool {
    let committed = source.history.known_of(draft.id());
    let next = draft.last_number() + 1;
    let open = &mut draft.draft.open;
    while open
        .pop_front_if(|open| open.frame.last <= committed)
        .is_some()
    {}

    let continues = open.front().map_or(next, |open| open.frame.first) == committed + 1;
    if !continues {
        open.clear();
    }
    continues
}

/// Applies the source's new changes of held keys, and copies its version for all other keys.
fn catch_up(draft: &mut Store, source: &mut Store) {
    draft.history.follow_times(&source.history, draft.me());
    draft.copy_settings(source);

    let frames = source.draft_sync.take_frames();
    for frame in &frames {
        apply(draft, frame, &|name| holds(source, name));
    }
    draft.history.follow(&source.history, draft.me());

    if !frames.is_empty() {
        // An open frame has replaced the base of a patch here, but not yet in the source.
        for (name, _) in draft.missing_values() {
            draft.supply_values(&name, patched(&source.keys, &source.history, &name));
        }
        load_swapped(draft, source);
    }
}

/// Resets the draft to the source's content, and applies the open frames to it, as their commits
/// will.
fn rebuild(draft: &mut Store, source: &mut Store) {
    let group = draft.id();
    draft.copy_history(source);
    let empty = Keyspace::new(source.keys.seed(), draft.me());
    let old = std::mem::replace(&mut draft.keys, empty);
    source.keys.free_later(old);

    source.draft_sync.restart(Some(group));
    draft.draft.open_flush = None;
    draft.keys.set_time(draft.now());
    draft.missing = MissingValues::default();
    draft.draft.sweep = LeftoverSweep::default();
    draft.homes.copy_for_draft(&source.homes, group);
    draft.answers = source.answers.without_new();
    copy(draft, source, RESERVED);
    draft.read_reserved();

    let mut open = std::mem::take(&mut draft.draft.open);
    for open in &mut open {
        inherit(draft, source, open);
    }
    draft.draft.open = open;

    draft.homes.continue_series(group);
    draft.record_time();
    draft.copy_settings(source);
    for name in draft.watches.names() {
        load(draft, source, &name);
    }
    draft.watches.on_all_replaced();
    load_swapped(draft, source);
}

/// Applies an uncommitted frame to a rebuilt draft. Loads the frame's keys first, and records what its author had seen.
fn inherit(draft: &mut Store, source: &mut Store, open: &mut CausalFrame) {
    let Ok((header, _)) = header(&open.frame.bytes) else {
        return;
    };
    for name in keys_of(&open.frame.bytes).0 {
        load(draft, source, &name);
    }

    draft.inherit_format(header.version);
    draft.history.record_frame(
        draft.me(),
        header.first,
        &header.seen,
        has_baselines(header.version),
    );
    draft
        .history
        .times
        .record(draft.me(), header.first, header.time);
    open.seen = draft.history.seen_by(draft.me()).to_vec();
    apply(draft, open, &|_| true);
}

/// Applies a frame's changes of the keys for which `is_wanted` is true.
fn apply(draft: &mut Store, frame: &CausalFrame, is_wanted: &dyn Fn(&[u8]) -> bool) {
    let CausalFrame { frame, seen } = frame;
    let Ok(Parsed {
        header,
        changes,
        mut increments,
    }) = Parsed::parse(&frame.bytes)
    else {
        return;
    };
    let Some(incarnation) = draft.history.find(frame.incarnation) else {
        return;
    };

    let past = (0..)
        .zip(seen.iter().copied())
        .chain([(incarnation, header.first - 1)]);
    for (incarnation, number) in past {
        draft.history.raise_known(incarnation, number);
    }

    let mut authors = (header.first..).map(|number| Author {
        dot: Dot::new(incarnation, number),
        seen,
    });
    for (change, author) in changes
        .iter()
        .zip(&mut authors)
        .filter(|(change, _)| is_wanted(change.key()))
    {
        draft.apply_change(change, &author, header.version, false);
    }
    while let Some((increment, author)) = increments.next().zip(authors.next()) {
        if is_wanted(increment.key) {
            draft
                .keys
                .apply_increment(&increment, &author, &draft.history);
            draft.notify(increment.key);
        }
    }
    draft.history.raise_known(incarnation, frame.last);
}
