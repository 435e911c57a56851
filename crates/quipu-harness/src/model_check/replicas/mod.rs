//! Searches every order of updates and merges, for nodes that answer from memory and gossip.
//!
//! Such nodes have far more input sequences than states, so this search merges the sequences that look alike from the
//! outside: see `graph`. A *move* is an update, the arrival of a message that a node currently offers, or the loss of
//! all that it offers. The search is breadth first, so its counterexamples are the shortest.
//!
//! Each state must pass three checks:
//!
//! 1. The node that has just moved shows a value that the workload's checker accepts.
//! 2. If the nodes gossip from there on, they end with the right value.
//! 3. No earlier message changes that value.
//!
//! A node may have too many states for this, or hide some, such as the deltas that wait for an acknowledgement. The
//! remaining scenarios are then left to `interleavings`, which merges no states.

mod graph;
mod replay;

use std::collections::{BTreeMap, BTreeSet};

use quipu_node::{Reply, Time};

use super::cluster::Cluster;
use super::counterexample::{Counterexample, confirm};
use super::coverage::{Coverage, Level, Limit};
use super::ending::is_wrong;
use super::nodes::{Halt, Nodes};
use super::scenario::{self, Scenario};
use super::spec::{Limits, Spec};
use crate::history::{Action, Answer, Operation};
use crate::workload::rules;
use graph::{Graph, Input, ReplicaId, UpdateId};

/// The number of times that all nodes exchange their messages before they are read.
const MAX_SWEEPS: usize = 5;

/// The length of a chain of answers that follows a message at once, as in a push and a pull.
const MAX_ANSWERS: usize = 3;

/// The starts and the states that this search may use, as a share of all.
const SHARE_PERCENT: u64 = 30;

/// The number of failures that fresh nodes do not repeat, after which the merged states count as misleading.
const MAX_UNREPEATED: u64 = 3;

/// Starts the nodes of this search. Returns `None` if it does not suit them: they must tolerate any network, and answer
/// at once and without a store.
fn start<'a>(nodes: &mut Nodes<'_>, spec: &'a Spec) -> Result<Option<Graph<'a>>, Halt> {
    let faults = spec.faults;
    let has_any_network = faults.loss && faults.duplicates && faults.reordering;
    let needs_more = faults.kills || spec.current_reads || spec.is_log();
    if !has_any_network || needs_more || spec.options.node_count < 2 {
        return Ok(None);
    }

    let mut cluster = Cluster::start(nodes, spec, None)?;
    if !cluster.is_ready() {
        return Ok(None);
    }
    let update = &scenario::of_replicas(spec, Limits::QUICK)[0].operations[0].1;
    for node in cluster.nodes() {
        cluster.invoke(nodes, node, update)?;
    }

    let answers_at_once = !cluster.has_open_calls();
    cluster.wake(nodes, cluster.now + spec.convergence_timeout)?;
    if answers_at_once && cluster.in_flight.iter().all(|it| it.rpc().is_none()) {
        Graph::new(nodes, spec)
    } else {
        Ok(None)
    }
}

/// Searches the scenarios of replicas in order, and returns the first counterexample. If the search suits the nodes,
/// it replaces `remaining` with the scenarios that it could not finish.
pub(super) fn search(
    nodes: &mut Nodes<'_>,
    spec: &Spec,
    limits: Limits,
    remaining: &mut Vec<Scenario>,
    coverage: &mut Coverage,
) -> Result<Option<Counterexample>, Halt> {
    let share = |limit: u64| limit.saturating_mul(SHARE_PERCENT) / 100;
    nodes.limit_starts(share(limits.starts).max(limits.spare_starts));
    let result = start(nodes, spec).and_then(|graph| {
        let Some(graph) = graph else { return Ok(None) };
        *remaining = scenario::of_replicas(spec, limits);
        search_graph(
            nodes,
            graph,
            spec,
            share(limits.states),
            remaining,
            coverage,
        )
    });
    nodes.limit_starts(limits.starts);

    match result {
        Err(Halt::Limit(_)) => Ok(None),
        result => result,
    }
}

