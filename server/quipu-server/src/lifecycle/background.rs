//! The background tasks of the server and of each shard. Those of a shard end when it moves away.

use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use tokio::signal::unix::Signal;
use tokio::task::{JoinHandle, LocalSet, spawn_blocking, spawn_local, yield_now};
use tokio::time::{MissedTickBehavior, sleep};

use super::ownership;
use super::start::OpenedShard;
use crate::clock::{delay, instant};
use crate::replication::relay::relay_all;
use crate::replication::{handshake, probe, shared_log};
use crate::server::Server;
use crate::server::eviction::{enforce_maxmemory, is_eviction_blocked};
use crate::server::handle::{ServerHandle, ShardHandle, ShardMoved, wait_for_script};
use crate::settings::comparison::{FileComparison, present_user_lines};
use crate::shard::saves::{chunk_queue, write_rdb};
use crate::shard::{Shard, ShardHost};
use crate::tasks::{TICK, essential, spawn};

/// A commit follows after this many consecutive yields in which no client sent a command.
const QUIET_YIELDS: usize = 2;

/// The maximum number of yields to clients between a change and its commit. Larger frames cost less per change.
const MAX_YIELDS: usize = 16;

/// The maximum number of commands that a commit waits for. Larger frames would only need more memory.
const MAX_GROUP_COMMANDS: u64 = 1000;

/// The smallest and the largest chunk of a snapshot or of `dump.rdb`. Clients are served between chunks.
const MIN_CHUNK: usize = 16 << 10;
const MAX_CHUNK: usize = 256 << 10;

/// The approximate speed at which keys are serialized.
const BYTES_PER_MICROSECOND: u128 = 256;

/// The interval at which a task retries while eviction is held back.
const RETRY_INTERVAL: Duration = Duration::from_millis(2);

/// The interval at which the files of certificates, secrets and settings are checked for changes.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// Spawns all background tasks of a server that has just started.
pub(crate) fn spawn_all(server: &ServerHandle, opened: Vec<OpenedShard>) {
    spawn(essential(reload_certificates(Rc::clone(server))));
    spawn(essential(reload_secrets(Rc::clone(server))));
    spawn(essential(compare_settings(Rc::clone(server))));
    spawn(essential(probe::probe_all(Rc::clone(server))));
    spawn(essential(ownership::watch_for_split(Rc::clone(server))));

    if server.borrow().ranges.is_none() {
        for opened in opened {
            spawn_shard(server, opened);
        }
        return;
    }

    let mut tasks = BTreeMap::new();
    for opened in opened {
        tasks.insert(opened.range, spawn_movable(server, opened));
    }
    spawn(essential(relay_all(Rc::clone(server))));
    spawn(essential(ownership::drive(Rc::clone(server), tasks)));
}

/// Spawns the tasks of a shard as one task, which can be aborted.
pub(super) fn spawn_movable(server: &ServerHandle, opened: OpenedShard) -> JoinHandle<()> {
    let tasks = LocalSet::new();
    let guard = tasks.enter();
    spawn_shard(server, opened);
    drop(guard);
    spawn(tasks)
}

/// Spawns all background tasks of a shard. A panic in any of them ends the process.
fn spawn_shard(server: &ServerHandle, opened: OpenedShard) {
    let shard = ShardHandle::new(server, opened.range);
    spawn_local(essential(commit_all(shard.clone())));
    spawn_local(essential(release_all(shard.clone())));
    spawn(essential(tick_all(shard.clone())));
    spawn(essential(evict_all(shard.clone())));
    spawn(essential(save_all(shard.clone())));
    spawn(essential(shared_log::serve(
        shard.clone(),
        opened.effects.engine_requests,
    )));
    spawn(essential(handshake::dial_all(shard, opened.effects.dials)));
}

