//! Acquiring and releasing ranges of keys while the server runs.

use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use quipu_site::Wal;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::background::spawn_movable;
use super::start::{self, OpenedShard};
use super::{assignment, stop};
use crate::cluster::Ranges;
use crate::cluster::assignment::DrainStage;
use crate::config::Config;
use crate::config::network::SharedLog;
use crate::error::StartError;
use crate::replication::{discovery, shared_log};
use crate::server::Server;
use crate::server::handle::{ServerHandle, ShardHandle, ShardMoved, wait_for_script};
use crate::shard::{Global, Shard};
use crate::storage::ranges::remove_range;
use crate::tasks::{poll_until, spawn};

/// The interval at which the server checks for moves, and for their progress.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The time in which another site must be ready for a released range, or confirm all its changes.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(3);

/// The longest time that a drained process waits until the layout shows that.
const RECORD_TIMEOUT: Duration = Duration::from_secs(5);

/// The next change of the held ranges.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RangeMove {
    Acquire(u16),
    Release(u16),
}

/// Acquires and releases ranges according to the setting `hold`, until the server is drained. Also removes the members
/// that have given up a range, and spawns [`merge_all`]. `tasks` has the background task of each shard.
pub(super) async fn move_all(server: ServerHandle, mut tasks: BTreeMap<u16, JoinHandle<()>>) {
    spawn(merge_all(Rc::clone(&server)));
    loop {
        sleep(CHECK_INTERVAL).await;
        wait_for_script(&server).await;
        remove_departed_members(&mut server.borrow_mut());

        let next = next_move(&server.borrow());
        match next {
            Some(RangeMove::Acquire(range)) => match open(&server, range) {
                Ok(opened) => {
                    tasks.insert(range, spawn_movable(&server, opened));
                    catch_up(&ShardHandle::new(&server, range)).await;
                }
                Err(error) => {
                    server
                        .borrow()
                        .global
                        .logger
                        .warn(format!("cannot take range {range}: {error}"));
                    change_ranges(&server, |ranges| ranges.cancel(range));
                }
            },
            Some(RangeMove::Release(range)) => {
                await_successor(&ShardHandle::new(&server, range)).await;
                if next_move(&server.borrow()) != next {
                    continue;
                }

                change_ranges(&server, |ranges| ranges.begin_release(range));
                // Only this task removes shards, so the shard is there until it does.
                _ = release(&ShardHandle::new(&server, range), &mut tasks).await;
                if server
                    .borrow()
                    .ranges
                    .as_ref()
                    .is_some_and(Ranges::is_drained)
                {
                    return;
                }
                change_ranges(&server, |ranges| ranges.end_release(range));
            }
            None => {}
        }
    }
}

fn change_ranges(server: &ServerHandle, change: impl FnOnce(&mut Ranges)) {
    if let Some(ranges) = &mut server.borrow_mut().ranges {
        change(ranges);
    }
}

/// Keeps the users and functions of all shards the same, also during a move.
async fn merge_all(server: ServerHandle) {
    loop {
        server.borrow_mut().merge_shared();
        sleep(CHECK_INTERVAL).await;
    }
}

/// Removes the members that have given up a range, so that its WAL is no longer kept for them.
fn remove_departed_members(server: &mut Server) {
    let Some(ranges) = &server.ranges else { return };
    for shard in server
        .shards
        .iter_mut()
        .filter(|shard| shard.has_caught_up())
    {
        for (name, address) in shard.host.site.members() {
            let is_gone = name != shard.host.site.name().as_str()
                && ranges.has_left(SharedLog::direct(&address), shard.range());
            // It fails while the site is still linked, and is tried again.
            if is_gone && shard.host.site.forget(&name) == Ok(true) {
                shard.request_commit();
            }
        }
    }
}

/// Returns the next move towards the wanted ranges, acquisitions first, once the layout has them. A range is released
/// only if another server holds it and will keep it. Only a drain releases the server's last range.
fn next_move(
    Server {
        ranges,
        shards,
        global,
        ..
    }: &Server,
) -> Option<RangeMove> {
    let ranges = ranges.as_ref()?;
    let start = global.config.ranges.as_ref()?.start.id;
    if !ranges.is_recorded(&shards.ranges()) && !global.config.is_witness() {
        return None;
    }

    if let Some(range) = ranges.wanted().iter().find(|range| !shards.holds(**range)) {
        return Some(RangeMove::Acquire(*range));
    }
    if !shards.has_several() && ranges.assignment.drain != DrainStage::Requested {
        return None;
    }

    let can_release = |range: &u16| {
        !ranges.wanted().contains(range)
            && ranges.other_holder(*range).is_some()
            && ranges
                .layout()
                .is_none_or(|layout| layout.allows_release(start, *range))
    };
    shards
        .ranges()
        .into_iter()
        .find(can_release)
        .map(RangeMove::Release)
}

/// Passes the ranges of this process to its supervisor, which restarts it with them after a crash.
fn report_held(config: &Config, held: &[u16]) {
    if let Some(on_change) = config.ranges.as_ref().and_then(|holding| holding.on_change) {
        on_change(held);
    }
}

