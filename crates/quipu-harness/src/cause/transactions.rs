//! Transactions that saw an old state of a service, or that a node refused without undoing them.

use quipu_node::{KvRequest, MicroOperation};

use super::stale::stale_read;
use super::timeline::{Exchange, Timeline};
use super::{Cause, CauseKind};
use crate::history::{Action, Outcome};

/// The cause of an anomaly among these transactions.
pub(super) fn of_anomaly(
    timeline: &Timeline<'_>,
    transactions: impl IntoIterator<Item = usize>,
) -> Option<Cause> {
    transactions.into_iter().find_map(|transaction| {
        let (kind, sentence, message, told_by) =
            refused(timeline, transaction).or_else(|| old(timeline, transaction))?;
        let asked = timeline.operations[transaction];
        let told_by = told_by.into_iter().chain([asked.request]).chain(asked.reply.map(|(id, _)| id));
        Some(Cause {
            kind,
            sentence,
            // The transaction may have had other reasons for its result.
            sure: kind == CauseKind::NotUndone,
            lesson: "transactions",
            operation: Some(transaction),
            message,
            told_by: told_by.collect(),
            requests: Vec::new(),
        })
    })
}

type Found = (CauseKind, String, Option<u64>, Vec<u64>);

/// A failed transaction takes part in an anomaly only if others saw its writes.
fn refused(timeline: &Timeline<'_>, transaction: usize) -> Option<Found> {
    let op = &timeline.run.history[transaction];
    let (reply, _) = timeline.operations[transaction].reply?;
    let (Outcome::Fail(_), Action::Transact(operations)) = (&op.outcome, &op.action) else { return None };
    let sentence = format!(
        "n{} refused a transaction ({}) at {:.3} ms, but did not undo it: others saw its writes",
        op.node,
        MicroOperation::describe(operations, false),
        op.invoked.as_secs_f64() * 1000.0
    );
    Some((CauseKind::NotUndone, sentence, Some(reply), Vec::new()))
}

/// Finds a transaction whose last answer from a service showed an old state.
fn old(timeline: &Timeline<'_>, transaction: usize) -> Option<Found> {
    let node = timeline.run.history[transaction].node;
    let asked = timeline.operations[transaction];
    let (received, (_, replied)) = (asked.received?, asked.reply?);
    let is_known = |exchange: &&Exchange<'_>| timeline.known(exchange).is_some_and(|known| known < replied);
    let own = timeline.exchanges.iter().rev().filter(|exchange| exchange.node == node);
    let last = own.filter(is_known).take_while(|exchange| exchange.served > received).next()?;
    let is_old = matches!(last.seen.request, KvRequest::Read { .. }) && last.seen.held != last.seen.latest;
    let sentence = stale_read(last)?;
    is_old.then(|| (CauseKind::StaleAnswer, sentence, last.answer, last.messages().collect()))
}
