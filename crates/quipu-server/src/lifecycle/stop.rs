//! The clean stop of a server. Releasing a range uses some of the same steps.
//!
//! A clean stop pauses writes, drains requests, passes its homes and changes on, and sends the last replies.
//! To *drain* is to wait for the results of the *requests*: the commands that this site has submitted to a home.

use std::fs;
use std::io::{self, ErrorKind};
use std::rc::Rc;
use std::time::Duration;

use quipu_site::data_dir::{File as _, Files as _};
use quipu_site::{Site, Wal};
use tokio::time::sleep;

use crate::clock;
use crate::cluster::Ranges;
use crate::config::network::SharedLog;
use crate::error::StartError;
use crate::registry::Buffer;
use crate::replication::handshake::close_all;
use crate::replication::{discovery, shared_log};
use crate::server::{Server, ServerHandle, ShardHandle, ShardMoved};
use crate::shard::{Global, Shard, ShardHost};
use crate::storage::files::Directory;
use crate::storage::recovery::ORPHANS;
use crate::tasks::{POLL_INTERVAL, poll_until, spawn};

/// The longest time that a stop waits for the results of its requests.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(15);

/// The timeout for results while their homes are not linked. A broken link can return meanwhile.
const RELINK_TIMEOUT: Duration = Duration::from_secs(2);

/// The longest time that a stop waits until the linked sites have its changes.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest time that the stop of a leader waits for its successor.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);

/// The longest time that a stop waits for clients to take their replies.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

/// A stop's timeout for a script, departing clients, the site that takes its stocks, and the shared log.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// The time without a command after which all clients are assumed to have left.
const QUIET_PERIOD: Duration = Duration::from_millis(300);

/// The number of cells of the keyspace that are searched for stocks between two yields.
const CELLS_PER_TURN: u32 = 10_000;

const UNDRAINED: &str = "the next start puts back the elements of pops, but other replies are lost";
const STOCKS_STAY: &str =
    "no linked site can take the stocks: their units cannot be sold until this server starts again";

/// Withdraws the requests of blocked clients, and waits until the open requests have their results. The shard must get
/// no new requests meanwhile. With `redirects`, the remaining blocked clients are redirected; otherwise they keep
/// waiting. Returns false if some results have not arrived.
pub(super) async fn drain(shard: &ShardHandle, redirects: bool) -> Result<bool, ShardMoved> {
    shard.get()?.host.site.recall_requests();
    shard.get()?.notify_progress();

    let mut last_linked = clock::instant();
    let mut is_done = |shard: &Shard, _: &Global| {
        if shard
            .host
            .site
            .undrained_requests()
            .any(|is_linked| is_linked)
        {
            last_linked = clock::instant();
        }
        shard.host.site.undrained_requests().next().is_none()
            || last_linked.elapsed() >= RELINK_TIMEOUT
    };
    shard.poll_until(DRAIN_TIMEOUT, &mut is_done).await;
    let undrained = shard.get()?.host.site.undrained_requests().count();

    if redirects {
        shard.get()?.requests.redirect_blocked();
    }
    let mut are_served = |shard: &Shard, _: &Global| {
        let are_released = !shard.host.has_held_replies() || shard.host.wal.disk().has_error();
        !shard.requests.has_answers()
            && are_released
            && (!redirects || shard.requests.blocked_clients() == 0)
    };
    shard.poll_until(FLUSH_TIMEOUT, &mut are_served).await;
    Ok(undrained == 0)
}

/// Tells the site of a range its preferred successors. Returns true if one of them can take over now.
pub(super) fn prefer_successors(shard: &ShardHandle) -> bool {
    let range = shard.range();
    let view = shard.server().borrow().process_view();
    let Server { ranges, shards, .. } = &mut *shard.server().borrow_mut();
    let (Some(ranges), Some(shard)) = (ranges, shards.get_mut(range)) else {
        return false;
    };

    let members = shard.host.site.members().into_iter();
    let names = members
        .filter(|(_, address)| {
            ranges
                .ownership
                .is_successor(SharedLog::direct(address), range, &view)
        })
        .map(|(name, _)| name.as_str().into());
    shard.host.site.prefer_successors(names.collect())
}

