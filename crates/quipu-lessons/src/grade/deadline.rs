//! Distinguishes a slow node from a wrong one, by repeating a failed run with a longer quiet time.
//!
//! The *quiet time* lies between the end of the load and the final reads. It is the task's deadline for convergence.

use quipu_harness::check::{Cause, CauseKind, Validity};
use quipu_harness::history::{Options, Plan};
use serde::Serialize;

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
    /// Bisects for the quiet time that a failed run needs. `seed` is its world seed. `None` if more time does not help.
    pub(super) fn measure(subject: &Subject, options: &Options, seed: u64) -> Option<Self> {
        if !passes_later(subject, options, &Plan::Random, seed) {
            return None;
        }

        let mut too_short = options.quiet_time;
        let mut needed = with_long_quiet_time(options).quiet_time;
        for _ in 0..BISECTIONS {
            // The geometric mean, rounded up to a tenth of a second.
            let quiet_time = (10.0 * (too_short.max(0.1) * needed).sqrt()).ceil() / 10.0;
            let attempt = Options {
                quiet_time,
                ..options.clone()
            };
            if passes(subject, &attempt, &Plan::Random, seed) {
                needed = quiet_time;
            } else {
                too_short = quiet_time;
            }
        }

        let deadline = options.quiet_time;
        let sentence = format!("Correct, but too slow: {}.", describe(needed, deadline));
        Some(Self {
            needed,
            deadline,
            sentence,
        })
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
            sure: true,
            lesson: "gossip",
            operation: None,
            message: None,
            evidence: Vec::new(),
            requests: Vec::new(),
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
pub(super) fn passes_later(subject: &Subject, options: &Options, plan: &Plan, seed: u64) -> bool {
    passes(subject, &with_long_quiet_time(options), plan, seed)
}

/// True if a run is valid. An error of the node counts as a failure, and is cleared.
fn passes(subject: &Subject, options: &Options, plan: &Plan, seed: u64) -> bool {
    let run = subject
        .run(options, plan, seed, false)
        .inspect_err(|_| subject.forget_error());
    run.is_ok_and(|(_, checked)| checked.verdict == Validity::Valid)
}
