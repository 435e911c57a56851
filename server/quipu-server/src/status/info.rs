//! Information about the server: `INFO` and `HELLO`.
//!
//! A field that Quipu's own programs read has a typed method of [`InfoText`]. The others are added by name.

use std::collections::BTreeSet;
use std::net::IpAddr;

use quipu_site::data_dir::restore_time;
use quipu_site::ownership::LayoutFailure;
use quipu_site::{DatabaseStats, TopicKind, Wal, split_address};
use quipu_store::{DATABASES, Mode, Output, RaceKind};

use super::election::{awaits_voters, elections};
use super::memory::MemoryUsage;
use super::races;
use crate::clock::monotonic;
use crate::info::{
    ClockStatus, Connectivity, DriftInfo, ElectionInfo, EvictionReport, HomeInfo, InfoText,
    PeerInfo, SharedLogInfo, WitnessInfo,
};
use crate::link::state::Link;
use crate::metrics::process::{available_memory, cpu_times, system_memory};
use crate::migration::state::Following;
use crate::net::resp::Writer;
use crate::registry::{Buffer, Buffers};
use crate::server::{Server, Shards, drift};
use crate::shard::Shard;
use crate::storage::loading::LoadStatus;

/// The version of Redis whose commands and errors the server imitates.
const REDIS: &str = "7.4.0";

/// Writes the reply to `HELLO` for the client with this id.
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

    let role = if server.shards.first().host.site().is_read_replica()
        || server.cluster_master().is_some()
    {
        "replica"
    } else {
        "master"
    };
    for (name, value) in [("mode", mode(server)), ("role", role)] {
        out.bulk(name.as_bytes());
        out.bulk(value.as_bytes());
    }
    out.bulk(b"modules");
    out.array(0);
}

/// Writes one section.
type InfoSection = fn(&Server, &mut InfoText);

/// The sections that `INFO` shows without arguments.
const DEFAULT_SECTIONS: &[(&str, InfoSection)] = &[
    ("Server", server),
    ("Clients", clients),
    ("Memory", memory),
    ("Persistence", persistence),
    ("Stats", stats),
    ("Replication", replication),
    ("CPU", cpu),
    ("Modules", |_, _| {}),
    ("Cluster", cluster),
    ("Queues", queues),
    ("Errorstats", |server, info| {
        _ = server.command_stats.write_errors(&mut info.0);
    }),
    ("Keyspace", keyspace),
];

/// The sections that are only shown on request, as in Redis.
const EXTRA_SECTIONS: &[(&str, InfoSection)] = &[
    ("Commandstats", |server, info| {
        _ = server.command_stats.write_calls(&mut info.0);
    }),
    ("Latencystats", |server, info| {
        _ = server.command_stats.write_latencies(&mut info.0);
    }),
    ("Safety", safety),
];

/// Returns the text of `INFO` with the named sections, or with the default ones. `as_sentinel` is true for a
/// client that treats this server as a Sentinel.
pub(crate) fn text(server: &Server, names: &[&[u8]], as_sentinel: bool) -> String {
    let is_named = |section: &str| {
        names
            .iter()
            .any(|name| name.eq_ignore_ascii_case(section.as_bytes()))
    };
    let all = is_named("all") || is_named("everything");
    let default = all || names.is_empty() || is_named("default");

    let mut info = InfoText::default();
    for (sections, are_shown) in [(DEFAULT_SECTIONS, default), (EXTRA_SECTIONS, all)] {
        for (name, write) in sections
            .iter()
            .filter(|(name, _)| are_shown || is_named(name))
        {
            info.begin_section(name);
            write(server, &mut info);
        }
    }

    let text = server.shards.long_names().spell_out(info.0);
    if as_sentinel {
        text.replacen("redis_mode:standalone", "redis_mode:sentinel", 1)
    } else {
        text
    }
}

/// Returns the text of `INFO routes`, with the results of the latest probes.
pub(crate) fn routes(server: &Server) -> String {
    let mut info = InfoText::default();
    info.begin_section("Routes");
    info.routes(server.probes.results().iter().cloned());
    server.shards.long_names().spell_out(info.0)
}

