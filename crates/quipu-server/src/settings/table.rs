//! The table of the settings that `CONFIG` and the configuration file can name, with their getters and setters.

use std::path::PathBuf;

use quipu_site::{EvictionSettings, LfuSettings, Role, Site};
use quipu_store::{DATABASES, parse_integer};

use crate::cluster::{HoldError, Ranges};
use crate::config::holding::format_ranges;
use crate::config::network::ParseTlsRuleError;
use crate::config::size;
use crate::logging::Level;
use crate::net::limits::reserve_files;
use crate::net::resp::MAX_ARG_LENGTH;
use crate::registry::buffers::LimitError;
use crate::server::Server;
use crate::shard::saves::NAME;
use crate::slots::numbers;

/// The reason why a setting cannot take a value.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("{}", self.as_str())]
pub(crate) enum SettingError {
    NotInteger,
    NotSize,
    NotYesOrNo,
    NotOneWord,
    InvalidPolicy,
    InvalidLevel,
    InvalidPercentiles,
    InvalidRanges,
    InvalidEventClass,
    InvalidSavePoints,
    BulkTooSmall,
    NotSharded,
    TooFewFiles,
    AlwaysProtected,
    NeedsPassword,
    Fixed,
    Unknown,
    Duplicate,
    Certificates,
    Limit(LimitError),
    Hold(HoldError),
    TlsRule(ParseTlsRuleError),
}

impl SettingError {
    /// Returns the message. Some are Redis's, and the others are specific to this server.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::NotInteger => "argument couldn't be parsed into an integer",
            Self::NotSize => "argument must be a memory value",
            Self::NotYesOrNo => "argument must be 'yes' or 'no'",
            Self::NotOneWord => "argument must be one word of ASCII characters",
            Self::InvalidPolicy => {
                "argument must be one of the following: volatile-lru, volatile-lfu, volatile-random, volatile-ttl, \
                allkeys-lru, allkeys-lfu, allkeys-random, noeviction"
            }
            Self::InvalidLevel => {
                "argument must be one of the following: debug, verbose, notice, warning"
            }
            Self::InvalidPercentiles => "percentiles must be numbers between 0.0 and 100.0",
            Self::InvalidRanges => "expected range numbers, such as 0-3 or 0,2,5",
            Self::InvalidEventClass => "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.",
            Self::InvalidSavePoints => "Invalid save parameters",
            Self::BulkTooSmall => "argument must be at least 1mb",
            Self::NotSharded => "the server was started without --ranges",
            Self::TooFewFiles => "the system does not allow enough open files",
            Self::AlwaysProtected => "other machines always need a password",
            Self::NeedsPassword => "other machines can reach this server",
            Self::Fixed => "this server cannot change it while it runs",
            Self::Unknown => "there is no such setting",
            Self::Duplicate => "duplicate parameter",
            Self::Certificates => "Unable to update TLS configuration. Check server logs.",
            Self::Limit(error) => error.as_str(),
            Self::Hold(error) => error.as_str(),
            Self::TlsRule(error) => error.as_str(),
        }
    }
}

/// A setting that has an effect here.
struct Setting {
    name: &'static str,
    read: fn(&Server) -> String,
    /// The setter. Without one, the setting accepts only its current value.
    write: Option<WriteSetting>,
}

/// Sets a value, or returns the reason for which it cannot.
type WriteSetting = fn(&mut Server, &str) -> Result<(), SettingError>;

const fn setting(name: &'static str, read: fn(&Server) -> String, write: WriteSetting) -> Setting {
    Setting {
        name,
        read,
        write: Some(write),
    }
}

/// Returns a setting that cannot change while the server runs.
const fn fixed(name: &'static str, read: fn(&Server) -> String) -> Setting {
    Setting {
        name,
        read,
        write: None,
    }
}

/// Returns a setting for a numeric field of the server, with a minimum.
macro_rules! number {
    ($name:literal, $min:literal, $($field:ident).+) => {
        setting($name, |server| server.$($field).+.to_string(), |server, value| {
            number(value, $min).map(|number| server.$($field).+ = number)
        })
    };
}

