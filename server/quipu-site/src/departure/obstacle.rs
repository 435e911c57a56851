//! The reasons for which a departure is incomplete.

use std::fmt;

use quipu_crdt::NodeName;

/// A step that a departure cannot take. It displays as the cause and the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The site does not have its cluster's data.
    Loading,
    /// No reachable member stays.
    NoSuccessor,
    /// The voters that remain and run would not be a majority.
    NoMajority {
        /// The other voters that are down, stalled or leaving.
        absent: Vec<NodeName>,
    },
    /// The site has no link to a leader, which alone can change the voters.
    NoLeader,
    /// Requests of the site's clients have no result.
    OpenRequests {
        /// Their number.
        count: usize,
        /// True if one of their homes is linked.
        is_home_linked: bool,
    },
    /// The answers or the changes of these reachable sites have not arrived.
    Unanswered(Vec<NodeName>),
    /// This voter was asked to lead, and has not won in time.
    LeadershipKept(NodeName),
    /// The leader has not removed the site from the voters.
    VoteKept,
    /// The site still has units of stocks.
    StocksKept,
    /// The site is still a home.
    HomesKept,
    /// These sites have not confirmed the site's changes.
    Unconfirmed(Vec<NodeName>),
    /// The shared log has not confirmed them.
    SharedLogBehind,
    /// A script keeps running.
    ScriptRunning,
    /// The departure was cancelled, or a stop has replaced it.
    Interrupted,
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |names: &[NodeName]| {
            let names: Vec<_> = names.iter().map(NodeName::as_str).collect();
            names.join(", ")
        };

        match self {
            Self::Loading => f.write_str("the site is loading: wait until it has caught up"),
            Self::NoSuccessor => f.write_str(
                "no linked member stays to take over: start another server, or check its links",
            ),
            Self::NoMajority { absent } if absent.is_empty() => f.write_str(
                "the remaining voters would have no majority: add a server that can vote",
            ),
            Self::NoMajority { absent } => write!(
                f,
                "the remaining voters would have no majority without {}: start the missing voters, or add a server \
                 that can vote",
                list(absent)
            ),
            Self::NoLeader => f.write_str(
                "no leader is linked that could transfer the vote: check the voters with `quipu members`",
            ),
            Self::OpenRequests { count, .. } => {
                write!(f, "the home has not answered {count} requests")
            }
            Self::Unanswered(names) => write!(
                f,
                "the latest changes of {} have not arrived: run `quipu doctor`",
                list(names)
            ),
            Self::LeadershipKept(successor) => write!(
                f,
                "{successor} has not taken over as the leader: an election follows"
            ),
            Self::VoteKept => f.write_str(
                "the leader has not transferred the vote: check that all voters run, and that all servers are upgraded",
            ),
            Self::StocksKept => f.write_str(
                "no linked site can take the stocks: their units stay with this data directory",
            ),
            Self::HomesKept => f.write_str(
                "no member can take over as the home: check links and clocks with `quipu doctor`",
            ),
            Self::Unconfirmed(names) => write!(
                f,
                "the latest changes of this site have not reached {}",
                list(names)
            ),
            Self::SharedLogBehind => f.write_str(
                "the latest changes of this site have not reached the shared log: check NATS",
            ),
            Self::ScriptRunning => f.write_str("a script is running: end it with SCRIPT KILL"),
            Self::Interrupted => f.write_str("the departure was cancelled, or the server stops"),
        }
    }
}

impl std::error::Error for Obstacle {}
