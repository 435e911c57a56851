//! `quipu backup`: a verified copy of a data directory.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use quipu_admin::data_dir::{backup, default_data, verify};
use quipu_admin::format_size;
use serde_json::json;

use super::progress::with_steps;
use crate::exit::Exit;
use crate::terminal::{eprint_line, print_line};

/// Back up the data directory of a running server.
///
/// The server must run on this machine, and keeps serving clients. The backup is a point-in-time snapshot. It exists
/// only once it is complete and all its checksums are verified. `quipu restore` makes a data directory from it.
///
/// In a sharded cluster, back up every machine. The command names the ranges that the backup lacks.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct BackupCommand {
    /// Directory for the backup; must be new or empty
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Data directory of the server
    #[arg(long, value_name = "DIR", env = "QUIPU_DATA", default_value_os_t = default_data())]
    data: PathBuf,
    /// Verify the existing backup in DIR, and write nothing
    #[arg(long)]
    verify: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

const EXAMPLES: &str = "\
Examples:
  quipu backup backups/today
  quipu backup backups/today --data /var/lib/quipu
  quipu backup --verify backups/today";

impl BackupCommand {
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        let result = with_steps(|progress| {
            if self.verify {
                verify(&self.directory, progress)
            } else {
                backup(&self.data, &self.directory, progress)
            }
        });
        let backup = result.map_err(Exit::crash)?;

        let directory = self.directory.display().to_string();
        let size = format_size(backup.size);
        let coverage = &backup.coverage;
        print_line(if self.json {
            let report = json!({
                "directory": directory,
                "bytes": backup.size,
                "file_checksums": backup.has_file_checksums,
                "ranges_total": coverage.total,
                "ranges": coverage.present,
                "missing_ranges": coverage.missing(),
            });
            report.to_string()
        } else if self.verify {
            format!("{directory} is intact, and has {size}")
        } else {
            format!("{directory} has {size}")
        });

        if coverage.is_partial() && !self.json {
            print_line(format!("It {coverage}. Back up their machines too."));
        }
        if !backup.has_file_checksums {
            eprint_line(
                "only the records were verified: the directory has no SHA256SUMS, or a server has opened it",
            );
        }
        Ok(ExitCode::SUCCESS)
    }
}
