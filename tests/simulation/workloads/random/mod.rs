//! Clients that run random commands, and the comparison of each site's data with the [history](history).
//!
//! The first letter of a key gives its kind: `c` counter, `e` counter with an expiry, `o` counter with idempotency ids,
//! `s` set, `b` bitmap, `h` hash, `z` sorted set, `p` `HyperLogLog`, `q` list or stream, and `l` long string. Keys that
//! begin with `x` have their own checks in other files.
//!
//! - `history.rs`: the expected content. `durability.rs`: the operations that must survive.
//! - `expiry.rs`, `fields.rs`: keys and fields with a TTL. `once.rs`: idempotency ids.

mod durability;
mod expiry;
mod fields;
mod history;
mod once;

use std::collections::BTreeSet;

use quipu_crdt::ReplicaId;
use quipu_site::{Site, WallTime};
use quipu_store::{Frame, Reply, Version};

use crate::cluster::{Cluster, Machine};
use crate::workloads::{Workload, parts, text};
pub(crate) use expiry::SKEW;
pub(crate) use history::History;
use history::{Change, End, Operation, TextEdit};

/// The minimum length of a long string after `SET`, in bytes. The store writes short strings whole, and not as edits.
const LONG: usize = 1200;

/// The call of the host that has made a frame.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    Tick,
    Other,
}

/// Returns true for the keys of streams.
fn is_stream(key: &str) -> bool {
    ["q2", "q3"].contains(&key)
}

impl Cluster {
    /// Executes one to three random commands of a client at a site, or lets a client read.
    pub(crate) fn run_random_commands(&mut self, site: usize) {
        if self.profile.workload == Workload::Expiry && self.rng.u8(..3) == 0 {
            self.record_expired();
        }
        if self.rng.u8(..6) == 0 {
            return self.read_all(site);
        }

        for _ in 0..self.rng.usize(1..4) {
            if self.profile.workload == Workload::Strings && self.rng.u8(..4) > 0 {
                self.change_long_string(site);
            } else {
                self.execute_random(site);
            }
        }
        self.acknowledge_operations(site);
    }

