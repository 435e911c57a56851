//! The definition of linearizability, by trying all orders.

use quipu_histories::Operation;
use quipu_histories::register::{Access, Action};

/// True if the operations in `required` have a linearization. It may also use any other write or swap that did not
/// fail.
pub(crate) fn has_order(history: &[Operation<Access>], required: &[usize]) -> bool {
    let is_unplaced = (0..history.len()).map(|index| {
        let operation = &history[index];
        let is_read = matches!(operation.action.action, Action::Read(_));
        let may_have_happened = operation.completion != quipu_histories::Completion::Failed;
        required.contains(&index) || !is_read && may_have_happened
    });
    search(history, required, &is_unplaced.collect::<Vec<_>>(), None)
}

/// True if the unplaced required operations can be linearized, starting from the register's `value`.
fn search(
    history: &[Operation<Access>],
    required: &[usize],
    is_unplaced: &[bool],
    value: Option<i64>,
) -> bool {
    if !required.iter().any(|index| is_unplaced[*index]) {
        return true;
    }

    for next in 0..history.len() {
        if !is_unplaced[next] {
            continue;
        }
        let Some(after) = apply(history[next].action.action, value) else {
            continue;
        };

        let mut rest = is_unplaced.to_vec();
        rest[next] = false;
        let earlier: Vec<usize> = (0..history.len())
            .filter(|other| rest[*other] && precedes(history, *other, next))
            .collect();
        if earlier.iter().any(|other| required.contains(other)) {
            continue;
        }

        for other in earlier {
            rest[other] = false;
        }
        if search(history, required, &rest, after) {
            return true;
        }
    }

    false
}

/// The register's value after an action, or `None` if the action is impossible.
#[expect(
    clippy::option_option,
    reason = "the inner one is the content of the register"
)]
pub(crate) fn apply(action: Action, value: Option<i64>) -> Option<Option<i64>> {
    match action {
        Action::Read(seen) => (seen == value).then_some(value),
        Action::Write(new) => Some(Some(new)),
        Action::CompareAndSwap { from, to } => (value == Some(from)).then_some(Some(to)),
    }
}

/// True if one operation ended before another one began.
pub(crate) fn precedes(history: &[Operation<Access>], first: usize, second: usize) -> bool {
    history[first]
        .completed()
        .is_some_and(|completed| completed < history[second].invoked)
}
