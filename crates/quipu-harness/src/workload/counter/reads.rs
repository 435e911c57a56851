//! Checks of every read of a counter, not only of the final ones.
//!
//! An add is *refused* if its node answered with a definite error. Maelstrom lets such an add count, so it is in the
//! acceptable set. The checks here do not.

use std::collections::BTreeMap;

use quipu_node::Time;

use super::Adds;
use crate::check::reads::agreement;
use crate::check::{ReadCheck, ReadCheckName};
use crate::history::Operation;

/// Adds in order of time, as running sums of positive and of negative deltas.
#[derive(Clone, Debug, Default)]
struct RunningSums {
    at: Vec<Time>,
    sums: Vec<(i128, i128)>,
}

impl RunningSums {
    fn of(mut entries: Vec<(Time, i64)>) -> Self {
        entries.sort();
        let mut running = Self::default();
        let mut sum = (0, 0);
        for (at, delta) in entries {
            sum = (
                sum.0 + i128::from(delta.max(0)),
                sum.1 + i128::from(delta.min(0)),
            );
            running.at.push(at);
            running.sums.push(sum);
        }
        running
    }

    /// The sums of the positive and of the negative deltas before `at`, including those at `at` if `inclusive`.
    fn before(&self, at: Time, inclusive: bool) -> (i128, i128) {
        let count = self
            .at
            .partition_point(|entry| if inclusive { *entry <= at } else { *entry < at });
        if count == 0 {
            (0, 0)
        } else {
            self.sums[count - 1]
        }
    }
}

/// Checks every read of a counter: it must be within the bounds of the adds sent so far, and include the adds that its
/// node has acknowledged. Also checks the final reads against refused adds and against each other.
pub(in crate::workload) fn check(history: &[Operation]) -> Vec<ReadCheck> {
    // The adds of one node or of all. Acknowledged adds count from their completion; otherwise, all adds that were not
    // refused count from their invocation.
    let adds = |node: Option<u16>, acknowledged: bool| {
        let entries = history
            .iter()
            .filter(|op| node.is_none_or(|node| op.node == node) && !op.is_rejected())
            .filter(|op| !acknowledged || op.is_ok())
            .filter_map(|op| {
                op.delta().map(|delta| {
                    (
                        if acknowledged {
                            op.completed
                        } else {
                            op.invoked
                        },
                        delta,
                    )
                })
            });
        RunningSums::of(entries.collect())
    };

    let invoked = adds(None, false);
    let nodes = history.iter().map(|op| op.node + 1).max().unwrap_or(0);
    let acknowledged: Vec<_> = (0..nodes).map(|node| adds(Some(node), true)).collect();

    let mut bounds = ReadCheck::new(ReadCheckName::Bounds);
    let mut own_writes = ReadCheck::new(ReadCheckName::ReadYourWrites);
    for (index, read, value) in counter_reads(history) {
        let (max, min) = invoked.before(read.completed, true);
        let outside = value < min || value > max;
        bounds.record(
            index,
            outside.then(|| {
                format!(
                    "n{} read {value}, but after the adds sent so far, the sum should be {}",
                    read.node,
                    describe_range(min, max)
                )
            }),
        );

        let (own_plus, own_minus) =
            acknowledged[usize::from(read.node)].before(read.invoked, false);
        // Adds of other nodes may be missing; the node's own acknowledged ones may not. Missing adds do not explain a
        // value outside of the bounds.
        let low = own_plus + min;
        let high = own_minus + max;
        let missing = !outside && (value < low || value > high);
        own_writes.record(
            index,
            missing.then(|| {
                format!(
                    "n{} read {value}, but after the adds that it had confirmed, the sum should be {}",
                    read.node,
                    describe_range(low, high)
                )
            }),
        );
    }

    let mut checks = vec![bounds, own_writes];
    checks.extend(check_finals(history));
    checks
}

/// `3`, or `between 3 and 5`.
fn describe_range(low: i128, high: i128) -> String {
    if low == high {
        low.to_string()
    } else {
        format!("between {low} and {high}")
    }
}

/// Checks that no acceptable final read counts a refused add, and that all acceptable final reads agree.
fn check_finals(history: &[Operation]) -> impl Iterator<Item = ReadCheck> {
    let mut refusals = ReadCheck::new(ReadCheckName::Refusals);
    let adds = Adds::of(history);
    let acceptable = adds.acceptable();
    let without_refused = adds.acceptable_without_refused();
    let all_finals = || counter_reads(history).filter(|(_, op, _)| op.is_final);
    let acceptable_finals = || all_finals().filter(|(_, _, value)| acceptable.contains(*value));

    for (index, read, value) in acceptable_finals() {
        let text = || {
            format!(
                "n{} read {value}, which counts refused adds; without them: {without_refused}",
                read.node
            )
        };
        refusals.record(index, (!without_refused.contains(value)).then(text));
    }

    let all_values: Vec<_> = all_finals().map(|(_, _, value)| value).collect();
    let agreement = agreement(
        acceptable_finals().map(|(index, op, value)| (index, op.node, value)),
        &all_values,
    );
    [refusals].into_iter().chain(agreement)
}

/// The successful reads, each with its index in the history and its value.
fn counter_reads(history: &[Operation]) -> impl Iterator<Item = (usize, &Operation, i128)> {
    history
        .iter()
        .enumerate()
        .filter_map(|(index, op)| op.counter().map(|value| (index, op, value)))
}

/// Checks that a read shows at least as much as every read of its node that ended before it.
pub(super) fn monotonic(history: &[Operation]) -> ReadCheck {
    let mut check = ReadCheck::new(ReadCheckName::Monotonic);
    let mut reads: Vec<_> = counter_reads(history).collect();
    reads.sort_by_key(|(_, op, _)| op.invoked);
    let mut ended: Vec<_> = reads.clone();
    ended.sort_by_key(|(_, op, _)| op.completed);

    let mut highest: BTreeMap<u16, i128> = BTreeMap::new();
    let mut next_ended = ended.iter().peekable();
    for (index, read, value) in &reads {
        while let Some((_, earlier, seen)) =
            next_ended.next_if(|(_, op, _)| op.completed < read.invoked)
        {
            let high = highest.entry(earlier.node).or_insert(*seen);
            *high = (*high).max(*seen);
        }
        let before = highest.get(&read.node).copied();
        let back = before.filter(|before| value < before);
        check.record(
            *index,
            back.map(|before| format!("n{} read {value} after it had read {before}", read.node)),
        );
    }
    check
}
