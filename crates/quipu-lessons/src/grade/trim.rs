//! Removes uninformative messages from the trace of a run, so that its story is short.

use std::collections::{BTreeMap, BTreeSet};

use quipu_harness::history::Run;
use quipu_sim::{Endpoint, TraceKind};

use super::steps::{Steps, is_between_nodes};

/// The maximum number of messages in a story that still includes repeated ones.
const MAX_MESSAGES: usize = 40;

/// Trims a run for a story. The message with the id `keep` stays.
///
/// If the nodes' values are known, a message between nodes stays only if it changes a value, or is the first that could
/// tell its receiver of a change. Otherwise the messages before the first request go, and in a long run repeated ones.
pub(crate) fn shorten(run: &mut Run, keep: Option<u64>, steps: &Steps) {
    if steps.has_values() {
        let mut kept = informative_messages(steps);
        kept.retain(|id| !is_only_delayed(run, *id));
        kept.extend(keep.and_then(|marked| message_before_request(steps, marked)));
        // Faults and crashes have the id 0.
        kept.extend(keep.into_iter().chain([0]));
        run.trace
            .retain(|event| !is_between_nodes(event) || kept.contains(&event.id));
        return;
    }

    remove(run, false, keep);
    // A message has two events: its sending, and its arrival or loss.
    if run.trace.len() > 2 * MAX_MESSAGES {
        remove(run, true, keep);
    }
}

/// The last message from a peer that a node received before a request, unless nothing had happened yet. It may have
/// damaged state that no read shows, such as the counter for new names.
fn message_before_request(steps: &Steps, request: u64) -> Option<u64> {
    let all = &steps.all;
    let step = all
        .iter()
        .find(|step| step.event.id == request && step.event.from.is_client());
    let mut earlier = std::iter::successors(step, |step| all.get(step.previous?));
    let last = earlier.find(|step| is_between_nodes(&step.event))?;
    (!last.after.past.is_empty()).then_some(last.event.id)
}

/// True if a message is lost, and the next one that arrives on its link says the same.
fn is_only_delayed(run: &Run, id: u64) -> bool {
    let mut events = run.trace.iter();
    let Some(lost) = events.find(|it| it.id == id && matches!(it.kind, TraceKind::Lost(_))) else {
        return false;
    };
    let next = events
        .find(|it| it.kind == TraceKind::Received && (it.from, it.to) == (lost.from, lost.to));
    let body = |id| run.bodies.evidence(id);
    next.is_some_and(|next| body(id).is_some() && body(next.id) == body(id))
}

fn informative_messages(steps: &Steps) -> BTreeSet<u64> {
    let delivered = steps.all.iter().filter(|step| {
        step.before.text() != step.after.text() || !steps.new_changes(step).is_empty()
    });

    let mut seen = BTreeSet::new();
    let lost = steps
        .losses
        .iter()
        .filter(|loss| seen.insert((loss.receiver, &loss.changes)));
    delivered
        .map(|step| step.event.id)
        .chain(lost.map(|loss| loss.message))
        .collect()
}

/// Removes the messages between nodes that were sent before the first request. With `remove_repeats`, also removes
/// a message with the same label as the last one that its receiver got from its sender, unless some node has crashed
/// since. The message with the id `keep` stays.
fn remove(run: &mut Run, remove_repeats: bool, keep: Option<u64>) {
    let first_request = run
        .history
        .first()
        .map_or(run.began, |operation| operation.invoked);
    let mut removed: BTreeSet<u64> = BTreeSet::new();
    let mut last_delivered: BTreeMap<(Endpoint, Endpoint), String> = BTreeMap::new();

    for event in run.trace.iter().filter(|event| is_between_nodes(event)) {
        let link = (event.from, event.to);
        match event.kind {
            TraceKind::Sent => {
                let is_repeat = remove_repeats && last_delivered.get(&link) == Some(&event.label);
                if (event.at < first_request || is_repeat) && keep != Some(event.id) {
                    removed.insert(event.id);
                }
            }
            TraceKind::Received => {
                last_delivered.insert(link, event.label.clone());
            }
            // A node that was down may have forgotten everything.
            TraceKind::Crashed => last_delivered.clear(),
            _ => {}
        }
    }

    run.trace
        .retain(|event| !(is_between_nodes(event) && removed.contains(&event.id)));
}
