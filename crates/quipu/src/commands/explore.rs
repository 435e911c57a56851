//! `quipu explore`: runs many seeds, and prints the failure rate and the shortest failing run.

use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Once;

use clap::Args;
use quipu_harness::cause;
use quipu_harness::check::Checked;
use quipu_harness::history::{MistakeKind, NemesisKind, Options, Plan, Run};
use quipu_harness::report::store::RunDirectory;
use quipu_harness::run::explore::{Exploration, SeedResult, explore};
use quipu_harness::run::shrink::{Budget, Effort, ScriptedRun, shrink, shrink_program};
use quipu_harness::run::{simulate, world_seed};
use quipu_harness::statistics::wilson_interval;
use quipu_harness::text::counted;
use quipu_harness::workload::{is_unavailability, worst_kind};
use quipu_harness::world::MakeNode;
use serde_json::{Value as Json, json};

use super::report::{Style, create_run_dir, print_summary_lines, run_dir_path};
use super::test::{
    GivenFlags, NodeUnderTest, ProgramFlags, Repeat, add_rerun_command, allow_without_program,
    jepsen_flags,
};
use crate::exit::{Exit, Status};
use crate::interrupt;
use crate::node_flags::NodeFlags;
use crate::terminal::{Paint, StepProgress, now, print_line, print_text};
use crate::test_flags::{TestDefaults, TestFlags, shell_command};

/// Run a test with many seeds, and shrink the worst failure.
///
/// Prints the failure rate, and each kind of failure with its count and its first seed. A wrong answer is shrunk rather
/// than a run that only lacks answers. Shrinking removes operations, nodes and faults from the run as long as it still
/// fails in the same way. Runs of your own program are shrunk only with --virtual.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES, args = jepsen_flags(), mut_args(allow_without_program))]
pub struct ExploreCommand {
    #[command(flatten)]
    given: GivenFlags,
    /// Number of seeds to run, starting at --seed [default: 1000; with --bin: 10; with --bin --virtual: 100]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    seeds: Option<u64>,
    /// Number of parallel runs [default: one per core; with --bin in real time: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1024))]
    jobs: Option<u64>,
    /// Maximum number of runs for shrinking a failure; 0 disables it [default: 30000; with --bin --virtual: 300]
    #[arg(long, value_name = "N")]
    shrink_runs: Option<u64>,
    /// Directory for the shrunk run [default: store/WORKLOAD/NODE-shrunk-SEED]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    test: TestFlags,
    #[command(flatten)]
    node: NodeFlags,
    #[command(flatten)]
    program: ProgramFlags,
}

const EXAMPLES: &str = "\
Examples:
  quipu explore --node cas -w g-counter --seeds 10000
  quipu explore --node chain --seeds 10000 --nemesis partition,kill --strict
  quipu explore -w cart --without additions --nemesis partition
  quipu explore --virtual --bin ./my-counter --nemesis partition
  quipu explore --bin ./my-counter --seeds 20 --time-limit 5 --quiet-time 2

Exit codes: 0 no seed failed, 1 at least one failed, 2 none failed but a verdict is unknown, 130 interrupted,
254 usage error, 255 crash.";

/// The maximum number of node processes at a time. It limits the default number of parallel runs of a program.
const MAX_PROCESSES: usize = 64;

