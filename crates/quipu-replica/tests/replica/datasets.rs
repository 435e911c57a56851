//! Names for sets of data.

use std::fs;

use quipu_replica::{Error, Replica, ReplicaOptions};
use tempfile::{TempDir, tempdir};

use crate::{Likes, like, likes, sync};

fn named(root: &TempDir, name: &str, dataset: &str) -> Result<Replica<Likes>, Error> {
    Replica::open(root.path().join(name), dataset, name)
}

/// Asserts that an exchange fails whichever side calls, and that no change crosses.
fn assert_strangers(one: &Replica<Likes>, other: &Replica<Likes>) {
    like(one, 1);
    like(other, 10);
    let before = (likes(one), likes(other));

    for (caller, peer) in [(one, other), (other, one)].repeat(2) {
        let error = caller
            .sync_with("stranger", |request| peer.answer(request))
            .unwrap_err();
        assert!(error.to_string().contains("the dataset `shop`"), "{error}");
    }
    assert_eq!((likes(one), likes(other)), before);
}

#[test]
fn only_replicas_of_the_same_dataset_merge() {
    let root = tempdir().unwrap();
    let [paris, tokyo] = ["paris", "tokyo"].map(|name| named(&root, name, "shop").unwrap());
    assert_strangers(&paris, &named(&root, "logins", "logins").unwrap());

    sync(&paris, &tokyo);
    assert_eq!(likes(&tokyo), 1);
}

#[test]
fn the_log_of_another_dataset_is_refused_and_left_alone() {
    let root = tempdir().unwrap();
    like(&named(&root, "paris", "shop").unwrap(), 1);
    let log = || fs::read(root.path().join("paris/log")).unwrap();
    let before = log();

    let opened = named(&root, "paris", "logins");
    assert!(matches!(opened, Err(Error::OtherDataset { .. })));
    assert_eq!(log(), before);
}

#[test]
fn a_replica_needs_the_name_of_its_data() {
    let opened = ReplicaOptions::new().open::<Likes>(tempdir().unwrap(), "paris");
    assert!(matches!(opened, Err(Error::NoDataset)));
}
