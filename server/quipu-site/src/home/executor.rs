//! Running tasks at their home, and undoing a pop whose client has disconnected.
//!
//! A *recorded* reply is the bytes of a `Recording`, which the asking site plays to its client.

use std::collections::BTreeMap;
use std::panic::RefUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use quipu_store::host_commands::{
    FUNCTION, SCRIPT, SELECT, is_stateless, run_script_command, run_stateless,
};
use quipu_store::key_spec::KeyRange;
use quipu_store::{
    BatchErrors, Caller, CommandSpec, ErrorReply, Gauges, Output, Recording, Replies, Reply,
    Script, Store, announce_watched, draft, execute, once, parse_integer, play, return_elements,
    run_function_command, split_replies,
};

use super::channels;
use super::readiness::Readiness;
use super::routing::{CommandCall, SEVERAL, home_of};
use super::script_reads::ReadList;
use super::watch::is_digest;
use crate::protocol::{Effect, Publication, Task, arg_slices, begins_batch, is_list_reads};
use crate::replica::{RESTORED, Rejection, Replica};
use crate::replication::Peers;

const OUT_OF_MEMORY: &str = "OOM command not allowed when used memory > 'maxmemory' of the home.";

const DISK_FULL: &str = "MISCONF the disk of the home is full except for its reserve: delete keys, free space \
    there, or move the home with `quipu home`";

/// The error in place of a reply beyond the limit.
const TOO_LARGE: &str =
    "ERR the reply is too large for a command that runs at the home: ask for less at a time";

/// The error in place of a reply beyond the limit, if the command may have changed something.
const RAN_TOO_LARGE: &str =
    "ERR the command has run at the home, but its reply is too large to be returned";

/// The error for a pop that is skipped, because its transaction's reply has reached the limit.
const NOT_RUN: &str =
    "ERR the command has not run, because the reply of its transaction is too large for the home";

/// The reply to a transaction that was undone.
const STOPPED_TRANSACTION: &str = "EXECABORT Transaction discarded because a script in it has exceeded its time or \
    memory, and was stopped";

/// Bytes that each queued command may reply with beyond the limit, so that short replies always arrive.
const MIN_REPLY: usize = 256;

/// Maximum size of the reply to one task, in bytes. The last string may exceed it.
const MAX_REPLY: usize = 256 << 20;

/// The memory that a forwarded transaction may allocate beyond its arguments, in bytes.
const MAX_GROWTH: u64 = 256 << 20;

/// The error for a script that calls a command which the [`Guard`] hides.
pub const HIDDEN_COMMAND: &str = "ERR Unknown Redis command called from script";

/// The runtime's permission checks, and its means to measure the time and memory of scripts.
pub trait Guard: Send + Sync + RefUnwindSafe {
    /// Checks that a user may run a command, which can be one of a script.
    /// `is_blocking` is true for the command of a client that waits for an element.
    ///
    /// # Errors
    /// The reply for a command that is denied.
    fn check(&self, user: &str, args: &[&[u8]], is_blocking: bool) -> Result<(), ErrorReply>;

    /// Returns whether a user may run a command, or `None` if the command is unknown. The empty user name may run all.
    fn allows(&self, user: &str, args: &[&[u8]]) -> Option<bool>;

    /// Returns true if scripts cannot call the command with this name, whatever their user.
    fn hides(&self, name: &[u8]) -> bool;

    /// Returns the runtime's means to measure the time and memory that scripts use.
    fn gauges(&self) -> Gauges;
}

/// The permissions and limits under which tasks run.
#[derive(Clone, Default)]
pub(crate) struct Executor {
    pub(crate) guard: Option<Arc<dyn Guard>>,
    /// A lower limit than [`MAX_REPLY`].
    pub(crate) max_reply: Option<usize>,
}

/// The parts of the site that a task reads and changes.
pub(crate) struct TaskScope<'a> {
    pub(crate) store: &'a mut Store,
    /// The site's own store, if `store` is a draft.
    pub(crate) source: Option<&'a mut Store>,
    pub(crate) replica: &'a Replica,
    pub(crate) peers: &'a Peers,
    pub(crate) out: &'a mut Vec<Effect>,
}

impl TaskScope<'_> {
    fn reborrow(&mut self) -> TaskScope<'_> {
        TaskScope {
            store: self.store,
            source: self.source.as_deref_mut(),
            replica: self.replica,
            peers: self.peers,
            out: self.out,
        }
    }
}

