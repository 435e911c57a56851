//! `FUNCTION`. The libraries are in the store, and change at the home. The commands that run functions are in the store, too.

use quipu_store::Output;

use crate::client::session::Session;
use crate::server::Server;

pub(super) fn delete(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    change(server, session, b"delete", arguments);
}

pub(super) fn flush(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    change(server, session, b"flush", arguments);
}

pub(super) fn load(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    change(server, session, b"load", arguments);
}

pub(super) fn restore(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    change(server, session, b"restore", arguments);
}

fn change(server: &mut Server, session: &mut Session, name: &[u8], arguments: &[&[u8]]) {
    if let Some(problem) =
        session.shard(server).refusal(&server.global.config, true, [&b"load"[..], b"restore"].contains(&name))
    {
        return session.out.error(&problem);
    }
    let args = [&[b"function", name], arguments].concat();
    if !session.forward_without_keys(server, &args) {
        quipu_store::run_function_command(session.store(server), &args[1..], &mut session.out);
        session.note_write(server);
    }
}

pub(super) fn list(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    quipu_store::run_function_command(
        session.store(server),
        &[&[&b"list"[..]], arguments].concat(),
        &mut session.out,
    );
}

pub(super) fn dump(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    quipu_store::run_function_command(session.store(server), &[b"dump"], &mut session.out);
}

pub(super) fn kill(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    match server.global.script.kill(true) {
        Ok(()) => session.out.status("OK"),
        Err(problem) => session.out.error(problem),
    }
}

/// Shows the function that runs, and the numbers of libraries and functions.
pub(super) fn stats(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let (libraries, functions) = session.store(server).libraries().counts();
    let out = &mut session.out;
    out.map(2);
    out.bulk(b"running_script");
    if !server.global.script.show_function(out) {
        out.null();
    }
    out.bulk(b"engines");
    out.map(1);
    out.bulk(b"LUA");
    out.map(2);
    for (name, count) in [("libraries_count", libraries), ("functions_count", functions)] {
        out.bulk(name.as_bytes());
        out.integer(super::count(count));
    }
}
