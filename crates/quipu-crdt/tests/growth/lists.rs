//! Lists in documents, filled in different orders.
//!
//! The *path* of an item is its position identifier, which names the runs that it is nested in. `path!` is unrelated:
//! it addresses a value in the document.

use quipu_crdt::{Causal, Document, Json, Lattice, path};

use crate::table::{Growth, allocated, assert_growth, replica};

type Doc = Causal<Document>;

/// Builds a list by `count` insertions. Insertion i is at the index `at(i)`, and the authors take turns. `on_delta`
/// receives each delta.
fn filled(
    count: u64,
    authors: &[&str],
    at: fn(usize) -> usize,
    mut on_delta: impl FnMut(&Doc),
) -> Doc {
    let mut doc = Doc::default();
    on_delta(
        &doc.set(replica(authors[0]), &path!["list"], Json::list())
            .expect("writable"),
    );
    for number in 0..usize::try_from(count).expect("few") {
        let author = replica(authors[number % authors.len()]);
        on_delta(
            &doc.insert(author, &path!["list", at(number)], 0)
                .expect("within the list"),
        );
    }
    doc
}

fn size(doc: &Doc) -> u64 {
    postcard::to_vec(doc).expect("encodes").len() as u64
}

fn assert_state_is_linear(order: &str, authors: &[&str], at: fn(usize) -> usize) {
    assert_growth(
        &format!("list: {order}"),
        "bytes encoded",
        Growth::Linear,
        250,
        |count| size(&filled(count, authors, at, |_| ())),
    );
}

/// Checks that the encoded state grows linearly, and that the last delta hardly grows with the length of the list.
fn assert_state_is_linear_and_delta_is_flat(order: &str, authors: &[&str], at: fn(usize) -> usize) {
    assert_state_is_linear(order, authors, at);
    assert_growth(
        &format!("list: {order}, last delta"),
        "bytes encoded",
        Growth::Flat,
        250,
        |count| {
            let mut last = 0;
            filled(count, authors, at, |delta| last = size(delta));
            last
        },
    );
}

#[test]
#[ignore = "slow: large data"]
fn items_appended() {
    assert_state_is_linear_and_delta_is_flat("n items appended", &["a"], |number| number);
}

#[test]
#[ignore = "slow: large data"]
fn items_inserted_in_the_middle() {
    assert_state_is_linear_and_delta_is_flat("n items in the middle", &["a"], |number| number / 2);
}

#[test]
#[ignore = "slow: large data"]
fn nested_pairs_of_markers() {
    assert_state_is_linear_and_delta_is_flat("n nested markers, in pairs", &["a"], |number| {
        number.div_ceil(2)
    });
}

/// Groups of three items. Each group goes between the first two items of the one before.
#[test]
#[ignore = "slow: large data"]
fn nested_groups_of_three() {
    assert_state_is_linear_and_delta_is_flat("n items in nested groups of 3", &["a"], |number| {
        number / 3 + number % 3
    });
}

#[test]
#[ignore = "slow: large data"]
fn three_authors_inserting_in_the_middle_in_turn() {
    assert_state_is_linear_and_delta_is_flat(
        "n items in the middle, 3 authors",
        &["a", "b", "c"],
        |number| number / 2,
    );
    assert_state_is_linear_and_delta_is_flat(
        "n items at a quarter, 3 authors",
        &["a", "b", "c"],
        |number| number / 4,
    );
}

#[test]
#[ignore = "slow: large data"]
fn ten_authors_inserting_in_turn() {
    let authors = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"];
    assert_state_is_linear_and_delta_is_flat(
        "n items in the middle, 10 authors",
        &authors,
        |number| number / 2,
    );
    assert_state_is_linear_and_delta_is_flat("n items in front, 10 authors", &authors, |_| 0);
}

/// Each pair is a run of its own, nested in the previous one. The path in a delta therefore names all earlier runs, and
/// only the size of the state is checked.
#[test]
#[ignore = "slow: large data"]
fn three_authors_inserting_pairs_in_the_middle_in_turn() {
    let authors = ["a", "a", "b", "b", "c", "c"];
    assert_state_is_linear(
        "n items in the middle, 3 authors, in pairs",
        &authors,
        |number| number / 2,
    );
}

/// Each delta contains the whole path of its item. The receiver keeps only the new part.
#[test]
#[ignore = "slow: large data"]
fn deep_paths_at_a_receiver() {
    let work = "list: n items in the middle, 3 authors, in pairs, a receiver of deltas";
    assert_growth(work, "bytes kept", Growth::Linear, 125, |count| {
        let mut deltas = Vec::new();
        let here = filled(
            count,
            &["a", "a", "b", "b", "c", "c"],
            |number| number / 2,
            |delta| {
                deltas.push(postcard::to_vec(delta).expect("encodes"));
            },
        );
        let mut there = Doc::default();
        let kept = allocation_counter::measure(|| {
            for delta in &deltas {
                there.join(&postcard::from_bytes(delta).expect("comes back"));
            }
        });
        assert_eq!(there, here);
        u64::try_from(kept.bytes_current).expect("more than before")
    });
}

#[test]
#[ignore = "slow: large data"]
fn walking_through_a_list() {
    assert_growth(
        "list: walk through n items",
        "bytes allocated",
        Growth::Linear,
        1_000,
        |count| {
            let items: Json = (0..count).map(|item| item.to_string()).collect();
            let mut doc = Doc::default();
            doc.set(replica("a"), &path!["list"], items)
                .expect("writable");
            allocated(|| {
                let walked = doc.items(&path!["list"]).expect("a list").count();
                assert_eq!(walked as u64, count);
            })
        },
    );
}