/// A script that has reached a limit in a draft, after it has written.
struct StoppedScript {
    /// Its position among the commands of the task.
    index: usize,
    /// Its recorded error.
    reply: Vec<u8>,
}

impl Executor {
    /// Returns the runtime's monotonic clock, or `None` without a [`Guard`].
    pub(super) fn clock(&self) -> Option<Duration> {
        self.guard.as_ref().map(|guard| (guard.gauges().clock)())
    }

    /// Runs a task, and returns the recorded reply: one reply for each command of a pipeline, or an array for a
    /// transaction. The array is null if a watched key has changed. A transaction that is a batch of an outbox ends
    /// early, with null or an error, if its `QUIPU.FROM` replies so. A decision with a known id gets its first reply.
    ///
    /// In a draft, a script that is stopped leaves no writes. Its transaction fails as a whole. Its pipeline is undone,
    /// and runs again without it.
    pub(crate) fn run(
        &self,
        task: &Task,
        readiness: &Readiness,
        mut scope: TaskScope<'_>,
    ) -> Vec<u8> {
        let is_script = |args: &Vec<_>| CommandSpec::find(args).is_some_and(CommandSpec::is_script);
        if scope.source.is_some() && task.commands.iter().any(is_script) {
            // The changes of earlier tasks must not be undone.
            scope.store.take_frames().for_each(drop);
        }

        let effects = scope.out.len();
        let mut stopped = BTreeMap::new();
        loop {
            let script = match self.attempt(task, &stopped, readiness, scope.reborrow()) {
                Ok(reply) => return reply,
                Err(script) => script,
            };
            if let Some(source) = &mut scope.source {
                draft::discard_unsealed(scope.store, source);
            }
            scope.out.truncate(effects);
            if task.watched.is_some() {
                return error(STOPPED_TRANSACTION);
            }
            stopped.insert(script.index, script.reply);
        }
    }

    /// Runs a task once. `stopped` has the replies of the scripts that it skips, by their positions.
    fn attempt(
        &self,
        task: &Task,
        stopped: &BTreeMap<usize, Vec<u8>>,
        readiness: &Readiness,
        mut scope: TaskScope<'_>,
    ) -> Result<Vec<u8>, StoppedScript> {
        let store = &mut *scope.store;
        draft::measure_copies(
            store,
            self.guard
                .as_ref()
                .and_then(|guard| guard.gauges().allocated),
        );

        let mut reply = Recording::default();
        if let Some(watched) = &task.watched {
            load_watched(task, store, scope.source.as_deref_mut());
            if watched.iter().any(|(name, digest)| {
                !is_digest(digest) || quipu_store::digest(store, name) != *digest
            }) {
                return Ok(record(Recording::null_array));
            }
            if let Err(error) = check_transaction(task, readiness, store, scope.replica) {
                return Ok(record(|reply| reply.error(error.as_str())));
            }
            reply.array(task.commands.len());
        }

        let limit = self
            .max_reply
            .map_or(MAX_REPLY, |bytes| bytes.min(MAX_REPLY));
        let guard = self.guard.as_deref();
        let mut client = TaskCaller {
            task,
            database: task.database,
            guard,
            limit,
            has_hit_limit: false,
            is_in_script: false,
            has_written: false,
            must_undo: false,
            ceiling: None,
            reads: task.asks_for_reads().then(ReadList::default),
            readiness,
            scope,
        };

        // The errors of a batch of an outbox, which are stored for its client. See `begins_batch`.
        let mut batch = None;
        let has_id = task.watched.is_some() && once::begin(client.scope.store, &task.commands);
        for (index, args) in task.commands.iter().enumerate() {
            if let Some(reads) = &client.reads
                && is_list_reads(args)
            {
                reads.write(&mut reply);
                continue;
            }
            if let Some(error) = stopped.get(&index) {
                reply.0.extend_from_slice(error);
                continue;
            }

            let args = arg_slices(args);
            let begin = reply.0.len();
            client.execute_within_limit(&args, &mut reply);
            let own = &reply.0[begin..];
            if client.must_undo {
                let reply = own.to_vec();
                return Err(StoppedScript { index, reply });
            }
            if has_id {
                if !once::may_continue(client.scope.store) {
                    return Ok(once::end(client.scope.store, own.to_vec()));
                }
            } else if task.watched.is_some() && begins_batch(&args) {
                if !matches!(decode(own)[..], [Reply::Status(_)]) {
                    // The transaction ends with this error, or with null as after `WATCH`.
                    return Ok(if is_null(own) {
                        record(Recording::null_array)
                    } else {
                        own.to_vec()
                    });
                }
                batch = BatchErrors::begin(client.scope.store, &args);
            } else if let Some(batch) = &mut batch
                && let [Reply::Error(error)] = &decode(own)[..]
            {
                batch.record(&args, task.commands.len() - 1 - index, error);
            }
        }

        if let Some(args) = batch.as_ref().and_then(BatchErrors::command) {
            client.execute(CommandSpec::find(&args), &args, &mut Recording::default());
        }
        if client.has_written {
            for (name, _) in task.watched.iter().flatten() {
                announce_watched(client.scope.store, name);
            }
        }
        Ok(once::end(client.scope.store, reply.0))
    }
}

