//! Commands about the connection, such as `HELLO`, `AUTH` and `SELECT`, and simple ones about the server.
//!
//! A [`Session`] is the state of one client's connection.

use quipu_store::{DATABASES, Output};

use super::client::checked_name;
use super::{OK, Response, Result, SYNTAX, array, integer, is, text};
use crate::acl::DEFAULT;
use crate::client::session::Session;
use crate::client::wait_for::WaitFor;
use crate::server::Server;
use crate::status::info;

pub(super) fn ping(server: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    match args {
        [_, _, ..] => Err("ERR wrong number of arguments for 'ping' command".into()),
        // Subscribers that use RESP2 expect everything in the form of a message.
        _ if session.is_resp2_subscriber() => {
            Ok(array!["pong", args.first().copied().unwrap_or_default()])
        }
        [_] => echo(server, session, args),
        [] => Ok(Response::status("PONG")),
    }
}

/// Returns true if the next argument of `HELLO` is the user or the password of its option `AUTH`.
pub(super) fn precedes_login(args: &[&[u8]]) -> bool {
    args.iter().rev().take(2).any(|arg| is(arg, "auth"))
}

pub(super) fn echo(_: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    // The argument can be too large to copy.
    session.out().bulk(args[0]);
    Ok(Response::Written)
}

pub(super) fn select(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    args: &[&[u8]],
) -> Result {
    let database = usize::try_from(integer(args[0])?).unwrap_or(usize::MAX);
    // A site that still waits for its cluster does not know the format yet.
    let site = server.site(range)?;
    if !site.is_loading() || database >= DATABASES {
        site.database(database)?;
    }
    session.select(database);
    OK
}

pub(super) fn time(server: &mut Server, _: &mut Session, range: u16, _: &[&[u8]]) -> Result {
    let now = server.site(range)?.now();
    Ok(array![
        (now / 1000).to_string(),
        (now % 1000 * 1000).to_string()
    ])
}

pub(super) fn info(server: &mut Server, session: &mut Session, sections: &[&[u8]]) -> Result {
    if matches!(sections, [section] if is(section, "routes")) {
        // Each probe has its own timeout.
        let probed = WaitFor::Probed(server.probes.request());
        session.wait(server, server.shards.first(), probed, 0);
        return Ok(Response::Written);
    }

    Ok(Response::Text(info::text(
        server,
        sections,
        session.is_for_discovery(),
    )))
}

/// Requests a snapshot of each shard, which compacts its WAL.
pub(super) fn bgrewriteaof(server: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    for site in server.shards.sites_mut() {
        site.request_snapshot();
    }
    Ok(Response::status(
        "Background append only file rewriting started",
    ))
}

/// Lets reading commands run at this site, even if their keys have a home.
pub(super) fn readonly(_: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    session.set_reads_here(true);
    OK
}

pub(super) fn readwrite(_: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    session.set_reads_here(false);
    OK
}

pub(super) fn quit(_: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    session.quit();
    OK
}

/// Stops the server as SIGTERM does. The options have no effect: everything acknowledged is in the WAL.
/// `ABORT` always fails, and stops nothing.
pub(super) fn shutdown(server: &mut Server, session: &mut Session, options: &[&[u8]]) -> Result {
    let is_known = |option: &&[u8]| {
        ["nosave", "save", "now", "force"]
            .iter()
            .any(|known| is(option, known))
    };
    match options {
        [option] if is(option, "abort") => Err("ERR No shutdown in progress.".into()),
        _ if options.iter().all(is_known) => {
            server.stop.notify_one();
            session.quit();
            Ok(Response::Written)
        }
        _ => Err(SYNTAX.into()),
    }
}

pub(super) fn reset(server: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    session.reset(server);
    Ok(Response::status("RESET"))
}

pub(super) fn auth(server: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    match args {
        [_] if server.acl.users().is_open() => Err(format!(
            "{} for the default user. Are you sure your configuration is correct?",
            crate::net::resp::NO_PASSWORD_CONFIGURED
        )
        .into()),
        [password] => log_in(server, session, DEFAULT.as_bytes(), password, "AUTH"),
        [user, password] => log_in(server, session, user, password, "AUTH"),
        _ => Err(SYNTAX.into()),
    }
}

/// Authenticates the client as a user. A failure is recorded in `ACL LOG` under the name `command`.
fn log_in(
    server: &mut Server,
    session: &mut Session,
    user: &[u8],
    password: &[u8],
    command: &str,
) -> Result {
    if server.acl.users().accepts_login(user, password) {
        session.log_in(text(user));
        return OK;
    }

    let context = if session.transaction().is_open() {
        "multi"
    } else {
        "toplevel"
    };
    server.acl_check().record_denial(
        session.client(),
        &text(user),
        ["auth", context],
        command.as_bytes(),
    );
    Err("WRONGPASS invalid username-password pair or user is disabled.".into())
}

pub(super) fn hello(server: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    let is_resp3 = match args.first().map(|version| integer(version)) {
        None => session.out().is_resp3,
        Some(Ok(version @ (2 | 3))) => version == 3,
        Some(Ok(_)) => return Err("NOPROTO unsupported protocol version".into()),
        Some(Err(_)) => return Err("ERR Protocol version is not an integer or out of range".into()),
    };

    let mut name = None;
    let mut login = None;
    let mut options = args.get(1..).unwrap_or_default();
    while let [option, rest @ ..] = options {
        options = match rest {
            [user, password, rest @ ..] if is(option, "auth") => {
                login = Some((user, password));
                rest
            }
            [given, rest @ ..] if is(option, "setname") => {
                name = Some(checked_name("Client names", given)?);
                rest
            }
            _ => return Err(format!("ERR Syntax error in HELLO option '{}'", text(option)).into()),
        };
    }

    // A call with a wrong option changes nothing.
    if let Some((user, password)) = login {
        log_in(server, session, user, password, "HELLO")?;
    }
    if !session.is_authorized() {
        return Err("NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time".into());
    }

    if let Some(name) = name {
        session.client().profile.name.replace(name);
    }
    session.set_protocol(is_resp3);
    let id = session.client().id;
    info::hello(server, session.out(), id);
    Ok(Response::Written)
}
