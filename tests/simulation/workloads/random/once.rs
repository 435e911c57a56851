//! Increments with idempotency ids. Clients retry them at any site, and each counts once.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::ReplicaId;
use quipu_store::{Reply, Version};

use super::history::{Change, History, Operation, had_seen, value};
use crate::cluster::Cluster;

impl Cluster {
    /// Changes a list, a stream, or a counter with idempotency ids.
    pub(crate) fn change_list_or_id_counter(&mut self, site: usize) {
        if self.rng.bool() {
            self.change_list(site);
        } else {
            self.count_once(site);
        }
    }

    /// Changes a counter with idempotency ids. The amount follows from the id, as when a client retries a command.
    fn count_once(&mut self, site: usize) {
        let key = format!("o{}", self.rng.u8(..2));
        let id = self.rng.u8(..12);
        let by = i64::from(id) + 1;
        let (command, change) = match self.rng.u8(..16) {
            0 => (format!("DEL {key}"), Change::Clear(None)),
            1 => (format!("SET {key} {by}00"), Change::Write(None, 100 * by)),
            2 => (
                format!("INCRBY {key} {by}000"),
                Change::Step(None, 1000 * by),
            ),
            _ => (
                format!("QUIPU.INCRBY {key} {by} ID {id}"),
                Change::Once(id, by),
            ),
        };
        if self.refuses(site, &command) {
            return;
        }

        let seen = self.site(site).inspect().version();
        let before = self.call(site, &format!("GET {key}"));
        let reply = self.call(site, &command);
        self.trace(|| format!("s{site}: {command} -> {reply:?}"));

        // Only a new id changes the value.
        let is_done = match change {
            Change::Once(..) => reply != Reply::Integer(number(&before)),
            Change::Clear(_) => reply != Reply::Integer(0),
            _ => true,
        };
        if is_done && !matches!(reply, Reply::Error(_)) {
            self.record(site, key, change, seen);
        }
    }
}

/// Returns the number that a counter shows.
fn number(reply: &Reply) -> i64 {
    let Reply::Bulk(text) = reply else { return 0 };
    String::from_utf8_lossy(text).parse().expect("a number")
}

impl History {
    /// Returns the expected value of a counter with idempotency ids. Concurrent increments with the same id count once,
    /// and not at all if a removal has seen one of them.
    pub(crate) fn once(&self, key: &str, version: &Version, incarnation: ReplicaId) -> String {
        let alive = self.live_operations(key, version, incarnation);
        let alive_indexes: BTreeSet<usize> = alive.iter().map(|(at, _)| *at).collect();
        let known = self.known_operations(key, version, incarnation);
        let is_flushed = |op: &&(usize, &Operation)| {
            known
                .iter()
                .any(|other| other.1.change == Change::Flush && had_seen(*other, **op))
        };

        let mut counted: BTreeMap<u8, Vec<Counted<'_>>> = BTreeMap::new();
        for op in known.iter().filter(|op| !is_flushed(op)) {
            if let Change::Once(id, by) = op.1.change {
                let earlier = counted.entry(id).or_default();
                // A site that counts an id again has forgotten it, because the id has expired.
                let seen = earlier
                    .iter()
                    .filter(|other| had_seen(*op, other.operation));
                let round = seen.map(|other| other.round + 1).max().unwrap_or(0);
                earlier.push(Counted {
                    operation: *op,
                    round,
                    by,
                });
            }
        }

        let mut rounds = BTreeMap::new();
        for (id, steps) in &counted {
            for step in steps {
                let sum = rounds.entry((id, step.round)).or_insert(step.by);
                if !alive_indexes.contains(&step.operation.0) {
                    *sum = 0;
                }
            }
        }

        let others: Vec<&Operation> = alive.iter().map(|(_, op)| *op).collect();
        let rest = value(&others, None).parse::<i64>();
        if rest.is_err()
            && !others
                .iter()
                .any(|op| matches!(op.change, Change::Once(..)))
        {
            return "-".to_owned();
        }
        (rest.unwrap_or(0) + rounds.values().sum::<i64>()).to_string()
    }
}

/// An increment with an idempotency id. `round` is how often that id had expired and been reused before.
struct Counted<'a> {
    operation: (usize, &'a Operation),
    round: usize,
    by: i64,
}
