//! Expired increments that a later increment would bring back.
//!
//! A counter stores one *sum* for each incarnation, which is as old as its last increment. Suppose that Oslo counts 1,000
//! and is cut off, and that Paris sets a TTL, which passes. Oslo does not know that, and adds 1 to the same sum. All
//! 1,001 are then newer than the expiry.
//!
//! Only a site that has the shorter sum can tell the two parts apart. It records that sum before a frame or a snapshot
//! *continues* it, and then removes it by an ordinary change, unless the TTL turns out to have been extended in time.
//! Several sites may do so, because removing a prefix twice is harmless.
//!
//! Removing the sum at its expiry time would be simpler, but would lose the counts of an author that has extended the
//! TTL.

use std::collections::BTreeSet;

use quipu_crdt::ReplicaId;
use serde_bytes::Bytes;

use super::{MAX_CLOCK_STEP_BACK, Store};
use crate::causal::{Dot, Incarnation, interval};
use crate::keyspace::{Content, TimeIndex};
use crate::number::Number;
use crate::types::expiries::{Expiries, Expiry};
use crate::types::removed_sum::{OwnedPlace, Place};
use crate::types::stock::is_share;
use crate::types::string::expiry::{FieldChange, TimedField, is_timed};
use crate::types::{Change, Fields};

/// A sum of another incarnation that an expiry hides.
pub(super) struct ExpiredSum {
    key: Vec<u8>,
    place: OwnedPlace,
    last: (ReplicaId, u64),
    total: Number,
    /// Only the times of the expiry are valid in another store.
    expiry: Expiry,
    scope: Scope,
}

/// The owner of a TTL.
#[derive(Clone, Copy)]
enum Scope {
    Key,
    Field,
}

/// Recording.
impl Store {
    /// Returns false if no increment at this time can continue an expired sum.
    pub(super) fn may_have_expired_sums(&self, time: u64) -> bool {
        // In the formats before 9, the expired increments stay, and clients have read them.
        self.older_format().is_none()
            && !self.draft.is_on()
            && (self.keys.first_expiry() <= time || !self.keys.fields().is_empty())
    }

    /// Records the sum that a received increment is about to continue, if it had expired when that was made.
    pub(super) fn record_expired_sum(
        &mut self,
        key: &[u8],
        place: Place<'_>,
        of: Incarnation,
        time: u64,
    ) {
        let is_continued = |last: Dot, _: &Expiry| last.incarnation() == of;
        let found = self.expired_sums_at(key, place, interval(time), &is_continued);
        self.expired_sums.extend(found);
    }

    /// Records all expired sums that a snapshot may have continued, before it replaces the keys.
    pub(super) fn record_expired_sums(&mut self) {
        let found = self.all_expired_sums();
        self.expired_sums.extend(found);
    }

