//! Information about the server: `INFO` and `HELLO`.

use std::fmt::Write as _;

use quipu_crdt::NodeName;
use quipu_site::Wal;
use quipu_store::{DATABASES, Output};

use crate::client::commands::redirect;
use crate::clock::steady;
use crate::cluster::listed;
use crate::metrics::counters::Stats;
use crate::migration::Following;
use crate::net::resp::Writer;
use crate::registry::buffers::Buffer;
use crate::server::{Block, Client, ClientState, Server};
use crate::status::memory::{MemoryUsage, of_machine};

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
    let role = if server.site.only_reads() { "replica" } else { "master" };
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
    ("CPU", processor),
    ("Cluster", cluster),
    ("Queues", Server::write_queues),
    ("Errorstats", |server, text| server.usage.write_errors(text)),
    ("Keyspace", keyspace),
];

/// The sections that are only shown if they are asked for, as in Redis.
const FURTHER: &[(&str, Section)] = &[
    ("Commandstats", |server, text| server.usage.commands().try_for_each(|calls| calls.write_calls(text))),
    ("Latencystats", |server, text| {
        let percentiles = &server.usage.durations.shown;
        server.usage.commands().try_for_each(|calls| calls.write_latencies(text, percentiles))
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
    let file = server.config.file.as_ref().map(|file| file.path.display().to_string()).unwrap_or_default();
    write!(
        text,
        "run_id:{:040x}\r\nexecutable:{}\r\nconfig_file:{file}\r\n",
        server.site.store.id().incarnation,
        program.display(),
    )?;
    let seconds = steady() / 1000;
    numbers(
        text,
        &[
            ("process_id", std::process::id().into()),
            ("tcp_port", server.port.into()),
            ("server_time_usec", 1000 * server.site.store.now()),
            ("uptime_in_seconds", seconds),
            ("uptime_in_days", seconds / 86_400),
        ],
    )
}

fn clients(server: &Server, text: &mut String) -> std::fmt::Result {
    let states = server.clients.values().map(|client| client.state.get());
    numbers(
        text,
        &[
            ("connected_clients", server.clients.len() as u64),
            ("maxclients", server.config.max_clients as u64),
            ("blocked_clients", server.sum(|shard| shard.blocked.len() as u64)),
            ("clients_waiting_at_home", server.sum(|shard| shard.site.waiting_clients() as u64)),
            ("tracking_clients", server.tracking.clients.len() as u64),
            ("pubsub_clients", states.filter(|state| state.names + state.patterns > 0).count() as u64),
        ],
    )
}

fn memory(server: &Server, text: &mut String) -> std::fmt::Result {
    let memory = MemoryUsage::of(server);
    size(text, "used_memory", memory.used)?;
    size(text, "used_memory_rss", memory.resident)?;
    size(text, "used_memory_peak", memory.peak)?;
    size(text, "total_system_memory", of_machine())?;
    size(text, "maxmemory", server.config.max_memory)?;
    numbers(
        text,
        &[
            ("used_memory_startup", memory.startup),
            ("used_memory_overhead", memory.overhead()),
            ("used_memory_dataset", memory.content()),
            ("allocator_allocated", memory.allocated),
            ("mem_clients_normal", memory.clients),
            ("mem_not_counted_for_evict", server.budget.total()),
            ("mem_clients_slaves", memory.links),
            ("mem_aof_buffer", memory.log),
            ("mem_fragmentation_bytes", memory.resident.saturating_sub(memory.allocated)),
            ("lazyfree_pending_objects", server.is_freeing().into()),
        ],
    )?;
    let (scripts, bytes) = server.site.store.cached_scripts();
    write!(text, "number_of_cached_scripts:{scripts}\r\nused_memory_scripts:{bytes}\r\n")?;
    let policy = server.site.store.policy().0;
    write!(text, "maxmemory_policy:{policy}\r\nmem_fragmentation_ratio:{:.2}\r\n", memory.fragmentation())
}

/// Writes the state of the log. Redis calls it an AOF, and a snapshot of the content a rewrite.
fn persistence(server: &Server, text: &mut String) -> std::fmt::Result {
    let disk = server.wal.disk();
    let (bytes, snapshots) =
        (server.wal.end() - server.wal.begin(), u64::from(server.site.is_snapshotting()));
    numbers(
        text,
        &[
            ("loading", server.site.is_loading().into()),
            ("log_bytes", bytes),
            ("log_bytes_not_written", disk.sent() - disk.written()),
            ("disk_errors", disk.errors()),
            ("aof_enabled", 1),
            ("aof_rewrite_in_progress", snapshots),
            ("aof_current_size", bytes),
            ("aof_base_size", disk.snapshot_size()),
            // Everything that was acknowledged is in the log.
            ("rdb_last_save_time", server.saves.last),
            ("rdb_changes_since_last_save", 0),
            ("rdb_bgsave_in_progress", server.saves.is_running().into()),
        ],
    )?;
    let problem = disk.problem();
    let status = |has_failed| if has_failed { "err" } else { "ok" };
    write!(text, "aof_last_write_status:{}\r\n", status(problem.is_some()))?;
    write!(text, "aof_last_bgrewrite_status:{}\r\n", status(disk.last_snapshot() < disk.ended()))?;
    let saved = status(server.saves.problem.is_some());
    write!(text, "rdb_last_bgsave_status:{saved}\r\nlog_problem:{}\r\n", problem.unwrap_or_default())
}

fn stats(server: &Server, text: &mut String) -> std::fmt::Result {
    let Stats { connections, commands, refused, sent_to_sites, input, output, rates, .. } = server.stats;
    let (store, [per_second, read, written]) = (&server.site.store, rates);
    let lookups = server.lookups();
    numbers(
        text,
        &[
            ("total_connections_received", connections),
            ("total_commands_processed", commands),
            ("instantaneous_ops_per_sec", per_second),
            ("total_net_input_bytes", input),
            ("total_net_output_bytes", output),
            ("total_net_repl_output_bytes", sent_to_sites),
            ("instantaneous_input_kbps", read / 1024),
            ("instantaneous_output_kbps", written / 1024),
            ("rejected_connections", refused),
            ("expired_keys", lookups.expired),
            ("evicted_keys", lookups.evicted),
            ("evicted_clients", server.stats.evicted_clients),
            ("client_output_buffer_limit_disconnections", server.stats.output_limit_disconnections),
            ("keyspace_hits", lookups.found),
            ("keyspace_misses", lookups.missed),
            ("pubsub_channels", server.channels.names().count() as u64),
            ("pubsub_patterns", server.channels.patterns() as u64),
            ("tracking_total_keys", store.read_keys() as u64),
            ("total_error_replies", server.usage.errors()),
        ],
    )
}

fn replication(server: &Server, text: &mut String) -> std::fmt::Result {
    let (end, now) = (server.wal.end(), server.site.store.now());
    match &server.following {
        None if server.site.only_reads() => {
            let ((host, port), is_up) = (&server.upstream, server.shared_log_problem().is_none());
            let link = if is_up { "up" } else { "down" };
            write!(text, "role:slave\r\nmaster_host:{host}\r\nmaster_port:{port}\r\n")?;
            write!(text, "master_link_status:{link}\r\nslave_read_only:1\r\n")?;
        }
        None => text.push_str("role:master\r\n"),
        Some(Following { source, progress, .. }) => {
            write!(text, "role:slave\r\nmaster_host:{}\r\nmaster_port:{}\r\n", source.host, source.port)?;
            progress.write(text)?;
        }
    }
    server.write_last_migration(text)?;
    write!(
        text,
        "connected_slaves:0\r\nsite:{}\r\nformat:{}\r\nmaster_repl_offset:{end}\r\n",
        server.site.name(),
        server.site.store.format(),
    )?;
    let outdated: Vec<&str> = server.site.outdated().iter().map(NodeName::as_str).collect();
    write!(text, "format_kept_for:{}\r\n", outdated.join(","))?;
    server.write_homes(text)?;
    server.write_clock_info(text)?;
    if let Some((is_up, lag)) = server.shared_logs() {
        write!(text, "shared_log:link={},lag_bytes={lag}\r\n", if is_up { "up" } else { "down" })?;
    }
    if let Some(problem) = server.shared_log_problem() {
        write!(text, "shared_log_problem:{problem}\r\n")?;
    }
    for (index, (name, peer)) in server.site.peers().enumerate() {
        let state = if peer.is_linked() { "up" } else { "down" };
        write!(
            text,
            "peer{index}:name={name},link={state},lag_bytes={},last_heard_ms={},reads_format={},tls={}\r\n",
            end - peer.known().min(end),
            now - peer.heard().min(now),
            peer.reads(),
            u8::from(server.links.get(&name).is_some_and(|link| link.is_encrypted)),
        )?;
    }
    let lag = end - server.wal.begin();
    for (index, name) in (server.site.peers().count()..).zip(server.site.absent_since_start()) {
        write!(
            text,
            "peer{index}:name={name},link=down,lag_bytes={lag},last_heard_ms=-1,reads_format=0,tls=0\r\n"
        )?;
    }
    Ok(())
}

/// Writes the CPU time of the process, and that of the thread that executes commands.
fn processor(_: &Server, text: &mut String) -> std::fmt::Result {
    for (name, of) in [("", "self"), ("_main_thread", "thread-self")] {
        let [user, system] = processor_time(of);
        write!(text, "used_cpu_sys{name}:{system:.2}\r\nused_cpu_user{name}:{user:.2}\r\n")?;
    }
    Ok(())
}

/// Returns the CPU time of a process or thread in seconds: that of the program, and that of the system for it. Both are 0 if the
/// system does not report them.
pub(crate) fn processor_time(of: &str) -> [f64; 2] {
    let status = std::fs::read_to_string(format!("/proc/{of}/stat")).unwrap_or_default();
    // The program's name comes first, can contain spaces, and ends with a bracket. Times are in hundredths of a second.
    let fields: Vec<&str> = status.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
    let ticks = |at: usize| fields.get(at).and_then(|field| field.parse::<u32>().ok()).unwrap_or(0);
    [ticks(11), ticks(12)].map(|ticks| f64::from(ticks) / 100.0)
}

/// Says whether keys are spread over servers, which is what Redis calls a cluster.
fn cluster(server: &Server, text: &mut String) -> std::fmt::Result {
    if server.ranges.is_none() {
        return text.write_str("cluster_enabled:0\r\n");
    }
    write!(text, "cluster_enabled:1\r\nranges_held:{}\r\n", listed(&server.held()))
}

fn mode(server: &Server) -> &'static str {
    if server.ranges.is_some() { "cluster" } else { "standalone" }
}

fn keyspace(server: &Server, text: &mut String) -> std::fmt::Result {
    for database in 0..DATABASES {
        let counts = server.shards().map(|shard| shard.site.store.keys_in(database));
        let (keys, expires) = counts.fold((0, 0), |(keys, expires), more| (keys + more.0, expires + more.1));
        if keys > 0 {
            write!(text, "db{database}:keys={keys},expires={expires},avg_ttl=0\r\n")?;
        }
    }
    Ok(())
}

/// Returns a line of `CLIENT LIST`. Values that this server does not measure are 0.
pub(crate) fn client(server: &Server, client: &Client) -> String {
    let ClientState { names, patterns, queued, is_resp3, database } = client.state.get();
    let (now, mode) = (server.site.store.now(), server.tracking.clients.get(&client.id));
    let seconds = |since: u64| now.saturating_sub(since) / 1000;
    let flags = [
        ('P', names + patterns > 0),
        ('x', queued.is_some()),
        ('b', client.block.get() != Block::None),
        ('e', client.buffers.is_protected.get()),
        ('T', client.is_no_touch.get()),
        ('t', mode.is_some()),
        ('R', mode.is_some_and(|mode| mode.is_broken)),
        ('B', mode.is_some_and(|mode| mode.scope.has_prefixes())),
    ];
    let flags: String = flags.iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag).collect();
    format!(
        "id={} addr={} laddr={} fd=0 name={} age={} idle={} flags={} db={database} sub={names} psub={patterns} ssub=0 multi={} qbuf={} \
         qbuf-free=0 argv-mem=0 multi-mem={} rbs=0 rbp=0 obl=0 oll=0 omem={} tot-mem={} events=r cmd={} user={} redir={} \
         resp={} lib-name={} lib-ver={}\n",
        client.id,
        client.address,
        client.local,
        String::from_utf8_lossy(&client.name.borrow()),
        seconds(client.since),
        seconds(client.heard.get()),
        if flags.is_empty() { "N" } else { &flags },
        queued.map_or(-1, |queued| i64::try_from(queued).unwrap_or(i64::MAX)),
        client.input.get(),
        client.buffers.get(Buffer::Transaction),
        client.output(),
        client.buffers.total() + client.waiting.get(),
        client.command.get(),
        client.user.borrow(),
        redirect(mode),
        if is_resp3 { 3 } else { 2 },
        client.library.borrow(),
        client.library_version.borrow(),
    )
}
