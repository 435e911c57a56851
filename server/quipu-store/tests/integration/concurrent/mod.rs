//! The documented results of concurrent commands. Two disconnected sites execute commands and then exchange their
//! changes. Both must show the same result.

use std::time::{Duration, Instant};

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{
    Cursor, Database, FORMAT, RaceKind, Receipt, Replies, Reply, Standing, Store, execute,
};

mod bits;
mod eviction;
mod expiry;
mod fields;
mod ids;
mod lists;
mod retained;
mod scores;
mod stock;
mod streams;
mod windows;

/// The time at which all tests begin, in milliseconds.
const BEGIN: u64 = 1_000_000;

/// Two sites, and the frames that each has not received yet.
struct Sites {
    stores: [Store; 2],
    in_flight: [Vec<Vec<u8>>; 2],
    writes_patches: bool,
}

impl Sites {
    fn new() -> Self {
        let store = |name: &str| {
            let mut store = Store::new(ReplicaId::new(NodeName::new(name), 1), 7);
            store.upgrade_format(FORMAT);
            store.set_time(BEGIN);
            store
        };
        Self {
            stores: [store("a"), store("b")],
            in_flight: [Vec::new(), Vec::new()],
            writes_patches: false,
        }
    }

    /// Creates two sites that each take themselves for the only one, and so write patches in place of edits.
    fn patching() -> Self {
        let mut sites = Self::new();
        sites.writes_patches = true;
        for (store, other) in sites.stores.iter_mut().zip(["b", "a"]) {
            store.set_standing(other.into(), Some(Standing::Left));
        }
        sites
    }

    /// Creates two sites that both know the commands `before`. Then `one` and `other`, each a site's index and its
    /// commands, run concurrently, and the sites exchange their changes. The clock of `other` is `ahead` by that
    /// many milliseconds.
    fn after_partition(before: &str, one: (usize, &str), other: (usize, &str), ahead: u64) -> Self {
        let mut sites = Self::new();
        sites.call_all(0, before);
        sites.heal();

        sites.stores[other.0].set_time(BEGIN + ahead);
        for (site, text) in [one, other] {
            sites.call_all(site, text);
        }
        sites.heal();
        sites
    }

    /// Executes a command at a site, and returns the reply. Panics if it is an error.
    fn call(&mut self, site: usize, line: &str) -> Reply {
        if self.writes_patches {
            // A store keeps its result while the time and the number of members stay the same.
            self.stores[site].update_stable(&["other".into()]);
            self.stores[site].update_stable(&[]);
        }

        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let mut replies = Replies::default();
        execute(
            &mut self.stores[site],
            Database::STORED,
            &args,
            &mut replies,
        );
        let reply = replies.take().remove(0);
        assert!(!matches!(reply, Reply::Error(_)), "{line}: {reply:?}");
        reply
    }

    /// Executes commands that are separated by semicolons.
    fn call_all(&mut self, site: usize, text: &str) {
        for line in lines(text) {
            self.call(site, line);
        }
    }

    /// Sets the clocks of both sites.
    fn set_time(&mut self, now: u64) {
        for store in &mut self.stores {
            store.set_time(now);
        }
    }

    /// Ends the partition: exchanges frames until both sites have the same version.
    fn heal(&mut self) {
        loop {
            for site in 0..2 {
                self.in_flight[1 - site].extend(
                    self.stores[site]
                        .take_frames()
                        .map(|frame| frame.bytes.into_vec()),
                );
            }

            if self.in_flight.iter().all(Vec::is_empty) {
                // A site that cannot apply a patch asks the other for the value.
                let missing = [0, 1].map(|site| self.stores[site].missing_values());
                if missing.iter().all(Vec::is_empty) {
                    break;
                }
                for (site, missing) in missing.into_iter().enumerate() {
                    for (key, _) in missing {
                        self.stores[1 - site].write_out(&key);
                    }
                }
            }

            for site in 0..2 {
                for frame in std::mem::take(&mut self.in_flight[site]) {
                    assert_eq!(self.stores[site].receive(&frame), Ok(Receipt::Applied));
                }
            }
        }
        assert_eq!(self.stores[0].version(), self.stores[1].version());
    }
}

fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.split(';')
        .map(str::trim)
        .filter(|line| !line.is_empty())
}

