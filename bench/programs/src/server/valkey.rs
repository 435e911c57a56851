//! The benchmark `valkey`: common commands, compared with Valkey at the same durability. Both sync their log every
//! second and have one replica.
//!
//! After each workload, all four servers answer a command that reads its data, or only the size of that data. Each
//! replica must answer like its primary. The keys are random, so Quipu and Valkey need only hold about the same amount.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Result, anyhow, bail};

use super::client::Client;
use super::closed_loop;
use super::servers::{Load, Server, start_quipu_pair, start_valkey_pair};
use super::{NO_ROW, Options, Table, geometric_mean, median};
use crate::measurement::children_cpu_seconds;

/// The target throughput of each workload at pipeline depths 1 and 16, as a multiple of Valkey's.
const MIN_SPEEDS: [f64; 2] = [1.0, 1.1];
/// The target for the geometric mean of all workloads at pipeline depth 16.
const MIN_MEAN_SPEED: f64 = 1.8;

/// The maximum number of requests of a run at pipeline 1.
const SINGLE_REQUESTS: u32 = 40_000;

/// The share by which the amounts of data in Quipu and Valkey may differ.
const TOLERANCE: f64 = 0.1;

/// A fixed-window rate limiter.
const RATE_LIMIT: &str = "local n=redis.call('incr',KEYS[1]) if n==1 then redis.call('pexpire',KEYS[1],60000) end \
    return {n,redis.call('pttl',KEYS[1])}";

/// A script that adds a job to a queue, pops it, logs an event, and deletes the job.
const JOB: &str = "local t=cjson.decode(ARGV[1]) local id=redis.call('incr',KEYS[1]) \
    redis.call('hset','job:'..id,'name',t.name,'data',cjson.encode(t),'at',ARGV[2]) redis.call('lpush',KEYS[2],id) \
    local j=redis.call('rpop',KEYS[2]) redis.call('xadd',KEYS[3],'maxlen','~',1000,'*','id',j) \
    redis.call('del','job:'..j) return id";

/// A workload. In its commands, `#` is a random number, and [`expand`] replaces the names in capitals. Commands that
/// a semicolon separates are sent in turn, with the same number.
struct Workload {
    name: &'static str,
    /// The commands that fill the server before each run. Each is sent as often as the measured one.
    prepare: &'static [&'static str],
    command: &'static str,
    /// The command that reads the resulting data. It is sent once for each possible value of `#`.
    check: &'static str,
    /// The requests of a run at pipeline 16.
    requests: u32,
}

const fn workload(
    name: &'static str,
    command: &'static str,
    check: &'static str,
    requests: u32,
) -> Workload {
    Workload {
        name,
        prepare: &[],
        command,
        check,
        requests,
    }
}

impl Workload {
    const fn prepared_by(self, prepare: &'static [&'static str]) -> Self {
        Self { prepare, ..self }
    }
}

