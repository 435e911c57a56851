//! The settings that `CONFIG` and the configuration file know by name.

use std::path::PathBuf;

use quipu_store::{DATABASES, Store, parse_integer};

use crate::cluster::Ranges;
use crate::config::holding::listed;
use crate::config::size;
use crate::logging::Level;
use crate::net::limits::reserve_files;
use crate::net::resp::ARGUMENT;
use crate::server::Server;
use crate::shard::saves::NAME;
use crate::slots::numbers;

type Read = fn(&Server) -> String;

/// Sets a value, or returns the reason for which it cannot.
type Write = fn(&mut Server, &str) -> Result<(), &'static str>;

const POLICIES: &str = "argument must be one of the following: volatile-lru, volatile-lfu, volatile-random, volatile-ttl, allkeys-lru, allkeys-lfu, allkeys-random, noeviction";

/// Settings that have an effect here.
const SETTINGS: &[(&str, Read, Write)] = &[
    ("acl-pubsub-default", |_| "resetchannels".to_owned(), |_, value| only("resetchannels", value)),
    (
        "aclfile",
        |server| shown(server.global.config.acl_file.as_ref()),
        |server, value| only(&shown(server.global.config.acl_file.as_ref()), value),
    ),
    (
        "acllog-max-len",
        |server| server.acl.log.longest.to_string(),
        |server, value| number(value, 0).map(|number| server.acl.log.longest = number),
    ),
    ("appendfsync", |server| fsync(server).to_owned(), |server, value| only(fsync(server), value)),
    ("appendonly", |_| "yes".to_owned(), |_, value| only("yes", value)),
    ("bind", |server| bind(server), |server, value| only(&bind(server), value)),
    (
        "busy-reply-threshold",
        |server| server.tunables.script_timeout.to_string(),
        |server, value| number(value, 0).map(|number| server.tunables.script_timeout = number),
    ),
    (
        "client-output-buffer-limit",
        |server| server.global.clients.budget().limits(),
        |server, value| server.global.clients.budget().set_limits(value),
    ),
    ("databases", |_| DATABASES.to_string(), |_, value| only("16", value)),
    ("dbfilename", |_| NAME.to_owned(), |_, value| only(NAME, value)),
    (
        "dir",
        |server| server.global.config.data.display().to_string(),
        |server, value| only(&server.global.config.data.display().to_string(), value),
    ),
    (
        "latency-monitor-threshold",
        |server| server.global.latency.threshold().to_string(),
        |server, value| number(value, 0).map(|millis| server.global.latency.set_threshold(millis)),
    ),
    (
        "latency-tracking",
        |server| if server.command_stats.durations.are_kept { "yes" } else { "no" }.to_owned(),
        |server, value| {
            let is_on = ["no", "yes"].iter().position(|arg| value.eq_ignore_ascii_case(arg));
            server.command_stats.durations.are_kept = is_on.ok_or("argument must be 'yes' or 'no'")? == 1;
            Ok(())
        },
    ),
    (
        "latency-tracking-info-percentiles",
        |server| {
            let shown = &server.command_stats.durations.shown;
            shown.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
        },
        |server, value| {
            let percent = |arg: &str| arg.parse().ok().filter(|percent| (0.0..=100.0).contains(percent));
            let percentiles: Option<Vec<f64>> = value.split_whitespace().map(percent).collect();
            server.command_stats.durations.shown =
                percentiles.ok_or("percentiles must be numbers between 0.0 and 100.0")?;
            Ok(())
        },
    ),
    (
        "hold",
        |server| listed(server.ranges.iter().flat_map(Ranges::wanted)),
        |server, value| {
            let wanted = numbers(value).ok_or("expected range numbers, such as 0-3 or 0,2,5")?;
            let ranges = server.ranges.as_mut().ok_or("the server was started without --ranges")?;
            ranges.set_wanted(wanted, &server.shards.ranges(), server.global.config.shared_log.is_some())
        },
    ),
    (
        "http-timeout",
        |server| server.tunables.http_timeout.to_string(),
        |server, value| number(value, 1).map(|seconds| server.tunables.http_timeout = seconds),
    ),
    (
        "lfu-decay-time",
        |server| store(server).keys.counting()[1].to_string(),
        |server, value| {
            let [factor, _] = store(server).keys.counting();
            number(value, 0).map(|decay| {
                server.shards.stores_mut().for_each(|store| store.keys.set_counting([factor, decay]))
            })
        },
    ),
    (
        "lfu-log-factor",
        |server| store(server).keys.counting()[0].to_string(),
        |server, value| {
            let [_, decay] = store(server).keys.counting();
            number(value, 0).map(|factor| {
                server.shards.stores_mut().for_each(|store| store.keys.set_counting([factor, decay]))
            })
        },
    ),
    (
        "loglevel",
        |server| server.global.logger.level().to_string(),
        |server, value| {
            value
                .parse()
                .map(|level| server.global.logger.set_level(level))
                .map_err(|_| "argument must be one of the following: debug, verbose, notice, warning")
        },
    ),
    (
        "lua-time-limit",
        |server| server.tunables.script_timeout.to_string(),
        |server, value| number(value, 0).map(|number| server.tunables.script_timeout = number),
    ),
    (
        "maxclients",
        |server| server.global.config.max_clients.to_string(),
        |server, value| {
            let clients = number(value, 1)?;
            if reserve_files(clients) < clients {
                return Err("the system does not allow enough open files");
            }
            server.global.config.max_clients = clients;
            Ok(())
        },
    ),
    (
        "maxclients-per-address",
        |server| server.global.config.max_clients_per_address.to_string(),
        |server, value| {
            number(value, 0).map(|clients| server.global.config.max_clients_per_address = clients)
        },
    ),
    (
        "maxcommands-per-second",
        |server| server.global.config.max_commands.to_string(),
        |server, value| number(value, 0).map(|commands| server.global.config.max_commands = commands),
    ),
    (
        "maxmemory",
        |server| server.global.config.max_memory.to_string(),
        |server, value| {
            server.global.config.max_memory = size(value).ok_or("argument must be a memory value")?;
            wake_eviction(server);
            Ok(())
        },
    ),
    (
        "maxmemory-clients",
        |server| server.global.clients.budget().max_total(),
        |server, value| server.global.clients.budget().set_max_total(value),
    ),
    (
        "maxmemory-policy",
        |server| store(server).eviction.policy().0.to_string(),
        |server, value| {
            let policy = value.parse().map_err(|_| POLICIES)?;
            let samples = store(server).eviction.policy().1;
            server.shards.stores_mut().for_each(|store| store.set_policy(policy, samples));
            wake_eviction(server);
            Ok(())
        },
    ),
    (
        "maxmemory-samples",
        |server| store(server).eviction.policy().1.to_string(),
        |server, value| {
            let policy = store(server).eviction.policy().0;
            number(value, 1)
                .map(|samples| server.shards.stores_mut().for_each(|store| store.set_policy(policy, samples)))
        },
    ),
    (
        "notify-keyspace-events",
        |server| server.global.events.flags(),
        |server, value| {
            let is_valid = server.global.events.set(value);
            if is_valid { Ok(()) } else { Err("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.") }
        },
    ),
    ("port", |server| port(server).to_string(), |server, value| only(&port(server).to_string(), value)),
    (
        "protected-mode",
        |_| "yes".to_owned(),
        |_, value| only("yes", value).map_err(|_| "other machines always need a password"),
    ),
    (
        "proto-max-bulk-len",
        |server| server.tunables.max_bulk.to_string(),
        |server, value| {
            let bytes =
                size(value).filter(|bytes| *bytes >= 1 << 20).ok_or("argument must be at least 1mb")?;
            server.tunables.max_bulk = usize::try_from(bytes).unwrap_or(usize::MAX).min(ARGUMENT);
            if bytes > ARGUMENT as u64 {
                server
                    .global
                    .logger
                    .log(Level::Warning, "proto-max-bulk-len is lowered to its maximum, 512mb");
            }
            Ok(())
        },
    ),
    (
        "remember-ids",
        |server| server.global.config.remember_ids.to_string(),
        |server, value| {
            server.global.config.remember_ids = number::<u32>(value, 0)?.into();
            let millis = 1000 * server.global.config.remember_ids;
            server.shards.stores_mut().for_each(|store| store.remember_ids(millis));
            Ok(())
        },
    ),
    (
        "requirepass",
        |server| server.global.config.password.clone().unwrap_or_default(),
        |server, value| {
            if value.is_empty() && !server.global.config.is_local() {
                return Err("other machines can reach this server");
            }
            server.global.config.password = Some(value.to_owned()).filter(|value| !value.is_empty());
            server.global.config.legacy.password = None;
            server.read_users();
            Ok(())
        },
    ),
    (
        "slowlog-log-slower-than",
        |server| server.slow.settings.slower_than.to_string(),
        |server, value| number(value, -1).map(|number| server.slow.settings.slower_than = number),
    ),
    (
        "slowlog-max-len",
        |server| server.slow.settings.max_len.to_string(),
        |server, value| number(value, 0).map(|number| server.slow.settings.max_len = number),
    ),
    (
        "stream-node-max-entries",
        |server| store(server).stream_node().to_string(),
        |server, value| {
            number(value, 0)
                .map(|entries| server.shards.stores_mut().for_each(|store| store.set_stream_node(entries)))
        },
    ),
    (
        "tcp-keepalive",
        |server| server.tunables.tcp_keepalive.to_string(),
        |server, value| {
            number(value, 0)
                .map(|seconds: u32| server.tunables.tcp_keepalive = seconds.try_into().unwrap_or(u16::MAX))
        },
    ),
    (
        "timeout",
        |server| server.tunables.idle_timeout.to_string(),
        |server, value| number(value, 0).map(|seconds| server.tunables.idle_timeout = seconds),
    ),
    (
        "tls-auth-clients",
        |server| server.global.config.tls.auth_clients().name().to_owned(),
        |server, value| value.parse().map(|rule| server.global.config.tls.auth_clients = Some(rule)),
    ),
    (
        "tls-ca-cert-file",
        |server| shown(server.global.config.tls.ca_cert_file.as_ref()),
        |server, value| set_file(&mut server.global.config.tls.ca_cert_file, value),
    ),
    (
        "tls-cert-file",
        |server| shown(server.global.config.tls.cert_file.as_ref()),
        |server, value| set_file(&mut server.global.config.tls.cert_file, value),
    ),
    (
        "tls-key-file",
        |server| shown(server.global.config.tls.key_file.as_ref()),
        |server, value| set_file(&mut server.global.config.tls.key_file, value),
    ),
    (
        "tls-cluster",
        |server| server.global.config.tls.cluster.name().to_owned(),
        |server, value| value.parse().map(|rule| server.global.config.tls.cluster = rule),
    ),
    (
        "tls-port",
        |server| tls_port(server).to_string(),
        |server, value| only(&tls_port(server).to_string(), value),
    ),
    (
        "tracking-table-max-keys",
        |server| server.global.tracking.max_keys().to_string(),
        |server, value| number(value, 0).map(|number| server.global.tracking.set_max_keys(number)),
    ),
];

