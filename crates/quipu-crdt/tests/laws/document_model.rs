//! Documents under combinations of saved copies, defaults, removals and moves.

#![expect(clippy::print_stdout, reason = "a failed test shows its seed")]

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use quipu_crdt::{
    DocumentError, DocumentState, Json, Lattice, NodeName, ReplicaId, Step, path, wire,
};

type Delta = Result<DocumentState, DocumentError>;

fn replica(number: usize) -> ReplicaId {
    ReplicaId::new(NodeName::new(["ada", "bob", "eve"][number]), 1)
}

/// A record whose two halves of an address are always written together.
fn record(id: i64) -> Json {
    Json::from_iter([
        ("id", id.into()),
        ("title", 0.into()),
        ("address", address(0)),
        ("tags", Json::from_iter(["home"])),
        ("likes", Json::Counter(5)),
    ])
}

fn address(number: i64) -> Json {
    Json::from_iter([("city", number), ("street", -number)])
}

/// The defaults of a release of the application.
fn defaults(version: i64) -> Json {
    Json::from_iter([
        ("version", version.into()),
        ("list", Json::from_iter([record(1)])),
        ("map", Json::from_iter([("2", record(2))])),
    ])
}

fn child<'a>(value: &'a mut Json, path: &[Step<'_>]) -> &'a mut Json {
    path.iter().fold(value, |value, step| match (value, step) {
        (Json::Object(fields), Step::Key(key)) => fields.entry((*key).into()).or_insert(Json::Null),
        (Json::List(items), Step::At(index)) => &mut items[*index],
        (value, _) => panic!("{value:?} has no {step:?}"),
    })
}

/// An operation that a device knows. Records and operations have unique numbers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fact {
    Added(i64),
    Removed(i64),
    Wrote {
        record: i64,
        field: &'static str,
        number: i64,
    },
    Overwritten(i64),
}

#[derive(Clone, Default)]
struct Device {
    document: DocumentState,
    facts: BTreeSet<Fact>,
}

impl Device {
    fn read(&self, path: &[Step<'_>]) -> Option<Json> {
        self.document.get(path).map(Json::resolved)
    }

    /// The paths of the visible records: in the list, in the map and in the root.
    fn records<'a>(&self, keys: &'a [String]) -> Vec<(i64, Vec<Step<'a>>)> {
        let paths = keys.iter().enumerate().flat_map(|(index, key)| {
            [
                path!["data", "list", index].to_vec(),
                path!["data", "map", key.as_str()].to_vec(),
                path![key.as_str()].to_vec(),
            ]
        });
        paths
            .filter_map(|path| match child(&mut self.read(&path)?, &path!["id"]) {
                Json::Int(id) => Some((*id, path)),
                _ => panic!("{path:?} is a fragment"),
            })
            .collect()
    }

    /// The writes of a field that nobody has overwritten.
    fn writes(&self, id: i64, name: &str) -> Vec<i64> {
        let numbers = self.facts.iter().filter_map(|fact| match *fact {
            Fact::Wrote {
                record,
                field,
                number,
            } if (record, field) == (id, name) => Some(number),
            _ => None,
        });
        numbers
            .filter(|number| !self.facts.contains(&Fact::Overwritten(*number)))
            .collect()
    }

