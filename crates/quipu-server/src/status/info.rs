//! Information about the server: `INFO` and `HELLO`.

use std::fmt::Write as _;

use quipu_crdt::NodeName;
use quipu_site::Wal;
use quipu_store::{DATABASES, Output};

use super::{
    clock_error, home_problems, home_statuses, lacks_home, lookups, peer_clocks, shared_log_problem,
    shared_log_state,
};
use crate::clock::steady;
use crate::config::holding::listed;
use crate::link::state::Link;
use crate::metrics::counters::Counters;
use crate::metrics::process::{cpu_time, of_machine};
use crate::migration::state::Following;
use crate::net::resp::Writer;
use crate::server::Server;
use crate::server::shards::Shards;
use crate::status::memory::MemoryUsage;

/// The version of Redis whose commands and errors the server imitates.
const REDIS: &str = "7.0.15";

pub(crate) fn hello(server: &Server, out: &mut Writer, id: u64) {
    out.map(7);
    for (name, value) in [("server", "redis"), ("version", REDIS)] {
        out.bulk(name.as_bytes());
        out.bulk(value.as_bytes());
    }
    out.bulk(b"proto");
    out.integer(if out.is_resp3 { 3 } else { 2 });
    out.bulk(b"id");
    out.integer(i64::try_from(id).unwrap_or(i64::MAX));
    let role = if server.shards.first().site.only_reads() { "replica" } else { "master" };
    for (name, value) in [("mode", mode(server)), ("role", role)] {
        out.bulk(name.as_bytes());
        out.bulk(value.as_bytes());
    }
    out.bulk(b"modules");
    out.array(0);
}

/// Writes one section.
type Section = fn(&Server, &mut String) -> std::fmt::Result;

/// The sections that `INFO` shows without arguments.
const USUAL: &[(&str, Section)] = &[
    ("Server", server),
    ("Clients", clients),
    ("Memory", memory),
    ("Persistence", persistence),
    ("Stats", stats),
    ("Replication", replication),
    ("CPU", cpu),
    ("Cluster", cluster),
    ("Queues", queues),
    ("Errorstats", |server, text| server.command_stats.write_errors(text)),
    ("Keyspace", keyspace),
];

/// The sections that are only shown if they are asked for, as in Redis.
const FURTHER: &[(&str, Section)] = &[
    ("Commandstats", |server, text| {
        server.command_stats.commands().try_for_each(|calls| calls.write_calls(text))
    }),
    ("Latencystats", |server, text| {
        let percentiles = &server.command_stats.durations.shown;
        server.command_stats.commands().try_for_each(|calls| calls.write_latencies(text, percentiles))
    }),
];

/// Returns the text of `INFO` with the named sections, or with all.
pub(crate) fn text(server: &Server, names: &[&[u8]]) -> String {
    let is = |name: &[u8], arg: &str| name.eq_ignore_ascii_case(arg.as_bytes());
    let all = names.iter().any(|name| is(name, "all") || is(name, "everything"));
    let usual = names.is_empty() || names.iter().any(|name| is(name, "default"));
    let mut text = String::new();
    for (sections, are_shown) in [(USUAL, all || usual), (FURTHER, all)] {
        for (name, write) in sections {
            if are_shown || names.iter().any(|wanted| is(wanted, name)) {
                let gap = if text.is_empty() { "" } else { "\r\n" };
                // Writing to a string does not fail.
                let _ = write!(text, "{gap}# {name}\r\n");
                let _ = write(server, &mut text);
            }
        }
    }
    text
}

/// Writes lines with a name and a number.
fn numbers(text: &mut String, lines: &[(&str, u64)]) -> std::fmt::Result {
    lines.iter().try_for_each(|(name, number)| write!(text, "{name}:{number}\r\n"))
}

