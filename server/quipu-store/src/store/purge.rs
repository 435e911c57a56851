//! The purge: the removal of expired values, once no site can extend their TTL.
//!
//! A purge lists the sums that it removes, like any removal. A large hash or sorted set is therefore purged in *steps*,
//! between which clients are served. They cannot tell, because its values are hidden already.
//!
//! A purge waits until all members have the expiry on disk. Otherwise one could lose the expiry in a power cut, keep the
//! value, and extend its TTL. That cannot happen if both are in one frame, as after `SET` with `PX`, so a confirmation is then
//! enough. A lock with a short TTL would otherwise be taken again before its purge, which is slower.

use std::collections::BTreeMap;
use std::ops::Range;

use serde_bytes::Bytes;

use super::expiry::kept_expiries;
use super::sums::{OwnedIncrements, cells_with_sums, freed, hashes, visit_sums_in_maps};
use super::{Store, fields};
use crate::causal::Version;
use crate::collections::LARGE;
use crate::keyspace::{Content, Expiry, NEVER, PREFETCHED, View};
use crate::types::removed_sum::Place;
use crate::types::stock::{is_share, is_stock};
use crate::types::string::expiry::FieldChange;
use crate::types::{Change, Fields};

/// The store records when each change was made, to tell which values an expiry hides. It keeps these times for this
/// many milliseconds before the earliest expiry that may still need them.
pub(super) const TIME_RETENTION: u64 = 600_000;

/// The time after which a site cleans up an expiry that another site has set, in milliseconds.
pub(super) const TAKEOVER_DELAY: u64 = 2_000;

/// The number of cells of a hash or sorted set that one step purges, in about a millisecond.
const STEP: u32 = 256;

/// The number of cells whose sums a [`Change::ClearMaps`] lists in about the same time. It needs far less work and
/// fewer bytes than steps do, but removes the whole map.
const MAX_CLEARED: usize = 20_000;

/// The state of this site's purges.
#[derive(Default)]
pub(super) struct Purges {
    /// The keys that are being purged in steps.
    running: BTreeMap<Vec<u8>, Purge>,
    /// The number of the latest own change that all members have confirmed.
    confirmed: u64,
    /// The number of the latest own ranked expiry that may be in another frame than its write.
    last_detached: u64,
}

impl Purges {
    /// Records that the own change with this number is a ranked expiry, whose write may be in an earlier frame.
    pub(super) const fn record_detached(&mut self, number: u64) {
        self.last_detached = number;
    }

    /// Returns true if all members have confirmed an own expiry, and none can keep a value that it hides while losing it.
    fn is_confirmed_with_its_write(&self, expiry: &Expiry) -> bool {
        let number = expiry.dot.number();
        let is_attached = expiry.is_ranked() && number > self.last_detached;
        // A mark hides nothing.
        number <= self.confirmed && (is_attached || expiry.is_mark())
    }
}

/// The purge of the values of one key that were written from `since` on and have expired by `until`.
struct Purge {
    since: u64,
    until: u64,
    /// The last expiry up to `until`. It hides the values.
    passed: u64,
    /// The cells that are left.
    cells: Range<u32>,
}

impl Store {
    /// Sets the changes that all members have confirmed, if not yet on disk, for the next [`Self::remove_expired`].
    pub fn set_confirmed_by_all(&mut self, version: &Version) {
        self.purges.confirmed = version.of(self.id());
    }

