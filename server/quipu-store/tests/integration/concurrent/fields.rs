//! Expiries of hash fields, and changes of several fields.

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{Cursor, EventFilter, Store};

use super::{BEGIN, Sites, show};

/// Returns each site's reply to a query.
fn answers(sites: &mut Sites, query: &str) -> [String; 2] {
    [0, 1].map(|site| show(&sites.call(site, query)))
}

/// Sets both clocks to some seconds after the start.
fn advance_to(sites: &mut Sites, seconds: u64) {
    sites.set_time(BEGIN + 1000 * seconds);
}

/// Returns two sites that both know these commands.
fn synced_sites(commands: &str) -> Sites {
    Sites::after_partition(commands, (0, ""), (1, ""), 0)
}

/// Lets the first site remove its expired fields and keys, as if some members had been unreachable from `since` on.
/// With 0, all are reachable. The sites then exchange their changes. Returns the number of fields or of keys,
/// whichever is larger.
fn remove_expired(sites: &mut Sites, since: u64) -> usize {
    let version = sites.stores[0].version();
    let now = sites.stores[0].now();
    let count = sites.stores[0].remove_expired(since, now, &version, 100);
    sites.heal();
    count
}

#[test]
fn concurrent_commands_on_a_field_with_a_ttl_have_the_documented_results() {
    // The second command runs later by the clock: after this many seconds.
    for (one, other, seconds, value, ttl) in [
        (
            "HEXPIRE h 500 FIELDS 1 f",
            "HEXPIRE h 100 FIELDS 1 f",
            1,
            "10",
            "499",
        ),
        (
            "HPERSIST h FIELDS 1 f",
            "HEXPIRE h 100 FIELDS 1 f",
            1,
            "10",
            "-1",
        ),
        ("HSET h f 2", "HEXPIRE h 100 FIELDS 1 f", 1, "2", "-1"),
        ("HSETEX h EX 100 FIELDS 1 f 2", "HSET h f 3", 1, "3", "-1"),
        ("HSET h f 2", "HSETEX h EX 100 FIELDS 1 f 3", 1, "3", "100"),
        (
            "HSETEX h EX 500 FIELDS 1 f 2",
            "HSETEX h EX 100 FIELDS 1 f 3",
            1,
            "3",
            "100",
        ),
        ("HSETEX h EX 100 FIELDS 1 f 2", "HSET h f 2", 0, "2", "-1"),
        ("HINCRBY h f 1", "HEXPIRE h 5 FIELDS 1 f", 1, "11", "5"),
        ("HINCRBY h f 1", "HPERSIST h FIELDS 1 f", 1, "11", "-1"),
        ("HINCRBY h f 1", "HSET h f 2", 1, "3", "-1"),
        ("HINCRBY h f 1", "HDEL h f", 1, "1", "59"),
        ("HINCRBY h f 1", "DEL h", 1, "1", "59"),
        ("HINCRBY h f 1", "FLUSHALL", 1, "1", "59"),
        ("HSETEX h KEEPTTL FIELDS 1 f 2", "HDEL h f", 1, "2", "59"),
        (
            "HSETEX h KEEPTTL FIELDS 1 f 2",
            "HEXPIRE h 500 FIELDS 1 f",
            1,
            "2",
            "500",
        ),
        (
            "HSETEX h KEEPTTL FIELDS 1 f 2",
            "HPERSIST h FIELDS 1 f",
            1,
            "2",
            "-1",
        ),
        ("HEXPIRE h 500 FIELDS 1 f", "HDEL h f", 1, "nothing", "-2"),
        ("HSETEX h FXX FIELDS 1 f 2", "HDEL h f", 1, "nothing", "-2"),
        // The second site sees the field expire.
        ("HEXPIRE h 500 FIELDS 1 f", "", 100, "10", "400"),
        ("HINCRBY h f 1", "", 100, "nothing", "-2"),
        ("HINCRBY h f 1", "HINCRBY h f 5", 100, "5", "-1"),
        (
            "HINCRBY h f 1",
            "HSETEX h KEEPTTL FIELDS 1 f 5",
            100,
            "5",
            "-1",
        ),
    ] {
        for before in [
            "SET k v; HSETEX h EX 60 FIELDS 1 f 10",
            "HINCRBY h f 10; HEXPIRE h 60 FIELDS 1 f",
        ] {
            for (first, second) in [(0, 1), (1, 0)] {
                let mut sites =
                    Sites::after_partition(before, (first, one), (second, other), 1000 * seconds);
                advance_to(&mut sites, seconds);
                let ttl = format!("{{{ttl}}}");
                let case = format!("{before} | {one} || {other}");
                assert_eq!(answers(&mut sites, "HGET h f"), [value, value], "{case}");
                assert_eq!(
                    answers(&mut sites, "HTTL h FIELDS 1 f"),
                    [&*ttl, &*ttl],
                    "{case}"
                );
            }
        }
    }
}

