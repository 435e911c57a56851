//! New peers of states that take many messages.

use std::collections::BTreeMap;

use quipu_crdt::{GCounter, GSet, OrSetState, Overflow, lattice, wire};
use quipu_replica::{MAX_PACKET_BYTES, Replica, State};
use tempfile::tempdir;

use crate::open;

lattice! {
    struct Shop {
        notes: OrSetState<String>,
        tags: GSet<String>,
        shelves: BTreeMap<u8, OrSetState<String>>,
        ..
    }
}

lattice! { struct Earlier { visits: GCounter, .. } }

/// Stores 3 MB.
fn fill(replica: &Replica<Shop>) {
    let change = |shop: &mut Shop, me| {
        for number in 0..100_u8 {
            let text = format!("{number:>10000}");
            shop.notes.add(me, text.clone())?;
            shop.shelves
                .entry(number % 2)
                .or_default()
                .add(me, text.clone())?;
            shop.tags.add(text);
        }
        Ok::<_, Overflow>(())
    };
    replica.update(change).unwrap();
}

/// Synchronizes over a link that loses every third reply. Returns the size of each request and reply that arrived.
fn sync_with_timeouts<A: State, B: State>(caller: &Replica<A>, peer: &Replica<B>) -> Vec<usize> {
    let mut sizes = Vec::new();
    let mut requests = 0;
    let mut send = |request: &[u8]| {
        let reply = peer.answer(request).unwrap();
        requests += 1;
        if requests % 3 == 0 {
            return Err("timeout");
        }
        sizes.push(request.len() + reply.len());
        Ok(reply)
    };
    assert!((0..50).any(|_| caller.sync_with("peer", &mut send).is_ok()));
    sizes
}

#[test]
#[ignore = "slow: several megabytes"]
fn a_new_peer_gets_one_copy_in_pieces_despite_timeouts() {
    for does_new_peer_call in [true, false] {
        let root = tempdir().unwrap();
        fill(&open(&root, "old"));
        let (old, new) = (open::<Shop>(&root, "old"), open::<Shop>(&root, "new"));
        let sizes = if does_new_peer_call {
            sync_with_timeouts(&new, &old)
        } else {
            sync_with_timeouts(&old, &new)
        };

        let state = old.read(Shop::clone).unwrap();
        assert!(new.read(|new| *new == state).unwrap());
        assert!(
            sizes.iter().all(|&bytes| bytes < MAX_PACKET_BYTES / 2),
            "{sizes:?}"
        );
        assert!(sizes.iter().sum::<usize>() < 3_300_000, "{sizes:?}");
    }
}

#[test]
#[ignore = "slow: several megabytes"]
fn unknown_fields_are_relayed_without_repeating_their_encoding() {
    let root = tempdir().unwrap();
    let old = open(&root, "old");
    fill(&old);
    let relay = open::<Earlier>(&root, "relay");
    sync_with_timeouts(&relay, &old);

    let new = open::<Shop>(&root, "new");
    let bytes: usize = sync_with_timeouts(&new, &relay).iter().sum();
    assert!(new.read(Shop::clone).unwrap() == old.read(Shop::clone).unwrap());
    assert!(
        bytes < 2 * relay.read(wire::encode).unwrap().len(),
        "{bytes}"
    );
}

#[test]
fn a_repeated_request_is_not_decoded_again() {
    let root = tempdir().unwrap();
    let [old, new] = ["old", "new"].map(|name| open::<OrSetState<String>>(&root, name));
    let add = |set: &mut OrSetState<_>, me| {
        (0..500).try_for_each(|n| set.add(me, format!("{n}")).map(drop))
    };
    old.update(add).unwrap();

    let mut largest = Vec::new();
    let send = |request: &[u8]| {
        if request.len() > largest.len() {
            largest = request.to_vec();
        }
        new.answer(request)
    };
    old.sync_with("new", send).unwrap();

    let allocations = allocation_counter::measure(|| drop(new.answer(&largest).unwrap()));
    assert!(allocations.count_total < 50, "{allocations:?}");
}
