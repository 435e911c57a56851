//! The public handle: [`Gossip`] and [`Storage`] behind a lock.
//!
//! Every call works on the state under the lock, and then waits until all that it has seen is durable. One waiting
//! thread writes the deltas of all others, without the lock. This is a group commit.

use std::fmt;
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use quipu_crdt::{NodeName, ReplicaId, fresh_replica_id, wire};

use crate::cache::Cache;
use crate::delta_log::{Position, Session};
use crate::directory::Directory;
use crate::error::{CallError, Error};
use crate::gossip::{Gossip, Incoming};
use crate::limits::{Limits, MAX_MESSAGE_BYTES};
use crate::state::State;
use crate::storage::{Disk, Storage};
use crate::transfer::{Accepted, Call, MAX_TRANSFERS, Progress, Responder};

/// An exchange takes up to four messages. The rest allows for a peer that restarts during it.
const MAX_MESSAGES: usize = 8;

/// A durable replica of a state. See the [crate's example](crate).
///
/// Clones are handles to the same replica, for other threads and tasks. Dropping the last one unlocks the directory.
/// Calls wait for the disk, so async code should make them in Tokio's `spawn_blocking` or `block_in_place`.
#[derive(Clone)]
pub struct Replica<T> {
    shared: Arc<Shared<T>>,
}

struct Shared<T> {
    id: ReplicaId,
    session: Session,
    limits: Limits,
    core: Mutex<Core<T>>,
    write_ended: Condvar,
    responder: Mutex<Responder>,
    /// The session of each peer that has answered its last message.
    sessions: Mutex<Cache<NodeName, Session>>,
    /// Long transfers whose transport has failed.
    interrupted: Mutex<Cache<NodeName, Call>>,
}

struct Core<T> {
    gossip: Gossip<T>,
    /// Missing while a thread writes, and after a failure.
    storage: Option<Storage>,
    durable: Position,
    failure: Option<String>,
}

impl<T: State> Replica<T> {
    /// Opens the replica in a directory, which is created if it is missing. `name` becomes a part of its ID.
    ///
    /// The replica keeps its last ID only if its log is provably the one that it last wrote. The proof is a small
    /// *ID file* in `/dev/shm`, which no backup includes. After a reboot, in a new container and on systems other than
    /// Linux, the replica takes a new ID. That is always safe, but each ID that writes adds entries to the state.
    /// [`open_with_id_file`](Self::open_with_id_file) avoids this.
    ///
    /// # Errors
    /// [`Error::Locked`], [`Error::Damaged`], [`Error::WrongType`], [`Error::UnknownFormat`] or [`Error::Io`]. A last
    /// write that a crash has torn is dropped without an error.
    pub fn open(directory: impl AsRef<Path>, name: &str) -> Result<Self, Error> {
        Self::in_directory(Directory::open(directory.as_ref(), None)?, name)
    }

    /// Like [`open`](Self::open), with the ID file at a path of your choice. The replica keeps its ID for as long as
    /// that file lasts. On a disk, the file costs a second flush for each write.
    ///
    /// **Never copy or restore the ID file,** not even as a part of a disk snapshot. Deleting it is safe.
    pub fn open_with_id_file(
        directory: impl AsRef<Path>,
        name: &str,
        id_file: impl AsRef<Path>,
    ) -> Result<Self, Error> {
        Self::in_directory(
            Directory::open(directory.as_ref(), Some(id_file.as_ref()))?,
            name,
        )
    }

    fn in_directory(directory: Directory, name: &str) -> Result<Self, Error> {
        Self::on_disk(
            Box::new(directory),
            fresh_replica_id!(name),
            Limits::default(),
        )
    }

    /// Opens a replica. The incarnation of `fresh_id` must be new among all replicas.
    pub(crate) fn on_disk(
        disk: Box<dyn Disk>,
        fresh_id: ReplicaId,
        limits: Limits,
    ) -> Result<Self, Error> {
        let (storage, state) = Storage::open(disk, fresh_id, limits.compaction_bytes)?;
        let session = Session(fresh_id.incarnation);

        let shared = Shared {
            id: storage.id(),
            session,
            limits,
            core: Mutex::new(Core {
                gossip: Gossip::new(session, state, limits),
                storage: Some(storage),
                durable: Position::default(),
                failure: None,
            }),
            write_ended: Condvar::new(),
            responder: Mutex::new(Responder::new(limits.part_bytes)),
            sessions: Mutex::new(Cache::new(limits.peers, 0)),
            interrupted: Mutex::new(Cache::new(MAX_TRANSFERS, MAX_MESSAGE_BYTES)),
        };
        Ok(Self {
            shared: Arc::new(shared),
        })
    }

