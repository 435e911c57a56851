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
use serde::Serialize;
use serde_json::Value as Json;

use super::SubjectError;
use super::deadline::{Lateness, passes_later, with_long_quiet_time};
use super::story::{Line, MAX_SENTENCES, lines};
use super::subject::Subject;
use crate::lab::culprit::mark_culprit;
use crate::lab::trim::shorten;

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
    /// The first seed that failed.
    pub first_failure: Option<u64>,
    /// The number of failed seeds before `first_wrong`. They pass with a longer quiet time. Counted only with
    /// `may_be_slow`.
    pub late: u64,
    /// The first seed that fails with a longer quiet time too. Set only with `may_be_slow`.
    pub first_wrong: Option<u64>,
}

/// A failing run, made as short as possible.
#[derive(Clone, Debug, Serialize)]
pub struct Failure {
    /// The seed of the run that was shrunk.
    pub seed: u64,
    /// Set if that run fails only because of the deadline.
    pub late: Option<Lateness>,
    /// The summary of the short run.
    pub summary: Vec<String>,
    /// The short run in sentences.
    pub story: Vec<Line>,
    /// Its page, a whole HTML document.
    pub page: String,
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
    let late = if valid {
        None
    } else {
        Lateness::measure(subject, options, seed)
    };
    blame_deadline(&mut checked, late.as_ref());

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
    Ok(Explained {
        valid,
        verdict: checked.verdict.sentence(),
        late,
        summary: summary::lines(options, &run, &checked),
        results: results::to_json(options, &subject.label, &run, &checked),
        page: page::render(&PageData::from_run(options, labels, &run, &checked, shown)),
        story: lines(&run, &checked, sentences, &[]),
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
        if seed_passes(subject, &options)? {
            continue;
        }

        explored.failed += 1;
        explored.first_failure.get_or_insert(seed);
        if may_be_slow && explored.first_wrong.is_none() {
            if is_late(subject, &options) {
                explored.late += 1;
            } else {
                explored.first_wrong = Some(seed);
            }
        }
    }
    Ok(explored)
}

/// True if the run of the options' seed is valid. A crash or a malformed reply of a program is an error, as it is for
/// a learner's source that runs in an interpreter inside the simulator.
pub(super) fn seed_passes(subject: &Subject, options: &Options) -> Result<bool, SubjectError> {
    let (run, checked) = subject.run(options, &Plan::Random, world_seed(options.seed), false)?;
    let is_error = |kind| matches!(kind, MistakeKind::Exited | MistakeKind::MalformedReply);
    match run.mistakes.iter().find(|mistake| is_error(mistake.kind)) {
        Some(mistake) => Err(SubjectError::Mistake(Box::new(mistake.clone()))),
        None => Ok(checked.verdict == Validity::Valid),
    }
}

/// True if the failed run of the options' seed only needs more time.
pub(super) fn is_late(subject: &Subject, options: &Options) -> bool {
    passes_later(subject, options, &Plan::Random, world_seed(options.seed))
}

/// Shrinks the run of the options' seed, and describes the result. `None` if the run is valid. `watch` can end the
/// shrinking early.
///
/// If a wrong run shrinks to one that is only late, it starts again with a longer quiet time. It describes the original
/// run if the failure has no kind to preserve, or if the short run passes when it is repeated.
pub fn shortest_failure(
    subject: &Subject,
    options: &Options,
    watch: &mut dyn FnMut(Effort) -> ControlFlow<()>,
) -> Result<Option<Failure>, SubjectError> {
    let seed = world_seed(options.seed);
    let (run, checked) = subject.run(options, &Plan::Random, seed, true)?;
    if checked.verdict == Validity::Valid {
        return Ok(None);
    }

    let late = Lateness::measure(subject, options, seed);
    let Some(kind) = checked.kinds.first().copied() else {
        return Ok(Some(describe_failure(
            subject,
            options,
            options.seed,
            (run, checked),
            late,
            None,
        )));
    };

    let failing = ScriptedRun {
        options: options.clone(),
        script: run.script(),
        world_seed: seed,
        kind,
    };
    let short = shrink_within_limits(subject, failing, watch);
    let plan = Plan::Script(short.script.clone());
    let with_long_quiet_time = with_long_quiet_time(options);
    // A node can be both wrong and slow. Its shortest run must show that it is wrong.
    if late.is_none()
        && *options != with_long_quiet_time
        && passes_later(subject, &short.options, &plan, short.world_seed)
    {
        return shortest_failure(subject, &with_long_quiet_time, watch);
    }

    let rerun = subject.run(&short.options, &plan, short.world_seed, true)?;
    // A program that does not depend on the seed alone may pass this time.
    Ok(Some(if rerun.1.verdict == Validity::Valid {
        describe_failure(subject, options, options.seed, (run, checked), late, None)
    } else {
        describe_failure(
            subject,
            &short.options,
            options.seed,
            rerun,
            late,
            Some(&short),
        )
    }))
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

/// Describes a failed run. If it was shrunk, `script` is its script, which is replayed to find the step that goes
/// wrong.
fn describe_failure(
    subject: &Subject,
    options: &Options,
    seed: u64,
    (mut run, mut checked): (Run, Checked),
    late: Option<Lateness>,
    script: Option<&ScriptedRun>,
) -> Failure {
    let probed = script.zip(subject.constructor());
    let readings = probed.map(|(script, make)| mark_culprit(script, make, &run, &mut checked));
    blame_deadline(&mut checked, late.as_ref());
    let summary = summary::lines(options, &run, &checked);

    shorten(&mut run, &checked);
    let sentences = narrate(&run, &checked);
    let labels = RunLabels {
        node: &subject.label,
        command: "",
        is_virtual: true,
        files: &[],
    };
    let page = page::render(&PageData::from_run(
        options, labels, &run, &checked, &sentences,
    ));
    Failure {
        seed,
        late,
        summary,
        story: lines(&run, &checked, sentences, &readings.unwrap_or_default()),
        page,
    }
}

/// Replaces the causes of a run that only missed the deadline. They would blame messages that had merely not been sent
/// yet.
fn blame_deadline(checked: &mut Checked, late: Option<&Lateness>) {
    if let Some(late) = late {
        checked.causes = vec![late.cause()];
    }
}
