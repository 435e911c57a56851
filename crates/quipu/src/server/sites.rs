//! `quipu members`, `quipu forget` and `quipu move`: commands for running servers. `home.rs` has `quipu home`.
//! `election.rs` reads the state of an elected home.

pub(super) mod election;
mod home;

use std::process::ExitCode;
use std::thread::sleep;
use std::time::Duration;

use clap::Args;
use quipu_server::{RemoteErrorKind, ServerUrl};
use serde_json::json;

use super::connection::{Access, RedactingParser};
use crate::exit::Exit;
use crate::terminal::{ProgressLine, now, print_line};
use election::{Election, parse_info_fields, wait_for_elections};
pub(crate) use home::HomeCommand;

/// The time within which a server must receive a range.
const MOVE_TIMEOUT: Duration = Duration::from_mins(10);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Longest time for which the link to a stopped site can last. Sites end a link after five silent seconds.
const LINK_TIMEOUT: Duration = Duration::from_secs(10);

/// List the sites (replicas) of a cluster.
///
/// A site is a replica that accepts writes. Each line has a site's name, its address, and whether --server is connected
/// to it. With an elected home, it also has the site's role: leader, voter, witness or non-voter. Problems of
/// the home follow.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  quipu members --server 10.0.0.1:6379
  quipu members --json | jq -r '.elections[].leader'")]
pub struct MembersCommand {
    /// Print the members, the elections and the problems as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    access: Access,
}

/// Remove a site (replica) from the cluster.
///
/// Stop the site first. The command waits up to ten seconds for its link to end. The other sites then stop retaining
/// their write-ahead log for it.
///
/// Keep the site's data directory: it may hold writes that no other site has. If the site starts again with that
/// directory, it rejoins the cluster with these writes.
///
/// The removal of a voter of an elected home needs a majority of the voters. The command waits for that.
#[derive(Args, Debug)]
pub struct ForgetCommand {
    /// Name of the site to remove
    site: String,
    #[command(flatten)]
    access: Access,
}

/// Move a range (shard) to another server.
///
/// A range is a shard of hash slots. The cluster must run with --ranges and --shared-log. Clients are served during the
/// move.
#[derive(Args, Debug)]
pub struct MoveCommand {
    /// Number of the range
    range: u16,
    /// Server that receives the range; --server is the one that holds it now
    #[arg(long, value_name = "ADDRESS", value_parser = RedactingParser::<ServerUrl>::new())]
    to: ServerUrl,
    #[command(flatten)]
    access: Access,
}

impl MembersCommand {
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        let reply = self.access.execute(&["QUIPU.MEMBERS"])?;
        let info = self.access.execute(&["INFO", "replication"])?.concat();
        let fields = parse_info_fields(&info);
        // Earlier releases lack some fields.
        let field = |wanted: &str| {
            fields
                .iter()
                .find(|(name, _)| *name == wanted)
                .map_or("", |(_, value)| value)
        };

        let elections = Election::parse(&fields);
        // A site can have a different role in each range, so a role is shown only if there is one election.
        let role = |name| {
            if let [election] = &elections[..] {
                Some(election.role_of(name))
            } else {
                None
            }
        };

        // Witnesses are not members, and have no lasting address.
        let witnesses = (0..fields.len()).map_while(|index| {
            let (name, link) = field(&format!("witness{index}"))
                .strip_prefix("name=")?
                .rsplit_once(",link=")?;
            Some([name, "-", if link == "up" { "linked" } else { "away" }])
        });
        // A server lists the members of each of its ranges, so duplicates are removed.
        let rows = reply.as_chunks::<3>().0;
        let members = rows
            .iter()
            .enumerate()
            .filter(|(at, row)| !rows[..*at].contains(row));
        let members = members.map(|(_, member)| member.each_ref().map(String::as_str));
        let members = members.map(|member| (member, role(member[0])));
        let members = members.chain(witnesses.map(|witness| (witness, Some("witness"))));

        let outdated: Vec<_> = field("format_kept_for").split_terminator(',').collect();
        let problems: Vec<_> = field("home_problem").split_terminator("; ").collect();
        if self.json {
            let members = members.map(|([name, address, state], role)| {
                json!({ "name": name, "address": address, "state": state, "role": role })
            });
            let report = json!({
                "members": members.collect::<Vec<_>>(),
                "elections": elections.iter().map(Election::json).collect::<Vec<_>>(),
                "format_kept_for": outdated,
                "problems": problems,
            });
            print_line(report.to_string());
            return Ok(ExitCode::SUCCESS);
        }

        for ([name, address, state], role) in members {
            print_line(
                format!("{name}  {address}  {state}  {}", role.unwrap_or_default()).trim_end(),
            );
        }
        elections.iter().map(Election::text).for_each(print_line);
        if field("slave_read_only") == "1" {
            print_line(
                "this server is a read-only replica that follows the shared log of these sites",
            );
        }
        for site in outdated {
            print_line(format!(
                "{site} keeps the older format: it runs an older Quipu, or is not linked"
            ));
        }
        problems.into_iter().for_each(print_line);
        Ok(ExitCode::SUCCESS)
    }
}

