//! Benchmarks of the program `quipu`, measured from outside.
//!
//! ```sh
//! cargo xtask bench server valkey --only GET
//! ```
//!
//! `cargo xtask` first runs this program with `--needs` before the benchmark, and provides the tools and builds that it
//! prints.
//!
//! | module | content |
//! |---|---|
//! | [`challenge`] | the time until the verdict on a counter |
//! | [`server`] | `quipu serve` beside Valkey |
//! | [`results`] | writing the published results into `bench/README.md` |
//! | [`measurement`] | the result table and CPU timers |

#![expect(clippy::disallowed_methods, reason = "a benchmark measures real time")]
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a command-line program prints its results"
)]

mod challenge;
mod measurement;
mod results;
mod server;

use std::path::Path;
use std::process::ExitCode;

use anyhow::{Result, anyhow, bail};

use measurement::MissedTargets;

/// A benchmark with its options.
enum Benchmark<'a> {
    Challenge,
    /// The field has parts of the selected commands.
    Results(Vec<&'a str>),
    Server(server::Options),
    ServerHelp,
}

impl<'a> Benchmark<'a> {
    fn parse(root: &Path, args: &[&'a str]) -> Result<Self> {
        Ok(match args {
            ["challenge"] => Self::Challenge,
            ["results", filters @ ..] => Self::Results(filters.to_vec()),
            ["server", rest @ ..] if rest.contains(&"--help") || rest.contains(&"-h") => {
                Self::ServerHelp
            }
            ["server", rest @ ..] => {
                let hint = "`cargo xtask bench server --help` lists the parts and options";
                let options = server::Options::parse(root, rest);
                Self::Server(options.map_err(|error| anyhow!("{error:#}; {hint}"))?)
            }
            _ => bail!(
                "unknown benchmark `{}`; `cargo xtask --help` lists them",
                args.join(" ")
            ),
        })
    }

    /// Returns the tools and builds that the benchmark needs, by their names in `xtask/src/delegate/needs.rs`.
    fn needs(&self) -> Vec<&'static str> {
        match self {
            Self::Challenge => vec!["go", "javascript", "python", "release-build"],
            Self::Server(options) => options.needs(),
            Self::Results(_) | Self::ServerHelp => Vec::new(),
        }
    }

    /// Prints the results, and returns the last line.
    fn run(&self, root: &Path) -> Result<String> {
        match self {
            Self::Challenge => challenge::measure(root),
            Self::Results(filters) => results::update(root, filters),
            Self::Server(options) => server::run(options),
            Self::ServerHelp => Ok(server::HELP.trim_end().to_owned()),
        }
    }
}

fn main() -> ExitCode {
    let root = quipu_testkit::root();
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();

    let outcome = match args.as_slice() {
        ["--needs", rest @ ..] => {
            Benchmark::parse(&root, rest).map(|chosen| Ok(chosen.needs().join(" ")))
        }
        rest => Benchmark::parse(&root, rest).map(|chosen| chosen.run(&root)),
    };

    match outcome {
        Ok(Ok(text)) => {
            println!("{text}");
            ExitCode::SUCCESS
        }
        Ok(Err(failure)) => {
            eprintln!("{failure:#}");
            if failure.is::<MissedTargets>() {
                ExitCode::from(MissedTargets::EXIT_CODE)
            } else {
                ExitCode::FAILURE
            }
        }
        Err(mistake) => {
            eprintln!("error: {mistake:#}");
            ExitCode::from(2)
        }
    }
}
