//! Searches every order in which messages arrive and requests begin, with a bounded number of faults.
//!
//! A *level* is one scenario with at most some faults. Levels with few operations and faults come first, so the first
//! counterexample needs each of its faults. Within a level, the search is depth first and visits each state once.
//!
//! Messages are fast: time passes only while none is in flight. A timer that fires earlier counts as a fault, and may
//! then delay a request to a store only briefly, so that no timeout is provoked that the task does not have.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use quipu_node::{Service, Time};
use quipu_sim::{Endpoint, TraceKind};

use super::cluster::{Answering, Cluster, Transit};
use super::counterexample::{Counterexample, Played, confirm};
use super::coverage::{Coverage, Level, Limit};
use super::ending::Waits;
use super::nodes::{Halt, HistoryId, Nodes, Packet};
use super::recording::Recording;
use super::scenario::{self, Scenario};
use super::spec::{Limits, Spec};
use super::store::Store;
use crate::history::Action;

/// The number of steps after which the ending takes over, as in a livelock.
const MAX_DEPTH: usize = 48;

/// The longest delay of a message that must not be reordered at will.
const SHORT_DELAY: Duration = Duration::from_millis(20);

/// The longest wait for a timer that has an effect, and the most timers that fire in it.
const LONG_WAIT: Duration = Duration::from_secs(12);
const MAX_TIMERS: usize = 64;

/// The number of equal requests of a node to an unchanged store that are interleaved. Further ones are polls, which
/// would make the search infinite.
const MAX_EQUAL_REQUESTS: usize = 2;

/// The starts that may go into finding a shorter counterexample than the first.
const SHORTENING_STARTS: u64 = 25;

/// Searches the levels in order, and returns the first counterexample.
pub(super) fn search(
    nodes: &mut Nodes<'_>,
    spec: &Spec,
    limits: Limits,
    coverage: &mut Coverage,
) -> Result<Option<Counterexample>, Halt> {
    let scenarios = scenario::of_interleavings(spec, limits);
    let mut levels: Vec<_> = scenarios
        .iter()
        .flat_map(|scenario| (0..=limits.faults).map(move |faults| (scenario, faults)))
        .collect();
    let depth = |(scenario, faults): &(&Scenario, u8)| scenario.depth() + usize::from(*faults);
    levels.retain(|level| depth(level) <= limits.depth);
    levels.sort_by_key(depth);

    let mut waits = Waits::default();
    let mut states = 0;
    let mut has_idle_timers = false;
    for (index, (scenario, faults)) in levels.into_iter().enumerate() {
        let mut level = Level {
            scenario: scenario.describe(),
            operations: scenario.0.len(),
            faults: Some(faults),
            executions: 0,
        };
        coverage.begin(&level);
        if index == 1 {
            has_idle_timers = sends_when_idle(nodes, spec, &scenarios[0])?;
        }

        let mut search = Search {
            rules: StepRules {
                spec,
                scenario,
                has_idle_timers,
            },
            max_faults: faults,
            max_states: limits.states,
            states: &mut states,
            placed_faults: &mut coverage.faults,
            waits: &mut waits,
            executions: BTreeMap::new(),
            path: Vec::new(),
            shortest: None,
        };
        let initial = State::new(Cluster::start(nodes, spec, None)?);
        let result = search.visit(nodes, &initial);
        if let Some(shortest) = search.shortest {
            return Ok(Some(shortest.counterexample));
        }
        level.executions = result?;
        coverage.complete(level);
    }
    Ok(None)
}

/// True if a node's timers send anything once an update is complete. Most programs only have timeouts, and firing those
/// would multiply the search for nothing.
fn sends_when_idle(nodes: &mut Nodes<'_>, spec: &Spec, scenario: &Scenario) -> Result<bool, Halt> {
    let mut cluster = Cluster::start(nodes, spec, None)?;
    cluster.await_inits(nodes)?;
    for (node, action) in &scenario.0 {
        cluster.call(nodes, *node, action)?;
    }
    wait(nodes, &mut cluster, LONG_WAIT)
}

/// Fires timers until one has an effect, and then those of the same moment. Returns false if none has.
fn wait(nodes: &mut Nodes<'_>, cluster: &mut Cluster, longest: Duration) -> Result<bool, Halt> {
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

    for _ in 0..MAX_TIMERS {
        if cluster.wake(nodes, until)?.is_none() {
            break;
        }
        if observe(cluster) != before {
            cluster.fire_due_timers(nodes)?;
            return Ok(true);
        }
    }
    Ok(false)
}

