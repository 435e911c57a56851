//! `quipu split`: divides the data of stopped servers into more ranges.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;
use std::{env, slice};

use clap::Args;
use quipu_server::settings::{Sources, load};
use quipu_server::split::{SplitPlan, SplitSummary, split};
use quipu_server::{Config, format_ranges};
use serde_json::json;

use super::progress::with_messages;
use crate::exit::Exit;
use crate::terminal::{eprint_line, print_line};

/// Divide a stopped server's data into more ranges (shards).
///
/// Stop all servers, split each data directory, and start them with the new --ranges. All data is kept, including the
/// IDs of retries, fencing tokens and users. A split cannot be undone, so make a backup first. After an interruption, run
/// the command again.
///
/// Servers that hold the same keys must be split together: name all their directories, or run the command with
/// --shared-log at all their machines at the same time. Each gets the writes that only the others have.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct SplitCommand {
    /// New number of ranges: a multiple of the present one, or any number for an unsharded server
    #[arg(long, value_name = "N")]
    ranges: u16,

    /// Data directory; can be repeated [default: that of `quipu serve`]
    #[arg(long, value_name = "DIR")]
    data: Vec<PathBuf>,

    /// NATS address of the cluster's shared log, or of the one that it will use
    #[arg(long, value_name = "URL", alias = "log")]
    shared_log: Option<String>,

    /// File with the cluster's secret, which the shared log requires if the servers have one
    #[arg(long, value_name = "FILE")]
    secret_file: Option<String>,

    /// The server's configuration file, for its data directory, its shared log, and the credentials and certificates
    /// for NATS. The server's environment variables apply too
    #[arg(long, value_name = "FILE", env = "QUIPU_CONFIG")]
    config: Option<PathBuf>,

    /// Longest time to wait for the other machines
    #[arg(long, value_name = "SECONDS", default_value_t = 120)]
    timeout: u64,

    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

const EXAMPLES: &str = "\
Examples:
  # One server
  quipu split --ranges 4
  # Two servers on this machine
  quipu split --ranges 4 --data paris --data tokyo
  # At each machine of a cluster
  quipu split --ranges 8 --shared-log nats://nats:4222
  # With the settings of a configuration file
  quipu split --ranges 8 --config /etc/quipu.conf";

impl SplitCommand {
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        let config = self.server_settings()?;
        let result = with_messages(|progress| {
            split(&SplitPlan {
                directories: if self.data.is_empty() {
                    slice::from_ref(&config.data)
                } else {
                    &self.data
                },
                ranges: self.ranges,
                config: &config,
                timeout: Duration::from_secs(self.timeout),
                progress,
            })
        });

        self.print(&result.map_err(Exit::usage)?);
        Ok(ExitCode::SUCCESS)
    }

    fn server_settings(&self) -> Result<Config, Exit> {
        let flags = [
            ("shared-log", &self.shared_log),
            ("secret-file", &self.secret_file),
        ];
        let flags = flags
            .into_iter()
            .filter_map(|(name, value)| Some((name.to_owned(), value.clone()?)));
        let sources = Sources {
            flags: flags.collect(),
            variable: &|name| env::var(name).ok(),
            file: self.config.clone(),
        };
        Ok(load(&sources).map_err(Exit::usage)?.config)
    }

    fn print(&self, summary: &SplitSummary) {
        let SplitSummary {
            directories,
            remaining,
            notes,
        } = summary;
        let count = self.ranges;
        if self.json {
            let directories: Vec<_> = directories
                .iter()
                .map(|(path, ranges)| json!({ "directory": path.to_string_lossy(), "ranges": ranges }))
                .collect();
            let report = json!({
                "ranges": count,
                "directories": directories,
                "remaining_ranges": remaining,
                "notes": notes,
            });
            return print_line(report.to_string());
        }

        for (path, ranges) in directories {
            print_line(format!(
                "{} has the ranges {} of {count}",
                path.display(),
                format_ranges(ranges)
            ));
        }
        if !remaining.is_empty() {
            print_line(format!(
                "The old ranges {} are not split yet. Run this command at their machines too.",
                format_ranges(remaining)
            ));
        }
        notes.iter().for_each(eprint_line);
        eprint_line(format!(
            "when all directories are split, start the servers with --ranges {count}"
        ));
    }
}
