//! The edits of a string, which lie on top of its written value and the bits that `SETBIT` has changed.
//!
//! Every site applies all edits in one order: by time, and then by author. An edit's time is after that of
//! all edits which its author had seen. The result is therefore the same as on a single Redis, and no edit
//! replaces another. A removal drops the edits that its author had seen, and the others apply to the
//! remaining value.
//!
//! An edit that arrives out of order undoes the later ones. These are redone on demand, so that a batch of old
//! edits does not cost quadratic time.
//!
//! *Folding.* Once no concurrent change can arrive, the oldest edits become part of the value, and leave the
//! log. A store also folds to limit its memory. A concurrent change may then arrive after all, and is a
//! *conflict*: an edit still applies, but out of order, and a removal cannot remove only a part of the folded
//! value. Sites can then differ, until one of them writes the whole string.

use std::borrow::Cow;
use std::collections::VecDeque;

use quipu_crdt::ReplicaId;
use serde::{Deserialize, Serialize};
use serde_bytes::{ByteBuf, Bytes};

use super::edit::{Edit, Undo};
use super::{Bits, Scalar, is_seen, record_latest};
use crate::causal::{Author, Dot, History, Known, Sides};

/// Maximum number of edits that are redone at once after one that has arrived out of order.
const MAX_REDONE: usize = 64;

/// Estimated memory of a logged edit without its bytes.
const LOGGED_EDIT_SIZE: usize = size_of::<LoggedEdit>() + 16;

/// The sort key of an edit: its time, its author, and its change number.
type EditRank = (u64, ReplicaId, u64);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct LoggedEdit {
    dot: Dot,
    time: u64,
    author: ReplicaId,
    edit: Edit<ByteBuf>,
    /// Meaningful while the edit is applied.
    undo: Undo,
}

/// The changes that are folded into the value on which the logged edits build.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct FoldedEdits {
    /// The latest folded change of each incarnation, including writes and bits.
    latest_dots: Vec<Dot>,
    /// The highest rank of a folded edit, and that edit.
    last: EditRank,
    last_dot: Dot,
    /// The total number of changes that the store knew at the latest fold. See [`Scalar::detect_replay`].
    known: u64,
}

/// The edits of a string.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EditLog {
    /// The string with the applied edits. `None` until it is built from the written value.
    text: Option<ByteBuf>,
    /// If there are folded edits, the text does not depend on a written value.
    folded: Option<FoldedEdits>,
    /// The edits that are applied to `text`, in order.
    applied: VecDeque<LoggedEdit>,
    /// The edits that follow them and are not applied yet, in order.
    undone: VecDeque<LoggedEdit>,
    /// The estimated memory of both lists, in bytes.
    bytes: usize,
    /// The latest edit of each incarnation, folded or not. It can also be a folded write or `SETBIT`.
    latest: Vec<Dot>,
    /// The changes involved in conflicts. A removal that has seen all of them ends the conflicts.
    conflicts: Vec<Dot>,
    /// True while a restored store applies a change again that the folded value reflects.
    #[serde(skip)]
    is_replaying: bool,
}

impl LoggedEdit {
    const fn rank(&self) -> EditRank {
        (self.time, self.author, self.dot.number())
    }

    /// Returns the estimated memory. The replaced bytes are at most as many as the new ones.
    fn size(&self) -> usize {
        LOGGED_EDIT_SIZE + 2 * self.edit.range(0).len()
    }
}

/// Reads.
impl EditLog {
    pub(crate) const fn has_folded(&self) -> bool {
        self.folded.is_some()
    }

    /// Returns true if there are logged or folded edits. They form a string even without a written value.
    pub(crate) fn is_alive(&self) -> bool {
        self.folded.is_some() || self.logged().next().is_some()
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.is_alive() && self.conflicts.is_empty()
    }

    /// Returns the memory of the edits, in bytes. It is not 0 while there is a conflict or a cached copy of the text.
    pub(crate) fn backlog(&self) -> usize {
        // The size of the copy does not count, or one edit of a large string would reach the limit of all edits.
        let has_copy = self.text.is_some() && self.folded.is_none();
        self.bytes + usize::from(has_copy) + size_of_val(&self.conflicts[..])
    }

