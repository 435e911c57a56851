//! `quipu serve`: the server.

mod file;
mod help;
mod http;
mod messages;
mod processes;
mod ranges;
mod shared_log;
mod tls;

use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::rc::Rc;
use std::str::FromStr;

use clap::{Arg, Args, CommandFactory, Parser};
use quipu_server::{
    Config, Fsync, LegacyCredentials, Level, Mode, Policy, PreviousSite, Ready, SettingsFile, StartError,
    prefix_of, serve, size,
};

use crate::exit::Exit;
use crate::memory::{allocated, spawn_purger};
use crate::terminal::say;
use file::Line;
use help::{EXAMPLES, LIMITS, LOGGING, NETWORK, REPLICATION, RESTORING, SECURITY, STORAGE};
use http::HttpFlags;
use messages::{Form, Messages};
use ranges::{RangeFlags, check_directory};
use shared_log::LogFlags;
use tls::TlsFlags;

/// Run a Redis-compatible server with active-active replication.
///
/// Any Redis client can connect. Each server is a site: a replica that accepts writes. Sites replicate asynchronously, and
/// merge concurrent changes with CRDTs.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct ServeCommand {
    /// Configuration file with one setting per line: a flag's name and its value, such as `port 7002`
    ///
    /// Values may be quoted. Comments begin with `#`.
    #[arg(long, value_name = "FILE", env = "QUIPU_CONFIG")]
    config: Option<Given<PathBuf>>,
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
}

const PORT: u16 = 6379;

const STOPPED: &str = "stopped; all changes are on disk";

/// The settings. Flags, the environment and the file can each set some of them.
#[derive(Args, Clone, Debug)]
struct Settings {
    /// Port for clients and other sites [default: 6379, or the next free one]
    #[arg(long, value_name = "PORT", env = "QUIPU_PORT", help_heading = NETWORK)]
    port: Option<Given<u16>>,
    /// Address to listen on; repeatable [default: 127.0.0.1]
    #[arg(long, value_name = "ADDRESS", env = "QUIPU_BIND", value_delimiter = ',', help_heading = NETWORK)]
    bind: Vec<Given<IpAddr>>,
    /// Address at which other sites reach this one [default: the first --bind with the port]
    #[arg(long, value_name = "HOST:PORT", env = "QUIPU_ANNOUNCE", help_heading = NETWORK)]
    announce: Option<Given<Address>>,
    #[command(flatten)]
    http: HttpFlags,
    /// Name of this site (a replica that accepts writes), unique in its cluster
    /// [default: a random one, kept in the data directory]
    #[arg(long, value_name = "NAME", env = "QUIPU_SITE", help_heading = REPLICATION)]
    site: Option<Given<SiteName>>,
    /// Address of any site in the cluster to join; repeatable
    #[arg(
        long,
        value_name = "HOST:PORT",
        env = "QUIPU_PEER",
        value_delimiter = ',',
        help_heading = REPLICATION
    )]
    peer: Vec<Given<Address>>,
    /// Which commands run at the home (the leader): local (none), decisions (locks, pops, scripts) or strong (all, as on
    /// one Redis) [default: decisions]
    ///
    /// PREFIX=MODE makes an exception for a key prefix, as in `strong,cart:=local`. Each start sets these modes for the
    /// whole cluster. `quipu home` changes them while it runs.
    #[arg(long, value_name = "MODE", env = "QUIPU_CONSISTENCY", value_delimiter = ',', help_heading = REPLICATION)]
    consistency: Vec<Given<PrefixMode>>,
    #[command(flatten)]
    log: LogFlags,
    #[command(flatten)]
    ranges: RangeFlags,
    /// Data directory, for the write-ahead log and snapshots [default: ./quipu-data]
    #[arg(long, value_name = "DIR", env = "QUIPU_DATA", help_heading = STORAGE)]
    data: Option<Given<PathBuf>>,
    /// When writes become durable: always (on disk before the reply), everysec, no (left to the operating system), log
    /// (in the shared log before the reply) [default: everysec]
    #[arg(long, value_name = "WHEN", env = "QUIPU_FSYNC", help_heading = STORAGE)]
    fsync: Option<Given<Fsync>>,
    /// Maximum number of clients [default: 10000]
    #[arg(long, value_name = "N", env = "QUIPU_MAXCLIENTS", help_heading = LIMITS)]
    maxclients: Option<Given<usize>>,
    /// Maximum number of clients from one IP address [default: no limit]
    #[arg(long, value_name = "N", env = "QUIPU_MAXCLIENTS_PER_ADDRESS", help_heading = LIMITS)]
    maxclients_per_address: Option<Given<usize>>,
    /// Maximum number of commands per second for each client [default: no limit]
    #[arg(long, value_name = "N", env = "QUIPU_MAXCOMMANDS_PER_SECOND", help_heading = LIMITS)]
    maxcommands_per_second: Option<Given<u64>>,
    /// Maximum memory, in megabytes or with a unit (2gb); see --maxmemory-policy [default: no limit]
    #[arg(long, value_name = "MB", env = "QUIPU_MAXMEMORY", help_heading = LIMITS)]
    maxmemory: Option<Given<Memory>>,
    /// Eviction policy at the memory limit: noeviction (refuse writes), allkeys-lru, allkeys-lfu, allkeys-random,
    /// volatile-lru, volatile-lfu, volatile-random, volatile-ttl [default: noeviction]
    #[arg(long, value_name = "POLICY", env = "QUIPU_MAXMEMORY_POLICY", help_heading = LIMITS)]
    maxmemory_policy: Option<Given<Policy>>,
    /// Number of keys sampled for each eviction [default: 5]
    #[arg(long, value_name = "N", env = "QUIPU_MAXMEMORY_SAMPLES", help_heading = LIMITS)]
    maxmemory_samples: Option<Given<usize>>,
    /// How long the idempotency IDs of QUIPU.INCRBY are remembered, in seconds [default: 86400, a day]
    #[arg(long, value_name = "SECONDS", env = "QUIPU_REMEMBER_IDS", help_heading = LIMITS)]
    remember_ids: Option<Given<u32>>,
    /// Password that clients must send with AUTH
    #[arg(
        long,
        value_name = "PASSWORD",
        env = "QUIPU_REQUIREPASS",
        hide_env_values = true,
        help_heading = SECURITY
    )]
    requirepass: Option<Given<String>>,
    /// ACL file, as in Redis: one `user NAME RULE ...` per line
    #[arg(long, value_name = "FILE", env = "QUIPU_ACLFILE", help_heading = SECURITY)]
    aclfile: Option<Given<PathBuf>>,
    /// Shared secret with which the sites of a cluster authenticate each other
    #[arg(long, value_name = "SECRET", env = "QUIPU_SECRET", hide_env_values = true, help_heading = SECURITY)]
    secret: Option<Given<String>>,
    #[command(flatten)]
    tls: TlsFlags,
    /// Minimum level of log messages: debug, verbose, notice, warning [default: notice]
    #[arg(long, value_name = "LEVEL", env = "QUIPU_LOGLEVEL", help_heading = LOGGING)]
    loglevel: Option<Given<Level>>,
    /// File for log messages [default: stderr]
    #[arg(long, value_name = "FILE", env = "QUIPU_LOGFILE", help_heading = LOGGING)]
    logfile: Option<Given<PathBuf>>,
    /// Format of log messages: text or json, both with timestamp and level [default: text, and only the message on a
    /// terminal]
    #[arg(long, value_name = "FORMAT", env = "QUIPU_LOG_FORMAT", help_heading = LOGGING)]
    log_format: Option<Given<Form>>,
}

