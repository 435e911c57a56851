//! Commands about the sites of the cluster.

use quipu_crdt::wire;
use quipu_site::{Site, Wal};
use quipu_store::{CommandSpec, Output, flag, move_home};

use super::{NOT_INTEGER, integer};
use crate::acl::Occasion;
use crate::client::session::Session;
use crate::client::wait_for::WaitFor;
use crate::config::network::SharedLog;
use crate::net::resp::{hex, hex_byte};
use crate::server::Server;

const CANNOT_MOVE: &str = "MISCONF the write-ahead log cannot be written, and the home cannot be moved safely: free disk space, or \
    stop this site and run `quipu home SITE --force` at another one";

/// `QUIPU.MEMBERS`: lists the name, address and state of each site.
pub(super) fn members(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let (shard, global) = session.shard_mut(server);
    if let Some(problem) = shard.refusal(&global.config, false, false) {
        return session.out.error(&problem);
    }
    let members = shard.site.members();
    session.out.array(members.len());
    for (name, address) in members {
        let peer = shard.site.peer(name.as_str().into());
        let state = match peer {
            _ if name == shard.site.name().as_str() => "this site",
            Some(peer) if peer.is_linked() => "linked",
            _ if shard.site.only_reads() => "in the log",
            _ => "away",
        };
        session.out.array(3);
        session.out.bulk(name.as_bytes());
        session.out.bulk(SharedLog::direct(&address).as_bytes());
        session.out.bulk(state.as_bytes());
    }
}

/// `QUIPU.FORGET site`: removes a site from the members, so that the log is no longer kept for it.
pub(super) fn forget(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let (shard, global) = session.shard_mut(server);
    if let Some(problem) = shard.refusal(&global.config, false, false) {
        return session.out.error(&problem);
    }
    match shard.site.forget(&String::from_utf8_lossy(arguments[0])) {
        Ok(was_member) => {
            shard.request_commit();
            session.out.integer(i64::from(was_member));
        }
        Err(problem) => session.out.error(&format!("ERR {problem}")),
    }
}

/// `WAIT sites timeout`: waits for other sites to receive what this client wrote here, and replies with their number.
pub(super) fn wait(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let (shard, global) = session.shard_mut(server);
    if shard.site.only_reads() {
        return session.out.error("ERR WAIT cannot be used with replica instances.");
    }
    let Some(wanted) = integer(arguments[0]) else { return session.out.error(NOT_INTEGER) };
    let millis = match timeout(arguments[1]) {
        Ok(millis) => millis,
        Err(problem) => return session.out.error(problem),
    };
    shard.commit(global);
    // A command that changed nothing has not made a frame.
    let position = session.wrote.min(shard.wal.end());
    session.wait(server, WaitFor::Sites { wanted, position }, millis);
}

/// `QUIPU.TOKEN`: replies with a token for all changes that a client can have seen at this site, including its own.
pub(super) fn token(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let (shard, global) = session.shard_mut(server);
    shard.commit(global);
    let version = wire::encode(&shard.site.store.frontier());
    session.out.bulk(hex(&version).as_bytes());
}

/// `QUIPU.READ-AFTER token timeout`: waits until this site has all changes of a token.
pub(super) fn read_after(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let version = bytes_of(arguments[0]).and_then(|bytes| wire::decode(&bytes).ok());
    let Some(version) = version else {
        return session.out.error("ERR invalid token: get one with QUIPU.TOKEN");
    };
    match timeout(arguments[1]) {
        Ok(millis) => session.wait(server, WaitFor::Version(version), millis),
        Err(problem) => session.out.error(problem),
    }
}

/// Decodes hexadecimal digits.
fn bytes_of(digits: &[u8]) -> Option<Vec<u8>> {
    let (pairs, []) = digits.as_chunks::<2>() else { return None };
    pairs.iter().map(|[high, low]| hex_byte(*high, *low)).collect()
}

fn timeout(text: &[u8]) -> Result<u64, &'static str> {
    let millis = integer(text).ok_or("ERR timeout is not an integer or out of range")?;
    u64::try_from(millis).map_err(|_| "ERR timeout is negative")
}

/// Runs a planned move of a home that was refused with `problem`, if only the WAL prevents it. Returns false for any other command.
///
/// The move is sent to the other sites without being logged. If this site crashes, its directory's mark makes it learn of the move
/// before it decides again.
#[cold]
pub(crate) fn move_home_unlogged(
    server: &mut Server,
    session: &mut Session,
    command: &CommandSpec,
    args: &[&[u8]],
    problem: &str,
) -> bool {
    let is_move = command.has(flag::MOVES_HOME) && args.len() == 3 && !session.transaction.is_open();
    if !is_move || !problem.starts_with("MISCONF the write-ahead log") {
        return false;
    }
    if let Some(denial) = server.deny(&session.client, command, args, Occasion::Sent) {
        session.out.error(&denial);
        return true;
    }
    let is_home = |site: &Site| {
        site.store.homes.home_of(args[1]).is_some_and(|(_, home)| home.site == site.name().as_str())
    };
    let mut result = None;
    for shard in server.shards.iter_mut().filter(|shard| is_home(&shard.site)) {
        shard.commit(&mut server.global);
        let directory = shard.directory().to_owned();
        shard.home_health.keep_mark(&mut shard.site, &shard.wal, &directory, true);
        let is_unsafe = shard.wal.disk().has_problem() && !shard.site.can_move_unlogged(&shard.wal);
        let moved = if is_unsafe {
            Err(CANNOT_MOVE.to_owned())
        } else {
            move_home(&mut shard.site.store, args[1], args[2])
        };
        shard.commit(&mut server.global);
        result = Some(result.unwrap_or(Ok(())).and(moved));
    }
    match result {
        None => return false,
        Some(Ok(())) => session.out.status("OK"),
        Some(Err(problem)) => session.out.error(&problem),
    }
    true
}

#[cfg(test)]
mod tests {
    use super::bytes_of;

    #[test]
    fn digits_are_read_in_pairs() {
        assert_eq!(bytes_of(b"00fF1a"), Some(vec![0, 255, 26]));
        assert_eq!((bytes_of(b"0"), bytes_of(b"0g")), (None, None));
    }
}
