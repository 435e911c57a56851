//! The repair of a damaged snapshot without other sites, while the WAL has all or some of its changes.

use quipu_crdt::{NodeName, ReplicaId};
use quipu_site::data_dir::{File as _, Files as _, Repaired, append_record, repair};
use quipu_store::{Cursor, Database, FORMAT, Replies, Rope, Store, execute};

use super::{Process, snapshot_records};
use crate::cluster::disk::Disk;

/// A write and a read for each data type. `@` stands for the key's prefix, and `#` for the number of the write.
const TYPES: [(&str, &str); 7] = [
    ("INCRBY @counter #", "GET @counter"),
    ("SADD @set member-#", "SCARD @set"),
    ("SET @string #", "GET @string"),
    ("HSET @hash field-# #", "HLEN @hash"),
    ("RPUSH @list element-#", "LRANGE @list 0 -1"),
    ("ZADD @scores # member-#", "ZRANGE @scores 0 -1"),
    ("XADD @stream #-1 field #", "XRANGE @stream - +"),
];

/// The size of a chunk in bytes. Collections span several.
const CHUNK: usize = 1500;

fn call(store: &mut Store, command: &str) -> String {
    let words: Vec<_> = command.split(' ').map(str::as_bytes).collect();
    let mut replies = Replies::default();
    execute(store, Database::STORED, &words, &mut replies);
    format!("{:?}", replies.take())
}

/// Executes commands, and syncs their frames to the WAL.
fn write(process: &mut Process, commands: impl IntoIterator<Item = impl AsRef<str>>) {
    for command in commands {
        let reply = call(&mut process.store, command.as_ref());
        assert!(!reply.contains("Error"), "{reply}");
    }

    for frame in process.store.take_frames() {
        let mut record = Rope::default();
        append_record(&mut record, &frame.bytes);
        process.writer.add(&record);
    }
    process.writer.write().unwrap();
    process.writer.sync().unwrap();
}

/// Writes to a key of each type, once for each number.
fn fill(process: &mut Process, prefix: &str, numbers: std::ops::Range<u32>) {
    for (command, _) in TYPES {
        let command = command.replace('@', prefix);
        let numbered = |number: u32| command.replace('#', &number.to_string());
        write(process, numbers.clone().map(numbered));
    }
}

/// Returns a directory with a snapshot, and the store that wrote it. A trimmed WAL has no write to the keys `old:*`,
/// the later writes to `both:*`, and all writes to `new:*`.
fn directory(is_trimmed: bool) -> (Disk, Store) {
    let disk = Disk::new(1);
    let mut process = Process::start(&disk, 1).unwrap();
    process.store.upgrade_format(FORMAT);
    write(&mut process, ["SET flushed v", "FLUSHALL"]);
    fill(&mut process, "old:", 1..5);
    fill(&mut process, "both:", 1..100);

    let trimmed = if is_trimmed { process.writer.end() } else { 0 };
    fill(&mut process, "both:", 100..150);
    fill(&mut process, "new:", 1..150);
    write(&mut process, ["SET deleted v"]);
    write(
        &mut process,
        ["DEL deleted", "SREM new:set member-1", "LPOP new:list"],
    );

    let Process {
        store,
        writer,
        dir_writer,
        ..
    } = &mut process;
    dir_writer.begin_snapshot();
    dir_writer.add_part(&store.snapshot_head().into());
    let mut from = Some(Cursor::default());
    while let Some(cursor) = from {
        let (chunk, next) = store.snapshot_chunk(cursor, CHUNK);
        dir_writer.add_part(&chunk);
        from = next;
    }
    dir_writer.end_snapshot(writer.end()).unwrap();
    writer.drop_before(trimmed);

    fill(&mut process, "new:", 150..153);
    let Process {
        store,
        writer,
        mut dir_writer,
        ..
    } = process;
    dir_writer
        .write_manifest(writer.segments(), writer.synced())
        .unwrap();
    (disk, store)
}

/// Truncates the snapshot before each record in turn, and also corrupts that record alone. Repairs each of these
/// directories, and passes the record's index, the report and the recovered store to `check`.
fn for_each_damage(disk: &Disk, mut check: impl FnMut(usize, &Repaired, &mut Store)) {
    let (name, records) = snapshot_records(disk);
    assert!(records.len() > 12, "{} records", records.len());

    for index in 0..records.len() {
        let mut corrupt = records.clone();
        *corrupt[index].last_mut().unwrap() ^= 1;

        for bytes in [records[..index].concat(), corrupt.concat()] {
            let damaged = disk.copy();
            let file = damaged.open(&name).unwrap();
            file.cut(0).unwrap();
            file.append(&bytes).unwrap();

            let repaired = Disk::new(2);
            let me = ReplicaId::new(NodeName::new("paris"), 2);
            let report = repair(&damaged, &repaired, 0, Some("paris"), Some(me), |_| {}).unwrap();
            let mut store = Process::start(&repaired, 3).unwrap().store;
            assert!(
                report.lacks_snapshot && report.lost.len() <= 1,
                "{report:?}"
            );
            assert!(!store.has(b"deleted") && !store.has(b"flushed"));
            check(index, &report, &mut store);
        }
    }
}

/// Returns the keys with a prefix for which two stores give different replies.
fn differing_keys(one: &mut Store, other: &mut Store, prefix: &str) -> Vec<String> {
    TYPES
        .iter()
        .map(|(_, read)| read.replace('@', prefix))
        .filter(|read| call(one, read) != call(other, read))
        .map(|read| read.split(' ').nth(1).unwrap().to_owned())
        .collect()
}

#[test]
#[ignore = "slow: large data"]
fn a_complete_wal_replaces_a_damaged_snapshot() {
    let (disk, mut original) = directory(false);
    for_each_damage(&disk, |record, report, store| {
        for prefix in ["old:", "both:", "new:"] {
            let wrong = differing_keys(store, &mut original, prefix);
            assert!(wrong.is_empty(), "record {record}: {wrong:?}");
        }
        assert!(report.keys.is_empty(), "{report:?}");
        // Only the head says which changes the snapshot had.
        assert_eq!(report.is_snapshot_rebuilt, record > 0);
    });
}

#[test]
#[ignore = "slow: large data"]
fn a_trimmed_wal_restores_its_keys_and_incomplete_keys_are_listed() {
    let (disk, mut original) = directory(true);
    for_each_damage(&disk, |record, report, store| {
        assert!(!report.is_snapshot_rebuilt);
        let wrong = differing_keys(store, &mut original, "new:");
        assert!(wrong.is_empty(), "record {record}: {wrong:?}");

        for key in differing_keys(store, &mut original, "both:") {
            assert!(store.has(key.as_bytes()), "record {record}: {key} is lost");
            assert!(
                report.keys.contains(key.as_bytes()),
                "record {record}: {key} is not listed"
            );
        }

        // The old keys are in the first chunk, after the head and a delimiter.
        if record > 2 {
            let wrong = differing_keys(store, &mut original, "old:");
            assert!(wrong.is_empty(), "record {record}: {wrong:?}");
            assert!(!report.keys.iter().any(|key| key.starts_with(b"old:")));
        }
    });
}
