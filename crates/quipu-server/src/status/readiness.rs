//! Readiness: whether a load balancer should send clients to this server.

use quipu_site::HomeState;
use quipu_store::{ELECTED, Mode};

use super::shared_log_problem;
use crate::server::Server;
use crate::shard::Shard;

/// Returns why the server is not ready, as an error reply. With `needs_home`, local commands are not enough.
pub(crate) fn unreadiness(server: &Server, needs_home: bool) -> Option<String> {
    let Server { shards, global, .. } = server;
    let first = shards.first();
    if first.site.is_witness() {
        let problem = first.wal.disk().problem()?;
        return Some(format!("MISCONF votes cannot be written: {problem}"));
    }
    if first.site.only_reads() {
        // Without the shared log, its data can be of any age.
        let staleness = shared_log_problem(server).map(|problem| format!("LOADING {problem}"));
        return staleness.or_else(|| first.refusal(&global.config, false, false));
    }
    if let Some(refusal) = first.refusal(&global.config, true, false) {
        return Some(refusal);
    }

    // A range that is moving here has another holder meanwhile.
    let serving = || shards.iter().filter(|shard| !shard.site.is_loading());
    if let Some(name) = serving().find_map(|shard| shard.lag.site_ahead()) {
        return Some(format!(
            "LOADING this site is catching up with {name}, so its reads would be stale"
        ));
    }
    if serving().any(|shard| shard.lag.is_starting() || is_behind_shared_log(shard)) {
        return Some("LOADING this site is catching up with the shared log".to_owned());
    }
    if needs_home && !serving().all(|shard| has_home(shard, b"")) {
        return Some("LOADING the home is unavailable: `quipu members` shows the cause".to_owned());
    }
    (!serving().any(serves_some_key)).then(|| {
        "LOADING all keys are strong, and their home is unavailable: `quipu members` shows the cause"
            .to_owned()
    })
}

/// The home is never behind in this sense, because some site must keep its clients.
fn is_behind_shared_log(shard: &Shard) -> bool {
    shard
        .nats()
        .is_some_and(|session| session.engine.is_behind())
        && shard.deciding_site() != Some(shard.site.name())
}

fn serves_some_key(shard: &Shard) -> bool {
    shard
        .site
        .home_map()
        .modes()
        .any(|(prefix, mode)| mode != Mode::Strong || has_home(shard, prefix))
}

/// Returns true if the home of a prefix decides for the clients of this site, or there is none.
fn has_home(Shard { site, election, .. }: &Shard, prefix: &[u8]) -> bool {
    let Some(home) = site.home_of(prefix) else {
        return true;
    };
    // Commands wait for a short election. Before the first leader, nothing shows that it will be short.
    let has_had_leader = || {
        election.latest_leader().is_some() || site.election().is_some_and(|it| it.leader.is_some())
    };
    site.home_states()
        .get(home)
        .is_none_or(|state| *state == HomeState::Up)
        && (home != ELECTED || has_had_leader())
}
