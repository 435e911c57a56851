//! The rules of the grader. Built-in nodes stand in for a program, which may behave differently on each clock.

use std::ops::ControlFlow;
use std::sync::{Barrier, Mutex};
use std::time::Duration;

use quipu_harness::history::{self, Mistake, MistakeKind};
use quipu_harness::model_check::{Coverage, Limit, Limits};
use quipu_harness::run::simulate;
use quipu_harness::world::MakeNode;
use quipu_harness::world::stepped::Simulated;
use quipu_node::nodes::{BuiltIn, Settings};

use super::*;

const RIGHT: &str = "versioned";
const WRONG: &str = "lossy";
/// A node that serves no request of a counter.
const USELESS: &str = "echo";
/// A name that is no node, so that each run ends with an error.
const UNUSABLE: &str = "unusable";
/// A node that serves no request, and whose runs report an exit.
const EXITING: &str = "exiting";

/// The milliseconds that a message takes on a machine that is idle, and on one that is busy.
const QUICK_HOP: f64 = 1.0;
const SLOW_HOP: f64 = 40.0;

/// Something that the grader has asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Call {
    Run(Part, Clock),
    Repeat(Clock),
    /// The end of the concurrent official run, once the grader waits for it.
    Awaited,
    Cancelled,
}

#[derive(Default)]
struct Program {
    simulated: &'static str,
    real: &'static str,
    /// The node and the hop of the official run while the simulation runs beside it, if they differ.
    disturbed: Option<(&'static str, f64)>,
    /// The node of the search. Without one, the search finds nothing.
    searched: Option<&'static str>,
    /// The limit that ends a search that finds nothing.
    limit: Option<Limit>,
    /// Makes the search and the official run wait for each other.
    meeting: Option<Barrier>,
    is_thorough: bool,
    calls: Mutex<Vec<Call>>,
    trouble: Mutex<Option<Trouble<()>>>,
}

impl Program {
    fn new(simulated: &'static str, real: &'static str) -> Self {
        Self {
            simulated,
            real,
            ..Self::default()
        }
    }

    fn with_search(self, node: &'static str) -> Self {
        Self {
            searched: Some(node),
            ..self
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
            stops_early: !self.is_thorough,
            is_program: true,
        };
        grade(self, &plan)
    }

    const fn node_on(&self, clock: Clock) -> &'static str {
        match clock {
            Clock::Virtual => self.simulated,
            Clock::Real => self.real,
        }
    }

    fn record(&self, call: Call) {
        self.calls.lock().unwrap().push(call);
    }

    fn count(&self, call: Call) -> usize {
        let calls = self.calls.lock().unwrap();
        calls.iter().filter(|it| **it == call).count()
    }

    fn trouble(&self) -> Option<Trouble<()>> {
        self.trouble.lock().unwrap().take()
    }

    fn meet(&self) {
        self.meeting.as_ref().map(Barrier::wait);
    }
}

fn constructor(name: &str) -> Result<MakeNode, ()> {
    let name = if name == EXITING { USELESS } else { name };
    let node: BuiltIn = name.parse().map_err(drop)?;
    Ok(Arc::new(move || node.build(&Settings::default())))
}

fn run_node(name: &str, options: &Options, plan: &history::Plan) -> Result<(Run, Checked), ()> {
    let (mut run, checked) = simulate(options, plan, 1, &constructor(name)?, true).map_err(drop)?;
    if name == EXITING {
        run.mistakes.push(Mistake {
            node: "n0".into(),
            kind: MistakeKind::Exited,
            count: 1,
            examples: Vec::new(),
        });
    }
    Ok((run, checked))
}

impl Runner for Program {
    type Files = ();
    type Error = ();

