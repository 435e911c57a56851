//! `SCRIPT`. The commands that run scripts are in the store.

use quipu_store::Output;

use super::is;
use crate::client::session::Session;
use crate::server::Server;

pub(super) fn load(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    match server.site.store.load_script(arguments[0]) {
        Ok(hash) => session.out.bulk(&hash),
        Err(problem) => session.out.error(&problem),
    }
}

pub(super) fn exists(server: &mut Server, session: &mut Session, hashes: &[&[u8]]) {
    session.out.array(hashes.len());
    for hash in hashes {
        session.out.integer(server.site.store.has_script(hash).into());
    }
}

pub(super) fn flush(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    match arguments {
        [] => {}
        [mode] if is(mode, "async") || is(mode, "sync") => {}
        _ => return session.out.error("ERR SCRIPT FLUSH only support SYNC|ASYNC option"),
    }
    server.site.store.forget_scripts();
    session.out.status("OK");
}

pub(super) fn kill(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    match server.kill_script(false) {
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