/// Settings that tune Redis and have no effect here, with the defaults of Redis. Changed values are stored, because
/// tools read them back.
const TUNING: &[(&str, &str)] = &[
    ("active-expire-effort", "1"),
    ("activedefrag", "no"),
    ("activerehashing", "yes"),
    ("aof-use-rdb-preamble", "yes"),
    ("auto-aof-rewrite-min-size", "67108864"),
    ("auto-aof-rewrite-percentage", "100"),
    ("dynamic-hz", "yes"),
    ("hash-max-listpack-entries", "512"),
    ("hash-max-listpack-value", "64"),
    ("hash-max-ziplist-entries", "512"),
    ("hash-max-ziplist-value", "64"),
    ("hll-sparse-max-bytes", "3000"),
    ("hz", "10"),
    ("io-threads", "1"),
    ("lazyfree-lazy-eviction", "no"),
    ("lazyfree-lazy-expire", "no"),
    ("lazyfree-lazy-server-del", "no"),
    ("lazyfree-lazy-user-del", "no"),
    ("lazyfree-lazy-user-flush", "no"),
    ("list-compress-depth", "0"),
    ("list-max-listpack-size", "-2"),
    ("list-max-ziplist-size", "-2"),
    ("masterauth", ""),
    ("masteruser", ""),
    ("maxmemory-eviction-tenacity", "10"),
    ("no-appendfsync-on-rewrite", "no"),
    ("rdbchecksum", "yes"),
    ("rdbcompression", "yes"),
    ("repl-backlog-size", "1048576"),
    ("repl-timeout", "60"),
    ("save", ""),
    ("set-max-intset-entries", "512"),
    ("set-max-listpack-entries", "128"),
    ("set-max-listpack-value", "64"),
    ("stop-writes-on-bgsave-error", "yes"),
    ("stream-node-max-bytes", "4096"),
    ("tcp-backlog", "511"),
    ("zset-max-listpack-entries", "128"),
    ("zset-max-listpack-value", "64"),
    ("zset-max-ziplist-entries", "128"),
    ("zset-max-ziplist-value", "64"),
];