    /// Executes one random command, and records it.
    fn execute_random(&mut self, site: usize) {
        if self.rng.u8(..50) == 0 {
            return self.flush(site);
        }

        let is_expiring = match self.profile.workload {
            // This workload has expiries on the keys `e0` and `e1` instead.
            Workload::Purges => false,
            Workload::Expiry => self.rng.u8(..8) > 0,
            _ => self.rng.u8(..8) == 0,
        };
        if is_expiring {
            return self.execute_expiring(site);
        }

        let key = self.rng.u8(..2);
        let part = self.rng.u8(..3);
        let by = self.rng.i64(1..10);
        // Clocks matter for expiries, so that workload mostly uses keys with one.
        let kinds = match self.profile.workload {
            Workload::Purges if self.rng.bool() => 17..20,
            Workload::Purges => 0..20,
            _ if self.rng.u8(..5) == 0 => return self.change_score_or_bit(site),
            _ if self.rng.u8(..3) == 0 => return self.change_list_or_id_counter(site),
            _ => 0..17,
        };
        let (name, command, change) = match self.rng.u8(kinds) {
            0..=4 => (
                format!("c{key}"),
                format!("INCRBY c{key} {by}"),
                Change::Step(None, by),
            ),
            5 => (
                format!("c{key}"),
                format!("DEL c{key}"),
                Change::Clear(None),
            ),
            6 => (
                format!("c{key}"),
                format!("SET c{key} {by}"),
                Change::Write(None, by),
            ),
            7 | 8 => (
                format!("s{key}"),
                format!("SADD s{key} {part}"),
                Change::Add(part),
            ),
            9 => (
                format!("s{key}"),
                format!("SREM s{key} {part}"),
                Change::Remove(part),
            ),
            10 => (
                format!("s{key}"),
                format!("DEL s{key}"),
                Change::Clear(None),
            ),
            11 | 12 => (
                format!("h{key}"),
                format!("HINCRBY h{key} {part} {by}"),
                Change::Step(Some(part), by),
            ),
            13 => (
                format!("h{key}"),
                format!("HSET h{key} {part} {by}"),
                Change::Write(Some(part), by),
            ),
            14 => (
                format!("h{key}"),
                format!("HDEL h{key} {part}"),
                Change::Clear(Some(part)),
            ),
            15 => {
                let element = self.history.operations.len();
                (
                    format!("p{key}"),
                    format!("PFADD p{key} {element}"),
                    Change::Sketch(element),
                )
            }
            16 if self.rng.bool() => (
                format!("p{key}"),
                format!("DEL p{key}"),
                Change::Clear(None),
            ),
            16 => (
                format!("h{key}"),
                format!("{} h{key}", self.timing.removal),
                Change::Clear(None),
            ),
            17 => (
                format!("e{key}"),
                format!("INCRBY e{key} {by}"),
                Change::Step(None, by),
            ),
            // `SET` removes the expiry, so it is drawn rarely.
            18 if by >= 8 => (
                format!("e{key}"),
                format!("SET e{key} {by}"),
                Change::Write(None, by),
            ),
            _ if by == 1 => (
                format!("e{key}"),
                format!("PERSIST e{key}"),
                Change::Expire(u64::MAX),
            ),
            _ => {
                let expiry = self.site(site).now() + 1000 * by.unsigned_abs();
                (
                    format!("e{key}"),
                    format!("EXPIRE e{key} {by}"),
                    Change::Expire(expiry),
                )
            }
        };

        if self.refuses(site, &command) {
            return;
        }

        self.record_implicit_removal(site, &name, &change);
        let seen = self.site(site).inspect().version();
        let reply = self.call(site, &command);
        self.trace(|| format!("s{site}: {command} -> {reply:?}"));

        // A removal or expiry that finds nothing changes nothing.
        let has_found = reply != Reply::Integer(0);
        if has_found
            && matches!(change, Change::Expire(_))
            && self.profile.workload == Workload::Purges
        {
            let incarnation = self.site(site).id();
            if let Some(removal) = self.history.early_removal(&name, &seen, incarnation) {
                let violation = format!("s{site} extends {name} in spite of {removal:?}");
                self.fail(violation);
            }
        }
        if has_found
            || matches!(
                change,
                Change::Step(..) | Change::Write(..) | Change::Add(_)
            )
        {
            let ends_expiry = matches!(change, Change::Write(None, _));
            self.record(site, name.clone(), change, seen.clone());
            if ends_expiry {
                self.record(site, name, Change::Expire(u64::MAX), seen);
            }
        }
    }

    /// Changes a bit of a string. A 1 is an addition and a 0 a removal, as for the members of a set.
    fn set_bit(&mut self, site: usize) {
        let key = format!("b{}", self.rng.u8(..2));
        let bit = self.rng.u8(..9);
        let (command, change) = match self.rng.u8(..8) {
            0..5 => (format!("SETBIT {key} {bit} 1"), Change::Add(bit)),
            5 | 6 => (format!("SETBIT {key} {bit} 0"), Change::Remove(bit)),
            _ => (format!("DEL {key}"), Change::Clear(None)),
        };

        let seen = self.site(site).inspect().version();
        let reply = self.call(site, &command);
        self.trace(|| format!("s{site}: {command} -> {reply:?}"));
        let is_done = matches!(change, Change::Add(_)) || reply != Reply::Integer(0);
        if is_done && !matches!(reply, Reply::Error(_)) {
            self.record(site, key, change, seen);
        }
    }

    /// Changes a sorted set, or a bit of a string.
    fn change_score_or_bit(&mut self, site: usize) {
        if self.rng.u8(..3) == 0 {
            return self.set_bit(site);
        }

        let key = format!("z{}", self.rng.u8(..2));
        let part = self.rng.u8(..3);
        let by = self.rng.i64(1..10);
        let (command, change) = match self.rng.u8(..12) {
            0..5 => (
                format!("ZINCRBY {key} {by} {part}"),
                Change::Step(Some(part), by),
            ),
            5 | 6 => (
                format!("ZADD {key} {by} {part}"),
                Change::Write(Some(part), by),
            ),
            7 | 8 => (
                format!("ZADD {key} GT CH {by}0 {part}"),
                Change::Raise(part, 10 * by),
            ),
            9 | 10 => (format!("ZREM {key} {part}"), Change::Clear(Some(part))),
            _ => (
                format!("{} {key}", self.timing.removal),
                Change::Clear(None),
            ),
        };

        let seen = self.site(site).inspect().version();
        let reply = self.call(site, &command);
        self.trace(|| format!("s{site}: {command} -> {reply:?}"));
        // `ZADD` of an existing member replies 0, but still writes.
        let is_write = matches!(change, Change::Write(..));
        if !matches!(reply, Reply::Error(_)) && (is_write || reply != Reply::Integer(0)) {
            self.record(site, key, change, seen);
        }
    }

