//! `SUBSCRIBE`, `PUBLISH` and related commands.

use quipu_site::{Publication, SWITCH_MASTER, TopicKind};
use quipu_store::Version;

use super::{Response, Result, SYNTAX, wrong_subcommand};
use crate::client::session::Session;
use crate::client::subscriptions::SubscriptionCall;
use crate::client::wait_for::WaitFor;
use crate::net::signal::Signal;
use crate::pubsub::held::HOLD_TIMEOUT;
use crate::server::Server;

pub(super) fn subscribe(
    server: &mut Server,
    session: &mut Session,
    kind: TopicKind,
    names: &[&[u8]],
) -> Result {
    session.change_subscriptions(
        server,
        SubscriptionCall {
            kind,
            joins: true,
            names,
        },
    );
    Ok(Response::Written)
}

pub(super) fn unsubscribe(
    server: &mut Server,
    session: &mut Session,
    kind: TopicKind,
    names: &[&[u8]],
) -> Result {
    session.change_subscriptions(
        server,
        SubscriptionCall {
            kind,
            joins: false,
            names,
        },
    );
    Ok(Response::Written)
}

/// `PUBLISH`, or `SPUBLISH` if `IS_SHARDED`. Replies with the number of receivers here and at the linked sites. In a
/// sharded cluster, `PUBLISH` counts only the receivers at this server.
pub(super) fn publish<const IS_SHARDED: bool>(
    server: &mut Server,
    _: &mut Session,
    range: u16,
    args: &[&[u8]],
) -> Result {
    if !IS_SHARDED && args[0] == SWITCH_MASTER {
        return Err("ERR only the server publishes on +switch-master: move the master with `quipu home SITE`".into());
    }

    let (shard, global) = server.shard_mut(range)?;
    let kind = if IS_SHARDED {
        TopicKind::ShardChannel
    } else {
        TopicKind::Channel
    };
    let message = Publication {
        kind,
        channel: args[0],
        payload: args[1],
    };
    Ok(shard.publish(global, message).into())
}

/// `QUIPU.RELAY channel message`: delivers a message that a server of a release up to 0.1.5 has published.
///
/// With the option `DROPPED`, the message lists the channels on which that server has dropped messages, and the
/// subscribers that have missed one are disconnected. With `AFTER`, it is a stamp, and the connection waits until this
/// server has the writes of that stamp, for at most [`HOLD_TIMEOUT`].
pub(super) fn relay(server: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    match args {
        [channel, payload] => Ok(server
            .global
            .broker
            .channels()
            .publish(channel, payload)
            .into()),
        [b"", dropped, b"DROPPED"] => {
            server
                .global
                .broker
                .channels()
                .disconnect_dropped(Signal::decode(dropped));
            Ok(0.into())
        }
        [b"", stamp, b"AFTER"] => {
            let Some(Signal::After { range, version }) = Signal::decode(stamp) else {
                return Err(SYNTAX.into());
            };
            let version = Version::decode(version).map_err(|_| SYNTAX)?;

            // If this server lacks the range or is still loading it, no client can read stale data here.
            let shard = server
                .shards
                .get(range)
                .filter(|shard| !shard.host.site().is_loading());
            let Some(shard) = shard else {
                return Ok(0.into());
            };
            session.wait(server, shard, WaitFor::Version(version), HOLD_TIMEOUT);
            Ok(Response::Written)
        }
        _ => Err(SYNTAX.into()),
    }
}

/// Answers a subcommand of `PUBSUB`, whose name is given in capitals.
pub(super) fn introspect(
    server: &mut Server,
    session: &mut Session,
    name: &str,
    args: &[&[u8]],
) -> Result {
    if name.ends_with("CHANNELS") && args.len() > 1 {
        return Err(wrong_subcommand("PUBSUB", name));
    }

    let call = [&[b"PUBSUB", name.as_bytes()], args].concat();
    server
        .shards
        .first()
        .host
        .site()
        .run_pubsub_command(&call, session.out());
    Ok(Response::Written)
}
