//! Restores the RDB files that Redis and Valkey wrote for some commands, and compares each key with the result of
//! the same commands in a store.

#![expect(clippy::unwrap_used, reason = "a test that cannot continue has failed")]

use std::fs;
use std::path::Path;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_rdb::{Input, Item, Reader, seal_dump};
use quipu_store::{FORMAT, Replies, Reply, Store, execute};

fn store() -> Store {
    let mut store = Store::new(ReplicaId::new(NodeName::new("paris"), 1), 7);
    store.upgrade_format(FORMAT);
    store.set_time(1_800_000_000_000);
    store
}

fn call(store: &mut Store, number: usize, args: &[&[u8]]) -> Reply {
    let mut replies = Replies::default();
    let database = store.database(number).unwrap();
    execute(store, database, args, &mut replies);
    replies.take().remove(0)
}

fn call_line(store: &mut Store, database: usize, line: &str) -> Reply {
    call(
        store,
        database,
        &line.split(' ').map(str::as_bytes).collect::<Vec<_>>(),
    )
}

/// Restores all values of a file. Returns their keys with the numbers of their databases.
fn restore(store: &mut Store, file: &[u8]) -> Vec<(usize, String)> {
    let mut reader = Reader::new(Input::new(file)).unwrap();
    let mut keys = Vec::new();
    while let Some(item) = reader.next_item().unwrap() {
        let Item::Value(chunk) = item else { continue };
        let database = usize::try_from(chunk.database).unwrap();
        let expiry = chunk.expiry.unwrap_or(0).to_string();
        let dump = seal_dump(chunk.content, u16::try_from(reader.version()).unwrap());
        let reply = call(
            store,
            database,
            &[b"RESTORE", &chunk.key, expiry.as_bytes(), &dump, b"ABSTTL"],
        );
        let key = String::from_utf8(chunk.key).unwrap();
        assert_eq!(reply, Reply::Status("OK".into()), "{key}");
        keys.push((database, key));
    }
    keys
}

/// Runs reads and a few writes for every type on a key, and returns the replies. Those of sets and hashes are
/// sorted.
fn probe(store: &mut Store, database: usize, key: &str) -> Vec<Reply> {
    let reads = [
        "TYPE k",
        "PEXPIRETIME k",
        "GET k",
        "LRANGE k 0 -1",
        "SMEMBERS k",
        "HGETALL k",
        "ZRANGE k 0 -1 WITHSCORES",
        "PFCOUNT k",
        "XRANGE k - +",
        "XPENDING k all",
        "XPENDING k new",
        "XREADGROUP GROUP all eve STREAMS k >",
        "XREADGROUP GROUP some eve STREAMS k >",
        "XREADGROUP GROUP new eve STREAMS k >",
        "XADD k 9-2 a b",
        "PFADD k a",
        "PFADD k a2",
    ];
    let mut read = |read: &str| {
        let args: Vec<&str> = read
            .split(' ')
            .map(|arg| if arg == "k" { key } else { arg })
            .collect();
        let mut reply = call_line(store, database, &args.join(" "));
        if let Reply::Array(parts) = &mut reply
            && ["SMEMBERS k", "HGETALL k"].contains(&read)
        {
            parts.sort_by_key(|part| format!("{part:?}"));
        }
        reply
    };
    reads.map(&mut read).to_vec()
}

#[test]
fn restored_values_are_those_of_the_same_commands() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../quipu-rdb/tests/samples");
    let commands = fs::read_to_string(directory.join("commands.txt")).unwrap();
    for version in [
        "redis-6.2",
        "redis-7.0",
        "redis-7.2",
        "redis-7.4",
        "redis-8.8",
        "valkey-9.1",
    ] {
        let [mut here, mut there] = [store(), store()];
        let mut database = 0;
        for line in commands.lines() {
            if let Some(number) = line.strip_prefix("SELECT ") {
                database = number.parse().unwrap();
                continue;
            }
            assert!(
                !matches!(call_line(&mut here, database, line), Reply::Error(_)),
                "{line}"
            );
        }

        let file = fs::read(directory.join(format!("{version}.rdb"))).unwrap();
        let keys = restore(&mut there, &file);
        assert!(keys.len() >= 17);
        for (database, key) in keys {
            // These hashes have TTLs on fields, and are not in `commands.txt`.
            if key.starts_with("fields") {
                assert_eq!(
                    call_line(&mut there, database, &format!("HGET {key} a")),
                    Reply::Bulk(b"1".to_vec())
                );
            } else {
                let ours = probe(&mut here, database, &key);
                let theirs = probe(&mut there, database, &key);
                assert_eq!(theirs, ours, "{version}: {key}");
            }
        }
    }
}
