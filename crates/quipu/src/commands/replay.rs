//! `quipu replay`: repeats a saved run, or a run with a given seed.

use std::path::{Path, PathBuf};

use clap::Args;
use quipu_harness::run::saved::SavedRun;
use quipu_harness::run::world_seed;

use super::report::{Style, create_run_dir};
use super::saved_results;
use super::test::{NodeUnderTest, ProgramFlags, Repeat};
use crate::exit::{Exit, Status};
use crate::interrupt;
use crate::node_flags::NodeFlags;
use crate::terminal::eprint_line;
use crate::test_flags::{TestDefaults, TestFlags, shell_command};

/// Replay a saved run exactly.
///
/// Runs in virtual time can be replayed: those of built-in nodes, and those of your own program with --virtual. Such a
/// replay starts the program that the saved run names, or the one given by --bin.
///
/// For a run in real time, this command prints the saved results: the verdict, its reasons, the cause of a failure, and
/// the command that runs the test again. --story lists the saved messages, and --out copies the run's files. For a
/// counterexample of the search, it prints the saved story with the node's stderr.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct ReplayCommand {
    /// Directory of a saved run, or its run.json; without it, give the options of the test and --seed
    #[arg(conflicts_with_all = TEST_OPTIONS)]
    run: Option<PathBuf>,
    /// Print the run as a list of numbered steps
    #[arg(long)]
    story: bool,
    /// Directory for the results, history, logs and HTML report [default: store/WORKLOAD/NODE-replay-SEED]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Print the results as JSON instead of a summary
    #[arg(long, conflicts_with = "story")]
    json: bool,
    #[command(flatten)]
    test: TestFlags,
    #[command(flatten)]
    node: NodeFlags,
    #[command(flatten)]
    program: ProgramFlags,
}

/// The options that a saved run contains. They are listed one by one, so that an error names only the given ones.
const TEST_OPTIONS: &[&str] = &[
    "workload",
    "node_count",
    "concurrency",
    "rate",
    "time_limit",
    "time_spread",
    "latency",
    "latency_dist",
    "nemesis",
    "nemesis_interval",
    "topology",
    "availability",
    "node_availability",
    "consistency_models",
    "key_count",
    "max_txn_length",
    "max_writes_per_key",
    "max_delta",
    "seed",
    "loss",
    "duplicate",
    "quiet_time",
    "seq_kv",
    "strict",
    "hop",
    "skew",
    "read_share",
    "delivery",
    "idle_nodes",
    "max_operations",
    "node",
    "fence",
    "blind_retry",
    "no_fencing",
    "lease",
    "without",
    "question_timeout",
    "durable",
    "overlay",
    "flush",
    "gossip_interval",
    "fanout",
];

const EXAMPLES: &str = "\
Examples:
  quipu replay store/g-counter/cas-shrunk-5 --story
  quipu replay -w g-counter --node cas --node-count 3 --rate 100 --time-limit 20 --seed 17
  quipu replay store/g-counter/my-counter-shrunk-5 --bin ./repaired-counter
  quipu replay -w g-counter --virtual --bin ./my-counter --node-count 3 --rate 100 --time-limit 20 --seed 17";

/// A run to replay.
struct Replay {
    saved: SavedRun,
    /// The shell command that repeats this replay.
    command: String,
}

