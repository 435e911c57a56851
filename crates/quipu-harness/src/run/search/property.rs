//! The properties that are checked, at every point of an execution.
//!
//! A [`Program`] here lists the operations of each node's client. A [`Local`] is the state of one node, with the
//! replies that its client has received.

use quipu_node::Reply;

use super::MAX_OPERATIONS;
use super::actors::{Local, Operation};
use super::program::Program;

/// A correctness property of a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Property {
    /// A read contains every add that was acknowledged before the read began, and any subset of the others. So a read
    /// that begins after all adds are acknowledged returns their sum.
    CompleteReads,
    /// All operations take effect one at a time, between their beginning and their end.
    Linearizable,
}

/// For each operation, by number: the acknowledged operations that the property orders before it, as a bit set.
pub(super) type Before = [u8; MAX_OPERATIONS];

/// An operation with its outcome so far.
#[derive(Clone, Copy, Debug)]
struct Observed {
    operation: Operation,
    outcome: Outcome,
    before: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// The operation has not begun, or definitely did not happen.
    None,
    /// The operation is in flight, or its client does not know the outcome.
    Open,
    Added,
    Read(i128),
}

/// Returns the acknowledged operations that the property orders before `next`, which begins now, as a bit set.
/// [`Property::CompleteReads`] orders only adds before reads.
pub(super) fn required_predecessors(
    program: &Program,
    locals: &[&Local],
    property: Property,
    next: Operation,
) -> u8 {
    let counts = |operation: Operation| match property {
        Property::CompleteReads => next == Operation::Read && operation != Operation::Read,
        Property::Linearizable => true,
    };
    let mut bits = 0;
    for (number, (node, index, operation)) in program.operations().enumerate() {
        let acknowledged = matches!(
            outcome(locals[node], index),
            Outcome::Added | Outcome::Read(_)
        );
        bits |= u8::from(acknowledged && counts(operation)) << number;
    }
    bits
}

/// Describes the first violation of the property in the answers so far.
pub(super) fn violation(
    program: &Program,
    locals: &[&Local],
    before: Before,
    property: Property,
) -> Option<String> {
    let observed: Vec<Observed> = (program.operations().zip(before))
        .map(|((node, index, operation), before)| Observed {
            operation,
            outcome: outcome(locals[node], index),
            before,
        })
        .collect();

    match property {
        Property::CompleteReads => {
            (0..observed.len()).find_map(|number| describe_wrong_read(program, &observed, number))
        }
        Property::Linearizable if is_linearizable(&observed) => None,
        Property::Linearizable => Some(
            "no order of these operations that keeps real time makes a counter show this".into(),
        ),
    }
}

/// The outcome so far of the operation `index` of a node's client.
fn outcome(local: &Local, index: usize) -> Outcome {
    match local.replies.get(index) {
        None => Outcome::None,
        Some(Some(Reply::Error { kind, .. })) if kind.is_definite() => Outcome::None,
        Some(Some(Reply::AddOk)) => Outcome::Added,
        Some(Some(Reply::Counter(sum))) => Outcome::Read(*sum),
        Some(_) => Outcome::Open,
    }
}

/// The number of reads that were answered with a sum.
pub(super) fn sums_read(locals: &[&Local]) -> u64 {
    let replies = locals.iter().flat_map(|local| &local.replies);
    replies
        .filter(|reply| matches!(reply, Some(Reply::Counter(_))))
        .count() as u64
}

/// Describes a read that lacks an acknowledged add, or that no set of adds explains.
fn describe_wrong_read(program: &Program, observed: &[Observed], number: usize) -> Option<String> {
    let Outcome::Read(sum) = observed[number].outcome else {
        return None;
    };

    // `must` is the sum of the acknowledged adds. `may` has the sums of all subsets of the other adds that began.
    let mut must = 0;
    let mut may = vec![0];
    for (bit, other) in observed.iter().enumerate() {
        let Operation::Add(delta) = other.operation else {
            continue;
        };
        let delta = i128::from(delta);
        if observed[number].before >> bit & 1 == 1 {
            must += delta;
        } else if other.outcome != Outcome::None {
            may.extend(may.clone().iter().map(|part| part + delta));
        }
    }

    if may.iter().any(|part| must + part == sum) {
        return None;
    }

    may.sort_unstable();
    let acceptable: Vec<String> = may.iter().map(|part| (must + part).to_string()).collect();
    let (node, ..) = program.operations().nth(number)?;
    let all = if may.len() == 1 {
        ", begun after every add was acknowledged,"
    } else {
        ""
    };
    Some(format!(
        "the read{all} is wrong: n{node} read {sum}; acceptable: {}",
        acceptable.join(", ")
    ))
}

/// Returns true if one order of the operations explains all answers and respects real time.
fn is_linearizable(observed: &[Observed]) -> bool {
    let must = (0..observed.len())
        .filter(|bit| matches!(observed[*bit].outcome, Outcome::Added | Outcome::Read(_)));
    let must = must.fold(0, |bits, bit| bits | 1_u8 << bit);
    can_linearize(observed, must, 0, 0)
}

/// Returns true if the operations in `done`, which add up to `sum`, can be extended to an order with all of `must`.
fn can_linearize(observed: &[Observed], must: u8, done: u8, sum: i128) -> bool {
    if must & !done == 0 {
        return true;
    }
    observed.iter().enumerate().any(|(bit, next)| {
        if done >> bit & 1 == 1 || next.before & !done != 0 {
            return false;
        }
        let after = match (next.operation, next.outcome) {
            (Operation::Add(delta), Outcome::Added | Outcome::Open) => sum + i128::from(delta),
            (Operation::Read, Outcome::Read(shown)) if shown == sum => sum,
            _ => return false,
        };
        can_linearize(observed, must, done | 1 << bit, after)
    })
}
