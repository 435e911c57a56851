//! Fixed schedules for the work that a counter does on a timer, such as a poll, a flush or a repair.
//!
//! A search of interleavings reaches such work only with several faults, and its ending gives timers the newest state
//! and no rival. These schedules aim at it directly:
//!
//! ```text
//! stale polls        add 1, or two adds with a pause ── 16 stale answers for each node ── final reads
//! held write         add 1 ── a timer reads, maybe stale ── add 4 ── the timer's write arrives ── final reads
//! held answer        add 1 ── a timer reads ── add 4 ── the answer arrives ── add 8 ── final reads
//! ```

use std::cell::Cell;
use std::time::Duration;

use quipu_node::{KvRequest, Service};

use super::cluster::{Answering, Cluster, Transit};
use super::counterexample::{Counterexample, Played, confirm};
use super::coverage::Coverage;
use super::nodes::{Halt, Nodes};
use super::recording::Recording;
use super::schedules::{Schedule, add_beside, play, run};
use super::spec::Spec;
use super::timed::{self, LONG_WAIT};
use crate::check::CauseKind;
use crate::history::Action;

/// The number of stale answers in a row that a node must outlast.
///
/// Maelstrom's store gives a node that is behind its newest state at least every second time, once the node is close.
/// A counter that asks more often than this in the quiet time fails fewer than one test in a thousand.
const STALE_POLLS: u8 = 16;

/// The number of a timer's writes that are held, one in each execution.
const HELD_WRITES: usize = 3;

/// The number of answers to a timer's reads that are held, one in each execution.
const HELD_ANSWERS: usize = 6;

/// The most messages and timers in a wait for a request.
const MAX_STEPS: usize = 300;

/// Adds once, and keeps the other nodes behind for as long as bad luck can. Returns the execution if a stale answer
/// makes a final read wrong.
///
/// This is the usual failure of a flaky counter, and it takes one execution. With `is_warm`, all nodes have seen an earlier
/// add. An old state then has the counter's keys, so a swap that would create one does not bring its node up to date.
pub(super) fn stale_final_read(
    nodes: &mut Nodes<'_>,
    spec: &Spec,
    is_warm: bool,
    coverage: &mut Coverage,
) -> Result<Option<Counterexample>, Halt> {
    if !spec.has_stores() || !spec.may_lag() {
        return Ok(None);
    }

    let mut spec = spec.clone();
    spec.convergence_timeout = spec.quiet_time;
    let found = confirm(nodes, &|nodes| {
        let mut cluster = play(nodes, &spec, Some(Recording::default()), &|nodes, it| {
            it.call(nodes, 0, &Action::Add(1))?;
            if is_warm {
                it.stay_quiet(nodes, spec.quiet_time)?;
                for node in it.nodes() {
                    it.call(nodes, node, &Action::Read)?;
                }
                it.call(nodes, 0, &Action::Add(2))?;
            }
            Ok(())
        })?;
        cluster.stale_polls = cluster.nodes().map(|node| (node, STALE_POLLS)).collect();
        cluster.idle_nodes_lag = true;
        Ok(Played::suspect(cluster, false))
    })?;
    coverage.schedules += usize::from(found.is_none());

    // The search of interleavings judges any other failure, with a longer quiet time.
    Ok(found.filter(|found| {
        let mut causes = found.checked.causes.iter();
        causes.any(|cause| cause.kind == CauseKind::StaleAnswer)
    }))
}

/// Lets an add arrive between a timer's read and its write, for each of the first writes and at each node.
pub(super) fn add_during_writes(
    nodes: &mut Nodes<'_>,
    spec: &Spec,
    coverage: &mut Coverage,
) -> Result<Option<Counterexample>, Halt> {
    let footprint = nodes.footprint().clone();
    let is_write = |_, request: &KvRequest| !is_read(request) && !footprint.commutes(request);

    for (is_warm, is_stale) in [(false, false), (false, true), (true, false), (true, true)] {
        'writes: for skipped in 0..HELD_WRITES {
            let approach = Approach {
                is_wanted: &is_write,
                is_warm,
                is_stale,
                skipped,
            };
            for adder in 0..spec.options.node_count {
                let rest: Schedule<'_> = &|nodes, cluster| {
                    let write = cluster.in_flight.remove(0);
                    add_beside(nodes, cluster, adder, 4)?;
                    cluster.in_flight.insert(0, write);
                    Ok(())
                };
                match approach.run(nodes, spec, coverage, rest)? {
                    Tried::Failed(found) => return Ok(Some(*found)),
                    Tried::Passed => {}
                    Tried::NoSuchRequest => break 'writes,
                }
            }
        }
    }
    Ok(None)
}

