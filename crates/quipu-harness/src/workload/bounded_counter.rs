//! `bounded-counter`: a stock that is sold but never falls below zero.
//!
//! Final reads must add up, no more may be sold than there is, no read may be below zero, and buyers must be served.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quipu_maelstrom::ReplyShape;
use quipu_node::{Request, Time};

use super::counter::{self, Adds, intervals, shown as json_of};
use super::{Generator, LastRead, Rules};
use crate::check::finals::{self, Anomaly};
use crate::check::reads::{MIN_ANSWERS, SERVED_SHARE};
use crate::check::{AcceptableSums, Finding, Incarnations, ReadCheck, Validity};
use crate::history::{Action, Operation};

const OVERSOLD: &str = "more was sold than was in stock";
const NEGATIVE: &str = "a read shows a stock below zero";
const UNSOLD: &str = "buyers were refused although stock was available";
const WRONG: &str = "a final read is not the sum of the acknowledged changes";

pub(super) struct BoundedCounter;

impl Rules for BoundedCounter {
    /// Demand slightly exceeds supply, so that the stock is short most of the time.
    #[expect(clippy::cast_possible_wrap, reason = "below 11")]
    fn draw(&self, generator: &mut Generator) -> Action {
        let rng = &mut generator.rng;
        match rng.below(20) {
            0..8 => Action::Read,
            8..11 => Action::Add(1 + rng.below(10) as i64),
            _ => Action::Add(-1 - rng.below(3) as i64),
        }
    }

    fn request(&self, action: &Action, _: &LastRead) -> Option<(Request, ReplyShape)> {
        counter::request(action)
    }

    fn check_history(&self, _: &Incarnations, history: &[Operation]) -> Finding {
        let adds = Adds::of(history);
        let sums = adds.acceptable();
        let of_all = [oversold(history), negative(history), unsold(history)]
            .into_iter()
            .flatten()
            .collect();
        let mut finding = finals::finding(
            history,
            Operation::counter,
            |value| json_of(*value),
            |value| anomalies(&sums, *value),
            of_all,
        );
        finding
            .details
            .insert("acceptable".into(), intervals(&sums));
        finding.acceptable = Some(sums);

        let finals: Vec<_> = history
            .iter()
            .filter(|op| op.is_final)
            .filter_map(Operation::counter)
            .collect();
        if finding.validity == Validity::Valid
            && let Some(inconclusive_reason) = adds.inconclusive_reason(&finals)
        {
            finding.validity = Validity::Unknown;
            finding.sentence = Some(inconclusive_reason);
        }
        finding
    }

    fn may_refuse(&self, action: &Action) -> bool {
        matches!(action, Action::Add(..0))
    }

    fn check_reads(&self, _: &Incarnations, history: &[Operation]) -> Vec<ReadCheck> {
        counter::reads::check(history)
    }
}

fn anomalies(sums: &AcceptableSums, value: i128) -> Vec<Anomaly> {
    if sums.contains(value) {
        return Vec::new();
    }
    vec![Anomaly {
        kind: WRONG,
        text: format!("shows {value}; acceptable: {sums}"),
    }]
}

/// Finds a stock that refuses buyers although there is enough. A single refusal proves nothing: the pieces may be at
/// another node that cannot be reached or has not sent them yet.
fn unsold(history: &[Operation]) -> Option<Anomaly> {
    let came_in = Moves::of(history, |op, delta| {
        (delta > 0 && op.is_ok()).then_some((op.completed, delta))
    });
    let went_out = Moves::of(history, |op, delta| {
        (delta < 0 && !op.is_rejected()).then_some((op.invoked, -delta))
    });

    // The buyers who came when there was enough, and those who were served: in total, per node and per quantity.
    let mut groups: BTreeMap<String, (u32, u32)> = BTreeMap::new();
    for (op, wanted) in history
        .iter()
        .filter_map(|op| Some((op, -i128::from(op.delta()?))))
    {
        let own = if op.is_rejected() { 0 } else { wanted };
        let left = came_in.until(op.invoked) - (went_out.until(op.completed) - own);
        if wanted > 0 && left >= wanted && op.answer.is_understood() {
            for group in [
                String::new(),
                format!(" at n{}", op.node),
                format!(" of {wanted}"),
            ] {
                let (came, served) = groups.entry(group).or_default();
                *came += 1;
                *served += u32::from(op.is_ok());
            }
        }
    }

    // Under partitions, kills and loss, the built-in node serves at least 80 %, so one in ten is not a coincidence.
    let mut groups = groups.into_iter();
    let (group, (came, served)) =
        groups.find(|(_, (came, served))| *came >= MIN_ANSWERS && served * SERVED_SHARE < *came)?;
    let text =
        format!("only {served} of {came} buyers{group} were served while there was enough stock");
    Some(Anomaly { kind: UNSOLD, text })
}

/// Finds the first sale whose acknowledgement proves that more was sold than can have come in. Restocking counts from
/// its invocation, unless it failed.
fn oversold(history: &[Operation]) -> Option<Anomaly> {
    let mut moves: Vec<_> = history
        .iter()
        .filter_map(|op| Some((op, op.delta()?)))
        .filter(|(op, delta)| op.is_ok() || (*delta > 0 && op.is_unknown()))
        .map(|(op, delta)| {
            (
                if delta > 0 { op.invoked } else { op.completed },
                Reverse(delta),
                op,
            )
        })
        .collect();
    moves.sort_by_key(|(at, delta, _)| (*at, *delta));

    let mut stock = 0_i128;
    moves.into_iter().find_map(|(_, Reverse(delta), op)| {
        stock += i128::from(delta);
        let text = || {
            format!(
                "when n{} acknowledged a sale of {}, sales exceeded the stock by {}",
                op.node, -delta, -stock
            )
        };
        (stock < 0).then(|| Anomaly {
            kind: OVERSOLD,
            text: text(),
        })
    })
}

fn negative(history: &[Operation]) -> Option<Anomaly> {
    let below = history
        .iter()
        .find_map(|op| Some((op, op.counter().filter(|value| *value < 0)?)));
    below.map(|(op, value)| Anomaly {
        kind: NEGATIVE,
        text: format!("n{} read {value}", op.node),
    })
}

/// Quantities in order of time, as running sums.
struct Moves(Vec<(Time, i128)>);

impl Moves {
    fn of(
        history: &[Operation],
        quantity: impl Fn(&Operation, i64) -> Option<(Time, i64)>,
    ) -> Self {
        let mut moves: Vec<_> = history
            .iter()
            .filter_map(|op| quantity(op, op.delta()?))
            .collect();
        moves.sort();
        let mut sum = 0;
        let running = moves.into_iter().map(|(at, quantity)| {
            sum += i128::from(quantity);
            (at, sum)
        });
        Self(running.collect())
    }

    fn until(&self, at: Time) -> i128 {
        let count = self.0.partition_point(|(moved, _)| *moved <= at);
        count.checked_sub(1).map_or(0, |last| self.0[last].1)
    }
}
