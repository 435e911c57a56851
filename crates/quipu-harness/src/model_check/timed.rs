//! The steps of an execution on a fast network, and what each one costs.
//!
//! In the *default order*, messages arrive as they were sent, and an operation begins once none is in flight. Any other
//! step is a *delay*: the messages that it overtakes wait until nothing else can happen. One delay is therefore enough
//! for a whole operation to fall between two steps of another, and enough delays give every order. Two operations that
//! begin together, and whose messages then alternate, also count as one delay.
//!
//! Time passes only while no message is in flight. A timer that fires earlier counts as a fault, and may then hold a
//! request to a store only briefly, so that no timeout is provoked that the task does not have.

use std::mem::discriminant;
use std::rc::Rc;
use std::time::Duration;

use quipu_node::{KvRequest, Service};
use quipu_sim::{Endpoint, TraceKind, key_of};

use super::cluster::{Answering, Cluster, Transit};
use super::counterexample::Played;
use super::explorer::Cost;
use super::footprint::Footprint;
use super::nodes::{Halt, Nodes, Packet};
use super::recording::Recording;
use super::scenario::Scenario;
use super::spec::Spec;
use super::store::Store;

/// The number of choices after which the ending takes over, as in a livelock.
const MAX_CHOICES: usize = 80;

/// The number of background messages that arrive before the next operation or timer. A loop that never sleeps would
/// otherwise keep the operations from beginning.
const MAX_BACKGROUND: usize = 30;

/// The longest delay of a message that must not be reordered at will.
const SHORT_WAIT: Duration = Duration::from_millis(20);

/// The longest wait for a timer that has an effect, and the most timers that fire in it once all nodes have started.
pub(super) const LONG_WAIT: Duration = Duration::from_secs(12);
const MAX_TIMERS: usize = 64;

/// The number of equal requests of a node to an unchanged store that are interleaved. Further ones are polls, which
/// would make the search infinite.
const MAX_EQUAL_REQUESTS: usize = 2;

/// A step, with the messages that it overtakes.
#[derive(Clone, Debug)]
pub(super) struct Choice {
    step: Step,
    /// Their indices among the messages in flight.
    overtaken: Vec<usize>,
    /// True if no other step was tried in its place.
    is_forced: bool,
}

#[derive(Clone, Debug)]
enum Step {
    /// The next operation of this node begins.
    Invoke(u16),
    /// The message in flight with this index meets its fate. A replay recognizes the message by the copy.
    Message(usize, Transit, Fate),
    /// Time passes until a timer has an effect.
    Wait,
    Kill(Vec<u16>),
    /// The execution ends, and idle nodes get stale answers in the final reads.
    EndLagging,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Arrives(Answering),
    Lost,
    /// A store executes the request, and its answer is lost.
    AnswerLost,
    /// The message arrives, and stays in flight.
    Duplicated,
}

const ARRIVES: Fate = Fate::Arrives(Answering::Promptly);

/// A cluster, with what the search remembers about the way to it.
#[derive(Clone)]
pub(super) struct State {
    pub(super) cluster: Cluster,
    /// False after a fault that may keep a correct node from answering.
    pub(super) needs_answers: bool,
    /// The requests that stores have answered since their last change, with their nodes.
    polls: Vec<(Endpoint, Rc<Packet>)>,
    /// The number of steps that were not forced.
    choices: usize,
    /// The number of background messages since the last operation or timer.
    background: usize,
}

impl State {
    pub(super) const fn new(cluster: Cluster) -> Self {
        Self {
            cluster,
            needs_answers: true,
            polls: Vec::new(),
            choices: 0,
            background: 0,
        }
    }

    /// Lets a message in flight meet its fate.
    fn settle(&mut self, nodes: &mut Nodes<'_>, index: usize, fate: Fate) -> Result<(), Halt> {
        let cluster = &mut self.cluster;
        let transit = cluster.in_flight[index].clone();
        self.background += usize::from(transit.is_background);
        self.needs_answers &= !matches!(fate, Fate::Lost | Fate::AnswerLost);
        if let Some(recording) = &mut cluster.recording {
            recording.faults.extend(fate.describe(&transit));
        }

        match fate {
            Fate::Arrives(answering) => self.deliver(nodes, index, answering)?,
            Fate::Lost => {
                cluster.lose(index);
                cluster.checkpoint();
            }
            Fate::AnswerLost => {
                cluster.deliver(nodes, index, Answering::Late)?;
                cluster.lose(cluster.in_flight.len() - 1);
            }
            Fate::Duplicated => cluster.deliver_copy(nodes, &transit, TraceKind::Duplicated)?,
        }
        Ok(())
    }

