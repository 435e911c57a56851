//! The metrics for Prometheus.

use std::fmt::{Display, Write as _};
use std::net::SocketAddr;

use quipu_site::{Peer, Wal};
use quipu_store::Policy;

use super::{clock_error, home_statuses, lacks_home, lookups, peer_clocks, shared_log_state};
use crate::metrics::command_stats::CommandStats;
use crate::metrics::process::cpu_time;
use crate::registry::client::Client;
use crate::server::Server;
use crate::server::shards::Shards;
use crate::small_map::SmallMap;

/// The answer to scrapers on other machines.
const MOVED: &str = "This port does not serve metrics to other machines.\n\
    Start the server with --metrics ADDRESS:PORT, and scrape that address.\n";

/// Responds to a scraper that has connected to the port for clients.
pub(crate) fn response(server: &mut Server, client: &Client) -> Vec<u8> {
    let (status, text) = if server.startup.has_open_metrics || is_local(&client.address) {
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

/// A page in the text format of Prometheus. Writing to a string does not fail.
#[derive(Default)]
struct Page(String);

impl Page {
    fn head(&mut self, name: &str, kind: &str, help: &str) {
        let _ = writeln!(self.0, "# HELP {name} {help}\n# TYPE {name} {kind}");
    }

    /// Writes a metric without labels. It is a counter if its name says so.
    fn metric(&mut self, name: &str, help: &str, value: &dyn Display) {
        self.head(name, kind_of(name), help);
        let _ = writeln!(self.0, "{name} {value}");
    }

    /// Writes a metric with one label, which has a value for each sample.
    fn labelled(
        &mut self,
        name: &str,
        help: &str,
        label: &str,
        samples: &mut dyn Iterator<Item = (&str, String)>,
    ) {
        self.head(name, kind_of(name), help);
        for (of, value) in samples {
            let _ = writeln!(self.0, "{name}{{{label}=\"{}\"}} {value}", escaped(of));
        }
    }
}

fn kind_of(name: &str) -> &'static str {
    if name.ends_with("_total") { "counter" } else { "gauge" }
}

fn flag(is_set: bool) -> String {
    u8::from(is_set).to_string()
}

/// Returns all metrics as text.
pub(crate) fn text(server: &mut Server) -> String {
    server.command_stats.settle();
    let mut page = Page::default();
    totals(server, &mut page);
    calls(&server.command_stats, &mut page);
    replication(server, &mut page);
    clocks(&server.shards, &mut page);
    page.0
}

fn totals(server: &Server, page: &mut Page) {
    let Server { shards, global, .. } = server;
    let lookups = lookups(shards);
    let clients = global.clients.counts();
    let (dropped, disconnected) = global.channels.losses();
    let starts = shards.iter().map(|shard| shard.site.store.starts()).max();
    let is_writable = shards.iter().all(|shard| shard.wal.disk().problem().is_none());
    let is_ready = !shards.iter().any(|shard| shard.site.is_loading());
    let evicts = shards.first().site.store.eviction.policy().0 != Policy::None;
    for (name, help, value) in [
        ("quipu_commands_total", "Commands executed", global.counters.commands),
        ("quipu_connections_total", "Connections accepted", clients.received),
        ("quipu_connections_refused_total", "Connections refused", clients.rejected),
        ("quipu_connected_clients", "Connected clients", global.clients.len() as u64),
        (
            "quipu_blocked_clients",
            "Clients waiting in a blocking command",
            shards.sum(|shard| shard.requests.blocked_clients() as u64),
        ),
        ("quipu_keys", "Keys visible to clients", shards.sum(|shard| shard.site.store.len() as u64)),
        ("quipu_memory_bytes", "Memory in use", shards.first().used_memory(global)),
        ("quipu_memory_limit_bytes", "Maximum memory, or 0 for no limit", global.config.max_memory),
        ("quipu_keys_found_total", "Keyspace hits of read commands", lookups.found),
        ("quipu_keys_missed_total", "Keyspace misses of read commands", lookups.missed),
        ("quipu_keys_expired_total", "Expired keys", lookups.expired),
        ("quipu_keys_evicted_total", "Keys evicted at the memory limit", lookups.evicted),
        ("quipu_evicts", "1 if an eviction policy is set", evicts.into()),
        ("quipu_input_bytes_total", "Bytes received from clients", global.counters.input),
        ("quipu_output_bytes_total", "Bytes sent to clients", global.counters.output),
        ("quipu_errors_total", "Error replies", server.command_stats.errors()),
        ("quipu_starts", "Starts of all sites of the cluster", starts.unwrap_or(0) as u64),
        (
            "quipu_log_bytes",
            "Size of the write-ahead log",
            shards.sum(|shard| shard.wal.end() - shard.wal.begin()),
        ),
        ("quipu_log_writable", "1 if the write-ahead log is writable", is_writable.into()),
        ("quipu_ready", "0 while the site is loading a snapshot", is_ready.into()),
        ("quipu_clients_evicted_total", "Clients disconnected at maxmemory-clients", clients.evicted),
        (
            "quipu_output_limit_disconnections_total",
            "Clients disconnected at client-output-buffer-limit",
            clients.over_output_limit,
        ),
        (
            "quipu_disk_errors_total",
            "Failed writes, syncs and snapshots",
            shards.sum(|shard| shard.wal.disk().errors()),
        ),
        ("quipu_panics_total", "Commands that panicked", global.counters.panics),
        ("quipu_pubsub_dropped_total", "Messages not delivered to a subscriber or a site", dropped),
        ("quipu_pubsub_disconnected_total", "Subscriptions ended after a possible loss", disconnected),
    ] {
        page.metric(name, help, &value);
    }
    let time = format!("{:.2}", cpu_time("thread-self").iter().sum::<f64>());
    page.metric("quipu_main_thread_seconds_total", "CPU time of the thread that executes commands", &time);
}

/// Writes the number of calls of each command, their time, and how long the timed ones took.
fn calls(stats: &CommandStats, page: &mut Page) {
    const NAME: &str = "quipu_call_duration_seconds";
    let counts = &mut stats.commands().map(|calls| (calls.name(), calls.count().to_string()));
    page.labelled("quipu_calls_total", "Calls of a command", "command", counts);
    let times = &mut stats.commands().map(|calls| (calls.name(), format!("{:.6}", calls.micros() / 1e6)));
    page.labelled(
        "quipu_call_seconds_total",
        "Time spent in a command, estimated from a sample",
        "command",
        times,
    );
    page.head(NAME, "histogram", "Duration of timed calls: all slow calls, and a sample of the fast ones");
    for calls in stats.commands() {
        let command = calls.name();
        let (timed, seconds) = calls.timed();
        for micros in (0..BUCKETS).map(|at| f64::from(1 << (2 * at))) {
            let end = micros / 1e6;
            let _ = writeln!(
                page.0,
                "{NAME}_bucket{{command=\"{command}\",le=\"{end}\"}} {}",
                calls.within(micros)
            );
        }
        let _ = writeln!(page.0, "{NAME}_bucket{{command=\"{command}\",le=\"+Inf\"}} {timed}");
        let _ = writeln!(page.0, "{NAME}_sum{{command=\"{command}\"}} {seconds:.9}");
        let _ = writeln!(page.0, "{NAME}_count{{command=\"{command}\"}} {timed}");
    }
}

/// Writes the state of the other sites, of the shared log, and of the homes.
fn replication(server: &Server, page: &mut Page) {
    let members = members(&server.shards);
    let states = &mut members.iter().map(|member| (&*member.site, flag(member.is_up)));
    page.labelled("quipu_peer_up", "1 if the site is linked", "site", states);
    let lags = &mut members.iter().map(|member| (&*member.site, member.lag.to_string()));
    page.labelled(
        "quipu_peer_lag_bytes",
        "Replication lag: bytes that a site has not acknowledged",
        "site",
        lags,
    );
    if let Some((is_up, lag)) = shared_log_state(server) {
        page.metric("quipu_shared_log_up", "1 if the shared log is reachable", &flag(is_up));
        page.metric("quipu_shared_log_lag_bytes", "Bytes not yet appended to the shared log", &lag);
        let failures = &server.global.counters.shared_log_failures;
        page.metric(
            "quipu_shared_log_failures_total",
            "Lost or silent connections to the shared log",
            failures,
        );
    }
    let homes =
        &mut home_statuses(&server.shards).into_iter().map(|(site, status)| (site, flag(status == "up")));
    page.labelled(
        "quipu_home_up",
        "0 if a home is unreachable, catching up, or cannot write its log",
        "site",
        homes,
    );
    page.metric(
        "quipu_home_missing",
        "1 if the cluster has several sites and no home",
        &flag(lacks_home(&server.shards)),
    );
}

fn clocks(shards: &Shards, page: &mut Page) {
    let error = clock_error(shards);
    page.metric("quipu_clock_ok", "0 while the site ignores its host's clock", &flag(error.is_none()));
    let skew = error.unwrap_or(0) as f64 / 1000.0;
    page.metric("quipu_clock_skew_seconds", "Time by which the ignored clock is ahead", &skew);
    let faults = shards.sum(|shard| shard.site.clock().faults);
    page.metric("quipu_clock_faults_total", "Times that the host's clock was found wrong", &faults);
    let peers = peer_clocks(shards);
    let peers = &mut peers.iter().map(|(name, is_wrong)| (name.as_str(), flag(!is_wrong)));
    page.labelled("quipu_peer_clock_ok", "0 if the clock of a linked site is wrong", "site", peers);
}

/// Another site. A member that was not linked since the start may lack the whole log.
struct Member {
    site: String,
    is_up: bool,
    lag: u64,
}

/// Returns the other sites. Of several ranges, the worst state counts.
fn members(shards: &Shards) -> Vec<Member> {
    let mut all: SmallMap<String, Member> = SmallMap::new();
    // A server that only reads needs no links.
    for shard in shards.iter().filter(|shard| !shard.site.only_reads()) {
        let (begin, end, own) = (shard.wal.begin(), shard.wal.end(), shard.site.name());
        for name in shard.site.members().into_keys().filter(|name| name != own.as_str()) {
            let peer = shard.site.peer(name.as_str().into());
            let known = peer.map_or(begin, |peer| peer.known().max(begin));
            let (is_up, lag) = (peer.is_some_and(Peer::is_linked), end - known.min(end));
            let new = || Member { site: name.clone(), is_up, lag };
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
