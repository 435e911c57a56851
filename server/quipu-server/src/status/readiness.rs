//! Readiness: whether a load balancer should send clients to this server.

use std::io;
use std::sync::Arc;

use quipu_crdt::NodeName;
use quipu_site::HomeState;
use quipu_store::{ELECTED, Mode};

use super::{SharedLogDown, lacks_shared_log, shared_log_error};
use crate::server::Server;
use crate::shard::{Shard, Unavailable};

/// The reason why a server should get no clients. It is displayed as an error reply.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotReady {
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    #[error("MISCONF votes cannot be written: {0}")]
    VotesUnwritable(Arc<io::Error>),
    #[error("LOADING {0}")]
    SharedLogDown(SharedLogDown),
    #[error("LOADING this site is catching up with {0}, so its reads would be stale")]
    BehindSite(NodeName),
    #[error("LOADING this site is catching up with the shared log")]
    BehindSharedLog,
    #[error("LOADING the home is unavailable: `quipu members` shows the cause")]
    NoHome,
    #[error(
        "LOADING all keys are strong, and their home is unavailable: `quipu members` shows the cause"
    )]
    NoHomeForAnyKey,
}

/// Fails if the server is not ready for clients. With `needs_home`, the default home, that of the empty prefix, must be
/// available too. A witness and a read replica ignore `needs_home`.
pub(crate) fn check_ready(server: &Server, needs_home: bool) -> Result<(), NotReady> {
    let shards = &server.shards;
    let first = shards.first();

    if first.host.site().is_witness() {
        return match shards
            .iter()
            .find_map(|shard| shard.host.wal().disk().error())
        {
            Some(error) => Err(NotReady::VotesUnwritable(error)),
            None => Ok(()),
        };
    }
    if first.host.site().is_read_replica() {
        // Without the shared log, its data can be of any age.
        if lacks_shared_log(server) {
            let error = shared_log_error(server);
            return Err(error.map_or(NotReady::BehindSharedLog, NotReady::SharedLogDown));
        }
        return Ok(first.check_can_read()?);
    }
    first.check_can_write()?;
    if first.host.site().is_outnumbered() {
        return Err(Unavailable::Outnumbered.into());
    }

    // A range that is moving here has another holder meanwhile.
    let serving = || {
        shards
            .iter()
            .filter(|shard| !shard.host.site().is_loading())
    };
    serving().try_for_each(Shard::check_can_write)?;
    if serving().any(Shard::is_disk_full) {
        return Err(Unavailable::DiskFull.into());
    }
    if serving().any(|shard| shard.host.site().is_restored()) {
        return Err(Unavailable::Restored.into());
    }
    if let Some(name) = serving().find_map(|shard| shard.lag.site_ahead()) {
        return Err(NotReady::BehindSite(name));
    }
    if serving().any(|shard| shard.lag.is_starting() || is_behind_shared_log(shard)) {
        return Err(NotReady::BehindSharedLog);
    }

    if needs_home && !serving().all(|shard| has_home(shard, b"")) {
        return Err(NotReady::NoHome);
    }
    if !serving().any(serves_some_key) {
        return Err(NotReady::NoHomeForAnyKey);
    }
    Ok(())
}

/// Returns true if a site lags behind the shared log. The home never counts, because some site must keep its clients.
fn is_behind_shared_log(shard: &Shard) -> bool {
    shard
        .nats()
        .is_some_and(|session| session.engine.is_behind())
        && shard.home_site() != Some(shard.host.site().name())
}

/// Returns true unless all keys are strong and their homes are unavailable.
fn serves_some_key(shard: &Shard) -> bool {
    shard
        .host
        .site()
        .home_map()
        .modes()
        .any(|(prefix, mode)| mode != Mode::Strong || has_home(shard, prefix))
}

/// Returns true if the home of a prefix is available to this site, or the prefix has no home.
fn has_home(Shard { host, election, .. }: &Shard, prefix: &[u8]) -> bool {
    let site = host.site();
    let Some(home) = site.home_of(prefix) else {
        return true;
    };

    // Commands wait out a short election, so one does not count as an outage. Before the first leader, there is no
    // reason to expect a short one.
    let has_had_leader = || {
        election.latest_leader().is_some()
            || site
                .election()
                .is_some_and(|status| status.leader.is_some())
    };

    site.home_states()
        .get(home)
        .is_none_or(|state| *state == HomeState::Up)
        && (home != ELECTED || has_had_leader())
}
