//! A linearization of operations, rebuilt from the trace of a search.
//!
//! A *configuration* is one possible state of the search after the events so far. A value is *seen* as long as a read
//! or a swap may still observe it. A *gap* is the stretch between two consecutive changes of the register.

use std::collections::BTreeMap;

use super::Action;
use super::key_operations::{KeyOperation, events, seen_until};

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
    /// The nodes of the tree. Entry 0 is the root, and has no operation.
    entries: Vec<Entry>,
    /// The index of the completion event that the search is processing.
    at: usize,
    /// The entry of one configuration before that event.
    last: usize,
}

/// An operation that took effect, as a node of a [`Trace`].
#[derive(Clone, Copy)]
struct Entry {
    /// The parent entry.
    before: usize,
    op: usize,
    /// The event at which the operation took effect.
    at: usize,
}

impl Trace {
    pub(super) fn new() -> Self {
        Self {
            entries: vec![Entry {
                before: 0,
                op: usize::MAX,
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

    /// Adds an operation that takes effect after the entry `before`. Returns the new entry.
    pub(super) fn push(&mut self, before: usize, op: usize) -> usize {
        self.entries.push(Entry {
            before,
            op,
            at: self.at,
        });
        self.entries.len() - 1
    }

    /// A linearization of all operations that completed before the current event.
    ///
    /// The search records only operations that change the register and are seen. The other operations are placed
    /// between those: operations that leave the value as it is, and writes that are overwritten at once.
    pub(super) fn order(&self, ops: &[KeyOperation]) -> Vec<Step> {
        let mut changes = Vec::new();
        let mut entry = self.last;
        while entry != 0 {
            changes.push(self.entries[entry]);
            entry = self.entries[entry].before;
        }
        changes.reverse();

        let events = events(ops);
        let seen_until = seen_until(ops, &events);
        let mut is_placed = vec![false; ops.len()];
        // Each element is a gap, a placement in it, an event that breaks ties, and an operation. Gap n follows the nth
        // change.
        let mut placements = Vec::new();
        for (number, change) in changes.iter().enumerate() {
            is_placed[change.op] = true;
            placements.push((number + 1, Placement::Change, change.at, change.op));
        }

        let mut invoked = vec![0; ops.len()];
        for (at, event) in events[..self.at].iter().enumerate() {
            if !event.is_completion {
                invoked[event.op] = at;
            } else if !is_placed[event.op] {
                let action = ops[event.op].action;
                let invoked = invoked[event.op];
                let (gap, placement) = find_gap(action, invoked, at, &changes, ops, &seen_until);
                placements.push((gap, placement, invoked, event.op));
            }
        }

        placements.sort_unstable();
        let step = |op: usize| Step {
            operation: ops[op].index,
            value: ops[op].action.value_after(),
        };
        placements
            .into_iter()
            .map(|(_, _, _, op)| step(op))
            .collect()
    }
}

/// The position of an operation within the gap between two changes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Placement {
    /// The change that opens the gap.
    Change,
    /// During the time in which the value is unchanged and still seen.
    During,
    /// After the value was last seen, and before the write that closes the gap.
    Unseen,
}

/// Finds the first gap in which an operation that the search did not record can take effect. `invoked` and `completed`
/// are event indices. Returns the number of changes before the gap, and the operation's placement in it.
fn find_gap(
    action: Action,
    invoked: usize,
    completed: usize,
    changes: &[Entry],
    ops: &[KeyOperation],
    seen_until: &BTreeMap<Option<i64>, usize>,
) -> (usize, Placement) {
    let first = changes.partition_point(|change| change.at < invoked);
    let is_write = |action| matches!(action, Action::Write(_));
    for gap in first..=changes.len() {
        let value = gap
            .checked_sub(1)
            .and_then(|before| ops[changes[before].op].action.value_after());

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
        if is_write(action) && (is_unseen || next.is_some_and(|next| is_write(ops[next.op].action)))
        {
            return (gap, Placement::Unseen);
        }
        if next.is_none() {
            break;
        }
    }
    unreachable!("the search completes a op only if it has a position")
}
