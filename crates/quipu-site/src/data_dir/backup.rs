//! Copying a directory while its site writes to it.

use std::io;

use super::manifest::{Manifest, file_name};
use super::{File, Files, READ_SIZE, identity, read_name, replace, write_name};

/// Maximum number of attempts. An attempt fails if the running site replaces a file during the copy.
const ATTEMPTS: usize = 10;

/// Copies a directory into an empty one, and returns the number of bytes copied. Calls `progress` with the number so
/// far. The copy holds the data as of some moment during the call.
pub fn backup<F: Files>(from: &F, to: &F, mut progress: impl FnMut(u64)) -> io::Result<u64> {
    for _ in 1..ATTEMPTS {
        match copy(from, to, &mut progress) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                for name in to.list()? {
                    to.remove(&name)?;
                }
            }
            other => return other,
        }
    }
    copy(from, to, &mut progress)
}

fn copy<F: Files>(from: &F, to: &F, progress: &mut impl FnMut(u64)) -> io::Result<u64> {
    let name = read_name(from)
        .map_err(io::Error::other)?
        .ok_or(io::ErrorKind::NotFound)?;
    let expected = Manifest::read(from)?;
    let mut found = Manifest::from_files(from)?;
    // The site may have begun a new WAL segment since it wrote the manifest.
    found.segments.retain(|segment| {
        expected
            .segments
            .first()
            .is_none_or(|first| segment >= first)
    });
    let manifest = Manifest {
        snapshot: found.snapshot,
        segments: found.segments,
        ..expected
    };

    let mut size = 0;
    let snapshot = manifest
        .snapshot
        .map(|snapshot| file_name("copy", snapshot));
    let segments = manifest
        .segments
        .iter()
        .map(|segment| file_name("log", *segment));
    // Copy the snapshot first, because it needs the WAL up to the point at which it was finished.
    for name in snapshot.into_iter().chain(segments) {
        let source = from.open(&name)?;
        let target = to.create(&name)?;
        let begin = size;
        let mut part = vec![0; 16 * READ_SIZE];
        while let read @ 1.. = source.read(size - begin, &mut part)? {
            target.append(&part[..read])?;
            size += read as u64;
            progress(size);
        }
        target.sync()?;
    }

    // The backup records the id of its source directory, but does not inherit that id.
    match from.open(identity::NAME) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        file => replace(to, identity::NAME, &identity::for_backup(&file?)?)?,
    }

    write_name(to, &name)?;
    manifest.write(to)?;
    Ok(size)
}
