//! The incarnations of the nodes, and the time until which an indeterminate operation can take effect.
//!
//! Such an operation may have happened, or may still happen, but not forever. A node that has answered with an error no
//! longer works on the operation, and a node that died does not resume it. Only messages that the node had already sent
//! can still carry it out elsewhere. The operation can therefore take effect only until the error or the death, plus
//! the longest time that a message can be in transit.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use quipu_node::Time;
use quipu_sim::Fault;

use crate::history::{
    Action, Answer, CLIENT_TIMEOUT, HistoryEvent, LatencyDistribution, Operation, Options, Outcome,
    events, fault_window,
};

/// The times at which each node was dead, restarted or paused, and at which the network was partitioned.
pub(crate) struct Incarnations {
    /// For each node, the spans from its death to its restart.
    outages: BTreeMap<u16, Vec<Span>>,
    /// For each node, the spans from its pause to its resumption or death.
    pauses: BTreeMap<u16, Vec<Span>>,
    /// The times at which each node lost its memory: its kills and its restarts. If a node exited by itself, only its
    /// restart is known.
    starts: BTreeMap<u16, Vec<Time>>,
    /// The spans in which links between nodes, or to the services, were cut.
    partitions: Vec<Span>,
    /// The longest time that a message is in transit, not counting pauses of its receiver.
    max_transit: Duration,
    options: Options,
}

/// A time span. `to` is [`NEVER`] if it has no end.
#[derive(Clone, Copy, Debug)]
struct Span {
    from: Time,
    to: Time,
}

/// A time that is never reached.
const NEVER: Time = Time::from_nanos(u64::MAX);

impl Incarnations {
    /// Derives the incarnations of a run's nodes from its faults, which are in order of time.
    pub(crate) fn new(options: &Options, faults: &[(Time, Fault)]) -> Self {
        let mut incarnations = Self {
            outages: BTreeMap::new(),
            pauses: BTreeMap::new(),
            starts: BTreeMap::new(),
            partitions: partitions(faults),
            max_transit: max_transit(options, faults),
            options: options.clone(),
        };

        for (at, fault) in faults {
            match fault {
                Fault::Kill(nodes) => nodes.iter().for_each(|node| incarnations.kill(*node, *at)),
                Fault::Restart(nodes) => nodes
                    .iter()
                    .for_each(|node| incarnations.restart(*node, *at)),
                Fault::Pause(nodes) => nodes.iter().for_each(|node| incarnations.pause(*node, *at)),
                Fault::Resume(nodes) => nodes
                    .iter()
                    .for_each(|node| incarnations.resume(*node, *at)),
                Fault::Partition(_)
                | Fault::Heal
                | Fault::StorePartition(_)
                | Fault::StoreHeal
                | Fault::Slow
                | Fault::Fast => {}
            }
        }
        incarnations
    }

    /// The options of the run.
    pub(crate) const fn options(&self) -> &Options {
        &self.options
    }

    /// The last time at which an operation may have begun to take effect. It is [`NEVER`] if there is no such limit,
    /// and `None` if the operation cannot have taken effect.
    pub(crate) fn last_effect(&self, op: &Operation) -> Option<Time> {
        match &op.outcome {
            Outcome::Ok(_) => Some(op.completed),
            Outcome::Fail(_) => None,
            Outcome::Info(_) if was_answered(op) => Some(self.delivered_by(op.completed)),
            Outcome::Info(_) => {
                let outages = self.outages.get(&op.node).map_or(&[][..], Vec::as_slice);
                // A message to a dead node is lost, unless it is still in transit when the node restarts.
                let (begun, later) = split_at_time(outages, op.invoked);
                let dead = begun.last();
                if dead.is_some_and(|span| op.invoked + self.max_transit < span.to) {
                    return None;
                }

                Some(
                    later
                        .first()
                        .map_or(NEVER, |death| self.delivered_by(death.from)),
                )
            }
        }
    }

    /// True if the operation's node was neither dead nor paused at any time during the operation.
    pub(crate) fn is_up(&self, op: &Operation) -> bool {
        [&self.outages, &self.pauses]
            .into_iter()
            .filter_map(|spans| last_end(spans.get(&op.node)?, op.completed))
            .all(|end| end <= op.invoked)
    }

    /// The end of the last partition before `at`, `at` itself during a partition, or zero if there was none.
    pub(crate) fn connected_since(&self, at: Time) -> Time {
        last_end(&self.partitions, at).map_or(Time::ZERO, |end| end.min(at))
    }

    /// True if the node was neither killed nor restarted between the two times, and so kept its memory.
    pub(crate) fn is_same_incarnation(&self, node: u16, from: Time, to: Time) -> bool {
        let starts = self.starts.get(&node).map_or(&[][..], Vec::as_slice);
        let next = starts.get(starts.partition_point(|start| *start < from));
        next.is_none_or(|start| to < *start)
    }

    /// For each operation, the index of the last successful read of its node that ended before it began, in the same
    /// incarnation of the node.
    pub(crate) fn last_reads(&self, history: &[Operation]) -> Vec<Option<usize>> {
        let mut last: BTreeMap<u16, usize> = BTreeMap::new();
        let mut before = vec![None; history.len()];
        for HistoryEvent {
            operation,
            is_completion,
            ..
        } in events(history)
        {
            let op = &history[operation];
            if is_completion && op.is_ok() && op.action == Action::Read {
                last.insert(op.node, operation);
            } else if !is_completion {
                let is_remembered = |read: &usize| {
                    let read = &history[*read];
                    read.completed < op.invoked
                        && self.is_same_incarnation(op.node, read.invoked, op.completed)
                };
                before[operation] = last.get(&op.node).copied().filter(is_remembered);
            }
        }
        before
    }

