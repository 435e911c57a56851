//! The mark of a new directory that has not yet received all data from its shared log.

use std::io;

use super::Files;

/// The name of the empty marker file.
pub const FETCHING: &str = "fetching";

/// Returns true if the directory has the mark.
pub fn is_fetching(files: &impl Files) -> bool {
    files.open(FETCHING).is_ok()
}

/// Creates or removes the mark durably.
pub fn mark_fetching(files: &impl Files, fetching: bool) -> io::Result<()> {
    if fetching {
        files.create(FETCHING)?;
    } else if is_fetching(files) {
        files.remove(FETCHING)?;
    }
    files.sync()
}
