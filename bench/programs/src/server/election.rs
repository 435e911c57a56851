//! The benchmarks `decisions` and `plain`: the cost of an elected home, compared with a fixed one.
//!
//! Each cluster has three sites. The first site is the home, and runs on the first core. The other sites share the
//! second core with `redis-benchmark`.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail};
use quipu_testkit::Proxy;

use super::client::Client;
use super::servers::{Load, Server};
use super::{NO_ROW, Options, Table, median};

/// The measured decision: acquiring a lock that expires after 100 ms.
const LOCK: [&str; 6] = ["set", "k:__rand_int__", "v", "nx", "px", "100"];

/// The number of commands in a measured pipeline.
const DEPTH: u32 = 100;

/// The approximate duration of each measurement of decisions.
const SPAN: Duration = Duration::from_millis(800);

/// The maximum CPU time for a plain write at an elected home, as a multiple of its CPU time at a fixed home.
const MAX_CPU_RATIO: f64 = 1.02;

/// The CPU time of a cluster: in seconds, or as a multiple of another cluster's.
struct CpuTimes {
    home: f64,
    /// All sites together, including the home.
    all: f64,
}

/// The results of one round of decisions.
struct DecisionRound {
    /// The median latency of one decision, in seconds.
    single_latency: f64,
    /// The median latency of a pipeline, in seconds.
    pipeline_latency: f64,
    fsyncs_per_pipeline: f64,
    /// Decisions per second of 50 clients without pipelines.
    single_rate: f64,
    /// Decisions per second of 50 clients with pipelines.
    pipeline_rate: f64,
}

/// Three linked sites. The first is the home.
struct Sites {
    servers: Vec<Server>,
}

impl Sites {
    /// Starts the sites, and waits until the first one is the home. `wrapper` is a program that runs the first site.
    fn start(
        options: &Options,
        directory: &Path,
        is_elected: bool,
        round_trip_ms: u64,
        wrapper: &[&str],
    ) -> Result<Self> {
        let program = options.program().display().to_string();
        let mut servers = Vec::new();
        let mut home_address = String::new();
        for name in ["paris", "tokyo", "oslo"] {
            let data = directory
                .join(if is_elected { "elected" } else { "fixed" })
                .join(name);
            let data = data.display().to_string();
            let is_first = servers.is_empty();

            let mut args = [if is_first { wrapper } else { &[] }, &[&program, "serve"]].concat();
            args.extend(["--site", name, "--data", &data]);
            args.extend(["--consistency", "decisions", "--fsync", "everysec"]);
            if !is_first {
                args.extend(["--peer", &home_address]);
            } else if !is_elected {
                args.extend(["--failover", "no"]);
            }
            // A home that runs under the wrapper is slow, and must not lose its leadership for that.
            if !wrapper.is_empty() {
                args.extend(["--failover-after", "10000"]);
            }

            // The threads of a proxy end with this process.
            let proxy = (round_trip_ms > 0).then(Proxy::start);
            let announced = proxy
                .as_ref()
                .map(|proxy| format!("127.0.0.1:{}", proxy.port));
            args.extend(announced.iter().flat_map(|address| ["--announce", address]));

            let server = Server::start(if is_first { "0" } else { "1" }, &args)?;
            if let Some(proxy) = proxy {
                proxy.shape(round_trip_ms / 2, None);
                proxy.set_target(server.port);
            }
            if is_first {
                home_address = announced.unwrap_or_else(|| format!("127.0.0.1:{}", server.port));
            }
            servers.push(server);
        }

        let sites = Self { servers };
        sites.wait_for_sync(is_elected)?;
        Ok(sites)
    }

    /// Waits until all sites have all writes. With an elected home, also waits until the first site leads.
    fn wait_for_sync(&self, is_elected: bool) -> Result<()> {
        for site in &self.servers {
            site.wait_until("is in sync with two others and the first home", || {
                let info = site.query(&["INFO"])?;
                let has_home = !is_elected || info.lines().any(|line| line == "home_leader:paris");
                Ok(has_home && info.matches(",link=up,lag_bytes=0,").count() == 2)
            })?;
        }
        Ok(())
    }

