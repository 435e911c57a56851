//! The rules of the draft, one by one. `random.rs` compares it with a store that has all keys.
//!
//! The draft's *source* is the leader's real store. The draft *holds* the keys that it has copied from there, and its
//! frames are *open* until the source has applied them. `Cluster::task` runs a command in the draft, and
//! `Cluster::plain` in a site's real store. `Cluster::rest` commits everything, and lets the draft drop its small keys.

mod cluster;
mod random;
mod scans;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use cluster::{Cluster, START, run};

use crate::commands::string::writes::write_part;
use crate::testing::{bulk, frames_of, ok, restored, say, unlink_without_list};
use crate::{
    Caller, CommandSpec, Database, EventFilter, EvictionOrder, Gauges, Output, Policy, Replies,
    Reply, Script, Store, draft, keys_of, results_of,
};

fn texts(reply: Reply) -> Vec<String> {
    match reply {
        Reply::Bulk(text) => vec![String::from_utf8(text).unwrap()],
        Reply::Array(parts) => parts.into_iter().flat_map(texts).collect(),
        _ => Vec::new(),
    }
}

fn integer(reply: &Reply) -> i64 {
    let Reply::Integer(number) = reply else {
        panic!("{reply:?} is not an integer")
    };
    *number
}

/// Returns a cluster in which all sites have the results of some plain commands.
fn cluster_with(lines: &str) -> Cluster {
    let mut cluster = Cluster::new();
    cluster.plain(1, lines);
    cluster.heal();
    cluster
}

/// If the draft lost such an increment, the next decisions would see too low a count.
#[test]
fn an_open_increment_survives_an_unlink_without_a_list() {
    for (increment, read) in [
        ("HINCRBY k f ?", "HGET k f"),
        ("ZINCRBY k ? m", "ZSCORE k m"),
    ] {
        for remover in [0, 1] {
            let mut cluster = Cluster::new();
            cluster.task(&increment.replace('?', "1000"));
            cluster.commit_all();

            cluster.task(&increment.replace('?', "1"));
            unlink_without_list(&mut cluster.sites[remover], "k");
            cluster.heal();
            assert_eq!(cluster.task(read), bulk("1"));

            cluster.task(&increment.replace('?', "10"));
            cluster.commit_all();
            for site in 0..3 {
                assert_eq!(cluster.plain(site, read), bulk("11"));
            }
        }
    }
}

#[test]
#[ignore = "slow: large data"]
fn a_large_copy_and_its_source_do_not_see_each_others_changes() {
    for (fill, decision, plain, count) in [
        ("RPUSH k #", "LPOP k 700", "RPUSH k new", "LLEN k"),
        (
            "SADD k a-member-with-a-long-name-#",
            "SPOP k 700",
            "SADD k new",
            "SCARD k",
        ),
        ("ZADD k # #", "ZPOPMIN k 700", "ZADD k 9999 new", "ZCARD k"),
        (
            "XADD k * f #",
            "XTRIM k MAXLEN 4300",
            "XADD k * f new",
            "XLEN k",
        ),
    ] {
        let mut cluster = Cluster::new();
        for number in 0..5000 {
            say(
                &mut cluster.sites[0],
                &fill.replace('#', &number.to_string()),
            );
        }

        cluster.task(decision);
        assert_eq!(cluster.plain(0, count), Reply::Integer(5000), "{decision}");
        cluster.plain(0, plain);
        assert_eq!(cluster.task(count), Reply::Integer(4301), "{decision}");

        draft::release(&mut cluster.model.draft, &mut cluster.sites[0]);
        assert_eq!(
            (cluster.copies(), cluster.task(count)),
            (0, Reply::Integer(4301)),
            "{decision}"
        );

        cluster.commit_all();
        assert_eq!(cluster.plain(0, count), Reply::Integer(4301), "{decision}");
    }
}