/// Formats a size as Redis does in the fields with the suffix `_human`, such as `1.50M`.
fn human_size(bytes: u64) -> String {
    let units = [('T', 40), ('G', 30), ('M', 20), ('K', 10)];
    match units.into_iter().find(|(_, bits)| bytes >> bits > 0) {
        Some((suffix, bits)) => format!("{:.2}{suffix}", bytes as f64 / (1_u64 << bits) as f64),
        None => format!("{bytes}B"),
    }
}

/// Adds a size in bytes, and a second field with the suffix `_human`.
fn add_size(info: &mut InfoText, name: &str, bytes: u64) {
    info.add(name, bytes);
    info.add(&format!("{name}_human"), human_size(bytes));
}

fn percentage(part: u64, whole: u64) -> String {
    format!("{:.2}%", 100.0 * part as f64 / whole.max(1) as f64)
}

fn server(server: &Server, info: &mut InfoText) {
    let file = server.global.config.file.as_ref();
    info.add("redis_version", REDIS);
    info.add("redis_git_sha1", "00000000");
    info.add_zeros(&["redis_git_dirty", "redis_build_id", "io_threads_active"]);
    info.quipu_version(env!("CARGO_PKG_VERSION").to_owned());
    info.add("redis_mode", mode(server));
    info.add("os", std::env::consts::OS);
    info.add("arch_bits", usize::BITS);
    info.add("multiplexing_api", "epoll");
    info.run_id(run_id(server));
    info.add(
        "executable",
        std::env::current_exe().unwrap_or_default().display(),
    );
    info.add(
        "config_file",
        file.map(|file| file.path.display().to_string())
            .unwrap_or_default(),
    );

    info.add("process_id", std::process::id());
    info.add("tcp_port", server.startup.port);
    info.server_time_usec(1000 * server.now());
    info.add("uptime_in_seconds", monotonic() / 1000);
    info.add("uptime_in_days", monotonic() / 86_400_000);

    // The periodic work of a shard runs ten times a second.
    info.add("hz", 10_u64);
    info.add("configured_hz", 10_u64);
    info.add("lru_clock", server.now() / 1000 % (1 << 24));
}

fn run_id(server: &Server) -> String {
    format!(
        "{:040x}",
        server.shards.first().host.site().id().incarnation
    )
}

fn clients(Server { shards, global, .. }: &Server, info: &mut InfoText) {
    info.add("connected_clients", global.clients.len());
    info.add("maxclients", global.config.max_clients);
    info.add(
        "blocked_clients",
        shards.sum(|shard| shard.requests.blocked_clients() as u64)
            + global.pause.waiting_clients() as u64,
    );
    info.add(
        "clients_waiting_at_home",
        shards.sum(|shard| shard.host.site().blocked_clients() as u64),
    );

    let buffers = || global.clients.iter().map(|client| &client.buffers);
    info.add(
        "client_recent_max_input_buffer",
        buffers()
            .map(|all| all.get(Buffer::Input))
            .max()
            .unwrap_or(0),
    );
    info.add(
        "client_recent_max_output_buffer",
        buffers().map(Buffers::output).max().unwrap_or(0),
    );
    info.add_zeros(&["cluster_connections"]);

    info.add("tracking_clients", global.tracking.len());
    info.add(
        "pubsub_clients",
        global
            .clients
            .iter()
            .filter(|client| client.is_subscriber())
            .count(),
    );
    info.add(
        "watching_clients",
        global
            .clients
            .iter()
            .filter(|client| client.is_watching())
            .count(),
    );

    info.add(
        "total_watched_keys",
        shards.sum(|shard| shard.host.site().count_watched_keys() as u64),
    );
    info.add(
        "total_blocking_keys",
        shards.sum(|shard| shard.requests.blocking_keys() as u64),
    );
    info.add(
        "total_blocking_keys_on_nokey",
        shards.sum(|shard| shard.requests.keys_awaited_by_groups() as u64),
    );
}

