//! The part `lua`: the CPU time of scripts that call no command, beside Redis.

use super::client::{Client, Reply};
use super::servers::{Server, start_quipu, start_redis};
use super::{NO_ROW, Options, Table, geometric_mean, median};

const PROGRAMS: &str = include_str!("programs.lua");

/// The most CPU time that a program may take, as a multiple of Redis's.
const TARGET: f64 = 1.5;

/// The CPU time for which a program is repeated in each round, in seconds. The kernel counts in hundredths.
const DURATION: f64 = 0.3;

pub(super) fn measure(options: &Options) -> Result<Vec<String>, String> {
    let programs = PROGRAMS
        .split("\n--- ")
        .skip(1)
        .filter_map(|program| program.split_once('\n'));
    let programs: Vec<_> = programs.filter(|(name, _)| options.has_row(name)).collect();
    if programs.is_empty() {
        return Err(NO_ROW.into());
    }
    let folder = options.folder()?;
    let quipu = start_quipu(&options.program(), &folder, "one", "0", &[])?;
    let redis = start_redis(&folder, "redis", "no")?;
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
            let ((theirs, expected), (ours, result)) = (
                run(&redis, script, duration)?,
                run(&quipu, script, duration)?,
            );
            if result != expected {
                return Err(format!("{name}: the result differs from that of Redis"));
            }
            rounds.push([theirs * 1e3, ours * 1e3, ours / theirs]);
        }
        let [theirs, ours, ratio] =
            [0, 1, 2].map(|column| median(rounds.iter().map(|round| round[column])));
        let cells = [
            format!("{theirs:.0} ms"),
            format!("{ours:.0} ms"),
            table.judged(name, ratio, ratio <= TARGET),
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

/// Repeats a script for some CPU seconds. Returns those of one call, and its result.
fn run(server: &Server, script: &str, duration: f64) -> Result<(f64, Reply), String> {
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
