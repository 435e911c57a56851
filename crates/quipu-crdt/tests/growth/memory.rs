//! Checks that a set's memory depends on its live elements, and not on those that it held before.

use quipu_crdt::{Causal, Lattice, OrSet};

use crate::table::replica;

type Set = Causal<OrSet<u64>>;

/// The number of bytes that the set from `build` holds, including the struct itself.
fn retained_bytes(build: impl Fn() -> Set) -> i64 {
    let held = allocation_counter::measure(|| std::mem::forget(build())).bytes_current;
    held + i64::try_from(size_of::<Set>()).expect("small")
}

/// Adds `count` elements, and removes all but every `step`th.
fn thinned(count: u64, step: u64) -> Set {
    let id = replica("n0");
    let mut set = Set::default();
    (0..count).for_each(|element| drop(set.add(id, element).expect("few changes")));
    (0..count)
        .filter(|element| element % step != 0)
        .for_each(|element| drop(set.remove(id, &element)));
    set
}

#[test]
#[ignore = "slow: large data"]
fn memory_follows_the_live_elements() {
    let few = retained_bytes(|| thinned(4, 1));
    for count in [40, 100, 10_000] {
        let thin = retained_bytes(|| thinned(count, count / 4 + 1));
        assert!(
            thin < few + 300,
            "{thin} bytes for four of {count}, {few} for four"
        );
    }
    // Nine elements are too many to return to the small representation. The set had 157 pages (ranges of 64 dots that
    // are stored together), and a large hash table.
    let nine = retained_bytes(|| thinned(157 * 64, 157 * 64 / 9 + 1));
    assert!(nine < 4_000, "{nine} bytes for nine elements");
    let all_at_once = retained_bytes(|| thinned(5_000, 1).joined(&thinned(5_000, 500)));
    assert!(all_at_once < 4_000, "{all_at_once} bytes for ten elements");
    // Half of the pages have one element left.
    let scattered = retained_bytes(|| thinned(25_600, 128)) / 200;
    assert!(scattered < 146, "{scattered} bytes an element");
}
