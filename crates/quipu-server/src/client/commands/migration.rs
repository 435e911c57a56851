//! Commands for moving from Redis and to it.

use std::sync::Arc;

use quipu_store::Output;

use super::{count, is};
use crate::client::session::Session;
use crate::client::wait_for::WaitFor;
use crate::migration::{Source, Stage};
use crate::server::Server;

/// `SAVE`: replies when `dump.rdb` is complete. Other clients are served meanwhile.
pub(super) fn save(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let number = server.request_save();
    session.wait(server, WaitFor::Saved(number), 0);
}

/// `BGSAVE [SCHEDULE]`.
pub(super) fn bgsave(server: &mut Server, session: &mut Session, options: &[&[u8]]) {
    match options {
        [] if server.saves.is_running() => session.out.error("ERR Background save already in progress"),
        [] => {
            server.request_save();
            session.out.status("Background saving started");
        }
        [option] if is(option, "schedule") => {
            server.request_save();
            session.out.status("Background saving scheduled");
        }
        _ => session.out.error(super::SYNTAX),
    }
}

pub(super) fn lastsave(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.out.integer(i64::try_from(server.saves.last).unwrap_or(i64::MAX));
}

/// `SYNC`: sends the content as an RDB file, for `redis-cli --rdb`.
pub(super) fn sync(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    if session.is_replica {
        // It would copy the content again and again, because no changes follow.
        return session
            .out
            .error("ERR this server has no replicas; redis-cli --rdb and BGSAVE take a snapshot");
    }
    let number = server.request_save();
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
    if is(arguments[0], "no") && is(arguments[1], "one") {
        return match &server.following {
            Some(following) => {
                following.stop();
                let wait_for = WaitFor::Independent(Arc::clone(&following.progress));
                session.wait(server, wait_for, 0);
            }
            None => session.out.status(&server.farewell_after_restart()),
        };
    }
    let (host, port) = (String::from_utf8_lossy(arguments[0]).into_owned(), super::integer(arguments[1]));
    let Some(port) = port.and_then(|port| u16::try_from(port).ok()) else {
        return session.out.error("ERR Invalid master port");
    };
    if let Some(following) =
        server.following.as_ref().filter(|following| following.progress.stage() != Stage::Ended)
    {
        let is_same = (&following.source.host, following.source.port) == (&host, port);
        return if is_same {
            session.out.status("OK Already connected to specified master");
        } else {
            session.out.error("ERR this site follows another server: call REPLICAOF NO ONE first");
        };
    }
    if let Some(problem) = server.refusal(true, true) {
        return session.out.error(&problem);
    }
    if server.shards().any(|shard| !shard.site.store.is_empty()) {
        return session
            .out
            .error("ERR this site has keys already: REPLICAOF needs an empty one, see FLUSHALL");
    }
    let setting = |name: &str| server.tuning.get(name).cloned().unwrap_or_default();
    let source = Source { host, port, user: setting("masteruser"), password: setting("masterauth") };
    match server.follow(source) {
        Ok(()) => session.out.status("OK"),
        Err(error) => session.out.error(&format!("ERR cannot write to the data directory: {error}")),
    }
}

/// Replies that this is a primary without replicas, as `INFO` does, or what it follows.
pub(super) fn role(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    use quipu_site::Wal;
    if server.site.only_reads() {
        server.find_upstream();
        let is_up = server.site.known_to_shared_log().is_some();
        session.out.array(5);
        session.out.bulk(b"slave");
        session.out.bulk(server.upstream.0.as_bytes());
        session.out.integer(server.upstream.1.into());
        session.out.bulk(if is_up { b"connected" } else { b"connect" });
        return session.out.integer(i64::try_from(server.wal.end()).unwrap_or(i64::MAX));
    }
    let Some(following) = &server.following else {
        session.out.array(3);
        session.out.bulk(b"master");
        session.out.integer(i64::try_from(server.wal.end()).unwrap_or(i64::MAX));
        return session.out.array(0);
    };
    let (source, progress) = (&following.source, &following.progress);
    session.out.array(5);
    session.out.bulk(b"slave");
    session.out.bulk(source.host.as_bytes());
    session.out.integer(source.port.into());
    session.out.bulk(match progress.stage() {
        Stage::Connects | Stage::Ended => b"connect",
        Stage::Snapshots => b"sync",
        Stage::Follows => b"connected",
    });
    session.out.integer(count(usize::try_from(progress.offset()).unwrap_or(usize::MAX)));
}
