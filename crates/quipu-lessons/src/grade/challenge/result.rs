//! The results of a challenge's parts, and the verdict that follows from them.

use std::collections::BTreeMap;

use quipu_harness::check::{Checked, Goal, Validity};
use quipu_harness::history::{Mistake, MistakeKind, Run};
use quipu_harness::model_check::Breakdown;
use quipu_harness::run::placement::Promise;
use quipu_harness::run::reliance::Reliance;

use super::{Clock, Clocks, Job, Part, Runner};
use crate::grade::{Found, Searched};

/// The verdict on a run or on a challenge, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    /// All checks have passed.
    Passed,
    /// Too little is known for a verdict.
    Unknown,
    /// A check has failed.
    Failed,
    /// The user has stopped it.
    Interrupted,
    /// A node has exited, or could not run.
    Crashed,
}

impl Outcome {
    /// The verdict on one run.
    pub fn of(run: &Run, checked: &Checked) -> Self {
        match checked.verdict {
            _ if run.interrupted => Self::Interrupted,
            _ if has_exit(&run.mistakes) => Self::Crashed,
            Validity::Valid => Self::Passed,
            Validity::Unknown => Self::Unknown,
            Validity::Invalid => Self::Failed,
        }
    }
}

pub(super) fn has_exit(mistakes: &[Mistake]) -> bool {
    mistakes.iter().any(|it| it.kind == MistakeKind::Exited)
}

/// The result of grading a node.
pub struct Grade<R: Runner> {
    /// The clocks that have decided.
    pub clocks: Clocks,
    /// The result of the search, if there was one.
    pub searched: Option<Searched>,
    /// The nodes' mistakes in real time, if the counterexample is a crash that its requests also cause there.
    pub mistakes: Vec<Mistake>,
    /// The runs of the seed that decides.
    pub attempt: Attempt<R>,
    /// The official run, if the grading has ended without it. It does not affect the verdict.
    pub cancelled: Option<Executed<R>>,
    /// The counts over all seeds, if the plan asks for them.
    pub tally: Option<Tally>,
    /// The class of a counter. Neither it nor its error affects the verdict.
    pub reliance: Result<Option<Classified<R>>, R::Error>,
    pub(super) was_interrupted: bool,
}

impl<R: Runner> Grade<R> {
    pub(super) const fn new(seed: u64, clocks: Clocks) -> Self {
        Self {
            clocks,
            searched: None,
            mistakes: Vec::new(),
            attempt: Attempt::new(seed),
            cancelled: None,
            tally: None,
            reliance: Ok(None),
            was_interrupted: false,
        }
    }

    /// The verdict.
    pub fn outcome(&self) -> Outcome {
        let of_search = self.counterexample().map_or(Outcome::Passed, |found| {
            match found.counterexample.breakdown {
                Breakdown::Exit => Outcome::Crashed,
                _ => Outcome::Failed,
            }
        });
        match self.attempt.outcome().max(of_search) {
            _ if has_exit(&self.mistakes) => Outcome::Crashed,
            Outcome::Passed if self.was_interrupted => Outcome::Interrupted,
            outcome => outcome,
        }
    }

    /// The wrong execution that the search has found, unless it is deferred and a run has failed too.
    pub fn counterexample(&self) -> Option<&Found> {
        let found = self.searched.as_ref()?.found.as_ref();
        found.filter(|found| !found.is_deferred || self.attempt.outcome() == Outcome::Passed)
    }

    /// For a counter that has passed, a wrong execution in which the store's answer outlasts its timeout.
    pub fn slow_store(&self) -> Option<&Found> {
        let found = self.searched.as_ref()?.slow_store.as_ref();
        found.filter(|_| self.outcome() == Outcome::Passed)
    }

    /// The goals that were missed or could not be checked, each once.
    pub fn unmet_goals(&self) -> Vec<&Goal> {
        let found = self.counterexample().into_iter();
        let of_search = found.flat_map(|found| &found.counterexample.checked.goals);
        unmet(self.attempt.goals().chain(of_search))
    }
}

/// The runs of a challenge with one seed.
pub struct Attempt<R: Runner> {
    /// The seed.
    pub seed: u64,
    /// The long runs in the order of the plan, and then a short run if it has failed.
    pub runs: Vec<Executed<R>>,
    /// The faults that were placed in short runs.
    pub placement: Option<Placement>,
    /// The number of seeded runs that have passed.
    pub seeded_runs: usize,
    /// The error that ended the attempt, and the clock on which it occurred.
    pub error: Option<(Clock, R::Error)>,
}

