//! Replication: local changes become frames, and the frames of other sites become changes.
//!
//! An ordinary change of a key goes through these stages in order: the sync of a draft, a running save, the records of
//! a replay, the keyspace, and the clients that watch or track the key. Some changes skip stages.
//!
//! A *save* writes an RDB file. A *replay* runs the commands of a Redis during a migration. Local increments are
//! *pending* until they get their change numbers, usually when the frame is sealed. The *recent* frames are kept to be
//! reapplied after a concurrent *flush*, which is a `FLUSHALL` as one change. A *retained* expiry is one that a frame
//! repeats for a key that it writes to.

use std::ops::Range;

use quipu_crdt::NodeName;
use serde_bytes::Bytes;
use smallvec::SmallVec;

use super::Store;
use super::events::{EventOrigin, FILTER_FIELD, class};
use super::flush::seen_at;
use super::legacy;
use super::missing::{Patched, patched, strings_of};
use super::purge::TIME_RETENTION;
use super::races::{find_races, report_forgotten_times, report_survivors};
use super::transaction::OnceStage;
use super::{fields, updates};
use crate::causal::{Author, Dot, Incarnation};
use crate::database::{Databases, RESERVED, key_at};
use crate::frame::{Frame, FrameError, Header, Lookahead, Parsed, header};
use crate::keyspace::{Content, PREFETCHED, TimeIndex};
use crate::mode::Mode;
use crate::number::Number;
use crate::types::expiries::Since;
use crate::types::removed_sum::Place;
use crate::types::{Change, EditLog, Scalar, Target};

/// The result of receiving a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Receipt {
    /// The changes were applied.
    Applied,
    /// The changes were already known.
    Known,
    /// A causal dependency of the frame has not arrived yet. Pass the frame in again later.
    Early,
    /// The frame has a flush or an `UNLINK` without a list of sums. It needs frames that its author had not seen, and
    /// that the store no longer keeps. Pass those to [`Store::receive_flush`] or to
    /// [a search](Store::begin_unlink_search), or load a snapshot from a site that has applied the frame.
    Forgotten,
}

/// Local changes.
impl Store {
    /// Adds a local change to the open frame, applies it, and notifies the clients that watch or track its key.
    pub(crate) fn change(&mut self, change: &Change<'_>) {
        self.change_silently(change);
        self.notify(change.key());
    }

    /// Adds a local change to the open frame and applies it, without notifying clients. The key's pending increments
    /// are added first.
    pub(crate) fn change_silently(&mut self, change: &Change<'_>) {
        self.before_change(change.key());
        self.replay.track_change(change, &self.keys);

        if self.keys.has_pending() {
            for (cell, before) in self.keys.take_pending_at(change.key()) {
                self.number_increments(cell, &before);
            }
        }

        let dot = self.append(change);
        let author = Author {
            dot,
            seen: self.history.all_known(),
        };
        if !self.draft.is_on() {
            self.tombstones
                .record(change, &author, &self.history, self.now);
        }
        self.keys.apply(change, &author, &self.history, &|_| None);
        if change.key() == RESERVED {
            self.read_reserved();
        }

        // A draft commits each task as a whole, and so does any store for a transaction with an id.
        if self.pending_frames.is_full() && !self.draft.is_on() && !self.once.is_writing() {
            self.seal();
        }
    }

    /// Puts the pending increments of a counter into the open frame. `before` is the earlier sum.
    pub(super) fn number_increments(&mut self, cell: u32, before: &Number) {
        let number = self.last_number() + 1;
        if let Some(total) = self.keys.number_increments(cell, number)
            && let Some((name, _)) = self.keys.table().at(cell)
        {
            let key = SmallVec::<[u8; 64]>::from_slice(name);
            let by = total.minus(before);
            self.append(&Change::Increment {
                at: Target::key(&key),
                total,
                by,
            });
        }
    }

