//! Opening, handing over and closing the shards of a running server.

use std::path::Path;

use quipu_site::Departure;
use tokio::task::JoinHandle;

use crate::config::Config;
use crate::config::network::SharedLog;
use crate::error::StartError;
use crate::lifecycle::departure;
use crate::lifecycle::start::{self, OpenedShard};
use crate::replication::{discovery, shared_log};
use crate::server::Server;
use crate::server::handle::{ServerHandle, ShardHandle, ShardMoved};
use crate::shard::Global;
use crate::storage::ranges::{ASSIGNED, DataRoot, remove_range};

/// Removes the members that have given up a range, so that its WAL is no longer kept for them.
pub(super) fn remove_departed_members(server: &mut Server) {
    let view = server.process_view();
    let announced = |address: &str| SharedLog::direct(address).to_owned();
    for shard in server.shards.iter_mut() {
        if view.remove_departed(shard.range(), shard.host.site_mut(), announced) {
            shard.request_commit();
        }
    }
}

/// Passes the ranges of this process to its supervisor, which restarts it with them after a crash.
fn report_held(config: &Config, held: &[u16]) {
    if let Some(on_change) = config.ranges.as_ref().and_then(|holding| holding.on_change) {
        on_change(held);
    }
}

/// Opens the shard of a range, and adds it to the server.
pub(super) fn open(server: &ServerHandle, range: u16) -> Result<OpenedShard, StartError> {
    let server = &mut *server.borrow_mut();
    let Global { config, logger, .. } = &server.global;
    let (mut shard, opened) = start::open(
        config,
        server.startup.port,
        range,
        logger,
        &mut Vec::new(),
        &|_| {},
    )?;
    shard
        .host
        .site_mut()
        .set_eviction_settings(server.shards.first().host.site().eviction_settings());
    report_held(config, &[server.shards.ranges(), vec![range]].concat());

    for (kind, name, _) in server.global.broker.subscribers() {
        shard
            .host
            .site_mut()
            .audience_mut()
            .record(kind, name, true);
    }
    server.global.tracking.configure(shard.host.site_mut());
    server.shards.add(shard);
    mark_assigned(server);

    // The new shard needs the rules for scripts.
    server.reload_users();
    // An ACL file that has become invalid since the start must not prevent a move.
    if let Err(error) = server.load_configured_users(range) {
        server.global.logger.warn(error.to_string());
    }
    server.apply_event_filter();
    Ok(opened)
}

/// Copies the server's users and functions to a new shard that has caught up.
pub(super) fn finish_acquisition(shard: &ShardHandle) {
    shard.server().borrow_mut().share_with(shard.range());
    if let Ok(shard) = shard.get() {
        shard.logger.notice("this server has it now");
    }
}

/// Returns true if a preferred successor can take over a shard. The error says why the shard cannot leave at all.
pub(super) fn find_successor(shard: &ShardHandle) -> Result<bool, String> {
    let obstacle = Departure::obstacle(shard.get().map_err(|_| "it is closed")?.host.site(), 0);
    match obstacle {
        Some(obstacle) => Err(obstacle.to_string()),
        None => Ok(departure::prefer_successors(shard)),
    }
}

/// Passes everything that only this shard has to other sites. The inner error says what is missing.
pub(super) async fn hand_over(shard: &ShardHandle) -> Result<Result<(), String>, ShardMoved> {
    discovery::announce_now(shard.server()).await;
    Ok(departure::leave(shard)
        .await?
        .map_err(|obstacle| obstacle.to_string()))
}

/// Deletes the data of a stopped process, if it was drained.
pub(crate) fn remove_last_range(server: &Server) {
    if server
        .ranges
        .as_ref()
        .is_some_and(|ranges| ranges.ownership.is_drained())
    {
        remove_directory(server, server.shards.first().directory(), &[]);
    }
}

/// Deletes the directory of a released range. `held` has the remaining ranges.
fn remove_directory(server: &Server, directory: &Path, held: &[u16]) {
    let Global { config, logger, .. } = &server.global;
    mark_assigned(server);
    report_held(config, held);

    if let Err(error) = remove_range(directory) {
        // The next start opens the range, and releases it again.
        logger.warn(format!("cannot remove `{}`: {error}", directory.display()));
    }
}

/// Closes a shard whose changes have all reached another site, and deletes its directory.
pub(super) async fn close(
    shard: ShardHandle,
    tasks: Option<JoinHandle<()>>,
) -> Result<(), ShardMoved> {
    shared_log::leave(&shard).await?;
    shard.get()?.logger.notice("this server has released it");
    let disk = shard.get()?.host.wal().disk().clone();
    let directory = shard.get()?.directory().to_owned();
    disk.finish().await;

    let range = shard.range();
    if let Some(tasks) = tasks {
        tasks.abort();
        // The tasks must be dropped before their shard. The expected result is their cancellation.
        let _ = tasks.await;
    }

    // Commands without keys have used the shard until now, and their replies can wait for its next commit.
    for replies in shard.get()?.host.take_held() {
        replies.release();
    }

    let mut server = shard.server().borrow_mut();
    server.remove_shard(range);
    remove_directory(&server, &directory, &server.shards.ranges());
    Ok(())
}

/// Records in the data directory that `--hold` no longer describes it.
pub(super) fn mark_assigned(server: &Server) {
    let data = &server.global.config.data;
    if let Err(error) = DataRoot::read(data).and_then(|root| root.mark_assigned()) {
        server.global.logger.warn(format!(
            "cannot write `{}`: {error}",
            data.join(ASSIGNED).display()
        ));
    }
}
