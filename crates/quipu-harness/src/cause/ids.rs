//! Duplicate identifiers: from a node that restarted its counter, from a clock, or from nodes that count on their own.

use std::collections::BTreeMap;

use quipu_node::{Reply, Value};

use super::flow::CausalPast;
use super::timeline::Timeline;
use super::{Cause, CauseKind, first_of_suffix};
use crate::history::{Operation, Outcome};

/// An identifier and the two operations that got it.
type Duplicate<'a> = (&'a Value, usize, usize);

/// Returns at most one cause: for the first duplicate from two incarnations of one node, or else for the first
/// duplicate. The former is verified only if restarts explain all duplicates.
pub(super) fn explain_duplicate_ids(timeline: &Timeline<'_>) -> Vec<Cause> {
    let history = &timeline.run.history;
    let mut made_by: BTreeMap<&Value, usize> = BTreeMap::new();
    let mut duplicates: Vec<Duplicate<'_>> = Vec::new();
    for (operation, op) in history.iter().enumerate() {
        if let Some(id) = id_of(op)
            && let Some(first) = made_by.insert(id, operation)
        {
            duplicates.push((id, first, operation));
        }
    }

    let incarnation = |operation: usize| {
        let node = history[operation].node;
        Some((
            node,
            timeline.incarnation(node, timeline.operations[operation].received?),
        ))
    };
    let spans_restart =
        |(_, first, second): &&Duplicate<'_>| match (incarnation(*first), incarnation(*second)) {
            (Some(one), Some(other)) => one.0 == other.0 && one.1 != other.1,
            _ => false,
        };
    let after_restart: Vec<_> = duplicates.iter().filter(spans_restart).collect();

    let cause = match (&*after_restart, &*duplicates) {
        ([first, ..], _) => {
            let sentence = format!(
                "n{} generated {} again after a restart, because it had forgotten which ids it had used{}",
                history[first.2].node,
                first.0,
                first_of_suffix(after_restart.len())
            );
            Some(build_cause(
                timeline,
                first,
                CauseKind::Forgotten,
                sentence,
                after_restart.len() == duplicates.len(),
            ))
        }
        (_, [first, ..]) => Some(explain_without_restart(timeline, first, duplicates.len())),
        _ => None,
    };
    cause.into_iter().collect()
}

/// Explains a duplicate that no restart caused. `count` is the number of duplicates in the run.
fn explain_without_restart(
    timeline: &Timeline<'_>,
    duplicate: &Duplicate<'_>,
    count: usize,
) -> Cause {
    let (id, first, second) = *duplicate;
    let history = &timeline.run.history;
    let one = history[first].node;
    let other = history[second].node;
    let apart_ms = history[second]
        .invoked
        .since(history[first].invoked)
        .as_secs_f64()
        * 1000.0;
    let both = if one == other {
        format!("n{one} generated {id} twice")
    } else {
        format!("n{one} and n{other} both generated {id}")
    };
    let count = first_of_suffix(count);

    if let Some(unit) = clock_unit(history) {
        let sentence = format!(
            "{both}, {apart_ms:.3} ms apart: the ids are the time of a clock in {unit}{count}"
        );
        return build_cause(timeline, duplicate, CauseKind::SameClock, sentence, true);
    }
    if one == other {
        let sentence = format!("{both}, {apart_ms:.3} ms apart and without a restart{count}");
        return build_cause(timeline, duplicate, CauseKind::DoneTwice, sentence, false);
    }

    let received_at = timeline.operations[first].received;
    let second_reply = timeline.operations[second].reply;
    let could_know = match (received_at, second_reply) {
        (Some(received_at), Some((_, replied))) => {
            CausalPast::back_from(timeline, other, replied).covers(timeline, one, received_at)
        }
        _ => true,
    };
    let sentence = format!(
        "{both}: each node makes ids on its own, and the id does not contain the node's name{count}"
    );
    build_cause(
        timeline,
        duplicate,
        CauseKind::NeverSent,
        sentence,
        !could_know,
    )
}

/// Builds a cause with the messages of both operations as evidence.
fn build_cause(
    timeline: &Timeline<'_>,
    (_, first, second): &Duplicate<'_>,
    kind: CauseKind,
    sentence: String,
    sure: bool,
) -> Cause {
    let messages = |operation: usize| {
        let op_messages = timeline.operations[operation];
        [
            Some(op_messages.request),
            op_messages.reply.map(|(id, _)| id),
        ]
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

/// The plausible values of a Unix time in seconds: the years 2001 to 2286.
const EPOCH_SECONDS: std::ops::Range<f64> = 1e9..1e10;

/// The unit of the clock, if the ids are Unix times, perhaps with text around them. They count as such if the first and
/// the last id differ by the time that elapsed between them, give or take a second and 10 %.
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

/// The number in an id: the id itself, or the longest run of digits in a text.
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
