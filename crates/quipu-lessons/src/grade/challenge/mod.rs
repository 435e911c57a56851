//! The grader of the Gossip Glomers challenges. It decides what runs, on which clock, and what the results mean. A
//! [`Runner`] executes the runs, so nothing here prints or writes a file.
//!
//! A challenge has up to five parts:
//!
//! 1. The search of short executions, which fails soonest and explains best. It needs virtual time.
//! 2. Short runs with one placed fault each, unless a complete search has tried those faults.
//! 3. The *official* runs, with the options of the challenge's own Maelstrom test. They give Maelstrom's verdict.
//! 4. *Extra* runs, which provoke a bug that the official ones find only by luck.
//! 5. *Seeded* runs: short versions of the official run with other seeds. They need virtual time too.
//!
//! With [`Clocks::Both`], only the official run uses real time, where data races show. It mostly waits, so it begins at
//! once, and the other parts run meanwhile (`concurrent`). The user has not asked for a simulation then, so it must not
//! fail a program that it cannot run (`doubt`). After any [`Trouble`], the other parts begin again in real time.

mod concurrent;
mod doubt;
mod result;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::thread::{self, Scope};

use quipu_harness::check::{Checked, Validity};
use quipu_harness::history::{Challenge, Options, RepeatedRun, Run};
use quipu_harness::model_check::{Breakdown, Spec};
use quipu_harness::run::placement::FaultSearch;
use quipu_harness::run::reliance::Reliance;

use super::Searched;
use concurrent::ConcurrentRun;
pub use concurrent::RunSignals;
pub use result::{Attempt, Classified, Executed, Grade, Outcome, Placement, Tally};

/// The number of messages after which no further seeded run begins. It is a count, so that the verdict does not depend on
/// the machine. A counter that polls often would otherwise outlast the official run.
const MAX_SEEDED_MESSAGES: u64 = 40_000;

/// Executes the node under test. With [`Clocks::Both`], two threads call it at once, and real time must have priority.
pub trait Runner: Sized + Sync {
    /// The files of a run.
    type Files: Send;
    /// The reason why a run or a search has no result.
    type Error: Send;

    /// Searches the short executions. Returns `None` if the node cannot be searched, or after an interrupt.
    fn search(&self, spec: &Spec) -> Result<Option<Searched>, Self::Error>;

    /// Executes and checks one run.
    fn run(&self, job: &Job) -> Result<(Run, Checked, Self::Files), Self::Error>;

    /// Repeats the requests of a counterexample, and keeps no files. In virtual time, it also checks that the program is
    /// deterministic.
    fn repeat(
        &self,
        options: &Options,
        repetition: &RepeatedRun,
        clock: Clock,
    ) -> Result<(Run, Checked), Self::Error>;

    /// True once the user has asked to stop.
    fn is_interrupted(&self) -> bool;

    /// Receives the attempt of each of [`Plan::seeds`], and the counts so far.
    fn on_seed(&self, attempt: &Attempt<Self>, tally: &Tally) -> Result<(), Self::Error>;

    /// Receives the reason why the grading begins again in real time.
    fn on_trouble(&self, trouble: Trouble<Self::Error>);

    /// Learns that the official run has failed after delays, and now runs again alone.
    fn on_disturbance(&self);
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
    /// Real time for the official run, of which there must be only one, and virtual time for the rest.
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
    /// A short version of the official run, with another seed.
    Seeded,
    /// A run that shows what a counter relies on.
    Reliance,
}

/// A run to execute.
#[derive(Clone, Debug)]
pub struct Job {
    /// Its purpose.
    pub part: Part,
    /// The seed of its attempt. Only a seeded run has another one in its options.
    pub seed: u64,
    /// Its options.
    pub options: Options,
    /// Its clock.
    pub clock: Clock,
    /// True if a simulated program runs twice, and must send the same messages.
    pub checks_determinism: bool,
    /// False if nobody will read its files.
    pub is_kept: bool,
    /// The signals that it must poll, if the grader works meanwhile.
    pub signals: Option<Arc<RunSignals>>,
}

/// A sign that a failure comes from the simulation, and not from the program.
#[derive(Debug, PartialEq, Eq)]
pub enum Trouble<E> {
    /// A simulated run or the search has ended with this error.
    Error(E),
    /// A node exits in the simulation, but not in real time.
    Crash,
    /// Requests fail in the simulation, but not in real time.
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
    let has_one_official_run = plan.runs[1..].iter().all(|run| run.extra_run.is_some());
    debug_assert!(plan.clocks != Clocks::Both || has_one_official_run);

    thread::scope(|scope| {
        let grader = Grader {
            scope,
            runner,
            plan,
            clocks: plan.clocks,
            official: None,
            class: None,
        };
        grader.grade()
    })
}

