//! `quipu serve`: turns flags, environment variables and a `redis.conf` into a [`Config`], and runs the server.
//!
//! - `sources.rs` merges the sources of settings. `values.rs` parses single values.
//! - `redis_flags.rs` and `spelling.rs` accept the command line of `redis-server`.
//! - `failover.rs`, `http.rs`, `ranges.rs`, `service.rs`, `shared_log.rs`, `tls.rs` and `tunables.rs` each have a group
//!   of flags. `help.rs` has their headings.
//! - `processes.rs` supervises the worker processes of `--cores`.
//! - `messages.rs` writes the log. `introduction.rs` has its first message.

mod failover;
mod help;
mod http;
mod introduction;
mod messages;
mod processes;
mod ranges;
mod redis_flags;
mod service;
mod shared_log;
mod sources;
mod spelling;
mod tls;
mod tunables;
mod values;

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::rc::Rc;

use clap::Args;
use quipu_server::settings::{LoadError, directives, file};
use quipu_server::{
    Config, Fsync, LegacyCredentials, Level, Policy, PreviousSite, Ready, StartError, UnixSocket,
    serve,
};

use super::connection::{RedactingParser, reject_url};
use crate::exit::Exit;
use crate::server::memory::{allocated, spawn_purger};
use crate::terminal::print_line;
use failover::FailoverFlags;
use help::{EXAMPLES, LIMITS, LOGGING, NETWORK, REPLICATION, RESTORING, SECURITY, STORAGE};
use http::HttpFlags;
use introduction::Introduction;
use messages::{LogFormat, Messages};
use ranges::{RangeFlags, check_directory};
use redis_flags::RedisFlags;
use service::{Permissions, ServiceFlags};
use shared_log::LogFlags;
use sources::CombinedSettings;
pub(crate) use spelling::respell;
use tls::TlsFlags;
use tunables::TunableFlags;
use values::{
    Address, Interfaces, InvalidValue, Memory, OrEmpty, Peer, PrefixMode, SiteName, first,
    first_list, resolve, value, values,
};

/// Run a Redis-compatible server with active-active replication.
///
/// Any Redis client can connect. Each server is a site: a replica that accepts writes. Sites replicate asynchronously, and
/// merge concurrent changes with CRDTs.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES, args_override_self = true)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct ServeCommand {
    /// The same as --config, as with redis-server
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// Configuration file: a redis.conf, or one flag's name and its value per line, such as `port 7002`
    ///
    /// Values may be quoted. Comments begin with `#`. `include FILE` reads another file.
    #[arg(long, value_name = "FILE", env = "QUIPU_CONFIG")]
    config: Option<OrEmpty<PathBuf>>,
    #[command(flatten)]
    settings: Settings,
    /// Leave the directory's cluster and start a new one; opens a backup without affecting the running sites
    #[arg(long, help_heading = RESTORING)]
    alone: bool,
    /// Rename the directory's site to --site; the old name leaves the cluster
    #[arg(long, conflicts_with = "alone", help_heading = RESTORING)]
    rename: bool,
    /// Run a copy of a directory as a new site, next to the original site
    #[arg(long, conflicts_with_all = ["alone", "rename"], help_heading = RESTORING)]
    beside: bool,
    /// Declare that the directory was moved and the original will never run again; the site keeps its share of each
    /// stock (a bounded, escrow counter)
    #[arg(long, conflicts_with = "beside", help_heading = RESTORING)]
    moved: bool,
    #[command(flatten)]
    redis: RedisFlags,
}

impl From<LoadError> for Exit {
    fn from(error: LoadError) -> Self {
        Self::usage(error)
    }
}

const PORT: u16 = 6379;

const STOPPED: &str = "stopped; all changes are on disk";

