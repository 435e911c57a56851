//! The writes that all data types share: removing keys, setting their expiries, and the store's metadata.
//!
//! The fast path of `INCR` is here too, because it changes the keyspace without a [`Change`].
//!
//! An expiry that has passed stays stored for a while, and hides the values that were written before it: see
//! [`crate::types::expiries`]. A counter keeps one *sum* of increments for each incarnation: see [`super::sums`].

use std::cell::Cell;

use quipu_rdb::Value;
use serde_bytes::Bytes;

use super::Store;
use super::eviction::{EvictionPool, Policy};
use super::sums::{FoldedSum, OwnedIncrements, OwnedSums, borrowed, cells_with_sums, freed};
use super::{class, fields};
use crate::causal::{Dot, HELD};
use crate::collections::LARGE;
use crate::database::{Databases, RESERVED};
use crate::keyspace::{Content, NEVER, View};
use crate::number::Number;
use crate::protocol::Result;
use crate::types::expiries::{NewExpiry, Since};
use crate::types::packed_sums::pieces;
use crate::types::string::expiry::{expiry_dots, timing};
use crate::types::zset::ScoreChange;
use crate::types::{AnyChange, Change, Fields, Ids, Scalar, Target, Visible};

/// A data type whose whole value can be written under an empty key. Every type implements it.
pub(crate) trait Portable {
    /// Writes the content that readers see, for `COPY`, `RENAME` and `MOVE`.
    fn copy_to(&self, store: &mut Store, key: &[u8]);

    /// Writes a value of `RESTORE`. Returns `None` if it has another type.
    fn write_dump(_: &mut Store, _key: &[u8], _: &Value) -> Option<()> {
        None
    }
}

impl Store {
    /// Prepares a key for a command that adds to it or creates it: [refreshes](Self::refresh) the key, and
    /// raises `new` if it does not exist. Call it only if the write is certain to follow.
    #[inline]
    pub(crate) fn open_for_write(&mut self, key: &[u8]) {
        self.refresh(key);
        self.raise_if_new(key);
    }

    /// Prepares a key for a new value, so that an expiry which has passed hides only the older values. This can write
    /// a [mark](crate::types::expiries). The key is removed instead if it has no value and only a future expiry.
    pub(crate) fn refresh(&mut self, key: &[u8]) {
        if !self.keys.has_expiries() {
            return;
        }
        let Some(content) = self.keys.content(key) else {
            return;
        };
        if content.is_compact_at(self.now) {
            return;
        }

        let expiry = content.expiry();
        let passed = self.last_passed_expiry_of(content);
        if passed == 0 && (expiry <= self.now || expiry != NEVER && !content.is_alive()) {
            return self.clear(key);
        }

        let is_visible = || self.has(key);
        let kept = || content.expiries_to_keep(passed, &self.history);
        if let Some(mark) = content
            .expiries()
            .new_mark(self.me, self.now, passed, is_visible, kept)
        {
            let NewExpiry {
                since,
                until,
                keeps,
            } = mark;
            self.change(&Change::Expiry {
                key: Bytes::new(key),
                since,
                until,
                keeps,
            });
        }
    }

    /// Returns the last passed expiry of a key, which may hide older values, or 0.
    pub(crate) fn last_passed_expiry(&self, key: &[u8]) -> u64 {
        if self.keys.has_expiries() {
            self.keys
                .content(key)
                .map_or(0, |it| self.last_passed_expiry_of(it))
        } else {
            0
        }
    }

    fn last_passed_expiry_of(&self, content: Content<'_>) -> u64 {
        if content.is_compact_at(self.now) {
            0
        } else {
            content.last_passed_expiry(self.now)
        }
    }

