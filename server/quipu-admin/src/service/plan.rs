//! The processes of this machine, and the configuration of each.

use quipu_server::{Config, Holding, join_address, split_address};

use super::error::ServiceError;

/// The environment variable with the index of a worker process.
pub(super) const PROCESS_VARIABLE: &str = "QUIPU_PROCESS";

/// The environment variable with the ranges of all workers, as JSON.
pub(super) const PLAN_VARIABLE: &str = "QUIPU_PROCESS_PLAN";

/// Returns true in a worker process, which `processes::run` has started.
pub(super) fn is_child() -> bool {
    std::env::var_os(PROCESS_VARIABLE).is_some()
}

/// Returns the number of ranges, or `None` without sharding. Fails if the flags conflict with other settings.
pub(super) fn range_count(config: &Config) -> Result<Option<u16>, ServiceError> {
    let ranges = config.service.ranges;
    let wanted = config.service.hold.clone();
    let cores = config.service.cores;
    let count = ranges.unwrap_or(cores);

    if ranges.is_none() && wanted.is_some() {
        return Err(ServiceError::HoldWithoutRanges);
    }
    if ranges.is_none() && count == 1 {
        return Ok(None);
    }
    if config.shared_log.as_ref().is_some_and(|log| log.only_reads) {
        return Err(ServiceError::ShardedReadReplica);
    }

    let held = wanted.unwrap_or_else(|| (0..count).collect());
    if held.last().is_some_and(|last| *last >= count) {
        return Err(ServiceError::NoSuchRange { last: count - 1 });
    }
    if held.len() < usize::from(count) && config.shared_log.is_none() {
        return Err(ServiceError::HoldWithoutLog);
    }
    if !config.peers.is_empty() {
        return Err(ServiceError::ShardedWithPeers);
    }
    if cores > count {
        return Err(ServiceError::TooManyCores { ranges: count });
    }
    if cores > 1 && config.unix_socket.is_some() {
        return Err(ServiceError::SharedSocket);
    }
    if cores > 1 && config.port == 0 && !config.has_only_tls() {
        return Err(ServiceError::NoFirstPort);
    }

    Ok(Some(count))
}

/// Returns the plan that a worker has got from its supervisor.
pub(super) fn inherited() -> Option<Holding> {
    serde_json::from_str(&std::env::var(PLAN_VARIABLE).ok()?).ok()
}

/// Returns the index of this process in the plan, or `None` for the parent, which starts the others.
pub(super) fn process_index(plan: &Holding) -> Result<Option<usize>, ServiceError> {
    let Ok(index) = std::env::var(PROCESS_VARIABLE) else {
        return Ok((plan.processes.len() == 1).then_some(0));
    };
    let index = index
        .parse()
        .ok()
        .filter(|index| *index < plan.processes.len());
    index.map(Some).ok_or(ServiceError::ProcessIndex)
}

/// Returns the configuration of one process. Its ports other than 0 are offset by its index, and it gets an equal
/// share of `maxmemory`.
pub(super) fn process_config(plan: Holding, config: Config) -> Config {
    let index = plan.index;
    let port = |port: u16| match port {
        0 => 0,
        _ => port.saturating_add(u16::try_from(index).unwrap_or(u16::MAX)),
    };
    let address = |address: String| match split_address(&address) {
        (host, Some(first)) => join_address(host, port(first)),
        (_, None) => address,
    };

    let mut changed = Config {
        port: port(config.port),
        announce: config.announce.map(address),
        max_memory: config.max_memory.div_ceil(plan.processes.len() as u64),
        ranges: Some(plan),
        ..config
    };
    changed.tls.port = changed.tls.port.map(port);
    for address in [&mut changed.http.address, &mut changed.http.metrics]
        .into_iter()
        .flatten()
    {
        address.set_port(port(address.port()));
    }
    changed
}
