//! A minimal set of operations that contradict each other, in a history that is not linearizable.
//!
//! Leaving an operation out must never create a contradiction. So a read that is left out is ignored, and a write or
//! swap that is left out becomes optional: it may still take effect between its invocation and its answer. Leaving out
//! more operations then only allows more orders, and a minimal contradiction can be found by bisection.

use std::collections::BTreeSet;

use super::order::Trace;
use super::reason::Reason;
use super::search::{self, Outcome};
use super::tasks::Task;
use super::{Action, Violation};

/// The number of operations after which a contradiction is no longer minimized. Each costs several searches of the
/// whole history.
const MAX_MINIMIZED: usize = 64;

/// Explains why `tasks` have no linearization. The search must have failed at the completion of the task `end`.
pub(super) fn explain(key: u64, tasks: &[Task], end: usize, max_steps: u64) -> Violation {
    let mut trace = Trace::new();
    let outcome = search::record(tasks, max_steps, &mut trace);
    let failed_at = if let Outcome::Impossible { at } = outcome {
        at
    } else {
        end
    };

    let (mut core, is_minimal) = minimal_conflict(tasks, end, max_steps);
    core.sort_by_key(|number| (tasks[*number].invoked, *number));
    let blamed: Vec<Task> = core.iter().map(|number| tasks[*number]).collect();

    let mut writers: Vec<&Task> = tasks
        .iter()
        .filter(|task| !matches!(task.action, Action::Read(_)))
        .collect();
    writers.sort_by_key(|task| (task.action.value_after(), task.invoked));
    let mut sources: BTreeSet<usize> = blamed
        .iter()
        .filter_map(|task| last_possible_writer(task, &writers))
        .map(|source| source.index)
        .collect();
    let operations: Vec<usize> = blamed.iter().map(|task| task.index).collect();
    for operation in &operations {
        sources.remove(operation);
    }

    Violation {
        key,
        operations,
        is_minimal,
        sources: sources.into_iter().collect(),
        reason: Reason::classify(&blamed),
        failed_at: tasks[failed_at].index,
        order: trace.order(tasks),
    }
}

/// Finds the indices of a minimal set of contradicting tasks, among those that completed no later than the task `end`.
/// Each search gets a sixteenth of `max_steps`. The flag is false if one was inconclusive, or if the set exceeds
/// [`MAX_MINIMIZED`], so that it may not be minimal.
///
/// Each round bisects for the shortest suffix of the candidates that still contradicts the tasks found so far. The
/// first task of that suffix belongs to the conflict, and the earlier candidates are dropped.
fn minimal_conflict(tasks: &[Task], end: usize, max_steps: u64) -> (Vec<usize>, bool) {
    let last = (tasks[end].completed, end);
    let mut others: Vec<usize> = (0..tasks.len())
        .filter(|number| {
            let task = &tasks[*number];
            task.is_required && (task.completed, *number) <= last
        })
        .collect();
    others.sort_by_key(|number| tasks[*number].completed);

    let mut core = Vec::new();
    let mut is_certain = true;
    let mut is_contradiction = |core: &[usize], more: &[usize]| {
        let (outcome, _) = search::run(&relax(tasks, last.0, core, more), max_steps / 16);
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

/// Returns a copy of `tasks` in which only those in `core` and `more` are required. Of the others, reads and tasks
/// invoked after the position `end` are dropped, and the rest become optional.
fn relax(tasks: &[Task], end: Option<u64>, core: &[usize], more: &[usize]) -> Vec<Task> {
    let mut relaxed: Vec<Task> = tasks
        .iter()
        .map(|task| Task {
            is_required: false,
            ..*task
        })
        .collect();
    for number in core.iter().chain(more) {
        relaxed[*number].is_required = true;
    }
    relaxed.retain(|task| {
        let is_read = matches!(task.action, Action::Read(_));
        task.is_required || !is_read && Some(task.invoked) <= end
    });
    relaxed
}

/// The last other task that could have written the value that `task` saw. `None` if there is none, or if `task` saw no
/// value. `writers` must be sorted by their value, and then by invocation.
fn last_possible_writer<'a>(task: &Task, writers: &[&'a Task]) -> Option<&'a Task> {
    let value = task.action.expected_value()?;
    let end = writers.partition_point(|other| {
        (other.action.value_after(), Some(other.invoked)) <= (value, task.completed)
    });
    let last = writers[..end]
        .iter()
        .rfind(|other| other.index != task.index)?;
    (last.action.value_after() == value).then_some(*last)
}
