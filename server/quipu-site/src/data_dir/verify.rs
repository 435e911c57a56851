//! Checks that a directory is complete and that all its records have the right checksums, without loading its data.

use std::io;

use super::manifest::{Manifest, file_name, has_manifest};
use super::open::read_records;
use super::record::{HEAD, Rest, parse_header, records, rest, without_padding};
use super::snapshot_end::Progress;
use super::{File, Files, OpenError, distance, identity, read_from, read_name, read_record};

/// The result of [`verify`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Verified {
    /// The size of the snapshot and the WAL, in bytes.
    pub size: u64,
    /// The position after the WAL's last complete record.
    pub(super) end: u64,
    /// True if an incomplete write follows that record.
    pub(super) is_torn: bool,
}

/// Reads all records of a directory, and calls `progress` with the number of bytes so far. The WAL must reach the
/// position `synced`, and the one in the manifest. Only an incomplete write after both is no damage.
pub fn verify(
    files: &impl Files,
    synced: u64,
    mut progress: impl FnMut(u64),
) -> Result<Verified, OpenError> {
    site_name(files)?;
    verify_records(files, &needed_files(files, synced)?, &mut progress)
}

pub(super) fn site_name(files: &impl Files) -> Result<String, OpenError> {
    read_name(files)?.ok_or_else(|| OpenError::Missing("site".to_owned()))
}

/// Returns a function that wraps the error of reading a file.
pub(super) fn unreadable(name: &str) -> impl Fn(io::Error) -> OpenError + Copy {
    move |error| match error.kind() {
        io::ErrorKind::NotFound => OpenError::Missing(name.to_owned()),
        _ => OpenError::File(name.to_owned(), error),
    }
}

/// Returns the newest snapshot and the WAL's segments. Fails if one is missing.
pub(super) fn needed_files(files: &impl Files, synced: u64) -> Result<Manifest, OpenError> {
    let failed = unreadable(Manifest::NAME);
    if files.open(identity::NAME).is_ok() && !has_manifest(files).map_err(failed)? {
        return Err(OpenError::Missing(Manifest::NAME.to_owned()));
    }

    // The site may have begun a new segment or snapshot since it wrote the manifest.
    let expected = Manifest::read(files).map_err(failed)?;
    let mut found = Manifest::from_files(files).map_err(failed)?;
    if let Some(name) = expected.missing_in(&found, files).map_err(failed)? {
        return Err(OpenError::Missing(name));
    }
    if expected.lacks_snapshot && found.snapshot.is_none() {
        return Err(OpenError::Missing("copy-*".to_owned()));
    }

    // A power cut can bring back files that were deleted. Without a manifest, only the snapshot shows which are needed.
    let covered = found.snapshot.unwrap_or(0);
    let first_needed = found.segments.iter().rfind(|base| **base <= covered);
    let first = expected.segments.first().or(first_needed).copied();
    found.segments.retain(|base| Some(*base) >= first);
    found.synced = expected.synced.max(synced).max(covered);

    match found.segments.first() {
        Some(first) if *first <= covered => Ok(found),
        None if found.synced == 0 => Ok(found),
        _ => Err(OpenError::Missing(file_name("log", covered))),
    }
}

/// Reads all records of the files in `manifest`.
pub(super) fn verify_records(
    files: &impl Files,
    manifest: &Manifest,
    progress: &mut impl FnMut(u64),
) -> Result<Verified, OpenError> {
    let mut size = 0;
    let mut count = |bytes: usize| {
        size += bytes as u64;
        progress(size);
    };
    if let Some(position) = manifest.snapshot {
        verify_snapshot(files, &file_name("copy", position), &mut count)?;
    }

    let mut end = 0;
    let mut is_torn = false;
    for (index, base) in manifest.segments.iter().copied().enumerate() {
        let name = file_name("log", base);
        let next = manifest.segments.get(index + 1).copied();
        let file = files.open(&name).map_err(unreadable(&name))?;
        let length = valid_length(&file, next.map(|next| next - base), &mut count)
            .map_err(unreadable(&name))?;

        let tail = match next {
            Some(_) => Vec::new(),
            None => read_from(&file, length).map_err(unreadable(&name))?,
        };
        end = base + length;
        is_torn = !without_padding(&tail).is_empty();
        if end < next.unwrap_or(manifest.synced) || is_damaged(&tail) {
            return Err(OpenError::Corrupt(name, length));
        }
    }
    Ok(Verified { size, end, is_torn })
}

fn verify_snapshot(
    files: &impl Files,
    name: &str,
    count: &mut impl FnMut(usize),
) -> Result<(), OpenError> {
    let file = files.open(name).map_err(unreadable(name))?;
    let mut progress = Progress::default();
    let mut at = 0;
    loop {
        let bytes = read_record(&file, at).map_err(unreadable(name))?;
        match records(&bytes).0[..] {
            [part] => _ = progress.advance(part),
            _ if bytes.is_empty() && progress.can_end() => return Ok(()),
            _ => return Err(OpenError::Corrupt(name.to_owned(), at)),
        }
        at += bytes.len() as u64;
        count(bytes.len());
    }
}

/// Returns the size of the valid records at the beginning of a segment, up to `limit` bytes.
pub(super) fn valid_length(
    file: &impl File,
    limit: Option<u64>,
    count: &mut impl FnMut(usize),
) -> io::Result<u64> {
    let mut at = 0;
    loop {
        let bytes = read_records(file, at)?;
        let max = limit.map_or(bytes.len(), |limit| bytes.len().min(distance(at, limit)));
        let (_, length) = records(&bytes[..max]);
        if length == 0 {
            return Ok(at);
        }
        at += length as u64;
        count(length);
    }
}

/// Returns true if the bytes after the last valid record are more than a write that was cut short.
fn is_damaged(tail: &[u8]) -> bool {
    let is_whole = |(length, _)| length > 0 && HEAD + length <= without_padding(tail).len();
    parse_header(tail).is_some_and(is_whole) || rest(tail) == Rest::Corrupt
}
