//! Counters that compute with floating-point numbers, so that a read is off by a rounding error.

use std::collections::{BTreeMap, BTreeSet};

use quipu_node::Value;

use super::timeline::Timeline;
use super::{Cause, CauseKind, Support};
use crate::check::AcceptableSums;
use crate::history::Operation;

/// The usual divisors of amounts, such as 100 for cents.
const SCALES: [f64; 4] = [100.0, 1000.0, 10.0, 1e6];

/// The largest integer up to which a 64-bit float holds every integer.
pub(super) const MAX_EXACT: u128 = 1 << 53;

/// Maximum number of messages that are searched for fractions.
const MAX_MESSAGES: usize = 2000;

/// Explains a wrong final read that is nearly acceptable.
pub(super) fn explain_final_read(
    timeline: &Timeline<'_>,
    acceptable: &AcceptableSums,
    read: usize,
) -> Option<Cause> {
    explain_near_miss(
        timeline,
        read,
        acceptable
            .intervals()
            .iter()
            .flat_map(|(from, to)| [*from, *to]),
    )
}

/// Explains a wrong read during the load that is nearly the sum of its node's adds, or of all adds.
pub(super) fn explain_read(timeline: &Timeline<'_>, read: usize) -> Option<Cause> {
    let history = &timeline.run.history;
    let sum = |node: Option<u16>| -> i128 {
        let adds = history[..read]
            .iter()
            .filter(|op| op.is_ok() && node.is_none_or(|node| node == op.node));
        adds.filter_map(Operation::delta).map(i128::from).sum()
    };
    explain_near_miss(
        timeline,
        read,
        [sum(Some(history[read].node)), sum(None)].into_iter(),
    )
}

/// Explains a read that differs from the nearest of `sums` by at most 2, or by at most a billionth of that sum.
/// Returns `None` without evidence of floats: a fraction in a message, a sum above 2^53, or, if the nodes send only to
/// clients, a float sum that gives the same value.
fn explain_near_miss(
    timeline: &Timeline<'_>,
    read: usize,
    sums: impl Iterator<Item = i128>,
) -> Option<Cause> {
    let value = timeline.run.history[read].counter()?;
    let expected = sums.min_by_key(|sum| sum.abs_diff(value))?;
    let error = value.abs_diff(expected);
    if error == 0 || error > (expected.unsigned_abs() / 1_000_000_000).max(2) {
        return None;
    }

    let history = &timeline.run.history;
    let node = history[read].node;
    let (reason, message, support) = if let Some((id, fraction)) = find_fraction(timeline) {
        let from = timeline.transmissions.get(&id)?.from;
        // A small add that is lost or repeated looks like a rounding error.
        let mut deltas = history
            .iter()
            .filter_map(Operation::delta)
            .filter(|delta| *delta != 0);
        (
            format!("{from} keeps amounts as floating-point numbers, such as {fraction}"),
            Some(id),
            Support::Trace.provided(deltas.all(|delta| u128::from(delta.unsigned_abs()) > error)),
        )
    } else if expected.unsigned_abs() > MAX_EXACT {
        (
            "a 64-bit floating-point number cannot hold every integer above 2^53".to_owned(),
            None,
            Support::Seen,
        )
    } else if timeline
        .transmissions
        .values()
        .any(|it| !it.from.is_client() && !it.to.is_client())
    {
        // A node that computes with floats would have sent a fraction. Without one, a matching value is often a
        // coincidence.
        return None;
    } else {
        let scale = SCALES
            .into_iter()
            .find(|scale| truncated_float_sum(history, read, *scale) == value)?;
        (
            format!(
                "adding the amounts divided by {scale} as floating-point numbers gives that value"
            ),
            None,
            Support::Seen,
        )
    };

    let op_messages = timeline.operations[read];
    let reply = op_messages.reply.map(|(id, _)| id);
    let sentence = format!("Rounding error: n{node} read {value} instead of {expected}; {reason}");
    Some(Cause {
        support,
        operation: Some(read),
        message: reply,
        evidence: [message, Some(op_messages.request), reply]
            .into_iter()
            .flatten()
            .collect(),
        ..Cause::possible(CauseKind::Rounding, "fixed-point", sentence)
    })
}

/// Finds the first message without a client that contains an add or a running sum, divided by one of [`SCALES`].
/// Returns its id and the fractional number.
#[expect(
    clippy::cast_possible_truncation,
    reason = "the number is rounded, and a cast saturates"
)]
fn find_fraction(timeline: &Timeline<'_>) -> Option<(u64, f64)> {
    let mut amounts: BTreeSet<i128> = BTreeSet::new();
    let mut sums: BTreeMap<Option<u16>, i128> = BTreeMap::new();
    for op in &timeline.run.history {
        let Some(delta) = op.delta().map(i128::from) else {
            continue;
        };
        for node in [None, Some(op.node)] {
            let sum = sums.entry(node).or_default();
            *sum += delta;
            amounts.extend([delta, *sum]);
        }
    }

    let is_amount = |fraction: &f64| {
        SCALES.iter().map(|scale| fraction * scale).any(|scaled| {
            let is_whole = (scaled - scaled.round()).abs() <= scaled.abs() * 1e-12;
            is_whole && amounts.contains(&(scaled.round() as i128))
        })
    };
    let internal_messages = timeline
        .transmissions
        .iter()
        .filter(|(_, it)| !it.from.is_client() && !it.to.is_client());
    internal_messages.take(MAX_MESSAGES).find_map(|(id, _)| {
        let body = quipu_maelstrom::from_json(timeline.run.bodies.get(*id)?).ok()?;
        Some((*id, fractions(&body).into_iter().find(is_amount)?))
    })
}

/// The numbers in a value that are not whole.
fn fractions(value: &Value) -> Vec<f64> {
    match value {
        Value::Float(float) if float.fract() != 0.0 => vec![*float],
        Value::List(items) => items.iter().flat_map(fractions).collect(),
        Value::Map(fields) => fields.values().flat_map(fractions).collect(),
        _ => Vec::new(),
    }
}

/// The result of adding the scaled adds before a read as floats, scaling the sum back, and truncating it.
#[expect(
    clippy::cast_possible_truncation,
    reason = "the node's mistake is repeated"
)]
fn truncated_float_sum(history: &[Operation], read: usize, scale: f64) -> i128 {
    let adds = history[..read]
        .iter()
        .filter(|op| op.is_ok())
        .filter_map(Operation::delta);
    (adds.map(|delta| delta as f64 / scale).sum::<f64>() * scale) as i128
}