    /// Removes the expired values of at most `max` keys and `max` fields, and returns the larger of the two counts.
    /// Returns `max` while a large key needs further calls.
    ///
    /// Every linked member's clock must have reached `until`, and each must have had all changes of `known_by_all` by
    /// then. No linked member can then still extend an expiry that is among these changes. Keys with other expiries
    /// stay.
    ///
    /// Unlinked members have received nothing since the time `since`, which is 0 if there are none. They can extend
    /// the TTLs that they know, so values and expiries from before `since` stay as well.
    ///
    /// This also drops the write times of old changes, and the records of this site's writes with `XX` or `FXX`
    /// that all members have.
    pub fn remove_expired(
        &mut self,
        since: u64,
        until: u64,
        known_by_all: &Version,
        max: usize,
    ) -> usize {
        let until = until.min(self.now);
        let is_final = |expiry: &Expiry| {
            let author = expiry.dot.incarnation();
            expiry.dot.number() <= known_by_all.of(self.history.id(author))
                || author == self.me && self.purges.is_confirmed_with_its_write(expiry)
        };
        let due = self
            .sweep
            .find(&self.keys, since, until, max, |time, content| {
                let expiries = content.expiries();
                let is_own =
                    |expiry: &Expiry| expiry.dot.incarnation() == self.me && !expiry.is_retained();
                // Only one site needs to remove the key. The other sites take over after a delay.
                let is_due = time + TAKEOVER_DELAY <= until || expiries.iter().any(is_own);
                let mut passed = expiries.iter().filter(|expiry| expiry.until <= until);
                is_due && passed.all(is_final)
            });

        for keys in due.chunks(PREFETCHED) {
            let names: Vec<_> = keys.iter().map(|key| [&key[..], &[]]).collect();
            self.keys.prefetch_keys(&names);
            for (index, key) in keys.iter().enumerate() {
                self.keys.expect_cell(index);
                if !self.purges.running.contains_key(&key[..]) {
                    self.free_expired(key, since, until, true);
                }
            }
        }
        self.continue_purge();

        let fields = fields::free(self, since, until, known_by_all, max);
        if since == 0 {
            self.updates.forget(known_by_all.of(self.id()));
        }

        // Forget the times of changes that no expiry can need any more.
        let away = if since == 0 { until } else { since };
        let needed = until.min(away).min(self.keys.first_expiry());
        self.history
            .times
            .forget(needed.saturating_sub(TIME_RETENTION));

        if self.purges.running.is_empty() {
            due.len().max(fields)
        } else {
            max
        }
    }

    /// Removes the values of a key that were written from `since` on and have expired by `until`, and the expiries
    /// that hide nothing else. Leaves a key with a stock alone while a member is unlinked (`since` is not 0). If it
    /// `may_take_steps`, it only begins the purge of a key with many counters.
    fn free_expired(&mut self, key: &[u8], since: u64, until: u64, may_take_steps: bool) {
        let Some(content) = self.keys.content(key) else {
            return;
        };
        let expiry = content.expiry();
        let is_hidden = |dot| expiry <= until && self.history.time(dot) < expiry;
        let is_one_hidden_value = match content.view {
            View::String(string) => is_hidden(string.dot()),
            View::Counter([sum]) => sum.incarnation() == self.me && is_hidden(sum.last()),
            _ => false,
        };
        if since == 0 && is_one_hidden_value {
            // Nothing stays, and there are no bounds or sums to compute.
            return self.change(&Change::Free {
                key: Bytes::new(key),
                from: 0,
                until: NEVER,
                marks: Vec::new(),
                increments: Vec::new(),
                keeps: Vec::new(),
            });
        }

        // Keep a stock whole: an unlinked member could extend its TTL, and revive the older units without the newer
        // sales.
        if since > 0
            && content
                .with_expired()
                .filter_map(Content::part)
                .any(is_stock)
        {
            return;
        }
        let Some(keeps) = kept_expiries(content, &self.history, since, until) else {
            return;
        };

        let passed = content.last_passed_expiry(until);
        let cells = cells_with_sums(content);
        let can_clear = since == 0 && expiry <= until;
        if may_take_steps && cells >= if can_clear { MAX_CLEARED } else { LARGE } {
            let purge = Purge {
                since,
                until,
                passed,
                cells: 0..u32::try_from(cells).unwrap_or(u32::MAX),
            };
            self.purges.running.insert(key.to_vec(), purge);
            return;
        }

        let (until, marks) = content.bounds_of_hidden(passed, &self.history);
        if since == 0 && until == NEVER && marks.is_empty() {
            self.clear_large_maps(key);
        }

        let Some(content) = self.keys.content(key) else {
            return;
        };
        let (increments, scores) = {
            let written = content.expiries().write_times(&self.history);
            let is_old = |dot| self.history.time(dot) >= since && written.at(dot) < passed;
            let increments = self.sums().in_scalars(content, is_old);
            let scores = self.sums().in_scores(content, is_old);
            (increments, scores)
        };
        let marks = marks
            .into_iter()
            .map(|(incarnation, last)| (self.history.id(incarnation), last))
            .collect();

        self.free_scores(key, &scores);
        let increments = freed(&increments);
        self.change(&Change::Free {
            key: Bytes::new(key),
            from: since,
            until,
            marks,
            increments,
            keeps,
        });
    }