/// Opens the shard of a range, and adds it to the server.
fn open(server: &ServerHandle, range: u16) -> Result<OpenedShard, StartError> {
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
        .site
        .set_eviction_settings(server.shards.first().host.site.eviction_settings());
    report_held(config, &[server.shards.ranges(), vec![range]].concat());

    for (kind, name, _) in server.global.broker.subscribers() {
        shard.host.site.audience_mut().record(kind, name, true);
    }
    server.global.tracking.configure(&mut shard.host.site);
    server.shards.add(shard);
    assignment::mark_assigned(server);

    // The new shard needs the rules for scripts.
    server.reload_users();
    // An ACL file that has become invalid since the start must not prevent a move.
    if let Err(error) = server.load_configured_users(range) {
        server.global.logger.warn(error.to_string());
    }
    server.apply_event_filter();
    Ok(opened)
}

/// Waits until a new shard has caught up, and copies the server's users and functions to it. Returns early if the range
/// is no longer wanted.
async fn catch_up(shard: &ShardHandle) {
    let server = shard.server();
    while shard.get().is_ok_and(|shard| !shard.has_caught_up()) {
        let is_wanted = server
            .borrow()
            .ranges
            .as_ref()
            .is_some_and(|ranges| ranges.wanted().contains(&shard.range()));
        if !is_wanted {
            return;
        }
        sleep(CHECK_INTERVAL).await;
    }

    wait_for_script(server).await;
    server.borrow_mut().share_with(shard.range());
    if let Ok(shard) = shard.get() {
        shard.logger.notice("this server has it now");
    }
}

/// Waits until a preferred successor can take over a range. A new holder announces the range before it has links.
async fn await_successor(shard: &ShardHandle) {
    poll_until(TAKEOVER_TIMEOUT, &mut || stop::prefer_successors(shard)).await;
    wait_for_script(shard.server()).await;
}

/// Waits for a shard's open requests to homes, passes its leadership, stocks and homes on, and closes it. If a step
/// fails, or no site confirms the latest changes in time, the shard stays and the caller tries again.
async fn release(
    shard: &ShardHandle,
    tasks: &mut BTreeMap<u16, JoinHandle<()>>,
) -> Result<(), ShardMoved> {
    discovery::announce_now(shard.server()).await;
    let is_drained = stop::drain(shard, true).await?;
    wait_for_script(shard.server()).await;
    stop::transfer_leadership(shard).await?;
    if !(is_drained && stop::give_stocks_away(shard).await? && stop::hand_over(shard).await?) {
        return Ok(());
    }

    // Wait for a site to confirm the changes. The shared log is not enough, because it can lose its latest messages.
    let end = shard.get()?.host.wal.end();
    let mut is_taken_over = |shard: &Shard, _: &Global| {
        shard
            .host
            .site
            .peers()
            .any(|(_, peer)| peer.is_linked() && peer.confirmed_offset() >= end)
    };
    if !shard.poll_until(TAKEOVER_TIMEOUT, &mut is_taken_over).await {
        return Ok(());
    }

    if shard.server().borrow().shards.has_several() {
        return close(shard, tasks).await;
    }
    end_drain(shard.server()).await;
    Ok(())
}

/// Stops a process whose last range another server has taken, unless the drain was cancelled meanwhile. Its
/// announcement without ranges makes the others remove it from the members.
async fn end_drain(server: &ServerHandle) {
    match &mut server.borrow_mut().ranges {
        Some(ranges) if ranges.assignment.drain == DrainStage::Requested => {
            ranges.assignment.drain = DrainStage::Done;
        }
        _ => return,
    }

    let mut is_recorded = || {
        server
            .borrow()
            .ranges
            .as_ref()
            .is_none_or(|ranges| ranges.is_recorded(&[]))
    };
    poll_until(RECORD_TIMEOUT, &mut is_recorded).await;

    let server = server.borrow();
    server
        .global
        .logger
        .notice("other servers have taken all ranges, so this one stops");
    server.stop.notify_one();
}

/// Deletes the data of a stopped process, if it was drained.
pub(crate) fn remove_last_range(server: &Server) {
    if server.ranges.as_ref().is_some_and(Ranges::is_drained) {
        remove_directory(server, server.shards.first().directory(), &[]);
    }
}

/// Deletes the directory of a released range. `held` has the remaining ranges.
fn remove_directory(server: &Server, directory: &Path, held: &[u16]) {
    let Global { config, logger, .. } = &server.global;
    assignment::mark_assigned(server);
    report_held(config, held);

    if let Err(error) = remove_range(directory) {
        // The next start opens the range, and releases it again.
        logger.warn(format!("cannot remove `{}`: {error}", directory.display()));
    }
}

/// Closes a shard whose changes have all reached another site, and deletes its directory.
async fn close(
    shard: &ShardHandle,
    tasks: &mut BTreeMap<u16, JoinHandle<()>>,
) -> Result<(), ShardMoved> {
    shared_log::leave(shard).await?;
    shard.get()?.logger.notice("this server has released it");
    let disk = shard.get()?.host.wal.disk().clone();
    let directory = shard.get()?.directory().to_owned();
    disk.finish().await;

    let range = shard.range();
    if let Some(tasks) = tasks.remove(&range) {
        tasks.abort();
        let _ = tasks.await;
    }
    change_ranges(shard.server(), |ranges| {
        _ = ranges.assignment.successors.remove(&range);
    });
    let mut server = shard.server().borrow_mut();
    server.remove_shard(range);
    remove_directory(&server, &directory, &server.shards.ranges());
    Ok(())
}
