//! `bounded-counter`: a stock that is sold but never falls below zero.
//!
//! Final reads must add up, no more may be sold than there is, no read may be below zero, and buyers must be served.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quipu_maelstrom::ReplyShape;
use quipu_node::{Request, Time};

use super::counter::{self, Adds, intervals, to_json};
use super::{ClientView, Generator, Rules};
use crate::check::finals::{self, Anomaly};
use crate::check::reads::{MIN_ANSWERS, SERVED_SHARE};
use crate::check::{AcceptableSums, Finding, Incarnations, ReadCheck, Validity};
use crate::history::{Action, Operation};

const OVERSOLD: &str = "more was sold than was in stock";
const NEGATIVE: &str = "a read shows a stock below zero";
pub(super) const UNSOLD: &str = "buyers were refused although stock was available";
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

    fn request(&self, action: &Action, _: &ClientView) -> Option<(Request, ReplyShape)> {
        counter::request(action)
    }

    fn check_history(&self, _: &Incarnations, history: &[Operation]) -> Finding {
        let adds = Adds::of(history);
        let sums = adds.acceptable();
        let history_anomalies = [
            find_oversale(history),
            find_negative_read(history),
            find_unjustified_refusals(history),
        ]
        .into_iter()
        .flatten()
        .collect();
        let mut finding = finals::finding(
            history,
            Operation::counter,
            |value| to_json(*value),
            |value| anomalies(&sums, *value),
            history_anomalies,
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

/// Finds a group of buyers (all, those at one node, or those of one quantity) of whom too few were served although
/// there was enough stock. A single refusal proves nothing: the rights may be at another node that cannot be reached or
/// has not transferred them yet.
fn find_unjustified_refusals(history: &[Operation]) -> Option<Anomaly> {
    let restocked = RunningTotal::of(history, |op, delta| {
        (delta > 0 && op.is_ok()).then_some((op.completed, delta))
    });
    let sold = RunningTotal::of(history, |op, delta| {
        (delta < 0 && !op.is_rejected()).then_some((op.invoked, -delta))
    });

    // The number of buyers who came when there was enough, and of those who were served, by group.
    let mut groups: BTreeMap<String, (u32, u32)> = BTreeMap::new();
    for (op, wanted) in history
        .iter()
        .filter_map(|op| Some((op, -i128::from(op.delta()?))))
    {
        let own = if op.is_rejected() { 0 } else { wanted };
        let available = restocked.until(op.invoked) - (sold.until(op.completed) - own);
        if wanted > 0 && available >= wanted && op.answer.is_understood() {
            for group in [
                String::new(),
                format!(" at n{}", op.node),
                format!(" of {wanted}"),
            ] {
                let (buyers, served) = groups.entry(group).or_default();
                *buyers += 1;
                *served += u32::from(op.is_ok());
            }
        }
    }

    // Under partitions, kills and loss, the built-in node serves at least 80 %, so one in ten is not a coincidence.
    let mut groups = groups.into_iter();
    let (group, (buyers, served)) = groups
        .find(|(_, (buyers, served))| *buyers >= MIN_ANSWERS && served * SERVED_SHARE < *buyers)?;
    let text =
        format!("only {served} of {buyers} buyers{group} were served while there was enough stock");
    Some(Anomaly { kind: UNSOLD, text })
}

/// Finds the first sale whose acknowledgement proves that more was sold than can have been restocked. Restocking counts
/// from its invocation, unless it failed.
fn find_oversale(history: &[Operation]) -> Option<Anomaly> {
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

fn find_negative_read(history: &[Operation]) -> Option<Anomaly> {
    let below = history
        .iter()
        .find_map(|op| Some((op, op.counter().filter(|value| *value < 0)?)));
    below.map(|(op, value)| Anomaly {
        kind: NEGATIVE,
        text: format!("n{} read {value}", op.node),
    })
}

/// Quantities in order of time, as running sums.
struct RunningTotal(Vec<(Time, i128)>);

impl RunningTotal {
    /// Sums up the adds that `quantity` selects. It receives an add with its delta, and returns the time and the
    /// quantity to count.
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

    /// The total up to and including `at`.
    fn until(&self, at: Time) -> i128 {
        let count = self.0.partition_point(|(moved, _)| *moved <= at);
        count.checked_sub(1).map_or(0, |last| self.0[last].1)
    }
}
