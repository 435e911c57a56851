//! `AnyState`, whose type is known only at run time: decoding, named parts, JSON values, and gaps.
//!
//! A state has a *gap* if changes before a known one are missing.
#![expect(clippy::unwrap_used, reason = "helpers of tests")]

use quipu_crdt::dynamic::{AnyError, AnyState};
use quipu_crdt::text::Offset;
use quipu_crdt::wire::{self, DecodeError, Encoded, Named};
use quipu_crdt::{
    Cart, Causal, Document, Float, GCounter, Json, Lattice, OrSet, PnCounterMap, Text, Versioned,
    WindowedCounter, path,
};
use serde_json::{Value, json};

use crate::replica;

fn any(state: &impl Encoded) -> AnyState {
    AnyState::decode(&wire::encode(state)).unwrap()
}

fn named<const N: usize>(parts: [(&str, &AnyState); N]) -> AnyState {
    let parts: Named = parts
        .into_iter()
        .map(|(name, part)| (name.to_owned(), part.encode()))
        .collect();
    AnyState::decode(&parts.encode()).unwrap()
}

fn text_state(who: &str, content: &str) -> AnyState {
    any(&Text::default()
        .insert(replica(who), Offset::Chars(0), content)
        .unwrap())
}

fn counter_state(who: &str) -> AnyState {
    any(&GCounter::default().increment(replica(who), 1).unwrap())
}

fn value(state: &AnyState) -> Value {
    serde_json::from_str(&state.to_json(0)).unwrap()
}

/// The encoded states of the test vectors, by file. Skips the types and parameters that `AnyState` does not support.
fn recorded_states() -> Vec<Vec<Vec<u8>>> {
    let files = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/vectors")).unwrap();
    let mut paths: Vec<_> = files.map(|file| file.unwrap().path()).collect();
    paths.retain(|path| path.extension().is_some_and(|ending| ending == "json"));
    paths.retain(|path| {
        let unsupported = [
            "g-map.json",
            "hyper-log-log.json",
            "nested.json",
            "struct.json",
            "windowed-counter.json",
        ];
        !unsupported.iter().any(|name| path.ends_with(name))
    });
    paths.sort();

    let bytes = |step: &Value| {
        let hex = step["state"]["bytes"].as_str().unwrap();
        (0..hex.len())
            .step_by(2)
            .map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap())
            .collect()
    };
    let states = |path| {
        let file: Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
        file["steps"]
            .as_array()
            .unwrap()
            .iter()
            .map(bytes)
            .collect()
    };

    paths.into_iter().map(states).collect()
}

#[test]
fn every_recorded_state_is_decoded_joined_and_synchronized() {
    let files = recorded_states();
    assert_eq!(files.len(), 18);
    for states in files {
        let mut all = AnyState::decode(&states[0]).unwrap().empty();
        for bytes in states {
            let state = AnyState::decode(&bytes).unwrap();
            assert_eq!(state.encode(), bytes);
            let missing = all.delta_from(&state).unwrap();
            let since = state.since(&all.version()).unwrap();
            let mut by_delta = all.clone();
            let mut by_version = all.clone();
            assert_eq!(all.join(&state).unwrap(), missing.is_some());
            by_delta.merge(&missing.unwrap_or_else(|| all.empty()));
            by_version.merge(&since);
            assert_eq!([&by_delta, &by_version], [&all, &all]);
            value(&all);
        }
    }
}

#[test]
#[ignore = "slow: many corrupt inputs"]
fn corrupt_bytes_are_an_error_or_a_state() {
    let mut random = fastrand::Rng::with_seed(1);
    for states in recorded_states() {
        let state = AnyState::decode(states.last().unwrap()).unwrap();
        let bytes = named([("a", &state), ("b", &counter_state("bob"))]).encode();
        assert!((0..bytes.len()).all(|length| AnyState::decode(&bytes[..length]).is_err()));
        for _ in 0..500 {
            let mut corrupted = bytes.clone();
            corrupted[random.usize(..bytes.len())] ^= 1 << random.u8(..8);
            if let Ok(mut state) = AnyState::decode(&corrupted) {
                value(&state);
                state.drop_deleted_text();
                assert_eq!(AnyState::decode(&state.encode()), Ok(state));
            }
        }
    }
}