const WORKLOADS: [Workload; 21] = [
    workload("`INCR`", "incr c:#", "get c:#", 800_000),
    workload(
        "`INCR` with `EXPIRE`",
        "incr t:# ; expire t:# 600",
        "get t:#",
        400_000,
    ),
    workload("`SET`", "set k:# value", "get k:#", 800_000),
    workload("`GET`", "get k:#", "get k:#", 800_000).prepared_by(&["set k:# value"]),
    workload(
        "`SET EX` of 1 kB",
        "set e:# KILOBYTE ex 600",
        "strlen e:#",
        200_000,
    ),
    workload("`SET NX PX`", "set l:# me nx px 50", "get l:#", 400_000),
    workload("`HSET`", "hset h:# a 1 b 2", "hmget h:# a b", 400_000),
    workload(
        "`HINCRBY` on carts",
        "hincrby cart:# sku1 1 ; hincrby cart:# sku2 1",
        "hvals cart:#",
        400_000,
    ),
    workload("`HGETALL`", "hgetall h:#", "hgetall h:#", 400_000).prepared_by(&["hset h:# a 1 b 2"]),
    workload(
        "`SADD` of existing members",
        "sadd s m:#",
        "sismember s m:#",
        800_000,
    ),
    workload(
        "`SADD` of new members",
        "sadd n:# m:#",
        "scard n:#",
        400_000,
    ),
    workload("`ZADD`", "zadd z # m:#", "zcard z", 300_000),
    workload("`ZINCRBY`", "zincrby zi 1 m:#", "zscore zi m:#", 300_000),
    workload(
        "`ZRANGE` of 10",
        "zrange z 500 509 withscores",
        "zrange z 500 509",
        300_000,
    )
    .prepared_by(&["zadd z # m:#"]),
    workload("`LPUSH`", "lpush q job", "llen q", 600_000),
    workload("`RPOP`", "rpop q2", "llen q2", 400_000)
        .prepared_by(&["lpush q2 job", "lpush q2 job"]),
    workload(
        "`LRANGE` of 100",
        "lrange q3 0 99",
        "lrange q3 0 99",
        60_000,
    )
    .prepared_by(&["lpush q3 job"]),
    workload("`XADD`", "xadd x maxlen ~ 10000 * a 1", "xlen x", 400_000),
    workload("`PFADD`", "pfadd p #", "pfcount p", 600_000),
    workload(
        "script: rate limit",
        "eval RATE_LIMIT 1 r:#",
        "get r:#",
        150_000,
    ),
    workload(
        "script: job",
        r#"eval JOB 3 id wait events {"name":"mail","to":[1,2,3]} 1"#,
        "get id",
        40_000,
    ),
];

/// The result of one run.
struct Run {
    per_second: f64,
    /// The CPU times of the server, of its replica and of `redis-benchmark`, in seconds.
    cpu: [f64; 3],
}

/// Runs the selected workloads, and prints the results. Returns the missed targets.
pub(super) fn measure(options: &Options) -> Result<Vec<String>> {
    let workloads: Vec<_> = WORKLOADS
        .iter()
        .filter(|workload| options.is_selected(&workload.name.replace('`', "")))
        .collect();
    if workloads.is_empty() {
        bail!(NO_ROW);
    }

    let directory = options.clean_directory();
    let pairs = [
        start_quipu_pair(options, &directory, "everysec")?,
        start_valkey_pair(options, &directory, &[])?,
    ];

    let mut table = Table::new(
        "As multiples of Valkey, both with a replica and a sync each second. CPU time is at pipeline 16.",
        &[
            "workload",
            "speed, pipeline 1",
            "speed, pipeline 16",
            "the same, lightweight client",
            "CPU time of the server",
            "CPU time of both servers",
        ],
    );
    let mut times = Table::new(
        "Wall time and CPU times of one command, in microseconds:",
        &[
            "workload",
            "pipeline",
            "server",
            "wall time",
            "server's CPU time",
            "replica's",
            "benchmark's",
        ],
    );

    let mut rows = Vec::new();
    for (index, workload) in workloads.iter().enumerate() {
        eprintln!(
            "valkey {}/{}: {}",
            index + 1,
            workloads.len(),
            workload.name
        );
        let mut ratios = |load| ratios(options, &pairs, workload, load, &mut times);
        let [single, ..] = ratios(Load::new(1, workload.requests.min(SINGLE_REQUESTS)))?;
        let [speed, server_cpu, pair_cpu] = ratios(Load::new(16, workload.requests))?;
        let lightweight = lightweight_speed(options, &pairs, workload)?;
        verify(&pairs, workload)?;

        let cells = [
            table.checked_cell(
                &format!("{}, pipeline 1", workload.name),
                single,
                single >= MIN_SPEEDS[0],
            ),
            table.checked_cell(
                &format!("{}, pipeline 16", workload.name),
                speed,
                speed >= MIN_SPEEDS[1],
            ),
            format!("{lightweight:.2}"),
            format!("{server_cpu:.2}"),
            format!("{pair_cpu:.2}"),
        ];
        table.add(workload.name, &cells);
        rows.push([single, speed, lightweight, server_cpu, pair_cpu]);
    }

    let means = [0, 1, 2, 3, 4].map(|column| geometric_mean(rows.iter().map(|row| row[column])));
    let mut cells = means.map(|mean| format!("{mean:.2}"));
    if rows.len() == WORKLOADS.len() {
        cells[1] = table.checked_cell(
            "the mean at pipeline 16",
            means[1],
            means[1] >= MIN_MEAN_SPEED,
        );
    }
    table.add("geometric mean", &cells);

    let missed = table.finish();
    if !options.only.is_empty() {
        times.finish();
    }
    Ok(missed)
}

