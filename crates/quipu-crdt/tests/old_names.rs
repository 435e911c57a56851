//! The older names give the same results as the new ones.
#![expect(deprecated, reason = "these are the names under test")]

use quipu_crdt::dynamic::AnyState;
use quipu_crdt::{Document, GSet, MvRegister, MvRegisterState, NodeName, wire};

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

#[test]
fn old_mutators_are_the_new_ones() {
    assert_eq!(GSet::new().insert(1), GSet::new().add(1));

    let alice = crate::replica("alice");
    let mut old = MvRegisterState::new();
    let mut new = MvRegisterState::new();
    let read = old.read_context();
    assert_eq!(old.write(alice, 1), new.set(alice, 1));
    assert_eq!(
        old.write_over(alice, &read, 2),
        new.set_over(alice, &read, 2)
    );
    assert_eq!(
        old.apply(alice, MvRegister::clear),
        new.change_infallible(alice, MvRegister::clear)
    );
    assert_eq!(old.forget(alice, &[]), new.retire(alice, &[]));
    assert_eq!(old, new);
}
