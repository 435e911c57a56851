//! Causes of acknowledged elements that are missing from a final read.

use std::collections::BTreeMap;

use quipu_sim::Endpoint;

use super::flow::{AckedChange, MAX_SENT, explain, loss_reason, unreached};
use super::timeline::{Timeline, Transmission};
use super::{Cause, CauseKind, Support, Suspect};
use crate::history::Operation;
use crate::text::counted;
use crate::workload::element_of;

/// Maximum number of missing elements examined, which is enough to find the most frequent cause.
const MAX_ELEMENTS: usize = 64;

/// An acknowledged element that a final read lacks.
#[derive(Clone, Copy, Debug)]
struct MissingElement {
    element: u64,
    /// The operation that added it.
    operation: usize,
    /// The final read.
    read: usize,
}

/// Explains the final read that lacks the most elements. Returns at most one cause, of the most frequent kind.
pub(super) fn explain_missing_elements(timeline: &Timeline<'_>) -> Vec<Cause> {
    let history = &timeline.run.history;
    let finals = (0..history.len()).filter(|index| history[*index].is_final);
    let missing = finals
        .map(|read| missing_elements(timeline, read))
        .max_by_key(Vec::len)
        .unwrap_or_default();
    let Some(first) = missing.first() else {
        return Vec::new();
    };

    let mut found: BTreeMap<CauseKind, (usize, Cause)> = BTreeMap::new();
    if sends_plain_elements(timeline, first.read) {
        let sample = missing.iter().take(MAX_ELEMENTS);
        for cause in sample.filter_map(|one| explain_among_peers(timeline, one)) {
            found.entry(cause.kind).or_insert((0, cause)).0 += 1;
        }
    }

    let best = found
        .into_values()
        .max_by_key(|(count, _)| *count)
        .map(|(_, cause)| cause);
    let cause = best.or_else(|| explain_unreached(timeline, first.read, &missing));
    let with_count = |cause: Cause| {
        let more = if missing.len() > 1 {
            format!(
                "; {} are missing there in total",
                counted(missing.len(), "element")
            )
        } else {
            String::new()
        };
        Cause {
            sentence: cause.sentence.clone() + &more,
            ..cause
        }
    };
    cause.map(with_count).into_iter().collect()
}

/// The elements that a read does not show, although they were acknowledged before it began.
fn missing_elements(timeline: &Timeline<'_>, read: usize) -> Vec<MissingElement> {
    let history = &timeline.run.history;
    let Some(shown) = history[read].elements() else {
        return Vec::new();
    };
    let mut shown: Vec<u64> = shown.iter().filter_map(element_of).collect();
    shown.sort_unstable();

    let was_acknowledged = |op: &Operation| op.is_ok() && op.completed < history[read].invoked;
    let acknowledged = history
        .iter()
        .enumerate()
        .filter(|(_, op)| was_acknowledged(op));
    let acknowledged = acknowledged.filter_map(|(operation, op)| Some((operation, op.element()?)));
    acknowledged
        .filter(|(_, element)| shown.binary_search(element).is_err())
        .map(|(operation, element)| MissingElement {
            element,
            operation,
            read,
        })
        .collect()
}

/// Explains a missing element by the messages between nodes that mention it: the reader had it and crashed, such a
/// message was lost, or none was sent to the reader. Returns `None` if the reader had it and kept running, or if
/// the body of a message between nodes since the add is not available.
fn explain_among_peers(timeline: &Timeline<'_>, missing: &MissingElement) -> Option<Cause> {
    let MissingElement {
        element,
        operation,
        read,
    } = *missing;
    let reader = timeline.run.history[read].node;
    let source = timeline.run.history[operation].node;
    let accepted = timeline.operations[operation].received?;
    let (_, replied) = timeline.operations[read].reply?;

    let mut carriers: Vec<u64> = Vec::new();
    for (id, transmission) in &timeline.transmissions {
        if matches!(
            (transmission.from, transmission.to),
            (Endpoint::Node(_), Endpoint::Node(_))
        ) && (accepted..replied).contains(&transmission.sent)
            && timeline.run.bodies.mentions(*id, element)?
        {
            carriers.push(*id);
        }
    }

    let transmission = |id: &u64| &timeline.transmissions[id];
    let to_reader = |id: &&u64| transmission(id).to == Endpoint::Node(reader);
    let arrival = carriers
        .iter()
        .filter(to_reader)
        .filter_map(|id| Some((*id, *transmission(id).received.first()?)))
        .filter(|(_, at)| *at < replied)
        .max_by_key(|(_, at)| *at);
    let own = (source == reader).then_some((timeline.operations[operation].request, accepted));

    let (kind, support, sentence, message) = if let Some((id, received_at)) = arrival.or(own) {
        let crash = timeline
            .crash_after(reader, received_at)
            .filter(|crash| *crash < replied)?;
        let seconds = timeline.seconds(received_at, crash);
        let sentence = format!(
            "n{reader} received element {element} and was killed {seconds:.1} s later; the element never arrived again"
        );
        (
            CauseKind::Forgotten,
            Support::Suspected(Suspect::Kills),
            sentence,
            id,
        )
    } else if let Some(id) = first_lost(timeline, &carriers, reader) {
        let &Transmission { from, to, lost, .. } = transmission(&id);
        let cause = lost?;
        let sentence = format!(
            "n{reader}'s final read lacks element {element}: the message that carried it from {from} to {to} was lost \
             ({}), and no retry arrived within the {:.1} s until the read",
            loss_reason(cause),
            timeline.seconds(transmission(&id).sent, replied)
        );
        // Another receiver might not have forwarded the element either.
        let support = if to == Endpoint::Node(reader) {
            Support::Trace
        } else {
            Support::Suspected(transmission(&id).suspect())
        };
        (CauseKind::MessageLost, support, sentence, id)
    } else {
        let sentence = format!(
            "n{reader}'s final read lacks element {element}, which n{source} had acknowledged: no message that lists it \
             reached n{reader} within the {:.1} s until the read",
            timeline.seconds(accepted, replied)
        );
        // If no message lists the element, it may have arrived in another encoding.
        let is_plain = !carriers.is_empty() || !timeline.hears_from_peer(reader, accepted, replied);
        (
            CauseKind::NeverSent,
            Support::Trace.provided(is_plain),
            sentence,
            timeline.operations[operation].request,
        )
    };

    let op_messages = timeline.operations[read];
    let evidence = [
        timeline.operations[operation].request,
        message,
        op_messages.request,
    ];
    let evidence = evidence
        .into_iter()
        .chain(carriers.into_iter().take(MAX_SENT));
    let evidence = evidence
        .chain(op_messages.reply.map(|(id, _)| id))
        .collect();
    Some(Cause {
        kind,
        sentence,
        support: support.provided(!timeline.uses_service(reader)),
        lesson: if kind == CauseKind::Forgotten {
            "amnesia"
        } else {
            "gossip"
        },
        operation: Some(read),
        message: Some(message),
        evidence,
        requests: Vec::new(),
        delivered_at: None,
    })
}

