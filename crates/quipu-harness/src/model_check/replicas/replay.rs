//! Repeats the moves of the search in a cluster, where all nodes share one clock and every message is real.

use quipu_sim::{Endpoint, TraceKind};

use super::Move;
use super::graph::{Graph, Input, MAX_TIMERS, MessageId};
use crate::history::Action;
use crate::model_check::cluster::{Answering, Cluster, Transit};
use crate::model_check::counterexample::Played;
use crate::model_check::nodes::{Halt, Nodes};
use crate::model_check::recording::Recording;
use crate::model_check::spec::Spec;

/// Plays the moves, and then reads `reader`. The messages that no move has delivered are lost.
pub(super) fn play(
    nodes: &mut Nodes<'_>,
    spec: &Spec,
    graph: &Graph<'_>,
    moves: &[Move],
    reader: Option<u16>,
) -> Result<Played, Halt> {
    let mut cluster = Cluster::start(nodes, spec, Some(Recording::with_probes()))?;
    cluster.await_inits(nodes)?;
    for node in graph.nodes() {
        let sent = cluster
            .in_flight
            .iter()
            .filter(|it| it.from == Endpoint::Node(node));
        if !graph.reaches_all_peers(node, sent.map(Transit::to)) {
            await_round(nodes, &mut cluster, graph, node)?;
        }
    }

    for (node, input) in moves {
        if cluster.crash.is_some() {
            break;
        }
        match input {
            Input::Update(action) => {
                if graph.needs_view() {
                    cluster.invoke(nodes, *node, &Action::Read)?;
                }
                cluster.invoke(nodes, *node, graph.action(*action))?;
            }
            Input::Message(message) => deliver(nodes, &mut cluster, graph, *message)?,
            Input::Loss => lose_all(&mut cluster, |transit| {
                transit.from == Endpoint::Node(*node)
            }),
        }
        await_round(nodes, &mut cluster, graph, *node)?;
    }

    if let Some(node) = reader {
        cluster.invoke(nodes, node, &Action::Read)?;
    }
    lose_all(&mut cluster, |_| true);
    Ok(Played::suspect(cluster, false))
}

/// Delivers the newest message that looks like `wanted`, or else the newest one on the same link.
fn deliver(
    nodes: &mut Nodes<'_>,
    cluster: &mut Cluster,
    graph: &Graph<'_>,
    wanted: MessageId,
) -> Result<(), Halt> {
    let expected = graph.message(wanted);
    let is_wanted = |transit: &Transit| graph.find_message(&transit.packet) == Some(wanted);
    let is_on_link = |transit: &Transit| {
        (transit.packet.message.src, transit.to()) == (expected.src, expected.dest)
    };

    let mut old = cluster.old_messages.iter();
    if let Some(index) = cluster.in_flight.iter().rposition(is_wanted) {
        cluster.deliver(nodes, index, Answering::Promptly)
    } else if let Some((copy, _)) =
        old.rfind(|(transit, has_arrived)| *has_arrived && is_wanted(transit))
    {
        cluster.deliver_copy(nodes, &copy.clone(), TraceKind::Duplicated)
    } else if let Some(index) = cluster.in_flight.iter().rposition(is_on_link) {
        cluster.deliver(nodes, index, Answering::Promptly)
    } else {
        Ok(())
    }
}

/// Lets time pass until a node's timers have written to each peer.
fn await_round(
    nodes: &mut Nodes<'_>,
    cluster: &mut Cluster,
    graph: &Graph<'_>,
    node: u16,
) -> Result<(), Halt> {
    let earlier = cluster.in_flight.len();
    let until = cluster.now + cluster.spec().convergence_timeout;

    for _ in 0..MAX_TIMERS * cluster.nodes().len() {
        let new = cluster.in_flight[earlier..].iter();
        let receivers = new
            .filter(|it| it.from == Endpoint::Node(node))
            .map(Transit::to);
        if graph.reaches_all_peers(node, receivers) || cluster.wake(nodes, until)?.is_none() {
            break;
        }
    }
    Ok(())
}

fn lose_all(cluster: &mut Cluster, is_lost: impl Fn(&Transit) -> bool) {
    while let Some(index) = cluster.in_flight.iter().position(&is_lost) {
        cluster.lose(index);
    }
}
