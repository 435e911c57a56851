//! Structs that gain, lose and reorder fields between the releases of an application.

use std::collections::BTreeMap;
use std::error::Error;

use quipu_crdt::wire::{self, Encoded};
use quipu_crdt::{
    EwFlag, Lattice, MvRegister, Nested, OrMapState, OrSet, OrSetState, PnCounter, Text, Versioned,
    dot_store, lattice,
};
use serde_json::json;

use crate::replica;

type Outcome = Result<(), Box<dyn Error>>;

mod positional {
    use super::{EwFlag, MvRegister, OrSetState, PnCounter, Text, dot_store, lattice};
    use serde::{Deserialize, Serialize};

    lattice! {
        #[derive(Serialize, Deserialize)]
        pub(super) struct Old { pub(super) sold: PnCounter, pub(super) returned: PnCounter }
    }
    lattice! {
        #[derive(Serialize, Deserialize)]
        pub(super) struct New { pub(super) sold: PnCounter, returned: PnCounter, tags: OrSetState<u8>, note: Text }
    }
    dot_store! {
        #[derive(Serialize, Deserialize)]
        pub(super) struct OldTodo { pub(super) title: MvRegister<u8> }
    }
    dot_store! {
        #[derive(Serialize, Deserialize)]
        pub(super) struct NewTodo { pub(super) title: MvRegister<u8>, done: EwFlag }
    }
}

lattice! {
    #[derive(Debug)]
    struct Old { sold: PnCounter, returned: PnCounter, .. }
}
lattice! {
    #[derive(Debug)]
    struct New { tags: OrSetState<u8>, returned: PnCounter, sold: PnCounter, views: PnCounter, .. }
}
dot_store! {
    #[derive(Debug)]
    struct OldTodo { title: MvRegister<u8>, .. }
}
dot_store! {
    #[derive(Debug)]
    struct NewTodo { title: MvRegister<u8>, tags: OrSet<u8>, .. }
}

fn by_bytes<To: Encoded>(state: &impl Encoded) -> To {
    wire::decode(&wire::encode(state)).expect("another release reads the bytes")
}

fn by_json<To: Encoded>(state: &impl Encoded) -> To {
    serde_json::from_str(&json!(state).to_string()).expect("another release reads the JSON")
}

#[test]
fn a_positional_struct_gains_fields_at_any_depth() -> Outcome {
    type Everywhere<T> = (T, OrMapState<u8, Nested<T>>, BTreeMap<u8, T>);

    let mut old = Everywhere::<positional::Old>::default();
    old.0.sold.add(replica("a"), 7)?;
    for (key, name) in [(1, "a"), (2, "a"), (2, "b")] {
        old.1
            .edit(replica(name), key, |shop, id| shop.sold.add(id, 4))?;
        old.2.insert(key, old.0.clone());
    }

    let new: Everywhere<positional::New> = by_bytes(&old);
    let nested = new.1.get(&2).unwrap().value();
    assert_eq!(
        [&new.0, &nested, &new.2[&2]].map(|shop| shop.sold.value()),
        [7, 8, 7]
    );
    assert!(new.0.since(&by_bytes(&old.0.version())).is_bottom());

    let opened: Everywhere<Old> = by_bytes(&old);
    assert_eq!(opened.1.get(&2).unwrap().value().sold.value(), 8);
    assert_eq!(opened, by_json(&old));

    let bytes = wire::encode(&old);
    for end in 0..bytes.len() {
        assert!(wire::decode::<Everywhere<Old>>(&bytes[..end]).is_err());
    }
    assert!(wire::decode::<Everywhere<Old>>(&[&bytes[..], &[0]].concat()).is_err());
    Ok(())
}

#[test]
fn a_positional_dot_store_gains_fields() -> Outcome {
    let mut old = OrMapState::<u8, positional::OldTodo>::new();
    for key in [1, 2] {
        old.modify(replica("a"), key, |todo, writer| {
            todo.title.set(writer, key)
        })?;
    }

    let new: OrMapState<u8, positional::NewTodo> = by_bytes(&old);
    let opened: OrMapState<u8, NewTodo> = by_bytes(&old);
    assert_eq!(new.get(&2).unwrap().title.value(), [&2]);
    assert_eq!(opened.get(&2).unwrap().title.value(), [&2]);
    assert_eq!(opened, by_json(&old));
    Ok(())
}

