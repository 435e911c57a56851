//! Commands for migrating to and from Redis: `SAVE` and `SYNC` export RDB files, and `REPLICAOF` follows a Redis.

use std::sync::Arc;

use quipu_site::Wal;
use quipu_store::Output;

use super::{OK, Response, Result, SYNTAX, array, integer, is, text};
use crate::acl::DEFAULT;
use crate::client::export::{self, ExportFilter};
use crate::client::session::Session;
use crate::client::wait_for::WaitFor;
use crate::config::url::Location;
use crate::migration::follow::{Loopback, SyncStage};
use crate::migration::source::Source;
use crate::migration::state::{Following, take_interruption};
use crate::net::remote::Remote;
use crate::server::{Server, sentinel};

/// `SAVE`: replies when the `dump.rdb` of each shard is complete. Other clients are served meanwhile.
pub(super) fn save(server: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    session.save_all(&mut server.shards);
    Ok(Response::Written)
}

pub(super) fn bgsave(
    server: &mut Server,
    _: &mut Session,
    range: u16,
    options: &[&[u8]],
) -> Result {
    let status = match options {
        [] if server.shard(range)?.saves.is_running() => {
            return Err("ERR Background save already in progress".into());
        }
        [] => "Background saving started",
        [option] if is(option, "schedule") => "Background saving scheduled",
        _ => return Err(SYNTAX.into()),
    };

    let (shard, _) = server.shard_mut(range)?;
    shard.saves.request(shard.host.site_mut());
    Ok(Response::status(status))
}

pub(super) fn lastsave(server: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    Ok(server.shards.last_save().into())
}

/// Sends the data set as an RDB file, for `redis-cli --rdb`. `REPLCONF rdb-filter-only` leaves out the keys. Refuses a
/// client that has sent `PSYNC`.
pub(super) fn sync(server: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    if session.is_replica() {
        // A replica would copy the data set again and again, because no changes follow.
        return Err(
            "ERR this server has no replicas; redis-cli --rdb and BGSAVE take a snapshot".into(),
        );
    }

    let functions = match session.export_filter {
        ExportFilter::All => {
            session.save_and_send(&mut server.shards);
            return Ok(Response::Written);
        }
        ExportFilter::Functions => Some(server.shards.first().host.site()),
        ExportFilter::Nothing => None,
    };

    let file =
        export::without_keys(functions).map_err(|error| format!("ERR cannot save: {error}"))?;
    session
        .out()
        .bytes
        .extend([format!("${}\r\n", file.len()).into_bytes(), file].concat());
    session.quit();
    Ok(Response::Written)
}

/// `PSYNC`: marks the client as a replica, and fails. A replica then falls back to `SYNC`, which refuses it too.
pub(super) fn psync(_: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    session.mark_as_replica();
    Err("ERR this server has no replicas".into())
}

/// Accepts the options that `redis-cli --rdb` and replicas send before they ask for an RDB file.
pub(super) fn replconf(_: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    let (options, []) = args.as_chunks::<2>() else {
        return Err(SYNTAX.into());
    };

    for [name, value] in options {
        let others = ["ack", "capa", "getack", "ip-address", "rdb-only"];
        if is(name, "listening-port") {
            integer(value)?;
        } else if is(name, "rdb-filter-only") {
            session.export_filter = match value.trim_ascii() {
                [] => ExportFilter::Nothing,
                filter if is(filter, "functions") => ExportFilter::Functions,
                filter => {
                    return Err(format!(
                        "ERR Unsupported rdb-filter-only option: {}",
                        text(filter)
                    )
                    .into());
                }
            };
        } else if !others.iter().any(|known| is(name, known)) {
            return Err(format!("ERR Unrecognized REPLCONF option: {}", text(name)).into());
        }
    }
    OK
}

/// Starts following a Redis, or stops with `NO ONE`.
pub(super) fn replicaof(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    args: &[&[u8]],
) -> Result {
    if is(args[0], "no") && is(args[1], "one") {
        stop_following(server, session, range)
    } else {
        start_following(server, session, args)
    }
}

/// `REPLICAOF NO ONE`: stops the replication, and replies once it has ended. If there is none, replies at once, with a
/// warning if a restart has interrupted one.
fn stop_following(server: &Server, session: &mut Session, range: u16) -> Result {
    let Some(Following {
        progress, source, ..
    }) = server.global.migration.following()
    else {
        let shard = server.shards.first();
        session
            .out()
            .status(&take_interruption(shard.directory(), &shard.logger));
        return Ok(Response::Written);
    };

    Arc::clone(progress).leave(source.clone());
    let stopped = WaitFor::ReplicationStopped(Arc::clone(progress));
    session.wait(server, server.shard(range)?, stopped, 0);
    Ok(Response::Written)
}