    /// Returns the expired sums whose authors may not know the expiry.
    fn all_expired_sums(&self) -> Vec<ExpiredSum> {
        let mut found = Vec::new();
        if !self.may_have_expired_sums(self.now) {
            return found;
        }

        let mut cells: BTreeSet<u32> = self.keys.fields().with_hidden().clone();
        for index in TimeIndex::ALL {
            let expired = self.keys.by_time(index, (0, 0), self.now);
            cells.extend(expired.map(|((_, cell), ..)| cell));
        }

        let is_unknown = |last: Dot, expiry: &Expiry| {
            !self
                .history
                .has_seen(self.history.id(last.incarnation()), expiry.dot)
        };
        for (key, content) in cells.into_iter().filter_map(|cell| self.keys.at(cell)) {
            let mut add = |place: Place<'_>| {
                found.extend(self.expired_sums_at(key, place, self.now, &is_unknown));
            };
            for (field, ..) in self.sums().in_scalars(content, |_| true) {
                add(Place::of(field.as_deref().map(Bytes::new)));
            }
            for (member, ..) in self.sums().in_scores(content, |_| true) {
                add(Place::Score(Bytes::new(&member.unwrap_or_default())));
            }
        }
        found
    }

    /// Returns the sums of one counter that are hidden at a time, and can still grow. `test` gets the last increment of
    /// each, and the expiry.
    fn expired_sums_at(
        &self,
        key: &[u8],
        place: Place<'_>,
        time: u64,
        test: &dyn Fn(Dot, &Expiry) -> bool,
    ) -> Vec<ExpiredSum> {
        let mut found = Vec::new();
        let may_be_hidden = |content: &Content<'_>| {
            !content.is_compact_at(time) || content.part().is_some_and(Fields::has_expiries)
        };
        let Some(content) = self.keys.content(key).filter(may_be_hidden) else {
            return found;
        };

        let of_key = content.expiries();
        for counter in content.counters_at(place) {
            let field = is_timed(&counter).then(|| TimedField::of(&counter));
            for (last, total) in counter.increments_with(self.me, |_| true) {
                let mut add = |scope, expiries: &Expiries, written: u64| {
                    let is_open = last.number() > expiries.mark_of(last.incarnation());
                    let hides = |it: &&Expiry| written < it.until && it.until <= time;
                    let hiding = expiries.effective().filter(hides);
                    for expiry in hiding.filter(|expiry| is_open && test(last, expiry)) {
                        found.push(ExpiredSum {
                            key: key.to_vec(),
                            place: OwnedPlace::of(place),
                            last: self.history.wire_id(last),
                            total: total.clone(),
                            expiry: *expiry,
                            scope,
                        });
                    }
                };

                add(
                    Scope::Key,
                    &of_key,
                    of_key.write_times(&self.history).at(last),
                );
                if let Some(field) = &field {
                    add(Scope::Field, &field.expiries, field.written_at(last));
                }
            }
        }
        found
    }
}

/// Removing.
impl Store {
    /// Returns true if [`Self::remove_continued_sums`] has work.
    #[inline]
    pub const fn has_continued_sums(&self) -> bool {
        !self.expired_sums.is_empty()
    }

    /// Removes the expired increments that received changes have brought back. Call it before clients read again.
    pub fn remove_continued_sums(&mut self) {
        for sum in std::mem::take(&mut self.expired_sums) {
            // A removal is final, so the clock of the increment's author is not enough.
            match sum.expiry.until.saturating_sub(self.now) {
                0 if self.has_revived(&sum) => self.remove_sum(&sum),
                1..=MAX_CLOCK_STEP_BACK => self.expired_sums.push(sum),
                _ => {}
            }
        }
    }

    /// Removes the expired increments that a snapshot would bring back. A site does so before it saves that snapshot,
    /// because a restart would find no trace of them.
    pub fn remove_sums_continued_in(&mut self, snapshot: &Self) {
        for sum in self.all_expired_sums() {
            if snapshot.has_revived(&sum) {
                self.remove_sum(&sum);
            }
        }
    }

    /// Leaves the removal of continued sums to other sites, at one that cannot write.
    pub fn forget_continued_sums(&mut self) {
        self.expired_sums = Vec::new();
    }

    /// Returns true if a sum has grown after its expiry, and no client has extended that in time.
    fn has_revived(&self, sum: &ExpiredSum) -> bool {
        let (Some(content), Some(last)) = (
            self.keys.content(&sum.key),
            self.history.known_dot(sum.last),
        ) else {
            return false;
        };

        content.counters_at(sum.place.borrowed()).any(|counter| {
            let is_continued = counter.parts().any(|(later, _)| {
                later.incarnation() == last.incarnation()
                    && later > last
                    && self.history.time(later) >= sum.expiry.until
                    && counter.sum_with(last).is_some()
                    && counter.sum_with(last) == counter.sum_with(later)
            });
            let is_extended = match sum.scope {
                Scope::Key => content.expiries().extends(&sum.expiry),
                Scope::Field => TimedField::of(&counter).expiries.extends(&sum.expiry),
            };
            is_continued && !is_extended
        })
    }

