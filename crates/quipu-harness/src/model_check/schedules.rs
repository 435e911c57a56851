//! Fixed schedules of counters and logs. Each reacts to the node's requests, so it needs no search.

use std::cell::Cell;
use std::time::Duration;

use quipu_node::KvRequest;

use super::cluster::{Answering, Cluster, Transit};
use super::counterexample::{Counterexample, Played, confirm};
use super::coverage::Coverage;
use super::ending::{Violation, Waits};
use super::footprint::Footprint;
use super::nodes::{Halt, Nodes};
use super::recording::Recording;
use super::spec::Spec;
use crate::check::reads::REPLICATION_LAG;
use crate::history::Action;

/// The number of swaps that the rival wins at most. A loop that gives up usually does so after 100 attempts or fewer.
const RIVAL_WINS: usize = 105;

/// The number of steps of the rival's add. One that needs more is waiting for the victim, as for a lock.
const MAX_RIVAL_STEPS: usize = 12;

/// The number of steps that the victim may take between two swaps.
const MAX_VICTIM_STEPS: usize = 200;

/// The number of an add's requests whose answers are slow, one in each execution.
const SLOW_REQUESTS: usize = 4;

/// The time that a slow answer takes. A client still waits by then.
const SLOW_ANSWER: Duration = Duration::from_secs(4);

pub(super) type Schedule<'a> = &'a dyn Fn(&mut Nodes<'_>, &mut Cluster) -> Result<(), Halt>;

/// Lets a rival win up to 105 swaps in a row.
pub(super) fn lose_swaps(
    nodes: &mut Nodes<'_>,
    spec: &Spec,
    coverage: &mut Coverage,
) -> Result<Option<Counterexample>, Halt> {
    let wins = Cell::new(0);
    let found = run(nodes, spec, coverage, &|nodes, cluster| {
        wins.set(rival_wins(nodes, cluster, second_node(spec))?);
        Ok(())
    })?;
    if found.is_none() {
        coverage.lost_swaps = wins.get();
    }
    Ok(found)
}

/// Begins five adds at once on an empty store. The ending serves their requests in turn.
pub(super) fn add_at_once(
    nodes: &mut Nodes<'_>,
    spec: &Spec,
    coverage: &mut Coverage,
) -> Result<Option<Counterexample>, Halt> {
    let other = second_node(spec);
    run(nodes, spec, coverage, &|nodes, cluster| {
        for (index, node) in [0, 0, 0, other, other].into_iter().enumerate() {
            cluster.invoke(nodes, node, &Action::Add(1 << index))?;
        }
        Ok(())
    })
}

/// Sends two messages to a log, polls and commits them, and lists the committed offset later, all at one node.
pub(super) fn list_commit(
    nodes: &mut Nodes<'_>,
    spec: &Spec,
    coverage: &mut Coverage,
) -> Result<Option<Counterexample>, Halt> {
    if !spec.is_log() {
        return Ok(None);
    }

    let send = |message| Action::Send { key: 0, message };
    let list = Action::Assign {
        keys: vec![0],
        crashed: false,
    };
    let poll = Action::PollAll([(0, 0)].into());
    let actions = [send(1), send(2), poll, Action::CommitOffsets, list];

    let found = confirm(nodes, &|nodes| {
        let cluster = play(
            nodes,
            spec,
            Some(Recording::default()),
            &|nodes, cluster| {
                actions.iter().try_for_each(|action| {
                    cluster.call(nodes, 0, action)?;
                    cluster.stay_quiet(nodes, 2 * REPLICATION_LAG)
                })
            },
        )?;
        Ok(Played::unsuspected(cluster))
    })?;
    coverage.schedules += usize::from(found.is_none());
    Ok(found)
}

/// Holds the answer to each request of a first and a second add for seconds. Returns an execution with a wrong sum.
pub(super) fn slow_store(
    nodes: &mut Nodes<'_>,
    spec: &Spec,
) -> Result<Option<Counterexample>, Halt> {
    let footprint = nodes.footprint().clone();
    nodes.on_fresh_nodes(|nodes| {
        let mut waits = Waits::default();
        for is_second in [false, true] {
            for skipped in 0..SLOW_REQUESTS {
                let schedule: Schedule<'_> = &|nodes, cluster| {
                    if is_second {
                        cluster.call(nodes, 0, &Action::Add(2))?;
                    }
                    add_slowly(nodes, cluster, &footprint, skipped)
                };
                let cluster = play(nodes, spec, None, schedule)?;
                let replay = |nodes: &mut Nodes<'_>| {
                    let cluster = play(nodes, spec, Some(Recording::default()), schedule)?;
                    Ok(Played::suspect(cluster, false))
                };
                if waits.judge(nodes, &cluster, false)? == Some(Violation::Wrong)
                    && let Some(found) = confirm(nodes, &replay)?
                {
                    return Ok(Some(found));
                }
            }
        }
        Ok(None)
    })
}

