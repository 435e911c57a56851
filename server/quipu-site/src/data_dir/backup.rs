//! Copying a directory while its site writes to it.

use std::io;

use super::manifest::file_name;
use super::record::first_record;
use super::verify::{needed_files, site_name, unreadable, valid_length, verify_records};
use super::{
    File, Files, OpenError, READ_SIZE, distance, identity, read_from, read_record, replace,
    write_name,
};

/// Maximum number of attempts if a file is missing. The running site may have replaced it during the copy.
const ATTEMPTS: usize = 10;

/// The reason why a directory cannot be copied or changed.
#[derive(Debug)]
pub enum CopyError {
    /// The source is damaged or cannot be read.
    Source(OpenError),
    /// The target cannot be written.
    Target(io::Error),
}

impl From<OpenError> for CopyError {
    fn from(error: OpenError) -> Self {
        Self::Source(error)
    }
}

impl From<io::Error> for CopyError {
    fn from(error: io::Error) -> Self {
        Self::Target(error)
    }
}

/// The current step of the work on a directory. Numbers are the bytes of that step so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyStep {
    /// Files are copied.
    Copying(u64),
    /// The checksums of records are verified.
    Verifying(u64),
    /// The checksums of whole files are computed.
    Hashing(u64),
    /// The data is loaded into memory.
    Loading,
}

/// Copies a directory into one without data, [verifies](super::verify()) the copy, and returns its size in bytes. The
/// copy holds the data as of some moment during the call. The WAL must reach at least the position `synced`.
pub fn backup<F: Files>(
    from: &F,
    to: &F,
    synced: u64,
    mut progress: impl FnMut(CopyStep),
) -> Result<u64, CopyError> {
    let other_files = to.list()?;
    for attempt in 1..ATTEMPTS {
        match copy(from, to, synced, &mut progress) {
            Err(CopyError::Source(OpenError::Missing(_))) => {}
            // After a failed write or a restart, the site moves the end of its WAL to a new file.
            Err(CopyError::Source(OpenError::Corrupt(..))) if attempt == 1 => {}
            other => return other,
        }

        for name in to.list()?.iter().filter(|name| !other_files.contains(name)) {
            to.remove(name)?;
        }
    }
    copy(from, to, synced, &mut progress)
}

fn copy<F: Files>(
    from: &F,
    to: &F,
    synced: u64,
    progress: &mut impl FnMut(CopyStep),
) -> Result<u64, CopyError> {
    let owner = site_name(from)?;
    let mut manifest = needed_files(from, synced)?;

    let mut size = 0;
    let mut part = vec![0; 16 * READ_SIZE];
    let snapshot = manifest.snapshot.map(|at| file_name("copy", at));
    let segments = manifest.segments.iter().map(|at| file_name("log", *at));
    let newest = manifest.segments.last().map(|at| file_name("log", *at));
    // Copy the snapshot first, because it needs the WAL up to the point at which it was finished.
    for name in snapshot.into_iter().chain(segments) {
        let failed = unreadable(&name);
        let source = from.open(&name).map_err(failed)?;
        let (length, damage) = if newest.as_ref() == Some(&name) {
            end_of_records(&source).map_err(failed)?
        } else {
            (u64::MAX, Vec::new())
        };

        let target = to.create(&name)?;
        let mut at = 0;
        while at < length
            && let read @ 1.. = source.read(at, &mut part).map_err(failed)?
        {
            let end = length.min(at + read as u64);
            target.append(&part[..distance(at, end)])?;
            at = end;
            progress(CopyStep::Copying(size + at));
        }
        target.append(&damage)?;
        target.sync()?;
        size += at;
    }

    // The manifest gets the exact end of the WAL, so that any later truncation is detected.
    let verified = verify_records(to, &manifest, &mut |size| {
        progress(CopyStep::Verifying(size));
    })?;
    manifest.synced = verified.end;
    if let Some(base) = manifest.segments.last() {
        let newest = to.open(&file_name("log", *base))?;
        newest.cut(verified.end - base)?;
        newest.sync()?;
    }

    // The backup records the id of its source directory, but does not inherit that id.
    let failed = unreadable(identity::NAME);
    match from
        .open(identity::NAME)
        .and_then(|file| identity::for_backup(&file))
    {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        ids => replace(to, identity::NAME, &ids.map_err(failed)?)?,
    }
    let is_behind = identity::is_behind(from).map_err(failed)?;
    identity::mark_behind(to, is_behind || verified.is_torn)?;

    write_name(to, &owner)?;
    manifest.write(to)?;
    Ok(verified.size)
}

/// Returns the length of the valid records in the newest segment, and the bytes after them unless the site is writing
/// these. The site overwrites its padding, so a plain copy could have zeros between valid records.
fn end_of_records(segment: &impl File) -> io::Result<(u64, Vec<u8>)> {
    let length = valid_length(segment, None, &mut |_| {})?;
    let rest = read_from(segment, length)?;
    let has_grown = first_record(&read_record(segment, length)?).is_some();
    Ok((length, if has_grown { Vec::new() } else { rest }))
}
