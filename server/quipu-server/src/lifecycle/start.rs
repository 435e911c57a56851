//! The start of a shard: its data is read from its directory.

use std::num::NonZeroU64;

use quipu_crdt::NodeName;
use quipu_site::data_dir::{mark_behind, mark_fetching};
use quipu_site::{Settings, Site};
use quipu_store::{Mode, Store, Version, presets};

use crate::clock;
use crate::config::Config;
use crate::error::StartError;
use crate::logging::Logger;
use crate::offline::check_finished;
use crate::server::{ServerHandle, Shards};
use crate::shard::saves::foreign_dump;
use crate::shard::{NetworkEffects, Shard};
use crate::storage::files::Directory;
use crate::storage::recovery::{Recovered, WITNESS, recover};

/// The minimum growth of the WAL, in bytes, after which a snapshot is made.
const SNAPSHOT_AFTER: u64 = 64 << 20;

/// The minimum time between the beginnings of two snapshots, in milliseconds.
const SNAPSHOT_EVERY: u64 = 10_000;

/// The size of the chunks in which a snapshot is saved to the shared log; clients are served between them.
const CHUNK: usize = 256 << 10;

/// The results of opening a shard, other than the shard itself.
pub(crate) struct OpenedShard {
    pub(crate) range: u16,
    pub(crate) effects: NetworkEffects,
}

/// Returns the ranges with which this process starts. 0 stands for all keys if these are not sharded.
pub(crate) fn initial_ranges(config: &Config) -> Vec<u16> {
    config
        .ranges
        .as_ref()
        .map_or_else(|| vec![0], |holding| holding.initial_ranges(holding.index))
}

/// Opens the shards of some ranges, and adds operator messages to `notes`. Returns `None` if there is no range.
pub(crate) fn open_all(
    config: &Config,
    port: u16,
    ranges: &[u16],
    logger: &Logger,
    notes: &mut Vec<String>,
    on_read: &dyn Fn(u64),
) -> Result<Option<(Shards, Vec<OpenedShard>)>, StartError> {
    check_finished(&config.data)?;

    let all = ranges
        .iter()
        .map(|range| open(config, port, *range, logger, notes, on_read));
    let (shards, opened) = all.collect::<Result<_, _>>()?;
    Ok(Shards::new(shards).zip(Some(opened)))
}

/// Recovers the shard of a range, or of all keys, from its directory. Adds operator messages to `notes`.
pub(crate) fn open(
    config: &Config,
    port: u16,
    range: u16,
    logger: &Logger,
    notes: &mut Vec<String>,
    on_read: &dyn Fn(u64),
) -> Result<(Shard, OpenedShard), StartError> {
    let directory = config.directory(range);
    check_finished(&directory)?;
    let Recovered {
        mut content,
        wal,
        site: name,
        previous_name,
        lock,
        is_behind,
        is_restored,
        notes: recovery_notes,
    } = recover(config, &directory, fastrand::u64(..), on_read)?;

    notes.extend(recovery_notes);
    notes.extend(foreign_dump(&directory).map(|dump| dump.to_string()));
    let failed = |error| StartError::Data(directory.clone(), error);
    let starts = content.store.check_starts().map_err(std::io::Error::other);
    notes.extend(starts.map_err(failed)?);

    content.store.set_time(clock::wall());
    if config.ranges.is_some() {
        content.store.set_range();
    }
    content.store.set_policy(config.policy, config.samples);
    content.store.set_id_retention(1000 * config.remember_ids);

    let is_new = content.store.version() == Version::default();
    check_witness(config, &content.store, is_new)?;
    let mut site = Site::open(content, settings(config, port, &name), fastrand::u64(..));
    if is_new && config.is_witness() {
        site.set_metadata(WITNESS, b"1");
    }

    if is_new && config.shared_log.is_some() && !config.is_witness() {
        mark_fetching(&Directory(directory.clone()), true).map_err(failed)?;
    }

    if let Some(previous_name) = &previous_name {
        let was_member = site
            .members()
            .contains_key(NodeName::new(previous_name).as_str());
        if was_member {
            notes.push(format!(
                "the data directory belongs to {previous_name}, which stays a member: if {name} replaces it, run `quipu forget {previous_name}`"
            ));
        }
    }

    if is_new && !site.is_loading() {
        // A directory is *behind* if it may lack changes that other sites have. That is impossible for the site that
        // bootstraps a cluster.
        mark_behind(&Directory(directory.clone()), false).map_err(failed)?;
    } else if is_behind {
        site.mark_behind();
    }
    if is_restored {
        site.mark_restored();
    }

    site.set_time(clock::now());
    let logger = logger.of_shard(config.ranges.as_ref().map(|_| range));
    let (shard, effects) = Shard::new(range, directory, lock, site, wal, logger);
    let opened = OpenedShard { range, effects };
    Ok((shard, opened))
}

