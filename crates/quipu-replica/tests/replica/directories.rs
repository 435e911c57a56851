//! Directories that are reopened, shared, copied, restored, wiped and damaged.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use quipu_crdt::{GCounter, MvRegisterState};
use quipu_replica::{CallError, Error, Replica, ReplicaOptions};
use tempfile::tempdir;

use crate::{Likes, like, likes, open, sync};

/// The ways in which a log loses changes. Each gets its path and a backup.
const LOSSES: [fn(&Path, &[u8]); 3] = [
    |log, _| fs::remove_dir_all(log.parent().unwrap()).unwrap(),
    |log, backup| fs::write(log, backup).unwrap(),
    |log, backup| {
        fs::remove_file(log).unwrap();
        fs::write(log, backup).unwrap();
    },
];

#[test]
#[cfg(target_os = "linux")]
fn a_restart_keeps_the_id_but_a_copy_does_not() {
    let root = tempdir().unwrap();
    let id = open::<Likes>(&root, "paris").id();
    for count in 0..3 {
        let paris = open(&root, "paris");
        assert_eq!((paris.id(), likes(&paris)), (id, count));
        like(&paris, 1);
    }

    let copy = tempdir().unwrap();
    fs::copy(root.path().join("paris/log"), copy.path().join("log")).unwrap();
    let copy = Replica::open(&copy, "shop", "paris").unwrap();
    let paris = open(&root, "paris");
    like(&copy, 10);
    like(&paris, 100);
    sync(&paris, &copy);
    assert_eq!((paris.id(), likes(&paris), likes(&copy)), (id, 113, 113));
}

#[test]
fn an_id_lasts_as_long_as_its_file() {
    let root = tempdir().unwrap();
    let path = |name| root.path().join(name);
    let open_at = |directory, id_file| {
        ReplicaOptions::new()
            .dataset("shop")
            .id_file(path(id_file))
            .open::<Likes>(path(directory), "paris")
    };
    let open = |id_file| open_at("data", id_file);

    let id = open("id").unwrap().id();
    like(&open("id").unwrap(), 1);
    assert_eq!(open("id").unwrap().id(), id);
    fs::remove_file(path("id")).unwrap();
    assert_ne!(open("id").unwrap().id(), id);

    fs::write(path("notes"), "keep").unwrap();
    for (id_file, reason) in [("data/id", "would be copied"), ("notes", "not an ID file")] {
        assert!(open(id_file).unwrap_err().to_string().contains(reason));
    }
    assert_eq!(fs::read(path("notes")).unwrap(), b"keep");

    let _first = open("id").unwrap();
    let second = open_at("other", "id");
    assert!(matches!(second, Err(Error::Locked(_))));
}

#[test]
fn either_side_of_a_receipt_may_lose_its_changes() {
    for (lose, does_loser_call) in LOSSES
        .into_iter()
        .flat_map(|lose| [(lose, true), (lose, false)])
    {
        let exchange = |loser: &_, other: &_| {
            if does_loser_call {
                sync(loser, other)
            } else {
                sync(other, loser)
            }
        };
        let root = tempdir().unwrap();
        let log = root.path().join("paris/log");
        let (paris, tokyo) = (open(&root, "paris"), open(&root, "tokyo"));

        like(&paris, 1);
        let backup = fs::read(&log).unwrap();
        like(&paris, 10);
        like(&tokyo, 100);
        exchange(&paris, &tokyo);
        exchange(&paris, &tokyo);

        drop(paris);
        lose(&log, &backup);
        let paris = open(&root, "paris");
        like(&paris, 1000);
        exchange(&paris, &tokyo);
        assert_eq!((likes(&paris), likes(&tokyo)), (1111, 1111));
    }
}

#[test]
fn a_replica_stops_if_its_directory_is_replaced_while_it_runs() {
    for lose in LOSSES {
        let root = tempdir().unwrap();
        let log = root.path().join("paris/log");
        let paris = open(&root, "paris");
        let backup = fs::read(&log).unwrap();
        like(&paris, 1);

        lose(&log, &backup);
        let refused = paris.update(|likes, me| likes.add(me, "post".into(), 1));
        assert!(matches!(refused, Err(CallError::Replica(Error::Replaced))));
        assert!(matches!(paris.read(Likes::len), Err(Error::Stopped(_))));
        assert_ne!(open::<Likes>(&root, "paris").id(), paris.id());
    }
}

#[test]
fn a_torn_write_is_dropped_and_the_log_continues() {
    let root = tempdir().unwrap();
    let log = root.path().join("paris/log");
    for count in 0..3 {
        let paris = open(&root, "paris");
        assert_eq!(likes(&paris), count);
        like(&paris, 1);
        like(&paris, 100);
        drop(paris);

        let bytes = fs::read(&log).unwrap();
        fs::write(&log, &bytes[..bytes.len() - 3]).unwrap();
    }
}

#[test]
fn an_unreadable_log_is_reported_and_left_alone() {
    let root = tempdir().unwrap();
    let log = root.path().join("log");
    like(&Replica::open(&root, "shop", "paris").unwrap(), 1);
    assert!(matches!(
        Replica::<GCounter>::open(&root, "shop", "paris"),
        Err(Error::WrongType(_))
    ));

    let intact = fs::read(&log).unwrap();
    for (offset, reason) in [
        (0, "damaged"),
        (14, "format 3"),
        (intact.len() - 5, "damaged"),
    ] {
        let mut bytes = intact.clone();
        bytes[offset] ^= 1;
        fs::write(&log, &bytes).unwrap();

        let error = Replica::<Likes>::open(&root, "shop", "paris").unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
        assert_eq!(fs::read(&log).unwrap(), bytes);
    }
}

#[test]
fn the_log_does_not_grow_with_age() {
    let root = tempdir().unwrap();
    for letter in 'a'..='t' {
        let paris = open::<MvRegisterState<String>>(&root, "paris");
        paris
            .update(|register, me| register.set(me, letter.to_string().repeat(20_000)))
            .unwrap();
        let bytes = fs::metadata(root.path().join("paris/log")).unwrap().len();
        assert!(bytes < 200_000, "{bytes} bytes");
    }
}

#[test]
fn a_start_copies_no_log_and_leaves_no_other_file() {
    let root = tempdir().unwrap();
    like(&open(&root, "paris"), 1);
    let inode = || fs::metadata(root.path().join("paris/log")).unwrap().ino();
    let before = inode();
    fs::write(root.path().join("paris/log.new"), "a killed compaction").unwrap();

    assert_eq!(likes(&open(&root, "paris")), 1);
    assert_eq!(inode(), before);
    assert_eq!(fs::read_dir(root.path().join("paris")).unwrap().count(), 1);
}

#[test]
fn a_clone_made_of_hard_links_gets_its_own_log() {
    let root = tempdir().unwrap();
    like(&open(&root, "paris"), 1);
    fs::create_dir(root.path().join("tokyo")).unwrap();
    fs::hard_link(root.path().join("paris/log"), root.path().join("tokyo/log")).unwrap();

    for (name, amount) in [("paris", 10), ("tokyo", 100)] {
        like(&open(&root, name), amount);
    }
    assert_eq!(
        ["paris", "tokyo"].map(|name| likes(&open(&root, name))),
        [11, 101]
    );
}
