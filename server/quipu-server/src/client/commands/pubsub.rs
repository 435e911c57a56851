//! `SUBSCRIBE`, `PUBLISH` and related commands.

use quipu_site::{Publication, SWITCH_MASTER, TopicKind};

use super::{Response, Result, wrong_subcommand};
use crate::client::session::Session;
use crate::client::subscriptions::SubscriptionCall;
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
    session: &mut Session,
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
    Ok(shard.publish(global, message, session.delivery()).into())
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
