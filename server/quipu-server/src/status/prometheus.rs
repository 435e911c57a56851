//! The metrics for Prometheus.

use std::collections::BTreeMap;
use std::fmt::{Display, Write as _};
use std::net::SocketAddr;

use quipu_site::{Peer, SpaceLevel, Wal, WalOffset};
use quipu_store::{RaceKind, SiteNames};

use super::election::{ShardElection, awaits_voters, elections};
use super::{
    clock_error, disk_space, home_statuses, lacks_home, lookups, peer_clocks, races,
    shared_log_state, unserved_ranges, wal_retention,
};
use crate::metrics::command_stats::CommandStats;
use crate::metrics::counters::HttpCounters;
use crate::metrics::process::thread_cpu_time;
use crate::pubsub::broker::Broker;
use crate::registry::Client;
use crate::server::drift::{self, Check};
use crate::server::{Server, Shards};
use crate::shard::Shard;

/// The response body for scrapers on other machines.
const LOCAL_ONLY: &str = "This port does not serve metrics to other machines, or with a login.\n\
    Start the server with --metrics ADDRESS:PORT, and scrape that address.\n";

/// Returns the HTTP response to a scraper that has connected to the port for clients. A scraper without a loopback
/// address gets a 401, and so does any with `metrics-login`.
pub(crate) fn response(server: &mut Server, client: &Client) -> Vec<u8> {
    let (status, text) = if is_local(&client.address) && !server.global.config.http.metrics_login {
        ("200 OK", text(server))
    } else {
        ("401 Unauthorized", LOCAL_ONLY.to_owned())
    };

    let head =
        format!("HTTP/1.1 {status}\r\nContent-Type: text/plain; version=0.0.4\r\nContent-Length: ");
    format!("{head}{}\r\nConnection: close\r\n\r\n{text}", text.len()).into_bytes()
}

/// Returns true for a loopback IP address with a port.
fn is_local(address: &str) -> bool {
    address
        .parse::<SocketAddr>()
        .is_ok_and(|address| address.ip().to_canonical().is_loopback())
}

/// The number of buckets in a histogram. They end after 1, 4, 16 and so on microseconds, up to a second.
const BUCKETS: i32 = 11;

/// Returns all metrics in the text format. The server is mutable only to flush the pending counts of calls.
pub(crate) fn text(server: &mut Server) -> String {
    server.command_stats.flush_repeated();

    let mut page = Page {
        long_names: server.shards.long_names(),
        ..Page::default()
    };
    totals(server, &mut page);
    disk(&server.shards, &mut page);
    pubsub(&server.global.broker, &mut page);
    cpu_time(&mut page);
    calls(&server.command_stats, &mut page);
    http(&server.http, &mut page);
    replication(server, &mut page);
    election(server, &mut page);
    clocks(&server.shards, &mut page);
    race_counts(&server.shards, &mut page);
    settings(server, &mut page);
    page.text
}

/// A page in the text format of Prometheus. Writing to a string does not fail.
#[derive(Default)]
struct Page {
    text: String,
    /// The name of the current metric.
    name: &'static str,
    long_names: SiteNames,
}

impl Page {
    /// Begins a metric. It is a counter if its name ends with `_total`, and otherwise a gauge.
    fn metric(&mut self, name: &'static str, help: &str) -> &mut Self {
        let kind = if name.ends_with("_total") {
            "counter"
        } else {
            "gauge"
        };
        self.begin(name, kind, help)
    }

    fn begin(&mut self, name: &'static str, kind: &str, help: &str) -> &mut Self {
        let _ = writeln!(self.text, "# HELP {name} {help}\n# TYPE {name} {kind}");
        self.name = name;
        self
    }

    /// Adds a sample. `suffix` follows the metric's name, and has the labels.
    fn sample(&mut self, suffix: &str, value: impl Display) {
        let _ = writeln!(self.text, "{}{suffix} {value}", self.name);
    }

    /// Adds the sample of a metric without labels.
    fn value(&mut self, value: impl Display) {
        self.sample("", value);
    }

