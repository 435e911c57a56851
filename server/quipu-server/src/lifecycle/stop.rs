//! The clean stop of a server. It pauses writes, runs the [`departure`] of each shard, and sends the last replies.

use std::fs;
use std::io::{self, ErrorKind};
use std::rc::Rc;
use std::time::Duration;

use quipu_site::data_dir::{File as _, Files as _};
use tokio::time::sleep;

use super::departure::{self, FLUSH_TIMEOUT};
use crate::clock;
use crate::cluster::Ranges;
use crate::error::StartError;
use crate::registry::Buffer;
use crate::replication::handshake::close_all;
use crate::replication::{discovery, shared_log};
use crate::server::{Server, ServerHandle, ShardHandle, ShardMoved};
use crate::shard::Shard;
use crate::storage::files::Directory;
use crate::storage::recovery::ORPHANS;
use crate::tasks::{POLL_INTERVAL, poll_until, spawn};

/// A stop's timeout for a script, and for redirected clients.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// The time without a command after which all clients are assumed to have left.
const QUIET_PERIOD: Duration = Duration::from_millis(300);

/// Redirects the clients to the other holders of this server's ranges, and waits until commands stop arriving. Returns
/// false at once if the keys are not sharded, or some range has no other holder.
async fn redirect_clients(server: &ServerHandle) -> bool {
    let can_leave = server
        .borrow_mut()
        .ranges
        .as_mut()
        .is_some_and(Ranges::leave);
    if !can_leave {
        return false;
    }
    discovery::announce_now(server).await;

    let begin = clock::instant();
    let mut commands = u64::MAX;
    while begin.elapsed() < STEP_TIMEOUT {
        let previous = commands;
        commands = server.borrow().global.counters.commands;
        if commands == previous {
            break;
        }
        sleep(QUIET_PERIOD).await;
    }
    true
}

/// Pauses all commands, and closes each client's connection once its replies are sent. Gives up after
/// [`FLUSH_TIMEOUT`].
async fn close_clients(server: &ServerHandle) {
    server.borrow_mut().global.pause.until_stop(true);
    // Responses over HTTP pass through several tasks.
    sleep(POLL_INTERVAL).await;

    let last = server.borrow().global.clients.last_id();
    let mut remaining = 0;
    let mut is_done = || {
        let server = server.borrow();
        let clients = server
            .global
            .clients
            .iter()
            .filter(|client| client.id <= last);
        for client in clients
            .clone()
            .filter(|client| client.buffers.get(Buffer::Output) == 0)
        {
            client.kill();
        }
        remaining = clients.count();
        remaining == 0 || server.shards.first().host.wal().disk().has_error()
    };

    if !poll_until(FLUSH_TIMEOUT, &mut is_done).await {
        server.borrow().global.logger.warn(format!(
            "{remaining} clients have not read their last replies"
        ));
    }
}

/// Reads the requests that the previous stop could not finish.
fn load_orphans(shard: &mut Shard) {
    let error = match fs::read(shard.directory().join(ORPHANS)) {
        Ok(bytes) if shard.host.adopt_orphans(&bytes) => return,
        Ok(_) => "it is damaged".to_owned(),
        Err(error) if error.kind() == ErrorKind::NotFound => return,
        Err(error) => error.to_string(),
    };
    shard.logger.warn(format!(
        "cannot read `{ORPHANS}`, so jobs may be lost: {error}"
    ));
}

/// Saves the requests that have no result, or removes the file if there are none.
fn save_orphans(shard: &Shard) {
    let directory = Directory(shard.directory().to_owned());
    let save = |bytes: Vec<u8>| {
        let file = directory.create(ORPHANS)?;
        file.append(&bytes)
            .and_then(|()| file.sync())
            .and_then(|()| directory.sync())
    };

    let result = match shard.host.site().save_orphans() {
        Some(bytes) => save(bytes),
        None => directory.remove(ORPHANS),
    };
    if let Err(error) = result {
        shard
            .logger
            .warn(format!("cannot write `{ORPHANS}`: {error}"));
    }
}