    /// Returns the approximate size in a snapshot.
    pub(super) fn size(&self) -> usize {
        self.bytes + self.text.as_ref().map_or(0, |text| text.len())
    }

    /// Returns the memory of the log and of its text, in bytes.
    pub(super) fn memory(&self) -> usize {
        let slots = (self.applied.capacity() + self.undone.capacity()) * size_of::<LoggedEdit>();
        // The backlog counts the bytes of each edit twice, but most edits append, and need no copy to be undone.
        let count = self.applied.len() + self.undone.len();
        let edits = self.bytes.saturating_sub(count * LOGGED_EDIT_SIZE) / 2;
        size_of::<Self>() + slots + edits + self.text.as_ref().map_or(0, |text| text.capacity())
    }

    /// Returns the changes that are involved in conflicts.
    pub(crate) fn conflicts(&self) -> &[Dot] {
        &self.conflicts
    }

    /// Returns the latest edit of each incarnation, which can also be a folded write or `SETBIT`.
    pub(crate) fn latest(&self) -> &[Dot] {
        &self.latest
    }

    /// Returns all logged edits with their dots, the newest first.
    pub(crate) fn newest(&self) -> impl Iterator<Item = (Dot, &Edit<ByteBuf>)> {
        self.logged().rev().map(|logged| (logged.dot, &logged.edit))
    }

    /// Returns the time of an author's next edit, which must follow all known ones.
    pub(crate) fn next_time(&self, author: ReplicaId, now: u64) -> u64 {
        let logged = self.logged().next_back().map(LoggedEdit::rank);
        let last = logged.max(self.folded.as_ref().map(|folded| folded.last));
        last.map_or(now, |(time, by, _)| {
            time.saturating_add((by != author).into()).max(now)
        })
    }

    /// Returns the edited string. `base` returns the string without edits.
    pub(super) fn on<'a>(&'a self, base: impl FnOnce() -> Cow<'a, [u8]>) -> Cow<'a, [u8]> {
        let mut text = self
            .text
            .as_ref()
            .map_or_else(base, |text| Cow::Borrowed(&text[..]));
        for logged in &self.undone {
            logged.edit.apply(text.to_mut());
        }
        text
    }

    /// Returns true if `test` is true for one of the changes that made the content.
    pub(super) fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        self.latest_dots()
            .iter()
            .copied()
            .chain(self.logged().map(|logged| logged.dot))
            .any(test)
    }

    fn logged(&self) -> impl DoubleEndedIterator<Item = &LoggedEdit> {
        self.applied.iter().chain(&self.undone)
    }

    /// Returns the latest folded change of each incarnation.
    fn latest_dots(&self) -> &[Dot] {
        self.folded
            .as_ref()
            .map_or(&[], |folded| &folded.latest_dots)
    }
}

/// Changes.
impl EditLog {
    /// Undoes all logged edits, and drops the text unless it has folded edits. Call it before the written value
    /// or the bits change.
    pub(super) fn rewind(&mut self) {
        if self.folded.is_none() {
            self.text = None;
        }
        self.undo_while(|_| true);
    }

    /// Removes the edits that the author had seen. If it had not seen all of the folded value, that value stays,
    /// and a conflict is recorded.
    pub(super) fn clear(&mut self, author: &Author<'_>) {
        self.rewind();
        let is_seen = |dot: &Dot| is_seen(author, *dot);
        if self.conflicts.iter().all(is_seen) {
            self.conflicts.clear();
        }
        if self.latest_dots().iter().all(is_seen) {
            self.text = None;
            self.folded = None;
        }
        self.record_conflict(author.dot);

        self.undone.retain(|logged| !is_seen(&logged.dot));
        self.recount();
    }

    /// Drops the folded value if a concurrent write at `time` is later than all folded edits. Does nothing during
    /// a replay.
    pub(super) fn yield_to(&mut self, time: u64) {
        if !self.is_replaying && self.folded.take_if(|folded| folded.last.0 < time).is_some() {
            self.text = None;
            self.recount();
        }
    }

