//! `quipu restore`: prepares a data directory from a backup or a copy.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{ArgGroup, Args};
use quipu_admin::data_dir::{
    RestorePlan, RestoreRequest, RestoreSource, Restored, RestoredCluster, RestoredSite,
    default_data, restore,
};
use quipu_admin::format_size;
use quipu_server::{numbers, settings, shell_quote, size};
use serde_json::json;

use super::memory::allocated;
use super::progress::with_steps;
use crate::exit::Exit;
use crate::terminal::{eprint_line, print_line};

/// Prepare a data directory from a backup or a copy.
///
/// Run it while the server is stopped, and then start the server with its usual settings. The backup is verified, and
/// not changed. By default, the directory replaces that of the same site (a replica that accepts writes), and the other
/// sites then send all newer writes. To undo those writes, use --new-cluster.
///
/// In a sharded cluster, a backup has the ranges of one machine. The command names the ranges that are missing.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES, group = ArgGroup::new("work").required(true).multiple(true))]
#[command(override_usage = "quipu restore [OPTIONS] [BACKUP]")]
pub struct RestoreCommand {
    /// Backup, or data directory of a stopped server. Without it, the files in --data are changed in place
    #[arg(group = "work")]
    backup: Option<PathBuf>,
    /// Data directory of the server; must be new or empty if BACKUP is given
    #[arg(long, value_name = "DIR", env = "QUIPU_DATA", default_value_os_t = default_data())]
    data: PathBuf,
    /// Make the site the only member of a new cluster, which never links to the old one
    #[arg(long, group = "work")]
    new_cluster: bool,
    /// Make an additional site with this name; the original stays a member
    #[arg(long, value_name = "NAME", group = "work", value_parser = site_name)]
    #[arg(conflicts_with_all = ["new_cluster", "rename", "moved"])]
    new_site: Option<String>,
    /// Give the site this name; the old name leaves the cluster
    #[arg(long, value_name = "NAME", group = "work", value_parser = site_name)]
    rename: Option<String>,
    /// Declare that the files were copied after the site had stopped, and that the original will never run again. The
    /// site keeps its vote, and its share of each stock (a bounded, escrow counter)
    #[arg(long, group = "work")]
    moved: bool,
    /// Ranges that another machine has restored, such as 2,3 or 2-5. This server fetches them from the shared log, and
    /// waits until that machine has started
    #[arg(long, value_name = "RANGES", requires = "backup", conflicts_with = "moved", value_parser = range_list)]
    skip_ranges: Option<Box<[u16]>>,
    /// Refuse if the data needs more memory than this, such as 2gb
    #[arg(long, value_name = "SIZE", value_parser = memory_size)]
    maxmemory: Option<u64>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

const EXAMPLES: &str = "\
Examples:
  # Replace a site's lost directory
  quipu restore backups/today --data paris
  # Go back to the backup, or inspect it
  quipu restore backups/today --data copy --new-cluster
  # Add a site without sending all data
  quipu restore backups/today --data lima --new-site lima
  # Move a site to another disk
  quipu restore /old/paris --data /new/paris --moved
  # Rename a site
  quipu restore --data paris --rename lima";

impl RestoreCommand {
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        let plan = RestorePlan {
            site: match (&self.new_site, &self.rename) {
                (Some(name), _) => RestoredSite::New(name.clone()),
                (_, Some(name)) => RestoredSite::Renamed(name.clone()),
                _ => RestoredSite::Same,
            },
            cluster: if self.new_cluster {
                RestoredCluster::New
            } else {
                RestoredCluster::Same
            },
            source: if self.moved {
                RestoreSource::Moved
            } else {
                RestoreSource::Backup
            },
        };
        let request = RestoreRequest {
            backup: self.backup.as_deref(),
            data: &self.data,
            plan,
            skipped_ranges: self.skip_ranges.as_deref().unwrap_or_default(),
            max_memory: self.maxmemory.unwrap_or(0),
            allocated: Some(allocated),
        };

        let restored = with_steps(|progress| restore(&request, progress));
        self.print(restored.map_err(Exit::usage)?);
        Ok(ExitCode::SUCCESS)
    }

    fn print(&self, restored: Restored) {
        let Restored {
            site,
            keys,
            memory,
            coverage,
            notes,
        } = restored;
        let data = self.data.display().to_string();
        if self.json {
            let report = json!({
                "directory": data,
                "site": site,
                "keys": keys,
                "new_cluster": self.new_cluster,
                "memory_bytes": memory,
                "ranges_total": coverage.total,
                "ranges": coverage.present,
                "missing_ranges": coverage.missing(),
                "notes": notes,
            });
            return print_line(report.to_string());
        }

        let noun = if keys == 1 { "key" } else { "keys" };
        print_line(format!(
            "the directory {data} has the site {site}, with {keys} {noun}"
        ));
        print_line(format!("The data needs {} of memory.", format_size(memory)));
        if coverage.is_partial() {
            print_line(format!("It {coverage}."));
        }
        print_line(match (self.new_cluster, coverage.is_partial()) {
            (true, true) => {
                "It is part of a new cluster, whose shared log needs a new name. Each range must be restored at exactly one \
                 machine, or it will start empty."
            }
            (true, false) => {
                "It is the only member of a new cluster. Other sites join it with empty directories."
            }
            (false, _) => {
                "If its cluster has other sites, it gets all newer writes from them. A single server has lost those writes."
            }
        });

        notes.iter().for_each(eprint_line);
        eprint_line(format!(
            "start the server with its usual settings and --data {}",
            shell_quote(&data)
        ));
    }
}

fn range_list(text: &str) -> Result<Box<[u16]>, &'static str> {
    numbers(text)
        .map(Vec::into_boxed_slice)
        .ok_or("expected numbers of ranges, such as 2,3 or 2-5")
}

fn memory_size(text: &str) -> Result<u64, &'static str> {
    size(text).ok_or("expected a size, such as 100mb or 2gb")
}

/// Accepts the names that `quipu serve --site` accepts.
fn site_name(text: &str) -> Result<String, String> {
    if text.is_empty() {
        return Err("the name of a site cannot be empty".to_owned());
    }

    let setting = settings::find("site").expect("the table has this setting");
    setting.check(text).map_err(|error| error.to_string())?;
    Ok(text.to_owned())
}