    fn deliver(
        &mut self,
        nodes: &mut Nodes<'_>,
        index: usize,
        answering: Answering,
    ) -> Result<(), Halt> {
        let transit = self.cluster.in_flight[index].clone();
        let Some((node, service, _)) = transit.rpc() else {
            return self.cluster.deliver(nodes, index, answering);
        };

        // Where reads must be current, asking again must not help a node that has fallen behind.
        let is_stale = matches!(answering, Answering::Stale(_));
        if is_stale && self.cluster.spec().current_reads {
            self.cluster.lagging.insert(node);
            self.needs_answers = false;
        }

        let changes = |it: &Cluster| it.stores.get(&service).map_or(0, Store::newest);
        let before = changes(&self.cluster);
        self.cluster.deliver(nodes, index, answering)?;
        if changes(&self.cluster) > before {
            self.polls.clear();
        } else if !is_stale {
            self.polls.push((transit.from, transit.packet));
        }
        Ok(())
    }

    /// Fires timers for as long as the messages in flight can wait. Returns false if none has an effect.
    fn wait(&mut self, nodes: &mut Nodes<'_>) -> Result<bool, Halt> {
        let cluster = &mut self.cluster;
        let may_be_late = |it: &Transit| it.is_between_nodes() && cluster.spec().faults.reordering;
        let is_long = cluster.in_flight.iter().all(may_be_late);

        self.background = 0;
        self.needs_answers &= !is_long || cluster.in_flight.is_empty() || !cluster.has_open_calls();
        wait(nodes, cluster, if is_long { LONG_WAIT } else { SHORT_WAIT })
    }

    /// True if delivering this message is one more turn of a polling loop.
    fn is_poll(&self, transit: &Transit) -> bool {
        let is_equal = |(from, earlier): &&(Endpoint, Rc<Packet>)| {
            *from == transit.from
                && earlier.message.dest == transit.to()
                && earlier.request == transit.packet.request
        };
        (transit.is_background && self.background >= MAX_BACKGROUND)
            || self.polls.iter().filter(is_equal).count() >= MAX_EQUAL_REQUESTS
    }

    /// The indices of the messages that may arrive next, in the order of their sending.
    fn deliverable(&self) -> Vec<usize> {
        let all = &self.cluster.in_flight;
        let mut indices: Vec<usize> = Vec::new();
        for (index, transit) in all.iter().enumerate() {
            let has_twin = indices.iter().any(|it| are_twins(&all[*it], transit));
            if !has_twin && !self.is_poll(transit) {
                indices.push(index);
            }
        }
        indices
    }

    /// The older states of `seq-kv` that can answer a message.
    fn stale_states(&self, transit: &Transit) -> Vec<usize> {
        match transit.rpc().zip(self.cluster.stores.get(&Service::SeqKv)) {
            Some(((node, Service::SeqKv, request), store)) => store.stale_states(node, request),
            _ => Vec::new(),
        }
    }

    /// The index of the message in flight that plays the role of `original` in a replay.
    fn find(&self, original: &Transit) -> Option<usize> {
        let all = &self.cluster.in_flight;
        let is_equal = |it: &Transit| it.packet.message == original.packet.message;
        let is_similar = |it: &Transit| {
            let [one, other] = [it, original].map(|it| {
                let key = it.packet.request.as_ref().and_then(key_of);
                (it.from, it.to(), it.packet.fields.get("type"), key)
            });
            one == other
        };
        let is_alike = |it: &Transit| is_similar(it) && it.is_delayed == original.is_delayed;

        (all.iter().position(is_equal))
            .or_else(|| all.iter().position(is_alike))
            .or_else(|| all.iter().position(is_similar))
    }
}

