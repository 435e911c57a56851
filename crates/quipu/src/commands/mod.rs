//! One file per subcommand.

mod analyze;
mod backup;
mod compare;
mod connection;
mod demo;
mod explore;
mod import;
mod learn;
mod node;
mod rates;
mod repair;
mod replay;
mod report;
mod retell;
mod search;
mod search_rows;
mod serve;
mod sites;
mod test;

use std::path::Path;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use quipu_harness::text_file;

use crate::exit::Exit;
pub(crate) use test::run_in_real_time;

/// Test distributed programs for lost and repeated updates, and run a replicated Redis-compatible server.
#[derive(Debug, Parser)]
#[command(name = "quipu", version, arg_required_else_help = true, after_help = EXAMPLES)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
}

const EXAMPLES: &str = "\
Examples:
  quipu serve
  quipu test -w g-counter --node-count 3 --rate 100 --time-limit 20 --nemesis partition
  quipu test -w broadcast --bin ./my-node.py --node-count 5 -- --verbose
  quipu explore --node cas --seeds 10000
  quipu search --node slots --store definition
  quipu learn stale-reads
  quipu replay store/g-counter/cas-17 --story";

/// The subcommands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a Redis-compatible store in which every site accepts writes
    Serve(Box<serve::ServeCommand>),
    /// List the sites of a running cluster
    Members(sites::MembersCommand),
    /// Give up a site that will not return, so that the others keep no log for it
    Forget(sites::ForgetCommand),
    /// Move the home, which decides who gets an element or a lock
    Home(sites::HomeCommand),
    /// Move a range of keys to another server of a cluster with --ranges
    Move(sites::MoveCommand),
    /// Copy the data folder of a running site
    Backup(backup::BackupCommand),
    /// Import the files of Redis and Valkey into a running server
    Import(import::ImportCommand),
    /// Write what is valid in a damaged data folder into a new one
    Repair(repair::RepairCommand),
    /// Test a built-in node in virtual time, or your own program or servers in real time
    Test(Box<test::TestCommand>),
    /// Test every workload with its built-in node, as a first look
    Demo(demo::DemoCommand),
    /// Run a test with many seeds, print the failure rate, and shrink the first failure
    Explore(Box<explore::ExploreCommand>),
    /// Repeat a saved run exactly, or show the saved results of a program's run
    Replay(Box<replay::ReplayCommand>),
    /// Check a stored history again: one of quipu or of Maelstrom
    Analyze(analyze::AnalyzeCommand),
    /// Measure the failure rates of counters over seq-kv, and compare them with a reference
    Rates(rates::RatesCommand),
    /// Check every short execution of a counter over seq-kv
    Search(search::SearchCommand),
    /// Show lessons on replicated data, each with tests of its own
    Learn(learn::LearnCommand),
    /// Compare counters built on CRDTs, optimistic updates, locks, leaders and quorums
    Compare(compare::CompareCommand),
    /// Run a built-in node on stdin and stdout, for Maelstrom or `quipu test --bin`
    Node(node::NodeCommand),
}

impl Cli {
    /// Runs the command. Returns its exit code, or the reason why there is no verdict.
    pub fn run(self) -> Result<ExitCode, Exit> {
        let code = match self.command {
            Command::Serve(command) => return command.run(),
            Command::Members(command) => return command.run(),
            Command::Forget(command) => return command.run(),
            Command::Home(command) => return command.run(),
            Command::Move(command) => return command.run(),
            Command::Backup(command) => return command.run(),
            Command::Import(command) => return command.run(),
            Command::Repair(command) => return command.run(),
            Command::Test(command) => command.run()?,
            Command::Demo(command) => command.run()?,
            Command::Explore(command) => command.run()?,
            Command::Replay(command) => command.run()?,
            Command::Analyze(command) => command.run()?,
            Command::Rates(command) => command.run()?,
            Command::Search(command) => command.run()?,
            Command::Learn(command) => command.run()?,
            Command::Compare(command) => command.run()?,
            Command::Node(command) => return command.run(),
        };
        Ok(ExitCode::from(code))
    }
}

/// Reads a text file that the user has named.
pub(crate) fn read_text(path: &Path) -> Result<String, Exit> {
    text_file::read(path).map_err(|problem| Exit::usage(format!("`{}`: {problem}", path.display())))
}
