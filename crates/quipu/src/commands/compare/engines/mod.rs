//! `quipu compare --engine`: measures a counter on real engines, with each mechanism that they offer.

mod report;
mod row;

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, IsTerminal, Write};
use std::path::Path;
use std::time::Duration;

use clap::Args;
use quipu_engines::launch::{Installation, Launched, obeys_fsync, version};
use quipu_engines::measure::{Load, Measured, measure};
use quipu_engines::{Engine, EngineKind, KvError, Mechanism, Memory, Settings, block_on};

use self::row::{Row, Setting};
use super::consent::may_install;
use super::write_file;
use crate::exit::Exit;
use crate::terminal::{StepProgress, eprint_line, print_line};

/// The flags for engines.
#[derive(Args, Debug)]
pub(super) struct EngineFlags {
    /// Measure a real engine: postgres, redis, etcd, nats, all, or the URL of a running server; repeatable
    ///
    /// A named engine is started on a free loopback port, and stopped at the end. If it is missing, its Debian package is
    /// installed with apt-get, through sudo if available. The command lists the packages first, and asks on a terminal.
    #[arg(long = "engine", value_name = "ENGINE|URL")]
    engines: Vec<String>,
    /// Numbers of concurrent clients, separated by commas; each is measured
    #[arg(long, value_delimiter = ',', default_values_t = [8, 64], value_parser = clap::value_parser!(u16).range(1..=128))]
    clients: Vec<u16>,
    /// Duration of each run, in seconds
    #[arg(long, default_value_t = 2.0, value_parser = parse_seconds)]
    seconds: f64,
    /// Wait for the disk before each acknowledgement: on, off, both; for engines started by this command
    #[arg(long, default_value = "both")]
    fsync: Fsync,
    /// Number of repetitions; the one with the median goodput is reported
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=99))]
    rounds: u16,
    /// Print the results as JSON
    #[arg(long, requires = "engines", conflicts_with = "csv")]
    json: bool,
    /// Print the results as CSV
    #[arg(long, requires = "engines")]
    csv: bool,
    /// Install missing engines without asking
    #[arg(long, requires = "engines")]
    yes: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Fsync {
    On,
    Off,
    Both,
}

/// An engine to measure.
#[derive(Clone, Debug)]
enum Target {
    /// An engine that this command starts.
    Started(EngineKind),
    /// A running server, by its URL.
    Running(String),
}

/// An invalid value of `--seconds`.
#[derive(Debug, thiserror::Error)]
#[error("must be a number of seconds from 0.05 to 600")]
struct InvalidSeconds;

fn parse_seconds(text: &str) -> Result<f64, InvalidSeconds> {
    match text.parse::<f64>() {
        Ok(seconds) if (0.05..=600.0).contains(&seconds) => Ok(seconds),
        _ => Err(InvalidSeconds),
    }
}

/// The seed of the pauses between attempts.
const SEED: u64 = 1;

impl EngineFlags {
    /// Returns true if `--engine` was given.
    pub(super) fn are_given(&self) -> bool {
        !self.engines.is_empty()
    }

    /// Installs missing engines, measures all targets, and prints the results or writes them to `out`. `quick` limits
    /// each measurement to 0.3 seconds.
    pub(super) fn run(&self, out: Option<&Path>, quick: bool) -> Result<(), Exit> {
        let targets = self.targets()?;
        let started: Vec<_> = targets.iter().filter_map(Target::kind_to_start).collect();
        self.install(&started)?;

        let duration = Duration::from_secs_f64(if quick {
            self.seconds.min(0.3)
        } else {
            self.seconds
        });
        let system_load = load_average();
        let mut rows = Rows {
            all: Vec::new(),
            bar: StepProgress::new(self.run_count(&targets)),
            done: 0,
        };

        for round in 0..self.rounds {
            for target in &targets {
                for setting in self.settings(target) {
                    self.measure_setting(&mut rows, target, &setting, duration, round)?;
                }
            }
        }
        rows.bar.finish();

        for row in &mut rows.all {
            row.runs.sort_by(|a, b| a.goodput().total_cmp(&b.goodput()));
        }
        self.report(&rows.all, duration, system_load.as_deref(), out)
    }

