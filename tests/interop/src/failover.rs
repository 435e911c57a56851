//! `cargo xtask failover`: runs `quipu test` against Quipu and against Valkey with Sentinel, under the same faults.
//!
//! Each system has three servers, and a third of the clients at each. All faults hit n0, which begins as the home or
//! the master. A run keeps its history, logs and report in `target/xtask/failover`.

use std::fmt::Write as _;
use std::fs;
use std::path::{self, Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use quipu_testkit::{Run, scratch_dir};

use crate::parallel::{cores, in_parallel};

pub(crate) const HELP: &str = "\
Run the workloads queue and lock against Quipu and against Valkey with Sentinel, under the same faults, and print the results for
bench/README.md. Needs Linux. Takes about 4 minutes on two idle cores, without the build.

Usage: cargo xtask failover [SYSTEM]... [FAULT]... [OPTIONS]

Systems (default: all):
  fixed      quipu serve --consistency decisions --failover no
  elected    quipu serve --consistency decisions
  strong     quipu serve
  sentinel   Valkey, with a Sentinel beside each server and down-after-milliseconds 1000

Faults of the home or master (default: all):
  kill            It is killed, and never restarted
  partition-kill  It is cut off for one second, and then killed
  partition       It is cut off for five seconds
  one-way         It receives nothing for five seconds, but still sends
  pause           It is paused for four seconds

Options:
  --program FILE    Use this `quipu` instead of a new release build
  --valkey FILE     Use this `valkey-server` instead of the one on the PATH or from conda-forge
  --round-trip MS   Round trip between the servers (default: 0)
  --rounds N        Repeat each test, and show the lowest and the highest result (default: 1)
  --parallel N      Tests that run at the same time (default: three for each core)

Examples:
  cargo xtask failover
  cargo xtask failover elected strong kill partition-kill --round-trip 200 --rounds 3

Exit codes: 0 the elected home keeps its guarantees, 1 it does not or a test cannot run, 2 invalid command line.
";

/// The load of each test. The faults begin after three seconds.
const LOAD: &str = "--node-count 3 --concurrency 12 --rate 200 --time-limit 12";

/// The timeout of one test.
const TIMEOUT: Duration = Duration::from_mins(10);

/// The longest outage that an elected home may have, in milliseconds.
const MAX_OUTAGE_MS: u64 = 3000;

/// A system under test. [`HELP`] describes each.
#[derive(Clone, Copy, Debug, PartialEq)]
enum System {
    Fixed,
    Elected,
    Strong,
    Sentinel,
}

/// Each system with its name on the command line and in the table.
const SYSTEMS: [(System, &str, &str); 4] = [
    (System::Fixed, "fixed", "Quipu, `decisions`, fixed home"),
    (System::Elected, "elected", "Quipu, `decisions`"),
    (System::Strong, "strong", "Quipu"),
    (System::Sentinel, "sentinel", "Valkey with Sentinel"),
];

/// Each fault with its name on the command line and in the table, and its script for `quipu test --faults`.
const FAULTS: [(&str, &str, &str); 5] = [
    ("kill", "kill", "3:kill:n0"),
    (
        "partition-kill",
        "partition of 1 s, then kill",
        "3:isolate:n0,4:kill:n0",
    ),
    ("partition", "partition of 5 s", "3:isolate:n0,8:heal"),
    (
        "one-way",
        "receives nothing for 5 s",
        "3:block-inbound:n0,8:heal",
    ),
    ("pause", "pause of 4 s", "3:pause:n0,7:resume:n0"),
];

/// The tests that each row runs: a name, and the options for `quipu test`.
const WORKLOADS: [(&str, &str); 3] = [
    ("queue", "-w queue"),
    ("pops", "-w queue --delivery at-most-once"),
    ("lock", "-w lock"),
];

const COLUMNS: &str = "| fault | servers | outage: queue | outage: lock | popped twice | jobs | lost | run twice | \
                       overlapping holders | stale tokens |\n|---|---|---|---|---|---|---|---|---|---|\n";

/// The command line.
pub(crate) struct Options {
    root: PathBuf,
    cases: Vec<Case>,
    program: Option<PathBuf>,
    valkey: Option<PathBuf>,
    round_trip_ms: usize,
    rounds: usize,
    parallel: usize,
}

/// One system under one fault, which is one row of the table.
struct Case {
    system: System,
    /// The prefix of its tests' directories: `SYSTEM-FAULT`.
    name: String,
    /// The first two cells.
    heading: String,
    /// The value of `quipu test --faults`.
    script: &'static str,
}

impl Case {
    fn has_kill(&self) -> bool {
        self.script.contains("kill")
    }
}

impl Options {
    pub(crate) fn parse(root: &Path, args: &[&str]) -> Result<Self> {
        let mut program = None;
        let mut valkey = None;
        let mut systems = Vec::new();
        let mut faults = Vec::new();
        let mut round_trip_ms = 0;
        let mut rounds = 1;
        let mut parallel = 3 * cores();

        let mut args = args.iter().copied();
        while let Some(arg) = args.next() {
            let mut value = || args.next().with_context(|| format!("{arg} needs a value"));
            let file =
                |name| path::absolute(name).with_context(|| format!("invalid path for {arg}"));
            let number = |text: &str, min: usize| {
                let number = text
                    .parse()
                    .ok()
                    .filter(|number| (min..=1000).contains(number));
                number.with_context(|| format!("{arg} takes a number from {min} to 1000"))
            };
            match arg {
                "--program" => program = Some(file(value()?)?),
                "--valkey" => valkey = Some(file(value()?)?),
                "--round-trip" => round_trip_ms = number(value()?, 0)?,
                "--rounds" => rounds = number(value()?, 1)?,
                "--parallel" => parallel = number(value()?, 1)?,
                _ if SYSTEMS.iter().any(|(_, name, _)| *name == arg) => systems.push(arg),
                _ if FAULTS.iter().any(|(name, ..)| *name == arg) => faults.push(arg),
                _ => bail!(
                    "`{arg}` is not a system, fault or option; `cargo xtask failover --help` lists them"
                ),
            }
        }

        let is_chosen = |chosen: &[&str], name| chosen.is_empty() || chosen.contains(&name);
        let mut cases = Vec::new();
        for (fault, fault_title, script) in FAULTS
            .into_iter()
            .filter(|(name, ..)| is_chosen(&faults, name))
        {
            for (system, name, title) in SYSTEMS
                .into_iter()
                .filter(|(_, name, _)| is_chosen(&systems, name))
            {
                cases.push(Case {
                    system,
                    name: format!("{name}-{fault}"),
                    heading: format!("{fault_title} | {title}"),
                    script,
                });
            }
        }

        Ok(Self {
            root: root.to_owned(),
            cases,
            program,
            valkey,
            round_trip_ms,
            rounds,
            parallel,
        })
    }

    /// Returns the builds and tools that the command line does not name.
    pub(crate) fn needs(&self) -> Vec<&'static str> {
        let has_sentinel = self
            .cases
            .iter()
            .any(|case| case.system == System::Sentinel);
        let build = self.program.is_none().then_some("release-build");
        let valkey = (has_sentinel && self.valkey.is_none()).then_some("valkey");
        [build, valkey].into_iter().flatten().collect()
    }
}

