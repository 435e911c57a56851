//! The flags of `quipu test` for Redis-compatible servers, which already run (`--redis`) or are started (`--start`).

use clap::Args;
use quipu_harness::cause::check_run;
use quipu_harness::check::Checked;
use quipu_harness::history::{NemesisKind, Options, Run, ScriptedFault};
use quipu_harness::report::store::RunDirectory;

use crate::exit::Exit;
use crate::server::{Address, check_workload, run_test};
use crate::test_flags::TestDefaults;

/// The servers of a test.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Redis-compatible servers, in real time")]
pub(crate) struct ServerFlags {
    /// Test running servers, separated by commas: HOST:PORT, or redis://:PASSWORD@HOST:PORT
    ///
    /// The keys of the test begin with `quipu-test:WORKLOAD:NUMBER`, and are not deleted afterwards.
    #[arg(
        long,
        value_name = "SERVER",
        value_delimiter = ',',
        conflicts_with = "bin"
    )]
    redis: Vec<Address>,
    /// Start servers with this shell command, once per node, and test them; allows --nemesis and --latency
    ///
    /// Environment variables tell each server its settings: `$QUIPU_PORT`, `$QUIPU_DATA` (its own directory),
    /// `$QUIPU_SITE` (n0, n1, ...) and `$QUIPU_PEER` (HOST:PORT of each site started before, separated by commas; unset
    /// for the first). `quipu serve` reads them itself.
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["bin", "redis"])]
    start: Option<String>,
    /// Inject these faults instead of random ones, separated by commas: SECONDS:KIND:NODE, or SECONDS:heal
    ///
    /// The kinds are kill, restart, pause, resume, isolate, block-inbound and block-outbound. A fault lasts until a later
    /// one ends it, also beyond the load. The results give the longest outage at the other servers.
    #[arg(
        long,
        value_name = "FAULT",
        value_delimiter = ',',
        conflicts_with = "nemesis"
    )]
    faults: Vec<ScriptedFault>,
}

impl ServerFlags {
    /// Returns `--start` or `--redis`, or `None` if the test does not use servers.
    pub(crate) fn selecting_flag(&self) -> Option<&'static str> {
        if self.start.is_some() {
            Some("--start")
        } else if self.redis.is_empty() {
            None
        } else {
            Some("--redis")
        }
    }

    /// The defaults of a test, adapted to the number of servers.
    pub(crate) fn defaults(&self) -> TestDefaults {
        let node_count = if self.start.is_some() {
            3
        } else if self.redis.is_empty() {
            return TestDefaults::MAELSTROM;
        } else {
            u16::try_from(self.redis.len()).unwrap_or(u16::MAX)
        };
        TestDefaults {
            node_count,
            ..TestDefaults::MAELSTROM
        }
    }

    /// Refuses options that do not work with servers.
    pub(crate) fn check(&self, options: &Options) -> Result<(), Exit> {
        check_workload(options.workload)?;

        let refuse = |message: String| Err(Exit::usage(message));
        if options.loss > 0.0 || options.duplicate > 0.0 {
            return refuse("--loss and --duplicate do not work with servers, which use TCP".into());
        }

        let supported = [
            NemesisKind::Partition,
            NemesisKind::Kill,
            NemesisKind::Pause,
        ];
        if options.nemesis.iter().any(|kind| !supported.contains(kind)) {
            return refuse("--nemesis: servers support partition, kill and pause".into());
        }
        if options.concurrency > MAX_CLIENTS {
            return refuse(format!(
                "--concurrency: servers support at most {MAX_CLIENTS} clients"
            ));
        }

        if self.start.is_none() {
            if !options.nemesis.is_empty() {
                return refuse(
                    "--nemesis requires --start: the test controls only servers that it starts"
                        .into(),
                );
            }
            if options.latency > 0 {
                return refuse(
                    "--latency requires --start: the test delays only the links of servers that it starts"
                        .into(),
                );
            }
            if usize::from(options.node_count) != self.redis.len() {
                return refuse(format!(
                    "--node-count: --redis names {} servers",
                    self.redis.len()
                ));
            }
        }
        Ok(())
    }

    /// Sets `options.faults` to the faults of `--faults`. Fails if they cannot be injected.
    pub(crate) fn schedule_faults(&self, options: &mut Options) -> Result<(), Exit> {
        if self.start.is_none() && !self.faults.is_empty() {
            return Err(Exit::usage(
                "--faults requires --start: the test controls only servers that it starts",
            ));
        }
        options.faults = ScriptedFault::schedule(&self.faults, options).map_err(Exit::usage)?;
        Ok(())
    }

    /// Returns the command of `--start` or the addresses of `--redis`, or `None` without either.
    pub(crate) fn label(&self) -> Option<String> {
        if self.start.is_some() || self.redis.is_empty() {
            return self.start.clone();
        }

        let addresses: Vec<String> = self.redis.iter().map(ToString::to_string).collect();
        Some(addresses.join(","))
    }

    /// The command-line arguments that select the same servers and faults. The addresses of `--redis` have no
    /// passwords; the command of `--start` is unchanged.
    pub(crate) fn to_args(&self) -> Option<Vec<String>> {
        let mut args = vec![self.selecting_flag()?.to_owned(), self.label()?];
        if !self.faults.is_empty() {
            let faults: Vec<_> = self.faults.iter().map(ToString::to_string).collect();
            args.extend(["--faults".to_owned(), faults.join(",")]);
        }
        Some(args)
    }

    /// Runs a test of servers, and checks its history.
    pub(crate) fn run(
        &self,
        options: &Options,
        dir: &RunDirectory,
    ) -> Result<(Run, Checked), Exit> {
        let mut run = run_test(self.start.as_deref(), &self.redis, options, dir)?;

        // Causes are derived from messages between nodes, which this trace does not have.
        let trace = std::mem::take(&mut run.trace);
        let checked = check_run(options, &run);
        run.trace = trace;
        Ok((run, checked))
    }
}

/// The maximum number of clients. It is low because each client has a thread.
const MAX_CLIENTS: u32 = 1000;
