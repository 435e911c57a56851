//! The benchmark `redis`: `INCR` compared with Redis without persistence, the memory of small keys, and replication
//! traffic.

use std::thread;
use std::time::Duration;

use anyhow::Result;

use super::Options;
use super::servers::{Load, Server, start_quipu_pair, start_redis};
use crate::measurement::{Row, Target, table};

/// The pipeline depths, with the number of requests for each: about a second of work.
const PIPELINES: [(u32, u32); 3] = [(1, 100_000), (16, 1_000_000), (64, 1_500_000)];

/// The target throughput for each of the [`PIPELINES`], as a multiple of Redis's, by `--fsync` policy.
const MIN_RATIOS_EVERYSEC: [f64; 3] = [1.0, 1.5, 1.7];
const MIN_RATIOS_ALWAYS: [f64; 3] = [0.5, 0.9, 1.3];

const INCR: [&str; 2] = ["incr", "key:__rand_int__"];

/// Runs the benchmark, prints its table, and returns the names of the rows that miss their targets.
pub(super) fn measure(options: &Options) -> Result<Vec<String>> {
    let mut rows = throughput(options)?;
    rows.extend(sizes(options)?);
    print!("\nBeside Redis without persistence:\n\n{}", table(&rows));
    Ok(rows
        .into_iter()
        .filter(|row| !row.is_met())
        .map(|row| row.name)
        .collect())
}

/// Measures the rate of `INCR` on 100,000 random keys, relative to Redis without persistence, and its CPU time.
fn throughput(options: &Options) -> Result<Vec<Row>> {
    let directory = options.clean_directory();
    let redis = start_redis(&directory, "redis", "no")?;
    let durable = start_redis(&directory, "redis-always", "yes")?;
    let everysec = start_quipu_pair(options, &directory.join("everysec"), "everysec")?;
    let always = start_quipu_pair(options, &directory.join("always"), "always")?;
    let measured: [(&str, &Server, Option<[f64; 3]>); 3] = [
        (
            "quipu serve with a peer, everysec",
            &everysec[0],
            Some(MIN_RATIOS_EVERYSEC),
        ),
        (
            "quipu serve with a peer, always",
            &always[0],
            Some(MIN_RATIOS_ALWAYS),
        ),
        ("Redis with appendfsync always", &durable, None),
    ];

    let rounds = options.rounds(5);
    let mut rows = Vec::new();
    for (column, (pipeline, requests)) in PIPELINES.into_iter().enumerate() {
        eprintln!("redis: INCR, pipeline {pipeline}");
        let load = Load::new(pipeline, options.scaled(requests));
        let mut samples = [const { Vec::new() }; 3];
        let mut base = Vec::new();
        for _ in 0..rounds {
            let per_second = redis.benchmark(load, &INCR)?;
            base.push(per_second);
            for ((_, server, _), ratios) in measured.iter().zip(&mut samples) {
                ratios.push(server.benchmark(load, &INCR)? / per_second);
            }
        }

        let label = format!("INCR, pipeline {pipeline}: Redis without persistence");
        rows.push(Row::new(label, &base, "a second", Target::None));
        for ((name, _, targets), ratios) in measured.iter().zip(&samples) {
            let target = targets.map_or(Target::None, |targets| Target::AtLeast(targets[column]));
            rows.push(Row::new(
                format!("INCR, pipeline {pipeline}: {name}"),
                ratios,
                "× Redis",
                target,
            ));
        }
    }

    for (name, server) in [("Redis", &redis), ("quipu serve", &everysec[0])] {
        eprintln!("redis: CPU time of {name}");
        let (all, kernel): (Vec<_>, Vec<_>) = (0..rounds)
            .map(|_| cpu_time(server, options.scaled(2_000_000)))
            .collect::<Result<_>>()?;
        rows.push(Row::new(
            format!("CPU time per INCR, pipeline 16: {name}"),
            &all,
            "µs",
            Target::None,
        ));
        rows.push(Row::new(
            "the same, in the kernel".into(),
            &kernel,
            "µs",
            Target::None,
        ));
    }
    Ok(rows)
}

/// Returns the CPU time that a server needs for an increment, in microseconds: in total, and in the kernel.
fn cpu_time(server: &Server, requests: u32) -> Result<(f64, f64)> {
    let before = server.cpu_times()?;
    server.benchmark(Load::new(16, requests), &INCR)?;
    let after = server.cpu_times()?;
    let [program, kernel] =
        [0, 1].map(|part| (after[part] - before[part]) * 1e6 / f64::from(requests));
    Ok((program + kernel, kernel))
}

