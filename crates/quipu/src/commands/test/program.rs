//! The flags that select the user's program, and its runs in real time.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use clap::Args;
use quipu_harness::cause::{account_for_overload, check_run};
use quipu_harness::check::Checked;
use quipu_harness::history::{Options, Plan, Progress, Run, Workload};
use quipu_harness::report::store::RunDirectory;
use quipu_harness::run::{run, world_seed};
use quipu_harness::world::lockstep::Program;
use quipu_harness::world::process::{Launch, NodeNames, ProcessConfig, ProcessWorld};
use quipu_harness::world::{network_config, seq_kv_model};
use quipu_lessons::grade::challenge::Clock;

use crate::commands::read_text;
use crate::course::project::Project;
use crate::course::toolchain;
use crate::exit::Exit;
use crate::node_flags::check_node_workload;
use crate::test_flags::TestDefaults;

/// The time limit for a node's answer to `init`, the same as Maelstrom's.
const INIT_TIMEOUT: Duration = Duration::from_secs(10);

/// An external program as the node.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Your own program")]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct ProgramFlags {
    /// Program to start once per node; must implement Maelstrom's protocol on stdin and stdout
    ///
    /// A name without a slash is looked up in the current directory, then on the PATH: `--bin python3 -- node.py`.
    /// The directory or the node file of a project of `quipu new` is built first. Inside a project, that is the default.
    ///
    /// Each node runs in its own directory, which is empty at the first start: `node-files/n0` and so on, next to the
    /// results. A node that `--nemesis kill` restarts keeps its directory.
    #[arg(long, value_name = "PROGRAM")]
    pub bin: Option<PathBuf>,
    /// Run the unchanged program in virtual time: much faster, and a seed repeats exactly
    ///
    /// --bin is then a Go package (its directory or its .go file), a JavaScript or Python program, a .wasm file for WASI,
    /// a Rust program built on quipu-maelstrom, or on Linux Ruby, Java, any dynamically linked Rust, C or C++ program,
    /// or a script that starts one of these. Threads are never preempted, so data races need a test in real time.
    #[arg(long = "virtual")]
    pub is_virtual: bool,
    /// Run the program only in real time; without this flag, `quipu challenge` also searches in virtual time
    #[arg(long = "real-time", requires = "bin", conflicts_with = "is_virtual")]
    pub is_real_time: bool,
    /// Real time in seconds for which a node may compute without waiting, before it counts as an endless loop [default: 10]
    #[arg(long, value_name = "SECONDS", requires = "is_virtual", value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub step_timeout: Option<u64>,
    /// Ignore a node after its first invalid line, as Maelstrom does
    ///
    /// Without this flag, the test continues to read the node's output and reports all of its invalid lines. The run is then
    /// invalid.
    #[arg(long, requires = "bin")]
    pub like_maelstrom: bool,
    /// Number of nodes, or their names in messages, separated by commas [default: n0,n1,...]
    ///
    /// Reports, logs and directories call the nodes n0, n1 and so on, in this order. If --node-count differs from the
    /// number of names, the names are ignored.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', requires = "bin")]
    pub nodes: Vec<String>,
    /// Name of one more node; repeatable
    ///
    /// `quipu test` and `quipu explore` also accept Maelstrom's `--node NAME`.
    #[arg(short = 'n', value_name = "NAME", requires = "bin")]
    pub another_node: Vec<String>,
    /// File with node names, one per line
    #[arg(long, value_name = "FILE", requires = "bin")]
    pub nodes_file: Option<PathBuf>,
    /// Copy the nodes' stderr to the stderr of quipu
    #[arg(long, requires = "bin")]
    pub log_stderr: bool,
    /// Arguments of the program
    ///
    /// An argument that contains a dot or a slash and names an existing file, such as `node.py` or `--config=./a.json`, is
    /// passed as an absolute path. Other arguments are passed unchanged.
    #[arg(last = true, value_name = "ARGS", requires = "bin")]
    pub args: Vec<String>,
    /// The program to start and its arguments, after any project is built.
    #[arg(skip)]
    pub(super) resolved: OnceLock<(PathBuf, Vec<String>)>,
    /// The program for virtual time. A command builds it only once.
    #[arg(skip)]
    pub(super) prepared: OnceLock<Program>,
}

