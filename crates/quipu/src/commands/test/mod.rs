//! `quipu test`: runs one test, or several in a row.

mod program;
mod subject;
mod unused;
mod virtual_program;

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use quipu_harness::check::Checked;
use quipu_harness::history::{Options, Phase, Plan, Progress, Run};
use quipu_harness::run::simulate_watched;
use quipu_harness::world::MakeNode;
use quipu_sim::TraceKind;

use super::report::{Labels, Style, create_run_dir};
use crate::exit::{Exit, Status};
use crate::interrupt;
use crate::node_flags::NodeFlags;
use crate::server_flags::ServerFlags;
use crate::terminal::{ProgressLine, eprint_line};
use crate::test_flags::{TestDefaults, TestFlags, option_args, shell_command};
pub(crate) use program::ProgramFlags;
pub(crate) use subject::{CompletedTest, NodeUnderTest, add_rerun_command, prepare_for_search};
pub(crate) use unused::{GivenFlags, allow_without_program, jepsen_flags};
pub(crate) use virtual_program::Repeat;

/// Test a built-in node, your own program or a server under faults.
///
/// Clients send requests to the nodes while faults are injected. The replies are then checked. Built-in nodes run in a
/// deterministic simulation, in virtual time. Programs run in real time, or with --virtual in the simulation.
/// Redis-compatible servers run in real time.
///
/// In a project of `quipu new`, this tests the project, unless --node or --bin names something else. Without -w, it uses
/// the options of the project's task or challenge.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES, args = jepsen_flags(), mut_args(allow_without_program))]
pub struct TestCommand {
    #[command(flatten)]
    given: GivenFlags,
    /// Number of tests to run, each with the next seed; stops at the first one that is not valid
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    test_count: u64,
    /// Print every sent message to stderr after the run
    #[arg(long)]
    log_net_send: bool,
    /// Print every received message to stderr after the run
    #[arg(long)]
    log_net_recv: bool,
    /// Directory for the results, history, logs and HTML report [default: store/WORKLOAD/NODE-SEED]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Print the results as JSON instead of a summary
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    test: TestFlags,
    #[command(flatten)]
    node: NodeFlags,
    #[command(flatten)]
    program: ProgramFlags,
    #[command(flatten)]
    servers: ServerFlags,
}

const EXAMPLES: &str = "\
Examples:
  quipu test -w g-counter --node-count 3 --rate 100 --time-limit 20 --nemesis partition
  quipu test -w pn-counter --node gossip --nemesis partition --latency 100 --latency-dist exponential
  quipu test -w g-counter --node cas --seed 7 --strict
  quipu test -w cart --node-count 3 --nemesis partition,kill --loss 0.05
  quipu test -w echo --bin ./echo.py --time-limit 10 -- --verbose
  quipu test -w g-counter --virtual --bin ./my-go-package --node-count 3 --rate 100 --time-limit 20
  quipu test -w g-set --bin node --node-count 3 -- set.js
  quipu test -w broadcast --bin ./my-node --nodes alpha,beta,gamma
  quipu test -w g-counter --redis 127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003
  quipu test -w g-counter --start 'quipu serve --consistency decisions' --rate 100 --nemesis kill,pause,partition
  quipu test -w queue --start 'quipu serve' --node-count 2 --rate 100 --nemesis kill --delivery at-least-once
  quipu test -w lin-kv --start 'quipu serve' --rate 100 --latency 40 --nemesis kill
  quipu test -w queue --start 'quipu serve' --rate 100 --time-limit 10 --faults 3:isolate:n0,4:kill:n0
  quipu test -w lock --redis 127.0.0.1:7001,127.0.0.1:7002 --rate 50
  quipu test -w or-set --start 'redis-server --port $QUIPU_PORT --dir $QUIPU_DATA' --node-count 1

Exit codes: 0 valid, 1 invalid, 2 unknown, 130 interrupted, 254 usage error, 255 crash of a node or of quipu.";

