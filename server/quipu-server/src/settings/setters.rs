//! The functions of the table's entries that do more than store a value.
//!
//! Those that take a [`Config`] run before the start, in the order of the table. The others change a running server.

use quipu_site::{EvictionSettings, LfuSettings, Role, Site};

use super::error::SettingError;
use super::values::{bytes, natural, permissions, positive, yes_no};
use crate::config::network::SharedLog;
use crate::config::{Config, size};
use crate::logging::Level;
use crate::net::limits::reserve_files;
use crate::net::resp::MAX_ARG_LENGTH;
use crate::server::Server;
use crate::slots::numbers;

/// Has no effect without a socket. As in Redis, 0 leaves the permissions to the umask.
pub(super) fn socket_permissions(config: &mut Config, text: &str) -> Result<(), SettingError> {
    let mode = permissions(text)?;
    if let Some(socket) = &mut config.unix_socket {
        socket.mode = (mode != 0).then_some(mode);
    }
    Ok(())
}

pub(super) fn vote(config: &mut Config, text: &str) -> Result<(), SettingError> {
    let role = match (config.is_witness(), yes_no(text)?) {
        (true, true) => Role::Witness,
        (true, false) => return Err(SettingError::WitnessWithoutVote),
        (false, true) => Role::Voter,
        (false, false) => Role::NonVoter,
    };
    config.failover.role = Some(role);
    Ok(())
}

/// Returns the settings of the shared log, and turns it on. Loading fails if it gets no address.
pub(super) fn shared_log(config: &mut Config) -> &mut SharedLog {
    config.shared_log.get_or_insert_default()
}

pub(super) fn read_only(config: &mut Config, text: &str) -> Result<(), SettingError> {
    if yes_no(text)? {
        shared_log(config).only_reads = true;
    }
    Ok(())
}

/// Returns the site of any shard. All have the same settings.
pub(super) const fn site(server: &Server) -> &Site {
    server.shards.first().host.site()
}

pub(super) fn hold(server: &mut Server, text: &str) -> Result<(), SettingError> {
    let wanted = match text {
        "none" => Vec::new(),
        _ => numbers(text).ok_or(SettingError::InvalidRanges)?,
    };
    let view = server.process_view();
    let ranges = server.ranges.as_mut().ok_or(SettingError::NotSharded)?;
    Ok(ranges
        .ownership
        .set_wanted(wanted.into_iter().collect(), &view)?)
}

/// Reads a number without a unit as bytes, as Redis does, and unlike the flag.
pub(super) fn max_memory(server: &mut Server, text: &str) -> Result<(), SettingError> {
    server.global.config.max_memory = bytes(text)?;
    wake_eviction(server);
    Ok(())
}

pub(super) fn eviction_policy(server: &mut Server, text: &str) -> Result<(), SettingError> {
    let policy = text.parse().map_err(|_| SettingError::InvalidPolicy)?;
    change_eviction(server, |eviction| eviction.policy = policy);
    wake_eviction(server);
    Ok(())
}

pub(super) fn eviction_samples(server: &mut Server, text: &str) -> Result<(), SettingError> {
    let samples = positive(text)?;
    change_eviction(server, |eviction| eviction.samples = samples);
    Ok(())
}

fn change_eviction(server: &mut Server, change: impl Fn(&mut EvictionSettings)) {
    for site in server.shards.sites_mut() {
        let mut settings = site.eviction_settings();
        change(&mut settings);
        site.set_eviction_settings(settings);
    }
}

/// Wakes the eviction tasks. They run only after the current transaction has ended.
fn wake_eviction(server: &Server) {
    for shard in server.shards.iter() {
        shard.eviction_waker().notify_one();
    }
}

pub(super) fn change_lfu(server: &mut Server, change: impl FnOnce(&mut LfuSettings)) {
    let mut settings = site(server).lfu_settings();
    change(&mut settings);
    for site in server.shards.sites_mut() {
        site.set_lfu_settings(settings);
    }
}

pub(super) fn max_clients(server: &mut Server, text: &str) -> Result<(), SettingError> {
    let clients = positive(text)?;
    if reserve_files(clients) < clients {
        return Err(SettingError::TooFewFiles);
    }
    server.global.config.max_clients = clients;
    Ok(())
}

pub(super) fn max_bulk(server: &mut Server, text: &str) -> Result<(), SettingError> {
    let wanted = size(text)
        .filter(|bytes| *bytes >= 1 << 20)
        .ok_or(SettingError::BulkTooSmall)?;
    let wanted = usize::try_from(wanted).unwrap_or(usize::MAX);

    server.tunables.max_bulk = wanted.min(MAX_ARG_LENGTH);
    if wanted > MAX_ARG_LENGTH {
        let warning = "proto-max-bulk-len is lowered to its maximum, 512mb";
        server.global.logger.log(Level::Warning, warning);
    }
    Ok(())
}

pub(super) fn id_retention(server: &mut Server, text: &str) -> Result<(), SettingError> {
    let seconds = natural::<u32>(text)?.into();
    server.global.config.remember_ids = seconds;
    for site in server.shards.sites_mut() {
        site.set_id_retention(1000 * seconds);
    }
    Ok(())
}

pub(super) fn stream_node_entries(server: &mut Server, text: &str) -> Result<(), SettingError> {
    let entries = natural(text)?;
    for site in server.shards.sites_mut() {
        site.set_stream_node_entries(entries);
    }
    Ok(())
}

pub(super) fn keyspace_events(server: &mut Server, text: &str) -> Result<(), SettingError> {
    let is_valid = server.global.broker.events_mut().set(text);
    if !is_valid {
        return Err(SettingError::InvalidEventClass);
    }
    server.apply_event_filter();
    Ok(())
}

pub(super) fn remote_write_events(server: &mut Server, text: &str) -> Result<(), SettingError> {
    let is_on = yes_no(text)?;
    server.global.broker.events_mut().set_remote_writes(is_on);
    server.apply_event_filter();
    Ok(())
}

pub(super) fn password(server: &mut Server, text: &str) -> Result<(), SettingError> {
    let config = &mut server.global.config;
    if text.is_empty() && !config.is_local() {
        return Err(SettingError::NeedsPassword);
    }

    config.password = (!text.is_empty()).then(|| text.to_owned());
    server.reload_users();
    Ok(())
}

pub(super) fn log_level(server: &mut Server, text: &str) -> Result<(), SettingError> {
    let level = text.parse().map_err(|_| SettingError::InvalidLevel)?;
    server.global.logger.set_level(level);
    Ok(())
}
