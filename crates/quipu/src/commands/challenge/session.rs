//! Executes the runs that the grader asks for, and writes their files.

use std::fs;
use std::io::{IsTerminal, stderr};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use quipu_harness::check::Checked;
use quipu_harness::history::{self, Challenge, ExtraRun, Options, RepeatedRun, Run};
use quipu_harness::model_check::{Limits, Spec};
use quipu_harness::report::catalog::{Catalog, PLACED_FAULT, SEARCH, SEEDED_RUN};
use quipu_harness::report::store::RunDirectory;
use quipu_harness::run::program::TempDir;
use quipu_harness::run::saved::SavedRun;
use quipu_harness::run::world_seed;
use quipu_lessons::grade::challenge::{
    Attempt, Clock, Clocks, Executed, Grade, Job, Part, Plan, RunSignals, Runner, Tally, Trouble,
};
use quipu_lessons::grade::{Found, Searched};

use super::Output;
use super::priority::with_low_priority;
use crate::commands::report::{Labels, RunReport, create_run_dir, run_dir_path};
use crate::commands::search::program::search_with_progress;
use crate::commands::test::{CompletedTest, NodeUnderTest, Repeat, with_progress};
use crate::exit::Exit;
use crate::interrupt;
use crate::scratch;
use crate::terminal::{StepProgress, eprint_line, eprint_text};
use crate::test_flags::shell_command;

/// The subdirectory of an execution that is wrong only on a slow store.
pub(super) const SLOW_STORE: &str = "slow-store";

/// One invocation of `quipu challenge`.
pub(super) struct Session<'a> {
    pub challenge: Challenge,
    pub plan: Plan,
    /// The node as the user has selected it.
    pub subject: NodeUnderTest<'a>,
    /// The same node in virtual time.
    pub simulated: NodeUnderTest<'a>,
    /// The flags that repeat an attempt, except for its seed.
    pub flags: Vec<String>,
    pub out: Option<&'a Path>,
    pub output: Output,
    pub progress: OnceLock<StepProgress>,
}

/// The place of a run's files, and the labels in them.
pub(super) struct Files {
    labels: Labels,
    saved: Option<SavedRun>,
    pub dir: RunDirectory,
    /// The owner of `dir`, for a run that is not kept.
    _scratch: Option<TempDir>,
}

impl Runner for Session<'_> {
    type Files = Files;
    type Error = Exit;

    fn search(&self, spec: &Spec) -> Result<Option<Searched>, Exit> {
        self.simulate(|| {
            let Some(launcher) = self.simulated.launcher(&self.plan.runs[0])? else {
                return Ok(None);
            };
            search_with_progress(&*launcher, &self.label(), spec, Limits::QUICK)
        })
    }

    fn run(&self, job: &Job) -> Result<(Run, Checked, Files), Exit> {
        let options = &job.options;
        // A terminal has a progress line instead.
        if matches!(job.part, Part::Long(_))
            && job.clock == Clock::Real
            && (self.output != Output::Brief || !stderr().is_terminal())
        {
            eprint_line(format!(
                "in real time: {}",
                options.run_title().unwrap_or_default()
            ));
        }

        if job.is_kept {
            self.reserve_directory(job.seed)?;
        }
        let scratch = (!job.is_kept).then(scratch::create).transpose()?;
        let directory = match (&scratch, job.part) {
            (Some(scratch), _) => scratch.path().to_owned(),
            (None, Part::Long(index)) => self.run_directory(job.seed, index),
            (None, Part::PlacedFault) => self.directory(job.seed).join(PLACED_FAULT),
            (None, Part::Seeded) => self.directory(job.seed).join(SEEDED_RUN),
            (None, Part::Reliance) => self.directory(job.seed).join("relies-on"),
        };
        let repeat = if job.checks_determinism {
            Repeat::Twice
        } else {
            Repeat::Once
        };

        let CompletedTest {
            mut labels,
            run,
            checked,
            saved,
            dir,
        } = match job.clock {
            Clock::Virtual => self.simulate(|| {
                let command = self.command(job.seed);
                self.simulated
                    .run_as(command, options, Some(&directory), repeat)
            })?,
            Clock::Real => self.run_real(
                options,
                &history::Plan::Random,
                &directory,
                job.signals.as_deref(),
            )?,
        };
        // `quipu replay` can write the trace of a built-in node at any time.
        labels.keeps_trace = labels.has_logs || saved.is_none();
        Ok((
            run,
            checked,
            Files {
                labels,
                saved,
                dir,
                _scratch: scratch,
            },
        ))
    }

    fn repeat(
        &self,
        options: &Options,
        repetition: &RepeatedRun,
        clock: Clock,
    ) -> Result<(Run, Checked), Exit> {
        let plan = history::Plan::Repeated(repetition.clone());
        match clock {
            Clock::Virtual => self.simulate(|| {
                let seed = world_seed(options.seed);
                self.simulated
                    .program
                    .run_unsaved(options, &plan, seed, Repeat::Twice)
            }),
            Clock::Real => {
                let scratch = scratch::create()?;
                let tested = self.run_real(options, &plan, scratch.path(), None)?;
                Ok((tested.run, tested.checked))
            }
        }
    }

    fn is_interrupted(&self) -> bool {
        interrupt::is_requested()
    }

    fn on_seed(&self, attempt: &Attempt<Self>, tally: &Tally) -> Result<(), Exit> {
        let total = self.plan.seeds.unwrap_or(1);
        let progress = self.progress.get_or_init(|| StepProgress::new(total));
        progress.update(tally.seeds, || format!("{} passed", tally.passed));
        if tally.seeds == total {
            progress.finish();
        }

        if self.subject.is_real_time() {
            self.write_attempt(attempt)?;
        }
        Ok(())
    }

    fn on_trouble(&self, trouble: Trouble<Exit>) {
        note_real_time(match &trouble {
            Trouble::Error(error) => error.message(),
            Trouble::Crash => "a node crashes only in the simulation; --virtual shows why",
            Trouble::Unserved => "requests fail only in the simulation; --virtual shows them",
        });
    }

    fn on_disturbance(&self) {
        eprint_text(
            "note: the official test has failed after delays that the simulation may have caused, so it runs again alone",
        );
    }
}