/// `REPLICAOF host port`: starts following a Redis. This site must have no keys.
fn start_following(server: &mut Server, session: &Session, args: &[&[u8]]) -> Result {
    let host = text(args[0]);
    if host.contains(['/', '@']) {
        return Err(
            "ERR give a host name, not a URL: set masteruser, masterauth and tls-replication with CONFIG SET"
                .into(),
        );
    }
    let port = integer(args[1])
        .ok()
        .and_then(|port| u16::try_from(port).ok())
        .ok_or("ERR Invalid master port")?;

    let following = server.global.migration.following();
    if let Some(Following { source, .. }) =
        following.filter(|following| following.progress.stage() != SyncStage::Ended)
    {
        return if source.host == host && source.port == port {
            Ok(Response::status("OK Already connected to specified master"))
        } else {
            Err("ERR this site follows another server: call REPLICAOF NO ONE first".into())
        };
    }

    let shard = server.shards.first();
    shard.check_can_grow()?;
    if server
        .shards
        .iter()
        .any(|shard| shard.host.site().keyspace_stats().keys > 0)
    {
        return Err(
            "ERR this site has keys already: REPLICAOF needs an empty one, see FLUSHALL".into(),
        );
    }

    let source = source(server, host, port)?;
    let ranges = server.shards.ranges();
    let loopback = Loopback::new(&server.global.config, server.startup.port, &ranges);
    let (target, socket) =
        loopback.map_err(|error| format!("ERR cannot open a connection: {error}"))?;

    // The data is written as the default user, unless ACLs have disabled it or changed its password.
    let password = server.global.config.password.as_deref().unwrap_or_default();
    let has_default = server
        .acl
        .users()
        .accepts_login(DEFAULT.as_bytes(), password.as_bytes());
    let user = if has_default {
        DEFAULT.to_owned()
    } else {
        session.client().user().clone()
    };

    server
        .own_connections
        .try_send((socket, user))
        .map_err(|_| "ERR the previous replication is still starting")?;
    let started = server
        .global
        .migration
        .follow(source, target, ranges, shard.directory());
    started.map_err(|error| format!("ERR cannot write to the data directory: {error}"))?;
    OK
}

/// Describes the Redis at an address, with the current login and TLS settings.
fn source(server: &Server, host: String, port: u16) -> Result<Source> {
    let mut remote = Remote::new(Location::Tcp(format!("{host}:{port}"))).with_login(
        &server.tunables.source_user,
        &server.tunables.source_password,
    );

    let tls = &server.global.config.tls;
    if tls.replication {
        remote = remote
            .with_tls(tls)
            .map_err(|error| format!("ERR {error}"))?;
    }
    Ok(Source { host, port, remote })
}

/// Replies with the replication role, as `INFO` reports it:
///
/// - A read-only site is a replica of one of the members.
/// - A site that follows a Redis is a replica of that Redis.
/// - With `sentinel-replica-role`, a site is a replica of the master that it names to Sentinel clients.
/// - A sharded server has its role in the slot map.
/// - Any other site is a primary without replicas.
pub(super) fn role(server: &mut Server, session: &mut Session, range: u16, _: &[&[u8]]) -> Result {
    let shard = server.shard(range)?;
    let wal_end = shard.host.wal().end().0;

    if shard.host.site().is_read_replica() {
        let (host, port) = shard.upstream();
        let state = if shard.host.site().shared_log_confirmed_offset().is_some() {
            "connected"
        } else {
            "connect"
        };
        return Ok(array!["slave", host, port, state, wal_end]);
    }

    if let Some(Following {
        source, progress, ..
    }) = server.global.migration.following()
    {
        let state = match progress.stage() {
            SyncStage::Connecting | SyncStage::Ended => "connect",
            SyncStage::Syncing => "sync",
            SyncStage::Streaming => "connected",
        };
        let host = source.host.clone();
        return Ok(array!["slave", host, source.port, state, progress.offset()]);
    }

    if server.tunables.has_replica_role
        && let Some(master) = sentinel::other_master(server, session.client())
    {
        return Ok(array![
            "slave",
            master.host,
            master.port,
            "connected",
            wal_end
        ]);
    }
    if let Some((host, port)) = server.cluster_master() {
        return Ok(array!["slave", host, port, "connected", wal_end]);
    }
    Ok(array!["master", wal_end, array![]])
}
