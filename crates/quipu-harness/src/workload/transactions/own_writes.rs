//! Checks that a transaction reads its own writes. Weak consistency models do not demand it, but the protocol does.

use std::collections::{BTreeMap, BTreeSet};

use quipu_node::{MicroKind, MicroOperation, Value};

use super::results;
use crate::check::{ReadCheck, ReadCheckName};
use crate::history::Operation;

/// Checks every read of the successful transactions.
pub(super) fn check(history: &[Operation]) -> ReadCheck {
    let mut check = ReadCheck::new(ReadCheckName::OwnWrites);
    for (index, op) in history.iter().enumerate().filter(|(_, op)| op.is_ok()) {
        let steps = results(op).unwrap_or_default();
        let mut writes: BTreeMap<&Value, Vec<&MicroOperation>> = BTreeMap::new();
        for step in steps {
            if step.kind != MicroKind::Read {
                writes.entry(&step.key).or_default().push(step);
                continue;
            }

            let describe = |write: &MicroOperation| {
                format!(
                    "a transaction at n{} wrote {} to key {}, and then read {} from it",
                    op.node, write.value, step.key, step.value
                )
            };
            let missed = writes
                .get(&step.key)
                .and_then(|earlier| missed_write(earlier, step));
            check.record(index, missed.map(describe));
        }
    }
    check
}

/// Finds a write among `earlier` that `read` should show, but does not: the last one to a register, or any to a list.
fn missed_write<'a>(
    earlier: &[&'a MicroOperation],
    read: &MicroOperation,
) -> Option<&'a MicroOperation> {
    let mut writes = earlier.iter().copied();
    match read.value.as_list() {
        Some(elements) => {
            let elements: BTreeSet<_> = elements.iter().collect();
            writes.find(|append| !elements.contains(&append.value))
        }
        None => writes.next_back().filter(|write| write.value != read.value),
    }
}