/// A choice of the search. Indices refer to the messages in flight.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    /// The next operation of this node begins.
    Invoke(u16),
    Deliver(usize, Answering),
    /// Time passes, because nothing else can happen.
    Wait,
    /// Time passes, although something else could happen first.
    Delay(Duration),
    Lose(usize),
    /// A store executes the request, and its answer is lost.
    LoseAnswer(usize),
    /// The message arrives, and stays in flight.
    Duplicate(usize),
    Kill(Vec<u16>),
}

impl Step {
    const fn is_fault(&self) -> bool {
        !matches!(
            self,
            Self::Invoke(_) | Self::Deliver(_, Answering::Promptly) | Self::Wait
        )
    }
}

/// A cluster, with what the search remembers about the way to it.
#[derive(Clone)]
struct State {
    cluster: Cluster,
    faults: u8,
    /// False after a fault that may keep a correct node from answering.
    needs_answers: bool,
    /// The requests that stores have answered since their last change, with their nodes.
    polls: Vec<(Endpoint, Rc<Packet>)>,
}

impl State {
    const fn new(cluster: Cluster) -> Self {
        Self {
            cluster,
            faults: 0,
            needs_answers: true,
            polls: Vec::new(),
        }
    }

    /// Takes a step. Returns false if it is a wait without an effect.
    fn take(
        &mut self,
        nodes: &mut Nodes<'_>,
        rules: &StepRules<'_>,
        step: &Step,
    ) -> Result<bool, Halt> {
        self.faults += u8::from(step.is_fault());
        self.describe_fault(step);
        let cluster = &mut self.cluster;

        match step {
            Step::Invoke(node) => {
                let action = rules.next_action(cluster, *node);
                cluster.invoke(nodes, *node, action.expect("the step is enabled"))?;
            }
            Step::Deliver(index, answering) => self.deliver(nodes, *index, *answering)?,
            Step::Wait => return wait(nodes, cluster, LONG_WAIT),
            Step::Delay(longest) => {
                self.needs_answers &= *longest == SHORT_DELAY || !cluster.has_open_calls();
                return wait(nodes, cluster, *longest);
            }
            Step::Lose(index) => {
                cluster.lose(*index);
                cluster.checkpoint();
            }
            Step::LoseAnswer(index) => {
                cluster.deliver(nodes, *index, Answering::Late)?;
                cluster.lose(cluster.in_flight.len() - 1);
            }
            Step::Duplicate(index) => {
                let copy = cluster.in_flight[*index].clone();
                cluster.deliver_copy(nodes, &copy, TraceKind::Duplicated)?;
            }
            Step::Kill(victims) => cluster.kill(victims),
        }
        self.needs_answers &= !matches!(step, Step::Lose(_) | Step::LoseAnswer(_) | Step::Kill(_));
        Ok(true)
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

    /// True if delivering this message is one more turn of a polling loop.
    fn is_poll(&self, transit: &Transit) -> bool {
        let is_equal = |(from, earlier): &&(Endpoint, Rc<Packet>)| {
            *from == transit.from && is_same_request(earlier, &transit.packet)
        };
        self.polls.iter().filter(is_equal).count() >= MAX_EQUAL_REQUESTS
    }

    /// Adds a fault to the recording, if there is one.
    fn describe_fault(&mut self, step: &Step) {
        let Cluster {
            in_flight,
            recording: Some(recording),
            ..
        } = &mut self.cluster
        else {
            return;
        };

        let message = |index: &usize| in_flight[*index].describe();
        recording.faults.push(match step {
            Step::Deliver(index, Answering::Stale(_)) => {
                format!("{} gets a stale answer", message(index))
            }
            Step::Deliver(index, Answering::Late) => {
                format!("the answer to {} is late", message(index))
            }
            Step::Delay(_) if !in_flight.is_empty() => format!("{} is late", message(&0)),
            Step::Lose(index) => format!("{} is lost", message(index)),
            Step::LoseAnswer(index) => format!("the answer to {} is lost", message(index)),
            Step::Duplicate(index) => format!("{} arrives twice", message(index)),
            Step::Kill(victims) => match victims[..] {
                [node] => format!("n{node} is killed"),
                _ => "all nodes are killed".into(),
            },
            Step::Invoke(_) | Step::Deliver(..) | Step::Wait | Step::Delay(_) => return,
        });
    }
}

fn is_same_request(one: &Packet, other: &Packet) -> bool {
    one.request.is_some() && one.request == other.request && one.message.dest == other.message.dest
}

/// The steps that are possible in the executions of one scenario.
#[derive(Clone, Copy)]
struct StepRules<'a> {
    spec: &'a Spec,
    scenario: &'a Scenario,
    has_idle_timers: bool,
}

