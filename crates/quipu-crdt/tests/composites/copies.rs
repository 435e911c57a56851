//! A value of a document changes or disappears only because somebody changed or deleted it.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use quipu_crdt::dynamic::AnyState;
use quipu_crdt::{DocumentState, Json, Lattice, path, wire};
use serde_json::{Value, json};

use super::seeds;
use crate::replica;

const NAMES: [&str; 3] = ["ada", "bob", "eve"];

/// Sets the field `a`, and returns the delta.
fn save(document: &mut DocumentState, name: &str, value: impl Into<Json>) -> DocumentState {
    document
        .set(replica(name), &path!["a"], value)
        .expect("writable")
}

fn read(document: &DocumentState) -> Json {
    document
        .get(&path!["a"])
        .expect("nobody removes it")
        .resolved()
}

fn with_default(value: impl Into<Json>) -> DocumentState {
    DocumentState::new()
        .ensure(&path!["a"], value)
        .expect("writable")
}

/// All concurrent numbers in a field of `a`.
fn numbers(document: &DocumentState, field: &str) -> BTreeSet<i64> {
    let values = match document.get(&path!["a", field]) {
        Some(Json::Conflict(values)) => values,
        other => Vec::from_iter(other),
    };
    let number = |value| match value {
        Json::Int(number) => number,
        other => panic!("{other:?} was never written"),
    };
    values.into_iter().map(number).collect()
}

#[test]
fn a_field_keeps_each_value_that_no_change_of_that_field_has_seen() {
    const FIELDS: [&str; 3] = ["status", "title", "note"];

    for seed in seeds(8, 200) {
        let rng = &mut Rng::with_seed(seed);
        let start = save(
            &mut DocumentState::new(),
            "ada",
            json!({ "id": 1, "status": 0, "title": 0, "note": 0 }),
        );
        let mut devices = vec![start.clone(); 3];
        let mut deltas = vec![start];
        let mut expected = BTreeMap::from(FIELDS.map(|field| (field, BTreeSet::from([0]))));

        for number in 1..40 {
            let (at, field) = (rng.usize(..3), FIELDS[rng.usize(..3)]);
            let device = &mut devices[at];
            device.join(&deltas[deltas.len().saturating_sub(rng.usize(1..5))]);

            let alive = expected.entry(field).or_default();
            *alive = &*alive - &numbers(device, field);
            alive.insert(number);

            let Json::Object(mut copy) = read(device) else {
                panic!("the record is gone");
            };
            copy.insert(field.into(), number.into());
            deltas.push(save(device, NAMES[at], Json::Object(copy)));
        }

        let merged = deltas.iter().fold(DocumentState::new(), Lattice::joined);
        assert_eq!(
            expected,
            FIELDS.map(|field| (field, numbers(&merged, field))).into()
        );
    }
}

#[test]
fn the_cells_of_a_saved_row_stay_in_their_places() {
    let kinds: [fn(u8) -> Value; 5] = [
        |n| json!(n),
        |n| json!(n % 2 == 0),
        |n| json!(n.to_string()),
        |n| json!([n, 0]),
        |n| json!({ "from": n, "to": n + 8 }),
    ];

    for seed in seeds(40, 1_000) {
        let rng = &mut Rng::with_seed(seed);
        let cell = kinds[rng.usize(..kinds.len())];
        let mut expected: Vec<Value> = (0..7).map(|_| cell(rng.u8(..4))).collect();
        let start = save(&mut DocumentState::new(), "ada", json!(expected));

        let mut copies = vec![expected.clone(); 3];
        for (day, value) in expected.iter_mut().enumerate() {
            *value = cell(rng.u8(..4));
            copies[rng.usize(..3)][day] = value.clone();
        }

        let mut merged = start.clone();
        for (name, copy) in NAMES.iter().zip(copies) {
            merged.join(&save(&mut start.clone(), name, json!(copy)));
        }
        assert_eq!(read(&merged), json!(expected).into());
    }
}

#[test]
fn a_removed_tag_stays_removed_whatever_another_copy_adds_and_removes() {
    for seed in seeds(40, 1_000) {
        let rng = &mut Rng::with_seed(seed);
        let tags: Vec<String> = (0..6).map(|number| format!("tag{number}")).collect();
        let mut merged = save(&mut DocumentState::new(), "ada", json!(tags));
        let start = merged.clone();

        let mut expected = BTreeSet::from_iter(tags.clone());
        for name in ["ada", "bob"] {
            let mut copy = tags.clone();
            expected.remove(&copy.remove(rng.usize(..copy.len())));
            // A new tag in place of the removed one is an overwrite, which would conflict with that of the other copy.
            if name == "ada" {
                copy.insert(rng.usize(..=copy.len()), "new".into());
                expected.insert("new".into());
            }
            merged.join(&save(&mut start.clone(), name, json!(copy)));
        }

        let Json::List(shown) = read(&merged) else {
            panic!("the list is gone");
        };
        assert_eq!(shown.len(), expected.len());
        assert!(
            expected
                .iter()
                .all(|tag| shown.contains(&tag.as_str().into()))
        );
    }
}

