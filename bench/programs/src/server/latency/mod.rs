//! The benchmark `latency`: percentiles of the latency at a fixed request rate, beside Valkey.
//!
//! Each server holds a million keys, syncs its log every second, and has no replica. It runs on the first core, together
//! with its background threads and child processes. The load generator has the second core to itself.
//!
//! A round measures the steady state, one `BGSAVE` and one `BGREWRITEAOF` under the same load. A log rewrite that a
//! server starts by itself counts as steady state.

mod open_loop;

use std::ops::Range;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::client::Client;
use super::large::wait_until_idle;
use super::servers::{Server, start_quipu, start_valkey};
use super::{NO_ROW, Options, Table, median};
use open_loop::{Generator, Request, Sample, Schedule};

/// The default number of requests per second.
const RATE: usize = 20_000;

const KEYS: u32 = 1_000_000;
const VALUE_BYTES: usize = 100;
const CONNECTIONS: usize = 50;

/// The core of the load generator.
const CLIENT_CORE: &str = "1";

/// The time before the first measurement of a round, in which the server accepts the connections.
const WARM_UP: Duration = Duration::from_millis(500);

/// The duration of the steady state in each round.
const STEADY_MILLIS: u32 = 10_000;

const PHASES: [&str; 3] = ["steady state", "during `BGSAVE`", "during `BGREWRITEAOF`"];

/// The reported percentiles, in thousandths. The last one is the maximum.
const PERMILLES: [usize; 4] = [500, 990, 999, 1000];

/// The results of one phase in one round.
struct Stats {
    requests: usize,
    duration: Duration,
    /// The latency at each of the [`PERMILLES`].
    latencies: [Duration; 4],
}

impl Stats {
    /// Summarizes the requests that were due in `window`, however late their replies came. Returns `None` if there are
    /// none.
    fn of(samples: &[Sample], window: &Range<Duration>) -> Option<Self> {
        let mut sorted: Vec<Duration> = samples
            .iter()
            .filter(|sample| window.contains(&sample.due))
            .map(|sample| sample.latency)
            .collect();
        if sorted.is_empty() {
            return None;
        }

        sorted.sort_unstable();
        Some(Self {
            requests: sorted.len(),
            duration: window.end.saturating_sub(window.start),
            latencies: PERMILLES.map(|permille| percentile(&sorted, permille)),
        })
    }
}

/// Returns the smallest value that at least `permille` thousandths of the values do not exceed (the nearest-rank method).
fn percentile(sorted: &[Duration], permille: usize) -> Duration {
    let rank = (sorted.len() * permille).div_ceil(1000);
    sorted[rank - 1]
}

pub(super) fn measure(options: &Options) -> Result<Vec<String>> {
    let is_selected = |phase: &str| options.is_selected(&phase.replace('`', ""));
    ensure!(PHASES.into_iter().any(is_selected), NO_ROW);

    let directory = options.clean_directory();
    let servers = [
        start_quipu(
            &options.program(),
            &directory,
            "one",
            "0",
            &["--fsync", "everysec"],
        )?,
        start_valkey(options, &directory, "valkey", "0", &[])?,
    ];
    let keys = options.scaled(KEYS);
    for server in &servers {
        eprintln!("latency: writing {keys} keys");
        let commands = (0..keys).map(|key| vec!["SET".into(), key_name(key.into()), value()]);
        Client::new(server.port)?.send(commands)?;
    }

    let rate = options.rate.unwrap_or(RATE);
    let steady = Duration::from_millis(options.scaled(STEADY_MILLIS).into());
    let mut results = [Vec::new(), Vec::new()];
    for round in 1..=options.rounds(5) {
        eprintln!("latency: round {round}");
        for (server, results) in servers.iter().zip(&mut results) {
            // Both share a core, so neither may still be busy with previous work.
            servers.iter().try_for_each(wait_until_idle)?;
            results.push(run_round(server, Schedule::new(rate), keys, steady)?);
        }
    }

    let mut table = Table::new(
        &format!(
            "Latency in milliseconds at {rate} requests a second, half `GET` and half `SET`, on {keys} keys of \
             {VALUE_BYTES} bytes. Each server has one core, and syncs its log each second."
        ),
        &[
            "phase", "server", "p50", "p99", "p99.9", "maximum", "duration", "requests",
        ],
    );
    for (index, phase) in PHASES.into_iter().enumerate() {
        if !is_selected(phase) {
            continue;
        }
        for (server, rounds) in ["quipu serve", "Valkey"].into_iter().zip(&results) {
            let rounds: Vec<&Stats> = rounds.iter().map(|phases| &phases[index]).collect();
            table.add(phase, &cells(server, &rounds));
        }
    }
    Ok(table.finish())
}