/// Runs the tests and returns their table. Fails if an elected home violates a guarantee.
pub(crate) fn run(options: &Options) -> Result<String> {
    let directory = scratch_dir("target/xtask/failover");
    let mut tests = Vec::new();
    for case in &options.cases {
        for round in 0..options.rounds {
            tests.extend(WORKLOADS.map(|workload| (case, workload, round)));
        }
    }

    let results = in_parallel(&tests, options.parallel, |(case, workload, round)| {
        let out = directory.join(format!("{}-{}-{round}", case.name, workload.0));
        run_test(options, case, *workload, &out)
    });
    let results = results.into_iter().collect::<Result<Vec<_>>>()?;

    let mut table = COLUMNS.to_owned();
    let mut violations = String::new();
    for (case, results) in options
        .cases
        .iter()
        .zip(results.chunks(WORKLOADS.len() * options.rounds))
    {
        let _ = writeln!(
            table,
            "| {} | {} |",
            case.heading,
            cells(results)?.join(" | ")
        );
        for result in results {
            if let Some(violation) = result.violation(case)? {
                let _ = writeln!(
                    violations,
                    "{violation}: see {}",
                    result.directory.display()
                );
            }
        }
    }

    if violations.is_empty() {
        Ok(table)
    } else {
        Err(anyhow!("{table}\n{violations}"))
    }
}

