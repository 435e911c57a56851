//! `cargo xtask bench pauses`: measures how long one client waits while a server does something long for another, beside
//! Redis in the same run.
//!
//! The server runs on the first processor. The client that waits increments a key again and again on the second one.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{JoinHandle, sleep, spawn};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crate::bench::server::{Client, Server, emptied, start_quipu, start_redis};
use crate::bench::{Row, Target, machine, table};
use crate::tools::ensure_programs;

/// Rounds, each with both servers.
const ROUNDS: usize = 3;

/// Number of keys, or of members of one key.
const MANY: usize = 1_000_000;

/// The time for which the client goes on after the reply to the long command, because servers free memory later.
const AFTER: Duration = Duration::from_secs(2);

/// The time after which the keys expire. Filling takes less.
const FILL: Duration = Duration::from_secs(20);

/// The long command or event.
#[derive(Clone, Copy)]
enum Work {
    /// A command on a set or hash with [`MANY`] members, or on as many keys.
    Command(&'static [&'static str]),
    /// All keys expire within a second.
    Expire,
    /// A copy of the content is saved while another client writes.
    Save,
    /// Another server joins and receives the content.
    Join,
}

const WORKS: [(&str, Work); 9] = [
    ("FLUSHALL of 1,000,000 keys", Work::Command(&["FLUSHALL"])),
    (
        "DEL of a set with 1,000,000 members",
        Work::Command(&["DEL", "set"]),
    ),
    ("UNLINK of the same", Work::Command(&["UNLINK", "set"])),
    (
        "DEL of a hash with 1,000,000 fields",
        Work::Command(&["DEL", "hash"]),
    ),
    (
        "UNLINK of the same hash",
        Work::Command(&["UNLINK", "hash"]),
    ),
    (
        "DEL of a hash with 1,000,000 counters",
        Work::Command(&["DEL", "counters"]),
    ),
    ("1,000,000 keys expire in one second", Work::Expire),
    ("the content is saved while it is written", Work::Save),
    ("the content is sent to a server that joins", Work::Join),
];

