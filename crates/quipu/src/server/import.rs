//! `quipu import`: loads the data in Redis's files into a server.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use quipu_admin::format_size;
use quipu_admin::import::{FileImport, Imported};
use quipu_server::migration::{ImportError, Summary};

use super::connection::{AccessFlags, reject_url};
use crate::exit::{Exit, Status};
use crate::interrupt;
use crate::terminal::{ProgressLine, eprint_line, now, print_line};

/// Import RDB or AOF files from Redis or Valkey into a running server.
///
/// All types, databases, expiry times and functions are imported. The exit code is 0 if everything was imported, 1 if
/// something was skipped, and 255 if a file is corrupt.
///
/// A file that Quipu has exported lacks IDs, stocks, fencing tokens, users and modes. If the server had any, they are
/// listed, and the exit code is 1. An export without such a list causes only a warning. `quipu backup` and
/// `quipu split` keep everything.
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
    server: AccessFlags,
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
        let import = FileImport {
            access: self.server.access(),
            files: &self.files,
            replace: self.replace,
            warn: eprint_line,
            is_interrupted: interrupt::is_requested,
        };

        let begin = now();
        interrupt::listen_with_sigterm();
        let mut line = ProgressLine::new();
        let Imported { summary, error } = import.run(&mut |summary, read, size| {
            line.update(|| {
                let [read, size] = [read, size].map(format_size);
                format!("{}, {read} of {size}", describe_contents(summary))
            });
        })?;
        line.finish();

        if self.json {
            print_line(json(&summary, error.as_ref()));
        } else {
            print_summary(&summary, begin.elapsed().as_secs_f64());
        }
        match error {
            None => Ok(interrupt::status_or(Status::passed_if(summary.left_out.is_empty())).into()),
            Some(error) => Err(Exit::crash(error)),
        }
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
    for warning in &summary.warnings {
        eprint_line(format!("warning: {warning}"));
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
        "warnings": summary.warnings,
        "interrupted": interrupt::is_requested(),
        "error": error.map(ToString::to_string),
    })
    .to_string()
}