/// Runs a workload on both pairs. Returns three medians, as multiples of Valkey's: Quipu's throughput, the CPU time of
/// its primary, and the CPU time of primary and replica together.
///
/// Also adds a row of times per command to `times` for each system.
fn ratios(
    options: &Options,
    pairs: &[[Server; 2]; 2],
    workload: &Workload,
    load: Load,
    times: &mut Table,
) -> Result<[f64; 3]> {
    let load = Load {
        requests: options.scaled(load.requests),
        ..load
    };
    let mut rounds = Vec::new();
    for _ in 0..options.rounds() {
        rounds.push([
            run(options, &pairs[0], workload, load)?,
            run(options, &pairs[1], workload, load)?,
        ]);
    }

    for (index, server) in ["Quipu", "Valkey"].into_iter().enumerate() {
        let micros = |seconds: &dyn Fn(&Run) -> f64| {
            format!(
                "{:.2}",
                1e6 * median(rounds.iter().map(|round| seconds(&round[index])))
            )
        };
        let mut cells = vec![
            load.pipeline.to_string(),
            server.into(),
            micros(&|run| run.per_second.recip()),
        ];
        cells.extend(
            [0, 1, 2].map(|process| micros(&|run| run.cpu[process] / f64::from(load.requests))),
        );
        times.add(workload.name, &cells);
    }

    let ratio = |metric: fn(&Run) -> f64| {
        median(
            rounds
                .iter()
                .map(|[ours, theirs]| metric(ours) / metric(theirs)),
        )
    };
    Ok([
        ratio(|run| run.per_second),
        ratio(|run| run.cpu[0]),
        ratio(|run| run.cpu[0] + run.cpu[1]),
    ])
}

/// Returns Quipu's median throughput at pipeline 16 with the [lightweight client](closed_loop), as a multiple of Valkey's.
fn lightweight_speed(
    options: &Options,
    pairs: &[[Server; 2]; 2],
    workload: &Workload,
) -> Result<f64> {
    let load = Load::new(16, options.scaled(workload.requests));
    let args = expand(workload.command, closed_loop::RANDOM);
    let args: Vec<_> = args.iter().map(String::as_str).collect();

    let per_second = |[server, _]: &[Server; 2]| {
        prepare(options, server, workload, load)?;
        let per_second = closed_loop::run(server.port, load, &args)?;
        settle(server)?;
        anyhow::Ok(per_second)
    };
    let mut ratios = Vec::new();
    for _ in 0..options.rounds() {
        ratios.push(per_second(&pairs[0])? / per_second(&pairs[1])?);
    }
    Ok(median(ratios.into_iter()))
}

/// Sends a command of a workload with `redis-benchmark`, and returns the requests per second.
fn benchmark(options: &Options, server: &Server, load: Load, line: &str) -> Result<f64> {
    // Only Valkey's version of the program can send a sequence of commands.
    let (program, number) = if line.contains(" ; ") {
        (
            options.valkey().with_file_name("valkey-benchmark"),
            "__rand_1st__",
        )
    } else {
        ("redis-benchmark".into(), "__rand_int__")
    };
    let args = expand(line, number);
    server.benchmark_with(
        &program,
        load,
        &args.iter().map(String::as_str).collect::<Vec<_>>(),
    )
}

