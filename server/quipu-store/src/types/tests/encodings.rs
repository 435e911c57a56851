//! Small hashes, sets and sorted sets are blocks, and large ones are tables. Windows are series. All must behave the same.

use crate::collections::{MAX_PACKED_BYTES, MAX_PACKED_ENTRIES};
use crate::testing::{apply, bulk, say, store_at};
use crate::types::Fields;
use crate::{Reply, Store};

const SITES: usize = 3;

/// True if the sites are forced to use tables.
struct HasTables(bool);

/// Three sites. The test runs the same steps on two clusters, one of which is forced to use tables.
type Cluster = crate::testing::Cluster<HasTables>;

const START: u64 = 1_000_000;

impl Cluster {
    fn new(has_tables: bool) -> Self {
        Self::of(&["s0", "s1", "s2"], START, HasTables(has_tables))
    }

    fn call(&mut self, site: usize, line: &str) -> Reply {
        let reply = say(&mut self.sites[site], line);
        self.collect_frames(site);
        sorted(reply)
    }

    /// Appends a site's new frames to its log. First converts its blocks to tables, if the cluster uses those.
    fn collect_frames(&mut self, site: usize) {
        if self.model.0 {
            self.sites[site].keys.expand();
        }
        self.log(site);
    }

    /// Delivers the next frame of `from` to `to`. Returns false if there is none, or if its dependencies are missing.
    fn deliver(&mut self, from: usize, to: usize) -> bool {
        let is_applied = self.pass_own(from, to).is_some();
        self.collect_frames(to);
        is_applied
    }

    /// Restarts a site as a new incarnation, by replaying all frames that it had.
    fn replay(&mut self, site: usize, incarnation: u64) {
        let old = &self.sites[site];
        let mut new = store_at(old.id().node.as_str(), incarnation, old.now());
        apply(&mut new, &self.wals[site]);
        new.fold_previous_incarnations(&new.version());
        self.sites[site] = new;
        self.collect_frames(site);
    }
}

/// Sorts arrays recursively. A table puts new entries in place of removed ones, and a block appends them.
fn sorted(reply: Reply) -> Reply {
    let Reply::Array(parts) = reply else {
        return reply;
    };
    Reply::Array(crate::types::sorted(parts.into_iter().map(sorted)))
}