    fn search(&self, spec: &Spec) -> Result<Option<Searched>, ()> {
        self.meet();
        let Some(name) = self.searched else {
            let coverage = Coverage {
                limit: self.limit,
                ..Coverage::default()
            };
            return Ok(Some(Searched {
                coverage,
                found: None,
                slow_store: None,
            }));
        };

        let launcher = Simulated::new(constructor(name)?);
        let watch = |_| ControlFlow::Continue(());
        let mut searched =
            crate::grade::search(&launcher, name, spec, Limits::QUICK, &watch).map_err(drop)?;
        if let Some(found) = searched.found.as_mut().filter(|_| name == EXITING) {
            found.counterexample.breakdown = Breakdown::Protocol;
            found.is_deferred = true;
        }
        Ok(Some(searched))
    }

    fn run(&self, job: &Job) -> Result<(Run, Checked, ()), ()> {
        self.record(Call::Run(job.part, job.clock));
        let mut conditions = (self.node_on(job.clock), QUICK_HOP);

        // The official run outlasts all other work.
        if let Some(signals) = &job.signals {
            self.meet();
            while !signals.is_awaited() && !signals.is_cancelled() {
                thread::park_timeout(Duration::from_millis(1));
            }
            self.record(if signals.is_awaited() {
                Call::Awaited
            } else {
                Call::Cancelled
            });
            conditions = self.disturbed.unwrap_or(conditions);
        }

        let (name, hop) = conditions;
        let options = Options {
            hop,
            ..job.options.clone()
        };
        let (run, checked) = run_node(name, &options, &history::Plan::Random)?;
        Ok((run, checked, ()))
    }

    fn repeat(
        &self,
        options: &Options,
        repetition: &RepeatedRun,
        clock: Clock,
    ) -> Result<(Run, Checked), ()> {
        self.record(Call::Repeat(clock));
        run_node(
            self.node_on(clock),
            options,
            &history::Plan::Repeated(repetition.clone()),
        )
    }

    fn is_interrupted(&self) -> bool {
        false
    }

    fn on_seed(&self, _: &Attempt<Self>, _: &Tally) -> Result<(), ()> {
        Ok(())
    }

    fn on_trouble(&self, trouble: Trouble<()>) {
        *self.trouble.lock().unwrap() = Some(trouble);
    }

    fn on_disturbance(&self) {}
}

const OFFICIAL: Call = Call::Run(Part::Long(0), Clock::Real);

#[test]
fn only_the_official_run_takes_real_time_and_all_other_work_overlaps_it() {
    for is_thorough in [false, true] {
        let program = Program {
            meeting: Some(Barrier::new(2)),
            is_thorough,
            ..Program::new(RIGHT, RIGHT)
        };
        let grade = program.grade(Clocks::Both);
        let clocks: Vec<_> = grade.attempt.runs.iter().map(|it| it.job.clock).collect();

        assert_eq!(grade.outcome(), Outcome::Passed);
        assert_eq!(clocks, [Clock::Real, Clock::Virtual, Clock::Virtual]);
        assert!(grade.attempt.placement.is_none());
        assert!(matches!(grade.reliance, Ok(Some(_))));
        assert_eq!(program.calls.lock().unwrap().last(), Some(&Call::Awaited));
    }
}

#[test]
fn a_failure_on_either_clock_counts_and_a_quick_one_cancels_the_official_run() {
    for (program, is_cancelled) in [
        (Program::new(WRONG, RIGHT).with_search(WRONG), true),
        (Program::new(WRONG, RIGHT), true),
        (Program::new(RIGHT, WRONG), false),
    ] {
        let grade = program.grade(Clocks::Both);
        assert_eq!(grade.outcome(), Outcome::Failed);
        assert_eq!(grade.attempt.maelstrom().is_none(), is_cancelled);
        assert_eq!(program.count(Call::Cancelled), usize::from(is_cancelled));
        assert_eq!(program.count(Call::Repeat(Clock::Real)), 0);
    }
}

