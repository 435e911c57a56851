//! Expiries, and the removal of what they hide.
//!
//! A site writes to an expired key before all sites know that it has expired. It first marks the key, so that every site
//! can tell the new values from the old ones. Nobody removes these before no site can have prolonged them.

use std::borrow::Cow;

use quipu_crdt::{ReplicaId, VersionVector};
use serde_bytes::Bytes;

use super::Store;
use super::sums::borrowed;
use crate::causal::Dot;
use crate::format::TIMED;
use crate::keyspace::{Content, Expiry, NEVER, Object};
use crate::number::Number;
use crate::types::change::FreedIncrements;
use crate::types::stock::is_stock;
use crate::types::{Change, Fields, Target};

/// Time before the last expiry for which the times of changes are kept, in milliseconds.
const TIMES: u64 = 600_000;

/// Time after which a site removes what has expired by the expiry of another one, in milliseconds.
const TIMEOUT: u64 = 2_000;

/// Keys that a call of [`Store::expire`] examines in vain at most, for each one that it may remove. A site that returns after a
/// while does not know the expiries of many keys yet.
const IN_VAIN: usize = 10;

/// [`FreedIncrements`], owned while the store changes.
pub(crate) type OwnedIncrements = Vec<(Option<Vec<u8>>, (ReplicaId, u64), Number)>;

/// The keys that were examined for values to remove.
#[derive(Default)]
pub(crate) struct Examined {
    /// The time since which absent sites have received nothing, or 0 if there are none.
    since: u64,
    /// The last place in each list of the keyspace.
    places: [(u64, u32); 2],
}

impl Store {
    /// Prepares a key for a new value. If the key has expired, it begins anew.
    pub(crate) fn refresh(&mut self, key: &[u8]) {
        if !self.keys.has_expiries() {
            return;
        }
        let Some(content) = self.keys.content(key) else { return };
        let expiry = content.expiry();
        let is_old = expiry <= self.now || expiry != NEVER && !content.is_alive();
        match self.passed(key) {
            0 if is_old => self.clear(key),
            0 => {}
            passed => self.mark(key, passed),
        }
    }

    /// Removes a key that has expired, if it has a string. All bits of a string are as old as the last one, so a new bit would bring
    /// the others back.
    pub(crate) fn drop_expired_string(&mut self, key: &[u8]) {
        let has_string = |object: &Object| object.strings().any(|string| !string.is_empty());
        if self.passed(key) > 0 && self.get(key).is_none() && self.object(key).is_some_and(has_string) {
            self.clear(key);
        }
    }

    /// Returns the last expiry that may hide older values of a key, or 0. Format 4 removes these values at once.
    pub(crate) fn passed(&self, key: &[u8]) -> u64 {
        if self.format < TIMED || !self.keys.has_passed_expiries() {
            return 0;
        }
        self.object(key).map_or(0, |object| object.passed(self.now))
    }

    fn object(&self, key: &[u8]) -> Option<&Object> {
        self.keys.content(key).and_then(Content::object)
    }

    /// Says that this site writes to a key after an expiry.
    fn mark(&mut self, key: &[u8], passed: u64) {
        let Some(object) = self.object(key) else { return };
        if object.expiries.marks_after(passed).any(|mark| mark.incarnation() == self.me) {
            return;
        }
        let ahead = object.expiries.iter().map(|expiry| expiry.until).filter(|until| *until > passed);
        let keeps = ahead.chain(object.kept(passed, &self.incarnations)).collect();
        let since = self.now.max(passed);
        self.change(&Change::Expiry { key: Bytes::new(key), since, until: passed, keeps });
    }

    /// Removes a key.
    pub(crate) fn clear(&mut self, key: &[u8]) {
        let passed = self.passed(key);
        if passed == 0 {
            let increments = self.increments_under(key);
            return self.change(&Change::Clear { at: Target::key(key), seen: borrowed(&increments) });
        }
        self.free_scores(key);
        // An expiry that has passed goes on hiding older values.
        let Some(object) = self.object(key) else { return };
        let (keeps, increments) =
            (object.kept(passed, &self.incarnations), self.increments_with(object, |_| true));
        let (key, marks, increments) = (Bytes::new(key), Vec::new(), freed(&increments));
        self.change(&Change::Free { key, from: 0, until: NEVER, marks, increments, keeps });
    }

    /// Sets the time from which a key is hidden.
    pub(crate) fn set_expiry(&mut self, key: &[u8], until: u64) {
        if self.format < TIMED {
            return self.change(&Change::Expire { key: Bytes::new(key), expiry: until });
        }
        let passed = self.passed(key);
        let (mut since, mut keeps) = (self.now.max(passed), Vec::new());
        if let Some(object) = self.object(key) {
            let replaced = object.expiries.iter().filter(|expiry| expiry.until > passed);
            since = replaced.map(|expiry| expiry.since).fold(since, u64::min);
            keeps = object.kept(passed, &self.incarnations);
        }
        // Another site's clock can be ahead.
        let until = until.max(passed + 1);
        self.change(&Change::Expiry { key: Bytes::new(key), since, until, keeps });
    }

