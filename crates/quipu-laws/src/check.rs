//! Random executions.

use std::cell::Cell;
use std::fmt;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

use crate::erased::{Start, start};
use crate::execution::{Execution, Tally};
use crate::law::{Broken, Law};
use crate::shrink::shrink;
use crate::step::{Step, script};
use crate::{Failure, Random, Replica, Subject, Weights};

/// The settings of random executions.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The seed of the first execution. Each further execution uses the next seed.
    pub seed: u64,
    /// The number of executions.
    pub executions: u64,
    /// The maximum number of steps in an execution.
    pub steps: usize,
    /// The number of replicas in an execution, 2 to 7.
    pub replicas: u8,
    /// The frequency of each kind of step.
    pub weights: Weights,
    /// If true, the algebraic laws are checked on single states, pairs and triples of the reached states. This is most
    /// of the work. If false, only each step and the final exchange are checked.
    pub laws_on_states: bool,
    /// If true, a node that lost everything, or returns to an older state, keeps its id. This is the mistake that new
    /// incarnations prevent.
    pub amnesia: bool,
    /// Further arguments that `cargo test` needs to repeat these tests, such as `--features serde`.
    pub arguments: &'static str,
}

impl Default for Settings {
    /// A thousand executions of up to 40 steps of three replicas, with all laws.
    fn default() -> Self {
        Self {
            seed: 2018,
            executions: 1000,
            steps: 40,
            replicas: 3,
            weights: Weights::default(),
            laws_on_states: true,
            amnesia: false,
            arguments: "",
        }
    }
}

impl Settings {
    /// The default settings with 50 executions, few enough for every test run. The environment variables
    /// `QUIPU_LAWS_SEED` and `QUIPU_LAWS_EXECUTIONS` override the seed and the number of executions.
    pub fn from_environment() -> Self {
        Self {
            executions: 50,
            ..Self::default()
        }
        .or_from_environment()
    }

    /// These settings, with `QUIPU_LAWS_SEED` and `QUIPU_LAWS_EXECUTIONS` from the environment.
    #[must_use]
    pub fn or_from_environment(self) -> Self {
        let number = |name| std::env::var(name).ok().and_then(|text| text.parse().ok());
        Self {
            seed: number("QUIPU_LAWS_SEED").unwrap_or(self.seed),
            executions: number("QUIPU_LAWS_EXECUTIONS").unwrap_or(self.executions),
            ..self
        }
    }
}

/// The statistics of a check that found no failure.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The number of executions.
    pub executions: u64,
    /// The number of steps in all executions.
    pub steps: u64,
    /// The number of operations in all executions.
    pub edits: u64,
    /// The number of states that were checked against the specification and the laws.
    pub states: u64,
    /// The first seed.
    pub seed: u64,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            executions,
            steps,
            edits,
            states,
            seed,
        } = self;
        write!(
            f,
            "{executions} executions from seed {seed}: {steps} steps, {edits} operations, {states} states checked"
        )
    }
}

/// Runs executions and checks each against all laws.
///
/// # Errors
/// The first [`Failure`], shrunk.
pub fn check<S: Subject>(settings: &Settings) -> Result<Report, Failure> {
    check_type(start::<S>, settings)
}

fn check_type(start: Start, settings: &Settings) -> Result<Report, Failure> {
    let mut report = Report {
        seed: settings.seed,
        ..Report::default()
    };
    let bottom = start(Replica::first(settings.replicas));

    for index in 0..settings.executions {
        let seed = settings.seed.wrapping_add(index);
        let mut random = Random::new(seed);
        let steps = script(
            &bottom,
            &mut random,
            settings.replicas,
            settings.steps,
            &settings.weights,
        );
        match attempt(start, &steps, settings, seed) {
            Ok(tally) => {
                report.executions += 1;
                report.steps += steps.len() as u64;
                report.edits += tally.edits;
                report.states += tally.states;
            }
            Err(_) => return Err(explain(start, steps, settings, Some(seed), index + 1)),
        }
    }
    Ok(report)
}

/// Shrinks a failing script, and describes its failure step by step.
pub(crate) fn explain(
    start: Start,
    steps: Vec<Step>,
    settings: &Settings,
    seed: Option<u64>,
    found_after: u64,
) -> Failure {
    let steps_when_found = steps.len();
    let finish = seed.unwrap_or_default();
    let law_of = |steps: &[_]| {
        attempt(start, steps, settings, finish)
            .err()
            .map(|broken| broken.law)
    };
    let law = law_of(&steps);

    // A shrunk script must break the same law, or shrinking may end at a different bug.
    let mut fails = |steps: &[Step]| law_of(steps) == law;
    let alphabet = start(Replica::first(0)).alphabet();
    let steps = if law.is_some() {
        shrink(steps, &alphabet, &mut fails)
    } else {
        steps
    };

    // Run the shrunk script once more, to record the state after each step.
    let mut story = Vec::new();
    let outcome = quietly(|| run(start, &steps, settings, finish, Some(&mut story)));
    let Broken { law, detail } = outcome.err().unwrap_or_else(|| Broken {
        law: Law::NoPanic,
        detail: "the same steps fail or not: the type is not deterministic".into(),
    });

    let arguments = settings.arguments;
    Failure {
        law,
        detail,
        story,
        seed,
        found_after,
        steps_when_found,
        arguments,
    }
}

/// Runs a script to the end.
fn attempt(start: Start, steps: &[Step], settings: &Settings, seed: u64) -> Result<Tally, Broken> {
    quietly(|| run(start, steps, settings, seed, None))
}

/// Runs a script and the final checks. Appends a line to `story` for each step.
fn run(
    start: Start,
    steps: &[Step],
    settings: &Settings,
    seed: u64,
    mut story: Option<&mut Vec<String>>,
) -> Result<Tally, Broken> {
    let mut execution = Execution::new(start, settings);
    for step in steps {
        if let Some(story) = &mut story {
            story.push(step.to_string());
        }
        let outcome = execution.step(step);
        if let Some(line) = story.as_mut().and_then(|story| story.last_mut())
            && let Some(node) = step.node()
        {
            line.push_str("  ->  ");
            line.push_str(&execution.describe(node));
        }
        outcome?;
    }

    if settings.laws_on_states {
        execution.laws_on_reached()?;
    }
    execution.finish(&mut Random::new(seed))?;
    Ok(execution.tally())
}

thread_local! {
    static QUIET: Cell<bool> = const { Cell::new(false) };
}

/// Runs an action that may panic. A panic counts as a broken law and is not printed.
fn quietly<T>(action: impl FnOnce() -> Result<T, Broken>) -> Result<T, Broken> {
    // The panic hook is global. It is replaced once, and stays silent only on threads that are inside this call.
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let loud = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !QUIET.get() {
                loud(info);
            }
        }));
    });

    QUIET.set(true);
    let outcome = panic::catch_unwind(AssertUnwindSafe(action));
    QUIET.set(false);
    outcome.unwrap_or_else(|payload| {
        let text = payload.downcast_ref::<String>().map(String::as_str);
        let text = text
            .or(payload.downcast_ref::<&str>().copied())
            .unwrap_or("no message");
        Err(Broken {
            law: Law::NoPanic,
            detail: format!("panicked: {text}"),
        })
    })
}
