//! The table of all settings. CONTRIBUTING.md explains how to add one.
//!
//! An entry first describes the setting for people. Its last lines connect it to a field:
//!
//! | line | at the start | `CONFIG GET` | `CONFIG SET` |
//! |---|---|---|---|
//! | `.field(fixed!(config.FIELD, parser))` | yes | yes | |
//! | `.field(live!(config.FIELD, parser))`, or `server.FIELD` | yes | yes | yes |
//! | `.at_start(…)` | yes | | |
//! | `.get(…)` | | yes | |
//! | `.set(…)` | unless there is `.at_start` | | yes |

use quipu_site::Role;
use quipu_store::Policy;

use super::directives::canonical;
use super::setters;
use super::setting::Arity::{BareSwitch, List, Repeated, SpacedList, Words};
use super::setting::Privacy::{Credential, Redacted};
use super::setting::{Field, Section, Setting, fixed, live, setting, switch};
use super::values::{self, Show, any_text, natural, optional_path, parse, path, positive, yes_no};
use crate::cluster::Ranges;
use crate::config::network::{SharedLog, TlsRule, UnixSocket};
use crate::config::{Config, Fsync};
use crate::logging::Level;
use crate::server::Server;
use crate::slots::format_ranges;

/// All settings, under their headings.
#[rustfmt::skip]
pub const SECTIONS: &[Section] = &[
    Section { heading: "Network", settings: NETWORK },
    Section { heading: "Storage", settings: STORAGE },
    Section { heading: "Replication", settings: REPLICATION },
    Section { heading: "Automatic failover", settings: FAILOVER },
    Section { heading: "Shared log", settings: SHARED_LOG },
    Section { heading: "Sharding", settings: SHARDING },
    Section { heading: "Memory", settings: MEMORY },
    Section { heading: "Clients", settings: CLIENTS },
    Section { heading: "Commands", settings: COMMANDS },
    Section { heading: "HTTP API", settings: HTTP },
    Section { heading: "Security", settings: SECURITY },
    Section { heading: "TLS", settings: TLS },
    Section { heading: "Logging and monitoring", settings: MONITORING },
    Section { heading: "Running as a service", settings: SERVICE },
];

/// Returns the setting with this name, alias or synonym of Redis.
pub fn find(name: &str) -> Option<&'static Setting> {
    let name = canonical(name);
    all().find(|setting| setting.name == name)
}

/// Returns true for the name of a setting whose value can be any text, and is never shown.
pub fn is_credential(name: &str) -> bool {
    find(name).is_some_and(|setting| setting.privacy == Credential)
}

pub(super) fn all() -> impl Iterator<Item = &'static Setting> {
    SECTIONS.iter().flat_map(|section| section.settings)
}

const fn config(server: &Server) -> &Config {
    &server.global.config
}

const fn shared_log(server: &Server) -> Option<&SharedLog> {
    server.global.config.shared_log.as_ref()
}

#[rustfmt::skip]
const NETWORK: &[Setting] = &[
    setting("port", "PORT")
        .help("Port for clients and other sites")
        .details("With --tls-port or --unixsocket, 0 disables this port. Without either, 0 opens a free port that the \
                  operating system chooses.")
        .default("6379")
        .at_start(|config, text| parse(text).map(|port| config.port = port))
        .get(|server| if config(server).has_only_tls() { 0 } else { server.startup.port }.show()),

    setting("bind", "ADDRESS").arity(SpacedList)
        .help("Address to listen on; repeatable")
        .details("An address that other machines can reach needs a password.")
        .default("127.0.0.1")
        .see("[Security](../server/deploy.md#security)")
        .at_start(|config, text| values::interfaces(text).map(|addresses| config.bind.extend(addresses)))
        .get(|server| config(server).bind.show()),

    setting("unixsocket", "FILE").in_dir()
        .help("Unix socket for clients; with --port 0, the server does not listen on TCP")
        .details("Several --cores cannot share it.")
        .at_start(|config, text| path(text).map(|path| config.unix_socket = Some(UnixSocket { path, mode: None })))
        .get(|server| config(server).unix_socket.as_ref().map(|socket| &socket.path).show()),

    setting("unixsocketperm", "MODE")
        .help("Permissions of the Unix socket in octal, such as 770")
        .default("by the umask")
        .at_start(setters::socket_permissions)
        .get(|server| format!("{:o}", config(server).unix_socket.as_ref().and_then(|socket| socket.mode).unwrap_or(0))),

    setting("announce", "HOST:PORT").privacy(Redacted)
        .help("Address at which other sites reach this one")
        .default("the first --bind with the port")
        .field(fixed!(config.announce, values::host_and_port)),
];

