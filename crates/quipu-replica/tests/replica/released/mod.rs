//! Logs, an ID file and messages of each format. Never edit these files: a new format gets new ones beside them.

use std::fs;

use quipu_crdt::{BoundedCounter, Cart, CartState, GSet, OrMapState, ReplicaId, Text, lattice};
use quipu_replica::{Replica, ReplicaOptions};
use serde::{Deserialize, Serialize};
use tempfile::tempdir;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::{Likes, like, likes, open};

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

/// The second log continues the first one with a torn write.
#[test]
fn a_directory_of_format_1_keeps_its_id_and_its_stock() {
    let logs: [&[u8]; 2] = [
        include_bytes!("format-1-stock.log"),
        include_bytes!("format-1-torn.log"),
    ];
    for log in logs {
        let [directory, ids] = [(); 2].map(|()| tempdir().unwrap());
        let id_file = ids.path().join("id");
        fs::write(directory.path().join("log"), log).unwrap();
        fs::write(&id_file, include_bytes!("format-1-stock.id")).unwrap();

        for stock in [7, 6] {
            let replica = Replica::open_with_id_file(&directory, "paris", &id_file).unwrap();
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

        // Without a name, release 0.1.7 can still open it.
        assert!(
            fs::read(directory.path().join("log"))
                .unwrap()
                .starts_with(b"quipu-replica\n\x01")
        );
    }
}

/// A message as release 0.1.7 reads it.
#[derive(Serialize, Deserialize)]
struct Message {
    from: [u8; 8],
    to: Option<[u8; 8]>,
    number: [u8; 8],
    receipt: Option<[u8; 8]>,
    head: [u8; 8],
    changes: Option<Vec<u8>>,
    version: Option<Vec<u8>>,
}

/// A packet with a whole message: the format, the variant, the message's digest and length, the offset and the message.
type Packet = (u8, u8, [u8; 8], usize, usize, Vec<u8>);

fn message_in(packet: &[u8]) -> Message {
    let (1, 0, .., bytes) = postcard::from_bytes::<Packet>(packet).unwrap() else {
        panic!("another format");
    };
    let (message, rest) = postcard::take_from_bytes(&bytes).unwrap();
    assert!(rest.is_empty(), "release 0.1.7 refuses an extension");
    message
}

/// Addresses a recorded packet to a replica in a new directory. `request` is the one that it answers, or empty.
fn readdress(hex: &str, receiver: ReplicaId, request: &[u8]) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
    let mut message = message_in(&(0..hex.len()).step_by(2).map(byte).collect::<Vec<_>>());
    message.to = message.to.map(|_| receiver.incarnation.to_le_bytes());

    let bytes = postcard::to_allocvec(&message).unwrap();
    let packet: Packet = (1, 0, xxh3_64(&bytes).to_le_bytes(), bytes.len(), 0, bytes);
    let packet = postcard::to_allocvec(&packet).unwrap();
    let checksum = xxh3_64_with_seed(&packet, xxh3_64(request));
    [&packet[..], &checksum.to_le_bytes()].concat()
}

/// Release 0.1.7 has recorded two exchanges. Before each, the caller adds 1 and its peer 10. This release takes each role.
#[test]
fn either_side_of_the_exchanges_of_format_1_can_be_this_release() {
    let lines = include_str!("format-1.exchanges").lines().skip(1);
    let recorded: Vec<_> = lines.filter_map(|line| line.split_once(' ')).collect();
    let root = tempdir().unwrap();
    let [caller, peer] = ["caller", "peer"].map(|name| open::<Likes>(&root, name));

    for (exchange, count) in [(&recorded[..2], 11), (&recorded[2..], 22)] {
        like(&caller, 1);
        let mut replies = exchange.iter().map(|(_, reply)| reply);
        let mut changes = None;
        let send = |request: &[u8]| {
            changes = message_in(request).changes;
            replies
                .next()
                .map(|reply| readdress(reply, caller.id(), request))
                .ok_or("too many requests")
        };
        caller.sync_with("old", send).unwrap();
        assert!(changes.is_some_and(|changes| !changes.is_empty()));

        like(&peer, 10);
        let answer = |(request, _): &(&str, _)| {
            message_in(&peer.answer(&readdress(request, peer.id(), &[])).unwrap())
        };
        let replies: Vec<_> = exchange.iter().map(answer).collect();
        assert!(
            replies
                .last()
                .unwrap()
                .changes
                .as_ref()
                .is_some_and(|changes| !changes.is_empty())
        );
        assert_eq!((likes(&caller), likes(&peer)), (count, count));
    }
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
