//! Runs the experiments of the lessons on many seeds.

use std::fmt;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quipu_crdt::{AddError, Forgotten, Overflow};
use quipu_harness::history::{Options, Plan, SetupError};
use quipu_harness::run::explore::{Exploration, SeedResult, explore};
use quipu_harness::run::{simulate, world_seed};
use quipu_harness::text::counted;
use quipu_harness::workload::is_unavailability;
use quipu_harness::world::MakeNode;
use quipu_node::Node;
use quipu_node::nodes::{BuiltIn, Settings};

use crate::stats::Rate;

/// The number of seeds of a measurement, unless the lesson or the user chooses another.
const SEEDS: u64 = 60;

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

impl<'a> Lab<'a> {
    /// A lab on `jobs` threads. `seeds` replaces each lesson's own number of seeds.
    pub fn new(seeds: Option<u64>, jobs: usize, watch: &'a Watch<'a>) -> Self {
        Self { seeds, jobs, watch }
    }

    /// Returns a lab that runs this number of seeds, unless the user has chosen one.
    pub(crate) fn by_default(&self, seeds: u64) -> Self {
        Self {
            seeds: self.seeds.or(Some(seeds)),
            ..*self
        }
    }

    /// The number of seeds of each measurement.
    pub(crate) fn seeds(&self) -> u64 {
        self.seeds.unwrap_or(SEEDS)
    }

    /// Tests a node on the seeds from 0 on. Only wrong answers count as failures, because faults can keep a correct
    /// node from answering.
    pub(crate) fn test(
        &self,
        label: &str,
        node: &MakeNode,
        options: &Options,
    ) -> Result<Tested, LessonError> {
        let seeds = self.seeds();
        let failures = AtomicU64::new(0);
        let run_seed = |seed| {
            let options = Options {
                seed,
                ..options.clone()
            };
            let (run, checked) = simulate(&options, &Plan::Random, world_seed(seed), node, false)?;
            if !checked.kinds.iter().all(|kind| is_unavailability(kind)) {
                failures.fetch_add(1, Ordering::Relaxed);
            }
            Ok::<_, SetupError>(SeedResult::of(&run, checked))
        };
        let watch = |so_far: &Exploration| (self.watch)(label, so_far.seeds, seeds);

        let runs = explore(0, seeds, self.jobs, &run_seed, &watch)?;
        if runs.seeds < seeds {
            return Err(LessonError::Interrupted);
        }
        Ok(Tested {
            rate: Rate::new(label, failures.into_inner(), seeds),
            runs,
        })
    }

    /// Counts the seeds from 0 on for which `fails` returns true, for experiments that do not test a node.
    pub(crate) fn count(
        &self,
        label: &str,
        mut fails: impl FnMut(u64) -> Result<bool, LessonError>,
    ) -> Result<Rate, LessonError> {
        let seeds = self.seeds();
        let mut failures = 0;
        for seed in 0..seeds {
            failures += u64::from(fails(seed)?);
            if (self.watch)(label, seed + 1, seeds).is_break() {
                return Err(LessonError::Interrupted);
            }
        }
        Ok(Rate::new(label, failures, seeds))
    }
}

impl Lab<'static> {
    /// A lab on one thread that reports no progress.
    pub fn quiet(seeds: Option<u64>) -> Self {
        Self::new(seeds, 1, &|_, _, _| ControlFlow::Continue(()))
    }
}

impl fmt::Debug for Lab<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lab")
            .field("seeds", &self.seeds)
            .field("jobs", &self.jobs)
            .finish_non_exhaustive()
    }
}

/// The results of testing one node on many seeds.
pub(crate) struct Tested {
    /// The share of failed tests.
    pub(crate) rate: Rate,
    runs: Exploration,
}

impl Tested {
    /// True if some test has failed, and every failure is of a kind that `is_expected` accepts.
    pub(crate) fn fails_only_by(&self, is_expected: impl Fn(&str) -> bool) -> bool {
        let kinds = &self.runs.kinds;
        !kinds.is_empty() && kinds.keys().all(|kind| is_expected(kind))
    }

    /// The mean number of messages between nodes and to stores, for each request of a client.
    pub(crate) fn messages(&self) -> f64 {
        self.runs.messages_per_operation()
    }
}

/// The usual test of a lesson. It is short, because a learner waits for it, often in an unoptimized build.
pub(crate) fn short_test() -> Options {
    Options {
        node_count: 3,
        concurrency: 3,
        rate: 50.0,
        time_limit: 2,
        quiet_time: 1.0,
        ..Options::default()
    }
}

/// Describes the load of a test, as the beginning of a sentence.
pub(crate) fn describe(options: &Options) -> String {
    format!(
        "Each test simulates {} with {} requests a second for {}",
        counted(options.node_count, "node"),
        options.rate,
        counted(options.time_limit, "second")
    )
}

/// The rule by which the test of a counter fails.
pub(crate) const WRONG_SUM: &str =
    "It fails if, in the end, a node does not show the sum of the confirmed adds.";

/// A built-in node with its default settings.
pub(crate) fn built_in(node: BuiltIn) -> MakeNode {
    built_in_with(node, Settings::default())
}

/// A built-in node with other settings.
pub(crate) fn built_in_with(node: BuiltIn, settings: Settings) -> MakeNode {
    Arc::new(move || node.build(&settings))
}

/// A node that exists only in the lessons.
pub(crate) fn toy<N: Node + 'static>(make: impl Fn() -> N + Send + Sync + 'static) -> MakeNode {
    Arc::new(move || Box::new(make()))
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
