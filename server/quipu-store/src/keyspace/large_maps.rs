//! The removal of a large collection, without a look at each field or member.

use std::borrow::Cow;

use quipu_crdt::ReplicaId;

use super::Content;
use super::object::{Env, Object};
use crate::causal::Author;
use crate::collections::{Container, LARGE, LazyFree};
use crate::types::concurrent::ConcurrentWrites;
use crate::types::packed_sums::PackedSums;
use crate::types::removed_sum::{Place, RemovedSum};
use crate::types::{AnyPart, Change, Fields, Kind, Members, Scalar, SortedSet};

/// Returns the concurrent writes to a key with a number of cells, or `None` if they are unknown or not worth finding.
pub(crate) type FindWrites<'a> = &'a dyn Fn(usize) -> Option<ConcurrentWrites>;

impl Object {
    /// Prepares a change that [clears the maps](Change::clears_maps). In large collections, it leaves only the entries
    /// with concurrent writes for that change to work on. Returns true if these may have moved to other cells.
    pub(super) fn take_seen(
        &mut self,
        change: &Change<'_>,
        author: &Author<'_>,
        find_writes: FindWrites<'_>,
        env: Env<'_>,
        lazy_free: &mut LazyFree,
    ) -> bool {
        if !self.all_parts().any(|part| part.is_large()) {
            return false;
        }

        let writes = if author.has_seen_all(env.history) {
            Some(ConcurrentWrites::default())
        } else {
            let cells = self.all_parts().map(|part| part.end());
            find_writes(cells.fold(LARGE, usize::max))
        };
        let writes = writes.as_ref();

        if let Some(writes) = writes.filter(|_| change.removes_key()) {
            self.take_seen_parts(author, writes, env.seed, lazy_free);
        }
        if let Some(expired) = &mut self.expired {
            expired
                .content
                .take_seen_maps(author, writes, env.seed, lazy_free);
        }
        self.take_seen_maps(author, writes, env.seed, lazy_free);
        true
    }

    /// Takes the large parts without concurrent writes, and the members of a large set that have none.
    fn take_seen_parts(
        &mut self,
        author: &Author<'_>,
        writes: &ConcurrentWrites,
        seed: u64,
        lazy_free: &mut LazyFree,
    ) {
        self.parts
            .remove_large(|kind| writes.leave_alone(kind), lazy_free);

        let set = self.parts.find_mut::<Members>();
        if let Some(set) = set.filter(|set| set.is_large()) {
            lazy_free.add(set.take_seen(author, &writes.members, seed));
        }
    }

    /// Takes the fields and scores that the author had seen entirely, if there are many.
    fn take_seen_maps(
        &mut self,
        author: &Author<'_>,
        writes: Option<&ConcurrentWrites>,
        seed: u64,
        lazy_free: &mut LazyFree,
    ) {
        let fields = self.parts.find_mut::<Fields>();
        if let Some(fields) = fields.filter(|it| it.is_large()) {
            lazy_free.add(fields.take_seen(author, writes.map(|it| &it.fields), seed));
        }

        let set = self.parts.find_mut::<SortedSet>();
        if let Some(set) = set.filter(|it| it.is_large()) {
            lazy_free.add(set.take_seen(author, writes.map(|it| &it.scores), seed));
        }
    }

    /// Applies a [`Change::ClearMaps`].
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
                if Content::from(&*self).counters_at(place).next().is_some() {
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
}

impl<'a> Content<'a> {
    /// Returns the counter at a place, and its part that an expiry has set aside.
    pub(crate) fn counters_at(self, place: Place<'_>) -> impl Iterator<Item = Cow<'a, Scalar>> {
        self.with_expired().filter_map(move |half| match place {
            Place::String => half.has_sums().then(|| half.scalar()),
            Place::Field(field) => half.part::<Fields>()?.scalar(field),
            Place::Score(member) => half.part::<SortedSet>()?.scalar(member),
        })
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
    #[ignore = "slow: large data"]
    fn a_removal_of_a_large_collection_keeps_the_concurrent_writes_with_or_without_their_frames() {
        let types = [
            ("SADD k ?", "SCARD k"),
            ("HSET k ? v", "HLEN k"),
            ("HSET k ? v 7 v", "HLEN k"),
            ("HSETEX k EX 1000 FIELDS 1 ? v", "HLEN k"),
            ("HINCRBY k ? 1", "HLEN k"),
            ("ZADD k 1 ?", "ZCARD k"),
            ("ZINCRBY k 1 ?", "ZCARD k"),
            ("RPUSH k ?", "LLEN k"),
            ("XADD k * f ?", "XLEN k"),
        ];
        for (write, count) in types {
            for (racing, recent_bytes) in [(0, usize::MAX), (2, usize::MAX), (2, 0)] {
                let [mut paris, mut tokyo] = pair();
                fill(&mut tokyo, write, 2 * LARGE);
                pass(&mut tokyo, &mut paris);
                tokyo.recent.set_max_bytes(recent_bytes);

                say(&mut paris, "UNLINK k");
                say(&mut tokyo, "INCR other");
                for name in ["7", "new"].into_iter().take(racing) {
                    say(&mut tokyo, &write.replace('?', name));
                }
                let removal = frames_of(&mut paris);
                pass(&mut tokyo, &mut paris);
                apply(&mut tokyo, &removal);

                let expected = Reply::Integer(racing.try_into().unwrap());
                assert_eq!(say(&mut tokyo, count), expected, "{write}");
                assert_eq!(tokyo.dump(), paris.dump(), "{write}");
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