    /// Applies a `SETBIT` directly to the folded value, which has absorbed the bits, and records a conflict.
    /// Returns false if there is no folded value. Undoes the logged edits in both cases.
    pub(super) fn edit_folded(&mut self, dot: Dot, edit: &Edit<&Bytes>) -> bool {
        self.rewind();
        self.record_conflict(dot);
        let (Some(text), Some(folded)) = (&mut self.text, &mut self.folded) else {
            return false;
        };

        if !self.is_replaying {
            edit.apply(text);
            record_latest(&mut folded.latest_dots, dot);
        }
        true
    }

    /// Records that a change contradicts the folded value, if there is one.
    fn record_conflict(&mut self, dot: Dot) {
        if let Some(folded) = &self.folded
            && !self.is_replaying
        {
            for dot in folded.latest_dots.iter().chain([&dot]) {
                record_latest(&mut self.conflicts, *dot);
            }
        }
    }

    /// Inserts an edit at its rank. It and all later edits are left undone. Records a conflict if it ranks
    /// before a folded edit.
    fn insert(&mut self, new: LoggedEdit) {
        // A snapshot already had the edit.
        if covers(&self.latest, new.dot) {
            return;
        }

        let rank = new.rank();
        if self
            .folded
            .as_ref()
            .is_some_and(|folded| rank < folded.last)
        {
            self.record_conflict(new.dot);
        }

        record_latest(&mut self.latest, new.dot);
        self.bytes += new.size();
        self.undo_while(|logged| logged.rank() > rank);
        self.redo_while(|logged| logged.rank() < rank);
        self.undone.push_front(new);
    }

    /// Undoes the last applied edit for as long as `test` is true for it.
    fn undo_while(&mut self, test: impl Fn(&LoggedEdit) -> bool) {
        while let Some(logged) = self.applied.pop_back_if(|logged| test(logged)) {
            if let Some(text) = &mut self.text {
                logged.edit.undo(text, &logged.undo);
            }
            self.undone.push_front(logged);
        }
    }

    /// Applies the next undone edit for as long as `is_due` is true for it. Does nothing if the text is not built.
    fn redo_while(&mut self, is_due: impl Fn(&LoggedEdit) -> bool) {
        let Some(text) = &mut self.text else { return };
        while let Some(mut logged) = self.undone.pop_front_if(|logged| is_due(logged)) {
            logged.undo = logged.edit.apply(text);
            self.applied.push_back(logged);
        }
    }

    /// Recomputes `latest` and `bytes` from the logged edits and the latest folded changes.
    fn recount(&mut self) {
        let mut latest = self.latest_dots().to_vec();
        for logged in self.logged() {
            record_latest(&mut latest, logged.dot);
        }
        self.latest = latest;
        self.bytes = self.logged().map(LoggedEdit::size).sum();
    }
}

