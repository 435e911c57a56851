//! Waiting for changes.

use std::time::Duration;
use std::{fs, thread};

use quipu_replica::Error;
use tempfile::tempdir;

use crate::{Likes, like, open, sync};

#[test]
fn a_watcher_reports_local_and_received_changes_once() {
    let root = tempdir().unwrap();
    let (paris, tokyo) = (open(&root, "paris"), open(&root, "tokyo"));
    like(&paris, 1);
    let mut watchers = [paris.watch(), tokyo.watch()];
    let mut poll = || {
        watchers
            .each_mut()
            .map(|watcher| watcher.wait(Duration::ZERO).unwrap())
    };
    assert_eq!(poll(), [false, false]);

    like(&paris, 1);
    like(&paris, 1);
    assert_eq!(poll(), [true, false]);
    sync(&paris, &tokyo);
    assert_eq!(poll(), [false, true]);

    like(&paris, 0);
    sync(&paris, &tokyo);
    assert_eq!(poll(), [false, false]);
}

#[test]
fn a_wait_ends_with_a_change_or_with_the_replica() {
    let root = tempdir().unwrap();
    let paris = open::<Likes>(&root, "paris");
    let mut changes = paris.watch();
    let waiting = thread::spawn(move || [(); 2].map(|()| changes.wait(Duration::from_mins(1))));

    like(&paris, 1);
    drop(paris);
    assert!(matches!(
        waiting.join().unwrap(),
        [Ok(true), Err(Error::Stopped(_))]
    ));
}

#[test]
fn a_watcher_learns_why_the_replica_has_stopped() {
    let root = tempdir().unwrap();
    let paris = open::<Likes>(&root, "paris");
    let mut changes = paris.watch();

    fs::remove_dir_all(root.path().join("paris")).unwrap();
    paris
        .update(|likes, me| likes.add(me, "post".into(), 1))
        .unwrap_err();
    let error = changes.wait(Duration::MAX).unwrap_err();
    assert!(error.to_string().contains("deleted"), "{error}");
}
