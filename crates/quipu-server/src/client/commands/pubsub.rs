//! `SUBSCRIBE`, `PUBLISH` and related commands.

use quipu_store::Output;

use super::{Response, Result, SYNTAX, wrong_subcommand};
use crate::client::session::Session;
use crate::net::signal::Signal;
use crate::server::Server;

pub(super) fn subscribe<const IS_PATTERN: bool>(
    server: &mut Server,
    session: &mut Session,
    names: &[&[u8]],
) -> Result {
    let (shard, global) = session.shard_mut(server);
    for name in names {
        if session.subscriptions.add(&mut global.channels, IS_PATTERN, name, &session.client) {
            shard.note_subscribers(&global.channels, IS_PATTERN, name, true);
        }
        confirm(session, if IS_PATTERN { "psubscribe" } else { "subscribe" }, Some(name));
    }
    session.show_state();
    Ok(Response::Written)
}

pub(super) fn unsubscribe<const IS_PATTERN: bool>(
    server: &mut Server,
    session: &mut Session,
    names: &[&[u8]],
) -> Result {
    let kind = if IS_PATTERN { "punsubscribe" } else { "unsubscribe" };
    let names = match names {
        [] => session.subscriptions.list(IS_PATTERN),
        _ => names.iter().map(|name| name.to_vec()).collect(),
    };
    if names.is_empty() {
        confirm(session, kind, None);
    }
    for name in names {
        session.unsubscribe(server, IS_PATTERN, &name);
        confirm(session, kind, Some(&name));
    }
    session.show_state();
    Ok(Response::Written)
}

fn confirm(session: &mut Session, kind: &str, name: Option<&[u8]>) {
    let (names, patterns) = session.subscriptions.counts();
    session.has_messages = true;
    session.out.push(3);
    session.out.bulk(kind.as_bytes());
    name.map_or(Response::Null, Response::from).write(&mut session.out);
    Response::from(names + patterns).write(&mut session.out);
}

/// Replies with the number of receivers at all linked sites.
pub(super) fn publish(server: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    let (shard, global) = session.shard_mut(server);
    Ok(shard.publish(global, args[0], args[1]).into())
}

/// `QUIPU.RELAY channel message`: delivers a message that a client of another server of the cluster has published.
/// With the option `DROPPED`, the message lists the channels on which that server has dropped some.
pub(super) fn relay(server: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    match args {
        [channel, payload] => Ok(server.global.channels.publish(channel, payload).into()),
        [b"", dropped, b"DROPPED"] => {
            server.global.channels.disconnect_dropped(Signal::decode(dropped));
            Ok(0.into())
        }
        _ => Err(SYNTAX.into()),
    }
}

pub(super) fn channels(server: &mut Server, _: &mut Session, patterns: &[&[u8]]) -> Result {
    if patterns.len() > 1 {
        return Err(wrong_subcommand("PUBSUB", "CHANNELS"));
    }
    let names = server.global.channels.names().map(|(name, _)| name);
    Ok(Response::array(names.filter(|name| patterns.iter().all(|pattern| quipu_store::fits(pattern, name)))))
}

pub(super) fn numsub(server: &mut Server, session: &mut Session, names: &[&[u8]]) -> Result {
    let count = |name| session.shard(server).subscribers_of(&server.global.channels, name);
    Ok(Response::array(names.iter().flat_map(|name| [Response::from(*name), count(name).into()])))
}

pub(super) fn numpat(server: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    Ok(server.global.channels.patterns().into())
}
