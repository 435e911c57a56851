//! The breakdown of the server's memory, for `INFO` and `MEMORY`.

use quipu_store::SharedBytes;

use crate::metrics::process::{allocated, resident};
use crate::server::Server;
use crate::shard::Shard;

/// The memory of the process, in bytes.
pub(crate) struct MemoryUsage {
    /// Everything that is allocated, and the part of it that counts against `maxmemory`.
    pub(crate) allocated: u64,
    pub(crate) used: u64,
    pub(crate) peak: u64,
    /// Memory that was allocated before the data was read.
    pub(crate) startup: u64,
    /// The buffers of clients, and messages that are not sent yet.
    pub(crate) clients: u64,
    /// The messages to and from other sites.
    pub(crate) links: u64,
    /// The changes on their way to the WAL and to other sites.
    pub(crate) wal: u64,
    /// The resident set size.
    pub(crate) resident: u64,
}

impl MemoryUsage {
    pub(crate) fn of(server: &Server) -> Self {
        let Server {
            shards,
            global,
            startup,
            ..
        } = server;
        let used = shards.first().used_memory(global);
        Self {
            allocated: allocated(global.config.allocated),
            used,
            peak: global.counters.peak.max(used),
            startup: startup.memory.min(used),
            clients: global
                .clients
                .iter()
                .map(|client| client.buffers.memory() as u64)
                .sum(),
            links: shards.sum(Shard::link_memory) + global.broker.feed_memory() as u64,
            wal: shards.sum(Shard::wal_memory) + SharedBytes::memory_in_transit() as u64,
            resident: resident()[0],
        }
    }

    /// Returns the part of `used` that does not belong to the data. `links` and `wal` are not part of `used`.
    pub(crate) const fn overhead(&self) -> u64 {
        self.startup + self.clients
    }

    /// Returns the memory of the data.
    pub(crate) const fn dataset(&self) -> u64 {
        self.used.saturating_sub(self.overhead())
    }

    /// Returns the resident memory as a multiple of the allocated memory.
    pub(crate) fn fragmentation(&self) -> f64 {
        self.resident as f64 / self.allocated.max(1) as f64
    }
}
