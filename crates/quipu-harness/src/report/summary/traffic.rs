//! The line of a summary about nodes that never stop sending.
//!
//! Periodic gossip never stops either, and is correct. The thresholds separate it from messages that trigger each other,
//! and from retries without a delay.

use std::collections::BTreeSet;
use std::time::Duration;

use quipu_sim::{Endpoint, TraceEvent, TraceKind};

use crate::history::Run;
use crate::text::printable;

/// The examined time span. It ends at the first final read, or with the run if there is none.
const WINDOW: Duration = Duration::from_secs(1);

/// Traffic counts as endless if the messages in that span reach all three thresholds: in total, per link in use, and
/// per client request. A timer of 10 ms stays below the second one, even if each message is acknowledged.
const MIN_MESSAGES: usize = 1000;
const MIN_MESSAGES_PER_LINK: usize = 250;
const MIN_MESSAGES_PER_REQUEST: usize = 100;

/// Reports heavy traffic at the end of a run that the clients' requests do not explain.
pub(super) fn line(run: &Run) -> Option<String> {
    let end = run
        .history
        .iter()
        .find(|op| op.is_final)
        .map_or(run.ended, |op| op.invoked);
    let is_recent = |event: &&TraceEvent| {
        event.kind == TraceKind::Sent && event.at < end && end <= event.at + WINDOW
    };
    let recent = || run.trace.iter().filter(is_recent);
    let requests = recent().filter(|event| event.from.is_client()).count();
    let sent: Vec<_> = recent()
        .filter(|it| matches!(it.from, Endpoint::Node(_)) && !it.to.is_client())
        .collect();

    let links: BTreeSet<_> = sent.iter().map(|event| (event.from, event.to)).collect();
    let threshold = MIN_MESSAGES
        .max(MIN_MESSAGES_PER_LINK * links.len())
        .max(MIN_MESSAGES_PER_REQUEST * requests);
    if sent.len() < threshold {
        return None;
    }

    let last = sent.last()?;
    let last_request = run
        .history
        .iter()
        .rfind(|op| !op.is_final)
        .map_or(run.began, |op| op.invoked);
    Some(format!(
        "endless      nodes send messages without end: still {} per second, {:.1} s after the last request, e.g. {} to {}: \
         {}; {ADVICE}",
        sent.len(),
        end.since(last_request).as_secs_f64(),
        last.from,
        last.to,
        printable(&last.label, 100),
    ))
}

const ADVICE: &str = "forward only what is new, never answer a reply, and wait between retries";