    /// Changes the value at `path` in a copy of itself or of any container around it, and saves that copy.
    fn save(
        &mut self,
        id: ReplicaId,
        rng: &mut Rng,
        path: &[Step<'_>],
        change: impl FnOnce(&mut Json),
    ) -> Delta {
        let (outer, inner) = path.split_at(rng.usize(1..=path.len()));
        let mut copy = self.read(outer).unwrap_or(Json::Null);
        change(child(&mut copy, inner));
        if rng.bool() {
            self.document.set(id, outer, copy)
        } else {
            self.document.set_timed(id, outer, copy, rng.u64(..2))
        }
    }

    fn add(&mut self, id: ReplicaId, rng: &mut Rng, number: i64) -> Delta {
        self.facts.insert(Fact::Added(number));
        let (key, new) = (number.to_string(), record(number));
        match rng.u8(..4) {
            0 => self.document.set(id, &path![key.as_str()], new),
            1 => self.document.insert(id, &path!["data", "list", 0], new),
            2 => self.save(id, rng, &path!["data", "map", key.as_str()], |place| {
                *place = new;
            }),
            _ => self.save(id, rng, &path!["data", "list"], |list| {
                items(list).push(new);
            }),
        }
    }

    fn change(&mut self, id: ReplicaId, rng: &mut Rng, number: i64, keys: &[String]) -> Delta {
        let Some((record, path)) = rng.choice(self.records(keys)) else {
            return self.add(id, rng, number);
        };
        let (last, parent) = path.split_last().expect("a path has a step");
        let inside = |field| [&path[..], &[Step::Key(field)]].concat();

        match (rng.u8(..11), *last) {
            (0 | 1, _) => self.add(id, rng, number),
            (2, _) => {
                self.facts.insert(Fact::Removed(record));
                self.document.remove_item(id, &path)
            }
            (3, _) if !parent.is_empty() => {
                self.facts.insert(Fact::Removed(record));
                self.save(id, rng, parent, |container| match (container, last) {
                    (Json::Object(fields), Step::Key(key)) => drop(fields.remove(*key)),
                    (Json::List(items), Step::At(index)) => drop(items.remove(*index)),
                    _ => panic!("{path:?} does not exist"),
                })
            }
            (4, Step::At(_)) => self.document.move_item(id, &path, 0),
            (5, Step::At(_)) => self.save(id, rng, parent, |list| items(list).reverse()),
            (6, _) => {
                self.facts.insert(Fact::Wrote {
                    record,
                    field: "likes",
                    number,
                });
                self.document.increment(id, &inside("likes"), 1)
            }
            _ => {
                let (field, value) = if rng.bool() {
                    ("title", number.into())
                } else {
                    ("address", address(number))
                };
                self.facts.extend(
                    self.writes(record, field)
                        .into_iter()
                        .map(Fact::Overwritten),
                );
                self.facts.insert(Fact::Wrote {
                    record,
                    field,
                    number,
                });
                self.save(id, rng, &inside(field), |place| *place = value)
            }
        }
    }

    /// Each record that nobody has removed is there once and whole, and each field has one of its latest values.
    fn check(&self, keys: &[String]) {
        let mut records = self.records(keys);
        records.sort_by_key(|(id, _)| *id);
        let expected = self.facts.iter().filter_map(|fact| match fact {
            Fact::Added(id) if !self.facts.contains(&Fact::Removed(*id)) => Some(id),
            _ => None,
        });
        assert!(records.iter().map(|(id, _)| id).eq(expected), "{records:?}");

        for (id, path) in records {
            let mut shown = self.read(&path).expect("listed");
            let mut expected = record(id);
            *child(&mut expected, &path!["likes"]) =
                Json::Counter(5 + self.writes(id, "likes").len() as i128);

            for (field, value) in [
                ("title", Json::Int as fn(i64) -> Json),
                ("address", address),
            ] {
                let latest = self.writes(id, field).into_iter().map(value);
                if let Some(best) =
                    latest.max_by_key(|value| value == child(&mut shown, &path![field]))
                {
                    *child(&mut expected, &path![field]) = best;
                }
            }
            assert_eq!(shown, expected);
        }
    }
}

fn items(list: &mut Json) -> &mut Vec<Json> {
    match list {
        Json::List(items) => items,
        _ => panic!("{list:?} is no list"),
    }
}

fn follow_the_model(seed: u64) -> Result<(), DocumentError> {
    const STEPS: i64 = 30;
    println!("seed {seed}");
    let rng = &mut Rng::with_seed(seed);
    let keys: Vec<String> = (0..STEPS).map(|number| number.to_string()).collect();
    let mut devices = vec![Device::default(); 3];

    for number in 3..STEPS {
        let other = devices[rng.usize(..3)].clone();
        let index = rng.usize(..3);
        let device = &mut devices[index];

        device
            .document
            .ensure(&path!["data"], defaults(rng.i64(1..=2)))?;
        device.facts.extend([1, 2].map(Fact::Added));
        device.change(replica(index), rng, number, &keys)?;

        if rng.bool() {
            device.document.join(&other.document);
            device.facts.extend(other.facts);
        }
        device.check(&keys);
    }
    Ok(())
}

fn random_value(rng: &mut Rng, depth: u8) -> Json {
    match rng.u8(..if depth == 0 { 3 } else { 9 }) {
        0 => Json::Null,
        1 => Json::Int(rng.i64(0..3)),
        2 => Json::Counter(rng.i128(0..3)),
        3..6 => (0..rng.u8(..5))
            .map(|_| random_value(rng, depth - 1))
            .collect(),
        _ => (0..rng.u8(..4))
            .map(|_| (random_key(rng), random_value(rng, depth - 1)))
            .collect(),
    }
}

fn random_key(rng: &mut Rng) -> &'static str {
    ["a", "id"][rng.usize(..2)]
}

