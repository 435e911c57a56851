//! Commands that client libraries and tools send first.

use quipu_store::Output;

use super::{NOT_INTEGER, integer, is};
use crate::acl::DEFAULT;
use crate::client::session::{After, Session};
use crate::server::Server;
use crate::status::info;

pub(super) fn ping(_: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    match arguments {
        [_, _, ..] => session.out.error("ERR wrong number of arguments for 'ping' command"),
        // Subscribers that use RESP2 expect everything in the form of a message.
        _ if !session.out.is_resp3 && !session.subscriptions.is_empty() => {
            session.out.array(2);
            session.out.bulk(b"pong");
            session.out.bulk(arguments.first().copied().unwrap_or_default());
        }
        [text] => session.out.bulk(text),
        [] => session.out.status("PONG"),
    }
}

pub(super) fn echo(_: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    session.out.bulk(arguments[0]);
}

pub(super) fn select(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let Some(database) = integer(arguments[0]) else { return session.out.error(NOT_INTEGER) };
    let database = usize::try_from(database).unwrap_or(usize::MAX);
    if let Err(problem) = session.store(server).database(database) {
        return session.out.error(problem);
    }

    session.database = database;
    session.show_state();
    session.out.status("OK");
}

pub(super) fn time(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let now = server.now();
    session.out.array(2);
    session.out.bulk((now / 1000).to_string().as_bytes());
    session.out.bulk((now % 1000 * 1000).to_string().as_bytes());
}

/// `INFO [section ...]`.
pub(super) fn info(server: &mut Server, session: &mut Session, sections: &[&[u8]]) {
    let text = info::text(server, sections);
    session.out.text(text.as_bytes());
}

/// `BGREWRITEAOF`: takes a snapshot of each shard, which compacts its write-ahead log.
pub(super) fn bgrewriteaof(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    server.shards.iter_mut().for_each(|shard| shard.site.request_snapshot());
    session.out.status("Background append only file rewriting started");
}

/// `READONLY`: reading commands run at this site, even if their keys have a home.
pub(super) fn readonly(_: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.reads_here = true;
    session.out.status("OK");
}

/// `READWRITE`: ends `READONLY`.
pub(super) fn readwrite(_: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.reads_here = false;
    session.out.status("OK");
}

pub(super) fn quit(_: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.out.status("OK");
    session.after = After::Close;
}

/// `SHUTDOWN [NOSAVE|SAVE] [NOW] [FORCE]`: stops the server as SIGTERM does. The options have no effect, because
/// everything acknowledged is in the log.
pub(super) fn shutdown(server: &mut Server, session: &mut Session, options: &[&[u8]]) {
    let is_known = |option: &&[u8]| ["nosave", "save", "now", "force"].iter().any(|known| is(option, known));
    match options {
        [option] if is(option, "abort") => session.out.error("ERR No shutdown in progress."),
        _ if options.iter().all(is_known) => {
            server.stop.notify_one();
            session.after = After::Close;
        }
        _ => session.out.error(super::SYNTAX),
    }
}

pub(super) fn reset(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.reset(server);
    session.out.status("RESET");
}

/// `AUTH [username] password`.
pub(super) fn auth(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let (user, password) = match arguments {
        [_] if server.acl.users().is_open() => {
            return session.out.error("ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?");
        }
        [password] => (DEFAULT.as_bytes(), *password),
        [user, password] => (*user, *password),
        _ => return session.out.error(super::SYNTAX),
    };
    match log_in(session, server, user, password, b"AUTH") {
        Ok(()) => session.out.status("OK"),
        Err(problem) => session.out.error(problem),
    }
}

/// Makes the client act as a user. `command` is named in the log if the password is wrong.
fn log_in(
    session: &mut Session,
    server: &mut Server,
    user: &[u8],
    password: &[u8],
    command: &[u8],
) -> Result<(), &'static str> {
    let name = String::from_utf8_lossy(user).into_owned();
    if server.acl.users().accept(user, password) {
        session.client.profile.user.replace(name);
        session.is_authorized = true;
        return Ok(());
    }
    let context = if session.transaction.is_open() { "multi" } else { "toplevel" };
    server.note_denial(&session.client, &name, ["auth", context], command);
    Err("WRONGPASS invalid username-password pair or user is disabled.")
}

/// `HELLO [version [AUTH username password] [SETNAME name]]`.
pub(super) fn hello(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let (version, mut rest) = match arguments.split_first() {
        None => (None, arguments),
        Some((version, rest)) => (Some(*version), rest),
    };
    let is_resp3 = match version.map(integer) {
        None => session.out.is_resp3,
        Some(Some(2)) => false,
        Some(Some(3)) => true,
        Some(Some(_)) => return session.out.error("NOPROTO unsupported protocol version"),
        Some(None) => return session.out.error("ERR Protocol version is not an integer or out of range"),
    };
    let mut name = None;
    while let Some((option, more)) = rest.split_first() {
        rest = match more {
            [user, password, more @ ..] if is(option, "auth") => {
                if let Err(problem) = log_in(session, server, user, password, b"HELLO") {
                    return session.out.error(problem);
                }
                more
            }
            [given, more @ ..] if is(option, "setname") => {
                if let Err(problem) = super::client::check_name("Client names", given) {
                    return session.out.error(&problem);
                }
                name = Some(given.to_vec());
                more
            }
            _ => {
                let option = String::from_utf8_lossy(option);
                return session.out.error(&format!("ERR Syntax error in HELLO option '{option}'"));
            }
        };
    }
    if !session.is_authorized {
        return session.out.error("NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time");
    }
    if let Some(name) = name {
        session.client.profile.name.replace(name);
    }
    session.out.is_resp3 = is_resp3;
    session.show_state();
    info::hello(server, &mut session.out, session.client.id);
}
