//! Writing everything in the data directory except the WAL: snapshots and the manifest. Also deletes obsolete files.

use std::io;

use quipu_store::{Cursor, Rope, Store};

use super::manifest::{Manifest, file_name};
use super::record::{HEAD, append_record};
use super::snapshot_end::DELIMITER;
use super::{File, Files, append_rope};

/// The name of a snapshot until it is complete.
const UNFINISHED: &str = "copy-unfinished";

/// A snapshot is synced whenever it has grown by this many bytes. One long sync at its end would delay the WAL.
const SYNC_EVERY: u64 = 4 << 20;

/// Size of the chunks of a snapshot that is saved at once, in bytes.
const CHUNK: usize = 256 << 10;

/// Writes the snapshots and the manifest of a data directory, and deletes obsolete files. A
/// [`WalWriter`](super::WalWriter) writes the WAL.
pub struct DataDirWriter<F: Files> {
    files: F,
    manifest: Manifest,
    /// The unfinished snapshot and its size. `None` if it could not be written.
    snapshot: Option<(F::File, u64)>,
    /// The reason why the latest snapshot has failed.
    error: Option<io::Error>,
}

impl<F: Files> DataDirWriter<F> {
    /// Creates the writer for a directory whose newest snapshot, if any, covers the WAL before the position `snapshot`.
    pub fn new(files: F, snapshot: Option<u64>) -> Self {
        let lacks_snapshot = snapshot.is_none()
            && Manifest::read(&files).is_ok_and(|manifest| manifest.lacks_snapshot);
        let manifest = Manifest {
            snapshot,
            lacks_snapshot,
            ..Manifest::default()
        };
        Self {
            files,
            manifest,
            snapshot: None,
            error: None,
        }
    }

    /// Records that the snapshot on which the WAL builds is lost. The next complete snapshot clears this state.
    pub(super) fn lose_snapshot(&mut self) {
        self.manifest.lacks_snapshot = true;
    }

    /// Begins a snapshot, in place of any unfinished one. After an error, [`Self::end_snapshot`] returns `None`.
    pub fn begin_snapshot(&mut self) {
        match self.files.create(UNFINISHED) {
            Ok(file) => self.snapshot = Some((file, 0)),
            Err(error) => {
                self.snapshot = None;
                self.error = Some(error);
            }
        }
    }

    /// Appends a part to the snapshot: first its head, then its chunks. An error aborts the snapshot, which loses
    /// nothing: the WAL still has everything.
    pub fn add_part(&mut self, part: &Rope) {
        let Some((file, size)) = &mut self.snapshot else {
            return;
        };

        let mut record = Rope::with_capacity(HEAD + part.owned_len());
        append_record(&mut record, part);
        let is_head = *size == 0;
        if is_head {
            append_record(&mut record, &DELIMITER.into());
        }

        let next_sync = (*size + 1).next_multiple_of(SYNC_EVERY);
        *size += record.len() as u64;

        let mut written = append_rope(file, &record);
        if *size >= next_sync {
            written = written.and_then(|()| file.sync());
            // The page cache would otherwise hold a second copy of the data.
            file.drop_cache();
        }
        if let Err(error) = written {
            self.abort_snapshot(error);
        }
    }

    /// Completes the snapshot, which covers the WAL before `position`. Returns its size, or `None` if it has failed.
    /// The next [`Self::write_manifest`] lists it, and deletes older snapshots.
    ///
    /// The WAL must be synced up to where it ended when the last part was made, because the snapshot can contain
    /// changes up to that point.
    pub fn end_snapshot(&mut self, position: u64) -> Option<u64> {
        self.add_part(&DELIMITER.into());

        let (file, size) = self.snapshot.take()?;
        let name = file_name("copy", position);
        let renamed = file
            .sync()
            .and_then(|()| self.files.rename(UNFINISHED, &name));
        if let Err(error) = renamed.and_then(|()| self.files.sync()) {
            self.abort_snapshot(error);
            return None;
        }

        self.manifest.snapshot = Some(position);
        self.manifest.lacks_snapshot = false;
        Some(size)
    }

    /// Saves a whole store as the snapshot that covers the WAL before `position`. Its frames must have been taken.
    pub(super) fn save_store(&mut self, store: &Store, position: u64) -> io::Result<()> {
        self.save_cells(store, position, &|_| true)
    }

    /// Like [`Self::save_store`], with only the keys whose cells pass a test.
    pub(super) fn save_cells(
        &mut self,
        store: &Store,
        position: u64,
        includes: &dyn Fn(u32) -> bool,
    ) -> io::Result<()> {
        self.begin_snapshot();
        self.add_part(
            &store
                .snapshot_head_of(store.keys.count_cells(includes))
                .into(),
        );
        let mut from = Some(Cursor::default());
        while let Some(cursor) = from {
            let (chunk, next) = store.snapshot_chunk_of(cursor, CHUNK, includes);
            self.add_part(&chunk);
            from = next;
        }

        self.end_snapshot(position);
        self.take_error().map_or(Ok(()), Err)
    }

