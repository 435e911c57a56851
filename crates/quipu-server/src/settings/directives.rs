//! The treatment of `redis.conf` directives of Redis and Valkey that are not flags of this server.
//!
//! A directive is ignored only if the server is then at least as safe as Redis with it. Otherwise it is refused.

use super::table::{is_ignored_setting, setting_names};

/// The treatment of a directive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Treatment {
    /// The server always behaves as the directive says.
    Satisfied,
    /// The directive has no effect. The server lists it in a warning.
    Ignored,
    /// The server does not start. The text has the cause and the fix.
    Refused(&'static str),
    /// The server takes the directive as a setting of `CONFIG SET`.
    Setting {
        /// False if the value is only stored.
        has_effect: bool,
    },
}

/// Other names of directives, each with the name that this server uses.
const ALIASES: [(&str, &str); 8] = [
    ("appendfsync", "fsync"),
    (
        "commandlog-execution-slower-than",
        "slowlog-log-slower-than",
    ),
    ("commandlog-slow-execution-max-len", "slowlog-max-len"),
    ("lua-time-limit", "busy-reply-threshold"),
    ("min-slaves-to-write", "min-replicas-to-write"),
    ("primaryauth", "masterauth"),
    ("primaryuser", "masteruser"),
    ("slaveof", "replicaof"),
];

/// Directives that cannot be configured: the name, the value that matches this server's behaviour if there is one, and
/// the treatment of all other values.
#[rustfmt::skip]
const FIXED: &[(&str, Option<&str>, Treatment)] = &[
    ("acl-pubsub-default", Some("resetchannels"), Treatment::Ignored),
    ("appendonly", Some("yes"), Treatment::Ignored),
    ("cluster-enabled", Some("no"), Treatment::Refused("this server cannot join a Redis Cluster: remove it, and shard with --ranges or --cores")),
    ("daemonize", Some("no"), Treatment::Ignored),
    ("databases", Some("16"), Treatment::Ignored),
    ("dbfilename", Some("dump.rdb"), Treatment::Ignored),
    ("loadmodule", None, Treatment::Refused("modules are not supported: remove it if no client uses the module")),
    ("min-replicas-to-write", Some("0"), Treatment::Refused("a site accepts writes while it is alone: remove it, and use WAIT after important writes")),
    ("protected-mode", Some("yes"), Treatment::Ignored),
    ("replicaof", Some("no one"), Treatment::Refused("this server would accept writes without the primary's data: remove it, and use --peer for another site, or the command REPLICAOF to migrate from Redis")),
    ("sentinel", None, Treatment::Refused("every site answers SENTINEL for its own cluster: give it the configuration of a Redis server, and the name of the master in sentinel-master-name")),
    ("unixsocketgroup", Some(""), Treatment::Refused("the socket would belong to another group: remove it, and set the group and the setgid bit of the socket's directory")),
];