#[test]
fn no_name_shifts_past_an_unchanged_cell() {
    let start = save(
        &mut DocumentState::new(),
        "ada",
        json!(["a", "b", "c", "d"]),
    );
    let ada = save(&mut start.clone(), "ada", json!(["c", "b", "x", "y"]));
    let bob = save(&mut start.clone(), "bob", json!(["a", "z", "c", "d"]));
    assert_eq!(
        read(&start.joined(&ada).joined(&bob)),
        json!(["c", "z", "x", "y"]).into()
    );
}

#[test]
fn an_edit_follows_its_record_through_any_saved_list() {
    for seed in seeds(20, 500) {
        let rng = &mut Rng::with_seed(seed);
        let key = if rng.bool() { "id" } else { "title" };
        let list = |ids: &[usize], done| -> Value {
            ids.iter()
                .map(|id| json!({ key: id.to_string(), "done": Some(*id) == done }))
                .collect()
        };

        let mut ids: Vec<usize> = (0..6).collect();
        let mut ada = save(&mut DocumentState::new(), "ada", list(&ids, None));
        let done = Some(rng.usize(..6));
        let tick = save(&mut ada.clone(), "bob", list(&ids, done));

        rng.shuffle(&mut ids);
        ids.truncate(rng.usize(1..=6));
        save(&mut ada, "ada", list(&ids, None));
        assert_eq!(read(&ada.joined(&tick)), list(&ids, done).into());
    }
}

#[test]
fn a_record_with_another_id_is_written_whole() {
    let mut ada = save(
        &mut DocumentState::new(),
        "ada",
        json!({ "id": 1, "paid": false }),
    );
    let paid = save(&mut ada.clone(), "bob", json!({ "id": 1, "paid": true }));

    save(&mut ada, "ada", json!({ "id": 2, "paid": false }));
    assert_eq!(
        read(&ada.joined(&paid)),
        json!({ "id": 2, "paid": false }).into()
    );
}

/// A default that differs at each device.
fn random_default(rng: &mut Rng) -> DocumentState {
    with_default(Json::from_iter([
        ("created", rng.i64(..).into()),
        ("credits", Json::Counter(rng.i128(0..99))),
        ("columns", json!([{ "id": rng.u32(..) }, "done"]).into()),
    ]))
}

/// Joins a device's state as a server does.
fn upload(server: &mut DocumentState, device: &DocumentState) {
    let [stored, delta] =
        [&*server, device].map(|state| AnyState::decode(&wire::encode(state)).expect("a document"));
    let mut changes = stored.delta_from(&delta).expect("one type").expect("news");
    changes.keep_defaults_of(&stored);
    server.join(&wire::decode(&changes.encode()).expect("a document"));
}

#[test]
fn a_default_that_has_reached_the_server_stays() {
    for seed in seeds(10, 200) {
        let rng = &mut Rng::with_seed(seed);
        let mut server = random_default(rng);
        let first = read(&server);

        for name in NAMES {
            let mut device = random_default(rng);
            if rng.bool() {
                // An edit gives this device's list precedence in a plain join.
                device
                    .remove_item(replica(name), &path!["a", "columns", 0])
                    .unwrap();
            }
            if rng.bool() {
                device.join(&server);
                device.keep_defaults(&server.version());
                assert_eq!(read(&device), first);
            }

            upload(&mut server, &device);
            assert_eq!(read(&server), first);
        }
    }
}

#[test]
fn sites_that_disagree_on_the_first_default_keep_one() {
    let [one, other] = [1, 2].map(with_default);
    let [mut paris, mut tokyo] = [one.clone(), other.clone()];
    upload(&mut paris, &other);
    upload(&mut tokyo, &one);

    assert!([1.into(), 2.into()].contains(&read(&paris.joined(&tokyo))));
}

#[test]
fn a_changing_default_of_an_edited_path_adds_nothing() {
    let mut document = with_default(0);
    save(&mut document, "ada", 5);
    assert!(document.ensure(&path!["a"], 1).unwrap().is_bottom());
}

#[test]
fn a_removed_default_list_takes_new_items() {
    let ada = replica("ada");
    let mut document = with_default(Json::list());
    document.remove_item(ada, &path!["a"]).unwrap();

    document.insert(ada, &path!["a", 0], 1).unwrap();
    assert_eq!(read(&document), json!([1]).into());
    assert!(document.insert(ada, &path!["b", 0], 1).is_err());
}
