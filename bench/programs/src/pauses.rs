//! `cargo xtask bench pauses`: measures how long a slow operation of the server blocks other clients, in Quipu and in
//! Redis.
//!
//! The server is pinned to the first core. A probe client increments a key in a loop, and records its maximum latency.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{JoinHandle, sleep, spawn};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, anyhow};
use quipu_testkit::scratch_dir;

use crate::measurement::{Row, Target, machine, report};
use crate::server::{Client, Server, start_quipu, start_redis};

/// The number of rounds. Each round measures both servers.
const ROUNDS: usize = 3;

/// Number of keys, or of members of one key.
const SIZE: usize = 1_000_000;

/// The number of scores that two sites increment.
const SCORES: usize = 200_000;

/// The time for which the probe continues after the reply to the long command, because servers free memory later.
const COOLDOWN: Duration = Duration::from_secs(2);

/// The time from the first write until the keys expire. It must suffice to write all keys.
const TIME_TO_EXPIRY: Duration = Duration::from_secs(20);

/// The long command or event.
#[derive(Clone, Copy)]
enum Operation {
    /// A command on a set or hash with [`SIZE`] members, or on as many keys.
    Command(&'static [&'static str]),
    /// A command on a sorted set whose [`SCORES`] two sites have incremented. Redis has a replica instead.
    OnScores(&'static [&'static str]),
    /// All keys expire within a second.
    Expire,
    /// A snapshot is saved while another client writes.
    Save,
    /// Another server joins and receives the data set.
    Join,
}

const OPERATIONS: [(&str, Operation); 11] = [
    (
        "FLUSHALL of 1,000,000 keys",
        Operation::Command(&["FLUSHALL"]),
    ),
    (
        "DEL of a set with 1,000,000 members",
        Operation::Command(&["DEL", "set"]),
    ),
    ("UNLINK of the same", Operation::Command(&["UNLINK", "set"])),
    (
        "DEL of a hash with 1,000,000 fields",
        Operation::Command(&["DEL", "hash"]),
    ),
    (
        "UNLINK of the same hash",
        Operation::Command(&["UNLINK", "hash"]),
    ),
    (
        "DEL of a hash with 1,000,000 counters",
        Operation::Command(&["DEL", "counters"]),
    ),
    (
        "DEL of 200,000 scores from two sites",
        Operation::OnScores(&["DEL", "scores"]),
    ),
    (
        "expiry of the same scores",
        Operation::OnScores(&["PEXPIRE", "scores", "100"]),
    ),
    ("1,000,000 keys expire in one second", Operation::Expire),
    ("a snapshot is saved while a client writes", Operation::Save),
    ("a snapshot is sent to a new replica", Operation::Join),
];

/// Measures each operation and prints the table. `only` selects the operations whose name contains it.
///
/// Fails if, in the median round, a client waits longer with Quipu than with Redis and than with an idle server.
pub(crate) fn measure(root: &Path, only: Option<&str>) -> Result<String> {
    println!("{}\n", machine());

    let program = root.join("target/release/quipu");
    let mut rows = Vec::new();
    for (name, operation) in OPERATIONS
        .into_iter()
        .filter(|(name, _)| only.is_none_or(|part| name.contains(part)))
    {
        let mut waits = [const { Vec::new() }; 3];
        let mut ratios = Vec::new();
        for _ in 0..ROUNDS {
            let directory = scratch_dir("target/xtask/bench-pauses");
            let redis = start_redis(&directory, "redis", "no")?;

            // The latency of an idle server is the noise floor: on a busy machine, any process can be descheduled.
            let idle = Probe::start(redis.port)?;
            sleep(COOLDOWN);
            let idle = idle.stop()?;

            let redis = longest_wait(operation, &redis, || {
                start_redis(&directory, "replica", "no")
            })?;
            let quipu = start_quipu(&program, &directory, "one", "0", &["--fsync", "everysec"])?;
            let peer = format!("127.0.0.1:{}", quipu.port);
            let quipu = longest_wait(operation, &quipu, || {
                start_quipu(
                    &program,
                    &directory,
                    "other",
                    "1",
                    &["--fsync", "everysec", "--peer", &peer],
                )
            })?;

            for (waits, wait) in waits.iter_mut().zip([idle, redis, quipu]) {
                waits.push(wait);
            }
            ratios.push(quipu.max(idle) / redis.max(idle));
            println!(
                "{name}: {redis:.1} ms with Redis, {quipu:.1} ms with quipu serve, {idle:.1} ms without it"
            );
        }

        let [idle, redis, quipu] = &waits;
        rows.push(Row::new(
            format!("{name}: Redis"),
            redis,
            "ms",
            Target::None,
        ));
        rows.push(Row::new(
            "the same: quipu serve".into(),
            quipu,
            "ms",
            Target::None,
        ));
        rows.push(Row::new(
            "before it: Redis".into(),
            idle,
            "ms",
            Target::None,
        ));
        rows.push(Row::new(
            "ratio, but no wait counts as less than before".into(),
            &ratios,
            "× Redis",
            Target::AtMost(1.0),
        ));
    }

    report(&rows)
}

