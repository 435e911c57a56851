//! A [`Disk`] in memory that can crash, for the simulation and the fuzzer.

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
    pub(crate) claim: Option<Claim>,
    /// The number of writes so far.
    pub(crate) writes: usize,
    /// The number of the write that fails, and a bit for each of its sectors that is written nevertheless.
    pub(crate) crash: Option<(usize, u64)>,
}

impl MemoryDisk {
    pub(crate) fn files(&self) -> MutexGuard<'_, Files> {
        self.0.lock().expect("no holder panics")
    }

    /// Runs a write, which gets a bit for each sector that reaches the disk.
    fn write(&self, write: impl FnOnce(&mut Files, u64)) -> Result<(), Error> {
        let files = &mut *self.files();
        files.writes += 1;
        let Some((_, sectors)) = files.crash.filter(|(number, _)| *number == files.writes) else {
            write(files, u64::MAX);
            return Ok(());
        };

        write(files, sectors);
        Err(Error::Io {
            path: "memory".into(),
            cause: io::Error::other("crash"),
        })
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
    fn read_log(&self) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.files().log.clone())
    }

    fn log_has(&self, offset: usize, bytes: &[u8]) -> Result<bool, Error> {
        let files = self.files();
        let rest = files.log.as_ref().and_then(|log| log.get(offset..));
        Ok(rest.is_some_and(|rest| rest.starts_with(bytes)))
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

    fn replace_log(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.write_atomically(|files| files.log = Some(bytes.to_vec()))
    }

    fn truncate_log(&mut self, length: usize) -> Result<(), Error> {
        self.write_atomically(|files| files.log.get_or_insert_default().truncate(length))
    }

    fn read_claim(&self) -> Option<Claim> {
        self.files().claim
    }

    fn write_claim(&mut self, claim: Claim) -> Result<(), Error> {
        self.write_atomically(|files| files.claim = Some(claim))
    }
}