    /// Removes the increments of a sum, and keeps all expiries.
    fn remove_sum(&mut self, sum: &ExpiredSum) {
        let Some(content) = self.keys.content(&sum.key) else {
            return;
        };
        let (key, total) = (Bytes::new(&sum.key), sum.total.clone());
        let ends = |expiries: &Expiries| expiries.iter().map(|it| it.until).collect::<Vec<_>>();

        match sum.place.borrowed() {
            Place::String => {
                let keeps = ends(&content.expiries());
                self.change(&Change::Free {
                    key,
                    from: 0,
                    until: 0,
                    marks: Vec::new(),
                    increments: vec![(None, sum.last, total)],
                    keeps,
                });
            }
            // The sums of a stock only add up as a whole.
            Place::Field(field) if is_share(field) => {}
            place @ Place::Field(field) => {
                let keeps = content
                    .counters_at(place)
                    .flat_map(|counter| ends(&TimedField::of(&counter).expiries));
                let change = FieldChange::Free {
                    values: Vec::new(),
                    increments: vec![(sum.last, total)],
                    keeps: keeps.collect(),
                };
                self.change(&Change::Field { key, field, change });
            }
            Place::Score(member) => {
                self.free_scores(key, &vec![(Some(member.to_vec()), sum.last, total)]);
                self.notify(key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::Store;
    use crate::testing::{apply, bulk, frames_of, pass, restored, say, store_at};

    const START: u64 = 1_000_000;

    /// An increment by `?`, a TTL of `?`, and a read.
    const COUNTERS: [(&str, &str, &str); 6] = [
        ("INCRBY k ?", "PEXPIRE k ?", "GET k"),
        ("INCRBYFLOAT k ?", "PEXPIRE k ?", "GET k"),
        ("QUIPU.INCRBY k ? ID ?", "PEXPIRE k ?", "GET k"),
        ("HINCRBY k f ?", "PEXPIRE k ?", "HGET k f"),
        ("HINCRBY k f ?", "HPEXPIRE k ? FIELDS 1 f", "HGET k f"),
        ("ZINCRBY k ? m", "PEXPIRE k ?", "ZSCORE k m"),
    ];

    /// The ways in which the changes of Oslo reach Paris.
    const TRANSPORTS: [fn(&mut Store, &mut Store); 3] = [
        |oslo, paris| drop(pass(oslo, paris)),
        |oslo, paris| {
            let mut snapshot = restored(oslo, "paris", 2);
            paris.unload();
            snapshot.take_over_from(paris);
            *paris = snapshot;
        },
        |oslo, paris| {
            paris.remove_sums_continued_in(oslo);
            pass(paris, oslo);
            *paris = restored(oslo, "paris", 2);
        },
    ];

    #[test]
    fn expired_increments_return_only_if_their_ttl_was_extended_in_time() {
        for (increment, expire, read) in COUNTERS {
            for (way, transport) in TRANSPORTS.into_iter().enumerate() {
                for (is_extended, expected) in [(false, "1"), (true, "1001")] {
                    let [mut oslo, mut paris] =
                        ["oslo", "paris"].map(|name| store_at(name, 1, START));
                    say(&mut oslo, &increment.replace('?', "1000"));
                    pass(&mut oslo, &mut paris);

                    say(&mut paris, &expire.replace('?', "1000"));
                    let ttl = frames_of(&mut paris);
                    if is_extended {
                        say(&mut oslo, &expire.replace('?', "9000"));
                    }
                    paris.set_time(START + 2000);
                    oslo.set_time(START + 2000);
                    say(&mut oslo, &increment.replace('?', "1"));

                    apply(&mut oslo, &ttl);
                    transport(&mut oslo, &mut paris);
                    paris.remove_continued_sums();
                    pass(&mut paris, &mut oslo);
                    for site in [&mut paris, &mut oslo] {
                        assert_eq!(
                            say(site, read),
                            bulk(expected),
                            "{increment}, {expire}, {way}"
                        );
                    }
                }
            }
        }
    }
}
