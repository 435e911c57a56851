//! The *directory id* (or directory number), which identifies one data directory. A copy of the directory gets a new
//! id.
//!
//! A site decrements only the shares of bounded counters that belong to its directory id. That is safe only if it
//! knows every earlier decrement, and no other site has the same id. The file that holds the id therefore also
//! records its own [mark](File::mark), such as its inode number. In a copied directory the mark no longer matches,
//! and a backup has no mark.

use std::io;

use super::{File, Files, has_manifest, read_all, replace_with};
use crate::site::Opened;

pub(super) const NAME: &str = "identity";

/// A file that stays until the site has caught up, also across starts. It is empty, so it can be created on a full disk.
#[derive(Clone, Copy)]
pub(super) enum Marker {
    /// Other sites may have changes of this site that the directory lacks.
    Behind,
    /// The directory may lack changes that it once had on disk.
    Restored,
}

impl Marker {
    /// Creates the file durably.
    pub(super) fn set(self, files: &impl Files) -> io::Result<()> {
        if !self.is_set(files)? {
            files.create(self.name())?;
        }
        files.sync()
    }

    pub(super) fn remove(self, files: &impl Files) -> io::Result<()> {
        if self.is_set(files)? {
            files.remove(self.name())?;
        }
        Ok(())
    }

    fn is_set(self, files: &impl Files) -> io::Result<bool> {
        Ok(files.list()?.iter().any(|file| file == self.name()))
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Behind => "behind",
            Self::Restored => "restored",
        }
    }
}

/// The ids of a directory.
#[derive(Default)]
struct Identity {
    /// The id of this directory, followed by the ids that it has taken over.
    own: Vec<u64>,
    /// The ids of the directory from which this one was copied.
    former: Vec<u64>,
}

/// Returns the directory ids whose shares of bounded counters the site may use. A copy, or a directory without an id,
/// gets the id `new` and is [marked as behind](mark_behind). With `has_moved`, a copy instead takes over the ids of the
/// directory from which it was copied, because that one is retired.
///
/// Rewrites the id file. A failure of that write is ignored if the directory has an id and is not a copy.
pub fn identify(files: &impl Files, new: u64, has_moved: bool) -> io::Result<Vec<u64>> {
    let (mut identity, is_original) = match files.open(NAME) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => (Identity::default(), true),
        file => read(&file?)?,
    };

    if !is_original {
        // The source may itself be a copy, whose original still runs. Its former ids are therefore dropped.
        identity.former = std::mem::take(&mut identity.own);
    }
    if has_moved {
        identity.own.append(&mut identity.former);
    }
    let has_id = !identity.own.is_empty();
    if !has_id {
        Marker::Behind.set(files)?;
        identity.own.push(new);
    }

    // Each start writes a new file, so that an older file restored from a backup is recognized.
    match write(files, &identity) {
        Err(error) if !(has_id && is_original) => Err(error),
        _ => Ok(identity.own),
    }
}

/// Forgets the ids of the directory from which this one was copied, because its site keeps running. A later move of this
/// directory must not take them over. Call [`identify`] first.
pub(super) fn forget_original(files: &impl Files) -> io::Result<()> {
    let (mut identity, _) = read(&files.open(NAME)?)?;
    if identity.former.is_empty() {
        return Ok(());
    }

    identity.former.clear();
    write(files, &identity)
}

/// Puts the id `new` in front of the [ids](identify) of a directory that has lost synced records, and marks the
/// directory as behind. A voter is identified by its first id, and this site may have forgotten votes and entries.
pub fn renumber(files: &impl Files, new: u64) -> io::Result<Vec<u64>> {
    let (mut identity, _) = read(&files.open(NAME)?)?;
    Marker::Behind.set(files)?;
    Marker::Restored.set(files)?;
    if !identity.own.contains(&new) {
        identity.own.insert(0, new);
    }
    write(files, &identity)?;
    Ok(identity.own)
}

/// Returns the bytes of the id file for a backup. They omit the mark, which would match again if the backup were
/// restored over the original file.
pub(super) fn for_backup(file: &impl File) -> io::Result<Vec<u8>> {
    let bytes = read_all(file)?;
    let numbers = bytes.iter().skip_while(|byte| **byte != b'\n');
    Ok(b"backup".iter().chain(numbers).copied().collect())
}

/// Returns true if the directory has an id of its own, and so is neither new nor a fresh copy.
pub fn is_original(files: &impl Files) -> io::Result<bool> {
    match files.open(NAME) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        file => Ok(read(&file?)?.1),
    }
}

/// Gives the ids and the marks of a directory to one that takes over some of its keys. The heir of a copy is a
/// copy too.
pub(super) fn inherit<F: Files>(from: &F, to: &F) -> io::Result<()> {
    mark_behind(to, is_behind(from)?)?;
    if is_restored(from)? {
        Marker::Restored.set(to)?;
    } else {
        Marker::Restored.remove(to)?;
    }
    let file = match from.open(NAME) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        file => file?,
    };

    match read(&file)? {
        (identity, true) => write(to, &identity),
        (_, false) => replace_with(to, NAME, |_| for_backup(&file)),
    }
}

/// Drops all ids, so that [`identify`] gives the directory a new one.
pub(super) fn discard(files: &impl Files) -> io::Result<()> {
    write(files, &Identity::default())
}

/// Returns true if the directory is marked as behind.
pub fn is_behind(files: &impl Files) -> io::Result<bool> {
    Marker::Behind.is_set(files)
}

/// Creates the marker file `behind` durably. If `behind` is false, it removes both marker files.
pub fn mark_behind(files: &impl Files, behind: bool) -> io::Result<()> {
    if behind {
        return Marker::Behind.set(files);
    }
    Marker::Restored.remove(files)?;
    Marker::Behind.remove(files)
}

/// Returns true if the directory is marked as restored.
pub fn is_restored(files: &impl Files) -> io::Result<bool> {
    Marker::Restored.is_set(files)
}

/// Marks a directory as restored if it has data, but no id of its own. Call it before [`identify`].
///
/// A directory of format 4 has neither an id nor a manifest, and counts as the original.
pub fn mark_if_copied(files: &impl Files, content: &Opened) -> io::Result<()> {
    if content.has_cluster() && has_manifest(files)? && !is_original(files)? {
        Marker::Restored.set(files)?;
    }
    Ok(())
}

/// Reads the ids. Also returns true if the file is the original, and not a copy.
fn read(file: &impl File) -> io::Result<(Identity, bool)> {
    let text = String::from_utf8_lossy(&read_all(file)?).into_owned();
    let mut lines = text.lines();
    let is_original = lines.next() == Some(&file.mark()?.to_string());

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
    Ok((Identity { own, former }, is_original))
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
