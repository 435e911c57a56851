//! Transactions that saw an intermediate value or an old state, that a node refused without undoing them, or that were
//! not replicated.

use quipu_node::{MicroKind, MicroOperation};
use quipu_sim::Endpoint;

use super::flow::loss_reason;
use super::stale::describe_stale_read;
use super::timeline::{ServedRpc, Timeline, quoted};
use super::{Cause, CauseKind, Support};
use crate::history::{Action, Outcome};
use crate::workload::transaction_results;

/// Maximum number of transactions that are searched for a dirty read.
const MAX_TRANSACTIONS: usize = 64;

/// Explains an anomaly by the first of `transactions` that failed without being undone, or that got a stale answer.
pub(super) fn explain_anomaly(
    timeline: &Timeline<'_>,
    transactions: impl IntoIterator<Item = usize>,
) -> Option<Cause> {
    transactions.into_iter().find_map(|transaction| {
        let (kind, sentence, message, evidence) = explain_not_undone(timeline, transaction)
            .or_else(|| explain_stale_answer(timeline, transaction))?;
        let op_messages = timeline.operations[transaction];
        let evidence = evidence
            .into_iter()
            .chain([op_messages.request])
            .chain(op_messages.reply.map(|(id, _)| id));
        Some(Cause {
            kind,
            sentence,
            // A stale answer need not be the reason for the transaction's result, so that cause stays unverified.
            support: Support::Trace.provided(kind == CauseKind::NotUndone),
            lesson: "transactions",
            operation: Some(transaction),
            message,
            evidence: evidence.collect(),
            requests: Vec::new(),
            delivered_at: None,
        })
    })
}

/// Finds one of these transactions that read a value which another of them went on to replace (G1b).
pub(super) fn explain_dirty_read(timeline: &Timeline<'_>, transactions: &[usize]) -> Option<Cause> {
    let transactions = &transactions[..transactions.len().min(MAX_TRANSACTIONS)];
    let pairs = transactions
        .iter()
        .flat_map(|reader| transactions.iter().map(|writer| (*reader, *writer)));
    pairs
        .filter(|(reader, writer)| reader != writer)
        .find_map(|(reader, writer)| find_dirty_read(timeline, reader, writer))
}

/// Returns a cause if `reader` read a value that `writer` wrote and then overwrote within its transaction.
fn find_dirty_read(timeline: &Timeline<'_>, reader: usize, writer: usize) -> Option<Cause> {
    let reading = &timeline.run.history[reader];
    let writing = &timeline.run.history[writer];
    let reader_results = transaction_results(reading)?;
    let writer_results = transaction_results(writing)?;

    let steps = writer_results
        .iter()
        .filter(|step| step.kind == MicroKind::Write);
    let (early, last) = steps.clone().find_map(|write| {
        let is_read = |step: &MicroOperation| {
            step.kind == MicroKind::Read && (&step.key, &step.value) == (&write.key, &write.value)
        };
        let last = steps.clone().rfind(|later| later.key == write.key)?;
        (last.value != write.value && reader_results.iter().any(is_read)).then_some((write, last))
    })?;

    let stored = timeline
        .answers_during(writer)
        .into_iter()
        .find(|it| it.written_value() == Some(&early.value));
    let how = stored.map_or_else(
        || "visible".into(),
        |stored| format!("visible in {}", stored.service),
    );
    let sentence = format!(
        "Dirty read: n{} made the value {} of key {} {how}, although the same transaction went on to write {}; \
         a transaction at n{} read it",
        writing.node, early.value, early.key, last.value, reading.node
    );

    let messages = |operation: usize| {
        let op_messages = timeline.operations[operation];
        [op_messages.request]
            .into_iter()
            .chain(op_messages.reply.map(|(id, _)| id))
    };
    Some(Cause {
        support: Support::Trace,
        operation: Some(writer),
        message: stored
            .map(|stored| stored.request_id)
            .or_else(|| messages(reader).last()),
        evidence: messages(writer)
            .chain(messages(reader))
            .chain(stored.iter().flat_map(ServedRpc::messages))
            .collect(),
        ..Cause::possible(CauseKind::DirtyRead, "transactions", sentence)
    })
}

