//! The file `synced-N`, which has the position of the WAL's latest sync.
//!
//! A WAL that was truncated by accident looks like a WAL that lost its unsynced tail in a power cut, but only
//! truncation loses acknowledged writes. This file tells the two apart. It is written after each sync and never
//! synced itself, so it can be too low after a power cut, but never too high.
//!
//! A voter also keeps renaming the file, so that restoring an older copy over the directory does not overwrite it.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::clock::monotonic;
use crate::tasks::lock;

const PREFIX: &str = "synced-";

/// The minimum time between two renames of the file, in milliseconds.
const RENAME_INTERVAL: u64 = 50;

/// The open file. Without it, as on a full disk, only the manifest reveals a truncation.
pub(crate) struct Watermark {
    file: Option<File>,
    /// The file's path, and the monotonic time of its latest rename.
    path: Mutex<(PathBuf, u64)>,
    is_voter: AtomicBool,
}

impl Watermark {
    /// Returns the position up to which the WAL of a directory was certainly synced.
    pub(crate) fn read(dir: &Path) -> u64 {
        let position = |path: PathBuf| fs::read_to_string(path).ok()?.trim_end().parse().ok();
        files_in(dir).filter_map(position).max().unwrap_or(0)
    }

    /// Replaces all watermark files of a directory with one that has the position `synced`.
    pub(super) fn create(dir: &Path, synced: u64) -> Self {
        // If a removal fails, the site can at worst lose its vote at the next start, which is safe.
        for path in files_in(dir) {
            _ = fs::remove_file(path);
        }

        let path = dir.join(file_name(synced));
        let watermark = Self {
            file: File::create(&path).ok(),
            path: Mutex::new((path, 0)),
            is_voter: AtomicBool::new(false),
        };
        watermark.set(synced);
        watermark
    }

    pub(super) fn set_voter(&self, is_voter: bool) {
        self.is_voter.store(is_voter, Ordering::Relaxed);
    }

    /// Writes the synced position. A voter also renames the file, at most once per interval.
    pub(super) fn set(&self, synced: u64) {
        let Some(file) = &self.file else { return };
        // After an error, the file has an earlier position, or an earlier name.
        _ = file.write_all_at(format!("{synced:020}\n").as_bytes(), 0);

        let (path, since) = &mut *lock(&self.path);
        if self.is_voter.load(Ordering::Relaxed) && monotonic() >= *since + RENAME_INTERVAL {
            let next = path.with_file_name(file_name(synced));
            if fs::rename(&*path, &next).is_ok() {
                *path = next;
                *since = monotonic();
            }
        }
    }
}

fn file_name(synced: u64) -> String {
    format!("{PREFIX}{synced}")
}

fn files_in(dir: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.file_name().to_string_lossy().starts_with(PREFIX))
        .map(|entry| entry.path())
}
