//! Tests of replayed commands, alone and beside the writes of Quipu's clients.
//!
//! The *source* is the Redis whose commands are replayed. The *holder* is the site that replays them, and holds their
//! TTLs.

use super::{OVERWRITTEN, RENUMBERED, REORDERED, ReplayError};
use crate::testing::{apply, call, frames_of, pass, say, say_all, store_at};
use crate::{Database, RESERVED, Reply, Store};

const NOW: u64 = 1_000_000;

fn replay(store: &mut Store, line: &str) -> Result<(), ReplayError> {
    crate::replay(
        store,
        Database::STORED,
        &line.split(' ').map(str::as_bytes).collect::<Vec<_>>(),
    )
}

fn replay_all(store: &mut Store, lines: &str) {
    for line in lines.split("; ") {
        assert_eq!(replay(store, line), Ok(()), "{line}");
    }
}

/// Returns the texts and numbers of a reply.
fn shown(store: &mut Store, line: &str) -> String {
    fn text(reply: &Reply) -> String {
        match reply {
            Reply::Bulk(bytes) => String::from_utf8_lossy(bytes).into_owned(),
            Reply::Integer(number) => number.to_string(),
            Reply::Array(parts) => parts.iter().map(text).collect::<Vec<_>>().join(" "),
            other => format!("{other:?}"),
        }
    }
    text(&say(store, line))
}

#[test]
fn only_the_source_expires_its_keys_until_the_holder_releases_them() {
    for ending in ["end", "restart", "forget"] {
        let [mut paris, mut tokyo, mut again] = [("paris", 1), ("tokyo", 2), ("paris", 3)]
            .map(|(name, start)| store_at(name, start, NOW));
        let send = |from: &mut Store, to: [&mut Store; 2]| {
            let frames = frames_of(from);
            for store in to {
                apply(store, &frames);
            }
        };

        call(
            &mut paris,
            &[b"HSET", RESERVED, b"paris", b"here", b"tokyo", b"there"],
        );
        replay_all(
            &mut paris,
            "HSET long f v; PEXPIREAT long 1000100; SET short v PX 100",
        );
        replay_all(&mut paris, "PSETEX old 1 v; RENAME old moved");
        send(&mut paris, [&mut tokyo, &mut again]);
        assert_eq!(shown(&mut tokyo, "PTTL long"), "100");

        for store in [&mut paris, &mut tokyo, &mut again] {
            store.set_time(NOW + 5000);
        }
        assert!(!tokyo.release_expiries(10) && tokyo.take_frames().next().is_none());
        replay_all(&mut paris, "PEXPIREAT long 1009000 GT");
        send(&mut paris, [&mut tokyo, &mut again]);
        assert_eq!(shown(&mut tokyo, "EXISTS long short moved"), "3");
        assert_eq!(shown(&mut tokyo, "PTTL short"), "0");

        let last = match ending {
            "end" => &mut paris,
            "restart" => &mut again,
            _ => {
                call(&mut tokyo, &[b"HDEL", RESERVED, b"paris"]);
                &mut tokyo
            }
        };
        assert_eq!(last.release_expiries(2), ending == "end");
        assert!(!last.release_expiries(2));
        last.set_time(NOW + 5001);
        assert_eq!(
            [shown(last, "KEYS *"), shown(last, "PTTL long")],
            ["long", "3999"],
            "{ending}"
        );
        last.set_time(NOW + 9000);
        assert_eq!(shown(last, "DBSIZE"), "0");
    }
}

