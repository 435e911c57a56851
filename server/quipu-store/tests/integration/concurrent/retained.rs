//! A write that survives a concurrent removal keeps the TTL that its writer saw.
//!
//! The write's frame repeats that TTL, which is then called *retained*.

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{Cursor, Store, keys_of};

use super::{BEGIN, Sites, show};

/// For each type: the first value, a further write, and the removal of the first value.
const TYPES: [[&str; 3]; 12] = [
    ["INCR k", "INCR k", "GETDEL k"],
    ["SET k 1", "INCRBYFLOAT k 0.5", "GETDEL k"],
    ["INCR k", "QUIPU.INCRBY k 1 ID a", "GETDEL k"],
    ["SET k x", "APPEND k y", "GETDEL k"],
    ["SET k x", "SET k y KEEPTTL", "GETDEL k"],
    ["SETBIT k 1 1", "SETBIT k 9 1", "GETDEL k"],
    ["HSET k f 1", "HINCRBY k f 1", "HDEL k f"],
    ["SADD k x", "SADD k y", "SREM k x"],
    ["ZADD k 1 x", "ZADD k 2 y", "ZPOPMIN k"],
    ["RPUSH k x", "RPUSH k y", "LPOP k"],
    ["XADD k 1 f x", "XADD k 2 f y", "XTRIM k MAXLEN 0"],
    ["PFADD k x", "PFADD k y", "DEL k"],
];

fn answers(sites: &mut Sites, query: &str) -> [String; 2] {
    [0, 1].map(|site| show(&sites.call(site, query)))
}

/// Sets both clocks to some seconds after the start.
fn advance_to(sites: &mut Sites, seconds: u64) {
    sites.set_time(BEGIN + 1000 * seconds);
}

/// Checks the TTL after two concurrent commands on a key that had a TTL of 600 seconds. `first` creates the key,
/// and then `write` and `other` run at different sites.
fn check(first: &str, write: &str, other: &str, ttl: &str) {
    for (one, two) in [(0, 1), (1, 0)] {
        let mut sites = Sites::after_partition(
            &format!("{first}; EXPIRE k 600"),
            (one, write),
            (two, other),
            0,
        );
        assert_eq!(
            answers(&mut sites, "TTL k"),
            [ttl, ttl],
            "{first} | {write} || {other}"
        );
    }
}

#[test]
fn every_write_keeps_its_ttl_against_every_removal() {
    for [first, write, last] in TYPES {
        for removal in [
            "DEL k",
            "UNLINK k",
            "FLUSHALL",
            "FLUSHDB",
            "RENAME k l",
            "MOVE k 1",
            "EXPIRE k 0",
            last,
        ] {
            check(first, write, removal, "600");
        }
        check(first, write, "PERSIST k; DEL k", "600");
    }
    check("SADD k x", "SADD k y", "SREM k x; SADD k z", "600");
    check("SADD k x", "SADD k y", "DEL k; SADD k z", "600");
}

#[test]
fn a_write_keeps_its_ttl_against_an_eviction() {
    let mut sites = Sites::after_partition("INCR k; EXPIRE k 600", (0, ""), (1, ""), 0);
    sites.stores[0].set_policy("allkeys-lru".parse().unwrap(), 5);
    assert!(sites.stores[0].evict().is_some());
    sites.call(1, "INCR k");
    sites.heal();
    assert_eq!(answers(&mut sites, "TTL k"), ["600", "600"]);
}

#[test]
fn a_write_does_not_undo_a_concurrent_change_of_the_ttl() {
    for [first, write, _] in TYPES {
        for (other, ttl) in [
            ("PERSIST k", "-1"),
            ("SET k v", "-1"),
            ("EXPIRE k 10", "10"),
            ("EXPIRE k 900", "900"),
            ("DEL k; SET k v", "-1"),
            ("DEL k; INCR k; EXPIRE k 10", "10"),
        ] {
            check(first, write, other, ttl);
        }
    }
    check("INCR k", "INCR k; PERSIST k", "DEL k", "-1");
    check("INCR k", "SET k 5", "DEL k", "-1");
    check("SADD k x y", "SREM k x", "DEL k; SADD k z", "-1");
}

