//! The grader of the Gossip Glomers challenges. It decides what runs, on which clock, and what the results mean. A
//! [`Runner`] executes the runs, so nothing here prints or writes a file.
//!
//! A challenge has up to four parts:
//!
//! 1. The search of short executions, which fails soonest and explains best. It needs virtual time.
//! 2. Short runs with one placed fault each, unless a complete search has tried those faults.
//! 3. The *official* runs, with the options of the challenge's own Maelstrom test. They give Maelstrom's verdict.
//! 4. *Extra* runs, which provoke a bug that the official ones find only by luck.
//!
//! With [`Clocks::Both`], only the official runs use real time, where data races show. The user has not asked for a
//! simulation then, so it must not fail a program that it cannot run. After any [`Trouble`], the grading begins again in
//! real time.

mod result;
#[cfg(test)]
mod tests;

use quipu_harness::check::Checked;
use quipu_harness::history::{Challenge, Options, Run};
use quipu_harness::model_check::Spec;
use quipu_harness::run::placement::FaultSearch;
use quipu_harness::run::reliance::Reliance;

use super::Searched;
pub use result::{Attempt, Classified, Executed, Grade, Outcome, Placement, Tally};

/// Executes the node under test.
pub trait Runner: Sized {
    /// The files of a run.
    type Files;
    /// The reason why a run or a search has no result.
    type Error;

    /// Searches the short executions. Returns `None` if the node cannot be searched, or after an interrupt.
    fn search(&self, spec: &Spec) -> Result<Option<Searched>, Self::Error>;

    /// Executes and checks one run.
    fn run(&self, job: &Job) -> Result<(Run, Checked, Self::Files), Self::Error>;

    /// True once the user has asked to stop.
    fn is_interrupted(&self) -> bool;

    /// Receives the attempt of each of [`Plan::seeds`], and the counts so far.
    fn on_seed(&self, attempt: &Attempt<Self>, tally: &Tally) -> Result<(), Self::Error>;

    /// Receives the reason why the grading begins again in real time.
    fn on_trouble(&self, trouble: Trouble<Self::Error>);
}

/// The clock of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clock {
    /// The simulator's.
    Virtual,
    /// The machine's.
    Real,
}

/// The clocks of a grading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clocks {
    /// One clock for everything.
    Only(Clock),
    /// Real time for the official runs, and virtual time for the rest.
    Both,
}

impl Clocks {
    /// The clock of the official runs.
    pub const fn official(self) -> Clock {
        match self {
            Self::Only(clock) => clock,
            Self::Both => Clock::Real,
        }
    }

    /// The clock of all other parts.
    pub const fn others(self) -> Clock {
        match self {
            Self::Only(clock) => clock,
            Self::Both => Clock::Virtual,
        }
    }
}

/// The purpose of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// The official or extra run with this index.
    Long(usize),
    /// A short run with a placed fault.
    PlacedFault,
    /// A run that shows what a counter relies on.
    Reliance,
    /// A short run without faults, which shows whether the program works on a clock at all.
    Control,
}

/// A run to execute.
#[derive(Clone, Debug)]
pub struct Job {
    /// Its purpose.
    pub part: Part,
    /// Its options.
    pub options: Options,
    /// Its clock.
    pub clock: Clock,
    /// True if a simulated program runs twice, and must send the same messages.
    pub checks_determinism: bool,
    /// False if nobody will read its files.
    pub is_kept: bool,
}

/// A sign that a failure comes from the simulation, and not from the program.
#[derive(Debug, PartialEq, Eq)]
pub enum Trouble<E> {
    /// A simulated run or the search has ended with this error.
    Error(E),
    /// A node has exited in a simulated run.
    Crash,
    /// The simulated nodes serve too few requests.
    Unserved,
}

/// The settings of a grading.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The official runs and then the extra ones, with the first seed. There is at least one.
    pub runs: Vec<Options>,
    /// The clocks.
    pub clocks: Clocks,
    /// The number of consecutive seeds, if their results are counted.
    pub seeds: Option<u64>,
    /// The seed and the index of the run that failed last time. In virtual time, it comes before the others.
    pub failed_before: Option<(u64, usize)>,
    /// True if a quick failure ends the grading. Otherwise the official runs follow, for Maelstrom's verdict.
    pub stops_early: bool,
    /// True for a program, whose long runs are very slow if it never answers.
    pub is_program: bool,
}

/// Grades a node.
pub fn grade<R: Runner>(runner: &R, plan: &Plan) -> Grade<R> {
    let mut grader = Grader {
        runner,
        plan,
        clocks: plan.clocks,
    };
    let mut grade = grader.decide();

    if grader.clocks == Clocks::Both
        && let Err(trouble) = grader.check_simulation(&mut grade)
        && !runner.is_interrupted()
    {
        runner.on_trouble(trouble);
        grader.clocks = Clocks::Only(Clock::Real);
        grade = grader.decide();
    }

    // The class of a counter that has failed at once would only delay that news.
    if plan.runs[0].challenge == Some(Challenge::Counter)
        && grade.attempt.maelstrom().is_some()
        && grade.outcome() <= Outcome::Failed
        && !runner.is_interrupted()
    {
        grade.reliance = grader.classify(&grade);
    }
    grade.was_interrupted = runner.is_interrupted();
    grade
}

