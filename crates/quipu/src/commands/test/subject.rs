//! The subject of a test: a built-in node, or the user's program in real or virtual time.

use std::io::{IsTerminal, stderr};
use std::path::Path;

use quipu_harness::check::Checked;
use quipu_harness::history::{Options, Plan, Run, Script, Workload};
use quipu_harness::report::store::RunDirectory;
use quipu_harness::run::saved::{SavedRun, VERSION};
use quipu_harness::run::{confirm, simulate_watched, world_seed};
use quipu_harness::world::lockstep::Program;
use quipu_harness::world::stepped::{Launcher, Simulated};

use super::{ProgramFlags, Repeat, Stop, with_progress};
use crate::commands::report::{Labels, RunReport, create_run_dir};
use crate::course::project::Project;
use crate::exit::Exit;
use crate::interrupt;
use crate::node_flags::NodeFlags;
use crate::terminal::eprint_text;
use crate::test_flags::{TestDefaults, option_args, shell_command};

/// The flags that select the nodes of a test: a program if `--bin` is given, and otherwise a built-in node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeUnderTest<'a> {
    pub node: &'a NodeFlags,
    pub program: &'a ProgramFlags,
}

/// A run whose report has not been written yet.
pub(crate) struct CompletedTest {
    pub labels: Labels,
    pub run: Run,
    pub checked: Checked,
    /// The content of `run.json`, if the run can be repeated.
    pub saved: Option<SavedRun>,
    pub dir: RunDirectory,
}

impl CompletedTest {
    /// Returns the report of the run, without writing or printing it.
    pub(crate) fn report<'a>(&'a self, options: &'a Options) -> RunReport<'a> {
        let Self {
            labels,
            run,
            checked,
            saved,
            dir,
        } = self;
        RunReport {
            options,
            labels,
            run,
            checked,
            saved: saved.as_ref(),
            dir,
        }
    }
}

