//! The result table and the CPU timers that the benchmarks share.

use std::error::Error;
use std::fmt::{self, Display, Write as _};
use std::fs;

use anyhow::{Context, Result, ensure};

/// One measurement, as a row of the table.
pub(crate) struct Row {
    pub(crate) name: String,
    median: f64,
    lowest: f64,
    highest: f64,
    unit: &'static str,
    /// The highest median that meets the target.
    target: f64,
}

impl Row {
    /// Summarizes `samples`, which must not be empty.
    pub(crate) fn new(name: String, samples: &[f64], unit: &'static str, target: f64) -> Self {
        let mut sorted = samples.to_vec();
        sorted.sort_unstable_by(f64::total_cmp);
        Self {
            name,
            median: sorted[sorted.len() / 2],
            lowest: sorted[0],
            highest: sorted[sorted.len() - 1],
            unit,
            target,
        }
    }

    fn is_met(&self) -> bool {
        self.median <= self.target
    }
}

/// The failure of a benchmark whose results are correct, but miss the targets with these names.
#[derive(Debug)]
pub(crate) struct MissedTargets(pub(crate) Vec<String>);

impl MissedTargets {
    pub(crate) const EXIT_CODE: u8 = 3;
}

impl Display for MissedTargets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\nmissed: {}", self.0.join("; "))
    }
}

impl Error for MissedTargets {}

/// Prints the rows, and returns the last line of the output. Fails if a target is missed.
pub(crate) fn report(rows: &[Row]) -> Result<String> {
    print!("{}", table(rows));

    let missed = rows.iter().filter(|row| !row.is_met());
    let missed: Vec<String> = missed.map(|row| row.name.clone()).collect();
    ensure!(missed.is_empty(), MissedTargets(missed));
    Ok("all targets met".into())
}

/// Formats the rows as a Markdown table.
fn table(rows: &[Row]) -> String {
    let mut table = String::from(
        "| what | median | lowest to highest | target | met |\n|---|---|---|---|---|\n",
    );
    for row in rows {
        let met = if row.is_met() { "yes" } else { "NO" };
        let _ = writeln!(
            table,
            "| {} | {:.2} {} | {:.2} to {:.2} | at most {} | {met} |",
            row.name, row.median, row.unit, row.lowest, row.highest, row.target,
        );
    }
    table
}

/// Describes the machine: CPU model, number of cores, and operating system.
pub(crate) fn machine() -> String {
    let info = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = info
        .lines()
        .find_map(|line| line.strip_prefix("model name"))
        .map_or("unknown CPU", |rest| {
            rest.trim_start_matches([' ', '\t', ':'])
        });
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    format!(
        "{model}, {cores} cores, {} {}",
        std::env::consts::OS,
        std::env::consts::ARCH
    )
}

/// Returns the user and system CPU time of a running process in seconds, without its children.
pub(crate) fn cpu_times(id: u32) -> Option<[f64; 2]> {
    stat_seconds(id, 11)
}

/// Returns the total CPU time of all children that this process has waited for, in seconds.
pub(crate) fn children_cpu_seconds() -> Result<f64> {
    let [user, system] = stat_seconds(std::process::id(), 13).context("/proc cannot be read")?;
    Ok(user + system)
}

/// Reads two consecutive CPU times from `/proc/ID/stat`, and converts them from clock ticks (100 per second) to
/// seconds.
///
/// `first` counts from the field after the command's name: 11 is `utime`, and 13 is `cutime`.
fn stat_seconds(id: u32, first: usize) -> Option<[f64; 2]> {
    let stat = fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
    // The command's name may contain any character, so fields are counted from its closing bracket.
    let fields: Vec<_> = stat[stat.rfind(')')? + 2..].split(' ').collect();
    let seconds = |field: usize| Some(fields.get(field)?.parse::<f64>().ok()? / 100.0);
    Some([seconds(first)?, seconds(first + 1)?])
}