fn memory(server: &Server, info: &mut InfoText) {
    let memory = MemoryUsage::of(server);
    let shard = server.shards.first();
    let scripts = shard.host.site().script_stats();
    let total = system_memory();

    info.used_memory(memory.used);
    info.add("used_memory_human", human_size(memory.used));
    add_size(info, "used_memory_rss", memory.resident);
    add_size(info, "used_memory_peak", memory.peak);
    info.add(
        "used_memory_peak_perc",
        percentage(memory.used, memory.peak),
    );
    info.total_system_memory(total);
    info.add("total_system_memory_human", human_size(total));
    info.maxmemory(server.global.config.max_memory);
    info.add(
        "maxmemory_human",
        human_size(server.global.config.max_memory),
    );

    info.add("used_memory_startup", memory.startup);
    info.add("used_memory_overhead", memory.overhead());
    info.used_memory_dataset(memory.dataset());
    info.add(
        "used_memory_dataset_perc",
        percentage(memory.dataset(), memory.used - memory.startup),
    );

    info.used_memory_ids(super::id_bytes(&server.shards));
    info.ids_kept_for(super::ids_kept_for(&server.shards));

    info.add("allocator_allocated", memory.allocated);
    info.add("allocator_resident", memory.resident);
    info.add("mem_allocator", "mimalloc");
    info.add("mem_clients_normal", memory.clients);
    info.add(
        "mem_not_counted_for_evict",
        server.global.clients.budget().total(),
    );
    info.add("mem_clients_slaves", memory.links);
    info.add("mem_aof_buffer", memory.wal);
    info.add(
        "mem_fragmentation_bytes",
        memory.resident.saturating_sub(memory.allocated),
    );
    info.add_flag(
        "lazyfree_pending_objects",
        server.shards.iter().any(Shard::is_freeing),
    );

    info.add("number_of_cached_scripts", scripts.cached_scripts);
    add_size(info, "used_memory_scripts", scripts.cached_bytes as u64);
    info.add("used_memory_scripts_eval", scripts.cached_bytes);
    info.add("number_of_libraries", scripts.libraries);
    info.add("number_of_functions", scripts.functions);

    // Scripts leave no memory in the interpreter.
    add_size(info, "used_memory_lua", 0);
    add_size(info, "used_memory_vm_total", 0);
    info.add_zeros(&[
        "used_memory_vm_eval",
        "used_memory_vm_functions",
        "mem_cluster_links",
    ]);
    info.add_zeros(&[
        "mem_replication_backlog",
        "mem_total_replication_buffers",
        "active_defrag_running",
    ]);

    info.maxmemory_policy(shard.host.site().eviction_settings().policy);
    info.add(
        "mem_fragmentation_ratio",
        format!("{:.2}", memory.fragmentation()),
    );
}