    /// Changes a list or a stream. Each value is written once.
    pub(crate) fn change_list(&mut self, site: usize) {
        if self.rng.u8(..3) == 0 {
            return self.change_stream(site);
        }

        let key = format!("q{}", self.rng.u8(..2));
        let value = self.history.operations.len();
        let before = self.read_list(site, &key);
        let index = self.rng.usize(..before.len().max(1));
        let chosen = before.get(index).copied().unwrap_or_default();
        let push = |end| Change::Element {
            position: value,
            value,
            end,
        };

        let (command, change) = match self.rng.u8(..14) {
            0..4 => (format!("RPUSH {key} {value}"), Some(push(Some(End::Tail)))),
            4..6 => (format!("LPUSH {key} {value}"), Some(push(Some(End::Head)))),
            6 => (
                format!("LINSERT {key} BEFORE {chosen} {value}"),
                Some(push(None)),
            ),
            7 => (
                format!("LINSERT {key} AFTER {chosen} {value}"),
                Some(push(None)),
            ),
            8 => {
                let position = self.history.position_of(&key, chosen).unwrap_or(value);
                (
                    format!("LSET {key} {index} {value}"),
                    Some(Change::Element {
                        position,
                        value,
                        end: None,
                    }),
                )
            }
            9 => (format!("LPOP {key}"), None),
            10 => (format!("RPOP {key} 2"), None),
            11 => (format!("LREM {key} 0 {chosen}"), None),
            12 => (format!("LTRIM {key} {index} -2"), None),
            _ => (format!("DEL {key}"), Some(Change::Clear(None))),
        };
        self.change_elements(site, key, &before, &command, change);
    }

    /// Changes a stream. The history models it as a list that is only pushed to at the tail.
    fn change_stream(&mut self, site: usize) {
        let key = format!("q{}", self.rng.u8(2..4));
        let value = self.history.operations.len();
        let before = self.read_list(site, &key);
        let count = self.rng.usize(..=before.len());
        let add = Change::Element {
            position: value,
            value,
            end: Some(End::Tail),
        };

        let (command, change) = match self.rng.u8(..10) {
            0..6 => (format!("XADD {key} * v {value}"), Some(add)),
            6 => (format!("XTRIM {key} MAXLEN {count}"), None),
            7 | 8 => match self.read_stream_ids(site, &key).get(count) {
                Some(id) => (format!("XDEL {key} {id}"), None),
                None => return,
            },
            _ => (format!("DEL {key}"), Some(Change::Clear(None))),
        };
        self.change_elements(site, key, &before, &command, change);
    }

    /// Executes and records a command on a list or a stream that had the elements `before`. If `change` is `None`, the
    /// command only removes elements, and the difference is recorded.
    fn change_elements(
        &mut self,
        site: usize,
        key: String,
        before: &[usize],
        command: &str,
        change: Option<Change>,
    ) {
        let seen = self.site(site).inspect().version();
        let reply = self.call(site, command);
        self.trace(|| format!("s{site}: {command} -> {reply:?}"));

        let after = self.read_list(site, &key);
        let removed = before.iter().filter(|value| !after.contains(value));
        let removed = removed
            .filter_map(|value| self.history.position_of(&key, *value))
            .collect();
        // Nothing happens to a missing element.
        if before != after {
            self.record(site, key, change.unwrap_or(Change::Take(removed)), seen);
        }
    }

    /// Returns the values of a list, or of the entries of a stream.
    fn read_list(&mut self, site: usize, key: &str) -> Vec<usize> {
        let is_stream = is_stream(key);
        let command = if is_stream {
            format!("XRANGE {key} - +")
        } else {
            format!("LRANGE {key} 0 -1")
        };
        let elements = parts(self.call(site, &command)).into_iter();
        let value = |element| {
            if is_stream {
                parts(parts(element).pop()?).pop()
            } else {
                Some(element)
            }
        };
        elements
            .filter_map(|element| text(value(element)?)?.parse().ok())
            .collect()
    }

