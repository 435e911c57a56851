//! The requests of a short run, in a form that either clock can repeat.
//!
//! A [`Script`](super::Script) has the time of each request, which a busy machine cannot keep. A repetition has their
//! order instead: a request waits for those that had ended before it, and overlaps the others.

use std::collections::BTreeSet;
use std::time::Duration;

use quipu_sim::{Endpoint, TraceKind};

use super::{Action, CLIENT_TIMEOUT, Options, Run};

/// The latency in milliseconds if requests overlap. Their messages to a store then overlap too.
const OVERLAP_LATENCY: u64 = 20;

/// The plan of a run that repeats the requests of another. It ends at the first exit or missing answer.
#[derive(Clone, Debug)]
pub struct RepeatedRun {
    pub(crate) requests: Vec<RepeatedRequest>,
    /// The nodes that got a stale answer. `seq-kv` gives them their oldest states, and the others its newest one.
    pub(crate) lagging: BTreeSet<u16>,
    /// The time for which a client waits for a reply.
    pub timeout: Duration,
}

/// One request of a [`RepeatedRun`].
#[derive(Clone, Debug)]
pub(crate) struct RepeatedRequest {
    pub(crate) node: u16,
    pub(crate) action: Action,
    /// The indices of the requests that must end before it begins.
    pub(crate) after: Vec<usize>,
    /// The time between the end of that wait and the request.
    pub(crate) pause: Duration,
}

impl RepeatedRun {
    /// The requests of a traced run, without those that begin after the last failure. Pauses are cut to `max_pause`.
    pub fn of(run: &Run, max_pause: Duration) -> Self {
        let failed = run.history.iter().filter(|op| !op.is_ok());
        let end = failed.map(|op| op.completed).max().unwrap_or(run.ended);
        let history = &run.history[..run.history.partition_point(|op| op.invoked <= end)];

        let mut requests = Vec::new();
        let mut previous = run.began;
        for (index, op) in history.iter().enumerate() {
            let after: Vec<_> = (0..index)
                .filter(|earlier| history[*earlier].completed < op.invoked)
                .collect();
            let ends = after.iter().map(|earlier| history[*earlier].completed);
            let is_free_at = ends.fold(previous, Ord::max);

            requests.push(RepeatedRequest {
                node: op.node,
                action: op.action.clone(),
                after,
                pause: op.invoked.since(is_free_at).min(max_pause),
            });
            previous = op.invoked;
        }

        let lagging = run
            .trace
            .iter()
            .filter_map(|event| match (&event.kind, event.to) {
                (TraceKind::Observed(seen), Endpoint::Node(node)) if seen.held != seen.latest => {
                    Some(node)
                }
                _ => None,
            });
        Self {
            requests,
            lagging: lagging.collect(),
            timeout: CLIENT_TIMEOUT,
        }
    }

    /// The options of the repetition, from those of the original run. Each request finds a free worker at its node.
    pub fn options(&self, original: &Options) -> Options {
        let mut requests = self.requests.iter().enumerate();
        let has_overlap = requests.any(|(index, request)| request.after.len() < index);
        let count = u32::try_from(self.requests.len()).unwrap_or(u32::MAX);

        Options {
            concurrency: count.max(1).saturating_mul(original.node_count.into()),
            latency: if has_overlap { OVERLAP_LATENCY } else { 0 },
            ..original.clone()
        }
    }
}
