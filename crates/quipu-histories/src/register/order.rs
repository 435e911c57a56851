//! A linearization of operations, rebuilt from the trace of a search.
//!
//! A *configuration* is one possible state of the search after the events so far. A value is *seen* as long as a read
//! or a swap may still observe it. A *gap* is the stretch between two consecutive changes of the register.

use std::collections::BTreeMap;

use super::Action;
use super::tasks::{Task, events, seen_until};

/// An operation in a linearization.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// The operation's index in the history.
    pub operation: usize,
    /// The register's value after it.
    pub value: Option<i64>,
}

/// The operations that a search has linearized, as a tree with one path per configuration.
pub(super) struct Trace {
    /// The nodes of the tree. Entry 0 is the root, and has no task.
    entries: Vec<Entry>,
    /// The index of the completion event that the search is processing.
    at: usize,
    /// The entry of one configuration before that event.
    last: usize,
}

/// A task that took effect, as a node of a [`Trace`].
#[derive(Clone, Copy)]
struct Entry {
    /// The parent entry.
    before: usize,
    task: usize,
    /// The event at which the task took effect.
    at: usize,
}

impl Trace {
    pub(super) fn new() -> Self {
        Self {
            entries: vec![Entry {
                before: 0,
                task: usize::MAX,
                at: 0,
            }],
            at: 0,
            last: 0,
        }
    }

    /// Begins the next event; `last` is the entry of one of the configurations before it.
    pub(super) fn advance(&mut self, at: usize, last: usize) {
        self.at = at;
        self.last = last;
    }

    /// Adds a task that takes effect after the entry `before`. Returns the new entry.
    pub(super) fn push(&mut self, before: usize, task: usize) -> usize {
        self.entries.push(Entry {
            before,
            task,
            at: self.at,
        });
        self.entries.len() - 1
    }

    /// A linearization of all tasks that completed before the current event.
    ///
    /// The search records only tasks that change the register and are seen. The other tasks are placed between those:
    /// tasks that leave the value as it is, and writes that are overwritten at once.
    pub(super) fn order(&self, tasks: &[Task]) -> Vec<Step> {
        let mut changes = Vec::new();
        let mut entry = self.last;
        while entry != 0 {
            changes.push(self.entries[entry]);
            entry = self.entries[entry].before;
        }
        changes.reverse();

        let events = events(tasks);
        let seen_until = seen_until(tasks, &events);
        let mut is_placed = vec![false; tasks.len()];
        // Each element is a gap, a placement in it, an event that breaks ties, and a task. Gap n follows the nth
        // change.
        let mut placements = Vec::new();
        for (number, change) in changes.iter().enumerate() {
            is_placed[change.task] = true;
            placements.push((number + 1, Placement::Change, change.at, change.task));
        }

        let mut invoked = vec![0; tasks.len()];
        for (at, event) in events[..self.at].iter().enumerate() {
            if !event.is_completion {
                invoked[event.task] = at;
            } else if !is_placed[event.task] {
                let action = tasks[event.task].action;
                let invoked = invoked[event.task];
                let (gap, placement) = find_gap(action, invoked, at, &changes, tasks, &seen_until);
                placements.push((gap, placement, invoked, event.task));
            }
        }

        placements.sort_unstable();
        let step = |task: usize| Step {
            operation: tasks[task].index,
            value: tasks[task].action.value_after(),
        };
        placements
            .into_iter()
            .map(|(_, _, _, task)| step(task))
            .collect()
    }
}

/// The position of a task within the gap between two changes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Placement {
    /// The change that opens the gap.
    Change,
    /// During the time in which the value is unchanged and still seen.
    During,
    /// After the value was last seen, and before the write that closes the gap.
    Unseen,
}

/// Finds the first gap in which a task that the search did not record can take effect. `invoked` and `completed` are
/// event indices. Returns the number of changes before the gap, and the task's placement in it.
fn find_gap(
    action: Action,
    invoked: usize,
    completed: usize,
    changes: &[Entry],
    tasks: &[Task],
    seen_until: &BTreeMap<Option<i64>, usize>,
) -> (usize, Placement) {
    let first = changes.partition_point(|change| change.at < invoked);
    let is_write = |action| matches!(action, Action::Write(_));
    for gap in first..=changes.len() {
        let value = gap
            .checked_sub(1)
            .and_then(|before| tasks[changes[before].task].action.value_after());

        let is_seen = seen_until
            .get(&value)
            .is_some_and(|until| invoked <= *until);
        if is_seen
            && action.value_after() == value
            && action.expected_value().is_none_or(|seen| seen == value)
        {
            return (gap, Placement::During);
        }

        let next = changes.get(gap).filter(|next| next.at <= completed);
        let is_unseen = seen_until
            .get(&value)
            .is_none_or(|until| *until < next.map_or(completed, |next| next.at));
        if is_write(action)
            && (is_unseen || next.is_some_and(|next| is_write(tasks[next.task].action)))
        {
            return (gap, Placement::Unseen);
        }
        if next.is_none() {
            break;
        }
    }
    unreachable!("the search completes a task only if it has a position")
}