/// Writes an amount of memory in bytes, and in the largest unit that it fills.
fn size(text: &mut String, name: &str, bytes: u64) -> std::fmt::Result {
    let unit = [('T', 40), ('G', 30), ('M', 20), ('K', 10)].into_iter().find(|(_, bits)| bytes >> bits > 0);
    let amount = unit.map_or_else(
        || format!("{bytes}B"),
        |(letter, bits)| format!("{:.2}{letter}", bytes as f64 / (1_u64 << bits) as f64),
    );
    write!(text, "{name}:{bytes}\r\n{name}_human:{amount}\r\n")
}

fn server(server: &Server, text: &mut String) -> std::fmt::Result {
    write!(
        text,
        "redis_version:{REDIS}\r\nquipu_version:{}\r\nredis_mode:{}\r\nos:{}\r\narch_bits:{}\r\n",
        env!("CARGO_PKG_VERSION"),
        mode(server),
        std::env::consts::OS,
        usize::BITS,
    )?;
    let program = std::env::current_exe().unwrap_or_default();
    let file =
        server.global.config.file.as_ref().map(|file| file.path.display().to_string()).unwrap_or_default();
    write!(
        text,
        "run_id:{:040x}\r\nexecutable:{}\r\nconfig_file:{file}\r\n",
        server.shards.first().site.store.id().incarnation,
        program.display(),
    )?;
    let seconds = steady() / 1000;
    numbers(
        text,
        &[
            ("process_id", std::process::id().into()),
            ("tcp_port", server.startup.port.into()),
            ("server_time_usec", 1000 * server.now()),
            ("uptime_in_seconds", seconds),
            ("uptime_in_days", seconds / 86_400),
        ],
    )
}

fn clients(server: &Server, text: &mut String) -> std::fmt::Result {
    numbers(
        text,
        &[
            ("connected_clients", server.global.clients.len() as u64),
            ("maxclients", server.global.config.max_clients as u64),
            ("blocked_clients", server.shards.sum(|shard| shard.requests.blocked_clients() as u64)),
            ("clients_waiting_at_home", server.shards.sum(|shard| shard.site.waiting_clients() as u64)),
            ("tracking_clients", server.global.tracking.len() as u64),
            (
                "pubsub_clients",
                server.global.clients.iter().filter(|client| client.is_subscriber()).count() as u64,
            ),
        ],
    )
}

fn memory(server: &Server, text: &mut String) -> std::fmt::Result {
    let memory = MemoryUsage::of(server);
    size(text, "used_memory", memory.used)?;
    size(text, "used_memory_rss", memory.resident)?;
    size(text, "used_memory_peak", memory.peak)?;
    size(text, "total_system_memory", of_machine())?;
    size(text, "maxmemory", server.global.config.max_memory)?;
    numbers(
        text,
        &[
            ("used_memory_startup", memory.startup),
            ("used_memory_overhead", memory.overhead()),
            ("used_memory_dataset", memory.dataset()),
            ("allocator_allocated", memory.allocated),
            ("mem_clients_normal", memory.clients),
            ("mem_not_counted_for_evict", server.global.clients.budget().total()),
            ("mem_clients_slaves", memory.links),
            ("mem_aof_buffer", memory.wal),
            ("mem_fragmentation_bytes", memory.resident.saturating_sub(memory.allocated)),
            ("lazyfree_pending_objects", server.shards.first().is_freeing().into()),
        ],
    )?;
    let (scripts, bytes) = server.shards.first().site.store.scripts.cached();
    write!(text, "number_of_cached_scripts:{scripts}\r\nused_memory_scripts:{bytes}\r\n")?;
    let policy = server.shards.first().site.store.eviction.policy().0;
    write!(text, "maxmemory_policy:{policy}\r\nmem_fragmentation_ratio:{:.2}\r\n", memory.fragmentation())
}