    /// Adds a sample with one label.
    fn labelled(&mut self, label: &str, label_value: &str, value: impl Display) {
        self.sample(&format!("{{{label}=\"{}\"}}", escaped(label_value)), value);
    }

    /// Adds a sample for a site, with its whole name.
    fn for_site(&mut self, site: &str, value: impl Display) {
        self.labelled("site", &self.long_names.spell_out(site), value);
    }
}

fn totals(server: &Server, page: &mut Page) {
    let Server {
        shards,
        global,
        command_stats,
        ..
    } = server;
    let clients = global.clients.counts();
    let blocked = shards.sum(|shard| shard.requests.blocked_clients() as u64);
    let wal_size = shards.sum(|shard| shard.host.wal().end().since(shard.host.wal().begin()));
    let disk_errors = shards.sum(|shard| shard.host.wal().disk().error_count());
    let starts = shards
        .iter()
        .map(|shard| shard.host.site().keyspace_stats().starts)
        .max();
    let is_writable = shards.iter().all(|shard| shard.disk_problem().is_none());
    let is_ready = !shards.iter().any(Shard::awaits_snapshot);
    let evicts = shards.first().host.site().has_eviction_policy();

    for (name, help, value) in [
        (
            "quipu_commands_total",
            "Commands executed",
            global.counters.commands,
        ),
        (
            "quipu_connections_total",
            "Connections accepted",
            clients.received,
        ),
        (
            "quipu_connections_refused_total",
            "Connections refused",
            clients.rejected,
        ),
        (
            "quipu_connected_clients",
            "Connected clients",
            global.clients.len() as u64,
        ),
        (
            "quipu_blocked_clients",
            "Clients waiting in a blocking command",
            blocked,
        ),
        (
            "quipu_keys",
            "Keys visible to clients",
            shards.sum(|shard| shard.host.site().keyspace_stats().keys as u64),
        ),
        (
            "quipu_memory_bytes",
            "Memory in use",
            shards.first().used_memory(global),
        ),
        (
            "quipu_memory_limit_bytes",
            "Maximum memory, or 0 for no limit",
            global.config.max_memory,
        ),
        (
            "quipu_ids_bytes",
            "Memory of the IDs of increments and transactions",
            super::id_bytes(shards),
        ),
        (
            "quipu_ids_kept_for_sites",
            "Unreachable or forgotten sites that keep IDs from expiring",
            super::ids_kept_for(shards).len() as u64,
        ),
        (
            "quipu_keys_found_total",
            "Keyspace hits of read commands",
            lookups(shards, |counts| counts.found),
        ),
        (
            "quipu_keys_missed_total",
            "Keyspace misses of read commands",
            lookups(shards, |counts| counts.missed),
        ),
        (
            "quipu_keys_expired_total",
            "Expired keys",
            lookups(shards, |counts| counts.expired),
        ),
        (
            "quipu_keys_evicted_total",
            "Keys evicted at the memory limit",
            lookups(shards, |counts| counts.evicted),
        ),
        (
            "quipu_evicts",
            "1 if an eviction policy is set",
            evicts.into(),
        ),
        (
            "quipu_input_bytes_total",
            "Bytes received from clients",
            global.counters.input,
        ),
        (
            "quipu_output_bytes_total",
            "Bytes sent to clients",
            global.counters.output,
        ),
        (
            "quipu_errors_total",
            "Error replies",
            command_stats.errors(),
        ),
        (
            "quipu_starts",
            "Starts of all sites that count towards the limit of 65,000",
            starts.unwrap_or(0) as u64,
        ),
        ("quipu_log_bytes", "Size of the write-ahead log", wal_size),
        (
            "quipu_log_writable",
            "1 if the write-ahead log is writable",
            is_writable.into(),
        ),
        (
            "quipu_ready",
            "0 while the site is loading a snapshot",
            is_ready.into(),
        ),
        (
            "quipu_clients_evicted_total",
            "Clients disconnected at maxmemory-clients",
            clients.evicted,
        ),
        (
            "quipu_output_limit_disconnections_total",
            "Clients disconnected at client-output-buffer-limit",
            clients.over_output_limit,
        ),
        (
            "quipu_disk_errors_total",
            "Failed writes, syncs and snapshots",
            disk_errors,
        ),
        (
            "quipu_panics_total",
            "Commands that panicked",
            global.counters.panics,
        ),
    ] {
        page.metric(name, help).value(value);
    }
}