/// Checks one case: both sites know `before`, execute `a` and `b` concurrently, and then answer `query` with
/// `answer`.
fn case(before: &str, a: &str, b: &str, query: &str, answer: &str) {
    for (first, second) in [(0, 1), (1, 0)] {
        let mut sites = Sites::after_partition(before, (first, a), (second, b), 0);
        for site in 0..2 {
            let shown = show(&sites.call(site, query));
            assert_eq!(shown, answer, "{before} | {a} || {b}, site {site}");
        }
    }
}

/// Formats a reply. Lists are sorted, because the order of members differs between sites.
fn show(reply: &Reply) -> String {
    match reply {
        Reply::Status(text) | Reply::Error(text) => text.clone(),
        Reply::Integer(value) => value.to_string(),
        Reply::Bulk(value) => String::from_utf8_lossy(value).into_owned(),
        Reply::Null => "nothing".into(),
        Reply::Array(parts) => {
            let mut parts: Vec<_> = parts.iter().map(show).collect();
            parts.sort();
            format!("{{{}}}", parts.join(" "))
        }
    }
}

#[test]
fn increments_of_both_sites_count() {
    case("", "INCRBY k 7", "INCRBY k 3", "GET k", "10");
    case(
        "SET k 1.5",
        "INCRBYFLOAT k .25",
        "INCRBYFLOAT k .5",
        "GET k",
        "2.25",
    );
    case(
        "HSET h f 1",
        "HINCRBY h f 2",
        "HINCRBY h f 3",
        "HGET h f",
        "6",
    );
}

#[test]
fn numbers_of_every_size_add_up() {
    let mut sites = Sites::new();

    for (site, line) in [
        (0, "INCRBYFLOAT k 1e4000"),
        (1, "INCRBYFLOAT k -0.5"),
        (0, "HINCRBYFLOAT h f 1e22"),
    ] {
        sites.call(site, line);
    }
    sites.call(1, "HINCRBYFLOAT h f -1e22");
    sites.heal();

    for site in 0..2 {
        assert_eq!(
            show(&sites.call(site, "GET k")),
            format!("{}.5", "9".repeat(4000))
        );
        assert_eq!(show(&sites.call(site, "HGET h f")), "0");
    }
}

#[test]
fn a_removal_removes_only_the_writes_that_it_had_seen() {
    case("INCRBY k 10", "INCR k", "DEL k", "GET k", "1");
    case("SET k 10", "INCR k", "DEL k", "GET k", "1");
    case("SADD s x", "SREM s x", "SADD s x", "SMEMBERS s", "{x}");
    case("SADD s x y", "DEL s", "SADD s z", "SMEMBERS s", "{z}");
    case("HSET h f 1", "HDEL h f", "HSET h f 2", "HGET h f", "2");
    case(
        "HSET h f 1 g 1",
        "DEL h",
        "HINCRBY h f 5",
        "HGETALL h",
        "{5 f}",
    );
    case("INCRBY k 10", "DEL k", "DEL k", "GET k", "nothing");
    case("SADD s x", "SPOP s", "SREM s x", "EXISTS s", "0");
}

#[test]
fn a_flush_keeps_concurrent_writes() {
    case("INCRBY k 10; SADD s x", "FLUSHALL", "INCR k", "GET k", "1");
    case("SADD s x", "FLUSHALL", "SADD s y", "SMEMBERS s", "{y}");
    case(
        "HINCRBY h f 10; HSET h g 1",
        "FLUSHALL",
        "HINCRBY h f 1",
        "HGETALL h",
        "{1 f}",
    );
    case("SET k v", "FLUSHALL", "FLUSHALL; SET l w", "KEYS *", "{l}");
    case(
        "SET k v; EXPIRE k 100",
        "FLUSHALL; SET k w",
        "EXPIRE k 500",
        "TTL k",
        "-1",
    );
    case(
        "SET k v",
        "INCR n; FLUSHALL; INCR n",
        "INCR n",
        "GET n",
        "2",
    );
    case("PFADD p a", "FLUSHALL", "PFADD p b", "EXISTS p", "1");
}

#[test]
fn a_written_number_and_a_concurrent_increment_add_up() {
    case("SET k 10", "SET k 100", "INCRBY k 5", "GET k", "105");
    case("INCRBY k 10", "SET k 100", "INCRBY k 5", "GET k", "105");
    case("SET k 10", "SET k text", "INCRBY k 5", "GET k", "text");
}