/// Searches the scenarios in `remaining`, and removes each one that passes.
fn search_graph(
    nodes: &mut Nodes<'_>,
    mut graph: Graph<'_>,
    spec: &Spec,
    mut states_left: u64,
    remaining: &mut Vec<Scenario>,
    coverage: &mut Coverage,
) -> Result<Option<Counterexample>, Halt> {
    let mut verdicts = BTreeMap::new();
    while let Some(scenario) = remaining.first() {
        let mut search = Search {
            spec,
            scenario,
            states: vec![State::initial(&graph)],
            known: BTreeMap::new(),
            graph: &mut graph,
            verdicts: &mut verdicts,
            max_states: states_left,
            unrepeated: 0,
        };
        let explored = search.explore(nodes);
        if matches!(
            explored,
            Ok(Some(_)) | Err(Halt::Unusable(_) | Halt::Interrupted)
        ) {
            return explored;
        }
        // The states before a limit are still worth settling.
        if let Some(counterexample) = search.settle_all(nodes)? {
            return Ok(Some(counterexample));
        }
        explored?;

        states_left = states_left.saturating_sub(search.states.len() as u64);
        coverage.complete(Level {
            scenario: scenario.describe(),
            operations: scenario.operations.len(),
            faults: None,
            delays: None,
            executions: search.count_executions(),
        });
        remaining.remove(0);
    }
    Ok(None)
}

/// An input of one node.
type Move = (u16, Input);

/// A state of all nodes.
struct State {
    replicas: Vec<ReplicaId>,
    /// The updates so far, in order.
    updates: Vec<UpdateId>,
    /// The state from which the search came, and its move.
    origin: Option<(usize, Move)>,
    /// The states that one move leads to.
    successors: Vec<usize>,
}

impl State {
    fn initial(graph: &Graph<'_>) -> Self {
        Self {
            replicas: graph.initial().to_vec(),
            updates: Vec::new(),
            origin: None,
            successors: Vec::new(),
        }
    }
}

/// Updates, followed by reads of these replicas. The flag is true if they are final reads.
type Question = (Vec<UpdateId>, Vec<ReplicaId>, bool);

/// The search of one scenario.
struct Search<'a, 'g> {
    spec: &'a Spec,
    scenario: &'a Scenario,
    graph: &'a mut Graph<'g>,
    /// The states in the order of their discovery.
    states: Vec<State>,
    /// The index of each state, by its replicas and its sorted updates.
    known: BTreeMap<(Vec<ReplicaId>, Vec<UpdateId>), usize>,
    /// True for each history that the checker has refused.
    verdicts: &'a mut BTreeMap<Question, bool>,
    max_states: u64,
    unrepeated: u64,
}

impl Search<'_, '_> {
    /// The number of moves in an execution: each update, and one merge for each and one more.
    const fn depth(&self) -> usize {
        2 * self.scenario.operations.len() + 1
    }

    /// Finds all states, and checks the reads in each.
    fn explore(&mut self, nodes: &mut Nodes<'_>) -> Result<Option<Counterexample>, Halt> {
        self.known
            .insert((self.states[0].replicas.clone(), Vec::new()), 0);
        let mut layer = 0..1;
        for _ in 0..self.depth() {
            let moves: Vec<_> = layer
                .clone()
                .flat_map(|index| self.moves(index).into_iter().map(move |step| (index, step)))
                .collect();
            let steps = moves.iter().map(|(index, (node, input))| {
                (
                    self.states[*index].replicas[usize::from(*node)],
                    input.clone(),
                )
            });
            self.graph.prefetch(nodes, steps.collect())?;

            for (index, step) in moves {
                if let Some(counterexample) = self.follow(nodes, index, step)? {
                    return Ok(Some(counterexample));
                }
            }
            layer = layer.end..self.states.len();
        }
        Ok(None)
    }

    fn moves(&self, index: usize) -> Vec<Move> {
        let mut moves = Vec::new();
        for (node, id) in (0..).zip(&self.states[index].replicas) {
            let replica = self.graph.replica(*id);
            // Removing from an empty node says nothing about merges.
            let is_pointless = |action: &Action| is_removal(action) && self.graph.is_empty(*id);
            let update = self.scenario.next(node, replica.updates);
            if let Some(action) = update.filter(|action| !is_pointless(action)) {
                moves.push((node, self.graph.update_input(action)));
            }

            let offers = replica.offers.iter();
            moves.extend(offers.map(|offer| (self.graph.receiver(*offer), Input::Message(*offer))));
            moves.push((node, Input::Loss));
        }
        moves
    }