fn disk(shards: &Shards, page: &mut Page) {
    let space = disk_space(shards);
    page.metric("quipu_disk_size_bytes", "Size of the data directory's disk")
        .value(space.capacity);
    page.metric(
        "quipu_disk_free_bytes",
        "Free disk space outside the reserve",
    )
    .value(space.spare());
    page.metric(
        "quipu_disk_reserve_bytes",
        "Disk space kept for snapshots and deletions",
    )
    .value(space.reserve);
    page.metric("quipu_disk_low", "1 if the disk is full or nearly full")
        .value(u8::from(space.level != SpaceLevel::Ok));

    if let Some(wal) = wal_retention(shards) {
        page.metric(
            "quipu_log_retained_bytes",
            "Write-ahead log that is kept only for other sites or the shared log",
        )
        .value(wal.retained);
        page.metric(
            "quipu_log_retention_limit_bytes",
            "Size beyond which the write-ahead log is no longer kept for other sites",
        )
        .value(wal.limit);
    }
}

fn pubsub(broker: &Broker, page: &mut Page) {
    let (dropped, disconnected) = broker.channels().losses();
    for (name, help, value) in [
        (
            "quipu_pubsub_dropped_total",
            "Messages not delivered to a subscriber or a site",
            dropped,
        ),
        (
            "quipu_pubsub_disconnected_total",
            "Subscriptions ended after a possible loss",
            disconnected,
        ),
        (
            "quipu_pubsub_weakened_total",
            "Uses of strong channels as ordinary ones",
            broker.weakened(),
        ),
    ] {
        page.metric(name, help).value(value);
    }
}

fn cpu_time(page: &mut Page) {
    page.metric(
        "quipu_main_thread_seconds_total",
        "CPU time of the thread that executes commands",
    )
    .value(format!("{:.2}", thread_cpu_time()));
}

fn http(counters: &HttpCounters, page: &mut Page) {
    page.metric("quipu_http_sockets", "Open WebSocket connections")
        .value(counters.sockets);
    page.metric("quipu_http_event_streams", "Open streams of events")
        .value(counters.streams);
    page.metric("quipu_http_event_bytes_total", "Bytes of events")
        .value(counters.event_bytes);
    page.metric(
        "quipu_http_refusals_total",
        "HTTP requests refused for a token, a limit or a state",
    );
    for (code, count) in HttpCounters::REJECTION_CODES
        .iter()
        .zip(counters.rejections)
    {
        page.labelled("code", code, count);
    }
}

/// Writes the number of calls of each command, their time, and how long the timed ones took.
fn calls(stats: &CommandStats, page: &mut Page) {
    page.metric("quipu_calls_total", "Calls of a command");
    for calls in stats.commands() {
        page.labelled("command", calls.name(), calls.count());
    }

    page.metric(
        "quipu_call_seconds_total",
        "Time spent in a command, estimated from a sample",
    );
    for calls in stats.commands() {
        page.labelled(
            "command",
            calls.name(),
            format!("{:.6}", calls.micros() / 1e6),
        );
    }

    let help = "Duration of timed calls: all slow calls, and a sample of the fast ones";
    page.begin("quipu_call_duration_seconds", "histogram", help);
    for calls in stats.commands() {
        let label = format!("command=\"{}\"", calls.name());
        let (count, seconds) = calls.kept();
        for micros in (0..BUCKETS).map(|at| f64::from(1 << (2 * at))) {
            page.sample(
                &format!("_bucket{{{label},le=\"{}\"}}", micros / 1e6),
                calls.within(micros),
            );
        }
        page.sample(&format!("_bucket{{{label},le=\"+Inf\"}}"), count);
        page.sample(&format!("_sum{{{label}}}"), format!("{seconds:.9}"));
        page.sample(&format!("_count{{{label}}}"), count);
    }
}

