//! Duplicate identifiers: from a node that restarted its counter, from a clock, or from nodes that count on their own.

use std::collections::BTreeMap;

use quipu_node::{Reply, Value};

use super::flow::Reach;
use super::timeline::Timeline;
use super::{Cause, CauseKind, first_of};
use crate::history::{Operation, Outcome};

/// An identifier and the two operations that got it.
type Duplicate<'a> = (&'a Value, usize, usize);

/// Finds the reason for the first identifier that was made twice. A restart comes first, because it explains most.
pub(super) fn of_duplicate_ids(timeline: &Timeline<'_>) -> Vec<Cause> {
    let history = &timeline.run.history;
    let mut made: BTreeMap<&Value, usize> = BTreeMap::new();
    let mut twice: Vec<Duplicate<'_>> = Vec::new();
    for (operation, op) in history.iter().enumerate() {
        if let Some(id) = id_of(op)
            && let Some(first) = made.insert(id, operation)
        {
            twice.push((id, first, operation));
        }
    }

    let incarnation = |operation: usize| {
        let node = history[operation].node;
        Some((
            node,
            timeline.incarnation(node, timeline.operations[operation].received?),
        ))
    };
    let restarted =
        |(_, first, second): &&Duplicate<'_>| match (incarnation(*first), incarnation(*second)) {
            (Some(one), Some(other)) => one.0 == other.0 && one.1 != other.1,
            _ => false,
        };
    let again: Vec<_> = twice.iter().filter(restarted).collect();

    let cause = match (&*again, &*twice) {
        ([first, ..], _) => {
            let sentence = format!(
                "n{} generated {} again after a restart, because it had forgotten which ids it had used{}",
                history[first.2].node,
                first.0,
                first_of(again.len())
            );
            Some(cause(
                timeline,
                first,
                CauseKind::Forgotten,
                sentence,
                again.len() == twice.len(),
            ))
        }
        (_, [first, ..]) => Some(without_restart(timeline, first, twice.len())),
        _ => None,
    };
    cause.into_iter().collect()
}

/// Explains an identifier that was made twice by running nodes.
fn without_restart(timeline: &Timeline<'_>, twice: &Duplicate<'_>, count: usize) -> Cause {
    let (id, first, second) = *twice;
    let history = &timeline.run.history;
    let one = history[first].node;
    let other = history[second].node;
    let apart = history[second]
        .invoked
        .since(history[first].invoked)
        .as_secs_f64()
        * 1000.0;
    let both = if one == other {
        format!("n{one} generated {id} twice")
    } else {
        format!("n{one} and n{other} both generated {id}")
    };
    let count = first_of(count);

    if let Some(unit) = clock_unit(history) {
        let sentence = format!(
            "{both}, {apart:.3} ms apart: the ids are the time of a clock in {unit}{count}"
        );
        return cause(timeline, twice, CauseKind::SameClock, sentence, true);
    }
    if one == other {
        let sentence = format!("{both}, {apart:.3} ms apart and without a restart{count}");
        return cause(timeline, twice, CauseKind::DoneTwice, sentence, false);
    }

    let asked = timeline.operations[first].received;
    let answered = timeline.operations[second].reply;
    let could_know = match (asked, answered) {
        (Some(asked), Some((_, replied))) => {
            Reach::back_from(timeline, other, replied).covers(timeline, one, asked)
        }
        _ => true,
    };
    let sentence = format!(
        "{both}: each node makes ids on its own, and the id does not contain the node's name{count}"
    );
    cause(timeline, twice, CauseKind::NeverSent, sentence, !could_know)
}

fn cause(
    timeline: &Timeline<'_>,
    (_, first, second): &Duplicate<'_>,
    kind: CauseKind,
    sentence: String,
    sure: bool,
) -> Cause {
    let messages = |operation: usize| {
        let asked = timeline.operations[operation];
        [Some(asked.request), asked.reply.map(|(id, _)| id)]
            .into_iter()
            .flatten()
    };
    Cause {
        kind,
        sentence,
        sure,
        lesson: "amnesia",
        operation: Some(*second),
        message: timeline.operations[*second].reply.map(|(id, _)| id),
        evidence: messages(*first).chain(messages(*second)).collect(),
        requests: Vec::new(),
    }
}

const fn id_of(op: &Operation) -> Option<&Value> {
    match &op.outcome {
        Outcome::Ok(Reply::Id(id)) => Some(id),
        _ => None,
    }
}

/// The units of clocks that count from 1970, with the number of units in a second.
const UNITS: [(&str, f64); 4] = [
    ("seconds", 1.0),
    ("milliseconds", 1e3),
    ("microseconds", 1e6),
    ("nanoseconds", 1e9),
];

/// Seconds since 1970, in a range that lasts until the year 2286.
const EPOCH_SECONDS: std::ops::Range<f64> = 1e9..1e10;

/// The unit of time in which the ids grow, if they are the time of a clock, perhaps with something around it.
fn clock_unit(history: &[Operation]) -> Option<&'static str> {
    let mut made = history
        .iter()
        .filter_map(|op| Some((op, number(id_of(op)?)?)));
    let (first, from) = made.next()?;
    let (last, to) = made.next_back()?;
    let elapsed = last.invoked.since(first.invoked).as_secs_f64();

    let is_clock = |(_, per_second): &&(&str, f64)| {
        let from = from / per_second;
        let to = to / per_second;
        EPOCH_SECONDS.contains(&from) && (to - from - elapsed).abs() <= 1.0 + 0.1 * elapsed
    };
    UNITS.iter().find(is_clock).map(|(unit, _)| *unit)
}

/// The number in an id: itself, or the longest one in a text.
#[expect(clippy::cast_precision_loss, reason = "a clock is compared in seconds")]
fn number(id: &Value) -> Option<f64> {
    match id {
        Value::Int(int) => Some(*int as f64),
        Value::Float(float) => Some(*float),
        Value::Text(text) => {
            let digits = text
                .split(|c: char| !c.is_ascii_digit())
                .max_by_key(|digits| digits.len())?;
            digits.parse().ok()
        }
        _ => None,
    }
}
