//! The configuration of a server: the typed fields that the other layers read, and their defaults. The names, the help
//! and the parsers of settings are in `settings/`.
//!
//! `network.rs` configures TLS, HTTP and the shared log, and `holding.rs` each process's ranges. `failover.rs`
//! configures elections, and `service.rs` the processes. `url.rs` reads the addresses of other servers.
//! `files.rs` replaces the files in which a server saves its configuration. `secrets.rs` reads the cluster's secrets.

pub(crate) mod failover;
pub(crate) mod files;
pub(crate) mod holding;
pub(crate) mod network;
pub(crate) mod secrets;
pub(crate) mod service;
pub(crate) mod url;

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::str::FromStr;

use quipu_site::Role;
use quipu_store::{Mode, Policy};

use crate::error::StartError;
use crate::logging::Level;
use crate::slots::Range;
use failover::Failover;
use holding::Holding;
use network::{Http, SharedLog, Tls, UnixSocket};
use service::ServiceConfig;

/// The default port, which is that of Redis.
pub const DEFAULT_PORT: u16 = 6379;

/// Settings of a server.
#[derive(Clone, Debug)]
pub struct Config {
    /// The site's unique name. `None` takes the name in the data directory, or a new one.
    pub site: Option<String>,
    /// Addresses to listen on.
    pub bind: Vec<IpAddr>,
    /// The port. 0 takes any free one, except that it disables this port if there is a Unix socket or a TLS port.
    pub port: u16,
    /// A Unix socket for clients.
    pub unix_socket: Option<UnixSocket>,
    /// The data directory.
    pub data: PathBuf,
    /// Sites to join, as `host:port`.
    pub peers: Vec<String>,
    /// The entries of `consistency`: key prefixes with their modes.
    pub modes: Vec<(Vec<u8>, Mode)>,
    /// The entries of `merge`: key prefixes with the mode `decisions`.
    pub merged: Vec<String>,
    /// The site's part in electing the home.
    pub failover: Failover,
    /// The shared log, through which the sites exchange their changes in place of links.
    pub shared_log: Option<SharedLog>,
    /// The ranges of keys that this server holds. `None` stands for all keys.
    pub ranges: Option<Holding>,
    /// The address at which other sites reach this one. `None` takes the first address to listen on.
    pub announce: Option<String>,
    /// The policy for syncing writes to the disk.
    pub fsync: Fsync,
    /// The disk space that commands which add data must leave free, in bytes. `None` follows the data and the disk.
    pub disk_reserve: Option<u64>,
    /// The limit of the WAL that each range retains for other sites, in bytes. `None` follows the data and the disk.
    pub wal_retention: Option<u64>,
    /// Password of clients.
    pub password: Option<String>,
    /// Secret of the cluster, which all its sites share.
    pub secret: Option<String>,
    /// A file with secrets of the cluster, which can change while the server runs.
    pub secret_file: Option<PathBuf>,
    /// The latest valid content of that file.
    pub file_secrets: Vec<String>,
    /// Maximum number of clients at a time.
    pub max_clients: usize,
    /// Maximum number of clients from one address at a time. 0 means no limit.
    pub max_clients_per_address: usize,
    /// Maximum number of commands of one client in a second. 0 means no limit.
    pub max_commands: u64,
    /// Maximum memory in bytes. Above it, keys are evicted or writes refused. 0 means no limit.
    pub max_memory: u64,
    /// The eviction policy.
    pub policy: Policy,
    /// Number of keys that are sampled for each one that is evicted.
    pub samples: usize,
    /// The time for which the id of an idempotent increment is remembered, in seconds. A repeat within it has no
    /// effect.
    pub remember_ids: u64,
    /// A function that returns the allocated memory in bytes. `None` uses the resident memory of the process, which can
    /// stay high after keys are removed.
    pub allocated: Option<fn() -> u64>,
    /// A function that the event loop and the disk's threads call regularly, so that the allocator can release the
    /// memory that it keeps for each of them.
    pub purge_thread: fn(),
    /// Encrypted connections.
    pub tls: Tls,
    /// The file of users.
    pub acl_file: Option<PathBuf>,
    /// The `user` lines of the configuration, which are an alternative to a file of users.
    pub users: String,
    /// The old and the new name of each `rename-command`. An empty new name disables the command.
    pub renamed_commands: Vec<(String, String)>,
    /// JSON over HTTP.
    pub http: Http,
    /// The minimum level of messages that are logged.
    pub level: Level,
    /// The file of settings, for `CONFIG REWRITE`.
    pub file: Option<SettingsFile>,
    /// The processes around the server.
    pub service: ServiceConfig,
    /// Further settings by name. The server applies them as `CONFIG SET` does, before it accepts clients.
    pub more: Vec<(String, String)>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            site: None,
            bind: vec![Ipv4Addr::LOCALHOST.into()],
            port: DEFAULT_PORT,
            unix_socket: None,
            data: "./quipu-data".into(),
            peers: Vec::new(),
            modes: Vec::new(),
            merged: Vec::new(),
            failover: Failover::default(),
            shared_log: None,
            ranges: None,
            announce: None,
            fsync: Fsync::Always,
            disk_reserve: None,
            wal_retention: None,
            password: None,
            secret: None,
            secret_file: None,
            file_secrets: Vec::new(),
            max_clients: 10_000,
            max_clients_per_address: 0,
            max_commands: 0,
            max_memory: 0,
            policy: Policy::default(),
            samples: 5,
            remember_ids: 24 * 3600,
            allocated: None,
            purge_thread: || {},
            tls: Tls::default(),
            acl_file: None,
            users: String::new(),
            renamed_commands: Vec::new(),
            http: Http::default(),
            level: Level::default(),
            file: None,
            service: ServiceConfig::default(),
            more: Vec::new(),
        }
    }
}

