//! `SUBSCRIBE`, `PUBLISH` and related commands.

use quipu_store::Output;

use super::count;
use crate::client::session::Session;
use crate::net::signal::Signal;
use crate::server::Server;

pub(super) fn subscribe(server: &mut Server, session: &mut Session, names: &[&[u8]]) {
    add(server, session, false, names);
}

pub(super) fn psubscribe(server: &mut Server, session: &mut Session, names: &[&[u8]]) {
    add(server, session, true, names);
}

pub(super) fn unsubscribe(server: &mut Server, session: &mut Session, names: &[&[u8]]) {
    remove(server, session, false, names);
}

pub(super) fn punsubscribe(server: &mut Server, session: &mut Session, names: &[&[u8]]) {
    remove(server, session, true, names);
}

/// Replies with the number of receivers at all linked sites.
pub(super) fn publish(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let (shard, global) = session.shard_mut(server);
    session.out.integer(shard.publish(global, arguments[0], arguments[1]));
}

/// `QUIPU.RELAY channel message`: delivers a message that a client of another server of the cluster has published.
/// With the option `DROPPED`, the message lists the channels on which that server has dropped some.
pub(super) fn relay(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    match arguments {
        [channel, payload] => session.out.integer(count(server.global.channels.publish(channel, payload))),
        [b"", dropped, b"DROPPED"] => {
            server.global.channels.disconnect_dropped(Signal::decode(dropped));
            session.out.integer(0);
        }
        _ => session.out.error(super::SYNTAX),
    }
}

pub(super) fn channels(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    if arguments.len() > 1 {
        return session.out.error(&super::wrong_subcommand("PUBSUB", "CHANNELS"));
    }
    let fits = |name: &[u8]| arguments.first().is_none_or(|pattern| quipu_store::fits(pattern, name));
    let names: Vec<_> = server.global.channels.names().filter(|(name, _)| fits(name)).collect();
    session.out.array(names.len());
    for (name, _) in names {
        session.out.bulk(name);
    }
}

pub(super) fn numsub(server: &mut Server, session: &mut Session, names: &[&[u8]]) {
    session.out.array(2 * names.len());
    for name in names {
        session.out.bulk(name);
        session.out.integer(session.shard(server).subscribers_of(&server.global.channels, name));
    }
}

pub(super) fn numpat(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.out.integer(count(server.global.channels.patterns()));
}

fn add(server: &mut Server, session: &mut Session, is_pattern: bool, names: &[&[u8]]) {
    let (shard, global) = session.shard_mut(server);
    for name in names {
        if session.subscriptions.add(&mut global.channels, is_pattern, name, &session.client) {
            shard.note_subscribers(&global.channels, is_pattern, name, true);
        }
        confirm(session, if is_pattern { "psubscribe" } else { "subscribe" }, Some(name));
    }
    session.show_state();
}

fn remove(server: &mut Server, session: &mut Session, is_pattern: bool, names: &[&[u8]]) {
    let kind = if is_pattern { "punsubscribe" } else { "unsubscribe" };
    let names = match names {
        [] => session.subscriptions.list(is_pattern),
        _ => names.iter().map(|name| name.to_vec()).collect(),
    };
    if names.is_empty() {
        confirm(session, kind, None);
    }
    for name in names {
        session.unsubscribe(server, is_pattern, &name);
        confirm(session, kind, Some(&name));
    }
    session.show_state();
}

fn confirm(session: &mut Session, kind: &str, name: Option<&[u8]>) {
    session.has_messages = true;
    session.out.push(3);
    session.out.bulk(kind.as_bytes());
    match name {
        Some(name) => session.out.bulk(name),
        None => session.out.null(),
    }
    let (names, patterns) = session.subscriptions.counts();
    session.out.integer(count(names + patterns));
}