    /// Removes the leftovers of a key, if it still has any. A key without a value is removed as a whole.
    fn drop_leftovers(&mut self, key: &[u8]) {
        let Some(object) = self.keys.object(key) else {
            return;
        };
        if !object.has_leftovers(self.me, self.last_passed_expiry(key)) {
            return;
        }

        if object.has_value() {
            self.change(&Change::DropOwn {
                key: Bytes::new(key),
            });
        } else {
            self.clear(key);
        }
    }

    /// Repeats the expiry of each key that the open frame writes to. A removal that has not seen the frame then
    /// leaves the expiry together with the values.
    fn retain_expiries(&mut self) {
        let written = self.keys.take_written_with_expiry();
        if written.is_empty() || !self.retains_expiries() {
            return;
        }

        let open = self.open_changes();
        let mut key = Vec::new();
        for cell in written {
            let Some((name, content)) = self.keys.at(cell) else {
                continue;
            };
            let retained = content.expiries().to_retain(content.hidden_until(), &open);
            let Some((since, until)) = retained else {
                continue;
            };
            if content.object().is_some_and(|object| !object.has_value()) {
                continue;
            }

            name.clone_into(&mut key);
            // Unlike `change_silently`, this leaves the increments of a counter pending, for their compact encoding.
            let change = Change::Retain {
                key: Bytes::new(&key),
                since,
                until,
            };
            let author = Author {
                dot: self.append(&change),
                seen: self.history.all_known(),
            };
            self.keys.apply(&change, &author, &self.history, &|_| None);
        }
    }

    /// Returns true if writes repeat their expiries. A site without peers need not, because no removal can
    /// be concurrent.
    pub(super) fn retains_expiries(&self) -> bool {
        !self.history.is_alone()
    }

    /// Returns the range of dots of the open frame, including the changes that are still to be added.
    pub(super) fn open_changes(&self) -> Range<Dot> {
        Dot::new(
            self.me,
            self.last_number() + 1 - self.pending_frames.count(),
        )..Dot::new(self.me, Dot::PENDING)
    }

    /// Numbers a change and puts it into the open frame, without applying it. Returns its dot.
    pub(crate) fn append(&mut self, change: &Change<'_>) -> Dot {
        debug_assert!(
            change.format() <= self.format,
            "some sites cannot read {change:?}"
        );
        let number = self.last_number() + 1;
        self.history.set_known(self.me, number);
        self.pending_frames.append(change);
        if let OnceStage::Count(_, amounts, _) = &mut self.once {
            amounts.record(number, change);
            amounts.record_writes(number, change);
        }
        Dot::new(self.me, number)
    }

    /// Ends the open frame and queues it for the host, unless it is empty. It first adds the deferred changes: the
    /// removal of leftovers, the retained expiries, and the pending increments.
    pub(crate) fn seal(&mut self) {
        self.measure_unconfirmed();
        for key in std::mem::take(self.keys.leftovers_mut()) {
            self.drop_leftovers(&key);
        }
        for [key, field] in self.keys.take_emptied_fields() {
            fields::drop_leftovers(self, &key, &field);
        }
        self.retain_expiries();
        for (cell, before) in self.keys.take_pending_decimals() {
            self.number_increments(cell, &before);
        }

        let known = self.last_number();
        let (count, increments) = self
            .pending_frames
            .finish(|writer| self.keys.number_all_increments(known, writer));
        if count == 0 {
            return;
        }

        self.history.set_known(self.me, known + increments);
        let first = known + increments + 1 - count;
        let seen = self.history.dependencies(self.me, first);
        self.history.record_frame(self.me, first, &seen, true);
        let incarnation = self.id();
        let header = Header {
            version: self.format,
            incarnation,
            first,
            count,
            increments,
            time: self.now,
            seen,
        };

        let frame = self.pending_frames.seal(&header);
        self.recent.add_own(frame);
        self.draft_sync.on_frame(frame, self.me, &self.history);
        self.draft.on_frame(frame, self.me, &self.history);
    }