/// Fails if a mode forbids a command of a transaction, or has given it another home since it was sent.
fn check_transaction(
    task: &Task,
    readiness: &Readiness,
    store: &Store,
    replica: &Replica,
) -> Result<(), ErrorReply> {
    let mut number = task.database;
    for args in &task.commands {
        let args = arg_slices(args);
        if SELECT.is_called_by(&args) {
            let selected = args.get(1).and_then(|number| parse_integer(number));
            let selected = selected.and_then(|number| usize::try_from(number).ok());
            number = selected
                .filter(|number| store.database(*number).is_ok())
                .unwrap_or(number);
        }
        let (Some(command), Ok(database)) = (CommandSpec::find(&args), store.database(number))
        else {
            continue;
        };

        let call = CommandCall {
            database,
            command,
            arguments: &args[1..],
        };
        command
            .check_mode(store, call.arguments)
            .map_err(ErrorReply::discarded)?;
        // A script's commands are checked as it calls them.
        if !command.is_script() && readiness.check_home(call, store, replica).is_err() {
            return Err(ErrorReply::new(SEVERAL));
        }
    }
    Ok(())
}

/// Copies the keys that a task watches into a draft. Does nothing if there is no `source`.
pub(super) fn load_watched(task: &Task, store: &mut Store, source: Option<&mut Store>) {
    if let Some(source) = source {
        for (name, _) in task.watched.iter().flatten() {
            draft::load(store, source, name);
        }
    }
}

/// Puts back the elements that a task popped for a client that has disconnected, last command first. Also puts back the
/// units that it took from a stock, unless it passed an idempotency id. A transaction of several commands is not
/// undone. Returns false if nothing was put back.
pub(crate) fn put_back(task: &Task, result: &[u8], store: &mut Store) -> bool {
    let Ok(database) = store.database(task.database) else {
        return false;
    };
    if !task.can_put_back() {
        return false;
    }

    let mut has_added = false;
    let calls: Vec<_> = task.commands.iter().zip(split_replies(result)).collect();
    for (args, reply) in calls.into_iter().rev() {
        let args = arg_slices(args);
        let undo_call = match (task.units(), &decode(reply)[..]) {
            // A buyer that passed an idempotency id will retry, so its units are not put back.
            (Some(_), [Reply::Integer(_)]) if args.len() == 4 => Some(
                [args[0], b"ADD", args[2], args[3]]
                    .map(<[u8]>::to_vec)
                    .into(),
            ),
            (_, replies) => undo_command(&args, replies.iter().flat_map(bulk_strings).collect()),
        };
        if let Some(args) = undo_call {
            let args: Vec<&[u8]> = args.iter().map(Vec::as_slice).collect();
            if !return_elements(
                store,
                &database.name_of(args[1]),
                args[0] == b"LPUSH",
                reply,
            ) {
                execute(store, database, &args, &mut Replies::default());
            }
            has_added = true;
        }
    }
    has_added
}

/// Returns a recorded error.
pub(super) fn error(text: &str) -> Vec<u8> {
    record(|reply| reply.error(text))
}

/// Returns a recorded status reply.
pub(super) fn status(text: &str) -> Vec<u8> {
    record(|reply| reply.status(text))
}

/// Returns true for a recorded null, which is the reply of a blocking command that has found nothing.
pub(super) fn is_null(reply: &[u8]) -> bool {
    // A null takes one byte, and other replies can be large.
    reply.len() == 1 && decode(reply) == [Reply::Null]
}