/// A file of settings.
#[derive(Clone, Debug)]
pub struct SettingsFile {
    /// The path.
    pub path: PathBuf,
    /// False if some `user` lines come from an included file or from flags.
    pub has_all_users: bool,
    /// False if it includes or is a pipe, whose second reading would block.
    pub(crate) is_regular: bool,
    /// Its values at the start. Settings that a flag or a variable overrides have no entry.
    pub(crate) values: FileValues,
    /// The flags of the start, which a further reading needs.
    pub(crate) flags: Vec<(String, String)>,
}

/// The values that a file gives to each setting, by name. A setting without a line has an empty list.
pub(crate) type FileValues = BTreeMap<&'static str, Vec<String>>;

/// The history of a setting that `CONFIG SET` has changed.
pub(crate) struct ChangedSetting {
    /// The value before the first change, as a file would have it.
    pub(crate) original: String,
    /// The argument of the latest change.
    pub(crate) given: String,
}

/// A policy for syncing writes to the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fsync {
    /// Replies wait until the disk has the changes. One sync serves the writes of many clients.
    Always,
    /// Replies wait until the operating system has the changes, which are on disk a second later. A power
    /// failure can lose changes of the last second that no other site had.
    Everysec,
    /// Replies wait until the operating system has the changes. It decides when they are on disk.
    No,
    /// Replies wait until the shared log has the changes. The data directory can be lost at any time.
    SharedLog,
}

/// A name that is not that of an [`Fsync`] policy.
#[derive(Debug, thiserror::Error)]
#[error("`{name}` is not one of: always, everysec, no, log")]
pub struct ParseFsyncError {
    name: String,
}

impl FromStr for Fsync {
    type Err = ParseFsyncError;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let found = [Self::Always, Self::Everysec, Self::No, Self::SharedLog]
            .into_iter()
            .find(|fsync| fsync.name() == name);
        found.ok_or_else(|| ParseFsyncError {
            name: name.to_owned(),
        })
    }
}

impl Fsync {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Always => "always",
            Self::Everysec => "everysec",
            Self::No => "no",
            Self::SharedLog => "log",
        }
    }
}

impl fmt::Display for Fsync {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Config {
    /// Returns true if all `bind` addresses are loopback addresses. The HTTP addresses are not considered.
    pub(crate) fn is_local(&self) -> bool {
        self.bind.iter().all(IpAddr::is_loopback)
    }

    /// Returns the secrets that this server accepts. It uses the first one when it must prove one before the other end.
    pub(crate) fn secrets(&self) -> impl Iterator<Item = &str> {
        self.secret
            .iter()
            .chain(&self.file_secrets)
            .map(String::as_str)
            .filter(|secret| !secret.is_empty())
    }

    pub(crate) fn has_secret(&self) -> bool {
        self.secrets().next().is_some()
    }

    /// Returns the [ids](secrets::id) of the secrets, separated by commas.
    pub(crate) fn secret_ids(&self) -> String {
        self.secrets()
            .map(secrets::id)
            .collect::<Vec<_>>()
            .join(",")
    }

    /// Reads the file of secrets, if there is one. Returns true if they have changed. After an error, they stay.
    pub(crate) fn read_secret_file(&mut self) -> Result<bool, StartError> {
        let Some(path) = &self.secret_file else {
            return Ok(false);
        };

        let secrets = secrets::read(path)
            .map_err(|error| StartError::Value("secret-file".to_owned(), error.into()))?;
        let has_changed = secrets != self.file_secrets;
        self.file_secrets = secrets;
        Ok(has_changed)
    }