impl ReplayCommand {
    pub(crate) fn run(mut self) -> Result<Status, Exit> {
        if let Some(dir) = &self.run
            && saved_results::has_only_results(dir)
        {
            if self.program.is_virtual || self.program.bin.is_some() {
                let reason = if saved_results::is_counterexample(dir) {
                    "is a counterexample of the search, which has no seed to replay; run the challenge again to \
                     search a program"
                } else {
                    "ran in real time and cannot be replayed; run the test again with --virtual"
                };
                return Err(Exit::usage(format!("{} {reason}", dir.display())));
            }
            return saved_results::show(dir, self.out.as_deref(), self.style());
        }

        if self.program.is_real_time {
            return Err(Exit::usage(
                "--real-time: only virtual time can repeat a run; use `quipu test`",
            ));
        }
        self.program.is_virtual = true;
        let Replay { saved, command } = match self.run.clone() {
            Some(path) => self.load(&path)?,
            None => self.replay_from_flags()?,
        };
        let options = saved.options.clone();
        let label = self.subject().label(options.workload);
        let dir = create_run_dir(self.out.as_deref(), &options, &format!("{label}-replay"))?;

        self.subject().announce(options.workload);
        interrupt::listen();
        let tested = self.subject().run_saved(
            saved,
            command,
            dir,
            Repeat::Twice,
            interrupt::break_if_requested,
        )?;
        tested.report(&options).write_and_print(self.style())
    }

    const fn style(&self) -> Style {
        match (self.story, self.json) {
            (true, _) => Style::Story,
            (_, true) => Style::Json,
            _ => Style::Summary,
        }
    }

    /// Loads a saved run, and sets `self.node` or `self.program` to its node, unless `--bin` replaces it. Warns if the
    /// program has changed since.
    fn load(&mut self, path: &Path) -> Result<Replay, Exit> {
        let SavedRun {
            node_arguments,
            options,
            world_seed,
            script,
            program,
            ..
        } = SavedRun::load(path).map_err(Exit::usage)?;

        let mut args = vec![
            "quipu".to_owned(),
            "replay".into(),
            path.display().to_string(),
        ];
        let mut original = None;
        if let Some(replacement) = self.program.to_args() {
            args.extend(replacement);
        } else if let Some(program) = program {
            // A step timeout on the command line overrides the saved one.
            let step_timeout = self.program.step_timeout;
            if let Some(seconds) = step_timeout {
                args.push(format!("--step-timeout={seconds}"));
                args.push("--virtual".to_owned());
            }
            self.program = ProgramFlags::from_saved(&node_arguments, &program)?;
            self.program.step_timeout = step_timeout.or(self.program.step_timeout);
            original = Some(program);
        } else {
            self.node = NodeFlags::from_args(&node_arguments).map_err(Exit::usage)?;
        }

        self.subject().check(options.workload)?;
        let mut saved = self.subject().to_saved_run(options, world_seed, script)?;
        if let Some((original, current)) = original.zip(saved.program.as_mut()) {
            current.hash_seeds = original.hash_seeds;
            if !self.program.is_same_as(&original)? {
                eprint_line(
                    "warning: the program has changed since this run was saved, so the run may differ",
                );
            }
        }
        Ok(Replay {
            saved,
            command: shell_command(&args),
        })
    }

    /// Builds the run that the flags describe.
    fn replay_from_flags(&self) -> Result<Replay, Exit> {
        if self.test.seed.is_none() {
            return Err(Exit::usage(
                "nothing to replay: give the directory of a run, or the options of a test with --seed",
            ));
        }

        let options = self
            .test
            .options(self.program.defaults(TestDefaults::MAELSTROM)?)?;
        self.subject().check(options.workload)?;
        let command = self.subject().command("replay", &options);
        let world_seed = world_seed(options.seed);
        let saved = self.subject().to_saved_run(options, world_seed, None)?;
        Ok(Replay { saved, command })
    }

    const fn subject(&self) -> NodeUnderTest<'_> {
        NodeUnderTest {
            node: &self.node,
            program: &self.program,
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Command;

    use super::*;

    #[test]
    fn every_flag_of_a_test_is_refused_beside_a_saved_run() {
        let command = ReplayCommand::augment_args(Command::new("replay"));
        let program = ProgramFlags::augment_args(Command::new("program"));
        let mut own = vec!["run", "story", "out", "json"];
        own.extend(program.get_arguments().map(|flag| flag.get_id().as_str()));
        let flags = command.get_arguments().map(|flag| flag.get_id().as_str());
        let test_options: Vec<_> = flags.filter(|flag| !own.contains(flag)).collect();
        assert_eq!(test_options, TEST_OPTIONS);
    }
}
