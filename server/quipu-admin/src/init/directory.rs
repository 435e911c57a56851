//! The directory of a cluster, with changes that are collected first and written together.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

use super::InitError;
use super::member::REMOVED;

/// A directory as it will be after [`Self::commit`]. The names of files are relative to it.
pub(super) struct Directory {
    root: PathBuf,
    /// The lock on the directory, or `None` if that does not exist yet.
    lock: Option<File>,
    writes: Vec<PendingWrite>,
    removed: Vec<String>,
    notes: Vec<String>,
}

struct PendingWrite {
    name: String,
    text: String,
    is_new: bool,
}

/// The result of [`Directory::commit`].
pub(super) struct Changes {
    pub(super) created: Vec<PathBuf>,
    pub(super) updated: Vec<PathBuf>,
    pub(super) notes: Vec<String>,
}

impl Directory {
    /// Locks a directory. It need not exist.
    pub(super) fn open(root: &Path) -> Result<Self, InitError> {
        Ok(Self {
            root: root.components().collect(),
            lock: root.exists().then(|| lock(root)).transpose()?,
            writes: Vec::new(),
            removed: Vec::new(),
            notes: Vec::new(),
        })
    }

    /// Adds a file unless it exists. Returns the content that it then has.
    pub(super) fn create(
        &mut self,
        name: &str,
        text: impl FnOnce() -> Result<String, InitError>,
    ) -> Result<String, InitError> {
        if let Some(text) = self.read(name)? {
            return Ok(text);
        }
        let text = text()?;
        self.write(name, &text)?;
        Ok(text)
    }

    /// Adds or replaces a file. A secret must go through [`Self::create`], unless the operator asks for its replacement.
    pub(super) fn write(&mut self, name: &str, text: &str) -> Result<(), InitError> {
        let old = self.read(name)?;
        if let Some(write) = self.writes.iter_mut().find(|write| write.name == name) {
            text.clone_into(&mut write.text);
        } else if old.as_deref() != Some(text) {
            self.writes.push(PendingWrite {
                name: name.to_owned(),
                text: text.to_owned(),
                is_new: old.is_none(),
            });
        }
        Ok(())
    }

    /// Renames a subdirectory, so that it no longer counts. Deleting it could lose a key or a site's data.
    pub(super) fn set_aside(&mut self, name: &str) -> Result<PathBuf, InitError> {
        let target = self.path(&format!("{name}{REMOVED}"));
        if target.exists() {
            return Err(InitError::InTheWay(target));
        }
        self.removed.push(name.to_owned());
        Ok(target)
    }

    /// Records a message for the operator, once.
    pub(super) fn note(&mut self, note: impl Into<String>) {
        let note = note.into();
        if !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.root.join(name).components().collect()
    }

    /// Returns the content of a file, or `None` if it does not exist.
    pub(super) fn read(&self, name: &str) -> Result<Option<String>, InitError> {
        if let Some(write) = self.writes.iter().find(|write| write.name == name) {
            return Ok(Some(write.text.clone()));
        }
        let path = self.path(name);
        match quipu_text_file::read(&path) {
            Ok(text) => Ok(Some(text)),
            // A broken link is not missing: its target may be on a disk that is not mounted.
            Err(error) if error.kind() == ErrorKind::NotFound && !path.is_symlink() => Ok(None),
            Err(error) => Err(InitError::File(path, error)),
        }
    }

    /// Returns the sorted names of the existing subdirectories that have this file.
    pub(super) fn subdirectories_with(&self, file: &str) -> Result<Vec<String>, InitError> {
        let mut names = Vec::new();
        if self.lock.is_none() {
            return Ok(names);
        }

        for entry in fs::read_dir(&self.root).map_err(failed(&self.root))? {
            let entry = entry.map_err(failed(&self.root))?;
            let name = entry.file_name().to_string_lossy().into_owned();
            let counts = !name.starts_with('.') && !name.ends_with(REMOVED) && name != "lost+found";
            if counts
                && !self.removed.contains(&name)
                && entry.path().is_dir()
                && self.read(&format!("{name}/{file}"))?.is_some()
            {
                names.push(name);
            }
        }
        names.sort();
        Ok(names)
    }

