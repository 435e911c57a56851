//! Commands about the sites of the cluster.

use quipu_crdt::wire;
use quipu_site::Wal;
use quipu_store::Output;

use super::{NOT_INTEGER, integer};
use crate::client::session::Session;
use crate::client::wait_for::WaitFor;
use crate::net::resp::{hex, hex_byte};
use crate::replication::shared_log::SharedLog;
use crate::server::Server;

/// `QUIPU.MEMBERS`: lists the name, address and state of each site.
pub(super) fn members(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    if let Some(problem) = server.refusal(false, false) {
        return session.out.error(&problem);
    }
    let members = server.site.members();
    session.out.array(members.len());
    for (name, address) in members {
        let peer = server.site.peer(name.as_str().into());
        let state = match peer {
            _ if name == server.site.name().as_str() => "this site",
            Some(peer) if peer.is_linked() => "linked",
            _ if server.site.only_reads() => "in the log",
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
    if let Some(problem) = server.refusal(false, false) {
        return session.out.error(&problem);
    }
    match server.site.forget(&String::from_utf8_lossy(arguments[0])) {
        Ok(was_member) => {
            server.changed.notify_one();
            session.out.integer(i64::from(was_member));
        }
        Err(problem) => session.out.error(&format!("ERR {problem}")),
    }
}

/// `WAIT sites timeout`: waits for other sites to receive what this client wrote here, and replies with their number.
pub(super) fn wait(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    if server.site.only_reads() {
        return session.out.error("ERR WAIT cannot be used with replica instances.");
    }
    let Some(wanted) = integer(arguments[0]) else { return session.out.error(NOT_INTEGER) };
    let millis = match timeout(arguments[1]) {
        Ok(millis) => millis,
        Err(problem) => return session.out.error(problem),
    };
    server.commit();
    // A command that changed nothing has not made a frame.
    let position = session.wrote.min(server.wal.end());
    session.wait(server, WaitFor::Sites { wanted, position }, millis);
}

/// `QUIPU.TOKEN`: replies with a token for all changes that a client can have seen at this site, including its own.
pub(super) fn token(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    server.commit();
    let version = wire::encode(&server.site.store.frontier());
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

#[cfg(test)]
mod tests {
    use super::bytes_of;

    #[test]
    fn digits_are_read_in_pairs() {
        assert_eq!(bytes_of(b"00fF1a"), Some(vec![0, 255, 26]));
        assert_eq!((bytes_of(b"0"), bytes_of(b"0g")), (None, None));
    }
}
