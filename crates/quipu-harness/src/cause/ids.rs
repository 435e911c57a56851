//! Duplicate identifiers: from a node that restarted its counter, a clock, rounding, or nodes that count on their own.

use std::collections::BTreeMap;

use quipu_node::{Reply, Value};

use super::rounding::MAX_EXACT;
use super::timeline::Timeline;
use super::{Cause, CauseKind, Support, Suspect, first_of_suffix};
use crate::history::{Operation, Outcome};

/// An identifier and the two operations that got it.
type Duplicate<'a> = (&'a Value, usize, usize);

/// Returns at most one cause: for the first duplicate from two incarnations of one node, or else for the first
/// duplicate. Kills are suspected only if restarts explain all duplicates.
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
                "n{} generated {} before a restart, and again after it{}",
                history[first.2].node,
                first.0,
                first_of_suffix(after_restart.len())
            );
            Some(build_cause(
                timeline,
                first,
                CauseKind::Forgotten,
                sentence,
                Support::Suspected(Suspect::Kills)
                    .provided(after_restart.len() == duplicates.len()),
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
        return build_cause(
            timeline,
            duplicate,
            CauseKind::SameClock,
            sentence,
            Support::Trace,
        );
    }
    if looks_rounded(id) && history.iter().filter_map(id_of).all(looks_rounded) {
        let sentence = format!(
            "{both}{count}. This id exceeds 2^53 and looks rounded to a 64-bit float, like all the others. JavaScript and \
             the `Reply` of Maelstrom's Go library round such numbers, so send the id as a string"
        );
        return build_cause(
            timeline,
            duplicate,
            CauseKind::Rounding,
            sentence,
            Support::Seen,
        );
    }
    if one == other {
        let sentence = format!("{both}, {apart_ms:.3} ms apart and without a restart{count}");
        return build_cause(
            timeline,
            duplicate,
            CauseKind::DoneTwice,
            sentence,
            Support::Seen,
        );
    }

    let is_alone = |node| timeline.sent_by(node).all(|(_, it)| it.to.is_client());
    let is_named = |node| id.to_string().contains(&format!("n{node}"));
    if [one, other]
        .into_iter()
        .all(|node| is_alone(node) && !is_named(node))
    {
        let sentence = format!(
            "{both}: each node makes ids on its own, and the id does not contain the node's name{count}"
        );
        return build_cause(
            timeline,
            duplicate,
            CauseKind::NeverSent,
            sentence,
            Support::Trace,
        );
    }

    let sentence = format!("{both}, {apart_ms:.3} ms apart{count}");
    build_cause(
        timeline,
        duplicate,
        CauseKind::Unexplained,
        sentence,
        Support::Seen,
    )
}

/// True if an id is a number above 2^53 that a 64-bit float prints: with all its digits, or with the fewest that
/// identify it. An id whose low bits are simply unused looks the same.
fn looks_rounded(id: &Value) -> bool {
    let digits = id.to_string();
    let Ok(float) = digits.parse::<f64>() else {
        return false;
    };
    let is_float = matches!(id, Value::Float(_))
        || [format!("{float:.0}"), float.to_string()].contains(&digits);
    id.as_text().is_none() && float.abs() > MAX_EXACT as f64 && is_float
}

/// Builds a cause with the messages of both operations as evidence.
fn build_cause(
    timeline: &Timeline<'_>,
    (_, first, second): &Duplicate<'_>,
    kind: CauseKind,
    sentence: String,
    support: Support,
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
        support,
        lesson: if kind == CauseKind::Forgotten {
            "amnesia"
        } else {
            ""
        },
        operation: Some(*second),
        message: timeline.operations[*second].reply.map(|(id, _)| id),
        evidence: messages(*first).chain(messages(*second)).collect(),
        requests: Vec::new(),
        delivered_at: None,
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
/// the last id differ by the time that elapsed between them, give or take one unit, their latencies and 10 %. Ids
/// that never change count only in seconds or milliseconds, because many other 64-bit numbers look like finer times.
fn clock_unit(history: &[Operation]) -> Option<&'static str> {
    let mut made = history
        .iter()
        .filter_map(|op| Some((op, number(id_of(op)?)?)));
    let (first, from) = made.next()?;
    let (last, to) = made.next_back()?;
    let elapsed = last.invoked.since(first.invoked).as_secs_f64();

    let latency = |op: &Operation| op.completed.since(op.invoked).as_secs_f64();
    let is_clock = |(_, per_second): &&(&str, f64)| {
        let from = from / per_second;
        let to = to / per_second;
        let tolerance = 1.0 / per_second + latency(first) + latency(last) + 0.1 * elapsed;
        let advances = to > from && elapsed > tolerance;
        EPOCH_SECONDS.contains(&from)
            && (to - from - elapsed).abs() <= tolerance
            && (advances || *per_second <= 1e3)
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
