//! Snapshots of the data directory.

use std::fs;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use quipu_site::data_dir::{self, Files};

use crate::StartError;
use crate::storage::files::Directory;

/// Copies the data directory of a site, which may be running, into a new one. `progress` gets the number of bytes so far. Returns the size
/// in bytes.
///
/// # Errors
/// [`StartError`] if a directory cannot be used.
pub fn backup(data: &Path, to: &Path, mut progress: impl FnMut(u64)) -> Result<u64, StartError> {
    let failed = |path: &Path| {
        let path = path.to_path_buf();
        move |error: io::Error| StartError::Data { path, error }
    };
    let names = Directory(data.to_path_buf()).list().map_err(failed(data))?;
    let files = |begin| names.iter().filter(move |name| name.starts_with(begin));
    let is_divided = files("range-").next().is_some();
    if !is_divided && !data.join("site").exists() {
        return Err(failed(data)(io::Error::other("this is not a data directory of `quipu serve`")));
    }
    // It has all content, and the users.
    fs::DirBuilder::new().recursive(true).mode(0o700).create(to).map_err(failed(to))?;
    if fs::read_dir(to).map_err(failed(to))?.next().is_some() {
        return Err(failed(to)(io::Error::other("the directory is not empty")));
    }
    if !is_divided {
        return data_dir::backup(&Directory(data.to_path_buf()), &Directory(to.to_path_buf()), progress)
            .map_err(failed(to));
    }
    let mut size = 0;
    for range in files("range-") {
        let progress = |bytes| progress(size + bytes);
        size += backup_range(&data.join(range), &to.join(range), progress).map_err(failed(to))?;
    }
    for held in files("held-") {
        fs::copy(data.join(held), to.join(held)).map_err(failed(to))?;
        fs::File::open(to.join(held)).and_then(|file| file.sync_all()).map_err(failed(to))?;
    }
    Directory(to.to_path_buf()).sync().map_err(failed(to))?;
    Ok(size)
}

fn backup_range(from: &Path, to: &Path, progress: impl FnMut(u64)) -> io::Result<u64> {
    fs::create_dir(to)?;
    data_dir::backup(&Directory(from.to_path_buf()), &Directory(to.to_path_buf()), progress)
}
