//! Crash tests of the data directory on a simulated disk. The disk tears writes, loses unsynced data, and fills up. A
//! sync can also fail and lose its data, although the next sync succeeds.
//!
//! A process increments one counter. After each restart, the count must lie between the confirmed one and the highest
//! one executed.

mod damaged_snapshot;
mod manifest;
mod padding;
mod restore;
mod split;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_site::data_dir::{
    DataDirWriter, File as _, Files as _, PendingSync, WalWriter, append_record, file_name,
    has_manifest, identify, open, record, records, repair, write_name,
};
use quipu_store::{Cursor, Database, Replies, Reply, Rope, Store, execute};

use crate::cluster::disk::{Disk, OpenFile};
use crate::search::seeds;

/// Number of seeds in an ordinary run.
const SEEDS: u64 = 1_000;

/// A simulated server process that increments the key `k`, and keeps its WAL and snapshots in a data directory.
struct Process {
    store: Store,
    writer: WalWriter<Disk>,
    dir_writer: DataDirWriter<Disk>,
    /// True once this process has written to its own WAL segment.
    has_segment: bool,
    /// A sync that is running.
    sync: Option<PendingSync<OpenFile>>,
    /// The unfinished snapshot: the WAL position that it covers, and the cursor of its next part. The cursor is `None`
    /// once all parts are written.
    snapshot: Option<(u64, Option<Cursor>)>,
}

/// The end position of each commit in the WAL, with the counter's value after it.
#[derive(Default)]
struct Counts(Vec<(u64, i64)>);

impl Counts {
    /// Returns the count in the WAL up to a position.
    fn at(&self, position: u64) -> i64 {
        self.0
            .iter()
            .rev()
            .find(|(end, _)| *end <= position)
            .map_or(0, |(_, count)| *count)
    }
}

/// Returns the counter's value in a store.
fn count(store: &mut Store) -> i64 {
    let mut replies = Replies::default();
    execute(store, Database::STORED, &[b"GET", b"k"], &mut replies);
    match replies.take().pop() {
        Some(Reply::Bulk(count)) => std::str::from_utf8(&count).unwrap().parse().unwrap(),
        _ => 0,
    }
}

/// Returns a directory with the pending frames of a store.
fn save(store: &mut Store) -> Disk {
    let disk = Disk::new(1);
    let tail = open(&disk, store.id(), 1).unwrap().tail;
    let mut writer = WalWriter::new(disk.clone(), tail);
    for frame in store.take_frames() {
        let mut record = Rope::default();
        append_record(&mut record, &frame.bytes);
        writer.add(&record);
    }

    writer.write().unwrap();
    writer.sync().unwrap();
    write_name(&disk, store.id().node.as_str()).unwrap();
    disk
}

/// Runs a command, and returns its reply.
fn call(store: &mut Store, line: &str) -> Reply {
    let mut replies = Replies::default();
    execute(store, Database::STORED, &words(line), &mut replies);
    replies.take().remove(0)
}

fn words(line: &str) -> Vec<&[u8]> {
    line.split(' ').map(str::as_bytes).collect()
}

impl Process {
    /// Recovers a process from the directory. Fails if it cannot be opened, or if its WAL has a gap.
    fn start(disk: &Disk, incarnation: u64) -> Result<Self, String> {
        let me = ReplicaId::new(NodeName::new("paris"), incarnation);
        let opened = open(disk, me, incarnation).map_err(|error| error.to_string())?;
        if !opened.content.waiting.is_empty() {
            return Err("a frame is missing in the middle of the WAL".to_owned());
        }
        let dir_writer = DataDirWriter::new(disk.clone(), opened.tail.snapshot);
        let mut writer = WalWriter::new(disk.clone(), opened.tail);
        writer.enable_padding();
        Ok(Self {
            store: opened.content.store,
            writer,
            dir_writer,
            has_segment: false,
            sync: None,
            snapshot: None,
        })
    }

    /// Executes commands, and adds their frame to the WAL.
    fn commit(&mut self, rng: &mut fastrand::Rng) {
        for _ in 0..rng.usize(1..4) {
            execute(
                &mut self.store,
                Database::STORED,
                &[b"INCR", b"k"],
                &mut Replies::default(),
            );
        }

        if rng.u8(..4) == 0 {
            let key = [rng.u8(b'a'..b'g')];
            let value = vec![rng.u8(..2); rng.usize(..100)];
            execute(
                &mut self.store,
                Database::STORED,
                &[b"SET", &key, &value],
                &mut Replies::default(),
            );
        }
        self.log_frames();
    }

