//! Tests of the pairs of concurrent commands that are races, and of those that are not.
//!
//! An *update* is a write that needs an existing value: `SET XX` or `HSETEX FXX`.

use super::RaceKind::{
    self, Add, Count, Delete, Expiry, Increment, Overwrite, Push, Remove, Revive, Swap,
};
use crate::Store;
use crate::collections::LARGE;
use crate::testing::{apply, frames_of, pair, pass, restored, say, say_all, store, store_at};

/// The commands that both sites know, the concurrent commands of each site, and the race that both find.
const RACES: &[(&str, &str, &str, RaceKind)] = &[
    ("", "SADD k a", "SADD k b a", Add),
    ("SADD k a; SREM k a", "SADD k a", "SADD k a", Add),
    ("", "ZADD k 1 a", "ZADD k NX 2 a", Add),
    ("", "HSET k a 1", "HSET k a 1", Add),
    ("", "HSETNX k a 1", "HSETNX k a 2", Add),
    ("", "SET k 1 NX", "SETNX k 1", Add),
    ("", "SETBIT k 9 1", "SETBIT k 9 1", Add),
    ("SADD k a b", "SREM k a", "SMOVE k other a", Remove),
    ("ZADD k 1 a", "ZREM k a", "ZPOPMIN k", Remove),
    ("HSET k a 1", "HDEL k a", "HDEL k a", Remove),
    ("RPUSH k a b", "LREM k 1 a", "LPOP k", Remove),
    ("SET k 1", "DEL k", "GETDEL k", Delete),
    ("SET k 0", "GETSET k 1", "SET k 1 GET", Swap),
    ("", "INCR k", "INCRBY k 5", Increment),
    ("SET k 1 EX 100", "INCR k", "INCRBYFLOAT k .5", Increment),
    ("", "HINCRBY k a 1", "HINCRBY k a 1", Increment),
    // Only the written field is examined, and not the one that looks like the share of a stock.
    (
        "HINCRBY k s:0000000000000001 1",
        "HINCRBY k a 1",
        "HINCRBY k a 1",
        Increment,
    ),
    (
        "HINCRBY k s:0000000000000001 1; HSET k a 0",
        "HSET k a 1",
        "HSET k a 2",
        Overwrite,
    ),
    ("", "ZINCRBY k 1 a", "ZINCRBY k 1 a", Increment),
    ("", "RPUSH k a", "LPUSH k b", Push),
    ("SET k 0", "SET k 1", "SET k 2 EX 100", Overwrite),
    ("SET k 0", "APPEND k 1", "APPEND k 2", Push),
    (
        "",
        "BITFIELD k INCRBY u4 0 1",
        "BITFIELD k INCRBY u4 0 1",
        Increment,
    ),
    ("", "SETRANGE k 0 ab", "SETRANGE k 1 c", Overwrite),
    ("HSET k a 0", "HSET k a 1", "HSET k a 2", Overwrite),
    ("HSET k a 0", "HSET k b 1 a 1", "HSET k c 2 a 2", Overwrite),
    ("ZADD k 0 a", "ZADD k 1 a", "ZADD k 2 a", Overwrite),
    (
        "",
        "ZADD k 1 a; ZCOUNT k -inf +inf",
        "ZADD k 2 b; ZCARD k",
        Count,
    ),
    (
        "",
        "RPUSH k a; EXPIRE k 100; LLEN k",
        "RPUSH k b; LLEN k",
        Count,
    ),
    ("", "SADD k a; SCARD k", "SADD k b; SCARD k", Count),
    ("", "ZCARD k; ZADD k 1 a", "ZCARD k; ZADD k 2 b", Count),
    ("", "HSET k a 1; HLEN k", "HSET k b 1; HLEN k", Count),
    (
        "SADD k a b",
        "SREM k a; SCARD k",
        "SREM k b; SCARD k",
        Count,
    ),
];