    /// Frees the spare capacity of the buffers in which frames are built. They grow to the size of the largest frame.
    pub fn shrink_buffers(&mut self) {
        self.pending_frames.shrink_buffers();
        self.keys.shrink_buffers();
    }

    /// Lets a draft and a running save react to a change of a key. Call it before the key changes.
    #[inline]
    pub(super) fn before_change(&mut self, key: &[u8]) {
        self.dirty.insert(key);
        self.draft_sync.on_change(key);
        if let Some(save) = &mut self.save {
            save.before_change(key, &self.keys, &self.history);
        }
    }

    /// Returns true if clients watch or track any keys.
    #[inline]
    pub(crate) fn is_observed(&self) -> bool {
        !self.watches.is_empty() || self.tracking.is_on()
    }

    /// Reports a change of a key to the clients that watch or track it.
    #[inline]
    pub(crate) fn notify(&mut self, key: &[u8]) {
        self.watches.on_change(key);
        self.tracking.on_change(key);
    }

    /// Reloads the state that is derived from the reserved key: the function libraries, the event filters, the awaited
    /// elections and the numbering of the databases. After a `SWAPDB`, it notifies the clients that watch, await or track
    /// keys.
    pub(crate) fn read_reserved(&mut self) {
        self.draft_sync.on_metadata_change();
        self.scripts.forget_libraries();
        self.read_event_filters();
        self.read_awaited_elections();

        let new = self
            .reserved_field(Databases::FIELD)
            .and_then(|value| Databases::parse(&value))
            .unwrap_or_default();
        let old = std::mem::replace(&mut self.databases, new);
        if old == new {
            return;
        }

        // `SWAPDB` has changed each watched key that exists in either database.
        let has = |name: &[u8]| self.keys.get(name, self.now).is_some_and(Content::is_alive);
        self.watches.on_changes_where(|name| {
            let moved = new
                .get(old.number_of(name))
                .map(|database| database.name_of(key_at(name)));
            moved.is_some_and(|moved| *moved != *name && (has(name) || has(&moved)))
        });
        self.watches.on_swap();
        self.dirty.insert_all();
        self.tracking.on_all_changed();
    }
}

/// Keyspace events. While no site has enabled any, raising one costs a single branch.
impl Store {
    /// Raises an event on a stored name, for this site and for the others that need it.
    #[inline]
    pub fn raise(&mut self, class: char, name: &'static str, key: &[u8]) {
        if self.events.is_on() {
            self.queue_event(class, name, key);
        }
    }

    /// Raises `new` unless the key exists. Call it before the write that may create the key.
    #[inline]
    pub(crate) fn raise_if_new(&mut self, key: &[u8]) {
        if self.events.is_on() && !self.has(key) {
            self.queue_event(class::NEW, "new", key);
        }
    }

    /// Raises the event of a command that has removed elements, followed by `del` if none are left.
    #[inline]
    pub(crate) fn raise_removal(&mut self, class: char, name: &'static str, key: &[u8]) {
        if self.events.is_on() {
            self.queue_event(class, name, key);
            if !self.has(key) {
                self.queue_event(class::GENERIC, "del", key);
            }
        }
    }

    /// Queues an event for this site's subscribers, and adds it to the open frame if another site needs it.
    #[inline(never)]
    fn queue_event(&mut self, class: char, name: &'static str, key: &[u8]) {
        if self.events.includes(class) {
            self.events.push(name.into(), self.database_of(key));
        }

        let client = self.events.client();
        if self
            .events
            .is_needed_elsewhere(self.origin(class, client, key))
        {
            self.append(&Change::Event {
                key: Bytes::new(key),
                class,
                name,
                client: client.as_ref().map(NodeName::as_str),
            });
        }
    }

    /// Writes this site's event filter into the reserved key, unless it is there already. Removes it if the site
    /// needs no events of other sites.
    pub fn declare_event_filter(&mut self) {
        let field = [FILTER_FIELD, self.id().node.as_str().as_bytes()].concat();
        match self.events.declaration() {
            Some(filter) if self.reserved_field(&field).as_deref() == Some(filter.as_bytes()) => {}
            Some(filter) => self.write_reserved(&field, filter.as_bytes()),
            None => self.remove_reserved(&field),
        }
    }

