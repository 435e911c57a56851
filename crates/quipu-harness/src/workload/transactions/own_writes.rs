//! Checks that a transaction reads its own writes. Weak consistency models do not demand it, but the protocol does.

use quipu_node::{MicroKind, MicroOperation};

use super::results;
use crate::check::ReadCheck;
use crate::history::Operation;

/// The name of the check.
pub(crate) const OWN_WRITES: &str = "own-writes";

/// Checks every read of the successful transactions.
pub(super) fn check(history: &[Operation]) -> ReadCheck {
    let mut check = ReadCheck::new(OWN_WRITES);
    for (index, op) in history.iter().enumerate().filter(|(_, op)| op.is_ok()) {
        let steps = results(op).unwrap_or_default();
        for (position, read) in steps.iter().enumerate() {
            if read.kind != MicroKind::Read {
                continue;
            }

            let describe = |write: &MicroOperation| {
                format!(
                    "a transaction at n{} wrote {} to key {}, and then read {} from it",
                    op.node, write.value, read.key, read.value
                )
            };
            check.record(index, missed_write(&steps[..position], read).map(describe));
        }
    }
    check
}

/// Finds a write among `earlier` that `read` should show, but does not: the last one to a register, or any to a list.
fn missed_write<'a>(
    earlier: &'a [MicroOperation],
    read: &MicroOperation,
) -> Option<&'a MicroOperation> {
    let mut writes = earlier
        .iter()
        .filter(|step| step.kind != MicroKind::Read && step.key == read.key);
    match read.value.as_list() {
        Some(elements) => writes.find(|append| !elements.contains(&append.value)),
        None => writes.next_back().filter(|write| write.value != read.value),
    }
}
