//! A state of each type, with values that are hard to write: numbers that JavaScript rounds, keys that are
//! numbers, names that look like ids, and removed elements.
//!
//! A *context* here is a place in which serde writes a value: alone, in a tagged or untagged enum, or flattened.

use std::fmt::Debug;
use std::num::NonZeroU64;

use quipu_crdt::text::{Bias, Offset};
use quipu_crdt::{
    Amount, AmountCounter, BoundedCounter, Cart, Causal, CausalContext, Document, Dot, DwFlag,
    EwFlag, Float, GCounter, GSet, Hlc, HybridClock, HyperLogLog, Json, Lattice, LwwRegister,
    MvRegister, NodeName, OrMap, OrSet, PnCounter, PnCounterMap, ReadContext, ReplicaId,
    ResettableCounter, RwSet, Text, Unit, VersionVector, WindowedCounter, path,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Number, Value};

use super::any::AnyState;
use super::check;
use crate::decoding::Euro;
use crate::json::{from_value, to_value};

/// JavaScript numbers cannot represent every integer above this one.
const JS_INTEGER_LIMIT: u64 = 1 << 53;

#[derive(Clone, Debug, PartialEq)]
enum Wei {}

impl Unit for Wei {
    const CODE: &'static str = "ETH";
    const SCALE: u8 = 18;
}

/// Two replicas; the name of the first one looks like an id.
fn replicas() -> [ReplicaId; 2] {
    [
        ReplicaId::new(NodeName::new("a@1"), 0x1f),
        ReplicaId::new(NodeName::new("b"), u64::MAX),
    ]
}

/// Applies `change` at one replica, then concurrently at both, and returns their join.
fn changed_by_two_replicas<T: Lattice>(change: impl Fn(&mut T, ReplicaId)) -> T {
    let [a, b] = replicas();
    let mut at_a = T::default();
    change(&mut at_a, a);
    let mut at_b = at_a.clone();
    change(&mut at_b, b);
    change(&mut at_a, a);
    at_a.joined(&at_b)
}

/// Tests a state in all contexts, empty and not; in JSON also after a round trip through JavaScript.
/// `unwritable_contexts` is the expected number of contexts in which serde cannot write it.
fn check_state<T>(name: &str, state: &T, unwritable_contexts: usize)
where
    T: Lattice + Serialize + DeserializeOwned + Debug + 'static,
{
    assert!(!state.is_bottom(), "{name}");
    check(name, &AnyState::of(state.clone()), unwritable_contexts);
    check(
        &format!("{name}, empty"),
        &AnyState::of(T::default()),
        unwritable_contexts,
    );
    let json = to_value(state);
    let passed_on = in_javascript(json.clone());
    assert_eq!(
        from_value::<T>(passed_on).as_ref(),
        Ok(state),
        "{name} in JavaScript: {json}"
    );
}

/// Returns the JSON that a JavaScript program writes after reading this. Every number is a 64-bit float
/// there.
fn in_javascript(json: Value) -> Value {
    match json {
        Value::Number(number) => {
            let rounded = number.as_f64().expect("a number");
            let digits = format!("{rounded}");
            Value::Number(digits.parse::<Number>().expect("a number"))
        }
        Value::Array(items) => items.into_iter().map(in_javascript).collect(),
        Value::Object(fields) => fields
            .into_iter()
            .map(|(key, value)| (key, in_javascript(value)))
            .collect(),
        other => other,
    }
}

