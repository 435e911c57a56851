//! `cargo xtask bench server`: measures `quipu serve` beside Redis and Valkey, in the same run.
//!
//! Servers run on the first core. Their replicas and `redis-benchmark` share the second. Each round measures the
//! servers in turn, and results are compared within a round, so that a temporary slowdown of the machine affects both.
//! Tables go to stdout, and progress to stderr.
//!
//! - `valkey.rs`, `memory.rs`, `scale.rs`, `latency/`, `lua.rs`, `large.rs`, `election.rs`,
//!   `counting.rs`, `views.rs`, `strong/`: the parts, each of which prints a table.
//! - `servers.rs`: the processes. `client.rs`: a connection to one of them. `shapes.rs`: typical keys.
//! - `closed_loop.rs`: a load generator that takes less CPU time than `redis-benchmark`.

mod client;
mod closed_loop;
mod counting;
mod election;
mod large;
mod latency;
mod lua;
mod memory;
mod scale;
mod servers;
mod shapes;
mod strong;
mod valkey;
mod views;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail};
use quipu_testkit::{scratch_dir, tool};

pub(crate) use client::Client;
pub(crate) use servers::{Server, start_quipu, start_redis};

use crate::measurement::{MissedTargets, machine};

pub(crate) const HELP: &str = "\
Measure `quipu serve` beside Redis and Valkey. Use a quiet machine with two cores.

Usage: cargo xtask bench server [PART]... [OPTIONS]

Parts (default: all, over an hour):
  valkey     21 workloads beside Valkey, both with a replica and a sync each second
  strong     Strong keys at three sites, with TLS and users, beside Valkey and etcd
  memory     Resident bytes of counters, rate limits, sessions, carts and other small keys, beside Valkey
  counting   Memory of leaderboards, HyperLogLogs and windows with three writers; CPU time of PFCOUNT, BITCOUNT and relatives
  views      CPU time, memory and link bytes of the recipe for views, beside Valkey; needs 6 GB of memory
  scale      Filling, restart and join with one and ten million keys, beside Valkey; needs 4 GB of memory
  latency    p99 and p99.9 latency at a fixed rate beside Valkey, in the steady state and during snapshots of a million keys
  lua        CPU time of Lua programs that call no command, beside Redis
  large      Peak memory with one large value, beside Valkey; needs ten times its size on disk
  decisions  Latency and throughput of locks with a fixed and an elected home, at round trips of 0 and 80 ms
  plain      CPU time and instructions of plain writes with an elected home, as multiples of a fixed one

Options:
  --program FILE   Measure this `quipu` instead of a new release build
  --valkey FILE    Use this `valkey-server` instead of the one on the PATH or from conda-forge
  --rounds N       Rounds of which the median is shown (default: 3 for valkey, strong, counting, scale and decisions, 9 for plain, otherwise 5)
  --only TEXT      Measure only the rows of one part with this text in their name; can be repeated.
                   For valkey, also print the wall time and the CPU times of one command
  --rate N         Requests per second for latency (default: 20000)
  --views N        Number of views (default: one million, and then ten million)
  --megabytes N    Size of the large value (default: 512)
  --quick          Try the command: one round, a twentieth of the requests, 64 MB, and no targets

Examples:
  cargo xtask bench server
  cargo xtask bench server valkey --only GET --only script --rounds 5
  cargo xtask bench server latency --rate 50000
  cargo xtask bench server large --megabytes 128 --program ~/.cargo/bin/quipu

Exit codes: 0 all targets are met, 1 a result was wrong, 2 invalid command line, 3 a target was missed.
";

/// Measures one part, prints its table, and returns the targets that it has missed.
type Part = fn(&Options) -> Result<Vec<String>>;

