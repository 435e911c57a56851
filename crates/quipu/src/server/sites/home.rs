//! `quipu home`: shows and changes the home of each key prefix, and the mode that selects the commands that run there.

use std::io;
use std::process::ExitCode;

use clap::Args;
use quipu_server::{Mode, Preset, RemoteErrorKind, prefix_of, prefix_warning, presets};
use serde_json::json;

use super::election::{Election, fetch_elections, wait_for_elections};
use crate::exit::Exit;
use crate::server::connection::Access;
use crate::terminal::{eprint_line, print_line};

const EXAMPLES: &str = "\
Examples:
  quipu home                                  Show the home, its voters and the modes
  quipu home --auto                           Elect the home, and replace it if it fails
  quipu home tokyo                            Move the home to tokyo; an elected one hands over to it
  quipu home tokyo --fixed                    End elections, and keep the home at tokyo
  quipu home tokyo --force                    Take over from a lost home, or without a majority of the voters
  quipu home --for celery,sidekiq,django      Set the modes that these packages need
  quipu home --mode strong                    Behave as one Redis
  quipu home --prefix cart: --mode local      ... except for carts, which never wait for another site
  quipu home tokyo --prefix ids:              Run all commands on these keys at tokyo
  quipu home --auto --prefix ids:             Run all commands on these keys at the elected home";

/// The name of the elected home in `QUIPU.HOME`.
const AUTO: &str = "AUTO";

/// The time for which the command waits until the linked sites have a change, in milliseconds.
const WAIT_MS: &str = "5000";