#[test]
fn the_later_of_two_concurrent_writes_is_visible_and_a_removal_deletes_both() {
    let mut sites = Sites::new();
    sites.stores[1].set_time(1_000_001);
    sites.call(0, "SET k early");
    sites.call(1, "SET k late");
    sites.heal();
    assert_eq!(
        [0, 1].map(|site| show(&sites.call(site, "GET k"))),
        ["late", "late"]
    );
    assert_eq!(
        show(&sites.call(0, "QUIPU.EXPLAIN k")),
        "{types values {early late} {string}}"
    );
    // A DEL that has seen both removes both: the hidden one does not come back.
    sites.call(0, "DEL k");
    sites.heal();
    assert_eq!(
        [0, 1].map(|site| show(&sites.call(site, "GET k"))),
        ["nothing", "nothing"]
    );
}

#[test]
fn concurrent_patches_do_not_merge_and_the_later_string_wins() {
    let long = "x".repeat(2000);
    for (early, late, result) in [
        ("APPEND k 1", "APPEND k 2", format!("{long}2")),
        (
            "SETRANGE k 0 ab; SETRANGE k 2 c",
            "SETRANGE k 1999 y; APPEND k z",
            format!("{}yz", &long[1..]),
        ),
        ("SET k short", "APPEND k 2", format!("{long}2")),
        ("APPEND k 1", "SET k short", "short".to_owned()),
        ("DEL k", "APPEND k 1; APPEND k 2", format!("{long}12")),
        ("APPEND k 1; APPEND k 2", "DEL k", format!("{long}12")),
        (
            "DEL k; SETRANGE k 2000 z",
            "GET k",
            format!("{}z", "\0".repeat(2000)),
        ),
    ] {
        for (first, second) in [(0, 1), (1, 0)] {
            let mut sites = Sites::patching();
            sites.call(0, &format!("SET k {long}"));
            sites.heal();
            sites.stores[second].set_time(1_000_001);
            sites.call_all(first, early);
            sites.call_all(second, late);
            sites.heal();

            for site in 0..2 {
                assert_eq!(
                    show(&sites.call(site, "GET k")),
                    result,
                    "{early} || {late}, site {site}"
                );
            }
        }
    }
}

#[test]
fn readers_see_the_previous_string_until_they_can_see_the_next() {
    let mut sites = Sites::patching();
    sites.call(0, &format!("SET k {}", "x".repeat(2000)));
    sites.heal();
    sites.call(0, "APPEND k 0");
    sites.call(1, "APPEND k 1");

    // The second patch of the first site follows those of both. The other site can apply neither of its patches.
    for (from, to) in [(0, 1), (1, 0), (0, 1)] {
        let frames: Vec<_> = sites.stores[from].take_frames().collect();
        for frame in frames {
            assert_eq!(sites.stores[to].receive(&frame.bytes), Ok(Receipt::Applied));
        }
        assert_eq!(show(&sites.call(to, "STRLEN k")), "2001");
        sites.call(0, "SETRANGE k 0 y");
    }

    sites.call(1, "APPEND k 2");
    sites.heal();
    for site in 0..2 {
        assert!(show(&sites.call(site, "GET k")).ends_with("12"));
        assert_eq!(show(&sites.call(site, "STRLEN k")), "2002");
    }
}

#[test]
fn the_later_expiry_wins_and_persist_beats_any_expiry() {
    case("SET k v", "EXPIRE k 100", "EXPIRE k 500", "TTL k", "500");
    case("SET k v", "EXPIRE k 100", "PERSIST k", "TTL k", "100");
    case(
        "SET k v; EXPIRE k 50",
        "EXPIRE k 100",
        "PERSIST k",
        "TTL k",
        "-1",
    );
    case(
        "SET k v; EXPIRE k 500",
        "EXPIRE k 100",
        "GET k",
        "TTL k",
        "100",
    );
}

#[test]
fn a_value_does_not_get_the_expiry_of_another() {
    case("", "SET k v", "SET k w EX 100", "TTL k", "-1");
    case("SET k u EX 50", "SET k v", "EXPIRE k 100", "TTL k", "-1");
    case("", "SET k v EX 500", "SET k w EX 100", "TTL k", "500");
    case("SET k u EX 50", "SET k v KEEPTTL", "GET k", "TTL k", "50");
}

/// Checks a case like [`case`], in the newest format. `later` runs one second after `first`.
fn timed_case(before: &str, first: &str, later: &str, answers: &[(&str, &str)]) {
    for (one, other) in [(0, 1), (1, 0)] {
        let mut sites = Sites::after_partition(before, (one, first), (other, later), 1000);
        sites.stores[one].set_time(BEGIN + 1000);
        for (query, answer) in answers {
            let shown = [0, 1].map(|site| show(&sites.call(site, query)));
            assert_eq!(
                shown, [*answer; 2],
                "{before} | {first} || {later}: {query}"
            );
        }
    }
}