    fn home(&self) -> &Server {
        &self.servers[0]
    }

    /// Returns the CPU time that the sites have used so far.
    fn cpu_seconds(&self) -> Result<CpuTimes> {
        let each = self
            .servers
            .iter()
            .map(Server::cpu_seconds)
            .collect::<Result<Vec<_>>>()?;
        Ok(CpuTimes {
            home: each[0],
            all: each.iter().sum(),
        })
    }
}

/// Measures the latency and the throughput of `SET NX PX`, and prints them. They have no targets to miss.
pub(super) fn measure_decisions(options: &Options) -> Result<Vec<String>> {
    let columns = [
        "home, round trip, client",
        "one decision",
        "pipeline of 100",
        "fsyncs per pipeline",
        "50 clients",
        "50 clients, pipelines of 100",
    ];
    let mut table = Table::new("Decisions: median latency, and throughput.", &columns);

    let mut has_rows = false;
    for (round_trip_ms, is_elected) in [(0, false), (0, true), (80, false), (80, true)] {
        let home = if is_elected { "elected" } else { "fixed" };
        let names = ["at the home", "elsewhere"]
            .map(|client| format!("{home}, {round_trip_ms} ms, {client}"));
        if !names.iter().any(|name| options.is_selected(name)) {
            continue;
        }
        has_rows = true;

        let sites = Sites::start(
            options,
            &options.clean_directory(),
            is_elected,
            round_trip_ms,
            &[],
        )?;
        for (name, site) in names
            .iter()
            .zip(&sites.servers)
            .filter(|(name, _)| options.is_selected(name))
        {
            let round = |_| {
                measure_round(&sites, site)
                    .and_then(|cells| sites.wait_for_sync(is_elected).map(|()| cells))
            };
            let rounds = (0..options.rounds(3))
                .map(round)
                .collect::<Result<Vec<_>>>()?;

            let median_of = |field: fn(&DecisionRound) -> f64| median(rounds.iter().map(field));
            let cells = [
                format_latency(median_of(|round| round.single_latency)),
                format_latency(median_of(|round| round.pipeline_latency)),
                format!("{:.1}", median_of(|round| round.fsyncs_per_pipeline)),
                format_rate(median_of(|round| round.single_rate)),
                format_rate(median_of(|round| round.pipeline_rate)),
            ];
            table.add(name, &cells);
        }
    }

    if has_rows {
        Ok(table.finish())
    } else {
        Err(anyhow!(NO_ROW))
    }
}

/// Measures one round of a row of decisions, with the client at `site`.
fn measure_round(sites: &Sites, site: &Server) -> Result<DecisionRound> {
    let single = median(latencies(site, 1)?.into_iter());

    let syncs = || sites.home().info("log_fsyncs");
    let before = syncs()?;
    let pipelines = latencies(site, DEPTH)?;
    let syncs_each = (syncs()? - before) / pipelines.len() as f64;
    let pipeline = median(pipelines.into_iter());

    // Each of the 50 clients sends as many pipelines as fit into `SPAN`, up to `max_pipelines`.
    let rate = |depth: u32, latency: f64, max_pipelines: u32| {
        let fitting = SPAN.as_nanos() / Duration::from_secs_f64(latency).as_nanos().max(1);
        let pipelines_per_client = u32::try_from(fitting + 1)
            .unwrap_or(u32::MAX)
            .min(max_pipelines);
        site.benchmark(
            Load {
                keyspace: 100_000_000,
                ..Load::new(depth, 50 * depth * pipelines_per_client)
            },
            &LOCK,
        )
    };

    Ok(DecisionRound {
        single_latency: single,
        pipeline_latency: pipeline,
        fsyncs_per_pipeline: syncs_each,
        single_rate: rate(1, single, 1000)?,
        pipeline_rate: rate(DEPTH, pipeline, 40)?,
    })
}

