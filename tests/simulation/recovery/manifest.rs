//! After a power cut, the manifest lists no file that the disk lacks.
//!
//! A power cut keeps or loses each unsynced name at random, so the tests try many outcomes.

use std::io;

use super::{Disk, Process, call, count};

const OUTCOMES: u64 = 200;

/// The increments in the directory of [`process_with_segments`].
const COUNT: i64 = 5;

/// Returns a process that has synced [`COUNT`] increments to several WAL segments.
fn process_with_segments(disk: &Disk) -> Process {
    let mut process = Process::start(disk, 1).unwrap();
    process.writer.limit_segment_size(1);
    for _ in 0..COUNT {
        call(&mut process.store, "INCR k");
        process.log_frames();
        process.writer.write().unwrap();
        process.writer.sync().unwrap();
    }
    process
}

fn write_manifest(process: &mut Process) -> io::Result<()> {
    let writer = &process.writer;
    process
        .dir_writer
        .write_manifest(writer.segments(), writer.synced())
}

#[track_caller]
fn expect_all_data_after_a_power_cut(disk: &Disk) {
    disk.cut_power();
    let mut process = Process::start(disk, 9).unwrap();
    assert_eq!(count(&mut process.store), COUNT);
}

#[test]
fn a_segment_that_a_killed_process_has_left_is_synced_before_it_is_listed() {
    for seed in 0..OUTCOMES {
        let disk = Disk::new(seed);
        let mut process = process_with_segments(&disk);
        let listed = process.writer.segments().len();

        // The next segment gets its name, but that is not synced.
        disk.set_failing(1);
        process.writer.write().unwrap_err();
        let mut process = Process::start(&disk, 3).unwrap();
        assert_eq!(process.writer.segments().len(), listed + 1);

        disk.set_failing(2);
        let _ = write_manifest(&mut process);
        expect_all_data_after_a_power_cut(&disk);
    }
}

#[test]
fn no_segment_is_deleted_until_the_disk_has_set_the_old_manifest_aside() {
    for seed in 0..OUTCOMES {
        let disk = Disk::new(seed);
        let mut process = process_with_segments(&disk);

        // A site keeps the segments that its snapshot covers for as long as a peer needs them.
        let kept = process.writer.segments().to_vec();
        process.advance_snapshot();
        while process.snapshot.is_some() {
            process.advance_snapshot();
        }
        let synced = process.writer.synced();
        process.dir_writer.write_manifest(&kept, synced).unwrap();
        assert!(process.writer.segments().len() < kept.len());

        disk.set_room(0);
        disk.set_failing(1);
        write_manifest(&mut process).unwrap_err();
        write_manifest(&mut process).unwrap_err();
        expect_all_data_after_a_power_cut(&disk);
    }
}
