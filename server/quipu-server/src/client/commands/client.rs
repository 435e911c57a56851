//! `CLIENT`: information about connections, and settings of the client's own connection.

use super::{OK, Response, Result, SYNTAX, integer, is, text, timeout, wrong_subcommand};
use crate::client::session::{ReplyMode, Session};
use crate::registry::{Block, Client};
use crate::server::Server;

/// The maximum length of the name of a client or its library. The slow log and the ACL log keep copies.
const MAX_NAME: usize = 4096;

/// Validates the name of a client or a library, and returns a copy. `what` begins the error message.
pub(super) fn checked_name(what: &str, name: &[u8]) -> Result<Vec<u8>> {
    if name.len() > MAX_NAME {
        Err(format!("ERR {what} cannot be longer than {MAX_NAME} bytes.").into())
    } else if name.iter().all(u8::is_ascii_graphic) {
        Ok(name.to_vec())
    } else {
        Err(format!("ERR {what} cannot contain spaces, newlines or special characters.").into())
    }
}

pub(super) fn id(_: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    Ok(session.client().id.into())
}

pub(super) fn getname(_: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    let name = session.client().profile.name.borrow();
    Ok(if name.is_empty() {
        Response::Null
    } else {
        name.clone().into()
    })
}

pub(super) fn setname(_: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    let name = checked_name("Client names", args[0])?;
    session.client().profile.name.replace(name);
    OK
}

pub(super) fn setinfo(_: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    let field = match args[0] {
        option if is(option, "lib-name") => &session.client().profile.library,
        option if is(option, "lib-ver") => &session.client().profile.library_version,
        option => return Err(format!("ERR Unrecognized option '{}'", text(option)).into()),
    };
    field.replace(text(&checked_name(&text(args[0]), args[1])?));
    OK
}

pub(super) fn no_evict(_: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    session
        .client()
        .buffers
        .set_protected(parse_on_off(args[0])?);
    OK
}

pub(super) fn no_touch(_: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    session
        .client()
        .profile
        .is_no_touch
        .set(parse_on_off(args[0])?);
    OK
}

/// Parses `ON` or `OFF`.
fn parse_on_off(arg: &[u8]) -> Result<bool> {
    if is(arg, "on") || is(arg, "off") {
        Ok(is(arg, "on"))
    } else {
        Err(SYNTAX.into())
    }
}

pub(super) fn pause(server: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    let is_for_all = match args {
        [_] => true,
        [_, mode] if is(mode, "all") => true,
        [_, mode] if is(mode, "write") => false,
        [_, _] => return Err("ERR CLIENT PAUSE mode must be WRITE or ALL".into()),
        _ => return Err(wrong_subcommand("CLIENT", "PAUSE")),
    };
    server.global.pause.extend(timeout(args[0])?, is_for_all);
    OK
}

pub(super) fn unpause(server: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    server.global.pause.resume();
    OK
}

/// `CLIENT UNBLOCK`: ends another client's wait. Replies with 1 if that client was blocked, and otherwise with 0.
pub(super) fn unblock(server: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    let block = match args {
        [_] => Block::TimedOut,
        [_, reason] if is(reason, "timeout") => Block::TimedOut,
        [_, reason] if is(reason, "error") => Block::Failed,
        [_, _] => return Err("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR".into()),
        _ => return Err(wrong_subcommand("CLIENT", "UNBLOCK")),
    };

    let client = u64::try_from(integer(args[0])?)
        .ok()
        .and_then(|id| server.global.clients.get(id));
    let waiting = client.filter(|client| client.block_state() == Block::Waiting);
    if let Some(client) = waiting {
        client.set_block(block);
        client.wake();
    }
    Ok(waiting.is_some().into())
}

pub(super) fn reply(_: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    let mode = match args[0] {
        arg if is(arg, "on") => ReplyMode::On,
        arg if is(arg, "off") => ReplyMode::Off,
        arg if is(arg, "skip") => ReplyMode::SkipNext,
        _ => return Err(SYNTAX.into()),
    };

    session.set_reply_mode(mode);
    if mode == ReplyMode::On {
        OK
    } else {
        Ok(Response::Written)
    }
}

pub(super) fn info(server: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    Ok(Response::Text(
        server
            .global
            .tracking
            .describe(session.client(), server.now()),
    ))
}

