//! Combines the race counts of all shards. A *race* is a set of concurrent writes at several sites whose merge differs
//! from what one Redis would have done.

use std::collections::BTreeMap;

use quipu_store::{Race, RaceKind};

use crate::server::Shards;

/// Returns one entry for each kind of race and key prefix, with the total count and the latest example of all shards.
pub(crate) fn listed(shards: &Shards) -> Vec<Race> {
    let mut all: BTreeMap<(RaceKind, &str), Race> = BTreeMap::new();
    for race in races(shards) {
        let entry = all
            .entry((race.kind, &race.prefix))
            .or_insert_with(|| Race {
                count: 0,
                ..race.clone()
            });

        let count = entry.count + race.count;
        if race.time > entry.time {
            entry.clone_from(race);
        }
        entry.count = count;
    }
    all.into_values().collect()
}

/// Returns the counts of a kind for the prefixes that an operator has configured, and the count for all other keys.
///
/// Unlike the entries of [`listed`], these never decrease and show no part of a key, so they can be metrics.
pub(super) fn counters(shards: &Shards, kind: RaceKind) -> (BTreeMap<&str, u64>, u64) {
    let mut counts = BTreeMap::new();
    for shard in shards.iter() {
        for (prefix, count) in shard.host.site().races().by_configured_prefix(kind) {
            *counts.entry(prefix).or_default() += count;
        }
    }

    let others = total(shards, kind) - counts.values().sum::<u64>();
    (counts, others)
}

/// Returns the number of races of a kind.
pub(super) fn total(shards: &Shards, kind: RaceKind) -> u64 {
    shards.sum(|shard| shard.host.site().races().total(kind))
}

/// Returns the number of concurrent changes that were not checked for races.
pub(super) fn unchecked(shards: &Shards) -> u64 {
    shards.sum(|shard| shard.host.site().races().unchecked())
}

fn races(shards: &Shards) -> impl Iterator<Item = &Race> {
    shards
        .iter()
        .flat_map(|shard| shard.host.site().races().iter())
}