#[test]
fn an_open_decision_is_hidden_from_the_leaders_store() {
    let mut cluster = cluster_with("RPUSH jobs a b");
    assert_eq!(cluster.task("LPOP jobs"), bulk("a"));
    assert_eq!(cluster.plain(0, "LLEN jobs"), Reply::Integer(2));
    cluster.commit(1);
    assert_eq!(cluster.plain(0, "LLEN jobs"), Reply::Integer(1));
}

#[test]
fn a_renewal_that_outlives_a_deletion_is_a_race() {
    for (is_delivered, decision, races) in [(false, "SET k new XX", 1), (true, "SET k new NX", 0)] {
        let mut cluster = Cluster::new();
        cluster.task("SET k old NX");
        cluster.commit_all();

        cluster.plain(2, "DEL k");
        if is_delivered {
            cluster.heal();
        }
        assert_eq!(cluster.task(decision), ok());
        cluster.commit_all();

        assert_eq!(
            cluster.sites[2].races.found.total(crate::RaceKind::Revive),
            races,
            "{decision}"
        );
    }
}

#[test]
fn the_keys_of_open_frames_are_pinned() {
    let mut cluster = cluster_with("RPUSH jobs a b");
    assert_eq!(
        [cluster.task("LPOP jobs"), cluster.task("INCR n")],
        [bulk("a"), Reply::Integer(1)]
    );
    (0..3).for_each(|_| cluster.tick(11_000));
    assert_eq!(
        [cluster.task("LPOP jobs"), cluster.task("INCR n")],
        [bulk("b"), Reply::Integer(2)]
    );
}

#[test]
fn a_new_leader_inherits_the_open_frames() {
    let mut cluster = cluster_with("RPUSH jobs a b c");
    assert_eq!(
        [(); 3].map(|()| cluster.task("LPOP jobs")),
        ["a", "b", "c"].map(bulk)
    );
    cluster.elect(2, 2, 0);
    assert_eq!(cluster.task("LPOP jobs"), bulk("c"));
}

#[test]
fn frames_that_do_not_continue_the_raft_log_are_not_inherited() {
    let mut cluster = Cluster::new();
    cluster.task("INCR n");
    cluster.plain(0, "SET unseen 1");
    cluster.task("INCR n");

    let group = cluster.raft_group();
    let open = cluster.open();
    let mut is_inherited = |frames| draft::new(&mut cluster.sites[1], group, frames, 1).is_ok();
    assert_eq!(
        [&open[..1], &open[1..], &open].map(&mut is_inherited),
        [true, false, false]
    );
}

#[test]
fn small_keys_are_dropped_soon_and_large_ones_after_ten_idle_seconds() {
    let mut cluster = cluster_with(&format!(
        "SET small 1; RPUSH large{}",
        " element".repeat(1000)
    ));
    cluster.task("INCR small");
    cluster.task("LPOP large");
    assert_eq!(cluster.copies(), 2);
    cluster.rest();
    cluster.tick(9000);
    assert_eq!(cluster.copies(), 1);
    cluster.tick(1000);
    assert_eq!(draft::memory(&cluster.model.draft), (0, 0));
}

#[test]
fn reads_and_commands_for_all_keys_copy_nothing() {
    let mut cluster = cluster_with("SADD s a; SET k v; RPUSH l a");
    cluster.model.draft.set_lag(5);
    cluster.tick(100);

    for line in [
        "SCARD s",
        "MGET k k",
        "KEYS *",
        "SCAN 0",
        "DBSIZE",
        "RANDOMKEY",
        "FLUSHDB NOW",
        "FLUSHALL",
    ] {
        cluster.task(line);
        assert_eq!(cluster.copies(), 0, "{line}");
    }

    assert_eq!(cluster.task("DBSIZE"), Reply::Integer(0));
    assert_eq!(
        cluster
            .open()
            .iter()
            .map(|frame| keys_of(&frame.bytes).1)
            .collect::<Vec<_>>(),
        [false]
    );
}