/// Commits on request, and then continues any running snapshot. This is a group commit: it first yields to the clients,
/// so that their changes share one frame.
async fn commit_all(shard: ShardHandle) -> Result<(), ShardMoved> {
    let requested = shard.get()?.commit_requested();
    loop {
        requested.notified().await;

        // Other clients may have sent commands meanwhile. Their changes go into the same frame.
        let first = shard.global().counters.commands;
        let mut commands = first;
        let mut quiet = 0;
        for _ in 0..MAX_YIELDS {
            yield_now().await;
            let before = std::mem::replace(&mut commands, shard.global().counters.commands);
            quiet = if commands == before { quiet + 1 } else { 0 };
            if quiet == QUIET_YIELDS || commands.saturating_sub(first) >= MAX_GROUP_COMMANDS {
                break;
            }
        }

        shard.with(Shard::commit)?;

        let mut size = MIN_CHUNK;
        while shard.drive(|host, cx| host.save_snapshot_chunk(size, cx))? {
            size = yield_between_chunks().await;
        }
    }
}

/// Lets the other tasks run, and returns the size of the next chunk of a snapshot or of `dump.rdb`.
async fn yield_between_chunks() -> usize {
    let begin = instant();
    yield_now().await;
    chunk_size(begin.elapsed())
}

/// Returns the size of a chunk that takes about as long as the turn of the other tasks did.
///
/// Under a light load, chunks are small, so a request hardly waits for one. Under a heavy load they grow, so that the
/// snapshot gets about half of the thread, and ends before the writes have made the next one due.
fn chunk_size(turn: Duration) -> usize {
    let size = usize::try_from(turn.as_micros() * BYTES_PER_MICROSECOND).unwrap_or(MAX_CHUNK);
    size.clamp(MIN_CHUNK, MAX_CHUNK)
}

/// Resumes replies, writes and links whenever the disk thread reports progress.
async fn release_all(shard: ShardHandle) -> Result<(), ShardMoved> {
    let mut progress = shard.get()?.host.wal().disk().progress();
    while progress.changed().await.is_ok() {
        shard.drive(ShardHost::on_disk_progress)?;
    }
    Ok(())
}

/// Runs a shard's periodic work, and removes its expired keys.
async fn tick_all(shard: ShardHandle) -> Result<(), ShardMoved> {
    let mut ticks = tokio::time::interval(TICK);
    // After a long tick, others would follow at once, and clients and links would wait for all of them.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        shard.server().borrow_mut().tick(shard.range());

        // A long purge continues after the next tick. Without ticks, peers would get no heartbeats.
        let next_tick = tokio::time::Instant::now() + TICK;
        while shard.with(Shard::expire)? && tokio::time::Instant::now() < next_tick {
            yield_now().await;
        }
    }
}

/// Continues to evict keys between the turns of clients.
async fn evict_all(shard: ShardHandle) -> Result<(), ShardMoved> {
    let wake = Rc::clone(shard.get()?.eviction_waker());
    loop {
        wake.notified().await;
        if is_eviction_blocked(&shard.server().borrow()) {
            sleep(RETRY_INTERVAL).await;
        } else {
            yield_now().await;
        }
        enforce_maxmemory(&mut shard.server().borrow_mut(), shard.range());
    }
}

/// Writes `dump.rdb` whenever a client requests it.
async fn save_all(shard: ShardHandle) -> Result<(), ShardMoved> {
    let requested = shard.get()?.saves.requested();
    loop {
        while shard.get()?.saves.is_running() {
            // A snapshot must not contain only part of a script's changes.
            wait_for_script(shard.server()).await;
            shard.with(|shard, _| shard.saves.begin(shard.host.site_mut()))?;
            let result = save(&shard).await;
            shard.with(|shard, _| {
                shard.saves.end(result);
                shard.notify_progress();
            })?;
        }
        requested.notified().await;
    }
}