#[rustfmt::skip]
const STORAGE: &[Setting] = &[
    setting("data", "DIR")
        .help("Data directory, for the write-ahead log and snapshots")
        .details("Redis's --dir sets it too.")
        .default("./quipu-data")
        .field(fixed!(config.data, path)),

    setting("fsync", "WHEN").alias("appendfsync")
        .help("When writes become durable: always (on disk before the reply), everysec, no (left to the operating \
               system), log (in the shared log before the reply)")
        .default("always")
        .see("[Durability](../server/data-loss.md#durability)")
        .field(fixed!(config.fsync, parse::<Fsync>)),

    setting("disk-reserve", "SIZE")
        .help("Disk space that only deletions, elections, replication and snapshots may use; 0 keeps none")
        .default("auto, room for a snapshot and up to 64mb")
        .see("[A full disk](operations.md#a-full-or-failing-disk)")
        .field(live!(config.disk_reserve, values::bytes_or_auto))
        .get(|server| values::show_or_auto(server.global.config.disk_reserve)),

    setting("wal-retention", "SIZE")
        .help("Maximum size of the write-ahead log that is kept for unreachable sites, which then need a snapshot")
        .details("It applies to each range, and on the majority side of a partition. Segments of at least 1 MB are dropped as a whole.")
        .default("auto, by the size of the data and the free disk space")
        .see("[Unreachable sites](operations.md#unreachable-sites)")
        .field(live!(config.wal_retention, values::bytes_or_auto))
        .get(|server| values::show_or_auto(server.global.config.wal_retention)),
];

#[rustfmt::skip]
const REPLICATION: &[Setting] = &[
    setting("site", "NAME")
        .help("Name of this site (a replica that accepts writes), unique in its cluster")
        .default("a random one, kept in the data directory")
        .field(fixed!(config.site, values::site_name)),

    setting("peer", "HOST:PORT").arity(List).privacy(Redacted)
        .help("Address of any site in the cluster to join, or its `redis://` or `rediss://` URL; repeatable")
        .details("New sites that all have the same list of all their addresses form one cluster.")
        .see("[Add a site](../server/procedures.md#add-a-site)")
        .at_start(|config, text| values::peer(text).map(|url| config.peers.push(url.location.to_string())))
        .get(|server| config(server).peers.show()),

    setting("merge", "PREFIX").arity(SpacedList)
        .help("Key prefixes that accept writes at every site, also in a partition, such as `likes: cart:`")
        .details("Concurrent writes to these keys merge, and reads can be stale. Their locks, pops and scripts still \
                  run at the home. It is short for `consistency PREFIX=decisions`.")
        .see("[Merging keys](../server/consistency.md)")
        .at_start(|config, text| values::merged_prefix(text).map(|prefix| config.merged.push(prefix)))
        .get(|server| config(server).merged.show()),

    setting("consistency", "MODE").arity(List)
        .help("Commands that run at the home (the leader): strong (all, as on one Redis), decisions (locks, pops, \
               scripts) or local (none)")
        .details("PREFIX=MODE makes an exception for a key prefix, as in `decisions,ids:=strong`. A start sets the new \
                  and changed entries for the whole cluster. `quipu home` shows and changes the modes while it runs.")
        .default("strong, in a new cluster")
        .see("[Consistency modes](../server/consistency.md#consistency-modes)")
        .at_start(|config, text| values::prefix_mode(text).map(|mode| config.modes.push(mode)))
        .get(|server| config(server).modes.show()),
];

