//! The benchmark `counting`: the memory of the types that count, and the CPU time of the commands on sketches and bitmaps.
//!
//! Quipu has three sites, which all write. One Valkey gets the writes of all three.

use std::ops::Range;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Result, ensure};
use fastrand::Rng;

use super::client::{Client, Reply, words};
use super::servers::{Server, start_quipu_trio, start_valkey, start_valkey_trio};
use super::{NO_ROW, Options, Table, median};

const WRITERS: u32 = 3;

/// The time in which servers finish their background work.
const SETTLING: Duration = Duration::from_secs(4);

/// One writer's turn at one key.
#[derive(Clone, Copy)]
struct Turn {
    key: u32,
    /// The number of earlier turns at this key.
    number: u32,
    is_quipu: bool,
    /// The start of the measurement, in minutes since 1970.
    minute: u64,
}

/// A row of the table of memory.
struct Shape {
    name: &'static str,
    keys: u32,
    rolling_restarts: u32,
    /// The target, in bytes.
    max: f64,
    commands: fn(Turn) -> Vec<String>,
}

const SHAPES: [Shape; 6] = [
    Shape {
        name: "leaderboard member",
        keys: 100_000,
        rolling_restarts: 0,
        max: 110.0,
        commands: |turn| vec![format!("ZINCRBY top 1 v{}", turn.key)],
    },
    Shape {
        name: "fractional counter",
        keys: 100_000,
        rolling_restarts: 0,
        max: 120.0,
        commands: |turn| vec![format!("INCRBYFLOAT used:{} 0.125", turn.key)],
    },
    Shape {
        name: "counter with one ID",
        keys: 100_000,
        rolling_restarts: 0,
        max: 150.0,
        commands: count_once,
    },
    Shape {
        name: "HyperLogLog of 30",
        keys: 50_000,
        rolling_restarts: 0,
        max: 340.0,
        commands: |turn| vec![add_viewers(turn, 10)],
    },
    Shape {
        name: "dense HyperLogLog, after six rolling restarts",
        keys: 200,
        rolling_restarts: 6,
        max: 16_000.0,
        commands: |turn| vec![add_viewers(turn, 3000)],
    },
    Shape {
        name: "window of 60 buckets",
        keys: 5000,
        rolling_restarts: 0,
        max: 600.0,
        commands: fill_window,
    },
];

/// The number of dense sketches, and the elements that each writer adds to one.
const SKETCHES: u32 = 30;
const ELEMENTS: u32 = 20_000;

/// The size of a bitmap: ten million bits.
const BITMAP_BYTES: usize = 1_250_000;

/// The name and the command of each row of the table of CPU times. `SKETCHES` stands for all their keys.
const COMMANDS: [(&str, &str); 5] = [
    ("`PFCOUNT` of 30 dense keys", "PFCOUNT SKETCHES"),
    (
        "`PFMERGE` of 30 dense keys into a new one",
        "PFMERGE union SKETCHES; PFCOUNT union; DEL union",
    ),
    ("`BITCOUNT` of ten million bits", "BITCOUNT monday"),
    ("`BITPOS` of the last of them", "BITPOS last 1"),
    (
        "`BITOP AND` of two such keys",
        "BITOP AND both monday tuesday",
    ),
];

/// The time for which a command is repeated in each round, in milliseconds.
const ROUND_MS: u32 = 1000;

/// The target for the CPU time of a command, as a multiple of Valkey's. It allows for the noise of a measurement.
const MAX_MULTIPLE: f64 = 1.2;

/// Measures the selected rows, and prints the tables. Returns the missed targets.
pub(super) fn measure(options: &Options) -> Result<Vec<String>> {
    let shapes: Vec<_> = SHAPES
        .iter()
        .filter(|shape| options.is_selected(shape.name))
        .collect();
    let commands: Vec<_> = COMMANDS
        .into_iter()
        .filter(|(name, _)| options.is_selected(name))
        .collect();
    ensure!(!shapes.is_empty() || !commands.is_empty(), NO_ROW);

    let mut missed = Vec::new();
    if !shapes.is_empty() {
        missed.extend(measure_memory(options, &shapes)?);
    }
    if !commands.is_empty() {
        missed.extend(measure_commands(options, &commands)?);
    }
    Ok(missed)
}

