//! Closures with several changes. `tests/laws/transactions.rs` checks their law on random executions.

use std::panic::{AssertUnwindSafe, catch_unwind};

use quipu_crdt::{
    Cart, CartError, Causal, EwFlag, Lattice, OrMapState, OrSet, OrSetState, Overflow,
};

use crate::replica;

#[test]
fn an_update_sends_both_of_its_changes() -> Result<(), CartError> {
    let mut carts = OrMapState::<&str, Cart<&str>>::new();
    let delta = carts.update(replica("alice"), "ada", |cart, writer| {
        cart.add(writer, "tea", 2)?;
        cart.add(writer, "milk", 1)
    })?;

    let lines: Vec<_> = delta.values().flat_map(Cart::lines).collect();
    assert_eq!(lines, [(&"milk", 1), (&"tea", 2)]);
    assert_eq!(delta, carts);
    Ok(())
}

#[test]
fn a_panic_leaves_no_change_that_peers_lack() -> Result<(), Overflow> {
    let alice = replica("alice");
    // The key is new, has a small value, or has one that keeps its backup.
    for size in [0, 3, 100] {
        let mut sets = OrMapState::<&str, OrSet<u8>>::new();
        for element in 0..size {
            sets.modify(alice, "ada", |set, writer| set.add(writer, element))?;
        }
        let mut peer = sets.clone();

        let outcome = catch_unwind(AssertUnwindSafe(|| {
            sets.modify(alice, "ada", |set, writer| -> Result<(), Overflow> {
                set.clear(writer);
                set.add(writer, 200)?;
                panic!("a bug in the application");
            })
        }));
        assert!(outcome.is_err());
        assert_eq!(sets.store(), peer.store());

        sets.modify(alice, "ada", |set, writer| set.add(writer, 201))?;
        peer.join(&sets.since(&peer.version()));
        assert_eq!(sets, peer);
    }
    Ok(())
}

#[test]
fn a_rollback_restores_the_changes_between_transactions() -> Result<(), Overflow> {
    let alice = replica("alice");
    let mut set = OrSetState::new();
    for element in 0..100 {
        set.transact(alice, |set, writer| set.add(writer, element))?;
    }
    set.add(alice, 100)?;
    set.remove(alice, &7);
    set.join(&OrSetState::new().add(replica("bob"), 101)?);

    let before = set.clone();
    let failed = set.transact(alice, |set, writer| {
        set.clear(writer);
        set.add(writer, 102)?;
        Err::<(), _>(Overflow)
    });
    assert_eq!((failed, set), (Err(Overflow), before));
    Ok(())
}

#[test]
fn an_assignment_to_a_field_removes_its_values() -> Result<(), Overflow> {
    let alice = replica("alice");
    for size in [3, 100] {
        let mut state = Causal::<(EwFlag, OrSet<u8>)>::new();
        let mut peer = state.transact(alice, |(flag, _), writer| flag.enable(writer))?;
        for element in 0..size {
            peer.join(&state.transact(alice, |(_, set), writer| set.add(writer, element))?);
        }

        for (outcome, len) in [(Err(Overflow), size), (Ok(()), 1)] {
            let delta = state.transact(alice, |(_, set), writer| {
                *set = OrSet::new();
                set.add(writer, 200)?;
                outcome
            });
            peer.join(&delta.unwrap_or_default());
            assert_eq!(peer, state);
            assert_eq!(peer.1.len(), usize::from(len));
        }
    }
    Ok(())
}
