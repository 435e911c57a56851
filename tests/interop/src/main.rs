//! Tests of `quipu serve` with other software: Redis client packages, job queues and Sentinel.
//!
//! ```sh
//! cargo xtask clients bullmq
//! cargo xtask jobs --failover
//! ```
//!
//! `cargo xtask` first runs this program with `--needs` before the task, and provides the tools and builds that it
//! prints.
//!
//! | module | task |
//! |---|---|
//! | [`clients`] | races the scripts in `packages/` at two sites |
//! | [`jobs`] | runs job queues while sites are killed |
//! | [`sentinel`] | kills the home under Sentinel clients |
//! | [`failover`] | compares an elected home with Valkey and Sentinel |
//! | [`soak`] | checks that memory, disk usage and CPU time stay flat |

#![expect(clippy::disallowed_methods, reason = "they wait for real processes")]

mod clients;
mod failover;
mod jobs;
mod parallel;
mod sentinel;
mod soak;

use std::path::Path;
use std::process::ExitCode;

use anyhow::{Result, bail};

use clients::options::Options;
use clients::scripts::{self, Script};

/// A task with its options, and its selected scripts.
enum Task {
    Clients(Options, Vec<Script>),
    Jobs(Options, Vec<Script>),
    Sentinel(Options, Vec<Script>),
    Failover(failover::Options),
    FailoverHelp,
    Soak,
}

impl Task {
    fn parse(root: &Path, args: &[&str]) -> Result<Self> {
        Ok(match args {
            ["clients", rest @ ..] => {
                let options = clients::parse(root, rest)?;
                let scripts = options.select(scripts::packages(root)?)?;
                Self::Clients(options, scripts)
            }
            ["jobs", rest @ ..] => {
                let options = Options::parse_for_jobs(root, rest)?;
                let scripts = options.select(scripts::for_task(root, "jobs")?)?;
                Self::Jobs(options, scripts)
            }
            ["sentinel", rest @ ..] => {
                let options = Options::parse(root, rest)?;
                let scripts = options.select(scripts::for_task(root, "sentinel")?)?;
                Self::Sentinel(options, scripts)
            }
            ["failover", rest @ ..] if rest.contains(&"--help") || rest.contains(&"-h") => {
                Self::FailoverHelp
            }
            ["failover", rest @ ..] => Self::Failover(failover::Options::parse(root, rest)?),
            ["soak"] => Self::Soak,
            _ => bail!("unknown task; `cargo xtask --help` lists the tasks"),
        })
    }

    /// Returns the tools and builds that the task needs, by their names in `xtask/src/delegate/needs.rs`.
    fn needs(&self) -> Vec<&'static str> {
        match self {
            Self::Clients(options, scripts)
            | Self::Jobs(options, scripts)
            | Self::Sentinel(options, scripts) => options.needs(scripts),
            Self::Failover(options) => options.needs(),
            Self::FailoverHelp => Vec::new(),
            Self::Soak => vec!["javascript", "release-build"],
        }
    }

    /// Runs the task, and returns the text to print.
    fn run(&self, root: &Path) -> Result<String> {
        match self {
            Self::Clients(options, scripts) => clients::run(root, options, scripts),
            Self::Jobs(options, scripts) => jobs::run(root, options, scripts),
            Self::Sentinel(options, scripts) => sentinel::run(root, options, scripts),
            Self::Failover(options) => failover::run(options),
            Self::FailoverHelp => Ok(failover::HELP.trim_end().to_owned()),
            Self::Soak => soak::check(root).map(|()| "no resource grows".to_owned()),
        }
    }
}

fn main() -> ExitCode {
    let root = quipu_testkit::root();
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();

    let outcome = match args.as_slice() {
        ["--needs", task @ ..] => Task::parse(&root, task).map(|task| Ok(task.needs().join(" "))),
        task => Task::parse(&root, task).map(|task| task.run(&root)),
    };

    match outcome {
        Ok(Ok(text)) => {
            println!("{text}");
            ExitCode::SUCCESS
        }
        Ok(Err(failure)) => {
            eprintln!("{failure:#}");
            ExitCode::FAILURE
        }
        Err(mistake) => {
            eprintln!("error: {mistake:#}");
            ExitCode::from(2)
        }
    }
}
