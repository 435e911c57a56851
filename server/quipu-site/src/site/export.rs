//! The export of the data set as an RDB file, for `SAVE` and `SYNC`. The runtime adds the file's header and footer.
//!
//! An RDB file from `SAVE` shows one moment, although clients are served while it is written. Quipu's own snapshots
//! could not serve here, because their chunks are from different moments. A second store would double the memory.
//!
//! An export ends with an auxiliary field `%quipu-omits` for each kind of state that RDB cannot hold. Redis logs these
//! fields, and `quipu import` reports them.

use quipu_store::Omission;

use super::Site;

impl Site {
    /// Begins to export the data set as it is now. Later writes do not affect the export. A running export is
    /// cancelled.
    pub fn begin_export(&mut self) {
        self.store.begin_save();
    }

    /// Returns the version of the RDB format that the running export needs.
    pub fn export_version(&self) -> u16 {
        self.store.save_version()
    }

    /// Returns the next chunk of about `limit` bytes, and true if it is the last one. Any chunk can be shorter or
    /// empty. Returns `None` if no export is running, as after a snapshot from another site has replaced the content.
    pub fn export_chunk(&mut self, limit: usize) -> Option<(Vec<u8>, bool)> {
        self.store.save_chunk(limit)
    }

    /// Takes the state that the export has left out, after its last chunk.
    pub fn take_export_omissions(&mut self) -> Vec<Omission> {
        self.store.take_omissions()
    }

    /// Ends the running export before its last chunk.
    pub fn cancel_export(&mut self) {
        self.store.end_save();
    }

    /// Returns the function libraries as one chunk of an RDB file.
    pub fn export_libraries(&self) -> Vec<u8> {
        self.store.save_libraries()
    }
}