fn measure_memory(options: &Options, shapes: &[&Shape]) -> Result<Vec<String>> {
    let mut table = Table::new(
        "Allocated bytes with three writing sites:",
        &["type", "Valkey", "Quipu", "target"],
    );
    for shape in shapes {
        let keys = options.scaled(shape.keys);
        let valkey = valkey_size(options, shape, keys)? / f64::from(keys);
        let quipu = quipu_size(options, shape, keys)? / f64::from(keys);

        let quipu = table.checked_cell(shape.name, quipu, quipu <= shape.max);
        table.add(
            shape.name,
            &[format!("{valkey:.2}"), quipu, shape.max.to_string()],
        );
    }
    Ok(table.finish())
}

fn valkey_size(options: &Options, shape: &Shape, keys: u32) -> Result<f64> {
    let directory = options.clean_directory();
    let server = start_valkey(options, &directory, "valkey", "0", &["--appendonly", "no"])?;

    // Valkey's `used_memory_dataset` leaves out the table of keys.
    let before = server.info("used_memory")?;
    let turns = 0..WRITERS * (1 + shape.rolling_restarts);
    write(std::slice::from_ref(&server), keys, turns, shape.commands)?;
    sleep(SETTLING);
    Ok(server.info("used_memory")? - before)
}

fn quipu_size(options: &Options, shape: &Shape, keys: u32) -> Result<f64> {
    let mut sites = start_quipu_trio(options, &options.clean_directory())?;
    let before = sites[0].info("used_memory_dataset")?;

    write(&sites, keys, 0..WRITERS, shape.commands)?;
    for round in 1..=shape.rolling_restarts {
        for site in &mut sites {
            site.restart()?;
            site.wait_for_replicas(2)?;
        }
        write(
            &sites,
            keys,
            round * WRITERS..(round + 1) * WRITERS,
            shape.commands,
        )?;
    }
    sleep(SETTLING);
    Ok(sites[0].info("used_memory_dataset")? - before)
}

/// Lets the writers take turns at all keys. They are Quipu's three sites, or one Valkey.
fn write(
    writers: &[Server],
    keys: u32,
    turns: Range<u32>,
    commands: fn(Turn) -> Vec<String>,
) -> Result<()> {
    let is_quipu = writers.len() > 1;
    let minute = SystemTime::UNIX_EPOCH.elapsed()?.as_secs() / 60;
    for (number, writer) in turns.zip(writers.iter().cycle()) {
        let lines = (0..keys).flat_map(|key| {
            commands(Turn {
                key,
                number,
                is_quipu,
                minute,
            })
        });
        Client::new(writer.port)?.send(lines.map(|line| words(&line)))?;
        if is_quipu {
            writer.wait_for_replicas(2)?;
        }
    }
    Ok(())
}

/// Gives each counter one increment with an ID, at one of the writers.
fn count_once(
    Turn {
        key,
        number,
        is_quipu,
        ..
    }: Turn,
) -> Vec<String> {
    if key % WRITERS != number {
        Vec::new()
    } else if is_quipu {
        vec![format!("QUIPU.INCRBY views:{key} 1 ID {key:032x}")]
    } else {
        vec![
            format!("SET id:{key:032x} 1 NX EX 86400"),
            format!("INCR views:{key}"),
        ]
    }
}

fn add_viewers(Turn { key, number, .. }: Turn, count: u32) -> String {
    let viewers: Vec<_> = (0..count)
        .map(|viewer| format!("{key}-{number}-{viewer}"))
        .collect();
    format!("PFADD viewers:{key} {}", viewers.join(" "))
}

