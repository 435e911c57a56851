//! Removing keys when memory is full.
//!
//! An eviction is a `DEL` by this site: it removes, at all sites, what this site had seen. A site cannot
//! drop a key only for itself, because sites with the same changes have the same content. A site whose memory is full
//! therefore evicts for the others as well. It respects their use of keys in three ways. Sites report to each
//! other which keys are read. A key counts as used when a change of another site arrives. A write that this
//! site had not seen survives the eviction.
//!
//! The candidates are found as in Redis. A few random keys are sampled for each eviction, and the best ones
//! so far are remembered. This comes close to the true order, and needs no list of all keys.
//!
//! `QUIPU.FROM` stores in a key the *position* up to which the events of a *source*, such as a client's outbox, have
//! been counted. Such keys are protected from every policy, because their events would otherwise count again. For the
//! same reason, the ids of increments outlive an evicted counter. If sampling finds only protected keys, a *sweep* goes
//! through the keys in order.

use std::fmt;
use std::str::FromStr;

use crate::database::RESERVED;
use crate::keyspace::{Content, Keyspace, Measure, NEVER};
use crate::types::SourceMarks;
use crate::types::counter::source::is_of_outbox;
use EvictionOrder::{Expiry, Idle, Random, Rare};

/// Number of candidates that are remembered.
const POOL_SIZE: usize = 16;

/// Maximum number of random keys that are tried to find one that may be removed.
const MAX_TRIES: usize = 32;

/// Number of keys that the sweep examines in one step.
const SWEEP_STEP: usize = 256;

/// The keys that may be removed when memory is full. The names are those of Redis's `maxmemory-policy`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Policy {
    /// None: commands that need memory are refused.
    #[default]
    None,
    /// All keys.
    All(EvictionOrder),
    /// Keys with an expiry.
    Expiring(EvictionOrder),
}

/// The order in which keys are removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EvictionOrder {
    /// First the key whose last use was the longest time ago.
    Idle,
    /// First the key that is used least often.
    Rare,
    /// Any order.
    Random,
    /// First the key that expires next.
    Expiry,
}

const NAMES: [(&str, Policy); 8] = [
    ("noeviction", Policy::None),
    ("allkeys-lru", Policy::All(Idle)),
    ("allkeys-lfu", Policy::All(Rare)),
    ("allkeys-random", Policy::All(Random)),
    ("volatile-lru", Policy::Expiring(Idle)),
    ("volatile-lfu", Policy::Expiring(Rare)),
    ("volatile-random", Policy::Expiring(Random)),
    ("volatile-ttl", Policy::Expiring(Expiry)),
];

/// The error for a name that is not a [`Policy`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownPolicy {
    name: String,
}

impl fmt::Display for UnknownPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = NAMES.map(|(name, _)| name).join(", ");
        write!(f, "`{}` is not one of: {names}", self.name)
    }
}

impl std::error::Error for UnknownPolicy {}

impl FromStr for Policy {
    type Err = UnknownPolicy;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        match NAMES
            .iter()
            .find(|(known, _)| name.eq_ignore_ascii_case(known))
        {
            Some((_, policy)) => Ok(*policy),
            None => Err(UnknownPolicy {
                name: name.to_owned(),
            }),
        }
    }
}

impl fmt::Display for Policy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entry = NAMES.iter().find(|(_, policy)| policy == self);
        f.write_str(entry.map_or("", |(name, _)| name))
    }
}

/// The eviction settings, and the best candidates so far.
pub(crate) struct EvictionPool {
    policy: Policy,
    /// Number of keys that are sampled for each one that is removed.
    samples: usize,
    /// The rank and the cell of each eviction candidate, with the best candidate last.
    pool: Vec<(u32, u32)>,
    /// The expiry and the cell of the key that the sweep has examined last. The expiry is 0 under [`Policy::All`].
    swept: Option<(u64, u32)>,
    /// The number of keys that the sweep has examined since the last candidate.
    misses: usize,
}

impl Default for EvictionPool {
    fn default() -> Self {
        Self::new(Policy::None, 5)
    }
}

impl EvictionPool {
    pub(super) fn new(policy: Policy, samples: usize) -> Self {
        Self {
            policy,
            samples: samples.max(1),
            pool: Vec::new(),
            swept: None,
            misses: 0,
        }
    }

