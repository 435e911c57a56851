//! `SLOWLOG` and `MONITOR`.

use quipu_store::Output;

use super::{count, integer, wrong_subcommand};
use crate::client::session::Session;
use crate::server::Server;

pub(super) fn get(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    if arguments.len() > 1 {
        return session.out.error(&wrong_subcommand("SLOWLOG", "GET"));
    }
    match arguments.first().map_or(Some(10), |wanted| integer(wanted)) {
        Some(wanted @ -1..) => {
            server.slow.show(usize::try_from(wanted).unwrap_or(usize::MAX), &mut session.out)
        }
        _ => session.out.error("ERR count should be greater than or equal to -1"),
    }
}

pub(super) fn len(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.out.integer(count(server.slow.len()));
}

pub(super) fn reset(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    server.slow.clear();
    session.out.status("OK");
}

/// Sends every command to the client from now on.
pub(super) fn monitor(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    if session.transaction.is_running() {
        return session.out.error("ERR MONITOR isn't allowed for DENY BLOCKING client");
    }
    server.monitors.add(&session.client);
    session.out.status("OK");
}
