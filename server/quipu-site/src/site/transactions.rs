//! The site's part in `WATCH` and `EXEC`. The runtime queues the commands of a transaction, and runs them.

use quipu_store::{BatchErrors, CommandSpec, ErrorReply, Mode, once};

use super::{Io, Site};
use crate::home::executor::TaskScope;
use crate::home::routing::Placement;
use crate::protocol::{Effect, Task};
use crate::replica::members;

/// A key with its state at the time of `WATCH`. Each one must be passed to [`Site::unwatch`].
#[derive(Debug)]
pub struct WatchedKey {
    name: Vec<u8>,
    /// The number of changes of the key when the watch began.
    changes: u64,
    existed: bool,
}

impl WatchedKey {
    /// Returns the key's stored name.
    pub fn name(&self) -> &[u8] {
        &self.name
    }
}

impl Site {
    /// Begins to watch the key with a stored name.
    pub fn watch(&mut self, name: Vec<u8>) -> WatchedKey {
        WatchedKey {
            changes: self.store.watches.watch(&name),
            existed: self.store.has(&name),
            name,
        }
    }

    /// Ends a watch.
    pub fn unwatch(&mut self, key: &WatchedKey) {
        self.store.watches.unwatch(&key.name);
    }

    /// Returns true if a key has changed or expired since its watch began.
    pub fn has_changed(&self, key: &WatchedKey) -> bool {
        let has_expired = || key.existed && !self.store.has(&key.name);
        self.store.watches.changes_of(&key.name) != key.changes || has_expired()
    }

    /// Checks that the consistency modes allow all commands of a transaction that is about to run here.
    ///
    /// # Errors
    /// The reply to `EXEC`, which names the mode.
    pub fn check_modes(&self, queue: &[(&CommandSpec, Vec<Vec<u8>>)]) -> Result<(), ErrorReply> {
        queue
            .iter()
            .try_for_each(|(command, args)| command.check_mode(&self.store, &args[1..]))
            .map_err(ErrorReply::discarded)
    }

    /// Announces to all sites that a transaction at the home relies on a watched key, so that they can report
    /// their concurrent writes as races. Does nothing for a key without a home or in the mode `strong`, or if no
    /// other writer is known.
    pub fn announce_watched(&mut self, name: &[u8]) {
        if quipu_store::can_race(&self.store)
            && self.placement_of_key(name, Mode::Decisions) != Placement::Everywhere
        {
            quipu_store::announce_watched(&mut self.store, name);
        }
    }

    /// Returns a collector for the errors of a deduplicated batch: a transaction that begins with this call of
    /// `QUIPU.FROM`. Returns `None` unless the call names a client's outbox as its source. Also returns `None` if the
    /// errors cannot be stored because their key would be in another range.
    pub fn begin_batch(&self, call: &[&[u8]]) -> Option<BatchErrors> {
        BatchErrors::begin(&self.store, call)
    }
}

/// Transactions with an id. See [`once`].
impl Site {
    /// Subtracts the duplicates in the keys that a transaction reads and resets. Call it before one that writes runs here.
    pub fn correct_reset_keys(&mut self, database: usize, queue: &[(&CommandSpec, Vec<Vec<u8>>)]) {
        if let Ok(database) = self.store.database(database) {
            once::correct_reset_keys(&mut self.store, database, queue);
        }
    }

    /// Prepares a count. The runtime then runs its commands up to the last write, and calls [`Site::end_count`].
    pub fn begin_count(&mut self, queue: &[(&CommandSpec, Vec<Vec<u8>>)]) {
        once::begin_count(&mut self.store, queue.iter().map(|(_, call)| &call[..]));
    }

    /// Returns true once the `QUIPU.ONCE` of the running count has succeeded.
    pub const fn is_count_accepted(&self) -> bool {
        once::may_continue(&self.store)
    }

    /// Records the id of the running count, if it is new.
    pub fn end_count(&mut self) {
        once::end(&mut self.store, Vec::new());
    }

    /// Runs a task of this site's client that [can run here](Site::can_run_here), and returns its recorded reply.
    pub(crate) fn run_task(&mut self, task: &Task, out: &mut Vec<Effect>) -> Vec<u8> {
        let scope = TaskScope {
            store: &mut self.store,
            source: None,
            replica: &self.replica,
            peers: &self.peers,
            out,
        };
        self.homes.executor.run(task, &self.homes.readiness, scope)
    }

    /// Corrects the counters whose home is this site, if several sites have run the same count.
    pub(super) fn correct_duplicates(&mut self, io: &mut Io<'_>) {
        if self.may_correct() {
            let is_leader = self.is_leader();
            once::correct_duplicates(&mut self.store, is_leader);
            self.commit(io.wal, io.now);
        }
    }

    /// Does the periodic work on the counts that several sites have run.
    pub(super) fn review_duplicates(&mut self) {
        if self.may_correct() {
            let is_leader = self.is_leader();
            let others = members::others(&self.store);
            let known_by_all = self.peers.known_by_all(&others, &self.store);
            once::review_duplicates(&mut self.store, is_leader, &others, &known_by_all);
        }
    }

    /// Returns true if there are contested ids, and this site can read and write their counters.
    fn may_correct(&self) -> bool {
        self.store.keys.has_contested_ids()
            && !self.is_loading()
            && !self.is_read_replica()
            && !self.is_clock_unverified()
    }

    fn is_leader(&self) -> bool {
        self.leadership().is_some_and(|(_, is_leader)| is_leader)
    }
}
