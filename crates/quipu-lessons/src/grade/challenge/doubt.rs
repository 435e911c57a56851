//! Tells a failure of a program from a failure of its simulation.
//!
//! A simulation that cannot run a program makes its nodes exit, hang or answer with errors. Such a failure is
//! *doubtful*. Its own requests are then repeated in real time, and it is dropped only if the two clocks disagree about
//! them. Every failure is also dropped if the program is not deterministic in the simulation.

use std::time::Duration;

use quipu_harness::check::{Cause, Checked, FindingName, GoalName};
use quipu_harness::history::{Mistake, Operation, RepeatedRun, Run};
use quipu_harness::model_check::Counterexample;

use super::result::has_exit;
use super::{Attempt, Clock, Executed, Job, Outcome, Runner, Trouble};
use crate::grade::Found;

/// The longest pause and the clients' timeout in real time, if the counterexample itself shows that the simulation
/// works. Otherwise a repetition takes the official quiet time and timeout.
const SHORT_WAIT: Duration = Duration::from_secs(1);

/// The number of repetitions that must succeed in real time. On a busy machine, requests may fail to overlap.
const REAL_REPETITIONS: usize = 3;

/// Fails if the simulation has caused a counterexample. Otherwise returns the nodes' mistakes in real time, if it is a
/// crash that occurs there too. Such a crash is no longer deferred.
pub(super) fn check_counterexample<R: Runner>(
    runner: &R,
    found: &mut Found,
) -> Result<Vec<Mistake>, Trouble<R::Error>> {
    let counterexample = &found.counterexample;
    let is_patient = is_doubtful(counterexample) && !shows_working_simulation(counterexample);
    let max_pause = if is_patient {
        counterexample.options.quiet_span()
    } else {
        SHORT_WAIT
    };
    let mut repetition = RepeatedRun::of(&counterexample.run, max_pause);
    let options = repetition.options(&counterexample.options);

    // If the simulation serves these requests, the failure needs the search's faults or its order of messages.
    let (run, checked) = runner
        .repeat(&options, &repetition, Clock::Virtual)
        .map_err(Trouble::Error)?;
    if !is_doubtful(counterexample) || is_served(&run, &checked) {
        return Ok(Vec::new());
    }

    if !is_patient {
        repetition.timeout = SHORT_WAIT;
    }
    for _ in 0..REAL_REPETITIONS {
        // The official run reports a program that does not start.
        let Ok((run, checked)) = runner.repeat(&options, &repetition, Clock::Real) else {
            break;
        };
        if run.interrupted {
            break;
        }
        if !is_served(&run, &checked) && !is_overloaded(&checked) {
            found.is_deferred = false;
            let is_crash = found.counterexample.is_crash();
            return Ok(if is_crash { run.mistakes } else { Vec::new() });
        }
    }
    Err(if found.counterexample.is_crash() {
        Trouble::Crash
    } else {
        Trouble::Unserved
    })
}

/// Fails if the simulation may have caused the failure of an attempt, all of whose runs are simulated. A doubtful run
/// that also fails in real time is replaced by that run.
pub(super) fn check_runs<R: Runner>(
    runner: &R,
    attempt: &mut Attempt<R>,
) -> Result<(), Trouble<R::Error>> {
    if let Some((_, error)) = attempt.error.take() {
        return Err(Trouble::Error(error));
    }
    let Some(worst) = attempt.runs.iter_mut().max_by_key(|it| it.outcome()) else {
        return Ok(());
    };

    if is_doubtful_run(worst) {
        let job = Job {
            clock: Clock::Real,
            ..worst.job.clone()
        };
        match Executed::by(runner, job) {
            Ok(real) if real.outcome() >= Outcome::Failed && !is_overloaded(&real.checked) => {
                *worst = real;
            }
            _ if worst.outcome() == Outcome::Crashed => return Err(Trouble::Crash),
            _ => return Err(Trouble::Unserved),
        }
    } else if worst.outcome() == Outcome::Failed {
        let job = Job {
            checks_determinism: true,
            is_kept: false,
            ..worst.job.clone()
        };
        runner.run(&job).map_err(Trouble::Error)?;
    }
    Ok(())
}

/// True if a node has exited in a simulated run, or if too few requests have succeeded.
pub(super) fn is_doubtful_run<R: Runner>(executed: &Executed<R>) -> bool {
    match executed.outcome() {
        Outcome::Crashed | Outcome::Unknown => true,
        Outcome::Failed => !serves_each_kind(&executed.checked),
        Outcome::Passed | Outcome::Interrupted => false,
    }
}

/// True if the failure is a crash or a request that is not served, and not a wrong value.
fn is_doubtful(counterexample: &Counterexample) -> bool {
    counterexample.checked.goals.iter().any(|goal| {
        matches!(
            goal.name,
            GoalName::Finding(FindingName::Protocol | FindingName::Availability)
                | GoalName::Recovery
        )
    })
}

/// True if an answer of the store explains the failure, or if another request of the same kind has succeeded.
fn shows_working_simulation(counterexample: &Counterexample) -> bool {
    let checked = &counterexample.checked;
    checked.causes.iter().any(Cause::is_sure) || serves_each_kind(checked)
}

fn serves_each_kind(checked: &Checked) -> bool {
    checked
        .stats
        .by_function
        .values()
        .all(|counts| counts.ok > 0)
}

/// True if the nodes of a repetition keep running, answer every request, and serve the last one.
fn is_served(run: &Run, checked: &Checked) -> bool {
    !run.interrupted
        && !has_exit(&run.mistakes)
        && checked.broken_protocol().is_none()
        && run.history.iter().all(|op| op.answer.is_understood())
        && run.history.last().is_none_or(Operation::is_ok)
}

pub(super) fn is_overloaded(checked: &Checked) -> bool {
    checked
        .findings
        .iter()
        .any(|it| it.name == FindingName::Overload)
}
