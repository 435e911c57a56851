//! The benchmark `scale`: filling, restarting and joining a server with one and ten million keys, compared with Valkey.
//!
//! The keys are an even mix of the [`SHAPES`]. Both servers sync their log every second, and run on the first core. The
//! joining server runs on the second.

use std::path::Path;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::client::Client;
use super::large::wait_until_idle;
use super::servers::{Server, start_quipu, start_valkey};
use super::shapes::{SHAPES, fill};
use super::{NO_ROW, Options, Table, median};

/// The smaller number of keys. The larger one is ten times that.
const KEYS: u32 = 1_000_000;

/// The target for the time with ten times the keys, as a multiple.
const MAX_GROWTH: f64 = 11.0;

/// The target for the longest wait of a client during a join, in milliseconds.
const MAX_STALL: f64 = 50.0;

const PHASES: [&str; 5] = [
    "filling, s",
    "restart after a kill, s",
    "restart from a new snapshot, s",
    "join, s",
    "longest wait of a client during the join, ms",
];

/// Starts a server with its data in a directory. It joins the given server, if there is one.
type Start = fn(&Options, &Path, Option<&Server>) -> Result<Server>;

/// Measures both servers at both sizes, and prints the results. Returns the missed targets.
pub(super) fn measure(options: &Options) -> Result<Vec<String>> {
    let mut servers = vec![("quipu serve", quipu as Start), ("Valkey", valkey)];
    servers.retain(|(name, _)| options.is_selected(name));
    ensure!(!servers.is_empty(), NO_ROW);

    // The speed of a shared machine varies, so servers and sizes take turns.
    let keys = options.scaled(KEYS);
    let mut results: Vec<_> = servers
        .iter()
        .map(|(name, _)| (*name, Vec::new(), Vec::new()))
        .collect();
    for round in 1..=options.rounds(3) {
        for ((_, start), (name, small, large)) in servers.iter().zip(&mut results) {
            eprintln!("scale, round {round}: {name}");
            small.push(run(options, *start, keys)?);
            large.push(run(options, *start, 10 * keys)?);
        }
    }

    let [few, many] = [1, 10].map(|factor| format!("{} keys", factor * options.scaled(KEYS)));
    let mut table = Table::new(
        "With mixed keys:",
        &["phase", "server", &few, &many, "multiple"],
    );
    for (at, phase) in PHASES.into_iter().enumerate() {
        let median_of = |rounds: &[[f64; 5]]| median(rounds.iter().map(|round| round[at]));
        let fastest = results
            .iter()
            .map(|(.., large)| median_of(large))
            .fold(f64::MAX, f64::min);
        for (name, small, large) in &results {
            let small = median_of(small);
            let large = median_of(large);
            let is_stall = at + 1 == PHASES.len();
            let [is_fast, grows_slowly] = match *name {
                "Valkey" => [true; 2],
                _ if is_stall => [large < MAX_STALL, true],
                _ => [
                    !phase.starts_with("restart") || large <= fastest,
                    large / small <= MAX_GROWTH,
                ],
            };

            let cells = [
                (*name).to_owned(),
                format!("{small:.2}"),
                table.checked_cell(phase, large, is_fast),
                table.checked_cell(&format!("growth of {phase}"), large / small, grows_slowly),
            ];
            table.add(phase, &cells);
        }
    }
    Ok(table.finish())
}

fn quipu(options: &Options, directory: &Path, source: Option<&Server>) -> Result<Server> {
    let program = options.program();
    match source.map(|source| format!("127.0.0.1:{}", source.port)) {
        None => start_quipu(&program, directory, "one", "0", &["--fsync", "everysec"]),
        Some(peer) => start_quipu(
            &program,
            directory,
            "other",
            "1",
            &["--fsync", "everysec", "--peer", &peer],
        ),
    }
}

fn valkey(options: &Options, directory: &Path, source: Option<&Server>) -> Result<Server> {
    match source.map(|source| format!("127.0.0.1 {}", source.port)) {
        None => start_valkey(
            options,
            directory,
            "one",
            "0",
            &["--repl-diskless-sync-delay", "0"],
        ),
        Some(primary) => start_valkey(options, directory, "other", "1", &["--replicaof", &primary]),
    }
}

/// Returns the results of the [`PHASES`] for one server with about this many keys.
fn run(options: &Options, start: Start, keys: u32) -> Result<[f64; 5]> {
    let directory = options.clean_directory();
    let mut server = start(options, &directory, None)?;
    let commands = SHAPES.map(|shape| shape.create).join("; ");
    let filling = seconds(|| fill(&server, &commands, keys / u32::try_from(SHAPES.len())?))?;
    let keys = server.number(&["DBSIZE"])?;

    let after_kill = restart(&mut server, keys)?;
    server.query(&["BGREWRITEAOF"])?;
    let from_snapshot = restart(&mut server, keys)?;

    let mut client = Client::new(server.port)?;
    thread::scope(|scope| {
        let joiner = scope.spawn(|| {
            let begin = Instant::now();
            let new = start(options, &directory, Some(&server))?;
            new.wait_until("has all keys", || {
                Ok(new.number(&["DBSIZE"]).is_ok_and(|size| size >= keys))
            })?;
            anyhow::Ok((begin.elapsed().as_secs_f64(), new))
        });

        let mut stall = 0.0_f64;
        while !joiner.is_finished() {
            stall = stall.max(seconds(|| client.call(&["INCR", "likes:0"]))?);
            sleep(Duration::from_millis(1));
        }
        let (join, _) = joiner.join().expect("the join does not panic")?;
        Ok([filling, after_kill, from_snapshot, join, 1000.0 * stall])
    })
}

/// Kills a server once it is idle. Returns the seconds until it has loaded all keys again.
fn restart(server: &mut Server, keys: f64) -> Result<f64> {
    wait_until_idle(server)?;
    server.kill();
    let time = seconds(|| server.restart())?;
    ensure!(
        server.number(&["DBSIZE"])? >= keys,
        "keys are missing after a restart"
    );
    wait_until_idle(server)?;
    Ok(time)
}

fn seconds<T>(work: impl FnOnce() -> Result<T>) -> Result<f64> {
    let begin = Instant::now();
    work()?;
    Ok(begin.elapsed().as_secs_f64())
}
