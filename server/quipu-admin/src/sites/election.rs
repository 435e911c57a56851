//! The state of an elected home, as `INFO replication` of a server shows it.

use std::thread::sleep;
use std::time::Duration;

use quipu_server::NodeName;
use quipu_server::info::{ElectionInfo, ServerStatus};
use serde_json::{Value, json};

use crate::connection::Access;
use crate::error::AdminError;
use crate::units::now;

/// The longest time for which a command waits for the voters.
const TIMEOUT: Duration = Duration::from_secs(20);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Returns true if two names denote the same site. A long name may appear as its hash.
fn is_same_site(one: &str, other: &str) -> bool {
    NodeName::new(one) == NodeName::new(other)
}

/// One site's view of the election in one range of keys, or in all keys.
#[derive(Debug, PartialEq, Eq)]
pub struct Election {
    /// The number of the range, if the keys are sharded.
    range: Option<u16>,
    /// The leader, if the site knows one.
    pub leader: Option<String>,
    term: u64,
    /// The voters, including witnesses.
    voters: Vec<String>,
    witnesses: Vec<String>,
}

impl Election {
    /// Returns the elections of a server: one, or one for each range. A fixed home has none.
    pub(crate) fn all_of(status: &ServerStatus) -> Vec<Self> {
        let of_range = |(range, election): (&u16, &ElectionInfo)| Self {
            range: Some(*range),
            leader: Some(election.leader.clone()).filter(|name| !name.is_empty()),
            term: election.term,
            voters: election.voters.clone(),
            witnesses: election.witnesses.clone(),
        };
        if !status.range_elections.is_empty() {
            return status.range_elections.iter().map(of_range).collect();
        }

        Vec::from_iter(status.home_term.map(|term| Self {
            range: None,
            leader: status.home_leader.clone(),
            term,
            voters: status.home_voters.clone(),
            witnesses: status.home_witnesses.clone(),
        }))
    }

    pub(super) fn has_voter(&self, site: &str) -> bool {
        self.voters.iter().any(|voter| is_same_site(voter, site))
    }

    /// Returns the number of the range, if the keys are sharded.
    pub(crate) const fn range(&self) -> Option<u16> {
        self.range
    }

    /// Returns the role of a member in this election.
    pub(super) fn role_of(&self, site: &str) -> &'static str {
        match self.leader.as_deref() {
            Some(leader) if is_same_site(leader, site) => "leader",
            _ if self
                .witnesses
                .iter()
                .any(|witness| is_same_site(witness, site)) =>
            {
                "witness"
            }
            _ if self.has_voter(site) => "voter",
            _ => "non-voter",
        }
    }

    /// Returns one line with the leader, the term and the voters.
    pub fn text(&self) -> String {
        let range = self
            .range
            .map(|range| format!("range {range}: "))
            .unwrap_or_default();
        let voter = |name: &String| {
            if self.witnesses.contains(name) {
                format!("{name} (witness)")
            } else {
                name.clone()
            }
        };
        let voters = self.voters.iter().map(voter).collect::<Vec<_>>().join(", ");
        let leader = self.leader.as_deref().unwrap_or("nobody");
        format!(
            "{range}{leader} leads in term {}; voters: {voters}",
            self.term
        )
    }

    /// Returns the election for scripts.
    pub fn json(&self) -> Value {
        let Self {
            range,
            leader,
            term,
            voters,
            witnesses,
        } = self;
        json!({ "range": range, "leader": leader, "term": term, "voters": voters, "witnesses": witnesses })
    }
}

/// Returns the elections of the ranges that a server holds.
pub(super) fn fetch_elections(server: &Access) -> Result<Vec<Election>, AdminError> {
    Ok(Election::all_of(&server.status()?))
}

/// Polls a server until all its elections satisfy `is_done`, and returns them. After [`TIMEOUT`], fails with a message
/// that begins with `failure`.
#[expect(clippy::disallowed_methods, reason = "the servers run in real time")]
pub(super) fn wait_for_elections(
    server: &Access,
    failure: &str,
    is_done: &dyn Fn(&Election) -> bool,
) -> Result<Vec<Election>, AdminError> {
    let begin = now();
    loop {
        let all = fetch_elections(server)?;
        let Some(pending) = all.iter().find(|election| !is_done(election)) else {
            return Ok(all);
        };
        if begin.elapsed() > TIMEOUT {
            return Err(AdminError::ElectionTimedOut {
                failure: failure.to_owned(),
                state: pending.text(),
            });
        }
        sleep(POLL_INTERVAL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::status_with;

    fn texts(info: &str) -> Vec<String> {
        Election::all_of(&status_with(info))
            .iter()
            .map(Election::text)
            .collect()
    }

    #[test]
    fn ranges_replace_the_single_election() {
        let single = "home_leader: home_term:4 home_voters:ann,bob,cem home_witnesses:cem";
        assert_eq!(
            texts(single),
            ["nobody leads in term 4; voters: ann, bob, cem (witness)"]
        );
        let sharded =
            format!("{single} home_range7:leader=bob,term=2,voters=ann|bob,witnesses=,later=1");
        assert_eq!(
            texts(&sharded),
            ["range 7: bob leads in term 2; voters: ann, bob"]
        );
        assert_eq!(
            texts("home_elected:0 home0:site=ann,status=up home_rangex:term=1"),
            [""; 0]
        );
    }
}
