//! `quipu backup`: a copy of a data directory.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use quipu_admin::data_dir::{backup, default_data};
use quipu_admin::format_size;

use crate::exit::Exit;
use crate::terminal::{ProgressLine, print_line};

/// Back up the data directory of a running server.
///
/// The server must run on this machine, and keeps serving clients. The backup is a point-in-time snapshot.
/// `quipu serve --data DIR --alone` opens it. Omit `--alone` only to replace a lost site.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct BackupCommand {
    /// Directory for the backup; must be new or empty
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Data directory of the server
    #[arg(long, value_name = "DIR", env = "QUIPU_DATA", default_value_os_t = default_data())]
    data: PathBuf,
}

const EXAMPLES: &str = "\
Examples:
  quipu backup backups/today
  quipu backup backups/today --data /var/lib/quipu
  quipu serve --data backups/today --port 7009 --alone     # inspect the backup";

impl BackupCommand {
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        let mut line = ProgressLine::new();
        let size = backup(&self.data, &self.directory, |size| {
            line.update(|| format_size(size));
        });
        line.finish();

        let size = size.map_err(Exit::crash)?;
        print_line(format!(
            "{} has {}",
            self.directory.display(),
            format_size(size)
        ));
        Ok(ExitCode::SUCCESS)
    }
}
