//! `cargo xtask bench server`: measures `quipu serve` beside Valkey, in the same run.
//!
//! Servers run on the first core. Their replicas and `redis-benchmark` share the second. Each round measures the
//! servers in turn, and results are compared within a round, so that a temporary slowdown of the machine affects both.
//! Tables go to stdout, and progress to stderr.
//!
//! - `single.rs`, `strong/`, `valkey.rs`, `memory.rs`, `views.rs`, `election.rs`: the parts, each of which prints a table.
//! - `servers.rs`: the processes. `client.rs`: a connection to one of them. `shapes.rs`: typical keys.
//! - `closed_loop.rs`: a load generator that takes less CPU time than `redis-benchmark`.

mod client;
mod closed_loop;
mod election;
mod memory;
mod servers;
mod shapes;
mod single;
mod strong;
mod valkey;
mod views;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail};
use quipu_testkit::{scratch_dir, tool};

use crate::measurement::{MissedTargets, machine};

pub(crate) const HELP: &str = "\
Measure `quipu serve` beside Valkey. Use a quiet machine with two cores.

Usage: cargo xtask bench server [PART]... [OPTIONS]

Parts (default: all, about half an hour):
  single     One site with no settings, beside Valkey with the same guarantee
  strong     Three sites with TLS and users, beside Valkey and etcd
  valkey     21 workloads of merging keys beside Valkey, both with a replica and a sync each second
  memory     Bytes of small keys, and of the entries of large collections, beside Valkey
  views      CPU time, memory and link bytes of the recipe for views, beside Valkey; needs 6 GB of memory
  decisions  Latency and throughput of locks with a fixed and an elected home, at round trips of 0 and 80 ms

Options:
  --program FILE   Measure this `quipu` instead of a new release build
  --valkey FILE    Use this `valkey-server` instead of the one on the PATH or from conda-forge
  --rounds N       Rounds of which the median is shown (default: 3)
  --only TEXT      Measure only the rows of one part with this text in their name; can be repeated.
                   For valkey, also print the wall time and the CPU times of one command
  --views N        Number of views (default: one million, and then ten million)
  --quick          Try the command: one round, a twentieth of the requests, and no targets

Examples:
  cargo xtask bench server
  cargo xtask bench server valkey --only GET --only script --rounds 5
  cargo xtask bench server single --program ~/.cargo/bin/quipu

Exit codes: 0 all targets are met, 1 a result was wrong, 2 invalid command line, 3 a target was missed.
";

/// Measures one part, prints its table, and returns the targets that it has missed.
type Part = fn(&Options) -> Result<Vec<String>>;

const PARTS: [(&str, Part); 6] = [
    ("single", single::measure),
    ("strong", strong::measure),
    ("valkey", valkey::measure),
    ("memory", memory::measure),
    ("views", views::measure),
    ("decisions", election::measure),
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
    views: Option<u32>,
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
                "--views" => options.views = Some(count(100_000_000)?.try_into()?),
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
        if self.valkey.is_none() && self.parts != ["decisions"] {
            needs.push("valkey");
        }
        if self.has_part("strong") {
            needs.push("etcd");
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

    /// Returns the number of rounds: that of `--rounds`, 1 for `--quick`, and otherwise 3.
    fn rounds(&self) -> usize {
        self.rounds.unwrap_or(if self.is_quick { 1 } else { 3 })
    }

    /// Returns `default`, scaled down for `--quick`. It is a number of requests or keys.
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
