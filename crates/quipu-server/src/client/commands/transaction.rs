//! `MULTI`, `EXEC` and `WATCH`.

use quipu_store::{CommandSpec, Output, Store};

use crate::acl::Occasion;
use crate::client::fan_out;
use crate::client::session::Session;
use crate::cluster::route::CROSS_SLOT;
use crate::config::Config;
use crate::server::Server;
use crate::server::shards::Shards;
use crate::shard::execute::OUT_OF_MEMORY;

/// A client's transaction, and the keys that it watches.
#[derive(Default)]
pub(crate) struct Transaction {
    stage: TransactionStage,
    /// True if a command could not be queued.
    is_broken: bool,
    watched: Vec<Watched>,
    /// The range of the watched keys.
    range: u16,
    /// The approximate memory of the queued commands, and of the watched keys.
    queued_bytes: usize,
    watched_bytes: usize,
}

/// A queued command with its arguments.
pub(crate) type Queued = (&'static CommandSpec, Vec<Vec<u8>>);

/// The maximum size of the queued commands, in bytes. It is also that of one command.
const MAX_QUEUED: usize = 1 << 30;

/// The number of bytes by which a transaction may exceed `maxmemory`.
const MAX_EXCESS: u64 = 128 << 20;

/// The memory that an argument or a watched key takes beside its bytes.
const OVERHEAD: usize = 48;

#[derive(Default)]
enum TransactionStage {
    #[default]
    None,
    /// After `MULTI`: the commands so far.
    Queueing(Vec<Queued>),
    /// `EXEC` executes the commands.
    Running,
}

struct Watched {
    key: Vec<u8>,
    /// The number of changes of the key when the watch began.
    changes: u64,
    was_there: bool,
}

impl Transaction {
    /// Returns true between `MULTI` and `EXEC`.
    pub(crate) const fn is_open(&self) -> bool {
        matches!(self.stage, TransactionStage::Queueing(_))
    }

    pub(crate) const fn is_running(&self) -> bool {
        matches!(self.stage, TransactionStage::Running)
    }

    /// Returns the number of queued commands, if a transaction is open.
    pub(crate) fn queued(&self) -> Option<usize> {
        match &self.stage {
            TransactionStage::Queueing(queue) => Some(queue.len()),
            _ => None,
        }
    }

    /// Returns the queued commands.
    pub(crate) fn commands(&self) -> std::slice::Iter<'_, Queued> {
        if let TransactionStage::Queueing(queue) = &self.stage { queue.iter() } else { [].iter() }
    }

    /// Makes `EXEC` fail, if a transaction is open.
    pub(crate) const fn spoil(&mut self) {
        self.is_broken = self.is_open();
    }

    /// Returns true if a queued command can change something.
    pub(crate) fn may_write(&self) -> bool {
        matches!(&self.stage, TransactionStage::Queueing(queue) if queue.iter().any(|(command, _)| command.writes))
    }

    /// Adds a command to the queue, or returns the error reply.
    pub(crate) fn push(&mut self, command: &'static CommandSpec, args: &[&[u8]]) -> Result<(), &'static str> {
        let TransactionStage::Queueing(queue) = &mut self.stage else { return Ok(()) };
        if !queue.is_empty() && command.begins_batch(&args[1..]) {
            return Err("ERR QUIPU.FROM must be the first command of its transaction");
        }
        let bytes = self.queued_bytes + args.iter().map(|arg| OVERHEAD + arg.len()).sum::<usize>();
        if bytes > MAX_QUEUED {
            return Err("ERR the commands of this transaction exceed 1 GB");
        }
        self.queued_bytes = bytes;
        queue.push((command, args.iter().map(|arg| arg.to_vec()).collect()));
        Ok(())
    }

    /// Returns the approximate memory of the transaction.
    pub(crate) const fn bytes(&self) -> usize {
        self.queued_bytes + self.watched_bytes
    }

    /// Returns the stored names of the watched keys.
    pub(crate) fn watched(&self) -> impl Iterator<Item = &[u8]> {
        self.watched.iter().map(|watched| &watched.key[..])
    }

    /// Drops the queue and the watched keys.
    pub(crate) fn end(&mut self, shards: &mut Shards) {
        self.unwatch(shards);
        *self = Self::default();
    }

    fn unwatch(&mut self, shards: &mut Shards) {
        if let Some(shard) = shards.get_mut(self.range) {
            self.watched.iter().for_each(|watched| shard.site.store.watches.unwatch(&watched.key));
        }
        self.watched.clear();
        self.watched_bytes = 0;
    }
}

impl Watched {
    /// Returns true if the key was changed or has expired.
    fn is_changed(&self, store: &Store) -> bool {
        store.watches.changes_of(&self.key) != self.changes || self.was_there && !store.has(&self.key)
    }
}

pub(super) fn multi(_: &mut Server, session: &mut Session, _: &[&[u8]]) {
    if session.transaction.is_open() {
        return session.out.error("ERR MULTI calls can not be nested");
    }
    session.transaction.stage = TransactionStage::Queueing(Vec::new());
    session.show_state();
    session.out.status("OK");
}

pub(super) fn discard(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    if !session.transaction.is_open() {
        return session.out.error("ERR DISCARD without MULTI");
    }
    session.transaction.end(&mut server.shards);
    session.show_state();
    session.out.status("OK");
}

pub(super) fn watch(server: &mut Server, session: &mut Session, keys: &[&[u8]]) {
    if session.transaction.is_open() {
        return session.out.error("ERR WATCH inside MULTI is not allowed");
    }
    let range = session.range();
    if !session.transaction.watched.is_empty() && session.transaction.range != range {
        return session.out.error(CROSS_SLOT);
    }
    session.transaction.range = range;
    let store = session.store(server);
    let Some(database) = session.selected(store) else { return };
    for key in keys {
        let key = database.name_of(key).into_owned();
        if session.transaction.watched.iter().all(|watched| watched.key != key) {
            let changes = store.watches.watch(&key);
            let was_there = store.has(&key);
            session.transaction.watched_bytes += 2 * (OVERHEAD + key.len());
            session.transaction.watched.push(Watched { key, changes, was_there });
        }
    }

    session.show_state();
    session.out.status("OK");
}

pub(super) fn unwatch(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.transaction.unwatch(&mut server.shards);
    session.show_state();
    session.out.status("OK");
}

pub(super) fn exec(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let TransactionStage::Queueing(queue) = std::mem::take(&mut session.transaction.stage) else {
        return session.out.error("ERR EXEC without MULTI");
    };
    let shard = session.shard(server);
    let Transaction { is_broken, watched, range, .. } = &session.transaction;
    let of_store = || queue.iter().map(|(command, _)| command).filter(|command| command.is_store());
    // A read replica has refused all commands that write, except scripts, which may only read.
    let writes = of_store().any(|command| command.writes) && !shard.site.only_reads();
    let grows = of_store().any(|command| command.grows);
    let keys = queue.iter().flat_map(|(command, args)| command.keys_of(&borrowed(args)));
    if *is_broken {
        session.out.error("EXECABORT Transaction discarded because of previous errors.");
    } else if let Some(problem) = shard.refusal(&server.global.config, writes, grows) {
        session.out.error(&format!("EXECABORT Transaction discarded because of: {problem}"));
    } else if let Some(problem) = server.misplaced(&session.client, keys) {
        session.out.error(&problem);
    } else if !watched.is_empty() && *range != shard.range() {
        session.out.error(CROSS_SLOT);
    } else if watched.iter().any(|watched| watched.is_changed(&shard.site.store)) {
        session.out.null_array();
    } else if !session.forward_all(server, &queue) {
        run_queue(server, session, queue, grows);
        if writes {
            // After a spill, the last changes are in a later frame than their commands have noted.
            session.note_write(server);
        }
    }
    let now = session.store(server).now();
    server.monitors.show(now, session.database, &session.client.address, &[b"exec"], 1);
    session.transaction.end(&mut server.shards);
    let (shard, global) = session.shard_mut(server);
    shard.serve_blocked(global);
    session.show_state();
}

fn borrowed(args: &[Vec<u8>]) -> Vec<&[u8]> {
    args.iter().map(Vec::as_slice).collect()
}

/// Runs a transaction. It is atomic: here because one thread serves all clients, and at other sites because all its changes are in
/// one frame.
fn run_queue(server: &mut Server, session: &mut Session, queue: Vec<Queued>, grows: bool) {
    session.transaction.unwatch(&mut server.shards);
    session.transaction.stage = TransactionStage::Running;
    // The remaining commands fail at this memory. Redis has no such limit, and is killed by the system.
    let used = |server: &Server, session: &Session| session.shard(server).used_memory(&server.global);
    let Config { max_memory, allocated, .. } = server.global.config;
    let ceiling = (grows && max_memory > 0 && allocated.is_some())
        .then(|| used(server, session).max(max_memory).saturating_add(MAX_EXCESS));
    let start = session.out.bytes.len();
    session.out.array(queue.len());
    for (command, args) in queue {
        let args = borrowed(&args);
        let begin = session.out.bytes.len();
        if command.may_grow() && ceiling.is_some_and(|ceiling| used(server, session) > ceiling) {
            session.out.error(OUT_OF_MEMORY);
        } else if let Some(problem) = server.deny(&session.client, command, &args, Occasion::Exec) {
            session.out.error(&problem);
        } else if !(server.shards.has_several() && fan_out::run(server, session, command, &args)) {
            session.run(server, command, &args);
        }
        let (shard, global) = session.shard_mut(server);
        shard.spill(&global.config);
        if command.begins_batch(&args[1..]) && session.out.bytes.get(begin).is_some_and(|mark| *mark != b'+')
        {
            // The batch is counted already, or its first command has failed.
            let reply = session.out.bytes.split_off(begin);
            session.out.bytes.truncate(start);
            return if reply.starts_with(b"-") {
                session.out.bytes.extend(reply)
            } else {
                session.out.null_array()
            };
        }
    }
}