/// Expiries and snapshots.
impl EditLog {
    /// Removes and returns the edits for which `is_old` is true. A folded value moves only if all its changes are
    /// old. If only some are, it stays, and a conflict is recorded.
    pub(super) fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool) -> Self {
        self.rewind();
        let mut old = Self {
            is_replaying: self.is_replaying,
            ..Self::default()
        };
        match self.latest_dots().iter().copied().find(|dot| is_old(*dot)) {
            Some(_) if self.latest_dots().iter().all(|dot| is_old(*dot)) => {
                old.text = self.text.take();
                old.folded = self.folded.take();
                old.conflicts = std::mem::take(&mut self.conflicts);
            }
            Some(dot) => self.record_conflict(dot),
            None => {}
        }

        (old.undone, self.undone) = self.undone.drain(..).partition(|logged| is_old(logged.dot));
        old.recount();
        self.recount();
        old
    }

    /// Adds other edits. Some may be known already. Of two folded values, only the later one can stay.
    pub(super) fn join(&mut self, mut other: Self) {
        self.rewind();
        other.rewind();
        let last = |log: &Self| log.folded.as_ref().map(|folded| folded.last);
        if last(self) < last(&other) {
            std::mem::swap(self, &mut other);
        }

        for dot in &other.conflicts {
            record_latest(&mut self.conflicts, *dot);
        }
        if let Some(lost) = other
            .latest_dots()
            .iter()
            .find(|dot| !covers(self.latest_dots(), **dot))
        {
            self.record_conflict(*lost);
        }

        let mut all: Vec<_> = self.undone.drain(..).chain(other.undone).collect();
        all.retain(|logged| !covers(self.latest_dots(), logged.dot));
        all.sort_by_key(LoggedEdit::rank);
        all.dedup_by_key(|logged| logged.dot);
        if let Some(first) = all.first().filter(|first| Some(first.rank()) < last(self)) {
            self.record_conflict(first.dot);
        }
        self.undone = all.into();
        self.recount();
    }

    /// Merges this log with that of another store.
    pub(super) fn merged(mut self, mut other: Self, sides: &Sides) -> Self {
        let [ours, theirs] = [&self, &other].map(|log| {
            let mut dots: Vec<Dot> = log.logged().map(|logged| logged.dot).collect();
            dots.sort_unstable();
            (log.latest_dots().to_vec(), dots)
        });
        self.drop_removed(&theirs, &sides.theirs);
        other.drop_removed(&ours, &sides.ours);
        self.join(other);
        self
    }

    /// Drops the edits that another store has seen and removed. `latest_dots` are that store's latest folded changes,
    /// `logged` its logged edits in dot order, and `known` all its changes.
    fn drop_removed(&mut self, (latest_dots, logged): &(Vec<Dot>, Vec<Dot>), known: &Known) {
        self.rewind();
        let is_removed = |dot: Dot| {
            known.has(dot) && !covers(latest_dots, dot) && logged.binary_search(&dot).is_err()
        };

        // The other store may not have folded the written value yet, so check only the last edit.
        let is_known = self.latest_dots().iter().all(|dot| known.has(*dot));
        if is_known
            && self
                .folded
                .as_ref()
                .is_some_and(|folded| is_removed(folded.last_dot))
        {
            self.text = None;
            self.folded = None;
        }

        self.undone.retain(|logged| !is_removed(logged.dot));
    }

    /// Replaces each dot by the result of `name`, which translates it to the incarnation indexes of this store.
    pub(super) fn rename(&mut self, name: &impl Fn(Dot) -> Dot) {
        let latest_dots = self
            .folded
            .iter_mut()
            .flat_map(|folded| folded.latest_dots.iter_mut().chain([&mut folded.last_dot]));
        let logged = self
            .applied
            .iter_mut()
            .chain(&mut self.undone)
            .map(|logged| &mut logged.dot);
        for dot in latest_dots.chain(logged).chain(&mut self.conflicts) {
            *dot = name(*dot);
        }
        self.recount();
    }
}

impl Scalar {
    /// Logs the edit `dot`, and applies it. If it arrives far out of order, it and the later edits stay undone
    /// until [`Self::redo_edits`].
    pub(crate) fn edit(&mut self, dot: Dot, time: u64, edit: &Edit<&Bytes>, history: &History) {
        let author = history.id(dot.incarnation());
        let logged = LoggedEdit {
            dot,
            time,
            author,
            edit: edit.to_owned(),
            undo: Undo::default(),
        };
        self.more
            .get_or_insert_default()
            .edits
            .get_or_insert_default();
        let Some(log) = self.built_edits(history) else {
            return;
        };

        log.insert(logged);
        if log.undone.len() <= MAX_REDONE {
            log.redo_while(|_| true);
        }
    }

    /// Applies all edits, so that reads need no copy of the string.
    pub(crate) fn redo_edits(&mut self, history: &History) {
        if self.edits().is_some_and(EditLog::is_alive)
            && let Some(log) = self.built_edits(history)
        {
            log.redo_while(|_| true);
        }
    }