impl<R: Runner> Attempt<R> {
    pub(super) const fn new(seed: u64) -> Self {
        Self {
            seed,
            runs: Vec::new(),
            placement: None,
            seeded_runs: 0,
            error: None,
        }
    }

    /// The worst verdict on its runs.
    pub fn outcome(&self) -> Outcome {
        if self.error.is_some() {
            return Outcome::Crashed;
        }
        let outcomes = self.runs.iter().map(Executed::outcome);
        outcomes.max().unwrap_or(Outcome::Passed)
    }

    /// The verdict of Maelstrom's checks on the official runs. `None` if there was none.
    pub fn maelstrom(&self) -> Option<Validity> {
        let official = self
            .runs
            .iter()
            .filter(|it| it.job.part != Part::Seeded && it.job.options.extra_run.is_none());
        official.map(|it| it.checked.maelstrom).max()
    }

    /// The goals of all runs. Several runs can check the same one.
    pub fn goals(&self) -> impl Iterator<Item = &Goal> {
        self.runs.iter().flat_map(|it| &it.checked.goals)
    }
}

fn unmet<'a>(goals: impl Iterator<Item = &'a Goal>) -> Vec<&'a Goal> {
    let mut unmet = Vec::new();
    for goal in goals.filter(|goal| goal.validity > Some(Validity::Valid)) {
        let is_same = |listed: &&Goal| listed.name == goal.name && listed.validity == goal.validity;
        if !unmet.iter().any(is_same) {
            unmet.push(goal);
        }
    }
    unmet
}

/// A finished run.
pub struct Executed<R: Runner> {
    /// Its purpose and options.
    pub job: Job,
    /// Its record.
    pub run: Run,
    /// The results of its checks.
    pub checked: Checked,
    /// Its files.
    pub files: R::Files,
}

impl<R: Runner> Executed<R> {
    /// Executes a run.
    pub(super) fn by(runner: &R, job: Job) -> Result<Self, R::Error> {
        let (run, checked, files) = runner.run(&job)?;
        Ok(Self {
            job,
            run,
            checked,
            files,
        })
    }

    /// The verdict.
    pub fn outcome(&self) -> Outcome {
        Outcome::of(&self.run, &self.checked)
    }

    /// True if the workload's checks or Maelstrom's have not passed, whatever the challenge's goals say.
    pub fn has_wrong_history(&self) -> bool {
        self.checked.workload().validity.max(self.checked.maelstrom) != Validity::Valid
    }
}

/// The faults that were placed in short runs.
#[derive(Debug)]
pub struct Placement {
    /// Their kinds.
    pub promises: Vec<Promise>,
    /// The number that were tried.
    pub tried: usize,
    /// The number that a limit excluded.
    pub skipped: usize,
}

/// The class of a counter.
pub struct Classified<R: Runner> {
    /// The property that it relies on. `None` if the run has failed on an overloaded machine.
    pub reliance: Option<Reliance>,
    /// The run that shows it.
    pub shown_by: Executed<R>,
}

/// The results of many seeds.
#[derive(Debug, Default)]
pub struct Tally {
    /// The number of finished seeds.
    pub seeds: u64,
    /// The number that passed.
    pub passed: u64,
    /// The number that Maelstrom's checks call valid.
    pub maelstrom_passed: u64,
    /// The number that did not meet each goal.
    pub unmet: BTreeMap<String, u64>,
    /// The seeds that did not pass.
    pub failures: Vec<(u64, Outcome)>,
}

impl Tally {
    /// Counts an attempt, unless it was interrupted.
    pub(super) fn record<R: Runner>(&mut self, attempt: &Attempt<R>) {
        let outcome = attempt.outcome();
        match outcome {
            Outcome::Interrupted => return,
            Outcome::Passed => self.passed += 1,
            _ => self.failures.push((attempt.seed, outcome)),
        }

        self.seeds += 1;
        if attempt.maelstrom() == Some(Validity::Valid) && outcome != Outcome::Crashed {
            self.maelstrom_passed += 1;
        }
        for goal in unmet(attempt.goals()) {
            *self.unmet.entry(goal.demand.clone()).or_default() += 1;
        }
    }
}