    fn read_event_filters(&mut self) {
        let of_other_member = |(field, filter): (Vec<u8>, Vec<u8>)| {
            let name = &field[FILTER_FIELD.len()..];
            let site = NodeName::new(str::from_utf8(name).ok()?);
            let is_member = self.reserved_field(name).is_some();
            (is_member && site != self.id().node).then_some((site, filter))
        };
        let filters: Vec<_> = self
            .reserved_fields(FILTER_FIELD)
            .into_iter()
            .filter_map(of_other_member)
            .collect();
        self.events.read_filters(&filters);
    }

    /// Queues another site's event for the host, if this site needs it. Returns false if the change is not an event.
    /// A leader publishes all events of its Raft group, as a fixed home does for all its tasks.
    #[inline]
    fn receive_event(&mut self, change: &Change<'_>, author: Incarnation) -> bool {
        let Change::Event {
            key,
            class,
            name,
            client,
        } = *change
        else {
            return false;
        };

        let is_leader = self.draft_sync.is_for(self.history.id(author));
        let origin = self.origin(class, client.map(NodeName::new), key);
        if is_leader && self.events.includes(class)
            || self.events.takes_remote(self.id().node, origin)
        {
            self.events
                .push(name.to_owned().into(), self.database_of(key));
        }
        true
    }

    fn origin(&self, class: char, client: Option<NodeName>, key: &[u8]) -> EventOrigin {
        EventOrigin {
            class,
            client,
            is_strong: self.homes.mode_of(key) == Mode::Strong,
        }
    }
}

