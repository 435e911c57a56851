//! The benchmark `decisions`: the cost of an elected home, compared with a fixed one.
//!
//! Each cluster has three sites. The first site is the home, and runs on the first core. The other sites share the
//! second core with `redis-benchmark`.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail};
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
    /// Starts the sites, and waits until the first one is the home.
    fn start(
        options: &Options,
        directory: &Path,
        is_elected: bool,
        round_trip_ms: u64,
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

            let mut args = vec![&*program, "serve", "--site", name, "--data", &data];
            if !is_first {
                args.extend(["--peer", &home_address]);
            } else if !is_elected {
                args.extend(["--failover", "no"]);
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
}

/// Measures the latency and the throughput of `SET NX PX`, and prints them. They have no targets to miss.
pub(super) fn measure(options: &Options) -> Result<Vec<String>> {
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
            let rounds = (0..options.rounds())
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
