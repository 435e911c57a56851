//! The definition of serializability, by trying all orders.

use std::collections::BTreeMap;

use quipu_histories::Completion;
use quipu_histories::transaction::{Action, Order, Transaction};

type Lists = BTreeMap<u64, Vec<i64>>;

/// True if the transactions have a serial order that respects `order`. `read_matches` returns whether the result of a
/// read agrees with the values written to its key so far.
///
/// Failed transactions are left out. Indeterminate ones may be, and their reads are not checked.
pub(crate) fn has_order<R>(
    history: &[Transaction<R>],
    order: Order,
    read_matches: fn(&R, &[i64]) -> bool,
) -> bool {
    let open: Vec<bool> = history
        .iter()
        .map(|transaction| transaction.completion != Completion::Failed)
        .collect();
    search(history, order, read_matches, &open, &Lists::new())
}

/// True if the successful transactions that are still `open` can run in some order, starting from `lists`.
fn search<R>(
    history: &[Transaction<R>],
    order: Order,
    read_matches: fn(&R, &[i64]) -> bool,
    open: &[bool],
    lists: &Lists,
) -> bool {
    let is_open = |number: &usize| open[*number];
    if !(0..history.len())
        .filter(is_open)
        .any(|number| history[number].is_ok())
    {
        return true;
    }
    (0..history.len()).filter(is_open).any(|next| {
        let is_late = (0..history.len())
            .filter(is_open)
            .any(|other| precedes(&history[other], &history[next], order));
        let after = if is_late {
            None
        } else {
            run(&history[next], read_matches, lists.clone())
        };
        after.is_some_and(|lists| {
            let mut open = open.to_vec();
            open[next] = false;
            search(history, order, read_matches, &open, &lists)
        })
    })
}

fn precedes<R>(first: &Transaction<R>, second: &Transaction<R>, order: Order) -> bool {
    let Some(end) = first.completed() else {
        return false;
    };
    let in_session = first.process == second.process && first.invoked < second.invoked;
    order >= Order::Session && in_session || order == Order::RealTime && end < second.invoked
}

/// The lists after a transaction, or `None` if it succeeded and one of its reads disagrees with them.
fn run<R>(
    transaction: &Transaction<R>,
    read_matches: fn(&R, &[i64]) -> bool,
    mut lists: Lists,
) -> Option<Lists> {
    for action in &transaction.action {
        let list = lists.entry(action.key()).or_default();
        match action {
            Action::Write { value, .. } => list.push(*value),
            Action::Read { result, .. } if transaction.is_ok() && !read_matches(result, list) => {
                return None;
            }
            Action::Read { .. } => {}
        }
    }
    Some(lists)
}
