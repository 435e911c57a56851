//! Says whether Fly's own test, which Maelstrom runs, would pass a node that Quipu has refused.
//!
//! A quick refusal cancels the official run. If that test allows the failure, luck decides it, and one run would say
//! little. Otherwise a simulation of it answers the question, after the story has been printed.

use quipu_harness::check::{CauseKind, Validity};
use quipu_harness::history::{Options, Run};
use quipu_harness::model_check::Breakdown;
use quipu_lessons::grade::challenge::{Clock, Job, Outcome, Part, Runner};

use super::text::Text;

/// The number of operations in a counterexample up to which the official test has a fair chance to repeat it.
const MAX_LIKELY_OPERATIONS: usize = 11;

/// The sentence about the official test. `None` if a simulation of it fails to run.
pub(super) fn sentence(text: &Text<'_>) -> Option<&'static str> {
    let grade = text.grade;
    if grade.outcome() == Outcome::Crashed {
        return Some("Fly's own test fails too if a node exits");
    }

    let official = &text.session.plan.runs[0];
    let (run, breakdown) = match grade.counterexample() {
        Some(found) => (&found.counterexample.run, found.counterexample.breakdown),
        None => (&text.failed_run()?.run, Breakdown::WrongReply),
    };
    let is_searched = grade.counterexample().is_some();
    let checked = text.checks_of_failure()?;
    // An error or a malformed reply can fail a short execution, but is only one of thousands in the official test.
    let is_checked = if is_searched {
        checked.workload().validity == Validity::Invalid
    } else {
        checked.maelstrom != Validity::Valid
    };
    let is_rare = is_searched && run.history.len() > MAX_LIKELY_OPERATIONS;
    // A stale answer needs no overlap, although its run may have some.
    let is_stale = checked
        .causes
        .first()
        .is_some_and(|it| it.kind == CauseKind::StaleAnswer);
    let needs_overlap = !is_stale && needs_more_clients(official, run);
    let can_occur = !has_kill(run) && !is_rare && !needs_overlap;

    let verdict = match grade.attempt.maelstrom() {
        Some(verdict) => verdict,
        None if breakdown == Breakdown::Hang => {
            return Some("Fly's own test may pass, because it accepts a missing answer");
        }
        None if !is_checked => {
            return Some("Fly's own test may pass, because it does not check this");
        }
        None if can_occur => {
            return Some("Fly's own test allows this execution too, so it passes only by luck");
        }
        None => simulate_official(text, official)?,
    };
    Some(match verdict {
        Validity::Invalid => "invalid: Fly's own test would fail too",
        Validity::Unknown => "unknown: Fly's own test would have no verdict",
        Validity::Valid if has_kill(run) => {
            "valid: Fly's own test would pass, because it kills no node"
        }
        Validity::Valid if !is_checked => {
            "valid: Fly's own test would pass, because it does not check this"
        }
        Validity::Valid if needs_overlap => {
            "valid: Fly's own test would pass, because it sends a node one request at a time"
        }
        Validity::Valid if can_occur => "valid: Fly's own test would pass this time, by luck",
        Validity::Valid => {
            "valid: Fly's own test would pass, because it hardly ever has such an execution"
        }
    })
}

fn simulate_official(text: &Text<'_>, official: &Options) -> Option<Validity> {
    let job = Job {
        part: Part::Long(0),
        seed: official.seed,
        options: official.clone(),
        clock: Clock::Virtual,
        checks_determinism: false,
        is_kept: false,
        signals: None,
    };
    let (run, checked, _) = text.session.run(&job).ok()?;
    (!run.interrupted).then_some(checked.maelstrom)
}

fn has_kill(run: &Run) -> bool {
    let mut faults = run.faults.iter();
    faults.any(|(_, fault)| matches!(fault, quipu_sim::Fault::Kill(_)))
}

/// True if requests overlap at one node, although the official test has one client for each.
fn needs_more_clients(official: &Options, run: &Run) -> bool {
    let has_overlap = run.history.iter().enumerate().any(|(index, op)| {
        let mut later = run.history[index + 1..]
            .iter()
            .take_while(|it| it.invoked < op.completed);
        later.any(|it| it.node == op.node)
    });
    has_overlap && official.concurrency <= u32::from(official.node_count)
}
