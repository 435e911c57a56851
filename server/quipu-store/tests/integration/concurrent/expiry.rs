//! Expiries that pass while two sites are partitioned.

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{Cursor, Database, FORMAT, Frame, Receipt, Replies, Store, Version, execute};

use super::{BEGIN, Sites, show};

/// A step during the partition: the index of a site, the seconds since [`BEGIN`], and the commands.
type At<'a> = (usize, u64, &'a str);

/// Executes the commands `before` at site 0 and replicates them. Then executes the steps `apart` during a partition,
/// heals it, and returns each site's reply to `query`. With `removes`, both sites first remove their expired keys.
fn run(before: &str, apart: &[At<'_>], query: &str, removes: bool) -> [String; 2] {
    let mut sites = Sites::new();
    sites.call_all(0, before);
    sites.heal();

    let mut end = 0;
    for (site, seconds, commands) in apart {
        end = end.max(*seconds);
        sites.stores[*site].set_time(BEGIN + 1000 * seconds);
        sites.call_all(*site, commands);
    }

    sites.set_time(BEGIN + 1000 * end);
    sites.heal();
    if removes {
        remove_expired(&mut sites, 0, BEGIN + 1000 * end);
    }
    [0, 1].map(|site| show(&sites.call(site, query)))
}

/// Lets both sites remove what has expired up to a time, and then exchange their changes.
fn remove_expired(sites: &mut Sites, since: u64, until: u64) {
    let version: Version = sites.stores[0].version();
    for store in &mut sites.stores {
        store.remove_expired(since, until, &version, 100);
    }
    sites.heal();
}

/// Checks that [`run`] returns `answer` at both sites, with either site in either role, with and without removals.
fn check(before: &str, apart: &[At<'_>], query: &str, answer: &str) {
    for removes in [false, true] {
        for sites in [[0, 1], [1, 0]] {
            let apart: Vec<At<'_>> = apart
                .iter()
                .map(|(site, at, line)| (sites[*site], *at, *line))
                .collect();
            let shown = run(before, &apart, query, removes);
            assert_eq!(
                shown,
                [answer, answer],
                "{before} | {apart:?}, removes: {removes}"
            );
        }
    }
}

#[test]
fn values_that_expired_at_both_sites_do_not_reappear() {
    let apart = |old, new| [(1, 1, old), (0, 10, new)];
    check(
        "SADD k x; EXPIRE k 5",
        &apart("SADD k old", "SADD k new"),
        "SMEMBERS k",
        "{new}",
    );
    check(
        "INCR k; EXPIRE k 5",
        &apart("INCRBY k 50", "INCR k"),
        "GET k",
        "1",
    );
    check(
        "HSET k f 1; EXPIRE k 5",
        &apart("HINCRBY k f 50", "HINCRBY k f 2"),
        "HGETALL k",
        "{2 f}",
    );
    for before in [
        "SETBIT k 1 1; EXPIRE k 5",
        "SET k x EX 5",
        "SET k x EX 5; SETBIT k 20 1",
    ] {
        check(before, &apart("", "SETBIT k 3 1"), "BITCOUNT k", "1");
        check(before, &apart("", "SETBIT k 3 1"), "TTL k", "-1");
        check(
            before,
            &[(1, 9, "SETBIT k 6 1"), (0, 10, "SETBIT k 3 1")],
            "BITCOUNT k",
            "2",
        );
    }
    check(
        "PFADD k x; EXPIRE k 5",
        &apart("PFADD k a b c", "PFADD k new"),
        "PFCOUNT k",
        "1",
    );
    check(
        "SET k x; EXPIRE k 5",
        &apart("SET k old KEEPTTL", "SADD k new"),
        "SMEMBERS k",
        "{new}",
    );
    check(
        "SADD k x; EXPIRE k 5",
        &apart("SADD k old", "SET k new"),
        "QUIPU.EXPLAIN k",
        "{types values {new} {string}}",
    );
    check(
        "SADD k x; EXPIRE k 5",
        &apart("SADD k old", "SADD k new; DEL k"),
        "EXISTS k",
        "0",
    );
    check(
        "SADD k x; EXPIRE k 5",
        &apart("SADD k old", "SADD k new; EXPIRE k 60"),
        "SMEMBERS k",
        "{new}",
    );
    check(
        "SADD k x; EXPIRE k 5",
        &apart("SADD k old", "SADD k new; EXPIRE k 60"),
        "TTL k",
        "60",
    );
}

#[test]
fn writes_after_an_expiry_are_kept() {
    // The other site does not know the expiry.
    let apart = |new| [(0, 0, "EXPIRE k 5"), (1, 20, new)];
    check("SADD k x", &apart("SADD k new"), "SMEMBERS k", "{new}");
    check("HSET k f 1", &apart("HSET k g 2"), "HGETALL k", "{2 g}");
    check("SET k x", &apart("SET k new"), "GET k", "new");

    // All increments of a site have the time of its last one. Additions to a `HyperLogLog` keep their own.
    let run = |before, site, new, query| {
        run(
            before,
            &[(1 - site, 0, "EXPIRE k 5"), (site, 20, new)],
            query,
            false,
        )
    };
    assert_eq!(run("INCRBY k 10", 1, "INCR k", "GET k"), ["1", "1"]);
    assert_eq!(run("INCRBY k 10", 0, "INCR k", "GET k"), ["11", "11"]);
    assert_eq!(run("PFADD k x", 1, "PFADD k a b", "PFCOUNT k"), ["2", "2"]);
    assert_eq!(run("PFADD k x", 0, "PFADD k a b", "PFCOUNT k"), ["2", "2"]);

    // The other site's expiry was set before the new value was written, and has passed.
    let apart = [(1, 1, "EXPIRE k 8"), (0, 10, "SADD k new")];
    check("SADD k x; EXPIRE k 5", &apart, "SMEMBERS k", "{new}");
}

#[test]
fn a_write_to_a_key_that_another_site_recreated_after_its_expiry_is_kept() {
    let list = ["RPUSH k old", "RPUSH k a"];
    let stream = ["XADD k 1-1 f old", "XADD k 2-1 f a"];
    for ([old, new], write, query, expected) in [
        (list, "LSET k 0 b", "LRANGE k 0 -1", "{b}"),
        (list, "LINSERT k BEFORE a b", "LRANGE k 0 -1", "{a b}"),
        (stream, "XSETID k 9-9", "XINFO STREAM k", "9-9"),
        (stream, "XGROUP CREATE k g 0", "XPENDING k g - + 9", "{}"),
    ] {
        // The writer's clock is before the expiry, or after it in the same 200 ms, to which write times are rounded.
        for clock in [500, 1100] {
            let mut sites = Sites::new();
            sites.call(0, old);
            sites.call(0, "PEXPIRE k 1050");
            sites.heal();

            sites.stores[0].set_time(BEGIN + 1100);
            sites.stores[1].set_time(BEGIN + clock);
            sites.call(0, new);
            sites.heal();
            sites.call(1, write);
            sites.heal();

            for site in 0..2 {
                let shown = show(&sites.call(site, query));
                assert!(
                    shown.contains(expected),
                    "{write} at {clock}, site {site}: {shown}"
                );
            }
        }
    }
}

#[test]
fn a_timely_extension_keeps_values_although_another_site_recreated_the_key() {
    let apart = |extends, new| [(1, 1, extends), (0, 10, new)];
    check(
        "SADD k x; EXPIRE k 5",
        &apart("EXPIRE k 500", "SADD k new"),
        "SMEMBERS k",
        "{new x}",
    );
    check(
        "SADD k x; EXPIRE k 5",
        &apart("PERSIST k", "SADD k new"),
        "TTL k",
        "-1",
    );
    check(
        "HSET k f 1 g 2; EXPIRE k 5",
        &apart("EXPIRE k 500", "HSET k f 3"),
        "HGETALL k",
        "{2 3 f g}",
    );
    check(
        "INCRBY k 10; EXPIRE k 5",
        &apart("EXPIRE k 500; INCR k", "INCRBY k 5; INCR k"),
        "GET k",
        "17",
    );
    check(
        "SET k x; EXPIRE k 5",
        &apart("PERSIST k", "SADD k new"),
        "GET k",
        "x",
    );
}

#[test]
fn nothing_is_left_of_what_has_expired() {
    let mut sites = Sites::new();
    for line in ["SADD s x", "INCR c", "HSET h f 1", "SET k v", "PFADD p a"] {
        let key = line.split(' ').nth(1).unwrap();
        for line in [line, &format!("EXPIRE {key} 5")] {
            sites.call(0, line);
            sites.call(1, line);
        }
    }
    sites.heal();
    sites.set_time(BEGIN + 10_000);

    // One key is created again, and expires again.
    sites.call(0, "SADD s new");
    sites.heal();
    sites.call(1, "EXPIRE s 5");
    sites.heal();
    remove_expired(&mut sites, 0, BEGIN + 10_000);
    assert_eq!(
        sites.stores.each_ref().map(|store| store.keys.stored_len()),
        [1, 1]
    );
    assert_eq!(show(&sites.call(1, "SMEMBERS s")), "{new}");

    sites.set_time(BEGIN + 20_000);
    remove_expired(&mut sites, 0, BEGIN + 20_000);
    assert_eq!(
        sites.stores.each_ref().map(|store| store.keys.stored_len()),
        [0, 0]
    );
}

#[test]
fn only_expired_keys_that_an_absent_site_knows_are_kept_for_it() {
    let mut sites = Sites::new();
    for line in ["SADD old x", "EXPIRE old 60"] {
        sites.call(0, line);
    }
    sites.heal();

    let version = sites.stores[0].version();
    let store = &mut sites.stores[0];
    store.set_time(BEGIN + 30_000);
    let mut call = |line: &str| {
        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        execute(store, Database::STORED, &args, &mut Replies::default());
    };
    for line in ["SADD new x", "EXPIRE new 5", "SADD old y"] {
        call(line);
    }

    store.set_time(BEGIN + 100_000);
    let known = store.version();
    assert_ne!(known, version);
    store.remove_expired(BEGIN + 20_000, BEGIN + 100_000, &known, 100);
    assert_eq!(store.keys.stored_len(), 1);

    // The other site has extended what it knows.
    sites.stores[1].set_time(BEGIN + 50_000);
    sites.call(1, "EXPIRE old 500");
    sites.stores[1].set_time(BEGIN + 100_000);
    sites.heal();
    assert_eq!(
        [0, 1].map(|site| show(&sites.call(site, "SMEMBERS old"))),
        ["{x}", "{x}"]
    );
}

#[test]
fn a_snapshot_has_the_hidden_values_and_the_times() {
    let mut sites = Sites::new();
    for line in ["SADD k x", "INCRBY k2 7", "EXPIRE k 5", "EXPIRE k2 5"] {
        sites.call(0, line);
    }
    sites.heal();

    sites.stores[0].set_time(BEGIN + 10_000);
    sites.call(0, "SADD k new");
    sites.call(0, "INCR k2");
    let frames: Vec<_> = sites.stores[0].take_frames().collect();

    let me = ReplicaId::new(NodeName::new("a"), 2);
    let mut snapshot = Store::restore(me, 3, &sites.stores[0].snapshot_head()).unwrap();
    let mut next = Some(Cursor::default());
    while let Some(from) = next {
        let (chunk, after) = sites.stores[0].snapshot_chunk(from, 1);
        snapshot.add_chunk(&chunk).unwrap();
        next = after;
    }
    sites.in_flight[1].extend(frames.into_iter().map(|frame| frame.bytes.into_vec()));

    sites.stores[0] = snapshot;
    sites.call(0, "SADD k newer");
    assert_eq!(show(&sites.call(0, "SMEMBERS k")), "{new newer}");

    // The other site's change brings the old values back.
    sites.call(1, "EXPIRE k 500");
    sites.call(1, "PERSIST k2");
    sites.heal();
    assert_eq!(
        [0, 1].map(|site| show(&sites.call(site, "SMEMBERS k"))),
        ["{new newer x}", "{new newer x}"]
    );
    assert_eq!(
        [0, 1].map(|site| show(&sites.call(site, "GET k2"))),
        ["8", "8"]
    );
}

/// Takes a snapshot of a key in which the other site's old values follow newer ones. After `before` chunks, an
/// expiry from that site hides the old values, and after the snapshot a `PERSIST` brings them back. Returns the
/// source and the restored store, or `None` if the snapshot has no more than `before` chunks.
fn snapshot_while_values_move(add: &str, before: usize) -> Option<Sites> {
    let mut sites = Sites::new();
    sites.stores[0].set_time(BEGIN + 10_000);
    for number in 0..200 {
        sites.call(number / 100, &add.replace('#', &format!("{number:0100}")));
    }
    _ = sites.stores[0].take_frames().count();

    let [old, expire, persist] = ["EXISTS k", "EXPIRE k 5", "PERSIST k"].map(|line| {
        sites.call(1, line);
        sites.stores[1].take_frames().collect::<Vec<_>>()
    });
    let receive = |store: &mut Store, frames: &[Frame]| {
        assert!(
            frames
                .iter()
                .all(|frame| store.receive(&frame.bytes) == Ok(Receipt::Applied))
        );
    };

    let source = &mut sites.stores[0];
    let me = ReplicaId::new(NodeName::new("c"), 1);
    receive(source, &old);
    let mut snapshot = Store::restore(me, 3, &source.snapshot_head()).expect("the head is whole");
    let mut next = Some(Cursor::default());
    let mut chunks = 0;
    while let Some(from) = next {
        if chunks == before {
            receive(source, &expire);
        }
        let (chunk, after) = source.snapshot_chunk(from, 5000);
        assert_eq!(snapshot.add_chunk(&chunk), Ok(()));
        next = after;
        chunks += 1;
    }
    if chunks <= before {
        return None;
    }

    receive(source, &persist);
    receive(&mut snapshot, &expire);
    receive(&mut snapshot, &persist);
    sites.stores[1] = snapshot;
    Some(sites)
}

#[test]
#[ignore = "slow: large data"]
fn a_snapshot_misses_nothing_if_values_are_set_aside_between_its_chunks() {
    for (add, count) in [
        ("SADD k #", "SCARD k"),
        ("HSET k # v", "HLEN k"),
        ("ZADD k 1 #", "ZCARD k"),
        ("RPUSH k #", "LLEN k"),
        ("XADD k * field #", "XLEN k"),
    ] {
        let mut runs = 0;
        while let Some(mut sites) = snapshot_while_values_move(add, runs) {
            let counts = [0, 1].map(|site| show(&sites.call(site, count)));
            assert_eq!(counts, ["200", "200"], "{add}, after {runs} chunks");
            runs += 1;
        }
        assert!(runs > 1, "{add}: the key needs several chunks");
    }
}

#[test]
fn a_flush_of_each_key_removes_a_persist_whose_value_is_gone() {
    let mut sites = Sites::new();
    sites.stores[1].recent.allow_flush(false);
    sites.call_all(0, "INCR k; EXPIRE k 5");
    sites.heal();

    // This site would remove its expiry by itself, but it never learns of the removal.
    sites.call(0, "PERSIST k");
    sites.call(1, "DEL k");
    for frame in sites.stores[0].take_frames().collect::<Vec<_>>() {
        sites.stores[1].receive(&frame.bytes).unwrap();
    }
    assert_eq!(sites.stores[1].keys.stored_len(), 1);
    sites.call(1, "FLUSHALL");
    assert_eq!(sites.stores[1].keys.stored_len(), 0);
}

#[test]
fn expired_keys_stay_hidden_if_the_clock_is_set_back_before_a_restart() {
    let [mut first, mut second] = [1, 2]
        .map(|incarnation| Store::new(ReplicaId::new(NodeName::new("paris"), incarnation), 7));
    for (seconds, line) in [(0, "SET k v PX 1000"), (5, "SET other v")] {
        first.set_time(BEGIN + 1000 * seconds);
        let args: Vec<_> = line.split(' ').map(str::as_bytes).collect();
        execute(&mut first, Database::STORED, &args, &mut Replies::default());
        for frame in first.take_frames() {
            second.receive(&frame.bytes).unwrap();
        }
    }
    second.set_time(BEGIN);
    assert!(second.has(b"other") && !second.has(b"k"));
}

#[test]
fn a_call_gives_up_if_too_many_expiries_are_not_known_everywhere() {
    let mut store = Store::new(ReplicaId::new(NodeName::new("a"), 1), 1);
    store.upgrade_format(FORMAT);
    store.set_time(BEGIN);
    let set = |store: &mut Store, key: &str, seconds: &str| {
        let args = ["SET", key, "v", "EX", seconds].map(str::as_bytes);
        execute(store, Database::STORED, &args, &mut Replies::default());
        store.take_frames().for_each(drop);
    };

    set(&mut store, "known", "9");
    let known = store.version();
    for key in 0..100 {
        set(&mut store, &key.to_string(), "5");
    }
    store.set_time(BEGIN + 60_000);

    // The other site has returned, and lacks 100 expiries that are earlier than the known one.
    assert_eq!(store.remove_expired(0, BEGIN + 60_000, &known, 10), 0);
    assert_eq!(store.remove_expired(0, BEGIN + 60_000, &known, 11), 1);
}
