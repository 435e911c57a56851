//! `CLIENT`: information about connections, and settings of the client's own connection.

use std::rc::Rc;

use quipu_store::Output;

use super::{NOT_INTEGER, SYNTAX, integer, is, wrong_subcommand};
use crate::client::session::{After, Session, Silence};
use crate::registry::client::{Block, Client};
use crate::server::Server;

/// The maximum length of the name of a client or its library. The slow log and the ACL log keep copies.
const MAX_NAME: usize = 4096;

/// Returns the error reply if a name is invalid. `what` is the subject of the error.
pub(super) fn check_name(what: &str, name: &[u8]) -> Result<(), String> {
    if name.len() > MAX_NAME {
        Err(format!("ERR {what} cannot be longer than {MAX_NAME} bytes."))
    } else if name.iter().all(|byte| (b'!'..=b'~').contains(byte)) {
        Ok(())
    } else {
        Err(format!("ERR {what} cannot contain spaces, newlines or special characters."))
    }
}

pub(super) fn id(_: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.out.integer(i64::try_from(session.client.id).unwrap_or(i64::MAX));
}

pub(super) fn getname(_: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let name = session.client.profile.name.borrow();
    if name.is_empty() { session.out.null() } else { session.out.bulk(&name) }
}

pub(super) fn setname(_: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    if let Err(problem) = check_name("Client names", arguments[0]) {
        return session.out.error(&problem);
    }
    session.client.profile.name.replace(arguments[0].to_vec());
    session.out.status("OK");
}

/// `CLIENT SETINFO LIB-NAME|LIB-VER value`.
pub(super) fn setinfo(_: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let (option, value) = (String::from_utf8_lossy(arguments[0]), arguments[1]);
    let field = match () {
        () if is(arguments[0], "lib-name") => &session.client.profile.library,
        () if is(arguments[0], "lib-ver") => &session.client.profile.library_version,
        () => return session.out.error(&format!("ERR Unrecognized option '{option}'")),
    };
    if let Err(problem) = check_name(&option, value) {
        return session.out.error(&problem);
    }
    field.replace(String::from_utf8_lossy(value).into_owned());
    session.out.status("OK");
}

pub(super) fn no_evict(_: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    switch(&|is_on| session.client.buffers.set_protected(is_on), arguments[0], &mut session.out);
}

pub(super) fn no_touch(_: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    switch(&|is_on| session.client.profile.is_no_touch.set(is_on), arguments[0], &mut session.out);
}

/// Sets an option to `ON` or `OFF`.
fn switch(set: &dyn Fn(bool), arg: &[u8], out: &mut dyn Output) {
    if is(arg, "on") || is(arg, "off") {
        set(is(arg, "on"));
        out.status("OK");
    } else {
        out.error(SYNTAX);
    }
}

/// `CLIENT PAUSE milliseconds [WRITE|ALL]`.
pub(super) fn pause(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let is_for_all = match arguments {
        [_] => true,
        [_, mode] if is(mode, "all") => true,
        [_, mode] if is(mode, "write") => false,
        [_, _] => return session.out.error("ERR CLIENT PAUSE mode must be WRITE or ALL"),
        _ => return session.out.error(&wrong_subcommand("CLIENT", "PAUSE")),
    };
    match integer(arguments[0]).map(u64::try_from) {
        None => session.out.error("ERR timeout is not an integer or out of range"),
        Some(Err(_)) => session.out.error("ERR timeout is negative"),
        Some(Ok(millis)) => {
            server.global.pause.extend(millis, is_for_all);
            session.out.status("OK");
        }
    }
}

pub(super) fn unpause(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    server.global.pause.resume();
    session.out.status("OK");
}

/// `CLIENT UNBLOCK id [TIMEOUT|ERROR]` replies with 1 if the client's command was waiting.
pub(super) fn unblock(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let block = match arguments {
        [_] => Block::TimedOut,
        [_, reason] if is(reason, "timeout") => Block::TimedOut,
        [_, reason] if is(reason, "error") => Block::Failed,
        [_, _] => return session.out.error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"),
        _ => return session.out.error(&wrong_subcommand("CLIENT", "UNBLOCK")),
    };
    let Some(id) = integer(arguments[0]) else { return session.out.error(NOT_INTEGER) };
    let client = u64::try_from(id).ok().and_then(|id| server.global.clients.get(id));
    let waiting = client.filter(|client| client.block() == Block::Waits);
    if let Some(client) = waiting {
        client.set_block(block);
        client.wake();
    }
    session.out.integer(waiting.is_some().into());
}

/// `CLIENT REPLY ON|OFF|SKIP`.
pub(super) fn reply(_: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    match arguments[0] {
        arg if is(arg, "on") => {
            session.silence = Silence::None;
            session.out.status("OK");
        }
        arg if is(arg, "off") => session.silence = Silence::All,
        arg if is(arg, "skip") => {
            if session.silence != Silence::All {
                session.silence = Silence::AfterThis;
            }
        }
        _ => session.out.error(SYNTAX),
    }
}