#[rustfmt::skip]
const FAILOVER: &[Setting] = &[
    switch("failover")
        .help("Elect the home (the leader), and replace it if it fails")
        .details("It applies at the site that bootstraps a cluster, and takes effect once there are three sites, or two \
                  and a witness. For a cluster that exists, run `quipu home --auto`.")
        .default("yes")
        .see("[Failover](../server/locks.md#failover)")
        .field(fixed!(config.failover.elects, yes_no)),

    setting("failover-after", "MS")
        .help("Silence of the leader after which the voters elect another one, in milliseconds")
        .details("Use the same value at all sites, and at least five round trips.")
        .default("1000")
        .field(fixed!(config.failover.after, values::election_timeout)),

    switch("witness")
        .help("Run as a witness: a third voter for two sites, which stores no keys and serves no clients")
        .default("no")
        .see("[Two sites and a witness](homes.md#two-sites-and-a-witness)")
        .at_start(|config, text| yes_no(text).map(|is_on| config.failover.role = is_on.then_some(Role::Witness)))
        .get(|server| config(server).is_witness().show()),

    setting("vote", "yes|no")
        .help("With no, this site never votes or leads")
        .default("yes, except with --fsync log or --read-only")
        .at_start(setters::vote)
        .get(|server| (config(server).role() != Role::NonVoter).show()),

    setting("sentinel-master-name", "NAME")
        .help("Name under which clients of Redis Sentinel ask for this cluster")
        .default("mymaster")
        .see("[Sentinel clients](../server/locks.md#sentinel-clients)")
        .field(live!(server.tunables.master_name, values::word)),

    switch("sentinel-replica-role")
        .help("Report the role `slave` while Sentinel clients are sent to another site")
        .default("no")
        .field(live!(server.tunables.has_replica_role, yes_no)),

    switch("sentinel-no-master-error")
        .help("Reply with an error instead of null while the site names no master, so that Redisson asks the next site")
        .default("no")
        .field(live!(server.tunables.has_no_master_error, yes_no)),

    switch("sentinel-minority-master")
        .help("Name this site as the master while it has no majority, so that Sentinel clients can use its merging keys")
        .default("no")
        .see("[Sentinel](homes.md#sentinel)")
        .field(live!(server.tunables.is_minority_master, yes_no)),
];

#[rustfmt::skip]
const SHARED_LOG: &[Setting] = &[
    setting("log", "nats://HOST:PORT").alias("shared-log").privacy(Redacted)
        .help("Replicate through a shared log in NATS JetStream instead of --peer; for many sites, or sites that cannot \
               reach each other")
        .details("`USER:PASSWORD@` or `TOKEN@` can precede the host. With `tls://`, the server trusts \
                  --tls-ca-cert-file, and presents its certificate if NATS requests one.")
        .see("[Shared log](../server/scaling.md#shared-log)")
        .at_start(|config, text| values::nats_urls(text).map(|urls| setters::shared_log(config).address = urls)),

    setting("log-credentials", "FILE").alias("shared-log-credentials")
        .help("NATS credentials for the shared log: a .creds file, or a file with an nkey seed")
        .at_start(|config, text| path(text).map(|file| setters::shared_log(config).credentials = Some(file)))
        .get(|server| shared_log(server).map(|log| &log.credentials).show()),

    setting("shared-log-domain", "NAME")
        .help("JetStream domain of the shared log, if it is not that of the NATS server, such as the hub's behind a leaf \
               node")
        .at_start(|config, text| any_text(text).map(|name| setters::shared_log(config).domain = Some(name)))
        .get(|server| shared_log(server).map(|log| &log.domain).show()),

    setting("shared-log-max-bytes", "SIZE")
        .help("Size limit of each stream of the shared log in NATS, such as 10gb; also applies to existing streams")
        .default("a share of the storage of NATS")
        .at_start(|config, text| values::stream_size(text).map(|size| setters::shared_log(config).max_bytes = Some(size)))
        .get(|server| shared_log(server).map(|log| &log.max_bytes).show()),

    switch("read-only").arity(BareSwitch)
        .help("Run as a read-only replica that follows the shared log; it does not join the cluster, and any number can \
               run")
        .default("no")
        .see("[Read replicas](../server/scaling.md#read-replicas)")
        .at_start(setters::read_only)
        .get(|server| config(server).is_read_replica().show()),
];

