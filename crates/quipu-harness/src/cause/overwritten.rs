//! Lost updates in the `kafka` workload: messages and committed offsets that are missing because a node overwrote a
//! stored value with one that lacks them.

use quipu_node::{KvRequest, Value};

use super::stale::{key_of, last_change};
use super::timeline::{ServedRpc, Timeline};
use super::{Cause, CauseKind, Support};
use crate::history::Action;

/// Explains the first send among `operations` whose message was overwritten in a stored log.
pub(super) fn explain_lost_messages(
    timeline: &Timeline<'_>,
    operations: impl IntoIterator<Item = usize>,
) -> Option<Cause> {
    operations
        .into_iter()
        .find_map(|operation| find_overwriting_write(timeline, operation))
}

/// Finds the write that removed the message of a send from its log. Returns `None` unless the writer's last read of the
/// log came before the message was appended.
fn find_overwriting_write(timeline: &Timeline<'_>, operation: usize) -> Option<Cause> {
    let send = &timeline.run.history[operation];
    let Action::Send { message, .. } = send.action else {
        return None;
    };
    let op_messages = timeline.operations[operation];
    let received = op_messages.received?;

    let has_message = |rpc: &&ServedRpc<'_>| {
        rpc.written_value()
            .is_some_and(|log| log.as_list().is_some() && contains(log, &message.into()))
    };
    let since = timeline
        .rpcs
        .partition_point(|rpc| rpc.served_at < received);
    let mut changes = timeline.rpcs[since..]
        .iter()
        .filter(|rpc| rpc.observation.changed);
    let added = changes.find(|rpc| rpc.node == send.node && has_message(rpc))?;
    let key = key_of(added)?;
    let is_same_key =
        |rpc: &&ServedRpc<'_>| rpc.service == added.service && key_of(rpc) == Some(key);
    let write = changes.filter(is_same_key).find(|rpc| !has_message(rpc))?;

    // Find the last state of the log that the writer had received before it sent the write.
    let write_sent_at = timeline.request_sent_at(write);
    let has_arrived = |rpc: &&ServedRpc<'_>| {
        timeline
            .answer_received_at(rpc)
            .is_some_and(|arrived_at| arrived_at < write_sent_at)
    };
    let earlier = timeline
        .rpcs
        .iter()
        .rev()
        .filter(|rpc| rpc.node == write.node);
    let read = earlier
        .filter(is_same_key)
        .filter(has_arrived)
        .find(|rpc| matches!(rpc.observation.request, KvRequest::Read { .. }))
        .filter(|read| read.served_at < added.served_at)?;

    // Every log has the same messages, so only this key can show that the message was written again.
    let last = last_change(timeline, (added.service, key), usize::MAX);
    let is_restored = last.is_some_and(|last| {
        last.written_value()
            .and_then(Value::as_list)
            .is_some_and(|log| log.contains(&message.into()))
    });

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
        .flat_map(ServedRpc::messages);
    Some(Cause {
        kind: CauseKind::LostUpdate,
        sentence,
        support: Support::Trace.provided(!is_restored),
        lesson: "logs",
        operation: Some(operation),
        message: Some(write.request_id),
        evidence: evidence
            .chain([op_messages.request])
            .chain(op_messages.reply.map(|(id, _)| id))
            .collect(),
        requests: Vec::new(),
        delivered_at: None,
    })
}

/// Explains a missing or low offset in the reply to one of `listings`, which are `list_committed_offsets` operations,
/// if a write removed or lowered it in a stored map.
pub(super) fn explain_lost_commits(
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
        pairs.find_map(|(read, log)| find_lost_commit(timeline, listing, read, *log))
    })
}

/// Finds the last write before `read` that replaced a higher offset of `log` than the one that `read` returned.
fn find_lost_commit(
    timeline: &Timeline<'_>,
    listing: usize,
    read: &ServedRpc<'_>,
    log: u64,
) -> Option<Cause> {
    let key = key_of(read)?;
    let field = log.to_string();
    let offset = |offsets: Option<&Value>| offsets?.get(&field)?.as_int();
    let earlier = timeline
        .rpcs
        .iter()
        .rev()
        .filter(|it| it.served_at < read.served_at && it.observation.changed);
    let mut changes = earlier.filter(|it| (it.service, key_of(it)) == (read.service, Some(key)));
    let write = changes
        .find(|it| offset(it.observation.held.as_ref()) > offset(read.observation.held.as_ref()))?;
    let before = changes.next()?;

    let what = offset(write.written_value())
        .map_or_else(|| "no offset".into(), |low| format!("the offset {low}"));
    let sentence = format!(
        "Commit overwritten: key {key} in {} held the offset {} for log {log}, until n{} replaced its value by one \
         with {what} for that log",
        read.service,
        offset(write.observation.held.as_ref())?,
        write.node
    );

    let op_messages = timeline.operations[listing];
    let evidence = [before, write, read]
        .into_iter()
        .flat_map(ServedRpc::messages);
    Some(Cause {
        // A client may have committed the lower offset itself.
        support: Support::Trace.provided(
            offset(read.observation.held.as_ref()).is_none()
                || offset(write.written_value()).is_none(),
        ),
        operation: Some(listing),
        message: Some(write.request_id),
        evidence: evidence
            .chain([op_messages.request])
            .chain(op_messages.reply.map(|(id, _)| id))
            .collect(),
        ..Cause::possible(CauseKind::LostUpdate, "logs", sentence)
    })
}

/// True if a stored log contains the message, at any depth of nested lists. Maps are not searched.
fn contains(log: &Value, message: &Value) -> bool {
    log == message
        || log
            .as_list()
            .is_some_and(|entries| entries.iter().any(|entry| contains(entry, message)))
}