/// Writes the data that a run of a workload needs.
fn prepare(options: &Options, server: &Server, workload: &Workload, load: Load) -> Result<()> {
    let load = Load {
        pipeline: 64,
        ..load
    };
    for line in workload.prepare {
        benchmark(options, server, load, line)?;
    }
    server.wait_for_replica()
}

/// Waits for the deferred work of a run, such as replication.
fn settle(server: &Server) -> Result<()> {
    server.wait_for_replica()?;
    sleep(Duration::from_millis(300));
    Ok(())
}

/// Prepares a server's data, and measures one run of a workload.
fn run(
    options: &Options,
    [server, replica]: &[Server; 2],
    workload: &Workload,
    load: Load,
) -> Result<Run> {
    prepare(options, server, workload, load)?;

    let before = [
        server.cpu_seconds()?,
        replica.cpu_seconds()?,
        children_cpu_seconds()?,
    ];
    let per_second = benchmark(options, server, load, workload.command)?;
    let client_cpu = children_cpu_seconds()? - before[2];

    // Deferred work counts towards the CPU time.
    settle(server)?;
    // The kernel counts in hundredths of a second. One tick is the minimum, so that ratios never divide by zero.
    let server_cpu = (server.cpu_seconds()? - before[0]).max(0.01);
    Ok(Run {
        per_second,
        cpu: [server_cpu, replica.cpu_seconds()? - before[1], client_cpu],
    })
}

/// Fails unless each replica answers the workload's `check` like its primary, and Quipu's answers show about as much
/// data as Valkey's.
fn verify([quipu, valkey]: &[[Server; 2]; 2], workload: &Workload) -> Result<()> {
    let mut amounts = [0.0; 2];
    // Keys can expire between two reads, so the comparison is retried until the timeout.
    let verified = quipu[0].wait_until("has the data of its replica and of Valkey", || {
        for (amount, [server, replica]) in amounts.iter_mut().zip([quipu, valkey]) {
            let (hash, server_amount) = fingerprint(server, workload.check)?;
            let (replica_hash, _) = fingerprint(replica, workload.check)?;
            *amount = server_amount;
            if hash != replica_hash {
                return Ok(false);
            }
        }
        Ok((amounts[0] - amounts[1]).abs() <= TOLERANCE * amounts[1])
    });

    let [ours, theirs] = amounts;
    verified.map_err(|error| {
        anyhow!(
            "{}: {error:#} (`{}`: {ours} in Quipu, {theirs} in Valkey)",
            workload.name,
            workload.check
        )
    })
}

/// Sends a command for each value of `#`. Returns a hash of the replies, and a measure of their amount of data: the sum
/// of all numbers and of the lengths of all other strings.
fn fingerprint(server: &Server, line: &str) -> Result<(u64, f64)> {
    let key_count = if line.contains('#') {
        Load::new(1, 1).keyspace
    } else {
        1
    };

    let mut hasher = DefaultHasher::new();
    let mut amount = 0.0;
    // `redis-benchmark` pads `__rand_int__` to 12 digits.
    let commands = (0..key_count).map(|key| expand(line, &format!("{key:012}")));
    Client::new(server.port)?.pipeline(commands, |reply| {
        reply.hash(&mut hasher);
        let number = |part: &Vec<u8>| {
            String::from_utf8_lossy(part)
                .parse()
                .unwrap_or(part.len() as f64)
        };
        amount += reply.iter().map(number).sum::<f64>();
    })?;
    Ok((hasher.finish(), amount))
}

/// Splits a workload's command into arguments, and replaces its placeholders.
fn expand(line: &str, number: &str) -> Vec<String> {
    let arg = |arg: &str| match arg {
        "KILOBYTE" => "v".repeat(1000),
        "RATE_LIMIT" => RATE_LIMIT.into(),
        "JOB" => JOB.into(),
        _ => arg.replace('#', number),
    };
    line.split(' ').map(arg).collect()
}