    /// Removes the content of a key, as far as this site has seen it. Passed expiries stay. Raises no event.
    pub(crate) fn clear(&mut self, key: &[u8]) {
        let passed = self.last_passed_expiry(key);
        if passed == 0 {
            let increments = self.prepare_removal(key);
            return self.change(&Change::Clear {
                at: Target::key(key),
                seen: borrowed(&increments),
            });
        }

        self.free_sums_in_maps(key);
        // An expiry that has passed still hides older values.
        let Some(content) = self.keys.content(key) else {
            return;
        };
        let keeps = content.expiries_to_keep(passed, &self.history);
        let increments = self.sums().in_scalars(content, |_| true);
        let increments = freed(&increments);
        let key = Bytes::new(key);
        self.change(&Change::Free {
            key,
            from: 0,
            until: NEVER,
            marks: Vec::new(),
            increments,
            keeps,
        });
    }

    /// Removes a plain string that only the source of this draft has. Its removal leaves nothing, so it needs no copy.
    pub(crate) fn clear_uncopied(&mut self, key: &[u8]) {
        self.append(&Change::Clear {
            at: Target::key(key),
            seen: Vec::new(),
        });
        self.notify(key);
    }

    /// Removes any content of a key, and [prepares](Self::refresh) it for a new value. Raises no event.
    pub(crate) fn reset_key(&mut self, key: &[u8]) {
        if self.keys.table().find(key).is_some() {
            self.clear(key);
            self.refresh(key);
        }
    }

    /// Removes a key that exists, and raises `del`.
    pub(crate) fn delete(&mut self, key: &[u8]) {
        self.clear(key);
        self.raise(class::GENERIC, "del", key);
    }

    /// Removes the old content from the destination of a command such as `SINTERSTORE`. Raises `new` if a
    /// result will create the key, and `del` if an empty result deletes it.
    pub(crate) fn clear_destination(&mut self, key: &[u8], has_result: bool) {
        if has_result {
            self.raise_if_new(key);
        } else if self.has(key) {
            return self.delete(key);
        }

        if self.keys.table().find(key).is_some() {
            self.clear(key);
        }
    }

    /// Sets the time from which a key is hidden. Unlike [`Self::expire_at`], it writes the time even if it has
    /// passed.
    pub(crate) fn set_expiry(&mut self, key: &[u8], until: u64) {
        self.write_expiry(key, until, false);
    }

    /// Returns true if a command that sets this expiry removes its key at once. Always false for a command that a
    /// migration replays, whose TTL is held.
    pub(crate) fn has_passed(&self, expiry: u64) -> bool {
        self.replay.stored_expiry(expiry) <= self.now
    }

    /// Sets an expiry. If it [has passed](Self::has_passed), the key is removed at once, and the result is false.
    pub(crate) fn expire_at(&mut self, key: &[u8], expiry: u64) -> bool {
        if self.has_passed(expiry) {
            self.clear(key);
            return false;
        }
        self.set_expiry(key, self.replay.stored_expiry(expiry));
        true
    }

    /// Sets the expiry of the string that the same command has written, as [`Self::expire_at`] does.
    pub(crate) fn expire_written(&mut self, key: &[u8], expiry: u64) {
        let expiry = if expiry == NEVER {
            NEVER
        } else {
            self.replay.stored_expiry(expiry)
        };
        if expiry <= self.now() {
            self.clear(key);
        } else {
            self.write_expiry(key, expiry, true);
        }
    }

    /// Writes an expiry. `is_of_write` is true if the same command has written the value.
    fn write_expiry(&mut self, key: &[u8], until: u64, is_of_write: bool) {
        let NewExpiry {
            since,
            until,
            keeps,
        } = match self.keys.content(key) {
            Some(content) => {
                let passed = self.last_passed_expiry_of(content);
                let rank = self.expiry_rank(content, passed, is_of_write);
                let kept = content.expiries_to_keep(passed, &self.history);
                let until = self.after_writes(content, until);
                content
                    .expiries()
                    .new_expiry(self.now, passed, until, rank, kept)
            }
            None => NewExpiry {
                since: Since::at(self.now),
                until: until.max(1),
                keeps: Vec::new(),
            },
        };
        // A write can have filled its frame.
        let is_detached = !is_of_write || self.pending_frames.count() == 0;
        self.change(&Change::Expiry {
            key: Bytes::new(key),
            since: self.flag_if_plain(since, until),
            until,
            keeps,
        });
        if is_detached && since.is_ranked() {
            self.purges.record_detached(self.last_number());
        }
    }

