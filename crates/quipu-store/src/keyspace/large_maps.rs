//! The removal of a large hash or sorted set, without a lookup for each field or member.

use quipu_crdt::ReplicaId;

use super::object::{Env, Object};
use crate::causal::Author;
use crate::collections::LazyFree;
use crate::types::packed_sums::PackedSums;
use crate::types::removed_sum::{Place, RemovedSum};
use crate::types::{AnyPart, Fields, Kind, SortedSet};

impl Object {
    /// Prepares a change that [clears the maps](crate::types::Change::clears_maps). In large ones, it leaves only the
    /// entries with concurrent writes for that change to work on. Returns true if these have moved to other cells.
    pub(super) fn remove_seen(
        &mut self,
        author: &Author<'_>,
        env: Env<'_>,
        lazy_free: &mut LazyFree,
    ) -> bool {
        let mut is_moved = false;
        if let Some(expired) = &mut self.expired {
            is_moved |= expired.content.remove_seen(author, env, lazy_free);
        }
        if let Some(fields) = self.parts.find_mut::<Fields>() {
            is_moved |= fields.remove_seen(author, env.history, env.seed, lazy_free);
        }
        if let Some(set) = self.parts.find_mut::<SortedSet>() {
            is_moved |= set.remove_seen(author, env.history, env.seed, lazy_free);
        }
        is_moved
    }

