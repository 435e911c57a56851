//! `quipu home`: which site is the home, and which commands run there.

use std::process::ExitCode;

use clap::Args;
use quipu_server::{Mode, Preset, prefix_of, presets};
use serde_json::json;

use crate::commands::connection::Access;
use crate::exit::Exit;
use crate::terminal::{complain, say};

const EXAMPLES: &str = "\
Examples:
  quipu home                                  Show the home and the modes
  quipu home tokyo                            Move the home to tokyo
  quipu home --for celery,sidekiq,django      Set the modes that these packages need
  quipu home --mode strong                    Behave as one Redis
  quipu home --prefix cart: --mode local      ... except for carts, which never wait for another site
  quipu home tokyo --prefix ids:              Run all commands on these keys at tokyo";

/// The time for which the command waits until the linked sites have a change, in milliseconds.
const WAIT: &str = "5000";

/// Show or move the home (the leader), and choose which commands run there.
///
/// The home is the leader for commands that need a single decision, such as locks, pops and scripts. It is one of the
/// sites (replicas that accept writes), and does not fail over automatically.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct HomeCommand {
    /// Name of the site that becomes the home
    site: Option<String>,
    /// Take over from an unreachable home. Its latest decisions may be made twice, such as granting a lock
    #[arg(long, requires = "site")]
    force: bool,
    /// Apply SITE or --mode only to keys and channels with this prefix; repeatable [default: all keys]
    #[arg(long, value_name = "PREFIX", allow_hyphen_values = true)]
    prefix: Vec<String>,
    /// Commands that run at the home: local (none), decisions (locks, pops, scripts) or strong (all, as on one Redis);
    /// remove lets the next shorter prefix apply
    #[arg(long, value_name = "MODE", ignore_case = true, value_parser = ["local", "decisions", "strong", "remove"])]
    mode: Option<String>,
    /// Set the modes that these packages need; `--for list` shows all packages with their prefixes
    #[arg(long = "for", value_name = "PACKAGES", value_delimiter = ',', num_args = 1.., conflicts_with_all = ["site", "prefix", "mode"])]
    packages: Vec<String>,
    /// Print the resulting homes and modes as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    access: Access,
}

