//! The benchmark `strong`: strong keys at three sites, beside Valkey and etcd.
//!
//! Each cluster has three servers with TLS, which sync a write before they acknowledge it. They share all cores with the
//! load generator. etcd gives the same guarantee as Quipu. Valkey's is weaker: it replies before a replica has the write.
//!
//! `resp.rs` starts and loads the two Redis-compatible clusters, and `etcd.rs` the third.

mod etcd;
mod resp;

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quipu_testkit::Process;

use super::servers::Load;
use super::{NO_ROW, Options, Table, median};
use crate::measurement::cpu_times;
use etcd::{Etcd, Operation};
use resp::{Credentials, RespCluster};

const TIMEOUT: Duration = Duration::from_mins(4);

/// The number of different keys.
const KEYS: u32 = 10_000;

/// Each depth of a pipeline, with its number of requests.
const DEPTHS: [(u32, u32); 2] = [(1, 20_000), (16, 80_000)];

const RATE_LIMIT: &str = "local n=redis.call('incr',KEYS[1]) if n==1 then redis.call('pexpire',KEYS[1],60000) end return n";

const SET: &[&str] = &["set", "k:__rand_int__", "value"];

/// The name of a row, its command, and the same operation of etcd.
type Workload = (&'static str, &'static [&'static str], Option<Operation>);

pub(super) const WORKLOADS: [Workload; 5] = [
    ("`GET`", &["get", "k:__rand_int__"], Some(Operation::Get)),
    ("`SET`", SET, Some(Operation::Put)),
    ("`INCR`", &["incr", "c:__rand_int__"], None),
    (
        "`HINCRBY`",
        &["hincrby", "h:__rand_int__", "tea", "1"],
        None,
    ),
    (
        "script: rate limit",
        &["eval", RATE_LIMIT, "1", "r:__rand_int__"],
        None,
    ),
];

const COLUMNS: [&str; 8] = [
    "workload",
    "pipeline",
    "requests a second at the leader",
    "× Valkey",
    "the same at a follower",
    "× etcd",
    "CPU time of all servers, × Valkey",
    "disk bytes of a request",
];

/// The result of one load. The costs are those of one request at all servers.
struct Sample {
    rate: f64,
    cpu_seconds: f64,
    disk_bytes: f64,
}

/// The samples of one round.
struct Round {
    leader: Sample,
    follower: Sample,
    valkey: Sample,
    etcd_rate: Option<f64>,
}

pub(super) fn measure(options: &Options) -> Result<Vec<String>> {
    let selected = WORKLOADS
        .iter()
        .filter(|(name, ..)| options.is_selected(name));
    ensure!(selected.clone().next().is_some(), NO_ROW);

    let directory = options.clean_directory();
    let credentials = Credentials::in_directory(&directory);
    let quipu = RespCluster::start_quipu(options, &credentials)?;
    let valkey = RespCluster::start_valkey(options, &credentials)?;
    let etcd = Etcd::start(&credentials)?;
    for cluster in [&quipu, &valkey] {
        cluster.load(0, load(32, 6 * KEYS), SET)?;
    }

    let mut table = Table::new("Strong keys beside Valkey and etcd", &COLUMNS);
    for (name, command, operation) in selected {
        for (depth, requests) in DEPTHS {
            let load = load(depth, options.scaled(requests));
            let run_round = |_| {
                Ok(Round {
                    leader: sample(&quipu, 0, load, command)?,
                    follower: sample(&quipu, 1, load, command)?,
                    valkey: sample(&valkey, 0, load, command)?,
                    etcd_rate: operation.map(|it| etcd.load(load, it)).transpose()?,
                })
            };
            let rounds: Vec<Round> = (0..options.rounds())
                .map(run_round)
                .collect::<Result<_>>()?;

            let target = match (operation, depth) {
                (Some(Operation::Get), _) => 0.7,
                (_, 1) => 0.8,
                _ => 1.0,
            };
            add_row(&mut table, name, depth, target, &rounds);
        }
    }
    Ok(table.finish())
}

/// Adds the medians of some rounds. `target` is the lowest speed, as a multiple of Valkey's.
fn add_row(table: &mut Table, name: &str, depth: u32, target: f64, rounds: &[Round]) {
    let of = |value: fn(&Round) -> f64| median(rounds.iter().map(value));
    let mut speed = |site: &str, ratio: f64| {
        table.checked_cell(
            &format!("{name}, pipeline {depth}, {site}"),
            ratio,
            ratio >= target,
        )
    };

    let beside_etcd = rounds
        .iter()
        .filter_map(|it| Some(it.leader.rate / it.etcd_rate?));
    let cells = [
        depth.to_string(),
        format!("{:.0}", of(|it| it.leader.rate)),
        speed("leader", of(|it| it.leader.rate / it.valkey.rate)),
        speed("follower", of(|it| it.follower.rate / it.valkey.rate)),
        rounds[0]
            .etcd_rate
            .map_or_else(String::new, |_| format!("{:.1}", median(beside_etcd))),
        format!(
            "{:.2}",
            of(|it| it.leader.cpu_seconds / it.valkey.cpu_seconds)
        ),
        format!("{:.0}", of(|it| it.leader.disk_bytes)),
    ];
    table.add(name, &cells);
}

const fn load(depth: u32, requests: u32) -> Load {
    Load {
        cores: "0,1",
        keyspace: KEYS,
        ..Load::new(depth, requests)
    }
}

fn sample(cluster: &RespCluster<'_>, server: u16, load: Load, command: &[&str]) -> Result<Sample> {
    let before = usage(&cluster.processes)?;
    let rate = cluster.load(server, load, command)?;
    let after = usage(&cluster.processes)?;

    let [cpu_seconds, disk_bytes] =
        [0, 1].map(|at| (after[at] - before[at]) / f64::from(load.requests));
    Ok(Sample {
        rate,
        cpu_seconds,
        disk_bytes,
    })
}

/// Returns the CPU time of some processes in seconds, and the bytes that they have written to disks.
fn usage(processes: &[Process]) -> Result<[f64; 2]> {
    let [mut seconds, mut bytes] = [0.0; 2];
    for process in processes {
        let [user, system] = cpu_times(process.id()).context("a server has ended")?;
        seconds += user + system;

        let io = fs::read_to_string(format!("/proc/{}/io", process.id()))?;
        let written = io
            .lines()
            .find_map(|line| line.strip_prefix("write_bytes: "));
        bytes += written
            .context("Linux does not count written bytes")?
            .parse::<f64>()?;
    }
    Ok([seconds, bytes])
}
