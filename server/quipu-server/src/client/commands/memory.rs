//! The subcommands of `MEMORY` that concern the whole server. The store implements `MEMORY USAGE`.

use quipu_site::{DatabaseStats, KeyspaceStats};
use quipu_store::DATABASES;

use super::{OK, Response, Result, map};
use crate::client::session::Session;
use crate::server::Server;
use crate::status::memory::MemoryUsage;

/// Approximate size of a key in the table, and of an expiry.
const KEY_SIZE: usize = 46;
const EXPIRY_SIZE: usize = 20;

/// The memory use below which `DOCTOR` reports nothing, in bytes.
const MIN_DOCTOR_MEMORY: u64 = 5 << 20;

/// `MEMORY STATS`. The totals are those of the whole server, but keys and scripts are counted in `range` only.
pub(super) fn stats(server: &mut Server, _: &mut Session, range: u16, _: &[&[u8]]) -> Result {
    let memory = MemoryUsage::of(server);
    let site = server.site(range)?;
    let keys = site.keyspace_stats().keys as u64;
    let net = memory.used.saturating_sub(memory.startup);
    let share = |part: u64, whole: u64| Response::Double(part as f64 * 100.0 / whole.max(1) as f64);

    let databases = (0..DATABASES).filter_map(|database| {
        let DatabaseStats {
            keys,
            expiring_keys,
            ..
        } = site.database_stats(database);
        if keys == 0 {
            return None;
        }
        let sizes = map! {
            "overhead.hashtable.main" => keys * KEY_SIZE,
            "overhead.hashtable.expires" => expiring_keys * EXPIRY_SIZE,
        };
        Some((format!("db.{database}"), sizes))
    });

    let stats = map! {
        "peak.allocated" => memory.peak,
        "total.allocated" => memory.used,
        "startup.allocated" => memory.startup,
        "replication.backlog" => 0,
        "clients.slaves" => memory.links,
        "clients.normal" => memory.clients,
        "cluster.links" => 0,
        "aof.buffer" => memory.wal,
        "lua.caches" => site.script_stats().cached_bytes,
        "overhead.total" => memory.overhead(),
        "keys.count" => keys,
        "keys.bytes-per-key" => net.checked_div(keys).unwrap_or(0),
        "dataset.bytes" => memory.dataset(),
        "allocator.allocated" => memory.allocated,
        "allocator.resident" => memory.resident,
        "fragmentation.bytes" => memory.resident.saturating_sub(memory.allocated),
        "dataset.percentage" => share(memory.dataset(), net),
        "peak.percentage" => share(memory.used, memory.peak),
        "fragmentation" => Response::Double(memory.fragmentation()),
    };
    Ok(stats.and(databases))
}

/// `MEMORY DOCTOR`: lists the likely causes of high memory use. It counts tombstones and peers in `range` only.
pub(super) fn doctor(server: &mut Server, _: &mut Session, range: u16, _: &[&[u8]]) -> Result {
    let memory = MemoryUsage::of(server);
    let site = server.shard(range)?.host.site();
    let clients = server.global.clients.len().max(1) as u64;
    let limit = server.global.config.max_memory;
    let KeyspaceStats {
        keys, tombstones, ..
    } = site.keyspace_stats();
    let away = site.peers().filter(|(_, peer)| !peer.is_linked()).count();

    let findings = [
        (
            limit > 0 && memory.used > limit / 10 * 9,
            "Memory is nearly full. Raise --maxmemory, or choose an eviction policy \
             (maxmemory-policy)."
                .to_owned(),
        ),
        (
            memory.peak > memory.used / 2 * 3,
            format!(
                "Peak memory use was {} MB. Memory returns to the system only after a restart, \
                 but is reused for new data.",
                memory.peak >> 20
            ),
        ),
        (
            memory.fragmentation() > 1.5 && memory.resident > memory.allocated + (10 << 20),
            "Memory is fragmented: the process holds much more than it uses. This follows a peak, \
             or many changes of size. A restart frees it."
                .to_owned(),
        ),
        (
            memory.clients / clients > 200 << 10,
            "Clients have large buffers: they send long pipelines, or do not read what they have \
             subscribed to. CLIENT LIST shows them."
                .to_owned(),
        ),
        (
            tombstones > keys / 4 + 1000,
            format!(
                "{tombstones} tombstones of deleted or expired keys are kept until all sites have \
                 seen them; {away} known sites are not linked."
            ),
        ),
    ];

    let lines: Vec<_> = findings
        .iter()
        .filter(|(is_true, _)| *is_true)
        .map(|(_, text)| format!("- {text}\n"))
        .collect();
    Ok(Response::Text(match &lines[..] {
        _ if memory.used < MIN_DOCTOR_MEMORY => "The server uses very little memory.\n".to_owned(),
        [] => "No problem was found.\n".to_owned(),
        _ => lines.concat(),
    }))
}

/// `MEMORY PURGE`: frees the frames that are cached for other sites. Links can still read them from the disk.
pub(super) fn purge(server: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    for shard in server.shards.iter_mut() {
        shard.host.purge_frames();
    }
    OK
}

pub(super) fn malloc_stats(_: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    Ok("Stats not supported for the current allocator".into())
}
