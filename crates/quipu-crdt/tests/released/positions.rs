//! The order of list items in documents of the first release.

use std::collections::BTreeSet;

use quipu_crdt::{Causal, Document, Json, path};
use serde_json::json;

use super::subjects::StableRng;

/// One element of a list item's position, as the first release writes it: a rank as a whole number and fractional
/// digits to the base 256, the dot that names the run, and the item's number in the run. A position is a *path* of
/// segments, and paths are sorted as lists.
type Segment = (i64, Vec<u8>, (&'static str, u64), i64);

fn segment(rng: &mut StableRng) -> Segment {
    let mut digits: Vec<u8> = (0..rng.pick(&[0, 0, 1, 2, 7, 8, 15]))
        .map(|_| rng.pick(&[0, 1, 128, 255]))
        .collect();
    while digits.last() == Some(&0) {
        digits.pop();
    }
    let run = (
        rng.pick(&["@0", "alice@1", "alice@2"]),
        rng.pick(&[1, 2, 300]),
    );
    (
        rng.pick(&[0, 0, 1, -1, 300, -(1 << 60)]),
        digits,
        run,
        rng.pick(&[0, 1, 2, 3, -1, -2, 1 << 60, -(1 << 60)]),
    )
}

/// Generates random paths that share prefixes, as the paths of neighbouring items do.
fn paths(rng: &mut StableRng) -> BTreeSet<Vec<Segment>> {
    let mut paths = Vec::from([Vec::from([segment(rng)])]);
    for _ in 0..300 {
        let near = rng.pick(&paths);
        let mut path = near[..rng.below(near.len() + 1)].to_vec();
        path.push(segment(rng));
        paths.push(path);
    }
    paths.into_iter().collect()
}

#[test]
#[ignore = "slow: many seeds"]
fn items_of_the_first_release_keep_their_order() {
    for seed in 0..20 {
        let paths = paths(&mut StableRng(seed));
        let count = paths.len();
        let item =
            |(path, number)| json!([path, { "is": [[["alice@1", number], { "int": number }]] }]);
        let items: Vec<_> = paths.into_iter().zip(1..).map(item).collect();
        let state =
            json!({ "seen": { "alice@1": [[1, count]] }, "alive": { "list": { "items": items } } });
        let state: Causal<Document> = serde_json::from_value(state).unwrap();
        let sorted = (1..=count).map(|number| i64::try_from(number).unwrap());
        assert_eq!(
            state.get(&path!["list"]),
            Some(sorted.collect::<Json>()),
            "seed {seed}"
        );
    }
}