/// The value of a setting. An empty text counts as not set, because service managers and containers pass variables on even
/// if they have no value.
#[derive(Clone, Debug)]
struct Given<T>(Option<T>);

impl<T: FromStr> FromStr for Given<T> {
    type Err = T::Err;

    fn from_str(text: &str) -> Result<Self, T::Err> {
        if text.is_empty() { Ok(Self(None)) } else { text.parse().map(|value| Self(Some(value))) }
    }
}

/// The name of a site. Lists of sites have a line for each.
#[derive(Clone, Debug)]
struct SiteName(String);

impl FromStr for SiteName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.contains(char::is_control) {
            return Err("a site name must not contain line breaks, tabs or other control characters");
        }
        Ok(Self(text.to_owned()))
    }
}

/// A host with a port.
#[derive(Clone, Debug)]
struct Address(String);

impl FromStr for Address {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (host, port) = text.rsplit_once(':').unwrap_or_default();
        let is_valid = !host.is_empty() && port.parse::<u16>().is_ok();
        if is_valid { Ok(Self(text.to_owned())) } else { Err("expected HOST:PORT, such as 127.0.0.1:6379") }
    }
}

/// The consistency mode of a key prefix, or of all keys.
#[derive(Clone, Debug)]
struct PrefixMode(Vec<u8>, Mode);

impl FromStr for PrefixMode {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (prefix, mode) = text.rsplit_once('=').unwrap_or(("", text));
        let mode = mode
            .trim()
            .parse()
            .map_err(|_| "expected local, decisions or strong, or PREFIX=MODE such as cart:=local")?;
        Ok(Self(prefix_of(prefix.trim().as_bytes()).to_vec(), mode))
    }
}

/// A size in bytes. A number without a unit counts megabytes.
#[derive(Clone, Copy, Debug)]
struct Memory(u64);

