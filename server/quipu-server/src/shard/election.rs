//! Watches the elected home of a shard. It logs changes of the leader and the voters, disconnects the subscribers that
//! depended on a former leader, and describes problems for `INFO`. The election itself is in `quipu_site`.

use std::collections::VecDeque;

use quipu_crdt::NodeName;
use quipu_site::{ElectionStatus, Reachability, Site};
use quipu_store::{ELECTED, Term, Voter};

use super::global::Global;
use crate::clock::monotonic;
use crate::logging::Logger;

/// The time for which a change of the leader counts as recent, in milliseconds.
const RECENT: u64 = 15 * 60_000;

/// The problem that is reported when an elected home has become fixed because too few sites are left.
pub(super) const SUSPENDED: &str = "failover is suspended, because fewer than three sites are left: elections \
    resume once a third site or a witness has joined, and `quipu home SITE --fixed` keeps a fixed home";

/// The clock lag of the elected home from which it is reported, in milliseconds.
const LAG_THRESHOLD: u64 = 500;

const CLOCK_LAGS: &str = "the clock of the elected home is behind, so reads see its TTLs end early: it catches \
    up once fewer than 100,000 locks are about to expire";

/// The history of a shard's elected home, as of the latest tick.
#[derive(Default)]
pub(crate) struct ElectionWatch {
    /// The latest leader that this site was linked to, with its term.
    latest: Option<(NodeName, Term)>,
    /// The leader with its term, while it is this site or linked to it.
    linked: Option<(NodeName, Term)>,
    /// The voters that were logged last. There are none while the home is fixed.
    voters: Vec<Voter>,
    /// The number of new leaders since the start, and the monotonic times at which the recent ones appeared.
    changes: u64,
    recent: VecDeque<u64>,
}

impl ElectionWatch {
    /// Returns the current leader, or else the one before it.
    pub(crate) fn latest_leader(&self) -> Option<NodeName> {
        self.latest.map(|(leader, _)| leader)
    }

    /// Returns the leader, if it is this site or linked to it.
    pub(crate) fn linked_leader(&self) -> Option<NodeName> {
        self.linked.map(|(leader, _)| leader)
    }

    /// Returns the number of new leaders since the start, and that of the recent ones.
    pub(crate) fn leader_changes(&self) -> (u64, usize) {
        (self.changes, self.recent.len())
    }

    /// Logs new leaders and voters, and disconnects the subscribers that depended on the previous leader.
    pub(crate) fn update(&mut self, site: &Site, global: &mut Global, logger: &Logger) {
        let status = site.election();
        // A site that reaches the leader only through another site may not know its term.
        let direct = status.as_ref().filter(|status| !status.is_relayed);
        let linked = direct.and_then(|status| Some((status.leader?, status.term)));
        let previous = std::mem::replace(&mut self.linked, linked);
        if previous.is_some() && previous != linked {
            // The next leader may not count these subscribers, and the last messages of this one may be lost.
            let is_elected = |kind, topic: &[u8]| {
                site.homes_of_topic(kind, topic).required == Some(ELECTED.into())
            };
            global.broker.channels().disconnect_topics(&is_elected);
        }

        self.log_voters(
            status.map(|status| status.voters).unwrap_or_default(),
            logger,
        );

        let now = monotonic();
        while self.recent.front().is_some_and(|time| now - *time > RECENT) {
            self.recent.pop_front();
        }
        if let Some((name, term)) = linked
            && linked != self.latest
        {
            self.latest = linked;
            self.changes += 1;
            self.recent.push_back(now);
            logger.notice(format!("{name} is the leader in term {term}"));
        }
    }

    /// Stores the current voters, and logs a change. An empty list means that the home is fixed.
    fn log_voters(&mut self, voters: Vec<Voter>, logger: &Logger) {
        if voters.is_empty() && !self.voters.is_empty() {
            self.latest = None;
            logger.notice("the home is no longer elected");
        } else if voters != self.voters {
            logger.notice(format!(
                "the voters are {}",
                voter_names(&voters, |_| true).join(", ")
            ));
        }
        self.voters = voters;
    }
}

