//! The order of writes to a [`Disk`], and the choice of the replica ID.
//!
//! A replica may continue under an ID only if it has every change that was ever made under it. A directory cannot prove
//! that, because a restored snapshot looks exactly like the directory of that time. So the ID is kept elsewhere, in a
//! [`Claim`] that names the one log with which it may be used. Any other log gets a new ID.
//!
//! The claim is written before the log. In the other order, a claim could name an older log while a copy of the newer one
//! exists. To survive a crash between the two, the claim also holds the [`PendingWrite`], which the next start completes.
//! It would not be safe to accept the older log without that write, because a copy of the directory may have it.

use quipu_crdt::{NodeName, ReplicaId, wire};

use crate::dataset::{Dataset, Label};
use crate::error::Error;
use crate::log::{self, Tail};
use crate::state::State;

/// The files of one replica. A write is durable when it returns, unless it says otherwise.
pub(crate) trait Disk: Send {
    /// Reads the log, if there is one.
    fn read_log(&mut self) -> Result<Option<Vec<u8>>, Error>;

    /// True if the log is still the same file, and has these bytes at this offset.
    fn log_has(&self, offset: usize, bytes: &[u8]) -> Result<bool, Error>;

    /// Prepares the log that was read for writes.
    fn make_writable(&mut self) -> Result<(), Error>;

    /// Writes into the log. A crash may leave any of the sectors unwritten.
    fn write_log(&mut self, offset: usize, bytes: &[u8]) -> Result<(), Error>;

    /// Appends zeros to a log of this length, which takes their space. This need not be durable.
    fn extend_log(&mut self, length: usize, zeros: usize) -> Result<(), Error>;

    /// Shortens the log. This need not be durable.
    fn truncate_log(&mut self, length: usize) -> Result<(), Error>;

    /// Writes a new log beside the current one. A failure leaves no file behind.
    fn write_new_log(&mut self, bytes: &[u8]) -> Result<(), Error>;

    /// Replaces the log by the new one. A crash leaves either of the two.
    fn install_new_log(&mut self) -> Result<(), Error>;

    /// Reads the last claim. It may be lost, but is never an older one, or that of another disk.
    fn read_claim(&self) -> Option<Claim>;

    /// Replaces the claim. Its pending write is left out if there is no room for it.
    fn write_claim(&mut self, claim: &Claim) -> Result<(), Error>;

    /// Removes the pending write from the claim. This need not succeed, nor be durable.
    fn settle_claim(&mut self);
}

/// The fact that the log with this digest has all changes of this incarnation. The default names no log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Claim {
    /// The node of an ID that was handed on, unless that is the replica's own name.
    pub(crate) node: Option<NodeName>,
    pub(crate) incarnation: u64,
    pub(crate) digest: u64,
    pub(crate) pending: Option<PendingWrite>,
}

/// The fact that the log with this digest has all these changes too, once this record is appended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PendingWrite {
    pub(crate) digest: u64,
    /// Empty for a compaction, which changes only the form of the log.
    pub(crate) record: Vec<u8>,
}

/// An open log. It must not be used after an error of [`Storage::append`], [`Storage::compact`] or [`Storage::change_id`].
pub(crate) struct Storage {
    disk: Box<dyn Disk>,
    name: NodeName,
    /// Missing once the replica has given its ID away.
    id: Option<ReplicaId>,
    label: Option<Label>,
    tail: Tail,
    /// The size of the file, with the zeros after the last record.
    file_bytes: usize,
    /// The log is compacted when its records end after this offset.
    compact_after: usize,
    compaction_bytes: usize,
    /// Present until the disk has allowed the writes that follow a start.
    recovery: Option<Recovery>,
}

/// The end of the log as a start has found it, and as it must become.
struct Recovery {
    found: Tail,
    /// The last record, unless that is the snapshot.
    last_record: Vec<u8>,
}