/// Writes the state of the WALs, snapshots and saves of all shards. Sizes are sums, and a flag or an error shows if any
/// shard has it; `loading` is that of the first shard. In Redis's terms, the WAL is the AOF, and a snapshot is a
/// rewrite.
fn persistence(Server { shards, .. }: &Server, info: &mut InfoText) {
    let any = |test: fn(&Shard) -> bool| shards.iter().any(test);
    let wal_size = shards.sum(|shard| shard.host.wal().end().since(shard.host.wal().begin()));
    let unwritten =
        shards.sum(|shard| shard.host.wal().disk().sent() - shard.host.wal().written().0);
    let error = shards.iter().find_map(Shard::disk_problem);
    let status = |has_failed| if has_failed { "err" } else { "ok" };

    // Clients wait while this is set, so a range that is moving here does not count.
    info.loading(shards.first().awaits_snapshot());
    let join = shards.iter().find_map(Shard::join_status);
    info.add_flag(
        "async_loading",
        join.is_some() && !shards.first().awaits_snapshot(),
    );
    if let Some(status) = join {
        load_progress(status, info);
    }

    disk_space(shards, info);
    info.add("log_bytes", wal_size);
    info.add("log_bytes_not_written", unwritten);
    info.add(
        "log_fsyncs",
        shards.sum(|shard| shard.host.wal().disk().syncs()),
    );
    info.disk_errors(shards.sum(|shard| shard.host.wal().disk().error_count()));

    info.add_flag("aof_enabled", true);
    info.add_flag(
        "aof_rewrite_in_progress",
        any(|shard| shard.host.site().is_snapshot_in_progress()),
    );
    info.add_flag(
        "aof_rewrite_scheduled",
        any(|shard| shard.host.site().is_snapshot_scheduled()),
    );
    info.add("aof_current_size", wal_size);
    info.add(
        "aof_base_size",
        shards.sum(|shard| shard.host.wal().disk().snapshots().size),
    );
    info.add("aof_buffer_length", unwritten);

    // One save covers all shards.
    let saves = shards.iter().map(|shard| shard.saves.count()).max();
    info.add("rdb_saves", saves.unwrap_or(0));
    info.add("rdb_last_save_time", shards.last_save());
    // Everything that was acknowledged is in the WAL.
    info.add("rdb_changes_since_last_save", 0_u64);
    info.add_flag(
        "rdb_bgsave_in_progress",
        any(|shard| shard.saves.is_running()),
    );
    info.add("aof_last_write_status", status(error.is_some()));
    let has_failed_snapshot = any(|shard| {
        let snapshots = shard.host.wal().disk().snapshots();
        snapshots.completed < snapshots.ended
    });
    info.add("aof_last_bgrewrite_status", status(has_failed_snapshot));
    info.add(
        "rdb_last_bgsave_status",
        status(any(|shard| shard.saves.error().is_some())),
    );

    info.add_zeros(&["rdb_last_cow_size", "aof_last_cow_size"]);
    info.add_zeros(&[
        "aof_pending_rewrite",
        "current_cow_size",
        "current_cow_peak",
        "current_fork_perc",
    ]);
    info.add_zeros(&["module_fork_in_progress", "module_fork_last_cow_size"]);

    // -1 stands for an unknown duration.
    for name in [
        "rdb_last_bgsave",
        "rdb_current_bgsave",
        "aof_last_rewrite",
        "aof_current_rewrite",
    ] {
        info.add(&format!("{name}_time_sec"), -1_i64);
    }
    info.log_problem(error.unwrap_or_default());
}

fn disk_space(shards: &Shards, info: &mut InfoText) {
    let space = super::disk_space(shards);
    info.disk_status(space.level);
    info.disk_size_bytes(space.capacity);
    info.disk_free_bytes(space.spare());
    info.disk_reserve_bytes(space.reserve);

    if let Some(wal) = super::wal_retention(shards) {
        info.add("log_retained_bytes", wal.retained);
        info.log_retention_limit_bytes(wal.limit);
    }

    let forgotten = shards
        .iter()
        .flat_map(|shard| shard.host.site().forgotten_early());
    let names: BTreeSet<_> = forgotten.map(|name| name.to_string()).collect();
    if !names.is_empty() {
        info.forgotten_before_format_9(names);
    }
}

/// Writes the progress of a start or a join, in the fields of Redis.
fn load_progress(status: LoadStatus, info: &mut InfoText) {
    info.add("loading_start_time", status.start_time());
    info.add("loading_total_bytes", status.total);
    info.add_zeros(&["loading_rdb_used_mem"]);
    info.add("loading_loaded_bytes", status.loaded);
    info.loading_loaded_perc(format!("{:.2}", status.percentage()));
    info.add("loading_eta_seconds", status.remaining_seconds());
}

/// Returns the text of `INFO` while the server reads its data directory. No client has logged in yet, so it has only
/// the progress.
pub(crate) fn text_at_start(status: LoadStatus) -> String {
    let mut info = InfoText::default();
    info.begin_section("Persistence");
    info.loading(true);
    info.add_flag("async_loading", false);
    load_progress(status, &mut info);
    info.0
}