#[test]
fn only_changes_of_held_keys_wake_the_draft() {
    let mut cluster = Cluster::new();
    cluster.task("BLPOP jobs 0");
    cluster.model.draft.watches.await_key(b"jobs");
    cluster.rest();

    cluster.plain(0, "SET k v; INCR n");
    cluster.plain(1, "SET k v; INCR n");
    cluster.heal();
    assert!(!draft::has_changes(&cluster.model.draft, &cluster.sites[0]));

    cluster.plain(1, "RPUSH jobs a");
    cluster.heal();
    assert!(draft::has_changes(&cluster.model.draft, &cluster.sites[0]));
    assert_eq!(
        cluster.decide(|draft, _| (draft.watches.take_ready(), draft.has(b"jobs"))),
        (vec![b"jobs".into()], true)
    );
}

#[test]
fn blocked_clients_find_the_keys_of_a_swapped_database() {
    for is_plain in [false, true] {
        let mut cluster = cluster_with("RPUSH jobs a; MOVE jobs 1");
        cluster.task("BLPOP jobs 0");
        cluster.model.draft.watches.await_key(b"jobs");
        _ = if is_plain {
            cluster.plain(0, "SWAPDB 0 1")
        } else {
            cluster.task("SWAPDB 0 1")
        };
        cluster.rest();
        assert!(cluster.decide(|draft, _| draft.has(&draft.database(0).unwrap().name_of(b"jobs"))));
    }
}

#[test]
fn a_task_and_its_result_are_one_frame_whatever_the_size() {
    let mut cluster = Cluster::new();
    let requester = cluster.sites[1].id();
    cluster.decide(|draft, source| {
        run(
            draft,
            source,
            0,
            &format!("SET a {}", "x".repeat(17_000_000)),
        );
        run(draft, source, 0, "SET b 1");
        draft.answer(requester, 1, 0, b"done");
    });

    let [frame] = &cluster.open()[..] else {
        panic!("there is one frame")
    };
    assert_eq!(results_of(&frame.bytes).count(), 1);
    assert!(frame.bytes.len() > 17_000_000);
}

#[test]
fn a_draft_knows_the_results_of_other_homes_and_of_open_frames() {
    let mut cluster = Cluster::new();
    let requester = cluster.sites[1].id();
    cluster.decide(|draft, _| draft.answer(requester, 1, 0, b"done"));
    cluster.elect(2, 1, 0);
    cluster.sites[0].answer(requester, 2, 0, b"done");
    cluster.heal();
    let known = cluster
        .decide(|draft, _| [1, 2, 3].map(|number| draft.answers.is_answered(requester, number)));
    assert_eq!(known, [true, true, false]);
}

#[test]
fn a_flush_holds_no_single_key_and_lets_later_writes_through() {
    let mut cluster = cluster_with("MSET a 1 b 1; INCRBY n 5; SADD s x");
    cluster.task("FLUSHALL");
    assert_eq!(draft::state::held_names(&cluster.sites[0]).count(), 0);

    cluster.plain(1, "SET new 1; INCR n");
    cluster.heal();
    for _ in 0..2 {
        (0..3).for_each(|_| cluster.tick(100));
        assert_eq!(texts(cluster.task("MGET a b new n")), ["1", "1"]);
        assert_eq!(cluster.task("DBSIZE"), Reply::Integer(2));
        cluster.commit_all();
    }

    cluster.rest();
    assert_eq!(cluster.copies(), 0);
}

#[test]
fn a_plain_flush_leaves_what_open_frames_have_written() {
    let mut cluster = cluster_with("RPUSH jobs a b; SET other 1");
    cluster.task("LMOVE jobs active LEFT RIGHT");
    cluster.plain(1, "FLUSHALL");
    cluster.heal();
    assert_eq!(texts(cluster.task("KEYS *")), ["active"]);
    cluster.commit_all();
    assert_eq!(texts(cluster.plain(2, "KEYS *")), ["active"]);
}

