//! The benchmark `lua`: the CPU time of scripts that call no command, compared with Redis.

use anyhow::{Result, bail};

use super::client::{Client, Reply};
use super::servers::{Server, start_quipu, start_redis};
use super::{NO_ROW, Options, Table, geometric_mean, median};

/// The scripts. Each follows a line `--- NAME`.
const PROGRAMS: &str = include_str!("programs.lua");

/// The maximum CPU time that a program may take, as a multiple of Redis's.
const MAX_RATIO: f64 = 1.5;

/// The CPU time for which a program is repeated in each round, in seconds. The kernel counts in hundredths.
const DURATION: f64 = 0.3;

/// Runs the benchmark, prints its table, and returns the missed targets.
pub(super) fn measure(options: &Options) -> Result<Vec<String>> {
    let programs = PROGRAMS
        .split("\n--- ")
        .skip(1)
        .filter_map(|program| program.split_once('\n'));
    let programs: Vec<_> = programs
        .filter(|(name, _)| options.is_selected(name))
        .collect();
    if programs.is_empty() {
        bail!(NO_ROW);
    }

    let directory = options.clean_directory();
    let quipu = start_quipu(
        &options.program(),
        &directory,
        "one",
        "0",
        &["--fsync", "everysec"],
    )?;
    let redis = start_redis(&directory, "redis", "no")?;
    let duration = if options.is_quick { 0.01 } else { DURATION };

    let mut table = Table::new(
        "CPU time of Lua programs:",
        &["program", "Redis", "quipu serve", "multiple of Redis"],
    );
    let mut ratios = Vec::new();
    for (index, (name, script)) in programs.iter().enumerate() {
        eprintln!("lua {}/{}: {name}", index + 1, programs.len());
        let mut rounds = Vec::new();
        for _ in 0..options.rounds(5) {
            let (theirs, expected) = run(&redis, script, duration)?;
            let (ours, result) = run(&quipu, script, duration)?;
            if result != expected {
                bail!("{name}: the result differs from that of Redis");
            }
            rounds.push([theirs * 1e3, ours * 1e3, ours / theirs]);
        }

        let [theirs, ours, ratio] =
            [0, 1, 2].map(|column| median(rounds.iter().map(|round| round[column])));
        let cells = [
            format!("{theirs:.0} ms"),
            format!("{ours:.0} ms"),
            table.checked_cell(name, ratio, ratio <= MAX_RATIO),
        ];
        table.add(name, &cells);
        ratios.push(ratio);
    }

    let worst = ratios.iter().copied().fold(0.0, f64::max);
    for (name, number) in [
        ("geometric mean", geometric_mean(ratios.into_iter())),
        ("worst", worst),
    ] {
        table.add(
            name,
            &[String::new(), String::new(), format!("{number:.2}")],
        );
    }
    Ok(table.finish())
}

/// Repeats a script for `duration` seconds of CPU time. Returns the CPU time of one call, and its result.
fn run(server: &Server, script: &str, duration: f64) -> Result<(f64, Reply)> {
    let mut client = Client::new(server.port)?;
    let before = server.cpu_seconds()?;

    let mut calls = 0.0;
    loop {
        let result = client.call(&["EVAL", script, "0"])?;
        calls += 1.0;
        let used = server.cpu_seconds()? - before;
        if used >= duration {
            return Ok((used / calls, result));
        }
    }
}