fn stats(server: &Server, info: &mut InfoText) {
    let Server {
        shards,
        global,
        command_stats,
        acl,
        ..
    } = server;
    let [commands, input, output] = global.counters.rates.latest();
    let clients = global.clients.counts();

    info.add("total_connections_received", clients.received);
    info.add("total_commands_processed", global.counters.commands);
    info.add("instantaneous_ops_per_sec", commands);
    info.add("total_net_input_bytes", global.counters.input);
    info.add("total_net_output_bytes", global.counters.output);
    info.add("total_net_repl_output_bytes", global.counters.sent_to_sites);
    info.add("instantaneous_input_kbps", input / 1024);
    info.add("instantaneous_output_kbps", output / 1024);
    info.add("rejected_connections", clients.rejected);

    info.add(
        "expired_keys",
        super::lookups(shards, |counts| counts.expired),
    );
    info.add(
        "expired_subkeys",
        super::lookups(shards, |counts| counts.expired_fields),
    );
    info.evicted_keys(super::lookups(shards, |counts| counts.evicted));
    info.add("evicted_clients", clients.evicted);
    info.add(
        "client_output_buffer_limit_disconnections",
        clients.over_output_limit,
    );

    info.add(
        "keyspace_hits",
        super::lookups(shards, |counts| counts.found),
    );
    info.add(
        "keyspace_misses",
        super::lookups(shards, |counts| counts.missed),
    );

    info.add(
        "pubsub_channels",
        global.broker.channels().count(TopicKind::Channel),
    );
    info.add(
        "pubsub_patterns",
        global.broker.channels().count(TopicKind::Pattern),
    );
    info.add(
        "pubsubshard_channels",
        global.broker.channels().count(TopicKind::ShardChannel),
    );
    info.pubsub_weakened(global.broker.weakened());

    info.add(
        "tracking_total_keys",
        shards.sum(|shard| shard.host.site().keyspace_stats().tracked_keys as u64),
    );
    info.add("tracking_total_prefixes", global.tracking.count_prefixes());

    for (name, denials) in acl.log.totals() {
        info.add(name, denials);
    }
    info.stock_lost_units(super::lost_stock_units(shards));
    info.total_races(
        RaceKind::ALL
            .into_iter()
            .map(|kind| races::total(shards, kind))
            .sum::<u64>(),
    );
    info.races_unchecked_changes(races::unchecked(shards));
    info.add("total_error_replies", command_stats.errors());

    info.add_zeros(&[
        "sync_full",
        "sync_partial_ok",
        "sync_partial_err",
        "slave_expires_tracked_keys",
    ]);
    info.add_zeros(&["latest_fork_usec", "total_forks", "migrate_cached_sockets"]);
    info.add_zeros(&[
        "active_defrag_hits",
        "active_defrag_misses",
        "total_active_defrag_time",
    ]);
    info.add_zeros(&[
        "active_defrag_key_hits",
        "active_defrag_key_misses",
        "current_active_defrag_time",
    ]);
    info.add_zeros(&[
        "io_threaded_reads_processed",
        "io_threaded_writes_processed",
    ]);
    info.add_zeros(&["unexpected_error_replies"]);
}

