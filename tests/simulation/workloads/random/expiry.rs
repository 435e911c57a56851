//! The guarantees about expiry. A value that has expired everywhere never reappears. A value that is written after an
//! expiry is kept, and so is a value whose TTL a client extended in time. A value that survives a removal keeps the
//! expiry that its writer saw.
//!
//! The keys `x0` to `x3` hold values that are never used twice: members of a set, fields of a hash, or bits of a
//! counter. In the history, `Change::Prolong` is a `PEXPIRE` or `PERSIST` with the values that its client saw, and
//! `Change::Retain` is the expiry that the writer of a value saw.

use std::collections::BTreeSet;

use quipu_store::Reply;

use super::history::{Change, Operation, had_seen};
use crate::cluster::Cluster;
use crate::workloads::Workload;

/// The number of bits of a counter that can be used as values.
const BITS: usize = 38;

/// The largest difference between two clocks in the profiles that test expiry, in milliseconds.
pub(crate) const SKEW: u64 = 4_000;
/// The interval to which the times of writes are rounded, in milliseconds.
pub(crate) const INTERVAL: u64 = 200;

impl Cluster {
    /// Corrects all clocks, lets the largest skew pass, converges, and records the values that have expired.
    pub(super) fn align_clocks(&mut self) -> Result<(), String> {
        for machine in &mut self.machines {
            machine.clock_offset = 0;
        }
        self.run(SKEW)?;
        self.converge()?;
        self.record_expired();
        Ok(())
    }

    /// Executes a random command on one of the keys `x0` to `x3`, or on an expiring hash field, and records it.
    pub(crate) fn execute_expiring(&mut self, site: usize) {
        if self.profile.workload == Workload::Expiry && self.rng.u8(..4) == 0 {
            return self.execute_on_field(site);
        }
        let key = self.rng.usize(..4);
        let kind = self.rng.u8(..20);
        let by = [3_000, 9_000, 30_000][self.rng.usize(..3)];
        let name = format!("x{key}");
        let used = self
            .history
            .operations
            .iter()
            .filter(|op| op.key == name)
            .filter_map(Operation::value);
        let value = used.max().map_or(0, |last| last + 1);

        let now = self.site(site).now();
        let shown = self.shown_values(site, key);
        let until = self.shown_expiry(site, key);
        let has_expiry = until.is_some();

        let (command, change) = match kind {
            0..9 if key >= 2 && value >= BITS => return,
            0..9 => match key {
                0 => (format!("SADD x0 {value}"), Change::Value(value)),
                1 => (format!("HSET x1 {value} 1"), Change::Value(value)),
                _ => (
                    format!("INCRBY {name} {}", 1_u64 << value),
                    Change::Value(value),
                ),
            },
            _ if shown.is_empty() => return,
            9..17 => (
                format!("PEXPIRE {name} {by}"),
                Change::Prolong(now + by, shown.clone()),
            ),
            17 | 18 if has_expiry => (
                format!("PERSIST {name}"),
                Change::Prolong(u64::MAX, shown.clone()),
            ),
            19 => (format!("DEL {name}"), Change::Clear(None)),
            _ => return,
        };
        if self.refuses(site, &command) {
            return;
        }

        let seen = self.site(site).inspect().version();
        let reply = self.call(site, &command);
        self.trace(|| format!("s{site} at {now}: {command} -> {reply:?}, after {shown:?}"));
        let adds_value = change == Change::Value(value);
        self.record(site, name.clone(), change, seen.clone());
        if adds_value && let Some(until) = until {
            self.record(site, name, Change::Retain { value, until }, seen);
            if self.rng.u8(..4) == 0 {
                self.remove_elsewhere(site, key);
            }
        }
    }

    /// Removes a key at a site other than `site`, concurrently with the latest write of `site`.
    fn remove_elsewhere(&mut self, site: usize, key: usize) {
        let others = self.machines_where(|other| other != site && self.is_writable(other));
        let Some(other) = self.rng.choice(others) else {
            return;
        };
        self.set_time(other);
        let seen = self.site(other).inspect().version();
        if self.call(other, &format!("DEL x{key}")) == Reply::Integer(1) {
            self.trace(|| format!("s{other}: DEL x{key}"));
            self.record(other, format!("x{key}"), Change::Clear(None), seen);
        }
        // Its client is gone, so the removal is not acknowledged.
        self.commit(other);
    }

