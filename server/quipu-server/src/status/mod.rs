//! Status for operators: `INFO` (`info.rs`), metrics (`prometheus.rs`), memory (`memory.rs`), races
//! (`races.rs`) and readiness (`readiness.rs`).
//!
//! This file combines the health of all shards, and `election.rs` describes their elected homes.

mod election;
pub(crate) mod info;
pub(crate) mod memory;
pub(crate) mod prometheus;
pub(crate) mod races;
pub(crate) mod readiness;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quipu_crdt::NodeName;
use quipu_site::ownership::RangeSet;
use quipu_site::{IN_SYNC, SpaceStatus, WalRetention};
use quipu_store::Lookups;

use crate::server::{Server, Shards};
use crate::shard::Shard;

/// The name under which the state of the shared log is logged, as that of a link.
pub(crate) const SHARED_LOG: &str = "log";

/// Returns the units of stocks that no site can sell, summed over all shards.
fn lost_stock_units(shards: &Shards) -> u64 {
    let units = shards.iter().map(|it| it.host.site().lost_stock().units);
    units.fold(0, u64::saturating_add_signed)
}

/// Returns one counter of the keyspace statistics, summed over all shards.
fn lookups(shards: &Shards, count: fn(Lookups) -> u64) -> u64 {
    shards.sum(|shard| count(shard.host.site().keyspace_stats().lookups))
}

/// Returns the state of the disk, as seen by the range that has the least space.
fn disk_space(shards: &Shards) -> SpaceStatus {
    let all = shards.iter().map(|shard| shard.host.space_status());
    all.max_by_key(|status| (status.level, Reverse(status.spare())))
        .unwrap_or_default()
}

/// Returns the WAL that is retained for other sites, in the range that is closest to its limit. Returns `None` if no
/// limit applies, as at a witness.
fn wal_retention(shards: &Shards) -> Option<WalRetention> {
    let all = shards.iter().map(|shard| shard.host.site().wal_retention());
    all.filter(|wal| wal.limit != u64::MAX)
        .min_by_key(|wal| wal.limit.saturating_sub(wal.retained))
}

/// Returns the status of each home. If its ranges differ, a status with a problem wins.
fn home_statuses(shards: &Shards) -> BTreeMap<&str, &'static str> {
    let mut all = BTreeMap::new();
    for (site, status, is_problem) in shards.iter().flat_map(|shard| shard.home_health.statuses()) {
        if is_problem || !all.contains_key(site) {
            all.insert(site, status);
        }
    }
    all
}

/// Returns true if some range has several sites, but no home for the empty key prefix, which covers all keys.
fn lacks_home(shards: &Shards) -> bool {
    shards.iter().any(|shard| shard.home_health.is_missing())
}

/// Returns the distinct problems of all homes, each with a hint at its fix.
pub(crate) fn home_problems(shards: &Shards) -> Vec<String> {
    let mut all: Vec<String> = shards
        .iter()
        .flat_map(|shard| shard.home_health.problems())
        .map(str::to_owned)
        .collect();
    all.sort();
    all.dedup();
    all
}

/// Returns whether all shards reach the shared log and have missed none of its messages, and the number of WAL bytes
/// that the log lacks. Returns `None` without a shared log.
fn shared_log_state(server: &Server) -> Option<(bool, u64)> {
    server.global.config.shared_log.as_ref()?;
    Some((
        server.shards.iter().all(Shard::follows_shared_log),
        server.shards.sum(Shard::shared_log_lag),
    ))
}

/// Returns true if a shard does not follow its shared log, whether it has lost it or has not reached it yet.
fn lacks_shared_log(server: &Server) -> bool {
    shared_log_state(server).is_some_and(|(is_up, _)| !is_up)
}

/// Returns the risks that the shards have found in NATS, each once.
fn shared_log_warnings(server: &Server) -> Vec<String> {
    let sessions = server.shards.iter().filter_map(Shard::nats);
    let mut warnings: Vec<_> = sessions
        .flat_map(|session| session.engine.warnings())
        .collect();
    warnings.sort();
    warnings.dedup();
    warnings
}

/// The error for a shard that cannot reach the shared log, or has missed some of its messages.
#[derive(Debug, thiserror::Error)]
#[error("the shared log is down: {link_state}")]
pub(crate) struct SharedLogDown {
    /// The latest logged state of the link to the shared log, on one line.
    link_state: String,
}

/// Returns the error if a shard cannot reach its shared log, or has missed some of its messages. A shard that is still
/// opening its first session has no error.
pub(crate) fn shared_log_error(server: &Server) -> Option<SharedLogDown> {
    server.global.config.shared_log.as_ref()?;
    let state = server
        .shards
        .iter()
        .filter(|shard| !shard.follows_shared_log())
        .find_map(|shard| shard.logger.latest_link_state(SHARED_LOG))?;

    let reason = if state == IN_SYNC {
        "reconnecting"
    } else {
        state
    };
    Some(SharedLogDown {
        link_state: reason.replace(['\r', '\n'], " "),
    })
}

/// Returns the time by which the host's clock is ahead, in milliseconds, if some shard ignores it.
fn clock_error(shards: &Shards) -> Option<i64> {
    shards
        .iter()
        .find_map(|shard| shard.host.site().clock().error)
}

/// Returns the linked sites, each with true if its clock is wrong.
fn peer_clocks(shards: &Shards) -> BTreeMap<NodeName, bool> {
    let mut all = BTreeMap::new();
    for site in shards.iter().map(|shard| shard.host.site()) {
        for (name, _) in site.peers().filter(|(_, peer)| peer.is_linked()) {
            *all.entry(name).or_default() |= site.has_wrong_clock(name);
        }
    }
    all
}

/// Returns the ranges that no known server serves, and the number of their slots. Returns `None` without sharding, and
/// at a witness, which gets no announcements.
fn unserved_ranges(server: &Server) -> Option<(RangeSet, usize)> {
    let ranges = server
        .ranges
        .as_ref()
        .filter(|_| !server.global.config.is_witness())?;
    let loaded = server
        .shards
        .iter()
        .filter(|shard| !shard.host.site().is_loading());
    let unserved = ranges.unserved(&loaded.map(Shard::range).collect::<Vec<_>>());
    let slots = ranges.slots_in(&unserved);
    Some((unserved, slots))
}

/// Returns the memory of the IDs of increments and transactions, in bytes.
fn id_bytes(shards: &Shards) -> u64 {
    shards.sum(|shard| shard.host.site().keyspace_stats().id_bytes as u64)
}

/// Returns the sites that keep the IDs of any shard from expiring.
fn ids_kept_for(shards: &Shards) -> std::collections::BTreeSet<String> {
    let sites = shards
        .iter()
        .flat_map(|shard| shard.host.site().ids_kept_for());
    sites.map(|name| name.to_string()).collect()
}
