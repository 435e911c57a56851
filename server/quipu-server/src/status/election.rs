//! The numbers and names with which `INFO` and the metrics describe an elected home.

use quipu_site::ElectionStatus;
use quipu_store::AwaitedElection;

use crate::server::Server;
use crate::shard::Shard;
use crate::shard::election::{spare_voters, voter_names};

/// The elected home of one shard.
pub(super) struct ShardElection<'a> {
    pub(super) shard: &'a Shard,
    /// The number of the range, if the keys are sharded.
    pub(super) range: Option<u16>,
    pub(super) status: ElectionStatus,
}

impl ShardElection<'_> {
    /// Returns the leader's name, or an empty string.
    pub(super) fn leader(&self) -> &str {
        self.status
            .leader
            .as_ref()
            .map_or("", |leader| leader.as_str())
    }

    /// Returns the names of all voters, including the witnesses.
    pub(super) fn voters(&self) -> Vec<&str> {
        voter_names(&self.status.voters, |_| true)
    }

    pub(super) fn witnesses(&self) -> Vec<&str> {
        voter_names(&self.status.voters, |voter| voter.is_witness)
    }

    /// Returns the number of reachable voters beyond a majority. It is negative without a majority.
    pub(super) fn spare_voters(&self) -> isize {
        spare_voters(self.shard.host.site(), &self.status)
    }
}

/// Returns the elections of all shards that have an elected home.
pub(super) fn elections<'a>(server: &'a Server) -> Vec<ShardElection<'a>> {
    let election_of = |shard: &'a Shard| {
        let range = server.ranges.as_ref().map(|_| shard.range());
        Some(ShardElection {
            shard,
            range,
            status: shard.host.site().election()?,
        })
    };
    server.shards.iter().filter_map(election_of).collect()
}

/// Returns true if the home of some shard is fixed only until there are enough voters. A site that has always been alone
/// waits for none.
pub(super) fn awaits_voters(server: &Server) -> bool {
    let mut sites = server.shards.iter().map(|shard| shard.host.site());
    sites.any(|site| match site.awaited_election() {
        Some(AwaitedElection::First) => site.members().len() > 1,
        Some(AwaitedElection::Suspended) => true,
        None => false,
    })
}
