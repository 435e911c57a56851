//! The rules of the grader. Built-in nodes stand in for a program, which may behave differently on each clock.

use std::cell::RefCell;
use std::sync::Arc;

use quipu_harness::history;
use quipu_harness::model_check::{Coverage, Limit};
use quipu_harness::run::simulate;
use quipu_harness::world::MakeNode;
use quipu_node::nodes::{BuiltIn, Settings};

use super::*;

const RIGHT: &str = "versioned";
const WRONG: &str = "lossy";
/// A node that serves no request of a counter.
const USELESS: &str = "echo";
/// A name that is no node, so that each run ends with an error.
const UNUSABLE: &str = "unusable";

#[derive(Default)]
struct Program {
    simulated: &'static str,
    real: &'static str,
    /// The limit that ends its search, which finds nothing.
    limit: Option<Limit>,
    trouble: RefCell<Option<Trouble<()>>>,
}

impl Program {
    fn new(simulated: &'static str, real: &'static str) -> Self {
        Self {
            simulated,
            real,
            ..Self::default()
        }
    }

    fn grade(&self, clocks: Clocks) -> Grade<Self> {
        let mut runs = Challenge::Counter.runs(1);
        runs[0].time_limit = 2;
        let plan = Plan {
            runs,
            clocks,
            seeds: None,
            failed_before: None,
            stops_early: true,
            is_program: true,
        };
        grade(self, &plan)
    }
}

impl Runner for Program {
    type Files = ();
    type Error = ();

    fn search(&self, _: &Spec) -> Result<Option<Searched>, ()> {
        let coverage = Coverage {
            limit: self.limit,
            ..Coverage::default()
        };
        Ok(Some(Searched {
            coverage,
            found: None,
            slow_store: None,
        }))
    }

    fn run(&self, job: &Job) -> Result<(Run, Checked, ()), ()> {
        let name = match job.clock {
            Clock::Virtual => self.simulated,
            Clock::Real => self.real,
        };
        let node: BuiltIn = name.parse().map_err(drop)?;
        let make: MakeNode = Arc::new(move || node.build(&Settings::default()));

        let (run, checked) =
            simulate(&job.options, &history::Plan::Random, 1, &make, true).map_err(drop)?;
        Ok((run, checked, ()))
    }

    fn is_interrupted(&self) -> bool {
        false
    }

    fn on_seed(&self, _: &Attempt<Self>, _: &Tally) -> Result<(), ()> {
        Ok(())
    }

    fn on_trouble(&self, trouble: Trouble<()>) {
        self.trouble.replace(Some(trouble));
    }
}

#[test]
fn only_the_official_run_takes_real_time() {
    let grade = Program::new(RIGHT, RIGHT).grade(Clocks::Both);
    let clocks: Vec<_> = grade.attempt.runs.iter().map(|it| it.job.clock).collect();

    assert_eq!(grade.outcome(), Outcome::Passed);
    assert_eq!(clocks, [Clock::Real, Clock::Virtual, Clock::Virtual]);
    assert!(grade.attempt.placement.is_none());
}

#[test]
fn a_failure_on_either_clock_counts_and_the_quick_one_comes_first() {
    for (simulated, real, has_official_run) in [(WRONG, RIGHT, false), (RIGHT, WRONG, true)] {
        let grade = Program::new(simulated, real).grade(Clocks::Both);
        assert_eq!(grade.outcome(), Outcome::Failed);
        assert_eq!(grade.attempt.maelstrom().is_some(), has_official_run);
    }
}

#[test]
fn after_trouble_with_the_simulation_real_time_decides() {
    for (simulated, trouble) in [
        (UNUSABLE, Some(Trouble::Error(()))),
        (USELESS, Some(Trouble::Unserved)),
    ] {
        for (real, outcome) in [(RIGHT, Outcome::Passed), (WRONG, Outcome::Failed)] {
            let program = Program::new(simulated, real);
            assert_eq!(
                program.grade(Clocks::Both).outcome(),
                outcome,
                "{simulated}"
            );
            assert_eq!(program.trouble.take(), trouble);
        }
    }
}

#[test]
fn a_requested_simulation_is_not_replaced() {
    let grade = Program::new(UNUSABLE, RIGHT).grade(Clocks::Only(Clock::Virtual));
    assert_eq!(grade.outcome(), Outcome::Crashed);
}

#[test]
fn faults_are_placed_after_a_search_that_was_cut_short() {
    let program = Program {
        limit: Some(Limit::States(1)),
        ..Program::new(RIGHT, RIGHT)
    };
    let placement = program.grade(Clocks::Both).attempt.placement;
    assert!(placement.is_some_and(|placement| placement.tried > 0));
}
