//! Transactions in large states.

use quipu_crdt::{
    Cart, Causal, Document, DotStore, Json, Lattice, OrMap, OrMapState, OrSet, ResettableCounter,
    Step, Writer,
};

use crate::table::{Growth, allocated, assert_growth, replica};

/// Checks that commits and rollbacks, with joins between them, cost the same in a store of any size. `change` makes change
/// number n, and returns true if it was accepted.
fn assert_transactions_are_flat<S: DotStore>(
    name: &str,
    change: fn(&mut S, &mut Writer<'_>, u64) -> bool,
) {
    let run = |state: &mut OrMapState<u8, S>, by, number, outcome: Result<(), ()>| {
        let delta = state.modify(replica(by), 0, |store, writer| {
            assert!(change(store, writer, number));
            outcome
        });
        delta.unwrap_or_default()
    };

    let work = format!("{name} of n in a map: 50 commits, rollbacks and joins");
    assert_growth(&work, "bytes allocated", Growth::Flat, 150, |size| {
        let (mut state, mut peer) = (Causal::new(), Causal::new());
        for number in 0..size {
            run(&mut state, "a", number, Ok(()));
        }
        let deltas: Vec<_> = (0..50)
            .map(|number| run(&mut peer, "b", number, Ok(())))
            .collect();

        allocated(|| {
            for (number, delta) in (0..).zip(&deltas) {
                run(&mut state, "a", number, Err(()));
                run(&mut state, "a", number, Ok(()));
                state.join(delta);
            }
        })
    });
}

#[test]
fn a_set() {
    assert_transactions_are_flat::<OrSet<String>>("a set", |set, writer, number| {
        set.add(writer, number.to_string()).is_ok()
    });
}

#[test]
#[ignore = "slow: large data"]
fn a_map() {
    assert_transactions_are_flat::<OrMap<u64, ResettableCounter>>(
        "a map",
        |map, writer, number| {
            map.modify(writer, number, |count, writer| count.add(writer, 1))
                .is_ok()
        },
    );
}

#[test]
#[ignore = "slow: large data"]
fn a_cart() {
    assert_transactions_are_flat::<Cart<u64>>("a cart", |cart, writer, number| {
        cart.add(writer, number, 1).is_ok()
    });
}

#[test]
#[ignore = "slow: large data"]
fn a_document() {
    assert_transactions_are_flat::<Document>("a document", |document, writer, number| {
        let key = number.to_string();
        let path = [Step::Key("records"), Step::Key(&key)];
        let has_records = document.view(&path[..1]).is_some()
            || document.set(writer, &path[..1], &Json::object()).is_ok();
        has_records && document.set(writer, &path, &Json::Int(7)).is_ok()
    });
}
