//! `quipu restore`: prepares a data directory from a backup or a copy.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{ArgGroup, Args};
use quipu_admin::data_dir::{RestorePlan, Restored, RestoredSite, default_data, restore};
use quipu_server::settings;
use serde_json::json;

use super::progress::with_steps;
use crate::exit::Exit;
use crate::terminal::{eprint_line, print_line};

/// Prepare a data directory from a backup or a copy.
///
/// Run it while the server is stopped, and then start the server with its usual settings. The backup is verified, and
/// not changed. By default, the directory replaces that of the same site (a replica that accepts writes), and the other
/// sites then send all newer writes. To undo those writes, use --new-cluster.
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
    #[arg(long, group = "work", alias = "alone")]
    new_cluster: bool,
    /// Make an additional site with this name; the original stays a member
    #[arg(long, value_name = "NAME", group = "work", alias = "beside", value_parser = site_name)]
    #[arg(conflicts_with_all = ["new_cluster", "rename", "moved"])]
    new_site: Option<String>,
    /// Give the site this name; the old name leaves the cluster
    #[arg(long, value_name = "NAME", group = "work", value_parser = site_name)]
    rename: Option<String>,
    /// Declare that the files were copied after the site had stopped, and that the original will never run again. The
    /// site keeps its vote, and its share of each stock (a bounded, escrow counter)
    #[arg(long, group = "work")]
    moved: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

const EXAMPLES: &str = "\
Examples:
  quipu restore backups/today --data paris                  Replace a site's lost directory
  quipu restore backups/today --data copy --new-cluster     Go back to the backup, or inspect it
  quipu restore backups/today --data lima --new-site lima   Add a site without sending all data
  quipu restore /old/paris --data /new/paris --moved        Move a site to another disk
  quipu restore --data paris --rename lima                  Rename a site";

impl RestoreCommand {
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        let plan = RestorePlan {
            site: match (&self.new_site, &self.rename) {
                (Some(name), _) => RestoredSite::New(name.clone()),
                (_, Some(name)) => RestoredSite::Renamed(name.clone()),
                _ => RestoredSite::Same,
            },
            is_new_cluster: self.new_cluster,
            has_moved: self.moved,
        };
        let result =
            with_steps(|progress| restore(self.backup.as_deref(), &self.data, &plan, progress));
        let Restored { site, keys } = result.map_err(Exit::usage)?;

        let data = self.data.display().to_string();
        if self.json {
            let report = json!({ "directory": data, "site": site, "keys": keys, "new_cluster": self.new_cluster });
            print_line(report.to_string());
            return Ok(ExitCode::SUCCESS);
        }

        let noun = if keys == 1 { "key" } else { "keys" };
        print_line(format!(
            "the directory {data} has the site {site}, with {keys} {noun}"
        ));
        print_line(if self.new_cluster {
            "It is the only member of a new cluster. Other sites join it with empty directories."
        } else {
            "It stays in its cluster, and gets all newer writes from the other sites."
        });
        eprint_line(format!(
            "start the server with its usual settings and --data {data}"
        ));
        Ok(ExitCode::SUCCESS)
    }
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
