//! The number of a directory, which a copy of the directory does not have.
//!
//! A site decrements the shares of bounded counters that belong to the number of its directory. It may only do so if it
//! knows every earlier decrement, and no other site has the same number. A file with the number also has its own
//! [mark](File::mark). In a copied directory the mark differs, and a backup has none.
//!
//! The file `behind` says that other sites may have changes of this site that the directory lacks. It is
//! empty, so it can be created on a full disk. It stays until the site has caught up, also across starts.

use std::io;

use super::{File, Files, read_all, replace_with};

pub(super) const NAME: &str = "identity";
const BEHIND: &str = "behind";

/// The numbers of a directory.
#[derive(Default)]
struct Identity {
    /// The number of the directory, and those that it has taken over.
    own: Vec<u64>,
    /// The numbers of the directories that it is a copy of.
    former: Vec<u64>,
}

/// Returns the numbers whose shares of bounded counters the site may use. A directory without a number gets the number
/// `new`, and is [marked as behind](mark_behind). If it `has_moved`, it takes over the numbers of the
/// directories that it is a copy of, because they are not used any more.
pub fn identify(files: &impl Files, new: u64, has_moved: bool) -> io::Result<Vec<u64>> {
    let (mut known, is_same) = match files.open(NAME) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => (Identity::default(), true),
        file => read(&file?)?,
    };

    if !is_same {
        known.former.append(&mut known.own);
    }
    if has_moved {
        known.own.append(&mut known.former);
    }
    let has_number = !known.own.is_empty();
    if !has_number {
        mark_behind(files, true)?;
        known.own.push(new);
    }

    // Each start makes a new file, so that an older one from a backup is recognized.
    match write(files, &known) {
        Err(error) if !(has_number && is_same) => Err(error),
        _ => Ok(known.own),
    }
}

/// Gives a directory that has lost synced records the number `new`, before its [numbers](identify), and marks it
/// as behind. A voter is known by the first number, and this one may have forgotten votes and entries.
pub fn renumber(files: &impl Files, new: u64) -> io::Result<Vec<u64>> {
    let (mut known, _) = read(&files.open(NAME)?)?;
    mark_behind(files, true)?;
    if !known.own.contains(&new) {
        known.own.insert(0, new);
    }
    write(files, &known)?;
    Ok(known.own)
}

/// Returns the content of the file for a backup. It has no mark, which would fit again if the backup overwrote
/// the original file.
pub(super) fn for_backup(file: &impl File) -> io::Result<Vec<u8>> {
    let bytes = read_all(file)?;
    let numbers = bytes.iter().skip_while(|byte| **byte != b'\n');
    Ok(b"backup".iter().chain(numbers).copied().collect())
}

/// Returns true if the directory is marked as behind.
pub fn is_behind(files: &impl Files) -> io::Result<bool> {
    Ok(files.list()?.iter().any(|name| name == BEHIND))
}

/// Marks the directory as behind durably, or removes that mark.
pub fn mark_behind(files: &impl Files, behind: bool) -> io::Result<()> {
    match (is_behind(files)?, behind) {
        (true, false) => files.remove(BEHIND),
        (false, false) => Ok(()),
        (true, true) => files.sync(),
        (false, true) => files.create(BEHIND).and_then(|_| files.sync()),
    }
}

/// Reads the numbers. Also returns true if the file is not a copy.
fn read(file: &impl File) -> io::Result<(Identity, bool)> {
    let text = String::from_utf8_lossy(&read_all(file)?).into_owned();
    let mut lines = text.lines();
    let is_same = lines.next() == Some(&file.mark()?.to_string());

    let mut numbers = || {
        lines
            .next()
            .unwrap_or_default()
            .split(' ')
            .filter_map(|number| number.parse().ok())
            .collect()
    };
    let own = numbers();
    let former = numbers();
    Ok((Identity { own, former }, is_same))
}

fn write(files: &impl Files, identity: &Identity) -> io::Result<()> {
    let line = |numbers: &[u64]| {
        numbers
            .iter()
            .map(u64::to_string)
            .collect::<Vec<_>>()
            .join(" ")
    };
    replace_with(files, NAME, |file| {
        Ok(format!(
            "{}\n{}\n{}\n",
            file.mark()?,
            line(&identity.own),
            line(&identity.former)
        )
        .into_bytes())
    })
}
