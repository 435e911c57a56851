//! The steps of a counter's execution without any assumption about time.
//!
//! Any message may arrive next, any timer may fire, and a node may give up waiting for any answer. Each node has one
//! client, which waits for each reply. No step has a cost, so the search tries them all.
//!
//! Under [`Rule::Definition`], an answer is allowed if one order of all requests so far explains all answers so far. The
//! order may contain unanswered requests, including those that the node sends in response to this very answer, because
//! a store might predict its callers.
//!
//! Messages between nodes are never lost, because that has no other effect than delivering them last.

use quipu_node::{Service, Value};
use quipu_sim::Endpoint;

use super::cluster::{Answering, Cluster, Transit};
use super::definition::{Candidate, Order, Requests};
use super::explorer::Count;
use super::nodes::{Halt, Nodes};
use super::recording::Recording;
use super::scenario::Scenario;
use super::spec::{Bounds, Demands, Rule, Spec};
use super::store::{Served, Store};
use crate::cause::story;
use crate::history::Action;

/// The number of steps after which an execution is cut, as in a loop that never gives up.
const MAX_STEPS: usize = 200;

/// An event. Indices refer to the messages in flight.
#[derive(Clone, Debug)]
pub(super) enum Step {
    /// The node's client makes its next request.
    Invoke,
    /// A message arrives at the node.
    Receive(usize),
    /// A service executes the node's request on the state with this number.
    Execute(usize, usize),
    /// The node gets this answer to a request, by [`Rule::Definition`].
    Answer(usize, Candidate),
    /// The node gives up waiting for a request or its answer.
    GiveUp(usize),
    /// The node's first timer fires.
    Timer,
}

/// A step, with the node that it concerns.
pub(super) type Move = (u16, Step);

#[derive(Clone)]
pub(super) struct State {
    pub(super) cluster: Cluster,
    /// The requests to `seq-kv` under [`Rule::Definition`].
    pub(super) requests: Requests,
    /// The packets whose answers their nodes have given up. They may still be executed.
    abandoned: Vec<usize>,
    timers: u8,
    steps: usize,
    /// The node of the last step.
    active: u16,
    /// True if the last step has answered a client.
    has_new_reply: bool,
}

/// The steps that are possible in the executions of one scenario.
pub(super) struct StepRules<'a> {
    pub(super) demands: Demands,
    pub(super) bounds: Bounds,
    pub(super) scenario: &'a Scenario,
    /// True if the nodes may learn from the text of a refused swap which value it has found.
    pub(super) reads_error_texts: bool,
}

