//! `cargo xtask clients`: tests popular Redis client packages against `quipu serve`, and prints the results that
//! `tests/interop/README.md` summarizes.
//!
//! Each package has a [script](scripts) that uses it concurrently at two addresses, to provoke a race. The script runs
//! against one site, two sites on loopback, and two distant sites. With `--failover`, there are three sites that elect
//! their home.
//!
//! A script can pass by luck. A script that needs coordination therefore also has a *control run*, in which that
//! coordination is turned off and the script must observe an anomaly.

pub(crate) mod options;
pub(crate) mod scripts;
pub(crate) mod sites;

use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, anyhow, bail, ensure};

use options::{Options, Run};
use scripts::{Need, Script};
use sites::{Cluster, Site};

/// The timeout of one script, in seconds. The first run of a Python script also installs its packages.
const TIMEOUT: u32 = 300;

/// The exit code of a script whose concurrent clients saw a result that a single Redis cannot give.
const LOST_RACE: i32 = 3;

/// The results of one package.
struct Row {
    /// The result of each of the runs, or `None` if the run does not apply to the package.
    results: Vec<Option<Result<()>>>,
    /// The latency that the distance adds to the package's operations.
    latency: String,
}

/// Parses the command line.
pub(crate) fn parse(root: &Path, args: &[&str]) -> Result<Options> {
    let mut options = Options::parse_with_failover(root, args)?;

    // One site cannot elect a home.
    options
        .runs
        .retain(|run| !options.has_failover || *run != Run::OneSite);
    if options.runs.is_empty() {
        bail!("--failover needs three sites; use `--runs loopback,distant,control`");
    }
    Ok(options)
}

/// Runs the scripts, and returns the tables. Fails, with the tables, unless every run had the expected result.
pub(crate) fn run(root: &Path, options: &Options, scripts: &[Script]) -> Result<String> {
    scripts::install_for(root, scripts)?;
    let rows = options.run_each(scripts, |script| run_script(root, options, script));
    let table = format_tables(options, scripts, &rows);

    let mut failures = Vec::new();
    for result in rows.iter().flat_map(|row| &row.results) {
        if let Some(Err(error)) = result {
            failures.push(format!("{error:#}"));
        }
    }
    ensure!(failures.is_empty(), "{table}\n{}", failures.join("\n"));
    Ok(table)
}

/// Formats one table for each language. The scripts are sorted by language.
fn format_tables(options: &Options, scripts: &[Script], rows: &[Row]) -> String {
    let mut table = String::new();
    let mut language = None;
    for (script, row) in scripts.iter().zip(rows) {
        if language != Some(script.language) {
            language = Some(script.language);
            table += &heading(script.language.name(), options);
        }

        let _ = write!(table, "| {} | {} |", script.package, script.purpose);
        for (run, result) in options.runs.iter().zip(&row.results) {
            if *run != Run::Control {
                let works = matches!(result, Some(Ok(())));
                table += if works { " works |" } else { " fails |" };
            }
        }
        let _ = writeln!(table, " {} | {} |", script.need.setting(), row.latency);
    }
    table
}

fn heading(language: &str, options: &Options) -> String {
    let mut columns = vec![language.to_owned(), "used for".to_owned()];
    columns.extend(options.runs.iter().filter_map(|run| match run {
        Run::OneSite => Some("one site".to_owned()),
        Run::Loopback => Some("two sites".to_owned()),
        Run::Distant => Some(format!("at {} ms", options.round_trip_ms)),
        Run::Control => None,
    }));
    columns.extend(["setting if keys merge", "added round trips"].map(str::to_owned));
    format!(
        "\n| {} |\n{}|\n",
        columns.join(" | "),
        "|---".repeat(columns.len())
    )
}

/// Runs a script in each selected kind of cluster, and prints each outcome.
///
/// The control run gets three attempts. It is skipped if the script needs no coordination, and with `--consistency`.
fn run_script(root: &Path, options: &Options, script: &Script) -> Row {
    let mut row = Row {
        results: Vec::new(),
        latency: String::new(),
    };
    for &run in &options.runs {
        if run == Run::Control && (script.need == Need::Nothing || options.consistency.is_some()) {
            row.results.push(None);
            continue;
        }

        let name = format!("{} ({})", script.package, run.name());
        let attempt = || run_once(root, options, script, run).with_context(|| name.clone());
        // An anomaly depends on timing, so the control run is retried: one occurrence shows that the script can detect
        // it. All other runs must pass at the first attempt.
        let retries = if run == Run::Control { 2 } else { 0 };
        let mut result = attempt();
        for _ in 0..retries {
            result = result.or_else(|_| attempt());
        }

        match &result {
            Ok(_) => println!("{name}: as expected"),
            Err(error) => println!("{error:#}"),
        }
        if let (Run::Distant, Ok(output)) = (run, &result) {
            row.latency = round_trips(output, options.round_trip_ms);
        }
        row.results.push(Some(result.map(drop)));
    }
    row
}