    /// Returns the entry IDs that `XREAD` finds in a stream.
    fn read_stream_ids(&mut self, site: usize, key: &str) -> Vec<String> {
        let streams = parts(self.call(site, &format!("XREAD STREAMS {key} 0"))).into_iter();
        let entries = streams.flat_map(|stream| parts(stream).pop().map(parts).unwrap_or_default());
        entries
            .filter_map(|entry| text(parts(entry).swap_remove(0)))
            .collect()
    }

    /// Edits, overwrites or deletes a long string.
    fn change_long_string(&mut self, site: usize) {
        let key = format!("l{}", self.rng.u8(..2));
        let number = self.history.operations.len();
        let shown = text(self.call(site, &format!("GET {key}"))).unwrap_or_default();
        let store = self.site(site).inspect();
        let seen = store.version();
        let merges = quipu_store::merges_edits(store);
        let author = store.id();
        let now = store.now();
        let time = self.history.time_of_edit(&key, &seen, author, now);

        let edit = |edit: TextEdit| {
            let command = edit.command(&key);
            (
                command,
                if merges {
                    Change::Edit { time, edit }
                } else {
                    Change::Text(edit.apply_to(shown))
                },
            )
        };
        let (command, change) = match self.rng.u8(..12) {
            0 => (format!("DEL {key}"), Change::Clear(None)),
            1 | 2 => {
                let text = format!("{number}-").repeat(LONG / 2);
                (format!("SET {key} {text}"), Change::Text(text))
            }
            3..6 => edit(TextEdit::Overwrite {
                from: self.rng.usize(..LONG),
                part: format!("<{number}>"),
            }),
            6 | 7 => edit(TextEdit::Add {
                at: self.rng.usize(..2),
                by: self.rng.u8(1..64),
            }),
            _ => edit(TextEdit::Append(format!("+{number}"))),
        };

        if self.refuses(site, &command) {
            return;
        }

        let reply = self.call(site, &command);
        self.trace(|| format!("s{site}: {command:.40} -> {reply:?}"));
        if reply != Reply::Integer(0) {
            self.record(site, key, change, seen);
        }
    }

    /// Runs `FLUSHALL`, and records it for every key in the history.
    fn flush(&mut self, site: usize) {
        if self.refuses(site, "FLUSHALL") {
            return;
        }

        let seen = self.site(site).inspect().version();
        let flushes = self.site(site).inspect().flushes();
        let reply = self.call(site, "FLUSHALL");
        let is_one_change = self.site(site).inspect().flushes() > flushes;
        self.trace(|| format!("s{site}: FLUSHALL -> {reply:?}"));

        let keys: BTreeSet<String> = self
            .history
            .operations
            .iter()
            .map(|op| op.key.clone())
            .collect();
        for key in keys {
            let change = if is_one_change {
                Change::Flush
            } else {
                Change::Clear(None)
            };
            self.record(site, key, change, seen.clone());
        }
    }

    /// Records the implicit removal that precedes a write to an `e` key which has expired, or has only an expiry left.
    fn record_implicit_removal(&mut self, site: usize, key: &str, change: &Change) {
        let store = self.site(site).inspect();
        let version = store.version();
        let incarnation = store.id();
        let now = store.now();
        if key.starts_with('e')
            && matches!(change, Change::Step(..) | Change::Write(..))
            && self.history.is_stale(key, &version, incarnation, now)
        {
            self.record(site, key.to_owned(), Change::Clear(None), version);
        }
    }

    /// Adds an operation to the history. `seen` is the site's version before the operation.
    pub(crate) fn record(&mut self, site: usize, key: String, change: Change, seen: Version) {
        let store = self.site(site).inspect();
        let incarnation = store.id();
        let time = store.now();
        self.history.operations.push(Operation {
            key,
            change,
            incarnation,
            frame: None,
            seen,
            time,
            batch: self.history.batches,
            must_survive: false,
            is_synced: false,
            is_replicated: false,
        });
    }

    /// Records that a site removes its own expiries from keys whose content other sites have removed.
    fn record_orphaned_expiries(&mut self, site: usize, version: &Version) {
        let incarnation = self.site(site).id();
        for key in ["e0", "e1"] {
            if self.history.has_orphaned_expiry(key, version, incarnation) {
                self.record(site, key.to_owned(), Change::Clear(None), version.clone());
            }
        }
    }

