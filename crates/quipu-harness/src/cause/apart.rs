//! Contradictions between nodes that do not share their data: one answered without knowing what another had
//! acknowledged.
//!
//! If no path of messages leads from a change to an answer, the answer cannot reflect the change, whatever the program
//! does. If there is such a path, the node may still have answered from its own memory, which is a possible cause.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use quipu_node::{MicroKind, Time, Value};
use quipu_sim::{Endpoint, LossCause};

use super::flow::{Reach, loss_reason};
use super::timeline::Timeline;
use super::{Cause, CauseKind};
use crate::history::{Action, Operation};
use crate::text::printable;

/// Maximum number of operations examined. The first contradictions usually have the same cause as the others.
const MAX_OPERATIONS: usize = 16;

/// Maximum length of an operation in a sentence, in characters.
const ACTION_CHARS: usize = 80;

/// An operation that a node carried out, and its time there.
#[derive(Clone, Copy, Debug)]
struct Answered {
    operation: usize,
    node: u16,
    received: usize,
    reply: u64,
    replied: usize,
}

/// Explains a contradiction among `operations` by a node that did not know another node's change. `lesson` names the
/// lesson about the data type.
pub(super) fn of_separate_nodes(
    timeline: &Timeline<'_>,
    operations: impl IntoIterator<Item = usize>,
    lesson: &'static str,
) -> Option<Cause> {
    let history = &timeline.run.history;
    let operations: BTreeSet<usize> = operations.into_iter().take(MAX_OPERATIONS).collect();
    let answered: Vec<Answered> = operations
        .into_iter()
        .filter_map(|operation| Answered::of(timeline, operation))
        .collect();

    let changes = || {
        answered
            .iter()
            .rev()
            .filter(|one| is_change(&history[one.operation]))
    };
    let before = |later: &Answered| {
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
    let sees =
        |later: &&Answered| !matches!(history[later.operation].action, Action::WriteKey { .. });

    for later in answered.iter().filter(sees) {
        let reach = Reach::back_from(timeline, later.node, later.replied);
        let mut unknown = before(later).filter(|it| !reach.covers(timeline, it.node, it.received));
        if let Some(earlier) = unknown.next() {
            return Some(without_knowing(timeline, &earlier, later, lesson));
        }
    }

    answered
        .iter()
        .filter(sees)
        .filter(|later| later.is_from_memory(timeline))
        .find_map(|later| {
            let mut elsewhere =
                before(later).filter(|it| it.node != later.node && it.replied < later.received);
            elsewhere
                .next()
                .map(|earlier| from_memory(timeline, &earlier, later, lesson))
        })
}

impl Answered {
    fn of(timeline: &Timeline<'_>, operation: usize) -> Option<Self> {
        // A read of an absent register ends with an error.
        let is_done = |op: &&Operation| {
            op.is_ok() || matches!(op.action, Action::ReadKey(_)) && op.is_rejected()
        };
        let op = timeline.run.history.get(operation).filter(is_done)?;
        let asked = timeline.operations[operation];
        let (reply, replied) = asked.reply?;
        Some(Self {
            operation,
            node: op.node,
            received: asked.received?,
            reply,
            replied,
        })
    }

    /// True if the node sent nothing to other nodes and services between the request and its reply.
    fn is_from_memory(&self, timeline: &Timeline<'_>) -> bool {
        let asks = |at: usize| {
            let event = &timeline.run.trace[at];
            event.from == Endpoint::Node(self.node)
                && !event.to.is_client()
                && event.to != event.from
        };
        !(self.received..self.replied).any(asks)
    }
}

/// Builds the cause for a change that no path of messages carried to the `later` operation.
fn without_knowing(
    timeline: &Timeline<'_>,
    earlier: &Answered,
    later: &Answered,
    lesson: &'static str,
) -> Cause {
    let from = earlier.node;
    let to = later.node;
    let sent = || {
        timeline.passages.iter().filter(|(_, it)| {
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
            format!("n{from} was killed {seconds:.1} s after that, and had told nobody"),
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
    cause(
        timeline,
        kind,
        sentence,
        lesson,
        (earlier, later),
        lost.map(|(id, _)| id),
    )
}

/// Builds the possible cause for a node that could have known the change, but answered without sending a request.
fn from_memory(
    timeline: &Timeline<'_>,
    earlier: &Answered,
    later: &Answered,
    lesson: &'static str,
) -> Cause {
    let sentence = describe_pair(
        timeline,
        earlier,
        later,
        "from its own memory, and asked nobody about",
    );
    let cause = cause(
        timeline,
        CauseKind::NeverSent,
        sentence,
        lesson,
        (earlier, later),
        None,
    );
    Cause {
        sure: false,
        ..cause
    }
}

/// Both operations: `n1 answered "read 3" without knowing "write 3 = 4", which n0 had acknowledged 2.0 ms earlier`.
fn describe_pair(
    timeline: &Timeline<'_>,
    earlier: &Answered,
    later: &Answered,
    how: &str,
) -> String {
    let history = &timeline.run.history;
    let action =
        |one: &Answered| printable(&history[one.operation].action.to_string(), ACTION_CHARS);
    let completed = |one: &Answered| history[one.operation].completed;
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

fn cause(
    timeline: &Timeline<'_>,
    kind: CauseKind,
    sentence: String,
    lesson: &'static str,
    (earlier, later): (&Answered, &Answered),
    message: Option<u64>,
) -> Cause {
    let messages = |one: &Answered| [timeline.operations[one.operation].request, one.reply];
    Cause {
        kind,
        sentence,
        sure: true,
        lesson,
        operation: Some(later.operation),
        message: message.or(Some(later.reply)),
        evidence: messages(earlier)
            .into_iter()
            .chain(message)
            .chain(messages(later))
            .collect(),
        requests: Vec::new(),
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

/// True if two operations concern the same log or register. Polls concern all logs.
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
