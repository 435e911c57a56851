//! The JSON-like document.

use quipu_crdt::{
    Causal, Document, DocumentError, DotStore, Float, Json, Lattice, ReplicaId, Step, path,
};

use crate::composites::permutations;
use crate::fragments::remove_without_rule;
use crate::replica;

type Doc = Causal<Document>;
type Change = fn(&mut Doc, ReplicaId) -> Result<Doc, DocumentError>;

/// A list of the space-separated strings in `items`.
fn texts(items: &str) -> Json {
    items.split_terminator(' ').collect()
}

fn field(key: &str, value: impl Into<Json>) -> Json {
    Json::from_iter([(key, value.into())])
}

#[test]
fn one_author_edits_a_plain_document() {
    let alice = replica("alice");
    let mut doc = Doc::default();
    doc.set(alice, &path!["a"], field("b", texts("x y")))
        .expect("writable");
    doc.set(alice, &path!["a", "c"], 1).expect("writable");
    doc.set(alice, &path!["a", "b", 0], Json::object())
        .expect("writable");
    doc.set(alice, &path!["a", "b", 0, "deep"], true)
        .expect("writable");
    doc.insert(alice, &path!["a", "b", 2], Json::Null)
        .expect("writable");
    doc.insert(alice, &path!["a", "b", 0], Float::new(0.5).expect("finite"))
        .expect("writable");

    let list = Json::List(vec![
        Float::new(0.5).expect("finite").into(),
        field("deep", true),
        "y".into(),
        Json::Null,
    ]);
    assert_eq!(
        doc.value(),
        field("a", Json::from_iter([("b", list.clone()), ("c", 1.into())]))
    );
    assert_eq!(doc.get(&path!["a", "b"]), Some(list));

    doc.remove_item(alice, &path!["a", "b", 1]).expect("there");
    doc.set(alice, &path!["a", "c"], Json::Counter(40))
        .expect("writable");
    doc.increment(alice, &path!["a", "c"], 3)
        .expect("a counter");
    doc.increment(alice, &path!["a", "c"], -1)
        .expect("a counter");
    assert_eq!(doc.get(&path!["a", "c"]), Some(Json::Counter(42)));
    assert_eq!(doc.get(&path!["a", "b", 1]), Some("y".into()));

    // Only the rule that hides fragments stays.
    doc.remove_item(alice, &path!["a"]).expect("there");
    assert_eq!(
        (doc.value(), DotStore::dots(doc.store()).len()),
        (Json::object(), 1)
    );
}

#[test]
fn a_change_that_cannot_be_made_says_why_and_changes_nothing() {
    let alice = replica("alice");
    let mut doc = Doc::default();
    let start = Json::from_iter([
        ("list", texts("x")),
        ("object", Json::object()),
        ("text", "x".into()),
    ]);
    doc.set(alice, &path!["root"], start).expect("writable");
    let before = doc.clone();

    let conflict = || Json::Conflict(vec![1.into(), 2.into()]);
    let refused = [
        (doc.set(alice, &[], 1), DocumentError::NotInRoot),
        (doc.set(alice, &path![0], 1), DocumentError::NotInRoot),
        (doc.remove_item(alice, &[]), DocumentError::NotInRoot),
        (doc.insert(alice, &path![0], 1), DocumentError::NotInRoot),
        (
            doc.set(alice, &path!["no", "x"], 1),
            DocumentError::NoSuchPlace,
        ),
        (
            doc.set(alice, &path!["root", "no", "x"], 1),
            DocumentError::NoSuchPlace,
        ),
        (
            doc.set(alice, &path!["root", "list", 1], 1),
            DocumentError::NoSuchPlace,
        ),
        (
            doc.insert(alice, &path!["root", "list", 2], 1),
            DocumentError::NoSuchPlace,
        ),
        (
            doc.remove_item(alice, &path!["no"]),
            DocumentError::NoSuchPlace,
        ),
        (
            doc.remove_item(alice, &path!["root", "no"]),
            DocumentError::NoSuchPlace,
        ),
        (
            doc.remove_item(alice, &path!["root", "list", 1]),
            DocumentError::NoSuchPlace,
        ),
        (
            doc.increment(alice, &path!["no"], 1),
            DocumentError::NoSuchPlace,
        ),
        (
            doc.set(alice, &path!["root", "text", "x"], 1),
            DocumentError::NotAnObject,
        ),
        (
            doc.set(alice, &path!["root", "list", "x"], 1),
            DocumentError::NotAnObject,
        ),
        (
            doc.set(alice, &path!["root", 0], 1),
            DocumentError::NotAList,
        ),
        (
            doc.insert(alice, &path!["root", 0], 1),
            DocumentError::NotAList,
        ),
        (
            doc.insert(alice, &path!["root", "list"], 1),
            DocumentError::NotAList,
        ),
        (
            doc.increment(alice, &path!["root", "text"], 1),
            DocumentError::NotACounter,
        ),
        (
            doc.set(alice, &path!["root", "x"], conflict()),
            DocumentError::NotWritable,
        ),
        (
            doc.set(alice, &path!["root", "x"], Json::List(vec![conflict()])),
            DocumentError::NotWritable,
        ),
        (
            doc.set(alice, &path!["root", "x"], Json::Counter(i128::MAX)),
            DocumentError::NotWritable,
        ),
    ];

    for (number, (result, error)) in refused.into_iter().enumerate() {
        assert_eq!(result, Err(error), "{number}");
        assert!(!error.to_string().is_empty());
    }

    assert_eq!(doc, before);
    assert_eq!(
        (Float::new(f64::NAN), Float::new(f64::INFINITY)),
        (None, None)
    );
}

