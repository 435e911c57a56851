//! The test runs of a task: one seed with its explanation, many seeds, and the shortest failure.
//!
//! The *subject* is the node under test. The *deadline* is the end of the task's quiet time. A run is *late* if it
//! fails, but passes with a longer quiet time.

use std::ops::ControlFlow;

use quipu_harness::cause::story::narrate;
use quipu_harness::check::{Checked, Validity};
use quipu_harness::history::{MistakeKind, Options, Plan, Run};
use quipu_harness::report::page::{self, PageData, RunLabels};
use quipu_harness::report::{results, summary};
use quipu_harness::run::shrink::{Budget, Effort, ScriptedRun, shrink, shrink_program};
use quipu_harness::run::world_seed;
use quipu_harness::workload::is_unavailability;
use serde::Serialize;
use serde_json::{Value as Json, json};

use super::SubjectError;
use super::culprit::{late_change, mark_culprit};
use super::deadline::{Lateness, is_late, with_long_quiet_time};
use super::failure::Failure;
use super::replay::{Replay, Traced};
use super::steps::Steps;
use super::story::{Line, MAX_SENTENCES, Mark, lines};
use super::subject::Subject;

/// The maximum number of runs for shrinking a failure in the simulator. They take a few seconds.
const SHRINK_RUNS: u64 = 6_000;
/// The maximum number of operations in all runs of one shrinking together.
const SHRINK_OPERATIONS: usize = 200_000;

/// One test with its explanation.
#[derive(Clone, Debug, Serialize)]
pub struct Explained {
    /// True if the verdict is valid, and false if it is invalid or unknown.
    pub valid: bool,
    /// The verdict in one sentence.
    pub verdict: &'static str,
    /// Set if the run fails only because of the deadline.
    pub late: Option<Lateness>,
    /// The summary that `quipu test` prints.
    pub summary: Vec<String>,
    /// The content of `results.json`.
    pub results: Json,
    /// The run in sentences. A long run is reduced to the cause of its failure, if one is known.
    pub story: Vec<Line>,
    /// The page of the run, a whole HTML document.
    pub page: String,
}

/// The outcome of many seeds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Explored {
    /// The number of seeds that were run.
    pub done: u64,
    /// The number of seeds without a valid verdict.
    pub failed: u64,
    /// The number of failed seeds without a wrong result: the nodes did not answer enough requests in time.
    pub unanswered: u64,
    /// The first seed that failed.
    pub first_failure: Option<u64>,
    /// The number of failed seeds before `first_wrong`. They pass with a longer quiet time. Counted only with
    /// `may_be_slow`.
    pub late: u64,
    /// The first seed that fails with a longer quiet time too. Set only with `may_be_slow`.
    pub first_wrong: Option<u64>,
}

/// Runs the test with the options' seed, and explains its result. The page of the run mentions `command` and `files`.
pub fn test(
    subject: &Subject,
    options: &Options,
    command: &str,
    files: &[String],
) -> Result<Explained, SubjectError> {
    let seed = world_seed(options.seed);
    let (run, mut checked) = subject.run(options, &Plan::Random, seed, true)?;
    let valid = checked.verdict == Validity::Valid;
    let late = (!valid && is_late(subject, &Replay::of_seed(options), &run, &checked))
        .then(|| Lateness::measure(subject, options));
    blame_deadline(&mut checked, late.as_ref());
    Replay::of_seed(options).confirm(subject, &run, &mut checked);

    let sentences = narrate(&run, &checked);
    let shown = if sentences.len() <= MAX_SENTENCES {
        &sentences[..]
    } else {
        &[]
    };
    let labels = RunLabels {
        node: &subject.label,
        command,
        is_virtual: true,
        files,
    };
    let marked = Mark::of_test_run(&run, &checked);
    Ok(Explained {
        valid,
        verdict: checked.verdict.sentence(),
        late,
        summary: summary::lines(options, &run, &checked),
        results: results::to_json(options, &subject.label, &run, &checked),
        page: page::render(&PageData::from_run(options, labels, &run, &checked, shown)),
        story: lines(&run, &checked, sentences, &Steps::default(), marked),
    })
}

