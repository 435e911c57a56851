//! `cargo xtask bench harness`: measures the simulator, the harness and `maelstrom-counter` against their targets.
//!
//! The release binaries are measured from outside, as a user runs them. The table shows medians of repeated runs and
//! names the machine. A missed target is reported in the table and by the exit code.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail};

use crate::measurement::{Row, Target, cpu_times, machine, report};

/// Runs every benchmark and prints the table. Fails if a target is missed.
pub(crate) fn measure(root: &Path) -> Result<String> {
    let quipu = root.join("target/release/quipu");
    let counter = root.join("target/release/maelstrom-counter");
    println!("{}\n", machine());

    let mut rows = Vec::new();
    for node in ["chain", "slots", "gossip"] {
        rows.push(per_seed(&quipu, node)?);
    }
    for workload in workloads(&quipu)? {
        rows.push(per_workload(&quipu, &workload)?);
    }
    rows.extend(checkers(root)?);
    rows.push(scaling(&quipu)?);
    rows.extend(child_processes(root, &quipu, &counter)?);
    rows.push(high_rate(root, &quipu, &counter)?);
    rows.push(startup_time(&counter)?);
    rows.push(throughput(&counter)?);

    report(&rows)
}

/// Measures the milliseconds per seed of the g-counter test with partitions, in virtual time, on one core.
fn per_seed(quipu: &Path, node: &str) -> Result<Row> {
    const SEEDS: u32 = 200;
    let samples = repeated(5, || {
        let wall = explore(quipu, node, SEEDS, 1)?;
        Ok(wall * 1000.0 / f64::from(SEEDS))
    })?;

    let name = format!("20 s g-counter test with partition in virtual time, {node}, one core");
    Ok(Row::new(
        name,
        &samples,
        "ms per seed",
        Target::AtMost(20.0),
    ))
}

/// The workloads, as `quipu demo` lists them.
fn workloads(quipu: &Path) -> Result<Vec<String>> {
    let output = output_of(Command::new(quipu).arg("demo"))?;
    let rows = output.lines().take_while(|line| !line.is_empty());
    Ok(rows
        .filter_map(|line| line.split_whitespace().nth(1).map(str::to_owned))
        .collect())
}

/// Like [`per_seed`], for any workload with its default built-in node.
fn per_workload(quipu: &Path, workload: &str) -> Result<Row> {
    const SEEDS: u32 = 20;
    let samples = repeated(5, || {
        let mut command = Command::new(quipu);
        command.args([
            "explore",
            "-w",
            workload,
            "--nemesis",
            "partition",
            "--json",
            "--shrink-runs",
            "0",
        ]);
        command.args(["--seeds", &SEEDS.to_string(), "--jobs", "1"]);

        let started = Instant::now();
        output_of(&mut command)?;
        Ok(started.elapsed().as_secs_f64() * 1000.0 / f64::from(SEEDS))
    })?;

    Ok(Row::new(
        format!("the same, workload {workload}"),
        &samples,
        "ms per seed",
        Target::AtMost(50.0),
    ))
}

/// Measures the seconds that each history checker takes, with the example `speed` of `quipu-histories`.
fn checkers(root: &Path) -> Result<Vec<Row>> {
    let mut times: BTreeMap<String, Vec<f64>> = BTreeMap::new();
    for _ in 0..5 {
        let output =
            output_of(Command::new(root.join("target/release/examples/speed")).arg("seconds"))?;
        for line in output.lines() {
            let (name, seconds) = line
                .rsplit_once(": ")
                .context("the example printed something else")?;
            let seconds = seconds
                .parse()
                .with_context(|| format!("`{seconds}` is not a time"))?;
            times
                .entry(format!("checking {name}"))
                .or_default()
                .push(seconds);
        }
    }

    Ok(times
        .into_iter()
        .map(|(name, samples)| Row::new(name, &samples, "s", Target::AtMost(2.0)))
        .collect())
}

/// Measures the speedup of `quipu explore` on two threads over one.
fn scaling(quipu: &Path) -> Result<Row> {
    let samples = repeated(7, || {
        Ok(explore(quipu, "chain", 400, 1)? / explore(quipu, "chain", 400, 2)?)
    })?;
    Ok(Row::new(
        "explore on two threads against one".into(),
        &samples,
        "times as fast",
        Target::AtLeast(1.6),
    ))
}

