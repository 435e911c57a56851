//! Commands that read a part of a large key, and commands whose replies can be much larger than the data.

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{Database, FORMAT, Output, Replies, Reply, Store, execute};

fn store() -> Store {
    let mut store = Store::new(ReplicaId::new(NodeName::new("paris"), 1), 7);
    store.upgrade_format(FORMAT);
    store
}

fn run(store: &mut Store, line: &str, out: &mut dyn Output) {
    execute(
        store,
        Database::STORED,
        &line
            .split_whitespace()
            .map(str::as_bytes)
            .collect::<Vec<_>>(),
        out,
    );
}

fn call(store: &mut Store, line: &str) -> Reply {
    let mut replies = Replies::default();
    run(store, line, &mut replies);
    replies.take().remove(0)
}

/// Repeats `args` for each number in `0..count`, with the number in place of `#`.
fn numbered(args: &str, count: usize) -> String {
    (0..count)
        .map(|number| args.replace('#', &number.to_string()))
        .collect::<Vec<_>>()
        .join(" ")
}

/// Takes the store's new frames, and returns their size in bytes.
fn take_frames_size(store: &mut Store) -> usize {
    store.take_frames().map(|frame| frame.bytes.len()).sum()
}

/// A receiver that counts strings, and is full after ten.
#[derive(Default)]
struct Limited(usize);

impl Output for Limited {
    fn status(&mut self, _: &str) {}
    fn error(&mut self, text: &str) {
        panic!("{text}");
    }
    fn integer(&mut self, _: i64) {}
    fn bulk(&mut self, _: &[u8]) {
        self.0 += 1;
    }
    fn null(&mut self) {}
    fn null_array(&mut self) {}
    fn array(&mut self, _: usize) {}
    fn map(&mut self, _: usize) {}
    fn set(&mut self, _: usize) {}
    fn pairs(&mut self, _: usize) {}
    fn pair(&mut self) {}
    fn streams(&mut self, _: usize) {}
    fn stream(&mut self) {}
    fn is_full(&self) -> bool {
        self.0 >= 10
    }
}

#[test]
fn a_reply_with_repetitions_stops_when_its_receiver_is_full() {
    let mut store = store();
    let data = [
        "SET k v",
        "SADD s 1",
        "HSET h f v",
        "ZADD z 1 m",
        "XADD x 1 f v",
        "XGROUP CREATE x g 0",
    ];
    for line in data.into_iter().chain(["XREADGROUP GROUP g c STREAMS x >"]) {
        call(&mut store, line);
    }

    let streams = format!("STREAMS {} {}", numbered("x", 1000), numbered("0", 1000));
    for line in [
        "SRANDMEMBER s -10000000",
        "HRANDFIELD h -10000000 WITHVALUES",
        "ZRANDMEMBER z -10000000 WITHSCORES",
        &format!("MGET {}", numbered("k", 1000)),
        &format!("HMGET h {}", numbered("f", 1000)),
        &format!("SORT s {}", "GET # ".repeat(1000)),
        &format!("XREAD {streams}"),
        &format!("XREADGROUP GROUP g c {streams}"),
    ] {
        let mut out = Limited::default();
        run(&mut store, line, &mut out);
        assert!(
            (10..15).contains(&out.0),
            "{} strings for {line:.30}",
            out.0
        );
    }
}

#[test]
fn sort_refuses_to_store_many_copies_of_one_key() {
    let mut store = store();
    call(&mut store, "SETRANGE k1 1000000 x");
    call(&mut store, &format!("RPUSH l {}", "1 ".repeat(1000)));
    let reply = call(&mut store, "SORT l GET k* STORE l");
    assert!(
        matches!(&reply, Reply::Error(text) if text.starts_with("ERR Insufficient memory")),
        "{reply:?}"
    );
    assert_eq!(call(&mut store, "LLEN l"), Reply::Integer(1000));
}

#[test]
fn writes_far_into_a_string_do_not_replicate_the_gap() {
    let mut store = store();
    call(&mut store, "INCR n");
    assert_eq!(
        call(&mut store, "SETRANGE n 4000000 x"),
        Reply::Integer(4_000_001)
    );
    let reply = call(
        &mut store,
        "BITFIELD n INCRBY u8 #4000000 1 SET u8 0 50 GET u8 #4000000 GET u4 4",
    );
    assert_eq!(
        reply,
        Reply::Array([121, 49, 121, 2].map(Reply::Integer).into())
    );
    assert!(take_frames_size(&mut store) < 1000);
}

#[test]
fn a_part_of_a_bitmap_equals_that_of_its_string() {
    let mut store = store();
    let mut rng = fastrand::Rng::with_seed(1);
    call(&mut store, "SETRANGE bits 4090 some-written-bytes");
    for _ in 0..300 {
        call(
            &mut store,
            &format!("SETBIT bits {} {}", rng.u32(32_700..33_000), rng.u8(..2)),
        );
        call(&mut store, "COPY bits string REPLACE");

        let from = rng.u32(4080..4130);
        let until = rng.u32(4080..4130);
        let first = 8 * from + rng.u32(..8);
        let last = 8 * until + rng.u32(..8);
        for line in [
            "STRLEN @".to_owned(),
            format!("GETRANGE @ {from} {until}"),
            format!("BITCOUNT @ {first} {last} BIT"),
            format!("BITPOS @ {} {first} {last} BIT", rng.u8(..2)),
            format!("BITFIELD_RO @ GET i13 {first} GET u7 {last}"),
        ] {
            let [one, other] =
                ["bits", "string"].map(|key| call(&mut store, &line.replace('@', key)));
            assert_eq!(one, other, "{line}");
        }
    }

    call(&mut store, "SETBIT far 70001 1");
    assert_eq!(
        call(&mut store, "BITPOS far 1 3 -1 BIT"),
        Reply::Integer(70_001)
    );
}