/// Runs `seeds` consecutive seeds, starting at the options' seed. With `may_be_slow`, each failed run is repeated with
/// a longer quiet time, until the first one that fails again.
pub fn many(
    subject: &Subject,
    options: &Options,
    seeds: u64,
    may_be_slow: bool,
) -> Result<Explored, SubjectError> {
    let mut explored = Explored::default();
    for seed in (0..seeds).map(|offset| options.seed.wrapping_add(offset)) {
        let options = Options {
            seed,
            ..options.clone()
        };
        explored.done += 1;
        let Some(failed) = FailedRun::find(subject, &options)? else {
            continue;
        };

        explored.failed += 1;
        let kinds = &failed.checked.kinds;
        explored.unanswered += u64::from(kinds.iter().all(|kind| is_unavailability(kind)));
        explored.first_failure.get_or_insert(seed);
        if may_be_slow && explored.first_wrong.is_none() {
            if failed.is_late(subject) {
                explored.late += 1;
            } else {
                explored.first_wrong = Some(seed);
            }
        }
    }
    Ok(explored)
}

/// Shrinks the run of the options' seed, and describes the result. `None` if the run is valid. `watch` can end the
/// shrinking early.
pub fn shortest_failure(
    subject: &Subject,
    options: &Options,
    watch: &mut dyn FnMut(Effort) -> ControlFlow<()>,
) -> Result<Option<Failure>, SubjectError> {
    let Some(failed) = FailedRun::find(subject, options)? else {
        return Ok(None);
    };
    let late = failed
        .is_late(subject)
        .then(|| Lateness::measure(subject, options));
    failed.shortest(subject, late, watch).map(Some)
}

/// A test run that is not valid.
pub(super) struct FailedRun {
    replay: Replay,
    run: Run,
    checked: Checked,
}

impl FailedRun {
    /// Runs the options' seed. `None` if the run is valid. A crash or a malformed reply of a program is an error, as it
    /// is for a learner's source that runs in an interpreter inside the simulator.
    pub(super) fn find(subject: &Subject, options: &Options) -> Result<Option<Self>, SubjectError> {
        let replay = Replay::of_seed(options);
        let (run, checked) = subject.run(options, &Plan::Random, replay.world_seed, false)?;

        let is_error = |kind| matches!(kind, MistakeKind::Exited | MistakeKind::MalformedReply);
        if let Some(mistake) = run.mistakes.iter().find(|mistake| is_error(mistake.kind)) {
            return Err(SubjectError::Mistake(Box::new(mistake.clone())));
        }
        Ok((checked.verdict != Validity::Valid).then_some(Self {
            replay,
            run,
            checked,
        }))
    }

    /// The first wrong result, as a sentence without a full stop.
    pub(super) fn symptom(&self) -> &str {
        let checked = &self.checked;
        let findings = std::iter::once(checked.workload()).chain(&checked.findings);
        let mut failed = findings.filter(|finding| finding.validity != Validity::Valid);
        let mut wrong_reads = checked.reads.iter().flat_map(|check| &check.examples);
        failed
            .find_map(|finding| finding.sentence.as_deref())
            .or_else(|| wrong_reads.next().map(|example| example.text.as_str()))
            .or_else(|| checked.kinds.first().copied())
            .unwrap_or("its results cannot be checked")
    }

    /// True if the run only needs more time.
    pub(super) fn is_late(&self, subject: &Subject) -> bool {
        is_late(subject, &self.replay, &self.run, &self.checked)
    }

    /// Shrinks the run, and describes the result. It describes the whole run if the failure has no kind to preserve, if
    /// `watch` breaks at once, or if the short run passes when it is repeated.
    pub(super) fn shortest(
        &self,
        subject: &Subject,
        late: Option<Lateness>,
        watch: &mut dyn FnMut(Effort) -> ControlFlow<()>,
    ) -> Result<Failure, SubjectError> {
        let options = &self.replay.options;
        if let Some(short) = self.shrink(subject, watch) {
            let traced = short.trace(subject)?;
            let fails = traced.checked.verdict != Validity::Valid;
            if fails && (late.is_some() || !is_late(subject, &short, &traced.run, &traced.checked))
            {
                return Ok(describe_failure(
                    subject,
                    &short,
                    options.seed,
                    traced,
                    late,
                ));
            }

            // A node can be both wrong and slow. Its shortest run must show that it is wrong.
            let longer = with_long_quiet_time(options);
            if fails
                && longer != *options
                && let Some(wrong) = Self::find(subject, &longer)?
            {
                return wrong.shortest(subject, None, watch);
            }
        }

        let traced = self.replay.trace(subject)?;
        if traced.checked.verdict == Validity::Valid {
            return Err(SubjectError::Unrepeatable);
        }
        Ok(describe_failure(
            subject,
            &self.replay,
            options.seed,
            traced,
            late,
        ))
    }