struct Grader<'scope, 'env, R: Runner> {
    scope: &'scope Scope<'scope, 'env>,
    runner: &'env R,
    plan: &'env Plan,
    clocks: Clocks,
    /// The official run that has begun, until an attempt takes its result.
    official: Option<ConcurrentRun<'scope, R>>,
    /// The class of a counter, if it was determined during the official run.
    class: Option<Classification<R>>,
}

/// The value of [`Grade::reliance`].
type Classification<R> = Result<Option<Classified<R>>, <R as Runner>::Error>;

/// A result, unless the simulation cannot be trusted.
type Trusted<T, R> = Result<T, Trouble<<R as Runner>::Error>>;

/// The settings of one attempt.
#[derive(Clone, Copy)]
struct Round {
    seed: u64,
    places_faults: bool,
    is_kept: bool,
    search: SearchOutcome,
}

/// The result of the search, as far as the runs depend on it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SearchOutcome {
    NoFailure,
    /// A counterexample that counts only if the runs pass.
    Deferred,
    /// A counterexample that decides the verdict.
    Refused,
}

impl<R: Runner> Grader<'_, '_, R> {
    fn grade(mut self) -> Grade<R> {
        let mut grade = loop {
            match self.decide() {
                Ok(grade) => break grade,
                Err(_) if self.runner.is_interrupted() => {
                    break Grade::new(self.plan.runs[0].seed, self.clocks);
                }
                // Only two clocks have trouble, so this happens at most once.
                Err(trouble) => {
                    self.runner.on_trouble(trouble);
                    self.clocks = Clocks::Only(Clock::Real);
                }
            }
        };
        grade.cancelled = self.official.take().and_then(ConcurrentRun::cancel);

        // The class of a counter that has failed at once would only delay that news.
        if grade.attempt.maelstrom().is_some() && self.has_class(grade.outcome()) {
            let class = self.class.take();
            grade.reliance = class.unwrap_or_else(|| self.classify(grade.attempt.seed));
        }
        // Sequential consistency is not enough for a counter that fails the challenge.
        if grade.outcome() != Outcome::Passed
            && let Ok(class) = &mut grade.reliance
        {
            class.take_if(|it| it.reliance == Some(Reliance::SequentialConsistency));
        }

        grade.was_interrupted = self.runner.is_interrupted();
        grade
    }

    /// Executes the search, and then the runs that are still needed.
    fn decide(&mut self) -> Trusted<Grade<R>, R> {
        let seed = self.plan.runs[0].seed;
        let mut grade = Grade::new(seed, self.clocks);
        let mut round = Round {
            seed,
            places_faults: true,
            is_kept: true,
            search: SearchOutcome::NoFailure,
        };
        self.start_official(round);
        self.search(&mut grade)?;

        let is_decided = grade.counterexample().is_some_and(|found| {
            let hangs = found.counterexample.breakdown == Breakdown::Hang && self.plan.is_program;
            !found.is_deferred && (self.plan.stops_early || hangs)
        });
        if is_decided || grade.attempt.error.is_some() || self.runner.is_interrupted() {
            return Ok(grade);
        }

        if let Some(searched) = &grade.searched {
            round.places_faults = searched.found.is_none() && searched.coverage.limit.is_some();
            round.search = match &searched.found {
                None => SearchOutcome::NoFailure,
                Some(found) if found.is_deferred => SearchOutcome::Deferred,
                Some(_) => SearchOutcome::Refused,
            };
        }
        grade.attempt = match self.plan.seeds {
            Some(count) => {
                self.worst_attempt(round, count, grade.tally.insert(Tally::default()))?
            }
            None => match self.repeat_failure(round)? {
                Some(attempt) => attempt,
                None => self.attempt(round)?,
            },
        };
        Ok(grade)
    }

    /// Searches the short executions, if the challenge and the clocks allow it.
    fn search(&self, grade: &mut Grade<R>) -> Trusted<(), R> {
        let has_both_clocks = self.clocks == Clocks::Both;
        let spec = Spec::of_challenge(&self.plan.runs[0])
            .filter(|_| self.clocks.others() == Clock::Virtual);
        match spec.map_or(Ok(None), |spec| self.runner.search(&spec)) {
            Ok(searched) => grade.searched = searched,
            Err(error) if has_both_clocks => return Err(Trouble::Error(error)),
            Err(error) => grade.attempt.error = Some((Clock::Virtual, error)),
        }

        let found = grade.searched.as_mut().and_then(|it| it.found.as_mut());
        if let Some(found) = found.filter(|_| has_both_clocks) {
            grade.mistakes = doubt::check_counterexample(self.runner, found)?;
        }
        Ok(())
    }