/// Runs `quipu explore` on the g-counter workload, and returns its wall time in seconds.
fn explore(quipu: &Path, node: &str, seeds: u32, jobs: u32) -> Result<f64> {
    let mut command = Command::new(quipu);
    command.args([
        "explore",
        "-w",
        "g-counter",
        "--nemesis",
        "partition",
        "--json",
        "--shrink-runs",
        "0",
        "--node",
        node,
    ]);
    command.args(["--seeds", &seeds.to_string(), "--jobs", &jobs.to_string()]);

    let started = Instant::now();
    output_of(&mut command)?;
    Ok(started.elapsed().as_secs_f64())
}

/// Runs a real-time test of child processes. Returns two rows: the wall time beyond the test's nominal duration, and
/// the CPU time of the harness.
fn child_processes(root: &Path, quipu: &Path, counter: &Path) -> Result<[Row; 2]> {
    let mut overheads = Vec::new();
    let mut cpu_samples = Vec::new();
    for _ in 0..3 {
        let mut command = test_command(root, quipu, counter, "chain")?;
        command.args([
            "--node-count",
            "3",
            "--rate",
            "100",
            "--time-limit",
            "20",
            "--nemesis",
            "partition",
        ]);

        let started = Instant::now();
        let mut child = command
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        // `/proc` has the CPU time only until the child is reaped, so the last reading counts.
        let mut used = 0.0;
        while child.try_wait()?.is_none() {
            if let Some([user, system]) = cpu_times(child.id()) {
                used = user + system;
            }
            std::thread::sleep(Duration::from_millis(20));
        }

        // The test has 20 s of load and 10 s of quiet time.
        overheads.push(started.elapsed().as_secs_f64() - 30.0);
        cpu_samples.push(used);
    }

    let name = "the same with child processes: wall time beyond load and quiet time";
    Ok([
        Row::new(name.into(), &overheads, "s", Target::AtMost(0.5)),
        Row::new(
            "the same: CPU time of the harness".into(),
            &cpu_samples,
            "s",
            Target::AtMost(1.0),
        ),
    ])
}

