//! The zeros at the end of a WAL file are neither damage nor a part of a backup.

use quipu_site::data_dir::{backup, verify};

use super::*;

/// Returns a directory whose WAL ends with padding, and the process that writes it.
fn padded_directory() -> (Disk, Process) {
    let disk = Disk::new(1);
    disk.set_segment_size(1 << 20);
    write_name(&disk, "paris").unwrap();

    let mut process = Process::start(&disk, 1).unwrap();
    process.lengthen_wal();
    for _ in 0..3 {
        increment(&mut process);
    }
    let writer = &process.writer;
    process
        .dir_writer
        .write_manifest(writer.segments(), writer.synced())
        .unwrap();

    assert!(wal_size(&disk) > process.writer.end());
    (disk, process)
}

fn increment(process: &mut Process) {
    call(&mut process.store, "INCR k");
    process.log_frames();
    process.writer.write().unwrap();
    process.writer.sync().unwrap();
}

fn wal_size(disk: &Disk) -> u64 {
    disk.size_of(|name| name.starts_with("log-")) as u64
}

#[test]
fn a_small_write_does_not_change_the_size_of_the_file() {
    let (disk, mut process) = padded_directory();
    let before = wal_size(&disk);
    increment(&mut process);
    assert_eq!(wal_size(&disk), before);
}

#[test]
fn padding_is_not_reported() {
    let (disk, _) = padded_directory();
    verify(&disk, 0, |_| {}).unwrap();

    let mut opened = open(&disk, ReplicaId::new(NodeName::new("paris"), 2), 2).unwrap();
    assert_eq!(opened.notes, [""; 0]);
    assert_eq!(count(&mut opened.content.store), 3);
}

#[test]
fn a_backup_ends_with_the_last_record() {
    let (disk, mut process) = padded_directory();
    let saved = Disk::new(2);
    backup(&disk, &saved, 0, |_| increment(&mut process)).unwrap();

    saved.change_wals(|bytes| assert_eq!(records(bytes).1, bytes.len()));
    assert!(count(&mut Process::start(&saved, 2).unwrap().store) >= 3);
}

#[test]
fn synced_records_that_have_become_zeros_are_not_taken_for_padding() {
    let (disk, process) = padded_directory();
    let end = usize::try_from(process.writer.end()).unwrap();
    disk.change_wals(|bytes| bytes[end - 40..].fill(0));

    assert!(verify(&disk, 0, |_| {}).is_err());
    assert!(Process::start(&disk, 2).is_err());
}