/// Concurrent commands whose replies one Redis could have given.
const NO_RACES: &[(&str, &str, &str)] = &[
    ("", "SADD k a", "SADD k b"),
    ("", "SADD k a", "SADD other a"),
    ("SADD k a", "SADD k a", "SADD k a"),
    ("SADD k a", "SREM k a; SADD k a", "SADD k a"),
    ("SADD k a", "DEL k; SADD k a", "SADD k a"),
    ("SADD k a b", "SREM k a", "SREM k b"),
    ("SADD k a b", "SCARD k; SREM k a", "SREM k b"),
    ("ZADD k 1 b", "ZADD k 1 a; ZCARD k", "ZADD k 2 b"),
    ("ZADD k 0 a", "ZADD k GT 1 a", "ZADD k GT 2 a"),
    (
        "ZADD k 0 a",
        "ZREMRANGEBYSCORE k 0 1",
        "ZREMRANGEBYSCORE k 0 1",
    ),
    ("", "HSET k a 1", "HSET k b 2"),
    ("", "HINCRBY k a 1", "HINCRBY k b 1"),
    ("", "SET k 1", "SET k 1"),
    ("", "BITFIELD k SET u4 0 1", "BITFIELD k SET u4 4 1"),
    ("", "DEL k; INCR a", "DEL k; INCR b"),
    ("INCR k", "INCR other", "INCR k"),
    ("SET k 0", "SET other 1", "SET k 2"),
    ("RPUSH k a", "LPOP k", "RPUSH k b"),
    ("RPUSH k a b", "LTRIM k 1 1", "LTRIM k 1 1"),
    ("RPUSH k a b", "LREM k 1 a", "LREM k 1 b"),
];

/// Runs commands at two sites before each receives the other's frames.
fn race(before: &str, one: &str, other: &str) -> [Store; 2] {
    let [mut paris, mut tokyo] = pair();
    say_all(&mut paris, before);
    pass(&mut paris, &mut tokyo);
    say_all(&mut paris, one);
    say_all(&mut tokyo, other);
    exchange(&mut paris, &mut tokyo);
    [paris, tokyo]
}

fn exchange(one: &mut Store, other: &mut Store) {
    let frames = frames_of(other);
    pass(one, other);
    apply(one, &frames);
}

/// Returns the kind, the prefix and the count of each race that a store lists.
fn found(store: &Store) -> Vec<(RaceKind, &str, u64)> {
    store
        .races
        .found
        .iter()
        .map(|race| (race.kind, race.prefix.as_str(), race.count))
        .collect()
}

#[test]
fn both_sites_find_contradicting_replies() {
    for &(before, one, other, kind) in RACES {
        for site in race(before, one, other) {
            assert_eq!(found(&site), [(kind, "k", 1)], "{one} and {other}");
        }
    }
}

#[test]
fn the_deleting_site_finds_an_increment_of_the_old_value() {
    for (before, one, other, kind) in [
        ("HSET k a 2", "DEL k", "HINCRBY k a -1", Revive),
        ("HSET k a 2", "HDEL k a", "HINCRBY k a -1", Revive),
        ("SET k 2", "DEL k", "DECR k", Revive),
        ("SET k 2", "DEL k", "INCR k", Delete),
    ] {
        assert_eq!(
            found(&race(before, one, other)[0]),
            [(kind, "k", 1)],
            "{one} and {other}"
        );
    }
}

#[test]
fn two_resets_of_many_counters_are_not_harmless() {
    let adds: Vec<_> = (0..LARGE).map(|at| format!("HINCRBY k {at} 1")).collect();
    let sites = race(&adds.join("; "), "DEL k", "DEL k");
    let kinds: Vec<_> = sites.iter().flat_map(found).map(|race| race.0).collect();
    assert!(kinds.contains(&Remove), "{kinds:?}");
}

#[test]
fn two_resets_of_a_counter_are_not_harmless() {
    for add in ["INCR k", "HINCRBYFLOAT k acme 1.5"] {
        for reset in ["DEL k".to_owned(), format!("{add}; DEL k")] {
            let sites = race(add, &reset, &reset);
            let kinds: Vec<_> = sites.iter().flat_map(found).map(|race| race.0).collect();
            assert!(kinds.contains(&Remove), "{add}; {reset}: {kinds:?}");
        }
    }
}

