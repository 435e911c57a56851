//! Searches the orders of messages and requests, broad before deep.
//!
//! A *level* is one scenario with a number of faults and a number of delays, which `timed` defines. Every scenario first
//! runs in the default order, then with each single delay or fault, then with each pair, and so on. This is delay
//! bounding: most bugs need only one or two unusual choices, however much else a program does.
//!
//! The scenarios take turns of limited work. A level that needs many turns falls behind the deeper levels of other
//! scenarios, so no scenario can use up the limits of the search.

use std::collections::BTreeSet;
use std::time::Duration;

use super::cluster::Cluster;
use super::counterexample::{Counterexample, confirm};
use super::coverage::{Coverage, Level, Limit};
use super::ending::Waits;
use super::explorer::{Cost, Count, Explorer, Model, Visited};
use super::fingerprint::Fingerprint;
use super::nodes::{Effort, Halt, Nodes};
use super::scenario::Scenario;
use super::spec::{Limits, Spec};
use super::timed::{self, Choice, State, StepRules};

/// The starts, or as much other work, after which a turn ends with its current execution.
const TURN_STARTS: u64 = 20;
const TURN_STATES: u64 = 1000;

/// The number of turns after which a level ranks with the next deeper ones.
const TURNS_PER_DEPTH: usize = 4;

/// The number of failures that fresh nodes do not repeat, after which a scenario is given up. Each costs a quiet time.
const MAX_UNREPEATED: u64 = 3;

/// The states that deepening may visit for each start that it may make.
const STATES_PER_START: u64 = 40;

/// The part of a search to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    /// The levels of the shortest scenarios with at most one fault or delay.
    First,
    /// All levels with at most one fault or delay.
    Broad,
    /// All levels within [`Limits::depth`].
    Required,
    /// Further levels, up to [`Limits::spare_starts`].
    Deepening,
}

/// The search of some scenarios.
pub(super) struct Search<'a> {
    spec: &'a Spec,
    limits: Limits,
    scenarios: Vec<Progress>,
    waits: Waits,
    states: u64,
    /// `None` until a level with faults needs to know.
    has_idle_timers: Option<bool>,
}

/// The search of one scenario.
struct Progress {
    scenario: Scenario,
    /// The budget of the current level. `None` once the scenario is finished or given up.
    budget: Option<Cost>,
    /// The number of turns that the current level has had.
    turns: usize,
    /// The greatest total cost of an execution so far.
    deepest: usize,
    visited: Visited,
    /// The last states of the executions that have passed.
    passed: BTreeSet<Fingerprint>,
    unrepeated: u64,
}

impl Progress {
    fn stage(&self, budget: Cost, limits: Limits) -> Stage {
        if self.scenario.depth + budget.total().max(1) > limits.depth {
            Stage::Deepening
        } else if budget.total() > 1 || self.turns >= TURNS_PER_DEPTH {
            Stage::Required
        } else if self.scenario.is_short() {
            Stage::First
        } else {
            Stage::Broad
        }
    }

    /// Moves on to the next level. Of two with the same total cost, the one with fewer faults comes first.
    fn advance(&mut self, done: Cost, count: Count, limits: Limits) {
        self.turns = 0;
        if count.executions > 0 {
            self.deepest = done.total();
        }

        self.budget = if done.delays > 0 && done.faults < limits.faults {
            Some(Cost {
                faults: done.faults + 1,
                delays: done.delays - 1,
            })
        } else {
            // A race at start-up costs two, so one empty depth does not show that all deeper ones are empty.
            let has_more = done.total() < self.deepest + 2;
            let delays = u8::try_from(done.total() + 1).ok().filter(|_| has_more);
            delays.map(|delays| Cost { faults: 0, delays })
        };
    }

    fn level(&self, budget: Cost, count: Count) -> Level {
        Level {
            scenario: self.scenario.describe(),
            operations: self.scenario.operations.len(),
            faults: Some(budget.faults),
            delays: Some(budget.delays),
            executions: u64::try_from(count.executions).unwrap_or(u64::MAX),
        }
    }
}

impl<'a> Search<'a> {
    pub(super) fn new(spec: &'a Spec, limits: Limits, scenarios: Vec<Scenario>) -> Self {
        let begin = |scenario| Progress {
            scenario,
            budget: Some(Cost::FREE),
            turns: 0,
            deepest: 0,
            visited: Visited::new(),
            passed: BTreeSet::new(),
            unrepeated: 0,
        };
        Self {
            spec,
            limits,
            scenarios: scenarios.into_iter().map(begin).collect(),
            waits: Waits::default(),
            states: 0,
            has_idle_timers: None,
        }
    }

    /// Searches the levels up to the end of a stage, and returns the first counterexample.
    pub(super) fn run(
        &mut self,
        nodes: &mut Nodes<'_>,
        last: Stage,
        coverage: &mut Coverage,
    ) -> Result<Option<Counterexample>, Halt> {
        while let Some((stage, index, budget)) = self.next_turn() {
            let work = nodes.effort().work().max(self.states / STATES_PER_START);
            if stage > last || (stage == Stage::Deepening && work >= self.limits.spare_starts) {
                break;
            }

            let result = self.take_turn(nodes, index, budget);
            let progress = &mut self.scenarios[index];
            match result {
                Ok(Err(counterexample)) => return Ok(Some(*counterexample)),
                Ok(Ok(count)) => {
                    if count.executions > 0 {
                        coverage.complete(progress.level(budget, count));
                    }
                    progress.advance(budget, count, self.limits);
                }
                Err(Halt::Paused) => progress.turns += 1,
                Err(Halt::Limit(limit)) => {
                    progress.budget = None;
                    if stage != Stage::Deepening {
                        coverage.give_up(limit, &progress.level(budget, Count::default()));
                    }
                }
                Err(halt) => return Err(halt),
            }
        }
        Ok(None)
    }