    /// Takes the next step of one key's purge. After the last step, it removes the rest of that key at once.
    fn continue_purge(&mut self) {
        let Some((key, mut purge)) = self.purges.running.pop_first() else {
            return;
        };
        // A site that is no member can still change the expiries.
        let is_unchanged = |it: &Content<'_>| it.last_passed_expiry(purge.until) == purge.passed;
        let Some(content) = self.keys.content(&key).filter(is_unchanged) else {
            return;
        };
        if purge.cells.is_empty() {
            return self.free_expired(&key, purge.since, purge.until, false);
        }

        let end = purge.cells.start.saturating_add(STEP);
        let (fields, scores) = self.expired_sums_in(content, purge.cells.start..end, &purge);
        self.free_scores(&key, &scores);
        for sums in fields.chunk_by(|one, next| one.0 == next.0) {
            let increments = sums.iter().map(|(_, last, total)| (*last, total.clone()));
            self.change_silently(&Change::Field {
                key: Bytes::new(&key),
                field: Bytes::new(sums[0].0.as_deref().unwrap_or_default()),
                change: FieldChange::Free {
                    values: Vec::new(),
                    increments: increments.collect(),
                    keeps: Vec::new(),
                },
            });
        }

        purge.cells.start = end;
        self.purges.running.insert(key, purge);
    }