/// Writes the state of the other sites, of the shared log, and of the homes.
fn replication(server: &Server, page: &mut Page) {
    let members = members(&server.shards);
    page.metric("quipu_peer_up", "1 if the site is linked");
    for (site, (is_up, _)) in &members {
        page.for_site(site, u8::from(*is_up));
    }
    page.metric(
        "quipu_peer_lag_bytes",
        "Replication lag: bytes that a site has not acknowledged",
    );
    for (site, (_, lag)) in &members {
        page.for_site(site, *lag);
    }

    if let Some((is_up, lag)) = shared_log_state(server) {
        page.metric("quipu_shared_log_up", "1 if the shared log is reachable")
            .value(u8::from(is_up));
        page.metric(
            "quipu_shared_log_lag_bytes",
            "Bytes not yet appended to the shared log",
        )
        .value(lag);
        page.metric(
            "quipu_shared_log_failures_total",
            "Lost or silent connections to the shared log",
        )
        .value(server.global.counters.shared_log_failures);
        page.metric(
            "quipu_shared_log_warnings",
            "Risks in NATS, such as a stream with one replica in a cluster",
        )
        .value(super::shared_log_warnings(server).len() as u64);
    }

    page.metric(
        "quipu_stock_lost_units",
        "Units of stocks that no site can sell",
    )
    .value(super::lost_stock_units(&server.shards));

    if let Some((_, slots)) = unserved_ranges(server) {
        page.metric(
            "quipu_slots_unserved",
            "Hash slots for which this server knows no running server",
        )
        .value(slots);
    }

    page.metric(
        "quipu_home_up",
        "0 if a home is unreachable, catching up, has no leader, or cannot write its write-ahead log",
    );
    for (site, status) in home_statuses(&server.shards) {
        page.for_site(site, u8::from(status == "up"));
    }
    page.metric(
        "quipu_home_missing",
        "1 if the cluster has several sites and no home",
    )
    .value(u8::from(lacks_home(&server.shards)));
}

/// Writes the state of the elected home of each range. A read replica takes no part in elections.
fn election(server: &Server, page: &mut Page) {
    page.metric(
        "quipu_election_awaits_voters",
        "1 while a home is fixed for lack of a third voter",
    )
    .value(u8::from(awaits_voters(server)));

    let mut all = elections(server);
    all.retain(|election| !election.shard.host.site().is_read_replica());
    let mut add = |name, help, value: &dyn Fn(&ShardElection<'_>) -> f64| {
        page.metric(name, help);
        for election in &all {
            match election.range {
                Some(range) => page.labelled("range", &range.to_string(), value(election)),
                None => page.value(value(election)),
            }
        }
    };

    add(
        "quipu_election_has_leader",
        "1 if the site knows a leader",
        &|home| home.status.leader.is_some().into(),
    );
    add(
        "quipu_election_is_leader",
        "1 if the site is the leader",
        &|home| (home.status.leader == Some(home.shard.host.site().name())).into(),
    );
    add("quipu_election_term", "The latest term", &|home| {
        home.status.term.0 as f64
    });
    add(
        "quipu_election_leader_changes_total",
        "New leaders",
        &|home| home.shard.election.leader_changes().0 as f64,
    );
    add("quipu_election_voters", "Voters, with witnesses", &|home| {
        home.status.voters.len() as f64
    });
    add(
        "quipu_election_spare_voters",
        "Reachable voters beyond a majority",
        &|home| home.spare_voters() as f64,
    );
    add(
        "quipu_election_open_bytes",
        "Size of the uncommitted proposals",
        &|home| home.status.open.1 as f64,
    );
    add(
        "quipu_election_draft_bytes",
        "Size of the keys in the leader's speculative store",
        &|home| home.status.draft.1 as f64,
    );
}

