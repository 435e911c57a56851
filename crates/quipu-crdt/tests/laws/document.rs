//! The JSON-like document: the value at each location, including conflicts.
//!
//! Lists are compared by their length. A law of the type checks that all replicas show the items in one order, and the
//! type's own tests check where insertions go.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::{Causal, Document, DotStore, Json, ReplicaId, Step};
use quipu_laws::{Operations, Past, Record};
use serde_json::Value;

use crate::fragments::remove_without_rule;
use crate::kind::{Args, Command, Kind, number, unknown};
use crate::store::check_dots_agree;

/// The key of the root object that a command's path starts with. These keys have one letter.
fn location(args: Args) -> &'static str {
    &args[1][..1]
}

/// A `set` or `remove` of a location undoes everything in it. One of its field `x` undoes only what was written to the
/// field. Other commands undo nothing.
fn undoes(later: Args, earlier: Args) -> bool {
    let writes = matches!(later[0], "set" | "remove");
    writes && (later[1] == earlier[1] || later[1] == location(earlier))
}

/// The values at one key of the root. It may hold several kinds at once, because replicas may write concurrently.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Location {
    ints: BTreeSet<i64>,
    /// The values of the field `x`.
    object: Option<BTreeSet<i64>>,
    items: Option<usize>,
    counter: Option<i128>,
}

type View = BTreeMap<String, Location>;

/// The expected value. A location holds the operations that no known assignment or removal of it or of its parent had
/// seen. A container exists as long as its assignment or anything in it remains. Beside a [strict](strict_sets)
/// assignment, it needs its own.
fn view(past: Past<'_, Command>, strict: Operations) -> View {
    let mut view = View::new();
    let standing = standing(past);

    for args in standing
        .iter()
        .map(|id| past.record(id).operation.0)
        .filter(|args| args[0] != "remove")
    {
        let is_field = args[1] != location(args);
        let location = view.entry(location(args).to_owned()).or_default();
        match args {
            ["insert", ..] => *location.items.get_or_insert_default() += 1,
            ["increment", ..] => *location.counter.get_or_insert_default() += 1,
            [_, _, "{}", _] => _ = location.object.get_or_insert_default(),
            [_, _, "[]", _] => _ = location.items.get_or_insert_default(),
            [_, _, "counter", _] => _ = location.counter.get_or_insert_default(),
            [_, _, int, _] if is_field => {
                _ = location.object.get_or_insert_default().insert(number(int));
            }
            [_, _, int, _] => _ = location.ints.insert(number(int)),
        }
    }

    let command = |id| past.record(id).operation.0;
    for key in standing.and(strict).iter().map(|id| command(id)[1]) {
        let lacks = |kind| {
            !standing
                .iter()
                .any(|id| command(id) == ["set", key, kind, ""])
        };
        let location = view.entry(key.to_owned()).or_default();
        location.object.take_if(|_| lacks("{}"));
        location.items.take_if(|_| lacks("[]"));
        location.counter.take_if(|_| lacks("counter"));
    }
    view
}

fn standing(past: Past<'_, Command>) -> Operations {
    past.filter(Record::has_delta)
        .standing(|later, earlier| undoes(later.0, earlier.0))
}

/// The assignments that hide fragments: those that empty an object or a list, and those that replace such an assignment.
fn strict_sets(past: Past<'_, Command>) -> Operations {
    let mut strict = Operations::default();
    for (id, record) in past.whole().iter() {
        let ["set", key, value, _] = record.operation.0 else {
            continue;
        };
        let before = past.before(id);
        let empties = matches!(value, "{}" | "[]")
            && view(before, strict)
                .get(key)
                .is_some_and(|old| old.object.is_some() || old.items.is_some());
        let inherits = standing(before)
            .and(strict)
            .iter()
            .any(|old| past.record(old).operation.0[1] == key);
        if empties || inherits {
            strict.insert(id);
        }
    }
    strict
}

fn should_be_refused(before: &View, args: Args) -> bool {
    let Some(location) = before.get(location(args)) else {
        return args[0] != "set" || args[1].len() > 1;
    };
    match args {
        ["insert", ..] => location.items.is_none(),
        ["increment", ..] => location.counter.is_none(),
        ["remove", path, ..] if path.len() > 1 => {
            location.object.as_ref().is_none_or(BTreeSet::is_empty)
        }
        [_, path, ..] => path.len() > 1 && location.object.is_none(),
    }
}

fn ints(json: &Json) -> BTreeSet<i64> {
    match json {
        Json::Int(int) => BTreeSet::from([*int]),
        Json::Conflict(values) => values.iter().flat_map(ints).collect(),
        other => panic!("only integers are written here, not {other:?}"),
    }
}

/// Adds a value of the real document to `location`.
fn read(json: &Json, location: &mut Location) {
    match json {
        Json::Conflict(values) => values.iter().for_each(|value| read(value, location)),
        Json::Object(fields) => location.object = Some(fields.values().flat_map(ints).collect()),
        Json::List(items) => location.items = Some(items.len()),
        Json::Counter(value) => location.counter = Some(*value),
        int => location.ints.extend(ints(int)),
    }
}