impl ExploreCommand {
    pub(crate) fn run(mut self) -> Result<Status, Exit> {
        // Explorations should be comparable, so the seeds start at 0 by default.
        let first = *self.test.seed.get_or_insert(0);
        let options = self
            .test
            .options(self.program.defaults(TestDefaults::CHALLENGE)?)?;
        self.subject().check(options.workload)?;
        let is_real_time = self.subject().is_real_time();
        if is_real_time || self.shrink_runs() > 0 {
            RunDirectory::check(&self.first_dir(&options)).map_err(Exit::usage)?;
        }

        self.subject().announce(options.workload);
        self.warn_about_unused_flags(&options);

        interrupt::listen();
        let started = now();
        let exploration = if is_real_time {
            self.explore_real_time(&options, first, self.seeds.unwrap_or(10))?
        } else if self.program.bin.is_some() {
            self.explore_program(&options, first, self.seeds.unwrap_or(100))?
        } else {
            let make = self.node.constructor(options.workload);
            explore_built_in(
                &options,
                first,
                self.seeds.unwrap_or(1000),
                self.jobs(cores()),
                &make,
            )?
        };
        let wall_seconds = started.elapsed().as_secs_f64();
        if !self.json {
            self.print_summary(&options, &exploration, wall_seconds);
        }

        let may_shrink = !is_real_time && self.shrink_runs() > 0 && !interrupt::is_requested();
        let shortest = match exploration.worst_failure() {
            Some(seed) if may_shrink => self.shrink_seed(&options, seed)?,
            _ => Json::Null,
        };
        if self.json {
            let label = self.label(&options);
            let document = to_json(&options, &label, &exploration, &shortest);
            print_line(serde_json::to_string_pretty(&document).map_err(Exit::crash)?);
        }

        let status = if exploration.mistakes.contains_key(&MistakeKind::Exited) {
            Status::Crashed
        } else {
            match (exploration.failures, exploration.unknown) {
                (0, 0) => Status::Passed,
                (0, _) => Status::Unknown,
                _ => Status::Failed,
            }
        };
        Ok(interrupt::status_or(status))
    }

    fn warn_about_unused_flags(&self, options: &Options) {
        self.given.warn_for_node(options, self.subject());
        self.given.warn_for_options(options);
        if self.subject().is_real_time() {
            self.given
                .warn("shrink-runs", "a program is shrunk only with --virtual");
        } else if self.shrink_runs() == 0 {
            self.given.warn("out", "no run is shrunk");
        }
    }

    fn label(&self, options: &Options) -> String {
        self.subject().label(options.workload)
    }