/// Returns the names of the voters that pass a test, in alphabetical order.
pub(crate) fn voter_names(voters: &[Voter], test: impl Fn(&Voter) -> bool) -> Vec<&str> {
    let mut names: Vec<&str> = voters
        .iter()
        .filter(|voter| test(voter))
        .map(|voter| voter.name.as_str())
        .collect();
    names.sort_unstable();
    names
}

/// Returns the number of working voters that a site reaches, itself included.
pub(crate) fn reachable_voters(site: &Site, status: &ElectionStatus) -> usize {
    status
        .voters
        .iter()
        .filter(|voter| site.reachability_of(voter) == Reachability::Reachable)
        .count()
}

/// Returns the number of voters that a site reaches beyond a majority. It is negative without a majority.
pub(crate) fn spare_voters(site: &Site, status: &ElectionStatus) -> isize {
    reachable_voters(site, status).cast_signed() - (status.voters.len() / 2 + 1).cast_signed()
}

/// Returns the status of an elected home for `INFO`, and a description of its problem if it has one.
pub(super) fn describe(site: &Site, status: &ElectionStatus) -> (&'static str, Option<String>) {
    let causes = [
        (Reachability::Unreachable, ["cannot be reached"; 2]),
        (
            Reachability::Stalled,
            [
                "is loading, or has a full or hung disk",
                "are loading, or have a full or hung disk",
            ],
        ),
        (
            Reachability::Replaced,
            [
                "has another data directory or --vote no",
                "have another data directory or --vote no",
            ],
        ),
    ];
    let causes = causes
        .into_iter()
        .filter_map(|(reachability, [one, several])| {
            let names = voter_names(&status.voters, |voter| {
                site.reachability_of(voter) == reachability
            });
            let cause = if names.len() == 1 { one } else { several };
            (!names.is_empty()).then(|| format!("{} {cause}", names.join(", ")))
        });
    let causes = causes.collect::<Vec<_>>().join(", and ");

    let spare = spare_voters(site, status);
    if status.leader.is_some() {
        let cause = if status.voters.len() < 3 {
            "it has fewer than three voters: add a site that votes, or a witness".to_owned()
        } else if spare == 0 {
            format!("{causes}: restart or replace the missing voters")
        } else {
            // A negative number means that this site is cut off from voters that the leader reaches.
            let problem = (status.lag >= LAG_THRESHOLD).then(|| CLOCK_LAGS.to_owned());
            return ("up", problem);
        };
        let problem = format!("the elected home has no spare voter, because {cause}");
        return ("up", Some(problem));
    }

    let is_down = |voter: &Voter| {
        matches!(
            site.reachability_of(voter),
            Reachability::Unreachable | Reachability::Stalled
        )
    };
    let force = "run `quipu home SITE --force`";
    let hint = if site.lacks_shared_log_session() {
        "votes travel through the shared log, which cannot be reached: restore NATS".to_owned()
    } else if spare < 0 && status.voters.iter().any(is_down) {
        format!("{causes}: restart the voters, or if a majority is lost for good, {force}")
    } else if spare < 0 {
        format!("{causes}: the majority is lost, so {force}")
    } else if status
        .voters
        .iter()
        .any(|voter| voter.is_witness && !is_down(voter))
        && !causes.is_empty()
    {
        // The witness does not elect a site that lacks decisions.
        format!(
            "{causes}, and may alone have the latest decisions: restart it, or if it is lost, {force}"
        )
    } else {
        "a majority is linked, so check its disks and clocks with `quipu doctor`".to_owned()
    };

    let problem = format!("the elected home has no leader, so its commands fail ({hint})");
    ("no_leader", Some(problem))
}