/// Explains why the final `read` lacks a `write` of another node, by what happened to the writer's next message to the
/// reader. Returns `None` if the nodes use a service.
pub(super) fn explain_missed_write(
    timeline: &Timeline<'_>,
    read: usize,
    write: usize,
) -> Option<Cause> {
    if !timeline.rpcs.is_empty() {
        return None;
    }

    let reader = timeline.run.history[read].node;
    let writing = &timeline.run.history[write];
    let writer = writing.node;
    let op_messages = timeline.operations[read];
    let written = timeline.operations[write];
    let received = written.received?;
    let next = timeline
        .sent_by(writer)
        .find(|(_, it)| it.sent > received && it.to == Endpoint::Node(reader));

    let label = timeline.label(next.map(|(id, _)| id));
    let read_ended = op_messages.reply.map_or(usize::MAX, |(_, at)| at);
    let (kind, reason) = match next {
        None => (
            CauseKind::NeverSent,
            format!("n{writer} sent n{reader} no message afterwards"),
        ),
        Some((_, it)) if it.received.iter().any(|at| *at < read_ended) => (
            CauseKind::NeverSent,
            format!(
                "its next message to n{reader}, {label}, arrived, but lacked the write or was not applied"
            ),
        ),
        Some((_, it)) => match it.lost {
            Some(loss) if it.received.is_empty() => (
                CauseKind::MessageLost,
                format!(
                    "its next message to n{reader}, {label}, was lost ({}); send writes again until they are acknowledged",
                    loss_reason(loss)
                ),
            ),
            _ => (
                CauseKind::NeverSent,
                format!("its next message to n{reader}, {label}, did not arrive before the read"),
            ),
        },
    };
    let sentence = format!(
        "Write not replicated: n{reader} never applied {} of n{writer}: {reason}",
        quoted(&writing.action)
    );

    let message = next.map(|(id, _)| id);
    let replies = [written.reply, op_messages.reply]
        .into_iter()
        .flatten()
        .map(|(id, _)| id);
    Some(Cause {
        operation: Some(read),
        message,
        evidence: replies
            .chain([written.request, op_messages.request])
            .chain(message)
            .collect(),
        ..Cause::possible(kind, "gossip", sentence)
    })
}

/// The kind of a cause, its sentence, its decisive message, and the other messages that show it.
type PartialCause = (CauseKind, String, Option<u64>, Vec<u64>);

/// Explains an anomaly that involves a failed transaction: the node did not roll it back, so others saw its writes.
/// Each value is written to a key only once, so a read of it proves that.
fn explain_not_undone(timeline: &Timeline<'_>, transaction: usize) -> Option<PartialCause> {
    let op = &timeline.run.history[transaction];
    let (reply, _) = timeline.operations[transaction].reply?;
    let (Outcome::Fail(_), Action::Transact(operations)) = (&op.outcome, &op.action) else {
        return None;
    };

    let shows_write = |read: &MicroOperation| {
        let shown = read
            .value
            .as_list()
            .unwrap_or(std::slice::from_ref(&read.value));
        let mut writes = operations.iter().filter(|it| it.kind != MicroKind::Read);
        read.kind == MicroKind::Read
            && writes.any(|it| it.key == read.key && shown.contains(&it.value))
    };
    let results = timeline.run.history.iter().filter_map(transaction_results);
    if !results.flatten().any(shows_write) {
        return None;
    }

    let sentence = format!(
        "n{} refused a transaction ({}) at {:.3} ms, but did not undo it: others saw its writes",
        op.node,
        MicroOperation::describe(operations, false),
        op.invoked.as_secs_f64() * 1000.0
    );
    Some((CauseKind::NotUndone, sentence, Some(reply), Vec::new()))
}

/// Returns a cause if the transaction ended with reads from a service, one of which was stale and not repeated.
fn explain_stale_answer(timeline: &Timeline<'_>, transaction: usize) -> Option<PartialCause> {
    let mut later_reads = Vec::new();
    let answers = timeline.answers_during(transaction);
    for read in answers.iter().rev().take_while(|it| it.is_read()) {
        let seen = read.observation;
        if seen.held != seen.latest && !later_reads.contains(&&seen.request) {
            return Some((
                CauseKind::StaleAnswer,
                describe_stale_read(read)?,
                read.answer,
                read.messages().collect(),
            ));
        }
        later_reads.push(&seen.request);
    }
    None
}
