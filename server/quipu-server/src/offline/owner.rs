//! The owner of the files that a command writes into a service's data directory.

use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;
use std::{fs, io};

/// Gives the data that root has written into a directory to the owner of that directory. Otherwise the service could
/// not open it. `is_data` selects the names, so that the operator's own files stay as they are.
pub(crate) fn give_to_owner(directory: &Path, is_data: &dyn Fn(&str) -> bool) -> io::Result<()> {
    let owner = fs::metadata(directory)?;
    if !rustix::process::geteuid().is_root() || owner.uid() == 0 {
        return Ok(());
    }

    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_name().to_str().is_some_and(is_data) {
            give(&entry.path(), &owner)?;
        }
    }
    Ok(())
}

/// Changes the owner of a file, or of a directory with its content. Skips links, which can lead to any file of root.
fn give(path: &Path, owner: &fs::Metadata) -> io::Result<()> {
    let found = fs::symlink_metadata(path)?;
    if found.is_dir() {
        for entry in fs::read_dir(path)? {
            give(&entry?.path(), owner)?;
        }
    }

    let is_link = !found.is_dir() && (found.is_symlink() || found.nlink() > 1);
    if found.uid() == 0 && !is_link {
        lchown(path, Some(owner.uid()), Some(owner.gid()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    /// Only root can give a directory away. For any other user, all files are that user's already.
    #[test]
    fn the_data_gets_the_owner_of_its_directory_and_other_files_keep_theirs() {
        let [service, outside] = [(); 2].map(|()| quipu_testkit::temp_dir());
        let path = |name: &str| service.path().join(name);
        let owner_of = |path: &Path| fs::metadata(path).unwrap().uid();
        let me = owner_of(outside.path());
        if me == 0 {
            lchown(service.path(), Some(4242), Some(4242)).unwrap();
        }

        fs::create_dir(path("range")).unwrap();
        fs::write(path("range/log"), "").unwrap();
        fs::write(path("notes"), "").unwrap();
        symlink(outside.path(), path("range/link")).unwrap();
        give_to_owner(service.path(), &|name| name == "range").unwrap();

        assert_eq!(owner_of(&path("range/log")), owner_of(service.path()));
        assert_eq!(
            [owner_of(&path("notes")), owner_of(outside.path())],
            [me; 2]
        );
    }
}
