//! `SCRIPT`. The commands that run scripts are in the store.

use quipu_store::Output;

use super::is;
use crate::client::session::Session;
use crate::server::Server;

pub(super) fn load(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    match quipu_store::Script::load(session.store(server), arguments[0]) {
        Ok(hash) => session.out.bulk(&hash),
        Err(problem) => session.out.error(&problem),
    }
}

pub(super) fn exists(server: &mut Server, session: &mut Session, hashes: &[&[u8]]) {
    session.out.array(hashes.len());
    for hash in hashes {
        session.out.integer(session.store(server).scripts.text(hash).is_some().into());
    }
}

pub(super) fn flush(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    match arguments {
        [] => {}
        [mode] if is(mode, "async") || is(mode, "sync") => {}
        _ => return session.out.error("ERR SCRIPT FLUSH only support SYNC|ASYNC option"),
    }
    quipu_store::Script::forget_all(session.store(server));
    session.out.status("OK");
}

pub(super) fn kill(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    match server.global.script.kill(false) {
        Ok(()) => session.out.status("OK"),
        Err(problem) => session.out.error(problem),
    }
}

/// There is no debugger, so only `NO` is accepted.
pub(super) fn debug(_: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    match arguments[0] {
        mode if is(mode, "no") => session.out.status("OK"),
        mode if is(mode, "yes") || is(mode, "sync") => {
            session.out.error("ERR this server has no Lua debugger");
        }
        _ => session.out.error("ERR Use SCRIPT DEBUG YES/SYNC/NO"),
    }
}
