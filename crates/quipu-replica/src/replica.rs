//! The public handle.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use quipu_crdt::{ReplicaId, fresh_replica_id};

use crate::commit::Committer;
use crate::dataset::Dataset;
use crate::delta_log::Session;
use crate::directory::Directory;
use crate::error::{CallError, Error};
use crate::exchange::{Endpoint, Purpose};
use crate::gossip::Gossip;
use crate::handover::Handover;
use crate::limits::Limits;
use crate::lock::lock;
use crate::options::ReplicaOptions;
use crate::state::State;
use crate::status::Status;
use crate::storage::{Disk, Storage};
use crate::watcher::ChangeWatcher;

/// The room that an update needs before its closure runs. Undoing the closure would cost a copy of the state.
const USUAL_DELTA_BYTES: usize = 1024;

/// A durable replica of a state. See the [crate's example](crate).
///
/// Clones are handles to the same replica, for other threads and tasks. Dropping the last one unlocks the directory.
/// Calls wait for the disk, so async code should make them in Tokio's `spawn_blocking` or `block_in_place`.
#[derive(Clone)]
pub struct Replica<T> {
    endpoint: Arc<Endpoint<T>>,
}

impl ReplicaOptions {
    /// Opens a replica with these options, as [`Replica::open`] describes.
    ///
    /// # Errors
    /// [`Error::NoDataset`], or those of [`Replica::open`].
    pub fn open<T: State>(
        &self,
        directory: impl AsRef<Path>,
        name: &str,
    ) -> Result<Replica<T>, Error> {
        if self.dataset.name.is_none() {
            return Err(Error::NoDataset);
        }

        let directory = Directory::open(directory.as_ref(), self.id_file.as_deref())?;
        Replica::on_disk(
            Box::new(directory),
            fresh_replica_id!(name),
            self.dataset.clone(),
            Limits::default(),
        )
    }
}

impl<T: State> Replica<T> {
    /// Opens the replica in a directory, which is created if it is missing. `dataset` [names the data](ReplicaOptions::dataset)
    /// that all peers share. `name` becomes a part of a new ID.
    ///
    /// The replica keeps its last ID only if its log is provably the one that it last wrote. The proof is a small
    /// *ID file* in `/dev/shm`, which no backup includes. After a reboot, in a new container and on systems other than
    /// Linux, the replica takes a new ID. That is always safe, but each ID that writes adds entries to the state.
    /// A replica that ends with [`leave`](Self::leave) avoids this.
    ///
    /// An existing directory opens even on a full or read-only disk. Updates then fail until it can be written.
    ///
    /// # Errors
    /// [`Error::Locked`], [`Error::Damaged`], [`Error::OtherDataset`], [`Error::WrongType`], [`Error::UnknownField`],
    /// [`Error::UnknownVariant`], [`Error::UnknownFormat`] or [`Error::Io`]. A last write that a crash has torn is no error.
    pub fn open(directory: impl AsRef<Path>, dataset: &str, name: &str) -> Result<Self, Error> {
        ReplicaOptions::new().dataset(dataset).open(directory, name)
    }