    /// Returns the names of the existing files that end with a suffix, without that suffix.
    pub(super) fn stems(&self, suffix: &str) -> Result<BTreeSet<String>, InitError> {
        let mut stems = BTreeSet::new();
        if self.lock.is_none() {
            return Ok(stems);
        }

        for entry in fs::read_dir(&self.root).map_err(failed(&self.root))? {
            let name = entry.map_err(failed(&self.root))?.file_name();
            let stem = name.to_str().and_then(|name| name.strip_suffix(suffix));
            stems.extend(stem.map(str::to_owned));
        }
        Ok(stems)
    }

    /// Returns true if both files exist, and the first was modified later.
    pub(super) fn is_newer(&self, name: &str, other: &str) -> bool {
        let time = |name| fs::metadata(self.path(name)).ok()?.modified().ok();
        time(name)
            .zip(time(other))
            .is_some_and(|(own, other)| own > other)
    }

    /// Writes the changes in their order. Each file appears whole.
    pub(super) fn commit(mut self) -> Result<Changes, InitError> {
        // A directory cannot have the name of a new file.
        for write in &self.writes {
            let subdirectory = write.name.split_once('/').map(|(name, _)| name);
            if let Some(name) = subdirectory
                && self.writes.iter().any(|other| other.name == name)
            {
                return Err(InitError::Name(name.to_owned()));
            }
        }
        if self.lock.is_none() {
            create_private_dir(&self.root).map_err(failed(&self.root))?;
            self.lock = Some(lock(&self.root)?);
            let ignore = self.path(".gitignore");
            write_file(&ignore, "# This directory has secrets.\n*\n", true)
                .map_err(failed(&ignore))?;
        }

        for write in &self.writes {
            let path = self.path(&write.name);
            write_file(&path, &write.text, write.is_new).map_err(failed(&path))?;
        }
        for name in &self.removed {
            let path = self.path(name);
            fs::rename(&path, self.path(&format!("{name}{REMOVED}"))).map_err(failed(&path))?;
        }

        let names = |is_new| {
            let writes = self.writes.iter().filter(|write| write.is_new == is_new);
            writes.map(|write| PathBuf::from(&write.name)).collect()
        };
        Ok(Changes {
            created: names(true),
            updated: names(false),
            notes: self.notes,
        })
    }
}

fn failed(path: &Path) -> impl Fn(io::Error) -> InitError {
    move |error| InitError::File(path.to_owned(), error)
}

fn lock(root: &Path) -> Result<File, InitError> {
    if !root.is_dir() {
        return Err(InitError::InTheWay(root.to_owned()));
    }
    let directory = File::open(root).map_err(failed(root))?;
    match directory.try_lock() {
        Err(TryLockError::WouldBlock) => Err(InitError::Busy(root.to_owned())),
        // Some network file systems cannot lock a directory.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(directory),
    }
}

fn create_private_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Writes a file atomically. A new one is private, unless it has no secret. A replaced one keeps its owner and mode.
fn write_file(path: &Path, text: &str, is_new: bool) -> io::Result<()> {
    let path = if is_new {
        path.to_owned()
    } else {
        fs::canonicalize(path)?
    };
    let directory = path.parent().unwrap_or(&path);
    create_private_dir(directory)?;

    let temporary = directory.join(".unfinished");
    _ = fs::remove_file(&temporary);
    let is_public = path
        .extension()
        .is_some_and(|kind| kind == "crt" || kind == "yml");
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(if is_public { 0o644 } else { 0o600 })
        .open(&temporary)?;
    if !is_new {
        let old = fs::metadata(&path)?;
        fchown(&file, Some(old.uid()), Some(old.gid()))?;
        file.set_permissions(old.permissions())?;
    } else if path.exists() {
        return Err(ErrorKind::AlreadyExists.into());
    }

    let original = if is_new { Vec::new() } else { fs::read(&path)? };
    file.write_all(&quipu_text_file::encode(text, &original))?;
    file.sync_all()?;
    fs::rename(&temporary, &path)?;
    File::open(directory)?.sync_all()
}