    /// Returns `until`, or the first time after the newest write of some content if that is later. An expiry hides only
    /// earlier writes, and the clock of their author can be ahead.
    fn after_writes(&self, content: Content<'_>, until: u64) -> u64 {
        let expiries = content.expiries();
        if until > expiries.latest(&self.history) {
            return until;
        }

        let written = expiries.write_times(&self.history);
        let end = Cell::new(until);
        content.has(&|dot| {
            end.update(|end| end.max(written.at(dot) + 1));
            false
        });
        end.get()
    }

    /// Returns the *rank* of a new expiry: the time of the write to which it belongs, so that both win or lose together
    /// against concurrent ones. Returns `None` if there is no such write.
    fn expiry_rank(&self, content: Content<'_>, passed: u64, is_of_write: bool) -> Option<u64> {
        if is_of_write {
            let (time, _) = content.write_by(|dot| dot.incarnation() == self.me)?;
            return Some(time);
        }

        let has_write = || {
            content
                .with_expired()
                .any(|half| half.write_by(|_| true).is_some())
        };
        content.expiries().rank_to_inherit(passed, has_write)
    }

    /// Removes the expiry of a key. Returns false if there is none.
    pub(crate) fn persist(&mut self, key: &[u8]) -> bool {
        let has_expiry = self
            .get(key)
            .is_some_and(|content| content.expiry() != NEVER);
        if has_expiry {
            self.set_expiry(key, NEVER);
        }
        has_expiry
    }

    /// Sets the eviction policy, and the number of keys that are sampled for each eviction.
    pub fn set_policy(&mut self, policy: Policy, samples: usize) {
        self.eviction = EvictionPool::new(policy, samples);
        self.keys.set_measure(self.eviction.measure());
    }

    /// Returns the arguments of the latest [`Store::set_policy`].
    pub const fn policy(&self) -> (Policy, usize) {
        self.eviction.policy()
    }

    /// Returns true if further attempts may still find a key to evict, although the last attempt found none.
    pub fn is_searching_for_eviction(&self) -> bool {
        self.eviction.is_searching(&self.keys)
    }

    /// Chooses the next key that the policy removes, and returns its rank, or `None` if there is no such key. Of
    /// several stores, the one with the lowest rank should evict.
    pub fn eviction_rank(&mut self) -> Option<u64> {
        self.eviction.next_rank(&self.keys, &mut self.rng)
    }

    /// Removes a key that the policy allows, and returns its stored name. Returns `None` if none is found.
    pub fn evict(&mut self) -> Option<Vec<u8>> {
        let cell = self.eviction.choose(&self.keys, &mut self.rng)?;
        let name = self.keys.at(cell)?.0.to_vec();
        self.clear(&name);
        self.lookups.evicted += 1;
        Some(name)
    }

    /// Adds to a counter. The caller must have checked that the sum fits.
    pub(crate) fn increment(&mut self, key: &[u8], by: &Number) {
        self.fold_sums(Target::key(key));
        self.replay.track_increment(key, || by.clone());
        self.keys.increment(key, by, &self.history);
        self.notify(key);
    }

    /// Adds to a counter in the compact encoding ([`View::Counter`]), or creates one, and returns its new value.
    /// Returns `None` if the key needs [`Self::increment`], or on overflow.
    #[inline]
    pub(crate) fn quick_increment(&mut self, key: &[u8], by: i64) -> Option<i64> {
        self.before_change(key);
        let sum = self
            .keys
            .quick_increment(key, by, self.now, &self.history)?;
        self.replay.track_increment(key, || by.into());
        if self.is_observed() {
            self.notify(key);
        }
        Some(sum)
    }