/// Exports a shard in chunks to a thread that writes `dump.rdb`. Commits before each chunk.
async fn save(shard: &ShardHandle) -> io::Result<()> {
    let directory = shard.get()?.directory().to_owned();
    let version = shard.get()?.host.site().export_version();
    let (sender, chunks) = chunk_queue();
    let file = spawn_blocking(move || write_rdb(&directory, version, &chunks));

    let mut size = MIN_CHUNK;
    loop {
        // The committing task yields several times before it commits. Replies would wait for a chunk each time.
        shard.with(Shard::commit)?;

        let chunk = shard.get()?.host.site_mut().export_chunk(size);
        let (mut bytes, is_last) = chunk.ok_or_else(|| {
            io::Error::other("the data was replaced by a snapshot from another site")
        })?;

        if is_last {
            shard.with(|shard, _| note_omissions(shard, &mut bytes))?;
        }
        if !sender.send(bytes, is_last).await {
            // The thread has failed, and returns the reason.
            shard.get()?.host.site_mut().cancel_export();
            return file.await?;
        }
        if is_last {
            return file.await?;
        }
        size = yield_between_chunks().await;
    }
}

/// Names the state that an export has left out: at the end of its last chunk, and in the log.
fn note_omissions(shard: &mut Shard, chunk: &mut Vec<u8>) {
    let omissions = shard.host.site_mut().take_export_omissions();
    for omission in &omissions {
        omission.put(chunk);
    }

    if !omissions.is_empty() {
        let list: Vec<_> = omissions.iter().map(ToString::to_string).collect();
        shard.logger.warn(format!(
            "the RDB file lacks {}: `quipu backup` and `quipu split` keep everything",
            list.join(", ")
        ));
    }
}

/// Reads the certificates again when their files change. After a failure, it keeps trying.
async fn reload_certificates(server: ServerHandle) {
    loop {
        sleep(delay(RELOAD_INTERVAL)).await;
        let mut server = server.borrow_mut();
        if server.certificates.is_current(&server.global.config.tls) {
            server.certificate_error = None;
        } else if server.reload_certificates().is_ok() {
            server
                .global
                .logger
                .notice("TLS: the certificates were reloaded");
        }
    }
}

/// Keeps comparing the configuration file with the settings in effect.
async fn compare_settings(server: ServerHandle) {
    let mut comparison = FileComparison::default();
    loop {
        sleep(delay(RELOAD_INTERVAL)).await;
        comparison.update(&mut server.borrow_mut());
    }
}

/// Does the work of `ACL LOAD` at each signal. An operator who has lost all passwords needs that.
pub(crate) async fn load_users_on(mut signal: Signal, server: ServerHandle) {
    while signal.recv().await.is_some() {
        wait_for_script(&server).await;
        let server = &mut *server.borrow_mut();
        let load = |server: &mut Server| -> Result<(), Box<dyn Error>> {
            let lines = present_user_lines(server)?;
            for range in server.shards.ranges() {
                server.load_users(range, &lines)?;
            }
            Ok(())
        };
        if let Err(error) = load(server) {
            let message = format!("the configured users are not in effect: {error}");
            server.global.logger.warn(message);
        }
    }
}

/// Keeps reading the file of secrets. New secrets apply to new connections, and established ones stay.
async fn reload_secrets(server: ServerHandle) {
    loop {
        sleep(delay(RELOAD_INTERVAL)).await;
        let Server { global, drift, .. } = &mut *server.borrow_mut();
        let result = global
            .config
            .read_secret_file()
            .map_err(|error| error.to_string());

        match &result {
            Ok(true) => {
                global.signer.set_secrets(&global.config);
                let ids = global.config.secret_ids();
                global
                    .logger
                    .notice(format!("the secrets were reloaded, and have the ids {ids}"));
            }
            Err(error) if drift.secret_error.as_ref() != Some(error) => {
                global
                    .logger
                    .warn(format!("{error}; the previous secrets stay in use"));
            }
            _ => {}
        }
        drift.secret_error = result.err();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_grow_with_the_load_within_their_limits() {
        let sizes =
            [0, 20, 250, 60_000_000].map(|micros| chunk_size(Duration::from_micros(micros)));
        assert_eq!(sizes, [MIN_CHUNK, MIN_CHUNK, 64_000, MAX_CHUNK]);
    }
}