fn replication(server: &Server, info: &mut InfoText) {
    let Server { shards, global, .. } = server;
    let host = &shards.first().host;
    let (site, wal) = (host.site(), host.wal());
    let is_log_up = !super::lacks_shared_log(server);
    let following = global.migration.following();

    let master = server.cluster_master();
    let is_replica = following.is_some() || site.is_read_replica() || master.is_some();
    info.add("role", if is_replica { "slave" } else { "master" });
    if let Some(Following {
        source, progress, ..
    }) = following
    {
        info.add("master_host", &source.host);
        info.add("master_port", source.port);
        progress.write_info(info);
    } else if site.is_read_replica() {
        let (host, port) = shards.first().upstream();
        info.add("master_host", host);
        info.add("master_port", port);
        info.add("master_link_status", link_status(is_log_up));
        info.slave_read_only(true);
    } else if let Some((host, port)) = master {
        info.add("master_host", host);
        info.add("master_port", port);
        info.add("master_link_status", link_status(is_log_up));
        info.slave_read_only(false);
    }

    let evicting_peers =
        shards.sum(|shard| shard.links.all().filter(|link| link.may_evict()).count() as u64);
    global.migration.write_info(evicting_peers, info);
    evicting_peer_reports(shards.first(), info);
    info.add("connected_slaves", 0_u64);
    info.site(site.name().to_string());
    info.site_role(global.config.role());
    info.add("format", site.format());
    let awaited: Vec<_> = site.awaited_peers().collect();
    if !awaited.is_empty() {
        info.bootstrap_awaits(awaited);
    }
    if let Some(pair) = site.stream_id_collision() {
        info.stream_id_collision(pair);
    }

    // Offsets count the bytes of this site's WAL, so they are comparable only within one run.
    info.add("master_replid", run_id(server));
    info.add("master_replid2", "0".repeat(40));
    info.add("master_repl_offset", wal.end());
    info.add("master_failover_state", "no-failover");
    info.add("second_repl_offset", -1_i64);
    info.add_zeros(&[
        "repl_backlog_active",
        "repl_backlog_size",
        "repl_backlog_first_byte_offset",
        "repl_backlog_histlen",
    ]);

    info.format_kept_for(site.outdated());
    let stopped = site.stopped_members();
    if !stopped.is_empty() {
        info.sites_stopped(stopped);
    }

    let homes = super::home_statuses(shards).into_iter();
    info.homes(homes.map(|(site, status)| HomeInfo {
        site: site.to_owned(),
        status: status.to_owned(),
    }));
    info.add_flag("home_missing", super::lacks_home(shards));
    info.home_problem(super::home_problems(shards));
    election(server, info);
    clocks(shards, info);

    if let Some((is_up, lag_bytes)) = super::shared_log_state(server) {
        let link = Connectivity::of(is_up);
        info.shared_log(SharedLogInfo { link, lag_bytes });
        info.shared_log_warnings(super::shared_log_warnings(server));
        info.add_flag(
            "shared_log_signed",
            server.global.signer.requires_signatures(),
        );
    }
    if let Some(error) = super::shared_log_error(server) {
        info.shared_log_problem(error.to_string());
    }
    peers(shards.first(), info);
}

/// Writes a line for each linked site that may evict keys, and reports when it has finished. An import waits for that.
fn evicting_peer_reports(shard: &Shard, info: &mut InfoText) {
    let evicting = shard.links.iter().filter(|(_, link)| link.may_evict());
    info.eviction_reports(evicting.map(|(name, link)| EvictionReport {
        name: name.to_string(),
        finished_at: link.finished_evicting_at(),
    }));
}

/// Writes a line for each other site and each witness.
fn peers(shard: &Shard, info: &mut InfoText) {
    let (site, wal) = (shard.host.site(), shard.host.wal());
    let known = site.peers().map(|(name, peer)| {
        let silence = site.now().saturating_sub(peer.last_seen());
        PeerInfo {
            name: name.to_string(),
            link: Connectivity::of(peer.is_linked()),
            lag_bytes: wal.end().since(peer.confirmed_offset()),
            last_heard_ms: i64::try_from(silence).unwrap_or(i64::MAX),
            reads_format: Some(peer.newest_format()),
            tls: Some(shard.links.get(name).is_some_and(Link::is_encrypted)),
        }
    });
    let absent = site.absent_since_start().map(|name| PeerInfo {
        name: name.to_string(),
        link: Connectivity::Down,
        lag_bytes: wal.end().since(wal.begin()),
        last_heard_ms: -1,
        reads_format: Some(0),
        tls: Some(false),
    });
    info.peers(known.chain(absent));

    let witnesses = site.witnesses().into_iter();
    info.witnesses(witnesses.map(|(name, is_linked)| WitnessInfo {
        name: name.to_string(),
        link: Connectivity::of(is_linked),
    }));
}

