//! Searches all executions of a counter up to some bounds, with every answer that the store may give.
//!
//! It takes the steps of `untimed`, in every scenario of adds and reads. The scenarios with the fewest operations come
//! first. After a violation, the others of that size are searched for one with fewer steps.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::ControlFlow;

use quipu_node::{Reply, Rng};

use super::SearchError;
use super::definition::Order;
use super::explorer::{Cost, Count, Explorer, Model, Visited};
use super::fingerprint::Fingerprint;
use super::nodes::{Halt, Nodes};
use super::scenario;
use super::spec::{Bounds, Demands, Limits};
use super::untimed::{Move, State, Step, StepRules};
use crate::world::stepped::Launcher;

/// The number of states between two reports of progress.
const WATCH_EVERY: u64 = 256;

/// The size of an exhaustive search.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SearchStats {
    /// The number of client operations that is being searched, or was searched last.
    pub operations: usize,
    /// The number of scenarios that were begun.
    pub scenarios: u64,
    /// The number of visited states.
    pub states: u64,
    /// The executions of the complete scenarios.
    pub count: Count,
    /// The number of sums that clients read, over all final states.
    pub reads: u64,
}

/// The result of an exhaustive search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Every execution within the bounds has the property.
    Right,
    /// An execution violates the property.
    Wrong(Refutation),
    /// The limit of states was reached, or the search was stopped, before it found a violation.
    GivenUp,
}

/// The shortest execution found that violates the property: fewest client operations first, then fewest steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refutation {
    /// The number of client operations.
    pub operations: usize,
    /// The number of steps.
    pub steps: usize,
    /// False if the search ended early, so that an execution with fewer steps may be wrong too.
    pub is_shortest: bool,
    /// The events, one sentence each.
    pub story: Vec<String>,
    /// An order of requests that explains every answer of the store. Empty for Maelstrom's store.
    pub order: Vec<String>,
    /// The violation.
    pub violation: String,
}

impl fmt::Display for Refutation {
    /// Writes the story in numbered lines, the violation, and the order that explains the answers.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let numbered = |f: &mut fmt::Formatter<'_>, lines: &[String]| {
            (1..)
                .zip(lines)
                .try_for_each(|(number, line)| writeln!(f, "{number:>3}. {line}"))
        };

        numbered(f, &self.story)?;
        writeln!(f, "Result: {}.", self.violation)?;
        if !self.order.is_empty() {
            writeln!(
                f,
                "\nOne order of the store's operations explains every answer:"
            )?;
            numbered(f, &self.order)?;
        }
        Ok(())
    }
}

/// Finds a seed with which the first three coroutines of a node draw the same number below 100. It refutes nodes that
/// are correct only as long as random numbers do not repeat.
pub fn unlucky_seed() -> u64 {
    let repeats = |seed: &u64| {
        let mut rng = Rng::new(*seed);
        let first = rng.fork().below(100);
        (0..2).all(|_| rng.fork().below(100) == first)
    };
    (0..=u64::MAX).find(repeats).unwrap_or_default()
}

/// Searches all executions of a counter within the bounds. Each launcher starts one variant of it, such as one with
/// another seed. `watch` receives the progress from time to time, and may stop the search.
pub fn exhaust(
    launchers: &[Box<dyn Launcher>],
    demands: Demands,
    bounds: Bounds,
    watch: &mut dyn FnMut(&SearchStats) -> ControlFlow<()>,
) -> Result<(Verdict, SearchStats), SearchError> {
    if !bounds.are_supported() {
        return Err(SearchError::Unusable(
            "a search has 1 to 3 nodes and 2 to 8 client operations".into(),
        ));
    }
    let mut search = Search {
        demands,
        bounds,
        watch,
        stats: SearchStats::default(),
        shortest: None,
    };

    for operations in 2..=bounds.operations {
        search.stats.operations = operations;
        let result = launchers.iter().try_for_each(|it| search.run(&**it));
        let verdict = match (search.shortest.take(), result) {
            (Some(found), result) => Verdict::Wrong(Refutation {
                is_shortest: result.is_ok(),
                ..found
            }),
            (None, Ok(())) => continue,
            (None, Err(Halt::Unusable(reason))) => return Err(SearchError::Unusable(reason)),
            (None, Err(_)) => Verdict::GivenUp,
        };
        return Ok((verdict, search.stats));
    }
    Ok((Verdict::Right, search.stats))
}