impl<'a> StepRules<'a> {
    fn next_action(&self, cluster: &Cluster, node: u16) -> Option<&'a Action> {
        let begun = cluster.calls.iter().filter(|call| call.node == node);
        self.scenario.next(node, begun.count())
    }

    /// The steps without a fault. Deliveries come first, so the first execution runs one operation at a time.
    fn ordinary_steps(&self, state: &State) -> Vec<Step> {
        let cluster = &state.cluster;
        let deliveries =
            Self::deliverable(state).map(|(index, _)| Step::Deliver(index, Answering::Promptly));
        let mut steps: Vec<_> = deliveries.collect();

        let can_begin =
            |node: &u16| cluster.is_ready() && self.next_action(cluster, *node).is_some();
        steps.extend(cluster.nodes().filter(can_begin).map(Step::Invoke));
        if cluster.in_flight.is_empty() && (cluster.has_open_calls() || !cluster.is_ready()) {
            steps.push(Step::Wait);
        }
        steps
    }

    fn faults(&self, state: &State) -> Vec<Step> {
        let cluster = &state.cluster;
        let allowed = self.spec.faults;
        let mut steps = Vec::new();

        for (index, transit) in Self::deliverable(state) {
            if let Some((node, service, request)) = transit.rpc() {
                let store = cluster.stores.get(&service);
                if let Some(store) = store.filter(|_| service == Service::SeqKv) {
                    let older = store.stale_states(node, request).into_iter();
                    steps.extend(older.map(|old| Step::Deliver(index, Answering::Stale(old))));
                }
                // A late answer matters only to a node that has something else to do.
                if self.scenario.of_node(node).count() > 1 {
                    steps.push(Step::Deliver(index, Answering::Late));
                }
                if allowed.store_loss {
                    steps.extend([Step::Lose(index), Step::LoseAnswer(index)]);
                }
            } else if transit.is_between_nodes() {
                steps.extend(allowed.loss.then_some(Step::Lose(index)));
                steps.extend(allowed.duplicates.then_some(Step::Duplicate(index)));
            }
        }

        steps.extend(self.delay(cluster));
        if allowed.kills && cluster.faults.is_empty() && !cluster.calls.is_empty() {
            let has_call = |node: &u16| cluster.calls.iter().any(|call| call.node == *node);
            steps.extend(
                cluster
                    .nodes()
                    .filter(has_call)
                    .map(|node| Step::Kill(vec![node])),
            );
            // Only nodes that talk to each other can keep each other's memory.
            if !cluster.old_messages.is_empty() {
                steps.push(Step::Kill(cluster.nodes().collect()));
            }
        }
        steps
    }

    /// The step that lets timers fire before they must.
    fn delay(&self, cluster: &Cluster) -> Option<Step> {
        let may_be_late = |it: &Transit| it.is_between_nodes() && self.spec.faults.reordering;
        let is_forced = cluster.in_flight.is_empty() && cluster.has_open_calls();
        if !self.has_idle_timers || cluster.calls.is_empty() || is_forced {
            None
        } else if cluster.in_flight.iter().all(may_be_late) {
            Some(Step::Delay(LONG_WAIT))
        } else {
            Some(Step::Delay(SHORT_DELAY))
        }
    }

    /// The messages in flight that the search delivers. Of a node's equal requests, the first stands for all.
    fn deliverable(state: &State) -> impl Iterator<Item = (usize, &Transit)> {
        let all = &state.cluster.in_flight;
        all.iter().enumerate().filter(move |(index, transit)| {
            let is_twin = |earlier: &Transit| {
                earlier.from == transit.from && is_same_request(&earlier.packet, &transit.packet)
            };
            !state.is_poll(transit) && !all[..*index].iter().any(is_twin)
        })
    }
}