    /// Applies a [`Change::ClearMaps`](crate::types::Change::ClearMaps).
    pub(super) fn clear_maps(
        &mut self,
        seen: &[(ReplicaId, PackedSums<'_>)],
        author: &Author<'_>,
        env: Env<'_>,
    ) {
        let is_map = |part: &AnyPart| matches!(part.kind(), Kind::Hash | Kind::SortedSet);
        self.change_all_parts(|part| {
            if is_map(part) {
                part.clear(author, &[]);
            }
        });

        self.tidy();
        if !self.all_parts().any(is_map) {
            return;
        }

        for (of, sums) in seen {
            let Some(of) = env.history.find(*of) else {
                continue;
            };

            let until = author.seen_of(of);
            for (place, total) in sums.iter() {
                if self.with_expired().any(|half| half.has_entry(place)) {
                    let sum = RemovedSum {
                        place,
                        until,
                        total,
                    };
                    self.remove_sum(of, &sum, env.seed);
                }
            }
        }
    }

    /// Returns true if a map has anything at a place.
    fn has_entry(&self, place: Place<'_>) -> bool {
        let scalar = match place {
            Place::String => None,
            Place::Field(field) => self.part::<Fields>().and_then(|it| it.scalar(field)),
            Place::Score(member) => self.part::<SortedSet>().and_then(|it| it.scalar(member)),
        };
        scalar.is_some()
    }
}

#[cfg(test)]
mod tests {
    use fastrand::Rng;

    use crate::collections::LARGE;
    use crate::testing::{Cluster, apply, bulk, frames_of, id, pair, pass, restored, say};
    use crate::{Cursor, Reply, Store};

    /// An increment of the entry `?`, a write, a read, and the number of entries.
    const TYPES: [[&str; 4]; 2] = [
        ["HINCRBY k ? 3", "HSET k ? 100", "HGET k ?", "HLEN k"],
        ["ZINCRBY k 3 ?", "ZADD k 100 ?", "ZSCORE k ?", "ZCARD k"],
    ];

    const RACING: [&str; 3] = ["a", "b", "c"];

    fn fill(store: &mut Store, increment: &str, entries: usize) {
        for number in 0..entries {
            say(store, &increment.replace('?', &number.to_string()));
        }
    }

    /// Runs a random history on a key with `entries` that change together, and a few that race. Returns what each
    /// site has read after each step, and at the end what a merge of their snapshots reads.
    fn history(seed: u64, [increment, write, read, _]: [&str; 4], entries: usize) -> Vec<Reply> {
        let mut rng = Rng::with_seed(seed);
        let mut now = 1_000_000;
        let mut cluster = Cluster::of(&["oslo", "paris", "tokyo"], now, ());

        let mut replies = Vec::new();
        let mut read_all = |store: &mut Store| {
            let last = (entries - 1).to_string();
            let names = RACING.into_iter().chain(["0", &last]);
            replies.extend(names.map(|name| say(store, &read.replace('?', name))));
        };

        for step in 0..40 {
            let (at, other) = (rng.usize(..3), rng.usize(..3));
            let name = RACING[rng.usize(..3)];
            now += 50;
            cluster.sites.iter_mut().for_each(|it| it.set_time(now));

            let site = &mut cluster.sites[at];
            match rng.u8(..20) {
                _ if step % 10 == 0 => {
                    fill(site, increment, entries);
                    cluster.heal();
                }
                0..7 => drop(say(site, &increment.replace('?', name))),
                7 => drop(say(site, &write.replace('?', name))),
                8..11 => drop(say(site, "UNLINK k")),
                11 => drop(say(site, "PEXPIRE k 120")),
                12 => drop(cluster.restart(at)),
                13 | 14 => {
                    cluster.heal();
                    let known = cluster.known_by_all();
                    while cluster.sites[at].remove_expired(0, now, &known, 10) == 10 {}
                }
                _ => cluster.pass(other, at, usize::MAX),
            }

            cluster.log(at);
            cluster.sites.iter_mut().for_each(&mut read_all);
        }

        let mut merged = restored(&cluster.sites[0], "copy", 1);
        for site in &cluster.sites[1..] {
            merged.merge(site.snapshot()).unwrap();
        }
        merged.set_time(now);
        read_all(&mut merged);

        cluster.heal();
        cluster.sites.iter_mut().for_each(&mut read_all);
        let dumps: Vec<_> = cluster.sites.iter().map(Store::dump).collect();
        assert!(dumps.iter().all(|dump| *dump == dumps[0]), "seed {seed}");
        replies
    }

    #[test]
    #[ignore = "slow: large data"]
    fn a_large_key_reads_like_a_small_one_after_races_with_its_removal() {
        for seed in 0..12 {
            let commands = TYPES[usize::from(seed % 2 == 1)];
            assert_eq!(
                history(seed, commands, LARGE),
                history(seed, commands, 2),
                "seed {seed}"
            );
        }
    }

    #[test]
    fn a_concurrent_increment_is_all_that_survives_the_removal_of_many_counters() {
        for [increment, _, read, count] in TYPES {
            let [mut paris, mut tokyo] = pair();
            fill(&mut tokyo, increment, LARGE);
            pass(&mut tokyo, &mut paris);

            say(&mut paris, "UNLINK k");
            say(&mut tokyo, &increment.replace('?', "7"));
            let removal = frames_of(&mut paris);
            assert!(removal[0].bytes.len() < 8 * LARGE);

            let mut merged = restored(&tokyo, "copy", 1);
            merged.merge(paris.snapshot()).unwrap();
            pass(&mut tokyo, &mut paris);
            apply(&mut tokyo, &removal);
            for site in [&mut paris, &mut tokyo, &mut merged] {
                assert_eq!(say(site, count), Reply::Integer(1));
                assert_eq!(say(site, &read.replace('?', "7")), bulk("3"));
            }
        }
    }

    #[test]
    fn a_running_snapshot_keeps_the_counter_that_survives_a_removal() {
        for [increment, _, read, _] in TYPES {
            let [mut paris, mut tokyo] = pair();
            fill(&mut tokyo, increment, LARGE);
            pass(&mut tokyo, &mut paris);
            say(&mut paris, "UNLINK k");
            let last = (LARGE - 1).to_string();
            say(&mut tokyo, &increment.replace('?', &last));
            frames_of(&mut tokyo);

            // The removal moves the last entry to a cell that the snapshot has passed.
            let mut copy = Store::restore(id("copy", 1), 7, &tokyo.snapshot_head()).unwrap();
            let (chunk, mut next) = tokyo.snapshot_chunk(Cursor::default(), 1000);
            copy.add_chunk(&chunk).unwrap();
            let removal = frames_of(&mut paris);
            apply(&mut tokyo, &removal);
            while let Some(from) = next {
                let chunk;
                (chunk, next) = tokyo.snapshot_chunk(from, 1000);
                copy.add_chunk(&chunk).unwrap();
            }

            apply(&mut copy, &removal);
            assert_eq!(say(&mut copy, &read.replace('?', &last)), bulk("3"));
        }
    }
}