/// Returns a random command for one of a few keys.
fn command(rng: &mut fastrand::Rng) -> String {
    let key = rng.u8(..3);
    let other = rng.u8(..3);
    let part = rng.u8(..5);
    let number = rng.i32(-9..99);
    // A block stores some integers in binary.
    let members = ["m0", "256", "0256", "99", "9223372036854775807"];
    let [member, other_member] = [part, other].map(|at| members[usize::from(at)]);
    match rng.u8(..36) {
        0..=2 => format!("HSET h{key} f{part} {number} g v{number}"),
        3..=5 => format!("HINCRBY h{key} f{part} {number}"),
        6 => format!("HINCRBYFLOAT h{key} f{part} {number}.5"),
        7 => format!("HDEL h{key} f{part} f{other}"),
        8 => format!("HSETNX h{key} f{part} {number}"),
        9 | 10 => format!("SADD s{key} {member} {other_member}"),
        11 | 12 => format!("SREM s{key} {member} {other_member}"),
        13 => format!("SMOVE s{key} s{other} {member}"),
        14 => format!("DEL h{key} s{other} z{other}"),
        15 => format!("SADD h{key} {member}"),
        16 => format!(
            "PEXPIRE {}{key} {}",
            if rng.bool() { "h" } else { "z" },
            100 * number
        ),
        17 => match part {
            0 if key == other => format!("SMEMBERS s{key}"),
            0 => format!("SINTER s{key} s{other}"),
            1 => format!("SDIFF s{key} s{other}"),
            2 => format!("SORT s{key} ALPHA LIMIT 1 2"),
            3 => format!("SSCAN s{key} 0 MATCH *25* COUNT 1000"),
            _ => format!("COPY s{key} s{other} REPLACE"),
        },
        18 => format!("SUNIONSTORE s{key} s{other} s{key}"),
        19 => format!("HGETALL h{key}"),
        20 => format!("HSCAN h{key} 0 MATCH f* COUNT 1000"),
        21 => {
            let many = usize::from(rng.u8(..)) % (MAX_PACKED_ENTRIES + 20);
            let pairs: Vec<_> = (0..=many)
                .map(|field| format!("n{field} {number}"))
                .collect();
            format!(
                "{} h{key} {}",
                if rng.bool() { "HSET" } else { "HMGET" },
                pairs.join(" ")
            )
        }
        22 => {
            let members: Vec<_> = (0..=rng.u8(..100))
                .map(|member| format!("1{member}"))
                .collect();
            format!(
                "{} s{key} {}",
                if rng.bool() { "SADD" } else { "SREM" },
                members.join(" ")
            )
        }
        23 => format!(
            "HSET h{key} f{part} {}",
            "long".repeat(rng.usize(..MAX_PACKED_BYTES / 2))
        ),
        24..=26 => format!("ZADD z{key} {number} {member} {other}.5 {other_member}"),
        27 => format!(
            "ZADD z{key} {} {number} {member}",
            ["NX", "XX", "GT", "LT"][rng.usize(..4)]
        ),
        28..=30 => format!("ZINCRBY z{key} {number} {member}"),
        31 => format!(
            "ZINCRBY z{key} {} {member}",
            ["0.1", "1e300", "inf"][rng.usize(..3)]
        ),
        32 => format!("ZREM z{key} {member} {other_member}"),
        33 => format!("ZRANGE z{key} {} {number} WITHSCORES", number / 3),
        34 => format!("ZUNIONSTORE z{key} 2 z{other} s{other}"),
        _ => {
            let pairs: Vec<_> = (0..=rng.u8(..100))
                .map(|member| format!("{number} 1{member}"))
                .collect();
            format!("ZADD z{key} {}", pairs.join(" "))
        }
    }
}

/// Returns a random command for a hash whose fields are mostly counters named by timestamps.
fn series_command(rng: &mut fastrand::Rng, buckets: u64) -> String {
    let field = 1_700_000_040_000 + 60_000 * rng.u64(..buckets);
    let number = rng.i64(..) >> rng.u32(44..64);
    match rng.u8(..100) {
        0 => {
            ["DEL h", "PEXPIRE h 5000", "PERSIST h", "PEXPIRE h 500000"][rng.usize(..4)].to_owned()
        }
        1 => match rng.u8(..5) {
            0 => format!("HPEXPIRE h 2000 FIELDS 1 {field}"),
            1 => format!("HINCRBYFLOAT h {field} 0.5"),
            2 => format!("HINCRBY h {field} 1000000000000"),
            3 => format!("HINCRBY h {} 1", field + 7),
            _ => format!("HSET h {field} {number}"),
        },
        2..5 => format!("HSET h last {number}"),
        5..15 => format!("HDEL h {field} last"),
        15..20 => [
            "HGETALL h",
            "HLEN h",
            "HSCAN h 0 MATCH *4*",
            "OBJECT ENCODING h",
        ][rng.usize(..4)]
        .to_owned(),
        _ => format!("HINCRBY h {field} {number}"),
    }
}

fn is_series(store: &Store) -> bool {
    store
        .get(b"h")
        .and_then(|hash| hash.part::<Fields>()?.series())
        .is_some()
}

#[test]
#[ignore = "slow: many seeds"]
fn blocks_behave_like_tables() {
    let mut blocks = [0; 3];
    for store in compare_with_tables(150, 80, command) {
        for (all, blocks) in blocks.iter_mut().zip(store.keys.blocks()) {
            *all += blocks;
        }
    }
    assert!(blocks.iter().all(|blocks| *blocks > 100), "{blocks:?}");
}

