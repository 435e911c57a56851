//! `SUBSCRIBE`, `PUBLISH` and related commands.

use super::{Response, Result, SYNTAX, wrong_subcommand};
use crate::client::session::Session;
use crate::net::signal::Signal;
use crate::server::Server;

pub(super) fn subscribe<const IS_PATTERN: bool>(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    names: &[&[u8]],
) -> Result {
    let (shard, global) = server.shard_mut(range)?;
    for name in names {
        session.subscribe(shard, global, IS_PATTERN, name);
    }
    Ok(Response::Written)
}

pub(super) fn unsubscribe<const IS_PATTERN: bool>(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    names: &[&[u8]],
) -> Result {
    let (shard, global) = server.shard_mut(range)?;
    session.unsubscribe(shard, global, IS_PATTERN, names);
    Ok(Response::Written)
}

/// Replies with the number of receivers at all linked sites.
pub(super) fn publish(server: &mut Server, _: &mut Session, range: u16, args: &[&[u8]]) -> Result {
    let (shard, global) = server.shard_mut(range)?;
    Ok(shard.publish(global, args[0], args[1]).into())
}

/// `QUIPU.RELAY channel message`: delivers a message that another server has published. With the option
/// `DROPPED`, the message lists the channels on which that server has dropped some.
pub(super) fn relay(server: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    match args {
        [channel, payload] => Ok(server.global.broker.channels().publish(channel, payload).into()),
        [b"", dropped, b"DROPPED"] => {
            server.global.broker.channels().disconnect_dropped(Signal::decode(dropped));
            Ok(0.into())
        }
        _ => Err(SYNTAX.into()),
    }
}

pub(super) fn channels(server: &mut Server, _: &mut Session, patterns: &[&[u8]]) -> Result {
    if patterns.len() > 1 {
        return Err(wrong_subcommand("PUBSUB", "CHANNELS"));
    }
    let names = server.global.broker.channels().names().map(|(name, _)| name);
    Ok(Response::array(names.filter(|name| patterns.iter().all(|pattern| quipu_store::fits(pattern, name)))))
}

pub(super) fn numsub(server: &mut Server, _: &mut Session, range: u16, names: &[&[u8]]) -> Result {
    let shard = server.shard(range)?;
    let count = |name| shard.subscribers_of(server.global.broker.channels(), name);
    Ok(Response::array(names.iter().flat_map(|name| [Response::from(*name), count(name).into()])))
}

pub(super) fn numpat(server: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    Ok(server.global.broker.channels().patterns().into())
}
