//! End-to-end tests of `quipu serve`, with real processes, sockets and disks.
//!
//! Most tests start a `Site` of `quipu-testkit`, and talk to it through a `Client`. The first site of a cluster, usually
//! paris, is its home. A `Proxy` between sites adds delays and partitions.
//!
//! A test that needs another program is marked `ignore`, and fails if it runs without that program. `cargo xtask setup`
//! provides the programs, and `cargo xtask test` runs the tests whose programs are present. It also runs the slow ones.

#![expect(clippy::unwrap_used, reason = "a test that cannot continue has failed")]

mod arguments;
mod backups;
mod blocking;
mod buffers;
mod catching_up;
mod certificates;
mod clients;
#[cfg(target_os = "linux")]
mod clocks;
mod commands;
mod crashes;
mod credentials;
mod deploy;
#[cfg(target_os = "linux")]
mod disk_errors;
mod disk_space;
mod doctor;
mod drift;
mod eviction;
mod exactly_once;
mod examples;
mod failover;
mod following;
mod formats;
mod growth;
mod homes;
mod hostile;
mod http;
mod http_limits;
#[cfg(target_os = "linux")]
mod large_values;
mod log_faults;
mod log_limits;
mod log_secret;
mod log_strangers;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod lua;
mod messages;
mod metrics;
mod migration;
mod nats;
mod nats_cluster;
mod nats_setups;
mod outages;
mod pairwise;
mod probes;
mod production;
mod prometheus;
mod protocol;
mod pubsub;
mod ranges;
mod readiness;
mod redis;
mod redis_conf;
mod refusals;
mod repair;
mod restore;
mod routes;
mod saved_files;
mod scripts;
mod secrets;
mod sentinel;
mod settings;
mod sharded_http;
mod shared_log;
mod sites;
mod slot_map;
mod slow_link;
mod starting;
mod states;
mod status;
mod stock;
mod streams;
mod tls;
mod tokens;
mod tracking;
mod upgrade;
mod urls;
mod users;
mod websocket;

use std::io::Read;
use std::process::Output;
use std::sync::atomic::{AtomicBool, Ordering};

use quipu_testkit::{Process, Run, Site, TempDir, quipu_command, tool_command};

/// Returns the length of a site's newest WAL file, without the zeros at its end.
fn wal_length(site: &Site) -> u64 {
    let mut bytes = Vec::new();
    site.open_newest("log-").read_to_end(&mut bytes).unwrap();
    let last = bytes.iter().rposition(|byte| *byte != 0);
    last.map_or(0, |last| last as u64 + 1)
}

/// Runs `quipu` in `dir` until it exits. Returns its exit code, and its stdout followed by its stderr.
/// The process trusts only the certificate authority in `ca.crt` there, instead of the system's.
fn run_quipu(dir: &TempDir, line: &str) -> (Option<i32>, String) {
    let output = quipu_command(line)
        .current_dir(dir)
        .env("SSL_CERT_FILE", "ca.crt")
        .env_remove("SSL_CERT_DIR")
        .run();
    (output.status.code(), printed(&output))
}

/// Like [`run_quipu`], for a command that connects to a site.
fn run_quipu_at(site: &Site, line: &str) -> (Option<i32>, String) {
    run_quipu(
        &site.dir,
        &format!("{line} --server 127.0.0.1:{}", site.port),
    )
}

/// Returns the stdout of a program, followed by its stderr.
fn printed(output: &Output) -> String {
    String::from_utf8([&output.stdout[..], &output.stderr].concat()).unwrap()
}

/// Starts `quipu serve` in `dir`. Unlike a [`Site`], it gets only these options, has its real delays, and may fail to
/// start or have no TCP port.
fn spawn_server(dir: &TempDir, options: &str) -> Process {
    Process::spawn(
        "quipu serve",
        quipu_command(&format!("serve {options}")).current_dir(dir),
    )
}

/// Starts another program in `dir`, with arguments that are separated by spaces.
fn spawn_tool(dir: &TempDir, name: &str, arguments: &str) -> Process {
    let mut command = tool_command(name);
    Process::spawn(
        name,
        command.args(arguments.split_whitespace()).current_dir(dir),
    )
}

/// Checks independent cases at the same time, each on a thread. This suits cases that mostly wait.
fn check_concurrently<T: Send>(cases: impl IntoIterator<Item = T>, check: impl Fn(T) + Sync) {
    std::thread::scope(|scope| {
        for case in cases {
            scope.spawn(|| check(case));
        }
    });
}

/// Runs `action`, and then sets `is_over`, even after a panic. A scope waits for its threads before it reports a panic,
/// so it would hang if they kept running.
fn run_then_stop(is_over: &AtomicBool, action: impl FnOnce()) {
    let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(action));
    is_over.store(true, Ordering::Relaxed);
    result.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
}