/// Makes any change at any path. A `set` must read back, and a removal must take only its target.
fn random_change(document: &mut DocumentState, id: ReplicaId, rng: &mut Rng) -> Delta {
    let mut path = vec![Step::Key(random_key(rng))];
    for _ in 0..rng.u8(..3) {
        match document.get(&path).map(Json::resolved) {
            Some(Json::List(items)) => path.push(Step::At(rng.usize(..=items.len()))),
            Some(Json::Object(_)) => path.push(Step::Key(random_key(rng))),
            _ => {}
        }
    }

    let value = random_value(rng, 2);
    match rng.u8(..10) {
        0 | 1 => document.ensure(&path, value),
        2 => document.insert(id, &path, value),
        3 | 4 => document
            .move_item(id, &path, rng.usize(..3))
            .or_else(|_| document.increment(id, &path, 1)),
        5 => crate::fragments::remove_without_rule(document, id, &path),
        6 => {
            let others = |document: &DocumentState| -> BTreeMap<_, _> {
                let keys = ["a", "id"]
                    .into_iter()
                    .filter(|key| Step::Key(key) != path[0]);
                keys.map(|key| (key, document.get(&path![key]))).collect()
            };
            let before = others(document);
            let delta = document.remove_item(id, &path)?;
            assert_eq!(others(document), before);
            Ok(delta)
        }
        _ => {
            let delta = document.set(id, &path, value.clone())?;
            assert_eq!(
                document.get(&path).map(Json::resolved),
                Some(value),
                "{path:?}"
            );
            Ok(delta)
        }
    }
}

/// Deltas reproduce their changes and converge in any order. The maintained indexes agree with those of a decoded state.
fn obey_the_laws(seed: u64) {
    println!("seed {seed}");
    let rng = &mut Rng::with_seed(seed);
    let mut documents = vec![DocumentState::new(); 3];
    let mut deltas = Vec::new();

    for _ in 0..50 {
        let other = documents[rng.usize(..3)].clone();
        let index = rng.usize(..3);
        let document = &mut documents[index];

        let before = document.clone();
        let delta = random_change(document, replica(index), rng).unwrap_or_default();
        assert_eq!(before.joined(&delta), *document);
        deltas.push(delta);

        document.join(if rng.u8(..4) == 0 {
            &other
        } else {
            &deltas[rng.usize(..deltas.len())]
        });
        let decoded: DocumentState = wire::decode(&wire::encode(document)).expect("a valid state");
        assert_eq!((&decoded, decoded.value()), (&*document, document.value()));
    }

    for document in &mut documents {
        rng.shuffle(&mut deltas);
        for delta in &deltas {
            document.join(delta);
        }
        assert!(!document.context().has_gaps());
    }
    for pair in documents.windows(2) {
        assert_eq!((&pair[0], pair[0].value()), (&pair[1], pair[1].value()));
    }
}

#[test]
fn a_few_histories() -> Result<(), DocumentError> {
    obey_the_laws(0);
    follow_the_model(0)
}

#[test]
#[ignore = "slow: many seeds"]
fn records_follow_the_model() -> Result<(), DocumentError> {
    (1..30).try_for_each(follow_the_model)
}

#[test]
#[ignore = "slow: many seeds"]
fn any_changes_obey_the_laws() {
    (1..60).for_each(obey_the_laws);
}