/// Writes the state of the log. Redis calls it an AOF, and a snapshot of the content a rewrite.
fn persistence(server: &Server, text: &mut String) -> std::fmt::Result {
    let shard = server.shards.first();
    let disk = shard.wal.disk();
    let snapshots = disk.snapshots();
    let bytes = shard.wal.end() - shard.wal.begin();
    numbers(
        text,
        &[
            ("loading", shard.site.is_loading().into()),
            ("log_bytes", bytes),
            ("log_bytes_not_written", disk.sent() - disk.written()),
            ("disk_errors", disk.errors()),
            ("aof_enabled", 1),
            ("aof_rewrite_in_progress", shard.site.is_snapshotting().into()),
            ("aof_current_size", bytes),
            ("aof_base_size", snapshots.size),
            // Everything that was acknowledged is in the log.
            ("rdb_last_save_time", shard.saves.last()),
            ("rdb_changes_since_last_save", 0),
            ("rdb_bgsave_in_progress", shard.saves.is_running().into()),
        ],
    )?;
    let problem = disk.problem();
    let status = |has_failed| if has_failed { "err" } else { "ok" };
    write!(text, "aof_last_write_status:{}\r\n", status(problem.is_some()))?;
    write!(text, "aof_last_bgrewrite_status:{}\r\n", status(snapshots.completed < snapshots.ended))?;
    let saved = status(shard.saves.problem().is_some());
    write!(text, "rdb_last_bgsave_status:{saved}\r\nlog_problem:{}\r\n", problem.unwrap_or_default())
}

fn stats(server: &Server, text: &mut String) -> std::fmt::Result {
    let Counters { commands, sent_to_sites, input, output, rates, .. } = server.global.counters;
    let [per_second, read, written] = rates.latest();
    let counts = server.global.clients.counts();
    let lookups = lookups(&server.shards);
    numbers(
        text,
        &[
            ("total_connections_received", counts.received),
            ("total_commands_processed", commands),
            ("instantaneous_ops_per_sec", per_second),
            ("total_net_input_bytes", input),
            ("total_net_output_bytes", output),
            ("total_net_repl_output_bytes", sent_to_sites),
            ("instantaneous_input_kbps", read / 1024),
            ("instantaneous_output_kbps", written / 1024),
            ("rejected_connections", counts.rejected),
            ("expired_keys", lookups.expired),
            ("evicted_keys", lookups.evicted),
            ("evicted_clients", counts.evicted),
            ("client_output_buffer_limit_disconnections", counts.over_output_limit),
            ("keyspace_hits", lookups.found),
            ("keyspace_misses", lookups.missed),
            ("pubsub_channels", server.global.channels.names().count() as u64),
            ("pubsub_patterns", server.global.channels.patterns() as u64),
            ("tracking_total_keys", server.shards.first().site.store.tracking.read_keys() as u64),
            ("total_error_replies", server.command_stats.errors()),
        ],
    )
}

fn replication(server: &Server, text: &mut String) -> std::fmt::Result {
    let shard = server.shards.first();
    let end = shard.wal.end();
    match server.global.migration.following() {
        None if shard.site.only_reads() => {
            let (host, port) = shard.upstream();
            let link = if shared_log_problem(server).is_none() { "up" } else { "down" };
            write!(text, "role:slave\r\nmaster_host:{host}\r\nmaster_port:{port}\r\n")?;
            write!(text, "master_link_status:{link}\r\nslave_read_only:1\r\n")?;
        }
        None => text.push_str("role:master\r\n"),
        Some(Following { source, progress, .. }) => {
            write!(text, "role:slave\r\nmaster_host:{}\r\nmaster_port:{}\r\n", source.host, source.port)?;
            progress.write(text)?;
        }
    }
    let evicting_peers =
        server.shards.sum(|shard| shard.links.all().filter(|link| link.may_evict()).count() as u64);
    server.global.migration.write_info(evicting_peers, text)?;
    write!(
        text,
        "connected_slaves:0\r\nsite:{}\r\nformat:{}\r\nmaster_repl_offset:{end}\r\n",
        shard.site.name(),
        shard.site.store.format(),
    )?;
    let outdated: Vec<&str> = shard.site.outdated().iter().map(NodeName::as_str).collect();
    write!(text, "format_kept_for:{}\r\n", outdated.join(","))?;
    homes(&server.shards, text)?;
    clocks(&server.shards, text)?;
    if let Some((is_up, lag)) = shared_log_state(server) {
        write!(text, "shared_log:link={},lag_bytes={lag}\r\n", if is_up { "up" } else { "down" })?;
    }
    if let Some(problem) = shared_log_problem(server) {
        write!(text, "shared_log_problem:{problem}\r\n")?;
    }
    for (index, (name, peer)) in shard.site.peers().enumerate() {
        let state = if peer.is_linked() { "up" } else { "down" };
        write!(
            text,
            "peer{index}:name={name},link={state},lag_bytes={},last_heard_ms={},reads_format={},tls={}\r\n",
            end - peer.known().min(end),
            server.now().saturating_sub(peer.heard()),
            peer.reads(),
            u8::from(shard.links.get(name).is_some_and(Link::is_encrypted)),
        )?;
    }
    let lag = end - shard.wal.begin();
    for (index, name) in (shard.site.peers().count()..).zip(shard.site.absent_since_start()) {
        write!(
            text,
            "peer{index}:name={name},link=down,lag_bytes={lag},last_heard_ms=-1,reads_format=0,tls=0\r\n"
        )?;
    }
    Ok(())
}

