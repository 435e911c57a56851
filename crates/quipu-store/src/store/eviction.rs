//! Removing keys when memory is full.
//!
//! An eviction is a `DEL` by this site: it removes, at all sites, what this one had seen. A site cannot drop
//! a key only for itself, because sites with the same changes have the same content. So one that is full
//! decides for the others as well, and takes care of what they need: sites exchange which keys are read, a
//! key counts as used when a change of another site arrives, and a write that this site had not seen stays.
//!
//! The candidates are found as in Redis. A few random keys are looked at for each eviction, and the best ones
//! so far are remembered. This comes close to the true order, and needs no list of all keys.

use std::fmt;
use std::str::FromStr;

use crate::database::RESERVED;
use crate::keyspace::{Keyspace, Measure, NEVER};
use EvictionOrder::{Expiry, Idle, Random, Rare};

/// Number of candidates that are remembered.
const POOL: usize = 16;

/// Number of random keys that are looked at until one of them can be removed.
const LOOKS: usize = 32;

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

impl FromStr for Policy {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let found = NAMES.iter().find(|(known, _)| name.eq_ignore_ascii_case(known));
        found.map(|(_, policy)| *policy).ok_or_else(|| {
            let names: Vec<_> = NAMES.iter().map(|(name, _)| *name).collect();
            format!("`{name}` is not one of: {}", names.join(", "))
        })
    }
}

impl fmt::Display for Policy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(NAMES.iter().find(|(_, policy)| policy == self).map_or("", |(name, _)| name))
    }
}

/// The settings, and the candidates so far.
pub struct EvictionPool {
    policy: Policy,
    /// Number of keys that are looked at for each one that is removed.
    samples: usize,
    /// The rank and the cell of the next keys to remove, the first of them at the end.
    pool: Vec<(u32, u32)>,
}

impl Default for EvictionPool {
    fn default() -> Self {
        Self { policy: Policy::None, samples: 5, pool: Vec::new() }
    }
}

impl EvictionPool {
    pub(super) fn new(policy: Policy, samples: usize) -> Self {
        Self { policy, samples: samples.max(1), pool: Vec::new() }
    }

    /// Returns the policy, and the number of keys that are looked at for each one that is removed.
    pub const fn policy(&self) -> (Policy, usize) {
        (self.policy, self.samples)
    }

    /// Returns what the keyspace must note about the uses of keys.
    pub(super) const fn measure(&self) -> Measure {
        match self.policy {
            Policy::None => Measure::Nothing,
            Policy::All(Rare) | Policy::Expiring(Rare) => Measure::Count,
            // `OBJECT IDLETIME` shows the times with all other policies.
            _ => Measure::Time,
        }
    }

    /// Returns the cell of the next key to remove, if the policy allows any.
    pub(super) fn choose(&mut self, keys: &Keyspace, rng: &mut fastrand::Rng) -> Option<u32> {
        match self.policy {
            Policy::None => None,
            Policy::Expiring(_) if keys.expiring() == 0 => None,
            Policy::All(Random) | Policy::Expiring(Random) => self.sample(keys, rng),
            Policy::Expiring(Expiry) => keys.next_to_expire(0).find(|cell| self.may_evict(keys, *cell)),
            Policy::All(_) | Policy::Expiring(_) => self.best(keys, rng),
        }
    }

    /// Returns the first candidate after a few further keys were looked at.
    fn best(&mut self, keys: &Keyspace, rng: &mut fastrand::Rng) -> Option<u32> {
        let mut last = None;
        for _ in 0..self.samples {
            let Some(cell) = self.sample(keys, rng) else { break };
            last = Some(cell);
            let rank = keys.rank(cell);
            let pool = &mut self.pool;
            if pool.iter().any(|(_, other)| *other == cell) {
                continue;
            }
            let at = pool.partition_point(|(other, _)| *other > rank);
            pool.insert(at, (rank, cell));
            if pool.len() > POOL {
                pool.remove(0);
            }
        }
        while let Some((rank, cell)) = self.pool.pop() {
            // The key may have been used since, or the cell has another one.
            if keys.rank(cell) <= rank && self.may_evict(keys, cell) {
                return Some(cell);
            }
        }
        // All candidates were used since, and the keys that were looked at are among them.
        last
    }

    /// Returns a random key that may be removed.
    fn sample(&self, keys: &Keyspace, rng: &mut fastrand::Rng) -> Option<u32> {
        let mut rng = rng.fork();
        let table = keys.table();
        let is_dense = matches!(self.policy, Policy::All(_)) || keys.expiring() > table.len() / LOOKS;
        let looks = if is_dense { LOOKS } else { 0 };
        let found =
            (0..looks).filter_map(|_| table.random(&mut rng)).find(|cell| self.may_evict(keys, *cell));
        found.or_else(|| {
            // Few keys have an expiry. A near one is as likely as a distant one, however late the last is.
            let ahead = 1_u64.checked_shl(rng.u32(..40)).map_or(0, |range| rng.u64(..range));
            let next = keys.next_to_expire(ahead).chain(keys.next_to_expire(0));
            next.take(LOOKS).find(|cell| self.may_evict(keys, *cell))
        })
    }

    /// Returns true if clients see the key at a cell, and the policy may remove it. Expired keys go anyway.
    fn may_evict(&self, keys: &Keyspace, cell: u32) -> bool {
        keys.at(cell).is_some_and(|(name, content)| {
            let expiry = content.expiry();
            let is_chosen = expiry != NEVER || matches!(self.policy, Policy::All(_));
            is_chosen && expiry > keys.now() && content.is_alive() && name != RESERVED
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Store;
    use crate::testing::{old_store, say};

    fn store(policy: &str) -> Store {
        let mut store = old_store("s");
        store.set_time(1_000_000);
        store.set_policy(policy.parse().unwrap(), 5);
        store
    }

    /// Writes 1000 keys, half of them with expiries, uses every tenth again, and removes half of all.
    fn evicted(policy: &str) -> Vec<usize> {
        let mut store = store(policy);
        for key in 0..1000 {
            store.set_time(store.now() + 100);
            let expiry = if key % 2 == 0 { format!(" EX {}", 100_000 + key) } else { String::new() };
            say(&mut store, &format!("SET {key} v{expiry}"));
        }
        for _ in 0..100 {
            store.set_time(store.now() + 100);
            (0..1000).step_by(10).for_each(|key| _ = say(&mut store, &format!("GET {key}")));
        }
        let names = (0..500).map_while(|_| store.evict());
        names.map(|name| std::str::from_utf8(&name).unwrap().parse().unwrap()).collect()
    }

    #[test]
    fn each_policy_removes_the_keys_that_its_name_says() {
        for (name, policy) in NAMES {
            let evicted = evicted(name);
            assert_eq!(policy.to_string(), name);
            assert_eq!(evicted.len(), if name == "noeviction" { 0 } else { 500 }, "{name}");
            if name.starts_with("volatile") {
                assert!(evicted.iter().all(|key| key % 2 == 0), "{name}");
            }
            let used = evicted[..evicted.len() * 3 / 5].iter().filter(|key| **key % 10 == 0).count();
            assert!(used <= 3 || !(name.ends_with("lru") || name.ends_with("lfu")), "{name}: {used}");
            assert!(name != "volatile-ttl" || evicted.is_sorted());
            if name == "allkeys-lru" {
                let old = evicted[..300].iter().filter(|key| **key < 600).count();
                assert!(old > 270, "{old}");
            }
        }
    }

    #[test]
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