pub(super) fn list(server: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    let mut filter = ClientFilter::default();
    match args {
        [] => {}
        [option, kind] if is(option, "type") => filter.kind = Some(ClientKind::parse(kind)?),
        [option, ids @ ..] if is(option, "id") && !ids.is_empty() => {
            let ids: Option<_> = ids
                .iter()
                .map(|id| u64::try_from(integer(id).ok()?).ok())
                .collect();
            filter.ids = Some(ids.ok_or("ERR Invalid client ID")?);
        }
        _ => return Err(SYNTAX.into()),
    }

    let clients = server
        .global
        .clients
        .iter()
        .filter(|client| filter.matches(client, server.now()));
    Ok(Response::Text(
        clients
            .map(|client| server.global.tracking.describe(client, server.now()))
            .collect(),
    ))
}

/// `CLIENT KILL`: replies with the number of disconnected clients, or with `OK` if the only argument is an address.
pub(super) fn kill(server: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    let filter = match args {
        [address] => ClientFilter {
            address: Some(text(address)),
            ..ClientFilter::default()
        },
        _ => ClientFilter::parse(server, args, session.client().id)?,
    };

    let now = server.now();
    let clients = &mut server.global.clients;
    let ids: Vec<u64> = clients
        .iter()
        .filter(|client| filter.matches(client, now))
        .map(|client| client.id)
        .collect();
    for id in &ids {
        if *id == session.client().id {
            session.quit();
        } else {
            _ = clients.kill(*id);
        }
    }

    match (args, ids.len()) {
        ([_], 0) => Err("ERR No such client".into()),
        ([_], _) => OK,
        (_, count) => Ok(count.into()),
    }
}

/// The types of clients in Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClientKind {
    Normal,
    Subscriber,
    /// `master` or `replica`. It matches no client, because sites replicate over links.
    Replication,
}

impl ClientKind {
    fn parse(name: &[u8]) -> Result<Self> {
        match name {
            name if is(name, "normal") => Ok(Self::Normal),
            name if is(name, "pubsub") => Ok(Self::Subscriber),
            name if is(name, "master") || is(name, "replica") || is(name, "slave") => {
                Ok(Self::Replication)
            }
            name => Err(format!("ERR Unknown client type '{}'", text(name)).into()),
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
    /// The minimum age of the connection, in seconds.
    age: Option<u64>,
    /// The client that the filter never matches.
    skipped: Option<u64>,
}

impl ClientFilter {
    fn parse(server: &Server, args: &[&[u8]], own_id: u64) -> Result<Self> {
        let mut filter = Self {
            skipped: Some(own_id),
            ..Self::default()
        };
        let (options, []) = args.as_chunks::<2>() else {
            return Err(SYNTAX.into());
        };

        for [option, value] in options {
            let text = text(value);
            match option {
                option if is(option, "id") => {
                    let id = integer(value)
                        .ok()
                        .filter(|id| *id > 0)
                        .and_then(|id| id.try_into().ok());
                    filter.ids = Some(vec![id.ok_or("ERR client-id should be greater than 0")?]);
                }
                option if is(option, "maxage") => {
                    let age = integer(value)
                        .map_err(|_| "ERR maxage is not an integer or out of range")?;
                    let age = u64::try_from(age).ok().filter(|age| *age > 0);
                    filter.age = Some(age.ok_or("ERR maxage should be greater than 0")?);
                }
                option if is(option, "type") => filter.kind = Some(ClientKind::parse(value)?),
                option if is(option, "addr") => filter.address = Some(text),
                option if is(option, "laddr") => filter.local = Some(text),
                option if is(option, "user") && server.acl.users().get(&text).is_none() => {
                    return Err(format!("ERR No such user '{text}'").into());
                }
                option if is(option, "user") => filter.user = Some(text),
                option if is(option, "skipme") && is(value, "yes") => filter.skipped = Some(own_id),
                option if is(option, "skipme") && is(value, "no") => filter.skipped = None,
                _ => return Err(SYNTAX.into()),
            }
        }
        Ok(filter)
    }

    fn matches(&self, client: &Client, now: u64) -> bool {
        let kind = if client.is_subscriber() {
            ClientKind::Subscriber
        } else {
            ClientKind::Normal
        };
        self.ids.as_ref().is_none_or(|ids| ids.contains(&client.id))
            && self.kind.is_none_or(|wanted| wanted == kind)
            && self
                .address
                .as_ref()
                .is_none_or(|address| *address == client.address)
            && self
                .local
                .as_ref()
                .is_none_or(|address| *address == client.local)
            && self
                .user
                .as_ref()
                .is_none_or(|user| *user == *client.user())
            && self.age.is_none_or(|age| client.age(now) >= age)
            && self.skipped != Some(client.id)
    }
}