/// Frames.
impl Store {
    /// Returns the changes made here since the last call, in order. The host logs and replicates them.
    pub fn take_frames(&mut self) -> impl Iterator<Item = Frame> + '_ {
        self.seal();
        self.pending_frames.take_sealed()
    }

    /// Applies a frame, unless the [`Receipt`] says otherwise. Invalid bytes fail and change nothing.
    ///
    /// Applying seals the open frame first, and raises the store's format to that of the frame. It can also cause
    /// local changes, which the host must take as usual.
    pub fn receive(&mut self, frame: &[u8]) -> Result<Receipt, FrameError> {
        let parsed = Parsed::parse(frame)?;
        let header = &parsed.header;
        if header.count == 0 {
            return Ok(Receipt::Known);
        }
        if !self.history.has_room_for(&[header.incarnation]) {
            return Err(FrameError::Malformed { at: 0 });
        }

        let incarnation = self.history.index_of(header.incarnation);
        if header.last() <= self.history.known(incarnation) {
            return Ok(Receipt::Known);
        }
        let has_arrived = header.seen.iter().all(|change| self.history.knows(*change));
        if header.first != self.history.known(incarnation) + 1 || !has_arrived {
            return Ok(Receipt::Early);
        }

        updates::remove_missed(self, &parsed, incarnation);
        self.seal();
        if header.time > self.now && self.history.are_of_one_site(incarnation, self.me) {
            // An earlier incarnation of this site may have told others that its clock had reached this time. They
            // rely on the keys that expired until then staying hidden.
            self.set_time(header.time.saturating_add(self.lag));
        }

        if parsed.changes.iter().any(Change::is_flush)
            && !self.recent.can_replay_after(header, &self.history)
        {
            return Ok(Receipt::Forgotten);
        }
        if !self.can_unlink(&parsed) {
            return Ok(Receipt::Forgotten);
        }

        // The author knows that all sites can read this format.
        self.upgrade_format(header.version);
        self.loaded_format = self.loaded_format.max(header.version);
        let has_baseline = legacy::has_baselines(header.version);
        self.history
            .record_frame(incarnation, header.first, &header.seen, has_baseline);
        if legacy::has_times(header.version) {
            self.history
                .times
                .record(incarnation, header.first, header.time);

            // The store drops the write times of old changes. A site that did not count as a member can send an expiry
            // so old that the store no longer knows which values were written before it.
            let is_late = header.time.saturating_add(TIME_RETENTION) < self.now;
            let is_of_expiries =
                |it: &Change<'_>| it.affects_expiries() || matches!(it, Change::Field { .. });
            if is_late && parsed.changes.iter().any(is_of_expiries) {
                report_forgotten_times(self, &parsed);
                self.history.backdate_seen(incarnation, header.time);
                self.draft_sync.interrupt();
            }
        }

        let frame = Frame::of(header, frame.into());
        let time = header.time;
        let seen = self.history.seen_by(incarnation).to_vec();
        find_races(self, &parsed, &seen);
        report_survivors(self, &parsed, incarnation, &seen);

        self.apply(parsed, incarnation, &seen, false);
        self.history.set_known(incarnation, frame.last);
        self.homes.record_time(frame.incarnation, time);
        self.draft_sync.on_frame(&frame, incarnation, &self.history);
        self.recent.add(frame);
        Ok(Receipt::Applied)
    }

    /// Applies a frame although some of its causal dependencies are lost at all sites. The store treats the
    /// lost changes as known from now on. Fails and changes nothing if the bytes are not a frame.
    pub fn receive_after_loss(&mut self, frame: &[u8]) -> Result<Receipt, FrameError> {
        let Parsed { header, .. } = Parsed::parse(frame)?;
        let previous = (header.incarnation, header.first - 1);
        for (id, number) in header.seen.iter().copied().chain([previous]) {
            let incarnation = self.history.index_of(id);
            if legacy::has_baselines(header.version)
                && number > 0
                && self.history.known(incarnation) == 0
            {
                // Later frames rely on the baseline in the lost first frame. It had seen about what precedes it.
                let seen = self.history.dependencies(incarnation, 1);
                self.history.record_frame(incarnation, 1, &seen, true);
            }
            self.history.raise_known(incarnation, number);
        }
        self.receive(frame)
    }

    /// Applies the changes of a frame. `seen` has the changes that its author had seen. `is_reapplied` is true if a
    /// flush has removed the keys since the frame was first applied. Changes of the reserved key are then skipped,
    /// and so is everything up to the frame's own last flush.
    fn apply(
        &mut self,
        frame: Parsed<'_>,
        incarnation: Incarnation,
        seen: &[u64],
        is_reapplied: bool,
    ) {
        let Parsed {
            header,
            changes,
            mut increments,
        } = frame;
        let flush = if is_reapplied {
            changes.iter().rposition(Change::is_flush)
        } else {
            None
        };
        let skipped = flush.map_or(0, |at| at + 1);
        let mut numbers = header.first + skipped as u64..;
        let mut names = Vec::with_capacity(PREFETCHED);
        let requests = if is_reapplied {
            Vec::new()
        } else {
            self.tracking.requests_of(&changes, self.id())
        };
        let mut requests = requests.iter();
        let has_expired_sums = self.may_have_expired_sums(header.time);

        // The keys of a batch are looked up together, so that their cache misses overlap.
        for batch in changes[skipped..].chunks(PREFETCHED) {
            names.clear();
            names.extend(batch.iter().map(|change| [change.key(), change.member()]));
            self.keys.prefetch_keys(&names);
            for (index, (change, number)) in batch.iter().zip(&mut numbers).enumerate() {
                self.keys.expect_cell(index);
                let author = Author {
                    dot: Dot::new(incarnation, number),
                    seen,
                };
                self.tracking.set_request(requests.next());
                if has_expired_sums && let Some(place) = Place::incremented_by(change) {
                    self.record_expired_sum(change.key(), place, incarnation, header.time);
                }
                self.apply_change(change, &author, header.version, is_reapplied);
            }
        }

        self.tracking.set_request(requests.next());
        let mut number = header.first + (header.count - header.increments);
        let mut batch = Lookahead::default();
        while batch.fill(&mut increments) {
            let names: Vec<_> = batch.iter().map(|increment| [increment.key, &[]]).collect();
            self.keys.prefetch_keys(&names);
            for (index, increment) in batch.iter().enumerate() {
                if has_expired_sums {
                    self.record_expired_sum(increment.key, Place::String, incarnation, header.time);
                }
                self.before_change(increment.key);
                self.replay
                    .track_increment(increment.key, || increment.by());
                self.keys.expect_cell(index);
                let author = Author {
                    dot: Dot::new(incarnation, number),
                    seen,
                };
                self.keys
                    .apply_increment(&increment, &author, &self.history);
                self.on_remote_change(increment.key);
                number += 1;
            }
        }
        self.tracking.set_request(None);
    }

    /// Applies one change of a frame in a format. `is_reapplied` is as in [`Self::apply`].
    pub(crate) fn apply_change(
        &mut self,
        change: &Change<'_>,
        author: &Author<'_>,
        format: u8,
        is_reapplied: bool,
    ) {
        let key = change.key();
        let is_reserved = key == RESERVED;
        // Metadata and events are addressed to the reserved key, but are not part of its content.
        if is_reserved
            && (is_reapplied
                || matches!(change, Change::Watched { .. })
                || self.apply_metadata(change, format)
                || self.receive_event(change, author.dot.incarnation()))
        {
            return;
        }
        if change.is_flush() {
            self.record_flushed_sums(author);
            return self.apply_remote_flush(
                author.dot.incarnation(),
                author.dot.number(),
                author.seen,
            );
        }
        if change.is_unlink() {
            let rest = self.remove_unlisted_sums(change, author, is_reapplied);
            return self.apply_change(&rest, author, format, is_reapplied);
        }

        self.before_change(key);
        self.replay.track_change(change, &self.keys);
        if !is_reapplied && !self.draft.is_on() {
            self.tombstones
                .record(change, author, &self.history, self.now);
        }

        // Count the deleted keys for `Lookups::removed`.
        let removes = !is_reapplied
            && matches!(
                change,
                Change::Clear { .. } | Change::Free { .. } | Change::ClearMaps { .. }
            );
        let before = removes.then(|| self.keys.len());
        let (recent, history) = (&self.recent, &self.history);
        let find_writes = |cells| recent.concurrent_writes(key, author, cells, history);
        self.keys.apply(change, author, history, &find_writes);
        if let Some(before) = before {
            self.lookups.removed += before.saturating_sub(self.keys.len()) as u64;
        }

        if is_reserved {
            self.read_reserved();
        }
        // A retained expiry follows a write in the same frame, which has reported the key with the right request.
        if !matches!(change, Change::Retain { .. }) && !change.is_hll_fold() {
            self.on_remote_change(key);
        }
        if matches!(change, Change::Patch { .. }) {
            self.missing.record(&self.keys, key);
        }
    }

    /// Reports another site's change of a key to this site's clients, and counts it as a use for
    /// eviction.
    fn on_remote_change(&mut self, key: &[u8]) {
        self.notify(key);
        if self.keys.records_uses() {
            self.keys.record_use(key);
        }
    }
}