#[test]
fn counters_round_trip() {
    check_state(
        "GCounter",
        &changed_by_two_replicas(|state: &mut GCounter, by| {
            _ = state.increment(by, JS_INTEGER_LIMIT + 1).unwrap();
        }),
        0,
    );
    check_state(
        "PnCounter",
        &changed_by_two_replicas(|state: &mut PnCounter, by| _ = state.add(by, -i64::MAX).unwrap()),
        0,
    );
    check_state(
        "AmountCounter",
        &changed_by_two_replicas(|state: &mut AmountCounter<Euro>, by| {
            _ = state.add(by, "1.5".parse().unwrap()).unwrap();
        }),
        0,
    );
    check_state(
        "BoundedCounter",
        &changed_by_two_replicas(|state: &mut BoundedCounter, by| {
            state.increment(by, JS_INTEGER_LIMIT + 3).unwrap();
            state
                .transfer(
                    by,
                    ReplicaId {
                        incarnation: 5,
                        ..by
                    },
                    JS_INTEGER_LIMIT + 1,
                )
                .unwrap();
        }),
        0,
    );
    check_state(
        "PnCounterMap",
        &changed_by_two_replicas(|state: &mut PnCounterMap<u64>, by| {
            state.add(by, 7, i64::MAX).unwrap();
            state.remove(by, &7).unwrap();
            state.add(by, 7, i64::MIN).unwrap();
        }),
        0,
    );
    check_state(
        "WindowedCounter",
        &changed_by_two_replicas(|state: &mut WindowedCounter<10, 3, 1>, by| {
            for time in [u64::MAX - 60, u64::MAX - 25, u64::MAX - 9] {
                _ = state.add(by, time, 1, u64::MAX).unwrap();
            }
        }),
        0,
    );
}

#[test]
fn sets_and_registers_round_trip() {
    check_state(
        "VersionVector",
        &changed_by_two_replicas(|state: &mut VersionVector, by| _ = state.next_dot(by).unwrap()),
        0,
    );

    // A list: serde cannot tag it, and cannot flatten it.
    check_state("GSet", &GSet::from_iter(["a", "b"].map(String::from)), 2);
    for elements in [3, 3000] {
        let mut sketch = HyperLogLog::<6, { u64::MAX }>::default();
        (0..elements).for_each(|element| _ = sketch.add_number(element));
        check_state("HyperLogLog", &sketch, 0);
    }

    let mut register = LwwRegister::<Option<String>>::default();
    register
        .set(
            replicas()[0],
            &mut HybridClock::new(u64::MAX),
            JS_INTEGER_LIMIT + 1,
            None,
        )
        .unwrap();
    check_state("LwwRegister", &register, 0);

    check_state(
        "MvRegister",
        &changed_by_two_replicas(|state: &mut Causal<MvRegister<Vec<(String, u8)>>>, by| {
            _ = state
                .set_over(by, &ReadContext::default(), vec![("b".into(), 1)])
                .unwrap();
        }),
        0,
    );
}

#[test]
fn dot_stores_round_trip() {
    check_state(
        "OrSet",
        &changed_by_two_replicas(|state: &mut Causal<OrSet<String>>, by| {
            (0..40).for_each(|element: u8| _ = state.add(by, element.to_string()).unwrap());
            state.remove(by, "7");
        }),
        0,
    );
    check_state(
        "RwSet",
        &changed_by_two_replicas(|state: &mut Causal<RwSet<String>>, by| {
            state.add(by, "a".into()).unwrap();
            state.remove(by, "b".into()).unwrap();
        }),
        0,
    );
    check_state(
        "EwFlag",
        &changed_by_two_replicas(|state: &mut Causal<EwFlag>, by| _ = state.enable(by).unwrap()),
        0,
    );
    check_state(
        "DwFlag",
        &changed_by_two_replicas(|state: &mut Causal<DwFlag>, by| _ = state.disable(by).unwrap()),
        0,
    );
    check_state(
        "ResettableCounter",
        &changed_by_two_replicas(|state: &mut Causal<ResettableCounter>, by| {
            state.add(by, i64::MIN).unwrap();
            state.reset(by);
            state.add(by, 2).unwrap();
            state.add(by, i64::MAX).unwrap();
        }),
        0,
    );

    let seen: CausalContext = [3, 4, JS_INTEGER_LIMIT + 1]
        .map(|counter| Dot::new(replicas()[1], NonZeroU64::new(counter).unwrap()))
        .into_iter()
        .collect();
    check_state("CausalContext", &seen, 0);
}