impl ProgramFlags {
    /// Checks that the workload is one for nodes and that the program can be started, before anything is written or
    /// run. Builds the program for virtual time.
    pub(crate) fn check(&self, workload: Workload) -> Result<(), Exit> {
        check_node_workload(workload)?;
        match &self.bin {
            Some(_) if self.is_virtual => self.prepare().map(drop),
            Some(_) => self.launch().map(drop),
            None => Ok(()),
        }
    }

    /// Returns the node names of `--nodes-file`, `--nodes` and `-n`, in this order.
    fn names(&self) -> Result<NodeNames, Exit> {
        let mut names = Vec::new();
        if let Some(path) = &self.nodes_file {
            let text = read_text(path)?;
            names.extend(
                text.lines()
                    .map(str::trim)
                    .filter(|line| !line.is_empty())
                    .map(str::to_owned),
            );

            if names.is_empty() {
                return Err(Exit::usage(format!(
                    "{} contains no node names",
                    path.display()
                )));
            }
        }

        names.extend(
            self.nodes
                .iter()
                .chain(&self.another_node)
                .map(|name| name.trim().to_owned()),
        );
        NodeNames::new(names).map_err(Exit::usage)
    }

    /// Returns the given node names if a program has one for each node, and otherwise n0, n1, and so on.
    pub(super) fn names_for(&self, options: &Options) -> Result<NodeNames, Exit> {
        let names = self.names()?;
        let fits = self.bin.is_some() && names.given().len() == usize::from(options.node_count);
        Ok(if fits { names } else { NodeNames::default() })
    }

    /// True if the nodes of a test are called n0, n1, and so on, whatever names were given.
    pub(crate) fn ignores_names(&self, options: &Options) -> bool {
        self.names_for(options)
            .is_ok_and(|names| names.given().is_empty())
    }

    /// The defaults of a test, with one node for each given name.
    pub(crate) fn defaults(&self, defaults: TestDefaults) -> Result<TestDefaults, Exit> {
        Ok(match self.names()?.given().len() {
            0 => defaults,
            count => TestDefaults {
                node_count: u16::try_from(count).unwrap_or(u16::MAX),
                ..defaults
            },
        })
    }

    fn launch(&self) -> Result<Launch, Exit> {
        let (program, args) = self.resolve()?;
        Launch::new(program, args.clone()).map_err(Exit::usage)
    }

    /// Returns the program to start and its arguments. If `--bin` names a project, the first call builds it.
    pub(super) fn resolve(&self) -> Result<&(PathBuf, Vec<String>), Exit> {
        if let Some(resolved) = self.resolved.get() {
            return Ok(resolved);
        }

        let clock = if self.is_virtual {
            Clock::Virtual
        } else {
            Clock::Real
        };
        let resolved = toolchain::resolve(self.path()?, &self.args, clock)?;
        Ok(self.resolved.get_or_init(|| resolved))
    }

    /// The program's file name and arguments, if there is a program. For the generated entry point of a course
    /// exercise, it is the path of the learner's source file instead.
    pub(crate) fn label(&self) -> Option<String> {
        let bin = self.bin.as_ref()?;
        // A Go package may be given as `.`.
        let full = bin.canonicalize().unwrap_or_default();
        if let Some(project) = Project::of_entry_point(&full) {
            return Some(project.language.source_path().to_owned());
        }

        let name = bin
            .file_name()
            .or(full.file_name())
            .unwrap_or(bin.as_os_str());
        let mut args = vec![name.to_string_lossy().into_owned()];
        args.extend(self.args.iter().cloned());
        Some(args.join(" "))
    }