    /// Returns the number of ranges, or 0 if the keys are not sharded.
    pub(crate) fn range_count(&self) -> u16 {
        self.ranges.as_ref().map_or(0, |holding| holding.count)
    }

    /// Returns a range by its number, if the keys are sharded.
    pub(crate) fn range(&self, number: u16) -> Option<Range> {
        self.ranges.as_ref().map(|holding| Range {
            number,
            count: holding.count,
        })
    }

    /// Refuses settings that contradict each other, or leave the server open to other machines.
    pub(crate) fn check(&self) -> Result<(), StartError> {
        // Users are replicated data, which a witness lacks.
        let has_users = (self.acl_file.is_some() || !self.users.is_empty()) && !self.is_witness();
        let has_login = !is_missing(self.password.as_deref()) || has_users;
        let is_protected = has_login && self.has_secret();
        if !self.is_local() && !is_protected {
            return Err(StartError::Open);
        }
        if !(self.http.is_local() || has_login) {
            return Err(StartError::OpenHttp);
        }

        if self.fsync == Fsync::SharedLog && self.shared_log.is_none() {
            let reason = "`log` needs the address of a log that all sites share (--log)";
            return Err(StartError::Setting("fsync".to_owned(), reason));
        }
        if self.acl_file.is_some() && !self.users.is_empty() {
            let reason =
                "users cannot be both here and in `aclfile`: move these lines to that file";
            return Err(StartError::Setting("user".to_owned(), reason));
        }
        if self.has_only_unix_socket() && !(self.peers.is_empty() && self.ranges.is_none()) {
            let reason =
                "0 with --unixsocket disables TCP, which --peer and --ranges need: choose a port";
            return Err(StartError::Setting("port".to_owned(), reason));
        }

        let contradicts_merge = |(prefix, mode): &(Vec<u8>, Mode)| {
            *mode != Mode::Decisions && self.merged.iter().any(|it| it.as_bytes() == prefix)
        };
        if self.modes.iter().any(contradicts_merge) {
            let reason = "`consistency` gives one of these prefixes another mode: remove it from one of the two settings";
            return Err(StartError::Setting("merge".to_owned(), reason));
        }

        self.check_role()
    }

    /// Returns the modes of key prefixes that the site sets in its cluster, unless its previous start had them.
    pub(crate) fn chosen_modes(&self) -> impl Iterator<Item = (&[u8], Mode)> {
        let merged = self.merged.iter();
        let modes = self.modes.iter().map(|(prefix, mode)| (&**prefix, *mode));
        modes.chain(merged.map(|prefix| (prefix.as_bytes(), Mode::Decisions)))
    }

    /// Fails if the server is configured to vote but could not remember its votes.
    fn check_role(&self) -> Result<(), StartError> {
        let name = match self.failover.role {
            Some(Role::Witness) => "witness",
            Some(Role::Voter) => "vote",
            Some(Role::NonVoter) | None => return Ok(()),
        };

        let reason = if self.is_read_replica() {
            "a read replica is no member of its cluster, so it cannot vote: omit this or --read-only"
        } else if self.fsync == Fsync::SharedLog {
            "a voter must keep its data directory, and --fsync log may lose it: omit one of them"
        } else {
            return Ok(());
        };
        Err(StartError::Setting(name.to_owned(), reason))
    }

    /// Returns the site's role in elections. By default, a site votes only if its data directory is durable, because it
    /// would otherwise forget its votes.
    pub(crate) fn role(&self) -> Role {
        let is_durable = self.fsync != Fsync::SharedLog && !self.is_read_replica();
        let default = if is_durable {
            Role::Voter
        } else {
            Role::NonVoter
        };
        self.failover.role.unwrap_or(default)
    }

    /// Returns true if the server only votes, and has no keys.
    pub fn is_witness(&self) -> bool {
        self.failover.role == Some(Role::Witness)
    }

    /// Returns true if other machines can reach this server, and it is configured without a secret, peers, a shared
    /// log or ranges.
    pub(crate) fn is_single_without_secret(&self) -> bool {
        let is_single = self.peers.is_empty() && self.shared_log.is_none() && self.ranges.is_none();
        is_single && !self.is_local() && !self.has_secret()
    }

    /// Returns true if the server has no TCP port for clients. As in Redis, the port is then 0.
    pub const fn has_only_unix_socket(&self) -> bool {
        self.unix_socket.is_some() && self.tls.port.is_none() && self.port == 0
    }

    /// Returns true if the server only reads the shared log, and is not a member of the cluster.
    pub(crate) fn is_read_replica(&self) -> bool {
        self.shared_log
            .as_ref()
            .is_some_and(|shared_log| shared_log.only_reads)
    }