    /// Returns the expiry that a site shows, if there is one.
    fn shown_expiry(&mut self, site: usize, key: usize) -> Option<u64> {
        let Reply::Integer(until) = self.call(site, &format!("PEXPIRETIME x{key}")) else {
            return None;
        };
        u64::try_from(until).ok()
    }

    /// Checks that a value whose writer saw an expiry still has one, unless a client has removed the expiry.
    fn check_retained(&mut self, site: usize, key: usize) -> Result<(), String> {
        if self.shown_expiry(site, key).is_some() {
            return Ok(());
        }

        let shown = self.shown_values(site, key);
        let store = self.site(site).inspect();
        let version = store.version();
        let incarnation = store.id();
        let known = self
            .history
            .known_operations(&format!("x{key}"), &version, incarnation);

        for write in &known {
            let Change::Retain { value, .. } = write.1.change else {
                continue;
            };
            let ends = |by: &(usize, &Operation)| match by.1.change {
                // A clock that is behind can set an expiry that lies before the write.
                Change::Prolong(until, _) => until == u64::MAX || until <= write.1.time,
                // All increments of an incarnation are as old as the last one.
                Change::Value(_) => key >= 2 && by.1.incarnation == write.1.incarnation,
                _ => false,
            };
            if shown.contains(&value) && !known.iter().any(|by| !had_seen(*write, *by) && ends(by))
            {
                return Err(format!(
                    "s{site} shows x{key} without the expiry of {:?}",
                    write.1
                ));
            }
        }
        Ok(())
    }

    /// Returns the values that a site shows.
    fn shown_values(&mut self, site: usize, key: usize) -> BTreeSet<usize> {
        let number = |reply: &Reply| match reply {
            Reply::Bulk(text) => std::str::from_utf8(text)
                .ok()
                .and_then(|text| text.parse().ok()),
            _ => None,
        };
        match key {
            0 | 1 => {
                let command = if key == 0 { "SMEMBERS x0" } else { "HKEYS x1" };
                let Reply::Array(names) = self.call(site, command) else {
                    return BTreeSet::new();
                };
                names.iter().filter_map(number).collect()
            }
            _ => {
                let sum = number(&self.call(site, &format!("GET x{key}"))).unwrap_or(0);
                (0..BITS).filter(|bit| sum >> bit & 1 == 1).collect()
            }
        }
    }

    /// Records the values that have expired everywhere, so that the final check notices if one reappears. It also runs
    /// [`check_retained`](Self::check_retained). It does nothing unless all sites are up and loaded.
    ///
    /// A key is skipped while one of its expiries is still in the future by the slowest clock. This includes replaced
    /// expiries that some site has not received.
    pub(crate) fn record_expired(&mut self) {
        let all = self.running();
        if self.profile.workload != Workload::Expiry
            || all.len() < self.machines.len()
            || self.loaded_sites().len() < all.len()
        {
            return;
        }

        let slowest = all.iter().map(|at| self.site(*at).now()).min().unwrap_or(0);
        let versions: Vec<_> = all
            .iter()
            .map(|at| (self.site(*at).inspect().version(), self.site(*at).id()))
            .collect();

        for key in 0..4 {
            let name = format!("x{key}");
            if let Some(violation) = all
                .iter()
                .find_map(|at| self.check_retained(*at, key).err())
            {
                self.fail(violation);
            }

            let is_in_future = |op: &Operation| match op.change {
                Change::Prolong(until, _) | Change::Retain { until, .. } => until > slowest,
                _ => false,
            };
            let is_everywhere = |op: &Operation| {
                op.frame.is_some_and(|last| {
                    versions
                        .iter()
                        .all(|(version, _)| version.of(op.incarnation) >= last)
                })
            };
            let alive = versions.iter().flat_map(|(version, incarnation)| {
                self.history.live_operations(&name, version, *incarnation)
            });
            // A site that does not know an expiry yet can learn it before a later and shorter one.
            let in_flight = self
                .history
                .operations
                .iter()
                .filter(|op| op.key == name && !is_everywhere(op));
            if alive.map(|(_, op)| op).chain(in_flight).any(is_in_future) {
                continue;
            }

            let all_values = self
                .history
                .operations
                .iter()
                .filter(|op| op.key == name && op.value().is_some());
            let known = all_values.filter(|op| is_everywhere(op));
            let known: BTreeSet<usize> = known.filter_map(Operation::value).collect();

            let shown: BTreeSet<usize> = all
                .iter()
                .flat_map(|at| self.shown_values(*at, key))
                .collect();
            self.history
                .expired
                .extend(known.difference(&shown).map(|value| (key, *value)));
        }
    }