pub(super) fn names() -> impl Iterator<Item = &'static str> {
    SETTINGS.iter().map(|(name, ..)| *name).chain(TUNING.iter().map(|(name, _)| *name))
}

pub(super) fn read(server: &Server, name: &str) -> Option<String> {
    if let Some((_, read, _)) = SETTINGS.iter().find(|(known, ..)| *known == name) {
        return Some(read(server));
    }
    let (name, default) = TUNING.iter().find(|(known, _)| *known == name)?;
    Some(server.tunables.ignored.get(*name).cloned().unwrap_or_else(|| (*default).to_owned()))
}

pub(super) fn write(server: &mut Server, name: &str, value: &str) -> Result<(), &'static str> {
    if let Some((_, _, write)) = SETTINGS.iter().find(|(known, ..)| *known == name) {
        return write(server, value);
    }
    if let Some((name, default)) = TUNING.iter().find(|(known, _)| *known == name) {
        let is_switch = |text: &str| text.eq_ignore_ascii_case("yes") || text.eq_ignore_ascii_case("no");
        let is_number = |text: &str| size(text.strip_prefix('-').unwrap_or(text)).is_some();
        if is_switch(default) && !is_switch(value) {
            return Err("argument must be 'yes' or 'no'");
        } else if *name == "save" && !is_save_points(value) {
            return Err("Invalid save parameters");
        } else if is_number(default) && !is_number(value) {
            return Err("argument couldn't be parsed into an integer");
        }
        // Only `REPLICAOF` reads the login.
        if value != *default
            && !name.starts_with("master")
            && server.tunables.ignored.get(*name).is_none_or(|old| old != value)
        {
            server
                .global
                .logger
                .log(Level::Notice, format!("the setting `{name}` has no effect on this server"));
        }
        server.tunables.ignored.insert((*name).to_owned(), value.to_owned());
    }
    Ok(())
}