    const fn subject(&self) -> NodeUnderTest<'_> {
        NodeUnderTest {
            node: &self.node,
            program: &self.program,
        }
    }

    /// Returns the maximum number of runs for shrinking. 0 disables it.
    fn shrink_runs(&self) -> u64 {
        self.shrink_runs.unwrap_or(if self.program.bin.is_some() {
            300
        } else {
            30_000
        })
    }

    fn print_summary(&self, options: &Options, exploration: &Exploration, wall_seconds: f64) {
        let label = self.label(options);
        let (low, high) = wilson_interval(exploration.failures, exploration.seeds);
        print_text(Paint::of_stdout().bold(&format!(
            "Test of `{label}` with the {} workload: {}",
            options.workload,
            counted(exploration.seeds, "seed")
        )));
        print_text(format!(
            "failed       {} of {} = {:.2} %  (95 % interval: {:.2} to {:.2} %)",
            exploration.failures,
            exploration.seeds,
            100.0 * exploration.failure_rate(),
            100.0 * low,
            100.0 * high
        ));
        for (kind, runs, seed) in exploration.ranked_kinds() {
            print_text(format!("  {runs:>8}   {kind} (first: seed {seed})"));
        }

        if exploration.unknown > 0 {
            print_text(format!(
                "unknown      {} neither passed nor failed, because the answers were too few for a verdict",
                counted(exploration.unknown, "run")
            ));
        }
        if let Some((seed, why)) = &exploration.first_unknown {
            print_text(format!("             seed {seed}: {why}"));
            print_text(format!(
                "             {}",
                self.command(&Options {
                    seed: *seed,
                    ..options.clone()
                })
            ));
        }

        for (kind, runs) in &exploration.mistakes {
            print_text(format!(
                "mistake      in {} a node {} (first: seed {})",
                counted(runs, "run"),
                kind.description(),
                exploration.first_of_mistake[kind]
            ));
        }
        print_text(format!(
            "faults       {}",
            describe_faults(options, exploration)
        ));
        let counts = if options.strict {
            "counted above"
        } else {
            "not counted without --strict"
        };
        let first = exploration
            .first_read_violation
            .map(|seed| format!("; first: seed {seed}"))
            .unwrap_or_default();
        print_text(format!(
            "every read   {} with a wrong or missing read ({counts}{first})",
            counted(exploration.read_violations, "run")
        ));

        let seeds = exploration.seeds.max(1) as f64;
        print_text(format!(
            "mean         {:.0} operations, {:.2} messages per operation, {:.3} % available",
            exploration.operations as f64 / seeds,
            exploration.messages_per_operation(),
            100.0 * exploration.availability()
        ));
        print_text(format!(
            "wall         {wall_seconds:.1} s, {:.1} ms per seed",
            1000.0 * wall_seconds / seeds
        ));

        let worst = exploration.worst_failure();
        let later_worst = worst.filter(|_| worst != exploration.first_failure);
        for (label, seed) in [
            ("first", exploration.first_failure),
            ("worst", later_worst),
            ("crashed", exploration.first_crash),
        ] {
            if let Some(seed) = seed {
                let command = self.command_of_seed(options, seed);
                print_text(format!("{label:<12} seed {seed}: {command}"));
            }
        }
        if let Some(shortest) = &exploration.shortest {
            print_text(format!(
                "shortest     failing run: seed {}, {}",
                shortest.seed,
                counted(shortest.operations, "operation")
            ));
            print_summary_lines(&cause::lines(&shortest.causes));
        }
        if self.subject().is_real_time() {
            let seed = worst.unwrap_or(options.seed);
            let path = self.run_dir(&Options {
                seed,
                ..options.clone()
            });
            print_text(format!(
                "page         of seed {seed}: {}/index.html; the others beside it",
                path.display()
            ));
        }
    }

    /// The directory of one run of a program.
    fn run_dir(&self, options: &Options) -> PathBuf {
        let out = self
            .out
            .as_ref()
            .map(|out| out.join(options.seed.to_string()));
        run_dir_path(out.as_deref(), options, &self.label(options))
    }

    /// The directory to check before the exploration: that of the first run in real time, or that of the shrunk run.
    /// The failing seed is not known yet, so the default name has the first seed.
    fn first_dir(&self, options: &Options) -> PathBuf {
        if self.subject().is_real_time() {
            return self.run_dir(options);
        }
        run_dir_path(
            self.out.as_deref(),
            options,
            &format!("{}-shrunk", self.label(options)),
        )
    }

    /// The command that runs one seed of the exploration by itself.
    fn command(&self, options: &Options) -> String {
        self.subject().command("test", options)
    }

    fn command_of_seed(&self, options: &Options, seed: u64) -> String {
        self.command(&Options {
            seed,
            ..options.clone()
        })
    }

    fn jobs(&self, default: usize) -> usize {
        self.jobs
            .and_then(|jobs| usize::try_from(jobs).ok())
            .unwrap_or(default)
    }

    /// Runs a program with each seed in real time, and writes the files of every run.
    fn explore_real_time(
        &self,
        options: &Options,
        first: u64,
        seeds: u64,
    ) -> Result<Exploration, Exit> {
        let run_one = |seed| {
            let options = Options {
                seed,
                ..options.clone()
            };
            let tested =
                self.subject()
                    .run(&options, Some(&self.run_dir(&options)), Repeat::Once)?;
            tested.report(&options).write()?;
            Ok(SeedResult::of(&tested.run, tested.checked))
        };
        let command = |seed| Some(self.command_of_seed(options, seed));
        explore_with_progress(first, seeds, self.jobs(1), &run_one, &command)
    }

    /// Runs a program with each seed in virtual time. The first seed runs twice, to check determinism.
    fn explore_program(
        &self,
        options: &Options,
        first: u64,
        seeds: u64,
    ) -> Result<Exploration, Exit> {
        let run_one = |seed| {
            let repeat = if seed == first {
                Repeat::Twice
            } else {
                Repeat::Once
            };
            let (run, checked) = self.run_seed(
                &Options {
                    seed,
                    ..options.clone()
                },
                repeat,
            )?;
            Ok(SeedResult::of(&run, checked))
        };

        let jobs = (MAX_PROCESSES / usize::from(options.node_count)).clamp(1, cores());
        let command = |seed| Some(self.command_of_seed(options, seed));
        explore_with_progress(first, seeds, self.jobs(jobs), &run_one, &command)
    }

    /// Runs one seed in virtual time, without a trace.
    fn run_seed(&self, options: &Options, repeat: Repeat) -> Result<(Run, Checked), Exit> {
        let seed = world_seed(options.seed);
        if self.program.bin.is_none() {
            let make = self.node.constructor(options.workload);
            return simulate(options, &Plan::Random, seed, &make, false).map_err(Exit::crash);
        }

        let result = self
            .program
            .run_unsaved(options, &Plan::Random, seed, repeat);
        result.map_err(|exit| add_rerun_command(exit, &self.command(options)))
    }

    /// Shrinks the failing run of a seed, and calls [`Self::report_shortest`]. Returns `Null` if the seed passes.
    fn shrink_seed(&self, options: &Options, seed: u64) -> Result<Json, Exit> {
        let options = Options {
            seed,
            ..options.clone()
        };
        let (run, checked) = self.run_seed(&options, Repeat::Once)?;
        let Some(kind) = worst_kind(&checked.kinds) else {
            return Ok(Json::Null);
        };

        let workload = options.workload;
        let budget = self.shrink_runs();
        let failing = ScriptedRun {
            options,
            script: run.script(),
            world_seed: world_seed(seed),
            kind,
        };

        let progress = StepProgress::new(budget);
        let mut watch = |so_far: &ScriptedRun, effort: Effort| {
            let operations = so_far.script.operations.len() + so_far.script.final_reads.len();
            progress.update(effort.runs, || {
                format!("shrunk to {}", counted(operations, "operation"))
            });
            interrupt::break_if_requested()
        };

        let (shortest, effort) = if self.program.bin.is_some() {
            let attempt = |options: &Options, plan: &Plan, world_seed| {
                let result = self
                    .program
                    .run_unsaved(options, plan, world_seed, Repeat::Once);
                result.ok().filter(|(run, _)| !run.interrupted)
            };
            shrink_program(failing, &attempt, Budget::of_runs(budget), &mut watch)
        } else {
            shrink(
                failing,
                &self.node.constructor(workload),
                budget,
                &mut watch,
            )
        };
        progress.finish();

        self.report_shortest(shortest, effort)
    }

    /// Runs the shrunk run again and writes its files. With `--json`, returns its results. Otherwise prints them, and
    /// returns `Null`.
    fn report_shortest(&self, shortest: ScriptedRun, effort: Effort) -> Result<Json, Exit> {
        let ScriptedRun {
            options,
            script,
            world_seed,
            kind,
        } = shortest;

        let faults = script.faults.len();
        let saved = self
            .subject()
            .to_saved_run(options.clone(), world_seed, Some(script))?;
        let dir = create_run_dir(
            self.out.as_deref(),
            &options,
            &format!("{}-shrunk", self.label(&options)),
        )?;
        let path = dir.path().display().to_string();
        let command = shell_command(&["quipu".into(), "replay".into(), path, "--story".into()]);

        // After Ctrl-C, the shortest run so far is still shown in full.
        let tested = self
            .subject()
            .run_saved(saved, command, dir, Repeat::Twice, || {
                ControlFlow::Continue(())
            })?;
        let report = tested.report(&options);
        let operations = tested.run.history.len();

        if self.json {
            let results: Json =
                serde_json::from_str(&report.write()?.results).map_err(Exit::crash)?;
            return Ok(json!({
                "kind": kind,
                "seed": options.seed,
                "operations": operations,
                "nodes": options.node_count,
                "faults": faults,
                "runs": effort.runs,
                "folder": tested.dir.path(),
                "results": results,
            }));
        }

        print_line("");
        print_text(Paint::of_stdout().bold(&format!("The shortest failing run found ({kind})")));
        let budget = match effort.exhausted {
            true if interrupt::is_requested() => ", interrupted",
            true => ", the maximum",
            false => "",
        };
        print_text(format!(
            "seed {}, shrunk to {}, {}, {} ({}{budget})",
            options.seed,
            counted(operations, "operation"),
            counted(options.node_count, "node"),
            counted(faults, "fault"),
            counted(effort.runs, "run"),
        ));
        print_line("");
        report.write_and_print(Style::Story)?;
        Ok(Json::Null)
    }
}

