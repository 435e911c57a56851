//! The metrics for Prometheus.

use std::fmt::Write as _;
use std::net::SocketAddr;

use quipu_site::{Peer, Wal};
use quipu_store::Policy;

use crate::server::{Client, Server};
use crate::shard::Shard;
use crate::small_map::SmallMap;
use crate::status::info::processor_time;
use crate::status::memory::used_memory;

/// The answer to scrapers on other machines.
const MOVED: &str = "This port does not serve metrics to other machines.\n\
    Start the server with --metrics ADDRESS:PORT, and scrape that address.\n";

/// Responds to a scraper that has connected to the port for clients.
pub(crate) fn response(server: &mut Server, client: &Client) -> Vec<u8> {
    let (status, text) = if server.has_open_metrics || is_local(&client.address) {
        ("200 OK", text(server))
    } else {
        ("401 Unauthorized", MOVED.to_owned())
    };
    let head = format!("HTTP/1.1 {status}\r\nContent-Type: text/plain; version=0.0.4\r\nContent-Length: ");
    format!("{head}{}\r\nConnection: close\r\n\r\n{text}", text.len()).into_bytes()
}

/// True for the address of a program on this machine.
fn is_local(address: &str) -> bool {
    address.parse::<SocketAddr>().is_ok_and(|address| address.ip().to_canonical().is_loopback())
}

/// Number of ranges in a histogram. They end after 1, 4, 16 and so on microseconds, up to a second.
const BUCKETS: i32 = 11;

/// Returns all metrics as text.
pub(crate) fn text(server: &mut Server) -> String {
    server.usage.settle();
    let mut text = String::new();
    let lookups = server.lookups();
    let size = |shard: &Shard| shard.wal.end() - shard.wal.begin();
    let is_writable = server.shards().all(|shard| shard.wal.disk().problem().is_none());
    let starts = server.shards().map(|shard| shard.site.store.starts()).max();
    let is_ready = !server.shards().any(|shard| shard.site.is_loading());
    for (name, kind, help, value) in [
        ("quipu_commands_total", "counter", "Commands executed", server.stats.commands),
        ("quipu_connections_total", "counter", "Connections accepted", server.stats.connections),
        ("quipu_connections_refused_total", "counter", "Connections refused", server.stats.refused),
        ("quipu_connected_clients", "gauge", "Connected clients", server.clients.len() as u64),
        (
            "quipu_blocked_clients",
            "gauge",
            "Clients waiting in a blocking command",
            server.sum(|shard| shard.blocked.len() as u64),
        ),
        ("quipu_keys", "gauge", "Keys visible to clients", server.sum(|shard| shard.site.store.len() as u64)),
        ("quipu_memory_bytes", "gauge", "Memory in use", used_memory(server)),
        ("quipu_memory_limit_bytes", "gauge", "Maximum memory, or 0 for no limit", server.config.max_memory),
        ("quipu_keys_found_total", "counter", "Keyspace hits of read commands", lookups.found),
        ("quipu_keys_missed_total", "counter", "Keyspace misses of read commands", lookups.missed),
        ("quipu_keys_expired_total", "counter", "Expired keys", lookups.expired),
        ("quipu_keys_evicted_total", "counter", "Keys evicted at the memory limit", lookups.evicted),
        (
            "quipu_evicts",
            "gauge",
            "1 if an eviction policy is set",
            u64::from(server.site.store.policy().0 != Policy::None),
        ),
        ("quipu_input_bytes_total", "counter", "Bytes received from clients", server.stats.input),
        ("quipu_output_bytes_total", "counter", "Bytes sent to clients", server.stats.output),
        ("quipu_errors_total", "counter", "Error replies", server.usage.errors()),
        ("quipu_starts", "gauge", "Starts of all sites of the cluster", starts.unwrap_or(0) as u64),
        ("quipu_log_bytes", "gauge", "Size of the write-ahead log", server.sum(size)),
        ("quipu_log_writable", "gauge", "1 if the write-ahead log is writable", u64::from(is_writable)),
        ("quipu_ready", "gauge", "0 while the site is loading a snapshot", u64::from(is_ready)),
    ] {
        head(&mut text, name, kind, help);
        let _ = writeln!(text, "{name} {value}");
    }
    head(
        &mut text,
        "quipu_main_thread_seconds_total",
        "counter",
        "CPU time of the thread that executes commands",
    );
    let time: f64 = processor_time("thread-self").iter().sum();
    let _ = writeln!(text, "quipu_main_thread_seconds_total {time:.2}");
    faults(server, &mut text);
    calls(server, &mut text);
    durations(server, &mut text);
    links(server, &mut text);
    homes(server, &mut text);
    server.write_clock_metrics(&mut text);
    text
}

/// Writes the counters of events that also leave a warning in the log.
fn faults(server: &Server, text: &mut String) {
    let stats = &server.stats;
    let disk_errors = server.sum(|shard| shard.wal.disk().errors());
    for (name, help, value) in [
        ("quipu_clients_evicted_total", "Clients disconnected at maxmemory-clients", stats.evicted_clients),
        (
            "quipu_output_limit_disconnections_total",
            "Clients disconnected at client-output-buffer-limit",
            stats.output_limit_disconnections,
        ),
        ("quipu_disk_errors_total", "Failed writes, syncs and snapshots", disk_errors),
        ("quipu_panics_total", "Commands that panicked", stats.panics),
    ] {
        head(text, name, "counter", help);
        let _ = writeln!(text, "{name} {value}");
    }
}