/// Writes the state of the first elected home, and with ranges a line for each.
fn election(server: &Server, info: &mut InfoText) {
    let all = elections(server);
    let is_electable = |shard: &Shard| {
        shard.host.site().can_elect() && shard.host.site().awaited_election().is_none()
    };
    let has_inherited_mode = |shard: &Shard| {
        let homes = shard.host.site().home_map();
        homes.mode_of(b"") == Mode::Decisions && !homes.has_choice(b"")
    };
    let is_wanted = server.global.config.failover.elects;

    info.mode_inherited(server.shards.iter().any(has_inherited_mode));
    info.home_elected(!all.is_empty());
    info.home_electable(is_wanted && all.is_empty() && server.shards.iter().any(is_electable));
    info.home_awaits_voters(awaits_voters(server));

    let Some(first) = all.first() else { return };
    let (changes, recent_changes) = first.shard.election.leader_changes();
    info.home_leader(first.leader().to_owned());
    info.home_term(first.status.term.0);
    info.home_voters(first.voters());
    info.home_witnesses(first.witnesses());
    info.home_spare_voters(first.spare_voters());
    info.add_flag("home_relayed", first.status.is_relayed);
    info.add("home_leader_changes", changes);
    info.home_recent_leader_changes(recent_changes);
    info.add("home_clock_lag_ms", first.status.lag);
    info.add("home_open_entries", first.status.open.0);
    info.add("home_open_bytes", first.status.open.1);
    info.add("home_draft_keys", first.status.draft.0);
    info.add("home_draft_bytes", first.status.draft.1);

    let owned = |names: Vec<&str>| names.into_iter().map(str::to_owned).collect();
    for election in &all {
        let Some(range) = election.range else { return };
        let line = ElectionInfo {
            leader: election.leader().to_owned(),
            term: election.status.term.0,
            voters: owned(election.voters()),
            witnesses: owned(election.witnesses()),
            spare_voters: Some(election.spare_voters()),
        };
        info.range_election(range, line);
    }
}

fn clocks(shards: &Shards, info: &mut InfoText) {
    let error = super::clock_error(shards);
    let status = match error {
        Some(_) => ClockStatus::Wrong,
        None if shards
            .iter()
            .any(|shard| shard.host.site().is_clock_unverified()) =>
        {
            ClockStatus::Unverified
        }
        None => ClockStatus::Ok,
    };
    let wrong = super::peer_clocks(shards)
        .into_iter()
        .filter(|(_, is_wrong)| *is_wrong);

    info.clock_status(status);
    info.clock_skew_ms(error.unwrap_or(0));
    info.clock_faults(shards.sum(|shard| shard.host.site().clock().faults));
    info.clock_wrong_at(wrong.map(|(name, _)| name));
}

fn queues(server: &Server, info: &mut InfoText) {
    let queues = server
        .shards
        .iter()
        .flat_map(|shard| shard.requests.describe_queues(shard.host.site()));
    info.queues(queues);
}

/// Writes the settings that protect the data, without any secret, and those that differ from the truth.
fn safety(server: &Server, info: &mut InfoText) {
    let config = &server.global.config;
    // A server that listens on loopback and announces another address is behind a proxy or a tunnel.
    let is_forwarded = config
        .announce
        .as_deref()
        .is_some_and(|address| !is_loopback(address));

    info.public_address(!config.is_local() || is_forwarded);
    info.public_http(!config.http.is_local());
    info.users_without_password(server.acl.users().count_open());
    info.cluster_secret(config.has_secret());
    info.add("cluster_secret_ids", config.secret_ids());
    info.tls_certificate(config.tls.cert_file.is_some());
    info.fsync(config.fsync);

    info.drifts(drift::find(server).into_iter().map(|drift| DriftInfo {
        check: drift.check.name().to_owned(),
        problem: drift.problem,
        cure: drift.cure,
    }));
}

