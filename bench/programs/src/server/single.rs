//! The benchmark `single`: one site with no settings, beside Valkey with `appendfsync always`. Both acknowledge a write
//! only once it is synced. They share all cores with `redis-benchmark`.

use anyhow::{Result, ensure};

use super::servers::{Load, Server, start_valkey};
use super::strong::WORKLOADS;
use super::{NO_ROW, Options, Table, median};

/// Each load's name, its numbers of clients, of pipelined commands and of requests, and its target as a multiple of
/// Valkey's speed.
const LOADS: [(&str, [u32; 3], f64); 3] = [
    ("1 client", [1, 1, 5000], 1.5),
    ("50 clients", [50, 1, 60_000], 1.3),
    ("50 clients with pipelines of 16", [50, 16, 400_000], 2.0),
];

pub(super) fn measure(options: &Options) -> Result<Vec<String>> {
    let mut selected = WORKLOADS.to_vec();
    selected.retain(|(name, ..)| options.is_selected(name));
    ensure!(!selected.is_empty(), NO_ROW);

    let directory = options.clean_directory();
    let (program, data) = (options.program(), directory.join("quipu"));
    let (program, data) = (program.to_string_lossy(), data.to_string_lossy());
    let quipu = Server::start("0,1", &[&program, "serve", "--data", &data])?;
    let valkey = start_valkey(
        options,
        &directory,
        "valkey",
        "0,1",
        &["--appendfsync", "always"],
    )?;
    for server in [&quipu, &valkey] {
        server.benchmark(Load::new(32, 500_000), &["set", "k:__rand_int__", "value"])?;
    }

    let columns = [&["workload"], &LOADS.map(|(name, ..)| name)[..]].concat();
    let mut table = Table::new("Speed of one site, as a multiple of Valkey's", &columns);
    for (name, command, _) in selected {
        let mut cells = Vec::new();
        for (column, [connections, pipeline, requests], target) in LOADS {
            let load = Load {
                cores: "0,1",
                connections,
                ..Load::new(pipeline, options.scaled(requests))
            };
            let round = |_| Ok(quipu.benchmark(load, command)? / valkey.benchmark(load, command)?);
            let ratios: Vec<f64> = (0..options.rounds()).map(round).collect::<Result<_>>()?;

            let ratio = median(ratios.into_iter());
            cells.push(table.checked_cell(&format!("{name}, {column}"), ratio, ratio >= target));
        }
        table.add(name, &cells);
    }
    Ok(table.finish())
}