impl StepRules<'_> {
    /// The state after all nodes have got their `init`.
    pub(super) fn start(
        &self,
        nodes: &mut Nodes<'_>,
        recording: Option<Recording>,
    ) -> Result<State, Halt> {
        let spec = Spec::untimed(self.bounds.nodes, self.demands.property);
        let initial = self.demands.held.map(Value::from);
        let mut cluster = Cluster::start(nodes, &spec, recording)?;
        let store = Store::holding(initial.clone());
        cluster.stores.insert(Service::SeqKv, store);

        let mut state = State {
            cluster,
            requests: Requests::new(initial),
            abandoned: Vec::new(),
            timers: 0,
            steps: 0,
            active: 0,
            has_new_reply: false,
        };
        self.note_requests(&mut state);
        Ok(state)
    }

    /// The possible steps. Those of the last active node come first, because a story with few switches reads best.
    pub(super) fn moves(&self, state: &State) -> Vec<Move> {
        let cluster = &state.cluster;
        let mut moves = Vec::new();
        if state.is_too_long() || self.violation(state).is_some() {
            return moves;
        }

        for index in 0..cluster.in_flight.len() {
            self.add_message_moves(state, index, &mut moves);
        }
        for node in cluster.nodes() {
            if cluster.is_ready() && self.next_action(cluster, node).is_some() {
                moves.push((node, Step::Invoke));
            }
            if cluster.has_timer(node) && state.timers < self.bounds.timers {
                moves.push((node, Step::Timer));
            }
        }

        moves.sort_by_key(|(node, _)| *node != state.active);
        moves
    }

    /// Takes a step. With an `order`, the trace shows the state from which the definition's answer comes.
    pub(super) fn take(
        &self,
        nodes: &mut Nodes<'_>,
        state: &mut State,
        (node, step): &Move,
        order: Option<&Order<'_>>,
    ) -> Result<(), Halt> {
        let replies = |it: &Cluster| it.calls.iter().flat_map(|call| &call.reply).count();
        let replies_before = replies(&state.cluster);

        match step {
            Step::Invoke => {
                if let Some(action) = self.next_action(&state.cluster, *node) {
                    state.cluster.invoke(nodes, *node, action)?;
                }
            }
            Step::Receive(index) => state.cluster.deliver(nodes, *index, Answering::Promptly)?,
            Step::Execute(index, on) => self.execute(nodes, state, *node, *index, *on)?,
            Step::Answer(index, candidate) => {
                let (answer, held) = candidate.clone();
                let packet = state.cluster.in_flight[*index].packet.id;
                let served = Served {
                    answer,
                    held,
                    observation: order.and_then(|it| it.observation(packet, &state.requests)),
                };
                state.requests.answer(packet, candidate.clone());
                state.cluster.answer_with(nodes, *index, served)?;
            }
            Step::GiveUp(index) => {
                let transit = state.cluster.in_flight[*index].clone();
                if transit.rpc().is_none() || self.is_by_definition(&transit) {
                    state.cluster.in_flight.remove(*index);
                }
                state.abandoned.push(transit.packet.id);
                state.cluster.time_out(nodes, *node, &transit)?;
            }
            Step::Timer => {
                state.timers += 1;
                state.cluster.fire_timer(nodes, *node)?;
            }
        }

        state.steps += 1;
        state.active = *node;
        state.has_new_reply = replies(&state.cluster) > replies_before;
        self.note_requests(state);
        Ok(())
    }

    /// Describes the crash or the wrong reply in the last step, if there is one.
    pub(super) fn violation(&self, state: &State) -> Option<String> {
        match &state.cluster.crash {
            Some(crash) => Some(crash.sentence.to_string()),
            None if state.has_new_reply => self.demands.property.violation(&state.cluster.calls),
            None => None,
        }
    }

    /// Repeats a path with a recording, and describes each event in a sentence.
    pub(super) fn narrate(
        &self,
        nodes: &mut Nodes<'_>,
        path: &[Move],
        order: Option<&Order<'_>>,
    ) -> Result<Vec<String>, Halt> {
        let mut state = self.start(nodes, Some(Recording::default()))?;
        let mut story = Vec::new();
        for next in path {
            let (node, step) = next;
            let mut prefix = String::new();
            match step {
                Step::Timer => story.push(format!("a timer fires on n{node}")),
                Step::GiveUp(index) => {
                    let transit = &state.cluster.in_flight[*index];
                    story.push(match transit.rpc() {
                        Some((_, service, request)) => format!(
                            "n{node} asked {service}: {request}, and gives up waiting for the answer"
                        ),
                        None => format!("n{node} gives up waiting for {}", transit.describe()),
                    });
                }
                Step::Execute(index, _) if state.is_abandoned(&state.cluster.in_flight[*index]) => {
                    prefix = "an earlier request arrives late: ".into();
                }
                _ => {}
            }

            self.take(nodes, &mut state, next, order)?;
            if let Some(recording) = &mut state.cluster.recording {
                let events = std::mem::take(&mut recording.trace);
                for sentence in story::sentences(events.iter()) {
                    story.push(std::mem::take(&mut prefix) + &sentence.text);
                }
            }
        }
        Ok(story)
    }

    /// Adds the steps that concern one message in flight.
    fn add_message_moves(&self, state: &State, index: usize, moves: &mut Vec<Move>) {
        let all = &state.cluster.in_flight;
        let transit = &all[index];
        let is_copy = |earlier: &Transit| earlier.packet.message == transit.packet.message;

        let node = match (transit.rpc(), transit.to()) {
            (Some((node, _, request)), _) if self.is_by_definition(transit) => {
                let answers = state
                    .requests
                    .candidates(request, self.reads_error_texts)
                    .into_iter();
                moves.extend(answers.map(|answer| (node, Step::Answer(index, answer))));
                node
            }
            (Some((node, service, request)), _) => {
                let states = match state.cluster.stores.get(&service) {
                    Some(store) if service == Service::SeqKv => {
                        store.distinct_states(node, request, self.reads_error_texts)
                    }
                    store => vec![store.map_or(0, Store::newest)],
                };
                moves.extend(states.iter().map(|on| (node, Step::Execute(index, *on))));
                node
            }
            (None, Endpoint::Node(node)) if !all[..index].iter().any(is_copy) => {
                moves.push((node, Step::Receive(index)));
                node
            }
            (None, _) => return,
        };

        let is_awaited = !transit.is_between_nodes() && !state.is_abandoned(transit);
        if is_awaited && state.abandoned.len() < self.bounds.lose.into() {
            moves.push((node, Step::GiveUp(index)));
        }
    }

    /// Executes a request. If nothing else can happen to its node meanwhile, the answer arrives in the same step. That
    /// saves states, and a client that learns earlier of a reply only makes the property stricter.
    fn execute(
        &self,
        nodes: &mut Nodes<'_>,
        state: &mut State,
        node: u16,
        index: usize,
        on: usize,
    ) -> Result<(), Halt> {
        let cluster = &state.cluster;
        let is_abandoned = state.is_abandoned(&cluster.in_flight[index]);
        let may_reach_node = |it: &&Transit| {
            let is_own = [it.from, it.to()].contains(&Endpoint::Node(node));
            it.is_between_nodes() || (is_own && !state.is_abandoned(it))
        };
        let is_immediate = cluster.old_messages.is_empty()
            && cluster.in_flight.iter().filter(may_reach_node).count() == 1
            && !cluster.has_timer(node)
            && self.next_action(cluster, node).is_none();

        let cluster = &mut state.cluster;
        if is_immediate && !is_abandoned {
            return cluster.deliver(nodes, index, Answering::Stale(on));
        }
        let answer = cluster.execute(nodes, index, on);
        cluster.in_flight.extend(answer.filter(|_| !is_abandoned));
        Ok(())
    }

    /// The next operation of a node's client, unless that is waiting for a reply.
    fn next_action(&self, cluster: &Cluster, node: u16) -> Option<&Action> {
        let next = self.scenario.next(node, cluster.calls_at(node));
        next.filter(|_| !is_busy(cluster, node))
    }

    fn is_by_definition(&self, transit: &Transit) -> bool {
        self.demands.rule == Rule::Definition && transit.to() == Endpoint::Service(Service::SeqKv)
    }

    fn note_requests(&self, state: &mut State) {
        for transit in &state.cluster.in_flight {
            if self.is_by_definition(transit)
                && let Some((node, _, request)) = transit.rpc()
            {
                state.requests.send(node, transit.packet.id, request);
            }
        }
    }
}

impl State {
    /// Classifies the execution that ends in this state.
    pub(super) fn count(&self) -> Count {
        let cluster = &self.cluster;
        let is_waiting = |node: &u16| is_busy(cluster, *node) || !cluster.is_ready();
        let mut waiting = cluster.nodes().filter(is_waiting);
        let is_cut = self.is_too_long() || waiting.clone().any(|node| cluster.has_timer(node));
        Count {
            cut: is_cut.into(),
            unanswered: (!is_cut && waiting.next().is_some()).into(),
            ..Count::ONE
        }
    }

    const fn is_too_long(&self) -> bool {
        self.steps >= MAX_STEPS || self.requests.is_full()
    }

    fn is_abandoned(&self, transit: &Transit) -> bool {
        self.abandoned.contains(&transit.packet.id)
    }
}

/// True if the client of a node waits for a reply.
fn is_busy(cluster: &Cluster, node: u16) -> bool {
    let mut calls = cluster.calls.iter();
    calls.any(|call| call.node == node && call.reply.is_none())
}