struct Search<'a> {
    demands: Demands,
    bounds: Bounds,
    watch: &'a mut dyn FnMut(&SearchStats) -> ControlFlow<()>,
    stats: SearchStats,
    shortest: Option<Refutation>,
}

impl Search<'_> {
    /// Searches all scenarios of the current size.
    fn run(&mut self, launcher: &dyn Launcher) -> Result<(), Halt> {
        let _pinned = launcher.pin();
        let limits = Limits {
            starts: u64::MAX,
            ..Limits::QUICK
        };
        let mut nodes = Nodes::new(launcher, limits, &|_| ControlFlow::Continue(()));

        for scenario in scenario::of_adds_and_reads(self.bounds.nodes, self.stats.operations) {
            self.stats.scenarios += 1;
            let mut model = Executions {
                rules: StepRules {
                    demands: self.demands,
                    bounds: self.bounds,
                    scenario: &scenario,
                    reads_error_texts: launcher.reads_error_texts(),
                },
                watch: self.watch,
                stats: &mut self.stats,
                explained: BTreeMap::new(),
            };
            let initial = model.rules.start(&mut nodes, None)?;

            let mut visited = Visited::new();
            let mut explorer = Explorer::new(&mut model, &mut visited);
            explorer.step_limit = self.shortest.as_ref().map_or(usize::MAX, |it| it.steps);
            let count = explorer.visit(&mut nodes, &initial, Cost::FREE);
            self.shortest = explorer.failure.or_else(|| self.shortest.take());
            self.stats.count += count?;
        }
        Ok(())
    }
}

/// The executions of one scenario.
struct Executions<'a> {
    rules: StepRules<'a>,
    watch: &'a mut dyn FnMut(&SearchStats) -> ControlFlow<()>,
    stats: &'a mut SearchStats,
    /// True for the states of the nodes whose answers some order explains.
    explained: BTreeMap<Fingerprint, bool>,
}

impl Model for Executions<'_> {
    type State = State;
    type Step = Move;
    type Failure = Refutation;

    fn fingerprint(&self, state: &State) -> Fingerprint {
        state.cluster.fingerprint()
    }

    fn steps(&self, state: &State) -> Vec<(Move, Cost)> {
        let moves = self.rules.moves(state).into_iter();
        moves.map(|next| (next, Cost::FREE)).collect()
    }

    fn take(
        &mut self,
        nodes: &mut Nodes<'_>,
        state: &mut State,
        next: &Move,
    ) -> Result<bool, Halt> {
        self.rules.take(nodes, state, next, None)?;
        if !matches!(next, (_, Step::Answer(..))) {
            return Ok(true);
        }
        let known = self.explained.entry(state.cluster.fingerprint_of_nodes());
        Ok(*known.or_insert_with(|| state.requests.find_order().is_some()))
    }

    fn judge(
        &mut self,
        nodes: &mut Nodes<'_>,
        state: &State,
        path: &[Move],
    ) -> Result<Result<Count, Refutation>, Halt> {
        let calls = &state.cluster.calls;
        let Some(violation) = self.rules.violation(state) else {
            let results = calls.iter().map(|call| call.result());
            let sums = results.filter(|result| matches!(result, Some(Reply::Counter(_))));
            self.stats.reads += sums.count() as u64;
            return Ok(Ok(state.count()));
        };

        let order = state.requests.find_order();
        Ok(Err(Refutation {
            operations: calls.len(),
            steps: path.len(),
            is_shortest: true,
            story: self.rules.narrate(nodes, path, order.as_ref())?,
            order: order.iter().flat_map(Order::lines).collect(),
            violation,
        }))
    }

    fn enter(&mut self) -> Result<(), Halt> {
        let is_due = self.stats.states.is_multiple_of(WATCH_EVERY);
        if self.stats.states >= self.rules.bounds.states
            || (is_due && (self.watch)(self.stats).is_break())
        {
            return Err(Halt::Interrupted);
        }
        self.stats.states += 1;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_unlucky_seed_draws_a_number_three_times() {
        let mut rng = Rng::new(unlucky_seed());
        let drawn: Vec<_> = (0..3).map(|_| rng.fork().below(100)).collect();
        assert_eq!(drawn, [drawn[0]; 3]);
    }
}
