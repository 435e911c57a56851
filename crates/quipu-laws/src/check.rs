//! Random executions: [`check`] draws scripts of steps, runs them, and shrinks the first one that breaks a law.

use std::cell::Cell;
use std::fmt;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

use crate::erased::{NewState, new_state};
use crate::execution::{Execution, Tally};
use crate::law::{Broken, Law};
use crate::shrink::shrink;
use crate::step::{Step, draw_script};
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
    /// If true, the algebraic laws are checked on the reached states, and on a sample of their pairs and triples. This
    /// is most of the work. If false, only each step and the final exchange are checked.
    pub laws_on_states: bool,
    /// If true, a node keeps its replica id when it restarts with an empty or an older state. Most types break then:
    /// they require a new incarnation after data loss.
    pub amnesia: bool,
    /// Extra arguments for the `cargo test` command that a [`Failure`] prints, such as `--features serde`.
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

    /// Overrides the seed and the number of executions with the environment variables `QUIPU_LAWS_SEED` and
    /// `QUIPU_LAWS_EXECUTIONS`. A variable that is unset or not a number is ignored.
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

/// Runs random executions and checks each against the laws that the settings and the type allow. A panic of the type
/// during an execution breaks [`Law::NoPanic`].
///
/// # Errors
/// The first [`Failure`], shrunk.
pub fn check<S: Subject>(settings: &Settings) -> Result<Report, Failure> {
    check_type(new_state::<S>, settings)
}

/// The body of [`check`], which is compiled once for all types.
fn check_type(new_state: NewState, settings: &Settings) -> Result<Report, Failure> {
    let mut report = Report {
        seed: settings.seed,
        ..Report::default()
    };
    let bottom = new_state(Replica::first(settings.replicas));

    for index in 0..settings.executions {
        let seed = settings.seed.wrapping_add(index);
        let mut random = Random::new(seed);
        let steps = draw_script(
            &bottom,
            &mut random,
            settings.replicas,
            settings.steps,
            &settings.weights,
        );
        match try_run(new_state, &steps, settings, seed) {
            Ok(tally) => {
                report.executions += 1;
                report.steps += steps.len() as u64;
                report.edits += tally.edits;
                report.states += tally.states;
            }
            Err(_) => return Err(explain(new_state, steps, settings, Some(seed), index + 1)),
        }
    }
    Ok(report)
}

/// Shrinks a failing script, and describes its failure step by step. `seed` is `None` for a script from the exhaustive
/// search.
///
/// If the script does not fail when it is run again, the result has the law [`Law::NoPanic`].
pub(crate) fn explain(
    new_state: NewState,
    steps: Vec<Step>,
    settings: &Settings,
    seed: Option<u64>,
    found_after: u64,
) -> Failure {
    let steps_when_found = steps.len();
    let final_seed = seed.unwrap_or_default();
    let broken_law = |steps: &[_]| {
        try_run(new_state, steps, settings, final_seed)
            .err()
            .map(|broken| broken.law)
    };
    let law = broken_law(&steps);

    // A shrunk script must break the same law, or shrinking may end at a different bug.
    let mut fails = |steps: &[Step]| broken_law(steps) == law;
    let alphabet = new_state(Replica::first(0)).alphabet();
    let steps = if law.is_some() {
        shrink(steps, &alphabet, &mut fails)
    } else {
        steps
    };

    // Run the shrunk script once more, to record the state after each step.
    let mut story = Vec::new();
    let outcome = catch_panic(|| run(new_state, &steps, settings, final_seed, Some(&mut story)));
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

/// Runs a script and the final checks. A panic counts as a broken law.
fn try_run(
    new_state: NewState,
    steps: &[Step],
    settings: &Settings,
    seed: u64,
) -> Result<Tally, Broken> {
    catch_panic(|| run(new_state, steps, settings, seed, None))
}

/// Runs a script and the final checks, and appends a line to `story` for each step. `seed` determines the order in
/// which the final checks deliver deltas.
fn run(
    new_state: NewState,
    steps: &[Step],
    settings: &Settings,
    seed: u64,
    mut story: Option<&mut Vec<String>>,
) -> Result<Tally, Broken> {
    let mut execution = Execution::new(new_state, settings);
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
        execution.check_reached_states()?;
    }
    execution.finish(&mut Random::new(seed))?;
    Ok(execution.tally())
}

thread_local! {
    /// True while this thread is inside [`catch_panic`].
    static QUIET: Cell<bool> = const { Cell::new(false) };
}

/// Runs an action that may panic. A panic counts as a broken law and is not printed.
fn catch_panic<T>(action: impl FnOnce() -> Result<T, Broken>) -> Result<T, Broken> {
    // The panic hook is global. It is replaced once, and stays silent only on threads that are inside this call.
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous_hook = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !QUIET.get() {
                previous_hook(info);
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
