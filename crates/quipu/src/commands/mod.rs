//! One file per subcommand. The server's subcommands are in `server/`.

mod analyze;
mod challenge;
mod check;
mod compare;
mod demo;
mod explore;
mod in_project;
mod learn;
mod new;
mod node;
mod overview;
mod rates;
mod replay;
mod report;
mod saved_results;
mod search;
mod search_rows;
mod spelling;
mod synonyms;
mod test;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use clap::{Parser, Subcommand};

use crate::exit::Exit;
use crate::server;
use crate::terminal::eprint_line;
use crate::version::version;
#[cfg(feature = "server")]
pub(crate) use test::with_progress;

/// CRDTs in Rust: a distributed systems course, a Maelstrom-compatible test harness, and an active-active
/// Redis-compatible server.
#[derive(Debug, Parser)]
#[command(name = "quipu", version = version(), arg_required_else_help = true)]
#[command(help_template = overview::template(), after_help = overview::EXAMPLES)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
}

/// The subcommands.
#[derive(Debug, Subcommand)]
#[expect(
    missing_docs,
    reason = "a comment here would replace the help text of the command's own type"
)]
pub enum Command {
    Serve(Box<server::ServeCommand>),
    Init(server::InitCommand),
    Members(server::MembersCommand),
    Doctor(server::DoctorCommand),
    Forget(server::ForgetCommand),
    Reclaim(server::ReclaimCommand),
    Home(server::HomeCommand),
    Move(server::MoveCommand),
    Drain(server::DrainCommand),
    Split(server::SplitCommand),
    Backup(server::BackupCommand),
    Restore(server::RestoreCommand),
    Import(server::ImportCommand),
    Repair(server::RepairCommand),
    Token(server::TokenCommand),
    Test(Box<test::TestCommand>),
    Challenge(Box<challenge::ChallengeCommand>),
    Demo(demo::DemoCommand),
    Explore(Box<explore::ExploreCommand>),
    Replay(Box<replay::ReplayCommand>),
    Analyze(analyze::AnalyzeCommand),
    Rates(rates::RatesCommand),
    Search(search::SearchCommand),
    Learn(learn::LearnCommand),
    New(new::NewCommand),
    Check(check::CheckCommand),
    Compare(compare::CompareCommand),
    Node(node::NodeCommand),
}

impl Cli {
    /// Returns the arguments of this process, with `redis-server`'s flag syntax converted for `quipu serve`, and
    /// Maelstrom's for `quipu test` and `quipu explore`. Resolves synonyms, adds the current project, and warns about
    /// repeated options.
    pub fn arguments() -> Vec<OsString> {
        let arguments = synonyms::resolve(std::env::args_os().collect());
        let (arguments, warnings) = spelling::respell(arguments);
        for warning in warnings {
            eprint_line(format!("warning: {warning}"));
        }
        server::respell(in_project::complete(arguments))
    }

    /// Runs the command. Returns its exit code, or the reason why there is no verdict.
    pub fn run(self) -> Result<ExitCode, Exit> {
        let status = match self.command {
            Command::Serve(command) => return command.run(),
            Command::Init(command) => return command.run(),
            Command::Members(command) => return command.run(),
            Command::Doctor(command) => return command.run(),
            Command::Reclaim(command) => return command.run(),
            Command::Forget(command) => return command.run(),
            Command::Home(command) => return command.run(),
            Command::Move(command) => return command.run(),
            Command::Drain(command) => return command.run(),
            Command::Split(command) => return command.run(),
            Command::Backup(command) => return command.run(),
            Command::Restore(command) => return command.run(),
            Command::Import(command) => return command.run(),
            Command::Repair(command) => return command.run(),
            Command::Token(command) => return command.run(),
            Command::Test(command) => command.run()?,
            Command::Challenge(command) => command.run()?,
            Command::Demo(command) => return command.run(),
            Command::Explore(command) => command.run()?,
            Command::Replay(command) => command.run()?,
            Command::Analyze(command) => command.run()?,
            Command::Rates(command) => command.run()?,
            Command::Search(command) => command.run()?,
            Command::Learn(command) => command.run()?,
            Command::New(command) => command.run()?,
            Command::Check(command) => command.run()?,
            Command::Compare(command) => command.run()?,
            Command::Node(command) => return command.run(),
        };
        Ok(status.into())
    }
}

/// Reads a text file that the user has named.
pub(crate) fn read_text(path: &Path) -> Result<String, Exit> {
    quipu_text_file::read(path)
        .map_err(|error| Exit::usage(format!("`{}`: {error}", path.display())))
}