#[test]
fn a_draft_gets_the_value_of_a_patch_whose_base_it_has_replaced() {
    let mut cluster = Cluster::new();
    cluster.plain(1, &format!("SET k {}", "x".repeat(2001)));
    cluster.heal();
    cluster.task("GETSET k short");
    cluster.tick(100);
    // Only a site without peers writes patches.
    write_part(&mut cluster.sites[0], b"k", 2001, b"y");
    cluster.plain(0, "PING");
    let drafted = cluster.task("STRLEN k");
    cluster.commit(1);
    assert_eq!(
        [drafted, cluster.plain(0, "STRLEN k")],
        [Reply::Integer(2002), Reply::Integer(2002)]
    );
}

#[test]
fn a_scan_returns_each_key_although_commits_come_between_its_pages() {
    let mut cluster = cluster_with("MSET gone 1 a 1 b 1 c 1 d 1 e 1; DEL gone");
    cluster.task("MSETNX new 1");
    cluster.task("GETDEL e");

    let mut cursor = "0".to_owned();
    let mut found = BTreeSet::new();
    for _ in 0..10 {
        let mut page = texts(cluster.task(&format!("SCAN {cursor} COUNT 2")));
        cursor = page.remove(0);
        found.extend(page);
        if cursor == "0" {
            break;
        }
        cluster.rest();
    }
    assert_eq!(
        (cursor, Vec::from_iter(found).join(" ")),
        ("0".into(), "a b c d new".into())
    );
}

#[test]
fn a_random_key_is_one_that_the_draft_sees() {
    let mut cluster = cluster_with("MSET a 1 b 1 c 1");
    cluster.task("RENAME a new");
    cluster.task("INCR b");
    let found: BTreeSet<_> = (0..100)
        .flat_map(|_| texts(cluster.task("RANDOMKEY")))
        .collect();
    assert_eq!(Vec::from_iter(found), ["b", "c", "new"]);
    cluster.task("FLUSHDB");
    assert_eq!(cluster.task("RANDOMKEY"), Reply::Null);
}

#[test]
fn scripts_belong_to_the_site_and_functions_wait_for_the_commit() {
    let mut cluster = Cluster::new();
    let hash = Script::load(&mut cluster.sites[0], b"return 7").unwrap();
    let call = format!("EVALSHA {} 0", hash.escape_ascii());
    assert_eq!(
        [cluster.task(&call), cluster.plain(0, &call)],
        [Reply::Integer(7), Reply::Integer(7)]
    );

    let library = b"#!lua name=lib\nredis.register_function('f', function() return 7 end)";
    cluster.decide(|draft, _| {
        crate::run_function_command(draft, &[b"LOAD", library], &mut Replies::default());
    });
    assert_eq!(
        (
            cluster.task("FCALL f 0"),
            cluster.sites[0].libraries().counts()
        ),
        (Reply::Integer(7), (0, 0))
    );
    cluster.commit_all();
    assert_eq!(cluster.plain(2, "FCALL f 0"), Reply::Integer(7));
}

#[test]
fn the_variables_of_a_library_belong_to_the_site() {
    let mut cluster = Cluster::new();
    let library =
        b"#!lua name=lib\nlocal n = 0 redis.register_function('f', function() n = n + 1 return n end)";
    cluster.decide(|draft, _| {
        crate::run_function_command(draft, &[b"LOAD", library], &mut Replies::default());
    });
    cluster.commit_all();

    let call = "FCALL f 0";
    let counts = [
        cluster.task(call),
        cluster.plain(0, call),
        cluster.task(call),
        cluster.plain(1, call),
    ];
    assert_eq!(counts, [1, 2, 3, 1].map(Reply::Integer));
}

/// Executes the commands of a script in a draft, and pretends that the first copy takes a gigabyte.
struct Measured<'a>(&'a mut Store, &'a mut Store);

thread_local!(static READINGS: Cell<u64> = const { Cell::new(0) });

/// Returns allocated memory that grows between the second and third reading: around the first copy.
fn allocated() -> u64 {
    u64::from(READINGS.replace(READINGS.get() + 1) >= 2) << 30
}

