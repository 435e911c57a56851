//! Random changes of documents, and their values as text.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use quipu_crdt::{Document, DocumentError, Float, Json, Step, Writer};

use super::subjects::{Dice, Store};

impl Store for Document {
    fn vary(&mut self, writer: &mut Writer<'_>, dice: &mut Dice) -> Self {
        let value = self.value();
        if dice.below(2) == 0 {
            return insert_in_turn(self, &value, writer, dice).unwrap_or_default();
        }

        let mut path = Vec::new();
        let mut target = &value;
        while let Some(step) = step_into(target, dice) {
            path.push(step.0);
            target = step.1;
            if dice.below(3) == 0 {
                break;
            }
        }

        let new = json(dice, 2);
        let within: Vec<Step<'_>> = path.iter().map(|step| step.as_step()).collect();
        let end = [
            &within[..],
            &[dice.pick(&[
                Step::At(0),
                Step::At(1),
                Step::At(len(target)),
                Step::Key("a"),
                Step::Key("ß"),
            ])],
        ]
        .concat();

        match dice.below(9) {
            0 => self.remove(writer, &within),
            1 => self.set(writer, &within, &new),
            2 => self.increment(writer, &within, dice.step()),
            3 | 4 => self.set(writer, &[Step::Key(dice.pick(&["a", "list", "7"]))], &new),
            _ => self
                .insert(writer, &end, &new)
                .or_else(|_| self.set(writer, &end, &new)),
        }
        .unwrap_or_default()
    }

    fn show(&self) -> String {
        plain(&self.value())
    }
}

/// Inserts at the places of a list where replicas meet.
fn insert_in_turn(
    document: &mut Document,
    value: &Json,
    writer: &mut Writer<'_>,
    dice: &mut Dice,
) -> Result<Document, DocumentError> {
    let Json::Object(fields) = value else {
        unreachable!("a document is an object")
    };
    let Some(Json::List(items)) = fields.get("list") else {
        return document.set(writer, &[Step::Key("list")], &Json::list());
    };
    let middle = items.len() / 2;
    let at = dice
        .pick(&[0, middle, middle, middle, middle + 1, items.len()])
        .min(items.len());
    document.insert(
        writer,
        &[Step::Key("list"), Step::At(at)],
        &Json::Int(dice.step()),
    )
}

/// A step that owns its key.
#[derive(Clone)]
enum OwnStep {
    Key(String),
    At(usize),
}

impl OwnStep {
    fn as_step(&self) -> Step<'_> {
        match self {
            Self::Key(key) => Step::Key(key),
            Self::At(index) => Step::At(*index),
        }
    }
}

fn len(value: &Json) -> usize {
    if let Json::List(items) = value {
        items.len()
    } else {
        0
    }
}

fn step_into<'a>(value: &'a Json, dice: &mut Dice) -> Option<(OwnStep, &'a Json)> {
    match value {
        Json::List(items) if !items.is_empty() => {
            let index = dice.below(items.len());
            Some((OwnStep::At(index), &items[index]))
        }
        Json::Object(fields) if !fields.is_empty() => {
            let (key, value) = fields.iter().nth(dice.below(fields.len()))?;
            Some((OwnStep::Key(key.clone()), value))
        }
        Json::Conflict(values) => values.first().and_then(|first| step_into(first, dice)),
        _ => None,
    }
}

fn json(dice: &mut Dice, depth: usize) -> Json {
    match dice.below(if depth == 0 { 6 } else { 10 }) {
        0 => Json::Null,
        1 => Json::Bool(dice.below(2) == 0),
        2 => Json::Int(dice.step()),
        3 => Float::new(dice.pick(&[0.0, -0.0, 0.1, 1e300, f64::MIN_POSITIVE, f64::INFINITY]))
            .map_or(Json::Null, Json::Float),
        4 => Json::Text(dice.word()),
        5 => Json::Counter(dice.step().into()),
        6..9 => Json::List((0..dice.below(5)).map(|_| json(dice, depth - 1)).collect()),
        _ => Json::Object(
            (0..dice.below(3))
                .map(|_| (dice.word(), json(dice, depth - 1)))
                .collect::<BTreeMap<_, _>>(),
        ),
    }
}

/// A value of a document as text.
fn plain(value: &Json) -> String {
    let all = |values: &[Json]| values.iter().map(plain).collect::<Vec<_>>().join(", ");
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
                    let _ = write!(text, "{key:?}: {}, ", plain(value));
                    text
                })
                + "}"
        }
    }
}