/// Runs a built-in node with `seeds` seeds from `first` on, in virtual time on `jobs` threads.
pub(crate) fn explore_built_in(
    options: &Options,
    first: u64,
    seeds: u64,
    jobs: usize,
    make: &MakeNode,
) -> Result<Exploration, Exit> {
    let run_one = |seed| {
        let options = Options {
            seed,
            ..options.clone()
        };
        let (run, checked) = simulate(&options, &Plan::Random, world_seed(seed), make, false)
            .map_err(Exit::crash)?;
        Ok(SeedResult::of(&run, checked))
    };
    explore_with_progress(first, seeds, jobs, &run_one, &|_| None)
}

/// Runs the seeds. The first failure and the first wrong answer are shown at once, if `command_of_seed` returns a
/// command for them.
fn explore_with_progress(
    first: u64,
    seeds: u64,
    jobs: usize,
    run_one: &(dyn Fn(u64) -> Result<SeedResult, Exit> + Sync),
    command_of_seed: &(dyn Fn(u64) -> Option<String> + Sync),
) -> Result<Exploration, Exit> {
    let progress = StepProgress::new(seeds);
    let announcements = [Once::new(), Once::new()];
    let result = explore(first, seeds, jobs, run_one, &|so_far| {
        if let Some(seed) = so_far.worst_failure() {
            let announcement = &announcements[usize::from(so_far.first_wrong_answer.is_some())];
            announcement.call_once(|| {
                if let Some(command) = command_of_seed(seed) {
                    progress.note(&format!("Seed {seed} fails: {command}"));
                }
            });
        }
        progress.update(so_far.seeds, || format!("{} failed", so_far.failures));
        interrupt::break_if_requested()
    });
    progress.finish();
    result
}

