//! The checksums of all files of a backup, in the format of `sha256sum`. Unlike the checksums of records, they cover
//! the small files, and reveal a missing range.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use quipu_site::data_dir::{self, CopyStep};
use sha2::{Digest, Sha256};

use super::error::{OfflineError, unusable};
use super::source::{SourceDir, is_data_file, list};
use crate::storage::files::Directory;

pub(super) const FILE: &str = "SHA256SUMS";

/// The number of hexadecimal digits of a checksum.
const DIGITS: usize = 64;

/// Checksums by the paths of their files, which are relative to the backup.
type Checksums = BTreeMap<String, String>;

pub(super) fn write(
    backup: &SourceDir<'_>,
    progress: &mut dyn FnMut(CopyStep),
) -> Result<(), OfflineError> {
    let lines: Vec<_> = compute(backup, progress)?
        .iter()
        .map(|(name, sum)| format!("{sum}  {name}\n"))
        .collect();
    let files = Directory(backup.path.to_owned());
    data_dir::replace(&files, FILE, lines.concat().as_bytes()).map_err(unusable(backup.path))
}

/// Compares the files with their checksums. Returns false if there are none, or a server has changed the files since.
pub(super) fn verify(
    backup: &SourceDir<'_>,
    progress: &mut dyn FnMut(CopyStep),
) -> Result<bool, OfflineError> {
    let path = backup.path.join(FILE);
    if !path.exists() || backup.was_served() {
        return Ok(false);
    }

    let expected = read(&path)?;
    let found = compute(backup, progress)?;
    if let Some(name) = expected.keys().find(|name| !found.contains_key(*name)) {
        return Err(OfflineError::Missing(backup.path.join(name)));
    }
    if let Some(name) = found.keys().find(|name| !expected.contains_key(*name)) {
        return Err(OfflineError::Unlisted(backup.path.join(name)));
    }
    match found
        .iter()
        .find(|(name, sum)| expected.get(*name) != Some(*sum))
    {
        Some((name, _)) => Err(OfflineError::Mismatch(backup.path.join(name))),
        None => Ok(true),
    }
}

fn read(path: &Path) -> Result<Checksums, OfflineError> {
    let text = quipu_text_file::read(path).map_err(unusable(path))?;
    let lines = text.lines().map(str::trim);

    let parse = |(line, number): (&str, usize)| match line.split_once(char::is_whitespace) {
        Some((sum, name)) if sum.len() == DIGITS => Ok((name.trim().to_owned(), sum.to_owned())),
        _ => Err(OfflineError::Checksums(path.to_owned(), number)),
    };
    lines
        .zip(1..)
        .filter(|(line, _)| !line.is_empty())
        .map(parse)
        .collect()
}

fn compute(
    backup: &SourceDir<'_>,
    progress: &mut dyn FnMut(CopyStep),
) -> Result<Checksums, OfflineError> {
    let mut size = 0;
    let mut count = |bytes: usize| {
        size += bytes as u64;
        progress(CopyStep::Hashing(size));
    };

    let mut sums = Checksums::new();
    let ranges = backup.ranges.iter().map(|range| format!("{range}/"));
    for prefix in ranges.chain([String::new()]) {
        let dir = backup.path.join(&prefix);
        for name in list(&dir)?.iter().filter(|name| is_data_file(name)) {
            let path = dir.join(name);
            let sum = hash(&path, &mut count).map_err(unusable(&path))?;
            sums.insert(format!("{prefix}{name}"), sum);
        }
    }
    Ok(sums)
}

fn hash(path: &Path, count: &mut impl FnMut(usize)) -> io::Result<String> {
    let mut file = File::open(path)?;
    let mut hasher = Sha256::new();
    let mut part = vec![0; 1 << 20];
    while let read @ 1.. = file.read(&mut part)? {
        hasher.update(&part[..read]);
        count(read);
    }
    Ok(hex::encode(hasher.finalize()))
}