    /// Adds a frame that makes the WAL's file long enough to get padding.
    fn lengthen_wal(&mut self) {
        call(&mut self.store, &format!("SET long {}", "x".repeat(8000)));
        self.log_frames();
    }

    /// Adds the frames of the executed commands to the WAL.
    fn log_frames(&mut self) {
        for frame in self.store.take_frames() {
            let mut record = Rope::default();
            append_record(&mut record, &frame.bytes);
            self.writer.add(&record);
        }
    }

    /// Takes the next step of a snapshot. The last step waits until the WAL is synced, and drops the part that the
    /// snapshot replaces.
    fn advance_snapshot(&mut self) {
        match self.snapshot {
            None => {
                self.dir_writer.begin_snapshot();
                self.dir_writer.add_part(&self.store.snapshot_head().into());
                self.snapshot = Some((self.writer.end(), Some(Cursor::default())));
            }
            Some((position, Some(from))) => {
                let (part, next) = self.store.snapshot_chunk(from, 20);
                self.dir_writer.add_part(&part);
                self.snapshot = Some((position, next));
            }
            Some((position, None)) if self.writer.synced() == self.writer.end() => {
                self.snapshot = None;
                if self.dir_writer.end_snapshot(position).is_some() {
                    self.writer.drop_before(position);
                }
            }
            Some(_) => {}
        }
    }
}

/// Runs one seed, and returns the number of faults that have happened.
fn run(seed: u64) -> Result<usize, String> {
    let mut rng = fastrand::Rng::with_seed(seed);
    let disk = Disk::new(rng.u64(..));
    let has_long_files = seed.is_multiple_of(3);
    if has_long_files {
        disk.set_segment_size(30_000);
    }

    let mut counts = Counts::default();
    let mut incarnation = 1;
    let mut process = Process::start(&disk, incarnation)?;
    // The highest confirmed counts: `written` must survive a kill, and `synced` a power cut.
    let mut written = 0;
    let mut synced = 0;
    // The highest count that a restart may find.
    let mut max = 0;
    // The written position of the WAL after the previous step.
    let mut position = 0;

    for _ in 0..rng.usize(20..200) {
        match rng.u8(..100) {
            0..4 if has_long_files => process.lengthen_wal(),
            0..40 => {
                process.commit(&mut rng);
                counts
                    .0
                    .push((process.writer.end(), count(&mut process.store)));
            }
            40..65 => process.has_segment |= process.writer.write().is_ok(),
            65..72 => process.sync = process.sync.take().or_else(|| process.writer.begin_sync()),
            72..80 => {
                if let Some(sync) = process.sync.take() {
                    let _ = process.writer.end_sync(sync.run());
                }
            }
            80..87 => process.advance_snapshot(),
            87..90 => {
                _ = process
                    .dir_writer
                    .write_manifest(process.writer.segments(), process.writer.synced());
            }
            90..93 => disk.set_room(if rng.bool() {
                rng.usize(..300)
            } else {
                usize::MAX
            }),
            93..95 => disk.set_failing(if rng.bool() { rng.usize(1..4) } else { 0 }),
            _ => {
                let has_power = rng.bool();
                if !has_power {
                    disk.cut_power();
                }

                let made = count(&mut process.store);
                // Until a process has begun its segment, a power cut can restore the previous one's writes.
                max = if process.has_segment {
                    made
                } else {
                    made.max(max)
                };

                incarnation += 1;
                process = Process::start(&disk, incarnation)?;
                let found = count(&mut process.store);
                let min = if has_power { written } else { synced };
                if !(min..=max).contains(&found) {
                    return Err(format!(
                        "{found} are there, {min} were confirmed, and {max} made"
                    ));
                }

                counts.0.retain(|(_, count)| *count <= found);
                written = found.min(written);
                synced = found.min(synced);
                position = process.writer.written();
            }
        }

        if process.writer.written() < position {
            // A sync has failed, so data that was written but not synced may be lost.
            written = synced;
        }
        position = process.writer.written();
        written = written.max(counts.at(position));
        synced = synced.max(counts.at(process.writer.synced()));
    }
    Ok(disk.faults())
}