#[test]
fn a_shorter_ttl_ends_the_earlier_writes_and_leaves_later_ones_their_ttl() {
    let before = "SADD k x; EXPIRE k 600";
    let mut sites = Sites::after_partition(before, (0, "EXPIRE k 10"), (1, "SADD k late"), 20_000);
    advance_to(&mut sites, 20);
    assert_eq!(answers(&mut sites, "TTL k"), ["580", "580"]);
    sites.call(0, "EXPIRE k 900");
    sites.heal();
    assert_eq!(answers(&mut sites, "SMEMBERS k"), ["{late}", "{late}"]);

    let mut sites = Sites::after_partition(before, (0, "EXPIRE k 10"), (1, "SADD k early"), 0);
    advance_to(&mut sites, 20);
    sites.call(0, "SADD k new");
    sites.heal();
    assert_eq!(answers(&mut sites, "SMEMBERS k"), ["{new}", "{new}"]);
    assert_eq!(answers(&mut sites, "TTL k"), ["-1", "-1"]);
}

#[test]
fn a_snapshot_distinguishes_a_retained_ttl_from_one_that_was_set() {
    let mut sites = Sites::after_partition("INCR k; EXPIRE k 600", (0, "INCR k"), (1, ""), 0);
    sites.call(0, "INCR k");
    sites.in_flight[1].extend(
        sites.stores[0]
            .take_frames()
            .map(|frame| frame.bytes.into_vec()),
    );

    let me = ReplicaId::new(NodeName::new("a"), 2);
    let mut restored = Store::restore(me, 3, &sites.stores[0].snapshot_head()).unwrap();
    restored
        .add_chunk(&sites.stores[0].snapshot_chunk(Cursor::default(), 1 << 20).0)
        .unwrap();

    sites.stores[0] = restored;
    sites.call(1, "EXPIRE k 10");
    sites.heal();
    assert_eq!(answers(&mut sites, "TTL k"), ["10", "10"]);
}

#[test]
fn nothing_is_left_after_the_ttl_or_once_the_write_is_removed() {
    let before = "SADD k x; EXPIRE k 600";
    let mut sites = Sites::after_partition(before, (0, "DEL k"), (1, "SADD k y"), 0);
    advance_to(&mut sites, 700);
    let version = sites.stores[0].version();
    sites.stores[0].remove_expired(0, BEGIN + 700_000, &version, 10);
    sites.heal();
    assert_eq!(
        sites.stores.each_ref().map(|store| store.keys.stored_len()),
        [0, 0]
    );

    let sites = Sites::after_partition(before, (0, "DEL k"), (1, "SADD k y; SREM k y"), 0);
    assert_eq!(
        sites.stores.each_ref().map(|store| store.keys.stored_len()),
        [0, 0]
    );
}

#[test]
fn a_frame_repeats_a_ttl_once_and_only_if_it_must() {
    for (is_alone, commands, changes) in [
        (false, "INCR k; INCR plain; INCR k; INCR k", 3),
        (false, "SADD s a; SADD other a; SADD s b", 4),
        (false, "INCR k; EXPIRE k 60", 2),
        (false, "SET k v EX 60", 2),
        (true, "INCR k", 1),
    ] {
        let mut sites = Sites::after_partition(
            "INCR k; EXPIRE k 600; SADD s x; EXPIRE s 600",
            (0, ""),
            (1, ""),
            0,
        );
        if is_alone {
            sites.stores[0].update_stable(&[]);
        }
        sites.call_all(0, commands);
        let count: usize = sites.stores[0]
            .take_frames()
            .map(|frame| keys_of(&frame.bytes).0.len())
            .sum();
        assert_eq!(count, changes, "{commands}");
    }
}