/// Fails if a witness has the directory of a site or the reverse, or if a new witness has no way to find a site.
fn check_witness(config: &Config, store: &Store, is_new: bool) -> Result<(), StartError> {
    let reason = match (config.is_witness(), store.reserved_field(WITNESS).is_some()) {
        (true, _) if is_new && config.peers.is_empty() && config.shared_log.is_none() => {
            "a witness needs --peer with the addresses of the sites, or their --shared-log"
        }
        (true, false) if !is_new => {
            "this directory has the data of a site: give the witness an empty one"
        }
        (false, true) => {
            "this directory is that of a witness: add --witness, or give the site an empty one"
        }
        _ => return Ok(()),
    };
    Err(StartError::Setting("witness".to_owned(), reason))
}

/// Finishes the start of a shard, before the first client connects: runs the first tick, and loads the configured users.
pub(crate) fn prepare(server: &ServerHandle, opened: &OpenedShard) -> Result<(), StartError> {
    // Some changes of the WAL are only applied now. Clients must find them.
    let mut server = server.borrow_mut();
    server.tick(opened.range);
    server
        .load_configured_users(opened.range)
        .map_err(|error| StartError::Users(error.into()))
}

/// Returns the settings of the site's state machine.
fn settings(config: &Config, port: u16, site: &str) -> Settings {
    let direct = config.address(port);
    let chosen = config.chosen_modes();
    let modes: Vec<_> = chosen.map(|(prefix, mode)| (prefix.into(), mode)).collect();

    // Only a site without peers or a shared log bootstraps a cluster on its own.
    let cluster = NonZeroU64::new(fastrand::u64(1..));
    let is_alone = config.peers.is_empty() && config.shared_log.is_none();

    Settings {
        address: config
            .shared_log
            .as_ref()
            .map(|log| log.address_of(site, &direct))
            .unwrap_or(direct),
        peers: config.peers.clone(),
        cluster: if is_alone { cluster } else { None },
        initial_modes: initial_modes(&modes),
        modes,
        snapshot_after: SNAPSHOT_AFTER,
        snapshot_every: SNAPSHOT_EVERY,
        chunk: CHUNK,
        format: quipu_store::FORMAT,
        elects: config.failover.elects,
        role: config.role(),
        failover_after: config.failover.after,
        ..Settings::new(String::new())
    }
}

/// Returns the modes of a new cluster, before the `chosen` ones apply. They are stored like any other choice, so an
/// existing cluster keeps its own.
///
/// The default presets protect well-known packages if all other keys merge, now or later.
fn initial_modes(chosen: &[(Vec<u8>, Mode)]) -> Vec<(Vec<u8>, Mode)> {
    let never_waits = chosen.contains(&(Vec::new(), Mode::Local));
    let defaults = presets().filter(|preset| preset.is_default && !never_waits);
    let mut modes: Vec<_> = defaults.map(|it| (it.prefix.into(), it.mode)).collect();
    if chosen.iter().all(|(prefix, _)| !prefix.is_empty()) {
        modes.push((Vec::new(), Mode::Strong));
    }
    modes
}