/// Fills a server, runs the operation, and returns the probe's maximum latency in milliseconds.
///
/// `start_replica` starts the second server of [`Operation::Join`] and [`Operation::OnScores`].
fn longest_wait(
    operation: Operation,
    server: &Server,
    start_replica: impl FnOnce() -> Result<Server>,
) -> Result<f64> {
    let mut client = Client::new(server.port)?;
    let name = |index: usize| format!("number:{index}");
    let value = "v".repeat(100);

    match operation {
        Operation::Command(args) => {
            match args.get(1) {
                Some(&"set") => {
                    client.send((0..SIZE).map(|at| vec!["SADD".into(), "set".into(), name(at)]))
                }
                Some(&"counters") => client.send(
                    (0..SIZE)
                        .map(|at| vec!["HINCRBY".into(), "counters".into(), name(at), "1".into()]),
                ),
                Some(_) => client.send(
                    (0..SIZE).map(|at| vec!["HSET".into(), "hash".into(), name(at), "v".into()]),
                ),
                None => client.send((0..SIZE).map(|at| vec!["SET".into(), name(at), "v".into()])),
            }?;

            longest_wait_beside(args, server)
        }
        Operation::OnScores(args) => {
            let other = start_replica()?;
            increment_at_both(server, &other)?;
            longest_wait_beside(args, server)
        }
        Operation::Expire => {
            let due = SystemTime::now() + TIME_TO_EXPIRY;
            let millis = due
                .duration_since(UNIX_EPOCH)
                .context("the clock is wrong")?
                .as_millis();
            let expiry = |key: usize| (millis + (key % 1000) as u128).to_string();
            client.send((0..SIZE).map(|key| {
                vec![
                    "SET".into(),
                    name(key),
                    "v".into(),
                    "PXAT".into(),
                    expiry(key),
                ]
            }))?;

            let until_expiry = due
                .duration_since(SystemTime::now())
                .context("filling took too long")?;
            sleep(until_expiry);
            let probe = Probe::start(server.port)?;
            sleep(3 * COOLDOWN);
            probe.stop()
        }
        Operation::Save => {
            let half = |first: usize| {
                (first..first + SIZE / 2).map(|at| vec!["SET".into(), name(at), value.clone()])
            };
            client.send(half(0))?;

            let probe = Probe::start(server.port)?;
            // `quipu serve` also writes its own snapshot meanwhile, because its log has grown.
            server.query(&["BGSAVE"])?;
            client.send(half(SIZE / 2))?;
            sleep(COOLDOWN);
            probe.stop()
        }
        Operation::Join => {
            client.send((0..SIZE).map(|at| vec!["SET".into(), name(at), value.clone()]))?;
            sleep(COOLDOWN);

            let probe = Probe::start(server.port)?;
            let other = start_replica()?;
            // Only Redis needs this command, so a site may refuse it.
            let _ = other.query(&["REPLICAOF", "127.0.0.1", &server.port.to_string()]);
            other.wait_until("receives the content", || {
                Ok(other
                    .number(&["DBSIZE"])
                    .is_ok_and(|keys| keys >= SIZE as f64))
            })?;
            probe.stop()
        }
    }
}

/// Runs a command, and returns the probe's maximum latency in milliseconds.
fn longest_wait_beside(args: &[&str], server: &Server) -> Result<f64> {
    let mut client = Client::new(server.port)?;
    let probe = Probe::start(server.port)?;
    client.send([args.iter().map(|arg| (*arg).to_owned()).collect()])?;
    sleep(COOLDOWN);
    probe.stop()
}

/// Increments each score once at both sites, and waits until they agree. With Redis, the primary gets all increments.
fn increment_at_both(server: &Server, other: &Server) -> Result<()> {
    let is_redis = !server.query(&["INFO", "server"])?.contains("quipu_version");
    if is_redis {
        other.query(&["REPLICAOF", "127.0.0.1", &server.port.to_string()])?;
    }
    server.wait_for_replicas(1)?;

    for writer in [server, if is_redis { server } else { other }] {
        let increment = |at| {
            vec![
                "ZINCRBY".into(),
                "scores".into(),
                "1".into(),
                format!("number:{at}"),
            ]
        };
        Client::new(writer.port)?.send((0..SCORES).map(increment))?;
    }
    for reader in [server, other] {
        reader.wait_until("has all increments", || {
            Ok(reader.number(&["ZCOUNT", "scores", "2", "2"])? >= SCORES as f64)
        })?;
    }

    sleep(COOLDOWN);
    Ok(())
}

/// A client that increments a key in a loop, and records its maximum latency.
struct Probe {
    thread: JoinHandle<Result<Duration>>,
    stop: Arc<AtomicBool>,
}

impl Probe {
    fn start(port: u16) -> Result<Self> {
        let mut client = Client::new(port)?;
        let stop = Arc::new(AtomicBool::new(false));
        let is_stopped = Arc::clone(&stop);

        let thread = spawn(move || {
            let mut longest = Duration::ZERO;
            while !is_stopped.load(Ordering::Relaxed) {
                let sent = Instant::now();
                client.send([vec!["INCR".into(), "waiting".into()]])?;
                longest = longest.max(sent.elapsed());
            }
            Ok(longest)
        });
        Ok(Self { thread, stop })
    }

    /// Stops the client. Returns the longest time between a command and its reply, in milliseconds.
    fn stop(self) -> Result<f64> {
        self.stop.store(true, Ordering::Relaxed);
        let longest = self
            .thread
            .join()
            .map_err(|_| anyhow!("the client panicked"))??;
        Ok(longest.as_secs_f64() * 1000.0)
    }
}