    /// Removes what has expired in at most `max` keys, and returns their number. All present members must have reached the
    /// time `until`, and have all changes of `known_by_all` since then at the latest. So none can still prolong an expiry
    /// that is among these changes. Other keys stay.
    ///
    /// Absent members have received nothing since the time `since`, which is 0 if there are none. They can prolong what they
    /// know, so older values and expiries stay as well.
    pub fn expire(&mut self, since: u64, until: u64, known_by_all: &VersionVector, max: usize) -> usize {
        let until = until.min(self.now);
        let is_new = since == 0 || self.examined.since != since;
        let mut places = if is_new { [(since, u32::MAX); 2] } else { self.examined.places };
        let is_known = |dot: Dot| dot.number() <= known_by_all.of(self.incarnations.id(dot.incarnation()));
        let mut due = Vec::new();
        for (list, last) in places.iter_mut().enumerate() {
            let mut in_vain = 0;
            for (place, name, object) in self.keys.hiding(list, *last, until) {
                if due.len() == max || in_vain == IN_VAIN.saturating_mul(max) {
                    break;
                }
                let mut passed = object.expiries.iter().filter(|expiry| expiry.until <= until);
                let is_own = |expiry: &Expiry| expiry.dot.incarnation() == self.me;
                // One site is enough. The others wait whether it does its work.
                let is_due =
                    self.format < TIMED || place.0 + TIMEOUT <= until || object.expiries.iter().any(is_own);
                if is_due && passed.all(|expiry| is_known(expiry.dot)) {
                    due.push(name.to_vec());
                } else if since > 0 {
                    break;
                } else {
                    in_vain += 1;
                }
                if since > 0 {
                    *last = place;
                }
            }
        }
        if since > 0 {
            self.examined = Examined { since, places };
        }
        for key in &due {
            if self.format < TIMED { self.clear(key) } else { self.free(key, since, until) }
        }
        self.forget_times(since, until);
        due.len()
    }

    /// Removes the hidden values of a key that were written since a time, and the expiries that hide nothing else.
    fn free(&mut self, key: &[u8], since: u64, until: u64) {
        let Some(object) = self.object(key) else { return };
        // An absent site could bring the older chunks back, without the newer sales.
        if since > 0 && is_stock(object) {
            return;
        }
        let Some(keeps) = self.kept(object, since, until) else { return };
        let until = object.passed(until);
        let marks = object.expiries.marks_after(until);
        let marks = marks.map(|mark| (self.incarnations.id(mark.incarnation()), mark.number())).collect();
        let (increments, scores) = {
            let written = object.expiries.written(&self.incarnations);
            let is_old = |dot| self.incarnations.time(dot) >= since && written.at(dot) < until;
            (self.increments_with(object, is_old), self.increments_in_scores(Content::Object(object), is_old))
        };
        self.free_increments(key, &scores);
        let (key, increments) = (Bytes::new(key), freed(&increments));
        self.change(&Change::Free { key, from: since, until, marks, increments, keeps });
    }

    /// Returns the increments of other incarnations in the string and all fields, if `test` is true for the last one.
    fn increments_with(&self, object: &Object, test: impl Fn(Dot) -> bool) -> OwnedIncrements {
        let mut increments = Vec::new();
        for part in std::iter::once(object).chain(object.expired.iter().map(|expired| &expired.content)) {
            let fields = part.part::<Fields>().into_iter().flat_map(Fields::counters);
            let scalars = fields.map(|(name, scalar)| (Some(name), scalar));
            for (field, scalar) in std::iter::once((None, Cow::Borrowed(&part.scalar))).chain(scalars) {
                for (last, total) in scalar.increments_with(self.me, &test) {
                    let last = (self.incarnations.id(last.incarnation()), last.number());
                    increments.push((field.map(<[u8]>::to_vec), last, total));
                }
            }
        }
        increments
    }

    /// Returns the expiries that stay if the hidden values are removed that were written since a time. Returns `None` if nothing
    /// can be removed yet.
    fn kept(&self, object: &Object, since: u64, until: u64) -> Option<Vec<u64>> {
        let (written, passed) = (object.expiries.written(&self.incarnations), object.passed(until));
        let is_new = |dot| self.incarnations.time(dot) >= since;
        let is_hidden = |dot| written.at(dot) < passed;
        let goes = |expiry: &Expiry| expiry.until <= until && is_new(expiry.dot);
        let finds = object.expiries.iter().any(goes) || object.has(&|dot| is_hidden(dot) && is_new(dot));
        if !finds || object.expiries.marks_after(until + 1).next().is_some() {
            return None;
        }
        let hides_more = since > 0 && object.has(&|dot| is_hidden(dot) && !is_new(dot));
        let kept = object.expiries.iter().filter(|expiry| !goes(expiry)).map(|expiry| expiry.until);
        Some(kept.chain(hides_more.then_some(passed)).collect())
    }

    /// Forgets times of changes that no expiry needs any more.
    fn forget_times(&mut self, since: u64, until: u64) {
        let away = if since == 0 { until } else { since };
        let needed = until.min(away).min(self.keys.first_expiry());
        self.incarnations.forget_times(needed.saturating_sub(TIMES));
    }
}

fn freed(increments: &OwnedIncrements) -> Vec<FreedIncrements<'_>> {
    increments
        .iter()
        .map(|(field, last, total)| (field.as_deref().map(Bytes::new), *last, total.clone()))
        .collect()
}
