//! `QUIPU.REPLAY`: the server's side of following a Redis and of importing its commands.
//!
//! The server holds the TTLs of replayed commands for as long as a connection that has replayed one is open. So no signal, crash or
//! restart leaves keys that never expire.

use quipu_store::{Call, Output, Translation, split_by_key};

use crate::acl::Occasion;
use crate::client::commands::Known;
use crate::client::session::Session;
use crate::cluster::slot;
use crate::migration::Following;
use crate::server::Server;

/// Maximum number of held TTLs that a shard examines at a time.
const MAX_RELEASED: usize = 5000;

const CROSS_SHARD: &str = "ERR the command reads a key of another shard";

/// The server's state of migrations, apart from the Redis that it follows now.
#[derive(Default)]
pub(crate) struct Migration {
    /// The ids of the clients that replay commands.
    replayers: Vec<u64>,
    /// The Redis that was followed last, for `INFO`.
    pub(crate) last: Option<Following>,
    /// True after the first tick.
    pub(crate) has_started: bool,
    /// The number of keys that other sites have removed while one of them could evict.
    pub(crate) removed: u64,
}

/// `QUIPU.REPLAY BEGIN`, `QUIPU.REPLAY database command [argument ...]` and `QUIPU.REPLAY END`.
///
/// A command is one that a Redis has executed. An error means that the result differs from Redis's. `END` replies 1 if it must be
/// called again.
pub(crate) fn replay(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let (here, id) = (session.range, session.client.id);
    let database = std::str::from_utf8(arguments[0]).ok().and_then(|number| number.parse().ok());
    let result = match (arguments, database) {
        ([arg], _) if arg.eq_ignore_ascii_case(b"begin") => {
            server.add_replayer(id);
            Ok(None)
        }
        ([arg], _) if arg.eq_ignore_ascii_case(b"end") => end(server, session).map(Some),
        ([_, args @ ..], Some(database)) if !args.is_empty() => {
            server.add_replayer(id);
            let parts = split_by_key(args);
            let results = parts.iter().map(|args| route(server, session, database, args));
            first_error(results).map(|()| None)
        }
        _ => Err("ERR syntax error".to_owned()),
    };
    session.move_to(server, here);
    match result {
        Ok(None) => session.out.status("OK"),
        Ok(Some(has_more)) => session.out.integer(has_more.into()),
        Err(error) => session.out.error(&error),
    }
}

/// Evaluates all results, and returns the first error.
fn first_error(results: impl Iterator<Item = Result<(), String>>) -> Result<(), String> {
    let mut first = Ok(());
    for result in results {
        first = first.and(result);
    }
    first
}

/// Releases some TTLs, unless another client still replays. Returns true if there may be more.
fn end(server: &mut Server, session: &mut Session) -> Result<bool, String> {
    server.migration.replayers.retain(|id| *id != session.client.id);
    if server.is_replaying() {
        return Ok(false);
    }
    let mut has_more = false;
    for range in server.held() {
        session.move_to(server, range);
        if let Some(problem) = server.refusal(true, false) {
            return Err(problem);
        }
        has_more |= server.site.store.release_expiries(MAX_RELEASED);
        session.note_write(server);
    }
    Ok(has_more)
}