/// The settings. Flags, the environment and the file can each set some of them.
#[derive(Args, Clone, Debug)]
struct Settings {
    /// Port for clients and other sites [default: 6379, or the next free one]
    #[arg(long, value_name = "PORT", env = "QUIPU_PORT", value_parser = values::port, help_heading = NETWORK)]
    port: Option<OrEmpty<u16>>,
    /// Address to listen on; repeatable [default: 127.0.0.1]
    #[arg(long, value_name = "ADDRESS", env = "QUIPU_BIND", num_args = 1.., value_delimiter = ',', help_heading = NETWORK)]
    bind: Vec<OrEmpty<Interfaces>>,
    /// Unix socket for clients; with --port 0, the server does not listen on TCP [default: none]
    #[arg(long, value_name = "FILE", env = "QUIPU_UNIXSOCKET", help_heading = NETWORK)]
    unixsocket: Option<OrEmpty<PathBuf>>,
    /// Permissions of the Unix socket in octal, such as 770 [default: by the umask]
    #[arg(long, value_name = "MODE", env = "QUIPU_UNIXSOCKETPERM", help_heading = NETWORK)]
    unixsocketperm: Option<OrEmpty<Permissions>>,
    /// Address at which other sites reach this one [default: the first --bind with the port]
    #[arg(long, value_name = "HOST:PORT", env = "QUIPU_ANNOUNCE", value_parser = RedactingParser::<OrEmpty<Address>>::new(), help_heading = NETWORK)]
    announce: Option<OrEmpty<Address>>,
    #[command(flatten)]
    http: HttpFlags,
    /// Name of this site (a replica that accepts writes), unique in its cluster
    /// [default: a random one, kept in the data directory]
    #[arg(long, value_name = "NAME", env = "QUIPU_SITE", help_heading = REPLICATION)]
    site: Option<OrEmpty<SiteName>>,
    /// Address of any site in the cluster to join, or its `redis://` or `rediss://` URL; repeatable
    ///
    /// New sites that all have the same list of all their addresses form one cluster.
    #[arg(
        long,
        value_name = "HOST:PORT",
        env = "QUIPU_PEER",
        hide_env_values = true,
        value_parser = RedactingParser::<OrEmpty<Peer>>::new(),
        value_delimiter = ',',
        help_heading = REPLICATION
    )]
    peer: Vec<OrEmpty<Peer>>,
    /// Commands that run at the home (the leader): local (none), decisions (locks, pops, scripts) or strong (all, as on
    /// one Redis) [default: decisions]
    ///
    /// PREFIX=MODE makes an exception for a key prefix, as in `strong,cart:=local`. Each start sets these modes for the
    /// whole cluster. `quipu home` changes them while it runs.
    #[arg(long, value_name = "MODE", env = "QUIPU_CONSISTENCY", value_delimiter = ',', help_heading = REPLICATION)]
    consistency: Vec<OrEmpty<PrefixMode>>,
    #[command(flatten)]
    log: LogFlags,
    #[command(flatten)]
    failover: FailoverFlags,
    #[command(flatten)]
    ranges: RangeFlags,
    /// Data directory, for the write-ahead log and snapshots [default: ./quipu-data]
    #[arg(long, value_name = "DIR", env = "QUIPU_DATA", help_heading = STORAGE)]
    data: Option<OrEmpty<PathBuf>>,
    /// When writes become durable: always (on disk before the reply), everysec, no (left to the operating system), log
    /// (in the shared log before the reply) [default: everysec]
    #[arg(long, visible_alias = "appendfsync", value_name = "WHEN", env = "QUIPU_FSYNC", help_heading = STORAGE)]
    fsync: Option<OrEmpty<Fsync>>,
    /// Maximum number of clients [default: 10000]
    #[arg(long, value_name = "N", env = "QUIPU_MAXCLIENTS", help_heading = LIMITS)]
    maxclients: Option<OrEmpty<usize>>,
    /// Maximum number of clients from one IP address [default: no limit]
    #[arg(long, value_name = "N", env = "QUIPU_MAXCLIENTS_PER_ADDRESS", help_heading = LIMITS)]
    maxclients_per_address: Option<OrEmpty<usize>>,
    /// Maximum number of commands per second for each client [default: no limit]
    #[arg(long, value_name = "N", env = "QUIPU_MAXCOMMANDS_PER_SECOND", help_heading = LIMITS)]
    maxcommands_per_second: Option<OrEmpty<u64>>,
    /// Maximum memory, such as 500mb or 2gb; see --maxmemory-policy [default: no limit]
    #[arg(long, value_name = "SIZE", env = "QUIPU_MAXMEMORY", help_heading = LIMITS)]
    maxmemory: Option<OrEmpty<Memory>>,
    /// Eviction policy at the memory limit: noeviction (refuse writes), allkeys-lru, allkeys-lfu, allkeys-random,
    /// volatile-lru, volatile-lfu, volatile-random, volatile-ttl [default: noeviction]
    #[arg(long, value_name = "POLICY", env = "QUIPU_MAXMEMORY_POLICY", help_heading = LIMITS)]
    maxmemory_policy: Option<OrEmpty<Policy>>,
    /// Number of keys sampled for each eviction [default: 5]
    #[arg(long, value_name = "N", env = "QUIPU_MAXMEMORY_SAMPLES", help_heading = LIMITS)]
    maxmemory_samples: Option<OrEmpty<usize>>,
    /// How long the idempotency IDs of QUIPU.INCRBY are remembered, in seconds [default: 86400, a day]
    #[arg(long, value_name = "SECONDS", env = "QUIPU_REMEMBER_IDS", help_heading = LIMITS)]
    remember_ids: Option<OrEmpty<u32>>,
    #[command(flatten)]
    tunables: TunableFlags,
    /// Password that clients must send with AUTH
    #[arg(
        long,
        value_name = "PASSWORD",
        env = "QUIPU_REQUIREPASS",
        hide_env_values = true,
        help_heading = SECURITY
    )]
    requirepass: Option<OrEmpty<String>>,
    /// ACL file, as in Redis: one `user NAME RULE ...` per line
    #[arg(long, value_name = "FILE", env = "QUIPU_ACLFILE", help_heading = SECURITY)]
    aclfile: Option<OrEmpty<PathBuf>>,
    /// Shared secret with which the sites of a cluster authenticate each other
    #[arg(long, value_name = "SECRET", env = "QUIPU_SECRET", hide_env_values = true, help_heading = SECURITY)]
    secret: Option<OrEmpty<String>>,
    #[command(flatten)]
    tls: TlsFlags,
    /// Minimum level of log messages: debug, verbose, notice, warning [default: notice]
    #[arg(long, value_name = "LEVEL", env = "QUIPU_LOGLEVEL", help_heading = LOGGING)]
    loglevel: Option<OrEmpty<Level>>,
    /// File for log messages [default: stderr]
    #[arg(long, value_name = "FILE", env = "QUIPU_LOGFILE", help_heading = LOGGING)]
    logfile: Option<OrEmpty<PathBuf>>,
    /// Format of log messages: text or json, both with timestamp and level [default: text, and only the message on a
    /// terminal]
    #[arg(long, value_name = "FORMAT", env = "QUIPU_LOG_FORMAT", help_heading = LOGGING)]
    log_format: Option<OrEmpty<LogFormat>>,
    #[command(flatten)]
    service: ServiceFlags,
}