fn record(write: impl FnOnce(&mut Recording)) -> Vec<u8> {
    let mut reply = Recording::default();
    write(&mut reply);
    reply.0
}

pub(crate) fn decode(recorded: &[u8]) -> Vec<Reply> {
    let mut replies = Replies::default();
    play(recorded, &mut replies);
    replies.take()
}

/// Returns all bulk strings in a reply, in order.
fn bulk_strings(reply: &Reply) -> Vec<Vec<u8>> {
    match reply {
        Reply::Bulk(text) => vec![text.clone()],
        Reply::Array(parts) => parts.iter().flat_map(bulk_strings).collect(),
        _ => Vec::new(),
    }
}

/// Returns the command that undoes a pop: it adds the elements `taken` back.
fn undo_command(args: &[&[u8]], mut taken: Vec<Vec<u8>>) -> Option<Vec<Vec<u8>>> {
    if taken.is_empty() {
        return None;
    }

    let command = CommandSpec::find(args)?;
    let undo = command.undo(&args[1..])?;
    // The reply names the key if the call can have several.
    let key = if command.key_range == KeyRange::FIRST {
        args[1].to_vec()
    } else {
        taken.remove(0)
    };
    // What was taken last comes first, and a score before its member.
    taken.reverse();
    Some([vec![undo.as_bytes().to_vec(), key], taken].concat())
}

/// The stand-in for a task's client: it has the session state with which the task's commands and scripts run.
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
struct TaskCaller<'a> {
    task: &'a Task,
    /// The selected database. A transaction can change it.
    database: usize,
    guard: Option<&'a dyn Guard>,
    /// The maximum size of all replies, in bytes.
    limit: usize,
    /// True once a reply was too large. Further attempts would each take the time to fill the limit.
    has_hit_limit: bool,
    is_in_script: bool,
    /// True once a command that writes has run.
    has_written: bool,
    /// True once a script was stopped in a draft, after it had written.
    must_undo: bool,
    /// The allocated bytes beyond which commands that need more memory fail, not counting a draft's copies. The first
    /// such command sets it.
    ceiling: Option<i128>,
    /// The reads of scripts on keys that they do not declare, if the task asks for them for client-side caching.
    reads: Option<ReadList>,
    readiness: &'a Readiness,
    scope: TaskScope<'a>,
}

