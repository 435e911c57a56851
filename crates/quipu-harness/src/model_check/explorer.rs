//! The search loop: a depth-first search that visits each state once, within a budget of faults and delays.
//!
//! A [`Model`] says which steps are possible, what they cost, and which states are wrong. An [`Explorer`] remembers the
//! states that it has searched completely, so a search that was paused goes on where it stopped.

use std::collections::BTreeMap;
use std::ops::AddAssign;

use super::fingerprint::Fingerprint;
use super::nodes::{Halt, Nodes};

/// The executions of one scenario, and the verdict on them.
pub(super) trait Model {
    type State: Clone;
    type Step: Clone;
    type Failure;

    /// A value that two states share only if they have the same futures and verdicts.
    fn fingerprint(&self, state: &Self::State) -> Fingerprint;

    /// The possible steps with their costs. The execution ends if no free step has an effect.
    fn steps(&self, state: &Self::State) -> Vec<(Self::Step, Cost)>;

    /// Takes a step. Returns false if it turns out to be impossible, or to have no effect.
    fn take(
        &mut self,
        nodes: &mut Nodes<'_>,
        state: &mut Self::State,
        step: &Self::Step,
    ) -> Result<bool, Halt>;

    /// Judges an execution that has ended in `state`, after the steps of `path`.
    fn judge(
        &mut self,
        nodes: &mut Nodes<'_>,
        state: &Self::State,
        path: &[Self::Step],
    ) -> Result<Result<Count, Self::Failure>, Halt>;

    /// Counts a new state. An error ends or pauses the search.
    fn enter(&mut self) -> Result<(), Halt>;
}

/// The unusual choices in a step or an execution.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Cost {
    pub(super) faults: u8,
    /// The departures from the default order.
    pub(super) delays: u8,
}

impl Cost {
    pub(super) const FREE: Self = Self {
        faults: 0,
        delays: 0,
    };

    pub(super) fn total(self) -> usize {
        usize::from(self.faults) + usize::from(self.delays)
    }

    fn checked_sub(self, other: Self) -> Option<Self> {
        Some(Self {
            faults: self.faults.checked_sub(other.faults)?,
            delays: self.delays.checked_sub(other.delays)?,
        })
    }
}

/// A number of executions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Count {
    /// All of them. They differ in an answer or in the order of events.
    pub executions: u128,
    /// Those that a bound has ended while a client was waiting.
    pub cut: u128,
    /// Those in which a client waits for ever.
    pub unanswered: u128,
}

impl Count {
    /// One complete execution.
    pub(super) const ONE: Self = Self {
        executions: 1,
        cut: 0,
        unanswered: 0,
    };
}

impl AddAssign for Count {
    fn add_assign(&mut self, other: Self) {
        self.executions = self.executions.saturating_add(other.executions);
        self.cut = self.cut.saturating_add(other.cut);
        self.unanswered = self.unanswered.saturating_add(other.unanswered);
    }
}

/// The executions that continue from each state that was searched completely, by the state and its remaining budget.
pub(super) type Visited = BTreeMap<Fingerprint, Count>;

/// A search in progress.
pub(super) struct Explorer<'a, M: Model> {
    model: &'a mut M,
    visited: &'a mut Visited,
    /// The steps to the current state.
    path: Vec<M::Step>,
    /// Only executions with fewer steps are searched. Each failure lowers it.
    pub(super) step_limit: usize,
    /// The failure with the fewest steps so far.
    pub(super) failure: Option<M::Failure>,
}

impl<'a, M: Model> Explorer<'a, M> {
    pub(super) const fn new(model: &'a mut M, visited: &'a mut Visited) -> Self {
        Self {
            model,
            visited,
            path: Vec::new(),
            step_limit: usize::MAX,
            failure: None,
        }
    }

    /// Searches the executions that continue from a state within a budget. Counts those that spend all of it, so that
    /// the counts for different budgets add up.
    pub(super) fn visit(
        &mut self,
        nodes: &mut Nodes<'_>,
        state: &M::State,
        budget: Cost,
    ) -> Result<Count, Halt> {
        if self.path.len() >= self.step_limit {
            return Ok(Count::default());
        }
        let mut key = self.model.fingerprint(state);
        key.extend([budget.faults.into(), budget.delays.into()]);
        if let Some(count) = self.visited.get(&key) {
            return Ok(*count);
        }
        self.model.enter()?;

        let mut count = Count::default();
        let mut has_ended = true;
        for (step, cost) in self.model.steps(state) {
            let Some(left) = budget.checked_sub(cost) else {
                continue;
            };
            let mut next = state.clone();
            if self.model.take(nodes, &mut next, &step)? {
                has_ended &= cost != Cost::FREE;
                self.path.push(step);
                count += self.visit(nodes, &next, left)?;
                self.path.pop();
            }
        }

        if has_ended {
            match self.model.judge(nodes, state, &self.path)? {
                Ok(one) if budget == Cost::FREE => count += one,
                Ok(_) => {}
                Err(failure) => {
                    self.step_limit = self.path.len();
                    self.failure = Some(failure);
                }
            }
        }
        self.visited.insert(key, count);
        Ok(count)
    }
}