    /// Changes the state, and returns the closure's result when the change is durable. Concurrent updates share one flush.
    ///
    /// The closure gets the state and this replica's ID. It can make any number of changes, and can ignore their deltas.
    /// It runs under the replica's lock, so it must not call the replica.
    ///
    /// ```
    /// use quipu_crdt::{Overflow, PnCounterMap};
    ///
    /// # let directory = tempfile::tempdir()?;
    /// let votes = quipu_replica::Replica::<PnCounterMap<String>>::open(&directory, "paris")?;
    /// let coffee = votes.update(|votes, me| {
    ///     votes.add(me, "tea".into(), -1)?;
    ///     votes.add(me, "coffee".into(), 1)?;
    ///     Ok::<_, Overflow>(votes.get("coffee"))
    /// })?;
    /// assert_eq!(coffee, 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// An error or a panic of the closure undoes all its changes, and the next update then copies the whole state. So do
    /// [`Error::Unwritable`], [`Error::Unreadable`] and [`Error::Overwritten`].
    ///
    /// After any other error, the replica has [stopped](Error::Stopped), and the change may or may not be stored.
    ///
    /// # Cost
    /// A `PnCounterMap` and the causal types, such as `OrMapState`, record their changes. Each update compares the other
    /// types as a whole, which is slow for a large `BTreeMap`, `GSet` or `Text`.
    pub fn update<R, E>(
        &self,
        change: impl FnOnce(&mut T, ReplicaId) -> Result<R, E>,
    ) -> Result<R, CallError<E>> {
        self.durably(|core| core.gossip.update(|state| change(state, self.id())))?
    }

    /// Reads the state, and returns the closure's result once all that it has seen is durable.
    ///
    /// The closure runs under the replica's lock, so it must not call the replica.
    ///
    /// # Errors
    /// A read fails only if a write has failed. The replica has then [stopped](Error::Stopped).
    pub fn read<R>(&self, read: impl FnOnce(&T) -> R) -> Result<R, Error> {
        self.durably(|core| read(core.gossip.state()))
    }

    /// Exchanges changes with a peer, in both directions. On success, each side has stored all that the other one had
    /// when the call began. Call it regularly for each peer.
    ///
    /// `send` carries a request to the peer's [`answer`](Self::answer), and returns the reply. It needs a timeout. It
    /// usually runs once, and no lock is held meanwhile. `peer` is any name that you always use for this peer, such as
    /// its URL. A wrong name costs only time.
    ///
    /// # Errors
    /// The error of `send`, those of [`answer`](Self::answer) for a bad reply, or [`Error::UnstablePeer`]. Calling again
    /// is always safe, and continues a long transfer where `send` has failed.
    pub fn sync_with<B: AsRef<[u8]>, E>(
        &self,
        peer: &str,
        mut send: impl FnMut(&[u8]) -> Result<B, E>,
    ) -> Result<(), CallError<E>> {
        let peer = NodeName::new(peer);
        let goal = self.durably(|core| core.gossip.head())?;

        // The response to an interrupted call may be old, so it does not end the exchange.
        let interrupted = lock(&self.shared.interrupted).remove(peer);
        let mut response = match interrupted {
            Some(call) => self.finish(call, peer, &mut send)?,
            None => None,
        };

        for _ in 0..MAX_MESSAGES {
            // Only a response puts the session back. An unreachable peer so gets empty messages, and not a backlog that
            // would have to be joined again for each attempt.
            let session = lock(&self.shared.sessions).remove(peer);
            let message = self.durably(|core| match &response {
                Some(response) => core.gossip.respond(response),
                None => core.gossip.begin(session),
            })?;

            let call = Call::new(message, self.shared.limits.part_bytes)?;
            response = self.finish(call, peer, &mut send)?;
            if response
                .as_ref()
                .is_some_and(|response| response.completes(goal))
            {
                return Ok(());
            }
        }
        Err(Error::UnstablePeer.into())
    }

    /// Answers a request of a peer's [`sync_with`](Self::sync_with).
    ///
    /// **Authenticate the caller first.** A peer can read and change the whole state.
    ///
    /// # Errors
    /// [`Error::Malformed`], [`Error::TooLarge`], [`Error::WrongType`] or [`Error::UnknownFormat`] for a bad request,
    /// which changes nothing. The call also fails if the replica has [stopped](Error::Stopped).
    pub fn answer(&self, request: &[u8]) -> Result<Vec<u8>, Error> {
        let accepted = lock(&self.shared.responder).accept(request)?;
        let message = match accepted {
            Accepted::Reply(reply) => return Ok(reply),
            Accepted::Message(bytes) => Incoming::decode(&bytes, self.shared.session)?,
        };

        let response = self.durably(|core| {
            core.gossip.receive(&message)?;
            Ok::<_, Error>(core.gossip.respond(&message))
        })??;
        lock(&self.shared.responder).reply(request, response)
    }

    /// The ID under which this replica writes. It may be another one after the next [`open`](Self::open).
    pub fn id(&self) -> ReplicaId {
        self.shared.id
    }

