//! The older names give the same results as the new ones.
#![expect(deprecated, reason = "these are the names under test")]

use quipu_crdt::dynamic::AnyState;
use quipu_crdt::{
    Document, GSet, Json, MvRegister, MvRegisterState, NodeName, OrMap, OrMapState, path, wire,
};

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

#[test]
fn old_removals_of_a_map_are_resets() {
    let alice = crate::replica("alice");
    let mut map = OrMapState::<u8, Document>::new();
    for key in [1, 2] {
        map.modify(alice, key, |record, writer| {
            record.set(writer, &path!["n"], &Json::Null)
        })
        .unwrap();
    }

    let [one, all] = [
        map.clone().reset_key(alice, &1),
        map.clone().reset_all(alice),
    ];
    assert_eq!(map.clone().remove(alice, &1), one);
    assert_eq!(map.clone().clear(alice), all);
    assert_eq!(map.clone().change_infallible(alice, OrMap::clear), all);
    assert_eq!(
        map.change_infallible(alice, |map, writer| map.remove(writer, &1)),
        one
    );
}
