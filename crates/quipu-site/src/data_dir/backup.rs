//! Copying a directory while its site writes to it.

use std::io;

use super::manifest::{Manifest, file_name};
use super::{File, Files, PART, identity, read_from, read_name, replace, write_name};

/// Maximum number of attempts. Each failed one means that the site has replaced a file by a newer one.
const ATTEMPTS: usize = 10;

/// Copies a directory into an empty one, and calls `progress` with the number of bytes so far. The copy opens with the content of a moment
/// between the call and its end.
pub fn backup<F: Files>(from: &F, to: &F, mut progress: impl FnMut(u64)) -> io::Result<u64> {
    let mut attempts = 0;
    loop {
        attempts += 1;
        match copy(from, to, &mut progress) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && attempts < ATTEMPTS => {
                to.list()?.iter().try_for_each(|name| to.remove(name))?;
            }
            other => return other,
        }
    }
}

fn copy<F: Files>(from: &F, to: &F, progress: &mut impl FnMut(u64)) -> io::Result<u64> {
    let name = read_name(from).map_err(io::Error::other)?.ok_or(io::ErrorKind::NotFound)?;
    let must = Manifest::read(from)?;
    let found = Manifest::found(from)?;
    // The site may have begun a new file since it has written the list.
    let segments = found
        .segments
        .into_iter()
        .filter(|segment| must.segments.first().is_none_or(|first| segment >= first))
        .collect();
    let manifest = Manifest { snapshot: found.snapshot, segments, ..must };
    let mut size = 0;
    let snapshot = manifest.snapshot.map(|snapshot| file_name("copy", snapshot));
    // The snapshot needs the WAL up to its end, so that comes later.
    for name in snapshot.into_iter().chain(manifest.segments.iter().map(|segment| file_name("log", *segment)))
    {
        let source = from.open(&name)?;
        let target = to.create(&name)?;
        let mut at = 0;
        let mut part = vec![0; 16 * PART];
        loop {
            let read = source.read(at, &mut part)?;
            if read == 0 {
                break;
            }
            target.append(&part[..read])?;
            at += read as u64;
            progress(size + at);
        }
        target.sync()?;
        size += at;
    }
    // The copy knows of which directory it is one, but does not have its number.
    match from.open(identity::NAME) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        file => replace(to, identity::NAME, &read_from(&file?, 0)?)?,
    }
    write_name(to, &name)?;
    manifest.write(to)?;
    Ok(size)
}
