//! Causes of acknowledged elements that are missing from a final read.

use std::collections::BTreeMap;

use quipu_node::Value;
use quipu_sim::Endpoint;

use super::flow::{MAX_SENT, Unreached, explain, loss_reason, unreached};
use super::reading::mentions;
use super::stale::{key_of, stale_read};
use super::timeline::{Exchange, Passage, Timeline};
use super::{Cause, CauseKind};
use crate::history::Operation;
use crate::text::counted;
use crate::workload::element_of;

/// Maximum number of missing elements examined, which is enough to find the most frequent cause.
const MAX_ELEMENTS: usize = 64;

/// An acknowledged element that a final read lacks.
#[derive(Clone, Copy, Debug)]
struct Missing {
    element: u64,
    /// The operation that added it.
    operation: usize,
    read: usize,
}

/// Explains the final read that lacks the most elements.
pub(super) fn of_missing_elements(timeline: &Timeline<'_>) -> Vec<Cause> {
    let history = &timeline.run.history;
    let finals = (0..history.len()).filter(|index| history[*index].is_final);
    let missing = finals
        .map(|read| missing(timeline, read))
        .max_by_key(Vec::len)
        .unwrap_or_default();
    let Some(first) = missing.first() else {
        return Vec::new();
    };

    let mut found: BTreeMap<CauseKind, (usize, Cause)> = BTreeMap::new();
    let plain = sends_plain_elements(timeline, first.read);
    for one in missing.iter().take(MAX_ELEMENTS) {
        let cause = in_store(timeline, one).or_else(|| {
            if plain {
                among_peers(timeline, one)
            } else {
                None
            }
        });
        if let Some(cause) = cause {
            found.entry(cause.kind).or_insert((0, cause)).0 += 1;
        }
    }

    let best = found
        .into_values()
        .max_by_key(|(count, _)| *count)
        .map(|(_, cause)| cause);
    let cause = best.or_else(|| never_received(timeline, first.read, &missing));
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
fn missing(timeline: &Timeline<'_>, read: usize) -> Vec<Missing> {
    let history = &timeline.run.history;
    let Some(shown) = history[read].elements() else {
        return Vec::new();
    };
    let mut shown: Vec<u64> = shown.iter().filter_map(element_of).collect();
    shown.sort_unstable();

    let due = |op: &Operation| op.is_ok() && op.completed < history[read].invoked;
    let acknowledged = history.iter().enumerate().filter(|(_, op)| due(op));
    let acknowledged = acknowledged.filter_map(|(operation, op)| Some((operation, op.element()?)));
    acknowledged
        .filter(|(_, element)| shown.binary_search(element).is_err())
        .map(|(operation, element)| Missing {
            element,
            operation,
            read,
        })
        .collect()
}

/// Explains a missing element that a service stored, but later lost or left out of a stale answer.
fn in_store(timeline: &Timeline<'_>, missing: &Missing) -> Option<Cause> {
    let Missing { element, read, .. } = *missing;
    let node = timeline.run.history[read].node;
    let (_, replied) = timeline.operations[read].reply?;
    let has = |value: Option<&Value>| value.is_some_and(|value| mentions(value, element));
    let before =
        &timeline.exchanges[..timeline.exchanges.partition_point(|it| it.served < replied)];
    let found = |kind, lesson, sentence, exchange: &Exchange<'_>, message| Cause {
        kind,
        sentence,
        sure: true,
        lesson,
        operation: Some(read),
        message,
        evidence: exchange
            .messages()
            .chain(timeline.operations[read].reply.map(|(id, _)| id))
            .collect(),
        requests: Vec::new(),
    };

    let last = before.iter().rev().find(|it| it.node == node)?;
    if has(last.seen.latest.as_ref()) && !has(last.seen.held.as_ref()) {
        let sentence = format!(
            "{}, so n{node}'s read lacks element {element}",
            stale_read(last)?
        );
        return Some(found(
            CauseKind::StaleAnswer,
            "stale-reads",
            sentence,
            last,
            last.answer,
        ));
    }

    let overwritten = before
        .iter()
        .rev()
        .find(|it| has(it.seen.held.as_ref()) && it.put().is_some_and(|put| !has(Some(put))))?;
    let sentence = format!(
        "element {element} is lost: {} held it under key {}, and n{} overwrote it with a value that does not contain it",
        overwritten.service,
        key_of(overwritten)?,
        overwritten.node
    );
    Some(found(
        CauseKind::LostUpdate,
        "lost-update",
        sentence,
        overwritten,
        Some(overwritten.request_id),
    ))
}

