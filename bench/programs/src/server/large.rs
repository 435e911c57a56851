//! The benchmark `large`: the peak memory of a server and its replica with one large value, compared with Valkey.
//!
//! Each result is the peak resident set size during a step, minus that of the empty server. A step lasts until the
//! servers are idle again, so it includes any snapshot or log rewrite that it causes. Valkey's child processes are not
//! counted.

use std::thread::sleep;
use std::time::Duration;

use anyhow::{Result, anyhow, bail};

use super::client::Client;
use super::servers::{Server, start_quipu_pair, start_valkey_pair};
use super::{NO_ROW, Options, Table};

/// The target for each peak, as a multiple of the value's size.
const MAX_PEAK_RATIO: f64 = 2.0;
/// The allowance for buffers, on top of [`MAX_PEAK_RATIO`].
const BUFFER_BYTES: f64 = 32e6;

/// The rows: a name, and the commands that write, overwrite and read the value. `#` stands for the value.
const CASES: [(&str, [&str; 3]); 4] = [
    ("`SET`", ["SET k #", "SET k #", "GET k"]),
    ("`SET EX`", ["SET k # EX 3600", "SET k # EX 3600", "GET k"]),
    (
        "`HSET`",
        ["HSET k field #", "HSET k field #", "HGET k field"],
    ),
    ("`RPUSH`, `LSET`", ["RPUSH k #", "LSET k 0 #", "LINDEX k 0"]),
];

/// The titles of the measured columns.
const STEPS: [&str; 6] = [
    "write",
    "its replica",
    "read",
    "overwrite",
    "its replica",
    "restart",
];

pub(super) fn measure(options: &Options) -> Result<Vec<String>> {
    let cases: Vec<_> = CASES
        .iter()
        .filter(|(name, _)| options.is_selected(name))
        .collect();
    if cases.is_empty() {
        bail!(NO_ROW);
    }

    let megabytes = options
        .megabytes
        .unwrap_or(if options.is_quick { 64 } else { 512 });
    let size = (megabytes << 20) as f64;
    let title = format!("Peak memory as a multiple of one value of {megabytes} MB:");
    let mut table = Table::new(&title, &[&["command", "server"], &STEPS[..]].concat());
    for (name, commands) in cases {
        eprintln!("large: {name}");

        let ours = peaks(
            start_quipu_pair(options, &options.clean_directory(), "everysec")?,
            commands,
            megabytes << 20,
        )?;
        let mut cells = vec!["quipu serve".to_owned()];
        for (step, peak) in STEPS.iter().zip(ours) {
            cells.push(table.checked_cell(
                &format!("{name}: {step}"),
                peak / size,
                peak <= MAX_PEAK_RATIO * size + BUFFER_BYTES,
            ));
        }
        table.add(name, &cells);

        // The default limit would disconnect the replica.
        let valkey = start_valkey_pair(
            options,
            &options.clean_directory(),
            &["--client-output-buffer-limit", "replica 0 0 0"],
        )?;
        let theirs =
            peaks(valkey, commands, megabytes << 20)?.map(|peak| format!("{:.2}", peak / size));
        table.add("", &[&["Valkey".to_owned()], &theirs[..]].concat());
    }
    Ok(table.finish())
}

/// Runs the commands with a value of `size` bytes, and returns the peak memory of each of the [`STEPS`] in bytes.
fn peaks(pair: [Server; 2], [write, overwrite, read]: &[&str; 3], size: usize) -> Result<[f64; 6]> {
    let [mut server, replica] = pair;
    let idle = peaks_once_idle(&server, &replica)?;
    let added = |[peak, replica_peak]: [f64; 2]| [peak - idle[0], replica_peak - idle[1]];

    let mut value = random_bytes(size);
    call(&server, write, &value)?;
    let written = added(peaks_once_idle(&server, &replica)?);

    ensure_reply(&server, read, &value)?;
    let [reading, _] = added(peaks_once_idle(&server, &replica)?);

    value.reverse();
    call(&server, overwrite, &value)?;
    let overwritten = added(peaks_once_idle(&server, &replica)?);
    ensure_reply(&replica, read, &value)?;

    drop(replica);
    server.restart()?;
    wait_until_idle(&server)?;
    let restarted = server.take_peak()? - idle[0];
    ensure_reply(&server, read, &value)?;

    Ok([
        written[0],
        written[1],
        reading,
        overwritten[0],
        overwritten[1],
        restarted,
    ])
}

/// Waits until both servers are idle, and returns their peaks since the previous call.
fn peaks_once_idle(server: &Server, replica: &Server) -> Result<[f64; 2]> {
    server.wait_for_replica()?;
    wait_until_idle(server)?;
    wait_until_idle(replica)?;
    Ok([server.take_peak()?, replica.take_peak()?])
}

/// Waits until a server has used almost no CPU time for a second, and is not rewriting its log.
pub(super) fn wait_until_idle(server: &Server) -> Result<()> {
    server.wait_until("becomes idle", || {
        let before = server.cpu_seconds()?;
        sleep(Duration::from_secs(1));
        let rewrites =
            server.info("aof_rewrite_scheduled")? + server.info("aof_rewrite_in_progress")?;
        Ok(server.cpu_seconds()? - before < 0.03 && rewrites == 0.0)
    })
}

/// Sends a command in which `#` stands for `value`.
fn call(server: &Server, line: &str, value: &[u8]) -> Result<Vec<Vec<u8>>> {
    let args: Vec<_> = line
        .split(' ')
        .map(|arg| if arg == "#" { value } else { arg.as_bytes() })
        .collect();
    Client::new(server.port)?.call(&args)
}

/// Fails unless a command returns `value`.
fn ensure_reply(server: &Server, line: &str, value: &[u8]) -> Result<()> {
    if call(server, line, &[])? == [value] {
        Ok(())
    } else {
        Err(anyhow!("`{line}` returned another value"))
    }
}

/// Returns bytes that no server can compress: a repeated block that is longer than the window of LZF.
fn random_bytes(size: usize) -> Vec<u8> {
    let states = std::iter::successors(Some(1_u64), |state| {
        Some(
            state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1),
        )
    });
    let block: Vec<u8> = states
        .take(1 << 20)
        .map(|state| state.to_be_bytes()[0])
        .collect();
    block.repeat(size / block.len())
}
