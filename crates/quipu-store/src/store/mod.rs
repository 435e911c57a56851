//! The store. It turns local changes into frames, and frames of other sites into changes.

mod clock;
mod eviction;
pub(crate) mod expiry;
mod flush;
mod fold;
mod homes;
mod ids;
mod lookups;
mod loss;
mod patch;
mod replay;
mod save;
mod shared;
mod snapshot;
mod starts;
pub(crate) mod sums;
mod watched;

use std::collections::{BTreeSet, VecDeque};

use quipu_crdt::{ReplicaId, VersionVector};
use serde_bytes::Bytes;

use crate::causal::{Author, Dot, Incarnation, Incarnations, interval};
use crate::database::{Databases, RESERVED};
use crate::format::{OLDEST, TIMED};
use crate::frame::{Batch, Frame, FrameError, Header, IncrementWriter, Parsed};
use crate::keyspace::{Content, Keyspace};
use crate::number::Number;
use crate::script::Scripts;
use crate::types::stock::Directories;
use crate::types::stream::STREAM_NODE;
use crate::types::{Change, Target};
use eviction::Eviction;
pub use eviction::{Order, Policy};
use expiry::Examined;
pub(crate) use flush::Recent;
pub(crate) use homes::{Decisions, REMOVALS};
pub use homes::{Forced, Home};
pub use lookups::Lookups;
pub(crate) use replay::real_expiry;
pub use shared::Revisions;
pub use snapshot::{Cursor, LoadedSnapshot};
use sums::borrowed;
pub use watched::Stale;
pub(crate) use watched::{Watched, note_watched};

/// Size of a frame's changes, in bytes, after which the next one begins. Sites receive and apply a frame as a whole.
pub(crate) const FRAME: usize = 16 << 20;

/// Size of the buffer for changes that is kept for the next frame, in bytes.
const BUFFER: usize = 1 << 20;

/// A clock that is set back by more than this was wrong before, in milliseconds.
const WRONG: u64 = 60_000;

/// The keyspace of one site.
///
/// The host passes commands in with [`Store::execute`], takes the changes out with [`Store::take_frames`], and passes
/// the frames of other sites in with [`Store::receive`]. Two stores with equal [versions](Store::version) have equal
/// content.
pub struct Store {
    pub(crate) incarnations: Incarnations,
    pub(crate) keys: Keyspace,
    pub(crate) rng: fastrand::Rng,
    pub(crate) me: Incarnation,
    /// The host's clock. It only goes back if it was wrong.
    pub(crate) now: u64,
    /// The format in which the store writes. It only grows.
    pub(crate) format: u8,
    /// The encoded changes of the frame that is not sealed yet.
    pub(crate) changes: Vec<u8>,
    count: u64,
    /// The increments of the frame that is being sealed. Empty otherwise.
    run: IncrementWriter,
    sealed: VecDeque<Frame>,
    /// Keys in which only this site can remove what others have left.
    leftovers: Vec<Vec<u8>>,
    /// The changes that every member has, by incarnation.
    known_by_all: Vec<u64>,
    examined: Examined,
    pub(crate) watched: Watched,
    pub(crate) databases: Databases,
    /// Keys under which this store may lack the value of a patch.
    pub(crate) missing: BTreeSet<Vec<u8>>,
    /// The frames that a flush of another site may need.
    pub(crate) recent: Recent,
    may_flush: bool,
    /// True if the store has one range of the keys.
    is_range: bool,
    flushes: u64,
    pub(crate) scripts: Scripts,
    pub(crate) decisions: Decisions,
    pub(crate) stream_node: usize,
    /// The time by which the store's clock is behind the host's, in milliseconds.
    lag: u64,
    /// The sites that may not become a home because of their clocks.
    wrong_clocks: Vec<quipu_crdt::NodeName>,
    pub(crate) lookups: Lookups,
    /// The time for which an id counts once, in milliseconds.
    id_time: u64,
    pub(crate) directories: Directories,
    eviction: Eviction,
    save: Option<Box<save::Save>>,
    pub(crate) replay: replay::Replay,
}

