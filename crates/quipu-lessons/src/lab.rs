//! The laboratory: rates over seeds, shortest failing runs, and the same schedule with another node.

pub(crate) mod culprit;
mod probe;
pub(crate) mod trim;

use std::fmt;
use std::ops::ControlFlow;

use quipu_harness::cause::story;
use quipu_harness::check::Checked;
use quipu_harness::history::{Options, Plan, Run, SetupError};
use quipu_harness::report::page::{PageData, RunLabels, diagram_svg};
use quipu_harness::run::explore::{Exploration, Judged, explore};
use quipu_harness::run::shrink::{Failing, shrink};
use quipu_harness::run::{simulate, world_seed};

use crate::figures::Rate;
use crate::report::Story;
use crate::specimen::Specimen;

/// The largest number of runs for shrinking one failure. It takes a second or two and suffices for every failure in
/// the lessons.
const SHRINK_RUNS: u64 = 12_000;

/// Runs the experiments of the lessons.
#[derive(Clone, Copy)]
pub struct Lab<'a> {
    seeds: Option<u64>,
    jobs: usize,
    watch: &'a Watch<'a>,
}

/// Receives the name of the current measurement, the seeds done, and their total. Returning `Break` ends the lesson
/// early.
pub type Watch<'a> = dyn Fn(&str, u64, u64) -> ControlFlow<()> + Sync + 'a;

impl fmt::Debug for Lab<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lab")
            .field("seeds", &self.seeds)
            .field("jobs", &self.jobs)
            .finish_non_exhaustive()
    }
}

/// The reason why the runs of a lesson failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LessonError(pub String);

impl fmt::Display for LessonError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the runs of the lesson failed: {}", self.0)
    }
}

impl std::error::Error for LessonError {}

impl From<SetupError> for LessonError {
    fn from(error: SetupError) -> Self {
        Self(error.to_string())
    }
}

impl<'a> Lab<'a> {
    /// A lab on `jobs` threads. `seeds` replaces each lesson's own number of seeds. `watch` receives the name of the
    /// current measurement, the seeds done, and their total.
    pub fn new(seeds: Option<u64>, jobs: usize, watch: &'a Watch<'a>) -> Self {
        Self { seeds, jobs, watch }
    }

    /// The number of seeds to run in place of a lesson's `own` number.
    pub fn seeds(&self, own: u64) -> u64 {
        self.seeds.unwrap_or(own)
    }

    /// Measures how often a node fails its test, over the seeds from 0 on.
    pub(crate) fn explore(
        &self,
        node: &Specimen,
        options: &Options,
        seeds: u64,
    ) -> Result<Exploration, LessonError> {
        let judge = |seed| {
            let options = Options {
                seed,
                ..options.clone()
            };
            let (run, checked) =
                simulate(&options, &Plan::Random, world_seed(seed), &node.make, false)?;
            Ok::<_, SetupError>(Judged::of(&run, checked))
        };
        let watch = |so_far: &Exploration| (self.watch)(&node.label, so_far.seeds, seeds);
        let found = explore(0, seeds, self.jobs, &judge, &watch)?;
        if found.seeds < seeds {
            Err(LessonError("interrupted".into()))
        } else {
            Ok(found)
        }
    }

    /// Counts the seeds from 0 on for which `happens` returns true, for experiments that do not test a node. After an
    /// interruption it returns the count so far; the caller then discards the report.
    pub(crate) fn count(
        &self,
        what: impl Into<String>,
        seeds: u64,
        mut happens: impl FnMut(u64) -> bool,
    ) -> Rate {
        let what = what.into();
        let mut hits = 0;
        for seed in 0..seeds {
            hits += u64::from(happens(seed));
            if (self.watch)(&what, seed + 1, seeds).is_break() {
                break;
            }
        }
        Rate::new(what, hits, seeds)
    }

    /// The shortest failing run, found by shrinking the run of a seed. None if the seed does not fail.
    pub(crate) fn shortest(
        &self,
        node: &Specimen,
        options: &Options,
        seed: u64,
    ) -> Result<Option<Failing>, LessonError> {
        let options = Options {
            seed,
            ..options.clone()
        };
        let (run, checked) =
            simulate(&options, &Plan::Random, world_seed(seed), &node.make, false)?;
        let Some(kind) = checked.kinds.first().copied() else {
            return Ok(None);
        };
        let failing = Failing {
            options,
            script: run.script(),
            world_seed: world_seed(seed),
            kind,
        };
        let what = format!("{}: shrinking", node.label);
        let (shortest, _) = shrink(failing, &node.make, SHRINK_RUNS, &mut |_, effort| {
            (self.watch)(&what, effort.runs, SHRINK_RUNS)
        });
        Ok(Some(shortest))
    }
}

impl Lab<'static> {
    /// A lab on one thread that reports no progress.
    pub fn quiet(seeds: Option<u64>) -> Self {
        Self {
            seeds,
            jobs: 1,
            watch: &|_, _, _| ControlFlow::Continue(()),
        }
    }
}

/// Runs a schedule with a node and returns the run as a story.
pub(crate) fn tell(
    node: &Specimen,
    schedule: &Failing,
    title: &str,
) -> Result<(Story, Checked), LessonError> {
    let plan = Plan::Script(schedule.script.clone());
    let (mut run, checked) = simulate(
        &schedule.options,
        &plan,
        schedule.world_seed,
        &node.make,
        true,
    )?;
    let left_out = trim::trim(&mut run, node.repeats);
    let mut story = story_of(&node.label, &schedule.options, &run, &checked, title, None);
    if left_out > 0 {
        let why = if node.repeats {
            ", or that repeat a message"
        } else {
            ""
        };
        story.lines.push(format!(
            "(Left out: {left_out} messages between nodes before the first request{why}.)"
        ));
    }
    Ok((story, checked))
}

/// A traced run as sentences and as a picture. `wrong` is an error that the harness's checks do not cover: the index of
/// an operation in the history, and the reason.
pub(crate) fn story_of(
    label: &str,
    options: &Options,
    run: &Run,
    checked: &Checked,
    title: &str,
    wrong: Option<(usize, String)>,
) -> Story {
    let sentences = story::tell(run, checked);
    let labels = RunLabels {
        node: label,
        command: "",
        is_virtual: true,
        files: &[],
    };
    let mut data = PageData::from_run(options, labels, run, checked, &sentences);
    // Times in the picture start at the first request.
    data.began = data
        .operations
        .first()
        .map_or(data.began, |operation| operation.invoked);
    let mut lines = story::lines(&sentences);
    if let Some((operation, why)) = wrong {
        // The last sentence says that the checks found nothing.
        lines.pop();
        lines.push(format!("Result: {why}."));
        data.operations[operation].wrong = Some(why);
    }
    Story {
        title: title.to_owned(),
        lines,
        picture: diagram_svg(&data),
    }
}