impl TaskCaller<'_> {
    /// Executes a command, and appends its reply. If all replies together would exceed the limit, appends an error
    /// instead. Popped elements are never dropped: such a command either does not run, or may exceed the limit.
    fn execute_within_limit(&mut self, args: &[&[u8]], reply: &mut Recording) {
        let command = CommandSpec::find(args);
        if command.is_some_and(|command| command.grows) && !self.has_memory_for(args) {
            return reply.error(
                "OOM this transaction needs too much memory at the home: the command has not run",
            );
        }

        let begin = reply.0.len();
        if command.is_some_and(|command| command.hands_out(&args[1..])) {
            if begin >= self.limit {
                return reply.error(NOT_RUN);
            }
            return self.execute(command, args, reply);
        }

        let limit = (begin + MIN_REPLY).max(if self.has_hit_limit { 0 } else { self.limit });
        if !reply.within(limit, |reply| self.execute(command, args, reply)) {
            self.has_hit_limit = true;
            reply.error(if command.is_none_or(|command| command.writes) {
                RAN_TOO_LARGE
            } else {
                TOO_LARGE
            });
        }
    }

    /// Raises the memory ceiling for this command's arguments. Returns false if the task's earlier commands have
    /// exceeded it.
    fn has_memory_for(&mut self, args: &[&[u8]]) -> bool {
        let Some(count) = self.gauges().and_then(|gauges| gauges.allocated) else {
            return true;
        };

        let allocated = i128::from(count()) - i128::from(draft::copied_bytes(self.scope.store));
        let ceiling = self
            .ceiling
            .get_or_insert(allocated + i128::from(MAX_GROWTH));
        // An argument is also copied into the key and into the frame.
        *ceiling += args
            .iter()
            .map(|arg| 4 * (arg.len() as i128 + 32))
            .sum::<i128>();
        allocated <= *ceiling
    }

    fn execute(
        &mut self,
        command: Option<&'static CommandSpec>,
        args: &[&[u8]],
        out: &mut dyn Output,
    ) {
        self.is_in_script = command.is_some_and(CommandSpec::is_script);
        match command {
            Some(command) if command.is_script() && command.takes(args.len()) => {
                if let Some(reads) = &mut self.reads {
                    reads.begin_script(&command.keys_of(args));
                }
                match Script::begin(self.scope.store, command, &args[1..]) {
                    Ok(mut script) => {
                        script.run_at_once(self, out);
                        self.must_undo = script.is_stopped()
                            && script.has_written()
                            && self.scope.source.is_some();
                    }
                    Err(error) => out.error(error.as_str()),
                }
            }
            Some(command) => self.call(command, args, out),
            None if FUNCTION.is_called_by(args) => {
                run_function_command(self.scope.store, &args[1..], out);
            }
            None if SCRIPT.is_called_by(args) => {
                run_script_command(self.scope.store, &args[1..], out);
            }
            None if SELECT.is_called_by(args) => {
                self.select(args.get(1).copied().unwrap_or_default(), out);
            }
            None if is_stateless(args) => run_stateless(self, args, out),
            None if self.call_other(args, out) => {}
            None => out.error("ERR a home cannot run this command"),
        }
    }

    fn select(&mut self, number: &[u8], out: &mut dyn Output) {
        let number = parse_integer(number)
            .and_then(|number| number.try_into().ok())
            .unwrap_or(usize::MAX);
        match self.scope.store.database(number) {
            Ok(_) => {
                self.database = number;
                out.status("OK");
            }
            Err(error) => out.error(error.as_str()),
        }
    }

    /// Lets the runtime publish a message, unless its channel has another home.
    fn publish(&mut self, args: &[&[u8]], message: Publication<'_>, reply: &mut dyn Output) {
        let TaskScope {
            store, peers, out, ..
        } = &mut self.scope;
        if let Err(error) = channels::check_publication(store, args) {
            return reply.error(&error.to_string());
        }
        let Publication {
            kind,
            channel,
            payload,
        } = message;
        out.push(Effect::Publish {
            kind,
            channel: channel.to_vec(),
            payload: payload.to_vec(),
        });
        channels::write_receivers(&peers.audience, message, reply);
    }
}

