//! The grader of the course's tasks, in the browser and in the terminal.
//!
//! A node solves a task if it passes three parts, the shortest first:
//!
//! 1. [`search`] runs short executions. Its counterexample is the best explanation that a failure can have. The
//!    challenges begin with the same search.
//! 2. Test runs with fixed seeds add a long random load, with faults.
//! 3. *Scenes* are scripted runs that check the demands of the task's text, such as the use of a lock.
//!
//! All three see only messages, so the [`Subject`] may be a node in the simulator or a program in any language. [`grade`]
//! does everything in order. The course's web page instead calls its parts, [`search_task`], [`many`], [`shortest_failure`]
//! and [`assess`], in several web workers.
//!
//! | file | content |
//! |---|---|
//! | `rules` | the rules in `task.json`, and their description |
//! | `subject` | the node under test, and its world |
//! | `search` | short executions |
//! | `runs` | test runs, and the shrinking of one that fails |
//! | `failure`, `story` | a short failing run, and its sentences |
//! | `steps`, `culprit` | the steps of that run, and the one at which it goes wrong |
//! | `trim`, `background` | remove the messages that its story does not need |
//! | `inputs` | the messages of that run, for the course's figure |
//! | `replay` | repeats a run, and probes each node's value |
//! | `error` | the reasons why a run has no verdict |
//! | `deadline` | distinguishes a slow node from a wrong one |
//! | [`scene`] | plays a script, and records all messages |
//! | `stage`, `session`, `updates` | the building blocks of scenes |
//! | `requirements`, `rare`, `edges`, `many_changes` | the scenes that check the requirements |
//! | `merges`, `trials` | the laws of merge functions; *trials*, which are loads with goals such as a latency |
//! | `techniques` | the scenes that detect which *techniques*, such as gossip, a solution uses |
//! | `verdict` | the result, and its text |
//! | [`challenge`] | the grader of the Gossip Glomers challenges |

mod background;
pub mod challenge;
mod culprit;
mod deadline;
mod edges;
mod error;
mod failure;
mod inputs;
mod many_changes;
mod merges;
mod rare;
mod replay;
mod requirements;
mod rules;
mod runs;
pub mod scene;
mod search;
mod session;
mod stage;
mod steps;
mod story;
mod subject;
mod techniques;
mod trials;
mod trim;
mod updates;
mod verdict;

use std::cell::RefCell;
use std::ops::ControlFlow;

use quipu_harness::history::Options;
use quipu_harness::model_check::{Effort, Limits, SearchError};
use serde::Serialize;

use crate::stats::Table;
pub use deadline::Lateness;
pub use error::SubjectError;
pub use failure::{Failure, Length, StoreChange};
pub use inputs::{Input, InputKind};
pub use replay::Replay;
pub use rules::{Rules, RulesError, conditions, parse_options};
use runs::FailedRun;
pub use runs::{Explained, Explored, many, shortest_failure, test};
pub use search::{Found, Searched, search, search_task};
use stage::Stage;
pub use story::{Arrow, Line, StoreStep};
pub use subject::{Cluster, Subject};
pub use verdict::{Grade, Verdict};

/// The number of test runs that a solution must pass. The search finds the rare failures that so few runs could miss.
pub const PROGRAM_RUNS: u64 = 20;

/// The [`Progress::stage`] while a failing run is shrunk. A `Break` during it ends only the shrinking, not the grading.
pub const SHRINKING: &str = "shrinking the failure";

/// The seeds of a task's test runs.
#[derive(Clone, Copy, Debug)]
pub struct Seeds {
    /// The number of consecutive seeds, from that of the task on.
    pub count: u64,
    /// A seed that runs before the others, because it has failed last time.
    pub first: Option<u64>,
}

/// The progress of [`grade`].
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// A description of the current activity.
    pub stage: &'static str,
    /// The runs of this activity so far.
    pub done: u64,
    /// Their planned number; 0 if it is unknown.
    pub total: u64,
}