/// A row of the table "Concurrent changes" in the documentation of `Document`: its name, the field `a` before, the
/// changes of Alice and Bob, and the field after.
type Row = (&'static str, Json, Change, Change, Option<Json>);

fn rows_of_objects() -> Vec<Row> {
    let object = || field("old", true);
    vec![
        (
            "two fields",
            object(),
            |doc, id| doc.set(id, &path!["a", "x"], 1),
            |doc, id| doc.set(id, &path!["a", "y"], 2),
            Some(Json::from_iter([
                ("old", true.into()),
                ("x", Json::Int(1)),
                ("y", Json::Int(2)),
            ])),
        ),
        (
            "two values",
            object(),
            |doc, id| doc.set(id, &path!["a"], 1),
            |doc, id| doc.set(id, &path!["a"], 2),
            Some(Json::Conflict(vec![1.into(), 2.into()])),
        ),
        (
            "one value twice",
            object(),
            |doc, id| doc.set(id, &path!["a"], 1),
            |doc, id| doc.set(id, &path!["a"], 1),
            Some(1.into()),
        ),
        (
            "two objects",
            object(),
            |doc, id| doc.set(id, &path!["a"], field("x", 1)),
            |doc, id| doc.set(id, &path!["a"], field("y", 2)),
            Some(Json::from_iter([("x", 1), ("y", 2)])),
        ),
        (
            "a list and a value",
            object(),
            |doc, id| doc.set(id, &path!["a"], Json::list()),
            |doc, id| doc.set(id, &path!["a"], 1),
            Some(Json::Conflict(vec![Json::list(), 1.into()])),
        ),
        (
            "removed and changed inside",
            object(),
            |doc, id| remove_without_rule(doc, id, &path!["a"]),
            |doc, id| doc.set(id, &path!["a", "x"], 1),
            Some(field("x", 1)),
        ),
        (
            "replaced and changed inside",
            object(),
            |doc, id| doc.set(id, &path!["a"], 1),
            |doc, id| doc.set(id, &path!["a", "x"], 2),
            Some(Json::Conflict(vec![field("x", 2), 1.into()])),
        ),
    ]
}

fn rows_of_counters_and_lists() -> Vec<Row> {
    let object = || field("old", true);
    vec![
        (
            "counted by both",
            Json::Counter(5),
            |doc, id| doc.increment(id, &path!["a"], 1),
            |doc, id| doc.increment(id, &path!["a"], 1),
            Some(Json::Counter(7)),
        ),
        (
            "counted and removed",
            Json::Counter(5),
            |doc, id| doc.increment(id, &path!["a"], 1),
            |doc, id| remove_without_rule(doc, id, &path!["a"]),
            Some(Json::Counter(1)),
        ),
        (
            "an item changed and removed",
            Json::List(vec![object(), 3.into()]),
            |doc, id| doc.set(id, &path!["a", 0, "x"], 1),
            |doc, id| remove_without_rule(doc, id, &path!["a", 0]),
            Some(Json::List(vec![field("x", 1), 3.into()])),
        ),
        (
            "two items at one place",
            texts("a z"),
            |doc, id| doc.insert(id, &path!["a", 1], "by alice"),
            |doc, id| doc.insert(id, &path!["a", 1], "by bob"),
            Some(Json::from_iter(["a", "by alice", "by bob", "z"])),
        ),
        (
            "removed twice",
            object(),
            |doc, id| remove_without_rule(doc, id, &path!["a"]),
            |doc, id| remove_without_rule(doc, id, &path!["a"]),
            None,
        ),
    ]
}

/// Checks the table in the documentation in every order of delivery. An unrelated field must stay unchanged.
#[test]
fn concurrent_changes_end_as_the_table_says() {
    let alice = replica("alice");
    let bob = replica("bob");
    let carol = replica("carol");
    for (name, value, alices, bobs, expected) in rows_of_objects()
        .into_iter()
        .chain(rows_of_counters_and_lists())
    {
        let mut start = Doc::default();
        let unrelated = start.set(carol, &path!["unrelated"], 1).expect("writable");
        let first = start.set(carol, &path!["a"], value).expect("writable");
        let one = alices(&mut start.clone(), alice).expect("writable");
        let two = bobs(&mut start.clone(), bob).expect("writable");
        for order in permutations(4) {
            let mut state = Doc::default();
            for at in order {
                state.join([&first, &one, &two, &unrelated][at]);
            }
            assert_eq!(state.get(&path!["a"]), expected, "{name}");
            assert_eq!(state.get(&path!["unrelated"]), Some(1.into()), "{name}");
        }
    }
}

#[test]
fn a_conflict_is_resolved_alike_everywhere_and_ended_by_a_write() {
    let alice = replica("alice");
    let bob = replica("bob");
    let mut at_alice = Doc::default();
    let mut at_bob = Doc::default();
    at_alice.set(alice, &path!["a"], "text").expect("writable");
    at_bob
        .set(bob, &path!["a"], field("x", 1))
        .expect("writable");
    at_alice.join(&at_bob);
    let both = at_alice.get(&path!["a"]).expect("there");
    assert_eq!(both, Json::Conflict(vec![field("x", 1), "text".into()]));
    assert_eq!(at_alice.value().resolved(), field("a", field("x", 1)));
    // The values in a conflict can still be reached, and a write ends the conflict.
    at_alice.set(alice, &path!["a", "x"], 2).expect("writable");
    assert_eq!(at_alice.get(&path!["a", "x"]), Some(2.into()));
    at_alice.set(alice, &path!["a"], "ended").expect("writable");
    assert_eq!(at_alice.value(), field("a", "ended"));
}

/// Two replicas insert eight items each at one position, forwards or backwards. The result is two runs.
#[test]
fn runs_inserted_at_the_same_time_are_not_interleaved() {
    let alice = replica("alice");
    let bob = replica("bob");
    for around in ["", "< >", "<", ">"] {
        for (forwards, bob_forwards) in [(true, true), (false, false), (true, false), (false, true)]
        {
            let mut at_alice = Doc::default();
            at_alice
                .set(replica("carol"), &path!["a"], texts(around))
                .expect("writable");
            let mut at_bob = at_alice.clone();
            let at = usize::from(around.starts_with('<'));
            for number in 0..8 {
                let position = |forwards| if forwards { at + number } else { at };
                at_alice
                    .insert(alice, &path!["a", position(forwards)], "alice")
                    .expect("writable");
                at_bob
                    .insert(bob, &path!["a", position(bob_forwards)], "bob")
                    .expect("writable");
            }
            at_alice.join(&at_bob);
            let Some(Json::List(items)) = at_alice.get(&path!["a"]) else {
                panic!("a list")
            };
            assert_eq!(items.len(), 16 + around.split_whitespace().count());
            let turns = items.windows(2).filter(|pair| pair[0] != pair[1]).count();
            assert_eq!(turns, 1 + around.split_whitespace().count(), "{items:?}");
        }
    }
}

#[test]
fn removed_list_items_leave_no_dots() {
    let alice = replica("alice");
    let mut doc = Doc::default();
    doc.set(alice, &path!["a"], Json::list()).expect("writable");
    let empty = DotStore::dots(doc.store()).len();
    for number in 0..100_usize {
        doc.insert(
            alice,
            &path!["a", number / 2],
            i64::try_from(number).expect("small"),
        )
        .expect("writable");
    }
    for _ in 0..100 {
        remove_without_rule(&mut doc, alice, &path!["a", 0]).expect("there");
    }
    assert_eq!(
        (doc.get(&path!["a"]), DotStore::dots(doc.store()).len()),
        (Some(Json::list()), empty)
    );
}

/// A value that is `levels` deep, of lists if `list`, and of objects otherwise.
fn nested(levels: usize, list: bool) -> Json {
    (1..levels).fold(Json::Null, |value, _| {
        if list {
            Json::List(vec![value])
        } else {
            field("a", value)
        }
    })
}

#[test]
fn the_depth_is_limited_for_every_change() {
    let alice = replica("alice");
    let max = Document::MAX_DEPTH;
    let mut doc = Doc::default();
    doc.set(alice, &path!["a"], nested(max, true))
        .expect("as deep as can be");
    let before = doc.clone();

    let bottom: Vec<Step<'_>> = [Step::Key("a")]
        .into_iter()
        .chain((1..max).map(|_| Step::At(0)))
        .collect();
    assert_eq!(doc.get(&bottom), Some(Json::Null));
    assert_eq!(doc.set(alice, &bottom, Json::list()).map(|_| ()), Ok(()));

    let deeper: Vec<Step<'_>> = bottom.iter().copied().chain([Step::At(0)]).collect();
    assert_eq!(
        doc.set(alice, &bottom, Json::List(vec![1.into()])),
        Err(DocumentError::TooDeep)
    );
    assert_eq!(doc.insert(alice, &deeper, 1), Err(DocumentError::TooDeep));
    assert_eq!(
        doc.increment(alice, &deeper, 1),
        Err(DocumentError::TooDeep)
    );
    assert_eq!(
        doc.set(alice, &path!["b"], nested(max + 1, false)),
        Err(DocumentError::TooDeep)
    );

    let very_deep = vec![Step::Key("a"); 100_000];
    assert_eq!(doc.set(alice, &very_deep, 1), Err(DocumentError::TooDeep));
    assert_eq!(doc.get(&very_deep), None);
    assert!(doc.includes(&before));
}

mod wire {
    use serde_json::{from_str, to_string};

    use super::*;

    #[test]
    fn round_trips_in_both_encodings() {
        let alice = replica("alice");
        let mut doc = Doc::default();
        doc.set(alice, &path!["f"], Float::new(-0.1).expect("finite"))
            .expect("writable");
        doc.set(alice, &path!["l"], texts("x")).expect("writable");
        doc.set(alice, &path!["n"], Json::Counter(2))
            .expect("writable");
        let list = r#"{"is":[[["alice@1",2],"list"]],"items":[[[0,[[[0,["alice@1",3]],0,0]]],{"is":[[["alice@1",3],{"text":"x"}]]}]]}"#;
        let number = r#"{"is":[[["alice@1",4],"counter"]],"steps":{"alice@1":[[5,5,2]]}}"#;
        let text = format!(
            r#"{{"f":{{"is":[[["alice@1",1],{{"float":"-0.1"}}]]}},"l":{list},"n":{number}}}"#
        );
        assert_eq!(to_string(doc.store()).expect("text"), text);
        crate::composites::assert_round_trips(&doc);
    }

    #[test]
    fn the_deepest_document_round_trips_and_a_deeper_one_is_rejected() {
        let alice = replica("alice");
        for list in [true, false] {
            let mut doc = Doc::default();
            doc.set(alice, &path!["a"], nested(Document::MAX_DEPTH, list))
                .expect("as deep as can be");
            crate::composites::assert_round_trips(&doc);
        }
        // One level more, by hand: each level is one field "a" under its own dot.
        let level = |number: usize, inner: &str| {
            let comma = if inner.is_empty() { "" } else { "," };
            format!(r#"{{"is":[[["n@1",{number}],"object"]]{comma}{inner}}}"#)
        };
        let deep = |levels: usize| {
            let wrap =
                |inner: String, number| format!(r#""fields":{{"a":{}}}"#, level(number, &inner));
            let inner = (1..=levels).rev().fold(String::new(), wrap);
            inner.trim_start_matches(r#""fields":"#).to_string()
        };
        assert!(from_str::<Document>(&deep(Document::MAX_DEPTH)).is_ok());
        let error = from_str::<Document>(&deep(Document::MAX_DEPTH + 1))
            .expect_err("too deep")
            .to_string();
        assert!(error.contains("levels deep"), "{error}");
    }

    /// Binary formats have no limit of their own. A million levels are rejected at the thirty-third.
    #[test]
    #[ignore = "slow: large data"]
    fn unbounded_nesting_is_rejected_in_the_binary_encoding() {
        // A map of one key "a" to a node with one part, `fields`, which is again such a map, and so on.
        let bytes: Vec<u8> = [1, 1, b'a', 1, 1]
            .into_iter()
            .cycle()
            .take(5_000_000)
            .collect();
        assert!(postcard::from_bytes::<Document>(&bytes).is_err());
        // The same with lists: a node with one part, `items`, of one item, whose value is again such a node.
        let item: &[u8] = &[1, 2, 1, 0, 1, 1, 0, 1, b'a', 1, 1, 0, 0];
        let lists: Vec<u8> = [1, 1, b'a']
            .into_iter()
            .chain(item.iter().copied().cycle().take(5_000_000))
            .collect();
        let shallow =
            r#"{"a":{"items":[[[0,[[[0,["a@1",1]],0,0]]],{"is":[[["a@1",1],"null"]]}]]}}"#;
        let shallow =
            postcard::to_vec(&from_str::<Document>(shallow).expect("a list")).expect("bytes");
        assert!(shallow.starts_with(&lists[..3 + item.len()]));
        assert!(postcard::from_bytes::<Document>(&lists).is_err());
    }

    #[test]
    fn invalid_states_are_rejected() {
        let node = |parts: &str| format!(r#"{{"a": {{{parts}}}}}"#);
        let item = |position: &str, dot: u32| {
            format!(r#"[[0, [{position}]], {{"is": [[["n@1", {dot}], "null"]]}}]"#)
        };
        let position = |rank: i64, number: u64| format!(r#"[[{rank}, ["n@1", 1]], 0, {number}]"#);
        let items = |items: &str| node(&format!(r#""items": [{items}]"#));

        assert!(from_str::<Document>(&items(&item(&position(0, 0), 1))).is_ok());

        let twice = format!("{}, {}", item(&position(0, 0), 1), item(&position(0, 0), 2));
        let backwards = format!("{}, {}", item(&position(1, 0), 2), item(&position(0, 0), 1));
        let one_dot = format!("{}, {}", item(&position(0, 0), 1), item(&position(0, 1), 1));
        for text in [
            node(""),
            node(r#""is": []"#),
            node(r#""is": [[["n@1", 1], "thing"]]"#),
            node(r#""is": [[["n@1", 1], {"float": "NaN"}]]"#),
            node(r#""is": [[["n@1", 1], {"float": "1"}]]"#),
            node(r#""fields": {}"#),
            node(r#""is": [[["n@1", 1], "counter"]], "steps": {"n@1": [[1, 1, 1]]}"#),
            node(r#""is": [[["n@1", 1], "null"]], "is": [[["n@1", 2], "null"]]"#),
            node(r#""other": {}"#),
            items(""),
            items(&item("", 1)),
            items(&item("[null, 0, 0]", 1)),
            items(&item(&position(i64::MAX, 0), 1)),
            items(&twice),
            items(&one_dot),
        ] {
            assert!(from_str::<Document>(&text).is_err(), "{text}");
        }

        let fields_in_any_order =
            node(r#""steps": {"n@1": [[2, 2, 1]]}, "is": [[["n@1", 1], "counter"]]"#);
        for text in [fields_in_any_order, items(&backwards)] {
            assert!(from_str::<Document>(&text).is_ok(), "{text}");
        }

        let unseen = r#"{"seen": {}, "alive": {"a": {"is": [[["n@1", 1], "null"]]}}}"#;
        assert!(from_str::<Doc>(unseen).is_err());
    }
}
