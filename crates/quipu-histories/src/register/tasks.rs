//! The input of the search: the operations on one key, called *tasks*, and their invocation and completion events.

use std::collections::BTreeMap;

use super::Action;

/// An operation on one key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Task {
    /// Its index in the history.
    pub(super) index: usize,
    pub(super) action: Action,
    pub(super) invoked: u64,
    /// `None` if it is indeterminate.
    pub(super) completed: Option<u64>,
    /// False if the operation is optional: a linearization may leave it out.
    pub(super) is_required: bool,
}

/// The invocation or the completion of a task. The order of the fields is the order of events: at one position,
/// invocations come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Event {
    position: u64,
    pub(super) is_completion: bool,
    pub(super) task: usize,
}

/// All events in order. Indeterminate tasks have no completion.
pub(super) fn events(tasks: &[Task]) -> Vec<Event> {
    let mut events = Vec::with_capacity(2 * tasks.len());
    for (number, task) in tasks.iter().enumerate() {
        events.push(Event {
            position: task.invoked,
            is_completion: false,
            task: number,
        });
        if let Some(completed) = task.completed {
            events.push(Event {
                position: completed.max(task.invoked),
                is_completion: true,
                task: number,
            });
        }
    }
    events.sort_unstable();
    events
}

/// For each value that a read or swap expects, the index of the last event at which one may observe it. This is
/// `usize::MAX` if an indeterminate swap expects the value.
pub(super) fn seen_until(tasks: &[Task], events: &[Event]) -> BTreeMap<Option<i64>, usize> {
    let mut seen_until = BTreeMap::new();
    for (at, event) in events.iter().enumerate() {
        let task = &tasks[event.task];
        if let Some(value) = task.action.expected_value() {
            let until = if task.completed.is_some() {
                at
            } else {
                usize::MAX
            };
            let latest = seen_until.entry(value).or_insert(until);
            *latest = until.max(*latest);
        }
    }
    seen_until
}
