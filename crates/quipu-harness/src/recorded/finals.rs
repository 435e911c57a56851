//! Infers the final reads of Maelstrom's histories, because Maelstrom does not mark them for sets.
//!
//! Final reads have `:final? true`, or follow 9 quiet seconds. If there are none, the reads at the end of a counter's
//! history count as final. For a set, only the last read does. A log of `jepsen worker` threads without the line
//! `Run complete` counts as an excerpt, and has no final reads.
//!
//! `history.txt` and the log cannot show a quiet time. If every worker ends a set's history with a read, as in
//! Maelstrom, Quipu assumes one, and says so. This can be stricter than the same history with its times.

use std::collections::BTreeSet;
use std::time::Duration;

use quipu_node::Time;

use crate::history::{Action, Operation};

/// The minimum pause before the final reads. It is a little shorter than the quiet time, to allow for a busy machine.
const QUIET: Duration = Duration::from_secs(9);

/// The note about a counter without final reads.
pub(super) const MISSING_FOR_COUNTER: &str = "unlike Jepsen's model `counter`, Quipu allows stale reads, so it \
    needs final reads, which have `:final? true` or begin after all adds have ended";

/// The note about a set whose final reads were guessed.
pub(super) const ASSUMED_FOR_SET: &str = "the history has no times and ends with a read by every worker, so all these \
    reads count as final, as after Maelstrom's quiet time; check `history.edn` if there was none";

/// Marks the final reads, unless some are marked already. They are recognized by the quiet time before them, or else,
/// if the history is complete, by their position at its end.
pub(super) fn mark(history: &mut [Operation], is_timed: bool, is_complete: bool) {
    if history.iter().any(|op| op.is_final) {
        return;
    }

    let after_quiet = first_read_after_quiet(history).filter(|_| is_timed);
    let closing = first_closing_read(history).filter(|_| is_complete);
    if let Some(first) = after_quiet.or(closing) {
        history[first..]
            .iter_mut()
            .for_each(|op| op.is_final = true);
    }
}

/// Marks the final reads of a set. If the history does not end as Maelstrom's runs do, with a quiet time or a read by
/// every worker, only the last read is final, as for Jepsen's model `set`.
pub(super) fn mark_for_set(history: &mut [Operation], is_timed: bool, is_complete: bool) {
    let workers: BTreeSet<_> = history.iter().map(|op| op.worker).collect();
    let closing_reads = first_closing_read(history).map_or(0, |first| history.len() - first);
    // Times would show a quiet time, so only a history without them is judged by its reads.
    let ends_like_maelstrom = is_complete && !is_timed && closing_reads == workers.len();
    mark(history, is_timed, ends_like_maelstrom);

    if is_complete && closing_reads > 0 && !history.iter().any(|op| op.is_final) {
        history[history.len() - 1].is_final = true;
    }
}

/// Among the reads at the end of the history, finds the last one that follows a pause of at least [`QUIET`].
fn first_read_after_quiet(history: &[Operation]) -> Option<usize> {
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
fn first_closing_read(history: &[Operation]) -> Option<usize> {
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