impl Session<'_> {
    /// Does work in virtual time, which must not delay an official run in real time.
    fn simulate<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        if self.plan.clocks == Clocks::Both {
            with_low_priority(work)
        } else {
            work()
        }
    }

    /// Runs the program in real time. With `signals`, the run shows its progress only once the grader waits for it.
    fn run_real(
        &self,
        options: &Options,
        plan: &history::Plan,
        directory: &Path,
        signals: Option<&RunSignals>,
    ) -> Result<CompletedTest, Exit> {
        let dir = create_run_dir(Some(directory), options, "")?;
        let (run, checked) = with_progress(interrupt::break_if_requested, |show| {
            self.subject
                .program
                .run_real(options, plan, &dir, &mut |progress| match signals {
                    Some(signals) if signals.is_cancelled() => ControlFlow::Break(()),
                    Some(signals) if !signals.is_awaited() => interrupt::break_if_requested(),
                    _ => show(progress),
                })
        })?;

        Ok(CompletedTest {
            labels: self.subject.labels(options, self.command(options.seed))?,
            run,
            checked,
            saved: None,
            dir,
        })
    }

    /// The name of the node or the program.
    pub(super) fn label(&self) -> String {
        self.subject.label(self.plan.runs[0].workload)
    }

    /// The shell command that repeats the attempt with this seed.
    pub(super) fn command(&self, seed: u64) -> String {
        let start = [
            "quipu",
            "challenge",
            &self.challenge.to_string(),
            "--seed",
            &seed.to_string(),
        ]
        .map(String::from);
        shell_command(&[&start[..], &self.flags].concat())
    }

    /// The directory whose subdirectories hold the short runs. They stay out of `store/latest`, which scripts read.
    pub(super) fn directory(&self, seed: u64) -> PathBuf {
        self.out(seed)
            .unwrap_or_else(|| self.run_directory(seed, 0))
    }

    /// Writes the files of all runs in a grade.
    pub(super) fn write(&self, grade: &Grade<Self>) -> Result<(), Exit> {
        // It has replaced the logs of an earlier attempt, whose results would mislead.
        if let Some(cancelled) = &grade.cancelled {
            report(cancelled).write()?;
        }
        self.write_attempt(&grade.attempt)?;
        if let Some(found) = grade.counterexample() {
            self.write_counterexample(found, grade.attempt.seed, SEARCH)?;
        }
        if let Some(found) = grade.slow_store() {
            self.write_counterexample(found, grade.attempt.seed, SLOW_STORE)?;
        }
        if let Ok(Some(classified)) = &grade.reliance {
            report(&classified.shown_by).write()?;
        }

        // The list of runs shows a failure in a subdirectory in place of the official run.
        match Catalog::of(&self.directory(grade.attempt.seed)) {
            Some(catalog) if self.directory(grade.attempt.seed).exists() => {
                catalog.write_page().map_err(Exit::crash)
            }
            _ => Ok(()),
        }
    }

    fn write_attempt(&self, attempt: &Attempt<Self>) -> Result<(), Exit> {
        // A short run that has passed, or the failure of an earlier attempt, would mislead.
        let is_needed =
            |part| attempt.error.is_some() || attempt.runs.iter().any(|it| it.job.part == part);
        let short_runs = [
            (Part::PlacedFault, PLACED_FAULT),
            (Part::Seeded, SEEDED_RUN),
        ];
        let unneeded = short_runs.into_iter().filter(|(part, _)| !is_needed(*part));
        for name in [SEARCH, SLOW_STORE]
            .into_iter()
            .chain(unneeded.map(|(_, name)| name))
        {
            let outdated = self.directory(attempt.seed).join(name);
            if outdated.join("node-logs").is_dir() {
                let _ = fs::remove_dir_all(outdated);
            }
        }

        for executed in &attempt.runs {
            report(executed).write()?;
        }
        Ok(())
    }

    fn write_counterexample(&self, found: &Found, seed: u64, name: &str) -> Result<(), Exit> {
        let Found {
            counterexample,
            failure,
            ..
        } = found;
        let options = &counterexample.options;
        let mut labels = self.simulated.labels(options, self.command(seed))?;
        labels.has_logs = false;

        self.reserve_directory(seed)?;
        let dir = create_run_dir(Some(&self.directory(seed).join(name)), options, "")?;
        let report = RunReport {
            options,
            labels: &labels,
            run: &counterexample.run,
            checked: &counterexample.checked,
            saved: None,
            dir: &dir,
        };
        report.write()?;
        dir.write_story(&failure.lines()).map_err(Exit::crash)?;
        // This page leaves out the messages that explain nothing.
        let page = failure.page_with_command(&labels.command);
        dir.write("index.html", &page).map_err(Exit::crash)
    }

    /// Marks a new [`Self::directory`] as that of a run. The first official run would refuse it otherwise, once a quicker
    /// part has left a subdirectory there.
    fn reserve_directory(&self, seed: u64) -> Result<(), Exit> {
        let directory = self.directory(seed);
        let mut entries = fs::read_dir(&directory).into_iter().flatten().flatten();
        let is_new = entries.all(|it| {
            [SEARCH, PLACED_FAULT, SEEDED_RUN]
                .iter()
                .any(|name| it.file_name() == *name)
        });
        if is_new && directory == self.run_directory(seed, 0) {
            RunDirectory::claim(&directory).map_err(Exit::usage)?;
        }
        Ok(())
    }

    /// The directory of `--out`. Runs in real time cannot be repeated, so each of many seeds has a subdirectory.
    fn out(&self, seed: u64) -> Option<PathBuf> {
        let out = self.out?;
        let keeps_all_seeds = self.plan.seeds.is_some() && self.subject.is_real_time();
        Some(if keeps_all_seeds {
            out.join(seed.to_string())
        } else {
            out.to_owned()
        })
    }

    /// The directory of a run. By default it is beside those of `quipu test`, so that `store/WORKLOAD/latest`
    /// finds it.
    fn run_directory(&self, seed: u64, index: usize) -> PathBuf {
        let options = &Options {
            seed,
            ..self.plan.runs[index].clone()
        };
        let variant = match options.extra_run {
            Some(ExtraRun::Restarts) => "restarts",
            Some(ExtraRun::StaleReads) => "stale-reads",
            Some(ExtraRun::DirtyReads) => "dirty-reads",
            None if index > 0 => "partition",
            Some(ExtraRun::IdleReader | ExtraRun::Short(_)) | None => "",
        };
        let official_count = self
            .plan
            .runs
            .iter()
            .filter(|run| run.extra_run.is_none())
            .count();

        match self.out(seed) {
            Some(out) if options.extra_run.is_some() => out.join(variant),
            Some(out) if official_count == 1 => out,
            Some(out) => out.join((index + 1).to_string()),
            None => run_dir_path(
                None,
                options,
                &format!("challenge {} {variant} {}", self.challenge, self.label()),
            ),
        }
    }
}

/// The report of a run.
pub(super) fn report<'a>(executed: &'a Executed<Session<'_>>) -> RunReport<'a> {
    let Executed {
        job,
        run,
        checked,
        files,
    } = executed;
    RunReport {
        options: &job.options,
        labels: &files.labels,
        run,
        checked,
        saved: files.saved.as_ref(),
        dir: &files.dir,
    }
}

/// The command that shows the run in a directory step by step.
pub(super) fn replay_command(directory: &Path) -> String {
    let path = directory.display().to_string();
    shell_command(&["quipu".into(), "replay".into(), path, "--story".into()])
}

/// Says in one line why the program is not simulated.
pub(super) fn note_real_time(reason: &str) {
    let reason = reason.lines().next().unwrap_or_default();
    eprint_text(format!(
        "note: testing in real time only, without the search: {}",
        reason.trim_end_matches([':', '.'])
    ));
}