/// Runs a command in the shard of its keys. The keys of other servers are skipped: each server replays its own.
fn route(server: &mut Server, session: &mut Session, database: usize, args: &[&[u8]]) -> Result<(), String> {
    let Some(all) = server.own_range() else { return run(server, session, database, args) };
    let command = Known::find(args);
    // The commands of newer servers begin with their key.
    let keys = command
        .map_or_else(|| args.get(1).copied().into_iter().collect(), |known| known.spec().keys_of(args));
    let ranges: Vec<u16> = keys.iter().map(|key| all.of_slot(slot(key)).number).collect();
    let name = command.map_or("", Known::name);
    let has_patterns = name == "sort" && args.iter().skip(2).any(|arg| arg.contains(&b'*'));
    let mut run_in = |server: &mut Server, range, args: &[&[u8]]| {
        if !server.holds(range) {
            return Ok(());
        }
        session.move_to(server, range);
        run(server, session, database, args)
    };
    let Some(&first) = ranges.first() else {
        return first_error(server.held().into_iter().map(|range| run_in(server, range, args)));
    };
    if !has_patterns && ranges.iter().all(|range| *range == first) {
        return run_in(server, first, args);
    }
    match (name, args) {
        ("rename" | "renamenx", [_, from, _]) => run_in(server, first, &[b"DEL", from])?,
        ("lmove", [_, from, _, end, _]) if end.eq_ignore_ascii_case(b"left") => {
            run_in(server, first, &[b"LPOP", from])?;
        }
        ("lmove" | "rpoplpush", [_, from, ..]) => run_in(server, first, &[b"RPOP", from])?,
        _ => {}
    }
    let written = ranges[destination(name, ranges.len())];
    if server.holds(written) { Err(CROSS_SHARD.to_owned()) } else { Ok(()) }
}

/// Returns the position, among the keys of a command, of the one that receives the result.
pub(crate) fn destination(name: &str, keys: usize) -> usize {
    let last = ["copy", "georadius", "georadiusbymember", "lmove", "rename", "renamenx", "rpoplpush", "sort"];
    if last.contains(&name) { keys.saturating_sub(1) } else { 0 }
}

/// Runs a command in the entered shard. It is not forwarded to a home, because Redis has made the decision.
fn run(server: &mut Server, session: &mut Session, database: usize, args: &[&[u8]]) -> Result<(), String> {
    server.site.store.select(database)?;
    let Translation { calls, lacks } = server.site.store.translate(args);
    server.site.store.select_all();
    let result = first_error(calls.iter().map(|call| run_call(server, session, database, call)));
    session.note_write(server);
    if !session.transaction.is_running() {
        server.serve_waiting();
    }
    result.and(lacks.map_or(Ok(()), |reason| Err(reason.to_owned())))
}

fn run_call(server: &mut Server, session: &Session, database: usize, call: &Call<'_>) -> Result<(), String> {
    let args = call.args();
    let command = Known::find(&args).filter(|known| known.spec().takes(args.len())).and_then(Known::of_store);
    if let Some(command) = command {
        let known = Known::Store(command);
        if command.is_script() || known.spec().has_reserved_key(&args) {
            return Err("ERR a script or a reserved key cannot be replayed".to_owned());
        }
        if server.acl.is_on
            && let Some(problem) = server.deny(&session.client, known, &args, Occasion::Sent)
        {
            return Err(problem);
        }
        if server.refusal(true, command.grows).is_some() && !server.has_new_room() {
            server.refusal_of_call(command, &args).map_or(Ok(()), Err)?;
        }
    }
    server.site.store.select(database)?;
    let before = command.and_then(|command| server.before(command, &args));
    let result = server.site.store.replay_call(call);
    server.site.store.select_all();
    if let Some(before) = before {
        server.report(before);
    }
    result
}

impl Server {
    fn add_replayer(&mut self, id: u64) {
        if !self.migration.replayers.contains(&id) {
            self.migration.replayers.push(id);
            self.shards_mut().for_each(|shard| shard.site.store.begin_replay());
        }
    }

    fn is_replaying(&mut self) -> bool {
        self.migration.replayers.retain(|id| self.clients.contains_key(id));
        !self.migration.replayers.is_empty()
    }

    /// Releases some held TTLs in each shard, unless a client replays. The shard's next commit logs the changes.
    pub(crate) fn watch_replays(&mut self) {
        let (here, is_replaying) = (self.shard.range, self.is_replaying());
        for range in self.held() {
            self.enter(range);
            if is_replaying {
                // A snapshot from another site replaces the store.
                self.site.store.begin_replay();
            } else if self.refusal(true, false).is_none() {
                self.site.store.release_expiries(MAX_RELEASED);
            }
        }
        self.enter(here);
    }
}
