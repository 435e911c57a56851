//! The file `behind`, which says that other sites may have changes of this site that the directory lacks.
//!
//! The file is empty, so it can be created on a full disk. It stays until the site has caught up, also across starts.

use std::io;

use super::Files;

const NAME: &str = "behind";

/// Returns true if the directory has the mark.
pub fn is_behind(files: &impl Files) -> io::Result<bool> {
    Ok(files.list()?.iter().any(|name| name == NAME))
}

/// Adds the mark durably, or removes it.
pub fn mark_behind(files: &impl Files, behind: bool) -> io::Result<()> {
    match (is_behind(files)?, behind) {
        (true, false) => files.remove(NAME),
        (false, false) => Ok(()),
        (true, true) => files.sync(),
        (false, true) => files.create(NAME).and_then(|_| files.sync()),
    }
}