    /// Prepares a counter for an increment. Calls [`Self::before_change`], and then folds the sums of this site's
    /// earlier incarnations into one, if that is possible.
    pub(crate) fn fold_sums(&mut self, at: Target<'_>) {
        self.before_change(at.key);
        // An expired counter is not worth folding.
        let Some(content) = self.keys.get(at.key, self.now) else {
            return;
        };
        let ids = content.object().and_then(|object| object.ids());
        let is_earlier = |incarnation| self.sums().is_earlier(incarnation);
        let scalar = match content.view {
            View::Counter([_]) => return,
            View::PackedCounter(counter) if !counter.has_several_sums(is_earlier) => return,
            View::Object(object) if object.expired.is_some() => return,
            // Duplicate increments with one idempotency id are excluded. A folded sum would hide which it contains.
            View::Object(_) if ids.is_some_and(Ids::has_exclusions) => return,
            _ if let (Some(fields), Some(field)) = (content.part::<Fields>(), at.field)
                && !fields.has_several_sums(field, is_earlier) =>
            {
                return;
            }
            _ => content.counter_at(&at),
        };

        let is_whole = |scalar: &Scalar| {
            timing(scalar).is_none_or(|it| it.cleanup == 0 && it.until > self.now)
        };
        let has_ids = content.has_ids();
        let folded = scalar
            .filter(|scalar| is_whole(scalar))
            .filter(|scalar| !(has_ids && self.may_be_duplicated(scalar)))
            .and_then(|scalar| self.sums().folded(&scalar));
        if let Some(FoldedSum { last, total, seen }) = folded {
            let seen = seen.into_iter().map(|sum| (None, sum)).collect();
            self.change(&Change::Fold {
                at,
                last,
                total,
                seen,
            });
        }
    }

    /// Returns true if a duplicate of an increment of this site's earlier incarnations can still arrive. It can come
    /// from a site that is not a member, because it has yet to join or has been forgotten.
    fn may_be_duplicated(&self, scalar: &Scalar) -> bool {
        let history = &self.history;
        let is_earlier = |dot: &Dot| {
            dot.incarnation() != self.me && history.are_of_one_site(dot.incarnation(), self.me)
        };
        let is_retained = |dot: Dot| {
            history.time(dot).saturating_add(self.id_retention) > self.now
                || !history.stable().has(dot)
        };
        let lasts = scalar.parts().map(|(last, _)| last);
        lasts.filter(is_earlier).any(is_retained)
    }

    /// Writes a field of a hash with one [`Change::Write`]. [`fields::set`] also handles the field's expiries.
    pub(crate) fn write_field(&mut self, key: &[u8], field: &[u8], value: &[u8]) {
        let at = Target::field(key, field);
        let sums = self.sums_in_field(&at);
        let value = Bytes::new(value);
        self.change(&Change::Write {
            at,
            time: self.now,
            value,
            keeps_expiry: true,
            seen: borrowed(&sums),
        });
    }

    /// Removes a field of a hash with one [`Change::Clear`]. [`fields::remove`] also keeps its passed expiries.
    pub(crate) fn clear_field(&mut self, key: &[u8], field: &[u8]) {
        let at = Target::field(key, field);
        let sums = self.sums_in_field(&at);
        self.change(&Change::Clear {
            at,
            seen: borrowed(&sums),
        });
    }

    /// Writes a field of the reserved key.
    pub fn write_reserved(&mut self, field: &[u8], value: &[u8]) {
        self.write_field(RESERVED, field, value);
    }

    /// Removes a field of the reserved key, if it is there.
    pub fn remove_reserved(&mut self, field: &[u8]) {
        if self.reserved_field(field).is_some() {
            self.clear_field(RESERVED, field);
        }
    }