/// The result of a task's scripted scenes.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Assessment {
    /// The reasons why the node does not solve the task. Code is in backticks.
    pub unmet: Vec<String>,
    /// The techniques that it was observed to use, if it solves the task.
    pub techniques: Vec<&'static str>,
    /// The measurements, if the task has trials.
    pub table: Option<Table>,
    /// The number of scenes.
    pub scenes: u64,
}

/// Grades a node: the search, the test runs, and the task's scenes. The first failure, other than converging too slowly,
/// ends the grading; only the merge laws and the trials follow, without progress reports.
///
/// `watch` receives the progress. A `Break` interrupts the grading, except between scenes. `on_failure` receives a
/// sentence about the first test run that fails, before it is shrunk.
pub fn grade(
    subject: &Subject,
    rules: &Rules,
    seeds: Seeds,
    watch: &mut dyn FnMut(Progress) -> ControlFlow<()>,
    on_failure: &dyn Fn(&str),
) -> Grade {
    let mut grade = Grade {
        coverage: None,
        runs: 0,
        scenes: 0,
        verdict: Verdict::Interrupted,
        unmet: Vec::new(),
        table: None,
    };
    grade.verdict = decide(subject, rules, seeds, watch, on_failure, &mut grade)
        .unwrap_or_else(Verdict::Broken);

    // A broken law often explains a wrong result, or a crash on a number that has grown without limit.
    if matches!(grade.verdict, Verdict::Wrong(_) | Verdict::Broken(_)) {
        let stage = Stage::new(subject, &rules.options, &|_| {});
        let Assessment { unmet, table, .. } =
            check_laws_and_trials(&stage, rules).unwrap_or_default();
        grade.scenes = stage.scenes();
        grade.unmet = unmet;
        grade.table = table;
    }
    grade
}

/// Returns the verdict. Writes the counts and the trials' table to `grade`.
fn decide(
    subject: &Subject,
    rules: &Rules,
    seeds: Seeds,
    watch: &mut dyn FnMut(Progress) -> ControlFlow<()>,
    on_failure: &dyn Fn(&str),
    grade: &mut Grade,
) -> Result<Verdict, SubjectError> {
    let shared = RefCell::new(&mut *watch);
    let on_start = |Effort { starts, .. }| {
        shared.borrow_mut()(Progress {
            stage: "short executions",
            done: starts,
            total: Limits::QUICK.starts,
        })
    };
    let mut searched = match search_task(subject, rules, &on_start) {
        Ok(searched) => searched,
        Err(SearchError::Interrupted) => return Ok(Verdict::Interrupted),
        Err(SearchError::Unusable(reason)) => return Err(SubjectError::Unusable(reason)),
    };
    if let Some(found) = searched.as_mut().and_then(Searched::take_urgent) {
        return Ok(Verdict::Wrong(Box::new(found.failure)));
    }

    let verdict = run_tests_and_scenes(subject, rules, seeds, watch, on_failure, grade)?;
    let Some(Searched {
        coverage, found, ..
    }) = searched
    else {
        return Ok(verdict);
    };
    Ok(match (verdict, found) {
        (Verdict::Solved | Verdict::TooSlow(..), Some(found)) => {
            Verdict::Wrong(Box::new(found.failure))
        }
        (verdict, _) => {
            grade.coverage = Some(coverage);
            verdict
        }
    })
}

