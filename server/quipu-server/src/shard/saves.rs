//! `SAVE` and `BGSAVE`: exporting a shard as `dump.rdb`, which Redis can load. The server never loads this file, and
//! recovers from its own WAL and snapshots.

use std::fs::{self, File};
use std::io::{self, BufWriter, Read};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};

use quipu_rdb::Writer;
use quipu_site::Site;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

use crate::clock;
use crate::storage::files::create_data_file;

/// The name of the file in the data directory.
pub(crate) const NAME: &str = "dump.rdb";

/// Bytes after which the file is synced. One long sync at its end would delay those of the WAL.
const SYNC_AFTER: usize = 4 << 20;

/// The maximum number of bytes that wait for the disk. A larger chunk waits alone.
const MAX_QUEUED_BYTES: u32 = 4 << 20;

/// The saves since the start, numbered from 1.
#[derive(Default)]
pub(crate) struct Saves {
    /// The numbers of the latest save that was requested, that has begun, and that has ended.
    last_requested: u64,
    last_begun: u64,
    last_ended: u64,

    /// The time of the last successful save, in seconds since 1970.
    last_success: u64,
    /// The error of the latest save, if it has failed.
    error: Option<io::Error>,
    wake: Rc<Notify>,
}

impl Saves {
    pub(super) fn new() -> Self {
        Self {
            last_success: clock::wall() / 1000,
            ..Self::default()
        }
    }

    /// Returns true while a requested save has not ended.
    pub(crate) const fn is_running(&self) -> bool {
        self.last_requested > self.last_ended
    }

    pub(crate) const fn has_ended(&self, number: u64) -> bool {
        self.last_ended >= number
    }

    /// Returns the time of the last successful save, or that of the start, in seconds since 1970.
    pub(crate) const fn last(&self) -> u64 {
        self.last_success
    }

    /// Returns the number of saves that have begun.
    pub(crate) const fn count(&self) -> u64 {
        self.last_begun
    }

    /// Returns the error of the latest save, if it has failed.
    pub(crate) const fn error(&self) -> Option<&io::Error> {
        self.error.as_ref()
    }

    /// Returns the notification that a save was requested.
    pub(crate) fn requested(&self) -> Rc<Notify> {
        Rc::clone(&self.wake)
    }

    /// Requests a save, and returns its number. It begins at once, or else after the running save has ended.
    pub(crate) fn request(&mut self, site: &mut Site) -> u64 {
        self.last_requested = self.last_begun + 1;
        self.begin(site);
        self.wake.notify_one();
        self.last_requested
    }

    /// Begins the next save, unless one is in progress.
    pub(crate) fn begin(&mut self, site: &mut Site) {
        if self.last_begun == self.last_ended {
            self.last_begun += 1;
            site.begin_export();
        }
    }

    /// Records the result of the save that was in progress.
    pub(crate) fn end(&mut self, result: io::Result<()>) {
        self.last_ended = self.last_begun;
        if result.is_ok() {
            self.last_success = clock::wall() / 1000;
        }
        self.error = result.err();
    }

    /// Opens the saved file, and returns it with its size. Fails if the latest save has failed.
    pub(crate) fn open(&self, directory: &Path) -> io::Result<(File, u64)> {
        if let Some(error) = self.error() {
            return Err(io::Error::other(error.to_string()));
        }

        let file = File::open(directory.join(NAME))?;
        let size = file.metadata()?.len();
        Ok((file, size))
    }
}

/// A dump of Redis in a data directory. Its data may exist nowhere else, so no save replaces it.
#[derive(Debug, thiserror::Error)]
#[error(
    "`{0}` is a dump of Redis, which this server neither loads nor replaces: load it with `quipu import`, \
    and move it away"
)]
pub(crate) struct ForeignDump(PathBuf);

/// Returns the `dump.rdb` of a data directory, if Redis has written it.
pub(crate) fn foreign_dump(directory: &Path) -> Option<ForeignDump> {
    let path = directory.join(NAME);
    let mut head = Vec::new();
    File::open(&path)
        .ok()?
        .take(128)
        .read_to_end(&mut head)
        .ok()?;

    quipu_rdb::is_from_redis(&head).then_some(ForeignDump(path))
}

/// A part of `dump.rdb` on its way to the disk.
pub(crate) struct Chunk {
    bytes: Vec<u8>,
    is_last: bool,
    /// Frees the chunk's space in the queue when it is dropped.
    _permit: OwnedSemaphorePermit,
}

/// The sending end of the queue to [`write_rdb`].
pub(crate) struct ChunkSender {
    sender: Sender<Chunk>,
    free_bytes: Arc<Semaphore>,
}