pub(super) fn info(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let line = server.describe_client(&session.client);
    session.out.text(line.as_bytes());
}

/// `CLIENT LIST [TYPE type | ID id ...]`.
pub(super) fn list(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let mut filter = ClientFilter::default();
    match arguments {
        [] => {}
        [option, kind] if is(option, "type") => match ClientKind::parse(kind) {
            Ok(kind) => filter.kind = Some(kind),
            Err(problem) => return session.out.error(&problem),
        },
        [option, ids @ ..] if is(option, "id") && !ids.is_empty() => {
            let ids: Option<Vec<u64>> = ids.iter().map(|id| integer(id)?.try_into().ok()).collect();
            let Some(ids) = ids else { return session.out.error("ERR Invalid client ID") };
            filter.ids = Some(ids);
        }
        _ => return session.out.error(SYNTAX),
    }
    let clients = server.global.clients.iter().filter(|client| filter.fits(client));
    let lines: String = clients.map(|client| server.describe_client(client)).collect();
    session.out.text(lines.as_bytes());
}

/// `CLIENT KILL address` replies with `OK`. `CLIENT KILL [option value ...]` replies with the number of clients that it
/// disconnected.
pub(super) fn kill(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let is_old_form = arguments.len() == 1;
    let filter = if is_old_form {
        let address = Some(String::from_utf8_lossy(arguments[0]).into_owned());
        Ok(ClientFilter { address, ..ClientFilter::default() })
    } else {
        ClientFilter::parse(server, arguments, session.client.id)
    };
    let filter = match filter {
        Ok(filter) => filter,
        Err(problem) => return session.out.error(&problem),
    };
    let ended: Vec<Rc<Client>> =
        server.global.clients.iter().filter(|client| filter.fits(client)).cloned().collect();
    for client in &ended {
        if client.id == session.client.id {
            session.after = After::Close;
        } else {
            server.global.clients.kill(client.id);
        }
    }
    match (is_old_form, ended.len()) {
        (true, 0) => session.out.error("ERR No such client"),
        (true, _) => session.out.status("OK"),
        (false, count) => session.out.integer(super::count(count)),
    }
}

/// The types of clients in Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClientKind {
    Normal,
    Subscriber,
    /// Matches no client, because sites are linked in another way.
    Replication,
}

impl ClientKind {
    fn parse(name: &[u8]) -> Result<Self, String> {
        match () {
            () if is(name, "normal") => Ok(Self::Normal),
            () if is(name, "pubsub") => Ok(Self::Subscriber),
            () if is(name, "master") || is(name, "replica") || is(name, "slave") => Ok(Self::Replication),
            () => Err(format!("ERR Unknown client type '{}'", String::from_utf8_lossy(name))),
        }
    }
}

/// A filter for clients. A field that is `None` matches all.
#[derive(Default)]
struct ClientFilter {
    ids: Option<Vec<u64>>,
    kind: Option<ClientKind>,
    address: Option<String>,
    local: Option<String>,
    user: Option<String>,
    /// The client that the filter never matches.
    spared: Option<u64>,
}

impl ClientFilter {
    fn parse(server: &Server, arguments: &[&[u8]], me: u64) -> Result<Self, String> {
        let mut filter = Self { spared: Some(me), ..Self::default() };
        let (options, []) = arguments.as_chunks::<2>() else { return Err(SYNTAX.to_owned()) };
        for [option, value] in options {
            let text = String::from_utf8_lossy(value).into_owned();
            match () {
                () if is(option, "id") => {
                    let id = integer(value).filter(|id| *id > 0).and_then(|id| id.try_into().ok());
                    filter.ids = Some(vec![id.ok_or("ERR client-id should be greater than 0")?]);
                }
                () if is(option, "type") => filter.kind = Some(ClientKind::parse(value)?),
                () if is(option, "addr") => filter.address = Some(text),
                () if is(option, "laddr") => filter.local = Some(text),
                () if is(option, "user") && server.acl.users().get(&text).is_none() => {
                    return Err(format!("ERR No such user '{text}'"));
                }
                () if is(option, "user") => filter.user = Some(text),
                () if is(option, "skipme") && is(value, "yes") => filter.spared = Some(me),
                () if is(option, "skipme") && is(value, "no") => filter.spared = None,
                () => return Err(SYNTAX.to_owned()),
            }
        }
        Ok(filter)
    }

    fn fits(&self, client: &Client) -> bool {
        let kind = if client.is_subscriber() { ClientKind::Subscriber } else { ClientKind::Normal };
        self.ids.as_ref().is_none_or(|ids| ids.contains(&client.id))
            && self.kind.is_none_or(|wanted| wanted == kind)
            && self.address.as_ref().is_none_or(|address| *address == client.address)
            && self.local.as_ref().is_none_or(|address| *address == client.local)
            && self.user.as_ref().is_none_or(|user| *user == *client.user())
            && self.spared != Some(client.id)
    }
}
