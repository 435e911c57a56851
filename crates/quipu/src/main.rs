//! The `quipu` command.

use std::process::ExitCode;

use quipu::{Cli, main_from};

fn main() -> ExitCode {
    main_from(&Cli::arguments(), Cli::run)
}
