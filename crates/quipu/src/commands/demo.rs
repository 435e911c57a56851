//! `quipu demo`: tests every workload with its default node, except those that only servers can run.
//! `quipu demo --sites`: three servers to play with.

use std::process::ExitCode;
use std::sync::Arc;

use clap::Args;
use quipu_harness::check::Validity;
use quipu_harness::history::{Named, NemesisKind, Options, Plan, Workload};
use quipu_harness::run::world_seed;
use quipu_harness::world::MakeNode;
use quipu_node::nodes::{BuiltIn, Settings};

use super::test::run_in_virtual_time;
use crate::exit::{Exit, Status};
use crate::interrupt;
use crate::server::show_dashboard;
use crate::terminal::{Paint, now, print_line};

/// Test each workload's default node, or try replicas in the browser.
///
/// Without flags, this tests each workload with its default node. Each test has three nodes, network partitions, and
/// 20 seconds of load in virtual time. No files are written.
///
/// With `--sites`, it starts three sites (replicas that accept writes) on this machine and opens a dashboard. There you
/// can partition the sites, write to each, and watch them converge. You can also kill the elected home (the leader for
/// locks), and watch a lock survive. Ctrl-C stops the sites and deletes their data.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct DemoCommand {
    /// Seed of all random choices
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Start three replicas, and open a dashboard for them
    #[arg(long, conflicts_with = "seed")]
    sites: bool,
    /// Port of the dashboard [default: 7070, or the next free one]
    #[arg(long, value_name = "PORT", requires = "sites")]
    port: Option<u16>,
    /// Do not open the dashboard in the browser
    #[arg(long, requires = "sites")]
    no_open: bool,
}

const EXAMPLES: &str = "\
To try the server, with three replicas on this machine:
  quipu demo --sites

To run one of these tests and keep its files and HTML report:
  quipu test -w broadcast --node-count 3 --rate 100 --time-limit 20 --nemesis partition

Exit codes: 0 all valid, 1 one is invalid, 2 one is unknown, 130 interrupted.";

impl DemoCommand {
    pub(crate) fn run(self) -> Result<ExitCode, Exit> {
        if self.sites {
            show_dashboard(self.port, !self.no_open).map(ExitCode::from)
        } else {
            self.test_all_workloads().map(ExitCode::from)
        }
    }

    fn test_all_workloads(self) -> Result<Status, Exit> {
        interrupt::listen();
        let started = now();
        let paint = Paint::of_stdout();
        let mut verdicts = Vec::new();
        let mut operations = 0;
        let workloads = || {
            Workload::NAMES
                .iter()
                .filter(|(_, workload)| !workload.needs_servers())
        };

        for (name, workload) in workloads() {
            let options = Options {
                workload: *workload,
                node_count: 3,
                concurrency: 3,
                rate: 100.0,
                time_limit: 20,
                nemesis: vec![NemesisKind::Partition],
                seed: self.seed,
                ..Options::default()
            };
            let node = BuiltIn::by_default(name)
                .ok_or_else(|| Exit::crash(format!("no node serves {name}")))?;
            let make: MakeNode = Arc::new(move || node.build(&Settings::default()));
            let (run, checked) =
                run_in_virtual_time(&options, &Plan::Random, world_seed(self.seed), &make)?;
            if run.interrupted {
                break;
            }

            let verdict = checked.verdict;
            let remark = checked.workload().sentence.as_deref().unwrap_or_default();
            let word = paint.coloured(verdict, &format!("{:<8}", verdict.word()));
            print_line(
                format!(
                    "{word} {name:<16} {:<16} {:>5} operations  {remark}",
                    node.name(),
                    run.history.len()
                )
                .trim_end(),
            );
            verdicts.push(verdict);
            operations += run.history.len();
        }

        let valid = verdicts
            .iter()
            .filter(|verdict| **verdict == Validity::Valid)
            .count();
        let seconds = started.elapsed().as_secs_f64();
        print_line(format!(
            "\n{valid} of {} workloads are valid: {operations} operations, tested in {seconds:.1} s",
            workloads().count()
        ));
        let worst = verdicts.into_iter().max().unwrap_or(Validity::Valid);
        Ok(interrupt::status_or(worst.into()))
    }
}
