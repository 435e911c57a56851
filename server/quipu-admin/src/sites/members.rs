//! The members of a cluster, and the removal of one.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::Duration;

use quipu_server::RemoteErrorKind;
use quipu_server::info::Connectivity;

use super::POLL_INTERVAL;
use super::election::{Election, fetch_elections, wait_for_elections};
use crate::connection::Access;
use crate::error::AdminError;
use crate::units::now;

/// Longest time for which the link to a stopped site can last. Sites end a link after five silent seconds.
const LINK_TIMEOUT: Duration = Duration::from_secs(10);

/// The sites of a cluster, as one server sees them.
pub struct Membership {
    /// The members, followed by the witnesses.
    pub members: Vec<Member>,
    /// The election in each range that has an elected home.
    pub elections: Vec<Election>,
    /// The sites for which the cluster keeps an older format.
    pub outdated: Vec<String>,
    /// Sentences about the problems of the home.
    pub problems: Vec<String>,
    /// True if the server is a read replica, and so not a member itself.
    pub is_read_replica: bool,
    /// The members that have announced their stop.
    stopped: Vec<String>,
}

/// A site or a witness.
pub struct Member {
    /// The name.
    pub name: String,
    /// The address, or `-` for a witness.
    pub address: String,
    /// The state of the link to it: `this site`, `linked` or `away`.
    pub state: String,
    /// The role in the election, if there is exactly one.
    pub role: Option<&'static str>,
}

impl Membership {
    /// Asks a server for the sites of its cluster.
    pub fn fetch(access: &Access) -> Result<Self, AdminError> {
        let reply = access.execute(&["QUIPU.MEMBERS"])?;
        let status = access.status()?;

        let elections = Election::all_of(&status);
        // A site can have a different role in each range, so a role is shown only if there is one election.
        let role = |name| {
            if let [election] = &elections[..] {
                Some(election.role_of(name))
            } else {
                None
            }
        };

        // Witnesses are not members, and have no lasting address.
        let witnesses = status.witnesses.iter().map(|witness| match witness.link {
            Connectivity::Up => [witness.name.as_str(), "-", "linked"],
            Connectivity::Down => [witness.name.as_str(), "-", "away"],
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

        let members = members.map(|([name, address, state], role)| Member {
            name: name.to_owned(),
            address: address.to_owned(),
            state: state.to_owned(),
            role,
        });

        Ok(Self {
            members: members.collect(),
            outdated: status.format_kept_for,
            problems: status.home_problem,
            is_read_replica: status.slave_read_only == Some(true),
            stopped: status.sites_stopped,
            elections,
        })
    }

    fn has_in_state(&self, site: &str, state: &str) -> bool {
        let mut members = self.members.iter();
        members.any(|member| member.name == site && member.state == state)
    }

    /// Fails if `site` is away, and the server reaches at most half of the cluster. A site that has announced its stop
    /// is on no other side, so it does not count.
    fn check_majority_without(&self, site: &str) -> Result<(), AdminError> {
        let names: BTreeSet<_> = self.members.iter().map(|member| &member.name).collect();
        let reached = names.iter().filter(|name| !self.has_in_state(name, "away"));
        let reached = reached.count();
        let total = names.len() - usize::from(self.stopped.iter().any(|name| name == site));

        if self.has_in_state(site, "away") && 2 * reached <= total {
            return Err(AdminError::Minority {
                site: site.to_owned(),
                reached,
                total: names.len(),
            });
        }
        Ok(())
    }
}

/// Removes a stopped site from the members and from the voters. Returns true if that suspends failover, because too few
/// servers remain.
///
/// Unless `is_forced`, the server must reach a majority. Both sides of a partition could otherwise remove each other.
pub fn forget(
    access: &Access,
    site: &str,
    is_forced: bool,
    progress: &mut dyn FnMut(String),
) -> Result<bool, AdminError> {
    let was_elected = fetch_elections(access).is_ok_and(|all| !all.is_empty());
    if !remove_member(access, site, is_forced, progress)? {
        return Err(AdminError::UnknownSite(site.to_owned()));
    }

    let failure = format!("{site} was removed from the members, but is still a voter");
    wait_for_elections(access, &failure, &|election| !election.has_voter(site))?;

    // The voters do not show this, because another member takes the empty seat a moment later.
    let has_too_few = |remaining: Membership| remaining.members.len() < 3;
    Ok(was_elected && Membership::fetch(access).is_ok_and(has_too_few))
}

/// Removes a site once its link has ended. Returns false if it is not a member.
#[expect(clippy::disallowed_methods, reason = "the servers run in real time")]
fn remove_member(
    access: &Access,
    site: &str,
    is_forced: bool,
    progress: &mut dyn FnMut(String),
) -> Result<bool, AdminError> {
    let begin = now();
    loop {
        let membership = Membership::fetch(access)?;
        if !membership.has_in_state(site, "linked") {
            if !is_forced {
                membership.check_majority_without(site)?;
            }
            match access.call(&["QUIPU.FORGET", site]) {
                Ok(reply) => return Ok(reply.concat() != "0"),
                Err(error) if RemoteErrorKind::of(&error) == RemoteErrorKind::SiteLinked => {}
                Err(error) => return Err(access.failed(error)),
            }
        }

        if begin.elapsed() > LINK_TIMEOUT {
            return Err(AdminError::StillLinked(site.to_owned()));
        }
        progress(format!("waiting for the link to {site} to end"));
        sleep(POLL_INTERVAL);
    }
}