/// The result of receiving a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Receipt {
    /// The changes were applied.
    Applied,
    /// The changes were already known.
    Known,
    /// Something that the frame's author had seen has not arrived yet. Receive the frame again later.
    Early,
    /// The frame removes everything that its author had seen. The store knows more, and no longer remembers all of that. It
    /// needs the content of a site that has applied the frame.
    Forgotten,
}

impl Store {
    /// Creates an empty store that writes as `me`. No store may have written as this id before, so use a new random
    /// number at each start. `seed` is a secret random number.
    pub fn new(me: ReplicaId, seed: u64) -> Self {
        Self {
            incarnations: Incarnations::new(me),
            keys: Keyspace::new(seed),
            rng: fastrand::Rng::with_seed(seed),
            me: 0,
            now: 0,
            format: OLDEST,
            changes: Vec::new(),
            count: 0,
            run: IncrementWriter::default(),
            sealed: VecDeque::new(),
            leftovers: Vec::new(),
            known_by_all: Vec::new(),
            examined: Examined::default(),
            watched: Watched::default(),
            databases: Databases::default(),
            missing: BTreeSet::new(),
            recent: Recent::default(),
            may_flush: true,
            is_range: false,
            flushes: 0,
            scripts: Scripts::default(),
            decisions: Decisions::default(),
            stream_node: STREAM_NODE,
            lag: 0,
            wrong_clocks: Vec::new(),
            lookups: Lookups::default(),
            id_time: ids::TIME,
            directories: Directories::new(me.incarnation),
            eviction: Eviction::default(),
            save: None,
            replay: replay::Replay::default(),
        }
    }

    /// Sets the wall clock, in milliseconds since 1970. A time up to a minute before an earlier one is ignored, so that
    /// expired keys stay hidden. If the difference is larger, the clock was wrong and has been corrected.
    pub fn set_time(&mut self, now: u64) {
        let now = now.saturating_sub(self.lag);
        if now > self.now || self.now - now > WRONG {
            if self.format >= TIMED && interval(now) != interval(self.now) {
                // All changes of a frame count as made in the same interval.
                self.seal();
            }
            self.now = now;
            self.keys.set_time(now);
            self.note_time();
        }
    }

    /// Begins the interval of the current time, if changes have times.
    pub(crate) fn note_time(&mut self) {
        if self.format >= TIMED {
            self.incarnations.note_time(self.me, self.incarnations.known(self.me) + 1, self.now);
        }
    }

    /// Returns the time set by [`Store::set_time`].
    pub const fn now(&self) -> u64 {
        self.now
    }

    /// Returns the id that this store writes as.
    pub fn id(&self) -> ReplicaId {
        self.incarnations.id(self.me)
    }

    /// Returns the version vector of all changes that this store knows.
    pub fn version(&self) -> VersionVector {
        self.incarnations.version()
    }

    /// Returns the latest changes that no other known change had seen. Frames are applied in causal order, so a store
    /// that knows these changes knows the whole [version](Store::version). There are few of them, however often the
    /// sites were restarted.
    pub fn frontier(&self) -> VersionVector {
        self.incarnations.frontier()
    }

