//! The grader of the course's tasks, in the browser and in the terminal.
//!
//! A node solves a task if it passes test runs with random requests and faults, and then meets the task's requirements
//! in scripted scenes. Both see only messages, so the [`Subject`] may be a node in the simulator or a program in any
//! language. [`grade`] does everything in order. The page calls its parts, [`many`], [`shortest`] and [`assess`], in
//! several workers.
//!
//! | file | content |
//! |---|---|
//! | `rules` | the rules in `task.json`, and their description |
//! | `subject` | the node under test, and its world |
//! | `runs`, `story` | test runs, the shortest failure, and its sentences |
//! | `error` | the reasons why a run has no verdict |
//! | `deadline` | distinguishes a slow node from a wrong one |
//! | [`scene`] | plays a script, and records all messages |
//! | `stage`, `updates` | the building blocks of experiments |
//! | `requirements`, `redelivery`, `rare` | the experiments for `requires` |
//! | `merges`, `trials` | the laws of merge functions; measurements with goals |
//! | `techniques` | the experiments for praise |
//! | `verdict` | the result, and its text |

mod deadline;
mod error;
mod merges;
mod rare;
mod redelivery;
mod requirements;
mod rules;
mod runs;
pub mod scene;
mod stage;
mod story;
mod subject;
mod techniques;
mod trials;
mod updates;
mod verdict;

use std::cell::RefCell;
use std::ops::ControlFlow;

use quipu_harness::history::Options;
use serde::Serialize;

use crate::stats::Table;
pub use deadline::Lateness;
pub use error::SubjectError;
pub use rules::{Rules, RulesError, conditions, parse_options};
pub use runs::{Explained, Explored, Failure, many, shortest, test};
use stage::Stage;
pub use story::{Arrow, Line};
pub use subject::{Cluster, Subject};
pub use verdict::{Grade, Verdict};

/// The number of test runs for a program. Scenes catch the taught mistakes that so few runs could miss.
pub const PROGRAM_RUNS: u64 = 20;

/// The stage in which a failing run is shrunk. Ending it early keeps the verdict.
pub const SHRINKING: &str = "shrinking the failure";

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

/// Grades a node with the first `runs` seeds. `watch` is called between runs, and can end the grading.
pub fn grade(
    subject: &Subject,
    rules: &Rules,
    runs: u64,
    watch: &mut dyn FnMut(Progress) -> ControlFlow<()>,
) -> Grade {
    let mut grade = Grade {
        runs: 0,
        scenes: 0,
        verdict: Verdict::Interrupted,
        unmet: Vec::new(),
        table: None,
    };
    grade.verdict = decide(subject, rules, runs, watch, &mut grade).unwrap_or_else(Verdict::Broken);

    // A broken law often explains a wrong result, or a crash on a number that has grown without limit.
    if matches!(grade.verdict, Verdict::Wrong(_) | Verdict::Broken(_)) {
        let stage = Stage::new(subject, &rules.options, &|_| {});
        let Assessment { unmet, table, .. } = laws_and_trials(&stage, rules).unwrap_or_default();
        grade.scenes = stage.scenes();
        grade.unmet = unmet;
        grade.table = table;
    }
    grade
}

/// Returns the verdict, and records everything else in `grade`.
fn decide(
    subject: &Subject,
    rules: &Rules,
    runs: u64,
    watch: &mut dyn FnMut(Progress) -> ControlFlow<()>,
    grade: &mut Grade,
) -> Result<Verdict, SubjectError> {
    let mut late = None;
    for done in 0..runs {
        let progress = Progress {
            stage: "test runs",
            done,
            total: runs,
        };
        if watch(progress).is_break() {
            return Ok(Verdict::Interrupted);
        }

        grade.runs += 1;
        let options = Options {
            seed: rules.options.seed.wrapping_add(done),
            ..rules.options.clone()
        };
        if runs::seed_passes(subject, &options)? {
            continue;
        }
        if runs::is_late(subject, &options) {
            late.get_or_insert(options);
            continue;
        }

        let failure = shortest(subject, &options, &mut |effort| {
            watch(Progress {
                stage: SHRINKING,
                done: effort.runs,
                total: 0,
            })
        })?;
        return Ok(Verdict::Wrong(Box::new(
            failure.ok_or(SubjectError::Unrepeatable)?,
        )));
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
        techniques,
        table,
        scenes,
    } = on_stage(subject, rules, &on_scene, all_scenes);
    grade.scenes = scenes;
    grade.table = table;

    let Some(options) = late else {
        return Ok(if unmet.is_empty() {
            Verdict::Solved { techniques }
        } else {
            Verdict::Unmet(unmet)
        });
    };

    let late = Lateness::of(
        subject,
        &options,
        quipu_harness::run::world_seed(options.seed),
    );
    let late = late.ok_or(SubjectError::Unrepeatable)?;
    // "Too slow" implies that the node is otherwise correct, so it applies only if all requirements are met.
    Ok(if unmet.is_empty() {
        Verdict::TooSlow(late)
    } else {
        Verdict::Unmet([unmet, vec![late.reason()]].concat())
    })
}

/// Checks all requirements of a task on a node that has passed its test runs, and recognizes its techniques.
pub fn assess(subject: &Subject, rules: &Rules) -> Assessment {
    on_stage(subject, rules, &|_| {}, all_scenes)
}

/// Checks only the laws and trials of a task. They help a learner also while the test runs fail.
pub fn examine(subject: &Subject, rules: &Rules) -> Assessment {
    on_stage(subject, rules, &|_| {}, laws_and_trials)
}

fn all_scenes(stage: &Stage<'_>, rules: &Rules) -> Result<Assessment, SubjectError> {
    let mut assessment = laws_and_trials(stage, rules)?;
    assessment.unmet.extend(requirements::unmet(stage, rules)?);
    if assessment.unmet.is_empty() {
        assessment.techniques = techniques::of(stage);
    }
    Ok(assessment)
}

fn laws_and_trials(stage: &Stage<'_>, rules: &Rules) -> Result<Assessment, SubjectError> {
    let broken = merges::unmet(stage, &rules.merges)?;
    let (missed, table) = trials::run(stage, &rules.trials)?;
    Ok(Assessment {
        unmet: [broken, missed].concat(),
        table,
        ..Assessment::default()
    })
}

fn on_stage(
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
