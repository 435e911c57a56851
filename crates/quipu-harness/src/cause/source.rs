//! The source of a wrong reply that no known mistake explains: the node's memory, a peer or a service.

use quipu_sim::Endpoint;

use super::stale::{describe_stale_read, key_of, last_change};
use super::timeline::{ServedRpc, Timeline, quoted};
use super::{Cause, CauseKind};
use crate::history::Answer;

/// Maximum number of messages with peers, and of requests to services, that the cause shows.
const MAX_SHOWN: usize = 4;

/// Returns an unverified cause that states what a reply was based on: an answer of a service, or else the node's memory
/// and the last message from a peer. `None` if the reply is missing or malformed.
pub(super) fn explain_reply(timeline: &Timeline<'_>, operation: usize) -> Option<Cause> {
    let op = &timeline.run.history[operation];
    let op_messages = timeline.operations[operation];
    let received = op_messages.received?;
    let (reply, replied) = op_messages.reply?;
    if op.answer == Answer::Malformed {
        return None;
    }

    let me = Endpoint::Node(op.node);
    let from_peers = timeline
        .transmissions
        .iter()
        .filter(|(_, it)| it.is_between_nodes() && it.to == me);
    let incoming: Vec<_> = from_peers
        .filter(|(_, it)| it.received.first().is_some_and(|at| *at < replied))
        .collect();
    let mut evidence = vec![op_messages.request, reply];

    let answers = timeline.answers_during(operation);
    let source = if let Some(last) = answers
        .iter()
        .rfind(|it| it.is_read())
        .or_else(|| answers.last())
    {
        let writer =
            key_of(last).and_then(|key| last_change(timeline, (last.service, key), last.served_at));
        evidence.extend(
            answers
                .iter()
                .rev()
                .take(MAX_SHOWN)
                .chain(writer)
                .flat_map(ServedRpc::messages),
        );
        describe_service_answer(timeline, last, writer)
    } else {
        evidence.extend(incoming.iter().rev().take(MAX_SHOWN).map(|(id, _)| **id));
        let has_sent = timeline
            .sent_by(op.node)
            .any(|(_, it)| (received..replied).contains(&it.sent));
        let how = if has_sent {
            "without an answer from a service"
        } else {
            "from its own memory"
        };
        // `incoming` is in the order of sending, and the network can reorder or duplicate messages.
        let last = incoming
            .iter()
            .max_by_key(|(_, it)| it.received.iter().filter(|at| **at < replied).max());
        match last {
            Some((id, last)) => {
                format!(
                    "{how}; the last message that it had received was {} from {}",
                    timeline.label(Some(**id)),
                    last.from
                )
            }
            None => how.to_owned(),
        }
    };

    let sentence = format!(
        "n{} answered {} with {} {source}",
        op.node,
        quoted(&op.action),
        timeline.label(Some(reply))
    );
    Some(Cause {
        operation: Some(operation),
        message: Some(reply),
        evidence,
        ..Cause::possible(CauseKind::Unexplained, "", sentence)
    })
}

/// Describes the RPC `last`, and adds that its answer was stale, or else that `writer` last changed its key.
fn describe_service_answer(
    timeline: &Timeline<'_>,
    last: &ServedRpc<'_>,
    writer: Option<&ServedRpc<'_>>,
) -> String {
    let request = quoted(&last.observation.request);
    let answer = timeline.label(last.answer);
    let facts = format!(
        "after {} had answered {request} with {answer}",
        last.service
    );

    let stale = if last.observation.held == last.observation.latest {
        None
    } else {
        describe_stale_read(last)
    };
    match (stale, writer) {
        (Some(stale), _) => format!("{facts}. {stale}"),
        (None, Some(writer)) => {
            format!(
                "{facts}; the last change of that key was n{}'s {}",
                writer.node,
                quoted(&writer.observation.request)
            )
        }
        (None, None) => facts,
    }
}