    /// Lists the missing packages of these engines, and installs them. Fails if the user declines.
    fn install(&self, kinds: &[EngineKind]) -> Result<(), Exit> {
        let Some(installation) = Installation::of(kinds) else {
            return Ok(());
        };

        eprint_line(installation.to_string());
        let is_terminal = io::stdin().is_terminal() && io::stderr().is_terminal();
        if !may_install(self.yes, is_terminal, prompt_user) {
            let command = installation.command();
            return Err(Exit::usage(format!(
                "nothing was installed; to install the packages yourself, run: {command}"
            )));
        }

        installation.run().map_err(Exit::crash)
    }

    /// Writes the report to `out`, or prints the rows.
    fn report(
        &self,
        rows: &[Row],
        duration: Duration,
        system_load: Option<&str>,
        out: Option<&Path>,
    ) -> Result<(), Exit> {
        if let Some(dir) = out {
            let kinds: BTreeSet<EngineKind> = rows.iter().map(|row| row.setting.kind).collect();
            let versions: Vec<String> = kinds.into_iter().filter_map(version).collect();
            for (path, content) in
                report::files(rows, duration, self.rounds, &versions, system_load)
            {
                write_file(&dir.join(path), &content)?;
            }
            print_line(format!(
                "measured {} rows; open {}",
                rows.len(),
                dir.join(report::PAGE).display()
            ));
        } else if self.json {
            print_line(row::json(rows));
        } else if self.csv {
            print_line(row::csv(rows).trim_end());
        } else {
            print_line(row::table(rows));
        }
        Ok(())
    }

    /// Parses the values of `--engine`.
    fn targets(&self) -> Result<Vec<Target>, Exit> {
        let mut targets = Vec::new();
        for name in &self.engines {
            if name == "all" {
                targets.extend(EngineKind::REAL.map(Target::Started));
            } else if name.contains("://") {
                EngineKind::of_url(name)
                    .map_err(|error| Exit::usage(format!("--engine: {error}")))?;
                targets.push(Target::Running(name.clone()));
            } else {
                let kind = name
                    .parse()
                    .map_err(|error| Exit::usage(format!("--engine: {error}")))?;
                targets.push(Target::Started(kind));
            }
        }
        Ok(targets)
    }

    /// Returns a `Setting`, an engine with an fsync mode, for each value of `--fsync`. Returns a single one if this
    /// command cannot control fsync.
    fn settings(&self, target: &Target) -> Vec<Setting> {
        let (name, kind) = match target {
            Target::Started(kind) => (kind.name().to_owned(), *kind),
            Target::Running(url) => (
                without_login(url),
                EngineKind::of_url(url).unwrap_or(EngineKind::Memory),
            ),
        };
        let with_fsync = |fsync| Setting {
            name: name.clone(),
            kind,
            fsync,
        };

        match (target, self.fsync) {
            (Target::Started(kind), Fsync::Both) if obeys_fsync(*kind) => {
                vec![with_fsync(Some(true)), with_fsync(Some(false))]
            }
            (Target::Started(kind), fsync) if obeys_fsync(*kind) => {
                vec![with_fsync(Some(fsync == Fsync::On))]
            }
            _ => vec![with_fsync(None)],
        }
    }

    /// Returns the total number of measurements.
    fn run_count(&self, targets: &[Target]) -> u64 {
        let groups = targets.iter().flat_map(|target| self.settings(target));
        let mechanisms =
            groups.map(|setting| Mechanism::all(setting.kind.own_mechanisms()).len() as u64);
        mechanisms.sum::<u64>() * self.clients.len() as u64 * u64::from(self.rounds)
    }

