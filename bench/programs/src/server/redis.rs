//! The benchmark `redis`: `INCR` compared with Redis without persistence, and replication traffic.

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
    rows.extend(traffic(options)?);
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

/// Measures the replication traffic per increment.
fn traffic(options: &Options) -> Result<Vec<Row>> {
    let [one, _other] = start_quipu_pair(options, &options.clean_directory(), "everysec")?;
    let load = Load::new(16, options.scaled(1_000_000));

    let mut rows = Vec::new();
    for (keys, key, max) in [
        ("random keys", "counter:__rand_int__", 21.0),
        ("one key", "hot", 1.0),
    ] {
        let label = format!("sent to a peer per INCR of {keys}");
        eprintln!("redis: {label}");
        let bytes = bytes_sent_per_request(&one, load, &["incr", key])?;
        rows.push(Row::new(label, &[bytes], "bytes", Target::AtMost(max)));
    }
    Ok(rows)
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
