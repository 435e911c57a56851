//! Stand-ins for the items of `server/`, in a build without the feature `server`. Each use of the server is a usage
//! error that names the command that installs it.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::Args;
use quipu_harness::history::{Options, Run, Workload};
use quipu_harness::report::store::RunDirectory;
use quipu_node::Node;
use quipu_node::nodes::{BuiltIn, Settings};

use crate::exit::{Exit, Status};

const INSTALL: &str = "cargo install --locked --path crates/quipu";

/// Defines subcommands that accept any arguments, `--help` included, and then fail.
macro_rules! stand_ins {
    ($($command:ident: $name:literal, $summary:literal;)*) => {$(
        #[derive(Args, Debug)]
        #[command(about = concat!($summary, " (not in this build)"), after_help = install_hint(concat!("quipu ", $name)))]
        #[command(disable_help_flag = true)]
        pub struct $command {
            #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
            arguments: Vec<OsString>,
        }

        impl $command {
            pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
                Err(missing_server_error(concat!("quipu ", $name)))
            }
        }
    )*};
}

stand_ins! {
    ServeCommand: "serve", "Run a Redis-compatible server";
    InitCommand: "init", "Write the files of a cluster";
    ImportCommand: "import", "Import RDB or AOF files";
    BackupCommand: "backup", "Back up a data directory";
    RestoreCommand: "restore", "Restore a data directory";
    RepairCommand: "repair", "Recover a corrupt data directory";
    TokenCommand: "token", "Sign a token for HTTP clients";
    MembersCommand: "members", "List the sites of a cluster";
    DoctorCommand: "doctor", "Find races, faults and unsafe settings";
    ReclaimCommand: "reclaim", "Recover the inventory that a lost site held";
    ForgetCommand: "forget", "Remove a site from the cluster";
    HomeCommand: "home", "Show, move or elect the home";
    MoveCommand: "move", "Move a range to another server";
    DrainCommand: "drain", "Remove a machine from a sharded cluster";
    SplitCommand: "split", "Divide the data into more ranges";
}

/// The value of `--redis`, unparsed.
pub(crate) type Address = String;

pub(crate) fn version() -> String {
    "without the server".to_owned()
}

/// Always fails, with an error that names `usage`: the command or flag that needs the server.
pub(crate) fn require(usage: &str) -> Result<(), Exit> {
    Err(missing_server_error(usage))
}

/// Returns the arguments unchanged. With the server, this rewrites the flags of `serve` in clap's spelling.
pub(crate) const fn respell(arguments: Vec<OsString>) -> Vec<OsString> {
    arguments
}

pub(crate) fn build_node(node: BuiltIn, settings: &Settings) -> Box<dyn Node> {
    node.build(settings)
}

pub(crate) fn show_dashboard(_port: Option<u16>, _open_browser: bool) -> Result<Status, Exit> {
    Err(missing_server_error("quipu demo --sites"))
}

pub(crate) fn check_workload(_workload: Workload) -> Result<(), Exit> {
    Err(missing_server_error("quipu test --redis/--start"))
}

pub(crate) fn run_test(
    _: Option<&str>,
    _: &[Address],
    _: &Options,
    _: &RunDirectory,
) -> Result<Run, Exit> {
    Err(missing_server_error("quipu test --redis/--start"))
}

/// Returns the error for `usage`, a command or flag that needs the server.
fn missing_server_error(usage: &str) -> Exit {
    Exit::usage(install_hint(usage))
}

fn install_hint(usage: &str) -> String {
    format!("`{usage}` needs the server, which is not in this build; install it with: {INSTALL}")
}