    /// Returns true if the TLS port is the only one. As in Redis, the ordinary port is then 0.
    pub const fn has_only_tls(&self) -> bool {
        self.tls.port.is_some() && self.port == 0
    }

    /// Returns the directory of a range, or that of all keys.
    pub(crate) fn directory(&self, range: u16) -> PathBuf {
        match &self.ranges {
            Some(Holding { count, .. }) => self.data.join(holding::directory_name(range, *count)),
            None => self.data.clone(),
        }
    }

    /// Returns the address at which other sites reach this one.
    pub(crate) fn address(&self, port: u16) -> String {
        let host = self
            .bind
            .first()
            .map_or_else(|| "127.0.0.1".to_owned(), ToString::to_string);
        self.announce
            .clone()
            .unwrap_or_else(|| format!("{host}:{port}"))
    }
}

fn is_missing(text: Option<&str>) -> bool {
    text.is_none_or(str::is_empty)
}

/// Parses a size such as `100mb`. As in Redis, `k` is 1,000 and `kb` 1,024.
pub fn size(value: &str) -> Option<u64> {
    let digits = value.bytes().take_while(u8::is_ascii_digit).count();
    let (number, unit) = value.split_at(digits);

    let factor = match &*unit.to_ascii_lowercase() {
        "" | "b" => 1,
        "k" => 1000,
        "kb" => 1 << 10,
        "m" => 1_000_000,
        "mb" => 1 << 20,
        "g" => 1_000_000_000,
        "gb" => 1 << 30,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(factor)
}

/// Settings that nothing reads before the server has started.
pub(crate) struct Tunables {
    /// `timeout`, in seconds. 0 disables it.
    pub(crate) idle_timeout: u32,
    /// `tcp-keepalive`, in seconds. 0 disables it.
    pub(crate) tcp_keepalive: u16,
    /// `http-timeout`, in seconds.
    pub(crate) http_timeout: u32,
    /// `http-client-rate`: the requests per second of a client with an access token. 0 disables each of these limits.
    pub(crate) http_client_rate: u64,
    /// `http-client-streams`: the event streams of a client with a token.
    pub(crate) http_client_streams: u64,
    /// `http-key-rate`: the writes per second that all clients with tokens make to one key.
    pub(crate) http_key_rate: u64,
    /// `http-max-key-size`: the size of a state, and of any key that a token writes, in bytes.
    pub(crate) http_max_key_size: u64,
    /// `proto-max-bulk-len`, in bytes.
    pub(crate) max_bulk: usize,
    /// `busy-reply-threshold`: the time for which commands wait for a script, in milliseconds. With 0, they wait
    /// until it ends.
    pub(crate) script_timeout: u64,
    /// `sentinel-master-name`: the name under which clients of Redis Sentinel ask for this cluster.
    pub(crate) master_name: String,
    /// `sentinel-replica-role`: true if `ROLE` reports a replica at a site that names another one as the master.
    pub(crate) has_replica_role: bool,
    /// `sentinel-no-master-error`: true if a site that names no master replies with an error instead of null.
    pub(crate) has_no_master_error: bool,
    /// `sentinel-minority-master`: true if a site that has lost the home names itself as the master in any case.
    pub(crate) is_minority_master: bool,
    /// `masteruser`: the user as which `REPLICAOF` logs in.
    pub(crate) source_user: String,
    /// `masterauth`: the password of that user.
    pub(crate) source_password: String,
    /// The values of Redis's directives that are only stored.
    pub(crate) stored: BTreeMap<String, String>,
    /// The settings that clients have changed, by their names in the table.
    pub(crate) changed: BTreeMap<String, ChangedSetting>,
}

impl Default for Tunables {
    fn default() -> Self {
        Self {
            idle_timeout: 0,
            tcp_keepalive: 300,
            http_timeout: 60,
            http_client_rate: 100,
            http_client_streams: 32,
            http_key_rate: 1000,
            http_max_key_size: 1 << 20,
            max_bulk: 512 << 20,
            script_timeout: 5000,
            master_name: "mymaster".to_owned(),
            has_replica_role: false,
            has_no_master_error: false,
            is_minority_master: false,
            source_user: String::new(),
            source_password: String::new(),
            stored: BTreeMap::new(),
            changed: BTreeMap::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_the_units_of_redis() {
        assert_eq!(
            ["0", "1k", "2kb", "3MB"].map(size),
            [Some(0), Some(1000), Some(2048), Some(3 << 20)]
        );
        assert_eq!(
            ["", "mb", "1x", "-1", "99999999999999999999"].map(size),
            [None; 5]
        );
    }
}