#[test]
fn an_increment_after_an_unknown_expiry_starts_from_zero() {
    let mut sites = Sites::after_partition("SET other 1", (0, ""), (1, ""), 0);
    sites.call_all(0, "HINCRBY h f 100; HEXPIRE h 1 FIELDS 1 f");
    advance_to(&mut sites, 4);
    sites.call(1, "HINCRBY h f 1");

    sites.heal();

    assert_eq!(answers(&mut sites, "HGET h f"), ["1", "1"]);
}

#[test]
fn a_ttl_covers_all_values_that_its_author_had_seen() {
    let mut sites = Sites::after_partition("SET other 1", (0, "HSET h f a"), (1, "HSET h f b"), 0);
    sites.call(0, "HEXPIRE h 5 FIELDS 1 f");
    sites.heal();
    assert_eq!(answers(&mut sites, "HTTL h FIELDS 1 f"), ["{5}", "{5}"]);
}

#[test]
fn no_command_shows_an_expired_field() {
    let mut sites = synced_sites(
        "HSET h goes 1 stays 2; HEXPIRE h 5 FIELDS 1 goes; HSETEX all EX 5 FIELDS 1 a 1",
    );
    advance_to(&mut sites, 5);
    sites.call_all(0, "COPY h copy; EXPIRE all 100");
    sites.heal();

    for (query, answer) in [
        ("HGETALL h", "{2 stays}"),
        ("HGETALL copy", "{2 stays}"),
        ("HLEN h", "1"),
        ("HMGET h goes", "{nothing}"),
        ("HEXISTS h goes", "0"),
        ("HSCAN h 0", "{0 {2 stays}}"),
        ("HRANDFIELD h -2", "{stays stays}"),
        ("KEYS *", "{copy h}"),
        ("DBSIZE", "2"),
        ("TYPE all", "none"),
        ("TTL all", "-2"),
        ("HSETNX h goes 3", "1"),
        ("SADD all x", "1"),
    ] {
        assert_eq!(answers(&mut sites, query), [answer, answer], "{query}");
    }
}

#[test]
fn a_field_appears_again_if_a_wrong_clock_is_set_back() {
    let mut sites = synced_sites("HSETEX h EX 5 FIELDS 1 f 1");
    advance_to(&mut sites, 10);
    sites.stores[0].set_time_back(BEGIN);
    assert_eq!(answers(&mut sites, "DBSIZE"), ["1", "0"]);
    assert_eq!(answers(&mut sites, "HLEN h"), ["1", "0"]);
}

#[test]
fn nothing_is_left_of_expired_fields_or_of_a_ttl_without_a_value() {
    let before = "HSETEX h EX 5 FIELDS 2 a 1 b 2; HINCRBY h a 1; HSETEX i EX 60 FIELDS 1 f 1";
    let mut sites = Sites::after_partition(
        before,
        (0, "HDEL i f"),
        (1, "HPERSIST i FIELDS 1 f; HINCRBY h b 1"),
        0,
    );
    advance_to(&mut sites, 10);
    // The site of the `HPERSIST` has removed its TTL when the `HDEL` arrived.
    assert_eq!(remove_expired(&mut sites, 0), 2);
    assert_eq!(
        sites.stores.each_ref().map(|store| store.keys.stored_len()),
        [0, 0]
    );
}

#[test]
fn a_field_stays_until_all_members_have_passed_its_expiry() {
    let mut sites = synced_sites("HSETEX h EX 60 FIELDS 1 f 1");
    let version = sites.stores[0].version();
    sites.stores[0].set_time(BEGIN + 100_000);
    sites.stores[0].remove_expired(0, BEGIN + 30_000, &version, 100);
    sites.call(1, "HPERSIST h FIELDS 1 f");
    sites.heal();
    assert_eq!(answers(&mut sites, "HGET h f"), ["1", "1"]);
}