impl Caller for Measured<'_> {
    fn store(&mut self) -> &mut Store {
        self.0
    }

    fn call(&mut self, command: &'static CommandSpec, args: &[&[u8]], out: &mut dyn Output) {
        draft::run(self.0, self.1, Database::STORED, command, &args[1..], out);
    }

    fn gauges(&self) -> Option<Gauges> {
        Some(Gauges {
            clock: Duration::default,
            cpu_time: Duration::default,
            allocated: Some(allocated),
        })
    }
}

#[test]
fn a_copy_does_not_count_against_the_memory_budget_of_a_script() {
    let mut replies = Replies::default();
    cluster_with("RPUSH jobs a b").decide(|draft, source| {
        draft::measure_copies(draft, Some(allocated));
        let call: [&[u8]; 3] = [
            b"EVAL",
            b"redis.call('LPOP', 'jobs') return redis.call('LPOP', 'jobs')",
            b"0",
        ];
        let mut script =
            Script::begin(draft, CommandSpec::find(&call).unwrap(), &call[1..]).unwrap();
        script.run_at_once(&mut Measured(draft, source), &mut replies);
        assert_eq!(draft::copied_bytes(draft), 1 << 30);
    });
    assert_eq!(replies.take(), [bulk("b")]);
}

#[test]
fn counters_lists_and_streams_continue_across_leaders() {
    let mut cluster = Cluster::new();
    cluster.task("XGROUP CREATE x g 0 MKSTREAM");
    for round in 1..=6 {
        assert_eq!(cluster.task("INCR n"), Reply::Integer(round));
        cluster.task(&format!("RPUSH l {round}"));
        cluster.task(&format!("PFADD p {round}"));
        let id = texts(cluster.task("XADD x * f v"));
        assert_eq!(
            texts(cluster.task("XREADGROUP GROUP g c STREAMS x >")),
            ["x", &id[0], "f", "v"]
        );
        cluster.commit(usize::try_from(round).unwrap());
        cluster.elect((cluster.model.leader + 1) % 3, usize::MAX, 0);
    }

    cluster.commit_all();
    let counts = ["GET n", "PFCOUNT p", "XLEN x"].map(|line| cluster.plain(1, line));
    assert_eq!(counts, [bulk("6"), Reply::Integer(6), Reply::Integer(6)]);
    assert_eq!(texts(cluster.plain(1, "LRANGE l 0 -1")).join(""), "123456");
}

#[test]
fn the_raft_group_drops_its_leftovers_although_another_site_led_when_they_arose() {
    let mut cluster = Cluster::new();
    cluster.task("PFADD visitors a");
    cluster.task("EVAL redis.call('SADD','s','a')_redis.call('EXPIRE','s',9999) 0");
    cluster.rest();
    cluster.plain(1, "DEL visitors; SREM s a");
    cluster.heal();
    cluster.elect(2, 0, 0);
    cluster.rest();
    assert_eq!(
        [0, 1, 2]
            .map(|at| &cluster.sites[at])
            .map(|site| site.keys.stored_len()),
        [1; 3]
    );
}

#[test]
fn a_rate_limiter_leaves_nothing_behind() {
    let mut cluster = Cluster::new();
    for user in 0..20 {
        cluster.task(&format!(
            "EVAL redis.call('INCR',KEYS[1])_redis.call('PEXPIRE',KEYS[1],300) 1 {}",
            user % 7
        ));
        cluster.plain(user % 3, &format!("INCR {}; PEXPIRE {0} 300", user % 7));
        cluster.tick(100);
        cluster.commit(user % 3);
    }

    for _ in 0..3 {
        cluster.tick(3000);
        cluster.purge();
    }
    cluster.rest();
    assert_eq!(
        (
            cluster.copies(),
            [0, 1, 2]
                .map(|at| &cluster.sites[at])
                .map(|site| site.keys.stored_len())
        ),
        (0, [1; 3])
    );
}