impl Storage {
    /// Returns the log, its state and the replica's ID. The replica takes `fresh_id` unless its last one is safe. An existing
    /// log needs no free space, and need not be writable yet.
    pub(crate) fn open<T: State>(
        mut disk: Box<dyn Disk>,
        fresh_id: ReplicaId,
        dataset: &Dataset,
        compaction_bytes: usize,
    ) -> Result<(Self, T, ReplicaId), Error> {
        let (mut bytes, claim) = match disk.read_log()? {
            Some(bytes) => (bytes, disk.read_claim()),
            None => (create_empty::<T>(&mut *disk, dataset)?, None),
        };
        let (found_label, start) = log::read_label(&bytes)?;
        let label = dataset.check_log(found_label.as_ref())?;
        let (mut state, found) = log::replay(&bytes, start)?;
        let file_bytes = bytes.len();

        let mut tail = found;
        let id_of = |node: Option<_>, incarnation| {
            ReplicaId::new(node.unwrap_or(fresh_id.node), incarnation)
        };
        let id = match claim {
            Some(claim) if claim.digest == found.digest => id_of(claim.node, claim.incarnation),
            Some(Claim {
                node,
                incarnation,
                pending: Some(pending),
                ..
            }) if pending.digest == found.digest => {
                bytes.truncate(found.end);
                bytes.extend(pending.record);
                tail = log::replay_more(&bytes, found, &mut state)?;
                id_of(node, incarnation)
            }
            _ => fresh_id,
        };

        let last_record = bytes[tail.last_offset.max(tail.snapshot_end)..tail.end].to_vec();
        drop(bytes);
        let mut storage = Self {
            disk,
            name: fresh_id.node,
            id: Some(id),
            label,
            tail,
            file_bytes,
            compact_after: next_compaction(tail, compaction_bytes),
            compaction_bytes,
            recovery: Some(Recovery { found, last_record }),
        };

        // If this fails, the first write tries again, and reports the error.
        let is_recovered = storage.recover().is_ok();
        if storage.label != found_label {
            storage.compact_after = 0;
            if is_recovered {
                storage.compact(&wire::encode(&state))?;
            }
        }
        Ok((storage, state, id))
    }

    /// Makes room for records of this size. Returns the room that there is. A failure loses nothing.
    pub(crate) fn reserve(&mut self, bytes: usize) -> Result<usize, Error> {
        self.recover()?;

        // The file grows in steps. A flush that changes its size must also write the file system's journal.
        if self.spare_bytes() < bytes {
            self.check_has(self.tail)?;
            let zeros = bytes - self.spare_bytes() + self.compaction_bytes;
            if let Err(error) = self.disk.extend_log(self.file_bytes, zeros) {
                // Some of the zeros may have taken the last free bytes.
                let _ = self.disk.truncate_log(self.file_bytes);
                return Err(error);
            }
            self.file_bytes += zeros;
        }
        Ok(self.spare_bytes())
    }

    /// Stores encoded deltas with one flush. Their room must be reserved.
    pub(crate) fn append(&mut self, deltas: Vec<Vec<u8>>) -> Result<(), Error> {
        if deltas.is_empty() {
            return Ok(());
        }
        self.check_has(self.tail)?;
        let before = self.tail;
        let mut record = Vec::new();
        self.tail.append(&deltas, &mut record);
        drop(deltas);
        assert!(self.tail.end <= self.file_bytes, "the room was reserved");

        let record = self.write_claim(before, record)?;
        self.disk.write_log(before.end, &record)?;
        self.disk.settle_claim();
        Ok(())
    }

    /// Replaces all records by the state that they hold. Returns false if it leaves them for later, because the disk is
    /// read-only or has no room for a second file.
    pub(crate) fn compact(&mut self, snapshot: &[u8]) -> Result<bool, Error> {
        if self.recovery.is_some() {
            return Ok(false);
        }
        self.check_has(self.tail)?;

        // Other threads may have reserved the zeros.
        let (mut bytes, tail) = log::create(self.label.as_ref(), snapshot);
        bytes.resize(tail.end + self.spare_bytes(), 0);
        if self.disk.write_new_log(&bytes).is_err() {
            self.compact_after = self.tail.end + self.compaction_bytes.max(snapshot.len() / 8);
            return Ok(false);
        }

        let before = std::mem::replace(&mut self.tail, tail);
        self.file_bytes = bytes.len();
        self.compact_after = next_compaction(tail, self.compaction_bytes);
        self.write_claim(before, Vec::new())?;
        self.disk.install_new_log()?;
        self.disk.settle_claim();
        Ok(true)
    }