/// Sends pipelines of `depth` locks, one pipeline at a time, for at least [`SPAN`]. Returns their latencies in seconds.
///
/// Fails unless all locks are granted.
fn latencies(site: &Server, depth: u32) -> Result<Vec<f64>> {
    // A new prefix keeps the keys apart from those of previous calls, which may still be locked.
    let prefix = site.number(&["INCR", "measurements"])?;
    let mut client = Client::new(site.port)?;
    let mut latencies = Vec::new();

    let started = Instant::now();
    while latencies.len() < 5 || started.elapsed() < SPAN {
        let lock = |index| {
            let key = format!("lock:{}:{prefix}:{}:{index}", site.port, latencies.len());
            [LOCK[0], &key]
                .into_iter()
                .chain(LOCK[2..].iter().copied())
                .map(str::to_owned)
                .collect()
        };
        let locks: Vec<Vec<String>> = (0..depth).map(lock).collect();

        let mut granted = 0;
        let sent = Instant::now();
        client.pipeline(locks, |reply| granted += u32::from(reply == [b"OK"]))?;
        latencies.push(sent.elapsed().as_secs_f64());

        if granted != depth {
            bail!("only {granted} of {depth} free locks were granted");
        }
    }
    Ok(latencies)
}

fn format_latency(seconds: f64) -> String {
    let milliseconds = seconds * 1000.0;
    let digits = if milliseconds < 10.0 { 2 } else { 0 };
    format!("{milliseconds:.digits$} ms")
}

/// Formats a rate, rounded to tens, hundreds or thousands.
fn format_rate(rate: f64) -> String {
    match rate {
        ..950.0 => format!("{:.0}0/s", rate / 10.0),
        ..9950.0 => {
            let hundreds = format!("{:.0}", rate / 100.0);
            let (thousands_digit, hundreds_digit) = hundreds.split_at(1);
            format!("{thousands_digit},{hundreds_digit}00/s")
        }
        _ => format!("{}/s", format_thousands(rate)),
    }
}

/// A row of the table of plain writes.
struct PlainWrites {
    name: &'static str,
    args: &'static [&'static str],
    /// True if another client takes locks meanwhile, so that the home keeps a speculative store.
    has_decisions: bool,
}

const PLAIN_WRITES: [PlainWrites; 3] = [
    PlainWrites {
        name: "`SET`",
        args: &["set", "k:__rand_int__", "value"],
        has_decisions: false,
    },
    PlainWrites {
        name: "`INCR`",
        args: &["incr", "n:__rand_int__"],
        has_decisions: false,
    },
    PlainWrites {
        name: "`INCR` beside locks",
        args: &["incr", "n:__rand_int__"],
        has_decisions: true,
    },
];

/// Measures the CPU time and the instructions of plain writes with an elected home, relative to a fixed home.
/// Prints them, and returns the missed targets.
pub(super) fn measure_plain_writes(options: &Options) -> Result<Vec<String>> {
    let rows: Vec<_> = PLAIN_WRITES
        .iter()
        .filter(|row| options.is_selected(row.name))
        .collect();
    if rows.is_empty() {
        bail!(NO_ROW);
    }

    let mut table = Table::new(
        "Plain writes at pipeline 16 with an elected home, as multiples of a fixed home.",
        &[
            "command",
            "CPU time of the home",
            "CPU time of all sites",
            "instructions of the home",
        ],
    );
    for row in rows {
        let rounds = row.cpu_ratios(options)?;
        let pairs: Vec<_> = rounds.iter().map(|round| [round.home, round.all]).collect();
        eprintln!(
            "  {}: CPU times of the home and of all sites {pairs:.3?}",
            row.name
        );
        let home = median(rounds.iter().map(|round| round.home));
        let all = median(rounds.iter().map(|round| round.all));

        let fixed = row.instructions(options, false)?;
        let elected = row.instructions(options, true)?;
        eprintln!(
            "  instructions per command: {fixed:.0} with a fixed home, {elected:.0} with an elected one"
        );

        // The CPU time of a row with locks includes the time for the locks, so the target does not apply.
        let is_met = home < MAX_CPU_RATIO || row.has_decisions;
        let mut cells =
            vec![table.checked_cell(&format!("CPU time of {}", row.name), home, is_met)];
        cells.extend([all, elected / fixed].map(|ratio| format!("{ratio:.2}")));
        table.add(row.name, &cells);
    }
    Ok(table.finish())
}