/// Moves the homes of a shard to a linked site, and waits, with timeouts, until the peers and the shared log have all
/// its changes. Clients of other sites may be waiting for them. Returns true only if the shard is connected to a shared
/// log that has all changes.
pub(super) async fn hand_over(shard: &ShardHandle) -> Result<bool, ShardMoved> {
    let successor = shard.get()?.host.site.hand_over(clock::now());
    shard.with(Shard::commit)?;
    let end = shard.get()?.host.wal.end();

    let lagging_peers = |site: &Site| {
        let peers = site
            .peers()
            .filter(|(_, peer)| peer.is_linked() && peer.confirmed_offset() < end);
        let awaited =
            peers.filter(|(name, _)| Some(*name) == successor || site.is_reachable(name.as_str()));
        awaited
            .map(|(name, _)| name.to_string())
            .collect::<Vec<_>>()
    };
    let mut is_done = |shard: &Shard, _: &Global| {
        lagging_peers(&shard.host.site).is_empty()
            || shard.host.wal.disk().has_error()
            || shard.host.site.is_loading()
    };
    if !shard.poll_until(HANDOVER_TIMEOUT, &mut is_done).await {
        let shard = shard.get()?;
        let names = lagging_peers(&shard.host.site).join(", ");
        shard.logger.warn(format!(
            "the latest changes of this site have not reached {names}"
        ));
    }

    shard.with(Shard::commit)?;
    let lag = |shard: &Shard, global: &Global| {
        let is_connected = global.config.shared_log.is_some()
            && shard.host.site.shared_log_confirmed_offset().is_some();
        is_connected.then(|| shard.shared_log_lag())
    };
    shard
        .poll_until(STEP_TIMEOUT, &mut |shard, global| {
            lag(shard, global).unwrap_or(0) == 0
        })
        .await;
    shard.with(|shard, global| lag(shard, global) == Some(0))
}

/// Transfers the leadership of an elected home, and waits for the successor, which may need this site's vote.
pub(super) async fn transfer_leadership(shard: &ShardHandle) -> Result<(), ShardMoved> {
    let Some(successor) = shard.drive(ShardHost::transfer_leadership)? else {
        return Ok(());
    };

    let mut is_done = |shard: &Shard, _: &Global| {
        shard
            .election
            .linked_leader()
            .is_some_and(|leader| leader != shard.host.site.name())
            || shard.host.site.leadership().is_none()
    };
    if !shard.poll_until(TRANSFER_TIMEOUT, &mut is_done).await {
        shard.get()?.logger.warn(format!(
            "{successor} has not taken over as the leader: an election follows"
        ));
    }
    Ok(())
}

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

/// Transfers all units of bounded counters to another site, since nobody could sell them otherwise. Returns false if
/// no site can take them.
pub(super) async fn give_stocks_away(shard: &ShardHandle) -> Result<bool, ShardMoved> {
    let mut begin = 0;
    while begin < shard.get()?.host.site.cell_count() {
        let end = begin
            .saturating_add(CELLS_PER_TURN)
            .min(shard.get()?.host.site.cell_count());
        let are_given = shard.get()?.host.site.give_stocks_away(begin..end);
        begin = end;

        shard.with(Shard::commit)?;
        if !are_given {
            return Ok(false);
        }
        tokio::task::yield_now().await;
    }
    Ok(true)
}

/// Drains a shard of a stopping server, and passes its homes and changes on. If other servers take over its keys
/// (`has_replacement`), it also passes its stocks on. Returns the result of [`hand_over`].
async fn shut_down(shard: ShardHandle, has_replacement: bool) -> Result<bool, ShardMoved> {
    if !drain(&shard, has_replacement).await? {
        let shard = shard.get()?;
        let count = shard.host.site.undrained_requests().count();
        shard.logger.warn(format!(
            "the home has not answered {count} requests: {UNDRAINED}"
        ));
    }

    prefer_successors(&shard);
    let begin = clock::instant();
    // A new server announces its ranges before it has links.
    while has_replacement && !give_stocks_away(&shard).await? {
        if begin.elapsed() >= STEP_TIMEOUT {
            shard.get()?.logger.warn(STOCKS_STAY);
            break;
        }
        sleep(QUIET_PERIOD).await;
    }

    transfer_leadership(&shard).await?;
    shard.get()?.host.site.close_to_requests();
    hand_over(&shard).await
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
        remaining == 0 || server.shards.first().host.wal.disk().has_error()
    };

    if !poll_until(FLUSH_TIMEOUT, &mut is_done).await {
        server.borrow().global.logger.warn(format!(
            "{remaining} clients have not read their last replies"
        ));
    }
}

/// Reads the requests that the previous stop could not drain.
fn load_orphans(shard: &mut Shard) {
    let error = match fs::read(shard.directory().join(ORPHANS)) {
        Ok(bytes) if shard.host.site.adopt_orphans(&bytes, &shard.host.wal) => return,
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

    let result = match shard.host.site.save_orphans() {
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
    let Ok(disk) = shard.get().map(|shard| shard.host.wal.disk().clone()) else {
        return Ok(());
    };
    if disk.finish().await {
        Ok(())
    } else {
        shard.get().map_or(Ok(()), |shard| Err(shard.unsaved()))
    }
}

/// Loads the orphans of the previous stop, waits for a signal or `SHUTDOWN`, and then stops cleanly. If a script is
/// still paused after a timeout, the stop neither drains the shards nor hands them over.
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
            .map(|shard| spawn(shut_down(shard.clone(), has_replacement)))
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
