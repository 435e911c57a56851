//! Random changes of documents, and their values as text.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use quipu_crdt::{Document, DocumentError, Float, Json, Step, Writer};

use super::subjects::{StableRng, Store};

impl Store for Document {
    fn mutate(&mut self, writer: &mut Writer<'_>, rng: &mut StableRng) -> Self {
        let value = self.value();
        if rng.below(2) == 0 {
            return insert_into_shared_list(self, &value, writer, rng).unwrap_or_default();
        }

        let mut path = Vec::new();
        let mut target = &value;
        while let Some(step) = step_into(target, rng) {
            path.push(step.0);
            target = step.1;
            if rng.below(3) == 0 {
                break;
            }
        }

        let new = random_json(rng, 2);
        let within: Vec<Step<'_>> = path.iter().map(|step| step.as_step()).collect();
        let end = [
            &within[..],
            &[rng.pick(&[
                Step::At(0),
                Step::At(1),
                Step::At(list_len(target)),
                Step::Key("a"),
                Step::Key("ß"),
            ])],
        ]
        .concat();

        match rng.below(9) {
            0 => self.remove_item(writer, &within),
            1 => self.set(writer, &within, &new),
            2 => self.increment(writer, &within, rng.step()),
            3 | 4 => self.set(writer, &[Step::Key(rng.pick(&["a", "list", "7"]))], &new),
            _ => self
                .insert(writer, &end, &new)
                .or_else(|_| self.set(writer, &end, &new)),
        }
        .unwrap_or_default()
    }

    fn show(&self) -> String {
        format_value(&self.value())
    }
}

/// Inserts at an end or near the middle of the list `list`, where concurrent insertions are likely to collide. Creates
/// the list instead if there is none.
fn insert_into_shared_list(
    document: &mut Document,
    value: &Json,
    writer: &mut Writer<'_>,
    rng: &mut StableRng,
) -> Result<Document, DocumentError> {
    let Json::Object(fields) = value else {
        unreachable!("a document is an object")
    };
    let Some(Json::List(items)) = fields.get("list") else {
        return document.set(writer, &[Step::Key("list")], &Json::list());
    };
    let middle = items.len() / 2;
    let at = rng
        .pick(&[0, middle, middle, middle, middle + 1, items.len()])
        .min(items.len());
    document.insert(
        writer,
        &[Step::Key("list"), Step::At(at)],
        &Json::Int(rng.step()),
    )
}

/// A step that owns its key.
#[derive(Clone)]
enum OwnedStep {
    Key(String),
    At(usize),
}

impl OwnedStep {
    fn as_step(&self) -> Step<'_> {
        match self {
            Self::Key(key) => Step::Key(key),
            Self::At(index) => Step::At(*index),
        }
    }
}

fn list_len(value: &Json) -> usize {
    if let Json::List(items) = value {
        items.len()
    } else {
        0
    }
}

/// Picks a random child of a list or object. Returns `None` for a leaf.
fn step_into<'a>(value: &'a Json, rng: &mut StableRng) -> Option<(OwnedStep, &'a Json)> {
    match value {
        Json::List(items) if !items.is_empty() => {
            let index = rng.below(items.len());
            Some((OwnedStep::At(index), &items[index]))
        }
        Json::Object(fields) if !fields.is_empty() => {
            let (key, value) = fields.iter().nth(rng.below(fields.len()))?;
            Some((OwnedStep::Key(key.clone()), value))
        }
        Json::Conflict(values) => values.first().and_then(|first| step_into(first, rng)),
        _ => None,
    }
}

fn random_json(rng: &mut StableRng, depth: usize) -> Json {
    match rng.below(if depth == 0 { 6 } else { 10 }) {
        0 => Json::Null,
        1 => Json::Bool(rng.below(2) == 0),
        2 => Json::Int(rng.step()),
        3 => Float::new(rng.pick(&[0.0, -0.0, 0.1, 1e300, f64::MIN_POSITIVE, f64::INFINITY]))
            .map_or(Json::Null, Json::Float),
        4 => Json::Text(rng.word()),
        5 => Json::Counter(rng.step().into()),
        6..9 => Json::List(
            (0..rng.below(5))
                .map(|_| random_json(rng, depth - 1))
                .collect(),
        ),
        _ => Json::Object(
            (0..rng.below(3))
                .map(|_| (rng.word(), random_json(rng, depth - 1)))
                .collect::<BTreeMap<_, _>>(),
        ),
    }
}

/// A value of a document as text.
fn format_value(value: &Json) -> String {
    let all = |values: &[Json]| {
        values
            .iter()
            .map(format_value)
            .collect::<Vec<_>>()
            .join(", ")
    };
    match value {
        Json::Null => "null".into(),
        Json::Bool(value) => value.to_string(),
        Json::Int(value) => value.to_string(),
        Json::Float(value) => format!("{:?}", value.get()),
        Json::Text(value) => format!("{value:?}"),
        Json::Counter(value) => format!("count {value}"),
        Json::List(values) => format!("[{}]", all(values)),
        Json::Conflict(values) => format!("<{}>", all(values)),
        Json::Object(fields) => {
            fields
                .iter()
                .fold("{".to_owned(), |mut text, (key, value)| {
                    let _ = write!(text, "{key:?}: {}, ", format_value(value));
                    text
                })
                + "}"
        }
    }
}
