//! Commands for moving from Redis and to it.

use std::sync::Arc;

use quipu_site::Wal;
use quipu_store::Output;

use super::is;
use crate::client::session::Session;
use crate::client::wait_for::WaitFor;
use crate::migration::follow::Target;
use crate::migration::progress::Stage;
use crate::migration::source::Source;
use crate::migration::state::{Following, take_interruption};
use crate::server::Server;

fn request_save(server: &mut Server, session: &Session) -> u64 {
    let (shard, _) = session.shard_mut(server);
    shard.saves.request(&mut shard.site.store)
}

/// `SAVE`: replies when `dump.rdb` is complete. Other clients are served meanwhile.
pub(super) fn save(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let number = request_save(server, session);
    session.wait(server, WaitFor::Saved(number), 0);
}

/// `BGSAVE [SCHEDULE]`.
pub(super) fn bgsave(server: &mut Server, session: &mut Session, options: &[&[u8]]) {
    match options {
        [] if session.shard(server).saves.is_running() => {
            session.out.error("ERR Background save already in progress")
        }
        [] => {
            request_save(server, session);
            session.out.status("Background saving started");
        }
        [option] if is(option, "schedule") => {
            request_save(server, session);
            session.out.status("Background saving scheduled");
        }
        _ => session.out.error(super::SYNTAX),
    }
}

pub(super) fn lastsave(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.out.integer(i64::try_from(session.shard(server).saves.last()).unwrap_or(i64::MAX));
}

/// `SYNC`: sends the content as an RDB file, for `redis-cli --rdb`.
pub(super) fn sync(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    if session.is_replica {
        // It would copy the content again and again, because no changes follow.
        return session
            .out
            .error("ERR this server has no replicas; redis-cli --rdb and BGSAVE take a snapshot");
    }
    let number = request_save(server, session);
    session.wait(server, WaitFor::Sent(number), 0);
}

/// Fails, because only `SYNC` is supported. Replicas then try that.
pub(super) fn psync(_: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.is_replica = true;
    session.out.error("ERR this server has no replicas");
}

/// `REPLCONF option value ...`, which `redis-cli --rdb` and replicas send before they ask for an RDB file.
pub(super) fn replconf(_: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let (options, []) = arguments.as_chunks::<2>() else { return session.out.error(super::SYNTAX) };
    for [name, value] in options {
        let is_port = is(name, "listening-port");
        if is_port && super::integer(value).is_none() {
            return session.out.error(super::NOT_INTEGER);
        }
        let others = ["ack", "capa", "getack", "ip-address", "rdb-only", "rdb-filter-only"];
        if !is_port && !others.iter().any(|known| is(name, known)) {
            let name = String::from_utf8_lossy(name);
            return session.out.error(&format!("ERR Unrecognized REPLCONF option: {name}"));
        }
    }
    session.out.status("OK");
}

/// `REPLICAOF host port` and `REPLICAOF NO ONE`.
pub(super) fn replicaof(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let shard = server.shards.first();
    if is(arguments[0], "no") && is(arguments[1], "one") {
        return match server.global.migration.following() {
            Some(following) => {
                Arc::clone(&following.progress).leave(following.source.clone());
                let wait_for = WaitFor::Independent(Arc::clone(&following.progress));
                session.wait(server, wait_for, 0);
            }
            None => session.out.status(&take_interruption(shard.directory(), &shard.logger)),
        };
    }
    let (host, port) = (String::from_utf8_lossy(arguments[0]).into_owned(), super::integer(arguments[1]));
    let Some(port) = port.and_then(|port| u16::try_from(port).ok()) else {
        return session.out.error("ERR Invalid master port");
    };
    if let Some(following) =
        server.global.migration.following().filter(|following| following.progress.stage() != Stage::Ended)
    {
        let is_same = (&following.source.host, following.source.port) == (&host, port);
        return if is_same {
            session.out.status("OK Already connected to specified master");
        } else {
            session.out.error("ERR this site follows another server: call REPLICAOF NO ONE first");
        };
    }
    if let Some(problem) = shard.refusal(&server.global.config, true, true) {
        return session.out.error(&problem);
    }
    if server.shards.iter().any(|shard| !shard.site.store.is_empty()) {
        return session
            .out
            .error("ERR this site has keys already: REPLICAOF needs an empty one, see FLUSHALL");
    }
    let setting = |name: &str| server.tunables.ignored.get(name).cloned().unwrap_or_default();
    let source = Source { host, port, user: setting("masteruser"), password: setting("masterauth") };
    let held = server.shards.ranges();
    let target = Target::new(&server.global.config, server.startup.port, &held);
    match server.global.migration.follow(source, target, held, shard.directory()) {
        Ok(()) => session.out.status("OK"),
        Err(error) => session.out.error(&format!("ERR cannot write to the data directory: {error}")),
    }
}

/// Replies that this is a primary without replicas, as `INFO` does, or what it follows.
pub(super) fn role(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let shard = session.shard(server);
    let out = &mut session.out;
    let integer = |offset: u64| i64::try_from(offset).unwrap_or(i64::MAX);
    let ((host, port), state, offset) = match server.global.migration.following() {
        _ if shard.site.only_reads() => {
            let state = if shard.site.known_to_shared_log().is_some() { "connected" } else { "connect" };
            (shard.upstream(), state, shard.wal.end())
        }
        Some(Following { source, progress, .. }) => {
            let state = match progress.stage() {
                Stage::Connecting | Stage::Ended => "connect",
                Stage::Syncing => "sync",
                Stage::Streaming => "connected",
            };
            ((source.host.clone(), source.port), state, progress.offset())
        }
        None => {
            out.array(3);
            out.bulk(b"master");
            out.integer(integer(shard.wal.end()));
            return out.array(0);
        }
    };
    out.array(5);
    out.bulk(b"slave");
    out.bulk(host.as_bytes());
    out.integer(port.into());
    out.bulk(state.as_bytes());
    out.integer(integer(offset));
}