/// The first lost message among `carriers` whose receiver got no other of them. A message to `reader` is preferred.
fn first_lost(timeline: &Timeline<'_>, carriers: &[u64], reader: u16) -> Option<u64> {
    let arrived = |to: Endpoint| {
        carriers.iter().any(|id| {
            timeline.transmissions[id].to == to && !timeline.transmissions[id].received.is_empty()
        })
    };
    let lost = carriers.iter().filter(|id| {
        timeline.transmissions[id].lost.is_some() && !arrived(timeline.transmissions[id].to)
    });
    lost.min_by_key(|id| {
        (
            timeline.transmissions[id].to != Endpoint::Node(reader),
            **id,
        )
    })
    .copied()
}

/// True if the first three elements that a read shows from other nodes each appear literally in a message to its node.
/// Otherwise the nodes may send ranges or bit sets, and it proves nothing that no message mentions an element.
fn sends_plain_elements(timeline: &Timeline<'_>, read: usize) -> bool {
    let reader = &timeline.run.history[read];
    let shown: Vec<u64> = reader
        .elements()
        .unwrap_or_default()
        .iter()
        .filter_map(element_of)
        .collect();
    let foreign = timeline
        .run
        .history
        .iter()
        .filter(|op| op.node != reader.node)
        .filter_map(Operation::element);
    let foreign = foreign.filter(|element| shown.contains(element)).take(3);

    let to_reader = || {
        timeline
            .transmissions
            .iter()
            .filter(|(_, it)| it.to == Endpoint::Node(reader.node))
    };
    let is_mentioned = |element| {
        to_reader().any(|(id, _)| timeline.run.bodies.mentions(*id, element) == Some(true))
    };
    foreign.into_iter().all(is_mentioned)
}

/// Explains missing elements that cannot have reached the reader, or that were lost in a crash. Does not look at
/// message bodies.
fn explain_unreached(
    timeline: &Timeline<'_>,
    read: usize,
    missing: &[MissingElement],
) -> Option<Cause> {
    let history = &timeline.run.history;
    let shown_somewhere = |element: u64| {
        let finals = history
            .iter()
            .filter(|op| op.is_final)
            .filter_map(Operation::elements);
        finals
            .flatten()
            .any(|shown| element_of(shown) == Some(element))
    };
    let lost_in_crash = missing
        .iter()
        .filter(|one| !shown_somewhere(one.element))
        .filter_map(|one| {
            let node = history[one.operation].node;
            let received = timeline.operations[one.operation].received?;
            timeline.crash_after(node, received)?;
            Some(AckedChange {
                operation: one.operation,
                node,
                received,
            })
        });

    let is_missing =
        |change: &AckedChange| missing.iter().any(|one| one.operation == change.operation);
    let mut changes: Vec<_> = lost_in_crash.collect();
    if changes.is_empty() {
        changes = unreached(timeline, read)
            .into_iter()
            .filter(is_missing)
            .collect();
    }

    let cause = explain(timeline, read, &changes, |changes| {
        counted(changes.len(), "acknowledged element")
    })?;
    Some(Cause {
        support: cause.support.provided(changes.len() == missing.len()),
        ..cause
    })
}