/// Creates a queue that holds at most [`MAX_QUEUED_BYTES`], or a single larger chunk.
pub(crate) fn chunk_queue() -> (ChunkSender, Receiver<Chunk>) {
    let (sender, receiver) = channel();
    let free_bytes = Arc::new(Semaphore::new(MAX_QUEUED_BYTES as usize));
    (ChunkSender { sender, free_bytes }, receiver)
}

impl ChunkSender {
    /// Queues a chunk as soon as there is space for it. Returns false if the receiver is gone.
    pub(crate) async fn send(&self, bytes: Vec<u8>, is_last: bool) -> bool {
        let size = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
        let space = Arc::clone(&self.free_bytes).acquire_many_owned(size.min(MAX_QUEUED_BYTES));
        let Ok(permit) = space.await else {
            return false;
        };

        let chunk = Chunk {
            bytes,
            is_last,
            _permit: permit,
        };
        self.sender.send(chunk).is_ok()
    }
}

/// Writes `dump.rdb` from chunks. The old file stays until the new one is complete. Fails if the old file is a
/// [`ForeignDump`].
pub(crate) fn write_rdb(
    directory: &Path,
    version: u16,
    chunks: &Receiver<Chunk>,
) -> io::Result<()> {
    if let Some(dump) = foreign_dump(directory) {
        return Err(io::Error::other(dump));
    }

    let unfinished = directory.join(format!("{NAME}-unfinished"));
    let written = write_to(&unfinished, version, chunks)
        .and_then(|()| fs::rename(&unfinished, directory.join(NAME)));
    if written.is_err() {
        // A partial file would keep a full disk full. Only the first error is reported.
        let _ = fs::remove_file(&unfinished);
    }
    written.and_then(|()| File::open(directory)?.sync_all())
}

fn write_to(path: &Path, version: u16, chunks: &Receiver<Chunk>) -> io::Result<()> {
    let file = create_data_file(path)?;
    let mut writer = Writer::with_version(BufWriter::new(&file), version)?;
    let mut unsynced = 0;

    loop {
        // The server can end before the file does.
        let chunk = chunks.recv().map_err(|_| io::ErrorKind::Interrupted)?;
        writer.add(&chunk.bytes)?;
        if chunk.is_last {
            return writer.finish()?.into_inner()?.sync_all();
        }

        unsynced += chunk.bytes.len();
        if unsynced >= SYNC_AFTER {
            file.sync_data()?;
            unsynced = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    const LIMIT: usize = MAX_QUEUED_BYTES as usize;

    /// Sends a last chunk of this size, unless that would have to wait.
    fn try_send(sender: &ChunkSender, size: usize) -> Poll<bool> {
        pin!(sender.send(vec![0; size], true)).poll(&mut Context::from_waker(Waker::noop()))
    }

    fn save(directory: &Path) -> io::Result<()> {
        let (sender, chunks) = chunk_queue();
        assert_eq!(try_send(&sender, 0), Poll::Ready(true));
        write_rdb(directory, quipu_rdb::REDIS_7_0, &chunks)
    }

    #[test]
    fn the_queue_is_limited_in_bytes_and_takes_a_larger_chunk_alone() {
        let (sender, chunks) = chunk_queue();
        assert_eq!(try_send(&sender, LIMIT - 1), Poll::Ready(true));
        assert_eq!(try_send(&sender, 2), Poll::Pending);
        assert_eq!(try_send(&sender, 2 * LIMIT), Poll::Pending);

        chunks.recv().unwrap();
        assert_eq!(try_send(&sender, 2 * LIMIT), Poll::Ready(true));
        assert_eq!(try_send(&sender, 1), Poll::Pending);
    }

    #[test]
    fn a_full_queue_does_not_block_after_the_writer_has_failed() {
        let (sender, chunks) = chunk_queue();
        assert_eq!(try_send(&sender, LIMIT), Poll::Ready(true));

        drop(chunks);
        assert_eq!(try_send(&sender, 1), Poll::Ready(false));
    }

    #[test]
    fn a_save_replaces_an_earlier_one_but_no_dump_of_redis() {
        let directory = std::env::temp_dir().join(format!("quipu-saves-{}", std::process::id()));
        fs::create_dir_all(&directory).unwrap();
        save(&directory).unwrap();
        save(&directory).unwrap();

        let dump = b"REDIS0012\xfa\x09redis-ver\x057.4.7\xfa\x0aredis-bits\xc0\x40\xfa\x05ctime";
        fs::write(directory.join(NAME), dump).unwrap();
        assert!(
            save(&directory)
                .unwrap_err()
                .to_string()
                .contains("quipu import")
        );
        assert_eq!(fs::read(directory.join(NAME)).unwrap(), dump);
        fs::remove_dir_all(directory).unwrap();
    }
}
