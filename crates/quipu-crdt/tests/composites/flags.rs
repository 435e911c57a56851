//! Flags and the remove-wins set: the result of each order of concurrent changes.

use quipu_crdt::{Causal, DwFlag, EwFlag, Lattice, RwSet};

use crate::composites::permutations;
use crate::replica;

#[test]
fn flags_start_off_and_follow_a_single_writer() {
    let alice = replica("alice");
    let mut ew = Causal::<EwFlag>::default();
    let mut dw = Causal::<DwFlag>::default();
    assert_eq!((ew.value(), dw.value()), (false, false));
    for on in [true, true, false, false, true, false, true] {
        if on {
            ew.enable(alice).expect("fits");
            dw.enable(alice).expect("fits");
        } else {
            ew.disable(alice);
            dw.disable(alice).expect("fits");
        }
        assert_eq!((ew.value(), dw.value()), (on, on));
    }
}

/// The flag is on. Alice disables it, then enables it again. Bob, who has seen neither, disables or enables
/// it. Tests all orders of delivery.
#[test]
fn a_concurrent_enable_wins_in_every_order_of_delivery() {
    let alice = replica("alice");
    let bob = replica("bob");
    for bob_enables in [false, true] {
        let mut ew = Causal::<EwFlag>::default();
        let start = ew.enable(alice).expect("fits");
        let mut bobs = ew.clone();
        let off = ew.disable(alice);
        let on = ew.enable(alice).expect("fits");
        let other = if bob_enables {
            bobs.enable(bob).expect("fits")
        } else {
            bobs.disable(bob)
        };

        for order in permutations(4) {
            let mut state = Causal::<EwFlag>::default();
            let mut seen = [false; 4];
            for at in order {
                state.join([&start, &off, &on, &other][at]);
                seen[at] = true;
                let [start, off, on, other] = seen;
                assert_eq!(
                    state.value(),
                    on || (other && bob_enables) || (start && !off && !other)
                );
            }
        }
    }
}

#[test]
fn a_concurrent_disable_wins_in_every_order_of_delivery() {
    let alice = replica("alice");
    let bob = replica("bob");
    for bob_enables in [false, true] {
        let mut dw = Causal::<DwFlag>::default();
        let start = dw.enable(alice).expect("fits");
        let mut bobs = dw.clone();
        let off = dw.disable(alice).expect("fits");
        let other = if bob_enables {
            bobs.enable(bob)
        } else {
            bobs.disable(bob)
        }
        .expect("fits");

        let mut all = dw.clone().joined(&other);
        let on = all.enable(alice).expect("fits");

        for order in permutations(4) {
            let mut state = Causal::<DwFlag>::default();
            let mut seen = [false; 4];
            for at in order {
                state.join([&start, &off, &other, &on][at]);
                seen[at] = true;
                let [start, off, other, on] = seen;
                let without_last_enable = !off && if other { bob_enables } else { start };
                assert_eq!(
                    state.value(),
                    on || without_last_enable,
                    "{seen:?} {bob_enables}"
                );
            }
        }
    }
}

/// An enable that a disable has not seen stays. This holds even if the replica that disables had enabled the
/// flag before, and if both sides of the join hold the flag on under different dots.
#[test]
fn a_disable_covers_the_enables_that_it_saw_and_no_other() {
    let alice = replica("alice");
    let bob = replica("bob");
    let mut at_alice = Causal::<EwFlag>::default();
    let mut at_bob = Causal::<EwFlag>::default();
    at_alice.enable(alice).expect("fits");
    at_bob.enable(bob).expect("fits");
    at_alice.join(&at_bob);
    let old = at_alice.clone();
    at_bob.enable(bob).expect("fits");
    let off = at_alice.disable(alice);
    assert!(!old.clone().joined(&off).value(), "seen on both sides: off");
    assert!(
        old.clone().joined(&at_bob).joined(&off).value(),
        "not seen: on"
    );
    assert!(off.joined(&at_bob).joined(&old).value());
}