impl ServeCommand {
    pub(crate) fn run(self) -> Result<ExitCode, Exit> {
        let file = self.file.or_else(|| value(self.config));
        reject_url(
            file.as_slice(),
            "write --peer before each address of a site",
        )?;
        let CombinedSettings {
            settings,
            config,
            warnings,
        } = sources::combine(self.settings, self.redis, file)?;
        settings.log.check()?;
        settings.failover.check()?;

        let mut messages = Messages::new(value(settings.log_format), value(settings.logfile));
        messages.check_writable()?;
        // Workers read the same settings as their parent, which has already logged the warnings.
        if !ranges::is_child() {
            messages.write(Level::Warning, &warnings.join("\n"));
        }

        let service = Rc::new(settings.service.into_service());
        let plan = settings.ranges.plan(&config)?;
        check_directory(&config.data, plan.as_ref().map_or(0, |plan| plan.count))?;
        // With several processes, the parent returns in the `match` below, so only workers get past it.
        let is_worker = plan.as_ref().is_some_and(|plan| plan.processes.len() > 1);
        let config = match plan {
            None => config,
            Some(plan) => {
                let Some(index) = plan.process_index()? else {
                    return processes::run(&config, &plan, &messages, &service);
                };
                if is_worker {
                    processes::end_with_parent();
                    messages.set_prefix(&format!("process {index}: "));
                }
                plan.process_config(config, index)
            }
        };

        let messages = Rc::new(messages);
        let previous_site = match (self.rename, self.beside) {
            (true, _) => PreviousSite::Leaves,
            (_, true) => PreviousSite::Stays,
            _ => PreviousSite::StaysWithWarning,
        };
        let config = Config {
            alone: self.alone,
            has_moved: self.moved,
            previous_site,
            ..config
        };

        let startup_log = Rc::clone(&messages);
        let server_log = Rc::clone(&messages);
        let level = config.level;
        let introduction = Introduction::new(&config);
        let ready_service = Rc::clone(&service);
        let on_ready = move |ready: &Ready| {
            for note in &ready.notes {
                startup_log.write(Level::Warning, note);
            }
            if is_worker {
                return print_line(processes::READY);
            }
            ready_service.report_ready(&startup_log);
            if level <= Level::Notice {
                startup_log.write(Level::Notice, &introduction.text(ready));
            }
        };

        spawn_purger();
        serve(config, on_ready, move |level, text| {
            server_log.write(level, &text);
        })
        .map_err(|error| match error {
            StartError::Unsaved { .. } => Exit::crash(error),
            _ => Exit::usage(error),
        })?;
        if !is_worker && level <= Level::Notice {
            messages.write(Level::Notice, STOPPED);
        }
        Ok(ExitCode::SUCCESS)
    }
}