/// Runs a schedule on fresh nodes, if they are counters on a store.
pub(super) fn run(
    nodes: &mut Nodes<'_>,
    spec: &Spec,
    coverage: &mut Coverage,
    schedule: Schedule<'_>,
) -> Result<Option<Counterexample>, Halt> {
    if !spec.is_counter() || !spec.has_stores() {
        return Ok(None);
    }
    let found = confirm(nodes, &|nodes| {
        play(nodes, spec, Some(Recording::default()), schedule).map(Played::unsuspected)
    })?;
    coverage.schedules += usize::from(found.is_none());
    Ok(found)
}

/// Runs a schedule on a new cluster, up to its ending.
pub(super) fn play(
    nodes: &mut Nodes<'_>,
    spec: &Spec,
    recording: Option<Recording>,
    schedule: Schedule<'_>,
) -> Result<Cluster, Halt> {
    let mut cluster = Cluster::start(nodes, spec, recording)?;
    cluster.await_inits(nodes)?;
    cluster.stay_quiet(nodes, Duration::ZERO)?;
    schedule(nodes, &mut cluster)?;
    Ok(cluster)
}

/// The node n1, unless there is only n0.
fn second_node(spec: &Spec) -> u16 {
    spec.options.node_count.min(2) - 1
}

/// Adds at n0. The store answers `skipped` of its requests promptly, and the next one after [`SLOW_ANSWER`].
fn add_slowly(
    nodes: &mut Nodes<'_>,
    cluster: &mut Cluster,
    footprint: &Footprint,
    skipped: usize,
) -> Result<(), Halt> {
    let add = cluster.invoke(nodes, 0, &Action::Add(1))?;
    let matters = |request: &KvRequest| !footprint.commutes(request);
    for _ in 0..skipped {
        if let Some(request) = await_request(nodes, cluster, add, &matters)? {
            cluster.deliver(nodes, request, Answering::Promptly)?;
        }
    }
    let Some(request) = await_request(nodes, cluster, add, &matters)? else {
        return Ok(());
    };

    if let Some(recording) = &mut cluster.recording {
        let message = cluster.in_flight[request].describe();
        let seconds = SLOW_ANSWER.as_secs();
        let clause = format!("the answer to {message} takes {seconds} seconds");
        recording.faults.push(clause);
    }
    cluster.deliver(nodes, request, Answering::Late)?;
    let answer = cluster.in_flight.pop();
    cluster.stay_quiet(nodes, SLOW_ANSWER)?;
    cluster.in_flight.extend(answer);
    Ok(())
}

/// Holds each swap of an add at n0 until `rival` has completed an add of its own. Returns the number of such swaps.
fn rival_wins(nodes: &mut Nodes<'_>, cluster: &mut Cluster, rival: u16) -> Result<usize, Halt> {
    let victim = cluster.invoke(nodes, 0, &Action::Add(1))?;
    let is_swap = |request: &KvRequest| matches!(request, KvRequest::CompareAndSwap { .. });
    let mut wins = 0;

    while wins < RIVAL_WINS
        && let Some(swap) = await_request(nodes, cluster, victim, &is_swap)?
    {
        let held = cluster.in_flight.remove(swap);
        let add = add_beside(nodes, cluster, rival, 2)?;
        cluster.in_flight.insert(0, held);
        if cluster.calls[add].result().is_none() {
            break;
        }
        cluster.deliver(nodes, 0, Answering::Promptly)?;
        wins += 1;
    }

    if let Some(recording) = cluster.recording.as_mut().filter(|_| wins > 1) {
        let clause = format!("n{rival} adds before each of {wins} swaps of n0");
        recording.faults.push(clause);
    }
    Ok(wins)
}

/// Adds at a node while no time passes, so that a message that the caller holds is not late. Returns the index of the
/// call, which stays open if it needs that message or a timer.
pub(super) fn add_beside(
    nodes: &mut Nodes<'_>,
    cluster: &mut Cluster,
    node: u16,
    amount: i64,
) -> Result<usize, Halt> {
    let add = cluster.invoke(nodes, node, &Action::Add(amount))?;
    for _ in 0..MAX_RIVAL_STEPS {
        if cluster.calls[add].reply.is_none() && !cluster.in_flight.is_empty() {
            let next = cluster.in_flight.iter().position(|it| !it.is_background);
            cluster.deliver(nodes, next.unwrap_or(0), Answering::Promptly)?;
        }
    }
    Ok(add)
}

/// Runs until n0 has a `wanted` request in flight for an open call, and returns its index.
fn await_request(
    nodes: &mut Nodes<'_>,
    cluster: &mut Cluster,
    call: usize,
    wanted: &dyn Fn(&KvRequest) -> bool,
) -> Result<Option<usize>, Halt> {
    let is_wanted = |it: &Transit| matches!(it.rpc(), Some((0, _, request)) if wanted(request));
    for _ in 0..MAX_VICTIM_STEPS {
        if !cluster.calls[call].is_open(cluster.now) {
            break;
        }
        if let Some(index) = cluster.in_flight.iter().position(is_wanted) {
            return Ok(Some(index));
        }

        if !cluster.in_flight.is_empty() {
            cluster.deliver(nodes, 0, Answering::Promptly)?;
        } else if cluster
            .wake(nodes, cluster.now + Duration::from_secs(1))?
            .is_none()
        {
            break;
        }
    }
    Ok(None)
}