#[rustfmt::skip]
const SHARDING: &[Setting] = &[
    setting("cores", "N")
        .help("Number of server processes on this machine, each with its own port and share of the keys; clients must \
               support Redis Cluster")
        .default("1")
        .see("[Sharding](sharding.md#sharding)")
        .field(fixed!(config.service.cores, values::range_count)),

    setting("ranges", "N")
        .help("Number of ranges (shards of hash slots), the same on all machines; `quipu split` raises it")
        .default("--cores")
        .field(fixed!(config.service.ranges, values::range_count)),

    setting("hold", "NUMBERS")
        .help("Ranges that this machine holds at first, such as 0-3 or 0,2,5; the cluster remembers later moves")
        .default("all")
        .at_start(|config, text| values::range_numbers(text).map(|ranges| config.service.hold = Some(ranges)))
        .get(|server| format_ranges(server.ranges.iter().flat_map(Ranges::wanted)))
        .set(setters::hold),

    setting("region", "NAME")
        .help("Region of this machine; cluster clients stay in a region whose machines hold all ranges")
        .see("[Regions](sharding.md#regions)")
        .field(fixed!(config.service.region, values::word)),
];

#[rustfmt::skip]
const MEMORY: &[Setting] = &[
    setting("maxmemory", "SIZE")
        .help("Maximum memory, such as 500mb or 2gb; see --maxmemory-policy")
        .default("no limit")
        .see("[Memory](operations.md#memory)")
        .field(fixed!(config.max_memory, values::memory_limit))
        .set(setters::max_memory),

    setting("maxmemory-policy", "POLICY")
        .help("Eviction policy at the memory limit: noeviction (refuse writes), allkeys-lru, allkeys-lfu, \
               allkeys-random, volatile-lru, volatile-lfu, volatile-random, volatile-ttl")
        .default("noeviction")
        .at_start(|config, text| parse::<Policy>(text).map(|policy| config.policy = policy))
        .get(|server| setters::site(server).eviction_settings().policy.show())
        .set(setters::eviction_policy),

    setting("maxmemory-samples", "N")
        .help("Number of keys sampled for each eviction")
        .default("5")
        .at_start(|config, text| parse::<usize>(text).map(|samples| config.samples = samples))
        .get(|server| setters::site(server).eviction_settings().samples.show())
        .set(setters::eviction_samples),

    setting("lfu-log-factor", "N")
        .help("Damping of the access counters of LFU eviction: the higher it is, the more slowly they grow")
        .default("10")
        .get(|server| setters::site(server).lfu_settings().log_factor.show())
        .set(|server, text| natural(text).map(|factor| setters::change_lfu(server, |lfu| lfu.log_factor = factor))),

    setting("lfu-decay-time", "MINUTES")
        .help("Minutes after which the access counter of an unused key falls by one")
        .default("1")
        .get(|server| setters::site(server).lfu_settings().decay_minutes.show())
        .set(|server, text| natural(text).map(|time| setters::change_lfu(server, |lfu| lfu.decay_minutes = time))),
];

