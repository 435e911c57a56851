//! The older names give the same results as the new ones.
#![expect(deprecated, reason = "these are the names under test")]

use quipu_crdt::dynamic::AnyState;
use quipu_crdt::{Document, GSet, NodeName, wire};

#[test]
fn old_limits_are_the_new_ones() {
    assert_eq!(Document::DEPTH_MAX, Document::MAX_DEPTH);
    assert_eq!(NodeName::BYTES_MAX, NodeName::MAX_BYTES);
}

#[test]
fn news_are_the_delta() {
    let set: GSet<String> = ["a".to_owned()].into_iter().collect();
    let state = AnyState::decode(&wire::encode(&set)).unwrap();
    let empty = state.empty();

    let news = empty.news(&state).unwrap();
    assert!(news.is_some());
    assert_eq!(news, empty.delta_from(&state).unwrap());
}
