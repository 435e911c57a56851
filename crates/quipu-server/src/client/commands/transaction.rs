//! `MULTI`, `EXEC` and `WATCH`.

use quipu_site::begins_batch;
use quipu_store::Output;

use super::Known;
use crate::acl::Occasion;
use crate::client::session::Session;
use crate::cluster::CROSS_SLOT;
use crate::pubsub::monitor;
use crate::server::Server;
use crate::status::memory::used_memory;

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
    Queueing(Vec<(Known, Vec<Vec<u8>>)>),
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
    pub(crate) fn commands(&self) -> std::slice::Iter<'_, (Known, Vec<Vec<u8>>)> {
        if let TransactionStage::Queueing(queue) = &self.stage { queue.iter() } else { [].iter() }
    }

    /// Makes `EXEC` fail, if a transaction is open.
    pub(crate) const fn spoil(&mut self) {
        self.is_broken = self.is_open();
    }

    /// Returns true if a queued command can change something.
    pub(crate) fn may_write(&self) -> bool {
        matches!(&self.stage, TransactionStage::Queueing(queue) if queue.iter().any(|(command, _)| command.spec().writes))
    }

    /// Adds a command to the queue, or returns the error reply.
    pub(crate) fn push(&mut self, command: Known, args: &[&[u8]]) -> Result<(), &'static str> {
        let TransactionStage::Queueing(queue) = &mut self.stage else { return Ok(()) };
        if !queue.is_empty() && begins_batch(args) {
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
    pub(crate) fn end(&mut self, server: &mut Server) {
        self.unwatch(server);
        *self = Self::default();
    }

    fn unwatch(&mut self, server: &mut Server) {
        let here = server.shard.range;
        self.watched_bytes = 0;
        if !self.watched.is_empty() && !server.enter(self.range) {
            self.watched.clear();
        }
        for watched in self.watched.drain(..) {
            server.site.store.unwatch(&watched.key);
        }
        server.enter(here);
    }
}

impl Watched {
    /// Returns true if the key was changed or has expired.
    fn is_changed(&self, server: &Server) -> bool {
        server.site.store.changes_of(&self.key) != self.changes
            || self.was_there && !server.site.store.has(&self.key)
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
    session.transaction.end(server);
    session.show_state();
    session.out.status("OK");
}

pub(super) fn watch(server: &mut Server, session: &mut Session, keys: &[&[u8]]) {
    if session.transaction.is_open() {
        return session.out.error("ERR WATCH inside MULTI is not allowed");
    }
    let range = server.shard.range;
    if !session.transaction.watched.is_empty() && session.transaction.range != range {
        return session.out.error(CROSS_SLOT);
    }
    session.transaction.range = range;
    let store = &mut server.site.store;
    if let Err(problem) = store.select(session.database) {
        return session.out.error(problem);
    }
    for key in keys {
        let key = store.name_of(key).into_owned();
        if session.transaction.watched.iter().all(|watched| watched.key != key) {
            let (changes, was_there) = (store.watch(&key), store.has(&key));
            session.transaction.watched_bytes += 2 * (OVERHEAD + key.len());
            session.transaction.watched.push(Watched { key, changes, was_there });
        }
    }
    store.select_all();
    session.show_state();
    session.out.status("OK");
}

pub(super) fn unwatch(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.transaction.unwatch(server);
    session.show_state();
    session.out.status("OK");
}

impl Session {
    /// Ends a transaction whose first command has not replied with a status: its events are counted, or it has an error. `start`
    /// and `begin` are the beginnings of the replies to both.
    fn refuse_batch(&mut self, start: usize, begin: usize) {
        let reply = self.out.bytes.split_off(begin);
        self.out.bytes.truncate(start);
        if reply.starts_with(b"-") { self.out.bytes.extend(reply) } else { self.out.null_array() }
    }