impl Fate {
    /// The fault as a clause, if it is one.
    fn describe(self, transit: &Transit) -> Option<String> {
        let message = transit.describe();
        Some(match self {
            Self::Arrives(Answering::Promptly) => return None,
            Self::Arrives(Answering::Stale(_)) => format!("{message} gets a stale answer"),
            Self::Arrives(Answering::Late) => format!("the answer to {message} is late"),
            Self::Lost => format!("{message} is lost"),
            Self::AnswerLost => format!("the answer to {message} is lost"),
            Self::Duplicated => format!("{message} arrives twice"),
        })
    }
}

/// True for two requests of one node that commute, because they are equal or only read. They keep their order.
fn are_twins(one: &Transit, other: &Transit) -> bool {
    let (Some(first), Some(second)) = (&one.packet.request, &other.packet.request) else {
        return false;
    };
    let role = |it: &Transit| (it.from, it.to(), it.is_delayed, it.is_background);
    role(one) == role(other)
        && discriminant(first) == discriminant(second)
        && (matches!(first, KvRequest::Read { .. }) || first == second)
}

/// Fires timers until one has an effect, and then those of the same moment. Returns false if none has.
pub(super) fn wait(
    nodes: &mut Nodes<'_>,
    cluster: &mut Cluster,
    longest: Duration,
) -> Result<bool, Halt> {
    let observe = |it: &Cluster| {
        let replies = it.calls.iter().filter(|call| call.reply.is_some()).count();
        (
            it.in_flight.len(),
            replies,
            it.is_ready(),
            it.crash.is_some(),
        )
    };
    let before = observe(cluster);
    let until = cluster.now + longest;

    let mut timers = 0;
    while timers < MAX_TIMERS && cluster.wake(nodes, until)?.is_some() {
        // A runtime such as the JVM sleeps hundreds of times as it starts. Giving up then would skip every operation.
        timers += usize::from(cluster.is_ready());
        if observe(cluster) != before {
            cluster.fire_due_timers(nodes)?;
            return Ok(true);
        }
    }
    Ok(false)
}

/// The steps that are possible in the executions of one scenario.
pub(super) struct StepRules<'a> {
    pub(super) spec: &'a Spec,
    pub(super) scenario: &'a Scenario,
    /// True if timers send something although no operation is open.
    pub(super) has_idle_timers: bool,
    pub(super) footprint: Footprint,
}

