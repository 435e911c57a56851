//! An application's own types as values and keys.

use quipu_crdt::text::Offset;
use quipu_crdt::{
    CartState, EwFlag, HybridClock, Lattice, LwwRegister, MvRegister, Nested, NestedError,
    OrMapState, OrSet, OrSetState, Overflow, ResettableCounter, Text, dot_store, wire,
};
use serde::{Deserialize, Serialize};

use super::assert_round_trips;
use crate::replica;

dot_store! {
    #[derive(Debug, Serialize, Deserialize)]
    struct Todo {
        title: MvRegister<String>,
        done: EwFlag,
        tags: OrSet<String>,
        votes: ResettableCounter,
    }
}

#[test]
fn a_struct_in_a_map_merges_by_field_and_is_encoded_like_a_tuple() -> Result<(), Overflow> {
    type Tuple = (MvRegister<String>, EwFlag, OrSet<String>, ResettableCounter);

    let mut todos = OrMapState::<String, Todo>::new();
    let ticked = todos
        .clone()
        .update(replica("bob"), "rent".into(), |todo, writer| {
            todo.done.enable(writer).map(|done| Todo {
                done,
                ..Todo::default()
            })
        })?;
    todos.update(replica("alice"), "rent".into(), |todo, writer| {
        todo.votes.add(writer, 2).map(|votes| Todo {
            votes,
            ..Todo::default()
        })
    })?;
    todos.join(&ticked);

    let tuples: OrMapState<String, Tuple> = wire::decode(&wire::encode(&todos)).unwrap();
    let (_, (_, done, _, votes)) = (&tuples).into_iter().next().unwrap();
    assert_eq!((done.value(), votes.value()), (true, 2));
    Ok(())
}

#[test]
fn a_nested_text_that_is_created_again_keeps_a_concurrent_edit() {
    let write = |notes: &mut OrMapState<u8, Nested<Text>>, name, at, text| {
        notes.edit(replica(name), 1, |note, id| {
            note.insert(id, Offset::Chars(at), text)
        })
    };
    let mut ours = OrMapState::new();
    let mut theirs = write(&mut ours, "alice", 0, "milk").unwrap();
    ours.reset_key(replica("alice"), &1);
    write(&mut ours, "alice", 0, "tea").unwrap();
    ours.join(&write(&mut theirs, "bob", 4, "!").unwrap());

    let text = ours.get(&1).unwrap().value().to_string();
    assert!(text == "milk!tea" || text == "teamilk!", "{text}");

    let before = ours.clone();
    assert!(matches!(
        write(&mut ours, "alice", 99, "x"),
        Err(NestedError::Edit(_))
    ));
    assert_eq!(ours, before);
}

#[test]
fn a_struct_can_be_the_key_of_a_cart_in_json() {
    #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    struct Product {
        article: u32,
        size: char,
    }

    let mut cart = CartState::new();
    assert_round_trips(&cart);
    cart.add(
        replica("alice"),
        Product {
            article: 7,
            size: 'M',
        },
        2,
    )
    .unwrap();
    assert_round_trips(&cart);
}

#[test]
fn a_register_holds_floats() {
    let mut clock = HybridClock::new(100);
    let mut register = LwwRegister::new();
    let mut first = register
        .set(replica("alice"), &mut clock, 1, f64::NAN)
        .unwrap();
    assert!(register.includes(&first));

    let second = register.set(replica("alice"), &mut clock, 2, 1.5).unwrap();
    first.join(&wire::decode(&wire::encode(&second)).unwrap());
    assert_eq!(first.value(), Some(&1.5));
}

#[test]
fn a_reference_to_a_set_is_iterable() {
    let mut set = OrSetState::new();
    set.add(replica("alice"), "milk").unwrap();
    assert_eq!(Vec::from_iter(&set), [&"milk"]);
}
