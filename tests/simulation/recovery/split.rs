//! The split of two members that have run the same transaction, and have stopped before they corrected it.

use quipu_site::data_dir::{SplitChild, SplitParent};
use quipu_store::{Frame, Version, once};

use super::*;

const SITES: [&str; 2] = ["oslo", "paris"];

const TRANSACTION: [&str; 4] = [
    "QUIPU.ONCE ids x",
    "INCRBY n 5",
    "HINCRBY h f 5",
    "ZINCRBY z 5 m",
];

/// The read of each counter, and the child that gets it. The id goes to child 0.
const READS: [(&str, u16); 3] = [("GET n", 1), ("HGET h f", 1), ("ZSCORE z m", 0)];

#[test]
fn a_split_counts_a_transaction_once_although_it_separates_id_and_counter() {
    // An earlier attempt may have changed the directories of these members.
    for committed in [&[][..], &[0], &[1], &[0, 1]] {
        let disks = directories_with_duplicate();
        let mut attempt = agree(&disks, 10);
        for at in committed {
            attempt[*at].sync().unwrap();
        }

        for mut parent in agree(&disks, 20) {
            parent.sync().unwrap();
            parent.seal();
            for (read, number) in READS {
                let mut child = child_of(&parent, number);
                once::correct_duplicates(&mut child, false);
                assert_eq!(
                    call(&mut child, read),
                    Reply::Bulk(b"5".to_vec()),
                    "{read}, {committed:?}"
                );
            }
        }
    }
}

#[test]
fn the_children_of_a_split_do_not_wait_for_a_forgotten_site() {
    let record = b"\0forgotten early:lima";
    let disk = Disk::new(1);
    let paris = ReplicaId::new("paris".into(), 1);
    let mut store = open(&disk, paris, 1).unwrap().content.store;
    store.write_reserved(b"", b"7");
    store.write_reserved(record, b"1");

    let disk = save(&mut store);
    let mut parent = SplitParent::load(disk.clone(), &disk, 10).unwrap();
    parent.seal();
    assert!(parent.store().reserved_field(record).is_some());
    assert!(child_of(&parent, 0).reserved_field(record).is_none());
}

fn directories_with_duplicate() -> [Disk; 2] {
    let new_store = |name| {
        open(&Disk::new(1), ReplicaId::new(NodeName::new(name), 1), 1)
            .unwrap()
            .content
            .store
    };
    let [mut oslo, mut paris] = SITES.map(new_store);
    for store in [&mut oslo, &mut paris] {
        store.upgrade_format(crate::class::FIXED.format);
        store.set_time(1_800_000_000_000);
        store.write_reserved(b"", b"7");
        store.set_home(b"", "paris", false);
        for name in SITES {
            store.write_reserved(name.as_bytes(), b"address");
        }

        assert!(once::begin(store, &TRANSACTION.map(words)));
        for line in TRANSACTION {
            call(store, line);
        }
        once::end(store, Vec::new());
    }
    [&mut oslo, &mut paris].map(save)
}

/// Loads the members, and brings them to the same version.
fn agree(disks: &[Disk; 2], seed: u64) -> [SplitParent<Disk>; 2] {
    let mut parents = disks
        .each_ref()
        .map(|disk| SplitParent::load(disk.clone(), disk, seed).unwrap());

    for (from, to) in [(0, 1), (1, 0), (0, 1)] {
        parents[from].correct_duplicates();
        for frame in frames_beyond(&parents[from], &parents[to].version()) {
            parents[to].receive(frame.bytes).unwrap();
        }
    }
    assert!(
        parents
            .iter_mut()
            .all(|parent| !parent.correct_duplicates())
    );
    assert_eq!(parents[0].version(), parents[1].version());
    parents
}

fn frames_beyond(parent: &SplitParent<Disk>, version: &Version) -> Vec<Frame> {
    parent.frames_beyond(version, usize::MAX).unwrap().unwrap()
}

fn child_of(parent: &SplitParent<Disk>, number: u16) -> Store {
    let mut owners = vec![None; parent.store().keys.end() as usize];
    for key in parent.store().split_keys() {
        let read = READS.iter().find(|(read, _)| words(read)[1] == key.key);
        owners[key.cell as usize] = Some(read.map_or(0, |(_, child)| *child));
    }

    let disk = Disk::new(1);
    let child = SplitChild {
        owners: &owners,
        number,
        cluster: 8,
        metadata: &[],
        seed: 30,
    };
    parent.write_child(&disk, &child).unwrap();
    let me = ReplicaId::new(parent.name().into(), 40);
    open(&disk, me, 40).unwrap().content.store
}