impl StepRules<'_> {
    /// The possible steps with their costs. That of the default order comes first.
    pub(super) fn choices(&self, state: &State) -> Vec<(Choice, Cost)> {
        let cluster = &state.cluster;
        if cluster.crash.is_some() || cluster.idle_nodes_lag || state.choices >= MAX_CHOICES {
            return Vec::new();
        }
        let deliverable = state.deliverable();
        let is_inert = |index: &&usize| self.is_inert(cluster, &cluster.in_flight[**index]);
        if let Some(index) = deliverable.iter().find(is_inert) {
            let choice = Choice {
                step: Step::Message(*index, cluster.in_flight[*index].clone(), ARRIVES),
                overtaken: Vec::new(),
                is_forced: true,
            };
            return vec![(choice, Cost::FREE)];
        }

        // The scenarios with one operation cover the races at start-up. In the others, those come one level later.
        let is_starting = cluster.calls.is_empty() && !deliverable.is_empty();
        let surcharge = u8::from(is_starting && self.scenario.operations.len() > 1);
        let mut choices = Vec::new();
        let mut offer = |step, overtaken: &[usize], faults: u8, mut delays: u8| {
            if faults + delays > 0 {
                delays += surcharge;
            }
            let choice = Choice {
                step,
                overtaken: overtaken.to_vec(),
                is_forced: false,
            };
            choices.push((choice, Cost { faults, delays }));
        };

        let ordinary = self.ordinary_steps(cluster, &deliverable);
        let has_just_begun = cluster
            .calls
            .last()
            .is_some_and(|it| it.invoked == cluster.stamp());
        let mut overtaken = Vec::new();
        for (position, step) in ordinary.iter().enumerate() {
            let delays = u8::from(position > 0);
            offer(step.clone(), &overtaken, 0, delays);
            if matches!(step, Step::Invoke(_)) && has_just_begun && !overtaken.is_empty() {
                offer(step.clone(), &[], 0, delays);
            }
            if let Step::Message(index, transit, _) = step {
                for fate in self.message_faults(state, transit) {
                    let step = Step::Message(*index, transit.clone(), fate);
                    offer(step, &overtaken, 1, delays);
                }
                let is_twin = |it: &usize| are_twins(transit, &cluster.in_flight[*it]);
                overtaken.push(*index);
                overtaken.extend((index + 1..cluster.in_flight.len()).filter(is_twin));
            }
        }

        for step in self.cluster_faults(cluster, &ordinary) {
            offer(step, &[], 1, 0);
        }
        choices
    }

    /// Takes a step. Returns false if it has no effect.
    pub(super) fn take(
        &self,
        nodes: &mut Nodes<'_>,
        state: &mut State,
        choice: &Choice,
    ) -> Result<bool, Halt> {
        state.choices += usize::from(!choice.is_forced);
        let cluster = &mut state.cluster;
        for index in &choice.overtaken {
            if let Some(transit) = cluster.in_flight.get_mut(*index) {
                transit.is_delayed = true;
            }
        }

        match &choice.step {
            Step::Invoke(node) => {
                let Some(action) = self.scenario.next(*node, cluster.calls_at(*node)) else {
                    return Ok(false);
                };
                state.background = 0;
                cluster.invoke(nodes, *node, action)?;
            }
            Step::Message(index, _, fate) => state.settle(nodes, *index, *fate)?,
            Step::Wait => {
                if let Some(recording) = &mut cluster.recording
                    && let Some(late) = cluster.in_flight.first()
                {
                    let clause = format!("{} is late", late.describe());
                    recording.faults.push(clause);
                }
                return state.wait(nodes);
            }
            Step::Kill(victims) => {
                if let Some(recording) = &mut cluster.recording {
                    recording.faults.push(match victims[..] {
                        [node] => format!("n{node} is killed"),
                        _ => "all nodes are killed".into(),
                    });
                }
                state.needs_answers = false;
                cluster.kill(victims);
            }
            Step::EndLagging => cluster.idle_nodes_lag = true,
        }
        Ok(true)
    }

    /// Repeats a path with a recording. All nodes share one clock there, so their timers may fire in another order.
    pub(super) fn replay(&self, nodes: &mut Nodes<'_>, path: &[Choice]) -> Result<Played, Halt> {
        let cluster = Cluster::start(nodes, self.spec, Some(Recording::default()))?;
        let mut state = State::new(cluster);
        for choice in path {
            if state.cluster.crash.is_some() {
                break;
            }
            if let Some(step) = self.adapt(nodes, &mut state, choice)? {
                let adapted = Choice {
                    step,
                    ..choice.clone()
                };
                self.take(nodes, &mut state, &adapted)?;
            }
        }
        Ok(Played::suspect(state.cluster, state.needs_answers))
    }

    /// Prepares a replay for a step of the search. Returns the step that corresponds to it, if one is possible.
    fn adapt(
        &self,
        nodes: &mut Nodes<'_>,
        state: &mut State,
        choice: &Choice,
    ) -> Result<Option<Step>, Halt> {
        let Step::Message(_, original, mut fate) = choice.step.clone() else {
            while let [(inert, _)] = &self.choices(state)[..]
                && inert.is_forced
            {
                self.take(nodes, state, inert)?;
            }
            if matches!(choice.step, Step::Invoke(_)) {
                state.cluster.await_inits(nodes)?;
            }
            return Ok(Some(choice.step.clone()));
        };

        if !choice.is_forced && original.is_background && state.find(&original).is_none() {
            state.wait(nodes)?;
        }
        let Some(index) = state.find(&original) else {
            return Ok(None);
        };
        let transit = state.cluster.in_flight[index].clone();

        if let Fate::Arrives(Answering::Stale(wanted)) = fate {
            let possible = state.stale_states(&transit).into_iter();
            let nearest = possible.min_by_key(|old| old.abs_diff(wanted));
            fate = Fate::Arrives(nearest.map_or(Answering::Promptly, Answering::Stale));
        }
        Ok(Some(Step::Message(index, transit, fate)))
    }

    /// True for background work whose timing does not matter: a request that commutes with all others, a poll of a
    /// node without operations, or a heartbeat that says nothing new. It arrives at once, and suffers no fault.
    fn is_inert(&self, cluster: &Cluster, transit: &Transit) -> bool {
        if !transit.is_background || transit.is_delayed {
            return false;
        }
        match transit.rpc() {
            Some((node, _, request @ KvRequest::Read { .. })) => {
                self.footprint.commutes(request) || self.scenario.next(node, 0).is_none()
            }
            // A fence that changes nothing can make a read stale.
            Some((_, _, request)) => !self.spec.current_reads && self.footprint.commutes(request),
            None => cluster.old_messages.iter().any(|(old, has_arrived)| {
                *has_arrived && old.packet.message == transit.packet.message
            }),
        }
    }

    /// The steps without a fault, by priority: new messages, operations, delayed messages, and timers.
    fn ordinary_steps(&self, cluster: &Cluster, deliverable: &[usize]) -> Vec<Step> {
        let arrivals = |is_delayed| {
            let messages = deliverable.iter().map(|it| (*it, &cluster.in_flight[*it]));
            messages
                .filter(move |(_, transit)| transit.is_delayed == is_delayed)
                .map(|(index, transit)| Step::Message(index, transit.clone(), ARRIVES))
        };
        let can_begin = |node: &u16| {
            cluster.is_ready() && self.scenario.next(*node, cluster.calls_at(*node)).is_some()
        };

        // The nodes take turns, so that another's update falls between the operations of each.
        let mut receivers: Vec<_> = cluster.nodes().filter(can_begin).collect();
        receivers.sort_by_key(|node| cluster.calls_at(*node));

        let mut steps: Vec<_> = arrivals(false).collect();
        steps.extend(receivers.into_iter().map(Step::Invoke));
        steps.extend(arrivals(true));
        if cluster.in_flight.is_empty() && (cluster.has_open_calls() || !cluster.is_ready()) {
            steps.push(Step::Wait);
        }
        steps
    }

    fn message_faults(&self, state: &State, transit: &Transit) -> Vec<Fate> {
        let allowed = self.spec.faults;
        let mut fates = Vec::new();

        if let Some((node, ..)) = transit.rpc() {
            let older = state.stale_states(transit).into_iter();
            fates.extend(older.map(|old| Fate::Arrives(Answering::Stale(old))));
            // A late answer matters only to a node that has something else to do.
            if self.scenario.of_node(node).count() + usize::from(transit.is_background) > 1 {
                fates.push(Fate::Arrives(Answering::Late));
            }
            if allowed.store_loss {
                fates.extend([Fate::Lost, Fate::AnswerLost]);
            }
        } else if transit.is_between_nodes() {
            fates.extend(allowed.loss.then_some(Fate::Lost));
            fates.extend(allowed.duplicates.then_some(Fate::Duplicated));
        }
        fates
    }

    /// The faults that concern no single message. `ordinary` are the steps without a fault.
    fn cluster_faults(&self, cluster: &Cluster, ordinary: &[Step]) -> Vec<Step> {
        let mut steps = Vec::new();
        if cluster.calls.is_empty() {
            return steps;
        }

        if self.has_idle_timers && !matches!(ordinary.last(), Some(Step::Wait)) {
            steps.push(Step::Wait);
        }
        if !cluster.faults.is_empty() {
            return steps;
        }

        if self.spec.faults.kills {
            let busy = cluster.nodes().filter(|node| cluster.calls_at(*node) > 0);
            steps.extend(busy.map(|node| Step::Kill(vec![node])));
            // Only nodes that talk to each other can keep each other's memory.
            if !cluster.old_messages.is_empty() {
                steps.push(Step::Kill(cluster.nodes().collect()));
            }
        }
        let has_asked = cluster.stores.contains_key(&Service::SeqKv);
        if self.spec.may_lag() && ordinary.is_empty() && has_asked {
            steps.push(Step::EndLagging);
        }
        steps
    }
}