/// Lets an add arrive between a timer's read and its answer. A node that caches the answer then forgets that add, which
/// shows after the next one.
pub(super) fn add_during_reads(
    nodes: &mut Nodes<'_>,
    spec: &Spec,
    coverage: &mut Coverage,
) -> Result<Option<Counterexample>, Halt> {
    let rest: Schedule<'_> = &|nodes, cluster| {
        cluster.deliver(nodes, 0, Answering::Late)?;
        let answer = cluster.in_flight.pop();
        add_beside(nodes, cluster, 0, 4)?;
        cluster.in_flight.extend(answer);
        cluster.stay_quiet(nodes, Duration::ZERO)?;
        cluster.call(nodes, 0, &Action::Add(8)).map(drop)
    };

    for skipped in 0..HELD_ANSWERS {
        let approach = Approach {
            is_wanted: &|node, request| node == 0 && is_read(request),
            is_warm: false,
            is_stale: false,
            skipped,
        };
        match approach.run(nodes, spec, coverage, rest)? {
            Tried::Failed(found) => return Ok(Some(*found)),
            Tried::Passed => {}
            Tried::NoSuchRequest => break,
        }
    }
    Ok(None)
}

/// The way to one request of a timer.
#[derive(Clone, Copy)]
struct Approach<'a> {
    /// True for the kind of request, given its node.
    is_wanted: &'a dyn Fn(u16, &KvRequest) -> bool,
    /// True if the timers have already dealt with one add, so that a stale answer is not the empty store.
    is_warm: bool,
    /// True if the timers get the oldest possible state.
    is_stale: bool,
    /// The number of wanted requests that arrive before it.
    skipped: usize,
}

/// The result of an [`Approach`].
enum Tried {
    Failed(Box<Counterexample>),
    Passed,
    NoSuchRequest,
}

impl Approach<'_> {
    /// Runs until the request is the next message, and then goes on with `rest`.
    fn run(
        self,
        nodes: &mut Nodes<'_>,
        spec: &Spec,
        coverage: &mut Coverage,
        rest: Schedule<'_>,
    ) -> Result<Tried, Halt> {
        let has_request = Cell::new(false);
        let schedule: Schedule<'_> = &|nodes, cluster| {
            self.add_first(nodes, cluster)?;
            has_request.set(self.await_request(nodes, cluster)?);
            if has_request.get() {
                rest(nodes, cluster)?;
            }
            Ok(())
        };

        Ok(match run(nodes, spec, coverage, schedule)? {
            Some(found) => {
                // With only one round of reads, its story is shorter.
                let shorter = confirm(nodes, &|nodes| {
                    let cluster = play(nodes, spec, Some(Recording::default()), schedule)?;
                    Ok(Played::suspect(cluster, false))
                })?;
                Tried::Failed(Box::new(shorter.unwrap_or(found)))
            }
            None if has_request.get() => Tried::Passed,
            None => Tried::NoSuchRequest,
        })
    }

    /// Gives the timers something to do.
    fn add_first(self, nodes: &mut Nodes<'_>, cluster: &mut Cluster) -> Result<(), Halt> {
        cluster.call(nodes, 0, &Action::Add(1))?;
        if self.is_warm {
            // Time passes until a timer has acted, and then everything arrives.
            timed::wait(nodes, cluster, LONG_WAIT)?;
            cluster.stay_quiet(nodes, Duration::ZERO)?;
            cluster.call(nodes, 0, &Action::Add(2))?;
        }
        Ok(())
    }

    /// Runs until the request is the next message. Returns false if there is none.
    fn await_request(self, nodes: &mut Nodes<'_>, cluster: &mut Cluster) -> Result<bool, Halt> {
        let until = cluster.now + LONG_WAIT;
        let mut skipped = 0;

        for _ in 0..MAX_STEPS {
            let Some(next) = cluster.in_flight.first() else {
                if cluster.crash.is_some() || cluster.wake(nodes, until)?.is_none() {
                    break;
                }
                cluster.fire_due_timers(nodes)?;
                continue;
            };

            if matches!(next.rpc(), Some((node, _, request)) if (self.is_wanted)(node, request)) {
                if skipped == self.skipped {
                    return Ok(true);
                }
                skipped += 1;
            }
            let answering = self.answering(cluster, next);
            cluster.deliver(nodes, 0, answering)?;
        }
        Ok(false)
    }

    fn answering(self, cluster: &Cluster, transit: &Transit) -> Answering {
        match transit.rpc().zip(cluster.stores.get(&Service::SeqKv)) {
            Some(((node, Service::SeqKv, KvRequest::Read { .. }), store)) if self.is_stale => {
                Answering::Stale(store.oldest_state(node))
            }
            _ => Answering::Promptly,
        }
    }
}

const fn is_read(request: &KvRequest) -> bool {
    matches!(request, KvRequest::Read { .. })
}
