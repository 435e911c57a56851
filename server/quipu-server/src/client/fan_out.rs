//! Routes a command to one or all shards, on a server that has several.

use quipu_site::Placement;
use quipu_store::{CommandSpec, Database, Routing, ScanCursor};

use super::commands::{self, Response, Result};
use super::session::Session;
use crate::server::Server;
use crate::shard::{Global, Shard};
use crate::slots::slot;

/// A call of a known command, with the range to which it was routed.
#[derive(Clone, Copy)]
pub(crate) struct Routed<'a> {
    pub(super) range: u16,
    pub(super) command: &'static CommandSpec,
    /// The command's name and its arguments.
    pub(super) args: &'a [&'a [u8]],
}

/// Returns the range in which a command runs: that of its first key, if this server holds it. A command without keys
/// runs in the first range, unless it belongs to a transaction or refers to the previous command.
#[inline]
pub(super) fn choose_range(server: &Server, session: &Session, args: &[&[u8]]) -> u16 {
    let first = server.shards.first().range();
    if !server.shards.has_several() {
        return first;
    }

    let previous = expected_range(server, session);
    let (Some(command), Some(ranges)) = (commands::find(args), server.global.config.range(0))
    else {
        return previous;
    };

    let key_range = command
        .keys_of(args)
        .first()
        .map(|key| ranges.of_slot(slot(key)).number);
    match key_range {
        Some(range) if server.shards.holds(range) => range,
        None if !session.transaction().is_open() && command.routing != Routing::Previous => first,
        // The keys of another server are refused with a redirection.
        _ => previous,
    }
}

/// Returns the range of the client's previous command, or the first range if that one has moved to another server.
/// In the second case, the key check of `EXEC` redirects the client.
#[inline]
pub(super) fn expected_range(server: &Server, session: &Session) -> u16 {
    session
        .previous_range(&server.shards)
        .unwrap_or(server.shards.first().range())
}

/// Calls a function that uses other shards, and then restores `range` as the range of the client's latest command.
pub(super) fn with_range_restored<T>(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    f: impl FnOnce(&mut Server, &mut Session) -> Result<T>,
) -> Result<T> {
    let result = f(server, session);
    session.use_shard(server, range)?;
    result
}

/// Calls a function with each shard, and returns the results or the first error. An error does not skip the other
/// shards. The client's reply then waits for the WALs of all shards.
pub(super) fn in_each_shard<T>(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    f: impl FnMut(&mut Shard, &mut Global) -> Result<T>,
) -> Result<Vec<T>> {
    in_shards(server.shards.ranges(), server, session, range, f)
}

/// Like [`in_each_shard`], for the shards of some ranges.
fn in_shards<T>(
    ranges: Vec<u16>,
    server: &mut Server,
    session: &mut Session,
    range: u16,
    mut f: impl FnMut(&mut Shard, &mut Global) -> Result<T>,
) -> Result<Vec<T>> {
    with_range_restored(server, session, range, |server, session| {
        let mut results = Vec::new();
        for range in ranges {
            let (shard, global) = session.use_shard(server, range)?;
            results.push(f(shard, global));
        }
        results.into_iter().collect()
    })
}

/// Handles a command with special routing: runs it in all shards or in a random one. Returns false for
/// any other command, which the caller must run in `call.range`.
pub(super) fn run(server: &mut Server, session: &mut Session, call: Routed<'_>) -> Result<bool> {
    let Routed {
        range,
        command,
        args,
    } = call;
    match command.routing {
        Routing::Random => {
            let chosen = random_range(server, session.database()).unwrap_or(range);
            session.use_shard(server, chosen)?;
            session.run(
                server,
                Routed {
                    range: chosen,
                    ..call
                },
            );
        }
        Routing::All
            if session.is_fanning_out()
                || server
                    .site(range)?
                    .needs_home(Database::STORED, command, &args[1..])
                    && server
                        .shards
                        .iter()
                        .any(|shard| shard.host.site().may_forward())
                || !session.transaction().is_running() && flushes_strong_keys(server, call) =>
        {
            session.run_at_each_home(server, call)?;
        }
        Routing::All => {
            let start = session.out().bytes.len();
            for range in server.shards.ranges() {
                let begin = session.out().bytes.len();
                session.use_shard(server, range)?;
                session.run(server, Routed { range, ..call });
                // Keep the first error, or else the first reply.
                let out = session.out();
                if out.error_at(start).is_none() && out.error_at(begin).is_some() {
                    out.bytes.drain(start..begin);
                } else if begin > start {
                    out.bytes.truncate(begin);
                }
            }
        }
        _ => return Ok(false),
    }

    session.use_shard(server, range)?;
    Ok(true)
}