/// Flushes.
impl Store {
    /// Removes all keys with one change. Returns false, and changes nothing, in a draft, or while that
    /// is not [allowed](super::RecentFrames::allow_flush). The caller must then remove the keys one by one.
    pub(crate) fn try_flush_all(&mut self) -> bool {
        // Other sites may no longer remember what a draft lacked by the time that its frame commits.
        if !self.recent.may_flush() || self.draft.is_on() {
            return false;
        }

        let passed = self.passed_expiries();
        // Pending increments disappear with their counters, and need no number.
        let dot = self.append(&Change::Flush);
        let seen = &self.history.all_known().to_vec();
        self.record_flushed_sums(&Author { dot, seen });
        self.remove_all();
        self.recent.remove(self.history.all_known(), &self.history);

        for (key, since, until) in passed {
            self.change(&Change::Expiry {
                key: Bytes::new(&key),
                since: self.flag_if_plain(Since::at(since), until),
                until,
                keeps: Vec::new(),
            });
        }
        true
    }

    /// Returns the stored name, the start and the end of each key's last passed expiry. A flush writes these again,
    /// because they must still hide older values that can arrive.
    fn passed_expiries(&self) -> Vec<(Vec<u8>, u64, u64)> {
        let keys = TimeIndex::ALL
            .into_iter()
            .flat_map(|index| self.keys.by_time(index, (0, 0), self.now));
        let expiry = |(_, name, content): (_, &[u8], Content<'_>)| {
            let passed = content.last_passed_expiry(self.now);
            let expiries = content.expiries();
            let expiry = expiries.iter().find(|expiry| expiry.until == passed)?;
            Some((name.to_vec(), expiry.start(), passed))
        };
        keys.filter_map(expiry).collect()
    }