    /// Opens a replica. The incarnation of `fresh_id` must be new among all replicas.
    pub(crate) fn on_disk(
        disk: Box<dyn Disk>,
        fresh_id: ReplicaId,
        dataset: Dataset,
        limits: Limits,
    ) -> Result<Self, Error> {
        let (storage, state, id) =
            Storage::open(disk, fresh_id, &dataset, limits.compaction_bytes)?;
        let dataset = dataset.with_defaults_of(storage.label());

        let session = Session(fresh_id.incarnation);
        let gossip = Gossip::new(
            session,
            Handover::new(id, id != fresh_id, limits.peers),
            dataset.name.clone(),
            limits,
            state,
            storage.bytes(),
        );
        let endpoint = Endpoint::new(Committer::new(gossip, storage), id, dataset, limits);
        Ok(Self {
            endpoint: Arc::new(endpoint),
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
    /// let votes = quipu_replica::Replica::<PnCounterMap<String>>::open(&directory, "shop", "paris")?;
    /// let coffee = votes.update(|votes, me| {
    ///     votes.add(me, "tea".into(), -1)?;
    ///     votes.add(me, "coffee".into(), 1)?;
    ///     Ok::<_, Overflow>(votes.get("coffee"))
    /// })?;
    /// assert_eq!(coffee, 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// A change that cannot fail, such as a removal from a set, needs an `Ok` with an error type:
    ///
    /// ```
    /// use std::convert::Infallible;
    ///
    /// # let directory = tempfile::tempdir()?;
    /// let tags = quipu_replica::Replica::<quipu_crdt::OrSetState<String>>::open(&directory, "shop", "paris")?;
    /// tags.update(|tags, me| Ok::<_, Infallible>(tags.remove(me, "tea")))?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// An error or a panic of the closure undoes all its changes. So do [`Error::Unwritable`], [`Error::Unreadable`] and
    /// [`Error::Overwritten`]. After [`leave`](Self::leave), updates fail with [`Error::Left`].
    ///
    /// On a full disk, the update fails with [`Error::Io`] and changes nothing. After any other error, the replica has
    /// [stopped](Error::Stopped), and the change may or may not be stored.
    ///
    /// # Cost
    /// An update costs what it changes, even if its closure returns an error. Only a standard `BTreeMap` cannot record its changes,
    /// so each update visits its keys.
    pub fn update<R, E>(
        &self,
        change: impl FnOnce(&mut T, ReplicaId) -> Result<R, E>,
    ) -> Result<R, CallError<E>> {
        self.endpoint.committer.durably(|gossip, space| {
            space.ensure(USUAL_DELTA_BYTES)?;
            gossip.update(change, &mut |bytes| space.reserve(bytes))
        })?
    }

    /// Reads the state, and returns the closure's result once all that it has seen is durable.
    ///
    /// The closure runs under the replica's lock, so it must not call the replica.
    ///
    /// # Errors
    /// A read fails only if the replica has [stopped](Error::Stopped).
    pub fn read<R>(&self, read: impl FnOnce(&T) -> R) -> Result<R, Error> {
        self.endpoint
            .committer
            .durably(|gossip, _| read(gossip.state()))
    }

    /// Returns a watcher that waits for the changes from now on, local or received.
    pub fn watch(&self) -> ChangeWatcher {
        self.endpoint.committer.watch()
    }

    /// Exchanges changes with a peer, in both directions. On success, each side has stored all that the other one had
    /// when the call began. Call it for each peer [after a change](Self::watch), and regularly.
    ///
    /// `send` carries a request to the peer's [`answer`](Self::answer), and returns the reply. It needs a timeout. It
    /// usually runs once, and no lock is held meanwhile. `peer` is any name that you always use for this peer, such as
    /// its URL. A wrong name costs only time.
    ///
    /// A side that is far behind catches up in pieces, from one peer at a time. Its other exchanges wait meanwhile, and
    /// its readers see all pieces at once. A side that refuses the other's changes first delivers its own, and then fails.
    ///
    /// # Errors
    /// The error of `send`, those of [`answer`](Self::answer) for a bad reply, or [`Error::UnstablePeer`]. Calling again
    /// is always safe, and continues a long transfer where `send` has failed.
    pub fn sync_with<B: AsRef<[u8]>, E>(
        &self,
        peer: &str,
        send: impl FnMut(&[u8]) -> Result<B, E>,
    ) -> Result<(), CallError<E>> {
        self.endpoint.call(peer, Purpose::Sync, send)
    }

    /// Stops taking updates, sends all changes to a peer, and gives it this replica's IDs. Call it before the replica ends.
    ///
    /// The peer keeps the IDs for new replicas, which continue under them. So the state does not grow when replicas are
    /// replaced, and the rights in a `BoundedCounter` stay in use. The arguments are those of [`sync_with`](Self::sync_with).
    ///
    /// ```
    /// use quipu_crdt::GCounter;
    /// use quipu_replica::Replica;
    ///
    /// # let directory = tempfile::tempdir()?;
    /// let open = |name: &str| Replica::<GCounter>::open(directory.path().join(name), "visits", name);
    /// let (old, peer) = (open("old")?, open("peer")?);
    /// old.update(|visits, me| visits.increment(me, 1))?;
    /// peer.update(|visits, me| visits.increment(me, 1))?;
    /// old.leave("peer", |request| peer.answer(request))?;
    ///
    /// let new = open("new")?;
    /// new.sync_with("peer", |request| peer.answer(request))?;
    /// assert_eq!(new.id(), old.id());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Those of [`sync_with`](Self::sync_with), or [`Error::NoHeir`]. Call it again, with the same peer or another one.
    /// Updates stay refused until the replica is opened again.
    pub fn leave<B: AsRef<[u8]>, E>(
        &self,
        peer: &str,
        send: impl FnMut(&[u8]) -> Result<B, E>,
    ) -> Result<(), CallError<E>> {
        self.endpoint.call(peer, Purpose::Leave, send)
    }

    /// Returns whether this replica has caught up, and what each peer lacks.
    ///
    /// # Errors
    /// The call fails only if the replica has [stopped](Error::Stopped).
    pub fn status(&self) -> Result<Status, Error> {
        self.endpoint.status()
    }

    /// Answers a request of a peer's [`sync_with`](Self::sync_with).
    ///
    /// **Authenticate the caller first.** A peer can read and change the whole state.
    ///
    /// # Errors
    /// [`Error::Malformed`], [`Error::TooLarge`], [`Error::OtherDataset`], [`Error::WrongType`], [`Error::UnknownFormat`] or
    /// [`Error::OutdatedPeer`] for a bad request, which changes nothing. The call also fails if the replica has
    /// [stopped](Error::Stopped).
    ///
    /// The peer's changes are refused with [`Error::UnknownField`] or [`Error::UnknownVariant`], or with [`Error::Io`] if the
    /// disk has no room. That error comes only after the peer has received this replica's changes.
    pub fn answer(&self, request: &[u8]) -> Result<Vec<u8>, Error> {
        self.endpoint.answer(request)
    }

    /// The ID under which this replica writes. Until its first update, it may [inherit](Self::leave) another one.
    pub fn id(&self) -> ReplicaId {
        *lock(&self.endpoint.id)
    }
}

impl<T> fmt::Debug for Replica<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replica")
            .field("id", &*lock(&self.endpoint.id))
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread;
    use std::time::Duration;

    use quipu_crdt::{GCounter, NodeName};

    use super::*;
    use crate::memory_disk::MemoryDisk;

    /// Makes 16 updates and then a read while the disk hangs. Returns the number of successful calls and of writes.
    fn calls_during_one_write(does_write_fail: bool) -> (usize, usize) {
        let disk = MemoryDisk::default();
        let id = ReplicaId::new(NodeName::new("paris"), 1);
        let replica = Replica::<GCounter>::on_disk(
            Box::new(disk.clone()),
            id,
            Dataset::default(),
            Limits::default(),
        )
        .unwrap();

        // The first update reserves room for the others.
        replica.update(|count, me| count.increment(me, 1)).unwrap();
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
        // Each of the two commits writes the claim and the log, and then settles the claim.
        assert_eq!(calls_during_one_write(false), (17, 6));
    }

    #[test]
    fn no_call_returns_a_change_that_the_disk_has_refused() {
        assert_eq!(calls_during_one_write(true), (0, 2));
    }
}
