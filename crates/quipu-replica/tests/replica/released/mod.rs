//! Logs, an ID file and messages of each format. Never edit these files: a new format gets new ones beside them.

use std::convert::Infallible;
use std::fs;

use quipu_crdt::{BoundedCounter, Cart, CartState, GSet, OrMapState, Text, lattice};
use quipu_replica::{CallError, Error, Replica, ReplicaOptions};
use serde::{Deserialize, Serialize};
use tempfile::tempdir;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::{Likes, likes, open};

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

    let replica = Replica::open(&directory, "shop", "paris").unwrap();
    let shop = replica.read(Shop::clone).unwrap();
    assert_eq!(shop.likes.get("post7"), 602);
    assert_eq!(shop.carts.get("ada").unwrap().quantity("tea"), 2);
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Product {
    sku: String,
}

lattice! {
    struct Store {
        stock: BoundedCounter,
        cart: CartState<Product>,
        tags: GSet<String>,
        notes: Text,
        ..
    }
}

/// Opens a recorded directory twice. Only its recorded ID has the rights to the stock.
fn assert_keeps_id_and_stock(options: &mut ReplicaOptions, log: &[u8], id: &[u8]) {
    let [directory, ids] = [(); 2].map(|()| tempdir().unwrap());
    let id_file = ids.path().join("id");
    fs::write(directory.path().join("log"), log).unwrap();
    fs::write(&id_file, id).unwrap();

    for stock in [7, 6] {
        let replica = options.id_file(&id_file).open(&directory, "paris").unwrap();
        let store = replica.read(Store::clone).unwrap();
        assert_eq!(
            (store.stock.value(), store.notes.to_string()),
            (stock, "milk".into())
        );
        assert_eq!(store.cart.quantity(&Product { sku: "tea".into() }), 2);
        assert!(store.tags.contains("new"));
        replica
            .update(|store, me| store.stock.decrement(me, 1))
            .unwrap();
    }
}

/// The second log continues the first one with a torn write.
#[test]
fn a_directory_of_format_1_keeps_its_id_and_its_stock() {
    let logs: [&[u8]; 2] = [
        include_bytes!("format-1-stock.log"),
        include_bytes!("format-1-torn.log"),
    ];
    for log in logs {
        let id = include_bytes!("format-1-stock.id");
        assert_keeps_id_and_stock(ReplicaOptions::new().dataset("store"), log, id);
    }
}

#[test]
fn a_directory_of_format_2_keeps_its_id_and_its_stock() {
    assert_keeps_id_and_stock(
        ReplicaOptions::new().dataset("store"),
        include_bytes!("format-2-stock.log"),
        include_bytes!("format-2-stock.id"),
    );
}

#[test]
fn an_id_file_of_format_2_names_the_node() {
    let [directory, ids] = [(); 2].map(|()| tempdir().unwrap());
    let id_file = ids.path().join("id");
    fs::write(
        directory.path().join("log"),
        include_bytes!("format-2-stock.log"),
    )
    .unwrap();
    fs::write(&id_file, include_bytes!("format-2-inherited.id")).unwrap();

    let mut options = ReplicaOptions::new();
    let heir = options
        .dataset("store")
        .id_file(id_file)
        .open::<Store>(&directory, "heir")
        .unwrap();
    heir.update(|store, me| store.stock.decrement(me, 1))
        .unwrap();
}

#[test]
fn a_caller_of_format_1_is_refused() {
    let directory = tempdir().unwrap();
    let replica = Replica::<Shop>::open(&directory, "shop", "paris").unwrap();
    let reply = replica.answer(include_bytes!("format-1.request"));
    assert!(matches!(reply, Err(Error::OutdatedPeer)), "{reply:?}");
}

/// The first line of the recording names the replicas. Each further one has a request and its reply, in hexadecimal.
#[test]
fn a_peer_that_answers_in_format_1_is_refused() {
    let root = tempdir().unwrap();
    let caller = open::<Likes>(&root, "caller");

    for line in include_str!("format-1.exchanges").lines().skip(1) {
        let (_, hex) = line.split_once(' ').unwrap();
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        let reply: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect();

        // The checksum of a reply depends on its request.
        let (content, _) = reply.split_last_chunk::<8>().unwrap();
        let send = |request: &[u8]| {
            let checksum = xxh3_64_with_seed(content, xxh3_64(request));
            Ok::<_, Infallible>([content, &checksum.to_le_bytes()].concat())
        };
        let result = caller.sync_with("peer", send);
        assert!(
            matches!(result, Err(CallError::Replica(Error::OutdatedPeer))),
            "{result:?}"
        );
    }
    assert_eq!(likes(&caller), 0);
}

#[test]
fn a_directory_and_a_request_of_format_2_are_read() {
    let directory = tempdir().unwrap();
    fs::write(directory.path().join("log"), include_bytes!("format-2.log")).unwrap();

    let replica = ReplicaOptions::new()
        .dataset("likes")
        .open(&directory, "paris")
        .unwrap();
    assert_eq!(likes(&replica), 3);
    replica.answer(include_bytes!("format-2.request")).unwrap();
}
