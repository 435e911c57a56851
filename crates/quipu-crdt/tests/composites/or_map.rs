//! The map of causal types.

use std::fmt::Debug;

use quipu_crdt::{
    Causal, DotStore, DwFlag, EwFlag, Lattice, MvRegister, OrMap, OrSet, Overflow, ReadContext,
    ResettableCounter, RwSet, Writer,
};

use crate::composites::permutations;
use crate::replica;

/// The operations of a map's value type. `update` makes one of the changes 1, 10 and 100, and `read` lists the changes
/// that a value shows.
struct Nested<S> {
    update: fn(&mut S, &mut Writer<'_>, u8) -> Result<S, Overflow>,
    read: fn(&S) -> Vec<u8>,
    /// True if an update replaces the one that it has seen.
    replaces: bool,
}

/// Both replicas hold change 1. Alice removes the key and makes change 100. Bob, who has seen neither, makes
/// change 10. A second key takes part throughout. In every order of delivery, after every step, the key must
/// have the expected value, and must exist exactly if the value is not empty.
fn check_every_delivery_order<S: DotStore + Debug>(nested: &Nested<S>) {
    let alice = replica("alice");
    let bob = replica("bob");
    let mut map: Causal<OrMap<&str, S>> = Causal::default();
    let unrelated = map.update(alice, "unrelated", |value, writer| {
        (nested.update)(value, writer, 1)
    });
    let start = map.update(alice, "key", |value, writer| {
        (nested.update)(value, writer, 1)
    });

    let mut bobs = map.clone();
    let removed = map.reset_key(alice, &"key");
    let again = map.update(alice, "key", |value, writer| {
        (nested.update)(value, writer, 100)
    });
    let other = bobs.update(bob, "key", |value, writer| {
        (nested.update)(value, writer, 10)
    });

    let deltas = [start, Ok(removed), again, other, unrelated].map(|delta| delta.expect("fits"));
    for order in permutations(5) {
        let mut state = Causal::<OrMap<&str, S>>::default();
        let mut seen = [false; 5];
        for at in order {
            state.join(&deltas[at]);
            seen[at] = true;
            let [start, removed, again, other, unrelated] = seen;
            let is_alive = [
                start && !removed && !(nested.replaces && other),
                other,
                again,
            ];
            let expected: Vec<u8> = [1, 10, 100]
                .into_iter()
                .zip(is_alive)
                .filter(|(_, alive)| *alive)
                .map(|(n, _)| n)
                .collect();
            let read = state.get("key").map(nested.read).unwrap_or_default();
            assert_eq!(read, expected, "{seen:?}");
            assert_eq!(state.contains_key("key"), !expected.is_empty());
            assert_eq!(state.contains_key("unrelated"), unrelated);
            assert_eq!(
                state.len(),
                usize::from(unrelated) + usize::from(!expected.is_empty())
            );
        }
    }
}

#[test]
fn every_order_of_remove_update_and_add_again_for_a_counter() {
    check_every_delivery_order::<ResettableCounter>(&Nested {
        update: |counter, writer, n| counter.add(writer, n.into()),
        read: |counter| {
            [1, 10, 100]
                .into_iter()
                .filter(|n| counter.value() / i128::from(*n) % 10 == 1)
                .collect()
        },
        replaces: false,
    });
}

#[test]
fn every_order_of_remove_update_and_add_again_for_a_register() {
    check_every_delivery_order::<MvRegister<u8>>(&Nested {
        update: |register, writer, n| register.set(writer, n),
        read: |register| register.value().into_iter().copied().collect(),
        replaces: true,
    });
}

#[test]
fn every_order_of_remove_update_and_add_again_for_sets() {
    check_every_delivery_order::<OrSet<u8>>(&Nested {
        update: |set, writer, n| set.add(writer, n),
        read: |set| set.value().into_iter().copied().collect(),
        replaces: false,
    });
    check_every_delivery_order::<RwSet<u8>>(&Nested {
        update: |set, writer, n| set.add(writer, n),
        read: |set| set.value().into_iter().copied().collect(),
        replaces: false,
    });
}

#[test]
fn every_order_of_remove_update_and_add_again_for_a_nested_map() {
    check_every_delivery_order::<OrMap<u8, EwFlag>>(&Nested {
        update: |map, writer, n| map.update(writer, n, EwFlag::enable),
        read: |map| map.keys().copied().collect(),
        replaces: false,
    });
    check_every_delivery_order::<OrMap<&str, OrMap<u8, DwFlag>>>(&Nested {
        update: |map, writer, n| {
            map.update(writer, "inner", |inner, writer| {
                inner.update(writer, n, DwFlag::enable)
            })
        },
        read: |map| {
            map.iter()
                .flat_map(|(_, inner)| inner.keys().copied())
                .collect()
        },
        replaces: false,
    });
}

#[test]
fn every_order_of_remove_update_and_add_again_for_a_product() {
    check_every_delivery_order::<(OrSet<u8>, ResettableCounter)>(&Nested {
        update: |(set, counter), writer, n| {
            Ok((set.add(writer, n)?, counter.add(writer, n.into())?))
        },
        read: |(set, counter)| {
            let elements: Vec<u8> = set.value().into_iter().copied().collect();
            assert_eq!(
                elements.iter().map(|n| i128::from(*n)).sum::<i128>(),
                counter.value()
            );
            elements
        },
        replaces: false,
    });
}

#[test]
fn a_change_that_fails_leaves_no_key_behind() {
    let mut map: Causal<OrMap<u8, ResettableCounter>> = Causal::default();
    let before = map.clone();
    assert_eq!(map.update(replica("alice"), 1, |_, _| Err("no")), Err("no"));
    assert_eq!(map, before);
    let nothing = map
        .update(replica("alice"), 1, |counter, writer| {
            counter.add(writer, 0)
        })
        .expect("fits");
    assert!(nothing.is_bottom() && map == before);
}

#[test]
fn a_remove_delta_covers_only_the_dots_of_its_key() {
    let alice = replica("alice");
    let mut map: Causal<OrMap<u8, OrSet<u8>>> = Causal::default();
    for n in 0..10 {
        map.update(alice, n % 2, |set, writer| set.add(writer, n))
            .expect("fits");
    }
    let removed = map.reset_key(alice, &1);
    assert_eq!((removed.context().len(), removed.len()), (5, 0));
    let cleared = map.reset_all(alice);
    assert_eq!((cleared.context().len(), map.len()), (5, 0));
    assert!(map.reset_key(alice, &1).is_bottom());
}

/// If a read context of one key is passed to a write of another, it removes the writes that it names, here
/// and at every replica that joins the delta.
#[test]
fn a_read_context_of_another_key_does_the_same_everywhere() {
    let alice = replica("alice");
    let mut map: Causal<OrMap<&str, OrMap<&str, MvRegister<u8>>>> = Causal::default();
    let write = |map: &mut Causal<OrMap<&'static str, _>>, outer, inner, read: &ReadContext, n| {
        map.update(
            alice,
            outer,
            |registers: &mut OrMap<&str, MvRegister<u8>>, writer| {
                registers.update(writer, inner, |register, writer| {
                    register.set_over(writer, read, n)
                })
            },
        )
        .expect("fits")
    };
    write(&mut map, "a", "x", &ReadContext::default(), 1);
    write(&mut map, "a", "y", &ReadContext::default(), 2);
    let everything = ReadContext::from(map.context().clone());
    let before = map.clone();
    let delta = write(&mut map, "b", "z", &everything, 3);
    assert_eq!(before.joined(&delta), map);
    assert_eq!(map.keys().collect::<Vec<_>>(), [&"b"]);
    assert_eq!(map.dots(), map.dots_within(map.context()));
}