/// Returns a setting for a TLS file. The file is read after all settings of the command were changed.
macro_rules! tls_file {
    ($name:literal, $field:ident) => {
        setting(
            $name,
            |server| display_path(server.global.config.tls.$field.as_ref()),
            |server, value| {
                server.global.config.tls.$field = (!value.is_empty()).then(|| value.into());
                Ok(())
            },
        )
    };
}

#[rustfmt::skip]
const SETTINGS: &[Setting] = &[
    fixed("acl-pubsub-default", |_| "resetchannels".to_owned()),
    fixed("aclfile", |server| display_path(server.global.config.acl_file.as_ref())),
    number!("acllog-max-len", 0, acl.log.max_len),
    fixed("appendfsync", |server| server.global.config.fsync.name().to_owned()),
    fixed("appendonly", |_| "yes".to_owned()),
    fixed("bind", |server| join_with_spaces(&server.global.config.bind)),
    number!("busy-reply-threshold", 0, tunables.script_timeout),
    setting("client-output-buffer-limit", |server| server.global.clients.budget().limits(), |server, value| {
        server.global.clients.budget().set_limits(value).map_err(SettingError::Limit)
    }),
    fixed("databases", |_| DATABASES.to_string()),
    fixed("dbfilename", |_| NAME.to_owned()),
    fixed("dir", |server| server.global.config.data.display().to_string()),
    fixed("failover", |server| yes_or_no(server.global.config.failover.elects)),
    fixed("failover-after", |server| server.global.config.failover.after.to_string()),
    setting("latency-monitor-threshold", |server| server.global.latency.threshold().to_string(), |server, value| {
        number(value, 0).map(|millis| server.global.latency.set_threshold(millis))
    }),
    setting("latency-tracking", |server| yes_or_no(server.command_stats.durations.are_kept), |server, value| {
        parse_yes_no(value).map(|is_on| server.command_stats.durations.are_kept = is_on).ok_or(SettingError::NotYesOrNo)
    }),
    setting("latency-tracking-info-percentiles", |server| join_with_spaces(&server.command_stats.durations.shown), |server, value| {
        let percent = |word: &str| word.parse().ok().filter(|percent| (0.0..=100.0).contains(percent));
        let percentiles: Option<Vec<f64>> = value.split_whitespace().map(percent).collect();
        server.command_stats.durations.shown = percentiles.ok_or(SettingError::InvalidPercentiles)?;
        Ok(())
    }),
    setting("hold", |server| format_ranges(server.ranges.iter().flat_map(Ranges::wanted)), |server, value| {
        let wanted = numbers(value).ok_or(SettingError::InvalidRanges)?;
        let ranges = server.ranges.as_mut().ok_or(SettingError::NotSharded)?;
        ranges.set_wanted(wanted, &server.shards.ranges(), server.global.config.shared_log.is_some()).map_err(SettingError::Hold)
    }),
    number!("http-client-rate", 0, tunables.http_client_rate),
    number!("http-client-streams", 0, tunables.http_client_streams),
    number!("http-key-rate", 0, tunables.http_key_rate),
    setting("http-max-key-size", |server| server.tunables.http_max_key_size.to_string(), |server, value| {
        size(value).map(|bytes| server.tunables.http_max_key_size = bytes).ok_or(SettingError::NotSize)
    }),
    number!("http-timeout", 1, tunables.http_timeout),
    setting("lfu-decay-time", |server| site(server).lfu_settings().decay_minutes.to_string(), |server, value| {
        let settings = LfuSettings { decay_minutes: number(value, 0)?, ..site(server).lfu_settings() };
        server.shards.sites_mut().for_each(|site| site.set_lfu_settings(settings));
        Ok(())
    }),
    setting("lfu-log-factor", |server| site(server).lfu_settings().log_factor.to_string(), |server, value| {
        let settings = LfuSettings { log_factor: number(value, 0)?, ..site(server).lfu_settings() };
        server.shards.sites_mut().for_each(|site| site.set_lfu_settings(settings));
        Ok(())
    }),
    setting("loglevel", |server| server.global.logger.level().to_string(), |server, value| {
        let level = value.parse().map_err(|_| SettingError::InvalidLevel);
        level.map(|level| server.global.logger.set_level(level))
    }),
    number!("lua-time-limit", 0, tunables.script_timeout),
    setting("maxclients", |server| server.global.config.max_clients.to_string(), |server, value| {
        let clients = number(value, 1)?;
        if reserve_files(clients) < clients {
            return Err(SettingError::TooFewFiles);
        }
        server.global.config.max_clients = clients;
        Ok(())
    }),
    number!("maxclients-per-address", 0, global.config.max_clients_per_address),
    number!("maxcommands-per-second", 0, global.config.max_commands),
    setting("maxmemory", |server| server.global.config.max_memory.to_string(), |server, value| {
        server.global.config.max_memory = size(value).ok_or(SettingError::NotSize)?;
        wake_eviction(server);
        Ok(())
    }),
    setting("maxmemory-clients", |server| server.global.clients.budget().max_total(), |server, value| {
        server.global.clients.budget().set_max_total(value).map_err(SettingError::Limit)
    }),
    setting("maxmemory-policy", |server| site(server).eviction_settings().policy.to_string(), |server, value| {
        let policy = value.parse().map_err(|_| SettingError::InvalidPolicy)?;
        server.shards.sites_mut().for_each(|site| site.set_eviction_settings(EvictionSettings { policy, ..site.eviction_settings() }));
        wake_eviction(server);
        Ok(())
    }),
    setting("maxmemory-samples", |server| site(server).eviction_settings().samples.to_string(), |server, value| {
        let samples = number(value, 1)?;
        server.shards.sites_mut().for_each(|site| site.set_eviction_settings(EvictionSettings { samples, ..site.eviction_settings() }));
        Ok(())
    }),
    setting("notify-keyspace-events", |server| server.global.broker.events().flags(), |server, value| {
        let is_valid = server.global.broker.events_mut().set(value);
        if !is_valid {
            return Err(SettingError::InvalidEventClass);
        }
        server.apply_event_filter();
        Ok(())
    }),
    setting("notify-remote-writes", |server| yes_or_no(server.global.broker.events().has_remote_writes()), |server, value| {
        server.global.broker.events_mut().set_remote_writes(parse_yes_no(value).ok_or(SettingError::NotYesOrNo)?);
        server.apply_event_filter();
        Ok(())
    }),
    fixed("port", |server| if server.global.config.has_only_tls() { 0 } else { server.startup.port }.to_string()),
    setting("protected-mode", |_| "yes".to_owned(), |_, value| {
        if parse_yes_no(value) == Some(true) { Ok(()) } else { Err(SettingError::AlwaysProtected) }
    }),
    setting("proto-max-bulk-len", |server| server.tunables.max_bulk.to_string(), |server, value| {
        let bytes = size(value).filter(|bytes| *bytes >= 1 << 20).ok_or(SettingError::BulkTooSmall)?;
        server.tunables.max_bulk = usize::try_from(bytes).unwrap_or(usize::MAX).min(MAX_ARG_LENGTH);
        if bytes > MAX_ARG_LENGTH as u64 {
            server.global.logger.log(Level::Warning, "proto-max-bulk-len is lowered to its maximum, 512mb");
        }
        Ok(())
    }),
    setting("remember-ids", |server| server.global.config.remember_ids.to_string(), |server, value| {
        let seconds = number::<u32>(value, 0)?.into();
        server.global.config.remember_ids = seconds;
        server.shards.sites_mut().for_each(|site| site.set_id_retention(1000 * seconds));
        Ok(())
    }),
    setting("requirepass", |server| server.global.config.password.clone().unwrap_or_default(), |server, value| {
        if value.is_empty() && !server.global.config.is_local() {
            return Err(SettingError::NeedsPassword);
        }
        server.global.config.password = Some(value.to_owned()).filter(|value| !value.is_empty());
        server.global.config.legacy.password = None;
        server.reload_users();
        Ok(())
    }),
    setting("sentinel-master-name", |server| server.tunables.master_name.clone(), |server, value| {
        // Clients split the message about a new master at spaces.
        let is_word = !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_graphic());
        if !is_word {
            return Err(SettingError::NotOneWord);
        }
        value.clone_into(&mut server.tunables.master_name);
        Ok(())
    }),
    setting("sentinel-replica-role", |server| yes_or_no(server.tunables.has_replica_role), |server, value| {
        parse_yes_no(value).map(|is_on| server.tunables.has_replica_role = is_on).ok_or(SettingError::NotYesOrNo)
    }),
    number!("slowlog-log-slower-than", -1, slow_log.settings.slower_than),
    number!("slowlog-max-len", 0, slow_log.settings.max_len),
    setting("stream-node-max-entries", |server| site(server).stream_node_entries().to_string(), |server, value| {
        number(value, 0).map(|entries| server.shards.sites_mut().for_each(|site| site.set_stream_node_entries(entries)))
    }),
    setting("tcp-keepalive", |server| server.tunables.tcp_keepalive.to_string(), |server, value| {
        number(value, 0).map(|seconds: u32| server.tunables.tcp_keepalive = seconds.try_into().unwrap_or(u16::MAX))
    }),
    number!("timeout", 0, tunables.idle_timeout),
    setting("tls-auth-clients", |server| server.global.config.tls.auth_clients().name().to_owned(), |server, value| {
        value.parse().map(|rule| server.global.config.tls.auth_clients = Some(rule)).map_err(SettingError::TlsRule)
    }),
    tls_file!("tls-ca-cert-dir", ca_cert_dir),
    tls_file!("tls-ca-cert-file", ca_cert_file),
    tls_file!("tls-cert-file", cert_file),
    tls_file!("tls-client-cert-file", client_cert_file),
    tls_file!("tls-client-key-file", client_key_file),
    tls_file!("tls-key-file", key_file),
    setting("tls-cluster", |server| server.global.config.tls.cluster.name().to_owned(), |server, value| {
        value.parse().map(|rule| server.global.config.tls.cluster = rule).map_err(SettingError::TlsRule)
    }),
    fixed("tls-port", |server| server.global.config.tls.port.unwrap_or(0).to_string()),
    setting("tls-protocols", |server| server.global.config.tls.protocols.clone(), |server, value| {
        value.clone_into(&mut server.global.config.tls.protocols);
        Ok(())
    }),
    setting("tls-replication", |server| yes_or_no(server.global.config.tls.replication), |server, value| {
        parse_yes_no(value).map(|is_on| server.global.config.tls.replication = is_on).ok_or(SettingError::NotYesOrNo)
    }),
    setting("tracking-table-max-keys", |server| server.global.tracking.max_keys().to_string(), |server, value| {
        number(value, 0).map(|keys| server.global.tracking.set_max_keys(keys))
    }),
    fixed("unixsocket", |server| display_path(server.global.config.unix_socket.as_ref().map(|socket| &socket.path))),
    fixed("unixsocketperm", |server| format!("{:o}", server.global.config.unix_socket.as_ref().and_then(|socket| socket.mode).unwrap_or(0))),
    fixed("vote", |server| yes_or_no(server.global.config.role() != Role::NonVoter)),
    fixed("witness", |server| yes_or_no(server.global.config.is_witness())),
];