    /// Repeats the run that failed last time. Returns it if it fails again.
    fn repeat_failure(&mut self, round: Round) -> Trusted<Option<Attempt<R>>, R> {
        let is_repeatable = |(seed, index): &(u64, usize)| {
            let comes_first = (*seed, *index) == (round.seed, 0);
            let options = self.plan.runs.get(*index);
            !comes_first && options.is_some_and(|it| self.clock_of(it) == Clock::Virtual)
        };
        let Some((seed, index)) = self.plan.failed_before.filter(is_repeatable) else {
            return Ok(None);
        };

        let mut attempt = Attempt::new(seed);
        self.run_long(Round { seed, ..round }, [index], &mut attempt);
        if self.clocks == Clocks::Both {
            doubt::check_runs(self.runner, &mut attempt)?;
        }
        Ok((attempt.outcome() != Outcome::Passed).then_some(attempt))
    }

    /// Attempts `count` consecutive seeds, and returns the first attempt with the worst outcome.
    fn worst_attempt(
        &mut self,
        first: Round,
        count: u64,
        tally: &mut Tally,
    ) -> Trusted<Attempt<R>, R> {
        // An attempt in virtual time can be repeated, so only the worst one needs files.
        let is_kept = self.clocks.official() == Clock::Real;
        let mut worst = Attempt::new(first.seed);

        for index in 0..count {
            let seed = first.seed.wrapping_add(index);
            let mut attempt = self.attempt(Round {
                seed,
                is_kept,
                ..first
            })?;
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
            return Ok(worst);
        }

        // If the program passes this time, its first failure still counts.
        let repeated = self.attempt(Round {
            seed: worst.seed,
            ..first
        })?;
        let has_recovered =
            repeated.outcome() == Outcome::Passed && worst.outcome() != Outcome::Passed;
        Ok(if has_recovered { worst } else { repeated })
    }

    /// Executes the runs of one seed. If a quick failure ends the grading, the quick ones come first.
    fn attempt(&mut self, round: Round) -> Trusted<Attempt<R>, R> {
        self.start_official(round);
        let has_both_clocks = self.clocks == Clocks::Both;
        let places_first = self.plan.stops_early && self.clocks.others() == Clock::Virtual;

        let mut attempt = Attempt::new(round.seed);
        if places_first {
            self.place_faults(round, &mut attempt);
        }
        let first = usize::from(has_both_clocks);
        self.run_long(round, first..self.plan.runs.len(), &mut attempt);
        if !places_first {
            self.place_faults(round, &mut attempt);
        }
        self.run_seeded(round, &mut attempt);

        if has_both_clocks {
            self.check_simulated_runs(round, &mut attempt)?;
            self.await_official(round, &mut attempt);
        }
        attempt.runs.sort_by_key(|executed| executed.job.part);
        Ok(attempt)
    }

    /// Fails if the simulation may have caused the failure of an attempt. A counterexample that stands outlasts that.
    fn check_simulated_runs(&self, round: Round, attempt: &mut Attempt<R>) -> Trusted<(), R> {
        if round.search != SearchOutcome::Refused {
            return doubt::check_runs(self.runner, attempt);
        }
        attempt.error = None;
        attempt.runs.retain(|it| !doubt::is_doubtful_run(it));
        Ok(())
    }

    /// With two clocks, starts the official run of a round, unless it has begun.
    fn start_official(&mut self, round: Round) {
        if self.clocks == Clocks::Both && self.official.is_none() {
            let job = self.long_job(round, 0);
            self.official = Some(ConcurrentRun::start(self.scope, self.runner, job));
        }
    }

    /// Adds the official run to an attempt whose simulated runs have ended, unless these decide the grading.
    fn await_official(&mut self, round: Round, attempt: &mut Attempt<R>) {
        let has_failed =
            attempt.outcome() != Outcome::Passed || round.search != SearchOutcome::NoFailure;
        if has_failed && self.plan.stops_early || attempt.outcome() == Outcome::Interrupted {
            return;
        }
        if self.plan.seeds.is_none() && self.has_class(attempt.outcome()) {
            self.class = Some(self.classify(round.seed));
        }

        match self.execute(self.long_job(round, 0), has_failed) {
            Ok(official) => {
                // The other runs would show the same failure again, under misleading names.
                if official.has_wrong_history() && official.outcome() == Outcome::Failed {
                    *attempt = Attempt::new(round.seed);
                }
                attempt.runs.push(official);
            }
            Err(error) => attempt.error = Some((Clock::Real, error)),
        }
    }