    /// Returns the policy, and the number of keys that are sampled for each one that is removed.
    pub(crate) const fn policy(&self) -> (Policy, usize) {
        (self.policy, self.samples)
    }

    /// Returns what the keyspace must record about the uses of keys.
    pub(super) const fn measure(&self) -> Measure {
        match self.policy {
            Policy::None => Measure::Nothing,
            Policy::All(Rare) | Policy::Expiring(Rare) => Measure::Count,
            // `OBJECT IDLETIME` shows the times with all other policies.
            _ => Measure::Time,
        }
    }

    /// Returns true if further attempts may still find a key to evict, although the last attempt found none.
    pub(crate) fn is_searching(&self, keys: &Keyspace) -> bool {
        self.misses < self.sweep_length(keys)
    }

    /// Returns the cell of the next key to remove, if one is found.
    pub(super) fn choose(&mut self, keys: &Keyspace, rng: &mut fastrand::Rng) -> Option<u32> {
        let found = match self.policy {
            Policy::None => return None,
            Policy::Expiring(_) if keys.expiring() == 0 => return None,
            Policy::All(Random) | Policy::Expiring(Random) => self.sample(keys, rng),
            Policy::Expiring(Expiry) => keys
                .next_to_expire(0)
                .take(MAX_TRIES)
                .find(|cell| self.may_evict(keys, *cell)),
            Policy::All(_) | Policy::Expiring(_) => self.best_candidate(keys, rng),
        };

        let cell = found.or_else(|| self.sweep(keys))?;
        self.misses = 0;
        Some(cell)
    }

    /// Chooses the next key to evict, and returns a rank that can be compared between stores. The lowest goes first.
    /// Returns `u64::MAX` while the sweep is still searching, and `None` if nothing can be evicted.
    pub(super) fn next_rank(&mut self, keys: &Keyspace, rng: &mut fastrand::Rng) -> Option<u64> {
        let (Policy::All(order) | Policy::Expiring(order)) = self.policy else {
            return None;
        };
        let Some(cell) = self.choose(keys, rng) else {
            return self.is_searching(keys).then_some(u64::MAX);
        };
        let (name, content) = keys.at(cell)?;
        // `choose` has taken the candidate out of the pool, but the key is not evicted yet.
        if matches!(order, Idle | Rare) && self.pool.len() < POOL_SIZE {
            self.pool.push((keys.eviction_rank(cell), cell));
        }

        Some(match order {
            Idle => keys.now().saturating_sub(keys.idle_millis(name)),
            Rare => keys.frequency(name).into(),
            Expiry => content.expiry(),
            // A store with more keys is chosen more often.
            Random => rng.u64(..) / self.sweep_length(keys).max(1) as u64,
        })
    }

    /// Returns the number of cells that one round of the sweep examines.
    fn sweep_length(&self, keys: &Keyspace) -> usize {
        match self.policy {
            Policy::None => 0,
            Policy::All(_) => keys.end() as usize,
            Policy::Expiring(_) => keys.expiring(),
        }
    }

    /// Examines up to `SWEEP_STEP` further keys in a fixed order, and returns the first that may be removed.
    fn sweep(&mut self, keys: &Keyspace) -> Option<u32> {
        let after = |swept: Option<(u64, u32)>| match self.policy {
            Policy::All(_) => {
                let next = swept.map_or(0, |(_, cell)| cell + 1);
                (next < keys.end()).then_some((0, next))
            }
            _ => keys.expiring_after(swept),
        };

        let mut swept = self.swept;
        let mut positions = (0..SWEEP_STEP.min(self.sweep_length(keys))).filter_map(|_| {
            swept = after(swept).or_else(|| after(None));
            swept
        });
        let found = positions.find(|(_, cell)| self.may_evict(keys, *cell));

        self.swept = swept;
        self.misses = self.misses.saturating_add(SWEEP_STEP);
        found.map(|(_, cell)| cell)
    }