    fn shrink(
        &self,
        subject: &Subject,
        watch: &mut dyn FnMut(Effort) -> ControlFlow<()>,
    ) -> Option<Replay> {
        watch(Effort {
            runs: 0,
            exhausted: false,
        })
        .continue_value()?;
        let failing = ScriptedRun {
            options: self.replay.options.clone(),
            script: self.run.script(),
            world_seed: self.replay.world_seed,
            kind: self.checked.kinds.first()?,
        };

        let short = shrink_within_limits(subject, failing, watch);
        // A candidate may have crashed the node. The shortest run so far has not.
        subject.forget_error();
        Some(Replay {
            options: short.options,
            script: Some(short.script),
            world_seed: short.world_seed,
        })
    }
}

/// Shrinks a run until a limit is reached, the node's code raises an error, or `watch` breaks.
fn shrink_within_limits(
    subject: &Subject,
    failing: ScriptedRun,
    watch: &mut dyn FnMut(Effort) -> ControlFlow<()>,
) -> ScriptedRun {
    let mut operations = 0;
    let mut watch = |failing: &ScriptedRun, effort| {
        operations += failing.script.operations.len();
        subject.break_on_error()?;
        if operations > SHRINK_OPERATIONS {
            ControlFlow::Break(())
        } else {
            watch(effort)
        }
    };

    let attempt =
        |options: &Options, plan: &Plan, seed| subject.run(options, plan, seed, false).ok();
    match subject.constructor() {
        Some(make) => shrink(failing, make, SHRINK_RUNS, &mut watch).0,
        None => shrink_program(failing, &attempt, Budget::QUICK, &mut watch).0,
    }
}

/// Describes a failed run, and marks the step that goes wrong. `seed` is that of the test run.
fn describe_failure(
    subject: &Subject,
    replay: &Replay,
    seed: u64,
    traced: Traced,
    late: Option<Lateness>,
) -> Failure {
    let options = &replay.options;
    let Traced {
        run,
        mut checked,
        steps,
    } = traced;
    mark_culprit(options, &run, &steps, &mut checked);
    blame_deadline(&mut checked, late.as_ref());
    if late.is_some() {
        checked
            .causes
            .splice(0..0, late_change(options, &run, &steps));
    }
    replay.confirm(subject, &run, &mut checked);

    Failure {
        seed: Some(seed),
        late,
        replay: json!(replay).to_string(),
        ..Failure::of_run(&subject.label, options, run, &checked, &steps)
    }
}

/// Replaces the causes of a run that only missed the deadline. They would blame messages that had merely not been sent
/// yet.
fn blame_deadline(checked: &mut Checked, late: Option<&Lateness>) {
    if let Some(late) = late {
        checked.causes = vec![late.cause()];
    }
}

#[cfg(test)]
mod tests {
    use quipu_harness::history::Workload;
    use quipu_harness::world::MakeNode;

    use super::*;
    use crate::lab::toy;
    use crate::toys::{Gossiping, LastWriter, OneNumber, ROUND};

    /// Shrinks the run of `seed`, and returns the marked line.
    fn culprit(node: &MakeNode, workload: Workload, seed: u64) -> Line {
        let options = Options {
            workload,
            seed,
            node_count: 3,
            rate: 50.0,
            time_limit: 1,
            quiet_time: 1.0,
            ..Options::default()
        };
        let subject = Subject::simulated("", std::sync::Arc::clone(node));
        let failure = shortest_failure(&subject, &options, &mut |_| ControlFlow::Continue(()));
        let story = failure.unwrap().unwrap().story;
        story.into_iter().find(|line| line.guilty).unwrap()
    }

    #[test]
    #[ignore = "slow: long simulation"]
    fn the_merge_that_loses_an_update_is_marked() {
        let maximum = toy(|| Gossiping::in_rounds(OneNumber::default(), ROUND));
        let last_writer = toy(|| Gossiping::in_rounds(LastWriter::default(), ROUND));
        for (node, workload) in [
            (maximum, Workload::GCounter),
            (last_writer, Workload::MvRegister),
        ] {
            for seed in 0..3 {
                let line = culprit(&node, workload, seed);
                let message = &line.messages[0];
                assert!(message.from.starts_with('n'), "{line:?}");
                assert_eq!(message.value.as_ref(), Some(&line.values[&message.to]));
            }
        }
    }

    #[test]
    fn an_add_that_never_leaves_its_node_is_marked() {
        let silent = toy(|| Gossiping::in_rounds(OneNumber::default(), ROUND * 100_000));
        let line = culprit(&silent, Workload::GCounter, 0);
        let message = &line.messages[0];
        assert!(
            message.from.starts_with('c') && message.label.starts_with("add"),
            "{line:?}"
        );
    }
}