fn run_tests_and_scenes(
    subject: &Subject,
    rules: &Rules,
    seeds: Seeds,
    watch: &mut dyn FnMut(Progress) -> ControlFlow<()>,
    on_failure: &dyn Fn(&str),
    grade: &mut Grade,
) -> Result<Verdict, SubjectError> {
    // The first run that failed only because the nodes converged after the quiet time.
    let mut first_late_run = None;
    let usual = (0..seeds.count).map(|offset| rules.options.seed.wrapping_add(offset));
    let others = usual.filter(|seed| Some(*seed) != seeds.first);
    for seed in seeds.first.into_iter().chain(others) {
        let progress = Progress {
            stage: "test runs",
            done: grade.runs,
            total: seeds.count,
        };
        if watch(progress).is_break() {
            return Ok(Verdict::Interrupted);
        }

        grade.runs += 1;
        let options = Options {
            seed,
            ..rules.options.clone()
        };
        let Some(failed) = FailedRun::find(subject, &options)? else {
            continue;
        };
        if first_late_run.is_none() {
            on_failure(&format!(
                "The run with seed {seed} fails: {}.",
                failed.symptom()
            ));
        }
        if failed.is_late(subject) {
            first_late_run.get_or_insert((options, failed));
            continue;
        }

        return shrink(subject, &failed, None, watch).map(Verdict::Wrong);
    }

    let progress = |done| Progress {
        stage: "requirements",
        done,
        total: 0,
    };
    if watch(progress(0)).is_break() {
        return Ok(Verdict::Interrupted);
    }
    let watch = RefCell::new(watch);
    let on_scene = |done| _ = watch.borrow_mut()(progress(done));
    let Assessment {
        unmet,
        table,
        scenes,
        ..
    } = run_scenes(subject, rules, &on_scene, check_all);
    grade.scenes = scenes;
    grade.table = table;

    let Some((options, failed)) = first_late_run else {
        return Ok(if unmet.is_empty() {
            Verdict::Solved
        } else {
            Verdict::Unmet(unmet)
        });
    };

    let late = Lateness::measure(subject, &options);
    // "Too slow" implies that the node is otherwise correct, so it applies only if all requirements are met.
    if !unmet.is_empty() {
        return Ok(Verdict::Unmet([unmet, vec![late.reason()]].concat()));
    }
    let failure = shrink(subject, &failed, Some(late.clone()), watch.into_inner())?;
    Ok(Verdict::TooSlow(late, failure))
}

/// Shrinks a failed run, and reports the progress to `watch`.
fn shrink(
    subject: &Subject,
    failed: &FailedRun,
    late: Option<Lateness>,
    watch: &mut dyn FnMut(Progress) -> ControlFlow<()>,
) -> Result<Box<Failure>, SubjectError> {
    let shortest = failed.shortest(subject, late, &mut |effort| {
        watch(Progress {
            stage: SHRINKING,
            done: effort.runs,
            total: 0,
        })
    });
    shortest.map(Box::new)
}

/// Checks all requirements of a task on a node that has passed its test runs, and recognizes its techniques.
pub fn assess(subject: &Subject, rules: &Rules) -> Assessment {
    run_scenes(subject, rules, &|_| {}, |stage, rules| {
        let mut assessment = check_all(stage, rules)?;
        if assessment.unmet.is_empty() {
            assessment.techniques = techniques::detect(stage);
        }
        Ok(assessment)
    })
}

/// Checks only the merge laws and the trials of a task. Their results help a learner even while the test runs fail.
pub fn assess_laws_and_trials(subject: &Subject, rules: &Rules) -> Assessment {
    run_scenes(subject, rules, &|_| {}, check_laws_and_trials)
}

/// Checks laws, trials and requirements.
fn check_all(stage: &Stage<'_>, rules: &Rules) -> Result<Assessment, SubjectError> {
    let mut assessment = check_laws_and_trials(stage, rules)?;
    assessment.unmet.extend(requirements::unmet(stage, rules)?);
    Ok(assessment)
}

fn check_laws_and_trials(stage: &Stage<'_>, rules: &Rules) -> Result<Assessment, SubjectError> {
    let broken_laws = merges::unmet(stage, &rules.merges)?;
    let (missed_goals, table) = trials::run(stage, &rules.trials)?;
    Ok(Assessment {
        unmet: [broken_laws, missed_goals].concat(),
        table,
        ..Assessment::default()
    })
}

/// Runs `check` on a new [`Stage`], the context of scenes. An error of the node becomes an unmet requirement.
fn run_scenes(
    subject: &Subject,
    rules: &Rules,
    on_scene: &dyn Fn(u64),
    check: fn(&Stage<'_>, &Rules) -> Result<Assessment, SubjectError>,
) -> Assessment {
    let stage = Stage::new(subject, &rules.options, on_scene);
    let assessment = check(&stage, rules).unwrap_or_else(|error| Assessment {
        unmet: vec![format!(
            "The code fails in a run that checks the task's requirements: {error}"
        )],
        ..Assessment::default()
    });
    Assessment {
        scenes: stage.scenes(),
        ..assessment
    }
}