#[test]
fn memory_usage_extrapolates_from_samples() {
    let mut store = store();
    call(
        &mut store,
        &format!("RPUSH l {} {}", "x ".repeat(10_000), "y".repeat(500_000)),
    );
    let usage = ["", "SAMPLES 2000", "SAMPLES 0"]
        .map(|args| call(&mut store, &format!("MEMORY USAGE l {args}")));
    let [
        Reply::Integer(few),
        Reply::Integer(many),
        Reply::Integer(all),
    ] = usage
    else {
        panic!("{usage:?}");
    };
    assert!((10_000..100_000).contains(&few), "{few}");
    assert!((510_000..600_000).contains(&all), "{all}");
    assert_eq!(many, all);
}

#[test]
fn a_difference_removes_the_members_of_small_and_large_sets() {
    let mut store = store();
    call(&mut store, &format!("SADD all {}", numbered("#", 100)));
    call(&mut store, &format!("SADD most {}", numbered("#", 97)));
    call(&mut store, "SADD few 5 98 x");
    let left = Reply::Array(["97", "99"].map(|member| Reply::Bulk(member.into())).into());
    for line in [
        "SDIFF all few none most",
        "SDIFF all most few",
        "ZDIFF 4 all few none most",
    ] {
        assert_eq!(call(&mut store, line), left, "{line}");
    }
}

#[test]
fn a_scan_of_a_sorted_set_that_has_shrunk_misses_no_member() {
    let mut store = store();
    call(&mut store, &format!("ZADD z {}", numbered("# m#", 200)));
    call(&mut store, "ZREMRANGEBYRANK z 0 198");
    let found = Reply::Array(["m199", "199"].map(|text| Reply::Bulk(text.into())).into());
    assert_eq!(
        call(&mut store, "ZSCAN z 10"),
        Reply::Array(vec![Reply::Bulk(b"0".into()), found])
    );
}

#[test]
fn a_scan_returns_all_entries_that_stay_while_their_table_is_rebuilt() {
    const ENTRIES: usize = 3000;
    let stays = |number: &usize| number % 15 == 14;

    for (add, entry, remove, scan) in [
        ("HSET", "m# v", "HDEL", "HSCAN"),
        ("SADD", "m#", "SREM", "SSCAN"),
        ("ZADD", "1 m#", "ZREM", "ZSCAN"),
    ] {
        let mut store = store();
        call(&mut store, &format!("{add} k {}", numbered(entry, ENTRIES)));
        let mut removed = (0..ENTRIES).filter(|number| !stays(number));

        let mut cursor = "0".to_owned();
        let mut found = Vec::new();
        loop {
            let reply = call(&mut store, &format!("{scan} k {cursor} COUNT 100"));
            let Reply::Array(parts) = reply else {
                panic!("{reply:?}");
            };
            let [Reply::Bulk(next), Reply::Array(page)] = &parts[..] else {
                panic!("{parts:?}");
            };
            found.extend(page.iter().cloned());
            cursor = String::from_utf8(next.clone()).unwrap();
            if cursor == "0" {
                break;
            }
            for number in removed.by_ref().take(1400) {
                call(&mut store, &format!("{remove} k m{number}"));
            }
        }

        assert_eq!(removed.next(), None);
        for number in (0..ENTRIES).filter(stays) {
            let name = Reply::Bulk(format!("m{number}").into_bytes());
            assert!(found.contains(&name), "{scan} has missed m{number}");
        }
    }
}

#[test]
fn setbit_and_bitfield_in_turn_do_not_log_the_whole_string() {
    let mut store = store();
    for line in ["SETBIT k 800000 1", "BITFIELD k SET u8 0 1"] {
        call(&mut store, line);
    }
    take_frames_size(&mut store);

    call(&mut store, "SETBIT k 15 1");
    call(&mut store, "BITFIELD k INCRBY u8 0 1");
    assert!(take_frames_size(&mut store) < 200);
    assert_eq!(
        call(&mut store, "BITFIELD k GET u16 0"),
        Reply::Array(vec![Reply::Integer(0x0201)])
    );
}

#[test]
fn sintercard_counts_each_member_of_a_large_set_once() {
    let mut store = store();
    for (key, count) in [("a", 1001), ("b", 2000)] {
        call(&mut store, &format!("SADD {key} {}", numbered("m#", count)));
    }
    call(&mut store, "SREM a m7 m500");
    assert_eq!(call(&mut store, "SINTERCARD 2 b a"), Reply::Integer(999));
    assert_eq!(
        call(&mut store, "SINTERCARD 2 b a LIMIT 9"),
        Reply::Integer(9)
    );
}