#[test]
fn an_update_that_survives_a_removal_is_a_race() {
    for (before, one, other) in [
        ("SET k 1", "DEL k", "SET k 2 XX; INCR k"),
        (
            "HSET k a 1",
            "HDEL k a",
            "HSETEX k FXX FIELDS 1 a 2; HINCRBY k a 1",
        ),
    ] {
        assert_eq!(
            found(&race(before, one, other)[1]),
            [(Revive, "k", 1)],
            "{one} and {other}"
        );
    }
}

#[test]
fn an_update_from_before_a_restart_is_a_race() {
    for (before, update, removal, is_race) in [
        ("SET k 1", "SET k 2 XX", "DEL k", true),
        ("SET k 1 EX 600", "SET k 2 XX EX 600", "FLUSHALL", true),
        ("HSET k a 1", "HSETEX k FXX FIELDS 1 a 2", "HDEL k a", true),
        (
            "HSET k a 1",
            "HSETEX k FXX EX 600 FIELDS 1 a 2",
            "DEL k",
            true,
        ),
        (
            "HSET k a 1 b 1",
            "HSETEX k FXX FIELDS 1 a 2",
            "HDEL k b",
            false,
        ),
        ("SET k 1; SET other 1", "SET other 2 XX", "DEL k", false),
        ("SET k 1", "INCR k", "DEL k", false),
    ] {
        let [mut paris, mut tokyo] = pair();
        say_all(&mut paris, before);
        let mut wal = frames_of(&mut paris);
        apply(&mut tokyo, &wal);
        say(&mut tokyo, update);
        wal.extend(frames_of(&mut tokyo));
        say(&mut paris, removal);
        let late = frames_of(&mut paris);

        let mut restarted = store("tokyo", 2);
        apply(&mut restarted, &wal);
        restarted.races.mark_recovered();
        apply(&mut restarted, &late);
        assert_eq!(
            found(&restarted).len(),
            usize::from(is_race),
            "{update} and {removal}"
        );
        assert!(
            found(&restarted)
                .iter()
                .all(|race| *race == (Revive, "k", 1))
        );

        // The next start replays the removal.
        let mut restarted = store("tokyo", 3);
        apply(&mut restarted, &[wal, late].concat());
        assert_eq!(found(&restarted), []);
    }
}

#[test]
fn a_site_finds_a_ttl_that_arrives_after_its_own_write() {
    const START: u64 = 1_000_000;

    // Tokyo runs `before`, which both sites know, and `write` after some milliseconds.
    for (before, ttl, after, write, is_race) in [
        // The sum has increments from before and after the expiry.
        ("INCRBY k 10", "PEXPIRE k 1000", 5000, "INCR k", true),
        (
            "HINCRBY k a 10",
            "HPEXPIRE k 1000 FIELDS 1 a",
            5000,
            "HINCRBY k a 1",
            true,
        ),
        // The rounded time of the write lies before the expiry.
        ("SADD k a", "PEXPIRE k 1050", 1100, "SADD k b", true),
        (
            "HSET k a 1",
            "HPEXPIRE k 1050 FIELDS 1 a",
            1100,
            "HSET k a 2",
            true,
        ),
        // The expired content returns.
        (
            "SADD k a; PEXPIRE k 1000",
            "PERSIST k",
            5000,
            "SADD k b",
            true,
        ),
        (
            "HSETEX k PX 1000 FIELDS 1 a 1",
            "HPERSIST k FIELDS 1 a",
            5000,
            "HINCRBY k a 1",
            true,
        ),
        ("SADD k a", "PEXPIRE k 1050", 5000, "SADD k b", false),
        ("SET k 10", "PEXPIRE k 1050", 5000, "INCR k", false),
        ("INCRBY k 10", "PEXPIRE k 9000", 5000, "INCR k", false),
    ] {
        let [mut paris, mut tokyo] = ["paris", "tokyo"].map(|name| store_at(name, 1, START));
        say_all(&mut tokyo, before);
        pass(&mut tokyo, &mut paris);
        say(&mut paris, ttl);
        tokyo.set_time(START + after);
        say(&mut tokyo, write);

        pass(&mut paris, &mut tokyo);

        assert_eq!(
            found(&tokyo),
            [(Expiry, "k", 1)][..usize::from(is_race)],
            "{ttl} and {write}"
        );
    }
}

