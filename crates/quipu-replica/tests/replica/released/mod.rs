//! A log and a request of each format. Never edit these files: a new format gets new ones beside them.

use std::fs;

use quipu_crdt::{Cart, OrMapState, lattice};
use quipu_replica::Replica;
use tempfile::tempdir;

use crate::Likes;

lattice! {
    struct Shop {
        likes: Likes,
        carts: OrMapState<String, Cart<String>>,
        ..
    }
}

/// The example `service` wrote this log: a snapshot, later records, and zeros that a kill has left.
#[test]
fn a_directory_of_format_1_opens() {
    let directory = tempdir().unwrap();
    fs::write(directory.path().join("log"), include_bytes!("format-1.log")).unwrap();

    let replica = Replica::open(&directory, "paris").unwrap();
    let shop = replica.read(Shop::clone).unwrap();
    assert_eq!(shop.likes.get("post7"), 602);
    assert_eq!(shop.carts.get("ada").unwrap().quantity("tea"), 2);
}

#[test]
fn a_request_of_format_1_is_answered_in_that_format() {
    let directory = tempdir().unwrap();
    let replica = Replica::<Shop>::open(&directory, "paris").unwrap();
    let reply = replica.answer(include_bytes!("format-1.request")).unwrap();
    assert_eq!(reply[0], 1);
}