#[test]
fn named_parts_have_fixed_bytes_and_ascending_names() {
    let mut parts = Named::default();
    parts.insert("b", &GCounter::default());
    parts.insert("a", &GCounter::default());
    assert_eq!(
        parts.encode(),
        [1, 19, 2, 1, b'a', 3, 1, 2, 0, 1, b'b', 3, 1, 2, 0]
    );
    assert!(AnyState::decode(&parts.encode()).unwrap().is_bottom());
    let repeated = [1, 19, 2, 1, b'a', 3, 1, 2, 0, 1, b'a', 3, 1, 2, 0];
    assert_eq!(
        Named::decode(&repeated),
        Err(DecodeError::Malformed { at: 9 })
    );
    assert_eq!(
        Named::decode(&[1, 19, 0, 0]),
        Err(DecodeError::Trailing { bytes: 1 })
    );
    assert_eq!(
        AnyState::decode(&[1, 19, 1, 1, b'a', 3, 1, 19, 0]),
        Err(AnyError::Unsupported { kind: 19 })
    );
}

#[test]
fn a_peer_gets_the_parts_that_it_lacks() {
    let title = text_state("alice", "Tea");
    let likes = counter_state("bob");
    let mut peer = named([("title", &title)]);
    let note = named([("title", &title), ("likes", &likes)]);
    assert_eq!(
        note.since(&peer.version()).unwrap(),
        named([("likes", &likes)])
    );
    assert_eq!(
        peer.delta_from(&note).unwrap(),
        Some(named([("likes", &likes)]))
    );
    assert_eq!([peer.join(&note), peer.join(&note)], [Ok(true), Ok(false)]);
    assert_eq!(peer.to_json(0), r#"{"likes":1,"title":"Tea"}"#);
}

#[test]
fn a_part_of_another_type_refuses_the_whole_join() {
    let mut note = named([("title", &text_state("alice", "Tea"))]);
    let before = note.clone();
    let error = note
        .join(&named([
            ("likes", &counter_state("bob")),
            ("title", &counter_state("bob")),
        ]))
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        r#"expected Text in the part "title", found GCounter"#
    );
    assert_eq!(
        note.join(&counter_state("bob")).unwrap_err().to_string(),
        "expected Parts, found GCounter"
    );
    assert_eq!(note, before);
}

#[test]
fn merging_states_of_different_types_obeys_the_laws() {
    let sum = |code: u8| AnyState::decode(&[1, 22, 1, code, 2, 0]).unwrap();
    let mut states = vec![
        text_state("alice", "a"),
        text_state("bob", "b"),
        counter_state("alice"),
        counter_state("bob"),
    ];
    states.extend(states.clone().iter().map(|part| named([("x", part)])));
    states.extend([named([("y", &counter_state("bob"))]), sum(b'E'), sum(b'Y')]);

    let merged = |a: &AnyState, b: &AnyState| {
        let mut result = a.clone();
        assert_eq!(result.merge(b), result != *a);
        result
    };

    for (a, b) in states
        .iter()
        .flat_map(|a| states.iter().map(move |b| (a, b)))
    {
        assert_eq!(merged(a, b), merged(b, a));
        assert!(
            states
                .iter()
                .all(|c| merged(&merged(a, b), c) == merged(a, &merged(b, c)))
        );
    }
}

#[test]
fn values_are_json() {
    let alice = replica("alice");
    let odd = "\"\\\n\r\t\0\u{1f}\u{7f}é🧶";
    assert_eq!(value(&text_state("alice", odd)), json!(odd));

    let mut document = Causal::<Document>::default();
    let items = [
        Json::Null,
        true.into(),
        Json::Counter(-5),
        Float::new(1e300).unwrap().into(),
    ];
    document
        .set(alice, &path![odd], Json::from_iter(items))
        .unwrap();
    assert_eq!(
        value(&any(&document)),
        json!({ odd: [null, true, -5, 1e300] })
    );

    let mut cart = Causal::<Cart<String>>::default();
    cart.add(alice, "tea".into(), 2).unwrap();
    cart.checkout(alice).unwrap();
    cart.add(alice, "milk".into(), 1).unwrap();
    let line =
        |product, quantity| json!([{ "product": product, "quantity": quantity, "notes": [] }]);
    let id = cart.orders().next().unwrap().0.to_string();
    let orders =
        json!([{ "id": id, "lines": line("tea", 2), "due": line("tea", 2), "overlaps": [] }]);
    assert_eq!(
        value(&any(&cart)),
        json!({ "lines": line("milk", 1), "orders": orders })
    );
}

#[test]
fn deleted_text_is_dropped_from_deltas_too() {
    let alice = replica("alice");
    let mut text = Text::default();
    text.insert(alice, Offset::Chars(0), "code: ").unwrap();
    let mut peer = any(&text);
    text.insert(alice, Offset::Chars(6), "is 4711 ok").unwrap();
    text.delete(alice, Offset::Chars(9)..Offset::Chars(14))
        .unwrap();
    let mut delta = any(&text).since(&peer.version()).unwrap();
    delta.drop_deleted_text();
    peer.join(&delta).unwrap();
    let received: Text = wire::decode(&peer.encode()).unwrap();
    assert_eq!(received, text);
    assert!(!serde_json::to_string(&received).unwrap().contains("4711"));

    let keystroke = any(&text.insert(alice, Offset::Chars(1), "x").unwrap());
    let mut dropped = keystroke.clone();
    dropped.drop_deleted_text();
    assert_eq!(dropped.encode(), keystroke.encode());
}

