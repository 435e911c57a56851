//! Compact keys must behave like objects. Two pairs of sites take the same random steps, and one of them turns all keys
//! into objects before each step.

use fastrand::Rng;

use crate::Store;
use crate::testing::{Cluster, frames_of, pass, restored, say, say_all, store_at};

const START: u64 = 1_000_000;

/// The commands of each type. `#` is a random number, and `LONG` a long value.
const TYPES: [&str; 9] = [
    "INCRBYFLOAT k 0.#; INCRBYFLOAT k 0.5; INCRBYFLOAT k -#e-14; INCR k; INCRBY k #000000000000; GET k; QUIPU.EXPLAIN k",
    "SET k 1.5 NX PX #; SET k 0.# KEEPTTL; INCRBYFLOAT k 0.#; INCRBYFLOAT k #; INCRBYFLOAT k 0.5; GET k; APPEND k 1; SETBIT k 7 1",
    "INCR k; INCR k; INCRBY k #; DECR k; GET k",
    "SET k 0 NX PX #; SET k # KEEPTTL; SET k 9223372036854775500 NX; INCR k; INCRBY k #; DECR k; DECR k; GET k; APPEND k 1",
    "SET k #; SET k LONG; SET k v PX #; SET k v NX PX #; SET k v XX; SET k w KEEPTTL; GET k; APPEND k x; SETBIT k 9 1",
    "HINCRBY k a 1; HSET k b #; HDEL k a b; HGET k a; HPEXPIRE k # FIELDS 1 a",
    "SADD k a; SADD k b c; SREM k a b c; SCARD k",
    "ZINCRBY k 1 a; ZADD k # b; ZREM k a b; ZSCORE k a",
    "RPUSH k #; LPOP k; LSET k 0 x; LRANGE k 0 -1",
];

const GENERIC: &str =
    "PEXPIRE k #; PEXPIRE k #; PEXPIRE k #0; PERSIST k; DEL k; PTTL k; DBSIZE; SET k 1";

/// Marks the cluster of these tests.
struct Compact;

type TwoSites = Cluster<Compact>;

impl TwoSites {
    fn new() -> Self {
        let mut cluster = Self::of(&["paris", "tokyo"], START, Compact);
        cluster
            .sites
            .iter_mut()
            .for_each(|store| store.expect_others(true));
        cluster
    }

    /// Takes a random step at one site, and describes its result.
    fn step(&mut self, commands: &[&str], rng: &mut Rng) -> String {
        let site = rng.usize(..2);
        let store = &mut self.sites[site];
        let mut result = String::new();
        match rng.u8(..16) {
            0..2 => store.set_time(store.now() + rng.u64(..300)),
            2..5 => self.log(site),
            5..9 => self.pass(1 - site, site, 1),
            9 => {
                let absent_since = if rng.bool() { 0 } else { START + 200 };
                store.remove_expired(absent_since, store.now(), &store.version(), 10);
            }
            _ => {
                let line = commands[rng.usize(..commands.len())]
                    .replace('#', &rng.u32(1..700).to_string())
                    .replace("LONG", &"v".repeat(300));
                result = format!("{line}: {:?}", say(store, &line));
            }
        }

        let store = &self.sites[site];
        let counts = (
            store.last_number(),
            store.keys_in(0),
            store.keys.first_expiry(),
        );
        format!("{result} {counts:?} {:?}", store.dump())
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn compact_keys_have_the_replies_states_and_snapshots_of_objects() {
    let mut compact_with_ttl = [0; TYPES.len()];
    for seed in 0..1000 {
        let mut rng = Rng::with_seed(seed);
        let kind = rng.usize(..TYPES.len());
        let lines = [TYPES[kind], TYPES[kind], GENERIC].join("; ");
        let commands: Vec<_> = lines.split("; ").collect();
        let [mut compact, mut objects] = [TwoSites::new(), TwoSites::new()];
        for step in 0..80 {
            for store in &mut objects.sites {
                store.keys.expand_to_objects();
            }
            let expected = objects.step(&commands, &mut rng.clone());
            assert_eq!(
                compact.step(&commands, &mut rng),
                expected,
                "seed {seed}, step {step}"
            );

            let keys = &compact.sites[0].keys;
            compact_with_ttl[kind] +=
                usize::from(keys.expiring() > 0 && keys.object(b"k").is_none());
        }

        for (compact, objects) in compact.sites.iter_mut().zip(&mut objects.sites) {
            assert_eq!(frames_of(compact).len(), frames_of(objects).len());
            objects.keys.expand_to_objects();
            let [copy, expected] =
                [compact, objects].map(|store| restored(store, "copy", 1).dump());
            assert_eq!(copy, expected, "seed {seed}");
        }
    }
    assert!(
        compact_with_ttl.iter().all(|steps| *steps > 300),
        "{compact_with_ttl:?}"
    );
}

#[test]
fn a_key_becomes_compact_again_once_its_concurrent_and_expired_parts_are_gone() {
    for write in [
        "INCR k",
        "INCRBYFLOAT k 0.3",
        "HINCRBY k a 1",
        "SADD k a",
        "SET k v KEEPTTL",
        "SET k 5 KEEPTTL; INCR k",
    ] {
        let [mut paris, mut tokyo] = ["paris", "tokyo"].map(|name| store_at(name, 1, START));
        let is_compact = |store: &Store| store.has(b"k") && store.keys.object(b"k").is_none();
        for site in [&mut paris, &mut tokyo] {
            say_all(site, &format!("{write}; PEXPIRE k 500"));
        }
        pass(&mut tokyo, &mut paris);
        assert!(!is_compact(&paris), "{write}");

        say_all(&mut paris, &format!("{write}; PEXPIRE k 500"));
        assert!(is_compact(&paris), "{write}");

        paris.set_time(START + 600);
        say_all(&mut paris, &format!("{write}; PEXPIRE k 9000"));
        frames_of(&mut paris);
        assert!(!is_compact(&paris), "{write}");

        paris.set_time(START + 1000);
        paris.remove_expired(0, paris.now(), &paris.version(), 10);
        frames_of(&mut paris);
        assert!(is_compact(&paris), "{write}");
        assert!(is_compact(&restored(&paris, "copy", 1)), "{write}");
    }
}
