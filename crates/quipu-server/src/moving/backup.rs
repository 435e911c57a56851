//! Copies of the data folder.

use std::fs;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use quipu_site::folder;

use crate::StartError;
use crate::files::Folder;

/// Copies the data folder of a site, which may be running, into a new one. `progress` gets the number of bytes so far. Returns the size
/// in bytes.
///
/// # Errors
/// [`StartError`] if a folder cannot be used.
pub fn backup(data: &Path, to: &Path, progress: impl FnMut(u64)) -> Result<u64, StartError> {
    let failed = |path: &Path| {
        let path = path.to_path_buf();
        move |error: io::Error| StartError::Data { path, error }
    };
    // Otherwise a wrong name would make an empty backup.
    fs::metadata(data.join("site")).map_err(failed(data))?;
    // It has all content, and the users.
    fs::DirBuilder::new().recursive(true).mode(0o700).create(to).map_err(failed(to))?;
    if fs::read_dir(to).map_err(failed(to))?.next().is_some() {
        return Err(failed(to)(io::Error::other("the folder is not empty")));
    }
    folder::backup(&Folder(data.to_path_buf()), &Folder(to.to_path_buf()), progress).map_err(failed(to))
}