#[test]
#[ignore = "slow: many seeds"]
fn confirmed_writes_survive_all_disk_faults() {
    run_each(seeds(SEEDS));
}

#[test]
fn a_few_seeds() {
    run_each(SEEDS + 1..SEEDS + 11);
}

fn run_each(seeds: std::ops::Range<u64>) {
    let mut faults = 0;
    for seed in seeds {
        match run(seed) {
            Ok(count) => faults += count,
            Err(error) => {
                panic!(
                    "{error}\nrepeat: QUIPU_SEED={seed} cargo test -p quipu-simulation -- --ignored recovery::confirmed"
                )
            }
        }
    }
    println!("{faults} faults");
}

/// Returns a directory with a snapshot and several WAL segments.
fn directory_with_a_snapshot() -> Disk {
    let disk = Disk::new(1);
    let mut rng = fastrand::Rng::with_seed(1);
    let mut process = Process::start(&disk, 1).unwrap();
    // With these keys, the snapshot has several chunks.
    for _ in 0..20 {
        process.commit(&mut rng);
    }

    for step in 0..60 {
        process.commit(&mut rng);
        process.writer.write().unwrap();
        process.writer.sync().unwrap();
        if step < 20 {
            process.advance_snapshot();
        }
    }
    process
        .dir_writer
        .write_manifest(process.writer.segments(), process.writer.synced())
        .unwrap();
    disk
}

/// Returns the name of a directory's snapshot file, and its records.
fn snapshot_records(disk: &Disk) -> (String, Vec<Vec<u8>>) {
    let mut names = disk.list().unwrap().into_iter();
    let name = names.find(|name| name.starts_with("copy-0")).unwrap();
    let bytes = disk.open(&name).unwrap().bytes();
    let parts = records(&bytes).0.into_iter().map(record).collect();
    (name, parts)
}

#[test]
fn a_snapshot_that_is_truncated_between_two_records_is_refused_and_reported_by_repair() {
    let disk = directory_with_a_snapshot();
    let (name, records) = snapshot_records(&disk);
    assert!(records.len() > 4, "{} records", records.len());

    for kept in 0..=records.len() {
        let disk = disk.copy();
        let length = records[..kept].concat().len() as u64;
        disk.open(&name).unwrap().cut(length).unwrap();
        let is_truncated = kept < records.len();

        let error = Process::start(&disk, 2).err();
        let expected = format!("`{name}` is damaged or truncated at byte {length}");
        assert_eq!(error, is_truncated.then_some(expected));

        for alone in [None, Some(ReplicaId::new(NodeName::new("paris"), 2))] {
            let repaired = Disk::new(2);
            let report = repair(&disk, &repaired, 0, Some("paris"), alone, |_| {}).unwrap();
            assert_eq!(report.lacks_snapshot, is_truncated, "{kept} records");
            if !is_truncated {
                let mut process = Process::start(&repaired, 3).unwrap();
                assert!(count(&mut process.store) >= 60);
            }
        }
    }
}

#[test]
fn the_error_names_a_missing_or_truncated_file() {
    let disk = directory_with_a_snapshot();
    let names = disk
        .list()
        .unwrap()
        .into_iter()
        .filter(|name| name.contains("-0"));
    let names: Vec<String> = names.collect();
    assert!(names.len() > 5 && names[0].starts_with("copy"), "{names:?}");

    for name in names {
        let length = disk.open(&name).unwrap().bytes().len();
        for new_length in [None, Some(0), Some(length / 2), Some(length - 1)] {
            let disk = disk.copy();
            match new_length {
                None => disk.remove(&name).unwrap(),
                Some(new_length) => disk.open(&name).unwrap().cut(new_length as u64).unwrap(),
            }
            let error = Process::start(&disk, 2).err().unwrap_or_default();
            assert!(
                error.contains(&name),
                "{name} with {new_length:?} of {length} bytes: {error}"
            );
        }
    }
}

#[test]
fn a_write_that_the_full_disk_has_cut_short_does_not_look_like_corruption_after_a_power_cut() {
    for seed in 0..500 {
        let disk = Disk::new(seed);
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut process = Process::start(&disk, 1).unwrap();
        process.writer.write().unwrap();
        process.commit(&mut rng);
        process.writer.write().unwrap();
        let confirmed = count(&mut process.store);

        disk.set_room(rng.usize(1..20));
        process.commit(&mut rng);
        process.writer.write().unwrap_err();
        process.writer.sync().unwrap();

        disk.set_room(usize::MAX);
        process.commit(&mut rng);
        process.commit(&mut rng);
        process.writer.write().unwrap();
        disk.cut_power();

        let mut process = Process::start(&disk, 2).unwrap();
        assert!(count(&mut process.store) >= confirmed);
    }
}