    /// Takes the reason why the latest snapshot has failed.
    pub const fn take_error(&mut self) -> Option<io::Error> {
        self.error.take()
    }

    /// Returns the size of the unfinished snapshot in bytes, if there is one.
    pub fn unfinished_size(&self) -> Option<u64> {
        self.snapshot.as_ref().map(|(_, size)| *size)
    }

    /// Deletes the unfinished snapshot. Its further parts are ignored.
    pub fn abort_snapshot(&mut self, error: io::Error) {
        self.snapshot = None;
        self.error = Some(error);
        // The next snapshot replaces it.
        let _ = self.files.remove(UNFINISHED);
    }

    /// Writes the manifest: these WAL files, synced up to this position. Then deletes older files, even if the write
    /// has failed, as on a full disk. Before such a deletion, it sets the old manifest aside.
    ///
    /// # Errors
    /// An error of the disk. The next call tries everything again.
    pub fn write_manifest(&mut self, segments: &[u64], synced: u64) -> io::Result<()> {
        let manifest = Manifest {
            segments: segments.to_vec(),
            synced,
            ..self.manifest
        };
        let written = self
            .sync_new_names(segments)
            .and_then(|()| manifest.write(&self.files));

        let mut replaced = self.files.list()?;
        let has_manifest_file = replaced.iter().any(|name| name == Manifest::NAME);
        replaced.retain(|name| {
            manifest.is_replaced(name) || written.is_ok() && name == Manifest::OUTDATED
        });
        if written.is_err() && !replaced.is_empty() {
            // Old files must be deleted even on a full disk, but the old manifest would then report them as missing.
            // So set it aside. An earlier call may have done that, and failed to sync.
            if has_manifest_file {
                let renamed = self.files.rename(Manifest::NAME, Manifest::OUTDATED);
                renamed.or_else(|_| self.files.remove(Manifest::NAME))?;
            }
            self.files.sync()?;
        }

        for name in &replaced {
            self.files.remove(name)?;
        }
        written?;
        self.manifest = manifest;
        Ok(())
    }

    /// Syncs the directory before a manifest lists other files. A killed process can have left a file whose name is not
    /// on disk, and a power cut could then keep the manifest without that file.
    fn sync_new_names(&self, segments: &[u64]) -> io::Result<()> {
        if segments == self.manifest.segments {
            return Ok(());
        }
        self.files.sync()
    }

    /// Returns true if the WAL files or the synced position differ from the manifest. A new snapshot does not count.
    pub fn is_outdated(&self, segments: &[u64], synced: u64) -> bool {
        self.manifest.synced != synced || self.manifest.segments != segments
    }
}

/// Returns the size of a store's snapshot in bytes. It encodes all keys.
pub fn snapshot_size(store: &Store) -> u64 {
    let mut size = HEAD + store.snapshot_head().len();
    let mut from = Some(Cursor::default());
    while let Some(cursor) = from {
        let (chunk, next) = store.snapshot_chunk(cursor, CHUNK);
        size += HEAD + chunk.len();
        from = next;
    }
    size as u64
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// A directory with one file, which only counts its bytes in the page cache.
    #[derive(Default)]
    struct PageCache {
        dirty: Cell<u64>,
        clean: Cell<u64>,
    }

    impl Files for &PageCache {
        type File = Self;

        fn list(&self) -> io::Result<Vec<String>> {
            unreachable!()
        }

        fn open(&self, _: &str) -> io::Result<Self> {
            unreachable!()
        }

        fn create(&self, _: &str) -> io::Result<Self> {
            Ok(self)
        }

        fn rename(&self, _: &str, _: &str) -> io::Result<()> {
            unreachable!()
        }

        fn remove(&self, _: &str) -> io::Result<()> {
            unreachable!()
        }

        fn sync(&self) -> io::Result<()> {
            unreachable!()
        }
    }

    impl File for &PageCache {
        fn read(&self, _: u64, _: &mut [u8]) -> io::Result<usize> {
            unreachable!()
        }

        fn append(&self, bytes: &[u8]) -> io::Result<()> {
            self.dirty.update(|dirty| dirty + bytes.len() as u64);
            Ok(())
        }

        fn write(&self, _: u64, _: &[u8]) -> io::Result<()> {
            unreachable!()
        }

        fn cut(&self, _: u64) -> io::Result<()> {
            unreachable!()
        }

        fn sync(&self) -> io::Result<()> {
            self.clean.update(|clean| clean + self.dirty.take());
            Ok(())
        }

        fn drop_cache(&self) {
            self.clean.set(0);
        }

        fn mark(&self) -> io::Result<u128> {
            unreachable!()
        }
    }

    #[test]
    fn a_snapshot_does_not_fill_the_page_cache() {
        let cache = PageCache::default();
        let mut writer = DataDirWriter::new(&cache, Some(0));
        let part = Rope::from(vec![1; CHUNK]);

        writer.begin_snapshot();
        while writer.unfinished_size().unwrap() < 3 * SYNC_EVERY {
            writer.add_part(&part);
            assert!(cache.dirty.get() + cache.clean.get() <= SYNC_EVERY);
        }
    }
}