    /// Returns the sums in the fields and in the scores that a step removes. Those of this incarnation are among them,
    /// so that nothing remains of a counter.
    fn expired_sums_in(
        &self,
        content: Content<'_>,
        cells: Range<u32>,
        purge: &Purge,
    ) -> (OwnedIncrements, OwnedIncrements) {
        let expiries = content.expiries();
        let written = expiries.write_times(&self.history);
        let is_old = |dot| self.history.time(dot) >= purge.since && written.at(dot) < purge.passed;
        let has_field_expiries = hashes(content).any(Fields::has_expiries);

        let (mut fields, mut scores) = (Vec::new(), Vec::new());
        visit_sums_in_maps(content, cells, |place, last, total| {
            let (sums, name) = match place {
                // A field's TTL may belong to a newer value, and the sums of a stock only add up as a whole.
                Place::Field(field) if !has_field_expiries && !is_share(field) => {
                    (&mut fields, field)
                }
                Place::Score(member) => (&mut scores, member),
                _ => return,
            };
            if is_old(last) {
                sums.push((
                    Some(name.to_vec()),
                    self.history.wire_id(last),
                    total.clone(),
                ));
            }
        });
        (fields, scores)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Reply;
    use crate::testing::{apply, bulk, frames_of, pass, restored, say, say_all, store_at};

    const START: u64 = 1_000_000;
    const EXPIRED: u64 = START + 5_000;

    /// An increment of the entry `?`, a read of it, and the number of entries.
    const TYPES: [[&str; 3]; 2] = [
        ["HINCRBY k ? 3", "HGET k ?", "HLEN k"],
        ["ZINCRBY k 3 ?", "ZSCORE k ?", "ZCARD k"],
    ];

    /// Returns two sites that have both incremented all entries of a key, which has expired.
    fn with_expired_key(increment: &str, entries: usize) -> [Store; 2] {
        let [mut paris, mut tokyo] = ["paris", "tokyo"].map(|name| store_at(name, 1, START));
        for number in 0..entries {
            let command = increment.replace('?', &number.to_string());
            say(&mut paris, &command);
            say(&mut tokyo, &command);
        }
        pass(&mut tokyo, &mut paris);
        say(&mut paris, "PEXPIRE k 1000");
        pass(&mut paris, &mut tokyo);

        for site in [&mut paris, &mut tokyo] {
            site.set_time(EXPIRED);
        }
        [paris, tokyo]
    }

    /// Makes one call at the first site, and passes its changes on. Returns true if more calls are needed.
    fn step([site, other]: &mut [Store; 2], since: u64) -> bool {
        let count = site.remove_expired(since, site.now(), &site.version(), 10);
        let frames = frames_of(site);
        let bytes: usize = frames.iter().map(|frame| frame.bytes.len()).sum();
        assert!(bytes < 100 * STEP as usize, "one call writes {bytes} bytes");

        apply(other, &frames);
        count == 10
    }

    #[test]
    #[ignore = "slow: large data"]
    fn a_large_key_is_purged_in_small_steps() {
        for [increment, ..] in TYPES {
            // With an absent site, only the values since then are removed.
            for (since, entries) in [(0, MAX_CLEARED), (START - 1000, 4 * LARGE)] {
                let mut sites = with_expired_key(increment, entries);
                while step(&mut sites, since) {}
                for site in sites {
                    assert!(
                        site.keys.content(b"k").is_none(),
                        "{increment}, since {since}"
                    );
                }
            }
        }
    }

    #[test]
    fn only_an_expiry_in_the_frame_of_its_write_is_purged_before_it_is_on_all_disks() {
        for (frames, is_purged) in [
            (&["SET k v PX 100"][..], true),
            (&["SET k v", "PEXPIRE k 100"], false),
            (&["SET k v PX 9000", "PEXPIRE k 100"], false),
            (&["INCR k", "PEXPIRE k 100"], false),
        ] {
            let mut paris = store_at("paris", 1, START);
            for command in frames {
                say(&mut paris, command);
                frames_of(&mut paris);
            }
            paris.set_time(EXPIRED);

            let on_disk = Version::default();
            assert_eq!(paris.remove_expired(0, EXPIRED, &on_disk, 10), 0);
            paris.set_confirmed_by_all(&paris.version());
            let count = paris.remove_expired(0, EXPIRED, &on_disk, 10);
            assert_eq!(count == 1, is_purged, "{frames:?}");
        }
    }

    #[test]
    fn a_purge_keeps_the_increments_since_the_expiry() {
        for [increment, read, count] in TYPES {
            let mut sites = with_expired_key(increment, 2 * LARGE);
            let increment = increment.replace('?', "1500");
            say(&mut sites[0], &increment);

            let mut total = 3;
            while step(&mut sites, 0) {
                let [paris, tokyo] = &mut sites;
                say(tokyo, &increment);
                pass(tokyo, paris);
                total += 3;
            }

            assert!(total > 3 * 5, "the purge has taken several steps");
            for site in &mut sites {
                assert_eq!(say(site, count), Reply::Integer(1));
                assert_eq!(
                    say(site, &read.replace('?', "1500")),
                    bulk(&total.to_string())
                );
                assert_eq!(site.keys.content(b"k").unwrap().with_expired().count(), 1);
            }
        }
    }

    #[test]
    fn a_purge_keeps_the_ttl_of_a_newer_field() {
        let mut sites = with_expired_key("HINCRBY k ? 3", LARGE);
        say_all(&mut sites[0], "HSET k 7 new; HPEXPIRE k 9000 FIELDS 1 7");
        let [paris, _] = &mut sites;
        while paris.remove_expired(0, EXPIRED, &paris.version(), 10) == 10 {}

        let ttl = say(paris, "HPTTL k FIELDS 1 7");
        assert_eq!(ttl, Reply::Array(vec![Reply::Integer(9000)]));
    }

    #[test]
    fn another_site_completes_an_interrupted_purge() {
        for [increment, read, _] in TYPES {
            let mut sites = with_expired_key(increment, 2 * LARGE);
            let before = restored(&sites[1], "oslo", 1);
            say(&mut sites[0], &increment.replace('?', "0"));
            assert!(step(&mut sites, 0) && step(&mut sites, 0));

            sites.reverse();
            while step(&mut sites, 0) {}
            assert_eq!(sites[0].dump(), sites[1].dump());

            // No sum returns from a site that has missed the purge.
            sites[0].merge(before.snapshot()).unwrap();
            assert_eq!(sites[0].dump(), sites[1].dump());
            assert_eq!(say(&mut sites[0], &read.replace('?', "0")), bulk("3"));
        }
    }
}