impl TestCommand {
    pub(crate) fn run(self) -> Result<Status, Exit> {
        let mut options = self
            .test
            .options(self.program.defaults(self.servers.defaults())?)?;
        self.servers.schedule_faults(&mut options)?;
        if let Some(flag) = self.servers.selecting_flag() {
            self.node.ensure_unset(flag)?;
            self.servers.check(&options)?;
            if self.program.is_virtual {
                return Err(Exit::usage(format!(
                    "--virtual cannot be used with {flag}: servers run in real time"
                )));
            }
            self.given.warn_for_servers();
        } else {
            self.subject().check(options.workload)?;
            self.subject().announce(options.workload);
            self.given.warn_for_node(&options, self.subject());
        }
        self.given.warn_for_options(&options);

        interrupt::listen();
        for index in 0..self.test_count {
            let out = self.out.as_ref().map(|out| {
                if self.test_count > 1 {
                    out.join(index.to_string())
                } else {
                    out.clone()
                }
            });
            let repeat = if index == 0 {
                Repeat::Twice
            } else {
                Repeat::Once
            };

            let status = self.run_once(&options, out.as_deref(), repeat)?;
            if status != Status::Passed {
                if self.program.bin.is_some() && !self.given.contains("workload") {
                    eprint_line(
                        "note: without -w, the workload is g-counter; Maelstrom's default is -w lin-kv",
                    );
                }
                return Ok(status);
            }
            options.seed = options.seed.wrapping_add(1);
        }
        Ok(Status::Passed)
    }

    /// Runs one test, reports it, and returns its exit code.
    fn run_once(
        &self,
        options: &Options,
        out: Option<&Path>,
        repeat: Repeat,
    ) -> Result<Status, Exit> {
        let tested = match self.servers.to_args().zip(self.servers.label()) {
            Some((servers, label)) => {
                let command = vec!["quipu".to_owned(), "test".into()];
                let args = [
                    command,
                    option_args(options, TestDefaults::MAELSTROM),
                    servers,
                ]
                .concat();
                let dir = create_run_dir(out, options, &label)?;
                let (run, checked) = self.servers.run(options, &dir)?;
                let labels = Labels::new(label, shell_command(&args), options, false);
                CompletedTest {
                    labels,
                    run,
                    checked,
                    saved: None,
                    dir,
                }
            }
            None => self.subject().run(options, out, repeat)?,
        };

        log_net(&tested.run, self.log_net_send, self.log_net_recv);
        let style = if self.json {
            Style::Json
        } else {
            Style::Summary
        };
        tested.report(options).write_and_print(style)
    }

    const fn subject(&self) -> NodeUnderTest<'_> {
        NodeUnderTest {
            node: &self.node,
            program: &self.program,
        }
    }
}

/// Runs a test of built-in nodes. Prints its progress if it takes long.
pub(crate) fn run_in_virtual_time(
    options: &Options,
    plan: &Plan,
    world_seed: u64,
    make: &MakeNode,
) -> Result<(Run, Checked), Exit> {
    with_progress(interrupt::break_if_requested, |watch| {
        simulate_watched(options, plan, world_seed, make, true, watch)
    })
    .map_err(Exit::crash)
}

/// A function that is polled during a run, and ends it early by returning `Break`.
pub(crate) type Stop = fn() -> ControlFlow<()>;

/// Calls `run` with a callback that shows the progress and polls `stop`.
pub(crate) fn with_progress<T>(
    stop: Stop,
    run: impl FnOnce(&mut dyn FnMut(Progress<'_>) -> ControlFlow<()>) -> T,
) -> T {
    let mut line = ProgressLine::new();
    let mut elapsed = Duration::ZERO;
    let mut prefix = "";
    let result = run(&mut |progress: Progress<'_>| {
        // The time starts again when a seed runs for the second time.
        if std::mem::replace(&mut elapsed, progress.elapsed) > progress.elapsed {
            prefix = "checking that the seed repeats: ";
        }
        line.update(|| format!("{prefix}{}", describe_progress(&progress)));
        stop()
    });
    line.finish();
    result
}

/// Prints the sent or received messages to stderr.
fn log_net(run: &Run, sent: bool, received: bool) {
    for event in &run.trace {
        let direction = match event.kind {
            TraceKind::Sent if sent => "send",
            TraceKind::Received if received => "recv",
            _ => continue,
        };
        eprint_line(format!(
            "{} {direction} {} -> {}: {}",
            event.at, event.from, event.to, event.label
        ));
    }
}

fn describe_progress(progress: &Progress<'_>) -> String {
    let phase = match progress.phase {
        Phase::Load => "load",
        Phase::Recovery => "recovery",
        Phase::Quiet => "quiet",
        Phase::FinalReads => "final reads",
    };
    let faults = if progress.active_faults.is_empty() {
        "no faults".into()
    } else {
        progress.active_faults.join("; ")
    };

    format!(
        "{:5.1} s {phase}: {} succeeded, {} failed or timed out, {} waiting; {faults}",
        progress.elapsed.as_secs_f64(),
        progress.ok,
        progress.not_ok,
        progress.in_flight,
    )
}
