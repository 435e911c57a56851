//! Rejected compare-and-swaps that a node never retried successfully.
//!
//! The trace does not show for which client request a node sent a swap. A swap is attributed to a request that was in
//! progress at its node from the RPC to the answer. On a counter, the swap must also change the number by the delta of
//! that request.

use std::collections::{BTreeMap, BTreeSet};

use quipu_node::KvRequest;

use super::reading::number;
use super::stale::key_of;
use super::timeline::{ServedRpc, Timeline, quoted};
use super::{Cause, CauseKind, Support, first_of_suffix};
use crate::history::Operation;

/// Number of the latest client requests of a node, or of the latest RPCs of all nodes, that are searched for one that
/// is concurrent with a swap. Completed ones count towards the limit.
const MAX_IN_FLIGHT: usize = 128;

/// Maximum number of mistakes that are searched for a clear example.
const MAX_EXAMPLES: usize = 32;

/// Maximum number of refused swaps that a cause shows.
const MAX_SHOWN: usize = 4;

/// The swaps and writes that a node sent for one request.
#[derive(Clone, Debug, Default)]
pub(super) struct Attempts<'a> {
    /// The swaps that the service refused, in order.
    pub(super) refused: Vec<ServedRpc<'a>>,
    /// The swap or write that succeeded.
    pub(super) success: Option<ServedRpc<'a>>,
}

/// The attempts of each operation in the history.
pub(super) fn attempts<'a>(timeline: &Timeline<'a>) -> Vec<Attempts<'a>> {
    let history = &timeline.run.history;
    // For each node, the requests that change something: the trace index of their arrival, and their operation.
    let mut changes: BTreeMap<u16, Vec<(usize, usize)>> = BTreeMap::new();
    for (operation, op) in history.iter().enumerate().filter(|(_, op)| is_change(op)) {
        let received = timeline.operations[operation].received;
        changes
            .entry(op.node)
            .or_default()
            .extend(received.map(|received| (received, operation)));
    }
    for changes in changes.values_mut() {
        changes.sort_unstable();
    }

    let mut attempts = vec![Attempts::default(); history.len()];
    for rpc in timeline.rpcs.iter().filter(|rpc| !rpc.is_read()) {
        let (Some(changes), Some(answered_at)) =
            (changes.get(&rpc.node), timeline.answer_received_at(rpc))
        else {
            continue;
        };

        let sent_at = timeline.request_sent_at(rpc);
        let begun = changes.partition_point(|(received, _)| *received < sent_at);
        let replied = |operation: usize| {
            timeline.operations[operation]
                .reply
                .map_or(usize::MAX, |(_, at)| at)
        };
        let fits = |operation: &usize| {
            let sizes = history[*operation].delta().zip(increase(rpc));
            replied(*operation) > answered_at
                && attempts[*operation].success.is_none()
                && sizes.is_none_or(|(delta, increase)| i128::from(delta) == increase)
        };
        let recent = changes[begun.saturating_sub(MAX_IN_FLIGHT)..begun]
            .iter()
            .map(|(_, operation)| *operation);

        // Attribute the swap to the request that ends first. This greedy choice leaves the fewest requests without a
        // swap.
        match recent
            .filter(fits)
            .min_by_key(|operation| replied(*operation))
        {
            Some(operation) if rpc.is_rejected() => {
                attempts[operation].refused.push(*rpc);
            }
            Some(operation) => attempts[operation].success = Some(*rpc),
            None => {}
        }
    }
    attempts
}

/// True unless the operation only reads.
fn is_change(op: &Operation) -> bool {
    !matches!(op.action.name(), "read" | "poll" | "list_committed_offsets")
}

/// The amount by which a swap changes a number. `None` for other requests and values.
fn increase(rpc: &ServedRpc<'_>) -> Option<i128> {
    let KvRequest::CompareAndSwap { from, to, .. } = &rpc.observation.request else {
        return None;
    };
    number(Some(to))?.checked_sub(number(Some(from))?)
}

/// Explains a counter that lacks the adds of refused swaps. `fits` returns whether adding an amount makes the read
/// right.
pub(super) fn explain_missing_adds(
    timeline: &Timeline<'_>,
    fits: impl Fn(i128) -> bool,
) -> Option<Cause> {
    let history = &timeline.run.history;
    let attempts = attempts(timeline);
    let delta = |operation: usize| i128::from(history[operation].delta().unwrap_or(0));
    let unapplied =
        || (0..history.len()).filter(|it| history[*it].is_ok() && attempts[*it].success.is_none());
    let ignored: Vec<_> = unapplied()
        .filter(|it| delta(*it) != 0 && !attempts[*it].refused.is_empty())
        .collect();
    let first = ignored.first()?;

    // If two concurrent adds have the same delta, the rejected swaps of both may have been attributed to one.
    let request = |operation: usize| (history[operation].node, delta(operation));
    let refused: BTreeSet<_> = ignored.iter().copied().map(request).collect();
    let alike = unapplied().filter(|it| refused.contains(&request(*it)));
    let is_exact = fits(ignored.iter().copied().map(delta).sum()) || fits(alike.map(delta).sum());
    let example = *ignored
        .iter()
        .take(MAX_EXAMPLES)
        .find(|it| is_alone(history, **it))
        .unwrap_or(first);
    let cause =
        acknowledged_anyway_cause(timeline, example, &attempts[example].refused, ignored.len())?;
    Some(Cause {
        support: Support::Sum.provided(is_exact),
        ..cause
    })
}