#[test]
fn a_segment_is_read_only_up_to_the_start_of_the_next() {
    let disk = Disk::new(1);
    let mut rng = fastrand::Rng::with_seed(1);
    let mut process = Process::start(&disk, 1).unwrap();
    let mut commit = |process: &mut Process| {
        process.commit(&mut rng);
        process
            .writer
            .write()
            .and_then(|()| process.writer.sync())
            .unwrap();
        process.writer.synced()
    };

    let middle = commit(&mut process);
    process
        .dir_writer
        .write_manifest(process.writer.segments(), middle)
        .unwrap();
    let other = disk.copy();
    commit(&mut process);

    // Another process has continued from the middle.
    let mut process = Process::start(&other, 2).unwrap();
    commit(&mut process);
    let name = file_name("log", middle);
    disk.create(&name)
        .unwrap()
        .append(&other.open(&name).unwrap().bytes())
        .unwrap();

    let mut found = Process::start(&disk, 3).unwrap();
    assert_eq!(count(&mut found.store), count(&mut process.store));
}

#[test]
fn a_copied_directory_gets_a_new_id() {
    let disk = Disk::new(1);
    let number = |disk: &Disk, new, has_moved| identify(disk, new, has_moved).unwrap();
    assert_eq!([1, 2].map(|new| number(&disk, new, false)), [[1], [1]]);

    let copy = disk.copy();
    disk.cut_power();
    assert_eq!(number(&disk, 3, false), [1]);
    assert_eq!([4, 5].map(|new| number(&copy, new, false)), [[4], [4]]);
    // The copy replaces the original, and takes over its id.
    assert_eq!(number(&copy, 6, true), [4, 1]);
    assert_eq!(number(&copy, 7, false), [4, 1]);
}

#[test]
fn a_moved_copy_does_not_take_over_the_id_of_an_original_that_still_runs() {
    let original = Disk::new(1);
    assert_eq!(identify(&original, 1, false).unwrap(), [1]);
    let beside = original.copy();
    assert_eq!(identify(&beside, 2, false).unwrap(), [2]);

    let moved = beside.copy();
    assert_eq!(identify(&moved, 3, true).unwrap(), [2]);
}

#[test]
fn a_full_disk_does_not_look_like_a_deleted_manifest() {
    let disk = Disk::new(1);
    let mut rng = fastrand::Rng::with_seed(1);
    let mut process = Process::start(&disk, 1).unwrap();
    while process.writer.segments().len() < 3 {
        process.commit(&mut rng);
        process
            .writer
            .write()
            .and_then(|()| process.writer.sync())
            .unwrap();
    }

    let logs = process.writer.segments();
    let synced = process.writer.synced();
    process.dir_writer.write_manifest(logs, synced).unwrap();

    disk.set_room(0);
    assert!(
        process
            .dir_writer
            .write_manifest(&logs[1..], synced)
            .is_err()
    );
    assert!(disk.open("folder").is_err() && has_manifest(&disk).unwrap());

    disk.set_room(usize::MAX);
    process
        .dir_writer
        .write_manifest(&logs[1..], synced)
        .unwrap();
    disk.remove("folder").unwrap();
    assert!(!has_manifest(&disk).unwrap());
}

/// The server subtracts this bound from its memory while the buffer grows. A lower one would cause evictions.
#[test]
fn the_writers_buffer_never_outgrows_its_announced_bound() {
    let mut rng = fastrand::Rng::with_seed(1);
    let disk = Disk::new(1);
    let me = ReplicaId::new(NodeName::new("paris"), 1);
    let mut writer = WalWriter::new(disk.clone(), open(&disk, me, 1).unwrap().tail);

    for _ in 0..200 {
        let bits = rng.u8(..18);
        let size = rng.usize(..1_usize << bits);
        let mut records = Rope::default();
        append_record(&mut records, &Rope::sharing(vec![1; size + 1]));

        let bound = writer.max_memory_after(&records);
        writer.add(&records);
        assert!(writer.memory() <= bound, "{size}");
    }
}
