//! [`Gossip`] and [`Storage`] behind their locks.
//!
//! Every call works on the state under the lock, and then waits until all that it has seen is durable. One waiting
//! thread writes the deltas of all others, without the lock. This is a group commit.
//!
//! A delta gets its space in the log before it changes the state. So a full disk fails only that call. Any later failure
//! stops the replica, because its state then has changes that may be lost.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use quipu_crdt::ReplicaId;

use crate::delta_log::Position;
use crate::error::Error;
use crate::gossip::Gossip;
use crate::lock::lock;
use crate::log;
use crate::state::State;
use crate::storage::Storage;
use crate::watcher::{ChangeWatcher, Notifier};

pub(crate) struct Committer<T> {
    core: Mutex<Core<T>>,
    /// Missing after a failure. A thread that takes both locks takes `core` first.
    storage: Mutex<Option<Storage>>,
    write_ended: Condvar,
    notifier: Arc<Notifier>,
    /// [`Gossip::snapshot`], for `drop`, which knows nothing about `T`.
    snapshot: fn(&mut Gossip<T>) -> Vec<u8>,
}

struct Core<T> {
    gossip: Gossip<T>,
    budget: Budget,
    durable: Position,
    is_writing: bool,
    failure: Option<String>,
}

/// The zeros at the end of the log, in bytes.
#[derive(Default)]
struct Budget {
    /// Reserved for the unwritten deltas.
    promised: usize,
    /// At least this much more is there.
    free: usize,
}

/// The log's space, during one call.
pub(crate) struct Space<'a> {
    budget: &'a mut Budget,
    storage: &'a Mutex<Option<Storage>>,
    /// The position up to which the log has the state.
    pub(crate) durable: Position,
    /// The failure that stops the replica.
    failure: Option<Error>,
}

impl Space<'_> {
    /// Makes room for a delta of this size, without reserving it.
    pub(crate) fn ensure(&mut self, delta_bytes: usize) -> Result<(), Error> {
        let bytes = log::max_record_bytes(delta_bytes);
        if self.budget.free >= bytes {
            return Ok(());
        }

        let spare = self.make_room(self.budget.promised + bytes)?;
        self.budget.free = spare - self.budget.promised;
        Ok(())
    }

    /// Reserves room for a delta of this size in the next write.
    pub(crate) fn reserve(&mut self, delta_bytes: usize) -> Result<(), Error> {
        self.ensure(delta_bytes)?;
        let bytes = log::max_record_bytes(delta_bytes);
        self.budget.free -= bytes;
        self.budget.promised += bytes;
        Ok(())
    }

    /// Replaces the ID in the ID file, or erases it. The log must have all changes of a new ID.
    pub(crate) fn claim(&mut self, id: Option<ReplicaId>) -> Result<(), Error> {
        self.make_room(0)?;
        let claimed = lock(self.storage)
            .as_mut()
            .ok_or_else(stopped)?
            .change_id(id);
        claimed.map_err(|error| {
            self.failure = Some(error);
            stopped()
        })
    }

    fn make_room(&mut self, bytes: usize) -> Result<usize, Error> {
        let spare = lock(self.storage)
            .as_mut()
            .ok_or_else(stopped)?
            .reserve(bytes);
        if matches!(spare, Err(Error::Replaced)) {
            self.failure = Some(Error::Replaced);
        }
        spare
    }
}

fn stopped() -> Error {
    Error::Stopped("a write has failed".into())
}

impl<T: State> Committer<T> {
    pub(crate) fn new(gossip: Gossip<T>, storage: Storage) -> Self {
        Self {
            core: Mutex::new(Core {
                gossip,
                budget: Budget::default(),
                durable: Position::default(),
                is_writing: false,
                failure: None,
            }),
            storage: Mutex::new(Some(storage)),
            write_ended: Condvar::new(),
            notifier: Arc::default(),
            snapshot: Gossip::snapshot,
        }
    }

    /// Runs `work` under the lock, and returns its result when the state that it has left is durable.
    pub(crate) fn durably<R>(
        &self,
        work: impl FnOnce(&mut Gossip<T>, &mut Space) -> R,
    ) -> Result<R, Error> {
        let mut guard = lock(&self.core);
        guard.check_running()?;

        let core = &mut *guard;
        let mut space = Space {
            budget: &mut core.budget,
            storage: &self.storage,
            durable: core.durable,
            failure: None,
        };
        let result = work(&mut core.gossip, &mut space);
        if let Some(error) = space.failure {
            self.stop(core, &error);
            return Err(error);
        }

        let seen = guard.gossip.head();
        if !guard.is_writing && guard.gossip.needs_snapshot() {
            return self.write(guard).map(|()| result);
        }
        while guard.durable < seen {
            guard.check_running()?;
            if !guard.is_writing {
                self.write(guard)?;
                break;
            }
            guard = self
                .write_ended
                .wait(guard)
                .unwrap_or_else(PoisonError::into_inner);
        }
        Ok(result)
    }

    /// Runs `work` under the lock, without waiting. It must not change the state, nor reveal it.
    pub(crate) fn briefly<R>(&self, work: impl FnOnce(&mut Gossip<T>) -> R) -> R {
        work(&mut lock(&self.core).gossip)
    }

    pub(crate) fn watch(&self) -> ChangeWatcher {
        self.notifier.watch()
    }

    /// Stores all unwritten deltas. Other threads use the state meanwhile.
    fn write(&self, mut core: MutexGuard<'_, Core<T>>) -> Result<(), Error> {
        let mut slot = lock(&self.storage);
        let storage = slot.as_mut().expect("the replica is running");
        let needs_snapshot = storage.needs_compaction() || core.gossip.needs_snapshot();
        let snapshot = needs_snapshot.then(|| core.gossip.snapshot());
        let deltas = core.gossip.take_unwritten();
        let head = core.gossip.head();
        core.budget.promised = 0;
        core.is_writing = true;
        drop(core);

        let result = storage.append(deltas).and_then(|()| match snapshot {
            Some(snapshot) => storage.compact(&snapshot),
            None => Ok(false),
        });
        if result.is_err() {
            *slot = None;
        }
        drop(slot);

        let mut core = lock(&self.core);
        core.is_writing = false;
        match &result {
            Ok(is_compacted) => {
                if *is_compacted {
                    core.gossip.erasure.finish(head);
                }
                core.durable = head;
                self.notifier.advance(head);
            }
            Err(error) => self.stop(&mut core, error),
        }
        drop(core);

        self.write_ended.notify_all();
        result.map(drop)
    }

    fn stop(&self, core: &mut Core<T>, error: &Error) {
        // This unlocks the directory, so that it can be opened again while old handles exist.
        *lock(&self.storage) = None;
        let reason = core.failure.get_or_insert_with(|| error.to_string());
        self.notifier.end(reason);
    }
}

impl<T> Core<T> {
    fn check_running(&self) -> Result<(), Error> {
        match &self.failure {
            Some(reason) => Err(Error::Stopped(reason.clone())),
            None => Ok(()),
        }
    }
}

impl<T> Drop for Committer<T> {
    fn drop(&mut self) {
        let gossip = &mut lock(&self.core).gossip;
        if let Some(mut storage) = lock(&self.storage).take() {
            // All changes are durable, so a failure only leaves deleted text or zeros in the log, until the next start.
            let snapshot = gossip.erasure.is_needed().then(|| (self.snapshot)(gossip));
            if snapshot.is_none_or(|snapshot| storage.compact(&snapshot).is_ok()) {
                let _ = storage.close();
            }
        }
        self.notifier.end("it was dropped");
    }
}
