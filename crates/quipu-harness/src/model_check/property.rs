//! The properties of a counter that hold at every point of an execution.

use quipu_node::Reply;

use super::cluster::Call;
use crate::check::AcceptableSums;
use crate::history::Action;

/// A correctness property of a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Property {
    /// A read contains every add that was acknowledged before the read began, and any subset of the others. So a read
    /// that begins after all adds are acknowledged returns their sum.
    CompleteReads,
    /// All operations take effect one at a time, between their beginning and their end.
    Linearizable,
}

impl Property {
    /// True if the property orders the call `first` before `second`.
    pub(super) fn orders(self, first: &Call, second: &Call) -> bool {
        let is_add_and_read = first.action != Action::Read && second.action == Action::Read;
        (self == Self::Linearizable || is_add_and_read)
            && first.result().is_some()
            && first.precedes(second)
    }

    /// Describes the first violation of the property in the replies so far.
    pub(super) fn violation(self, calls: &[Call]) -> Option<String> {
        match self {
            Self::CompleteReads => calls.iter().find_map(|it| describe_wrong_read(calls, it)),
            Self::Linearizable if can_linearize(&calls.iter().collect::<Vec<_>>(), 0) => None,
            Self::Linearizable => Some(
                "no order of these operations that keeps real time makes a counter show this"
                    .into(),
            ),
        }
    }
}

/// The amount of an add, unless it has definitely failed.
fn possible_amount(call: &Call) -> Option<i64> {
    match (&call.action, &call.reply) {
        (_, Some((_, Reply::Error { kind, .. }))) if kind.is_definite() => None,
        (Action::Add(amount), _) => Some(*amount),
        _ => None,
    }
}

/// Describes a read that lacks an acknowledged add, or that no set of adds explains.
fn describe_wrong_read(calls: &[Call], read: &Call) -> Option<String> {
    let Reply::Counter(sum) = read.result()? else {
        return None;
    };

    let mut required = 0;
    let mut optional = Vec::new();
    for call in calls {
        match possible_amount(call) {
            Some(amount) if Property::CompleteReads.orders(call, read) => required += amount,
            amount => optional.extend(amount),
        }
    }
    let acceptable = AcceptableSums::new(required.into(), &optional);
    if acceptable.contains(*sum) {
        return None;
    }

    let remark = if optional.is_empty() {
        ", begun after every add was acknowledged,"
    } else {
        ""
    };
    Some(format!(
        "the read{remark} is wrong: n{} read {sum}; acceptable: {acceptable}",
        read.node
    ))
}

/// True if the remaining calls have an order that respects real time, and explains their replies from `sum` on.
fn can_linearize(remaining: &[&Call], sum: i128) -> bool {
    let can_come_first = |(index, call): (usize, &&Call)| {
        let after = match (possible_amount(call), call.result()) {
            (Some(amount), _) => sum + i128::from(amount),
            (None, Some(Reply::Counter(shown))) if *shown == sum => sum,
            _ => return false,
        };
        let others = [&remaining[..index], &remaining[index + 1..]].concat();
        let must_wait = |other: &&Call| Property::Linearizable.orders(other, call);
        !others.iter().any(must_wait) && can_linearize(&others, after)
    };

    remaining.iter().all(|call| call.result().is_none())
        || remaining.iter().enumerate().any(can_come_first)
}