#[test]
fn the_source_does_not_expire_a_key_whose_ttl_a_client_has_replaced() {
    let mut paris = store_at("paris", 1, NOW);
    for key in ["kept", "removed", "rewritten", "gone"] {
        replay_all(&mut paris, &format!("SET {key} v PX 5000"));
    }
    say_all(
        &mut paris,
        "EXPIRE kept 100 GT; EXPIRE removed 100; SET rewritten mine; PEXPIRE gone 1",
    );
    replay_all(&mut paris, "DEL removed; SET rewritten theirs");
    paris.set_time(NOW + 5000);
    replay_all(&mut paris, "DEL kept; DEL rewritten");
    assert!(replay(&mut paris, "PEXPIRE gone 5000").is_err());
    assert_eq!(shown(&mut paris, "KEYS *"), "kept");
}

#[test]
fn increments_of_all_sites_add_up_with_the_floats_of_the_source() {
    let [mut paris, mut tokyo] = ["paris", "tokyo"].map(|name| store_at(name, 1, NOW));
    replay_all(&mut paris, "SET f 1; HSET h f 1");
    pass(&mut paris, &mut tokyo);
    for store in [&mut paris, &mut tokyo] {
        say_all(store, "INCRBY f 10; INCRBYFLOAT f 0.5; HINCRBYFLOAT h f 10");
    }
    pass(&mut tokyo, &mut paris);

    replay_all(
        &mut paris,
        "SET f 101 KEEPTTL; SET f 201 KEEPTTL; HSET h f 101; HINCRBY h f 1",
    );
    replay_all(&mut paris, "HSETEX h KEEPTTL FIELDS 1 f 202");
    pass(&mut paris, &mut tokyo);
    assert_eq!(
        [shown(&mut tokyo, "GET f"), shown(&mut tokyo, "HGET h f")],
        ["222", "222"]
    );

    replay_all(&mut paris, "SET f 5; SET f 6 KEEPTTL; HDEL h f; HSET h f 6");
    assert_eq!(
        [shown(&mut paris, "GET f"), shown(&mut paris, "HGET h f")],
        ["6", "6"]
    );
    say(&mut paris, "INCR f");
    replay_all(&mut paris, "FLUSHALL; SET f 1 KEEPTTL");
    assert_eq!(shown(&mut paris, "GET f"), "1");
}

#[test]
fn a_command_that_clients_have_disturbed_is_reported() {
    let mut paris = store_at("paris", 1, NOW);
    replay_all(&mut paris, "RPUSH jobs a b c; LPOP jobs; XADD s 1-1 a 1");
    say_all(&mut paris, "LPOP jobs; XADD s 2-1 a mine");
    let diverged = |reason| Err(ReplayError::Diverged { reason });
    assert_eq!(replay(&mut paris, "LPOP jobs"), diverged(REORDERED));
    assert_eq!(
        replay(&mut paris, "XADD s 2-1 a theirs"),
        diverged(RENUMBERED)
    );

    replay_all(&mut paris, "SET hits 1 PX 5000; SET hits 2 PX 5000");
    say(&mut paris, "INCR hits");
    assert_eq!(
        replay(&mut paris, "SET hits 3 PX 5000"),
        diverged(OVERWRITTEN)
    );
    replay_all(&mut paris, "SET hits 4 PX 5000");
}

