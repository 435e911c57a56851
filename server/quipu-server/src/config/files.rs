//! The atomic replacement of the configuration file and the ACL file.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Replaces a file atomically, so that a crash leaves either the old or the new content. The file keeps its
/// permissions. If it is missing, only the owner can read the new one, because it can hold passwords. A symbolic link
/// stays, and its target is replaced.
pub(crate) fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let path = &match fs::canonicalize(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound && !path.is_symlink() => path.into(),
        target => target?,
    };
    // Several processes can share the file.
    let new = path.with_added_extension(format!("unfinished-{}", std::process::id()));

    let mut file = File::options()
        .create(true)
        .truncate(true)
        .write(true)
        .mode(0o600)
        .open(&new)?;
    let mut finish = || {
        file.write_all(content)?;
        if let Ok(old) = fs::metadata(path) {
            file.set_permissions(old.permissions())?;
        }
        file.sync_all()?;
        fs::rename(&new, path)
    };
    if let Err(error) = finish() {
        // The old file is intact. If the cleanup fails too, the first error is the one to report.
        let _ = fs::remove_file(&new);
        return Err(error);
    }

    File::open(path.with_file_name("."))?.sync_all()
}