/// A store *forgets* the write times of old changes when it removes expired keys. It then cannot tell which of these
/// changes a late TTL hides.
#[test]
fn a_ttl_among_forgotten_times_is_a_race_and_sites_agree_once_it_is_collected() {
    const START: u64 = 1_000_000;

    for (write, ttl, read) in [
        ("SADD k #", "EXPIRE k 10", "SCARD k"),
        ("HINCRBY k a #", "HEXPIRE k 10 FIELDS 1 a", "HGET k a"),
    ] {
        let [mut paris, mut tokyo, mut lima] =
            ["paris", "tokyo", "lima"].map(|name| store_at(name, 1, START));
        say(&mut lima, &write.replace('#', "1"));
        let first = frames_of(&mut lima);
        for site in [&mut paris, &mut tokyo] {
            apply(site, &first);
        }
        say(&mut lima, ttl);
        let late = frames_of(&mut lima);

        // Only Paris forgets that it has written before the expiry time.
        for (seconds, line) in [
            (5, &*write.replace('#', "2")),
            (20, "SET other 1"),
            (3600, "SET other 2"),
        ] {
            for site in [&mut paris, &mut tokyo] {
                site.set_time(START + 1000 * seconds);
            }
            say(&mut paris, line);
            pass(&mut paris, &mut tokyo);
        }
        paris.remove_expired(0, paris.now(), &paris.version(), 10);
        for site in [&mut paris, &mut tokyo] {
            apply(site, &late);
        }
        assert!(
            found(&paris).iter().any(|(kind, ..)| *kind == Expiry),
            "{ttl}"
        );

        for site in [&mut paris, &mut tokyo] {
            site.remove_expired(0, site.now(), &site.version(), 10);
        }
        exchange(&mut paris, &mut tokyo);
        assert_eq!(say(&mut paris, read), say(&mut tokyo, read), "{ttl}");
    }
}

#[test]
fn concurrent_commands_with_consistent_replies_are_not_a_race() {
    for &(before, one, other) in NO_RACES {
        for site in race(before, one, other) {
            assert_eq!(found(&site), [], "{one} and {other}");
        }
    }
}

#[test]
fn a_race_has_its_latest_example() {
    let [paris, _] = race(
        "",
        "SADD job:1 a; SADD job:2 b",
        "SADD job:1 a; SADD job:2 b",
    );
    let race = paris.races.found.iter().next().unwrap();
    assert_eq!(
        (race.count, &race.key[..], &race.member[..]),
        (2, &b"job:2"[..], &b"b"[..])
    );
    assert_eq!(
        (race.prefix.as_str(), race.site.as_str()),
        ("job:", "tokyo")
    );
}

#[test]
fn a_count_by_another_client_is_not_a_promise() {
    let [mut paris, mut tokyo] = pair();
    for site in [&mut paris, &mut tokyo] {
        site.races.set_client(1);
        say(site, "RPUSH k a");
        site.races.set_client(2);
        say(site, "LLEN k");
    }
    exchange(&mut paris, &mut tokyo);
    assert_eq!(found(&paris), [(Push, "k", 1)]);
}

#[test]
fn a_plain_write_beside_a_decision_of_the_home_is_not_a_second_lock() {
    let [mut paris, mut tokyo] = pair();
    paris.set_home(b"", "paris", false);
    pass(&mut paris, &mut tokyo);
    say(&mut paris, "SET k 1 NX");
    say(&mut tokyo, "SET k 2");
    exchange(&mut paris, &mut tokyo);
    assert_eq!(found(&paris), [(Overwrite, "k", 1)]);
}