/// Directives without an effect, whatever their values.
const IGNORED: &str = "\
    active-defrag-cycle-max active-defrag-cycle-min active-defrag-cycle-us active-defrag-ignore-bytes \
    active-defrag-max-scan-fields active-defrag-threshold-lower active-defrag-threshold-upper \
    always-show-logo aof-disable-auto-gc aof-load-corrupt-tail-max-size aof-load-truncated \
    aof-rewrite-cpulist aof-rewrite-incremental-fsync aof-timestamp-enabled aof_rewrite_cpulist \
    appenddirname appendfilename array-slice-size array-sparse-kmax array-sparse-kmin availability-zone \
    bgsave-cpulist bgsave_cpulist bind-source-addr bio-cpulist bio_cpulist client-query-buffer-limit \
    cluster-allow-pubsubshard-when-down cluster-allow-reads-when-down cluster-allow-replica-migration \
    cluster-announce-bus-port cluster-announce-client-ipv4 cluster-announce-client-ipv6 \
    cluster-announce-client-port cluster-announce-client-tls-port cluster-announce-hostname \
    cluster-announce-human-nodename cluster-announce-ip cluster-announce-port cluster-announce-tls-port \
    cluster-blacklist-ttl cluster-compatibility-sample-ratio cluster-config-file \
    cluster-config-save-behavior cluster-databases cluster-link-sendbuf-limit \
    cluster-manual-failover-timeout cluster-migration-barrier cluster-node-timeout cluster-port \
    cluster-preferred-endpoint-type cluster-replica-no-failover cluster-replica-validity-factor \
    cluster-require-full-coverage cluster-slave-no-failover cluster-slave-validity-factor \
    cluster-slot-migration-handoff-max-lag-bytes cluster-slot-migration-log-max-len \
    cluster-slot-migration-write-pause-timeout cluster-slot-stats-enabled \
    commandlog-large-reply-max-len commandlog-large-request-max-len commandlog-reply-larger-than \
    commandlog-request-larger-than crash-log-enabled crash-memcheck-enabled disable-thp \
    dual-channel-replication-enabled enable-debug-command enable-module-command enable-protected-configs \
    events-per-io-thread extended-redis-compatibility gopher-enabled hash-seed hide-user-data-from-log \
    ignore-warnings import-mode io-threads-do-reads jemalloc-bg-thread key-memory-histograms \
    list-max-ziplist-entries list-max-ziplist-value locale-collate log-timestamp-format lookahead \
    lua-enable-deprecated-api lua-enable-insecure-api lua-replicate-commands max-new-connections-per-cycle \
    max-new-tls-connections-per-cycle min-replicas-max-lag min-slaves-max-lag mptcp oom-score-adj \
    oom-score-adj-values prefetch-batch-max-size proc-title-template propagation-error-behavior \
    rdb-del-sync-files rdb-save-incremental-fsync rdb-version-check rdma-bind rdma-completion-vector \
    rdma-port rdma-rx-size repl-backlog-ttl repl-disable-tcp-nodelay repl-diskless-load repl-diskless-sync \
    repl-diskless-sync-delay repl-diskless-sync-max-replicas repl-mptcp repl-ping-replica-period \
    repl-ping-slave-period replica-announce-ip replica-announce-port replica-announced \
    replica-full-sync-buffer-limit replica-ignore-disk-write-errors replica-ignore-maxmemory \
    replica-lazy-flush replica-priority replica-read-only replica-serve-stale-data sanitize-dump-payload \
    server-cpulist server_cpulist set-proc-title shutdown-on-sigint shutdown-on-sigterm shutdown-timeout \
    slave-announce-ip slave-announce-port slave-ignore-maxmemory slave-lazy-flush slave-priority \
    slave-read-only slave-serve-stale-data slot-migration-max-failover-repl-bytes slowlog-entry-max-argc \
    slowlog-entry-max-string-len socket-mark-id stream-idmp-duration stream-idmp-maxsize syslog-enabled \
    syslog-facility syslog-ident tls-auth-clients-user tls-auto-reload-interval tls-ciphers \
    tls-ciphersuites tls-client-key-file-pass tls-dh-params-file tls-key-file-pass \
    tls-prefer-server-ciphers tls-session-cache-size tls-session-cache-timeout tls-session-caching \
    vset-force-single-threaded-execution";

/// Returns the names of all directives. Some occur twice.
pub fn names() -> impl Iterator<Item = &'static str> {
    let special = ALIASES
        .iter()
        .map(|(name, _)| *name)
        .chain(FIXED.iter().map(|(name, ..)| *name));
    special
        .chain(["include", "rename-command", "user"])
        .chain(setting_names())
        .chain(IGNORED.split(' '))
}

/// Returns the name that this server uses for a directive.
pub fn canonical(name: &str) -> &str {
    ALIASES
        .iter()
        .find(|(alias, _)| *alias == name)
        .map_or(name, |(_, name)| name)
}

/// Converts a value of Redis to that of this server's flag. Returns `None` if the flag has no equivalent.
pub fn translate(name: &str, value: &str) -> Option<String> {
    match (name, &*value.to_ascii_lowercase()) {
        ("log-format", "legacy") => Some("text".to_owned()),
        ("log-format", "logfmt") | ("loglevel", "nothing") | ("supervised", "upstart") => None,
        ("fsync" | "log-format" | "maxmemory-policy", lowercase) => Some(lowercase.to_owned()),
        _ => Some(value.to_owned()),
    }
}

/// Returns the treatment of a directive with its [`canonical`] name, or `None` if it is unknown. An empty value counts
/// as the matching value of a directive in [`FIXED`].
pub fn treatment(name: &str, value: &str) -> Option<Treatment> {
    if let Some((_, fixed_value, otherwise)) = FIXED.iter().find(|(known, ..)| *known == name) {
        let is_met =
            fixed_value.is_some_and(|fixed| fixed.eq_ignore_ascii_case(value) || value.is_empty());
        return Some(if is_met {
            Treatment::Satisfied
        } else {
            *otherwise
        });
    }
    if setting_names().any(|known| known == name) {
        return Some(Treatment::Setting {
            has_effect: !is_ignored_setting(name),
        });
    }

    IGNORED
        .split(' ')
        .any(|known| known == name)
        .then_some(Treatment::Ignored)
}