fn clocks(shards: &Shards, page: &mut Page) {
    let error = clock_error(shards);
    page.metric(
        "quipu_clock_ok",
        "0 while the site ignores its host's clock",
    )
    .value(u8::from(error.is_none()));
    page.metric(
        "quipu_clock_skew_seconds",
        "Time by which the ignored clock is ahead",
    )
    .value(error.unwrap_or(0) as f64 / 1000.0);
    page.metric(
        "quipu_clock_faults_total",
        "Times that the host's clock was found wrong",
    )
    .value(shards.sum(|shard| shard.host.site().clock().faults));

    page.metric(
        "quipu_peer_clock_ok",
        "0 if the clock of a linked site is wrong",
    );
    for (site, is_wrong) in peer_clocks(shards) {
        page.for_site(site.as_str(), u8::from(!is_wrong));
    }
}

/// Writes the settings that differ from the truth, and the ends of the loaded certificates.
fn settings(server: &Server, page: &mut Page) {
    let found = drift::find(server);
    page.metric(
        "quipu_config_drift",
        "1 if the settings differ from the truth; quipu doctor has the cure",
    );
    for check in Check::ALL {
        let differs = found.iter().any(|drift| drift.check == check);
        page.labelled("check", check.name(), u8::from(differs));
    }

    page.metric(
        "quipu_certificate_expiry_timestamp_seconds",
        "End of a loaded certificate, in seconds since 1970",
    );
    for validity in server.certificates.validities() {
        page.labelled("certificate", validity.purpose.name(), validity.not_after);
    }
}

/// Writes the races by kind and configured prefix. The prefix `(other)` stands for all other keys.
fn race_counts(shards: &Shards, page: &mut Page) {
    page.metric(
        "quipu_races_total",
        "Received writes whose replies contradict those of concurrent local writes",
    );

    for kind in RaceKind::ALL {
        let (mut counts, others) = races::counters(shards, kind);
        *counts.entry("(other)").or_default() += others;
        for (prefix, count) in counts {
            page.sample(
                &format!("{{kind=\"{kind}\",prefix=\"{}\"}}", escaped(prefix)),
                count,
            );
        }
    }

    page.metric(
        "quipu_races_unchecked_total",
        "Concurrent changes that were not checked for races",
    )
    .value(races::unchecked(shards));
}

/// Returns the other sites, whether each is linked, and its lag in bytes. The worst range counts.
fn members(shards: &Shards) -> BTreeMap<String, (bool, u64)> {
    let mut all = BTreeMap::new();
    // Read replicas and witnesses have no replication links.
    let hosts = shards.iter().map(|shard| &shard.host);
    for host in hosts.filter(|host| !host.site().is_read_replica() && !host.site().is_witness()) {
        let (site, wal) = (host.site(), host.wal());
        for name in site
            .members()
            .into_keys()
            .filter(|name| name != site.name().as_str())
        {
            let peer = site.peer(name.as_str().into());
            let (is_up, lag) = all.entry(name).or_insert((true, 0));
            *is_up &= peer.is_some_and(Peer::is_linked);
            // A member that was not linked since the start may lack the whole WAL.
            let known = peer
                .map_or(WalOffset::ZERO, Peer::confirmed_offset)
                .max(wal.begin());
            *lag = wal.end().since(known).max(*lag);
        }
    }
    all
}

/// Escapes the value of a label.
fn escaped(value: &str) -> String {
    value
        .replace('\\', "\\\\")
        .replace('"', "\\\"")
        .replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_this_machine_is_local() {
        let is_local = super::is_local;
        assert!(
            is_local("127.0.0.1:5000")
                && is_local("[::1]:5000")
                && is_local("[::ffff:127.0.0.1]:5000")
        );
        assert!(!is_local("192.0.2.7:5000") && !is_local("[2001:db8::7]:5000") && !is_local(""));
    }

    #[test]
    fn names_cannot_end_a_label() {
        assert_eq!(super::escaped("a\"b\\c\nd"), r#"a\"b\\c\nd"#);
    }
}
