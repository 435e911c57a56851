//! Increments of counters that have ids.

use quipu_store::{Database, Replies, Reply, execute};

use super::{Sites, show};

/// Checks one case: both sites know `before`, execute `one` and `other` concurrently, and then both show `answer`.
fn case(before: &str, one: &str, other: &str, answer: &str) {
    for (first, second) in [(0, 1), (1, 0)] {
        let mut sites = Sites::after_partition(before, (first, one), (second, other), 1);
        for site in 0..2 {
            let shown = show(&sites.call(site, "GET k"));
            assert_eq!(shown, answer, "{before} | {one} || {other}, site {site}");
        }
    }
}

#[test]
fn an_id_counts_once_wherever_it_is_repeated() {
    let once = "QUIPU.INCRBY k 5 ID x";
    case("", once, once, "5");
    case("INCRBY k 10", once, once, "15");
    case(once, once, once, "5");
    case(
        "",
        &format!("{once}; {once}"),
        &format!("{once}; INCR k"),
        "6",
    );
    case("", once, "QUIPU.INCRBY k 7 ID y", "12");
    case("SET k 100", once, "SET k 200; QUIPU.INCRBY k 5 ID x", "205");
    case(
        "",
        "QUIPU.INCRBY k -5 ID x; QUIPU.INCRBY k 1 ID y",
        "QUIPU.INCRBY k 1 ID y; QUIPU.INCRBY k -5 ID x",
        "-4",
    );
}

#[test]
fn a_removal_deletes_the_increment_but_remembers_its_id() {
    let once = "QUIPU.INCRBY k 5 ID x";
    // The increment was in the counter that was removed, and the repetition adds nothing to the next one.
    case(
        "",
        &format!("{once}; DEL k"),
        &format!("{once}; INCR k"),
        "1",
    );
    case(once, "DEL k", &format!("{once}; INCR k"), "1");
    case(once, &format!("DEL k; {once}; INCR k"), "INCR k", "2");
    case("", &format!("{once}; SET k 100"), once, "100");
    // The removal had not seen it.
    case("INCRBY k 10", "DEL k", once, "5");

    let mut sites = Sites::new();
    for (line, sum) in [
        (once, 5),
        ("DEL k", 1),
        (once, 0),
        ("EXISTS k", 0),
        ("INCR k", 1),
        (once, 1),
    ] {
        assert_eq!(sites.call(0, line), Reply::Integer(sum), "{line}");
    }
}

#[test]
fn an_id_belongs_to_one_counter_and_one_number() {
    let mut sites = Sites::new();
    sites.call(0, "SADD set x");
    let mut ask = |line: &str| {
        let mut replies = Replies::default();
        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        execute(&mut sites.stores[0], Database::STORED, &args, &mut replies);
        show(&replies.take()[0])
    };

    for (line, reply) in [
        ("QUIPU.INCRBY k 5 ID x", "5"),
        ("QUIPU.INCRBY other 6 ID x", "6"),
        ("QUIPU.INCRBY k 6 ID x", "ERR this id was counted with 5"),
        ("QUIPU.INCRBY k 5 id x", "5"),
        (
            "QUIPU.INCRBY k 5 AS x",
            "ERR QUIPU.INCRBY is called with key n ID id",
        ),
        (
            "QUIPU.INCRBY k five ID y",
            "ERR value is not an integer or out of range",
        ),
        (
            "QUIPU.INCRBY set 5 ID x",
            "WRONGTYPE Operation against a key holding the wrong kind of value",
        ),
        (
            "QUIPU.INCRBY k 9223372036854775807 ID y",
            "ERR increment or decrement would overflow",
        ),
        ("GET k", "5"),
    ] {
        assert_eq!(ask(line), reply, "{line}");
    }
}

#[test]
fn an_expired_counter_starts_from_zero_but_remembers_its_ids() {
    for removes in [false, true] {
        let mut sites = Sites::new();
        for line in ["QUIPU.INCRBY k 5 ID x", "EXPIRE k 5"] {
            sites.call(0, line);
        }
        sites.heal();
        sites.set_time(super::BEGIN + 10_000);
        if removes {
            let version = sites.stores[0].version();
            sites.stores[0].remove_expired(0, super::BEGIN + 10_000, &version, 100);
            sites.heal();
        }

        for (line, sum) in [
            ("QUIPU.INCRBY k 5 ID x", 0),
            ("QUIPU.INCRBY k 2 ID y", 2),
            ("INCR k", 3),
        ] {
            assert_eq!(
                sites.call(1, line),
                Reply::Integer(sum),
                "{line}, removes: {removes}"
            );
        }
        sites.heal();
        assert_eq!(show(&sites.call(0, "GET k")), "3");
    }
}