const PARTS: [(&str, Part); 11] = [
    ("valkey", valkey::measure),
    ("strong", strong::measure),
    ("memory", memory::measure),
    ("counting", counting::measure),
    ("views", views::measure),
    ("scale", scale::measure),
    ("latency", latency::measure),
    ("lua", lua::measure),
    ("large", large::measure),
    ("decisions", election::measure_decisions),
    ("plain", election::measure_plain_writes),
];

/// The command line.
#[derive(Default)]
pub(crate) struct Options {
    root: PathBuf,
    parts: Vec<String>,
    program: Option<PathBuf>,
    valkey: Option<PathBuf>,
    rounds: Option<usize>,
    only: Vec<String>,
    rate: Option<usize>,
    views: Option<u32>,
    megabytes: Option<usize>,
    is_quick: bool,
}

impl Options {
    pub(crate) fn parse(root: &Path, args: &[&str]) -> Result<Self> {
        let mut options = Self {
            root: root.to_owned(),
            ..Self::default()
        };

        let mut args = args.iter().copied();
        while let Some(arg) = args.next() {
            let mut value = || args.next().with_context(|| format!("{arg} needs a value"));
            let mut count = |max: usize| match value()?.parse() {
                Ok(count) if (1..=max).contains(&count) => Ok(count),
                _ => Err(anyhow!("{arg} takes a number from 1 to {max}")),
            };
            match arg {
                "--rounds" => options.rounds = Some(count(1000)?),
                "--rate" => options.rate = Some(count(1_000_000)?),
                "--views" => options.views = Some(count(100_000_000)?.try_into()?),
                "--megabytes" => options.megabytes = Some(count(512)?),
                "--program" => options.program = Some(canonical_path(value()?)?),
                "--valkey" => options.valkey = Some(canonical_path(value()?)?),
                "--only" => options.only.push(value()?.to_lowercase()),
                "--quick" => options.is_quick = true,
                part if PARTS.iter().any(|(name, _)| *name == part) => {
                    options.parts.push(part.to_owned());
                }
                other => bail!("`{other}` is not a part or option"),
            }
        }

        if !options.only.is_empty() && options.parts.len() != 1 {
            bail!("--only needs one part, as in `valkey --only GET`");
        }
        Ok(options)
    }

    /// Returns the tools and builds of the chosen parts, except those that the command line names.
    pub(crate) fn needs(&self) -> Vec<&'static str> {
        let mut needs = vec!["redis", "taskset"];
        if self.program.is_none() {
            needs.push("release-build");
        }
        if self.valkey.is_none()
            && [
                "valkey", "strong", "memory", "counting", "views", "scale", "latency", "large",
            ]
            .iter()
            .any(|part| self.has_part(part))
        {
            needs.push("valkey");
        }
        if self.has_part("strong") {
            needs.push("etcd");
        }
        if self.has_part("plain") {
            needs.push("valgrind");
        }
        needs
    }

    fn has_part(&self, name: &str) -> bool {
        self.parts.is_empty() || self.parts.iter().any(|part| part == name)
    }

    /// Returns the path of `quipu`.
    fn program(&self) -> PathBuf {
        self.program
            .clone()
            .unwrap_or_else(|| self.root.join("target/release/quipu"))
    }

    /// Returns the path of `valkey-server`, without links, so that Valkey's other programs are beside it.
    fn valkey(&self) -> PathBuf {
        let path = self.valkey.clone().unwrap_or_else(|| tool("valkey-server"));
        path.canonicalize().unwrap_or(path)
    }

    /// Removes the data of previous servers, which must have stopped, and returns the directory for new data.
    fn clean_directory(&self) -> PathBuf {
        scratch_dir(self.root.join("target/xtask/bench-server"))
    }

    /// Returns the number of rounds: that of `--rounds`, 1 for `--quick`, and otherwise `default`.
    fn rounds(&self, default: usize) -> usize {
        self.rounds
            .unwrap_or(if self.is_quick { 1 } else { default })
    }

    /// Returns `default`, scaled down for `--quick`. It can be a number of requests or keys, or a duration.
    const fn scaled(&self, default: u32) -> u32 {
        if self.is_quick { default / 20 } else { default }
    }

    /// Returns true if `--only` is absent, or matches the name of this row.
    fn is_selected(&self, name: &str) -> bool {
        self.only.is_empty()
            || self
                .only
                .iter()
                .any(|text| name.to_lowercase().contains(text))
    }
}

