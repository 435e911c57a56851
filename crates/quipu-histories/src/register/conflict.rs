//! A minimal set of operations that contradict each other, in a history that is not linearizable.
//!
//! Leaving an operation out must never create a contradiction. So a read that is left out is ignored, and a write or
//! swap that is left out becomes optional: it may still take effect between its invocation and its answer. Leaving out
//! more operations then only allows more orders, and a minimal contradiction can be found by bisection.

use std::collections::BTreeSet;

use super::key_operations::KeyOperation;
use super::order::Trace;
use super::reason::Reason;
use super::search::{self, Outcome};
use super::{Action, Violation};

/// The number of operations after which a contradiction is no longer minimized. Each costs several searches of the
/// whole history.
const MAX_MINIMIZED: usize = 64;

/// Explains why `ops` have no linearization. The search must have failed at the completion of the operation `end`.
pub(super) fn explain(key: u64, ops: &[KeyOperation], end: usize, max_steps: u64) -> Violation {
    let mut trace = Trace::new();
    let outcome = search::record(ops, max_steps, &mut trace);
    let failed_at = if let Outcome::Impossible { at } = outcome {
        at
    } else {
        end
    };

    let (mut core, is_minimal) = minimal_conflict(ops, end, max_steps);
    core.sort_by_key(|number| (ops[*number].invoked, *number));
    let blamed: Vec<KeyOperation> = core.iter().map(|number| ops[*number]).collect();

    let mut writers: Vec<&KeyOperation> = ops
        .iter()
        .filter(|op| !matches!(op.action, Action::Read(_)))
        .collect();
    writers.sort_by_key(|op| (op.action.value_after(), op.invoked));
    let mut sources: BTreeSet<usize> = blamed
        .iter()
        .filter_map(|op| last_possible_writer(op, &writers))
        .map(|source| source.index)
        .collect();
    let operations: Vec<usize> = blamed.iter().map(|op| op.index).collect();
    for operation in &operations {
        sources.remove(operation);
    }

    Violation {
        key,
        operations,
        is_minimal,
        sources: sources.into_iter().collect(),
        reason: Reason::classify(&blamed),
        failed_at: ops[failed_at].index,
        order: trace.order(ops),
    }
}

/// Finds the indices of a minimal set of contradicting operations, among those that completed no later than the
/// operation `end`. Each search gets a sixteenth of `max_steps`. The flag is false if one was inconclusive, or if the
/// set exceeds [`MAX_MINIMIZED`], so that it may not be minimal.
///
/// Each round bisects for the shortest suffix of the candidates that still contradicts the operations found so far. The
/// first operation of that suffix belongs to the conflict, and the earlier candidates are dropped.
fn minimal_conflict(ops: &[KeyOperation], end: usize, max_steps: u64) -> (Vec<usize>, bool) {
    let last = (ops[end].completed, end);
    let mut others: Vec<usize> = (0..ops.len())
        .filter(|number| {
            let op = &ops[*number];
            op.is_required && (op.completed, *number) <= last
        })
        .collect();
    others.sort_by_key(|number| ops[*number].completed);

    let mut core = Vec::new();
    let mut is_certain = true;
    let mut is_contradiction = |core: &[usize], more: &[usize]| {
        let (outcome, _) = search::run(&relax(ops, last.0, core, more), max_steps / 16);
        is_certain &= outcome != Outcome::Unknown;
        matches!(outcome, Outcome::Impossible { .. })
    };

    while !others.is_empty() && !is_contradiction(&core, &[]) {
        if core.len() == MAX_MINIMIZED {
            core.append(&mut others);
            return (core, false);
        }

        // `core` and `others[low..]` contradict each other; `core` and `others[high..]` do not. Nearly all
        // contradictions are close to the end, so the search begins there.
        let mut high = others.len();
        let mut width = 8;
        let mut low = high.saturating_sub(width);
        while low > 0 && !is_contradiction(&core, &others[low..]) {
            high = low;
            width *= 4;
            low = high.saturating_sub(width);
        }

        while high - low > 1 {
            let middle = low.midpoint(high);
            if is_contradiction(&core, &others[middle..]) {
                low = middle;
            } else {
                high = middle;
            }
        }

        core.push(others[low]);
        others.drain(..=low);
    }
    (core, is_certain)
}

/// Returns a copy of `ops` in which only those in `core` and `more` are required. Of the others, reads and operations
/// invoked after the position `end` are dropped, and the rest become optional.
fn relax(
    ops: &[KeyOperation],
    end: Option<u64>,
    core: &[usize],
    more: &[usize],
) -> Vec<KeyOperation> {
    let mut relaxed: Vec<KeyOperation> = ops
        .iter()
        .map(|op| KeyOperation {
            is_required: false,
            ..*op
        })
        .collect();
    for number in core.iter().chain(more) {
        relaxed[*number].is_required = true;
    }
    relaxed.retain(|op| {
        let is_read = matches!(op.action, Action::Read(_));
        op.is_required || !is_read && Some(op.invoked) <= end
    });
    relaxed
}

/// The last other operation that could have written the value that `op` saw. `None` if there is none, or if `op` saw no
/// value. `writers` must be sorted by their value, and then by invocation.
fn last_possible_writer<'a>(
    op: &KeyOperation,
    writers: &[&'a KeyOperation],
) -> Option<&'a KeyOperation> {
    let value = op.action.expected_value()?;
    let end = writers.partition_point(|other| {
        (other.action.value_after(), Some(other.invoked)) <= (value, op.completed)
    });
    let last = writers[..end]
        .iter()
        .rfind(|other| other.index != op.index)?;
    (last.action.value_after() == value).then_some(*last)
}