    /// Samples a few more keys, and takes the best candidate out of the pool.
    fn best_candidate(&mut self, keys: &Keyspace, rng: &mut fastrand::Rng) -> Option<u32> {
        let mut last = None;
        for _ in 0..self.samples {
            let Some(cell) = self.sample(keys, rng) else {
                break;
            };
            last = Some(cell);

            let rank = keys.eviction_rank(cell);
            let pool = &mut self.pool;
            if pool.iter().any(|(_, other)| *other == cell) {
                continue;
            }
            let at = pool.partition_point(|(other, _)| *other > rank);
            pool.insert(at, (rank, cell));
            if pool.len() > POOL_SIZE {
                pool.remove(0);
            }
        }

        while let Some((rank, cell)) = self.pool.pop() {
            // The key may have been used since it was sampled, or its cell may now hold another key.
            if keys.eviction_rank(cell) <= rank && self.may_evict(keys, cell) {
                return Some(cell);
            }
        }
        // All candidates were used since, and the keys that were sampled are among them.
        last
    }

    /// Returns a random key that may be removed.
    fn sample(&self, keys: &Keyspace, rng: &mut fastrand::Rng) -> Option<u32> {
        let mut rng = rng.fork();
        let table = keys.table();
        let is_dense =
            matches!(self.policy, Policy::All(_)) || keys.expiring() > table.len() / MAX_TRIES;
        let tries = if is_dense { MAX_TRIES } else { 0 };
        let found = (0..tries)
            .filter_map(|_| table.random(&mut rng))
            .find(|cell| self.may_evict(keys, *cell));

        found.or_else(|| {
            // Few keys have an expiry, so pick from the index of expiries. The distance from now is drawn on a
            // logarithmic scale, so that one very late expiry does not attract all samples.
            let ahead = 1_u64
                .checked_shl(rng.u32(..40))
                .map_or(0, |range| rng.u64(..range));
            let next = keys.next_to_expire(ahead).chain(keys.next_to_expire(0));
            next.take(MAX_TRIES)
                .find(|cell| self.may_evict(keys, *cell))
        })
    }

    /// Returns true if clients see the key at a cell, and the policy may remove it. Expired keys are left to
    /// [`Store::remove_expired`](super::Store::remove_expired).
    fn may_evict(&self, keys: &Keyspace, cell: u32) -> bool {
        keys.at(cell).is_some_and(|(name, content)| {
            let expiry = content.expiry();
            let is_chosen = expiry != NEVER || matches!(self.policy, Policy::All(_));
            let is_protected = || name == RESERVED || is_of_outbox(name) || is_source(content);
            is_chosen && expiry > keys.now() && content.is_alive() && !is_protected()
        })
    }
}