/// Explains an element that no message, or only a lost one, carried to the reader.
fn among_peers(timeline: &Timeline<'_>, missing: &Missing) -> Option<Cause> {
    let Missing {
        element,
        operation,
        read,
    } = *missing;
    let reader = timeline.run.history[read].node;
    let source = timeline.run.history[operation].node;
    let accepted = timeline.operations[operation].received?;
    let (_, replied) = timeline.operations[read].reply?;

    let mut carriers: Vec<u64> = Vec::new();
    for (id, passage) in &timeline.passages {
        if matches!(
            (passage.from, passage.to),
            (Endpoint::Node(_), Endpoint::Node(_))
        ) && (accepted..replied).contains(&passage.sent)
            && timeline.run.bodies.mentions(*id, element)?
        {
            carriers.push(*id);
        }
    }

    let passage = |id: &u64| &timeline.passages[id];
    let to_reader = |id: &&u64| passage(id).to == Endpoint::Node(reader);
    let arrival = carriers
        .iter()
        .filter(to_reader)
        .find_map(|id| Some((*id, *passage(id).received.first()?)));
    let own = (source == reader).then_some((timeline.operations[operation].request, accepted));

    let (kind, lesson, sentence, message) = if let Some((id, known)) = own.or(arrival) {
        let crash = timeline
            .crash_after(reader, known)
            .filter(|crash| *crash < replied)?;
        let seconds = timeline.seconds(known, crash);
        let sentence = format!(
            "n{reader} had element {element}, was killed {seconds:.1} s later and lost it; no node sent it again"
        );
        (CauseKind::Forgotten, "amnesia", sentence, id)
    } else if let Some(id) = first_lost(timeline, &carriers, reader) {
        let &Passage { from, to, lost, .. } = passage(&id);
        let cause = lost?;
        let sentence = format!(
            "n{reader}'s final read lacks element {element}: the message that carried it from {from} to {to} was lost \
             ({}), and no retry arrived within the {:.1} s until the read",
            loss_reason(cause),
            timeline.seconds(passage(&id).sent, replied)
        );
        (CauseKind::MessageLost, "gossip", sentence, id)
    } else {
        let sentence = format!(
            "n{reader}'s final read lacks element {element}, which n{source} had acknowledged: no message with it was \
             sent to n{reader} within the {:.1} s until the read",
            timeline.seconds(accepted, replied)
        );
        (
            CauseKind::NeverSent,
            "gossip",
            sentence,
            timeline.operations[operation].request,
        )
    };

    let asked = timeline.operations[read];
    let evidence = [
        timeline.operations[operation].request,
        message,
        asked.request,
    ];
    let evidence = evidence
        .into_iter()
        .chain(carriers.into_iter().take(MAX_SENT));
    let evidence = evidence.chain(asked.reply.map(|(id, _)| id)).collect();
    Some(Cause {
        kind,
        sentence,
        sure: true,
        lesson,
        operation: Some(read),
        message: Some(message),
        evidence,
        requests: Vec::new(),
    })
}

/// The first lost message whose receiver never got the content from another one, preferably a message to the reader.
fn first_lost(timeline: &Timeline<'_>, carriers: &[u64], reader: u16) -> Option<u64> {
    let arrived = |to: Endpoint| {
        carriers
            .iter()
            .any(|id| timeline.passages[id].to == to && !timeline.passages[id].received.is_empty())
    };
    let lost = carriers
        .iter()
        .filter(|id| timeline.passages[id].lost.is_some() && !arrived(timeline.passages[id].to));
    lost.min_by_key(|id| (timeline.passages[id].to != Endpoint::Node(reader), **id))
        .copied()
}

/// True if each element that a read shows from other nodes appeared literally in a message. Only then does it mean
/// something that an element is in no message, because nodes may also send ranges or bit sets.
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
            .passages
            .iter()
            .filter(|(_, it)| it.to == Endpoint::Node(reader.node))
    };
    let named = |element| {
        to_reader().any(|(id, _)| timeline.run.bodies.mentions(*id, element) == Some(true))
    };
    foreign.into_iter().all(named)
}

/// Explains missing elements that cannot have reached the reader, or that were lost in a crash. Does not look at
/// message bodies.
fn never_received(timeline: &Timeline<'_>, read: usize, missing: &[Missing]) -> Option<Cause> {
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
    let died = missing
        .iter()
        .filter(|one| !shown_somewhere(one.element))
        .filter_map(|one| {
            let node = history[one.operation].node;
            let received = timeline.operations[one.operation].received?;
            timeline.crash_after(node, received)?;
            Some(Unreached {
                operation: one.operation,
                node,
                received,
            })
        });

    let is_missing =
        |change: &Unreached| missing.iter().any(|one| one.operation == change.operation);
    let mut changes: Vec<_> = died.collect();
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
        sure: changes.len() == missing.len(),
        ..cause
    })
}