    /// Runs a call to its end, and receives the response. Returns `None` if the peer has forgotten the call.
    fn finish<B: AsRef<[u8]>, E>(
        &self,
        mut call: Call,
        peer: NodeName,
        send: &mut impl FnMut(&[u8]) -> Result<B, E>,
    ) -> Result<Option<Incoming<T>>, CallError<E>> {
        let bytes = loop {
            let request = call.request();
            let reply = match send(&request) {
                Ok(reply) => reply,
                Err(error) => {
                    if let Some(bytes) = call.resumable_bytes() {
                        lock(&self.shared.interrupted).insert(peer, call, bytes);
                    }
                    return Err(CallError::Closure(error));
                }
            };

            match call.advance(&request, reply.as_ref())? {
                Progress::Unfinished(next) => call = next,
                Progress::Response(bytes) => break bytes,
                Progress::Forgotten => return Ok(None),
            }
        };

        let response = Incoming::decode(&bytes, self.shared.session)?;
        self.durably(|core| core.gossip.receive(&response))??;
        lock(&self.shared.sessions).insert(peer, response.from, 0);
        Ok(Some(response))
    }

    /// Runs `work` under the lock, and returns its result when the state that it has left is durable.
    fn durably<R>(&self, work: impl FnOnce(&mut Core<T>) -> R) -> Result<R, Error> {
        let mut core = lock(&self.shared.core);
        core.check_running()?;
        let result = work(&mut core);

        let seen = core.gossip.head();
        while core.durable < seen {
            core.check_running()?;
            if core.storage.is_some() {
                self.write(core)?;
                break;
            }
            core = self
                .shared
                .write_ended
                .wait(core)
                .unwrap_or_else(PoisonError::into_inner);
        }
        Ok(result)
    }

    /// Stores all unwritten deltas. Other threads use the state meanwhile.
    fn write(&self, mut core: MutexGuard<'_, Core<T>>) -> Result<(), Error> {
        let needs_compaction = core.storage.as_ref().is_some_and(Storage::needs_compaction);
        let snapshot = needs_compaction.then(|| wire::encode(core.gossip.state()));
        let mut storage = core.storage.take().expect("no other thread writes");
        let deltas = core.gossip.take_unwritten();
        let head = core.gossip.head();
        drop(core);

        let result = match snapshot {
            Some(snapshot) => storage.compact(snapshot),
            None => storage.append(&deltas),
        };

        let mut core = lock(&self.shared.core);
        match &result {
            Ok(()) => {
                core.durable = head;
                core.storage = Some(storage);
            }
            Err(error) => {
                // This unlocks the directory, so that it can be opened again while old handles exist.
                drop(storage);
                core.failure = Some(error.to_string());
            }
        }
        drop(core);

        self.shared.write_ended.notify_all();
        result
    }
}

impl<T> fmt::Debug for Replica<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replica")
            .field("id", &self.shared.id)
            .finish_non_exhaustive()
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

impl<T> Drop for Core<T> {
    fn drop(&mut self) {
        if let Some(storage) = self.storage.take() {
            // All changes are durable, so a failure only leaves zeros at the end of the log.
            let _ = storage.close();
        }
    }
}

/// Ignores poisoning: a closure that panics has had the draft, or has only read the state.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread;
    use std::time::Duration;

    use quipu_crdt::GCounter;

    use super::*;
    use crate::memory_disk::MemoryDisk;

    /// Makes 16 updates and then a read while the disk hangs. Returns the number of successful calls and of writes.
    fn calls_during_one_write(does_write_fail: bool) -> (usize, usize) {
        let disk = MemoryDisk::default();
        let id = ReplicaId::new(NodeName::new("paris"), 1);
        let replica =
            Replica::<GCounter>::on_disk(Box::new(disk.clone()), id, Limits::default()).unwrap();
        let (sender, has_run) = mpsc::channel();
        let update = |count: &mut GCounter, me| {
            sender.send(()).unwrap();
            count.increment(me, 1)
        };

        let successes = thread::scope(|scope| {
            let mut hanging = disk.files();
            hanging.writes = 0;
            hanging.crash = does_write_fail.then_some((2, 0));

            let mut calls = Vec::new();
            for _ in 0..16 {
                calls.push(scope.spawn(|| replica.update(update).is_ok()));
                has_run.recv_timeout(Duration::from_mins(1)).unwrap();
            }
            calls.push(scope.spawn(|| replica.read(|_| sender.send(())).is_ok()));
            has_run.recv_timeout(Duration::from_mins(1)).unwrap();

            drop(hanging);
            calls
                .into_iter()
                .map(|call| usize::from(call.join().unwrap()))
                .sum()
        });
        (successes, disk.files().writes)
    }

    #[test]
    fn updates_during_a_write_share_the_next_one() {
        // Each of the two commits writes the claim and the log.
        assert_eq!(calls_during_one_write(false), (17, 4));
    }

    #[test]
    fn no_call_returns_a_change_that_the_disk_has_refused() {
        assert_eq!(calls_during_one_write(true), (0, 2));
    }
}