#[test]
fn fields_that_would_be_lost_or_misread_are_refused() -> Outcome {
    lattice! { struct Retyped { sold: Text, .. } }

    let longer = positional::New::default();
    assert!(wire::decode::<positional::Old>(&wire::encode(&longer)).is_err());
    assert!(wire::decode::<Old>(&wire::encode(&longer)).is_err());
    assert!(serde_json::from_value::<Old>(json!(longer)).is_err());

    let mut old = Old::default();
    old.sold.add(replica("a"), 7)?;
    assert!(wire::decode::<Retyped>(&wire::encode(&old)).is_err());
    Ok(())
}

#[test]
fn fields_are_matched_by_name() -> Outcome {
    let mut old = Old::default();
    old.sold.add(replica("a"), 7)?;
    old.returned.add(replica("a"), 2)?;

    for new in [by_bytes::<New>(&old), by_json(&old)] {
        assert_eq!(
            [new.sold, new.returned, new.views].map(|count| count.value()),
            [7, 2, 0]
        );
    }
    Ok(())
}

#[test]
fn an_old_edit_of_a_nested_value_keeps_new_fields() -> Outcome {
    let mut new = OrMapState::<u8, Nested<New>>::new();
    let concurrent = new
        .clone()
        .edit(replica("c"), 1, |shop, id| shop.tags.add(id, 6))?;
    new.edit(replica("a"), 1, |shop, id| shop.tags.add(id, 5))?;
    new.join(&concurrent);

    let mut old: OrMapState<u8, Nested<Old>> = by_json(&new);
    new.join(&by_bytes(
        &old.edit(replica("b"), 1, |shop, id| shop.sold.add(id, 1))?,
    ));

    let shop = new.get(&1).unwrap().value();
    assert_eq!((shop.sold.value(), shop.tags.value()), (1, vec![&5, &6]));
    Ok(())
}

#[test]
fn an_old_program_relays_and_removes_the_dots_of_new_fields() -> Outcome {
    let [alice, bob] = ["alice", "bob"].map(replica);
    let mut new = OrMapState::<u8, NewTodo>::new();
    for tag in [5, 6] {
        new.modify(alice, 1, |todo, writer| todo.tags.add(writer, tag))?;
    }

    let mut old: OrMapState<u8, OldTodo> = by_bytes(&new);
    assert!(old.is_empty(), "it knows no field of the todo");
    old.modify(bob, 1, |todo, writer| todo.title.set(writer, 9))?;
    let removal = new.modify(alice, 1, |todo, writer| {
        Ok::<_, Box<dyn Error>>(todo.tags.remove(writer, &5))
    })?;
    old.join(&by_bytes(&removal));

    new.join(&by_json(&old));
    assert_eq!(new.get(&1).unwrap().tags.value(), [&6]);
    assert_eq!(new, by_bytes(&old));

    new.join(&by_bytes(&old.reset_key(bob, &1)));
    assert!(new.is_empty());
    Ok(())
}

#[test]
fn structs_and_maps_in_a_struct_gain_fields() -> Outcome {
    lattice! { struct OldChain { main: Old, .. } }
    lattice! { struct NewChain { main: New, branches: BTreeMap<String, New>, .. } }

    let mut new = NewChain::default();
    let mut old = OldChain::default();
    for name in ["", "a.b", "c"] {
        new.branches.insert(name.into(), new.main.clone());
        new.main.views.add(replica("a"), 1)?;
        old.join(&by_bytes(&new));
    }

    assert!(new == by_json(&old));
    Ok(())
}

#[test]
fn unknown_fields_do_not_grow_with_the_number_of_merges() -> Outcome {
    let mut new = New::default();
    let mut by_deltas = Old::default();
    let mut by_states = Old::default();

    for round in 0..=255 {
        let id = replica(["a", "b", "c"][usize::from(round % 3)]);
        let views = new.views.add(id, 1)?;
        let tags = new.tags.add(id, round % 8)?;
        by_deltas.join(&by_bytes(&New {
            tags,
            views,
            ..New::default()
        }));
        by_states.join(&by_bytes(&new));
    }

    assert_eq!(new, by_bytes(&by_deltas));
    assert_eq!(wire::encode(&by_states), wire::encode(&new));
    assert!(wire::encode(&by_deltas).len() < 3 * wire::encode(&new).len());
    Ok(())
}