    /// Applies all edits, and folds the oldest ones for as long as they are stable. The written values and the bits
    /// become part of the folded value, so nothing is folded unless they are stable too, and this store lacks none of
    /// the values.
    pub(crate) fn fold_edits(&mut self, is_stable: &dyn Fn(Dot) -> bool, history: &History) {
        self.redo_edits(history);

        let bits = self.bits().into_iter().flat_map(Bits::changes);
        let base: Vec<Dot> = self.writes().map(|write| write.dot).chain(bits).collect();
        if self.missing().next().is_some() || !base.iter().all(|dot| is_stable(*dot)) {
            return;
        }

        let Some(more) = self.more.as_deref_mut() else {
            return;
        };
        let Some(log) = more.edits.as_deref_mut() else {
            return;
        };
        let Some(first) = log.applied.front().filter(|first| is_stable(first.dot)) else {
            return;
        };

        let new = || FoldedEdits {
            latest_dots: Vec::new(),
            last: first.rank(),
            last_dot: first.dot,
            known: 0,
        };
        let folded = log.folded.get_or_insert_with(new);
        folded.known = history.all_known().iter().sum();
        for dot in base {
            record_latest(&mut folded.latest_dots, dot);
        }
        self.write = None;
        more.writes = Vec::new();
        more.bits = None;

        while let Some(logged) = log.applied.pop_front_if(|logged| is_stable(logged.dot)) {
            record_latest(&mut folded.latest_dots, logged.dot);
            if (logged.rank(), logged.dot) > (folded.last, folded.last_dot) {
                folded.last = logged.rank();
                folded.last_dot = logged.dot;
            }
            log.bytes -= logged.size();
        }
        log.applied.shrink_to(2 * log.applied.len());
        log.undone.shrink_to_fit();
    }

    /// Records whether the change `dot` is a replay: the folded value comes from a snapshot, and already reflects
    /// it. Call it before each change is applied.
    #[inline]
    pub(crate) fn detect_replay(&mut self, dot: Dot, history: &History) {
        if let Some(log) = self.edits_mut() {
            let is_ahead = |folded: &FoldedEdits| folded.known > history.all_known().iter().sum();
            log.is_replaying =
                log.folded.as_ref().is_some_and(is_ahead) || covers(log.latest_dots(), dot);
        }
    }

    /// Records a conflict, because another site's value of this string may differ. Does nothing without an edit log.
    pub(crate) fn mark_conflicting(&mut self) {
        if let Some(latest) = self.edits().map(|log| log.latest.clone()) {
            self.add_conflicts(&latest);
        }
    }

    /// Records `changes` as involved in a conflict. Creates the edit log if there is none.
    pub(super) fn add_conflicts(&mut self, changes: &[Dot]) {
        let log = self
            .more
            .get_or_insert_default()
            .edits
            .get_or_insert_default();
        for dot in changes {
            record_latest(&mut log.conflicts, *dot);
        }
    }

    /// Ends the conflicts of a string that no longer exists.
    pub(crate) fn drop_conflicts(&mut self) {
        if let Some(log) = self.edits_mut() {
            log.conflicts.clear();
        }
        self.tidy();
    }

    #[inline]
    pub(crate) fn edits(&self) -> Option<&EditLog> {
        self.more.as_ref()?.edits.as_deref()
    }

    /// Returns true if edits lie on top of the written value.
    #[inline]
    pub(crate) fn is_edited(&self) -> bool {
        self.edits().is_some_and(EditLog::is_alive)
    }

    /// Adds the edits of a snapshot. `name` translates their dots to the incarnation indexes of this store.
    pub(crate) fn restore_edits(
        &mut self,
        log: Option<Cow<'_, EditLog>>,
        name: &impl Fn(Dot) -> Dot,
    ) {
        if let Some(mut log) = log.map(Cow::into_owned) {
            log.rename(name);
            self.more.get_or_insert_default().edits = Some(Box::new(log));
        }
    }

    #[inline]
    pub(super) fn edits_mut(&mut self) -> Option<&mut EditLog> {
        self.more.as_mut()?.edits.as_deref_mut()
    }

    /// Returns the log, after building its text if necessary.
    fn built_edits(&mut self, history: &History) -> Option<&mut EditLog> {
        if self.edits()?.text.is_none() {
            let base = self
                .unedited(self.latest(history))
                .into_bytes()
                .into_owned();
            self.edits_mut()?.text = Some(base.into());
        }
        self.edits_mut()
    }
}

/// Returns true if `latest_dots`, a list of latest changes, has `dot` or a later change of its incarnation.
fn covers(latest_dots: &[Dot], dot: Dot) -> bool {
    latest_dots
        .iter()
        .any(|latest| latest.incarnation() == dot.incarnation() && dot <= *latest)
}
