//! The command line of `cargo xtask seeds`.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail};

use crate::command::cores;

pub(crate) const HELP: &str = "\
Run the searches of the server's simulator on new, random seeds.

Usage: cargo xtask seeds [OPTIONS] [FILTER]...

A search is a test of tests/simulation that runs a range of seeds. Each gets a share of the runs in proportion to its usual
number of seeds. A failure is printed with the command that replays it, and the search goes on.

Arguments:
  [FILTER]...          Run only the searches whose names contain one of these texts

Options:
  --minutes MINUTES    Begin no run after this time, which excludes the build [default: 15, or no limit with --runs]
  --runs COUNT         Begin no run after this many
  --timeout SECONDS    Count a run as failed after this time [default: 300]
  --jobs COUNT         The number of runs at a time [default: one for each core]
  --simulator FILE     Use this build of the test program `faults`, instead of building an optimized one
  --json               Print the result as JSON. Progress and failures always go to stderr as they happen
  -h, --help           Print this text

Examples:
  cargo xtask seeds                                As the release suite does
  cargo xtask seeds --minutes 2 failover:: swarm:: After a change to elections
  cargo xtask seeds --runs 100000 --json           A long search, with the result for a script

Exit codes: 0 every run passed, 1 a run or the build failed, 2 invalid command line.
";

const DEFAULT_DURATION: Duration = Duration::from_mins(15);
const DEFAULT_TIMEOUT: Duration = Duration::from_mins(5);

/// The options that [`HELP`] describes.
pub(crate) struct SeedOptions {
    pub(super) filters: Vec<String>,
    pub(super) duration: Duration,
    pub(super) runs: u64,
    pub(super) timeout: Duration,
    pub(super) jobs: usize,
    pub(super) simulator: Option<PathBuf>,
    pub(super) is_json: bool,
}

impl SeedOptions {
    /// Parses the arguments after the name of the task.
    pub(crate) fn parse(args: &[&str]) -> Result<Self> {
        let (mut duration, mut runs) = (None, None);
        let mut options = Self {
            filters: Vec::new(),
            duration: DEFAULT_DURATION,
            runs: u64::MAX,
            timeout: DEFAULT_TIMEOUT,
            jobs: cores(),
            simulator: None,
            is_json: false,
        };

        let mut args = args.iter().copied();
        while let Some(arg) = args.next() {
            let mut value = || args.next().with_context(|| format!("{arg} needs a value"));
            match arg {
                "--minutes" => duration = Some(time(arg, value()?, 60.0)?),
                "--runs" => runs = Some(count(arg, value()?)?),
                "--timeout" => options.timeout = time(arg, value()?, 1.0)?,
                "--jobs" => options.jobs = count(arg, value()?)?.try_into()?,
                "--simulator" => options.simulator = Some(std::path::absolute(value()?)?),
                "--json" => options.is_json = true,
                _ if arg.starts_with('-') => bail!("unknown option `{arg}`"),
                _ => options.filters.push(arg.to_owned()),
            }
        }

        if let Some(runs) = runs {
            options.runs = runs;
            options.duration = Duration::MAX;
        }
        options.duration = duration.unwrap_or(options.duration);
        Ok(options)
    }
}

/// Parses a positive time, whose unit has `seconds_per_unit`.
fn time(option: &str, text: &str, seconds_per_unit: f64) -> Result<Duration> {
    let units = text.parse::<f64>().ok().filter(|units| *units > 0.0);
    units
        .and_then(|units| Duration::try_from_secs_f64(units * seconds_per_unit).ok())
        .with_context(|| format!("{option} needs a positive number, not `{text}`"))
}

fn count(option: &str, text: &str) -> Result<u64> {
    let count = text.parse().ok().filter(|count| *count > 0);
    count.with_context(|| format!("{option} needs a positive integer, not `{text}`"))
}
