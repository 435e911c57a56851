//! `MULTI`, `EXEC` and `WATCH`.
//!
//! A *batch* is a transaction that begins with `QUIPU.FROM`. That command advances the *position* of a source: the
//! number of its last command that has run. The rest of the transaction runs only if the position has changed. A
//! retried batch thus runs once.
//!
//! A transaction that begins with `QUIPU.ONCE` has an id, and is a *count* or a *decision*: see [`once`].

use quipu_store::once::{self, OnceKind};
use quipu_store::{BatchErrors, CommandSpec, ErrorReply, Output, SharedBytes};

use super::{OK, Response, Result};
use crate::acl::CallContext;
use crate::client::fan_out::Routed;
use crate::client::session::Session;
use crate::client::transaction::{Queued, borrowed};
use crate::cluster::route::CROSS_SLOT;
use crate::config::Config;
use crate::server::Server;
use crate::shard::Unavailable;

/// The number of bytes by which a transaction may exceed `maxmemory`, or the memory use at its start if that is higher.
const MAX_EXCESS: u64 = 128 << 20;

pub(super) fn multi(_: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    if session.transaction().is_open() {
        return Err("ERR MULTI calls can not be nested".into());
    }
    session.open_transaction();
    OK
}

pub(super) fn discard(server: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    if !session.transaction().is_open() {
        return Err("ERR DISCARD without MULTI".into());
    }
    session.end_transaction(&mut server.shards);
    OK
}

pub(super) fn watch(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    keys: &[&[u8]],
) -> Result {
    if session.transaction().is_open() {
        return Err("ERR WATCH inside MULTI is not allowed".into());
    }
    if session.transaction().watches_other_range(range) {
        return Err(CROSS_SLOT.into());
    }

    let (shard, _) = server.shard_mut(range)?;
    keys.iter().try_for_each(|key| session.watch(shard, key))?;
    OK
}

pub(super) fn unwatch(server: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    session.unwatch(&mut server.shards);
    OK
}

pub(super) fn exec(server: &mut Server, session: &mut Session, range: u16, _: &[&[u8]]) -> Result {
    if !session.transaction().is_open() {
        return Err("ERR EXEC without MULTI".into());
    }

    let result = check_and_run(server, session, range);
    session.write_deferred_tokens(server);
    let now = server.site(range)?.now();
    server.monitors.show(
        now,
        session.database(),
        &session.client().address,
        &[b"exec"],
        |_| false,
    );

    session.end_transaction(&mut server.shards);
    let (shard, global) = server.shard_mut(range)?;
    shard.serve_blocked(global);
    result
}

/// Runs the queued commands here, or forwards them to their home. Replies with null if a watched key has changed.
/// Fails if a command could not be queued, the shard is unavailable, or the keys are not served here.
fn check_and_run(server: &mut Server, session: &mut Session, range: u16) -> Result {
    let queue = session.take_queue()?;
    session.use_shard(server, range)?;
    let shard = server.shard(range)?;
    let store_commands = || {
        queue
            .iter()
            .map(|(command, _)| command)
            .filter(|command| command.is_store())
    };
    // A read replica has refused all commands that write, except scripts, which may only read.
    let writes =
        store_commands().any(|command| command.writes) && !shard.host.site().is_read_replica();
    let grows = store_commands().any(|command| command.grows);
    let mut available = shard.check_available(writes, grows);
    if shard.host.site().is_restored() && !session.has_destination() {
        let mut calls = queue.iter();
        available = available.and_then(|()| {
            calls.try_for_each(|(command, args)| shard.check_removal(command, &borrowed(args)))
        });
    }
    if let Err(error) = available {
        return Err(format!("EXECABORT Transaction discarded because of: {error}").into());
    }

    let keys = queue
        .iter()
        .flat_map(|(command, args)| command.keys_of(&borrowed(args)));
    server.check_keys(session.client(), keys)?;
    if session.transaction().watches_other_range(shard.range()) {
        return Err(CROSS_SLOT.into());
    }

    if session.transaction().has_changed_key(shard.host.site()) {
        session.out().null_array();
    } else if session.has_destination() {
        session.forward_transaction(server, range, queue)?;
    } else {
        shard.host.site().check_modes(&queue)?;
        let kind = once::classify(&queue);
        if matches!(kind, Some(OnceKind::Count { .. })) {
            session.check_local(server, range, &queue)?;
        }
        if writes {
            session.record_if_decision(server, range, &queue)?;

            // Other sites can then report their concurrent writes to these keys as races. The home does the same for a
            // forwarded transaction.
            let site = server.site_mut(range)?;
            for name in session.transaction().watched() {
                site.announce_watched(name);
            }
            site.correct_reset_keys(session.database(), &queue);
        }
        match kind {
            None => run_queue(server, session, range, queue, grows)?,
            Some(OnceKind::Count { last_write }) => {
                run_count(server, session, range, &queue, last_write)?;
            }
            Some(OnceKind::Decision) => session.decide_here(server, range, queue)?,
            Some(OnceKind::Refused(reason)) => return Err(ErrorReply::from(reason)),
        }
        if writes {
            // No command has recorded the id of a count, or the changes of a decision.
            let (shard, global) = server.shard_mut(range)?;
            session.record_write(shard, global);
        }
    }
    Ok(Response::Written)
}

/// Moves the large arguments into shared buffers, so that the store and the frames need not copy them. Returns each
/// buffer with the index of its argument, which is left empty.
fn share_large(args: &mut [Vec<u8>]) -> Vec<(usize, SharedBytes)> {
    let large = args
        .iter_mut()
        .enumerate()
        .filter(|(_, arg)| arg.len() >= SharedBytes::MIN);
    large
        .map(|(index, arg)| (index, SharedBytes::new(std::mem::take(arg))))
        .collect()
}

