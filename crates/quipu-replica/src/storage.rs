//! The order of writes to a [`Disk`], and the choice of the replica ID.
//!
//! A replica may continue under an ID only if it has every change that was ever made under it. A directory cannot prove
//! that, because a restored snapshot looks exactly like the directory of that time. So the ID is kept elsewhere, in a
//! [`Claim`] that names the one log with which it may be used. Any other log gets a new ID.
//!
//! The claim is written before the log. A crash between the two costs a new ID. In the other order, a claim could name
//! an older log while a copy of the newer one exists.

use quipu_crdt::{ReplicaId, wire};

use crate::error::Error;
use crate::log::{self, Tail};
use crate::state::State;

/// The files of one replica. Each write is durable when it returns.
pub(crate) trait Disk: Send {
    /// Reads the log, if there is one.
    fn read_log(&self) -> Result<Option<Vec<u8>>, Error>;

    /// True if there is a log, with these bytes at this offset.
    fn log_has(&self, offset: usize, bytes: &[u8]) -> Result<bool, Error>;

    /// Writes into the log. A crash may leave any of the sectors unwritten.
    fn write_log(&mut self, offset: usize, bytes: &[u8]) -> Result<(), Error>;

    /// Replaces the log. A crash leaves either the old or the new one.
    fn replace_log(&mut self, bytes: &[u8]) -> Result<(), Error>;

    /// Shortens the log. This need not be durable.
    fn truncate_log(&mut self, length: usize) -> Result<(), Error>;

    /// Reads the last claim. It may be lost, but is never an older one, or that of another disk.
    fn read_claim(&self) -> Option<Claim>;

    fn write_claim(&mut self, claim: Claim) -> Result<(), Error>;
}

/// The fact that the log with this digest has all changes of this incarnation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Claim {
    pub(crate) incarnation: u64,
    pub(crate) digest: u64,
}

/// An open log. It must not be used after an error.
pub(crate) struct Storage {
    disk: Box<dyn Disk>,
    id: ReplicaId,
    tail: Tail,
    /// The size of the file, with the zeros after the last record.
    file_bytes: usize,
    compaction_bytes: usize,
}

impl Storage {
    /// Loads the state. The replica takes `fresh_id` unless its last one is safe.
    pub(crate) fn open<T: State>(
        disk: Box<dyn Disk>,
        fresh_id: ReplicaId,
        compaction_bytes: usize,
    ) -> Result<(Self, T), Error> {
        let (bytes, claim) = match disk.read_log()? {
            Some(bytes) => (bytes, disk.read_claim()),
            None => (log::create(wire::encode(&T::default())).0, None),
        };
        let (state, tail) = log::replay(&bytes)?;

        let id = match claim {
            Some(claim) if claim.digest == tail.digest => {
                ReplicaId::new(fresh_id.node, claim.incarnation)
            }
            _ => fresh_id,
        };

        // Rewriting removes a torn write. It also stores records that a kill or a failed flush has left only in the
        // operating system's cache.
        let mut storage = Self {
            disk,
            id,
            tail,
            file_bytes: 0,
            compaction_bytes,
        };
        storage.replace(&bytes[..tail.end], tail)?;
        Ok((storage, state))
    }

    /// Stores encoded deltas with one flush.
    pub(crate) fn append(&mut self, deltas: &[Vec<u8>]) -> Result<(), Error> {
        self.check_not_replaced()?;
        let offset = self.tail.end;
        let mut bytes = self.tail.append(deltas);

        // The file grows in steps. A flush that changes its size must also write the file system's journal.
        if self.tail.end > self.file_bytes {
            self.file_bytes = self.tail.end + self.compaction_bytes;
            bytes.resize(self.file_bytes - offset, 0);
        }

        self.write_claim()?;
        self.disk.write_log(offset, &bytes)
    }

    /// Replaces all records by the encoded state.
    pub(crate) fn compact(&mut self, snapshot: Vec<u8>) -> Result<(), Error> {
        self.check_not_replaced()?;
        let (bytes, tail) = log::create(snapshot);
        self.replace(&bytes, tail)
    }

    /// Frees the space after the last record.
    pub(crate) fn close(mut self) -> Result<(), Error> {
        self.check_not_replaced()?;
        self.disk.truncate_log(self.tail.end)
    }

    pub(crate) fn id(&self) -> ReplicaId {
        self.id
    }

    /// The size of the last snapshot.
    pub(crate) fn snapshot_bytes(&self) -> usize {
        self.tail.snapshot_end
    }

    /// True if the deltas have outgrown the snapshot. Compacting then keeps the file near twice the snapshot's size.
    pub(crate) fn needs_compaction(&self) -> bool {
        self.tail.end - self.tail.snapshot_end > self.snapshot_bytes().max(self.compaction_bytes)
    }

    fn replace(&mut self, bytes: &[u8], tail: Tail) -> Result<(), Error> {
        self.tail = tail;
        self.file_bytes = bytes.len();
        self.write_claim()?;
        self.disk.replace_log(bytes)
    }

    fn write_claim(&mut self) -> Result<(), Error> {
        self.disk.write_claim(Claim {
            incarnation: self.id.incarnation,
            digest: self.tail.digest,
        })
    }

    /// A lock does not stop `rm` or `cp`. A write to a deleted or restored log would be acknowledged, and then be lost.
    fn check_not_replaced(&self) -> Result<(), Error> {
        if self
            .disk
            .log_has(self.tail.last_offset, &self.tail.last_header)?
        {
            Ok(())
        } else {
            Err(Error::Replaced)
        }
    }
}
