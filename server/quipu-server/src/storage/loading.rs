//! The progress of loading data: the bytes that a start must read from its directory, and those that it has read.

use std::cell::Cell;
use std::path::Path;
use std::{fs, io};

use quipu_site::data_dir::{File, Files, file_name};

use super::files::{Directory, OpenFile};
use crate::clock::{monotonic, wall};

/// The time between two messages about the progress, in milliseconds.
pub(crate) const REPORT_INTERVAL: u64 = 2000;

/// The progress of a start or a join.
#[derive(Clone, Copy)]
pub(crate) struct LoadStatus {
    /// The size of the data in bytes, or 0 if it is unknown.
    pub(crate) total: u64,
    pub(crate) loaded: u64,
    /// The wall clock and the monotonic clock at the beginning, in milliseconds.
    began: (u64, u64),
}

impl LoadStatus {
    pub(crate) fn begin(total: u64) -> Self {
        Self {
            total,
            loaded: 0,
            began: (wall(), monotonic()),
        }
    }

    /// Returns the time of the beginning, in seconds since 1970.
    pub(crate) const fn start_time(self) -> u64 {
        self.began.0 / 1000
    }

    /// Returns the time since the beginning, in milliseconds.
    pub(crate) fn elapsed(self) -> u64 {
        monotonic().saturating_sub(self.began.1)
    }

    /// Returns the loaded part, or 0 if the size is unknown.
    pub(crate) fn percentage(self) -> f64 {
        100.0 * self.loaded.min(self.total) as f64 / self.total.max(1) as f64
    }

    /// Estimates the remaining time. As in Redis, it is 1 without an estimate, because clients sleep for that long.
    pub(crate) fn remaining_seconds(self) -> u64 {
        let remaining = self.total.saturating_sub(self.loaded);
        let seconds = remaining
            .saturating_mul(self.elapsed() / 1000)
            .checked_div(self.loaded);
        seconds.unwrap_or(0).max(1)
    }
}

/// Returns the number of bytes that a start reads: the newest snapshot, and the segments that it does not cover. Files
/// that cannot be read count as empty, and the start reports them.
pub(crate) fn bytes_to_load(dir: &Path) -> u64 {
    let names = Directory(dir.to_owned()).list().unwrap_or_default();
    let positions = |prefix: &'static str| {
        names
            .iter()
            .filter_map(move |name| name.strip_prefix(prefix)?.parse::<u64>().ok())
    };
    let size = |kind, position| {
        fs::metadata(dir.join(file_name(kind, position))).map_or(0, |file| file.len())
    };

    let snapshot = positions("copy-").max().unwrap_or(0);
    let first = positions("log-").filter(|base| *base <= snapshot).max();
    let segments = positions("log-").filter(|base| Some(*base) >= first);
    size("copy", snapshot) + segments.map(|base| size("log", base)).sum::<u64>()
}

/// A directory that reports the progress of sequential reads, in bytes. An error of `on_read` fails the read.
#[derive(Clone, Copy)]
pub(crate) struct MeteredDirectory<'a> {
    pub(crate) directory: &'a Directory,
    pub(crate) on_read: &'a dyn Fn(u64) -> io::Result<()>,
}

#[derive(Clone)]
pub(crate) struct MeteredFile<'a> {
    file: OpenFile,
    on_read: &'a dyn Fn(u64) -> io::Result<()>,
    /// The position up to which reads were reported. Recovery reads some bytes twice, and probes ahead.
    reported: Cell<u64>,
}

impl<'a> MeteredDirectory<'a> {
    fn meter(self, file: OpenFile) -> MeteredFile<'a> {
        MeteredFile {
            file,
            on_read: self.on_read,
            reported: Cell::new(0),
        }
    }
}

impl<'a> Files for MeteredDirectory<'a> {
    type File = MeteredFile<'a>;

    fn list(&self) -> io::Result<Vec<String>> {
        self.directory.list()
    }

    fn open(&self, name: &str) -> io::Result<Self::File> {
        Ok(self.meter(self.directory.open(name)?))
    }

    fn create(&self, name: &str) -> io::Result<Self::File> {
        Ok(self.meter(self.directory.create(name)?))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.directory.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.directory.remove(name)
    }

    fn sync(&self) -> io::Result<()> {
        self.directory.sync()
    }
}

impl File for MeteredFile<'_> {
    fn read(&self, at: u64, into: &mut [u8]) -> io::Result<usize> {
        let length = self.file.read(at, into)?;
        let end = at + length as u64;
        if (at..end).contains(&self.reported.get()) {
            (self.on_read)(end - self.reported.replace(end))?;
        }
        Ok(length)
    }

    fn append(&self, bytes: &[u8]) -> io::Result<()> {
        self.file.append(bytes)
    }

    fn write(&self, at: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write(at, bytes)
    }

    fn cut(&self, length: u64) -> io::Result<()> {
        self.file.cut(length)
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync()
    }

    fn mark(&self) -> io::Result<u128> {
        self.file.mark()
    }
}
