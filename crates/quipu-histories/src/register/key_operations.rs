//! The input of the search: the operations on one key, and their invocation and completion events.

use std::collections::BTreeMap;

use super::Action;

/// An operation on one key.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeyOperation {
    /// Its index in the history.
    pub(super) index: usize,
    pub(super) action: Action,
    pub(super) invoked: u64,
    /// `None` if it is indeterminate.
    pub(super) completed: Option<u64>,
    /// False if the operation is optional: a linearization may leave it out.
    pub(super) is_required: bool,
}

/// The invocation or the completion of an operation. The order of the fields is the order of events: at one position,
/// invocations come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Event {
    position: u64,
    pub(super) is_completion: bool,
    pub(super) op: usize,
}

/// All events in order. Indeterminate operations have no completion.
pub(super) fn events(ops: &[KeyOperation]) -> Vec<Event> {
    let mut events = Vec::with_capacity(2 * ops.len());
    for (number, op) in ops.iter().enumerate() {
        events.push(Event {
            position: op.invoked,
            is_completion: false,
            op: number,
        });
        if let Some(completed) = op.completed {
            events.push(Event {
                position: completed.max(op.invoked),
                is_completion: true,
                op: number,
            });
        }
    }
    events.sort_unstable();
    events
}

/// For each value that a read or swap expects, the index of the last event at which one may observe it. This is
/// `usize::MAX` if an indeterminate swap expects the value.
pub(super) fn seen_until(ops: &[KeyOperation], events: &[Event]) -> BTreeMap<Option<i64>, usize> {
    let mut seen_until = BTreeMap::new();
    for (at, event) in events.iter().enumerate() {
        let op = &ops[event.op];
        if let Some(value) = op.action.expected_value() {
            let until = if op.completed.is_some() {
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
