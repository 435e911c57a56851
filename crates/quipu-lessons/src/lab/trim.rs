//! Removes messages from a story that carry no information.

use std::collections::{BTreeMap, BTreeSet};

use quipu_harness::check::Checked;
use quipu_harness::history::Run;
use quipu_sim::{Endpoint, TraceEvent, TraceKind};

/// The largest number of messages in a story that still includes repeated ones.
const MESSAGES_MAX: usize = 40;

/// Removes the messages between nodes that were sent before the first request. With `repeats`, also removes messages
/// that repeat the same node's last message to the same receiver, if that one arrived. Returns the number of removed
/// messages.
pub fn trim(run: &mut Run, repeats: bool) -> usize {
    remove(run, repeats, None)
}

/// Trims a run for a story: always the messages before the first request, and repeated ones if the run is long. The
/// message of the first cause stays.
pub fn shorten(run: &mut Run, checked: &Checked) {
    let keep = checked.causes.first().and_then(|cause| cause.message);
    remove(run, false, keep);
    if run.trace.len() > 2 * MESSAGES_MAX {
        remove(run, true, keep);
    }
}

fn remove(run: &mut Run, repeats: bool, keep: Option<u64>) -> usize {
    let first = run
        .history
        .first()
        .map_or(run.began, |operation| operation.invoked);
    let mut out: BTreeSet<u64> = BTreeSet::new();
    let mut told: BTreeMap<(Endpoint, Endpoint), String> = BTreeMap::new();
    for event in run.trace.iter().filter(|event| is_between_nodes(event)) {
        let way = (event.from, event.to);
        match event.kind {
            TraceKind::Sent => {
                let again = repeats && told.get(&way) == Some(&event.label);
                if (event.at < first || again) && keep != Some(event.id) {
                    out.insert(event.id);
                }
            }
            TraceKind::Received => {
                told.insert(way, event.label.clone());
            }
            // A node that was down may have forgotten everything.
            TraceKind::Crashed => told.clear(),
            _ => {}
        }
    }
    run.trace
        .retain(|event| !(is_between_nodes(event) && out.contains(&event.id)));
    out.len()
}

/// True for messages between nodes, and for events of a node itself.
fn is_between_nodes(event: &TraceEvent) -> bool {
    matches!(
        (event.from, event.to),
        (Endpoint::Node(_), Endpoint::Node(_))
    )
}