#[test]
fn the_set_keeps_one_dot_for_a_removed_element_until_it_is_added_again() {
    let alice = replica("alice");
    let mut set = Causal::<RwSet<&str>>::default();
    set.remove(alice, "never there").expect("fits");
    for _ in 0..10 {
        set.add(alice, "milk").expect("fits");
        set.add(alice, "bread").expect("fits");
        set.remove(alice, "milk").expect("fits");
    }
    assert_eq!(
        (set.value(), set.len(), set.is_empty()),
        (vec![&"bread"], 1, false)
    );
    assert_eq!(set.removed().collect::<Vec<_>>(), [&"milk", &"never there"]);
    assert_eq!(quipu_crdt::DotStore::dots(set.store()).len(), 3);
    set.add(alice, "milk").expect("fits");
    assert!(set.contains(&"milk"));
    assert_eq!(
        (set.len(), quipu_crdt::DotStore::dots(set.store()).len()),
        (2, 3)
    );
}

/// The element is in the set. Alice removes it and adds it again. Bob, who has seen neither, adds or removes
/// it. Another element stays as it is.
#[test]
fn every_order_of_remove_add_and_add_again_ends_as_specified() {
    let alice = replica("alice");
    let bob = replica("bob");
    for bob_adds in [false, true] {
        let mut set = Causal::<RwSet<&str>>::default();
        let start = set.add(alice, "milk").expect("fits");
        let mut bobs = set.clone();
        let bread = set.add(alice, "bread").expect("fits");
        let removed = set.remove(alice, "milk").expect("fits");
        let again = set.add(alice, "milk").expect("fits");
        let other = if bob_adds {
            bobs.add(bob, "milk")
        } else {
            bobs.remove(bob, "milk")
        }
        .expect("fits");

        for order in permutations(5) {
            let mut state = Causal::<RwSet<&str>>::default();
            let mut seen = [false; 5];
            for at in order {
                state.join([&start, &removed, &again, &other, &bread][at]);
                seen[at] = true;
                let [start, removed, again, other, bread] = seen;
                let alices = if again {
                    Some(true)
                } else {
                    removed.then_some(false)
                };
                let known: Vec<bool> = alices
                    .into_iter()
                    .chain(other.then_some(bob_adds))
                    .collect();
                let expected = if known.is_empty() {
                    start
                } else {
                    known.iter().all(|added| *added)
                };
                assert_eq!(state.contains(&"milk"), expected, "{seen:?} {bob_adds}");
                assert_eq!(state.contains(&"bread"), bread);
                assert_eq!(state.len(), usize::from(expected) + usize::from(bread));
            }
        }
    }
}

mod wire {
    use serde_json::{from_str, to_string};

    use super::*;

    #[test]
    fn valid_states_round_trip_and_invalid_ones_are_rejected() {
        let alice = replica("alice");
        let mut ew = Causal::<EwFlag>::default();
        ew.enable(alice).expect("fits");
        assert_eq!(
            to_string(&ew).expect("text"),
            r#"{"seen":{"alice@1":[[1,1]]},"alive":[["alice@1",1]]}"#
        );

        let mut dw = Causal::<DwFlag>::default();
        dw.disable(alice).expect("fits");
        assert_eq!(
            to_string(dw.store()).expect("text"),
            r#"[[["alice@1",1],false]]"#
        );

        let mut set = Causal::<RwSet<String>>::default();
        set.add(alice, "milk".into()).expect("fits");
        set.remove(alice, "tea".into()).expect("fits");
        let text = r#"[[["alice@1",1],{"added":"milk"}],[["alice@1",2],{"removed":"tea"}]]"#;
        assert_eq!(to_string(set.store()).expect("text"), text);

        crate::composites::assert_round_trips(&ew);
        crate::composites::assert_round_trips(&dw);
        crate::composites::assert_round_trips(&set);

        for text in [
            r#"[["a@1",2],["a@1",1]]"#,
            r#"[["a@1",1],["a@1",1]]"#,
            r#"[["a@1",0]]"#,
            "{}",
        ] {
            assert!(from_str::<EwFlag>(text).is_err(), "{text}");
        }
        for text in [
            r#"[[["a@1",1],true],[["a@1",1],false]]"#,
            r#"[[["a@1",1],1]]"#,
        ] {
            assert!(from_str::<DwFlag>(text).is_err(), "{text}");
        }
        for text in [
            r#"[[["a@1",1],"milk"]]"#,
            r#"[[["a@1",1],{"lost":"milk"}]]"#,
        ] {
            assert!(from_str::<RwSet<String>>(text).is_err(), "{text}");
        }

        let unseen = r#"{"seen":{"a@1":[[1,1]]},"alive":[["a@1",2]]}"#;
        assert!(from_str::<Causal<EwFlag>>(unseen).is_err());
    }
}
