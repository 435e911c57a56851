//! A [`Disk`] in memory that can crash and fill up, for the simulation and the fuzzer.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use crate::error::Error;
use crate::log::SECTOR_BYTES;
use crate::storage::{Claim, Disk};

/// Clones share their files.
#[derive(Clone, Default)]
pub(crate) struct MemoryDisk(Arc<Mutex<Files>>);

#[derive(Default)]
pub(crate) struct Files {
    pub(crate) log: Option<Vec<u8>>,
    pub(crate) new_log: Option<Vec<u8>>,
    pub(crate) claim: Option<Claim>,
    /// The room for both logs, in bytes, if it is limited.
    pub(crate) capacity: Option<usize>,
    /// The number of writes so far.
    pub(crate) writes: usize,
    /// The number of the write that fails, and a bit for each of its sectors that is written nevertheless. All later
    /// writes fail too.
    pub(crate) crash: Option<(usize, u64)>,
}

impl Files {
    fn free_bytes(&self) -> usize {
        let used = self.log.as_ref().map_or(0, Vec::len);
        self.capacity.unwrap_or(usize::MAX).saturating_sub(used)
    }
}

impl MemoryDisk {
    pub(crate) fn files(&self) -> MutexGuard<'_, Files> {
        self.0.lock().expect("no holder panics")
    }

    /// Runs a write, which gets a bit for each sector that reaches the disk.
    fn write(&self, write: impl FnOnce(&mut Files, u64)) -> Result<(), Error> {
        let files = &mut *self.files();
        files.writes += 1;
        let Some((number, sectors)) = files.crash.filter(|(number, _)| *number <= files.writes)
        else {
            write(files, u64::MAX);
            return Ok(());
        };

        if number == files.writes {
            write(files, sectors);
        }
        Err(failure(io::ErrorKind::Other))
    }

    fn write_atomically(&self, write: impl FnOnce(&mut Files)) -> Result<(), Error> {
        self.write(|files, sectors| {
            if sectors & 1 == 1 {
                write(files);
            }
        })
    }
}

impl Disk for MemoryDisk {
    fn read_log(&mut self) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.files().log.clone())
    }

    fn log_has(&self, offset: usize, bytes: &[u8]) -> Result<bool, Error> {
        let files = self.files();
        let rest = files.log.as_ref().and_then(|log| log.get(offset..));
        Ok(rest.is_some_and(|rest| rest.starts_with(bytes)))
    }

    fn make_writable(&mut self) -> Result<(), Error> {
        Ok(())
    }

    fn write_log(&mut self, offset: usize, bytes: &[u8]) -> Result<(), Error> {
        self.write(|files, sectors| {
            let log = files.log.get_or_insert_default();
            log.resize(log.len().max(offset + bytes.len()), 0);
            for (at, &byte) in (offset..).zip(bytes) {
                if sectors & (1 << (at / SECTOR_BYTES % 64)) != 0 {
                    log[at] = byte;
                }
            }
        })
    }

    fn extend_log(&mut self, length: usize, zeros: usize) -> Result<(), Error> {
        let written = zeros.min(self.files().free_bytes());
        self.write_atomically(|files| {
            files
                .log
                .get_or_insert_default()
                .resize(length + written, 0);
        })?;
        if written < zeros {
            return Err(failure(io::ErrorKind::StorageFull));
        }
        Ok(())
    }

    fn truncate_log(&mut self, length: usize) -> Result<(), Error> {
        self.write_atomically(|files| files.log.get_or_insert_default().truncate(length))
    }

    fn write_new_log(&mut self, bytes: &[u8]) -> Result<(), Error> {
        if bytes.len() > self.files().free_bytes() {
            return Err(failure(io::ErrorKind::StorageFull));
        }
        self.write_atomically(|files| files.new_log = Some(bytes.to_vec()))
    }

    fn install_new_log(&mut self) -> Result<(), Error> {
        self.write_atomically(|files| files.log = files.new_log.take())
    }

    fn read_claim(&self) -> Option<Claim> {
        self.files().claim.clone()
    }

    fn write_claim(&mut self, claim: &Claim) -> Result<(), Error> {
        self.write_atomically(|files| files.claim = Some(claim.clone()))
    }

    fn settle_claim(&mut self) {
        let _ = self.write_atomically(|files| {
            if let Some(claim) = &mut files.claim {
                claim.pending = None;
            }
        });
    }
}

fn failure(kind: io::ErrorKind) -> Error {
    Error::Io {
        path: "memory".into(),
        cause: kind.into(),
    }
}