impl NodeUnderTest<'_> {
    /// Checks the flags, and builds the program if necessary.
    pub(crate) fn check(self, workload: Workload) -> Result<(), Exit> {
        if self.program.bin.is_none() {
            return self.node.check(workload);
        }
        if let Some((node, _)) = self.node.kind_and_settings() {
            return Err(Exit::usage(format!(
                "--bin cannot be used with flags of built-in nodes: remove --node {node}, or name a node with -n {node}"
            )));
        }
        self.node.ensure_unset("--bin")?;
        self.program.check(workload)
    }

    /// Runs one test. Creates its directory, `out` or the default one, but does not write the report.
    pub(crate) fn run(
        self,
        options: &Options,
        out: Option<&Path>,
        repeat: Repeat,
    ) -> Result<CompletedTest, Exit> {
        self.run_as(self.command("test", options), options, out, repeat)
    }

    /// Like [`NodeUnderTest::run`], for options that `quipu test` cannot express. `command` repeats the run.
    pub(crate) fn run_as(
        self,
        command: String,
        options: &Options,
        out: Option<&Path>,
        repeat: Repeat,
    ) -> Result<CompletedTest, Exit> {
        let dir = create_run_dir(out, options, &self.label(options.workload))?;
        if !self.is_real_time() {
            let saved = self.to_saved_run(options.clone(), world_seed(options.seed), None)?;
            return self.run_saved(saved, command, dir, repeat, interrupt::break_if_requested);
        }

        let (run, checked) = with_progress(interrupt::break_if_requested, |watch| {
            self.program.run_real(options, &Plan::Random, &dir, watch)
        })?;
        Ok(CompletedTest {
            labels: self.labels(options, command)?,
            run,
            checked,
            saved: None,
            dir,
        })
    }

    /// Executes the run that `saved` describes, in virtual time. `command` is the shell command that repeats it.
    pub(crate) fn run_saved(
        self,
        saved: SavedRun,
        command: String,
        dir: RunDirectory,
        repeat: Repeat,
        stop: Stop,
    ) -> Result<CompletedTest, Exit> {
        let options = &saved.options;
        let (run, mut checked) = if self.program.bin.is_some() {
            let result = self.program.run_virtual(&saved, repeat, &dir, stop);
            result.map_err(|exit| add_rerun_command(exit, &command))?
        } else {
            let plan = saved.plan();
            let make = self.node.constructor(options.workload);
            with_progress(stop, |watch| {
                simulate_watched(options, &plan, saved.world_seed, &make, true, watch)
            })
            .map_err(Exit::crash)?
        };

        let attempt = |options: &Options, plan: &Plan, seed| {
            if self.program.bin.is_some() {
                self.program
                    .run_unsaved(options, plan, seed, Repeat::Once)
                    .ok()
            } else {
                let make = self.node.constructor(options.workload);
                simulate_watched(options, plan, seed, &make, false, &mut |_| stop()).ok()
            }
        };
        confirm(
            options,
            &saved.plan(),
            saved.world_seed,
            &run,
            &mut checked,
            &attempt,
        );

        Ok(CompletedTest {
            labels: self.labels(options, command)?,
            run,
            checked,
            saved: Some(saved),
            dir,
        })
    }

    /// Returns the description from which a run of this subject is repeated in virtual time. Writes no file.
    pub(crate) fn to_saved_run(
        self,
        options: Options,
        world_seed: u64,
        script: Option<Script>,
    ) -> Result<SavedRun, Exit> {
        let program = if self.program.bin.is_some() {
            Some(self.program.to_saved()?)
        } else {
            None
        };
        let node_arguments = self.to_args(options.workload);
        Ok(SavedRun {
            version: VERSION,
            node_arguments,
            options,
            world_seed,
            script,
            program,
        })
    }

    /// True for a program without `--virtual`.
    pub(crate) const fn is_real_time(self) -> bool {
        self.program.bin.is_some() && !self.program.is_virtual
    }

    /// A short name for the node or the program.
    pub(crate) fn label(self, workload: Workload) -> String {
        self.program
            .label()
            .unwrap_or_else(|| self.node.label(workload))
    }

    /// The node with its owner, for a sentence: ``your program `node.py` ``.
    pub(crate) fn describe(self, workload: Workload) -> String {
        let label = self.label(workload);
        match self.program.bin.as_deref().map(Project::named_by) {
            Some(Some(project)) => format!("your project's `{}`", project.source().display()),
            Some(None) => format!("your program `{label}`"),
            None => format!("Quipu's built-in node `{label}`"),
        }
    }

    /// Says on stderr whose program runs, and on which clock. A pipe gets this only for a project or a simulated
    /// program, whose command line does not say all.
    pub(crate) fn announce(self, workload: Workload) {
        let simulated = self.program.prepared.get();
        let project = self.program.bin.as_deref().and_then(Project::named_by);
        let clock = match simulated {
            Some(program) => format!("virtual time ({})", program.runtime().description()),
            None if self.is_real_time() => "real time".to_owned(),
            None => "virtual time".to_owned(),
        };

        if stderr().is_terminal() || simulated.is_some() || project.is_some() {
            eprint_text(format!("Running {} in {clock}", self.describe(workload)));
        }
    }

    /// The shell command that runs this subject with the options: `quipu SUBCOMMAND ...`.
    pub(crate) fn command(self, subcommand: &str, options: &Options) -> String {
        let mut args = vec!["quipu".to_owned(), subcommand.into()];
        args.extend(option_args(options, TestDefaults::MAELSTROM));
        args.extend(self.to_args(options.workload));
        shell_command(&args)
    }

    /// The command-line arguments that select this subject.
    pub(crate) fn to_args(self, workload: Workload) -> Vec<String> {
        self.program
            .to_args()
            .unwrap_or_else(|| self.node.to_args(workload))
    }

    /// The subject in the form that the model checker steps. `None` for a program in real time, and for one whose nodes
    /// have their own names, because the model checker calls them n0, n1, and so on.
    pub(crate) fn launcher(self, options: &Options) -> Result<Option<Box<dyn Launcher>>, Exit> {
        Ok(match &self.program.bin {
            None => Some(Box::new(Simulated::new(
                self.node.constructor(options.workload),
            ))),
            Some(_) if !self.program.ignores_names(options) => None,
            Some(_) if self.program.is_virtual => Some(Box::new(self.program.prepare()?.clone())),
            Some(_) => None,
        })
    }

    /// The names of a run in its report. `command` repeats the run.
    pub(crate) fn labels(self, options: &Options, command: String) -> Result<Labels, Exit> {
        let mut labels = Labels::new(
            self.label(options.workload),
            command,
            options,
            !self.is_real_time(),
        );
        labels.names = self.program.names_for(options)?.given().to_vec();
        labels.has_logs = self.program.bin.is_some();
        Ok(labels)
    }
}

/// Prepares a program or a project for a search, and says whose it is.
pub(crate) fn prepare_for_search(
    bin: &Path,
    args: &[String],
    step_timeout: Option<u64>,
) -> Result<Program, Exit> {
    let flags = ProgramFlags {
        bin: Some(bin.to_owned()),
        args: args.to_vec(),
        is_virtual: true,
        step_timeout,
        ..ProgramFlags::default()
    };
    let program = flags.prepare()?.clone();

    // The workload only selects among the built-in nodes.
    let subject = NodeUnderTest {
        node: &NodeFlags::default(),
        program: &flags,
    };
    subject.announce(Workload::GCounter);
    Ok(program)
}

/// Adds the command that reproduces a crash to its message.
pub(crate) fn add_rerun_command(exit: Exit, command: &str) -> Exit {
    match exit {
        Exit::Crash(message) => Exit::Crash(format!("{message}\nto run it again: {command}")),
        other => other,
    }
}
