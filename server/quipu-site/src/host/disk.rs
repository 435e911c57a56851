//! The interface through which the host reaches its data directory.

use crate::protocol::WalOffset;
use crate::replication::Absences;
use crate::wal::Wal;

/// The state that a change must reach before its client gets a reply. It follows from `--fsync`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// The operating system has the change, which therefore survives the end of the process.
    Written,
    /// The change is on disk, and survives a power cut.
    Synced,
    /// The shared log has the change, which survives the loss of the data directory.
    SharedLog,
}

impl Durability {
    /// Returns the position before which a WAL has done its part: the result of [`Wal::durable`].
    pub fn offset_in(self, wal: &impl Wal) -> WalOffset {
        match self {
            Self::Synced => wal.synced(),
            Self::Written | Self::SharedLog => wal.written(),
        }
    }
}

/// A measurement of the disk that holds a data directory. Sizes are in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskSpace {
    /// The size of the disk.
    pub capacity: u64,
    /// The free space once the whole WAL is written. Preallocated space and an unfinished snapshot count as free.
    pub free: u64,
    /// The size of the newest snapshot.
    pub snapshot: u64,
    /// The position at which the newest segment of the WAL begins.
    pub last_segment: WalOffset,
}

/// The host's decisions about the use of a disk. Sizes are in bytes.
#[derive(Clone, Copy, Debug)]
pub struct SpacePlan {
    /// The result of [`Wal::free_space`]: this WAL's share of the free space outside the reserve.
    pub spare: u64,
    /// The part of the reserve that a file should occupy, so that other programs cannot take it.
    pub preallocated: u64,
    /// The free space that a large snapshot must leave to the WAL.
    pub snapshot_floor: u64,
    /// The largest size after which a new segment of the WAL begins.
    pub segment_size: u64,
}

/// A WAL in a data directory. The disk works in the background, and the runtime reports its progress with
/// [`Host::on_disk_progress`](super::Host::on_disk_progress).
pub trait Disk: Wal {
    /// Returns the durability that clients are promised.
    fn durability(&self) -> Durability;

    /// Begins to write the frames that were appended. If `is_urgent`, a client waits until they are durable.
    fn write(&mut self, is_urgent: bool);

    /// Begins to sync everything that [`Disk::write`] has received, whatever the durability.
    fn request_sync(&mut self);

    /// Like [`Disk::request_sync`], for a sync that nobody waits for. It must not delay writes.
    fn request_background_sync(&mut self) {
        self.request_sync();
    }

    /// Syncs like [`Disk::request_sync`], and blocks until that is done or has timed out.
    fn sync_blocking(&mut self);

    /// Returns true from a failed write or sync until a retry succeeds.
    fn has_error(&self) -> bool;

    /// Frees the synced frames before a position, if they are cached in memory.
    fn free_frames(&mut self, before: WalOffset);

    /// Deletes the segments that only hold frames before a position.
    fn drop_before(&mut self, position: WalOffset);

    /// Returns true if the disk can take another chunk of a snapshot.
    fn has_room(&self) -> bool;

    /// Takes the result of a snapshot that has ended since the last call: the position up to which it covers the WAL,
    /// and its size in bytes unless it has failed.
    fn take_saved_snapshot(&mut self) -> Option<(WalOffset, Option<u64>)>;

    /// Returns the latest measurement of the disk. With `None`, the host keeps no reserve.
    fn space(&self) -> Option<DiskSpace> {
        None
    }

    /// Applies the decisions that follow from [`Disk::space`].
    fn set_space_plan(&mut self, _plan: SpacePlan) {}

    /// Returns the [absences](crate::data_dir::read_absences) that the directory has recorded.
    fn absences(&self) -> Absences;

    /// Replaces these absences, and blocks until that is durable.
    ///
    /// # Errors
    /// An error of the disk. The directory then has the old absences or the new ones.
    fn record_absences(&mut self, absences: &Absences) -> std::io::Result<()>;

    /// Returns true if the directory is [marked as fetching](crate::data_dir::mark_fetching).
    fn is_fetching(&self) -> bool {
        false
    }

    /// Removes that mark.
    ///
    /// # Errors
    /// An error of the disk.
    fn end_fetching(&mut self) -> std::io::Result<()> {
        Ok(())
    }

    /// Creates or removes the directory's [marker file](crate::data_dir::mark_behind).
    ///
    /// # Errors
    /// An error of the disk.
    fn mark_behind(&mut self, is_behind: bool) -> std::io::Result<()>;
}