#[rustfmt::skip]
const CLIENTS: &[Setting] = &[
    setting("maxclients", "N")
        .help("Maximum number of clients")
        .default("10000")
        .field(fixed!(config.max_clients, parse::<usize>))
        .set(setters::max_clients),

    setting("maxclients-per-address", "N")
        .help("Maximum number of clients from one IP address")
        .default("no limit")
        .field(fixed!(config.max_clients_per_address, parse::<usize>))
        .set(|server, text| natural(text).map(|limit| server.global.config.max_clients_per_address = limit)),

    setting("maxcommands-per-second", "N")
        .help("Maximum number of commands per second for each client")
        .default("no limit")
        .field(fixed!(config.max_commands, parse::<u64>))
        .set(|server, text| natural(text).map(|limit| server.global.config.max_commands = limit)),

    setting("timeout", "SECONDS")
        .help("Disconnect clients that are idle for this many seconds")
        .default("0, never")
        .field(live!(server.tunables.idle_timeout, natural)),

    setting("tcp-keepalive", "SECONDS")
        .help("Idle time after which TCP checks that a client is alive, in seconds; 0 disables it")
        .default("300")
        .field(live!(server.tunables.tcp_keepalive, values::keepalive)),

    setting("proto-max-bulk-len", "SIZE")
        .help("Maximum size of one argument of a command, from 1mb to 512mb")
        .default("512mb")
        .get(|server| server.tunables.max_bulk.show())
        .set(setters::max_bulk),

    setting("client-output-buffer-limit", "LIMIT").arity(Words)
        .help("Limits on the replies that wait for a client, as CLASS HARD SOFT SECONDS; repeatable")
        .details("Unlike in Redis, a hard limit of 0 selects a built-in limit.")
        .default("normal 0 0 0 pubsub 32mb 8mb 60")
        .see("[Limits](limits.md#clients)")
        .get(|server| server.global.clients.budget().limits())
        .set(|server, text| Ok(server.global.clients.budget().set_limits(text)?)),

    setting("maxmemory-clients", "SIZE")
        .help("Maximum size of all clients' buffers, or a percentage of --maxmemory")
        .details("Unlike in Redis, 0 selects a built-in limit.")
        .default("0")
        .see("[Limits](limits.md#clients)")
        .get(|server| server.global.clients.budget().max_total())
        .set(|server, text| Ok(server.global.clients.budget().set_max_total(text)?)),

    setting("tracking-table-max-keys", "N")
        .help("Maximum number of keys that are tracked for client-side caching")
        .default("1000000")
        .see("[Client-side caching](commands.md#client-side-caching)")
        .get(|server| server.global.tracking.max_keys().show())
        .set(|server, text| natural(text).map(|keys| server.global.tracking.set_max_keys(keys))),
];

#[rustfmt::skip]
const COMMANDS: &[Setting] = &[
    setting("remember-ids", "SECONDS")
        .help("How long the idempotency IDs of QUIPU.ONCE and QUIPU.INCRBY are remembered, in seconds")
        .default("86400, a day")
        .see("[Idempotent increments](../server/counting.md#idempotent-increments)")
        .field(fixed!(config.remember_ids, parse::<u32>))
        .set(setters::id_retention),

    setting("busy-reply-threshold", "MS")
        .help("Run time of a script after which other commands get the error BUSY, in milliseconds; with 0, they wait")
        .default("5000")
        .field(live!(server.tunables.script_timeout, natural)),

    setting("stream-node-max-entries", "N")
        .help("Number of stream entries that approximate trimming removes at a time")
        .default("100")
        .get(|server| setters::site(server).stream_node_entries().show())
        .set(setters::stream_node_entries),

    setting("notify-keyspace-events", "FLAGS")
        .help("Classes of keyspace notifications, as in Redis, such as Ex")
        .see("[Keyspace notifications](commands.md#keyspace-notifications)")
        .get(|server| server.global.broker.events().flags())
        .set(setters::keyspace_events),

    switch("notify-remote-writes")
        .help("Raise keyspace notifications for the writes of other sites too")
        .default("no")
        .get(|server| server.global.broker.events().has_remote_writes().show())
        .set(setters::remote_write_events),
];

#[rustfmt::skip]
const HTTP: &[Setting] = &[
    setting("http", "[ADDRESS:]PORT")
        .help("Port, or address and port, of the HTTP API")
        .see("[HTTP API](http.md)")
        .field(fixed!(config.http.address, values::listen_address)),

    setting("http-origin", "ORIGIN").arity(List)
        .help("Origin whose web pages may call the HTTP API (CORS), such as `https://shop.example`; repeatable")
        .at_start(|config, text| values::origin(text).map(|origin| config.http.origins.push(origin)))
        .get(|server| config(server).http.origins.show()),

    setting("token-secret", "SECRET").arity(Repeated).privacy(Credential)
        .help("Secret of at least 32 bytes that signs the tokens of web pages; repeatable, to replace a secret")
        .see("[Tokens](http.md#tokens)")
        .at_start(|config, text| values::token_secret(text).map(|secret| config.http.token_secrets.push(secret))),

    setting("http-timeout", "SECONDS")
        .help("Time limit for the headers of a request, an idle connection or a pause, in seconds")
        .default("60")
        .see("[Limits](limits.md#http)")
        .field(live!(server.tunables.http_timeout, positive)),

    setting("http-max-key-size", "SIZE")
        .help("Maximum size of a state, and of any other key that a token writes; 0 disables the limit")
        .default("1mb")
        .field(live!(server.tunables.http_max_key_size, values::bytes)),

    setting("http-client-rate", "N")
        .help("Maximum number of requests per second for the user of a token; 0 disables the limit")
        .default("100")
        .field(live!(server.tunables.http_client_rate, natural)),

    setting("http-key-rate", "N")
        .help("Maximum number of writes per second of all tokens to one key; 0 disables the limit")
        .default("1000")
        .field(live!(server.tunables.http_key_rate, natural)),

    setting("http-client-streams", "N")
        .help("Maximum number of event streams for the user of a token; 0 disables the limit")
        .default("32")
        .field(live!(server.tunables.http_client_streams, natural)),
];

