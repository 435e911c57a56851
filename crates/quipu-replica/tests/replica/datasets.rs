//! Names for sets of data.

use std::fs;

use quipu_replica::{Error, Replica, ReplicaOptions};
use tempfile::{TempDir, tempdir};

use crate::{Likes, like, likes, open, sync};

fn named(root: &TempDir, name: &str, dataset: &str) -> Result<Replica<Likes>, Error> {
    ReplicaOptions::new()
        .dataset(dataset)
        .open(root.path().join(name), name)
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
    assert_strangers(&paris, &open(&root, "unnamed"));

    sync(&paris, &tokyo);
    assert_eq!(likes(&tokyo), 2);
}

#[test]
fn the_log_of_another_dataset_is_refused_and_left_alone() {
    let root = tempdir().unwrap();
    like(&named(&root, "paris", "shop").unwrap(), 1);
    let log = || fs::read(root.path().join("paris/log")).unwrap();
    let before = log();

    let unnamed = Replica::open(root.path().join("paris"), "paris");
    for opened in [named(&root, "paris", "logins"), unnamed] {
        assert!(matches!(opened, Err(Error::OtherDataset { .. })));
    }
    assert_eq!(log(), before);
}

#[test]
fn a_rolling_deploy_can_introduce_a_name() {
    let root = tempdir().unwrap();
    let tokyo = open(&root, "tokyo");
    like(&open(&root, "paris"), 1);
    let id = open::<Likes>(&root, "paris").id();

    for count in 2..4 {
        let paris = named(&root, "paris", "shop").unwrap();
        like(&tokyo, 1);
        sync(&tokyo, &paris);
        assert_eq!((likes(&paris), likes(&tokyo)), (count, count));
        assert_eq!(paris.id() == id, cfg!(target_os = "linux"));
    }
    assert!(named(&root, "paris", "logins").is_err());

    let choose = |name, accept| {
        let mut options = ReplicaOptions::new();
        options.dataset("shop").accept_unnamed(accept);
        options.open(root.path().join(name), name).unwrap()
    };
    sync(&choose("new", true), &tokyo);
    assert_strangers(&choose("paris", false), &tokyo);
}
