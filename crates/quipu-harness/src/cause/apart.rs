//! Contradictions between nodes that do not share their data: one answered without knowing what another had
//! acknowledged.
//!
//! If no path of messages leads from a change to an answer, the answer cannot reflect the change, whatever the program
//! does. If there is such a path, the node may still have answered from its own memory, which is a possible cause.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use quipu_node::{MicroKind, Time, Value};
use quipu_sim::{Endpoint, LossCause};

use super::flow::{CausalPast, loss_reason};
use super::timeline::Timeline;
use super::{Cause, CauseKind, Support, Suspect};
use crate::history::{Action, Operation};
use crate::text::printable;

/// Maximum number of operations examined. The first contradictions usually have the same cause as the others.
const MAX_OPERATIONS: usize = 16;

/// Maximum length of an operation in a sentence, in characters.
const ACTION_CHARS: usize = 80;

/// An operation that a node carried out and answered. `received` and `replied` are moments in the trace, and `reply`
/// is the id of the reply.
#[derive(Clone, Copy, Debug)]
struct CompletedOperation {
    operation: usize,
    node: u16,
    received: usize,
    reply: u64,
    replied: usize,
}

/// Explains a contradiction among `operations` by a node that did not know another node's change. `lesson` names the
/// lesson about the data type.
pub(super) fn explain_missed_change(
    timeline: &Timeline<'_>,
    operations: impl IntoIterator<Item = usize>,
    lesson: &'static str,
) -> Option<Cause> {
    let history = &timeline.run.history;
    let operations: BTreeSet<usize> = operations.into_iter().take(MAX_OPERATIONS).collect();
    let answered: Vec<CompletedOperation> = operations
        .into_iter()
        .filter_map(|operation| CompletedOperation::new(timeline, operation))
        .collect();

    let changes = || {
        answered
            .iter()
            .rev()
            .filter(|one| is_change(&history[one.operation]))
    };
    let earlier_changes = |later: &CompletedOperation| {
        let later = *later;
        changes().copied().filter(move |earlier| {
            let one = &history[earlier.operation];
            let other = &history[later.operation];
            earlier.operation != later.operation
                && earlier.received < later.replied
                && share_key(&one.action, &other.action)
        })
    };
    // A blind write does not depend on the previous value, so it cannot have missed a change.
    let depends_on_state = |later: &&CompletedOperation| {
        !matches!(history[later.operation].action, Action::WriteKey { .. })
    };

    let mut first_unseen = None;
    for later in answered.iter().filter(depends_on_state) {
        let past = CausalPast::back_from(timeline, later.node, later.replied);
        for earlier in
            earlier_changes(later).filter(|it| !past.covers(timeline, it.node, it.received))
        {
            if must_know(&history[earlier.operation], &history[later.operation]) {
                return Some(unseen_change_cause(timeline, &earlier, later, lesson));
            }
            first_unseen.get_or_insert((earlier, later));
        }
    }
    if let Some((earlier, later)) = first_unseen {
        return Some(unseen_change_cause(timeline, &earlier, later, lesson));
    }

    answered
        .iter()
        .filter(depends_on_state)
        .filter(|later| later.is_from_memory(timeline))
        .find_map(|later| {
            let mut elsewhere = earlier_changes(later)
                .filter(|it| it.node != later.node && it.replied < later.received);
            elsewhere
                .next()
                .map(|earlier| answered_from_memory_cause(timeline, &earlier, later, lesson))
        })
}

impl CompletedOperation {
    /// Returns `None` unless the operation completed, and the trace has both its request and its reply.
    fn new(timeline: &Timeline<'_>, operation: usize) -> Option<Self> {
        // A read of an absent register ends with an error.
        let is_done = |op: &&Operation| {
            op.is_ok() || matches!(op.action, Action::ReadKey(_)) && op.is_rejected()
        };
        let op = timeline.run.history.get(operation).filter(is_done)?;
        let op_messages = timeline.operations[operation];
        let (reply, replied) = op_messages.reply?;
        Some(Self {
            operation,
            node: op.node,
            received: op_messages.received?,
            reply,
            replied,
        })
    }

    /// True if the node sent nothing to other nodes and services between the request and its reply.
    fn is_from_memory(&self, timeline: &Timeline<'_>) -> bool {
        let is_sent_to_peer_or_service = |at: usize| {
            let event = &timeline.run.trace[at];
            event.from == Endpoint::Node(self.node)
                && !event.to.is_client()
                && event.to != event.from
        };
        !(self.received..self.replied).any(is_sent_to_peer_or_service)
    }
}