    /// Measures each mechanism with each number of clients, in one setting. Starts and stops the engine, unless it is a
    /// running server or in memory.
    fn measure_setting(
        &self,
        rows: &mut Rows,
        target: &Target,
        setting: &Setting,
        duration: Duration,
        round: u16,
    ) -> Result<(), Exit> {
        // Each client has its own connection, so that it waits for the engine and not for another client.
        let client = Settings {
            connections: 1,
            seed: SEED,
            ..Settings::default()
        };
        let (url, _running) = match target {
            Target::Running(url) => (url.clone(), None),
            Target::Started(EngineKind::Memory) => ("memory://".to_owned(), None),
            Target::Started(kind) => {
                let mut engine =
                    Launched::start(*kind, setting.fsync != Some(false)).map_err(Exit::crash)?;
                run_blocking(engine.wait_until_ready(&client))?.map_err(Exit::crash)?;
                (engine.url(), Some(engine))
            }
        };

        // The in-memory store has no address, so its clients share a handle.
        let memory = Memory::new(&client);
        let connect = || async {
            if setting.kind == EngineKind::Memory {
                return Ok(Engine::from(memory.clone()));
            }
            Engine::connect(&url, &client).await
        };

        // A running server still has the keys of earlier runs.
        let run = RandomState::new().hash_one(());
        for clients in &self.clients {
            for mechanism in Mechanism::all(setting.kind.own_mechanisms()) {
                rows.bar.update(rows.done, || {
                    format!("{setting} {mechanism} {clients} clients")
                });
                let load = Load {
                    key: format!("compare-{run:016x}-{round}-{mechanism}-{clients}"),
                    mechanism,
                    clients: usize::from(*clients),
                    duration,
                    seed: SEED,
                };

                let measured = run_blocking(measure(&load, connect))?;
                let measured = measured.map_err(|error: KvError| {
                    Exit::crash(format!("{setting}, {mechanism}: {error}"))
                })?;
                rows.add(setting, mechanism, *clients, measured);
            }
        }
        Ok(())
    }
}

/// The rows measured so far.
struct Rows {
    all: Vec<Row>,
    bar: StepProgress,
    done: u64,
}

impl Rows {
    /// Adds a round's measurement to its row, and counts it for the progress bar.
    fn add(&mut self, setting: &Setting, mechanism: Mechanism, clients: u16, measured: Measured) {
        self.done += 1;
        let is_same_row = |row: &&mut Row| {
            row.setting == *setting && row.mechanism == mechanism && row.clients == clients
        };
        match self.all.iter_mut().find(is_same_row) {
            Some(row) => row.runs.push(measured),
            None => {
                self.all.push(Row {
                    setting: setting.clone(),
                    mechanism,
                    clients,
                    runs: vec![measured],
                });
            }
        }
    }
}

impl Target {
    const fn kind_to_start(&self) -> Option<EngineKind> {
        match self {
            Self::Started(kind) => Some(*kind),
            Self::Running(_) => None,
        }
    }
}

/// Prompts on the terminal and returns the answer, which is empty if it cannot be read.
fn prompt_user() -> String {
    let _ = write!(io::stderr(), "Run it now? [y/N] ");
    io::stdin()
        .lines()
        .next()
        .and_then(Result::ok)
        .unwrap_or_default()
}

fn run_blocking<F: Future>(future: F) -> Result<F::Output, Exit> {
    block_on(future).map_err(|error| Exit::crash(format!("the runtime: {error}")))
}

/// The load average of the last minute, if the system provides it.
fn load_average() -> Option<String> {
    let text = std::fs::read_to_string("/proc/loadavg").ok()?;
    text.split(' ').next().map(str::to_owned)
}

/// Returns the URL without its `USER:PASSWORD@`, and without parameters that hold a password.
///
/// Other parameters stay, because measurements with the same name share a row.
fn without_login(url: &str) -> String {
    let is_password = |part: &str| {
        matches!(
            part.split_once('='),
            Some(("pass" | "password" | "sslpassword", _))
        )
    };

    // The parameters go first, because a password in one can contain `@`.
    let parts = url.split_inclusive(['?', '&']);
    let url: String = parts.filter(|part| !is_password(part)).collect();
    let url = url.trim_end_matches(['?', '&']);
    match (url.split_once("://"), url.rsplit_once('@')) {
        (Some((scheme, _)), Some((_, host))) => format!("{scheme}://{host}"),
        _ => url.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_not_shown() {
        assert_eq!(
            without_login("postgres://me:secret@db:5432/x"),
            "postgres://db:5432/x"
        );
        assert_eq!(
            without_login("redis://127.0.0.1:6379"),
            "redis://127.0.0.1:6379"
        );
    }

    #[test]
    fn a_password_in_a_parameter_is_not_shown() {
        for (url, shown) in [
            ("postgres://db/x?password=secret", "postgres://db/x"),
            ("postgres://me@db/x?password=se@cret", "postgres://db/x"),
            ("postgres://me:se?cret@db/x", "postgres://db/x"),
            (
                "postgres://db/x?port=1&password=secret&sslmode=disable",
                "postgres://db/x?port=1&sslmode=disable",
            ),
            ("redis://db?pass=secret&db=1", "redis://db?db=1"),
        ] {
            assert_eq!(without_login(url), shown);
        }
    }
}
