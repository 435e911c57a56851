//! The law of deletion: a record that is deleted during a concurrent edit is gone or whole, in every container.
//!
//! `tests/examples/hints.rs` checks that the compiler refuses to delete the values for which this does not hold.

use std::fmt::Debug;

use quipu_crdt::{
    Cart, Causal, Deletable, DocumentState, DotFun, DotStore, DwFlag, EwFlag, EwFlagState, Json,
    Lattice, MvRegister, MvRegisterState, Nested, OrMap, OrMapState, OrSet, Overflow, ReplicaId,
    ResettableCounter, RwSet, Writer, lattice, path,
};

use crate::document::json;
use crate::kind::{Command, Kind, number};

type Change<'a, T> = &'a dyn Fn(&mut T, ReplicaId) -> T;

/// Returns the merged states after a deletion and a concurrent edit, with either replica on either side. Deltas in any
/// order must give the same state as whole states.
fn merges<T: Lattice + Debug>([create, delete, edit]: [Change<'_, T>; 3]) -> [T; 2] {
    let [ada, bob]: [ReplicaId; 2] = ["ada@1", "bob@1"].map(number);
    [[ada, bob], [bob, ada]].map(|[deleter, editor]| {
        let mut start = T::default();
        let created = create(&mut start, ada);
        let [mut one, mut other] = [start.clone(), start];
        let mut deltas = [created, delete(&mut one, deleter), edit(&mut other, editor)];

        let merged = one.joined(&other);
        for _ in 0..3 {
            deltas.rotate_left(1);
            assert_eq!(deltas.iter().fold(T::default(), T::joined), merged);
            assert_eq!(deltas.iter().rev().fold(T::default(), T::joined), merged);
        }
        merged
    })
}

/// Checks what remains of a value after each kind of deletion: in a map, and in a map inside a map.
fn check_map<S: DotStore + Deletable + Debug, R, E: Debug>(
    create: impl Fn(&mut S, &mut Writer<'_>) -> Result<R, E>,
    edit: impl Fn(&mut S, &mut Writer<'_>) -> Result<R, E>,
    is_whole: impl Fn(&S) -> bool,
) {
    let deletions: [Change<'_, OrMapState<u8, S>>; 2] =
        [&|map, id| map.delete(id, &1), &Causal::delete_all];
    for delete in deletions {
        for map in merges::<OrMapState<u8, S>>([
            &|map, id| map.modify(id, 1, &create).unwrap(),
            delete,
            &|map, id| map.modify(id, 1, &edit).unwrap(),
        ]) {
            assert!(map.get(&1).is_none_or(&is_whole), "{map:?}");
        }
    }

    for maps in merges::<OrMapState<u8, OrMap<u8, S>>>([
        &|maps, id| {
            maps.modify(id, 0, |map, writer| map.modify(writer, 1, &create))
                .unwrap()
        },
        &|maps, id| {
            maps.modify(id, 0, |map, writer| Ok::<_, ()>(map.delete(writer, &1)))
                .unwrap()
        },
        &|maps, id| {
            maps.modify(id, 0, |map, writer| map.modify(writer, 1, &edit))
                .unwrap()
        },
    ]) {
        let value = maps.get(&0).and_then(|map| map.get(&1));
        assert!(value.is_none_or(&is_whole), "{maps:?}");
    }
}

#[test]
fn every_deletable_type_is_checked() {
    let types: Vec<&str> = include_str!("../../src/maps/or_map/removal.rs")
        .lines()
        .filter_map(|line| {
            line.split_once(" Deletable for ")?
                .1
                .split(['<', ' '])
                .next()
        })
        .collect();

    assert!(types.len() >= 9, "{types:?}");
    for name in types {
        let call = format!("check_map::<{name}");
        assert!(include_str!("records.rs").contains(&call), "{name}");
    }
}

#[test]
fn a_record_in_a_document_is_gone() {
    let run = |command: &'static str| {
        move |document: &mut DocumentState, id| {
            document.perform(id, Command::new(command).0).unwrap()
        }
    };

    for (create, delete, edit, rest) in [
        (r#"set a {"n":1}"#, "remove-item a", "set a.s 1", "{}"),
        (
            r#"set a {"k":{"n":1}}"#,
            "remove-item a.k",
            "set a.k.s 1",
            r#"{"a":{}}"#,
        ),
        (
            r#"set a {"k":{"n":1}}"#,
            "set a {}",
            "set a.k.s 1",
            r#"{"a":{}}"#,
        ),
        (
            r#"set a [{"n":1}]"#,
            "remove-item a.0",
            "set a.0.s 1",
            r#"{"a":[]}"#,
        ),
        (
            r#"set a [{"n":1}]"#,
            "set a []",
            "set a.0.s 1",
            r#"{"a":[]}"#,
        ),
    ] {
        for document in merges::<DocumentState>([&run(create), &run(delete), &run(edit)]) {
            assert_eq!(document.value(), json(rest), "{create}, {delete}");
        }
    }
}

#[test]
fn a_nested_document_is_whole() {
    check_map::<Nested<DocumentState>, _, _>(
        |record, writer| {
            record.edit(writer, |record, id| {
                record.set(id, &path!["n"], Json::Int(1))
            })
        },
        |record, writer| {
            record.edit(writer, |record, id| {
                record.set(id, &path!["s"], Json::Int(2))
            })
        },
        |record| record.value().value() == json(r#"{"n":1,"s":2}"#),
    );
}

#[test]
fn a_nested_struct_is_whole() {
    lattice! {
        #[derive(Debug)]
        struct Contact {
            name: MvRegisterState<&'static str>,
            starred: EwFlagState,
        }
    }

    check_map::<Nested<Contact>, _, _>(
        |record, writer| record.edit(writer, |record, id| record.name.set(id, "Ada")),
        |record, writer| record.edit(writer, |record, id| record.starred.enable(id)),
        |record| record.value().name.value() == [&"Ada"] && record.value().starred.value(),
    );
}

#[test]
fn registers_and_flags_have_the_written_value() {
    check_map::<MvRegister<_>, _, _>(
        |register, writer| register.set(writer, ("Ada", false)),
        |register, writer| register.set(writer, ("Ada", true)),
        |register| register.value() == [&("Ada", true)],
    );
    check_map::<EwFlag, _, _>(EwFlag::enable, EwFlag::enable, EwFlag::value);
    check_map::<DwFlag, _, _>(DwFlag::disable, DwFlag::enable, DwFlag::value);
}

#[test]
fn collections_have_the_concurrent_additions() {
    check_map::<OrSet<_>, _, _>(
        |set, writer| set.add(writer, 1),
        |set, writer| set.add(writer, 2),
        |set| set.value() == [&2],
    );
    check_map::<RwSet<_>, _, _>(
        |set, writer| set.add(writer, 1),
        |set, writer| set.add(writer, 2),
        |set| set.value() == [&2],
    );
    check_map::<ResettableCounter, _, _>(
        |counter, writer| counter.add(writer, 1),
        |counter, writer| counter.add(writer, 2),
        |counter| counter.value() == 2,
    );

    let append = |log: &mut DotFun<u8>, writer: &mut Writer<'_>, line| {
        log.insert(writer.dot()?, line);
        Ok::<_, Overflow>(())
    };
    check_map::<DotFun<_>, _, _>(
        |log, writer| append(log, writer, 1),
        |log, writer| append(log, writer, 2),
        |log| log.iter().map(|(_, line)| line).eq([&2]),
    );
}

#[test]
fn a_cart_shows_no_line_without_a_quantity() {
    let create = |cart: &mut Cart<u8>, writer: &mut Writer<'_>| cart.add(writer, 7, 2);
    check_map::<Cart<_>, _, _>(
        create,
        |cart, writer| cart.set_note(writer, 7, "gift".into()),
        |cart| cart.lines().next().is_none(),
    );
    check_map::<Cart<_>, _, _>(
        create,
        |cart, writer| cart.add(writer, 7, 1),
        |cart| cart.quantity(&7) == 1,
    );
}
