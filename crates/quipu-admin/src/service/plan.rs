//! [`Plan`]: assigns the ranges of this machine to its processes.

use std::fs;
use std::path::Path;

use quipu_server::{Config, Holding};

use super::error::ServiceError;

/// The environment variable with the index of a worker process.
pub(super) const PROCESS_VARIABLE: &str = "QUIPU_PROCESS";

/// Returns true in a worker process, which `processes::run` has started.
pub(super) fn is_child() -> bool {
    std::env::var_os(PROCESS_VARIABLE).is_some()
}

/// The ranges of a cluster, and those of each process on this machine.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    /// The number of ranges in the whole cluster.
    pub(super) count: u16,
    /// The ranges of each process.
    pub(super) processes: Vec<Vec<u16>>,
}

impl Plan {
    /// Divides this machine's ranges evenly among its processes.
    ///
    /// Returns `None` without sharding. Fails if the flags conflict with other settings.
    pub(super) fn new(config: &Config) -> Result<Option<Self>, ServiceError> {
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
        if usize::from(cores) > held.len() {
            return Err(ServiceError::TooManyCores { ranges: held.len() });
        }
        if cores > 1 && config.unix_socket.is_some() {
            return Err(ServiceError::SharedSocket);
        }
        if cores > 1 && config.port == 0 && !config.has_only_tls() {
            return Err(ServiceError::NoFirstPort);
        }

        let first_of = |process: usize| process * held.len() / usize::from(cores);
        let processes = (0..usize::from(cores))
            .map(|process| held[first_of(process)..first_of(process + 1)].to_vec());
        Ok(Some(Self {
            count,
            processes: processes.collect(),
        }))
    }

    /// Returns the index of this process in the plan, or `None` for the parent, which starts the others.
    pub(super) fn process_index(&self) -> Result<Option<usize>, ServiceError> {
        let Ok(index) = std::env::var(PROCESS_VARIABLE) else {
            return Ok((self.processes.len() == 1).then_some(0));
        };
        let index = index
            .parse()
            .ok()
            .filter(|index| *index < self.processes.len());
        index.map(Some).ok_or(ServiceError::ProcessIndex)
    }

    /// Returns the configuration of one process. Its ports other than 0 are offset by `index`, and it gets an equal
    /// share of `maxmemory`.
    pub(super) fn process_config(self, config: Config, index: usize) -> Config {
        let port = |port: u16| match port {
            0 => 0,
            _ => port.saturating_add(u16::try_from(index).unwrap_or(u16::MAX)),
        };
        let address = |address: String| {
            let parts = address
                .rsplit_once(':')
                .and_then(|(host, last)| Some((host, last.parse().ok()?)));
            parts.map_or(address.clone(), |(host, last)| {
                format!("{host}:{}", port(last))
            })
        };

        let mut changed = Config {
            port: port(config.port),
            or_next_port: false,
            announce: config.announce.map(address),
            max_memory: config.max_memory.div_ceil(self.processes.len() as u64),
            ranges: Some(Holding {
                count: self.count,
                processes: self.processes,
                index,
            }),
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
}

/// Fails if the data directory was created with another number of ranges. A `count` of 0 means no sharding.
pub(super) fn check_directory(data: &Path, count: u16) -> Result<(), ServiceError> {
    let Ok(files) = fs::read_dir(data) else {
        return Ok(());
    };

    let names = files.filter_map(|file| file.ok()?.file_name().into_string().ok());
    let range_count = |name: &str| match name.strip_prefix("range-") {
        Some(rest) => rest.split_once("-of-")?.1.parse::<u16>().ok(),
        None => (name == "site").then_some(0),
    };
    let Some(other) = names
        .filter_map(|name| range_count(&name))
        .find(|other| *other != count)
    else {
        return Ok(());
    };

    Err(ServiceError::OtherRanges {
        data: data.to_owned(),
        count: other,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_consecutive_unless_they_are_0() {
        for (ports, expected) in [([0, 9000], [0, 9001]), ([8000, 0], [8001, 0])] {
            let mut config = Config {
                port: 7000,
                ..Config::default()
            };
            config.service.cores = 2;
            [config.http.address, config.http.metrics] =
                ports.map(|port| Some(([127, 0, 0, 1], port).into()));
            let plan = Plan::new(&config).unwrap().unwrap();

            let second = plan.process_config(config, 1);
            assert_eq!(second.port, 7001);
            let addresses = [second.http.address, second.http.metrics];
            assert_eq!(addresses.map(|address| address.unwrap().port()), expected);
        }
    }
}
