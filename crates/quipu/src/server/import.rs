//! `quipu import`: loads the data in Redis's files into a server.

use std::fs;
use std::io::ErrorKind;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use clap::Args;
use quipu_server::migration::{Import, ImportError, Summary, import_files, parse_cluster_node};
use quipu_server::{Remote, RemoteErrorKind};

use super::connection::{Access, reject_url};
use super::format_size;
use crate::exit::Exit;
use crate::interrupt;
use crate::terminal::{ProgressLine, eprint_line, now, print_line};

/// Import RDB or AOF files from Redis or Valkey into a running server.
///
/// All types, databases, expiry times and functions are imported. The exit code is 0 if everything was imported, 1 if
/// something was skipped, and 255 if a file is corrupt.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct ImportCommand {
    /// Files from Redis 6.2 to 8 or Valkey: dump.rdb, an append-only file, or the appendonlydir directory
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// Overwrite keys that already exist on the server; without this flag, they are kept
    #[arg(long)]
    replace: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    access: Access,
}

const EXAMPLES: &str = "\
Examples:
  quipu import /var/lib/redis/dump.rdb
  quipu import /var/lib/redis/appendonlydir --server 127.0.0.1:7001 --replace
  quipu import dump.rdb --server rediss://admin:PASSWORD@cache.example:6380";

impl ImportCommand {
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        reject_url(
            &self.files,
            "name the target with --server, or use REPLICAOF to read from a running Redis",
        )?;
        if self.access.database() != 0 {
            return Err(Exit::usage(
                "keys keep the databases that they have in the file: remove the number from --server",
            ));
        }

        let begin = now();
        interrupt::listen_with_sigterm();
        let mut line = ProgressLine::new();
        let mut summary = Summary::default();
        let mut result = Ok(());
        for (access, slots) in self.servers()? {
            let failed = |error| Exit::usage(access.describe_error(&error));
            let remote = access.remote().map_err(failed)?;
            let mut server = remote.open().map_err(failed)?;
            server.wait_while_alive(&remote).map_err(failed)?;
            let mut import = Import::new(server, self.replace).map_err(Exit::usage)?;
            if let Some(slots) = slots {
                import.take_only(slots);
            }

            // The thread that reports stalls stops when `_running` is dropped.
            let (_running, end) = channel();
            thread::spawn(move || report_stalls(&access.address(), &remote, &end));
            result = self.import(&mut import, &mut line);
            summary.add(import.summary());
            if result.is_err() || interrupt::is_requested() {
                break;
            }
        }
        line.finish();

        if self.json {
            print_line(json(&summary, result.as_ref().err()));
        } else {
            print_summary(&summary, begin.elapsed().as_secs_f64());
        }
        match result {
            Ok(()) => Ok(interrupt::exit_code_or(u8::from(!summary.left_out.is_empty())).into()),
            Err(error) => Err(Exit::crash(error)),
        }
    }
}

/// The polling interval for a server that may not be able to write.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The number of hash slots of Redis Cluster.
const SLOTS: usize = 16_384;

/// The slots of a server.
type Slots = Vec<RangeInclusive<u16>>;

impl ImportCommand {
    /// Returns each server of a sharded cluster with its hash slots, or the single server with `None`.
    ///
    /// Fails unless the servers cover all slots.
    fn servers(&self) -> Result<Vec<(Access, Option<Slots>)>, Exit> {
        let nodes = match self.access.call(&["CLUSTER", "NODES"]) {
            Ok(nodes) => nodes.concat(),
            // A server without a cluster replies with an error. The import reports other error replies later.
            Err(error) if error.kind() == ErrorKind::Other => {
                return Ok(vec![(self.access.clone(), None)]);
            }
            Err(error) => return Err(Exit::usage(self.access.describe_error(&error))),
        };

        let servers: Vec<_> = nodes.lines().filter_map(parse_cluster_node).collect();
        let served: usize = servers
            .iter()
            .flat_map(|(_, slots)| slots)
            .map(ExactSizeIterator::len)
            .sum();
        if served != SLOTS {
            return Err(Exit::crash(format!(
                "the cluster serves {served} of {SLOTS} slots: start all its servers first"
            )));
        }

        Ok(servers
            .into_iter()
            .map(|(address, slots)| (self.access.with_address(&address), Some(slots)))
            .collect())
    }

    /// Sends the files to one server, and shows the progress.
    fn import(&self, import: &mut Import, line: &mut ProgressLine) -> Result<(), ImportError> {
        let size: u64 = self.files.iter().map(|file| total_size(file)).sum();
        import_files(import, &self.files, &mut |summary, read| {
            line.update(|| {
                format!(
                    "{}, {} of {}",
                    describe_contents(summary),
                    format_size(read.min(size)),
                    format_size(size)
                )
            });
            interrupt::break_if_requested()
        })
    }
}

/// Reports why an import is stalled, until `end` closes. A server that cannot write its log holds back the replies to
/// earlier writes, so this probes it on another connection.
fn report_stalls(address: &str, remote: &Remote, end: &Receiver<()>) {
    let probe = || {
        let mut connection = remote.open()?;
        connection.set_timeout(POLL_INTERVAL)?;
        // This write changes nothing.
        connection.call(&["SETRANGE", "", "0", ""])
    };

    let mut reported = String::new();
    while end.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        if let Err(error) = probe()
            && RemoteErrorKind::of(&error) == RemoteErrorKind::CannotWrite
            && error.to_string() != reported
        {
            reported = error.to_string();
            eprint_line(format!("waiting for {address}: {reported}"));
        }
    }
}

/// Returns the size of a file, or of the files in a directory.
fn total_size(path: &Path) -> u64 {
    let sizes =
        fs::read_dir(path).map(|files| files.flatten().filter_map(|file| file.metadata().ok()));
    match sizes {
        Ok(sizes) => sizes.map(|file| file.len()).sum(),
        Err(_) => fs::metadata(path).map_or(0, |file| file.len()),
    }
}

/// Describes the imported data: `5 keys, 1 function libraries`.
fn describe_contents(summary: &Summary) -> String {
    let mut parts = vec![format!("{} keys", summary.keys)];
    for (count, what) in [
        (summary.libraries, "function libraries"),
        (summary.commands, "commands"),
    ] {
        if count > 0 {
            parts.push(format!("{count} {what}"));
        }
    }
    parts.join(", ")
}

fn print_summary(summary: &Summary, seconds: f64) {
    print_line(format!(
        "imported {} in {seconds:.1} s",
        describe_contents(summary)
    ));
    if summary.expired > 0 {
        print_line(format!("{} keys had expired", summary.expired));
    }
    for (reason, left_out) in &summary.left_out {
        eprint_line(format!("left out: {}", left_out.describe(reason)));
    }
}

fn json(summary: &Summary, error: Option<&ImportError>) -> String {
    let left_out = summary.left_out.iter().map(|(reason, left_out)| {
        serde_json::json!({ "reason": reason, "count": left_out.count, "names": left_out.names })
    });
    serde_json::json!({
        "keys": summary.keys,
        "libraries": summary.libraries,
        "commands": summary.commands,
        "expired": summary.expired,
        "left_out": left_out.collect::<Vec<_>>(),
        "interrupted": interrupt::is_requested(),
        "error": error.map(ToString::to_string),
    })
    .to_string()
}