#[test]
fn events_reach_the_leader_and_the_client_once_and_only_with_the_commit() {
    let mut cluster = cluster_with("RPUSH jobs a b c");
    for site in &mut cluster.sites {
        site.events.set_filter(EventFilter {
            classes: "l".into(),
            has_remote_writes: false,
        });
        site.declare_event_filter();
    }
    cluster.heal();

    let counts = |cluster: &mut Cluster| [0, 1, 2].map(|at| cluster.sites[at].events.take().len());
    for (client, expected) in [("tokyo", [1, 1, 0]), ("paris", [1, 0, 0])] {
        cluster.model.draft.events.set_client(Some(client.into()));
        cluster.task("LPOP jobs");
        assert_eq!(counts(&mut cluster), [0; 3]);
        cluster.commit_all();
        assert_eq!(
            (counts(&mut cluster), cluster.model.draft.events.has_any()),
            (expected, false)
        );
    }
}

#[test]
fn fencing_tokens_grow_across_leaders_and_are_the_same_at_every_site() {
    let mut cluster = Cluster::new();
    let mut tokens = Vec::new();
    for round in 0..6 {
        assert_eq!(cluster.task(&format!("SET lock{round} me NX")), ok());
        tokens.push(cluster.task(&format!("QUIPU.FENCE lock{round}")));
        cluster.commit(round % 2 * 10);
        cluster.elect((round + 1) % 3, usize::MAX, 5000);
    }

    cluster.commit_all();
    assert!(
        tokens
            .windows(2)
            .all(|pair| (1..10).contains(&(integer(&pair[1]) - integer(&pair[0])))),
        "{tokens:?}"
    );
    for (round, token) in tokens.iter().enumerate() {
        assert_eq!(
            cluster.plain(round % 3, &format!("QUIPU.FENCE lock{round}")),
            *token
        );
    }
}

#[test]
fn the_clock_starts_at_the_last_time_of_the_raft_group() {
    for (commits, reloads) in [(0, false), (1, false), (1, true)] {
        let mut cluster = Cluster::new();
        cluster.tick(1199);
        cluster.task("INCR n");
        cluster.commit(commits);
        cluster.heal();
        if reloads {
            cluster.reload(1);
        }
        cluster.elect(1, 1, 5000);
        assert_eq!(cluster.model.draft.now(), START + 1199);
    }
}

#[test]
fn keys_that_expired_in_the_source_are_visible_in_a_draft_whose_clock_trails() {
    let mut cluster = cluster_with("SET lock a PX 1000; HSETEX h PX 1000 FIELDS 1 f v");
    cluster.elect(1, 0, 10_000);
    cluster.tick(10_500);
    assert_eq!(cluster.plain(1, "DBSIZE"), Reply::Integer(0));
    let replies = ["PTTL lock", "HGET h f", "SET lock b NX"].map(|line| cluster.task(line));
    assert_eq!(replies, [Reply::Integer(500), bulk("v"), Reply::Null]);
    cluster.rest();
    assert_eq!(
        (cluster.copies(), cluster.task("DBSIZE")),
        (0, Reply::Integer(2))
    );
}

/// Returns true if a change of tokyo is stable at paris, once all sites have written after it.
fn is_stable_after(cluster: &mut Cluster, millis: u64) -> bool {
    cluster.plain(1, "SET k v");
    cluster.heal();
    let dot = crate::causal::Dot::new(
        cluster.sites[0]
            .history
            .find(cluster.sites[1].id())
            .unwrap(),
        cluster.sites[1].last_number(),
    );

    cluster.tick(millis);
    (0..3).for_each(|site| _ = cluster.plain(site, "SET k v"));
    cluster.heal();
    cluster.tick(1000);
    cluster.sites[0].history.stable().has(dot)
}