impl HomeCommand {
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        if self.packages == ["list"] {
            self.list_presets();
            return Ok(ExitCode::SUCCESS);
        }
        if !self.prefix.is_empty() && self.site.is_none() && self.mode.is_none() {
            return Err(Exit::usage(
                "--prefix needs a change: add --mode local, decisions or strong, or the name of a site",
            ));
        }
        let chosen = chosen_presets(&self.packages)?;
        let all = ["*".to_owned()];
        let mut changes = Vec::new();
        for prefix in if self.prefix.is_empty() { &all[..] } else { &self.prefix } {
            let name = String::from_utf8_lossy(prefix_of(prefix.as_bytes()));
            if name.contains(',') {
                complain(format!("`{name}` is one prefix: repeat --prefix for several"));
            }
            let keys = if name.is_empty() { "all other keys".to_owned() } else { format!("{name}*") };
            if let Some(site) = &self.site {
                self.move_home(if name.is_empty() { "*" } else { &name }, site)?;
                changes.push(if site.eq_ignore_ascii_case("none") {
                    format!("{keys}: no home, so every site decides alone")
                } else if site.eq_ignore_ascii_case("remove") && !name.is_empty() {
                    format!("the home of {keys} is removed")
                } else if name.is_empty() {
                    format!("{site} is the home")
                } else {
                    format!("{site} is the home of {keys}")
                });
            }
            if let Some(mode) = self.mode.as_deref().map(str::to_ascii_lowercase) {
                self.set_modes(&[(prefix, &mode)])?;
                changes.push(if mode == "remove" {
                    format!("the mode of {keys} is removed")
                } else {
                    format!("{keys}: {mode}")
                });
            }
        }
        self.set_modes(&chosen.iter().map(|preset| (preset.prefix, preset.mode.name())).collect::<Vec<_>>())?;
        changes.extend(chosen.iter().map(|Preset { package, prefix, mode, reason, .. }| {
            format!("{prefix}*: {mode} ({package}: {reason})")
        }));
        if changes.is_empty() || self.json {
            self.show()?;
        } else {
            changes.into_iter().for_each(say);
        }
        Ok(ExitCode::SUCCESS)
    }

    fn move_home(&self, prefix: &str, site: &str) -> Result<(), Exit> {
        let args = ["QUIPU.HOME", prefix, site, "FORCE"];
        let args = &args[..if self.force { 4 } else { 3 }];
        let Err(error) = self.access.call(args) else { return Ok(()) };
        let text = error.to_string();
        let is_silent =
            text.starts_with("TIMEOUT") || text.contains("cannot be reached") && text.starts_with("LOADING");
        if text.contains("no site with this name") {
            let cure = if site.parse::<Mode>().is_ok() {
                format!("did you mean --mode {site}?")
            } else {
                "see `quipu members`".to_owned()
            };
            return Err(Exit::usage(format!("there is no site `{site}`; {cure}")));
        }
        if !is_silent {
            return Err(Exit::usage(self.access.problem(&error).replace("add FORCE", "add --force")));
        }
        // A home with a full disk does not read its links, but still serves clients.
        if self.at_home()?.is_none_or(|home| home.call(args).is_err()) {
            return Err(Exit::usage(format!(
                "the home does not answer {}: if it is lost, add --force; its latest decisions may then be made twice",
                self.access.address()
            )));
        }
        Ok(())
    }

    /// Returns the access to the home of all keys, if that is another site and has a link to the server.
    fn at_home(&self) -> Result<Option<Access>, Exit> {
        let (homes, members) = (self.access.ask(&["QUIPU.HOME"])?, self.access.ask(&["QUIPU.MEMBERS"])?);
        let [prefix, home, ..] = &homes[..] else { return Ok(None) };
        let mut members = members.as_chunks::<3>().0.iter();
        let member = members.find(|[name, _, state]| prefix == "*" && name == home && state == "linked");
        Ok(member.map(|[_, address, _]| self.access.at(address)))
    }

    /// Sets the modes of prefixes in every range, and waits until the linked sites use them.
    fn set_modes(&self, modes: &[(&str, &str)]) -> Result<(), Exit> {
        if modes.is_empty() {
            return Ok(());
        }
        for (index, server) in self.holders_of_ranges().iter().enumerate() {
            for (prefix, mode) in modes {
                // A range that two servers hold has its removal already.
                server.ask(&["QUIPU.CONSISTENCY", prefix, mode]).or_else(|error| {
                    if index > 0 && *mode == "remove" { Ok(Vec::new()) } else { Err(error) }
                })?;
            }
        }
        // A server with several ranges has no token. Its sites follow within a round trip.
        let Ok(token) = self.access.call(&["QUIPU.TOKEN"]) else { return Ok(()) };
        for [name, address, state] in self.access.ask(&["QUIPU.MEMBERS"])?.as_chunks::<3>().0 {
            if state == "away" {
                complain(format!("{name} has no link now, and uses the old modes until it is back"));
            } else if state == "linked" {
                let _ = self.access.at(address).call(&["QUIPU.READ-AFTER", &token.concat(), WAIT]);
            }
        }
        Ok(())
    }

    /// Returns the server, and a further one for the ranges that it does not hold.
    fn holders_of_ranges(&self) -> Vec<Access> {
        let nodes = self.access.call(&["CLUSTER", "NODES"]).unwrap_or_default().concat();
        let others = nodes.lines().filter_map(|line| match line.split(' ').collect::<Vec<_>>()[..] {
            [_, address, "master", ..] => address.split('@').next().map(|address| self.access.at(address)),
            _ => None,
        });
        std::iter::once(self.access.clone()).chain(others).collect()
    }

    fn show(&self) -> Result<(), Exit> {
        let homes = self.access.ask(&["QUIPU.HOME"])?;
        let modes = self.access.ask(&["QUIPU.CONSISTENCY"])?;
        let home_of = |prefix: &str| {
            let mut homes = homes.as_chunks::<2>().0.iter();
            homes
                .rfind(|[of, _]| of == "*" || prefix.starts_with(of))
                .map(|[_, site]| &site[..])
                .filter(|site| *site != "NONE")
        };
        let rows = modes
            .as_chunks::<2>()
            .0
            .iter()
            .map(|[prefix, mode]| (prefix, mode, home_of(prefix), packages_of(prefix)));
        if self.json {
            say(json!(rows.map(|(prefix, mode, home, packages)| json!({ "prefix": prefix, "mode": mode, "home": home, "packages": packages })).collect::<Vec<_>>()).to_string());
        } else {
            let rows = rows.map(|(prefix, mode, home, packages)| {
                [
                    prefix.escape_debug().to_string(),
                    mode.clone(),
                    home.unwrap_or("-").to_owned(),
                    packages.join(", "),
                ]
            });
            print_table(["prefix", "mode", "home", "packages"], rows.collect());
        }
        Ok(())
    }

    fn list_presets(&self) {
        if self.json {
            let entry = |preset: Preset| json!({ "package": preset.package, "prefix": preset.prefix, "mode": preset.mode.name(), "default": preset.is_default, "reason": preset.reason });
            return say(json!(presets().map(entry).collect::<Vec<_>>()).to_string());
        }
        let row = |preset: Preset| {
            let mode = format!("{}{}", preset.mode, if preset.is_default { " (default)" } else { "" });
            [preset.package.to_owned(), preset.prefix.to_owned(), mode, preset.reason.to_owned()]
        };
        print_table(["package", "prefix", "mode", "reason"], presets().map(row).collect());
    }
}

/// Returns the entries of the packages with these names. Fails if one is unknown.
fn chosen_presets(packages: &[String]) -> Result<Vec<Preset>, Exit> {
    let mut chosen: Vec<Preset> = Vec::new();
    for name in packages
        .iter()
        .map(|name| name.trim().to_lowercase().replace('_', "-"))
        .filter(|name| !name.is_empty())
    {
        if presets().all(|preset| preset.package != name) {
            return Err(Exit::usage(format!(
                "no prefixes are known for `{name}`: `quipu home --for list` shows the packages, and `quipu doctor` finds the prefixes of others"
            )));
        }
        for preset in presets().filter(|preset| preset.package == name) {
            if chosen.iter().all(|other| other.prefix != preset.prefix) {
                chosen.push(preset);
            }
        }
    }
    Ok(chosen)
}

fn packages_of(prefix: &str) -> Vec<&'static str> {
    presets().filter(|preset| preset.prefix == prefix).map(|preset| preset.package).collect()
}

fn print_table(head: [&str; 4], mut rows: Vec<[String; 4]>) {
    rows.insert(0, head.map(str::to_owned));
    let [first, second, third] =
        [0, 1, 2].map(|column| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0));
    for [a, b, c, d] in rows {
        say(format!("{a:first$}  {b:second$}  {c:third$}  {d}").trim_end());
    }
}
