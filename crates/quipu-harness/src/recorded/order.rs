//! The order of events.
//!
//! In Jepsen's histories, the order of the file counts, because clocks may be coarse or go back. Quipu's own histories
//! are sorted by one exact clock, and events at the same time are concurrent.

use std::collections::BTreeMap;

use quipu_node::Time;

use super::event::{Event, EventKind, of_clients};
use crate::text::counted;

/// Adjusts the times so that they strictly increase.
pub(super) fn follow_file(events: &mut [Event]) {
    let mut earliest = 0;
    for event in events {
        event.at = event.at.max(Time::from_nanos(earliest));
        earliest = event.at.as_nanos().saturating_add(1);
    }
}

/// A note if the times contradict the file about whether an operation ended before another one began.
pub(super) fn contradiction(events: &[Event]) -> Option<String> {
    let mut ended = Time::ZERO;
    let mut early = of_clients(events).filter(|event| {
        if event.kind == EventKind::Ok {
            ended = ended.max(event.at);
        }
        event.kind == EventKind::Invoke && event.at < ended
    });

    let line = early.next()?.line;
    let count = counted(1 + early.count(), "invocation");
    Some(format!(
        "the clock goes back at {count}, the first in line {line}; the order of the file counts, as in Jepsen"
    ))
}

/// True if Quipu may have sorted the events: by time, and with overlap between the operations that begin and end at
/// one instant.
pub(super) fn is_sorted_by_quipu(events: &[Event]) -> bool {
    let mut invocations = BTreeMap::new();
    // The time and index of the first completion among the latest operations that take no time.
    let mut instant = None;
    for (index, event) in of_clients(events).enumerate() {
        if event.kind == EventKind::Invoke {
            invocations.insert(event.process, (event.at, index));
        } else if let Some((began, invocation)) = invocations.remove(&event.process)
            && began == event.at
        {
            match instant {
                Some((at, completion)) if at == began && completion < invocation => return false,
                Some((at, _)) if at == began => {}
                _ => instant = Some((began, index)),
            }
        }
    }
    of_clients(events).is_sorted_by_key(|event| event.at)
}