/// Redis settings that are only stored, with their defaults. Tools read them back. Apart from `masteruser` and
/// `masterauth`, which `REPLICAOF` reads, they have no effect.
const IGNORED: &[(&str, &str)] = &[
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

/// Returns the names of all settings of `CONFIG GET`.
pub(crate) fn setting_names() -> impl Iterator<Item = &'static str> {
    SETTINGS
        .iter()
        .map(|setting| setting.name)
        .chain(IGNORED.iter().map(|(name, _)| *name))
}

/// Returns true for a setting that is stored for `CONFIG GET`, and has no effect.
pub(crate) fn is_ignored_setting(name: &str) -> bool {
    // `REPLICAOF` reads the login.
    IGNORED.iter().any(|(known, _)| *known == name) && !name.starts_with("master")
}

/// Returns the current value of a setting, or `None` if the name is unknown.
pub(crate) fn read(server: &Server, name: &str) -> Option<String> {
    if let Some(setting) = SETTINGS.iter().find(|setting| setting.name == name) {
        return Some((setting.read)(server));
    }

    let (name, default) = IGNORED.iter().find(|(known, _)| *known == name)?;
    let stored = server.tunables.stored.get(*name);
    Some(stored.map_or(*default, String::as_str).to_owned())
}

/// Changes a setting. A fixed one accepts only its current value.
pub(crate) fn write(server: &mut Server, name: &str, value: &str) -> Result<(), SettingError> {
    match SETTINGS.iter().find(|setting| setting.name == name) {
        Some(Setting {
            write: Some(write), ..
        }) => write(server, value),
        Some(Setting { read, .. }) if read(server).eq_ignore_ascii_case(value) => Ok(()),
        Some(_) => Err(SettingError::Fixed),
        None => write_ignored(server, name, value),
    }
}

