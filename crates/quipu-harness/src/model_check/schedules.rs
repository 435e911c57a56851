//! Fixed schedules of counters. Each reacts to the node's requests, so it needs no search.
//!
//! After its search, a counter on a store runs two schedules: five adds at once, and one in which a rival wins up to
//! 105 swaps in a row.

use std::cell::Cell;
use std::time::Duration;

use quipu_node::KvRequest;

use super::cluster::{Answering, Cluster, Transit};
use super::counterexample::{Counterexample, Played, confirm};
use super::coverage::Coverage;
use super::nodes::{Halt, Nodes};
use super::recording::Recording;
use super::spec::Spec;
use crate::history::Action;

/// The number of swaps that the rival wins at most. A loop that gives up usually does so after 100 attempts or fewer.
const RIVAL_WINS: usize = 105;

/// The number of steps of the rival's add. One that needs more is waiting for the victim, as for a lock.
const MAX_RIVAL_STEPS: usize = 12;

/// The number of steps that the victim may take between two swaps.
const MAX_VICTIM_STEPS: usize = 200;

/// The time within which most nodes gossip.
const GOSSIP_TIME: Duration = Duration::from_millis(1200);

type Schedule<'a> = &'a dyn Fn(&mut Nodes<'_>, &mut Cluster) -> Result<(), Halt>;

/// Runs the schedules on fresh nodes, and returns the first failure.
pub(super) fn run(
    nodes: &mut Nodes<'_>,
    spec: &Spec,
    coverage: &mut Coverage,
) -> Result<Option<Counterexample>, Halt> {
    if !spec.is_counter() {
        return Ok(None);
    }
    if !spec.has_stores() {
        // Gossip can use up a search's limits before any node has added twice.
        return match coverage.limit {
            Some(_) => confirm(nodes, &|nodes| play(nodes, spec, &add_twice)),
            None => Ok(None),
        };
    }
    let other = spec.options.node_count.min(2) - 1;
    let lost_swaps = Cell::new(0);

    let schedules: [Schedule<'_>; 2] = [
        &|nodes, cluster| {
            lost_swaps.set(rival_wins(nodes, cluster, other)?);
            Ok(())
        },
        &|nodes, cluster| race(nodes, cluster, &[0, 0, 0, other, other]),
    ];

    for schedule in schedules {
        if let Some(counterexample) = confirm(nodes, &|nodes| play(nodes, spec, schedule))? {
            return Ok(Some(counterexample));
        }
        coverage.schedules += 1;
    }
    coverage.lost_swaps = lost_swaps.get();
    Ok(None)
}

/// Runs a schedule on a new cluster, up to its ending.
fn play(nodes: &mut Nodes<'_>, spec: &Spec, schedule: Schedule<'_>) -> Result<Played, Halt> {
    let mut cluster = Cluster::start(nodes, spec, Some(Recording::default()))?;
    cluster.await_inits(nodes)?;
    schedule(nodes, &mut cluster)?;
    Ok(Played::unsuspected(cluster))
}

/// A node adds, gossips, and adds again. The ending then delivers the outdated gossip once more.
fn add_twice(nodes: &mut Nodes<'_>, cluster: &mut Cluster) -> Result<(), Halt> {
    cluster.call(nodes, 0, &Action::Add(1))?;
    cluster.stay_quiet(nodes, GOSSIP_TIME)?;
    cluster.call(nodes, 0, &Action::Add(2))?;
    Ok(())
}

/// Adds begin at once on an empty store, one for each of `receivers`. The ending serves their requests in turn.
fn race(nodes: &mut Nodes<'_>, cluster: &mut Cluster, receivers: &[u16]) -> Result<(), Halt> {
    for (index, node) in receivers.iter().enumerate() {
        cluster.invoke(nodes, *node, &Action::Add(1 << index))?;
    }
    Ok(())
}

/// Holds each swap of an add at n0 until `rival` has completed an add of its own. Returns the number of such swaps.
fn rival_wins(nodes: &mut Nodes<'_>, cluster: &mut Cluster, rival: u16) -> Result<usize, Halt> {
    let victim = cluster.invoke(nodes, 0, &Action::Add(1))?;
    let mut wins = 0;

    while wins < RIVAL_WINS
        && let Some(swap) = await_swap(nodes, cluster, victim)?
    {
        let held = cluster.in_flight.remove(swap);
        let add = cluster.invoke(nodes, rival, &Action::Add(2))?;
        for _ in 0..MAX_RIVAL_STEPS {
            if cluster.calls[add].reply.is_none() && !cluster.in_flight.is_empty() {
                cluster.deliver(nodes, 0, Answering::Promptly)?;
            }
        }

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

/// Runs until n0 has a swap in flight for an open call, and returns its index.
fn await_swap(
    nodes: &mut Nodes<'_>,
    cluster: &mut Cluster,
    call: usize,
) -> Result<Option<usize>, Halt> {
    let is_swap = |request: &KvRequest| matches!(request, KvRequest::CompareAndSwap { .. });
    for _ in 0..MAX_VICTIM_STEPS {
        if !cluster.calls[call].is_open(cluster.now) {
            break;
        }
        if let Some(swap) = first_request(cluster, 0, &is_swap) {
            return Ok(Some(swap));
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

/// The index of a node's first request in flight that is `wanted`.
fn first_request(
    cluster: &Cluster,
    node: u16,
    wanted: &dyn Fn(&KvRequest) -> bool,
) -> Option<usize> {
    let is_wanted = |transit: &Transit| matches!(transit.rpc(), Some((from, _, request)) if from == node && wanted(request));
    cluster.in_flight.iter().position(is_wanted)
}