    /// Returns the changes made here since the last call, in order. The host appends them to its log and sends them to
    /// other sites.
    pub fn take_frames(&mut self) -> impl Iterator<Item = Frame> + '_ {
        self.seal();
        self.take_sealed()
    }

    /// Takes the frames that have ended, without the current one. Receiving a frame ends the current one.
    pub fn take_sealed(&mut self) -> impl Iterator<Item = Frame> + '_ {
        self.sealed.drain(..)
    }

    /// Puts frames back that were taken too early.
    pub fn put_back(&mut self, frames: Vec<Frame>) {
        self.sealed.extend(frames);
    }

    /// Applies the changes of a frame, unless they are known or come too early.
    ///
    /// # Errors
    /// [`FrameError`] if the bytes are not a frame. The content is then unchanged.
    pub fn receive(&mut self, frame: &[u8]) -> Result<Receipt, FrameError> {
        let parsed = Parsed::parse(frame)?;
        let header = &parsed.header;
        if !self.incarnations.has_room_for(&[header.incarnation]) {
            return Err(FrameError::Malformed { at: 0 });
        }
        let incarnation = self.incarnations.index_of(header.incarnation);
        if header.first + header.count - 1 <= self.incarnations.known(incarnation) {
            return Ok(Receipt::Known);
        }
        let arrived = |(id, number): &(ReplicaId, u64)| {
            self.incarnations
                .find(*id)
                .is_some_and(|incarnation| self.incarnations.known(incarnation) >= *number)
        };
        if header.first != self.incarnations.known(incarnation) + 1 || !header.seen.iter().all(arrived) {
            return Ok(Receipt::Early);
        }
        self.seal();
        if header.time > self.now && self.incarnations.are_of_one_site(incarnation, self.me) {
            // An earlier incarnation of this site has told others that it hides what expired until then.
            self.set_time(header.time.saturating_add(self.lag));
        }
        if parsed.changes.contains(&Change::Flush) && !self.can_flush(incarnation, header) {
            return Ok(Receipt::Forgotten);
        }
        // The author knows that all sites can read this format.
        self.write_format(header.version);
        for (id, number) in &header.seen {
            let seen = self.incarnations.index_of(*id);
            self.incarnations.note_seen(incarnation, seen, *number);
        }
        if header.first == 1 {
            self.incarnations.begin(incarnation);
        }
        if header.version >= TIMED {
            self.incarnations.note_time(incarnation, header.first, header.time);
        }
        let (first, last) = (header.first, header.first + header.count - 1);
        let seen = self.incarnations.seen_by(incarnation).to_vec();
        self.apply(parsed, incarnation, &seen, false);
        self.incarnations.set_known(incarnation, last);
        self.recent.add(Frame {
            incarnation: self.incarnations.id(incarnation),
            first,
            last,
            bytes: frame.to_vec(),
        });
        Ok(Receipt::Applied)
    }

    /// Applies the changes of a frame. `seen` is what its author had seen. If `is_again`, this follows a flush: the frame's
    /// own flush and the reserved key are left out.
    fn apply(&mut self, frame: Parsed<'_>, incarnation: Incarnation, seen: &[u64], is_again: bool) {
        let Parsed { header, changes, mut increments } = frame;
        let flush = changes.iter().rposition(|change| *change == Change::Flush).filter(|_| is_again);
        for (number, change) in (header.first..).zip(&changes).skip(flush.map_or(0, |at| at + 1)) {
            let is_done = is_again && change.key() == RESERVED
                || self.decisions.note(change, header.version, self.incarnations.id(self.me));
            if *change == Change::Flush {
                self.flush_seen(incarnation, number, seen);
            } else if !is_done {
                self.before_change(change.key());
                self.track_change(change);
                let author = Author { dot: Dot::new(incarnation, number), seen };
                let removes = !is_again && matches!(change, Change::Clear { .. } | Change::Free { .. });
                let before = removes.then(|| self.keys.len());
                self.keys.apply(change, &author, &self.incarnations, self.me, &mut self.leftovers);
                self.lookups.removed += before.map_or(0, |keys| keys.saturating_sub(self.keys.len()) as u64);
                if change.key() == RESERVED {
                    self.learn_places();
                }
                self.note_change(change.key());
                if matches!(change, Change::Patch { .. }) {
                    self.note_missing(change.key());
                }
            }
        }
        let mut number = header.first + (header.count - header.increments);
        let mut batch = Batch::default();
        while batch.fill(&mut increments) {
            self.keys.find_cells(batch.iter().map(|increment| [increment.key, &[]]));
            for (index, increment) in batch.iter().enumerate() {
                self.before_change(increment.key);
                self.track_increment(increment.key, || {
                    Number::from(increment.total).minus(&increment.before.into())
                });
                self.keys.expect_cell(index);
                let author = Author { dot: Dot::new(incarnation, number), seen };
                self.keys.apply_increment(
                    &increment,
                    &author,
                    &self.incarnations,
                    self.me,
                    &mut self.leftovers,
                );
                self.note_change(increment.key);
                number += 1;
            }
        }
    }

    /// Ends the current frame, if anything was changed.
    pub(crate) fn seal(&mut self) {
        for key in std::mem::take(&mut self.leftovers) {
            self.drop_leftovers(&key);
        }
        for (cell, before) in self.keys.take_fractions() {
            self.number_increments(cell, &before);
        }
        let me = self.me;
        self.keys.number_all_increments(me, self.incarnations.known(me), &mut self.run);
        let increments = self.run.count();
        self.count += increments;
        if self.count == 0 {
            return;
        }
        self.incarnations.set_known(me, self.incarnations.known(me) + increments);
        let first = self.incarnations.known(me) + 1 - self.count;
        let seen = self.incarnations.news_for(me);
        for (id, number) in &seen {
            let incarnation = self.incarnations.index_of(*id);
            self.incarnations.note_seen(me, incarnation, *number);
        }
        if first == 1 {
            self.incarnations.begin(me);
        }
        let header = Header::new(
            self.format,
            self.incarnations.id(me),
            first,
            (self.count, increments),
            self.now,
            seen,
        );
        let frame = Frame::new(&header, &self.changes, self.run.bytes());
        if !self.recent.is_unused {
            self.recent.add(frame.clone());
        }
        self.sealed.push_back(frame);
        self.changes.clear();
        self.changes.shrink_to(BUFFER);
        self.run.clear();
        self.count = 0;
    }

    /// Puts the pending increments of a counter into the current frame. `before` is the sum before these increments.
    fn number_increments(&mut self, cell: u32, before: &Number) {
        let number = self.incarnations.known(self.me) + 1;
        if let Some((key, total)) = self.keys.number_increments(self.me, cell, number) {
            let by = total.minus(before);
            self.append(&Change::Increment { at: Target::key(&key), total, by });
        }
    }

    /// Drops what others have left for this site to remove.
    fn drop_leftovers(&mut self, key: &[u8]) {
        let Some(object) = self.keys.content(key).and_then(Content::object) else { return };
        if !object.has_leftovers(self.me, self.passed(key)) {
            return;
        }
        if object.has_value() {
            self.change(&Change::DropOwn { key: Bytes::new(key) });
        } else {
            self.clear(key);
        }
    }

    /// Numbers a change and puts it into the current frame.
    pub(crate) fn append(&mut self, change: &Change<'_>) -> Dot {
        debug_assert!(change.format() <= self.format, "some sites cannot read {change:?}");
        let number = self.incarnations.known(self.me) + 1;
        self.incarnations.set_known(self.me, number);
        let changes = std::mem::take(&mut self.changes);
        self.changes =
            postcard::to_extend(change, changes).expect("a change has no part that cannot be encoded");
        self.count += 1;
        Dot::new(self.me, number)
    }

    /// Makes a change of this site.
    pub(crate) fn change(&mut self, change: &Change<'_>) {
        self.make(change);
        note_watched(&mut self.watched, change.key());
    }

    pub(crate) fn make(&mut self, change: &Change<'_>) {
        self.before_change(change.key());
        self.track_change(change);
        for (cell, before) in self.keys.take_pending_at(self.me, change.key()) {
            self.number_increments(cell, &before);
        }
        let dot = self.append(change);
        let author = Author { dot, seen: self.incarnations.all_known() };
        self.keys.apply(change, &author, &self.incarnations, self.me, &mut self.leftovers);
        if change.key() == RESERVED {
            self.learn_places();
        }
        if self.changes.len() > FRAME {
            self.seal();
        }
    }

    /// Finds what the next commands need. `args` are the first two arguments of each. Finding several at once takes less time.
    pub fn find_cells<'a>(&mut self, args: impl Iterator<Item = [&'a [u8]; 2]> + Clone) {
        self.keys.find_cells(args);
    }

    /// Says that the next command is the one at `index` in the latest call of [`Store::find_cells`], which saves time.
    #[inline]
    pub fn expect_cell(&mut self, index: usize) {
        self.keys.expect_cell(index);
    }

    /// Returns the content of a key that has a value and has not expired.
    #[inline]
    pub(crate) fn get(&self, key: &[u8]) -> Option<Content<'_>> {
        self.keys.get(key, self.now).filter(|content| content.is_alive())
    }

    /// Adds to a counter; the caller has checked that the sum fits.
    pub(crate) fn increment(&mut self, key: &[u8], by: &Number) {
        self.fold(Target::key(key));
        self.track_increment(key, || by.clone());
        self.keys.increment(self.me, key, by, (&self.incarnations, self.format));
        note_watched(&mut self.watched, key);
    }

    /// Does the same if only this site increments the counter. Returns the sum, or `None` if there is anything else or it overflows.
    #[inline]
    pub(crate) fn quick_increment(&mut self, key: &[u8], by: i64) -> Option<i64> {
        self.before_change(key);
        let sum = self.keys.quick_increment(self.me, key, by)?;
        self.track_increment(key, || by.into());
        if !self.watched.is_empty() {
            note_watched(&mut self.watched, key);
        }
        Some(sum)
    }

    /// Adds to a field of a hash.
    pub(crate) fn increment_field(&mut self, key: &[u8], field: &[u8], by: Number) {
        self.fold(Target::field(key, field));
        let at = Target::field(key, field);
        let increments = self.keys.content(key).and_then(|content| content.own_increments(&at, self.me));
        let total =
            increments.map_or(Number::ZERO, |increments| increments.total).plus(&by).fitted(self.format);
        self.change(&Change::Increment { at, total, by });
    }

    /// Writes a field of a hash.
    pub(crate) fn write_field(&mut self, key: &[u8], field: &[u8], value: &[u8]) {
        let increments = self.increments_in(key, field);
        let seen = borrowed(&increments);
        let (at, value) = (Target::field(key, field), Bytes::new(value));
        self.change(&Change::Write { at, time: self.now, value, keeps_expiry: true, seen });
    }

    /// Removes a field of a hash.
    pub(crate) fn clear_field(&mut self, key: &[u8], field: &[u8]) {
        let increments = self.increments_in(key, field);
        self.change(&Change::Clear { at: Target::field(key, field), seen: borrowed(&increments) });
    }

    /// Returns the names of all keys with a value, expired ones included.
    pub fn names(&self) -> Vec<Vec<u8>> {
        self.keys.iter().filter(|(_, content)| content.is_alive()).map(|(name, _)| name.to_vec()).collect()
    }

    /// Returns true if the key has a value and has not expired.
    pub fn has(&self, key: &[u8]) -> bool {
        self.get(key).is_some()
    }

    /// Returns true if Redis would keep the value of a key in one allocation.
    pub(crate) fn has_small_encoding(&self, key: &[u8]) -> bool {
        let encoding = self.get(key).map(|content| content.encoding(&self.incarnations));
        !matches!(encoding, None | Some("hashtable" | "skiplist"))
    }
}

/// The whole content without anything that depends on the site.
#[cfg(test)]
impl Store {
    pub(crate) fn dump(&self) -> std::collections::BTreeMap<Vec<u8>, String> {
        let keys = self.keys.iter();
        keys.map(|(name, content)| (name.to_vec(), content.dump(&self.incarnations))).collect()
    }
}

#[cfg(test)]
mod tests;