/// Runs a transaction. No other client runs meanwhile, because one thread serves all. Its changes go into one frame.
/// Skips a batch that has run before, and stores the errors of a new one.
fn run_queue(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    queue: Vec<Queued>,
    grows: bool,
) -> Result<()> {
    session.start_transaction(&mut server.shards);
    let limit = grows.then(|| memory_limit(server, range)).flatten();

    let start = session.out().bytes.len();
    session.out().array(queue.len());
    let mut batch = None;
    for (remaining, (command, mut args)) in (0..queue.len()).rev().zip(queue) {
        let large = share_large(&mut args);
        let mut args = borrowed(&args);
        for (index, arg) in &large {
            args[*index] = arg;
        }

        let begin = session.out().bytes.len();
        // Watch the source's key, to see below whether `QUIPU.FROM` has advanced its position.
        let begins_batch = command.begins_batch(&args[1..]);
        if begins_batch {
            // If the database is missing, the command fails too.
            let _ = session.watch(server.shard_mut(range)?.0, args[1]);
        }

        let call = Routed {
            range,
            command,
            args: &args,
        };
        run_queued(server, session, call, limit)?;

        let shard = server.shard(range)?;
        if begins_batch && !session.transaction().has_changed_key(shard.host.site()) {
            // Skip the other commands. If `QUIPU.FROM` has failed, its error is the reply. Otherwise the batch has run
            // before, and the reply is null.
            if session.out().error_at(begin).is_some() {
                session.out().bytes.drain(start..begin);
            } else {
                session.out().bytes.truncate(start);
                session.out().null_array();
            }
            break;
        }

        if begins_batch {
            batch = shard.host.site().begin_batch(&args);
        } else if let Some(batch) = &mut batch
            && let Some(error) = session.out().error_at(begin)
        {
            batch.record(&args, remaining, &String::from_utf8_lossy(&error[1..]));
        }
    }

    match batch {
        Some(batch) => store_errors(server, session, range, &batch),
        None => Ok(()),
    }
}

/// Runs a count. If its `QUIPU.ONCE` fails, that error is the reply, and nothing else runs.
fn run_count(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    queue: &[Queued],
    last_write: usize,
) -> Result<()> {
    session.start_transaction(&mut server.shards);
    let limit = memory_limit(server, range);
    let run = |server: &mut Server, session: &mut Session, commands: &[Queued]| {
        commands.iter().try_for_each(|(command, args)| {
            let args = &borrowed(args);
            run_queued(
                server,
                session,
                Routed {
                    range,
                    command,
                    args,
                },
                limit,
            )
        })
    };

    let start = session.out().bytes.len();
    session.out().array(queue.len());
    let begin = session.out().bytes.len();

    server.site_mut(range)?.begin_count(queue);
    let mut result = run(server, session, &queue[..1]);
    let is_refused = !server.site(range)?.is_count_accepted();
    if !is_refused {
        result = run(server, session, &queue[1..=last_write]);
    }
    server.site_mut(range)?.end_count();
    result?;

    if !is_refused {
        return run(server, session, &queue[last_write + 1..]);
    }
    if session.out().error_at(begin).is_some() {
        session.out().bytes.drain(start..begin);
    }
    Ok(())
}

/// Runs one command of a transaction, unless its user may not, or it can need memory beyond the `limit`.
fn run_queued(
    server: &mut Server,
    session: &mut Session,
    call: Routed<'_>,
    limit: Option<u64>,
) -> Result<()> {
    let Routed {
        range,
        command,
        args,
    } = call;
    if command.may_grow() && limit.is_some_and(|limit| used_memory(server, range) > limit) {
        session.out().error(&Unavailable::OutOfMemory.to_string());
    } else if let Err(error) =
        server.check_permission(session.client(), command, args, CallContext::Exec)
    {
        session.out().error(&error.to_string());
    } else {
        session.route(server, call)?;
    }
    Ok(())
}

/// Returns the memory use above which the commands of a new transaction fail, if they can need more. Redis has no such
/// limit, and risks an OOM kill.
fn memory_limit(server: &Server, range: u16) -> Option<u64> {
    let Config {
        max_memory,
        allocated,
        ..
    } = server.global.config;
    (max_memory > 0 && allocated.is_some()).then(|| {
        used_memory(server, range)
            .max(max_memory)
            .saturating_add(MAX_EXCESS)
    })
}

/// Returns the memory use, with the changes that wait for a commit. A transaction frees none of those until it ends.
fn used_memory(server: &Server, range: u16) -> u64 {
    server.shard(range).map_or(0, |shard| {
        let changes = shard.host.site().pending_memory() + SharedBytes::memory_in_transit();
        shard.used_memory(&server.global) + changes as u64
    })
}

/// Runs the command that stores the errors of a batch, and discards its reply. Does nothing if there is no such
/// command, or if the user may not run it.
fn store_errors(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    batch: &BatchErrors,
) -> Result<()> {
    let Some(args) = batch.command() else {
        return Ok(());
    };
    let Some(command) = CommandSpec::find(&args) else {
        return Ok(());
    };

    if server
        .check_permission(session.client(), command, &args, CallContext::Exec)
        .is_err()
    {
        return Ok(());
    }

    let end = session.out().bytes.len();
    let call = Routed {
        range,
        command,
        args: &args,
    };
    session.route(server, call)?;
    session.out().bytes.truncate(end);
    Ok(())
}