    /// Exchanges two databases, for `SWAPDB`.
    pub(crate) fn swap_databases(&mut self, one: usize, other: usize) -> Result {
        self.database(one)?;
        self.database(other)?;
        self.write_reserved(Databases::FIELD, &self.databases.swapped(one, other));
        Ok(())
    }

    /// Prepares the removal or replacement of a key, and returns the sums of other incarnations that the change must
    /// list. Those in a sorted set or a large hash are removed first, by a change of their own.
    pub(crate) fn prepare_removal(&mut self, key: &[u8]) -> OwnedSums {
        self.free_sums_in_maps(key);
        self.keys
            .content(key)
            .map_or_else(Vec::new, |content| self.sums().in_key(content))
    }

    /// Removes increments of other incarnations from the scores under a key.
    pub(crate) fn free_scores(&mut self, key: &[u8], increments: &OwnedIncrements) {
        if increments.is_empty() {
            return;
        }

        let increments = freed(increments).into_iter();
        let increments = increments
            .map(|(member, last, total)| (member.unwrap_or(Bytes::new(&[])), last, total));
        let change = AnyChange::SortedSet(ScoreChange::Free(increments.collect()));
        self.change_silently(&Change::Part {
            key: Bytes::new(key),
            change,
        });
    }

    /// Removes those sums of other incarnations that the following removal of a key does not list.
    fn free_sums_in_maps(&mut self, key: &[u8]) {
        self.clear_large_maps(key);
        if let Some(content) = self.keys.content(key) {
            self.free_scores(key, &self.sums().in_scores(content, |_| true));
        }
    }

    /// Removes the hash and the sorted set of a key, if they have many counters.
    pub(super) fn clear_large_maps(&mut self, key: &[u8]) {
        let content = self.keys.content(key);
        let Some(content) = content.filter(|it| cells_with_sums(*it) >= LARGE) else {
            return;
        };

        let lists = self.sums().in_maps(content);
        self.change_silently(&Change::ClearMaps {
            key: Bytes::new(key),
            seen: pieces(&lists),
        });
    }

    pub(super) fn sums_in_field(&self, at: &Target<'_>) -> OwnedSums {
        self.keys
            .content(at.key)
            .map_or_else(Vec::new, |content| self.sums().in_field(content, at))
    }

    /// Begins to record the changes of clients. The host calls this regularly until the replay ends.
    pub const fn begin_replay(&mut self) {
        self.replay.begin();
    }

    /// Ends a migration's replay of the commands of a Redis, and turns its held TTLs into real ones. This applies
    /// to expiries that this site or a former member has written. Examines at most `max` keys, and returns true if
    /// expiries of the last replay may remain. The host repeats this between replays.
    pub fn release_expiries(&mut self, max: usize) -> bool {
        let members = self
            .keys
            .get(RESERVED, self.now)
            .and_then(Content::part::<Fields>);
        let me = self.id().node;
        let may_release = |dot: Dot| {
            let site = self.history.id(dot.incarnation()).node;
            let entry =
                members.map(|members| members.visible(site.as_str().as_bytes(), &self.history));
            site == me || matches!(entry, None | Some(Visible::Nothing))
        };

        let due = self.replay.release(&self.keys, max, may_release);
        let is_due = |_, field: &Scalar| expiry_dots(field).all(may_release);
        let with_held = self.keys.fields().with_held();
        let fields =
            self.field_sweeps
                .held
                .find(&self.keys, with_held, &(HELD..=NEVER - 1), max, &is_due);

        for field in &fields {
            fields::release(self, field);
        }
        for (key, expiry) in due {
            // A key whose time has passed expires as others do, so a concurrent extension still counts.
            self.set_expiry(&key, expiry.max(self.now + 1));
        }
        self.replay.is_releasing() || self.field_sweeps.held.has_more()
    }
}
