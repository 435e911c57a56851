//! The benchmark `memory`: the bytes for each small key and for each entry of a large collection, compared with Valkey.
//!
//! Each measurement has fresh servers. Quipu runs as two linked sites, and Valkey alone and without a log. The keys are
//! created at the first site, and then updated either there or at the second, which makes it a second writer.

use std::thread::sleep;
use std::time::Duration;

use anyhow::{Result, ensure};

use super::client::Client;
use super::servers::{Server, start_quipu_pair, start_valkey};
use super::shapes::{RATE_LIMIT, SHAPES, Shape, fill};
use super::{NO_ROW, Options, Table, geometric_mean};

const KEYS: u32 = 700_000;

/// The targets for the geometric mean of the [`SHAPES`] with one and two writers, as multiples of Valkey's memory.
const MAX_MEANS: [f64; 2] = [1.2, 1.5];

/// The target for a rate limit with one writer, in bytes.
const MAX_RATE_LIMIT: f64 = 110.0;

/// The share by which the sum of `MEMORY USAGE` may differ from `used_memory_dataset`.
const TOLERANCE: f64 = 0.1;

/// The time in which a server frees its buffers.
const SETTLING: Duration = Duration::from_secs(3);

/// Further keys, which do not count towards the mean.
const MORE_SHAPES: [Shape; 3] = [
    Shape {
        name: "counter with a name of 40 bytes",
        create: "INCR likes:0b9c6f1e-52d7-4a83-9c1f-77ab#",
        update: "INCR likes:0b9c6f1e-52d7-4a83-9c1f-77ab#",
    },
    Shape {
        name: "counter that began with `SET`",
        create: "SET seats:# 100",
        update: "INCR seats:#",
    },
    Shape {
        name: "counter with a fraction",
        create: "INCRBYFLOAT spent:# 1.25",
        update: "INCRBYFLOAT spent:# 1.25",
    },
];

const ENTRIES: u32 = 100_000;

/// The number of entries that stay when a collection is drained.
const KEPT: u32 = 50;

/// The entries of large collections, with the commands that add and remove one.
const COLLECTIONS: [[&str; 3]; 4] = [
    ["field of a hash", "HSET large f# value", "HDEL large f#"],
    [
        "field with a TTL",
        "HSETEX large EX 3600 FIELDS 1 f# value",
        "HDEL large f#",
    ],
    ["member of a set", "SADD large m#", "SREM large m#"],
    ["member of a sorted set", "ZADD large # m#", "ZREM large m#"],
];

/// Measures the selected keys, and prints the results. Returns the missed targets.
pub(super) fn measure(options: &Options) -> Result<Vec<String>> {
    let is_selected = |shape: &&Shape| options.is_selected(shape.name);
    ensure!(
        SHAPES
            .iter()
            .chain(&MORE_SHAPES)
            .any(|shape| is_selected(&shape)),
        NO_ROW
    );
    let mut table = Table::new(
        &format!("Resident bytes for each of {} keys:", options.scaled(KEYS)),
        &[
            "key",
            "Valkey",
            "Quipu, one writer",
            "two writers",
            "`MEMORY USAGE` / dataset",
        ],
    );

    let mut multiples = Vec::new();
    for shape in SHAPES.iter().filter(is_selected) {
        multiples.push(add_row(options, shape, &mut table)?);
    }
    if multiples.len() == SHAPES.len() {
        let [one, two] = [0, 1].map(|column| {
            let mean = geometric_mean(multiples.iter().map(|row| row[column]));
            let name = ["memory with one writer", "memory with two writers"][column];
            table.checked_cell(name, mean, mean <= MAX_MEANS[column])
        });
        table.add(
            "geometric mean of the multiples",
            &[String::new(), one, two, String::new()],
        );
    }

    for shape in MORE_SHAPES.iter().filter(is_selected) {
        add_row(options, shape, &mut table)?;
    }

    let missed = table.finish();
    if options.only.is_empty() {
        measure_collections(options)?;
    }
    Ok(missed)
}