    /// Returns the error if the keys of a transaction do not belong together, or not to this server any more.
    fn misplaced_queue(&self, server: &Server, queue: &[(Known, Vec<Vec<u8>>)]) -> Option<String> {
        server.ranges.as_ref()?;
        let args: Vec<(Known, Vec<&[u8]>)> = queue
            .iter()
            .map(|(command, args)| (*command, args.iter().map(Vec::as_slice).collect()))
            .collect();
        server.misplaced_keys(
            &self.client,
            args.iter().flat_map(|(command, args)| command.spec().keys_of(args)),
        )
    }

    /// Runs a command of a transaction, if the client's user may still do so.
    fn run_queued(&mut self, server: &mut Server, command: Known, args: &[&[u8]]) {
        if server.acl.is_on
            && let Some(problem) = server.deny(&self.client, command, args, Occasion::Exec)
        {
            self.out.error(&problem);
        } else if !(server.is_divided() && self.run_everywhere(server, command, args)) {
            self.run(server, command, args);
        }
    }
}

/// Returns the memory at which the remaining commands of a transaction fail. Redis has no such limit, and is killed by the system.
fn memory_ceiling(server: &Server, grows: bool) -> Option<u64> {
    let max_memory = server.config.max_memory;
    let is_limited = grows && max_memory > 0 && server.config.allocated.is_some();
    is_limited.then(|| used_memory(server).max(max_memory).saturating_add(MAX_EXCESS))
}

pub(super) fn exec(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let TransactionStage::Queueing(queue) = std::mem::take(&mut session.transaction.stage) else {
        return session.out.error("ERR EXEC without MULTI");
    };
    let is_changed = session.transaction.watched.iter().any(|watched| watched.is_changed(server));
    let calls = || queue.iter().filter_map(|(command, args)| Some((command.of_store()?, args)));
    let writes = calls().any(|(command, _)| command.writes);
    let grows = calls().any(|(command, _)| command.grows);
    // A server that only reads has refused all commands that write, except scripts, which may only read.
    let writes = writes && !server.site.only_reads();
    if session.transaction.is_broken {
        session.out.error("EXECABORT Transaction discarded because of previous errors.");
    } else if let Some(problem) = server.refusal(writes, grows) {
        session.out.error(&format!("EXECABORT Transaction discarded because of: {problem}"));
    } else if let Some(problem) = session.misplaced_queue(server, &queue) {
        session.out.error(&problem);
    } else if !session.transaction.watched.is_empty() && session.transaction.range != server.shard.range {
        session.out.error(CROSS_SLOT);
    } else if is_changed {
        session.out.null_array();
    } else if session.forward_all(server, &queue) {
        // The client waits for the reply.
    } else {
        session.transaction.unwatch(server);
        session.transaction.stage = TransactionStage::Running;
        // The transaction is atomic, here because one thread serves all clients, and on other sites because all its
        // changes are in one frame.
        let start = session.out.bytes.len();
        let ceiling = memory_ceiling(server, grows);
        session.out.array(queue.len());
        for (command, args) in queue {
            let (args, begin): (Vec<&[u8]>, _) =
                (args.iter().map(Vec::as_slice).collect(), session.out.bytes.len());
            if command.spec().may_grow() && ceiling.is_some_and(|ceiling| used_memory(server) > ceiling) {
                session.out.error("OOM command not allowed when used memory > 'maxmemory'.");
            } else {
                session.run_queued(server, command, &args);
            }
            server.spill();
            if begins_batch(&args) && session.out.bytes.get(begin).is_some_and(|mark| *mark != b'+') {
                session.refuse_batch(start, begin);
                break;
            }
        }
        if writes {
            // After a spill, the last changes are in a later frame than their commands have noted.
            session.note_write(server);
        }
    }
    if !server.monitors.is_empty() {
        monitor::show(server, session, &[b"exec"]);
    }
    session.transaction.end(server);
    server.serve_waiting();
    session.show_state();
}