/// Adds random amounts of up to 1,000 to three quarters of the last hour's minutes. Both servers get the same ones.
fn fill_window(
    Turn {
        key,
        number,
        is_quipu,
        minute,
    }: Turn,
) -> Vec<String> {
    let mut rng = Rng::with_seed(u64::from(key * WRITERS + number));
    let events = (minute - 59..=minute)
        .map(|minute| (minute, rng.u8(..4) > 0, rng.u32(1..=1000)))
        .filter_map(|(minute, has_events, amount)| has_events.then_some((minute, amount)));

    if is_quipu {
        let add = |(minute, amount): (u64, u32)| {
            let time = minute * 60_000;
            format!("QUIPU.WINDOW ADD recent:{key} {amount} AT {time}")
        };
        return events.map(add).collect();
    }
    events
        .map(|(minute, amount)| format!("HINCRBY recent:{key} {minute} {amount}"))
        .chain([format!("EXPIRE recent:{key} 3660")])
        .collect()
}

/// Measures commands at one of three servers. Valkey has two replicas and a log here, because two of the commands write.
fn measure_commands(options: &Options, commands: &[(&str, &str)]) -> Result<Vec<String>> {
    let directory = options.clean_directory();
    let valkey = start_valkey_trio(options, &directory)?;
    let sites = start_quipu_trio(options, &directory)?;
    for writers in [&valkey[..1], &sites[..]] {
        write_bitmaps(&writers[0])?;
        write(writers, SKETCHES, 0..WRITERS, |turn| {
            vec![add_viewers(turn, ELEMENTS)]
        })?;
    }
    sleep(SETTLING);

    let keys: Vec<_> = (0..SKETCHES).map(|key| format!("viewers:{key}")).collect();
    let duration = Duration::from_millis(options.scaled(ROUND_MS).into());
    let mut table = Table::new(
        "CPU time of the server that runs a command, in µs:",
        &["command", "Valkey", "Quipu", "multiple"],
    );
    for (name, lines) in commands {
        let lines = lines.replace("SKETCHES", &keys.join(" "));
        let mut rounds = Vec::new();
        for _ in 0..options.rounds(3) {
            let (theirs, expected) = time(&valkey[0], &lines, duration)?;
            let (ours, replies) = time(&sites[0], &lines, duration)?;
            ensure!(
                replies == expected,
                "{name}: Quipu and Valkey reply differently"
            );
            rounds.push([theirs, ours, ours / theirs]);
        }

        let [theirs, ours, multiple] =
            [0, 1, 2].map(|at| median(rounds.iter().map(|round| round[at])));
        let multiple = table.checked_cell(name, multiple, multiple <= MAX_MULTIPLE);
        table.add(
            name,
            &[format!("{theirs:.0}"), format!("{ours:.0}"), multiple],
        );
    }
    Ok(table.finish())
}

fn write_bitmaps(server: &Server) -> Result<()> {
    let mut client = Client::new(server.port)?;
    let mut rng = Rng::with_seed(1);
    let mut bytes = vec![0; BITMAP_BYTES];
    for key in ["last", "monday", "tuesday"] {
        client.call(&[&b"SET"[..], key.as_bytes(), &bytes])?;
        client.call(&["SETBIT", key, &(8 * BITMAP_BYTES - 1).to_string(), "1"])?;
        rng.fill(&mut bytes);
    }
    Ok(())
}

/// Repeats commands that are separated by semicolons. Returns the CPU time of one repetition in µs, and its replies.
fn time(server: &Server, lines: &str, duration: Duration) -> Result<(f64, Vec<Reply>)> {
    let mut client = Client::new(server.port)?;
    let mut replies = Vec::new();
    let (before, began) = (server.cpu_seconds()?, Instant::now());

    let mut repetitions = 0_u32;
    while began.elapsed() < duration {
        replies.clear();
        client.pipeline(lines.split("; ").map(words), |reply| replies.push(reply))?;
        repetitions += 1;
    }
    server.wait_for_replicas(2)?;
    Ok((
        1e6 * (server.cpu_seconds()? - before) / f64::from(repetitions),
        replies,
    ))
}
