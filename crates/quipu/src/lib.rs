//! The command line of Quipu: the programs `quipu` and `maelstrom-counter`.
//!
//! This crate contains the flags, the progress display and the printed text of all commands. For the server's commands,
//! that is all: `quipu-server` and `quipu-admin` do their work. The commands for tests and for the course also arrange
//! their runs and build the learner's project here, on top of `quipu-harness` and `quipu-lessons`.
//!
//! The items of this library are internal, and may change in any release.
//!
//! ```
//! use clap::Parser;
//! use quipu::Cli;
//!
//! let cli = Cli::try_parse_from(["quipu", "test", "-w", "g-counter", "--node", "chain", "--seed", "7"]);
//! assert!(cli.is_ok());
//! ```
//!
//! # Code map
//! - `commands/`: one file per subcommand. `test_flags.rs`, `node_flags.rs`, `server_flags.rs`: shared flags.
//! - `course/`: the projects of `quipu new`, and their build and verdict in `quipu check`.
//! - `server/`: everything that needs the default feature `server`. `without_server.rs` replaces them in a
//!   build without it.
//! - `exit.rs`: exit codes. `interrupt.rs`: Ctrl-C. `terminal.rs`: colour and progress. `browser.rs`: opens pages.
//!   `version.rs`: the text of `--version`. `record_directory.rs`: the place of a durable node's records.
//!   `wrap.rs`, `help.rs`: line breaks in output and in the help. `pager.rs`: long output. `scratch.rs`: temporary directories.

mod browser;
mod commands;
mod course;
mod exit;
mod help;
mod interrupt;
mod node_flags;
mod pager;
mod record_directory;
mod scratch;
#[cfg_attr(not(feature = "server"), path = "without_server.rs")]
mod server;
mod server_flags;
mod terminal;
mod test_flags;
mod version;
mod wrap;

pub use commands::{Cli, Command};
pub use exit::{Exit, main_from, main_with};
pub use node_flags::{CounterFlags, NodeFlags};
#[cfg(feature = "server")]
pub use server::build_node;