    /// The command-line arguments that select the same program, if there is one.
    pub(crate) fn to_args(&self) -> Option<Vec<String>> {
        let mut args = Vec::new();
        if self.like_maelstrom {
            args.push("--like-maelstrom".to_owned());
        }
        let names = self.names().unwrap_or_default();
        match names.given() {
            [] => {}
            // After `--nodes`, a single number would be a count.
            [name] => args.extend(["-n".into(), name.clone()]),
            names => args.extend(["--nodes".into(), names.join(",")]),
        }
        if self.is_real_time {
            args.push("--real-time".to_owned());
        }
        if self.is_virtual {
            args.push("--virtual".to_owned());
        }
        if let Some(seconds) = self.step_timeout {
            args.extend(["--step-timeout".into(), seconds.to_string()]);
        }
        args.extend(["--bin".into(), self.bin.as_ref()?.display().to_string()]);
        if !self.args.is_empty() {
            args.push("--".into());
            args.extend(self.args.iter().cloned());
        }
        Some(args)
    }

    /// Runs a test of child processes, in real time. Reports progress to `watch`, which can end the run.
    pub(crate) fn run_real(
        &self,
        options: &Options,
        plan: &Plan,
        dir: &RunDirectory,
        watch: &mut dyn FnMut(Progress<'_>) -> ControlFlow<()>,
    ) -> Result<(Run, Checked), Exit> {
        let launch = self.launch()?;
        let directories = (dir.node_logs(), dir.node_files());
        let config = self.config(launch, options, world_seed(options.seed), directories)?;
        let mut world = ProcessWorld::start(config).map_err(|error| {
            if error.is_usage() {
                Exit::usage(error)
            } else {
                crash_with_logs(&error, dir)
            }
        })?;

        let mut run = run(options, plan, &mut world, watch).map_err(Exit::crash)?;
        let mut checked = check_run(options, &run);
        account_for_overload(options, world.cpu_samples(), &mut run, &mut checked);
        let checked = self.with_mistakes(&run, checked);
        Ok((run, checked))
    }

    /// Returns the configuration of a traced run. The pair has the directories for the nodes' logs and for their files.
    pub(super) fn config<P>(
        &self,
        launch: P,
        options: &Options,
        world_seed: u64,
        (logs, files): (PathBuf, PathBuf),
    ) -> Result<ProcessConfig<P>, Exit> {
        // Real processes take their own time to handle a message.
        let hop_seconds = if self.is_virtual {
            options.hop / 1000.0
        } else {
            0.0
        };
        Ok(ProcessConfig {
            launch,
            node_count: options.node_count,
            names: self.names_for(options)?,
            network: network_config(options, Duration::from_secs_f64(hop_seconds)),
            seq_kv: seq_kv_model(options.seq_kv),
            seed: world_seed,
            logs,
            directories: files,
            init_within: INIT_TIMEOUT,
            trace: true,
            like_maelstrom: self.like_maelstrom,
            echo_stderr: self.log_stderr,
        })
    }

    /// Checks a run in virtual time.
    pub(super) fn check_run(&self, options: &Options, run: &Run) -> Checked {
        self.with_mistakes(run, check_run(options, run))
    }

    /// Counts the nodes' protocol violations against a run, except with `--like-maelstrom`.
    fn with_mistakes(&self, run: &Run, mut checked: Checked) -> Checked {
        if !self.like_maelstrom {
            checked.apply_mistakes(&run.mistakes);
        }
        checked
    }

    /// Returns the value of `--bin`, or a usage error.
    fn path(&self) -> Result<&Path, Exit> {
        self.bin
            .as_deref()
            .ok_or_else(|| Exit::usage("--bin is missing"))
    }
}

/// A crash whose message points to the nodes' logs.
pub(super) fn crash_with_logs(error: &dyn std::fmt::Display, dir: &RunDirectory) -> Exit {
    Exit::crash(format!(
        "{error}\nthe stderr of the nodes is in {}/",
        dir.node_logs().display()
    ))
}