impl FromStr for Memory {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let has_unit = !text.ends_with(|last: char| last.is_ascii_digit());
        let bytes = if has_unit { size(text) } else { size(&format!("{text}mb")) };
        bytes.map(Self).ok_or("expected a number of megabytes, or a size with a unit, such as 500mb or 2gb")
    }
}

/// Names and values of settings.
type Named = Vec<(String, String)>;

/// Reads the settings of a file as if they were flags.
#[derive(Debug, Parser)]
struct FromFile {
    #[command(flatten)]
    settings: Settings,
}

impl ServeCommand {
    pub(crate) fn run(self) -> Result<ExitCode, Exit> {
        let mut settings = self.settings.clone();
        let config = match value(self.config) {
            Some(path) => {
                let (others, legacy, more) = read(&path)?;
                let is_set =
                    |given: &Option<Given<String>>| given.as_ref().is_some_and(|given| given.0.is_some());
                let legacy = LegacyCredentials {
                    password: legacy.password.filter(|_| !is_set(&self.settings.requirepass)),
                    secret: legacy.secret.filter(|_| !is_set(&self.settings.secret)),
                };
                settings = settings.or(others);
                let file = Some(SettingsFile { path, write: file::write });
                Config { legacy, file, more, ..settings.clone().config() }
            }
            None => settings.clone().config(),
        };
        settings.log.check()?;
        let mut messages = Messages::new(value(settings.log_format), value(settings.logfile));
        messages.check().map_err(Exit::usage)?;
        let plan = settings.ranges.plan(&config)?;
        check_directory(&config.data, plan.as_ref().map_or(0, |plan| plan.count))?;
        let is_one_of_several = plan.as_ref().is_some_and(|plan| plan.processes.len() > 1);
        let config = match plan {
            None => config,
            Some(plan) => {
                let Some(place) = plan.place()? else { return processes::run(&config, &plan, &messages) };
                if is_one_of_several {
                    processes::end_with_parent();
                    messages.name(&format!("process {place}: "));
                }
                plan.config(config, place)
            }
        };
        let messages = Rc::new(messages);
        let previous_site = match (self.rename, self.beside) {
            (true, _) => PreviousSite::Leaves,
            (_, true) => PreviousSite::Stays,
            _ => PreviousSite::StaysWithWarning,
        };
        let config = Config { alone: self.alone, has_moved: self.moved, previous_site, ..config };
        let (at_start, later) = (Rc::clone(&messages), Rc::clone(&messages));
        let (level, introduction) = (config.level, Introduction::of(&config));
        let ready = move |ready: &Ready| {
            ready.notes.iter().for_each(|note| at_start.write(Level::Warning, note));
            if is_one_of_several {
                say(processes::READY);
            } else if level <= Level::Notice {
                at_start.write(Level::Notice, &introduction.text(ready));
            }
        };
        spawn_purger();
        serve(config, ready, move |level, text| later.write(level, &text)).map_err(|error| match error {
            StartError::Unsaved { .. } => Exit::crash(error),
            _ => Exit::usage(error),
        })?;
        if !is_one_of_several && level <= Level::Notice {
            messages.write(Level::Notice, STOPPED);
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// The parts of the first message that depend on the settings.
struct Introduction {
    host: String,
    data: PathBuf,
    fsync: Fsync,
    peers: Vec<String>,
    /// The flag with which others join.
    joins: &'static str,
    login: &'static str,
    example: &'static str,
    /// The line about encrypted connections, and the options with which `redis-cli` needs them.
    tls: (String, &'static str),
}

impl Introduction {
    fn of(config: &Config) -> Self {
        Self {
            host: config.bind.first().map_or_else(String::new, ToString::to_string),
            data: config.data.clone(),
            fsync: config.fsync,
            peers: config.peers.clone(),
            joins: if config.shared_log.is_some() || config.ranges.is_some() {
                "the same --shared-log"
            } else {
                "--peer"
            },
            login: if config.password.is_some() { " -a PASSWORD" } else { "" },
            example: if config.shared_log.as_ref().is_some_and(|log| log.only_reads) {
                "GET likes:42"
            } else if config.ranges.is_some() {
                "-c INCR likes:42"
            } else {
                "INCR likes:42"
            },
            tls: tls::hints(&config.tls, config.has_only_tls()),
        }
    }

    fn text(&self, Ready { site, port, others, http, .. }: &Ready) -> String {
        let Self { host, data, fsync, peers, joins, login, example, tls: (encrypted, tls) } = self;
        let peers = if others.is_empty() { peers } else { others };
        let peers =
            if peers.is_empty() { format!("none yet; others join with {joins}") } else { peers.join(", ") };
        let http: String = http.iter().flat_map(|line| ["\n", line.as_str()]).collect();
        let option = if *port == PORT { String::new() } else { format!(" -p {port}") };
        format!(
            "site {site} listens on {host}:{port}{encrypted}\ndata   {} (fsync {fsync})\npeers  {peers}{http}\ntry    redis-cli{option}{tls}{login} {example}",
            data.display()
        )
    }
}

/// Reads the settings of a file, the texts after `requirepass` and `secret` as releases with format 4 read them, and further
/// settings, which have no flags.
fn read(path: &Path) -> Result<(Settings, LegacyCredentials, Named), Exit> {
    let command = FromFile::command();
    let names: Vec<_> =
        command.get_arguments().filter_map(Arg::get_long_and_visible_aliases).flatten().collect();
    let is_flag = |line: &Line| names.contains(&line.name.as_str());
    let (lines, more): (Vec<_>, Vec<_>) = file::read(path)?.into_iter().partition(is_flag);
    let more = more.into_iter().map(|line| (line.name, line.value)).collect();
    let flags = lines.iter().map(|Line { name, value, .. }| format!("--{name}={value}"));
    let parsed = FromFile::try_parse_from(std::iter::once("settings".to_owned()).chain(flags));
    let problem =
        |error: clap::Error| error.to_string().lines().next().unwrap_or_default().replace("error: ", "");
    let settings = parsed
        .map(|parsed| parsed.settings)
        .map_err(|error| Exit::usage(format!("`{}`: {}", path.display(), problem(error))))?;
    let written = |wanted: &str| {
        let line = lines
            .iter()
            .find(|line| line.name == wanted && !line.value.is_empty() && line.value != line.written)?;
        Some(line.written.clone())
    };
    Ok((settings, LegacyCredentials { password: written("requirepass"), secret: written("secret") }, more))
}

/// Returns the first value that is set.
fn first<T>(one: Option<Given<T>>, other: Option<Given<T>>) -> Option<Given<T>> {
    one.filter(|given| given.0.is_some()).or(other)
}

/// Returns the first list that is not empty.
fn first_list<T>(one: Vec<Given<T>>, other: Vec<Given<T>>) -> Vec<Given<T>> {
    if one.iter().any(|given| given.0.is_some()) { one } else { other }
}

fn value<T>(given: Option<Given<T>>) -> Option<T> {
    given.and_then(|given| given.0)
}

fn values<T>(given: Vec<Given<T>>) -> Vec<T> {
    given.into_iter().filter_map(|given| given.0).collect()
}

impl Settings {
    /// Returns these settings, with the missing ones taken from `other`.
    fn or(self, other: Self) -> Self {
        Self {
            site: first(self.site, other.site),
            port: first(self.port, other.port),
            bind: first_list(self.bind, other.bind),
            data: first(self.data, other.data),
            peer: first_list(self.peer, other.peer),
            consistency: first_list(self.consistency, other.consistency),
            log: self.log.or(other.log),
            ranges: self.ranges.or(other.ranges),
            announce: first(self.announce, other.announce),
            fsync: first(self.fsync, other.fsync),
            requirepass: first(self.requirepass, other.requirepass),
            aclfile: first(self.aclfile, other.aclfile),
            secret: first(self.secret, other.secret),
            maxclients: first(self.maxclients, other.maxclients),
            maxclients_per_address: first(self.maxclients_per_address, other.maxclients_per_address),
            maxcommands_per_second: first(self.maxcommands_per_second, other.maxcommands_per_second),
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

    fn config(self) -> Config {
        let (port, bind) = (value(self.port), values(self.bind));
        Config {
            site: value(self.site).map(|name| name.0),
            bind: if bind.is_empty() { vec![Ipv4Addr::LOCALHOST.into()] } else { bind },
            port: port.unwrap_or(PORT),
            or_next_port: port.is_none(),
            data: value(self.data).unwrap_or_else(|| "./quipu-data".into()),
            peers: values(self.peer).into_iter().map(|address| address.0).collect(),
            modes: values(self.consistency)
                .into_iter()
                .map(|PrefixMode(prefix, mode)| (prefix, mode))
                .collect(),
            shared_log: self.log.settings(),
            ranges: None,
            announce: value(self.announce).map(|address| address.0),
            fsync: value(self.fsync).unwrap_or(Fsync::Everysec),
            password: value(self.requirepass),
            acl_file: value(self.aclfile),
            secret: value(self.secret),
            max_clients: value(self.maxclients).unwrap_or(10_000),
            max_clients_per_address: value(self.maxclients_per_address).unwrap_or(0),
            max_commands: value(self.maxcommands_per_second).unwrap_or(0),
            max_memory: value(self.maxmemory).map_or(0, |memory| memory.0),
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
            more: Vec::new(),
        }
    }
}