/// Prints the `MEMORY USAGE` of large collections, before and after most entries are removed.
fn measure_collections(options: &Options) -> Result<()> {
    let directory = options.clean_directory();
    let valkey = start_valkey(options, &directory, "valkey", "0", &["--appendonly", "no"])?;
    let [quipu, _other] = start_quipu_pair(options, &directory, "everysec")?;
    let servers = [&valkey, &quipu];

    let entries = options.scaled(ENTRIES);
    let drained = format!("Valkey, all {KEPT} that remain");
    let mut table = Table::new(
        &format!("Bytes in a collection of {entries} entries:"),
        &["entry", "Valkey, each", "Quipu", &drained, "Quipu"],
    );
    for [name, add, remove] in COLLECTIONS {
        let mut cells = Vec::new();
        for (command, count, divisor) in [(add, entries, entries), (remove, entries - KEPT, 1)] {
            for server in servers {
                fill(server, command, count)?;
                let bytes = server.number(&["MEMORY", "USAGE", "large", "SAMPLES", "0"])?;
                cells.push(format!("{:.0}", bytes / f64::from(divisor)));
            }
        }
        table.add(name, &cells);
        for server in servers {
            server.query(&["DEL", "large"])?;
        }
    }
    table.finish();
    Ok(())
}

/// Measures one shape. Returns Quipu's memory with one and two writers, as multiples of Valkey's.
fn add_row(options: &Options, shape: &Shape, table: &mut Table) -> Result<[f64; 2]> {
    let valkey = valkey_size(options, shape)?;
    let (one, reported) = quipu_size(options, shape, 0)?;
    let (two, _) = quipu_size(options, shape, 1)?;
    if shape.name == RATE_LIMIT && one > MAX_RATE_LIMIT {
        table
            .missed
            .push(format!("bytes of a rate limit ({one:.0})"));
    }

    let mut cells = [valkey, one, two]
        .map(|bytes| format!("{bytes:.0}"))
        .to_vec();
    let name = format!("MEMORY USAGE of a {}", shape.name);
    cells.push(table.checked_cell(&name, reported, (reported - 1.0).abs() <= TOLERANCE));
    table.add(shape.name, &cells);
    Ok([one / valkey, two / valkey])
}

fn valkey_size(options: &Options, shape: &Shape) -> Result<f64> {
    let keys = options.scaled(KEYS);
    let directory = options.clean_directory();
    let server = start_valkey(options, &directory, "valkey", "0", &["--appendonly", "no"])?;

    let before = server.resident()?;
    fill(&server, shape.create, keys)?;
    fill(&server, shape.update, keys)?;
    // Its allocator would take ten seconds to return the freed memory.
    server.query(&["MEMORY", "PURGE"])?;
    Ok((server.resident()? - before) / f64::from(keys))
}

/// Returns the first site's bytes for each key, and its [`reported_share`]. The updates go to the site with this index.
fn quipu_size(options: &Options, shape: &Shape, updater: usize) -> Result<(f64, f64)> {
    let keys = options.scaled(KEYS);
    let sites = start_quipu_pair(options, &options.clean_directory(), "everysec")?;
    let [first, _] = &sites;
    first.wait_for_replica()?;

    let before = first.resident()?;
    for (site, commands) in [(first, shape.create), (&sites[updater], shape.update)] {
        fill(site, commands, keys)?;
        site.wait_for_replica()?;
    }
    sleep(SETTLING);

    ensure!(
        first.number(&["DBSIZE"])? >= keys.into(),
        "keys are missing"
    );
    let size = (first.resident()? - before) / f64::from(keys);
    Ok((size, reported_share(first)?))
}

/// Returns the sum of `MEMORY USAGE`, extrapolated from random keys, divided by `used_memory_dataset`.
fn reported_share(site: &Server) -> Result<f64> {
    const SAMPLES: u32 = 200;

    let mut client = Client::new(site.port)?;
    let mut sum = 0.0;
    for _ in 0..SAMPLES {
        let key = String::from_utf8(client.call(&["RANDOMKEY"])?.concat())?;
        let bytes = client.call(&["MEMORY", "USAGE", &key])?.concat();
        sum += String::from_utf8(bytes)?.parse::<f64>()?;
    }
    Ok(sum / f64::from(SAMPLES) * site.number(&["DBSIZE"])? / site.info("used_memory_dataset")?)
}
