//! The handling of `redis.conf` directives of Redis and Valkey that are not in the table of settings.
//!
//! A directive is ignored only if the server is then at least as safe as Redis with it. Otherwise it is refused.

use super::table::all;

/// The handling of a directive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Handling {
    /// The server always behaves as the directive says.
    Satisfied,
    /// The directive has no effect. The server lists it in a warning.
    Ignored,
    /// The server does not start. The text has the cause and the fix.
    Refused(&'static str),
    /// The directive has no effect, and `CONFIG` stores its value. The server lists it in a warning.
    Stored,
}

/// The names of other versions of Redis and of Valkey, each with the name that this server uses. `--help` omits them.
const SYNONYMS: [(&str, &str); 7] = [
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
/// the handling of all other values.
#[rustfmt::skip]
const FIXED: &[(&str, Option<&str>, Handling)] = &[
    ("acl-pubsub-default", Some("resetchannels"), Handling::Ignored),
    ("appendonly", Some("yes"), Handling::Ignored),
    ("cluster-enabled", Some("no"), Handling::Refused("this server cannot join a Redis Cluster: remove it, and shard with --ranges or --cores")),
    ("daemonize", Some("no"), Handling::Ignored),
    ("databases", Some("16"), Handling::Ignored),
    ("dbfilename", Some("dump.rdb"), Handling::Ignored),
    ("loadmodule", None, Handling::Refused("modules are not supported: remove it if no client uses the module")),
    ("min-replicas-to-write", Some("0"), Handling::Refused("a site accepts writes while it is alone: remove it, and use WAIT after important writes")),
    ("protected-mode", Some("yes"), Handling::Ignored),
    ("replicaof", Some("no one"), Handling::Refused("this server would accept writes without the primary's data: remove it, and use --peer for another site, or the command REPLICAOF to migrate from Redis")),
    ("sentinel", None, Handling::Refused("every site answers SENTINEL for its own cluster: give it the configuration of a Redis server, and the name of the master in sentinel-master-name")),
    ("unixsocketgroup", Some(""), Handling::Refused("the socket would belong to another group: remove it, and set the group and the setgid bit of the socket's directory")),
];

/// The directives of [`FIXED`] whose matching value `CONFIG GET` reports, because tools ask for them.
const REPORTED: [&str; 5] = [
    "acl-pubsub-default",
    "appendonly",
    "databases",
    "dbfilename",
    "protected-mode",
];

/// Directives without an effect that `CONFIG` stores, with their defaults. Tools set them, and read them back.
const STORED: &[(&str, &str)] = &[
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

/// The other directives without an effect, whatever their values.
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

/// Returns the names of all directives that are neither a setting of the table nor its alias.
pub fn names() -> impl Iterator<Item = &'static str> {
    let synonyms = SYNONYMS.iter().map(|(name, _)| *name);
    synonyms
        .chain(["dir", "include", "rename-command", "user"])
        .chain(FIXED.iter().map(|(name, ..)| *name))
        .chain(STORED.iter().map(|(name, _)| *name))
        .chain(IGNORED.split(' '))
}

/// Returns the name that this server uses for a directive: that in the table, if it is an alias or a synonym.
pub fn canonical(name: &str) -> &str {
    let synonyms = SYNONYMS.into_iter();
    let aliases = all().filter_map(|setting| Some((setting.alias?, setting.name)));
    synonyms
        .chain(aliases)
        .find(|(other, _)| *other == name)
        .map_or(name, |(_, name)| name)
}

/// Returns the other names that Redis and Valkey have for a directive.
pub(super) fn synonyms(name: &str) -> impl Iterator<Item = &'static str> {
    let matching = SYNONYMS.iter().filter(move |(_, known)| *known == name);
    matching.map(|(synonym, _)| *synonym)
}

/// Returns the names of the directives that `CONFIG GET` reports.
pub(super) fn reported() -> impl Iterator<Item = &'static str> {
    let stored = STORED.iter().map(|(name, _)| *name);
    REPORTED.into_iter().chain(["dir"]).chain(stored)
}

/// Returns the value that `CONFIG GET` reports for a directive that has not been set.
pub(super) fn reported_value(name: &str) -> Option<&'static str> {
    match FIXED.iter().find(|(known, ..)| *known == name) {
        Some((_, value, _)) => value.filter(|_| REPORTED.contains(&name)),
        None => stored_default(name),
    }
}

/// Returns the default of a directive that is only stored, or `None` for other names.
pub(crate) fn stored_default(name: &str) -> Option<&'static str> {
    let found = STORED.iter().find(|(known, _)| *known == name);
    found.map(|(_, default)| *default)
}

/// Converts a value of Redis to that of this server's setting. Returns `None` if the setting has no equivalent.
pub fn translate(name: &str, value: &str) -> Option<String> {
    match (name, &*value.to_ascii_lowercase()) {
        ("log-format", "legacy") => Some("text".to_owned()),
        ("log-format", "logfmt") | ("loglevel", "nothing") | ("supervised", "upstart") => None,
        ("fsync" | "log-format" | "maxmemory-policy", lowercase) => Some(lowercase.to_owned()),
        _ => Some(value.to_owned()),
    }
}

/// Returns the handling of a directive with its [`canonical`] name, or `None` if it is unknown. An empty value counts
/// as the matching value of a directive in [`FIXED`].
pub(super) fn handling(name: &str, value: &str) -> Option<Handling> {
    if let Some((_, fixed_value, otherwise)) = FIXED.iter().find(|(known, ..)| *known == name) {
        let is_met =
            fixed_value.is_some_and(|fixed| fixed.eq_ignore_ascii_case(value) || value.is_empty());
        return Some(if is_met {
            Handling::Satisfied
        } else {
            *otherwise
        });
    }
    if stored_default(name).is_some() {
        return Some(Handling::Stored);
    }

    IGNORED
        .split(' ')
        .any(|known| known == name)
        .then_some(Handling::Ignored)
}
