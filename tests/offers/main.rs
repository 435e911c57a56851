//! Prints the public interface of the programs: one line for each command, flag, accepted value and setting.
//!
//! `cargo xtask test promises` compares the lines with those of each release, to find breaking changes. The arguments
//! are files with the lines of releases. The values that those accepted are tried again.

#![expect(clippy::print_stdout, reason = "the lines are the result")]

mod flags;
mod server;

use std::collections::BTreeSet;

use clap::CommandFactory;
use quipu::{Cli, CounterFlags};

/// The description of an interface: one fact per line, sorted.
type Lines = BTreeSet<String>;

fn main() -> std::io::Result<()> {
    let mut released = Lines::new();
    for path in std::env::args_os().skip(1) {
        released.extend(std::fs::read_to_string(path)?.lines().map(str::to_owned));
    }
    let mut lines = flags::describe(Cli::command(), &released);
    lines.extend(flags::describe(CounterFlags::command(), &released));
    lines.extend(server::describe()?);
    for line in &lines {
        println!("{line}");
    }
    Ok(())
}