#[test]
fn the_later_write_keeps_its_own_ttl() {
    for (first, later, ttl) in [
        ("SET k v", "SET k w EX 100", "100"),
        ("SET k v", "SETEX k 100 w", "100"),
        ("SET k v", "SET k w; EXPIRE k 100", "100"),
        ("SET k v EX 5000", "SET k w EX 50", "50"),
        ("SET k v EX 50", "SET k w EX 5000", "5000"),
        ("SET k v EX 100", "SET k w", "-1"),
    ] {
        timed_case(
            "SET other 1",
            first,
            later,
            &[("GET k", "w"), ("TTL k", ttl)],
        );
    }
}

#[test]
fn a_removal_beats_a_concurrent_set_xx_but_not_a_plain_set() {
    for (update, removal, value) in [
        ("SET k v XX EX 600", "DEL k", "nothing"),
        ("SET k v XX; SET k w XX KEEPTTL", "DEL k", "nothing"),
        ("SET k v XX", "FLUSHALL", "nothing"),
        ("SET k v XX", "DEL k; SET k new", "new"),
        ("SET k v XX; SET k new", "DEL k", "new"),
        ("SET k new; SET k newer XX", "DEL k", "newer"),
    ] {
        timed_case("SET k old EX 600", update, removal, &[("GET k", value)]);
        timed_case("SET k old EX 600", removal, update, &[("GET k", value)]);
    }
}

#[test]
fn an_increment_concurrent_with_an_edit_is_lost_and_reported() {
    for before in ["SET k 10", "INCRBY k 10"] {
        for (edit, value) in [
            ("APPEND k x", "10x"),
            ("SETRANGE k 0 x", "x0"),
            ("BITFIELD k SET u8 8 120", "1x"),
        ] {
            for (one, other) in [("INCR k", edit), (edit, "INCR k")] {
                let mut sites = Sites::after_partition(before, (0, one), (1, other), 1000);
                for site in 0..2 {
                    assert_eq!(
                        show(&sites.call(site, "GET k")),
                        value,
                        "{before} | {one} || {other}"
                    );
                    let races = sites.stores[site].races.found.total(RaceKind::Edit);
                    assert_eq!(races, 1, "{before} | {one} || {other}, site {site}");
                }
            }
        }
    }
}

#[test]
fn concurrent_hyperloglog_additions_merge() {
    case("PFADD k a", "PFADD k b", "PFADD k c b", "PFCOUNT k", "3");
}

#[test]
fn concurrent_types_under_one_key_are_both_kept_and_one_is_visible() {
    case("", "SET k v", "SADD k m", "GET k", "v");
    case("", "SET k v", "SADD k m", "TYPE k", "string");
    case("", "SADD k m", "HSET k f v", "TYPE k", "hash");

    let mut sites = Sites::new();
    sites.call(0, "SET k v");
    sites.call(1, "SADD k m");
    sites.heal();
    assert_eq!(
        show(&sites.call(1, "QUIPU.EXPLAIN k")),
        "{types values {set string} {v}}"
    );
    sites.call(0, "DEL k");
    sites.heal();
    assert_eq!(show(&sites.call(1, "EXISTS k")), "0");
}

#[test]
fn a_key_that_expires_on_both_sites_is_removed_once() {
    let mut sites = Sites::new();
    sites.call(0, "INCRBY k 5");
    sites.call(0, "EXPIRE k 10");
    sites.heal();

    for site in 0..2 {
        sites.stores[site].set_time(1_020_000);
        assert_eq!(show(&sites.call(site, "GET k")), "nothing");
        let version = sites.stores[site].version();
        sites.stores[site].remove_expired(0, 1_020_000, &version, 10);
    }

    sites.call(0, "INCRBY k 1");
    sites.call(1, "INCRBY k 1");
    sites.heal();
    assert_eq!(
        [0, 1].map(|site| show(&sites.call(site, "GET k"))),
        ["2", "2"]
    );
}

#[test]
fn nothing_is_left_of_what_was_removed_everywhere() {
    let mut sites = Sites::new();
    for line in [
        "INCRBY c 5",
        "SADD s a b",
        "HINCRBY h f 1",
        "HSET h g x",
        "PFADD p a",
        "SET k v",
        "EXPIRE k 100",
    ] {
        sites.call(0, line);
        sites.call(1, line);
    }

    sites.heal();
    sites.call(0, "DEL c s h p k");
    sites.heal();
    assert_eq!(
        sites.stores.each_ref().map(|store| store.keys.stored_len()),
        [0, 0]
    );
}