/// Describes the faults that occurred: `partition in 76 of 100 runs`.
fn describe_faults(options: &Options, exploration: &Exploration) -> String {
    let mut counts = exploration.faults.clone();
    let lacks_partitions = options.nemesis.contains(&NemesisKind::Partition)
        && *counts.entry("partition").or_default() < exploration.seeds;

    let all = counted(exploration.seeds, "run");
    let mut parts: Vec<_> = counts
        .iter()
        .map(|(kind, runs)| format!("{kind} in {runs} of {all}"))
        .collect();
    for (chance, kind) in [(options.loss, "loss"), (options.duplicate, "duplication")] {
        if chance > 0.0 {
            parts.push(format!("message {kind} with probability {chance}"));
        }
    }
    if lacks_partitions && !options.thorough && options.node_count > 1 {
        parts.push("--strict guarantees a partition".into());
    }

    if parts.is_empty() {
        "none".into()
    } else {
        parts.join("; ")
    }
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

fn to_json(options: &Options, label: &str, exploration: &Exploration, shortest: &Json) -> Json {
    let (low, high) = wilson_interval(exploration.failures, exploration.seeds);
    let mistakes: Vec<_> = exploration
        .mistakes
        .iter()
        .map(|(kind, runs)| json!({"kind": kind, "runs": runs, "seed": exploration.first_of_mistake[kind]}))
.collect();
    let kinds: Vec<_> = exploration.ranked_kinds().into_iter().map(|(kind, runs, seed)| {
json!({"kind": kind, "runs": runs, "seed": seed, "unavailability": is_unavailability(kind)})
}).collect();

    json!({
        "node": label,
        "options": options,
        "seeds": exploration.seeds,
        "failures": exploration.failures,
        "failure-rate": exploration.failure_rate(),
        "interval-95": [low, high],
        "unknown": exploration.unknown,
        "kinds": exploration.kinds,
        "runs-with-wrong-reads": exploration.read_violations,
        "first-failure": exploration.first_failure,
        "failure-kinds": kinds,
        "first-wrong-answer": exploration.first_wrong_answer,
        "first-wrong-read": exploration.first_read_violation,
        "first-unknown": exploration.first_unknown.as_ref().map(|(seed, _)| seed),
        "first-crash": exploration.first_crash,
        "messages-per-op": exploration.messages_per_operation(),
        "availability": exploration.availability(),
        "final-reads": exploration.final_reads.0,
        "wrong-final-reads": exploration.final_reads.1,
        "runs-with-faults": exploration.faults,
        "mistakes": mistakes,
        "causes": exploration.shortest.as_ref().map(|shortest| &shortest.causes),
        "shortest": shortest,
    })
}