    /// Returns a predicate that is true for the frames that the author of the frame `flush` had not seen. These are
    /// the frames for [`Self::receive_flush`].
    pub fn unseen_by_flush(&self, flush: &[u8]) -> impl Fn(&Frame) -> bool + '_ {
        let seen = header(flush)
            .ok()
            .and_then(|(header, _)| seen_at(&self.history, &header));
        move |frame| match (self.history.find(frame.incarnation), &seen) {
            (Some(incarnation), Some(seen)) => frame.last > seen[usize::from(incarnation)],
            _ => false,
        }
    }

    /// Receives a frame that the store answered with [`Receipt::Forgotten`]. `unseen` are all known frames
    /// that its author had not seen, in the order in which they were applied. Fails if the bytes are not a
    /// frame. The content is then unchanged.
    pub fn receive_flush(
        &mut self,
        frame: &[u8],
        unseen: Vec<Frame>,
    ) -> Result<Receipt, FrameError> {
        let known = self.recent.with_frames(unseen);
        let before = std::mem::replace(&mut self.recent, known);

        let receipt = self.receive(frame);
        if receipt == Ok(Receipt::Applied) {
            self.recent.set_max_bytes(before.max());
        } else {
            self.recent = before;
        }
        receipt
    }

    /// Applies another site's flush, which is the change `number` of `incarnation`. Removes all keys, and then
    /// reapplies the frames that the author had not `seen`.
    fn apply_remote_flush(&mut self, incarnation: Incarnation, number: u64, seen: &[u64]) {
        let mut seen = seen.to_vec();
        seen.resize(self.history.all_known().len(), 0);
        seen[usize::from(incarnation)] = number;
        self.recent.remove(&seen, &self.history);

        // The flush removes the base values of the patches in the recent frames, so carry the patched values
        // over.
        let keys = self.recent.patched_keys().into_iter();
        let values: Vec<_> = keys
            .map(|key| (patched(&self.keys, &self.history, &key), key))
            .collect();

        self.remove_all();
        self.reapply_recent_frames();
        for (values, key) in values {
            self.supply_values(&key, values);
        }
    }

    /// Reapplies the recent frames to the empty keyspace after a flush.
    fn reapply_recent_frames(&mut self) {
        let frames = self.recent.take_frames();
        let known = self.history.all_known().to_vec();
        let mut rows = vec![Vec::new(); known.len()];

        // The order of arrival in a stream depends on what is known when an entry arrives.
        for frame in frames.iter().rev() {
            if let Some(incarnation) = self.history.find(frame.incarnation) {
                self.history.set_known(incarnation, frame.first - 1);
            }
        }

        // A removal reads the frames before it.
        for frame in frames {
            self.reapply(&frame, &mut rows);
            self.recent.add(frame);
        }

        for (incarnation, number) in (0..).zip(known) {
            self.history.set_known(incarnation, number);
        }
    }

    /// Reapplies one frame. `rows` has the changes that each author had seen in its previous frame.
    fn reapply(&mut self, frame: &Frame, rows: &mut [Vec<u64>]) {
        let Ok(parsed) = Parsed::parse(&frame.bytes) else {
            return;
        };
        let Some(incarnation) = self.history.find(frame.incarnation) else {
            return;
        };

        let row = &mut rows[usize::from(incarnation)];
        self.history
            .add_seen(row, parsed.header.first, &parsed.header.seen);
        if incarnation == self.me {
            // The flush may have left something that only this site can remove.
            self.keys
                .leftovers_mut()
                .extend(parsed.changes.iter().map(|change| change.key().to_vec()));
        }
        self.apply(parsed, incarnation, row, true);
        self.history.set_known(incarnation, frame.last);
    }

    /// Removes all keys except the reserved one.
    fn remove_all(&mut self) {
        self.watches
            .on_changes_where(|key| self.keys.content(key).is_some_and(Content::is_alive));
        self.tracking.on_all_changed();

        match (self.keys.take_all(), &mut self.save) {
            (Some(old), Some(save)) if save.needs_keys() => save.keep(old),
            (Some(old), _) => self.keys.free_later(old),
            (None, _) => {}
        }
        self.on_flush();
    }

    /// Records that all keys were replaced: unfinished snapshots and a draft restart, and a
    /// replay's records are dropped.
    pub(super) fn on_flush(&mut self) {
        self.flushes += 1;
        self.dirty.insert_all();
        self.draft_sync.interrupt();
        self.replay.forget_all();
    }
}