/// Returns true for pairs of seconds and changes.
fn is_save_points(value: &str) -> bool {
    let args = || value.split_whitespace();
    args().count().is_multiple_of(2) && args().all(|arg| arg.parse::<u64>().is_ok())
}

/// Accepts only the current value, for settings that cannot be changed while the server runs.
fn only(current: &str, value: &str) -> Result<(), &'static str> {
    if current.eq_ignore_ascii_case(value) {
        Ok(())
    } else {
        Err("this server cannot change it while it runs")
    }
}

/// Returns a store. All have the same settings.
const fn store(server: &Server) -> &Store {
    &server.shards.first().site.store
}

/// Lets the tasks evict soon. A transaction that has changed the limit ends before.
fn wake_eviction(server: &Server) {
    server.shards.iter().for_each(|shard| shard.eviction_waker().notify_one());
}

fn fsync(server: &Server) -> &'static str {
    server.global.config.fsync.name()
}

fn bind(server: &Server) -> String {
    server.global.config.bind.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
}

fn port(server: &Server) -> u16 {
    if server.global.config.has_only_tls() { 0 } else { server.startup.port }
}

fn tls_port(server: &Server) -> u16 {
    server.global.config.tls.port.unwrap_or(0)
}

fn shown(file: Option<&PathBuf>) -> String {
    file.map_or_else(String::new, |file| file.display().to_string())
}

/// Notes the name of a file. It is read after all settings of the command were changed.
#[expect(clippy::unnecessary_wraps, reason = "the form of a setting")]
fn set_file(file: &mut Option<PathBuf>, value: &str) -> Result<(), &'static str> {
    *file = Some(value).filter(|value| !value.is_empty()).map(PathBuf::from);
    Ok(())
}

fn number<T: TryFrom<i64>>(value: &str, least: i64) -> Result<T, &'static str> {
    let number = parse_integer(value.as_bytes()).filter(|number| *number >= least);
    number.and_then(|number| T::try_from(number).ok()).ok_or("argument couldn't be parsed into an integer")
}