#[test]
fn a_missed_change_leaves_a_gap_until_it_arrives() {
    let alice = replica("alice");
    let mut source = <(Text, Causal<OrSet<u8>>)>::default();
    let mut typed = |at| {
        (
            source.0.insert(alice, Offset::Chars(at), "x").unwrap(),
            Causal::default(),
        )
    };
    // The third character needs only the first, so it is visible while the second is missing.
    let front = [0, 1, 0].map(&mut typed);
    let back = typed(3);
    let added = [1, 2, 3].map(|element| (Text::default(), source.1.add(alice, element).unwrap()));
    for [first, second, third] in [&front, &added] {
        let early = first.clone().joined(third);
        assert_eq!(
            [
                first.has_gaps(),
                early.has_gaps(),
                early.joined(second).has_gaps()
            ],
            [false, true, false]
        );
    }
    assert!(any(&back.0).has_gaps());
}

#[test]
fn only_the_visible_characters_count_as_deleted_by_a_delta() {
    let ada = replica("ada");
    let range = |from, until| Offset::Chars(from)..Offset::Chars(until);
    let mut text = Text::default();
    text.insert(ada, Offset::Chars(0), "thé au lait").unwrap();
    let mut other = text.clone();
    text.delete(ada, range(2, 4)).unwrap();
    let unseen = any(&other.insert(ada, Offset::Chars(5), "unseen").unwrap());
    let state = any(&text);
    let deletion = any(&other.delete(ada, range(0, 13)).unwrap());

    assert_eq!(state.characters_deleted_by(&unseen), Some(0));
    assert_eq!(state.characters_deleted_by(&deletion), Some(5));
    assert_eq!(state.characters_deleted_by(&any(&other)), Some(5));
    assert_eq!(state.characters_deleted_by(&counter_state("ada")), None);

    let parts = named([("body", &state), ("likes", &counter_state("ada"))]);
    assert_eq!(
        parts.characters_deleted_by(&named([("body", &deletion), ("title", &unseen)])),
        Some(5)
    );
    assert_eq!(
        parts.characters_deleted_by(&named([
            ("body", &deletion),
            ("likes", &counter_state("bob"))
        ])),
        None
    );
    assert_eq!(
        parts.characters_deleted_by(&named([("likes", &deletion)])),
        None
    );
    assert_eq!(parts.characters_deleted_by(&deletion), None);
}

#[test]
fn counts_by_key_are_an_object() {
    let mut map = PnCounterMap::<String>::new();
    map.add(replica("ada"), "home".into(), -3).unwrap();
    map.add(replica("ada"), "gone".into(), 1).unwrap();
    map.remove(replica("ada"), "gone").unwrap();
    let parts = named([("views", &any(&map))]);
    assert_eq!(value(&parts), json!({"views": {"home": -3}}));
}

#[test]
fn early_events_are_dropped_from_all_windows_and_other_parts_stay() {
    const TIME: u64 = 7_200_000;

    fn event<const WIDTH: u64, const WINDOW: u64, const LATENESS: u64>() -> AnyState {
        let mut events = WindowedCounter::<WIDTH, WINDOW, LATENESS>::new();
        any(&events
            .add(replica("ada"), TIME, 1, TIME)
            .unwrap()
            .into_delta())
    }

    let title = text_state("ada", "milk");
    let mut parts = named([
        ("minute", &event::<1000, 60, 10>()),
        ("hour", &event::<60_000, 60, 5>()),
        ("day", &event::<3_600_000, 24, 1>()),
        ("title", &title),
    ]);
    assert_eq!(parts.drop_early_events(TIME - 10_000), None);
    assert_eq!(parts.drop_early_events(0), Some(TIME));
    assert_eq!(parts, named([("title", &title)]));
}

#[test]
fn the_copies_of_a_part_are_joined() {
    let copies = [("likes", "ada"), ("likes\0copy 1", "bob")];
    let named: Named = copies
        .into_iter()
        .map(|(name, who)| (name.into(), counter_state(who).encode()))
        .collect();

    assert_eq!(named.state::<GCounter>("likes").unwrap().value(), 2);
    let state = AnyState::decode(&named.encode()).unwrap();
    assert_eq!(value(&state), json!({ "likes": 2 }));
}
