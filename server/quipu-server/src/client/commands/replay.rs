//! `QUIPU.REPLAY`: the server's side of following a Redis and of importing its commands.
//!
//! The TTLs of replayed commands are *held*, which means that their keys do not expire, only while a replaying
//! connection is open. A Unix signal, a crash or a restart therefore cannot leave keys that never expire.

use quipu_site::Site;
use quipu_store::{CommandSpec, ReplayCall, Translation, split_by_key};

use super::{OK, Response, Result, SYNTAX, find, is, text};
use crate::acl::CallContext;
use crate::client::fan_out::with_range_restored;
use crate::client::session::Session;
use crate::migration::import::destination;
use crate::migration::state::MAX_RELEASED;
use crate::server::Server;
use crate::server::eviction::recheck_if_full;
use crate::shard::Global;
use crate::slots::slot;

const CROSS_SHARD: &str = "ERR the command reads a key of another shard";

/// `QUIPU.REPLAY BEGIN`, `QUIPU.REPLAY database command [argument ...]` and `QUIPU.REPLAY END`.
///
/// An error means that the result differs from that in Redis. `END` replies 1 if it must be called again.
pub(super) fn replay(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    args: &[&[u8]],
) -> Result {
    let database = text(args[0]).parse().ok();
    with_range_restored(server, session, range, |server, session| {
        match (args, database) {
            ([arg], _) if is(arg, "begin") => {
                add_replayer(server, session);
                OK
            }
            ([arg], _) if is(arg, "end") => end(server, session).map(Response::from),
            ([_, call @ ..], Some(database)) if !call.is_empty() => {
                add_replayer(server, session);
                let calls = split_by_key(call);
                first_error(
                    calls
                        .iter()
                        .map(|call| route(server, session, database, call)),
                )?;
                OK
            }
            _ => Err(SYNTAX.into()),
        }
    })
}

/// Evaluates all results, and returns the first error.
fn first_error(results: impl Iterator<Item = Result<()>>) -> Result<()> {
    results.reduce(Result::and).unwrap_or(Ok(()))
}

/// `QUIPU.REPLAY END`: unregisters the client as a replayer. Unless another client still replays, it then releases a
/// limited number of held TTLs in each shard. Returns true if more may remain.
fn end(server: &mut Server, session: &mut Session) -> Result<bool> {
    let Global {
        migration, clients, ..
    } = &mut server.global;
    if migration.retain_replayers(&|id| id != session.client().id && clients.get(id).is_some()) {
        return Ok(false);
    }

    let mut has_more = false;
    for range in server.shards.ranges() {
        let (shard, global) = session.use_shard(server, range)?;
        shard.check_can_write()?;
        has_more |= shard.host.site_mut().release_expiries(MAX_RELEASED);
        session.record_write(shard, global);
    }
    Ok(has_more)
}

/// Runs a command in the shard of its keys. Other servers' keys are skipped: each server replays its own.
///
/// A command without keys runs in every shard. One whose keys can be in several ranges does not run, and fails at the
/// server that holds its destination key. If it moves data, the data is still removed from its source key.
fn route(
    server: &mut Server,
    session: &mut Session,
    database: usize,
    args: &[&[u8]],
) -> Result<()> {
    let Some(all) = server.global.config.range(0) else {
        return run(
            server,
            session,
            server.shards.first().range(),
            database,
            args,
        );
    };

    let command = find(args);
    // An unknown command comes from a newer Redis. Assume that its first argument is its key.
    let keys = command.map_or_else(
        || args.get(1).copied().into_iter().collect(),
        |known| known.keys_of(args),
    );
    let ranges: Vec<u16> = keys
        .iter()
        .map(|key| all.of_slot(slot(key)).number)
        .collect();
    let has_patterns = command.is_some_and(CommandSpec::reads_by_pattern)
        && args.iter().skip(2).any(|arg| arg.contains(&b'*'));

    let mut run_in = |server: &mut Server, range, args: &[&[u8]]| {
        if server.shards.holds(range) {
            run(server, session, range, database, args)
        } else {
            Ok(())
        }
    };
    let Some(&first) = ranges.first() else {
        return first_error(
            server
                .shards
                .ranges()
                .into_iter()
                .map(|range| run_in(server, range, args)),
        );
    };
    if !has_patterns && ranges.iter().all(|range| *range == first) {
        return run_in(server, first, args);
    }

    // The keys are in several ranges, so the command cannot run. A command that moves data still removes it from its
    // source key. Only the holder of the destination key reports the error.
    if let Some(removal) = command.and_then(|command| command.source_removal(&args[1..])) {
        run_in(server, first, &[removal.as_bytes(), args[1]])?;
    }
    let written = ranges[destination(command, ranges.len())];
    if server.shards.holds(written) {
        Err(CROSS_SHARD.into())
    } else {
        Ok(())
    }
}

/// Runs a command in a range. It is not forwarded to a home, because Redis has made the decision.
fn run(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    database: usize,
    args: &[&[u8]],
) -> Result<()> {
    let site = session.use_shard(server, range)?.0.host.site_mut();
    let Translation {
        calls, divergence, ..
    } = site.translate_replayed(site.database(database)?, args);
    let result = first_error(
        calls
            .iter()
            .map(|call| run_call(server, session, range, database, call)),
    );

    let (shard, global) = server.shard_mut(range)?;
    session.finish_write(shard, global);
    result.and(divergence.map_or(Ok(()), |reason| Err(reason.into())))
}

/// Checks and runs one of the calls that a replayed command was translated to.
fn run_call(
    server: &mut Server,
    session: &Session,
    range: u16,
    database: usize,
    call: &ReplayCall<'_>,
) -> Result<()> {
    let database = server.site(range)?.database(database)?;
    let args = call.args();
    let Some(command) =
        find(&args).filter(|command| command.is_store() && command.takes(args.len()))
    else {
        return server.site_mut(range)?.run_replayed(database, call);
    };

    if command.is_script() || command.has_reserved_key(&args) {
        return Err("ERR a script or a reserved key cannot be replayed".into());
    }
    if server.acl.renames.hides(args[0]) && !session.client().is_own() {
        return Err("ERR `rename-command` hides this command, so it cannot be replayed".into());
    }
    server.check_permission(session.client(), command, &args, CallContext::Sent)?;

    // This evicts keys if memory is full. The check below reports the result.
    recheck_if_full(server, range);
    let (shard, global) = server.shard_mut(range)?;
    if shard.check_available(true, command.grows).is_err() {
        shard.check_call(command, &args)?;
    }
    shard.check_removal(command, &args)?;

    let result = shard.host.site_mut().run_replayed(database, call);
    shard.publish_events(global);
    result
}

/// Registers the client as a replayer. The first one makes all shards hold their TTLs.
fn add_replayer(server: &mut Server, session: &Session) {
    if server.global.migration.add_replayer(session.client().id) {
        server.shards.sites_mut().for_each(Site::begin_replay);
    }
}