#[rustfmt::skip]
const SECURITY: &[Setting] = &[
    setting("requirepass", "PASSWORD").privacy(Credential)
        .help("Password that clients must send with AUTH")
        .see("[Security](../server/deploy.md#security)")
        .field(fixed!(config.password, any_text))
        .set(setters::password),

    setting("aclfile", "FILE").in_dir()
        .help("ACL file, as in Redis: one `user NAME RULE ...` per line")
        .see("[Users in files](operations.md#users-in-files)")
        .field(fixed!(config.acl_file, path)),

    setting("acllog-max-len", "N")
        .help("Maximum number of entries in ACL LOG")
        .default("128")
        .field(live!(server.acl.log.max_len, natural)),

    setting("secret", "SECRET").privacy(Credential)
        .help("Shared secret with which the sites of a cluster authenticate each other")
        .at_start(|config, text| any_text(text).map(|secret| config.secret = Some(secret))),

    setting("secret-file", "FILE").in_dir()
        .help("File with the cluster's secrets, one per line: the site sends proof of the first, and accepts all")
        .details("The server reloads it within a second, so a secret can be replaced without a restart.")
        .see("[Rotate the secret](../server/procedures.md#rotate-the-secret)")
        .field(fixed!(config.secret_file, path)),

    setting("masteruser", "NAME").arity(Words).privacy(Credential)
        .help("User as which REPLICAOF logs in to Redis")
        .see("[Live migration](../server/migration.md#live-migration)")
        .field(live!(server.tunables.source_user, any_text)),

    setting("masterauth", "PASSWORD").arity(Words).privacy(Credential)
        .help("Password with which REPLICAOF logs in to Redis")
        .field(live!(server.tunables.source_password, any_text)),
];

/// `CONFIG SET` reads the files after it has changed all its settings, so that a certificate and its key change together.
#[rustfmt::skip]
const TLS: &[Setting] = &[
    setting("tls-port", "PORT")
        .help("Port that accepts only TLS; with --port 0, the only port. Without this setting, --port also accepts TLS")
        .see("[TLS](../server/deploy.md#tls)")
        .at_start(|config, text| parse::<u16>(text).map(|port| config.tls.port = (port != 0).then_some(port)))
        .get(|server| config(server).tls.port.unwrap_or(0).show()),

    setting("tls-cert-file", "FILE").in_dir()
        .help("Server certificate, in PEM format")
        .field(live!(config.tls.cert_file, optional_path)),

    setting("tls-key-file", "FILE").in_dir()
        .help("Private key of the server certificate")
        .field(live!(config.tls.key_file, optional_path)),

    setting("tls-ca-cert-file", "FILE").in_dir()
        .help("CA certificates for verifying clients, other sites, NATS and Redis")
        .field(live!(config.tls.ca_cert_file, optional_path)),

    setting("tls-ca-cert-dir", "DIR").in_dir()
        .help("Directory with further CA certificates")
        .field(live!(config.tls.ca_cert_dir, optional_path)),

    setting("tls-client-cert-file", "FILE").in_dir()
        .help("Certificate for connections to other sites, NATS and Redis")
        .default("--tls-cert-file")
        .field(live!(config.tls.client_cert_file, optional_path)),

    setting("tls-client-key-file", "FILE").in_dir()
        .help("Private key of that certificate")
        .field(live!(config.tls.client_key_file, optional_path)),

    setting("tls-protocols", "VERSIONS")
        .help("Allowed versions of TLS")
        .default("\"TLSv1.2 TLSv1.3\"")
        .field(live!(config.tls.protocols, any_text)),

    setting("tls-replication", "yes|no")
        .help("Whether REPLICAOF connects to Redis with TLS")
        .default("no")
        .field(live!(config.tls.replication, yes_no)),

    setting("tls-auth-clients", "WHEN")
        .help("Whether clients need a certificate: yes, no, optional")
        .default("yes with --tls-ca-cert-file")
        .field(live!(config.tls.auth_clients, |text| parse::<TlsRule>(text).map(Some)))
        .get(|server| config(server).tls.auth_clients().show()),

    setting("tls-cluster", "WHEN")
        .help("Whether links between sites use TLS: yes, no, optional (if the other site supports it)")
        .default("no")
        .see("[TLS between sites](operations.md#tls-between-sites)")
        .field(live!(config.tls.cluster, parse::<TlsRule>)),

    setting("tls-metrics", "yes|no")
        .help("Whether the port of --metrics requires TLS and a client certificate, also for its probes")
        .default("no")
        .see("[Metrics](../server/monitoring.md#metrics)")
        .field(fixed!(config.tls.metrics, yes_no)),
];