    /// The time by which every message in transit at `sent` has arrived. Messages to a paused node wait for it.
    fn delivered_by(&self, sent: Time) -> Time {
        let mut arrived = sent + self.max_transit;
        loop {
            let ends = self
                .pauses
                .values()
                .filter_map(|pauses| last_end(pauses, arrived))
                .filter(|end| sent < *end);
            let Some(later) = ends.map(|end| end + self.max_transit).max() else {
                break;
            };
            if later <= arrived {
                break;
            }
            arrived = later;
        }
        arrived
    }

    fn kill(&mut self, node: u16, at: Time) {
        self.resume(node, at);
        let outages = self.outages.entry(node).or_default();
        if outages.last().is_none_or(|last| last.to < NEVER) {
            outages.push(Span {
                from: at,
                to: NEVER,
            });
            self.starts.entry(node).or_default().push(at);
        }
    }

    fn restart(&mut self, node: u16, at: Time) {
        if let Some(outage) = self
            .outages
            .get_mut(&node)
            .and_then(|outages| outages.last_mut())
        {
            outage.to = outage.to.min(at);
        }
        self.starts.entry(node).or_default().push(at);
    }

    fn pause(&mut self, node: u16, at: Time) {
        let pauses = self.pauses.entry(node).or_default();
        if pauses.last().is_none_or(|last| last.to < NEVER) {
            pauses.push(Span {
                from: at,
                to: NEVER,
            });
        }
    }

    fn resume(&mut self, node: u16, at: Time) {
        if let Some(pause) = self
            .pauses
            .get_mut(&node)
            .and_then(|pauses| pauses.last_mut())
        {
            pause.to = pause.to.min(at);
        }
    }
}

/// Splits disjoint, ascending spans into those that have begun by `at`, and the later ones.
fn split_at_time(spans: &[Span], at: Time) -> (&[Span], &[Span]) {
    spans.split_at(spans.partition_point(|span| span.from <= at))
}

/// The end of the last of such spans that has begun by `at`.
fn last_end(spans: &[Span], at: Time) -> Option<Time> {
    split_at_time(spans, at).0.last().map(|span| span.to)
}

/// The spans of the partitions among `faults`, without those that cut no link. Overlapping ones are merged.
fn partitions(faults: &[(Time, Fault)]) -> Vec<Span> {
    let windows = fault_window::effective_windows(faults, NEVER).into_iter();
    let windows = windows.filter(|window| window.kind.ends_with("partition"));
    let mut spans: Vec<_> = windows
        .map(|window| Span {
            from: Time::from_nanos(window.from),
            to: Time::from_nanos(window.to),
        })
        .collect();

    spans.sort_by_key(|span| span.from);
    spans.dedup_by(|next, kept| {
        let overlaps = next.from <= kept.to;
        if overlaps {
            kept.to = kept.to.max(next.to);
        }
        overlaps
    });
    spans
}

/// True if an answer came before the timeout, although not a successful one. A short wait alone does not prove that,
/// because the client of a recorded history may have a shorter timeout. An interrupted operation counts as answered:
/// the history ends with it, so nothing can observe a later effect.
fn was_answered(op: &Operation) -> bool {
    let waited = op.completed.since(op.invoked);
    let has_given_up = op.answer == Answer::Missing && !op.is_interrupted();
    !has_given_up && !waited.is_zero() && waited < CLIENT_TIMEOUT
}

/// Time that processes, pipes and the harness itself may add to the network's latency on a busy machine.
const PROCESSING: Duration = Duration::from_secs(1);

/// The longest time that a message is in transit with these options. An exponential latency has no bound, but 40 times
/// its mean was never reached.
fn max_transit(options: &Options, faults: &[(Time, Fault)]) -> Duration {
    let mean = Duration::from_millis(options.latency);
    let longest = match options.latency_dist {
        LatencyDistribution::Constant => mean,
        LatencyDistribution::Uniform => mean.saturating_mul(2),
        LatencyDistribution::Exponential => mean.saturating_mul(40),
    };

    let is_slow = faults.iter().any(|(_, fault)| *fault == Fault::Slow);
    let hops = Duration::from_secs_f64(options.hop / 1000.0).saturating_mul(4);
    longest
        .saturating_mul(if is_slow { 10 } else { 1 })
        .saturating_add(hops + PROCESSING)
}

/// The time spans in which operations may have begun to take effect, sorted by descending end. The start of each is
/// lowered to the earliest start so far, so that [`EffectSpans::earliest_invocation`] needs one binary search.
#[derive(Default)]
pub(crate) struct EffectSpans(Vec<Span>);

impl FromIterator<(Time, Time)> for EffectSpans {
    /// Collects one pair for each operation: its invocation, and the last time at which it may have begun to take
    /// effect.
    fn from_iter<I: IntoIterator<Item = (Time, Time)>>(spans: I) -> Self {
        let mut spans: Vec<Span> = spans
            .into_iter()
            .map(|(from, to)| Span { from, to })
            .collect();
        spans.sort_by_key(|span| Reverse(span.to));
        let mut earliest = NEVER;
        for span in &mut spans {
            earliest = earliest.min(span.from);
            span.from = earliest;
        }
        Self(spans)
    }
}

impl EffectSpans {
    /// The earliest invocation among the operations that may have taken effect at `made` or later, and so may have
    /// affected a contribution from that time. Takes logarithmic time.
    pub(crate) fn earliest_invocation(&self, made: Time) -> Option<Time> {
        let later = self.0.partition_point(|span| span.to >= made);
        later.checked_sub(1).map(|last| self.0[last].from)
    }
}
