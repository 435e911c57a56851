//! An edit of a document reaches the record that its author saw, and never one with another id.

use std::collections::BTreeMap;

use fastrand::Rng;
use quipu_crdt::{DocumentError, DocumentState, Json, Lattice, ReplicaId, Step, path};
use serde_json::{Value, json};

use super::{assert_round_trips, seeds};
use crate::replica;

type Outcome = Result<(), DocumentError>;

/// The record `id` after the edits with these numbers. Each adds a field and a tag, and increments a counter.
fn record(id: i64, edits: &[i64]) -> Json {
    let mut fields = BTreeMap::from([
        ("id".to_owned(), id.into()),
        ("tags".to_owned(), edits.iter().map(|_| id).collect()),
        ("likes".to_owned(), Json::Counter(edits.len() as i128)),
    ]);
    fields.extend(edits.iter().map(|edit| (edit.to_string(), true.into())));
    Json::Object(fields)
}

fn id_of(record: &Json) -> i64 {
    match record {
        Json::Object(fields) if let Json::Int(id) = fields["id"] => id,
        _ => panic!("{record:?} has no single id"),
    }
}

fn edit(
    document: &mut DocumentState,
    me: ReplicaId,
    at: &[Step<'_>],
    number: i64,
) -> Result<i64, DocumentError> {
    let copy = document.get(at).expect("a record").resolved();
    let id = id_of(&copy);
    assert!(document.set(me, at, copy)?.is_bottom());

    let field = number.to_string();

    document.set_timed(me, &[at, &path![field.as_str()]].concat(), true, 1)?;
    document.insert(me, &[at, &path!["tags", 0]].concat(), id)?;
    document.increment(me, &[at, &path!["likes"]].concat(), 1)?;
    Ok(id)
}

/// Replaces a record directly, or after one of the ways to remove it.
fn replace(
    document: &mut DocumentState,
    me: ReplicaId,
    at: &[Step<'_>],
    new: Json,
    rng: &mut Rng,
) -> Outcome {
    match (rng.u8(..5), at) {
        (0, _) => document.set(me, at, Json::Null)?,
        (1, _) => document.set(me, at, Json::object())?,
        (2, [.., Step::Key(_)]) => document.remove_item(me, at)?,
        (3, [parent, Step::Key(key)]) => {
            document.set(me, &[*parent], Json::from_iter([(*key, new.clone())]))?
        }
        _ => DocumentState::new(),
    };
    document.set(me, at, new).map(drop)
}

#[test]
fn a_record_has_all_of_its_own_edits_and_no_others() -> Outcome {
    let ids = ["ada", "bob", "eve"].map(replica);

    for seed in seeds(24, 1_000) {
        let rng = &mut Rng::with_seed(seed);
        // Neighbouring ids of this size are equal as floats.
        let first = if rng.bool() { 0 } else { 1 << 60 };
        let (at, value): (&[Step<'_>], _) = match seed % 3 {
            0 => (&path!["a"], record(first, &[])),
            1 => (
                &path!["a", "b"],
                Json::from_iter([("b", record(first, &[]))]),
            ),
            _ => (&path!["a", 0], Json::from_iter([record(first, &[])])),
        };

        let mut start = DocumentState::new();
        if rng.bool() {
            start.set(ids[0], &path!["a"], value)?;
        } else {
            start.ensure(&path!["a"], value)?;
        }
        // Each device also knows the record that each edit was meant for.
        let mut devices = vec![(start, BTreeMap::new()); 3];

        for number in 1..20 {
            let (peer, peer_targets) = devices[rng.usize(..3)].clone();
            let turn = rng.usize(..3);
            let (document, targets) = &mut devices[turn];

            if rng.u8(..3) == 0 {
                replace(document, ids[turn], at, record(first + number, &[]), rng)?;
            } else {
                targets.insert(number, edit(document, ids[turn], at, number)?);
            }
            document.join(&peer);
            targets.extend(peer_targets);

            let records = match document.get(at).expect("a record") {
                Json::Conflict(records) => records,
                only => vec![only],
            };
            for shown in records {
                let id = id_of(&shown);
                let edits = targets.keys().copied().filter(|edit| targets[edit] == id);
                assert_eq!(shown, record(id, &edits.collect::<Vec<_>>()));
            }
        }
        assert_round_trips(&devices[0].0);
    }
    Ok(())
}

/// A copy of `document` in which `name` has set the field `a`.
fn saved(document: &DocumentState, name: &str, value: Value) -> DocumentState {
    let mut document = document.clone();
    document
        .set(replica(name), &path!["a"], value)
        .expect("writable");
    document
}

#[test]
fn two_replacements_with_one_id_merge() {
    let start = saved(&DocumentState::new(), "ada", json!({ "id": 1 }));
    let ada = saved(&start, "ada", json!({ "id": 2, "x": 1 }));
    let bob = saved(&start, "bob", json!({ "id": 2, "y": 1 }));

    let expected = json!({ "a": { "id": 2, "x": 1, "y": 1 } });
    assert_eq!(ada.joined(&bob).value(), expected.into());
}

#[test]
fn a_copy_of_a_record_in_a_conflict_writes_only_what_differs() {
    let start = saved(&DocumentState::new(), "ada", json!({ "id": 1 }));
    let winner = saved(&start, "ada", json!({ "id": 2, "tags": [7] }));
    let both = saved(&start, "bob", json!({ "id": 3 })).joined(&winner);

    let ada = saved(&both, "ada", json!({ "id": 2, "tags": [7], "x": 1 }));
    let bob = saved(&both, "bob", json!({ "id": 2, "tags": [7], "y": 1 }));

    let expected = [
        json!({ "id": 2, "tags": [7], "x": 1, "y": 1 }),
        json!({ "id": 3 }),
    ];
    assert_eq!(
        ada.joined(&bob).get(&path!["a"]),
        Some(Json::Conflict(expected.map(Json::from).into()))
    );
}

#[test]
fn a_list_tells_large_ids_apart() {
    let [one, two] = [1, 2].map(|number| (1_i64 << 60) + number);
    let start = saved(
        &DocumentState::new(),
        "ada",
        json!([{ "id": one }, { "id": two }]),
    );
    let ada = saved(&start, "ada", json!([{ "id": two }]));
    let bob = saved(
        &start,
        "bob",
        json!([{ "id": one, "x": 1 }, { "id": two, "x": 2 }]),
    );

    let expected = json!({ "a": [{ "id": two, "x": 2 }] });
    assert_eq!(ada.joined(&bob).value(), expected.into());
}

#[test]
fn each_record_gets_the_defaults_of_its_fields() -> Outcome {
    let mut bob = saved(&DocumentState::new(), "ada", json!({ "id": 1 }));
    let mut ada = saved(&bob, "ada", json!({ "id": 2 }));
    for document in [&mut ada, &mut bob] {
        document.ensure(&path!["a", "tags"], json!(["new"]))?;
    }

    bob.join(&ada);
    assert_eq!(bob, ada.joined(&bob));
    assert_eq!(bob.get(&path!["a", "tags"]), Some(json!(["new"]).into()));

    bob.remove_item(replica("bob"), &path!["a", "tags"])?;
    bob.insert(replica("bob"), &path!["a", "tags", 0], "old")?;
    assert_eq!(bob.get(&path!["a", "tags"]), Some(json!(["old"]).into()));
    Ok(())
}

#[test]
fn only_a_record_that_replaces_another_at_its_key_is_stored_apart() {
    let is_apart = |first, second| {
        let document = saved(&saved(&DocumentState::new(), "ada", first), "ada", second);
        json!(document).to_string().contains(r#""records":"#)
    };

    assert!(!is_apart(json!([{ "id": 1 }]), json!([{ "id": 2 }])));
    assert!(!is_apart(
        json!({ "1": { "id": 1 } }),
        json!({ "2": { "id": 2 } })
    ));
    assert!(!is_apart(json!({}), json!({ "id": 2 })));
    assert!(is_apart(json!({ "id": 1 }), json!({ "id": 2 })));
}