/// Show, move or elect the home (the leader), and choose which commands run there.
///
/// The home is the leader for commands that need a single decision, such as locks, pops and scripts. It is one of the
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
    access: Access,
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

        let chosen = chosen_presets(&self.packages)?;
        let all = ["*".to_owned()];
        let prefixes = if self.prefix.is_empty() {
            &all[..]
        } else {
            &self.prefix
        };

        let mut changes = Vec::new();
        for prefix in prefixes {
            let name = String::from_utf8_lossy(prefix_of(prefix.as_bytes()));
            if name.contains(',') {
                eprint_line(format!(
                    "`{name}` is one prefix: repeat --prefix for several"
                ));
            }
            if let Some(warning) = prefix_warning(name.as_bytes()) {
                eprint_line(warning);
            }

            let keys = if name.is_empty() {
                "all other keys".to_owned()
            } else {
                format!("{name}*")
            };
            changes.extend(self.change_home(if name.is_empty() { "*" } else { &name }, &keys)?);
            if let Some(mode) = self.mode.as_deref().map(str::to_ascii_lowercase) {
                self.set_modes(&[(prefix, &mode)])?;
                changes.push(if mode == "remove" {
                    format!("the mode of {keys} is removed")
                } else {
                    format!("{keys}: {mode}")
                });
            }
        }

        let modes: Vec<_> = chosen
            .iter()
            .map(|preset| (preset.prefix, preset.mode.name()))
            .collect();
        self.set_modes(&modes)?;
        for Preset {
            package,
            prefix,
            mode,
            reason,
            ..
        } in &chosen
        {
            changes.push(format!("{prefix}*: {mode} ({package}: {reason})"));
        }

        if changes.is_empty() || self.json {
            self.show()?;
        } else {
            changes.into_iter().for_each(print_line);
        }
        Ok(ExitCode::SUCCESS)
    }

    /// Applies SITE and `--auto` to a prefix, and returns the lines to print. `keys` describes the prefix in them.
    ///
    /// The site `none` gives the prefix no home, and `remove` deletes its entry.
    fn change_home(&self, prefix: &str, keys: &str) -> Result<Vec<String>, Exit> {
        let of_keys = if prefix == "*" {
            String::new()
        } else {
            format!(" of {keys}")
        };
        let site_is = |text| {
            self.site
                .as_ref()
                .is_some_and(|site| site.eq_ignore_ascii_case(text))
        };

        let mut report = Vec::new();
        if self.auto {
            let elections = self.elect(prefix)?;
            report.push(format!("the home{of_keys} is elected"));
            if self.site.is_none() {
                report.extend(elections.iter().map(Election::text));
            }
        }

        let Some(site) = &self.site else {
            return Ok(report);
        };
        if site_is("auto")
            && self
                .access
                .execute(&["QUIPU.MEMBERS"])?
                .iter()
                .all(|text| text != site)
        {
            return Err(Exit::usage(format!(
                "there is no site `{site}`; did you mean --auto?"
            )));
        }

        // As in `QUIPU.HOME`, a member with the name of a keyword takes precedence.
        let is_keyword = (site_is("none") || site_is("remove"))
            && !self
                .access
                .call(&["QUIPU.MEMBERS"])
                .is_ok_and(|members| members.contains(site));

        let was_elected = self.is_elected(prefix)?;
        let old_elections = if was_elected {
            fetch_elections(&self.access)?
        } else {
            Vec::new()
        };
        if old_elections
            .iter()
            .any(|election| election.role_of(site) == "witness")
        {
            return Err(Exit::usage(format!(
                "{site} is a witness, which has no data and cannot lead"
            )));
        }
        if was_elected && !(self.fixed || self.force || is_keyword) {
            report.extend(self.hand_over(prefix, site)?.iter().map(Election::text));
            return Ok(report);
        }

        // `FIXED` cancels a pending switch to an elected home. If it is rejected, as by earlier releases, fall back to
        // a plain move, whose error messages are better.
        let cancels = self.fixed && !self.force && !was_elected;
        let is_cancelled = cancels
            && self
                .access
                .call(&["QUIPU.HOME", prefix, site, "FIXED"])
                .is_ok();
        if !is_cancelled {
            self.move_home(prefix, site)?;
        }
        if self.force
            && let Some(leader) = old_elections
                .first()
                .and_then(|election| election.leader.as_ref())
        {
            eprint_line(format!(
                "{leader} was leading, so --force may not have been needed: `quipu home --auto` restores the failover"
            ));
        }

        report.push(if is_keyword && site_is("none") {
            format!("{keys}: no home, so every site decides alone")
        } else if is_keyword && site_is("remove") && prefix != "*" {
            format!("the home of {keys} is removed")
        } else if was_elected {
            format!("{site} is the fixed home{of_keys}, without failover")
        } else {
            format!("{site} is the home{of_keys}")
        });
        Ok(report)
    }

    /// Returns true if a prefix has an elected home of its own.
    fn is_elected(&self, prefix: &str) -> Result<bool, Exit> {
        // A site that is loading rejects this command. Ignore the error: the following move reports it more clearly.
        let homes = self.access.call(&["QUIPU.HOME"]).unwrap_or_default();
        let is_listed = homes
            .as_chunks::<2>()
            .0
            .iter()
            .any(|[listed, home]| listed == prefix && home == AUTO);
        Ok(is_listed && !fetch_elections(&self.access)?.is_empty())
    }

    /// Gives a prefix the elected home in every range, and waits until each has a leader.
    fn elect(&self, prefix: &str) -> Result<Vec<Election>, Exit> {
        let mut all = Vec::new();
        for server in self.holders_of_ranges() {
            server
                .call(&["QUIPU.HOME", prefix, AUTO])
                .map_err(|error| explain_rejection(&server, &error, AUTO))?;
            let has_leader = |election: &Election| election.leader.is_some();
            for election in
                wait_for_elections(&server, "the voters have elected no leader", &has_leader)?
            {
                // Several servers can hold a range.
                if !all.contains(&election) {
                    all.push(election);
                }
            }
        }
        Ok(all)
    }

    /// Asks the leader to hand over to a voter, and waits until that one leads.
    fn hand_over(&self, prefix: &str, site: &str) -> Result<Vec<Election>, Exit> {
        let server = &self.access;
        server
            .call(&["QUIPU.HOME", prefix, AUTO, site])
            .map_err(|error| explain_rejection(server, &error, site))?;
        let leads = |election: &Election| election.role_of(site) == "leader";
        wait_for_elections(server, &format!("{site} has not taken over"), &leads)
    }

    /// Makes a site the fixed home of a prefix. If the old home does not answer the server, asks that home directly.
    fn move_home(&self, prefix: &str, site: &str) -> Result<(), Exit> {
        let args = ["QUIPU.HOME", prefix, site, "FORCE"];
        let args = &args[..if self.force { 4 } else { 3 }];
        let Err(error) = self.access.call(args) else {
            return Ok(());
        };

        let is_silent = matches!(
            RemoteErrorKind::of(&error),
            RemoteErrorKind::HomeTimedOut | RemoteErrorKind::HomeUnreachable
        );
        if !is_silent {
            return Err(explain_rejection(&self.access, &error, site));
        }

        // A home with a full disk does not read its links, but still serves clients.
        if self
            .home_access()?
            .is_none_or(|home| home.call(args).is_err())
        {
            return Err(Exit::usage(format!(
                "the home does not answer {}: if it is lost, add --force; its latest decisions may then be made twice",
                self.access.address()
            )));
        }
        Ok(())
    }

    /// Returns the address and login for the home of all keys, if that is another site and has a link to the server.
    fn home_access(&self) -> Result<Option<Access>, Exit> {
        let homes = self.access.execute(&["QUIPU.HOME"])?;
        let members = self.access.execute(&["QUIPU.MEMBERS"])?;
        let [prefix, home, ..] = &homes[..] else {
            return Ok(None);
        };
        let mut members = members.as_chunks::<3>().0.iter();
        let member =
            members.find(|[name, _, state]| prefix == "*" && name == home && state == "linked");
        Ok(member.map(|[_, address, _]| self.access.with_address(address)))
    }

    /// Sets the mode of each `(prefix, mode)` in every range. Unless the server holds several ranges, it then waits up
    /// to [`WAIT_MS`] for each linked site to have the change, and warns about sites without a link.
    fn set_modes(&self, modes: &[(&str, &str)]) -> Result<(), Exit> {
        if modes.is_empty() {
            return Ok(());
        }

        for (index, server) in self.holders_of_ranges().iter().enumerate() {
            for (prefix, mode) in modes {
                // If two servers hold a range, the first has already removed its mode.
                let may_fail = index > 0 && *mode == "remove";
                if let Err(error) = server.execute(&["QUIPU.CONSISTENCY", prefix, mode])
                    && !may_fail
                {
                    return Err(error);
                }
            }
        }

        // `QUIPU.TOKEN` returns a version to wait for, but fails at a server with several ranges. The other sites then
        // get the change within a round trip.
        let Ok(token) = self.access.call(&["QUIPU.TOKEN"]) else {
            return Ok(());
        };
        for [name, address, state] in self.access.execute(&["QUIPU.MEMBERS"])?.as_chunks::<3>().0 {
            if state == "away" {
                eprint_line(format!(
                    "{name} has no link now, and uses the old modes until it is back"
                ));
            } else if state == "linked" {
                let _ = self.access.with_address(address).call(&[
                    "QUIPU.READ-AFTER",
                    &token.concat(),
                    WAIT_MS,
                ]);
            }
        }
        Ok(())
    }

    /// Returns this server, and the masters that it lists in `CLUSTER NODES` for the other ranges.
    fn holders_of_ranges(&self) -> Vec<Access> {
        let nodes = self
            .access
            .call(&["CLUSTER", "NODES"])
            .unwrap_or_default()
            .concat();
        let others =
            nodes
                .lines()
                .filter_map(|line| match line.split(' ').collect::<Vec<_>>()[..] {
                    [_, address, "master", ..] => address
                        .split('@')
                        .next()
                        .map(|address| self.access.with_address(address)),
                    _ => None,
                });
        std::iter::once(self.access.clone()).chain(others).collect()
    }

    /// Prints each prefix with its mode, its home and its packages, and then the elections.
    fn show(&self) -> Result<(), Exit> {
        let homes = self.access.execute(&["QUIPU.HOME"])?;
        let modes = self.access.execute(&["QUIPU.CONSISTENCY"])?;
        let home_of = |prefix: &str| {
            let mut homes = homes.as_chunks::<2>().0.iter();
            homes
                .rfind(|[listed, _]| listed == "*" || prefix.starts_with(listed))
                .map(|[_, site]| &site[..])
                .filter(|site| *site != "NONE")
        };
        let rows = modes
            .as_chunks::<2>()
            .0
            .iter()
            .map(|[prefix, mode]| (prefix, mode, home_of(prefix), packages_of(prefix)));

        let has_elected = homes
            .as_chunks::<2>()
            .0
            .iter()
            .any(|[_, home]| home == AUTO);
        let elections = if has_elected {
            fetch_elections(&self.access)?
        } else {
            Vec::new()
        };
        let election_of = |home| {
            if home == Some(AUTO) {
                elections.first()
            } else {
                None
            }
        };

        if self.json {
            let rows = rows.map(|(prefix, mode, home, packages)| {
                let election = election_of(home);
                json!({
                    "prefix": prefix,
                    "mode": mode,
                    "home": election.map_or(home, |election| election.leader.as_deref()),
                    "election": election.map(Election::json),
                    "packages": packages,
                })
            });
            print_line(json!(rows.collect::<Vec<_>>()).to_string());
        } else {
            let rows = rows.map(|(prefix, mode, home, packages)| {
                let home = election_of(home).map_or(home.unwrap_or("-"), |_| "elected");
                [
                    prefix.escape_debug().to_string(),
                    mode.clone(),
                    home.to_owned(),
                    packages.join(", "),
                ]
            });
            print_table(["prefix", "mode", "home", "packages"], rows.collect());
            elections.iter().map(Election::text).for_each(print_line);
        }
        Ok(())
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

/// Describes the error with which a server has refused to make `site` a home.
fn explain_rejection(server: &Access, error: &io::Error, site: &str) -> Exit {
    let kind = RemoteErrorKind::of(error);
    if kind == RemoteErrorKind::NoLeader {
        return Exit::usage(
            "the elected home has no leader: restart the voters that `quipu members` names, or if a majority is \
             lost for good, name a site and add --force; the latest decisions may then be made twice",
        );
    }
    if kind != RemoteErrorKind::UnknownSite {
        return Exit::usage(server.describe_error(error));
    }

    Exit::usage(match site {
        AUTO => "the home runs an older Quipu, which has no elections: upgrade all sites first"
            .to_owned(),
        _ if site.parse::<Mode>().is_ok() => {
            format!("there is no site `{site}`; did you mean --mode {site}?")
        }
        _ => format!("there is no site `{site}`; see `quipu members`"),
    })
}

/// Returns the presets of the named packages, one per prefix. Fails if a package is unknown.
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

/// Returns the packages that have a preset for exactly this prefix.
fn packages_of(prefix: &str) -> Vec<&'static str> {
    presets()
        .filter(|preset| preset.prefix == prefix)
        .map(|preset| preset.package)
        .collect()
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