/// The search of one level.
struct Search<'a> {
    rules: StepRules<'a>,
    max_faults: u8,
    max_states: u64,
    /// The number of states in all levels so far.
    states: &'a mut u64,
    placed_faults: &'a mut u64,
    waits: &'a mut Waits,
    /// The number of executions that continue from each visited state.
    executions: BTreeMap<StateKey, u64>,
    /// The steps to the current state.
    path: Vec<Step>,
    shortest: Option<Shortest>,
}

/// The identity of a cluster, and the number of faults that led to it.
type StateKey = ((Time, Vec<Option<HistoryId>>, Vec<usize>), u8);

struct Shortest {
    counterexample: Counterexample,
    steps: usize,
    /// The number of starts at which the search for a shorter one ends.
    last_start: u64,
}

impl Search<'_> {
    /// Searches all executions that continue from a state, and returns their number.
    fn visit(&mut self, nodes: &mut Nodes<'_>, state: &State) -> Result<u64, Halt> {
        if let Some(shortest) = &self.shortest
            && (self.path.len() >= shortest.steps || nodes.effort().starts >= shortest.last_start)
        {
            return Ok(0);
        }
        let key = (state.cluster.identity(), state.faults);
        if let Some(executions) = self.executions.get(&key) {
            return Ok(*executions);
        }
        *self.states += 1;
        if *self.states > self.max_states {
            return Err(Halt::Limit(Limit::States(self.max_states)));
        }

        let can_continue = state.cluster.crash.is_none() && self.path.len() < MAX_DEPTH;
        let mut executions = None;
        if can_continue {
            executions = self.visit_steps(nodes, state, self.rules.ordinary_steps(state))?;
        }
        let mut executions = match executions {
            Some(executions) => executions,
            None => self.judge(nodes, state).map(|()| 1)?,
        };

        if can_continue && state.faults < self.max_faults {
            let faults = self.rules.faults(state);
            *self.placed_faults += faults.len() as u64;
            let with_faults = self.visit_steps(nodes, state, faults)?;
            executions = executions.saturating_add(with_faults.unwrap_or(0));
        }
        self.executions.insert(key, executions);
        Ok(executions)
    }

    /// Searches the executions that begin with one of `steps`. Returns their number, or `None` if no step has an effect.
    fn visit_steps(
        &mut self,
        nodes: &mut Nodes<'_>,
        state: &State,
        steps: Vec<Step>,
    ) -> Result<Option<u64>, Halt> {
        let mut executions = None;
        for step in steps {
            let mut next = state.clone();
            if next.take(nodes, &self.rules, &step)? {
                self.path.push(step);
                let count = self.visit(nodes, &next)?;
                self.path.pop();
                executions = Some(count.saturating_add(executions.unwrap_or(0)));
            }
        }
        Ok(executions)
    }

    /// Ends an execution, and keeps it if it is wrong on fresh nodes too.
    fn judge(&mut self, nodes: &mut Nodes<'_>, state: &State) -> Result<(), Halt> {
        if self
            .waits
            .judge(nodes, &state.cluster, state.needs_answers)?
            .is_none()
        {
            return Ok(());
        }

        let Some(counterexample) = confirm(nodes, &|nodes| self.replay(nodes))? else {
            return nodes.count_false_alarm();
        };
        let first = self.shortest.as_ref().map(|shortest| shortest.last_start);
        self.shortest = Some(Shortest {
            counterexample,
            steps: self.path.len(),
            last_start: first.unwrap_or(nodes.effort().starts + SHORTENING_STARTS),
        });
        Ok(())
    }

    /// Repeats the current path with a recording. Time passes there, so a step may have become impossible, and is skipped.
    fn replay(&self, nodes: &mut Nodes<'_>) -> Result<Played, Halt> {
        let cluster = Cluster::start(nodes, self.rules.spec, Some(Recording::default()))?;
        let mut state = State::new(cluster);
        for step in &self.path {
            let possible = [self.rules.ordinary_steps(&state), self.rules.faults(&state)];
            if possible.concat().contains(step) && state.cluster.crash.is_none() {
                state.take(nodes, &self.rules, step)?;
            }
        }
        Ok(Played::suspect(state.cluster, state.needs_answers))
    }
}