/// Such a read context removes nothing else, not even under the key of the writes that it names.
#[test]
fn a_read_context_of_another_key_removes_nothing_else() {
    let alice = replica("alice");
    let bob = replica("bob");
    let mut map: Causal<OrMap<&str, MvRegister<u8>>> = Causal::default();
    let first = map
        .update(alice, "a", |register, writer| register.set(writer, 1))
        .expect("fits");
    let nothing = ReadContext::default();
    map.update(bob, "a", |register, writer| {
        register.set_over(writer, &nothing, 2)
    })
    .expect("fits");
    let before = map.clone();
    let read = ReadContext::from(first.context().clone());
    let delta = map
        .update(bob, "b", |register, writer| {
            register.set_over(writer, &read, 3)
        })
        .expect("fits");
    assert_eq!(before.joined(&delta), map);
    let values = |key| map.get(key).map(MvRegister::value);
    assert_eq!((values("a"), values("b")), (Some(vec![&2]), Some(vec![&3])));
}

mod wire {
    use serde_json::{from_str, to_string};

    use super::*;

    type Counters = OrMap<String, ResettableCounter>;
    type Triples = OrMap<u64, (OrSet<u8>, EwFlag, DwFlag)>;

    #[test]
    fn round_trips_in_both_encodings() {
        let alice = replica("alice");
        let bob = replica("bob");
        let mut map: Causal<Counters> = Causal::default();
        map.update(alice, "b".into(), |counter, writer| counter.add(writer, 2))
            .expect("fits");
        map.update(bob, "a".into(), |counter, writer| counter.add(writer, 1))
            .expect("fits");
        assert_eq!(
            to_string(map.store()).expect("text"),
            r#"{"a":{"bob@1":[[1,1,1]]},"b":{"alice@1":[[1,1,2]]}}"#
        );
        crate::composites::assert_round_trips(&map);
        let mut numbers: Causal<Triples> = Causal::default();
        numbers
            .update(alice, 7, |(set, ew, dw), writer| {
                Ok::<_, Overflow>((set.add(writer, 1)?, ew.enable(writer)?, dw.disable(writer)?))
            })
            .expect("fits");
        crate::composites::assert_round_trips(&numbers);
    }

    #[test]
    fn invalid_states_are_rejected() {
        for text in [
            r#"{"a": {}}"#,
            r#"{"a": {"n@1": [[1,1,1]]}, "a": {"n@1": [[2,2,1]]}}"#,
            r#"{"a": {"n@1": [[1,3,1]]}, "b": {"n@1": [[2,2,1]]}}"#,
            r#"{"a": {"n@1": [[2,2,1]]}, "b": {"n@1": [[1,18446744073709551615,1]]}}"#,
            "[]",
        ] {
            assert!(from_str::<Counters>(text).is_err(), "{text}");
        }
        let keys_in_any_order = r#"{"b": {"n@1": [[1,1,1]]}, "a": {"n@1": [[2,2,1]]}}"#;
        assert!(from_str::<Counters>(keys_in_any_order).is_ok());
        let unseen = r#"{"seen": {"n@1": [[1,1]]}, "alive": {"a": {"n@1": [[2,2,1]]}}}"#;
        assert!(from_str::<Causal<Counters>>(unseen).is_err());
        let whole = r#"{"seen": {"n@1": [[1,18446744073709551615]]}, "alive": {"a": {"n@1": [[1,18446744073709551615,1]]}}}"#;
        let state: Causal<Counters> = from_str(whole).expect("a state");
        assert_eq!(
            state.get("a").map(ResettableCounter::value),
            Some(i128::from(u64::MAX))
        );
    }
}