/// Checks and stores the value of one of the [`IGNORED`] settings.
fn write_ignored(server: &mut Server, name: &str, value: &str) -> Result<(), SettingError> {
    let (_, default) = IGNORED
        .iter()
        .find(|(known, _)| *known == name)
        .ok_or(SettingError::Unknown)?;

    let is_number = |text: &str| size(text.strip_prefix('-').unwrap_or(text)).is_some();
    if parse_yes_no(default).is_some() && parse_yes_no(value).is_none() {
        return Err(SettingError::NotYesOrNo);
    } else if name == "save" && !is_save_points(value) {
        return Err(SettingError::InvalidSavePoints);
    } else if is_number(default) && !is_number(value) {
        return Err(SettingError::NotInteger);
    }

    server
        .tunables
        .stored
        .insert(name.to_owned(), value.to_owned());
    Ok(())
}

/// Returns true if a value of `save` is valid: pairs of seconds and numbers of changes.
fn is_save_points(value: &str) -> bool {
    let parts = || value.split_whitespace();
    parts().count().is_multiple_of(2) && parts().all(|word| word.parse::<u64>().is_ok())
}

/// Returns the site of any shard. All have the same settings.
const fn site(server: &Server) -> &Site {
    &server.shards.first().host.site
}

/// Wakes the eviction tasks. They run only after the current transaction has ended.
fn wake_eviction(server: &Server) {
    for shard in server.shards.iter() {
        shard.eviction_waker().notify_one();
    }
}

fn parse_yes_no(value: &str) -> Option<bool> {
    if value.eq_ignore_ascii_case("yes") {
        Some(true)
    } else if value.eq_ignore_ascii_case("no") {
        Some(false)
    } else {
        None
    }
}

fn yes_or_no(is_on: bool) -> String {
    if is_on { "yes" } else { "no" }.to_owned()
}

fn join_with_spaces(values: &[impl ToString]) -> String {
    values
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(" ")
}

fn display_path(file: Option<&PathBuf>) -> String {
    file.map_or_else(String::new, |file| file.display().to_string())
}

/// Parses an integer that is at least `min` and fits into `T`.
fn number<T: TryFrom<i64>>(value: &str, min: i64) -> Result<T, SettingError> {
    let number = parse_integer(value.as_bytes()).filter(|number| *number >= min);
    number
        .and_then(|number| T::try_from(number).ok())
        .ok_or(SettingError::NotInteger)
}