#[test]
fn the_official_run_is_repeated_alone_only_if_it_fails_after_delays() {
    for (disturbed, alone, runs, outcome) in [
        ((WRONG, SLOW_HOP), RIGHT, 2, Outcome::Passed),
        ((WRONG, SLOW_HOP), WRONG, 2, Outcome::Failed),
        ((UNUSABLE, SLOW_HOP), RIGHT, 2, Outcome::Passed),
        ((WRONG, QUICK_HOP), RIGHT, 1, Outcome::Failed),
        ((RIGHT, SLOW_HOP), WRONG, 1, Outcome::Passed),
    ] {
        let program = Program {
            disturbed: Some(disturbed),
            ..Program::new(RIGHT, alone)
        };
        assert_eq!(
            program.grade(Clocks::Both).outcome(),
            outcome,
            "{disturbed:?}"
        );
        assert_eq!(program.count(OFFICIAL), runs, "{disturbed:?}");
    }
}

#[test]
#[ignore = "slow: long simulation"]
fn after_trouble_with_the_simulation_real_time_decides() {
    for (simulated, trouble) in [
        (UNUSABLE, Trouble::Error(())),
        (USELESS, Trouble::Unserved),
        (EXITING, Trouble::Crash),
    ] {
        for searched in [None, Some(simulated)] {
            let program = Program {
                searched,
                ..Program::new(simulated, RIGHT)
            };
            assert_eq!(
                program.grade(Clocks::Both).outcome(),
                Outcome::Passed,
                "{simulated}"
            );
            assert_eq!(program.trouble().as_ref(), Some(&trouble));
            assert_eq!(program.count(OFFICIAL), 1);
        }

        let wrong = Program::new(simulated, WRONG).with_search(simulated);
        assert_eq!(
            wrong.grade(Clocks::Both).outcome(),
            Outcome::Failed,
            "{simulated}"
        );
    }
}

#[test]
fn a_doubtful_failure_stands_if_its_requests_fail_in_real_time_too() {
    for (node, outcome) in [(USELESS, Outcome::Failed), (EXITING, Outcome::Crashed)] {
        let program = Program::new(node, node).with_search(node);
        let grade = program.grade(Clocks::Both);

        assert_eq!(grade.outcome(), outcome);
        assert!(grade.counterexample().is_some());
        assert_eq!(program.trouble(), None);
        assert_eq!(program.count(Call::Repeat(Clock::Real)), 1);
        assert_eq!(program.count(Call::Cancelled), 1);
    }

    let unsearched = Program::new(EXITING, EXITING);
    assert_eq!(unsearched.grade(Clocks::Both).outcome(), Outcome::Crashed);
    assert_eq!(unsearched.trouble(), None);
    assert_eq!(unsearched.count(Call::Cancelled), 1);
}

#[test]
fn a_doubtful_failure_stands_if_the_simulation_serves_its_requests_in_another_order() {
    for node in [USELESS, EXITING] {
        let program = Program::new(RIGHT, RIGHT).with_search(node);
        assert_eq!(program.grade(Clocks::Both).outcome(), Outcome::Failed);
        assert_eq!(program.count(Call::Cancelled), 1);
    }
}

#[test]
fn a_counterexample_outlasts_later_trouble() {
    let program = Program {
        is_thorough: true,
        ..Program::new(EXITING, RIGHT).with_search(WRONG)
    };
    let grade = program.grade(Clocks::Both);

    assert_eq!(grade.outcome(), Outcome::Failed);
    assert!(grade.counterexample().is_some() && grade.attempt.maelstrom().is_some());
}

#[test]
fn only_extra_runs_in_real_time_replace_the_search() {
    for (clock, expected) in [
        (Clock::Real, [false, true, true]),
        (Clock::Virtual, [false; 3]),
    ] {
        let grade = Program::new(RIGHT, RIGHT).grade(Clocks::Only(clock));
        let runs = grade.attempt.runs.iter();
        let replaces: Vec<_> = runs.map(|it| it.job.options.replaces_search).collect();
        assert_eq!(replaces, expected);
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