/// All sites take turns on the same keys, and are always concurrent on keys of their own.
#[test]
#[ignore = "slow: many seeds"]
fn writes_in_causal_order_are_never_a_race() {
    let commands: Vec<&str> = RACES
        .iter()
        .flat_map(|race| [race.1, race.2, "DEL k"])
        .collect();
    for seed in 0..10 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut sites = ["paris", "tokyo", "oslo"].map(|name| store(name, seed));
        for _ in 0..200 {
            say_all(
                &mut sites[rng.usize(..3)],
                commands[rng.usize(..commands.len())],
            );
            let frames = sites.each_mut().map(|site| {
                let own = commands[rng.usize(..commands.len())].replace("other", "k");
                say_all(site, &own.replace(" k", &format!(" {}", site.id().node)));
                frames_of(site)
            });
            for (from, to) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
                apply(&mut sites[to], &frames[from]);
            }
        }
        for site in &sites {
            assert_eq!(
                (found(site), site.races.found.unchecked()),
                (vec![], 0),
                "seed {seed}"
            );
        }
    }
}

#[test]
fn a_restarted_site_finds_no_races_in_its_log() {
    for &(before, one, other, _) in RACES {
        let [mut paris, mut tokyo] = pair();
        say_all(&mut paris, before);
        let mut log = frames_of(&mut paris);
        apply(&mut tokyo, &log);
        say_all(&mut paris, one);
        say_all(&mut tokyo, other);
        log.extend([frames_of(&mut paris), frames_of(&mut tokyo)].concat());
        let mut restarted = store("paris", 2);
        apply(&mut restarted, &log);
        assert_eq!(found(&restarted), [], "{one} and {other}");
    }
}

#[test]
fn races_survive_a_snapshot_and_are_not_counted_again_after_a_flush() {
    let [mut paris, mut tokyo] = pair();
    let mut oslo = store("oslo", 1);
    say(&mut paris, "INCR k");
    say(&mut tokyo, "INCR k");
    exchange(&mut paris, &mut tokyo);
    say(&mut oslo, "FLUSHALL");
    pass(&mut oslo, &mut paris);
    let mut new = restored(&tokyo, "paris", 2);
    new.take_over_from(&mut paris);
    assert_eq!(found(&new), [(Increment, "k", 1)]);
}

#[test]
fn busy_counters_are_sampled_and_hide_no_other_race() {
    let [mut paris, mut tokyo] = pair();
    for site in [&mut paris, &mut tokyo] {
        (0..2000).for_each(|key| _ = say(site, &format!("INCR likes:{key}")));
        site.seal();
        say(site, "ZADD lock 1 a");
    }
    exchange(&mut paris, &mut tokyo);
    assert_eq!(
        found(&paris),
        [(Add, "lock", 1), (Increment, "likes:", 1024)]
    );
    assert_eq!(paris.races.found.unchecked(), 2000 - 1024);
    for site in [&mut paris, &mut tokyo] {
        site.set_time(1);
        say(site, "INCR likes:0");
    }
    exchange(&mut paris, &mut tokyo);
    assert_eq!(paris.races.found.total(Increment), 1025);
}

#[test]
fn the_first_and_the_latest_prefixes_stay_listed() {
    let [mut paris, mut tokyo] = pair();
    let name = |number: u8| {
        [b'g' + number / 16, b'g' + number % 16]
            .map(char::from)
            .iter()
            .collect::<String>()
    };
    for number in 0..100 {
        for site in [&mut paris, &mut tokyo] {
            site.set_time(number.into());
            say(site, &format!("INCR {}:{}", name(number), "7".repeat(1000)));
        }
        exchange(&mut paris, &mut tokyo);
    }

    let listed = paris
        .races
        .found
        .iter()
        .map(|race| (race.prefix.clone(), race.key.len()));
    let expected = (0..16)
        .chain(68..100)
        .map(|number| (name(number) + ":", 128));
    assert_eq!(listed.collect::<Vec<_>>(), expected.collect::<Vec<_>>());
    assert_eq!(paris.races.found.total(Increment), 100);
}