/// Returns true if a key is flagged as holding a position of `QUIPU.FROM`. Older formats have no such flag.
fn is_source(content: Content<'_>) -> bool {
    content
        .object()
        .is_some_and(|object| object.part::<SourceMarks>().is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{bulk, pass, restored, say, say_all, store_at};
    use crate::{Reply, Store};

    fn store(policy: &str) -> Store {
        let mut store = crate::testing::store("s", 1);
        store.set_time(1_000_000);
        store.set_policy(policy.parse().unwrap(), 5);
        store
    }

    /// Writes 1000 keys, half of them with expiries, uses every tenth again, and removes half of all.
    fn evicted(policy: &str) -> Vec<usize> {
        let mut store = store(policy);
        for key in 0..1000 {
            store.set_time(store.now() + 100);
            let expiry = if key % 2 == 0 {
                format!(" EX {}", 100_000 + key)
            } else {
                String::new()
            };
            say(&mut store, &format!("SET {key} v{expiry}"));
        }
        for _ in 0..100 {
            store.set_time(store.now() + 100);
            (0..1000)
                .step_by(10)
                .for_each(|key| _ = say(&mut store, &format!("GET {key}")));
        }
        let names = (0..500).map_while(|_| store.evict());
        names
            .map(|name| std::str::from_utf8(&name).unwrap().parse().unwrap())
            .collect()
    }

    #[test]
    #[ignore = "slow: large data"]
    fn each_policy_removes_the_keys_that_its_name_says() {
        for (name, policy) in NAMES {
            let evicted = evicted(name);
            assert_eq!(policy.to_string(), name);
            assert_eq!(
                evicted.len(),
                if name == "noeviction" { 0 } else { 500 },
                "{name}"
            );
            if name.starts_with("volatile") {
                assert!(evicted.iter().all(|key| key % 2 == 0), "{name}");
            }
            let used = evicted[..evicted.len() * 3 / 5]
                .iter()
                .filter(|key| **key % 10 == 0)
                .count();
            assert!(
                used <= 3 || !(name.ends_with("lru") || name.ends_with("lfu")),
                "{name}: {used}"
            );
            assert!(name != "volatile-ttl" || evicted.is_sorted());
            if name == "allkeys-lru" {
                let old = evicted[..300].iter().filter(|key| **key < 600).count();
                assert!(old > 270, "{old}");
            }
        }
    }

    /// Evicts until the store has no further key to remove, and returns the number of keys.
    fn evict_all(store: &mut Store, policy: Policy) -> usize {
        store.set_policy(policy, 5);
        let mut count = 0;
        loop {
            match store.evict() {
                Some(_) => count += 1,
                None if store.eviction.is_searching(&store.keys) => {}
                None => return count,
            }
        }
    }

    #[test]
    fn no_policy_at_any_site_lets_an_event_count_again() {
        for (name, policy) in &NAMES[1..] {
            let [mut paris, mut tokyo] =
                ["paris", "tokyo"].map(|name| store_at(name, 1, 1_000_000));
            for source in ["topic", "quipu:source:page"] {
                say_all(
                    &mut paris,
                    &format!("QUIPU.FROM {source} 6; QUIPU.FROM {source} 7; EXPIRE {source} 50"),
                );
            }
            say_all(
                &mut paris,
                "QUIPU.INCRBY likes 1 ID a; EXPIRE likes 60; SET cached 7 EX 60",
            );
            pass(&mut paris, &mut tokyo);
            let copy = restored(&paris, "copy", 1);

            for mut store in [paris, tokyo].into_iter().chain([copy]) {
                store.set_time(1_000_000);
                assert_eq!(evict_all(&mut store, *policy), 2, "{name}");
                assert_eq!(say(&mut store, "QUIPU.FROM topic"), bulk("7"), "{name}");
                assert_eq!(
                    say(&mut store, "QUIPU.FROM quipu:source:page 7"),
                    Reply::Null,
                    "{name}"
                );
                assert_eq!(
                    say(&mut store, "QUIPU.INCRBY likes 1 ID a"),
                    Reply::Integer(0),
                    "{name}"
                );
            }
        }
    }

    #[test]
    fn the_mark_of_a_source_goes_with_its_position() {
        for removal in [
            "DEL topic",
            "PEXPIRE topic 1",
            "SET topic text",
            "RENAME topic other",
            "FLUSHALL",
        ] {
            let mut store = store_at("paris", 1, 1_000_000);
            say_all(&mut store, &format!("QUIPU.FROM topic 7; {removal}"));
            store.set_time(1_010_000);
            store.take_frames().for_each(drop);
            store.remove_expired(0, store.now(), &store.version(), 10);
            evict_all(&mut store, Policy::All(Idle));
            assert_eq!(store.keys.stored_len(), 0, "{removal}");
        }
    }

    #[test]
    fn few_keys_are_found_among_many_protected_ones() {
        let mut store = store_at("paris", 1, 1_000_000);
        (0..3000).for_each(|key| _ = say(&mut store, &format!("SET quipu:source:{key} 1 EX 50")));
        for (name, policy) in &NAMES[1..] {
            (0..3).for_each(|key| _ = say(&mut store, &format!("SET {key} v EX 60")));
            assert_eq!(evict_all(&mut store, *policy), 3, "{name}");
        }
    }

    #[test]
    #[ignore = "slow: large data"]
    fn memory_of_removed_keys_counts_as_free() {
        let mut store = store("allkeys-lru");
        (0..40_000).for_each(|key| _ = say(&mut store, &format!("INCR {key}")));
        let spare = store.keys.spare_memory();
        (0..20_000).for_each(|_| _ = store.evict());
        assert!(store.keys.spare_memory() >= spare + 20_000 * 38);
    }

    #[test]
    fn a_key_is_found_also_if_all_candidates_were_used() {
        let mut store = store("allkeys-lru");
        for round in 0..500 {
            store.set_time(store.now() + 10_000);
            (0..5).for_each(|key| _ = say(&mut store, &format!("SET {key} v")));
            assert!(store.evict().is_some(), "round {round}");
        }
    }
}