/// Measures everything and prints the table. `only` selects rows by a part of their name.
pub(crate) fn measure(root: &Path, only: Option<&str>) -> Result<String, String> {
    ensure_programs(&[("redis-server", "redis-server"), ("taskset", "util-linux")])?;
    println!("{}\n", machine());
    let program = root.join("target/release/quipu");
    let mut rows = Vec::new();
    for (what, work) in WORKS
        .into_iter()
        .filter(|(what, _)| only.is_none_or(|part| what.contains(part)))
    {
        let (mut waits, mut ratios) = ([const { Vec::new() }; 3], Vec::new());
        for _ in 0..ROUNDS {
            let folder = emptied(root, "bench-pauses")?;
            let redis = start_redis(&folder, "redis", "no")?;
            // On a busy machine, any program can wait for its turn.
            let idle = Waiting::begin(redis.port)?;
            sleep(AFTER);
            let idle = idle.end()?;
            let redis = longest_wait(work, &redis, || start_redis(&folder, "replica", "no"))?;
            let quipu = start_quipu(&program, &folder, "one", "0", &[])?;
            let peer = format!("127.0.0.1:{}", quipu.port);
            let quipu = longest_wait(work, &quipu, || {
                start_quipu(&program, &folder, "other", "1", &["--peer", &peer])
            })?;
            for (waits, wait) in waits.iter_mut().zip([idle, redis, quipu]) {
                waits.push(wait);
            }
            ratios.push(quipu.max(idle) / redis.max(idle));
            println!(
                "{what}: {redis:.1} ms with Redis, {quipu:.1} ms with quipu serve, {idle:.1} ms without it"
            );
        }
        let [idle, redis, quipu] = &waits;
        rows.push(Row::new(
            format!("{what}: Redis"),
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
    print!("{}", table(&rows));
    let missed = rows.iter().filter(|row| !row.is_met()).count();
    if missed == 0 {
        Ok("no client waits longer than with Redis".into())
    } else {
        Err(format!("{missed} targets missed"))
    }
}

/// Fills a server, and returns the longest wait of another client during the work, in milliseconds. `join` starts a second
/// server.
fn longest_wait(
    work: Work,
    server: &Server,
    join: impl FnOnce() -> Result<Server, String>,
) -> Result<f64, String> {
    let mut client = Client::new(server.port)?;
    let number = |number: usize| format!("number:{number}");
    let value = "v".repeat(100);
    match work {
        Work::Command(words) => {
            match words.get(1) {
                Some(&"set") => {
                    client.send((0..MANY).map(|at| vec!["SADD".into(), "set".into(), number(at)]))
                }
                Some(&"counters") => {
                    client.send((0..MANY).map(|at| {
                        vec!["HINCRBY".into(), "counters".into(), number(at), "1".into()]
                    }))
                }
                Some(_) => client.send(
                    (0..MANY).map(|at| vec!["HSET".into(), "hash".into(), number(at), "v".into()]),
                ),
                None => client.send((0..MANY).map(|at| vec!["SET".into(), number(at), "v".into()])),
            }?;
            let waiting = Waiting::begin(server.port)?;
            client.send([words.iter().map(|word| (*word).to_owned()).collect()])?;
            sleep(AFTER);
            waiting.end()
        }
        Work::Expire => {
            let due = SystemTime::now() + FILL;
            let millis = due
                .duration_since(UNIX_EPOCH)
                .map_err(|_| "the clock is wrong")?
                .as_millis();
            let at = |key: usize| (millis + (key % 1000) as u128).to_string();
            client.send((0..MANY).map(|key| {
                vec![
                    "SET".into(),
                    number(key),
                    "v".into(),
                    "PXAT".into(),
                    at(key),
                ]
            }))?;
            let left = due
                .duration_since(SystemTime::now())
                .map_err(|_| "filling took too long")?;
            sleep(left);
            let waiting = Waiting::begin(server.port)?;
            sleep(3 * AFTER);
            waiting.end()
        }
        Work::Save => {
            let half = |begin: usize| {
                (begin..begin + MANY / 2).map(|at| vec!["SET".into(), number(at), value.clone()])
            };
            client.send(half(0))?;
            let waiting = Waiting::begin(server.port)?;
            // `quipu serve` does this by itself, because its log has grown.
            server.ask(&["BGSAVE"])?;
            client.send(half(MANY / 2))?;
            sleep(AFTER);
            waiting.end()
        }
        Work::Join => {
            client.send((0..MANY).map(|at| vec!["SET".into(), number(at), value.clone()]))?;
            sleep(AFTER);
            let waiting = Waiting::begin(server.port)?;
            let other = join()?;
            other.ask(&["REPLICAOF", "127.0.0.1", &server.port.to_string()])?;
            other.wait_until("receives the content", || {
                Ok(other
                    .number(&["DBSIZE"])
                    .is_ok_and(|keys| keys >= MANY as f64))
            })?;
            waiting.end()
        }
    }
}

/// A client that increments a key until it is told to end.
struct Waiting {
    thread: JoinHandle<Result<Duration, String>>,
    stops: Arc<AtomicBool>,
}

impl Waiting {
    fn begin(port: u16) -> Result<Self, String> {
        let mut client = Client::new(port)?;
        let stops = Arc::new(AtomicBool::new(false));
        let is_over = Arc::clone(&stops);
        let thread = spawn(move || {
            let mut longest = Duration::ZERO;
            while !is_over.load(Ordering::Relaxed) {
                let begin = Instant::now();
                client.send([vec!["INCR".into(), "waiting".into()]])?;
                longest = longest.max(begin.elapsed());
            }
            Ok(longest)
        });
        Ok(Self { thread, stops })
    }

    /// Returns the longest time between a command and its reply, in milliseconds.
    fn end(self) -> Result<f64, String> {
        self.stops.store(true, Ordering::Relaxed);
        let longest = self.thread.join().map_err(|_| "the client panicked")??;
        Ok(longest.as_secs_f64() * 1000.0)
    }
}