/// Ends the links of a shard, and saves the requests that have no result.
async fn disconnect(shard: &ShardHandle) -> Result<(), ShardMoved> {
    shard.with(Shard::commit)?;
    close_all(shard).await?;
    shared_log::leave(shard).await?;
    // Late results can have returned popped elements to their keys.
    shard.with(Shard::commit)?;
    shard.with(|shard, _| save_orphans(shard))
}

/// Commits a shard's changes, and waits until the disk has them. A shard that has moved away has none.
pub(super) async fn sync_wal(shard: &ShardHandle) -> Result<(), StartError> {
    _ = shard.with(Shard::commit);
    let Ok(disk) = shard.get().map(|shard| shard.host.wal().disk().clone()) else {
        return Ok(());
    };
    if disk.finish().await {
        Ok(())
    } else {
        shard.get().map_or(Ok(()), |shard| Err(shard.unsaved()))
    }
}

/// Loads the orphans of the previous stop, waits for a signal or `SHUTDOWN`, and then stops cleanly. If a script is
/// still paused after a timeout, the stop neither awaits open requests nor hands the shards over.
///
/// # Errors
/// [`StartError::Unsaved`] if a disk refuses the latest changes.
pub(crate) async fn wait(
    server: &ServerHandle,
    signal: impl Future<Output = ()>,
) -> Result<(), StartError> {
    server.borrow_mut().shards.iter_mut().for_each(load_orphans);
    let stop = Rc::clone(&server.borrow().stop);
    tokio::select! { () = signal => {}, () = stop.notified() => {} }

    let has_replacement = redirect_clients(server).await;
    // Writes that are acknowledged from now on could not reach the other sites any more.
    server.borrow_mut().global.pause.until_stop(false);

    // Links and commits wait for a script. If it keeps the server busy, the stop drops it with its changes.
    let mut is_done = || {
        let Server {
            global, tunables, ..
        } = &*server.borrow();
        !global.script.is_paused() || global.script.busy_error(tunables.script_timeout).is_some()
    };
    poll_until(STEP_TIMEOUT, &mut is_done).await;

    let shards: Vec<_> = server
        .borrow()
        .shards
        .ranges()
        .into_iter()
        .map(|range| ShardHandle::new(server, range))
        .collect();
    if !server.borrow().global.script.is_paused() {
        let tasks: Vec<_> = shards
            .iter()
            .map(|shard| spawn(departure::stop(shard.clone(), has_replacement)))
            .collect();
        for task in tasks {
            if let Err(error) = task.await {
                server
                    .borrow()
                    .global
                    .logger
                    .warn(format!("the stop is incomplete: {error}"));
            }
        }
        close_clients(server).await;
    }

    for shard in &shards {
        // A shard that has just moved away has no links.
        _ = disconnect(shard).await;
    }

    let mut result = Ok(());
    for shard in &shards {
        result = sync_wal(shard).await.and(result);
    }
    result
}

/// Installs the signal handlers. The future completes at the first SIGINT or SIGTERM.
///
/// # Errors
/// [`StartError::Runtime`] if the handler of either cannot be installed.
pub(crate) fn signal() -> Result<impl Future<Output = ()>, StartError> {
    use tokio::signal::unix::{SignalKind, signal};
    // Without a handler, a file size limit would end the process. Writes now fail as on a full disk.
    let size = signal(SignalKind::from_raw(rustix::process::Signal::XFSZ.as_raw()));
    // As in Redis, a closed terminal or a log rotation does not end the server.
    let hangup = signal(SignalKind::hangup());

    let failed = |error: io::Error| {
        StartError::Runtime(io::Error::other(format!(
            "signals cannot be handled: {error}"
        )))
    };
    let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;

    Ok(async move {
        let _handled = (size, hangup);
        tokio::select! { _ = interrupt.recv() => {}, _ = terminate.recv() => {} }
    })
}