impl Settings {
    /// Returns these settings, with the missing ones taken from `other`.
    fn or(self, other: Self) -> Self {
        Self {
            site: first(self.site, other.site),
            port: first(self.port, other.port),
            bind: first_list(self.bind, other.bind),
            unixsocket: first(self.unixsocket, other.unixsocket),
            unixsocketperm: first(self.unixsocketperm, other.unixsocketperm),
            tunables: self.tunables.or(other.tunables),
            service: self.service.or(other.service),
            data: first(self.data, other.data),
            peer: first_list(self.peer, other.peer),
            consistency: first_list(self.consistency, other.consistency),
            log: self.log.or(other.log),
            failover: self.failover.or(other.failover),
            ranges: self.ranges.or(other.ranges),
            announce: first(self.announce, other.announce),
            fsync: first(self.fsync, other.fsync),
            requirepass: first(self.requirepass, other.requirepass),
            aclfile: first(self.aclfile, other.aclfile),
            secret: first(self.secret, other.secret),
            maxclients: first(self.maxclients, other.maxclients),
            maxclients_per_address: first(
                self.maxclients_per_address,
                other.maxclients_per_address,
            ),
            maxcommands_per_second: first(
                self.maxcommands_per_second,
                other.maxcommands_per_second,
            ),
            maxmemory: first(self.maxmemory, other.maxmemory),
            remember_ids: first(self.remember_ids, other.remember_ids),
            tls: self.tls.or(other.tls),
            http: self.http.or(other.http),
            maxmemory_policy: first(self.maxmemory_policy, other.maxmemory_policy),
            maxmemory_samples: first(self.maxmemory_samples, other.maxmemory_samples),
            log_format: first(self.log_format, other.log_format),
            loglevel: first(self.loglevel, other.loglevel),
            logfile: first(self.logfile, other.logfile),
        }
    }

    /// Resolves the relative paths of Redis's settings against `dir`, which is Redis's working directory.
    fn resolve_paths(&mut self, dir: &Path) {
        for path in [&mut self.unixsocket, &mut self.aclfile, &mut self.logfile] {
            resolve(path, dir);
        }
        self.tls.resolve_paths(dir);
        self.service.resolve_paths(dir);
    }

    /// Converts the settings to the server's configuration, with defaults for the missing ones.
    fn into_config(self) -> Config {
        let port = value(self.port);
        let bind: Vec<_> = values(self.bind)
            .into_iter()
            .flat_map(|interfaces| interfaces.0)
            .collect();
        // As in Redis, 0 leaves the permissions to the umask.
        let mode = value(self.unixsocketperm)
            .map(|permissions| permissions.0)
            .filter(|mode| *mode != 0);

        Config {
            site: value(self.site).map(|name| name.0),
            bind: if bind.is_empty() {
                vec![Ipv4Addr::LOCALHOST.into()]
            } else {
                bind
            },
            port: port.unwrap_or(PORT),
            or_next_port: port.is_none(),
            unix_socket: value(self.unixsocket).map(|path| UnixSocket { path, mode }),
            data: value(self.data).unwrap_or_else(|| "./quipu-data".into()),
            peers: values(self.peer)
                .into_iter()
                .map(|peer| peer.0.location.to_string())
                .collect(),
            modes: values(self.consistency)
                .into_iter()
                .map(|PrefixMode(prefix, mode)| (prefix, mode))
                .collect(),
            failover: self.failover.settings(),
            shared_log: self.log.settings(),
            ranges: None,
            announce: value(self.announce).map(|address| address.0),
            fsync: value(self.fsync).unwrap_or(Fsync::Everysec),
            password: value(self.requirepass),
            acl_file: value(self.aclfile),
            users: String::new(),
            renamed_commands: Vec::new(),
            secret: value(self.secret),
            max_clients: value(self.maxclients).unwrap_or(10_000),
            max_clients_per_address: value(self.maxclients_per_address).unwrap_or(0),
            max_commands: value(self.maxcommands_per_second).unwrap_or(0),
            max_memory: value(self.maxmemory).map_or(0, Memory::bytes),
            policy: value(self.maxmemory_policy).unwrap_or_default(),
            samples: value(self.maxmemory_samples).unwrap_or(5),
            remember_ids: value(self.remember_ids).unwrap_or(24 * 3600).into(),
            allocated: Some(allocated),
            alone: false,
            has_moved: false,
            previous_site: PreviousSite::default(),
            legacy: LegacyCredentials::default(),
            tls: self.tls.settings(),
            http: self.http.settings(),
            level: value(self.loglevel).unwrap_or_default(),
            file: None,
            more: self.tunables.settings(),
        }
    }
}
