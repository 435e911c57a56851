//! The shards of a command, on a server that has several.

use quipu_store::{CommandSpec, Database, Output, Routing, count_keys, matching_keys, scan_keys};

use super::commands::{self, Response, Result};
use super::session::Session;
use crate::server::Server;
use crate::shard::Shard;
use crate::slots::slot;

/// The number of bits of a cursor of `SCAN` within a shard. The others are the number of the range.
const CURSOR: u32 = 32;

/// Moves a session to the shard of its next command.
pub(super) fn choose_shard(server: &mut Server, session: &mut Session, args: &[&[u8]]) {
    let Some(command) = commands::find(args) else { return };
    let Some(ranges) = server.global.config.range(0) else { return };
    let range = match command.keys_of(args).first() {
        Some(key) => ranges.of_slot(slot(key)).number,
        None if session.transaction.is_open() || command.routing == Routing::Previous => return,
        None => server.shards.first().range(),
    };
    session.move_to(server, range);
}

/// Calls a function with the session in each shard, and returns the results. The reply then waits for all these shards.
pub(super) fn in_each_shard<T>(
    server: &mut Server,
    session: &mut Session,
    mut act: impl FnMut(&mut Server, &mut Session) -> T,
) -> Vec<T> {
    let here = session.range();
    let mut results = Vec::new();
    for range in server.shards.ranges() {
        session.move_to(server, range);
        results.push(act(server, session));
    }
    session.move_to(server, here);
    results
}

/// Runs a command in all shards or in a chosen one, or refuses it. Returns false if it runs in the session's shard.
pub(super) fn run(
    server: &mut Server,
    session: &mut Session,
    command: &'static CommandSpec,
    args: &[&[u8]],
) -> bool {
    match command.routing {
        Routing::Only => session.out.error(
            "ERR this server holds several ranges of keys, and the command works for one (see --cores)",
        ),
        Routing::Random => random_key(server, session, command, args),
        Routing::All
            if command.needs_home(&session.shard(server).site.store, Database::STORED, &args[1..])
                && !server.shards.iter().all(Shard::decides_about_all) =>
        {
            session.out.error("ERR another site is the home of a range of keys: call the command there");
        }
        Routing::All => {
            let start = session.out.bytes.len();
            in_each_shard(server, session, |server, session| {
                let begin = session.out.bytes.len();
                session.run(server, command, args);
                // The first error stays, or else the first reply.
                let out = &mut session.out;
                if out.error_at(start).is_none() && out.error_at(begin).is_some() {
                    out.bytes.drain(start..begin);
                } else if begin > start {
                    out.bytes.truncate(begin);
                }
            });
        }
        _ => return false,
    }
    true
}

/// Returns the reply to a command that reads the keys of all shards, or `None` for any other.
pub(super) fn read_keys(
    server: &mut Server,
    session: &mut Session,
    command: &CommandSpec,
    args: &[&[u8]],
) -> Option<Result> {
    let result = match command.routing {
        Routing::ByCursor => return Some(scan(server, session, &args[1..])),
        Routing::CountKeys => {
            let counts = in_each_shard(server, session, |server, session| {
                let store = session.store(server);
                Ok(count_keys(store, store.database(session.database)?))
            });
            counts.into_iter().sum::<Result<usize>>().map(Response::from)
        }
        Routing::ListKeys => {
            let mut keys = Vec::new();
            let results = in_each_shard(server, session, |server, session| {
                let store = session.store(server);
                keys.extend(
                    matching_keys(store, store.database(session.database)?, args[1])
                        .into_iter()
                        .map(Response::from),
                );
                Ok(())
            });
            results.into_iter().collect::<Result<()>>().map(|()| Response::Array(keys))
        }
        _ => return None,
    };
    Some(result)
}

/// Continues with the next shard when one has no more keys.
fn scan(server: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    let page =
        |next: u64, keys: Vec<&[u8]>| Response::Array(vec![next.to_string().into(), Response::array(keys)]);
    let cursor: u64 = String::from_utf8_lossy(args[0]).parse().map_err(|_| "ERR invalid cursor")?;
    let mut rest =
        server.shards.ranges().into_iter().skip_while(|range| u64::from(*range) < cursor >> CURSOR);
    let Some(range) = rest.next() else { return Ok(page(0, Vec::new())) };
    let first = u64::from(range) << CURSOR;
    let within = cursor.saturating_sub(first).to_string();
    let here = session.range();
    session.move_to(server, range);
    let store = session.store(server);
    let result = store.database(session.database).map_err(String::from).and_then(|database| {
        Ok(match scan_keys(store, database, &[&[within.as_bytes()], &args[1..]].concat())? {
            (0, keys) => page(rest.next().map_or(0, |following| u64::from(following) << CURSOR), keys),
            (next, keys) => page(first | next as u64, keys),
        })
    });
    session.move_to(server, here);
    Ok(result?)
}

/// Chooses a shard by its number of keys, so that each key is as likely as the others.
fn random_key(server: &mut Server, session: &mut Session, command: &'static CommandSpec, args: &[&[u8]]) {
    let here = session.range();
    let size = |shard: &Shard| shard.site.store.keys_in(session.database).0;
    let mut place = fastrand::usize(..server.shards.iter().map(size).sum::<usize>().max(1));
    let chosen =
        server.shards.iter().find(|shard| place.checked_sub(size(shard)).map(|rest| place = rest).is_none());
    session.move_to(server, chosen.map_or(here, Shard::range));
    session.run(server, command, args);
    session.move_to(server, here);
}
