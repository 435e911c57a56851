//! The definition of linearizability, by trying all orders.

use quipu_histories::Operation;
use quipu_histories::register::{Access, Action};

/// True if all operations of `required` have an order, together with any of the others that change the register.
pub(crate) fn has_order(history: &[Operation<Access>], required: &[usize]) -> bool {
    let is_left = (0..history.len()).map(|index| {
        let operation = &history[index];
        let is_read = matches!(operation.action.action, Action::Read(_));
        let may_have_happened = operation.completion != quipu_histories::Completion::Failed;
        required.contains(&index) || !is_read && may_have_happened
    });
    search(history, required, &is_left.collect::<Vec<_>>(), None)
}

fn search(
    history: &[Operation<Access>],
    required: &[usize],
    is_left: &[bool],
    value: Option<i64>,
) -> bool {
    if !required.iter().any(|index| is_left[*index]) {
        return true;
    }

    for next in 0..history.len() {
        if !is_left[next] {
            continue;
        }
        let Some(after) = apply(history[next].action.action, value) else {
            continue;
        };

        let mut rest = is_left.to_vec();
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

/// The register's value after an action; nothing if the action is impossible.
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