/// Returns true if a command that changes all keys, such as `FLUSHALL`, must run at the home of at least one shard.
fn flushes_strong_keys(server: &Server, Routed { command, args, .. }: Routed<'_>) -> bool {
    let is_at_home = |shard: &Shard| {
        let site = shard.host.site();
        site.may_forward()
            && site.placement(Database::STORED, command, &args[1..], true) != Placement::Everywhere
    };
    command.is_store() && command.writes && server.shards.iter().any(is_at_home)
}

/// Returns the reply to a command that reads the keys of all [listed ranges](Server::listed_ranges), or `None` for any other.
pub(super) fn read_across_shards(
    server: &mut Server,
    session: &mut Session,
    call: Routed<'_>,
) -> Option<Result> {
    let Routed {
        range,
        command,
        args,
    } = call;
    let database = session.database();
    Some(match command.routing {
        Routing::ByCursor => with_range_restored(server, session, range, |server, session| {
            scan(server, session, &args[1..])
        }),
        Routing::CountKeys => {
            let counts = in_shards(
                server.listed_ranges(),
                server,
                session,
                range,
                |shard, _| {
                    let site = shard.host.site_mut();
                    let database = site.database(database)?;
                    Ok(site.count_keys(database))
                },
            );
            counts.map(|counts| counts.iter().sum::<usize>().into())
        }
        Routing::ListKeys => {
            let lists = in_shards(
                server.listed_ranges(),
                server,
                session,
                range,
                |shard, _| {
                    let site = shard.host.site_mut();
                    let keys = site.matching_keys(site.database(database)?, args[1]);
                    Ok(keys.into_iter().map(Response::from).collect::<Vec<_>>())
                },
            );
            lists.map(|lists| Response::array(lists.into_iter().flatten()))
        }
        _ => return None,
    })
}

/// Runs `SCAN`. It continues with the next shard when one has no more keys.
///
/// The cursor's position is the cell times the number of listed ranges, plus the index of the range. Its tag covers that
/// list too, so the scan begins again after a move or a split.
fn scan(server: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    let page = |next: u64, keys: Vec<&[u8]>| {
        Response::Array(vec![next.to_string().into(), Response::array(keys)])
    };
    let mut cursor = ScanCursor::parse(args[0])?;

    let ranges = server.listed_ranges();
    let count = ranges.len() as u64;
    let list_digest = ranges.iter().fold(0_u64, |digest, range| {
        digest
            .wrapping_mul(65_537)
            .wrapping_add(u64::from(*range) + 1)
    });
    let mut tags = Vec::new();
    for range in ranges {
        let site = server.site(range)?;
        let tag = site.scan_tag(site.database(session.database())?);
        tags.push((range, tag ^ list_digest));
    }
    let range_at = |position: u64| {
        let index = usize::try_from(position.checked_rem(count)?).ok()?;
        tags.get(index).copied()
    };

    let has_tag = |(_, tag): (u16, u64)| cursor.has_tag(tag);
    if cursor.position() > 0 && !range_at(cursor.position()).is_some_and(has_tag) {
        cursor = cursor.restarted()?;
    }
    let Some((range, _)) = range_at(cursor.position()) else {
        return Ok(page(0, Vec::new()));
    };

    let (cell, index) = (cursor.position() / count, cursor.position() % count);
    let site = session.use_shard(server, range)?.0.host.site();
    let database = site.database(session.database())?;
    let (next_cell, keys) = site.scan_keys(database, cell, &args[1..])?;

    let position = match next_cell {
        Some(cell) => Some(u64::from(cell) * count + index),
        None => Some(index + 1).filter(|following| *following < count),
    };
    let next = position.and_then(|position| Some(cursor.at(position, range_at(position)?.1)));
    Ok(page(next.map_or(0, ScanCursor::number), keys))
}

/// Chooses a listed range with a probability proportional to its number of keys.
fn random_range(server: &Server, database: usize) -> Option<u16> {
    let size = |shard: &Shard| shard.host.site().database_stats(database).keys;
    let listed = server.listed_ranges();
    let shards = listed.iter().filter_map(|range| server.shards.get(*range));
    let total: usize = shards.clone().map(size).sum();

    let mut index = fastrand::usize(..total.max(1));
    for shard in shards {
        let keys = size(shard);
        if index < keys {
            return Some(shard.range());
        }
        index -= keys;
    }
    listed.first().copied()
}