    /// Returns true if a site must commit before its next input, so that the history can tell its frames apart.
    pub(crate) fn needs_own_frame(&self, site: usize) -> bool {
        let incarnation = self.machines[site].incarnation();
        let is_open = |op: &Operation| op.incarnation == incarnation && op.frame.is_none();
        // A received frame can make a site remove an expiry.
        self.profile.workload == Workload::Purges || self.history.operations.iter().any(is_open)
    }

    /// Updates the history for the new frames of a site's WAL. `version` is the site's version before them.
    pub(crate) fn record_frames(
        &mut self,
        site: usize,
        frames: &[Frame],
        mut version: Version,
        cause: Cause,
    ) {
        let incarnation = self.machines[site].incarnation();
        for frame in frames {
            if frame.incarnation == incarnation {
                if cause == Cause::Tick && self.profile.workload != Workload::Counts {
                    self.record_purges(site, frame, &version);
                } else {
                    self.record_orphaned_expiries(site, &version);
                }
                self.record_decisions(site, frame, &version);
                self.record_unawaited_extensions(site, &version);
                let is_later =
                    |other: &Frame| other.incarnation == incarnation && other.last > frame.last;
                self.history
                    .assign_frame(frame, frames.iter().any(is_later));
            }

            version.raise(frame.incarnation, frame.last);
        }
    }

    /// Forgets the operations for which a commit has made no frame. They have changed nothing.
    pub(crate) fn end_commit(&mut self, site: usize) {
        let incarnation = self.machines[site].incarnation();
        self.history
            .operations
            .retain(|op| op.incarnation != incarnation || op.frame.is_some());
    }

    /// Records the removal of expired keys. No client of another member may have extended the TTL of such a key.
    fn record_purges(&mut self, site: usize, frame: &Frame, version: &Version) {
        for key in frame.removed_keys() {
            let key = String::from_utf8_lossy(&key).into_owned();
            let members = self.site(site).members();
            // Each member's clock is now at least as late as any time that it has reported.
            let clocks = self
                .machines
                .iter()
                .filter_map(Machine::site)
                .map(Site::now);
            let slowest_clock = clocks.min().unwrap_or(0);
            let is_member = |op: &&Operation| {
                !self.nemesis.twins.contains(&op.incarnation)
                    && members.contains_key(op.incarnation.node.as_str())
            };

            let longer = self
                .history
                .longer_expiry(&key, version, frame.incarnation, slowest_clock)
                .filter(is_member);
            if let Some(longer) = longer {
                self.fail(format!("s{site} removes {key} in spite of {longer:?}"));
            }
            self.record(site, key, Change::Expired, version.clone());
        }
    }

    /// Checks that nothing is lost, and that each site shows the result of the operations that it has received.
    pub(crate) fn check_history(&mut self) -> Result<(), String> {
        if self.profile.workload == Workload::Expiry {
            self.align_clocks()?;
        }
        // Keys with a TTL can only be compared at one moment.
        let sites = self.machines.iter().filter_map(Machine::site);
        let latest = sites.map(Site::now).max().unwrap_or(0);

        for at in self.running() {
            // The clock of a new home can trail its host's, so that the locks of the previous one last.
            let site = self.site(at);
            site.set_trusted_time(WallTime(latest + site.inspect().lag()));
        }
        for site in self.running() {
            self.check_durability(site)?;
            self.check_content(site)?;
        }

        self.check_lists()?;
        self.check_purged_counters()?;
        self.check_expiry()
    }

    /// Checks that all sites show the same counters of the workload `Purges`. Their values depend on rounded times, which
    /// the workload `Expiry` checks.
    fn check_purged_counters(&mut self) -> Result<(), String> {
        for key in ["e0", "e1"] {
            let sites = self.running().into_iter();
            let shown: BTreeSet<String> = sites.map(|site| self.shown_content(site, key)).collect();
            if shown.len() > 1 {
                return Err(format!("the sites show {key} = {shown:?}"));
            }
        }
        Ok(())
    }