/// Returns true if `HOST:PORT` names this machine.
fn is_loopback(address: &str) -> bool {
    let (host, _) = split_address(address);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Writes the CPU time of the process, and that of the thread that executes commands.
fn cpu(_: &Server, info: &mut InfoText) {
    for (suffix, time) in ["", "_main_thread"].into_iter().zip(cpu_times()) {
        let Some([user, system]) = time else { continue };
        info.add(&format!("used_cpu_sys{suffix}"), format!("{system:.2}"));
        info.add(&format!("used_cpu_user{suffix}"), format!("{user:.2}"));
    }
    info.add_zeros(&["used_cpu_sys_children", "used_cpu_user_children"]);
}

/// Writes whether the keys are sharded, which is what Redis calls a cluster.
fn cluster(server: &Server, info: &mut InfoText) {
    info.cluster_enabled(server.ranges.is_some());
    let (Some(ranges), Some(holding)) = (&server.ranges, &server.global.config.ranges) else {
        return;
    };
    info.servers_of_other_regions(ranges.unmapped_addresses());
    info.ranges_total(holding.count);
    info.ranges_held(server.shards.iter().map(Shard::range).collect());
    let Some((unserved, slots)) = super::unserved_ranges(server) else {
        return;
    };

    restores(server, info);
    let current = server.shards.iter().filter(|shard| shard.has_caught_up());
    info.ranges_caught_up(current.map(Shard::range).collect());
    info.ranges_unserved(unserved.clone());
    info.slots_unserved(slots);
    info.servers_joining(ranges.joining());
    let known = ranges
        .announcements()
        .into_iter()
        .map(|other| other.address);
    info.servers_known(known);
    info.server_address(ranges.address());
    info.machine_memory(available_memory());
    info.machine_id(format!("{:016x}", holding.start.id));

    if let Some(layout) = ranges.ownership.layout() {
        info.machine_ranges(layout.held_by(holding.start.id));
        info.machines_missing(layout.machines_of(&unserved));
    }
    if let Some(problem) = ranges.ownership.layout_failure() {
        info.assignment_problem(problem.to_string());
        info.assignment_denied(matches!(problem, LayoutFailure::Denied(_)));
    }
    info.draining(ranges.ownership.is_draining());
    if let Some(problem) = ranges.ownership.release_problem(&server.process_view()) {
        info.release_problem(problem);
    }
}

/// Writes the ranges that a restore has made part of a new cluster, and the time since the latest of these restores.
fn restores(server: &Server, info: &mut InfoText) {
    let age_of = |shard: &Shard| {
        let site = shard.host.site();
        Some((
            shard.range(),
            site.now().saturating_sub(restore_time(site)?),
        ))
    };
    let (ranges, ages): (BTreeSet<_>, Vec<_>) = server.shards.iter().filter_map(age_of).unzip();

    info.ranges_restored(ranges);
    if let Some(age) = ages.into_iter().min() {
        info.restore_age_seconds(age / 1000);
    }
}

fn keyspace(server: &Server, info: &mut InfoText) {
    let listed = server.listed_ranges();
    for database in 0..DATABASES {
        let sum = |count: fn(DatabaseStats) -> usize| {
            let shards = listed.iter().filter_map(|range| server.shards.get(*range));
            shards
                .map(|shard| count(shard.host.site().database_stats(database)))
                .sum::<usize>()
        };
        let keys = sum(|stats| stats.keys);
        if keys > 0 {
            let expires = sum(|stats| stats.expiring_keys);
            let hashes = sum(|stats| stats.hashes_with_expiring_fields);
            info.add(
                &format!("db{database}"),
                format!("keys={keys},expires={expires},avg_ttl=0,subexpiry={hashes}"),
            );
        }
    }
}

const fn mode(server: &Server) -> &'static str {
    if server.ranges.is_some() {
        "cluster"
    } else {
        "standalone"
    }
}

const fn link_status(is_up: bool) -> &'static str {
    if is_up { "up" } else { "down" }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_addresses_of_this_machine_are_loopback() {
        assert!(
            ["127.0.0.1:1", "[::1]:1", "localhost:1"]
                .into_iter()
                .all(super::is_loopback)
        );
        assert!(
            !["192.0.2.7:1", "[2001:db8::7]:1", "paris.example:1"]
                .into_iter()
                .any(super::is_loopback)
        );
    }
}