    /// Executes the official and extra runs with these indices, if the attempt has passed so far.
    fn run_long(
        &mut self,
        round: Round,
        indices: impl IntoIterator<Item = usize>,
        attempt: &mut Attempt<R>,
    ) {
        if attempt.outcome() != Outcome::Passed {
            return;
        }

        for index in indices {
            let job = self.long_job(round, index);
            // An extra run would show the same failure again, under a misleading name.
            let is_redundant = job.options.extra_run.is_some()
                && attempt.runs.iter().any(Executed::has_wrong_history);
            if is_redundant || attempt.outcome() > Outcome::Failed {
                break;
            }

            let clock = job.clock;
            match self.execute(job, false) {
                Ok(executed) => attempt.runs.push(executed),
                Err(error) => attempt.error = Some((clock, error)),
            }
        }
    }

    /// The official or extra run with this index.
    fn long_job(&self, round: Round, index: usize) -> Job {
        let planned = &self.plan.runs[index];
        let clock = self.clock_of(planned);
        let is_extra_counter =
            planned.extra_run.is_some() && planned.challenge == Some(Challenge::Counter);

        // Any run with a load shows whether a program is deterministic.
        let is_last = index + 1 == self.plan.runs.len();
        Job {
            part: Part::Long(index),
            seed: round.seed,
            options: Options {
                seed: round.seed,
                replaces_search: is_extra_counter && clock == Clock::Real,
                ..planned.clone()
            },
            clock,
            checks_determinism: is_last && round.is_kept && self.clocks != Clocks::Both,
            is_kept: round.is_kept,
            signals: None,
        }
    }

    /// Executes a long run, or waits for it if it has begun. Such a run has shared the machine with the simulation. If
    /// that may have made it fail, it runs again alone, unless the program `has_failed` anyway.
    fn execute(&mut self, job: Job, has_failed: bool) -> Result<Executed<R>, R::Error> {
        let is_this_run = |it: &mut ConcurrentRun<'_, R>| {
            job.part == Part::Long(0) && it.seed == job.options.seed
        };
        let Some(concurrent) = self.official.take_if(is_this_run) else {
            return Executed::by(self.runner, job);
        };

        let result = concurrent.finish();
        let may_be_disturbed = match &result {
            Ok(executed) => {
                executed.outcome() != Outcome::Passed && concurrent::has_delays(executed)
            }
            // The nodes have started in the simulation, so they may only have been late.
            Err(_) => self.clocks == Clocks::Both,
        };
        if !may_be_disturbed || has_failed || self.runner.is_interrupted() {
            return result;
        }
        self.runner.on_disturbance();
        Executed::by(self.runner, job)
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

    /// Executes the seeded runs, if the first attempt has passed so far. They are too short to judge how many requests
    /// succeed, so only a wrong result or an exit counts.
    fn run_seeded(&self, round: Round, attempt: &mut Attempt<R>) {
        let official = &self.plan.runs[0];
        let is_wanted = round.seed == official.seed
            && round.search == SearchOutcome::NoFailure
            && self.clocks.others() == Clock::Virtual;
        if !is_wanted {
            return;
        }

        let mut messages = 0;
        for options in official.seeded_runs() {
            if messages >= MAX_SEEDED_MESSAGES || attempt.outcome() != Outcome::Passed {
                return;
            }
            let job = Job {
                part: Part::Seeded,
                seed: round.seed,
                options,
                clock: Clock::Virtual,
                checks_determinism: false,
                is_kept: round.is_kept,
                signals: None,
            };

            match Executed::by(self.runner, job) {
                Ok(it)
                    if it.checked.workload().validity == Validity::Invalid
                        || it.outcome() > Outcome::Failed =>
                {
                    attempt.runs.push(it);
                }
                Ok(passed) => {
                    messages += passed.run.network.all.send_count;
                    attempt.seeded_runs += 1;
                }
                Err(error) => attempt.error = Some((Clock::Virtual, error)),
            }
        }
    }

    /// True if the node is a counter whose class is worth determining.
    fn has_class(&self, outcome: Outcome) -> bool {
        self.plan.runs[0].challenge == Some(Challenge::Counter)
            && outcome <= Outcome::Failed
            && !self.runner.is_interrupted()
    }

    /// Finds out what a counter relies on.
    fn classify(&self, seed: u64) -> Classification<R> {
        let mut last = None;
        let reliance = Reliance::find(seed, &mut |options| {
            self.run_short(Part::Reliance, options, true, &mut last)
        })?;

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
        let job = Job {
            part,
            seed: options.seed,
            options: options.clone(),
            clock: self.clocks.others(),
            checks_determinism: false,
            is_kept,
            signals: None,
        };
        let executed = last.insert(Executed::by(self.runner, job)?);
        Ok((executed.run.clone(), executed.checked.clone()))
    }

    const fn clock_of(&self, options: &Options) -> Clock {
        match options.extra_run {
            None => self.clocks.official(),
            Some(_) => self.clocks.others(),
        }
    }
}