/// Formats the median of each column over the rounds.
fn cells(server: &str, rounds: &[&Stats]) -> Vec<String> {
    let mut cells = vec![server.to_owned()];
    for column in 0..PERMILLES.len() {
        let seconds = median(
            rounds
                .iter()
                .map(|stats| stats.latencies[column].as_secs_f64()),
        );
        cells.push(format!("{:.2}", seconds * 1000.0));
    }

    let seconds = median(rounds.iter().map(|stats| stats.duration.as_secs_f64()));
    let requests = median(rounds.iter().map(|stats| stats.requests as f64));
    cells.extend([format!("{seconds:.1} s"), format!("{requests:.0}")]);
    cells
}

/// Measures each of the [`PHASES`] once, without interrupting the load between them.
fn run_round(
    server: &Server,
    schedule: Schedule,
    keys: u32,
    steady: Duration,
) -> Result<[Stats; 3]> {
    // `Server::info` would start a process for each poll, which disturbs the measurement.
    let mut control = Client::new(server.port)?;
    let generator = Generator::start(
        server.port,
        CONNECTIONS,
        Some(CLIENT_CORE),
        schedule,
        move |index| request(index, keys),
    )?;

    sleep(WARM_UP);
    let steady_start = generator.elapsed();
    sleep(steady);
    let steady_window = steady_start..generator.elapsed();

    let [save_window, rewrite_window] = ["BGSAVE", "BGREWRITEAOF"]
        .map(|command| run_in_background(command, server, &mut control, &generator));
    // If the server has failed, the generator's error says more.
    let samples = generator.stop()?;
    let stats = |window| {
        Stats::of(&samples, &window).context("no request was due in a phase; raise --rate")
    };
    Ok([
        stats(steady_window)?,
        stats(save_window?)?,
        stats(rewrite_window?)?,
    ])
}

/// Sends `BGSAVE` or `BGREWRITEAOF`, and returns the time from the command to the end of its work on the generator's
/// clock.
fn run_in_background(
    command: &str,
    server: &Server,
    control: &mut Client,
    generator: &Generator,
) -> Result<Range<Duration>> {
    // Valkey runs one at a time, and may have begun a rewrite by itself.
    server.wait_until("finishes rewriting its log", || is_idle(control))?;

    let start = generator.elapsed();
    control.call(&[command])?;
    server.wait_until("finishes its snapshot", || is_idle(control))?;
    let end = generator.elapsed();

    let status = persistence(control, "rdb_last_bgsave_status")?;
    ensure!(status == "ok", "BGSAVE has failed");
    Ok(start..end)
}

/// Returns true if no snapshot or log rewrite is scheduled or running.
fn is_idle(client: &mut Client) -> Result<bool> {
    // In this order, a rewrite that begins between two requests is still seen.
    for field in [
        "aof_rewrite_scheduled",
        "aof_rewrite_in_progress",
        "rdb_bgsave_in_progress",
    ] {
        if persistence(client, field)? != "0" {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns a field of `INFO persistence`.
fn persistence(client: &mut Client, field: &str) -> Result<String> {
    let info = client.call(&["INFO", "persistence"])?.concat();
    let info = String::from_utf8_lossy(&info);
    let value = info
        .lines()
        .find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    Ok(value
        .with_context(|| format!("INFO has no field {field}"))?
        .to_owned())
}

/// Returns the request with this index: alternately `GET` and `SET`, of keys that are scattered over the data set.
fn request(index: u64, keys: u32) -> Request {
    let hash = index.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
    let key = key_name(hash % u64::from(keys));
    let value = value();

    if index.is_multiple_of(2) {
        Request::new(&["GET", &key], format!("${VALUE_BYTES}\r\n{value}\r\n"))
    } else {
        Request::new(&["SET", &key, &value], "+OK\r\n".to_owned())
    }
}

fn key_name(key: u64) -> String {
    format!("key:{key:07}")
}

fn value() -> String {
    "v".repeat(VALUE_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn millis(values: impl IntoIterator<Item = u64>) -> Vec<Duration> {
        values.into_iter().map(Duration::from_millis).collect()
    }

    #[test]
    fn percentiles_use_the_nearest_rank() {
        let of = |count| {
            let sorted = millis(1..=count);
            PERMILLES.map(|permille| percentile(&sorted, permille).as_millis())
        };
        assert_eq!(of(1000), [500, 990, 999, 1000]);
        assert_eq!(of(1001), [501, 991, 1000, 1001]);
        assert_eq!(of(10), [5, 10, 10, 10]);
        assert_eq!(of(1), [1; 4]);
    }

    #[test]
    fn a_request_belongs_to_the_phase_in_which_it_was_due() {
        let samples = [(9, 900), (10, 500), (19, 1), (20, 700)].map(|(due, latency)| Sample {
            due: Duration::from_millis(due),
            latency: Duration::from_millis(latency),
        });
        let window = |start, end| Duration::from_millis(start)..Duration::from_millis(end);

        let stats = Stats::of(&samples, &window(10, 20)).unwrap();
        assert_eq!(stats.requests, 2);
        assert_eq!(stats.latencies.to_vec(), millis([1, 500, 500, 500]));
        assert!(Stats::of(&samples, &window(11, 19)).is_none());
    }
}