    /// Checks the guarantees once all sites have the same version. In other workloads than `Expiry`, the
    /// keys `x0` to `x3` only have to converge.
    pub(crate) fn check_expiry(&mut self) -> Result<(), String> {
        self.running()
            .into_iter()
            .try_for_each(|site| self.check_fields(site))?;

        for key in 0..4 {
            let all: Vec<_> = self
                .running()
                .into_iter()
                .map(|at| self.shown_values(at, key))
                .collect();
            let shown = &all[0];
            if let Some(other) = all.iter().find(|other| *other != shown) {
                return Err(format!("the sites show x{key} = {shown:?} and {other:?}"));
            }

            if self.profile.workload != Workload::Expiry {
                continue;
            }
            if let Some(value) = shown
                .iter()
                .find(|value| self.history.expired.contains(&(key, **value)))
            {
                return Err(format!(
                    "{value} in x{key} has expired at all sites, and is back"
                ));
            }
            self.running()
                .into_iter()
                .try_for_each(|at| self.check_retained(at, key))?;

            let name = format!("x{key}");
            let all = self
                .history
                .operations
                .iter()
                .enumerate()
                .filter(|(_, op)| op.key == name)
                .collect::<Vec<_>>();
            check_lost(&all, shown)?;
            check_prolonged(&all, shown, self.true_time())?;
        }
        Ok(())
    }
}

/// Checks that each acknowledged value that is missing from `shown` was removed, or was written before an expiry.
fn check_lost(all: &[(usize, &Operation)], shown: &BTreeSet<usize>) -> Result<(), String> {
    for target in all.iter().filter(|(_, op)| op.must_survive) {
        let Some(value) = target.1.value().filter(|value| !shown.contains(value)) else {
            continue;
        };
        let is_cause = |by: &(usize, &Operation)| match by.1.change {
            Change::Clear(_) | Change::Flush => had_seen(*by, *target),
            Change::Prolong(u64::MAX, _) => false,
            Change::Prolong(until, _) if had_seen(*target, *by) => target.1.time < until,
            // The writer had not seen the expiry, so only the rounded time of the write counts.
            Change::Prolong(until, _) => target.1.time - target.1.time % INTERVAL < until,
            _ => false,
        };
        if !all.iter().any(is_cause) {
            return Err(format!("{value} is lost: {:?}", target.1));
        }
    }
    Ok(())
}

/// Checks that the values that a client saw when it set an expiry last until that expiry. Exceptions: a client has
/// removed the value or changed the expiry since, or a concurrent expiry had already passed.
fn check_prolonged(
    all: &[(usize, &Operation)],
    shown: &BTreeSet<usize>,
    now: u64,
) -> Result<(), String> {
    for target in all.iter().filter(|(_, op)| op.must_survive) {
        let Change::Prolong(until, values) = &target.1.change else {
            continue;
        };

        // A concurrent removal re-applies an expiry that had already passed at its site.
        let repeats = |by: &(usize, &Operation)| {
            let passed = |op: &Operation| matches!(op.change, Change::Prolong(until, _) if until <= by.1.time);
            !had_seen(*target, *by) && all.iter().any(|op| passed(op.1) && had_seen(*by, *op))
        };
        let is_undone = all
            .iter()
            .filter(|by| by.0 != target.0)
            .any(|by| match &by.1.change {
                Change::Clear(_) | Change::Flush => had_seen(*by, *target) || repeats(by),
                Change::Prolong(earlier, _) => {
                    had_seen(*by, *target)
                        || !had_seen(*target, *by) && *earlier <= target.1.time + SKEW + INTERVAL
                }
                Change::Retain { until, .. } => {
                    !had_seen(*target, *by) && *until <= target.1.time + SKEW + INTERVAL
                }
                _ => false,
            });

        let is_removed = |value: &usize| {
            let added = all.iter().find(|(_, op)| op.value() == Some(*value));
            let mut removals = all
                .iter()
                .filter(|(_, op)| matches!(op.change, Change::Clear(_) | Change::Flush));
            added.is_some_and(|added| removals.any(|by| had_seen(*by, *added)))
        };
        let lost = values.difference(shown).find(|value| !is_removed(value));
        if let Some(lost) = lost
            && *until > now + SKEW
            && !is_undone
        {
            return Err(format!("{lost} was prolonged, and is lost: {:?}", target.1));
        }
    }
    Ok(())
}