#[test]
#[ignore = "slow: many seeds"]
fn series_behave_like_tables() {
    for (seeds, steps, buckets) in [(40, 300, 10), (8, 700, 100)] {
        let stores = compare_with_tables(seeds, steps, |rng| series_command(rng, buckets));
        let series = stores.iter().filter(|store| is_series(store)).count();
        assert!(4 * series > stores.len(), "{series} of {}", stores.len());
    }
}

#[test]
fn a_series_keeps_the_order_of_its_fields_and_returns_after_an_overflow() {
    let mut store = store_at("s0", 1, START);
    let mut fields: Vec<_> = (0..=MAX_PACKED_ENTRIES)
        .map(|at| format!("17000000{at:02}000"))
        .collect();
    fastrand::Rng::with_seed(1).shuffle(&mut fields);
    fields[9] = "other".to_owned();

    for (at, field) in fields.iter().enumerate() {
        say(&mut store, &format!("HINCRBY h {field} 1"));
        assert_eq!(is_series(&store), (5..MAX_PACKED_ENTRIES).contains(&at));
    }
    for _ in 0..3 {
        say(&mut store, &format!("HDEL h {}", fields.remove(2)));
        assert!(is_series(&store));
        let names = fields.iter().map(|field| bulk(field)).collect();
        assert_eq!(say(&mut store, "HKEYS h"), Reply::Array(names));
    }

    say(&mut store, &format!("HDEL h {}", fields.join(" ")));
    assert_eq!(store.keys.stored_len(), 0);
}

/// Takes the same random steps in two clusters, one of which has only tables. Returns the stores of the other one.
fn compare_with_tables(
    seeds: u64,
    max_steps: u64,
    command: impl Fn(&mut fastrand::Rng) -> String,
) -> Vec<Store> {
    let mut stores = Vec::new();
    for seed in 0..seeds {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut both = [false, true].map(Cluster::new);
        let mut trace = Vec::new();
        for step in 0..rng.u64(10..max_steps) {
            let site = rng.usize(..SITES);
            let from = (site + rng.usize(1..SITES)) % SITES;
            let results = match rng.u8(..12) {
                0..=3 => {
                    trace.push(format!("s{site} reads s{from}"));
                    both.each_mut()
                        .map(|cluster| Reply::Integer(cluster.deliver(from, site).into()))
                }
                4 if rng.u8(..4) == 0 => {
                    trace.push(format!("s{site} starts again"));
                    both.each_mut().map(|cluster| {
                        cluster.replay(site, step + 2);
                        Reply::Null
                    })
                }
                5 => {
                    let time = both[0].sites[site].now() + rng.u64(..3000);
                    trace.push(format!("s{site}: it is {time}"));
                    both.each_mut().map(|cluster| {
                        cluster.sites[site].set_time(time);
                        cluster.collect_frames(site);
                        Reply::Null
                    })
                }
                _ => {
                    let line = command(&mut rng);
                    trace.push(format!("s{site}: {line}"));
                    both.each_mut().map(|cluster| cluster.call(site, &line))
                }
            };

            let trace = || format!("seed {seed}\n{}", trace.join("\n"));
            assert_eq!(results[0], results[1], "{}", trace());
            let [with_blocks, with_tables] = &both;
            assert_eq!(
                with_blocks.sites[site].dump(),
                with_tables.sites[site].dump(),
                "{}",
                trace()
            );
            let sizes = [with_blocks, with_tables].map(|cluster| {
                cluster.wals[site]
                    .last()
                    .map(|frame| (frame.last, frame.bytes.len()))
            });
            assert_eq!(sizes[0], sizes[1], "{}", trace());
        }

        assert!(
            both[1]
                .sites
                .iter()
                .all(|store| store.keys.blocks() == [0; 3])
        );

        for cluster in &both {
            let (snapshot, _) = super::restored(&cluster.sites[0], rng.usize(1..3000));
            assert_eq!(
                snapshot.dump(),
                cluster.sites[0].dump(),
                "seed {seed}\n{}",
                trace.join("\n")
            );
        }
        stores.append(&mut both[0].sites);
    }
    stores
}
