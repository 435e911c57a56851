//! The real [`Disk`]: a directory with the file `log`, and an [`IdFile`] outside it.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use crate::error::Error;
use crate::files::{Identity, Locked, at, is_unwritable, write_durably};
use crate::id_file::IdFile;
use crate::storage::{Claim, Disk};

static ZEROS: [u8; 1 << 16] = [0; 1 << 16];

pub(crate) struct Directory {
    /// Comes first, so that it is unlocked before the directory.
    id_file: Option<IdFile>,
    /// The path of an ID file that could not be opened yet, because its disk is full or read-only.
    missing_id_file: Option<PathBuf>,
    root: Locked,
    log_path: PathBuf,
    new_log_path: PathBuf,
    /// The log that this replica has read or written.
    log: Option<OpenLog>,
    new_log: Option<OpenLog>,
}

struct OpenLog {
    file: File,
    identity: Identity,
}

impl Directory {
    /// Creates the directory if it is missing, and locks it.
    pub(crate) fn open(path: &Path, id_file: Option<&Path>) -> Result<Self, Error> {
        create_durably(path).map_err(at(path))?;
        let path = path.canonicalize().map_err(at(path))?;
        let mut directory = Self {
            id_file: None,
            missing_id_file: None,
            root: Locked::new(File::open(&path), &path)?,
            log_path: path.join("log"),
            new_log_path: path.join("log.new"),
            log: None,
            new_log: None,
        };

        // Without an ID file, each start takes a new ID, which is always safe.
        match id_file.map(|id_file| (id_file, IdFile::open(id_file, &path))) {
            None => directory.id_file = IdFile::open_default(&path),
            Some((id_file, Err(error))) if is_unwritable(&error) => {
                directory.missing_id_file =
                    Some(std::path::absolute(id_file).map_err(at(id_file))?);
            }
            Some((_, opened)) => directory.id_file = Some(opened?),
        }

        // A kill during a compaction leaves this file.
        let _ = fs::remove_file(&directory.new_log_path);
        Ok(directory)
    }

    fn log(&self) -> &OpenLog {
        self.log.as_ref().expect("opening reads or writes the log")
    }

    /// Opens the log for writing. Returns `None` if it is write-protected, or shared with a backup through a link.
    fn open_exclusively(&self) -> io::Result<Option<OpenLog>> {
        let found = fs::symlink_metadata(&self.log_path)?;
        if found.is_symlink() || found.nlink() > 1 {
            return Ok(None);
        }

        match File::options().read(true).write(true).open(&self.log_path) {
            Err(error) if error.kind() == ErrorKind::PermissionDenied => Ok(None),
            opened => OpenLog::new(opened?).map(Some),
        }
    }

    fn sync_root(&self) -> Result<(), Error> {
        self.root.file.sync_all().map_err(at(&self.root.path))
    }
}

impl Disk for Directory {
    fn read_log(&mut self) -> Result<Option<Vec<u8>>, Error> {
        let mut log = match File::open(&self.log_path).and_then(OpenLog::new) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(at(&self.log_path))?,
        };

        let mut bytes = Vec::new();
        log.file
            .read_to_end(&mut bytes)
            .map_err(at(&self.log_path))?;
        self.log = Some(log);
        Ok(Some(bytes))
    }

    fn log_has(&self, offset: usize, bytes: &[u8]) -> Result<bool, Error> {
        let log = self.log();
        let mut found = vec![0; bytes.len()];
        let read = log.file.read_exact_at(&mut found, offset as u64);

        match read.and_then(|()| Identity::at(&self.log_path)) {
            Ok(identity) => Ok(identity == log.identity && found == bytes),
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof) =>
            {
                Ok(false)
            }
            Err(error) => Err(at(&self.log_path)(error)),
        }
    }

    fn make_writable(&mut self) -> Result<(), Error> {
        let Some(log) = self.open_exclusively().map_err(at(&self.log_path))? else {
            let bytes = fs::read(&self.log_path).map_err(at(&self.log_path))?;
            self.write_new_log(&bytes)?;
            return self.install_new_log();
        };
        if log.identity != self.log().identity {
            return Err(Error::Replaced);
        }
        self.log = Some(log);

        // A kill may have come between the last compaction's rename and its flush.
        self.sync_root()
    }

    fn write_log(&mut self, offset: usize, bytes: &[u8]) -> Result<(), Error> {
        write_durably(&self.log().file, offset, bytes).map_err(at(&self.log_path))
    }

    fn extend_log(&mut self, length: usize, zeros: usize) -> Result<(), Error> {
        for written in (0..zeros).step_by(ZEROS.len()) {
            let chunk = &ZEROS[..ZEROS.len().min(zeros - written)];
            let offset = (length + written) as u64;
            self.log()
                .file
                .write_all_at(chunk, offset)
                .map_err(at(&self.log_path))?;
        }
        Ok(())
    }

    fn truncate_log(&mut self, length: usize) -> Result<(), Error> {
        self.log()
            .file
            .set_len(length as u64)
            .map_err(at(&self.log_path))
    }

    fn write_new_log(&mut self, bytes: &[u8]) -> Result<(), Error> {
        let write = || {
            let mut options = File::options();
            options.read(true).write(true).create(true).truncate(true);
            let log = OpenLog::new(options.open(&self.new_log_path)?)?;
            write_durably(&log.file, 0, bytes).map(|()| log)
        };

        match write() {
            Ok(log) => {
                self.new_log = Some(log);
                Ok(())
            }
            Err(error) => {
                let _ = fs::remove_file(&self.new_log_path);
                Err(at(&self.new_log_path)(error))
            }
        }
    }

    fn install_new_log(&mut self) -> Result<(), Error> {
        fs::rename(&self.new_log_path, &self.log_path).map_err(at(&self.log_path))?;
        self.log = self.new_log.take();
        self.sync_root()
    }

    fn read_claim(&self) -> Option<Claim> {
        self.id_file.as_ref()?.read()
    }

    fn write_claim(&mut self, claim: &Claim) -> Result<(), Error> {
        if let Some(path) = &self.missing_id_file {
            self.id_file = Some(IdFile::open(path, &self.root.path)?);
            self.missing_id_file = None;
        }
        self.id_file
            .as_mut()
            .map_or(Ok(()), |file| file.write(claim))
    }

    fn settle_claim(&mut self) {
        if let Some(file) = &mut self.id_file {
            file.settle();
        }
    }
}

impl Drop for Directory {
    /// Removes a new log that a failure has kept from being installed.
    fn drop(&mut self) {
        if self.new_log.is_some() {
            let _ = fs::remove_file(&self.new_log_path);
        }
    }
}

impl OpenLog {
    fn new(file: File) -> io::Result<Self> {
        let identity = Identity::of(&file.metadata()?);
        Ok(Self { file, identity })
    }
}

/// Creates a directory and its missing parents, for this user only.
fn create_durably(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let missing = path.ancestors().take_while(|path| !path.exists()).count();
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&path)?;

    // A new directory is durable only after its parent is flushed.
    for parent in path.ancestors().skip(1).take(missing) {
        File::open(parent)?.sync_all()?;
    }
    Ok(())
}