#[test]
fn a_flush_of_each_key_removes_expired_fields() {
    let mut sites = synced_sites("HSETEX h EX 60 FIELDS 1 f 1");
    sites.stores[0].recent.allow_flush(false);
    sites.stores[0].set_time(BEGIN + 100_000);
    sites.call(0, "FLUSHALL");
    sites.call(1, "HPERSIST h FIELDS 1 f");
    sites.heal();
    assert_eq!(answers(&mut sites, "EXISTS h"), ["0", "0"]);
}

#[test]
fn only_the_fields_that_an_absent_site_can_know_are_kept_for_it() {
    let mut sites = synced_sites("HSETEX h EX 60 FIELDS 1 old 1");
    advance_to(&mut sites, 30);
    sites.call(0, "HSETEX h EX 5 FIELDS 1 new 1");
    advance_to(&mut sites, 100);
    assert_eq!(
        [BEGIN + 20_000, BEGIN + 20_000, 0].map(|since| remove_expired(&mut sites, since)),
        [1, 0, 1]
    );
}

#[test]
fn a_snapshot_has_the_expiries_and_the_hidden_fields() {
    let mut sites =
        synced_sites("HSET h a 1 b 2 c 3; HEXPIRE h 5 FIELDS 2 a b; HEXPIRE h 60 FIELDS 1 c");
    sites.stores[0].set_time(BEGIN + 10_000);

    let me = ReplicaId::new(NodeName::new("a"), 2);
    let mut restored = Store::restore(me, 3, &sites.stores[0].snapshot_head()).unwrap();
    let mut next = Some(Cursor::default());
    while let Some(from) = next {
        let (chunk, after) = sites.stores[0].snapshot_chunk(from, 1);
        restored.add_chunk(&chunk).unwrap();
        next = after;
    }

    sites.stores[0] = restored;
    assert_eq!(show(&sites.call(0, "HKEYS h")), "{c}");
    sites.call(1, "HEXPIRE h 30 FIELDS 1 a");
    advance_to(&mut sites, 10);
    sites.heal();
    assert_eq!(
        answers(&mut sites, "HTTL h FIELDS 3 a b c"),
        ["{-2 20 50}", "{-2 20 50}"]
    );
}

#[test]
fn each_site_reports_expired_fields_to_its_own_clients() {
    let mut sites = synced_sites("HSETEX h EX 5 FIELDS 2 a 1 b 2; HSETEX h EX 9 FIELDS 1 c 3");
    let store = &mut sites.stores[1];
    store.events.set_filter(EventFilter {
        classes: "hg".into(),
        has_remote_writes: false,
    });
    let changes = store.watches.watch(b"h");

    for (seconds, wanted) in [(4, &[][..]), (5, &["hexpired"]), (9, &["hexpired", "del"])] {
        store.set_time(BEGIN + 1000 * seconds);
        assert_eq!(
            store
                .events
                .take()
                .into_iter()
                .map(|event| event.name)
                .collect::<Vec<_>>(),
            wanted
        );
    }

    assert_eq!(
        (
            store.watches.changes_of(b"h"),
            store.lookups().expired_fields
        ),
        (changes + 2, 3)
    );
}

#[test]
fn one_change_for_several_fields_merges_like_one_for_each() {
    for (before, first, later, values) in [
        (
            "HSET h a 0 b 0",
            "HSET h a 1 b 1",
            "HSET h b 2 c 2",
            "1 2 2",
        ),
        (
            "HSET h a 0 b 0",
            "HSET h a 1 b 1 c 1",
            "HSET h a 2 b 2",
            "2 2 1",
        ),
        (
            "HSET h a 0 b 0",
            "HSET h a 1 b 1",
            "HDEL h a b; HSET h c 2 c 3",
            "1 1 3",
        ),
        (
            "HSET h a 0 b 0 c 0",
            "HSET h a 1 b 1 a 2; HSET h c 1",
            "DEL h",
            "2 1 1",
        ),
        ("", "HSET h a 1 b 1 c 1 a 2", "HINCRBY h b 5", "2 6 1"),
        ("HINCRBY h b 5", "HSET h c 1", "HSET h a 2 b 2", "2 2 1"),
    ] {
        for site in 0..2 {
            let mut sites = Sites::after_partition(before, (site, first), (1 - site, later), 1);
            let shown =
                ["a", "b", "c"].map(|field| answers(&mut sites, &format!("HGET h {field}")));
            for site in 0..2 {
                let shown = shown.each_ref().map(|both| &both[site][..]).join(" ");
                assert_eq!(shown, values, "{first} and {later}");
            }
        }
    }
}