impl ForgetCommand {
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        let site = &self.site;
        if !self.remove()? {
            return Err(Exit::usage(format!(
                "there is no site `{site}`; see `quipu members`"
            )));
        }

        let failure = format!("{site} was removed from the members, but is still a voter");
        let elections = wait_for_elections(&self.access, &failure, &|election| {
            !election.has_voter(site)
        })?;
        print_line(format!("{site} was removed from the cluster"));
        if elections.iter().any(Election::lacks_voters) {
            print_line(
                "fewer than three voters remain: the home is fixed until there is a third site or a witness",
            );
        }
        Ok(ExitCode::SUCCESS)
    }

    /// Removes the site once its link has ended. Returns false if it is not a member.
    #[expect(clippy::disallowed_methods, reason = "the servers run in real time")]
    fn remove(&self) -> Result<bool, Exit> {
        let site = &self.site;
        let begin = now();
        let mut line = ProgressLine::new();
        loop {
            match self.access.call(&["QUIPU.FORGET", site]) {
                Ok(reply) => {
                    line.finish();
                    return Ok(reply.concat() != "0");
                }
                Err(error) if RemoteErrorKind::of(&error) != RemoteErrorKind::SiteLinked => {
                    return Err(Exit::usage(self.access.describe_error(&error)));
                }
                Err(_) if begin.elapsed() > LINK_TIMEOUT => {
                    return Err(Exit::usage(format!(
                        "{site} is linked and still running: stop it first"
                    )));
                }
                Err(_) => {
                    line.update(|| format!("waiting for the link to {site} to end"));
                    sleep(POLL_INTERVAL);
                }
            }
        }
    }
}

impl MoveCommand {
    #[expect(clippy::disallowed_methods, reason = "the servers run in real time")]
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        let range = self.range.to_string();
        let from = &self.access;
        let to = from.with_url(&self.to);
        let id = ["CLUSTER", "MYID"];
        if from.execute(&id)? == to.execute(&id)? {
            return Err(Exit::usage("--server and --to are the same server"));
        }

        let mut remaining = from.assigned_ranges()?;
        if !remaining.contains(&range) {
            return Err(Exit::usage(format!(
                "{} does not hold range {range}, only {}",
                from.address(),
                remaining.join(",")
            )));
        }
        remaining.retain(|held| *held != range);
        if remaining.is_empty() {
            return Err(Exit::usage(
                "this is the last range of its server: start another server with --hold, and stop this one",
            ));
        }

        let target_ranges = to.assigned_ranges()?;
        to.execute(&[
            "CONFIG",
            "SET",
            "hold",
            &format!("{},{range}", target_ranges.join(",")),
        ])?;

        let begin = now();
        let mut line = ProgressLine::new();
        // The source refuses to drop the range until the target has its data.
        while let Err(error) = from.execute(&["CONFIG", "SET", "hold", &remaining.join(",")]) {
            if begin.elapsed() > MOVE_TIMEOUT {
                return Err(error);
            }
            if !to.assigned_ranges()?.contains(&range) {
                return Err(Exit::usage(format!(
                    "{} cannot take range {range}: see its log",
                    to.address()
                )));
            }
            line.update(|| format!("{} is receiving range {range}", to.address()));
            sleep(POLL_INTERVAL);
        }

        while from.has_range_data(&range)? {
            if begin.elapsed() > MOVE_TIMEOUT {
                return Err(Exit::crash(format!(
                    "{} has not released range {range}",
                    from.address()
                )));
            }
            line.update(|| format!("{} is handing over range {range}", from.address()));
            sleep(POLL_INTERVAL);
        }
        line.finish();

        print_line(format!("{} holds range {range}", to.address()));
        if target_ranges.contains(&range) {
            print_line(
                "it was a holder before, so the range has one copy less: failover needs three voters",
            );
        }
        Ok(ExitCode::SUCCESS)
    }
}

impl Access {
    /// Returns the ranges in the server's setting `hold`. It may not have received all of them yet.
    fn assigned_ranges(&self) -> Result<Vec<String>, Exit> {
        let setting = self
            .execute(&["CONFIG", "GET", "hold"])?
            .pop()
            .unwrap_or_default();
        Ok(setting.split(',').map(str::to_owned).collect())
    }

    /// Returns true while a server has the data of a range, even if it no longer should.
    fn has_range_data(&self, range: &str) -> Result<bool, Exit> {
        let info = self.execute(&["INFO", "cluster"])?.concat();
        let held = info
            .lines()
            .find_map(|line| line.strip_prefix("ranges_held:"))
            .unwrap_or_default();
        Ok(held.split(',').any(|held| held == range))
    }
}
