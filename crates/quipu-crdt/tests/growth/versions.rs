//! Synchronising by version: the encoded size of a version, and of the delta that answers it.

use quipu_crdt::{Causal, Lattice, OrSet, PnCounterMap, Versioned};

use crate::table::{Growth, allocated, assert_growth, replica};

type Set = Causal<OrSet<u64>>;

/// A set to which this number of elements was added, and from which every third one was removed.
fn set(elements: u64) -> Set {
    let mut set = Set::default();
    (0..elements).for_each(|element| _ = set.add(replica("a"), element).expect("fits"));
    (0..elements)
        .step_by(3)
        .for_each(|element| _ = set.remove(replica("a"), &element));
    set
}

fn bytes(value: &impl serde::Serialize) -> u64 {
    postcard::to_vec(value).expect("has a length").len() as u64
}

#[test]
#[ignore = "slow: large data"]
fn a_version_and_its_answer() {
    assert_growth(
        "version of a set after n adds",
        "bytes",
        Growth::Linear,
        4_000,
        |elements| bytes(&set(elements).version()),
    );

    assert_growth(
        "answer to it, 10 adds and removes later",
        "bytes",
        Growth::Flat,
        4_000,
        |elements| {
            let peer = set(elements);
            let mut here = peer.clone();
            for element in 0..10 {
                here.add(replica("b"), elements + element).expect("fits");
                here.remove(replica("b"), &(100 * element + 1));
            }
            let answer = here.since(&peer.version());
            assert_eq!(peer.joined(&answer), here);
            bytes(&answer)
        },
    );

    assert_growth(
        "making both",
        "bytes allocated",
        Growth::Linear,
        4_000,
        |elements| {
            let set = set(elements);
            allocated(|| assert!(set.since(&set.version()).is_bottom()))
        },
    );
}

#[test]
#[ignore = "slow: large data"]
fn a_poll_after_one_change() {
    assert_growth(
        "a poll of n counts after one change",
        "bytes allocated",
        Growth::Flat,
        1_024,
        |keys| {
            let mut here = PnCounterMap::new();
            for change in 0..2 * keys {
                here.add(replica("a"), change / 2, 1).expect("fits");
            }
            let peer = here.clone();
            assert!(here.since(&peer.version()).is_bottom());

            allocated(|| {
                here.add(replica("a"), 7, 1).expect("fits");
                assert_eq!(here.since(&peer.version()).get(&7), 3);
            })
        },
    );
}