/// Builds the cause for a change that no path of messages carried to the `later` operation.
fn unseen_change_cause(
    timeline: &Timeline<'_>,
    earlier: &CompletedOperation,
    later: &CompletedOperation,
    lesson: &'static str,
) -> Cause {
    let from = earlier.node;
    let to = later.node;
    let sent = || {
        timeline.transmissions.iter().filter(|(_, it)| {
            it.from == Endpoint::Node(from) && !it.to.is_client() && it.sent < later.replied
        })
    };
    let crash = timeline
        .crash_after(from, earlier.received)
        .filter(|crash| *crash < later.replied);
    let lost: Option<(u64, LossCause)> = sent()
        .filter(|(_, it)| it.sent > earlier.received && it.received.is_empty())
        .find_map(|(id, it)| Some((*id, it.lost?)));

    let (kind, reason) = if let Some(crash) = crash {
        let seconds = timeline.seconds(earlier.received, crash);
        (
            CauseKind::Forgotten,
            format!("n{from} was killed {seconds:.1} s after that"),
        )
    } else if let Some((_, cause)) = lost {
        (
            CauseKind::MessageLost,
            format!(
                "a message that n{from} sent after that was lost ({})",
                loss_reason(cause)
            ),
        )
    } else if sent().next().is_none() {
        (
            CauseKind::NeverSent,
            format!("until then, n{from} had kept its data to itself"),
        )
    } else {
        (
            CauseKind::NeverSent,
            format!("no message that n{from} sent after that had reached n{to}"),
        )
    };

    let lesson = if kind == CauseKind::Forgotten {
        "amnesia"
    } else {
        lesson
    };
    let sentence = format!(
        "{}: {reason}",
        describe_pair(timeline, earlier, later, "without knowing")
    );

    let history = &timeline.run.history;
    let support = match (crash, lost) {
        (Some(_), _) => Support::Suspected(Suspect::Kills),
        (None, Some((id, _))) => Support::Suspected(timeline.transmissions[&id].suspect()),
        // A node that was killed may have kept the change on its disk.
        (None, None) => Support::Trace.provided(timeline.incarnation(to, later.replied) == 0),
    };
    let message = lost.map(|(id, _)| id);
    Cause {
        support: support.provided(must_know(
            &history[earlier.operation],
            &history[later.operation],
        )),
        ..build_cause(timeline, kind, sentence, lesson, (earlier, later), message)
    }
}

/// True if `later` cannot be right without knowing `earlier`. A poll during the load may lag, and so may a transaction
/// under most consistency models.
fn must_know(earlier: &Operation, later: &Operation) -> bool {
    let is_ordered = earlier.completed <= later.invoked;
    match later.action {
        Action::ReadKey(_) | Action::SwapKey { .. } => is_ordered,
        Action::Send { .. } => is_ordered || earlier.outcome == later.outcome,
        Action::Poll | Action::PollAll(_) => later.is_final,
        _ => false,
    }
}

/// Builds the possible cause for a node that could have known the change, but answered without sending a request.
fn answered_from_memory_cause(
    timeline: &Timeline<'_>,
    earlier: &CompletedOperation,
    later: &CompletedOperation,
    lesson: &'static str,
) -> Cause {
    let sentence = describe_pair(
        timeline,
        earlier,
        later,
        "from its own memory, and asked nobody about",
    );
    build_cause(
        timeline,
        CauseKind::NeverSent,
        sentence,
        lesson,
        (earlier, later),
        None,
    )
}

/// Describes both operations, for example:
/// `n1 answered "read 3" without knowing "write 3 = 4", which n0 had acknowledged 2.0 ms earlier`.
fn describe_pair(
    timeline: &Timeline<'_>,
    earlier: &CompletedOperation,
    later: &CompletedOperation,
    how: &str,
) -> String {
    let history = &timeline.run.history;
    let action = |one: &CompletedOperation| {
        printable(&history[one.operation].action.to_string(), ACTION_CHARS)
    };
    let completed = |one: &CompletedOperation| history[one.operation].completed;
    let milliseconds = |from: Time, to: Time| to.since(from).as_secs_f64() * 1000.0;

    let when = match completed(earlier).cmp(&completed(later)) {
        Ordering::Less => {
            format!(
                "had acknowledged {:.1} ms earlier",
                milliseconds(completed(earlier), completed(later))
            )
        }
        Ordering::Equal => "acknowledged at the same time".to_owned(),
        Ordering::Greater => {
            format!(
                "acknowledged {:.1} ms later",
                milliseconds(completed(later), completed(earlier))
            )
        }
    };
    let who = if earlier.node == later.node {
        "it".to_owned()
    } else {
        format!("n{}", earlier.node)
    };

    format!(
        "n{} answered `{}` {how} `{}`, which {who} {when}",
        later.node,
        action(later),
        action(earlier)
    )
}

/// Builds an unverified cause with the messages of both operations as evidence. The decisive message is `message`, or else
/// the reply to `later`.
fn build_cause(
    timeline: &Timeline<'_>,
    kind: CauseKind,
    sentence: String,
    lesson: &'static str,
    (earlier, later): (&CompletedOperation, &CompletedOperation),
    message: Option<u64>,
) -> Cause {
    let messages =
        |one: &CompletedOperation| [timeline.operations[one.operation].request, one.reply];
    Cause {
        kind,
        sentence,
        support: Support::Seen,
        lesson,
        operation: Some(later.operation),
        message: message.or(Some(later.reply)),
        evidence: messages(earlier)
            .into_iter()
            .chain(message)
            .chain(messages(later))
            .collect(),
        requests: Vec::new(),
        delivered_at: None,
    }
}

/// True if the operation changes a log or a register.
fn is_change(op: &Operation) -> bool {
    match &op.action {
        Action::Send { .. } | Action::WriteKey { .. } | Action::SwapKey { .. } => true,
        Action::Transact(operations) => operations.iter().any(|one| one.kind != MicroKind::Read),
        _ => false,
    }
}

/// True if two operations concern the same log or register. An operation without a key, such as a poll, concerns all.
fn share_key(one: &Action, other: &Action) -> bool {
    let keys = |action: &Action| match action {
        Action::Send { key, .. }
        | Action::ReadKey(key)
        | Action::WriteKey { key, .. }
        | Action::SwapKey { key, .. } => Some(vec![Value::from(*key)]),
        Action::Transact(operations) => {
            Some(operations.iter().map(|one| one.key.clone()).collect())
        }
        _ => None,
    };
    match (keys(one), keys(other)) {
        (Some(one), Some(other)) => one.iter().any(|key| other.contains(key)),
        _ => true,
    }
}
