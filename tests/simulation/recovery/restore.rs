//! The restore of a backup in place of a directory that returns later.

use quipu_site::data_dir::{Restore, RestorePlan};
use quipu_store::FORMAT;

use super::*;

const NOW: u64 = 1_800_000_000_000;

#[test]
fn the_old_directory_of_a_restored_site_brings_no_removed_increments_back() {
    let mut old = load(&Disk::new(1), "oslo", 1);
    old.write_reserved(b"", b"7");
    old.write_reserved(b"oslo", b"address");
    call(&mut old, "INCRBY k 1000");
    let backup = save(&mut old);

    // Oslo continues its sum while Paris deletes the counter.
    let mut paris = load(&backup.copy(), "paris", 2);
    for (store, line) in [(&mut old, "INCR k"), (&mut paris, "DEL k")] {
        call(store, line);
        assert!(store.take_frames().count() > 0);
    }

    let restore = Restore::load(backup.clone(), &backup, RestorePlan::default(), 3).unwrap();
    restore.apply(NOW).unwrap();

    // The restored site confirms the deletion, and no client writes there.
    let mut restored = load(&backup, "oslo", 4);
    paris.merge(restored.snapshot()).unwrap();
    restored.merge(paris.snapshot()).unwrap();
    let known_by_all = paris.version().intersection(&restored.version());
    paris.free_tombstones(&["oslo".into()], &known_by_all, |_| None);
    assert_eq!(paris.tombstone_bytes(), 0);

    paris.merge(old.snapshot()).unwrap();
    assert_eq!(count(&mut paris), 0);
}

/// Returns the data of a directory, as a new incarnation of a site.
fn load(disk: &Disk, name: &str, incarnation: u64) -> Store {
    let me = ReplicaId::new(NodeName::new(name), incarnation);
    let mut store = open(disk, me, incarnation).unwrap().content.store;
    store.upgrade_format(FORMAT);
    store.set_time(NOW);
    store
}