#[rustfmt::skip]
const MONITORING: &[Setting] = &[
    setting("loglevel", "LEVEL")
        .help("Minimum level of log messages: debug, verbose, notice, warning")
        .default("notice")
        .see("[Logging](../server/monitoring.md#logging)")
        .at_start(|config, text| parse::<Level>(text).map(|level| config.level = level))
        .get(|server| server.global.logger.level().show())
        .set(setters::log_level),

    setting("logfile", "FILE").in_dir()
        .help("File for log messages")
        .default("stderr")
        .field(fixed!(config.service.log_file, path)),

    setting("log-format", "FORMAT")
        .help("Format of log messages: text or json, both with timestamp and level")
        .default("text, and only the message on a terminal")
        .field(fixed!(config.service.log_format, values::log_format)),

    setting("metrics", "[ADDRESS:]PORT")
        .help("Port, or address and port, that serves only /metrics for Prometheus, /health and /ready")
        .see("[Metrics](../server/monitoring.md#metrics)")
        .field(fixed!(config.http.metrics, values::listen_address)),

    setting("metrics-login", "yes|no")
        .help("Whether /metrics needs the password of a user; /health and /ready never do")
        .default("no")
        .see("[Metrics](../server/monitoring.md#metrics)")
        .field(fixed!(config.http.metrics_login, yes_no)),

    setting("slowlog-log-slower-than", "MICROSECONDS")
        .help("Run time from which SLOWLOG records a command; -1 disables it")
        .default("10000")
        .field(live!(server.slow_log.settings.slower_than, |text| values::at_least(text, -1))),

    setting("slowlog-max-len", "N")
        .help("Maximum number of entries in SLOWLOG")
        .default("128")
        .field(live!(server.slow_log.settings.max_len, natural)),

    setting("latency-monitor-threshold", "MS")
        .help("Duration from which LATENCY records an event, in milliseconds")
        .default("0, never")
        .get(|server| server.global.latency.threshold().show())
        .set(|server, text| natural(text).map(|millis| server.global.latency.set_threshold(millis))),

    switch("latency-tracking")
        .help("Keep a histogram of each command's run time")
        .default("yes")
        .field(live!(server.command_stats.durations.are_kept, yes_no)),

    setting("latency-tracking-info-percentiles", "PERCENT").arity(Words)
        .help("Percentiles of those histograms that INFO shows")
        .default("50 99 99.9")
        .field(live!(server.command_stats.durations.shown, values::percentiles)),
];

#[rustfmt::skip]
const SERVICE: &[Setting] = &[
    setting("pidfile", "FILE").in_dir()
        .help("File that holds the process id while the server runs")
        .field(fixed!(config.service.pid_file, path)),

    setting("supervised", "MANAGER")
        .help("Tell systemd when the server is ready, for units with Type=notify: systemd, auto, no")
        .default("no")
        .see("[systemd](../server/deploy.md#systemd)")
        .at_start(|config, text| values::supervised(text).map(|is_on| config.service.notifies_systemd = is_on))
        .get(|server| if config(server).service.notifies_systemd { "systemd" } else { "no" }.to_owned()),
];