/// Parses a value in a script: JSON without spaces, `counter`, or `counter:FIRST`.
pub(crate) fn json(word: &str) -> Json {
    fn of(value: Value) -> Json {
        match value {
            Value::Null => Json::Null,
            Value::Bool(bool) => Json::from(bool),
            Value::Number(number) => {
                Json::from(number.as_i64().expect("scripts know integers alone"))
            }
            Value::String(text) => Json::from(text.as_str()),
            Value::Array(items) => Json::List(items.into_iter().map(of).collect()),
            Value::Object(fields) => Json::Object(
                fields
                    .into_iter()
                    .map(|(key, value)| (key, of(value)))
                    .collect(),
            ),
        }
    }
    if let Some(first) = word.strip_prefix("counter:") {
        return Json::Counter(number(first));
    }
    if word == "counter" {
        return Json::Counter(0);
    }
    of(serde_json::from_str(word).unwrap_or_else(|error| panic!("`{word}`: {error}")))
}

impl Kind for Causal<Document> {
    type View = View;

    const ALWAYS_JOINS: bool = false;

    fn commands() -> Vec<Command> {
        Command::all(
            "set a {}, set a.x 1, remove a, set a 1, set a 2, set a [], set a counter, set a.x 2, remove a.x, \
             insert a.0 7, increment a 1, increment a 1, set b 1, set b counter, increment b 1, remove b",
        )
    }

    /// Changes of nested lists, objects and counters.
    fn unspecified_commands() -> Vec<Command> {
        Command::all(concat!(
            r#"set a ["x","y"], set a.b ["x"], set a.b counter, set b {"a":[{"b":1}]}, set a.b {"a":1}, "#,
            r#"remove a.b, remove a.0, increment a.b -1, insert a.1 {"b":1}, insert a.b.0 [1], "#,
            r#"set a.1 {"a":2}, set a.0.b 1, remove a.1, set b.a.0 2, insert b.a.0 3, "#,
            r#"set a [{"b":1},2,3], move a.0 1, move a.2 0, move a.1 0, remove-item a.0, remove-item a.1, "#,
            r#"set-timed a [{"b":2},4] 5, set-timed a.0.b 7 3, set-timed b 0 9, "#,
            r#"ensure a [{"b":1},2], ensure a {"b":["x"]}, ensure a.b counter:3, remove-item a, remove-item a.b, "#,
            r#"set a [3,{"b":1}], set a {"b":["x"],"x":1}, set a null"#,
        ))
    }

    /// A path is written with dots: `list.0`.
    fn perform(&mut self, replica: ReplicaId, args: Args) -> Option<Self> {
        let step = |word: &'static str| word.parse().map_or(Step::Key(word), Step::At);
        let path: Vec<Step<'_>> = args[1].split('.').map(step).collect();
        match args {
            ["set", _, value, _] => self.set(replica, &path, json(value)),
            ["insert", _, value, _] => self.insert(replica, &path, json(value)),
            ["ensure", _, value, _] => self.ensure(&path, json(value)),
            ["remove", ..] => remove_without_rule(self, replica, &path),
            ["remove-item", ..] => self.remove_item(replica, &path),
            ["move", _, to, _] => self.move_item(replica, &path, number(to)),
            ["set-timed", _, value, now] => {
                self.set_timed(replica, &path, json(value), number(now))
            }
            ["increment", _, by, _] => self.increment(replica, &path, number(by)),
            _ => unknown(args),
        }
        .ok()
    }

    fn view(&self) -> View {
        let Json::Object(locations) = self.value() else {
            panic!("the root is an object")
        };
        let location = |json: &Json| {
            let mut location = Location::default();
            read(json, &mut location);
            location
        };
        locations
            .iter()
            .map(|(key, json)| (key.clone(), location(json)))
            .collect()
    }

    fn specification(past: Past<'_, Command>) -> View {
        let strict = strict_sets(past);
        for (id, record) in past.iter() {
            let refused = should_be_refused(&view(past.before(id), strict), record.operation.0);
            assert_eq!(record.has_delta(), !refused, "{record:?}");
        }
        view(past, strict)
    }

    fn check_invariants(&self) -> Result<(), String> {
        let value = self.value();
        let resolved = self.value().resolved();
        let is_empty = DotStore::is_empty(self.store());
        // Only annotations can hide all that a store holds.
        let has_annotations = || {
            let encoded = serde_json::to_string(self).unwrap();
            ["time", "move", "whole", "record", "records"]
                .iter()
                .any(|kind| encoded.contains(&format!("\"{kind}\":")))
        };
        let agrees = if value == Json::object() {
            is_empty || has_annotations()
        } else {
            !is_empty
        };
        let sound = agrees && resolved.clone().resolved() == resolved;
        if sound {
            Ok(())
        } else {
            Err(format!(
                "{value:?}, resolved {resolved:?}, empty: {is_empty}"
            ))
        }
    }

    fn own_laws(&self, other: &Self) -> Result<(), String> {
        check_dots_agree(self, other)
    }
}

tests!(document: Causal<Document>, script "document");
