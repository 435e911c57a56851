//! The final reads of Maelstrom's histories, which do not mark those of sets.

use std::collections::BTreeSet;
use std::time::Duration;

use quipu_node::Time;

use crate::history::{Action, Operation};

/// The quiet time before final reads, without a margin for a busy machine.
const QUIET: Duration = Duration::from_secs(9);

/// Marks the final reads, if none is marked. A history without times must be whole, that is, reach the end of the
/// run.
pub(super) fn mark(history: &mut [Operation], is_timed: bool, is_whole: bool) {
    if history.iter().any(|op| op.is_final) {
        return;
    }

    let first = if is_timed {
        after_quiet(history)
    } else if is_whole {
        last_of_workers(history)
    } else {
        None
    };
    if let Some(first) = first {
        history[first..]
            .iter_mut()
            .for_each(|op| op.is_final = true);
    }
}

/// The first of the reads after the quiet time.
fn after_quiet(history: &[Operation]) -> Option<usize> {
    let reads = history
        .iter()
        .rev()
        .take_while(|op| op.action == Action::Read)
        .count();
    let first = history.len() - reads;

    let mut ended = history[..first]
        .iter()
        .map(|op| op.completed)
        .max()
        .unwrap_or(Time::ZERO);
    let mut after_quiet = None;
    for (index, op) in history.iter().enumerate().skip(first) {
        if index > 0 && op.invoked.since(ended) >= QUIET {
            after_quiet = Some(index);
        }
        ended = ended.max(op.completed);
    }
    after_quiet
}

/// The first of the reads with which a run ends: one by each worker, after all other operations have ended.
fn last_of_workers(history: &[Operation]) -> Option<usize> {
    let mut readers = BTreeSet::new();
    let is_last = |op: &&Operation| op.action == Action::Read && readers.insert(op.worker);
    let first = history.len() - history.iter().rev().take_while(is_last).count();

    let mut ended = history[..first]
        .iter()
        .map(|op| op.completed)
        .max()
        .unwrap_or(Time::ZERO);
    history
        .iter()
        .enumerate()
        .skip(first)
        .find_map(|(index, op)| {
            let is_first = op.invoked >= ended;
            ended = ended.max(op.completed);
            is_first.then_some(index)
        })
}
