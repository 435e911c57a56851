//! Transactions that watch keys.
//!
//! A request carries a digest of each small watched key. For keys of any size, the home also searches the frames that
//! the request's version lacks.

use quipu_store::RaceKind;
use serde_bytes::ByteBuf;

use super::*;
use crate::home::watch::is_digest;

/// Returns two sites with a large hash under `k`, and the transaction of [`update`].
fn with_hash(mut pair: Pair) -> (Pair, Task) {
    (0..200).for_each(|field| _ = pair.call(PARIS, &format!("HSET k {field} v")));
    pair.run_for(200);
    let task = update(&mut pair);
    (pair, task)
}

/// Returns a transaction of tokyo that watches `k` and increments `runs`.
fn update(pair: &mut Pair) -> Task {
    let watched = vec![(ByteBuf::from("k"), pair.sites[TOKYO].watch_digest(b"k"))];
    Task {
        watched: Some(watched),
        ..transaction(&["INCR runs"])
    }
}

#[test]
fn only_small_keys_have_a_digest() {
    let long = "x".repeat(20_000);
    for (line, times) in [
        ("HSET k # v", 200),
        ("SADD k #", 200),
        ("ZADD k 1 #", 200),
        ("RPUSH k #", 200),
        ("XADD k * a #", 200),
        ("SETBIT k #000 1", 200),
        (&format!("APPEND k {}", &long[..10_000]), 2),
        (&format!("HSET k # {}", &long[..10_000]), 2),
    ] {
        let mut pair = Pair::new();
        for number in 0..times {
            assert!(number > 1 || is_digest(&pair.sites[TOKYO].watch_digest(b"k")));
            pair.call(TOKYO, &line.replace('#', &number.to_string()));
        }
        assert!(
            !is_digest(&pair.sites[TOKYO].watch_digest(b"k")),
            "{}",
            &line[..8]
        );
        let task = update(&mut pair);
        assert_eq!(pair.submit_and_wait(task), "[1]");
    }
}

#[test]
fn a_change_at_the_home_that_the_client_has_not_seen_ends_its_transaction() {
    for (line, reply) in [
        ("HSET other 0 w", "[1]"),
        ("INCR other", "[1]"),
        ("HSET k 0 w", "null"),
        ("HINCRBY k n 1", "null"),
        ("DEL k", "null"),
        ("FLUSHALL", "null"),
        ("SWAPDB 0 1", "null"),
    ] {
        let (mut pair, task) = with_hash(Pair::new());
        pair.call(PARIS, line);
        assert_eq!(pair.submit_and_wait(task), reply, "{line}");
    }
}

#[test]
fn of_two_transactions_with_the_same_version_one_runs() {
    let (mut pair, _) = with_hash(Pair::new());
    let task = Task {
        commands: transaction(&["HINCRBY k n 1"]).commands,
        ..update(&mut pair)
    };
    let first = pair.submit(task.clone());
    assert_eq!(
        [
            pair.submit_and_wait(task),
            pair.answer(TOKYO, first).unwrap()
        ],
        ["null", "[1]"]
    );
}

#[test]
fn a_change_that_arrives_before_the_request_leaves_ends_the_transaction() {
    let (mut pair, task) = with_hash(Pair::new());
    let number = pair.submit(task);
    drop(pair.send(TOKYO));
    pair.call(PARIS, "HSET k 0 w");
    pair.run_for(1500);
    assert_eq!(pair.answer(TOKYO, number).as_deref(), Some("null"));
}

#[test]
fn a_key_that_has_expired_at_the_home_has_changed() {
    let (mut pair, _) = with_hash(Pair::new());
    pair.call(PARIS, "PEXPIRE k 50");
    pair.exchange();
    let task = update(&mut pair);
    pair.now.wall += 100;
    assert_eq!(pair.submit_and_wait(task), "null");
}

#[test]
fn a_site_that_becomes_the_home_compares_its_own_keys() {
    for (line, reply) in [("SET other v", "[1]"), ("HSET k 0 w", "null")] {
        let (mut pair, task) = with_hash(Pair::new());
        let number = pair.submit(task);
        pair.call(PARIS, line);
        pair.sites[PARIS].store.set_home(b"", "tokyo", true);
        pair.deliver(PARIS);
        pair.input(TOKYO, Input::Tick);
        assert_eq!(pair.answer(TOKYO, number).as_deref(), Some(reply));
    }
}

#[test]
fn a_request_that_heartbeats_have_overtaken_is_compared_with_its_own_version() {
    for (line, reply) in [("INCR other", "[1]"), ("HSET k 0 w", "null")] {
        let (mut pair, task) = with_hash(Pair::new());
        let number = pair.submit(task);
        let late = pair.send(TOKYO);
        pair.call(PARIS, line);
        for _ in 0..6 {
            pair.call(PARIS, "INCR other");
            pair.run_for(100);
        }
        pair.receive(PARIS, &late);
        pair.deliver(PARIS);
        assert_eq!(pair.answer(TOKYO, number).as_deref(), Some(reply));
    }
}

#[test]
fn a_change_that_was_undone_ends_the_transaction() {
    let large = format!("SET other {}", "x".repeat(300_000));
    for (mode, other, reply) in [
        ("decisions", "INCR other", "null"),
        ("decisions", &large, "null"),
        ("strong", &large, "null"),
    ] {
        let mut pair = Pair::new();
        pair.call(PARIS, &format!("QUIPU.CONSISTENCY k {mode}"));
        pair.run_for(200);
        let task = update(&mut pair);
        for line in [other, "SET k v", "DEL k"] {
            pair.call(PARIS, line);
        }
        assert_eq!(pair.submit_and_wait(task), reply, "{mode}");
    }
}

#[test]
fn a_plain_write_that_a_transaction_has_missed_is_reported() {
    for (line, races) in [("SET k w", 1), ("DEL k", 1), ("INCR other", 0)] {
        let mut pair = Pair::new();
        pair.call(PARIS, "SET k v");
        pair.run_for(200);
        let task = update(&mut pair);
        let number = pair.submit(task);
        let request = pair.send(TOKYO);

        pair.call(TOKYO, line);
        pair.receive(PARIS, &request);
        pair.run_for(200);

        assert_eq!(pair.answer(TOKYO, number).as_deref(), Some("[1]"));
        assert_eq!(
            pair.sites[TOKYO].store.races.found.total(RaceKind::Watch),
            races,
            "{line}"
        );
    }
}