/// Measures the chosen parts.
///
/// Fails if a reply is wrong or, without `--quick`, if a target is missed.
pub(crate) fn run(options: &Options) -> Result<String> {
    println!("{}", machine());
    let mut missed = Vec::new();
    for (name, measure) in PARTS {
        if options.has_part(name) {
            missed.extend(measure(options)?);
            options.clean_directory();
        }
    }

    match &missed[..] {
        _ if options.is_quick => {
            Ok("\nall results are correct; the numbers of --quick mean little".into())
        }
        [] => Ok("\nall results are correct, and no target was missed".into()),
        _ => Err(MissedTargets(missed).into()),
    }
}

fn canonical_path(file: &str) -> Result<PathBuf> {
    std::fs::canonicalize(file).with_context(|| format!("cannot use {file}"))
}

/// A Markdown table under construction, and the targets that were missed so far.
struct Table {
    text: String,
    missed: Vec<String>,
}

impl Table {
    fn new(title: &str, columns: &[&str]) -> Self {
        let text = format!(
            "\n{title}\n\n| {} |\n{}|\n",
            columns.join(" | "),
            "|---".repeat(columns.len())
        );
        Self {
            text,
            missed: Vec::new(),
        }
    }

    /// Adds a row, and prints it to stderr as progress.
    fn add(&mut self, name: &str, cells: &[String]) {
        let row = format!("| {name} | {} |\n", cells.join(" | "));
        eprint!("  {row}");
        self.text.push_str(&row);
    }

    /// Formats a number that has a target, and records it if it misses that.
    fn checked_cell(&mut self, name: &str, number: f64, is_met: bool) -> String {
        if !is_met {
            self.missed.push(format!("{name} ({number:.2})"));
        }
        format!("{number:.2}")
    }

    /// Prints the table, and returns the missed targets.
    fn finish(self) -> Vec<String> {
        print!("{}", self.text);
        self.missed
    }
}

const NO_ROW: &str = "--only matches no row of this part; a run with --quick prints their names";

fn median(samples: impl Iterator<Item = f64>) -> f64 {
    let mut sorted: Vec<f64> = samples.collect();
    sorted.sort_unstable_by(f64::total_cmp);
    f64::midpoint(sorted[(sorted.len() - 1) / 2], sorted[sorted.len() / 2])
}

fn geometric_mean(numbers: impl ExactSizeIterator<Item = f64>) -> f64 {
    let count = numbers.len() as f64;
    numbers.product::<f64>().powf(count.recip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_command_lines_are_rejected_with_the_cause() {
        let error = |line: &str| {
            let args: Vec<_> = line.split(' ').collect();
            let error = Options::parse(Path::new(""), &args).err()?;
            Some(error.to_string())
        };

        assert_eq!(error("valkey --only GET --rounds 3 --quick"), None);
        assert_eq!(
            error("--rounds 0").unwrap(),
            "--rounds takes a number from 1 to 1000"
        );
        assert_eq!(error("--only").unwrap(), "--only needs a value");
        assert_eq!(error("valky").unwrap(), "`valky` is not a part or option");
    }

    #[test]
    fn medians_and_means() {
        let close =
            |number: f64, expected: f64| assert!((number - expected).abs() < 1e-9, "{number}");
        close(median([9.0, 1.0, 2.0].into_iter()), 2.0);
        close(median([9.0, 1.0, 2.0, 4.0].into_iter()), 3.0);
        close(geometric_mean([1.0, 4.0].into_iter()), 2.0);
    }
}