fn homes(shards: &Shards, text: &mut String) -> std::fmt::Result {
    for (index, (site, status)) in home_statuses(shards).into_iter().enumerate() {
        write!(text, "home{index}:site={site},status={status}\r\n")?;
    }
    write!(
        text,
        "home_missing:{}\r\nhome_problem:{}\r\n",
        u8::from(lacks_home(shards)),
        home_problems(shards).join("; ")
    )
}

fn clocks(shards: &Shards, text: &mut String) -> std::fmt::Result {
    let error = clock_error(shards);
    let status = match error {
        Some(_) => "wrong",
        None if shards.iter().any(|shard| shard.site.is_clock_unverified()) => "unverified",
        None => "ok",
    };
    let wrong = peer_clocks(shards).into_iter().filter(|(_, is_wrong)| *is_wrong);
    let wrong: Vec<String> = wrong.map(|(name, _)| name.to_string()).collect();
    write!(
        text,
        "clock_status:{status}\r\nclock_skew_ms:{}\r\nclock_faults:{}\r\nclock_wrong_at:{}\r\n",
        error.unwrap_or(0),
        shards.sum(|shard| shard.site.clock().faults),
        wrong.join(",")
    )
}

fn queues(server: &Server, text: &mut String) -> std::fmt::Result {
    let queues = server.shards.iter().flat_map(|shard| shard.requests.describe_queues(&shard.site.store));
    queues.enumerate().try_for_each(|(number, queue)| write!(text, "queue{number}:{queue}\r\n"))
}

/// Writes the CPU time of the process, and that of the thread that executes commands.
fn cpu(_: &Server, text: &mut String) -> std::fmt::Result {
    for (name, of) in [("", "self"), ("_main_thread", "thread-self")] {
        let [user, system] = cpu_time(of);
        write!(text, "used_cpu_sys{name}:{system:.2}\r\nused_cpu_user{name}:{user:.2}\r\n")?;
    }
    Ok(())
}

/// Says whether keys are spread over servers, which is what Redis calls a cluster.
fn cluster(server: &Server, text: &mut String) -> std::fmt::Result {
    if server.ranges.is_none() {
        return text.write_str("cluster_enabled:0\r\n");
    }
    write!(text, "cluster_enabled:1\r\nranges_held:{}\r\n", listed(&server.shards.ranges()))
}

fn mode(server: &Server) -> &'static str {
    if server.ranges.is_some() { "cluster" } else { "standalone" }
}

fn keyspace(server: &Server, text: &mut String) -> std::fmt::Result {
    for database in 0..DATABASES {
        let counts = server.shards.iter().map(|shard| shard.site.store.keys_in(database));
        let (keys, expires) = counts.fold((0, 0), |(keys, expires), more| (keys + more.0, expires + more.1));
        if keys > 0 {
            write!(text, "db{database}:keys={keys},expires={expires},avg_ttl=0\r\n")?;
        }
    }
    Ok(())
}