#[test]
fn maps_round_trip() {
    check_state(
        "OrMap of numbers",
        &changed_by_two_replicas(|state: &mut Causal<OrMap<u64, ResettableCounter>>, by| {
            state
                .update(by, u64::MAX, |count, writer| count.add(writer, 1))
                .unwrap();
        }),
        0,
    );
    check_state(
        "OrMap of replicas",
        &changed_by_two_replicas(
            |state: &mut Causal<OrMap<ReplicaId, (EwFlag, DwFlag)>>, by| {
                state
                    .update(by, by, |flags, writer| {
                        Ok::<_, ()>((flags.0.enable(writer).unwrap(), DwFlag::default()))
                    })
                    .unwrap();
            },
        ),
        0,
    );
    check_state(
        "OrMap of truths and signed numbers",
        &changed_by_two_replicas(|state: &mut Causal<OrMap<bool, OrMap<i8, EwFlag>>>, by| {
            state
                .update(by, true, |map, writer| {
                    map.update(writer, -3, EwFlag::enable)
                })
                .unwrap();
        }),
        0,
    );
    check_state(
        "Cart",
        &changed_by_two_replicas(|state: &mut Causal<Cart<String>>, by| {
            state.add(by, "1".into(), 5).unwrap();
            state.set_note(by, "1".into(), "blue".into()).unwrap();
            state.checkout(by).unwrap();
            state.set_quantity(by, "2".into(), u32::MAX).unwrap();
            state.add(by, "3".into(), 5).unwrap();
            state.decrement(by, "3".into(), 2).unwrap();
        }),
        0,
    );
}

#[test]
fn documents_and_texts_round_trip() {
    check_state(
        "Document",
        &changed_by_two_replicas(|state: &mut Causal<Document>, by| {
            let float = Float::new(0.1).map(Json::Float).unwrap();
            let items = [
                Json::Int(i64::MIN),
                float,
                Json::Null,
                Json::Bool(true),
                "text".into(),
            ];
            state
                .set(by, &path!["list"], items.into_iter().collect::<Json>())
                .unwrap();
            state
                .set(by, &path!["count"], Json::Counter(i128::from(i64::MAX)))
                .unwrap();
            state.insert(by, &path!["list", 0], "first").unwrap();
            state.move_item(by, &path!["list", 1], 3).unwrap();
            state.remove_item(by, &path!["list", 0]).unwrap();
            state
                .set_timed(by, &path!["timed"], true, u64::MAX)
                .unwrap();
            state.set(by, &path!["object"], Json::object()).unwrap();
        }),
        0,
    );

    // One run, which has an encoding of its own, and many.
    check_state(
        "Text, little",
        &Text::default()
            .insert(replicas()[0], Offset::Chars(0), "abc")
            .unwrap(),
        0,
    );
    check_state(
        "Text",
        &changed_by_two_replicas(|state: &mut Text, by| {
            state.insert(by, Offset::Chars(0), "tree").unwrap();
            state.insert(by, Offset::Chars(2), "\u{e4}").unwrap();
            state
                .delete(by, Offset::Chars(1)..Offset::Chars(2))
                .unwrap();
        }),
        0,
    );
}

#[test]
fn values_round_trip() {
    let [a, b] = replicas();

    // Text and lists: serde cannot tag them, and cannot flatten them.
    check("ReplicaId", &AnyState::of(a), 2);
    check("Dot", &AnyState::of(Dot::new(b, NonZeroU64::MAX)), 2);
    check(
        "Hlc",
        &AnyState::of(Hlc {
            millis: u64::MAX,
            counter: 1,
        }),
        2,
    );
    check("Float", &AnyState::of(Float::new(1.0).unwrap()), 2);
    for minor in [0, -1, i128::from(i64::MIN)] {
        check("Amount", &AnyState::of(Amount::<Wei>::from_minor(minor)), 2);
    }

    let set =
        changed_by_two_replicas(|state: &mut Causal<OrSet<u8>>, by| _ = state.add(by, 1).unwrap());
    check("Version", &AnyState::of(set.version()), 0);

    let mut text = Text::default();
    text.insert(a, Offset::Chars(0), "abc").unwrap();
    check(
        "Anchor",
        &AnyState::of(text.anchor(Offset::Chars(1), Bias::Left).unwrap()),
        0,
    );
}
