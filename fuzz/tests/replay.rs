//! Runs each fuzz target on its corpus.

#[path = "../corpus.rs"]
mod corpus;

use std::collections::BTreeSet;

/// Runs a target on an empty input and on each input of its corpus.
///
/// The inputs must take at least `min_paths` different paths. They do not if the target ignores its input, or if it
/// rejects the whole corpus after a change of its format. Measuring coverage would need a second build, so paths are told
/// apart by their number of allocations.
fn replay(name: &str, target: fn(&[u8]), min_paths: usize) {
    target(&[]);

    let allocations = |input: &Vec<u8>| allocation_counter::measure(|| target(input)).count_total;
    let paths: BTreeSet<u64> = corpus::inputs(name).iter().map(allocations).collect();
    assert!(
        paths.len() >= min_paths,
        "the corpus takes only {} paths; does `{name}` use its input?",
        paths.len()
    );
}

macro_rules! tests {
    ($($target:ident: $min_paths:literal,)*) => {$(
        #[test]
        fn $target() {
            replay(stringify!($target), quipu_fuzz::$target, $min_paths);
        }
    )*};
}

// Each limit is about half of the paths that the corpus takes.
tests! {
    binary: 40,
    json: 6,
    resp: 70,
    log: 35,
    link: 75,
    rdb: 4,
    lua: 65,
    history: 55,
    replica: 5,
}

#[test]
#[should_panic(expected = "use its input")]
fn a_target_that_only_copies_its_input_fails() {
    replay("lua", |input| drop(input.to_vec()), 4);
}
