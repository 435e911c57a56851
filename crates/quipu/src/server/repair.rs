//! `quipu repair`: recovers a corrupt data directory.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use quipu_admin::data_dir::{Repaired, repair, repair_target};
use quipu_server::shell_quote;

use super::progress::with_messages;
use crate::exit::Exit;
use crate::terminal::{eprint_line, print_line};

/// Recover the valid data from a corrupt data directory.
///
/// The data is written to a new directory, and the corrupt one is not changed. After its start, a site (a replica that
/// accepts writes) fetches the missing data from the other sites. If there is no other site, use --alone.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct RepairCommand {
    /// Corrupt data directory
    directory: PathBuf,
    /// Directory for the recovered data [default: DIRECTORY-repaired]
    #[arg(long, value_name = "DIR")]
    to: Option<PathBuf>,
    /// Name of the site, if it is missing from the directory
    #[arg(long, value_name = "NAME")]
    site: Option<String>,
    /// Recover without other sites: skip the lost data, list the keys that may be wrong, and start a new cluster
    #[arg(long)]
    alone: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

const EXAMPLES: &str = "\
Examples:
  quipu repair quipu-data && quipu serve --data quipu-data-repaired
  quipu repair quipu-data --alone --to repaired --json";

impl RepairCommand {
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        let target = self
            .to
            .clone()
            .unwrap_or_else(|| repair_target(&self.directory));

        let result = with_messages(|show| {
            let progress = &mut |file: &str| show(format!("reading {file}"));
            repair(
                &self.directory,
                &target,
                self.site.as_deref(),
                self.alone,
                progress,
            )
        });

        let repaired = result.map_err(Exit::usage)?;
        let target = target.display().to_string();
        if self.json {
            print_line(json(&repaired, &target));
        } else {
            self.report(&repaired, &target);
        }
        Ok(ExitCode::SUCCESS)
    }

    fn report(&self, repaired: &Repaired, target: &str) {
        print_line(format!("{target} has {} valid records", repaired.records));
        for lost in &repaired.lost {
            let part = match lost.until {
                0 => "the whole file".to_owned(),
                until => format!("bytes {} to {until}", lost.from),
            };
            print_line(format!("lost: {part} of {}", lost.file));
        }
        if repaired.is_snapshot_rebuilt {
            print_line("recovered: all data of the damaged snapshot, from the write-ahead log");
        } else if repaired.lacks_snapshot {
            print_line(
                "lost: data older than the write-ahead log, because the snapshot is missing or damaged",
            );
        }
        if repaired.lacks_manifest {
            print_line(
                "unknown: whether the write-ahead log is complete, because the manifest `folder` is missing or damaged",
            );
        }

        if !repaired.keys.is_empty() {
            print_line("These keys may be wrong or missing:");
        }
        for key in &repaired.keys {
            print_line(format!("  {}", key.escape_ascii()));
        }
        if !repaired.doubtful_keys.is_empty() {
            print_line("The lost part may also have changed any key that shows no damage.");
        }
        if !(repaired.keys.is_empty() && repaired.doubtful_keys.is_empty()) {
            print_line("A missing key is listed only if its name is still readable.");
        }

        if !self.alone && (repaired.lacks_snapshot || !repaired.lost.is_empty()) {
            print_line(
                "The other sites will send the missing data. If there are none, use --alone.",
            );
        }
        let peer = if repaired.lacks_snapshot && !self.alone {
            " --peer HOST:PORT"
        } else {
            ""
        };
        eprint_line(format!(
            "start it with: quipu serve --data {}{peer}",
            shell_quote(target)
        ));
    }
}

fn json(repaired: &Repaired, target: &str) -> String {
    let lost = repaired.lost.iter();
    let lost: Vec<_> = lost
        .map(
            |lost| serde_json::json!({ "file": lost.file, "from": lost.from, "until": lost.until }),
        )
        .collect();
    let text = |key: &Vec<u8>| key.escape_ascii().to_string();
    let keys: Vec<_> = repaired
        .keys
        .union(&repaired.doubtful_keys)
        .map(text)
        .collect();
    let damaged_keys: Vec<_> = repaired.keys.iter().map(text).collect();

    serde_json::json!({
        "folder": target,
        "records": repaired.records,
        "lost": lost,
        "lacks_copy": repaired.lacks_snapshot,
        "snapshot_rebuilt": repaired.is_snapshot_rebuilt,
        "lacks_manifest": repaired.lacks_manifest,
        "keys": keys,
        "damaged_keys": damaged_keys,
    })
    .to_string()
}