/// Runs `quipu test` once, with its files in `out`. A failed verdict is not an error here.
fn run_test(
    options: &Options,
    case: &Case,
    (workload, flags): (&'static str, &str),
    out: &Path,
) -> Result<Results> {
    let start = match case.system {
        System::Fixed => "exec \"$QUIPU\" serve --consistency decisions --failover no",
        System::Elected => "exec \"$QUIPU\" serve --consistency decisions",
        System::Strong => "exec \"$QUIPU\" serve",
        System::Sentinel => "exec examples/servers/sentinel.sh \"$VALKEY\"",
    };
    // Sentinels need about ten seconds to demote a master that has returned.
    let has_two_masters = case.system == System::Sentinel && !case.has_kill();
    let quiet_time = if has_two_masters { "12" } else { "2" };

    let program = options
        .program
        .clone()
        .unwrap_or_else(|| options.root.join("target/release/quipu"));
    let mut command = Command::new(&program);
    command.env("QUIPU", program);
    let valkey = options
        .valkey
        .as_deref()
        .unwrap_or(Path::new("valkey-server"));
    command.current_dir(&options.root).env("VALKEY", valkey);
    command.args(["test", "--start", start, "--faults", case.script]);
    command.args(flags.split(' ')).args(LOAD.split(' '));
    command.args([
        "--quiet-time",
        quiet_time,
        "--latency",
        &(options.round_trip_ms / 2).to_string(),
    ]);

    command
        .arg("--out")
        .arg(out)
        .try_run_expecting(&[0, 1, 2], TIMEOUT)?;
    eprintln!("done: {}, {workload}", case.name);

    let json = fs::read_to_string(out.join("results.json"));
    let json = json.with_context(|| format!("no results in {}", out.display()))?;
    Ok(Results {
        workload,
        directory: out.to_owned(),
        json,
    })
}

/// Returns the measured cells of a row.
fn cells(results: &[Results]) -> Result<Vec<String>> {
    let cell = |workload: &str, read: &dyn Fn(&Results) -> Result<Measured>| {
        let of_workload = results.iter().filter(|result| result.workload == workload);
        of_workload
            .map(read)
            .collect::<Result<Vec<_>>>()
            .map(|values| format_range(&values))
    };
    let count = |workload, key| cell(workload, &|result| result.count(key));

    Ok(vec![
        cell("queue", &Results::outage)?,
        cell("lock", &Results::outage)?,
        count("pops", "repeated-count")?,
        count("queue", "acknowledged-count")?,
        cell("queue", &Results::lost)?,
        count("queue", "repeated-count")?,
        count("lock", "overlap-count")?,
        count("lock", "stale-token-count")?,
    ])
}

/// Formats the lowest and the highest value, such as `1.2 to 1.5 s`.
fn format_range(values: &[Measured]) -> String {
    match values.iter().min().zip(values.iter().max()) {
        Some(((_, lowest), (_, highest))) if lowest == highest => lowest.clone(),
        Some(((_, lowest), (_, highest))) => {
            let unit = highest.find(' ').map_or("", |space| &highest[space..]);
            format!(
                "{} to {highest}",
                lowest.strip_suffix(unit).unwrap_or(lowest)
            )
        }
        None => String::new(),
    }
}

/// A value for the table: a number to sort by, and its text.
type Measured = (u64, String);

/// The `results.json` of one test.
struct Results {
    workload: &'static str,
    directory: PathBuf,
    json: String,
}

impl Results {
    /// Describes the first guarantee of an elected home that this test has violated. Other systems are not checked.
    fn violation(&self, case: &Case) -> Result<Option<&'static str>> {
        if !matches!(case.system, System::Elected | System::Strong) {
            return Ok(None);
        }

        // In the default mode, a push and an acknowledgement are plain writes, which a killed site can lose.
        // The test `pops` still shows that no job is handed out twice.
        let may_lose =
            case.system == System::Elected && self.workload == "queue" && case.has_kill();
        Ok(if self.outage()?.0 > MAX_OUTAGE_MS {
            Some("the outage was longer than 3 s")
        } else if self.count("error-count")?.0 > 0 {
            Some("a client of a healthy site got an error")
        } else if self.value("valid?")? != "true" && !may_lose {
            Some("the history is not valid")
        } else {
            None
        })
    }

    /// Returns the longest outage. If the system never recovered, the value sorts after all others.
    fn outage(&self) -> Result<Measured> {
        let (milliseconds, _) = self.count("longest-ms")?;
        Ok(match self.value("recovered?")? {
            "true" => (
                milliseconds,
                format!("{:.1} s", milliseconds as f64 / 1000.0),
            ),
            _ => (u64::MAX, "no failover".to_owned()),
        })
    }

    /// Returns the number of jobs that no client received. Without a failover, most of them are still in the queue.
    fn lost(&self) -> Result<Measured> {
        let (count, text) = self.count("lost-count")?;
        let is_stuck = count > 0 && self.value("recovered?")? != "true";
        if is_stuck {
            return Ok((count, format!("{text} stuck")));
        }
        Ok((count, text))
    }

    /// Returns the whole number with this key.
    fn count(&self, key: &str) -> Result<Measured> {
        let value = self.value(key)?;
        let count = value
            .parse()
            .map_err(|_| anyhow!("{key} is {value} in {}", self.directory.display()))?;
        Ok((count, value.to_owned()))
    }

    /// Returns the text of the number or Boolean after the last occurrence of `key`.
    ///
    /// If several sections have the key, this is the value in the section `workload`, which comes last.
    fn value(&self, key: &str) -> Result<&str> {
        let rest = self
            .json
            .rsplit_once(&format!("\"{key}\":"))
            .map(|(_, rest)| rest);
        let value = rest.and_then(|rest| rest.split([',', '}']).next());
        value
            .map(str::trim)
            .with_context(|| format!("the results in {} lack {key}", self.directory.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_select_rows_and_mistakes_are_rejected() {
        let names = |line: &str| {
            let options = Options::parse(Path::new(""), &line.split(' ').collect::<Vec<_>>())?;
            anyhow::Ok::<Vec<_>>(options.cases.into_iter().map(|case| case.name).collect())
        };
        assert_eq!(
            names("sentinel kill elected").unwrap(),
            ["elected-kill", "sentinel-kill"]
        );
        assert_eq!(
            names("--rounds 0").unwrap_err().to_string(),
            "--rounds takes a number from 1 to 1000"
        );
        assert_eq!(
            names("crash").unwrap_err().to_string(),
            "`crash` is not a system, fault or option; `cargo xtask failover --help` lists them"
        );
    }

    #[test]
    fn a_range_names_its_unit_once() {
        let text =
            |texts: [&str; 2]| format_range(&[(0, texts[0].to_owned()), (1, texts[1].to_owned())]);
        assert_eq!(text(["77 stuck", "80 stuck"]), "77 to 80 stuck");
        assert_eq!(text(["1.2 s", "no failover"]), "1.2 s to no failover");
    }

    #[test]
    fn a_slow_or_wrong_failover_is_a_violation() {
        let violations = |milliseconds: u64, is_recovered: bool, errors: u64, is_valid: bool| {
            let json = format!(
                r#"{{"outage": {{"error-count": {errors}, "longest-ms": {milliseconds}, "recovered?": {is_recovered}}},
                "workload": {{"valid?": {is_valid}}}}}"#
            );
            let results = Results {
                workload: "lock",
                directory: PathBuf::new(),
                json,
            };
            let options = Options::parse(Path::new(""), &["elected", "kill"]).unwrap();
            results.violation(&options.cases[0]).unwrap().is_some()
        };
        assert!(!violations(3000, true, 0, true));
        assert!(violations(3001, true, 0, true) && violations(1, false, 0, true));
        assert!(violations(1, true, 1, true) && violations(1, true, 0, false));
    }
}
