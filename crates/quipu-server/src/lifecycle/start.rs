//! The start of a shard: its content is read from the data directory, and its tasks begin.

use std::num::NonZeroU64;
use std::rc::Rc;

use quipu_crdt::{NodeName, VersionVector};
use quipu_site::data_dir::mark_behind;
use quipu_site::{Settings, Site};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::task::LocalSet;

use crate::client::commands::set_all;
use crate::config::{Config, Former};
use crate::logging::Logger;
use crate::server::Server;
use crate::shard::{Handle, Shard};
use crate::storage::files::Directory;
use crate::storage::recovery::{Recovered, recover, save_name};
use crate::tasks::spawn;
use crate::{CHUNK, SNAPSHOT_AFTER, SNAPSHOT_EVERY, StartError, clock, spawn_duties};

/// A shard that was read from its directory.
pub(crate) struct Opened {
    pub(crate) shard: Shard,
    /// The addresses of sites to connect to.
    pub(crate) addresses: UnboundedReceiver<String>,
    /// True if the directory was that of a site which has left the cluster for this one.
    pub(crate) is_renamed: bool,
    pub(crate) has_open_metrics: bool,
    /// Messages for the operator.
    pub(crate) notes: Vec<String>,
}

/// Returns the ranges with which the server begins. 0 stands for all keys if these are not spread.
pub(crate) fn held(config: &Config) -> Vec<u16> {
    let Some(holding) = &config.ranges else { return vec![0] };
    holding.forget_earlier(&config.data);
    holding.held(&config.data, holding.place)
}

/// Reads a range, or all keys, from its directory.
pub(crate) fn open(config: &Config, port: u16, range: u16, logger: Logger) -> Result<Opened, StartError> {
    let directory = config.directory(range);
    let Recovered { directory: mut content, log, site, former, lock, has_open_metrics, is_behind, mut notes } =
        recover(config, &directory, fastrand::u64(..))?;
    let refused = |reason| StartError::Data { path: directory.clone(), error: std::io::Error::other(reason) };
    notes.extend(content.store.check_starts().map_err(refused)?);
    content.store.set_time(clock::wall());
    if config.ranges.is_some() {
        content.store.set_range();
    }
    content.store.set_policy(config.policy, config.samples);
    content.store.remember_ids(1000 * config.remember_ids);
    let is_new = content.store.version() == VersionVector::default();
    let mut machine = Site::open(content, settings(config, port, &site), fastrand::u64(..));
    // Sites can have joined since the backup.
    let is_restored = is_behind && !is_new && !machine.is_loading() && config.log.is_none();
    let leaves = config.alone && (is_restored || machine.members().len() > 1);
    if leaves {
        machine.leave(fastrand::u64(1..));
    }
    let renamed = former.filter(|former| {
        let was_member = machine.members().contains_key(NodeName::new(former).as_str());
        if was_member && config.former == Former::StaysWithWarning {
            notes.push(format!(
                "the data directory belongs to {former}, which stays a member: --rename replaces it with {site}, --beside keeps both"
            ));
        }
        config.former == Former::Leaves
    });
    if let Some(former) = &renamed {
        // It is not linked yet.
        let _ = machine.forget(former);
    }
    if is_new && !machine.is_loading() {
        // The founder of a cluster lacks nothing.
        mark_behind(&Directory(directory.clone()), false)
            .map_err(|error| StartError::Data { path: directory.clone(), error })?;
    } else if is_behind && !leaves {
        machine.note_behind();
    }
    machine.set_time(clock::now());
    let (dials, addresses) = unbounded_channel();
    let shard = Shard::new(range, directory, lock, machine, log, logger, dials);
    Ok(Opened { shard, addresses, is_renamed: renamed.is_some(), has_open_metrics, notes })
}

/// Completes the entered shard before the first client comes.
pub(crate) async fn prepare(
    server: &mut Server,
    settings: &[(String, String)],
    is_renamed: bool,
) -> Result<(), StartError> {
    set_all(server, settings)?;
    if is_renamed {
        server.commit();
        if !server.wal.disk().finish().await {
            return Err(server.unsaved());
        }
        save_name(&server.directory, server.site.name().as_str())?;
    }
    // Some changes of the log are only applied now. Clients must find them.
    server.tick();
    server.load_new_users().map_err(StartError::Users)
}

/// Returns the settings of the site's machine.
fn settings(config: &Config, port: u16, site: &str) -> Settings {
    let direct = config.address(port);
    Settings {
        address: match &config.log {
            Some(log) => log.address_of(site, &direct),
            None => direct,
        },
        peers: config.peers.clone(),
        cluster: NonZeroU64::new(fastrand::u64(1..))
            .filter(|_| config.peers.is_empty() && config.log.is_none()),
        snapshot_after: SNAPSHOT_AFTER,
        snapshot_every: SNAPSHOT_EVERY,
        chunk: CHUNK,
        format: quipu_store::FORMAT,
    }
}

/// Begins the tasks of a shard. Those of a range can end before the server.
pub(crate) fn begin(server: &Rc<Handle>, range: u16, addresses: UnboundedReceiver<String>) {
    let shard = server.of(range);
    if server.borrow().ranges.is_none() {
        return spawn_duties(&shard, addresses);
    }
    let tasks = LocalSet::new();
    {
        let _tasks = tasks.enter();
        spawn_duties(&shard, addresses);
    }
    let tasks = spawn(tasks);
    if let Some(ranges) = &mut server.borrow_mut().ranges {
        ranges.tasks.insert(range, tasks);
    }
}