/// The missing values of patches.
impl Store {
    /// Returns the keys under which this store lacks the value of a patch, each with the site that wrote it. A site
    /// that has the value can [write it out](Self::write_out). Keys that are complete again are dropped from the
    /// list.
    pub fn missing_values(&mut self) -> Vec<(Vec<u8>, NodeName)> {
        self.missing.list(&self.keys, &self.history)
    }

    /// Returns true if readers may see an older value of a key than at other sites with the same version.
    pub fn lacks_value(&self, name: &[u8]) -> bool {
        self.missing.contains(name)
    }

    /// Replicates the full values of a patched key, for sites that could not apply the patches.
    ///
    /// Values that were folded with later edits no longer exist by themselves. The string is then marked as
    /// conflicting, so that it is rewritten as a whole later.
    pub fn write_out(&mut self, key: &[u8]) {
        self.keys.change_edited_string(key, &|string| {
            if string.edits().is_some_and(EditLog::has_folded) {
                string.mark_conflicting();
            }
        });

        for (of, value) in patched(&self.keys, &self.history, key) {
            // Nothing changes for the clients of this site.
            self.change_silently(&Change::Value {
                key: Bytes::new(key),
                of,
                value: Bytes::new(&value),
            });
        }
    }

    /// Replaces the missing values of a key with the value that readers see. This is for values that no site
    /// has any more.
    pub fn replace_missing_values(&mut self, key: &[u8]) {
        let visible = self
            .string(key)
            .ok()
            .flatten()
            .unwrap_or_default()
            .into_owned();
        let missing: Vec<Dot> = strings_of(&self.keys, key)
            .flat_map(Scalar::missing)
            .collect();

        for dot in missing {
            let of = self.history.wire_id(dot);
            self.change_silently(&Change::Value {
                key: Bytes::new(key),
                of,
                value: Bytes::new(&visible),
            });
        }
    }

    /// Fills in missing values of a key from another store of this site, without a change.
    pub(crate) fn supply_values(&mut self, key: &[u8], values: Vec<Patched>) {
        self.before_change(key);
        let history = &self.history;
        let values = values
            .into_iter()
            .filter_map(|((incarnation, number), value)| {
                Some((Dot::new(history.find(incarnation)?, number), value))
            });

        self.keys.restore(key, |object| {
            for (dot, value) in values {
                let lacks = |scalar: &&mut Scalar| scalar.missing().any(|missing| missing == dot);
                if let Some(scalar) = object.strings_mut().find(lacks) {
                    scalar.supply(dot, value);
                }
            }
        });
    }
}