/// Returns the time to merge, snapshot, extend and remove a set of 5,000 members. With `both`, both sites have
/// added all members concurrently; otherwise only the first one has.
#[expect(clippy::disallowed_methods, reason = "a measurement reads the clock")]
fn time_of_a_set(both: bool) -> Duration {
    let mut sites = Sites::new();
    let members = (0..5_000)
        .map(|member| member.to_string())
        .collect::<Vec<_>>()
        .join(" ");
    sites.call(0, &format!("SADD s {members}"));
    sites.call(
        1,
        &format!("SADD {} {members}", if both { "s" } else { "other" }),
    );

    let start = Instant::now();
    sites.heal();
    let (chunk, next) = sites.stores[0].snapshot_chunk(Cursor::default(), usize::MAX);
    assert!(chunk.len() > 5_000 && next.is_none());
    sites.call(0, &format!("SADD s {members}"));
    sites.call(1, "DEL s");
    sites.heal();
    let time = start.elapsed();
    assert_eq!(show(&sites.call(1, "SCARD s")), "5000");
    time
}

#[test]
#[ignore = "slow: large data"]
fn members_that_both_sites_added_cost_little_more_than_others() {
    // A search through all concurrent additions for each member takes many times as long. The shortest of several
    // times does not depend on what else the machine does.
    let shortest = |both| {
        (0..3)
            .map(|_| time_of_a_set(both))
            .min()
            .expect("there are three")
    };
    let one = shortest(false);
    let both = shortest(true);
    assert!(both < one * 5, "{both:?} instead of {one:?}");
}

#[test]
fn a_sum_beyond_64_bits_can_be_incremented_back() {
    let max = i64::MAX - 7;
    for (before, increment, back) in [
        (format!("SET k {max}"), "INCRBY k 5", "DECRBY k 100"),
        (
            format!("HSET k f {max}"),
            "HINCRBY k f 5",
            "HINCRBY k f -100",
        ),
    ] {
        let mut sites = Sites::new();
        sites.call(0, &before);
        sites.heal();
        for site in [0, 1] {
            sites.call(site, increment);
        }
        sites.heal();
        assert_eq!(sites.call(0, back), Reply::Integer(max - 90));
    }
}

#[test]
fn concurrent_values_are_explained_with_the_increments_on_them() {
    case(
        "SET k 1",
        "SET k 7",
        "INCRBY k 3",
        "QUIPU.EXPLAIN k",
        "{types values {10} {string}}",
    );
    case(
        "",
        "INCR k",
        "INCR k",
        "QUIPU.EXPLAIN k",
        "{types values {2} {string}}",
    );
}

#[test]
fn expired_keys_do_not_count_while_they_wait_for_another_site() {
    let mut sites = Sites::new();
    for line in [
        "SET a 1 PX 100",
        "SET b 1 PX 100",
        "SET c 1 PX 300",
        "SET d 1",
    ] {
        sites.call(0, line);
    }

    let mut count = |time, line: &str| {
        sites.stores[0].set_time(time);
        if !line.is_empty() {
            sites.call(0, line);
        }
        show(&sites.call(0, "DBSIZE"))
    };
    assert_eq!(count(1_000_000, ""), "4");
    assert_eq!(count(1_000_100, ""), "2");
    assert_eq!(count(1_000_200, "SET a 2"), "3");
    assert_eq!(count(1_000_400, "PERSIST d"), "2");
    // The clock was wrong, and is corrected.
    assert_eq!(count(900_000, ""), "4");
    assert_eq!(count(1_000_400, "DEL a b c d"), "0");
}

/// A `SET NX` at the home is concurrent with a plain `SET` that is later by the clock.
#[test]
fn a_decided_write_beats_concurrent_plain_writes() {
    let mut sites = Sites::new();
    sites.stores[0].set_home(b"", "a", true);
    sites.heal();
    sites.stores[1].set_time(BEGIN + 1000);
    sites.call(0, "SET lock first NX");
    sites.call(1, "SET lock second");
    sites.heal();

    for site in 0..2 {
        assert_eq!(sites.call(site, "GET lock"), Reply::Bulk(b"first".to_vec()));
    }

    // A value that replaces it is a plain one.
    sites.call(1, "SET lock third");
    sites.heal();
    assert_eq!(sites.call(0, "GET lock"), Reply::Bulk(b"third".to_vec()));
}