    /// Makes a move from a state. Returns a counterexample if the node that has moved is wrong.
    fn follow(
        &mut self,
        nodes: &mut Nodes<'_>,
        index: usize,
        step: Move,
    ) -> Result<Option<Counterexample>, Halt> {
        let node = usize::from(step.0);
        let mut replicas = self.states[index].replicas.clone();
        let mut updates = self.states[index].updates.clone();
        let Some((next, update)) = self.graph.step(nodes, replicas[node], &step.1)? else {
            return self.confirm(nodes, index, &[step], None);
        };
        if next == replicas[node] {
            return Ok(None);
        }
        replicas[node] = next;
        updates.extend(update);

        let mut sorted = updates.clone();
        sorted.sort_unstable();
        let count = self.states.len();
        let successor = *self
            .known
            .entry((replicas.clone(), sorted))
            .or_insert(count);
        self.states[index].successors.push(successor);
        if successor < count {
            return Ok(None);
        }
        if count as u64 >= self.max_states {
            return Err(Halt::Limit(Limit::States(self.max_states)));
        }

        let is_wrong = self.is_wrong((updates.clone(), vec![next], false));
        let reader = step.0;
        self.states.push(State {
            replicas,
            updates,
            origin: Some((index, step)),
            successors: Vec::new(),
        });
        if is_wrong {
            return self.confirm(nodes, successor, &[], Some(reader));
        }
        Ok(None)
    }

    /// Lets the nodes converge from each state, the nearest first.
    fn settle_all(&mut self, nodes: &mut Nodes<'_>) -> Result<Option<Counterexample>, Halt> {
        let mut limit = None;
        for index in 0..self.states.len() {
            match self.settle(nodes, index) {
                Ok(None) => {}
                Ok(Some(moves)) => {
                    if let Some(counterexample) = self.confirm(nodes, index, &moves, None)? {
                        return Ok(Some(counterexample));
                    }
                }
                // Later states may need only known steps.
                Err(Halt::Limit(reached)) => limit = Some(reached),
                Err(halt) => return Err(halt),
            }
        }
        limit.map_or(Ok(None), |limit| Err(Halt::Limit(limit)))
    }

    /// Lets the nodes converge from a state. Returns the moves that this takes if they end wrong.
    fn settle(&mut self, nodes: &mut Nodes<'_>, index: usize) -> Result<Option<Vec<Move>>, Halt> {
        let mut replicas = self.states[index].replicas.clone();
        let mut moves = Vec::new();
        for _ in 0..MAX_SWEEPS {
            let before = replicas.clone();
            for sender in 0..replicas.len() {
                for offer in self.graph.replica(replicas[sender]).offers.clone() {
                    self.deliver(nodes, &mut replicas, offer, MAX_ANSWERS, &mut moves)?;
                }
            }
            if replicas == before {
                break;
            }
        }

        let is_wrong = self.is_wrong((self.states[index].updates.clone(), replicas.clone(), true))
            || self.has_harmful_message(nodes, index, &replicas)?;
        Ok(is_wrong.then_some(moves))
    }

    /// Delivers a message, and the chain of answers to it. Appends the moves that change a node to `moves`.
    fn deliver(
        &mut self,
        nodes: &mut Nodes<'_>,
        replicas: &mut [ReplicaId],
        message: graph::MessageId,
        answers: usize,
        moves: &mut Vec<Move>,
    ) -> Result<(), Halt> {
        let receiver = self.graph.receiver(message);
        let input = Input::Message(message);
        let before = replicas[usize::from(receiver)];
        let Some((next, _)) = self.graph.step(nodes, before, &input)? else {
            moves.push((receiver, input));
            return Ok(());
        };
        if next != before {
            replicas[usize::from(receiver)] = next;
            moves.push((receiver, input));
        }

        if let Some(answers) = answers.checked_sub(1) {
            for answer in self.graph.replica(next).answers.clone() {
                self.deliver(nodes, replicas, answer, answers, moves)?;
            }
        }
        Ok(())
    }

