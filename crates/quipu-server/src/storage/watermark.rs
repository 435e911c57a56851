//! The file `synced`, which has the position of the WAL's latest sync.
//!
//! A WAL that was truncated looks like one whose unsynced end a power cut has taken. Only the first has lost
//! what the site acknowledged. This file tells them apart. It is written after each sync and never synced
//! itself, so it can be too low after a power cut, but never too high.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;

const NAME: &str = "synced";

/// The open file. Without it, as on a full disk, only the manifest reveals a truncation.
pub(super) struct Watermark(Option<File>);

impl Watermark {
    /// Returns the position up to which the WAL of a directory was certainly synced.
    pub(super) fn read(dir: &Path) -> u64 {
        fs::read_to_string(dir.join(NAME)).ok().and_then(|text| text.trim_end().parse().ok()).unwrap_or(0)
    }

    /// Replaces the file of a directory.
    pub(super) fn create(dir: &Path, synced: u64) -> Self {
        let watermark = Self(File::create(dir.join(NAME)).ok());
        watermark.set(synced);
        watermark
    }

    pub(super) fn set(&self, synced: u64) {
        if let Some(file) = &self.0 {
            // After an error, the file has an earlier position.
            _ = file.write_all_at(format!("{synced:020}\n").as_bytes(), 0);
        }
    }
}