/// Runs a script in a new cluster, and returns its output. A control run succeeds only if the script exits with
/// [`LOST_RACE`], and any other run only if the script passes.
fn run_once(root: &Path, options: &Options, script: &Script, run: Run) -> Result<String> {
    let data = script.new_directory(run.name());
    // A control run takes away what the script needs. With the defaults, no script needs a setting.
    let configure = |home: &Site| match (&script.need, run) {
        (Need::Home, Run::Control) => home.set_mode("*", "LOCAL"),
        (Need::DefaultEntry(prefix), Run::Control) => {
            home.set_mode("*", "DECISIONS")?;
            home.set_mode(prefix, "DECISIONS")
        }
        (_, Run::Control) => home.set_mode("*", "DECISIONS"),
        (Need::Setting(args), _) if options.consistency.is_some() => {
            home.run_home_command(&args.split(' ').collect::<Vec<_>>())
        }
        _ => Ok(()),
    };

    // The servers run until these variables are dropped.
    let site;
    let cluster;
    let ports = if run == Run::OneSite {
        site = Site::start(&options.program, &data, "paris", &options.first_site_args())?;
        [site.port; 2]
    } else {
        let round_trip_ms = if run == Run::Loopback {
            0
        } else {
            options.round_trip_ms
        };
        cluster = Cluster::start(options, &data, round_trip_ms, configure)?;
        if options.has_failover {
            cluster.sites[0].wait_until_leader()?;
        }
        cluster.ports()
    };

    let log = data.join("output.log");
    let status = script
        .start(root, &[], ports, &log, TIMEOUT)?
        .wait()
        .context("cannot wait for the script")?;
    match (run, status.code()) {
        (Run::Control, Some(0)) => Err(anyhow!(
            "passes without what it needs, so its race proves nothing"
        )),
        (Run::Control, Some(LOST_RACE)) | (_, Some(0)) => {
            Ok(fs::read_to_string(log).unwrap_or_default())
        }
        _ => Err(anyhow!("{status}; see {}", log.display())),
    }
}

/// Formats the added latencies in a script's output as whole round trips, such as `get: 0; lock: 2`.
///
/// A busy machine only adds time, so each is rounded down, unless it is within 0.2 of the next whole number.
fn round_trips(output: &str, round_trip_ms: u64) -> String {
    let mut measurements: Vec<_> = output
        .lines()
        .filter_map(|line| {
            let (operation, ms) = line.strip_prefix("added latency of ")?.split_once(": ")?;
            let count = ms.parse::<f64>().ok()? / round_trip_ms.max(1) as f64;
            Some(format!("{operation}: {}", (count + 0.2).floor().max(0.0)))
        })
        .collect();
    measurements.dedup();
    measurements.join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_has_each_package_with_its_use_and_its_setting() {
        let scripts = scripts::packages(&quipu_testkit::root()).unwrap();
        let page = ["tests/interop/README.md", "docs/reference/compatibility.md"]
            .map(|path| fs::read_to_string(quipu_testkit::root().join(path)).unwrap())
            .concat();
        for Script {
            package,
            purpose,
            need,
            ..
        } in &scripts
        {
            let entry = format!("{package} ({purpose})");
            assert!(page.contains(&entry), "{entry}");

            // Only packages that need a setting have a row in the table of settings.
            let setting = need.setting();
            if setting == "none" {
                assert!(!page.contains(&format!("| {package} |")), "{package}");
            } else {
                let row = format!("| {package} | {setting} |");
                assert!(page.contains(&row), "{row}");
            }
        }
        assert!(page.contains(&format!("All {} scripts pass", scripts.len())));
    }

    #[test]
    fn latencies_are_read_from_the_output() {
        let output =
            "a warning\nadded latency of get: -0.2\nadded latency of lock and unlock: 163.4\n";
        assert_eq!(round_trips(output, 80), "get: 0; lock and unlock: 2");
    }
}