impl Caller for TaskCaller<'_> {
    fn store(&mut self) -> &mut Store {
        self.scope.store
    }

    fn call(&mut self, command: &'static CommandSpec, args: &[&[u8]], out: &mut dyn Output) {
        let grows = command.grows && !self.scope.store.scripts.allows_oom();
        if self.scope.replica.rejection(grows).is_some() {
            return out.error(self.full_error().unwrap_or(OUT_OF_MEMORY));
        }
        if let Err(error) = self.admit(args) {
            return out.error(error.as_str());
        }
        let database = match self.scope.store.database(self.database) {
            Ok(database) => database,
            Err(error) => return out.error(error.as_str()),
        };

        // A restored site waits before it decides, except about keys without a home.
        if self.scope.replica.is_restored()
            && self.readiness.is_behind()
            && command.may_replace_data(self.scope.store, &args[1..])
        {
            return out.error(RESTORED);
        }

        self.has_written |= command.writes;
        let call = CommandCall {
            database,
            command,
            arguments: &args[1..],
        };
        let TaskScope {
            store,
            source,
            replica,
            ..
        } = &mut self.scope;
        if let Err(error) = self.readiness.check_home(call, store, replica) {
            return out.error(&error.to_string());
        }
        if command.writes
            && store.homes.interim.is_active()
            && home_of(self.task, store, replica).is_some()
        {
            store.homes.interim.record_decision();
        }

        if !self.is_in_script {
            command.count_lookups(store, database, &args[1..]);
        }

        let mut run = |out: &mut dyn Output| match source {
            Some(source) => draft::run(store, source, database, command, &args[1..], out),
            None => quipu_store::run(store, database, command, &args[1..], out),
        };
        match &mut self.reads {
            Some(reads) if self.is_in_script => {
                reads.observe(self.database, command, args, out, &mut run);
            }
            _ => run(out),
        }
    }

    fn admit(&mut self, args: &[&[u8]]) -> Result<(), ErrorReply> {
        if self.is_in_script && self.guard.is_some_and(|guard| guard.hides(args[0])) {
            return Err(HIDDEN_COMMAND.into());
        }

        if let Some(guard) = self.guard
            && !self.task.user.is_empty()
        {
            guard.check(
                &self.task.user,
                args,
                self.task.blocking_command().is_some(),
            )?;
        }
        Ok(())
    }

    fn allows(&self, args: &[&[u8]]) -> Option<bool> {
        let Some(guard) = self.guard else {
            return CommandSpec::find(args).map(|_| true);
        };
        guard.allows(&self.task.user, args)
    }

    fn database(&self) -> usize {
        self.database
    }

    fn is_full(&self) -> bool {
        self.scope.replica.rejection(true).is_some()
    }

    fn full_error(&mut self) -> Option<&'static str> {
        (self.scope.replica.rejection(true) == Some(Rejection::DiskFull)).then_some(DISK_FULL)
    }

    fn gauges(&self) -> Option<Gauges> {
        self.guard.map(Guard::gauges)
    }

    fn call_other(&mut self, args: &[&[u8]], out: &mut dyn Output) -> bool {
        if !channels::is_pubsub_call(args) {
            return false;
        }
        match (self.admit(args), Publication::of_call(args)) {
            (Err(error), _) => out.error(error.as_str()),
            (Ok(()), Some(message)) => self.publish(args, message, out),
            (Ok(()), None) => {
                channels::write_pubsub_reply(
                    self.scope.store,
                    &self.scope.peers.audience,
                    args,
                    out,
                );
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use quipu_store::stock_of;

    use super::*;
    use crate::testing::{TestSite, task};

    /// A buyer can leave at the moment at which it is served.
    #[test]
    fn units_of_a_buyer_who_has_gone_are_sold_again() {
        let mut paris = TestSite::new("paris");
        let task = task("QUIPU.STOCK TAKE k 3");
        paris.call("QUIPU.STOCK ADD k 5");
        let (mut cx, homes, peers) = paris.parts();
        let replies = [(); 2].map(|()| homes.run(&task, peers, &mut cx));
        assert_eq!(stock_of(&paris.store, b"k").here, 2);
        for reply in replies {
            paris.put_back(&task, &reply);
            assert_eq!(stock_of(&paris.store, b"k").here, 5);
        }
    }

    #[test]
    fn elements_return_to_their_positions_in_any_order() {
        for order in [[0, 1, 2, 3], [3, 2, 1, 0], [1, 3, 0, 2]] {
            let mut paris = TestSite::new("paris");
            paris.call("RPUSH k a b c d e f g");
            let before = paris.call("LRANGE k 0 -1");
            let tasks = ["BLPOP k 0", "LPOP k", "LMPOP 1 k LEFT COUNT 2", "RPOP k 3"].map(task);
            let (mut cx, homes, peers) = paris.parts();
            let replies = tasks.each_ref().map(|task| homes.run(task, peers, &mut cx));

            for at in order {
                assert!(paris.put_back(&tasks[at], &replies[at]));
            }

            assert_eq!(paris.call("LRANGE k 0 -1"), before, "{order:?}");
        }
    }

    #[test]
    fn each_pop_has_a_command_that_undoes_it() {
        for (line, taken, undo_call) in [
            ("SPOP s", "a", "SADD s a"),
            ("LPOP l 2", "a b", "LPUSH l b a"),
            ("rpop l", "c", "RPUSH l c"),
            ("BLPOP k l 0", "l a", "LPUSH l a"),
            ("BRPOP left 0", "left c", "RPUSH left c"),
            ("BLMPOP 0 2 k l RIGHT COUNT 2", "l c b", "RPUSH l b c"),
            ("LMPOP 1 l LEFT", "l a", "LPUSH l a"),
            ("ZPOPMIN z 2", "a 1 b 2", "ZADD z 2 b 1 a"),
            ("BZPOPMAX z 0", "z b 2", "ZADD z 2 b"),
            ("BZMPOP 0 1 z MIN", "z a 1", "ZADD z 1 a"),
            ("BLMOVE l m LEFT RIGHT 0", "a", ""),
            ("BLPOP k l 0", "", ""),
            ("GETDEL k", "v", ""),
        ] {
            let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            let taken = taken
                .split_whitespace()
                .map(|arg| arg.as_bytes().to_vec())
                .collect();
            let args = undo_command(&args, taken).unwrap_or_default().join(&b' ');
            assert_eq!(String::from_utf8_lossy(&args), undo_call, "{line}");
        }
    }
}