/// Writes the state of the other sites, and of the log that all share.
fn links(server: &mut Server, text: &mut String) {
    let (dropped, disconnected) = server.channels.losses();
    head(text, "quipu_pubsub_dropped_total", "counter", "Messages not delivered to a subscriber or a site");
    let _ = writeln!(text, "quipu_pubsub_dropped_total {dropped}");
    head(text, "quipu_pubsub_disconnected_total", "counter", "Subscriptions ended after a possible loss");
    let _ = writeln!(text, "quipu_pubsub_disconnected_total {disconnected}");
    let members = members(server);
    head(text, "quipu_peer_up", "gauge", "1 if the site is linked");
    for Member { site, is_up, .. } in &members {
        let _ = writeln!(text, "quipu_peer_up{{site=\"{site}\"}} {}", u8::from(*is_up));
    }
    head(text, "quipu_peer_lag_bytes", "gauge", "Replication lag: bytes that a site has not acknowledged");
    for Member { site, lag, .. } in &members {
        let _ = writeln!(text, "quipu_peer_lag_bytes{{site=\"{site}\"}} {lag}");
    }
    if let Some((is_up, lag)) = server.shared_logs() {
        head(text, "quipu_shared_log_up", "gauge", "1 if the shared log is reachable");
        let _ = writeln!(text, "quipu_shared_log_up {}", u8::from(is_up));
        head(text, "quipu_shared_log_lag_bytes", "gauge", "Bytes not yet appended to the shared log");
        let _ = writeln!(text, "quipu_shared_log_lag_bytes {lag}");
        head(
            text,
            "quipu_shared_log_failures_total",
            "counter",
            "Lost or silent connections to the shared log",
        );
        let _ = writeln!(text, "quipu_shared_log_failures_total {}", server.stats.shared_log_failures);
    }
}

/// Writes the state of the homes.
fn homes(server: &Server, text: &mut String) {
    head(text, "quipu_home_up", "gauge", "0 if a home is unreachable, catching up, or cannot write its log");
    for (site, status) in server.home_statuses() {
        let _ = writeln!(text, "quipu_home_up{{site=\"{}\"}} {}", escaped(site), u8::from(status == "up"));
    }
    head(text, "quipu_home_missing", "gauge", "1 if the cluster has several sites and no home");
    let _ = writeln!(text, "quipu_home_missing {}", u8::from(server.lacks_home()));
}

/// Writes the number of calls of each command, and their time.
fn calls(server: &Server, text: &mut String) {
    head(text, "quipu_calls_total", "counter", "Calls of a command");
    for calls in server.usage.commands() {
        let _ = writeln!(text, "quipu_calls_total{{command=\"{}\"}} {}", calls.name, calls.count);
    }
    head(text, "quipu_call_seconds_total", "counter", "Time spent in a command, estimated from a sample");
    for calls in server.usage.commands() {
        let seconds = calls.micros() / 1e6;
        let _ = writeln!(text, "quipu_call_seconds_total{{command=\"{}\"}} {seconds:.6}", calls.name);
    }
}

/// Writes how long the timed calls of each command took.
fn durations(server: &Server, text: &mut String) {
    const NAME: &str = "quipu_call_duration_seconds";
    head(text, NAME, "histogram", "Duration of timed calls: all slow calls, and a sample of the fast ones");
    for calls in server.usage.commands() {
        let (command, (timed, seconds)) = (calls.name, calls.timed());
        for micros in (0..BUCKETS).map(|at| f64::from(1 << (2 * at))) {
            let (end, within) = (micros / 1e6, calls.within(micros));
            let _ = writeln!(text, "{NAME}_bucket{{command=\"{command}\",le=\"{end}\"}} {within}");
        }
        let _ = writeln!(text, "{NAME}_bucket{{command=\"{command}\",le=\"+Inf\"}} {timed}");
        let _ = writeln!(text, "{NAME}_sum{{command=\"{command}\"}} {seconds:.9}");
        let _ = writeln!(text, "{NAME}_count{{command=\"{command}\"}} {timed}");
    }
}

pub(crate) fn head(text: &mut String, name: &str, kind: &str, help: &str) {
    let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}");
}

/// Another site. A member that was not linked since the start may lack the whole log.
struct Member {
    site: String,
    is_up: bool,
    lag: u64,
}

/// Returns the other sites. Of several ranges, the worst state counts.
fn members(server: &mut Server) -> Vec<Member> {
    let mut all: SmallMap<String, Member> = SmallMap::new();
    // A server that only reads needs no links.
    for shard in server.shards_mut().filter(|shard| !shard.site.only_reads()) {
        let (begin, end, own) = (shard.wal.begin(), shard.wal.end(), shard.site.name());
        for name in shard.site.members().into_keys().filter(|name| name != own.as_str()) {
            let peer = shard.site.peer(name.as_str().into());
            let known = peer.map_or(begin, |peer| peer.known().max(begin));
            let (is_up, lag) = (peer.is_some_and(Peer::is_linked), end - known.min(end));
            let new = || Member { site: escaped(&name), is_up, lag };
            let member = all.get_or_insert_with(name.clone(), new);
            (member.is_up, member.lag) = (member.is_up && is_up, member.lag.max(lag));
        }
    }
    all.into_values().collect()
}

/// Escapes the value of a label.
pub(crate) fn escaped(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_this_machine_is_local() {
        let is_local = super::is_local;
        assert!(is_local("127.0.0.1:5000") && is_local("[::1]:5000") && is_local("[::ffff:127.0.0.1]:5000"));
        assert!(!is_local("192.0.2.7:5000") && !is_local("[2001:db8::7]:5000") && !is_local(""));
    }

    #[test]
    fn names_cannot_end_a_label() {
        assert_eq!(super::escaped("a\"b\\c\nd"), r#"a\"b\\c\nd"#);
    }
}
