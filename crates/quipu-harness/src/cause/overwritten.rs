//! Messages and committed offsets that are missing because a node wrote a value back without them.

use quipu_node::{KvRequest, Value};

use super::stale::key_of;
use super::timeline::{Exchange, Timeline};
use super::{Cause, CauseKind};
use crate::history::Action;

/// The cause of a lost message, if one of these operations has sent it.
pub(super) fn of_lost_messages(
    timeline: &Timeline<'_>,
    operations: impl IntoIterator<Item = usize>,
) -> Option<Cause> {
    operations
        .into_iter()
        .find_map(|operation| overwritten(timeline, operation))
}

/// Finds the write that removed the message of a send from its log.
fn overwritten(timeline: &Timeline<'_>, operation: usize) -> Option<Cause> {
    let send = &timeline.run.history[operation];
    let Action::Send { message, .. } = send.action else {
        return None;
    };
    let asked = timeline.operations[operation];
    let received = asked.received?;

    let has_message = |exchange: &&Exchange<'_>| {
        exchange
            .put()
            .is_some_and(|log| contains(log, &message.into()))
    };
    let since = timeline
        .exchanges
        .partition_point(|exchange| exchange.served < received);
    let mut changes = timeline.exchanges[since..]
        .iter()
        .filter(|exchange| exchange.seen.changed);
    let added = changes.find(|exchange| exchange.node == send.node && has_message(exchange))?;
    let key = key_of(added)?;
    let is_same_key = |exchange: &&Exchange<'_>| {
        exchange.service == added.service && key_of(exchange) == Some(key)
    };
    let write = changes
        .filter(is_same_key)
        .find(|exchange| !has_message(exchange))?;

    // Find the last state of the log that the writer had received before it sent the write.
    let asked_at = timeline.request_sent_at(write);
    let is_known = |exchange: &&Exchange<'_>| {
        timeline
            .answer_received_at(exchange)
            .is_some_and(|known| known < asked_at)
    };
    let earlier = timeline
        .exchanges
        .iter()
        .rev()
        .filter(|exchange| exchange.node == write.node);
    let read = earlier
        .filter(is_same_key)
        .filter(is_known)
        .find(|exchange| matches!(exchange.seen.request, KvRequest::Read { .. }))
        .filter(|read| read.served < added.served)?;

    let writer = write.node;
    let sender = send.node;
    let who = if writer == sender {
        "another of its requests".to_owned()
    } else {
        format!("n{sender}")
    };
    let sentence = format!(
        "message {message} is lost: n{writer} had read key {key} before {who} appended the message, and then replaced the log without it"
    );

    let evidence = [read, added, write]
        .into_iter()
        .flat_map(Exchange::messages);
    Some(Cause {
        kind: CauseKind::LostUpdate,
        sentence,
        sure: true,
        lesson: "logs",
        operation: Some(operation),
        message: Some(write.request_id),
        evidence: evidence
            .chain([asked.request])
            .chain(asked.reply.map(|(id, _)| id))
            .collect(),
        requests: Vec::new(),
    })
}

/// The cause of a missing or low offset in one of these listings, if a write removed or lowered it in a stored map.
pub(super) fn of_lost_commits(
    timeline: &Timeline<'_>,
    listings: impl IntoIterator<Item = usize>,
) -> Option<Cause> {
    listings.into_iter().find_map(|listing| {
        let Action::Assign { keys: logs, .. } = &timeline.run.history[listing].action else {
            return None;
        };
        let answers = timeline.answers_during(listing);
        let mut pairs = answers
            .iter()
            .flat_map(|read| logs.iter().map(move |log| (read, log)));
        pairs.find_map(|(read, log)| lost_commit(timeline, listing, read, *log))
    })
}

fn lost_commit(
    timeline: &Timeline<'_>,
    listing: usize,
    read: &Exchange<'_>,
    log: u64,
) -> Option<Cause> {
    let key = key_of(read)?;
    let field = log.to_string();
    let offset = |offsets: Option<&Value>| offsets?.get(&field)?.as_int();
    let earlier = timeline
        .exchanges
        .iter()
        .rev()
        .filter(|it| it.served < read.served && it.seen.changed);
    let mut changes = earlier.filter(|it| (it.service, key_of(it)) == (read.service, Some(key)));
    let write =
        changes.find(|it| offset(it.seen.held.as_ref()) > offset(read.seen.held.as_ref()))?;
    let before = changes.next()?;

    let what =
        offset(write.put()).map_or_else(|| "no offset".into(), |low| format!("the offset {low}"));
    let sentence = format!(
        "Commit overwritten: key {key} in {} held the offset {} for log {log}, until n{} replaced its value by one \
         with {what} for that log",
        read.service,
        offset(write.seen.held.as_ref())?,
        write.node
    );

    let asked = timeline.operations[listing];
    let evidence = [before, write, read]
        .into_iter()
        .flat_map(Exchange::messages);
    Some(Cause {
        sure: true,
        operation: Some(listing),
        message: Some(write.request_id),
        evidence: evidence
            .chain([asked.request])
            .chain(asked.reply.map(|(id, _)| id))
            .collect(),
        ..Cause::possible(CauseKind::LostUpdate, "logs", sentence)
    })
}

/// True if a stored log contains the message, at any depth.
fn contains(log: &Value, message: &Value) -> bool {
    log == message
        || log
            .as_list()
            .is_some_and(|entries| entries.iter().any(|entry| contains(entry, message)))
}
