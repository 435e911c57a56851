//! `quipu home`: shows and changes the home of each key prefix, and the mode that selects the commands that run there.

use std::process::ExitCode;

use clap::Args;
use quipu_admin::sites::{Election, HomeChange, Prefix, Prefixes};
use quipu_server::{Preset, presets};
use serde_json::json;

use super::connection::AccessFlags;
use crate::exit::Exit;
use crate::terminal::{eprint_line, print_line};

const EXAMPLES: &str = "\
Examples:
  # Show the home, its voters and the modes
  quipu home
  # Elect the home, and replace it if it fails
  quipu home --auto
  # Move the home to tokyo; an elected one hands over to it
  quipu home tokyo
  # End elections, and keep the home at tokyo
  quipu home tokyo --fixed
  # Take over from a lost home, or without a majority of the voters
  quipu home tokyo --force
  # Let carts accept writes at every site, like `quipu serve --merge cart:`
  quipu home --prefix cart: --mode decisions
  # Make them strong again
  quipu home --prefix cart: --mode remove
  # Where all keys merge, set the modes that these packages need
  quipu home --for celery,sidekiq,django
  # Run all commands on these keys at tokyo
  quipu home tokyo --prefix ids:
  # Run all commands on these keys at the elected home
  quipu home --auto --prefix ids:";

/// Show, move or elect the home (the leader), and choose which commands run there.
///
/// The home is the leader for strong keys, and for the locks, pops and scripts of merging keys. It is one of the
/// sites (replicas that accept writes). A fixed home moves only by command or by a clean stop. An elected
/// home fails over automatically.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct HomeCommand {
    /// Name of the site that becomes the home
    site: Option<String>,
    /// Elect the home by majority; needs three sites, or two and a witness. Decisions then take a round trip
    /// and an fsync
    #[arg(long, conflicts_with_all = ["fixed", "force"])]
    auto: bool,
    /// Make SITE a fixed home, without elections and failover
    #[arg(long, requires = "site")]
    fixed: bool,
    /// Take over from an unreachable home, as a fixed one. Its latest decisions may be made twice, such as
    /// granting a lock
    #[arg(long, requires = "site")]
    force: bool,
    /// Apply SITE, --auto or --mode only to keys and channels with this prefix; repeatable [default: all keys]
    #[arg(long, value_name = "PREFIX", allow_hyphen_values = true)]
    prefix: Vec<String>,
    /// Commands that run at the home: local (none), decisions (locks, pops, scripts) or strong (all, as on one Redis);
    /// remove lets the next shorter prefix apply
    #[arg(long, value_name = "MODE", ignore_case = true, value_parser = ["local", "decisions", "strong", "remove"])]
    mode: Option<String>,
    /// Set the modes that these packages need; `--for list` shows all packages with their prefixes
    #[arg(long = "for", value_name = "PACKAGES", value_delimiter = ',', num_args = 1.., conflicts_with_all = ["site", "auto", "prefix", "mode"])]
    packages: Vec<String>,
    /// Print the resulting homes and modes as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    server: AccessFlags,
}

impl HomeCommand {
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        if self.packages == ["list"] {
            self.list_presets();
            return Ok(ExitCode::SUCCESS);
        }
        if !self.prefix.is_empty() && self.site.is_none() && self.mode.is_none() && !self.auto {
            return Err(Exit::usage(
                "--prefix needs a change: add --mode local, decisions or strong, --auto, or the name of a site",
            ));
        }

        let change = HomeChange {
            access: self.server.access(),
            site: self.site.clone(),
            auto: self.auto,
            fixed: self.fixed,
            force: self.force,
            prefixes: self.prefix.clone(),
            mode: self.mode.clone(),
            packages: self.packages.clone(),
            warn: eprint_line,
        };
        let changes = change.apply()?;

        if changes.is_empty() || self.json {
            self.show(&Prefixes::fetch(&change.access)?);
        } else {
            changes.into_iter().for_each(print_line);
        }
        Ok(ExitCode::SUCCESS)
    }

    /// Prints each prefix with its mode, its home and its packages, and then the elections.
    fn show(&self, all: &Prefixes) {
        if self.json {
            let entry = |prefix: &Prefix| {
                let election = all.election_of(prefix);
                json!({
                    "prefix": prefix.pattern,
                    "mode": prefix.mode,
                    "home": election.map_or(&prefix.home, |election| &election.leader),
                    "election": election.map(Election::json),
                    "packages": prefix.packages,
                })
            };
            return print_line(
                json!(all.prefixes.iter().map(entry).collect::<Vec<_>>()).to_string(),
            );
        }

        let row = |prefix: &Prefix| {
            let home = match all.election_of(prefix) {
                Some(_) => "elected",
                None => prefix.home.as_deref().unwrap_or("-"),
            };
            [
                prefix.pattern.escape_debug().to_string(),
                prefix.mode.clone(),
                home.to_owned(),
                prefix.packages.join(", "),
            ]
        };
        print_table(
            ["prefix", "mode", "home", "packages"],
            all.prefixes.iter().map(row).collect(),
        );
        all.elections
            .iter()
            .map(Election::text)
            .for_each(print_line);
    }

    fn list_presets(&self) {
        if self.json {
            let entry = |preset: Preset| {
                json!({
                    "package": preset.package,
                    "prefix": preset.prefix,
                    "mode": preset.mode.name(),
                    "default": preset.is_default,
                    "reason": preset.reason,
                })
            };
            return print_line(json!(presets().map(entry).collect::<Vec<_>>()).to_string());
        }

        let row = |preset: Preset| {
            let mode = format!(
                "{}{}",
                preset.mode,
                if preset.is_default { " (default)" } else { "" }
            );
            [
                preset.package.to_owned(),
                preset.prefix.to_owned(),
                mode,
                preset.reason.to_owned(),
            ]
        };
        print_table(
            ["package", "prefix", "mode", "reason"],
            presets().map(row).collect(),
        );
    }
}

fn print_table(head: [&str; 4], mut rows: Vec<[String; 4]>) {
    rows.insert(0, head.map(str::to_owned));
    let [first, second, third] = [0, 1, 2].map(|column| {
        rows.iter()
            .map(|row| row[column].chars().count())
            .max()
            .unwrap_or(0)
    });
    for [a, b, c, d] in rows {
        print_line(format!("{a:first$}  {b:second$}  {c:third$}  {d}").trim_end());
    }
}