/// True if no equal request was in progress at the same node, so that the swaps of the two cannot be confused.
fn is_alone(history: &[Operation], operation: usize) -> bool {
    let op = &history[operation];
    let overlaps =
        |other: &&Operation| other.invoked <= op.completed && op.invoked <= other.completed;
    history
        .iter()
        .filter(overlaps)
        .filter(|other| other.node == op.node && other.action == op.action)
        .count()
        == 1
}

/// Finds a change of any data type that was acknowledged although all its swaps were refused.
pub(super) fn explain_ignored_refusal(timeline: &Timeline<'_>) -> Option<Cause> {
    let attempts = attempts(timeline);
    let is_ignored = |(operation, attempts): &(usize, &Attempts<'_>)| {
        timeline.run.history[*operation].is_ok()
            && attempts.success.is_none()
            && !attempts.refused.is_empty()
    };
    let mut ignored = attempts.iter().enumerate().filter(is_ignored);
    let (operation, first) = ignored.next()?;
    acknowledged_anyway_cause(timeline, operation, &first.refused, 1 + ignored.count())
}

/// Builds the cause for an operation that was acknowledged although its swaps were `refused`. `count` is the number of
/// such operations in the run.
fn acknowledged_anyway_cause(
    timeline: &Timeline<'_>,
    operation: usize,
    refused: &[ServedRpc<'_>],
    count: usize,
) -> Option<Cause> {
    let op = &timeline.run.history[operation];
    let op_messages = timeline.operations[operation];
    let last = refused.last()?;
    let node = op.node;
    let service = last.service;
    let action = quoted(&op.action);
    let own = if refused.len() == 1 {
        own_winning_swap(timeline, last)
    } else {
        None
    };

    let (kind, sentence) = match (own, refused.len()) {
        (Some(own), _) => {
            let overlap = describe_overlap(own, last);
            (
                CauseKind::OverlappingSwaps,
                format!("{overlap}, but n{node} acknowledged {action}"),
            )
        }
        (None, 1) => (
            CauseKind::RefusalIgnored,
            format!(
                "Failed compare-and-swap ignored: {service} refused n{node}'s {}, but n{node} acknowledged {action} \
                 without a retry",
                quoted(&last.observation.request)
            ),
        ),
        (None, swaps) => (
            CauseKind::RefusalIgnored,
            format!(
                "Gave up too early: {service} refused all {swaps} compare-and-swaps that n{node} sent for {action}, \
                 but n{node} acknowledged it",
            ),
        ),
    };

    let shown = refused
        .iter()
        .rev()
        .take(MAX_SHOWN)
        .chain(own)
        .flat_map(ServedRpc::messages);
    let reply = op_messages.reply.map(|(id, _)| id);
    Some(Cause {
        operation: Some(operation),
        message: reply,
        evidence: shown.chain([op_messages.request]).chain(reply).collect(),
        ..Cause::possible(kind, "compare-and-swap", sentence + &first_of_suffix(count))
    })
}

/// Finds the same node's concurrent swap whose success made the swap `refused` fail.
fn own_winning_swap<'t, 'a>(
    timeline: &'t Timeline<'a>,
    refused: &'t ServedRpc<'a>,
) -> Option<&'t ServedRpc<'a>> {
    in_flight(timeline, refused).find(|own| {
        own.observation.changed && own.written_value() == refused.observation.latest.as_ref()
    })
}

/// The swaps of the same node and key that were served before `swap`, and whose answers arrived only after it was sent.
/// The newest comes first.
fn in_flight<'t, 'a>(
    timeline: &'t Timeline<'a>,
    swap: &'t ServedRpc<'a>,
) -> impl Iterator<Item = &'t ServedRpc<'a>> {
    let earlier = timeline
        .rpcs
        .partition_point(|other| other.served_at < swap.served_at);
    let sent_at = timeline.request_sent_at(swap);
    timeline.rpcs[..earlier]
        .iter()
        .rev()
        .take(MAX_IN_FLIGHT)
        .filter(move |other| {
            (other.node, other.service, key_of(other)) == (swap.node, swap.service, key_of(swap))
                && matches!(other.observation.request, KvRequest::CompareAndSwap { .. })
                && timeline
                    .answer_received_at(other)
                    .is_some_and(|answered_at| answered_at > sent_at)
        })
}

fn describe_overlap(first: &ServedRpc<'_>, second: &ServedRpc<'_>) -> String {
    format!(
        "Overlapping swaps: n{} had {} and {} in flight together; {} {} the second",
        second.node,
        quoted(&first.observation.request),
        quoted(&second.observation.request),
        second.service,
        if second.is_rejected() {
            "refused"
        } else {
            "accepted"
        }
    )
}