    /// Claims the log for another ID, or for none. [`Storage::reserve`] must have succeeded before.
    pub(crate) fn change_id(&mut self, id: Option<ReplicaId>) -> Result<(), Error> {
        self.check_has(self.tail)?;
        self.id = id;
        self.disk.write_claim(&self.claim(None))
    }

    /// Frees the space after the last record.
    pub(crate) fn close(mut self) -> Result<(), Error> {
        if self.recovery.is_some() {
            return Ok(());
        }
        self.check_has(self.tail)?;
        self.disk.truncate_log(self.tail.end)
    }

    pub(crate) fn label(&self) -> Option<&Label> {
        self.label.as_ref()
    }

    /// The size of all records.
    pub(crate) fn bytes(&self) -> usize {
        self.tail.end
    }

    pub(crate) fn needs_compaction(&self) -> bool {
        self.tail.end > self.compact_after
    }

    /// Cuts off a torn write, completes a pending one, and claims the log. Each step can be repeated.
    fn recover(&mut self) -> Result<(), Error> {
        let Some(Recovery { found, last_record }) = &self.recovery else {
            return Ok(());
        };
        self.check_has(*found)?;
        self.disk.make_writable()?;
        self.disk.truncate_log(self.file_bytes.min(self.tail.end))?;

        // A kill or a failed flush may have left the last record only in the operating system's cache.
        let offset = self.tail.end - last_record.len();
        self.disk.write_log(offset, last_record)?;
        self.disk.write_claim(&self.claim(None))?;
        self.disk.settle_claim();

        self.file_bytes = self.tail.end;
        self.recovery = None;
        Ok(())
    }

    /// Claims the log that the current write makes of the one `before` it. Returns the record.
    fn write_claim(&mut self, before: Tail, record: Vec<u8>) -> Result<Vec<u8>, Error> {
        if self.id.is_none() {
            return Ok(record);
        }

        let digest = before.digest;
        let claim = self.claim(Some(PendingWrite { digest, record }));
        self.disk.write_claim(&claim)?;
        Ok(claim
            .pending
            .map(|pending| pending.record)
            .unwrap_or_default())
    }

    fn claim(&self, pending: Option<PendingWrite>) -> Claim {
        self.id.map_or_else(Claim::default, |id| Claim {
            node: (id.node != self.name).then_some(id.node),
            incarnation: id.incarnation,
            digest: self.tail.digest,
            pending,
        })
    }

    fn spare_bytes(&self) -> usize {
        self.file_bytes - self.tail.end
    }

    /// A lock does not stop `rm` or `cp`. A write to a deleted or restored log would be acknowledged, and then be lost.
    fn check_has(&self, tail: Tail) -> Result<(), Error> {
        if self.disk.log_has(tail.last_offset, &tail.last_header)? {
            Ok(())
        } else {
            Err(Error::Replaced)
        }
    }
}

fn create_empty<T: State>(disk: &mut dyn Disk, dataset: &Dataset) -> Result<Vec<u8>, Error> {
    let (bytes, _) = log::create(dataset.new_label().as_ref(), &wire::encode(&T::default()));
    disk.write_new_log(&bytes)?;
    disk.install_new_log()?;
    Ok(bytes)
}

/// The offset at which the deltas have outgrown the snapshot. Compacting then keeps the file near twice its size.
fn next_compaction(tail: Tail, compaction_bytes: usize) -> usize {
    tail.snapshot_end + tail.snapshot_end.max(compaction_bytes)
}