/// Each line has commands of the source, a read, and its reply. A `!` marks a command that is reported.
const COMMANDS: &str = "\
    HSETEX fields KEEPTTL FIELDS 2 pxat 1 fields 2 | HMGET fields pxat fields | 1 2
    HSETEX h FXX FIELDS 1 a 5 PXAT 17 | HGETALL h | a 5
    HSET fields a 1 fields 2 c 3; HGETDEL fields FIELDS 2 a fields | HKEYS fields | c
    HSET h a 1 b 2; HPEXPIREAT h 17 XX FIELDS 2 a b; HPERSIST h FIELDS 1 a | HPEXPIRETIME h FIELDS 2 a b | -1 17
    MSETEX 2 a 1 nx 2 XX PXAT 1000017 | PTTL nx | 17
    SET ifeq ifeq IFDNE nx PXAT 17; SET a pxat IFEQ keepttl | MGET ifeq a | ifeq pxat
    MSET a 1 b 2 c 3; DELEX a; UNLINK b x | KEYS * | c
    SET k 1; !MOVE k 20 | EXISTS k | 0
    !VADD v VALUES 1 1 a; !MSETEX 99 a; !HSETEX h; !XADD s MAXLEN | DBSIZE | 0
    ZINCRBY z 0.1 m; ZADD z XX INCR 0.2 m; ZADD z 1 incr 2 b | ZSCORE z m | 0.30000000000000004
    XADD ids MAXLEN = 3 LIMIT 10 5-1 idmp 1 | XRANGE ids - + | 5-1 idmp 1
    !XADD ids IDMP p i 5-1 a 1; XADD ids IDMP p i * a 1 | XLEN ids | 5
    XDELEX ids IDS 1 1-1 | XPENDING ids acked | 2 1-1 1-2 c 2
    XDELEX ids IDS 1 1-1 DELREF | XPENDING ids acked | 1 1-2 1-2 c 1
    XDELEX ids ACKED IDS 3 1-1 1-3 1-4 | XRANGE ids - + | 1-1 a 1 1-2 a 2 1-4 a 4
    XACKDEL ids acked IDS 2 1-1 1-4 | XRANGE ids - + | 1-2 a 2 1-3 a 3 1-4 a 4
    XACKDEL ids acked ACKED IDS 1 1-2 | XRANGE ids - + | 1-1 a 1 1-3 a 3 1-4 a 4
    XTRIM ids DELREF MAXLEN 3 | XPENDING ids acked | 1 1-2 1-2 c 1
    XTRIM ids MAXLEN = 0 LIMIT 5 ACKED | XRANGE ids - + | 1-1 a 1 1-2 a 2 1-4 a 4
    XADD ids DELREF MINID 1-2 5-1 a 5 | XPENDING ids acked | 1 1-2 1-2 c 1
    XNACK ids acked SILENT IDS 1 1-1 | XPENDING ids acked - + 1 | 1-1  1000000 0
    XNACK ids acked FAIL IDS 1 1-1 | XPENDING ids acked | 2 1-1 1-2 c 1";

#[test]
fn commands_of_newer_servers_have_their_effect() {
    for line in COMMANDS.lines().map(str::trim) {
        let [commands, read, reply] = line.split(" | ").collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let mut store = store_at("paris", 1, NOW);
        if line.contains(" ids ") && !line.contains("idmp") {
            (1..=4).for_each(|n| _ = say(&mut store, &format!("XADD ids 1-{n} a {n}")));
            say_all(
                &mut store,
                "XGROUP CREATE ids acked 0; XREADGROUP GROUP acked c COUNT 3 STREAMS ids >",
            );
            say(&mut store, "XACK ids acked 1-3");
        }

        for command in commands.split("; ") {
            let result = replay(&mut store, command.trim_start_matches('!'));
            assert_eq!(
                result.is_err(),
                command.starts_with('!'),
                "{command}: {result:?}"
            );
        }
        assert_eq!(shown(&mut store, read), reply, "{line}");
    }
}

#[test]
fn only_the_source_expires_its_fields_until_the_replay_ends() {
    let mut paris = store_at("paris", 1, NOW);
    replay_all(
        &mut paris,
        &format!("HSET h a 1 b 2 c 3; HPEXPIREAT h {} FIELDS 2 a b", NOW + 10),
    );
    paris.set_time(NOW + 1000);
    replay_all(
        &mut paris,
        &format!("HPEXPIREAT h {} FIELDS 1 b", NOW + 5000),
    );
    assert_eq!(shown(&mut paris, "HKEYS h"), "a b c");

    while paris.release_expiries(1) {}
    paris.set_time(NOW + 2000);
    assert_eq!(shown(&mut paris, "HKEYS h"), "b c");
    assert_eq!(shown(&mut paris, "HPTTL h FIELDS 2 b c"), "3000 -1");
}
