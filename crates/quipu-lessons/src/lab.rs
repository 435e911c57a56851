//! Runs experiments: rates over seeds, shortest failing runs, and the same script with another node.

pub(crate) mod background;
pub(crate) mod culprit;
pub(crate) mod steps;
pub(crate) mod trim;

use std::fmt;
use std::ops::ControlFlow;

use quipu_crdt::{AddError, Forgotten, Overflow};
use quipu_harness::cause::story;
use quipu_harness::check::Checked;
use quipu_harness::history::{Options, Plan, Run, SetupError};
use quipu_harness::report::page::{PageData, RunLabels, diagram_svg};
use quipu_harness::run::explore::{Exploration, SeedResult, explore};
use quipu_harness::run::shrink::{ScriptedRun, shrink};
use quipu_harness::run::{simulate, world_seed};

use crate::report::Story;
use crate::stats::Rate;
use crate::test_node::TestNode;

/// The maximum number of runs for shrinking one failure. It takes a second or two and suffices for every failure in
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
#[derive(Clone, Debug)]
pub enum LessonError {
    /// The [`Watch`] callback ended the lesson early.
    Interrupted,
    /// A run could not begin.
    Setup(Box<SetupError>),
    /// A data type reached the limit of its numbers.
    Overflow(Overflow),
    /// A windowed counter rejected an event.
    WindowAdd(AddError),
    /// A windowed counter no longer has the window that was read.
    WindowRead(Forgotten),
}

impl fmt::Display for LessonError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the runs of the lesson failed: ")?;
        match self {
            Self::Interrupted => f.write_str("interrupted"),
            Self::Setup(error) => error.fmt(f),
            Self::Overflow(error) => error.fmt(f),
            Self::WindowAdd(error) => error.fmt(f),
            Self::WindowRead(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for LessonError {}

impl From<Overflow> for LessonError {
    fn from(error: Overflow) -> Self {
        Self::Overflow(error)
    }
}

impl From<AddError> for LessonError {
    fn from(error: AddError) -> Self {
        Self::WindowAdd(error)
    }
}

impl From<Forgotten> for LessonError {
    fn from(error: Forgotten) -> Self {
        Self::WindowRead(error)
    }
}

impl From<SetupError> for LessonError {
    fn from(error: SetupError) -> Self {
        Self::Setup(Box::new(error))
    }
}

impl<'a> Lab<'a> {
    /// A lab on `jobs` threads. `seeds` replaces each lesson's own number of seeds. `watch` receives the name of the
    /// current measurement, the seeds done, and their total.
    pub fn new(seeds: Option<u64>, jobs: usize, watch: &'a Watch<'a>) -> Self {
        Self { seeds, jobs, watch }
    }

    /// The number of seeds to run: the lab's override, or else the lesson's `default`.
    pub fn seeds(&self, default: u64) -> u64 {
        self.seeds.unwrap_or(default)
    }

    /// Measures how often a node fails its test, over the seeds from 0 on.
    pub(crate) fn explore(
        &self,
        node: &TestNode,
        options: &Options,
        seeds: u64,
    ) -> Result<Exploration, LessonError> {
        let run_seed = |seed| {
            let options = Options {
                seed,
                ..options.clone()
            };
            let (run, checked) =
                simulate(&options, &Plan::Random, world_seed(seed), &node.make, false)?;
            Ok::<_, SetupError>(SeedResult::of(&run, checked))
        };
        let watch = |so_far: &Exploration| (self.watch)(&node.label, so_far.seeds, seeds);

        let exploration = explore(0, seeds, self.jobs, &run_seed, &watch)?;
        if exploration.seeds < seeds {
            Err(LessonError::Interrupted)
        } else {
            Ok(exploration)
        }
    }

    /// Counts the seeds from 0 on for which `happens` returns true, for experiments that do not test a node. After an
    /// interruption the count is incomplete, and the caller must discard the report.
    pub(crate) fn measure_rate(
        &self,
        label: impl Into<String>,
        seeds: u64,
        mut happens: impl FnMut(u64) -> bool,
    ) -> Rate {
        let label = label.into();
        let mut hits = 0;
        for seed in 0..seeds {
            hits += u64::from(happens(seed));
            if (self.watch)(&label, seed + 1, seeds).is_break() {
                break;
            }
        }
        Rate::new(label, hits, seeds)
    }

    /// The shortest failing run, found by shrinking the run of a seed. None if the seed does not fail. An
    /// interruption is not an error here: it returns the shortest run found so far.
    pub(crate) fn shortest(
        &self,
        node: &TestNode,
        options: &Options,
        seed: u64,
    ) -> Result<Option<ScriptedRun>, LessonError> {
        let options = Options {
            seed,
            ..options.clone()
        };
        let (run, checked) =
            simulate(&options, &Plan::Random, world_seed(seed), &node.make, false)?;
        let Some(kind) = checked.kinds.first().copied() else {
            return Ok(None);
        };

        let failing = ScriptedRun {
            options,
            script: run.script(),
            world_seed: world_seed(seed),
            kind,
        };
        let label = format!("{}: shrinking", node.label);
        let (shortest, _) = shrink(failing, &node.make, SHRINK_RUNS, &mut |_, effort| {
            (self.watch)(&label, effort.runs, SHRINK_RUNS)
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

/// Runs a script with a node. Returns the run as a story without irrelevant messages, and the results of the checks.
pub(crate) fn replay(
    node: &TestNode,
    schedule: &ScriptedRun,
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

    let left_out = trim::trim(&mut run, node.repeats_messages);
    let mut story = story_of(&node.label, &schedule.options, &run, &checked, title, None);
    if left_out > 0 {
        let why = if node.repeats_messages {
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
    let sentences = story::narrate(run, checked);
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
        // Replace the checker's verdict, which says that it found nothing.
        lines.pop();
        lines.push(format!("{}: {why}.", Story::CONCLUSION));
        data.operations[operation].wrong = Some(why);
    }

    Story {
        title: title.to_owned(),
        lines,
        picture: diagram_svg(&data),
    }
}
