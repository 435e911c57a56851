//! The benchmark `home`: the throughput of pipelined decisions, sent to the home and to a site that forwards
//! them.
//!
//! Both sites and the client share both cores.

use anyhow::{Result, anyhow, bail};

use super::servers::{Load, Server, start_quipu};
use super::{NO_ROW, Options, Table, median};

/// The pipeline depths, with the number of requests for each.
const DEPTHS: [(u32, u32); 2] = [(16, 40_000), (1000, 200_000)];

const SCRIPT: &str = "return redis.call('incr', KEYS[1])";

pub(super) fn measure(options: &Options) -> Result<Vec<String>> {
    let program = options.program();
    let directory = options.clean_directory();
    let home = start_quipu(&program, &directory, "home", "0,1", &[])?;
    let other = start_quipu(
        &program,
        &directory,
        "other",
        "0,1",
        &["--peer", &format!("127.0.0.1:{}", home.port)],
    )?;

    let hash = home.query(&["SCRIPT", "LOAD", SCRIPT])?;
    other.query(&["SCRIPT", "LOAD", SCRIPT])?;
    let commands: [(&str, &[&str]); 3] = [
        (
            "`SET k:__rand_int__ v NX PX 100`",
            &["set", "k:__rand_int__", "v", "nx", "px", "100"],
        ),
        (
            "`EVALSHA` of a script with one `INCR`",
            &["evalsha", hash.trim(), "1", "counter"],
        ),
        ("`LPOP`", &["lpop", "list"]),
    ];

    let commands: Vec<_> = commands
        .into_iter()
        .filter(|(name, _)| options.is_selected(name))
        .collect();
    if commands.is_empty() {
        bail!(NO_ROW);
    }

    let mut table = Table::new(
        "Pipelines to the home: the other site's rate as a share of the home's.",
        &[
            "command",
            "depth 16",
            "depth 1,000",
            "the home at depth 1,000",
        ],
    );
    for (name, args) in commands {
        eprintln!("home: {name}");
        let mut cells = Vec::new();
        let mut home_rate = 0.0;
        for (pipeline, requests) in DEPTHS {
            let requests = options.scaled(requests);
            let load = Load {
                cores: "0,1",
                connections: 1,
                pipeline,
                requests,
                keyspace: 1_000_000,
            };

            let round = |_| {
                Ok([
                    run(&home, &home, load, args)?,
                    run(&home, &other, load, args)?,
                ])
            };
            let rounds = (0..options.rounds(9))
                .map(round)
                .collect::<Result<Vec<_>>>()?;

            let [direct, forwarded] =
                [0, 1].map(|site| median(rounds.iter().map(|round| round[site])));
            cells.push(format!("{:.2}", forwarded / direct));
            home_rate = direct;
        }

        cells.push(format!("{}/s", format_thousands(home_rate)));
        table.add(name, &cells);
    }
    Ok(table.finish())
}

/// Benchmarks a command at `site`, and returns the requests per second.
///
/// Fails unless each `LPOP` or script has taken effect at the home. For `LPOP`, it first fills the list.
fn run(home: &Server, site: &Server, load: Load, args: &[&str]) -> Result<f64> {
    // Returns a number that grows by one with each command that takes effect.
    let count_effects = || match args[0] {
        "lpop" => home.number(&["LLEN", "list"]).map(|length| Some(-length)),
        "evalsha" => home.number(&["INCRBY", "counter", "0"]).map(Some),
        // The locks expire too soon to be counted.
        _ => Ok(None),
    };

    if args[0] == "lpop" {
        home.benchmark(
            Load {
                pipeline: 1000,
                ..load
            },
            &["rpush", "list", "job"],
        )?;
    }
    home.wait_for_replica()?;

    let before = count_effects()?;
    let per_second = site.benchmark(load, args)?;
    match count_effects()?
        .zip(before)
        .map(|(after, before)| after - before)
    {
        Some(count) if count < load.requests.into() => Err(anyhow!(
            "only {count} of {} times {} had an effect",
            load.requests,
            args[0]
        )),
        _ => Ok(per_second),
    }
}

/// Formats a number rounded to thousands, such as `1,234,000`.
pub(super) fn format_thousands(number: f64) -> String {
    let digits = format!("{:.0}", number / 1000.0);
    let (millions, rest) = digits.split_at(digits.len().saturating_sub(3));
    if millions.is_empty() {
        format!("{rest},000")
    } else {
        format!("{millions},{rest},000")
    }
}