/// Small keys whose fields and members have 8 bytes: a label, the command that creates one, and its target size in
/// bytes.
const SMALL_KEYS: [(&str, &str, f64); 2] = [
    (
        "a hash of 4 fields",
        "hset hash:__rand_int__ field--1 value--1 field--2 value--2 field--3 value--3 field--4 value--4",
        171.0,
    ),
    (
        "a set of 4 members",
        "sadd set:__rand_int__ member-1 member-2 member-3 member-4",
        180.0,
    ),
];

/// Measures the memory per counter, small hash, small set and set member, and the replication traffic per increment.
fn sizes(options: &Options) -> Result<Vec<Row>> {
    const COUNTERS: [&str; 2] = ["incr", "counter:__rand_int__"];
    const MEMBERS: [&str; 3] = ["sadd", "members", "member:__rand_int__"];
    let directory = options.clean_directory();
    let redis = start_redis(&directory, "redis", "no")?;
    let [one, other] = start_quipu_pair(options, &directory, "everysec")?;
    let fill = Load {
        keyspace: options.scaled(1_000_000),
        ..Load::new(64, options.scaled(3_000_000))
    };

    let mut rows = Vec::new();
    let mut row = |label: &str, value: f64, target| {
        eprintln!("redis: {label}");
        rows.push(Row::new(label.into(), &[value], "bytes", target));
    };

    row(
        "memory of a counter key: Redis",
        bytes_per_item(&redis, fill, &COUNTERS)?,
        Target::None,
    );
    row(
        "memory of a counter key: quipu serve, one writer",
        bytes_per_item(&one, fill, &COUNTERS)?,
        Target::AtMost(48.0),
    );

    let before = used_memory(&one)?;
    let keys = one.number(&["DBSIZE"])?;
    other.benchmark(fill, &COUNTERS)?;
    other.wait_for_replica()?;
    row(
        "the same: added by a second writer",
        (used_memory(&one)? - before) / keys,
        Target::AtMost(16.0),
    );

    for (label, line, max_bytes) in SMALL_KEYS {
        let args: Vec<_> = line.split(' ').collect();
        row(
            &format!("memory of {label}: Redis"),
            bytes_per_item(&redis, fill, &args)?,
            Target::None,
        );
        row(
            &format!("memory of {label}: quipu serve"),
            bytes_per_item(&one, fill, &args)?,
            Target::AtMost(max_bytes),
        );
    }

    row(
        "memory of a set member: Redis",
        bytes_per_item(&redis, fill, &MEMBERS)?,
        Target::None,
    );
    row(
        "memory of a set member: quipu serve",
        bytes_per_item(&one, fill, &MEMBERS)?,
        Target::AtMost(40.0),
    );

    let load = Load::new(16, options.scaled(1_000_000));
    row(
        "sent to a peer per INCR of random keys",
        bytes_sent_per_request(&one, load, &COUNTERS)?,
        Target::AtMost(21.0),
    );
    row(
        "sent to a peer per INCR of one key",
        bytes_sent_per_request(&one, load, &["incr", "hot"])?,
        Target::AtMost(1.0),
    );
    Ok(rows)
}

/// Returns `used_memory` from `INFO`, after sleeping for over two seconds.
///
/// It makes two small writes first, because the log keeps the buffer of a large sync until the next small one.
fn used_memory(server: &Server) -> Result<f64> {
    for _ in 0..2 {
        server.query(&["INCR", "small"])?;
        thread::sleep(Duration::from_millis(1200));
    }
    server.info("used_memory")
}

/// Runs a command under `load`, and returns the memory that each new key or set member takes.
fn bytes_per_item(server: &Server, load: Load, args: &[&str]) -> Result<f64> {
    let size = || match args {
        ["sadd", set, _] => server.number(&["SCARD", set]),
        _ => server.number(&["DBSIZE"]),
    };

    let used = used_memory(server)?;
    let before = size()?;
    server.benchmark(load, args)?;
    Ok((used_memory(server)? - used) / (size()? - before))
}

/// Runs a command under `load`, and returns the bytes that the site sends to its peer for each request.
fn bytes_sent_per_request(site: &Server, load: Load, args: &[&str]) -> Result<f64> {
    let total = || {
        site.wait_for_replica()
            .and_then(|()| site.info("total_net_repl_output_bytes"))
    };
    let before = total()?;
    site.benchmark(load, args)?;
    Ok((total()? - before) / f64::from(load.requests))
}