/// A Raft group ends *by consent* if it commits the move of its home itself, without `FORCE`.
#[test]
fn changes_become_stable_once_the_raft_group_has_seen_them_or_has_ended_by_consent() {
    const DAY: u64 = 24 * 60 * 60 * 1000;
    let mut cluster = Cluster::new();
    assert!(
        !is_stable_after(&mut cluster, 31 * DAY),
        "the Raft group is active, however old its last entry is"
    );

    for (line, site, is_soon) in [
        ("QUIPU.HOME * paris", None, true),
        ("QUIPU.HOME * tokyo FORCE", Some(1), false),
    ] {
        let mut cluster = Cluster::new();
        let reply = if let Some(site) = site {
            cluster.plain(site, line)
        } else {
            cluster.task(line)
        };
        assert_eq!(reply, ok());
        cluster.commit_all();
        cluster.reload(0);
        assert!(!is_stable_after(&mut cluster, 1000), "{line}");
        assert_eq!(is_stable_after(&mut cluster, 60_000), is_soon, "{line}");
        assert!(is_stable_after(&mut cluster, 31 * DAY), "{line}");
    }
}

#[test]
fn ids_are_forgotten_once_the_raft_group_has_seen_them() {
    let mut cluster = cluster_with("QUIPU.INCRBY n 1 ID a");
    cluster.sites[0].set_id_retention(1000);
    let has_ids = |cluster: &mut Cluster| {
        let paris = &mut cluster.sites[0];
        paris.forget_ids(&["tokyo".into(), "oslo".into()], &paris.version());
        paris.keys.has_ids()
    };
    cluster.tick(5000);
    assert!(has_ids(&mut cluster));
    cluster.task("SET k v");
    cluster.tick(5000);
    cluster.commit_all();
    assert!(!has_ids(&mut cluster));
}

#[test]
fn a_busy_counter_forgets_ids_as_its_source_does() {
    let mut cluster = Cluster::new();
    cluster.sites[0].set_id_retention(1000);
    for second in 0..70 {
        cluster.task(&format!("QUIPU.INCRBY n 1 ID {second}"));
        cluster.tick(1000);
        cluster.commit_all();
        let paris = &mut cluster.sites[0];
        paris.forget_ids(&["tokyo".into(), "oslo".into()], &paris.version());
    }
    cluster.task("QUIPU.INCRBY n 1 ID 0");
    assert_eq!(cluster.task("GET n"), bulk("71"));
}

#[test]
fn a_race_with_a_decision_is_reported_once() {
    let mut cluster = Cluster::new();
    cluster.task("SADD s a");
    cluster.plain(0, "SADD s a");
    cluster.task("SCARD s");
    cluster.commit_all();
    let races = |store: &Store| store.races.found.iter().count();
    assert_eq!(
        (
            [0, 1, 2].map(|at| &cluster.sites[at]).map(races),
            races(&cluster.model.draft)
        ),
        ([1, 0, 0], 0)
    );
}

#[test]
fn reads_in_a_draft_keep_a_key_from_eviction() {
    let mut cluster = cluster_with("SET a 1; SET b 1");
    cluster.sites[0].set_policy(Policy::All(EvictionOrder::Idle), 5);
    cluster.tick(5000);
    assert_eq!(cluster.task("SET a 2 NX"), Reply::Null);
    assert_eq!(cluster.task("OBJECT IDLETIME a"), Reply::Integer(5));
    cluster.task("MGET a b");
    assert_eq!(
        ["a", "b"].map(|key| integer(&cluster.plain(0, &format!("OBJECT IDLETIME {key}")))),
        [0, 0]
    );
}

#[test]
fn a_draft_is_rebuilt_after_a_merge_and_after_frames_of_another_leader() {
    let mut cluster = Cluster::new();
    cluster.task("INCR n");
    let mut other = restored(&cluster.sites[1], "tokyo", 2);
    say(&mut other, "INCRBY n 10");
    frames_of(&mut other);
    cluster.sites[0].merge(other.snapshot()).unwrap();
    assert_eq!(cluster.task("GET n"), bulk("11"));

    let group = cluster.raft_group();
    let mut rival = draft::new(&mut cluster.sites[2], group, &[], 1).unwrap();
    run(&mut rival, &mut cluster.sites[2], 0, "MSET a 1 b 1");
    crate::testing::apply(&mut cluster.sites[0], &frames_of(&mut rival));
    assert_eq!(
        (cluster.task("GET n"), cluster.open()),
        (bulk("10"), Vec::new())
    );
}