    /// True if a message that was offered on the way to a state changes the value of a node that has converged.
    fn has_harmful_message(
        &mut self,
        nodes: &mut Nodes<'_>,
        index: usize,
        converged: &[ReplicaId],
    ) -> Result<bool, Halt> {
        let earlier = self.ancestors(index).flat_map(|state| &state.replicas);
        let old: BTreeSet<_> = earlier
            .flat_map(|id| self.graph.replica(*id).offers.clone())
            .collect();

        for message in old {
            let before = converged[usize::from(self.graph.receiver(message))];
            let after = self.graph.step(nodes, before, &Input::Message(message))?;
            let shown = |id| &self.graph.replica(id).shown;
            if after.is_none_or(|(after, _)| shown(after) != shown(before)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Repeats the way to a state on fresh nodes, then `further` moves and a read of `reader`.
    fn confirm(
        &mut self,
        nodes: &mut Nodes<'_>,
        index: usize,
        further: &[Move],
        reader: Option<u16>,
    ) -> Result<Option<Counterexample>, Halt> {
        let origins = self
            .ancestors(index)
            .filter_map(|state| state.origin.as_ref());
        let mut moves: Vec<_> = origins.map(|(_, step)| step.clone()).collect();
        moves.reverse();
        moves.extend_from_slice(further);

        let confirmed = confirm(nodes, &|nodes| {
            replay::play(nodes, self.spec, self.graph, &moves, reader)
        })?;
        self.unrepeated += u64::from(confirmed.is_none());
        if confirmed.is_none() && self.unrepeated >= MAX_UNREPEATED {
            return Err(Halt::Limit(Limit::Unrepeatable));
        }
        Ok(confirmed)
    }

    /// A state, and those on the way to it, backwards.
    fn ancestors(&self, index: usize) -> impl Iterator<Item = &State> {
        std::iter::successors(Some(&self.states[index]), |state| {
            Some(&self.states[state.origin.as_ref()?.0])
        })
    }

    fn is_wrong(&mut self, question: Question) -> bool {
        let (spec, graph) = (self.spec, &*self.graph);
        *self
            .verdicts
            .entry(question)
            .or_insert_with_key(|(updates, readers, is_final)| {
                let mut history = Vec::new();
                for update in updates.iter().map(|id| graph.update(*id)) {
                    if let Some(view) = &update.view {
                        append(spec, &mut history, update.node, &Action::Read, view);
                    }
                    append(
                        spec,
                        &mut history,
                        update.node,
                        &update.action,
                        &update.reply,
                    );
                }
                for reader in readers.iter().map(|id| graph.replica(*id)) {
                    append(
                        spec,
                        &mut history,
                        reader.node,
                        &Action::Read,
                        &reader.value,
                    )
                    .is_final = *is_final;
                }
                is_wrong(spec, &history, &[])
            })
    }

    /// The number of sequences of moves up to the depth, in which each move changes a node.
    fn count_executions(&self) -> u64 {
        let mut paths = vec![0_u64; self.states.len()];
        paths[0] = 1;
        let mut total = 0_u64;
        for _ in 0..self.depth() {
            let mut longer = vec![0_u64; paths.len()];
            for (state, count) in self.states.iter().zip(paths) {
                for successor in &state.successors {
                    longer[*successor] = longer[*successor].saturating_add(count);
                    total = total.saturating_add(count);
                }
            }
            paths = longer;
        }
        total
    }
}

/// Appends an operation that begins after all earlier ones have ended, and returns it.
fn append<'h>(
    spec: &Spec,
    history: &'h mut Vec<Operation>,
    node: u16,
    action: &Action,
    reply: &Reply,
) -> &'h mut Operation {
    let index = u32::try_from(history.len()).unwrap_or(u32::MAX);
    let at = Time::from_millis(index.into());
    history.push_mut(Operation {
        worker: node.into(),
        process: index,
        node,
        action: action.clone(),
        is_final: false,
        invoked: at,
        completed: at,
        answer: Answer::of(reply),
        outcome: rules(spec.options.workload).outcome(action, reply),
    })
}

const fn is_removal(action: &Action) -> bool {
    matches!(
        action,
        Action::RemoveElement(_) | Action::RemoveItem(_) | Action::Checkout | Action::Delete { .. }
    )
}