    /// Checks that all sites have lists and streams in the same order, and that `XREAD` finds each stream entry once.
    fn check_lists(&mut self) -> Result<(), String> {
        for key in ["q0", "q1", "q2", "q3"] {
            let sites = self.running().into_iter();
            let lists: BTreeSet<Vec<usize>> = sites.map(|site| self.read_list(site, key)).collect();
            if lists.len() > 1 {
                return Err(format!("the order of {key} differs: {lists:?}"));
            }
            if !is_stream(key) {
                continue;
            }

            for site in self.running() {
                let ids = self.read_stream_ids(site, key);
                let entries = self.read_list(site, key);
                if ids.iter().collect::<BTreeSet<_>>().len() != entries.len()
                    || ids.len() != entries.len()
                {
                    return Err(format!(
                        "a reader of {key} at s{site} finds {ids:?} instead of {entries:?}"
                    ));
                }
            }
        }
        Ok(())
    }

    /// Checks that a site shows the result of the operations that it has received.
    pub(crate) fn check_content(&mut self, site: usize) -> Result<(), String> {
        let version = self.site(site).inspect().version();
        let incarnation = self.site(site).id();
        // Other checks cover the keys with expiries.
        let keys = self
            .history
            .operations
            .iter()
            .map(|op| &op.key)
            .filter(|key| !key.starts_with(['e', 'x']));
        let keys: BTreeSet<String> = keys.cloned().collect();
        keys.iter()
            .try_for_each(|key| self.check_key(site, key, &version, incarnation))
    }

    /// Checks one key at a site against the operations that the site has received.
    ///
    /// Skips a key whose value the site still awaits. For a `HyperLogLog`, checks only a lower bound of the count.
    fn check_key(
        &mut self,
        site: usize,
        key: &str,
        version: &Version,
        incarnation: ReplicaId,
    ) -> Result<(), String> {
        let is_missing = self
            .site(site)
            .keys_with_missing_values()
            .iter()
            .any(|(missing, _)| missing == key.as_bytes());
        if is_missing {
            // The site is still waiting for this key's value.
            return Ok(());
        }

        let (content, expiry) = self.history.content(key, version, incarnation);
        let is_hidden = expiry <= self.site(site).now();
        let expected = if is_hidden { "-".to_owned() } else { content };
        let shown = self.shown_content(site, key);
        // A removal that has not seen a site's whole sketch removes none of it, so the count can be higher.
        let is_right = if key.starts_with('p') {
            expected.parse::<u32>().unwrap_or(0) <= shown.parse().unwrap_or(0) + 1
        } else {
            expected == shown
        };
        if !is_right {
            return Err(format!(
                "s{site} shows {key} = {shown}, its history says {expected}"
            ));
        }

        if key.starts_with('q') {
            let shown = self.read_list(site, key);
            self.history
                .check_order(key, version, incarnation, &shown)?;
        }
        Ok(())
    }

    /// Returns the content of a key at a site, in the notation of the history.
    fn shown_content(&mut self, site: usize, key: &str) -> String {
        let text = |reply: &Reply| match reply {
            Reply::Bulk(value) => String::from_utf8_lossy(value).into_owned(),
            Reply::Integer(value) => value.to_string(),
            _ => "-".to_owned(),
        };
        match &key[..1] {
            "h" => {
                let mut field = |field: u8| text(&self.call(site, &format!("HGET {key} {field}")));
                (0..3).map(&mut field).collect::<Vec<_>>().join(" ")
            }
            "z" => {
                let mut score =
                    |member: u8| text(&self.call(site, &format!("ZSCORE {key} {member}")));
                (0..3).map(&mut score).collect::<Vec<_>>().join(" ")
            }
            "s" => match self.call(site, &format!("SMEMBERS {key}")) {
                Reply::Array(members) => {
                    let members = members
                        .iter()
                        .map(|member| text(member).parse().unwrap_or(u8::MAX));
                    format!("{:?}", members.collect::<BTreeSet<u8>>())
                }
                other => format!("{other:?}"),
            },
            "b" => {
                let bits = (0..9).filter(|bit| {
                    self.call(site, &format!("GETBIT {key} {bit}")) == Reply::Integer(1)
                });
                format!("{:?}", bits.collect::<BTreeSet<u8>>())
            }
            "q" => format!(
                "{:?}",
                self.read_list(site, key)
                    .into_iter()
                    .collect::<BTreeSet<_>>()
            ),
            "p" => text(&self.call(site, &format!("PFCOUNT {key}"))),
            _ => text(&self.call(site, &format!("GET {key}"))),
        }
    }
}
