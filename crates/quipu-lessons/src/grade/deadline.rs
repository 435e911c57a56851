//! Distinguishes a slow node from a wrong one, by repeating a failed run with a longer quiet time.
//!
//! The *quiet time* lies between the end of the load and the final reads. It is the task's deadline for convergence.

use quipu_harness::check::{Cause, CauseKind, Checked, Support, Validity};
use quipu_harness::history::{Options, Run};
use serde::Serialize;

use super::replay::Replay;
use super::subject::Subject;

/// The quiet time in seconds after which nodes that still disagree count as wrong. It allows twelve rounds of gossip at
/// the interval of Maelstrom's tutorial.
const MAX_QUIET_TIME: f64 = 60.0;

/// The number of bisections. They determine the needed time to about 10 %.
const BISECTIONS: usize = 6;

/// A run that is correct, except that the nodes converge after the deadline.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Lateness {
    /// A quiet time in seconds with which the run passes.
    pub needed: f64,
    /// The task's quiet time in seconds.
    pub deadline: f64,
    /// The verdict for the learner.
    pub sentence: String,
}

impl Lateness {
    /// Bisects for the quiet time that the late run of the options' seed needs.
    pub(super) fn measure(subject: &Subject, options: &Options) -> Self {
        let mut too_short = options.quiet_time;
        let mut needed = with_long_quiet_time(options).quiet_time;
        for _ in 0..BISECTIONS {
            // The geometric mean, rounded up to a tenth of a second.
            let quiet_time = (10.0 * (too_short.max(0.1) * needed).sqrt()).ceil() / 10.0;
            let attempt = Options {
                quiet_time,
                ..options.clone()
            };
            if passes(subject, &Replay::of_seed(&attempt)) {
                needed = quiet_time;
            } else {
                too_short = quiet_time;
            }
        }

        let deadline = options.quiet_time;
        let sentence = format!("Correct, but too slow: {}.", describe(needed, deadline));
        Self {
            needed,
            deadline,
            sentence,
        }
    }

    /// The missed deadline as one of several reasons why a task is not solved.
    pub(super) fn reason(&self) -> String {
        format!(
            "The node is too slow: {}.",
            describe(self.needed, self.deadline)
        )
    }

    /// The cause of the run's failure.
    pub(super) fn cause(&self) -> Cause {
        Cause {
            kind: CauseKind::NeverSent,
            sentence: format!(
                "the result is correct, but too slow: {}",
                describe(self.needed, self.deadline)
            ),
            support: Support::Rerun,
            lesson: "gossip",
            operation: None,
            message: None,
            evidence: Vec::new(),
            requests: Vec::new(),
            delivered_at: None,
        }
    }
}

fn describe(needed: f64, deadline: f64) -> String {
    format!(
        "the nodes needed {needed} s after the load to show all updates, and the deadline is {deadline} s"
    )
}

/// The options with a quiet time that is long enough for a slow node.
pub(super) fn with_long_quiet_time(options: &Options) -> Options {
    Options {
        quiet_time: MAX_QUIET_TIME.max(options.quiet_time),
        ..options.clone()
    }
}

/// True if a failed run is valid with a longer quiet time.
///
/// An error during that time counts as a failed run, and is not reported. A counter that adds up its merges overflows
/// there, and its wrong result in the task's own run explains more than the overflow.
pub(super) fn is_late(subject: &Subject, failed: &Replay, run: &Run, checked: &Checked) -> bool {
    let longer = Replay {
        options: with_long_quiet_time(&failed.options),
        ..failed.clone()
    };
    longer.options != failed.options
        && !fails_under_load(&failed.options, run, checked)
        && passes(subject, &longer)
}

/// True if a run has failed before its quiet time, so that a longer one cannot help.
fn fails_under_load(options: &Options, run: &Run, checked: &Checked) -> bool {
    let mut wrong_reads = checked.reads.iter().flat_map(|check| &check.examples);
    let is_under_load = |index: usize| run.history.get(index).is_some_and(|op| !op.is_final);
    options.strict && wrong_reads.any(|example| is_under_load(example.operation))
}

/// True if a run is valid. An error of the node counts as a failure, and is cleared.
fn passes(subject: &Subject, replay: &Replay) -> bool {
    let run = subject
        .run(&replay.options, &replay.plan(), replay.world_seed, false)
        .inspect_err(|_| subject.forget_error());
    run.is_ok_and(|(_, checked)| checked.verdict == Validity::Valid)
}