    /// The stage, the scenario and the budget of the most urgent level.
    fn next_turn(&self) -> Option<(Stage, usize, Cost)> {
        let open = self.scenarios.iter().enumerate();
        open.filter_map(|(index, progress)| {
            let budget = progress.budget?;
            let stage = progress.stage(budget, self.limits);
            let may_deepen = self.limits.deepens_all || progress.scenario.is_short();
            (stage < Stage::Deepening || may_deepen).then_some((stage, index, budget))
        })
        .min_by_key(|(stage, index, budget)| {
            let Progress {
                scenario, turns, ..
            } = &self.scenarios[*index];
            let rank = (scenario.depth + budget.total()) * TURNS_PER_DEPTH + turns;
            (*stage, rank, scenario.depth, budget.faults)
        })
    }

    /// Continues the search of a level. Returns its executions once it is complete.
    fn take_turn(
        &mut self,
        nodes: &mut Nodes<'_>,
        index: usize,
        budget: Cost,
    ) -> Result<Result<Count, Box<Counterexample>>, Halt> {
        nodes.begin_turn();
        if budget.faults > 0 && self.has_idle_timers.is_none() {
            self.has_idle_timers = Some(self.sends_when_idle(nodes)?);
        }

        let progress = &mut self.scenarios[index];
        let mut turn = Turn {
            rules: StepRules {
                spec: self.spec,
                scenario: &progress.scenario,
                has_idle_timers: self.has_idle_timers == Some(true),
                footprint: nodes.footprint().clone(),
            },
            began: (nodes.effort(), self.states),
            is_over: false,
            max_states: self.limits.states,
            states: &mut self.states,
            waits: &mut self.waits,
            passed: &mut progress.passed,
            unrepeated: &mut progress.unrepeated,
        };

        let initial = State::new(Cluster::start(nodes, self.spec, None)?);
        let mut explorer = Explorer::new(&mut turn, &mut progress.visited);
        let count = explorer.visit(nodes, &initial, budget);
        match explorer.failure {
            Some(counterexample) => Ok(Err(counterexample)),
            None => count.map(Ok),
        }
    }

    /// True if a node's timers send anything once an update is complete. Most programs only have timeouts, and firing
    /// those would multiply the search for nothing.
    fn sends_when_idle(&self, nodes: &mut Nodes<'_>) -> Result<bool, Halt> {
        let mut cluster = Cluster::start(nodes, self.spec, None)?;
        cluster.await_inits(nodes)?;
        let mut updates = self.scenarios.iter().flat_map(|it| it.scenario.updates());
        if let Some((node, action)) = updates.next() {
            cluster.call(nodes, *node, action)?;
        }
        cluster.stay_quiet(nodes, Duration::ZERO)?;
        timed::wait(nodes, &mut cluster, timed::LONG_WAIT)
    }
}

/// One turn of a scenario.
struct Turn<'a> {
    rules: StepRules<'a>,
    /// The effort and the number of states before it.
    began: (Effort, u64),
    is_over: bool,
    max_states: u64,
    /// The number of states in all turns so far.
    states: &'a mut u64,
    waits: &'a mut Waits,
    passed: &'a mut BTreeSet<Fingerprint>,
    unrepeated: &'a mut u64,
}

impl Model for Turn<'_> {
    type State = State;
    type Step = Choice;
    type Failure = Box<Counterexample>;

    fn fingerprint(&self, state: &State) -> Fingerprint {
        // The default order depends on the order of sending, and on the messages that are delayed.
        let mut key = state.cluster.fingerprint();
        for transit in &state.cluster.in_flight {
            key.extend([transit.packet.id, transit.is_delayed.into()]);
        }
        key
    }

    fn steps(&self, state: &State) -> Vec<(Choice, Cost)> {
        self.rules.choices(state)
    }

    fn take(
        &mut self,
        nodes: &mut Nodes<'_>,
        state: &mut State,
        choice: &Choice,
    ) -> Result<bool, Halt> {
        self.rules.take(nodes, state, choice)
    }

    /// Ends an execution, and refuses it if it is wrong on fresh nodes too.
    fn judge(
        &mut self,
        nodes: &mut Nodes<'_>,
        state: &State,
        path: &[Choice],
    ) -> Result<Result<Count, Self::Failure>, Halt> {
        let State {
            cluster,
            needs_answers,
            ..
        } = state;
        let is_new = self.passed.insert(cluster.fingerprint());
        let is_suspect = is_new && self.waits.judge(nodes, cluster, *needs_answers)?.is_some();

        let mut result = Ok(Count::ONE);
        if is_suspect {
            match confirm(nodes, &|nodes| self.rules.replay(nodes, path))? {
                Some(counterexample) => result = Err(Box::new(counterexample)),
                None if self.waits.is_patient => *self.unrepeated += 1,
                None => self.waits.is_patient = true,
            }
        }

        let (effort, states) = self.began;
        self.is_over = nodes.effort().since(effort).work() >= TURN_STARTS
            || *self.states >= states + TURN_STATES;
        Ok(result)
    }

    fn enter(&mut self) -> Result<(), Halt> {
        *self.states += 1;
        if *self.unrepeated >= MAX_UNREPEATED {
            Err(Halt::Limit(Limit::Unrepeatable))
        } else if *self.states > self.max_states {
            Err(Halt::Limit(Limit::States(self.max_states)))
        } else if self.is_over {
            Err(Halt::Paused)
        } else {
            Ok(())
        }
    }
}
