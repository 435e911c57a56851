//! Transactions that read a key and then remove or overwrite its content run at the home, for every such pair of commands.

use quipu_store::{Database, Mode, Reply, flag};

use super::{Connection, parse};
use crate::forwarding::{Context, Plan, QueuedCommand};
use crate::testing::{call, sample_calls, store};

/// A key of each type with a single element, and a command that returns 0 once that is removed.
const KEYS: [(&str, &str); 6] = [
    ("SET key 1", "EXISTS key"),
    ("SADD key 1", "EXISTS key"),
    ("HSET key 1 1", "EXISTS key"),
    ("RPUSH key 1", "EXISTS key"),
    ("ZADD key 1 1", "EXISTS key"),
    ("XADD key 9000000000-0 f v", "XLEN key"),
];

/// Calls that remove content, unlike the samples of their commands.
const REMOVALS: [&str; 11] = [
    "DEL other key",
    "DELEX key",
    "XTRIM key MAXLEN 0",
    "EXPIRE key 0",
    "PEXPIRE key -1",
    "EXPIREAT key 5",
    "PEXPIREAT key 5000",
    "HEXPIRE key 0 FIELDS 1 1",
    "HPEXPIRE key 0 FIELDS 1 1",
    "HEXPIREAT key 5 FIELDS 1 1",
    "HPEXPIREAT key 5000 FIELDS 1 1",
];

/// Runs a call on each type, and returns true if it empties one. The table's properties have no part in this.
fn empties_key(line: &str) -> bool {
    KEYS.iter().any(|(create, count)| {
        let mut store = store("paris", 1);
        let [.., left] = [create, line, count].map(|line| call(&mut store, Database::STORED, line));
        left == Reply::Integer(0)
    })
}

fn connection() -> Connection {
    let mut connection = Connection::new();
    connection.host.at(10_000).store.set_mode(b"s", None);
    connection
}

fn is_forwarded(connection: &mut Connection, lines: &[&str]) -> bool {
    let owned = |line: &&str| {
        let (command, args) = parse(line);
        (command, args.into_iter().map(Vec::from).collect())
    };
    let queue: Vec<QueuedCommand> = lines.iter().map(owned).collect();
    let cx = Context {
        queue: Some(&queue),
        ..Context::default()
    };

    let (exec, args) = parse("EXEC");
    connection
        .forwarder
        .plan(&connection.host, &cx, exec, &args)
        != Plan::Local
}

#[test]
fn every_read_before_every_removal_is_a_decision() {
    let samples = sample_calls();
    let samples = || samples.iter().map(String::as_str);
    let reads: Vec<_> = samples()
        .filter(|line| parse(line).0.has(flag::READ) && line.contains(" key"))
        .chain([
            "MGET other key",
            "SUNIONSTORE other key",
            "INCRBY key 0",
            "SORT key",
        ])
        .collect();
    // A command that grows, such as `SUNIONSTORE`, replaces its key.
    let removals: Vec<_> = samples()
        .filter(|line| !parse(line).0.grows && !line.starts_with("SWAPDB") && empties_key(line))
        .chain(REMOVALS)
        .collect();
    assert!(
        reads.len() > 80 && removals.len() > 40,
        "{reads:?} {removals:?}"
    );

    let [mut default, mut local] = [(); 2].map(|()| connection());
    local.host.store.set_mode(b"", Some(Mode::Local));
    for read in reads {
        for removal in &removals {
            let pair = [read, removal];
            assert!(is_forwarded(&mut default, &pair), "{pair:?}");
            assert!(!is_forwarded(&mut local, &pair), "{pair:?}");
        }
    }
}

#[test]
fn a_transaction_that_hands_out_nothing_stays_local() {
    let mut connection = connection();
    for (lines, expected) in [
        ("GET key; DEL other", false),
        ("INCR key; EXPIRE key 60", false),
        ("GET key; EXPIREAT key 11", false),
        ("SREM key ann; SCARD key", false),
        ("LPUSH key a; LTRIM key 0 9", false),
        ("DEL key; RPUSH key a; LRANGE key 0 -1", false),
        ("ZREMRANGEBYSCORE key 0 5; ZCARD key; ZADD key 9 a", false),
        ("ZREMRANGEBYSCORE key 0 5; ZRANGE key 0 -1", true),
    ] {
        let queue: Vec<_> = lines.split("; ").collect();
        assert_eq!(is_forwarded(&mut connection, &queue), expected, "{lines}");
    }
}

#[test]
fn reading_and_then_overwriting_is_a_decision() {
    let mut connection = connection();
    for (lines, expected) in [
        ("GETSET key 0", true),
        ("SET key 0 GET", true),
        ("SET key 0 EX 9 GET", true),
        ("GET key; SET key 0", true),
        ("GET key; MSET other 0 key 0", true),
        ("INCRBY key 0; SETEX key 9 0", true),
        ("EXISTS key; SET key 0", true),
        ("GETRANGE key 0 3; SETRANGE key 0 0000", true),
        ("BITFIELD key GET u8 0; BITFIELD key SET u8 0 0", true),
        ("GETBIT key 1; SETBIT key 1 0", true),
        ("HGETALL key; HSET key f 0", true),
        ("HINCRBY key f 0; HSET key f 0", true),
        ("ZSCORE key a; ZADD key 0 a", true),
        ("ZINCRBY key 0 a; ZADD key 0 a", true),
        ("LINDEX key 0; LSET key 0 a", true),
        ("SMEMBERS key; SUNIONSTORE key other", true),
        ("COPY key other; SET key 0", true),
        ("SET key get", false),
        ("SET key 0; GET key", false),
        ("GET key; SET other 0", false),
        ("GET key; INCR key", false),
        ("GET key; GETEX key EX 9", false),
        ("HINCRBY key count 1; HSET key last now", false),
        ("HGET key f; HINCRBY key f 1", false),
        ("SETBIT key 1 1; SETBIT key 2 0", false),
        ("BITFIELD key SET u8 0 1; BITFIELD key SET u8 8 1", false),
        ("SMEMBERS key; SADD key a", false),
        ("PFCOUNT key; PFADD key a", false),
    ] {
        let queue: Vec<_> = lines.split("; ").collect();
        assert_eq!(is_forwarded(&mut connection, &queue), expected, "{lines}");
    }
}