struct Grader<'a, R> {
    runner: &'a R,
    plan: &'a Plan,
    clocks: Clocks,
}

/// The settings of one attempt.
#[derive(Clone, Copy)]
struct Round {
    seed: u64,
    places_faults: bool,
    is_kept: bool,
}

impl<R: Runner> Grader<'_, R> {
    /// Executes the search, and then the runs that are still needed.
    fn decide(&self) -> Grade<R> {
        let official = &self.plan.runs[0];
        let mut grade = Grade::new(official.seed, self.clocks);

        let spec = Spec::of_challenge(official).filter(|_| self.clocks.others() == Clock::Virtual);
        match spec.map_or(Ok(None), |spec| self.runner.search(&spec)) {
            Ok(searched) => grade.searched = searched,
            Err(error) => grade.attempt.error = Some((Clock::Virtual, error)),
        }

        let is_decided = grade.counterexample().is_some_and(|found| {
            let hangs = found.counterexample.hangs && self.plan.is_program;
            !found.is_deferred && (self.plan.stops_early || hangs)
        });
        if is_decided || grade.attempt.error.is_some() || self.runner.is_interrupted() {
            return grade;
        }

        let is_cut_short =
            |searched: &Searched| searched.found.is_none() && searched.coverage.limit.is_some();
        let round = Round {
            seed: official.seed,
            places_faults: grade.searched.as_ref().is_none_or(is_cut_short),
            is_kept: true,
        };
        grade.attempt = match self.plan.seeds {
            Some(count) => self.worst_attempt(round, count, grade.tally.insert(Tally::default())),
            None => self
                .repeat_failure(round)
                .unwrap_or_else(|| self.attempt(round)),
        };
        grade
    }

    /// Repeats the run that failed last time. Returns it if it fails again.
    fn repeat_failure(&self, round: Round) -> Option<Attempt<R>> {
        let (seed, index) = self.plan.failed_before?;
        let comes_first = (seed, index) == (round.seed, 0);
        if comes_first || self.clock_of(self.plan.runs.get(index)?) == Clock::Real {
            return None;
        }

        let mut attempt = Attempt::new(seed);
        self.run_long(Round { seed, ..round }, [index], &mut attempt);
        (attempt.outcome() != Outcome::Passed).then_some(attempt)
    }

    /// Attempts `count` consecutive seeds, and returns the first attempt with the worst outcome.
    fn worst_attempt(&self, first: Round, count: u64, tally: &mut Tally) -> Attempt<R> {
        // An attempt in virtual time can be repeated, so only the worst one needs files.
        let is_kept = self.clocks.official() == Clock::Real;
        let mut worst = Attempt::new(first.seed);

        for index in 0..count {
            let seed = first.seed.wrapping_add(index);
            let mut attempt = self.attempt(Round {
                seed,
                is_kept,
                ..first
            });
            tally.record(&attempt);
            if let Err(error) = self.runner.on_seed(&attempt, tally) {
                attempt.error = Some((self.clocks.official(), error));
            }

            let should_stop = attempt.error.is_some() || self.runner.is_interrupted();
            if index == 0 || attempt.outcome() > worst.outcome() {
                worst = attempt;
            }
            if should_stop {
                break;
            }
        }
        if is_kept || self.runner.is_interrupted() {
            return worst;
        }

        // If the program passes this time, its first failure still counts.
        let repeated = self.attempt(Round {
            seed: worst.seed,
            ..first
        });
        if repeated.outcome() == Outcome::Passed && worst.outcome() != Outcome::Passed {
            worst
        } else {
            repeated
        }
    }

    /// Executes the runs of one seed. If a quick failure ends the grading, the quick ones come first.
    fn attempt(&self, round: Round) -> Attempt<R> {
        let Plan {
            runs, stops_early, ..
        } = self.plan;
        let is_early = |clock| *stops_early && clock == Clock::Virtual;
        let (early, late): (Vec<_>, Vec<_>) =
            (0..runs.len()).partition(|index| is_early(self.clock_of(&runs[*index])));

        let mut attempt = Attempt::new(round.seed);
        if is_early(self.clocks.others()) {
            self.place_faults(round, &mut attempt);
        }
        self.run_long(round, early, &mut attempt);
        self.run_long(round, late, &mut attempt);
        if !is_early(self.clocks.others()) {
            self.place_faults(round, &mut attempt);
        }

        attempt.runs.sort_by_key(|executed| executed.job.part);
        attempt
    }

    /// Executes the official and extra runs with these indices, if the attempt has passed so far.
    fn run_long(
        &self,
        round: Round,
        indices: impl IntoIterator<Item = usize>,
        attempt: &mut Attempt<R>,
    ) {
        if attempt.outcome() != Outcome::Passed {
            return;
        }

        for index in indices {
            let options = Options {
                seed: round.seed,
                ..self.plan.runs[index].clone()
            };
            // An extra run would show the same failure again, under a misleading name.
            let is_redundant =
                options.extra_run.is_some() && attempt.runs.iter().any(Executed::has_wrong_history);
            if is_redundant || attempt.outcome() > Outcome::Failed {
                break;
            }

            // Any run with a load shows whether a program is deterministic.
            let is_last = index + 1 == self.plan.runs.len();
            let clock = self.clock_of(&options);
            let job = Job {
                part: Part::Long(index),
                options,
                clock,
                checks_determinism: is_last && round.is_kept && self.clocks != Clocks::Both,
                is_kept: round.is_kept,
            };
            match self.execute(job) {
                Ok(executed) => attempt.runs.push(executed),
                Err(error) => attempt.error = Some((clock, error)),
            }
        }
    }

    /// Places the challenge's faults in short runs, if the attempt has passed so far.
    fn place_faults(&self, round: Round, attempt: &mut Attempt<R>) {
        if !round.places_faults || attempt.outcome() != Outcome::Passed {
            return;
        }
        let clock = self.clocks.others();
        let Some(mut search) = FaultSearch::of_challenge(&self.plan.runs, clock == Clock::Real)
        else {
            return;
        };
        search.options.seed = round.seed;

        let mut last = None;
        match search.run(&mut |options| {
            self.run_short(Part::PlacedFault, options, round.is_kept, &mut last)
        }) {
            Ok(searched) => {
                attempt
                    .runs
                    .extend(last.filter(|_| searched.failure.is_some()));
                attempt.placement = Some(Placement {
                    promises: search.promises,
                    tried: searched.tried,
                    skipped: searched.skipped,
                });
            }
            Err(error) => attempt.error = Some((clock, error)),
        }
    }

    /// Fails if the simulation may have caused the failure of a grade.
    fn check_simulation(&self, grade: &mut Grade<R>) -> Result<(), Trouble<R::Error>> {
        let attempt = &mut grade.attempt;
        if let Some((_, error)) = attempt.error.take_if(|(clock, _)| *clock == Clock::Virtual) {
            return Err(Trouble::Error(error));
        }

        let simulated = attempt
            .runs
            .iter()
            .filter(|it| it.job.clock == Clock::Virtual);
        match simulated.map(Executed::outcome).max() {
            Some(Outcome::Crashed) => return Err(Trouble::Crash),
            Some(Outcome::Unknown) => return Err(Trouble::Unserved),
            Some(Outcome::Failed) => {}
            _ if grade.counterexample().is_some() => {}
            _ => return Ok(()),
        }

        // A program that serves no requests on either clock is simulated faithfully.
        let serves = self
            .serves_requests(Clock::Virtual)
            .map_err(Trouble::Error)?;
        if !serves && self.serves_requests(Clock::Real).unwrap_or(false) {
            return Err(Trouble::Unserved);
        }
        Ok(())
    }

    /// True if each kind of request succeeds at least once in a short run without faults.
    fn serves_requests(&self, clock: Clock) -> Result<bool, R::Error> {
        let options = Options {
            rate: 20.0,
            time_limit: 1,
            quiet_time: 0.0,
            nemesis: Vec::new(),
            challenge: None,
            ..self.plan.runs[0].clone()
        };
        let control = self.execute(Job {
            part: Part::Control,
            options,
            clock,
            checks_determinism: true,
            is_kept: false,
        })?;

        let mut kinds = control.checked.stats.by_function.values();
        Ok(kinds.all(|counts| counts.ok > 0))
    }

    /// Finds out what a counter relies on.
    fn classify(&self, grade: &Grade<R>) -> Result<Option<Classified<R>>, R::Error> {
        let mut last = None;
        let reliance = Reliance::find(grade.attempt.seed, &mut |options| {
            self.run_short(Part::Reliance, options, true, &mut last)
        })?;

        // Sequential consistency is not enough for a counter that fails the challenge.
        let has_passed = grade.outcome() == Outcome::Passed;
        let reliance = reliance.filter(|it| has_passed || *it != Reliance::SequentialConsistency);

        let shown_by = last
            .filter(|last| reliance.is_some() || Reliance::is_hidden_by_overload(&last.checked));
        Ok(shown_by.map(|shown_by| Classified { reliance, shown_by }))
    }

    /// Executes one of a series of short runs, and keeps it in `last`.
    fn run_short(
        &self,
        part: Part,
        options: &Options,
        is_kept: bool,
        last: &mut Option<Executed<R>>,
    ) -> Result<(Run, Checked), R::Error> {
        let executed = last.insert(self.execute(Job {
            part,
            options: options.clone(),
            clock: self.clocks.others(),
            checks_determinism: false,
            is_kept,
        })?);
        Ok((executed.run.clone(), executed.checked.clone()))
    }

    fn execute(&self, job: Job) -> Result<Executed<R>, R::Error> {
        let (run, checked, files) = self.runner.run(&job)?;
        Ok(Executed {
            job,
            run,
            checked,
            files,
        })
    }

    const fn clock_of(&self, options: &Options) -> Clock {
        match options.extra_run {
            None => self.clocks.official(),
            Some(_) => self.clocks.others(),
        }
    }
}
