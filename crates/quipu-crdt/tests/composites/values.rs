//! What was written can be read: any serde value, in any container, as bytes and as JSON.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::IpAddr;
use std::num::NonZeroU32;

use fastrand::Rng;
use quipu_crdt::text::Offset;
use quipu_crdt::wire::{self, Encoded};
use quipu_crdt::{
    BoundedCounter, CartState, DocumentState, GCounter, GSet, HybridClock, HyperLogLog, Lattice,
    LwwRegister, MvRegister, MvRegisterState, Nested, OrMapState, OrSetState, PnCounterMap,
    RwSetState, Text, Versioned, dot_store, lattice, path,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::seeds;
use crate::replica;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

macro_rules! values {
    ($($item:item)+) => {$(
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        $item
    )+};
}

values! {
    enum Value {
        Unit,
        Tuple(i64, char),
        List(Vec<Value>),
        Internal(Internal),
        Adjacent(Adjacent),
        Untagged(Untagged),
        Record(Box<Record>),
        Struct { inner: Option<Box<Value>> },
    }

    #[serde(tag = "type")]
    enum Internal { Cash, Card { from: IpAddr, rest: Box<Value> } }

    #[serde(tag = "t", content = "c")]
    enum Adjacent { Empty, Pair(bool, Box<Value>) }

    #[serde(untagged)]
    enum Untagged { Number(u64), Text(String) }

    struct Record {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        note: Option<String>,
        #[serde(skip)]
        cache: u8,
        #[serde(flatten)]
        payment: Internal,
    }

    enum Status { Todo, Done }
}

fn random_value(rng: &mut Rng, depth: u8) -> Value {
    let child = |rng: &mut Rng| Box::new(random_value(rng, depth - 1));
    let card = |rng: &mut Rng| Internal::Card {
        from: [127, 0, 0, rng.u8(..)].into(),
        rest: child(rng),
    };

    match rng.u8(..if depth == 0 { 6 } else { 12 }) {
        0 => Value::Unit,
        1 => Value::Tuple(rng.i64(..), rng.char(..)),
        2 => Value::Internal(Internal::Cash),
        3 => Value::Adjacent(Adjacent::Empty),
        4 => Value::Untagged(Untagged::Number(rng.u64(..))),
        5 => Value::Untagged(Untagged::Text(rng.u8(..).to_string())),
        6 => Value::List((0..rng.u8(..3)).map(|_| *child(rng)).collect()),
        7 => Value::Internal(card(rng)),
        8 => Value::Adjacent(Adjacent::Pair(rng.bool(), child(rng))),
        9 => Value::Struct {
            inner: rng.bool().then(|| child(rng)),
        },
        _ => Value::Record(Box::new(Record {
            note: rng.bool().then(String::new),
            cache: 0,
            payment: card(rng),
        })),
    }
}

dot_store! {
    #[derive(Debug)]
    struct Row { cell: MvRegister<Value>, .. }
}

lattice! {
    #[derive(Debug)]
    struct Containers {
        grown: GSet<Value>,
        added: OrSetState<Value>,
        removed: RwSetState<Value>,
        latest: LwwRegister<Value>,
        counts: PnCounterMap<Value>,
        cart: CartState<Value>,
        rows: OrMapState<Untagged, Row>,
        nested: OrMapState<Value, Nested<GSet<Value>>>,
        json: MvRegisterState<serde_json::Value>,
        by_key: BTreeMap<Value, GCounter>,
        ..
    }
}

lattice! {
    /// An earlier release, which knows none of those fields.
    struct Relay { visits: GCounter, .. }
}

fn write_everywhere(all: &mut Containers, value: &Value, key: Untagged) -> Result {
    let id = replica("ada");
    all.grown.add(value.clone());
    all.added.add(id, value.clone())?;
    all.removed.add(id, value.clone())?;
    all.latest
        .set(id, &mut HybridClock::new(1_000), 1, value.clone())?;
    all.counts.add(id, value.clone(), -1)?;
    all.cart.add(id, value.clone(), 2)?;
    all.cart.checkout(id)?;
    all.rows
        .modify(id, key, |row, writer| row.cell.set(writer, value.clone()))?;
    all.nested.edit(id, value.clone(), |set, _| -> Result<_> {
        Ok(set.add(value.clone()))
    })?;
    all.json.set(id, json!([value, 0.5, null]))?;
    all.by_key
        .entry(value.clone())
        .or_default()
        .increment(id, 1)?;
    Ok(())
}

fn through_bytes<T: Encoded>(state: &impl Encoded) -> T {
    wire::decode(&wire::encode(state)).expect("readable bytes")
}

fn through_json<T: Encoded>(state: &impl Encoded) -> T {
    serde_json::from_str(&serde_json::to_string(state).expect("writable")).expect("readable JSON")
}

fn register<T: Clone + PartialEq>(value: T) -> MvRegisterState<T> {
    MvRegisterState::new()
        .set(replica("ada"), value)
        .expect("the first change")
}

#[test]
fn what_was_written_can_be_read() -> Result {
    for seed in seeds(10, 200) {
        let rng = &mut Rng::with_seed(seed);
        let mut all = Containers::default();
        let mut relay = Relay::default();

        for key in [
            Untagged::Number(7),
            Untagged::Text("7".into()),
            Untagged::Number(7),
        ] {
            let delta = all.transact(replica("ada"), |all, _| {
                write_everywhere(all, &random_value(rng, 3), key)
            })?;
            relay.join(&through_bytes(&delta));
        }

        assert_eq!(all, through_bytes(&all));
        assert_eq!(all, through_bytes(&relay));
        assert_eq!(all, through_json(&relay));
        assert_eq!(all.by_key, through_bytes(&all.by_key));
        assert!(all.since(&through_bytes(&all.version())).is_bottom());

        // `serde_json` refuses to write a `BTreeMap` with such keys.
        all.by_key.clear();
        assert_eq!(all, through_json(&all));
    }
    Ok(())
}

#[test]
fn bytes_keep_what_json_loses() {
    let keys = BTreeMap::from([((1, 2), Some(None::<u8>)), ((3, 4), None)]);
    let state = register((
        Status::Done,
        keys,
        u128::MAX,
        i128::MIN,
        f64::INFINITY,
        0.1_f32,
        Some(()),
    ));
    assert_eq!(state, through_bytes(&state));
}

#[test]
fn other_states_can_share_a_tuple_with_an_enum() -> Result {
    let id = replica("ada");
    let mut state = <(
        GSet<Status>,
        Text,
        DocumentState,
        HyperLogLog,
        BoundedCounter,
    )>::default();
    state.0.add(Status::Done);
    state.1.insert(id, Offset::Chars(0), "tea")?;
    state
        .2
        .set(id, &path!["a"], json!([1, 0.5, { "b": null }]))?;
    state.2.move_item(id, &path!["a", 0], 2)?;
    state.4.increment(id, 5)?;

    assert_eq!(state, through_bytes(&state));
    Ok(())
}

#[test]
fn a_value_can_gain_a_field_and_a_variant() -> Result {
    values! {
        struct Task { status: Status, hours: u8 }
        enum NewStatus { Todo, Doing, Done }
        struct NewTask { #[serde(default)] owner: String, hours: Option<i64>, status: NewStatus }
    }
    lattice! { struct Old { task: MvRegisterState<Task>, counts: BTreeMap<Status, GCounter>, .. } }
    lattice! { struct New { task: MvRegisterState<NewTask>, counts: BTreeMap<NewStatus, GCounter>, .. } }

    let old = Old {
        task: register(Task {
            status: Status::Done,
            hours: 3,
        }),
        counts: [(Status::Done, GCounter::new().increment(replica("ada"), 2)?)].into(),
        ..Old::default()
    };
    let expected = register(NewTask {
        owner: String::new(),
        hours: Some(3),
        status: NewStatus::Done,
    });

    for new in [through_bytes::<New>(&old), through_json(&old)] {
        assert_eq!(new.task, expected);
        assert_eq!(new.counts[&NewStatus::Done].value(), 2);
    }
    Ok(())
}

#[test]
fn a_field_is_dropped_only_if_its_type_has_retired_it() {
    values! {
        struct New { hours: u8, owner: Option<String> }
        struct Old { hours: u8 }
        struct Retired { hours: u8, #[serde(default, skip_serializing)] owner: Option<String> }
    }
    lattice! { struct NewShop { task: MvRegisterState<New>, .. } }
    lattice! { struct OldShop { task: MvRegisterState<Old>, .. } }

    let unused = register(New {
        hours: 3,
        owner: None,
    });
    assert_eq!(
        through_bytes::<MvRegisterState<Old>>(&unused),
        register(Old { hours: 3 })
    );

    let task = register(New {
        hours: 3,
        owner: Some("ada".into()),
    });
    assert!(wire::decode::<MvRegisterState<Old>>(&wire::encode(&task)).is_err());
    assert_eq!(
        through_bytes::<MvRegisterState<Retired>>(&task).value()[0].hours,
        3
    );

    let shop = NewShop {
        task,
        ..NewShop::default()
    };
    assert!(wire::decode::<OldShop>(&wire::encode(&shop)).is_err());
}

#[test]
fn a_tuple_with_an_enum_can_become_a_longer_struct() -> Result {
    lattice! { struct Longer { seen: GSet<Status>, views: GCounter, text: Text, .. } }

    let mut old = OrMapState::<u8, Nested<(GSet<Status>, GCounter)>>::new();
    old.edit(replica("ada"), 7, |(seen, views), id| {
        seen.add(Status::Done);
        views.increment(id, 2)
    })?;

    let new: OrMapState<u8, Nested<Longer>> = through_bytes(&old);
    let record = new.get(&7).ok_or("missing")?.value();
    assert_eq!(
        (record.seen.contains(&Status::Done), record.views.value()),
        (true, 2)
    );
    Ok(())
}

#[test]
fn the_values_of_release_0_1_6_are_read() -> Result {
    lattice! {
        struct Stored { status: GSet<Status>, counts: BTreeMap<Status, GCounter>, payment: GSet<Internal>, .. }
    }

    let bytes = include_bytes!("values-0.1.6.bin");
    // That release could not read this JSON itself, because it has a tagged enum.
    let text = include_str!("values-0.1.6.json");

    for (stored, payments) in [
        (wire::decode::<Stored>(bytes)?, 0),
        (serde_json::from_str(text)?, 1),
    ] {
        assert!(stored.status.contains(&Status::Done));
        assert_eq!(
            (stored.counts[&Status::Done].value(), stored.payment.len()),
            (2, payments)
        );
    }
    Ok(())
}

#[test]
fn plain_values_keep_their_encoding() {
    fn version<T: Serialize + DeserializeOwned + Ord>() -> u8 {
        wire::encode(&GSet::<T>::default())[0]
    }
    values! {
        struct Sku(String);
        struct Tree(Vec<Tree>);
    }

    assert_eq!(
        [
            version::<Sku>(),
            version::<(NonZeroU32, Vec<Option<String>>)>()
        ],
        [1, 1]
    );
    assert_eq!(
        [
            version::<Tree>(),
            version::<(u8, Status)>(),
            version::<Untagged>()
        ],
        [3, 3, 3]
    );
}

#[test]
fn a_value_that_cannot_be_read_is_refused() {
    let mut all = Containers::default();
    let mut refused = 0;
    for depth in 245..260 {
        all.json = register((0..depth).fold(json!(1), |inner, _| vec![inner].into()));
        match wire::try_encode(&all) {
            Ok(bytes) => assert_eq!(wire::decode(&bytes), Ok(all.clone())),
            Err(_) => refused += 1,
        }
    }
    assert!((1..15).contains(&refused));
}

#[test]
fn damaged_bytes_are_refused_or_valid() {
    for seed in seeds(300, 10_000) {
        let rng = &mut Rng::with_seed(seed);
        let mut bytes = wire::encode(&GSet::new().add(random_value(rng, 3)));
        assert!(wire::decode::<GSet<Value>>(&bytes[..rng.usize(..bytes.len())]).is_err());

        let at = rng.usize(2..bytes.len());
        bytes.splice(
            at..=at,
            vec![rng.u8(..40); [0, 1, 1, 100_000][rng.usize(..4)]],
        );
        if let Ok(set) = wire::decode::<GSet<Value>>(&bytes) {
            assert_eq!(set, through_bytes(&set));
        }
    }
}
