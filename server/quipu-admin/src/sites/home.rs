//! Changes of the home of key prefixes, and of the mode that selects the commands that run there.

use std::collections::BTreeSet;
use std::io;

use quipu_server::{Mode, Preset, RemoteErrorKind, prefix_of, prefix_warning, presets};

use super::election::{Election, fetch_elections, wait_for_elections};
use super::prefixes::AUTO;
use crate::connection::Access;
use crate::error::AdminError;

/// The time for which the command waits until the linked sites have a change, in milliseconds.
const WAIT_MS: &str = "5000";

/// A change of homes and consistency modes. The fields are the arguments of `quipu home`.
pub struct HomeChange {
    /// Any server of the cluster.
    pub access: Access,
    /// The site that becomes the home.
    pub site: Option<String>,
    /// True if the home is elected from now on.
    pub auto: bool,
    /// True if the site becomes a fixed home, even if the home was elected.
    pub fixed: bool,
    /// True if the site takes over without the consent of the old home.
    pub force: bool,
    /// The prefixes whose home and mode change. An empty list stands for all keys.
    pub prefixes: Vec<String>,
    /// The name of the new mode, or `remove`.
    pub mode: Option<String>,
    /// The packages whose presets are applied.
    pub packages: Vec<String>,
    /// The receiver of warnings.
    pub warn: fn(String),
}

impl HomeChange {
    /// Makes the changes, and returns one line for each.
    pub fn apply(&self) -> Result<Vec<String>, AdminError> {
        let chosen = chosen_presets(&self.packages)?;
        let all = ["*".to_owned()];
        let prefixes = if self.prefixes.is_empty() {
            &all[..]
        } else {
            &self.prefixes
        };

        let mut changes = Vec::new();
        for prefix in prefixes {
            let name = String::from_utf8_lossy(prefix_of(prefix.as_bytes()));
            if name.contains(',') {
                (self.warn)(format!(
                    "`{name}` is one prefix: repeat --prefix for several"
                ));
            }
            if let Some(warning) = prefix_warning(name.as_bytes()) {
                (self.warn)(warning);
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
        Ok(changes)
    }

    /// Applies `site` and `auto` to a prefix, and returns the lines to report. `keys` describes the prefix in them.
    ///
    /// The site `none` gives the prefix no home, and `remove` deletes its entry.
    fn change_home(&self, prefix: &str, keys: &str) -> Result<Vec<String>, AdminError> {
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
            return Err(AdminError::FlagAsSite {
                site: site.clone(),
                flag: "--auto".to_owned(),
            });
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
            return Err(AdminError::WitnessAsHome(site.clone()));
        }
        if was_elected && !(self.fixed || self.force || is_keyword) {
            report.extend(self.hand_over(prefix, site)?.iter().map(Election::text));
            return Ok(report);
        }

        // `FIXED` cancels a pending switch to an elected home. If that fails, a plain move can still reach a
        // silent home, and has better error messages.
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
            (self.warn)(format!(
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
    fn is_elected(&self, prefix: &str) -> Result<bool, AdminError> {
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
    fn elect(&self, prefix: &str) -> Result<Vec<Election>, AdminError> {
        let mut all = Vec::new();
        for server in self.holders_of_ranges() {
            server
                .call(&["QUIPU.HOME", prefix, AUTO])
                .map_err(|error| explain_rejection(&server, error, AUTO))?;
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
    fn hand_over(&self, prefix: &str, site: &str) -> Result<Vec<Election>, AdminError> {
        let server = &self.access;
        server
            .call(&["QUIPU.HOME", prefix, AUTO, site])
            .map_err(|error| explain_rejection(server, error, site))?;
        let leads = |election: &Election| election.role_of(site) == "leader";
        wait_for_elections(server, &format!("{site} has not taken over"), &leads)
    }

    /// Makes a site the fixed home of a prefix. If the old home does not answer the server, asks that home directly.
    fn move_home(&self, prefix: &str, site: &str) -> Result<(), AdminError> {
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
            return Err(explain_rejection(&self.access, error, site));
        }

        // A home with a full disk does not read its links, but still serves clients.
        if self
            .home_access()?
            .is_none_or(|home| home.call(args).is_err())
        {
            return Err(AdminError::SilentHome(self.access.address()));
        }
        Ok(())
    }

    /// Returns the address and login for the home of all keys, if that is another site and has a link to the server.
    fn home_access(&self) -> Result<Option<Access>, AdminError> {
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
    fn set_modes(&self, modes: &[(&str, &str)]) -> Result<(), AdminError> {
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

        // The user may lack the permission for tokens. The other sites then get the change within a round trip.
        let Ok(token) = self.access.call(&["QUIPU.TOKEN"]) else {
            return Ok(());
        };

        // A member is listed once for each of its ranges.
        let members = self.access.execute(&["QUIPU.MEMBERS"])?;
        let members: BTreeSet<_> = members.as_chunks::<3>().0.iter().collect();
        for [name, address, state] in members {
            if state == "away" {
                (self.warn)(format!(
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
}

/// Explains the error with which a server has refused to make `site` a home.
fn explain_rejection(server: &Access, error: io::Error, site: &str) -> AdminError {
    match RemoteErrorKind::of(&error) {
        RemoteErrorKind::NoLeader => AdminError::NoLeader,
        RemoteErrorKind::UnknownSite if site.parse::<Mode>().is_ok() => AdminError::FlagAsSite {
            site: site.to_owned(),
            flag: format!("--mode {site}"),
        },
        RemoteErrorKind::UnknownSite => AdminError::UnknownSite(site.to_owned()),
        _ => server.failed(error),
    }
}

/// Returns the presets of the named packages, one per prefix. Fails if a package is unknown.
fn chosen_presets(packages: &[String]) -> Result<Vec<Preset>, AdminError> {
    let mut chosen: Vec<Preset> = Vec::new();
    for name in packages
        .iter()
        .map(|name| name.trim().to_lowercase().replace('_', "-"))
        .filter(|name| !name.is_empty())
    {
        if presets().all(|preset| preset.package != name) {
            return Err(AdminError::UnknownPackage(name));
        }
        for preset in presets().filter(|preset| preset.package == name) {
            if chosen.iter().all(|other| other.prefix != preset.prefix) {
                chosen.push(preset);
            }
        }
    }
    Ok(chosen)
}