impl PlainWrites {
    /// Returns the CPU times of each round with an elected home, divided by those with a fixed home.
    ///
    /// Both clusters run at the same time, because the machine's speed varies by more than the difference between them.
    /// Each round starts new clusters.
    fn cpu_ratios(&self, options: &Options) -> Result<Vec<CpuTimes>> {
        let measure = |sites: &Sites, is_elected| {
            let before = sites.cpu_seconds()?;
            self.run(sites, options.scaled(1_000_000), Duration::from_millis(10))?;
            sites.wait_for_sync(is_elected)?;
            let after = sites.cpu_seconds()?;
            anyhow::Ok(CpuTimes {
                home: after.home - before.home,
                all: after.all - before.all,
            })
        };

        let round = |_| {
            let directory = options.clean_directory();
            let start = |is_elected| Sites::start(options, &directory, is_elected, 0, &[]);
            let clusters = [start(false)?, start(true)?];
            thread::scope(|scope| {
                let fixed = scope.spawn(|| measure(&clusters[0], false));
                let elected = measure(&clusters[1], true)?;
                let fixed = fixed
                    .join()
                    .map_err(|_| anyhow!("a measurement has panicked"))??;
                Ok(CpuTimes {
                    home: elected.home / fixed.home,
                    all: elected.all / fixed.all,
                })
            })
        };
        (0..options.rounds(9)).map(round).collect()
    }

    /// Returns the home's instructions per command, as counted by Valgrind. The count includes the server's startup.
    ///
    /// Valgrind slows the server down, so timer-driven work is overrepresented several times.
    fn instructions(&self, options: &Options, is_elected: bool) -> Result<f64> {
        let directory = options.clean_directory();
        let file = directory.join("instructions");
        let output = format!("--cachegrind-out-file={}", file.display());
        let valgrind = ["valgrind", "--tool=cachegrind", "--cache-sim=no", &output];
        let sites = Sites::start(options, &directory, is_elected, 0, &valgrind)?;

        let requests = options.scaled(500_000);
        // The server is about ten times slower under Valgrind, so the pause between locks is ten times longer.
        self.run(&sites, requests, Duration::from_millis(100))?;
        sites.wait_for_sync(is_elected)?;
        sites.servers[0].shut_down()?;

        let counts = fs::read_to_string(&file).unwrap_or_default();
        let total = counts
            .lines()
            .find_map(|line| line.strip_prefix("summary: ")?.parse::<f64>().ok());
        total
            .map(|total| total / f64::from(requests))
            .context("Valgrind has written no count")
    }

    /// Sends the writes to the home. If the row has locks, another client takes one after each `pause`.
    fn run(&self, sites: &Sites, requests: u32, pause: Duration) -> Result<()> {
        let port = sites.home().port;
        let is_over = AtomicBool::new(!self.has_decisions);

        thread::scope(|scope| {
            let locks = scope.spawn(|| {
                let mut client = Client::new(port)?;
                while !is_over.load(Ordering::Relaxed) {
                    client.call(&["SET", "lock", "v", "NX", "PX", "5"])?;
                    thread::sleep(pause);
                }
                Ok(())
            });

            let rate = sites.home().benchmark(Load::new(16, requests), self.args);
            is_over.store(true, Ordering::Relaxed);
            locks
                .join()
                .unwrap_or_else(|_| Err(anyhow!("the client of the locks has panicked")))?;
            rate.map(drop)
        })
    }
}

/// Formats a number rounded to thousands, such as `1,234,000`.
fn format_thousands(number: f64) -> String {
    let digits = format!("{:.0}", number / 1000.0);
    let (millions, rest) = digits.split_at(digits.len().saturating_sub(3));
    if millions.is_empty() {
        format!("{rest},000")
    } else {
        format!("{millions},{rest},000")
    }
}