/// Measures the operations per second that the harness reaches with `--rate 5000` and 5 nodes.
fn high_rate(root: &Path, quipu: &Path, counter: &Path) -> Result<Row> {
    let samples = repeated(3, || {
        let mut command = test_command(root, quipu, counter, "gossip")?;
        command.args(["--node-count", "5", "--rate", "5000"]);
        command.args(["--time-limit", "5", "--quiet-time", "1", "--json"]);
        output_of(&mut command)?;

        let history = fs::read_to_string(root.join("target/xtask/bench/history.jsonl"))
            .context("cannot read the history")?;
        let invoked = history
            .lines()
            .filter(|line| line.contains(r#""type":"invoke""#));
        Ok(invoked.filter(|line| !line.contains(r#""final""#)).count() as f64 / 5.0)
    })?;

    Ok(Row::new(
        "--rate 5000 with 5 nodes".into(),
        &samples,
        "operations a second",
        Target::AtLeast(4750.0),
    ))
}

/// Returns a `quipu test` command that runs `maelstrom-counter NODE` as child processes.
fn test_command(root: &Path, quipu: &Path, counter: &Path, node: &str) -> Result<Command> {
    let mut command = Command::new(quipu);
    command.args(["test", "-w", "g-counter", "--seed", "1"]);
    command.arg("--out").arg(root.join("target/xtask/bench"));
    command
        .arg("--bin")
        .arg(write_wrapper_script(root, counter, node)?);
    Ok(command)
}

/// Writes a script that runs `maelstrom-counter NODE`, and returns its path.
///
/// A program's own arguments must come last on the command line of `quipu test`. The script needs none, so callers can
/// append flags.
fn write_wrapper_script(root: &Path, counter: &Path, node: &str) -> Result<PathBuf> {
    let path = root.join(format!("target/xtask/counter-{node}.sh"));
    let script = format!("#!/bin/sh\nexec '{}' {node}\n", counter.display());

    fs::create_dir_all(root.join("target/xtask"))
        .and_then(|()| fs::write(&path, script))
        .and_then(|()| fs::set_permissions(&path, fs::Permissions::from_mode(0o755)))
        .with_context(|| format!("cannot write {}", path.display()))?;
    Ok(path)
}

/// Milliseconds from the start of `maelstrom-counter` to its `init_ok`.
fn startup_time(counter: &Path) -> Result<Row> {
    let samples = repeated(21, || {
        let started = Instant::now();
        let mut child = start_node(counter, "chain")?;
        write_line(&mut child, INIT)?;
        let mut line = String::new();
        BufReader::new(child.stdout.as_mut().context("no stdout")?).read_line(&mut line)?;
        let took = started.elapsed().as_secs_f64() * 1000.0;

        stop_node(child)?;
        if line.contains("init_ok") {
            Ok(took)
        } else {
            Err(anyhow!("init was answered with {line}"))
        }
    })?;

    Ok(Row::new(
        "maelstrom-counter from start to init_ok".into(),
        &samples,
        "ms",
        Target::AtMost(10.0),
    ))
}

const INIT: &str = r#"{"src":"c0","dest":"n0","body":{"type":"init","msg_id":1,"node_id":"n0","node_ids":["n0","n1","n2"]}}"#;

/// Requests per second that `gossip` answers through stdin and stdout, half adds and half reads.
fn throughput(counter: &Path) -> Result<Row> {
    const REQUESTS: usize = 300_000;
    // This program is not optimized, so it creates the requests and counts the replies outside of the measured time.
    let requests = format!("{INIT}\n{}", requests(REQUESTS));
    let samples = repeated(5, || {
        let mut child = start_node(counter, "gossip")?;
        let mut input = child.stdin.take().context("no stdin")?;
        let requests = requests.clone();

        let started = Instant::now();
        // The node exits at the end of its input.
        let writer = std::thread::spawn(move || input.write_all(requests.as_bytes()));
        let output = child.wait_with_output()?;
        let took = started.elapsed().as_secs_f64();
        writer
            .join()
            .map_err(|_| anyhow!("the writer panicked"))??;

        // The node also gossips to its peers, so only replies to the client count.
        let answered = String::from_utf8_lossy(&output.stdout)
            .lines()
            .filter(|line| line.contains(r#""dest":"c9""#))
            .count();
        if answered != REQUESTS {
            bail!("the node answered {answered} of {REQUESTS} requests");
        }
        Ok(REQUESTS as f64 / took)
    })?;

    Ok(Row::new(
        "maelstrom-counter gossip through stdin and stdout".into(),
        &samples,
        "requests a second",
        Target::AtLeast(100_000.0),
    ))
}

/// Returns `count` requests of the client `c9`, one on each line: alternately an add and a read.
fn requests(count: usize) -> String {
    let mut all = String::with_capacity(count * 80);
    for id in 1..=count {
        let body = if id % 2 == 0 {
            r#""type":"read""#
        } else {
            r#""type":"add","delta":3"#
        };
        let _ = writeln!(
            all,
            r#"{{"src":"c9","dest":"n0","body":{{{body},"msg_id":{id}}}}}"#
        );
    }
    all
}

fn start_node(counter: &Path, kind: &str) -> Result<Child> {
    Command::new(counter)
        .arg(kind)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .with_context(|| format!("cannot start {}", counter.display()))
}

fn write_line(child: &mut Child, line: &str) -> Result<()> {
    let input = child.stdin.as_mut().context("no stdin")?;
    writeln!(input, "{line}")?;
    Ok(input.flush()?)
}

/// Closes a node's stdin, and waits until it exits.
fn stop_node(mut child: Child) -> Result<()> {
    drop(child.stdin.take());
    let mut rest = Vec::new();
    if let Some(mut output) = child.stdout.take() {
        output.read_to_end(&mut rest)?;
    }
    child.wait()?;
    Ok(())
}

/// Runs a command and returns its stdout. The exit codes 0, 1 and 2 are verdicts of a test; any other is an error.
fn output_of(command: &mut Command) -> Result<String> {
    let output = command
        .output()
        .with_context(|| format!("cannot run {command:?}"))?;
    match output.status.code() {
        Some(0..=2) => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        code => Err(anyhow!(
            "{command:?} ended with {code:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        )),
    }
}

/// Calls `measure` several times, and returns the samples.
fn repeated(times: usize, mut measure: impl FnMut() -> Result<f64>) -> Result<Vec<f64>> {
    (0..times).map(|_| measure()).collect()
}
